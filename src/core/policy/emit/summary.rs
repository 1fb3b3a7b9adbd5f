//! The human-readable transition summary: Start, Stop, Move, Recover, Promote, Fence.
//! rules/simulation §8, rules/actions §19.3

use super::super::actions::plan::{ActIdx, ActionKey, Plan, Task};
use super::super::assign::Placement;
use super::super::facts::{Facts, ResourceKind};
use super::super::nvtable::Str;
use super::super::{NodeIdx, RscIdx};
use crate::terms::Role;

/// One line of the transition summary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SummaryLine {
    /// A node is fenced, unfenced or shut down.
    Node {
        /// The action label: `Fence (reboot)`, `Shutdown`.
        word: String,
        /// The node.
        node: NodeIdx,
        /// The node name, with the container for a guest node.
        text: String,
        /// The reason for the action.
        reason: Str,
    },
    /// A primitive is started, stopped, moved, ...
    Rsc {
        /// The action label: `Start`, `Stop`, `Move`, ...
        word: &'static str,
        /// The resource.
        rsc: RscIdx,
        /// The resource id.
        id: String,
        /// The source and target nodes and roles, formatted.
        details: String,
        /// The formatted reason: `due to ...`, `blocked`.
        reason: Option<String>,
        /// The source node.
        from: Option<NodeIdx>,
        /// The target node.
        to: Option<NodeIdx>,
        /// The current and the next role.
        roles: (Role, Role),
        /// The bare reason, without formatting.
        why: Option<Str>,
        /// Whether the action is unrunnable.
        blocked: bool,
    },
}

impl SummaryLine {
    /// Formats the line for output.
    #[must_use]
    pub fn text(&self) -> String {
        match self {
            SummaryLine::Node {
                word, text, reason, ..
            } => format!("{word} {text} '{reason}'"),
            SummaryLine::Rsc {
                word,
                id,
                details,
                reason,
                ..
            } => {
                let reason = reason
                    .as_ref()
                    .map(|reason| format!("  {reason}"))
                    .unwrap_or_default();
                format!("{word:<8}   {id}   ( {details} ){reason}")
            }
        }
    }
}

/// Builds the summary of a plan after propagation. As in Pacemaker, looking up an action modifies
/// the plan: an action without a node is assigned a node. rules/actions §19.4
#[must_use]
pub fn summary(facts: &Facts, placement: &Placement, plan: &mut Plan) -> Vec<SummaryLine> {
    let mut lines = Vec::new();
    for idx in plan.actions_without_resource().iter().rev() {
        lines.extend(node_line(facts, plan, *idx));
    }
    for rsc in &placement.order {
        summarize_resource(facts, plan, *rsc, &mut lines);
    }
    lines
}

fn node_line(facts: &Facts, plan: &Plan, idx: ActIdx) -> Option<SummaryLine> {
    let action = plan.get(idx);
    let (node, reason) = (action.node?, action.reason.clone()?);
    let word = match action.task {
        _ if !action.required() => return None,
        Task::SHUTDOWN => "Shutdown".to_owned(),
        Task::FENCE => format!(
            "Fence ({})",
            action.meta.get("stonith_action").unwrap_or_default()
        ),
        _ => return None,
    };
    let name = &facts.nodes[node].name;
    let text = match facts.host_container(node).filter(|_| facts.is_guest(node)) {
        Some(container) => format!("{name} (resource: {})", facts.rscs[container].id),
        None => name.to_string(),
    };
    Some(SummaryLine::Node {
        word,
        node,
        text,
        reason,
    })
}

fn summarize_resource(facts: &Facts, plan: &mut Plan, rsc: RscIdx, lines: &mut Vec<SummaryLine>) {
    match &facts.rscs[rsc].kind {
        ResourceKind::Primitive => summarize_primitive(facts, plan, rsc, lines),
        ResourceKind::Bundle(bundle) => {
            for replica in &bundle.replicas {
                let parts = [
                    replica.ip,
                    Some(replica.container),
                    replica.connection,
                    replica.child,
                ];
                for part in parts.into_iter().flatten() {
                    summarize_resource(facts, plan, part, lines);
                }
            }
        }
        ResourceKind::Group(_) | ResourceKind::Clone(_) => {
            for child in plan.now.rscs[rsc].children.clone() {
                summarize_resource(facts, plan, child, lines);
            }
        }
    }
}

/// A summary line before formatting.
struct DraftLine {
    word: &'static str,
    from: Option<NodeIdx>,
    to: Option<NodeIdx>,
    action: Option<ActIdx>,
    source: Option<ActIdx>,
}

/// A primitive's current and next node, and its relevant actions.
struct PrimitiveActions {
    current: Option<NodeIdx>,
    next: Option<NodeIdx>,
    start: Option<ActIdx>,
    stop: Option<ActIdx>,
    promote: Option<ActIdx>,
    demote: Option<ActIdx>,
}

fn summarize_primitive(facts: &Facts, plan: &mut Plan, rsc: RscIdx, lines: &mut Vec<SummaryLine>) {
    let fact = &facts.rscs[rsc];
    let next = plan.now.rscs[rsc].assigned;
    let current = plan.now.current(facts, rsc);
    if current.is_some() && plan.now.rscs[rsc].orig_role == Role::Stopped {
        plan.now.rscs[rsc].orig_role = Role::Started;
    }
    let nowhere = current.is_none() && (next.is_none() || fact.flags.removed);
    if nowhere || !plan.now.rscs[rsc].managed {
        return;
    }
    let start = plan.oldest(rsc, ActionKey::non_recurring(Task::START), next);
    let runs = start.is_some_and(|start| plan.get(start).runnable());
    let mut stop = plan.oldest(
        rsc,
        ActionKey::non_recurring(Task::STOP),
        current.filter(|_| runs),
    );
    if stop.is_none() && plan.now.rscs[rsc].stop_unexpected {
        stop = plan.oldest(rsc, ActionKey::non_recurring(Task::STOP), None);
    }
    let promote = plan.oldest(rsc, ActionKey::non_recurring(Task::PROMOTE), next);
    let demote = plan.oldest(rsc, ActionKey::non_recurring(Task::DEMOTE), next);
    let found = PrimitiveActions {
        current,
        next,
        start,
        stop,
        promote,
        demote,
    };
    let now = &plan.now.rscs[rsc];
    let drafts = if now.orig_role == now.next_role {
        draft_same_role(plan, rsc, &found).into_iter().collect()
    } else {
        draft_role_change(facts, plan, rsc, &found)
    };
    for draft in drafts {
        lines.push(format_line(facts, plan, rsc, &draft));
    }
}

fn has_reason(plan: &Plan, idx: Option<ActIdx>) -> bool {
    idx.is_some_and(|idx| plan.get(idx).reason.is_some())
}

/// Drafts the line for a resource whose role does not change. rules/simulation §8.3 A
fn draft_same_role(plan: &mut Plan, rsc: RscIdx, found: &PrimitiveActions) -> Option<DraftLine> {
    let next = found.next?;
    let (current, start, stop) = (found.current, found.start, found.stop);
    let draft = |word, to: Option<NodeIdx>, action: Option<ActIdx>, source: Option<ActIdx>| {
        Some(DraftLine {
            word,
            from: current,
            to,
            action,
            source: source.or(action),
        })
    };
    let migrate_from = plan.oldest(
        rsc,
        ActionKey::non_recurring(Task::MIGRATE_FROM),
        Some(next),
    );
    if current.is_some() && migrate_from.is_some_and(|idx| plan.get(idx).runnable()) {
        return draft("Migrate", Some(next), start, None);
    }
    let now = &plan.now.rscs[rsc];
    if now.reload {
        return draft("Reload", Some(next), start, None);
    }
    let Some(begin) = start.filter(|start| plan.get(*start).required()) else {
        let required = |idx: Option<ActIdx>| idx.is_some_and(|idx| plan.get(idx).required());
        if required(found.demote) && required(found.promote) {
            return draft("Re-promote", Some(next), found.promote, found.demote);
        }
        return None;
    };
    if !plan.get(begin).runnable() {
        let source = if has_reason(plan, stop) { stop } else { start };
        return draft("Stop", None, stop, source);
    }
    if current.is_some_and(|current| current != next) {
        return draft(
            if now.failed { "Recover" } else { "Move" },
            Some(next),
            stop,
            None,
        );
    }
    if now.failed {
        return draft("Recover", None, stop, None);
    }
    draft("Restart", Some(next), start, None)
}

/// Drafts the lines for a resource whose role changes. rules/simulation §8.3 B
fn draft_role_change(
    facts: &Facts,
    plan: &mut Plan,
    rsc: RscIdx,
    found: &PrimitiveActions,
) -> Vec<DraftLine> {
    let (current, next, start, stop) = (found.current, found.next, found.start, found.stop);
    let now = plan.now.rscs[rsc].clone();
    let one = |word, action: Option<ActIdx>, source: Option<ActIdx>| {
        vec![DraftLine {
            word,
            from: current,
            to: next,
            action,
            source: source.or(action),
        }]
    };
    let start_blocked = start.is_some_and(|start| !plan.get(start).runnable());
    if stop.is_some() && (now.next_role == Role::Stopped || start_blocked) {
        let mut drafts = Vec::new();
        for node in &facts.rscs[rsc].active {
            let stop_on_node = plan.oldest(rsc, ActionKey::non_recurring(Task::STOP), Some(*node));
            let source = if has_reason(plan, stop_on_node) {
                stop_on_node
            } else {
                start
            };
            drafts.push(DraftLine {
                word: "Stop",
                from: Some(*node),
                to: None,
                action: stop_on_node,
                source: source.or(stop_on_node),
            });
        }
        return drafts;
    }
    if stop.is_some() && now.failed && now.stop_if_failed {
        return one("Recover", stop, start);
    }
    if let (Some(from), Some(to)) = (current, next)
        && from != to
    {
        return one("Move", stop, None);
    }
    if now.reload {
        return one("Reload", start, None);
    }
    if stop.is_some_and(|stop| plan.get(stop).required()) {
        return one("Restart", start, None);
    }
    if now.orig_role == Role::Promoted {
        return one("Demote", found.demote, None);
    }
    if now.next_role == Role::Promoted {
        return one("Promote", found.promote, None);
    }
    if now.orig_role == Role::Stopped && now.next_role > Role::Stopped {
        return one("Start", start, None);
    }
    Vec::new()
}

/// Formats a draft as a summary line. rules/simulation §8.4
fn format_line(facts: &Facts, plan: &Plan, rsc: RscIdx, draft: &DraftLine) -> SummaryLine {
    let now = &plan.now.rscs[rsc];
    let need_role = now.orig_role > Role::Started || now.next_role > Role::Unpromoted;
    let same_role = now.orig_role == now.next_role;
    let same_host = draft.from.is_some() && draft.from == draft.to;
    let (orig, next) = (now.orig_role.as_str(), now.next_role.as_str());
    let name = |node: Option<NodeIdx>| {
        node.map(|node| facts.nodes[node].name.as_str())
            .unwrap_or_default()
    };
    let (from, to) = (name(draft.from), name(draft.to));
    let details = match (draft.from, draft.to) {
        (None, _) if need_role => format!("{orig} -> {next} {to}"),
        (None, _) => to.to_owned(),
        (_, None) if need_role => format!("{orig} {from}"),
        (_, None) => from.to_owned(),
        _ if need_role && same_role && same_host => format!("{orig} {from}"),
        _ if same_role && same_host => from.to_owned(),
        _ if need_role && same_role => format!("{from} -> {to} {orig}"),
        _ if same_role => format!("{from} -> {to}"),
        _ if same_host => format!("{orig} -> {next} {from}"),
        _ => format!("{orig} {from} -> {next} {to}"),
    };
    let blocked = draft
        .action
        .is_some_and(|action| !plan.get(action).runnable());
    let why = draft
        .source
        .and_then(|source| plan.get(source).reason.clone());
    let reason = match (&why, blocked) {
        (Some(why), true) => Some(format!("due to {why} (blocked)")),
        (Some(why), false) => Some(format!("due to {why}")),
        (None, true) => Some("blocked".to_owned()),
        (None, false) => None,
    };
    SummaryLine::Rsc {
        word: draft.word,
        rsc,
        id: facts.rscs[rsc].id.to_string(),
        details,
        reason,
        from: draft.from,
        to: draft.to,
        roles: (now.orig_role, now.next_role),
        why,
        blocked,
    }
}
