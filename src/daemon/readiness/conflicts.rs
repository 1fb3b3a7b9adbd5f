//! Finds other hosts that answer for a managed IPv4 address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use systole_admin::analysis::readiness::Candidate;
use systole_cluster::readiness::{Fault, FaultKind};
use systole_host::net::garp::{PacketSocket, mac_text};
use systole_host::net::{AddressInfo, NetworkSnapshot, link::RouteNetlink};
use systole_host::vip::list::ips_of;

use crate::clock::Mono;

/// How long answers are awaited.
const LISTEN_MS: u64 = 200;

fn v4(ip: IpAddr) -> Option<Ipv4Addr> {
    match ip {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    }
}

/// Returns a fault for each of these resources whose address another host has. Blocks the thread.
pub(super) async fn find(resources: &[&Candidate]) -> Vec<Fault> {
    let addresses = resources
        .iter()
        .filter(|it| it.is_address() && !it.is_clone)
        .flat_map(|it| {
            let ips = ips_of(&it.agent, &it.params).into_iter().filter_map(v4);
            ips.map(|ip| (ip, it.id.as_str()))
        });
    let addresses = BTreeMap::from_iter(addresses);
    if addresses.is_empty() {
        return Vec::new();
    }
    let Ok(netlink) = RouteNetlink::connect() else {
        return Vec::new();
    };
    let network = netlink.snapshot(None).await.unwrap_or_default();
    let is_own = |it: &&AddressInfo| v4(it.ip).is_some_and(|ip| !addresses.contains_key(&ip));
    let mut faults = BTreeSet::new();
    for own in network.addresses.iter().filter(is_own) {
        for (ip, mac) in answers(&network, own, addresses.keys()).unwrap_or_default() {
            let cause = format!("another host ({mac}) answers for its address {ip}");
            faults.insert(Fault::new(FaultKind::Conflict, addresses[&ip], &cause));
        }
    }
    faults.into_iter().collect()
}

/// Probes the addresses that are in the subnet of one of this host's own.
fn answers<'a>(
    network: &NetworkSnapshot,
    own: &AddressInfo,
    addresses: impl Iterator<Item = &'a Ipv4Addr>,
) -> Option<Vec<(Ipv4Addr, String)>> {
    let (link, own_ip) = (network.link(own.link), v4(own.ip)?);
    let is_near =
        |ip: &&Ipv4Addr| (ip.to_bits() ^ own_ip.to_bits()).leading_zeros() >= own.prefix.into();
    let wanted = BTreeSet::from_iter(addresses.filter(is_near).copied());
    if wanted.is_empty() || !link.is_ethernet() {
        return None;
    }
    let mut socket = PacketSocket::listen(link).ok()?;
    for ip in wanted.iter().chain([&own_ip]) {
        socket.send_probe(*ip).ok()?;
    }
    let (until, mut found) = (Mono::now().plus(LISTEN_MS), BTreeMap::new());
    while Mono::now() < until {
        let Some((mac, ip)) = socket.receive_sender() else {
            continue;
        };
        if network.links.iter().any(|it| it.mac == mac) {
            continue;
        }
        // Clouds and overlays answer for every address, so their answers say nothing.
        if ip == own_ip {
            return None;
        }
        found.extend(wanted.contains(&ip).then(|| (ip, mac_text(&mac))));
    }
    Some(found.into_iter().collect())
}
