//! Checks whether the cluster has settled, and checks the invariants of a settled cluster.

use super::node::{Node, Standing};
use super::scenario::Profile;
use super::workload::ServiceKind;
use super::world::World;
use crate::coordinator::{self, CommandAuthority};
use crate::graph::Action;
use crate::policy;
use crate::raft::two_node::Phase;

impl World {
    /// Returns the indexes of the members and the remote node, except a permanently lost one.
    fn survivors(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len())
            .filter(|n| !self.is_permanently_lost(*n) && self.nodes[*n].standing != Standing::Spare)
    }

    /// Returns all members except a permanently lost one.
    pub(super) fn surviving_members(&self) -> impl Iterator<Item = &Node> {
        let survivors = self.survivors().map(|n| &self.nodes[n]);
        survivors.filter(|node| !node.is_remote())
    }

    /// Returns why the cluster has not settled, or `None` if it has.
    pub(super) fn unsettled_reason(&self) -> Option<String> {
        let leaders: Vec<_> = (0..self.nodes.len())
            .filter(|n| {
                self.nodes[*n].up
                    && matches!(
                        self.nodes[*n].daemon.machine.authority(),
                        CommandAuthority::Leader(_)
                    )
            })
            .collect();
        let [leader] = leaders[..] else {
            return Some(format!("L1: there are {} coordinators", leaders.len()));
        };
        for node in self.surviving_members() {
            if !node.up || node.daemon.machine.held() != Some(true) {
                return Some(format!("L1: {} holds no lease", node.name));
            }
            if node.daemon.shutdown.is_requested() {
                return Some(format!("L1: {} has not exited", node.name));
            }
            let phase = node.view.two_node;
            let expected = match self.lost_node {
                Some(_) if self.scenario.two_node => Phase::Alone,
                _ => Phase::Together,
            };
            if phase.is_some_and(|phase| phase != expected) {
                return Some(format!("L1: {} is {phase:?}, not {expected:?}", node.name));
            }
        }
        if let Some(task) = self.unfinished_operator_task(leader) {
            return Some(format!("L4: the operator's {task:?} has not taken effect"));
        }
        if let Some(reason) = self.unsettled_voters(leader) {
            return Some(reason);
        }
        let has_neighbours = self.scenario.profile == Profile::Neighbours;
        if self.nodes[leader].daemon.coordinator.status().busy && !has_neighbours {
            let flight = self.nodes[leader].daemon.coordinator.status().in_flight;
            return Some(format!(
                "L2: {} still has actions in progress: {flight:?}",
                self.nodes[leader].name
            ));
        }
        if let Some(n) = (self.survivors()).find(|n| self.checks.without_storage.contains(n)) {
            return Some(format!("L2: h{} has not been unfenced", n + 1));
        }
        let hosts = self.survivors().filter(|n| self.runs_resources(*n)).count();
        self.workload.services.iter().find_map(|(rsc, service)| {
            let nodes = self.checks.active_nodes(rsc);
            let is_promoted = |n: &&usize| self.checks.active[&(rsc.clone(), **n)];
            let (active, promoted) = (nodes.len(), nodes.iter().filter(is_promoted).count());
            let expected = match service.kind {
                ServiceKind::Single | ServiceKind::Address => (1, 0),
                ServiceKind::Clone => (hosts, 0),
                // A failed start excludes its node for as long as another instance serves.
                ServiceKind::Promotable if has_neighbours => (active, 1),
                ServiceKind::Promotable => (hosts, 1),
                ServiceKind::Unmanaged => return None,
            };
            ((active, promoted) != expected)
                .then(|| format!("L2: {rsc} is active {active} times, promoted {promoted} times"))
        })
    }

    /// S20: once the cluster has settled, the CIB records the current boot ID of every node.
    fn unrecorded_boot(&self) -> Option<String> {
        let node = self.surviving_members().find(|node| {
            let state = coordinator::state_of(node.cib(), node.id);
            let is_outdated = |it: &crate::xml::Element| {
                it.get(coordinator::BOOT_ID_ATTRIBUTE) != Some(&node.boot.to_string())
            };
            let is_host = self.runs_resources(super::node::node_index(node.id));
            is_host && state.is_some_and(is_outdated)
        })?;
        Some(format!(
            "S20: the current boot ID of {} is not recorded",
            node.name
        ))
    }

    /// Checks the settled cluster: no acknowledged write is lost (S5), all nodes have the same CIB
    /// (S6), and no actions remain (L2).
    pub(super) fn check_final_state(&mut self) -> Option<String> {
        let any = self.surviving_members().next()?;
        if let Some(violation) = self.lost_write() {
            return Some(violation);
        }
        if self.scenario.profile == Profile::Neighbours {
            return None;
        }
        for node in self.surviving_members() {
            if let Some((id, _)) = node.daemon.open.iter().next() {
                return Some(format!(
                    "L4: {} is still waiting for the result of write {id:?}",
                    node.name
                ));
            }
            if !node.daemon.deliveries.is_empty() || !node.daemon.unwritten.is_empty() {
                return Some(format!(
                    "L5: {} still has undelivered commands or unwritten reports",
                    node.name
                ));
            }
        }
        if let Some(violation) = self.unrecorded_boot() {
            return Some(violation);
        }
        let leader = self
            .survivors()
            .find(|n| self.nodes[*n].view.leadership.mine)
            .unwrap_or(0);
        let input = policy::Input {
            causes: false,
            ..policy::Input::at(self.wall_s(leader))
        };
        let (one, two) = (
            policy::schedule(any.cib().root(), &input),
            policy::schedule(any.cib().root(), &input),
        );
        if one.graph != two.graph {
            return Some(
                "S11: the policy engine produces different graphs for the same input".into(),
            );
        }
        // As in Pacemaker, an expired failure of an unmanaged resource stays in its history, and
        // each plan schedules the monitor again.
        let is_rescheduled = |action: &Action| {
            let rsc = action.rsc.as_ref().map_or("", |rsc| rsc.id.as_str());
            let failure = format!("{rsc}_last_failure_0");
            let mut history = any.cib().root().descendants();
            self.workload.kind(rsc) == Some(ServiceKind::Unmanaged)
                && action.interval_ms() > 0
                && history.any(|it| it.id() == Some(&failure) && it.get("interval") != Some("0"))
        };
        let actions = one.graph.actions().filter(|it| !is_rescheduled(it));
        let actions: Vec<String> = actions.map(Action::describe).collect();
        if !actions.is_empty() {
            return Some(format!(
                "L2: the cluster has settled, but the policy engine still schedules {}",
                actions.join(", ")
            ));
        }
        None
    }
}
