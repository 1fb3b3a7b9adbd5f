//! The daemon runs one cluster node. It connects the state machines to each other, to peers and to
//! clients.
//!
//! Inputs: the node configuration, signals, requests from peers and clients, effects of all state
//! machines.
//! Outputs: events for all state machines, CIB writes, responses.
//! Side effects: any, through the other modules. It contains no decision logic.

mod addresses;
mod agent_env;
mod anew;
mod boot;
mod certificates;
mod checkup;
mod command;
mod containers;
mod deliver;
pub mod guard;
mod housekeeping;
mod inputs;
mod invite;
mod log;
mod outcome;
mod outside;
mod part;
mod preflight;
pub mod remote;
mod renewal;
mod reports;
mod route;
mod runtime;
mod secrets;
mod service;
mod shared;
#[cfg(any(debug_assertions, feature = "simulation"))]
pub mod simulation;
mod spare;
mod start;
mod stop;
mod supervisor;
mod tally;

pub use command::{Init, Join, Token, init, join, links, man, schemas, token, unit};
pub use guard::process::guard_process;
pub use log::init as start_log;
pub use start::{Options, run};
pub use stop::{Stop, stop};
