//! A voter's in-memory state: the expiry of its promises and refusals for each node.

use std::collections::BTreeMap;

use super::{LeaseDurations, VoterConfigId, VoterRecord};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// The promises and refusals that this voter has made since it started.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Voter {
    lengths: LeaseDurations,
    /// Maximum length of a promise.
    limit_ms: u64,
    /// Promises made before the restart are unknown and may last until this time.
    forgotten_until: Mono,
    /// Until this time, a leader may still rely on refusals that this voter made before its
    /// restart.
    startup_wait_until: Mono,
    nodes: BTreeMap<NodeId, IssuedGrant>,
}

/// The expiry of the promise and the refusal for one node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct IssuedGrant {
    promised_until: Mono,
    refused_until: Mono,
}

impl Voter {
    /// Creates a voter that has just started, with the voter record found on disk.
    pub(crate) fn new(now: Mono, lengths: LeaseDurations, found: Option<VoterRecord>) -> Self {
        let startup_wait_until = match seeded(Bug::PromiseAtOnce) {
            true => now,
            false => now.plus(lengths.refusal_ms),
        };
        let limit_ms = found.map_or(lengths.longest_ms, |record| record.longest_ms);
        Self {
            lengths,
            limit_ms,
            forgotten_until: now.plus(limit_ms),
            startup_wait_until,
            nodes: BTreeMap::new(),
        }
    }

    /// Skips the startup wait of a sole voter: no other node can be relying on a refusal that it
    /// made before the restart.
    pub(crate) fn skip_startup_wait(&mut self) {
        self.startup_wait_until = Mono(0);
    }

    /// Sets the maximum length of future promises.
    pub(super) fn set_limit_ms(&mut self, limit_ms: u64) {
        self.limit_ms = limit_ms;
    }

    /// Returns the maximum length of a promise.
    pub(crate) fn limit_ms(&self) -> u64 {
        self.limit_ms
    }

    /// Returns the time at which the last of this voter's promises ends or ended.
    pub(super) fn last_grant_expiry(&self) -> Mono {
        let promised = self.nodes.values().map(|issued| issued.promised_until);
        promised.fold(self.forgotten_until, Mono::max)
    }

    /// Promises not to support a takeover from a node. Returns the promised duration, which is at
    /// most `wanted_ms`. Returns 0 if the voter is refusing the node, has only just started, or
    /// knows a newer voter configuration than the node does.
    pub(crate) fn grant(
        &mut self,
        now: Mono,
        node: NodeId,
        wanted_ms: u64,
        (node_config, own_config): (VoterConfigId, VoterConfigId),
    ) -> u64 {
        let issued = self.nodes.entry(node).or_default();
        let refuses = issued.refused_until > now && !seeded(Bug::RefusalForgotten);
        let outdated = node_config < own_config && !seeded(Bug::OutdatedVotersCount);
        if refuses || outdated || self.startup_wait_until > now {
            return 0;
        }
        let ms = wanted_ms.min(self.limit_ms);
        let remembered = match seeded(Bug::OwnLength) {
            true => self.lengths.longest_ms / 2,
            false => ms,
        };
        issued.promised_until = issued.promised_until.max(now.plus(remembered));
        ms
    }

    /// Starts a refusal of a node, which lasts for `refusal_ms` from now. Returns the time at which
    /// this voter's last promise to the node ends or ended.
    pub(crate) fn refuse(&mut self, now: Mono, node: NodeId) -> Mono {
        let issued = self.nodes.entry(node).or_default();
        issued.refused_until = now.plus(self.lengths.refusal_ms);
        match seeded(Bug::PromiseForgotten) {
            true => issued.promised_until,
            false => self.granted_until(node),
        }
    }

    /// Returns when this voter's last refusal of a node ends or ended, including one that an
    /// earlier daemon may have made.
    pub(crate) fn refused_until(&self, node: NodeId) -> Mono {
        let own = self.nodes.get(&node).map(|issued| issued.refused_until);
        own.unwrap_or_default().max(self.startup_wait_until)
    }

    /// Returns the time at which this voter's last promise to a node ends or ended.
    pub(crate) fn granted_until(&self, node: NodeId) -> Mono {
        let issued = self.nodes.get(&node).map(|issued| issued.promised_until);
        issued.map_or(self.forgotten_until, |until| {
            until.max(self.forgotten_until)
        })
    }

    /// Visits every stored timestamp, for the model checker.
    #[cfg(test)]
    pub(super) fn for_each_timestamp(&mut self, visit: &mut impl FnMut(&mut Mono, super::Past)) {
        visit(&mut self.forgotten_until, super::Past::Ended);
        visit(&mut self.startup_wait_until, super::Past::Over);
        for issued in self.nodes.values_mut() {
            visit(&mut issued.promised_until, super::Past::Ended);
            visit(&mut issued.refused_until, super::Past::Over);
        }
    }
}
