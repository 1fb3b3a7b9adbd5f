//! The gate of the run lease, and the daemon's link to it.

use std::collections::BTreeSet;

use systole_host::net::gate::Endpoint;

use super::super::workload::Containment;
use super::super::world::World;
use crate::coordinator::ownership::{self, Exposure};
use crate::executor::{Footprint, Footprints};
use crate::guard::{GuardMessage, GuardState, wanted_coverage};
use crate::node::Event;
use crate::runtime::stable_hash;
use crate::terms::RscId;

/// One service can reach shared storage during every third period of this length.
const STORAGE_PERIOD_MS: u64 = 7_000;

impl World {
    /// Passes the guard's state to the kernel, which may let services answer again.
    pub(super) fn update_run_gate(&mut self, n: usize) {
        if !self.scenario.isolates {
            return;
        }
        let guard = &mut self.nodes[n].guard;
        let target = guard.state.as_ref().and_then(GuardState::isolation_target);
        let before = std::mem::replace(&mut guard.run_gate, target);
        for rsc in before.iter().flat_map(|it| it.resources.keys()) {
            self.check_active(rsc.as_str());
        }
    }

    /// Does what the main loop does on a tick.
    pub(in crate::simulation) fn update_isolation(&mut self, n: usize) {
        let daemon = &self.nodes[n].daemon;
        let Some(rules) = daemon
            .unwritten
            .rules
            .as_ref()
            .filter(|_| self.scenario.isolates)
        else {
            return;
        };
        let footprint = |rsc: &RscId| Footprint {
            endpoints: [Endpoint::Cgroup(stable_hash(rsc.as_str().bytes()))].into(),
            exposure: match self.workload.containment(rsc.as_str()) {
                Containment::External => Some(Exposure::OutsideCgroup),
                _ => (["alpha", "s1"].contains(&rsc.as_str())
                    && (self.now / STORAGE_PERIOD_MS).is_multiple_of(3))
                .then_some(Exposure::SharedStorage),
            },
        };
        let footprints =
            Footprints::from_iter(daemon.may_run.iter().map(|it| (it.clone(), footprint(it))));
        let mut wanted = wanted_coverage(&footprints, rules);
        for rsc in footprints.keys() {
            self.tell_guard(n, GuardMessage::Footprint(rsc.clone(), wanted.remove(rsc)));
        }
        let mono = self.nodes[n].local_time(self.now);
        let guard = &mut self.nodes[n].guard;
        let Some(state) = &guard.state else { return };
        let in_tables = BTreeSet::from_iter(guard.run_gate.iter().flat_map(|it| it.endpoints()));
        let report = state.isolation_report(mono, Some(&in_tables));
        let verdicts = report.verdicts(&footprints);
        if guard.verdicts != verdicts {
            guard.verdicts.clone_from(&verdicts);
            self.step_node(n, Event::LocalIsolation(verdicts));
        }
        if !report.cut_off.is_empty() {
            self.count_fault("a node returns while its services are cut off", n);
            self.step_node(n, Event::CutOff(report.cut_off));
        }
        self.check_coverage(n);
    }

    /// S19: the gate covers each running resource whose ownership entry says so.
    fn check_coverage(&mut self, n: usize) {
        let node = &self.nodes[n];
        let (cib, id) = (&self.checks.log.newest.cib, node.id.to_string());
        let is_covered =
            |rsc: &str| (node.guard.run_gate.iter()).any(|it| it.resources.contains_key(rsc));
        let uncovered = ownership::owners_on(cib, &id).find(|owner| {
            let (rsc, commitment) = (owner.resource(), owner.pending_commitment());
            commitment.is_some_and(|it| it.isolation.ms().is_some())
                && node.view.state.index <= self.checks.log.newest.index
                && self.checks.active.contains_key(&(rsc.to_owned(), n))
                && !is_covered(rsc)
        });
        if let Some(rsc) = uncovered.map(|it| it.resource()) {
            let text = format!(
                "S19: the gate of {} does not cover {rsc} at {}",
                node.name, self.now
            );
            self.checks.record_violation(text);
        }
    }
}
