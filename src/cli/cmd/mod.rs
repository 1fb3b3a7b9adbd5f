//! The `crm` commands, one module each.
//!
//! Inputs: command-line arguments.
//! Outputs: text and an exit status.
//! Side effects: the named files, standard input and output, and the daemon's socket.

pub mod cib;
pub mod cluster;
mod cluster_stop;
pub(crate) mod commit;
pub mod configure;
mod configure_item;
mod confirm_fencing;
mod conflicting_attributes;
mod database;
pub mod doctor;
pub mod drill;
mod edit;
pub(crate) mod events;
pub mod explain;
pub mod history;
pub mod history_inspect;
pub mod import;
mod import_typos;
pub(crate) mod maintenance;
#[doc(hidden)]
pub mod migrate;
pub mod node;
#[doc(hidden)]
pub mod pair;
mod plan;
pub(crate) mod ra;
pub mod resource;
pub(crate) mod secret;
pub(crate) mod service;
mod shadow;
pub mod simulate;
pub(crate) mod site;
pub mod status;
mod trace;
pub(crate) mod undo;
pub(crate) mod unsupported;
pub mod watch;
