//! The coordinator state machine. It runs one transition at a time: plan, execute, and replan after
//! a change. Every event ends in [`CoordinatorMachine::drive`], which re-evaluates the whole state
//! and emits the effects that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::abort::{Abort, Completion};
use super::cib_diff::{self, CibChange, OpHistoryEntry};
use super::join::{self, DesiredMembership, LossProof};
use super::remote;
use super::types::{
    ActionCommand, CommandAuthority, CoordinatorStatus, Effect, Event, FencingFailureReason,
    NodeLevelAction, PeerLiveness, Startup, WriteId,
};
use super::walk::{ConcurrencyLimits, GraphExecution};
use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::graph::{Action, ActionId, ActionKind, Graph, Task};
use crate::seeded::{Bug, seeded};
use crate::terms::{
    FenceAction, LeaseExpiryPolicy, NodeId, NodeName, OpKey, RscId, Term, TransitionKey, Verb,
};

mod backoff;
mod cold_start;
mod degraded;
mod dispatch;
mod failure;
mod fencing;
mod foreign_operations;
mod interrupted;
mod invariants;
mod late_fencing;
mod membership;
mod moves;
mod operator_fencing;
mod ownership_check;
mod release;
mod renamed;
mod results;
mod shutdown;
mod startup;

use backoff::{PlanReason, RepeatTracker, SHUTDOWN_RETRY_MS};
use interrupted::InterruptedCommand;
use late_fencing::LateFencing;
use ownership_check::{OwnershipCheck, is_pre_notification, is_stop_or_demote};
#[doc(hidden)]
pub use startup::{BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE};

/// Delay before replanning after a policy engine panic, so that another node can take over.
const PLAN_RETRY_MS: u64 = 5_000;

/// Static settings of the state machine.
#[derive(Debug, Clone)]
pub struct Settings {
    /// This node.
    pub me: NodeId,
    /// 128 random bits from which this coordinator's transition UUIDs are derived.
    pub seed: u128,
    /// Maximum number of concurrent actions per node. Pacemaker's default is twice the core count.
    pub actions_per_node: usize,
    /// Grace period after a cold start for nodes that have not been seen yet, in milliseconds.
    pub startup_grace_ms: u64,
}

/// The coordinator of one node. It is idle while it has no [`CommandAuthority`].
#[derive(Debug)]
pub struct CoordinatorMachine {
    settings: Settings,
    started: Option<Mono>,
    authority: CommandAuthority,
    uuid: String,
    authority_changes: u32,
    cib: Cib,
    members: BTreeMap<NodeId, NodeName>,
    peers: BTreeMap<NodeId, PeerLiveness>,
    /// The latest incarnation seen of each node, which may not be in the CIB yet.
    incarnations: BTreeMap<NodeId, u64>,
    /// The fenced incarnation of each node, which may not be in the CIB yet.
    fenced_incarnations: BTreeMap<NodeId, u64>,
    /// Completed fencing that covers a rebooted node until the node is used.
    late_fencing: BTreeMap<NodeId, LateFencing>,
    /// The target of each operator's fencing in progress, and until when it is awaited.
    operator_fencing: BTreeMap<String, (NodeId, Mono)>,
    /// The members whose removal this daemon has seen.
    removed_members: BTreeSet<NodeId>,
    /// The lease-expiry policy that each node reported.
    expiry_policies: BTreeMap<NodeId, LeaseExpiryPolicy>,
    state: State,
    /// The reason for a pending policy engine run, if any.
    pending_plan: Option<PlanReason>,
    /// The reason for the last policy engine run.
    last_plan_reason: PlanReason,
    repeats: RepeatTracker,
    next_plan: u64,
    next_transition: i64,
    next_write: u64,
    writes: BTreeMap<WriteId, WritePurpose>,
    recheck_at: Option<Mono>,
    /// End of the `transition-delay` period during which further changes are batched.
    transition_delay_until: Option<Mono>,
    /// Failed fencing attempts per node since the last success. // rules/cluster §12.1
    fencing_failures: BTreeMap<NodeName, u32>,
    /// Pending operations that another coordinator requested, as (node, resource).
    foreign: BTreeSet<(String, String)>,
    /// Commands that this coordinator abandoned because their node became unresponsive, keyed by
    /// (node, resource).
    abandoned: BTreeMap<(String, String), (OpKey, TransitionKey)>,
    /// Commands that were in flight when the authority ended, until the CIB records them.
    interrupted: Vec<InterruptedCommand>,
    /// Whether starts are checked against the ownership record. This requires that all members
    /// maintain the record.
    checks_ownership: bool,
    /// Whether the last transition ended with actions that the ownership record blocks.
    is_blocked: bool,
    /// Ownership entries, as (node, resource), that have blocked an action. The resource of each
    /// entry has been probed again as a result.
    probed_again: BTreeSet<(String, String)>,
    /// IP address resources, as (node, resource), whose ownership was released while their node was
    /// suspected but not yet lost.
    evicted: BTreeSet<(NodeId, String)>,
    /// How each node's incarnation began.
    startups: BTreeMap<NodeId, Startup>,
    /// Nodes that have reported the startup of a new incarnation: `startups` already has that
    /// incarnation, but `peers` does not yet.
    announced: BTreeSet<NodeId>,
    /// Leadership was offered to another node so that it can fence this one.
    offered_handover: bool,
    plan_failure: Option<String>,
    /// If the policy engine still fails at or after this time, leadership is handed over.
    hand_over_after: Option<Mono>,
    now_s: i64,
    /// Rules on cluster options use local time.
    pub(super) utc_offset_s: i32,
}

#[derive(Debug)]
enum State {
    Idle,
    Planning(u64),
    Executing(Box<Transition>),
}

#[derive(Debug)]
struct Transition {
    number: i64,
    began: Mono,
    execution: GraphExecution,
    abort: Option<Abort>,
    /// This node's own shutdown, deferred until all other actions are done.
    deferred_shutdown: Option<TransitionKey>,
    /// Whether the graph shuts down a node.
    has_shutdown: bool,
    /// Whether the graph has pre-notifications.
    has_notification: bool,
    /// Whether anything other than a rejected command has aborted the transition.
    has_new_input: bool,
    /// Nodes that are going down because of an action in this graph. Only actions that have already
    /// started are included.
    downed: Vec<String>,
    /// The incarnation that each started fencing action targets.
    fencing_targets: BTreeMap<ActionId, FencingTarget>,
}

/// The incarnation that a fencing action targets. Successful fencing ends every incarnation that
/// was seen before the fencing was requested. A node is therefore fenced only once, even if it
/// restarted and became unresponsive again before the CIB recorded its new incarnation.
#[derive(Debug, Clone, Copy, Default)]
struct FencingTarget {
    /// The latest incarnation seen.
    latest_incarnation: Option<u64>,
    /// The incarnation recorded in the `node_state`.
    recorded_incarnation: Option<u64>,
    /// The boot id recorded in the `node_state`.
    recorded_boot: Option<u64>,
    /// Whether successful fencing ends the node's boot, whichever daemon runs by then.
    ends_boot: bool,
}

/// The purpose of a CIB write.
#[derive(Debug, Clone, PartialEq, Eq)]
enum WritePurpose {
    /// Updates a `node_state` to match the failure detector.
    Membership(NodeId),
    /// Removes a node's expired ownership entries.
    Release(NodeId),
    /// Completes an action of the graph once committed.
    Confirms(ActionId, i64),
    /// Outdates a node's unfencing. Its fencing is requested once that is committed.
    BeforeFencing(TransitionKey, NodeName),
    /// Records a member's fencing, and completes the action that requested it, if any.
    Fenced(NodeId, Option<(ActionId, i64)>),
    /// Updates the `have-watchdog` option.
    Watchdog,
    /// Records the DC and that the cluster has quorum.
    Quorum,
    /// Any other write. It only delays the next plan until it is committed.
    Other,
}

impl CoordinatorMachine {
    /// Creates an idle coordinator, with no authority to issue commands.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            started: None,
            authority: CommandAuthority::None,
            uuid: String::new(),
            authority_changes: 0,
            cib: Cib::empty(),
            members: BTreeMap::new(),
            peers: BTreeMap::new(),
            incarnations: BTreeMap::new(),
            fenced_incarnations: BTreeMap::new(),
            late_fencing: BTreeMap::new(),
            operator_fencing: BTreeMap::new(),
            removed_members: BTreeSet::new(),
            expiry_policies: BTreeMap::new(),
            state: State::Idle,
            pending_plan: None,
            last_plan_reason: PlanReason::StateChanged,
            repeats: RepeatTracker::default(),
            next_plan: 1,
            next_transition: 0,
            next_write: 1,
            writes: BTreeMap::new(),
            recheck_at: None,
            transition_delay_until: None,
            fencing_failures: BTreeMap::new(),
            foreign: BTreeSet::new(),
            abandoned: BTreeMap::new(),
            interrupted: Vec::new(),
            checks_ownership: false,
            is_blocked: false,
            probed_again: BTreeSet::new(),
            evicted: BTreeSet::new(),
            startups: BTreeMap::new(),
            announced: BTreeSet::new(),
            offered_handover: false,
            plan_failure: None,
            hand_over_after: None,
            now_s: 0,
            utc_offset_s: 0,
        }
    }

    /// Handles one event and appends the resulting effects to `effects`. `now_s` is wall-clock
    /// time, used only in the CIB.
    pub fn step(&mut self, now: Mono, now_s: i64, event: Event, effects: &mut Vec<Effect>) {
        self.started.get_or_insert(now);
        self.now_s = now_s;
        let earlier_effects = effects.len();
        match event {
            Event::Authority(authority, cib) => self.on_authority(authority, cib, effects),
            Event::Members(members) => self.on_members(members.into_iter().collect(), effects),
            Event::Peer(id, peer) => {
                self.announced.remove(&id);
                self.on_peer(id, peer, effects);
            }
            Event::Pledged(id, expiry_policy) => {
                self.expiry_policies.insert(id, expiry_policy);
            }
            Event::OwnershipKept => self.checks_ownership = true,
            Event::Started(id, startup) => {
                if self
                    .startups
                    .insert(id, startup)
                    .is_some_and(|previous| previous != startup)
                {
                    self.announced.insert(id);
                }
            }
            Event::Lapsed(id, lapse) => self.on_lapse(id, lapse, effects),
            Event::PlanFailed { plan, why: reason } => {
                self.on_plan_failed(now, plan, reason, effects)
            }
            Event::CibChanged { before, after } => self.on_cib(&before, after, effects),
            Event::Planned { plan, graph } => self.on_planned(now, plan, *graph, effects),
            Event::Written { id, result } => self.on_written(id, result, effects),
            Event::Fenced { key, result } => self.on_fenced(now, &key, result, effects),
            Event::FencedOutside { target, by } => self.on_external_fencing(&target, &by, effects),
            Event::Done(key) => {
                if let Some(id) = self.current_action_id(&key) {
                    self.confirm(id);
                }
            }
            Event::NotDone { key, why: reason } => self.on_not_executed(&key, &reason, effects),
            Event::Missed => self.on_missed_changes(effects),
            Event::Tick => {}
        }
        self.drive(now, effects);
        self.assert_invariants(&effects[earlier_effects..]);
    }

    /// Returns the deadline for the next [`Event::Tick`].
    pub fn wake_at(&self, now: Mono) -> Option<Mono> {
        if self.authority == CommandAuthority::None {
            return None;
        }
        let deadline = match &self.state {
            State::Executing(t) => t.execution.next_deadline(),
            _ => None,
        };
        let grace_deadline = self
            .startup_grace_deadline()
            .filter(|end| *end > now && self.has_unseen_member());
        let delay_deadline = self.transition_delay_until.filter(|end| *end > now);
        let awaited = self.operator_fencing.values().map(|(_, end)| *end);
        [deadline, self.recheck_at, delay_deadline, grace_deadline]
            .into_iter()
            .flatten()
            .chain(awaited.filter(|end| *end > now))
            .min()
    }

    /// Returns the coordinator's status.
    pub fn status(&self) -> CoordinatorStatus {
        let in_flight = match &self.state {
            State::Executing(t) => t.execution.in_flight().map(Action::describe).collect(),
            _ => Vec::new(),
        };
        CoordinatorStatus {
            busy: !matches!(self.state, State::Idle)
                || self.pending_plan.is_some()
                || self.repeats.is_pausing(),
            transition: self.next_transition,
            recheck_at: self.recheck_at,
            in_flight,
            in_vain: self.repeats.repeating_actions().to_vec(),
            plan_failure: self.plan_failure.clone(),
        }
    }

    fn term(&self) -> Term {
        match self.authority {
            CommandAuthority::None => Term(0),
            CommandAuthority::Leader(term) | CommandAuthority::Alone(term) => term,
        }
    }

    fn on_authority(&mut self, authority: CommandAuthority, cib: Cib, effects: &mut Vec<Effect>) {
        self.cib = cib;
        effects.push(Effect::Heard);
        if authority == self.authority {
            return;
        }
        if let CommandAuthority::Leader(term) = self.authority {
            effects.push(Effect::Say(format!(
                "this node is no longer DC of term {term}"
            )));
        }
        self.save_interrupted_commands();
        self.withdraw_fencing(effects);
        // No other state carries over when the command authority changes: start from the CIB alone.
        self.authority = authority;
        self.authority_changes += 1;
        self.uuid = uuid_of(self.settings.seed, self.authority_changes);
        self.state = State::Idle;
        self.writes.clear();
        self.pending_plan = None;
        self.recheck_at = None;
        self.transition_delay_until = None;
        self.fencing_failures.clear();
        self.repeats.reset();
        self.abandoned.clear();
        self.scan_foreign_operations();
        // Discard the peer states; the failure detector reports them all again after the authority
        // changes. An old report that a node's lease expired proves nothing about the node's
        // current lease.
        self.peers.clear();
        self.incarnations.clear();
        self.fenced_incarnations.clear();
        self.late_fencing.clear();
        self.operator_fencing.clear();
        self.expiry_policies.clear();
        self.startups.clear();
        self.announced.clear();
        self.evicted.clear();
        self.probed_again.clear();
        self.offered_handover = false;
        (self.plan_failure, self.hand_over_after) = (None, None);
        match authority {
            CommandAuthority::None => {}
            CommandAuthority::Leader(term) => {
                effects.push(Effect::Say(format!("this node became DC in term {term}")));
                self.write_initial_state(effects);
                self.record_interrupted_commands(term, effects);
                self.request_plan(PlanReason::StateChanged);
            }
            CommandAuthority::Alone(_) => {
                effects.push(Effect::Say(
                    "quorum lost: applying no-quorum-policy locally".into(),
                ));
                self.request_plan(PlanReason::StateChanged);
            }
        }
    }

    /// Requests a plan. Of several reasons, the most significant is kept.
    fn request_plan(&mut self, reason: PlanReason) {
        self.pending_plan = self.pending_plan.max(Some(reason));
    }

    /// Aborts the current transition, if any. The abort's completion decides whether the policy
    /// engine runs again.
    fn abort(&mut self, abort: Abort, detail: &str, effects: &mut Vec<Effect>) {
        let restart = abort.completion == Completion::Restart;
        match &mut self.state {
            State::Executing(_) if seeded(Bug::NoAbort) => {}
            State::Executing(t) => {
                t.has_new_input |= abort.text != backoff::REJECTED;
                if t.abort.is_none() {
                    effects.push(Effect::Say(format!(
                        "transition {} aborted: {}{}{detail}",
                        t.number,
                        abort.text,
                        if detail.is_empty() { "" } else { ": " },
                    )));
                }
                match &mut t.abort {
                    Some(existing) => existing.join(abort),
                    none => *none = Some(abort),
                }
            }
            State::Idle | State::Planning(_) if restart => {
                self.request_plan(PlanReason::StateChanged)
            }
            State::Idle | State::Planning(_) => {}
        }
    }

    /// Performs all work that is currently possible.
    fn drive(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.authority == CommandAuthority::None {
            return;
        }
        self.ensure_quorum(effects);
        self.reconcile_operator_fencing(now, effects);
        self.reconcile_members(now, effects);
        self.ensure_watchdog_option(effects);
        self.fail_overdue_actions(now, effects);
        self.confirm_cancelled();
        self.advance_transition(now, effects);
        if matches!(self.state, State::Idle) && self.recheck_at.is_some_and(|at| at <= now) {
            self.recheck_at = None;
            self.request_plan(PlanReason::TimerExpired);
        }
        if matches!(self.state, State::Idle)
            && self.may_plan(now)
            && self.has_transition_delay_elapsed(now)
            && let Some(reason) = self.pending_plan.take()
        {
            let plan = self.next_plan;
            self.next_plan += 1;
            self.last_plan_reason = reason;
            self.state = State::Planning(plan);
            let (cib, transition) = (self.planning_input(), self.next_transition);
            effects.push(Effect::Plan {
                plan,
                cib,
                transition,
            });
        }
    }

    /// Whether the policy engine may run. The engine must wait for pending writes that would change
    /// its input. // rules/cluster §9.1
    fn may_plan(&self, now: Mono) -> bool {
        match self.authority {
            CommandAuthority::None => false,
            CommandAuthority::Alone(_) => true,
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
    fn on_plan_failed(&mut self, now: Mono, plan: u64, reason: String, effects: &mut Vec<Effect>) {
        if !matches!(self.state, State::Planning(p) if p == plan) {
            return;
        }
        self.state = State::Idle;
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

    fn on_planned(&mut self, now: Mono, plan: u64, graph: Graph, effects: &mut Vec<Effect>) {
        if !matches!(self.state, State::Planning(p) if p == plan) {
            return; // Requested under a previous authority.
        }
        self.state = State::Idle;
        (self.plan_failure, self.hand_over_after) = (None, None);
        self.is_blocked = false;
        if self.pending_plan.is_some() {
            return; // The input changed during planning: `drive` replans.
        }
        self.set_recheck(now, &graph);
        if graph.is_empty() || self.only_repeats_unrecorded(&graph) {
            self.repeats.reset();
            self.probed_again.clear();
            effects.push(Effect::Settled {
                transition: self.next_transition,
            });
            return;
        }
        if self.only_repeats_shutdowns(&graph) {
            let at = now.plus(SHUTDOWN_RETRY_MS);
            self.recheck_at = Some(self.recheck_at.map_or(at, |other| other.min(at)));
            return;
        }
        if let Some(wait_ms) = self.repeats.record_plan(&graph, self.last_plan_reason) {
            let at = now.plus(wait_ms);
            self.recheck_at = Some(self.recheck_at.map_or(at, |other| other.min(at)));
            effects.push(Effect::Say(format!(
                "transition made no progress; retrying in {} s: {}",
                wait_ms / 1000,
                describe_graph(&graph)
            )));
            return;
        }
        self.next_transition += 1;
        let number = self.next_transition;
        effects.push(Effect::Say(format!(
            "transition {number}: {}",
            describe_graph(&graph)
        )));
        let has_shutdown = graph.actions().any(|it| it.task == Task::Shutdown);
        let has_notification = graph.actions().any(is_pre_notification);
        self.state = State::Executing(Box::new(Transition {
            number,
            began: now,
            has_shutdown,
            has_notification,
            has_new_input: false,
            execution: GraphExecution::new(graph),
            abort: None,
            deferred_shutdown: None,
            downed: Vec::new(),
            fencing_targets: BTreeMap::new(),
        }));
    }

    /// Starts all ready actions and ends the transition when none is in flight.
    fn advance_transition(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let (held, ownership_cib) = (self.held_resources(), self.ownership_cib());
        let unaddressable = self.unaddressable_nodes();
        let being_fenced = self.operator_fencing_targets();
        let awaits_node = |action: &Action| {
            action.kind == ActionKind::Resource
                && dispatch::executor_node(action).is_some_and(|it| unaddressable.contains(it))
                || fencing::fenced_node(action).is_some_and(|it| being_fenced.contains(it))
        };
        let State::Executing(t) = &self.state else {
            return;
        };
        let per_node = usize::try_from(self.options().integer("node-action-limit"));
        let limits = ConcurrencyLimits {
            // Without quorum, exempt stops from the concurrency limits. The time allowed for
            // stopping after lease expiry (the stop budget) assumes that independent resources stop
            // in parallel.
            exempts_stops: matches!(self.authority, CommandAuthority::Alone(_)),
            batch: usize::try_from(t.execution.graph.batch_limit).unwrap_or(0),
            allows_batches: matches!(per_node, Ok(0) | Err(_)),
            per_node: match per_node {
                Ok(0) | Err(_) => self.settings.actions_per_node.max(1),
                Ok(limit) => limit,
            },
            migrations: usize::try_from(t.execution.graph.migration_limit)
                .ok()
                .filter(|n| *n > 0),
        };
        let cluster_delay = t.execution.graph.cluster_delay.ms;
        let fencing = t.execution.graph.fencing_timeout.ms;
        let deadline =
            |action: &Action| now.plus(dispatch::result_timeout_ms(action, cluster_delay, fencing));
        let (mut awaits_probe, mut unprobed) = (None, None);
        let mut unprobed_nodes = match t.has_shutdown && !limits.exempts_stops {
            true => shutdown::UnprobedNodes::find(&t.execution),
            false => shutdown::UnprobedNodes::default(),
        };
        loop {
            let State::Executing(t) = &mut self.state else {
                return;
            };
            let min_priority = t.abort.as_ref().map(|a| a.priority);
            let check = OwnershipCheck {
                cib: ownership_cib.as_ref(),
                peers: &self.peers,
            };
            // Stops come first among the ready actions. Without quorum they must beat the guard.
            let may_hold_stops = !limits.exempts_stops
                && (t.has_shutdown
                    || (t.execution.ready_actions().next()).is_some_and(is_stop_or_demote));
            if may_hold_stops && unprobed.is_none() {
                unprobed = Some(moves::UnprobedMoves::find(&t.execution));
            }
            let holds_stops = (may_hold_stops || !limits.exempts_stops && t.has_notification)
                && *awaits_probe.get_or_insert_with(|| check.awaits_probe_of_owner(&t.execution));
            unprobed_nodes.release_if_stalled(&t.execution);
            let blocked = |action: &Action| {
                holds_stops
                    && (is_stop_or_demote(action)
                        || is_pre_notification(action)
                        || action.task == Task::Shutdown)
                    || unprobed.as_ref().is_some_and(|it| it.holds(action))
                    || unprobed_nodes.holds(action)
                    || awaits_node(action)
                    || !check.blockers(action).is_empty()
            };
            let Some(action) =
                t.execution
                    .begin_next(&limits, min_priority, &held, blocked, deadline)
            else {
                break;
            };
            self.start_action(now, action, effects);
        }
        let State::Executing(t) = &mut self.state else {
            return;
        };
        if t.execution.in_flight().next().is_some() {
            return;
        }
        if t.abort.is_none() {
            let check = OwnershipCheck {
                cib: ownership_cib.as_ref(),
                peers: &self.peers,
            };
            if t.execution.waits_for(&held)
                || t.execution
                    .ready_actions()
                    .any(|it| awaits_node(it) || check.is_blocked_until_expiry(it))
            {
                return;
            }
            self.report_blocked(effects);
        }
        self.finish_transition(now, effects);
    }

    fn finish_transition(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let State::Executing(t) = std::mem::replace(&mut self.state, State::Idle) else {
            return;
        };
        effects.push(Effect::Walked {
            result: match (&t.abort, t.execution.is_complete()) {
                (Some(_), _) => "aborted",
                (None, true) => "complete",
                (None, false) => "failed",
            },
            took_ms: now.since(t.began),
        });
        let completion = t.abort.as_ref().map_or(Completion::Done, |a| a.completion);
        let is_futile = t.abort.is_some() && !t.has_new_input && !t.execution.made_progress();
        if let Some(wait_ms) = self.repeats.record_outcome(is_futile) {
            let at = now.plus(wait_ms);
            self.recheck_at = Some(self.recheck_at.map_or(at, |other| other.min(at)));
            return;
        }
        match completion {
            Completion::Restart => self.request_plan(PlanReason::StateChanged),
            Completion::Done | Completion::Stop => {
                let outcome = if t.execution.is_complete() {
                    "complete"
                } else {
                    "stopped"
                };
                effects.push(Effect::Say(format!("transition {} {outcome}", t.number)));
                if let Some(key) = t.deferred_shutdown {
                    effects.push(Effect::Tell(
                        self.settings.me,
                        key,
                        NodeLevelAction::Shutdown,
                    ));
                } else if completion == Completion::Done && t.execution.completed_real_action() {
                    // Replan until the graph is empty, which confirms that the desired state was
                    // reached.
                    self.request_plan(PlanReason::Complete);
                }
            }
        }
    }

    /// Returns the action id if the key belongs to the current transition.
    fn current_action_id(&self, key: &TransitionKey) -> Option<ActionId> {
        let State::Executing(t) = &self.state else {
            return None;
        };
        (key.uuid == self.uuid && key.transition == t.number)
            .then(|| u32::try_from(key.action).ok().map(ActionId))
            .flatten()
            .filter(|id| t.execution.action(*id).is_some())
    }

    fn confirm(&mut self, id: ActionId) {
        if let State::Executing(t) = &mut self.state {
            t.execution.confirm(id);
        }
    }

    fn write(&mut self, purpose: WritePurpose, command: Command, effects: &mut Vec<Effect>) {
        let id = WriteId(self.next_write);
        self.next_write += 1;
        self.writes.insert(id, purpose);
        effects.push(Effect::Write(id, command));
    }

    fn on_written(&mut self, id: WriteId, result: Result<(), String>, effects: &mut Vec<Effect>) {
        let Some(purpose) = self.writes.remove(&id) else {
            return;
        };
        match (purpose, result) {
            (
                WritePurpose::Confirms(action, transition)
                | WritePurpose::Fenced(_, Some((action, transition))),
                Ok(()),
            ) => {
                if matches!(&self.state, State::Executing(t) if t.number == transition) {
                    self.confirm(action);
                }
            }
            (WritePurpose::BeforeFencing(key, target), result) => {
                self.resume_fencing(key, target, result, effects);
            }
            (_, Ok(())) => {}
            (purpose, Err(reason)) => {
                // Nothing else would end the action before its timeout.
                if let WritePurpose::Confirms(action, transition) = purpose
                    && let State::Executing(t) = &mut self.state
                    && t.number == transition
                {
                    t.execution.fail(action);
                }
                self.abort(Abort::restart("CIB update failed"), &reason, effects);
            }
        }
    }
}

/// Returns the key that identifies an action of a transition in commands and results.
fn transition_key(uuid: &str, transition: i64, action: &Action) -> TransitionKey {
    TransitionKey {
        action: i64::from(action.id.0),
        transition,
        target_rc: action.target_rc(),
        uuid: uuid.to_owned(),
    }
}

/// Returns a UUID that is unique to this coordinator and changes with its `CommandAuthority`.
fn uuid_of(seed: u128, authority_changes: u32) -> String {
    let bits = (seed & !0xffff_ffff) | u128::from(authority_changes);
    uuid::Builder::from_random_bytes(bits.to_be_bytes())
        .into_uuid()
        .to_string()
}

/// Summarizes a graph for the log: "3 actions: web_stop_0 on h1, ...".
fn describe_graph(graph: &Graph) -> String {
    const SHOWN: usize = 6;
    let real: Vec<&Action> = graph
        .synapses
        .iter()
        .map(|s| &s.action)
        .filter(|a| a.kind != ActionKind::Pseudo)
        .collect();
    let mut names: Vec<String> = real.iter().take(SHOWN).map(|a| a.describe()).collect();
    if real.len() > SHOWN {
        names.push(format!("and {} more", real.len() - SHOWN));
    }
    format!("{} actions: {}", real.len(), names.join(", "))
}

#[cfg(test)]
mod tests;
