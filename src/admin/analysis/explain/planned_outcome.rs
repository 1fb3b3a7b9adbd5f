//! Planned outcome of a primitive, derived from its actions. Placement alone is not enough, because
//! the actions that would start the resource on its assigned node may be blocked.

use super::cause_text;
use crate::{
    analysis::pending_ops::{self, PendingOperation},
    policy::{NodeIdx, Outcome, RscIdx, causes::ActionCause, emit::SummaryLine},
    terms::{Role, Verb},
};

/// Planned action for a primitive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PlannedActionKind {
    /// No change.
    Nothing,
    Start,
    Stop,
    Move,
    /// Live migration.
    Migrate,
    /// Stop and start after a failure.
    Recover,
    Restart,
    Reload,
    Promote,
    Demote,
    /// Demote, then promote again.
    Repromote,
}

impl PlannedActionKind {
    /// Returns the name used in JSON output.
    pub(super) fn name(self) -> &'static str {
        match self {
            PlannedActionKind::Nothing => "nothing",
            PlannedActionKind::Start => "start",
            PlannedActionKind::Stop => "stop",
            PlannedActionKind::Move => "move",
            PlannedActionKind::Migrate => "migrate",
            PlannedActionKind::Recover => "recover",
            PlannedActionKind::Restart => "restart",
            PlannedActionKind::Reload => "reload",
            PlannedActionKind::Promote => "promote",
            PlannedActionKind::Demote => "demote",
            PlannedActionKind::Repromote => "re-promote",
        }
    }
}

/// Planned outcome of a primitive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PlannedOutcome {
    pub(super) action: PlannedActionKind,
    /// Whether the action is required but cannot run.
    pub(super) blocked: bool,
    pub(super) from: Option<NodeIdx>,
    pub(super) to: Option<NodeIdx>,
    /// Whether the cluster manages the resource.
    pub(super) management: ManagementState,
}

/// Management state of a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ManagementState {
    Managed,
    /// Unmanaged or in maintenance.
    Unmanaged,
    /// Blocked by a failure that the cluster may not recover.
    Blocked,
}

/// Returns the planned outcome of a primitive.
pub(super) fn planned_outcome_of(outcome: &Outcome, rsc: RscIdx) -> PlannedOutcome {
    let now = &outcome.plan.now.rscs[rsc];
    let management = match (now.blocked, now.managed) {
        (true, _) => ManagementState::Blocked,
        (false, false) => ManagementState::Unmanaged,
        (false, true) => ManagementState::Managed,
    };
    let line = outcome.summary.iter().find_map(|line| match line {
        SummaryLine::Rsc {
            rsc: of,
            word: keyword,
            from,
            to,
            blocked,
            ..
        } if *of == rsc => Some((*keyword, *blocked, *from, *to)),
        _ => None,
    });
    let active = outcome.facts.rscs[rsc].active.first().copied();
    let Some((keyword, blocked, from, to)) = line else {
        return PlannedOutcome {
            action: PlannedActionKind::Nothing,
            blocked: false,
            from: active,
            to: active,
            management,
        };
    };
    let action = match keyword {
        "Start" => PlannedActionKind::Start,
        "Stop" => PlannedActionKind::Stop,
        "Move" => PlannedActionKind::Move,
        "Migrate" => PlannedActionKind::Migrate,
        "Recover" => PlannedActionKind::Recover,
        "Reload" => PlannedActionKind::Reload,
        "Promote" => PlannedActionKind::Promote,
        "Demote" => PlannedActionKind::Demote,
        "Re-promote" => PlannedActionKind::Repromote,
        _ => PlannedActionKind::Restart,
    };
    // The summary has no target node for a restart in place.
    let to = match action {
        PlannedActionKind::Recover | PlannedActionKind::Restart => {
            to.or_else(|| cause_text::assigned_node(outcome, rsc))
        }
        _ => to,
    };
    PlannedOutcome {
        action,
        blocked: blocked || super::waits::blocking_cycle(outcome, rsc).is_some(),
        from,
        to,
        management,
    }
}

impl PlannedOutcome {
    /// Ranks the outcome by how much attention it needs; higher is worse.
    pub(super) fn severity(&self, active: bool) -> u8 {
        match (self.management, self.action) {
            (ManagementState::Blocked, _) => 7,
            (ManagementState::Managed, _) if self.blocked => 6,
            (ManagementState::Managed, PlannedActionKind::Stop) => 5,
            (_, PlannedActionKind::Nothing) if !active => 4,
            (ManagementState::Unmanaged, _) => 3,
            (_, PlannedActionKind::Recover) => 3,
            (_, PlannedActionKind::Nothing) => 0,
            (_, PlannedActionKind::Start) => 1,
            _ => 2,
        }
    }

    /// Whether the resource will not run or has a blocked start or promotion.
    pub(super) fn is_missing(&self, active: bool) -> bool {
        self.action == PlannedActionKind::Stop
            || (self.action == PlannedActionKind::Nothing && !active)
            || (self.blocked
                && matches!(
                    self.action,
                    PlannedActionKind::Start | PlannedActionKind::Promote
                ))
    }
}

/// Returns the resource's required actions.
pub(super) fn required_actions(outcome: &Outcome, rsc: RscIdx) -> Vec<&ActionCause> {
    let all = outcome.causes.actions.iter();
    all.filter(|action| {
        let target = outcome.describe_action(action.action);
        action.required && target.is_some_and(|target| target.rsc == Some(rsc))
    })
    .collect()
}

/// Whether the resource will be running on its planned node after the transition.
pub(super) fn reaches_planned_node(outcome: &Outcome, rsc: RscIdx) -> bool {
    let planned = planned_outcome_of(outcome, rsc);
    !planned.blocked && !planned.is_missing(!outcome.facts.rscs[rsc].active.is_empty())
}

/// Returns the state that a pending operation puts the primitive in, such as `starting`.
pub(super) fn pending_state(
    outcome: &Outcome,
    rsc: RscIdx,
) -> Option<(&'static str, PendingOperation)> {
    let pending = pending_ops::pending_of(&outcome.facts, rsc)?;
    let state = match pending.task {
        Verb::Start => "starting",
        Verb::Stop => "stopping",
        Verb::Promote => "being promoted",
        Verb::Demote => "being demoted",
        Verb::MigrateTo | Verb::MigrateFrom => "migrating",
        _ => return None,
    };
    Some((state, pending))
}

/// Describes the current state and planned outcome of primitives that share an outcome.
pub(super) fn describe_outcome(
    outcome: &Outcome,
    subject: &str,
    members: &[RscIdx],
    is_plural: bool,
) -> String {
    let facts = &outcome.facts;
    let planned = planned_outcome_of(outcome, members[0]);
    let verb = |one: &'static str, more: &'static str| if is_plural { more } else { one };
    let here = active_node_labels(outcome, members);
    let names: Vec<&str> = here.iter().map(String::as_str).collect();
    let own = &facts.rscs[members[0]].active;
    let mut out = match (names.as_slice(), members) {
        ([], _) => format!("{subject} {} not run", verb("does", "do")),
        (_, [_]) if own.len() > 1 => format!(
            "{subject} is active on {} nodes: {}",
            own.len(),
            cause_text::join_with_and(&names)
        ),
        _ => format!(
            "{subject} {} on {}",
            verb("runs", "run"),
            cause_text::join_with_and(&names)
        ),
    };
    let (them, are) = (verb("it", "them"), verb("is", "are"));
    let pending = pending_state(outcome, members[0]);
    if let Some((state, operation)) = &pending {
        let nodes = members.iter().filter_map(|it| pending_state(outcome, *it));
        let mut nodes: Vec<String> = nodes.map(|(_, it)| it.node).collect();
        nodes.dedup();
        let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
        let nodes = cause_text::join_with_and(&nodes);
        out = format!(
            "{subject} {are} {state} on {nodes} {}",
            operation.progress()
        );
    }
    match planned.management {
        ManagementState::Managed => {}
        ManagementState::Unmanaged => {
            return out + &format!(", and the cluster takes no action on {them}");
        }
        ManagementState::Blocked => {
            return out + &format!(", and the cluster is blocked from acting on {them}");
        }
    }
    let mut targets: Vec<String> = Vec::new();
    for member in members {
        if let Some(to) = planned_outcome_of(outcome, *member)
            .to
            .map(|to| node_display_name(outcome, to))
            && !targets.contains(&to)
        {
            targets.push(to);
        }
    }
    let targets: Vec<&str> = targets.iter().map(String::as_str).collect();
    let to = cause_text::join_with_and(&targets);
    let lost = lost_node(outcome, members[0]);
    let role = if outcome.plan.now.rscs[members[0]].next_role == Role::Promoted {
        " and promoted"
    } else {
        ""
    };
    let next = match (planned.action, planned.blocked) {
        (PlannedActionKind::Nothing, _) if names.is_empty() || pending.is_some() => String::new(),
        (PlannedActionKind::Nothing, _) => format!(", and {} there", verb("stays", "stay")),
        (PlannedActionKind::Start, true) => format!(", and can't be started on {to}"),
        (PlannedActionKind::Promote, true) if names.is_empty() => {
            format!(", and can't be started on {to}")
        }
        (PlannedActionKind::Start, false) => format!(", and will be started on {to}"),
        (PlannedActionKind::Promote, false) if names.is_empty() => {
            format!(", and will be started and promoted on {to}")
        }
        (PlannedActionKind::Move | PlannedActionKind::Recover, false)
            if lost.is_some() && planned.from != planned.to =>
        {
            format!(
                " (last known state), and will be started on {to} as soon as {} is proven to be off",
                lost.unwrap_or_default()
            )
        }
        (PlannedActionKind::Move, false) if own.len() > 1 => {
            format!(", and will be stopped on all of them and started only on {to}")
        }
        (PlannedActionKind::Move, false) => format!(", and will be moved to {to}"),
        (PlannedActionKind::Migrate, _) => format!(", and will be live-migrated to {to}"),
        (PlannedActionKind::Stop, false) if lost.is_some() => format!(
            " (last known state), and will be stopped by fencing {}",
            lost.unwrap_or_default()
        ),
        (PlannedActionKind::Stop, false) => ", and will be stopped".to_owned(),
        (PlannedActionKind::Recover | PlannedActionKind::Restart, false) if own.len() > 1 => {
            format!(", and will be stopped on all of them and started only on {to}")
        }
        (PlannedActionKind::Recover, false) if planned.from == planned.to => {
            ", but failed, and will be restarted there".to_owned()
        }
        (PlannedActionKind::Recover, false) => {
            format!(", but failed, and will be started on {to} instead")
        }
        (PlannedActionKind::Restart, false) => format!(", and will be restarted{role} there"),
        (PlannedActionKind::Reload, _) => {
            ", and will reload changed parameters without a restart".to_owned()
        }
        (PlannedActionKind::Promote, false) => format!(
            ", and will be promoted{}",
            promotion_node_suffix(to.as_str(), &names)
        ),
        (PlannedActionKind::Demote, false) => ", and will be demoted".to_owned(),
        (PlannedActionKind::Repromote, false) => {
            ", and will be demoted and promoted again".to_owned()
        }
        (action, true) => {
            let what = match action {
                PlannedActionKind::Stop => "stopped".to_owned(),
                PlannedActionKind::Move | PlannedActionKind::Recover
                    if planned.from != planned.to =>
                {
                    format!("moved to {to}")
                }
                PlannedActionKind::Promote => "promoted".to_owned(),
                PlannedActionKind::Demote => "demoted".to_owned(),
                _ => "restarted".to_owned(),
            };
            format!(", and {are} due to be {what}, but that is blocked")
        }
    };
    out.push_str(&next);
    out
}

/// Returns the suffix ` on NODE` for a promotion on the node named in `to`. Returns an empty string
/// if the sentence already mentions that node and no other. `here` lists the nodes that the
/// sentence mentions.
fn promotion_node_suffix(to: &str, here: &[&str]) -> String {
    match here {
        // A label may continue after the name, as in "n1 (promoted)".
        [one] if *one == to || one.starts_with(&format!("{to} (")) => String::new(),
        _ => format!(" on {to}"),
    }
}

/// Returns a node's display name. For a guest node it includes the host.
pub(super) fn node_display_name(outcome: &Outcome, node: NodeIdx) -> String {
    let facts = &outcome.facts;
    let name = cause_text::name(outcome, node);
    let container = facts.host_container(node).filter(|_| facts.is_guest(node));
    let on = container.and_then(|container| {
        let placed = cause_text::assigned_node(outcome, container);
        placed.or(facts.rscs[container].active.first().copied())
    });
    match on {
        Some(on) => format!("{name} on {}", cause_text::name(outcome, on)),
        None => name.to_owned(),
    }
}

/// Lists the nodes on which the members are active, without duplicates, marking promoted ones.
fn active_node_labels(outcome: &Outcome, members: &[RscIdx]) -> Vec<String> {
    let mut found: Vec<(NodeIdx, Role)> = Vec::new();
    for member in members {
        let it = &outcome.facts.rscs[*member];
        for node in &it.active {
            match found.iter_mut().find(|(other, _)| other == node) {
                Some((_, role)) => *role = it.role.max(*role),
                None => found.push((*node, it.role)),
            }
        }
    }
    let labels = found.iter().map(|(node, role)| {
        // With several members, show only the promoted role; the others are implicitly unpromoted.
        let show_role = *role == Role::Promoted || members.len() == 1;
        let role = if show_role {
            cause_text::role_suffix(*role)
        } else {
            String::new()
        };
        node_display_name(outcome, *node) + &role
    });
    labels.collect()
}

/// Returns the resource's node if the resource is active only on lost nodes that are not yet
/// fenced.
fn lost_node(outcome: &Outcome, rsc: RscIdx) -> Option<&str> {
    let facts = &outcome.facts;
    let active = &facts.rscs[rsc].active;
    let lost = |node: &&NodeIdx| facts.nodes[**node].unclean && !facts.nodes[**node].online;
    let first = active.iter().find(lost)?;
    let all = active.iter().all(|node| lost(&node));
    (all && facts.options.fencing_enabled).then(|| cause_text::name(outcome, *first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn promotion_names_a_node_whose_name_is_a_prefix_of_the_active_one() {
        assert_eq!(promotion_node_suffix("n1", &["n10"]), " on n1");
        assert_eq!(promotion_node_suffix("n1", &["n1"]), "");
    }
}
