//! Cluster operations and queries, shared by the crm shell commands and the Pacemaker-compatible
//! tools.
//! Inputs: a cluster (`access`) and typed arguments; never raw command-line arguments.
//! Outputs: CIB changes, daemon requests and typed results.
//! Side effects: whatever is behind `access`; local agents and their files. Prints nothing;
//! progress is shown through `waiting`.

pub(crate) mod agent_state;
pub(crate) mod agents;
pub(crate) mod attribute;
pub(crate) mod by_hand;
pub(crate) mod changes;
pub(crate) mod cluster;
pub(crate) mod configuration;
pub(crate) mod corosync;
pub(crate) mod facts;
pub(crate) mod failures;
mod fence_device;
pub(crate) mod kept;
pub(crate) mod load;
pub(crate) mod manager;
pub(crate) mod moves;
pub(crate) mod node;
pub(crate) mod object;
pub(crate) mod plan;
pub(crate) mod plugins;
pub(crate) mod resource;
pub(crate) mod restart;
pub(crate) mod ring;
pub(crate) mod rivals;
pub(crate) mod safeguards;
pub(crate) mod shadow;
pub(crate) mod ticket;
pub(crate) mod wait;
