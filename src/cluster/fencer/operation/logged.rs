//! An operation's entry in the log; see [`crate::fencer::log`].

use super::*;
use crate::fencer::log::{FencingLog, LogEntry};
use crate::terms::Term;

/// The time to arm a run, in commits. A slow commit is repeated, and may be queued behind another.
const COMMITS_PER_RUN: u64 = 6;

impl Operation {
    /// Whether no operator waits for the result. An operator's fencing needs no quorum.
    pub(super) fn is_for_coordinator(&self) -> bool {
        self.request.term.is_some() && self.waiters.iter().all(|it| it.term.is_some())
    }

    /// Returns the entry that must be open while the operation may start an agent.
    pub(in crate::fencer) fn log_entry(&self) -> Option<LogEntry> {
        let term = self
            .request
            .term
            .filter(|_| self.end.is_none() && !self.is_cancelling())?;
        Some(LogEntry {
            op: self.id.clone(),
            term: Some(term),
            target: self.request.target.clone(),
            run: None,
        })
    }

    pub(in crate::fencer) fn follow_log(&mut self, now: Mono, log: &mut FencingLog) {
        let entry = self.log_entry().filter(|_| log.is_used);
        self.log_state = match entry.map(|it| log.require(now, &it).0) {
            Some(_) if !self.is_for_coordinator() => Some(EntryState::Committed { took_ms: 0 }),
            Some(EntryState::Refused) => return self.fail(Failure::withdrawn()),
            state => state,
        };
    }

    /// Returns the term under which a step must be armed. The second half of a reboot has none,
    /// because the first may have ended quorum.
    pub(super) fn term_for(&self, step: &Step) -> Option<Term> {
        let restores_power = step.action == Action::On && self.request.action.kills();
        self.request
            .term
            .filter(|_| self.log_state.is_none() || self.is_for_coordinator() && !restores_power)
    }

    pub(super) fn arming_ms(&self) -> u64 {
        match self.log_state {
            Some(EntryState::Committed { took_ms }) => COMMITS_PER_RUN * took_ms,
            _ => 0,
        }
    }

    /// Whether the proof may be the passing of time, which the log cannot check.
    pub(in crate::fencer) fn may_use_watchdog(&self) -> bool {
        self.watchdog_ms > 0
    }
}
