//! Matches the VRRP instances of different hosts that form one virtual router, sharing the same
//! floating addresses.
//!
//! ```text
//! lb1: VI_1 VI_2          Router VI_1 [lb1 VI_1, lb2 VI_A]
//! lb2: VI_A VI_2     ->   Router VI_2 [lb1 VI_2, lb2 VI_2]
//! ```

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::model::{HostConfig, Instance, SyncGroup};

/// A virtual router with its instance definition on each host.
#[derive(Debug)]
pub(super) struct Router<'m> {
    pub(super) per_host: Vec<(&'m HostConfig, &'m Instance)>,
}

/// A sync group: routers that always run on the same host.
#[derive(Debug)]
pub(super) struct MergedSyncGroup<'m> {
    /// Indexes into the list of routers.
    pub(super) members: Vec<usize>,
    pub(super) per_host: Vec<(&'m HostConfig, &'m SyncGroup)>,
}

impl<'m> Router<'m> {
    /// Returns the definition from the first host that has one.
    pub(super) fn first(&self) -> &'m Instance {
        self.per_host[0].1
    }

    pub(super) fn instance_on(&self, host: &str) -> Option<&'m Instance> {
        let side = self.per_host.iter().find(|(known, _)| known.name == host);
        side.map(|(_, instance)| *instance)
    }
}

/// Merges the instances of all hosts into routers.
pub(super) fn merge_routers(hosts: &[HostConfig]) -> Vec<Router<'_>> {
    let mut routers: Vec<Router<'_>> = Vec::new();
    for host in hosts {
        let mut rest: Vec<&Instance> = host.instances.iter().collect();
        // Match by name first, regardless of position; then match the rest by router id.
        for same in [matches_by_name, matches_by_router_id] {
            rest.retain(|instance| {
                let is_match = |router: &&mut Router<'_>| {
                    router.instance_on(&host.name).is_none()
                        && router
                            .per_host
                            .iter()
                            .any(|(_, known)| same(known, instance))
                };
                let found = routers.iter_mut().find(is_match);
                let is_new = found.is_none();
                if let Some(router) = found {
                    router.per_host.push((host, instance));
                }
                is_new
            });
        }
        let new = rest.into_iter().map(|instance| Router {
            per_host: vec![(host, instance)],
        });
        routers.extend(new);
    }
    routers
}

/// Matches instances by name, unless both their router ids and their addresses differ. The
/// exception is needed because, in some active/active pairs, each host names its own primary
/// instance VI_1.
fn matches_by_name(a: &Instance, b: &Instance) -> bool {
    let other_id = a.router_id.is_some() && b.router_id.is_some() && a.router_id != b.router_id;
    let both = !a.addresses.is_empty() && !b.addresses.is_empty();
    a.name == b.name && !(other_id && both && !share_address(a, b))
}

/// Matches instances by router id. An id is unique only within one IP version and one network. Two
/// instances are on the same network if they share an interface name or an address.
fn matches_by_router_id(a: &Instance, b: &Instance) -> bool {
    a.router_id.is_some()
        && a.router_id == b.router_id
        && is_ipv6(a) == is_ipv6(b)
        && (a.nic == b.nic || share_address(a, b))
}

fn is_ipv6(instance: &Instance) -> bool {
    let first = instance.addresses.first();
    first.is_some_and(|address| address.ip.is_ipv6())
}

fn share_address(a: &Instance, b: &Instance) -> bool {
    let addresses_of =
        |it: &Instance| -> BTreeSet<IpAddr> { it.addresses.iter().map(|a| a.ip).collect() };
    !addresses_of(a).is_disjoint(&addresses_of(b))
}

/// Merges the sync groups of all hosts that have the same name or a common member.
pub(super) fn merge_sync_groups<'m>(
    hosts: &'m [HostConfig],
    routers: &[Router<'m>],
) -> Vec<MergedSyncGroup<'m>> {
    let mut found: Vec<MergedSyncGroup<'m>> = Vec::new();
    for host in hosts {
        for group in &host.groups {
            let router_index = |name: &String| {
                let is_match = |router: &Router<'_>| {
                    let instance = router.instance_on(&host.name);
                    instance.is_some_and(|it| it.name == *name)
                };
                routers.iter().position(is_match)
            };
            let members: Vec<usize> = group.members.iter().filter_map(router_index).collect();
            let same = found.iter().position(|known| {
                known.members.iter().any(|at| members.contains(at))
                    || known.per_host.iter().any(|(_, it)| it.name == group.name)
            });
            let at = same.unwrap_or_else(|| {
                found.push(MergedSyncGroup {
                    members: Vec::new(),
                    per_host: Vec::new(),
                });
                found.len() - 1
            });
            let taken = |member: &usize| found.iter().any(|known| known.members.contains(member));
            let new: Vec<usize> = members.into_iter().filter(|it| !taken(it)).collect();
            found[at].members.extend(new);
            found[at].per_host.push((host, group));
        }
    }
    found.retain(|group| !group.members.is_empty());
    found
}
