//! Typed views of the status section, and the writes that record results in it.
//!
//! Inputs: elements of `<status>`, completed operations, membership changes and attribute updates.
//! Outputs: typed views, and `Command`s that record these events.
//! Side effects: none.

pub mod attribute;
pub mod cleanup;
pub mod history;
pub mod node_state;
pub mod record;
