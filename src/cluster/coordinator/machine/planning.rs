//! When the policy engine runs, and which part of its plan becomes a transition.
//! // rules/cluster §9.1

use super::*;
use crate::coordinator::conflicts::{self, Conflicts, Deferred};
use crate::coordinator::restart_backoff;
use crate::policy::facts;
use crate::xml::Element;

/// Delay before replanning after a policy engine panic, so that another node can take over.
pub(super) const PLAN_RETRY_MS: u64 = 5_000;

/// A plan that is being computed.
#[derive(Debug)]
pub(super) struct PlanRequest {
    number: u64,
    /// The CIB that the plan is for.
    cib: Cib,
    /// The actions of running transitions whose results that CIB lacks.
    outstanding: Vec<Action>,
    /// The same for operations that no transition tracks.
    untracked: Vec<Action>,
    /// The configurations of those transitions, if they have changed since.
    earlier: Vec<Element>,
}

impl CoordinatorMachine {
    /// Requests a plan. Of several reasons, the most significant is kept.
    pub(super) fn request_plan(&mut self, reason: PlanReason) {
        self.pending_plan = self.pending_plan.max(Some(reason));
    }

    /// Requests a plan no later than `at`.
    pub(super) fn recheck_by(&mut self, at: Mono) {
        self.recheck_at = Some(self.recheck_at.map_or(at, |other| other.min(at)));
    }

    pub(super) fn plan_if_due(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.recheck_at.take_if(|at| *at <= now).is_some() {
            self.request_plan(PlanReason::TimerExpired);
        }
        if self.planning.is_none()
            && self.may_plan(now)
            && self.pending_plan.is_some()
            && self.ensure_containment(effects)
            && self.has_transition_delay_elapsed(now)
            && let Some(reason) = self.pending_plan.take()
        {
            let plan = self.next_plan;
            self.next_plan += 1;
            self.last_plan_reason = reason;
            self.planning = Some(self.plan_request(plan));
            let (cib, transition) = (self.planning_input(), self.next_transition);
            effects.push(Effect::Plan {
                plan,
                cib,
                transition,
            });
        }
    }

    fn plan_request(&mut self, number: u64) -> PlanRequest {
        let (mut outstanding, mut earlier) = (Vec::new(), Vec::<Element>::new());
        for t in self.transitions.values_mut() {
            outstanding.extend(t.mark_awaited());
            let mut known = earlier.iter().chain(self.cib.configuration());
            let changed = (t.configuration.clone()).filter(|own| !known.any(|it| it.ptr_eq(own)));
            earlier.extend(changed);
        }
        PlanRequest {
            number,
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

    /// Whether `transition-delay` has elapsed since the first change. A node without quorum does
    /// not wait.
    fn has_transition_delay_elapsed(&mut self, now: Mono) -> bool {
        let is_leader = matches!(self.authority, CommandAuthority::Leader(_));
        let is_delayed = is_leader && self.pending_plan == Some(PlanReason::StateChanged);
        let delay_ms = (self.options().duration_ms("transition-delay")).filter(|_| is_delayed);
        let elapsed = delay_ms.is_none_or(|ms| {
            let until = *self.transition_delay_until.get_or_insert(now.plus(ms));
            until <= now
        });
        if elapsed {
            self.transition_delay_until = None;
        }
        elapsed
    }

    /// Handles a policy engine panic: retries the plan, and hands over leadership if the panic
    /// persists. The same input may cause a panic on every node. Retrying is still useful, because
    /// the input may change before the next attempt.
    pub(super) fn on_plan_failed(
        &mut self,
        now: Mono,
        plan: u64,
        reason: String,
        effects: &mut Vec<Effect>,
    ) {
        if self.planning.take_if(|it| it.number == plan).is_none() {
            return;
        }
        self.recheck_at = Some(now.plus(PLAN_RETRY_MS));
        // The first failure may have been caused by this node's policy cache. The planner has
        // discarded that cache by now, so retry immediately.
        match self.plan_failure.replace(reason) {
            None => self.request_plan(PlanReason::StateChanged),
            Some(_) => self.hand_over_after = self.hand_over_after.or(self.recheck_at),
        }
        if self.hand_over_after.take_if(|at| *at <= now).is_some() {
            effects.push(Effect::HandOver);
        }
    }

    pub(super) fn on_planned(
        &mut self,
        now: Mono,
        plan: u64,
        graph: Graph,
        effects: &mut Vec<Effect>,
    ) {
        let Some(mut request) = self.planning.take_if(|it| it.number == plan) else {
            return; // Requested under a previous authority.
        };
        (self.plan_failure, self.hand_over_after) = (None, None);
        self.is_blocked = false;
        if self.pending_plan == Some(PlanReason::StateChanged) {
            return; // The input changed during planning: `drive` replans.
        }
        self.set_recheck(now, &graph);
        let untracked = request.untracked.drain(..);
        let untracked = untracked.filter(|it| !foreign_operations::loses_connection(it, &graph));
        request.outstanding.extend(untracked);
        if request.outstanding.is_empty()
            && (graph.is_empty() || self.only_repeats_unrecorded(graph.actions()))
        {
            self.repeats.reset();
            self.probed_again.clear();
            self.waves = Waves::default();
            let transition = self.next_transition;
            return effects.push(Effect::Settled { transition });
        }
        let configuration = request.cib.configuration();
        let relations = Relations::read(request.earlier.iter().chain(configuration));
        let deferred = self.find_deferred(&request, &graph, &relations);
        self.waves.update(plan, &graph, &request.outstanding);
        effects.extend(describe_waits(&graph, &deferred, &request.outstanding).map(Effect::Say));
        let admitted = || graph.actions().filter(|it| !deferred.contains_key(&it.id));
        let is_beside_others = !request.outstanding.is_empty();
        if is_beside_others
            && (!admitted().any(walk::has_effect) || self.only_repeats_unrecorded(admitted()))
        {
            // Its input has been saved under that number.
            self.next_transition += i64::from(!graph.is_empty());
            return self.repeats.record_outcome(false);
        }
        if self.only_repeats_shutdowns(
            admitted().filter(|it| walk::has_effect(it) || !is_beside_others),
        ) {
            return self.recheck_by(now.plus(SHUTDOWN_RETRY_MS));
        }
        let summary = describe_actions(admitted());
        if let Some(wait_ms) = self.repeats.record_plan(&graph, self.last_plan_reason) {
            let wait_s = wait_ms / 1000;
            let text = format!("transition made no progress; retrying in {wait_s} s: {summary}");
            effects.push(Effect::Say(text));
            return self.recheck_by(now.plus(wait_ms));
        }
        self.next_transition += 1;
        let number = self.next_transition;
        effects.push(Effect::Say(format!("transition {number}: {summary}")));
        let delayed = self.delay_restarts(now, admitted(), effects);
        let mut execution = GraphExecution::new(graph, |it| self.waves.of(it));
        deferred.into_keys().for_each(|id| execution.defer(id));
        let transition =
            Transition::new(now, execution, configuration.cloned(), relations, delayed);
        self.transitions.insert(number, transition);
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
            effects.push(Effect::Say(format!(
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
        let own_name = self.name_of(self.settings.me);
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
                    let is_follow_up = self.last_plan_reason == PlanReason::FollowUp;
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
