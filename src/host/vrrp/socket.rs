//! Raw sockets for sending and receiving adverts on one interface.

use std::io::{self, Read};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::AsRawFd;

use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, setsockopt, sockopt};
use socket2::{Domain, InterfaceIndexOrAddress, Protocol, SockAddr, Socket, Type};
use tokio::io::unix::AsyncFd;

use super::packet::{AH, Advert, Checksum, Datagram, Ipv4HeaderFields, TRAFFIC_CLASS, VRRP};
use super::param::VrrpParams;
use crate::net::LinkInfo;
use crate::net::events::register_fd;

/// `IPPROTO_RAW`: packets are sent with their IP header.
const IPPROTO_RAW: i32 = 255;

/// Advert sockets of one interface.
pub(super) struct AdvertSocket {
    from: IpAddr,
    /// Destinations: the multicast group or all peers.
    to: Vec<IpAddr>,
    ttl: u8,
    link: u32,
    sender: Socket,
    receiver: AsyncFd<Socket>,
    /// Socket for AH adverts, which use another IP protocol. It is opened even if no password is
    /// configured, so that an authentication mismatch can be reported.
    ah_receiver: Option<AsyncFd<Socket>>,
    sequence: u32,
    buffer: Vec<u8>,
}

impl AdvertSocket {
    /// Opens the sockets and joins the group. `address_link` is the interface that carries the
    /// virtual addresses.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub(super) fn open(
        param: &VrrpParams,
        link: &LinkInfo,
        address_link: &LinkInfo,
        from: IpAddr,
    ) -> io::Result<Self> {
        let group = param.peers.is_empty().then_some(param.group);
        // Send from the virtual MAC, if any, so that switches learn its port. Unicast adverts must
        // use the parent interface: a peer with the same virtual MAC would not answer ARP or NDP
        // requests from that MAC.
        let from_parent = param.vmac_xmit_base || group.is_none();
        let send_link = if from_parent { link } else { address_link };
        let (sender, receiver, ah_receiver) = match from {
            IpAddr::V4(_) => {
                let sender = Socket::new(Domain::IPV4, Type::RAW, Some(IPPROTO_RAW.into()))?;
                sender.set_header_included_v4(true)?;
                sender.set_multicast_loop_v4(false)?;
                sender.bind_device(Some(send_link.name.as_bytes()))?;
                let receiver = receiver_v4(VRRP, group, link)?;
                (sender, receiver, Some(receiver_v4(AH, group, link)?))
            }
            IpAddr::V6(ip) => {
                let socket = socket_v6(param, group, link, ip)?;
                let sender = if send_link.index == link.index {
                    socket.try_clone()?
                } else {
                    socket_v6(param, None, send_link, ip)?
                };
                (sender, socket, None)
            }
        };
        Ok(Self {
            from,
            to: group.map_or_else(|| param.peers.clone(), |group| vec![group]),
            ttl: param.ttl,
            link: send_link.index,
            sender,
            receiver: register_fd(receiver)?,
            ah_receiver: ah_receiver.map(register_fd).transpose()?,
            // Start the sequence number from the wall clock: peers drop AH packets whose number
            // does not increase, even across a restart.
            sequence: crate::clock::wall_s() as u32,
            buffer: vec![0; 4096],
        })
    }

    /// Returns the source address of adverts.
    pub(super) fn source_ip(&self) -> IpAddr {
        self.from
    }

    /// Continues from a peer's AH sequence number. keepalived has one counter per virtual router,
    /// and drops adverts that are behind it.
    pub(super) fn follow_sequence(&mut self, sequence: u32) {
        self.sequence = self.sequence.max(sequence);
    }

    /// Sends an advert to all destinations.
    ///
    /// # Errors
    /// Returns the last failure, after trying every destination.
    pub(super) fn send(
        &mut self,
        advert: &Advert,
        variant: Checksum,
        ah_password: Option<&str>,
    ) -> io::Result<()> {
        let mut outcome = Ok(());
        // Use one sequence number for all peers. The next speaker takes its first sequence number
        // from the wall clock, and a counter incremented once per peer would run ahead of that
        // clock.
        self.sequence = self.sequence.wrapping_add(1);
        for to in &self.to {
            let message = advert.message(self.from, *to, variant);
            let sent = match (self.from, to) {
                (IpAddr::V4(from), IpAddr::V4(to)) => {
                    let header = Ipv4HeaderFields {
                        from,
                        to: *to,
                        ttl: self.ttl,
                        number: self.sequence,
                        ah_password,
                    };
                    let to = SocketAddr::new((*to).into(), 0);
                    self.sender
                        .send_to(&header.encapsulate(&message), &SockAddr::from(to))
                }
                (_, IpAddr::V6(to)) => {
                    let to = SocketAddrV6::new(*to, 0, 0, self.link);
                    self.sender.send_to(&message, &SockAddr::from(to))
                }
                (IpAddr::V6(_), IpAddr::V4(_)) => {
                    unreachable!("the source and destination addresses have the same IP version")
                }
            };
            if let Err(error) = sent {
                outcome = Err(error);
            }
        }
        outcome
    }

    /// Waits until something may have arrived.
    pub(super) async fn readable(&self) -> io::Result<()> {
        tokio::select! {
            ready = self.receiver.readable() => drop(ready?),
            ready = async {
                match &self.ah_receiver {
                    Some(ah_receiver) => ah_receiver.readable().await,
                    None => std::future::pending().await,
                }
            } => drop(ready?),
        }
        Ok(())
    }

    /// Returns the next packet, if any. Malformed IP packets are discarded.
    pub(super) fn try_recv(&mut self) -> Option<Datagram<'_>> {
        if self.from.is_ipv6() {
            let (from, to, hop_limit, len) = self
                .receiver
                .try_io_now(|socket| read_v6(socket, &mut self.buffer))?;
            return Some(Datagram::v6(from, to, hop_limit, &self.buffer[..len]));
        }
        let read = |socket: &Socket, buffer: &mut [u8]| {
            let mut socket = socket;
            socket.read(buffer)
        };
        let len = match self
            .receiver
            .try_io_now(|socket| read(socket, &mut self.buffer))
        {
            Some(len) => len,
            None => self
                .ah_receiver
                .as_ref()?
                .try_io_now(|socket| read(socket, &mut self.buffer))?,
        };
        Datagram::v4(&self.buffer[..len]).ok()
    }
}

/// A single non-blocking read that clears the runtime's readiness if there is no data.
trait TryNow {
    fn try_io_now<T>(&self, read: impl FnOnce(&Socket) -> io::Result<T>) -> Option<T>;
}

impl TryNow for AsyncFd<Socket> {
    fn try_io_now<T>(&self, read: impl FnOnce(&Socket) -> io::Result<T>) -> Option<T> {
        let mut ready = futures_util::FutureExt::now_or_never(self.readable())?.ok()?;
        ready.try_io(|fd| read(fd.get_ref())).ok()?.ok()
    }
}

fn receiver_v4(protocol: u8, group: Option<IpAddr>, link: &LinkInfo) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(i32::from(protocol).into()))?;
    socket.set_nonblocking(true)?;
    socket.bind_device(Some(link.name.as_bytes()))?;
    // Another local program may have joined the group; a unicast speaker must not receive its
    // traffic.
    socket.set_multicast_all_v4(false)?;
    if let Some(IpAddr::V4(group)) = group {
        socket.join_multicast_v4_n(&group, &InterfaceIndexOrAddress::Index(link.index))?;
    }
    Ok(socket)
}

fn socket_v6(
    param: &VrrpParams,
    group: Option<IpAddr>,
    link: &LinkInfo,
    from: Ipv6Addr,
) -> io::Result<Socket> {
    let protocol = Protocol::from(i32::from(VRRP));
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(protocol))?;
    socket.set_nonblocking(true)?;
    socket.bind_device(Some(link.name.as_bytes()))?;
    // The virtual MAC interface sends with an address of its parent.
    socket.set_freebind_v6(param.vmac)?;
    socket.bind(&SocketAddrV6::new(from, 0, 0, link.index).into())?;
    socket.set_tclass_v6(u32::from(TRAFFIC_CLASS))?;
    socket.set_multicast_if_v6(link.index)?;
    socket.set_multicast_hops_v6(u32::from(param.ttl))?;
    socket.set_unicast_hops_v6(u32::from(param.ttl))?;
    socket.set_multicast_loop_v6(false)?;
    socket.set_multicast_all_v6(false)?;
    setsockopt(&socket, sockopt::Ipv6RecvHopLimit, &true)?;
    setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
    if let Some(IpAddr::V6(group)) = group {
        socket.join_multicast_v6(&group, link.index)?;
    }
    Ok(socket)
}

fn read_v6(socket: &Socket, buffer: &mut [u8]) -> io::Result<(Ipv6Addr, Ipv6Addr, u8, usize)> {
    let mut space = nix::cmsg_space!(nix::libc::in6_pktinfo, nix::libc::c_int);
    let mut slices = [io::IoSliceMut::new(buffer)];
    let message = recvmsg::<SockaddrIn6>(
        socket.as_raw_fd(),
        &mut slices,
        Some(&mut space),
        MsgFlags::empty(),
    )?;
    let (mut to, mut hop_limit) = (Ipv6Addr::UNSPECIFIED, 0);
    for control in message.cmsgs()? {
        match control {
            ControlMessageOwned::Ipv6PacketInfo(info) => to = info.ipi6_addr.s6_addr.into(),
            ControlMessageOwned::Ipv6HopLimit(limit) => {
                hop_limit = u8::try_from(limit).unwrap_or(0);
            }
            _ => {}
        }
    }
    let from = message.address.map(|address| address.ip());
    let from = from.ok_or(io::ErrorKind::InvalidData)?;
    Ok((from, to, hop_limit, message.bytes))
}

/// Returns the source address of adverts: the configured one, or the interface's first non-virtual
/// address.
pub(super) fn source_address(
    param: &VrrpParams,
    link: &LinkInfo,
    addresses: &[crate::net::AddressInfo],
) -> Option<IpAddr> {
    let is_virtual = |ip: IpAddr| param.all_addresses().any(|address| address.ip == ip);
    // For IPv6, use a link-local source address, unless the first unicast peer is not link-local
    // and may therefore be off-link.
    let wants_local = match param.peers.first() {
        Some(IpAddr::V6(peer)) => peer.is_unicast_link_local(),
        _ => true,
    };
    param.source.or_else(|| {
        addresses
            .iter()
            .filter(|a| a.link == link.index && !is_virtual(a.ip) && !a.tentative)
            .map(|a| a.ip)
            .find(|ip| match ip {
                IpAddr::V4(_) => param.is_v4,
                IpAddr::V6(ip) => !param.is_v4 && ip.is_unicast_link_local() == wants_local,
            })
    })
}
