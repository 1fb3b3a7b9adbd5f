//! Determines whether a resource is *contained*: whether killing its cgroup stops it.
//!
//! Finding processes in the cgroup does not prove containment: an agent may leave a helper there
//! and have another daemon run the service. A resource therefore counts as not contained if a
//! process appeared outside the cgroup during the resource's start and is still alive. It also
//! counts as not contained if the cgroup holds a client of another supervisor, such as
//! `docker run`. An unrelated process can make a contained resource appear not contained, but this
//! error only makes a failover slower.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::DirEntryExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::XattrFlags;
use rustix::time::{ClockId, clock_gettime};

/// Client programs, such as `docker`, that stay in the foreground while the actual service runs in
/// another cgroup.
const DELEGATING_CLIENTS: [&str; 14] = [
    "conmon",
    "crun",
    "ctr",
    "docker",
    "docker-compose",
    "lxc-start",
    "machinectl",
    "nerdctl",
    "podman",
    "podman-compose",
    "runc",
    "systemd-nspawn",
    "systemd-run",
    "virsh",
];

/// The extended attribute that marks a cgroup as verified, so that the result survives daemon
/// restarts.
const VERIFIED_XATTR: &str = "user.systole.contained";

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

/// The state of another resource whose cgroup gained a process while the examined resource was
/// starting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CgroupOwnerState {
    /// The resource was also starting, which accounts for any new process in its cgroup.
    Starting,
    /// The resource was already running.
    Running,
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

    pub(super) fn is_alive(&self, process: &Process) -> bool {
        self.process(process.pid)
            .is_some_and(|now| now.started == process.started)
    }

    /// Returns the processes created at or after `since` that no resource accounts for, or `None`
    /// if `/proc` cannot be listed. `owner` is called with each component of a process's cgroup
    /// path.
    pub(super) fn unaccounted_processes(
        &mut self,
        since: Ticks,
        owner: impl Fn(&str) -> Option<CgroupOwnerState>,
    ) -> Option<Vec<Process>> {
        let previous = std::mem::take(&mut self.started);
        let mut outsiders = Vec::new();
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
            let cgroups = self.read(pid, "cgroup").unwrap_or_default();
            let path = cgroups.lines().find_map(|line| line.strip_prefix("0::"));
            let owner = path.and_then(|path| path.rsplit('/').find_map(&owner));
            outsiders.extend(self.process(pid).filter(|it| match owner {
                Some(CgroupOwnerState::Starting) => false,
                // The process is in the cgroup of a resource that was already running. If it has
                // the same name as its parent, assume that it is a worker of that resource.
                // Otherwise it may be the starting service itself, spawned by a supervisor in that
                // cgroup.
                Some(CgroupOwnerState::Running) => {
                    self.process(it.parent).is_none_or(|p| p.name != it.name)
                }
                // Kernel workers are transient and ignored. Other kernel threads, such as nfsd, are
                // services.
                None => !it.name.starts_with("kworker"),
            }));
        }
        Some(outsiders)
    }

    /// Returns a process in the cgroup that is only a client of a service running elsewhere, such
    /// as `docker run`.
    pub(super) fn delegating_client(&self, cgroup: &Path) -> Option<Process> {
        let pids = fs::read_to_string(cgroup.join("cgroup.procs")).unwrap_or_default();
        let pids: BTreeSet<u32> = pids.lines().filter_map(|it| it.parse().ok()).collect();
        let mut processes = pids.into_iter().filter_map(|pid| self.process(pid));
        processes.find(|it| DELEGATING_CLIENTS.contains(&it.name.as_str()))
    }
}

/// Whether the cgroup or any of its descendants contains a process.
pub(super) fn is_populated(cgroup: &Path) -> bool {
    let events = fs::read_to_string(cgroup.join("cgroup.events"));
    events.is_ok_and(|text| text.lines().any(|line| line == "populated 1"))
}

/// Records whether the resource's start left all its processes inside this cgroup. If the write
/// fails, the next daemon finds no record and treats the resource as not contained.
pub(super) fn set_verified(cgroup: &Path, is_verified: bool) {
    let _ = match is_verified {
        true => rustix::fs::setxattr(cgroup, VERIFIED_XATTR, b"1", XattrFlags::empty()),
        false => rustix::fs::removexattr(cgroup, VERIFIED_XATTR),
    };
}

/// Whether [`set_verified`] has marked this cgroup as verified.
pub(super) fn is_verified(cgroup: &Path) -> bool {
    rustix::fs::getxattr(cgroup, VERIFIED_XATTR, &mut [0_u8; 1][..]).is_ok()
}
