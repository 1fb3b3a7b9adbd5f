//! Reconciliation of Raft's voters with the members in the replicated state. The leader compares
//! the two and takes one step at a time, so the next leader can finish an interrupted change.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{ChangeMembers, EmptyNode};

use super::instance::while_leading;
use super::type_config::{Metrics, RaftInstance};
use super::types::Member;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// Maximum lag, in entries, at which a learner may be promoted to voter.
const MAX_PROMOTION_LAG: u64 = 100;

/// One reconciliation step.
#[derive(Debug, PartialEq)]
pub(crate) enum MembershipStep {
    /// Start replicating to this node.
    Add(NodeId),
    /// Make exactly these nodes the voters.
    Voters(BTreeSet<NodeId>),
    /// Stop replicating to these nodes.
    Drop(BTreeSet<NodeId>),
    /// Transfer leadership first, because this leader is being removed or demoted.
    HandOver,
}

impl std::fmt::Display for MembershipStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let list = |ids: &BTreeSet<NodeId>| {
            let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
            ids.join(", ")
        };
        match self {
            Self::Add(id) => write!(f, "adding node {id} as a learner"),
            Self::Voters(ids) => write!(f, "setting the voters to nodes {}", list(ids)),
            Self::Drop(ids) => write!(f, "removing nodes {}", list(ids)),
            Self::HandOver => f.write_str("transferring leadership before this node stops voting"),
        }
    }
}

/// What the leader knows about another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowerState {
    Unresponsive,
    /// It responds, but lacks too many entries to become a voter.
    Lagging,
    CaughtUp,
}

/// Returns the next step, if any.
pub(crate) fn next_step(
    me: NodeId,
    members: &BTreeMap<NodeId, Member>,
    nodes: &BTreeSet<NodeId>,
    voters: &[BTreeSet<NodeId>],
    state_of: impl Fn(NodeId) -> FollowerState,
) -> Option<MembershipStep> {
    let current: BTreeSet<NodeId> = voters.last().cloned().unwrap_or_default();
    let votes = |id: &NodeId| members.get(id).is_some_and(|member| member.role.votes());
    let responds = |id: &&NodeId| **id == me || state_of(**id) != FollowerState::Unresponsive;
    let is_caught_up = |id: NodeId| id == me || state_of(id) == FollowerState::CaughtUp;
    let wanted: BTreeSet<NodeId> = nodes
        .iter()
        .filter(|id| votes(id) && (current.contains(id) || is_caught_up(**id)))
        .copied()
        .collect();
    // A leader that is losing its vote hands over first. This applies during and after a joint
    // configuration too: a node can be elected during its own demotion.
    let has_successor = wanted.intersection(&current).any(|id| responds(&id));
    if !wanted.contains(&me) && has_successor && !seeded(Bug::DemotedLeaderStays) {
        return Some(MembershipStep::HandOver);
    }
    if let Some(id) = members.keys().find(|id| !nodes.contains(id)) {
        return Some(MembershipStep::Add(*id));
    }
    // Nothing commits after a change to voters that have no responsive majority, not even its
    // reversal. The current voters therefore stay until enough of the wanted ones respond.
    let has_majority = wanted.iter().filter(responds).count() > wanted.len() / 2;
    let next = if has_majority { &wanted } else { &current };
    if *next != current || voters.len() > 1 {
        return Some(MembershipStep::Voters(next.clone()));
    }
    let removed: BTreeSet<NodeId> = nodes
        .iter()
        .filter(|id| !members.contains_key(id) && !current.contains(id))
        .copied()
        .collect();
    (!removed.is_empty() && !removed.contains(&me)).then_some(MembershipStep::Drop(removed))
}

/// Returns the next step, based on openraft's metrics.
pub(crate) fn plan_step(
    me: NodeId,
    members: &BTreeMap<NodeId, Member>,
    metrics: &Metrics,
    is_responsive: impl Fn(NodeId) -> bool,
) -> Option<MembershipStep> {
    let membership = metrics.membership_config.membership();
    let nodes: BTreeSet<NodeId> = membership.nodes().map(|(id, _)| *id).collect();
    let last = metrics.last_log_index.unwrap_or(0);
    let state_of = |id: NodeId| {
        let matched = metrics.replication.as_ref().and_then(|all| *all.get(&id)?);
        match matched {
            _ if !is_responsive(id) => FollowerState::Unresponsive,
            Some(at) if at.index + MAX_PROMOTION_LAG >= last => FollowerState::CaughtUp,
            _ => FollowerState::Lagging,
        }
    };
    next_step(me, members, &nodes, membership.get_joint_config(), state_of)
}

/// Executes a step. The caller handles `HandOver`.
pub(crate) async fn execute_step(core: &RaftInstance, step: MembershipStep) -> Result<(), String> {
    // Former voters remain learners; `Drop` removes those that are no longer members.
    let change = match step {
        MembershipStep::Add(id) => ChangeMembers::AddNodes([(id, EmptyNode {})].into()),
        MembershipStep::Voters(voters) => ChangeMembers::ReplaceAllVoters(voters),
        MembershipStep::Drop(nodes) => ChangeMembers::RemoveNodes(nodes),
        MembershipStep::HandOver => return Ok(()),
    };
    let changed = while_leading(core, core.change_membership(change, true)).await;
    let changed = changed.ok_or("this node is no longer the leader")?;
    changed.map(|_| ()).map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::types::MemberRole;
    use super::FollowerState::{CaughtUp, Lagging, Unresponsive};
    use super::*;

    fn members(text: &str) -> BTreeMap<NodeId, Member> {
        let member = |spec: &str| {
            let (id, role) = spec.split_once(':').expect("ID:ROLE");
            let id = id.parse().expect("a number");
            let role = role.parse::<MemberRole>().expect("a role");
            let member = Member {
                id,
                name: format!("n{id}").as_str().into(),
                addresses: Vec::new(),
                role,
                key: String::new(),
            };
            (id, member)
        };
        text.split_whitespace().map(member).collect()
    }

    fn ids(text: &str) -> BTreeSet<NodeId> {
        text.split_whitespace()
            .map(|id| id.parse().expect("a number"))
            .collect()
    }

    #[test]
    fn reconciles_voters_one_step_at_a_time() {
        let wanted = members("1:voter 2:voter 3:learner 4:witness");
        let step = |nodes: &str, voters: &[&str], is_caught_up: &str| {
            let voters: Vec<_> = voters.iter().map(|v| ids(v)).collect();
            let is_caught_up = ids(is_caught_up);
            next_step(
                NodeId(1),
                &wanted,
                &ids(nodes),
                &voters,
                |id| match is_caught_up.contains(&id) {
                    true => CaughtUp,
                    false => Lagging,
                },
            )
        };
        assert_eq!(step("1", &["1"], ""), Some(MembershipStep::Add(NodeId(2))));
        assert_eq!(step("1 2 3 4", &["1"], "3"), None);
        assert_eq!(
            step("1 2 3 4", &["1"], "2 3"),
            Some(MembershipStep::Voters(ids("1 2")))
        );
        assert_eq!(
            step("1 2 3 4", &["1 2"], "4"),
            Some(MembershipStep::Voters(ids("1 2 4")))
        );
        assert_eq!(
            step("1 2 3 4", &["1", "1 2 4"], ""),
            Some(MembershipStep::Voters(ids("1 2 4")))
        );
        assert_eq!(
            step("1 2 3 4 5", &["1 2 4 5"], ""),
            Some(MembershipStep::Voters(ids("1 2 4")))
        );
        assert_eq!(
            step("1 2 3 4 5", &["1 2 4"], ""),
            Some(MembershipStep::Drop(ids("5")))
        );
        assert_eq!(step("1 2 3 4", &["1 2 4"], ""), None);
    }

    #[test]
    fn a_demoted_leader_hands_over_at_every_stage() {
        let wanted = members("1:voter 2:voter 3:voter 4:learner");
        let (old, new) = (ids("1 2 3 4"), ids("1 2 3"));
        for voters in [vec![old.clone()], vec![old.clone(), new.clone()], vec![new]] {
            let step = next_step(NodeId(4), &wanted, &old, &voters, |_| CaughtUp);
            assert_eq!(step, Some(MembershipStep::HandOver), "{voters:?}");
        }
        // The only voter cannot hand over until its successor has become a voter.
        let wanted = members("1:learner 2:voter");
        let step = next_step(NodeId(1), &wanted, &ids("1 2"), &[ids("1")], |_| CaughtUp);
        assert_eq!(step, Some(MembershipStep::Voters(ids("2"))));
    }

    #[test]
    fn voters_stay_until_a_majority_of_their_successors_responds() {
        let all = ids("1 2 3");
        let step = |wanted: &str, voters: &[BTreeSet<NodeId>]| {
            let state_of = |id| {
                if id == NodeId(3) {
                    Unresponsive
                } else {
                    CaughtUp
                }
            };
            next_step(NodeId(1), &members(wanted), &all, voters, state_of)
        };
        for wanted in [
            "1:learner 2:learner 3:voter",
            "1:voter 2:learner 3:voter",
            "1:voter 3:voter",
        ] {
            assert_eq!(step(wanted, &[ids("1 2 3")]), None, "{wanted}");
        }
        let joint = [ids("1 2 3"), ids("1 2")];
        let finished = Some(MembershipStep::Voters(ids("1 2")));
        assert_eq!(step("1:voter 2:voter 3:voter", &joint), finished);
        assert_eq!(step("1:voter 2:voter 3:learner", &joint[..1]), finished);
    }

    #[test]
    fn removed_leader_hands_over_first() {
        let voters = [ids("1 2 3")];
        let step = next_step(
            NodeId(1),
            &members("2:voter 3:voter"),
            &ids("1 2 3"),
            &voters,
            |_| CaughtUp,
        );
        assert_eq!(step, Some(MembershipStep::HandOver));
    }

    /// Explores every assignment of roles to four nodes, every old and new set of voters, and every
    /// leader. After a leadership transfer, the search continues with each node that could win the
    /// election.
    #[test]
    fn every_change_of_voters_ends_with_a_voting_leader() {
        let all = ids("1 2 3 4");
        let subset = |bits: u32| -> BTreeSet<NodeId> {
            let chosen = all.iter().filter(|id| bits >> (id.0 - 1) & 1 == 1);
            chosen.copied().collect()
        };
        for code in 0..15 * 15 * 15 {
            let [wanted, old, new] = [1, 15, 225].map(|unit| subset(code / unit % 15 + 1));
            let role = |id: &NodeId| match wanted.contains(id) {
                true => format!("{id}:voter "),
                false => format!("{id}:learner "),
            };
            let members = members(&all.iter().map(role).collect::<String>());
            let mut start = vec![old, new];
            start.dedup();
            let mut open: Vec<_> = all.iter().map(|id| (*id, start.clone(), 0)).collect();
            while let Some((leader, voters, steps)) = open.pop() {
                let case = format!("leader {leader}, {voters:?}, wanted {wanted:?}");
                assert!(steps <= 2, "does not converge: {case}");
                let successors = &wanted & voters.last().expect("not empty");
                let step = next_step(leader, &members, &all, &voters, |_| CaughtUp);
                let must_hand_over = !wanted.contains(&leader) && !successors.is_empty();
                assert_eq!(
                    step == Some(MembershipStep::HandOver),
                    must_hand_over,
                    "{case}"
                );
                match step {
                    Some(MembershipStep::HandOver) => {
                        open.extend(successors.iter().map(|id| (*id, voters.clone(), steps + 1)));
                    }
                    Some(MembershipStep::Voters(next)) => {
                        open.push((leader, vec![next], steps + 1))
                    }
                    None => assert!(
                        voters == [wanted.clone()] && wanted.contains(&leader),
                        "{case}"
                    ),
                    Some(other) => panic!("{other:?}: {case}"),
                }
            }
        }
    }
}
