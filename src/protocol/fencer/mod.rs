//! Fence devices: their configuration, their agents, and what tools ask of a fencer.
//!
//! Inputs: devices and topology from the CIB.
//! Outputs: agent runs and their results.
//! Side effects: `agent` runs fence agents through `crate::process`.

pub mod agent;
pub mod config;
pub mod device;
mod reason;
pub mod sbd_check;
pub mod topology;
mod types;

pub use crate::terms::Delegate;
pub use reason::Reason;
pub use sbd_check::AGENT as SBD_AGENT;
pub use types::{
    Action, AgentRun, Capability, Device, Failure, FenceAgentFeatures, FencerToolRequest, Level,
    LevelTarget, NAME, OpId, PriorityDelay, Record, Reply, State, Target, WATCHDOG_AGENT,
};
