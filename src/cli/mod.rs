//! The command-line interface for administrators and resource agents.
//! Inputs: arguments, interactive commands, and files in crm shell syntax or XML.
//! Outputs: atomic `cib::Command`s sent over the daemon's socket (or applied to a CIB file), text
//! and JSON.
//! Side effects: the terminal, files named by the user, the local socket; runs agents through
//! `crate::process`.

pub mod access;
pub(crate) mod admin;
pub(crate) mod analysis;
pub(crate) mod api_version;
pub mod args;
pub mod bootstrap;
pub(crate) mod change;
pub mod cmd;
pub(crate) mod complete;
pub mod completions;
pub(crate) mod decode;
pub mod dispatch;
pub mod entry;
pub mod failure;
pub(crate) mod import;
pub mod links;
pub mod man;
pub mod out;
pub mod prompt;
pub mod scheduler_inputs;
pub mod schemas;
pub mod shell;
pub mod show;
pub(crate) mod terminal;
pub mod tools;
pub(crate) mod waiting;
pub mod watch;

// Released library paths.
#[doc(hidden)]
pub use crate::language;
#[doc(hidden)]
pub use bootstrap as found;
#[doc(hidden)]
pub use dispatch as table;
#[doc(hidden)]
pub use scheduler_inputs as saved;

#[cfg(test)]
mod tests;
