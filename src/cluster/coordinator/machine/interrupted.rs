//! Commands that are in flight when a leader loses contact with its majority.
//!
//! A new term invalidates them. If the leader regains its majority in the same term, however, they
//! are still valid and may not have reached their nodes yet. The coordinator then records the
//! activations as pending before it plans, so that their resources do not start elsewhere as well.
//! Starts that depend on any of the commands, including a stop, wait for its outcome.

use super::foreign_operations::changes_state;
use super::*;

/// A command that changes a resource's state and whose outcome is unknown.
#[derive(Debug)]
pub(super) struct InterruptedCommand {
    term: Term,
    /// The node that executes it, and the incarnation that it was sent to.
    executor: Option<(NodeId, u64)>,
    action: Action,
    key: TransitionKey,
}

impl CoordinatorMachine {
    /// Saves the commands in flight. Call this before the authority changes.
    pub(super) fn save_interrupted_commands(&mut self) {
        let (CommandAuthority::Leader(term), State::Executing(t)) = (self.authority, &self.state)
        else {
            return;
        };
        let actions = t.execution.in_flight();
        let commands = actions
            .filter(|action| action.kind == ActionKind::Resource)
            .map(|action| {
                let id = dispatch::executor_node(action).and_then(|name| self.id_of(name));
                InterruptedCommand {
                    term,
                    executor: id.and_then(|id| Some((id, *self.incarnations.get(&id)?))),
                    action: action.clone(),
                    key: transition_key(&self.uuid, t.number, action),
                }
            });
        let commands: Vec<InterruptedCommand> = commands
            .filter(|it| it.action.op().is_some_and(|op| changes_state(&op.task)))
            .collect();
        self.interrupted.extend(commands);
    }

    /// Records the saved commands that are still valid in `term` and that the CIB does not show.
    pub(super) fn record_interrupted_commands(&mut self, term: Term, effects: &mut Vec<Effect>) {
        let status = self.cib.status();
        self.interrupted.retain(|command| {
            let key = command.key.to_string();
            let mut elements = status.into_iter().flat_map(|it| it.descendants());
            command.term == term && !elements.any(|it| it.get("transition-key") == Some(&key))
        });
        let records: Vec<Command> = (self.interrupted.iter())
            .filter_map(|it| failure::pending_record(&it.action, &it.key))
            .collect();
        for record in records {
            self.write(WritePurpose::Other, record, effects);
        }
    }

    /// Awaits the outcome of the saved commands that this incarnation may still execute.
    pub(super) fn await_interrupted_commands(&mut self, id: NodeId, incarnation: u64) {
        let commands = std::mem::take(&mut self.interrupted);
        for command in &commands {
            let is_valid = self.authority == CommandAuthority::Leader(command.term);
            if is_valid && command.executor == Some((id, incarnation)) {
                self.track_abandoned(&command.action, &command.key);
            }
        }
        self.interrupted = commands;
    }

    /// Drops a saved command that the CIB now shows.
    pub(super) fn forget_interrupted_command(&mut self, key: &TransitionKey) {
        self.interrupted.retain(|command| command.key != *key);
    }
}
