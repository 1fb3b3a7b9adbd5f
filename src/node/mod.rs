//! The node state machine. It turns each component's effects into commands for the others, locally
//! and on other nodes, and determines the authority under which this node acts. Both the daemon and
//! the simulation run it.
//!
//! Inputs: effects of the lease module, coordinator, executor and fencer; CIB changes; the Raft
//! leadership; the time.
//!
//! Outputs: events for these components, deadlines for the guard, CIB writes, commands for other
//! nodes.
//!
//! Side effects: none; `daemon::route` performs the effects.

mod types;

mod authority;
mod claims;
mod machine;

pub(crate) mod convert;
pub(crate) mod devices;
pub(crate) mod reports;
pub(crate) mod stop_plan;
pub(crate) mod stop_rules;
pub(crate) mod two_node;

pub(crate) use claims::guarded_targets;
pub use machine::Machine;
pub(crate) use machine::loss_timeout_ms;
pub use types::{Effect, Event, Lease, Member, Now, Settings};
