//! Fencing actions: which nodes must be fenced, whether they can be, and how fencing is ordered
//! against other actions. rules/actions §12

use std::sync::Arc;

use super::super::causes::Cause;
use super::super::facts::{Facts, NodeKind, QuorumPolicy, ResourceKind};
use super::super::{NodeIdx, RscIdx};
use super::ActionScheduler;
use super::plan::{
    ActIdx, ActionFlags, ActionKey, ActionOrdering, EdgeKinds, OrderingOrigin, OrderingSide, Plan,
    Task,
};
use crate::terms::{FenceAction, Role, Verb};

/// Marks a node for fencing. The action stays optional until the fencing phase. rules/actions §12.1
pub(in super::super) fn request_fencing(
    plan: &mut Plan,
    facts: &Facts,
    node: NodeIdx,
    reason: &str,
    priority_delay: bool,
    cause: impl FnOnce() -> Cause,
) {
    if facts.is_guest(node) {
        if let Some(host) = facts.host_container(node)
            && !plan.now.rscs[host].failed
            && plan.now.rscs[host].managed
        {
            plan.now.nodes[node].remote_reset = true;
            mark_failed(plan, host);
        }
        return;
    }
    let fact = &facts.nodes[node];
    if fact.pacemaker_remote {
        let connection = fact.connection;
        if let Some(rsc) = connection
            && facts.rscs[rsc].flags.removed_launched
            && facts.rscs[rsc].launcher.is_none()
        {
            mark_failed(plan, rsc);
            return;
        }
        if connection.is_none_or(|rsc| plan.now.rscs[rsc].managed) {
            plan.now.nodes[node].remote_reset = true;
        }
    } else if plan.now.nodes[node].unclean {
        return;
    }
    plan.now.nodes[node].unclean = true;
    let fence = find_or_create_fencing(plan, facts, node, None, true, Some(reason), priority_delay);
    plan.record_required(fence, cause);
}

fn mark_failed(plan: &mut Plan, rsc: RscIdx) {
    plan.now.rscs[rsc].failed = true;
    plan.now.rscs[rsc].stop_if_failed = true;
}

/// Returns a node's fencing action, creating it if needed. rules/actions §12.2
pub(in super::super) fn find_or_create_fencing(
    plan: &mut Plan,
    facts: &Facts,
    node: NodeIdx,
    operation: Option<FenceAction>,
    optional: bool,
    reason: Option<&str>,
    priority_delay: bool,
) -> ActIdx {
    let operation = operation.unwrap_or(facts.options.fencing_action);
    let name = plan.point(&format!("stonith-{}-{operation}", facts.nodes[node].name));
    let mut changed_devices = false;
    let idx = match plan.named(name) {
        Some(idx) => idx,
        None => {
            let idx = plan.new_action(
                Task::FENCE,
                ActionKey::non_recurring(name),
                None,
                Some(node),
                ActionFlags::OPTIONAL | ActionFlags::RUNNABLE,
            );
            let fact = &facts.nodes[node];
            let meta = &mut plan.get_mut(idx).meta;
            meta.set("on_node", fact.name.as_str());
            meta.set("on_node_uuid", &*fact.id);
            meta.set("stonith_action", operation.as_str());
            if facts.unfencing {
                changed_devices = add_device_digests(plan, facts, idx, node);
            }
            idx
        }
    };
    set_priority_delay(plan, facts, idx, node, priority_delay);
    if (!optional || changed_devices) && can_fence(plan, facts, node) {
        plan.get_mut(idx).flags.clear(ActionFlags::OPTIONAL);
        if changed_devices {
            plan.record_required(idx, || Cause::DefinitionChanged);
        }
    }
    if let Some(reason) = reason {
        plan.get_mut(idx)
            .reason
            .get_or_insert_with(|| Arc::from(reason));
    }
    idx
}

/// Adds the digests of the unfencing devices to the action. Returns whether any digest has changed,
/// in which case the node must be unfenced again. rules/input §28.4
fn add_device_digests(plan: &mut Plan, facts: &Facts, idx: ActIdx, node: NodeIdx) -> bool {
    let mut devices = Vec::new();
    for top in &facts.top {
        for leaf in facts.leaves(*top) {
            let fact = &facts.rscs[leaf];
            let unfences = fact.requires == super::super::facts::Requires::Unfencing
                || fact.meta.get("provides") == Some("unfencing");
            if fact.flags.fence_device && unfences {
                devices.insert(0, leaf);
            }
        }
    }
    let attributes = &facts.nodes[node].attributes;
    let (mut all, mut secure, mut changed) = (String::new(), String::new(), false);
    let unfencing = Verb::from("stonith-on");
    for device in devices {
        let digests = facts.digests(device, &unfencing, 0, node, None, None);
        let id = &facts.rscs[device].id;
        let agent = &facts.rscs[device].agent.kind;
        let main = format!("{id}:{agent}:{}", digests.main);
        let private = format!(
            "{id}:{agent}:{}",
            digests.secure.as_deref().unwrap_or_default()
        );
        if let Some(known) = attributes.get("#digests-all") {
            let known_secure = attributes.get("#digests-secure").unwrap_or("");
            changed |= !known.contains(&main) && !known_secure.contains(&private);
        }
        all.push_str(&main);
        all.push(',');
        secure.push_str(&private);
        secure.push(',');
    }
    let meta = &mut plan.get_mut(idx).meta;
    meta.set("digests-all", all);
    meta.set("digests-secure", secure);
    changed
}

/// Sets the action's `priority-fencing-delay`. rules/actions §12.5
fn set_priority_delay(plan: &mut Plan, facts: &Facts, idx: ActIdx, node: NodeIdx, requested: bool) {
    const NAME: &str = "priority-fencing-delay";
    let configured = facts.options.priority_fencing_delay_s;
    if configured <= 0 || !(requested || plan.get(idx).meta.contains(NAME)) {
        return;
    }
    let members: Vec<NodeIdx> = facts
        .node_order
        .iter()
        .copied()
        .filter(|node| !facts.nodes[*node].pacemaker_remote)
        .collect();
    let online = members
        .iter()
        .filter(|node| plan.now.nodes[**node].online)
        .count();
    let priority = |node: NodeIdx| facts.nodes[node].priority;
    let top = members
        .iter()
        .map(|node| priority(*node))
        .max()
        .unwrap_or(0);
    let lowest = members
        .iter()
        .map(|node| priority(*node))
        .min()
        .unwrap_or(0);
    let applies = !facts.nodes[node].pacemaker_remote
        && !plan.now.nodes[node].online
        && online <= members.len() / 2
        && top != lowest
        && priority(node) == top;
    let seconds = if applies { configured } else { 0 };
    plan.get_mut(idx).meta.set(NAME, seconds.to_string());
}

/// Whether the node can be fenced. rules/actions §12.3
pub(in super::super) fn can_fence(plan: &Plan, facts: &Facts, node: NodeIdx) -> bool {
    if facts.is_guest(node) {
        let Some(host) = facts.host_container(node) else {
            return true;
        };
        return facts.rscs[host]
            .active
            .iter()
            .all(|on| plan.now.nodes[*on].online || can_fence(plan, facts, *on));
    }
    if !facts.options.fencing_enabled || !facts.fence_device_known {
        return false;
    }
    if facts.quorate || facts.options.no_quorum_policy == QuorumPolicy::Ignore {
        return true;
    }
    if !plan.now.nodes[node].online {
        return false;
    }
    let fact = &facts.nodes[node];
    if !fact.pacemaker_remote || facts.options.fence_remote_without_quorum {
        return true;
    }
    fact.connection.is_none_or(|rsc| {
        facts.rscs[rsc]
            .allowed
            .iter()
            .all(|(on, _)| plan.now.nodes[on].online)
    })
}

/// Orders stop, unfencing and start in that sequence on each node. rules/actions §8.1 rule 4
pub(super) fn order_stop_unfence_start(plan: &mut Plan, facts: &Facts, rsc: RscIdx) {
    for node in &facts.node_order {
        if !facts.rscs[rsc].allowed.contains(*node) {
            continue;
        }
        let unfence = OrderingSide::action(find_or_create_fencing(
            plan,
            facts,
            *node,
            Some(FenceAction::On),
            true,
            None,
            false,
        ));
        let on_node = EdgeKinds::ORD | EdgeKinds::SAME_NODE;
        plan.orders.push(ActionOrdering {
            first: OrderingSide::task(rsc, Task::STOP),
            then: unfence,
            kinds: on_node,
            origin: OrderingOrigin::default(),
        });
        let kinds = EdgeKinds::FIRST_PULLS_LOCAL | EdgeKinds::SAME_NODE;
        plan.orders.push(ActionOrdering {
            first: unfence,
            then: OrderingSide::task(rsc, Task::START),
            kinds,
            origin: OrderingOrigin::default(),
        });
    }
}

/// Orders an action after the unfencing of its node, if the action requires unfencing.
/// rules/actions §12.4
pub(super) fn order_after_unfencing(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    node: NodeIdx,
    idx: ActIdx,
    kinds: EdgeKinds,
) {
    let fact = &facts.rscs[rsc];
    let needs = fact.requires == super::super::facts::Requires::Unfencing;
    if !(needs || (fact.flags.fence_device && facts.unfencing)) {
        return;
    }
    let unfence =
        find_or_create_fencing(plan, facts, node, Some(FenceAction::On), true, None, false);
    plan.relate(unfence, idx, kinds);
    let unfenced = facts.nodes[node].attributes.get("#node-unfenced");
    if unfenced.is_none_or(|text| text == "0") {
        let task = Arc::clone(plan.name(plan.get(idx).task));
        let reason = format!("required by {} {task}", fact.id);
        require_unfencing(plan, facts, None, Some(node), &reason);
        plan.record_required(unfence, || Cause::Meta {
            rsc,
            name: "requires",
        });
    }
}

/// Schedules required unfencing. If `node` is given and eligible (online, clean and not shutting
/// down), unfences that node. Otherwise unfences every eligible node on which `device` is allowed.
/// rules/actions §12.4b
pub(super) fn require_unfencing(
    plan: &mut Plan,
    facts: &Facts,
    device: Option<RscIdx>,
    node: Option<NodeIdx>,
    reason: &str,
) {
    if !facts.unfencing || device.is_some_and(|device| !facts.rscs[device].flags.fence_device) {
        return;
    }
    let is_eligible =
        |plan: &Plan, node: NodeIdx| plan.now.clean(node) && !plan.now.nodes[node].shutdown;
    if let Some(node) = node.filter(|node| is_eligible(plan, *node)) {
        let idx = find_or_create_fencing(
            plan,
            facts,
            node,
            Some(FenceAction::On),
            false,
            Some(reason),
            false,
        );
        if device.is_some() {
            plan.record_required(idx, || Cause::DefinitionChanged);
        }
    } else if let Some(device) = device {
        for node in &facts.node_order {
            if facts.rscs[device].allowed.contains(*node) && is_eligible(plan, *node) {
                let idx = find_or_create_fencing(
                    plan,
                    facts,
                    *node,
                    Some(FenceAction::On),
                    false,
                    Some(reason),
                    false,
                );
                plan.record_required(idx, || Cause::DefinitionChanged);
            }
        }
    }
}

impl ActionScheduler<'_> {
    /// Schedules fencing of unclean nodes and shutdown of leaving nodes, and orders both against
    /// other actions. rules/actions §12.6
    pub(super) fn fence_and_shut_down(&mut self) {
        let facts = self.facts;
        let managed = facts.top.iter().any(|top| {
            facts
                .descend(*top)
                .iter()
                .any(|rsc| facts.rscs[*rsc].is_primitive() && self.plan.now.rscs[*rsc].managed)
        });
        let concurrent = facts.options.concurrent_fencing;
        let (mut dc_down, mut fencings, mut shutdowns) = (None, Vec::new(), Vec::new());
        for node in &facts.node_order {
            let node = *node;
            let now = &self.plan.now.nodes[node];
            if facts.is_guest(node) {
                if now.remote_reset && managed && can_fence(&self.plan, facts, node) {
                    self.fence_guest(node);
                }
                continue;
            }
            if now.unclean && managed && can_fence(&self.plan, facts, node) {
                let idx = find_or_create_fencing(
                    &mut self.plan,
                    facts,
                    node,
                    None,
                    false,
                    Some("node is unclean"),
                    false,
                );
                self.plan
                    .record_required(idx, || Cause::NodeState("node is unclean"));
                self.order_fencing_against_resources(idx, node);
                if facts.nodes[node].is_dc {
                    dc_down = Some(idx);
                } else {
                    if !concurrent && let Some(previous) = fencings.last() {
                        self.plan.relate(*previous, idx, EdgeKinds::ORD);
                    }
                    fencings.push(idx);
                }
            } else if !facts.nodes[node].pacemaker_remote && now.online && now.shutdown {
                let idx = self.shut_down(node);
                if facts.nodes[node].is_dc {
                    dc_down = Some(idx);
                } else {
                    shutdowns.push(idx);
                }
            }
        }
        let Some(dc_down) = dc_down else { return };
        if self.plan.get(dc_down).task == Task::SHUTDOWN {
            for idx in shutdowns {
                self.plan.relate(idx, dc_down, EdgeKinds::ORD);
            }
        }
        let before = if concurrent {
            &fencings[..]
        } else {
            &fencings[fencings.len().saturating_sub(1)..]
        };
        for idx in before {
            self.plan.relate(*idx, dc_down, EdgeKinds::ORD);
        }
    }

    /// Orders a fencing action against the actions of all managed resources. rules/actions §12.7
    fn order_fencing_against_resources(&mut self, fencing: ActIdx, target: NodeIdx) {
        for at in 0..self.placement.order.len() {
            for leaf in self.plan.now.leaves(self.placement.order[at]) {
                if self.plan.now.rscs[leaf].managed {
                    self.order_fencing_before_starts(fencing, target, leaf);
                    self.imply_stops_by_fencing(fencing, target, leaf);
                }
            }
        }
    }

    fn order_fencing_before_starts(&mut self, fencing: ActIdx, target: NodeIdx, rsc: RscIdx) {
        let fact = &self.facts.rscs[rsc];
        let anonymous_parent = fact.parent.filter(|parent| {
            matches!(self.facts.rscs[*parent].kind, ResourceKind::Clone(_))
                && !self.facts.rscs[*parent].flags.unique
        });
        let known = |rsc: RscIdx| self.facts.known[rsc].contains(target);
        let known = known(rsc) || anonymous_parent.is_some_and(known);
        for at in 0..self.plan.actions_of(rsc).len() {
            let idx = self.plan.actions_of(rsc)[at];
            let action = self.plan.get(idx);
            match action.needs {
                super::super::facts::OpRequirement::Fencing => {
                    self.plan.relate(fencing, idx, EdgeKinds::ORD);
                }
                super::super::facts::OpRequirement::Quorum => {
                    if action.task == Task::START
                        && self.placement.allowed[rsc].contains(target)
                        && !known
                    {
                        self.plan
                            .relate(fencing, idx, EdgeKinds::ORD | EdgeKinds::FIRST_GATES);
                    }
                }
                super::super::facts::OpRequirement::Nothing => {}
            }
        }
    }

    fn imply_stops_by_fencing(&mut self, fencing: ActIdx, target: NodeIdx, rsc: RscIdx) {
        let fact = &self.facts.rscs[rsc];
        let ordered = fact.needs_fencing() || self.facts.is_guest(target);
        let in_bundle = self.facts.bundle_of(rsc).is_some();
        let parent_stop = self.plan.newest(self.facts.top_of(rsc), Task::STOP, None);
        for stop in self
            .plan
            .with_key_on(rsc, ActionKey::non_recurring(Task::STOP), target)
        {
            self.plan
                .get_mut(stop)
                .flags
                .set(ActionFlags::PSEUDO | ActionFlags::RUNNABLE);
            if ordered && !in_bundle {
                self.plan.relate(fencing, stop, EdgeKinds::GUEST_OK);
            }
            if ordered && let Some(parent_stop) = parent_stop {
                self.plan.relate(fencing, parent_stop, EdgeKinds::GUEST_OK);
            }
            if fact.flags.notify {
                self.notify_after_fencing(rsc, stop, fencing, target);
            }
        }
        let node_state = &self.plan.now.nodes[target];
        let lost = !node_state.online || node_state.unclean || self.plan.now.rscs[rsc].failed;
        for demote in self
            .plan
            .with_key_on(rsc, ActionKey::non_recurring(Task::DEMOTE), target)
        {
            if !lost {
                continue;
            }
            self.plan
                .get_mut(demote)
                .flags
                .set(ActionFlags::PSEUDO | ActionFlags::RUNNABLE);
            if !in_bundle && ordered {
                self.plan
                    .relate(fencing, demote, EdgeKinds::GUEST_OK | EdgeKinds::ORD);
            }
        }
    }

    /// Fences a guest node by stopping its container. rules/actions §12.8
    fn fence_guest(&mut self, node: NodeIdx) {
        let facts = self.facts;
        let container = facts.host_container(node);
        let stop = container.and_then(|rsc| self.plan.newest(rsc, Task::STOP, None));
        let starts =
            container.is_some_and(|rsc| self.plan.newest(rsc, Task::START, None).is_some());
        let operation = match starts {
            true => FenceAction::Reboot,
            false => FenceAction::Off,
        };
        let fencing = find_or_create_fencing(
            &mut self.plan,
            facts,
            node,
            Some(operation),
            false,
            Some("guest is unclean"),
            false,
        );
        if let Some(rsc) = container {
            self.plan
                .record_required(fencing, || Cause::Recovery { rsc });
        }
        self.plan
            .get_mut(fencing)
            .flags
            .set(ActionFlags::PSEUDO | ActionFlags::RUNNABLE);
        match stop {
            Some(stop) => {
                let kinds = EdgeKinds::FIRST_GATES | EdgeKinds::FIRST_PULLS;
                let host = self
                    .plan
                    .get(stop)
                    .node
                    .filter(|_| self.plan.get(stop).pseudo());
                let before = match host {
                    Some(host) => find_or_create_fencing(
                        &mut self.plan,
                        facts,
                        host,
                        None,
                        false,
                        None,
                        false,
                    ),
                    None => stop,
                };
                self.plan.relate(before, fencing, kinds);
            }
            None => {
                if let Some(connection) = facts.nodes[node].connection
                    && let Some(stop) = self.plan.newest(connection, Task::STOP, None)
                {
                    self.plan.relate(stop, fencing, EdgeKinds::ORD);
                }
            }
        }
        self.order_fencing_against_resources(fencing, node);
    }

    fn shut_down(&mut self, node: NodeIdx) -> ActIdx {
        let facts = self.facts;
        let name = self
            .plan
            .point(&format!("do_shutdown-{}", facts.nodes[node].name));
        let idx = self.plan.new_action(
            Task::SHUTDOWN,
            ActionKey::non_recurring(name),
            None,
            Some(node),
            ActionFlags::RUNNABLE,
        );
        self.plan.get_mut(idx).meta.set("op_no_wait", "true");
        self.plan.record_required(idx, || Cause::Leaving { node });
        for stop in self.plan.newest_first() {
            let action = self.plan.get(stop);
            let Some(rsc) = action.rsc else { continue };
            if action.task != Task::STOP || action.node != Some(node) {
                continue;
            }
            let (fact, now) = (&facts.rscs[rsc], &self.plan.now.rscs[rsc]);
            if fact.flags.maintenance
                || facts.nodes[node].maintenance
                || !(now.managed || now.blocked)
            {
                continue;
            }
            self.plan.get_mut(stop).flags.clear(ActionFlags::OPTIONAL);
            self.plan.record_required(stop, || Cause::Leaving { node });
            self.plan.orders.push(ActionOrdering {
                first: OrderingSide::action(stop),
                then: OrderingSide::action(idx),
                kinds: EdgeKinds::ORD | EdgeKinds::FIRST_GATES,
                origin: OrderingOrigin::default(),
            });
        }
        idx
    }

    /// Whether a guest node's container will stop or move.
    pub(super) fn will_stop(&self, node: NodeIdx, container: RscIdx) -> bool {
        let (node_state, now) = (&self.plan.now.nodes[node], &self.plan.now.rscs[container]);
        let moves = now.orig_role > Role::Stopped
            && now
                .assigned
                .is_some_and(|to| !self.facts.rscs[container].active.contains(&to));
        node_state.remote_reset
            || node_state.unclean
            || now.failed
            || now.next_role == Role::Stopped
            || moves
    }

    /// Whether the node is a remote node (with its own connection resource, not a guest node).
    pub(super) fn is_remote(&self, node: NodeIdx) -> bool {
        self.facts.node_kind(node) == NodeKind::Remote
    }
}
