//! keepalived's checks, notifications, routes and mail. The pair process and the VRRP speaker call
//! them directly; a cluster runs them as the agents `check`, `notify`, `Routes` and `alert_mail`.
//!
//! Inputs: results of checks and changes of state; an agent's action and environment.
//!
//! Outputs: node attributes, lines in FIFOs, mail; an agent's exit status and reason.
//!
//! Side effects: runs users' scripts, `ip` and the cluster's tools; state files in `HA_RSCTMP`.

pub(crate) mod mail;
pub(crate) mod notify;
pub(crate) mod routes;
pub(crate) mod streak;

pub(crate) mod check_agent;
mod mail_agent;
mod metadata;
mod notify_agent;
mod routes_agent;

use crate::ocf;

/// Runs the agent and returns its exit status, if the binary was invoked as one of these agents.
pub fn called_as(args: &[String]) -> Option<u8> {
    if let Some(rest) = ocf::called_as(metadata::CHECK.name, args) {
        return Some(ocf::main_async(&metadata::CHECK, rest, check_agent::run));
    }
    if let Some(rest) = ocf::called_as(metadata::NOTIFY.name, args) {
        return Some(ocf::main_async(&metadata::NOTIFY, rest, notify_agent::run));
    }
    if let Some(rest) = ocf::called_as(metadata::ROUTES.name, args) {
        return Some(ocf::main_async(&metadata::ROUTES, rest, routes_agent::run));
    }
    ocf::called_as(metadata::MAIL.name, args).map(mail_agent::main)
}
