//! Reads and changes links and addresses over one netlink socket, without helper programs.

use std::fs::{File, TryLockError};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use futures_util::TryStreamExt;
use netlink_packet_route::address::{
    AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage, AddressProtocol, CacheInfo,
};
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage, Prop, State};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteType};
use rtnetlink::{Handle, LinkUnspec, RouteMessageBuilder};

use super::types::{AddressInfo, LinkInfo, NetworkChange, NetworkSnapshot, NewAddress, RouteInfo};

const EPERM: i32 = 1;
const ENODEV: i32 = 19;
const EEXIST: i32 = 17;
const EADDRNOTAVAIL: i32 = 99;
const INFINITE_LIFETIME: u32 = u32::MAX;

/// A netlink operation failed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// Insufficient privileges.
    #[error("failed to {what}: not permitted; run it as root (CAP_NET_ADMIN)")]
    Permission {
        /// The failed operation.
        what: String,
    },
    /// Any other failure.
    #[error("failed to {what}: {cause}")]
    Refused {
        /// The failed operation.
        what: String,
        /// The kernel's error message.
        cause: String,
    },
    /// The netlink socket could not be opened.
    #[error("failed to open a netlink socket: {0}")]
    Socket(io::Error),
}

/// Takes the lock that serializes address removal in this network namespace. It is held until the
/// file is closed.
pub fn lock() -> io::Result<File> {
    // Lock the network namespace's file in `/proc`: all processes in the namespace share it, and it
    // needs no creation or cleanup.
    let namespace = File::open("/proc/self/ns/net")?;
    namespace.lock()?;
    Ok(namespace)
}

/// Like [`lock`], but lets the thread's other tasks run while it waits. `attempt` selects an exclusive
/// or a shared lock.
pub(crate) async fn await_lock(attempt: fn(&File) -> Result<(), TryLockError>) -> io::Result<File> {
    loop {
        // Waiting tasks keep no file open, because there may be thousands of them.
        let namespace = File::open("/proc/self/ns/net")?;
        match attempt(&namespace) {
            Ok(()) => return Ok(namespace),
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) => drop(namespace),
        }
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
}

/// Enables `promote_secondaries`, so that removing a subnet's primary address keeps its secondary
/// addresses. Returns false if the sysctl cannot be set.
pub fn promotes_secondaries(link: &LinkInfo) -> bool {
    let file = format!("/proc/sys/net/ipv4/conf/{}/promote_secondaries", link.name);
    std::fs::read_to_string(&file).is_ok_and(|value| value.trim() == "1")
        || std::fs::write(&file, "1").is_ok()
}

/// A netlink connection that lives as long as the runtime.
pub struct RouteNetlink {
    pub(super) handle: Handle,
}

impl RouteNetlink {
    /// Opens the connection.
    ///
    /// # Errors
    /// Fails if the netlink socket cannot be opened.
    pub fn connect() -> Result<Self, LinkError> {
        let (connection, handle, _) = rtnetlink::new_connection().map_err(LinkError::Socket)?;
        tokio::spawn(connection);
        Ok(Self { handle })
    }

    /// Reads links and addresses. Routes are read only on request, since the tables can be large.
    pub async fn snapshot(&self, routes_for: Option<IpAddr>) -> Result<NetworkSnapshot, LinkError> {
        let context = |context: &'static str| move |e| link_error(context.to_owned(), &e);
        let links: Vec<LinkMessage> = self
            .handle
            .link()
            .get()
            .execute()
            .try_collect()
            .await
            .map_err(context("list links"))?;
        let addresses: Vec<AddressMessage> = self
            .handle
            .address()
            .get()
            .execute()
            .try_collect()
            .await
            .map_err(context("list addresses"))?;
        let routes: Vec<RouteMessage> = match routes_for {
            None => Vec::new(),
            Some(ip) => {
                let all = match ip {
                    IpAddr::V4(_) => RouteMessageBuilder::<Ipv4Addr>::new().build(),
                    IpAddr::V6(_) => RouteMessageBuilder::<Ipv6Addr>::new().build(),
                };
                let routes = self.handle.route().get(all).execute();
                routes.try_collect().await.map_err(context("list routes"))?
            }
        };
        let links: Vec<LinkInfo> = links.iter().map(parse_link).collect();
        let link_exists = |link: u32| links.iter().any(|l| l.index == link);
        Ok(NetworkSnapshot {
            addresses: addresses
                .iter()
                .filter_map(parse_address)
                .filter(|a| link_exists(a.link))
                .collect(),
            routes: routes
                .iter()
                .filter_map(parse_route)
                .filter(|r| link_exists(r.link))
                .collect(),
            links,
        })
    }

    /// Applies one change.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub async fn apply(&self, step: &NetworkChange) -> Result<(), LinkError> {
        match step {
            NetworkChange::LinkUp { link } => {
                let up = LinkUnspec::new_with_index(*link).up().build();
                let result = self.handle.link().set(up).execute().await;
                result.map_err(|e| link_error(format!("bring link {link} up"), &e))
            }
            NetworkChange::Remove { link, ip, prefix } => {
                let message = self.address_message(*link, *ip, *prefix);
                match self.handle.address().del(message).execute().await {
                    Err(e) if [EADDRNOTAVAIL, ENODEV].contains(&errno(&e)) => Ok(()),
                    result => {
                        result.map_err(|e| link_error(format!("remove address {ip}/{prefix}"), &e))
                    }
                }
            }
            NetworkChange::Add(new) => {
                let mut add = self.handle.address().add(new.link, new.ip, new.prefix);
                fill_address_message(add.message_mut(), new);
                match add.execute().await {
                    Err(e) if errno(&e) == EEXIST => Ok(()),
                    result => result.map_err(|e| {
                        link_error(format!("add address {}/{}", new.ip, new.prefix), &e)
                    }),
                }
            }
        }
    }

    pub(crate) fn address_message(&self, link: u32, ip: IpAddr, prefix: u8) -> AddressMessage {
        let mut message = self
            .handle
            .address()
            .add(link, ip, prefix)
            .message_mut()
            .clone();
        message
            .attributes
            .retain(|a| matches!(a, AddressAttribute::Local(_) | AddressAttribute::Address(_)));
        message
    }
}

pub(crate) fn fill_address_message(message: &mut AddressMessage, new: &NewAddress) {
    let attributes = &mut message.attributes;
    attributes.retain(|a| !matches!(a, AddressAttribute::Broadcast(_)));
    attributes.extend(new.broadcast.map(AddressAttribute::Broadcast));
    attributes.extend(new.label.clone().map(AddressAttribute::Label));
    attributes.extend(new.metric.map(AddressAttribute::RoutePriority));
    let mut flags = AddressFlags::empty();
    flags.set(AddressFlags::Nodad, new.nodad && new.ip.is_ipv6());
    flags.set(AddressFlags::Noprefixroute, new.noprefixroute);
    if !flags.is_empty() {
        message.header.flags = AddressHeaderFlags::from_bits_truncate(flags.bits() as u8);
        attributes.push(AddressAttribute::Flags(flags));
    }
    if new.preferred_s.is_some() || new.valid_s.is_some() {
        let mut cache = CacheInfo::default();
        cache.ifa_valid = new.valid_s.unwrap_or(INFINITE_LIFETIME);
        // The kernel rejects a preferred lifetime above the valid lifetime.
        cache.ifa_preferred = new
            .preferred_s
            .unwrap_or(INFINITE_LIFETIME)
            .min(cache.ifa_valid);
        attributes.push(AddressAttribute::CacheInfo(cache));
    }
    attributes.extend(
        new.proto
            .map(|p| AddressAttribute::Protocol(AddressProtocol::from(p))),
    );
}

fn parse_link(message: &LinkMessage) -> LinkInfo {
    let flags = message.header.flags;
    let mut link = LinkInfo {
        index: message.header.index,
        up: flags.contains(LinkFlags::Up),
        carrier: flags.contains(LinkFlags::LowerUp),
        state: "UNKNOWN".to_owned(),
        broadcast: flags.contains(LinkFlags::Broadcast) && !flags.contains(LinkFlags::Noarp),
        loopback: flags.contains(LinkFlags::Loopback),
        ..LinkInfo::default()
    };
    for attribute in &message.attributes {
        match attribute {
            LinkAttribute::IfName(name) => link.name = name.clone(),
            LinkAttribute::Address(mac) => link.mac = mac.clone(),
            LinkAttribute::Link(parent) => link.below = Some(*parent),
            LinkAttribute::OperState(state) => {
                link.state = state.to_string();
                let down = [State::Down, State::LowerLayerDown, State::NotPresent];
                link.carrier &= !down.contains(state);
            }
            LinkAttribute::PropList(list) => {
                link.alternative_names
                    .extend(list.iter().filter_map(|prop| match prop {
                        Prop::AltIfName(name) => Some(name.clone()),
                        _ => None,
                    }));
            }
            _ => {}
        }
    }
    link
}

fn parse_address(message: &AddressMessage) -> Option<AddressInfo> {
    let mut ip = None;
    let mut local = None;
    let mut label = None;
    let mut broadcast = None;
    let mut metric = None;
    let mut flags = AddressFlags::from_bits_retain(u32::from(message.header.flags.bits()));
    for attribute in &message.attributes {
        match attribute {
            AddressAttribute::Address(a) => ip = Some(*a),
            // On point-to-point links, `Address` is the peer's address.
            AddressAttribute::Local(a) => local = Some(*a),
            AddressAttribute::Label(l) => label = Some(l.clone()),
            AddressAttribute::Broadcast(b) => broadcast = Some(*b),
            AddressAttribute::RoutePriority(m) => metric = Some(*m),
            AddressAttribute::Flags(f) => flags = *f,
            _ => {}
        }
    }
    let ip = local.or(ip)?;
    Some(AddressInfo {
        link: message.header.index,
        ip,
        prefix: message.header.prefix_len,
        label,
        broadcast,
        metric,
        // For IPv6, the kernel uses the `Secondary` bit to mean "temporary".
        secondary: ip.is_ipv4() && flags.contains(AddressFlags::Secondary),
        tentative: flags.contains(AddressFlags::Tentative),
        dad_failed: flags.contains(AddressFlags::Dadfailed),
    })
}

fn parse_route(message: &RouteMessage) -> Option<RouteInfo> {
    if message.header.kind != RouteType::Unicast {
        return None;
    }
    let mut link = None;
    let mut destination = None;
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Oif(index) => link = Some(*index),
            RouteAttribute::Destination(RouteAddress::Inet(ip)) => destination = Some((*ip).into()),
            RouteAttribute::Destination(RouteAddress::Inet6(ip)) => {
                destination = Some((*ip).into())
            }
            // A destination behind a gateway is not on-link.
            RouteAttribute::Gateway(_) | RouteAttribute::Via(_) => return None,
            _ => {}
        }
    }
    Some(RouteInfo {
        link: link?,
        destination: destination?,
        prefix: message.header.destination_prefix_length,
    })
}

pub(crate) fn errno(error: &rtnetlink::Error) -> i32 {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.raw_code().abs(),
        _ => 0,
    }
}

pub(crate) fn link_error(what: String, error: &rtnetlink::Error) -> LinkError {
    match errno(error) {
        EPERM => LinkError::Permission { what },
        _ => LinkError::Refused {
            what,
            cause: error.to_string(),
        },
    }
}
