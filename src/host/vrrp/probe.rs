//! Finds a master whose adverts are lost, without claiming its addresses.
//!
//! An answer to ARP or neighbour discovery proves nothing: clouds and overlay networks send it from
//! a cache, and a real server may have the address too. So only these count:
//!
//! - The last master answers for an address, and that address then answers an echo request.
//! - A speaker answers a [query](Query) for its virtual router. That needs no known master, and
//!   works where a firewall drops ICMP as well.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::{IntoRawFd, OwnedFd};

use pnet::datalink::{self, ChannelType, Config, NetworkInterface};
use rustix::net::{RecvFlags, SendFlags, recv, recvfrom, send};
use socket2::{Domain, Protocol, SockAddr, SockFilter, Socket, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::param::VrrpParams;
use crate::net::events::register_fd;
use crate::net::garp::Mac;
use crate::net::{LinkInfo, NetworkSnapshot};

const ETHERTYPE_ARP: u16 = 0x0806;
/// IEEE 802's first type for local use.
const ETHERTYPE_QUERY: u16 = 0x88b5;
/// Identifies our queries and echo requests.
const MAGIC: &[u8; 8] = b"systole1";
/// Each echo request takes an entry of the neighbour table.
const MAX_ECHOES: usize = 4;
const ECHO_REPLY: u8 = 0;
const ECHO_REQUEST: u8 = 8;
const ECHO6_REQUEST: u8 = 128;
const ECHO6_REPLY: u8 = 129;
const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;

/// Groups the addresses by the interface on which they are probed: their own `dev` if that is
/// Ethernet, otherwise the speaker's `link`.
pub(super) fn addresses_by_link<'a>(
    param: &VrrpParams,
    link: &'a LinkInfo,
    snapshot: &'a NetworkSnapshot,
) -> Vec<(&'a LinkInfo, Vec<IpAddr>)> {
    let mut groups: Vec<(&LinkInfo, Vec<IpAddr>)> = Vec::new();
    for address in param.all_addresses() {
        let dev = address.dev.as_ref().and_then(|dev| snapshot.find_link(dev));
        let link = dev.filter(|dev| dev.is_ethernet()).unwrap_or(link);
        match groups.iter_mut().find(|(it, _)| it.index == link.index) {
            Some((_, ips)) => ips.push(address.ip),
            None => groups.push((link, vec![address.ip])),
        }
    }
    groups
}

/// A packet from another host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    /// ARP or neighbour discovery says that this MAC has the address.
    Neighbour(Mac, IpAddr),
    /// The address has answered an echo request.
    Echo(IpAddr),
}

/// What to do about an [`Answer`].
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Confirm(IpAddr),
    Claimed(Mac),
}

/// The answers to one round of probes. Pure.
#[derive(Debug, Default)]
struct Round {
    /// The last master's own address and, once it has answered, its MAC.
    master: Option<(IpAddr, Option<Mac>)>,
    /// Whether any host counts while no master is known.
    accepts_strangers: bool,
    /// The addresses that were sent an echo request, and who claims them.
    unconfirmed: Vec<(IpAddr, Mac)>,
}

impl Round {
    fn record(&mut self, answer: Answer, ips: &[IpAddr]) -> Option<Verdict> {
        let (mac, ip) = match answer {
            Answer::Neighbour(mac, ip) => (mac, ip),
            Answer::Echo(ip) => {
                let claim = self.unconfirmed.iter().find(|it| it.0 == ip)?;
                return Some(Verdict::Claimed(claim.1));
            }
        };
        if let Some(master) = self.master.as_mut().filter(|it| it.0 == ip) {
            master.1 = Some(mac);
        }
        let is_virtual = mac.starts_with(&[0, 0, 0x5e, 0]);
        let is_master = self
            .master
            .map_or(self.accepts_strangers, |it| it.1 == Some(mac));
        let is_new =
            self.unconfirmed.len() < MAX_ECHOES && self.unconfirmed.iter().all(|it| it.0 != ip);
        ((is_virtual || is_master) && is_new && ips.contains(&ip)).then(|| {
            self.unconfirmed.push((ip, mac));
            Verdict::Confirm(ip)
        })
    }
}

/// An Ethernet frame that asks for the master of a virtual router, or is that master's reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Query {
    from: Mac,
    vrid: u8,
    is_reply: bool,
    /// One of the router's addresses, since unicast routers may share an id.
    ip: IpAddr,
}

impl Query {
    const VRID_OFFSET: u32 = 22;

    fn frame(self, to: Mac) -> Vec<u8> {
        let ip = match self.ip {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        let (kind, fields) = (
            ETHERTYPE_QUERY.to_be_bytes(),
            [self.vrid, self.is_reply.into()],
        );
        let mut frame = [&to[..], &self.from, &kind, MAGIC, &fields, &ip.octets()].concat();
        frame.resize(60, 0);
        frame
    }

    fn parse(frame: &[u8]) -> Option<Self> {
        let (&[vrid, kind @ 0..=1], rest) =
            frame.get(14..)?.strip_prefix(MAGIC)?.split_first_chunk()?
        else {
            return None;
        };
        Some(Self {
            from: frame[6..12].try_into().ok()?,
            vrid,
            is_reply: kind == 1,
            ip: Ipv6Addr::from(*rest.first_chunk::<16>()?).to_canonical(),
        })
    }
}

/// Probe sockets of one interface.
pub(super) struct AddressProbe {
    mac: Mac,
    index: u32,
    vrid: u8,
    ips: Vec<IpAddr>,
    arp: AsyncFd<OwnedFd>,
    queries: AsyncFd<OwnedFd>,
    icmp: AsyncFd<Socket>,
    /// `None` if the interface has no IPv6.
    icmp6: Option<AsyncFd<Socket>>,
    round: RefCell<Round>,
    /// Tells replies to this round's echo requests from late ones.
    sequence: Cell<u16>,
}

impl AddressProbe {
    /// Opens the interface to probe for `ips`.
    ///
    /// # Errors
    /// Fails if it is not Ethernet or permission is denied.
    pub(super) fn open(link: &LinkInfo, param: &VrrpParams, ips: Vec<IpAddr>) -> io::Result<Self> {
        let mac = Mac::try_from(link.mac.as_slice()).map_err(|_| {
            let name = &link.name;
            io::Error::other(format!("interface {name} has no Ethernet address"))
        })?;
        let queries = packet_socket(link, ETHERTYPE_QUERY)?;
        // Otherwise each query would wake all speakers of the host.
        queries.attach_filter(&vrid_filter(param.vrid))?;
        Ok(Self {
            mac,
            index: link.index,
            vrid: param.vrid,
            ips,
            arp: register_fd(packet_socket(link, ETHERTYPE_ARP)?.into())?,
            queries: register_fd(queries.into())?,
            icmp: register_fd(icmp_socket(link)?)?,
            icmp6: icmp6_socket(link).and_then(register_fd).ok(),
            // A pair follows keepalived, which takes an address from any host that is not its peer.
            round: RefCell::new(Round {
                accepts_strangers: !param.is_pair,
                ..Round::default()
            }),
            sequence: Cell::new(0),
        })
    }

    /// Sends a probe for each address, after discarding replies to earlier probes. `master` is
    /// the last master's address and the interface that leads to it.
    pub(super) fn send_probes(&self, master: Option<(u32, IpAddr)>) {
        let master = master.filter(|it| it.0 == self.index).map(|it| it.1);
        let mut round = self.round.borrow_mut();
        if master != round.master.map(|it| it.0) {
            round.master = master.map(|ip| (ip, None));
        }
        round.unconfirmed.clear();
        self.sequence.update(|it| it.wrapping_add(1));
        while read_arp(self.arp.get_ref()).is_ok() {}
        for socket in self.icmp6.iter().chain([&self.icmp]) {
            while self.read_icmp(socket.get_ref()).is_ok() {}
        }
        // A send error is treated as a lost probe, which is repeated.
        self.send_query([0xff; 6], false, self.ips[0]);
        for &ip in master.iter().chain(&self.ips) {
            match (ip, &self.icmp6) {
                (IpAddr::V4(ip), _) => {
                    let probe = build_arp_probe(self.mac, ip);
                    let _ = send(&self.arp, &probe, SendFlags::empty());
                }
                (IpAddr::V6(ip), Some(socket)) => {
                    let to = SocketAddrV6::new(solicited_node_group(ip), 0, 0, self.index);
                    let probe = build_solicitation(self.mac, ip);
                    drop(socket.get_ref().send_to(&probe, &SockAddr::from(to)));
                }
                (IpAddr::V6(_), None) => {}
            }
        }
    }

    /// Waits until another host proves that it has one of the addresses. Meanwhile a master answers
    /// queries. Unless `is_probing`, other packets wake nothing.
    pub(super) async fn serve(&self, is_master: bool, is_probing: bool) -> io::Result<Mac> {
        loop {
            tokio::select! {
                query = self.queries.async_io(Interest::READABLE, read_query) => {
                    match query?.filter(|it| it.from != self.mac && self.ips.contains(&it.ip)) {
                        Some(it) if it.is_reply && is_probing => return Ok(it.from),
                        Some(it) if !it.is_reply && is_master => self.send_query(it.from, true, it.ip),
                        _ => {}
                    }
                }
                answer = self.receive_answer(), if is_probing => {
                    let answer = answer?.filter(|it| !matches!(it, Answer::Neighbour(mac, _) if *mac == self.mac));
                    match answer.and_then(|it| self.round.borrow_mut().record(it, &self.ips)) {
                        Some(Verdict::Claimed(mac)) => return Ok(mac),
                        Some(Verdict::Confirm(ip)) => self.send_echo(ip),
                        None => {}
                    }
                }
            }
        }
    }

    /// Closes the sockets on another thread, because closing a packet socket blocks.
    pub(super) fn close(self) {
        let sockets = (self.arp.into_inner(), self.queries.into_inner());
        tokio::task::spawn_blocking(move || drop(sockets));
    }

    async fn receive_answer(&self) -> io::Result<Option<Answer>> {
        let read = |it: &Socket| self.read_icmp(it);
        tokio::select! {
            answer = self.arp.async_io(Interest::READABLE, read_arp) => answer,
            answer = self.icmp.async_io(Interest::READABLE, read) => answer,
            Some(answer) = async { Some(self.icmp6.as_ref()?.async_io(Interest::READABLE, read).await) } => answer,
        }
    }

    fn send_query(&self, to: Mac, is_reply: bool, ip: IpAddr) {
        let query = Query {
            from: self.mac,
            vrid: self.vrid,
            is_reply,
            ip,
        };
        let _ = send(&self.queries, &query.frame(to), SendFlags::empty());
    }

    /// Returns what follows the checksum in this round's echo requests and their replies.
    fn echo_body(&self) -> Vec<u8> {
        [
            &[b's', self.vrid][..],
            &self.sequence.get().to_be_bytes(),
            MAGIC,
        ]
        .concat()
    }

    fn send_echo(&self, ip: IpAddr) {
        let mut message = [&[0; 4][..], &self.echo_body()].concat();
        let (socket, to) = match ip {
            IpAddr::V4(_) => {
                message[0] = ECHO_REQUEST;
                let checksum = pnet::util::checksum(&message, 1);
                message[2..4].copy_from_slice(&checksum.to_be_bytes());
                (Some(&self.icmp), SocketAddr::new(ip, 0))
            }
            IpAddr::V6(ip) => {
                message[0] = ECHO6_REQUEST;
                (
                    self.icmp6.as_ref(),
                    SocketAddrV6::new(ip, 0, 0, self.index).into(),
                )
            }
        };
        if let Some(socket) = socket {
            // The address is on this link, even if it is outside the host's subnets.
            let flags = nix::libc::MSG_DONTROUTE;
            drop(
                socket
                    .get_ref()
                    .send_to_with_flags(&message, &to.into(), flags),
            );
        }
    }

    fn read_icmp(&self, socket: &Socket) -> io::Result<Option<Answer>> {
        let mut buffer = [0; 256];
        let (length, _, from) = recvfrom(socket, &mut buffer, RecvFlags::empty())?;
        let from = from.and_then(|it| SocketAddr::try_from(it).ok());
        Ok(from.and_then(|it| parse_icmp(it.ip(), &buffer[..length], &self.echo_body())))
    }
}

/// Parses what a raw socket has received. With IPv4, that includes the IP header.
fn parse_icmp(from: IpAddr, packet: &[u8], echo_body: &[u8]) -> Option<Answer> {
    let (message, reply) = match from {
        IpAddr::V4(_) => (
            packet.get(usize::from(packet.first()? & 15) * 4..)?,
            ECHO_REPLY,
        ),
        IpAddr::V6(_) => (packet, ECHO6_REPLY),
    };
    if *message.first()? == reply {
        return (message.get(4..)? == echo_body).then_some(Answer::Echo(from));
    }
    let (mac, ip) = parse_ndp_claim(message).filter(|_| from.is_ipv6())?;
    Some(Answer::Neighbour(mac, ip))
}

fn read_arp(socket: &OwnedFd) -> io::Result<Option<Answer>> {
    let (frame, length) = read_frame(socket)?;
    Ok(parse_arp_claim(&frame[..length]).map(|(mac, ip)| Answer::Neighbour(mac, ip)))
}

fn read_query(socket: &OwnedFd) -> io::Result<Option<Query>> {
    let (frame, length) = read_frame(socket)?;
    Ok(Query::parse(&frame[..length]))
}

fn read_frame(socket: &OwnedFd) -> io::Result<([u8; 128], usize)> {
    let mut frame = [0; 128];
    match recv(socket, &mut frame, RecvFlags::DONTWAIT) {
        // The socket reports once that its link has gone down.
        Err(rustix::io::Errno::NETDOWN) => Ok((frame, 0)),
        received => Ok((frame, received?.0)),
    }
}

fn vrid_filter(vrid: u8) -> [SockFilter; 4] {
    const LOAD_U8: u16 = 0x30;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;
    [
        SockFilter::new(LOAD_U8, 0, 0, Query::VRID_OFFSET),
        SockFilter::new(JUMP_IF_EQUAL, 0, 1, vrid.into()),
        SockFilter::new(RETURN, 0, 0, u32::MAX),
        SockFilter::new(RETURN, 0, 0, 0),
    ]
}

/// Opens a packet socket for one type of frame. It receives nothing until it is bound.
fn packet_socket(link: &LinkInfo, ethertype: u16) -> io::Result<Socket> {
    let socket = Socket::new(Domain::PACKET, Type::RAW.nonblocking(), None)?;
    let interface = NetworkInterface {
        name: link.name.clone(),
        description: String::new(),
        index: link.index,
        mac: None,
        ips: Vec::new(),
        flags: 0,
    };
    let config = Config {
        channel_type: ChannelType::Layer3(ethertype),
        socket_fd: Some(socket.try_clone()?.into_raw_fd()),
        promiscuous: false,
        ..Config::default()
    };
    // The channel is only used to bind the socket; I/O is done directly.
    drop(datalink::channel(&interface, config)?);
    Ok(socket)
}

fn icmp_socket(link: &LinkInfo) -> io::Result<Socket> {
    let socket = Socket::new(
        Domain::IPV4,
        Type::RAW.nonblocking(),
        Some(Protocol::ICMPV4),
    )?;
    socket.bind_device(Some(link.name.as_bytes()))?;
    Ok(socket)
}

fn icmp6_socket(link: &LinkInfo) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    socket.set_nonblocking(true)?;
    socket.bind_device(Some(link.name.as_bytes()))?;
    // Receivers assume that a packet with a hop limit below 255 was routed, and discard it.
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_loop_v6(false)?;
    Ok(socket)
}

fn build_arp_probe(mac: Mac, ip: Ipv4Addr) -> Vec<u8> {
    let mut frame = Vec::with_capacity(60);
    frame.extend([0xff; 6]);
    frame.extend(mac);
    frame.extend(ETHERTYPE_ARP.to_be_bytes());
    frame.extend([0, 1, 0x08, 0, 6, 4, 0, 1]);
    frame.extend(mac);
    frame.extend([0; 4 + 6]);
    frame.extend(ip.octets());
    frame.resize(60, 0);
    frame
}

/// Returns the MAC and address claimed by an ARP frame: a reply or a master's announcement.
fn parse_arp_claim(frame: &[u8]) -> Option<(Mac, IpAddr)> {
    if frame.get(12..20)? != [0x08, 0x06, 0, 1, 0x08, 0, 6, 4] {
        return None;
    }
    let mac = Mac::try_from(frame.get(22..28)?).ok()?;
    let ip = Ipv4Addr::from(<[u8; 4]>::try_from(frame.get(28..32)?).ok()?);
    (!ip.is_unspecified()).then_some((mac, ip.into()))
}

/// Returns the solicited-node multicast group of the address (RFC 4291, 2.7.1).
fn solicited_node_group(ip: Ipv6Addr) -> Ipv6Addr {
    let [.., a, b] = ip.segments();
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | (a & 0xff), b)
}

/// Builds a solicitation without the checksum, which the kernel fills in.
fn build_solicitation(mac: Mac, ip: Ipv6Addr) -> Vec<u8> {
    let mut message = vec![SOLICITATION, 0, 0, 0, 0, 0, 0, 0];
    message.extend(ip.octets());
    message.extend([1, 1]);
    message.extend(mac);
    message
}

fn parse_ndp_claim(message: &[u8]) -> Option<(Mac, IpAddr)> {
    if *message.first()? != ADVERTISEMENT {
        return None;
    }
    let ip = Ipv6Addr::from(<[u8; 16]>::try_from(message.get(8..24)?).ok()?);
    // The reply must contain the MAC, because our solicitation is multicast. Only a reply to a
    // unicast solicitation may omit it.
    let mac = match message.get(24..26)? {
        [2, 1] => Mac::try_from(message.get(26..32)?).ok()?,
        _ => return None,
    };
    Some((mac, ip.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_probed_on_their_own_interface() {
        let link = |index, name: &str| LinkInfo {
            index,
            name: name.to_owned(),
            mac: vec![2; 6],
            broadcast: name != "lo",
            ..LinkInfo::default()
        };
        let snapshot = NetworkSnapshot {
            links: vec![link(1, "lo"), link(2, "eth0"), link(3, "eth1")],
            ..NetworkSnapshot::default()
        };
        let addresses = "10.0.0.1, 10.0.1.1 dev eth1, 10.0.2.1 dev lo";
        let env = [
            ("interface", "eth0"),
            ("vrid", "1"),
            ("addresses", addresses),
        ]
        .map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()));
        let param = super::super::param::parse_params(&env.into()).unwrap();
        let groups: Vec<String> = addresses_by_link(&param, &snapshot.links[1], &snapshot)
            .iter()
            .map(|(link, ips)| format!("{} {ips:?}", link.name))
            .collect();
        assert_eq!(groups, ["eth0 [10.0.0.1, 10.0.2.1]", "eth1 [10.0.1.1]"]);
    }

    #[test]
    fn replies_are_distinguished_from_probes() {
        let mac = [2, 0, 0, 0, 0, 9];
        let ip = Ipv4Addr::new(192, 0, 2, 100);
        let probe = build_arp_probe(mac, ip);
        assert_eq!(probe[38..42], ip.octets());
        assert_eq!(parse_arp_claim(&probe), None, "a probe claims nothing");
        let mut reply = probe;
        reply[21] = 2;
        reply[28..32].copy_from_slice(&ip.octets());
        assert_eq!(parse_arp_claim(&reply), Some((mac, ip.into())));

        let ip: Ipv6Addr = "2001:db8::12:3456".parse().unwrap();
        assert_eq!(solicited_node_group(ip).to_string(), "ff02::1:ff12:3456");
        let mut message = build_solicitation(mac, ip);
        assert_eq!(parse_ndp_claim(&message), None);
        message[0] = ADVERTISEMENT;
        message[24] = 2;
        assert_eq!(parse_ndp_claim(&message), Some((mac, ip.into())));
        for len in 0..message.len() {
            assert_eq!(parse_ndp_claim(&message[..len]), None);
        }
    }

    #[test]
    fn only_an_echo_confirms_the_claim_of_the_master() {
        let (master, vip) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 9]));
        let (own, other) = ([2; 6], [4; 6]);
        let mut round = Round {
            master: Some((master, None)),
            ..Round::default()
        };
        for (answer, verdict) in [
            (Answer::Neighbour(own, master), None),
            (Answer::Neighbour(other, vip), None),
            (Answer::Echo(vip), None),
            (Answer::Neighbour(own, vip), Some(Verdict::Confirm(vip))),
            (Answer::Neighbour(own, vip), None),
            (Answer::Echo(vip), Some(Verdict::Claimed(own))),
        ] {
            assert_eq!(round.record(answer, &[vip]), verdict, "{answer:?}");
        }
        assert_eq!(
            Round::default().record(Answer::Neighbour(other, vip), &[vip]),
            None
        );
    }

    #[test]
    fn queries_survive_encoding_and_truncation() {
        for ip in ["192.0.2.1", "2001:db8::1"] {
            let query = Query {
                from: [2; 6],
                vrid: 51,
                is_reply: true,
                ip: ip.parse().unwrap(),
            };
            let frame = query.frame([0xff; 6]);
            assert_eq!(frame[Query::VRID_OFFSET as usize], 51);
            for length in 0..=frame.len() {
                assert_eq!(
                    Query::parse(&frame[..length]),
                    (length >= 40).then_some(query)
                );
                assert_eq!(parse_icmp(query.ip, &frame[..length], MAGIC), None);
            }
        }
    }
}
