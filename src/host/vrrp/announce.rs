//! Schedule of repeated address announcements: an immediate burst, a second one for switches that
//! were not ready, and periodic refreshes.

use std::collections::VecDeque;

use super::param::GarpSettings;

/// Pending announcement times.
#[derive(Default)]
pub(super) struct AnnounceSchedule {
    at_us: VecDeque<u64>,
    refresh_us: Option<u64>,
}

impl AnnounceSchedule {
    /// Starts the schedule, right after the first announcement.
    pub(super) fn begin(&mut self, now_us: u64, settings: GarpSettings) {
        let interval_us = settings.interval_ms * 1000;
        let burst = |from_us: u64, first: u32| {
            (first..settings.count).map(move |i| from_us + u64::from(i) * interval_us)
        };
        self.at_us = burst(now_us, 1).collect();
        if settings.again_ms > 0 {
            self.at_us
                .extend(burst(now_us + settings.again_ms * 1000, 0));
        }
        self.at_us.make_contiguous().sort_unstable();
        self.refresh_us = (settings.refresh_ms > 0).then(|| now_us + settings.refresh_ms * 1000);
    }

    pub(super) fn next_us(&self) -> Option<u64> {
        let burst = self.at_us.front().copied();
        burst.into_iter().chain(self.refresh_us).min()
    }

    /// Whether an announcement is due. If several are overdue, a single announcement replaces them
    /// all.
    pub(super) fn is_due(&mut self, now_us: u64, settings: GarpSettings) -> bool {
        let is_due = self.next_us().is_some_and(|at| at <= now_us);
        while self.at_us.front().is_some_and(|at| *at <= now_us) {
            self.at_us.pop_front();
        }
        if self.refresh_us.is_some_and(|at| at <= now_us) {
            self.refresh_us = Some(now_us + settings.refresh_ms * 1000);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_announced_in_two_bursts() {
        let settings = GarpSettings {
            count: 3,
            interval_ms: 200,
            again_ms: 5000,
            refresh_ms: 60_000,
        };
        let mut bursts = AnnounceSchedule::default();
        assert!(
            !bursts.is_due(u64::MAX, settings),
            "nothing is due before the schedule starts"
        );
        bursts.begin(0, settings);
        let mut sent_ms = Vec::new();
        while sent_ms.len() < 7 {
            let at_us = bursts.next_us().unwrap();
            assert!(!bursts.is_due(at_us - 1, settings));
            assert!(bursts.is_due(at_us, settings));
            sent_ms.push(at_us / 1000);
        }
        assert_eq!(sent_ms, [200, 400, 5000, 5200, 5400, 60_000, 120_000]);
        bursts.begin(0, settings);
        assert!(
            bursts.is_due(5_300_000, settings),
            "one announcement covers all overdue ones"
        );
        assert_eq!(bursts.next_us(), Some(5_400_000));
    }
}
