//! Systole, a high-availability cluster resource manager. Modules are listed in dependency order:
//! each imports only those above it.
//!
//! CIB -> policy -> graph -> coordinator -> executor/fencer -> status -> CIB.

pub use systole_core::{cib, graph, language, policy, seeded, simulate, terms, xml};
pub use systole_host::{balance, blocks, clock, counts, files, net, process, vip, vrrp};

pub mod wire;

pub mod sbd;

pub mod raft;

pub mod coordinator;
pub mod presence;

pub mod alerts;
pub mod attributes;
pub mod executor;
pub mod fencer;

pub mod agents;

pub mod node;

pub mod rpc;

pub mod cli;

pub mod web;

pub mod daemon;
pub mod demo;
