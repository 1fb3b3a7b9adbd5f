//! Replication of the CIB with Raft. The cluster's state is what a majority has on disk.
//!
//! Inputs: `ClientWrite`s from any node, Raft messages from peers, the node's data directory.
//! Outputs: `WriteResponse`s, `State` snapshots, `Change`s, `Leadership`; messages to peers through
//! `Transport`.
//! Side effects: the data directory (redb, fsync), the clock; the network only through `Transport`.

mod acks;
mod addresses;
mod batcher;
mod campaign;
mod candidacy;
mod cluster_level;
mod codec;
mod compaction;
mod confirmed_commit;
mod credentials;
mod dedup;
mod demotion;
mod disk;
mod divergence;
mod dry_run;
mod election;
mod handle;
mod history;
mod initial_state;
mod instance;
mod join_tokens;
mod learner_pacing;
mod level_upgrade;
mod liveness;
mod log;
mod machine;
mod membership;
mod network;
mod new_member;
mod offline;
mod override_marker;
mod ownership;
mod piggyback;
mod progress_checks;
mod quorum_override;
mod reads;
mod records;
mod repair;
mod replica;
mod role_record;
pub mod rollback;
mod runtime;
#[cfg(any(debug_assertions, feature = "simulation"))]
#[doc(hidden)]
pub mod simulated;
mod snapshot;
mod state;
mod store;
mod store_check;
mod store_health;
mod stored;
mod tasks;
mod transitions;
#[doc(hidden)]
pub mod two_node;
mod two_node_driver;
mod type_config;
mod types;
mod voter_selection;
mod wake_order;
mod write_order;

#[cfg(test)]
mod tests;

pub use addresses::validate_node_addresses;
pub use confirmed_commit::UnconfirmedChange;
pub use handle::{ChangeStream, Config, Raft};
pub use history::{History, HistoryEntry};
pub use level_upgrade::refuse_earlier_release;
#[doc(hidden)]
pub use ownership::EXECUTOR_CLIENTS;
pub use piggyback::Piggyback;
pub use quorum_override::{is_quorum_overridden, override_quorum, resume_quorum_override};
pub use role_record::RoleOrigin;
pub use state::{State, voting_members};
pub use store::{Identity, Store};
pub use systole_protocol::raft::{AffectedObject, ObjectChangeKind};
pub use transitions::{own_state_command, propose_transition, remove_vote, trusted_command};
pub use two_node::Phase as TwoNodePhase;
pub use two_node_driver::{PeerLoss, TwoNodeRequest};
pub(crate) use two_node_driver::{PeerVerdict, STALLED_DISK_MS};
pub use types::{
    AuthorityRecord, Change, ClientWrite, ClusterChange, Credential, Error, KeyChange, Leadership,
    Level, Member, MemberRole, Outcome, Timing, TokenRecord, Transport, TransportError, WriteBody,
    WriteResponse,
};
pub use voter_selection::{
    MemberHealth, ObservedMember, RoleChange, TARGET_VOTERS, awaits_successor, next_role_change,
};
