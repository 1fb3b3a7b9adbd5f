//! Adds and removes the addresses of a speaker. They are permanent; `guard` bounds them.

use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use nix::libc::{EADDRNOTAVAIL, EEXIST, ENODEV};
use rtnetlink::Handle;

use super::param::VirtualAddress;
use crate::net::link::{
    LinkError, RouteNetlink, errno, fill_address_message, link_error, promotes_secondaries,
};
use crate::net::{AddressInfo, NetworkSnapshot, NewAddress};

/// Netlink handle for managing a speaker's addresses.
pub(super) struct AddressManager {
    netlink: RouteNetlink,
    handle: Handle,
}

impl AddressManager {
    /// Opens the netlink connections.
    ///
    /// # Errors
    /// Fails if a socket cannot be opened.
    pub(super) fn connect() -> Result<Self, LinkError> {
        let (connection, handle, _) = rtnetlink::new_connection().map_err(LinkError::Socket)?;
        tokio::spawn(connection);
        Ok(Self {
            netlink: RouteNetlink::connect()?,
            handle,
        })
    }

    /// Returns the netlink handle, for link changes.
    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Reads the kernel's links and addresses.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub(super) async fn snapshot(&self) -> Result<NetworkSnapshot, LinkError> {
        self.netlink.snapshot(None).await
    }

    /// Adds an address. With `replaces`, one that exists gets these settings; otherwise it is left
    /// alone, which causes no netlink event.
    ///
    /// # Errors
    /// Returns the kernel's error, with the address.
    pub(super) async fn add(
        &self,
        link: u32,
        address: &VirtualAddress,
        replaces: bool,
    ) -> Result<(), String> {
        let (ip, prefix) = (address.ip, address.prefix);
        let new_address = NewAddress {
            link,
            ip,
            prefix,
            label: address.label.clone(),
            broadcast: address.broadcast,
            metric: None,
            preferred_s: address.preferred_s,
            valid_s: None,
            proto: None,
            // Skip duplicate address detection, which would cost a second. The election has already
            // chosen the owner of the address.
            nodad: true,
            noprefixroute: address.noprefixroute,
        };
        let mut add = self.handle.address().add(link, ip, prefix);
        fill_address_message(add.message_mut(), &new_address);
        add.message_mut().header.scope = address.scope.into();
        set_peer(add.message_mut(), address);
        match if replaces { add.replace() } else { add }.execute().await {
            Err(e) if errno(&e) == EEXIST => Ok(()),
            result => {
                result.map_err(|e| link_error(format!("set address {ip}/{prefix}"), &e).to_string())
            }
        }
    }

    /// Removes an address. Succeeds if it is already absent.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub(super) async fn release(
        &self,
        link: u32,
        address: &VirtualAddress,
    ) -> Result<(), LinkError> {
        let VirtualAddress { ip, prefix, .. } = *address;
        let mut message = self.netlink.address_message(link, ip, prefix);
        set_peer(&mut message, address);
        match self.handle.address().del(message).execute().await {
            Err(e) if [EADDRNOTAVAIL, ENODEV].contains(&errno(&e)) => Ok(()),
            result => result.map_err(|e| link_error(format!("remove address {ip}/{prefix}"), &e)),
        }
    }
}

/// With a peer, the attribute `Address` is the peer's, and `Local` ours.
fn set_peer(message: &mut AddressMessage, address: &VirtualAddress) {
    if let Some(peer) = address.peer {
        message.attributes.retain(|it| {
            !matches!(
                it,
                AddressAttribute::Local(_) | AddressAttribute::Address(_)
            )
        });
        message.attributes.extend([
            AddressAttribute::Local(address.ip),
            AddressAttribute::Address(peer),
        ]);
    }
}

/// Finds one of `addresses` on this host. A copy on the loopback interface does not count unless
/// the address belongs there: a director that is also a real server has such a copy permanently.
pub(super) fn find_present<'a, 's>(
    mut addresses: impl Iterator<Item = &'a VirtualAddress>,
    snapshot: &'s NetworkSnapshot,
) -> Option<&'s AddressInfo> {
    addresses.find_map(|address| {
        let mut copies = snapshot.addresses.iter().filter(|it| it.ip == address.ip);
        copies.find(|copy| {
            let link = snapshot.link(copy.link);
            !link.loopback || address.dev.as_ref() == Some(&link.name)
        })
    })
}

/// Pairs each address with its interface index. Enables `promote_secondaries`, so that the removal
/// of a primary address does not remove the others.
///
/// # Errors
/// Names the missing interface.
pub(super) fn resolve_interfaces<'a>(
    addresses: impl Iterator<Item = &'a VirtualAddress>,
    default_link: u32,
    snapshot: &NetworkSnapshot,
) -> Result<Vec<(u32, VirtualAddress)>, String> {
    addresses
        .map(|address| {
            let link = match &address.dev {
                None => snapshot.link(default_link),
                Some(dev) => snapshot.find_link(dev).ok_or_else(|| {
                    format!("interface {dev} of address {} does not exist", address.ip)
                })?,
            };
            promotes_secondaries(link);
            Ok((link.index, address.clone()))
        })
        .collect()
}
