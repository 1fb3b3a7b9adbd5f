//! An operation's order, and its entry in the log; see [`crate::fencer::log`].

use super::Operation;
use crate::clock::Mono;
use crate::fencer::FencingOrder;
use crate::fencer::log::{EntryState, FencingLog, LogEntry};
use crate::fencer::topology::Step;
use crate::fencer::types::{Action, Failure, Request};
use crate::terms::Term;

/// The time to arm a run, in commits. A slow commit is repeated, and may be queued behind another.
const COMMITS_PER_RUN: u64 = 6;

/// What permits an operation's agents. It is chosen when the operation begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// See [`FencingOrder::Local`].
    Local,
    /// No device is asked to run before the entry is committed.
    Logged(EntryState),
    /// An operator has joined a logged operation, which must now go on without quorum. Its entry
    /// stays open for the runs that were requested earlier.
    Joined,
}

impl Order {
    pub(super) fn choose(cluster: FencingOrder, request: &Request) -> Self {
        match cluster.for_agents(request.term) {
            FencingOrder::Logged => Self::Logged(EntryState::Writing),
            FencingOrder::Local => Self::Local,
        }
    }

    pub(super) fn on_merged(&mut self, request: &Request) {
        if matches!(self, Self::Logged(_)) && request.term.is_none() {
            *self = Self::Joined;
        }
    }

    pub(super) fn awaits_commit(self) -> bool {
        self == Self::Logged(EntryState::Writing)
    }

    /// Returns the time that the log adds to each run.
    pub(super) fn arming_ms(self) -> u64 {
        match self {
            Self::Logged(EntryState::Committed { took_ms }) => COMMITS_PER_RUN * took_ms,
            _ => 0,
        }
    }
}

impl Operation {
    pub(in crate::fencer) fn order(&self) -> FencingOrder {
        match self.order {
            Order::Logged(_) => FencingOrder::Logged,
            Order::Local | Order::Joined => FencingOrder::Local,
        }
    }

    /// Returns the entry that must be open while the operation may start an agent.
    pub(in crate::fencer) fn log_entry(&self) -> Option<LogEntry> {
        let is_needed = self.order != Order::Local && self.is_open() && !self.is_cancelling();
        is_needed.then(|| LogEntry {
            op: self.id.clone(),
            term: self.request.term,
            target: self.request.target.clone(),
            run: None,
        })
    }

    /// Proposes the entry if it is new, and follows the log's decision.
    pub(in crate::fencer) fn follow_log(&mut self, now: Mono, log: &mut FencingLog) {
        let Some(entry) = self.log_entry() else {
            return;
        };
        match (log.require(now, &entry).0, &mut self.order) {
            (EntryState::Refused, Order::Logged(_)) => self.fail(Failure::Withdrawn),
            (decided, Order::Logged(state)) => *state = decided,
            (_, Order::Local | Order::Joined) => {}
        }
    }

    /// Returns the term of a step's run request, under which a logged run is armed. The second half
    /// of a logged reboot has none, because the first may have ended quorum.
    pub(super) fn term_for(&self, step: &Step) -> Option<Term> {
        let restores_power = step.action == Action::On && self.request.action.kills();
        match self.order {
            Order::Logged(_) if restores_power => None,
            Order::Logged(_) | Order::Local => self.request.term,
            Order::Joined => None,
        }
    }
}
