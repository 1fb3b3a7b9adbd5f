//! Typed views of the configuration that several modules share. Rules are not evaluated here.
//!
//! Inputs: elements of `<configuration>`.
//! Outputs: cluster options and their values, nodes, move and ban constraints, fencing levels, and
//! id definitions.
//! Side effects: none.

#[doc(hidden)]
pub mod automatic;
#[doc(hidden)]
pub mod chains;
pub mod constraint;
pub mod daemon;
pub mod device;
pub mod members;
pub mod moves;
pub mod node;
pub mod nvset;
pub mod options;
pub mod topology;
