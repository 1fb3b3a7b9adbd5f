//! Root cause search. A resource is often blocked or moved because of another resource, so the
//! search follows colocations, orderings and groups. It stops at a failure, an option, a node state
//! or an operator's setting.

use std::collections::BTreeSet;

use super::{
    cause_text, node_scores,
    planned_outcome::{self, ManagementState, PlannedActionKind, PlannedOutcome, required_actions},
    waits,
};
use crate::{
    graph::{ActionId, Task},
    policy::{
        NodeIdx, Outcome, RscIdx,
        actions::plan::ActIdx,
        causes::{ActionCause, Cause, CauseEffect},
        facts::MultipleActive,
    },
    terms::{Role, Verb, text},
};

/// Maximum length of a dependency chain.
const MAX_CHAIN_LENGTH: usize = 12;

/// What a cause means for the remedy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Nature {
    /// It lasts until somebody removes it.
    #[default]
    Lasting,
    /// Nothing prefers the chosen node to another.
    Tie,
    /// An agent has not set a promotion score.
    NoScore,
    /// It ends by itself: a node is joining, or an instance has yet to start.
    Transient,
}

/// Describes why a clone that has yet to start has no promoted instance.
pub(super) fn describe_pending_start(id: &str) -> String {
    format!("{id} is started first, and its agent then reports whether it can be promoted")
}

/// A root cause and the path to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RootCause {
    /// Description of the cause.
    pub(super) why: String,
    pub(super) nature: Nature,
    /// The resources on the path, nearest first. Each entry also names the constraint that leads to
    /// the resource.
    pub(super) path: Vec<String>,
    /// The resources on the path, starting with the resource itself. Used to search for fixes.
    pub(super) chain: Vec<RscIdx>,
}

/// Finds the root cause of a primitive's planned outcome. `queried` is the resource that the user
/// named: the primitive or an ancestor.
pub(super) fn find_root_cause(
    outcome: &Outcome,
    queried: RscIdx,
    rsc: RscIdx,
) -> Option<RootCause> {
    run_search(outcome, queried, rsc, |search| search.explain_outcome(rsc))
}

/// Finds the root cause of the role that is planned for an instance of a promotable clone.
pub(super) fn find_role_cause(outcome: &Outcome, rsc: RscIdx) -> Option<RootCause> {
    run_search(outcome, rsc, rsc, |search| search.why_role_changed(rsc))
}

fn run_search(
    outcome: &Outcome,
    queried: RscIdx,
    rsc: RscIdx,
    explain: impl FnOnce(&mut RootCauseSearch<'_>) -> Option<String>,
) -> Option<RootCause> {
    let mut search = RootCauseSearch {
        outcome,
        queried,
        nature: Nature::default(),
        path: Vec::new(),
        chain: vec![rsc],
        visited: BTreeSet::new(),
    };
    let why = explain(&mut search)?;
    Some(RootCause {
        why,
        nature: search.nature,
        path: search.path,
        chain: search.chain,
    })
}

/// Returns the outermost resource that has `target-role=Stopped`, among `rsc` and its ancestors.
pub(super) fn outermost_disabled(outcome: &Outcome, rsc: RscIdx) -> Option<RscIdx> {
    // A member's own `target-role` overrides its group's.
    let own = outcome.facts.rscs[rsc].target_role;
    if outcome.facts.bundle_of(rsc).is_none() && own != Some(Role::Stopped) {
        return None;
    }
    let mut lineage = node_scores::self_and_ancestors(outcome, rsc);
    lineage.reverse();
    let stopped = |member: &RscIdx| outcome.facts.rscs[*member].target_role == Some(Role::Stopped);
    lineage.into_iter().find(stopped)
}

pub(super) struct RootCauseSearch<'a> {
    pub(super) outcome: &'a Outcome,
    pub(super) queried: RscIdx,
    /// That of the cause that has been found.
    pub(super) nature: Nature,
    path: Vec<String>,
    pub(super) chain: Vec<RscIdx>,
    visited: BTreeSet<ActionId>,
}

impl<'a> RootCauseSearch<'a> {
    /// Returns "it" for the queried resource, otherwise the id.
    pub(super) fn subject(&self, rsc: RscIdx) -> String {
        let facts = &self.outcome.facts;
        if rsc == self.queried {
            return "it".to_owned();
        }
        facts.rscs[rsc].xml_id.to_string()
    }

    /// Takes the state of this node for the cause.
    pub(super) fn note_obstacle(&mut self, node: NodeIdx) {
        if node_scores::node_obstacle(self.outcome, node).is_some_and(|it| it.is_transient) {
            self.nature = Nature::Transient;
        }
    }

    /// Continues the search at another resource, and backtracks if no cause is found.
    pub(super) fn descend(
        &mut self,
        to: RscIdx,
        constraint: Option<&str>,
        then: impl FnOnce(&mut Self) -> Option<String>,
    ) -> Option<String> {
        if self.chain.contains(&to) || self.chain.len() > MAX_CHAIN_LENGTH {
            return None;
        }
        let (path, chain) = (self.path.len(), self.chain.len());
        self.chain.push(to);
        self.record_step(to, constraint);
        let found = then(self);
        if found.is_none() {
            self.path.truncate(path);
            self.chain.truncate(chain);
        }
        found
    }

    /// Records a step of the path. Implicit constraints between group members are omitted.
    pub(super) fn record_step(&mut self, to: RscIdx, constraint: Option<&str>) {
        if let Some(name) = constraint.filter(|name| !name.starts_with('#')) {
            let id = self.outcome.facts.rscs[to].xml_id.as_str();
            self.path.push(format!("{id} ({name})"));
        }
    }

    pub(super) fn explain_outcome(&mut self, rsc: RscIdx) -> Option<String> {
        let planned = planned_outcome::planned_outcome_of(self.outcome, rsc);
        let active = !self.outcome.facts.rscs[rsc].active.is_empty();
        if planned.management != ManagementState::Managed
            || planned.is_missing(active)
            || planned.blocked
        {
            return self.why_absent(rsc, planned);
        }
        match planned.action {
            PlannedActionKind::Promote | PlannedActionKind::Demote => self.why_role_changed(rsc),
            PlannedActionKind::Move | PlannedActionKind::Migrate | PlannedActionKind::Recover
                if planned.from != planned.to =>
            {
                self.why_leaves_node(rsc, planned.from, planned.to)
            }
            PlannedActionKind::Recover
            | PlannedActionKind::Restart
            | PlannedActionKind::Reload
            | PlannedActionKind::Repromote => self.why_restarted(rsc),
            PlannedActionKind::Start
                if let Some(node) = waits::awaited_fencing(self.outcome, rsc) =>
            {
                Some(format!(
                    "{} waits until {node} is fenced",
                    self.subject(rsc)
                ))
            }
            _ => self.why_preferred(rsc, planned.to?),
        }
    }

    /// Explains why the resource is not running, will be stopped or is blocked.
    pub(super) fn why_absent(&mut self, rsc: RscIdx, planned: PlannedOutcome) -> Option<String> {
        let facts = &self.outcome.facts;
        if facts.options.fencing_enabled && !facts.fence_device_known {
            return Some("fencing is on, but there is no fence device".to_owned());
        }
        match planned.management {
            ManagementState::Blocked => return Some(self.blocked_by_failure(rsc)),
            ManagementState::Unmanaged => return Some(self.why_unmanaged(rsc)),
            ManagementState::Managed => {}
        }
        if let Some(cycle) = waits::blocking_cycle(self.outcome, rsc) {
            return Some(cycle.to_owned());
        }
        if planned.blocked && planned.action != PlannedActionKind::Start {
            let stuck = required_actions(self.outcome, rsc);
            let stuck = stuck.into_iter().filter(|action| !action.runnable);
            for action in stuck.map(|action| action.action).collect::<Vec<_>>() {
                if let Some(why) = self.why_blocked(action) {
                    return Some(why);
                }
            }
        }
        if facts.options.stop_all_resources {
            return Some("all resources are disabled (stop-all-resources=true)".into());
        }
        if let Some(disabled) = outermost_disabled(self.outcome, rsc) {
            let subject = self.subject(disabled);
            return Some(format!("{subject} is disabled (target-role=Stopped)"));
        }
        if cause_text::assigned_node(self.outcome, rsc).is_some()
            && let Some(why) = self.why_start_unrunnable(rsc)
        {
            return Some(why);
        }
        self.why_unplaced(rsc)
    }

    /// Explains why the actions that would start the resource cannot run.
    pub(super) fn why_start_unrunnable(&mut self, rsc: RscIdx) -> Option<String> {
        let mut actions = self.unrunnable_actions(rsc).into_iter();
        actions.find_map(|action| self.why_blocked(action))
    }

    /// Returns the resource's unrunnable non-recurring actions.
    fn unrunnable_actions(&self, rsc: RscIdx) -> Vec<ActionId> {
        let all = self.outcome.causes.actions.iter();
        let own = all.filter(|action| {
            let target = self.outcome.describe_action(action.action);
            !action.runnable
                && target.is_some_and(|target| target.rsc == Some(rsc) && target.interval_ms == 0)
        });
        own.map(|action| action.action).collect()
    }

    /// Names the failure or setting that made the policy engine block the resource.
    pub(super) fn blocked_by_failure(&self, rsc: RscIdx) -> String {
        let facts = &self.outcome.facts;
        let handled = facts.handled.iter().filter(|(owner, ..)| *owner == rsc);
        let failures: Vec<&Cause> = handled.map(|(.., failure)| failure).collect();
        let blocks = |failure: &&&Cause| {
            matches!(
                failure,
                Cause::Failure {
                    on_fail: "block",
                    ..
                } | Cause::Failure {
                    task: Verb::Stop,
                    ..
                }
            )
        };
        if let Some(failure) = failures.iter().find(blocks) {
            return cause_text::describe_cause(self.outcome, failure);
        }
        // One multiply active member blocks its whole group.
        let parent = facts.rscs[rsc]
            .parent
            .filter(|it| facts.rscs[*it].group().is_some());
        let siblings = parent.map(|it| facts.leaves(it)).unwrap_or_default();
        let several = [rsc].into_iter().chain(siblings).find(|it| {
            facts.rscs[*it].active.len() > 1
                && facts.rscs[*it].multiple_active == MultipleActive::Block
        });
        if let Some(several) = several {
            return format!(
                "{} may run on only one node, and stopping it is forbidden (multiple-active=block)",
                self.subject(several)
            );
        }
        if let Some(failure) = failures.first() {
            return cause_text::describe_cause(self.outcome, failure);
        }
        // No cause is recorded for a resource frozen by `loss-policy=freeze`, so look for a ticket
        // that is not granted.
        let mut tickets = self.outcome.facts.tickets.iter();
        match tickets.find(|(_, state)| !state.granted) {
            Some((ticket, _)) => format!("ticket {ticket} is lost (loss-policy=freeze)"),
            None => "an unrecoverable failure".to_owned(),
        }
    }

    pub(super) fn why_unmanaged(&self, rsc: RscIdx) -> String {
        let facts = &self.outcome.facts;
        let on = &facts.rscs[rsc].active;
        let node = on.iter().find(|node| facts.nodes[**node].maintenance);
        if facts.options.maintenance_mode {
            return "the cluster is in maintenance (maintenance-mode=true)".to_owned();
        }
        if let Some(node) = node {
            let name = cause_text::name(self.outcome, *node);
            return format!("{name} is in maintenance");
        }
        let mut lineage = node_scores::self_and_ancestors(self.outcome, rsc);
        lineage.reverse();
        let (what, why) = if facts.rscs[rsc].flags.maintenance {
            ("maintenance", "is in maintenance (maintenance=true)")
        } else {
            ("is-managed", "is not managed (is-managed=false)")
        };
        let mut setters = lineage.iter().filter(|member| {
            let meta = facts.rscs[**member].meta.get(what);
            meta.is_some_and(|it| text::is_true(Some(it)) == (what == "maintenance"))
        });
        let owner = setters.next().copied().unwrap_or(rsc);
        format!("{} {why}", self.subject(owner))
    }

    /// Traces an unrunnable action to its cause.
    fn why_blocked(&mut self, action: ActionId) -> Option<String> {
        if !self.visited.insert(action) {
            return None;
        }
        let outcome = self.outcome;
        let owner = outcome
            .describe_action(action)
            .and_then(|target| target.rsc);
        let action_cause = outcome.causes.actions.iter().find(|it| it.action == action);
        let own = action_cause.into_iter().flat_map(|it| &it.causes);
        let mut own = own.filter(|(effect, _)| *effect == CauseEffect::Blocked);
        if let Some((_, cause)) = own.next() {
            let traced = match cause {
                Cause::Unmanaged => match owner {
                    Some(rsc)
                        if planned_outcome::planned_outcome_of(outcome, rsc).management
                            == ManagementState::Blocked =>
                    {
                        Some(self.blocked_by_failure(rsc))
                    }
                    Some(rsc) => Some(self.why_unmanaged(rsc)),
                    None => None,
                },
                Cause::NodeState(state) => {
                    let node = outcome
                        .describe_action(action)
                        .and_then(|target| target.node);
                    node.inspect(|it| self.note_obstacle(*it));
                    let state = state.strip_prefix("it ");
                    node.zip(state).map(|(node, state)| {
                        let name = cause_text::name(outcome, node);
                        let lost = outcome.facts.nodes[node].unclean && !outcome.facts.quorate;
                        match lost {
                            true => {
                                format!("{name} is lost, and can't be fenced without quorum")
                            }
                            false => format!("{name} {state}"),
                        }
                    })
                }
                Cause::Placed { rsc, .. } => self.why_dependency_missing(*rsc, None),
                Cause::Colocation {
                    constraint, with, ..
                } => self.why_dependency_missing(*with, Some(constraint)),
                _ => None,
            };
            return Some(traced.unwrap_or_else(|| cause_text::describe_cause(outcome, cause)));
        }
        let consequences = outcome.causes.consequences.iter();
        for it in consequences.filter(|it| it.action == action && it.effect == CauseEffect::Blocked)
        {
            let other = outcome.describe_action(it.by).and_then(|target| target.rsc);
            let found = match other {
                Some(other) if Some(other) != owner => {
                    let by = it.by;
                    self.descend(other, it.constraint.as_deref(), |search| {
                        search
                            .why_blocked(by)
                            .or_else(|| search.why_collective_absent(other))
                    })
                }
                _ => self.why_blocked(it.by),
            };
            if found.is_some() {
                return found;
            }
        }
        self.why_too_few_runnable(action, owner)
    }

    /// Explains an action that is blocked because too few of its predecessors are runnable
    /// (`clone-min`, `require-all=false`). The cause is found by tracing one unrunnable
    /// predecessor.
    fn why_too_few_runnable(&mut self, action: ActionId, owner: Option<RscIdx>) -> Option<String> {
        let plan = &self.outcome.plan;
        let at = ActIdx(action.0.checked_sub(1)?);
        if plan.get(at).min_before == 0 {
            return None;
        }
        let before: Vec<ActIdx> = plan.get(at).ins.iter().map(|input| input.first).collect();
        before.into_iter().find_map(|first| {
            let it = plan.get(first);
            let other = it.rsc.filter(|rsc| Some(*rsc) != owner && !it.runnable())?;
            let action = ActionId(first.0 + 1);
            self.descend(other, None, |search| {
                search
                    .why_blocked(action)
                    .or_else(|| search.why_collective_absent(other))
            })
        })
    }

    /// Explains why the dependency `rsc` will not run or not be promoted. Unlike `descend`, this
    /// also works if the search has already visited `rsc`.
    pub(super) fn why_dependency_missing(
        &mut self,
        rsc: RscIdx,
        constraint: Option<&str>,
    ) -> Option<String> {
        let why = |search: &mut Self| {
            let absent = search.why_collective_absent(rsc);
            absent.or_else(|| search.why_not_promoted(rsc))
        };
        if self.chain.contains(&rsc) {
            return why(self);
        }
        self.descend(rsc, constraint, why)
    }

    /// Whether no part of the resource will run.
    pub(super) fn is_fully_stopped(&self, rsc: RscIdx) -> bool {
        let leaves = self.outcome.facts.leaves(rsc);
        !leaves
            .iter()
            .any(|leaf| planned_outcome::reaches_planned_node(self.outcome, *leaf))
    }

    /// Like `why_absent`, but also accepts a group, clone or bundle. For those, explains the first
    /// member that will not run.
    pub(super) fn why_collective_absent(&mut self, rsc: RscIdx) -> Option<String> {
        let facts = &self.outcome.facts;
        for leaf in facts.leaves(rsc) {
            let planned = planned_outcome::planned_outcome_of(self.outcome, leaf);
            let missing = planned.is_missing(!facts.rscs[leaf].active.is_empty());
            if (missing || planned.blocked || planned.management != ManagementState::Managed)
                && let Some(why) = self.why_absent(leaf, planned)
            {
                if !self.chain.contains(&leaf) {
                    self.chain.push(leaf);
                }
                return Some(why);
            }
        }
        None
    }

    /// If no instance of a promotable clone will be promoted, returns the reason.
    pub(super) fn why_not_promoted(&mut self, rsc: RscIdx) -> Option<String> {
        let facts = &self.outcome.facts;
        let leaves = facts.leaves(rsc);
        let promoted =
            |leaf: &RscIdx| self.outcome.plan.now.rscs[*leaf].next_role == Role::Promoted;
        let promotable = |leaf: &RscIdx| facts.rscs[facts.top_of(*leaf)].flags.promotable;
        if !leaves.iter().any(promotable) || leaves.iter().any(promoted) {
            return None;
        }
        let id = cause_text::display_name(self.outcome, rsc);
        let starts = |leaf: &RscIdx| {
            planned_outcome::planned_outcome_of(self.outcome, *leaf).action
                == PlannedActionKind::Start
        };
        let runs = |leaf: &RscIdx| !facts.rscs[*leaf].active.is_empty();
        if !leaves.iter().any(runs) && leaves.iter().any(starts) {
            self.nature = Nature::Transient;
            return Some(describe_pending_start(id));
        }
        let why = leaves
            .into_iter()
            .find_map(|leaf| self.why_role_changed(leaf))?;
        Some(format!("no instance of {id} will be promoted: {why}"))
    }

    /// Explains why the resource is restarted in place.
    fn why_restarted(&mut self, rsc: RscIdx) -> Option<String> {
        let outcome = self.outcome;
        let handled = outcome.facts.handled.iter().rev();
        let mut own = handled.clone().filter(|(owner, ..)| *owner == rsc);
        // A guest is restarted when a resource inside it or its connection fails.
        let mut inside = handled.filter(|(owner, node, _)| {
            let facts = &outcome.facts;
            facts.rscs[*owner].launcher == Some(rsc) || facts.host_container(*node) == Some(rsc)
        });
        if let Some((.., failure)) = own.next().or_else(|| inside.next()) {
            return Some(cause_text::describe_cause(outcome, failure));
        }
        if outcome.facts.rscs[rsc].active.len() > 1 {
            return Some("it may run on only one node (multiple-active)".to_owned());
        }
        // Ignore monitors: they never cause a restart.
        let probe = |action: &&ActionCause| {
            let target = outcome.describe_action(action.action);
            target.is_some_and(|target| target.task == Task::Resource(Verb::Monitor))
        };
        let mut actions = required_actions(outcome, rsc);
        actions.retain(|action| !probe(action));
        let own = actions.iter().flat_map(|action| &action.causes);
        let is_specific = |cause: &Cause| {
            !matches!(
                cause,
                Cause::Placed { .. }
                    | Cause::Role { .. }
                    | Cause::Restart { .. }
                    | Cause::Recovery { .. }
                    | Cause::Operation { .. }
                    | Cause::Meta { .. }
                    | Cause::Forget(_)
                    | Cause::Implied(_)
            )
        };
        let own: Vec<&Cause> = own
            .filter(|(effect, cause)| *effect == CauseEffect::Required && is_specific(cause))
            .map(|(_, cause)| cause)
            .collect();
        if let Some(cause) = own.first() {
            if **cause == Cause::DefinitionChanged {
                return Some(format!(
                    "the parameters or the agent of {} changed after it was started (`crm cib \
                     log` lists the changes)",
                    outcome.facts.rscs[rsc].xml_id
                ));
            }
            return Some(cause_text::describe_cause(outcome, cause));
        }
        for action in &actions {
            let consequences = outcome.causes.consequences.iter();
            for it in consequences.filter(|it| it.action == action.action) {
                let Some(other) = outcome.describe_action(it.by).and_then(|target| target.rsc)
                else {
                    continue;
                };
                if other == rsc || it.effect != CauseEffect::Required {
                    continue;
                }
                let leaves = outcome.facts.leaves(other);
                let changed = |leaf: &RscIdx| {
                    planned_outcome::planned_outcome_of(outcome, *leaf).action
                        != PlannedActionKind::Nothing
                };
                let Some(leaf) = leaves.into_iter().find(changed) else {
                    continue;
                };
                let why = self.descend(other, it.constraint.as_deref(), |search| {
                    search.why_changed(leaf)
                });
                if why.is_some() {
                    return why;
                }
            }
        }
        // The resource restarts with its container.
        let mut nodes = outcome.facts.rscs[rsc].active.iter();
        if let Some(host) = nodes.find_map(|node| outcome.facts.host_container(*node))
            && planned_outcome::planned_outcome_of(outcome, host).action
                != PlannedActionKind::Nothing
            && let Some(why) = self.descend(host, None, |search| search.why_changed(host))
        {
            return Some(why);
        }
        // An action on a node, such as unfencing, is itself a root cause.
        let numbers: Vec<ActionId> = actions.iter().map(|action| action.action).collect();
        let mut consequences = outcome.causes.consequences.iter();
        let of_node = consequences.find(|it| {
            let by = outcome.describe_action(it.by);
            numbers.contains(&it.action) && by.is_some_and(|by| by.rsc.is_none())
        });
        match of_node {
            Some(it) => Some(cause_text::describe_action(outcome, it.by)),
            None => actions
                .iter()
                .find_map(|it| it.reason.as_deref().map(str::to_owned)),
        }
    }

    /// Explains the change to a resource that others depend on.
    pub(super) fn why_changed(&mut self, rsc: RscIdx) -> Option<String> {
        let why = self.explain_outcome(rsc);
        let id = cause_text::id(self.outcome, rsc);
        let planned = planned_outcome::planned_outcome_of(self.outcome, rsc);
        let becomes = match planned.action {
            PlannedActionKind::Recover if planned.from != planned.to => "is moved",
            // A start needs no further cause.
            PlannedActionKind::Start => return Some(format!("{id} is started")),
            PlannedActionKind::Promote => return Some(format!("{id} is promoted")),
            PlannedActionKind::Move | PlannedActionKind::Migrate => "is moved",
            PlannedActionKind::Restart
            | PlannedActionKind::Repromote
            | PlannedActionKind::Recover => "is restarted",
            _ => return why,
        };
        Some(match why {
            Some(why) => format!("{id} {becomes}: {why}"),
            None => format!("{id} {becomes}"),
        })
    }
}
