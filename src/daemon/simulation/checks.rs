//! Safety invariants, checked against the simulation's ground truth: what actually runs where,
//! which nodes have power, and which writes were acknowledged. The state machines are consulted
//! only to check whether the cluster has settled.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::FenceDeviceBehavior;
use super::node::LEASE_TIMING;
use super::scenario::{EXTERNAL_SERVICE, SLOWEST_STOP_MS, UNMANAGED_RESOURCE};
use super::terms::TermHistory;
use super::world::{DaemonEvent, World};
use crate::cib::Cib;
use crate::executor::{self, Invocation, RunId};
use crate::fencer;
use crate::graph::{self, Graph};
use crate::policy;
use crate::terms::NodeId;
use crate::terms::{ExecStatus, OcfExit};

/// The outcome of an agent call.
enum AgentOutcome {
    Works,
    /// The agent returns an error. A failed start may still have started something.
    Fails,
    Hangs,
}

/// The result of a log entry, recorded by the first node that applied the entry.
#[derive(Debug)]
pub(super) struct AppliedResult {
    pub(super) id: (u64, u64),
    pub(super) before: Cib,
    pub(super) after: Cib,
    pub(super) error: Option<String>,
}

/// The ground truth, and the first violation found.
#[derive(Debug, Default)]
pub(super) struct Checks {
    /// The first violation.
    pub(super) violation: Option<String>,
    /// The active resources, keyed by resource and node. The value is true if the resource is
    /// promoted.
    pub(super) active: BTreeMap<(String, usize), bool>,
    /// Resources whose node lost power, mapped to that node and a deadline. These resources must
    /// not start elsewhere until the node's loss is proven or the deadline has passed.
    unproven_losses: BTreeMap<String, (usize, u64)>,
    /// Term and CIB by log index, from the first node that applied the entry.
    applied: BTreeMap<usize, (u64, Cib)>,
    /// The result of each applied entry, by index.
    pub(super) done: BTreeMap<usize, AppliedResult>,
    /// Acknowledged writes, and whether they succeeded.
    pub(super) acknowledged: BTreeMap<(u64, u64), bool>,
    /// The notifications and commands of each term.
    pub(super) terms: TermHistory,
    /// Whether any agent failed, and whether any was slow.
    agents_failed: bool,
    agents_slow: bool,
    /// The time at which a node was permanently lost, and its resources that are not yet recovered.
    recovering: (u64, BTreeSet<String>),
    /// When each resource was last started on a node.
    started: BTreeMap<(usize, String), u64>,
    /// Maps a node and call ID to the command that was executed. `call_ids` is the reverse mapping.
    executions: BTreeMap<(usize, i64), String>,
    call_ids: BTreeMap<(usize, u64, String), i64>,
}

impl Checks {
    pub(super) fn record_violation(&mut self, what: String) {
        self.violation.get_or_insert(what);
    }

    pub(super) fn active_nodes(&self, rsc: &str) -> Vec<usize> {
        let range = (rsc.to_owned(), 0)..=(rsc.to_owned(), usize::MAX);
        self.active.range(range).map(|((_, n), _)| *n).collect()
    }
}

impl World {
    /// Starts an agent call. From this moment, the checks assume that the call may have taken
    /// effect.
    pub(super) fn begin_agent_call(&mut self, n: usize, run: RunId, call: &Invocation) {
        let (rsc, task) = (call.rsc.to_string(), call.task.to_string());
        self.trace(format_args!("{} {task} {rsc}", n + 1));
        self.counters.agents += 1;
        self.nodes[n]
            .runs
            .insert(run, (call.rsc.clone(), task.clone()));
        match task.as_str() {
            "start" => {
                self.check_may_begin(n, &rsc, &task);
                self.check_command_is_current(n, &rsc, &task);
                self.check_group_order(n, &rsc);
                self.checks.active.insert((rsc.clone(), n), false);
                self.checks.started.insert((n, rsc.clone()), self.now);
            }
            "promote" => {
                self.check_may_begin(n, &rsc, &task);
                self.check_command_is_current(n, &rsc, &task);
                self.checks.active.insert((rsc.clone(), n), true);
            }
            _ => {}
        }
        self.check_active(&rsc);
        let slow = self.faults.slow_agents && !matches!(task.as_str(), "stop" | "demote");
        self.checks.agents_slow |= slow;
        let mut after = 5 + self.random_below(if slow { 3_000 } else { 50 });
        if matches!(task.as_str(), "stop" | "demote") {
            self.check_needless_disruption(n, &format!("{task} {rsc}"));
            let delay = self.stop_delay(n, &rsc);
            self.checks.agents_slow |= delay > 0;
            after += delay;
        }
        match self.choose_agent_outcome(&task) {
            AgentOutcome::Works => {
                self.schedule_daemon_event(n, after, DaemonEvent::AgentEnds(run, true))
            }
            AgentOutcome::Fails => {
                self.schedule_daemon_event(n, after, DaemonEvent::AgentEnds(run, false))
            }
            AgentOutcome::Hangs => {
                self.schedule_daemon_event(n, call.timeout_ms, DaemonEvent::AgentTimesOut(run))
            }
        }
    }

    /// Chooses the outcome of an agent call. In scenarios without fencing, a stop never fails,
    /// because only fencing can recover from a failed stop.
    fn choose_agent_outcome(&mut self, task: &str) -> AgentOutcome {
        if !self.faults.failing_agents || task == "stop" && !self.scenario.fencing {
            return AgentOutcome::Works;
        }
        let outcome = match self.random_below(40) {
            0 => AgentOutcome::Hangs,
            1..=6 => AgentOutcome::Fails,
            _ => return AgentOutcome::Works,
        };
        self.checks.agents_failed = true;
        outcome
    }

    /// S9: a group member starts only after its predecessors. The check is skipped after an agent
    /// failure, because a predecessor may have died and its monitor may not have detected that yet.
    fn check_group_order(&mut self, n: usize, rsc: &str) {
        let alone = rsc == "vip" && !self.checks.active.contains_key(&("web".to_owned(), n));
        if alone && !self.checks.agents_failed {
            let now = self.now;
            self.checks.record_violation(format!(
                "S9: vip was started on h{} at {now}, but web is not running there",
                n + 1
            ));
        }
    }

    /// S10: a command is executed once per incarnation of its node, and each execution has a unique
    /// call ID.
    pub(super) fn check_report(&mut self, n: usize, report: &executor::Report) {
        let executor::Report::Result(done) = report else {
            return;
        };
        // Recurring operations report repeatedly.
        if done.call_id < 0 || done.op.interval_ms > 0 {
            return;
        }
        let (key, incarnation) = (done.key.to_string(), self.nodes[n].incarnation);
        let what = format!("{} {key}", done.op);
        let before = self
            .checks
            .executions
            .insert((n, done.call_id), what.clone());
        if let Some(before) = before.filter(|before| *before != what) {
            self.checks.record_violation(format!(
                "S10: h{} reports {what} with call ID {}, which already belongs to {before}",
                n + 1,
                done.call_id
            ));
        }
        let before = self
            .checks
            .call_ids
            .insert((n, incarnation, what.clone()), done.call_id);
        if let Some(before) = before.filter(|before| *before != done.call_id) {
            self.checks.record_violation(format!(
                "S10: h{} executed {what} twice, with call IDs {before} and {}",
                n + 1,
                done.call_id
            ));
        }
    }

    /// Checks a start or promotion as it begins. S3: the loss of the previous owner is proven. S7:
    /// the node's term is not outdated. S8: the node has reached a majority of voters within the
    /// last lease period.
    fn check_may_begin(&mut self, n: usize, rsc: &str, task: &str) {
        let now = self.now;
        if let Some((of, until)) = self.checks.unproven_losses.get(rsc).copied()
            && of != n
            && task == "start"
            && now < until
            && self.scenario.is_singleton(rsc)
            && (rsc != super::scenario::INDEPENDENT_ADDRESS || self.scenario.fencing)
        {
            self.checks.record_violation(format!(
                "S3: {rsc} is started on h{} at {now}, but it was active on h{}, whose loss is not proven",
                n + 1,
                of + 1
            ));
        }
        if self.scenario.freeze && self.nodes[n].machine.is_isolated() {
            return; // An isolated node recovers its own resources locally.
        }
        let term = self.nodes[n].raft.term;
        if term < self.checks.terms.newest_start {
            let newest = self.checks.terms.newest_start;
            self.checks.record_violation(format!(
                "S7: h{} begins {task} {rsc} at {now} in term {term}, after a node did so in term {newest}",
                n + 1
            ));
        }
        self.checks.terms.newest_start = self.checks.terms.newest_start.max(term);
        // A sole voter always has quorum, even after a pause, because another node would have to
        // fence it before taking over.
        let alone = self.nodes[n].raft.voters() == [NodeId(n as u32 + 1)];
        let majority_at = if alone {
            now
        } else {
            self.nodes[n].majority_at
        };
        if now > self.lease_expiry(majority_at) + SLACK_MS {
            self.checks.record_violation(format!(
                "S8: h{} begins {task} {rsc} at {now}, but has had no majority since {majority_at}",
                n + 1
            ));
        }
    }

    pub(super) fn finish_agent_call(&mut self, n: usize, run: RunId, ok: bool) {
        let Some((rsc, task)) = self.nodes[n].runs.remove(&run) else {
            return;
        };
        let rsc = rsc.to_string();
        let key = (rsc.clone(), n);
        let rc = match task.as_str() {
            // The resource has died, and this monitor detects it.
            "monitor" if !ok => {
                self.checks.active.remove(&key);
                7
            }
            _ if !ok => 1,
            "start" => {
                self.record_recovered(&rsc);
                0
            }
            "stop" => {
                self.checks.active.remove(&key);
                0
            }
            "demote" => {
                if let Some(promoted) = self.checks.active.get_mut(&key) {
                    *promoted = false;
                }
                0
            }
            "monitor" => match self.checks.active.get(&key) {
                None => 7,
                Some(true) => 8,
                Some(false) => 0,
            },
            _ => 0,
        };
        let mut outcome = executor::Outcome::done(rc);
        outcome.status = ExecStatus::Done;
        outcome.rc = OcfExit(rc);
        self.step_executor(n, executor::Event::Ended(run, outcome));
    }

    /// Starts the recovery timer for a node that is about to be lost. The timer measures how long
    /// the node's resources take to recover on other nodes.
    pub(super) fn start_recovery_timer(&mut self, n: usize) {
        let runs = self.checks.active_resources(n).into_iter();
        let single = runs.filter(|rsc| self.scenario.is_singleton(rsc)).collect();
        self.checks.recovering = (self.now, single);
    }

    fn record_recovered(&mut self, rsc: &str) {
        let (since, open) = &mut self.checks.recovering;
        if open.remove(rsc) && open.is_empty() {
            let took = self.now - *since;
            self.counters.recovery_ms = Some(took);
            if self.scenario.more > 0 && took > LARGE_RECOVERY_LIMIT_MS {
                let what = format!("L3: recovering the resources of a lost node took {took} ms");
                self.checks.record_violation(what);
            }
        }
    }

    /// Kills a hung agent. The agent call has had no effect on the resource.
    pub(super) fn time_out_agent_call(&mut self, n: usize, run: RunId) {
        if self.nodes[n].runs.remove(&run).is_some() {
            let outcome = executor::Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, "hung");
            self.step_executor(n, executor::Event::Ended(run, outcome));
        }
    }

    /// Records that a resource was stopped by force.
    pub(super) fn record_forced_stop(&mut self, n: usize, rsc: &str) {
        self.checks.active.remove(&(rsc.to_owned(), n));
    }

    pub(super) fn record_power_loss(&mut self, n: usize) {
        let node = &self.nodes[n];
        let until = if self.scenario.fencing {
            u64::MAX
        } else {
            node.simulation_time(node.machine.lease_until())
        };
        let ran: Vec<_> = self.checks.active_resources(n);
        for rsc in ran {
            self.checks.active.remove(&(rsc.clone(), n));
            self.checks.unproven_losses.insert(rsc, (n, until));
        }
    }

    /// Records a daemon start. The node will be probed again. Resources that it ran earlier may
    /// therefore start elsewhere without proof that the node was lost.
    pub(super) fn record_daemon_start(&mut self, n: usize) {
        self.checks.unproven_losses.retain(|_, (of, _)| *of != n);
    }

    /// S1 and S2: a single-instance resource is active on at most one node, and at most one
    /// instance of a clone is promoted.
    fn check_active(&mut self, rsc: &str) {
        let nodes = self.checks.active_nodes(rsc);
        if self.scenario.is_singleton(rsc) && nodes.len() > 1 {
            let on: Vec<_> = nodes.iter().map(|n| format!("h{}", n + 1)).collect();
            self.checks.record_violation(format!(
                "S1: {rsc} is active on {} at {}",
                on.join(" and "),
                self.now
            ));
        }
        let promoted = (nodes.iter())
            .filter(|n| self.checks.active.get(&(rsc.to_owned(), **n)) == Some(&true))
            .count();
        if promoted > 1 {
            self.checks.record_violation(format!(
                "S2: {rsc} is promoted {promoted} times at {}",
                self.now
            ));
        }
    }

    /// S12: an isolated node runs resources for no longer than its lease plus its stop deadline.
    pub(super) fn check_stop_deadlines(&mut self) {
        for n in 0..self.nodes.len() {
            self.update_majority_contact(n);
            // The limits, in milliseconds, allow the group's two members to stop one after the
            // other. With a fence device, each member may use its whole stop timeout before it is
            // killed.
            let stop_ms = match (self.has_takeover(), self.scenario.fencing) {
                (false, _) => LEASE_TIMING.stop_deadline_ms,
                (true, false) => 4_200,
                (true, true) => 40_200,
            };
            let due = self.lease_expiry(self.nodes[n].majority_at) + stop_ms + SLACK_MS;
            let is_overdue = |rsc: &String| match rsc.as_str() {
                UNMANAGED_RESOURCE => false,
                EXTERNAL_SERVICE => self.now > due + SLOWEST_STOP_MS,
                _ => true,
            };
            // In two-node mode, neither node stops resources until it is known which one is dead.
            if self.now > due
                && !self.scenario.freeze
                && !self.scenario.two_node
                && let Some(rsc) = self.checks.active_resources(n).into_iter().find(is_overdue)
            {
                self.checks.record_violation(format!(
                    "S12: h{} still runs {rsc} at {}, but has had no majority since {}",
                    n + 1,
                    self.now,
                    self.nodes[n].majority_at
                ));
            }
        }
    }

    /// Updates the time at which a node last reached a majority of voters. The voters need not be
    /// reachable at the same time, because a lease is measured from the oldest grant in the
    /// majority.
    fn update_majority_contact(&mut self, n: usize) {
        let node = &self.nodes[n];
        if !node.up || !node.powered || node.paused_until > self.now {
            return;
        }
        let voters = node.raft.voters().iter().map(|id| id.0 as usize - 1);
        let voters: Vec<usize> = voters.collect();
        let mut last_contact = std::mem::take(&mut self.nodes[n].last_contact);
        last_contact.resize(self.nodes.len(), 0);
        for &m in voters.iter().filter(|m| **m == n || self.can_reach(n, **m)) {
            last_contact[m] = self.now;
        }
        let mut newest_first: Vec<u64> = voters.iter().map(|m| last_contact[*m]).collect();
        newest_first.sort_unstable_by_key(|at| std::cmp::Reverse(*at));
        let majority = newest_first.get(voters.len() / 2).copied();
        let node = &mut self.nodes[n];
        node.last_contact = last_contact;
        node.majority_at = node.majority_at.max(majority.unwrap_or(0));
    }

    /// Runs a fence agent. The result that the agent reports is independent of what it actually
    /// does to the node.
    pub(super) fn run_fence_agent(
        &mut self,
        n: usize,
        run: fencer::RunId,
        call: &fencer::AgentRun,
    ) {
        let target = call
            .input
            .iter()
            .find(|(name, _)| name == "nodename")
            .map(|(_, v)| v.clone());
        let kills = matches!(call.action.as_str(), "off" | "reboot");
        let target_index =
            target.and_then(|t| self.nodes.iter().position(|m| m.name.as_str() == t));
        let device = if kills {
            self.faults.device
        } else {
            FenceDeviceBehavior::Works
        };
        if let (true, Some(target_index)) = (kills, target_index) {
            self.check_fencing_attempt(n, target_index);
            self.check_needless_disruption(target_index, "fencing");
        }
        let is_off =
            call.action == "status" && target_index.is_some_and(|it| !self.nodes[it].powered);
        if let Some(target_index) = target_index
            && kills
            && matches!(
                device,
                FenceDeviceBehavior::Works | FenceDeviceBehavior::DoneUnknown
            )
        {
            self.counters.fenced += 1;
            self.power_off(target_index, "fenced");
        }
        let (result, after) = match device {
            FenceDeviceBehavior::Works => {
                (Ok(if is_off { 2 } else { 0 }), 50 + self.random_below(300))
            }
            FenceDeviceBehavior::Fails => (Ok(1), 50 + self.random_below(300)),
            FenceDeviceBehavior::DoneUnknown | FenceDeviceBehavior::NotDoneUnknown => (
                Err(fencer::Failure::TimedOut(
                    "the device did not answer in time".into(),
                )),
                call.timeout_ms.min(3_000),
            ),
        };
        if device == FenceDeviceBehavior::Works
            && let Some(target_index) = target_index
            && kills
        {
            // The loss is proven from now on; the result is reported below.
            self.checks
                .unproven_losses
                .retain(|_, (of, _)| *of != target_index);
        }
        let event = fencer::Event::Ended {
            run,
            result,
            output: String::new(),
        };
        self.schedule_daemon_event(n, after, DaemonEvent::Fencer(event));
    }

    /// S6: all nodes have the same CIB at the same log index.
    pub(super) fn check_applied(&mut self, n: usize, term: u64) {
        let node = &self.nodes[n];
        let at = node.applied;
        let have = (term, node.state.clone());
        let first = self.checks.applied.entry(at);
        let first = first.or_insert_with(|| have.clone());
        let same = first.0 == have.0 && first.1.root() == have.1.root();
        if !same {
            let what = format!(
                "S6: h{} has a different CIB than other nodes at index {at}: {} of term {term}, not {} of term {}",
                n + 1,
                have.1.version(),
                first.1.version(),
                first.0
            );
            self.checks.record_violation(what);
        }
        if at.is_multiple_of(PRUNE_EVERY) {
            self.prune_applied();
        }
    }

    /// Discards records of entries that no node will apply again.
    fn prune_applied(&mut self) {
        let begins = |node: &super::node::Node| node.snapshot.as_ref().map_or(0, |s| s.applied);
        let least = self.nodes.iter().map(begins).min().unwrap_or(0);
        self.checks.applied = self.checks.applied.split_off(&least);
        self.checks.done = self.checks.done.split_off(&least);
    }

    /// Records the acknowledgement of a write.
    pub(super) fn record_acknowledgement(&mut self, id: (u64, u64), ok: bool) {
        self.counters.writes += 1;
        self.checks.acknowledged.insert(id, ok);
    }

    /// Checks the graph invariants, and S11: the policy engine gives the same result without its
    /// cache.
    pub(super) fn check_graph(&mut self, cib: &Cib, input: &policy::Input, graph: &Graph) {
        let violation = graph::check(graph, cib.configuration());
        if let Some(violation) = violation.iter().find(|w| !w.rule.only_blocks()) {
            self.checks.record_violation(format!(
                "S9: a transition graph violates an invariant: {violation}"
            ));
        }
        if self.counters.plans.is_multiple_of(UNCACHED_RUN_EVERY)
            && policy::schedule(cib.root(), input).graph != *graph
        {
            self.checks.record_violation(
                "S11: the policy engine produces a different graph without its cache".into(),
            );
        }
    }

    /// S12: a healthy daemon stops its resources itself. The guard process may stop a resource only
    /// if the daemon is unhealthy, or if the resource started just as the node was isolated. In the
    /// second case, the resource may be missing from the local CIB.
    ///
    /// Two-node mode is an exception. A node keeps its resources running until it knows which node
    /// is dead, so it may learn too late that it must stop them.
    pub(super) fn check_guard_action(&mut self, n: usize, stops: &[String]) {
        let node = &self.nodes[n];
        let long = |since: u64| self.now >= since + HEALTHY_AFTER_MS;
        let is_healthy = node.up && node.healthy_since.is_some_and(long);
        let is_established = |rsc: &&String| {
            let started = self.checks.started.get(&(n, (*rsc).clone()));
            started.is_some_and(|since| long(*since))
        };
        let left = stops.iter().find(is_established);
        let in_time = self.now >= node.isolated_since + LEASE_TIMING.stop_deadline_ms * 4 / 5;
        let too_late = self.scenario.two_node && !in_time;
        let excused = self.checks.agents_failed || self.checks.agents_slow || too_late;
        if let (true, false, Some(rsc)) = (is_healthy, excused, left) {
            self.checks.record_violation(format!(
                "S12: the guard of h{} had to stop {rsc} at {}, although its daemon is healthy",
                n + 1,
                self.now
            ));
        }
    }
}

impl Checks {
    fn active_resources(&self, n: usize) -> Vec<String> {
        self.active
            .keys()
            .filter(|(_, m)| *m == n)
            .map(|(r, _)| r.clone())
            .collect()
    }
}

/// Maximum time to recover a lost node's resources in a large, otherwise healthy cluster.
const LARGE_RECOVERY_LIMIT_MS: u64 = 2_000;
/// Number of log entries after which old records are discarded.
const PRUNE_EVERY: usize = 512;
/// One in this many scheduler runs is repeated without the cache.
const UNCACHED_RUN_EVERY: u64 = 32;
/// How long after a start or pause a daemon is considered healthy. By then the daemon has obtained
/// its first lease or timed out waiting for one, and the previous daemon's lease has expired.
const HEALTHY_AFTER_MS: u64 = 2_000;
/// Allowance for latency, clock drift, the guard's silence timeout and the time that the guard
/// needs to stop resources.
const SLACK_MS: u64 = 1_000;
