//! Checks based on the CIB alone: disabled safety features, leftover constraints and single points
//! of failure.

use std::collections::BTreeSet;

use super::{DoctorInput, Finding, Severity};
use crate::{
    analysis::{
        forecast,
        problem_record::{ProblemKind, recorded_problems},
        quorum::VoterAvailability,
        validate,
    },
    cib::config::{automatic::AUTO_FENCING, moves::Move},
    policy::{
        DateVerdict, evaluate_date,
        facts::{NodeKind, ResourceKind, options::QuorumPolicy},
    },
    show,
    terms::{DateTime, Score, Verb},
    xml::Element,
};

/// Returns all findings of this module.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let mut found = check_safety(input);
    found.extend(check_leftover_constraints(input));
    found.extend(check_spelling(input));
    found.extend(check_monitors(input));
    found.extend(check_stop_timeouts(input));
    found.extend(check_failures(input));
    found.extend(check_failover_history(input));
    found.extend(check_single_node_failures(input));
    found
}

/// Returns the names of the cluster nodes, excluding remote and guest nodes.
pub(super) fn cluster_node_names(input: &DoctorInput<'_>) -> Vec<String> {
    let facts = input.facts;
    let cluster_nodes = facts
        .node_order
        .iter()
        .filter(|node| facts.node_kind(**node) == NodeKind::Cluster);
    cluster_nodes
        .map(|node| facts.nodes[*node].name.to_string())
        .collect()
}

/// Returns what keeps fencing off, and the command that changes it.
fn describe_disabled_fencing(input: &DoctorInput<'_>) -> (String, &'static str) {
    let devices = show::fence_devices(input.facts);
    let is_automatic = crate::cib::config::options::boolean(input.cib, AUTO_FENCING);
    if !is_automatic || devices.is_empty() {
        let command = match is_automatic {
            true => "crm configure primitive fence1 stonith:AGENT params ...",
            false => {
                "crm configure primitive fence1 stonith:AGENT params ... ; crm configure property stonith-enabled=true"
            }
        };
        return ("fencing is disabled".into(), command);
    }
    let mut unlisted = cluster_node_names(input);
    unlisted.retain(|node| !devices.iter().any(|it| it.may_fence(node)));
    match unlisted.is_empty() {
        true => (
            "fencing is disabled until every node is online, no failure calls for fencing, and the devices \
             have passed their tests"
                .into(),
            "crm status",
        ),
        false => (
            format!(
                "fencing is disabled until a device lists {}",
                unlisted.join(", ")
            ),
            "crm configure edit DEVICE      (params pcmk_host_list)",
        ),
    }
}

fn check_safety(input: &DoctorInput<'_>) -> Vec<Finding> {
    let options = &input.facts.options;
    let mut found = Vec::new();
    let is_multi_node = cluster_node_names(input).len() > 1;
    let protections = show::protections(input.cib, input.facts);
    let by_watchdogs = protections
        .iter()
        .all(|it| it.by == crate::show::Mechanism::Watchdog);
    if is_multi_node && !options.fencing_enabled && !by_watchdogs {
        let (what, command) = describe_disabled_fencing(input);
        found.push(Finding {
            severity: Severity::Warning,
            kind: "no-fencing",
            object: "stonith-enabled".into(),
            what,
            why: match input.cluster.is_some_and(|it| it.more.is_two_node_mode()) {
                true => "In two-node mode, a failover then waits for `crm cluster confirm-off`.",
                false => {
                    "A hung node cannot be proven dead: recovery waits for its run lease to \
                          expire, and shared data is not protected."
                }
            },
            command: command.into(),
        });
        found.extend(check_unkillable_resources(input));
    } else if is_multi_node && !input.facts.fence_device_known {
        found.push(Finding {
            severity: Severity::Danger,
            kind: "no-fence-device",
            object: "stonith-enabled".into(),
            what: "fencing is on, but there is no fence device".into(),
            why: "No resources are started or recovered.",
            command: "crm configure primitive fence1 stonith:AGENT params ...".into(),
        });
    } else if is_multi_node && options.fencing_enabled {
        let unprotected = protections
            .iter()
            .filter(|it| it.by == crate::show::Mechanism::Nothing);
        let unprotected =
            unprotected.filter(|it| super::sbd::unmonitored_sbd_device(input, &it.node).is_none());
        found.extend(unprotected.map(|it| Finding {
            severity: Severity::Danger,
            kind: "not-fenced",
            object: it.node.clone(),
            what: format!(
                "{} can't be fenced: {}",
                it.node,
                it.text.trim_start_matches("nothing: ")
            ),
            why: "If it fails, its resources are not recovered until an operator confirms that it \
                 is down.",
            command: format!(
                "crm configure edit DEVICE      (params pcmk_host_list: add {})",
                it.node
            ),
        }));
    }
    if is_multi_node && options.no_quorum_policy == QuorumPolicy::Ignore {
        found.push(Finding {
            severity: Severity::Danger,
            kind: "quorum-ignored",
            object: "no-quorum-policy".into(),
            what: "no-quorum-policy=ignore".into(),
            why: "After a network partition both sides run the same resources, unless fencing \
                 stops one side.",
            command: "crm configure property no-quorum-policy=stop".into(),
        });
    }
    if is_multi_node && !options.enable_startup_probes {
        found.push(Finding {
            severity: Severity::Warning,
            kind: "not-probed",
            object: "enable-startup-probes".into(),
            what: "enable-startup-probes=false".into(),
            why: "A resource started outside the cluster on a new node is not detected, and is \
                 started a second time elsewhere.",
            command: "crm configure property enable-startup-probes=true".into(),
        });
    }
    if options.maintenance_mode {
        found.push(Finding {
            severity: Severity::Warning,
            kind: "maintenance-mode",
            object: "maintenance-mode".into(),
            what: "the whole cluster is in maintenance".into(),
            why: "Nothing is monitored or recovered.",
            command: "crm configure property maintenance-mode=false".into(),
        });
    }
    let unmanaged = input.facts.rscs.iter().filter(|rsc| {
        // Skip a resource that is unmanaged only because its node is in maintenance or because a
        // failure blocks it. Other checks report both cases.
        let mut on = rsc.active.iter();
        let node_in_maintenance = on.any(|node| input.facts.nodes[*node].maintenance);
        let is_unmanaged = !rsc.flags.managed && !rsc.flags.blocked && !node_in_maintenance;
        rsc.is_primitive() && !rsc.flags.removed && is_unmanaged && !options.maintenance_mode
    });
    for rsc in unmanaged {
        found.push(Finding {
            severity: Severity::Note,
            kind: "unmanaged",
            object: rsc.id.to_string(),
            what: format!("{} is not managed", rsc.id),
            why: "The cluster neither recovers nor moves it.",
            command: match rsc.flags.maintenance {
                true => format!("crm resource maintenance {} off", rsc.xml_id),
                false => format!("crm resource manage {}", rsc.xml_id),
            },
        });
    }
    let round = crate::ops::maintenance::recorded_round(input.cib).unwrap_or_default();
    for node in input.facts.nodes.iter() {
        if node.online && (node.standby || node.maintenance) {
            let (what, subcommand) = if node.standby {
                ("standby", "online")
            } else {
                ("maintenance", "ready")
            };
            found.push(Finding {
                severity: Severity::Note,
                kind: "node-out-of-use",
                object: node.name.to_string(),
                what: format!("{} is in {what}", node.name),
                why: "It cannot take over resources when another node fails.",
                command: match round.drained_node() == Some(node.name.as_str()) {
                    true => "systole maintain --status".into(),
                    false => format!("crm node {subcommand} {}", node.name),
                },
            });
        }
    }
    found
}

/// Reports resources that cannot be stopped by killing their processes. When a stop takes too long,
/// an isolated node falls back to killing the processes. If that does not stop the resource, it
/// could keep running on the isolated node while another node recovers it.
fn check_unkillable_resources(input: &DoctorInput<'_>) -> Vec<Finding> {
    let primitives = input.facts.rscs.iter().filter(|rsc| rsc.is_primitive());
    let unkillable = primitives.filter(|rsc| {
        let agent = super::agent_file_name(rsc).unwrap_or_default();
        let kind = agent.rsplit(':').next().unwrap_or_default();
        crate::node::NEVER_CONTAINED_AGENTS.contains(&kind) && !rsc.flags.removed
    });
    unkillable
        .map(|rsc| Finding {
            severity: Severity::Danger,
            kind: "outlives-its-node",
            object: rsc.id.to_string(),
            what: format!("{} can't be stopped by killing its processes, and fencing is disabled", rsc.id),
            why: "An isolated node that cannot stop it in time resets itself; where that is impossible, \
             recovery is blocked. A hung or paused host does neither, and may still use the data.",
            command: "crm configure primitive fence1 stonith:AGENT params ... ; crm configure property stonith-enabled=true".into(),
        })
        .collect()
}

/// Reports expired constraints, and permanent constraints left behind by `move` or `ban`.
fn check_leftover_constraints(input: &DoctorInput<'_>) -> Vec<Finding> {
    let root = input.cib.root();
    let moves = Move::all(root, input.now_s);
    let mut found: Vec<Finding> = moves
        .iter()
        .filter(|it| it.until_s.is_none())
        .map(|it| Finding {
            severity: Severity::Warning,
            kind: "move-left-behind",
            object: it.id.clone(),
            what: format!(
                "{} is {} {} by {}, permanently",
                it.rsc,
                if it.ban { "banned from" } else { "pinned to" },
                it.node.as_deref().unwrap_or("some nodes"),
                it.id
            ),
            why: "A move or ban left this constraint behind: the resource does not fail over as configured.",
            command: format!("crm resource clear {}", it.rsc),
        })
        .collect();
    let now = DateTime::from_epoch(input.now_s);
    let constraints = root.descend(&["configuration", "constraints"]);
    for constraint in constraints.into_iter().flat_map(Element::children) {
        let Some(id) = constraint.id() else { continue };
        if is_rule_expired(constraint, now) {
            let move_constraint = moves.iter().find(|it| it.id == id);
            found.push(Finding {
                severity: Severity::Note,
                kind: "expired",
                object: id.to_owned(),
                what: format!("the constraint {id} has expired"),
                why: "It no longer has any effect and clutters the configuration.",
                command: match move_constraint {
                    Some(it) => format!("crm resource clear {}", it.rsc),
                    None => format!("crm configure delete {id}"),
                },
            });
        }
    }
    found
}

/// Whether the rule has expired permanently. A `date_spec` recurs, so it never expires. An `or`
/// rule expires only when all of its conditions have expired.
fn is_rule_expired(part: &Element, now: DateTime) -> bool {
    const PARTS: [&str; 5] = [
        "rule",
        "expression",
        "date_expression",
        "rsc_expression",
        "op_expression",
    ];
    let inner = part.children().filter(|it| PARTS.contains(&it.tag()));
    let expired: Vec<bool> = inner.map(|it| is_rule_expired(it, now)).collect();
    match part.tag() {
        "date_expression" => {
            let recurs = part.get("operation") == Some("date_spec");
            !recurs && evaluate_date(part, now).0 == DateVerdict::Expired
        }
        "rule" if part.get("boolean-op") != Some("or") => expired.contains(&true),
        _ => !expired.is_empty() && !expired.contains(&false),
    }
}

/// Reports misspelt names and invalid values, which the cluster ignores.
fn check_spelling(input: &DoctorInput<'_>) -> Vec<Finding> {
    let configuration = input.cib.configuration().into_iter();
    let invalid = configuration
        .clone()
        .flat_map(validate::settings::invalid_settings);
    let names = configuration.flat_map(|it| validate::find_misspellings(it, &|_| true));
    names
        .map(|it| Finding {
            severity: Severity::Warning,
            kind: "misspelt",
            what: format!("{}: {}", it.object, it.text),
            why: "The cluster ignores this name.",
            command: format!("crm configure edit {}", it.object),
            object: it.object,
        })
        .chain(invalid.map(|it| Finding {
            severity: Severity::Warning,
            kind: "invalid-value",
            object: String::new(),
            what: it.to_string(),
            why: "It was stored or imported, and cannot take effect as written.",
            command: "crm configure edit".into(),
        }))
        .collect()
}

/// Reports resources without a recurring monitor.
fn check_monitors(input: &DoctorInput<'_>) -> Vec<Finding> {
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    for rsc in input.facts.rscs.iter() {
        let is_monitored = rsc
            .ops
            .iter()
            .any(|op| op.name == Verb::Monitor && op.interval_ms > 0 && op.enabled);
        let is_relevant = rsc.is_primitive()
            && !rsc.flags.removed
            && !rsc.flags.internal
            && !rsc.flags.connection;
        if !is_relevant || is_monitored || !seen.insert(&rsc.xml_id) {
            continue;
        }
        let id = &rsc.xml_id;
        found.push(Finding {
            severity: Severity::Warning,
            kind: "no-monitor",
            object: id.to_string(),
            what: format!("{id} has no monitor"),
            why: "A failure on a healthy node is not detected.",
            command: format!(
                "crm configure edit {id}      (add: op monitor interval=10s timeout=20s)"
            ),
        });
    }
    found
}

/// Reports units that get less time to stop than systemd would give them, without anyone choosing so.
fn check_stop_timeouts(input: &DoctorInput<'_>) -> Vec<Finding> {
    const DEFAULT_MS: u64 = 20_000;
    let facts = input.facts;
    let units = facts.rscs.enumerate().filter(|(rsc, it)| {
        facts.options.fencing_enabled
            && &*it.agent.class == "systemd"
            && !it.flags.removed
            && it.instance.unwrap_or(0) == 0
            && it.ops.iter().all(|op| op.name != Verb::Stop)
            && facts.op_meta(*rsc, None, &Verb::Stop.into(), 0).timeout_ms == DEFAULT_MS
    });
    let findings = units.map(|(_, it)| &it.xml_id).map(|id| Finding {
        severity: Severity::Note,
        kind: "default-stop-timeout",
        object: id.to_string(),
        what: format!("{id} has only the default 20 s to stop"),
        why: "If its unit needs longer, even a planned move gets the node fenced.",
        command: format!("crm configure edit {id}      (add: op stop timeout=100s)"),
    });
    findings.collect()
}

/// Reports failures that have not been cleaned up.
fn check_failures(input: &DoctorInput<'_>) -> Vec<Finding> {
    let facts = input.facts;
    let mut found: Vec<Finding> = Vec::new();
    for failed in &facts.failed_ops {
        let rsc = &facts.rscs[failed.rsc].xml_id;
        let node = facts.nodes[failed.node].name.as_str();
        let command = format!("crm resource cleanup {rsc} {node}");
        if found.iter().any(|it| it.command == command) {
            continue;
        }
        found.push(Finding {
            severity: Severity::Note,
            kind: "failure-left",
            object: rsc.to_string(),
            what: format!("a failure of {rsc} on {node} has not been cleaned up"),
            why: "The failure counts towards migration-threshold. A failed start also bans the \
             resource from that node.",
            command,
        });
    }
    found
}

/// Reports resources that, according to the operation history, have only ever run on one node.
fn check_failover_history(input: &DoctorInput<'_>) -> Vec<Finding> {
    let facts = input.facts;
    let all = cluster_node_names(input);
    if all.len() < 2 {
        return Vec::new();
    }
    let runs = facts.history.iter().filter(|entry| {
        entry.recorded.ops.iter().any(|op| {
            let started = matches!(
                op.task,
                Verb::Start | Verb::Stop | Verb::Promote | Verb::MigrateFrom
            );
            started || (op.interval_ms > 0 && op.rc == Some(0))
        })
    });
    let runs = BTreeSet::from_iter(runs.filter_map(|it| Some((it.rsc?, it.node))));
    // A lost node's history is erased, but its problem names the resources that it ran.
    let mut losses = recorded_problems(input.cib);
    losses.retain(|it| it.kind == ProblemKind::NodeLost);
    let mut found = Vec::new();
    for rsc in facts.rscs.indexes() {
        let it = &facts.rscs[rsc];
        let is_single_instance = it.is_primitive()
            && !it.flags.removed
            && !it.flags.fence_device
            && !matches!(
                facts.rscs[facts.top_of(rsc)].kind,
                ResourceKind::Clone(_) | ResourceKind::Bundle(_)
            );
        let [node] = it.active.as_slice() else {
            continue;
        };
        if !is_single_instance {
            continue;
        }
        let current_node = &facts.nodes[*node].name;
        let has_failed_over =
            (losses.iter().filter_map(|it| it.about.split_first())).any(|(lost, ran)| {
                lost != current_node.as_str() && ran.contains(&it.xml_id.to_string())
            });
        let ran_elsewhere = has_failed_over
            || (facts.nodes.indexes()).any(|on| on != *node && runs.contains(&(rsc, on)));
        let allowed = it
            .allowed
            .iter()
            .filter(|(_, entry)| entry.score > Score::MINUS_INFINITY);
        if !ran_elsewhere && allowed.count() > 1 {
            found.push(Finding {
                severity: Severity::Note,
                kind: "never-failed-over",
                object: it.id.to_string(),
                what: format!(
                    "{} has no recorded run on any node other than {current_node}",
                    it.id
                ),
                why: "Failover to another node is untested.",
                command: format!(
                    "crm drill --node {current_node}      (simulates; add --really to test it)"
                ),
            });
        }
    }
    found
}

/// Reports services that would be lost if a single node failed.
fn check_single_node_failures(input: &DoctorInput<'_>) -> Vec<Finding> {
    let facts = input.facts;
    let votes = VoterAvailability::from_status(input.cluster, facts);
    let all = cluster_node_names(input);
    if all.len() < 2 {
        return Vec::new();
    }
    let is_online = |node: &String| {
        facts
            .node_by_name(node)
            .is_none_or(|it| facts.nodes[it].online)
    };
    let failures = Vec::from_iter(all.into_iter().filter(is_online).map(|name| {
        let nodes = vec![name.clone()];
        forecast::FailureScenario {
            quorate: votes.quorate_without(&nodes),
            name,
            nodes,
        }
    }));
    let at = crate::clock::input_at(input.now_s);
    let mut found = Vec::new();
    for result in forecast::Drill::simulate_each(input.cib.root(), &at, &failures)
        .iter()
        .flatten()
    {
        let node = &result.failure.name;
        let (lost, causes): (Vec<_>, Vec<_>) = result.losses().unzip();
        if let Some(cause) = causes.first() {
            found.push(Finding {
                severity: Severity::Danger,
                kind: "single-point",
                object: node.clone(),
                what: format!("without {node}, {} would be lost: {cause}", lost.join(", ")),
                why: "Single point of failure.",
                command: format!("crm drill --node {node}"),
            });
        }
    }
    found
}
