//! The node state machine. It turns each component's effects into commands for the other
//! components, on this node and on other nodes. It also determines the authority under which this
//! node acts. Both the daemon and the simulation run it.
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

pub mod convert;
pub mod devices;
pub mod reports;
pub mod stop_plan;
pub mod stop_rules;
pub mod two_node;

pub use claims::guarded_targets;
pub use machine::Machine;
pub use machine::loss_timeout_ms;
pub use types::{Effect, Event, Lease, Member, Now, Settings};
