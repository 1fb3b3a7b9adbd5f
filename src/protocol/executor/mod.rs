//! Runs one action of a resource agent, for the executor and for tools.
//!
//! Inputs: `Invocation`s, and the paths of agents on this node.
//! Outputs: outcomes, masked output and metadata.
//! Side effects: runs agents through `crate::process`; calls systemd over D-Bus.

pub mod agent;
mod agent_metadata;
pub mod agent_output;
mod dispatch;
mod invoke;
pub mod types;

pub use agent_metadata::{metadata_text, read_metadata};
pub use agent_output::{FAILURE_OUTPUT_QUERY, FailureOutput, RunOutput};
pub use dispatch::AttributeReader;
pub use invoke::{read_journal, run_agent, run_agent_with_output, run_masked};
pub use types::{Invocation, Metadata, Outcome, Parameter, TOLERATED_FAILURES_PARAMETER};
