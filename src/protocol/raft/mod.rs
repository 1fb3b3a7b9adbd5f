//! The parts of the replicated state that tools see.
//!
//! Inputs: patches of the CIB.
//! Outputs: members, results of writes, and entries of the configuration history.
//! Side effects: none.

mod changed_objects;
mod types;

pub use changed_objects::{AffectedObject, ObjectChangeKind};
pub use types::{Error, HistoryEntry, Identity, Member, MemberRole, Outcome, WriteResponse};
