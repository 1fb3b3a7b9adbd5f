//! A voter's memory: until when it promised something to whom, and whom it refuses.

use std::collections::BTreeMap;

use super::{Lengths, Note, Roll};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// What this voter has promised since it started.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Voter {
    lengths: Lengths,
    /// It promises for no longer.
    limit_ms: u64,
    /// What was promised before the start is not known, and may last until then.
    forgotten_until: Mono,
    /// What was refused before may still be counted on until then.
    awake: Mono,
    nodes: BTreeMap<NodeId, Given>,
}

/// What one node was given: a promise, or a refusal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Given {
    promised_until: Mono,
    refused_until: Mono,
}

impl Voter {
    /// One that has just been started, and found this on its disk.
    pub(crate) fn new(now: Mono, lengths: Lengths, found: Option<Note>) -> Self {
        let awake = match seeded(Bug::PromiseAtOnce) {
            true => now,
            false => now.plus(lengths.refusal_ms),
        };
        let limit_ms = found.map_or(lengths.longest_ms, |note| note.longest_ms);
        Self {
            lengths,
            limit_ms,
            forgotten_until: now.plus(limit_ms),
            awake,
            nodes: BTreeMap::new(),
        }
    }

    /// Nobody but this voter can have been refused by it, or count on it.
    pub(crate) fn is_alone(&mut self) {
        self.awake = Mono(0);
    }

    /// From now on this voter promises; until now it followed a leader that granted leases.
    pub(crate) fn begins_to_promise(&mut self, now: Mono) {
        if !seeded(Bug::OlderLeasesForgotten) {
            self.forgotten_until = now.plus(self.lengths.longest_ms);
        }
    }

    /// From now on it promises for no longer than this.
    pub(super) fn keep_to(&mut self, limit_ms: u64) {
        self.limit_ms = limit_ms;
    }

    /// It promises for no longer than this.
    pub(crate) fn limit_ms(&self) -> u64 {
        self.limit_ms
    }

    /// When the last of all its promises ends, or ended.
    pub(super) fn last_until(&self) -> Mono {
        let promised = self.nodes.values().map(|given| given.promised_until);
        promised.fold(self.forgotten_until, Mono::max)
    }

    /// For how long it supports nobody who takes over from this node, which asked for so much and counts by this list of
    /// voters; 0 when it refuses, or knows of a newer list than the node.
    pub(crate) fn promise(
        &mut self,
        now: Mono,
        node: NodeId,
        wanted_ms: u64,
        (theirs, ours): (Roll, Roll),
    ) -> u64 {
        let given = self.nodes.entry(node).or_default();
        let refuses = given.refused_until > now && !seeded(Bug::RefusalForgotten);
        let outdated = theirs < ours && !seeded(Bug::OutdatedVotersCount);
        if refuses || outdated || self.awake > now {
            return 0;
        }
        let ms = wanted_ms.min(self.limit_ms);
        let remembered = match seeded(Bug::OwnLength) {
            true => self.lengths.longest_ms / 2,
            false => ms,
        };
        given.promised_until = given.promised_until.max(now.plus(remembered));
        ms
    }

    /// Refuses a node from now on, for one length of a refusal; returns when its last promise ends, or ended.
    pub(crate) fn refuse(&mut self, now: Mono, node: NodeId) -> Mono {
        let given = self.nodes.entry(node).or_default();
        given.refused_until = now.plus(self.lengths.refusal_ms);
        match seeded(Bug::PromiseForgotten) {
            true => given.promised_until,
            false => self.promised_until(node),
        }
    }

    /// When the last promise to a node ends, or ended.
    pub(crate) fn promised_until(&self, node: NodeId) -> Mono {
        let given = self.nodes.get(&node).map(|given| given.promised_until);
        given.map_or(self.forgotten_until, |until| {
            until.max(self.forgotten_until)
        })
    }

    /// For the search: each moment that is kept.
    #[cfg(test)]
    pub(super) fn each_moment(&mut self, change: &mut impl FnMut(&mut Mono, super::Past)) {
        change(&mut self.forgotten_until, super::Past::Ended);
        change(&mut self.awake, super::Past::Over);
        for given in self.nodes.values_mut() {
            change(&mut given.promised_until, super::Past::Ended);
            change(&mut given.refused_until, super::Past::Over);
        }
    }
}
