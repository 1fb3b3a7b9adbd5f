//! Finds the process that holds a TCP port, for the error message of a failed bind.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Explains a failed bind: the cause, the process responsible if known, and a hint.
pub fn describe_bind_error(address: SocketAddr, error: &std::io::Error) -> String {
    use std::io::ErrorKind::{AddrInUse, AddrNotAvailable, PermissionDenied};
    let port = address.port();
    match error.kind() {
        AddrInUse => match find_listener(address) {
            Some((pid, name)) if name == "systole" => format!(
                "{address}: in use by systole (process {pid}): this node is already running, or \
                 another node uses the same port"
            ),
            Some((pid, name)) => format!(
                "{address}: in use by {name} (process {pid}): stop it, or configure another port"
            ),
            None => format!(
                "{address}: in use: run `ss -ltnp 'sport = :{port}'` as root to find the process; \
                 stop it, or configure another port"
            ),
        },
        AddrNotAvailable => {
            format!("{address}: no interface of this host has this address (see `ip address`)")
        }
        PermissionDenied if port < 1024 => {
            format!("{address}: ports below 1024 require root: run as root, or use another port")
        }
        _ => format!("{address}: {error}"),
    }
}

/// Returns the PID and name of the listening process, if visible.
fn find_listener(address: SocketAddr) -> Option<(i32, String)> {
    let inode = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .filter_map(|path| std::fs::read_to_string(path).ok())
        .find_map(|table| listening_inode(&table, address))?;
    let socket = format!("socket:[{inode}]");
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.into_iter().find_map(|pid| {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
        let mut targets = files.filter_map(|file| std::fs::read_link(file.path()).ok());
        targets.find(|target| target.as_os_str() == socket.as_str())?;
        let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
        Some((pid, name.trim().to_owned()))
    })
}

/// Returns the inode of the socket that listens on this address or the wildcard address.
fn listening_inode(table: &str, address: SocketAddr) -> Option<u64> {
    table.lines().skip(1).find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (ip, port) = words.get(1)?.split_once(':')?;
        let ip = parse_proc_ip(ip)?;
        let matches_ip = ip.is_unspecified() || ip == address.ip();
        let listens = *words.get(3)? == "0A";
        let port = u16::from_str_radix(port, 16).ok()?;
        (matches_ip && listens && port == address.port())
            .then(|| words.get(9)?.parse().ok())
            .flatten()
    })
}

/// Parses an address from `/proc`: 32-bit words in native byte order.
fn parse_proc_ip(hex: &str) -> Option<IpAddr> {
    let words: Option<Vec<u8>> = (0..hex.len())
        .step_by(8)
        .map(|at| u32::from_str_radix(hex.get(at..at + 8)?, 16).ok())
        .flat_map(|word| match word {
            Some(word) => word.to_ne_bytes().map(Some),
            None => [None; 4],
        })
        .collect();
    let words = words?;
    if let Ok(four) = <[u8; 4]>::try_from(words.as_slice()) {
        return Some(IpAddr::V4(Ipv4Addr::from(four)));
    }
    let sixteen = <[u8; 16]>::try_from(words.as_slice()).ok()?;
    Some(IpAddr::V6(Ipv6Addr::from(sixteen)).to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bind_error_names_port_holder() {
        for at in ["127.0.0.1:0", "[::1]:0", "0.0.0.0:0"] {
            let Ok(listener) = std::net::TcpListener::bind(at) else {
                eprintln!("skipped: cannot listen on {at}");
                continue;
            };
            let mut address = listener.local_addr().expect("the listener is bound");
            let (pid, _) = find_listener(address).expect("the listener is found");
            assert_eq!(u32::try_from(pid), Ok(std::process::id()), "{at}");
            // A wildcard listener also blocks a specific address.
            if address.ip().is_unspecified() {
                address.set_ip(Ipv4Addr::LOCALHOST.into());
            }
            let error = std::net::TcpListener::bind(address).expect_err("the port is in use");
            let message = describe_bind_error(address, &error);
            assert!(message.contains(&format!("(process {pid})")), "{message}");
        }
    }

    #[test]
    fn missing_address_is_distinguished_from_address_in_use() {
        let address: SocketAddr = "192.0.2.1:5405".parse().expect("an address");
        let error = std::net::TcpListener::bind(address).expect_err("the address is not local");
        let message = describe_bind_error(address, &error);
        assert!(message.contains("no interface"), "{message}");
    }
}
