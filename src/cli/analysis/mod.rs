//! Analysis of cluster state: problems, explanations and forecasts.
//!
//! Inputs: a CIB, and status reports from the daemon and the nodes.
//! Outputs: findings, explanations and forecasts as data, with their text.
//! Side effects: runs local agents to read their metadata.

pub(crate) mod board;
pub(crate) mod check;
pub(crate) mod doctor;
pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod forecast;
pub(crate) mod service;
pub(crate) mod shots;
pub(crate) mod takeover;
pub(crate) mod trouble;
pub(crate) mod underway;
pub(crate) mod votes;
