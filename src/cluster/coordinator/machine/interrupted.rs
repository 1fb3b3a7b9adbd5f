//! Commands that are in flight when a leader loses contact with its majority.
//!
//! A new term invalidates them. If the leader regains its majority in the same term, however, they
//! are still valid and may not have reached their nodes yet. The coordinator then records the
//! activations as pending before it plans, so that their resources do not start elsewhere as well.
//! Starts that depend on any of the commands, including a stop, wait for its outcome.

use super::foreign_operations::{awaitable_operation, changes_state};
use super::*;

/// A command that changes a resource's state and whose outcome is unknown.
#[derive(Debug)]
pub(super) struct InterruptedCommand {
    term: Term,
    /// The node that executes it, and the incarnation that it was sent to.
    executor: Option<(NodeId, u64)>,
    key: TransitionKey,
    /// Its node's id and its operation, if its outcome can be awaited.
    awaited: Option<(String, OpKey)>,
    /// The pending record of an activation that has none yet.
    record: Option<Command>,
}

impl CoordinatorMachine {
    /// Saves the commands in flight, including abandoned ones. Call this before the authority
    /// changes.
    pub(super) fn save_interrupted_commands(&mut self) {
        let CommandAuthority::Leader(term) = self.authority else {
            return;
        };
        let executor = |id: Option<NodeId>| Some((id?, *self.incarnations.get(&id?)?));
        let mut commands = Vec::new();
        for ((node, _), (op, key)) in &self.abandoned {
            if !self.interrupted.iter().any(|it| it.key == *key) {
                commands.push(InterruptedCommand {
                    term,
                    executor: executor(node.parse().ok().map(NodeId)),
                    key: key.clone(),
                    awaited: Some((node.clone(), op.clone())),
                    record: None,
                });
            }
        }
        let actions = self.in_flight().filter(|(_, it)| {
            it.kind == ActionKind::Resource && it.op().is_some_and(|op| changes_state(&op.task))
        });
        for (at, action) in actions {
            let id = dispatch::executor_node(action).and_then(|name| self.id_of(name));
            let key = transition_key(&self.uuid, at.transition, action);
            commands.push(InterruptedCommand {
                term,
                executor: executor(id),
                awaited: awaitable_operation(action),
                record: failure::pending_record(action, &key),
                key,
            });
        }
        self.interrupted.extend(commands);
    }

    /// Records and awaits the saved commands that are still valid in `term` and that the CIB does
    /// not show.
    pub(super) fn record_interrupted_commands(&mut self, term: Term, effects: &mut Vec<Effect>) {
        let status = self.cib.status();
        self.interrupted.retain(|command| {
            let key = command.key.to_string();
            let mut elements = status.into_iter().flat_map(|it| it.descendants());
            command.term == term && !elements.any(|it| it.get("transition-key") == Some(&key))
        });
        let records: Vec<Command> = (self.interrupted.iter())
            .filter_map(|it| it.record.clone())
            .collect();
        for record in records {
            self.write(WritePurpose::Other, record, effects);
        }
        // A node may execute a command before this leader hears it again.
        self.await_interrupted_where(|_| true);
    }

    /// Awaits the outcome of the saved commands that this incarnation may still execute.
    pub(super) fn await_interrupted_commands(&mut self, id: NodeId, incarnation: u64) {
        self.await_interrupted_where(|it| it.executor == Some((id, incarnation)));
    }

    fn await_interrupted_where(&mut self, is_selected: impl Fn(&InterruptedCommand) -> bool) {
        for command in self.interrupted.iter().filter(|it| is_selected(it)) {
            if self.authority == CommandAuthority::Leader(command.term)
                && let Some((node, op)) = command.awaited.clone()
            {
                let at = (node, op.rsc.to_string());
                self.abandoned.insert(at, (op, command.key.clone()));
            }
        }
    }

    /// Drops a saved command that the CIB now shows, or that will not be executed.
    pub(super) fn forget_interrupted_command(&mut self, key: &TransitionKey) {
        self.interrupted.retain(|command| command.key != *key);
    }
}
