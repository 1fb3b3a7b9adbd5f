//! The interfaces that a speaker depends on: whether they are usable, and notification of changes.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::libc;
use nix::sys::socket::{
    AddressFamily, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, socket,
};
use rustix::io::Errno;
use rustix::net::{RecvFlags, recv};
use socket2::{SockFilter, SockRef};
use tokio::io::unix::AsyncFd;

use super::param::VrrpParams;
use super::socket::source_address;
use super::timer::register_fd;
use crate::net::{LinkInfo, NetworkSnapshot};

/// Returns the speaker's interface, if it and the interfaces of all tracked addresses are up.
///
/// # Errors
/// Describes the first interface that is missing or down.
pub(super) fn check_links<'a>(
    param: &VrrpParams,
    snapshot: &'a NetworkSnapshot,
) -> Result<&'a LinkInfo, String> {
    let link = check_link(&param.interface, snapshot)?;
    for address in param.all_addresses() {
        if let Some(dev) = &address.dev
            && (address.is_tracked || snapshot.find_link(dev).is_none())
        {
            check_link(dev, snapshot)?;
        }
    }
    Ok(link)
}

fn check_link<'a>(name: &str, snapshot: &'a NetworkSnapshot) -> Result<&'a LinkInfo, String> {
    match snapshot.find_link(name) {
        None => Err(format!("interface {name} does not exist")),
        Some(link) if !link.up => Err(format!(
            "interface {name} is down; `ip link set {name} up` brings it back"
        )),
        Some(link) if !link.carrier => Err(format!(
            "interface {name} has no link (state {}); check cable and switch",
            link.state
        )),
        Some(link) => Ok(link),
    }
}

/// Returns the fault of an interface that has no source address for adverts.
pub(super) fn no_source_fault(param: &VrrpParams) -> String {
    let name = &param.interface;
    let kind = if param.is_v4 {
        "IPv4"
    } else {
        "link-local IPv6"
    };
    format!("interface {name} has no {kind} address to send adverts from; add one, or set source")
}

/// Returns the link fault that would keep a new speaker out of the election, if any.
pub(super) fn find_fault(param: &VrrpParams, snapshot: &NetworkSnapshot) -> Option<String> {
    match check_links(param, snapshot) {
        Ok(link) => source_address(param, link, &snapshot.addresses)
            .is_none()
            .then(|| no_source_fault(param)),
        Err(fault) => Some(fault),
    }
}

/// Netlink subscription to link changes and address removals.
pub(super) struct LinkEvents(AsyncFd<OwnedFd>);

impl LinkEvents {
    /// Subscribes to the events.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub(super) fn open() -> io::Result<Self> {
        const LOAD_U16: u16 = 0x28;
        const JUMP_IF_EQUAL: u16 = 0x15;
        const RETURN: u16 = 0x06;
        const MESSAGE_TYPE_OFFSET: u32 = 4;
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let protocol = SockProtocol::NetlinkRoute;
        let fd = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
        // Filter out `RTM_NEWADDR`: each lease renewal causes one, which would wake every speaker
        // of the node. BPF loads values in network byte order, hence `to_be`.
        SockRef::from(&fd).attach_filter(&[
            SockFilter::new(LOAD_U16, 0, 0, MESSAGE_TYPE_OFFSET),
            SockFilter::new(JUMP_IF_EQUAL, 0, 1, libc::RTM_NEWADDR.to_be().into()),
            SockFilter::new(RETURN, 0, 0, 0),
            SockFilter::new(RETURN, 0, 0, u32::MAX),
        ])?;
        let groups = libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR;
        bind(fd.as_raw_fd(), &NetlinkAddr::new(0, groups.cast_unsigned()))?;
        Ok(Self(register_fd(fd)?))
    }

    /// Waits for a change and consumes all queued events. The caller then queries the full state
    /// once, which covers all of them.
    pub(super) async fn changed(&self) -> io::Result<()> {
        let mut ready = self.0.readable().await?;
        loop {
            match recv(self.0.get_ref(), &mut [0_u8; 1], RecvFlags::empty()) {
                // Events lost in a buffer overrun do not matter: the caller queries the full state
                // afterwards.
                Ok(_) | Err(Errno::NOBUFS | Errno::INTR) => {}
                Err(Errno::AGAIN) => break,
                Err(error) => return Err(error.into()),
            }
        }
        ready.clear_ready();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::param::parse_params;
    use super::*;

    #[test]
    fn interfaces_of_addresses_are_tracked() {
        let link = |index, name: &str, carrier| LinkInfo {
            index,
            name: name.to_owned(),
            up: true,
            carrier,
            ..LinkInfo::default()
        };
        let snapshot = NetworkSnapshot {
            links: vec![link(2, "eth0", true), link(3, "eth1", false)],
            ..NetworkSnapshot::default()
        };
        let fault = |addresses: &str| {
            let env = [
                ("interface", "eth0"),
                ("vrid", "1"),
                ("addresses", addresses),
            ]
            .map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()));
            find_fault(&parse_params(&env.into()).unwrap(), &snapshot).unwrap()
        };
        assert!(fault("10.0.0.1 dev eth1").contains("eth1 has no link"));
        assert!(fault("10.0.0.1 dev eth2 no_track").contains("eth2 does not exist"));
        assert!(fault("10.0.0.1 no_track dev eth1").contains("eth0 has no IPv4 address"));
    }
}
