//! The interfaces that a speaker depends on, and whether they are usable.

use std::net::UdpSocket;

use super::param::VrrpParams;
use super::socket::source_address;
use crate::net::{LinkInfo, NetworkSnapshot};

/// Returns the speaker's interface, if it and the interfaces of all tracked addresses are up.
///
/// # Errors
/// Describes the first interface that is missing or down.
pub(super) fn check_links<'a>(
    param: &VrrpParams,
    snapshot: &'a NetworkSnapshot,
) -> Result<&'a LinkInfo, String> {
    let name = match param.interface.as_str() {
        "" => &interface_to_peer(param, snapshot)
            .ok_or("no route leads to the first peer; add one, or set interface")?,
        name => name,
    };
    let untracked = snapshot.find_link(name).filter(|_| !param.tracks_interface);
    let link = untracked.map_or_else(|| check_link(name, snapshot), Ok)?;
    for address in param.all_addresses() {
        if let Some(dev) = &address.dev
            && dev != name
            && (address.is_tracked || snapshot.find_link(dev).is_none())
        {
            check_link(dev, snapshot)?;
        }
    }
    Ok(link)
}

fn check_link<'a>(name: &str, snapshot: &'a NetworkSnapshot) -> Result<&'a LinkInfo, String> {
    match snapshot.find_link(name) {
        None => Err(format!("interface {name} does not exist")),
        Some(link) if !link.up => Err(format!(
            "interface {name} is down; `ip link set {name} up` brings it back"
        )),
        Some(link) if !link.carrier => Err(format!(
            "interface {name} has no link (state {}); check cable and switch",
            link.state
        )),
        Some(link) => Ok(link),
    }
}

/// Returns the interface that leads to the first unicast peer.
fn interface_to_peer(param: &VrrpParams, snapshot: &NetworkSnapshot) -> Option<String> {
    // Connecting a UDP socket sends nothing.
    let socket = UdpSocket::bind(if param.is_v4 { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    let mut peers = param
        .peers
        .iter()
        .filter(|ip| snapshot.addresses.iter().all(|it| it.ip != **ip));
    socket.connect((*peers.next()?, 9)).ok()?;
    let own = socket.local_addr().ok()?.ip();
    let address = snapshot.addresses.iter().find(|it| it.ip == own)?;
    Some(snapshot.link(address.link).name.clone())
}

/// Returns the fault of an interface that has no source address for adverts.
pub(super) fn no_source_fault(param: &VrrpParams) -> String {
    let name = &param.interface;
    let kind = if param.is_v4 {
        "IPv4"
    } else {
        "link-local IPv6"
    };
    format!("interface {name} has no {kind} address to send adverts from; add one, or set source")
}

/// Returns the link fault that would keep a new speaker out of the election, if any.
pub(super) fn find_fault(param: &VrrpParams, snapshot: &NetworkSnapshot) -> Option<String> {
    match check_links(param, snapshot) {
        Ok(link) => source_address(param, link, &snapshot.addresses)
            .is_none()
            .then(|| no_source_fault(param)),
        Err(fault) => Some(fault),
    }
}

#[cfg(test)]
mod tests {
    use super::super::param::parse_params;
    use super::*;

    #[test]
    fn interfaces_of_addresses_are_tracked() {
        let link = |index, name: &str, carrier| LinkInfo {
            index,
            name: name.to_owned(),
            up: true,
            carrier,
            ..LinkInfo::default()
        };
        let snapshot = NetworkSnapshot {
            links: vec![link(2, "eth0", true), link(3, "eth1", false)],
            ..NetworkSnapshot::default()
        };
        let fault = |addresses: &str| {
            let env = [
                ("interface", "eth0"),
                ("vrid", "1"),
                ("addresses", addresses),
            ]
            .map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()));
            find_fault(&parse_params(&env.into()).unwrap(), &snapshot).unwrap()
        };
        assert!(fault("10.0.0.1 dev eth1").contains("eth1 has no link"));
        assert!(fault("10.0.0.1 dev eth2 no_track").contains("eth2 does not exist"));
        assert!(fault("10.0.0.1 no_track dev eth1").contains("eth0 has no IPv4 address"));
    }
}
