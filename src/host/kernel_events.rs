//! Kernel notifications that a service may have failed.
//!
//! Inputs: cgroups to watch.
//!
//! Outputs: exits of processes, removed addresses and unmounts.
//!
//! Side effects: holds a descriptor for each watch.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;
use std::{fs, io};

use futures_util::future::select_all;
use rustix::process::{Pid, PidfdFlags, Resource, getrlimit, pidfd_open};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::net::events::{LinkEvents, register_fd};
use crate::process::ControlGroup;

const MAX_MAIN_PROCESSES: usize = 4;
const MOUNTS: &str = "/proc/self/mountinfo";

/// Agents and connections must never lack a descriptor because of a watch.
static DESCRIPTORS: LazyLock<Semaphore> = LazyLock::new(|| {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    Semaphore::new((limit / 4).min(1 << 16) as usize)
});

/// The oldest processes of a cgroup whose parent is outside it.
#[derive(Debug)]
pub struct MainProcesses(Vec<(i32, AsyncFd<OwnedFd>, SemaphorePermit<'static>)>);

impl MainProcesses {
    /// Returns `None` if the cgroup has no process that can be watched.
    pub fn watch(group: &ControlGroup) -> Option<Self> {
        let pids: BTreeSet<i32> = group.pids().into_iter().collect();
        let mains = pids.iter().filter_map(|pid| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
            let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
            let parent: i32 = fields.nth(1)?.parse().ok()?;
            let started: u64 = fields.nth(17)?.parse().ok()?;
            (!pids.contains(&parent)).then_some((started, *pid))
        });
        let watches = BTreeSet::from_iter(mains)
            .into_iter()
            .filter_map(|(_, pid)| {
                let permit = DESCRIPTORS.try_acquire().ok()?;
                let fd = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
                Some((pid, register_fd(fd).ok()?, permit))
            });
        Some(Self(watches.take(MAX_MAIN_PROCESSES).collect())).filter(|it| !it.0.is_empty())
    }

    /// Waits until one of them has exited.
    pub async fn exit(self) {
        let exits = self.0.iter().map(|(_, fd, _)| Box::pin(fd.readable()));
        let entry = format!("/proc/{}", self.0[select_all(exits).await.1].0);
        // Agents take a zombie for a running process.
        for _ in 0..20 {
            if Path::new(&entry).exists() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    }
}

/// Reports each address that is removed from an interface.
///
/// # Errors
/// Returns only with the kernel's error.
pub async fn watch_addresses(removed: impl Fn(IpAddr)) -> io::Result<()> {
    let events = LinkEvents::open()?;
    loop {
        removed(events.removed_address().await?);
    }
}

/// Reports the mount point of each file system that is unmounted or remounted.
///
/// # Errors
/// Returns only with the kernel's error.
pub async fn watch_mounts(changed: impl Fn(PathBuf)) -> io::Result<()> {
    #[expect(
        deprecated,
        reason = "the file owns its descriptor, and the alternative needs `unsafe`"
    )]
    let table = AsyncFd::with_interest(fs::File::open(MOUNTS)?, Interest::PRIORITY)?;
    let mut before = BTreeSet::new();
    loop {
        let text = tokio::fs::read(MOUNTS).await?;
        let now: BTreeSet<String> =
            (String::from_utf8_lossy(&text).lines().map(str::to_owned)).collect();
        for point in (before.difference(&now)).filter_map(|line| line.split(' ').nth(4)) {
            changed(point.replace("\\040", " ").into());
        }
        before = now;
        // A host with containers has many mounts, and changes them often.
        tokio::time::sleep(Duration::from_millis(100)).await;
        table.ready(Interest::PRIORITY).await?.clear_ready();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn exit_of_a_main_process_is_reported_and_workers_are_not_watched() {
        let dir = tempfile::tempdir().unwrap();
        let child =
            crate::process::detach_silent(Path::new("/bin/sleep"), &["600".as_ref()]).unwrap();
        let watch = |pids: String| {
            fs::write(dir.path().join("cgroup.procs"), pids).unwrap();
            MainProcesses::watch(&ControlGroup::at(dir.path().into())).unwrap()
        };
        assert_eq!(watch(format!("{}\n{child}", std::process::id())).0.len(), 1);
        let mut exit = std::pin::pin!(watch(child.to_string()).exit());
        assert!(
            tokio::time::timeout(Duration::from_millis(300), &mut exit)
                .await
                .is_err()
        );
        let pid = Pid::from_raw(child.cast_signed()).unwrap();
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
        tokio::time::timeout(Duration::from_secs(60), exit)
            .await
            .unwrap();
    }
}
