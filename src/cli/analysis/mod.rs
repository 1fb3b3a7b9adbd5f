//! Analysis of cluster state: problems, explanations and forecasts.
//!
//! Inputs: a CIB, and status reports from the daemon and the nodes.
//! Outputs: findings, explanations and forecasts as data, with their text.
//! Side effects: runs local agents to read their metadata.

pub(crate) mod dashboard;
pub(crate) mod doctor;
pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod fencing_attempts;
pub(crate) mod forecast;
pub(crate) mod pending_ops;
pub(crate) mod problems;
pub(crate) mod quorum;
pub(crate) mod service;
pub(crate) mod takeover;
pub(crate) mod validate;
