//! A model of Raft with the properties that the daemon relies on. Each term has at most one leader,
//! which is elected by a majority of voters whose logs are not newer than its own. Entries commit
//! once a majority has persisted them. A voter that recently heard from its leader votes for no
//! other candidate. A voter raises its term before it sends a vote response.
//!
//! Membership changes are single-step, and take effect as soon as the entry is in the log.
//! Limitation: this is not openraft, and it has no joint consensus. In the openraft release that we
//! use, the clock and random numbers cannot be replaced without replacing the runtime. The
//! simulation checks everything built on top of Raft.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::cib::Command;
use crate::raft::{Leadership, Timing, two_node};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, Term};

/// A write, identified by its client and sequence number.
#[derive(Debug, Clone)]
pub(super) struct Write {
    pub(super) client: u64,
    pub(super) seq: u64,
    /// If set, the write is valid only in this term.
    pub(super) term: Option<u64>,
    pub(super) command: Command,
}

/// One entry of the log; a leader begins its term with an empty one.
#[derive(Debug, Clone, Default)]
pub(super) struct Entry {
    pub(super) term: u64,
    pub(super) write: Option<Write>,
    /// The voter set from this entry on.
    voters: Option<Vec<NodeId>>,
    /// Whether a node wrote this entry to make itself the sole voter. The node writes it to its own
    /// disk, without a quorum.
    is_alone: bool,
}

impl Entry {
    pub(super) fn write(write: Write) -> Self {
        Self {
            write: Some(write),
            ..Self::default()
        }
    }

    pub(super) fn voters(voters: Vec<NodeId>) -> Self {
        Self {
            voters: Some(voters),
            ..Self::default()
        }
    }
}

/// A Raft message.
#[derive(Debug, Clone)]
pub(super) enum Msg {
    Vote {
        term: u64,
        last: (u64, usize),
    },
    Voted {
        term: u64,
        granted: bool,
    },
    Append {
        term: u64,
        prev: (u64, usize),
        entries: Vec<Arc<Entry>>,
        commit: usize,
    },
    Appended {
        term: u64,
        matched: Option<usize>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Follower,
    Candidate,
    Leader,
}

/// The Raft state of one node.
#[derive(Debug)]
pub(super) struct Raft {
    me: NodeId,
    /// The initial voter set.
    initial_voters: Vec<NodeId>,
    /// The voter set from the newest membership entry, whether or not that entry is committed.
    /// `voters_at` is the log length up to and including that entry.
    voters: Vec<NodeId>,
    voters_at: usize,
    /// Whether all messages and elections are blocked. Set in two-node mode while it is unknown
    /// which node is dead.
    pub(super) is_disabled: bool,
    /// Voters and learners.
    members: Vec<NodeId>,
    timing: Timing,
    pub(super) term: u64,
    voted: Option<NodeId>,
    pub(super) log: Vec<Arc<Entry>>,
    /// Number of persisted entries. A completed disk write is ignored if it was started in an
    /// earlier `generation`.
    synced: usize,
    pub(super) generation: u64,
    pub(super) commit: usize,
    /// The persisted commit index, as of the last disk write.
    persisted_commit: usize,
    role: Role,
    leader: Option<NodeId>,
    votes: BTreeSet<NodeId>,
    next: BTreeMap<NodeId, usize>,
    matched: BTreeMap<NodeId, usize>,
    /// The log length up to and including the first entry of this leader's term.
    term_start: usize,
    heard_at: u64,
    elect_at: u64,
    heartbeat_at: u64,
    /// A pending acknowledgement: the leader to send it to, and the log length that must be
    /// persisted first.
    pending_ack: Option<(NodeId, usize)>,
    /// Whether a proposal is waiting to be sent.
    flush_pending: bool,
}

/// An output of a step.
#[derive(Debug)]
pub(super) enum RaftOutput {
    Send(NodeId, Msg),
    /// Persist the log up to this length.
    Sync(usize),
    /// An entry was proposed: schedule a flush.
    ScheduleFlush,
}

impl Msg {
    /// Returns the message's term.
    pub(super) fn term(&self) -> u64 {
        match self {
            Msg::Vote { term, .. }
            | Msg::Voted { term, .. }
            | Msg::Append { term, .. }
            | Msg::Appended { term, .. } => *term,
        }
    }
}

impl Raft {
    pub(super) fn new(me: NodeId, voters: Vec<NodeId>, members: Vec<NodeId>) -> Self {
        Self {
            me,
            initial_voters: voters.clone(),
            voters,
            voters_at: 0,
            is_disabled: false,
            members,
            timing: Timing::default(),
            term: 0,
            voted: None,
            log: Vec::new(),
            synced: 0,
            generation: 0,
            commit: 0,
            persisted_commit: 0,
            role: Role::Follower,
            leader: None,
            votes: BTreeSet::new(),
            next: BTreeMap::new(),
            matched: BTreeMap::new(),
            term_start: 0,
            heard_at: 0,
            elect_at: 0,
            heartbeat_at: 0,
            pending_ack: None,
            flush_pending: false,
        }
    }

    /// Restores the state that a new daemon finds on disk. A power loss discards unsynced entries.
    pub(super) fn restart(&mut self, now: u64, jitter: u64, power_lost: bool) {
        if power_lost {
            self.truncate(self.synced);
            if seeded(Bug::ForgetVote) {
                self.voted = None;
                self.term = self.log.last().map_or(0, |e| e.term);
            }
        } else {
            // The entries are in the page cache, and the store syncs them before it responds.
            self.synced = self.log.len();
        }
        self.commit = self.persisted_commit.min(self.log.len());
        self.reset_to_follower(now, jitter);
    }

    /// Resets to a follower without a leader, and invalidates disk writes in flight.
    fn reset_to_follower(&mut self, now: u64, jitter: u64) {
        self.generation += 1;
        self.role = Role::Follower;
        self.leader = None;
        self.pending_ack = None;
        self.flush_pending = false;
        self.heard_at = now;
        self.reset_election_timer(now, jitter);
    }

    /// Appends an entry that makes this node the sole voter, and moves to a previously unused term
    /// in the same atomic step.
    pub(super) fn become_sole_voter(&mut self, now: u64, jitter: u64, peer_term: u64) {
        self.term = two_node::next_term(self.term, peer_term);
        self.voted = Some(self.me);
        let entry = Entry {
            term: self.term,
            is_alone: true,
            ..Entry::voters(vec![self.me])
        };
        self.push(Arc::new(entry));
        self.synced = self.log.len();
        self.reset_to_follower(now, jitter);
    }

    fn push(&mut self, entry: Arc<Entry>) {
        if let Some(voters) = &entry.voters {
            self.voters.clone_from(voters);
            self.voters_at = self.log.len() + 1;
        }
        self.log.push(entry);
    }

    fn truncate(&mut self, at: usize) {
        self.log.truncate(at);
        if self.voters_at > at {
            (self.voters, self.voters_at) = self.voters_in(at);
        }
    }

    /// Returns the voter set according to the first `upto` entries, and its log position.
    fn voters_in(&self, upto: usize) -> (Vec<NodeId>, usize) {
        let position = self.log[..upto].iter().rposition(|e| e.voters.is_some());
        let voters = position.and_then(|at| Some((self.log[at].voters.clone()?, at + 1)));
        voters.unwrap_or_else(|| (self.initial_voters.clone(), 0))
    }

    pub(super) fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// Returns the term and position of the current membership entry.
    pub(super) fn voters_since(&self) -> (u64, usize) {
        match self.voters_at.checked_sub(1) {
            Some(at) => (self.log[at].term, self.voters_at),
            None => (0, 0),
        }
    }

    /// Whether this leader may change the voter set: the previous change and an entry of its own
    /// term must be committed.
    pub(super) fn can_change_voters(&self, voters: &[NodeId]) -> bool {
        self.leadership().mine && self.commit >= self.voters_at && self.voters != voters
    }

    pub(super) fn voters_are_on_disk(&self) -> bool {
        self.voters_at <= self.synced
    }

    /// Returns the persisted voter set.
    pub(super) fn voters_on_disk(&self) -> Vec<NodeId> {
        self.voters_in(self.synced.min(self.log.len())).0
    }

    /// Describes the state, for debugging a violation.
    pub(super) fn describe(&self) -> String {
        format!(
            "{:?} of term {}, disabled: {}, last log ID {:?} with {} entries on disk and {} \
             committed, voters {:?} since entry {:?}, next election at {}",
            self.role,
            self.term,
            self.is_disabled,
            self.last_log_id(),
            self.synced,
            self.commit,
            self.voters,
            self.voters_since(),
            self.elect_at
        )
    }

    /// Returns the leader's match index for another node.
    pub(super) fn match_index(&self, node: NodeId) -> Option<usize> {
        self.matched.get(&node).copied()
    }

    pub(super) fn leadership(&self) -> Leadership {
        Leadership {
            term: Term(self.term),
            leader: self.leader.filter(|_| !self.is_disabled),
            mine: !self.is_disabled && self.role == Role::Leader && self.commit >= self.term_start,
        }
    }

    /// Returns the next timer expiry.
    pub(super) fn next_wake(&self) -> u64 {
        match self.role {
            Role::Leader => self.heartbeat_at,
            _ => self.elect_at,
        }
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns this node's term if it considers itself the leader.
    pub(super) fn leader_term(&self) -> Option<u64> {
        (self.role == Role::Leader && !self.is_disabled).then_some(self.term)
    }

    fn reset_election_timer(&mut self, now: u64, jitter: u64) {
        let stagger = self.timing.stagger_ms * u64::from(self.me.0 - 1);
        self.elect_at = match self.can_campaign() {
            true => now + self.timing.election_ms + stagger + jitter,
            false => u64::MAX,
        };
    }

    fn last_log_id(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |e| e.term), self.log.len())
    }

    fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    fn update_term(&mut self, term: u64) {
        if term > self.term {
            self.term = term;
            self.voted = None;
            self.role = Role::Follower;
            self.leader = None;
        }
    }

    pub(super) fn tick(&mut self, now: u64, jitter: u64, out: &mut Vec<RaftOutput>) {
        if self.is_disabled {
            return;
        }
        if self.role == Role::Leader {
            if now >= self.heartbeat_at {
                self.broadcast_append(now, out);
            }
        } else if now >= self.elect_at && !self.can_campaign() {
            self.reset_election_timer(now, jitter);
        } else if now >= self.elect_at {
            self.update_term(self.term + 1);
            self.role = Role::Candidate;
            self.voted = Some(self.me);
            self.votes = BTreeSet::from([self.me]);
            self.reset_election_timer(now, jitter);
            let (term, last) = (self.term, self.last_log_id());
            let me = self.me;
            for to in self.voters.iter().copied().filter(|v| *v != me) {
                out.push(RaftOutput::Send(to, Msg::Vote { term, last }));
            }
            self.lead_if_elected(out);
        }
    }

    /// Whether this node may stand for election. As in openraft, non-voters may not. The exception
    /// is a node that has appended its own removal but has not seen it commit. Without joint
    /// consensus, that node may be the only one with the newest log, so it must be able to win an
    /// election.
    fn can_campaign(&self) -> bool {
        let membership = self.voters_at.checked_sub(1).map(|at| &self.log[at]);
        let is_needed =
            self.commit < self.voters_at && membership.is_some_and(|entry| !entry.is_alone);
        is_needed || self.voters.contains(&self.me)
    }

    fn lead_if_elected(&mut self, out: &mut Vec<RaftOutput>) {
        let votes = self.votes.iter().filter(|v| self.voters.contains(v));
        if votes.count() < self.majority() {
            return;
        }
        self.role = Role::Leader;
        self.leader = Some(self.me);
        self.next = self.peers().iter().map(|v| (*v, self.log.len())).collect();
        self.matched = BTreeMap::from([(self.me, self.synced)]);
        self.term_start = self.log.len() + 1;
        self.propose(Entry::default(), out);
    }

    fn peers(&self) -> Vec<NodeId> {
        self.members
            .iter()
            .copied()
            .filter(|v| *v != self.me)
            .collect()
    }

    fn broadcast_append(&mut self, now: u64, out: &mut Vec<RaftOutput>) {
        self.heartbeat_at = now + self.timing.heartbeat_ms;
        for to in self.peers() {
            let from = self.next.get(&to).copied().unwrap_or(0).min(self.log.len());
            let prev = (from.checked_sub(1).map_or(0, |i| self.log[i].term), from);
            let entries = self.log[from..].to_vec();
            let msg = Msg::Append {
                term: self.term,
                prev,
                entries,
                commit: self.commit,
            };
            out.push(RaftOutput::Send(to, msg));
        }
    }

    /// Appends an entry if this node is the leader.
    pub(super) fn propose(&mut self, entry: Entry, out: &mut Vec<RaftOutput>) -> bool {
        if self.role != Role::Leader || self.is_disabled {
            return false;
        }
        let term = self.term;
        self.push(Arc::new(Entry { term, ..entry }));
        // Concurrent proposals are sent in one batch.
        if !std::mem::replace(&mut self.flush_pending, true) {
            out.push(RaftOutput::ScheduleFlush);
        }
        true
    }

    /// Persists and sends the pending proposals.
    pub(super) fn flush(&mut self, now: u64, out: &mut Vec<RaftOutput>) {
        self.flush_pending = false;
        if self.role == Role::Leader && !self.is_disabled {
            out.push(RaftOutput::Sync(self.log.len()));
            self.broadcast_append(now, out);
        }
    }

    /// Handles a completed disk write, which also persisted the commit index `committed`.
    pub(super) fn on_synced(
        &mut self,
        generation: u64,
        (upto, committed): (usize, usize),
        out: &mut Vec<RaftOutput>,
    ) {
        if generation != self.generation {
            return;
        }
        self.persisted_commit = self.persisted_commit.max(committed);
        self.synced = self.synced.max(upto.min(self.log.len()));
        if self.role == Role::Leader {
            self.matched.insert(self.me, self.synced);
            self.advance_commit();
        }
        if let Some((to, upto)) = self.pending_ack.filter(|(_, upto)| *upto <= self.synced) {
            self.pending_ack = None;
            out.push(RaftOutput::Send(
                to,
                Msg::Appended {
                    term: self.term,
                    matched: Some(upto),
                },
            ));
        }
    }

    fn advance_commit(&mut self) {
        let need = if seeded(Bug::CommitAlone) {
            1
        } else {
            self.majority()
        };
        for upto in (self.commit + 1..=self.log.len()).rev() {
            let has = |v: &&NodeId| self.matched.get(v).is_some_and(|m| *m >= upto);
            let have = self.voters.iter().filter(has).count();
            if have >= need && self.log[upto - 1].term == self.term {
                self.commit = upto;
                return;
            }
        }
    }

    pub(super) fn step(
        &mut self,
        now: u64,
        jitter: u64,
        from: NodeId,
        msg: Msg,
        out: &mut Vec<RaftOutput>,
    ) {
        match msg {
            Msg::Vote { term, last } => {
                // A voter that recently heard from its leader ignores vote requests and does not
                // adopt their term.
                let bound = self.role == Role::Leader
                    || self.leader.is_some() && now < self.heard_at + self.timing.lease_ms;
                if bound && !seeded(Bug::VoteWithinLease) {
                    return;
                }
                self.update_term(term);
                let newer = last >= self.last_log_id() || seeded(Bug::VoteForShortLog);
                let granted = term == self.term
                    && newer
                    && (self.voted.is_none_or(|v| v == from) || seeded(Bug::VoteTwice));
                if granted {
                    self.voted = Some(from);
                    self.reset_election_timer(now, jitter);
                }
                out.push(RaftOutput::Send(
                    from,
                    Msg::Voted {
                        term: self.term,
                        granted,
                    },
                ));
            }
            Msg::Voted { term, granted } => {
                self.update_term(term);
                if term == self.term && granted && self.role == Role::Candidate {
                    self.votes.insert(from);
                    self.lead_if_elected(out);
                }
            }
            Msg::Append {
                term,
                prev,
                entries,
                commit,
            } => {
                if term < self.term && !seeded(Bug::HearOldLeader) {
                    let response = Msg::Appended {
                        term: self.term,
                        matched: None,
                    };
                    out.push(RaftOutput::Send(from, response));
                    return;
                }
                self.update_term(term);
                self.role = Role::Follower;
                self.leader = Some(from);
                self.heard_at = now;
                self.reset_election_timer(now, jitter);
                let fits =
                    prev.1 == 0 || self.log.get(prev.1 - 1).is_some_and(|e| e.term == prev.0);
                if !fits {
                    out.push(RaftOutput::Send(
                        from,
                        Msg::Appended {
                            term,
                            matched: None,
                        },
                    ));
                    return;
                }
                let upto = prev.1 + entries.len();
                for (at, entry) in (prev.1..).zip(entries) {
                    match self.log.get(at) {
                        Some(have) if have.term == entry.term => {}
                        other => {
                            if other.is_some() {
                                self.truncate(at);
                                self.synced = self.synced.min(at);
                                self.generation += 1;
                            }
                            self.push(entry);
                        }
                    }
                }
                // The entries may have added or removed this node's vote.
                self.reset_election_timer(now, jitter);
                if self.log.len() > upto && seeded(Bug::TruncateOnAppend) {
                    self.truncate(upto);
                    self.synced = self.synced.min(upto);
                }
                self.commit = self.commit.max(commit.min(upto));
                if self.synced >= upto || seeded(Bug::AckBeforeFsync) {
                    out.push(RaftOutput::Send(
                        from,
                        Msg::Appended {
                            term,
                            matched: Some(upto),
                        },
                    ));
                } else {
                    self.pending_ack = Some((from, upto));
                }
                if self.synced < self.log.len() {
                    out.push(RaftOutput::Sync(self.log.len()));
                }
            }
            Msg::Appended { term, matched } => {
                self.update_term(term);
                if term != self.term || self.role != Role::Leader {
                    return;
                }
                match matched {
                    Some(upto) => {
                        let have = self.matched.entry(from).or_default();
                        *have = (*have).max(upto);
                        self.next.insert(from, *have);
                        self.advance_commit();
                    }
                    None => {
                        let next = self.next.entry(from).or_default();
                        *next = next.saturating_sub(8);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: NodeId = NodeId(1);

    fn membership_append(prev: (u64, usize), voters: &[NodeId], commit: usize) -> Msg {
        let entry = Entry {
            term: 1,
            ..Entry::voters(voters.to_vec())
        };
        Msg::Append {
            term: 1,
            prev,
            entries: vec![Arc::new(entry)],
            commit,
        }
    }

    fn campaigns(raft: &mut Raft, now: u64) -> bool {
        let mut out = Vec::new();
        raft.tick(now, 0, &mut out);
        out.iter()
            .any(|out| matches!(out, RaftOutput::Send(_, Msg::Vote { .. })))
    }

    #[test]
    fn only_voters_stand_for_election() {
        let both = [LEADER, NodeId(2)];
        let mut raft = Raft::new(NodeId(2), both.to_vec(), both.to_vec());
        let mut out = Vec::new();
        raft.restart(0, 0, false);
        raft.step(
            0,
            0,
            LEADER,
            membership_append((0, 0), &[LEADER], 1),
            &mut out,
        );
        assert!(!campaigns(&mut raft, 100_000));
        let again = membership_append((1, 1), &both, 1);
        raft.step(100_000, 0, LEADER, again, &mut out);
        assert!(
            !campaigns(&mut raft, 100_001),
            "a follower that hears its leader does not campaign"
        );
        assert!(campaigns(&mut raft, 200_000));
    }

    #[test]
    fn superseded_peer_does_not_stand_for_election() {
        let both = [LEADER, NodeId(2)];
        let mut alone = Raft::new(LEADER, both.to_vec(), both.to_vec());
        alone.become_sole_voter(0, 0, 0);
        let mut raft = Raft::new(NodeId(2), both.to_vec(), both.to_vec());
        let mut out = Vec::new();
        raft.restart(0, 0, false);
        let append = Msg::Append {
            term: alone.term,
            prev: (0, 0),
            entries: alone.log.clone(),
            commit: 0,
        };
        raft.step(0, 0, LEADER, append, &mut out);
        assert!(!campaigns(&mut raft, 100_000));
    }

    #[test]
    fn removed_voter_stands_until_its_removal_is_committed() {
        let mut raft = Raft::new(NodeId(2), vec![LEADER, NodeId(2)], vec![LEADER, NodeId(2)]);
        let mut out = Vec::new();
        raft.restart(0, 0, false);
        raft.step(
            0,
            0,
            LEADER,
            membership_append((0, 0), &[LEADER], 0),
            &mut out,
        );
        assert!(campaigns(&mut raft, 100_000));
    }
}
