//! Failure detector and run leases: which nodes are alive, and until when a node may run resources
//! without contact with a majority.
//!
//! Inputs: the Raft leader and voters, heartbeats and responses from other nodes, the time.
//!
//! Outputs: `Effect::LeaseHeld` and `LeaseLost` for this node; on the leader, the state of each
//! peer.
//!
//! Side effects: none in the state machine; `driver` owns a thread, and `links` has its own
//! listeners and connections.

mod boots;
mod codec;
mod datagrams;
mod driver;
mod incarnations;
mod lease_store;
mod links;
mod machine;
mod paths;
mod progress;
mod quorum_lease;
mod tcp_probe;
mod types;

pub use driver::{Handle, OVERLAP_MS, RaftTerms, Settings, Tls, is_duplicate, spawn};
pub use lease_store::VoterRecordStore;
pub use machine::Machine;
pub(crate) use progress::{Progress, Report};
pub use quorum_lease::{LONGEST_LEASE_MS, VoterConfigId, VoterRecord};
pub use systole_protocol::presence::Timing;
pub use types::{
    AdvertisedPolicy, Effect, Event, LeaseRefusal, LeaseSnapshot, PeerState, QuorumHeartbeat,
    VoterResponse,
};
#[doc(hidden)]
pub use types::{ShortLease, Startup};
