//! Decides from the ledger and from what the test did whether the cluster kept its guarantees.
//! Pure. `docs/rules/safety.md` states the same rules for operators.
//!
//! A host is *faulty* from its first failure in a round, or from the start of its first series of
//! interruptions that exceeds the tolerance, until the end of that round.
//!
//! - Fencing is needless unless its target is faulty, or was shut down while the cluster may have
//!   had no quorum to approve that.
//! - A stop or demotion is needless unless its host is faulty, in standby or shut down; or quorum
//!   may have been lost; or the resource, or one that constraints connect it to, had to move or
//!   restart.

use std::collections::BTreeSet;

use super::world::{Constraint, Service, Shape, World};
use crate::ledger::{Ledger, Run, Span, State};

/// Interruptions that are less than this far apart count as one, because connections need time to
/// recover.
pub(super) const RECOVERY_MS: u64 = 2_000;
/// A killed service's last ledger entry may precede the cause of its death by this much.
const LEDGER_LAG_US: u64 = 1_000_000;

/// Something that the test did to the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Disturbance {
    /// The host could not take part until `until_us`. The cluster must tolerate a short one.
    Interruption { host: String, until_us: u64 },
    /// The host had a fault that the cluster need not tolerate.
    Failure { host: String },
    /// The operator stopped the host's daemon.
    Shutdown { host: String },
    /// The operator put the host in standby.
    Standby { host: String },
    /// The operator changed the voters.
    VoterChange,
    /// The resource with this index was moved, or made to fail.
    Restart { resource: usize },
}

/// A violated guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Violation {
    /// When it began, in microseconds since boot.
    pub(super) at_us: u64,
    pub(super) text: String,
}

/// The record of one round. Times are in microseconds since boot.
pub(super) struct RoundRecord<'a> {
    pub(super) world: &'a World,
    pub(super) ledger: &'a Ledger,
    pub(super) disturbances: &'a [(u64, Disturbance)],
    /// Time and target of each request to fence a host, successful or not.
    pub(super) fence_requests: &'a [(u64, String)],
    /// The longest interruption that must have no effect.
    pub(super) tolerance_us: u64,
    /// When the cluster had settled.
    pub(super) now_us: u64,
}

impl RoundRecord<'_> {
    /// Returns the earliest needless fencing, stop or demotion.
    // rules/safety S16
    pub(super) fn find_needless_action(&self) -> Option<Violation> {
        let fencings = self.fence_requests.iter();
        let fencings = fencings.filter(|(at_us, host)| !self.until(*at_us).may_fence(host));
        let fencing = fencings.min().map(|(at_us, host)| Violation {
            at_us: *at_us,
            text: format!("needless fencing of {host}, which had no fault beyond the tolerance"),
        });
        let stops = self.stops().into_iter();
        let stops =
            stops.filter(|(at_us, run, _)| !self.until(at_us + LEDGER_LAG_US).may_stop(run));
        let stop = stops.min_by_key(|(at_us, ..)| *at_us);
        // Fencing comes first, because the stops that it causes are only its consequence.
        fencing.or(stop.map(|(at_us, run, what)| Violation {
            at_us,
            text: format!("needless {what} of {} on {}", run.service, run.host),
        }))
    }

    /// Whether the round allowed no fencing, stop or demotion at all.
    pub(super) fn is_tolerable(&self) -> bool {
        let past = self.until(u64::MAX);
        let mut hosts = self.world.hosts.iter();
        let is_restart = |it: &Disturbance| matches!(it, Disturbance::Restart { .. });
        !past.had_outage()
            && !hosts.any(|host| past.may_lose_services(host))
            && !past.disturbances().any(is_restart)
    }

    /// Returns each stop and demotion with its time.
    pub(super) fn stops(&self) -> Vec<(u64, &Run, &'static str)> {
        let mut stops = Vec::new();
        for run in self.ledger.runs() {
            for pair in run.spans.windows(2) {
                if (pair[0].state, pair[1].state) == (State::Promoted, State::Started) {
                    stops.push((pair[0].until_us, run, "demotion"));
                }
            }
            match (run.stopping_us, run.spans.last()) {
                (Some(at_us), _) => stops.push((at_us, run, "stop")),
                (None, Some(last)) if run.state_at(self.now_us).is_none() => {
                    stops.push((last.until_us, run, "kill"));
                }
                _ => {}
            }
        }
        stops
    }

    fn until(&self, at_us: u64) -> Past<'_> {
        Past { round: self, at_us }
    }
}

/// The part of a round that precedes `at_us`.
struct Past<'a> {
    round: &'a RoundRecord<'a>,
    at_us: u64,
}

impl Past<'_> {
    fn timed_disturbances(&self) -> impl Iterator<Item = &(u64, Disturbance)> {
        let all = self.round.disturbances.iter();
        all.filter(|(at_us, _)| *at_us <= self.at_us)
    }

    fn disturbances(&self) -> impl Iterator<Item = &Disturbance> {
        self.timed_disturbances().map(|(_, it)| it)
    }

    /// Whether the selected hosts had a failure, or together a series of interruptions that exceeds
    /// the tolerance.
    fn exceeds_tolerance(&self, is_selected: impl Fn(&str) -> bool) -> bool {
        let mut failed_stops = self.round.ledger.failed_stops.iter();
        if failed_stops.any(|(at_us, host)| *at_us <= self.at_us && is_selected(host)) {
            return true;
        }
        let mut interruptions = Vec::new();
        for (at_us, disturbance) in self.timed_disturbances() {
            match disturbance {
                Disturbance::Failure { host } if is_selected(host) => return true,
                Disturbance::Interruption { host, until_us } if is_selected(host) => {
                    interruptions.push((*at_us, *until_us));
                }
                _ => {}
            }
        }
        interruptions.sort_unstable();
        let mut series: Option<(u64, u64)> = None;
        interruptions.into_iter().any(|(from_us, until_us)| {
            let (start, end) = match series {
                Some((start, end)) if from_us < end + RECOVERY_MS * 1000 => {
                    (start, end.max(until_us))
                }
                _ => (from_us, until_us),
            };
            series = Some((start, end));
            end - start > self.round.tolerance_us
        })
    }

    fn is_faulty(&self, host: &str) -> bool {
        self.exceeds_tolerance(|it| it == host)
    }

    fn had_outage(&self) -> bool {
        self.exceeds_tolerance(|_| true)
    }

    fn was_shut_down(&self, name: &str) -> bool {
        let mut all = self.disturbances();
        all.any(|it| matches!(it, Disturbance::Shutdown { host } if host == name))
    }

    fn was_interrupted(&self, name: &str) -> bool {
        let mut all = self.disturbances();
        all.any(|it| matches!(it, Disturbance::Interruption { host, .. } if host == name))
    }

    fn may_fence(&self, host: &str) -> bool {
        // Of two nodes, either may win the race.
        let is_exposed = self.was_shut_down(host) || self.round.world.hosts.len() == 2;
        self.is_faulty(host) || (is_exposed && self.had_outage())
    }

    fn may_lose_services(&self, name: &str) -> bool {
        let mut all = self.disturbances();
        all.any(|it| matches!(it, Disturbance::Standby { host } if host == name))
            || self.was_shut_down(name)
            || self.is_faulty(name)
    }

    fn may_have_lost_quorum(&self) -> bool {
        let hosts = &self.round.world.hosts;
        let affected = hosts.iter().filter(|host| {
            self.was_interrupted(host) || self.was_shut_down(host) || self.is_faulty(host)
        });
        let voters_changed = self
            .disturbances()
            .any(|it| *it == Disturbance::VoterChange);
        self.had_outage() && (voters_changed || affected.count() * 2 >= hosts.len())
    }

    fn may_stop(&self, run: &Run) -> bool {
        if self.may_lose_services(&run.host) || self.may_have_lost_quorum() {
            return true;
        }
        let world = self.round.world;
        let own = world.resource_of(&run.service);
        let connected = own.map(|it| world.connected_to(it)).unwrap_or_default();
        let is_restarted = self.disturbances().any(
            |it| matches!(it, Disturbance::Restart { resource } if connected.contains(resource)),
        );
        let is_displaced = self.round.ledger.runs().any(|other| {
            let resource = world.resource_of(&other.service);
            resource.is_some_and(|it| connected.contains(&it))
                && self.may_lose_services(&other.host)
        });
        // A resource without dependencies stays where it was recovered, unless its start there was
        // interrupted.
        is_restarted || (is_displaced && (connected.len() > 1 || self.was_interrupted(&run.host)))
    }
}

/// Returns the first time that a single-instance service ran twice, or that two instances were
/// promoted.
// rules/safety S1, S2
pub(super) fn find_overlap(world: &World, ledger: &Ledger) -> Option<Violation> {
    let mut overlaps = Vec::new();
    for (resource, service) in world.services() {
        let (exclusive, what): (&[State], _) = match world.resources[resource].shape {
            Shape::Single => (&[State::Started, State::Promoted], "ran"),
            Shape::Promotable => (&[State::Promoted], "was promoted"),
            Shape::Clone => continue,
        };
        let runs = ledger.runs().filter(|run| run.service == service.id);
        let spans = runs.flat_map(|run| run.spans.iter().map(move |span| (&run.host, span)));
        let spans = spans.filter(|(_, span)| exclusive.contains(&span.state));
        let spans: Vec<(&String, &Span)> = spans.collect();
        for (at, (host, one)) in spans.iter().enumerate() {
            for (other_host, other) in &spans[at + 1..] {
                let from_us = one.from_us.max(other.from_us);
                let until_us = one.until_us.min(other.until_us);
                if from_us <= until_us {
                    overlaps.push(Violation {
                        at_us: from_us,
                        text: format!(
                            "{} {what} on {host} and {other_host} at once for {} ms",
                            service.id,
                            (until_us - from_us) / 1000
                        ),
                    });
                }
            }
        }
    }
    overlaps.into_iter().min_by_key(|it| it.at_us)
}

/// Returns the hosts on which a service is in one of these states at `now_us`, in order.
pub(super) fn hosts_of(
    ledger: &Ledger,
    service: &str,
    states: &[State],
    now_us: u64,
) -> Vec<String> {
    let runs = ledger.runs().filter(|run| run.service == service);
    let runs = runs.filter(|run| run.state_at(now_us).is_some_and(|it| states.contains(&it)));
    let mut hosts: Vec<String> = runs.map(|run| run.host.clone()).collect();
    hosts.sort();
    hosts
}

/// Returns how the services that run at `now_us` differ from what the configuration requires.
// rules/safety L2
pub(super) fn find_misplacement(world: &World, ledger: &Ledger, now_us: u64) -> Option<String> {
    for run in ledger.live_runs(now_us) {
        if run.stopping_us.is_some() {
            return Some(format!("{} is stopping on {}", run.service, run.host));
        }
        if run.state_at(now_us) == Some(State::Blocked) {
            return Some(format!("{} runs on fenced {}", run.service, run.host));
        }
    }
    // For each resource, the hosts to which a colocation with it refers.
    let mut locations: Vec<BTreeSet<String>> = vec![BTreeSet::new(); world.resources.len()];
    for (at, Service { id, .. }) in world.services() {
        let shape = world.resources[at].shape;
        let mut hosts = hosts_of(ledger, id, &[State::Started, State::Promoted], now_us);
        let is_complete = match shape {
            Shape::Single => hosts.len() == 1,
            Shape::Clone | Shape::Promotable => hosts == world.hosts,
        };
        if !is_complete {
            return Some(format!("{id} runs on {hosts:?}"));
        }
        if shape == Shape::Promotable {
            hosts = hosts_of(ledger, id, &[State::Promoted], now_us);
            if hosts.len() != 1 {
                return Some(format!("{id} is promoted on {hosts:?}"));
            }
        }
        locations[at].extend(hosts);
        if shape == Shape::Single && locations[at].len() > 1 {
            let group = &world.resources[at].id;
            return Some(format!("{group} is spread over {:?}", locations[at]));
        }
    }
    let name = |at: &usize| &world.resources[*at].id;
    world.constraints.iter().find_map(|it| match it {
        Constraint::Ban { resource, host } if locations[*resource].contains(host) => {
            Some(format!("{} runs on {host} despite a ban", name(resource)))
        }
        Constraint::Together { resource, with }
            if locations[*resource].is_disjoint(&locations[*with]) =>
        {
            Some(format!("{} runs without {}", name(resource), name(with)))
        }
        Constraint::Apart { resource, with }
            if !locations[*resource].is_disjoint(&locations[*with]) =>
        {
            Some(format!("{} runs beside {}", name(resource), name(with)))
        }
        _ => None,
    })
}

/// Checks that the client's counter lost no acknowledged write and applied none twice.
// rules/safety S5
pub(super) fn find_wrong_count(counter: u64, at_least: u64, in_doubt: u64) -> Option<String> {
    (!(at_least..=at_least + in_doubt).contains(&counter)).then(|| {
        format!(
            "the acknowledged writes bring the counter to {at_least} and {in_doubt} are in doubt, \
             but it is {counter}"
        )
    })
}

#[cfg(test)]
mod tests;
