//! The agent `ocf:systole:vrrp`, which takes part in a VRRP election alongside keepalived or
//! routers. The long-running process that sends and receives adverts is called the *speaker*.
//!
//! Inputs: an OCF action and `OCF_RESKEY_*`; adverts of other speakers; replies to address probes.
//!
//! Outputs: adverts, addresses, announcements, the node attributes `vrrp-NAME` and
//! `#vrrp-NAME`, notify script invocations.
//!
//! Side effects: netlink, nftables, raw sockets, a control socket for the agent and sync group
//! members; spawns itself, cluster tools and the configured scripts.

mod agent;

mod metadata;
mod param;

pub mod machine;
pub mod packet;
pub mod status;
pub mod validate;

mod addresses;
mod announce;
mod attribute;
mod control;
mod daemon_contact;
pub(crate) mod embedded;
mod guard;
mod link;
mod no_accept;
mod probe;
mod process;
mod script_queue;
mod socket;
mod speaker;
mod sync_group;
mod timer;
mod vmac;

use crate::ocf;

pub(crate) use agent::monitor;
pub(crate) use guard::revoke_all;
pub use param::parse_scope;

/// Runs the agent and returns its exit status, if the binary was invoked as this agent.
pub fn called_as(args: &[String]) -> Option<u8> {
    let rest = ocf::called_as("vrrp", args)?;
    Some(ocf::main(&metadata::AGENT_METADATA, rest, agent::run))
}

/// Checks a speaker's parameters without looking at the host.
///
/// # Errors
/// Names the invalid parameter and gives a hint.
#[doc(hidden)]
pub fn check_parameters<'a>(
    parameters: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<(), String> {
    let env = parameters.map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()));
    let parsed = param::parse_params(&env.collect());
    parsed.map(drop).map_err(|error| error.reason)
}
