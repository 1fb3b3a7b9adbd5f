//! Gratuitous ARP. Some switches and hosts learn only from requests and others only from replies,
//! so each announcement sends both a request and a reply. The same socket probes for duplicate
//! addresses.

use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{IntoRawFd, OwnedFd};
use std::time::Duration;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use pnet::datalink::{
    self, Channel, ChannelType, Config, DataLinkReceiver, DataLinkSender, NetworkInterface,
};
use pnet::util::MacAddr;

use super::ndp;
use super::types::LinkInfo;
use crate::clock::Mono;

/// An Ethernet address.
pub type Mac = [u8; 6];
const BROADCAST_MAC: Mac = [0xff; 6];
const ZERO_MAC: Mac = [0; 6];
const REQUEST: u16 = 1;
const REPLY: u16 = 2;
const ETHERTYPE_ARP: u16 = 0x0806;

/// A packet socket on one interface.
pub struct PacketSocket {
    mac: Mac,
    /// Whether this host forwards IPv6 packets.
    is_router: bool,
    tx: Box<dyn DataLinkSender>,
    rx: Box<dyn DataLinkReceiver>,
    /// Duplicate of the socket; see [`PacketSocket::into_socket`].
    socket: OwnedFd,
}

/// Failed to send frames on an interface.
#[derive(Debug, thiserror::Error)]
pub enum PacketSocketError {
    /// The interface is not Ethernet.
    #[error("failed to announce on interface {0}: it has no Ethernet address")]
    NotEthernet(String),
    /// The socket could not be opened.
    #[error("failed to open a packet socket on interface {0}: {1}")]
    Open(String, std::io::Error),
    /// The frame could not be sent.
    #[error("failed to send an announcement: {0}")]
    Send(std::io::Error),
}

impl PacketSocket {
    /// Opens the interface.
    ///
    /// # Errors
    /// Fails if it is not Ethernet or the socket cannot be opened.
    pub fn open(link: &LinkInfo) -> Result<Self, PacketSocketError> {
        Self::open_for(link, ChannelType::Layer2, None)
    }

    /// Like [`Self::open`], but a stalled interface makes sending fail instead of blocking.
    pub(crate) fn open_sender(link: &LinkInfo) -> Result<Self, PacketSocketError> {
        Self::open_for(link, ChannelType::Layer2, Some(Duration::from_millis(100)))
    }

    /// Opens the interface for ARP only, so that a long-running listener is not sent other traffic.
    ///
    /// # Errors
    /// Fails if it is not Ethernet or the socket cannot be opened.
    pub fn listen(link: &LinkInfo) -> Result<Self, PacketSocketError> {
        Self::open_for(link, ChannelType::Layer3(ETHERTYPE_ARP), None)
    }

    fn open_for(
        link: &LinkInfo,
        channel_type: ChannelType,
        write_timeout: Option<Duration>,
    ) -> Result<Self, PacketSocketError> {
        let mac = Mac::try_from(link.mac.as_slice())
            .map_err(|_| PacketSocketError::NotEthernet(link.name.clone()))?;
        let interface = NetworkInterface {
            name: link.name.clone(),
            description: String::new(),
            index: link.index,
            mac: Some(mac.into()),
            ips: Vec::new(),
            flags: 0,
        };
        let failed = |e| PacketSocketError::Open(link.name.clone(), e);
        let socket = socket(
            AddressFamily::Packet,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            None,
        )
        .map_err(|e| failed(e.into()))?;
        let config = Config {
            socket_fd: Some(socket.try_clone().map_err(failed)?.into_raw_fd()),
            promiscuous: false,
            channel_type,
            write_timeout,
            read_timeout: Some(Duration::from_millis(20)),
            ..Config::default()
        };
        match datalink::channel(&interface, config) {
            Ok(Channel::Ethernet(tx, rx)) => Ok(Self {
                mac,
                is_router: is_ipv6_forwarding(&link.name),
                tx,
                rx,
                socket,
            }),
            Ok(_) => Err(PacketSocketError::NotEthernet(link.name.clone())),
            Err(e) => Err(failed(e)),
        }
    }

    /// Returns the open socket. The last close of a packet socket blocks for about 10 ms (an RCU
    /// grace period).
    pub fn into_socket(self) -> OwnedFd {
        self.socket
    }

    /// Announces the address on the link, once in each frame format.
    pub fn announce(&mut self, ip: IpAddr) -> Result<(), PacketSocketError> {
        match ip {
            IpAddr::V4(ip) => {
                self.send(&build_gratuitous_arp(REQUEST, self.mac, ip))?;
                self.send(&build_gratuitous_arp(REPLY, self.mac, ip))
            }
            IpAddr::V6(ip) => self.send(&ndp::advertisement(self.mac, ip, self.is_router)),
        }
    }

    /// Sends three ARP probes and returns the MAC of the first other host that answers.
    pub fn who_has(&mut self, ip: Ipv4Addr) -> Result<Option<Mac>, PacketSocketError> {
        for _ in 0..3 {
            self.send_probe(ip)?;
            let until = Mono::now().plus(250);
            while Mono::now() < until {
                if let Some(mac) = self.receive_claim(ip) {
                    return Ok(Some(mac));
                }
            }
        }
        Ok(None)
    }

    /// Broadcasts an ARP probe, which does not claim an address.
    pub fn send_probe(&mut self, ip: Ipv4Addr) -> Result<(), PacketSocketError> {
        self.send(&build_arp_frame(
            REQUEST,
            self.mac,
            Ipv4Addr::UNSPECIFIED,
            ZERO_MAC,
            ip,
        ))
    }

    /// Waits up to 20 ms for a frame. If the frame is another host's claim to `ip`, returns that
    /// host's MAC.
    pub fn receive_claim(&mut self, ip: Ipv4Addr) -> Option<Mac> {
        let (mac, claimed) = self.receive_sender()?;
        (claimed == ip && mac != self.mac).then_some(mac)
    }

    /// Waits up to 20 ms for a frame, and returns its sender if it is an ARP frame.
    pub fn receive_sender(&mut self) -> Option<(Mac, Ipv4Addr)> {
        parse_arp_sender(self.rx.next().ok()?)
    }

    /// Waits up to 20 ms for a frame. If the frame is an ARP probe for `ip`, as sent by
    /// [`PacketSocket::send_probe`], returns the sender's MAC.
    pub fn receive_probe(&mut self, ip: Ipv4Addr) -> Option<Mac> {
        let frame = self.rx.next().ok()?;
        let (mac, sender) = parse_arp_sender(frame)?;
        let is_probe = frame.get(20..22)? == REQUEST.to_be_bytes() && sender.is_unspecified();
        (is_probe && frame.get(38..42)? == ip.octets()).then_some(mac)
    }

    /// Sends a unicast reply to a probe.
    ///
    /// # Errors
    /// Fails if the frame cannot be sent.
    pub fn send_reply(&mut self, ip: Ipv4Addr, requester: Mac) -> Result<(), PacketSocketError> {
        let mut frame = build_arp_frame(REPLY, self.mac, ip, requester, Ipv4Addr::UNSPECIFIED);
        frame[..requester.len()].copy_from_slice(&requester);
        self.send(&frame)
    }

    fn send(&mut self, frame: &[u8]) -> Result<(), PacketSocketError> {
        match self.tx.send_to(frame, None) {
            Some(Ok(())) => Ok(()),
            Some(Err(e)) => Err(PacketSocketError::Send(e)),
            None => Err(PacketSocketError::Send(
                std::io::ErrorKind::WriteZero.into(),
            )),
        }
    }
}

/// Whether IPv6 forwarding is enabled on the interface.
pub(crate) fn is_ipv6_forwarding(nic: &str) -> bool {
    let file = format!("/proc/sys/net/ipv6/conf/{nic}/forwarding");
    std::fs::read_to_string(file).is_ok_and(|value| value.trim() != "0")
}

/// Formats a MAC address as colon-separated hex.
pub fn mac_text(mac: &Mac) -> String {
    MacAddr::from(*mac).to_string()
}

fn build_gratuitous_arp(operation: u16, mac: Mac, ip: Ipv4Addr) -> Vec<u8> {
    // A gratuitous reply must name the sender as its target (RFC 5944, 4.6).
    let target = if operation == REPLY { mac } else { ZERO_MAC };
    build_arp_frame(operation, mac, ip, target, ip)
}

fn build_arp_frame(
    operation: u16,
    mac: Mac,
    sender: Ipv4Addr,
    target_mac: Mac,
    target: Ipv4Addr,
) -> Vec<u8> {
    let mut frame = Vec::with_capacity(60);
    frame.extend(BROADCAST_MAC);
    frame.extend(mac);
    frame.extend([0x08, 0x06]); // ARP
    frame.extend([0, 1, 0x08, 0, 6, 4]); // Ethernet, IPv4, address lengths
    frame.extend(operation.to_be_bytes());
    frame.extend(mac);
    frame.extend(sender.octets());
    frame.extend(target_mac);
    frame.extend(target.octets());
    frame.resize(60, 0); // minimum Ethernet frame size
    frame
}

/// Returns the sender of an ARP frame, or `None` for other frames.
fn parse_arp_sender(frame: &[u8]) -> Option<(Mac, Ipv4Addr)> {
    if frame.get(12..20)? != [0x08, 0x06, 0, 1, 0x08, 0, 6, 4] {
        return None;
    }
    let mac = Mac::try_from(frame.get(22..28)?).ok()?;
    let ip = <[u8; 4]>::try_from(frame.get(28..32)?).ok()?;
    Some((mac, ip.into()))
}

#[cfg(test)]
mod tests {
    use pnet::packet::Packet;
    use pnet::packet::arp::{ArpOperations, ArpPacket};
    use pnet::packet::ethernet::{EtherTypes, EthernetPacket};

    use super::*;

    /// Verifies the frames with an independent parser.
    #[test]
    fn announcements_are_valid_gratuitous_arp() {
        let mac = [2, 0, 0, 0, 0, 9];
        let ip = Ipv4Addr::new(10, 0, 0, 9);
        for (operation, expected) in [
            (REQUEST, ArpOperations::Request),
            (REPLY, ArpOperations::Reply),
        ] {
            let frame = build_gratuitous_arp(operation, mac, ip);
            let ethernet = EthernetPacket::new(&frame).unwrap();
            assert_eq!(ethernet.get_ethertype(), EtherTypes::Arp);
            assert!(ethernet.get_destination().is_broadcast());
            let arp = ArpPacket::new(ethernet.payload()).unwrap();
            assert_eq!(arp.get_operation(), expected);
            assert_eq!(arp.get_sender_proto_addr(), ip);
            assert_eq!(arp.get_target_proto_addr(), ip);
            assert_eq!(arp.get_sender_hw_addr().octets(), mac);
            assert_eq!(parse_arp_sender(&frame), Some((mac, ip)));
        }
        assert_eq!(parse_arp_sender(&[0; 10]), None);
    }
}
