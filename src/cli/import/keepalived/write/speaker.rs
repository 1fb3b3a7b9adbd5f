//! Generates the resources of a failover unit in mixed mode, where some host still runs keepalived.
//! The whole cluster acts as one VRRP router through a speaker
//! (`ocf:systole:vrrp`), which sets the addresses itself while it is master.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::import::draft::ImportBuilder;
use crate::import::handover::HeldAddress;
use crate::import::keepalived::merge::Router;
use crate::import::keepalived::model::{Address, HMAC, HostConfig, Instance, Track, TrackedCheck};
use crate::import::note::{BlockSyntaxError, SourceLocation};

use super::check::result_attribute;
use super::params::{Params, format_pairs, format_per_host};
use super::{FailoverUnit, alert, placement, unique_id, vip};

/// Suffix of speaker resource names.
const SPEAKER_SUFFIX: &str = "-vrrp";

/// Maximum number of weighted checks in a priority; each one doubles the number of parameter sets.
const MAX_WEIGHTED_CHECKS: usize = 4;

/// Returns the ids of a unit's top-level resource and of its speakers. They differ from those in
/// non-mixed mode, because a running resource cannot change its agent.
pub(super) fn resource_ids(
    unit: &FailoverUnit<'_>,
    builder: &ImportBuilder,
) -> (String, Vec<String>) {
    let name = unique_id(&format!("{}{SPEAKER_SUFFIX}", unit.name), builder);
    let speakers = unit.routers.iter().map(|router| match unit.routers.len() {
        1 => name.clone(),
        _ => unique_id(&format!("{name}-{}", router.first().name), builder),
    });
    (name.clone(), speakers.collect())
}

/// Generates the speakers of a failover unit. Returns the top-level resource name and the speakers'
/// names.
pub(super) fn write_speakers(
    unit: &FailoverUnit<'_>,

    written: &mut BTreeSet<HeldAddress>,
    builder: &mut ImportBuilder,
) -> Result<(String, Vec<String>), BlockSyntaxError> {
    let (name, all) = resource_ids(unit, builder);
    let speakers: Vec<_> = unit
        .routers
        .iter()
        .copied()
        .zip(all.iter().cloned())
        .collect();
    // The speaker handles preemption by other routers; among cluster nodes, the scores decide.
    let stickiness = placement::stickiness(unit, builder);
    for (router, speaker) in &speakers {
        for (host, it) in &router.per_host {
            note_unsupported_settings(host, it, builder);
        }
        for (address, per_host) in vip::distinct_addresses(router) {
            let ip = address.ip;
            if !written.insert(address) {
                let text = "another instance already has this address, and two VRRP speakers must \
                     not hold it at the same time";
                builder.note_no_equivalent(&per_host[0].2.at, ip.to_string(), text);
            }
        }
        note_mismatched_settings(router, builder);
        let priority = cluster_priority(router);
        let (base_priority, degraded_params) = weighted_priorities(unit, router, priority, builder);
        let per_host = router.per_host.iter();
        let together: Vec<&str> = all
            .iter()
            .filter(|it| *it != speaker)
            .map(String::as_str)
            .collect();
        let is_last = all.last() == Some(speaker);
        let params: Vec<(&str, Params)> = per_host
            .map(|(host, it)| {
                let mut params = speaker_params(host, it, base_priority);
                if !together.is_empty() {
                    params.push(("together", together.join(" ")));
                }
                params.extend(notify_params(unit, host, it, is_last, builder));
                (host.name.as_str(), params)
            })
            .collect();
        let body = format!(
            "ocf:systole:vrrp {}{degraded_params}",
            format_per_host(&params)
        );
        let stickiness_meta = match all.len() {
            1 => format!(" resource-stickiness={stickiness}"),
            _ => String::new(),
        };
        let line = format!(
            "primitive {speaker} {body} op start interval=0 timeout=20s op stop interval=0 timeout=20s \
             op monitor interval=2s timeout=20s meta allow-migrate=true{stickiness_meta}"
        );
        builder.add_statement(&router.first().at, &line)?;
    }
    if all.len() > 1 {
        let line = format!(
            "group {name} {} meta resource-stickiness={stickiness}",
            all.join(" ")
        );
        builder.add_statement(unit.at, &line)?;
    }
    for (router, speaker) in &speakers {
        if let Some((at, body)) = vip::routes_resource_body(router) {
            write_master_only_resource(at, speaker, &body, builder)?;
        }
    }
    Ok((name, all))
}

/// Returns the notification scripts that a speaker calls. A group's scripts are called by its last
/// speaker, since members change state together.
fn notify_params(
    unit: &FailoverUnit<'_>,
    host: &HostConfig,
    it: &Instance,
    is_last: bool,
    builder: &mut ImportBuilder,
) -> Params {
    if unit.kind == "GROUP" {
        let mut per_host = unit.per_host.iter();
        let group = per_host.find(|(known, ..)| known.name == host.name);
        if let Some((_, _, notify)) = group.filter(|(.., it)| is_last && !it.commands.is_empty()) {
            for (word, script) in &it.notify.commands {
                let text = "this instance's VRRP speaker runs only the sync group's scripts: call \
                     this script from one of the group's scripts";
                builder.note_no_equivalent(&script.at, *word, text);
            }
            return alert::speaker_notify_params(host, notify, unit.kind, unit.name);
        }
    }
    alert::speaker_notify_params(host, &it.notify, "INSTANCE", &it.name)
}

/// Generates a resource that runs only while the speaker is master.
fn write_master_only_resource(
    at: &SourceLocation,
    speaker: &str,
    body: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let name = unique_id(&format!("{speaker}-routes"), builder);
    builder.add_statement(at, &format!("primitive {name} {body}"))?;
    builder.add_statement(
        at,
        &format!("location {name}-with-master {name} rule -inf: vrrp-{speaker} ne master"),
    )
}

/// Reports VRRP settings that differ between hosts: routers drop mismatched adverts, and all of
/// them become master.
fn note_mismatched_settings(router: &Router<'_>, builder: &mut ImportBuilder) {
    let all = |it: &Instance| -> BTreeSet<IpAddr> {
        let advertised = it.addresses.iter().filter(|address| !address.is_excluded);
        advertised.map(|address| address.ip).collect()
    };
    let (first_host, first) = router.per_host[0];
    for (host, it) in &router.per_host[1..] {
        let mut differ = Vec::new();
        if it.router_id != first.router_id {
            differ.push("virtual_router_id");
        }
        if all(it) != all(first) {
            differ.push("virtual_ipaddress");
        }
        for name in [
            "version",
            "advert_int",
            "missed",
            "auth_type",
            "auth_pass",
            "group",
        ] {
            if it.vrrp_params.get(name) != first.vrrp_params.get(name) {
                differ.push(name);
            }
        }
        if !differ.is_empty() {
            let text = format!(
                "{} and {} have different settings, so each would ignore the other's adverts and \
                 both would hold the addresses. Make the settings match before migrating either \
                 host",
                first_host.name, host.name
            );
            builder.note_no_equivalent(&it.at, differ.join(", "), text);
        }
    }
}

/// Returns the VRRP priority that the cluster advertises from every node. It is the priority of the
/// host that runs the import, since that host migrates first. If that host does not define the
/// router, it is the lowest priority of all hosts. This choice ensures that the import does not
/// move any address.
fn cluster_priority(router: &Router<'_>) -> i32 {
    let here = router.per_host.iter().find(|(host, _)| host.is_local);
    let lowest = router.per_host.iter().min_by_key(|(_, it)| it.priority.1);
    here.or(lowest).map_or(100, |(_, it)| it.priority.1)
}

/// Returns the speaker parameters for one host.
pub(super) fn speaker_params(host: &HostConfig, it: &Instance, priority: i32) -> Params {
    let addresses = |excluded: bool| {
        let all = it.addresses.iter();
        let wanted = all.filter(|address| address.is_excluded == excluded);
        let words: Vec<String> = wanted.map(format_address).collect();
        (!words.is_empty()).then(|| words.join(", "))
    };
    let mut params = Params::new();
    let mut add = |name, value: Option<String>| params.extend(value.map(|value| (name, value)));
    add("interface", it.nic.clone());
    add("vrid", it.router_id.map(|id| id.to_string()));
    add("addresses", addresses(false));
    add("excluded", addresses(true));
    add("priority", Some(priority.to_string()));
    add(
        "dont_track_primary",
        it.dont_track_primary.then(|| "true".to_owned()),
    );
    if it.is_nopreempt() {
        add("preempt", Some("false".to_owned()));
    }
    // keepalived ignores the delay in strict mode.
    let delay_s = it
        .effective_preempt_delay_s()
        .filter(|_| !is_strict(host, it));
    add("preempt_delay", delay_s.map(|s| s.ceil().to_string()));
    let is_v6 = it
        .addresses
        .first()
        .is_some_and(|address| address.ip.is_ipv6());
    // No speaker accepts this type, whatever else the instance has.
    let has_hmac = it.vrrp_params.contains_key(HMAC)
        || it
            .vrrp_params
            .get("auth_type")
            .is_some_and(|it| it.starts_with("hmac"));
    add("auth_type", has_hmac.then(|| "hmac".to_owned()));
    let has_passwords = !is_v6
        && !has_hmac
        && !is_strict(host, it)
        && it
            .vrrp_params
            .get("version")
            .is_none_or(|version| version == "2");
    for (name, value) in &it.vrrp_params {
        let name = match *name {
            // Omit the password where keepalived ignores it: in strict mode, and in VRRP versions
            // without authentication.
            "auth_type" | "auth_pass" if !has_passwords => continue,
            "group4" if !is_v6 && !it.vrrp_params.contains_key("group") => "group",
            "group6" if is_v6 && !it.vrrp_params.contains_key("group") => "group",
            "group4" | "group6" | "strict" | HMAC => continue,
            // keepalived accepts and ignores a prefix length here.
            "source" | "peers" => {
                let ips = value.split(", ").filter_map(|it| it.split('/').next());
                add(name, Some(ips.collect::<Vec<_>>().join(", ")));
                continue;
            }
            name => name,
        };
        add(name, Some(value.clone()));
    }
    params.extend(vip::garp_params(it, host));
    params
}

/// Whether keepalived runs the instance in strict mode. The instance's `strict_mode` overrides the
/// global `vrrp_strict`. A global `accept` parameter shows that `vrrp_strict` is set, because no
/// other global setting produces that parameter.
fn is_strict(host: &HostConfig, it: &Instance) -> bool {
    match it.vrrp_params.get("strict") {
        Some(strict) => strict == "true",
        None => host.globals.vrrp_params.contains_key("accept"),
    }
}

/// Formats an address as a speaker parameter.
fn format_address(address: &Address) -> String {
    let mut words = format!("{}/{}", address.ip, address.prefix);
    if let Some(dev) = &address.dev {
        words.push_str(&format!(" dev {dev}"));
    }
    words.extend(address.label.iter().map(|it| format!(" label {it}")));
    words.push_str(&address.options);
    words.extend(address.broadcast.iter().map(|it| format!(" brd {it}")));
    words.extend(
        address
            .preferred_lft
            .iter()
            .map(|it| format!(" preferred_lft {it}")),
    );
    words.extend(address.noprefixroute.then_some(" noprefixroute"));
    if address.no_track && address.dev.is_some() {
        words.push_str(" no_track");
    }
    words
}

/// Reports settings that a speaker does not support, and required settings that are missing.
pub(super) fn note_unsupported_settings(
    host: &HostConfig,
    it: &Instance,

    builder: &mut ImportBuilder,
) {
    for (is_missing, what, hint) in [
        (
            it.nic.is_none() && it.vrrp_params.get("peers").is_none_or(String::is_empty),
            "interface",
            "specify the interface that reaches the other routers: interface eth0",
        ),
        (
            it.router_id.is_none(),
            "virtual_router_id",
            "specify the id that the other routers use: virtual_router_id 51",
        ),
    ] {
        if is_missing {
            builder.note_no_equivalent(
                &it.at,
                what,
                format!("the VRRP speaker cannot start without it: {hint}"),
            );
        }
    }
    if is_strict(host, it) && it.vrrp_params.contains_key("auth_pass") {
        let why = "keepalived ignores authentication in strict mode, so the VRRP speaker sends no \
             password";
        builder.note_not_needed(&it.at, "authentication", why);
    }
    for address in it.addresses.iter().filter(|it| it.dad) {
        builder.note_cluster_alternative(
            &address.at,
            "-nodad",
            "the VRRP speaker ignores this flag; it takes effect in a cluster without VRRP",
        );
    }
    if let Some(namespace) = host.globals.namespace.as_ref().filter(|_| !host.is_pair) {
        let text = "the VRRP speaker runs in the daemon's network namespace: stop keepalived \
             first, then import without --mixed";
        builder.note_no_equivalent(&it.at, format!("net_namespace {namespace}"), text);
    }
}

/// Returns the priority while all checks pass, and a parameter set for each combination of failed
/// checks. The last matching set wins, so sets with more failed checks come later.
fn weighted_priorities(
    unit: &FailoverUnit<'_>,
    router: &Router<'_>,
    priority: i32,
    builder: &mut ImportBuilder,
) -> (i32, String) {
    // Weights never change the priority of the address owner.
    if priority == i32::from(u8::MAX) {
        return (priority, String::new());
    }
    let own = unit
        .per_host
        .iter()
        .flat_map(|(_, tracks, _)| tracks.iter());
    let mut checks: Vec<&Track> = Vec::new();
    for track in own.chain(router.per_host.iter().flat_map(|(_, it)| &it.tracks)) {
        if track.weight == 0 || checks.iter().any(|known| known.check == track.check) {
            continue;
        }
        let is_number = matches!(track.check, TrackedCheck::File(..));
        if is_number || checks.len() == MAX_WEIGHTED_CHECKS {
            let text = match is_number {
                true => "the number in a tracked file does not affect the VRRP priority: use \
                     weight 0, or a vrrp_script"
                    .to_owned(),
                false => {
                    format!(
                        "only {MAX_WEIGHTED_CHECKS} weights affect the priority: set the others to weight 0"
                    )
                }
            };
            builder.note_no_equivalent(
                &track.at,
                track.check.name(),
                format!("{text}; other VRRP routers do not see this check's result"),
            );
            continue;
        }
        checks.push(track);
    }
    // Success adds a positive weight, failure adds a negative one, and `reverse` inverts the sign.
    let signed = |track: &Track| {
        if track.reverse {
            -track.weight
        } else {
            track.weight
        }
    };
    let bonus: i32 = checks
        .iter()
        .filter(|it| it.weight > 0)
        .map(|it| signed(it))
        .sum();
    let mut sets: Vec<u32> = (1..1 << checks.len()).collect();
    sets.sort_by_key(|set| set.count_ones());
    let mut text = String::new();
    for set in sets {
        let failed: Vec<&Track> = (0..)
            .zip(&checks)
            .filter(|(at, _)| set & (1 << at) != 0)
            .map(|(_, track)| *track)
            .collect();
        let change = |track: &&Track| {
            if track.weight > 0 {
                -signed(track)
            } else {
                signed(track)
            }
        };
        let changed = priority + bonus + failed.iter().map(change).sum::<i32>();
        let rule: Vec<String> = failed
            .iter()
            .map(|track| format!("{} eq 0", result_attribute(&track.check)))
            .collect();
        let params = format_pairs(&[("priority", changed.clamp(1, 254).to_string())]);
        text.push_str(&format!(" params rule {} {params}", rule.join(" and ")));
    }
    ((priority + bonus).clamp(1, 254), text)
}

/// Warns that exclusive ownership of an address cannot be guaranteed in mixed mode.
pub(super) fn warn_mixed_mode(at: &SourceLocation, builder: &mut ImportBuilder) {
    builder.note_no_equivalent(
        at,
        "--mixed",
        "an address is never active on two cluster nodes, but this cannot be guaranteed with a \
         host that runs keepalived, since VRRP cannot prove that a peer is down. Import again \
         with --apply and without --mixed as soon as the last host has joined",
    );
}
