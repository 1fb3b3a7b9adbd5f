//! Validation of member addresses. They are checked on input and again when the change is applied,
//! because another member may have taken one of the addresses in the meantime.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::types::Member;
use crate::terms::NodeId;

/// Maximum number of addresses per node; more than any real cluster needs.
const MAX_NODE_ADDRESSES: usize = 8;

/// Checks that the addresses are valid for a single node, ignoring other members.
///
/// # Errors
/// Names the invalid address and the reason.
pub fn validate_node_addresses(addresses: &[SocketAddr]) -> Result<(), String> {
    if addresses.is_empty() {
        return Err("a node needs at least one address".into());
    }
    if addresses.len() > MAX_NODE_ADDRESSES {
        return Err(format!("a node has at most {MAX_NODE_ADDRESSES} addresses"));
    }
    for (index, address) in addresses.iter().enumerate() {
        let broadcast = matches!(address.ip(), IpAddr::V4(ip) if ip.is_broadcast());
        if address.ip().is_unspecified() || address.ip().is_multicast() || broadcast {
            return Err(format!("{address} is not a unicast address"));
        }
        // Lease traffic uses the next port (port + 1), which must be valid too.
        if address.port() == 0 || address.port() == u16::MAX {
            return Err(format!("{address}: use a port from 1 to {}", u16::MAX - 1));
        }
        if let Some(other) = addresses[..index].iter().find(|it| collide(it, address)) {
            return Err(format!(
                "{other} and {address} conflict: each address uses two consecutive ports"
            ));
        }
    }
    Ok(())
}

/// Checks that the addresses are valid for `id` and do not collide with other members.
pub(super) fn validate_addresses(
    addresses: &[SocketAddr],
    id: NodeId,
    members: &BTreeMap<NodeId, Member>,
) -> Result<(), String> {
    validate_node_addresses(addresses)?;
    for other in members.values().filter(|other| other.id != id) {
        for address in addresses {
            if other.addresses.iter().any(|it| collide(it, address)) {
                return Err(format!("{address} is in use by `{}`", other.name));
            }
        }
    }
    Ok(())
}

fn collide(one: &SocketAddr, other: &SocketAddr) -> bool {
    one.ip() == other.ip() && one.port().abs_diff(other.port()) <= 1
}

#[cfg(test)]
mod tests {
    use super::super::types::MemberRole;
    use super::*;

    fn addresses(text: &str) -> Vec<SocketAddr> {
        text.split_whitespace()
            .map(|address| address.parse().expect("an address"))
            .collect()
    }

    #[test]
    fn rejects_invalid_addresses_with_a_reason() {
        assert_eq!(
            validate_node_addresses(&addresses("10.0.0.1:5405 [2001:db8::1]:5405")),
            Ok(())
        );
        for (text, why) in [
            ("", "at least one"),
            ("0.0.0.0:5405", "0.0.0.0:5405 is not a unicast address"),
            ("[ff02::1]:5405", "not a unicast address"),
            ("10.0.0.1:0", "use a port from 1 to 65534"),
            ("10.0.0.1:65535", "use a port from 1 to 65534"),
            ("10.0.0.1:5405 10.0.0.1:5405", "conflict"),
            ("10.0.0.1:5405 10.0.0.1:5406", "conflict"),
        ] {
            let refused = validate_node_addresses(&addresses(text)).expect_err(text);
            assert!(refused.contains(why), "{text}: {refused}");
        }
    }

    #[test]
    fn rejects_address_used_by_another_member() {
        let member = |id: u32, text: &str| Member {
            id: NodeId(id),
            name: format!("n{id}").as_str().into(),
            addresses: addresses(text),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let all = [member(1, "10.0.0.1:5405"), member(2, "10.0.0.2:5405")];
        let all: BTreeMap<_, _> = all.into_iter().map(|m| (m.id, m)).collect();
        let validate = |text| validate_addresses(&addresses(text), NodeId(1), &all);
        assert_eq!(
            validate("10.0.0.1:5405 10.1.0.1:5405"),
            Ok(()),
            "a member may keep its own address"
        );
        let error = validate("10.0.0.1:5405 10.0.0.2:5404")
            .expect_err("node 1's lease port collides with node 2's port");
        assert_eq!(error, "10.0.0.2:5404 is in use by `n2`");
    }
}
