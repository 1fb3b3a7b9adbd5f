//! Probes for an address without claiming it, with an ARP probe (RFC 5227) or a neighbour
//! solicitation. A host that answers holds the address, whether or not it sends adverts.

use std::cell::Cell;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::{AsFd, IntoRawFd, OwnedFd};

use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use pnet::datalink::{self, ChannelType, Config, NetworkInterface};
use rustix::net::{RecvFlags, SendFlags, recv, send};
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use tokio::io::unix::AsyncFd;

use super::param::VrrpParams;
use crate::net::events::register_fd;
use crate::net::garp::Mac;
use crate::net::{LinkInfo, NetworkSnapshot};

const ETHERTYPE_ARP: u16 = 0x0806;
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

/// Probe sockets of one interface. They receive only ARP and ICMPv6.
pub(super) struct AddressProbe {
    mac: Mac,
    index: u32,
    ips: Vec<IpAddr>,
    arp: AsyncFd<OwnedFd>,
    /// `None` if the interface has no IPv6.
    icmp: Option<AsyncFd<Socket>>,
    /// The last master's own address and, once it has answered, its MAC. If set, other hosts' claims
    /// do not count: a real server may answer for the address too.
    master: Cell<Option<(IpAddr, Option<Mac>)>>,
}

impl AddressProbe {
    /// Opens the interface to probe for `ips`.
    ///
    /// # Errors
    /// Fails if it is not Ethernet or permission is denied.
    pub(super) fn open(link: &LinkInfo, ips: Vec<IpAddr>) -> io::Result<Self> {
        let mac = Mac::try_from(link.mac.as_slice()).map_err(|_| {
            let name = &link.name;
            io::Error::other(format!("interface {name} has no Ethernet address"))
        })?;
        Ok(Self {
            mac,
            index: link.index,
            ips,
            master: Cell::default(),
            arp: register_fd(arp_socket(link)?)?,
            icmp: icmp_socket(link).and_then(register_fd).ok(),
        })
    }

    /// Sends a probe for each address, after discarding replies to earlier probes. `master` is
    /// the last master's address and the interface that leads to it.
    pub(super) fn send_probes(&self, master: Option<(u32, IpAddr)>) {
        let master = master.filter(|it| it.0 == self.index).map(|it| it.1);
        if master != self.master.get().map(|it| it.0) {
            self.master.set(master.map(|ip| (ip, None)));
        }
        while self.read_arp().is_ok() {}
        while self.icmp.as_ref().is_some_and(|s| read_icmp(s).is_ok()) {}
        for &ip in master.iter().chain(&self.ips) {
            // A send error is treated as a lost probe, which is repeated.
            match (ip, &self.icmp) {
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

    /// Waits until another host claims one of the addresses.
    pub(super) async fn recv_claim(&self) -> io::Result<Mac> {
        loop {
            let found = tokio::select! {
                ready = self.arp.readable() => {
                    let read = self.read_arp();
                    if would_block(&read) {
                        ready?.clear_ready();
                    }
                    read.ok().flatten()
                }
                ready = readable(self.icmp.as_ref()) => {
                    let (socket, mut ready) = ready?;
                    let read = read_icmp(socket);
                    if would_block(&read) {
                        ready.clear_ready();
                    }
                    read.ok().flatten()
                }
            };
            if let Some((mac, ip)) = found
                && mac != self.mac
                && self.is_claim(mac, ip)
            {
                return Ok(mac);
            }
        }
    }

    fn is_claim(&self, mac: Mac, ip: IpAddr) -> bool {
        if self.master.get().is_some_and(|it| it.0 == ip) {
            self.master.set(Some((ip, Some(mac))));
        }
        let is_virtual = mac.starts_with(&[0, 0, 0x5e, 0]);
        self.ips.contains(&ip)
            && (is_virtual || self.master.get().is_none_or(|it| it.1 == Some(mac)))
    }

    fn read_arp(&self) -> io::Result<Option<(Mac, IpAddr)>> {
        let mut buffer = [0; 128];
        let (_, len) = recv(&self.arp, &mut buffer, RecvFlags::empty())?;
        Ok(parse_arp_claim(&buffer[..len.min(buffer.len())]))
    }
}

fn would_block<T>(read: &io::Result<T>) -> bool {
    read.as_ref()
        .is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock)
}

async fn readable(
    socket: Option<&AsyncFd<Socket>>,
) -> io::Result<(
    &AsyncFd<Socket>,
    tokio::io::unix::AsyncFdReadyGuard<'_, Socket>,
)> {
    match socket {
        Some(socket) => Ok((socket, socket.readable().await?)),
        None => std::future::pending().await,
    }
}

fn read_icmp(socket: &AsyncFd<Socket>) -> io::Result<Option<(Mac, IpAddr)>> {
    let mut buffer = [0; 256];
    let (_, len) = recv(socket.get_ref().as_fd(), &mut buffer, RecvFlags::empty())?;
    Ok(parse_ndp_claim(&buffer[..len.min(buffer.len())]))
}

/// Opens a packet socket for ARP only. It receives nothing until it is bound.
fn arp_socket(link: &LinkInfo) -> io::Result<OwnedFd> {
    let socket = socket(
        AddressFamily::Packet,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        None,
    )?;
    let interface = NetworkInterface {
        name: link.name.clone(),
        description: String::new(),
        index: link.index,
        mac: None,
        ips: Vec::new(),
        flags: 0,
    };
    let config = Config {
        channel_type: ChannelType::Layer3(ETHERTYPE_ARP),
        socket_fd: Some(socket.try_clone()?.into_raw_fd()),
        promiscuous: false,
        ..Config::default()
    };
    // The channel is only used to bind the socket; I/O is done directly.
    drop(datalink::channel(&interface, config)?);
    Ok(socket)
}

fn icmp_socket(link: &LinkInfo) -> io::Result<Socket> {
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
}
