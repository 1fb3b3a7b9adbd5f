//! The coordinator state machine: plan, execute, and replan after a change. A plan does not wait for
//! running actions, so several transitions can run at once, on resources that do not conflict.
//! Every event ends in [`CoordinatorMachine::drive`], which re-evaluates the whole state and emits
//! the effects that are due.

use std::collections::{BTreeMap, BTreeSet};

use super::abort::Abort;
use super::containment::Votes;
use super::types::{CommandAuthority, CoordinatorStatus, Effect, Event, WriteId};
use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::terms::{NodeId, Term};

mod backoff;
mod cluster_entries;
mod cold_start;
mod degraded;
mod dispatch;
mod failed_stops;
mod failure;
mod fencing;
mod fencing_actions;
mod invariants;
mod late_fencing;
mod liveness;
mod membership;
mod moves;
mod node_states;
mod operations;
mod operator_fencing;
mod options;
mod ownership_check;
mod planning;
mod proof;
mod release;
mod renamed;
mod results;
mod retries;
mod schedule;
mod scope;
mod shutdown;
mod startup;
mod transition;
mod unprobed;
mod untracked;
mod waves;
mod writes;

use backoff::RepeatTracker;
use fencing::Fencing;
use membership::Membership;
use operations::Operations;
use retries::Retries;
use schedule::{PlanReason, PlanSchedule};
use scope::Readers;
use transition::Transition;
use waves::Waves;
use writes::{PendingWrites, WritePurpose};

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
    membership: Membership,
    fencing: Fencing,
    operations: Operations,
    writes: PendingWrites,
    schedule: PlanSchedule,
    /// The running transitions, by number.
    transitions: BTreeMap<i64, Transition>,
    next_transition: i64,
    /// When to plan beside the running transitions, unless another result comes first.
    follow_up_at: Option<Mono>,
    waves: Waves,
    repeats: RepeatTracker,
    retries: Retries,
    readers: Readers,
    /// Whether the last transition ended with actions that the ownership record blocks.
    is_blocked: bool,
    /// Ownership entries, as (node, resource), that have blocked an action. The resource of each
    /// entry has been probed again as a result.
    probed_again: BTreeSet<(String, String)>,
    votes: Option<Votes>,
    now_s: i64,
    /// Rules on cluster options use local time.
    pub(super) utc_offset_s: i32,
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
            membership: Membership::default(),
            fencing: Fencing::default(),
            operations: Operations::default(),
            writes: PendingWrites::default(),
            schedule: PlanSchedule::default(),
            transitions: BTreeMap::new(),
            next_transition: 0,
            follow_up_at: None,
            waves: Waves::default(),
            repeats: RepeatTracker::default(),
            retries: Retries::default(),
            readers: Readers::default(),
            is_blocked: false,
            probed_again: BTreeSet::new(),
            votes: None,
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
            Event::Peer(id, peer) => self.on_peer(id, peer, effects),
            Event::ExpiryPolicy(id, policy) => self.membership.report_expiry_policy(id, policy),
            Event::Startup(id, startup) => self.membership.report_startup(id, startup),
            Event::LeaseLapsed(id, lapse) => self.on_lapse(id, lapse, effects),
            Event::PlanFailed { plan, reason } => {
                if self.schedule.fail(now, plan, reason) {
                    effects.push(Effect::HandOver);
                }
            }
            Event::CibChanged { before, after } => self.on_cib(now, &before, after, effects),
            Event::Planned { plan, graph } => self.on_planned(now, plan, *graph, effects),
            Event::Written { id, result } => self.on_written(id, result, effects),
            Event::FencingResult { key, result } => {
                self.on_fencing_result(now, &key, result, effects)
            }
            Event::FencingNotice { target, delegate } => {
                self.on_fencing_notice(&target, delegate, effects)
            }
            Event::ActionCompleted(key) => {
                if let Some((at, _)) = self.find_in_flight(&key) {
                    self.confirm(at);
                }
            }
            Event::CommandRejected { key, reason } => {
                self.on_not_executed(now, &key, &reason, effects)
            }
            Event::ChangesMissed => self.on_missed_changes(effects),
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
        [
            deadline,
            self.schedule.next_deadline(now),
            self.follow_up_at,
            grace_deadline,
        ]
        .into_iter()
        .flatten()
        .chain(self.fencing.deadlines().filter(|end| *end > now))
        .chain(self.retries.pending().map(|it| it.1).filter(|at| *at > now))
        .min()
    }

    /// Returns the coordinator's status.
    pub fn status(&self) -> CoordinatorStatus {
        let in_flight = self.in_flight().map(|(_, it)| it.describe()).collect();
        CoordinatorStatus {
            busy: !self.transitions.is_empty()
                || self.operations.has_awaited()
                || self.schedule.is_running()
                || self.schedule.requested().is_some()
                || self.repeats.is_pausing(),
            transition: self.next_transition,
            recheck_at: self.schedule.recheck_at(),
            in_flight,
            repeating_actions: self.repeats.repeating_actions().to_vec(),
            retries: self
                .retries
                .pending()
                .map(|(id, at)| (id.to_owned(), at))
                .collect(),
            plan_failure: self.schedule.failure().map(str::to_owned),
        }
    }

    fn is_leader(&self) -> bool {
        matches!(self.authority, CommandAuthority::Leader(_))
    }

    fn is_alone(&self) -> bool {
        matches!(self.authority, CommandAuthority::Alone(_))
    }

    fn term(&self) -> Term {
        match self.authority {
            CommandAuthority::None => Term(0),
            CommandAuthority::Leader(term) | CommandAuthority::Alone(term) => term,
        }
    }

    fn on_authority(&mut self, authority: CommandAuthority, cib: Cib, effects: &mut Vec<Effect>) {
        self.cib = cib;
        effects.push(Effect::AuthorityAcknowledged);
        if authority == self.authority {
            return;
        }
        if let CommandAuthority::Leader(term) = self.authority {
            effects.push(Effect::Log(format!(
                "this node is no longer DC of term {term}"
            )));
            self.interrupt_commands(term);
        }
        self.withdraw_fencing(effects);
        // No other state carries over when the command authority changes: start from the CIB alone.
        self.authority = authority;
        self.authority_changes += 1;
        self.uuid = uuid_of(self.settings.seed, self.authority_changes);
        self.membership.reset();
        self.fencing = Fencing::default();
        self.scan_foreign_operations();
        self.writes.reset();
        self.schedule.reset();
        self.transitions.clear();
        self.follow_up_at = None;
        self.waves = Waves::default();
        self.repeats.reset();
        self.retries = Retries::default();
        self.probed_again.clear();
        match authority {
            CommandAuthority::None => {}
            CommandAuthority::Leader(term) => {
                effects.push(Effect::Log(format!("this node became DC in term {term}")));
                self.write_initial_state(effects);
                self.resume_commands(term, effects);
                self.schedule.request(PlanReason::StateChanged);
            }
            CommandAuthority::Alone(_) => {
                effects.push(Effect::Log(
                    "quorum lost: applying no-quorum-policy locally".into(),
                ));
                self.schedule.request(PlanReason::StateChanged);
            }
        }
    }

    /// Performs all work that is currently possible.
    fn drive(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.authority == CommandAuthority::None {
            return;
        }
        if self.is_leader() {
            self.ensure_quorum(effects);
            self.reconcile_operator_fencing(now, effects);
            self.reconcile_members(now, effects);
            self.ensure_watchdog_option(effects);
        }
        self.fail_overdue_actions(now, effects);
        self.confirm_cancelled();
        if self.is_leader() {
            self.reconcile_untracked_operations(effects);
            self.retry_excluded(now, effects);
        }
        self.advance_transitions(now, effects);
        self.plan_if_due(now, effects);
    }

    fn write(&mut self, purpose: WritePurpose, command: Command, effects: &mut Vec<Effect>) {
        effects.push(Effect::Write(self.writes.start(purpose), command));
    }

    fn on_written(&mut self, id: WriteId, result: Result<(), String>, effects: &mut Vec<Effect>) {
        let Some(purpose) = self.writes.finish(id) else {
            return;
        };
        match (purpose, result) {
            (WritePurpose::Confirms(at) | WritePurpose::Fenced(_, at), Ok(())) => {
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

/// Returns a UUID that is unique to this coordinator and changes with its `CommandAuthority`.
fn uuid_of(seed: u128, authority_changes: u32) -> String {
    let bits = (seed & !0xffff_ffff) | u128::from(authority_changes);
    uuid::Builder::from_random_bytes(bits.to_be_bytes())
        .into_uuid()
        .to_string()
}

#[cfg(test)]
mod tests;
