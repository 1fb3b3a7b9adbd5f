//! The entries that a fencer holds in the Raft log for the coordinator's operations.
//!
//! The owner opens the operation before it asks a node to run a device. That node arms each run
//! before it starts the agent, which the log refuses in a later term, after a withdrawal, or if the
//! target has joined. An entry is closed once nothing needs it.

use std::collections::BTreeMap;

use super::types::OpId;
use crate::clock::Mono;
use crate::lifecycle::Hold;
use crate::terms::{NodeName, Term};

/// An operation, or one run of an agent for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEntry {
    /// The operation.
    pub op: OpId,
    /// The term of the coordinator that has requested it. An operator's run needs no permission.
    pub term: Option<Term>,
    /// The node to fence or unfence.
    pub target: NodeName,
    /// `None` for the operation itself.
    pub run: Option<ArmedRun>,
}

/// One run of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArmedRun {
    /// Unique among this fencer's runs.
    pub number: u64,
    /// The longest time that it takes.
    pub timeout_ms: u64,
    /// What must wait for it.
    pub holds: Hold,
}

/// A write for the driver, which retries it until the log has decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogWrite {
    /// Adds an entry.
    Open(LogEntry),
    /// Removes it.
    Close(LogEntry),
}

/// How far an entry is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryState {
    Writing,
    Committed { took_ms: u64 },
    Refused,
}

/// A fencer's entries and outstanding writes.
#[derive(Debug, Default)]
pub(super) struct FencingLog {
    /// Each entry, and when it was proposed.
    entries: BTreeMap<LogEntry, (EntryState, Mono)>,
    writes: Vec<LogWrite>,
    /// How long the last entry took to commit.
    pub(super) commit_ms: u64,
}

impl FencingLog {
    /// Returns the writes that the latest steps have caused.
    pub(super) fn take_writes(&mut self) -> Vec<LogWrite> {
        std::mem::take(&mut self.writes)
    }

    /// Takes the outcome of a write.
    pub(super) fn on_written(&mut self, now: Mono, write: &LogWrite, is_accepted: bool) {
        if let LogWrite::Open(entry) = write
            && let Some((state, since)) = self.entries.get_mut(entry)
        {
            self.commit_ms = now.since(*since);
            *state = match is_accepted {
                true => EntryState::Committed {
                    took_ms: self.commit_ms,
                },
                false => EntryState::Refused,
            };
        }
    }

    /// Proposes an entry if it is new. Returns its state, and the time since its proposal.
    pub(super) fn require(&mut self, now: Mono, entry: &LogEntry) -> (EntryState, u64) {
        let (state, since) = self.entries.entry(entry.clone()).or_insert_with(|| {
            self.writes.push(LogWrite::Open(entry.clone()));
            (EntryState::Writing, now)
        });
        (*state, now.since(*since))
    }

    /// Closes the entries that are not needed. That waits for their commit, so it cannot overtake it.
    pub(super) fn retain(&mut self, is_needed: impl Fn(&LogEntry) -> bool) {
        self.entries.retain(|entry, (state, _)| {
            let stays = *state == EntryState::Writing || is_needed(entry);
            if !stays && *state != EntryState::Refused {
                self.writes.push(LogWrite::Close(entry.clone()));
            }
            stays
        });
    }
}
