//! Generates a target for mixed mode, where a host still runs keepalived: one VRRP speaker for the
//! whole cluster, which sets the addresses itself while it is master.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::import::draft::Draft;
use crate::import::keepalived::merge::Router;
use crate::import::keepalived::model::{Address, Host, Instance, Test, Track};
use crate::import::note::{Broken, Place};

use super::check::attribute;
use super::params::{Params, by_host, pairs};
use super::{Target, alert, id, placement, vip};

/// Suffix of speaker resource names.
const SPEAKER: &str = "-vrrp";

/// Maximum number of weighted checks in a priority; each one doubles the number of parameter sets.
const WEIGHTED: usize = 4;

/// Generates the speakers of a target. Returns the top-level resource name and the speakers' names.
pub(super) fn resources(
    target: &Target<'_>,
    written: &mut BTreeSet<IpAddr>,
    draft: &mut Draft,
) -> Result<(String, Vec<String>), Broken> {
    // Use a different name than in non-mixed mode, because a running resource cannot change its
    // agent.
    let name = id(&format!("{}{SPEAKER}", target.name), draft);
    let mut speakers: Vec<(&Router<'_>, String)> = Vec::new();
    for router in &target.routers {
        let own = match target.routers.len() {
            1 => name.clone(),
            _ => id(&format!("{name}-{}", router.first().name), draft),
        };
        speakers.push((router, own));
    }
    let all: Vec<String> = speakers.iter().map(|(_, own)| own.clone()).collect();
    // The speaker handles preemption by other routers; among cluster nodes, the scores decide.
    let stickiness = placement::stickiness(target, draft);
    for (router, own) in &speakers {
        for (host, it) in &router.sides {
            left_out(host, it, draft);
        }
        for (ip, sides) in vip::each(router) {
            if !written.insert(ip) {
                let text = "another instance already has this address, and two speakers must not hold it \
                     at the same time";
                draft.nothing(&sides[0].2.at, ip.to_string(), text);
            }
        }
        agree(router, draft);
        let priority = priority(router);
        let (good, bad) = weighted(target, router, priority, draft);
        let sides = router.sides.iter();
        let together: Vec<&str> = all
            .iter()
            .filter(|it| *it != own)
            .map(String::as_str)
            .collect();
        let is_last = all.last() == Some(own);
        let params: Vec<(&str, Params)> = sides
            .map(|(host, it)| {
                let mut params = speaks(host, it, good);
                if !together.is_empty() {
                    params.push(("together", together.join(" ")));
                }
                params.extend(tells(target, host, it, is_last, draft));
                (host.name.as_str(), params)
            })
            .collect();
        let body = format!("ocf:systole:vrrp {}{bad}", by_host(&params));
        let alone = match all.len() {
            1 => format!(" resource-stickiness={stickiness}"),
            _ => String::new(),
        };
        let line = format!(
            "primitive {own} {body} op start interval=0 timeout=20s op stop interval=0 timeout=20s \
             op monitor interval=2s timeout=20s meta allow-migrate=true{alone}"
        );
        draft.statement(&router.first().at, &line)?;
    }
    if all.len() > 1 {
        let line = format!(
            "group {name} {} meta resource-stickiness={stickiness}",
            all.join(" ")
        );
        draft.statement(target.at, &line)?;
    }
    for (router, own) in &speakers {
        if let Some((at, body)) = vip::paths(router) {
            beside_the_master(at, own, &body, draft)?;
        }
    }
    Ok((name, all))
}

/// Returns the notification scripts that a speaker calls. A group's scripts are called by its last
/// speaker, since members change state together.
fn tells(
    target: &Target<'_>,
    host: &Host,
    it: &Instance,
    is_last: bool,
    draft: &mut Draft,
) -> Params {
    if target.kind == "GROUP" {
        let mut sides = target.sides.iter();
        let group = sides.find(|(known, ..)| known.name == host.name);
        if let Some((_, _, notify)) = group.filter(|(.., it)| is_last && !it.commands.is_empty()) {
            for (word, program) in &it.notify.commands {
                let text = "its speaker calls only the group's scripts: call this one from them";
                draft.nothing(&program.at, *word, text);
            }
            return alert::by_speaker(host, notify, target.kind, target.name);
        }
    }
    alert::by_speaker(host, &it.notify, "INSTANCE", &it.name)
}

/// Generates a resource that runs only while the speaker is master.
fn beside_the_master(
    at: &Place,
    speaker: &str,
    body: &str,
    draft: &mut Draft,
) -> Result<(), Broken> {
    let name = id(&format!("{speaker}-routes"), draft);
    draft.statement(at, &format!("primitive {name} {body}"))?;
    draft.statement(
        at,
        &format!("location {name}-with-master {name} rule -inf: vrrp-{speaker} ne master"),
    )
}

/// Reports VRRP settings that differ between hosts: routers drop mismatched adverts, and all of
/// them become master.
fn agree(router: &Router<'_>, draft: &mut Draft) {
    let all = |it: &Instance| -> BTreeSet<IpAddr> {
        let told = it.addresses.iter().filter(|address| !address.is_excluded);
        told.map(|address| address.ip).collect()
    };
    let (first_host, first) = router.sides[0];
    for (host, it) in &router.sides[1..] {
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
            if it.spoken.get(name) != first.spoken.get(name) {
                differ.push(name);
            }
        }
        if !differ.is_empty() {
            let text = format!(
                "{} and {} have different settings, so each would ignore the other's adverts and \
                 they would both have the addresses: make the settings match before migrating \
                 either host",
                first_host.name, host.name
            );
            draft.nothing(&it.at, differ.join(", "), text);
        }
    }
}

/// Returns the cluster's priority. The cluster is one router with one priority on every node: that
/// of the importing host, which migrates first, or else the lowest. This way the import moves
/// nothing.
fn priority(router: &Router<'_>) -> i32 {
    let here = router.sides.iter().find(|(host, _)| host.is_here);
    let lowest = router.sides.iter().min_by_key(|(_, it)| it.priority.1);
    here.or(lowest).map_or(100, |(_, it)| it.priority.1)
}

/// Returns the speaker parameters for one host.
fn speaks(host: &Host, it: &Instance, priority: i32) -> Params {
    let addresses = |excluded: bool| {
        let all = it.addresses.iter();
        let wanted = all.filter(|address| address.is_excluded == excluded);
        let words: Vec<String> = wanted.map(|address| address_words(address, it)).collect();
        (!words.is_empty()).then(|| words.join(", "))
    };
    let mut params = Params::new();
    let mut add = |name, value: Option<String>| params.extend(value.map(|value| (name, value)));
    add("interface", it.nic.clone());
    add("vrid", it.router_id.map(|id| id.to_string()));
    add("addresses", addresses(false));
    add("excluded", addresses(true));
    add("priority", Some(priority.to_string()));
    if it.stays_away() {
        add("preempt", Some("false".to_owned()));
    }
    add("preempt_delay", it.waits_s().map(|s| s.ceil().to_string()));
    let is_v6 = it
        .addresses
        .first()
        .is_some_and(|address| address.ip.is_ipv6());
    let has_passwords = !is_v6
        && it
            .spoken
            .get("version")
            .is_none_or(|version| version == "2");
    for (name, value) in &it.spoken {
        let name = match *name {
            // keepalived also ignores these if the protocol version has no authentication.
            "auth_type" | "auth_pass" if !has_passwords => continue,
            "group4" if !is_v6 && !it.spoken.contains_key("group") => "group",
            "group6" if is_v6 && !it.spoken.contains_key("group") => "group",
            "group4" | "group6" => continue,
            name => name,
        };
        add(name, Some(value.clone()));
    }
    params.extend(vip::announced(it, host));
    params
}

/// Formats an address as a speaker parameter.
fn address_words(address: &Address, it: &Instance) -> String {
    let mut words = format!("{}/{}", address.ip, address.prefix);
    if let Some(dev) = &address.dev {
        words.push_str(&format!(" dev {dev}"));
    }
    if let (Some(label), Some(nic)) = (&address.label, address.dev.as_ref().or(it.nic.as_ref())) {
        words.push_str(&format!(" label {nic}:{label}"));
    }
    words
}

/// Reports settings that a speaker does not support, and required settings that are missing.
fn left_out(host: &Host, it: &Instance, draft: &mut Draft) {
    for (is_missing, what, where_it_is) in [
        (
            it.nic.is_none(),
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
            draft.nothing(
                &it.at,
                what,
                format!("the VRRP speaker cannot start without it: {where_it_is}"),
            );
        }
    }
    for address in &it.addresses {
        let more = [
            (address.broadcast.is_some(), "brd"),
            (address.noprefixroute, "noprefixroute"),
            (address.nodad, "nodad"),
            (address.preferred_lft.is_some(), "preferred_lft"),
        ];
        for (_, word) in more.iter().filter(|(has, _)| *has) {
            let text = "the VRRP speaker sets the address without it; it takes effect when you import \
                 again without --mixed";
            draft.nothing(&address.at, *word, text);
        }
    }
    if let Some(namespace) = &host.globals.namespace {
        let text = "the VRRP speaker runs in the daemon's network namespace: stop keepalived first, then \
             import without --mixed";
        draft.nothing(&it.at, format!("net_namespace {namespace}"), text);
    }
}

/// Returns the priority while all checks pass, and a parameter set for each combination of failed
/// checks. The last matching set wins, so sets with more failed checks come later.
fn weighted(
    target: &Target<'_>,
    router: &Router<'_>,
    priority: i32,
    draft: &mut Draft,
) -> (i32, String) {
    let own = target.sides.iter().flat_map(|(_, tracks, _)| tracks.iter());
    let mut tests: Vec<&Track> = Vec::new();
    for track in own.chain(router.sides.iter().flat_map(|(_, it)| &it.tracks)) {
        if track.weight == 0 || tests.iter().any(|known| known.test == track.test) {
            continue;
        }
        let is_number = matches!(track.test, Test::File(..));
        if is_number || tests.len() == WEIGHTED {
            let text = match is_number {
                true => "a tracked file moves the VRRP speaker between cluster nodes but does not \
                     affect its priority"
                    .to_owned(),
                false => {
                    format!(
                        "only {WEIGHTED} weights affect the priority: set the others to weight 0"
                    )
                }
            };
            draft.nothing(
                &track.at,
                track.test.name(),
                format!("{text}; hosts that run keepalived do not see it"),
            );
            continue;
        }
        tests.push(track);
    }
    // Success adds a positive weight, failure adds a negative one, and `reverse` inverts the sign.
    let signed = |track: &Track| {
        if track.reverse {
            -track.weight
        } else {
            track.weight
        }
    };
    let good: i32 = tests
        .iter()
        .filter(|it| it.weight > 0)
        .map(|it| signed(it))
        .sum();
    let mut sets: Vec<u32> = (1..1 << tests.len()).collect();
    sets.sort_by_key(|set| set.count_ones());
    let mut text = String::new();
    for set in sets {
        let bad: Vec<&Track> = (0..)
            .zip(&tests)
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
        let changed = priority + good + bad.iter().map(change).sum::<i32>();
        let rule: Vec<String> = bad
            .iter()
            .map(|track| format!("{} eq 0", attribute(&track.test)))
            .collect();
        let params = pairs(&[("priority", changed.clamp(1, 254).to_string())]);
        text.push_str(&format!(" params rule {} {params}", rule.join(" and ")));
    }
    ((priority + good).clamp(1, 254), text)
}

/// Warns that exclusive ownership of an address cannot be guaranteed in mixed mode.
pub(super) fn promise(at: &Place, draft: &mut Draft) {
    draft.nothing(
        at,
        "--mixed",
        "an address is never active on two cluster nodes, but this cannot be guaranteed with a \
         host that runs keepalived, since VRRP cannot prove that a peer is down. Import again \
         with --apply and without --mixed as soon as the last host has joined",
    );
}
