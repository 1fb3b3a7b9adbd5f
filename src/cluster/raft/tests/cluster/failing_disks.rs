//! Disks that reject writes: the node stays up, keeps reading and writing through its peers, and
//! votes again once the disk works.

use std::os::unix::fs::MetadataExt as _;

use futures_util::FutureExt as _;

use super::*;

fn set_failing(node: &Raft, fails: bool) {
    let faults = node.inner.store.faults();
    faults.fails.store(fails, Ordering::SeqCst);
}

async fn write(node: &Raft, command: Command) {
    let (client, seq) = node.next_write();
    let write = ClientWrite::cib(client, seq, command);
    for _ in 0..4 {
        if let Ok(response) = node.write(write.clone()).await {
            return assert!(done(&response), "{response:?}");
        }
    }
    panic!("node {} cannot write", node.node());
}

async fn counting_cluster() -> Cluster {
    let cluster = Cluster::with_three_voters().await;
    for id in 1..=3 {
        cluster.node(NodeId(id)).barrier().await.expect("caught up");
    }
    write(&cluster.any(), set("count", "0")).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_failing_disk_works_through_its_peers_and_recovers() {
    for is_leader in [true, false] {
        let cluster = counting_cluster().await;
        let leader = cluster.wait_leader().await;
        let id = NodeId(if is_leader {
            leader.0
        } else {
            leader.0 % 3 + 1
        });
        let node = cluster.node(id);
        let initial = node.barrier().await.expect("it has caught up").index;
        let mut changes = node.subscribe();
        set_failing(&node, true);
        for _ in 0..3 {
            write(&node, count()).await;
        }
        node.barrier().await.expect("it reads through a peer");
        assert_eq!(value(&node, "count"), Some("3".into()));
        let failure = node.disk_failure().expect("the failure is reported");
        assert!(failure.contains("injected failure"), "{failure}");
        assert!(node.stopped().now_or_never().is_none());

        set_failing(&node, false);
        // With another voter down, a write commits only on the repaired disk.
        let leader = cluster.wait_leader().await;
        let third = (1..=3).map(NodeId).find(|it| ![id, leader].contains(it));
        cluster.kill(third.expect("there are three")).await;
        write(&node, count()).await;
        node.barrier().await.expect("it follows");
        assert_eq!(node.disk_failure(), None);
        let mut counts = Vec::new();
        while counts.last().is_none_or(|it| it != "4") {
            let change = tokio::time::timeout(Duration::from_secs(10), changes.next()).await;
            let change = change
                .expect("in time")
                .expect("none missed")
                .expect("Raft runs");
            // A state is published before its change, so the barrier may have overtaken that one.
            let pair = (change.after.root().find_id("count")).filter(|_| change.index > initial);
            counts.extend(pair.and_then(|it| it.get("value")).map(str::to_owned));
        }
        assert_eq!(counts, ["1", "2", "3", "4"], "each change is seen once");

        cluster.kill(id).await;
        let node = cluster.start(id).await;
        write(&node, count()).await;
        node.barrier().await.expect("its store opens");
        assert_eq!(value(&node, "count"), Some("5".into()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_disk_counts_toward_no_majority_and_does_not_block_a_shutdown() {
    let cluster = counting_cluster().await;
    let leader = cluster.node(cluster.wait_leader().await);
    let failing = NodeId(leader.node().0 % 3 + 1);
    cluster.kill(NodeId(failing.0 % 3 + 1)).await;
    set_failing(&cluster.node(failing), true);
    let limit = Duration::from_secs(2);
    assert!(!cluster.node(failing).test_disk(limit).await);
    assert!(leader.test_disk(10 * limit).await);
    assert!(leader.propose(count()).await.is_err());
    assert_eq!(value(&cluster.node(failing), "count"), Some("0".into()));
    let shutdown = tokio::time::timeout(Duration::from_secs(10), cluster.kill(failing));
    shutdown.await.expect("it shuts down");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_reads_what_is_committed_while_a_write_waits_for_its_disk() {
    let cluster = Cluster::bootstrap().await;
    let node = cluster.node(cluster.wait_leader().await);
    write(&node, set("count", "0")).await;
    set_failing(&node, true);
    let read = async {
        let has_failed = || node.disk_failure().is_some();
        cluster.wait_until("the failure", has_failed).await;
        let read = node.barrier().await;
        let seen = value(&node, "count");
        set_failing(&node, false);
        read.map(|_| seen)
    };
    let ((), seen) = tokio::join!(write(&node, count()), read);
    assert_eq!(seen.expect("it reads"), Some("0".into()));
    node.barrier().await.expect("it reads again");
    assert_eq!(value(&node, "count"), Some("1".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_failing_disk_catches_up_from_a_snapshot() {
    let cluster = counting_cluster().await;
    let leader = cluster.node(cluster.wait_leader().await);
    let node = cluster.node(NodeId(leader.node().0 % 3 + 1));
    let disconnected = || cluster.network.disconnected.lock().expect("not poisoned");
    set_failing(&node, true);
    write(&leader, count()).await;
    let has_failed = || node.disk_failure().is_some();
    cluster.wait_until("the failure", has_failed).await;
    disconnected().insert(node.node());
    for _ in 0..3 {
        write(&leader, count()).await;
    }
    leader.snapshot_now().await.expect("written");
    let index = leader.local().index;
    let core = leader.inner.core();
    core.trigger().purge_log(index).await.expect("requested");
    let is_purged = || {
        leader
            .inner
            .metrics()
            .purged
            .is_some_and(|it| it.index >= index)
    };
    cluster.wait_until("the purge", is_purged).await;
    write(&leader, count()).await;
    disconnected().clear();
    let has_count = |count: &str| value(&node, "count").as_deref() == Some(count);
    cluster.wait_until("the snapshot", || has_count("5")).await;

    set_failing(&node, false);
    write(&leader, count()).await;
    let index = Some(leader.local().index);
    let has_caught_up = || node.inner.machine.applied_index() >= index;
    cluster.wait_until("its own log", has_caught_up).await;
    assert!(has_count("6"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_space_is_reserved_beyond_the_end_of_the_database() {
    let cluster = Cluster::bootstrap().await;
    write(&cluster.any(), set("large", &"x".repeat(2 << 20))).await;
    let path = cluster.dirs[&NodeId(1)].path().join("raft.redb");
    let is_reserved = || {
        let file = path.metadata().expect("the database exists");
        file.blocks() * 512 >= file.len() + (16 << 20)
    };
    cluster.wait_until("the reserve", is_reserved).await;
}
