//! Clusters with slow disks and slow links, on a paused clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::sleep;
use uuid::Uuid;

use super::identity;
use crate::cib::Command;
use crate::clock::{self, Mono};
use crate::raft::simulated::{self, Disk, StoreWriter};
use crate::raft::{Config, Member, MemberRole, Raft, State, Timing, Transport, TransportError};
use crate::terms::NodeId;
use crate::xml::Element;

const STEP_MS: u64 = 5;

#[derive(Default)]
struct Network {
    nodes: BTreeMap<u32, Raft>,
    /// The round trip of each node's link. A message takes the slower of its two links.
    round_trips_ms: BTreeMap<u32, u64>,
}

#[derive(Clone)]
struct Endpoint(u32, Arc<Mutex<Network>>);

impl Endpoint {
    /// Returns the recipient after the one-way delay. Nothing arrives if either node is down.
    async fn travel(&self, from: u32, to: u32) -> Raft {
        let network = || self.1.lock().expect("no panic while held");
        let delay_ms = |id| network().round_trips_ms.get(&id).map_or(1, |ms| ms / 2);
        sleep(Duration::from_millis(delay_ms(from).max(delay_ms(to)))).await;
        let [from, to] = [from, to].map(|id| network().nodes.get(&id).cloned());
        match from.and(to) {
            Some(recipient) => recipient,
            None => std::future::pending().await,
        }
    }
}

#[async_trait::async_trait]
impl Transport for Endpoint {
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        let this = self.clone();
        let exchange = tokio::spawn(async move {
            let recipient = this.travel(this.0, to.0).await;
            let response = recipient.receive(NodeId(this.0), &message).await;
            this.travel(to.0, this.0).await;
            response
        });
        Ok(exchange.await.expect("no panic"))
    }

    fn members(&self, _: &BTreeMap<NodeId, Member>) {}
}

struct SlowDisk {
    writer: StoreWriter,
    sync_ms: u64,
    syncing_since: Option<Mono>,
}

struct Cluster {
    now: Mono,
    network: Arc<Mutex<Network>>,
    disks: BTreeMap<u32, SlowDisk>,
    runtime: Runtime,
}

impl Cluster {
    /// Returns a fast cluster that node 1 leads.
    fn new(size: u32) -> Self {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build();
        let mut cluster = Self {
            now: Mono(100_000),
            network: Arc::default(),
            disks: BTreeMap::new(),
            runtime: runtime.expect("a runtime"),
        };
        let member = |id: NodeId| Member {
            id,
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let ids = || (1..=size).map(NodeId);
        let state = State {
            uuid: Some(identity(1).cluster),
            members: Arc::new(ids().map(|id| (id, member(id))).collect()),
            next_id: NodeId(size + 1),
            level: crate::raft::Level::MAX_SUPPORTED,
            ..State::default()
        };
        for id in 1..=size {
            let disk = Disk::with_state(identity(id), &state, ids().collect()).expect("written");
            let (store, writer) = disk.open().expect("intact");
            let disk = SlowDisk {
                writer,
                sync_ms: 0,
                syncing_since: None,
            };
            cluster.disks.insert(id, disk);
            let config = Config {
                dir: "/dev/null".into(),
                identity: identity(id),
                cluster_name: "test".into(),
                name: member(NodeId(id)).name,
                addresses: Vec::new(),
                key: String::new(),
                timing: Timing::default(),
                snapshot_every: 1_000,
            };
            let transport = Arc::new(Endpoint(id, Arc::clone(&cluster.network)));
            let client = Uuid::from_u128(id.into());
            let raft = cluster.finish(simulated::start(config, transport, store, client));
            cluster.network().nodes.insert(id, raft.expect("started"));
        }
        cluster.run_for(2_000);
        assert_eq!(cluster.leader(), Some(1));
        cluster
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock().expect("no panic while held")
    }

    fn node(&self, id: u32) -> Raft {
        self.network().nodes[&id].clone()
    }

    fn slow_down(&mut self, nodes: &[u32], sync_ms: u64, round_trip_ms: u64) {
        for id in nodes {
            self.disks.get_mut(id).expect("a node").sync_ms = sync_ms;
            self.network().round_trips_ms.insert(*id, round_trip_ms);
        }
    }

    fn leader(&self) -> Option<u32> {
        let network = self.network();
        let mut nodes = network.nodes.iter();
        nodes.find_map(|(id, it)| it.leadership().borrow().mine.then_some(*id))
    }

    fn step(&mut self) {
        self.now = self.now.plus(STEP_MS);
        clock::simulated(self.now, 0, || {
            let step = async { sleep(Duration::from_millis(STEP_MS)).await };
            self.runtime.block_on(step);
            for disk in self.disks.values_mut() {
                if disk.writer.begin_commit() {
                    disk.syncing_since = Some(self.now);
                }
                let is_done = |since: &mut Mono| self.now.since(*since) >= disk.sync_ms;
                if disk.syncing_since.take_if(is_done).is_some() {
                    disk.writer.finish_commit();
                }
            }
        });
    }

    fn run_for(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.step());
    }

    /// Runs until the condition holds, and returns the simulated time that this took.
    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) -> u64 {
        let began = self.now;
        while !is_done(self) {
            assert!(self.now.since(began) < 60_000, "no progress");
            self.step();
        }
        self.now.since(began)
    }

    fn finish<T: Send + 'static>(&mut self, work: impl Future<Output = T> + Send + 'static) -> T {
        let task = self.runtime.spawn(work);
        self.run_until(|_| task.is_finished());
        self.runtime.block_on(task).expect("no panic")
    }

    /// Writes and reads on every node, and checks that the leader stays the same throughout.
    fn assert_stable(&mut self) {
        let leader = self.node(self.leader().expect("a leader"));
        let mut leadership = leader.leadership();
        leadership.mark_unchanged();
        let nodes: Vec<Raft> = self.network().nodes.values().cloned().collect();
        for node in nodes {
            let set = Element::new("cluster_property_set").with("id", format!("n{}", node.node()));
            self.finish(async move {
                let command = Command::modify("crm_config", set).or_create();
                node.propose(command).await.expect("written");
                node.barrier().await.expect("read");
            });
        }
        assert!(!leadership.has_changed().expect("running"));
    }

    /// Cuts the leader's power, and returns how long the cluster has no leader.
    fn fail_over(&mut self) -> u64 {
        let leader = self.leader().expect("a leader");
        self.network().nodes.remove(&leader);
        self.run_until(|it| it.leader().is_some())
    }
}

#[test]
fn fast_cluster_elects_within_half_a_second() {
    assert!(Cluster::new(3).fail_over() < 500);
}

#[test]
fn leader_stays_and_is_replaced_in_time_on_slow_disks_and_links() {
    let all = [1, 2, 3, 4, 5];
    for (size, nodes) in [(3, &all[..3]), (3, &[2]), (3, &[3]), (5, &all)] {
        for (sync_ms, round_trip_ms) in [(500, 2), (2_000, 2), (0, 400), (0, 2_000), (900, 900)] {
            println!("{nodes:?} of {size}: sync {sync_ms} ms, round trip {round_trip_ms} ms");
            let mut cluster = Cluster::new(size);
            cluster.slow_down(nodes, sync_ms, round_trip_ms);
            cluster.run_for(5_000);
            assert_eq!(cluster.leader(), Some(1));
            cluster.assert_stable();
            let took_ms = cluster.fail_over();
            println!("elected after {took_ms} ms");
            // The writes and round trips of one election, and those that were still pending.
            assert!(took_ms < 1_000 + 7 * sync_ms + 5 * round_trip_ms);
            cluster.assert_stable();
        }
    }
}

#[test]
fn election_on_slow_disks_takes_two_writes() {
    let mut cluster = Cluster::new(3);
    cluster.slow_down(&[1, 2, 3], 2_000, 2);
    assert!(cluster.fail_over() < 2 * 2_000 + 1_000);
}

#[test]
fn leader_with_a_slow_disk_yields_to_a_faster_majority() {
    for sync_ms in [2_000, u64::MAX] {
        let mut cluster = Cluster::new(3);
        cluster.slow_down(&[1], sync_ms, 2);
        let (node, set) = (cluster.node(2), Element::new("cluster_property_set"));
        let command = Command::modify("crm_config", set.with("id", "a")).or_create();
        let began = cluster.now;
        let written = cluster.finish(async move { node.propose(command).await });
        written.expect("written");
        assert!(cluster.now.since(began) < 1_500);
    }
}

#[test]
fn candidate_with_a_hung_disk_does_not_hold_up_the_others() {
    let mut cluster = Cluster::new(5);
    cluster.slow_down(&[2], u64::MAX, 2);
    assert!(cluster.fail_over() < 1_500);
}

#[test]
fn leadership_is_transferred_on_slow_disks() {
    let mut cluster = Cluster::new(3);
    cluster.slow_down(&[1, 2, 3], 2_000, 2);
    let leader = cluster.node(1);
    let transfer = cluster.finish(async move { leader.step_down(Some(NodeId(3))).await });
    transfer.expect("transferred");
    cluster.run_until(|it| it.leader() == Some(3));
}
