//! Explains a node's state and which resources it can run.

use super::{
    ExplainContext, FencingAttempts, candidates,
    cause_text::{self, affects_only_promotion},
    fencing, node_scores, past_fencing,
    planned_outcome::{self, PlannedActionKind},
    resource, root_cause,
    types::{NodeExplanation, ResourceOnNode},
};
use crate::{
    access::Access,
    graph::Task,
    ops::{cluster::cluster_status, maintenance::recorded_round},
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{ActionCause, Cause},
    },
    rpc::PathState,
    terms::text,
    xml::Element,
};

/// Status of one primitive on the node.
struct ResourceLine {
    rsc: String,
    runs: bool,
    planned: bool,
    score: Option<String>,
    why: String,
    /// Whether this instance is not needed on the node, because another instance of the same clone
    /// is already there.
    is_spare: bool,
}

/// Maximum number of lines in the short form. Resources with the same status share a line, which
/// lists at most `MAX_IDS_PER_GROUP` ids.
const MAX_GROUPS: usize = 12;
const MAX_IDS_PER_GROUP: usize = 6;

/// Explains a node as text and in structured form. With `scores` the text has one line per
/// resource; otherwise resources with the same status share a line.
pub fn explain(context: &ExplainContext, node: NodeIdx, scores: bool) -> (String, NodeExplanation) {
    explain_with(context, node, scores, Vec::new())
}

/// Like [`explain`], with what a running cluster knows about the node's past.
pub fn explain_with_history(
    access: &mut dyn Access,
    context: &ExplainContext,
    node: NodeIdx,
    scores: bool,
) -> (String, NodeExplanation) {
    let it = &context.outcome.facts.nodes[node];
    let past = (!it.unclean).then(|| past_fencing::describe(access, it.name.as_str()));
    let mut history = past.flatten().unwrap_or_default();
    if let Some(status) = cluster_status(access).ok().filter(|_| !it.online) {
        let member = status.members.iter().find(|member| member.name == it.name);
        let paths = status
            .links
            .iter()
            .filter(|path| member.is_some_and(|it| it.id == path.node));
        history.extend(paths.filter(|path| path.state == PathState::Down).map(|path| {
            let why = path.error.as_deref().unwrap_or("no answer");
            format!("It is not reached at {} ({why}): check its power, address and firewall, and `systemctl status systole` there.", path.remote)
        }));
    }
    explain_with(context, node, scores, history)
}

fn explain_with(
    context: &ExplainContext,
    node: NodeIdx,
    scores: bool,
    history: Vec<String>,
) -> (String, NodeExplanation) {
    let outcome = &context.outcome;
    let (mut sentences, state) = describe_node_state(context, node);
    let lines: Vec<ResourceLine> = outcome
        .facts
        .rscs
        .indexes()
        .filter(|rsc| outcome.facts.rscs[*rsc].is_primitive())
        .map(|rsc| explain_primitive(outcome, rsc, node))
        .collect();
    // Planned actions follow the first sentence, which gives the state.
    sentences.splice(
        1..1,
        describe_node_actions(outcome, node)
            .into_iter()
            .chain(history),
    );
    let text = match scores {
        true => format_full(&sentences, &lines),
        false => format_short(&sentences, &lines),
    };
    let resources = lines.into_iter().map(|line| ResourceOnNode {
        resource: line.rsc,
        runs_here: line.runs,
        planned_here: line.planned,
        score: line.score,
        because: line.why,
    });
    let actions = node_actions(outcome, node).into_iter();
    let explanation = NodeExplanation {
        node: cause_text::name(outcome, node).to_owned(),
        state,
        answer: sentences,
        resources: resources.collect(),
        actions: actions
            .map(|action| resource::explain_action(outcome, action))
            .collect(),
    };
    (text, explanation)
}

/// Returns the node's state as sentences and as a keyword.
fn describe_node_state(context: &ExplainContext, node: NodeIdx) -> (Vec<String>, &'static str) {
    let outcome = &context.outcome;
    let facts = &outcome.facts;
    let it = &facts.nodes[node];
    let name = it.name.as_str();
    let mut sentences = Vec::new();
    let planned = fencing::planned_fencing(outcome, node);
    if let Some(action) = planned {
        let why = fencing::describe_reasons(outcome, action);
        sentences.push(format!("{name} will be fenced: {why}."));
    }
    let state = if it.unclean {
        if !it.online {
            sentences.push(format!(
                "{name} is unclean: its state is unknown, so it must be fenced before its \
                 resources can be recovered."
            ));
        } else if planned.is_none() {
            sentences.push(format!(
                "{name} is unclean: it is reachable, but must be fenced to recover from a failure."
            ));
        }
        if facts.options.maintenance_mode && planned.is_none() {
            sentences.push("Nothing is fenced or recovered in maintenance mode: `crm maintenance off` ends it.".to_owned());
        } else if !facts.options.fencing_enabled {
            sentences.push(
                "Fencing is disabled (fencing-enabled=false), so an operator must confirm: run \
                 `crm node clearstate "
                    .to_owned()
                    + name
                    + "` after verifying that it is off.",
            );
        } else if !facts.can_fence(Some(node)) {
            sentences.push(if facts.quorate {
                "It can't be fenced: there is no fence device; `crm configure primitive ID stonith:AGENT ...` adds one.".to_owned()
            } else {
                "It can't be fenced: this partition has no quorum.".to_owned()
            });
        }
        let mut attempts = context
            .fencing_attempts
            .iter()
            .filter(|attempts| attempts.node == name);
        sentences.extend(attempts.next().and_then(FencingAttempts::describe));
        "unclean"
    } else if !it.online {
        sentences.push(format!(
            "{name} is offline: {}.",
            describe_offline_evidence(context, node)
        ));
        "offline"
    } else if it.pending {
        sentences.push(format!(
            "{name} is joining: it cannot run resources until the join completes."
        ));
        "pending"
    } else if it.shutdown {
        sentences.push(format!(
            "{name} is shutting down: no resources are started on it, and active ones are moved \
             away."
        ));
        "shutdown"
    } else if it.standby_on_fail {
        sentences.push(format!(
            "{name} is in standby because of a failure (on-fail=standby)."
        ));
        "standby"
    } else if it.standby
        && recorded_round(&context.cib).is_ok_and(|it| it.drained_node() == Some(name))
    {
        sentences.push(format!(
            "{name} is in standby for `systole maintain`. `systole maintain --status` shows why."
        ));
        "standby"
    } else if it.standby {
        sentences.push(format!(
            "{name} is in standby (node attribute standby). `crm node online {name}` resolves this."
        ));
        "standby"
    } else if it.maintenance
        && !text::is_true(it.attributes.get("maintenance"))
        && !facts.options.maintenance_mode
    {
        sentences.push(format!(
            "{name} is in maintenance because its connection is unmanaged: its resources are not \
             managed."
        ));
        "maintenance"
    } else if it.maintenance {
        let mut sources = Vec::new();
        if facts.options.maintenance_mode {
            let command = "`crm configure property maintenance-mode=false`".to_owned();
            sources.push(("cluster option maintenance-mode", command));
        }
        if text::is_true(it.attributes.get("maintenance")) {
            sources.push((
                "node attribute maintenance",
                format!("`crm node ready {name}`"),
            ));
        }
        let (why, commands): (Vec<&str>, Vec<String>) = sources.into_iter().unzip();
        sentences.push(format!(
            "{name} is in maintenance ({}): its resources are not managed. To end it, run {}.",
            why.join(", "),
            commands.join(", then ")
        ));
        "maintenance"
    } else {
        sentences.push(format!("{name} is online."));
        if facts.options.maintenance_mode {
            sentences.push(
                "Its resources are not managed (cluster option maintenance-mode): `crm configure \
                 property maintenance-mode=false` resolves this."
                    .to_owned(),
            );
        }
        "online"
    };
    if let Some(action) = planned {
        sentences.extend(fencing::describe_remedies(context, node, action));
    }
    let here = facts.handled.iter().filter(|(_, on, _)| *on == node);
    for (.., failure) in here {
        let failure = cause_text::describe_cause(outcome, failure);
        if !sentences.iter().any(|it| it.contains(&failure)) {
            sentences.push(format!("Recorded failure: {failure}."));
        }
    }
    if it.health != crate::terms::Score::ZERO {
        let attributes: Vec<String> = it
            .attributes
            .with_prefix("#health")
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        sentences.push(format!(
            "Its health score is {} (node-health-strategy={}, {}).",
            it.health,
            facts.options.health_strategy.name(),
            attributes.join(", ")
        ));
        for action in candidates::restore_health_actions(context, node) {
            let only_if = action.precondition().map(|it| format!(", but {it}"));
            sentences.push(format!(
                "`crm {action}` resolves this{}.",
                only_if.unwrap_or_default()
            ));
        }
    }
    sentences.extend(describe_running(outcome, node));
    (sentences, state)
}

/// Lists the resources that are active on the node. If the node is no longer available, for example
/// in standby, says which of them are moved or stopped.
fn describe_running(outcome: &Outcome, node: NodeIdx) -> Vec<String> {
    let it = &outcome.facts.nodes[node];
    if it.running.is_empty() {
        return vec!["It runs no resources.".to_owned()];
    }
    let is_drained = !it.available() && !it.unclean;
    let (mut kept, mut moved, mut stopped) = (Vec::new(), Vec::new(), Vec::new());
    for rsc in &it.running {
        let plan = planned_outcome::planned_outcome_of(outcome, *rsc);
        let list = match plan.action {
            _ if !is_drained || plan.blocked => &mut kept,
            PlannedActionKind::Stop => &mut stopped,
            _ if plan.to.is_some_and(|to| to != node) => &mut moved,
            _ => &mut kept,
        };
        list.push(cause_text::id(outcome, *rsc));
    }
    let mut sentences = Vec::new();
    for (ids, what) in [(moved, "moved away"), (stopped, "stopped")] {
        if !ids.is_empty() {
            let verb = if ids.len() == 1 { "is" } else { "are" };
            sentences.push(format!(
                "{} {verb} being {what}.",
                cause_text::join_with_and(&ids)
            ));
        }
    }
    if !kept.is_empty() {
        sentences.push(format!("It runs {}.", cause_text::join_with_and(&kept)));
    }
    sentences
}

/// Describes the evidence that a node is offline.
fn describe_offline_evidence(context: &ExplainContext, node: NodeIdx) -> String {
    let facts = &context.outcome.facts;
    let id = &*facts.nodes[node].id;
    let states = context.cib.status().into_iter().flat_map(Element::children);
    let is_recorded = context
        .cib
        .status()
        .is_some_and(|it| it.children().any(|it| it.has("incarnation")));
    let mut states = states.filter(|state| state.is("node_state"));
    let Some(state) = states.find(|state| state.id() == Some(id)) else {
        return "it has never joined".to_owned();
    };
    let attribute = |name: &str| state.get(name);
    let incarnation_is_fenced = attribute("incarnation").is_some()
        && attribute("incarnation") == attribute("fenced-incarnation");
    if crate::analysis::takeover::blocking_owners(&context.cib).any(|it| it.node_id() == id) {
        let name = &facts.nodes[node].name;
        return format!(
            "it is lost, and may still be stopping its resources. If it is off, run `crm node clearstate {name}`"
        );
    }
    match attribute("proof").filter(|_| incarnation_is_fenced) {
        Some(by) => format!("its loss is proven by {by}"),
        None if is_recorded && attribute("incarnation").is_none() && !state.has("remote_node") => {
            "it has never been online".to_owned()
        }
        None if attribute("expected") == Some("down") => {
            "it shut down cleanly or was fenced".to_owned()
        }
        // Only Systole records incarnations, and its coordinator marks a node as offline only after
        // the node's run lease has expired.
        None if !facts.options.fencing_enabled && attribute("incarnation").is_some() => {
            "its run lease has expired, so it has stopped its resources (proof: lease)".to_owned()
        }
        None => "it is not expected to be up".to_owned(),
    }
}

/// Returns the node's planned fencing, unfencing and shutdown actions.
fn node_actions(outcome: &Outcome, node: NodeIdx) -> Vec<&ActionCause> {
    let of_node = |action: &&ActionCause| {
        outcome
            .describe_action(action.action)
            .is_some_and(|target| {
                target.node == Some(node)
                    && target.rsc.is_none()
                    && matches!(target.task, Task::Fence | Task::Shutdown)
            })
    };
    let required = outcome.causes.actions.iter().filter(|it| it.required);
    required.filter(of_node).collect()
}

/// Describes the node's planned unfencing and shutdown. Fencing is part of its state.
fn describe_node_actions(outcome: &Outcome, node: NodeIdx) -> Vec<String> {
    let fenced = fencing::planned_fencing(outcome, node).map(|it| it.action);
    let actions = node_actions(outcome, node).into_iter();
    let describe = |action: &ActionCause| {
        let what = cause_text::describe_action(outcome, action.action);
        format!(
            "Scheduled: {what}: {}.",
            fencing::describe_reasons(outcome, action)
        )
    };
    actions
        .filter(|it| Some(it.action) != fenced)
        .map(describe)
        .collect()
}

/// Explains why a primitive can or cannot run on the node.
fn explain_primitive(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> ResourceLine {
    let it = &outcome.facts.rscs[rsc];
    let scores = resource::final_scores(outcome, rsc);
    let score = scores.get(&node).copied();
    let planned = cause_text::assigned_node(outcome, rsc) == Some(node);
    let bans = outcome
        .causes
        .score_contributions(rsc, node)
        .filter(|found| !affects_only_promotion(&found.cause))
        .find(|found| found.score.is_minus_infinite() && !is_target_role(&found.cause));
    let available = outcome.facts.nodes[node].available();
    let node_state = || {
        let why = node_scores::node_obstacle(outcome, node).map(|it| it.why);
        let why = why.and_then(|why| why.strip_prefix("it "));
        let name = cause_text::name(outcome, node);
        format!(
            "may not run here: {name} {}",
            why.unwrap_or("must be fenced")
        )
    };
    let why = match (planned, bans, score) {
        (true, ..) => {
            let plan = planned_outcome::planned_outcome_of(outcome, rsc);
            let what = match plan.action {
                _ if plan.blocked => "its planned action is blocked",
                PlannedActionKind::Stop => "will be stopped",
                _ if !it.active.contains(&node) => "will be started here",
                PlannedActionKind::Recover
                | PlannedActionKind::Restart
                | PlannedActionKind::Repromote => "will be restarted",
                PlannedActionKind::Promote => "will be promoted",
                PlannedActionKind::Demote => "will be demoted",
                _ => "stays",
            };
            let best = cause_text::largest_contribution(outcome, rsc, node);
            let why = if matches!(what, "stays" | "will be started here") {
                best.map(|(score, why)| cause_text::describe_with_score(&why, score))
            } else {
                root_cause::find_root_cause(outcome, rsc, rsc).map(|root| root.why)
            };
            match why {
                Some(why) => format!("{what}: {why}"),
                None => what.to_owned(),
            }
        }
        _ if !available && it.active.contains(&node) => {
            let plan = planned_outcome::planned_outcome_of(outcome, rsc);
            match cause_text::assigned_node(outcome, rsc) {
                _ if plan.blocked => "its planned action is blocked".to_owned(),
                _ if plan.action == PlannedActionKind::Nothing => node_state(),
                Some(to) if plan.action != PlannedActionKind::Stop => {
                    format!("will be moved to {}", cause_text::name(outcome, to))
                }
                _ => "will be stopped".to_owned(),
            }
        }
        _ if it.active.contains(&node)
            && planned_outcome::planned_outcome_of(outcome, rsc).action
                == PlannedActionKind::Stop
            && bans.is_none() =>
        {
            match root_cause::find_root_cause(outcome, rsc, rsc) {
                Some(root) => format!("will be stopped: {}", root.why),
                None => "will be stopped".to_owned(),
            }
        }
        (_, Some(found), _) if !available && matches!(found.cause, Cause::Colocation { .. }) => {
            node_state()
        }
        (_, Some(found), _) => {
            format!(
                "may not run here: {}",
                cause_text::describe_contribution(outcome, found, rsc)
            )
        }
        (_, None, Some(score)) if score.is_minus_infinite() && available => {
            "may not run here".to_owned()
        }
        (_, None, None) => "may not run here: no constraint allows it".to_owned(),
        _ if !available => node_state(),
        _ => match cause_text::assigned_node(outcome, rsc) {
            Some(other) => format!(
                "may run here, but {} has an equal or higher score",
                cause_text::name(outcome, other)
            ),
            None => "may run here, but is not placed on any node".to_owned(),
        },
    };
    ResourceLine {
        rsc: it.id.to_string(),
        runs: it.active.contains(&node),
        planned,
        score: score.map(|score| score.to_string()),
        why,
        is_spare: !planned && !it.active.contains(&node) && has_sibling_on_node(outcome, rsc, node),
    }
}

/// Whether another instance of the same clone is on the node, or will be.
fn has_sibling_on_node(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> bool {
    let rscs = &outcome.facts.rscs;
    let mut here = outcome.placed.iter().filter(|(other, on)| {
        *other != rsc && (*on == Some(node) || rscs[*other].active.contains(&node))
    });
    here.any(|(other, _)| rscs[*other].xml_id == rscs[rsc].xml_id)
}

/// Whether the cause is `target-role`, which is unrelated to the node.
fn is_target_role(cause: &Cause) -> bool {
    matches!(
        cause,
        Cause::Meta {
            name: "target-role",
            ..
        }
    )
}

/// Formats the short form: resources grouped by status, running ones first.
fn format_short(sentences: &[String], lines: &[ResourceLine]) -> String {
    let mut groups: Vec<(bool, &str, Vec<&str>)> = Vec::new();
    for line in lines.iter().filter(|line| !line.is_spare) {
        let has_same_status =
            |it: &&mut (bool, &str, Vec<&str>)| it.0 == line.runs && it.1 == line.why;
        match groups.iter_mut().find(has_same_status) {
            Some((.., ids)) => ids.push(&line.rsc),
            None => groups.push((line.runs, &line.why, vec![&line.rsc])),
        }
    }
    groups.sort_by_key(|it| !it.0);
    let mut out = format!("{}\n", sentences.join(" "));
    for (runs, why, ids) in groups.iter().take(MAX_GROUPS) {
        let now = if *runs { "runs, " } else { "" };
        let mut named = ids
            .iter()
            .take(MAX_IDS_PER_GROUP)
            .copied()
            .collect::<Vec<_>>()
            .join(", ");
        if ids.len() > MAX_IDS_PER_GROUP {
            named.push_str(&format!(" and {} more", ids.len() - MAX_IDS_PER_GROUP));
        }
        out.push_str(&format!("  {named}: {now}{why}\n"));
    }
    if groups.len() > MAX_GROUPS {
        out.push_str("  Use --scores to list all resources.\n");
    }
    out
}

fn format_full(sentences: &[String], lines: &[ResourceLine]) -> String {
    let mut out = format!("{}\n", sentences.join(" "));
    if lines.is_empty() {
        return out;
    }
    let width = lines
        .iter()
        .map(|line| line.rsc.len())
        .max()
        .unwrap_or(0)
        .max(8);
    out.push_str(&format!("\n{:width$}  {:>9}  now\n", "resource", "score"));
    for line in lines {
        let now = if line.runs { "runs, " } else { "" };
        let score = line.score.as_deref().unwrap_or("-");
        out.push_str(&format!(
            "{:width$}  {score:>9}  {now}{}\n",
            line.rsc, line.why
        ));
    }
    out
}
