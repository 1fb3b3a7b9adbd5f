//! What a voter keeps on disk, so that it need not expect the worst of itself when it is started anew.
//! Enters: what it promises, how long this node has known who votes, what has been written.
//! Leaves: what is to be written next, and for how long the voter may promise meanwhile.
//!
//! A note may be found by a daemon that starts while it is being written, or not. So a voter keeps to the shorter of two
//! lengths until the longer one is certainly on disk, and writes a shorter one only when none of its promises lasts longer.

use std::collections::BTreeMap;

use super::{Judge, Lengths, Roll, Voter};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// What is on disk. That there is a note says also that this voter has begun to promise, and follows nobody who grants leases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Note {
    /// Whatever this voter promised ends within this time.
    pub longest_ms: u64,
    /// No lease hangs on voters who are not on this list.
    pub settled: Option<Roll>,
}

/// The newest note, and the one that follows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Notes {
    kept: Option<Note>,
    writing: Option<Note>,
    /// For how long nodes wanted a promise when they asked last, and when that was.
    wanted: BTreeMap<NodeId, (u64, Mono)>,
}

impl Notes {
    /// Those of a daemon that has found this one.
    pub(crate) fn new(kept: Option<Note>) -> Self {
        Self {
            kept,
            ..Self::default()
        }
    }

    /// What was found, or written since.
    pub(crate) fn kept(&self) -> Option<Note> {
        self.kept
    }

    /// A node asks this voter for so long a promise.
    pub(crate) fn asked(&mut self, now: Mono, node: NodeId, wanted_ms: u64) {
        self.wanted.insert(node, (wanted_ms, now));
    }

    /// What is to be written now, if anything is. The next one is said when this one is on disk.
    pub(crate) fn next(
        &mut self,
        now: Mono,
        lengths: Lengths,
        (voter, judge): (&mut Voter, &Judge),
        (counted, newest): (Roll, Roll),
    ) -> Option<Note> {
        if self.writing.is_some() {
            return None;
        }
        let known = self.kept.unwrap_or(Note {
            longest_ms: lengths.longest_ms,
            settled: None,
        });
        let is_known = counted != Roll::default() && counted >= newest;
        let settled = is_known && judge.is_settled(now);
        let note = Note {
            longest_ms: self.needed_ms(now, lengths, voter),
            settled: settled.then_some(counted).or(known.settled),
        };
        if note == known {
            return None;
        }
        let either = known.longest_ms.min(note.longest_ms);
        voter.keep_to(match seeded(Bug::LongerBeforeNoted) {
            true => note.longest_ms,
            false => either,
        });
        self.writing = Some(note);
        self.writing
    }

    /// For how long this voter has to promise, by what it was asked for lately. It comes down to that only when nothing that it
    /// promised lasts longer.
    fn needed_ms(&mut self, now: Mono, lengths: Lengths, voter: &Voter) -> u64 {
        self.wanted
            .retain(|_, (_, asked)| now.since(*asked) < lengths.longest_ms);
        let wanted = self.wanted.values().map(|(wanted_ms, _)| *wanted_ms).max();
        let Some(needed_ms) = wanted.map(|ms| ms.min(lengths.longest_ms)) else {
            return voter.limit_ms();
        };
        match voter.last_until() > now.plus(needed_ms) && !seeded(Bug::ShorterTooSoon) {
            true => needed_ms.max(voter.limit_ms()),
            false => needed_ms,
        }
    }

    /// For the search: each moment that is kept.
    #[cfg(test)]
    pub(super) fn each_moment(&mut self, change: &mut impl FnMut(&mut Mono, super::Past)) {
        for (_, asked) in self.wanted.values_mut() {
            change(asked, super::Past::Began);
        }
    }

    /// The last one that was to be written is on disk.
    pub(crate) fn written(&mut self, voter: &mut Voter) {
        if let Some(note) = self.writing.take() {
            voter.keep_to(note.longest_ms);
            self.kept = Some(note);
        }
    }
}
