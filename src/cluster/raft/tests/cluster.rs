//! Three nodes in one process, on a simulated network that can drop and delay messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::super::handle::{Config, Raft};
use super::super::store::Store;
use super::super::types::{
    ClientWrite, ClusterChange, Error, Member, MemberRole, Outcome, Timing, TokenRecord, Transport,
    TransportError, WriteResponse,
};
use super::identity;
use crate::cib::Command;
use crate::terms::NodeId;
use crate::xml::Element;

mod disks;
mod failing_disks;
mod two_node;
mod voters;

/// Selects messages by sender, receiver and content.
type Filter = Box<dyn Fn(NodeId, NodeId, &[u8]) -> bool + Send>;

#[derive(Default)]
struct SimulatedNetwork {
    nodes: Mutex<BTreeMap<NodeId, Raft>>,
    disconnected: Mutex<BTreeSet<NodeId>>,
    /// Nodes that process requests but whose responses are lost.
    losing_responses: Mutex<BTreeSet<NodeId>>,
    /// Delay of large messages, in milliseconds.
    slow_ms: AtomicU64,
    /// Messages that are not delivered.
    drops: Mutex<Option<Filter>>,
}

struct NodeTransport {
    from: NodeId,
    network: Arc<SimulatedNetwork>,
}

#[async_trait::async_trait]
impl Transport for NodeTransport {
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        let unreachable = |why: &str| TransportError::Unreachable {
            to,
            why: why.into(),
        };
        let node = self
            .network
            .nodes
            .lock()
            .expect("lock not poisoned")
            .get(&to)
            .cloned();
        let node = node.ok_or_else(|| unreachable("not running"))?;
        let is_disconnected = |id| {
            self.network
                .disconnected
                .lock()
                .expect("lock not poisoned")
                .contains(&id)
        };
        if is_disconnected(to) || is_disconnected(self.from) {
            return Err(unreachable("cut"));
        }
        let from = self.from;
        let matches = |filter: &Filter| filter(from, to, &message);
        if self
            .network
            .drops
            .lock()
            .expect("lock not poisoned")
            .iter()
            .any(matches)
        {
            return Err(unreachable("dropped"));
        }
        let slow_ms = self.network.slow_ms.load(Ordering::SeqCst);
        if slow_ms > 0 && message.len() > 200_000 {
            sleep(Duration::from_millis(slow_ms)).await;
        }
        // As on a real network, the receiver continues if the sender times out.
        let response = tokio::spawn(async move { node.receive(from, &message).await });
        let response = response.await.map_err(|_| unreachable("stopped"))?;
        if is_disconnected(to)
            || self
                .network
                .losing_responses
                .lock()
                .expect("lock not poisoned")
                .contains(&to)
        {
            return Err(TransportError::Lost {
                to,
                why: "cut".into(),
            });
        }
        Ok(response)
    }

    fn members(&self, _: &BTreeMap<NodeId, Member>) {}
}

struct Cluster {
    /// Timeouts long enough for a machine that is busy with a build.
    timing: Timing,
    network: Arc<SimulatedNetwork>,
    dirs: BTreeMap<NodeId, TempDir>,
}

impl Cluster {
    /// Bootstraps a single-node cluster.
    async fn bootstrap() -> Self {
        let cluster = Self {
            timing: Timing::scaled(3),
            network: Arc::default(),
            dirs: BTreeMap::new(),
        };
        let cluster = cluster.with_dir(NodeId(1));
        let first = cluster.start(NodeId(1)).await;
        cluster
            .wait_until("bootstrapped", || first.local().uuid.is_some())
            .await;
        cluster
    }

    async fn with_three_voters() -> Self {
        let mut cluster = Self::bootstrap().await;
        for _ in 0..2 {
            cluster = cluster.join(MemberRole::Voter).await;
        }
        // Followers that still have the joint configuration cannot elect a leader without node 1.
        for id in cluster.dirs.keys() {
            let has_left_joint = || {
                let config = cluster.node(*id).inner.metrics().membership_config;
                matches!(&config.membership().get_joint_config()[..], [voters] if voters.len() == 3)
            };
            cluster.wait_until("three voters", has_left_joint).await;
        }
        cluster
    }

    fn with_dir(mut self, id: NodeId) -> Self {
        let dir = TempDir::new().expect("a temporary directory");
        Store::create(dir.path(), identity(id.0)).expect("created");
        self.dirs.insert(id, dir);
        self
    }

    async fn join(self, role: MemberRole) -> Self {
        let hash = format!("hash {}", self.dirs.len());
        let any = self.any();
        let token = TokenRecord {
            hash: hash.clone(),
            expires_s: 100,
            role,
            used: None,
            remote: None,
        };
        any.change(ClusterChange::AddToken(token))
            .await
            .expect("written");
        let name = format!("n{}", self.dirs.len() + 1);
        let response = any
            .change(join(&hash, 99, &name, "key"))
            .await
            .expect("written");
        let Outcome::Joined { id } = response.outcome else {
            panic!("{response:?}");
        };
        let cluster = self.with_dir(id);
        let node = cluster.start(id).await;
        cluster
            .wait_until("the new member has applied its own join", || {
                node.local().members.contains_key(&id)
            })
            .await;
        if role.votes() {
            // Wait for the joint configuration to end, since it also needs a majority of the old
            // voters.
            let votes = || {
                let metrics = any.inner.core().metrics().borrow().clone();
                let joint = metrics
                    .membership_config
                    .membership()
                    .get_joint_config()
                    .clone();
                joint.len() == 1 && joint[0].contains(&id)
            };
            cluster.wait_until("the new member votes", votes).await;
        }
        cluster
    }

    async fn start(&self, id: NodeId) -> Raft {
        self.try_start(id).await.expect("starts")
    }

    async fn try_start(&self, id: NodeId) -> Result<Raft, Error> {
        let config = Config {
            dir: self.dirs[&id].path().to_owned(),
            identity: identity(id.0),
            cluster_name: "test".into(),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            key: "key".into(),
            timing: Timing {
                write_deadline_ms: 5000,
                ..self.timing
            },
            snapshot_every: 50,
        };
        let transport = NodeTransport {
            from: id,
            network: Arc::clone(&self.network),
        };
        let peer = self
            .network
            .nodes
            .lock()
            .expect("lock not poisoned")
            .values()
            .next()
            .cloned();
        let members = peer
            .map(|it| it.local().members.clone())
            .unwrap_or_default();
        let raft = Raft::start_or_repair(config, Arc::new(transport), &members).await?;
        self.network
            .nodes
            .lock()
            .expect("lock not poisoned")
            .insert(id, raft.clone());
        Ok(raft)
    }

    /// Stops a node as if it had crashed, without notifying the others.
    async fn kill(&self, id: NodeId) {
        let node = self
            .network
            .nodes
            .lock()
            .expect("lock not poisoned")
            .remove(&id);
        node.expect("running").shutdown().await;
    }

    fn node(&self, id: NodeId) -> Raft {
        self.network.nodes.lock().expect("lock not poisoned")[&id].clone()
    }

    fn any(&self) -> Raft {
        let nodes = self.network.nodes.lock().expect("lock not poisoned");
        nodes.values().next().expect("a node is running").clone()
    }

    fn leader(&self) -> Option<NodeId> {
        let nodes = self.network.nodes.lock().expect("lock not poisoned");
        let leads = |node: &&Raft| node.leadership().borrow().mine;
        nodes.values().find(leads).map(Raft::node)
    }

    async fn wait_until(&self, what: &str, mut done: impl FnMut() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(10);
        while !done() {
            assert!(Instant::now() < deadline, "{what}: not within 10 s");
            sleep(Duration::from_millis(5)).await;
        }
    }

    async fn wait_leader(&self) -> NodeId {
        self.wait_until("a leader", || self.leader().is_some())
            .await;
        self.leader().expect("a leader was just elected")
    }
}

fn join(hash: &str, now_s: i64, name: &str, key: &str) -> ClusterChange {
    ClusterChange::Join {
        hash: hash.into(),
        now_s,
        name: name.into(),
        addresses: Vec::new(),
        key: key.into(),
        speaks: crate::raft::Level::MAX_SUPPORTED,
    }
}

/// Increments a counter in the CIB, which reveals writes that are applied twice.
fn count() -> Command {
    let pair = Element::new("nvpair")
        .with("id", "count")
        .with("name", "count")
        .with("value", "value++");
    let mut command = Command::modify("crm_config", pair);
    command.flags.score = true;
    command
}

fn set(id: &str, value: &str) -> Command {
    let pair = Element::new("nvpair")
        .with("id", id)
        .with("name", id)
        .with("value", value);
    let set = Element::new("cluster_property_set")
        .with("id", "options")
        .with_child(pair);
    Command::modify("crm_config", set).or_create()
}

fn value(raft: &Raft, id: &str) -> Option<String> {
    let state = raft.local();
    let pair = state.cib.root().find_id(id)?;
    pair.get("value").map(str::to_owned)
}

fn done(response: &WriteResponse) -> bool {
    matches!(response.outcome, Outcome::Done(_))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_read_and_write_and_survive_leader_loss() {
    let cluster = Cluster::with_three_voters().await;
    for id in 1..=3 {
        let node = cluster.node(NodeId(id));
        let written = node
            .propose(set("option", &format!("from {id}")))
            .await
            .expect("written");
        assert!(done(&written), "{written:?}");
        for reader in 1..=3 {
            let reader = cluster.node(NodeId(reader));
            reader.barrier().await.expect("a majority is up");
            assert_eq!(value(&reader, "option"), Some(format!("from {id}")));
        }
    }
    let state = cluster.any().local();
    let nodes: Vec<_> = state
        .cib
        .section("nodes")
        .expect("present")
        .children()
        .map(|n| n.get("uname"))
        .collect();
    assert_eq!(nodes, [Some("n1"), Some("n2"), Some("n3")]);
    assert_eq!(
        state.history.entries().count(),
        6,
        "three joined, three writes"
    );

    let old = cluster.wait_leader().await;
    let before = cluster
        .any()
        .highest_term()
        .load(std::sync::atomic::Ordering::SeqCst);
    let old_term = cluster.node(old).leadership().borrow().term;
    let began = Instant::now();
    cluster.kill(old).await;
    let new = cluster.wait_leader().await;
    println!(
        "new leader after {:?} (with closing the old one)",
        began.elapsed()
    );
    assert_ne!(old, new);
    let node = cluster.any();
    assert!(done(
        &node.propose(set("option", "after")).await.expect("written")
    ));
    assert!(
        node.highest_term()
            .load(std::sync::atomic::Ordering::SeqCst)
            > before
    );

    // A write from the old coordinator's term must be rejected.
    let late = node.propose_in(old_term, set("option", "late")).await;
    assert!(!done(&late.expect("answered")));
    assert_eq!(
        value(&cluster.node(new), "option"),
        Some("after".into()),
        "refused"
    );
    let term = cluster.node(new).leadership().borrow().term;
    let written = node.propose_in(term, set("other", "in time")).await;
    assert!(done(&written.expect("written")));

    let back = cluster.start(old).await;
    back.barrier().await.expect("it follows");
    assert_eq!(value(&back, "option"), Some("after".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_slower_than_a_lease_arrives_without_leader_change() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.wait_leader().await;
    let node = cluster.node(leader);
    let term = node.leadership().borrow().term;
    cluster.network.slow_ms.store(2500, Ordering::SeqCst);
    let long = "x".repeat(1 << 20);
    let (long, short) = tokio::join!(node.propose(set("long", &long)), async {
        sleep(Duration::from_millis(500)).await;
        node.propose(set("short", "after it")).await
    });
    assert!(done(&long.expect("written")) && done(&short.expect("written")));
    let now = *node.leadership().borrow();
    assert!(now.mine && now.term == term, "{now:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commit_waits_for_the_leaders_disk_and_a_stalled_leader_is_replaced() {
    let cluster = Cluster::with_three_voters().await;
    let old = cluster.wait_leader().await;
    let node = cluster.node(old);
    let first = node.propose(set("count", "0")).await;
    assert!(done(&first.expect("written")));
    let before = node.inner.log.last();
    let hangs = &node.inner.store.faults().hangs;
    hangs.store(true, Ordering::SeqCst);
    let writer = node.clone();
    let writing = tokio::spawn(async move { writer.propose(count()).await });
    let others = (1..=3).map(NodeId).filter(|id| *id != old);
    let others: Vec<Raft> = others.map(|id| cluster.node(id)).collect();
    let is_replicated = || others.iter().all(|other| other.inner.log.last() > before);
    cluster
        .wait_until("the others have the entry", is_replicated)
        .await;
    // Wait long enough for the followers' acknowledgements to arrive, but far less than an election
    // timeout.
    sleep(Duration::from_millis(300)).await;
    let incremented = Some("1".to_owned());
    assert!(
        !writing.is_finished()
            && others
                .iter()
                .all(|other| value(other, "count") != incremented),
        "the write was committed before it was on the leader's disk"
    );
    cluster
        .wait_until("another leader", || {
            others.iter().any(|other| other.leadership().borrow().mine)
        })
        .await;
    cluster
        .wait_until("the old leader steps down", || {
            !node.leadership().borrow().mine
        })
        .await;
    let new = others.iter().find(|other| other.leadership().borrow().mine);
    let written = new.expect("a leader exists").propose(count()).await;
    assert!(done(
        &written.expect("the write commits without the stalled node")
    ));
    hangs.store(false, Ordering::SeqCst);
    writing.await.expect("no panic").expect("written");
    for node in others.iter().chain([&node]) {
        node.barrier().await.expect("all nodes are up");
        assert_eq!(
            value(node, "count"),
            Some("2".into()),
            "each write is applied once"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_with_a_restored_disk_catches_up() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.wait_leader().await;
    let node = cluster.node(leader);
    assert!(done(
        &node.propose(set("option", "old")).await.expect("written")
    ));
    let other = (1..=3).map(NodeId).find(|id| *id != leader);
    let other = other.expect("three nodes");
    let dir = cluster.dirs[&other].path();
    let older = TempDir::new().expect("a temporary directory");
    let copy = |from: &std::path::Path, to: &std::path::Path| {
        for file in ["raft.redb", "raft.tail"] {
            std::fs::copy(from.join(file), to.join(file)).expect("copied");
        }
    };
    cluster.kill(other).await;
    copy(dir, older.path());
    let back = cluster.start(other).await;
    for round in 0..20 {
        let written = node.propose(set("option", &round.to_string())).await;
        assert!(done(&written.expect("written")));
    }
    back.barrier().await.expect("the node has caught up");
    cluster.kill(other).await;
    copy(older.path(), dir);
    let back = cluster.start(other).await;
    let newest = || value(&back, "option").as_deref() == Some("19");
    cluster.wait_until("it has caught up", newest).await;
    let written = node.propose(set("option", "new")).await;
    assert!(done(&written.expect("the leader still leads")));
    assert!(node.leadership().borrow().mine);
    back.barrier().await.expect("it follows");
    assert_eq!(value(&back, "option"), Some("new".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_retried_across_leader_changes_is_applied_once() {
    let cluster = Cluster::with_three_voters().await;
    let first = cluster.any();
    assert!(done(
        &first.propose(set("count", "0")).await.expect("written")
    ));
    let client = Uuid::from_u128(5);
    let mut written = 0;
    for round in 0..6_u64 {
        let leader = cluster.wait_leader().await;
        let other = NodeId(leader.0 % 3 + 1);
        // The leader applies the write, but its responses are lost; then it is disconnected.
        cluster
            .network
            .losing_responses
            .lock()
            .expect("lock not poisoned")
            .insert(leader);
        let writer = cluster.node(other);
        let write = ClientWrite::cib(client, round + 1, count());
        let again = writer.clone();
        let repeated = write.clone();
        let task = tokio::spawn(async move { again.write(repeated).await });
        sleep(Duration::from_millis(50)).await;
        cluster
            .network
            .disconnected
            .lock()
            .expect("lock not poisoned")
            .insert(leader);
        let response = task.await.expect("no panic").expect("another one leads");
        assert!(done(&response), "{response:?}");
        written += 1;
        // The client retries once more after the response.
        assert_eq!(writer.write(write).await.expect("recorded"), response);
        assert_eq!(value(&writer, "count"), Some(written.to_string()));
        cluster
            .network
            .disconnected
            .lock()
            .expect("lock not poisoned")
            .clear();
        cluster
            .network
            .losing_responses
            .lock()
            .expect("lock not poisoned")
            .clear();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_node_cannot_write_and_does_not_disrupt_on_return() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.wait_leader().await;
    let isolated = cluster.node(NodeId(leader.0 % 3 + 1));
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .insert(isolated.node());
    sleep(Duration::from_millis(3000)).await;
    let term = cluster.node(leader).leadership().borrow().term;
    assert_eq!(isolated.leadership().borrow().leader, None);
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .clear();
    isolated.barrier().await.expect("it is back");
    assert_eq!(cluster.leader(), Some(leader));
    assert_eq!(
        isolated.leadership().borrow().term,
        term,
        "the returning node causes no election"
    );

    // A partitioned leader steps down by itself, and its writes are not acknowledged.
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .insert(leader);
    let deposed = cluster.node(leader);
    let write = deposed.propose(set("lost", "1")).await;
    assert!(matches!(write, Err(Error::Unknown(_))), "{write:?}");
    assert!(!deposed.leadership().borrow().mine);
    assert!(deposed.barrier().await.is_err());
    let other = cluster.node(cluster.wait_leader().await);
    assert_ne!(other.node(), leader);
    assert!(done(
        &other.propose(set("kept", "1")).await.expect("written")
    ));
    cluster
        .network
        .disconnected
        .lock()
        .expect("lock not poisoned")
        .clear();
    deposed.barrier().await.expect("it is back");
    assert_eq!(value(&deposed, "kept"), Some("1".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_tokens_are_single_use_and_members_can_be_removed() {
    let cluster = Cluster::with_three_voters()
        .await
        .join(MemberRole::Learner)
        .await;
    let node = cluster.node(NodeId(2));
    let refused = |response: WriteResponse, text: &str| {
        let message = response.outcome.message().expect("refused");
        assert!(message.contains(text), "{message}");
    };
    let submit = async |change| node.change(change).await.expect("answered");
    refused(
        submit(join("no such", 1, "n9", "k")).await,
        "does not know the token",
    );
    refused(
        submit(join("hash 1", 1, "n9", "another key")).await,
        "was used by node 2",
    );
    let again = submit(join("hash 1", 1, "n2", "key")).await;
    assert_eq!(again.outcome, Outcome::Joined { id: NodeId(2) });
    let token = TokenRecord {
        hash: "late".into(),
        expires_s: 10,
        role: MemberRole::Voter,
        used: None,
        remote: None,
    };
    submit(ClusterChange::AddToken(token)).await;
    refused(submit(join("late", 15, "n9", "k")).await, "expired 5 s ago");
    let voters = || {
        cluster
            .node(NodeId(2))
            .inner
            .core()
            .metrics()
            .borrow()
            .membership_config
            .membership()
            .voter_ids()
            .map(|id| id.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(voters(), [1, 2, 3]);

    // Even the leader can be removed.
    let leader = cluster.wait_leader().await;
    let stays = cluster.node(NodeId(leader.0 % 3 + 1));
    let gone = stays
        .change(ClusterChange::Remove {
            id: leader,
            now_s: 1,
        })
        .await;
    assert!(done(&gone.expect("answered")));
    let inner = Arc::clone(&stays.inner);
    let nodes = || {
        inner
            .core()
            .metrics()
            .borrow()
            .membership_config
            .membership()
            .nodes()
            .map(|(id, _)| *id)
            .collect::<Vec<_>>()
    };
    cluster
        .wait_until("the removed node has left the membership", || {
            !nodes().contains(&leader)
        })
        .await;
    cluster.kill(leader).await;
    let state = stays
        .barrier()
        .await
        .expect("the remaining nodes have quorum");
    assert!(state.was_removed(leader));
    assert_eq!(state.next_id, NodeId(5), "its id stays used");
    assert!(
        state
            .cib
            .section("nodes")
            .expect("present")
            .find_id(&leader.to_string())
            .is_none()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_learner_and_restarted_node_start_from_a_snapshot() {
    let cluster = Cluster::bootstrap().await;
    let first = cluster.node(NodeId(1));
    for round in 0..1400 {
        first
            .propose(set("round", &round.to_string()))
            .await
            .expect("written");
    }
    let purged = || first.inner.core().metrics().borrow().purged.is_some();
    cluster.wait_until("the log is purged", purged).await;
    let cluster = cluster.join(MemberRole::Learner).await;
    let learner = cluster.node(NodeId(2));
    assert_eq!(value(&learner, "round"), Some("1399".into()));
    let entries = learner.local().history.entries().count();
    assert_eq!(entries, 500);
    assert!(learner.inner.core().metrics().borrow().snapshot.is_some());

    cluster.kill(NodeId(2)).await;
    cluster.kill(NodeId(1)).await;
    let term = {
        let first = cluster.start(NodeId(1)).await;
        cluster.wait_leader().await;
        assert_eq!(value(&first, "round"), Some("1399".into()));
        first.leadership().borrow().term
    };
    assert!(term.0 >= 2, "it had to win an election again");
    assert_eq!(cluster.any().local().uuid, Some(Uuid::from_u128(7)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred_on_request() {
    let cluster = Cluster::with_three_voters().await;
    let leader = cluster.wait_leader().await;
    let to = NodeId(leader.0 % 3 + 1);
    let began = Instant::now();
    cluster
        .node(leader)
        .step_down(Some(to))
        .await
        .expect("taken over");
    println!("handed over in {:?}", began.elapsed());
    cluster
        .wait_until("the new one leads", || cluster.leader() == Some(to))
        .await;
    assert!(cluster.node(leader).step_down(None).await.is_err());
}
