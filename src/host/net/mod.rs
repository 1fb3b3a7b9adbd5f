//! Interfaces, addresses and frames: kernel networking for the address and load balancer agents.
//!
//! Inputs: desired addresses and announcements.
//!
//! Outputs: current kernel state; netlink requests; ARP and NDP frames.
//!
//! Side effects: netlink, packet sockets, `nft`, interface sysctls under `/proc/sys/net`.

pub mod garp;
pub mod lease;
pub mod link;
mod ndp;
pub mod nft;
mod types;

pub(crate) use types::broadcast_of;
pub use types::{AddressInfo, LinkInfo, NetworkChange, NetworkSnapshot, NewAddress, RouteInfo};
