//! The state of this node's elections, which `campaign.rs` shares with the connections that carry
//! its vote requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::clock::Mono;
use crate::terms::NodeId;

/// This node's attempts to become leader. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Candidacy(Arc<Mutex<CandidacyState>>);

#[derive(Default)]
pub(super) struct CandidacyState {
    pub(super) campaign: Option<Campaign>,
    /// When this node last began an election or deferred to another candidate. Earlier pre-votes
    /// are void.
    pub(super) superseded_at: Option<Mono>,
    /// When each voter last replied to a pre-vote, whether or not it granted it.
    pub(super) replied_at: BTreeMap<NodeId, Mono>,
}

/// An election that this node has started.
pub(super) struct Campaign {
    pub(super) term: u64,
    /// The openraft instance that runs it.
    pub(super) generation: u64,
    pub(super) pre_voted_at: Mono,
    pub(super) began: Mono,
    /// The vote requests that openraft has sent.
    pub(super) votes: BTreeMap<NodeId, VoteStatus>,
}

/// The state of one vote request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum VoteStatus {
    Pending,
    Granted,
    /// Rejected, or lost with its connection.
    Failed,
}

/// The state of this node's latest election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CampaignPhase {
    /// There is none, or it is decided.
    Over,
    /// The node's own vote is not on disk yet. The disk may hang, so other candidates may proceed.
    SavingVote,
    /// A majority has voted for this node, or still may.
    Collecting,
}

impl Candidacy {
    pub(super) fn state(&self) -> MutexGuard<'_, CandidacyState> {
        self.0.lock().expect("no panic while held")
    }

    pub(super) fn record_vote(&self, term: u64, voter: NodeId, status: VoteStatus) {
        let mut state = self.state();
        let Some(campaign) = &mut state.campaign else {
            return;
        };
        // openraft may know an earlier term than this node has learned from a peer.
        if campaign.votes.is_empty() && status == VoteStatus::Pending {
            campaign.term = term;
        }
        if campaign.term == term {
            campaign.votes.insert(voter, status);
        }
    }

    /// Voids this node's pending pre-votes.
    pub(super) fn supersede(&self) {
        self.state().superseded_at = Some(Mono::now());
    }
}
