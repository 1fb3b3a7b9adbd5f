//! Leader failure during a membership change.

use super::*;
use crate::raft::network::{Message, decode};
use crate::raft::type_config::Entry;
use crate::seeded::{Bug, seed};

/// Returns whether the message replicates a membership with this many voter sets.
fn has_membership(message: &[u8], sets: usize) -> bool {
    let Ok((Message::Append(append), ..)) = decode::<Message>(message) else {
        return false;
    };
    append.entries.iter().any(|entry: &Entry| {
        matches!(&entry.payload, openraft::EntryPayload::Membership(it) if it.get_joint_config().len() == sets)
    })
}

/// Demotes node 4 in a four-node cluster. The membership entry that has the given number of voter
/// sets (`sets`) reaches only node 4. Then the leader fails.
async fn interrupt_demotion(sets: usize) {
    let cluster = Cluster::with_three_voters()
        .await
        .join(MemberRole::Voter)
        .await;
    let (first, fourth) = (cluster.node(NodeId(1)), cluster.node(NodeId(4)));
    assert_eq!(cluster.wait_leader().await, NodeId(1));
    for id in 1..=4 {
        let node = cluster.node(NodeId(id));
        assert!(done(
            &node.propose(set("option", "kept")).await.expect("written")
        ));
        node.barrier().await.expect("caught up");
    }
    *cluster.network.drops.lock().expect("lock not poisoned") =
        Some(Box::new(move |from, to, message| {
            from == NodeId(1) && to != NodeId(4) && has_membership(message, sets)
        }));
    let before = fourth.voters();
    let (id, role) = (NodeId(4), MemberRole::Learner);
    let changed = first.change(ClusterChange::SetRole { id, role }).await;
    assert!(done(&changed.expect("written")));
    let reached = || fourth.voters() != before && fourth.voters().len() == sets;
    cluster.wait_until("node 4 has the entry", reached).await;
    cluster.kill(NodeId(1)).await;

    let remaining = [BTreeSet::from([1, 2, 3].map(NodeId))];
    let deadline = Instant::now() + Duration::from_secs(60);
    while !matches!(cluster.leader(), Some(id) if id != NodeId(4) && cluster.node(id).voters() == remaining)
    {
        assert!(Instant::now() < deadline, "leader: {:?}", cluster.leader());
        sleep(Duration::from_millis(10)).await;
    }
    fourth.barrier().await.expect("it follows");
    assert_eq!(value(&fourth, "option"), Some("kept".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_elected_during_its_own_demotion_hands_over() {
    interrupt_demotion(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_uncommitted_demotion_does_not_block_the_election() {
    interrupt_demotion(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_is_needed_unless_the_other_voters_are_a_responsive_majority() {
    let cluster = Cluster::bootstrap().await.join(MemberRole::Voter).await;
    let first = cluster.node(NodeId(1));
    assert!(first.needs_vote_of(NodeId(2)).await, "one of two");
    assert!(!first.needs_vote_of(NodeId(3)).await, "not a voter");

    let cluster = cluster.join(MemberRole::Voter).await;
    assert!(!first.needs_vote_of(NodeId(2)).await);
    cluster.kill(NodeId(3)).await;
    assert!(first.needs_vote_of(NodeId(2)).await);
    assert!(!first.needs_vote_of(NodeId(3)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steady_reads_and_writes_neither_prevent_a_transfer_nor_fail() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.node(cluster.wait_leader().await);
    let client = async {
        loop {
            assert!(done(
                &leader.propose(set("option", "1")).await.expect("written")
            ));
            leader.barrier().await.expect("read");
            sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        transferred = leader.step_down(None) => transferred.expect("another voter leads"),
        () = client => {}
    }
}

#[tokio::test]
#[ignore = "takes minutes: .ci/simulation"]
#[should_panic(expected = "leader: Some(")]
async fn seeded_bug_keeps_a_demoted_leader() {
    seed(Some(Bug::DemotedLeaderStays));
    interrupt_demotion(2).await;
}

#[tokio::test]
#[ignore = "takes minutes: .ci/simulation"]
#[should_panic(expected = "leader: None")]
async fn seeded_bug_blocks_the_election() {
    seed(Some(Bug::DemotedVoterRefuses));
    interrupt_demotion(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_seeded_bug_grants_pre_votes_while_a_leader_is_heard() {
    let cluster = Cluster::with_three_voters().await;
    let voter = cluster.node(NodeId(2));
    let last = Some(openraft::testing::log_id(1_000, NodeId(3), 1_000));
    let refuses = || {
        !voter.inner.handle_pre_vote(
            NodeId(3),
            &crate::raft::network::PreVoteRequest { term: 1_001, last },
        )
    };
    cluster.wait_until("it refuses", refuses).await;
    seed(Some(Bug::VoteWithinLease));
    assert!(!refuses());
}
