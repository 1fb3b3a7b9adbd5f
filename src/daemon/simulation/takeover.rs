//! Cluster level 3 in the simulated world: the guard's stop plan, slow stops, and the rule that a
//! short interruption costs nothing.

use std::sync::Arc;

use super::scenario::{ADDRESS, Takeover};
use super::world::{Happens, World};
use crate::daemon::guard;
use crate::node::Event;
use crate::node::stop_plan::StopPlan;
use crate::node::stop_rules::{LocalResources, StopRules};
use crate::presence;

/// The longest stop of a service: three times the default grace.
pub(super) const SLOWEST_STOP_MS: u64 = 6_000;

impl World {
    pub(super) fn has_takeover(&self) -> bool {
        self.scenario.takeover != Takeover::Off
    }

    pub(super) fn start_takeover(&mut self, n: usize, power_lost: bool) {
        let node = &mut self.nodes[n];
        node.boot += u64::from(power_lost || node.boot == 0);
        node.local = None;
        let startup = presence::Startup {
            boot: node.boot,
            resumed: !power_lost,
        };
        self.presence(n, presence::Event::Startup(startup));
        self.brain(n, Event::OwnershipKept);
    }

    pub(super) fn set_stop_plan(&mut self, n: usize, plan: &StopPlan, rules: Arc<StopRules>) {
        let node = &mut self.nodes[n];
        let mono = node.mono(self.now);
        for (rsc, step) in plan {
            node.watch
                .hear(mono, guard::Word::Step(rsc.clone(), Some(step.clone())));
        }
        node.unwritten.rules = Some(rules);
    }

    pub(super) fn tell_local_resources(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        let local: LocalResources = node
            .watch
            .stops()
            .into_iter()
            .map(|it| (it.rsc, true))
            .collect();
        if node.local.as_ref() != Some(&local) {
            node.local = Some(local.clone());
            self.brain(n, Event::LocalResources(local));
        }
    }

    /// How long a stop or demotion takes beyond the usual.
    pub(super) fn stop_delay(&mut self, rsc: &str) -> u64 {
        let is_slow =
            self.scenario.takeover == Takeover::Faults && rsc != ADDRESS && self.below(2) == 0;
        if is_slow {
            self.below(SLOWEST_STOP_MS)
        } else {
            0
        }
    }

    /// The guard stops each resource cleanly or kills it at its deadline. Returns when the last one ends.
    pub(super) fn guard_stops(&mut self, n: usize) -> u64 {
        let mut last = self.now;
        for task in self.nodes[n].watch.tasks(self.nodes[n].mono(self.now)) {
            let rsc = task.call.rsc.to_string();
            let clean = self.now + 20 + self.stop_delay(&rsc);
            let killed = task
                .kill_at
                .map(|at| self.nodes[n].world(at).max(self.now) + 20);
            let at = killed.map_or(clean, |killed| killed.min(clean));
            last = last.max(at);
            self.at(at, Happens::GuardStopped(n, self.nodes[n].boot, rsc));
        }
        last
    }

    pub(super) fn guard_removes_addresses(&mut self, n: usize) {
        for task in self.nodes[n].watch.take_addresses() {
            self.trace(format_args!("{} guard removes {}", n + 1, task.call.rsc));
            self.truth_stopped(n, task.call.rsc.as_str());
        }
    }

    /// S16: an interruption shorter than the loss timeout stops nothing and fences nobody.
    pub(super) fn check_needless(&mut self, n: usize, what: &str) {
        let is_calm = self.scenario.takeover == Takeover::Interruptions && self.gone.is_none();
        if is_calm && self.now >= self.faults.from {
            let (node, now) = (n + 1, self.now);
            self.checks.violated(format!(
                "S16: {what} on h{node} at {now}, after a short interruption"
            ));
        }
    }
}
