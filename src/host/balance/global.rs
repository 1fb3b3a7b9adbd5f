//! Parses keepalived's global settings. In Systole, they are parameters of each virtual server, but
//! they keep keepalived's syntax (spec keepalived §8.4).

use std::net::IpAddr;

use super::config::ClientIdentity;
use super::dataplane::SyncDaemon;
use super::table::Timeouts;
use crate::blocks::read_parameter;

/// Parses `lvs_sync_daemon` syntax: `INTERFACE [id N] [maxlen N] [port N] [ttl N] [group ADDRESS]`.
///
/// # Errors
/// Returns the invalid argument and a hint.
pub fn sync(text: &str) -> Result<Option<SyncDaemon>, String> {
    let mut words = text.split_whitespace();
    let Some(interface) = words.next() else {
        return Ok(None);
    };
    // The kernel's rules for interface names.
    if interface.len() > 15 || interface.contains('/') {
        return Err(format!(
            "'{interface}' is not a valid interface name; use, for example, eth1 id 51"
        ));
    }
    let mut sync = SyncDaemon {
        interface: interface.to_owned(),
        id: 0,
        max_bytes: None,
        group: None,
        port: None,
        ttl: None,
    };
    while let Some(keyword) = words.next() {
        let value = words.next().unwrap_or_default();
        match keyword {
            "id" | "syncid" => sync.id = parse_in_range(keyword, value, 0, 255)?,
            "maxlen" => sync.max_bytes = Some(parse_in_range(keyword, value, 1, 65_507)?),
            "port" => sync.port = Some(parse_in_range(keyword, value, 1, 65_535)?),
            "ttl" => sync.ttl = Some(parse_in_range(keyword, value, 1, 255)?),
            "group" => sync.group = Some(parse_multicast_group(value)?),
            _ => {
                return Err(format!(
                    "unknown keyword '{keyword}'; the interface may be followed by id, maxlen, port, \
                     ttl and group"
                ));
            }
        }
    }
    Ok(Some(sync))
}

fn parse_multicast_group(text: &str) -> Result<IpAddr, String> {
    let ip = text.parse().ok().filter(IpAddr::is_multicast);
    ip.ok_or_else(|| {
        format!("group '{text}' is not a multicast address; use, for example, 224.0.0.81")
    })
}

/// Parses `lvs_timeouts` syntax: `[tcp SECONDS] [tcpfin SECONDS] [udp SECONDS]`.
///
/// # Errors
/// Returns the invalid argument and a hint.
pub fn timeouts(text: &str) -> Result<Timeouts, String> {
    let mut timeouts = Timeouts::default();
    let mut words = text.split_whitespace();
    while let Some(keyword) = words.next() {
        let field = match keyword {
            "tcp" => &mut timeouts.tcp_s,
            "tcpfin" => &mut timeouts.tcp_end_s,
            "udp" => &mut timeouts.udp_s,
            _ => {
                return Err(format!(
                    "unknown keyword '{keyword}'; use, for example, tcp 900 tcpfin 120 udp 300"
                ));
            }
        };
        // The kernel stores the timeout as a 31-bit number of jiffies, and a second has up to 1000
        // jiffies.
        *field = Some(parse_in_range(
            keyword,
            words.next().unwrap_or_default(),
            1,
            2_147_483,
        )?);
    }
    Ok(timeouts)
}

fn parse_in_range<T: TryFrom<u32>>(
    keyword: &str,
    text: &str,
    from: u32,
    to: u32,
) -> Result<T, String> {
    let found = text.parse().ok().filter(|n| (from..=to).contains(n));
    let found = found.and_then(|n: u32| T::try_from(n).ok());
    found.ok_or_else(|| format!("{keyword} '{text}' is not a number from {from} to {to}"))
}

/// Parses the syntax of the `SSL` block: `certificate FILE; key FILE`.
///
/// # Errors
/// Returns the invalid argument and a hint.
pub fn identity(text: &str) -> Result<Option<ClientIdentity>, String> {
    let (mut certificate, mut key) = (None, None);
    for item in read_parameter("ssl", text).map_err(|error| error.message)? {
        let words: Vec<&str> = item.words.iter().map(String::as_str).collect();
        match words[..] {
            ["certificate", file] if file.starts_with('/') => certificate = Some(file.to_owned()),
            ["key", file] if file.starts_with('/') => key = Some(file.to_owned()),
            _ => {
                return Err(format!(
                    "invalid setting '{}'; use certificate /PATH/TO/FILE; key /PATH/TO/FILE",
                    item.text()
                ));
            }
        }
    }
    match (certificate, key) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err("key is set without a certificate; add certificate FILE".into()),
        (Some(certificate), key) => Ok(Some(ClientIdentity {
            key: key.unwrap_or_else(|| certificate.clone()),
            certificate,
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_keepalived_global_syntax() {
        let read = sync("eth1 id 51 maxlen 1400 port 8849 ttl 2 group 224.0.0.82");
        let all = read.unwrap().unwrap();
        assert_eq!((all.interface.as_str(), all.id), ("eth1", 51));
        assert_eq!(all.group, Some("224.0.0.82".parse().unwrap()));
        assert_eq!(sync("eth1 syncid 7").unwrap().unwrap().id, 7);
        assert_eq!(sync(" ").unwrap(), None);
        for (text, expected) in [
            ("eth1 VI_1", "unknown keyword 'VI_1'"),
            ("eth1 id 256", "id '256' is not a number from 0 to 255"),
            ("eth1 port", "port '' is not a number"),
            ("eth1 group 10.0.0.1", "not a multicast address"),
            ("an-interface-too-long", "not a valid interface name"),
        ] {
            let error = sync(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }

        let some = timeouts("udp 30 tcp 900").unwrap();
        assert_eq!(
            (some.tcp_s, some.tcp_end_s, some.udp_s),
            (Some(900), None, Some(30))
        );
        assert!(timeouts("tcp 0").unwrap_err().contains("from 1"));
        assert!(
            timeouts("900 120 300")
                .unwrap_err()
                .contains("use, for example,")
        );

        let one = identity("certificate /a.pem").unwrap().unwrap();
        assert_eq!(one.key, "/a.pem");
        assert!(
            identity("key /a")
                .unwrap_err()
                .contains("without a certificate")
        );
        assert!(identity("password x").unwrap_err().contains("'password x'"));
    }
}
