//! Determines whether a resource is *contained*: whether killing its cgroup stops it.
//!
//! Finding processes in the cgroup does not prove containment: an agent may leave a helper there
//! and have another daemon run the service. A resource therefore counts as not contained if a
//! process appeared outside the cgroup during the resource's start and is still alive, unless it has
//! an explanation of its own. It also counts as not contained if the cgroup holds a client of another
//! supervisor, such as `docker run`. A false doubt only makes a failover slower.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::DirEntryExt as _;
use std::path::{Path, PathBuf};

use rustix::time::{ClockId, clock_gettime};

use crate::executor::agent::systemd;
use crate::process::ControlGroup;

/// The beginnings of the names of units whose processes come and go with the mail, such as an alert's.
const MAIL_UNITS: [&str; 4] = ["exim", "nullmailer", "postfix", "sendmail"];

/// The unit of times in `/proc` (`USER_HZ`).
const TICKS_PER_SECOND: u64 = 100;

/// Time since boot in clock ticks, the unit in which `/proc` gives process start times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticks(pub(super) u64);

impl Ticks {
    pub(super) fn now() -> Self {
        let now = clock_gettime(ClockId::Boottime);
        let nanos = now.tv_sec.unsigned_abs() * 1_000_000_000 + now.tv_nsec.unsigned_abs();
        Self(nanos / (1_000_000_000 / TICKS_PER_SECOND))
    }

    pub(super) fn plus_seconds(self, seconds: u64) -> Self {
        Self(self.0 + seconds * TICKS_PER_SECOND)
    }
}

/// A live process. The start time distinguishes it from a later one with the same pid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: u32,
    pub(super) name: String,
    parent: u32,
    started: Ticks,
}

/// The processes that were created during a start, and that no other explanation fits.
#[derive(Debug, Default)]
pub(super) struct Newcomers {
    /// The cgroups of the sessions that `su` and its relatives have opened, relative to the root.
    pub(super) sessions: BTreeSet<String>,
    /// The processes anywhere else.
    pub(super) outsiders: Vec<Process>,
}

/// A view of the processes in `/proc`.
#[derive(Debug)]
pub(super) struct ProcessTable {
    root: PathBuf,
    /// Start times, cached by pid and inode so that starting many resources reads each process
    /// once.
    started: BTreeMap<(u32, u64), Ticks>,
}

impl Default for ProcessTable {
    fn default() -> Self {
        Self::new(Path::new("/proc"))
    }
}

impl ProcessTable {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            started: BTreeMap::new(),
        }
    }

    fn read(&self, pid: u32, file: &str) -> Option<String> {
        let bytes = fs::read(self.root.join(pid.to_string()).join(file)).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn process(&self, pid: u32) -> Option<Process> {
        let stat = self.read(pid, "stat")?;
        // The name is in parentheses and may contain anything.
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
        let mut fields = rest.split_whitespace();
        fields.next().filter(|state| *state != "Z")?;
        Some(Process {
            pid,
            name: name.to_owned(),
            parent: fields.next()?.parse().ok()?,
            started: Ticks(fields.nth(17)?.parse().ok()?),
        })
    }

    /// Whether an outsider is alive and still unexplained. systemd puts a process into its unit's
    /// cgroup only after the fork.
    pub(super) fn remains_outsider(&self, process: &Process) -> bool {
        let has_unit =
            || (self.cgroup_of(process.pid)).is_some_and(|it| systemd::runs_by_itself(&it));
        self.process(process.pid)
            .is_some_and(|now| now.started == process.started)
            && !(process.parent == 1 && has_unit())
    }

    fn cgroup_of(&self, pid: u32) -> Option<String> {
        let cgroups = self.read(pid, "cgroup")?;
        (cgroups.lines()).find_map(|line| Some(line.strip_prefix("0::")?.to_owned()))
    }

    /// Returns what was created at or after `since`, or `None` if `/proc` cannot be listed.
    /// `is_starting` is called with each component of a process's cgroup path. `has_daemon` says that
    /// systemd supervises the service's own server.
    pub(super) fn newcomers(
        &mut self,
        since: Ticks,
        has_daemon: bool,
        is_starting: impl Fn(&str) -> bool,
    ) -> Option<Newcomers> {
        let previous = std::mem::take(&mut self.started);
        let (mut found, sessions) = (Newcomers::default(), systemd::user_change_sessions());
        for entry in fs::read_dir(&self.root).ok()?.flatten() {
            let Some(pid) = entry.file_name().to_str().and_then(|it| it.parse().ok()) else {
                continue;
            };
            let key = (pid, entry.ino());
            let cached = previous.get(&key).copied();
            let Some(started) = cached.or_else(|| Some(self.process(pid)?.started)) else {
                continue;
            };
            self.started.insert(key, started);
            if started < since {
                continue;
            }
            // The helpers of native agents serve the whole node.
            if self
                .read(pid, "cmdline")
                .is_some_and(|it| it.starts_with("systole\0agent\0"))
            {
                continue;
            }
            let cgroup = self.cgroup_of(pid).unwrap_or_default();
            if cgroup.split('/').any(&is_starting) {
                continue;
            }
            let unit = cgroup.rsplit('/').next().unwrap_or_default();
            if sessions.contains(&cgroup) {
                found.sessions.insert(cgroup);
            // In any other session, a user works in a shell.
            } else if !unit.starts_with("session-")
                && !MAIL_UNITS.iter().any(|it| unit.starts_with(it))
            {
                let is_explained = |it: &Process| self.is_explained(it, since, &cgroup, has_daemon);
                found
                    .outsiders
                    .extend(self.process(pid).filter(|it| !is_explained(it)));
            }
        }
        Some(found)
    }

    /// Whether a new process would exist without the start. One that a supervisor has spawned may
    /// be the starting service itself, unless that `has_daemon`.
    fn is_explained(
        &self,
        process: &Process,
        since: Ticks,
        cgroup: &str,
        has_daemon: bool,
    ) -> bool {
        let parent = |it: &Process| {
            self.process(it.parent)
                .filter(|parent| parent.pid != it.pid)
        };
        let line = std::iter::successors(Some(process.clone()), parent);
        let first = line.take_while(|it| it.started >= since).last();
        let first = first.as_ref().unwrap_or(process);
        match first.parent {
            // It has entered this container from outside.
            0 => true,
            1 => systemd::runs_by_itself(cgroup),
            // Kernel workers are transient. Other kernel threads, such as nfsd, are services.
            _ if first.name.starts_with("kworker") => true,
            _ => parent(first).is_some_and(|it| {
                first.name.starts_with(&it.name) || has_daemon && it.name != "kthreadd"
            }),
        }
    }

    fn processes_in(&self, cgroups: &[ControlGroup]) -> Vec<Process> {
        let pids = cgroups.iter().flat_map(ControlGroup::all_pids);
        pids.filter_map(|pid| self.process(pid.cast_unsigned()))
            .collect()
    }

    /// Finds out what runs in these cgroups.
    pub(super) fn survey(&self, cgroups: &[ControlGroup]) -> Survey {
        let processes = self.processes_in(cgroups);
        let monitors = processes.iter().filter(|it| it.name == "conmon");
        let children =
            monitors.filter_map(|it| self.read(it.pid, &format!("task/{}/children", it.pid)));
        let children =
            children.flat_map(|it| Vec::from_iter(it.split_whitespace().flat_map(str::parse)));
        let containers = children
            .filter_map(|pid| ControlGroup::find(&self.cgroup_of(pid).filter(|it| it != "/")?));
        let containers = Vec::from_iter(containers);
        let clients = Vec::from_iter(
            processes
                .iter()
                .filter(|it| ControlGroup::is_delegating_client(&it.name)),
        );
        let is_podman = |it: &&Process| ["conmon", "podman"].contains(&it.name.as_str());
        Survey {
            has_client: !clients.is_empty(),
            hides_service: !clients.is_empty()
                && (containers.is_empty() || !clients.iter().all(is_podman)),
            has_server: processes
                .iter()
                .any(|it| !systemd::is_idle_program(&it.name)),
            containers,
        }
    }
}

/// What runs in a resource's cgroups.
#[derive(Debug)]
pub(super) struct Survey {
    /// Whether a process is only the client of a service that runs elsewhere, as `docker run` is.
    pub(super) has_client: bool,
    /// Whether it is unknown where that service runs.
    pub(super) hides_service: bool,
    /// Whether there is more than a waiting script.
    pub(super) has_server: bool,
    /// The cgroups of the containers that podman runs for the resource.
    pub(super) containers: Vec<ControlGroup>,
}
