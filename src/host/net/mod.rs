//! Interfaces, addresses and frames: kernel networking for the address and load balancer agents.
//!
//! Inputs: desired addresses and announcements.
//!
//! Outputs: current kernel state; netlink requests; ARP and NDP frames.
//!
//! Side effects: netlink, packet sockets, `nft`, interface sysctls under `/proc/sys/net`; `recovery`
//! writes state files and runs cluster tools.

pub(crate) mod events;
pub mod garp;
#[doc(hidden)]
pub mod gate;
pub mod lease;
pub mod link;
mod ndp;
pub(crate) mod nf_tables;
pub mod nft;
pub(crate) mod recovery;
pub(crate) mod routed;
mod types;

pub(crate) use types::broadcast_of;
pub use types::{AddressInfo, LinkInfo, NetworkChange, NetworkSnapshot, NewAddress, RouteInfo};
