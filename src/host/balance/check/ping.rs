//! `PING_CHECK`: the server answers an echo request.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};

use pnet::packet::Packet;
use pnet::packet::icmp::echo_reply::EchoReplyPacket;
use pnet::packet::icmp::echo_request::MutableEchoRequestPacket;
use pnet::packet::icmp::{IcmpPacket, IcmpTypes, checksum};
use pnet::packet::icmpv6::Icmpv6Types;
use pnet::packet::icmpv6::echo_request::MutableEchoRequestPacket as MutableEchoRequest6;
use pnet::packet::ipv4::Ipv4Packet;
use socket2::{Protocol, Type};

use super::socket;
use super::timeout::{CheckError, with_timeout};
use crate::balance::config::CheckTarget;

/// Request counter, encoded in the ICMP identifier and sequence number.
static NEXT_REQUEST_ID: AtomicU32 = AtomicU32::new(0);

const ECHO_LEN: usize = 8 + 16;

pub(super) async fn run_check(target: &CheckTarget) -> Result<(), CheckError> {
    let number = NEXT_REQUEST_ID.fetch_add(1, Ordering::Relaxed);
    // Mix our PID into the identifier, because other local processes send pings too.
    let id = (std::process::id() as u16) ^ (number >> 16) as u16;
    let sequence = number as u16;
    let is_v4 = matches!(target.address.ip(), IpAddr::V4(_));
    let protocol = if is_v4 {
        Protocol::ICMPV4
    } else {
        Protocol::ICMPV6
    };
    with_timeout(target, "echo", async {
        let socket = socket::connect_socket(target, Type::RAW, Some(protocol))?;
        socket
            .send(&build_echo_request(is_v4, id, sequence))
            .await?;
        let mut buffer = [0; 2048];
        loop {
            let length = socket.recv(&mut buffer).await?;
            if parse_echo_reply(is_v4, &buffer[..length]) == Some((id, sequence)) {
                return Ok(());
            }
        }
    })
    .await
}

fn build_echo_request(is_v4: bool, id: u16, sequence: u16) -> Vec<u8> {
    let mut bytes = vec![0; ECHO_LEN];
    if is_v4 {
        if let Some(mut packet) = MutableEchoRequestPacket::new(&mut bytes) {
            packet.set_icmp_type(IcmpTypes::EchoRequest);
            packet.set_identifier(id);
            packet.set_sequence_number(sequence);
        }
        let sum = IcmpPacket::new(&bytes).map_or(0, |packet| checksum(&packet));
        if let Some(mut packet) = MutableEchoRequestPacket::new(&mut bytes) {
            packet.set_checksum(sum);
        }
    } else if let Some(mut packet) = MutableEchoRequest6::new(&mut bytes) {
        // The kernel adds the checksum.
        packet.set_icmpv6_type(Icmpv6Types::EchoRequest);
        packet.set_identifier(id);
        packet.set_sequence_number(sequence);
    }
    bytes
}

/// Returns the identifier and sequence number of an echo reply. For IPv4, the kernel includes the
/// IP header.
fn parse_echo_reply(is_v4: bool, bytes: &[u8]) -> Option<(u16, u16)> {
    if is_v4 {
        let ip = Ipv4Packet::new(bytes)?;
        let echo = EchoReplyPacket::new(ip.payload())?;
        (echo.get_icmp_type() == IcmpTypes::EchoReply)
            .then(|| (echo.get_identifier(), echo.get_sequence_number()))
    } else {
        let echo = pnet::packet::icmpv6::echo_reply::EchoReplyPacket::new(bytes)?;
        (echo.get_icmpv6_type() == Icmpv6Types::EchoReply)
            .then(|| (echo.get_identifier(), echo.get_sequence_number()))
    }
}
