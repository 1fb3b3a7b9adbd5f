//! The daemon is one node of the cluster: it wires the machines to each other, to other nodes and to tools.
//! Enters: the node's configuration, signals, requests of peers and tools, effects of all machines.
//! Leaves: events for all machines; writes; answers.
//! May touch: everything, through the rooms above; it has no rules of its own.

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
