//! Measures for how long services are unavailable during a turn, from each version of the CIB.

use std::collections::{BTreeMap, BTreeSet};

use super::survey::down_services;
use crate::analysis::service::services;
use crate::cib::Cib;
use crate::clock::Mono;
use crate::ops::facts::facts_of;
use crate::ops::maintenance::Turn;

/// Limits the size of the record.
const MAX_SERVICES: usize = 50;

/// One node's measurement. Every node measures, so that any of them can take over as the leader.
#[derive(Debug, Clone, Default)]
pub struct OutageMeter {
    /// The id of the request whose turn is measured.
    request: String,
    down_since: BTreeMap<String, Mono>,
    totals_ms: BTreeMap<String, u64>,
}

impl OutageMeter {
    /// Notes a version of the CIB that has arrived at this time.
    pub fn observe(&mut self, turn: &Turn, cib: &Cib, now: Mono) {
        if self.request != turn.request.id {
            *self = Self::default();
            self.request.clone_from(&turn.request.id);
        }
        let facts = facts_of(cib);
        let services = services(cib, &facts, None);
        let down = down_services(&facts, &services).filter(|it| !turn.already_down.contains(it));
        let down = BTreeSet::from_iter(down);
        for (id, since) in self.down_since.extract_if(.., |id, _| !down.contains(id)) {
            *self.totals_ms.entry(id).or_default() += now.since(since);
        }
        for id in down {
            self.down_since.entry(id.clone()).or_insert(now);
        }
    }

    /// Adds the outages that have ended to the turn. An earlier leader may have seen more.
    pub fn report(&self, turn: &mut Turn) {
        if self.request == turn.request.id {
            for (id, ms) in self.totals_ms.iter().take(MAX_SERVICES) {
                let recorded = turn.outages.entry(id.clone()).or_default();
                *recorded = (*recorded).max(*ms);
            }
        }
    }
}
