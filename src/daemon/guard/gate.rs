//! Keeps the kernel's address gate in step with the guard's state.
//!
//! The guard's real-time thread only sends renewals. A transaction may block, so a worker thread runs it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, TryRecvError};
use std::time::Duration;

use super::watch::GateTarget;
use crate::clock::Mono;
use crate::runtime::stable_hash;
use systole_host::net::gate::{GateControl, GateTables, GateTimer, MAX_OPEN_MS};

/// Interval between checks whether the worker has finished.
const JOB_POLL_MS: u64 = 1;
/// Interval between checks for damage that a renewal does not reveal.
const VERIFY_INTERVAL: Duration = Duration::from_millis(500);
/// Delay before the tables are installed again after a transaction has failed.
const RETRY_DELAY_MS: u64 = 10_000;

/// A change of the tables.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Job {
    Install,
    Cover(BTreeSet<IpAddr>),
    Remove,
}

/// Decides which change of the tables comes next. Pure.
#[derive(Debug, Default)]
struct GateProgress {
    running: Option<Job>,
    /// The addresses that the tables cover, if known.
    covered: Option<BTreeSet<IpAddr>>,
    /// Set after a failure: the tables may be damaged, and nothing is tried before this time.
    retry_at: Option<Mono>,
    is_ready: bool,
    /// Whether the tables are certainly absent and not needed, so that there is nothing to check.
    is_idle: bool,
    /// When this guard's last renewal ends.
    renewed_until: Mono,
}

impl GateProgress {
    /// Returns the time to set on the kernel's timer, or `None` to leave it expired.
    fn next_renewal_ms(&mut self, now: Mono, target: Option<&GateTarget>) -> Option<u64> {
        // Addresses that no longer depend on the lease may stay in the tables for a moment.
        let bound = target.filter(|it| !it.addresses.is_empty());
        let open_ms = bound.map_or(MAX_OPEN_MS, |it| it.open_until.since(now));
        // An earlier renewal may outlast the lease, and is then cut short.
        let before = std::mem::replace(&mut self.renewed_until, now.plus(open_ms));
        (open_ms > 0 || before > now).then_some(open_ms)
    }

    fn finish_job(&mut self, now: Mono, has_succeeded: bool) {
        self.retry_at = (!has_succeeded).then(|| now.plus(RETRY_DELAY_MS));
        self.covered = match self.running.take().filter(|_| has_succeeded) {
            Some(Job::Install) => Some(BTreeSet::new()),
            Some(Job::Cover(addresses)) => Some(addresses),
            Some(Job::Remove) | None => None,
        };
        self.is_ready &= has_succeeded;
    }

    /// `exists` is what the last renewal has shown about the tables.
    fn next_job(&mut self, now: Mono, exists: bool, target: Option<&GateTarget>) -> Option<Job> {
        if self.running.is_some() || self.retry_at.is_some_and(|at| now < at) {
            return None;
        }
        self.is_idle = target.is_none() && !exists;
        self.running = match target {
            None => {
                self.is_ready = false;
                exists.then_some(Job::Remove)
            }
            Some(_) if !exists || self.retry_at.is_some() => Some(Job::Install),
            Some(target) => {
                let addresses = || target.addresses.values().copied().collect();
                let is_current = self.covered.as_ref() == Some(&addresses());
                self.is_ready = target.is_complete && (self.is_ready || is_current);
                (!is_current).then(|| Job::Cover(addresses()))
            }
        };
        self.running.clone()
    }
}

/// What the guard reports about its gate.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct GateStatus {
    /// Whether the gate works and can cover all of this node's independent addresses.
    pub(super) is_ready: bool,
    /// Whether the tables lag behind the guard's state.
    pub(super) is_changing: bool,
}

/// The guard's side of the gate.
#[derive(Debug)]
pub(super) struct Gate {
    timer: GateTimer,
    jobs: Sender<Job>,
    results: Receiver<bool>,
    /// Set by the worker until its next job.
    is_damaged: Arc<AtomicBool>,
    progress: GateProgress,
}

impl Gate {
    /// Starts the worker for the node with this data directory. Returns `None` without the
    /// privileges to manage addresses. Call this before the thread gets its real-time priority.
    pub(super) fn start(data: &Path) -> Option<Self> {
        let data = data.canonicalize().ok()?;
        let tables = GateTables::new(stable_hash(data.as_os_str().as_bytes().iter().copied()));
        let timer = GateTimer::open(tables).ok()?;
        let ((jobs, inbox), (outbox, results)) = (mpsc::channel(), mpsc::channel());
        let (control, is_damaged) = (GateControl::open(tables).ok()?, Arc::default());
        let damage = Arc::clone(&is_damaged);
        let worker = std::thread::Builder::new().name("gate".into());
        worker
            .spawn(move || run_jobs(control, &inbox, &outbox, &damage))
            .ok()?;
        Some(Self {
            timer,
            jobs,
            results,
            is_damaged,
            progress: GateProgress::default(),
        })
    }

    /// Renews the gate, and starts the next change of its tables. `None` means that this node
    /// needs no gate.
    pub(super) fn update(&mut self, target: Option<&GateTarget>) {
        if self.progress.is_idle && target.is_none() {
            return;
        }
        match self.results.try_recv() {
            Ok(has_succeeded) => self.progress.finish_job(Mono::now(), has_succeeded),
            Err(TryRecvError::Disconnected) => self.progress.finish_job(Mono::now(), false),
            Err(TryRecvError::Empty) => {}
        }
        let now = Mono::now();
        let open_ms = self.progress.next_renewal_ms(now, target);
        let exists = self.timer.renew(open_ms)
            && !(target.is_some() && self.is_damaged.load(Ordering::Relaxed));
        if let Some(job) = self.progress.next_job(now, exists, target) {
            let _ = self.jobs.send(job);
        }
    }

    /// Returns when to call [`Self::update`] if no message arrives.
    pub(super) fn next_wake(&self, now: Mono) -> Option<Mono> {
        (self.progress.running.as_ref()).map(|_| now.plus(JOB_POLL_MS))
    }

    pub(super) fn status(&self) -> GateStatus {
        GateStatus {
            is_ready: self.progress.is_ready,
            is_changing: self.progress.running.is_some(),
        }
    }

    /// Deletes the tables, and waits for that.
    pub(super) fn remove(self) {
        if self.progress.running.is_some() || self.timer.renew(Some(MAX_OPEN_MS)) {
            let _ = self.jobs.send(Job::Remove);
            drop(self.jobs);
            self.results.iter().for_each(drop);
        }
    }
}

fn run_jobs(
    mut control: GateControl,
    jobs: &Receiver<Job>,
    results: &Sender<bool>,
    is_damaged: &AtomicBool,
) {
    let (mut last_error, mut is_installed) = (None, false);
    loop {
        let job = match jobs.recv_timeout(if is_installed {
            VERIFY_INTERVAL
        } else {
            Duration::MAX
        }) {
            Ok(job) => job,
            Err(RecvTimeoutError::Timeout) => {
                is_damaged.store(control.is_damaged().unwrap_or(false), Ordering::Relaxed);
                continue;
            }
            Err(RecvTimeoutError::Disconnected) => return,
        };
        let result = match &job {
            Job::Install => control.install(),
            Job::Cover(addresses) => control.cover(addresses),
            Job::Remove => control.remove(),
        };
        is_installed = result.is_ok() && job != Job::Remove;
        is_damaged.store(false, Ordering::Relaxed);
        let error = result.err().map(|e| e.to_string());
        if let Some(e) = error.as_ref().filter(|_| error != last_error) {
            tracing::warn!(
                error = %e,
                "failed to update the address gate: {e}; until that works, only the daemon or \
                 the guard can end an independent address"
            );
        }
        let _ = results.send(error.is_none());
        last_error = error;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target() -> GateTarget {
        GateTarget {
            addresses: [("vip".into(), "192.0.2.1".parse().unwrap())].into(),
            is_complete: true,
            open_until: Mono(0),
        }
    }

    /// Runs jobs until there is none, and returns them.
    fn converge(progress: &mut GateProgress, mut exists: bool, target: &GateTarget) -> Vec<Job> {
        let mut jobs = Vec::new();
        while let Some(job) = progress.next_job(Mono(20_000), exists, Some(target)) {
            progress.finish_job(Mono(20_000), true);
            jobs.push(job);
            exists = true;
        }
        jobs
    }

    #[test]
    fn flushed_tables_are_restored_and_a_predecessors_are_kept() {
        let cover = Job::Cover(target().addresses.into_values().collect());
        let mut progress = GateProgress::default();
        let kept = converge(&mut progress, true, &target());
        assert_eq!(kept, std::slice::from_ref(&cover));
        assert!(progress.is_ready);
        let restored = converge(&mut progress, false, &target());
        assert_eq!(restored, [Job::Install, cover]);
    }

    #[test]
    fn gate_is_not_ready_after_a_failure_or_with_an_address_that_it_cannot_cover() {
        let mut progress = GateProgress::default();
        converge(&mut progress, false, &target());
        progress.next_job(Mono(0), false, Some(&target()));
        progress.finish_job(Mono(0), false);
        assert!(!progress.is_ready);
        assert_eq!(progress.next_job(Mono(1), true, Some(&target())), None);
        assert_eq!(converge(&mut progress, true, &target())[0], Job::Install);
        assert!(progress.is_ready);
        let incomplete = GateTarget {
            is_complete: false,
            ..target()
        };
        converge(&mut progress, true, &incomplete);
        assert!(!progress.is_ready);
    }

    #[test]
    fn open_gate_closes_for_an_address_whose_lease_has_ended() {
        let (mut progress, now) = (GateProgress::default(), Mono(5_000));
        assert_eq!(progress.next_renewal_ms(now, None), Some(MAX_OPEN_MS));
        assert_eq!(progress.next_renewal_ms(now, Some(&target())), Some(0));
        assert_eq!(progress.next_renewal_ms(now, Some(&target())), None);
    }

    #[test]
    fn tables_that_are_not_needed_are_removed() {
        let mut progress = GateProgress::default();
        assert_eq!(progress.next_job(Mono(0), true, None), Some(Job::Remove));
        progress.finish_job(Mono(0), true);
        assert_eq!(progress.next_job(Mono(0), false, None), None);
        assert!(progress.is_idle);
    }
}
