//! The pair process: runs one host's keepalived.conf without a cluster.
//!
//! Inputs: the configuration; signals; requests from `pair_control`.
//!
//! Outputs: elections, addresses, routes, virtual servers, scripts and mail; node attributes, if a
//! daemon observes.
//!
//! Side effects: those, and files in `/run`.

pub mod config;
mod log;

mod checks;
mod notifier;
mod overrides;
mod peers;
mod routes;
mod servers;

mod instances;

mod dump;
mod inputs;
mod status;
mod summary;

mod init;
mod process;

pub use init::supervise;
pub use inputs::JSON_SIGNAL;
pub use log::{LogSettings, log};
pub use process::{Loaded, Setup, clean_up, run};
pub use summary::Summary;
