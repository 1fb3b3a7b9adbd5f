//! Checks whether the cluster has settled, and checks the invariants of a settled cluster.

use std::collections::BTreeSet;

use super::requests::{COUNTER_PROPERTY, is_counter_increment};
use super::world::World;
use crate::coordinator::CommandAuthority;
use crate::policy;
use crate::raft::two_node::Phase;

impl World {
    /// Returns all nodes except a permanently lost one.
    pub(super) fn surviving_nodes(&self) -> impl Iterator<Item = &super::node::Node> {
        let surviving = self
            .nodes
            .iter()
            .enumerate()
            .filter(|(n, _)| !self.is_permanently_lost(*n));
        surviving.map(|(_, node)| node)
    }

    /// Returns why the cluster has not settled, or `None` if it has.
    pub(super) fn unsettled_reason(&self) -> Option<String> {
        let leaders: Vec<_> = (0..self.nodes.len())
            .filter(|n| {
                self.nodes[*n].up
                    && matches!(
                        self.nodes[*n].machine.authority(),
                        CommandAuthority::Leader(_)
                    )
            })
            .collect();
        let [leader] = leaders[..] else {
            return Some(format!("L1: there are {} coordinators", leaders.len()));
        };
        for node in self.surviving_nodes() {
            if !node.up || node.machine.held() != Some(true) {
                return Some(format!("L1: {} holds no lease", node.name));
            }
            let phase = node.two_node.as_ref().map(|two| two.phase());
            let expected = match self.lost_node {
                Some(_) => Phase::Alone,
                None => Phase::Together,
            };
            if phase.is_some_and(|phase| phase != expected) {
                return Some(format!("L1: {} is {phase:?}, not {expected:?}", node.name));
            }
        }
        if !self.operator_changes_reverted(leader) {
            return Some("L4: the operator's changes have not been reverted".into());
        }
        if self.nodes[leader].coordinator.status().busy {
            let flight = self.nodes[leader].coordinator.status().in_flight;
            return Some(format!(
                "L2: {} still has actions in progress: {flight:?}",
                self.nodes[leader].name
            ));
        }
        for rsc in self.scenario.singletons() {
            let on = self.checks.active_nodes(&rsc).len();
            if on != 1 {
                return Some(format!("L2: {rsc} is active {on} times"));
            }
        }
        if self.scenario.stateful {
            let on: Vec<_> = self
                .checks
                .active
                .iter()
                .filter(|((r, _), _)| r == "db")
                .collect();
            let promoted = on.iter().filter(|(_, p)| **p).count();
            let hosts = self.scenario.host_count();
            let hosts = self
                .surviving_nodes()
                .filter(|node| node.id.0 <= hosts)
                .count();
            if on.len() != hosts || promoted != 1 {
                return Some(format!(
                    "L2: db is active {} times, promoted {promoted} times",
                    on.len()
                ));
            }
        }
        None
    }

    /// Checks the settled cluster: no acknowledged write is lost (S5), all nodes have the same CIB
    /// (S6), and no actions remain (L2).
    pub(super) fn check_final_state(&mut self) -> Option<String> {
        let any = self.surviving_nodes().next()?;
        let longest = self.surviving_nodes().map(|n| n.applied).max()?;
        if let Some(node) = self.surviving_nodes().find(|n| n.applied != longest) {
            return Some(format!(
                "L2: {} has applied fewer log entries than other nodes",
                node.name
            ));
        }
        for node in self.surviving_nodes() {
            if let Some((id, _)) = node.open.iter().next() {
                return Some(format!(
                    "L4: {} is still waiting for the result of write {id:?}",
                    node.name
                ));
            }
            if !node.deliveries.is_empty() || !node.unwritten.is_empty() {
                return Some(format!(
                    "L5: {} still has undelivered commands or unwritten reports",
                    node.name
                ));
            }
        }
        for node in self.surviving_nodes() {
            let log = node.raft.log.iter().filter_map(|e| e.write.as_ref());
            let logged: BTreeSet<_> = log.map(|write| (write.client, write.seq)).collect();
            if let Some(lost) = self
                .checks
                .acknowledged
                .keys()
                .find(|id| !logged.contains(id))
            {
                return Some(format!(
                    "S5: {} has lost the acknowledged write {lost:?}",
                    node.name
                ));
            }
        }
        if let Some(violation) = self.unrecorded_boot() {
            return Some(violation);
        }
        let log = any.raft.log.iter();
        let counted: BTreeSet<_> = log
            .filter_map(|entry| entry.write.as_ref())
            .filter(|write| is_counter_increment(&write.command))
            .map(|write| (write.client, write.seq))
            .collect();
        let root = any.state.root();
        let value = root
            .descendants()
            .find(|e| e.id() == Some(COUNTER_PROPERTY));
        let value = value.and_then(|pair| pair.get("value")).unwrap_or("0");
        if value != counted.len().to_string() {
            return Some(format!(
                "S5: the log has {} increments, but the counter is {value}",
                counted.len()
            ));
        }
        let digest = any.state.digest();
        if let Some(node) = self.surviving_nodes().find(|n| n.state.digest() != digest) {
            return Some(format!(
                "S6: {} has a different final CIB than other nodes",
                node.name
            ));
        }
        let input = policy::Input {
            causes: false,
            ..policy::Input::at(self.wall_s())
        };
        let (one, two) = (
            policy::schedule(any.state.root(), &input),
            policy::schedule(any.state.root(), &input),
        );
        if one.graph != two.graph {
            return Some(
                "S11: the policy engine produces different graphs for the same input".into(),
            );
        }
        if !one.graph.is_empty() {
            let actions = one.graph.synapses.iter().map(|s| s.action.describe());
            let actions: Vec<String> = actions.collect();
            return Some(format!(
                "L2: the cluster has settled, but the policy engine still schedules {}",
                actions.join(", ")
            ));
        }
        None
    }
}
