//! The fencer ensures that a node is down before its resources are recovered.
//!
//! Inputs: `Command::Fence` with a Raft term, devices and topology from the CIB, responses from
//! other fencers, agent results.
//!
//! Outputs: `Effect::Run` for a fence agent, `Effect::Send` to other fencers, `Effect::Done` with
//! the proven result.
//!
//! Side effects: none in the state machine; `driver` runs agents through `crate::process`.

mod types;

mod jobs;
pub mod log;
mod machine;
mod operation;
mod order;
mod step;

mod tool_requests;

mod choose;
mod delay;
mod history;
mod race;
mod watchdog;

pub(crate) mod device_test;
pub mod driver;

pub use systole_protocol::fencer::{NAME, SBD_AGENT, agent};
use systole_protocol::fencer::{device, sbd_check, topology};

pub use machine::Machine;
pub use operation::WATCHDOG_AGENT;
pub use order::FencingOrder;
pub(crate) use race::RaceDelay;
pub use step::Now;
pub use systole_protocol::fencer::{Delegate, Reason};
pub use types::{
    Action, AgentRun, Capability, Command, Device, DeviceCall, DeviceQuery, DeviceRunRequest,
    DeviceVerb, Effect, Event, Failure, FenceAgentFeatures, FencerIncarnation, FencerResponse,
    FencerToolRequest, Level, LevelTarget, Message, OpId, OperationUpdate, Outcome, PeerRequestId,
    PriorityDelay, Record, Reply, Request, RunId, State, Target, Ticket,
};
