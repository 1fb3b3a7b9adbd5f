//! Simulated resource agents, and the services that they start and stop.

use super::workload::{CRASHING, Containment, DATABASE, Fencing, HANGING, ServiceKind};
use super::world::{DaemonEvent, SimEvent, World};
use crate::executor::{self, Invocation, RunId};
use crate::terms::{ExecStatus, OcfExit};

/// The outcome of an agent call.
#[derive(PartialEq)]
enum AgentOutcome {
    Works,
    /// The agent returns an error. A failed start may still have started something.
    Fails,
    Hangs,
}

impl World {
    pub(super) fn start_unmanaged_services(&mut self) {
        for (rsc, service) in &self.workload.services {
            if service.kind == ServiceKind::Unmanaged {
                self.checks.active.insert((rsc.clone(), 0), false);
            }
        }
    }

    /// Starts an agent call. From this moment, the checks assume that the call may have taken
    /// effect.
    pub(super) fn begin_agent_call(&mut self, n: usize, run: RunId, call: &Invocation) {
        let (rsc, task) = (call.rsc.to_string(), call.task.to_string());
        self.trace(format_args!("{} {task} {rsc}", n + 1));
        self.counters.agents += 1;
        let runs = &mut self.nodes[n].daemon.runs;
        runs.insert(run, (call.rsc.clone(), task.clone()));
        self.check_order(n, &rsc, &task);
        let key = (rsc.clone(), n);
        if matches!(task.as_str(), "start" | "promote") {
            self.check_may_begin(n, &rsc, &task);
            self.check_command_is_current(n, &rsc, &task);
            self.checks.stopping.remove(&key);
            self.checks.active.insert(key.clone(), task == "promote");
            self.checks.started.insert((n, rsc.clone()), self.now);
            self.check_active(&rsc);
        }
        if task == "migrate_to" {
            self.check_needless_stop(n, &rsc, &task);
            let name = call
                .params
                .iter()
                .find(|it| it.0.ends_with("migrate_target"));
            self.nodes[n].daemon.migration_target =
                name.and_then(|(_, it)| self.nodes.iter().position(|m| m.name == **it));
        }
        let is_stop = matches!(task.as_str(), "stop" | "demote");
        let slow = self.faults.slow_agents && !is_stop;
        self.checks.agents_slow |= slow;
        let mut after = 5 + self.random_below(if slow { 3_000 } else { 50 });
        let is_checked = task == "monitor" && self.checks.active.contains_key(&key);
        let outcome = match rsc.as_str() {
            CRASHING if is_checked => AgentOutcome::Fails,
            HANGING if is_checked => AgentOutcome::Hangs,
            _ => self.choose_agent_outcome(n, &rsc, is_stop),
        };
        if is_stop && self.checks.active.contains_key(&key) {
            self.check_unmanaged(n, &rsc);
            self.check_needless_stop(n, &rsc, &task);
            let delay = self.stop_delay(&rsc);
            self.checks.agents_slow |= delay > 0;
            after += delay;
            // An external service keeps shutting down even if its agent is killed.
            if task == "stop"
                && outcome == AgentOutcome::Works
                && self.workload.containment(&rsc) == Containment::External
            {
                after = self.end_service_at(n, &rsc, self.now + after) - self.now;
            }
        }
        match outcome {
            AgentOutcome::Hangs => {
                self.schedule_daemon_event(n, call.timeout_ms, DaemonEvent::AgentTimesOut(run))
            }
            _ => {
                let ends = DaemonEvent::AgentEnds(run, outcome == AgentOutcome::Works);
                self.schedule_daemon_event(n, after, ends)
            }
        }
    }

    /// Chooses the outcome of an agent call. Without fencing, a stop fails only if the service can
    /// be killed within a stop budget: the guarantees exclude the other case.
    fn choose_agent_outcome(&mut self, n: usize, rsc: &str, is_stop: bool) -> AgentOutcome {
        let must_work = || {
            let is_killable = self.workload.kind(rsc) != Some(ServiceKind::Address)
                && self.workload.containment(rsc) != Containment::External;
            is_stop && self.workload.fencing == Fencing::Off && !is_killable
        };
        if !self.faults.failing_agents || must_work() {
            return AgentOutcome::Works;
        }
        let outcome = match self.random_below(40) {
            0 => AgentOutcome::Hangs,
            1..=6 => AgentOutcome::Fails,
            _ => return AgentOutcome::Works,
        };
        self.trace(format_args!("{} agent of {rsc} will fail", n + 1));
        self.record_agent_failure(n, is_stop);
        outcome
    }

    fn record_agent_failure(&mut self, n: usize, is_stop: bool) {
        self.checks.agents_failed = true;
        self.checks.burst.has_moved_services = true;
        if is_stop {
            self.checks.burst.disturb(n);
        }
    }

    /// Returns how long a service takes to stop or to be demoted, in milliseconds.
    pub(super) fn stop_delay(&mut self, rsc: &str) -> u64 {
        let service = self.workload.services.get(rsc);
        let slowest_ms = service.map_or(0, |it| it.slowest_stop_ms);
        match self.random_below(3) {
            0 => 0,
            1 => slowest_ms,
            _ => self.random_below(slowest_ms),
        }
    }

    pub(super) fn finish_agent_call(&mut self, n: usize, run: RunId, ok: bool) {
        let Some((rsc, task)) = self.nodes[n].daemon.runs.remove(&run) else {
            return;
        };
        let rsc = rsc.as_str();
        let has_no_service = match task.as_str() {
            "migrate_to" => ok && !self.migrate_service(n, rsc),
            "migrate_from" => !self.checks.active_nodes(rsc).contains(&n),
            _ => false,
        };
        if has_no_service {
            self.record_agent_failure(n, false);
        }
        let ok = ok && !has_no_service;
        match (task.as_str(), ok) {
            // A monitor that fails has found that the service died.
            ("monitor", false) | ("stop", true) => self.end_service(n, rsc),
            ("start", true) => self.record_recovered(rsc),
            ("demote", true) => self.demote_service(n, rsc),
            _ => {}
        }
        let is_promoted = self.checks.active.get(&(rsc.to_owned(), n)).copied();
        let rc = match (task.as_str(), is_promoted) {
            ("monitor", None) => 7,
            ("monitor", Some(true)) => 8,
            _ => i32::from(!ok),
        };
        if rsc == DATABASE && self.workload.agent_sets_scores {
            let score = is_promoted.map(|it| if it { "10" } else { "5" }.to_owned());
            self.set_attribute(n, &format!("master-{DATABASE}"), score);
        }
        let ended = executor::Event::Ended(run, executor::Outcome::done(rc));
        self.step_executor(n, ended);
    }

    /// Moves a running service to the target of its migration, and returns whether that was possible.
    /// It needs neither the target's daemon nor its lease.
    fn migrate_service(&mut self, n: usize, rsc: &str) -> bool {
        let target = self.nodes[n].daemon.migration_target.take();
        let is_possible = |m: &usize| {
            self.nodes[*m].powered
                && self.is_linked(n, *m)
                && self.checks.active_nodes(rsc).contains(&n)
                && [n, *m]
                    .iter()
                    .all(|it| !self.checks.without_storage.contains(it))
        };
        let Some(target) = target.filter(is_possible) else {
            return false;
        };
        self.end_service(n, rsc);
        self.count_fault("operator: live migration", target);
        self.checks.active.insert((rsc.to_owned(), target), false);
        self.checks
            .started
            .insert((target, rsc.to_owned()), self.now);
        self.check_active(rsc);
        true
    }

    /// Kills a hung agent. The agent call has had no effect on the resource.
    pub(super) fn time_out_agent_call(&mut self, n: usize, run: RunId) {
        if let Some((_, task)) = self.nodes[n].daemon.runs.remove(&run) {
            // The call may have begun in an earlier burst.
            self.record_agent_failure(n, task == "stop");
            let outcome = executor::Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, "hung");
            self.step_executor(n, executor::Event::Ended(run, outcome));
        }
    }

    pub(super) fn end_service(&mut self, n: usize, rsc: &str) {
        let key = (rsc.to_owned(), n);
        self.checks.stopping.remove(&key);
        if self.checks.active.remove(&key).is_some() {
            self.trace(format_args!("{} {rsc} has ended", n + 1));
        }
    }

    /// Lets a service exit at this time, or earlier if it is already shutting down. Returns when it
    /// exits.
    pub(super) fn end_service_at(&mut self, n: usize, rsc: &str, at: u64) -> u64 {
        let end = self
            .checks
            .stopping
            .entry((rsc.to_owned(), n))
            .or_insert(at);
        *end = at.min(*end);
        let end = *end;
        self.schedule_at(end, SimEvent::ServiceEnds(n, rsc.to_owned()));
        end
    }

    pub(super) fn on_service_exit(&mut self, n: usize, rsc: String) {
        let key = (rsc, n);
        if self.checks.stopping.get(&key) == Some(&self.now) {
            self.end_service(n, &key.0);
        }
    }

    pub(super) fn demote_service(&mut self, n: usize, rsc: &str) {
        if let Some(is_promoted) = self.checks.active.get_mut(&(rsc.to_owned(), n)) {
            *is_promoted = false;
        }
    }

    /// A node kills the processes in a resource's cgroup.
    pub(super) fn kill_cgroup(&mut self, n: usize, rsc: &str) {
        self.check_unmanaged(n, rsc);
        if self.workload.containment(rsc) != Containment::External {
            self.end_service(n, rsc);
        }
    }
}
