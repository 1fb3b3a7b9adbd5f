//! Per-resource history cached on the node. The executor reports this history again after a loss of
//! quorum. The history also lets a stop use the same parameters as the start.
//! // rules/cluster §13.5

use crate::terms::{ExecStatus, RscId, Standard, Verb};

use systole_host::vip::list;

use super::agent::systemd;
use super::types::{Effect, Execution, Invocation, OperationCommand, Outcome};

/// Timeout of an emergency stop, such as the last-resort removal of an address.
const EMERGENCY_STOP_TIMEOUT_MS: u64 = 5000;

/// The meta attributes that describe a clone.
const CLONE_META: [&str; 9] = [
    "clone",
    "clone_max",
    "clone_node_max",
    "globally_unique",
    "master_max",
    "master_node_max",
    "notify",
    "promoted_max",
    "promoted_node_max",
];

/// The cached history of one resource.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct CachedResourceHistory {
    /// The last non-recurring operation that failed.
    failed: Option<Execution>,
    /// The last failure of a recurring operation, unless that operation has succeeded since.
    failed_recurring: Option<Execution>,
    /// The last non-recurring operation with the expected result.
    done: Option<Execution>,
    /// The last probe that unexpectedly found the resource running. An earlier daemon may have
    /// started it.
    found_by_probe: Option<Execution>,
    /// Results of recurring operations since the last state-changing operation, newest first.
    recurring: Vec<Execution>,
    /// The parameters (without `CRM_meta_*`) that a stop must use. Every start sets them, whatever
    /// its result. A reload or probe sets them if it finds the resource running.
    params: Option<Vec<(String, String)>>,
    /// Whether the resource may be running here. Unlike [`CachedResourceHistory::is_active`], this
    /// also covers probe results, starts in progress, and leftovers of a failed start.
    may_run: MayRun,
    /// Whether the resource may be promoted.
    promoted: bool,
    /// Whether the last start found no agent to run, so that there is nothing to stop.
    had_no_agent: bool,
    /// The state last sent to the guard.
    sent_to_guard: MayRun,
}

/// Whether a resource may be running here, and how to stop it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum MayRun {
    /// Not probed since this daemon started: an earlier daemon may have left it running.
    #[default]
    Unknown,
    /// It may be running; this invocation stops it.
    Yes(Invocation),
    /// It is known to be stopped.
    No,
}

/// Whether a monitor may miss what `stop` would stop: it has another agent, or it is a recurring one
/// whose parameters have been changed while the resource was unmanaged.
fn misses(monitor: &OperationCommand, stop: &Invocation) -> bool {
    let has_changed = |(name, value): &(String, String)| {
        !name.starts_with("CRM_meta_") && monitor.param(name).is_some_and(|it| it != value)
    };
    stop.agent != monitor.agent || monitor.recurring() && stop.params.iter().any(has_changed)
}

/// Whether the agent is missing or could not be run.
fn found_no_agent(outcome: &Outcome) -> bool {
    outcome.status == ExecStatus::NotInstalled || outcome.is_not_run
}

impl CachedResourceHistory {
    /// Records a finished agent run. A later stop gets the same parameters.
    pub(super) fn record_run(&mut self, command: &OperationCommand, outcome: &Outcome) {
        let updates_params = match command.op.task {
            Verb::Start | Verb::Reload | Verb::ReloadAgent => true,
            // A recurring monitor may have parameters of its own, or ones that are not in effect.
            Verb::Monitor => !command.recurring() || self.params.is_none(),
            _ => false,
        };
        let is_running =
            outcome.status == ExecStatus::Done && matches!(outcome.rc.effective().0, 0 | 8);
        if command.op.task == Verb::Start || is_running {
            self.had_no_agent = found_no_agent(outcome);
        }
        if updates_params && is_running {
            self.params = Some(without_meta_attributes(&command.params));
        }
        if is_running && matches!(command.op.task, Verb::Monitor | Verb::Demote | Verb::Stop) {
            self.promoted = outcome.rc.effective().0 == 8;
        }
        match (&command.op.task, is_running) {
            (Verb::Stop, true) => self.may_run = MayRun::No,
            (Verb::Monitor, false) if self.teardown().is_some_and(|it| misses(command, it)) => {}
            (Verb::Monitor, _) if outcome.rc.0 == 7 => self.may_run = MayRun::No,
            // A failed monitor or a notification leaves the state unchanged. In particular, a
            // notification can run after the stop.
            (Verb::Monitor, false) | (Verb::Notify, _) => {}
            _ => self.may_run = self.teardown_call(command),
        }
    }

    /// Records that an agent is about to run. From now on the resource may be active, whatever the
    /// result.
    pub(super) fn record_run_start(&mut self, command: &OperationCommand) {
        let activates = matches!(command.op.task, Verb::Start | Verb::MigrateFrom);
        if activates {
            self.had_no_agent = false;
            // Whatever the result, the stop must use this start's parameters, not those of an
            // earlier run.
            self.params = Some(without_meta_attributes(&command.params));
        }
        if adds_addresses(&command.agent, &command.op.task) {
            for (_, old) in self
                .params
                .iter_mut()
                .flatten()
                .filter(|it| it.0 == list::PARAMETER)
            {
                *old = list::union(old, command.param(list::PARAMETER).unwrap_or_default());
            }
            self.may_run = self.teardown_call(command);
        }
        let promotes = command.op.task == Verb::Promote;
        if activates || promotes {
            self.promoted = promotes;
            self.may_run = self.teardown_call(command);
        }
    }

    /// Returns the first invocation needed to take the resource down: a demote if it may be
    /// promoted, otherwise a stop.
    fn teardown_call(&self, command: &OperationCommand) -> MayRun {
        let mut params = self
            .params
            .clone()
            .unwrap_or_else(|| without_meta_attributes(&command.params));
        // Clone agents use the clone meta attributes to decide how to stop.
        let is_clone_meta = |(name, _): &&(String, String)| {
            let meta = name.strip_prefix("CRM_meta_").unwrap_or_default();
            CLONE_META.contains(&meta)
        };
        if command.meta("clone").is_some() {
            params.extend(command.params.iter().filter(is_clone_meta).cloned());
        }
        MayRun::Yes(Invocation {
            agent: command.agent.clone(),
            rsc: command.op.rsc.clone(),
            task: if self.promoted {
                Verb::Demote
            } else {
                Verb::Stop
            },
            params,
            timeout_ms: EMERGENCY_STOP_TIMEOUT_MS,
            kill_process_only: false,
        })
    }

    /// Makes a stop or demotion use the agent that runs the resource. If the configuration names
    /// another one by now, that one would leave it running.
    pub(super) fn keep_agent(&self, command: &mut OperationCommand) {
        if let Some(running) = self.teardown().filter(|it| it.agent != command.agent)
            && matches!(command.op.task, Verb::Stop | Verb::Demote)
        {
            command.agent = running.agent.clone();
            command.params = self.stop_parameters(command);
        }
    }

    /// Whether this is a stop that failed only because the agent is still missing.
    pub(super) fn is_needless_stop(&self, command: &OperationCommand, outcome: &Outcome) -> bool {
        self.had_no_agent && command.op.task == Verb::Stop && found_no_agent(outcome)
    }

    /// Returns the next invocation that takes the resource down, if it may be running.
    pub(super) fn teardown(&self) -> Option<&Invocation> {
        match &self.may_run {
            MayRun::Yes(call) => Some(call),
            MayRun::Unknown | MayRun::No => None,
        }
    }

    /// Notifies the guard process if `may_run` has changed. Fence devices are skipped because they
    /// have nothing to stop. Remote node connections are skipped because they end with the daemon.
    pub(super) fn notify_guard(&mut self, rsc: &RscId, effects: &mut Vec<Effect>) {
        if self.may_run == self.sent_to_guard {
            return;
        }
        self.sent_to_guard = self.may_run.clone();
        match &self.may_run {
            MayRun::Yes(stop) if !stop.agent.is_fencing() && !stop.agent.is_connection() => {
                effects.push(Effect::MayRun(stop.clone()));
            }
            MayRun::No => effects.push(Effect::Stopped(rsc.clone())),
            _ => {}
        }
    }

    /// Makes the successful reload of a promoted instance count as a promotion. Recorded as a
    /// start, it would make the instance appear unpromoted until its next monitor.
    pub(super) fn keep_role(&self, command: &OperationCommand, execution: &mut Execution) {
        let is_reload = matches!(command.op.task, Verb::Reload | Verb::ReloadAgent);
        let is_promotable = command.meta("promoted_max").is_some();
        // If `promote` has parameters of its own, this record does not match its definition, and
        // the reload is scheduled again. Recording the repeat as a start ends that.
        let is_repeat =
            (self.done.as_ref()).is_some_and(|it| it.digests.all == execution.digests.all);
        let is_promoted = is_promotable && self.promoted;
        if is_reload && is_promoted && !is_repeat && execution.op.task == Verb::Start {
            execution.op.task = Verb::Promote;
        }
    }

    /// Records a reported result.
    pub(super) fn record_result(&mut self, command: &OperationCommand, execution: &Execution) {
        if command.op.task == Verb::Notify
            || matches!(
                execution.status,
                ExecStatus::Pending | ExecStatus::Cancelled
            )
        {
            return;
        }
        let failed = execution.failed();
        if command.changes_state() {
            self.recurring.clear();
        }
        if failed && command.recurring() {
            self.failed_recurring = Some(execution.clone());
        } else if failed {
            let is_probe = command.op.task == Verb::Monitor;
            let is_running =
                execution.status == ExecStatus::Done && matches!(execution.rc.effective().0, 0 | 8);
            if is_probe && is_running {
                self.found_by_probe = Some(execution.clone());
            }
            self.failed = Some(execution.clone());
        } else if command.recurring() {
            self.failed_recurring.take_if(|it| it.op == execution.op);
            self.recurring.retain(|other| other.op != execution.op);
            self.recurring.insert(0, execution.clone());
        } else {
            self.done = Some(execution.clone());
        }
    }

    /// Whether the recurring operation's CIB history entry holds a result of this command. Failures
    /// go to the resource's `last_failure` entry instead, so after a failure the operation's entry
    /// may still hold the result of an earlier command.
    pub(super) fn has_recorded(&self, command: &OperationCommand, call_id: i64) -> bool {
        let is_same_call =
            |recorded: &Execution| recorded.call_id == call_id && recorded.key == command.key;
        self.recurring.iter().any(is_same_call)
    }

    /// Removes a cancelled recurring operation.
    pub(super) fn remove_cancelled(&mut self, op: &crate::terms::OpKey) {
        self.recurring.retain(|other| other.op != *op);
    }

    /// Returns the current results, in an order in which they can be written. Superseded results
    /// are omitted: a failure may have been cleaned up, and an earlier successful stop would hide
    /// a failed start or stop.
    pub(super) fn current_results(&self) -> impl Iterator<Item = &Execution> {
        let last = self.failed.iter().chain(&self.done);
        let last_call = last.map(|it| it.call_id).max().unwrap_or(0);
        [&self.failed, &self.failed_recurring, &self.done]
            .into_iter()
            .flatten()
            .filter(move |it| it.call_id >= last_call)
            .chain(self.recurring.iter().rev())
    }

    /// Returns the newest result that determines whether the resource is active.
    fn latest_state_result(&self) -> Option<&Execution> {
        let both = self.done.iter().chain(&self.found_by_probe);
        both.max_by_key(|execution| execution.call_id)
    }

    /// Whether the resource is considered active on this node. // rules/cluster §13.6
    pub(super) fn is_active(&self) -> bool {
        let Some(last) = self.latest_state_result() else {
            return false;
        };
        let stopped = matches!(last.op.task, Verb::Stop | Verb::MigrateTo) && last.rc.0 == 0;
        !(stopped || last.rc.0 == 7 || last.rc.0 == 6)
    }

    /// Returns the emergency stop for an active IP address or systemd unit. These resources cannot
    /// be stopped by killing agent processes.
    pub(super) fn emergency_stop(&self) -> Option<Invocation> {
        let last = self.latest_state_result().filter(|_| self.is_active())?;
        let task = match last.agent.standard() {
            Standard::Systemd => systemd::KILL.into(),
            Standard::Service => Verb::Stop,
            Standard::Ocf | Standard::Lsb | Standard::Stonith | Standard::Unknown => {
                if !last.agent.kind.starts_with("IPaddr") {
                    return None;
                }
                Verb::Stop
            }
        };
        Some(Invocation {
            agent: last.agent.clone(),
            rsc: last.op.rsc.clone(),
            task,
            params: self.params.clone().unwrap_or_default(),
            timeout_ms: EMERGENCY_STOP_TIMEOUT_MS,
            kill_process_only: false,
        })
    }

    /// Returns the parameters for a stop: those of the start, with the meta attributes of the
    /// request.
    pub(super) fn stop_parameters(&self, command: &OperationCommand) -> Vec<(String, String)> {
        let Some(params) = &self.params else {
            return command.params.clone();
        };
        let meta = command
            .params
            .iter()
            .filter(|(name, _)| is_meta(name))
            .cloned();
        params.iter().cloned().chain(meta).collect()
    }
}

/// Whether this is a reload that may add addresses, which the guard must cover first.
pub(super) fn adds_addresses(agent: &crate::terms::AgentName, task: &Verb) -> bool {
    list::is_agent(agent) && matches!(task, Verb::Reload | Verb::ReloadAgent)
}

fn without_meta_attributes(params: &[(String, String)]) -> Vec<(String, String)> {
    params
        .iter()
        .filter(|(name, _)| !is_meta(name))
        .cloned()
        .collect()
}

pub(super) fn is_meta(name: &str) -> bool {
    name.starts_with("CRM_meta_") || name == "crm_feature_set"
}
