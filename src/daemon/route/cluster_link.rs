//! Finds out whether this node's own network is down, which decides a two-node fence race.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use nix::ifaddrs::InterfaceAddress;
use nix::net::if_::InterfaceFlags;
use systole_host::net::{garp::PacketSocket, link::RouteNetlink};

use crate::cib::Cib;
use crate::node::two_node::ClusterLink;
use crate::xml::Element;

/// A hung driver blocks the kernel's response, and must not block the fencing.
const TIMEOUT: Duration = Duration::from_millis(500);

/// An address of this host.
#[derive(Debug)]
struct Address {
    interface: String,
    ip: IpAddr,
    /// The netmask, if it is an IPv4 address.
    mask: Option<Ipv4Addr>,
    has_carrier: bool,
}

impl Address {
    fn new(found: InterfaceAddress) -> Option<Self> {
        let address = found.address?;
        let v4 = address.as_sockaddr_in().map(|it| IpAddr::from(it.ip()));
        let v6 = address.as_sockaddr_in6().map(|it| it.ip());
        let v6 = v6.filter(|it| !it.is_unicast_link_local());
        Some(Self {
            // An IPv4 address may have a label such as `eth0:1`.
            interface: found.interface_name.split(':').next()?.to_owned(),
            ip: v4.or(v6.map(IpAddr::from))?,
            mask: (found.netmask).and_then(|it| Some(it.as_sockaddr_in()?.ip())),
            has_carrier: found.flags.contains(InterfaceFlags::IFF_RUNNING),
        })
    }

    fn is_in_subnet(&self, other: Ipv4Addr) -> bool {
        matches!((self.ip, self.mask), (IpAddr::V4(ip), Some(mask)) if ip & mask == other & mask)
    }
}

/// Returns the IPv4 addresses that the configuration's resources serve.
fn virtual_ips(cib: &Cib) -> Vec<Ipv4Addr> {
    let all = cib
        .section("resources")
        .into_iter()
        .flat_map(Element::descendants);
    let agents = all.filter(|it| matches!(it.get("type"), Some("IPaddr" | "IPaddr2")));
    let pairs = agents
        .flat_map(Element::descendants)
        .filter(|it| it.get("name") == Some("ip"));
    pairs
        .filter_map(|it| it.get("value")?.parse().ok())
        .collect()
}

/// Whether there are virtual IPs, and each belongs to an interface without a carrier. That tells a
/// failed switch from a direct cable to a dead peer.
fn can_serve_nobody(virtual_ips: &[Ipv4Addr], all: &[Address]) -> bool {
    let is_cut_off = |ip: &Ipv4Addr| {
        let mut hosting = all.iter().filter(|it| it.is_in_subnet(*ip)).peekable();
        hosting.peek().is_some() && hosting.all(|it| !it.has_carrier)
    };
    !virtual_ips.is_empty() && virtual_ips.iter().all(is_cut_off)
}

/// Returns the state of the interfaces that have this node's addresses.
pub(super) async fn read(own: &[SocketAddr], cib: &Cib) -> ClusterLink {
    let list = || nix::ifaddrs::getifaddrs().map(|all| all.filter_map(Address::new).collect());
    let found = tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(list)).await;
    let Ok(Ok(Ok::<Vec<Address>, _>(all))) = found else {
        return ClusterLink::Up;
    };
    let own: Vec<IpAddr> = own.iter().map(SocketAddr::ip).collect();
    let link = classify(&own, &all);
    if link != ClusterLink::Up {
        tracing::warn!(
            "this node's cluster network is down: it has no carrier or no address; check the cable and `ip address`"
        );
        if can_serve_nobody(&virtual_ips(cib), &all) {
            return ClusterLink::Useless;
        }
    } else if let Some(gateway) = silent_gateway().await {
        tracing::warn!(
            "the default gateway {gateway} does not respond, so the peer may fence first"
        );
        return ClusterLink::DownForClients;
    }
    link
}

/// Returns the IPv4 default gateway if it does not answer ARP, which no firewall filters.
async fn silent_gateway() -> Option<Ipv4Addr> {
    let routes = tokio::fs::read_to_string("/proc/net/route").await.ok()?;
    let (interface, gateway) = default_gateway(&routes)?;
    let netlink = RouteNetlink::connect().ok()?;
    let network = tokio::time::timeout(TIMEOUT, netlink.snapshot(None))
        .await
        .ok()?
        .ok()?;
    let link = network
        .links
        .into_iter()
        .find(|it| it.name == interface && it.is_ethernet())?;
    let ask = move || PacketSocket::open(&link).and_then(|mut it| it.who_has(gateway));
    let answer = tokio::task::spawn_blocking(ask).await.ok()?.ok()?;
    answer.is_none().then_some(gateway)
}

/// Returns the interface and gateway of the first default route in the text of `/proc/net/route`.
fn default_gateway(routes: &str) -> Option<(&str, Ipv4Addr)> {
    routes.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [interface, "00000000", gateway, _, _, _, _, "00000000", ..] = fields[..] else {
            return None;
        };
        let gateway = u32::from_str_radix(gateway, 16)
            .ok()
            .filter(|it| *it != 0)?;
        Some((interface, Ipv4Addr::from(gateway.to_ne_bytes())))
    })
}

fn classify(own: &[IpAddr], all: &[Address]) -> ClusterLink {
    let (present, others): (Vec<_>, Vec<_>) = all.iter().partition(|it| own.contains(&it.ip));
    // These need not be listed, so their absence proves nothing.
    let is_unlisted = |ip: &IpAddr| match ip {
        IpAddr::V4(ip) => ip.is_loopback(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let is_shared = |own: &&Address| {
        let mut siblings = others.iter().filter(|it| it.interface == own.interface);
        siblings.any(|it| it.ip.is_ipv4() == own.ip.is_ipv4())
    };
    if own.iter().any(is_unlisted) || present.iter().any(|it| it.has_carrier) {
        ClusterLink::Up
    } else if present.iter().any(is_shared) {
        ClusterLink::DownForClients
    } else {
        ClusterLink::Down
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_cable_is_told_from_the_clients_network() {
        let address = |ip: &str, has_carrier| Address {
            interface: ip.into(),
            ip: ip.parse().unwrap(),
            mask: Some(Ipv4Addr::new(255, 255, 255, 0)),
            has_carrier,
        };
        let all = [address("10.0.0.1", false), address("10.1.0.1", true)];
        let serves_nobody = |ips: &[&str]| {
            can_serve_nobody(
                &Vec::from_iter(ips.iter().map(|it| it.parse().unwrap())),
                &all,
            )
        };
        assert!(serves_nobody(&["10.0.0.9"]));
        for ips in [
            &[][..],
            &["10.1.0.9"],
            &["10.0.0.9", "10.1.0.9"],
            &["10.2.0.9"],
        ] {
            assert!(!serves_nobody(ips), "{ips:?}");
        }
    }

    #[test]
    fn link_is_down_only_if_no_cluster_address_has_a_carrier() {
        // A `!` marks an interface without a carrier.
        for (own, all, expected) in [
            ("10.0.0.1", "a=10.0.0.1 b!=10.1.0.1", ClusterLink::Up),
            (
                "10.0.0.1 10.1.0.1",
                "a!=10.0.0.1 b=10.1.0.1",
                ClusterLink::Up,
            ),
            ("127.0.0.2", "lo=127.0.0.1", ClusterLink::Up),
            (
                "10.0.0.1",
                "a!=10.0.0.1 b=10.1.0.1 b=10.1.0.9",
                ClusterLink::Down,
            ),
            ("10.0.0.1", "a!=10.0.0.1 a!=fd00::1", ClusterLink::Down),
            ("10.0.0.1", "lo=127.0.0.1", ClusterLink::Down),
            (
                "10.0.0.1",
                "a!=10.0.0.1 a!=10.0.0.9",
                ClusterLink::DownForClients,
            ),
        ] {
            let own: Vec<IpAddr> = own.split(' ').map(|it| it.parse().unwrap()).collect();
            let addresses = all.split(' ').filter_map(|it| it.split_once('='));
            let addresses = addresses.map(|(interface, ip)| Address {
                interface: interface.into(),
                ip: ip.parse().unwrap(),
                mask: None,
                has_carrier: !interface.ends_with('!'),
            });
            assert_eq!(
                classify(&own, &Vec::from_iter(addresses)),
                expected,
                "{all}"
            );
        }
    }
}
