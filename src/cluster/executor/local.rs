//! Tracks which resources may be running on this node, whether each one is contained, and what the
//! gate must cover to cut it off. A resource is contained if killing its cgroup stops it. The node's
//! commitments are derived from this information.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use systole_host::net::gate::{Endpoint, Exposure};
use systole_host::vip::list;

use super::agent::{AgentEnvironment, systemd};
use super::containment::{Newcomers, Process, ProcessTable, Survey, Ticks};
use super::reach;
use super::types::{Invocation, Outcome};
use crate::clock::Mono;
use crate::process::ControlGroup;
use crate::terms::{ExecStatus, RscId, Verb};

/// What the gate must cover to cut a resource off.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Those that are known.
    pub endpoints: Arc<[Endpoint]>,
    /// Why covering them would not be enough.
    pub exposure: Option<Exposure>,
}

/// The footprints of the local resources, as far as they are known.
pub type Footprints = BTreeMap<RscId, Footprint>;

/// The note on a resource's cgroup that names the sessions which its start has opened.
const SESSIONS_NOTE: &str = "user.systole.sessions";
/// The pause between two searches of a service's files is this multiple of their duration.
const REACH_PAUSE_FACTOR: u64 = 200;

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
    /// What was last seen of each resource, and when its files are searched again.
    reach: BTreeMap<RscId, (Footprint, Mono)>,
    /// Whether that is the whole resource.
    is_whole: BTreeMap<RscId, bool>,
    /// Whether one of these two has changed.
    has_new_footprints: bool,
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
    site: Site,
    outsiders: Vec<Process>,
    until: Ticks,
}

/// Where a resource's service is expected.
#[derive(Debug, Clone, Default)]
struct Site {
    /// The existing cgroups. The first one has the notes.
    cgroups: Vec<ControlGroup>,
    unit: Option<systemd::UnitSite>,
}

impl Site {
    fn of(agent_env: &AgentEnvironment, call: &CallObservation) -> Self {
        let unit = (call.unit.as_ref()).and_then(|it| systemd::unit_site(agent_env, it));
        let own = call.cgroup.iter().filter_map(|it| match it {
            ServiceCgroup::Agent(path) | ServiceCgroup::Child(path) => {
                Some(ControlGroup::at(path.clone()))
            }
            ServiceCgroup::Unit(_) => None,
        });
        Self {
            cgroups: own
                .chain(unit.iter().flat_map(|it| it.cgroups.clone()))
                .collect(),
            unit,
        }
    }

    fn sessions(&self) -> Vec<ControlGroup> {
        let note = self.cgroups.first().and_then(|it| it.note(SESSIONS_NOTE));
        (note.iter().flat_map(|it| it.lines()))
            .filter_map(ControlGroup::find)
            .collect()
    }

    fn is_populated(&self) -> bool {
        self.cgroups.iter().any(ControlGroup::is_populated)
    }

    /// Whether the service is here, or will be when something activates it.
    fn has_service(&self) -> bool {
        self.is_populated()
            || self.unit.as_ref().is_some_and(|it| it.is_on_demand)
            || self.sessions().iter().any(ControlGroup::is_populated)
    }

    fn set_verdict(&self, holds_service: bool) {
        self.cgroups
            .iter()
            .for_each(|it| it.set_verdict(holds_service));
    }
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

    /// Returns `None` if nothing has changed since the last call.
    pub fn take_footprints(&self) -> Option<Footprints> {
        let mut state = self.state();
        std::mem::take(&mut state.has_new_footprints).then(|| {
            let known = state.is_whole.iter().filter_map(|(rsc, is_whole)| {
                let seen = state.reach.get(rsc).map(|it| it.0.clone());
                let footprint = match is_whole {
                    true => seen?,
                    false => Footprint {
                        exposure: Some(Exposure::OutsideCgroup),
                        ..seen.unwrap_or_default()
                    },
                };
                Some((rsc.clone(), footprint))
            });
            known.filter(|it| state.may_run.contains(&it.0)).collect()
        })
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
        let has_changed = set_membership(&mut state.may_run, rsc, may_run);
        state.has_changed |= has_changed;
        state.has_new_footprints |= has_changed;
        if !may_run {
            state.contained.remove(rsc);
            state.forget_run(rsc);
        }
    }

    /// Whether the resource of a call may have been running before it.
    pub(super) fn may_run(&self, call: &CallObservation) -> bool {
        self.state().may_run.contains(&call.rsc)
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
        agent_env: &AgentEnvironment,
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
        let mut observation =
            self.begin_observation_in(&call.rsc, &call.task, cgroup, Ticks::now());
        observation.unit = systemd::unit_of(agent_env, &call.agent);
        observation.is_address =
            list::is_agent(&call.agent) || call.agent.kind.starts_with("IPaddr");
        // An address is known before it exists. A reload adds some to a list.
        if observation.is_address
            && !matches!(call.task, Verb::Stop | Verb::Notify)
            && !call.is_recurring()
        {
            let endpoints = list::endpoints_of(&call.agent, &call.params);
            let footprint = Footprint {
                exposure: endpoints.is_none().then_some(Exposure::OwnNetwork),
                endpoints: endpoints.unwrap_or_default(),
            };
            let mut state = self.state();
            state.set_reach(&call.rsc, footprint, Mono(0));
            state.set_whole(&call.rsc, true);
        }
        observation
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
                let own = ControlGroup::at(path.clone());
                own.set_verdict(false);
                own.set_note(SESSIONS_NOTE, "");
            }
            let mut state = self.state();
            state.start_ends.insert(cgroup.name(), Ticks(u64::MAX));
            state.forget_run(rsc);
            let is_child = matches!(cgroup, ServiceCgroup::Child(_));
            state.has_changed |= set_membership(&mut state.contained, rsc, is_child);
        }
        CallObservation {
            rsc: rsc.clone(),
            task: task.clone(),
            cgroup,
            unit: None,
            is_address: false,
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
        if call.is_address || !matches!(call.task, Verb::Start | Verb::Monitor) {
            return;
        }
        let site = Site::of(agent_env, call);
        self.observe_at(call, &site, outcome, Ticks::now());
        if is_running(outcome) {
            self.measure_reach(&call.rsc, &site);
        }
    }

    /// Lets the gate cover a daemon that is still starting, if its stop could end nothing elsewhere.
    pub(super) fn observe_slow_start(&self, agent_env: &AgentEnvironment, call: &CallObservation) {
        let site = Site::of(agent_env, call);
        if let Some(unit) = site.unit.as_ref().filter(|it| it.has_daemon) {
            self.measure_reach(&call.rsc, &site);
            let mut state = self.state();
            let survey = state.processes.survey(&site.cgroups);
            let is_alone = |it: Newcomers| it.outsiders.is_empty();
            let is_whole = survey.has_server
                && !survey.hides_service
                && (unit.is_plain || state.find_newcomers(call, &site).is_some_and(is_alone));
            state.set_whole(&call.rsc, is_whole);
        }
    }

    /// Examines a started unit again, unless its run has ended or is ending.
    pub(super) fn observe_young_service(
        &self,
        agent_env: &AgentEnvironment,
        call: &CallObservation,
    ) {
        let (site, mut state) = (Site::of(agent_env, call), self.state());
        // A start that has not ended has no evidence.
        if !state.evidence.contains_key(&call.rsc) || state.stop_times.contains_key(&call.rsc) {
            return;
        }
        state.update_containment(&call.rsc, &site);
        (state.reach.entry(call.rsc.clone())).and_modify(|it| it.1 = Mono(0));
        drop(state);
        self.measure_reach(&call.rsc, &site);
    }

    /// It may wait for a disk, so it holds no lock meanwhile.
    fn measure_reach(&self, rsc: &RscId, site: &Site) {
        // A restart by hand would leave the cgroups that the gate knows.
        if !site.has_service() || site.unit.as_ref().is_some_and(|it| !it.is_stable) {
            let mut state = self.state();
            state.has_new_footprints |= state.reach.remove(rsc).is_some();
            return;
        }
        let containers = ProcessTable::default().survey(&site.cgroups).containers;
        let cgroups = [site.cgroups.clone(), site.sessions(), containers].concat();
        let (began, last) = (Mono::now(), self.state().reach.get(rsc).cloned());
        let (examined, due) = match last.filter(|it| began < it.1) {
            Some((last, due)) => {
                let is_unix_only = last.endpoints.contains(&Endpoint::UnixSockets);
                (last.exposure.map_or(Ok(is_unix_only), Err), due)
            }
            None => {
                let pids = Vec::from_iter(cgroups.iter().flat_map(ControlGroup::all_pids));
                (
                    reach::examine(&pids),
                    began.plus(Mono::now().since(began) * REACH_PAUSE_FACTOR),
                )
            }
        };
        let unit = site.unit.clone().unwrap_or_default();
        let ids = (cgroups.iter().chain(&unit.instance_slices)).filter_map(ControlGroup::id);
        let mut state = self.state();
        // Another daemon may have the same port on the host's own address.
        let listeners = (unit.listeners.iter()).filter(|it| !state.has_address(it.ip()));
        let is_unix_only = examined == Ok(true) || unit.is_local_socket;
        let footprint = Footprint {
            endpoints: (ids.map(Endpoint::Cgroup))
                .chain(listeners.map(|it| Endpoint::Port(it.port())))
                .chain(is_unix_only.then_some(Endpoint::UnixSockets))
                .collect(),
            exposure: (examined.err()).or(unit.has_outside_user.then_some(Exposure::OutsideCgroup)),
        };
        state.set_reach(rsc, footprint, due);
    }

    fn observe_at(&self, call: &CallObservation, site: &Site, outcome: &Outcome, now: Ticks) {
        let is_running = is_running(outcome);
        let mut state = self.state();
        let Some(cgroup) = &call.cgroup else {
            return state.set_whole(&call.rsc, false);
        };
        match call.task {
            Verb::Start if is_running => drop(state.start_ends.insert(cgroup.name(), now)),
            Verb::Start => {
                state.start_ends.remove(&cgroup.name());
                return;
            }
            Verb::Monitor if is_running => {}
            _ => return,
        }
        match cgroup {
            _ if site.cgroups.is_empty() => {
                state.has_changed |= state.contained.remove(&call.rsc);
                state.set_whole(&call.rsc, false);
            }
            ServiceCgroup::Child(_) => {
                (state.evidence).insert(call.rsc.clone(), ContainmentEvidence::Verified);
                state.update_containment(&call.rsc, site);
            }
            _ if call.task == Verb::Start => state.examine_start(call, site),
            _ => state.update_containment(&call.rsc, site),
        }
    }
}

fn is_running(outcome: &Outcome) -> bool {
    outcome.status == ExecStatus::Done && matches!(outcome.rc.effective().0, 0 | 8)
}

impl State {
    fn forget_run(&mut self, rsc: &RscId) {
        self.evidence.remove(rsc);
        self.strays.remove(rsc);
        self.reach.remove(rsc);
        self.has_new_footprints |= self.is_whole.remove(rsc).is_some();
    }

    fn set_reach(&mut self, rsc: &RscId, footprint: Footprint, due: Mono) {
        let old = self.reach.insert(rsc.clone(), (footprint.clone(), due));
        self.has_new_footprints |= old.is_none_or(|it| it.0 != footprint);
    }

    /// Whether this address is a resource, which leaves the node by its own rules.
    fn has_address(&self, ip: IpAddr) -> bool {
        (self.reach.values()).any(|it| it.0.endpoints.contains(&Endpoint::Address(ip)))
    }

    fn set_whole(&mut self, rsc: &RscId, is_whole: bool) {
        self.has_new_footprints |= self.is_whole.insert(rsc.clone(), is_whole) != Some(is_whole);
    }

    /// Returns what has appeared outside a resource's cgroups since its start began.
    fn find_newcomers(&mut self, call: &CallObservation, site: &Site) -> Option<Newcomers> {
        let survey = self.processes.survey(&site.cgroups);
        let has_daemon = survey.has_server && site.unit.as_ref().is_some_and(|it| it.has_daemon);
        let own = [site.cgroups.clone(), survey.containers].concat();
        let is_starting = |name: &str| {
            self.start_ends
                .get(name)
                .is_some_and(|end| *end >= call.began)
                || !name.is_empty() && own.iter().any(|it| it.path().ends_with(name))
        };
        self.processes
            .newcomers(call.began, has_daemon, is_starting)
    }

    fn examine_start(&mut self, call: &CallObservation, site: &Site) {
        site.set_verdict(false);
        self.evidence
            .insert(call.rsc.clone(), ContainmentEvidence::Escaped);
        // An agent may have left its service in a session.
        let newcomers = (site.has_service() || !systemd::user_change_sessions().is_empty())
            .then(|| self.find_newcomers(call, site))
            .flatten();
        if let Some(found) = &newcomers {
            let sessions = String::from_iter(found.sessions.iter().map(|it| format!("{it}\n")));
            site.cgroups[0].set_note(SESSIONS_NOTE, &sessions);
        }
        let Some(newcomers) = newcomers.filter(|_| site.has_service()) else {
            return self.set_whole(&call.rsc, false);
        };
        let stray = StrayProcesses {
            site: site.clone(),
            outsiders: newcomers.outsiders,
            until: Ticks::now().plus_seconds(STRAY_PROCESS_GRACE_S),
        };
        self.review_strays(call.rsc.clone(), stray, call.began);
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
            .pop_if(|it| !self.processes.remains_outsider(it))
            .is_some()
        {}
        match stray.outsiders.last() {
            None => {
                stray.site.set_verdict(true);
                self.evidence
                    .insert(rsc.clone(), ContainmentEvidence::Verified);
                self.update_containment(&rsc, &stray.site);
            }
            Some(outsider) if now >= stray.until => {
                self.set_whole(&rsc, false);
                tracing::info!(
                    resource = %rsc,
                    pid = outsider.pid,
                    process = outsider.name,
                    "a process created during the start runs outside the resource's cgroup; \
                     without fencing, failover waits for the stop timeout"
                );
            }
            Some(_) => drop(self.strays.insert(rsc, stray)),
        }
    }

    fn update_containment(&mut self, rsc: &RscId, site: &Site) {
        if self.strays.contains_key(rsc) {
            return;
        }
        let verdict = match self.evidence.get(rsc) {
            Some(evidence) => Some(*evidence == ContainmentEvidence::Verified),
            // Started by an earlier daemon, or outside the cluster.
            None => site.cgroups.iter().find_map(ControlGroup::verdict),
        };
        let Survey {
            has_client,
            hides_service,
            has_server,
            ..
        } = self.processes.survey(&site.cgroups);
        let is_contained = verdict == Some(true)
            && site.is_populated()
            && !has_client
            && site.sessions().is_empty();
        self.has_changed |= set_membership(&mut self.contained, rsc, is_contained);
        // systemd keeps a unit's processes together, also after a start by hand.
        let is_unit_whole = || (site.unit.as_ref()).is_some_and(|it| has_server || it.is_on_demand);
        let is_whole =
            verdict.unwrap_or_else(is_unit_whole) && site.has_service() && !hides_service;
        self.set_whole(rsc, is_whole);
    }
}

/// The details of an agent run that [`LocalResourceTracker::observe`] needs.
pub(super) struct CallObservation {
    rsc: RscId,
    task: Verb,
    cgroup: Option<ServiceCgroup>,
    /// Its unit, which an init script has too.
    unit: Option<String>,
    is_address: bool,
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
