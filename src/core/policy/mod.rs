//! The policy engine (scheduler): computes the cluster's next actions from its state and
//! configuration.
//! Inputs: a `Cib`, and an `Input` with the time, quorum and settings of the run.
//! Outputs: an outcome with the transition graph, scores, summary, warnings and their causes.
//! Side effects: none (a pure function).
//!
//! It runs in six steps, each with its own output that is immutable once the next step starts:
//! facts -> constraints -> assign -> actions -> ordering -> emit.

pub mod causes;
pub mod index;
pub mod input;
pub mod nodeset;
pub mod nodetable;
pub mod nvtable;

pub mod facts;

pub mod constraints;

pub mod assign;

pub mod actions;

pub mod ordering;

pub mod emit;
mod exclusion;

mod collect_causes;
mod schedule;

mod devices;
mod sets;
mod task;

pub use devices::{FenceDevice, fence_devices};
#[doc(hidden)]
pub use facts::effective_options::EffectiveOptions;
pub use facts::rules::{DateVerdict, evaluate_date};
pub use facts::{AUTHKEY, SchedulerCache};
pub use index::{ColIdx, IdxVec, NodeIdx, RscIdx};
pub use input::Input;
pub use nodeset::NodeSet;
pub use nodetable::{AllowedNode, Discovery, NodeTable};
pub use nvtable::NvTable;
pub use schedule::{Outcome, decide, schedule, schedule_cached};
pub use sets::SetEvaluator;
pub use task::{Task, TaskTable};
