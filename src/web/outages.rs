//! Tracks each service's current outage and total downtime. Pure: the caller supplies the state of
//! the services, the times, and when nodes were last heard.
//!
//! An outage lasts from the beginning of the stop to the end of the start. If the service's node is
//! lost, it begins when that node was last heard from. This is what the service's clients see.
//!
//! A node without quorum receives no CIB changes, and cannot tell whether the other nodes still run
//! the services. It therefore counts the outages of that period after quorum has returned, from the
//! times in the operation history.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::Mono;
use crate::counts::{MetricFamily, MetricKind};
use systole_admin::analysis::incidents::Incident;
use systole_admin::analysis::service::{Service, ServiceState, Services};

/// Time without a heartbeat after which a node counts as unresponsive. It is above the heartbeat
/// interval of every timing profile, and below the shortest lease.
const UNRESPONSIVE_MS: u64 = 750;
/// A restart disables a service, waits for all stops, and enables it again. A service that is
/// enabled within this time after the cluster's last stop was therefore restarted.
const RESTART_GAP_MS: u64 = 10_000;
/// Time after the return of quorum within which the nodes report what happened without it.
const REPORTING_MS: u64 = 15_000;
/// Resolution of the times in the operation history.
const HISTORY_RESOLUTION_MS: u64 = 1_000;
/// Maximum delay between an event and its observation by this process, under normal load.
const OBSERVATION_DELAY_MS: u64 = 200;

/// When each node was last heard from, if known.
pub(super) type LastHeard = BTreeMap<String, Mono>;

/// The cluster according to one version of the CIB.
#[derive(Debug, Default)]
pub(super) struct Observation {
    /// When this process received the version.
    pub(super) at: Mono,
    pub(super) services: Services,
    pub(super) offline_nodes: BTreeSet<String>,
    /// Each node's latest suspension of IP addresses, with its beginning on this clock.
    pub(super) suspensions: Vec<(Incident, Mono)>,
    /// The operation history by service; required only if [`OutageTracker::needs_history`].
    pub(super) history: BTreeMap<String, Vec<RecordedChange>>,
}

impl Observation {
    fn suspension_of(&self, id: &String) -> Option<&(Incident, Mono)> {
        let own = self
            .suspensions
            .iter()
            .filter(|(it, _)| it.resources.contains(id));
        own.max_by_key(|(it, _)| it.from_ms)
    }

    /// Whether a service is down and may have run before. Fencing erases a node's history, so any
    /// offline node may have run it.
    fn shows_outage(&self, service: &Service) -> bool {
        let has_history = self
            .history
            .get(&service.id)
            .is_some_and(|it| !it.is_empty());
        service.is_down() && (has_history || !self.offline_nodes.is_empty())
    }
}

/// A change of a service's availability, according to the operation history.
#[derive(Debug, Clone)]
pub(super) struct RecordedChange {
    pub(super) node: String,
    pub(super) became_available: bool,
    /// The change happened within [`HISTORY_RESOLUTION_MS`] after this time.
    pub(super) earliest: Mono,
    /// Whether it happened at that very time. Such a stop stays on record after later starts.
    pub(super) is_exact: bool,
}

/// An outage that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outage {
    /// The affected service.
    pub(super) service: String,
    /// Start of the outage.
    pub(super) from: Mono,
    /// End of the outage.
    pub(super) until: Mono,
}

/// Outage state of every configured service.
#[derive(Debug, Default)]
pub(super) struct OutageTracker {
    /// `None` before the first observation.
    services: Option<BTreeMap<String, TrackedService>>,
    ended: Vec<Outage>,
    /// When a stop was last seen to be in progress or to end.
    last_stop: Mono,
    /// The current or latest period without quorum.
    quorum_loss: Option<QuorumLoss>,
    quorum_losses: u64,
    /// Total duration of the periods without quorum that have ended.
    without_quorum_ms: u64,
}

/// A period in which this node had no quorum.
#[derive(Debug)]
struct QuorumLoss {
    from: Mono,
    /// Start of the first of several losses in quick succession; otherwise the same as `from`.
    first_from: Mono,
    until: Option<Mono>,
    /// When the other nodes had last been heard at `first_from`.
    last_heard: LastHeard,
    /// When the other nodes had last been heard at `from`.
    latest_heard: LastHeard,
}

#[derive(Debug)]
struct TrackedService {
    state: ServiceState,
    availability: Availability,
    /// The nodes on which the service was last available, and since when.
    on: Vec<String>,
    available_since: Mono,
    /// Total duration of the outages that have ended.
    sum_ms: u64,
    /// Beginning and end of the last outage.
    last_outage: (Mono, Mono),
    /// The recorded beginning of the last suspension that was counted.
    last_suspension_ms: i64,
}

#[derive(Debug, Clone, Copy)]
enum Availability {
    Available,
    /// Not meant to run. `stopped` is the beginning of its stop, as long as that may turn out to be
    /// part of a restart.
    Disabled {
        stopped: Option<Mono>,
    },
    /// New or newly enabled, and not yet started. It is down, but no client has lost it.
    AwaitingStart {
        since: Mono,
    },
    Interrupted(Interruption),
}

/// An outage in progress.
#[derive(Debug, Clone, Copy)]
struct Interruption {
    since: Mono,
    /// When this process first saw the service unavailable.
    noticed: Mono,
    /// Set if the outage overlaps a loss of quorum: the part that was exported before the loss. The
    /// rest is exported once the nodes have reported, because a counter must never decrease.
    counted_ms: Option<u64>,
}

impl QuorumLoss {
    /// Whether the CIB may still lack events from the period without quorum.
    fn is_unreported(&self, now: Mono) -> bool {
        self.until
            .is_none_or(|until| now.since(until) < REPORTING_MS)
    }

    /// Estimates when a service stopped, given that this was noticed only after the
    /// loss of quorum.
    fn estimate_stop(
        &self,
        service: &TrackedService,
        history: &[RecordedChange],
        noticed: Mono,
    ) -> Option<Mono> {
        let stops = history
            .iter()
            .filter(|it| !it.became_available && service.on.contains(&it.node))
            .filter(|it| {
                it.earliest.plus(if it.is_exact {
                    0
                } else {
                    HISTORY_RESOLUTION_MS
                }) >= service.available_since
            });
        let stop = stops.max_by_key(|it| it.earliest)?;
        let earliest = stop.earliest;
        if stop.is_exact {
            return Some(earliest.min(noticed));
        }
        let latest = earliest.plus(HISTORY_RESOLUTION_MS);
        // Most stops coincide with an event whose time is known precisely.
        let is_near = |at: &Mono| {
            (earliest.minus(OBSERVATION_DELAY_MS)..=latest.plus(OBSERVATION_DELAY_MS)).contains(at)
        };
        let known = [self.first_from, self.from, noticed]
            .into_iter()
            .find(is_near);
        Some(
            known
                .unwrap_or(earliest.plus(HISTORY_RESOLUTION_MS / 2))
                .min(noticed),
        )
    }
}

/// Returns when the last of these nodes fell silent, or `None` if all were responsive at `now`.
fn silent_since(nodes: &[String], last_heard: &LastHeard, now: Mono) -> Option<Mono> {
    let heard = nodes
        .iter()
        .filter_map(|node| last_heard.get(node).copied());
    heard.filter(|at| now.since(*at) >= UNRESPONSIVE_MS).max()
}

/// What is needed to update one service.
struct Update<'a> {
    service: &'a Service,
    observation: &'a Observation,
    last_heard: &'a LastHeard,
    /// The latest loss of quorum, if the nodes may still be reporting about it.
    quorum_loss: Option<&'a QuorumLoss>,
    /// Whether a service that is enabled now counts as restarted.
    may_be_restart: bool,
}

impl Update<'_> {
    fn history(&self) -> &[RecordedChange] {
        let changes = self.observation.history.get(&self.service.id);
        changes.map_or(&[], Vec::as_slice)
    }

    /// Returns the earliest time at which the service can have become available where it is now.
    fn recorded_start(&self) -> Option<Mono> {
        let is_current = |it: &&RecordedChange| {
            it.became_available && self.service.available_on.contains(&it.node)
        };
        self.history()
            .iter()
            .filter(is_current)
            .map(|it| it.earliest)
            .min()
    }
}

impl TrackedService {
    /// Applies an update. Returns the start and end of an outage that ended with a recovery.
    fn update(&mut self, update: &Update<'_>) -> Option<(Mono, Mono)> {
        let (service, now) = (update.service, update.observation.at);
        if self.was_restarted_unseen(update) {
            self.availability = Availability::Interrupted(self.interruption(update));
        }
        let mut recovered = None;
        if let Availability::Interrupted(outage) = self.availability
            && !service.is_down()
        {
            let until = match service.is_available() {
                true => Self::end_of_outage(outage, update),
                false => Some(now),
            };
            let duration_ms = until.map_or(0, |until| until.since(outage.since));
            self.sum_ms += duration_ms.max(outage.counted_ms.unwrap_or(0));
            let until = until.filter(|_| service.is_available());
            recovered = until.map(|until| (outage.since, until));
        }
        let next = match (self.availability, service.is_down()) {
            _ if service.is_available() => Availability::Available,
            (Availability::Available, true) => Availability::Interrupted(self.interruption(update)),
            (Availability::Available, false) => Availability::Disabled { stopped: Some(now) },
            (Availability::Disabled { stopped }, is_down) => {
                match (stopped.filter(|_| update.may_be_restart), is_down) {
                    (stopped, false) => Availability::Disabled { stopped },
                    (None, true) => Availability::AwaitingStart { since: now },
                    (Some(since), true) => Availability::Interrupted(Interruption {
                        since,
                        noticed: since,
                        counted_ms: None,
                    }),
                }
            }
            (_, false) => Availability::Disabled { stopped: None },
            (Availability::Interrupted(outage), true) => {
                Availability::Interrupted(self.refined(outage, update))
            }
            (waiting @ Availability::AwaitingStart { .. }, true) => waiting,
        };
        let was_idle = matches!(
            self.availability,
            Availability::Disabled { .. } | Availability::AwaitingStart { .. }
        );
        let is_new = was_idle || recovered.is_some() || self.on != service.available_on;
        if service.is_available() && is_new {
            self.on.clone_from(&service.available_on);
            self.available_since = now;
        }
        (self.state, self.availability) = (service.state, next);
        recovered
    }

    /// Counts the part of a new suspension that precedes the outage to which it may have led.
    fn count_suspension(&mut self, update: &Update<'_>) -> Option<(Mono, Mono)> {
        let (incident, from) = update.observation.suspension_of(&update.service.id)?;
        if update.service.is_down() || incident.from_ms <= self.last_suspension_ms {
            return None;
        }
        self.last_suspension_ms = incident.from_ms;
        let mut until = from.plus(incident.duration_ms);
        if self.last_outage.1 > *from {
            until = until.min(self.last_outage.0);
        }
        self.sum_ms += until.since(*from);
        (until > *from).then_some((*from, until))
    }

    /// Whether the majority restarted the service in CIB versions that this node never received.
    fn was_restarted_unseen(&self, update: &Update<'_>) -> bool {
        let (Some(loss), Some(start)) = (update.quorum_loss, update.recorded_start()) else {
            return false;
        };
        matches!(self.availability, Availability::Available)
            && start > self.available_since.plus(HISTORY_RESOLUTION_MS)
            && start < loss.until.unwrap_or(update.observation.at)
    }

    /// Begins an outage of a service that was available until this update.
    fn interruption(&self, update: &Update<'_>) -> Interruption {
        let now = update.observation.at;
        let is_offline = |node: &String| update.observation.offline_nodes.contains(node);
        // A node that reports a stop or a failure is responsive, even if this node cannot hear it.
        let is_reported = matches!(
            update.service.state,
            ServiceState::Stopping | ServiceState::Failed
        );
        let node_lost_at = if self.on.iter().any(is_offline) {
            let lost = self.on.iter().filter(|node| is_offline(node));
            lost.filter_map(|node| update.last_heard.get(node).copied())
                .max()
        } else if is_reported {
            None
        } else {
            silent_since(&self.on, update.last_heard, now)
        };
        // If the service's node was lost after quorum had returned, that is the cause.
        let quorum_loss = update.quorum_loss.filter(|loss| {
            let times = loss.until.zip(node_lost_at);
            times.is_none_or(|(regained, lost)| lost <= regained)
        });
        let since = match quorum_loss {
            // The service recovered between two losses, so only the latest one can have stopped it.
            Some(loss) if (loss.first_from.plus(1)..loss.from).contains(&self.available_since) => {
                silent_since(&self.on, &loss.latest_heard, loss.from).or(Some(loss.from))
            }
            Some(loss) => {
                silent_since(&self.on, &loss.last_heard, loss.first_from).or(Some(loss.first_from))
            }
            None => node_lost_at,
        };
        let outage = Interruption {
            since: since.unwrap_or(now).max(self.available_since).min(now),
            noticed: now,
            counted_ms: quorum_loss.map(|_| 0),
        };
        self.refined(outage, update)
    }

    /// Corrects the start of an outage that was noticed after a loss of quorum, once the service's
    /// node has reported the stop.
    fn refined(&self, outage: Interruption, update: &Update<'_>) -> Interruption {
        let Some(loss) = update.quorum_loss else {
            // The reporting period is over, so the outage is exported in full from now on.
            return Interruption {
                counted_ms: None,
                ..outage
            };
        };
        let stop = loss.estimate_stop(self, update.history(), outage.noticed);
        let since =
            stop.filter(|_| outage.noticed >= loss.first_from && outage.counted_ms == Some(0));
        Interruption {
            since: since.unwrap_or(outage.since),
            ..outage
        }
    }

    /// Returns when the outage of a service that is available again ended, or `None` if the service
    /// turns out to have run throughout a loss of quorum.
    fn end_of_outage(outage: Interruption, update: &Update<'_>) -> Option<Mono> {
        let now = update.observation.at;
        let Some(loss) = update.quorum_loss else {
            return Some(now);
        };
        let latest = |earliest: Mono| earliest.plus(HISTORY_RESOLUTION_MS);
        match update
            .recorded_start()
            .filter(|it| latest(*it) >= outage.since)
        {
            // The majority started it while this node was partitioned.
            Some(earliest) if latest(earliest).plus(OBSERVATION_DELAY_MS) < now => {
                Some(earliest.plus(HISTORY_RESOLUTION_MS / 2).max(outage.since))
            }
            Some(_) => Some(now),
            None => (outage.noticed < loss.first_from).then_some(now),
        }
    }
}

impl OutageTracker {
    /// Updates the state from a committed version of the CIB.
    pub(super) fn observe(&mut self, observation: &Observation, last_heard: &LastHeard) {
        let now = observation.at;
        let is_first = self.services.is_none();
        let services = self.services.get_or_insert_default();
        services.retain(|id, _| observation.services.contains_key(id));
        let is_stopping = |(id, tracked): (&String, &TrackedService)| {
            let was_available = matches!(tracked.availability, Availability::Available);
            tracked.state == ServiceState::Stopping
                || was_available && !observation.services[id].is_available()
        };
        // A stop that begins now must not turn an earlier, separate stop into a restart.
        let was_stopping = services
            .values()
            .any(|it| it.state == ServiceState::Stopping);
        let may_be_restart = was_stopping || now.since(self.last_stop) < RESTART_GAP_MS;
        if services.iter().any(is_stopping) {
            self.last_stop = now;
        }
        let quorum_loss = self.quorum_loss.as_ref().filter(|it| it.is_unreported(now));
        for (id, service) in &observation.services {
            let tracked = services
                .entry(id.clone())
                .or_insert_with(|| TrackedService {
                    state: service.state,
                    availability: match is_first && observation.shows_outage(service) {
                        // The outage began before this process started.
                        true => Availability::Interrupted(Interruption {
                            since: now,
                            noticed: now,
                            counted_ms: None,
                        }),
                        false => Availability::Disabled { stopped: None },
                    },
                    on: Vec::new(),
                    available_since: now,
                    sum_ms: 0,
                    last_outage: Default::default(),
                    last_suspension_ms: observation
                        .suspension_of(id)
                        .map_or(0, |(it, _)| it.from_ms),
                });
            let has_run = !tracked.on.is_empty();
            let update = Update {
                service,
                observation,
                last_heard,
                quorum_loss,
                may_be_restart,
            };
            let recovered = tracked.update(&update).filter(|_| has_run);
            tracked.last_outage = recovered.unwrap_or(tracked.last_outage);
            for (from, until) in tracked
                .count_suspension(&update)
                .into_iter()
                .chain(recovered)
            {
                self.ended.push(Outage {
                    service: id.clone(),
                    from,
                    until,
                });
            }
        }
    }

    /// Records that this node has lost quorum.
    pub(super) fn lose_quorum(&mut self, now: Mono, last_heard: &LastHeard) {
        self.quorum_losses += 1;
        let earlier = self.quorum_loss.take().filter(|it| it.is_unreported(now));
        let was_exported_in_full = earlier.is_none();
        let latest_heard = last_heard.clone();
        let (first_from, last_heard) = earlier.map_or_else(
            || (now, last_heard.clone()),
            |it| (it.first_from, it.last_heard),
        );
        self.quorum_loss = Some(QuorumLoss {
            from: now,
            first_from,
            until: None,
            last_heard,
            latest_heard,
        });
        for tracked in self.services.iter_mut().flat_map(BTreeMap::values_mut) {
            if let Availability::Interrupted(outage) = &mut tracked.availability {
                if was_exported_in_full {
                    outage.counted_ms = None;
                }
                outage.counted_ms.get_or_insert(now.since(outage.since));
            }
        }
    }

    /// Records that this node has quorum again.
    pub(super) fn regain_quorum(&mut self, now: Mono) {
        if let Some(loss) = self.quorum_loss.as_mut().filter(|it| it.until.is_none()) {
            loss.until = Some(now);
            self.without_quorum_ms += now.since(loss.from);
        }
    }

    /// Whether a loss of quorum has been recorded and has not ended.
    pub(super) fn lacks_quorum(&self) -> bool {
        self.quorum_loss
            .as_ref()
            .is_some_and(|it| it.until.is_none())
    }

    /// Whether observations made from `at` on must include the operation history.
    pub(super) fn needs_history(&self, at: Mono) -> bool {
        self.services.is_none() || self.awaits_reports(at)
    }

    /// Whether the CIB may still lack events from a period without quorum.
    fn awaits_reports(&self, at: Mono) -> bool {
        self.quorum_loss
            .as_ref()
            .is_some_and(|it| it.is_unreported(at))
    }

    /// Returns the outages that ended since the last call.
    pub(super) fn take_ended(&mut self) -> Vec<Outage> {
        std::mem::take(&mut self.ended)
    }

    /// Returns the current values as metric families.
    pub(super) fn families(&self, now: Mono) -> [MetricFamily; 4] {
        let seconds = |ms: u64| ms as f64 / 1000.0;
        let mut current = MetricFamily::gauge(
            "systole_resource_down_seconds",
            "Time for which a resource that should be running has been unavailable, including its \
             stop and start; 0 if it is running or is meant to be stopped.",
        );
        let mut sum = MetricFamily::new(
            "systole_outage_seconds",
            "Total outage time of a resource since this process started.",
            MetricKind::Counter,
        );
        let is_unreported = self.awaits_reports(now);
        for (id, tracked) in self.services.iter().flatten() {
            let (down_ms, outage_ms) = match tracked.availability {
                Availability::Available | Availability::Disabled { .. } => (0, 0),
                Availability::AwaitingStart { since } => (now.since(since), 0),
                Availability::Interrupted(outage) => {
                    let ms = now.since(outage.since);
                    (
                        ms,
                        outage.counted_ms.filter(|_| is_unreported).unwrap_or(ms),
                    )
                }
            };
            let labels = [("resource", id.as_str())];
            current.add(&labels, seconds(down_ms));
            sum.add(&labels, seconds(tracked.sum_ms + outage_ms));
        }
        let losses = MetricFamily::new(
            "systole_quorum_losses",
            "Number of times that this node lost quorum since this process started.",
            MetricKind::Counter,
        );
        let without_quorum = MetricFamily::new(
            "systole_no_quorum_seconds",
            "Total time for which this node had no quorum since this process started.",
            MetricKind::Counter,
        );
        let ongoing = self.quorum_loss.as_ref().filter(|it| it.until.is_none());
        let ongoing_ms = ongoing.map_or(0, |it| now.since(it.from));
        [
            current,
            sum,
            losses.with(&[], self.quorum_losses as f64),
            without_quorum.with(&[], seconds(self.without_quorum_ms + ongoing_ms)),
        ]
    }
}

#[cfg(test)]
mod tests;
