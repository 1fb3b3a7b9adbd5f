//! Cluster operations and queries, shared by the crm shell commands and the Pacemaker-compatible
//! tools.
//! Inputs: a cluster (`access`) and typed arguments; never raw command-line arguments.
//! Outputs: CIB changes, daemon requests and typed results.
//! Side effects: whatever is behind `access`; local agents and their files. Prints nothing;
//! progress is shown through `waiting`.

pub(crate) mod agent_state;
pub(crate) mod agents;
pub(crate) mod attribute;
pub(crate) mod attribute_manager;
pub(crate) mod cluster;
pub(crate) mod config_history;
pub(crate) mod configuration;
pub(crate) mod conflicts;
pub(crate) mod corosync;
pub(crate) mod facts;
pub(crate) mod fail_count;
mod fence_device;
pub(crate) mod glue_plugins;
pub(crate) mod load;
pub(crate) mod membership;
pub(crate) mod moves;
pub(crate) mod node;
pub(crate) mod object;
pub(crate) mod plan;
pub(crate) mod resource;
pub(crate) mod restart;
pub(crate) mod run_agent;
pub(crate) mod safeguards;
pub(crate) mod shadow;
pub(crate) mod ticket;
pub(crate) mod transition_archive;
pub(crate) mod wait;
