//! The `crm` commands, one module each.
//!
//! Inputs: command-line arguments.
//! Outputs: text and an exit status.
//! Side effects: the named files, standard input and output, and the daemon's socket.

pub mod cib;
pub mod cluster;
pub(crate) mod commit;
pub mod configure;
mod copies;
pub mod doctor;
pub mod drill;
mod edit;
pub(crate) mod elsewhere;
pub(crate) mod events;
pub mod explain;
pub mod history;
pub mod import;
pub(crate) mod maintenance;
pub mod node;
mod one;
pub mod past;
mod plan;
pub(crate) mod ra;
pub mod resource;
mod rivals;
mod secret;
pub mod simulate;
pub(crate) mod site;
pub mod status;
mod trace;
pub(crate) mod undo;
mod vouch;
pub mod watch;
