//! Checks based on node reports: votes, network paths, clocks, agents, host names, interfaces,
//! certificates and guards.

use std::collections::BTreeMap;

use super::packages::{Package, install_advice};
use super::{DoctorInput, Finding, Severity};
use crate::{
    analysis::degraded::{DegradedNode, degraded_nodes},
    rpc::{DISK_FULL_MIB, DISK_HANGS_MS, NodeHealthReport, PathState, PathStatus},
    terms::{DateTime, span},
};

/// Maximum tolerated clock skew, in milliseconds.
const MAX_CLOCK_SKEW_MS: i64 = 500;
/// Clock skew above which date rules and lifetimes are noticeably wrong.
const SEVERE_CLOCK_SKEW_MS: i64 = 10_000;
/// Certificates that expire within this many seconds are reported.
const CERT_EXPIRY_WARNING_S: i64 = 30 * 86_400;

/// Returns all findings of this module.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let mut found = check_degraded_nodes(input);
    found.extend(check_votes(input));
    found.extend(check_paths(input));
    let reports: Vec<&NodeHealthReport> = input
        .nodes
        .iter()
        .filter(|it| it.silent.is_none())
        .collect();
    for node in &reports {
        found.extend(check_lost_paths(input, node));
    }
    found.extend(check_host_names(&reports));
    found.extend(check_agents(input, &reports));
    found.extend(check_node_differences(&reports));
    found
}

/// Reports host names that nodes cannot resolve. Nodes with the same unresolved names share one
/// finding.
fn check_host_names(reports: &[&NodeHealthReport]) -> Vec<Finding> {
    let mut missing: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for node in reports.iter().filter(|node| !node.unresolved.is_empty()) {
        let names = node.unresolved.join(", ");
        missing.entry(names).or_default().push(&node.name);
    }
    let finding = |(names, nodes): (String, Vec<&str>)| {
        let verb = if nodes.len() == 1 { "fails" } else { "fail" };
        let on = nodes.join(", ");
        Finding {
            severity: Severity::Note,
            kind: "name",
            object: on.clone(),
            what: format!("{on} {verb} to resolve these host names: {names}"),
            why: "Agents and users that rely on these names can connect from some nodes but not \
                 from others.",
            command: format!("add {names} to /etc/hosts on {on}"),
        }
    };
    missing.into_iter().map(finding).collect()
}

fn check_degraded_nodes(input: &DoctorInput<'_>) -> Vec<Finding> {
    let finding = |node: DegradedNode| Finding {
        severity: Severity::Danger,
        kind: "degraded",
        what: format!("{} is {}", node.name, node.symptom()),
        why: node.consequence(),
        command: node.remedy().into(),
        object: node.name,
    };
    let nodes = degraded_nodes(input.cib, input.facts);
    nodes.into_iter().map(finding).collect()
}

fn check_votes(input: &DoctorInput<'_>) -> Vec<Finding> {
    let Some(cluster) = input.cluster else {
        return Vec::new();
    };
    let voters = cluster
        .members
        .iter()
        .filter(|member| member.role.votes())
        .count();
    let all = cluster.members.len();
    let mut command = "systole token --role witness      (then run systole join with the token on a small third machine)";
    let (severity, what, why) = match voters {
        1 if all > 1 => (
            Severity::Danger,
            "the cluster has only one voter".to_owned(),
            "If it fails, the other nodes lose quorum and stop.",
        ),
        2 => (
            match cluster.more.is_two_node_mode() {
                true => Severity::Note,
                false => Severity::Warning,
            },
            "the cluster has only two voters".to_owned(),
            "If either voter is lost, the majority is lost. The survivor continues only after \
             fencing its peer.",
        ),
        n @ 10.. => {
            command = "crm cluster role NODE auto      (for each node; the cluster then chooses five voters)";
            (
                Severity::Note,
                format!("the cluster has {n} voters"),
                "Every member sends heartbeats to every voter, which can overload a large cluster.",
            )
        }
        n if n > 2 && n % 2 == 0 => (
            Severity::Note,
            format!("the cluster has an even number of voters ({n})"),
            "An even split leaves neither side with quorum. A cluster with one voter fewer would \
             tolerate the same number of failures.",
        ),
        _ => return Vec::new(),
    };
    vec![Finding {
        severity,
        kind: "votes",
        object: "quorum".into(),
        what,
        why,
        command: command.into(),
    }]
}

fn check_paths(input: &DoctorInput<'_>) -> Vec<Finding> {
    let Some(cluster) = input.cluster else {
        return Vec::new();
    };
    let mut found = Vec::new();
    let (mut single, mut addresses) = (Vec::new(), Vec::new());
    for member in &cluster.members {
        // Skip nodes that were asked for a health report. If one of them did not respond,
        // `check_node_report` already reports the node and the reason.
        let was_queried = input.nodes.iter().any(|it| member.name == *it.name);
        let path = cluster.paths.iter().find(|(id, _)| *id == member.id);
        let name = &member.name;
        if matches!(path, Some((_, None))) && member.id != cluster.me && !was_queried {
            found.push(Finding {
                severity: Severity::Danger,
                kind: "not-reached",
                object: name.to_string(),
                what: format!("{name} is unreachable at all of its addresses"),
                why: "The node or the network is down.",
                command: "crm cluster status".into(),
            });
        } else if member.addresses.len() == 1 {
            single.push(name.to_string());
            addresses.push(member.addresses[0]);
        }
    }
    if !single.is_empty() && cluster.members.len() > 1 {
        let all = single.join(", ");
        found.push(Finding {
            severity: Severity::Note,
            kind: "one-path",
            object: "network".into(),
            what: format!("only one address is known for: {all}"),
            why: "No redundant cluster link: one failed cable or switch makes a node appear lost.",
            command: format!(
                "crm cluster set-address {} {} OTHER-ADDRESS",
                single[0], addresses[0]
            ),
        });
    }
    found
}

/// Reports paths that are down while the peer is reachable by another path.
fn check_lost_paths(input: &DoctorInput<'_>, node: &NodeHealthReport) -> Vec<Finding> {
    let members = input.cluster.iter().flat_map(|cluster| &cluster.members);
    let names: BTreeMap<_, _> = members.map(|member| (member.id, &member.name)).collect();
    let mut found = Vec::new();
    let is_up = |path: &&PathStatus| path.state == PathState::Up;
    for path in node.paths.iter().filter(|it| it.state == PathState::Down) {
        let mut peer_paths = node.paths.iter().filter(|it| it.node == path.node);
        if !peer_paths.any(|peer_path| is_up(&peer_path)) {
            continue;
        }
        let other = names.get(&path.node);
        let other = other.map_or_else(|| format!("node {}", path.node), ToString::to_string);
        let why = path.error.as_deref().unwrap_or("no answer");
        found.push(Finding {
            severity: Severity::Warning,
            kind: "path-down",
            object: node.name.clone(),
            what: format!(
                "{} has been unable to reach {other} at {} for {}: {why}",
                node.name,
                path.remote,
                span::readable(path.for_ms)
            ),
            why: "Another path still works. If that path fails too, one of the nodes is considered \
             lost.",
            command: "check the network between them; `crm cluster status` shows all paths".into(),
        });
    }
    found
}

/// Checks the report of a single node.
pub(super) fn check_node_report(node: &NodeHealthReport, now_s: i64) -> Vec<Finding> {
    let name = &node.name;
    let finding = |severity, kind, what: String, why, command: String| Finding {
        severity,
        kind,
        object: name.clone(),
        what,
        why,
        command,
    };
    if let Some(why) = &node.silent {
        return vec![finding(
            Severity::Danger,
            "silent",
            format!("{name} does not respond: {why}"),
            "The node could not be checked.",
            "crm cluster status".into(),
        )];
    }
    let mut found = Vec::new();
    let skew_ms = node.ahead_ms.abs();
    // The measured offset is uncertain by half the round-trip time.
    let min_skew_ms = skew_ms - i64::try_from(node.round_trip_ms / 2).unwrap_or(0);
    if min_skew_ms > MAX_CLOCK_SKEW_MS {
        let (severity, degree) = if min_skew_ms > SEVERE_CLOCK_SKEW_MS {
            (Severity::Danger, "far ")
        } else {
            (Severity::Warning, "")
        };
        let direction = if node.ahead_ms > 0 { "ahead" } else { "behind" };
        let by = span::readable(skew_ms.unsigned_abs());
        found.push(finding(
            severity,
            "clock",
            format!("the clock of {name} is {degree}{direction}: {by}"),
            "Date rules, lifetimes, failure-timeout and unconfirmed changes follow the leader's \
             clock. If this node becomes leader, they expire early or late.",
            "timedatectl set-ntp true      (on that node)".into(),
        ));
    }
    if !node.guard {
        found.push(finding(
            Severity::Danger,
            "no-guard",
            format!("the guard process that monitors the daemon is not running on {name}"),
            "Without the guard, nothing would stop the node's resources if the daemon hangs. No \
             resources are therefore started on the node.",
            "systemctl restart systole      (on that node)".into(),
        ));
    }
    if node.disk_busy_ms > DISK_HANGS_MS {
        let busy = span::readable(node.disk_busy_ms);
        found.push(finding(
            Severity::Danger,
            "disk",
            format!("the disk of {name} is stalled: a write has been pending for {busy}"),
            "The node cannot acknowledge writes. If it is the leader, it stops sending \
             heartbeats and another node takes over.",
            "dmesg | tail -50      (on that node)".into(),
        ));
    }
    if let Some(free) = node.disk_free_mib.filter(|free| *free < DISK_FULL_MIB) {
        found.push(finding(
            Severity::Danger,
            "disk-full",
            format!("{name} has {free} MiB left on the disk of its data directory"),
            "When the space reserved for the Raft log is used up, the node can no longer vote or \
             lead.",
            "df -h /var/lib/systole      (on that node)".into(),
        ));
    }
    if !node.in_vain.is_empty() {
        found.push(finding(
            Severity::Danger,
            "in-vain",
            format!(
                "actions on {name} are repeating without effect: {}",
                node.in_vain.join(", ")
            ),
            "An agent cannot be run or reports an incorrect state, or the resource's history is \
             corrupt. The log of this node has the cause.",
            "crm resource refresh RESOURCE".into(),
        ));
    }
    if let Some(end) = node
        .certificate_until_s
        .filter(|end| *end - now_s < CERT_EXPIRY_WARNING_S)
    {
        let is_expired = end <= now_s;
        found.push(finding(
            if is_expired {
                Severity::Danger
            } else {
                Severity::Warning
            },
            "certificate",
            format!(
                "the certificate of {name} expires at {}",
                DateTime::from_epoch(end)
            ),
            "After that, the other nodes reject its connections.",
            match is_expired {
                true => format!("crm cluster remove {name}, and join again with a new token"),
                false => format!("crm cluster rotate-certificate {name}"),
            },
        ));
    }
    found
}

/// False for a witness, and for a node from which every resource with this agent is banned.
fn needs_agent(input: &DoctorInput<'_>, node: &str, agent: &str) -> bool {
    let mut members = input.cluster.iter().flat_map(|it| &it.members);
    let all = input.facts.rscs.enumerate();
    let mut users = all
        .filter(|(_, it)| super::agent_file_name(it).as_deref() == Some(agent))
        .peekable();
    let is_banned = users.peek().is_some()
        && users.all(|(rsc, _)| super::inspection::is_banned(input.cib, input.facts, rsc, node));
    !is_banned && !members.any(|it| it.name.as_str() == node && !it.role.runs_resources())
}

/// Reports agents that are missing on some nodes or differ between nodes.
fn check_agents(input: &DoctorInput<'_>, reports: &[&NodeHealthReport]) -> Vec<Finding> {
    let mut by_agent: BTreeMap<&str, BTreeMap<Option<&str>, Vec<&str>>> = BTreeMap::new();
    for node in reports {
        for (agent, digest) in &node.agents {
            if digest.is_none() && !needs_agent(input, &node.name, agent) {
                continue;
            }
            let nodes = by_agent.entry(agent).or_default();
            nodes.entry(digest.as_deref()).or_default().push(&node.name);
        }
    }
    let mut found = Vec::new();
    for (agent, versions) in by_agent {
        if let Some(without) = versions.get(&None) {
            let nowhere = versions.len() == 1;
            found.push(Finding {
                severity: Severity::Danger,
                kind: "agent-missing",
                object: agent.to_owned(),
                what: format!("{agent} is not installed on {}", without.join(", ")),
                why: if nowhere {
                    "Resources that use it cannot run anywhere."
                } else {
                    "Resources that use it cannot fail over there."
                },
                command: install_advice(Package::of_agent(agent), &without.join(", ")),
            });
        }
        let differ: Vec<String> = versions
            .iter()
            .filter(|(digest, _)| digest.is_some())
            .map(|(_, nodes)| nodes.join("+"))
            .collect();
        if differ.len() > 1 {
            found.push(Finding {
                severity: Severity::Warning,
                kind: "agent-differs",
                object: agent.to_owned(),
                what: format!("{agent} differs between nodes: {}", differ.join(" / ")),
                why: "It may behave differently after a failover.",
                command: "install the same version on all nodes".into(),
            });
        }
    }
    found
}

/// Reports diverged CIBs. All nodes apply the same writes, so a difference indicates a bug or disk
/// corruption.
fn check_cib_divergence(reports: &[&NodeHealthReport]) -> Option<Finding> {
    let mut digests: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in reports {
        if let Some((_, digest)) = &node.cib {
            digests.entry(digest).or_default().push(&node.name);
        }
    }
    let groups: Vec<String> = digests.values().map(|nodes| nodes.join(", ")).collect();
    (groups.len() > 1).then(|| Finding {
        severity: Severity::Danger,
        kind: "cib-differs",
        object: "cib".into(),
        what: format!(
            "not all nodes have the same CIB after the same writes: {}",
            groups.join(" / ")
        ),
        why: "The next leader may use a different configuration, or treat running resources as \
             stopped.",
        command: "crm node delete NODE      (for each node in the minority; then move its data \
             directory aside and join again)"
            .into(),
    })
}

/// Reports properties that should be equal on all nodes but differ.
fn check_node_differences(reports: &[&NodeHealthReport]) -> Vec<Finding> {
    let mut found = Vec::from_iter(check_cib_divergence(reports));
    let mut mtus: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in reports {
        versions.entry(&node.version).or_default().push(&node.name);
        for (interface, mtu) in node.mtus.values() {
            let interfaces = mtus.entry(*mtu).or_default();
            let text = format!("{} on {}", interface, node.name);
            if !interfaces.contains(&text) {
                interfaces.push(text);
            }
        }
    }
    if mtus.len() > 1 {
        let all: Vec<String> = mtus
            .iter()
            .map(|(mtu, nodes)| format!("{mtu} ({})", nodes.join(", ")))
            .collect();
        found.push(Finding {
            severity: Severity::Warning,
            kind: "mtu",
            object: "network".into(),
            what: format!(
                "the interfaces of the cluster have different MTUs: {}",
                all.join("; ")
            ),
            why: "Small packets pass and large ones are dropped: leases are renewed, but snapshots \
                 never arrive.",
            command: "ip link set dev INTERFACE mtu MTU      (the same on all nodes)".into(),
        });
    }
    if versions.len() > 1 {
        let all: Vec<String> = versions
            .iter()
            .map(|(version, nodes)| format!("{version} ({})", nodes.join(", ")))
            .collect();
        found.push(Finding {
            severity: Severity::Note,
            kind: "versions",
            object: "systole".into(),
            what: format!("the nodes run different versions: {}", all.join("; ")),
            why: "Mixed versions are intended only during an upgrade.",
            command: "finish the upgrade, one node at a time".into(),
        });
    }
    found
}
