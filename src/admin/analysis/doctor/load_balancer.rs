//! Checks of virtual servers and VRRP speakers, based on their configuration and reported status.
//! // spec keepalived §9.6

use std::collections::BTreeMap;

use super::{DoctorInput, Finding, Severity};
use crate::{
    analysis::pair,
    balance::config::{Check, CheckKind},
    policy::facts::Facts,
    show::virtual_server::{
        ConfiguredServer, configured_servers, format_age, is_speaker, is_virtual_server,
        speaker_statuses, virtual_server_statuses,
    },
    terms::span,
    vrrp::status::SpeakerState,
};

/// If a speaker receives no VRRP advertisement for this many seconds, a finding says that it may be
/// the only router left.
const NO_ADVERTS_THRESHOLD_S: i64 = 86_400;

/// Returns all findings of this module.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let facts = input.facts;
    let mut found = Vec::new();
    let mut seen = Vec::new();
    for rsc in facts.rscs.indexes() {
        let it = &facts.rscs[rsc];
        // Report a clone once, not per instance.
        if it.flags.removed || seen.contains(&&it.xml_id) {
            continue;
        }
        if is_virtual_server(it) {
            let (id, servers) = (it.xml_id.as_str(), configured_servers(facts, rsc));
            found.extend(
                servers
                    .iter()
                    .find_map(|it| check_slow_health_checks(id, it)),
            );
            // The virtual servers of a director mostly share their problems.
            let mut problems = std::collections::BTreeSet::new();
            for server in &servers {
                let new = Vec::from_iter(
                    check_unsupported_nodes(facts, &server.name)
                        .into_iter()
                        .filter(|it| problems.insert(it.what.replace(&server.name, ""))),
                );
                found.extend(new.into_iter().map(|it| Finding {
                    object: id.to_owned(),
                    command: it.command.replace(&server.name, id),
                    ..it
                }));
            }
        } else if is_speaker(it) {
            let id = it.xml_id.as_str();
            let all = speaker_statuses(facts, id).into_iter();
            found.extend(all.flat_map(|(_, status)| check_speaker(id, &status, input.now_s)));
        } else {
            continue;
        }
        seen.push(&it.xml_id);
    }
    // The master of a pair normally hears no adverts, and cannot use IPaddr2.
    if pair::is_enabled(input.cib) {
        found.retain(|finding| finding.kind != "no-outsiders");
    }
    found
}

/// Reports health checks whose timeout exceeds their interval.
fn check_slow_health_checks(id: &str, server: &ConfiguredServer) -> Option<Finding> {
    let (name, service) = (&server.name, server.parse()?);
    let checks = service.servers.iter().flat_map(|real| &real.checks);
    let slow = checks.filter(|check| check_timeout_ms(check) > check.times.pause_ms);
    let worst = slow.max_by_key(|check| check_timeout_ms(check))?;
    let (timeout_ms, interval_ms) = (check_timeout_ms(worst), worst.times.pause_ms);
    let keyword = match worst.probe {
        CheckKind::Program(_) => "misc_timeout",
        _ => "connect_timeout",
    };
    Some(Finding {
        severity: Severity::Note,
        kind: "slow-check",
        object: id.to_owned(),
        what: format!(
            "{name}: the timeout of {} ({}) is longer than its delay_loop ({})",
            worst.probe,
            span::readable(timeout_ms),
            span::readable(interval_ms)
        ),
        why: "A hung server is removed only after that timeout, not after delay_loop.",
        command: format!(
            "crm configure edit {id}      (shorten {keyword} in the config parameter)"
        ),
    })
}

fn check_timeout_ms(check: &Check) -> u64 {
    match &check.probe {
        CheckKind::Tcp(target)
        | CheckKind::Http(target, _)
        | CheckKind::Smtp(target, _)
        | CheckKind::Dns(target, _)
        | CheckKind::Udp(target, _)
        | CheckKind::Ping(target) => target.timeout_ms,
        CheckKind::Program(script) => script.timeout_ms,
        CheckKind::File(_) => 0,
    }
}

/// Reports nodes that cannot apply the configuration as written, grouped by problem.
fn check_unsupported_nodes(facts: &Facts, id: &str) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut disabled_sysctls: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut limitations: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (node, status) in virtual_server_statuses(facts, id) {
        let name = facts.nodes[node].name.to_string();
        found.extend(status.rival.iter().map(|mac| Finding {
            severity: Severity::Danger,
            kind: "answers-arp",
            object: id.to_owned(),
            what: format!("{mac} answers ARP requests for the address of {id}, which is active on {name}"),
            why: "With lvs_method DR, the real servers also hold the address. They must not answer \
             ARP requests for it, or clients bypass the director.",
            command: "sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2      (on the real server with that MAC)".into(),
        }));
        for limitation in status.lacks {
            let text = format!("{}: {limitation}", status.plane);
            limitations.entry(text).or_default().push(name.clone());
        }
        if let Some(sysctl) = status.off {
            disabled_sysctls.entry(sysctl).or_default().push(name);
        }
    }
    found.extend(disabled_sysctls.into_iter().map(|(sysctl, names)| {
        let names = names.join(", ");
        Finding {
            severity: Severity::Danger,
            kind: "not-forwarded",
            object: id.to_owned(),
            what: format!("{id} cannot forward packets on {names}: {sysctl} is 0"),
            why: "lvs_method NAT requires IP forwarding to be enabled in the kernel.",
            command: format!(
                "echo {sysctl}=1 > /etc/sysctl.d/50-{id}.conf; sysctl --system      (on {names})"
            ),
        }
    }));
    found.extend(limitations.into_iter().map(|(limitation, names)| Finding {
        severity: Severity::Note,
        kind: "plane",
        object: id.to_owned(),
        what: format!("{id} on {}, using {limitation}", names.join(", ")),
        why: "Connections are not balanced as configured.",
        command: format!("crm configure edit {id}"),
    }));
    found
}

/// Reports a VRRP speaker that drops advertisements, has the same priority as the master, or has
/// received no advertisement for a long time.
fn check_speaker(id: &str, status: &SpeakerState, now_s: i64) -> Vec<Finding> {
    let finding = |severity, kind, what: String, why, command: String| Finding {
        severity,
        kind,
        object: id.to_owned(),
        what,
        why,
        command,
    };
    let mut found = Vec::new();
    if let Some(refused) = &status.refused {
        let command = match &refused.cure {
            Some((name, value)) => format!("crm resource param {id} set {name} {value}"),
            None => format!("crm configure edit {id}"),
        };
        let what = format!(
            "{id} drops the adverts of {}: {}",
            refused.from, refused.why
        );
        let why =
            "Both routers may claim the addresses, because neither accepts the other's adverts.";
        found.push(finding(
            Severity::Danger,
            "adverts-dropped",
            what,
            why,
            command,
        ));
    }
    if let Some(from) = status.master
        && status.master_priority == Some(status.priority)
    {
        let priority = status.priority;
        let other = if priority < 254 {
            priority + 1
        } else {
            priority - 1
        };
        found.push(finding(
            Severity::Warning,
            "equal-priorities",
            format!("{id} and {from} have the same priority, {priority}"),
            "If both routers restart, their IP addresses decide which one becomes master.",
            format!("crm resource param {id} set priority {other}"),
        ));
    }
    let silence_s = status.quiet_since_s.map_or(0, |since_s| now_s - since_s);
    if silence_s >= NO_ADVERTS_THRESHOLD_S {
        found.push(finding(
            Severity::Note,
            "no-outsiders",
            format!(
                "{id} has received no advert from another router for {}",
                format_age(silence_s)
            ),
            "Backup routers send no adverts, so this may be normal. If no external router shares \
             the addresses any more, IPaddr2 gives stronger guarantees.",
            "crm configure primitive ID ocf:systole:IPaddr2 params ip=ADDRESS      (as a \
             replacement)"
                .into(),
        ));
    }
    found
}
