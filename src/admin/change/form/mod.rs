//! Forms for configuration objects: which fields an object has, whether the input is valid, and how
//! it changes the configuration. Only fields that the user changed are written, so the rest of an
//! object stays exactly as it is.
//!
//! Inputs: the CIB, agent metadata and the submitted values.
//! Outputs: fields with their problems; an `ObjectEdit` for a `ChangeRequest`.
//! Side effects: runs agents to get their metadata.

mod apply;
mod build;
mod delete;
mod field;
mod input;
mod pairs;
mod primitive;
mod target;

pub use apply::ObjectEdit;
pub use build::ObjectForm;
pub(super) use delete::delete_object;
pub use field::{
    Conflict, Field, FieldProblem, FieldSection, Lock, OperationPart, OperationRef, PairSet, Slot,
    ValueType,
};
pub use input::{BASE_PREFIX, OVERWRITE_PREFIX};
pub use target::{FormTarget, ObjectKind, find_object};

#[cfg(test)]
mod tests;
