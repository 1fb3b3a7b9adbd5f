//! Keeps the kernel's gate in step with the guard's state.
//!
//! The guard's real-time thread only sends renewals. A transaction may block, so a worker thread runs it.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};

use super::watch::{GateTarget, GuardState};
use crate::clock::Mono;
use crate::runtime::stable_hash;
use systole_host::net::gate::{
    Endpoint, GateControl, GateLease, GateTables, GateTimer, MAX_OPEN_MS,
};

/// Interval between checks whether the worker has finished.
const JOB_POLL_MS: u64 = 1;
/// Minimum interval between checks for changes by other programs. While the gate is closed, the
/// guard wakes up for them.
const VERIFY_INTERVAL_MS: u64 = 20;
/// Interval between renewals and checks of a gate that covers no address.
const EMPTY_GATE_INTERVAL_MS: u64 = 500;
/// How far the timer of the run lease may lag behind that lease, and the least time that it then has left.
const RUN_LEASE_LAG_MS: (u64, u64) = (250, 3_000);
/// A renewal that took longer than this has set the timer too late.
const MAX_RENEWAL_MS: u64 = 2;
/// How long the kernel's timer may run after the end of a renewal.
const TIMER_SLACK_MS: u64 = 20;
/// Delay before the tables are installed again after a transaction has failed.
const RETRY_DELAY_MS: u64 = 10_000;
/// After this many failures in a row to read the tables, other nodes must not rely on the gate.
const MAX_READ_FAILURES: u32 = 3;
/// Interval between the attempts after that.
const READ_RETRY_DELAY_MS: u64 = 1_000;
/// Interval between checks that renewals reach the kernel's timers.
const TIMER_CHECK_INTERVAL_MS: u64 = 250;
/// After this many checks in a row that find an open gate without its timers, it covers no address.
const MAX_TIMER_MISSES: u32 = 3;

/// The result of a [`Job`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum JobResult {
    Succeeded,
    Failed,
    /// A verification could not read the tables.
    Unreadable,
}

/// A task of the worker.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Job {
    Install(BTreeSet<Endpoint>),
    Cover(BTreeSet<Endpoint>),
    /// Fails if another program has changed the tables.
    Verify {
        addresses: BTreeSet<Endpoint>,
        is_closed: bool,
    },
    Remove,
}

/// Decides which change of the tables comes next. Pure.
#[derive(Debug, Default)]
struct GateProgress {
    running: Option<Job>,
    /// The addresses that the tables cover, if known.
    covered: Option<BTreeSet<Endpoint>>,
    /// Set after a failure: the tables may be damaged, and nothing is tried before this time.
    retry_at: Option<Mono>,
    is_ready: bool,
    /// Until when the tables are not looked for, because they were absent and are not needed. A
    /// firewall reload can bring them back.
    idle_until: Mono,
    /// When this guard's last renewal ends.
    renewed_until: Mono,
    /// When the gate closes or has closed, if it covers an address.
    closes_at: Option<Mono>,
    /// The rule set's generation at the last verification, and the time of that.
    verified: (Option<u32>, Mono),
    is_damaged: bool,
    /// Verifications in a row that could not read the tables.
    read_failures: u32,
    /// Until when the last renewal keeps the timers running, despite their rounded timeouts.
    surely_open_until: Mono,
    timers_checked_at: Mono,
    /// Checks in a row that found a timer missing.
    timer_misses: u32,
}

impl GateProgress {
    fn covers_nothing(&self) -> bool {
        self.covered.as_ref().is_some_and(BTreeSet::is_empty)
    }

    /// Whether the gate needs no renewal or check yet.
    fn may_skip_update(&self, now: Mono, target: Option<&GateTarget>) -> bool {
        let Some(target) = target else {
            return now < self.idle_until;
        };
        let is_settled = self.running.is_none() && self.is_intact() && target.is_complete;
        let is_fresh = self.renewed_until.since(now) > MAX_OPEN_MS - EMPTY_GATE_INTERVAL_MS;
        let (lag_ms, left_ms) = RUN_LEASE_LAG_MS;
        let due_until = target.open_until.min(now.plus(MAX_OPEN_MS));
        let may_lag = || {
            self.renewed_until.since(now) > left_ms
                && (self.renewed_until..self.renewed_until.plus(lag_ms)).contains(&due_until)
                && self.covered == Some(target.endpoints().collect())
        };
        is_settled
            && (is_fresh && self.covers_nothing() && target.resources.is_empty() || may_lag())
    }

    /// Returns the time to set on the kernel's timer, or `None` to leave it expired.
    fn next_renewal_ms(&mut self, now: Mono, target: Option<&GateTarget>) -> Option<u64> {
        // Addresses that no longer depend on the lease may stay in the tables for a moment.
        let bound = target.filter(|it| !it.resources.is_empty());
        let open_ms = bound.map_or(MAX_OPEN_MS, |it| it.open_until.since(now).min(MAX_OPEN_MS));
        self.closes_at = bound.map(|it| it.open_until);
        // An earlier renewal may outlast the lease, and is then cut short.
        let is_due = open_ms > 0 || self.renewed_until > now;
        is_due.then(|| {
            self.renewed_until = now.plus(open_ms);
            self.surely_open_until =
                now.plus((open_ms - open_ms / 8).saturating_sub(TIMER_SLACK_MS));
            open_ms
        })
    }

    /// Whether the last renewal should have left the timers running, and that is due for a check.
    fn is_timer_check_due(&self, now: Mono) -> bool {
        self.running.is_none()
            && self.covered.is_some()
            && now < self.surely_open_until
            && now.since(self.timers_checked_at) >= TIMER_CHECK_INTERVAL_MS
    }

    /// Records whether the timers ran. `now` is the time after they were read.
    fn finish_timer_check(&mut self, now: Mono, is_open: Option<bool>) {
        self.timers_checked_at = now;
        match is_open {
            Some(true) => self.timer_misses = 0,
            Some(false) if now < self.surely_open_until => {
                self.timer_misses = self.timer_misses.saturating_add(1);
            }
            _ => {}
        }
    }

    /// Whether renewals open the gate. If not, it would silence addresses that may answer.
    fn is_renewable(&self) -> bool {
        self.timer_misses < MAX_TIMER_MISSES
    }

    /// Returns a verification if the rule set has changed since the last one.
    fn next_verification(
        &mut self,
        now: Mono,
        generation: impl FnOnce() -> Option<u32>,
    ) -> Option<Job> {
        let is_due = self.running.is_none() && now.since(self.verified.1) >= VERIFY_INTERVAL_MS;
        // It is unknown whether the timer should run while the gate is closing.
        let is_closed = self.renewed_until.plus(TIMER_SLACK_MS) < now;
        let is_settled = is_closed || self.renewed_until > now;
        let addresses = self.covered.as_ref().filter(|_| is_due && is_settled)?;
        let (before, _) = std::mem::replace(&mut self.verified, (generation(), now));
        self.running = (before.is_none() || before != self.verified.0).then(|| Job::Verify {
            addresses: addresses.clone(),
            is_closed,
        });
        self.running.clone()
    }

    fn is_intact(&self) -> bool {
        self.is_ready && self.read_failures == 0 && !matches!(self.running, Some(Job::Install(_)))
    }

    fn is_reliable(&self) -> bool {
        self.is_ready && self.read_failures < MAX_READ_FAILURES
    }

    fn finish_job(&mut self, now: Mono, result: JobResult) {
        let has_succeeded = result == JobResult::Succeeded;
        let verification = self.running.take_if(|it| matches!(it, Job::Verify { .. }));
        self.is_damaged = verification.is_some() && result == JobResult::Failed;
        if result == JobResult::Unreadable {
            self.read_failures = self.read_failures.saturating_add(1);
            let delay_ms = if self.is_reliable() {
                0
            } else {
                READ_RETRY_DELAY_MS
            };
            self.verified = (None, now.plus(delay_ms));
            return;
        }
        if verification.is_some() {
            self.read_failures = 0;
            return;
        }
        // Our own transaction advances the generation by one, and needs no verification.
        if has_succeeded && matches!(&self.running, Some(Job::Cover(it)) if !it.is_empty()) {
            self.verified.0 = self.verified.0.map(|it| it.wrapping_add(1));
        }
        // New tables have no timers until the next renewal.
        if matches!(self.running, Some(Job::Install(_))) {
            self.surely_open_until = now;
        }
        self.retry_at = (!has_succeeded).then(|| now.plus(RETRY_DELAY_MS));
        self.covered = match self.running.take().filter(|_| has_succeeded) {
            Some(Job::Install(addresses) | Job::Cover(addresses)) => Some(addresses),
            _ => None,
        };
        self.is_ready &= has_succeeded;
    }

    /// `exists` is what the last renewal has shown about the tables.
    fn next_job(&mut self, now: Mono, exists: bool, target: Option<&GateTarget>) -> Option<Job> {
        if self.running.is_some() || self.retry_at.is_some_and(|at| now < at) {
            return None;
        }
        self.idle_until = match target.is_none() && !exists {
            true => now.plus(EMPTY_GATE_INTERVAL_MS),
            false => Mono(0),
        };
        self.running = match target {
            None => {
                self.is_ready = false;
                exists.then_some(Job::Remove)
            }
            Some(target) if !exists || self.is_damaged || self.retry_at.is_some() => {
                // New tables are closed, so addresses that may answer are added after a renewal.
                let silent = target.endpoints().filter(|_| target.open_until <= now);
                Some(Job::Install(silent.collect()))
            }
            // An address stays silent until the ownership record no longer relies on the gate.
            Some(target) if !self.is_renewable() => {
                self.is_ready = false;
                (self.covered.as_ref() != Some(&target.relied_on))
                    .then(|| Job::Cover(target.relied_on.clone()))
            }
            Some(target) => {
                let addresses = || target.endpoints().collect();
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
    /// Whether the gate is ready and needs no repair, which another program's transaction may block.
    pub(super) is_intact: bool,
}

/// The guard's side of the gate.
#[derive(Debug)]
pub(super) struct Gate {
    timer: GateTimer,
    jobs: Sender<Job>,
    results: Receiver<JobResult>,
    progress: GateProgress,
    lease: GateLease,
    /// Whether the last update had nothing to do.
    is_skipped: bool,
}

impl Gate {
    /// Starts the worker for the node with this data directory. Returns `None` without the
    /// privileges to manage addresses.
    fn start(data: &Path, lease: GateLease) -> Option<Self> {
        let data = data.canonicalize().ok()?;
        let tables = GateTables::new(
            stable_hash(data.as_os_str().as_bytes().iter().copied()),
            lease,
        );
        let timer = GateTimer::open(tables).ok()?;
        let ((jobs, inbox), (outbox, results)) = (mpsc::channel(), mpsc::channel());
        let control = GateControl::open(tables).ok()?;
        let worker = std::thread::Builder::new().name("gate".into());
        worker
            .spawn(move || run_jobs(control, lease, &inbox, &outbox))
            .ok()?;
        Some(Self {
            timer,
            jobs,
            results,
            progress: GateProgress::default(),
            lease,
            is_skipped: false,
        })
    }

    /// Renews the gate, and starts the next change of its tables. `None` means that this node
    /// needs no gate.
    pub(super) fn update(&mut self, target: Option<&GateTarget>) {
        let is_skipped = self.progress.may_skip_update(Mono::now(), target);
        let was_skipped = std::mem::replace(&mut self.is_skipped, is_skipped);
        if is_skipped {
            return;
        }
        match self.results.try_recv() {
            Ok(result) => self.progress.finish_job(Mono::now(), result),
            Err(TryRecvError::Disconnected) => {
                self.progress.finish_job(Mono::now(), JobResult::Failed)
            }
            Err(TryRecvError::Empty) => {}
        }
        self.check_timers();
        let exists = self.renew(target) && !self.timer.lacks_tables();
        let now = Mono::now();
        let mut generation = || self.timer.generation();
        // The first address must not be added to tables that were damaged in the meantime.
        let check =
            (was_skipped && exists).then(|| self.progress.next_verification(now, &mut generation));
        let job = (check.flatten()).or_else(|| self.progress.next_job(now, exists, target));
        if let Some(job) = job.or_else(|| self.progress.next_verification(now, generation)) {
            let _ = self.jobs.send(job);
        }
    }

    /// Checks that the previous renewal has arrived. The kernel may deliver one a little later.
    fn check_timers(&mut self) {
        if !self.progress.is_timer_check_due(Mono::now()) {
            return;
        }
        let (was_renewable, is_open) = (self.progress.is_renewable(), self.timer.is_open());
        self.progress.finish_timer_check(Mono::now(), is_open);
        match (was_renewable, self.progress.is_renewable()) {
            (true, false) => tracing::warn!(
                "the address gate is out of use, because its renewals do not arrive: run `ip link \
                 set lo arp on`, and let the firewall pass ARP and UDP on lo; until then, {}",
                consequence(self.lease)
            ),
            (false, true) => tracing::info!("the address gate is in use again"),
            _ => {}
        }
    }

    /// Sets the kernel's timer, and corrects it if this thread was interrupted meanwhile. Returns
    /// whether the renewal was dropped, as the tables do.
    fn renew(&mut self, target: Option<&GateTarget>) -> bool {
        let began = Mono::now();
        let open_ms = self.progress.next_renewal_ms(began, target);
        let (exists, now) = (self.timer.renew(open_ms), Mono::now());
        if let Some(open_ms) = open_ms.filter(|_| now.since(began) > MAX_RENEWAL_MS) {
            self.progress.renewed_until = now.plus(open_ms);
            self.timer.renew(self.progress.next_renewal_ms(now, target));
        }
        exists
    }

    /// Returns when to call [`Self::update`] if no message arrives.
    pub(super) fn next_wake(&self, now: Mono) -> Option<Mono> {
        match self.progress.running {
            Some(_) => Some(now.plus(JOB_POLL_MS)),
            // A timeout is rounded down, and a lease may be longer than the longest one.
            None if self.lease == GateLease::Run => {
                let half_ms = self.progress.renewed_until.since(now) / 2;
                (self.progress.closes_at).map(|_| now.plus(half_ms.max(VERIFY_INTERVAL_MS)))
            }
            None => Some(self.progress.closes_at?.max(now.plus(VERIFY_INTERVAL_MS))),
        }
    }

    /// Returns what the kernel would cut off, or `None` if the gate does not work.
    pub(super) fn endpoints(&self) -> Option<BTreeSet<Endpoint>> {
        let progress = &self.progress;
        let works = progress.retry_at.is_none()
            && progress.is_renewable()
            && progress.read_failures < MAX_READ_FAILURES;
        let is_rebuilding =
            progress.is_damaged || matches!(progress.running, Some(Job::Install(_)));
        works.then(|| {
            progress
                .covered
                .clone()
                .filter(|_| !is_rebuilding)
                .unwrap_or_default()
        })
    }

    pub(super) fn status(&self) -> GateStatus {
        GateStatus {
            is_ready: self.progress.is_reliable(),
            is_intact: self.progress.is_intact(),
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

/// The tables of both leases.
#[derive(Debug, Default)]
pub(super) struct Gates {
    pub(super) short: Option<Gate>,
    pub(super) run: Option<Gate>,
}

impl Gates {
    /// Call this before the thread gets its real-time priority.
    pub(super) fn start(data: &Path) -> Self {
        Self {
            short: Gate::start(data, GateLease::Short),
            run: Gate::start(data, GateLease::Run),
        }
    }

    pub(super) fn update(&mut self, state: &GuardState) {
        if let Some(gate) = &mut self.short {
            gate.update(state.gate_target().as_ref());
        }
        if let Some(gate) = &mut self.run {
            gate.update(state.isolation_target().as_ref());
        }
    }

    pub(super) fn next_wake(&self, now: Mono) -> Option<Mono> {
        let all = self.short.iter().chain(&self.run);
        all.filter_map(|it| it.next_wake(now)).min()
    }

    /// Repairs the tables while `work` runs, because a stop may take an hour.
    pub(super) fn maintain_during<T>(&mut self, state: &GuardState, work: impl FnOnce() -> T) -> T {
        let (is_working, ended) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            let interval = std::time::Duration::from_millis(VERIFY_INTERVAL_MS);
            // Without a thread, the gate stays as it is.
            let _ = std::thread::Builder::new().spawn_scoped(scope, move || {
                while ended.recv_timeout(interval) == Err(mpsc::RecvTimeoutError::Timeout) {
                    self.update(state);
                }
            });
            let result = work();
            drop(is_working);
            result
        })
    }

    pub(super) fn remove(self) {
        self.short
            .into_iter()
            .chain(self.run)
            .for_each(Gate::remove);
    }
}

/// Says what follows if the gate does not work.
fn consequence(lease: GateLease) -> &'static str {
    match lease {
        GateLease::Short => "only the daemon or the guard can end an independent address",
        GateLease::Run => "a failover waits for the stop timeouts of this node's services",
    }
}

fn run_jobs(
    mut control: GateControl,
    lease: GateLease,
    jobs: &Receiver<Job>,
    results: &Sender<JobResult>,
) {
    let mut last_error = None;
    for job in jobs {
        let succeeded = |()| JobResult::Succeeded;
        let (result, on_error) = match &job {
            Job::Install(addresses) => {
                (control.install(addresses).map(succeeded), JobResult::Failed)
            }
            Job::Cover(addresses) => (control.cover(addresses).map(succeeded), JobResult::Failed),
            Job::Remove => (control.remove().map(succeeded), JobResult::Failed),
            Job::Verify {
                addresses,
                is_closed,
            } => {
                let is_damaged = control.is_damaged(addresses, *is_closed);
                let judge = |it| {
                    if it {
                        JobResult::Failed
                    } else {
                        JobResult::Succeeded
                    }
                };
                (is_damaged.map(judge), JobResult::Unreadable)
            }
        };
        let _ = results.send(*result.as_ref().unwrap_or(&on_error));
        if matches!(result, Ok(JobResult::Failed)) {
            tracing::warn!("another program has changed the address gate's tables: restoring them");
        }
        let error = result.err().map(|e| e.to_string());
        if let Some(e) = error.as_ref().filter(|_| error != last_error) {
            tracing::warn!(
                error = %e,
                "failed to update or check the address gate: {e}; until that works, {}",
                consequence(lease)
            );
        }
        last_error = error;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target() -> GateTarget {
        GateTarget {
            resources: [("vip".into(), [Endpoint::Port(80)].into())].into(),
            relied_on: BTreeSet::new(),
            is_complete: true,
            open_until: Mono(0),
        }
    }

    /// Runs jobs until there is none, and returns them.
    fn converge(progress: &mut GateProgress, mut exists: bool, target: &GateTarget) -> Vec<Job> {
        let mut jobs = Vec::new();
        while let Some(job) = progress.next_job(Mono(20_000), exists, Some(target)) {
            progress.finish_job(Mono(20_000), JobResult::Succeeded);
            jobs.push(job);
            exists = true;
        }
        jobs
    }

    #[test]
    fn flushed_tables_are_restored_and_a_predecessors_are_kept() {
        let cover = Job::Cover(target().endpoints().collect());
        let mut progress = GateProgress::default();
        let kept = converge(&mut progress, true, &target());
        assert_eq!(kept, std::slice::from_ref(&cover));
        assert!(progress.is_ready);
        let restored = converge(&mut progress, false, &target());
        assert_eq!(restored, [Job::Install(target().endpoints().collect())]);
        let open = GateTarget {
            open_until: Mono(30_000),
            ..target()
        };
        let restored = converge(&mut progress, false, &open);
        assert_eq!(restored, [Job::Install(BTreeSet::new()), cover]);
    }

    #[test]
    fn gate_is_not_ready_after_a_failure_or_with_an_address_that_it_cannot_cover() {
        let mut progress = GateProgress::default();
        converge(&mut progress, false, &target());
        progress.next_job(Mono(0), false, Some(&target()));
        progress.finish_job(Mono(0), JobResult::Failed);
        assert!(!progress.is_ready);
        assert_eq!(progress.next_job(Mono(1), true, Some(&target())), None);
        std::assert_matches!(converge(&mut progress, true, &target())[0], Job::Install(_));
        assert!(progress.is_ready);
        let incomplete = GateTarget {
            is_complete: false,
            ..target()
        };
        converge(&mut progress, true, &incomplete);
        assert!(!progress.is_ready);
    }

    #[test]
    fn gate_without_renewals_releases_only_addresses_on_which_nobody_relies() {
        let relied_on = GateTarget {
            relied_on: target().endpoints().collect(),
            ..target()
        };
        let mut progress = GateProgress::default();
        converge(&mut progress, true, &relied_on);
        progress.timer_misses = MAX_TIMER_MISSES;
        assert_eq!(converge(&mut progress, true, &relied_on), []);
        assert!(!progress.is_ready);
        let released = converge(&mut progress, true, &target());
        assert_eq!(released, [Job::Cover(BTreeSet::new())]);
    }

    #[test]
    fn open_gate_closes_for_an_address_whose_lease_has_ended() {
        let (mut progress, now) = (GateProgress::default(), Mono(5_000));
        assert_eq!(progress.next_renewal_ms(now, None), Some(MAX_OPEN_MS));
        assert_eq!(progress.next_renewal_ms(now, Some(&target())), Some(0));
        assert_eq!(progress.next_renewal_ms(now, Some(&target())), None);
    }

    #[test]
    fn gate_is_not_intact_until_its_repair_has_finished() {
        let mut progress = GateProgress::default();
        converge(&mut progress, false, &target());
        progress.next_job(Mono(0), false, Some(&target()));
        assert!(!progress.is_intact());
        progress.finish_job(Mono(0), JobResult::Succeeded);
        assert!(progress.is_intact());
    }

    #[test]
    fn unreadable_tables_are_not_trusted_and_are_read_again() {
        let mut progress = GateProgress::default();
        converge(&mut progress, false, &target());
        let mut verify = |ms, result| {
            progress.next_verification(Mono(ms), || Some(7))?;
            progress.finish_job(Mono(ms), result);
            assert_eq!(progress.next_job(Mono(ms), true, Some(&target())), None);
            Some((progress.is_intact(), progress.is_reliable()))
        };
        assert_eq!(verify(100, JobResult::Unreadable), Some((false, true)));
        assert_eq!(verify(120, JobResult::Unreadable), Some((false, true)));
        assert_eq!(verify(140, JobResult::Unreadable), Some((false, false)));
        assert_eq!(verify(160, JobResult::Unreadable), None);
        assert_eq!(verify(1_200, JobResult::Succeeded), Some((true, true)));
        assert_eq!(verify(1_300, JobResult::Succeeded), None);
    }

    #[test]
    fn only_an_empty_gate_skips_updates() {
        let empty = GateTarget {
            resources: Default::default(),
            ..target()
        };
        let mut progress = GateProgress::default();
        progress.next_renewal_ms(Mono(0), Some(&empty));
        assert!(
            !progress.may_skip_update(Mono(0), Some(&empty)),
            "no tables"
        );
        converge(&mut progress, false, &empty);
        assert!(progress.may_skip_update(Mono(100), Some(&empty)));
        assert!(!progress.may_skip_update(Mono(EMPTY_GATE_INTERVAL_MS), Some(&empty)));
        assert!(!progress.may_skip_update(Mono(100), Some(&target())));
        assert!(!progress.may_skip_update(Mono(100), None));
        converge(&mut progress, true, &target());
        assert!(!progress.may_skip_update(Mono(100), Some(&empty)));
    }

    #[test]
    fn tables_that_are_not_needed_are_removed() {
        let mut progress = GateProgress::default();
        assert_eq!(progress.next_job(Mono(0), true, None), Some(Job::Remove));
        progress.finish_job(Mono(0), JobResult::Succeeded);
        assert_eq!(progress.next_job(Mono(0), false, None), None);
        assert!(progress.may_skip_update(Mono(1), None));
        assert!(!progress.may_skip_update(Mono(EMPTY_GATE_INTERVAL_MS), None));
    }

    #[test]
    fn gate_that_renewals_do_not_open_covers_nothing_until_they_do() {
        let open = GateTarget {
            open_until: Mono(30_000),
            ..target()
        };
        let mut progress = GateProgress::default();
        converge(&mut progress, false, &open);
        progress.next_renewal_ms(Mono(20_000), Some(&open));
        let mut check = |ms, is_open| {
            progress.finish_timer_check(Mono(ms), Some(is_open));
            (converge(&mut progress, true, &open), progress.is_reliable())
        };
        assert_eq!(check(20_250, false), (vec![], true));
        assert_eq!(check(20_500, false), (vec![], true));
        assert_eq!(check(29_900, false), (vec![], true), "it may have expired");
        assert_eq!(
            check(20_750, false),
            (vec![Job::Cover(BTreeSet::new())], false)
        );
        let cover = Job::Cover(target().endpoints().collect());
        assert_eq!(check(21_000, true), (vec![cover], true));
    }
}
