//! The coordinator (DC) executes transition graphs. It runs on the Raft leader. It also runs on a
//! partitioned node, where it manages only that node's resources.
//!
//! Inputs: the authority (a Raft term, or none), peer states from the failure detector, every CIB
//! change, plans.
//!
//! Outputs: `Effect`s: plan a CIB, send a command to a node, fence a node, write to the CIB.
//!
//! Side effects: none in the state machine; `driver` runs the policy engine on a separate thread
//! and drives the timers.

mod abort;
mod cib_diff;
pub mod containment;
mod driver;
mod join;
mod limits;
mod machine;
mod minority;
mod remote;
mod types;
mod walk;

use systole_protocol::coordinator::relations;
pub use systole_protocol::coordinator::{conflicts, ownership, restart_backoff};

pub use crate::cib::status::node_state::{BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE};
pub use abort::{Abort, Completion};
pub use driver::{Handle, Planner, spawn};
pub use join::{state_of, watched_sbd_disks};
pub use machine::{CoordinatorMachine, Settings};
pub use minority::{
    cold_start_cib, isolated_cib, with_all_resources_stopped, with_node_lost,
    without_shutdown_request,
};
pub(crate) use remote::remote_node_names;
pub use types::{
    ActionCommand, CommandAuthority, CoordinatorStatus, Effect, Event, FencingFailureReason,
    NodeLevelAction, PeerLiveness, Startup, TimeWithoutLease, WriteId,
};
