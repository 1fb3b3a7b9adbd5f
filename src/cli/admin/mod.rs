//! What can be done to a cluster, and what has to be known for it: commands of the shell and Pacemaker's tools both call this.
//! Enters: a cluster (`access`) and typed arguments; never the words of a command line.
//! Leaves: changes of the CIB, requests to the daemon, answers as values.
//! May touch: what is behind `access`; agents and their files on this machine. It prints nothing: who waits sees it in `waiting`.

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
