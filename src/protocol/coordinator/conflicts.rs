//! Decides which actions of a plan conflict with actions that are still outstanding.
//!
//! The policy engine does not know how an outstanding action will end, so what it plans for the
//! resources concerned may be wrong. Those actions are *deferred*: they are left out, and planned
//! again when the outstanding action has ended. Everything else runs at once.
//! // rules/cluster §9.5

use std::collections::{BTreeMap, BTreeSet};

use super::relations::{Relations, Towards, Vertex};
use super::{actions, ownership};
use crate::cib::Cib;
use crate::graph::{Action, ActionId, ActionKind, Graph, NodeRef, RscRef, Task};
use crate::node_state;
use crate::terms::{OpKey, Verb};
use crate::xml::Element;

/// The deferred actions of a plan, each with the index of an outstanding action that it waits for.
pub type Deferred = BTreeMap<ActionId, usize>;

/// Returns the actions of a plan for `cib` that wait for one of the `outstanding` ones.
pub fn deferred_actions(cib: &Cib, graph: &Graph, outstanding: &[Action]) -> Deferred {
    let relations = Relations::read(cib.configuration());
    let mut conflicts = Conflicts::new(cib, graph, &relations);
    conflicts.await_all(outstanding, &[]);
    conflicts.into_deferred()
}

/// Describes a pending operation as an outstanding action.
pub fn pending_action(op: &OpKey, node: NodeRef) -> Action {
    let task = Task::Resource(op.task.clone());
    let mut action = Action::new(ActionId(0), ActionKind::Resource, task, &op.to_string());
    let rsc = RscRef {
        id: op.rsc.clone(),
        long_id: None,
        class: "".into(),
        provider: None,
        kind: "".into(),
    };
    (action.rsc, action.node) = (Some(rsc.into()), Some(node));
    action
}

/// The search for deferred actions. A deferred action is outstanding too, so deferrals spread.
pub struct Conflicts<'a> {
    cib: &'a Cib,
    graph: &'a Graph,
    relations: &'a Relations,
    /// Vertices for the resources that are not configured.
    orphans: BTreeMap<&'a str, Vertex>,
    by_resource: BTreeMap<Vertex, Vec<&'a Action>>,
    by_node: BTreeMap<&'a str, Vec<&'a Action>>,
    by_input: BTreeMap<ActionId, Vec<&'a Action>>,
    /// The resources on the remote node of each connection.
    hosted: BTreeMap<Vertex, BTreeSet<Vertex>>,
    /// The vertices that have been searched in each direction.
    visited: [BTreeSet<Vertex>; 2],
    /// Notifications that a later plan would not repeat.
    exempt: BTreeSet<ActionId>,
    deferred: Deferred,
    /// Deferred actions whose consequences are still to be found.
    open: Vec<&'a Action>,
}

impl<'a> Conflicts<'a> {
    /// Indexes a plan's actions. None is deferred yet.
    pub fn new(cib: &'a Cib, graph: &'a Graph, relations: &'a Relations) -> Self {
        let mut this = Self {
            cib,
            graph,
            relations,
            orphans: BTreeMap::new(),
            by_resource: BTreeMap::new(),
            by_node: BTreeMap::new(),
            by_input: BTreeMap::new(),
            hosted: BTreeMap::new(),
            visited: Default::default(),
            exempt: BTreeSet::new(),
            deferred: Deferred::new(),
            open: Vec::new(),
        };
        for synapse in &graph.synapses {
            for input in &synapse.inputs {
                (this.by_input.entry(*input).or_default()).push(&synapse.action);
            }
        }
        for action in graph.actions().filter(|it| actions::has_effect(it)) {
            if let Some(vertex) = subject(action).map(|id| this.vertex(id)) {
                this.by_resource.entry(vertex).or_default().push(action);
                if let Some(remote) = remote_node(action) {
                    this.add_hosted(remote, vertex);
                }
            }
            for node in nodes(action) {
                this.by_node.entry(node).or_default().push(action);
            }
        }
        let states = cib.status().into_iter().flat_map(Element::children);
        for state in states.filter(|it| it.get("remote_node") == Some("true")) {
            let history = (node_state::resources_of(state).into_iter()).flat_map(Element::children);
            for id in (history.filter(|it| node_state::may_run(it))).filter_map(Element::id) {
                let vertex = this.vertex(id.split(':').next().unwrap_or(id));
                this.add_hosted(state.id().unwrap_or_default(), vertex);
            }
        }
        // A refresh deletes the history, but not the ownership entries.
        for owner in ownership::owners(cib).filter(|it| it.node_id() == it.node()) {
            let vertex = this.vertex(owner.base_resource());
            this.add_hosted(owner.node(), vertex);
        }
        this
    }

    /// Defers what conflicts with these actions. They may have been planned for one of the
    /// `earlier` configurations.
    pub fn await_all(&mut self, outstanding: &'a [Action], earlier: &[Element]) {
        self.exempt_fencing_notifications(outstanding);
        for (cause, action) in outstanding.iter().enumerate() {
            self.reserve(action, cause);
            // A connection stays while a command uses it, but only its monitor reports its loss.
            if let Some(connection) = remote_node(action).map(|id| self.vertex(id))
                && let Some(planned) = self.by_resource.get(&connection)
                && planned.iter().any(|it| it.task != Verb::Monitor)
            {
                self.search(connection, Towards::Prerequisites, cause);
            }
        }
        self.reserve_capacity(outstanding, earlier);
        self.await_removed(outstanding, earlier);
    }

    /// Defers an action, and thereby whatever conflicts with it.
    pub fn defer(&mut self, action: &'a Action, cause: usize) {
        if let std::collections::btree_map::Entry::Vacant(entry) = self.deferred.entry(action.id) {
            entry.insert(cause);
            self.open.push(action);
        }
    }

    /// Returns the deferred actions, with those that wait for them.
    pub fn into_deferred(mut self) -> Deferred {
        while let Some(action) = self.open.pop() {
            let cause = self.deferred[&action.id];
            for dependent in self.by_input.remove(&action.id).unwrap_or_default() {
                self.defer(dependent, cause);
            }
            // A node's resources must be able to leave while its shutdown waits.
            if actions::has_effect(action) && action.task != Task::Shutdown {
                self.reserve(action, cause);
            }
        }
        self.deferred
    }

    fn vertex(&mut self, id: &'a str) -> Vertex {
        let next = self.relations.vertex_count() + self.orphans.len();
        (self.relations.find(id)).unwrap_or_else(|| *self.orphans.entry(id).or_insert(next))
    }

    fn add_hosted(&mut self, remote: &'a str, resource: Vertex) {
        let connection = self.vertex(remote);
        self.hosted.entry(connection).or_default().insert(resource);
    }

    /// Defers the actions that conflict with one that has yet to end.
    fn reserve(&mut self, action: &'a Action, cause: usize) {
        for node in nodes(action) {
            let on_node = self.by_node.get(node).into_iter().flatten().copied();
            let conflicting = on_node.filter(|it| action.is_fencing() || it.task == Task::Shutdown);
            for other in conflicting.collect::<Vec<_>>() {
                self.defer(other, cause);
            }
        }
        let Some(vertex) = subject(action).map(|id| self.vertex(id)) else {
            return;
        };
        let is_housekeeping = action.interval_ms() > 0 || action.task == Task::ClearFailures;
        if is_housekeeping {
            return self.defer_resource(vertex, cause);
        }
        self.search(vertex, Towards::Dependents, cause);
        self.search(vertex, Towards::Prerequisites, cause);
        // The plan takes this resource for stopped, which can move anything connected to it.
        if probes_owner(self.cib, action) {
            for other in self.relations.connected(vertex) {
                self.defer_resource(other, cause);
            }
        }
    }

    fn search(&mut self, from: Vertex, towards: Towards, cause: usize) {
        let mut open = vec![from];
        while let Some(vertex) = open.pop() {
            if self.visited[towards as usize].insert(vertex) {
                self.defer_resource(vertex, cause);
                open.extend(self.relations.neighbours(vertex, towards));
                if let Towards::Dependents = towards {
                    open.extend(self.hosted.get(&vertex).into_iter().flatten());
                }
            }
        }
    }

    fn defer_resource(&mut self, vertex: Vertex, cause: usize) {
        for action in self.by_resource.remove(&vertex).unwrap_or_default() {
            if !self.exempt.contains(&action.id) {
                self.defer(action, cause);
            }
        }
    }

    /// Only the plan that fences a node tells a clone's other instances that one has ended.
    fn exempt_fencing_notifications(&mut self, outstanding: &[Action]) {
        let is_new = |fencing: &Action| {
            !(outstanding.iter()).any(|it| it.is_fencing() && it.node == fencing.node)
        };
        if !(self.graph.actions()).any(|it| it.kills_node() && is_new(it)) {
            return;
        }
        for actions in self.by_resource.values() {
            if !actions.iter().any(|it| actions::is_stop_or_demote(it)) {
                let announcing = actions.iter().filter(|it| {
                    it.task == Verb::Notify
                        && matches!(it.meta("notify_operation"), Some("stop" | "demote"))
                });
                self.exempt.extend(announcing.map(|it| it.id));
            }
        }
    }

    /// Defers the starts that need capacity on a node, if an outstanding action takes some that the
    /// plan does not count. The plan itself orders them after the stops that it knows of.
    fn reserve_capacity(&mut self, outstanding: &'a [Action], earlier: &[Element]) {
        let gates: BTreeMap<&str, &Action> = (self.graph.actions())
            .filter_map(|it| Some((capacity_gate(it)?, it)))
            .collect();
        if gates.is_empty() {
            return;
        }
        let takes_capacity = |it: &Action| {
            use Verb::{MigrateFrom, MigrateTo, Start, Stop};
            matches!(
                it.task,
                Task::Resource(Start | Stop | MigrateTo | MigrateFrom)
            )
        };
        let planned: BTreeSet<_> = (self.graph.actions().filter(|it| takes_capacity(it)))
            .flat_map(|it| nodes(it).map(move |node| (subject(it), node)))
            .collect();
        let current = self.consumers(self.cib.configuration());
        let former = self.consumers(earlier);
        for (cause, action) in outstanding.iter().enumerate() {
            let Some(vertex) = subject(action).map(|id| self.vertex(id)) else {
                continue;
            };
            let is_uncounted = |node: &&str| match current.contains(&vertex) {
                true => !planned.contains(&(subject(action), *node)),
                false => former.contains(&vertex),
            };
            if takes_capacity(action) || probes_owner(self.cib, action) {
                for gate in (nodes(action).filter(is_uncounted)).filter_map(|it| gates.get(it)) {
                    self.defer(gate, cause);
                }
            }
        }
    }

    /// Returns the resources that may have a utilization.
    fn consumers<'e>(&self, all: impl IntoIterator<Item = &'e Element>) -> BTreeSet<Vertex> {
        let sections = all.into_iter().filter_map(|it| it.child("resources"));
        let consumes = |it: &Element| it.is("utilization") || it.has("template");
        (sections.flat_map(Element::children))
            .filter(|top| top.descendants().any(consumes))
            .flat_map(Element::descendants)
            .filter_map(|it| self.relations.find(it.id()?))
            .collect()
    }

    /// A resource that is deleted during an action may have been renamed, so new ones wait for it.
    fn await_removed(&mut self, outstanding: &'a [Action], earlier: &[Element]) {
        if earlier.is_empty() {
            return;
        }
        let current = Relations::read(self.cib.configuration());
        for former in earlier.iter().map(|it| Relations::read([it])) {
            let is_removed = |id| former.find(id).is_some() && current.find(id).is_none();
            let is_added = |id| former.find(id).is_none() && current.find(id).is_some();
            if let Some(cause) =
                (outstanding.iter()).position(|it| subject(it).is_some_and(is_removed))
            {
                for action in (self.graph.actions()).filter(|it| subject(it).is_some_and(is_added))
                {
                    self.defer(action, cause);
                }
            }
        }
    }
}

/// Returns the resource that an action concerns, without an instance number. The fencing of a
/// remote node, whose id is its name, concerns its connection.
pub fn subject(action: &Action) -> Option<&str> {
    let fenced = action.node.as_ref().filter(|_| action.is_fencing());
    let remote = fenced.filter(|it| *it.uuid == *it.name.as_str());
    (action.rsc.as_ref().map(|rsc| rsc.id.base())).or(remote.map(|it| &*it.uuid))
}

/// Whether an action probes a resource that the ownership record shows on the probed node.
fn probes_owner(cib: &Cib, action: &Action) -> bool {
    let place = action.node.as_ref().zip(action.rsc.as_ref());
    actions::is_probe(action)
        && place
            .is_some_and(|(node, rsc)| ownership::find(cib, &node.uuid, rsc.id.as_str()).is_some())
}

/// If an action orders a node's starts after the stops that free its capacity, returns that node.
pub fn capacity_gate(action: &Action) -> Option<&str> {
    action.task.as_str().strip_prefix("load_stopped_")
}

fn remote_node(action: &Action) -> Option<&str> {
    let node = action.node.as_ref().filter(|_| action.router.is_some())?;
    Some(node.name.as_str())
}

/// Returns the nodes that an action needs.
fn nodes(action: &Action) -> impl Iterator<Item = &str> {
    let own = action.node.iter().map(|it| &it.name).chain(&action.router);
    let peers = ["migrate_source", "migrate_target"].map(|name| action.meta(name));
    (own.map(|it| it.as_str())).chain(peers.into_iter().flatten())
}
