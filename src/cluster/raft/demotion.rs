//! Voting by a node whose demotion is in its log but may not be committed.
//!
//! If the leader fails at that point, the other voters may still be in the joint configuration and
//! need this node's vote. Standard Raft would deny that vote, since this node's log is longer, and
//! expect this node to campaign instead. openraft does not let a non-voter campaign, so nobody
//! would be elected.
//!
//! The node therefore votes for any candidate whose log has the entry with the joint configuration.
//! This is safe. The joint entry was committed before the entry with the final configuration was
//! appended. From the joint entry on, every commit and every election needs a majority of the new
//! voters. Those majorities intersect without this node.

use super::handle::Inner;
use super::type_config::{LogId, Membership};
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

impl Inner {
    /// Returns the last log id to assume for a candidate when deciding on a vote. If this node is
    /// being demoted and the candidate has the joint entry, the candidate's log is treated as at
    /// least as long as this node's.
    pub(super) async fn credited_log(&self, candidate: Option<LogId>) -> Option<LogId> {
        let (me, metrics) = (self.me, self.metrics());
        let mut voters = metrics.membership_config.membership().voter_ids();
        if seeded(Bug::VoteForShortLog) {
            return candidate.max(self.log.last());
        }
        if voters.any(|id| id == me) || seeded(Bug::DemotedVoterRefuses) {
            return candidate;
        }
        // Read the last log id first: if the log grows meanwhile, the candidate's log counts as
        // shorter and the vote is denied.
        let own = self.log.last();
        let core = self.core();
        let joint = core.with_raft_state(move |state| {
            let memberships = &state.membership_state;
            let (previous, newest) = (memberships.committed(), memberships.effective());
            let demoted = completes_demotion(me, previous.membership(), newest.membership());
            previous.log_id().filter(|_| demoted)
        });
        match joint.await {
            Ok(Some(joint)) if candidate >= Some(joint) => candidate.max(own),
            _ => candidate,
        }
    }
}

/// Returns whether `newest` is the final step of a joint change that takes the node's vote away.
fn completes_demotion(node: NodeId, previous: &Membership, newest: &Membership) -> bool {
    let configs = (
        &previous.get_joint_config()[..],
        &newest.get_joint_config()[..],
    );
    matches!(configs, ([old, new], [last]) if new == last && old.contains(&node) && !new.contains(&node))
}
