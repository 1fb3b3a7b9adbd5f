//! The coordinator state machine: plan, execute, and replan after a change. A plan does not wait for
//! running actions, so several transitions can run at once, on resources that do not conflict.
//! Every event ends in [`CoordinatorMachine::drive`], which re-evaluates the whole state and emits
//! the effects that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::abort::{Abort, Completion};
use super::cib_diff::{self, CibChange, OpHistoryEntry};
use super::join::{self, DesiredMembership, LossProof};
use super::relations::Relations;
use super::remote;
use super::types::{
    ActionCommand, CommandAuthority, CoordinatorStatus, Effect, Event, FencingFailureReason,
    NodeLevelAction, PeerLiveness, Startup, WriteId,
};
use super::walk::{self, GraphExecution, is_probe, is_stop_or_demote};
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
mod failed_stops;
mod failure;
mod fencing;
mod foreign_operations;
mod interrupted;
mod invariants;
mod late_fencing;
mod legacy;
mod membership;
mod moves;
mod operator_fencing;
mod ownership_check;
mod planning;
mod release;
mod renamed;
mod results;
mod shutdown;
mod startup;
mod transition;
mod unprobed;
mod waves;

use backoff::{PlanReason, RepeatTracker, SHUTDOWN_RETRY_MS};
use interrupted::InterruptedCommand;
use late_fencing::LateFencing;
pub use legacy::use_lifecycle;
use ownership_check::{OwnershipCheck, is_pre_notification};
use planning::PlanRequest;
#[doc(hidden)]
pub use startup::{BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE};
use transition::{ActionRef, Transition};
use waves::Waves;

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
    /// The lifecycle record's fencing in progress.
    operator_fencing: BTreeMap<String, operator_fencing::AwaitedFencing>,
    /// The members whose removal this daemon has seen.
    removed_members: BTreeSet<NodeId>,
    /// The lease-expiry policy that each node reported.
    expiry_policies: BTreeMap<NodeId, LeaseExpiryPolicy>,
    /// The running transitions, by number.
    transitions: BTreeMap<i64, Transition>,
    /// The plan that the policy engine is computing.
    planning: Option<PlanRequest>,
    waves: Waves,
    /// When to plan beside the running transitions, unless another result comes first.
    follow_up_at: Option<Mono>,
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
    foreign: BTreeMap<(String, String), OpKey>,
    /// The foreign and abandoned operations that plans take into account.
    awaited_operations: BTreeSet<(String, OpKey)>,
    /// Commands that this coordinator abandoned because their node became unresponsive, keyed by
    /// (node, resource).
    abandoned: BTreeMap<(String, String), (OpKey, TransitionKey)>,
    /// Commands that were in flight when the authority ended, until the CIB records them.
    interrupted: Vec<InterruptedCommand>,
    /// Whether starts are checked against the ownership record. This requires that all members
    /// maintain the record.
    checks_ownership: bool,
    /// Whether the cluster level allows lifecycle transitions.
    has_lifecycle: bool,
    /// Whether the last transition ended with actions that the ownership record blocks.
    is_blocked: bool,
    /// Ownership entries, as (node, resource), that have blocked an action. The resource of each
    /// entry has been probed again as a result.
    probed_again: BTreeSet<(String, String)>,
    votes: Option<super::containment::Votes>,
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
    Confirms(ActionRef),
    /// Outdates a node's unfencing. Its fencing is requested once that is committed.
    BeforeFencing(TransitionKey, NodeName),
    /// Records a member's fencing, and completes the action that requested it, if any.
    Fenced(NodeId, Option<ActionRef>),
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
            transitions: BTreeMap::new(),
            planning: None,
            waves: Waves::default(),
            follow_up_at: None,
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
            foreign: BTreeMap::new(),
            awaited_operations: BTreeSet::new(),
            abandoned: BTreeMap::new(),
            interrupted: Vec::new(),
            checks_ownership: false,
            has_lifecycle: false,
            is_blocked: false,
            probed_again: BTreeSet::new(),
            votes: None,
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
            Event::CibChanged { before, after } => self.on_cib(now, &before, after, effects),
            Event::Planned { plan, graph } => self.on_planned(now, plan, *graph, effects),
            Event::Written { id, result } => self.on_written(id, result, effects),
            Event::Fenced { key, result } => self.on_fenced(now, &key, result, effects),
            Event::FencedOutside { target, by } => self.on_external_fencing(&target, &by, effects),
            Event::Done(key) => {
                if let Some((at, _)) = self.find_in_flight(&key) {
                    self.confirm(at);
                }
            }
            Event::NotDone { key, why: reason } => {
                self.on_not_executed(now, &key, &reason, effects)
            }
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
        let running = self.transitions.values();
        let deadline = running.filter_map(Transition::next_deadline).min();
        let grace_deadline = self
            .startup_grace_deadline()
            .filter(|end| *end > now && self.has_unseen_member());
        let delay_deadline = self.transition_delay_until.filter(|end| *end > now);
        let awaited = self.operator_fencing.values().map(|it| it.deadline);
        [
            deadline,
            self.recheck_at,
            self.follow_up_at,
            delay_deadline,
            grace_deadline,
        ]
        .into_iter()
        .flatten()
        .chain(awaited.filter(|end| *end > now))
        .min()
    }

    /// Returns the coordinator's status.
    pub fn status(&self) -> CoordinatorStatus {
        let in_flight = self.in_flight().map(|(_, it)| it.describe()).collect();
        CoordinatorStatus {
            busy: !self.transitions.is_empty()
                || !self.awaited_operations.is_empty()
                || self.planning.is_some()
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
        self.transitions.clear();
        (self.planning, self.follow_up_at) = (None, None);
        self.waves = Waves::default();
        self.awaited_operations.clear();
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
        self.reconcile_untracked_operations(effects);
        self.advance_transitions(now, effects);
        self.plan_if_due(now, effects);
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
            (WritePurpose::Confirms(at) | WritePurpose::Fenced(_, Some(at)), Ok(())) => {
                self.announce_approval(at, effects);
                self.confirm(at)
            }
            (WritePurpose::BeforeFencing(key, target), result) => {
                self.resume_fencing(key, target, result, effects);
            }
            (_, Ok(())) => {}
            (purpose, Err(reason)) => {
                // Nothing else would end the action before its timeout.
                if let WritePurpose::Confirms(at) = purpose {
                    self.fail(at);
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

#[cfg(test)]
mod tests;
