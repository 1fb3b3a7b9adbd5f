//! The executor runs agents on this node: one action at a time per resource, several resources at once.
//! Enters: `Command`s with the Raft term of who ordered them, ends of agent runs, metadata of agents.
//! Leaves: `Effect::Run` and `Effect::Kill` for agents, `Effect::Report` for what belongs in the history.
//! May touch: nothing itself; `shell` runs agents through `crate::process`.

mod vocab;

mod boot;
mod containment;
mod digests;
mod local;
mod machine;
mod memory;
mod recurring;
mod said;

pub mod agent;
mod calls;
pub mod shell;

pub use machine::{Machine, Now};
pub use said::{Heard, SAID, Said, Words};
pub use vocab::{
    Command, DeviceTask, Digests, Effect, Event, Execution, Invocation, Metadata, Order, Outcome,
    Parameter, Pending, Refusal, Report, RunId,
};
