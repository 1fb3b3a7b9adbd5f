//! The operations in progress, recorded for the next daemon of the same boot.
//!
//! A daemon that starts kills the agents of its predecessor, but a service may go on with what its
//! agent had requested. A probe then sees a state that is about to change: dependents would start
//! on a service that is shutting down, or a second instance would be promoted.

use std::collections::BTreeMap;

use systole_host::in_process::InProcessKind;

use super::types::{OperationCommand, Outcome};
use crate::clock::Mono;
use crate::terms::{ExecStatus, OcfExit, RscId, Verb};

/// An operation and the time at which it times out.
pub(super) type JournalEntry = (Verb, Mono);

/// At most one unfinished operation for each resource.
#[derive(Debug, Default)]
pub(super) struct OperationJournal {
    /// Operations of this daemon, including failed ones that await recovery.
    running: BTreeMap<RscId, JournalEntry>,
    /// Operations of earlier daemons.
    interrupted: BTreeMap<RscId, JournalEntry>,
}

impl OperationJournal {
    /// Creates a journal from the entries that the previous daemon left.
    pub(super) fn recover(interrupted: BTreeMap<RscId, JournalEntry>) -> Self {
        Self {
            running: BTreeMap::new(),
            interrupted,
        }
    }

    /// Returns what the next daemon must know. Must be stored before an agent runs.
    pub(super) fn entries(&self) -> BTreeMap<RscId, JournalEntry> {
        let mut entries = self.running.clone();
        entries.extend(self.interrupted.clone());
        entries
    }

    /// Whether a start may have left processes that the agent's monitor does not see yet.
    pub(super) fn has_interrupted_start(&self, rsc: &RscId) -> bool {
        matches!(self.interrupted.get(rsc), Some((Verb::Start, _)))
    }

    /// Records that an agent is about to run.
    pub(super) fn begin(&mut self, now: Mono, command: &OperationCommand) {
        let (agent, op) = (&command.agent, &command.op);
        let ends_with_daemon = agent.is_fencing()
            || agent.is_connection()
            || InProcessKind::is_batched(agent.provider.as_deref(), &agent.kind);
        // The ownership record covers both ends of a migration.
        let is_recorded = matches!(
            op.task,
            Verb::Start | Verb::Stop | Verb::Promote | Verb::Demote
        );
        if ends_with_daemon || !is_recorded {
            return;
        }
        let entry = (op.task.clone(), now.plus(command.timeout_ms()));
        if op.task == Verb::Demote {
            // A demotion is only the first half of the recovery.
            self.running.entry(op.rsc.clone()).or_insert(entry);
        } else {
            self.interrupted.remove(&op.rsc);
            self.running.insert(op.rsc.clone(), entry);
        }
    }

    /// Records that an agent has exited. A failed start or role change may still take effect, and a
    /// daemon restart erases the failure from the history, so its entry stays.
    pub(super) fn end(&mut self, command: &OperationCommand, outcome: &Outcome) {
        let has_succeeded = outcome.status == ExecStatus::Done && outcome.rc == OcfExit::OK;
        let is_settled = match command.op.task {
            Verb::Start | Verb::Promote | Verb::Demote => has_succeeded,
            Verb::Stop => true,
            // A probe follows a cleanup of the failure.
            Verb::Monitor => !command.recurring(),
            _ => false,
        };
        if is_settled {
            self.running.remove(&command.op.rsc);
        }
    }

    /// Returns the outcome to report. A probe fails if an interrupted operation may still take
    /// effect, so that the policy engine recovers the resource.
    pub(super) fn check_probe(
        &mut self,
        now: Mono,
        command: &OperationCommand,
        outcome: Outcome,
    ) -> Outcome {
        let is_probe = command.op.task == Verb::Monitor && !command.recurring();
        let entry = self.interrupted.get(&command.op.rsc);
        let Some((task, deadline)) =
            entry.filter(|_| is_probe && outcome.status == ExecStatus::Done)
        else {
            return outcome;
        };
        // A late promotion would give two promoted instances, so its entry never expires.
        let is_open = now < *deadline || *task == Verb::Promote;
        let rc = match (task, outcome.rc.effective()) {
            (Verb::Stop | Verb::Promote, OcfExit::OK) if is_open => OcfExit::ERROR,
            (Verb::Stop | Verb::Demote, OcfExit::PROMOTED) if is_open => OcfExit::FAILED_PROMOTED,
            (_, OcfExit::OK | OcfExit::PROMOTED | OcfExit::NOT_RUNNING) => {
                self.interrupted.remove(&command.op.rsc);
                return outcome;
            }
            _ => return outcome,
        };
        let reason =
            format!("{task} was interrupted by a daemon restart and may still take effect");
        Outcome {
            rc,
            reason: Some(reason),
            ..outcome
        }
    }
}
