//! Cluster level 3 in the simulated world: the guard's stop plan, slow stops, and the rule that a
//! short network interruption stops no resource.

use std::sync::Arc;

use super::scenario::{
    EXTERNAL_SERVICE, INDEPENDENT_ADDRESS, SLOWEST_STOP_MS, Takeover, UNMANAGED_RESOURCE,
};
use super::world::{SimEvent, World};
use crate::cib::status::node_state::NodeState;
use crate::cib::{Cib, Command};
use crate::coordinator::{self, ownership};
use crate::guard;
use crate::node::Event;
use crate::node::stop_plan::StopPlan;
use crate::node::stop_rules::{LocalResources, StopRules};
use crate::presence;
use crate::xml::Element;

/// The transient attribute that the operator sets. Its value is the node's boot number at the time
/// of the write.
const MARKER_ATTRIBUTE: &str = "marker";

fn marker_value(state: &Element) -> Option<&str> {
    let mut pairs = state.child("transient_attributes")?.descendants();
    pairs
        .find(|it| it.get("name") == Some(MARKER_ATTRIBUTE))?
        .get("value")
}

impl World {
    pub(super) fn has_takeover(&self) -> bool {
        self.scenario.takeover != Takeover::Off
    }

    pub(super) fn start_takeover(&mut self, n: usize, power_lost: bool) {
        let node = &mut self.nodes[n];
        if n == 0 && node.boot == 0 && self.scenario.takeover == Takeover::Mixed {
            self.checks
                .active
                .insert((UNMANAGED_RESOURCE.to_owned(), n), false);
        }
        node.boot += u64::from(power_lost || node.boot == 0);
        node.local = None;
        let startup = presence::Startup {
            boot: node.boot,
            resumed: !power_lost,
        };
        self.step_presence(n, presence::Event::Startup(startup));
    }

    pub(super) fn set_stop_plan(&mut self, n: usize, plan: &StopPlan, rules: Arc<StopRules>) {
        let node = &mut self.nodes[n];
        let mono = node.local_time(self.now);
        for (rsc, step) in plan {
            node.guard.handle_message(
                mono,
                guard::GuardMessage::Step(rsc.clone(), Some(step.clone())),
            );
        }
        node.unwritten.rules = Some(rules);
        self.check_stop_plan(n);
    }

    /// S19: for a running resource, the guard's stop plan is at least as strict as the commitment
    /// in the ownership record.
    fn check_stop_plan(&mut self, n: usize) {
        let newest = self.nodes.iter().max_by_key(|node| node.applied);
        let record = &newest.expect("a cluster has nodes").state;
        let node_id = self.nodes[n].id.to_string();
        for owner in ownership::owners_on(record, &node_id) {
            let rsc = owner.base_resource();
            let is_running = self.checks.active.contains_key(&(rsc.to_owned(), n));
            let step = self.nodes[n].guard.stop_step(&rsc.into());
            if let (Some(recorded), Some(step)) = (owner.pending_commitment(), step)
                && is_running
                && step.undertaking.strictest(recorded) != step.undertaking
            {
                let (node, now) = (n + 1, self.now);
                self.checks.record_violation(format!(
                    "S19: the guard of h{node} has a less strict lease-expiry policy for {rsc} \
                     than the ownership record at {now}"
                ));
            }
        }
    }

    /// S20: once the cluster has settled, the CIB records the current boot ID of every node.
    pub(super) fn unrecorded_boot(&self) -> Option<String> {
        let mut nodes = self.surviving_nodes().filter(|_| self.has_takeover());
        let node = nodes.find(|node| {
            let state = coordinator::state_of(&node.state, node.id);
            state.is_some_and(|it| {
                it.get(coordinator::BOOT_ID_ATTRIBUTE) != Some(&node.boot.to_string())
            })
        })?;
        Some(format!(
            "S20: the current boot ID of {} is not recorded",
            node.name
        ))
    }

    pub(super) fn send_local_resources(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        let local: LocalResources = node
            .guard
            .stop_calls()
            .into_iter()
            .map(|it| (it.rsc.clone(), it.rsc.as_str() != EXTERNAL_SERVICE))
            .collect();
        if node.local.as_ref() != Some(&local) {
            node.local = Some(local.clone());
            self.step_node(n, Event::LocalResources(local));
        }
    }

    /// Returns the extra time, in milliseconds, that a stop or demotion takes.
    pub(super) fn stop_delay(&mut self, n: usize, rsc: &str) -> u64 {
        self.check_unmanaged(n, rsc);
        if rsc == EXTERNAL_SERVICE {
            // The external service keeps shutting down even if its agent is killed.
            let stopped = SimEvent::GuardStopped(n, self.nodes[n].boot, rsc.to_owned());
            self.schedule_at(self.now + SLOWEST_STOP_MS, stopped);
            return SLOWEST_STOP_MS;
        }
        let is_slow = self.scenario.takeover.has_faults()
            && rsc != INDEPENDENT_ADDRESS
            && self.random_below(2) == 0;
        if is_slow {
            self.random_below(SLOWEST_STOP_MS)
        } else {
            0
        }
    }

    /// Simulates the guard process, which stops each resource cleanly or kills it at its deadline.
    /// Returns the time at which the last stop ends.
    pub(super) fn run_guard_stops(&mut self, n: usize) -> u64 {
        let mut last = self.now;
        for task in self.nodes[n]
            .guard
            .tasks(self.nodes[n].local_time(self.now))
        {
            let rsc = task.call.rsc.to_string();
            let clean = self.now + 20 + self.stop_delay(n, &rsc);
            let killed = task
                .kill_at
                .filter(|_| rsc != EXTERNAL_SERVICE)
                .map(|at| self.nodes[n].simulation_time(at).max(self.now) + 20);
            let at = killed.map_or(clean, |killed| killed.min(clean));
            last = last.max(at);
            self.schedule_at(at, SimEvent::GuardStopped(n, self.nodes[n].boot, rsc));
        }
        last
    }

    pub(super) fn guard_removes_addresses(&mut self, n: usize) {
        for task in self.nodes[n].guard.take_address_tasks() {
            self.trace(format_args!("{} guard removes {}", n + 1, task.call.rsc));
            self.record_forced_stop(n, task.call.rsc.as_str());
        }
    }

    /// A node kills the processes in a resource's cgroup.
    pub(super) fn kill_cgroup(&mut self, n: usize, rsc: &str) {
        self.check_unmanaged(n, rsc);
        if rsc != EXTERNAL_SERVICE {
            self.record_forced_stop(n, rsc);
        }
    }

    /// Returns a status write that the operator of [`Takeover::Mixed`] submits through node `n`.
    pub(super) fn status_write(&mut self, n: usize) -> Option<Command> {
        let target = self.random_below(self.nodes.len() as u64) as usize;
        let (id, boot) = (self.nodes[target].id, self.nodes[target].boot.to_string());
        if self.random_below(4) == 0 {
            // Delete the node's operation history. This imitates pushing an old CIB, saved before
            // the node ran any resource.
            let history = Element::new("lrm").with("id", id.to_string());
            return Some(Command::delete("status", history));
        }
        coordinator::state_of(&self.nodes[n].state, id)
            .filter(|state| state.get(coordinator::BOOT_ID_ATTRIBUTE) == Some(&boot))?;
        let pair = Element::new("nvpair")
            .with("id", format!("status-{id}-{MARKER_ATTRIBUTE}"))
            .with("name", MARKER_ATTRIBUTE)
            .with("value", boot);
        let set = Element::new("instance_attributes").with("id", format!("status-{id}"));
        let attributes = Element::new("transient_attributes").with("id", id.to_string());
        let state = Element::new("node_state").with("id", id.to_string());
        let state = state.with_child(attributes.with_child(set.with_child(pair)));
        Some(Command::modify("status", state))
    }

    /// S17: an unmanaged resource is never stopped or killed.
    fn check_unmanaged(&mut self, n: usize, rsc: &str) {
        if rsc == UNMANAGED_RESOURCE {
            let (node, now) = (n + 1, self.now);
            self.checks
                .record_violation(format!("S17: h{node} stops an unmanaged resource at {now}"));
        }
    }

    /// S18: a node keeps its transient attributes until it reboots, leaves or is lost.
    pub(super) fn check_attributes(&mut self, before: &Cib, after: &Cib) {
        if self.scenario.takeover != Takeover::Mixed {
            return;
        }
        for node in &self.nodes {
            let state = |cib| coordinator::state_of(cib, node.id);
            let had = state(before).is_some_and(|state| {
                NodeState::read(state).is_active()
                    && state.get("expected") != Some("down")
                    && marker_value(state) == Some(&node.boot.to_string())
            });
            if had && state(after).and_then(marker_value).is_none() {
                let (name, now) = (&node.name, self.now);
                self.checks
                    .record_violation(format!("S18: {name} loses its attributes at {now}"));
            }
        }
    }

    /// S16: an interruption shorter than the loss timeout stops no resource and fences no node.
    pub(super) fn check_needless_disruption(&mut self, n: usize, what: &str) {
        let is_calm = self.scenario.takeover == Takeover::Interruptions && self.lost_node.is_none();
        if is_calm && self.now >= self.faults.from {
            let (node, now) = (n + 1, self.now);
            self.checks.record_violation(format!(
                "S16: {what} on h{node} at {now}, after a short interruption"
            ));
        }
    }
}
