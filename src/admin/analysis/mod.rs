//! Analysis of cluster state: problems, explanations and forecasts.
//!
//! Inputs: a CIB, and status reports from the daemon and the nodes.
//! Outputs: findings, explanations and forecasts as data, with their text.
//! Side effects: runs local agents to read their metadata.

pub mod dashboard;
pub mod degraded;
pub mod doctor;
pub mod events;
pub mod explain;
pub mod fencing_attempts;
pub mod forecast;
pub mod incidents;
pub mod maintenance;
pub mod pair;
pub(crate) mod pending_ops;
pub mod problem_record;
pub mod problems;
pub mod quorum;
pub mod readiness;
pub mod requested_state;
pub mod service;
pub mod takeover;
pub mod two_nodes;
pub mod validate;
