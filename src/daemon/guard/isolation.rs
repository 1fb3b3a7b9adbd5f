//! Which resources the gate cuts off when the run lease ends. Pure.
//!
//! The gate covers a resource before its node records that, and until the record has changed again.
//! Once it has closed on a resource, another node may run it. No later lease opens it for that run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use systole_host::net::gate::Endpoint;

use super::GuardMessage;
use super::watch::GateTarget;
use crate::clock::Mono;
use crate::coordinator::ownership::{Exposure, Isolation};
use crate::executor::{Footprint, Footprints};
use crate::node::stop_rules::{LocalIsolation, StopRules};
use crate::seeded::{Bug, seeded};
use crate::terms::RscId;

/// What the guard reports about the gate of the run lease.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IsolationReport {
    /// Whether the gate cannot be set up.
    pub(crate) has_failed: bool,
    /// The resources that the kernel would cut off.
    pub(crate) covered: BTreeSet<RscId>,
    /// The resources that stay cut off until they have stopped.
    pub(crate) cut_off: BTreeSet<RscId>,
}

impl IsolationReport {
    /// Combines the report with what the executor has found.
    pub(crate) fn verdicts(&self, footprints: &Footprints) -> LocalIsolation {
        let verdicts = footprints.iter().map(|(rsc, footprint)| {
            let is_unix_only = footprint.endpoints.contains(&Endpoint::UnixSockets);
            let verdict = match (footprint.exposure, self.covered.contains(rsc)) {
                (Some(exposure), _) => Isolation::Exposed(exposure),
                (None, true) if is_unix_only => Isolation::Exposed(Exposure::LocalProxy),
                (None, true) => Isolation::After(0),
                (None, false) if self.has_failed => Isolation::Exposed(Exposure::NoGate),
                (None, false) => Isolation::Unknown,
            };
            (rsc.clone(), verdict)
        });
        verdicts.collect()
    }
}

/// The endpoints of each resource.
pub(crate) type Coverage = BTreeMap<RscId, Arc<[Endpoint]>>;

/// Returns what a daemon asks its guard to cover.
pub(crate) fn wanted_coverage(footprints: &Footprints, rules: &StopRules) -> Coverage {
    let (wanted, others): (Vec<_>, Vec<_>) =
        (footprints.iter()).partition(|(rsc, it)| it.exposure.is_none() && rules.isolates(rsc));
    let others = Vec::from_iter(others.into_iter().filter(|it| !it.1.endpoints.is_empty()));
    let cover = |(rsc, footprint): (&RscId, &Footprint)| {
        // Its recovery waits for the stops of its users, which may need it to save their data.
        let users = match others.is_empty() {
            true => BTreeSet::new(),
            false => rules.users_of(rsc),
        };
        let users = others.iter().filter(|it| users.contains(it.0.base()));
        let users = users
            .flat_map(|it| it.1.endpoints.iter())
            .filter_map(|it| match it {
                Endpoint::Cgroup(id) => Some(Endpoint::LocalUser(*id)),
                _ => None,
            });
        (
            rsc.clone(),
            footprint.endpoints.iter().copied().chain(users).collect(),
        )
    };
    wanted.into_iter().map(cover).collect()
}

/// What the stop plan says about a resource that may be running and must stop without a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reliance {
    /// Other nodes wait for its stop.
    OnStop,
    /// They wait only for the gate.
    OnGate,
}

/// The run lease has ended for these resources.
#[derive(Debug)]
struct Lapse {
    /// The last renewal before the end.
    heard: Mono,
    resources: BTreeSet<RscId>,
}

/// The guard's state for the gate of the run lease.
#[derive(Debug, Default)]
pub(super) struct IsolationState {
    footprints: Coverage,
    /// Those that the daemon has not withdrawn.
    wanted: BTreeSet<RscId>,
    lapse: Option<Lapse>,
}

impl IsolationState {
    pub(super) fn set_footprint(&mut self, rsc: RscId, endpoints: Option<Arc<[Endpoint]>>) {
        self.wanted.remove(&rsc);
        if let Some(endpoints) = endpoints {
            self.wanted.insert(rsc.clone());
            self.footprints.insert(rsc, endpoints);
        }
    }

    /// A daemon that connects names its own.
    pub(super) fn withdraw_all(&mut self) {
        self.wanted.clear();
    }

    /// Forgets a resource that has stopped.
    pub(super) fn remove(&mut self, rsc: &RscId) {
        self.footprints.remove(rsc);
        self.wanted.remove(rsc);
        self.lapse
            .take_if(|it| it.resources.remove(rsc) && it.resources.is_empty());
    }

    /// Keeps the gate closed for these resources. `heard` is the last renewal before it closed.
    pub(super) fn cut_off(&mut self, heard: Mono, resources: impl IntoIterator<Item = RscId>) {
        for rsc in resources {
            let resources = BTreeSet::new();
            (self
                .lapse
                .get_or_insert(Lapse { heard, resources })
                .resources)
                .insert(rsc);
        }
    }

    /// Opens the gate again if no leader can have released anything since it closed.
    pub(super) fn on_unrefused_since(&mut self, since: Mono) {
        self.lapse.take_if(|it| since <= it.heard);
    }

    pub(super) fn cut_off_resources(&self) -> Option<&BTreeSet<RscId>> {
        self.lapse.as_ref().map(|it| &it.resources)
    }

    /// Returns the resources for which other nodes wait only for the gate.
    pub(super) fn relied_on(&self, reliance: impl Fn(&RscId) -> Option<Reliance>) -> Vec<RscId> {
        let all = self.footprints.keys();
        all.filter(|it| reliance(it) == Some(Reliance::OnGate))
            .cloned()
            .collect()
    }

    /// Returns what the gate must enforce. There is one timer, so nothing new is covered while
    /// resources are cut off.
    pub(super) fn target(
        &self,
        lease_until: Mono,
        reliance: impl Fn(&RscId) -> Option<Reliance>,
    ) -> Option<GateTarget> {
        let cut_off = self
            .cut_off_resources()
            .filter(|_| !seeded(Bug::GateReopened));
        let is_relied_on = |rsc: &RscId| match cut_off {
            Some(all) => all.contains(rsc),
            None => reliance(rsc) == Some(Reliance::OnGate) && !seeded(Bug::GateLiftedEarly),
        };
        let is_wanted =
            |rsc| cut_off.is_none() && self.wanted.contains(rsc) && reliance(rsc).is_some();
        let covered = (self.footprints.iter()).filter(|it| is_relied_on(it.0) || is_wanted(it.0));
        let relied_on = covered.clone().filter(|it| is_relied_on(it.0));
        (!self.footprints.is_empty()).then(|| GateTarget {
            relied_on: relied_on.flat_map(|it| it.1.iter().copied()).collect(),
            resources: covered
                .map(|(rsc, it)| (rsc.clone(), Arc::clone(it)))
                .collect(),
            is_complete: true,
            open_until: cut_off.map_or(lease_until, |_| Mono(0)),
        })
    }

    /// Returns the wanted resources whose endpoints the kernel's tables have.
    pub(super) fn covered(&self, in_tables: &BTreeSet<Endpoint>) -> BTreeSet<RscId> {
        let is_covered = |rsc: &&RscId| {
            self.footprints[*rsc]
                .iter()
                .all(|it| in_tables.contains(it))
        };
        let wanted = self.wanted.iter().filter(|_| self.lapse.is_none());
        wanted.filter(is_covered).cloned().collect()
    }

    /// Returns the messages that rebuild this state.
    pub(super) fn to_messages(&self) -> impl Iterator<Item = GuardMessage> {
        let footprints = self.footprints.iter().flat_map(|(rsc, endpoints)| {
            let withdrawal = (!self.wanted.contains(rsc)).then_some(None);
            let all = std::iter::once(Some(Arc::clone(endpoints))).chain(withdrawal);
            all.map(|it| GuardMessage::Footprint(rsc.clone(), it))
        });
        let lapse = self.lapse.iter();
        footprints.chain(
            lapse
                .map(|it| GuardMessage::CutOff(it.heard.0, it.resources.iter().cloned().collect())),
        )
    }
}
