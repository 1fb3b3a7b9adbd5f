//! Operations in flight that no transition tracks: a previous coordinator requested them, or this
//! one did just before their node became briefly unresponsive. Plans make way for them as for any
//! outstanding action, until their result is known or the node confirms that they never started.

use super::cib_diff::resources_of;
use super::*;
use crate::cib::status::node_state::CONNECTION_HOST;
use crate::coordinator::conflicts;
use crate::graph::NodeRef;
use crate::xml::Element;

impl CoordinatorMachine {
    /// Scans the CIB for pending operations of other coordinators. Called when the authority
    /// changes or history is removed.
    pub(super) fn scan_foreign_operations(&mut self) {
        let states = self.cib.status().into_iter().flat_map(Element::children);
        self.foreign = states
            .filter(|state| state.is("node_state"))
            .flat_map(|state| {
                let resources = resources_of(state).into_iter().flat_map(Element::children);
                resources.filter_map(|rsc| {
                    let op = self.foreign_operation(rsc)?;
                    Some(((state.id()?.to_owned(), rsc.id()?.to_owned()), op))
                })
            })
            .collect();
    }

    /// Handles a change to a resource's history on a node. Returns true if the change reveals a new
    /// pending operation of another coordinator. Several changes can arrive at once, and only their
    /// net result is visible. The history is therefore read from the CIB.
    pub(super) fn update_foreign_operation(&mut self, node: &str, rsc: &str) -> bool {
        let states = self.cib.status();
        let state = states.and_then(|all| all.child_by_id("node_state", node));
        let history = state
            .and_then(resources_of)
            .and_then(|all| all.child_by_id("lrm_resource", rsc));
        let key = (node.to_owned(), rsc.to_owned());
        if let Some(op) = history.and_then(|it| self.foreign_operation(it)) {
            return self.foreign.insert(key, op).is_none();
        }
        self.foreign.remove(&key);
        false
    }

    /// Returns the pending operation in this history that another coordinator requested.
    fn foreign_operation(&self, history: &Element) -> Option<OpKey> {
        let id = history.id().unwrap_or_default();
        let pending = (history.children()).filter_map(|op| cib_diff::read_pending(id, op));
        let mut foreign = pending
            .filter(|it| it.key.uuid != self.uuid)
            .map(|it| it.op);
        foreign.find(|op| op.interval_ms == 0 && changes_state(&op.task))
    }

    /// Tracks a command whose node became unresponsive but may still execute it.
    pub(super) fn track_abandoned(&mut self, action: &Action, key: &TransitionKey) {
        if let Some((node, op)) = awaitable_operation(action) {
            let at = (node, op.rsc.to_string());
            self.abandoned.insert(at, (op, key.clone()));
        }
    }

    /// Stops tracking an abandoned command whose outcome is now known.
    pub(super) fn resolve_abandoned(&mut self, key: &TransitionKey) {
        self.abandoned.retain(|_, (_, abandoned)| abandoned != key);
    }

    /// Drops a node's abandoned commands: a new incarnation never executes commands that were sent
    /// to the previous incarnation.
    pub(super) fn drop_abandoned(&mut self, id: NodeId) {
        self.abandoned
            .retain(|(node, _), _| *node != id.to_string());
    }

    /// Rescans after the history of a node, or of some of its resources, was removed.
    pub(super) fn rescan_foreign_operations(&mut self) {
        if !self.foreign.is_empty() {
            self.scan_foreign_operations();
        }
    }

    /// Plans again if the untracked operations have changed. Those on lost nodes do not count,
    /// because their outcome may never be reported. Each responsive member has been queried about
    /// its own, and a remote node by the member that hosts its connection.
    pub(super) fn reconcile_untracked_operations(&mut self, effects: &mut Vec<Effect>) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        let abandoned = self.abandoned.iter().map(|(at, (op, _))| (at, op));
        let current: BTreeSet<_> = (self.foreign.iter().chain(abandoned))
            .filter(|((node, _), _)| self.is_node_alive(node))
            .map(|((node, _), op)| (node.clone(), op.clone()))
            .collect();
        let previous = std::mem::replace(&mut self.awaited_operations, current);
        if let Some((_, op)) = self.awaited_operations.difference(&previous).next() {
            self.abort(Abort::restart("Foreign event"), &op.to_string(), effects);
        } else if previous != self.awaited_operations {
            self.request_plan(PlanReason::Complete);
        }
    }

    pub(super) fn untracked_actions(&self) -> Vec<Action> {
        let actions = self.awaited_operations.iter().map(|(id, op)| {
            let (name, uuid) = (self.name_of_uuid(id).into(), id.as_str().into());
            conflicts::pending_action(op, NodeRef { name, uuid })
        });
        actions.collect()
    }

    /// Whether the node with this id is alive, or may still turn out to be. For a remote node, checks
    /// the member that hosts its connection.
    fn is_node_alive(&self, node: &str) -> bool {
        let alive = |id: &NodeId| {
            matches!(self.peers.get(id), Some(PeerLiveness::Alive { .. })) || self.is_in_doubt(*id)
        };
        if let Ok(id) = node.parse().map(NodeId)
            && self.members.contains_key(&id)
        {
            return alive(&id);
        }
        let states = self.cib.status();
        let state = states.and_then(|all| all.child_by_id("node_state", node));
        let connected = state.filter(|state| state.get("in_ccm").is_some_and(|it| it != "0"));
        let host = connected.and_then(|state| state.get(CONNECTION_HOST));
        host.and_then(|host| self.id_of(&NodeName::from(host)))
            .is_some_and(|id| alive(&id))
    }
}

/// Returns the node id and the operation of an action whose outcome dependents must await. Actions
/// on remote nodes are excluded, because a remote node is queried only about operations that the
/// CIB records (`daemon/remote/write.rs`). The wait for an undelivered command would never end.
pub(super) fn awaitable_operation(action: &Action) -> Option<(String, OpKey)> {
    let node = action.node.as_ref().filter(|_| action.router.is_none())?;
    let op = action.op().filter(|op| changes_state(&op.task))?;
    Some((node.uuid.to_string(), op))
}

/// Whether an operation with this verb changes its resource's state. Resources that are ordered
/// after that resource must wait until the operation ends.
pub(super) fn changes_state(verb: &Verb) -> bool {
    match verb {
        Verb::Start | Verb::Promote | Verb::MigrateTo | Verb::MigrateFrom => true,
        Verb::Stop | Verb::Demote => true,
        Verb::Monitor
        | Verb::Notify
        | Verb::Reload
        | Verb::ReloadAgent
        | Verb::MetaData
        | Verb::Cancel
        | Verb::Delete
        | Verb::Other(_) => false,
    }
}

/// Whether a plan closes the connection to the remote node of an untracked operation. If the
/// connection has failed, the outcome cannot arrive before its recovery.
pub(super) fn loses_connection(operation: &Action, graph: &Graph) -> bool {
    let node = operation.node.as_ref().map(|it| &*it.uuid);
    let mut closing = (graph.actions()).filter(|it| it.task == Verb::Stop || it.kills_node());
    closing.any(|it| conflicts::subject(it) == node)
}
