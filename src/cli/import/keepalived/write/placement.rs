//! Derives placement and failback from the priorities, states and `nopreempt` settings of all
//! hosts.

use std::collections::BTreeMap;

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, Instance};
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::value_text;

use super::{FailoverUnit, check, unique_id};

/// One host's settings for a target.
struct HostPreference<'m> {
    host: &'m str,
    at: &'m SourceLocation,
    /// A group has the lowest priority of its instances.
    priority: i32,
    is_master: bool,
    stays_away: bool,
    /// Seconds for which the host's priority is ignored after it comes back online.
    waits_s: Option<u32>,
}

/// Returns an instance's preemption delay, rounded up to whole seconds.
fn rounded_preempt_delay_s(it: &Instance) -> Option<u32> {
    it.effective_preempt_delay_s().map(|s| s.ceil() as u32)
}

fn host_preferences<'m>(target: &FailoverUnit<'m>) -> Vec<HostPreference<'m>> {
    let mut sides: Vec<HostPreference<'m>> = Vec::new();
    for (host, it) in target.instances() {
        let (at, priority) = (&it.priority.0, it.priority.1);
        let (is_master, stays_away) = (it.is_master(), it.is_nopreempt());
        match sides.iter_mut().find(|side| side.host == host.name) {
            Some(side) => {
                if priority < side.priority {
                    (side.at, side.priority) = (at, priority);
                }
                side.is_master |= is_master;
                side.stays_away |= stays_away;
                side.waits_s = side.waits_s.max(rounded_preempt_delay_s(it));
            }
            None => sides.push(HostPreference {
                host: &host.name,
                at,
                priority,
                is_master,
                stays_away,
                waits_s: rounded_preempt_delay_s(it),
            }),
        }
    }
    if is_failback_disabled(&sides) {
        // Without failback, no delay is needed.
        for side in &mut sides {
            side.waits_s = None;
        }
    }
    sides
}

/// Whether failback is disabled. Only the highest-priority host decides, since the others cannot
/// preempt it.
fn is_failback_disabled(sides: &[HostPreference<'_>]) -> bool {
    highest_priority_hosts(sides)
        .iter()
        .any(|side| side.stays_away)
}

/// Returns the hosts with the highest priority.
fn highest_priority_hosts<'s, 'm>(sides: &'s [HostPreference<'m>]) -> Vec<&'s HostPreference<'m>> {
    let most = sides.iter().map(|side| side.priority).max();
    let best = sides.iter().filter(|side| Some(side.priority) == most);
    best.collect()
}

/// Breaks a priority tie: the host whose state is MASTER starts with the target.
fn initial_master<'m>(sides: &[HostPreference<'m>]) -> Option<&'m str> {
    let best = highest_priority_hosts(sides);
    let mut masters = best.iter().filter(|side| side.is_master);
    match (masters.next(), masters.next()) {
        (Some(side), None) if best.len() > 1 => Some(side.host),
        _ => None,
    }
}

/// Returns the `resource-stickiness` of a target.
pub(super) fn stickiness(target: &FailoverUnit<'_>, draft: &mut ImportBuilder) -> &'static str {
    let sides = host_preferences(target);
    let best = highest_priority_hosts(&sides);
    let stays = is_failback_disabled(&sides);
    for (host, it) in target.instances() {
        let Some(at) = &it.nopreempt else { continue };
        if it.is_master() {
            let why = "keepalived clears it if the state is MASTER: the address fails back to the host \
                 with the highest priority";
            draft.note_not_needed(at, "nopreempt", why);
        } else if stays {
            let new = "meta resource-stickiness=INFINITY: it does not fail back";
            draft.note_converted(at, "nopreempt", new);
        } else if sides.iter().any(|side| {
            let own = sides.iter().find(|side| side.host == host.name);
            own.is_some_and(|own| side.priority < own.priority)
        }) {
            let text = format!(
                "{} has the highest priority and preempts, so the stickiness is 0, which applies \
                 to all hosts",
                best.first().map_or("", |side| side.host)
            );
            draft.note_no_equivalent(at, "nopreempt", text);
        } else {
            draft.note_not_needed(
                at,
                "nopreempt",
                "no host has a lower priority than this one",
            );
        }
    }
    let is_mixed = target.instances().any(|(host, _)| host.is_mixed);
    for (_, it) in target.instances() {
        let Some((at, _)) = &it.delay_s else { continue };
        match rounded_preempt_delay_s(it) {
            Some(_) if stays => {
                let why = "the host with the highest priority has nopreempt, so the address never fails \
                     back";
                draft.note_not_needed(at, "preempt_delay", why);
            }
            Some(_) if is_mixed => {
                draft.note_converted(
                    at,
                    "preempt_delay",
                    "params preempt_delay of ocf:systole:vrrp",
                );
            }
            Some(s) => {
                let new = format!(
                    "the host's priority applies once it has been online for {s} s, as shown by \
                     the node attribute {}",
                    uptime_attribute_name(s)
                );
                draft.note_converted(at, "preempt_delay", new);
            }
            None if it.nopreempt.is_some() && !it.is_master() => {
                draft.note_not_needed(
                    at,
                    "preempt_delay",
                    "with nopreempt, this host never preempts",
                );
            }
            None => {
                let why = "it applies only if the state is not MASTER: the address fails back \
                     immediately, as with keepalived";
                draft.note_not_needed(at, "preempt_delay", why);
            }
        }
    }
    let waits = sides.iter().any(|side| side.waits_s.is_some());
    match (
        stays,
        waits || best.len() > 1 && initial_master(&sides).is_none(),
    ) {
        (true, _) => "INFINITY",
        // Do not preempt a host of equal priority, or before the delay has passed.
        (false, true) => "1",
        (false, false) => "0",
    }
}

/// Generates a location score for each host.
pub(super) fn write_priorities(
    target: &FailoverUnit<'_>,
    name: &str,
    hosts: &[HostConfig],
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let sides = host_preferences(target);
    let begins = initial_master(&sides);
    let best: Vec<&str> = highest_priority_hosts(&sides)
        .iter()
        .map(|side| side.host)
        .collect();
    if best.len() > 1 {
        let text = match begins {
            Some(host) => format!(
                "the priorities of {} are equal: {host}, whose state is MASTER, gets 1 extra \
                 point and starts with the address",
                best.join(" and ")
            ),
            None => format!(
                "the priorities of {} are equal: it may start on any of them and stays there",
                best.join(" and ")
            ),
        };
        for side in sides.iter().filter(|side| best.contains(&side.host)) {
            draft.note_converted(
                side.at,
                format!("priority {}", side.priority),
                text.as_str(),
            );
        }
    }
    for (host, it) in target.instances() {
        let Some((at, is_master)) = &it.state else {
            continue;
        };
        let what = format!("state {}", if *is_master { "MASTER" } else { "BACKUP" });
        if begins.is_some() && best.contains(&host.name.as_str()) {
            let new = "a score higher by 1 for the initial master, since the priorities are equal";
            draft.note_converted(at, what, new);
        } else if best.len() == 1 {
            draft.note_not_needed(at, what, "the priorities determine the initial master");
        } else {
            draft.note_not_needed(
                at,
                what,
                "the priorities are equal, and the initial master is undefined",
            );
        }
    }
    for side in &sides {
        let score = side.priority + i32::from(begins == Some(side.host));
        let is_mixed = hosts.iter().any(|host| host.is_mixed);
        match side.waits_s.filter(|_| !is_mixed) {
            Some(s) => {
                let location = unique_id(&format!("{name}-on-{}", side.host), draft);
                let (host, settled) = (value_text(side.host), uptime_attribute_name(s));
                let rule = format!("rule {score}: {settled} eq 1 and #uname eq {host}");
                draft.add_statement(side.at, &format!("location {location} {name} {rule}"))?;
            }
            None => write_location(side.at, name, side.host, &score.to_string(), draft)?,
        }
    }
    // Ban the target from hosts whose file lacks this instance.
    for host in hosts {
        if !sides.iter().any(|side| side.host == host.name) {
            let text = format!("never on {}, whose file does not define it", host.name);
            draft.note_converted(target.at, target.name, text);
            write_location(target.at, name, &host.name, "-inf", draft)?;
        }
    }
    Ok(())
}

fn write_location(
    at: &SourceLocation,
    name: &str,
    host: &str,
    score: &str,
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let location = unique_id(&format!("{name}-on-{host}"), draft);
    let host = value_text(host);
    draft.add_statement(at, &format!("location {location} {name} {score}: {host}"))
}

/// Returns the name of the node attribute that is 1 once a host has been online for `s` seconds.
fn uptime_attribute_name(s: u32) -> String {
    format!("settled-{s}")
}

/// Generates the resources that maintain these attributes: checks that always succeed and count
/// results from their start.
pub(super) fn write_uptime_checks(
    targets: &[FailoverUnit<'_>],
    hosts: &[HostConfig],
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    if hosts.iter().any(|host| host.is_mixed) {
        return Ok(());
    }
    let mut waits: BTreeMap<u32, (&SourceLocation, Vec<&str>)> = BTreeMap::new();
    for target in targets {
        for side in host_preferences(target) {
            if let Some(s) = side.waits_s {
                let (_, on) = waits.entry(s).or_insert((side.at, Vec::new()));
                if !on.contains(&side.host) {
                    on.push(side.host);
                }
            }
        }
    }
    for (s, (at, on)) in waits {
        let attribute = uptime_attribute_name(s);
        // The first check runs immediately, so one more than fits into the delay is needed.
        let interval_s = s.min(10);
        let rise = s.div_ceil(interval_s) + 1;
        let body = format!(
            "ocf:systole:check params command=\"/bin/true\" attribute={attribute} first=bad rise={rise} op start interval=0 \
             timeout=20s op stop interval=0 timeout=20s op monitor interval={interval_s}s timeout=20s"
        );
        let name = unique_id(&attribute, draft);
        check::write_resource_on_hosts(at, &name, &body, &on, hosts, draft)?;
    }
    Ok(())
}
