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

pub use config::{AlertFilter, AlertRecipient, receivers};
pub use machine::AlertDispatcher;
pub use types::{AlertCall, AlertEvent, AlertKind, Effect, Event, Moment};

// Released library paths.
#[doc(hidden)]
pub use self::AlertCall as Call;
#[doc(hidden)]
pub use self::AlertDispatcher as Machine;
#[doc(hidden)]
pub use self::AlertEvent as Happened;
#[doc(hidden)]
pub use self::AlertFilter as Select;
#[doc(hidden)]
pub use self::AlertKind as What;
#[doc(hidden)]
pub use self::AlertRecipient as Receiver;
#[doc(hidden)]
pub use driver as shell;
