//! Probes of resources that an earlier daemon left running.
//!
//! A restart of the daemon erases the node's history, and with it the digests that show a parameter
//! change that has not been applied. The first probe therefore uses the parameters with which the
//! resource runs, and records their digests. It also finds an instance that the new parameters
//! would not identify, such as the previous IP address.

use super::*;
use crate::executor::history::is_meta;

/// The resources that an earlier daemon left running.
#[derive(Debug, Default)]
pub(in crate::executor) struct InheritedResources {
    /// The agent and parameters of each resource that has had no operation since.
    pub(in crate::executor) running: BTreeMap<RscId, (AgentName, Vec<(String, String)>)>,
    /// The names of parameters that belong to single operations, and so differ between a start and
    /// a probe.
    pub(in crate::executor) operation_params: BTreeSet<String>,
}

impl InheritedResources {
    /// Returns the parameters for a probe, if they differ from the configured ones.
    fn probe_parameters(&self, probe: &OperationCommand) -> Option<Vec<(String, String)>> {
        let (agent, running) = self.running.get(&probe.op.rsc)?;
        let is_own =
            |(name, _): &&(String, String)| is_meta(name) || self.operation_params.contains(name);
        let running = running.iter().filter(|it| !is_own(it));
        let params: BTreeSet<_> = running.chain(probe.params.iter().filter(is_own)).collect();
        (*agent == probe.agent && params != probe.params.iter().collect())
            .then(|| params.into_iter().cloned().collect())
    }

    /// Call this when an operation is about to run.
    pub(super) fn prepare(&mut self, op: &mut QueuedOp) {
        let command = &mut op.command;
        if command.changes_state() {
            self.running.remove(&command.op.rsc);
        } else if command.op.task == Verb::Monitor && !command.recurring() {
            let params = self.probe_parameters(command);
            op.configured_params = params.map(|it| std::mem::replace(&mut command.params, it));
        }
    }

    /// Call this when an operation has ended. Returns true if it must be repeated with the
    /// configured parameters, which it then has.
    pub(super) fn finish(&mut self, op: &mut QueuedOp, outcome: &Outcome) -> bool {
        if op.command.op.task == Verb::Monitor && !op.command.recurring() {
            self.running.remove(&op.command.op.rsc);
        }
        let is_stopped = outcome.rc == OcfExit::NOT_RUNNING;
        let configured = op.configured_params.take().filter(|_| is_stopped);
        configured.map(|it| op.command.params = it).is_some()
    }
}
