//! Rules that a node applies, and that tools need too.

use crate::cib::{self, Command};

/// Agents whose resources never count as contained, even if they leave helper processes in the
/// resource's cgroup. The actual service is kernel state or a child of another daemon.
pub const NEVER_CONTAINED_AGENTS: [&str; 17] = [
    "docker",
    "docker-compose",
    "drbd",
    "exportfs",
    "Filesystem",
    "iSCSILogicalUnit",
    "iSCSITarget",
    "LVM",
    "LVM-activate",
    "lxc",
    "mdraid",
    "nfsserver",
    "podman",
    "Raid1",
    "VirtualDomain",
    "Xen",
    "ZFS",
];

/// Flattens transactions, which cannot be nested.
pub fn flatten_transactions(commands: Vec<Command>) -> Vec<Command> {
    commands
        .into_iter()
        .flat_map(|command| match command.op {
            cib::Op::CommitTransaction(inner) => flatten_transactions(inner),
            _ => vec![command],
        })
        .collect()
}
