//! The fencer makes sure a node is dead before anyone takes over what it ran.
//! Enters: `Command::Fence` with a Raft term, devices and topology from the CIB, answers of other fencers, ends of agent runs.
//! Leaves: `Effect::Run` for a fence agent, `Effect::Send` to other fencers, `Effect::Done` for the proven result.
//! May touch: nothing itself; `shell` runs agents through `crate::process`.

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
mod slot;
mod topology;
mod watchdog;

pub mod agent;
pub mod driver;

pub use machine::Machine;
pub use operation::{A_HUMAN, WATCHDOG_AGENT};
pub use slot::AGENT as SBD_AGENT;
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
