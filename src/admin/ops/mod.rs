//! Cluster operations and queries, shared by the crm shell commands and the Pacemaker-compatible
//! tools.
//! Inputs: a cluster (`access`) and typed arguments; never raw command-line arguments.
//! Outputs: CIB changes, daemon requests and typed results.
//! Side effects: whatever is behind `access`; local agents and their files. Prints nothing;
//! progress is shown through `waiting`.

pub mod advised_operations;
pub mod agent_state;
pub mod agents;
pub mod attribute;
pub mod attribute_manager;
pub mod cluster;
pub mod config_history;
pub mod configuration;
pub mod conflicts;
pub mod corosync;
pub mod facts;
pub mod fail_count;
mod fence_device;
pub mod former_members;
pub mod glue_plugins;
pub mod holds;
pub mod load;
pub mod maintenance;
pub(crate) mod masked_load;
pub mod membership;
pub mod moves;
pub mod node;
pub mod object;
pub mod plan;
pub mod readiness;
pub(crate) mod replicas;
pub mod resource;
pub mod restart;
pub mod run_agent;
pub mod secrets;
pub mod shadow;
pub mod ticket;
pub mod transition_archive;
mod unprobed;
pub mod wait;
