//! Tells a reboot from a second machine that runs as the same node, such as a copy of a virtual
//! machine. The cluster takes a new boot as proof that the node's resources have stopped, so a
//! voter passes it on only once the previous boot has fallen silent. Pure.

use std::collections::BTreeSet;

use super::Timing;
use super::quorum_lease::LONGEST_LEASE_MS;
use crate::clock::Mono;

/// What a voter does with a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    Accept,
    /// The previous boot may still be running.
    Ignore,
    /// Both boots are running; this one is the later and must exit.
    Duplicate,
}

/// The boots of one node that a voter has heard.
#[derive(Debug, Default)]
pub(super) struct Boots {
    current: Option<Heartbeat>,
    /// The first heartbeat of another boot, and whether that boot claims to overlap the current one.
    rival: Option<(Heartbeat, bool)>,
    duplicates: BTreeSet<u64>,
}

/// The arrival of a heartbeat.
#[derive(Debug, Clone, Copy)]
pub(super) struct Heartbeat {
    /// The sender's boot id; 0 if unknown.
    pub(super) boot: u64,
    /// Its sequence number, which is the sender's uptime in milliseconds.
    pub(super) number: u64,
    pub(super) at: Mono,
}

impl Boots {
    /// Whether this boot has been found to be a duplicate.
    pub(super) fn is_duplicate(&self, boot: u64) -> bool {
        self.duplicates.contains(&boot)
    }

    pub(super) fn admit(&mut self, heartbeat: Heartbeat, timing: &Timing) -> Admission {
        if self.is_duplicate(heartbeat.boot) {
            return Admission::Duplicate;
        }
        if heartbeat.boot == 0 {
            return Admission::Accept;
        }
        if let Some(current) = self.current.filter(|it| it.boot != heartbeat.boot) {
            let silent_ms = heartbeat.at.since(current.at);
            self.rival.take_if(|(it, _)| it.boot != heartbeat.boot);
            // A copy may have taken the address before its daemon started. Its uptime shows that,
            // but proves nothing: a container that has moved reports the uptime of its host.
            let overlaps = (silent_ms..current.number).contains(&heartbeat.number);
            let (first, overlaps) = *self.rival.get_or_insert((heartbeat, overlaps));
            let quiet_ms = 2 * timing.suspect_ms;
            if current.at.since(first.at) >= quiet_ms {
                self.duplicates.insert(heartbeat.boot);
                return Admission::Duplicate;
            }
            if silent_ms < quiet_ms || overlaps && silent_ms < LONGEST_LEASE_MS {
                return Admission::Ignore;
            }
            self.rival = None;
        }
        self.current = Some(heartbeat);
        Admission::Accept
    }
}

#[cfg(test)]
mod tests {
    use super::Admission::{Accept, Duplicate, Ignore};
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    /// Admits heartbeats of (boot, uptime, arrival) after one of boot 1 at time 0.
    fn admit(heartbeats: &[(u64, u64, u64)]) -> Vec<Admission> {
        let mut boots = Boots::default();
        let all = [(1, DAY_MS, 0)].iter().chain(heartbeats);
        let admissions = all.map(|&(boot, number, at)| {
            let at = Mono(at);
            boots.admit(Heartbeat { boot, number, at }, &Timing::NORMAL)
        });
        admissions.skip(1).collect()
    }

    #[test]
    fn reboot_is_accepted_at_once() {
        assert_eq!(admit(&[(2, 2_000, 2_500)]), [Accept]);
        // A container shares the uptime of its host.
        assert_eq!(admit(&[(2, DAY_MS + 900, 900)]), [Accept]);
    }

    #[test]
    fn copy_of_a_running_node_is_refused_until_it_reboots() {
        let copy = |at| (2, 30_000 + at, at);
        let original = |at| (1, DAY_MS + at, at);
        let heartbeats = [copy(50), original(500), copy(550), original(900), copy(950)];
        assert_eq!(
            admit(&heartbeats),
            [Ignore, Accept, Ignore, Accept, Duplicate]
        );
        let later = [&heartbeats[..], &[copy(60_000), (3, 5_000, 70_000)]].concat();
        assert_eq!(admit(&later)[5..], [Duplicate, Accept]);
    }

    #[test]
    fn boot_that_began_before_the_silence_outwaits_the_old_lease() {
        let heartbeats = [(2, 30_000, 3_000), (2, 36_000, 9_000), (2, 37_000, 10_000)];
        assert_eq!(admit(&heartbeats), [Ignore, Ignore, Accept]);
    }

    #[test]
    fn delayed_heartbeat_of_the_previous_boot_changes_nothing() {
        let heartbeats = [
            (2, 1_000, 2_000),
            (1, DAY_MS + 100, 2_050),
            (2, 1_100, 2_100),
        ];
        assert_eq!(admit(&heartbeats), [Accept, Ignore, Accept]);
    }
}
