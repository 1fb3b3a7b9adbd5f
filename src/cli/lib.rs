//! The command-line interface for administrators and resource agents.
//!
//! Inputs: arguments, interactive commands, and files in crm shell syntax or XML.
//! Outputs: atomic `cib::Command`s sent over the daemon's socket (or applied to a CIB file), text
//! and JSON.
//! Side effects: the terminal, files named by the user, the local socket; runs agents through
//! `crate::process`.

use systole_admin::{
    access, analysis, api_version, bootstrap, change, completion, corosync_conf, decode, duration,
    failure, ops, out, reports, scheduler_inputs, show, terminal, waiting,
};
use systole_core::{cib, graph, language, policy, simulate, terms, xml};
use systole_host::{balance, blocks, clock, process};
use systole_protocol::{attributes, fencer, raft, rpc};

pub mod args;
pub mod cmd;
mod complete;
pub mod completions;
pub mod dispatch;
pub mod entry;
pub(crate) mod import;
pub mod man;
pub mod prompt;
pub mod shell;
pub mod tools;
pub mod watch;

#[cfg(test)]
mod tests;
