//! The coordinator walks transition graphs on the Raft leader, and on a node cut off for that node alone.
//! Enters: authority (a Raft term, or none), what presence knows of peers, every change of the CIB, plans.
//! Leaves: `Effect`: plan this CIB, let this node do that, fence this one, write that.
//! May touch: nothing in the machine; `shell` runs the policy off the loop and keeps time.

mod abort;
mod driver;
mod join;
mod machine;
mod minority;
mod outcome;
pub(crate) mod ownership;
mod remote;
mod types;
mod walk;

pub use abort::{Abort, Completion};
pub use driver::{Handle, Planner, spawn};
pub use join::obeyed;
pub(crate) use join::state_of;
pub(crate) use machine::BOOT;
pub use machine::{Machine, Settings};
pub use minority::{alone, stopping, without};
pub(crate) use remote::remotes;
pub use types::{Authority, Deed, Effect, Event, Lost, Order, Peer, Picture, WriteId};
pub(crate) use types::{Lapse, Startup};
