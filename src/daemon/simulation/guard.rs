//! The simulated guard process: the production state machine, with the effects of its stop plan,
//! the watchdog and the SBD slot.

mod cut_off;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use self::state::{Guard, MSGWAIT_MS, WATCHDOG_TIMEOUT_MS};
use super::workload::{Containment, Fencing, ServiceKind};
use super::world::{SimEvent, World};
use crate::coordinator::ownership;
use crate::guard::sbd_state::{
    PollResult, SbdState, SelfFenceAction, SlotReading, fenceable_disks,
};
use crate::guard::{GuardDecision, GuardMessage, GuardState, StopTask};
use crate::node::Event;
use crate::node::stop_plan::StopPlan;
use crate::node::stop_rules::{LocalResources, StopRules};
use crate::terms::{Disks, RscId};

pub(super) const KEEPALIVE_INTERVAL_MS: u64 = 1_000;
const SLOT_POLL_INTERVAL_MS: u64 = 500;
/// How long the agent of a service that stops at once takes.
const AGENT_RUN_MS: u64 = 20;

impl Guard {
    /// Returns the resources that may be running.
    pub(super) fn resources(&self) -> BTreeSet<RscId> {
        self.state.iter().flat_map(GuardState::resources).collect()
    }
}

impl World {
    /// Connects a starting daemon to its guard, and starts one if necessary. Returns whether a
    /// guard was already running.
    pub(super) fn connect_guard(&mut self, n: usize) -> bool {
        let (now, mono) = (self.now, self.nodes[n].local_time(self.now));
        let (guard, fencing) = (&mut self.nodes[n].guard, self.workload.fencing);
        let was_running = guard.state.is_some();
        guard.reported = None;
        guard.verdicts.clear();
        if !was_running {
            guard.state = Some(GuardState::new(mono));
            guard.fed_at =
                matches!(fencing, Fencing::Watchdog | Fencing::SharedDisk).then_some(now);
        }
        if !was_running && fencing == Fencing::SharedDisk {
            let (devices, relied_on) = (["shared".to_owned()], guard.sbd.is_some());
            let sbd = SbdState::new(mono, &devices, WATCHDOG_TIMEOUT_MS, relied_on);
            guard.sbd = Some(sbd);
            self.poll_slot(n);
        }
        self.tell_guard(n, GuardMessage::Hello(1));
        was_running
    }

    /// Ends the guard and disarms the watchdog.
    pub(super) fn end_guard(&mut self, n: usize) {
        let guard = &mut self.nodes[n].guard;
        (guard.state, guard.fed_at, guard.is_busy) = (None, None, false);
        self.update_gate(n);
    }

    pub(super) fn tell_guard(&mut self, n: usize, message: GuardMessage) {
        let mono = self.nodes[n].local_time(self.now);
        if let Some(state) = &mut self.nodes[n].guard.state {
            state.handle_message(mono, message);
        }
        self.update_gate(n);
    }

    /// Passes the guard's state to the kernel's gate, which may let addresses answer again.
    fn update_gate(&mut self, n: usize) {
        self.update_run_gate(n);
        if self.workload.address_lease_ms.is_none() {
            return;
        }
        let guard = &mut self.nodes[n].guard;
        let target = guard.state.as_ref().and_then(GuardState::gate_target);
        let before = std::mem::replace(&mut guard.gate, target);
        for rsc in before.iter().flat_map(|it| it.resources.keys()) {
            self.check_active(rsc.as_str());
        }
    }

    /// Whether the gate keeps a resource from answering on this node.
    pub(super) fn is_gate_closed(&self, n: usize, rsc: &str) -> bool {
        let guard = &self.nodes[n].guard;
        guard.gate.iter().chain(&guard.run_gate).any(|gate| {
            gate.open_until <= self.nodes[n].local_time(self.now)
                && gate.resources.contains_key(&RscId::from(rsc))
        })
    }

    /// Tells the node state machine about the watchdog and the shared disks, if they have changed.
    pub(super) fn poll_watchdog(&mut self, n: usize) {
        let mono = self.nodes[n].local_time(self.now);
        let guard = &mut self.nodes[n].guard;
        if guard.fed_at.is_none() {
            return;
        }
        let disks = guard.sbd.as_mut().map(|sbd| sbd.disks(mono));
        let disks = disks.and_then(|disks| fenceable_disks(&disks, WATCHDOG_TIMEOUT_MS).ok());
        let disks = disks.unwrap_or(Disks::NONE);
        if guard.reported.replace(disks) != Some(disks) {
            self.step_node(n, Event::WatchdogStatus(WATCHDOG_TIMEOUT_MS, disks));
        }
    }

    fn poll_slot(&mut self, n: usize) {
        let mono = self.nodes[n].local_time(self.now);
        let guard = &mut self.nodes[n].guard;
        let Some(sbd) = &mut guard.sbd else { return };
        guard.polled_at = self.now;
        let reading = match self.faults.without_shared_disk.contains_key(&n) {
            true => Err("the shared disk is not responding".to_owned()),
            false => Ok(SlotReading {
                uuid: Some(uuid::Uuid::from_u128(1)),
                msgwait_ms: MSGWAIT_MS,
                interval_ms: SLOT_POLL_INTERVAL_MS,
                action: guard.has_pill.then_some(SelfFenceAction::Reset),
            }),
        };
        sbd.record_poll(PollResult {
            disk: 0,
            started_at: mono,
            reading,
        });
        sbd.disks(mono);
        if sbd.self_fence_action().is_some() {
            self.counters.fenced += 1;
            self.power_off(n, "poison pill");
        }
    }

    /// Steps the watchdog and the guard, which keeps running while its daemon is paused or dead.
    pub(super) fn step_guard(&mut self, n: usize) {
        let (now, mono) = (self.now, self.nodes[n].local_time(self.now));
        let guard = &self.nodes[n].guard;
        if guard
            .fed_at
            .is_some_and(|at| now >= at + WATCHDOG_TIMEOUT_MS)
        {
            self.check_needless_fencing(n, "is reset by its watchdog");
            self.counters.fenced += 1;
            return self.power_off(n, "watchdog");
        }
        if guard.is_busy || guard.frozen_until > now {
            return;
        }
        if guard.state.is_some() && now >= guard.polled_at + SLOT_POLL_INTERVAL_MS {
            self.poll_slot(n);
        }
        let guard = &mut self.nodes[n].guard;
        let Some(state) = &mut guard.state else {
            return;
        };
        state.may_suspend = self.workload.address_lease_ms.is_some();
        match state.decide(mono) {
            GuardDecision::Wait(_) | GuardDecision::Leave => {
                if let Some(fed_at) = &mut guard.fed_at
                    && now >= *fed_at + KEEPALIVE_INTERVAL_MS
                    && state.may_feed(mono)
                    && (guard.sbd.as_ref()).is_none_or(|it| it.may_keep_running(mono, state.heard))
                {
                    *fed_at = now;
                }
            }
            GuardDecision::RemoveAddresses => {
                let tasks = state.take_address_tasks();
                state.on_addresses_removed();
                for task in tasks {
                    self.trace(format_args!("{} guard removes {}", n + 1, task.call.rsc));
                    self.end_service(n, task.call.rsc.as_str());
                }
            }
            GuardDecision::Act => {
                let tasks = state.tasks(mono);
                self.intervene(n, &tasks);
            }
        }
    }

    /// Kills the daemon and carries out the stop plan.
    fn intervene(&mut self, n: usize, tasks: &[StopTask]) {
        let names: Vec<String> = tasks.iter().map(|it| it.call.rsc.to_string()).collect();
        self.trace(format_args!("{} guard stops {names:?}", n + 1));
        self.check_needless_fencing(n, "has its daemon killed by its guard");
        self.check_guard_action(n, &names);
        self.kill_daemon(n);
        self.nodes[n].guard.is_busy = true;
        let mut ends: BTreeMap<&RscId, u64> = BTreeMap::new();
        while let Some(task) = tasks.iter().find(|task| {
            !ends.contains_key(&task.call.rsc) && task.after.iter().all(|it| ends.contains_key(it))
        }) {
            let begin = task.after.iter().map(|it| ends[it]).max();
            let end = self.run_stop_task(n, task, begin.unwrap_or(self.now));
            ends.insert(&task.call.rsc, end);
        }
        let end = ends.into_values().max().unwrap_or(self.now) + 1;
        self.schedule_at(end, SimEvent::GuardEnds(n, self.nodes[n].boot));
    }

    /// Demotes and stops one resource cleanly from `begin` on, or by force at its deadline. Returns
    /// when the task ends.
    fn run_stop_task(&mut self, n: usize, task: &StopTask, begin: u64) -> u64 {
        let rsc = task.call.rsc.as_str();
        self.check_unmanaged(n, rsc);
        let deadline = task.kill_at.map(|at| self.nodes[n].simulation_time(at));
        let deadline = deadline.map_or(u64::MAX, |at| at.max(self.now));
        let demoted = match task.demote_ms {
            Some(_) => begin + AGENT_RUN_MS + self.stop_delay(rsc),
            None => begin,
        };
        if task.demote_ms.is_some() && demoted < deadline {
            let boot = self.nodes[n].boot;
            self.schedule_at(demoted, SimEvent::Demoted(n, boot, rsc.to_owned()));
            if !task.stops {
                return demoted;
            }
        }
        let clean = demoted.min(deadline) + AGENT_RUN_MS + self.stop_delay(rsc);
        let end = match self.workload.containment(rsc) {
            Containment::External => clean,
            _ => clean.min(deadline.saturating_add(AGENT_RUN_MS)),
        };
        self.end_service_at(n, rsc, end)
    }

    pub(super) fn on_guard_finished(&mut self, n: usize) {
        // A poison pill may have arrived while resources were being stopped.
        self.poll_slot(n);
        self.end_guard(n);
        self.schedule_at(self.now + 300, SimEvent::StartDaemon(n));
    }

    pub(super) fn set_stop_plan(&mut self, n: usize, plan: &StopPlan, rules: Arc<StopRules>) {
        for (rsc, step) in plan {
            self.tell_guard(n, GuardMessage::Step(rsc.clone(), Some(step.clone())));
        }
        self.nodes[n].daemon.unwritten.rules = Some(rules);
        self.check_stop_plan(n);
    }

    /// S19: for a running resource, the guard's stop plan is at least as strict as the commitment
    /// in the ownership record.
    fn check_stop_plan(&mut self, n: usize) {
        let node = &self.nodes[n];
        // While a node handles new entries, it is ahead of the newest state on record.
        let (own, known) = (&node.view.state, &self.checks.log.newest);
        let newest = Arc::clone(std::cmp::max_by_key(own, known, |it| it.index));
        let (node_id, Some(guard)) = (node.id.to_string(), &node.guard.state) else {
            return;
        };
        // Nothing is expected of a node that has shut down, until it joins again.
        let state = crate::coordinator::state_of(&newest.cib, node.id);
        if state.is_some_and(|it| it.get("expected") == Some("down")) {
            return;
        }
        for owner in ownership::owners_on(&newest.cib, &node_id) {
            let rsc = owner.base_resource();
            if let (Some(recorded), Some(step)) =
                (owner.pending_commitment(), guard.stop_step(&rsc.into()))
                && self.checks.active.contains_key(&(rsc.to_owned(), n))
                && step.undertaking.strictest(recorded) != step.undertaking
            {
                self.checks.record_violation(format!(
                    "S19: the guard of {} has {:?} for {rsc} at {}, but the ownership record has \
                     {recorded:?}",
                    node.name, step.undertaking, self.now
                ));
            }
        }
    }

    /// Tells the node state machine which resources may run on its node, and which of them are
    /// contained.
    pub(super) fn send_local_resources(&mut self, n: usize) {
        let daemon = &mut self.nodes[n].daemon;
        if !std::mem::take(&mut daemon.is_may_run_changed) {
            return;
        }
        let may_run = daemon.may_run.iter();
        let containment = |rsc: &RscId| self.workload.containment(rsc.as_str());
        let local: LocalResources = may_run
            .map(|rsc| (rsc.clone(), containment(rsc) != Containment::External))
            .collect();
        self.step_node(n, Event::LocalResources(local));
    }

    /// S17: an unmanaged resource is never stopped or killed, unless its node is fenced.
    pub(super) fn check_unmanaged(&mut self, n: usize, rsc: &str) {
        let is_fenced = self.checks.without_storage.contains(&n);
        if self.workload.kind(rsc) == Some(ServiceKind::Unmanaged) && !is_fenced {
            let (name, now) = (&self.nodes[n].name, self.now);
            let violation = format!("S17: {name} stops an unmanaged resource at {now}");
            self.checks.record_violation(violation);
        }
    }
}
