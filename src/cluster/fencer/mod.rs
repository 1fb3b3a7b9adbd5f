//! The fencer ensures that a node is down before its resources are recovered.
//!
//! Inputs: `Command::Fence` with a Raft term, devices and topology from the CIB, responses from
//! other fencers, agent results.
//!
//! Outputs: `Effect::Run` for a fence agent, `Effect::Send` to other fencers, `Effect::Done` with
//! the proven result.
//!
//! Side effects: none in the state machine; `shell` runs agents through `crate::process`.

mod types;

mod jobs;
mod machine;
mod operation;
mod step;

mod tool_requests;

mod choose;
mod delay;
mod device;
mod history;
mod sbd_check;
mod topology;
mod watchdog;

pub mod agent;
pub mod driver;

pub use machine::Machine;
pub use operation::{A_HUMAN, WATCHDOG_AGENT};
pub use sbd_check::AGENT as SBD_AGENT;
pub use step::Now;
pub use tool_requests::NAME;
pub use types::{
    Action, AgentRun, Answer, AskId, Capability, Command, Delay, Device, DeviceCall, DeviceVerb,
    Effect, Event, Failure, Features, Level, LevelTarget, Life, Message, Notice, OpId, Outcome,
    PeerRun, Query, Question, Record, Reply, Request, RunId, State, Target, Ticket,
};

// Released library paths.
#[doc(hidden)]
pub use driver as shell;
