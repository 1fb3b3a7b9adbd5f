//! Simulation: injects events into a copy of the CIB and executes a transition graph on that copy.
//! Inputs: a CIB, the policy engine's results for it, and the events to inject.
//! Outputs: the resulting CIB, and every step as a value with its text.
//! Side effects: none (pure).

mod cleanup;
mod execution;
mod inject;
mod render;
mod working_cib;

pub use execution::{ExecutionResult, KnownResources, Step, TransitionEnd, execute};
pub use inject::{Injections, InvalidOpSpec, Modification, OpSpec, inject};
pub use render::step_text;
pub use working_cib::{Error, HistoryRecord, WorkingCib};
