//! The leader's failure detector: decides when a peer is suspect, lost, or past its lease.
//!
//! Suspicion is the leader's own opinion and permits only reversible actions. A node is lost only
//! after it has been unresponsive for the loss timeout. That time counts only while the leader is
//! in contact with a majority. In addition, a majority of the voters must have lost contact with
//! the node too, and must refuse to renew its lease.

use super::voter_leases::DetectorState;
use super::*;
use crate::presence::types::{LeaseLapseProof, QuorumHeartbeat};

/// Grace period for a node that other voters can reach but the leader cannot. The node cannot
/// receive commands. Once the loss timeout and this period have passed, the leader therefore
/// declares the node lost without the other voters' agreement. Each leader gets the whole period,
/// so that it can first hand over to a voter that reaches the node.
const UNREACHABLE_GRACE_MS: u64 = 15_000;

/// How long a [`LeaseLapseProof`] stays valid. This exceeds the time between two lease snapshots.
const LAPSE_VALID_MS: u64 = 250;

/// Allowance for the interval between refusal requests, and for jitter.
const REFUSAL_SLACK_MS: u64 = 300;

fn is_lost(state: PeerState) -> bool {
    matches!(state, PeerState::Lost { .. } | PeerState::Expired)
}

fn is_unresponsive(state: PeerState) -> bool {
    !matches!(state, PeerState::Alive { .. })
}

impl Machine {
    /// Returns the leader's part of a heartbeat: unresponsive nodes whose leases the voters should
    /// refuse to renew, and fenced incarnations.
    pub(super) fn leader_heartbeat_fields(&self) -> QuorumHeartbeat {
        let Some(detector) = self
            .quorum
            .detector
            .as_ref()
            .filter(|detector| detector.majority)
        else {
            return QuorumHeartbeat::default();
        };
        let refusal_thresholds = detector
            .refusal_thresholds
            .iter()
            .map(|(id, ms)| (*id, *ms));
        let (to_refuse, suspects): (Vec<_>, Vec<_>) =
            refusal_thresholds.partition(|(_, ms)| *ms == 0);
        let peers = self.quorum.peers.iter();
        QuorumHeartbeat {
            doubts: to_refuse.into_iter().map(|(id, _)| id).collect(),
            suspects,
            dead: peers
                .filter_map(|(id, tracker)| Some((*id, tracker.dead_incarnation?)))
                .collect(),
            ..QuorumHeartbeat::default()
        }
    }

    pub(super) fn is_excluded(&self, id: NodeId) -> bool {
        self.leader == Some(self.me) && self.quorum.excluded.contains(&id)
    }

    /// Evaluates all peers while this node is the leader.
    pub(super) fn run_failure_detector(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.leader != Some(self.me) {
            self.quorum.detector = None;
            return;
        }
        let mut detector = self
            .quorum
            .detector
            .take()
            .unwrap_or_else(|| DetectorState {
                since: now,
                ..DetectorState::default()
            });
        let votes = |id: &NodeId| self.voters.iter().any(|set| set.contains(id));
        detector.followed.retain(|id, _| votes(id));
        let ack_time = majority_value(&self.voters, |voter| match voter == self.me {
            true => Some(now),
            false => detector.followed.get(&voter).copied(),
        });
        // Nodes send heartbeats to voters only, so a leader that is no longer a voter receives
        // none.
        let limit_ms =
            (self.timing.lease_ms).max(self.majority_round_trip_ms() + self.timing.suspect_ms);
        let majority = votes(&self.me) && ack_time.is_some_and(|at| at.plus(limit_ms) > now);
        if majority != detector.majority {
            detector.majority = majority;
            effects.push(Effect::Majority(majority));
        }
        if majority {
            self.evaluate_peers(now, &mut detector, effects);
            let has_ended = |id: &NodeId| {
                let proof_time = self.proof_time(now, *id, &detector);
                (self.addresses_end(proof_time, *id)).is_some_and(|at| at <= proof_time)
            };
            let refused = detector.refusal_thresholds.keys().copied();
            let ended: BTreeSet<NodeId> = refused.filter(has_ended).collect();
            if !ended.is_subset(&detector.addresses_ended) {
                effects.push(Effect::AddressesEnded);
            }
            detector.addresses_ended = ended;
        }
        self.quorum.detector = Some(detector);
    }

    /// Returns the round trip of the slowest voter that this node needs for a majority.
    fn majority_round_trip_ms(&self) -> u64 {
        let needed = majority_value(&self.voters, |voter| match voter == self.me {
            true => Some((u64::MAX, 0)),
            false => {
                let round_trip = self.quorum.round_trips.get(&voter)?;
                Some((*self.quorum.answered.get(&voter)?, round_trip.ms()))
            }
        });
        needed.map_or(0, |(_, ms)| ms.min(self.loss_ms))
    }

    /// Returns the time at which the voters' refusals of a node are judged. On a slow link they
    /// have ended when they arrive, so that time is in the past. A conclusion about it is as safe
    /// as one that was drawn then and reached the coordinator only now, provided that this node
    /// already led then, and has not heard from the node since.
    fn proof_time(&self, now: Mono, id: NodeId, detector: &DetectorState) -> Mono {
        let needed_ms = self.majority_round_trip_ms() + REFUSAL_SLACK_MS;
        let lag_ms = needed_ms.saturating_sub(LeaseDurations::STANDARD.refusal_ms);
        let heard = self.quorum.last_heartbeat(id, detector.since);
        // A refusal that was requested before those events has ended by `earliest`.
        let earliest = (heard.max(detector.since)).plus(LeaseDurations::STANDARD.refusal_ms);
        now.minus(lag_ms).max(earliest.min(now))
    }

    fn evaluate_peers(
        &mut self,
        now: Mono,
        detector: &mut DetectorState,
        effects: &mut Vec<Effect>,
    ) {
        detector.reported.retain(|id, _| self.members.contains(id));
        detector.policies.retain(|id, _| self.members.contains(id));
        detector
            .refusal_thresholds
            .retain(|id, _| self.members.contains(id));
        detector.startups.retain(|id, _| self.members.contains(id));
        (detector.unresponsive_after).retain(|id, _| self.members.contains(id));
        for &id in &self.members {
            let last_reported = detector.reported.get(&id).copied();
            let (state, expiry_policy, startup) = if id == self.me {
                let incarnation = self.incarnation;
                let state = match now < self.stopping_until {
                    true => last_reported,
                    false => Some(PeerState::Alive { incarnation }),
                };
                (state, self.expiry_policy, self.startup)
            } else {
                let verdict = self.evaluate_peer(now, id, detector);
                if verdict.is_some_and(is_unresponsive)
                    && self.short_lease_ms(id) < self.timing.lease_ms
                {
                    let heard = self.quorum.last_heartbeat(id, detector.since);
                    detector.unresponsive_after.insert(id, heard);
                }
                match self.refusal_threshold_ms(now, id, verdict, detector) {
                    Some(ms) if detector.refusal_thresholds.insert(id, ms) != Some(ms) => {
                        self.next_heartbeat_at = now
                    }
                    Some(_) => {}
                    None => drop(detector.refusal_thresholds.remove(&id)),
                }
                let proof_time = match verdict {
                    Some(PeerState::Lost { .. }) => self.proof_time(now, id, detector),
                    _ => now,
                };
                let tracker = self.quorum.peers.get(&id);
                let advertised_policy = tracker
                    .and_then(|tracker| tracker.advertised.current())
                    .unwrap_or_default();
                (
                    self.confirmed_peer_state(proof_time, id, verdict, last_reported),
                    advertised_policy.pledge,
                    tracker.map(|it| it.startup).unwrap_or_default(),
                )
            };
            // The state always follows, to name the incarnation that the startup describes.
            let is_alive = matches!(state, Some(PeerState::Alive { .. }));
            let has_new_startup =
                is_alive && detector.startups.insert(id, startup).unwrap_or_default() != startup;
            if has_new_startup {
                effects.push(Effect::Startup(id, startup));
            }
            if let Some(state) = state.filter(|it| has_new_startup || last_reported != Some(*it)) {
                if is_alive {
                    detector.powered_off.remove(&id);
                }
                detector.reported.insert(id, state);
                effects.push(Effect::Peer(id, state));
            }
            if let Some(expiry_policy) = expiry_policy
                .filter(|expiry_policy| detector.policies.get(&id) != Some(expiry_policy))
            {
                detector.policies.insert(id, expiry_policy);
                effects.push(Effect::PeerExpiryPolicy(id, expiry_policy));
            }
        }
    }

    /// Reports a node as lost only once a majority refuses to renew the node's lease. Recovery is
    /// safe only if the lost node cannot get a new lease.
    fn confirmed_peer_state(
        &self,
        now: Mono,
        id: NodeId,
        verdict: Option<PeerState>,
        last_reported: Option<PeerState>,
    ) -> Option<PeerState> {
        let is_refused =
            || last_reported.is_some_and(is_lost) || self.lease_free_from(now, id).is_some();
        match verdict {
            Some(PeerState::Lost { heard }) if !is_refused() => match self.loss_ms {
                0 => last_reported,
                _ => Some(PeerState::Suspect { heard }),
            },
            verdict => verdict,
        }
    }

    /// Returns how long a voter must have gone without a heartbeat from the node before it refuses
    /// the node a lease. 0 means that the voter must refuse at once. `None` means that the voter
    /// must not refuse.
    fn refusal_threshold_ms(
        &self,
        now: Mono,
        id: NodeId,
        verdict: Option<PeerState>,
        detector: &DetectorState,
    ) -> Option<u64> {
        // Allow two heartbeat intervals, because heartbeats do not reach all voters at the same
        // moment.
        let agreed = |ms: u64| ms.saturating_sub(2 * self.heartbeat_interval_ms(id)).max(1);
        match verdict? {
            PeerState::Alive { .. } => None,
            PeerState::Suspect { .. } => {
                let lapsed = self
                    .peer_short_lease_expiry(id, detector)
                    .is_some_and(|at| at <= now);
                // After this node's own isolation, the peer gets time to be heard again.
                let is_overdue = now >= self.suspect_at(id, detector);
                (lapsed && is_overdue).then(|| agreed(self.short_lease_ms(id)))
            }
            PeerState::Lost { .. } | PeerState::Expired => {
                let is_settled = self.loss_ms == 0
                    || detector.reported.get(&id).copied().is_some_and(is_lost)
                    || detector.powered_off.contains(&id)
                    || self.is_excluded(id)
                    || now
                        > (self.lost_at(id, detector).max(detector.since))
                            .plus(UNREACHABLE_GRACE_MS);
                Some(if is_settled {
                    0
                } else {
                    agreed(self.loss_timeout(id))
                })
            }
        }
    }

    /// Returns the time at which a peer's short lease lapses, or `None` if the peer holds no IP
    /// addresses under a short lease.
    fn peer_short_lease_expiry(&self, id: NodeId, detector: &DetectorState) -> Option<Mono> {
        let heard = self.quorum.last_heartbeat(id, detector.since);
        Some(heard.plus(self.quorum.short_leases.get(&id)?.ms))
    }

    /// Returns when a peer's addresses under its short lease end, once a majority refuses it.
    fn addresses_end(&self, now: Mono, id: NodeId) -> Option<Mono> {
        let lease = self.quorum.short_leases.get(&id)?;
        let (renewals, configs) = (&self.quorum.renewals, self.voter_config_ids());
        let renewed = renewals.lease_free_from(now, id, &self.voters, configs)?;
        Some(renewed.plus(lease.ended_after_ms))
    }

    /// Returns a peer's state according to the leader alone, before the voters confirm it.
    fn evaluate_peer(&self, now: Mono, id: NodeId, detector: &DetectorState) -> Option<PeerState> {
        let last_reported = detector.reported.get(&id).copied();
        let tracker = self.quorum.peers.get(&id);
        let last_heard = tracker.and_then(|tracker| tracker.last_heard);
        let timeout_ms = self.suspicion_timeout_for(id);
        if let Some((heard, incarnation)) = last_heard
            && (now.since(heard) <= timeout_ms || seeded(Bug::NeverSuspect))
            // The timeout grows when a short lease is released, which is no sign of life.
            && detector.unresponsive_after.get(&id) != Some(&heard)
        {
            // Reporting a peer as alive lets planning begin. But the previous leader may be only
            // frozen, and could still send commands to a peer that does not know the new term. So
            // wait until the peer knows this term, or until the suspicion timeout has passed since
            // the term began.
            let term = tracker.map(|tracker| tracker.term);
            let knows_term = term >= Some(self.term) || now.since(detector.since) > timeout_ms;
            let was_alive = matches!(last_reported, Some(PeerState::Alive { .. }));
            return match knows_term || was_alive {
                true => Some(PeerState::Alive { incarnation }),
                false => last_reported,
            };
        }
        if !last_reported.is_some_and(is_unresponsive) && now <= self.suspect_at(id, detector) {
            return last_reported;
        }
        let heard = last_heard.is_some();
        let lost = last_reported.is_some_and(is_lost)
            || detector.powered_off.contains(&id)
            || self.is_excluded(id)
            || now > self.lost_at(id, detector);
        if !lost {
            return Some(PeerState::Suspect { heard });
        }
        let proof_time = self.proof_time(now, id, detector);
        let stopped = (self.stop_deadline(proof_time, id)).is_some_and(|at| proof_time > at);
        Some(match stopped || last_reported == Some(PeerState::Expired) {
            true => PeerState::Expired,
            false => PeerState::Lost { heard },
        })
    }

    /// Returns the time from which a peer counts as unresponsive. That is the later of the peer's
    /// last heartbeat and the last moment at which this node lacked contact with a majority.
    fn unresponsive_since(&self, id: NodeId, detector: &DetectorState) -> Mono {
        let heard = self.quorum.last_heartbeat(id, detector.since);
        heard.max(self.quorum.isolated_until)
    }

    fn suspect_at(&self, id: NodeId, detector: &DetectorState) -> Mono {
        let since = self
            .unresponsive_since(id, detector)
            .max(self.quorum.paused_until);
        since.plus(self.suspicion_timeout_for(id))
    }

    fn lost_at(&self, id: NodeId, detector: &DetectorState) -> Mono {
        let lost = self
            .unresponsive_since(id, detector)
            .plus(self.loss_timeout(id));
        lost.max(self.suspect_at(id, detector))
    }

    /// Returns this node's loss timeout or the peer's loss timeout, whichever is longer. The peer
    /// may use a slower timing profile.
    fn loss_timeout(&self, id: NodeId) -> u64 {
        if self.loss_ms == 0 || seeded(Bug::SuspectIsLost) {
            return 0;
        }
        let advertised = self
            .quorum
            .peers
            .get(&id)
            .and_then(|tracker| tracker.advertised.current());
        (self.loss_ms + self.cluster_slowdown_ms())
            .max(advertised.map_or(0, |policy| policy.loss_ms))
    }

    /// Returns a peer's suspicion timeout. If the peer's daemon exited but its machine is still up,
    /// the timeout allows time for a restart. It is never longer than the peer's short lease.
    fn suspicion_timeout_for(&self, id: NodeId) -> u64 {
        let tracker = self.quorum.peers.get(&id);
        let suspect_ms = tracker.map_or(0, |tracker| tracker.suspicion_timeout_ms(&self.timing));
        let timeout_ms = suspect_ms.max(suspicion_timeout_ms(&self.timing, &self.daemon_exits, id));
        let short_lease = self.quorum.short_leases.get(&id);
        short_lease.map_or(timeout_ms, |lease| timeout_ms.min(lease.ms))
    }

    /// Returns the nodes that this voter has seen before and that are now unresponsive.
    pub(super) fn unresponsive_nodes(&self, now: Mono) -> Vec<NodeId> {
        let is_unheard = |id: &NodeId| {
            let heard = self
                .quorum
                .peers
                .get(id)
                .and_then(|tracker| tracker.last_heard);
            heard.is_some_and(|(at, _)| now.since(at) > self.suspicion_timeout_for(*id))
        };
        self.members.iter().copied().filter(is_unheard).collect()
    }

    fn voter_config_ids(&self) -> (VoterConfigId, VoterConfigId) {
        (self.quorum.voter_config, self.quorum.newest_voter_config())
    }

    fn lease_free_from(&self, now: Mono, id: NodeId) -> Option<Mono> {
        let refusals = &self.quorum.refusals;
        refusals.lease_free_from(now, id, &self.voters, self.voter_config_ids())
    }

    /// Returns proofs of lease expiry. Covers the nodes whose leases the leader has asked the
    /// voters not to renew.
    pub(super) fn lapse_proofs(&self, now: Mono) -> Vec<LeaseLapseProof> {
        let lapse = |node: NodeId, detector: &DetectorState| {
            let proof_time = self.proof_time(now, node, detector);
            let valid_until = match proof_time < now {
                true => proof_time,
                false => now.plus(LAPSE_VALID_MS),
            };
            let advertised = self
                .quorum
                .peers
                .get(&node)
                .and_then(|tracker| tracker.advertised.current());
            let drift_ms = advertised.map_or(0, |policy| policy.drift_ms);
            let drift_ms = drift_ms.max(self.timing.drift_ms);
            let renewals = &self.quorum.renewals;
            let renewed =
                renewals.lease_free_from(valid_until, node, &self.voters, self.voter_config_ids());
            LeaseLapseProof {
                node,
                unrenewed_since: renewed,
                drift_ms,
                expires: (self.lease_free_from(valid_until, node)).map(|at| at.plus(drift_ms)),
                valid_until,
            }
        };
        let detector = self
            .quorum
            .detector
            .iter()
            .filter(|detector| detector.majority);
        detector
            .flat_map(|it| it.refusal_thresholds.keys().map(move |node| (*node, it)))
            .map(|(node, detector)| lapse(node, detector))
            .collect()
    }

    /// Returns, for each other node, the time at which its last lease ends. The time is proven if a
    /// majority refuses to renew the node's lease. Otherwise it is estimated from this voter's own
    /// promise. The estimate assumes that all voters answered the same heartbeats and will receive
    /// the leader's refusal request in time.
    pub(super) fn peer_lease_expiries(&self, now: Mono) -> Vec<(NodeId, Mono)> {
        let others = self.members.iter().filter(|id| **id != self.me);
        let long_lease_ms = self.long_lease_ms();
        let end = |id: NodeId| {
            // The other voters may already make long promises while this one does not.
            let heard = || self.quorum.last_heartbeat(id, self.quorum.tracking_since);
            let long = long_lease_ms.map_or(Mono(0), |ms| heard().plus(ms));
            let promised = self.quorum.voter.granted_until(id).max(long);
            let unheard = promised.max(now).plus(self.timing.suspect_ms);
            if !self.quorum.refusals.has_any(id) {
                return unheard;
            }
            // On a slow link only an earlier proof exists, which may show a later promise.
            let detector = self.quorum.detector.as_ref();
            let earlier =
                detector.and_then(|it| self.lease_free_from(self.proof_time(now, id, it), id));
            let estimate = unheard.max(earlier.unwrap_or_default());
            self.lease_free_from(now, id).unwrap_or(estimate)
        };
        others.map(|id| (*id, end(*id))).collect()
    }

    /// Returns the time by which a node's lease and stop deadline have both passed. Returns `None`
    /// unless a majority refuses to renew the node's lease.
    fn stop_deadline(&self, now: Mono, id: NodeId) -> Option<Mono> {
        let free = self.lease_free_from(now, id)?;
        let Some(tracker) = self.quorum.peers.get(&id) else {
            return Some(free.plus(self.timing.drift_ms + self.timing.stop_deadline_ms));
        };
        let stopped = free.plus(tracker.stop_duration_ms(&self.timing));
        Some(stopped.max(tracker.first_lease_deadline(&self.timing)))
    }

    /// Returns the next time at which a timeout changes the state of a peer.
    pub(super) fn next_peer_timeout(&self, now: Mono) -> Mono {
        let never = Mono(u64::MAX);
        let Some(detector) = self
            .quorum
            .detector
            .as_ref()
            .filter(|detector| detector.majority)
        else {
            return never;
        };
        let others = self.members.iter().filter(|id| **id != self.me);
        let due = others.filter_map(|&id| match detector.reported.get(&id) {
            Some(PeerState::Expired) => None,
            Some(PeerState::Lost { .. }) => {
                Some(self.stop_deadline(now, id)?.plus(1)).filter(|at| *at > now)
            }
            Some(PeerState::Suspect { .. }) => {
                let lost = self.lost_at(id, detector).plus(1);
                let deadlines = self
                    .peer_short_lease_expiry(id, detector)
                    .into_iter()
                    .chain(self.addresses_end(now, id))
                    .chain([lost]);
                deadlines.filter(|at| *at > now).min()
            }
            // No timer is needed: the state changes only once the voters refuse the peer a lease,
            // and their responses trigger the next step.
            Some(PeerState::Alive { .. }) | None
                if detector.refusal_thresholds.contains_key(&id) =>
            {
                None
            }
            Some(PeerState::Alive { .. }) | None => Some(self.suspect_at(id, detector).plus(1)),
        });
        due.min().unwrap_or(never)
    }
}
