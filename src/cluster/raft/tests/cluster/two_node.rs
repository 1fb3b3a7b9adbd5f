//! Two voters without a witness, on real openraft and disks: which node continues, and which writes
//! survive.

use super::*;
use crate::raft::MemberRole;
use crate::raft::two_node::Phase;
use crate::raft::two_node_driver::TwoNodeRequest;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

fn device() -> Command {
    let device = Element::new("primitive")
        .with("id", "fence")
        .with("class", "stonith")
        .with("type", "fence_hook");
    Command::modify("resources", device).or_create()
}

fn phase(raft: &Raft) -> Option<Phase> {
    raft.two_node().map(|status| status.phase)
}

/// Starts two voters in two-node mode with a fence device, and waits until they are in contact.
async fn two_node_cluster() -> Cluster {
    let cluster = Cluster::bootstrap().await.join(MemberRole::Voter).await;
    let any = cluster.any();
    assert!(done(&any.propose(device()).await.expect("written")));
    let on = any.change(ClusterChange::TwoNode { on: true }).await;
    assert!(done(&on.expect("written")));
    let both = [cluster.node(ONE), cluster.node(TWO)];
    let in_contact = || both.iter().all(|n| phase(n) == Some(Phase::Together));
    cluster
        .wait_until("the nodes are in contact", in_contact)
        .await;
    cluster.wait_leader().await;
    cluster
}

async fn wait_for_fencing_request(raft: &Raft) -> u64 {
    let mut requests = raft.take_two_node_requests().expect("taken once");
    let request = tokio::time::timeout(Duration::from_secs(20), requests.recv()).await;
    let Ok(Some(TwoNodeRequest::Fence { number, .. })) = request else {
        panic!("expected a fencing request, got {request:?}");
    };
    number
}

fn other(id: NodeId) -> NodeId {
    NodeId(3 - id.0)
}

/// Waits until both nodes vote, then checks that each reads the other's writes.
async fn wait_until_both_vote(cluster: &Cluster) {
    let both = [cluster.node(ONE), cluster.node(TWO)];
    let voters = || {
        both.iter().all(|n| {
            n.voters() == [BTreeSet::from([ONE, TWO])] && phase(n) == Some(Phase::Together)
        })
    };
    cluster.wait_until("both vote", voters).await;
    for node in &both {
        let text = format!("again from {}", node.node());
        assert!(done(
            &node.propose(set("again", &text)).await.expect("written")
        ));
    }
    let [one, two] = &both;
    one.barrier().await.expect("the cluster has quorum");
    two.barrier().await.expect("the cluster has quorum");
    assert_eq!(
        crate::xml::write::compact(one.local().cib.root()),
        crate::xml::write::compact(two.local().cib.root())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_node_mode_requires_a_fence_device_and_two_voters() {
    let cluster = Cluster::bootstrap().await;
    let first = cluster.node(ONE);
    let refused = async || {
        let response = first.change(ClusterChange::TwoNode { on: true }).await;
        response
            .expect("answered")
            .outcome
            .message()
            .expect("refused")
    };
    let why = refused().await;
    assert!(
        why.contains("no fence device") && why.contains("--role witness"),
        "{why}"
    );
    assert!(done(&first.propose(device()).await.expect("written")));
    assert!(done(
        &first
            .propose(set("stonith-enabled", "false"))
            .await
            .expect("written")
    ));
    assert!(refused().await.contains("fencing is off"));
    assert!(done(
        &first
            .propose(set("stonith-enabled", "true"))
            .await
            .expect("written")
    ));
    let on = first.change(ClusterChange::TwoNode { on: true }).await;
    assert!(done(&on.expect("written")));
    assert_eq!(phase(&first), None, "one node needs no peer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_the_loss_of_either_node_only_after_fencing() {
    let cluster = two_node_cluster().await;
    for round in 0..2_u32 {
        let leader = cluster.wait_leader().await;
        // Lose the leader in the first round and the follower in the second.
        let lost = if round == 0 { leader } else { other(leader) };
        let survivor = cluster.node(other(lost));
        let text = format!("round {round}");
        assert!(done(
            &survivor.propose(set("kept", &text)).await.expect("written")
        ));
        cluster.kill(lost).await;
        let number = wait_for_fencing_request(&survivor).await;
        assert_eq!(phase(&survivor), Some(Phase::Fencing));
        cluster
            .wait_until("it does not lead", || !survivor.leadership().borrow().mine)
            .await;
        let term = survivor.term_seen();
        survivor.peer_fenced(number, Ok("the switch".into()), false);
        cluster
            .wait_until("it leads alone", || {
                assert!(phase(&survivor).is_some(), "the mode is never off");
                cluster.leader() == Some(survivor.node())
            })
            .await;
        assert!(survivor.term_seen() > term);
        assert_eq!(survivor.voters(), [BTreeSet::from([survivor.node()])]);
        assert_eq!(value(&survivor, "kept"), Some(text));
        let loss = survivor.lost_peer().expect("known");
        assert_eq!((loss.peer, loss.by.as_str()), (lost, "the switch"));
        assert!(done(
            &survivor.propose(set("alone", "1")).await.expect("written")
        ));
        // The sole voter restarts without its peer.
        cluster.kill(survivor.node()).await;
        let survivor = cluster.start(survivor.node()).await;
        cluster
            .wait_until("it leads again", || {
                cluster.leader() == Some(survivor.node())
            })
            .await;
        cluster.start(lost).await;
        wait_until_both_vote(&cluster).await;
        cluster.restart_both().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_daemon_fences_its_lost_peer_in_its_own_turn() {
    let cluster = two_node_cluster().await;
    let lost = cluster.wait_leader().await;
    let (id, file) = (other(lost), tempfile::NamedTempFile::new().unwrap());
    let record = || std::fs::read(file.path()).unwrap();
    cluster.node(id).open_succession(file.path(), 7).unwrap();
    cluster.kill(lost).await;
    wait_for_fencing_request(&cluster.node(id)).await;
    let at_crash = record();
    cluster.kill(id).await;
    assert!(record().is_empty(), "a shutdown passes nothing on");
    std::fs::write(file.path(), at_crash).unwrap();

    let survivor = cluster.start(id).await;
    cluster
        .wait_until("it waits", || phase(&survivor) == Some(Phase::Waiting))
        .await;
    survivor.open_succession(file.path(), 7).unwrap();
    wait_for_fencing_request(&survivor).await;
    assert!(
        survivor.peer_overdue_ms() >= 5_000,
        "turns count from the loss"
    );
    assert!(!record().is_empty());
    survivor.leave().await;
    assert!(record().is_empty(), "the peer may now continue alone");
}

impl Raft {
    fn term_seen(&self) -> u64 {
        self.highest_term()
            .load(std::sync::atomic::Ordering::SeqCst)
    }
}

impl Cluster {
    /// Restarts both nodes, so that their `Raft::take_two_node_requests` receivers can be taken
    /// again.
    async fn restart_both(&self) {
        for id in [ONE, TWO] {
            self.kill(id).await;
        }
        for id in [ONE, TWO] {
            self.start(id).await;
        }
        wait_until_both_vote(self).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncommitted_write_of_the_dead_leader_is_dropped_on_return() {
    let cluster = two_node_cluster().await;
    let leader = cluster.wait_leader().await;
    let survivor = cluster.node(other(leader));
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .insert(leader);
    let old = cluster.node(leader);
    let write = tokio::spawn(async move { old.propose(set("orphan", "1")).await });
    let number = wait_for_fencing_request(&survivor).await;
    cluster.kill(leader).await;
    assert!(!matches!(write.await, Ok(Ok(_))), "nobody acknowledged it");
    // Fencing failed, so the survivor must not continue.
    survivor.peer_fenced(number, Err("timed out".into()), false);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(phase(&survivor), Some(Phase::Together));
    assert!(survivor.propose(set("early", "1")).await.is_err());
    survivor
        .confirm_peer_down(leader, "ann")
        .expect("the confirmation is accepted");
    cluster
        .wait_until("it leads alone", || {
            cluster.leader() == Some(survivor.node())
        })
        .await;
    assert!(done(
        &survivor.propose(set("later", "1")).await.expect("written")
    ));
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .clear();
    let back = cluster.start(leader).await;
    wait_until_both_vote(&cluster).await;
    assert_eq!(value(&back, "orphan"), None);
    assert_eq!(value(&back, "later"), Some("1".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starting_node_waits_for_its_peer_or_a_confirmation() {
    let cluster = two_node_cluster().await;
    for id in [ONE, TWO] {
        cluster.kill(id).await;
    }
    let first = cluster.start(ONE).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(phase(&first), Some(Phase::Waiting));
    assert_eq!(first.leadership().borrow().leader, None);
    first
        .confirm_peer_down(TWO, "ann")
        .expect("a waiting node accepts the confirmation");
    cluster
        .wait_until("it leads alone", || cluster.leader() == Some(ONE))
        .await;
    assert!(done(
        &first.propose(set("alone", "1")).await.expect("written")
    ));
    let second = cluster.start(TWO).await;
    wait_until_both_vote(&cluster).await;
    assert_eq!(value(&second, "alone"), Some("1".into()));
    // Restarting both needs no manual confirmation.
    cluster.restart_both().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_shuts_down_cleanly_is_not_fenced() {
    let cluster = two_node_cluster().await;
    let leader = cluster.wait_leader().await;
    let stays = cluster.node(other(leader));
    cluster.node(leader).leave().await;
    cluster
        .wait_until("the remaining node leads alone", || {
            stays.leadership().borrow().mine
        })
        .await;
    assert_eq!(stays.lost_peer().expect("known").by, "its own word");
    cluster.kill(leader).await;
    assert!(done(
        &stays.propose(set("alone", "1")).await.expect("written")
    ));
    cluster.start(leader).await;
    wait_until_both_vote(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_peer_is_fenced_only_after_the_loss_timeout_and_can_return_before_that_completes() {
    let cluster = two_node_cluster().await;
    let (one, two) = (cluster.node(ONE), cluster.node(TWO));
    for node in [&one, &two] {
        node.set_loss_timeout(Duration::from_secs(3600));
    }
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .insert(TWO);
    // Wait until the peer has been unresponsive for longer than Raft's own timeouts.
    let silent = || one.two_node().is_some_and(|now| now.silent_ms > 3000);
    cluster.wait_until("the peer is unresponsive", silent).await;
    assert_eq!([phase(&one), phase(&two)], [Some(Phase::Together); 2]);

    one.set_loss_timeout(Duration::from_secs(2));
    let number = wait_for_fencing_request(&one).await;
    assert_eq!(one.withdrawable_fencing(), None);
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .clear();
    let returned = || one.withdrawable_fencing() == Some(number);
    cluster
        .wait_until("the peer responds again", returned)
        .await;
    one.peer_fenced(number, Err("withdrawn".into()), false);
    assert_eq!(one.withdrawable_fencing(), None);
    cluster.wait_leader().await;
    wait_until_both_vote(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_whose_whole_log_is_purged_find_each_other_after_a_restart() {
    let cluster = two_node_cluster().await;
    wait_until_both_vote(&cluster).await;
    for id in [ONE, TWO] {
        let node = cluster.node(id);
        node.snapshot_now().await.expect("written");
        let (core, applied) = (node.inner.core(), node.local().index);
        core.trigger().purge_log(applied).await.expect("running");
        let is_purged = || core.metrics().borrow().purged.map(|it| it.index) >= Some(applied);
        cluster.wait_until("the log is purged", is_purged).await;
    }
    for id in [ONE, TWO] {
        cluster.kill(id).await;
    }
    for id in [ONE, TWO] {
        cluster.start(id).await;
    }
    wait_until_both_vote(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_that_restarts_during_its_fencing_waits_for_the_result() {
    let cluster = two_node_cluster().await;
    let survivor = cluster.node(ONE);
    cluster.kill(TWO).await;
    wait_for_fencing_request(&survivor).await;
    // The survivor hears the restarted peer's requests, but gets no response to its own.
    *cluster.network.drops.lock().expect("lock not poisoned") =
        Some(Box::new(|from, _, _| from == ONE));
    let restarted_at = crate::clock::Mono::now();
    cluster.start(TWO).await;
    let is_noticed = || survivor.withdrawable_fencing().is_some();
    cluster
        .wait_until("the restart is noticed", is_noticed)
        .await;
    let silent_ms = survivor.two_node().expect("the mode is on").silent_ms;
    assert!(silent_ms <= crate::clock::Mono::now().since(restarted_at));
    assert_eq!(phase(&cluster.node(TWO)), Some(Phase::Waiting));
    *cluster.network.drops.lock().expect("lock not poisoned") = None;
    let number = survivor.withdrawable_fencing().expect("it is pending");
    survivor.peer_fenced(number, Err("withdrawn".into()), false);
    wait_until_both_vote(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_fences_its_peer_only_while_its_own_disk_works() {
    let cluster = two_node_cluster().await;
    let node = cluster.node(ONE);
    let fails = &node.inner.store.faults().fails;
    fails.store(true, Ordering::SeqCst);
    assert!(!node.test_disk(Duration::from_millis(500)).await);
    node.set_loss_timeout(Duration::ZERO);
    cluster.kill(TWO).await;
    let is_silent = || node.two_node().is_some_and(|it| it.silent_ms > 2_000);
    cluster.wait_until("the peer is silent", is_silent).await;
    assert_eq!(phase(&node), Some(Phase::Together));
    fails.store(false, Ordering::SeqCst);
    wait_for_fencing_request(&node).await;
}
