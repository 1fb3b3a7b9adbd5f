//! Corosync-compatible tools that report membership, reachability, votes and links. There is no
//! Corosync; the daemon answers from its own membership in the formats that clients expect.
//! Inputs: options of `corosync-quorumtool`, `corosync-cfgtool` and `corosync-cmapctl`.
//! Outputs: their output and exit codes.
//! Side effects: the same as `cli`.

pub(crate) mod cfgtool;
pub(crate) mod cmapctl;
pub(crate) mod quorumtool;
