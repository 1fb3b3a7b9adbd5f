//! Pre-votes and elections on slow disks and links. A reply counts however late it arrives, as long
//! as nothing has superseded its request.
//!
//! An election takes two disk writes in sequence, and the next one would void it. A candidate
//! therefore starts none, and supports none, while it can still win. It repeats its pre-vote
//! meanwhile, which holds back the other voters' timers as a leader's heartbeat does.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::ServerState;
use tokio::time::{sleep, timeout};

use super::candidacy::{Campaign, CampaignPhase, VoteStatus};
use super::election::{overrides_earlier_grants, should_grant_pre_vote};
use super::handle::Inner;
use super::network::{Message, PreVoteRequest, Reply, send_request};
use super::type_config::{LogId, term_of};
use super::wake_order::spawn_in_order;
use crate::clock::Mono;
use crate::link::LATE_REPLY_TIMEOUT;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// Time after which a candidate gives up an election that is still undecided.
const CAMPAIGN_TIMEOUT_MS: u64 = 20_000;
/// Number of pre-votes after a leadership transfer, while the voters' leases run out.
const TRANSFER_PRE_VOTES: u64 = 10;

fn is_majority(joint: &[BTreeSet<NodeId>], is_for: impl Fn(&NodeId) -> bool) -> bool {
    (joint.iter()).all(|voters| voters.iter().filter(|id| is_for(id)).count() > voters.len() / 2)
}

impl Inner {
    pub(super) fn campaign_phase(&self) -> CampaignPhase {
        let metrics = self.metrics();
        let state = &mut *self.connections.candidacy.state();
        state.campaign.take_if(|campaign| {
            metrics.state == ServerState::Leader
                || self.leader_contact() > campaign.began
                || self.log.highest_term().load(Ordering::SeqCst) > campaign.term
                || self.instances.generation() != campaign.generation
                || Mono::now().since(campaign.began) > CAMPAIGN_TIMEOUT_MS
        });
        let Some(campaign) = &state.campaign else {
            return CampaignPhase::Over;
        };
        // A voter that has not even replied to a pre-vote is probably down, and is not awaited.
        let may_vote = |id: &NodeId| match campaign.votes.get(id) {
            _ if *id == self.me => true,
            Some(VoteStatus::Granted) => true,
            Some(VoteStatus::Failed) => false,
            Some(VoteStatus::Pending) | None => {
                state.replied_at.get(id) >= Some(&campaign.pre_voted_at)
            }
        };
        let joint = metrics.membership_config.membership().get_joint_config();
        let is_saving = campaign.votes.is_empty() || self.log.disk_progress().is_saving_vote();
        match (is_saving, is_majority(joint, may_vote)) {
            (true, _) => CampaignPhase::SavingVote,
            (false, true) => CampaignPhase::Collecting,
            (false, false) => CampaignPhase::Over,
        }
    }

    /// Returns the start of this node's latest election, unless it is superseded.
    pub(super) fn campaign_start(&self) -> Option<Mono> {
        let state = self.connections.candidacy.state();
        state.campaign.as_ref().map(|it| it.began)
    }

    /// Starts an election, after a pre-vote that began at `pre_voted_at`.
    pub(super) async fn campaign(&self, pre_voted_at: Mono) {
        tracing::info!(node = %self.me, "this node is starting an election");
        self.record_pre_vote_grant(self.me);
        self.connections.candidacy.supersede();
        self.connections.candidacy.state().campaign = Some(Campaign {
            term: self.log.highest_term().load(Ordering::SeqCst) + 1,
            generation: self.instances.generation(),
            pre_voted_at,
            began: Mono::now(),
            votes: BTreeMap::new(),
        });
        if let Err(e) = self.core().trigger().elect().await {
            tracing::warn!(error = %e, "failed to start an election: {e}");
        }
    }

    /// Runs a pre-vote in the background, and starts an election if it succeeds.
    pub(super) fn start_pre_vote(self: &Arc<Self>) {
        let (inner, began) = (Arc::clone(self), Mono::now());
        let is_repeat = self.campaign_phase() != CampaignPhase::Over;
        spawn_in_order(async move {
            let mut replies = inner.request_pre_votes();
            let mut granted_by = BTreeSet::from([inner.me]);
            let joint = inner.metrics().membership_config;
            let joint = joint.membership().get_joint_config();
            // The replies after the majority's show which voters are worth waiting for.
            let mut is_decided = is_repeat;
            while let Some(reply) = replies.next().await {
                granted_by.extend(reply);
                if !is_decided && is_majority(joint, |id| granted_by.contains(id)) {
                    is_decided = true;
                    if inner.is_pre_vote_current(began) {
                        inner.campaign(began).await;
                    }
                }
            }
            if !is_decided {
                tracing::debug!(
                    node = %inner.me,
                    "pre-vote for node {} got no majority; granted by {granted_by:?}",
                    inner.me
                );
            }
        });
    }

    /// Returns whether nothing has happened since `began` that makes an election needless.
    fn is_pre_vote_current(&self, began: Mono) -> bool {
        let superseded_at = self.connections.candidacy.state().superseded_at;
        superseded_at < Some(began)
            && !self.has_missed_override()
            && self.leader_contact() < began
            && !self.log.disk_progress().is_saving_vote()
            && self.campaign_phase() == CampaignPhase::Over
            && !*self.stop.borrow()
    }

    /// Returns the voters that grant a pre-vote within this time.
    pub(super) async fn collect_pre_votes(&self, time: Duration) -> BTreeSet<NodeId> {
        let replies = self
            .request_pre_votes()
            .take_until(sleep(time))
            .collect::<Vec<_>>();
        tokio::join!(replies, sleep(time))
            .0
            .into_iter()
            .flatten()
            .collect()
    }

    /// Sends a pre-vote request to each other voter. Each future yields its voter if it grants.
    fn request_pre_votes(&self) -> FuturesUnordered<impl Future<Output = Option<NodeId>>> {
        let metrics = self.metrics();
        let request = PreVoteRequest {
            term: metrics.current_term,
            last: self.log.last(),
        };
        let voters = metrics.membership_config.membership().voter_ids();
        let request_from = |id: NodeId| {
            let message = Message::PreVote(request.clone());
            async move {
                let reply = send_request(self.transport.as_ref(), id, &message, &[]);
                let Ok(Ok(Reply::PreVote(is_granted))) = timeout(LATE_REPLY_TIMEOUT, reply).await
                else {
                    return None;
                };
                let mut state = self.connections.candidacy.state();
                state.replied_at.insert(id, Mono::now());
                is_granted.then_some(id)
            }
        };
        voters
            .filter(|id| *id != self.me)
            .map(request_from)
            .collect()
    }

    pub(super) fn handle_pre_vote(&self, from: NodeId, request: &PreVoteRequest) -> bool {
        let position = |id: LogId| (term_of(&id), id.index);
        let candidate_log = request.last.map_or((0, 0), position);
        let own_log = self.log.last().map_or((0, 0), position);
        let (timing, now) = (self.config.timing, Mono::now());
        let mut last_grant = self.last_pre_vote_grant(|to| to != from);
        let mut input = self.election_input();
        // `last_grant` covers the grants to other candidates.
        input.last_contact = match self.log.disk_progress().is_saving_vote() {
            true => now,
            false => self.leader_contact(),
        };
        let earlier = *self.last_vote_grant.lock().expect("no panic while held");
        let earlier = (earlier.map_or(from, |(grantee, _)| grantee), own_log);
        let leaderless_ms = now.since(input.last_contact);
        if overrides_earlier_grants(&timing, leaderless_ms, (from, candidate_log), earlier) {
            last_grant = self.last_pre_vote_grant(|to| to == self.me);
        }
        let granted = should_grant_pre_vote(
            &timing,
            now,
            input,
            self.majority_ack_time(),
            last_grant,
            candidate_log,
            own_log,
        ) || seeded(Bug::VoteWithinLease);
        if granted {
            self.record_pre_vote_grant(from);
            // On a slow link the requests of two candidates cross, and each grants the other's.
            if (candidate_log, Reverse(from)) > (own_log, Reverse(self.me)) {
                self.connections.candidacy.supersede();
            }
        }
        granted
    }

    /// Handles a leadership transfer to this node. The old leader has stopped sending heartbeats.
    pub(super) async fn accept_leadership_transfer(self: Arc<Self>) {
        let timing = self.config.timing;
        let lease_end = || self.leader_contact().plus(timing.lease_ms + 10);
        // No node votes for another candidate before the old leader's lease expires.
        sleep(lease_end().wait_from(Mono::now())).await;
        for _ in 0..TRANSFER_PRE_VOTES {
            if self.metrics().state == ServerState::Leader {
                return;
            }
            if lease_end() <= Mono::now() {
                self.start_pre_vote();
            }
            sleep(Duration::from_millis(timing.heartbeat_ms / 2)).await;
        }
    }
}
