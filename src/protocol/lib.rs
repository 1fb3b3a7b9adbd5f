//! What the daemon shares with its tools: the admin protocol, settings, records in the CIB, and the
//! calling conventions of agents. It has no state machine, so an edit to one rebuilds no tool.
//! `systole-cluster` extends the modules of the same names. Each module imports only those listed
//! above it.

use systole_core::{cib, graph, language, policy, seeded, terms, xml};
use systole_host::{clock, counts, files, process};

pub mod sbd;

pub mod agents;

pub mod raft;

pub mod degradation;
pub mod node_state;

pub mod coordinator;
pub mod presence;
#[doc(hidden)]
pub mod two_node;

pub mod attributes;
pub mod executor;
pub mod fencer;

pub mod node;

pub mod rpc;

pub mod readiness;
