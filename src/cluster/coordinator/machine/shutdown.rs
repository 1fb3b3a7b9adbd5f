//! Approves a node's shutdown, once the node has been probed.
//!
//! The policy engine takes a resource without history for stopped, as after a daemon restart, and
//! does not order the shutdown after its probe. The node would leave with the resource running.

use std::collections::BTreeSet;

use super::CoordinatorMachine;
use super::writes::{ActionRef, WritePurpose};
use crate::cib::Command;
use crate::coordinator::types::{Effect, NodeLevelAction};
use crate::coordinator::walk::{GraphExecution, is_probe};
use crate::graph::{Action, Task};
use crate::lifecycle::{Transition as Lifecycle, joined_incarnation};
use crate::terms::NodeName;

impl CoordinatorMachine {
    pub(super) fn approve_shutdown(
        &mut self,
        at: ActionRef,
        name: &NodeName,
        effects: &mut Vec<Effect>,
    ) {
        let Some(id) = self.membership.id_of(name) else {
            return self.confirm(at);
        };
        let state = crate::xml::Element::new("node_state")
            .with("id", id.to_string())
            .with("uname", name.as_str())
            .with("crm-debug-origin", "coordinator")
            .with("expected", "down");
        let update = Command::modify("status", state).or_create();
        let command = match self.is_leader() {
            true => Lifecycle::Approve(id, joined_incarnation(&self.cib, id)).with(vec![update]),
            // A node without quorum writes to its own copy of the CIB, which no join can change.
            false => update,
        };
        self.write(WritePurpose::Confirms(at), command, effects);
    }

    /// Tells a node to exit if the committed action is its shutdown. The next leader would fence a
    /// node that had exited before the commit.
    pub(super) fn announce_approval(&mut self, at: ActionRef, effects: &mut Vec<Effect>) {
        let action = self
            .transitions
            .get(&at.transition)
            .and_then(|it| it.execution.action(at.id));
        if let Some(action) = action.filter(|it| it.task == Task::Shutdown)
            && let Some(id) = action
                .node
                .as_ref()
                .and_then(|it| self.membership.id_of(&it.name))
        {
            let key = self.transition_key(at, action);
            // The coordinator's own node shuts down last. // rules/cluster §12.3
            match id == self.settings.me {
                true => self.transition_mut(at).deferred_shutdown = Some(key),
                false => effects.push(Effect::SendRequest(id, key, NodeLevelAction::Shutdown)),
            }
        }
    }
}

/// The nodes whose shutdown waits.
#[derive(Debug, Default)]
pub(super) struct UnprobedNodes(BTreeSet<NodeName>);

impl UnprobedNodes {
    /// Finds the nodes with a probe that has not ended.
    pub(super) fn find(execution: &GraphExecution) -> Self {
        let probes = execution
            .graph
            .actions()
            .filter(|it| is_probe(it) && !execution.has_ended(it.id));
        let nodes = probes.filter_map(|it| Some(it.node.as_ref()?.name.clone()));
        Self(nodes.collect())
    }

    /// Ends the wait if only shutdowns can run, because the probes may be ordered after them.
    pub(super) fn release_if_stalled(&mut self, execution: &GraphExecution) {
        let mut open = execution.in_flight().chain(execution.ready_actions());
        if open.all(|it| it.task == Task::Shutdown) {
            self.0.clear();
        }
    }

    /// Whether this action must wait.
    pub(super) fn holds(&self, action: &Action) -> bool {
        action.task == Task::Shutdown
            && (action.node.as_ref()).is_some_and(|node| self.0.contains(&node.name))
    }
}
