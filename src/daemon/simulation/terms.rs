//! Invariants on terms and incarnations: which node may lead and issue commands, and how long a
//! command stays valid. They are checked against the actual sequence of messages and actions.

mod state;

use std::collections::BTreeSet;

pub(super) use self::state::{IssuedCommand, TermHistory};
use super::node::{Standing, node_index};
use super::world::World;
use crate::cib::status::node_state::NodeState;
use crate::coordinator::{self, CommandAuthority};
use crate::executor;
use crate::fencer::DeviceRunRequest;
use crate::raft::simulated::term_of_vote;
use crate::terms::{NodeName, Term};

/// All nodes know the leader at most this long after the last network change.
const LEADER_KNOWN_WITHIN_MS: u64 = 1_500;
/// A connected majority elects a leader within this time.
const ELECTION_LIMIT_MS: u64 = 10_000;

impl World {
    /// Records the term of a vote that a node sends in a Raft request or response.
    pub(super) fn record_vote(&mut self, n: usize, message: &[u8], is_request: bool) {
        let voted = self.checks.terms.voted.entry(n).or_default();
        if *voted < self.nodes[n].view.term {
            *voted = (*voted).max(term_of_vote(message, is_request).unwrap_or(0));
        }
    }

    /// S7: a node that restarts, even after a power cut, knows every term in which it has voted.
    pub(super) fn check_term_after_restart(&mut self, n: usize, term: u64) {
        let (node, now) = (&self.nodes[n], self.now);
        let before = self.checks.terms.voted.get(&n).copied().unwrap_or(0);
        self.checks.terms.candidate_term = self.checks.terms.candidate_term.max(term);
        if term < before {
            self.checks.record_violation(format!(
                "S7: {} restarts in term {term} at {now}, after it voted in term {before}",
                node.name
            ));
        }
    }

    /// S7: a term has one leader. L1: a leader that a majority hears is not deposed.
    pub(super) fn check_leader(&mut self, n: usize) {
        let leadership = self.nodes[n].view.leadership;
        if leadership.leader != Some(self.nodes[n].id) {
            return;
        }
        let term = leadership.term.0;
        let terms = &mut self.checks.terms;
        let before = terms.leaders.range(..term).next_back();
        // A candidate that returns with a newer term deposes any leader.
        let before = before.filter(|(term, _)| **term >= terms.candidate_term);
        let before = before.map(|(_, leader)| *leader);
        let led_at = before.and_then(|before| terms.led_at.get(&before).copied());
        let new = !terms.leaders.contains_key(&term);
        let leader = *terms.leaders.entry(term).or_insert(n);
        terms.led_at.insert(n, self.now);
        if new {
            let known = self.nodes.iter().map(|it| it.view.term);
            terms.candidate_term = known.fold(terms.candidate_term, u64::max);
        }
        if leader != n {
            self.checks.record_violation(format!(
                "S7: h{} and h{} both lead in term {term}",
                leader + 1,
                n + 1
            ));
        } else if let (true, Some(before), Some(led_at)) = (new, before, led_at) {
            self.check_deposed((before, led_at), n, term);
        }
    }

    /// Checks that a healthy leader was not deposed. `before` is the previous leader, which may be
    /// the same node as the new leader `n`. `led_at` is the last time at which `before` was the
    /// leader.
    fn check_deposed(&mut self, (before, led_at): (usize, u64), n: usize, term: u64) {
        let now = self.now;
        // Whether a fault or pause ended (at `since`) so long before `led_at` that it cannot
        // explain the loss of leadership.
        let calm = |since: u64| since + LEADER_KNOWN_WITHIN_MS < led_at;
        let all_calm = self.faults.is_network_healthy(led_at)
            && !self.faults.slow_disk
            && calm(self.faults.changed_at.max(self.faults.stalled_until))
            && (self.nodes.iter()).all(|node| calm(node.paused_until));
        // In two-node mode, the leader continues in a new term without its peer.
        if all_calm
            && !self.may_hand_over(before)
            && !self.scenario.two_node
            && now < led_at + LEADER_KNOWN_WITHIN_MS
            && self.reaches_majority(before)
        {
            self.checks.record_violation(format!(
                "L1: h{} leads in term {term} at {now}, but the previous leader h{} was healthy",
                n + 1,
                before + 1
            ));
        }
    }

    /// Whether a leader has a reason to transfer leadership.
    fn may_hand_over(&self, n: usize) -> bool {
        self.nodes[n].daemon.shutdown.is_requested()
            || self.checks.agents_failed
            || self.operator.has_changed_voters
    }

    /// Whether a node can reach a majority of each voter set that any running member knows.
    pub(super) fn reaches_majority(&self, n: usize) -> bool {
        // Members reject a removed node, even while it is still a voter.
        let is_reached = |m: &usize| {
            self.nodes[*m].is_running(self.now)
                && self.nodes[*m].standing != Standing::Removed
                && (*m == n || self.can_reach(n, *m))
        };
        let members = self.surviving_members().filter(|it| it.up);
        let mut sets = members.flat_map(|it| &it.view.voters);
        !self.nodes[n].view.voters.is_empty()
            && sets.all(|voters| {
                let reached = voters.iter().copied().map(node_index).filter(is_reached);
                reached.count() > voters.len() / 2
            })
    }

    /// L1: if the running members are connected and have a majority, then a voter
    /// among them leads.
    pub(super) fn check_election(&mut self) {
        let is_running =
            |n: &usize| self.nodes[*n].standing == Standing::Member && self.nodes[*n].up;
        let running = || (0..self.nodes.len()).filter(is_running);
        let leads = |n: usize| {
            let node = &self.nodes[n];
            node.view.leadership.mine && node.view.voters.iter().any(|it| it.contains(&node.id))
        };
        let is_possible = || {
            !self.scenario.two_node
                && self.faults.is_network_healthy(self.now)
                && !self.faults.slow_disk
                && self.faults.stalled_until < self.now
                && self.faults.cuts.is_empty()
                && running().count() > 0
                && running().all(|n| self.reaches_majority(n))
        };
        if running().any(leads) || !is_possible() {
            self.checks.terms.leaderless_since = self.now;
        } else if self.now > self.checks.terms.leaderless_since + ELECTION_LIMIT_MS {
            let since = self.checks.terms.leaderless_since;
            self.checks.record_violation(format!(
                "L1: no voter has led since {since}, although a majority is connected"
            ));
        }
    }

    /// Records that a coordinator issued a command.
    pub(super) fn record_command_issued(&mut self, to: usize, command: &executor::Command) {
        if let executor::Command::Execute(operation) = command {
            let incarnation = self.nodes[to].incarnation;
            let name = operation.key.to_string();
            self.checks.terms.issued.insert(name, incarnation);
        }
    }

    /// Returns the non-recurring operation that an executor event requests, if any.
    pub(super) fn requested_operation(
        &self,
        n: usize,
        event: &executor::Event,
    ) -> Option<IssuedCommand> {
        let executor::Event::Command(command) = event else {
            return None;
        };
        let executor::Command::Execute(operation) = &**command else {
            return None;
        };
        let incarnation = self.checks.terms.issued.get(&operation.key.to_string())?;
        (operation.op.interval_ms == 0).then(|| IssuedCommand {
            operation: (
                n,
                operation.op.rsc.to_string(),
                operation.op.task.to_string(),
            ),
            term: operation.term.0,
            incarnation: *incarnation,
        })
    }

    /// Records that the executor accepted a command.
    pub(super) fn record_command_accepted(&mut self, issued_command: IssuedCommand) {
        let (term, incarnation) = (issued_command.term, issued_command.incarnation);
        // Of two commands for the same operation, keep the newer term and incarnation.
        let have = self.checks.terms.accepted.entry(issued_command.operation);
        let have = have.or_insert((term, incarnation));
        *have = (have.0.max(term), have.1.max(incarnation));
    }

    /// Returns the term of the command on which a node begins this operation.
    pub(super) fn command_term(&self, n: usize, rsc: &str, task: &str) -> Option<u64> {
        let key = (n, rsc.to_owned(), task.to_owned());
        self.checks.terms.accepted.get(&key).map(|(term, _)| *term)
    }

    /// S7 and S10: a node does not execute a command that comes from a deposed coordinator or that
    /// was issued for an earlier incarnation of the node.
    pub(super) fn check_command_is_current(&mut self, n: usize, rsc: &str, task: &str) {
        let key = (n, rsc.to_owned(), task.to_owned());
        let Some((term, incarnation)) = self.checks.terms.accepted.remove(&key) else {
            return;
        };
        let (newest, now) = (self.checks.terms.newest_start, self.now);
        // An isolated node executes commands that it issued itself, so their term may be old. A
        // remote node learns of a term only from the member that holds its connection.
        let node = &self.nodes[n];
        if term < newest && !node.daemon.machine.is_isolated() && !node.is_remote() {
            self.checks.record_violation(format!(
                "S7: h{} begins {task} {rsc} at {now} on a command from term {}, after a node did so in term {newest}",
                n + 1,
                term
            ));
        }
        if incarnation < self.nodes[n].incarnation && !self.nodes[n].is_remote() {
            self.checks.record_violation(format!(
                "S10: h{} begins {task} {rsc} at {now}, on a command for its earlier incarnation",
                n + 1
            ));
        }
    }

    /// Records that a coordinator sent a fencing request.
    pub(super) fn record_fencing_request(&mut self, term: Term, target: &NodeName) {
        if let Some(victim) = self.nodes.iter().position(|m| m.name == *target) {
            let newest = self.checks.terms.fencing.entry(victim).or_default();
            *newest = (*newest).max(term.0);
        }
    }

    /// Records that a node has received a request to run a fence device. Its Raft may not know the
    /// request's term yet.
    pub(super) fn record_delegation(&mut self, n: usize, request: &DeviceRunRequest) {
        if let Some(victim) = self.nodes.iter().position(|m| m.name == request.target) {
            let term = request.term.map_or(0, |term| term.0);
            self.checks.terms.delegated.insert((n, victim), term);
        }
    }

    /// Records a fencing decision. S4: once a coordinator has been notified that a node is dead, it
    /// does not fence that node again unless the node has restarted.
    pub(super) fn record_fencing_decision(&mut self, n: usize, target: &NodeName) {
        let Some(victim) = self.nodes.iter().position(|m| m.name == *target) else {
            return;
        };
        if self.nodes[victim].is_remote() {
            self.track_unhosted_remote(n, victim);
        }
        let recorded = self.recorded_incarnation(n, victim);
        (self.checks.terms.fencing_requested).insert((n, victim), recorded);
        let reported = self.checks.terms.reported_dead.get(&(n, victim)).copied();
        if reported == Some(self.nodes[victim].incarnation)
            && !self.nodes[victim].powered
            && !self.is_connection_host_unfenced(n, target)
        {
            self.checks.record_violation(format!(
                "S4: h{} requested fencing of {target} at {}, which it already knew to be dead",
                n + 1,
                self.now
            ));
        }
    }

    /// Whether the CIB of node `n` has a remote node's connection on a member that is lost or must
    /// be fenced for a failure. Every plan then fences both, even if the remote node has just been
    /// fenced.
    fn is_connection_host_unfenced(&self, n: usize, remote: &NodeName) -> bool {
        let cib = self.nodes[n].cib();
        let facts = crate::policy::facts::read(cib.root(), &crate::clock::input_at(self.wall_s(n)));
        let is_unclean = |name: &str| {
            facts
                .node_by_name(name)
                .is_some_and(|it| facts.nodes[it].unclean)
        };
        let states = cib.status().into_iter();
        let states = states.flat_map(|status| status.children_named("node_state"));
        let mut lost = states.filter(|state| {
            !NodeState::read(state).is_active() || state.get("uname").is_some_and(is_unclean)
        });
        lost.any(|state| {
            let mut history = state.descendants().filter(|it| it.is("lrm_resource"));
            history.any(|it| it.id() == Some(remote.as_str()))
        })
    }

    /// Returns the incarnation of `victim` in the CIB of node `n`.
    fn recorded_incarnation(&self, n: usize, victim: usize) -> Option<String> {
        let state = coordinator::state_of(self.nodes[n].cib(), self.nodes[victim].id)?;
        state.get("incarnation").map(str::to_owned)
    }

    /// Records that a coordinator's fencing has failed, so that it must try again.
    pub(super) fn record_fencing_failure(&mut self, n: usize, target: &NodeName) {
        if let Some(victim) = self.nodes.iter().position(|m| m.name == *target) {
            self.checks.terms.reported_dead.remove(&(n, victim));
        }
    }

    /// Records that a coordinator was correctly notified of a node's death. Fencing requests made
    /// under an earlier `CommandAuthority`, or before the CIB recorded a join, do not count.
    pub(super) fn record_death_notice(&mut self, n: usize, target: &NodeName) {
        let leads = matches!(
            self.nodes[n].daemon.machine.authority(),
            CommandAuthority::Leader(_)
        );
        let fencing_requested = &self.checks.terms.fencing_requested;
        if let Some(victim) = self.nodes.iter().position(|m| m.name == *target)
            && !self.nodes[victim].powered
            && leads
            && fencing_requested.get(&(n, victim)) == Some(&self.recorded_incarnation(n, victim))
        {
            let incarnation = self.nodes[victim].incarnation;
            self.checks
                .terms
                .reported_dead
                .insert((n, victim), incarnation);
        }
    }

    /// Clears the deaths and incarnations recorded for a coordinator. Called when its
    /// `CommandAuthority` changes, because the coordinator then forgets this information too.
    pub(super) fn clear_death_notices(&mut self, n: usize) {
        self.checks.terms.reported_alive.retain(|(m, _), _| *m != n);
        self.checks.terms.reported_dead.retain(|(m, _), _| *m != n);
        self.checks
            .terms
            .fencing_requested
            .retain(|(m, _), _| *m != n);
    }

    /// Records that a coordinator was notified that a node is alive. A newly reported incarnation
    /// may already be dead, because its messages can arrive after its death.
    pub(super) fn record_incarnation(&mut self, n: usize, from: usize, incarnation: u64) {
        let terms = &mut self.checks.terms;
        if terms.reported_alive.insert((n, from), incarnation) != Some(incarnation) {
            terms.reported_dead.remove(&(n, from));
            // It is unknown whether the fencing in progress hits the new incarnation.
            terms.fencing_requested.remove(&(n, from));
        }
    }

    /// S7: in two-node mode, both nodes are never the sole voter at once.
    pub(super) fn check_single_sole_voter(&mut self, n: usize) {
        let is_sole = |n: usize| {
            let node = &self.nodes[n];
            node.up && node.view.voters == [BTreeSet::from([node.id])]
        };
        if self.scenario.two_node && is_sole(n) && is_sole(1 - n) {
            let violation = format!("S7: both nodes are the sole voter at {}", self.now);
            self.checks.record_violation(violation);
        }
    }

    /// S4: a fence device acts only for the current coordinator.
    pub(super) fn check_fencing_attempt(&mut self, n: usize, victim: usize) {
        if self.scenario.two_node {
            // In two-node mode, fencing is authorized by earlier contact with the peer, not by a
            // term; see `check_single_sole_voter`.
            return;
        }
        // An operator's request has no term.
        if (self.operator.fencing.values()).any(|(target, _)| *target == victim) {
            return;
        }
        let newest = self.checks.terms.newest_start;
        let delegated_term = self.checks.terms.delegated.get(&(n, victim)).copied();
        let known_term = self.nodes[n].view.term.max(delegated_term.unwrap_or(0));
        let requested_term = self.checks.terms.fencing.get(&victim).copied();
        let term = known_term.min(requested_term.unwrap_or(0));
        if term < newest {
            self.checks.record_violation(format!(
                "S4: h{} fences h{} at {} in term {term}, after a resource was started in term {newest}",
                n + 1,
                victim + 1,
                self.now
            ));
        }
    }
}
