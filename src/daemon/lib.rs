//! The daemon runs one cluster node. It connects the state machines to each other, to peers and to
//! clients.
//!
//! Inputs: the node configuration, signals, requests from peers and clients, effects of all state
//! machines.
//! Outputs: events for all state machines, CIB writes, responses.
//! Side effects: any, through the other modules. It contains no decision logic.

use systole_cluster::{
    agents, alerts, attributes, coordinator, executor, fencer, lifecycle, node, presence, progress,
    raft, rpc, sbd,
};
use systole_core::{cib, graph, policy, seeded, terms, xml};
use systole_host::{clock, counts, files, process};

mod addresses;
mod agent_env;
mod backup;
mod certificates;
mod cib_files;
mod command;
mod containers;
mod continue_alone;
mod deliver;
mod diagnostics;
mod duplicate;
mod event_metrics;
mod fencing_log;
mod force_quorum;
pub mod guard;
mod housekeeping;
mod identity_switch;
mod incidents;
mod join_check;
mod known_members;
mod log;
mod maintain;
mod managed_units;
mod names;
mod notifications;
mod outcome;
mod pair;
mod preflight;
mod problems;
mod process_alias;
mod readiness;
mod release;
mod releases;
mod reload;
pub mod remote;
mod renewal;
mod report_part;
mod result_writer;
mod route;
mod runtime;
mod scheduler_inputs;
mod secrets;
mod service;
mod set_address;
mod settings;
mod shared;
#[cfg(any(debug_assertions, feature = "simulation"))]
pub mod simulation;
mod start;
mod start_state;
mod stop;
mod supervisor;
mod systemd_unit;
mod token;
mod voter_selection;
mod web_token;

#[doc(hidden)]
pub use backup::{BackupArgs, RestoreArgs, backup, restore};
pub use command::{InitArgs, JoinArgs, init, join, links, schemas, unit};
#[doc(hidden)]
pub use continue_alone::{ContinueAloneArgs, continue_alone};
pub use force_quorum::{ForceQuorumArgs, force_quorum};
pub use guard::process::guard_process;
pub use log::init as start_log;
#[doc(hidden)]
pub use log::{capture_panics, flush as flush_log};
#[doc(hidden)]
pub use maintain::{MaintainArgs, maintain};
#[doc(hidden)]
pub use release::{ReleaseArgs, release};
#[doc(hidden)]
pub use set_address::{SetAddressArgs, set_address};
#[doc(hidden)]
pub use settings::{CheckSettingsArgs, check_settings};
pub use start::{Options, run};
pub use stop::{StopArgs, stop};
pub use token::{TokenArgs, token};

#[cfg(test)]
use systole_test_support::wait;
