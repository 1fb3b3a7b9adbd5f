//! Tests that run several state machines on one simulated clock, with network partitions.

use std::collections::BTreeSet;

use super::*;
use crate::presence::{QuorumHeartbeat, VoterResponse};
use crate::terms::Disks;

mod large_clusters;
mod long_leases;
mod slow_links;
mod thresholds;
mod voter_leases;

const T: Timing = Timing::NORMAL;
/// A node that was lost gets a lease once the voters' refusals have ended.
const REJOIN_MS: u64 = LeaseDurations::STANDARD.refusal_ms + 4 * T.renew_ms;

/// A few nodes whose messages take one millisecond, with links that can be cut per pair.
struct World {
    now: Mono,
    nodes: Vec<Machine>,
    cut: BTreeSet<(u32, u32)>,
    cannot_receive: BTreeSet<u32>,
    stopped: BTreeSet<u32>,
    /// Extra one-way delay of the messages from and to each node.
    delays: BTreeMap<u32, u64>,
    in_flight: Vec<(Mono, u32, u32, Event)>,
    log: Vec<(Mono, u32, Effect)>,
    /// Each node's voter record on disk.
    records: BTreeMap<u32, VoterRecord>,
}

impl World {
    fn new(n: u32) -> Self {
        let now = Mono(10_000);
        let nodes = (1..=n)
            .map(|i| Machine::new(NodeId(i), u64::from(i) * 100, T))
            .collect();
        let (cut, cannot_receive, stopped, in_flight, log, records) = Default::default();
        Self {
            now,
            nodes,
            cut,
            cannot_receive,
            stopped,
            delays: BTreeMap::new(),
            in_flight,
            log,
            records,
        }
    }

    /// Returns a cluster that node 1 has led for longer than any forgotten promise could last.
    fn running(n: u32) -> Self {
        let mut w = Self::new(n);
        let all: Vec<u32> = (1..=n).collect();
        w.elect(1, 1, &all);
        w.run(12_000);
        assert!(all.iter().all(|id| w.held(*id)));
        w
    }

    fn elect(&mut self, term: u64, leader: u32, notified: &[u32]) {
        let all: BTreeSet<NodeId> = (1..=self.nodes.len() as u32).map(NodeId).collect();
        for id in notified {
            let event = Event::Leadership {
                term: Term(term),
                leader: Some(NodeId(leader)),
                voters: vec![all.clone()],
                members: all.clone(),
            };
            self.step(*id, event);
        }
    }

    fn step(&mut self, id: u32, event: Event) {
        let mut effects = Vec::new();
        self.nodes[id as usize - 1].step(self.now, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::SendHeartbeat(to, heartbeat) => {
                    self.in_flight.push((
                        self.arrival(id, to.0),
                        id,
                        to.0,
                        Event::Heartbeat(heartbeat),
                    ));
                }
                Effect::PersistRecord(record) => {
                    self.records.insert(id, record);
                    self.in_flight
                        .push((self.now.plus(1), id, id, Event::RecordPersisted));
                }
                Effect::SendResponse(to, response) => {
                    let event = Event::Response {
                        from: NodeId(id),
                        answer: response,
                    };
                    self.in_flight
                        .push((self.arrival(id, to.0), id, to.0, event));
                }
                other => self.log.push((self.now, id, other)),
            }
        }
    }

    fn arrival(&self, from: u32, to: u32) -> Mono {
        let delay = self.delays.get(&from).max(self.delays.get(&to));
        self.now.plus(1 + delay.unwrap_or(&0))
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now = self.now.plus(1);
            let due: Vec<_> = self
                .in_flight
                .extract_if(.., |(at, ..)| *at <= self.now)
                .collect();
            for (_, from, to, event) in due {
                let cut = self.cut.contains(&(from, to)) || self.cut.contains(&(to, from));
                if !cut && !self.cannot_receive.contains(&to) && !self.stopped.contains(&to) {
                    self.step(to, event);
                }
            }
            for id in 1..=self.nodes.len() as u32 {
                if !self.stopped.contains(&id) && self.now.0.is_multiple_of(10) {
                    self.step(id, Event::Tick);
                }
            }
        }
    }

    fn isolate(&mut self, id: u32) {
        self.cut.extend(
            (1..=self.nodes.len() as u32)
                .filter(|o| *o != id)
                .map(|o| (id, o)),
        );
    }

    fn held(&self, id: u32) -> bool {
        self.nodes[id as usize - 1].held
    }

    /// Returns the incarnations of a node that node 1 reported as alive, in order.
    fn reported_incarnations(&self, id: u32) -> Vec<u64> {
        let of = |effect: &Effect| match effect {
            Effect::Peer(node, PeerState::Alive { incarnation }) if node.0 == id => {
                Some(*incarnation)
            }
            _ => None,
        };
        let reports = self.log.iter().filter(|(_, by, _)| *by == 1);
        reports.filter_map(|(.., effect)| of(effect)).collect()
    }

    fn when(&self, id: u32, effect: &Effect) -> Option<Mono> {
        self.log
            .iter()
            .rev()
            .find(|(_, i, e)| *i == id && e == effect)
            .map(|(t, ..)| *t)
    }
}

#[test]
fn all_nodes_hold_a_lease_soon_after_election() {
    let mut w = World::new(3);
    w.elect(1, 1, &[1, 2, 3]);
    w.run(LeaseDurations::STANDARD.refusal_ms + 2 * T.renew_ms);
    assert!(w.held(1) && w.held(2) && w.held(3));
    assert!(
        w.when(
            1,
            &Effect::Peer(NodeId(2), PeerState::Alive { incarnation: 200 })
        )
        .is_some()
    );
}

#[test]
fn partitioned_node_stops_before_it_is_declared_expired() {
    let mut w = World::running(3);
    let cut_at = w.now;
    w.isolate(3);
    w.run(4000);
    let suspect = w
        .when(1, &Effect::Peer(NodeId(3), PeerState::Lost { heard: true }))
        .expect("suspected");
    assert!(
        suspect.since(cut_at) <= T.suspect_ms + 20,
        "{}",
        suspect.since(cut_at)
    );
    let lost = w.log.iter().find_map(|(t, i, e)| match e {
        Effect::LeaseLost(_) if *i == 3 => Some(*t),
        _ => None,
    });
    let expired = w
        .when(1, &Effect::Peer(NodeId(3), PeerState::Expired))
        .expect("expired");
    let stopped = lost.expect("lease lost").plus(T.stop_deadline_ms);
    assert!(
        stopped < expired,
        "stops by {stopped:?}, recovered from {expired:?}"
    );
    assert!(w.held(1) && w.held(2));
}

#[test]
fn partitioned_leader_loses_its_lease_before_successor_may_recover() {
    let mut w = World::running(3);
    w.isolate(1);
    let cut_at = w.now;
    w.run(400);
    w.elect(2, 2, &[2, 3]);
    w.run(4000);
    let lost = w.log.iter().find_map(|(t, i, e)| match e {
        Effect::LeaseLost(_) if *i == 1 => Some(*t),
        _ => None,
    });
    let lost = lost.expect("the old leader noticed");
    assert!(lost.since(cut_at) <= T.lease_ms + 20);
    let suspect = w
        .when(2, &Effect::Peer(NodeId(1), PeerState::Lost { heard: true }))
        .expect("suspected");
    assert!(
        suspect.since(cut_at) <= 400 + 20,
        "it was silent for long enough before the election"
    );
    let expired = w
        .when(2, &Effect::Peer(NodeId(1), PeerState::Expired))
        .expect("expired");
    assert!(lost.plus(T.stop_deadline_ms) < expired);
    // An ordinary leader change costs no other node its lease.
    assert!(
        !w.log
            .iter()
            .any(|(_, i, e)| *i != 1 && matches!(e, Effect::LeaseLost(_)))
    );
}

#[test]
fn a_leader_without_majority_grants_nothing_beyond_its_own_lease() {
    let mut w = World::running(5);
    let cut_at = w.now;
    // Leader 1 keeps node 2 only.
    for other in [3, 4, 5] {
        w.cut.insert((1, other));
        w.cut.insert((2, other));
    }
    w.run(3000);
    for id in [1, 2] {
        let lost = w.log.iter().find_map(|(t, i, e)| match e {
            Effect::LeaseLost(_) if *i == id => Some(*t),
            _ => None,
        });
        assert!(lost.expect("lost").since(cut_at) <= T.lease_ms + 20);
    }
    assert!(
        !w.log
            .iter()
            .any(|(_, _, e)| matches!(e, Effect::Peer(_, PeerState::Expired)))
    );
}

#[test]
fn paused_leader_suspects_no_peer_on_resume() {
    let mut w = World::running(3);
    w.stopped.insert(1);
    w.run(900);
    w.stopped.clear();
    let woke = w.now;
    w.run(2000);
    assert!(!w.log.iter().any(|(t, _, e)| {
        *t >= woke
            && matches!(
                e,
                Effect::Peer(_, PeerState::Lost { .. } | PeerState::Expired)
            )
    }));
}

#[test]
fn paused_leader_does_not_revive_lost_peer() {
    let mut w = World::running(3);
    w.isolate(3);
    w.run(4000);
    w.stopped.insert(1);
    w.run(300);
    w.stopped.clear();
    w.run(2000);
    assert_eq!(w.reported_incarnations(3), [300]);
}

#[test]
fn leader_loses_its_majority_when_the_voters_are_in_a_newer_term() {
    let mut w = World::running(3);
    for id in [2, 3] {
        w.step(id, Event::TermSeen(Term(2)));
    }
    let voted = w.now;
    w.run(3000);
    let lost = w.when(1, &Effect::Majority(false));
    assert!(lost.expect("no majority follows").since(voted) <= T.lease_ms + 20);
}

#[test]
fn node_that_lost_its_lease_rejoins_with_new_incarnation() {
    let mut w = World::running(3);
    assert_eq!(w.reported_incarnations(3), [300]);
    w.isolate(3);
    w.run(3000);
    w.cut.clear();
    w.run(300);
    let incarnations = w.reported_incarnations(3);
    assert!(
        incarnations.len() == 2 && incarnations[1] != 300,
        "{incarnations:?}"
    );
}

#[test]
fn node_that_cannot_receive_counts_as_unresponsive() {
    let mut w = World::running(3);
    w.cannot_receive.insert(3);
    let since = w.now;
    w.run(10_000);
    assert!(!w.held(3));
    assert_eq!(
        w.reported_incarnations(3),
        [300],
        "the node's incarnation does not change"
    );
    let suspect = Effect::Peer(NodeId(3), PeerState::Lost { heard: true });
    let suspected = w.when(1, &suspect).expect("suspected").since(since);
    assert!(suspected <= 3 * T.suspect_ms, "after {suspected} ms");
    let lost = w.when(1, &Effect::Peer(NodeId(3), PeerState::Expired));
    assert!(lost.is_some(), "a node that cannot receive gets no lease");
    w.cannot_receive.clear();
    w.run(REJOIN_MS);
    assert!(w.held(3));
    let incarnations = w.reported_incarnations(3);
    assert!(
        incarnations.len() == 2 && incarnations[1] != 300,
        "{incarnations:?}"
    );
}

#[test]
fn incarnation_lost_before_its_first_lease_ends() {
    let mut w = World::new(3);
    w.elect(1, 1, &[1, 2]);
    w.run(12_000);
    w.log.clear();
    w.elect(1, 1, &[3]);
    w.run(3); // the nodes have heard each other, but the voters still refuse
    w.stopped.insert(3);
    w.run(3000);
    let lost = Effect::Peer(NodeId(3), PeerState::Expired);
    assert!(w.when(1, &lost).is_some());
    w.stopped.clear();
    w.run(REJOIN_MS);
    assert!(w.held(3));
    assert_eq!(w.reported_incarnations(3), [300, 301]);
}

#[test]
fn incarnation_without_any_grant_is_replaced() {
    let mut w = World::new(3);
    w.elect(1, 1, &[1, 2]);
    w.run(500);
    w.step(1, Event::IncarnationFenced(NodeId(3), 300));
    w.elect(1, 1, &[3]);
    w.run(REJOIN_MS);
    assert!(!w.held(3));
    w.run(64 * T.renew_ms);
    assert!(w.held(3));
    assert_eq!(w.nodes[2].incarnation, 301);
}

#[test]
fn node_never_seen_is_reported_as_unheard() {
    let mut w = World::new(3);
    w.stopped.insert(3);
    w.elect(1, 1, &[1, 2]);
    w.run(1000);
    assert!(
        w.when(
            1,
            &Effect::Peer(NodeId(3), PeerState::Lost { heard: false })
        )
        .is_some()
    );
}

#[test]
fn fenced_node_that_survives_gets_no_lease_and_stops() {
    let mut w = World::running(3);
    w.step(1, Event::IncarnationFenced(NodeId(3), 300));
    w.run(T.lease_ms + 100);
    assert!(
        w.log
            .iter()
            .any(|(_, i, e)| *i == 3 && matches!(e, Effect::LeaseLost(_)))
    );
    w.run(300);
    assert!(
        w.when(
            1,
            &Effect::Peer(NodeId(3), PeerState::Alive { incarnation: 301 })
        )
        .is_some()
    );
}

#[test]
fn fencing_old_incarnation_does_not_affect_new_one() {
    let mut w = World::running(3);
    w.step(1, Event::IncarnationFenced(NodeId(3), 299));
    w.run(T.lease_ms + 100);
    assert!(w.held(3));
}

#[test]
fn leader_declared_dead_drops_its_lease_and_changes_incarnation() {
    let mut w = World::running(3);
    w.step(1, Event::IncarnationFenced(NodeId(1), 99));
    w.run(1);
    assert!(w.held(1), "an earlier incarnation was fenced");
    let at = w.now;
    w.step(1, Event::IncarnationFenced(NodeId(1), 100));
    assert!(!w.held(1));
    assert_eq!(w.when(1, &Effect::LeaseLost(at)), Some(at));
    w.run(T.stop_deadline_ms - 1);
    assert!(!w.held(1), "it has time to stop what it runs");
    w.run(T.renew_ms + 1);
    assert!(w.held(1));
    let back = Effect::Peer(NodeId(1), PeerState::Alive { incarnation: 101 });
    let back = w.when(1, &back).expect("it is back");
    assert!(back >= at.plus(T.stop_deadline_ms));
    assert!(
        w.held(2) && w.held(3),
        "the leader keeps renewing the other leases"
    );
}

#[test]
fn daemon_exit_on_running_machine_gets_time_to_restart() {
    let mut w = World::running(3);
    w.stopped.insert(3);
    w.step(1, Event::ConnectionClosed(NodeId(3)));
    w.run(T.suspect_ms + 300);
    let suspected = |w: &World| {
        w.when(1, &Effect::Peer(NodeId(3), PeerState::Lost { heard: true }))
            .is_some()
    };
    assert!(!suspected(&w));
    w.run(T.lease_ms);
    assert!(suspected(&w), "the node is lost after one lease length");
}

#[test]
fn unreachable_machine_is_suspected_despite_closed_connection() {
    let mut w = World::running(3);
    w.stopped.insert(3);
    w.step(1, Event::ConnectionClosed(NodeId(3)));
    w.run(T.suspect_ms / 2);
    w.step(1, Event::HostDown(NodeId(3)));
    w.run(T.suspect_ms / 2 + 20);
    let suspect = Effect::Peer(NodeId(3), PeerState::Lost { heard: true });
    assert!(w.when(1, &suspect).is_some());
}

#[test]
fn live_deposed_leader_gets_full_suspicion_timeout() {
    let mut w = World::running(3);
    // Node 1's Raft task is slow and electing a successor takes two rounds, but node 1 keeps
    // answering renewal requests.
    for term in [2, 3] {
        for id in [2, 3] {
            w.step(id, Event::TermSeen(Term(term)));
        }
        w.run(400);
    }
    w.elect(3, 2, &[2, 3]);
    w.run(T.suspect_ms - T.renew_ms - 20);
    w.elect(3, 2, &[1]);
    w.run(1000);
    let suspect = Effect::Peer(NodeId(1), PeerState::Lost { heard: true });
    assert_eq!(w.when(2, &suspect), None);
}

#[test]
fn local_pause_does_not_count_as_peer_silence() {
    let mut w = World::running(3);
    w.stopped.extend([1, 2, 3]);
    w.run(T.lease_ms - 200);
    w.stopped.clear();
    w.elect(2, 2, &[2, 3, 1]);
    w.run(1000);
    let suspect = Effect::Peer(NodeId(1), PeerState::Lost { heard: true });
    assert_eq!(w.when(2, &suspect), None);
}

#[test]
fn renewals_continue_while_raft_briefly_loses_leader() {
    let mut w = World::running(3);
    let all: BTreeSet<NodeId> = (1..=3).map(NodeId).collect();
    let (voters, members) = (vec![all.clone()], all);
    w.step(
        3,
        Event::Leadership {
            term: Term(1),
            leader: None,
            voters,
            members,
        },
    );
    w.run(2 * T.suspect_ms);
    let suspect = Effect::Peer(NodeId(3), PeerState::Lost { heard: true });
    assert!(w.when(1, &suspect).is_none());
}

#[test]
fn promise_to_stop_binds_until_lease_is_granted_under_new_policy() {
    let policy = |lets_go| {
        Event::ExpiryPolicy(LeaseExpiryPolicy {
            lets_go,
            watchdog_ms: 0,
            disks: Disks::NONE,
        })
    };
    let mut w = World::running(3);
    w.step(3, policy(false));
    w.run(500);
    let policy_reported = |lets_go| {
        let watchdog_ms = 0;
        Effect::PeerExpiryPolicy(
            NodeId(3),
            LeaseExpiryPolicy {
                lets_go,
                watchdog_ms,
                disks: Disks::NONE,
            },
        )
    };
    assert!(w.when(1, &policy_reported(false)).is_some(), "{:?}", w.log);
    let may_keep = |w: &World| w.nodes[2].snapshot(w.now).may_keep;
    assert!(may_keep(&w));
    // The node cannot know whether the leader received the policy that it announced, so the node
    // must follow that policy from now on.
    w.isolate(3);
    w.step(3, policy(true));
    w.run(300);
    assert!(!may_keep(&w));
    // A later policy change has no effect until the leader grants a lease under it.
    w.step(3, policy(false));
    w.run(3_000);
    assert!(!may_keep(&w) && !w.held(3));
    w.cut.clear();
    w.run(REJOIN_MS);
    assert!(may_keep(&w) && w.held(3));
    assert!(
        w.when(1, &policy_reported(true)).is_none(),
        "the policy never reached the leader"
    );
}

#[test]
fn node_with_watchdog_expires_after_watchdog_timeout() {
    let mut w = World::running(3);
    let watchdog_ms = 5_000;
    w.step(
        3,
        Event::ExpiryPolicy(LeaseExpiryPolicy {
            lets_go: true,
            watchdog_ms,
            disks: Disks::NONE,
        }),
    );
    w.run(1_000);
    w.isolate(3);
    w.run(10_000);
    let lost = w.log.iter().find_map(|(t, i, e)| match e {
        Effect::LeaseLost(_) if *i == 3 => Some(*t),
        _ => None,
    });
    let expired = w
        .when(1, &Effect::Peer(NodeId(3), PeerState::Expired))
        .expect("expired");
    let reset = lost.expect("lease lost").plus(watchdog_ms);
    assert!(
        reset < expired,
        "reset by {reset:?}, recovered from {expired:?}"
    );
    assert!(expired.since(reset) < 500);
}

/// Returns node 3's next heartbeat to node 1, which has been delivered.
fn next_heartbeat(w: &mut World) -> QuorumHeartbeat {
    loop {
        w.run(1);
        let sent = w.in_flight.iter().find_map(|it| match it {
            (_, 3, 1, Event::Heartbeat(heartbeat)) => Some(heartbeat.clone()),
            _ => None,
        });
        if let Some(heartbeat) = sent {
            w.run(1);
            return heartbeat;
        }
    }
}

/// Delivers a heartbeat to node 1, and returns whether it made a promise.
fn is_promised(w: &mut World, heartbeat: &QuorumHeartbeat) -> bool {
    let mut effects = Vec::new();
    w.nodes[0].step(w.now, Event::Heartbeat(heartbeat.clone()), &mut effects);
    let promises =
        |it: &Effect| matches!(it, Effect::SendResponse(_, reply) if reply.promise_ms > 0);
    effects.iter().any(promises)
}

#[test]
fn duplicate_heartbeat_gets_no_promise_and_is_no_sign_of_life() {
    let mut w = World::running(3);
    let heartbeat = next_heartbeat(&mut w);
    w.stopped.insert(3);
    for _ in 0..T.lease_ms / 10 {
        w.run(10);
        assert!(!is_promised(&mut w, &heartbeat));
    }
    assert!(w.declared_lost(1, 3).is_some());
}

#[test]
fn delayed_heartbeat_of_earlier_incarnation_is_ignored() {
    let mut w = World::running(3);
    let earlier = next_heartbeat(&mut w);
    w.run(500);
    w.nodes[2] = Machine::new(NodeId(3), 301, T);
    w.elect(1, 1, &[3]);
    w.run(2_000);
    for life in [300, 299] {
        let delayed = QuorumHeartbeat {
            life,
            number: earlier.number + 1,
            ..earlier.clone()
        };
        assert!(!is_promised(&mut w, &delayed), "incarnation {life}");
    }
    w.run(500);
    assert_eq!(w.reported_incarnations(3), [300, 301]);
}

#[test]
fn duplicate_response_does_not_extend_the_lease() {
    let mut w = World::running(3);
    let heartbeat = next_heartbeat(&mut w);
    w.run(5);
    w.isolate(3);
    let until = w.nodes[2].snapshot(w.now).until;
    let response = VoterResponse {
        number: heartbeat.number,
        term: Term(1),
        promise_ms: T.lease_ms,
        ..VoterResponse::default()
    };
    while w.now <= until {
        w.run(50);
        for from in [NodeId(1), NodeId(2)] {
            let answer = response.clone();
            w.step(3, Event::Response { from, answer });
        }
    }
    assert!(!w.held(3), "the lease is measured from the request");
}

#[test]
fn later_incarnation_uses_higher_sequence_numbers() {
    let first_number = |now: Mono| {
        let mut w = World {
            now,
            ..World::new(3)
        };
        w.elect(1, 1, &[3]);
        next_heartbeat(&mut w).number
    };
    assert!(first_number(Mono(30_000)) > first_number(Mono(29_000)));
}
