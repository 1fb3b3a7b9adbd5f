//! Compares the desired and observed state to compute the address's health and the steps that add
//! or remove the address. Has no side effects.

use std::net::IpAddr;

use ipnetwork::IpNetwork;

use super::param::{AddressConfig, Broadcast};
use crate::net::{AddressInfo, LinkInfo, NetworkChange, NetworkSnapshot, NewAddress, broadcast_of};
use crate::ocf::OcfError;
use crate::terms::OcfExit;

/// Initial lifetime of a leased address, in seconds. It is long enough for the helper process to
/// start.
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
    config: &AddressConfig,
    snapshot: &NetworkSnapshot,
) -> Result<(AddressPlacement, Vec<NetworkChange>), OcfError> {
    let placement = find_placement(config, snapshot)?;
    let link = snapshot.link(placement.link);
    let label = kernel_label(config, link)?;
    let mut steps = Vec::new();
    if !link.up {
        steps.push(NetworkChange::LinkUp { link: link.index });
    }
    for old in snapshot.addresses.iter().filter(|a| a.ip == config.ip) {
        let on_loopback = snapshot
            .links
            .iter()
            .any(|l| l.index == old.link && l.loopback);
        if old.link == placement.link {
            if old.prefix == placement.prefix
                && label_matches(old, label.as_deref())
                && !old.dad_failed
            {
                return Ok((placement, steps));
            }
            steps.push(remove(old));
        } else if on_loopback && config.lvs_support {
            steps.push(remove(old));
        } else if !on_loopback && !config.is_link_local() {
            return Err(OcfError::new(
                OcfExit::ERROR,
                format!(
                    "address {} is already on interface {}; remove it there, or set nic={}",
                    config.ip,
                    snapshot.link(old.link).name,
                    snapshot.link(old.link).name,
                ),
            ));
        }
    }
    steps.push(NetworkChange::Add(NewAddress {
        link: placement.link,
        ip: config.ip,
        prefix: placement.prefix,
        label,
        broadcast: match config.broadcast {
            Broadcast::Given(broadcast) if config.ip.is_ipv4() => Some(broadcast),
            Broadcast::Computed => broadcast_of(config.ip, placement.prefix),
            Broadcast::Given(_) | Broadcast::None => None,
        },
        metric: None,
        preferred_s: config.preferred_s,
        valid_s: config.lease.then_some(INITIAL_LIFETIME_S),
        proto: config.proto,
        nodad: config.nodad,
        noprefixroute: config.noprefixroute,
    }));
    Ok((placement, steps))
}

/// Returns the steps that remove the address; none if it is absent. `promotes` returns whether a
/// link has `promote_secondaries` set.
pub(crate) fn stop(
    config: &AddressConfig,
    snapshot: &NetworkSnapshot,
    promotes: impl Fn(&LinkInfo) -> bool,
) -> Vec<NetworkChange> {
    let mut steps = Vec::new();
    for local in managed_instances(config, snapshot) {
        steps.push(remove(local));
        // Removing a primary IPv4 address also removes the secondaries of its subnet, unless
        // promote_secondaries is set. Add them back.
        if local.ip.is_ipv4() && !local.secondary && !promotes(snapshot.link(local.link)) {
            let secondaries = snapshot.addresses.iter().filter(|other| {
                other.link == local.link
                    && other.secondary
                    && other.prefix == local.prefix
                    && other.ip != local.ip
                    && subnet_contains(local.ip, local.prefix, other.ip)
            });
            steps.extend(secondaries.map(|other| NetworkChange::Add(restore(other))));
        }
        if config.lvs_support
            && let Some(lo) = snapshot.links.iter().find(|l| l.loopback)
        {
            steps.push(NetworkChange::Add(NewAddress {
                metric: None,
                link: lo.index,
                ip: config.ip,
                prefix: full_prefix(config.ip),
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
    config: &AddressConfig,
    snapshot: &NetworkSnapshot,
) -> Option<NewAddress> {
    let local = managed_instances(config, snapshot).next()?;
    Some(NewAddress {
        preferred_s: config.preferred_s,
        proto: config.proto,
        nodad: config.nodad,
        noprefixroute: config.noprefixroute,
        ..restore(local)
    })
}

/// Checks whether the address is present and working.
pub(crate) fn check(config: &AddressConfig, snapshot: &NetworkSnapshot) -> Health {
    let Some(local) = managed_instances(config, snapshot).next() else {
        return Health::NotRunning {
            reason: match &config.nic {
                Some(nic) if snapshot.find_link(nic).is_none() => {
                    format!("interface {nic} does not exist")
                }
                Some(nic) => format!("address {} is not on interface {nic}", config.ip),
                None => format!("address {} is on no interface", config.ip),
            },
        };
    };
    let link = snapshot.link(local.link);
    if local.dad_failed {
        return Health::Failed {
            reason: format!(
                "address {}: in use by another host (duplicate address detection failed)",
                config.ip
            ),
        };
    }
    if let Ok(Some(label)) = kernel_label(config, link)
        && local.label.as_deref() != Some(label.as_str())
    {
        return Health::Failed {
            reason: format!(
                "address {} has label '{}', not '{label}'",
                config.ip,
                local.label.as_deref().unwrap_or("")
            ),
        };
    }
    if config.check_link && !(link.up && link.carrier) {
        return Health::Failed {
            reason: describe_link_problem(link),
        };
    }
    Health::Running { link: link.index }
}

/// Ends the exit reason of a monitor whose interface has no carrier.
pub const NO_CARRIER_HINT: &str = "check cable and switch";

/// Describes why an interface cannot carry the address.
pub(crate) fn describe_link_problem(link: &LinkInfo) -> String {
    if link.up {
        format!(
            "interface {} has no link (state {}); {NO_CARRIER_HINT}",
            link.name, link.state
        )
    } else {
        format!(
            "interface {} is down; `ip link set {} up` brings it back",
            link.name, link.name
        )
    }
}

/// Returns the interface and prefix length for the address. Values that are not configured are
/// taken from the subnet or route that contains the address.
pub(crate) fn find_placement(
    config: &AddressConfig,
    snapshot: &NetworkSnapshot,
) -> Result<AddressPlacement, OcfError> {
    let nic = match &config.nic {
        None => None,
        Some(name) => Some(snapshot.find_link(name).ok_or_else(|| {
            OcfError::new(
                OcfExit::NOT_INSTALLED,
                format!("parameter nic: interface {name} does not exist on this node; `ip link` lists those that do"),
            )
        })?),
    };
    if let (Some(nic), Some(prefix)) = (nic, config.prefix) {
        return Ok(AddressPlacement {
            link: nic.index,
            prefix,
        });
    }
    let usable = |link: u32| match nic {
        Some(nic) => nic.index == link,
        None => snapshot
            .links
            .iter()
            .any(|l| l.index == link && !l.loopback),
    };
    let on_subnet = snapshot
        .addresses
        .iter()
        .filter(|a| a.ip != config.ip && a.prefix < full_prefix(a.ip))
        .map(|a| (a.link, a.ip, a.prefix));
    let routed = snapshot
        .routes
        .iter()
        .filter(|r| r.prefix > 0 && r.prefix < full_prefix(r.destination))
        .map(|r| (r.link, r.destination, r.prefix));
    let best = |candidates: &mut dyn Iterator<Item = (u32, IpAddr, u8)>| {
        candidates
            .filter(|(link, net, prefix)| {
                usable(*link) && subnet_contains(*net, *prefix, config.ip)
            })
            .max_by_key(|(link, _, prefix)| {
                let link = snapshot.link(*link);
                (
                    *prefix,
                    link.up && link.carrier,
                    std::cmp::Reverse(link.index),
                )
            })
    };
    let found = best(&mut { on_subnet }).or_else(|| best(&mut { routed }));
    // The address may already be present as the only one in its subnet.
    let present = managed_instances(config, snapshot).next();
    match (found, nic, present) {
        (Some((link, _, prefix)), _, _) => Ok(AddressPlacement {
            link,
            prefix: config.prefix.unwrap_or(prefix),
        }),
        (None, _, Some(local)) => Ok(AddressPlacement {
            link: local.link,
            prefix: config.prefix.unwrap_or(local.prefix),
        }),
        (None, Some(nic), None) => Ok(AddressPlacement {
            link: nic.index,
            prefix: full_prefix(config.ip),
        }),
        (None, None, None) => Err(OcfError::new(
            OcfExit::NOT_INSTALLED,
            format!(
                "parameter nic: missing, and no interface of this node has a subnet or route for {}; set nic (and cidr_netmask)",
                config.ip
            ),
        )),
    }
}

/// Returns the instances of the address that this resource manages: those on the configured
/// interface. If no interface is configured, returns the instances on all interfaces except
/// loopback.
fn managed_instances<'a>(
    config: &'a AddressConfig,
    snapshot: &'a NetworkSnapshot,
) -> impl Iterator<Item = &'a AddressInfo> {
    snapshot.addresses.iter().filter(|a| {
        a.ip == config.ip
            && snapshot.links.iter().any(|l| {
                l.index == a.link
                    && match &config.nic {
                        Some(nic) => l.has_name(nic),
                        None => !l.loopback,
                    }
            })
    })
}

fn kernel_label(config: &AddressConfig, link: &LinkInfo) -> Result<Option<String>, OcfError> {
    let Some(label) = &config.label else {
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
        metric: address.metric,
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
