//! Presence: who is there, and until when a node may run resources without hearing from a majority.
//! Enters: who leads and who votes (from raft), renewals and grants from other nodes, the time.
//! Leaves: `Effect::LeaseHeld` and `LeaseLost` for this node; on the leader what it knows of each peer.
//! May touch: nothing in the machine; `shell` owns a thread, and `links` listeners and connections of its own.

mod codec;
mod datagrams;
mod driver;
mod incarnations;
mod lease_store;
mod links;
mod machine;
mod paths;
mod quorum_lease;
mod tcp_probe;
mod timing;
mod types;

pub use driver::{Handle, OVERLAP_MS, Settings, Tls, spawn};
pub use lease_store::Notebook;
pub use machine::{Machine, PROMISES};
pub use quorum_lease::{LONGEST_LEASE_MS, Note, Roll};
pub use timing::Timing;
pub(crate) use types::Startup;
pub use types::{Answer, Effect, Event, Grant, PeerState, Question, Refusal, Renewal, View, Word};
