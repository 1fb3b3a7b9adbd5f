//! Detailed speaker status, published as JSON in the node attribute `#vrrp-NAME` alongside
//! `vrrp-NAME`. Status output, explanations and metrics are built from it. The attribute changes
//! only on significant events, not per advert, because every update is written on all nodes.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::machine::State;
use super::validate::{RejectReason, RejectedAdvert};
use crate::net::garp::mac_text;

/// If no peer has sent an advert for this long, the status reports that no peers are heard.
const QUIET_US: u64 = 3_600_000_000;
/// Minimum time before the reported rejection reason is replaced.
const REJECTION_HOLD_US: u64 = 60_000_000;
/// How long a dropped advert is reported.
const REJECTION_EXPIRY_US: u64 = 180_000_000;

/// Detailed status of a speaker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SpeakerState {
    /// State, as in `vrrp-NAME`.
    pub state: String,
    /// Human-readable state.
    pub text: String,
    /// Time of entering the state, in seconds since 1970.
    pub since_s: i64,
    /// Local priority.
    pub priority: u8,
    /// Address of the external master.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master: Option<IpAddr>,
    /// Priority of the external master.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_priority: Option<u8>,
    /// MAC of the host that holds the addresses although no adverts arrive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mac: Option<String>,
    /// Adverts that are being rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<RejectionDetails>,
    /// Time since which no peer has sent an advert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet_since_s: Option<i64>,
}

/// Details of rejected adverts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectionDetails {
    /// Sender address.
    pub from: IpAddr,
    /// Reason for the rejection, with a hint.
    pub why: String,
    /// Local parameter and value that would fix the mismatch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cure: Option<(String, String)>,
}

impl RejectionDetails {
    fn from_rejected(rejected: &RejectedAdvert) -> Self {
        let hint = match &rejected.why {
            RejectReason::Version(theirs, _) => Some(("version", theirs.to_string())),
            RejectReason::AuthType(theirs @ ("none" | "pass" | "ah"), _) => {
                Some(("auth_type", (*theirs).to_owned()))
            }
            RejectReason::Interval(theirs, _) => Some(("advert_int", theirs.to_string())),
            _ => None,
        };
        Self {
            from: rejected.from,
            why: rejected.why.to_string(),
            cure: hint.map(|(name, value)| (name.to_owned(), value)),
        }
    }
}

impl SpeakerState {
    /// Returns the attribute name.
    #[must_use]
    pub fn attribute(name: &str) -> String {
        format!("#vrrp-{name}")
    }

    /// Parses the attribute value.
    #[must_use]
    pub fn read(value: &str) -> Option<Self> {
        serde_json::from_str(value).ok()
    }

    /// Returns the attribute value.
    #[must_use]
    pub fn value(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Maintains the status. Internal times come from [`crate::clock::boot_us`]; reported times are
/// wall-clock.
#[derive(Debug, Default)]
pub(super) struct SpeakerStatusTracker {
    status: SpeakerState,
    last_advert_us: Option<u64>,
    last_rejection_us: u64,
    /// Time when the rejection reason was last updated.
    reason_updated_us: u64,
}

impl SpeakerStatusTracker {
    /// Records a valid advert from a peer.
    pub(super) fn record_advert(&mut self, now_us: u64) {
        self.last_advert_us = Some(now_us);
    }

    /// Records a rejected advert from a peer.
    pub(super) fn record_rejection(&mut self, now_us: u64, rejected: &RejectedAdvert) {
        (self.last_advert_us, self.last_rejection_us) = (Some(now_us), now_us);
        // Rate-limit updates: some reasons contain a different number for each advert.
        if self.status.refused.is_none() || now_us >= self.reason_updated_us + REJECTION_HOLD_US {
            self.reason_updated_us = now_us;
            self.status.refused = Some(RejectionDetails::from_rejected(rejected));
        }
    }

    /// Clears the rejection after a parameter change, which may have fixed it.
    pub(super) fn clear_rejection(&mut self) {
        self.status.refused = None;
    }

    /// Returns the current status.
    pub(super) fn status(
        &mut self,
        now_us: u64,
        now_s: i64,
        state: &State,
        priority: u8,
    ) -> &SpeakerState {
        let last = &self.status;
        let state_name = state.as_str();
        let (master, mac) = match state {
            State::Backup(other) => (other.as_ref(), None),
            State::Contested(mac) => (None, Some(mac_text(mac))),
            _ => (None, None),
        };
        let silent_us = now_us.saturating_sub(*self.last_advert_us.get_or_insert(now_us));
        let began_s = now_s - i64::try_from(silent_us / 1_000_000).unwrap_or(0);
        self.status = SpeakerState {
            since_s: if last.state == state_name {
                last.since_s
            } else {
                now_s
            },
            state: state_name.to_owned(),
            text: state.text(priority),
            priority,
            master: master.map(|other| other.from),
            master_priority: master.map(|other| other.priority),
            mac,
            refused: last
                .refused
                .clone()
                .filter(|_| now_us < self.last_rejection_us + REJECTION_EXPIRY_US),
            quiet_since_s: (silent_us > QUIET_US).then(|| last.quiet_since_s.unwrap_or(began_s)),
        };
        &self.status
    }
}

#[cfg(test)]
mod tests {
    use super::super::machine::PeerMaster;
    use super::*;

    const SECOND_US: u64 = 1_000_000;

    #[test]
    fn status_changes_only_on_significant_events() {
        let mut tracker = SpeakerStatusTracker::default();
        let from = "192.0.2.7".parse().unwrap();
        let other = |priority| State::Backup(Some(PeerMaster { from, priority }));
        let first = tracker.status(0, 1000, &other(110), 100).clone();
        assert_eq!(first.text, "backup of 192.0.2.7 (priority 110, ours 100)");
        assert_eq!((first.since_s, first.master_priority), (1000, Some(110)));
        tracker.record_advert(SECOND_US);
        assert_eq!(*tracker.status(SECOND_US, 1001, &other(110), 100), first);
        let rejected = RejectedAdvert {
            from,
            why: RejectReason::Interval(2, 1),
        };
        tracker.record_rejection(2 * SECOND_US, &rejected);
        let published = tracker
            .status(2 * SECOND_US, 1002, &other(110), 100)
            .clone();
        let refused = published.refused.clone().unwrap();
        let hint = Some(("advert_int".into(), "2".into()));
        assert_eq!(refused.cure, hint);
        assert_eq!(SpeakerState::read(&published.value()), Some(published));
        let other_way = RejectedAdvert {
            from,
            why: RejectReason::Replayed(1, 2),
        };
        tracker.record_rejection(3 * SECOND_US, &other_way);
        let later = tracker.status(3 * SECOND_US, 1003, &other(110), 100);
        assert_eq!(later.refused, Some(refused));
        assert_eq!(
            *tracker.status(200 * SECOND_US, 1200, &other(110), 100),
            first
        );
    }

    #[test]
    fn quiet_period_starts_at_last_advert() {
        let mut tracker = SpeakerStatusTracker::default();
        tracker.record_advert(0);
        let hour_us = 3600 * SECOND_US;
        let mut quiet = |now_us: u64| {
            let now_s = i64::try_from(now_us / SECOND_US).unwrap();
            let published = tracker.status(now_us, now_s, &State::Master, 100);
            published.quiet_since_s
        };
        assert_eq!(quiet(hour_us), None);
        assert_eq!(quiet(hour_us + 5 * SECOND_US), Some(0));
        assert_eq!(quiet(30 * hour_us), Some(0));
        tracker.record_advert(31 * hour_us);
        let published = tracker.status(31 * hour_us, 0, &State::Master, 100);
        assert_eq!(published.quiet_since_s, None);
    }
}
