//! Chooses the voters: five, spread across fault domains, among the members whose role no operator
//! has assigned. See `docs/design/replication.md`.
//!
//! A vote moves in two steps: a learner is promoted, and then one voter too many is demoted. Each
//! step follows from the members alone, so the next leader continues an interrupted move.

use std::cmp::Reverse;

use super::role_record::RoleOrigin;
use super::types::MemberRole;
use crate::terms::NodeId;

/// The number of voters that the cluster aims for. It tolerates a failure during the maintenance of
/// another voter. Every member sends heartbeats to each voter, so more would limit the cluster's size.
pub const TARGET_VOTERS: usize = 5;

/// How long a change of a member's health counts as recent.
const SETTLE_MS: u64 = 60_000;

/// A member's fitness as a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberHealth {
    /// It is online, and has been for this long.
    Healthy {
        /// The time since it has joined.
        online_ms: u64,
    },
    /// It responds, but is starting, draining or degraded.
    Unfit,
    /// Its shutdown is approved, and it waits for a successor.
    Leaving,
    /// It does not respond, and its resources may be waiting for the proof of its loss.
    Lost,
    /// It has shut down, or its loss is proven.
    Down,
}

/// A member as seen by the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedMember {
    /// The member's id.
    pub id: NodeId,
    /// The member's role.
    pub role: MemberRole,
    /// Who decides that role.
    pub origin: RoleOrigin,
    /// Whether it is one of Raft's voters, which follow the roles with a delay.
    pub has_vote: bool,
    /// Whether it is the leader.
    pub is_leader: bool,
    /// Its fault domain, such as a rack, a room or a power line. Members without one may all share one.
    pub domain: Option<String>,
    /// Its health.
    pub health: MemberHealth,
    /// How long it has been unresponsive; 0 while it responds.
    pub silent_ms: u64,
}

impl ObservedMember {
    fn is_healthy(&self) -> bool {
        matches!(self.health, MemberHealth::Healthy { .. })
    }

    fn is_automatic(&self) -> bool {
        self.origin == RoleOrigin::Automatic
    }
}

/// One step towards the wanted voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoleChange {
    /// The member.
    pub id: NodeId,
    /// Its new role: voter or learner.
    pub role: MemberRole,
    /// The reason, for the log.
    pub reason: &'static str,
}

/// Returns the next change of a role, if any. `replace_after_ms` is the option
/// `voter-replace-after`; if it is 0, no vote moves from one member to another.
pub fn next_role_change(members: &[ObservedMember], replace_after_ms: u64) -> Option<RoleChange> {
    let selection = Selection {
        members,
        replace_after_ms,
    };
    match selection.must_wait() {
        true => None,
        false => selection.demotion().or_else(|| selection.promotion()),
    }
}

/// Whether a member that is shutting down is about to lose its vote, and should stay until then.
pub fn awaits_successor(members: &[ObservedMember], me: NodeId, replace_after_ms: u64) -> bool {
    let selection = Selection {
        members,
        replace_after_ms,
    };
    let has_successor = || {
        let count = selection.voters().count();
        count > selection.target()
            || count > 2 && selection.candidates().any(ObservedMember::is_automatic)
    };
    let own = members.iter().find(|it| it.id == me && it.has_vote);
    own.is_some_and(|it| match it.role {
        MemberRole::Voter => it.is_automatic() && replace_after_ms > 0 && has_successor(),
        MemberRole::Learner => true,
        MemberRole::Witness => false,
    })
}

struct Selection<'a> {
    members: &'a [ObservedMember],
    replace_after_ms: u64,
}

impl Selection<'_> {
    fn voters(&self) -> impl Iterator<Item = &ObservedMember> {
        self.members.iter().filter(|it| it.role.votes())
    }

    /// Returns the voters whose vote the cluster may take away.
    fn replaceable(&self) -> impl Iterator<Item = &ObservedMember> {
        (self.voters())
            .filter(|it| it.role == MemberRole::Voter && it.origin != RoleOrigin::Assigned)
    }

    /// Returns the learners to which the cluster may give a vote.
    fn candidates(&self) -> impl Iterator<Item = &ObservedMember> {
        let learners = self.members.iter().filter(|it| !it.role.votes());
        learners.filter(|it| it.is_healthy() && it.origin != RoleOrigin::Assigned)
    }

    /// Returns the wanted number of voters. If operators have chosen more than five, an automatic
    /// voter makes the number odd.
    fn target(&self) -> usize {
        let fixed = self.voters().filter(|it| !it.is_automatic()).count();
        TARGET_VOTERS.max(fixed | 1)
    }

    fn is_overdue(&self, voter: &ObservedMember) -> bool {
        self.replace_after_ms > 0 && voter.silent_ms > self.replace_after_ms
    }

    /// Whether a replaceable voter needs a successor.
    fn is_gone(&self, voter: &ObservedMember) -> bool {
        let is_down = matches!(voter.health, MemberHealth::Leaving | MemberHealth::Down);
        self.is_overdue(voter) || is_down && voter.is_automatic() && self.replace_after_ms > 0
    }

    fn are_all_voters_healthy(&self) -> bool {
        self.voters().all(ObservedMember::is_healthy)
    }

    /// Returns the number of votes in a member's fault domain. A witness has a domain of its own.
    fn votes_beside(&self, member: &ObservedMember) -> usize {
        let hosts = self.voters().filter(|it| it.role.runs_resources());
        let present = hosts.filter(|it| !self.is_gone(it));
        present.filter(|it| it.domain == member.domain).count()
    }

    fn must_wait(&self) -> bool {
        let is_changing = |it: &ObservedMember| match it.role.votes() {
            // A member's origin is not recorded before its admission is complete.
            true => !it.has_vote && (it.is_healthy() || it.origin == RoleOrigin::Inherited),
            false => it.has_vote,
        };
        // After a change of voters, no lease counts as expired for ten seconds. A recovery
        // therefore goes first, unless it is stuck or quorum is about to get weaker.
        let is_recovering = |it: &ObservedMember| {
            it.health == MemberHealth::Lost && it.silent_ms < SETTLE_MS && !self.is_overdue(it)
        };
        let is_urgent =
            |it: &ObservedMember| it.health == MemberHealth::Leaving && self.is_gone(it);
        self.members.iter().any(is_changing)
            || self.members.iter().any(is_recovering) && !self.replaceable().any(is_urgent)
            // The loss of one of two voters is a matter for two-node mode.
            || self.voters().count() < 3 && !self.are_all_voters_healthy()
    }

    fn demotion(&self) -> Option<RoleChange> {
        let demote = |voter: &ObservedMember, reason| RoleChange {
            id: voter.id,
            role: MemberRole::Learner,
            reason,
        };
        let count = self.voters().count();
        // An odd number of voters tolerates as many failures as one more, so this needs no successor.
        let overdue = self.replaceable().filter(|it| self.is_overdue(it));
        if count.is_multiple_of(2)
            && let Some(voter) = overdue.max_by_key(|it| (it.silent_ms, it.id))
        {
            return Some(demote(voter, "it has been offline for voter-replace-after"));
        }
        if count <= self.target() {
            return None;
        }
        let automatic = || self.voters().filter(|it| it.is_automatic());
        // A member that still responds is more useful to its successors than one that is down.
        let gone = automatic().filter(|it| self.is_gone(it));
        if let Some(voter) =
            gone.max_by_key(|it| (!it.has_vote, it.silent_ms, !it.is_leader, it.id))
        {
            return Some(demote(voter, "it is down or shutting down"));
        }
        let spare = automatic().max_by_key(|it| (self.votes_beside(it), !it.is_leader, it.id));
        let voter = spare.filter(|_| self.are_all_voters_healthy())?;
        Some(demote(voter, "the cluster has enough voters without it"))
    }

    fn promotion(&self) -> Option<RoleChange> {
        let promote = |learner: &ObservedMember, reason| RoleChange {
            id: learner.id,
            role: MemberRole::Voter,
            reason,
        };
        let rank = |it: &&ObservedMember| {
            let is_steady = self.is_steady(it);
            (
                !it.is_automatic(),
                self.votes_beside(it),
                Reverse(is_steady),
                it.id,
            )
        };
        let (count, best) = (self.voters().count(), self.candidates().min_by_key(rank)?);
        if best.is_automatic() && count < self.target() {
            return Some(promote(best, "the cluster has too few voters"));
        }
        let is_replaced = |voter: &ObservedMember| match best.is_automatic() {
            true => self.is_gone(voter),
            false => self.is_overdue(voter),
        };
        if count > 2 && count <= self.target() && self.replaceable().any(is_replaced) {
            return Some(promote(best, "a voter is down or shutting down"));
        }
        let automatic = self.voters().filter(|it| it.is_automatic());
        let most = automatic.map(|it| self.votes_beside(it)).max()?;
        let steady = (self.candidates()).filter(|it| it.is_automatic() && self.is_steady(it));
        let best = steady.min_by_key(rank)?;
        let may_move =
            self.replace_after_ms > 0 && count == self.target() && self.are_all_voters_healthy();
        (may_move && self.votes_beside(best) + 1 < most)
            .then(|| promote(best, "its fault domain has too few votes"))
    }

    /// Whether a member has been online long enough to be given a vote that nobody has lost.
    fn is_steady(&self, member: &ObservedMember) -> bool {
        let needed_ms = SETTLE_MS.min(self.replace_after_ms);
        matches!(member.health, MemberHealth::Healthy { online_ms } if online_ms >= needed_ms)
    }
}

#[cfg(test)]
mod tests;
