//! The executor runs agents on this node: one action at a time per resource, several resources in
//! parallel.
//!
//! Inputs: `Command`s with the coordinator's Raft term, agent results, agent metadata.
//!
//! Outputs: `Effect::Run` and `Effect::Kill` for agents, `Effect::Report` for history entries.
//!
//! Side effects: none in the state machine; `driver` runs agents through `crate::process`.

mod types;

mod boot;
mod containment;
mod digests;
mod escalation;
mod history;
mod journal;
mod local;
mod machine;
mod output_store;
mod reach;
mod recurring;

mod call_ids;
pub mod driver;

use systole_protocol::executor::agent_output;
pub use systole_protocol::executor::{
    FAILURE_OUTPUT_QUERY, FailureOutput, RunOutput, agent, run_masked,
};

#[doc(hidden)]
pub use local::{Footprint, Footprints};
pub use machine::{Machine, Now};
pub use output_store::AgentOutputStore;
#[doc(hidden)]
pub use recurring::TOLERATED_FAILURES_PARAMETER;
pub use types::{
    Command, CommandRejection, DeviceTask, Digests, Effect, Event, Execution, Invocation, Metadata,
    OperationCommand, OrderedStop, Outcome, Parameter, PendingWriteMode, Report, RunId,
};
