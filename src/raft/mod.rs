//! Replication of the CIB with Raft. The cluster's state is what a majority has on disk.
//!
//! Inputs: `ClientWrite`s from any node, Raft messages from peers, the node's data directory.
//! Outputs: `Answer`s, `State` snapshots, `Change`s, `Leadership`; messages to peers through
//! `Transport`.
//! Side effects: the data directory (redb, fsync), the clock; the network only through `Transport`.

mod addresses;
mod compaction;
mod cores;
mod credentials;
mod dedup;
mod demotion;
mod disk;
mod divergence;
mod drive;
mod election;
mod foresee;
mod handle;
mod history;
mod level;
mod liveness;
mod log;
mod machine;
mod membership;
mod network;
mod numbered;
mod order;
mod ownership;
mod raise;
mod records;
mod snapshot;
mod spare;
mod state;
mod store;
mod survivor;
mod touched;
mod trial;
pub(crate) mod two_node;
mod types;
mod vocab;

#[cfg(test)]
mod tests;

pub use addresses::usable;
pub use handle::{Changes, Config, Raft};
pub use history::{History, HistoryEntry};
pub use level::LevelPicture;
pub(crate) use ownership::EXECUTORS;
pub use spare::{Seen, spare};
pub use state::State;
#[cfg(test)]
pub(crate) use state::apply_for_tests;
pub use store::{Identity, Store};
pub use survivor::{Loss, Want};
pub use touched::{How, Touched};
pub use trial::Trial;
pub use two_node::{Phase as TwoNodePhase, Picture as TwoNodePicture};
pub use vocab::{
    Answer, AuthorityRecord, Body, Change, ClientWrite, ClusterChange, Credential, Error,
    KeyChange, Leadership, Level, Member, MemberRole, Outcome, Timing, TokenRecord, Transport,
    TransportError,
};
