//! Execution state of one graph: which synapses are ready, in flight, done, or can never run.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::{ConcurrencyLimits, Lane, Load, Wave, is_batched};
use crate::clock::Mono;
use crate::graph::{Action, ActionId, ActionKind, Graph, Synapse, Task};
use crate::seeded::{Bug, seeded};
use crate::terms::Verb;
pub(super) use systole_protocol::coordinator::actions::{has_effect, is_probe, is_stop_or_demote};

/// The highest priority. After an abort with this priority, only post-notifications and the pseudo
/// actions that lead to them still start.
pub(super) const ABORT_ALL_PRIORITY: i64 = 1_000_000;

/// Completion state of a synapse. An `Open` synapse has started if it is listed in
/// `GraphExecution::in_flight`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SynapseState {
    Open,
    Done,
    Failed,
    /// Left to a later plan.
    Deferred,
}

/// A graph in progress.
#[derive(Debug)]
pub(super) struct GraphExecution {
    pub(super) graph: Graph,
    states: Vec<SynapseState>,
    /// In-flight synapses and their deadlines. There are few, even in a graph with thousands of
    /// actions.
    in_flight: BTreeMap<usize, Mono>,
    /// Inputs not yet done, per synapse.
    open_inputs: Vec<usize>,
    /// Synapses that depend on a failed action, directly or through others.
    after_failure: BTreeSet<usize>,
    /// For each action, the synapses that wait for it.
    dependents: BTreeMap<ActionId, Vec<usize>>,
    by_action: BTreeMap<ActionId, usize>,
    /// Ready synapses in dispatch order, which is independent of the order of results.
    ready: BTreeSet<DispatchOrder>,
    /// Per synapse.
    shares: Vec<(Wave, Lane)>,
    load: Load,
    /// The in-flight synapses that may be waiting for their turn on their nodes.
    queued: BTreeSet<usize>,
    /// Those that have left `queued` through an abort, until their nodes are told.
    recalled: Vec<usize>,
}

/// Dispatch order of ready synapses. Stops and demotions go first, because moving a resource has to
/// wait for them. Also, a node without quorum must stop everything in time even if it has a
/// thousand probes to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DispatchOrder {
    is_deferred: bool,
    /// The monitors of the first addresses must not delay the starts of the others.
    is_batched_monitor: bool,
    /// The synapse's index in the graph.
    synapse: usize,
}

impl DispatchOrder {
    fn new(graph: &Graph, synapse: usize) -> Self {
        let action = &graph.synapses[synapse].action;
        Self {
            is_deferred: !matches!(action.task, Task::Resource(Verb::Stop | Verb::Demote)),
            is_batched_monitor: is_batched(action)
                && action.task == Verb::Monitor
                && action.interval_ms() > 0,
            synapse,
        }
    }
}

impl GraphExecution {
    pub(super) fn new(graph: Graph, wave_of: impl Fn(&Action) -> Wave) -> Self {
        let mut by_action = BTreeMap::new();
        let mut dependents: BTreeMap<ActionId, Vec<usize>> = BTreeMap::new();
        let mut open_inputs = Vec::with_capacity(graph.synapses.len());
        for (i, synapse) in graph.synapses.iter().enumerate() {
            by_action.insert(synapse.action.id, i);
        }
        let mut ready = BTreeSet::new();
        for (i, synapse) in graph.synapses.iter().enumerate() {
            // An input that is not in the graph never completes, so its dependents never run.
            let dropped = usize::from(seeded(Bug::DropGraphEdge) && !synapse.inputs.is_empty());
            let open = synapse.inputs.len() - dropped;
            for input in synapse.inputs.iter().skip(dropped) {
                dependents.entry(*input).or_default().push(i);
            }
            open_inputs.push(open);
            if open == 0 {
                ready.insert(DispatchOrder::new(&graph, i));
            }
        }
        let states = vec![SynapseState::Open; graph.synapses.len()];
        let waves: Vec<Wave> = graph.actions().map(wave_of).collect();
        let awaited = awaited_by_activations(&graph, &by_action);
        Self {
            load: Load::new(&graph, &waves, &awaited),
            shares: waves.into_iter().map(|it| (it, Lane::Ordinary)).collect(),
            graph,
            states,
            in_flight: BTreeMap::new(),
            queued: BTreeSet::new(),
            recalled: Vec::new(),
            open_inputs,
            after_failure: BTreeSet::new(),
            dependents,
            by_action,
            ready,
        }
    }

    /// Leaves an action that has not started, and thereby its dependents, to a later plan.
    pub(super) fn defer(&mut self, id: ActionId) {
        if let Some(&i) = self.by_action.get(&id) {
            self.close_synapse(i, SynapseState::Deferred);
        }
    }

    /// Leaves those of these actions to a later plan that an abort would keep from starting. Returns
    /// whether the graph has any of these actions.
    pub(super) fn abort_part(&mut self, priority: i64, is_part: impl Fn(&Action) -> bool) -> bool {
        let mut part = Vec::from_iter(0..self.states.len());
        part.retain(|i| is_part(&self.graph.synapses[*i].action));
        for &i in &part {
            let is_waiting =
                self.states[i] == SynapseState::Open && !self.in_flight.contains_key(&i);
            if survives_abort(&self.graph.synapses[i], Some(priority)) {
                continue;
            }
            if is_waiting {
                self.close_synapse(i, SynapseState::Deferred);
            }
            self.recalled.extend(self.queued.take(&i));
        }
        !part.is_empty()
    }

    /// Returns, once, each action that an abort would keep from starting, but that is on its node.
    pub(super) fn take_recalled(&mut self, min_priority: Option<i64>) -> Vec<Action> {
        let synapses = &self.graph.synapses;
        let aborted =
            (self.queued).extract_if(.., |i| !survives_abort(&synapses[*i], min_priority));
        let all = aborted.chain(self.recalled.drain(..));
        all.map(|i| synapses[i].action.clone()).collect()
    }

    /// Counts the actions of the other running transitions against the limits.
    pub(super) fn share_limits<'a>(&mut self, others: impl Iterator<Item = &'a Self>) {
        let own = self.in_flight.keys();
        let mut all =
            Vec::from_iter(own.map(|&i| (&self.graph.synapses[i].action, self.shares[i])));
        for other in others {
            let theirs = other.in_flight.keys();
            all.extend(theirs.map(|&i| (&other.graph.synapses[i].action, other.shares[i])));
        }
        self.load.recount(all.into_iter());
    }

    /// Takes the time for which an action's agent has run.
    pub(super) fn record_duration(&mut self, id: ActionId, ms: u64) {
        if let Some(&i) = self.by_action.get(&id) {
            self.load.record_duration(i, ms);
        }
    }

    /// Whether an action that has begun waits for its turn on its node.
    pub(super) fn is_queued(&self, id: ActionId) -> bool {
        (self.by_action.get(&id)).is_some_and(|i| self.queued.contains(i))
    }

    /// Starts and returns the next ready action that fits within the limits, has at least priority
    /// `min_priority`, and is not `blocked`. The action is then in flight, and is overdue after
    /// `deadline(action)`.
    pub(super) fn begin_next(
        &mut self,
        limits: &ConcurrencyLimits,
        min_priority: Option<i64>,
        blocked: impl Fn(&Action) -> bool,
        deadline: impl Fn(&Action) -> Mono,
    ) -> Option<Action> {
        let candidate = self.ready.iter().copied().find(|candidate| {
            let synapse = &self.graph.synapses[candidate.synapse];
            let action = &synapse.action;
            // The limits reject most of the thousands of ready actions, so they come first.
            self.load.admits(candidate.synapse, action, limits)
                && survives_abort(synapse, min_priority)
                && !self.awaits_probe(action)
                && (action.kind == ActionKind::Pseudo || !blocked(action))
        })?;
        self.ready.remove(&candidate);
        let action = self.graph.synapses[candidate.synapse].action.clone();
        self.in_flight.insert(candidate.synapse, deadline(&action));
        if self.load.takes_turns(candidate.synapse, limits) {
            self.queued.insert(candidate.synapse);
        }
        let share = &mut self.shares[candidate.synapse];
        share.1 = self.load.lane(candidate.synapse, limits);
        self.load.count(&action, *share, 1);
        Some(action)
    }

    /// Whether a ready action waits for a limit.
    pub(super) fn is_throttled(
        &self,
        limits: &ConcurrencyLimits,
        min_priority: Option<i64>,
    ) -> bool {
        self.ready.iter().any(|it| {
            let synapse = &self.graph.synapses[it.synapse];
            survives_abort(synapse, min_priority)
                && !self.load.admits(it.synapse, &synapse.action, limits)
        })
    }

    /// Returns the actions that are in flight, and then those that may still begin.
    pub(super) fn outstanding(&self, min_priority: Option<i64>) -> impl Iterator<Item = &Action> {
        let may_begin = |i: &usize| {
            let synapse = &self.graph.synapses[*i];
            self.states[*i] == SynapseState::Open
                && survives_abort(synapse, min_priority)
                && (!self.after_failure.contains(i) || runs_after_failure(synapse))
        };
        let ready = self.ready.iter().map(|it| it.synapse).filter(may_begin);
        let mut found: Vec<usize> = self.in_flight.keys().copied().chain(ready).collect();
        let (mut open_inputs, mut next) = (self.open_inputs.clone(), 0);
        while let Some(&i) = found.get(next) {
            next += 1;
            let dependents = self.dependents.get(&self.graph.synapses[i].action.id);
            for dependent in dependents.into_iter().flatten() {
                open_inputs[*dependent] -= 1;
                if open_inputs[*dependent] == 0 && may_begin(dependent) {
                    found.push(*dependent);
                }
            }
        }
        let actions = found.into_iter().map(|i| &self.graph.synapses[i].action);
        actions.filter(|it| has_effect(it))
    }

    /// Whether a start, promotion or migration waits for this action, directly or through others.
    pub(super) fn precedes_activation(&self, id: ActionId) -> bool {
        let (mut open, mut seen) = (vec![id], BTreeSet::new());
        while let Some(id) = open.pop() {
            let dependents = self.dependents.get(&id).into_iter().flatten();
            let unseen = dependents.filter(|i| seen.insert(**i));
            open.extend(unseen.map(|i| self.graph.synapses[*i].action.id));
        }
        (seen.into_iter()).any(|i| activates(&self.graph.synapses[i].action))
    }

    /// Returns the actions whose inputs are done and that have not started.
    pub(super) fn ready_actions(&self) -> impl Iterator<Item = &Action> {
        self.ready
            .iter()
            .map(|candidate| &self.graph.synapses[candidate.synapse].action)
    }

    /// Whether the action must wait for a probe that is in flight or ready, although the graph does
    /// not order them.
    ///
    /// - A promotion waits for all instances, because one may still be promoted from before a daemon
    ///   restart.
    /// - The fencing of a remote node waits for its connection, which may be up after a refresh.
    fn awaits_probe(&self, action: &Action) -> bool {
        let resource = match (&action.task, &action.rsc, &action.node) {
            (Task::Resource(Verb::Promote), Some(rsc), _) => rsc.id.base(),
            // A remote node has the id of its connection.
            (Task::Fence, _, Some(node)) if action.kind == ActionKind::Cluster => &*node.uuid,
            _ => return false,
        };
        let open = self.ready_actions().chain(self.in_flight());
        let mut probes = open.filter(|it| is_probe(it));
        probes.any(|it| it.rsc.as_ref().is_some_and(|rsc| rsc.id.base() == resource))
    }

    /// Returns the in-flight actions.
    pub(super) fn in_flight(&self) -> impl Iterator<Item = &Action> {
        self.in_flight
            .keys()
            .map(|&i| &self.graph.synapses[i].action)
    }

    /// Returns the action with this id, in any state.
    pub(super) fn action(&self, id: ActionId) -> Option<&Action> {
        self.by_action
            .get(&id)
            .map(|&i| &self.graph.synapses[i].action)
    }

    /// Priority of an action's synapse.
    pub(super) fn priority(&self, id: ActionId) -> i64 {
        self.by_action
            .get(&id)
            .map_or(0, |&i| i64::from(self.graph.synapses[i].priority))
    }

    /// Whether this action has started and not finished.
    pub(super) fn is_in_flight(&self, id: ActionId) -> bool {
        self.by_action
            .get(&id)
            .is_some_and(|i| self.in_flight.contains_key(i))
    }

    /// Whether this action has succeeded or failed.
    pub(super) fn has_ended(&self, id: ActionId) -> bool {
        self.by_action
            .get(&id)
            .is_some_and(|&i| matches!(self.states[i], SynapseState::Done | SynapseState::Failed))
    }

    /// Marks an action as successful. Its dependents may become ready.
    pub(super) fn confirm(&mut self, id: ActionId) {
        let Some(&i) = self.by_action.get(&id) else {
            return;
        };
        if matches!(self.states[i], SynapseState::Done | SynapseState::Failed) {
            return;
        }
        self.close_synapse(i, SynapseState::Done);
        self.release_dependents(id, self.after_failure.contains(&i));
    }

    /// Marks an action as failed because of its agent's result. Of its dependents, only a clone's
    /// post-notifications still run, because agents undo in them what they did in the
    /// pre-notification.
    pub(super) fn fail_and_notify(&mut self, id: ActionId) {
        if self.is_in_flight(id) {
            self.fail(id);
            self.release_dependents(id, true);
        }
    }

    fn release_dependents(&mut self, id: ActionId, follows_failure: bool) {
        for &t in self.dependents.get(&id).into_iter().flatten() {
            self.open_inputs[t] -= 1;
            if follows_failure {
                self.after_failure.insert(t);
            }
            let may_run =
                !self.after_failure.contains(&t) || runs_after_failure(&self.graph.synapses[t]);
            if may_run && self.open_inputs[t] == 0 && self.states[t] == SynapseState::Open {
                self.ready.insert(DispatchOrder::new(&self.graph, t));
            }
        }
    }

    /// Marks an action as failed. Its dependents never start.
    pub(super) fn fail(&mut self, id: ActionId) {
        let Some(&i) = self.by_action.get(&id) else {
            return;
        };
        if self.states[i] != SynapseState::Done {
            self.close_synapse(i, SynapseState::Failed);
        }
    }

    fn close_synapse(&mut self, i: usize, to: SynapseState) {
        self.ready.remove(&DispatchOrder::new(&self.graph, i));
        self.queued.remove(&i);
        if self.in_flight.remove(&i).is_some() {
            (self.load).count(&self.graph.synapses[i].action, self.shares[i], -1);
        }
        self.states[i] = to;
    }

    /// Whether this action is in flight, and its deadline has passed.
    pub(super) fn is_overdue(&self, id: ActionId, now: Mono) -> bool {
        let deadline = self.by_action.get(&id).and_then(|i| self.in_flight.get(i));
        deadline.is_some_and(|it| *it <= now)
    }

    /// The next deadline of an action in flight.
    pub(super) fn next_deadline(&self) -> Option<Mono> {
        self.in_flight.values().min().copied()
    }

    /// Whether the next plan may differ. Pseudo actions change nothing. Beside a fencing that has
    /// failed, each plan would also repeat its notifications, cancellations and other fencing.
    pub(super) fn needs_another_plan(&self) -> bool {
        let with_state = |wanted| {
            let synapses = self.graph.synapses.iter().zip(&self.states);
            synapses.filter_map(move |(it, state)| (*state == wanted).then_some(&it.action))
        };
        let has_failed_fencing = with_state(SynapseState::Failed).any(|it| it.task == Task::Fence);
        with_state(SynapseState::Done).any(|it| {
            let may_repeat = matches!(
                it.task,
                Task::Fence | Task::Resource(Verb::Notify | Verb::Cancel)
            );
            it.kind != ActionKind::Pseudo && !(has_failed_fencing && may_repeat)
        })
    }

    /// Whether an action has completed, other than pseudo actions and cancellations.
    pub(super) fn made_progress(&self) -> bool {
        let mut synapses = self.graph.synapses.iter().zip(&self.states);
        synapses.any(|(s, state)| {
            *state == SynapseState::Done
                && s.action.kind != ActionKind::Pseudo
                && s.action.task != Verb::Cancel
        })
    }

    /// Whether all actions succeeded, except deferred ones.
    pub(super) fn is_complete(&self) -> bool {
        self.states
            .iter()
            .all(|s| matches!(s, SynapseState::Done | SynapseState::Deferred))
    }
}

/// Returns for each synapse whether it is an activation, or one waits for it.
fn awaited_by_activations(graph: &Graph, by_action: &BTreeMap<ActionId, usize>) -> Vec<bool> {
    let mut awaited = Vec::from_iter(graph.actions().map(activates));
    let mut open = Vec::from_iter((0..awaited.len()).filter(|i| awaited[*i]));
    while let Some(i) = open.pop() {
        let inputs = graph.synapses[i]
            .inputs
            .iter()
            .filter_map(|id| by_action.get(id));
        open.extend(inputs.filter(|it| !std::mem::replace(&mut awaited[**it], true)));
    }
    awaited
}

/// Whether a synapse is a post-notification or one of the pseudo actions that lead to it. The
/// policy engine gives these the highest priority.
fn runs_after_failure(synapse: &Synapse) -> bool {
    let action = &synapse.action;
    let is_marker = action.kind == ActionKind::Pseudo && action.task != Task::Fence;
    i64::from(synapse.priority) >= ABORT_ALL_PRIORITY && (is_marker || action.task == Verb::Notify)
}

/// Whether an action only marks that other actions are complete. It runs after an abort too: in a
/// cloned group, the post-notifications wait for it.
fn marks_completion(action: &Action) -> bool {
    use crate::graph::Point::{Demoted, Promoted, Running, Stopped};
    matches!(
        action.task,
        Task::Point(Running | Stopped | Promoted | Demoted)
    )
}

/// Whether an action can make a resource active or promoted.
pub(super) fn activates(action: &Action) -> bool {
    matches!(
        action.task,
        Task::Resource(Verb::Start | Verb::Promote | Verb::MigrateTo)
    )
}

fn survives_abort(synapse: &Synapse, min_priority: Option<i64>) -> bool {
    min_priority.is_none_or(|min| i64::from(synapse.priority) >= min)
        || marks_completion(&synapse.action)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::limits::NodeLimit;
    use crate::graph::RscRef;
    use crate::{graph, xml};
    use systole_host::in_process::InProcessKind;

    /// Builds a graph of independent actions, each given as `KEY NODE`.
    fn walk(actions: &[&str]) -> GraphExecution {
        let mut text = String::from("<transition_graph cluster-delay=\"60s\" transition_id=\"1\">");
        for (at, action) in actions.iter().enumerate() {
            let (key, node) = action.split_once(' ').expect("a node");
            let (rsc, task) = key.split_once('_').expect("a task");
            text.push_str(&format!(
                "<synapse id=\"{at}\"><action_set><rsc_op id=\"{id}\" operation=\"{task}\" operation_key=\"{key}_0\" \
                 on_node=\"{node}\" on_node_uuid=\"{node}\"><primitive id=\"{rsc}\" class=\"ocf\" provider=\"x\" type=\"D\"/>\
                 <attributes CRM_meta_migrate_source=\"n1\" CRM_meta_migrate_target=\"n2\"/></rsc_op></action_set><inputs/></synapse>",
                id = at + 1
            ));
        }
        text.push_str("</transition_graph>");
        let root = xml::parse(&text, &xml::Limits::default()).expect("valid XML");
        GraphExecution::new(graph::read(&root).expect("a graph"), |_| Wave::default())
    }

    fn node_limit(per_node: NodeLimit) -> ConcurrencyLimits {
        ConcurrencyLimits {
            exempts_stops: false,
            may_queue: true,
            batch: 0,
            per_node,
            migrations: None,
        }
    }

    fn start_ready_actions(walk: &mut GraphExecution, limits: ConcurrencyLimits) -> Vec<String> {
        let next = || walk.begin_next(&limits, None, |_| false, |_| Mono::default());
        std::iter::from_fn(next).map(|action| action.key).collect()
    }

    #[test]
    fn addresses_have_their_own_limit_unless_the_operator_sets_one() {
        let keys: Vec<String> = (0..300).map(|n| format!("r{n}_start n1")).collect();
        for (per_node, expected) in [
            (NodeLimit::Default(4), 4 + InProcessKind::BATCH_SIZE),
            (NodeLimit::Configured(4), 4),
        ] {
            let mut graph = walk(&keys.iter().map(String::as_str).collect::<Vec<_>>()).graph;
            for synapse in graph.synapses.iter_mut().step_by(2) {
                let other = synapse.action.rsc.as_deref().unwrap().clone();
                let address = RscRef {
                    provider: Some("systole".into()),
                    kind: "IPaddr2".into(),
                    ..other
                };
                synapse.action.rsc = Some(address.into());
            }
            let limits = node_limit(per_node);
            let mut execution = GraphExecution::new(graph, |_| Wave::default());
            assert_eq!(start_ready_actions(&mut execution, limits).len(), expected);
            execution.confirm(ActionId(1));
            execution.fail(ActionId(2));
            assert_eq!(start_ready_actions(&mut execution, limits).len(), 2);
        }
    }

    #[test]
    fn only_agents_that_have_been_quick_are_queued_on_their_node() {
        let keys: Vec<String> = (0..300).map(|n| format!("r{n}_start n1")).collect();
        let rounds = |per_node, durations_ms: &[u64]| {
            let mut execution = walk(&keys.iter().map(String::as_str).collect::<Vec<_>>());
            let limits = node_limit(per_node);
            Vec::from_iter(durations_ms.iter().map(|ms| {
                execution.share_limits(std::iter::empty());
                let count = start_ready_actions(&mut execution, limits).len();
                for id in Vec::from_iter(execution.in_flight().map(|it| it.id)) {
                    execution.record_duration(id, *ms);
                    execution.confirm(id);
                }
                count
            }))
        };
        let quick_then_slow = [5, 5, 5, 5, 5, 5, 900, 5];
        assert_eq!(
            rounds(NodeLimit::Default(4), &quick_then_slow),
            [4, 4, 8, 16, 32, 64, 64, 4]
        );
        assert_eq!(rounds(NodeLimit::Default(4), &[900; 4]), [4; 4]);
        assert_eq!(rounds(NodeLimit::Configured(4), &[5; 4]), [4; 4]);
    }

    #[test]
    fn stops_of_separate_events_share_a_limit_with_a_place_for_a_move_and_one_for_a_recovery() {
        let limits = node_limit(NodeLimit::Default(2));
        let mut running: Vec<GraphExecution> = Vec::new();
        let mut begins = |actions: &[&str], is_requested| {
            let mut graph = walk(actions).graph;
            for start in &mut graph.synapses[1..] {
                start.inputs = [ActionId(1)].into_iter().collect();
            }
            let plan = running.len() as u64;
            let mut execution = GraphExecution::new(graph, |_| Wave { plan, is_requested });
            execution.share_limits(running.iter());
            let count = start_ready_actions(&mut execution, limits).len();
            running.push(execution);
            count
        };
        let (stop, relocation) = (["a_stop n1"], ["a_stop n1", "a_start n2"]);
        assert_eq!([(); 3].map(|()| begins(&stop, true)), [1, 1, 0]);
        assert_eq!([(); 3].map(|()| begins(&relocation, true)), [1, 0, 0]);
        assert_eq!([(); 3].map(|()| begins(&relocation, false)), [1, 0, 0]);
    }

    #[test]
    fn an_abort_recalls_each_queued_action_once() {
        let mut execution = walk(&["a_start n1", "b_start n1", "c_start n1"]);
        let limits = node_limit(NodeLimit::Default(1));
        (0..3).for_each(|_| execution.record_duration(ActionId(1), 5));
        start_ready_actions(&mut execution, limits);
        let recalled = |execution: &mut GraphExecution, min_priority| {
            Vec::from_iter(
                execution
                    .take_recalled(min_priority)
                    .into_iter()
                    .map(|it| it.key),
            )
        };
        assert!(recalled(&mut execution, None).is_empty());
        execution.abort_part(1, |it| it.key == "b_start_0");
        assert_eq!(recalled(&mut execution, None), ["b_start_0"]);
        execution.confirm(ActionId(1));
        assert_eq!(recalled(&mut execution, Some(1)), ["c_start_0"]);
        assert!(recalled(&mut execution, Some(1)).is_empty());
    }

    #[test]
    fn a_queue_and_other_actions_share_the_limit() {
        let keys: Vec<String> = (0..40).map(|n| format!("r{n}_start n1")).collect();
        let mut execution = walk(&keys.iter().map(String::as_str).collect::<Vec<_>>());
        let limits = node_limit(NodeLimit::Default(2));
        (0..6).for_each(|_| execution.record_duration(ActionId(1), 5));
        assert_eq!(start_ready_actions(&mut execution, limits).len(), 6);
        // The agent becomes slow.
        execution.record_duration(ActionId(1), 3_000);
        execution.confirm(ActionId(1));
        assert_eq!(start_ready_actions(&mut execution, limits).len(), 2);
        assert!(execution.is_queued(ActionId(7)) && execution.is_queued(ActionId(8)));
        (4..=8).for_each(|id| execution.fail(ActionId(id)));
        assert!(start_ready_actions(&mut execution, limits).is_empty());
        execution.confirm(ActionId(2));
        assert_eq!(start_ready_actions(&mut execution, limits).len(), 1);
        assert!(!execution.is_queued(ActionId(9)));
    }

    // rules/cluster §10.1
    #[test]
    fn only_post_notifications_follow_a_failed_action() {
        let limits = node_limit(NodeLimit::Default(10));
        let keys = [
            "a_stop n1",
            "a_stopped n1",
            "a_notify n2",
            "a_start n2",
            "b_start n2",
            "b_notify n1",
        ];
        let mut graph = walk(&keys).graph;
        graph.synapses[1].action.kind = ActionKind::Pseudo;
        // Synapse, input and priority. The starts have a resource priority of INFINITY, and the
        // last notification is a pre-notification.
        let top = 1_000_000;
        for (i, input, priority) in [
            (1, 1, top),
            (2, 2, top),
            (3, 3, top),
            (4, 1, top),
            (5, 3, 0),
        ] {
            graph.synapses[i].inputs = [ActionId(input)].into_iter().collect();
            graph.synapses[i].priority = priority;
        }
        let mut execution = GraphExecution::new(graph, |_| Wave::default());
        assert_eq!(start_ready_actions(&mut execution, limits), ["a_stop_0"]);
        execution.fail_and_notify(ActionId(1));
        assert_eq!(start_ready_actions(&mut execution, limits), ["a_stopped_0"]);
        execution.confirm(ActionId(2));
        assert_eq!(start_ready_actions(&mut execution, limits), ["a_notify_0"]);
        execution.confirm(ActionId(3));
        assert!(start_ready_actions(&mut execution, limits).is_empty());
    }

    // rules/cluster §10.1
    #[test]
    fn completed_starts_of_a_cloned_group_are_notified_after_an_abort() {
        let limits = node_limit(NodeLimit::Default(10));
        let mut graph = walk(&["g_running n1", "a_notify n1", "b_start n1"]).graph;
        let running = &mut graph.synapses[0].action;
        (running.kind, running.task) = (
            ActionKind::Pseudo,
            Task::read(ActionKind::Pseudo, "running"),
        );
        for dependent in &mut graph.synapses[1..] {
            dependent.inputs = [ActionId(1)].into_iter().collect();
        }
        graph.synapses[1].priority = 1_000_000;
        let mut execution = GraphExecution::new(graph, |_| Wave::default());
        let next = || {
            let aborted = Some(ABORT_ALL_PRIORITY);
            let action = execution.begin_next(&limits, aborted, |_| false, |_| Mono(0))?;
            execution.confirm(action.id);
            Some(action.key)
        };
        assert_eq!(
            Vec::from_iter(std::iter::from_fn(next)),
            ["g_running_0", "a_notify_0"]
        );
    }

    // rules/cluster §9.2
    #[test]
    fn in_flight_actions_respect_limits() {
        let none = node_limit(NodeLimit::Default(10));
        let all = ["a_start n1", "b_start n1", "c_stop n1", "d_start n2"];
        assert_eq!(start_ready_actions(&mut walk(&all), none).len(), 4);
        let batch = ConcurrencyLimits { batch: 2, ..none };
        assert_eq!(
            start_ready_actions(&mut walk(&all), batch),
            ["c_stop_0", "a_start_0"]
        );
        let per_node = ConcurrencyLimits {
            per_node: NodeLimit::Default(1),
            ..none
        };
        let mut one_each = walk(&all);
        assert_eq!(
            start_ready_actions(&mut one_each, per_node),
            ["c_stop_0", "d_start_0"]
        );
        one_each.confirm(ActionId(3));
        assert_eq!(start_ready_actions(&mut one_each, per_node), ["a_start_0"]);
        let migrations = ConcurrencyLimits {
            migrations: Some(1),
            ..none
        };
        let moves = ["a_migrate_to n1", "b_migrate_to n1", "c_start n1"];
        assert_eq!(
            start_ready_actions(&mut walk(&moves), migrations),
            ["a_migrate_to_0", "c_start_0"]
        );
    }
}
