//! Generates the notifier resources. On each host, they report the state of each instance and sync
//! group to notification scripts and FIFOs.

use std::collections::{BTreeMap, BTreeSet};

use crate::import::draft::ImportBuilder;
use crate::import::handover::HeldAddress;
use crate::import::keepalived::model::HostConfig;
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::value_text;

use super::params::{Params, format_per_host};
use super::{FailoverUnit, alert, check, operations, unique_id, vip};

/// The resources that were generated for a failover unit.
pub(super) struct UnitResources<'a> {
    /// The top-level resource.
    pub(super) name: &'a str,
    /// The primitives in start order.
    pub(super) primitives: &'a [String],
    /// The addresses that already belong to other failover units. This unit does not hold them,
    /// even if its instances list them.
    pub(super) foreign: &'a BTreeSet<HeldAddress>,
    /// The primitives that are lists of addresses.
    pub(super) lists: &'a BTreeSet<String>,
}

/// An instance or sync group that has scripts or a FIFO on at least one host.
struct Subject<'m> {
    at: &'m SourceLocation,
    name: &'m str,
    /// Each host's scripts and their arguments.
    per_host: BTreeMap<&'m str, Params>,
}

/// Returns the unit's instances and sync group, omitting those without a notification script or
/// FIFO.
fn subjects<'m>(unit: &FailoverUnit<'m>) -> Vec<Subject<'m>> {
    let mut subjects = Vec::new();
    for router in &unit.routers {
        let mut per_host = BTreeMap::new();
        for (host, instance) in router.per_host.iter().copied() {
            let mut params = alert::script_params(host, &instance.notify);
            if !params.is_empty() {
                params.push(("instance", instance.name.clone()));
                if params
                    .iter()
                    .any(|(key, _)| matches!(*key, "on_any" | "fifo"))
                {
                    params.push(("priority", instance.priority.1.to_string()));
                }
                per_host.insert(host.name.as_str(), params);
            }
        }
        let first = router.first();
        subjects.push(Subject {
            at: &first.at,
            name: &first.name,
            per_host,
        });
    }
    if unit.kind == "GROUP" {
        let mut per_host = BTreeMap::new();
        for (host, _, notify) in unit.per_host.iter().copied() {
            let mut params = alert::script_params(host, notify);
            if !params.is_empty() {
                params.push(("instance", unit.name.to_owned()));
                params.push(("kind", unit.kind.to_owned()));
                per_host.insert(host.name.as_str(), params);
            }
        }
        subjects.push(Subject {
            at: unit.at,
            name: unit.name,
            per_host,
        });
    }
    subjects.retain(|subject| !subject.per_host.is_empty());
    subjects
}

/// Returns the parameters that let the agent see whether `host` is the master.
fn master_params(
    unit: &FailoverUnit<'_>,
    resources: &UnitResources<'_>,
    host: &HostConfig,
) -> Params {
    let mut seen = BTreeSet::new();
    let mut addresses = Vec::new();
    let mut route_count = 0;
    for router in &unit.routers {
        route_count += usize::from(vip::routes_resource_body(router).is_some());
        for (held, definitions) in vip::distinct_addresses(router) {
            if resources.foreign.contains(&held) || !seen.insert(held.clone()) {
                continue;
            }
            // The interface matters: a director may also have the address on `lo`.
            let own = definitions.iter().find(|(it, ..)| it.name == host.name);
            let (_, instance, address) = *own.unwrap_or(&definitions[0]);
            addresses.push(match address.dev.as_ref().or(instance.nic.as_ref()) {
                Some(nic) => format!("{}%{nic}", held.ip),
                None => held.ip.to_string(),
            });
        }
    }
    // The addresses are followed by the route resources. A unit with neither addresses nor routes
    // has a single dummy resource instead.
    let agent = if route_count == 0 { "Dummy" } else { "routes" };
    let holders = if addresses.is_empty() {
        0
    } else {
        resources.primitives.len() - route_count
    };
    let others = resources.primitives.iter().skip(holders);
    if resources.primitives[..holders]
        .iter()
        .all(|it| resources.lists.contains(it))
    {
        // A list starts as a whole, and the agent is too slow for all of it.
        addresses = addresses
            .iter()
            .rev()
            .step_by(1 + addresses.len() / 16)
            .cloned()
            .collect();
    }
    let files: Vec<String> = others
        .map(|id| format!("systole-{agent}-{id}.state"))
        .collect();
    let namespace = host.globals.namespace.clone();
    let start_file = match resources.primitives.first() {
        Some(id) if resources.lists.contains(id) => format!("systole-IPaddr2/list-{id}.started"),
        // `IPaddr2` creates this file for an address that it watches.
        Some(id) if !addresses.is_empty() => {
            let namespace = namespace.as_deref().unwrap_or_default();
            format!("systole-IPaddr2/watched@{namespace}/{id}")
        }
        _ => files.first().cloned().unwrap_or_default(),
    };
    let mut params = vec![
        ("addresses", addresses.join(" ")),
        ("state_files", files.join(" ")),
        ("start_file", start_file),
    ];
    params.retain(|(_, value)| !value.is_empty());
    params.extend(namespace.map(|name| ("network_namespace", name)));
    params
}

/// Formats a parameter set for each condition that bans the unit from a host.
fn format_fault_rules(unit: &FailoverUnit<'_>) -> String {
    let mut seen = BTreeSet::new();
    let mut faults: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (host, track) in unit.tracks() {
        // If a host tracks a check several times, only the first entry applies, as in the location
        // rules.
        if !seen.insert((host, &track.check)) {
            continue;
        }
        for (_, rule) in check::rules(track) {
            if let Some(condition) = rule.strip_prefix("-inf: ") {
                faults.entry(condition.to_owned()).or_default().insert(host);
            }
        }
    }
    let mut text = String::new();
    for (condition, hosts) in faults {
        if hosts.len() == unit.hosts().len() {
            text.push_str(&format!(" params rule {condition} fault=true"));
            continue;
        }
        for host in hosts {
            let host = value_text(host);
            text.push_str(&format!(
                " params rule {condition} and #uname eq {host} fault=true"
            ));
        }
    }
    text
}

/// Generates a notifier clone for each subject of a unit, that is, each instance or sync group that
/// has a notification script or FIFO. Returns the names of the clones.
pub(super) fn write(
    unit: &FailoverUnit<'_>,
    resources: &UnitResources<'_>,
    hosts: &[HostConfig],
    builder: &mut ImportBuilder,
) -> Result<Vec<String>, BlockSyntaxError> {
    let on_hosts = unit.hosts();
    let mut clones = Vec::new();
    for subject in subjects(unit) {
        let mut per_host = Vec::new();
        for host in hosts {
            let name = host.name.as_str();
            if on_hosts.contains(&name) {
                let mut params = master_params(unit, resources, host);
                params.extend(subject.per_host.get(name).cloned().unwrap_or_default());
                per_host.push((name, params));
            }
        }
        let body = format!(
            "ocf:systole:notify {}{} {}",
            format_per_host(&per_host),
            format_fault_rules(unit),
            operations(Some(1))
        );
        let id = unique_id(&format!("notify-{}", subject.name), builder);
        let clone =
            check::write_resource_on_hosts(subject.at, &id, &body, &on_hosts, hosts, builder)?;
        // The first state is reported before the addresses start, and the last after they stop.
        let top = resources.name;
        let order = unique_id(&format!("{id}-before-{top}"), builder);
        let line = format!("order {order} Optional: {clone} {top}");
        builder.add_statement(subject.at, &line)?;
        clones.push(clone);
    }
    Ok(clones)
}
