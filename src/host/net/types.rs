//! Types for the kernel's network state and changes to it.

use std::net::{IpAddr, Ipv4Addr};

use ipnetwork::Ipv4Network;

/// An interface as the kernel describes it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LinkInfo {
    /// Interface index.
    pub index: u32,
    /// Interface name.
    pub name: String,
    /// Alternative names.
    pub alternative_names: Vec<String>,
    /// Hardware address; empty if there is none.
    pub mac: Vec<u8>,
    /// Whether it is administratively up.
    pub up: bool,
    /// Whether it has carrier: `IFF_LOWER_UP` is set and the operational state is not down.
    pub carrier: bool,
    /// Operational state, as shown by `ip link`.
    pub state: String,
    /// Whether it is a broadcast interface: not loopback, point-to-point or NOARP.
    pub broadcast: bool,
    /// Whether it is a loopback interface.
    pub loopback: bool,
    /// Index of the parent interface, for example of a macvlan.
    pub below: Option<u32>,
}

/// An address on an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressInfo {
    /// Interface index.
    pub link: u32,
    /// The address.
    pub ip: IpAddr,
    /// Prefix length.
    pub prefix: u8,
    /// Label (IPv4 only).
    pub label: Option<String>,
    /// Broadcast address.
    pub broadcast: Option<Ipv4Addr>,
    /// Metric of its prefix route.
    pub metric: Option<u32>,
    /// Whether it is a secondary address, removed along with its subnet's primary.
    pub secondary: bool,
    /// Whether duplicate address detection is in progress.
    pub tentative: bool,
    /// Whether duplicate address detection found a conflict.
    pub dad_failed: bool,
}

/// A route with an output interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteInfo {
    /// Interface index.
    pub link: u32,
    /// Destination network.
    pub destination: IpAddr,
    /// Prefix length.
    pub prefix: u8,
}

/// Snapshot of the kernel's network state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkSnapshot {
    /// All interfaces.
    pub links: Vec<LinkInfo>,
    /// All addresses.
    pub addresses: Vec<AddressInfo>,
    /// Routes, if requested.
    pub routes: Vec<RouteInfo>,
}

/// An address to be set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewAddress {
    /// Interface index.
    pub link: u32,
    /// The address.
    pub ip: IpAddr,
    /// Prefix length.
    pub prefix: u8,
    /// Label (IPv4 only).
    pub label: Option<String>,
    /// Broadcast address.
    pub broadcast: Option<Ipv4Addr>,
    /// Metric of its prefix route.
    pub metric: Option<u32>,
    /// Preferred lifetime in seconds.
    pub preferred_s: Option<u32>,
    /// Valid lifetime in seconds, after which the kernel removes the address.
    pub valid_s: Option<u32>,
    /// Protocol number that records who added the address.
    pub proto: Option<u8>,
    /// Skip duplicate address detection.
    pub nodad: bool,
    /// Do not add a route to the subnet.
    pub noprefixroute: bool,
}

/// One change of the kernel's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkChange {
    /// Bring an interface up.
    LinkUp {
        /// Interface index.
        link: u32,
    },
    /// Remove an address. Succeeds if it is already absent.
    Remove {
        /// Interface index.
        link: u32,
        /// The address.
        ip: IpAddr,
        /// Prefix length.
        prefix: u8,
    },
    /// Add an address. Succeeds if it already exists.
    Add(NewAddress),
}

impl NetworkSnapshot {
    pub(crate) fn find_link(&self, name: &str) -> Option<&LinkInfo> {
        self.links.iter().find(|l| l.has_name(name))
    }

    /// Returns the link with this index, which must come from this snapshot.
    pub fn link(&self, index: u32) -> &LinkInfo {
        self.links
            .iter()
            .find(|l| l.index == index)
            .expect("addresses and routes of unknown links are dropped when the kernel is read")
    }
}

impl LinkInfo {
    /// Whether this is an Ethernet link, on which addresses are announced. False for point-to-point
    /// links and InfiniBand. On those links, neighbours learn that an address has moved when they
    /// next resolve it.
    pub fn is_ethernet(&self) -> bool {
        self.broadcast && self.mac.len() == 6
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.name == name || self.alternative_names.iter().any(|n| n == name)
    }
}

/// Returns the subnet's broadcast address, if it has one.
pub(crate) fn broadcast_of(ip: IpAddr, prefix: u8) -> Option<Ipv4Addr> {
    match ip {
        IpAddr::V4(ip) if prefix < 31 => Some(Ipv4Network::new(ip, prefix).ok()?.broadcast()),
        _ => None,
    }
}
