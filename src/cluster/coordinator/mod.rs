//! The coordinator (DC) executes transition graphs. It runs on the Raft leader, and on a
//! partitioned node for that node's own resources.
//!
//! Inputs: the authority (a Raft term, or none), peer states from the failure detector, every CIB
//! change, plans.
//!
//! Outputs: `Effect`s: plan a CIB, send a command to a node, fence a node, write to the CIB.
//!
//! Side effects: none in the state machine; `shell` runs the policy engine on a separate thread and
//! drives the timers.

mod abort;
mod cib_diff;
mod driver;
mod join;
mod machine;
mod minority;
#[doc(hidden)]
pub mod ownership;
mod remote;
mod types;
mod walk;

pub use abort::{Abort, Completion};
pub use driver::{Handle, Planner, spawn};
pub use join::obeyed;
#[doc(hidden)]
pub use join::state_of;
#[doc(hidden)]
pub use machine::BOOT;
pub use machine::{Machine, Settings};
pub use minority::{alone, stopping, without};
pub(crate) use remote::remotes;
pub use types::{Authority, Deed, Effect, Event, Lost, Order, Peer, Picture, WriteId};
#[doc(hidden)]
pub use types::{Lapse, Startup};
