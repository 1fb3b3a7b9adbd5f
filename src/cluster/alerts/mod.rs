//! Alerts: reports cluster events by running the agents configured in the CIB.
//!
//! Inputs: alert configuration from the CIB; node, fencing, resource and attribute events.
//!
//! Outputs: `Effect::Run` with an agent and its environment; agent results for the log.
//!
//! Side effects: none, except that `driver` runs agents through `crate::process`.

mod types;

mod config;
mod environment;
mod machine;

pub mod driver;

pub use config::problem_recipients;
pub use config::{AlertFilter, AlertRecipient, receivers};
pub use machine::AlertDispatcher;
pub use types::ProblemNotice;
pub use types::{AlertCall, AlertEvent, AlertKind, Effect, Event, Moment};
