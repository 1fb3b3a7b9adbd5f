//! Leases above the standard maximum, which a loss timeout above 9 s needs.
//!
//! A voter reports the true end of its promises, and its record covers them across a restart. That
//! leaves the wait after a voter change, which must outlast the former voters' promises:
//!
//! - Every node waits for the longest lease that it has recently known of, and includes that wait
//!   in its refusals, for a leader that knows less.
//! - After the loss timeout is lowered, a node advertises the former one for as long as such a
//!   lease may last. A voter that joins meanwhile learns of it that way.

use super::*;
use crate::presence::LONGEST_LEASE_MS;
use crate::presence::types::QuorumHeartbeat;

/// By how much a lease exceeds the loss timeout, with the slowest profile.
const LEASE_MARGIN_MS: u64 = 2 * Timing::WAN.renew_ms;

/// Long loss timeouts, each with the time until which a lease that was made for it may last.
#[derive(Debug, Default)]
struct RecentLossTimeouts(BTreeMap<u64, Mono>);

impl RecentLossTimeouts {
    fn record(&mut self, now: Mono, ms: u64) {
        self.0.retain(|_, until| *until > now);
        let lease_ms = ms.saturating_add(LEASE_MARGIN_MS);
        if lease_ms > LONGEST_LEASE_MS {
            self.0.insert(ms, now.plus(lease_ms));
        }
    }

    fn longest_ms(&self) -> Option<u64> {
        self.0.last_key_value().map(|(ms, _)| *ms)
    }
}

/// What a node knows about long leases in its cluster.
#[derive(Debug, Default)]
pub(super) struct LongLeases {
    own: RecentLossTimeouts,
    advertised: RecentLossTimeouts,
    pub(super) voters_changed_at: Mono,
}

impl Machine {
    /// Returns the loss timeout for this node's heartbeats.
    pub(super) fn advertised_loss_ms(&self) -> u64 {
        (self.loss_ms).max(self.long_leases.own.longest_ms().unwrap_or(0))
    }

    pub(super) fn record_advertised_loss_timeout(
        &mut self,
        now: Mono,
        heartbeat: &QuorumHeartbeat,
    ) {
        if heartbeat.node != self.me {
            self.long_leases
                .advertised
                .record(now, heartbeat.word.loss_ms);
        }
    }

    /// Returns the length of the longest lease that a node may hold, if it exceeds the standard
    /// maximum.
    pub(super) fn long_lease_ms(&self) -> Option<u64> {
        let long = &self.long_leases;
        let loss_ms = long.own.longest_ms().max(long.advertised.longest_ms());
        let known_ms = loss_ms.map_or(0, |ms| ms.saturating_add(LEASE_MARGIN_MS));
        Some(known_ms.max(self.quorum.voter.limit_ms())).filter(|ms| *ms > LONGEST_LEASE_MS)
    }

    /// Returns until when a long lease may still depend on former voters.
    pub(super) fn former_long_leases_end(&self, now: Mono) -> Option<Mono> {
        let ms = self.long_lease_ms()?;
        (!self.quorum.refusals.is_settled(now)).then(|| self.long_leases.voters_changed_at.plus(ms))
    }

    /// Lengthens the wait after a voter change to the longest lease that is known now.
    pub(super) fn track_long_leases(&mut self, now: Mono) {
        self.long_leases.own.record(now, self.loss_ms);
        self.long_leases.advertised.record(now, 0);
        if let Some(end) = self.former_long_leases_end(now) {
            self.quorum.refusals.record_voter_change_within(end, 0);
        }
    }
}
