//! Network allowlists, as written in the settings.

use std::net::IpAddr;

/// An IP address or CIDR prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Network {
    address: IpAddr,
    bits: u32,
}

impl Network {
    /// Parses `192.0.2.7`, `192.0.2.0/24` or `2001:db8::/32`.
    fn parse(text: &str) -> Option<Self> {
        let (address, bits) = match text.trim().split_once('/') {
            Some((address, bits)) => (address, Some(bits)),
            None => (text.trim(), None),
        };
        let address: IpAddr = address.parse().ok()?;
        let max_bits = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(max_bits), |bits| bits.parse().ok())?;
        (bits <= max_bits).then_some(Self { address, bits })
    }

    fn contains(&self, other: IpAddr) -> bool {
        let same = |own: u128, other: u128, all: u32| {
            let rest = all - self.bits;
            own.checked_shr(rest) == other.checked_shr(rest)
        };
        match (self.address, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                same(own.to_bits().into(), other.to_bits().into(), 32)
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => same(own.to_bits(), other.to_bits(), 128),
            _ => false,
        }
    }
}

/// Returns whether any of the networks contains this address.
///
/// # Errors
/// Names the entry that is not a valid network.
pub(super) fn is_allowed(networks: &[String], from: IpAddr) -> Result<bool, String> {
    // A dual-stack socket reports IPv4 peers as IPv4-mapped IPv6 addresses.
    let from = from.to_canonical();
    let mut found = false;
    for text in networks {
        let network = Network::parse(text).ok_or_else(|| {
            format!(
                "`{text}` is not a valid network: use a form such as 192.0.2.0/24 or 2001:db8::/32"
            )
        })?;
        found |= network.contains(from);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_only_addresses_in_the_network() {
        let allows = |networks: &[&str], from: &str| {
            let networks: Vec<String> = networks.iter().map(ToString::to_string).collect();
            is_allowed(&networks, from.parse().expect("an address"))
        };
        for (networks, from, expected) in [
            (&["127.0.0.0/8", "::1"][..], "127.0.0.1", true),
            (&["127.0.0.0/8", "::1"], "::1", true),
            (&["127.0.0.0/8", "::1"], "::ffff:127.0.0.1", true),
            (&["127.0.0.0/8", "::1"], "192.0.2.7", false),
            (&["192.0.2.0/24"], "192.0.2.255", true),
            (&["192.0.2.0/24"], "192.0.3.0", false),
            (&["192.0.2.7"], "192.0.2.7", true),
            (&["192.0.2.7"], "192.0.2.6", false),
            (&["0.0.0.0/0"], "192.0.2.7", true),
            (&["0.0.0.0/0"], "2001:db8::1", false),
            (&["::/0"], "2001:db8::1", true),
            (&["2001:db8::/32"], "2001:db8:ffff::1", true),
            (&["2001:db8::/32"], "2001:db9::1", false),
            (&[], "127.0.0.1", false),
        ] {
            assert_eq!(allows(networks, from), Ok(expected), "{networks:?} {from}");
        }
        for bad in ["10.0.0.0/33", "here", "10.0.0.0/x", ""] {
            assert!(allows(&["127.0.0.1", bad], "127.0.0.1").is_err(), "{bad}");
        }
    }
}
