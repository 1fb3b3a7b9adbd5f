//! Connection draining during a planned move: the old host keeps serving its open connections while
//! the new host accepts all new ones (spec keepalived §6.2).
//!
//! ```text
//! old host: migrate_to    moves the address to lo and hides it   keeper answers discovery queries
//! new host: migrate_from  discovers keepers on the link          forwards old connections to them
//! ```
//!
//! Neither side is configured with its peer: the keeper's reply carries its MAC address, which is
//! all that the new host needs. Without a reply, the address moves as usual. Each side is a
//! separate process that exits by itself if the other is lost.
//!
//! Inputs: `migrate_to` and `migrate_from` of an address with `drain`; local TCP connections.
//!
//! Outputs: address changes, an nftables table, frames.
//!
//! Side effects: netlink, packet sockets, `nft`, state files of its helper processes.

mod connections;
mod discovery;
mod forward;
mod keeper;

use std::net::IpAddr;

pub(super) use forward::{remove_table, start_forwarding, watch_keepers};
pub(super) use keeper::{is_running, reclaim, run_keeper, start_keeper};

/// Returns the table name for an address. `nft` allows no colons in names.
fn nft_table_name(ip: IpAddr) -> String {
    format!("systole_drain_{ip}").replace(':', "_")
}

/// Returns the `nft` family of the address.
fn nft_family(ip: IpAddr) -> &'static str {
    if ip.is_ipv4() { "ip" } else { "ip6" }
}
