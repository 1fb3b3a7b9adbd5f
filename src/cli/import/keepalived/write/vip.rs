//! Generates the address and route resources of a failover unit when no host runs keepalived any
//! more.

use std::collections::BTreeSet;

use crate::import::draft::ImportBuilder;
use crate::import::handover::HeldAddress;
use crate::import::keepalived::merge::Router;
use crate::import::keepalived::model::{Address, HostConfig, Instance, RouteOrRule};
use crate::import::note::{BlockSyntaxError, SourceLocation};

use super::ids::ResourceIds;
use super::params::{Params, format_per_host};
use super::{FailoverUnit, address_list, operations, placement, unique_id};

/// Makes failures expire, because keepalived users do not expect to clean them up manually.
const FAILURE_TIMEOUT: &str = "failure-timeout=30s";

const ADDRESS_AGENT: &str = "ocf:systole:IPaddr2";
/// Each member of an ordered group delays the next by two CIB writes. Small groups stay ordered,
/// because operators append services to them.
const MAX_ORDERED_ADDRESSES: usize = 8;

/// A primitive of a failover unit.
struct Part<'m> {
    at: &'m SourceLocation,
    id: String,
    body: String,
    /// The address's position in the existing configuration, if it is already configured.
    position: Option<usize>,
}

/// Generates the resources of a failover unit. Returns the top-level resource name and the
/// primitives' names.
pub(super) fn write_vip_resources(
    unit: &FailoverUnit<'_>,
    written: &mut BTreeSet<HeldAddress>,
    ids: &mut ResourceIds,
    builder: &mut ImportBuilder,
) -> Result<(String, Vec<String>), BlockSyntaxError> {
    let name = unique_id(unit.name, builder);
    let mut parts = unit_parts(unit, &name, written, ids, builder)?;
    let meta = format!(
        "meta resource-stickiness={} {FAILURE_TIMEOUT}",
        placement::stickiness(unit, builder)
    );
    // Keep the ids from an earlier import: an existing group stays a group, and a new group is
    // named `NAME-group` if a primitive already has the id `NAME`.
    let previous = &builder.previous;
    let other_name = unique_id(&format!("{name}-group"), builder);
    let is_primitive = ids.is_reserved(&name) || previous.primitive(&name).is_some();
    let group = match is_primitive || previous.is_collective(&other_name) {
        true => other_name,
        false => name.clone(),
    };
    if let [part] = parts.as_mut_slice()
        && !previous.is_collective(&group)
        // Operators append services to the group of an instance with several addresses.
        && !ids.lists.contains(&part.id)
    {
        if part.position.is_none() && !ids.is_reserved(&name) {
            part.id = name;
        }
        let Part { at, id, body, .. } = part;
        builder.add_statement(at, &format!("primitive {id} {body} {meta}"))?;
        return Ok((id.clone(), vec![id.clone()]));
    }
    // Keep manually added members in the group, so that they still move with the addresses.
    let added = previous.added_members.iter().filter(|(of, _)| *of == group);
    let added: String = added.map(|(_, id)| format!(" {id}")).collect();
    for Part { at, id, body, .. } in &parts {
        builder.add_statement(at, &format!("primitive {id} {body}"))?;
    }
    let addresses = parts
        .iter()
        .take_while(|part| part.body.starts_with(ADDRESS_AGENT) || ids.lists.contains(&part.id))
        .count();
    let members: Vec<String> = parts.into_iter().map(|part| part.id).collect();
    let line = format!("group {group} {}{added} {meta}", members.join(" "));
    if addresses <= MAX_ORDERED_ADDRESSES {
        builder.add_statement(unit.at, &line)?;
        return Ok((group, members));
    }
    builder.add_statement(unit.at, &format!("{line} ordered=false"))?;
    let text = format!(
        "{group}, an unordered group, so that its {addresses} addresses start at once; a resource \
         that you add to it needs an order constraint"
    );
    builder.note_converted(unit.at, unit.name, text);
    let (addresses, others) = (
        members[..addresses].join(" "),
        members[addresses..].join(" ") + &added,
    );
    if !others.is_empty() {
        let line = format!("order {group}-addresses-first Mandatory: ( {addresses} ) {others}");
        builder.add_statement(unit.at, &line)?;
    }
    Ok((group, members))
}

/// Returns the primitives of a failover unit in start order. New addresses come after the existing
/// ones, because starting a group member restarts all later members.
fn unit_parts<'m>(
    unit: &FailoverUnit<'m>,
    name: &str,
    written: &mut BTreeSet<HeldAddress>,
    ids: &mut ResourceIds,
    builder: &mut ImportBuilder,
) -> Result<Vec<Part<'m>>, BlockSyntaxError> {
    let (mut parts, mut routes) = (Vec::new(), Vec::new());
    for router in &unit.routers {
        let base = match unit.routers.len() {
            1 => name.to_owned(),
            _ => unique_id(&format!("{name}-{}", router.first().name), builder),
        };
        let mut own = Vec::new();
        for (address, per_host) in distinct_addresses(router) {
            let at = &per_host[0].2.at;
            if !written.insert(address.clone()) {
                let text = "another instance already has this address, and two hosts must not hold it at \
                     the same time";
                builder.note_no_equivalent(at, address.ip.to_string(), text);
                continue;
            }
            note_partial_address(router, &per_host, builder);
            own.push((address, per_host));
        }
        let list = address_list::extract(&mut own, router, &base, ids, builder)?;
        parts.extend(list.map(|it| Part {
            at: &router.first().at,
            id: it.id,
            body: it.body,
            position: it.position,
        }));
        for (address, per_host) in own {
            let at = &per_host[0].2.at;
            let params: Vec<(&str, Params)> = per_host
                .iter()
                .map(|(host, it, address)| (host.name.as_str(), vip_params(address, it, host)))
                .collect();
            let interval_s = (!per_host.iter().any(|(.., address)| address.no_track)).then_some(10);
            let body = format!(
                "{ADDRESS_AGENT} {} {}",
                format_per_host(&params),
                operations(interval_s)
            );
            let (position, id) = ids.retained(&address).unzip();
            parts.push(Part {
                at,
                id: id.unwrap_or_else(|| ids.allocate(&base, "ip", builder)),
                body,
                position,
            });
        }
        routes.extend(routes_resource_body(router).map(|(at, body)| Part {
            at,
            id: format!("{base}-routes"),
            body,
            position: None,
        }));
    }
    parts.sort_by_key(|part| part.position.unwrap_or(usize::MAX));
    parts.extend(routes);
    if parts.is_empty() {
        let text = format!(
            "{name}, a dummy resource: the instance has no address, so only its placement matters"
        );
        builder.note_converted(unit.at, unit.name, text);
        parts.push(Part {
            at: unit.at,
            id: format!("{name}-place"),
            body: "ocf:systole:Dummy op monitor interval=10s timeout=20s".to_owned(),
            position: None,
        });
    }
    Ok(parts)
}

/// The hosts whose files define an address.
pub(super) type AddressDefinitions<'m> = Vec<(&'m HostConfig, &'m Instance, &'m Address)>;

/// Returns the distinct addresses of a router.
pub(super) fn distinct_addresses<'m>(
    router: &Router<'m>,
) -> Vec<(HeldAddress, AddressDefinitions<'m>)> {
    let mut found: Vec<(HeldAddress, AddressDefinitions<'m>)> = Vec::new();
    for (host, instance) in router.per_host.iter().copied() {
        for address in &instance.addresses {
            // Match addresses across hosts by IP and order of appearance, not by interface name,
            // which may differ between hosts. Order matters for a link-local address on several
            // interfaces.
            let same = found.iter_mut().find(|(known, per_host)| {
                known.ip == address.ip && per_host.iter().all(|(it, ..)| it.name != host.name)
            });
            let nic = address.dev.as_deref().or(instance.nic.as_deref());
            let held = HeldAddress::new(address.ip, nic, host.globals.namespace.as_deref());
            match same {
                Some((_, per_host)) => per_host.push((host, instance, address)),
                None => found.push((held, vec![(host, instance, address)])),
            }
        }
    }
    found
}

/// Reports that an address defined on only some of an instance's hosts will also run on the others.
fn note_partial_address(
    router: &Router<'_>,
    per_host: &AddressDefinitions<'_>,
    builder: &mut ImportBuilder,
) {
    let has = |name: &str| per_host.iter().any(|(host, ..)| host.name == name);
    let without = router.per_host.iter().map(|(host, _)| host.name.as_str());
    let without: Vec<&str> = without.filter(|name| !has(name)).collect();
    if !without.is_empty() {
        let text = format!(
            "an instance's addresses move together, so this address can also run on {}, whose \
             keepalived.conf does not define it",
            without.join(", ")
        );
        let address = per_host[0].2;
        builder.note_no_equivalent(&address.at, address.ip.to_string(), text);
    }
}

pub(super) fn vip_params(address: &Address, instance: &Instance, host: &HostConfig) -> Params {
    let mut params = vec![
        ("ip", address.ip.to_string()),
        ("cidr_netmask", address.prefix.to_string()),
    ];
    let mut add = |name, value: Option<String>| params.extend(value.map(|value| (name, value)));
    let yes = |is: bool, text: &str| is.then(|| text.to_owned());
    add("nic", address.dev.clone().or(instance.nic.clone()));
    add("iflabel", address.label.clone());
    add("broadcast", address.broadcast.clone());
    add("noprefixroute", yes(address.noprefixroute, "true"));
    add("nodad", yes(address.ip.is_ipv6() && !address.dad, "true"));
    // Like keepalived, deprecate a /128 so that it is not chosen as a source address.
    let deprecated = yes(address.prefix == 128, "0");
    add(
        "preferred_lft",
        address.preferred_lft.clone().or(deprecated),
    );
    add("network_namespace", host.globals.namespace.clone());
    // A location rule already reacts to the link state, so disable the agent's own link check. If
    // the agent failed because the link is down, the resource would be banned from the node.
    let has_nic = address.dev.is_some() || instance.nic.is_some();
    let ignores_link = has_nic || instance.dont_track_primary;
    add("check_link_status", yes(ignores_link, "false"));
    add("watch", yes(has_nic && !address.no_track, "true"));
    params.extend(garp_params(instance, host));
    params
}

/// Returns the gratuitous ARP parameters of an instance.
pub(super) fn garp_params(instance: &Instance, host: &HostConfig) -> Params {
    let (own, global) = (&instance.garp, &host.globals.garp);
    let again_ms = own
        .repeat_delay_s
        .or(global.repeat_delay_s)
        .map(|s| u64::from(s) * 1000);
    let all = [
        ("arp_again", again_ms.map(|ms| ms.to_string())),
        (
            "arp_count",
            own.count.or(global.count).map(|n| n.to_string()),
        ),
        (
            "arp_refresh",
            own.refresh_s.or(global.refresh_s).map(|s| s.to_string()),
        ),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

/// Returns an instance's routes and rules as the body of one resource.
pub(super) fn routes_resource_body<'m>(
    router: &Router<'m>,
) -> Option<(&'m SourceLocation, String)> {
    let per_host = router.per_host.iter().copied();
    let params: Vec<(&str, Params)> = per_host
        .clone()
        .map(|(host, it)| {
            let param_for = |parameter: &'static str| {
                let words = it
                    .routes
                    .iter()
                    .filter(|route| route.parameter == parameter);
                let words: Vec<String> = words.map(|route| format_route(route, it)).collect();
                (!words.is_empty()).then(|| (parameter, words.join(", ")))
            };
            (
                host.name.as_str(),
                param_for("routes")
                    .into_iter()
                    .chain(param_for("rules"))
                    // As with keepalived, a rejected entry must not cost the instance its addresses.
                    .chain([("best_effort", "true".to_owned())])
                    .collect(),
            )
        })
        .collect();
    let mut routes = per_host.flat_map(|(_, it)| &it.routes);
    let first = routes.next()?;
    let body = format!(
        "ocf:systole:Routes {} {}",
        format_per_host(&params),
        operations(Some(10))
    );
    Some((&first.at, body))
}

/// Formats a route. A route without a gateway or device uses the interface of its instance.
pub(super) fn format_route(route: &RouteOrRule, instance: &Instance) -> String {
    let is_next_hop_keyword = |word: &str| {
        matches!(
            word,
            "via" | "dev" | "oif" | "nexthop" | "blackhole" | "unreachable" | "prohibit" | "throw"
        )
    };
    match &instance.nic {
        Some(nic)
            if route.parameter == "routes" && !route.words.split(' ').any(is_next_hop_keyword) =>
        {
            format!("{} dev {nic}", route.words)
        }
        _ => route.words.clone(),
    }
}
