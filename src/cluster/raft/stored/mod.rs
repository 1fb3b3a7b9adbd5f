//! What earlier releases stored, and how a cluster continues from it. Nothing here is used once the
//! log has passed the entry that raises the cluster level.
//!
//! A store is never rewritten offline: each node has its own uncommitted tail and a lagging commit
//! index, so only Raft can tell which entries count. The log is instead replayed by the rules under
//! which it was written (`rules.rs`), and the first leader then raises the level (`upgrade.rs`).
//!
//! Inputs: stored records, and the replicated state during a replay.
//! Outputs: decoded records, the rules that apply to an entry, and the writes of the upgrade.
//! Side effects: none.

pub(super) mod json;
mod rules;
pub(super) mod upgrade;
