//! The leader's failure detector: decides when a peer is suspect, lost, or past its lease.
//!
//! Suspicion is the leader's own opinion and permits only reversible actions. A loss requires the
//! loss timeout, counted while the leader itself hears a majority, and a majority of voters that do
//! not hear the node either and refuse it a lease.

use super::voter_leases::DetectorState;
use super::*;
use crate::presence::types::{LeaseLapseProof, QuorumHeartbeat};

/// A node that other voters hear and the leader does not can take no commands. This long after
/// the loss timeout it is declared lost without their agreement.
const UNREACHABLE_GRACE_MS: u64 = 15_000;

/// A [`LeaseLapseProof`] stays valid for this long: more than the time between two views.
const LAPSE_VALID_MS: u64 = 250;

fn is_lost(state: PeerState) -> bool {
    matches!(state, PeerState::Lost { .. } | PeerState::Expired)
}

fn is_unresponsive(state: PeerState) -> bool {
    !matches!(state, PeerState::Alive { .. })
}

impl Machine {
    /// Returns the leader's part of a heartbeat: unresponsive nodes to refuse, and fenced
    /// incarnations.
    pub(super) fn leader_heartbeat_fields(&self) -> QuorumHeartbeat {
        let Some(lead) = self.promised.lead.as_ref().filter(|lead| lead.majority) else {
            return QuorumHeartbeat::default();
        };
        let doubted = lead.doubted.iter().map(|(id, ms)| (*id, *ms));
        let (doubts, suspects): (Vec<_>, Vec<_>) = doubted.partition(|(_, ms)| *ms == 0);
        let ears = self.promised.ears.iter();
        QuorumHeartbeat {
            doubts: doubts.into_iter().map(|(id, _)| id).collect(),
            suspects,
            dead: ears
                .filter_map(|(id, ear)| Some((*id, ear.dead?)))
                .collect(),
            ..QuorumHeartbeat::default()
        }
    }

    /// Evaluates all peers while this node is the leader.
    pub(super) fn run_failure_detector(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.leader != Some(self.me) {
            self.promised.lead = None;
            return;
        }
        let mut lead = self.promised.lead.take().unwrap_or_else(|| DetectorState {
            since: now,
            ..DetectorState::default()
        });
        let votes = |id: &NodeId| self.voters.iter().any(|set| set.contains(id));
        lead.followed.retain(|id, _| votes(id));
        let moment = majority_ack_time(&self.voters, &lead.followed, self.me, now);
        // Nodes send heartbeats to voters only, so a leader that is no longer a voter receives
        // none.
        let majority =
            votes(&self.me) && moment.is_some_and(|moment| moment.plus(self.timing.lease_ms) > now);
        if majority != lead.majority {
            lead.majority = majority;
            effects.push(Effect::Majority(majority));
        }
        if majority {
            self.evaluate_peers(now, &mut lead, effects);
        }
        self.promised.lead = Some(lead);
    }

    fn evaluate_peers(&mut self, now: Mono, lead: &mut DetectorState, effects: &mut Vec<Effect>) {
        lead.told.retain(|id, _| self.members.contains(id));
        lead.pledges.retain(|id, _| self.members.contains(id));
        lead.doubted.retain(|id, _| self.members.contains(id));
        lead.startups.retain(|id, _| self.members.contains(id));
        for &id in &self.members {
            let known = lead.told.get(&id).copied();
            let (state, pledge, startup) = if id == self.me {
                let incarnation = self.incarnation;
                let state = match now < self.lets_go_until {
                    true => known,
                    false => Some(PeerState::Alive { incarnation }),
                };
                (state, self.pledge, self.startup)
            } else {
                let verdict = self.evaluate_peer(now, id, lead);
                match self.refusal_threshold_ms(now, id, verdict, lead) {
                    Some(ms) if lead.doubted.insert(id, ms) != Some(ms) => self.ask_at = now,
                    Some(_) => {}
                    None => drop(lead.doubted.remove(&id)),
                }
                let ear = self.promised.ears.get(&id);
                let word = ear.and_then(|ear| ear.said).unwrap_or_default().0;
                (
                    self.confirmed_peer_state(now, id, verdict, known),
                    word.pledge,
                    word.startup,
                )
            };
            if let Some(state) = state.filter(|state| known != Some(*state)) {
                if !is_unresponsive(state) {
                    lead.powered_off.remove(&id);
                    if lead.startups.insert(id, startup).unwrap_or_default() != startup {
                        effects.push(Effect::Startup(id, startup));
                    }
                }
                lead.told.insert(id, state);
                effects.push(Effect::Peer(id, state));
            }
            // A node that joined below cluster level 2 reports its startup information only later.
            let is_alive = matches!(state, Some(PeerState::Alive { .. }));
            if is_alive && lead.startups.insert(id, startup).unwrap_or_default() != startup {
                effects.push(Effect::Startup(id, startup));
            }
            if let Some(pledge) = pledge.filter(|pledge| lead.pledges.get(&id) != Some(pledge)) {
                lead.pledges.insert(id, pledge);
                effects.push(Effect::Pledged(id, pledge));
            }
        }
    }

    /// Recovery relies on the lost node getting no new lease, so a loss is reported only once a
    /// majority refuses the node.
    fn confirmed_peer_state(
        &self,
        now: Mono,
        id: NodeId,
        verdict: Option<PeerState>,
        known: Option<PeerState>,
    ) -> Option<PeerState> {
        let is_refused = || known.is_some_and(is_lost) || self.lease_free_from(now, id).is_some();
        match verdict {
            Some(PeerState::Lost { heard }) if !is_refused() => match self.loss_ms {
                0 => known,
                _ => Some(PeerState::Suspect { heard }),
            },
            verdict => verdict,
        }
    }

    /// Returns whether the voters should refuse a node, as the minimum time for which it must have
    /// been silent to them.
    fn refusal_threshold_ms(
        &self,
        now: Mono,
        id: NodeId,
        verdict: Option<PeerState>,
        lead: &DetectorState,
    ) -> Option<u64> {
        // Heartbeats do not reach all voters at the same moment.
        let agreed = |ms: u64| ms.saturating_sub(2 * self.timing.renew_ms).max(1);
        match verdict? {
            PeerState::Alive { .. } => None,
            PeerState::Suspect { .. } => {
                let lapsed = self
                    .peer_short_lease_expiry(id, lead)
                    .is_some_and(|at| at <= now);
                lapsed.then(|| agreed(self.timing.lease_ms))
            }
            PeerState::Lost { .. } | PeerState::Expired => {
                let is_settled = self.loss_ms == 0
                    || lead.told.get(&id).copied().is_some_and(is_lost)
                    || lead.powered_off.contains(&id)
                    || now > self.lost_at(id, lead).plus(UNREACHABLE_GRACE_MS);
                Some(if is_settled {
                    0
                } else {
                    agreed(self.loss_timeout(id))
                })
            }
        }
    }

    /// When a node that holds addresses under the short lease has been silent for its length.
    fn peer_short_lease_expiry(&self, id: NodeId, lead: &DetectorState) -> Option<Mono> {
        let heard = self.promised.last_heartbeat(id, lead.since);
        let holds = self.promised.short_leases.contains(&id);
        holds.then(|| heard.plus(self.timing.lease_ms))
    }

    /// The leader's own opinion of a peer.
    fn evaluate_peer(&self, now: Mono, id: NodeId, lead: &DetectorState) -> Option<PeerState> {
        let known = lead.told.get(&id).copied();
        let ear = self.promised.ears.get(&id);
        let life = ear.and_then(|ear| ear.heard);
        let patience = self.suspicion_timeout_for(id);
        if let Some((heard, incarnation)) = life
            && (now.since(heard) <= patience || seeded(Bug::NeverSuspect))
        {
            // The previous leader may be frozen and resume its transition. So nothing is planned
            // before all nodes know of this term or have had the time to fall silent.
            let term = ear.map(|ear| ear.term);
            let knows = term >= Some(self.term) || now.since(lead.since) > patience;
            let is_known = matches!(known, Some(PeerState::Alive { .. }));
            return match knows || is_known {
                true => Some(PeerState::Alive { incarnation }),
                false => known,
            };
        }
        if !known.is_some_and(is_unresponsive) && now <= self.suspect_at(id, lead) {
            return known;
        }
        let heard = life.is_some();
        let lost = known.is_some_and(is_lost)
            || lead.powered_off.contains(&id)
            || now > self.lost_at(id, lead);
        if !lost {
            return Some(PeerState::Suspect { heard });
        }
        let stopped = self.stop_deadline(now, id).is_some_and(|at| now > at);
        Some(match stopped || known == Some(PeerState::Expired) {
            true => PeerState::Expired,
            false => PeerState::Lost { heard },
        })
    }

    /// Silence counts from the last heartbeat, or from when this node last had no contact with a
    /// majority, whichever is later.
    fn unresponsive_since(&self, id: NodeId, lead: &DetectorState) -> Mono {
        let heard = self.promised.last_heartbeat(id, lead.since);
        heard.max(self.promised.deaf_until)
    }

    fn suspect_at(&self, id: NodeId, lead: &DetectorState) -> Mono {
        let since = self
            .unresponsive_since(id, lead)
            .max(self.promised.slept_until);
        since.plus(self.suspicion_timeout_for(id))
    }

    fn lost_at(&self, id: NodeId, lead: &DetectorState) -> Mono {
        let lost = self
            .unresponsive_since(id, lead)
            .plus(self.loss_timeout(id));
        lost.max(self.suspect_at(id, lead))
    }

    /// The longer of this node's loss timeout and the peer's, which may have a slower profile.
    fn loss_timeout(&self, id: NodeId) -> u64 {
        if self.loss_ms == 0 || seeded(Bug::SuspectIsLost) {
            return 0;
        }
        let said = self.promised.ears.get(&id).and_then(|ear| ear.said);
        self.loss_ms.max(said.map_or(0, |(word, _)| word.loss_ms))
    }

    /// Returns a peer's suspicion timeout. A daemon that exited on a running machine gets time to
    /// restart.
    fn suspicion_timeout_for(&self, id: NodeId) -> u64 {
        let ear = self.promised.ears.get(&id);
        let suspect_ms = ear.map_or(0, |ear| ear.suspicion_timeout_ms(&self.timing));
        suspect_ms.max(suspicion_timeout_ms(&self.timing, &self.hung_up, id))
    }

    /// Returns the nodes that this voter has seen before and that are now unresponsive.
    pub(super) fn unresponsive_nodes(&self, now: Mono) -> Vec<NodeId> {
        let is_unheard = |id: &NodeId| {
            let heard = self.promised.ears.get(id).and_then(|ear| ear.heard);
            heard.is_some_and(|(at, _)| now.since(at) > self.suspicion_timeout_for(*id))
        };
        self.members.iter().copied().filter(is_unheard).collect()
    }

    fn voter_config_ids(&self) -> (VoterConfigId, VoterConfigId) {
        (self.promised.roll, self.promised.newest_voter_config())
    }

    fn lease_free_from(&self, now: Mono, id: NodeId) -> Option<Mono> {
        let judge = &self.promised.judge;
        judge.lease_free_from(now, id, &self.voters, self.voter_config_ids())
    }

    /// Proofs for the nodes that a majority refuses.
    pub(super) fn lapse_proofs(&self, now: Mono) -> Vec<LeaseLapseProof> {
        let valid_until = now.plus(LAPSE_VALID_MS);
        let lapse = |&node: &NodeId| {
            let said = self.promised.ears.get(&node).and_then(|ear| ear.said);
            let drift_ms = said.map_or(0, |(word, _)| word.drift_ms);
            let drifted = |at: Mono| at.plus(drift_ms.max(self.timing.drift_ms));
            let renewals = &self.promised.renewals;
            let renewed =
                renewals.lease_free_from(valid_until, node, &self.voters, self.voter_config_ids());
            LeaseLapseProof {
                node,
                unrenewed_since: renewed.map(drifted),
                expires: self.lease_free_from(valid_until, node).map(drifted),
                valid_until,
            }
        };
        let lead = self.promised.lead.iter().filter(|lead| lead.majority);
        lead.flat_map(|lead| lead.doubted.keys())
            .map(lapse)
            .collect()
    }

    /// Returns when the last lease of each other node ends. This is proven for a node that a
    /// majority refuses. For the others it is derived from this voter's own promise, since all
    /// voters answered the same heartbeats and learn of a refusal in time.
    pub(super) fn peer_lease_expiries(&self, now: Mono) -> Vec<(NodeId, Mono)> {
        if !self.promises {
            return Vec::new();
        }
        let others = self.members.iter().filter(|id| **id != self.me);
        let end = |id: NodeId| {
            let promised = self.promised.voter.granted_until(id);
            let unheard = promised.max(now).plus(self.timing.suspect_ms);
            self.lease_free_from(now, id).unwrap_or(unheard)
        };
        others.map(|id| (*id, end(*id))).collect()
    }

    /// When a node that a majority refuses is past its lease and its stop deadline.
    fn stop_deadline(&self, now: Mono, id: NodeId) -> Option<Mono> {
        let free = self.lease_free_from(now, id)?;
        let Some(ear) = self.promised.ears.get(&id) else {
            return Some(free.plus(self.timing.drift_ms + self.timing.stop_deadline_ms));
        };
        let stopped = free.plus(ear.stop_duration_ms(&self.timing));
        Some(stopped.max(ear.first_lease_deadline(&self.timing)))
    }

    /// Returns the next time at which a timeout changes the state of a peer.
    pub(super) fn next_peer_timeout(&self, now: Mono) -> Mono {
        let never = Mono(u64::MAX);
        let Some(lead) = self.promised.lead.as_ref().filter(|lead| lead.majority) else {
            return never;
        };
        let others = self.members.iter().filter(|id| **id != self.me);
        let due = others.filter_map(|&id| match lead.told.get(&id) {
            Some(PeerState::Expired) => None,
            Some(PeerState::Lost { .. }) => Some(self.stop_deadline(now, id)?.plus(1)),
            Some(PeerState::Suspect { .. }) => {
                let lost = self.lost_at(id, lead).plus(1);
                let moments = self
                    .peer_short_lease_expiry(id, lead)
                    .into_iter()
                    .chain([lost]);
                moments.filter(|at| *at > now).min()
            }
            // The peer must be refused first, and the voters' responses wake this node.
            Some(PeerState::Alive { .. }) | None if lead.doubted.contains_key(&id) => None,
            Some(PeerState::Alive { .. }) | None => Some(self.suspect_at(id, lead).plus(1)),
        });
        due.min().unwrap_or(never)
    }
}
