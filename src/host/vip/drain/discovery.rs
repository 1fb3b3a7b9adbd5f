//! Discovery of keepers, the processes that drain connections on an address's previous hosts. The
//! new host queries the link and learns the MAC addresses of those hosts.
//!
//! IPv4 uses an ARP probe and its replies. With IPv6, advertising the address would make the new
//! host's kernel detect a duplicate. The reply therefore advertises the old host's own address, and
//! both messages carry the moving address in an experimental option (RFC 4727) that other hosts
//! ignore.

use std::collections::BTreeSet;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};

use crate::clock::Mono;
use crate::net::garp::{self, Mac, PacketSocket};
use crate::net::{LinkInfo, NetworkSnapshot};

/// Minimum and maximum number of queries, and the wait for replies to each.
const QUERY_COUNT_LIMITS: std::ops::Range<u32> = 2..4;
const REPLY_WAIT_MS: u64 = 50;
/// Socket read timeout.
const READ_TIMEOUT: Duration = Duration::from_millis(20);

/// A message that arrives with this hop limit has not been routed (RFC 4861, 7.1).
const HOP_LIMIT: u8 = 255;

const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;
const ROUTER_FLAG: u8 = 0x80;
const SOLICITED_FLAG: u8 = 0x40;
const OVERRIDE_FLAG: u8 = 0x20;
/// Option header: type, length in units of 8 bytes, and a tag that distinguishes this option from
/// other uses of the experimental option type.
const OPTION_HEADER: [u8; 8] = [253, 3, b'd', b'r', b'a', b'i', b'n', b'1'];

/// Sender of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct QuerySender {
    mac: Mac,
    at: Option<SocketAddr>,
}

/// Discovery socket for one address on one interface.
pub(super) enum DiscoverySocket {
    V4(PacketSocket, Ipv4Addr),
    V6(NdpSocket),
}

impl DiscoverySocket {
    /// Opens the socket.
    ///
    /// # Errors
    /// Fails if the interface is unusable or permission is denied.
    pub(super) fn open(
        snapshot: &NetworkSnapshot,
        link: &LinkInfo,
        ip: IpAddr,
    ) -> io::Result<Self> {
        match ip {
            IpAddr::V4(ip) => {
                let socket = PacketSocket::listen(link).map_err(io::Error::other)?;
                Ok(Self::V4(socket, ip))
            }
            IpAddr::V6(ip) => NdpSocket::open(snapshot, link, ip).map(Self::V6),
        }
    }

    /// Finds previous hosts of the address that still have connections.
    pub(super) fn find_keepers(&mut self) -> io::Result<BTreeSet<Mac>> {
        let mut keepers = BTreeSet::new();
        for attempt in 0..QUERY_COUNT_LIMITS.end {
            if attempt >= QUERY_COUNT_LIMITS.start && !keepers.is_empty() {
                break;
            }
            match self {
                Self::V4(socket, ip) => socket.send_probe(*ip).map_err(io::Error::other)?,
                Self::V6(ndp) => ndp.send_query()?,
            }
            let deadline = Mono::now().plus(REPLY_WAIT_MS);
            while Mono::now() < deadline {
                keepers.extend(match self {
                    Self::V4(socket, ip) => socket.receive_claim(*ip),
                    Self::V6(ndp) => ndp.recv_reply(),
                });
            }
        }
        Ok(keepers)
    }

    /// Waits briefly for a query.
    pub(super) fn recv_query(&mut self) -> Option<QuerySender> {
        match self {
            Self::V4(socket, ip) => socket
                .receive_probe(*ip)
                .map(|mac| QuerySender { mac, at: None }),
            Self::V6(ndp) => ndp.recv_query(),
        }
    }

    /// Sends a unicast reply that this host still has connections.
    ///
    /// # Errors
    /// Fails if the reply cannot be sent.
    pub(super) fn send_reply(&mut self, sender: &QuerySender) -> io::Result<()> {
        match self {
            Self::V4(socket, ip) => socket.send_reply(*ip, sender.mac).map_err(io::Error::other),
            Self::V6(ndp) => ndp.send_reply(sender),
        }
    }
}

/// Neighbour discovery socket of one interface.
pub(super) struct NdpSocket {
    /// Raw ICMPv6 socket.
    socket: UdpSocket,
    ip: Ipv6Addr,
    link: u32,
    mac: Mac,
    /// This host's link-local address on the interface.
    link_local: Ipv6Addr,
    is_router: bool,
}

impl NdpSocket {
    fn open(snapshot: &NetworkSnapshot, link: &LinkInfo, ip: Ipv6Addr) -> io::Result<Self> {
        let mut addresses = snapshot.addresses.iter().filter(|a| a.link == link.index);
        let link_local = addresses.find_map(|a| match a.ip {
            IpAddr::V6(link_local) if link_local.is_unicast_link_local() => Some(link_local),
            _ => None,
        });
        let link_local = link_local.ok_or_else(|| {
            let name = &link.name;
            io::Error::other(format!("interface {name} has no link-local IPv6 address"))
        })?;
        let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
        socket.bind_device(Some(link.name.as_bytes()))?;
        socket.set_multicast_hops_v6(HOP_LIMIT.into())?;
        socket.set_unicast_hops_v6(HOP_LIMIT.into())?;
        setsockopt(&socket, sockopt::Ipv6RecvHopLimit, &true)?;
        socket.set_multicast_loop_v6(false)?;
        socket.set_read_timeout(Some(READ_TIMEOUT))?;
        socket.join_multicast_v6(&solicited_node_group(ip), link.index)?;
        Ok(Self {
            socket: socket.into(),
            ip,
            link: link.index,
            mac: Mac::try_from(link.mac.as_slice()).map_err(io::Error::other)?,
            link_local,
            is_router: garp::is_ipv6_forwarding(&link.name),
        })
    }

    fn send_query(&self) -> io::Result<()> {
        let message = build_ndp_message(SOLICITATION, 0, self.ip, self.mac, self.ip);
        let to = SocketAddrV6::new(solicited_node_group(self.ip), 0, 0, self.link);
        self.socket.send_to(&message, to).map(drop)
    }

    fn send_reply(&self, sender: &QuerySender) -> io::Result<()> {
        let router = if self.is_router { ROUTER_FLAG } else { 0 };
        let flags = router | SOLICITED_FLAG | OVERRIDE_FLAG;
        let message = build_ndp_message(ADVERTISEMENT, flags, self.link_local, self.mac, self.ip);
        let to = sender.at.ok_or(io::ErrorKind::AddrNotAvailable)?;
        self.socket.send_to(&message, to).map(drop)
    }

    fn recv_reply(&self) -> Option<Mac> {
        let (parsed, _) = self.recv_message()?;
        (parsed.kind == ADVERTISEMENT && parsed.drain_address == Some(self.ip))
            .then_some(parsed.mac)
    }

    fn recv_query(&self) -> Option<QuerySender> {
        let (parsed, from) = self.recv_message()?;
        let is_query = parsed.kind == SOLICITATION;
        (is_query && parsed.drain_address == Some(self.ip)).then_some(QuerySender {
            mac: parsed.mac,
            at: Some(from),
        })
    }

    /// Receives a message from this link. Its source can be a global address: a host cannot use its
    /// link-local address while that is tentative.
    fn recv_message(&self) -> Option<(NdpMessage, SocketAddr)> {
        let (mut buffer, mut control) = ([0; 512], nix::cmsg_space!(i32));
        let mut parts = [IoSliceMut::new(&mut buffer)];
        let (socket, flags) = (self.socket.as_raw_fd(), MsgFlags::empty());
        let message = recvmsg::<SockaddrIn6>(socket, &mut parts, Some(&mut control), flags).ok()?;
        let unrouted = ControlMessageOwned::Ipv6HopLimit(HOP_LIMIT.into());
        message.cmsgs().ok()?.find(|it| *it == unrouted)?;
        let (len, from) = (message.bytes, SocketAddr::V6(message.address?.into()));
        let parsed = NdpMessage::parse(&buffer[..len])?;
        (parsed.mac != self.mac).then_some((parsed, from))
    }
}

/// Returns the solicited-node multicast group of the address (RFC 4291, 2.7.1).
fn solicited_node_group(ip: Ipv6Addr) -> Ipv6Addr {
    let [.., a, b] = ip.segments();
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | (a & 0xff), b)
}

/// Builds a message without the checksum, which the kernel fills in.
fn build_ndp_message(
    kind: u8,
    flags: u8,
    target: Ipv6Addr,
    mac: Mac,
    drain_address: Ipv6Addr,
) -> Vec<u8> {
    let mut message = vec![kind, 0, 0, 0, flags, 0, 0, 0];
    message.extend(target.octets());
    // Source link-layer address in a solicitation, target link-layer address in an advertisement.
    message.extend([if kind == SOLICITATION { 1 } else { 2 }, 1]);
    message.extend(mac);
    message.extend(OPTION_HEADER);
    message.extend(drain_address.octets());
    message
}

/// A parsed neighbour discovery message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NdpMessage {
    kind: u8,
    mac: Mac,
    /// The address in the drain option.
    drain_address: Option<Ipv6Addr>,
}

impl NdpMessage {
    fn parse(message: &[u8]) -> Option<Self> {
        let kind = *message.first()?;
        if ![SOLICITATION, ADVERTISEMENT].contains(&kind) {
            return None;
        }
        let address = |bytes: &[u8]| Some(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?));
        let (mut mac, mut drain_address) = (None, None);
        let mut rest = message.get(24..)?;
        while let [option, units, ..] = *rest {
            let (this, next) = rest.split_at_checked(usize::from(units) * 8)?;
            match option {
                1 | 2 if units == 1 => mac = Mac::try_from(&this[2..]).ok(),
                _ if this.starts_with(&OPTION_HEADER) => {
                    drain_address = address(&this[OPTION_HEADER.len()..])
                }
                // A zero-length option makes the message invalid (RFC 4861, 7.1).
                _ if units == 0 => return None,
                _ => {}
            }
            rest = next;
        }
        Some(Self {
            kind,
            mac: mac?,
            drain_address,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_and_replies_carry_address() {
        let (ip, link_local): (Ipv6Addr, Ipv6Addr) = (
            "2001:db8::12:3456".parse().unwrap(),
            "fe80::1".parse().unwrap(),
        );
        let mac = [2, 0, 0, 0, 0, 9];
        assert_eq!(solicited_node_group(ip).to_string(), "ff02::1:ff12:3456");
        for (kind, target) in [(SOLICITATION, ip), (ADVERTISEMENT, link_local)] {
            let message = build_ndp_message(kind, 0, target, mac, ip);
            let parsed = NdpMessage {
                kind,
                mac,
                drain_address: Some(ip),
            };
            assert_eq!(NdpMessage::parse(&message), Some(parsed));
            for len in 0..message.len() {
                let cut = NdpMessage::parse(&message[..len]);
                assert!(cut.is_none_or(|cut| cut.drain_address.is_none()), "{len}");
            }
            // A message from a neighbour that does not use the option.
            let plain = NdpMessage::parse(&message[..32]).unwrap();
            assert_eq!(
                plain,
                NdpMessage {
                    drain_address: None,
                    ..parsed
                }
            );
        }
        let zero_length_option = [&[SOLICITATION; 24][..], &[1, 0, 0, 0, 0, 0, 0, 0]].concat();
        assert_eq!(NdpMessage::parse(&zero_length_option), None);
    }
}
