//! Alerts: reports cluster events by running the agents configured in the CIB.
//!
//! Inputs: alert configuration from the CIB; node, fencing, resource and attribute events.
//!
//! Outputs: `Effect::Run` with an agent and its environment; agent results for the log.
//!
//! Side effects: none, except that `shell` runs agents through `crate::process`.

mod types;

mod config;
mod environment;
mod machine;

pub mod driver;

pub use config::{Receiver, Select, receivers};
pub use machine::Machine;
pub use types::{Call, Effect, Event, Happened, Moment, What};

// Released library paths.
#[doc(hidden)]
pub use driver as shell;
