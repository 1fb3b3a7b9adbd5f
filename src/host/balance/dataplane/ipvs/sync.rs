//! Configures the kernel's IPVS sync daemons, which replicate connection state between directors so
//! that connections survive a failover. // spec keepalived §5.4

use std::net::IpAddr;

use netlink_packet_core::DefaultNla;

use super::message::{Attributes, address_bytes, long, nested, short, text};
use crate::balance::dataplane::{Roles, SyncDaemon};

/// Returns the kernel's role numbers and whether each is wanted: "master" sends, "backup" receives.
pub(super) fn numbered(roles: Roles) -> [(u32, bool); 2] {
    [(1, roles.tells), (2, roles.listens)]
}

/// Builds the daemon attribute for one role.
pub(super) fn daemon(role: u32, sync: &SyncDaemon) -> DefaultNla {
    let mut inside = vec![
        long(1, role),
        text(2, &sync.interface),
        long(3, u32::from(sync.id)),
    ];
    inside.extend(sync.max_bytes.map(|bytes| short(4, bytes)));
    inside.extend(sync.group.map(|group| match group {
        IpAddr::V4(_) => DefaultNla::new(5, address_bytes(group)),
        IpAddr::V6(_) => DefaultNla::new(6, address_bytes(group)),
    }));
    inside.extend(sync.port.map(|port| short(7, port)));
    inside.extend(sync.ttl.map(|ttl| DefaultNla::new(8, vec![ttl])));
    nested(3, &inside)
}

/// Whether a running daemon has this role and configuration. Unset options match any value.
pub(super) fn fits(inside: &Attributes, role: u32, sync: &SyncDaemon) -> bool {
    let group = || inside.address(5, false).or_else(|| inside.address(6, true));
    inside.long(1) == Some(role)
        && inside.text(2).as_deref() == Some(&sync.interface)
        && inside.long(3) == Some(u32::from(sync.id))
        && sync.max_bytes.is_none_or(|n| inside.short(4) == Some(n))
        && sync.group.is_none_or(|g| group() == Some(g))
        && sync.port.is_none_or(|port| inside.short(7) == Some(port))
        && sync.ttl.is_none_or(|ttl| inside.array(8) == Some([ttl]))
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
        let told = daemon(1, &sync);
        let mut bytes = vec![0; told.value_len()];
        told.emit_value(&mut bytes);
        let seen = Attributes::read(&bytes);
        assert!(fits(&seen, 1, &sync));
        assert!(!fits(&seen, 2, &sync));
        sync.port = None;
        assert!(fits(&seen, 1, &sync));
        sync.ttl = Some(3);
        assert!(!fits(&seen, 1, &sync));
    }
}
