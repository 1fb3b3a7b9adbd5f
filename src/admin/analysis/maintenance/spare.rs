//! Whether the cluster can do without a node.

use super::survey::{Survey, active_on};
use crate::analysis::readiness::shutdown_risk_of;
use crate::ops::replicas::lagging_nodes;
use crate::policy::RscIdx;
use crate::policy::facts::NodeKind;

impl Survey<'_> {
    /// Returns why the node cannot be drained and rebooted now.
    pub(super) fn obstacle(&self, node: &str) -> Option<String> {
        (self.shutdown_obstacle(node))
            .or_else(|| self.replica_obstacle(node))
            .or_else(|| self.drain_obstacle(node))
    }

    /// Returns why the node must not shut down: quorum or a service would not survive that.
    pub fn shutdown_obstacle(&self, node: &str) -> Option<String> {
        let now = (self.cluster.more.two_node.as_ref()).and_then(|it| it.now.as_ref());
        if now.is_some_and(|it| it.phase != systole_protocol::two_node::Phase::Together) {
            return Some("the two nodes do not both vote yet".into());
        }
        match shutdown_risk_of(self.cib, self.cluster, node) {
            Ok(risk) => risk.map(|it| it.text),
            Err(failure) => Some(failure.message),
        }
    }

    fn replica_obstacle(&self, node: &str) -> Option<String> {
        let impaired = self.services.values().find_map(|service| {
            let (other, _) = service.impaired_on.iter().find(|it| it.0 != node)?;
            Some(format!("{} is impaired on {other}", service.id))
        });
        let mut tops = self.facts.top.iter();
        impaired.or_else(|| tops.find_map(|top| self.missing_replica(*top, node)))
    }

    fn missing_replica(&self, top: RscIdx, node: &str) -> Option<String> {
        let (facts, clone) = (&self.facts, &self.facts.rscs[top]);
        let instances = || facts.leaves(top).into_iter().map(|it| &facts.rscs[it]);
        if !clone.flags.promotable || instances().all(|it| it.active.is_empty()) {
            return None;
        }
        let id = &clone.xml_id;
        let lagging = lagging_nodes(facts, top).into_iter();
        if let Some(other) = lagging
            .map(|it| &facts.nodes[it].name)
            .find(|it| **it != node)
        {
            return Some(format!("the replica of {id} on {other} has not caught up"));
        }
        // The operator does not count on a node in standby.
        let (_, absent) = facts.nodes.enumerate().find(|(at, it)| {
            facts.node_kind(*at) == NodeKind::Cluster && !it.online && !it.standby
        })?;
        (instances().any(|it| it.active.is_empty() && !it.flags.removed)).then(|| {
            format!(
                "{id} lacks its replica on {}, which is offline",
                absent.name
            )
        })
    }

    fn drain_obstacle(&self, node: &str) -> Option<String> {
        let run = match self.simulate_drain(self.cib, node, &[]) {
            Ok(run) => run,
            Err(why) => return Some(format!("failed to simulate the drain: {why}")),
        };
        let left = active_on(&run.last.facts, node);
        Some(format!(
            "{} would stay on {node} in standby; is it unmanaged?",
            left.first()?
        ))
    }
}
