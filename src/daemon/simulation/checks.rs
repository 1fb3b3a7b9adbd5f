//! Safety invariants, checked against the simulation's ground truth: what actually runs where,
//! which nodes have power, and which writes were acknowledged. The state machines are consulted
//! only to check whether the cluster has settled.

mod state;

use std::collections::BTreeSet;

pub(super) use self::state::Checks;
use super::node::{LEASE_TIMING, node_index};
use super::scenario::Profile;
use super::workload::{Fencing, ServiceKind};
use super::world::World;
use crate::cib::Cib;
use crate::coordinator::ownership;
use crate::graph::{self, Graph};
use crate::{executor, policy};

impl World {
    /// S9: a service starts only after its predecessors, and stops only after its successors. The
    /// check is skipped after a failure, because the cluster may not have detected it yet.
    pub(super) fn check_order(&mut self, n: usize, rsc: &str, task: &str) {
        let is_start = task == "start";
        if self.checks.agents_failed || !is_start && task != "stop" {
            return;
        }
        let (workload, checks) = (&self.workload, &self.checks);
        let in_group = workload.group.windows(2).map(|it| (&it[0], &it[1], true));
        let others = workload.orders.iter().map(|it| (&it.0, &it.1, false));
        let is_calm = checks.burst.is_undisturbed() && !checks.burst.has_used_maintenance;
        let violated = in_group.chain(others).find(|(first, then, is_local)| {
            let nodes = |rsc| checks.active_nodes(rsc);
            let is_starting = |m: &usize| {
                let mut runs = self.nodes[*m].daemon.runs.values();
                runs.any(|(id, task)| id.as_str() == *first && task == "start")
            };
            match is_start {
                true if is_calm && *then == rsc && nodes(first).iter().any(is_starting) => true,
                true if *is_local => *then == rsc && !nodes(first).contains(&n),
                true => *then == rsc && is_calm && nodes(first).is_empty(),
                false => *first == rsc && is_calm && !nodes(then).is_empty(),
            }
        });
        if let Some((first, then, _)) = violated {
            let violation = format!(
                "S9: {} begins {task} {rsc} at {}, against the order of {first} and {then}",
                self.nodes[n].name, self.now
            );
            self.checks.record_violation(violation);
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
    pub(super) fn check_may_begin(&mut self, n: usize, rsc: &str, task: &str) {
        let now = self.now;
        if let Some((of, until)) = self.checks.unproven_losses.get(rsc).copied()
            && of != n
            && task == "start"
            && now < until
            && self.workload.is_singleton(rsc)
            && !self.workload.is_independent_address(rsc)
        {
            self.checks.record_violation(format!(
                "S3: {rsc} is started on h{} at {now}, but it was active on h{}, whose loss is not proven",
                n + 1,
                of + 1
            ));
        }
        self.update_majority_contact(n);
        let node = &self.nodes[n];
        // With `freeze`, an isolated node recovers its own resources; with `demote`, its unpromoted
        // instances. A remote node has no lease.
        let may_recover = self.scenario.freeze
            || self.workload.no_quorum_policy == "demote"
                && self.workload.kind(rsc) == Some(ServiceKind::Promotable)
                && task == "start";
        if may_recover && node.daemon.machine.is_isolated() || node.is_remote() {
            return;
        }
        // The command may arrive before Raft learns of its term.
        let term = (node.view.term).max(self.command_term(n, rsc, task).unwrap_or(0));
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
        let alone = self.nodes[n].view.voters == [BTreeSet::from([self.nodes[n].id])];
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

    /// Starts the recovery timer for a node that is about to be lost. The timer measures how long
    /// the node's resources take to recover on other nodes.
    pub(super) fn start_recovery_timer(&mut self, n: usize) {
        let runs = self.checks.active_resources(n).into_iter();
        let single = runs.filter(|rsc| self.workload.is_singleton(rsc)).collect();
        self.checks.recovering = (self.now, single);
    }

    pub(super) fn record_recovered(&mut self, rsc: &str) {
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

    pub(super) fn record_power_loss(&mut self, n: usize) {
        let node = &self.nodes[n];
        let needs_device = matches!(
            self.workload.fencing,
            Fencing::Power { .. } | Fencing::Fabric
        );
        let until = match needs_device || node.is_remote() {
            true => u64::MAX,
            false => node.simulation_time(node.daemon.machine.lease_until()),
        };
        self.checks.burst.disturb(n);
        for rsc in self.checks.active_resources(n) {
            self.end_service(n, &rsc);
            if !self.checks.without_storage.contains(&n) {
                self.checks.unproven_losses.insert(rsc, (n, until));
            }
        }
    }

    /// Records that a device has fenced a node.
    pub(super) fn record_proven_loss(&mut self, n: usize) {
        self.checks.unproven_losses.retain(|_, (of, _)| *of != n);
    }

    /// Gives a node access to storage again, together with whatever still runs on it.
    pub(super) fn restore_storage_access(&mut self, n: usize) {
        self.checks.without_storage.remove(&n);
        for rsc in self.checks.active_resources(n) {
            self.check_active(&rsc);
        }
    }

    /// Records a daemon start. The node will be probed again. Resources that it ran earlier may
    /// therefore start elsewhere without proof that the node was lost.
    pub(super) fn record_daemon_start(&mut self, n: usize) {
        self.checks.unproven_losses.retain(|_, (of, _)| *of != n);
    }

    /// S1 and S2: a single-instance resource is active on at most one node, and at most one
    /// instance of a clone is promoted.
    pub(super) fn check_active(&mut self, rsc: &str) {
        let mut nodes = self.checks.active_nodes(rsc);
        nodes.retain(|n| !self.checks.without_storage.contains(n) && !self.is_gate_closed(*n, rsc));
        if self.workload.is_singleton(rsc) && nodes.len() > 1 {
            let on: Vec<_> = nodes.iter().map(|n| self.nodes[*n].name.as_str()).collect();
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
            // The fixed limits allow the group's two members to stop one after the other.
            let stop_ms = match (self.scenario.profile, self.scenario.fencing) {
                (Profile::QuickStops | Profile::SlowStops | Profile::Interruptions, false) => 4_200,
                (Profile::Mixed, false) => 8_200,
                _ => self.workload.total_stop_ms(),
            };
            let node = &self.nodes[n];
            let due = self
                .lease_expiry(node.majority_at)
                .max(node.guard.frozen_until);
            // A shutdown leaves a resource running after a failed stop, which blocks its recovery.
            let was_left_blocked = |rsc: &str| {
                let owner = ownership::find(&self.checks.log.newest.cib, &node.id.to_string(), rsc);
                owner.is_some_and(ownership::OwnershipEntry::stop_failed)
                    && !node.guard.resources().contains(rsc)
            };
            let must_stop = |rsc: &String| match self.workload.kind(rsc) {
                _ if was_left_blocked(rsc) => false,
                Some(ServiceKind::Unmanaged) => false,
                Some(ServiceKind::Promotable) => self.workload.no_quorum_policy != "demote",
                _ => true,
            };
            // In two-node mode, neither node stops resources until it is known which one is dead.
            if self.now > due + stop_ms + SLACK_MS
                && !self.scenario.freeze
                && !self.scenario.two_node
                && !node.is_remote()
                && !self.checks.burst.has_used_maintenance
                && let Some(rsc) = self.checks.active_resources(n).into_iter().find(must_stop)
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
    pub(super) fn update_majority_contact(&mut self, n: usize) {
        let node = &self.nodes[n];
        // In a joint configuration, the old voters' grants remain valid.
        let Some(voters) = node.view.voters.first() else {
            return;
        };
        if !node.is_running(self.now) {
            return;
        }
        let voters: Vec<usize> = voters.iter().copied().map(node_index).collect();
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

    /// Checks the graph invariants, and S11: the policy engine gives the same result without its
    /// cache.
    pub(super) fn check_graph(&mut self, cib: &Cib, input: &policy::Input, graph: &Graph) {
        let violation = graph::check(graph, cib.configuration());
        if let Some(violation) = violation.iter().find(|w| !w.rule.only_blocks()) {
            self.trace(format_args!("the policy's input is {}", cib.root()));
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
        let is_healthy =
            node.up && node.daemon.has_held_lease && node.healthy_since.is_some_and(long);
        let is_established = |rsc: &&String| {
            let started = self.checks.started.get(&(n, (*rsc).clone()));
            started.is_some_and(|since| long(*since))
        };
        let left = stops.iter().find(is_established);
        let in_time = self.now >= node.isolated_since + LEASE_TIMING.stop_deadline_ms * 4 / 5;
        let too_late = self.scenario.two_node && !in_time;
        let excused = self.checks.agents_failed
            || self.checks.agents_slow
            || self.checks.burst.has_used_maintenance
            || too_late;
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
/// One in this many scheduler runs is repeated without the cache.
const UNCACHED_RUN_EVERY: u64 = 32;
/// How long after a start or pause a daemon is considered healthy. By then the daemon has obtained
/// its first lease or timed out waiting for one, and the previous daemon's lease has expired.
const HEALTHY_AFTER_MS: u64 = 2_000;
/// Allowance for latency, clock drift, the guard's silence timeout and the time that the guard
/// needs to stop resources.
const SLACK_MS: u64 = 1_000;
