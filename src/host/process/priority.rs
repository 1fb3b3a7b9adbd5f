//! Scheduling priority and OOM protection.

use std::io;
use std::sync::LazyLock;

use rustix::process::Pid;
use thread_priority::{
    Error, RealtimeThreadSchedulePolicy, ScheduleParams, ThreadPriority, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id,
};

/// Gives the calling thread realtime scheduling (round robin, priority 10), ahead of all normal
/// threads.
///
/// # Errors
/// Fails if not permitted; the thread's priority is then unchanged.
pub fn set_realtime_priority() -> io::Result<()> {
    set_round_robin(10)
}

/// Like [`set_realtime_priority`], but behind heartbeats and the guard, for work that takes longer.
pub(crate) fn set_low_realtime_priority() -> io::Result<()> {
    set_round_robin(5)
}

fn set_round_robin(sched_priority: i32) -> io::Result<()> {
    let priority = ThreadPriority::from_posix(ScheduleParams { sched_priority });
    let policy = ThreadSchedulePolicy::Realtime(RealtimeThreadSchedulePolicy::RoundRobin);
    set_thread_priority_and_policy(thread_native_id(), priority, policy).map_err(|e| match e {
        Error::OS(number) => io::Error::from_raw_os_error(number),
        other => io::Error::other(other.to_string()),
    })
}

/// Removes the OOM-killer protection that a child inherits from the daemon. Resources are treated
/// like any other process.
pub(crate) fn reset_oom_protection(pid: Pid) {
    static PROTECTED: LazyLock<bool> = LazyLock::new(|| {
        let own = std::fs::read_to_string("/proc/self/oom_score_adj");
        own.is_ok_and(|own| own.trim().parse().is_ok_and(|own: i32| own < 0))
    });
    if *PROTECTED {
        // The child may already have exited.
        let file = format!("/proc/{}/oom_score_adj", pid.as_raw_nonzero());
        let _ = std::fs::write(file, "0");
    }
}
