//! Configures the kernel's IPVS sync daemons, which replicate connection state between directors so
//! that connections survive a failover (spec keepalived §5.4).

use std::net::IpAddr;

use netlink_packet_core::DefaultNla;

use super::message::{
    Attributes, address_bytes, nested_attribute, string_attribute, u16_attribute, u32_attribute,
};
use crate::balance::dataplane::{SyncDaemon, SyncRoles};

/// Returns the kernel's number for each role, and whether that role is wanted. The "master" role
/// sends connection state and the "backup" role receives it.
pub(super) fn kernel_roles(roles: SyncRoles) -> [(u32, bool); 2] {
    [(1, roles.tells), (2, roles.listens)]
}

/// Builds the daemon attribute for one role.
pub(super) fn daemon_attribute(role: u32, sync: &SyncDaemon) -> DefaultNla {
    let mut attributes = vec![
        u32_attribute(1, role),
        string_attribute(2, &sync.interface),
        u32_attribute(3, u32::from(sync.id)),
    ];
    attributes.extend(sync.max_bytes.map(|bytes| u16_attribute(4, bytes)));
    attributes.extend(sync.group.map(|group| match group {
        IpAddr::V4(_) => DefaultNla::new(5, address_bytes(group)),
        IpAddr::V6(_) => DefaultNla::new(6, address_bytes(group)),
    }));
    attributes.extend(sync.port.map(|port| u16_attribute(7, port)));
    attributes.extend(sync.ttl.map(|ttl| DefaultNla::new(8, vec![ttl])));
    nested_attribute(3, &attributes)
}

/// Whether a running daemon has this role and configuration. Unset options match any value.
pub(super) fn daemon_matches(attributes: &Attributes, role: u32, sync: &SyncDaemon) -> bool {
    let group = || {
        attributes
            .address(5, false)
            .or_else(|| attributes.address(6, true))
    };
    attributes.get_u32(1) == Some(role)
        && attributes.get_string(2).as_deref() == Some(&sync.interface)
        && attributes.get_u32(3) == Some(u32::from(sync.id))
        && sync
            .max_bytes
            .is_none_or(|n| attributes.get_u16(4) == Some(n))
        && sync.group.is_none_or(|g| group() == Some(g))
        && sync
            .port
            .is_none_or(|port| attributes.get_u16(7) == Some(port))
        && sync
            .ttl
            .is_none_or(|ttl| attributes.array(8) == Some([ttl]))
}

#[cfg(test)]
mod tests {
    use netlink_packet_core::Nla as _;

    use super::*;

    #[test]
    fn matching_daemon_is_kept() {
        let mut sync = SyncDaemon {
            interface: "eth1".to_owned(),
            id: 51,
            max_bytes: Some(1400),
            group: Some("224.0.0.82".parse().unwrap()),
            port: Some(8849),
            ttl: Some(2),
        };
        let attribute = daemon_attribute(1, &sync);
        let mut bytes = vec![0; attribute.value_len()];
        attribute.emit_value(&mut bytes);
        let parsed = Attributes::parse(&bytes);
        assert!(daemon_matches(&parsed, 1, &sync));
        assert!(!daemon_matches(&parsed, 2, &sync));
        sync.port = None;
        assert!(daemon_matches(&parsed, 1, &sync));
        sync.ttl = Some(3);
        assert!(!daemon_matches(&parsed, 1, &sync));
    }
}
