//! The VIP agent `ocf:systole:IPaddr2`, which adds, monitors and announces a virtual address. The
//! agent `ocf:systole:linkmonitor` watches the address's interface. Both agents run as separate
//! processes.
//!
//! Inputs: an OCF action and `OCF_RESKEY_*`; the kernel's links, addresses and routes.
//!
//! Outputs: netlink requests, ARP and NDP frames, an OCF exit status and reason.
//!
//! Side effects: netlink, packet sockets, `nft`, state files; spawns itself as a helper such as the
//! announcer or keeper.

#[doc(hidden)]
pub mod agent;
mod param;
mod plan;

mod announce;
mod drain;
mod lease;
mod link_monitor;
mod loss;
mod metadata;

use crate::ocf;

/// Runs the agent and returns its exit status, if the binary was invoked as one of these agents.
pub fn called_as(args: &[String]) -> Option<u8> {
    for metadata in [&link_monitor::METADATA, &link_monitor::ETHMONITOR_METADATA] {
        if let Some(rest) = ocf::called_as(metadata.name, args) {
            return Some(ocf::main(metadata, rest, link_monitor::run));
        }
    }
    let rest = ocf::called_as("IPaddr2", args)?;
    Some(ocf::main(&metadata::AGENT_METADATA, rest, agent::run))
}
