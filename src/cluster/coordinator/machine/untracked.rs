//! Operations in flight that no transition tracks. Plans make way for them as for any outstanding
//! action, until their result is known or the node confirms that they never started. There are
//! three kinds:
//!
//! - A previous coordinator requested them.
//! - This one did, just before their node became briefly unresponsive.
//! - This one did, and then lost contact with its majority. A new term invalidates them. In the same
//!   term, however, they are still valid and may not have reached their nodes yet. The coordinator
//!   then records the activations as pending before it plans, so that their resources do not start
//!   elsewhere as well.

use super::operations::{AwaitedChange, Interruption};
use super::schedule::PlanReason;
use super::writes::WritePurpose;
use super::{CoordinatorMachine, dispatch, failure};
use crate::cib::status::node_state::CONNECTION_HOST;
use crate::coordinator::abort::Abort;
use crate::coordinator::cib_diff::{self, OpHistoryEntry, resources_of};
use crate::coordinator::types::{CommandAuthority, Effect, NodeLevelAction};
use crate::coordinator::{conflicts, join};
use crate::graph::{Action, ActionKind, Graph, NodeRef};
use crate::terms::{NodeId, NodeName, OpKey, Term, TransitionKey, Verb};
use crate::xml::Element;

impl CoordinatorMachine {
    /// Scans the CIB for pending operations of other coordinators.
    pub(super) fn scan_foreign_operations(&mut self) {
        self.operations.clear_foreign();
        let states = self.cib.status().into_iter();
        for state in states.flat_map(|all| all.children_named("node_state")) {
            for history in resources_of(state).into_iter().flat_map(Element::children) {
                if let (Some(node), Some(rsc)) = (state.id(), history.id())
                    && let Some(op) = self.foreign_operation(history)
                {
                    self.operations.set_foreign(node, rsc, Some(op));
                }
            }
        }
    }

    /// Rescans after the history of a node, or of some of its resources, was removed.
    pub(super) fn rescan_foreign_operations(&mut self) {
        if self.operations.clear_foreign() {
            self.scan_foreign_operations();
        }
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
        let op = history.and_then(|it| self.foreign_operation(it));
        self.operations.set_foreign(node, rsc, op)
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
        if let Some((node, op)) = state_change(action).filter(|_| is_awaitable(action)) {
            self.operations.abandon(node, op, key.clone());
        }
    }

    /// An incarnation executes only the commands that were sent to it.
    pub(super) fn on_new_incarnation(&mut self, id: NodeId, incarnation: u64) {
        self.operations.suspend_node(id);
        if self.is_leader() {
            (self.operations).resume(|it| it.executor == Some((id, incarnation)));
        }
    }

    /// Saves the commands in flight, including abandoned ones, when the leadership of `term` ends.
    pub(super) fn interrupt_commands(&mut self, term: Term) {
        let executor = |id: NodeId| Some((id, self.membership.incarnation(id)?));
        (self.operations).interrupt_outstanding(term, |node| executor(NodeId(node.parse().ok()?)));
        let actions = (self.in_flight()).filter(|(_, it)| it.kind == ActionKind::Resource);
        let commands = actions.filter_map(|(at, action)| {
            let (node, op) = state_change(action)?;
            let id = dispatch::executor_node(action).and_then(|name| self.membership.id_of(name));
            let key = self.transition_key(at, action);
            let command = Interruption {
                term,
                executor: id.and_then(executor),
                is_awaitable: is_awaitable(action),
                record: failure::pending_record(action, &key),
                key,
            };
            Some((node, op, command))
        });
        for (node, op, command) in commands.collect::<Vec<_>>() {
            self.operations.interrupt(node, op, command);
        }
    }

    /// Records and awaits the saved commands that are still valid in `term` and that the CIB does
    /// not show.
    pub(super) fn resume_commands(&mut self, term: Term, effects: &mut Vec<Effect>) {
        let status = self.cib.status();
        self.operations.drop_interrupted(|command| {
            let key = command.key.to_string();
            let mut elements = status.into_iter().flat_map(Element::descendants);
            command.term != term || elements.any(|it| it.get("transition-key") == Some(&key))
        });
        for record in self.operations.pending_records() {
            self.write(WritePurpose::Other, record, effects);
        }
        // A node may execute a command before this leader hears it again.
        self.operations.resume(|_| true);
    }

    /// Plans again if the untracked operations have changed. Those on lost nodes do not count,
    /// because their outcome may never be reported. Each responsive member has been queried about
    /// its own, and a remote node by the member that hosts its connection.
    pub(super) fn reconcile_untracked_operations(&mut self, effects: &mut Vec<Effect>) {
        let nodes = self.operations.busy_nodes().into_iter();
        let alive = nodes.filter(|node| self.is_node_alive(node));
        let alive = alive.map(str::to_owned).collect();
        match self.operations.await_on(&alive) {
            Some(AwaitedChange::Added(op)) => {
                self.abort(Abort::restart("Foreign event"), &op.to_string(), effects);
            }
            Some(AwaitedChange::Removed) => self.schedule.request(PlanReason::Complete),
            None => {}
        }
    }

    pub(super) fn untracked_actions(&self) -> Vec<Action> {
        let actions = self.operations.awaited().into_iter().map(|(id, op)| {
            let (name, uuid) = (self.membership.name_of_uuid(&id).into(), id.as_str().into());
            conflicts::pending_action(&op, NodeRef { name, uuid })
        });
        actions.collect()
    }

    /// Whether the node with this id is alive, or may still turn out to be. For a remote node, checks
    /// the member that hosts its connection.
    fn is_node_alive(&self, node: &str) -> bool {
        let alive = |id| self.membership.is_alive(id) || self.is_in_doubt(id);
        if let Ok(id) = node.parse().map(NodeId)
            && self.membership.is_member(id)
        {
            return alive(id);
        }
        let states = self.cib.status();
        let state = states.and_then(|all| all.child_by_id("node_state", node));
        let connected = state.filter(|state| state.get("in_ccm").is_some_and(|it| it != "0"));
        let host = connected.and_then(|state| state.get(CONNECTION_HOST));
        host.and_then(|host| self.membership.id_of(&NodeName::from(host)))
            .is_some_and(alive)
    }

    /// Handles a gap in the CIB updates. The missed updates may have contained action results that
    /// have since been overwritten. Commands sent in this term are still valid, so the coordinator
    /// queries their nodes for the outcome instead of abandoning the commands.
    pub(super) fn on_missed_changes(&mut self, effects: &mut Vec<Effect>) {
        let has_result = |a: &Action| {
            a.kind == ActionKind::Resource && a.task != Verb::Cancel && a.task != Verb::Delete
        };
        for (at, action) in self.in_flight().filter(|(_, a)| has_result(a)) {
            let node = dispatch::executor_node(action).and_then(|name| self.membership.id_of(name));
            let (Some(node), Some(op)) = (node, action.op()) else {
                continue;
            };
            let key = self.transition_key(at, action);
            let request = NodeLevelAction::ReportOutcome(op);
            effects.push(match (&action.router, &action.node) {
                (Some(_), Some(remote)) => {
                    Effect::SendRemoteRequest(node, remote.name.clone(), key, request)
                }
                _ => Effect::SendRequest(node, key, request),
            });
        }
        if self.authority != CommandAuthority::None {
            self.abort(Abort::restart("Changes were missed"), "", effects);
        }
    }

    /// Queries a node for the outcome of pending operations that no action is waiting for. The
    /// coordinator that requested these operations is gone or has abandoned them. Their commands
    /// may never have reached the node.
    pub(super) fn query_pending_operations(&self, id: NodeId, effects: &mut Vec<Effect>) {
        for (op, key) in self.operations.outstanding_on(id) {
            effects.push(Effect::SendRequest(
                id,
                key.clone(),
                NodeLevelAction::ReportOutcome(op.clone()),
            ));
        }
        let resources = join::state_of(&self.cib, id)
            .and_then(|state| state.descend(&["lrm", "lrm_resources"]))
            .into_iter()
            .flat_map(|all| all.children());
        for rsc in resources {
            let pending = |op| cib_diff::read_pending(rsc.id()?, op);
            for entry in rsc.children().filter_map(pending) {
                if !self.operations.is_outstanding(&entry.key)
                    && self.find_in_flight(&entry.key).is_none()
                {
                    effects.push(Effect::SendRequest(
                        id,
                        entry.key,
                        NodeLevelAction::ReportOutcome(entry.op),
                    ));
                }
            }
        }
    }

    /// Queries a node about a pending operation that this coordinator did not request. The node may
    /// not know the operation either: the entry may have been written by hand or restored with an
    /// old CIB.
    pub(super) fn query_operation_outcome(
        &self,
        node: &str,
        entry: &OpHistoryEntry,
        effects: &mut Vec<Effect>,
    ) {
        if let Ok(id) = node.parse().map(NodeId)
            && self.membership.is_alive(id)
        {
            let request = NodeLevelAction::ReportOutcome(entry.op.clone());
            effects.push(Effect::SendRequest(id, entry.key.clone(), request));
        }
    }
}

/// Returns the node id and the operation of an action that changes its resource's state.
fn state_change(action: &Action) -> Option<(String, OpKey)> {
    let op = action.op().filter(|op| changes_state(&op.task))?;
    Some((action.node.as_ref()?.uuid.to_string(), op))
}

/// Whether dependents can await an action's outcome. A remote node is queried only about operations
/// that the CIB records (`daemon/remote/write.rs`), so the wait for an undelivered command would
/// never end.
fn is_awaitable(action: &Action) -> bool {
    action.router.is_none()
}

/// Whether an operation with this verb changes its resource's state. Resources that are ordered
/// after that resource must wait until the operation ends.
fn changes_state(verb: &Verb) -> bool {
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
