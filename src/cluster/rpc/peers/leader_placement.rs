//! Moves leadership to the voter that is best placed for it.
//!
//! Only the leader gives commands, so a node that it cannot reach is eventually fenced, even if all
//! the others hear it. The leader therefore hands over to a voter that reaches more nodes. A
//! witness, which is often small and far away, also hands over to a regular voter that reaches as
//! many. Each handover improves on the last, so leadership comes to rest.
//!
//! A leader that receives heartbeats from no majority suspects nobody, and no node can join it. It
//! hands over too, if Raft's connections still work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

use super::Peers;
use crate::clock::Mono;
use crate::degradation::Degradation;
use crate::presence::{self, PeerState};
use crate::raft::{Member, Raft};
use crate::rpc::types::{PathState, PathStatus};
use crate::rpc::{DISK_HANGS_MS, HealthReportRequest};
use crate::terms::NodeId;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a peer is only suspected before the voters are asked about it. An ordinary failure is
/// a loss by then, with the default loss timeout.
const UNREACHABLE_MS: u64 = 6_000;
/// How long a voter may take to report what it reaches.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a search for a better leader doubles within this range, in case the nodes' views
/// disagree. It starts again from the minimum after twice the maximum.
const PAUSE_RANGE_MS: (u64, u64) = (2_000, 300_000);

/// A voter as a possible leader.
#[derive(Debug, Clone)]
struct Candidate {
    id: NodeId,
    is_witness: bool,
    is_degraded: bool,
    /// The members that it reaches, including itself.
    reached: BTreeSet<NodeId>,
}

impl Candidate {
    fn new(member: &Member, paths: &[PathStatus], disk_busy_ms: u64) -> Self {
        let up = paths.iter().filter(|path| path.state == PathState::Up);
        Self {
            id: member.id,
            is_witness: !member.role.runs_resources(),
            is_degraded: disk_busy_ms > DISK_HANGS_MS,
            reached: up.map(|path| path.node).chain([member.id]).collect(),
        }
    }
}

/// Returns the voter that should replace `leader`. `others` are the voters that responded.
fn better_leader(
    leader: &Candidate,
    others: &[Candidate],
    voters: &BTreeSet<NodeId>,
) -> Option<NodeId> {
    // A node that no majority hears holds no lease, so reaching it is worth nothing.
    let has_majority = |node: &&NodeId| {
        let all = others.iter().chain([leader]);
        let hearing = all.filter(|it| it.reached.contains(node)).map(|it| it.id);
        let hearing: BTreeSet<NodeId> = hearing.chain([**node]).collect();
        hearing.intersection(voters).count() > voters.len() / 2
    };
    let useful = |it: &Candidate| -> BTreeSet<NodeId> {
        it.reached.iter().filter(has_majority).copied().collect()
    };
    let merit = |it: &Candidate| (useful(it).len(), !it.is_witness);
    let is_better = |it: &&Candidate| {
        !it.is_degraded && it.reached.is_superset(&leader.reached) && merit(it) > merit(leader)
    };
    let best = others.iter().filter(is_better).max_by_key(|it| merit(it));
    best.map(|it| it.id)
}

/// Returns the voters from which the leader receives no heartbeats, if that leaves it no majority.
fn isolated_from(
    voters: &BTreeSet<NodeId>,
    is_heard: impl Fn(NodeId) -> bool,
) -> Option<BTreeSet<NodeId>> {
    let unheard: BTreeSet<NodeId> = voters.iter().copied().filter(|id| !is_heard(*id)).collect();
    (2 * unheard.len() >= voters.len()).then_some(unheard)
}

impl Peers {
    /// Hands over leadership whenever another voter is better placed. A witness does so only while
    /// `is_idle` holds, so that it interrupts no recovery.
    #[doc(hidden)]
    pub async fn place_leader(
        self,
        raft: Raft,
        presence: presence::Handle,
        is_idle: impl Fn() -> bool + Send,
    ) {
        let (mut pause_ms, mut attempted_at) = (0, Mono::now());
        let listening_since = Mono::now();
        loop {
            crate::clock::next_beat(CHECK_INTERVAL).await;
            let members = raft.local().members.clone();
            let is_leader = raft.leadership().borrow().mine;
            let Some(me) = members.get(&raft.node()).filter(|_| is_leader) else {
                continue;
            };
            let peers = presence.snapshot().peers;
            let is_unreachable = |(_, state, silent_ms): &&(NodeId, PeerState, u64)| {
                matches!(state, PeerState::Suspect { .. }) && *silent_ms > UNREACHABLE_MS
            };
            let voters: BTreeSet<NodeId> = raft.voters().into_iter().flatten().collect();
            let unheard = isolated_from(&voters, |id| {
                let heard_at = presence.progress().of_peer(id).map(|it| it.heard_at);
                let heard_at = heard_at.unwrap_or_default().max(listening_since);
                id == me.id || Mono::now().since(heard_at) <= UNREACHABLE_MS
            });
            let unheard = unheard.unwrap_or_default();
            let unreachable = peers.iter().filter(is_unreachable).map(|it| it.0);
            let unreachable: BTreeSet<NodeId> = unreachable.chain(unheard.clone()).collect();
            let is_settled = |state| matches!(state, PeerState::Alive { .. } | PeerState::Expired);
            let may_retire =
                !me.role.runs_resources() && peers.iter().all(|it| is_settled(it.1)) && is_idle();
            let waited_ms = Mono::now().since(attempted_at);
            if (unreachable.is_empty() && !may_retire) || waited_ms < pause_ms {
                continue;
            }
            let mut leader = Candidate::new(me, &self.path_statuses(), 0);
            // If the leader misses a majority, the fault is probably its own.
            (leader.reached).retain(|id| !unreachable.contains(id) || unheard.contains(id));
            let mut others = self.ask_voters(&leader, &voters, &members).await;
            leader.reached.retain(|id| !unheard.contains(id));
            for voter in &mut others {
                let cause = Degradation::of_node(&raft.local().cib, &voter.id.to_string());
                voter.is_degraded |= cause.is_some();
            }
            let Some(to) = better_leader(&leader, &others, &voters) else {
                continue;
            };
            let (min_ms, max_ms) = PAUSE_RANGE_MS;
            pause_ms = match waited_ms > 2 * max_ms {
                true => min_ms,
                false => (2 * pause_ms).clamp(min_ms, max_ms),
            };
            attempted_at = Mono::now();
            let name = &members[&to].name;
            match unreachable.is_empty() {
                true => {
                    tracing::info!(node = %name, "this node is a witness: handing over leadership to {name}")
                }
                false => tracing::warn!(
                    node = %name,
                    "this node cannot reach nodes that a majority hears: handing over leadership \
                     to {name}; `crm cluster status` shows the broken paths"
                ),
            }
            if let Err(e) = raft.step_down(Some(to)).await {
                tracing::warn!(error = %e, "failed to hand over leadership: {e}");
            }
        }
    }

    /// Asks the voters that the leader reaches which nodes they reach.
    async fn ask_voters(
        &self,
        leader: &Candidate,
        voters: &BTreeSet<NodeId>,
        members: &BTreeMap<NodeId, Member>,
    ) -> Vec<Candidate> {
        let others = (leader.reached.intersection(voters)).filter(|id| **id != leader.id);
        let mut reports = Vec::new();
        for member in others.filter_map(|id| members.get(id)) {
            reports.push(async move {
                let request = HealthReportRequest::default();
                let report = self
                    .call_named(member.id, request, REPORT_TIMEOUT)
                    .await
                    .ok()?;
                Some(Candidate::new(member, &report.paths, report.disk_busy_ms))
            });
        }
        join_all(reports).await.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the successor of a leader among voters with these broken links.
    fn successor(size: u32, witness: u32, broken: &[(u32, u32)], leader: u32) -> Option<u32> {
        let works = |a, b| !broken.contains(&(a, b)) && !broken.contains(&(b, a));
        let candidate = |id| Candidate {
            id: NodeId(id),
            is_witness: id == witness,
            is_degraded: false,
            reached: (1..=size).filter(|to| works(id, *to)).map(NodeId).collect(),
        };
        let others = (1..=size).filter(|id| *id != leader && works(leader, *id));
        let others: Vec<Candidate> = others.map(candidate).collect();
        let voters = (1..=size).map(NodeId).collect();
        better_leader(&candidate(leader), &others, &voters).map(|id| id.0)
    }

    #[test]
    fn leader_hands_over_to_a_voter_that_reaches_more() {
        assert_eq!(successor(3, 0, &[], 1), None);
        assert_eq!(successor(3, 0, &[(1, 2)], 1), Some(3));
        assert_eq!(successor(5, 5, &[(1, 2), (1, 3)], 1), Some(4));
        assert_eq!(successor(3, 0, &[(1, 2), (3, 2)], 1), None, "it is down");
        let only_by_5 = [(2, 1), (2, 3), (2, 4)];
        assert_eq!(successor(5, 0, &only_by_5, 1), None, "no majority hears it");
    }

    #[test]
    fn leader_is_isolated_only_without_a_majority() {
        let unheard = |size: u32, heard: u32| {
            let voters = (1..=size).map(NodeId).collect();
            isolated_from(&voters, |id| id.0 <= heard).map(|it| it.len())
        };
        assert_eq!([unheard(1, 1), unheard(3, 2), unheard(5, 3)], [None; 3]);
        assert_eq!([unheard(3, 1), unheard(4, 2)], [Some(2); 2]);
    }

    #[test]
    fn witness_leads_only_if_no_regular_voter_reaches_as_many() {
        assert!(successor(3, 2, &[], 2).is_some());
        assert_eq!(successor(3, 2, &[(2, 3)], 2), Some(1));
        assert_eq!(successor(3, 2, &[(1, 3)], 1), Some(2));
        assert_eq!(successor(3, 2, &[(1, 3)], 2), None);
    }

    #[test]
    fn leadership_comes_to_rest_whichever_links_are_broken() {
        let links: Vec<_> = (1..=5).flat_map(|a| (1..a).map(move |b| (a, b))).collect();
        for mask in 0..1_u32 << links.len() {
            let is_broken = |at: &usize| mask >> at & 1 == 1;
            let broken: Vec<_> = (0..links.len())
                .filter(is_broken)
                .map(|at| links[at])
                .collect();
            for first in 1..=5 {
                let next = |leader: &u32| successor(5, 5, &broken, *leader);
                assert!(
                    std::iter::successors(Some(first), next).nth(5).is_none(),
                    "{broken:?}"
                );
            }
        }
    }
}
