//! Running transitions. An aborted one stays until its actions in flight, and their
//! post-notifications, have ended. // rules/cluster §9.4, §10.1

use std::collections::{BTreeMap, BTreeSet};

use super::fencing::FencingTarget;
use super::ownership_check::OwnershipCheck;
use super::schedule::PlanReason;
use super::writes::ActionRef;
use super::{CoordinatorMachine, dispatch, moves, shutdown, unprobed};
use crate::clock::Mono;
use crate::coordinator::abort::{Abort, Completion};
use crate::coordinator::conflicts;
use crate::coordinator::limits::{ConcurrencyLimits, NodeLimit};
use crate::coordinator::relations::Relations;
use crate::coordinator::types::{Effect, NodeLevelAction};
use crate::coordinator::walk::{GraphExecution, is_stop_or_demote};
use crate::graph::{Action, ActionId, ActionKind, Graph, Task};
use crate::seeded::{Bug, seeded};
use crate::terms::{OpKey, TransitionKey};
use crate::xml::Element;

/// Time without a result after which the policy engine runs beside slow actions. Some changes take
/// two plans, and the second must not wait for the whole first transition.
const FOLLOW_UP_MS: u64 = 1_000;

/// The least `cluster-delay` that covers an action's wait for its turn on its node.
const MIN_QUEUEING_DELAY_MS: u64 = 10_000;

#[derive(Debug)]
pub(super) struct Transition {
    began: Mono,
    pub(super) execution: GraphExecution,
    /// The configuration that the graph was planned for.
    pub(super) configuration: Option<Element>,
    relations: Relations,
    /// The starts that `restart-backoff` delays, and until when.
    delayed: BTreeMap<ActionId, Mono>,
    pub(super) abort: Option<Abort>,
    /// Whether the actions of some resources have been aborted, while the others go on.
    is_curtailed: bool,
    /// If a later plan has made way for this transition: the actions that were outstanding.
    awaited: Option<Vec<ActionId>>,
    /// This node's own shutdown, deferred until all other actions are done.
    pub(super) deferred_shutdown: Option<TransitionKey>,
    /// Whether the graph shuts down a node.
    has_shutdown: bool,
    /// Whether the graph has pre-notifications or cancellations.
    has_preparation: bool,
    /// Nodes that are going down because of an action in this graph. Only actions that have already
    /// started are included.
    pub(super) downed: Vec<String>,
    /// Those of them whose status has lost entries since.
    pub(super) cleared: BTreeSet<String>,
    /// The incarnation that each started fencing action targets.
    pub(super) fencing_targets: BTreeMap<ActionId, FencingTarget>,
}

impl Transition {
    pub(super) fn new(
        began: Mono,
        execution: GraphExecution,
        configuration: Option<Element>,
        relations: Relations,
        delayed: BTreeMap<ActionId, Mono>,
    ) -> Self {
        let has_shutdown = (execution.graph.actions()).any(|it| it.task == Task::Shutdown);
        let has_preparation = execution.graph.actions().any(unprobed::is_preparation);
        Self {
            began,
            execution,
            configuration,
            relations,
            delayed,
            abort: None,
            is_curtailed: false,
            awaited: None,
            deferred_shutdown: None,
            has_shutdown,
            has_preparation,
            downed: Vec::new(),
            cleared: BTreeSet::new(),
            fencing_targets: BTreeMap::new(),
        }
    }

    /// Notes that a plan makes way for this transition, and returns the actions that it must respect.
    pub(super) fn mark_awaited(&mut self) -> Vec<Action> {
        let outstanding = Vec::from_iter(self.execution.outstanding(self.min_priority()).cloned());
        self.awaited = Some(outstanding.iter().map(|it| it.id).collect());
        outstanding
    }

    /// Aborts the actions of the resources that are related to this one. Returns false, and does
    /// nothing, if no part of the transition could go on without them.
    pub(super) fn abort_related(&mut self, id: &str, priority: i64) -> bool {
        let relations = &self.relations;
        let component = (relations.component(id)).filter(|it| !relations.has_connection(*it));
        let is_related = |action: &Action| {
            // The pseudo actions of a group or clone have only a key.
            let key = || action.key.parse::<OpKey>().ok();
            match conflicts::subject(action) {
                Some(id) => relations.component(id) == component,
                None => key().is_some_and(|it| relations.component(it.rsc.base()) == component),
            }
        };
        if component.is_none()
            || self.has_shutdown
            || self.abort.is_some()
            || self.execution.outstanding(None).all(is_related)
        {
            return false;
        }
        self.is_curtailed |= self.execution.abort_part(priority, is_related);
        true
    }

    /// Whether an awaited action has ended, and this transition will not do what follows from it.
    fn take_release(&mut self) -> bool {
        let is_aborted = self.abort.is_some() || self.is_curtailed;
        let (true, Some(awaited)) = (is_aborted, &mut self.awaited) else {
            return false;
        };
        let before = awaited.len();
        awaited.retain(|id| !self.execution.has_ended(*id));
        awaited.len() < before
    }

    pub(super) fn next_deadline(&self) -> Option<Mono> {
        let delays = self.delayed.values().copied();
        delays.chain(self.execution.next_deadline()).min()
    }

    fn min_priority(&self) -> Option<i64> {
        self.abort.as_ref().map(|it| it.priority)
    }
}

impl CoordinatorMachine {
    /// Returns the actions in flight of all transitions.
    pub(super) fn in_flight(&self) -> impl Iterator<Item = (ActionRef, &Action)> {
        self.transitions.iter().flat_map(|(&transition, t)| {
            let actions = t.execution.in_flight();
            actions.map(move |it| {
                (
                    ActionRef {
                        transition,
                        id: it.id,
                    },
                    it,
                )
            })
        })
    }

    /// Returns the key that identifies an action in commands and results.
    pub(super) fn transition_key(&self, at: ActionRef, action: &Action) -> TransitionKey {
        TransitionKey {
            action: i64::from(at.id.0),
            transition: at.transition,
            target_rc: action.target_rc(),
            uuid: self.uuid.clone(),
        }
    }

    /// Returns the action with this key, if its transition is running.
    pub(super) fn find_action(&self, key: &TransitionKey) -> Option<(ActionRef, &Action)> {
        let t = (self.transitions.get(&key.transition)).filter(|_| key.uuid == self.uuid)?;
        let (transition, id) = (key.transition, ActionId(key.action.try_into().ok()?));
        Some((ActionRef { transition, id }, t.execution.action(id)?))
    }

    /// Returns the action with this key, if it is in flight.
    pub(super) fn find_in_flight(&self, key: &TransitionKey) -> Option<(ActionRef, Action)> {
        let (at, action) = self.find_action(key)?;
        (self.execution(at).is_in_flight(at.id)).then(|| (at, action.clone()))
    }

    /// Returns the graph of an action that has been found in this step.
    pub(super) fn execution(&self, at: ActionRef) -> &GraphExecution {
        &self.transitions[&at.transition].execution
    }

    pub(super) fn transition_mut(&mut self, at: ActionRef) -> &mut Transition {
        (self.transitions.get_mut(&at.transition)).expect("the action's transition is running")
    }

    pub(super) fn confirm(&mut self, at: ActionRef) {
        if let Some(t) = self.transitions.get_mut(&at.transition) {
            t.execution.confirm(at.id);
        }
    }

    pub(super) fn fail(&mut self, at: ActionRef) {
        if let Some(t) = self.transitions.get_mut(&at.transition) {
            t.execution.fail(at.id);
        }
    }

    /// Aborts all transitions, and plans again.
    pub(super) fn abort(&mut self, abort: Abort, detail: &str, effects: &mut Vec<Effect>) {
        if seeded(Bug::NoAbort) && !self.transitions.is_empty() {
            return;
        }
        for number in self.transitions.keys().copied().collect::<Vec<_>>() {
            self.abort_transition(number, abort.clone(), detail, effects);
            self.repeats.record_outcome(false);
        }
        self.schedule.request(PlanReason::StateChanged);
    }

    /// Aborts one transition, without requesting a plan.
    pub(super) fn abort_transition(
        &mut self,
        number: i64,
        abort: Abort,
        detail: &str,
        effects: &mut Vec<Effect>,
    ) {
        match self.transitions.get_mut(&number).map(|t| &mut t.abort) {
            Some(Some(existing)) => existing.join(abort),
            Some(first) => {
                let (text, colon) = (abort.text, if detail.is_empty() { "" } else { ": " });
                let text = format!("transition {number} aborted: {text}{colon}{detail}");
                effects.push(Effect::Log(text));
                *first = Some(abort);
            }
            None => {}
        }
    }

    /// Notes a change that has not aborted the running transitions.
    pub(super) fn postpone_follow_up(&mut self, now: Mono) {
        self.follow_up_at = self.is_leader().then(|| now.plus(FOLLOW_UP_MS));
    }

    /// Starts all ready actions, and ends the transitions that have none left.
    pub(super) fn advance_transitions(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let follows_up = self.follow_up_at.take_if(|at| *at <= now).is_some();
        for number in self.transitions.keys().copied().collect::<Vec<_>>() {
            self.recall_queued(number, effects);
            let is_over = self.advance(number, now, effects);
            let t = (self.transitions.get_mut(&number)).expect("only this loop ends transitions");
            let (is_aborted, is_released) = (t.abort.is_some(), t.take_release());
            if is_released || is_over && t.awaited.is_some() {
                self.request_plan_unless_pausing(now, PlanReason::Complete);
            }
            if !is_aborted && (is_over || follows_up) {
                self.report_blocked(number, effects);
            }
            if is_over {
                self.finish(number, now, effects);
            } else if follows_up && !is_aborted {
                self.schedule.request(PlanReason::FollowUp);
            }
        }
        if self.transitions.is_empty() {
            self.follow_up_at = None;
        }
    }

    /// Queries the aborted actions that may be waiting on their nodes, which then give them back.
    fn recall_queued(&mut self, transition: i64, effects: &mut Vec<Effect>) {
        let t = (self.transitions.get_mut(&transition)).expect("the transition is running");
        for action in t.execution.take_recalled(t.min_priority()) {
            let node = dispatch::executor_node(&action).and_then(|it| self.membership.id_of(it));
            if let Some((node, op)) = node.zip(action.op()) {
                let id = action.id;
                let key = self.transition_key(ActionRef { transition, id }, &action);
                effects.push(Effect::SendRequest(
                    node,
                    key,
                    NodeLevelAction::ReportOutcome(op),
                ));
            }
        }
    }

    fn limits(&self, graph: &Graph) -> ConcurrencyLimits {
        ConcurrencyLimits {
            // The stop budgets of a node without quorum assume that independent resources stop in
            // parallel.
            exempts_stops: self.is_alone(),
            may_queue: !self.is_alone() && graph.cluster_delay.ms >= MIN_QUEUEING_DELAY_MS,
            batch: usize::try_from(graph.batch_limit).unwrap_or(0),
            per_node: match usize::try_from(self.options().integer("node-action-limit")) {
                Ok(0) | Err(_) => NodeLimit::Default(self.settings.actions_per_node.max(1)),
                Ok(limit) => NodeLimit::Configured(limit),
            },
            migrations: (usize::try_from(graph.migration_limit).ok()).filter(|n| *n > 0),
        }
    }

    /// Starts a transition's ready actions. Returns true if it has nothing left to wait for.
    fn advance(&mut self, transition: i64, now: Mono, effects: &mut Vec<Effect>) -> bool {
        let ownership_cib = self.ownership_cib();
        let unaddressable = self.unaddressable_nodes();
        let awaits_fencing = self.fencing_holds();
        let awaits_node = |action: &Action| {
            action.kind == ActionKind::Resource
                && dispatch::executor_node(action).is_some_and(|it| unaddressable.contains(it))
                || awaits_fencing(action)
        };
        let mut t = (self.transitions.remove(&transition)).expect("the transition is running");
        (t.execution).share_limits(self.transitions.values().map(|it| &it.execution));
        t.delayed.retain(|_, until| *until > now);
        let graph = &t.execution.graph;
        let limits = self.limits(graph);
        let (cluster_delay, fencing) = (graph.cluster_delay.ms, graph.fencing_timeout.ms);
        let deadline =
            |action: &Action| now.plus(dispatch::result_timeout_ms(action, cluster_delay, fencing));
        let (mut unprobed_owners, mut unprobed_moves) = (None, None);
        let mut unprobed_nodes = match t.has_shutdown && !limits.exempts_stops {
            true => shutdown::UnprobedNodes::find(&t.execution),
            false => shutdown::UnprobedNodes::default(),
        };
        self.transitions.insert(transition, t);
        loop {
            let t = (self.transitions.get_mut(&transition)).expect("the transition is running");
            let min_priority = t.min_priority();
            let check = OwnershipCheck {
                cib: ownership_cib.as_ref(),
                membership: &self.membership,
            };
            // Stops come first among the ready actions. Without quorum they must beat the guard.
            let has_stop = (t.execution.ready_actions().next()).is_some_and(is_stop_or_demote);
            if !limits.exempts_stops && (has_stop || t.has_shutdown || t.has_preparation) {
                unprobed_moves.get_or_insert_with(|| moves::UnprobedMoves::find(&t.execution));
                unprobed_owners.get_or_insert_with(|| {
                    unprobed::UnprobedOwners::find(check.cib, &t.execution, &t.relations)
                });
            }
            unprobed_nodes.release_if_stalled(&t.execution);
            let blocked = |action: &Action| {
                (unprobed_owners.as_ref()).is_some_and(|it| it.holds(action, &t.relations))
                    || unprobed_moves.as_ref().is_some_and(|it| it.holds(action))
                    || unprobed_nodes.holds(action)
                    || awaits_node(action)
                    || t.delayed.contains_key(&action.id)
                    || !check.blockers(action).is_empty()
            };
            let Some(action) = (t.execution).begin_next(&limits, min_priority, blocked, deadline)
            else {
                let is_waiting = |it: &Action| {
                    awaits_node(it)
                        || t.delayed.contains_key(&it.id)
                        || check.is_blocked_until_expiry(it)
                };
                return t.execution.in_flight().next().is_none()
                    && !t.execution.is_throttled(&limits, min_priority)
                    && (t.abort.is_some() || !t.execution.ready_actions().any(is_waiting));
            };
            let id = action.id;
            self.start_action(now, ActionRef { transition, id }, action, effects);
        }
    }

    fn finish(&mut self, number: i64, now: Mono, effects: &mut Vec<Effect>) {
        let t = (self.transitions.remove(&number)).expect("the transition is running");
        let is_complete = t.execution.is_complete();
        effects.push(Effect::TransitionEnded {
            result: match (&t.abort, is_complete) {
                (Some(_), _) => "aborted",
                (None, true) => "complete",
                (None, false) => "failed",
            },
            took_ms: now.since(t.began),
        });
        let completion = t.abort.as_ref().map_or(Completion::Done, |a| a.completion);
        if completion == Completion::Restart {
            return;
        }
        self.repeats.record_outcome(false);
        let outcome = if is_complete { "complete" } else { "stopped" };
        effects.push(Effect::Log(format!("transition {number} {outcome}")));
        if let Some(key) = t.deferred_shutdown {
            effects.push(Effect::SendRequest(
                self.settings.me,
                key,
                NodeLevelAction::Shutdown,
            ));
        } else if completion == Completion::Done
            && (t.is_curtailed || t.execution.needs_another_plan())
        {
            // Replan until the graph is empty, which confirms that the desired state was reached.
            self.schedule.request(PlanReason::Complete);
        }
    }
}
