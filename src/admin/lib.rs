//! The administration layer that the CLI, the REST API and the web UI share: access to a cluster
//! or a CIB file, typed operations, status, analysis and previews of changes.
//!
//! Inputs: the daemon's socket, a CIB file or a shadow CIB.
//! Outputs: atomic `cib::Command`s, and reports.
//! Side effects: the local socket, files named by the user, the terminal.

use systole_core::{cib, graph, language, policy, simulate, terms, xml};
use systole_host::{balance, clock, vrrp};
use systole_protocol::{
    agents, attributes, coordinator, executor, fencer, node, presence, raft, rpc,
};

pub mod access;
mod agent_paths;
pub mod analysis;
pub mod api_version;
pub mod bootstrap;
pub mod change;
pub mod completion;
pub mod corosync_conf;
pub mod decode;
pub mod duration;
pub mod failure;
pub mod links;
#[doc(hidden)]
pub mod masking;
pub mod ops;
pub mod out;
pub mod reports;
pub mod scheduler_inputs;
pub mod schemas;
pub mod show;
pub mod terminal;
pub mod waiting;

#[cfg(test)]
use systole_test_support::fixtures;
