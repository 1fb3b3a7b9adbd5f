//! Pacemaker-compatible tools that resource agents and other shells call by name.
//! Inputs: arguments as Pacemaker's tools accept them.
//! Outputs: the same output and exit codes.
//! Side effects: the same as `cli`.

pub mod attrd_updater;
pub mod attribute;
pub mod cibadmin;
pub mod codes;
#[doc(hidden)]
pub(crate) mod corosync;
pub mod crm_mon;
pub mod crm_verify;
pub mod crmadmin;
pub mod daemon;
pub mod diff;
mod drbd_handler;
pub mod iso8601;
pub mod node;
mod option_help;
pub(crate) mod option_scope;
pub(crate) mod options;
pub mod report;
pub mod resource;
pub mod rule;
pub mod shadow;
mod show_access;
pub mod standby;
pub mod stonith_admin;
pub mod ticket;
pub(crate) mod tool;

#[doc(hidden)]
pub use tool::Tool;
