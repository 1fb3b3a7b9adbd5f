//! Task supervision, so that a daemon never keeps running with a broken component. When a
//! long-lived task panics or hangs, the daemon logs the failure and exits. The service manager then
//! restarts the daemon, another node leads, and resources keep running.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;

use crate::raft::Raft;
use crate::terms::CrmExit;
use crate::{coordinator, executor, fencer};

/// Interval between hang checks. Hang limits count checks, not elapsed time, so suspending the
/// process causes no false alarm.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of checks without an event after which an event loop is considered hung.
const LOOP_HANG_CHECKS: u32 = 30;
/// Number of checks after which a policy engine run counts as hung.
const POLICY_HANG_CHECKS: u32 = 120;

/// Starts tasks whose panic ends the daemon.
#[derive(Debug, Clone)]
pub(super) struct Supervisor {
    failures: mpsc::Sender<String>,
}

impl Supervisor {
    /// Creates a supervisor, and a receiver that yields the first task failure.
    pub(super) fn new() -> (Self, mpsc::Receiver<String>) {
        let (failures, first) = mpsc::channel(1);
        (Self { failures }, first)
    }

    pub(super) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let (task, failures) = (tokio::spawn(task), self.failures.clone());
        tokio::spawn(async move {
            if let Err(e) = task.await
                && e.is_panic()
            {
                let _ = failures.try_send(format!("{name} failed: {e}"));
            }
        });
    }
}

/// Detects a hang from a progress counter that stops changing.
#[derive(Debug)]
struct HangDetector {
    name: &'static str,
    limit: u32,
    last: Option<u64>,
    checks: u32,
}

impl HangDetector {
    fn new(name: &'static str, limit: u32) -> Self {
        Self {
            name,
            limit,
            last: None,
            checks: 0,
        }
    }

    /// Performs one check; `progress` is `None` for an idle task. Returns true if the task is hung.
    fn check_hung(&mut self, progress: Option<u64>) -> bool {
        let is_stalled = progress.is_some() && progress == self.last;
        self.checks = if is_stalled { self.checks + 1 } else { 0 };
        self.last = progress;
        self.checks >= self.limit
    }
}

/// The tasks that are watched for hangs.
pub(super) struct WatchedTasks {
    pub(super) router_steps: Arc<AtomicU64>,
    pub(super) coordinator: coordinator::Handle,
    pub(super) executor: executor::driver::Handle,
    pub(super) fencer: fencer::driver::Handle,
    pub(super) raft: Raft,
}

impl WatchedTasks {
    /// Starts watching for hangs on a dedicated thread, because a hung task may block the whole
    /// runtime.
    pub(super) fn start(self) -> std::io::Result<()> {
        let fencer_steps = Arc::<AtomicU64>::default();
        let (fencer, steps) = (self.fencer.clone(), Arc::clone(&fencer_steps));
        tokio::spawn(async move {
            while fencer
                .request(fencer::FencerToolRequest::Registered)
                .await
                .is_some()
            {
                steps.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(5 * CHECK_INTERVAL).await;
            }
        });
        let (coordinator, executor) = (self.coordinator.clone(), self.executor.clone());
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(5 * CHECK_INTERVAL).await;
                coordinator.send(coordinator::Event::Tick);
                executor.send(executor::Event::Tick).await;
            }
        });
        let thread = std::thread::Builder::new().name("supervisor".into());
        thread.spawn(move || self.watch(&fencer_steps)).map(drop)
    }

    fn watch(&self, fencer_steps: &AtomicU64) {
        let mut detectors = [
            HangDetector::new("the coordinator", LOOP_HANG_CHECKS),
            HangDetector::new("the executor", LOOP_HANG_CHECKS),
            HangDetector::new("the fencer", LOOP_HANG_CHECKS),
            HangDetector::new("the daemon's main loop", LOOP_HANG_CHECKS),
            HangDetector::new("the policy engine", POLICY_HANG_CHECKS),
        ];
        loop {
            std::thread::sleep(CHECK_INTERVAL);
            // Skip the hang check while the disk is stalled: a restarted daemon could not start on
            // that disk, and the node would lose its run lease.
            if self.raft.disk_busy_ms() > 1_000 {
                continue;
            }
            let progress = [
                Some(self.coordinator.events_handled()),
                Some(self.executor.events_handled()),
                Some(fencer_steps.load(Ordering::Relaxed)),
                Some(self.router_steps.load(Ordering::Relaxed)),
                self.coordinator.plan_in_progress(),
            ];
            for (detector, progress) in detectors.iter_mut().zip(progress) {
                if detector.check_hung(progress) {
                    let (name, seconds) = (detector.name, detector.limit);
                    tracing::error!(
                        "{name} has made no progress for {seconds} s: restarting the daemon"
                    );
                    crate::log::exit(CrmExit::FATAL.0);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_is_reported_and_a_regular_end_is_not() {
        let (supervisor, mut failures) = Supervisor::new();
        supervisor.spawn("finished", async {});
        supervisor.spawn("housekeeping", async { panic!("injected") });
        let failure = failures.recv().await.expect("a failure");
        assert!(
            failure.starts_with("housekeeping failed") && failure.contains("injected"),
            "{failure}"
        );
    }

    #[test]
    fn only_a_task_with_work_and_without_progress_hangs() {
        let mut detector = HangDetector::new("task", 2);
        let samples = [
            None,
            None,
            None,
            Some(1),
            Some(1),
            Some(2),
            Some(2),
            Some(2),
        ];
        let hangs = samples.map(|progress| detector.check_hung(progress));
        assert_eq!(hangs.iter().position(|it| *it), Some(7));
    }
}
