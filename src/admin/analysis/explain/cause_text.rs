//! Renders causes as text, each with the id of its source.

use super::types::CauseDescription;
use crate::{
    graph::{self, ActionId},
    ops::glue_plugins,
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{Cause, Contribution},
        facts::FailQuery,
    },
    terms::{AgentName, DateTime, ExecStatus, OcfExit, OpKey, Role, Score, Verb, span},
};

/// Marker stored in the `rule` field of a `Cause::Location` whose constraint applies only to the
/// promoted role.
pub(super) const PROMOTED_ROLE: &str = "role=Promoted";

/// Whether the cause affects which instance is promoted, but not where instances run.
pub(super) fn affects_only_promotion(cause: &Cause) -> bool {
    match cause {
        Cause::PromotedWith { .. } => true,
        Cause::Location { rule, .. } => rule.as_deref() == Some(PROMOTED_ROLE),
        _ => false,
    }
}

/// Returns a resource's agent.
pub(super) fn agent(outcome: &Outcome, rsc: RscIdx) -> AgentName {
    let agent = &outcome.facts.rscs[rsc].agent;
    AgentName::new(&agent.class, agent.provider.as_deref(), &agent.kind)
}

/// Returns a resource's id.
pub(super) fn id(outcome: &Outcome, rsc: RscIdx) -> &str {
    outcome.facts.rscs[rsc].id.as_str()
}

/// Returns a node's name.
pub(super) fn name(outcome: &Outcome, node: NodeIdx) -> &str {
    outcome.facts.nodes[node].name.as_str()
}

/// Returns a resource's display name. Implicit bundle components use the bundle's id.
pub(super) fn display_name(outcome: &Outcome, rsc: RscIdx) -> &str {
    id(outcome, outcome.facts.bundle_of(rsc).unwrap_or(rsc))
}

/// Returns the node on which a primitive is placed.
pub(super) fn assigned_node(outcome: &Outcome, rsc: RscIdx) -> Option<NodeIdx> {
    let found = outcome.placed.iter().find(|(placed, _)| *placed == rsc);
    found.and_then(|(_, node)| *node)
}

/// Joins names with commas and a final `and`.
pub(super) fn join_with_and(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Returns the suffix `, which runs nowhere` if no part of the resource given in `with` is placed.
/// Otherwise returns an empty string.
pub(super) fn unplaced_suffix(outcome: &Outcome, with: RscIdx) -> &'static str {
    let mut stack = vec![with];
    while let Some(rsc) = stack.pop() {
        if assigned_node(outcome, rsc).is_some() {
            return "";
        }
        stack.extend(&outcome.facts.rscs[rsc].children);
    }
    ", which runs nowhere"
}

/// Describes a score contribution from the point of view of `rsc`.
pub(super) fn describe_contribution(
    outcome: &Outcome,
    found: &Contribution,
    rsc: RscIdx,
) -> String {
    let mut text = match (&found.cause, found.node) {
        (
            Cause::Location {
                constraint,
                rule: Some(rule),
            },
            Some(node),
        ) => {
            let values = tested_attributes(rule).into_iter().map(|name| {
                match outcome.facts.nodes[node].attributes.get(name) {
                    Some(value) => format!(
                        "; {name}={}",
                        crate::language::SecretMasker::default().shown(name, value)
                    ),
                    None => format!("; {name} is not set"),
                }
            });
            format!(
                "location {constraint} ({rule}{})",
                values.collect::<String>()
            )
        }
        (Cause::Health { strategy }, Some(node)) => {
            let facts = &outcome.facts;
            let all = facts.nodes[node].attributes.with_prefix("#health");
            let values: Vec<String> = all
                .filter(|(_, value)| facts.score(value) != Some(Score::ZERO))
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            format!(
                "node health {} (node-health-strategy={strategy})",
                values.join(", ")
            )
        }
        (cause @ Cause::Capacity { what, .. }, Some(node)) => {
            describe_cause(outcome, cause) + &capacity_users_suffix(outcome, what, node)
        }
        (cause @ Cause::Threshold { rsc, .. }, Some(node)) => {
            let failure = describe_last_failure(outcome, failed_resource(outcome, *rsc), node);
            failure.map(|it| format!("{it}, and ")).unwrap_or_default()
                + &describe_cause(outcome, cause)
        }
        (cause, _) => describe_cause(outcome, cause),
    };
    if found.rsc != rsc && !matches!(found.cause, Cause::Meta { .. }) {
        text.push_str(&format!(" (of {})", id(outcome, found.rsc)));
    }
    text
}

/// Names the resources that take a node's capacity, if any.
fn capacity_users_suffix(outcome: &Outcome, what: &str, node: NodeIdx) -> String {
    const MAX_NAMES: usize = 3;
    let uses = |rsc: RscIdx| {
        outcome.facts.rscs[rsc]
            .utilization
            .get(what)
            .is_some_and(|it| it != "0")
    };
    let users = outcome
        .placed
        .iter()
        .filter(|(rsc, on)| *on == Some(node) && uses(*rsc));
    let mut names: Vec<&str> = users
        .map(|(rsc, _)| id(outcome, *rsc))
        .take(MAX_NAMES + 1)
        .collect();
    if let Some(last) = names.get_mut(MAX_NAMES) {
        *last = "others";
    }
    match names.is_empty() {
        true => String::new(),
        false => format!(" beside {}", join_with_and(&names)),
    }
}

/// Returns the node attributes that a rule in crm syntax tests, except built-in ones.
pub(super) fn tested_attributes(rule: &str) -> Vec<&str> {
    let words: Vec<&str> = rule.split_whitespace().collect();
    let mut found = Vec::new();
    for expression in words.split(|word| matches!(*word, "and" | "or")) {
        let (["defined" | "not_defined", name] | [name, _, _]) = expression else {
            continue;
        };
        let is_built_in =
            *name == "date" || (name.starts_with('#') && !name.starts_with("#health"));
        if !is_built_in && !found.contains(name) {
            found.push(*name);
        }
    }
    found
}

/// Describes a cause.
pub(super) fn describe_cause(outcome: &Outcome, cause: &Cause) -> String {
    let id = |rsc: &RscIdx| id(outcome, *rsc);
    let node = |node: &NodeIdx| name(outcome, *node);
    match cause {
        Cause::Location {
            constraint,
            rule: None,
        } => format!("location {constraint}"),
        Cause::Location {
            constraint,
            rule: Some(rule),
        } => format!("location {constraint} ({rule})"),
        Cause::Colocation {
            constraint, with, ..
        } if constraint.starts_with('#') => {
            let nowhere = unplaced_suffix(outcome, *with);
            format!("it is implicitly colocated with {}{nowhere}", id(with))
        }
        Cause::Colocation {
            constraint,
            with,
            apart: true,
        } => {
            let with = display_name(outcome, *with);
            format!("colocation {constraint} keeps it apart from {with}")
        }
        Cause::Colocation {
            constraint, with, ..
        } => {
            let nowhere = unplaced_suffix(outcome, *with);
            let with = display_name(outcome, *with);
            format!("colocation {constraint} with {with}{nowhere}")
        }
        Cause::PromotedWith { constraint, with } => {
            format!(
                "colocation {constraint} with {}",
                display_name(outcome, *with)
            )
        }
        Cause::Ordering { constraint } => format!("order {constraint}"),
        Cause::Partner { constraint, with } => {
            format!(
                "it needs {} on the same node (order {constraint})",
                display_name(outcome, *with)
            )
        }
        Cause::Ticket { ticket, constraint } => {
            let state = outcome.facts.tickets.get(ticket);
            let state = match state {
                Some(state) if state.granted && state.standby => "is in standby",
                _ => "is not granted",
            };
            format!("ticket {ticket} {state} ({constraint})")
        }
        Cause::Capacity { what, need, left } => {
            format!("requires {need} {what}, but only {left} is available (placement-strategy)")
        }
        Cause::Option(name @ "no-quorum-policy") => {
            let policy = outcome.facts.options.table.get(name).unwrap_or("stop");
            format!("there is no quorum ({name}={policy})")
        }
        Cause::Option(name) => format!("cluster option {name}"),
        Cause::Meta { rsc, name } => describe_limit(outcome, *rsc, name),
        Cause::Stickiness => "it prefers to stay (resource-stickiness)".to_owned(),
        Cause::Unmanaged => "it is unmanaged".to_owned(),
        Cause::Removed => "it is no longer configured".to_owned(),
        Cause::NodeScore => "node score".to_owned(),
        Cause::Failure {
            rsc,
            node: on,
            task,
            interval_ms,
            rc,
            status,
            on_fail,
        } => {
            let interval = if *interval_ms > 0 {
                format!(" every {}", span::readable(*interval_ms))
            } else {
                String::new()
            };
            let mut result = describe_result(&agent(outcome, *rsc), *rc, *status);
            if let Some(reason) = exit_reason(outcome, *rsc, *on, task, *interval_ms) {
                result.push_str(&format!(", {reason}"));
            }
            let handling = match on_fail.to_string().as_str() {
                // A probe's failure that only excludes the node; no setting applies.
                "masked" => String::new(),
                "block" if *task == Verb::Stop && !outcome.facts.options.fencing_enabled => {
                    " (on-fail=block, the default for a stop while fencing is off)".to_owned()
                }
                other => {
                    let (resource, node) =
                        (&outcome.facts.rscs[*rsc].id, &outcome.facts.nodes[*on].name);
                    let mut blocks =
                        crate::coordinator::containment::blocks(outcome.facts.status());
                    let block = blocks.find(|it| {
                        it.node == node.as_str()
                            && [resource.as_str(), resource.base()].contains(&it.resource)
                    });
                    match block.filter(|_| *task == Verb::Stop) {
                        Some(it) => format!(" ({}: {})", it.cause(), it.remedy()),
                        None => format!(" (on-fail={other})"),
                    }
                }
            };
            format!(
                "{task}{interval} of {} failed on {}: {result}{handling}",
                id(rsc),
                node(on)
            )
        }
        Cause::Threshold {
            rsc,
            count,
            threshold,
            last_failure_s,
        } => {
            let owner = id(&failed_resource(outcome, *rsc));
            describe_threshold_reached(owner, *count, *threshold, *last_failure_s)
        }
        Cause::Placed { rsc, from, to } => describe_placement(outcome, *rsc, *from, *to),
        Cause::Role { rsc, from, to } => {
            format!("{} changes role from {from} to {to}", id(rsc))
        }
        Cause::Recovery { rsc } => describe_recovery(outcome, *rsc),
        Cause::Restart { rsc } => format!("{} must be restarted", id(rsc)),
        Cause::Interrupted => "a live migration was interrupted".to_owned(),
        Cause::Unknown => "its state on that node has not been probed yet".to_owned(),
        Cause::Operation { id } => format!("operation {id} is configured"),
        Cause::Cancelled(why) => format!("cancelled: {why}"),
        Cause::Forget(why) => format!("failures are cleared: {why}"),
        Cause::Leaving { node: on } => format!("{} is shutting down", node(on)),
        Cause::Unreachable { rsc } => format!("{} can't be stopped there", id(rsc)),
        Cause::MultiplyActive { rsc } => {
            format!("{} may run on only one node (multiple-active)", id(rsc))
        }
        Cause::Health { strategy } => format!("node health (strategy {strategy})"),
        Cause::ShutdownLock { node: on } => {
            format!(
                "locked to {} while that node is down (shutdown-lock)",
                node(on)
            )
        }
        Cause::ExclusiveDiscovery => {
            "resource-discovery=exclusive restricts it to other nodes".to_owned()
        }
        Cause::Implied(what) => (*what).to_owned(),
        Cause::NodeState(what) => (*what).to_owned(),
        Cause::DefinitionChanged => "the resource definition changed".to_owned(),
    }
}

/// Returns the resource that actually failed: either `rsc` or a resource that `rsc` launches. The
/// two can differ because a failure of a guest node's connection counts against the guest resource,
/// even if the guest resource is healthy.
fn failed_resource(outcome: &Outcome, rsc: RscIdx) -> RscIdx {
    let facts = &outcome.facts;
    let query = FailQuery {
        effective: true,
        launched: false,
    };
    let has_failed = |rsc: &RscIdx| {
        let mut nodes = facts.node_order.iter();
        let mut timeouts_off = facts.timeouts_off.clone();
        nodes.any(|node| {
            facts
                .fail_count(&mut timeouts_off, *rsc, *node, query)
                .count
                > Score::ZERO
        })
    };
    let mut launched = facts.rscs[rsc].launched.iter().copied();
    match has_failed(&rsc) {
        true => rsc,
        false => launched.find(has_failed).unwrap_or(rsc),
    }
}

/// Describes the limit set by a meta attribute.
fn describe_limit(outcome: &Outcome, rsc: RscIdx, name: &str) -> String {
    let owner = display_name(outcome, rsc);
    let it = &outcome.facts.rscs[rsc];
    let value = match (name, it.clone_facts(), it.bundle()) {
        ("clone-max", Some(clone), _) => Some(clone.max),
        ("clone-node-max", Some(clone), _) => Some(clone.node_max),
        ("replicas-per-host", _, Some(bundle)) => Some(bundle.per_host),
        _ => None,
    };
    match value {
        Some(value) if name == "clone-max" => {
            format!("{owner} has reached its instance limit ({name}={value})")
        }
        Some(value) => {
            format!("{owner} has reached its instance limit on that node ({name}={value})")
        }
        None => format!("{name} of {owner}"),
    }
}

/// Describes a resource's last failure on a node, if the agent or the executor gave a reason.
fn describe_last_failure(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> Option<String> {
    let rscs = &outcome.facts.rscs;
    let mut failed = outcome.facts.failed_ops.iter().rev();
    let last = failed.find(|it| it.node == node && rscs[it.rsc].xml_id == rscs[rsc].xml_id)?;
    let key: OpKey = last.key.parse().ok()?;
    let reason = exit_reason(outcome, last.rsc, node, &key.task, key.interval_ms)?;
    Some(format!("the {} failed ({reason})", key.task))
}

/// Returns the agent's exit reason, if the operation's last failure is still recorded.
fn exit_reason<'a>(
    outcome: &'a Outcome,
    rsc: RscIdx,
    node: NodeIdx,
    task: &Verb,
    interval_ms: u64,
) -> Option<&'a str> {
    let facts = &outcome.facts;
    let mut failed = facts.failed_ops.iter().rev();
    let found = failed.find(|op| {
        let key = op.key.parse::<OpKey>();
        (op.rsc, op.node) == (rsc, node)
            && key.is_ok_and(|key| key.task == *task && key.interval_ms == interval_ms)
    })?;
    let (entry, at) = found.entry;
    let entry = &facts.history.at(entry).recorded.ops[at].element;
    entry.get("exit-reason").filter(|text| !text.is_empty())
}

/// Returns a cause's kind, source id and description.
pub(super) fn describe(outcome: &Outcome, found: &Cause) -> CauseDescription {
    let (kind, from) = cause_kind(outcome, found);
    CauseDescription {
        kind,
        from,
        cause: describe_cause(outcome, found),
    }
}

/// Describes a failure in terms the operator can act on, rather than as a "hard error".
fn describe_result(agent: &AgentName, rc: i32, status: i32) -> String {
    let status = ExecStatus::from_code(status).filter(|status| status.code() > 0);
    if status == Some(ExecStatus::NotInstalled) || OcfExit(rc) == OcfExit::NOT_INSTALLED {
        if let Some(replacement) =
            glue_plugins::replacement_for(&agent.kind).filter(|_| agent.is_fencing())
        {
            return format!(
                "{agent} is a cluster-glue plugin, which is not supported; use instead: {replacement}"
            );
        }
        return format!("the agent {agent}, or one of its dependencies, is not installed there");
    }
    match status {
        // The policy engine turns every unexpected exit status into this execution status.
        Some(ExecStatus::Error) if rc != 0 => OcfExit(rc).text().to_owned(),
        Some(status) if !matches!(status, ExecStatus::HardError | ExecStatus::FatalError) => {
            status.text().to_owned()
        }
        _ => OcfExit(rc).text().to_owned(),
    }
}

fn cause_kind(outcome: &Outcome, cause: &Cause) -> (&'static str, Option<String>) {
    let rsc = |rsc: &RscIdx| Some(id(outcome, *rsc).to_owned());
    let node = |node: &NodeIdx| Some(name(outcome, *node).to_owned());
    match cause {
        Cause::Location { constraint, .. } => ("location", Some(constraint.to_string())),
        Cause::Colocation {
            constraint, with, ..
        } if constraint.starts_with('#') => ("together", rsc(with)),
        Cause::Colocation { constraint, .. } => ("colocation", Some(constraint.to_string())),
        Cause::PromotedWith { constraint, .. } => ("colocation", Some(constraint.to_string())),
        Cause::Ordering { constraint } => ("order", Some(constraint.to_string())),
        Cause::Partner { constraint, .. } => ("order", Some(constraint.to_string())),
        Cause::Ticket { constraint, .. } => ("ticket", Some(constraint.to_string())),
        Cause::Option(name) => ("option", Some((*name).to_owned())),
        Cause::Capacity { .. } => ("option", Some("placement-strategy".to_owned())),
        Cause::Meta { rsc: owner, name } => {
            ("meta", Some(format!("{} {name}", id(outcome, *owner))))
        }
        Cause::Stickiness => ("stickiness", None),
        Cause::Unmanaged => ("unmanaged", None),
        Cause::Removed => ("removed", None),
        Cause::NodeScore => ("node-score", None),
        Cause::Failure { rsc: owner, .. } => ("failure", rsc(owner)),
        Cause::Threshold { rsc: owner, .. } => ("migration-threshold", rsc(owner)),
        Cause::Placed { rsc: owner, .. } => ("placement", rsc(owner)),
        Cause::Role { rsc: owner, .. } => ("role", rsc(owner)),
        Cause::Recovery { rsc: owner } => ("recovery", rsc(owner)),
        Cause::Restart { rsc: owner } => ("restart", rsc(owner)),
        Cause::Interrupted => ("interrupted-migration", None),
        Cause::Unknown => ("unknown-state", None),
        Cause::Operation { id } => ("operation", Some(id.to_string())),
        Cause::Cancelled(_) => ("cancelled", None),
        Cause::Forget(_) => ("forgotten-failure", None),
        Cause::Leaving { node: on } => ("shutdown", node(on)),
        Cause::Unreachable { rsc: owner } => ("unreachable", rsc(owner)),
        Cause::MultiplyActive { rsc: owner } => ("multiply-active", rsc(owner)),
        Cause::Health { .. } => ("health", None),
        Cause::ShutdownLock { node: on } => ("shutdown-lock", node(on)),
        Cause::ExclusiveDiscovery => ("resource-discovery", None),
        Cause::Implied(_) => ("implied", None),
        Cause::NodeState(_) => ("node-state", None),
        Cause::DefinitionChanged => ("definition-change", None),
    }
}

/// Describes a cause together with its score.
pub(super) fn describe_with_score(cause: &str, score: Score) -> String {
    if let Some(stays) = cause.strip_suffix("(resource-stickiness)") {
        format!("{stays}(resource-stickiness={score})")
    } else if cause.contains(" keeps it apart ") {
        format!("{cause} ({score})")
    } else if cause.starts_with("location ") || cause.starts_with("colocation ") {
        format!("{cause} gives {score}")
    } else {
        format!("{cause} ({score})")
    }
}

fn describe_threshold_reached(
    id: &str,
    count: Score,
    threshold: Score,
    last_failure_s: i64,
) -> String {
    if count.is_infinite() {
        // A failed start is not retried on the same node, unless `start-failure-is-fatal` is false.
        return format!(
            "the fail count of {id} there is INFINITY{}",
            last_failure_suffix(last_failure_s)
        );
    }
    let times = if count == Score::new(1) {
        "once".to_owned()
    } else {
        format!("{count} times")
    };
    let last = last_failure_suffix(last_failure_s);
    if count < threshold {
        return format!("restarts of {id} there did not help{last}");
    }
    format!("migration-threshold {threshold} is reached: {id} failed {times}{last}")
}

/// Separates the time of the last failure from the rest of a cause's text. Nodes are grouped by the
/// text before this separator.
pub(super) const LAST_FAILURE_SEPARATOR: &str = ", last at ";

fn last_failure_suffix(time_s: i64) -> String {
    if time_s > 0 {
        format!("{LAST_FAILURE_SEPARATOR}{}", DateTime::from_epoch(time_s))
    } else {
        String::new()
    }
}

/// Describes a placement and its main reason.
fn describe_placement(
    outcome: &Outcome,
    rsc: RscIdx,
    from: Option<NodeIdx>,
    to: Option<NodeIdx>,
) -> String {
    let id = id(outcome, rsc);
    let Some(to) = to else {
        return format!("{id} is not placed on any node");
    };
    let to_name = name(outcome, to);
    let mut text = match from.filter(|from| *from != to) {
        Some(from) => format!(
            "{id} is placed on {to_name} instead of {}",
            name(outcome, from)
        ),
        None => format!("{id} is placed on {to_name}"),
    };
    if let Some((score, why)) = largest_contribution(outcome, rsc, to) {
        text.push_str(&format!(" ({why}: {score})"));
    }
    text
}

/// Describes the failure behind a recovery, in detail if known.
fn describe_recovery(outcome: &Outcome, rsc: RscIdx) -> String {
    let handled = outcome.facts.handled.iter().rev();
    let mut failures = handled.filter(|(owner, _, _)| *owner == rsc);
    match failures.next() {
        Some((_, _, failure)) => describe_cause(outcome, failure),
        None => format!("{} failed", id(outcome, rsc)),
    }
}

/// Returns the largest positive contribution to a node's score.
pub(super) fn largest_contribution(
    outcome: &Outcome,
    rsc: RscIdx,
    node: NodeIdx,
) -> Option<(Score, String)> {
    let found = outcome.causes.score_contributions(rsc, node);
    let best = found
        .filter(|found| found.score > Score::ZERO)
        .filter(|found| !affects_only_promotion(&found.cause))
        .max_by_key(|found| found.score)?;
    Some((best.score, describe_contribution(outcome, best, rsc)))
}

/// Describes a planned action, for example `start of db on h2`.
pub(super) fn describe_action(outcome: &Outcome, number: ActionId) -> String {
    let Some(target) = outcome.describe_action(number) else {
        return format!("action {number}");
    };
    let on = target
        .node
        .map(|node| format!(" on {}", name(outcome, node)));
    let on = on.unwrap_or_default();
    let task = match (&target.task, target.interval_ms) {
        (graph::Task::Fence, _) => {
            let graph = outcome.graph.action(number);
            let op = graph
                .and_then(|action| action.fencing_op())
                .map_or("reboot", |op| op.as_str());
            return match target.node {
                Some(node) if op == "on" => format!("unfencing of {}", name(outcome, node)),
                Some(node) => format!("fencing ({op}) of {}", name(outcome, node)),
                None => format!("fencing ({op})"),
            };
        }
        (graph::Task::Shutdown, _) => "shutdown".to_owned(),
        (graph::Task::Resource(Verb::Monitor), 0) => "probe".to_owned(),
        (task, 0) => task.to_string(),
        (task, interval) => format!("{task} every {}", span::readable(interval)),
    };
    match target.rsc {
        Some(rsc) => format!("{task} of {}{on}", id(outcome, rsc)),
        None => format!("{task}{on}"),
    }
}

/// Formats a role as a suffix if it is promoted or unpromoted.
pub(super) fn role_suffix(role: Role) -> String {
    match role {
        Role::Promoted | Role::Unpromoted => format!(" ({role})"),
        _ => String::new(),
    }
}
