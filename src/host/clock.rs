//! The only source of time. Drivers read it here and pass it to state machines.
//!
//! Inputs: none.
//!
//! Outputs: [`Mono`], which includes time spent suspended, and wall-clock time.
//!
//! Side effects: reads the kernel's clocks and the system time zone.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::policy;

/// Monotonic milliseconds since boot, including suspend (`CLOCK_BOOTTIME`).
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct Mono(pub u64);

impl Mono {
    /// Returns the current time.
    pub fn now() -> Self {
        #[cfg(any(debug_assertions, feature = "simulation"))]
        if let Some((mono, _)) = SIMULATED.get() {
            return mono;
        }
        let t = clock_gettime(ClockId::Boottime);
        Self(t.tv_sec as u64 * 1000 + t.tv_nsec as u64 / 1_000_000)
    }

    /// Adds `ms` milliseconds.
    pub fn plus(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Subtracts `ms` milliseconds, saturating at boot time.
    pub fn minus(self, ms: u64) -> Self {
        Self(self.0.saturating_sub(ms))
    }

    /// Milliseconds from `earlier` to this moment; 0 when `earlier` is later.
    pub fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns how long to sleep from `now` until this time.
    pub fn wait_from(self, now: Self) -> Duration {
        Duration::from_millis(self.since(now))
    }
}

/// Sleeps until the time since boot is the next multiple of `period`. Periodic tasks that wait this
/// way share their wake-ups, which cost more than their work.
pub async fn next_beat(period: Duration) {
    let period_us = period.as_micros() as u64;
    tokio::time::sleep(Duration::from_micros(
        period_us - beat_clock_us() % period_us,
    ))
    .await;
}

fn beat_clock_us() -> u64 {
    #[cfg(any(debug_assertions, feature = "simulation"))]
    if let Some((mono, _)) = SIMULATED.get() {
        return mono.0 * 1000;
    }
    boot_us()
}

/// A timer that fires later than this indicates a stall, not an ordinary scheduling delay.
const MIN_STALL: Duration = Duration::from_millis(100);

/// Sleeps for `limit`, of which a stall of this process uses at most a tenth. At least a tenth
/// remains after a stall. A process that stalls continually still finishes, after twenty stalls.
pub(crate) async fn sleep_excluding_stalls(limit: Duration) {
    const STEPS: u32 = 10;
    let (step, mut left) = (limit / STEPS, limit);
    for _ in 0..2 * STEPS {
        let (wait, began) = (step.min(left), tokio::time::Instant::now());
        tokio::time::sleep(wait).await;
        let elapsed = began.elapsed();
        left = if elapsed > wait + MIN_STALL {
            (left - wait).max(step)
        } else {
            left.saturating_sub(elapsed)
        };
        if left.is_zero() {
            return;
        }
    }
}

/// Like `tokio::time::timeout`, for work that makes no progress while this process is stalled.
/// A stall uses at most a tenth of `limit`, and the work gets time to collect its result after one.
#[doc(hidden)]
pub async fn timeout_excluding_stalls<T>(
    limit: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        biased;
        result = work => Some(result),
        () = sleep_excluding_stalls(limit) => None,
    }
}

/// Offset in seconds added to the wall clock in this process. Only test clusters set it
/// ([`LAB_CLOCK`]), to simulate clock jumps without changing the shared system clock.
static WALL_CLOCK_OFFSET_S: AtomicI64 = AtomicI64::new(0);

/// Environment variable that names a file containing this daemon's wall-clock offset in seconds.
/// The file may change at any time.
pub const LAB_CLOCK: &str = "SYSTOLE_LAB_CLOCK";

/// Sets the wall-clock offset from the system clock.
pub fn set_wall_offset_s(seconds: i64) {
    WALL_CLOCK_OFFSET_S.store(seconds, Ordering::Relaxed);
}

/// Returns seconds since 1970, as used in the CIB.
pub fn wall_s() -> i64 {
    #[cfg(any(debug_assertions, feature = "simulation"))]
    if let Some((_, wall_s)) = SIMULATED.get() {
        return wall_s;
    }
    clock_gettime(ClockId::Realtime).tv_sec + WALL_CLOCK_OFFSET_S.load(Ordering::Relaxed)
}

/// Formats a time in the system's time zone, as `strftime` does.
pub(crate) fn format_local(at_s: i64, format: &str) -> String {
    let time = jiff::Timestamp::from_second(at_s).unwrap_or_default();
    time.to_zoned_datetime(jiff::tz::TimeZone::system())
        .strftime(format)
        .to_string()
}

/// Returns the UTC offset in seconds at the given time, in the system time zone (or `TZ`).
pub fn utc_offset_s(at_s: i64) -> i32 {
    jiff::Timestamp::from_second(at_s)
        .map_or(0, |at| jiff::tz::TimeZone::system().to_offset(at).seconds())
}

/// Returns the policy engine input for the given time, with this host's UTC offset. The offset is
/// needed because date rules use local time.
pub fn input_at(now_s: i64) -> policy::Input {
    policy::Input {
        utc_offset_s: utc_offset_s(now_s),
        ..policy::Input::at(now_s)
    }
}

/// Returns the cluster options that are in effect now.
#[doc(hidden)]
pub fn effective_options(cib: &systole_core::cib::Cib) -> policy::EffectiveOptions {
    policy::EffectiveOptions::evaluate(cib, &input_at(wall_s()))
}

/// Milliseconds since 1970, for logs and timelines.
pub fn wall_ms() -> i64 {
    let t = clock_gettime(ClockId::Realtime);
    (t.tv_sec + WALL_CLOCK_OFFSET_S.load(Ordering::Relaxed)) * 1000 + t.tv_nsec / 1_000_000
}

/// Microseconds since boot, including suspend: the clock of [`Mono`], for measurements.
pub fn boot_us() -> u64 {
    let t = clock_gettime(ClockId::Boottime);
    t.tv_sec as u64 * 1_000_000 + t.tv_nsec as u64 / 1000
}

/// CPU time used by this thread, in microseconds.
#[cfg(any(debug_assertions, feature = "simulation"))]
pub fn thread_us() -> u64 {
    let t = clock_gettime(ClockId::ThreadCPUTime);
    t.tv_sec as u64 * 1_000_000 + t.tv_nsec as u64 / 1000
}

#[cfg(any(debug_assertions, feature = "simulation"))]
thread_local! {
    static SIMULATED: std::cell::Cell<Option<(Mono, i64)>> = const { std::cell::Cell::new(None) };
}

/// Runs `work` with [`Mono::now`] and [`wall_s`] fixed at these values in this thread.
#[cfg(any(debug_assertions, feature = "simulation"))]
#[doc(hidden)]
pub fn simulated<T>(mono: Mono, wall_s: i64, work: impl FnOnce() -> T) -> T {
    let outer = SIMULATED.replace(Some((mono, wall_s)));
    let result = work();
    SIMULATED.set(outer);
    result
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, advance, sleep};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(20);

    #[tokio::test(start_paused = true)]
    async fn work_continues_after_a_stall_across_its_deadline() {
        for stall_at in [Duration::ZERO, LIMIT - Duration::from_secs(1)] {
            let work = async {
                sleep(stall_at).await;
                advance(3 * LIMIT).await;
                sleep(Duration::from_millis(500)).await;
            };
            assert!(timeout_excluding_stalls(LIMIT, work).await.is_some());
        }
    }

    /// Returns when hung work times out in a process whose timers are up to two `period`s late.
    async fn expiry_with_period(period: Duration) -> Duration {
        let began = Instant::now();
        let work = async {
            loop {
                advance(period).await;
            }
        };
        timeout_excluding_stalls::<()>(LIMIT, work).await;
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn scheduling_delays_do_not_lengthen_the_limit() {
        let period = Duration::from_millis(45);
        let expiry = expiry_with_period(period).await;
        // The timer starts one period late, and only its last step's delay is added.
        assert!((LIMIT..=LIMIT + 3 * period).contains(&expiry), "{expiry:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn hung_work_times_out_despite_continual_stalls() {
        assert!(expiry_with_period(LIMIT).await < 50 * LIMIT);
    }

    #[tokio::test(start_paused = true)]
    async fn hung_work_times_out_at_its_limit() {
        let began = Instant::now();
        let result = timeout_excluding_stalls(LIMIT, std::future::pending::<()>()).await;
        assert_eq!((result, began.elapsed().as_secs()), (None, LIMIT.as_secs()));
    }
}
