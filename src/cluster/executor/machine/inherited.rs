//! Probes of resources that an earlier daemon left running.
//!
//! A restart of the daemon erases the node's history, and with it the digests that show a parameter
//! change that has not been applied. The first probe therefore uses the parameters with which the
//! resource runs, and records their digests. It also finds an instance that the new parameters
//! would not identify, such as the previous IP address.
//!
//! If the agent has changed, or after a cleanup, a probe that does not find the resource is repeated
//! with the definition with which it was started.

use super::*;
use crate::executor::history::is_meta;
use crate::terms::{ExecStatus, OcfExit};

/// The resources that an earlier daemon left running.
#[derive(Debug, Default)]
pub(in crate::executor) struct InheritedResources {
    /// The agent and parameters of each resource that has had no operation since.
    pub(in crate::executor) running: BTreeMap<RscId, Definition>,
    /// The names of parameters that belong to single operations, and so differ between a start and
    /// a probe.
    pub(in crate::executor) operation_params: BTreeSet<String>,
    /// Like `running`, for resources whose history was cleaned up.
    pub(in crate::executor) cleaned: BTreeMap<RscId, Definition>,
    /// The resources that the earlier daemon knew to be stopped, and that have had no operation since.
    pub(in crate::executor) stopped: BTreeSet<RscId>,
}

/// An agent and its parameters.
pub(super) type Definition = (AgentName, Vec<(String, String)>);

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
            // A monitor that fails during a cleanup takes the place of the probe.
            let cleaned = self.cleaned.remove(&command.op.rsc);
            let cleaned =
                cleaned.filter(|it| command.op.task == Verb::Stop && it.0 == command.agent);
            if let Some((_, params)) = cleaned {
                command.params.retain(|it| is_meta(&it.0));
                command
                    .params
                    .extend(params.into_iter().filter(|it| !is_meta(&it.0)));
            }
            self.take(&command.op.rsc);
        } else if command.op.task == Verb::Monitor
            && !command.recurring()
            && let Some(params) = self.probe_parameters(command)
        {
            op.configured = Some((
                command.agent.clone(),
                std::mem::replace(&mut command.params, params),
            ));
        }
    }

    /// Returns the outcome to report. A failed probe of a resource that was known to be stopped would
    /// make it count as active twice, so that a mere reload restarted it on its healthy node.
    pub(super) fn excuse_probe(&self, command: &OperationCommand, outcome: Outcome) -> Outcome {
        let is_probe = command.op.task == Verb::Monitor && !command.recurring();
        let says_nothing = outcome.is_not_run
            || outcome.status == ExecStatus::TimedOut
            || outcome.status == ExecStatus::Done && outcome.rc == OcfExit::ERROR;
        match is_probe && says_nothing && self.stopped.contains(&command.op.rsc) {
            true => Outcome::done(OcfExit::NOT_RUNNING.0),
            false => outcome,
        }
    }

    fn take(&mut self, rsc: &RscId) -> Option<Definition> {
        self.stopped.remove(rsc);
        self.running.remove(rsc).or(self.cleaned.remove(rsc))
    }

    /// Call this before a resource's history is cleaned up.
    pub(super) fn clean_up(&mut self, rsc: &RscId, history: Option<&CachedResourceHistory>) {
        let running = history
            .and_then(CachedResourceHistory::teardown)
            .map(|it| (it.agent.clone(), it.params.clone()));
        let running = running.or(self.take(rsc));
        self.cleaned.extend(running.map(|it| (rsc.clone(), it)));
    }

    /// Call this when an operation has ended. Returns true if it must be repeated with
    /// another definition, which it then has.
    pub(super) fn finish(&mut self, op: &mut QueuedOp, outcome: &Outcome) -> bool {
        let command = &mut op.command;
        if command.op.task != Verb::Monitor || command.recurring() {
            return false;
        }
        let is_stopped = outcome.rc == OcfExit::NOT_RUNNING;
        let previous = self.take(&command.op.rsc);
        let identifying = |params: &[(String, String)]| -> BTreeSet<(String, String)> {
            let own = params
                .iter()
                .filter(|it| !is_meta(&it.0) && !self.operation_params.contains(&it.0));
            own.cloned().collect()
        };
        let previous = previous.filter(|(agent, params)| {
            *agent != command.agent
                || is_stopped && identifying(params) != identifying(&command.params)
        });
        // The previous definition may have been the mistake.
        let is_rejected = matches!(outcome.rc.0, 2 | 5 | 6);
        let next = match (op.configured.take(), previous) {
            (Some(it), _) if is_stopped || is_rejected => it,
            (None, Some((agent, mut params))) if !matches!(outcome.rc.effective().0, 0 | 8) => {
                params.retain(|it| !is_meta(&it.0));
                params.extend(command.params.iter().filter(|it| is_meta(&it.0)).cloned());
                op.configured = Some((command.agent.clone(), command.params.clone()));
                (agent, params)
            }
            _ => return false,
        };
        (command.agent, command.params) = next;
        true
    }
}
