//! Detects an unresponsive cluster daemon. Without its daemon a host runs no checks, so the
//! speaker of a pair must not stay master. The guard normally stops the speaker first; this covers
//! the loss of the guard as well, and resources in maintenance, which the guard leaves running.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Time without contact after which the daemon counts as unresponsive. It covers two missed
/// refreshes of the node attribute, and a restart of the daemon.
const TIMEOUT_S: u64 = 15;

/// The time of the last sign of life from the daemon, shared between the speaker's threads.
#[derive(Debug, Clone)]
pub(super) struct DaemonContact(Arc<AtomicU64>);

impl DaemonContact {
    pub(super) fn new(now_us: u64) -> Self {
        Self(Arc::new(AtomicU64::new(now_us)))
    }

    /// Records a monitor action or an accepted attribute update.
    pub(super) fn record(&self, now_us: u64) {
        self.0.fetch_max(now_us, Ordering::Relaxed);
    }

    /// Returns the fault to report if the daemon is unresponsive.
    pub(super) fn fault(&self, now_us: u64) -> Option<String> {
        let silent_us = now_us.saturating_sub(self.0.load(Ordering::Relaxed));
        (silent_us > TIMEOUT_S * 1_000_000)
            .then(|| format!("the cluster daemon has not responded for {TIMEOUT_S} s"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_lasts_from_the_timeout_until_the_next_contact() {
        let contact = DaemonContact::new(1_000_000);
        assert_eq!(contact.fault(16_000_000), None);
        assert!(contact.fault(16_000_001).is_some());
        contact.clone().record(20_000_000);
        assert_eq!(contact.fault(19_999_999), None);
        assert_eq!(contact.fault(35_000_000), None);
    }
}
