//! Probes for resources whose state on a node is not known from history. rules/actions §7.1

use super::super::causes::Cause;
use super::super::facts::{Facts, Replica, ResourceKind};
use super::super::{Discovery, NodeIdx, NodeSet, RscIdx};
use super::plan::{ActIdx, ActionFlags, ActionKey, EdgeKinds, ExpectedResult, OrderingSide, Task};
use super::{ActionScheduler, fencing};
use crate::terms::Role;

/// Whether the state of the resource or any descendant is known on the node.
fn is_known(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> bool {
    let mut inside = facts.rscs[rsc].children.iter();
    facts.known[rsc].contains(node) || inside.any(|child| is_known(facts, *child, node))
}

/// Returns the nodes on which the resource needs no probe. Computed only for primitives and groups,
/// where it is cheap.
fn nodes_with_known_state(facts: &Facts, rsc: RscIdx) -> NodeSet {
    match facts.rscs[rsc].kind {
        ResourceKind::Primitive => facts.known[rsc].clone(),
        ResourceKind::Group(_) => {
            let mut members = facts.rscs[rsc].children.iter();
            let first = members.next().map(|member| facts.known[*member].clone());
            members.fold(first.unwrap_or_default(), |mut all, member| {
                all.intersect_with(&facts.known[*member]);
                all
            })
        }
        ResourceKind::Clone(_) | ResourceKind::Bundle(_) => NodeSet::default(),
    }
}

impl ActionScheduler<'_> {
    /// Schedules probes on all nodes or, if startup probes are disabled, only on nodes that
    /// rejoined.
    pub(super) fn schedule_probes(&mut self) {
        let facts = self.facts;
        let all = facts.options.enable_startup_probes;
        if !all && !facts.nodes.iter().any(|node| node.probe_all) {
            return;
        }
        let order = self.placement.order.iter();
        let probed: Vec<(RscIdx, NodeSet)> = order
            .map(|rsc| (*rsc, nodes_with_known_state(facts, *rsc)))
            .collect();
        for node in &facts.node_order {
            let node = *node;
            if !all && !facts.nodes[node].probe_all {
                continue;
            }
            let now = &self.plan.now.nodes[node];
            if !now.online {
                // A fenced remote node need not be fenced again. It runs nothing until a connection
                // to it succeeds, and a successful connection clears `node_fenced`.
                if self.is_remote(node)
                    && !facts.nodes[node].fenced
                    && let Some(connection) = facts.nodes[node].connection
                    && self.connection_state(connection) == super::remote::ConnectionState::Failed
                {
                    fencing::request_fencing(
                        &mut self.plan,
                        facts,
                        node,
                        "the connection is unrecoverable",
                        false,
                        || Cause::Recovery { rsc: connection },
                    );
                }
                continue;
            }
            if now.unclean || !facts.nodes[node].probes_allowed {
                continue;
            }
            for (rsc, known) in &probed {
                if !known.contains(node) {
                    self.probe(*rsc, node);
                }
            }
        }
    }

    /// Probes a resource of any kind on a node. Returns whether there was anything to probe.
    fn probe(&mut self, rsc: RscIdx, node: NodeIdx) -> bool {
        let facts = self.facts;
        match &facts.rscs[rsc].kind {
            ResourceKind::Primitive => self.probe_primitive(rsc, node).is_some(),
            ResourceKind::Group(_) => {
                let fact = &facts.rscs[rsc];
                let mut any = false;
                for member in &fact.children {
                    any |= self.probe(*member, node);
                }
                any
            }
            ResourceKind::Clone(_) => self.probe_clone(rsc, node),
            ResourceKind::Bundle(bundle) => {
                for replica in &bundle.replicas {
                    self.probe_replica(replica, &bundle.replicas, bundle.per_host, node);
                }
                true
            }
        }
    }

    fn probe_clone(&mut self, clone: RscIdx, node: NodeIdx) -> bool {
        let facts = self.facts;
        if self.plan.now.rscs[clone].exclusive_discovery {
            let listed = self.placement.allowed[clone].get(node);
            if listed.is_none_or(|entry| entry.discovery != Discovery::Exclusive) {
                self.plan.unlisted.push((clone, node));
                return false;
            }
        }
        self.plan.now.rscs[clone]
            .children
            .sort_by_key(|rsc| facts.rscs[*rsc].instance);
        let instances = self.plan.now.rscs[clone].children.clone();
        if facts.rscs[clone].flags.unique {
            let mut any = false;
            for instance in instances {
                any |= self.probe(instance, node);
            }
            return any;
        }
        let chosen = instances
            .iter()
            .find(|rsc| is_known(facts, **rsc, node))
            .or_else(|| {
                instances
                    .iter()
                    .find(|rsc| self.plan.now.single_assigned(**rsc) == Some(node))
            })
            .or(instances.first());
        chosen.copied().is_some_and(|rsc| self.probe(rsc, node))
    }

    fn probe_replica(&mut self, replica: &Replica, all: &[Replica], per_host: u32, node: NodeIdx) {
        if let Some(ip) = replica.ip {
            self.probe_primitive(ip, node);
        }
        if let Some(child) = replica.child
            && replica.node == Some(node)
        {
            self.probe_primitive(child, node);
        }
        if self.probe_primitive(replica.container, node).is_some() && per_host == 1 {
            // If only one replica is allowed per host, no other replica may start on a host where
            // the probe finds this container running. The starts of the other replicas therefore
            // wait for this probe.
            for other in all
                .iter()
                .filter(|other| other.container != replica.container)
            {
                let first =
                    OrderingSide::key(replica.container, ActionKey::non_recurring(Task::MONITOR));
                self.order(
                    first,
                    OrderingSide::task(other.container, Task::START),
                    EdgeKinds::ORD | EdgeKinds::SAME_NODE,
                );
            }
        }
        if let Some(connection) = replica.connection
            && let Some(probe) = self.probe_primitive(connection, node)
        {
            self.order(
                OrderingSide::task(replica.container, Task::START),
                OrderingSide::action(probe),
                EdgeKinds::NESTED_PROBE,
            );
        }
    }

    fn probe_primitive(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<ActIdx> {
        let facts = self.facts;
        if facts.known[rsc].contains(node) {
            return None;
        }
        let fact = &facts.rscs[rsc];
        let guest = facts.is_guest(node);
        if facts.nodes[node].pacemaker_remote
            && (fact.flags.fence_device
                || (guest
                    && fact
                        .launched
                        .iter()
                        .any(|launched| facts.rscs[*launched].flags.connection))
                || fact.flags.connection)
        {
            return None;
        }
        if (fact.launcher.is_some() && !fact.flags.connection) || fact.flags.removed {
            return None;
        }
        let top = facts.top_of(rsc);
        let entry = self.placement.allowed[rsc].get(node);
        let exclusive = self.plan.now.rscs[rsc].exclusive_discovery
            || self.plan.now.rscs[top].exclusive_discovery;
        if exclusive && entry.is_none_or(|entry| entry.discovery != Discovery::Exclusive) {
            return None;
        }
        if entry.map_or(facts.nodes[node].discovery, |entry| entry.discovery) == Discovery::Never {
            return None;
        }
        if guest && self.order_if_guest_down(rsc, node, top) {
            return None;
        }
        let probe = self.find_or_create_action(rsc, Task::MONITOR, Some(node), false);
        // Unmanaged resources are probed too, since a probe changes nothing.
        self.plan.get_mut(probe).flags.clear(ActionFlags::OPTIONAL);
        self.plan.record_required(probe, || Cause::Unknown);
        fencing::order_after_unfencing(&mut self.plan, facts, rsc, node, probe, EdgeKinds::ORD);
        let active = fact.active.contains(&node);
        let expected = if !active {
            Some(ExpectedResult::NotRunning)
        } else if self.plan.now.rscs[rsc].orig_role == Role::Promoted {
            Some(ExpectedResult::Promoted)
        } else {
            None
        };
        if let Some(expected) = expected {
            self.plan.get_mut(probe).expect(expected);
        }
        let start_target = if matches!(facts.rscs[top].kind, ResourceKind::Clone(_)) {
            top
        } else {
            rsc
        };
        let mut kinds = EdgeKinds::ORD;
        if !self.plan.get(probe).runnable() && facts.rscs[start_target].active.is_empty() {
            kinds |= EdgeKinds::FIRST_GATES;
        }
        self.order(
            OrderingSide::action(probe),
            OrderingSide::task(start_target, Task::START),
            kinds,
        );
        self.order(
            OrderingSide::action(probe),
            OrderingSide::task(start_target, Task::RELOAD),
            EdgeKinds::ORD,
        );
        Some(probe)
    }

    /// Returns whether the guest node is down or will stop. No probes run on the node in either
    /// case. If the node will stop, also orders the start of `top` after the stop of the node's
    /// container. If the node is down and its container still needs a probe, orders that start
    /// after the probe.
    fn order_if_guest_down(&mut self, _rsc: RscIdx, node: NodeIdx, top: RscIdx) -> bool {
        let Some(container) = self.facts.host_container(node) else {
            return false;
        };
        let now = &self.plan.now.rscs[container];
        if now.orig_role == Role::Stopped {
            if now
                .assigned
                .is_some_and(|to| !self.facts.known[container].contains(to))
            {
                self.order(
                    OrderingSide::task(container, Task::MONITOR),
                    OrderingSide::task(top, Task::START),
                    EdgeKinds::ORD,
                );
            }
            return true;
        }
        if self.will_stop(node, container) {
            self.order(
                OrderingSide::task(container, Task::STOP),
                OrderingSide::task(top, Task::START),
                EdgeKinds::ORD,
            );
            return true;
        }
        false
    }
}
