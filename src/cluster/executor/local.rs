//! Tracks which resources may be running on this node, and whether each one is contained. A
//! resource is contained if killing its cgroup stops it. The node's stop budgets are derived from
//! this information.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::agent::{AgentEnvironment, systemd};
use super::containment::{self, CgroupOwnerState, Process, ProcessTable, Ticks};
use super::types::{Invocation, Outcome};
use crate::process::ControlGroup;
use crate::terms::{ExecStatus, RscId, Verb};

/// If a process outside the cgroup is still alive this many seconds after the start, it is assumed
/// to be part of the service. The resource then counts as not contained even after that process
/// exits, because a supervisor may replace the process.
const STRAY_PROCESS_GRACE_S: u64 = 10;

/// The resources that may be running on this node and their containment. Shared between the
/// executor and the daemon's main loop.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct LocalResourceTracker(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    may_run: BTreeSet<RscId>,
    contained: BTreeSet<RscId>,
    evidence: BTreeMap<RscId, ContainmentEvidence>,
    strays: BTreeMap<RscId, StrayProcesses>,
    /// The time at which each resource's last start ended, keyed by the last path component of the
    /// resource's cgroup.
    start_ends: BTreeMap<String, Ticks>,
    /// When the stop or demotion that ended each resource's last run began, as Unix time in milliseconds.
    stop_times: BTreeMap<RscId, i64>,
    processes: ProcessTable,
    has_changed: bool,
    /// The log index of this node's last report.
    report_index: u64,
    /// IP addresses held under the short lease, and the file in which the guard process publishes
    /// that lease's expiry time.
    short_leases: Option<(BTreeSet<RscId>, PathBuf)>,
}

/// What was observed when this daemon started a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ContainmentEvidence {
    /// The start left processes in the cgroup and nowhere else.
    Verified,
    /// The service may run outside the cgroup.
    Escaped,
}

/// Processes that a start may have left outside its cgroup. Most are unrelated and exit soon.
#[derive(Debug)]
struct StrayProcesses {
    cgroup: PathBuf,
    outsiders: Vec<Process>,
    until: Ticks,
}

impl LocalResourceTracker {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns each resource that may be running and whether it is contained, or `None` if nothing
    /// has changed since the last call.
    pub fn take_change(&self) -> Option<BTreeMap<RscId, bool>> {
        let mut state = self.state();
        state.review_all_strays(Ticks::now());
        let has_changed = std::mem::take(&mut state.has_changed);
        let entries = state
            .may_run
            .iter()
            .map(|id| (id.clone(), state.contained.contains(id)));
        has_changed.then(|| entries.collect())
    }

    /// Sets the IP addresses that are held under the short lease, and the file that holds the
    /// lease's expiry time. These addresses must expire on their own if both the daemon and the
    /// guard are killed.
    pub fn set_short_leases(&self, addresses: BTreeSet<RscId>, file: PathBuf) {
        self.state().short_leases = Some((addresses, file));
    }

    /// Records the log index of a committed report.
    pub fn note_report(&self, index: u64) {
        self.state().report_index = index;
    }

    /// Orders the starts of a routed address. The report of each one is committed before its agent runs.
    pub(super) fn add_start_sequence(&self, call: &mut Invocation) {
        let is_routed =
            &*call.agent.kind == "IPaddr2" && call.params.iter().any(|it| it.0 == "bgp");
        if is_routed && matches!(call.task, Verb::Start | Verb::MigrateFrom) {
            let index = self.state().report_index.to_string();
            call.params
                .push((systole_host::vip::SEQUENCE_PARAMETER.into(), index));
        }
    }

    /// Returns when a resource that has not been started again began to stop, as Unix time in milliseconds.
    pub fn stop_time(&self, rsc: &RscId) -> Option<i64> {
        self.state().stop_times.get(rsc).copied()
    }

    fn update_stop_time(&self, call: &Invocation) {
        let mut state = self.state();
        match call.task {
            Verb::Start | Verb::MigrateFrom | Verb::Promote => {
                state.stop_times.remove(&call.rsc);
            }
            Verb::Stop | Verb::Demote if state.may_run.contains(&call.rsc) => {
                state
                    .stop_times
                    .entry(call.rsc.clone())
                    .or_insert_with(crate::clock::wall_ms);
            }
            _ => {}
        }
    }

    pub(super) fn set_may_run(&self, rsc: &RscId, may_run: bool) {
        let mut state = self.state();
        state.has_changed |= set_membership(&mut state.may_run, rsc, may_run);
        if !may_run {
            state.contained.remove(rsc);
            state.evidence.remove(rsc);
            state.strays.remove(rsc);
        }
    }

    /// Tells the native agent that it holds an address under the short lease.
    pub(super) fn add_lease_parameters(&self, call: &mut Invocation) {
        let is_native = call.agent.provider.as_deref() == Some("systole")
            && matches!(&*call.agent.kind, "IPaddr2" | "Addresses");
        if !is_native || !matches!(call.task, Verb::Start | Verb::MigrateFrom) {
            return;
        }
        if let Some((addresses, file)) = &self.state().short_leases
            && addresses.contains(&call.rsc)
        {
            call.params
                .push(("CRM_meta_lease_file".into(), file.display().to_string()));
        }
    }

    /// Notes that an agent is about to run, and returns what [`Self::observe`] needs afterwards.
    pub(super) fn begin_observation(
        &self,
        call: &Invocation,
        group: Option<&ControlGroup>,
    ) -> CallObservation {
        self.update_stop_time(call);
        let runs_child = call.agent.provider.as_deref() == Some("systole")
            && crate::agents::runs_child(&call.agent.kind);
        let cgroup = match group.map(|group| group.path().to_owned()) {
            _ if systemd::is_unit(&call.agent) => {
                Some(ServiceCgroup::Unit(systemd::unit_name(&call.agent.kind)))
            }
            path if runs_child => path.map(ServiceCgroup::Child),
            path => path.map(ServiceCgroup::Agent),
        };
        self.begin_observation_in(&call.rsc, &call.task, cgroup, Ticks::now())
    }

    fn begin_observation_in(
        &self,
        rsc: &RscId,
        task: &Verb,
        cgroup: Option<ServiceCgroup>,
        now: Ticks,
    ) -> CallObservation {
        if let Some(cgroup) = cgroup.as_ref().filter(|_| *task == Verb::Start) {
            if let ServiceCgroup::Agent(path) = cgroup {
                containment::set_verified(path, false);
            }
            let mut state = self.state();
            state.start_ends.insert(cgroup.name(), Ticks(u64::MAX));
            state.evidence.remove(rsc);
            state.strays.remove(rsc);
            let is_child = matches!(cgroup, ServiceCgroup::Child(_));
            state.has_changed |= set_membership(&mut state.contained, rsc, is_child);
        }
        CallObservation {
            rsc: rsc.clone(),
            task: task.clone(),
            cgroup,
            began: now,
        }
    }

    /// Decides whether a resource is contained, after its start or monitor has found it running.
    pub(super) fn observe(
        &self,
        agent_env: &AgentEnvironment,
        call: &CallObservation,
        outcome: &Outcome,
    ) {
        let path = call.cgroup.as_ref().and_then(|cgroup| match cgroup {
            ServiceCgroup::Agent(path) | ServiceCgroup::Child(path) => Some(path.clone()),
            ServiceCgroup::Unit(unit) => systemd::containing_cgroup(agent_env, unit),
        });
        self.observe_at(call, path.as_deref(), outcome, Ticks::now());
    }

    fn observe_at(
        &self,
        call: &CallObservation,
        path: Option<&Path>,
        outcome: &Outcome,
        now: Ticks,
    ) {
        let is_running =
            outcome.status == ExecStatus::Done && matches!(outcome.rc.effective().0, 0 | 8);
        let Some(cgroup) = &call.cgroup else { return };
        let mut state = self.state();
        match call.task {
            Verb::Start if is_running => drop(state.start_ends.insert(cgroup.name(), now)),
            Verb::Start => {
                state.start_ends.remove(&cgroup.name());
                return;
            }
            Verb::Monitor if is_running => {
                state.start_ends.entry(cgroup.name()).or_insert(Ticks(0));
            }
            _ => return,
        }
        match (cgroup, path) {
            (_, None) => state.has_changed |= state.contained.remove(&call.rsc),
            (ServiceCgroup::Child(_), Some(path)) => {
                (state.evidence).insert(call.rsc.clone(), ContainmentEvidence::Verified);
                state.update_containment(&call.rsc, path);
            }
            (_, Some(path)) if call.task == Verb::Start => state.examine_start(call, path),
            (_, Some(path)) => state.update_containment(&call.rsc, path),
        }
    }
}

impl State {
    fn examine_start(&mut self, call: &CallObservation, cgroup: &Path) {
        containment::set_verified(cgroup, false);
        let owner = |name: &str| match *self.start_ends.get(name)? >= call.began {
            true => Some(CgroupOwnerState::Starting),
            false => Some(CgroupOwnerState::Running),
        };
        let outsiders = containment::is_populated(cgroup)
            .then(|| self.processes.unaccounted_processes(call.began, owner))
            .flatten();
        self.evidence
            .insert(call.rsc.clone(), ContainmentEvidence::Escaped);
        if let Some(outsiders) = outsiders {
            let stray = StrayProcesses {
                cgroup: cgroup.to_owned(),
                outsiders,
                until: Ticks::now().plus_seconds(STRAY_PROCESS_GRACE_S),
            };
            self.review_strays(call.rsc.clone(), stray, call.began);
        }
    }

    fn review_all_strays(&mut self, now: Ticks) {
        for (rsc, stray) in std::mem::take(&mut self.strays) {
            self.review_strays(rsc, stray, now);
        }
    }

    fn review_strays(&mut self, rsc: RscId, mut stray: StrayProcesses, now: Ticks) {
        // One surviving process rules out containment, so the others need not be read.
        while stray
            .outsiders
            .pop_if(|it| !self.processes.is_alive(it))
            .is_some()
        {}
        match stray.outsiders.last() {
            None => {
                containment::set_verified(&stray.cgroup, true);
                self.evidence
                    .insert(rsc.clone(), ContainmentEvidence::Verified);
                self.update_containment(&rsc, &stray.cgroup);
            }
            Some(outsider) if now >= stray.until => tracing::info!(
                resource = %rsc,
                pid = outsider.pid,
                process = outsider.name,
                "a process created during the start runs outside the resource's cgroup; \
                 without fencing, failover waits for the stop timeout"
            ),
            Some(_) => drop(self.strays.insert(rsc, stray)),
        }
    }

    fn update_containment(&mut self, rsc: &RscId, cgroup: &Path) {
        let is_verified = match self.evidence.get(rsc) {
            Some(evidence) => *evidence == ContainmentEvidence::Verified,
            // Started by an earlier daemon, or outside the cluster.
            None => containment::is_verified(cgroup),
        };
        let is_contained = is_verified
            && containment::is_populated(cgroup)
            && self.processes.delegating_client(cgroup).is_none();
        self.has_changed |= set_membership(&mut self.contained, rsc, is_contained);
    }
}

/// The details of an agent run that [`LocalResourceTracker::observe`] needs.
pub(super) struct CallObservation {
    rsc: RscId,
    task: Verb,
    cgroup: Option<ServiceCgroup>,
    began: Ticks,
}

/// The cgroup in which a resource's service is expected.
enum ServiceCgroup {
    /// That of its agent, which may have another daemon run the service.
    Agent(PathBuf),
    /// That of a bundled agent whose service is its own child.
    Child(PathBuf),
    /// That of this unit. Only systemd knows its path, once the unit runs.
    Unit(String),
}

impl ServiceCgroup {
    /// Returns the last component of the path.
    fn name(&self) -> String {
        match self {
            Self::Agent(path) | Self::Child(path) => {
                let name = path.file_name().unwrap_or_default();
                name.to_string_lossy().into_owned()
            }
            Self::Unit(unit) => unit.clone(),
        }
    }
}

/// Adds `rsc` to the set or removes it, and returns whether the set changed.
fn set_membership(set: &mut BTreeSet<RscId>, rsc: &RscId, is_member: bool) -> bool {
    match is_member {
        true => set.insert(rsc.clone()),
        false => set.remove(rsc),
    }
}

#[cfg(test)]
mod tests;
