//! Pacemaker-compatible tools that resource agents and other shells call by name.
//! Inputs: arguments as Pacemaker's tools accept them.
//! Outputs: the same output and exit codes.
//! Side effects: the same as `cli`.

mod access;
pub mod admin;
pub mod attribute;
pub mod cibadmin;
pub mod codes;
pub(crate) mod corosync;
pub mod crm_mon;
pub mod crm_verify;
pub mod daemon;
pub mod diff;
mod glossary;
pub mod iso8601;
pub mod node;
pub(crate) mod options;
pub mod report;
pub mod resource;
pub mod rule;
pub mod shadow;
pub mod standby;
pub mod stonith_admin;
pub mod ticket;
pub(crate) mod tool;
pub mod updater;

// Released library paths.
#[doc(hidden)]
pub use {
    crate::cli::table::{called_as, names},
    tool::Tool,
};
