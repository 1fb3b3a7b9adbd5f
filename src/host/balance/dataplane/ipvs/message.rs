//! Encoding and decoding of IPVS netlink messages (spec keepalived §5.2).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::Ipv4Network;
use netlink_packet_core::{
    DecodeError, DefaultNla, Emitable, NLA_F_NESTED, Nla, NlaBuffer, NlasIterator, Parseable,
    ParseableParametrized,
};
use netlink_packet_generic::{GenlFamily, GenlHeader};

use crate::balance::table::{Checksum, ForwardingMethod, Frontend, Protocol, Timeouts, Tunnel};

const VERSION: u8 = 1;
const INET: u16 = 2;
const INET6: u16 = 10;

/// An IPVS command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Command {
    NewService = 1,
    SetService = 2,
    DelService = 3,
    GetService = 4,
    NewDest = 5,
    SetDest = 6,
    DelDest = 7,
    GetDest = 8,
    NewDaemon = 9,
    DelDaemon = 10,
    GetDaemon = 11,
    SetConfig = 12,
}

/// The kernel's representation of a virtual server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Service {
    pub(super) frontend: Frontend,
    pub(super) protocol: Protocol,
    /// Empty if the message only identifies the service.
    pub(super) scheduler: String,
    pub(super) flags: u32,
    /// Persistence timeout in seconds; 0 without persistence.
    pub(super) timeout_s: u32,
    /// Prefix length of client addresses, for persistence.
    pub(super) prefix: u8,
    pub(super) engine: Option<String>,
}

/// The kernel's representation of a real server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Dest {
    pub(super) ip: IpAddr,
    pub(super) port: u16,
    /// `None` in responses about a local server, which needs no forwarding.
    pub(super) method: Option<ForwardingMethod>,
    pub(super) weight: u32,
    pub(super) upper: u32,
    pub(super) lower: u32,
}

/// A message of the family `IPVS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Message {
    command: u8,
    attributes: Vec<DefaultNla>,
}

impl Message {
    pub(super) fn new(command: Command, service: Option<&Service>, dest: Option<&Dest>) -> Self {
        let service = service.map(|s| nested_attribute(1, &s.attributes()));
        let dest = dest.map(|d| nested_attribute(2, &d.attributes()));
        Self {
            command: command as u8,
            attributes: service.into_iter().chain(dest).collect(),
        }
    }

    /// Builds a sync daemon message.
    pub(super) fn for_sync_daemon(command: Command, daemon: Option<DefaultNla>) -> Self {
        Self {
            command: command as u8,
            attributes: daemon.into_iter().collect(),
        }
    }

    /// Builds a message that sets idle timeouts. Unspecified ones stay unchanged.
    pub(super) fn for_timeouts(timeouts: Timeouts) -> Self {
        let all = [
            (4, timeouts.tcp_s),
            (5, timeouts.tcp_end_s),
            (6, timeouts.udp_s),
        ];
        let named = |(kind, seconds): (u16, Option<u32>)| Some(u32_attribute(kind, seconds?));
        Self {
            command: Command::SetConfig as u8,
            attributes: all.into_iter().filter_map(named).collect(),
        }
    }

    /// Returns the sync daemon in this message.
    pub(super) fn daemon(&self) -> Option<Attributes> {
        self.nested_attributes(3)
    }

    /// Returns the service in this message.
    pub(super) fn service(&self) -> Option<Service> {
        Service::parse(&self.nested_attributes(1)?)
    }

    /// Returns the real server in this message and its active connection count. Old kernels omit
    /// the server's address family; in that case, the family of `service` is used.
    pub(super) fn dest(&self, service: &Service) -> Option<(Dest, u32)> {
        Dest::parse(&self.nested_attributes(2)?, service)
    }

    fn nested_attributes(&self, kind: u16) -> Option<Attributes> {
        let found = self
            .attributes
            .iter()
            .find(|a| a.kind() & !NLA_F_NESTED == kind)?;
        let mut bytes = vec![0; found.value_len()];
        found.emit_value(&mut bytes);
        Some(Attributes::parse(&bytes))
    }
}

impl GenlFamily for Message {
    fn family_name() -> &'static str {
        "IPVS"
    }

    fn command(&self) -> u8 {
        self.command
    }

    fn version(&self) -> u8 {
        VERSION
    }
}

impl Emitable for Message {
    fn buffer_len(&self) -> usize {
        self.attributes.as_slice().buffer_len()
    }

    fn emit(&self, buffer: &mut [u8]) {
        self.attributes.as_slice().emit(buffer);
    }
}

impl ParseableParametrized<[u8], GenlHeader> for Message {
    fn parse_with_param(bytes: &[u8], header: GenlHeader) -> Result<Self, DecodeError> {
        let read = |nla: Result<NlaBuffer<&[u8]>, DecodeError>| DefaultNla::parse(&nla?);
        Ok(Self {
            command: header.cmd,
            attributes: NlasIterator::new(bytes)
                .map(read)
                .collect::<Result<_, _>>()?,
        })
    }
}

impl Service {
    fn is_v6(&self) -> bool {
        match self.frontend {
            Frontend::Address(ip, _) => ip.is_ipv6(),
            Frontend::Mark { v6, .. } => v6,
        }
    }

    fn attributes(&self) -> Vec<DefaultNla> {
        let mut all = vec![u16_attribute(1, if self.is_v6() { INET6 } else { INET })];
        match self.frontend {
            Frontend::Address(ip, port) => {
                all.push(u16_attribute(2, protocol_number(self.protocol)));
                all.push(address_attribute(3, ip));
                all.push(DefaultNla::new(4, port.to_be_bytes().to_vec()));
            }
            Frontend::Mark { mark, .. } => all.push(u32_attribute(5, mark)),
        }
        all.push(string_attribute(6, &self.scheduler));
        let flags = [self.flags.to_ne_bytes(), u32::MAX.to_ne_bytes()].concat();
        all.push(DefaultNla::new(7, flags));
        all.push(u32_attribute(8, self.timeout_s));
        all.push(if self.is_v6() {
            u32_attribute(9, u32::from(self.prefix))
        } else {
            let subnet = Ipv4Network::new(Ipv4Addr::UNSPECIFIED, self.prefix);
            let mask = subnet.map_or(Ipv4Addr::BROADCAST, |subnet| subnet.mask());
            DefaultNla::new(9, mask.octets().to_vec())
        });
        all.extend(
            self.engine
                .as_deref()
                .map(|engine| string_attribute(11, engine)),
        );
        all
    }

    fn parse(nested: &Attributes) -> Option<Self> {
        let v6 = nested.get_u16(1)? == INET6;
        let (frontend, protocol) = match nested.get_u32(5) {
            Some(mark) => (Frontend::Mark { mark, v6 }, Protocol::Tcp),
            None => {
                let port = u16::from_be_bytes(nested.array(4)?);
                let protocol = match nested.get_u16(2)? {
                    6 => Protocol::Tcp,
                    17 => Protocol::Udp,
                    132 => Protocol::Sctp,
                    _ => return None,
                };
                (Frontend::Address(nested.address(3, v6)?, port), protocol)
            }
        };
        let prefix = if v6 {
            nested.get_u32(9)? as u8
        } else {
            u32::from_be_bytes(nested.array(9)?).leading_ones() as u8
        };
        Some(Self {
            frontend,
            protocol,
            scheduler: nested.get_string(6)?,
            flags: nested.get_u32(7)?,
            timeout_s: nested.get_u32(8)?,
            prefix,
            engine: nested.get_string(11).filter(|engine| !engine.is_empty()),
        })
    }
}

impl Dest {
    fn attributes(&self) -> Vec<DefaultNla> {
        let family = if self.ip.is_ipv6() { INET6 } else { INET };
        let (method, tunnel) = match self.method {
            Some(ForwardingMethod::Nat) => (0, None),
            None => (1, None),
            Some(ForwardingMethod::Tunnel(tunnel)) => (2, Some(tunnel)),
            Some(ForwardingMethod::Direct) => (3, None),
        };
        let checksum = |checksum| match checksum {
            Checksum::No => 0u16,
            Checksum::Yes => 1,
            Checksum::Remote => 2,
        };
        let (kind, port, flags) = match tunnel {
            None | Some(Tunnel::Ipip) => (0, 0, 0),
            Some(Tunnel::Gue { port, checksum: c }) => (1, port, checksum(c)),
            Some(Tunnel::Gre { checksum: c }) => (2, 0, checksum(c)),
        };
        vec![
            u16_attribute(11, family),
            address_attribute(1, self.ip),
            DefaultNla::new(2, self.port.to_be_bytes().to_vec()),
            u32_attribute(3, method),
            u32_attribute(4, self.weight),
            DefaultNla::new(13, vec![kind]),
            DefaultNla::new(14, port.to_be_bytes().to_vec()),
            u16_attribute(15, flags),
            u32_attribute(5, self.upper),
            u32_attribute(6, self.lower),
        ]
    }

    fn parse(nested: &Attributes, service: &Service) -> Option<(Self, u32)> {
        let v6 = nested
            .get_u16(11)
            .map_or(service.is_v6(), |family| family == INET6);
        let checksum = match nested.get_u16(15).unwrap_or(0) {
            0 => Checksum::No,
            1 => Checksum::Yes,
            _ => Checksum::Remote,
        };
        let method = match (nested.get_u32(3)? & 7, nested.array(13)) {
            (0, _) => Some(ForwardingMethod::Nat),
            (2, Some([1])) => Some(ForwardingMethod::Tunnel(Tunnel::Gue {
                port: nested.array(14).map_or(0, u16::from_be_bytes),
                checksum,
            })),
            (2, Some([2])) => Some(ForwardingMethod::Tunnel(Tunnel::Gre { checksum })),
            (2, _) => Some(ForwardingMethod::Tunnel(Tunnel::Ipip)),
            (3, _) => Some(ForwardingMethod::Direct),
            _ => None,
        };
        let dest = Self {
            ip: nested.address(1, v6)?,
            port: u16::from_be_bytes(nested.array(2)?),
            method,
            weight: nested.get_u32(4)?,
            upper: nested.get_u32(5)?,
            lower: nested.get_u32(6)?,
        };
        Some((dest, nested.get_u32(7).unwrap_or(0)))
    }
}

fn protocol_number(protocol: Protocol) -> u16 {
    match protocol {
        Protocol::Tcp => 6,
        Protocol::Udp => 17,
        Protocol::Sctp => 132,
    }
}

pub(super) fn u16_attribute(kind: u16, value: u16) -> DefaultNla {
    DefaultNla::new(kind, value.to_ne_bytes().to_vec())
}

pub(super) fn u32_attribute(kind: u16, value: u32) -> DefaultNla {
    DefaultNla::new(kind, value.to_ne_bytes().to_vec())
}

pub(super) fn string_attribute(kind: u16, value: &str) -> DefaultNla {
    DefaultNla::new(kind, [value.as_bytes(), &[0]].concat())
}

pub(super) fn address_bytes(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

/// Encodes an address as 16 bytes, for both families.
fn address_attribute(kind: u16, ip: IpAddr) -> DefaultNla {
    let mut bytes = address_bytes(ip);
    bytes.resize(16, 0);
    DefaultNla::new(kind, bytes)
}

pub(super) fn nested_attribute(kind: u16, nested: &[DefaultNla]) -> DefaultNla {
    let mut bytes = vec![0; nested.buffer_len()];
    nested.emit(&mut bytes);
    DefaultNla::new(kind | NLA_F_NESTED, bytes)
}

/// Contents of a nested attribute.
pub(super) struct Attributes(Vec<(u16, Vec<u8>)>);

impl Attributes {
    pub(super) fn parse(bytes: &[u8]) -> Self {
        let read = |nla: NlaBuffer<&[u8]>| (nla.kind(), nla.value().to_vec());
        Self(NlasIterator::new(bytes).flatten().map(read).collect())
    }

    fn value(&self, kind: u16) -> Option<&[u8]> {
        let found = self.0.iter().find(|(k, _)| *k == kind);
        found.map(|(_, value)| value.as_slice())
    }

    pub(super) fn array<const N: usize>(&self, kind: u16) -> Option<[u8; N]> {
        self.value(kind)?.first_chunk().copied()
    }

    pub(super) fn get_u16(&self, kind: u16) -> Option<u16> {
        self.array(kind).map(u16::from_ne_bytes)
    }

    pub(super) fn get_u32(&self, kind: u16) -> Option<u32> {
        self.array(kind).map(u32::from_ne_bytes)
    }

    pub(super) fn get_string(&self, kind: u16) -> Option<String> {
        let value = self.value(kind)?;
        let end = value.iter().position(|b| *b == 0).unwrap_or(value.len());
        Some(String::from_utf8_lossy(&value[..end]).into_owned())
    }

    pub(super) fn address(&self, kind: u16, v6: bool) -> Option<IpAddr> {
        Some(if v6 {
            Ipv6Addr::from(self.array::<16>(kind)?).into()
        } else {
            Ipv4Addr::from(self.array::<4>(kind)?).into()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(scheduler: &str) -> Service {
        Service {
            frontend: Frontend::Address("192.0.2.100".parse().unwrap(), 80),
            protocol: Protocol::Tcp,
            scheduler: scheduler.to_owned(),
            flags: 0,
            timeout_s: 0,
            prefix: 32,
            engine: None,
        }
    }

    fn hex(text: &str) -> Vec<u8> {
        hex::decode(text.replace(' ', "")).unwrap()
    }

    fn bytes(message: &Message) -> Vec<u8> {
        let mut bytes = vec![0; message.buffer_len()];
        message.emit(&mut bytes);
        bytes
    }

    /// Captured from `ipvsadm -A -t 192.0.2.100:80 -s rr`, then `ipvsadm -a -t 192.0.2.100:80 -r
    /// 192.0.2.11:8080 -m -w 3`.
    #[test]
    fn encoding_matches_ipvsadm() {
        let named = "54 00 01 80 06 00 01 00 02 00 00 00 06 00 02 00 06 00 00 00 14 00 03 00 c0 00 02 64 00 00 00 00 00 00 00 00 00 00 00 00 06 00 04 00 00 50 00 00";
        let rest =
            "0c 00 07 00 00 00 00 00 ff ff ff ff 08 00 08 00 00 00 00 00 08 00 09 00 ff ff ff ff";
        let new = Message::new(Command::NewService, Some(&service("rr")), None);
        let expected = hex(&format!("{named} 07 00 06 00 72 72 00 00 {rest}"));
        assert_eq!((new.command(), bytes(&new)), (1, expected));

        let dest = Dest {
            ip: "192.0.2.11".parse().unwrap(),
            port: 8080,
            method: Some(ForwardingMethod::Nat),
            weight: 3,
            upper: 0,
            lower: 0,
        };
        let new = Message::new(Command::NewDest, Some(&service("")), Some(&dest));
        let dest = "60 00 02 80 06 00 0b 00 02 00 00 00 14 00 01 00 c0 00 02 0b 00 00 00 00 00 00 00 00 00 00 00 00 06 00 02 00 1f 90 00 00 08 00 03 00 00 00 00 00 08 00 04 00 03 00 00 00 05 00 0d 00 00 00 00 00 06 00 0e 00 00 00 00 00 06 00 0f 00 00 00 00 00 08 00 05 00 00 00 00 00 08 00 06 00 00 00 00 00";
        let expected = hex(&format!("{named} 05 00 06 00 00 00 00 00 {rest} {dest}"));
        assert_eq!((new.command(), bytes(&new)), (5, expected));
    }

    #[test]
    fn messages_round_trip() {
        let services = [
            service("wlc"),
            Service {
                frontend: Frontend::Address("fd00::1".parse().unwrap(), 0),
                protocol: Protocol::Udp,
                flags: 1,
                timeout_s: 360,
                prefix: 64,
                engine: Some("sip".to_owned()),
                ..service("sh")
            },
            Service {
                frontend: Frontend::Mark { mark: 7, v6: false },
                prefix: 0,
                ..service("rr")
            },
        ];
        let methods = [
            ForwardingMethod::Nat,
            ForwardingMethod::Direct,
            ForwardingMethod::Tunnel(Tunnel::Ipip),
            ForwardingMethod::Tunnel(Tunnel::Gue {
                port: 5555,
                checksum: Checksum::Remote,
            }),
            ForwardingMethod::Tunnel(Tunnel::Gre {
                checksum: Checksum::Yes,
            }),
        ];
        for service in services {
            for (weight, method) in (0..).zip(methods) {
                let dest = Dest {
                    ip: "fd00::2".parse().unwrap(),
                    port: 53,
                    method: Some(method),
                    weight,
                    upper: 100,
                    lower: 90,
                };
                let message = Message::new(Command::SetDest, Some(&service), Some(&dest));
                let header = GenlHeader { cmd: 6, version: 1 };
                let read = Message::parse_with_param(&bytes(&message), header).unwrap();
                assert_eq!(read, message);
                assert_eq!(read.service().unwrap(), service);
                assert_eq!(read.dest(&service).unwrap(), (dest, 0));
            }
        }
    }

    #[test]
    fn truncated_responses_yield_no_service() {
        let whole = bytes(&Message::new(
            Command::NewService,
            Some(&service("rr")),
            None,
        ));
        for end in 0..whole.len() {
            let header = GenlHeader { cmd: 1, version: 1 };
            if let Ok(read) = Message::parse_with_param(&whole[..end], header) {
                assert_eq!(read.service(), None, "cut at {end}");
            }
        }
    }
}
