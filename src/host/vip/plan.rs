//! Computes the steps that add or remove the address, and its health, from the desired and observed
//! state. Has no side effects.

use std::net::IpAddr;

use ipnetwork::IpNetwork;

use super::param::{AddressConfig, Broadcast};
use crate::net::{AddressInfo, LinkInfo, NetworkChange, NetworkSnapshot, NewAddress, broadcast_of};
use crate::ocf::OcfError;
use crate::terms::OcfExit;

/// Initial lifetime of a leased address, covering the holder's startup, in seconds.
const INITIAL_LIFETIME_S: u32 = 10;

/// The state of the address on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Health {
    Running {
        link: u32,
    },
    NotRunning {
        reason: String,
    },
    /// The address is present but not working.
    Failed {
        reason: String,
    },
}

/// Where the address belongs: link and prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AddressPlacement {
    pub(crate) link: u32,
    pub(crate) prefix: u8,
}

/// Returns the steps that add the address.
pub(crate) fn start(
    wanted: &AddressConfig,
    seen: &NetworkSnapshot,
) -> Result<(AddressPlacement, Vec<NetworkChange>), OcfError> {
    let home = find_placement(wanted, seen)?;
    let link = seen.link(home.link);
    let label = kernel_label(wanted, link)?;
    let mut steps = Vec::new();
    if !link.up {
        steps.push(NetworkChange::LinkUp { link: link.index });
    }
    for old in seen.addresses.iter().filter(|a| a.ip == wanted.ip) {
        let on_loopback = seen.links.iter().any(|l| l.index == old.link && l.loopback);
        if old.link == home.link {
            if old.prefix == home.prefix && label_matches(old, label.as_deref()) && !old.dad_failed
            {
                return Ok((home, steps));
            }
            steps.push(remove(old));
        } else if on_loopback && wanted.lvs_support {
            steps.push(remove(old));
        } else if !on_loopback {
            return Err(OcfError::new(
                OcfExit::ERROR,
                format!(
                    "address {} is already on interface {}; remove it there, or set nic={}",
                    wanted.ip,
                    seen.link(old.link).name,
                    seen.link(old.link).name,
                ),
            ));
        }
    }
    steps.push(NetworkChange::Add(NewAddress {
        link: home.link,
        ip: wanted.ip,
        prefix: home.prefix,
        label,
        broadcast: match wanted.broadcast {
            Broadcast::Given(broadcast) if wanted.ip.is_ipv4() => Some(broadcast),
            Broadcast::Computed => broadcast_of(wanted.ip, home.prefix),
            Broadcast::Given(_) | Broadcast::None => None,
        },
        preferred_s: wanted.preferred_s,
        valid_s: wanted.lease.then_some(INITIAL_LIFETIME_S),
        proto: wanted.proto,
        nodad: wanted.nodad,
        noprefixroute: wanted.noprefixroute,
    }));
    Ok((home, steps))
}

/// Returns the steps that remove the address; none if it is absent. `promotes` returns whether a
/// link has `promote_secondaries` set.
pub(crate) fn stop(
    wanted: &AddressConfig,
    seen: &NetworkSnapshot,
    promotes: impl Fn(&LinkInfo) -> bool,
) -> Vec<NetworkChange> {
    let mut steps = Vec::new();
    for here in managed_instances(wanted, seen) {
        steps.push(remove(here));
        // Removing a primary IPv4 address also removes the secondaries of its subnet, unless
        // promote_secondaries is set. Add them back.
        if here.ip.is_ipv4() && !here.secondary && !promotes(seen.link(here.link)) {
            let endangered = seen.addresses.iter().filter(|other| {
                other.link == here.link
                    && other.secondary
                    && other.prefix == here.prefix
                    && other.ip != here.ip
                    && subnet_contains(here.ip, here.prefix, other.ip)
            });
            steps.extend(endangered.map(|other| NetworkChange::Add(restore(other))));
        }
        if wanted.lvs_support
            && let Some(lo) = seen.links.iter().find(|l| l.loopback)
        {
            steps.push(NetworkChange::Add(NewAddress {
                link: lo.index,
                ip: wanted.ip,
                prefix: full_prefix(wanted.ip),
                label: None,
                broadcast: None,
                preferred_s: None,
                valid_s: None,
                proto: None,
                nodad: true,
                noprefixroute: false,
            }));
        }
    }
    steps
}

/// Returns the current address for a lease renewal, or `None` if it is absent.
pub(crate) fn address_to_renew(
    wanted: &AddressConfig,
    seen: &NetworkSnapshot,
) -> Option<NewAddress> {
    let here = managed_instances(wanted, seen).next()?;
    Some(NewAddress {
        preferred_s: wanted.preferred_s,
        proto: wanted.proto,
        nodad: wanted.nodad,
        noprefixroute: wanted.noprefixroute,
        ..restore(here)
    })
}

/// Checks whether the address is present and working.
pub(crate) fn check(wanted: &AddressConfig, seen: &NetworkSnapshot) -> Health {
    let Some(here) = managed_instances(wanted, seen).next() else {
        return Health::NotRunning {
            reason: match &wanted.nic {
                Some(nic) if seen.find_link(nic).is_none() => {
                    format!("interface {nic} does not exist")
                }
                Some(nic) => format!("address {} is not on interface {nic}", wanted.ip),
                None => format!("address {} is on no interface", wanted.ip),
            },
        };
    };
    let link = seen.link(here.link);
    if here.dad_failed {
        return Health::Failed {
            reason: format!(
                "address {}: in use by another host (duplicate address detection failed)",
                wanted.ip
            ),
        };
    }
    if let Ok(Some(label)) = kernel_label(wanted, link)
        && here.label.as_deref() != Some(label.as_str())
    {
        return Health::Failed {
            reason: format!(
                "address {} has label '{}', not '{label}'",
                wanted.ip,
                here.label.as_deref().unwrap_or("")
            ),
        };
    }
    if wanted.check_link && !(link.up && link.carrier) {
        return Health::Failed {
            reason: describe_link_problem(link),
        };
    }
    Health::Running { link: link.index }
}

/// Describes why an interface cannot carry the address.
pub(crate) fn describe_link_problem(link: &LinkInfo) -> String {
    if link.up {
        format!(
            "interface {} has no link (state {}); check cable and switch",
            link.name, link.state
        )
    } else {
        format!(
            "interface {} is down; `ip link set {} up` brings it back",
            link.name, link.name
        )
    }
}

/// Returns the interface and prefix for the address: the configured ones, or else those of the
/// subnet or route that contains it.
pub(crate) fn find_placement(
    wanted: &AddressConfig,
    seen: &NetworkSnapshot,
) -> Result<AddressPlacement, OcfError> {
    let nic = match &wanted.nic {
        None => None,
        Some(name) => Some(seen.find_link(name).ok_or_else(|| {
            OcfError::new(
                OcfExit::NOT_INSTALLED,
                format!("parameter nic: interface {name} does not exist on this node; `ip link` lists those that do"),
            )
        })?),
    };
    if let (Some(nic), Some(prefix)) = (nic, wanted.prefix) {
        return Ok(AddressPlacement {
            link: nic.index,
            prefix,
        });
    }
    let usable = |link: u32| match nic {
        Some(nic) => nic.index == link,
        None => seen.links.iter().any(|l| l.index == link && !l.loopback),
    };
    let on_subnet = seen
        .addresses
        .iter()
        .filter(|a| a.ip != wanted.ip && a.prefix < full_prefix(a.ip))
        .map(|a| (a.link, a.ip, a.prefix));
    let routed = seen
        .routes
        .iter()
        .filter(|r| r.prefix > 0 && r.prefix < full_prefix(r.destination))
        .map(|r| (r.link, r.destination, r.prefix));
    let best = |candidates: &mut dyn Iterator<Item = (u32, IpAddr, u8)>| {
        candidates
            .filter(|(link, net, prefix)| {
                usable(*link) && subnet_contains(*net, *prefix, wanted.ip)
            })
            .max_by_key(|(link, _, prefix)| {
                let link = seen.link(*link);
                (
                    *prefix,
                    link.up && link.carrier,
                    std::cmp::Reverse(link.index),
                )
            })
    };
    let found = best(&mut { on_subnet }).or_else(|| best(&mut { routed }));
    // The address may already be present as the only one in its subnet.
    let present = managed_instances(wanted, seen).next();
    match (found, nic, present) {
        (Some((link, _, prefix)), _, _) => Ok(AddressPlacement {
            link,
            prefix: wanted.prefix.unwrap_or(prefix),
        }),
        (None, _, Some(here)) => Ok(AddressPlacement {
            link: here.link,
            prefix: wanted.prefix.unwrap_or(here.prefix),
        }),
        (None, Some(nic), None) => Ok(AddressPlacement {
            link: nic.index,
            prefix: full_prefix(wanted.ip),
        }),
        (None, None, None) => Err(OcfError::new(
            OcfExit::NOT_INSTALLED,
            format!(
                "parameter nic: missing, and no interface of this node has a subnet or route for {}; set nic (and cidr_netmask)",
                wanted.ip
            ),
        )),
    }
}

/// Returns the managed instances of the address: on the configured interface, or else on any but
/// loopback.
fn managed_instances<'a>(
    wanted: &'a AddressConfig,
    seen: &'a NetworkSnapshot,
) -> impl Iterator<Item = &'a AddressInfo> {
    seen.addresses.iter().filter(|a| {
        a.ip == wanted.ip
            && seen.links.iter().any(|l| {
                l.index == a.link
                    && match &wanted.nic {
                        Some(nic) => l.has_name(nic),
                        None => !l.loopback,
                    }
            })
    })
}

fn kernel_label(wanted: &AddressConfig, link: &LinkInfo) -> Result<Option<String>, OcfError> {
    let Some(label) = &wanted.label else {
        return Ok(None);
    };
    let full = format!("{}:{label}", link.name);
    if full.len() > 15 {
        return Err(OcfError::new(
            OcfExit::INVALID_PARAM,
            format!(
                "parameter iflabel: '{full}' is longer than the 15 characters a label may have; shorten iflabel to {}",
                15usize.saturating_sub(link.name.len() + 1)
            ),
        ));
    }
    Ok(Some(full))
}

fn label_matches(address: &AddressInfo, label: Option<&str>) -> bool {
    label.is_none() || address.label.as_deref() == label
}

fn remove(address: &AddressInfo) -> NetworkChange {
    NetworkChange::Remove {
        link: address.link,
        ip: address.ip,
        prefix: address.prefix,
    }
}

fn restore(address: &AddressInfo) -> NewAddress {
    NewAddress {
        link: address.link,
        ip: address.ip,
        prefix: address.prefix,
        label: address.label.clone(),
        broadcast: address.broadcast,
        preferred_s: None,
        valid_s: None,
        proto: None,
        nodad: false,
        noprefixroute: false,
    }
}

fn full_prefix(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { 32 } else { 128 }
}

fn subnet_contains(net: IpAddr, prefix: u8, ip: IpAddr) -> bool {
    IpNetwork::new(net, prefix).is_ok_and(|subnet| subnet.contains(ip))
}

#[cfg(test)]
mod tests;
