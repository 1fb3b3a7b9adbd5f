//! cgroup support, where available: all processes that a resource's agents start stay in its
//! cgroup.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rustix::fs::XattrFlags;
use rustix::process::{Pid, Signal};

/// Programs that stay in the foreground while the actual service runs in another cgroup.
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
const VERDICT_NOTE: &str = "user.systole.contained";

/// The cgroup (v2) of one resource. It contains every process that the resource's agents start, so
/// all of these processes can be killed at a deadline, even if no agent can stop them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlGroup {
    path: PathBuf,
}

impl ControlGroup {
    /// Returns this node's base cgroup, which is a child of the current process's cgroup. Returns
    /// `None` if it cannot be created.
    pub fn base(name: &str) -> Option<Self> {
        Self::own()?.child(name)
    }

    /// Returns the current process's cgroup.
    pub(crate) fn own() -> Option<Self> {
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").ok()?;
        let own = std::fs::read_to_string("/proc/self/cgroup").ok()?;
        base_path(&mounts, &own).map(Self::at)
    }

    /// Whether a program of this name is only a client of a service, as `docker run` is.
    #[doc(hidden)]
    pub fn is_delegating_client(name: &str) -> bool {
        DELEGATING_CLIENTS.contains(&name)
    }

    /// Returns the number by which the kernel knows the cgroup, if it exists.
    #[doc(hidden)]
    pub fn id(&self) -> Option<u64> {
        self.path.metadata().ok().map(|it| it.ino())
    }

    /// Whether the cgroup or any of its descendants contains a process.
    #[doc(hidden)]
    pub fn is_populated(&self) -> bool {
        let events = std::fs::read_to_string(self.path.join("cgroup.events"));
        events.is_ok_and(|text| text.lines().any(|line| line == "populated 1"))
    }

    /// Reads an extended attribute. Such notes outlast a daemon, and end with the cgroup.
    #[doc(hidden)]
    pub fn note(&self, name: &str) -> Option<String> {
        let mut text = [0; 4096];
        let length = rustix::fs::getxattr(&self.path, name, &mut text[..]).ok()?;
        String::from_utf8(text[..length].into()).ok()
    }

    /// Writes an extended attribute, if the kernel supports that.
    #[doc(hidden)]
    pub fn set_note(&self, name: &str, text: &str) {
        let _ = rustix::fs::setxattr(&self.path, name, text.as_bytes(), XattrFlags::empty());
    }

    /// Whether the last start has left its service here. `None` if nobody has watched that start.
    #[doc(hidden)]
    pub fn verdict(&self) -> Option<bool> {
        self.note(VERDICT_NOTE).map(|it| it == "1")
    }

    /// Sets [`Self::verdict`].
    #[doc(hidden)]
    pub fn set_verdict(&self, holds_service: bool) {
        self.set_note(VERDICT_NOTE, if holds_service { "1" } else { "0" });
    }

    /// Returns the existing cgroup with this path relative to the root of the hierarchy.
    #[doc(hidden)]
    pub fn find(path: &str) -> Option<Self> {
        // Reading the mounts is slow on a host with many containers.
        static ROOT: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
            let mounts = std::fs::read_to_string("/proc/self/mountinfo").ok()?;
            base_path(&mounts, "0::/")
        });
        let path = ROOT.as_ref()?.join(path.trim_start_matches('/'));
        path.join("cgroup.procs").exists().then_some(Self { path })
    }

    /// Returns the cgroup in this directory.
    #[doc(hidden)]
    pub fn at(path: PathBuf) -> Self {
        Self { path }
    }

    /// Returns a resource's cgroup, creating it if necessary.
    pub fn child(&self, name: &str) -> Option<Self> {
        make_dir(&self.path.join(file_name(name)))
    }

    /// Returns the cgroup's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Moves a process into the cgroup. Used when there is no launcher. Children that the process
    /// has already forked stay outside the cgroup.
    pub(super) fn add_process(&self, pid: Pid) {
        let file = self.path.join("cgroup.procs");
        if let Err(error) = std::fs::write(&file, pid.as_raw_nonzero().to_string()) {
            // A process that exited immediately can no longer be moved.
            let path = self.path.display();
            tracing::debug!(%path, %error, "failed to move an agent into cgroup {path}: {error}");
        }
    }

    /// Returns the PIDs in the cgroup.
    pub fn pids(&self) -> Vec<i32> {
        let text = std::fs::read_to_string(self.path.join("cgroup.procs")).unwrap_or_default();
        text.lines()
            .filter_map(|line| line.trim().parse().ok())
            .collect()
    }

    /// Returns the PIDs in the cgroup and its descendants.
    #[doc(hidden)]
    pub fn all_pids(&self) -> Vec<i32> {
        let entries = std::fs::read_dir(&self.path)
            .into_iter()
            .flatten()
            .flatten();
        let children = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
        let mut pids = self.pids();
        pids.extend(children.flat_map(|it| Self::at(it.path()).all_pids()));
        pids
    }

    /// Kills all processes in the cgroup and its descendants.
    pub fn kill(&self) -> io::Result<()> {
        let killed = std::fs::write(self.path.join("cgroup.kill"), "1");
        if killed.is_err() {
            // Before Linux 5.14: kill individually, and repeat to catch new forks.
            for _ in 0..10 {
                for pid in self.all_pids().into_iter().filter_map(Pid::from_raw) {
                    let _ = rustix::process::kill_process(pid, Signal::KILL);
                }
            }
        }
        killed.or_else(|error| {
            if self.all_pids().is_empty() {
                Ok(())
            } else {
                Err(error)
            }
        })
    }

    /// Removes the cgroup if it is empty.
    pub fn remove(&self) {
        let _ = std::fs::remove_dir(&self.path);
    }
}

fn make_dir(path: &Path) -> Option<ControlGroup> {
    match std::fs::create_dir(path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(_) => return None,
    }
    let path = path.to_path_buf();
    path.join("cgroup.procs")
        .exists()
        .then_some(ControlGroup { path })
}

/// Returns the cgroup v2 mount point joined with this process's cgroup path.
fn base_path(mountinfo: &str, own: &str) -> Option<PathBuf> {
    let own = own.lines().find_map(|line| line.strip_prefix("0::"))?;
    let mount = mountinfo.lines().find_map(|line| {
        let (left, right) = line.split_once(" - ")?;
        (right.split(' ').next() == Some("cgroup2")).then(|| left.split(' ').nth(4))?
    })?;
    Some(Path::new(mount).join(own.trim_start_matches('/')))
}

/// Sanitizes a name for use in a path. CIB IDs contain no slash, but even an invalid ID must not
/// produce a path outside the directory.
fn file_name(name: &str) -> String {
    let safe = |c: char| {
        if c.is_ascii_alphanumeric() || "-_.:".contains(c) {
            c
        } else {
            '_'
        }
    };
    format!("systole-{}", name.chars().map(safe).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_own_cgroup_path_and_sanitizes_names() {
        let mounts = "29 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n";
        let own = "0::/system.slice/systole.service\n";
        let expected = Path::new("/sys/fs/cgroup/system.slice/systole.service");
        assert_eq!(base_path(mounts, own).as_deref(), Some(expected));
        assert_eq!(base_path("", own), None);
        assert_eq!(file_name("../x y"), "systole-.._x_y");
    }
}
