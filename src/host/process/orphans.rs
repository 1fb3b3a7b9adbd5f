//! Kills orphaned processes: those left by a crashed daemon, and those that escaped their process
//! group.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal};

/// A registration file that exists while a program runs.
pub(super) struct RegistrationFile(PathBuf);

impl RegistrationFile {
    pub(super) fn new(dir: &Path, pid: Pid) -> Option<Self> {
        let pid = pid.as_raw_nonzero();
        let file = dir.join(pid.to_string());
        std::fs::write(&file, started_at(pid.get())?.to_string()).ok()?;
        Some(Self(file))
    }
}

impl Drop for RegistrationFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Returns a process's start time in clock ticks since boot, which guards against PID reuse.
fn started_at(pid: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // Skip the command name, which is in parentheses and may contain any character.
    stat.rsplit_once(')')?
        .1
        .split_whitespace()
        .nth(19)?
        .parse()
        .ok()
}

/// Kills the process groups that a crashed daemon left running, and returns how many were killed.
/// If they kept running, an orphaned start action could complete after the next daemon has probed
/// the resource and found it stopped.
pub fn kill_leftovers(registry_dir: &Path) -> usize {
    let mut killed = 0;
    for entry in std::fs::read_dir(registry_dir)
        .into_iter()
        .flatten()
        .flatten()
    {
        let pid = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok());
        let start_time = std::fs::read_to_string(entry.path())
            .ok()
            .and_then(|text| text.parse().ok());
        if let (Some(pid), Some(start_time)) = (pid, start_time)
            && started_at(pid) == Some(start_time)
            && let Some(group) = Pid::from_raw(pid)
            && rustix::process::kill_process_group(group, Signal::KILL).is_ok()
        {
            killed += 1;
        }
        let _ = std::fs::remove_file(entry.path());
    }
    killed
}

/// Limits of [`kill_marked`]: the maximum number of scans, the number of consecutive empty scans
/// after which it stops, and the interval between scans.
const MAX_SCANS: usize = 50;
const MAX_EMPTY_SCANS: usize = 3;
const SCAN_INTERVAL: Duration = Duration::from_millis(10);

/// Identifies processes by their environment variables.
pub struct EnvMarker<'a> {
    /// A variable and value that every process must have.
    pub all: (&'a str, &'a str),
    /// A variable that must have one of these values.
    pub each: (&'a str, Vec<&'a str>),
}

impl EnvMarker<'_> {
    /// Whether a `/proc/PID/environ` content matches.
    fn has(&self, environ: &[u8]) -> bool {
        let mut vars = environ.split(|byte| *byte == 0);
        let all = format!("{}={}", self.all.0, self.all.1);
        let name = format!("{}=", self.each.0);
        vars.clone().any(|var| var == all.as_bytes())
            && vars
                .find_map(|var| var.strip_prefix(name.as_bytes()))
                .is_some_and(|value| self.each.1.iter().any(|one| one.as_bytes() == value))
    }
}

/// Kills matching processes until none is found, and returns how many were killed. Use this for
/// processes that are not in a control group. Reads the environment of every process on the host
/// and waits 10 ms between scans, at most half a second in total.
pub fn kill_marked(marker: &EnvMarker<'_>) -> usize {
    let (mut killed, mut empty_scans) = (BTreeSet::new(), 0);
    // Scan repeatedly: a process shows no environment during exec, and it may fork during a scan.
    for _ in 0..MAX_SCANS {
        let found = kill_marked_now(marker);
        empty_scans = if found.is_empty() { empty_scans + 1 } else { 0 };
        killed.extend(found);
        if empty_scans == MAX_EMPTY_SCANS {
            break;
        }
        std::thread::sleep(SCAN_INTERVAL);
    }
    killed.len()
}

/// Scans once and returns the killed PIDs.
fn kill_marked_now(marker: &EnvMarker<'_>) -> Vec<i32> {
    let mut killed = Vec::new();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok())
        else {
            continue;
        };
        let environ = std::fs::read(entry.path().join("environ")).unwrap_or_default();
        if marker.has(&environ)
            && let Some(process) = Pid::from_raw(pid)
            && rustix::process::kill_process(process, Signal::KILL).is_ok()
        {
            killed.push(pid);
        }
    }
    killed
}
