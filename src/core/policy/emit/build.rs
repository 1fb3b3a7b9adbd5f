//! Builds the synapses: every action in the graph, with its inputs. rules/actions §17.1, §18

use std::sync::Arc;

use super::super::actions::notify;
use super::super::actions::plan::{ActIdx, ActionFlags, ActionKey, Plan, Task};
use super::super::assign::Placement;
use super::super::facts::{Facts, ResourceKind};
use super::super::index::IdxVec;
use super::super::ordering::derived;
use super::super::{NodeIdx, RscIdx};
use super::{params, params::InternedNames, prune, safety_orderings};
use crate::graph::{
    Action, ActionId, ActionKind, Delay, Graph, NodeMaintenance, NodeRef, RscRef, Synapse,
};
use crate::terms::{RscId, Score, Str, span};

/// Builds the graph of a plan after propagation. Notify actions are created here, as the last
/// actions.
#[must_use]
pub fn graph(facts: &Facts, placement: &Placement, plan: &mut Plan) -> Graph {
    let options = &facts.options;
    let delay = |text: &str| Delay {
        text: text.to_owned(),
        ms: delay_ms(text),
    };
    let recheck = placement
        .recheck_by
        .iter()
        .copied()
        .filter(|at| *at > facts.now_s)
        .min();
    // Preallocate generously. Actions are expensive to move, and unused capacity costs nothing. The
    // notify actions that are added later also need space.
    let required = plan.required();
    let capacity = required + required / 2 + 64;
    let mut build = Build {
        facts,
        placement,
        plan,
        synapses: Vec::with_capacity(capacity),
        names: InternedNames::default(),
        rscs: IdxVec::from_fn(facts.rscs.len(), |_| None),
        visited: VisitedSet::default(),
    };
    build.all();
    let mut synapses = build.synapses;
    safety_orderings::add_missing_orderings(facts, plan, &mut synapses);
    let absent = absent(facts, plan, &synapses);
    Graph {
        id: 1,
        batch_limit: options.batch_limit.trim().parse().unwrap_or(0),
        cluster_delay: delay(&options.cluster_delay),
        fencing_timeout: delay(&options.fencing_timeout),
        failed_start_offset: if options.start_failure_is_fatal {
            Score::INFINITY
        } else {
            Score::new(1)
        },
        failed_stop_offset: Score::INFINITY,
        migration_limit: i32::try_from(options.migration_limit.max(0)).unwrap_or(i32::MAX),
        recheck_by: [facts.recheck_by(), recheck].into_iter().flatten().min(),
        synapses,
        absent,
        excluded: Vec::new(),
    }
}

struct Build<'a> {
    facts: &'a Facts,
    placement: &'a Placement,
    plan: &'a mut Plan,
    synapses: Vec<Synapse>,
    names: InternedNames,
    /// Cache of the resource references used in actions.
    rscs: IdxVec<RscIdx, Option<Arc<RscRef>>>,
    visited: VisitedSet,
}

/// The actions visited while collecting the inputs of one graph action. The set is reused for every
/// action, and is cleared by starting a new round.
#[derive(Default)]
struct VisitedSet {
    /// The round in which each action was last inserted.
    rounds: Vec<u32>,
    round: u32,
}

impl VisitedSet {
    /// Clears the set and sizes it for `actions` entries. The counter cannot overflow: there is one
    /// round per action, and fewer than 2^32 actions.
    fn begin(&mut self, actions: usize) {
        self.round += 1;
        self.rounds.resize(actions, 0);
    }

    /// Inserts an action. Returns false if it was already present.
    fn insert(&mut self, idx: ActIdx) -> bool {
        std::mem::replace(&mut self.rounds[idx.0 as usize], self.round) != self.round
    }
}

impl Build<'_> {
    fn all(&mut self) {
        for rsc in &self.placement.order {
            self.resource(*rsc);
        }
        self.maintenance_update();
        for idx in self.plan.newest_first() {
            self.action(idx);
        }
    }

    fn resource(&mut self, rsc: RscIdx) {
        match &self.facts.rscs[rsc].kind {
            ResourceKind::Primitive | ResourceKind::Group(_) => {
                self.own(rsc);
                self.children(rsc);
            }
            ResourceKind::Clone(_) => {
                for at in 0..self.plan.actions_of(rsc).len() {
                    let idx = self.plan.actions_of(rsc)[at];
                    derived::effective_flags(self.plan, self.facts, idx, None);
                }
                if self.facts.rscs[rsc].flags.notify {
                    let allowed = self.allowed(rsc);
                    notify::create_clone_notifications(self.plan, self.facts, &allowed, rsc);
                }
                self.children(rsc);
                self.own(rsc);
            }
            ResourceKind::Bundle(bundle) => {
                if let Some(clone) = bundle.clone {
                    self.resource(clone);
                }
                for replica in &bundle.replicas {
                    for part in [replica.ip, Some(replica.container), replica.connection]
                        .into_iter()
                        .flatten()
                    {
                        self.resource(part);
                    }
                }
            }
        }
    }

    fn own(&mut self, rsc: RscIdx) {
        for at in (0..self.plan.actions_of(rsc).len()).rev() {
            self.action(self.plan.actions_of(rsc)[at]);
        }
    }

    fn children(&mut self, rsc: RscIdx) {
        for child in self.plan.now.rscs[rsc].children.clone() {
            self.resource(child);
        }
    }

    /// Returns the nodes in a clone's table in name order, except those removed by probe
    /// scheduling.
    fn allowed(&self, clone: RscIdx) -> Vec<NodeIdx> {
        let listed = |node: &NodeIdx| {
            self.placement.allowed[clone].contains(*node)
                && !self.plan.unlisted.contains(&(clone, *node))
        };
        self.facts
            .node_order
            .iter()
            .copied()
            .filter(listed)
            .collect()
    }

    fn maintenance_update(&mut self) {
        let differs = |node: &NodeIdx| {
            let fact = &self.facts.nodes[*node];
            fact.pacemaker_remote && fact.maintenance != fact.maintenance_recorded
        };
        if self.facts.node_order.iter().any(differs) {
            let flags = ActionFlags::OPTIONAL
                | ActionFlags::PSEUDO
                | ActionFlags::RUNNABLE
                | ActionFlags::SHOW_ALWAYS;
            self.plan.new_action(
                Task::MAINTENANCE,
                ActionKey::non_recurring(Task::MAINTENANCE),
                None,
                None,
                flags,
            );
        }
    }

    /// Returns the action's inputs in ascending order.
    fn inputs(&mut self, idx: ActIdx) -> Vec<ActionId> {
        let mut inputs = Vec::new();
        self.visited.begin(self.plan.len());
        self.visited.insert(idx);
        let mut stack = vec![idx];
        while let Some(then) = stack.pop() {
            self.plan.merge_inputs(then);
            for at in 0..self.plan.get(then).ins.len() {
                if !prune::must_wait_for_input(self.plan, self.facts, then, at) {
                    continue;
                }
                let first = self.plan.get(then).ins[at].first;
                if !self.visited.insert(first) {
                    continue;
                }
                if prune::forwards_inputs(self.plan, first) {
                    stack.push(first);
                } else {
                    inputs.push(id(first));
                }
            }
        }
        inputs.sort_unstable();
        inputs
    }

    fn action(&mut self, idx: ActIdx) {
        if self.plan.get(idx).flags.has(ActionFlags::GRAPHED) {
            return;
        }
        self.plan.merge_inputs(idx);
        if !prune::in_graph(self.plan, self.facts, idx) {
            return;
        }
        self.plan.get_mut(idx).flags.set(ActionFlags::GRAPHED);
        let inputs = self.inputs(idx);
        let planned = self.plan.get(idx);
        let of_rsc = planned
            .rsc
            .map_or(0, |rsc| self.plan.now.rscs[rsc].priority.value());
        let priority = of_rsc.max(planned.priority);
        let action = self.with_details(idx);
        self.synapses.push(Synapse {
            priority,
            action,
            inputs,
        });
    }

    fn with_details(&mut self, idx: ActIdx) -> Action {
        let (facts, plan) = (self.facts, &*self.plan);
        let mut action = identity(facts, plan, idx);
        let planned = plan.get(idx);
        if let (Some(rsc), false) = (planned.rsc, planned.pseudo()) {
            let known = &mut self.rscs[rsc];
            let known = known.get_or_insert_with(|| Arc::new(rsc_ref(facts, rsc)));
            action.rsc = Some(Arc::clone(known));
            if action.kind == ActionKind::Resource
                && let (Some((lock_node, since)), Some(node)) =
                    (plan.now.rscs[rsc].lock, planned.node)
                && lock_node == node
                && (!plan.now.nodes[node].shutdown || planned.task == Task::STOP)
            {
                action.shutdown_lock = Some(since);
            }
        }
        let at = action.node.as_ref();
        (action.attributes, action.params) =
            params::action_attributes(facts, plan, idx, at, &mut self.names);
        action.downed = downed(facts, plan, idx);
        if planned.task == Task::MAINTENANCE {
            let nodes = facts.node_order.iter().map(|node| &facts.nodes[*node]);
            action.maintenance = nodes
                .filter(|node| {
                    node.pacemaker_remote && node.maintenance != node.maintenance_recorded
                })
                .map(|node| NodeMaintenance {
                    node: node.id.to_string(),
                    on: node.maintenance,
                })
                .collect();
        }
        action
    }
}

/// Parses a delay option into milliseconds, falling back to the default if it is invalid.
fn delay_ms(text: &str) -> u64 {
    span::parse_ms(text).unwrap_or(60_000)
}

/// Returns the actions that are referenced as inputs but are not in the graph. rules/actions §17.2
fn absent(facts: &Facts, plan: &Plan, synapses: &[Synapse]) -> Vec<Action> {
    let mut missing: Vec<ActionId> = synapses
        .iter()
        .flat_map(|synapse| synapse.inputs.iter().copied())
        .filter(|input| {
            !plan
                .get(ActIdx(input.0 - 1))
                .flags
                .has(ActionFlags::GRAPHED)
        })
        .collect();
    missing.sort();
    missing.dedup();
    missing
        .into_iter()
        .map(|input| identity(facts, plan, ActIdx(input.0 - 1)))
        .collect()
}

fn id(idx: ActIdx) -> ActionId {
    ActionId(idx.0 + 1)
}

/// Formats an action's key.
pub(super) fn key_text(plan: &Plan, rsc: Option<&str>, key: ActionKey) -> String {
    let interval_ms = match key {
        ActionKey::Op(name, _) if rsc.is_none() => return plan.name(name).to_string(),
        ActionKey::Op(_, interval_ms) => interval_ms,
        ActionKey::Notify(..) => 0,
    };
    let number = match interval_ms {
        0 => "0",
        _ => &interval_ms.to_string(),
    };
    let parts: &[&str] = match key {
        ActionKey::Op(task, _) => &[plan.name(task), "_", number],
        ActionKey::Notify(phase, reported) => {
            &[phase.text(), "_notify_", plan.name(reported), "_", number]
        }
    };
    let prefix: &[&str] = match rsc {
        Some(rsc) => &[rsc, "_"],
        None => &[],
    };
    [prefix, parts].concat().concat()
}

/// Builds an action with only the identifying fields that a trigger shows. rules/actions §18.3
fn identity(facts: &Facts, plan: &Plan, idx: ActIdx) -> Action {
    let planned = plan.get(idx);
    let kind = match planned.task {
        Task::FENCE if planned.pseudo() => ActionKind::Pseudo,
        Task::FENCE | Task::SHUTDOWN | Task::CLEAR | Task::LRM_DELETE => ActionKind::Cluster,
        _ if planned.pseudo() => ActionKind::Pseudo,
        _ => ActionKind::Resource,
    };
    let own_key = key_text(
        plan,
        planned.rsc.map(|rsc| facts.rscs[rsc].id.as_str()),
        planned.key,
    );
    let history = planned
        .rsc
        .and_then(|rsc| facts.rscs[rsc].history_id.as_ref());
    let history_key = history.map(|name| {
        if planned.task == Task::NOTIFY {
            let (kind, reported) = (
                planned.meta.get("notify_type"),
                planned.meta.get("notify_operation"),
            );
            format!(
                "{name}_{}_notify_{}_0",
                kind.unwrap_or_default(),
                reported.unwrap_or_default()
            )
        } else {
            format!(
                "{name}_{}_{}",
                plan.name(planned.cancels.unwrap_or(planned.task)),
                planned.interval_ms()
            )
        }
    });
    let mut action = Action::new(
        id(idx),
        kind,
        plan.graph_task(planned.task).clone(),
        history_key.as_deref().unwrap_or(&own_key),
    );
    action.internal_key = history_key.map(|_| own_key);
    action.by_cib = planned.task == Task::LRM_DELETE;
    // Of the pseudo-actions, only fencing has a node in the graph.
    if let Some(node) = planned
        .node
        .filter(|_| !planned.pseudo() || planned.task == Task::FENCE)
    {
        let fact = &facts.nodes[node];
        action.node = Some(NodeRef {
            name: fact.name.clone(),
            uuid: Str::clone(&fact.id),
        });
        action.router =
            router(facts, plan, idx, node).map(|router| facts.nodes[router].name.clone());
    }
    action
}

/// Returns the cluster node that routes the action to a remote node. rules/actions §11.3
fn router(facts: &Facts, plan: &Plan, idx: ActIdx, node: NodeIdx) -> Option<NodeIdx> {
    let action = plan.get(idx);
    if action.task == Task::FENCE || !facts.nodes[node].pacemaker_remote {
        return None;
    }
    let connection = facts.nodes[node].connection?;
    let now = &plan.now.rscs[connection];
    let current = plan.now.current(facts, connection);
    let (Some(current_host), Some(next_host)) = (current, now.assigned) else {
        return current.or(now.assigned);
    };
    let reported = params::reported_task(plan, idx);
    let leaving = matches!(
        reported,
        Task::CANCEL | Task::STOP | Task::DEMOTE | Task::MIGRATE_FROM | Task::MIGRATE_TO
    );
    let moving = now.migration_target.is_some() && !facts.is_guest(node);
    Some(if leaving && !moving {
        current_host
    } else {
        next_host
    })
}

/// Builds the resource reference for an action. rules/actions §18.4
fn rsc_ref(facts: &Facts, rsc: RscIdx) -> RscRef {
    let fact = &facts.rscs[rsc];
    let (id, long_id): (RscId, Option<RscId>) = match &fact.history_id {
        Some(history) if fact.flags.removed => (history.clone(), Some(fact.id.clone())),
        history if !fact.flags.unique => {
            let long = history
                .as_ref()
                .filter(|history| **history != fact.xml_id)
                .unwrap_or(&fact.id);
            (fact.xml_id.clone(), Some(long.clone()))
        }
        _ => (fact.id.clone(), None),
    };
    RscRef {
        id,
        long_id,
        class: Str::clone(&fact.agent.class),
        provider: fact.agent.provider.clone(),
        kind: Str::clone(&fact.agent.kind),
    }
}

/// Returns the nodes that are down once the action completes. rules/actions §18.4
fn downed(facts: &Facts, plan: &Plan, idx: ActIdx) -> Vec<String> {
    let action = plan.get(idx);
    match (action.task, action.node, action.rsc) {
        (Task::SHUTDOWN, Some(node), _) => vec![facts.nodes[node].id.to_string()],
        (Task::FENCE, Some(node), _) if !action.unfences() => {
            let guests = facts.nodes[node]
                .running
                .iter()
                .filter(|rsc| facts.rscs[**rsc].flags.connection);
            let nodes = guests.filter_map(|rsc| facts.node_by_name(facts.rscs[*rsc].id.as_str()));
            let down = std::iter::once(node).chain(nodes.filter(|node| facts.is_guest(*node)));
            down.map(|node| facts.nodes[node].id.to_string()).collect()
        }
        (Task::STOP, _, Some(rsc)) if facts.rscs[rsc].flags.connection && !action.pseudo() => {
            let migrates = action.ins.iter().any(|input| {
                let first = plan.get(input.first);
                first.rsc == Some(rsc) && first.task == Task::MIGRATE_FROM
            });
            if migrates {
                Vec::new()
            } else {
                vec![facts.rscs[rsc].id.to_string()]
            }
        }
        _ => Vec::new(),
    }
}
