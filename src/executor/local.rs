//! The resources that may run on this node, and whether each can be killed through a cgroup. The
//! node's stop budgets follow from this.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::agent::systemd;
use super::vocab::{Invocation, Outcome};
use crate::process::ControlGroup;
use crate::terms::{ExecStatus, RscId, Verb};

/// Where systemd has the cgroups of services.
const SYSTEM_SLICE: &str = "/sys/fs/cgroup/system.slice";

/// Shared between the executor and the daemon's loop.
#[derive(Debug, Default)]
pub(crate) struct Local(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    may_run: BTreeSet<RscId>,
    contained: BTreeSet<RscId>,
    has_changed: bool,
    /// Addresses under the short lease, and the file in which the guard publishes its end.
    short_leases: Option<(BTreeSet<RscId>, PathBuf)>,
}

impl Local {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Each resource with whether it is contained, if that has changed since the last call.
    pub(crate) fn take_change(&self) -> Option<BTreeMap<RscId, bool>> {
        let mut state = self.state();
        let has_changed = std::mem::take(&mut state.has_changed);
        let each = state
            .may_run
            .iter()
            .map(|id| (id.clone(), state.contained.contains(id)));
        has_changed.then(|| each.collect())
    }

    /// Names the addresses that must end by themselves if daemon and guard are both killed.
    pub(crate) fn set_short_leases(&self, addresses: BTreeSet<RscId>, file: PathBuf) {
        self.state().short_leases = Some((addresses, file));
    }

    pub(super) fn set_may_run(&self, rsc: &RscId, may_run: bool) {
        let mut state = self.state();
        state.has_changed |= set(&mut state.may_run, rsc, may_run);
        if !may_run {
            state.contained.remove(rsc);
        }
    }

    /// Adds the parameters that make the native agent hold an address under the short lease, unless
    /// the configuration sets `lease` itself.
    pub(super) fn prepare(&self, call: &mut Invocation) {
        let is_native =
            call.agent.provider.as_deref() == Some("systole") && call.agent.kind == "IPaddr2";
        if !is_native || !matches!(call.task, Verb::Start | Verb::MigrateFrom) {
            return;
        }
        if let Some((addresses, file)) = &self.state().short_leases
            && addresses.contains(&call.rsc)
        {
            if !call.params.iter().any(|(name, _)| name == "lease") {
                call.params.push(("lease".into(), "true".into()));
            }
            call.params
                .push(("CRM_meta_lease_file".into(), file.display().to_string()));
        }
    }

    /// Looks at a resource's cgroup after its agent has exited. Processes there are the service.
    pub(super) fn observe(&self, call: &Observed, outcome: &Outcome, group: Option<&ControlGroup>) {
        let is_running =
            outcome.status == ExecStatus::Done && matches!(outcome.rc.effective().0, 0 | 8);
        if !matches!(call.task, Verb::Start | Verb::Monitor) || !is_running {
            return;
        }
        let is_contained = match &call.unit {
            Some(unit) => has_processes(&Path::new(SYSTEM_SLICE).join(unit)),
            None => group.is_some_and(|group| has_processes(group.path())),
        };
        let mut state = self.state();
        state.has_changed |= set(&mut state.contained, &call.rsc, is_contained);
    }
}

/// What [`Local::observe`] needs to know of a call.
pub(super) struct Observed {
    rsc: RscId,
    task: Verb,
    unit: Option<String>,
}

impl From<&Invocation> for Observed {
    fn from(call: &Invocation) -> Self {
        let service = || format!("{}.service", call.agent.kind.trim_end_matches(".service"));
        Self {
            rsc: call.rsc.clone(),
            task: call.task.clone(),
            unit: systemd::is_unit(&call.agent).then(service),
        }
    }
}

fn has_processes(cgroup: &Path) -> bool {
    let events = std::fs::read_to_string(cgroup.join("cgroup.events"));
    events.is_ok_and(|text| text.lines().any(|line| line == "populated 1"))
}

/// True if that changed the set.
fn set(all: &mut BTreeSet<RscId>, rsc: &RscId, is_in: bool) -> bool {
    match is_in {
        true => all.insert(rsc.clone()),
        false => all.remove(rsc),
    }
}
