//! When the policy engine runs, and which part of its plan becomes a transition.
//! // rules/cluster §9.1

use std::collections::{BTreeMap, BTreeSet};

use super::backoff::SHUTDOWN_RETRY_MS;
use super::schedule::{PlanReason, PlanRequest};
use super::transition::Transition;
use super::waves::Waves;
use super::{CoordinatorMachine, dispatch, untracked};
use crate::clock::Mono;
use crate::coordinator::conflicts::{self, Conflicts, Deferred};
use crate::coordinator::relations::Relations;
use crate::coordinator::restart_backoff;
use crate::coordinator::types::{CommandAuthority, Effect};
use crate::coordinator::walk::{self, GraphExecution};
use crate::graph::{Action, ActionId, ActionKind, Graph, Task};
use crate::policy::facts;
use crate::terms::Verb;
use crate::xml::Element;

impl CoordinatorMachine {
    pub(super) fn plan_if_due(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        self.schedule.request_recheck_if_due(now);
        if self.schedule.is_running()
            || self.schedule.requested().is_none()
            || !self.may_plan(now)
            || !self.ensure_containment(effects)
        {
            return;
        }
        // A node without quorum does not wait.
        let delay_ms =
            (self.options().duration_ms("transition-delay")).filter(|_| self.is_leader());
        if let Some(reason) = self.schedule.take_request(now, delay_ms) {
            let request = self.plan_request(reason);
            effects.push(Effect::Plan {
                plan: self.schedule.start(request),
                cib: self.planning_input(),
                transition: self.next_transition,
            });
        }
    }

    fn plan_request(&mut self, reason: PlanReason) -> PlanRequest {
        let (mut outstanding, mut earlier) = (Vec::new(), Vec::<Element>::new());
        for t in self.transitions.values_mut() {
            outstanding.extend(t.mark_awaited());
            let mut known = earlier.iter().chain(self.cib.configuration());
            let changed = (t.configuration.clone()).filter(|own| !known.any(|it| it.ptr_eq(own)));
            earlier.extend(changed);
        }
        PlanRequest {
            reason,
            cib: self.cib.clone(),
            outstanding,
            untracked: self.untracked_actions(),
            earlier,
        }
    }

    /// Whether the policy engine may run. The engine must wait for pending writes that would change
    /// its input. // rules/cluster §9.1
    fn may_plan(&self, now: Mono) -> bool {
        match self.authority {
            CommandAuthority::None => false,
            // Without quorum there is no other node to recover on.
            CommandAuthority::Alone(_) => self.transitions.is_empty(),
            CommandAuthority::Leader(_) => {
                self.writes.is_empty() && self.all_member_states_known(now)
            }
        }
    }

    pub(super) fn on_planned(
        &mut self,
        now: Mono,
        plan: u64,
        mut graph: Graph,
        effects: &mut Vec<Effect>,
    ) {
        let Some(mut request) = self.schedule.finish(plan) else {
            return; // Requested under a previous authority.
        };
        self.is_blocked = false;
        if self.schedule.requested() == Some(PlanReason::StateChanged) {
            return; // The input changed during planning: `drive` replans.
        }
        self.set_recheck(now, &graph);
        self.retries
            .on_plan(now, std::mem::take(&mut graph.excluded));
        let untracked = request.untracked.drain(..);
        let untracked = untracked.filter(|it| !untracked::loses_connection(it, &graph));
        request.outstanding.extend(untracked);
        if request.outstanding.is_empty()
            && (graph.is_empty() || self.only_repeats_unrecorded(request.reason, graph.actions()))
        {
            self.repeats.reset();
            self.probed_again.clear();
            self.waves = Waves::settled(&request.cib);
            let transition = self.next_transition;
            return effects.push(Effect::Settled { transition });
        }
        self.start_transition(now, plan, &request, graph, effects);
    }

    /// Starts the part of a graph that conflicts with no outstanding action, unless that part only
    /// repeats earlier work.
    fn start_transition(
        &mut self,
        now: Mono,
        plan: u64,
        request: &PlanRequest,
        graph: Graph,
        effects: &mut Vec<Effect>,
    ) {
        let configuration = request.cib.configuration();
        let relations = Relations::read(request.earlier.iter().chain(configuration));
        let deferred = self.find_deferred(request, &graph, &relations);
        self.waves.update(plan, request, &graph);
        effects.extend(describe_waits(&graph, &deferred, &request.outstanding).map(Effect::Log));
        let admitted = || graph.actions().filter(|it| !deferred.contains_key(&it.id));
        let is_beside_others = !request.outstanding.is_empty();
        if is_beside_others
            && (!admitted().any(walk::has_effect)
                || self.only_repeats_unrecorded(request.reason, admitted()))
        {
            // Its input has been saved under that number.
            self.next_transition += i64::from(!graph.is_empty());
            return self.repeats.record_outcome(false);
        }
        if self.only_repeats_shutdowns(
            request.reason,
            admitted().filter(|it| walk::has_effect(it) || !is_beside_others),
        ) {
            return self.schedule.recheck_by(now.plus(SHUTDOWN_RETRY_MS));
        }
        let summary = describe_actions(admitted());
        if let Some(wait_ms) = self.repeats.record_plan(&graph, request.reason) {
            let wait_s = wait_ms / 1000;
            let text = format!("transition made no progress; retrying in {wait_s} s: {summary}");
            effects.push(Effect::Log(text));
            return self.schedule.recheck_by(now.plus(wait_ms));
        }
        self.next_transition += 1;
        let number = self.next_transition;
        effects.push(Effect::Log(format!("transition {number}: {summary}")));
        let delayed = self.delay_restarts(now, admitted(), effects);
        let mut execution = GraphExecution::new(graph, |it| self.waves.of(it));
        deferred.into_keys().for_each(|id| execution.defer(id));
        let transition =
            Transition::new(now, execution, configuration.cloned(), relations, delayed);
        self.transitions.insert(number, transition);
    }

    fn set_recheck(&mut self, now: Mono, graph: &Graph) {
        let interval = (self.options().value("cluster-recheck-interval"))
            .map_or(900_000, |v| crate::terms::span::ms_or_zero(Some(v)));
        let by_graph = graph.recheck_by.map(|at| {
            u64::try_from(at.saturating_sub(self.now_s).saturating_add(1)).unwrap_or(1) * 1000
        });
        let wait = [Some(interval).filter(|i| *i > 0), by_graph]
            .into_iter()
            .flatten()
            .min();
        self.schedule
            .set_recheck(wait.map(|ms| now.plus(ms.max(1000))));
    }

    /// Returns the starts that `restart-backoff` delays, and until when.
    fn delay_restarts<'a>(
        &self,
        now: Mono,
        actions: impl Iterator<Item = &'a Action>,
        effects: &mut Vec<Effect>,
    ) -> BTreeMap<ActionId, Mono> {
        let mut settings = (self.cib.configuration().into_iter()).flat_map(Element::descendants);
        if !settings.any(|it| it.get("name") == Some(restart_backoff::ATTRIBUTE)) {
            return BTreeMap::new();
        }
        let facts = facts::read(self.cib.root(), &self.policy_input());
        let delayed = actions.filter_map(|action| {
            let ms = restart_backoff::remaining_ms(&facts, action)?;
            let (start, wait) = (action.describe(), crate::terms::span::readable(ms));
            effects.push(Effect::Log(format!(
                "{start} waits {wait} (restart-backoff)"
            )));
            Some((action.id, now.plus(ms)))
        });
        delayed.collect()
    }

    fn find_deferred(
        &self,
        request: &PlanRequest,
        graph: &Graph,
        relations: &Relations,
    ) -> Deferred {
        let outstanding = &request.outstanding;
        if outstanding.is_empty() {
            return Deferred::new();
        }
        let mut conflicts = Conflicts::new(&request.cib, graph, relations);
        conflicts.await_all(outstanding, &request.earlier);
        let is_serial = !self.options().boolean("concurrent-fencing");
        let fencing = (outstanding.iter()).position(|it| is_serial && it.kills_node());
        let own_name = self.membership.name_of(self.settings.me);
        let changing = self.waves.resources();
        let changing: BTreeSet<_> = changing.map(|it| relations.component(it)).collect();
        for action in graph.actions().filter(|it| it.kind != ActionKind::Pseudo) {
            let cause = match action.task {
                Task::Fence if action.kills_node() => fencing,
                // The coordinator's own node shuts down last. // rules/cluster §12.3
                Task::Shutdown => (dispatch::executor_node(action) == Some(&own_name)).then_some(0),
                // Without an event, this only balances the load around a half-finished transition.
                Task::Resource(Verb::Stop | Verb::Demote | Verb::MigrateTo) => {
                    let component =
                        conflicts::subject(action).and_then(|it| relations.component(it));
                    let is_follow_up = request.reason == PlanReason::FollowUp;
                    (is_follow_up && !changing.contains(&component)).then_some(0)
                }
                _ => None,
            };
            if let Some(cause) = cause {
                conflicts.defer(action, cause);
            }
        }
        conflicts.into_deferred()
    }
}

/// Summarizes actions for the log: "3 actions: web_stop_0 on h1, ...".
fn describe_actions<'a>(actions: impl Iterator<Item = &'a Action>) -> String {
    const SHOWN: usize = 6;
    let real: Vec<&Action> = actions.filter(|a| a.kind != ActionKind::Pseudo).collect();
    let mut names: Vec<String> = real.iter().take(SHOWN).map(|a| a.describe()).collect();
    if real.len() > SHOWN {
        names.push(format!("and {} more", real.len() - SHOWN));
    }
    format!("{} actions: {}", real.len(), names.join(", "))
}

/// Returns a log line for each outstanding action that keeps another resource or node waiting.
fn describe_waits<'a>(
    graph: &'a Graph,
    deferred: &Deferred,
    outstanding: &'a [Action],
) -> impl Iterator<Item = String> + use<'a> {
    let busy: BTreeSet<_> = outstanding.iter().map(conflicts::subject).collect();
    let mut waiting: BTreeMap<usize, Vec<&Action>> = BTreeMap::new();
    for action in graph.actions().filter(|it| it.kind != ActionKind::Pseudo) {
        if let Some(cause) = deferred.get(&action.id)
            && !busy.contains(&conflicts::subject(action))
        {
            waiting.entry(*cause).or_default().push(action);
        }
    }
    waiting.into_iter().map(|(cause, actions)| {
        let actions = describe_actions(actions.into_iter());
        format!("waiting for {}: {actions}", outstanding[cause].describe())
    })
}
