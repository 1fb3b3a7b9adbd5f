//! The IPv6 counterpart of gratuitous ARP: an unsolicited neighbour advertisement to all nodes on
//! the link. Its override flag makes neighbour caches take the new MAC at once (RFC 4861 section
//! 7.2.6).

use std::net::Ipv6Addr;

use pnet::packet::icmpv6::{self, Icmpv6Packet};

use super::garp::Mac;

const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ICMPV6: u8 = 58;
const ADVERTISEMENT: u8 = 136;
const OVERRIDE_FLAG: u8 = 0x20;
/// Router flag. If a router omits this flag, its neighbours stop using the router as their default
/// gateway (RFC 4861, 7.2.5).
const ROUTER_FLAG: u8 = 0x80;
const TARGET_MAC_OPTION: u8 = 2;

/// Builds the complete Ethernet frame.
pub(super) fn advertisement(mac: Mac, ip: Ipv6Addr, is_router: bool) -> Vec<u8> {
    let flags = if is_router {
        ROUTER_FLAG | OVERRIDE_FLAG
    } else {
        OVERRIDE_FLAG
    };
    let mut message = vec![ADVERTISEMENT, 0, 0, 0, flags, 0, 0, 0];
    message.extend(ip.octets());
    message.extend([TARGET_MAC_OPTION, 1]);
    message.extend(mac);
    let packet = Icmpv6Packet::new(&message).expect("the message is longer than an ICMPv6 header");
    let sum = icmpv6::checksum(&packet, &ip, &ALL_NODES);
    message[2..4].copy_from_slice(&sum.to_be_bytes());

    let mut frame = Vec::with_capacity(86);
    frame.extend([0x33, 0x33, 0, 0, 0, 1]);
    frame.extend(mac);
    frame.extend([0x86, 0xdd]);
    frame.extend([0x60, 0, 0, 0]);
    frame.extend((message.len() as u16).to_be_bytes());
    frame.extend([ICMPV6, 255]); // a hop limit of 255 proves that the packet was not routed
    frame.extend(ip.octets());
    frame.extend(ALL_NODES.octets());
    frame.extend(message);
    frame
}

#[cfg(test)]
mod tests {
    use pnet::packet::Packet;
    use pnet::packet::icmpv6::{Icmpv6Types, ndp::NeighborAdvertPacket};
    use pnet::packet::ipv6::Ipv6Packet;

    use super::*;

    #[test]
    fn advertisement_is_accepted_by_independent_parser() {
        let ip: Ipv6Addr = "2001:db8::9".parse().unwrap();
        for (is_router, flags, checksum) in [
            (false, OVERRIDE_FLAG, 0xf912),
            (true, ROUTER_FLAG | OVERRIDE_FLAG, 0x7912),
        ] {
            let frame = advertisement([2, 0, 0, 0, 0, 9], ip, is_router);
            let packet = Ipv6Packet::new(&frame[14..]).unwrap();
            assert_eq!((packet.get_hop_limit(), packet.get_source()), (255, ip));
            let icmp = Icmpv6Packet::new(packet.payload()).unwrap();
            assert_eq!(icmp.get_icmpv6_type(), Icmpv6Types::NeighborAdvert);
            assert_eq!(icmp.get_checksum(), checksum);
            let advert = NeighborAdvertPacket::new(packet.payload()).unwrap();
            assert_eq!(advert.get_target_addr(), ip);
            assert_eq!(advert.get_flags(), flags);
        }
    }
}
