//! Typed reports that the CLI, the REST API and the web UI share, one module each.
//!
//! Inputs: access to a cluster or a CIB file, and saved scheduler inputs.
//! Outputs: structs whose serialized field names are the keys of `crm ... --json` and the REST API.
//! Side effects: queries to the daemon; reads saved scheduler inputs.

pub mod changes;
pub mod cluster;
pub mod configuration;
pub mod doctor;
pub mod drill;
pub mod events;
pub mod explain;
pub mod load_balancer;
pub mod services;
pub mod status;
pub mod transitions;
