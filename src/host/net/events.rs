//! Notification of link changes and address removals.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, OwnedFd};

use netlink_packet_core::{NetlinkMessage, NetlinkPayload};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::AddressAttribute;
use nix::libc;
use nix::sys::socket::{
    AddressFamily, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, socket,
};
use rustix::io::Errno;
use rustix::net::{RecvFlags, recv};
use socket2::{SockFilter, SockRef};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Registers a descriptor with the runtime for readiness notifications.
#[expect(
    deprecated,
    reason = "the argument owns its descriptor, and the alternative needs `unsafe`"
)]
pub(crate) fn register_fd<T: AsRawFd>(owner: T) -> io::Result<AsyncFd<T>> {
    AsyncFd::new(owner)
}

/// Netlink subscription to link changes and address removals.
pub(crate) struct LinkEvents(AsyncFd<OwnedFd>);

impl LinkEvents {
    /// Subscribes to the events.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub(crate) fn open() -> io::Result<Self> {
        Self::subscribe(0)
    }

    /// Also subscribes to the removal of routes, and to changes of rules.
    pub(crate) fn open_with_routes() -> io::Result<Self> {
        const IPV6_RULE: i32 = 1 << (libc::RTNLGRP_IPV6_RULE - 1);
        Self::subscribe(
            libc::RTMGRP_IPV4_ROUTE | libc::RTMGRP_IPV6_ROUTE | libc::RTMGRP_IPV4_RULE | IPV6_RULE,
        )
    }

    fn subscribe(more_groups: i32) -> io::Result<Self> {
        const LOAD_U16: u16 = 0x28;
        const JUMP_IF_EQUAL: u16 = 0x15;
        const RETURN: u16 = 0x06;
        const MESSAGE_TYPE_OFFSET: u32 = 4;
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let protocol = SockProtocol::NetlinkRoute;
        let fd = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
        // Filter out `RTM_NEWADDR`: no subscriber needs it, and each renewal of a lifetime causes
        // one. BPF loads values in network byte order, hence `to_be`.
        SockRef::from(&fd).attach_filter(&[
            SockFilter::new(LOAD_U16, 0, 0, MESSAGE_TYPE_OFFSET),
            SockFilter::new(JUMP_IF_EQUAL, 1, 0, libc::RTM_NEWROUTE.to_be().into()),
            SockFilter::new(JUMP_IF_EQUAL, 0, 1, libc::RTM_NEWADDR.to_be().into()),
            SockFilter::new(RETURN, 0, 0, 0),
            SockFilter::new(RETURN, 0, 0, u32::MAX),
        ])?;
        let groups =
            more_groups | libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR;
        bind(fd.as_raw_fd(), &NetlinkAddr::new(0, groups.cast_unsigned()))?;
        Ok(Self(register_fd(fd)?))
    }

    /// Waits until an address is removed. A buffer overrun loses events.
    pub(crate) async fn removed_address(&self) -> io::Result<IpAddr> {
        let mut buffer = [0_u8; 512];
        loop {
            let read = |fd: &OwnedFd| match recv(fd, &mut buffer, RecvFlags::empty()) {
                Err(Errno::NOBUFS | Errno::INTR) => Ok(0),
                result => Ok(result?.0),
            };
            let length = self.0.async_io(Interest::READABLE, read).await?;
            let payload = NetlinkMessage::deserialize(&buffer[..length]).map(|it| it.payload);
            if let Ok(NetlinkPayload::InnerMessage(RouteNetlinkMessage::DelAddress(message))) =
                payload
            {
                for attribute in message.attributes {
                    if let AddressAttribute::Address(address) = attribute {
                        return Ok(address);
                    }
                }
            }
        }
    }

    /// Waits for a change and consumes all queued events. The caller then queries the full state
    /// once, which covers all of them.
    pub(crate) async fn changed(&self) -> io::Result<()> {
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
