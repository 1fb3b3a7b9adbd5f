//! Background tasks of a Raft node: heartbeats and elections, publishing leadership, and the
//! leader's reconciliation of voters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::ServerState;
use tokio::time::{sleep, timeout};

use super::election::{ElectionAction, ElectionInput, ElectionTimers};
use super::handle::{Inner, TRANSFER_TIMEOUT_MS};
use super::learner_pacing::{IDLE_INTERVAL_MS, paced_members, patience_ms};
use super::membership;
use super::network::{Message, Reply, send_request};
use super::type_config::{Metrics, Request, term_of};
use super::types::{ClientWrite, ClusterChange, Error, Leadership, Member, MemberRole};
use crate::cib::config::options;
use crate::clock::{self, Mono};
use crate::terms::{NodeId, Term};

/// Interval at which the leader reconciles voters with members while they differ.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(200);

/// Interval between checks for a stalled disk.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How much longer a leadership transfer waits for an election on slow disks.
const SLOW_ELECTION_MS: u64 = 10_000;

/// Runs heartbeats and elections and publishes leadership, until Raft stops.
pub(super) async fn run(inner: Arc<Inner>) {
    let (mut metrics, mut generation) = (inner.core().metrics(), inner.instances.generation());
    let mut stop = inner.stop.subscribe();
    let seed = u64::from(inner.me.0) ^ inner.client.as_u64_pair().0;
    let mut election = ElectionTimers::new(inner.config.timing, seed);
    let (mut bootstrapping, mut last_campaign) = (false, Mono(0));
    loop {
        let now = Mono::now();
        inner.update_voting_status();
        if let Some(began) = inner.campaign_start()
            && std::mem::replace(&mut last_campaign, began) != began
        {
            election.record_campaign(began);
        }
        let step = if inner.two_node.is_raft_enabled() {
            let mut input = inner.election_input();
            let leader = metrics.borrow().current_leader;
            input.last_contact = inner.extend_leader_contact(leader, input.last_contact);
            election.step(now, input)
        } else {
            // Raft traffic is blocked, so this node neither leads nor votes.
            inner.connections.piggyback.set_following(None);
            ElectionAction::Wait(now.plus(inner.config.timing.heartbeat_ms))
        };
        inner.publish_leadership();
        let wake = match step {
            ElectionAction::Wait(at) => at,
            ElectionAction::Heartbeat(next) => {
                // If Raft has stopped, the metrics check below detects it.
                if !inner.are_heartbeats_piggybacked(now) {
                    let _ = inner.core().trigger().heartbeat().await;
                }
                inner.send_keepalives_while_writing();
                next
            }
            ElectionAction::Elect => {
                inner.campaign(now).await;
                now.plus(inner.config.timing.heartbeat_ms)
            }
            ElectionAction::PreVote => {
                inner.start_pre_vote();
                now.plus(inner.config.timing.heartbeat_ms)
            }
        };
        if !bootstrapping && inner.leadership.borrow().mine && inner.state.borrow().uuid.is_none() {
            bootstrapping = inner.config.identity.founder;
            if bootstrapping {
                tokio::spawn(Arc::clone(&inner).bootstrap());
            }
        }
        let ended = tokio::select! {
            biased;
            changed = metrics.changed() => {
                changed.is_err() || metrics.borrow_and_update().running_state.is_err()
            }
            () = sleep(wake.wait_from(Mono::now())) => false,
            _ = stop.wait_for(|stop| *stop) => {
                inner.stop_leading();
                return;
            }
        };
        if ended {
            inner.stop_leading();
            let Some((core, next)) = inner.instances.wait_for_successor(generation).await else {
                return;
            };
            (metrics, generation) = (core.metrics(), next);
        }
    }
}

/// Stops Raft when a leader's disk write fails after it was reported to openraft as flushed
/// (`log.rs`). openraft sees the error only on its next write, so this task triggers a write.
pub(super) async fn stop_on_disk_failure(inner: Arc<Inner>) {
    let mut stop = inner.stop.subscribe();
    let failed = tokio::select! {
        biased;
        () = inner.log.disk_progress().wait_for_failure() => true,
        _ = stop.wait_for(|stop| *stop) => false,
    };
    if failed {
        // Either write stops Raft when it fails: the append on a leader, the vote on any other
        // node. Errors are ignored because they mean that Raft has already stopped.
        let _ = inner.core().client_write(Request(Vec::new())).await;
        let _ = inner.core().trigger().elect().await;
    }
}

/// Logs once when the disk stalls and once when it recovers. A leader whose disk is much slower
/// than its followers' stops sending (`acks.rs`), so another node takes over.
pub(super) async fn log_disk_stalls(inner: Arc<Inner>) {
    let mut stop = inner.stop.subscribe();
    let max_stall_ms = inner.config.timing.lease_ms;
    let mut hung_ms = 0;
    loop {
        let busy_ms = inner.log.disk_progress().stalled_ms(Mono::now());
        if busy_ms > max_stall_ms && hung_ms == 0 {
            tracing::error!(
                path = %inner.config.dir.display(),
                "a disk write in {} has been stalled for {busy_ms} ms: until it completes, this \
                 node cannot lead or acknowledge log entries; check dmesg",
                inner.config.dir.display()
            );
        } else if busy_ms <= max_stall_ms && hung_ms > 0 {
            tracing::warn!(
                path = %inner.config.dir.display(),
                "the disk of {} has recovered after stalling for at least {hung_ms} ms",
                inner.config.dir.display()
            );
            hung_ms = 0;
        }
        if busy_ms > max_stall_ms {
            hung_ms = busy_ms;
        }
        tokio::select! {
            biased;
            () = clock::next_beat(STALL_CHECK_INTERVAL) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// On the leader, reconciles Raft's voters with the members. On every node, passes member changes
/// to the transport.
pub(super) async fn reconcile_members(inner: Arc<Inner>) {
    let mut state = inner.machine.state();
    let mut leadership = inner.leadership.subscribe();
    let mut stop = inner.stop.subscribe();
    let mut known_members = state.borrow_and_update().members.clone();
    loop {
        let mut busy = false;
        if leadership.borrow_and_update().mine && inner.two_node.is_raft_enabled() {
            let is_responsive = |id| inner.has_acknowledged(id) && inner.has_responded_recently(id);
            let plan =
                membership::plan_step(inner.me, &known_members, &inner.metrics(), is_responsive);
            if !known_members.is_empty()
                && let Some(step) = inner.restrict_during_override(plan)
            {
                busy = true;
                tracing::info!("changing the Raft membership: {step}");
                if step == membership::MembershipStep::HandOver {
                    if let Err(e) = Arc::clone(&inner).step_down(None).await {
                        tracing::warn!(error = %e, "failed to hand over leadership: {e}");
                        // Serve the waiting writes before the next attempt.
                        sleep(RECONCILE_INTERVAL).await;
                    }
                } else if let Err(e) = membership::execute_step(&inner.core(), step).await {
                    tracing::warn!(error = %e, "failed to change the Raft voters; retrying: {e}");
                }
            }
            busy |= inner.has_pending_voter_change(&known_members);
        }
        tokio::select! {
            biased;
            changed = state.changed() => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
            () = sleep(RECONCILE_INTERVAL), if busy => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let members = state.borrow_and_update().members.clone();
        if !Arc::ptr_eq(&members, &known_members) {
            known_members = members;
            inner.transport.members(&known_members);
        }
    }
}

fn is_witness(member: Option<&Member>) -> bool {
    member.is_some_and(|member| member.role == MemberRole::Witness)
}

impl Inner {
    pub(super) fn update_transport_members(&self) {
        let members = self.state.borrow().members.clone();
        if !members.is_empty() {
            self.transport.members(&members);
        }
    }

    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub(super) fn term(&self) -> u64 {
        self.core().metrics().borrow().current_term
    }

    pub(super) fn election_input(&self) -> ElectionInput {
        let metrics = self.metrics();
        let voters: BTreeSet<NodeId> = metrics.membership_config.membership().voter_ids().collect();
        let members = self.state.borrow().members.clone();
        let order = |id: NodeId| (is_witness(members.get(&id)), id);
        let before =
            |id: &&NodeId| order(**id) < order(self.me) && metrics.current_leader != Some(**id);
        ElectionInput {
            leading: metrics.state == ServerState::Leader,
            // A candidate must store its vote.
            voter: voters.contains(&self.me)
                && !self.has_missed_override()
                && !self.store.health().is_retrying(),
            sole_voter: voters.len() == 1,
            rank: voters.iter().filter(before).count() as u64,
            last_contact: match self.log.disk_progress().is_saving_vote() {
                true => Mono::now(),
                false => (self.last_pre_vote_grant(|to| to != self.me))
                    .unwrap_or_default()
                    .max(self.leader_contact()),
            },
            campaign: self.campaign_phase(),
            is_urgent: options::value(&self.state.borrow().cib, "address-lease").is_some(),
            resigned_until: Mono(self.resigned_until.load(Ordering::Relaxed)),
        }
    }

    fn extend_leader_contact(&self, leader: Option<NodeId>, contact: Mono) -> Mono {
        let patience_ms = patience_ms(&self.state.borrow());
        self.lease_contact.extend(leader, contact, patience_ms)
    }

    pub(super) fn record_pre_vote_grant(&self, to: NodeId) {
        *self.last_vote_grant.lock().expect("no panic while held") = Some((to, Mono::now()));
    }

    /// Returns the time at which this node last granted a pre-vote, provided that the predicate
    /// `to` accepts the recipient of that pre-vote.
    pub(super) fn last_pre_vote_grant(&self, to: impl Fn(NodeId) -> bool) -> Option<Mono> {
        let last_grant = *self.last_vote_grant.lock().expect("no panic while held");
        last_grant.filter(|(id, _)| to(*id)).map(|(_, at)| at)
    }

    /// Returns when a majority last acknowledged this node, if it is the leader.
    pub(super) fn majority_ack_time(&self) -> Option<Mono> {
        self.majority_ack_time_in(&self.metrics())
    }

    /// Returns a copy of the metrics rather than a borrow, because a second borrow of a watch
    /// channel deadlocks if a writer is waiting for the first.
    pub(super) fn metrics(&self) -> Metrics {
        self.core().metrics().borrow().clone()
    }

    fn majority_ack_time_in(&self, metrics: &Metrics) -> Option<Mono> {
        if metrics.state != ServerState::Leader {
            return None;
        }
        let joint = metrics.membership_config.membership().get_joint_config();
        self.acks
            .majority_ack_time(self.me, metrics.current_term, joint, Mono::now())
    }

    /// Publishes leadership to the rest of the daemon. This node counts as leader only once a
    /// majority has accepted an entry of its term, which ensures that all earlier committed entries
    /// are applied locally. It stops counting as leader when a majority no longer responds.
    fn publish_leadership(&self) {
        let metrics = self.metrics();
        let is_leading = metrics.state == ServerState::Leader
            && !self.has_resigned()
            && !self.store.health().is_retrying();
        let joint = metrics.membership_config.membership().get_joint_config();
        self.acks
            .set_leading(is_leading.then(|| (self.me, joint.clone())));
        let may_lead = is_leading
            && self.two_node.is_raft_enabled()
            && self.connections.disqualifying_stall_ms().is_none();
        let led_term = may_lead.then_some(Term(metrics.current_term));
        self.connections
            .piggyback
            .set_leading(led_term, Mono::now());
        if is_leading {
            self.connections.paced.update(&self.state.borrow(), joint);
        }
        let is_overdue = self.is_leader_overdue(&metrics);
        let (term, leader) = match self.reported_leader(metrics.current_term) {
            Some((term, leader)) => (term, Some(leader)),
            None => (Term(metrics.current_term), metrics.current_leader),
        };
        let leader = leader.filter(|_| self.has_current_level());
        let now = Leadership {
            term,
            leader: leader
                .filter(|id| *id != super::override_marker::NO_MEMBER)
                .filter(|id| (*id == self.me || !is_overdue) && self.two_node.is_raft_enabled()),
            mine: leader == Some(self.me)
                && self.two_node.is_raft_enabled()
                && self.is_established_leader(&metrics),
        };
        self.leadership.send_if_modified(|old| {
            let changed = *old != now;
            *old = now;
            changed
        });
    }

    fn are_heartbeats_piggybacked(&self, now: Mono) -> bool {
        let metrics = self.metrics();
        let nodes = metrics.membership_config.nodes().map(|(id, _)| *id);
        (nodes.filter(|id| *id != self.me)).all(|id| self.connections.piggyback.covers(id, now))
    }

    /// openraft sends nothing while it waits for this leader's disk, as it does for a change of
    /// voters.
    fn send_keepalives_while_writing(&self) {
        let stalled_ms = self.log.disk_progress().stalled_ms(Mono::now());
        if stalled_ms < self.config.timing.heartbeat_ms / 3
            || !self.acks.is_leading()
            || self.connections.disqualifying_stall_ms().is_some()
        {
            return;
        }
        let metrics = self.metrics();
        if metrics.state != ServerState::Leader {
            return;
        }
        let voters = metrics.membership_config.membership().voter_ids();
        for id in voters.filter(|id| *id != self.me) {
            self.connections.send_keepalive(id, metrics.vote);
        }
    }

    fn stop_leading(&self) {
        self.acks.set_leading(None);
        self.connections.piggyback.set_leading(None, Mono::now());
        self.connections.piggyback.set_following(None);
        self.leadership.send_modify(|now| now.mine = false);
    }

    /// Returns whether no leader has been heard for much longer than the election timeout.
    fn is_leader_overdue(&self, metrics: &Metrics) -> bool {
        let timing = self.config.timing;
        let last_contact = self.leader_contact();
        let voters = metrics.membership_config.membership().voter_ids().count() as u64;
        let is_paced = paced_members(&self.state.borrow()).any(|id| id == self.me);
        let last_contact = match is_paced {
            true => last_contact.plus(IDLE_INTERVAL_MS + patience_ms(&self.state.borrow())),
            false => self.extend_leader_contact(metrics.current_leader, last_contact),
        };
        Mono::now().since(last_contact) > timing.election_ms + (voters + 2) * timing.stagger_ms
    }

    pub(super) fn is_established_leader(&self, metrics: &Metrics) -> bool {
        let own_term = metrics.last_applied.as_ref().map(term_of) == Some(metrics.current_term);
        let timing = self.config.timing;
        let ack_timeout_ms =
            timing.lease_ms + 2 * timing.election_ms + patience_ms(&self.state.borrow());
        let joint = metrics.membership_config.membership().get_joint_config();
        let leader = (self.me, metrics.current_term);
        metrics.state == ServerState::Leader
            && metrics.current_leader == Some(self.me)
            && metrics.running_state.is_ok()
            && own_term
            && self
                .acks
                .has_majority(leader, joint, Mono::now(), ack_timeout_ms)
            && !self.has_resigned()
    }

    /// Whether this node is transferring its leadership. It then serves no writes or read barriers:
    /// they would renew the leader lease, whose end the successor waits for.
    pub(super) fn has_resigned(&self) -> bool {
        Mono::now() < Mono(self.resigned_until.load(Ordering::Relaxed))
    }

    /// Returns whether the voting members differ from Raft's current voters.
    fn has_pending_voter_change(
        &self,
        members: &std::collections::BTreeMap<NodeId, Member>,
    ) -> bool {
        let metrics = self.metrics();
        let voters: BTreeSet<NodeId> = metrics.membership_config.membership().voter_ids().collect();
        let wanted = members.values().filter(|member| member.role.votes());
        wanted.map(|member| member.id).collect::<BTreeSet<_>>() != voters
    }

    pub(super) async fn step_down(self: Arc<Self>, to: Option<NodeId>) -> Result<(), Error> {
        let metrics = self.metrics();
        if metrics.state != ServerState::Leader {
            return Err(Error::Refused(format!(
                "node {} is not the leader",
                self.me
            )));
        }
        let to = match to {
            Some(to) => to,
            None => self
                .successor(&metrics)
                .ok_or_else(|| Error::Refused("there is no other voter to hand over to".into()))?,
        };
        let began = Mono::now();
        let resigned = began.plus(TRANSFER_TIMEOUT_MS);
        self.resigned_until.store(resigned.0, Ordering::Relaxed);
        self.publish_leadership();
        let reply = send_request(
            self.transport.as_ref(),
            to,
            &Message::TransferLeadership,
            &[],
        )
        .await;
        if !matches!(reply, Ok(Reply::TransferAccepted)) {
            self.resigned_until.store(0, Ordering::Relaxed);
            return Err(Error::Refused(format!("node {to} is not responding")));
        }
        let (term, mut metrics) = (metrics.current_term, self.core().metrics());
        let mut elected = None;
        for limit_ms in [TRANSFER_TIMEOUT_MS, SLOW_ELECTION_MS] {
            // This node may win that election itself.
            let wait = metrics.wait_for(|now| {
                (now.current_leader).is_some_and(|id| id != self.me || now.current_term > term)
            });
            if let Ok(Ok(now)) = timeout(Duration::from_millis(limit_ms), wait).await {
                elected = now.current_leader;
            }
            // Wait longer only for an election that has begun.
            if elected.is_some() || self.log.highest_term().load(Ordering::SeqCst) <= term {
                break;
            }
        }
        self.resigned_until.store(0, Ordering::Relaxed);
        if elected.is_some_and(|id| id != self.me) {
            Ok(())
        } else {
            Err(Error::Refused(format!(
                "node {to} did not take over within {} ms",
                Mono::now().since(began)
            )))
        }
    }

    /// Whether a node has acknowledged a recent message of this leader.
    fn has_acknowledged(&self, id: NodeId) -> bool {
        let since = Mono::now().minus(self.config.timing.lease_ms);
        self.acks.has_processed_since(id, since)
    }

    /// Returns the best voter to hand over to: one that responds, is not being demoted or removed,
    /// is up to date, and is no witness.
    fn successor(&self, metrics: &Metrics) -> Option<NodeId> {
        let replication = metrics.replication.as_ref()?;
        let voters = metrics.membership_config.membership().get_joint_config();
        let members = self.state.borrow().members.clone();
        let others = voters.last()?.iter().copied().filter(|id| *id != self.me);
        others.max_by_key(|id| {
            let responds = self.has_acknowledged(*id);
            let stays = members.get(id).is_some_and(|member| member.role.votes());
            let matched = replication.get(id).copied().flatten();
            (
                responds,
                stays,
                matched.map(|at| at.index),
                !is_witness(members.get(id)),
            )
        })
    }

    /// Bootstraps a new cluster with its first write.
    async fn bootstrap(self: Arc<Self>) {
        let config = &self.config;
        let change = ClusterChange::Found {
            name: config.cluster_name.clone(),
            uuid: config.identity.cluster,
            member: Member {
                id: self.me,
                name: config.name.clone(),
                addresses: config.addresses.clone(),
                role: MemberRole::Voter,
                key: config.key.clone(),
            },
            now_s: clock::wall_s(),
        };
        let (client, seq) = self.next_write_id();
        let write = ClientWrite::cluster(client, seq, change);
        let _ = self.submit(write, 0).await;
    }
}
