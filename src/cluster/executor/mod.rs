//! The executor runs agents on this node: one action at a time per resource, several resources in
//! parallel.
//!
//! Inputs: `Command`s with the coordinator's Raft term, agent results, agent metadata.
//!
//! Outputs: `Effect::Run` and `Effect::Kill` for agents, `Effect::Report` for history entries.
//!
//! Side effects: none in the state machine; `driver` runs agents through `crate::process`.

mod types;

mod agent_output;
mod boot;
mod containment;
mod digests;
mod history;
mod journal;
mod local;
mod machine;
mod recurring;

pub mod agent;
mod call_ids;
pub mod driver;

pub use agent_output::{AgentOutputStore, FAILURE_OUTPUT_QUERY, FailureOutput, RunOutput};
pub use machine::{Machine, Now};
#[doc(hidden)]
pub use recurring::TOLERATED_FAILURES_PARAMETER;
pub use types::{
    Command, CommandRejection, DeviceTask, Digests, Effect, Event, Execution, Invocation, Metadata,
    OperationCommand, Outcome, Parameter, PendingWriteMode, Report, RunId,
};
