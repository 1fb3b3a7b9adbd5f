//! Mutable resource and node state during scheduling, initialized from `Facts`. `Placement` holds
//! the state for assignment, and `Plan` starts from a copy of that state. Each scheduler step
//! modifies only its own copy.

use super::super::facts::{Facts, ResourceKind};
use super::super::{IdxVec, NodeIdx, RscIdx};
use crate::terms::{Role, Score};

/// The mutable state of a resource.
#[derive(Clone, Debug)]
pub struct WorkingResource {
    /// The current role. Corrected when the roles of promotable instances are chosen.
    pub orig_role: Role,
    /// The next role; unknown until decided.
    pub next_role: Role,
    /// The assigned node.
    pub assigned: Option<NodeIdx>,
    /// The assigned node's score in the resource's table at assignment time.
    pub assigned_score: Score,
    /// Whether assignment is still pending.
    pub unassigned: bool,
    /// Whether assignment is in progress (recursion guard).
    pub assigning: bool,
    /// Whether its preferences are being merged (recursion guard).
    pub merging: bool,
    /// Whether the cluster manages the resource.
    pub managed: bool,
    /// Whether further actions on the resource are blocked.
    pub blocked: bool,
    /// Whether the resource has failed.
    pub failed: bool,
    /// Whether recovery from the failure requires a stop.
    pub stop_if_failed: bool,
    /// Whether the final assignment left the resource without a node. If so, its existing actions
    /// are updated accordingly. rules/actions §3.6
    pub dropped: bool,
    /// Priority; temporarily replaced by promotion scores.
    pub priority: Score,
    /// The score that determines which instances are promoted.
    pub promotion_priority: Score,
    /// Whether sorting this clone's instances for promotion has begun.
    pub roles_sorted: bool,
    /// Whether promotion scores have been added to the allowed-node tables of this clone's
    /// instances.
    pub promotion_added: bool,
    /// Whether the resource is probed only on the nodes that its allowed-node table marks for
    /// exclusive discovery.
    pub exclusive_discovery: bool,
    /// Members, instances or replica parts, in their current order.
    pub children: Vec<RscIdx>,
    /// Source node of a partial migration.
    pub migration_source: Option<NodeIdx>,
    /// Target node of a partial migration.
    pub migration_target: Option<NodeIdx>,
    /// Whether a start is pending or the resource's agent changed.
    pub start_pending: bool,
    /// Whether new parameters are to be applied by a reload instead of a restart.
    pub reload: bool,
    /// Whether restart actions are currently being created.
    pub restarting: bool,
    /// Whether only the unexpected active copies are stopped.
    pub stop_unexpected: bool,
    /// The node it is locked to by a shutdown lock, and the lock time.
    pub lock: Option<(NodeIdx, i64)>,
}

/// The mutable state of a node.
#[derive(Clone, Debug)]
pub struct WorkingNode {
    /// Whether the node can run actions.
    pub online: bool,
    /// Whether the node must be fenced before its resources may start elsewhere.
    pub unclean: bool,
    /// Whether the node has requested shutdown.
    pub shutdown: bool,
    /// Whether its remote connection (or its container) must be reset.
    pub remote_reset: bool,
    /// Number of primitives assigned to the node in this run.
    pub load: u32,
    /// Whether the node has the `#uname` attribute, which colocations use.
    pub named: bool,
    /// Position in the bytewise order of node names; the final tie-breaker between nodes.
    /// (rules/placement §4.2)
    pub rank: u32,
}

/// The current state of all resources and nodes.
#[derive(Clone, Debug)]
pub struct WorkingState {
    /// Resource state, indexed by `RscIdx`.
    pub rscs: IdxVec<RscIdx, WorkingResource>,
    /// Node state, indexed by `NodeIdx`.
    pub nodes: IdxVec<NodeIdx, WorkingNode>,
}

impl WorkingState {
    /// Creates the initial state from the facts.
    #[must_use]
    pub fn new(facts: &Facts) -> WorkingState {
        let rscs = IdxVec::from_fn(facts.rscs.len(), |at| {
            let rsc = &facts.rscs[at];
            WorkingResource {
                orig_role: rsc.role,
                next_role: rsc.next_role,
                assigned: None,
                assigned_score: Score::ZERO,
                unassigned: true,
                assigning: false,
                merging: false,
                managed: rsc.flags.managed,
                blocked: rsc.flags.blocked,
                failed: rsc.flags.failed,
                stop_if_failed: rsc.flags.stop_required,
                dropped: false,
                priority: rsc.priority,
                promotion_priority: Score::ZERO,
                roles_sorted: false,
                promotion_added: false,
                exclusive_discovery: rsc.flags.exclusive_discovery,
                children: rsc.children.clone(),
                migration_source: rsc.partial_source,
                migration_target: rsc.partial_target,
                start_pending: rsc.flags.start_pending,
                reload: false,
                restarting: false,
                stop_unexpected: false,
                lock: rsc.lock,
            }
        });
        let mut by_name = facts.node_order.clone();
        by_name.sort();
        by_name.sort_by(|a, b| facts.nodes[*a].name.cmp(&facts.nodes[*b].name));
        let mut ranks: IdxVec<NodeIdx, u32> = IdxVec::from_fn(facts.nodes.len(), |_| 0);
        for (rank, node) in (0..).zip(by_name) {
            ranks[node] = rank;
        }
        let nodes = IdxVec::from_fn(facts.nodes.len(), |at| {
            let node = &facts.nodes[at];
            WorkingNode {
                online: node.online,
                unclean: node.unclean,
                shutdown: node.shutdown,
                remote_reset: node.needs_reset,
                load: 0,
                named: node.attributes.contains("#uname"),
                rank: ranks[at],
            }
        });
        WorkingState { rscs, nodes }
    }

    /// Whether resources can run on the node. rules/placement §4.1
    #[must_use]
    pub fn available(&self, facts: &Facts, node: NodeIdx) -> bool {
        let (now, fact) = (&self.nodes[node], &facts.nodes[node]);
        now.online && !now.shutdown && !now.unclean && !fact.standby && !fact.maintenance
    }

    /// Whether the node is online and not awaiting fencing.
    #[must_use]
    pub fn clean(&self, node: NodeIdx) -> bool {
        self.nodes[node].online && !self.nodes[node].unclean
    }

    /// Returns the active node to use when a single one is needed. rules/placement §2.2
    #[must_use]
    pub fn current(&self, facts: &Facts, rsc: RscIdx) -> Option<NodeIdx> {
        let fact = &facts.rscs[rsc];
        if let ResourceKind::Bundle(bundle) = &fact.kind {
            let mut nodes = Vec::new();
            let mut containers = 0;
            let mut last = rsc;
            for replica in &bundle.replicas {
                let active = &facts.rscs[replica.container].active;
                if !active.is_empty() {
                    containers += 1;
                    last = replica.container;
                }
                for node in active {
                    if !nodes.contains(node) {
                        nodes.push(*node);
                    }
                }
            }
            return match containers {
                0 => None,
                1 => self.current(facts, last),
                _ => self.pick_current_node(rsc, &nodes, fact.needs_fencing()),
            };
        }
        self.pick_current_node(rsc, &fact.active, fact.needs_fencing())
    }

    fn pick_current_node(
        &self,
        rsc: RscIdx,
        active: &[NodeIdx],
        needs_fencing: bool,
    ) -> Option<NodeIdx> {
        if let Some(source) = self.rscs[rsc].migration_source
            && active.contains(&source)
        {
            return Some(source);
        }
        if needs_fencing {
            return active.first().copied();
        }
        active
            .iter()
            .copied()
            .find(|node| self.clean(*node))
            .or(active.first().copied())
    }

    /// Returns the number of active nodes, and how many of them are online and clean.
    #[must_use]
    pub fn active_counts(&self, facts: &Facts, rsc: RscIdx) -> (usize, usize) {
        let active = &facts.rscs[rsc].active;
        (
            active.len(),
            active.iter().filter(|node| self.clean(**node)).count(),
        )
    }

    /// Returns the assigned node of a primitive, or those of a collective's members.
    #[must_use]
    pub fn assigned_nodes(&self, rsc: RscIdx) -> Vec<NodeIdx> {
        let mut nodes = Vec::new();
        self.collect_assigned(rsc, &mut nodes);
        nodes
    }

    fn collect_assigned(&self, rsc: RscIdx, nodes: &mut Vec<NodeIdx>) {
        let now = &self.rscs[rsc];
        if now.children.is_empty() {
            if let Some(node) = now.assigned
                && !nodes.contains(&node)
            {
                nodes.push(node);
            }
        } else {
            for child in &now.children {
                self.collect_assigned(*child, nodes);
            }
        }
    }

    /// Returns the resource's assigned node if there is exactly one.
    #[must_use]
    pub fn single_assigned(&self, rsc: RscIdx) -> Option<NodeIdx> {
        let now = &self.rscs[rsc];
        if now.children.is_empty() {
            return now.assigned;
        }
        match self.assigned_nodes(rsc)[..] {
            [node] => Some(node),
            _ => None,
        }
    }

    /// Returns the resource's active node if there is exactly one.
    #[must_use]
    pub fn single_active(&self, facts: &Facts, rsc: RscIdx) -> Option<NodeIdx> {
        let mut nodes: Vec<NodeIdx> = Vec::new();
        self.collect_active(facts, rsc, &mut nodes);
        match nodes[..] {
            [node] => Some(node),
            _ => None,
        }
    }

    fn collect_active(&self, facts: &Facts, rsc: RscIdx, nodes: &mut Vec<NodeIdx>) {
        let now = &self.rscs[rsc];
        if now.children.is_empty() {
            for node in &facts.rscs[rsc].active {
                if !nodes.contains(node) {
                    nodes.push(*node);
                }
            }
        } else {
            for child in &now.children {
                self.collect_active(facts, *child, nodes);
            }
        }
    }

    /// Returns the highest current (or next) role of the resource's primitives; unknown for
    /// bundles. rules/actions §1.6
    #[must_use]
    pub fn state(&self, facts: &Facts, rsc: RscIdx, next: bool) -> Role {
        let now = &self.rscs[rsc];
        match facts.rscs[rsc].kind {
            ResourceKind::Primitive => {
                if next {
                    now.next_role
                } else {
                    now.orig_role
                }
            }
            ResourceKind::Bundle(_) => Role::Unknown,
            ResourceKind::Group(_) | ResourceKind::Clone(_) => now
                .children
                .iter()
                .map(|child| self.state(facts, *child, next))
                .max()
                .unwrap_or(Role::Unknown),
        }
    }

    /// Whether the resource or any descendant is blocked.
    #[must_use]
    pub fn any_blocked(&self, rsc: RscIdx) -> bool {
        self.rscs[rsc].blocked
            || self.rscs[rsc]
                .children
                .iter()
                .any(|child| self.any_blocked(*child))
    }

    /// Whether the resource or any descendant has failed.
    #[must_use]
    pub fn any_failed(&self, rsc: RscIdx) -> bool {
        self.rscs[rsc].failed
            || self.rscs[rsc]
                .children
                .iter()
                .any(|child| self.any_failed(*child))
    }

    /// Whether the resource or any descendant is active on any node.
    #[must_use]
    pub fn active_anywhere(&self, facts: &Facts, rsc: RscIdx) -> bool {
        !facts.rscs[rsc].active.is_empty()
            || self.rscs[rsc]
                .children
                .iter()
                .any(|child| self.active_anywhere(facts, *child))
    }

    /// Returns the resource's primitives (itself for a primitive), depth first in current order.
    #[must_use]
    pub fn leaves(&self, rsc: RscIdx) -> Vec<RscIdx> {
        let mut found = Vec::new();
        self.collect_leaves(rsc, &mut found);
        found
    }

    fn collect_leaves(&self, rsc: RscIdx, found: &mut Vec<RscIdx>) {
        if self.rscs[rsc].children.is_empty() {
            found.push(rsc);
        }
        for child in &self.rscs[rsc].children {
            self.collect_leaves(*child, found);
        }
    }
}
