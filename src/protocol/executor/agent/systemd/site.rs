//! Where a unit's processes are. This needs no request, so it works while systemd is reloading.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;

use super::parts::{Parts, SLICE_PREFIX, slice_cgroup};
use super::permit::UnitFiles;
use super::unit_gate::SYSTEM_UNITS;
use super::{AgentEnvironment, drop_in, scopes, unit_of};
use crate::process::ControlGroup;
use crate::terms::AgentName;

/// The cgroups and ports of a unit and its parts.
#[derive(Debug, Clone, Default)]
pub struct UnitSite {
    /// Their slices and scopes, and the cgroups of services that were started outside these.
    pub cgroups: Vec<ControlGroup>,
    /// The slices in which further instances of them would start.
    pub instance_slices: Vec<ControlGroup>,
    /// Where systemd listens for them.
    pub listeners: BTreeSet<SocketAddr>,
    /// Whether the unit is a socket that has no port.
    pub is_local_socket: bool,
    /// Whether a restart of a part leaves it in these cgroups.
    pub is_stable: bool,
    /// Whether a service that the gate does not cover uses it on this node, or a job of its own may
    /// start one at any time.
    pub has_outside_user: bool,
    /// Whether the unit is a socket, timer or path, whose service need not run.
    pub is_on_demand: bool,
    /// Whether it or a part is a daemon.
    pub has_daemon: bool,
    /// Whether it is a daemon whose stop runs no command.
    pub is_plain: bool,
}

impl Parts {
    /// Returns the existing cgroups of the services.
    pub(super) fn cgroups(&self) -> Vec<ControlGroup> {
        let slices = self
            .all
            .iter()
            .filter_map(|it| it.slice.as_deref())
            .map(slice_cgroup);
        let own = self.all.iter().filter_map(|it| it.cgroup.clone());
        let outside = own.filter(|it| it.ends_with(".service") && !it.contains(SLICE_PREFIX));
        slices
            .chain(outside)
            .filter_map(|it| ControlGroup::find(&it))
            .chain(scopes::opened_by(
                self.all.iter().map(|it| it.name.as_str()),
            ))
            .collect()
    }
}

/// Returns the site of a unit that the cluster runs. Without the drop-in, systemd might restart it.
pub fn unit_site(agent_env: &AgentEnvironment, unit: &str) -> Option<UnitSite> {
    let parts = UnitFiles::new(agent_env, unit).parts();
    let parts = parts.filter(|_| drop_in::exists(agent_env, unit))?;
    let has_slice = |slice: &str| ControlGroup::find(&slice_cgroup(slice)).is_some();
    let mut services = parts.all.iter().filter(|it| it.name.ends_with(".service"));
    let own = parts.all.first()?;
    Some(UnitSite {
        cgroups: parts.cgroups(),
        instance_slices: (parts.instance_slices.iter())
            .filter_map(|it| ControlGroup::find(&slice_cgroup(it)))
            .collect(),
        has_daemon: parts.all.iter().any(|it| it.is_daemon),
        is_stable: services.all(|it| it.slice.as_deref().is_some_and(has_slice)),
        has_outside_user: parts.has_outside_user,
        is_on_demand: own.is_trigger(),
        is_plain: own.is_daemon && !parts.has_stop_command,
        is_local_socket: own.name.ends_with(".socket") && parts.listeners.is_empty(),
        listeners: parts.listeners,
    })
}

/// Kills the processes of a unit and its parts. Does nothing for other agents, or if the cgroups are
/// unknown. Touches no disk.
#[doc(hidden)]
pub fn kill_cgroup(agent_env: &AgentEnvironment, agent: &AgentName) {
    let parts = unit_of(agent_env, agent).and_then(|it| UnitFiles::new(agent_env, &it).parts());
    for cgroup in parts.iter().flat_map(Parts::cgroups) {
        // The action `kill` reports what is left.
        let _ = cgroup.kill();
    }
}

/// Whether a script can keep a unit active with this program while its service runs elsewhere.
pub fn is_idle_program(name: &str) -> bool {
    ["bash", "dash", "sh", "sleep", "tail"].contains(&name)
}

/// Whether the service with this cgroup starts without anyone's request: at a boot or a login, on
/// demand, or as another resource.
pub fn runs_by_itself(cgroup: &str) -> bool {
    let unit = cgroup.split('/').find_map(|it| it.strip_suffix(".service"));
    let starts_it = |directory: &str, stem: &str| {
        let (directory, name) = (Path::new(directory), format!("{stem}.service"));
        let stem = stem.split('@').next().unwrap_or(stem);
        let mut entries = directory
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path());
        ["socket", "timer"]
            .iter()
            .any(|kind| directory.join(format!("{stem}.{kind}")).exists())
            || std::fs::read_to_string(directory.join(&name))
                .is_ok_and(|it| it.contains("\nBusName="))
            || entries.any(|it| {
                it.to_string_lossy().ends_with(".target.wants") && it.join(&name).is_symlink()
            })
    };
    let directories = [
        SYSTEM_UNITS,
        "/usr/lib/systemd/system",
        "/run/systemd/generator.late",
    ];
    unit.is_some_and(|stem| {
        cgroup.contains(SLICE_PREFIX)
            || stem.starts_with("user@")
            || directories.iter().any(|it| starts_it(it, stem))
    })
}
