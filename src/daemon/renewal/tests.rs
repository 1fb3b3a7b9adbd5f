//! A model of members. Each member has a disk and a lagging log, and may crash between any two
//! steps. After each step, all running members must be able to connect to each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::raft::{ClusterChange, Credential, Member, MemberRole};

const DAY_S: i64 = 86_400;

struct Node {
    /// The credentials on disk, which survive a crash.
    disk: LocalCredentials,
    /// How much of the log it has applied.
    applied: usize,
    /// The certificates presented on open connections. Older ones are retired only by
    /// [`World::settle`].
    presented: Vec<CertificateFields>,
    is_requested: bool,
}

struct World {
    nodes: BTreeMap<NodeId, Node>,
    log: Vec<KeyChange>,
    /// The initial state, and the state after each log entry.
    states: Vec<State>,
    /// The CA that signed each certificate.
    issuers: BTreeMap<String, String>,
    rng: u64,
    now_s: i64,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut state = State::default();
        let member = |id: u32| Member {
            id: NodeId(id),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: match id {
                3 => MemberRole::Witness,
                _ => MemberRole::Voter,
            },
            key: String::new(),
        };
        state.members = Arc::new((1..=3).map(|id| (NodeId(id), member(id))).collect());
        let mut world = Self {
            nodes: BTreeMap::new(),
            log: Vec::new(),
            states: vec![state],
            issuers: BTreeMap::new(),
            rng: seed * 2 + 1,
            now_s: 0,
        };
        for id in (1..=3).map(NodeId) {
            let mut disk = LocalCredentials {
                trusted: ["a".to_owned()].into(),
                ..LocalCredentials::default()
            };
            if id != NodeId(3) {
                disk.keys.insert("a".into());
            }
            world.sign(id, &mut disk, "a");
            let presented = vec![disk.certificate.clone()];
            let node = Node {
                disk,
                applied: 0,
                presented,
                is_requested: false,
            };
            world.nodes.insert(id, node);
        }
        world
    }

    fn random_below(&mut self, bound: u64) -> u64 {
        self.rng ^= self.rng << 13;
        self.rng ^= self.rng >> 7;
        self.rng ^= self.rng << 17;
        self.rng % bound
    }

    fn sign(&mut self, id: NodeId, disk: &mut LocalCredentials, authority: &str) {
        disk.certificate = CertificateFields {
            node: Some(id),
            generation: disk.certificate.generation + 1,
            key: format!("key {} of {id}", disk.certificate.generation + 1),
            until_s: self.now_s + 90 * DAY_S,
        };
        disk.issuer = Some(authority.to_owned());
        self.issuers
            .insert(disk.certificate.key.clone(), authority.to_owned());
    }

    fn write(&mut self, change: KeyChange) {
        let mut state = self
            .states
            .last()
            .expect("the initial state exists")
            .clone();
        // The entry is in the log even if it is rejected.
        let _ = state.apply_cluster_change(&ClusterChange::Keys(change.clone()));
        self.log.push(change);
        self.states.push(state);
    }

    /// Performs one step on one node, which may crash immediately afterwards.
    fn step(&mut self, id: NodeId) {
        let behind = self.states.len() - 1 - self.nodes[&id].applied;
        let steps = self.random_below(behind as u64 + 1) as usize;
        self.nodes.get_mut(&id).expect("the entry exists").applied += steps;
        let node = &self.nodes[&id];
        let state = self.states[node.applied].clone();
        let is_leader = id == NodeId(1);
        let due = due_steps(
            id,
            &node.disk,
            &state,
            is_leader,
            node.is_requested,
            self.now_s,
            90,
        );
        let count = due.len() as u64;
        if count == 0 {
            return;
        }
        // The driver runs the steps in order. A crash drops the remaining steps, and a failure
        // skips a step.
        let chosen = self.random_below(count) as usize;
        match due[chosen].clone() {
            RenewalStep::Trust(all) => {
                let disk = &mut self.nodes.get_mut(&id).expect("the entry exists").disk;
                disk.trusted = all.iter().map(|it| it.fingerprint.clone()).collect();
                disk.keys.retain(|key| disk.trusted.contains(key));
                let trusted = disk.trusted.clone();
                let issuer = self.issuers.get(&disk.certificate.key).cloned();
                disk.issuer = issuer.filter(|it| trusted.contains(it));
            }
            RenewalStep::Renew(authority) => {
                let holder = self
                    .nodes
                    .values()
                    .any(|it| it.disk.keys.contains(&authority));
                if holder {
                    let mut disk = self.nodes[&id].disk.clone();
                    self.sign(id, &mut disk, &authority);
                    let node = self.nodes.get_mut(&id).expect("the entry exists");
                    node.presented.push(disk.certificate.clone());
                    node.disk = disk;
                    node.is_requested = false;
                }
            }
            RenewalStep::Propose(change @ KeyChange::Uses { .. }) => {
                // The driver announces a certificate only when no open connection uses an older
                // certificate. A restart also closes the connections that use older certificates.
                self.settle(id);
                self.write(change);
            }
            RenewalStep::Propose(change) => self.write(change),
            RenewalStep::Fetch(authority) => {
                let holder = self
                    .nodes
                    .values()
                    .any(|it| it.disk.keys.contains(&authority));
                if holder {
                    let disk = &mut self.nodes.get_mut(&id).expect("the entry exists").disk;
                    disk.keys.insert(authority);
                }
            }
        }
    }

    fn settle(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("the entry exists");
        node.presented = vec![node.disk.certificate.clone()];
    }

    /// Asserts that every node accepts every certificate in use.
    fn assert_all_can_connect(&self, seed: u64) {
        for (to, other) in &self.nodes {
            let credentials: BTreeMap<NodeId, Credential> =
                (*self.states[other.applied].credentials).clone();
            for (from, node) in &self.nodes {
                for certificate in node.presented.iter().chain([&node.disk.certificate]) {
                    let issuer = &self.issuers[&certificate.key];
                    assert!(
                        other.disk.trusted.contains(issuer),
                        "seed {seed}: {to} does not trust CA {issuer}, which signed a certificate of {from}"
                    );
                    let floor = credentials.get(from).map_or(0, |it| it.generation);
                    assert!(
                        certificate.generation >= floor,
                        "seed {seed}: {to} rejects certificate generation {} of {from}",
                        certificate.generation
                    );
                }
            }
        }
    }

    fn run(&mut self, seed: u64, steps: usize) {
        for _ in 0..steps {
            let id = NodeId(1 + self.random_below(3) as u32);
            if self.random_below(10) == 0 {
                self.settle(id); // Simulates a crash and restart.
            }
            self.step(id);
            self.assert_all_can_connect(seed);
        }
    }

    fn is_settled(&self) -> bool {
        self.nodes.iter().all(|(id, node)| {
            let newest = self.states.last().expect("the initial state exists");
            let due = due_steps(
                *id,
                &node.disk,
                newest,
                true,
                node.is_requested,
                self.now_s,
                90,
            );
            node.applied + 1 == self.states.len() && due.is_empty()
        })
    }

    fn run_until_settled(&mut self, seed: u64) {
        for _ in 0..200 {
            if self.is_settled() {
                return;
            }
            self.run(seed, 10);
        }
        panic!("seed {seed}: renewal did not converge");
    }
}

#[test]
fn ca_rotation_keeps_nodes_connected_and_completes_despite_crashes() {
    for seed in 1..=300 {
        let mut world = World::new(seed);
        world.run(seed, 5);
        for (authority, before) in [("b", "a"), ("c", "b")] {
            world
                .nodes
                .get_mut(&NodeId(1))
                .expect("the entry exists")
                .disk
                .keys
                .insert(authority.into());
            let record = |it: &str| AuthorityRecord {
                fingerprint: it.into(),
                pem: String::new(),
            };
            world.write(KeyChange::AddAuthority {
                present: record(before),
                new: record(authority),
            });
            world
                .nodes
                .get_mut(&NodeId(2))
                .expect("the entry exists")
                .is_requested = true;
            world.run_until_settled(seed);
            for (id, node) in &world.nodes {
                assert_eq!(node.disk.issuer.as_deref(), Some(authority), "{id}");
                assert_eq!(node.disk.trusted, [authority.to_owned()].into(), "{id}");
                let witness = *id == NodeId(3);
                assert_eq!(node.disk.keys.contains(authority), !witness, "{id}");
            }
        }
    }
}

#[test]
fn certificate_is_renewed_when_a_third_of_its_lifetime_is_left() {
    let mut world = World::new(1);
    world.run_until_settled(1);
    let generations = |world: &World| -> Vec<u64> {
        let nodes = world.nodes.values();
        nodes.map(|node| node.disk.certificate.generation).collect()
    };
    let before = generations(&world);
    world.now_s = 59 * DAY_S;
    assert!(world.is_settled(), "more than a third is left");
    world.now_s = 61 * DAY_S;
    world.run_until_settled(1);
    let after = generations(&world);
    assert!(
        after
            .iter()
            .zip(&before)
            .all(|(after, before)| *after == before + 1)
    );
    let credentials = &world
        .states
        .last()
        .expect("the initial state exists")
        .credentials;
    let credentials: Vec<u64> = credentials.values().map(|it| it.generation).collect();
    assert_eq!(credentials, after, "earlier certificates are rejected");
    // Certificates are not renewed if the lifetime is unlimited.
    let own = world.nodes[&NodeId(1)].disk.clone();
    let state = world.states.last().expect("the initial state exists");
    assert_eq!(
        due_steps(NodeId(1), &own, state, true, false, i64::MAX / 2, 0),
        []
    );
}

#[test]
fn remote_certificate_is_renewed_before_expiry_and_after_ca_change() {
    let certificate = |issuer: &str, until_s| RemoteCertificateInfo {
        issuer: Some(issuer.to_owned()),
        until_s,
    };
    let mut world = World::new(1);
    let state = world
        .states
        .last()
        .expect("the initial state exists")
        .clone();
    let due = |certificate: &RemoteCertificateInfo, state: &State| {
        remote_is_due(certificate, state, 0, 90)
    };
    assert!(
        !due(&certificate("a", 31 * DAY_S), &state),
        "the CA is unchanged and expiry is far off"
    );
    assert!(
        due(&certificate("a", 29 * DAY_S), &state),
        "the certificate expires soon"
    );
    assert!(
        !remote_is_due(&certificate("a", DAY_S), &state, 0, 0),
        "an unlimited lifetime disables renewal"
    );
    let record = |name: &str| AuthorityRecord {
        fingerprint: name.to_owned(),
        pem: name.to_owned(),
    };
    world.write(KeyChange::AddAuthority {
        present: record("a"),
        new: record("b"),
    });
    let adding = world
        .states
        .last()
        .expect("the change is in the log")
        .clone();
    assert!(
        !due(&certificate("a", 90 * DAY_S), &adding),
        "not all members trust the new CA yet"
    );
    assert!(
        !due(&certificate("b", 90 * DAY_S), &adding),
        "the newest CA signed it"
    );
    for id in (1..=3).map(NodeId) {
        let authorities = ["a".to_owned(), "b".to_owned()].into();
        world.write(KeyChange::Trusts { id, authorities });
    }
    let all_trust = world
        .states
        .last()
        .expect("the change is in the log")
        .clone();
    assert!(due(&certificate("a", 90 * DAY_S), &all_trust));
    assert!(!due(&certificate("b", 90 * DAY_S), &all_trust));
}
