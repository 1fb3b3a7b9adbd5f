//! Timer wake-ups. The timer includes time spent in system suspend, so a host that
//! resumes detects immediately that it is late.

use std::io;
use std::os::fd::OwnedFd;

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::unix::AsyncFd;

use crate::net::events::register_fd;

/// A `timerfd` timer.
pub(super) struct BootTimer(AsyncFd<OwnedFd>);

impl BootTimer {
    /// Creates the timer.
    ///
    /// # Errors
    /// Fails if the kernel cannot create one.
    pub(super) fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
        Ok(Self(register_fd(timer)?))
    }

    /// Waits until [`crate::clock::boot_us`] reaches `at_us`.
    ///
    /// # Errors
    /// Fails if the timer cannot be set.
    pub(super) async fn sleep_until(&self, at_us: u64) -> io::Result<()> {
        // A value of 0 disarms the timer.
        let at_us = at_us.max(1);
        let zero = Timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        let at = Timespec {
            tv_sec: (at_us / 1_000_000) as i64,
            tv_nsec: ((at_us % 1_000_000) * 1000) as i64,
        };
        let timer = Itimerspec {
            it_interval: zero,
            it_value: at,
        };
        while crate::clock::boot_us() < at_us {
            timerfd_settime(&self.0, TimerfdTimerFlags::ABSTIME, &timer)?;
            // Setting the timer has reset its count, so it needs no read. This may be a stale
            // expiry; the loop checks the clock.
            self.0.readable().await?.clear_ready();
        }
        Ok(())
    }
}
