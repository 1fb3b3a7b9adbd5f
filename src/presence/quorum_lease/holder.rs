//! A node's side: what the voters promised it, and until when that lets it run.

use std::collections::{BTreeMap, BTreeSet};

use super::of_majority;
use crate::clock::Mono;
use crate::terms::NodeId;

/// The promises that one life of a node has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Holder {
    promises: BTreeMap<NodeId, Promise>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Promise {
    until: Mono,
    /// The newest question that was answered by a promise.
    question: u64,
}

impl Holder {
    /// A voter promised this when it was asked question `question` at `asked`. Copies, and answers that come late, say no
    /// more than they did.
    pub(crate) fn promised(&mut self, voter: NodeId, question: u64, asked: Mono, ms: u64) {
        if ms == 0 {
            return;
        }
        let (until, new) = (
            asked.plus(ms),
            Promise {
                until: asked,
                question,
            },
        );
        let promise = self.promises.entry(voter).or_insert(new);
        promise.until = promise.until.max(until);
        promise.question = promise.question.max(question);
    }

    /// Until when a majority supports this life.
    pub(crate) fn until(&self, voters: &[BTreeSet<NodeId>]) -> Option<Mono> {
        of_majority(voters, |voter| Some(self.promises.get(&voter)?.until))
    }

    /// The newest question that a majority heard, and answered by a promise.
    pub(crate) fn heard(&self, voters: &[BTreeSet<NodeId>]) -> Option<u64> {
        of_majority(voters, |voter| Some(self.promises.get(&voter)?.question))
    }

    /// For the search: each moment that is kept.
    #[cfg(test)]
    pub(super) fn each_moment(&mut self, change: &mut impl FnMut(&mut Mono, super::Past)) {
        for promise in self.promises.values_mut() {
            change(&mut promise.until, super::Past::Over);
        }
    }
}
