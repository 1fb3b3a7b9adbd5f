//! The VIP agent `ocf:systole:IPaddr2`, which adds, monitors and announces a virtual address. The
//! agent `ocf:systole:Addresses` does so for a list, and `ocf:systole:linkmonitor` watches an interface.
//!
//! Inputs: an OCF action and `OCF_RESKEY_*`; the kernel's links, addresses and routes.
//!
//! Outputs: netlink requests, ARP and NDP frames, an OCF exit status and reason.
//!
//! Side effects: netlink, packet sockets, `nft`, state files; spawns itself as a helper.

#[doc(hidden)]
pub mod agent;
mod param;
mod plan;

mod announce;
mod drain;
mod duties;
mod helper;
mod identity;
mod in_process;
mod lease;
mod link_monitor;
#[doc(hidden)]
pub mod list;
mod list_agent;
mod loss;
mod metadata;
mod routed;
mod routing_daemon;
mod session;
mod state_files;

use crate::ocf;
pub use plan::NO_CARRIER_HINT;
pub use routed::SEQUENCE_PARAMETER;
pub use routing_daemon::{RoutingDaemon, RoutingFault};

pub(crate) use in_process::InProcessAgent;
pub(crate) use link_monitor::monitor as monitor_link_watcher;

/// Runs the agent and returns its exit status, if the binary was invoked as one of these agents.
pub fn called_as(args: &[String]) -> Option<u8> {
    for metadata in [&link_monitor::METADATA, &link_monitor::ETHMONITOR_METADATA] {
        if let Some(rest) = ocf::called_as(metadata.name, args) {
            return Some(ocf::main(metadata, rest, link_monitor::run));
        }
    }
    if let Some(rest) = ocf::called_as(list::AGENT, args) {
        return Some(ocf::main(&list::metadata(), rest, list_agent::run));
    }
    let rest = ocf::called_as("IPaddr2", args)?;
    if let [action, dir] = rest
        && action == duties::HELPER_ACTION
    {
        return Some(helper::main(duties::HelperDir(dir.into())).is_err().into());
    }
    Some(ocf::main(&metadata::AGENT_METADATA, rest, agent::run))
}
