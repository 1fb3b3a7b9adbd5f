//! Restored disks, rejected snapshots, and store format upgrades.

use super::*;
use crate::files::add_checksum;
use crate::raft::codec::{self, encode_format_header};
use crate::raft::network::{Message, Reply, decode, encode};
use crate::raft::store::Write;
use crate::raft::tests::open;
use crate::raft::type_config::{Entry, Request};
use crate::raft::{Level, State};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_pending_write_was_replaced_by_a_snapshot_can_lead_again() {
    let cluster = Cluster::with_three_voters().await;
    let deposed = cluster.node(cluster.wait_leader().await);
    let disconnected = || cluster.network.disconnected.lock().expect("not poisoned");
    disconnected().insert(deposed.node());
    assert!(deposed.propose(set("lost", "1")).await.is_err());
    let leader = cluster.node(cluster.wait_leader().await);
    leader.propose(set("kept", "1")).await.expect("written");

    let (core, index) = (leader.inner.core(), leader.local().index);
    let has_reached =
        |at: Option<crate::raft::type_config::LogId>| at.is_some_and(|it| it.index >= index);
    core.trigger().snapshot().await.expect("requested");
    let has_snapshot = || has_reached(leader.inner.metrics().snapshot);
    cluster.wait_until("a snapshot", has_snapshot).await;
    core.trigger().purge_log(index).await.expect("requested");
    let is_purged = || has_reached(leader.inner.metrics().purged);
    cluster.wait_until("the purge", is_purged).await;
    disconnected().clear();
    deposed.barrier().await.expect("it is back");

    let transfer = leader.step_down(Some(deposed.node())).await;
    transfer.expect("transferred");
    assert!(done(
        &deposed.propose(set("later", "1")).await.expect("written")
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn append_with_a_gap_is_rejected_and_the_store_still_opens() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.node(cluster.wait_leader().await);
    let follower = cluster.node(NodeId(leader.node().0 % 3 + 1));
    let metrics = leader.inner.metrics();
    let prev = metrics.last_applied.expect("something is applied");
    follower.barrier().await.expect("it follows");
    let entry = |offset: &u64| Entry {
        log_id: openraft::LogId::new(prev.leader_id, prev.index + offset),
        payload: openraft::EntryPayload::Blank,
    };
    for offsets in [&[30][..], &[1, 30]] {
        let request = Message::Append(openraft::raft::AppendEntriesRequest {
            vote: metrics.vote,
            prev_log_id: Some(prev),
            entries: offsets.iter().map(entry).collect(),
            leader_commit: Some(prev),
        });
        let request = encode(&request, &[]);
        let response = follower.receive(leader.node(), &request).await;
        let (reply, _) = decode::<Reply>(&response).expect("a reply");
        assert!(matches!(reply, Reply::Refused(why) if why.contains("lacks log entry")));
    }
    leader.propose(set("option", "new")).await.expect("written");
    cluster.kill(follower.node()).await;
    let restarted = cluster.start(follower.node()).await;
    restarted.barrier().await.expect("it follows");
    assert_eq!(value(&restarted, "option"), Some("new".into()));
}

/// Neither a snapshot from a newer release nor a corrupt one changes anything on disk or in memory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_snapshot_changes_nothing() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.wait_leader().await;
    let node = cluster.node(leader);
    let written = node.propose(set("option", "kept")).await;
    assert!(done(&written.expect("written")));
    let other = NodeId(leader.0 % 3 + 1);
    let follower = cluster.node(other);
    follower.barrier().await.expect("it follows");

    let metrics = node.inner.core().metrics().borrow().clone();
    let mut last = metrics.last_applied.expect("something is applied");
    last.index += 1000;
    let meta = crate::raft::type_config::SnapshotMeta {
        last_log_id: Some(last),
        last_membership: metrics.membership_config.as_ref().clone(),
        snapshot_id: "from another release".into(),
    };
    let mut newer = encode_format_header(9);
    newer.extend([0x18, 5]);
    for (snapshot, expected) in [
        (add_checksum("snapshot", &newer), "upgrade this node"),
        (b"neither seal nor content".to_vec(), "digest"),
    ] {
        let message = Message::Snapshot(metrics.vote, meta.clone());
        let message = encode(&message, &snapshot);
        let response = follower.receive(leader, &message).await;
        let (reply, _) = decode::<Reply>(&response).expect("an answer");
        let Reply::Refused(why) = reply else {
            panic!("the snapshot was accepted");
        };
        assert!(why.contains(expected), "{why}");
    }
    let written = node.propose(set("option", "new")).await;
    assert!(done(&written.expect("written")));
    follower
        .barrier()
        .await
        .expect("the follower keeps running");
    assert_eq!(value(&follower, "option"), Some("new".into()));
    cluster.kill(other).await;
    let back = cluster.start(other).await;
    back.barrier().await.expect("it starts");
    assert_eq!(value(&back, "option"), Some("new".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_has_the_current_level_and_keeps_it() {
    let cluster = Cluster::with_three_voters().await;
    let node = cluster.any();
    assert_eq!(
        node.barrier().await.expect("read").level(),
        Level::MAX_SUPPORTED
    );
    for text in 0..120 {
        let written = node.propose(set("option", &text.to_string())).await;
        assert!(done(&written.expect("written")));
    }
    for id in 1..=3 {
        cluster.kill(NodeId(id)).await;
    }
    for id in 1..=3 {
        cluster.start(NodeId(id)).await;
    }
    cluster.wait_leader().await;
    let node = cluster.any();
    node.barrier().await.expect("all are back");
    assert_eq!(value(&node, "option"), Some("119".into()));
    assert_eq!(node.local().level(), Level::MAX_SUPPORTED);
}

/// A peer that responds to every message with these bytes.
struct FixedReply(Vec<u8>);

#[async_trait::async_trait]
impl Transport for FixedReply {
    async fn raft(&self, _: NodeId, _: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        Ok(self.0.clone())
    }

    fn members(&self, _: &BTreeMap<NodeId, Member>) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_an_earlier_release_is_not_used_beside_a_peer_of_one() {
    let cluster = Cluster::with_three_voters().await;
    let node = cluster.node(NodeId(1));
    let mut state = State::clone(&*node.barrier().await.expect("read"));
    state.level = Level::OWNERSHIP;
    let speaks = |level| encode(&Reply::SupportedLevel(Level(level)), &[]);
    for (reply, is_refused) in [
        (speaks(3), true),
        (b"\x02\0\0\0{}".to_vec(), true),
        (speaks(4), false),
    ] {
        let dir = TempDir::new().expect("a temporary directory");
        let config = Config {
            dir: dir.path().into(),
            ..node.inner.config.clone()
        };
        Store::create(dir.path(), config.identity).expect("created");
        Store::import_state(dir.path(), &state).expect("written");
        match Raft::start(config, Arc::new(FixedReply(reply))).await {
            Err(why) => assert!(is_refused && why.to_string().contains("0.3.0"), "{why}"),
            Ok(raft) => {
                assert!(!is_refused);
                let read = raft.barrier().await.expect("it leads");
                assert_eq!(read.level(), Level::MAX_SUPPORTED);
                raft.shutdown().await;
            }
        }
    }
}

/// Simulates a node that received part of the log and then missed the upgrade of the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_below_the_cluster_level_fails_to_start_with_a_hint() {
    let cluster = Cluster::bootstrap().await;
    let first = NodeId(1);
    cluster.kill(first).await;
    let (store, log, _) = open(cluster.dirs[&first].path(), 1);
    let mut log_id = log.last().expect("the log has the bootstrap entry");
    log_id.index += 1;
    let upgrade = ClusterChange::Raise {
        level: Level(9),
        speaks: vec![(first, Level(9))],
    };
    let write = ClientWrite::cluster(Uuid::nil(), 1, upgrade);
    let entry = Entry {
        log_id,
        payload: openraft::EntryPayload::Normal(Request(vec![write])),
    };
    store.set_committed(Some(log_id));
    let append = Write::Append(vec![(log_id.index, codec::encode(&entry))]);
    store.write_wait(append).await.expect("written");
    store.close();
    let error = cluster.try_start(first).await.err();
    let error = error.expect("the level is unsupported").to_string();
    assert!(
        error.contains("is at level 9") && error.contains("upgrade this node"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stops_when_the_leader_lacks_an_entry_that_it_applied() {
    let cluster = Cluster::with_three_voters().await;
    let first = cluster.wait_leader().await;
    let (restored, absent) = (NodeId(first.0 % 3 + 1), NodeId((first.0 + 1) % 3 + 1));
    let node = cluster.node(first);
    let backup = TempDir::new().expect("a temporary directory");
    let copy = |from: &TempDir, to: &TempDir| {
        for file in ["raft.redb", "raft.tail"] {
            std::fs::copy(from.path().join(file), to.path().join(file)).expect("copied");
        }
    };
    for id in [restored, absent] {
        cluster.node(id).barrier().await.expect("caught up");
    }
    cluster.kill(restored).await;
    copy(&cluster.dirs[&restored], &backup);
    cluster.start(restored).await;
    cluster.kill(absent).await;
    assert!(done(
        &node.propose(set("option", "lost")).await.expect("written")
    ));

    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .insert(first);
    cluster.kill(restored).await;
    copy(&backup, &cluster.dirs[&restored]);
    let others = [cluster.start(restored).await, cluster.start(absent).await];
    let has_leader = || others.iter().any(|it| it.leadership().borrow().mine);
    cluster
        .wait_until("the others elect a leader", has_leader)
        .await;
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .clear();

    let why = tokio::time::timeout(Duration::from_secs(30), node.stopped()).await;
    assert!(why.expect("it stops").contains("has diverged"));
    cluster.kill(first).await;
    let error = cluster.try_start(first).await.err().expect("it stays down");
    assert!(error.to_string().contains("join again"), "{error}");
    let written = others[0].propose(set("option", "new")).await;
    assert!(done(&written.expect("the others continue")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_few_large_entries_are_compacted_and_a_snapshot_can_be_requested() {
    let cluster = Cluster::bootstrap().await;
    let node = cluster.any();
    let large = |round: u32| format!("{round}{}", "x".repeat(1 << 20));
    for round in 0..5 {
        let written = node.propose(set("option", &large(round))).await;
        assert!(done(&written.expect("written")));
    }
    let purged = || node.inner.metrics().purged.is_some();
    cluster.wait_until("the log is compacted", purged).await;

    let written = node.propose(set("option", "last")).await.expect("written");
    node.snapshot_now().await.expect("written");
    let snapshot = node.inner.metrics().snapshot.expect("snapshot taken");
    assert!(snapshot.index >= written.index);
    cluster.kill(NodeId(1)).await;
    let node = cluster.start(NodeId(1)).await;
    assert_eq!(value(&node, "option"), Some("last".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_store_is_rebuilt_only_by_a_majority_of_the_others() {
    let cluster = Cluster::with_three_voters().await;
    let damaged = cluster.wait_leader().await;
    let other = NodeId(damaged.0 % 3 + 1);
    let written = cluster.node(damaged).propose(set("kept", "1")).await;
    assert!(done(&written.expect("written")));
    cluster.kill(damaged).await;
    cluster.kill(other).await;
    let file = cluster.dirs[&damaged].path().join("raft.redb");
    std::fs::write(&file, vec![7; 1 << 20]).expect("writable");
    let alone = cluster.try_start(damaged).await;
    assert!(matches!(alone, Err(Error::Damaged { .. })));

    cluster.start(other).await;
    let back = cluster.start(damaged).await;
    assert_eq!(value(&back, "kept"), Some("1".into()));
    // It votes again: the write needs it.
    cluster.kill(other).await;
    let written = back.propose(set("new", "1")).await;
    assert!(done(&written.expect("written")));
}
