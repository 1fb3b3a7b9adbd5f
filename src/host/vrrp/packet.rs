//! Encoding and decoding of VRRP adverts. There are three authentication types and four checksum
//! variants. A peer drops adverts that use a type or variant it does not expect, and then becomes a
//! second master.
//!
//! ```text
//! IPv4 header | authentication header (AH only) | message | password (version 2 with IPv4 only)
//! ```
//!
//! This module checks lengths, checksums and signatures; [`super::validate`] decides whether an
//! advert is accepted.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;

/// IP protocol number of VRRP.
pub const VRRP: u8 = 112;
/// IP protocol number of the authentication header.
pub const AH: u8 = 51;
/// VRRP multicast group for IPv4.
pub const GROUP_V4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 18);
/// VRRP multicast group for IPv6.
pub const GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0x12);

const HEADER_LEN: usize = 8;
const PASSWORD_LEN: usize = 8;
const AH_HEADER_LEN: usize = 24;
const DIGEST_LEN: usize = 12;
/// Traffic class "network control", which routers prioritize.
pub const TRAFFIC_CLASS: u8 = 0xc0;

/// VRRP protocol version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// RFC 3768, and keepalived's extension of it to IPv6.
    V2,
    /// RFC 5798 and RFC 9568.
    V3,
}

impl Version {
    /// Returns the version number.
    pub fn number(self) -> u8 {
        match self {
            Self::V2 => 2,
            Self::V3 => 3,
        }
    }
}

/// Authentication of an advert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Auth {
    /// No authentication.
    None,
    /// Plain-text password.
    Pass([u8; PASSWORD_LEN]),
    /// IPsec authentication header.
    Ah,
}

impl Auth {
    /// Pads or truncates a password to the field length.
    pub fn pass(password: &str) -> Self {
        let mut padded = [0; PASSWORD_LEN];
        for (to, from) in padded.iter_mut().zip(password.bytes()) {
            *to = from;
        }
        Self::Pass(padded)
    }

    fn type_code(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Pass(_) => 1,
            Self::Ah => 2,
        }
    }
}

/// Checksum variant for version 3 with IPv4 (spec keepalived §2.4). All other messages have only
/// one variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checksum {
    /// Pseudo-header and message: keepalived.
    Pseudo,
    /// The message alone: RFC 9568, and most routers.
    Plain,
    /// Like `Pseudo`, but always with the multicast group as destination: keepalived up to 1.3.6.
    Group,
}

/// A VRRP advertisement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advert {
    /// VRRP version.
    pub version: Version,
    /// Virtual router ID.
    pub vrid: u8,
    /// Sender's priority; 0 means that it is resigning.
    pub priority: u8,
    /// Advert interval. Encoded in whole seconds with version 2, otherwise in centiseconds.
    pub interval_ms: u32,
    /// Virtual addresses.
    pub addresses: Vec<IpAddr>,
    /// Authentication.
    pub auth: Auth,
}

/// A received advert with its IP metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Datagram<'a> {
    /// Source address.
    pub from: IpAddr,
    /// Destination: the multicast group or a local address.
    pub to: IpAddr,
    /// TTL or hop limit. 255 shows that the packet was not routed.
    pub ttl: u8,
    /// Authentication header, if present.
    pub seal: Option<AuthHeader<'a>>,
    message: &'a [u8],
}

/// An authentication header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthHeader<'a> {
    /// Sequence number, for replay protection.
    pub sequence: u32,
    packet: &'a [u8],
    header_len: usize,
}

/// Error for a malformed advert.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MalformedAdvert {
    /// Shorter than a header or than its declared length.
    #[error("packet is too short ({0} bytes)")]
    Short(usize),
    /// Unsupported version or message type.
    #[error("unsupported version {0} or type {1}; expected version 2 or 3 and type 1")]
    Unknown(u8, u8),
    /// The checksum matches no variant.
    #[error("invalid checksum")]
    Checksum,
}

impl<'a> Datagram<'a> {
    /// Parses an IPv4 packet, starting at its IP header.
    ///
    /// # Errors
    /// Fails if the packet is truncated.
    pub fn v4(packet: &'a [u8]) -> Result<Self, MalformedAdvert> {
        let short = || MalformedAdvert::Short(packet.len());
        let header_len = usize::from(packet.first().ok_or_else(short)? & 0xf) * 4;
        let total = usize::from(read_u16(packet, 2).ok_or_else(short)?);
        let packet = packet.get(..total).ok_or_else(short)?;
        if header_len < 20 || packet.len() < header_len {
            return Err(short());
        }
        let (auth_header, message_at) = if packet[9] == AH {
            let sequence = packet
                .get(header_len + 8..header_len + AH_HEADER_LEN)
                .ok_or_else(short)?;
            let sequence = u32::from_be_bytes([sequence[0], sequence[1], sequence[2], sequence[3]]);
            let auth_header = AuthHeader {
                sequence,
                packet,
                header_len,
            };
            (Some(auth_header), header_len + AH_HEADER_LEN)
        } else {
            (None, header_len)
        };
        Ok(Self {
            from: read_ipv4(&packet[12..16]).into(),
            to: read_ipv4(&packet[16..20]).into(),
            ttl: packet[8],
            seal: auth_header,
            message: &packet[message_at..],
        })
    }

    /// Builds a datagram from an IPv6 message and its ancillary data.
    pub fn v6(from: Ipv6Addr, to: Ipv6Addr, hop_limit: u8, message: &'a [u8]) -> Self {
        Self {
            from: from.into(),
            to: to.into(),
            ttl: hop_limit,
            seal: None,
            message,
        }
    }

    /// Returns the virtual router ID, without validating the message.
    pub fn vrid(&self) -> Option<u8> {
        self.message.get(1).copied()
    }

    /// Parses the advert and returns it with its checksum variant.
    ///
    /// # Errors
    /// Fails if the message is malformed.
    pub fn advert(&self) -> Result<(Advert, Checksum), MalformedAdvert> {
        let message = self.message;
        if message.len() < HEADER_LEN {
            return Err(MalformedAdvert::Short(message.len()));
        }
        let version = match message[0] {
            0x21 => Version::V2,
            0x31 => Version::V3,
            other => return Err(MalformedAdvert::Unknown(other >> 4, other & 0xf)),
        };
        let is_v4 = self.from.is_ipv4();
        let has_password = version == Version::V2 && is_v4;
        let size = if is_v4 { 4 } else { 16 };
        let end = HEADER_LEN + usize::from(message[3]) * size;
        let expected = end + if has_password { PASSWORD_LEN } else { 0 };
        // Ignore trailing bytes; no known sender includes them in the checksum.
        let message = message
            .get(..expected)
            .ok_or(MalformedAdvert::Short(message.len()))?;
        let variant = self
            .detect_checksum_variant(version, message)
            .ok_or(MalformedAdvert::Checksum)?;
        let addresses = message[HEADER_LEN..end].chunks(size).map(read_ip).collect();
        let auth = match (has_password, message[4]) {
            (true, 1) => {
                let mut password = [0; PASSWORD_LEN];
                password.copy_from_slice(&message[end..]);
                Auth::Pass(password)
            }
            (true, 2) => Auth::Ah,
            _ => Auth::None,
        };
        let interval_ms = match version {
            Version::V2 => u32::from(message[5]) * 1000,
            Version::V3 => (u32::from(message[4] & 0xf) << 8 | u32::from(message[5])) * 10,
        };
        let advert = Advert {
            version,
            vrid: message[1],
            priority: message[2],
            interval_ms,
            addresses,
            auth,
        };
        Ok((advert, variant))
    }

    fn detect_checksum_variant(&self, version: Version, message: &[u8]) -> Option<Checksum> {
        [Checksum::Pseudo, Checksum::Plain, Checksum::Group]
            .into_iter()
            .find(|variant| compute_checksum(version, *variant, self.from, self.to, message) == 0)
    }
}

impl AuthHeader<'_> {
    /// Whether the signature is valid for this password.
    pub fn verify(&self, password: &str) -> bool {
        let at = self.header_len + AH_HEADER_LEN - DIGEST_LEN;
        digest(self.packet, self.header_len, password) == self.packet[at..at + DIGEST_LEN]
    }
}

impl Advert {
    /// Encodes the VRRP message, without IP headers.
    pub fn message(&self, from: IpAddr, to: IpAddr, variant: Checksum) -> Vec<u8> {
        let mut bytes = vec![
            self.version.number() << 4 | 1,
            self.vrid,
            self.priority,
            u8::try_from(self.addresses.len()).unwrap_or(u8::MAX),
        ];
        let has_password = self.version == Version::V2 && from.is_ipv4();
        match self.version {
            Version::V2 => {
                bytes.push(if has_password {
                    self.auth.type_code()
                } else {
                    0
                });
                bytes.push(u8::try_from(self.interval_ms.div_ceil(1000)).unwrap_or(u8::MAX));
            }
            Version::V3 => bytes.extend(((self.interval_ms / 10).min(0xfff) as u16).to_be_bytes()),
        }
        bytes.extend([0, 0]);
        for ip in self.addresses.iter().take(usize::from(u8::MAX)) {
            match ip {
                IpAddr::V4(ip) => bytes.extend(ip.octets()),
                IpAddr::V6(ip) => bytes.extend(ip.octets()),
            }
        }
        if has_password {
            bytes.extend(match self.auth {
                Auth::Pass(password) => password,
                Auth::None | Auth::Ah => [0; PASSWORD_LEN],
            });
        }
        let sum = compute_checksum(self.version, variant, from, to, &bytes);
        bytes[6..8].copy_from_slice(&sum.to_be_bytes());
        bytes
    }
}

/// IPv4 header fields for an outgoing advert.
#[derive(Debug, Clone, Copy)]
pub struct Ipv4HeaderFields<'a> {
    /// Source address.
    pub from: Ipv4Addr,
    /// Destination: the multicast group or a peer.
    pub to: Ipv4Addr,
    /// Time to live.
    pub ttl: u8,
    /// Packet ID, also used as the AH sequence number.
    pub number: u32,
    /// Password for signing with AH.
    pub ah_password: Option<&'a str>,
}

impl Ipv4HeaderFields<'_> {
    /// Builds the complete IPv4 packet.
    pub fn encapsulate(&self, message: &[u8]) -> Vec<u8> {
        let ah_len = if self.ah_password.is_some() {
            AH_HEADER_LEN
        } else {
            0
        };
        let total = (20 + ah_len + message.len()) as u16;
        let mut packet = vec![0x45, TRAFFIC_CLASS];
        packet.extend(total.to_be_bytes());
        packet.extend((self.number as u16).to_be_bytes());
        packet.extend([0, 0, self.ttl]);
        packet.push(if ah_len > 0 { AH } else { VRRP });
        packet.extend([0, 0]);
        packet.extend(self.from.octets());
        packet.extend(self.to.octets());
        let sum = fold_checksum(&packet, 0);
        packet[10..12].copy_from_slice(&sum.to_be_bytes());
        if let Some(password) = self.ah_password {
            packet.extend([VRRP, 4, 0, 0]);
            packet.extend(self.from.octets());
            packet.extend(self.number.to_be_bytes());
            packet.extend([0; DIGEST_LEN]);
            packet.extend(message);
            let digest = digest(&packet, 20, password);
            packet[20 + AH_HEADER_LEN - DIGEST_LEN..20 + AH_HEADER_LEN].copy_from_slice(&digest);
        } else {
            packet.extend(message);
        }
        packet
    }
}

/// HMAC-MD5-96 over the packet with its mutable fields zeroed (spec keepalived §2.5). This follows
/// two quirks of keepalived. The key is cut to the length of a plain password. The TTL is zeroed
/// only with unicast, although RFC 4302 always zeroes it.
fn digest(packet: &[u8], header_len: usize, password: &str) -> [u8; DIGEST_LEN] {
    let mut clean = packet.to_vec();
    clean[1] = 0;
    if !read_ipv4(&packet[16..20]).is_multicast() {
        clean[8] = 0;
    }
    clean[10..12].fill(0);
    clean[header_len + AH_HEADER_LEN - DIGEST_LEN..header_len + AH_HEADER_LEN].fill(0);
    let key = &password.as_bytes()[..password.len().min(PASSWORD_LEN)];
    let mut mac = Hmac::<Md5>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(&clean);
    let whole = mac.finalize().into_bytes();
    let mut digest = [0; DIGEST_LEN];
    digest.copy_from_slice(&whole[..DIGEST_LEN]);
    digest
}

/// Computes the checksum. The result is 0 for a message that already contains the correct one.
fn compute_checksum(
    version: Version,
    variant: Checksum,
    from: IpAddr,
    to: IpAddr,
    message: &[u8],
) -> u16 {
    let addresses = match (version, variant, from, to) {
        (Version::V2, _, IpAddr::V4(_), _) | (_, Checksum::Plain, IpAddr::V4(_), _) => {
            return fold_checksum(message, 0);
        }
        (_, Checksum::Group, IpAddr::V4(from), _) => {
            sum_words(&from.octets()) + sum_words(&GROUP_V4.octets())
        }
        _ => sum_of_ip(from) + sum_of_ip(to),
    };
    fold_checksum(message, addresses + u64::from(VRRP) + message.len() as u64)
}

fn sum_of_ip(ip: IpAddr) -> u64 {
    match ip {
        IpAddr::V4(ip) => sum_words(&ip.octets()),
        IpAddr::V6(ip) => sum_words(&ip.octets()),
    }
}

fn sum_words(bytes: &[u8]) -> u64 {
    bytes
        .chunks(2)
        .map(|pair| u64::from(pair[0]) << 8 | u64::from(*pair.get(1).unwrap_or(&0)))
        .sum()
}

fn fold_checksum(bytes: &[u8], more: u64) -> u16 {
    let mut sum = sum_words(bytes) + more;
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}

fn read_u16(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes([*bytes.get(at)?, *bytes.get(at + 1)?]))
}

fn read_ipv4(bytes: &[u8]) -> Ipv4Addr {
    Ipv4Addr::new(bytes[0], bytes[1], bytes[2], bytes[3])
}

fn read_ip(bytes: &[u8]) -> IpAddr {
    match <[u8; 16]>::try_from(bytes) {
        Ok(ip) => Ipv6Addr::from(ip).into(),
        Err(_) => read_ipv4(bytes).into(),
    }
}

#[cfg(test)]
mod tests;
