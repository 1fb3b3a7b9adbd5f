//! Bundle assignment: places the containers like clone instances, then the other parts of each
//! replica. rules/placement §15

use super::super::causes::Cause;
use super::super::constraints::Colocation;
use super::super::{NodeIdx, RscIdx};
use super::Assigner;
use crate::terms::{Role, Score};

impl Assigner<'_> {
    /// Assigns a bundle. There is deliberately no guard against assigning a bundle twice: the
    /// conformance cases show that Pacemaker also repeats the assignment and prints the bundle's
    /// score lines again. rules/placement §15.5
    pub(super) fn assign_bundle(&mut self, rsc: RscIdx, prefer: Option<NodeIdx>, is_final: bool) {
        let Some(bundle) = self.facts.rscs[rsc].bundle() else {
            return;
        };
        self.placement.now.rscs[rsc].assigning = true;
        self.print_scores("pcmk__bundle_assign", rsc);
        let mut containers: Vec<RscIdx> = bundle
            .replicas
            .iter()
            .map(|replica| replica.container)
            .collect();
        self.sort_instances(rsc, &mut containers);
        let max = u32::try_from(bundle.replicas.len()).unwrap_or(u32::MAX);
        self.assign_instances(rsc, &containers, max, bundle.per_host);
        for replica in &bundle.replicas {
            if let Some(ip) = replica.ip {
                self.assign(ip, prefer, is_final);
            }
            if let Some(connection) = replica.connection {
                self.colocate_with_host_connection(connection, replica.container);
                self.assign(connection, prefer, is_final);
            }
            if let (Some(child), Some(node), Some(clone)) =
                (replica.child, replica.node, bundle.clone)
            {
                self.restrict_to_replica_node(child, node);
                let was = std::mem::replace(&mut self.placement.now.rscs[clone].assigning, true);
                self.assign(child, Some(node), is_final);
                self.placement.now.rscs[clone].assigning = was;
            }
        }
        if let Some(clone) = bundle.clone {
            let mut banned = Vec::new();
            for (node, entry) in self.placement.allowed[clone].iter_mut() {
                let own = bundle
                    .replicas
                    .iter()
                    .any(|replica| replica.node == Some(node));
                entry.score = if own {
                    Score::ZERO
                } else {
                    banned.push(node);
                    Score::MINUS_INFINITY
                };
            }
            for node in banned {
                let cause = Cause::Implied("it runs in the bundle's containers only");
                self.record_contribution(clone, Some(node), Score::MINUS_INFINITY, &cause);
            }
            self.assign(clone, prefer, is_final);
        }
        self.placement.now.rscs[rsc].assigning = false;
        self.placement.now.rscs[rsc].unassigned = false;
    }

    /// If a container is assigned to a remote node, colocates the container's connection resource
    /// with the remote node's connection resource. rules/placement §15.2 step 3b
    fn colocate_with_host_connection(&mut self, connection: RscIdx, container: RscIdx) {
        let Some(host) = self.placement.now.rscs[container].assigned else {
            return;
        };
        let Some(primary) = self.facts.nodes[host].connection else {
            return;
        };
        let col = self.placement.colocations.push(Colocation {
            id: "#replica-remote-with-host-remote".into(),
            dependent: connection,
            primary,
            score: Score::INFINITY,
            node_attribute: "#uname".into(),
            dependent_role: Role::Unknown,
            primary_role: Role::Unknown,
            influence: true,
            explicit: false,
        });
        self.placement.this_with[connection].insert(0, col);
        self.placement.with_this[primary].insert(0, col);
    }

    fn restrict_to_replica_node(&mut self, child: RscIdx, own: NodeIdx) {
        let threshold_reached = self.threshold_reached(child, own);
        let mut banned = Vec::new();
        for (node, entry) in self.placement.allowed[child].iter_mut() {
            if node != own {
                entry.score = Score::MINUS_INFINITY;
                banned.push(node);
            } else if !threshold_reached {
                entry.score = Score::INFINITY;
            }
        }
        for node in banned {
            self.record_contribution(
                child,
                Some(node),
                Score::MINUS_INFINITY,
                &Cause::Implied("it runs in its own container only"),
            );
        }
    }
}
