//! The table of operations that may be in flight although no transition tracks them.
//!
//! | Event | From | To |
//! |---|---|---|
//! | Its node is lost | in a transition | `Abandoned` |
//! | The leadership ends | in a transition, `Abandoned`, `Resumed` | `Interrupted` |
//! | The leadership returns in the same term, or its incarnation responds | `Interrupted` | `Resumed` |
//! | Its node has a new incarnation | `Abandoned`; `Resumed` | `Ended`; `Interrupted` |
//! | The CIB shows it as pending | `Interrupted`; `Resumed` | `Ended`; `Abandoned` |
//! | A result, a rejection, or a new term | any of these | `Ended` |
//!
//! A `Foreign` row only mirrors the CIB.

use std::collections::BTreeSet;

use crate::cib::Command;
use crate::terms::{NodeId, OpKey, Term, TransitionKey};

/// The untracked operations, oldest first. The action limits keep their number small.
#[derive(Debug, Default)]
pub(super) struct Operations {
    rows: Vec<Operation>,
}

#[derive(Debug)]
struct Operation {
    /// The id of the `node_state`.
    node: String,
    op: OpKey,
    phase: Phase,
    /// Whether plans make way for it.
    is_awaited: bool,
}

#[derive(Debug)]
enum Phase {
    /// The CIB shows it as pending, and another coordinator requested it.
    Foreign,
    /// This coordinator gave up on it because its node became unresponsive.
    Abandoned(TransitionKey),
    /// It was in flight when the authority ended, and the CIB does not show it.
    Interrupted(Interruption),
    /// It was interrupted, and its node may still execute it under the current authority.
    Resumed(Interruption),
    /// It has ended, but plans still make way for it.
    Ended,
}

/// A command that was in flight when a leader lost contact with its majority.
#[derive(Debug)]
pub(super) struct Interruption {
    pub(super) key: TransitionKey,
    pub(super) term: Term,
    /// The node that executes it, and the incarnation that it was sent to.
    pub(super) executor: Option<(NodeId, u64)>,
    /// Whether its node can be queried about it; see `untracked::is_awaitable`.
    pub(super) is_awaitable: bool,
    /// The pending record of an activation that has none yet.
    pub(super) record: Option<Command>,
}

/// How the operations that plans make way for have changed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AwaitedChange {
    /// There is a new one, which the running transitions do not respect.
    Added(OpKey),
    Removed,
}

impl Operation {
    fn is_on(&self, node: &str, rsc: &str) -> bool {
        self.node == node && self.op.rsc.as_str() == rsc
    }

    fn is_foreign(&self) -> bool {
        matches!(self.phase, Phase::Foreign)
    }

    /// Whether the operation may be running, or may still begin.
    fn is_live(&self) -> bool {
        self.is_foreign() || self.outstanding_key().is_some()
    }

    /// Returns the key of a command of this daemon that its node may still execute.
    fn outstanding_key(&self) -> Option<&TransitionKey> {
        match &self.phase {
            Phase::Abandoned(key) | Phase::Resumed(Interruption { key, .. }) => Some(key),
            Phase::Foreign | Phase::Interrupted(_) | Phase::Ended => None,
        }
    }

    fn interruption(&self) -> Option<&Interruption> {
        match &self.phase {
            Phase::Interrupted(command) | Phase::Resumed(command) => Some(command),
            Phase::Foreign | Phase::Abandoned(_) | Phase::Ended => None,
        }
    }

    fn change(&mut self, next: impl FnOnce(Phase) -> Phase) {
        self.phase = next(std::mem::replace(&mut self.phase, Phase::Ended));
    }
}

impl Phase {
    /// Returns the phase of a command that its node is no longer expected to execute.
    fn suspended(self) -> Self {
        match self {
            Self::Abandoned(_) => Self::Ended,
            Self::Resumed(command) => Self::Interrupted(command),
            other => other,
        }
    }
}

impl Operations {
    fn push(&mut self, node: String, op: OpKey, phase: Phase) {
        self.rows.push(Operation {
            node,
            op,
            phase,
            is_awaited: false,
        });
    }

    /// Changes the phase of the selected rows, and returns whether there were any.
    fn change_where(
        &mut self,
        is_selected: impl Fn(&Operation) -> bool,
        next: impl Fn(Phase) -> Phase,
    ) -> bool {
        let selected = self.rows.iter_mut().filter(|it| is_selected(it));
        let count = selected.map(|it| it.change(&next)).count();
        self.drop_ended();
        count > 0
    }

    fn drop_ended(&mut self) {
        (self.rows).retain(|it| it.is_awaited || !matches!(it.phase, Phase::Ended));
    }

    /// Sets a resource's foreign operation on a node. Returns true if it had none and now has one.
    pub(super) fn set_foreign(&mut self, node: &str, rsc: &str, op: Option<OpKey>) -> bool {
        let is_previous = |it: &Operation| it.is_foreign() && it.is_on(node, rsc);
        let had_one = self.change_where(is_previous, |_| Phase::Ended);
        let Some(op) = op else { return false };
        self.push(node.to_owned(), op, Phase::Foreign);
        !had_one
    }

    /// Ends all foreign operations, and returns whether there were any.
    pub(super) fn clear_foreign(&mut self) -> bool {
        self.change_where(Operation::is_foreign, |_| Phase::Ended)
    }

    /// Tracks a command whose node became unresponsive but may still execute it. It replaces any
    /// earlier one for that resource and node.
    pub(super) fn abandon(&mut self, node: String, op: OpKey, key: TransitionKey) {
        self.change_where(|it| it.is_on(&node, op.rsc.as_str()), Phase::suspended);
        self.push(node, op, Phase::Abandoned(key));
    }

    /// Stops expecting a node to execute commands, which were sent to an incarnation that has ended.
    pub(super) fn suspend_node(&mut self, id: NodeId) {
        let node = id.to_string();
        self.change_where(|it| it.node == node, Phase::suspended);
    }

    /// Notes that the CIB shows a command, so that any later coordinator finds it there.
    pub(super) fn mark_recorded(&mut self, key: &TransitionKey) {
        let has_key = |it: &Operation| it.interruption().is_some_and(|it| it.key == *key);
        self.change_where(has_key, |phase| match phase {
            Phase::Resumed(command) => Phase::Abandoned(command.key),
            _ => Phase::Ended,
        });
    }

    /// Ends a command that has a result or will not be executed.
    pub(super) fn resolve(&mut self, key: &TransitionKey) {
        self.mark_recorded(key);
        self.change_where(|it| it.outstanding_key() == Some(key), |_| Phase::Ended);
    }

    /// Returns the commands that a node may still execute, ordered by resource.
    pub(super) fn outstanding_on(&self, id: NodeId) -> Vec<(&OpKey, &TransitionKey)> {
        let node = id.to_string();
        let rows = self.rows.iter().filter(|it| it.node == node);
        let mut commands: Vec<_> =
            (rows.filter_map(|it| Some((&it.op, it.outstanding_key()?)))).collect();
        commands.sort_by_key(|(op, _)| op.rsc.as_str());
        commands
    }

    pub(super) fn is_outstanding(&self, key: &TransitionKey) -> bool {
        self.outstanding_keys().any(|it| it == key)
    }

    pub(super) fn outstanding_keys(&self) -> impl Iterator<Item = &TransitionKey> {
        self.rows.iter().filter_map(Operation::outstanding_key)
    }

    /// Interrupts the outstanding commands when the leadership of `term` ends. `executor` returns
    /// the current incarnation of a node.
    pub(super) fn interrupt_outstanding(
        &mut self,
        term: Term,
        executor: impl Fn(&str) -> Option<(NodeId, u64)>,
    ) {
        let mut abandoned = Vec::new();
        for row in &mut self.rows {
            if let Phase::Abandoned(key) = &row.phase {
                abandoned.push((row.node.clone(), row.op.clone(), key.clone()));
            }
            row.change(Phase::suspended);
            row.is_awaited = false;
        }
        self.drop_ended();
        for (node, op, key) in abandoned {
            let command = Interruption {
                key,
                term,
                executor: executor(&node),
                is_awaitable: true,
                record: None,
            };
            self.interrupt(node, op, command);
        }
    }

    pub(super) fn interrupt(&mut self, node: String, op: OpKey, command: Interruption) {
        self.push(node, op, Phase::Interrupted(command));
    }

    /// Ends the selected interrupted commands.
    pub(super) fn drop_interrupted(&mut self, is_selected: impl Fn(&Interruption) -> bool) {
        let is_selected = |it: &Operation| it.interruption().is_some_and(&is_selected);
        self.change_where(is_selected, |_| Phase::Ended);
    }

    /// Returns the writes that record the interrupted activations as pending.
    pub(super) fn pending_records(&self) -> Vec<Command> {
        let interrupted = self.rows.iter().filter_map(Operation::interruption);
        interrupted.filter_map(|it| it.record.clone()).collect()
    }

    /// Expects the selected interrupted commands to be executed. Of several for one resource and
    /// node, the latest counts.
    pub(super) fn resume(&mut self, is_selected: impl Fn(&Interruption) -> bool) {
        for at in 0..self.rows.len() {
            let row = &self.rows[at];
            if !(row.interruption()).is_some_and(|it| it.is_awaitable && is_selected(it)) {
                continue;
            }
            let (node, rsc) = (row.node.clone(), row.op.rsc.clone());
            let same = (self.rows.iter_mut()).filter(|it| it.is_on(&node, rsc.as_str()));
            same.for_each(|it| it.change(Phase::suspended));
            self.rows[at].change(|phase| match phase {
                Phase::Interrupted(command) => Phase::Resumed(command),
                other => other,
            });
        }
        self.drop_ended();
    }

    /// Returns the nodes that have a foreign operation or an outstanding command.
    pub(super) fn busy_nodes(&self) -> BTreeSet<&str> {
        let live = self.rows.iter().filter(|it| it.is_live());
        live.map(|it| it.node.as_str()).collect()
    }

    /// Makes plans await the foreign operations and outstanding commands of exactly these nodes.
    pub(super) fn await_on(&mut self, nodes: &BTreeSet<String>) -> Option<AwaitedChange> {
        let previous = self.awaited();
        for row in &mut self.rows {
            row.is_awaited = row.is_live() && nodes.contains(&row.node);
        }
        self.drop_ended();
        let current = self.awaited();
        match current.difference(&previous).next() {
            Some((_, op)) => Some(AwaitedChange::Added(op.clone())),
            None => (previous != current).then_some(AwaitedChange::Removed),
        }
    }

    /// Returns the operations that plans make way for, each with its node.
    pub(super) fn awaited(&self) -> BTreeSet<(String, OpKey)> {
        let awaited = self.rows.iter().filter(|it| it.is_awaited);
        awaited.map(|it| (it.node.clone(), it.op.clone())).collect()
    }

    pub(super) fn has_awaited(&self) -> bool {
        self.rows.iter().any(|it| it.is_awaited)
    }

    pub(super) fn assert_invariants(&self) {
        let mut seen = BTreeSet::new();
        for row in &self.rows {
            let is_live = row.is_live();
            assert!(
                is_live || matches!(row.phase, Phase::Interrupted(_)) && !row.is_awaited,
                "plans await no operation that has ended"
            );
            assert!(
                !is_live || seen.insert((&row.node, row.op.rsc.as_str(), row.is_foreign())),
                "a resource has at most one foreign and one outstanding operation on a node"
            );
        }
    }
}
