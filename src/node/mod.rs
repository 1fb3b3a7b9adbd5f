//! The brain of one node: what one machine wants is turned into commands for the others, here and on other nodes, and it is
//! decided by whose right this node acts. The daemon runs it, and so does the simulation.
//! Enters: effects of presence, coordinator, executor and fencer; changes of the CIB; who leads; the time.
//! Leaves: events for these machines, limits for the guard, writes, orders for other nodes.
//! May touch: nothing; `daemon::route` carries out what it wants.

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
