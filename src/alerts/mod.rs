//! Alerts: reports cluster events by running the agents configured in the CIB.
//!
//! Inputs: alert configuration from the CIB; node, fencing, resource and attribute events.
//!
//! Outputs: `Effect::Run` with an agent and its environment; agent results for the log.
//!
//! Side effects: none, except that `shell` runs agents through `crate::process`.

mod vocab;

mod config;
mod environment;
mod machine;

pub mod shell;

pub use config::{Receiver, Select, receivers};
pub use machine::Machine;
pub use vocab::{Call, Effect, Event, Happened, Moment, What};
