//! Lists the open TCP connections of an address from `/proc/net/tcp` and `tcp6`. IPv4 connections
//! of dual-stack sockets appear in `tcp6`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// TCP states that count as open: established or half-closed.
const OPEN_TCP_STATES: [&str; 5] = ["01", "04", "05", "08", "09"];

/// One connection: local port and client address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OpenConnection {
    pub(super) port: u16,
    pub(super) client: SocketAddr,
}

/// Returns the connections of remote clients to the address.
pub(super) fn list_open(ip: IpAddr) -> io::Result<Vec<OpenConnection>> {
    let mut open = parse_tcp_table(&std::fs::read_to_string("/proc/net/tcp")?, ip);
    // A kernel without IPv6 has no such file.
    let tcp6 = std::fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
    open.extend(parse_tcp_table(&tcp6, ip));
    Ok(open)
}

fn parse_tcp_table(table: &str, ip: IpAddr) -> Vec<OpenConnection> {
    let line = |line: &str| {
        let mut words = line.split_whitespace().skip(1);
        let (local, client) = (
            parse_proc_address(words.next()?)?,
            parse_proc_address(words.next()?)?,
        );
        let is_open =
            OPEN_TCP_STATES.contains(&words.next()?) && local.ip() == ip && client.ip() != ip;
        is_open.then_some(OpenConnection {
            port: local.port(),
            client,
        })
    };
    table.lines().skip(1).filter_map(line).collect()
}

/// Parses `0100007F:1F90`: the address as 32-bit words in native byte order, and the port in plain
/// hex.
fn parse_proc_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = Vec::with_capacity(16);
    for at in (0..ip.len()).step_by(8) {
        let number = u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?;
        bytes.extend(number.to_ne_bytes());
    }
    let ip: IpAddr = match bytes.len() {
        4 => Ipv4Addr::from(<[u8; 4]>::try_from(bytes).ok()?).into(),
        _ => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_endian = "little")]
    fn lists_open_connections_of_address() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue
   0: 00000000:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000
   1: 6400090A:0050 0100090A:C350 01 00000000:00000000 00:00000000 00000000
   2: 6400090A:0050 0100090A:C351 06 00000000:00000000 00:00000000 00000000
   3: 6500090A:0050 0100090A:C352 01 00000000:00000000 00:00000000 00000000
";
        let ip = "10.9.0.100".parse().unwrap();
        let open = parse_tcp_table(table, ip);
        let client = "10.9.0.1:50000".parse().unwrap();
        assert_eq!(open, [OpenConnection { port: 80, client }]);
        let tcp6 = table.replace("6400090A", "0000000000000000FFFF00006400090A");
        let tcp6 = tcp6.replace("0100090A", "0000000000000000FFFF00000100090A");
        assert_eq!(parse_tcp_table(&tcp6, ip), open);
        let ipv6 = table.replace("6400090A", "B80D0120000000000000000000010000");
        let ipv6 = ipv6.replace("0100090A", "B80D0120000000000000000001000000");
        let client = "[2001:db8::1]:50000".parse().unwrap();
        let ip = "2001:db8::100".parse().unwrap();
        assert_eq!(
            parse_tcp_table(&ipv6, ip),
            [OpenConnection { port: 80, client }]
        );
    }
}
