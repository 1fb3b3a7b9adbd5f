//! The timers of watchdog fencing. // rules/cluster §16.9
//!
//! A node feeds its watchdog while its run lease is renewed. Waiting for the watchdog timeout
//! therefore proves that the node was reset only if the lease was not renewed at any time during
//! the wait.

use crate::clock::Mono;

/// Grace period added to the watchdog wait time. If the target still renews its lease after both
/// have elapsed, the fencing operation fails.
const RENEWAL_GRACE_MS: u64 = 15_000;
/// Interval at which the self-fence command is repeated.
const RESEND_INTERVAL_MS: u64 = 1_000;

/// The wait for one target's watchdog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WatchdogWait {
    wait_ms: u64,
    /// The time by which the target has certainly been reset; `None` while it renews its lease.
    reset_at: Option<Mono>,
    give_up_at: Mono,
    resend_at: Mono,
}

/// The state of a [`WatchdogWait`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WatchdogProgress {
    Waiting,
    Reset,
    StillRenewing,
}

impl WatchdogWait {
    pub(super) fn new(now: Mono, wait_ms: u64, is_renewing: bool) -> Self {
        Self {
            wait_ms,
            reset_at: (!is_renewing).then(|| now.plus(wait_ms)),
            give_up_at: now.plus(wait_ms + RENEWAL_GRACE_MS),
            resend_at: now.plus(RESEND_INTERVAL_MS),
        }
    }

    /// The longest time that a wait can take.
    pub(super) fn max_duration_ms(wait_ms: u64) -> u64 {
        2 * wait_ms + RENEWAL_GRACE_MS
    }

    /// Must be called whenever `is_renewing` changes, and at [`Self::next_wake`].
    pub(super) fn advance(&mut self, now: Mono, is_renewing: bool) -> WatchdogProgress {
        if is_renewing {
            self.reset_at = None;
            if self.give_up_at <= now {
                return WatchdogProgress::StillRenewing;
            }
        } else if *self.reset_at.get_or_insert(now.plus(self.wait_ms)) <= now {
            return WatchdogProgress::Reset;
        }
        WatchdogProgress::Waiting
    }

    /// Returns true once per resend interval.
    pub(super) fn take_resend(&mut self, now: Mono) -> bool {
        let is_due = self.resend_at <= now;
        if is_due {
            self.resend_at = now.plus(RESEND_INTERVAL_MS);
        }
        is_due
    }

    pub(super) fn next_wake(&self) -> Mono {
        self.reset_at.unwrap_or(self.give_up_at).min(self.resend_at)
    }
}
