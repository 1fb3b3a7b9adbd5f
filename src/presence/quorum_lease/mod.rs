//! Leases that the voters promise by themselves, from memory: no leader, no election and no disk takes part.
//! Enters: what nodes ask and what voters answer, who votes, the time.
//! Leaves: until when a node may run on; for who leads, since when another node certainly runs nothing.
//! May touch: nothing.
//!
//! A node asks every voter: "let me run on". A voter answers: "for so long I support nobody who takes over from you".
//! Both count from when they know of the question, the node from its own sending, the voter from its arrival, so the node's
//! time ends first. It holds a lease while promises of a majority of the voters last.
//!
//! Who leads and does not hear a node asks every voter to refuse it. That is a promise, too: "for so long I promise this
//! node nothing, and my last promise to it ends, or ended, then". It is short, asked for again and again, and counted in the
//! same way.
//!
//! ```text
//!   voter 1   promises |=========|        refuses |====|====|====|
//!   voter 2        promises |=========|     refuses |====|====|====|
//!   voter 3   (silent)
//!                                 ends ^                        ^ now: no lease since `ends`
//! ```
//!
//! **Why it is safe.** A majority refuses now, and the last promise of each of them ended at `ends` or before. A lease at any
//! moment since would need promises of a majority. Both majorities share a voter; its promises had ended, and it gave no new
//! ones, for it refused until now. So no life of the node held a lease since `ends`, and when the node's time to stop has
//! passed since then, it runs nothing. It does not matter who leads, nor how often that changed.
//!
//! What could break this, and the rule against it:
//! - *A voter that was restarted* has forgotten its promises: it answers that they may last until the length that it kept to,
//!   and had on disk ([`Note`]), has passed since its start; [`Lengths::longest_ms`] where there is no note. It has forgotten
//!   what it refused: it promises nothing for [`Lengths::refusal_ms`].
//! - *Leases of the older kind*, granted by a leader, hang on a moment at which a majority followed it. A voter follows none
//!   from the moment on at which it knows promises, which counts as a restart: no such lease outlives it by more than the
//!   longest.
//! - *Other voters.* While they change, majorities of the old and of the new ones count, for leases and refusals alike. That
//!   the old ones count no more is decided when a majority of them knows of the change, and who knows of it promises nothing
//!   to a node that does not. So leases by the old voters alone end one longest lease after that, and who judges waits for
//!   so long after each change that it learns of. It judges nobody while its log has a newer list than it counts by.
//! - *A life ends with its lease.* What was promised to it does not count for the next one, so a node whose loss was proven
//!   does not get its lease back when other voters come. A life that has not had its first lease in time is over, too.
//! - *Promises of different length*: a voter remembers until when it promised, not whom or why.
//! - *Clocks that drift* and threads that wake late: who judges adds what the node itself named for it.

mod holder;
mod judge;
mod notes;
mod voter;

use std::collections::BTreeSet;

use crate::terms::NodeId;

pub(super) use holder::Holder;
pub(super) use judge::Judge;
pub use notes::Note;
pub(super) use notes::Notes;
pub(super) use voter::Voter;

#[cfg(test)]
mod model_check;

/// Which list of voters is meant: the place of its entry in the log. Later ones are greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Roll {
    /// Term of the entry.
    pub term: u64,
    /// Its index.
    pub index: u64,
}

/// How long a moment matters after it has passed.
#[cfg(test)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Past {
    /// Not at all.
    Over,
    /// For the time that a node has to stop.
    Ended,
    /// For the longest lease more.
    Began,
}

/// What all voters and nodes agree on for good: another release may not change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Lengths {
    /// No voter promises for longer. Long enough for a switch that starts anew, or a storage that stands still; what is
    /// lost without a fence device waits for it only after a change of who votes.
    pub(super) longest_ms: u64,
    /// How long a refusal lasts; who leads asks for the next one several times meanwhile.
    pub(super) refusal_ms: u64,
}

/// No lease in a cluster whose voters promise them lasts longer.
pub const LONGEST_LEASE_MS: u64 = Lengths::AGREED.longest_ms;

impl Lengths {
    /// Those of every cluster.
    pub(super) const AGREED: Self = Self {
        longest_ms: 10_000,
        refusal_ms: 600,
    };
}

/// The latest value that a majority of each set of voters has reached; none while it is not known of enough of them.
/// Nobody's majority is no majority.
pub(super) fn of_majority<T: Ord + Copy>(
    voters: &[BTreeSet<NodeId>],
    of: impl Fn(NodeId) -> Option<T>,
) -> Option<T> {
    let of_set = |set: &BTreeSet<NodeId>| {
        let mut known: Vec<T> = set.iter().filter_map(|voter| of(*voter)).collect();
        known.sort_unstable_by(|a, b| b.cmp(a));
        known.get(set.len() / 2).copied()
    };
    let all: Option<Vec<T>> = voters.iter().map(of_set).collect();
    all?.into_iter().min()
}
