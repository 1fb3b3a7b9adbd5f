//! Tests for quorum leases.

use super::*;
use crate::terms::Disks;

const SECOND: u64 = 1_000;

/// Returns a cluster that has run for a long time, with an empty log.
fn quorum_lease_cluster(n: u32) -> World {
    let mut w = World::running(n);
    w.log.clear();
    w
}

impl World {
    pub(super) fn lost(&self, id: u32) -> Option<Mono> {
        self.log.iter().find_map(|(t, i, e)| match e {
            Effect::LeaseLost(_) if *i == id => Some(*t),
            _ => None,
        })
    }

    pub(super) fn first_report(
        &self,
        by: u32,
        of: u32,
        is: impl Fn(&PeerState) -> bool,
    ) -> Option<Mono> {
        self.log.iter().find_map(|(t, i, e)| match e {
            Effect::Peer(node, state) if *i == by && node.0 == of && is(state) => Some(*t),
            _ => None,
        })
    }

    pub(super) fn expired(&self, by: u32, of: u32) -> Option<Mono> {
        self.first_report(by, of, |state| *state == PeerState::Expired)
    }

    pub(super) fn declared_lost(&self, by: u32, of: u32) -> Option<Mono> {
        self.first_report(by, of, |state| matches!(state, PeerState::Lost { .. }))
    }
}

#[test]
fn leases_survive_leader_loss_and_failed_elections() {
    let mut w = quorum_lease_cluster(3);
    w.isolate(1);
    for term in 2..40 {
        for id in [2, 3] {
            w.step(id, Event::TermSeen(Term(term)));
        }
        w.run(500);
    }
    assert_eq!((w.lost(2), w.lost(3)), (None, None));
    assert!(w.lost(1).is_some());
    w.elect(40, 2, &[2, 3]);
    w.run(10);
    assert!(w.expired(2, 1).is_some(), "it was silent for long enough");
    let alive = |state: &PeerState| *state == PeerState::Alive { incarnation: 300 };
    assert!(w.first_report(2, 3, alive).is_some());
    w.run(5 * SECOND);
    assert!(w.expired(2, 1).is_some());
    assert_eq!(w.declared_lost(2, 3), None);
}

#[test]
fn new_leader_reports_old_leader_alive_only_in_new_term() {
    let mut w = quorum_lease_cluster(3);
    w.stopped.insert(1);
    w.elect(2, 2, &[2, 3]);
    w.run(100);
    let alive = |state: &PeerState| matches!(state, PeerState::Alive { .. });
    assert!(w.first_report(2, 3, alive).is_some(), "node 3 has voted");
    assert_eq!(
        w.first_report(2, 1, alive),
        None,
        "the frozen old leader may resume its transition"
    );
    w.run(500);
    assert_eq!(w.first_report(2, 1, alive), None);
    assert!(w.declared_lost(2, 1).is_some());
}

#[test]
fn lost_leader_expires_as_soon_as_lost_follower() {
    let after = |victim: u32| {
        let mut w = quorum_lease_cluster(3);
        w.isolate(victim);
        let cut = w.now;
        w.run(400);
        if victim == 1 {
            w.elect(2, 2, &[2, 3]);
        }
        w.run(5 * SECOND);
        let lost = w.lost(victim).expect("its lease ran out");
        let by = if victim == 1 { 2 } else { 1 };
        let expired = w.expired(by, victim).expect("its loss is proven");
        assert!(lost.plus(T.stop_deadline_ms) < expired);
        expired.since(cut)
    };
    let (leader, follower) = (after(1), after(3));
    assert!(
        leader.abs_diff(follower) <= 50,
        "{leader} and {follower} ms"
    );
    let least = T.lease_ms + T.drift_ms + T.stop_deadline_ms;
    assert!(leader <= least + 50, "{leader} ms");
}

#[test]
fn lease_with_fence_device_outlasts_switch_reboot() {
    let mut w = quorum_lease_cluster(3);
    for id in 1..=3 {
        w.step(id, Event::Fenceable(true));
    }
    w.run(SECOND);
    for id in 1..=3 {
        w.isolate(id);
    }
    w.run(9 * SECOND);
    w.cut.clear();
    w.run(SECOND);
    for id in 1..=3 {
        assert_eq!(w.lost(id), None);
        assert_eq!(
            w.declared_lost(1, id),
            None,
            "a leader without a majority declares no node lost"
        );
    }
    // If fencing is disabled now, the leader must wait for the long lease that node 3 still holds.
    w.isolate(3);
    w.step(1, Event::Fenceable(false));
    w.run(15 * SECOND);
    let lost = w.lost(3).expect("it ran out at last");
    assert!(lost.plus(T.stop_deadline_ms) < w.expired(1, 3).expect("proven"));
}

#[test]
fn every_voter_notifies_fenced_incarnation() {
    let mut w = quorum_lease_cluster(3);
    w.cut.insert((1, 3));
    w.step(1, Event::IncarnationFenced(NodeId(3), 300));
    let condemned = w.now;
    w.run(SECOND);
    let lost = w.lost(3).expect("the fenced node drops its lease");
    assert!(lost.since(condemned) <= 2 * T.renew_ms + 20);
    w.cut.clear();
    w.run(2 * SECOND);
    assert!(w.held(3));
    assert!(!w.reported_incarnations(3).contains(&300));
}

#[test]
fn node_with_slower_profile_gets_its_own_timeouts() {
    let mut w = World::new(3);
    w.nodes[2] = Machine::new(NodeId(3), 300, Timing::WAN);
    w.elect(1, 1, &[1, 2, 3]);
    w.run(15 * SECOND);
    assert!(w.held(3));
    w.log.clear();
    w.isolate(3);
    w.run(20 * SECOND);
    let lost = w.lost(3).expect("its lease ran out");
    let expired = w.expired(1, 3).expect("proven");
    assert!(lost.plus(Timing::WAN.stop_deadline_ms) < expired);
}

#[test]
fn leader_learns_latest_expiry_policy_from_other_voters() {
    let policy = |lets_go| LeaseExpiryPolicy {
        lets_go,
        watchdog_ms: 0,
        disks: Disks::NONE,
    };
    let mut w = quorum_lease_cluster(3);
    w.step(3, Event::ExpiryPolicy(policy(true)));
    w.run(SECOND);
    // Node 2 learns that node 3 would keep running without a lease; node 1 is cut off from node 3.
    w.cut.insert((1, 3));
    w.step(3, Event::ExpiryPolicy(policy(false)));
    w.run(300);
    assert!(
        !w.nodes[2].snapshot(w.now).may_keep,
        "the leader has not received the new policy"
    );
    w.run(SECOND);
    let reported = Effect::PeerExpiryPolicy(NodeId(3), policy(false));
    assert!(w.when(1, &reported).is_some(), "node 2 relayed the policy");
}

#[test]
fn voter_restart_costs_no_node_its_lease() {
    let mut w = quorum_lease_cluster(3);
    w.nodes[1] = Machine::new(NodeId(2), 201, T);
    w.elect(1, 1, &[2]);
    w.run(5 * SECOND);
    assert_eq!((w.lost(1), w.lost(3)), (None, None));
    assert!(w.held(2));
    // The voter lost power and has no voter record, so the leader must wait until any promise that
    // the voter may have made has expired.
    let mut w = quorum_lease_cluster(3);
    w.nodes[1] = Machine::new(NodeId(2), 201, T);
    w.elect(1, 1, &[2]);
    let restarted = w.now;
    w.isolate(3);
    w.run(15 * SECOND);
    let expired = w.expired(1, 3).expect("proven");
    assert!(expired.since(restarted) > LeaseDurations::STANDARD.longest_ms);
}

#[test]
fn restarted_voter_with_note_does_not_delay_recovery() {
    let mut w = quorum_lease_cluster(3);
    let voter_config = VoterConfigId { term: 1, index: 9 };
    for id in 1..=3 {
        w.step(id, Event::VoterConfig(voter_config));
    }
    w.run(12 * SECOND);
    for id in [1, 2] {
        let record = w.records.get(&id).copied();
        assert_eq!(record.map(|record| record.longest_ms), Some(T.lease_ms));
        let daemon = Machine::new(NodeId(id), 200 + u64::from(id), T);
        w.nodes[id as usize - 1] = daemon.with_voter_record(record);
    }
    w.elect(2, 1, &[1, 2]);
    for id in [1, 2] {
        w.step(id, Event::VoterConfig(voter_config));
    }
    let restarted = w.now;
    w.isolate(3);
    w.run(15 * SECOND);
    let expired = w.expired(1, 3).expect("proven");
    assert!(expired.since(restarted) < 4 * T.lease_ms);
    assert!(w.held(1) && w.held(2));
}

#[test]
fn voter_makes_long_promises_once_limit_is_persisted() {
    let mut w = quorum_lease_cluster(3);
    w.run(12 * SECOND);
    assert_eq!(w.records[&1].longest_ms, T.lease_ms);
    w.step(3, Event::Fenceable(true));
    w.run(SECOND);
    for id in 1..=3 {
        assert_eq!(
            w.records[&id].longest_ms,
            LeaseDurations::STANDARD.longest_ms
        );
    }
    let left = w.nodes[2].snapshot(w.now).left_ms;
    assert!(left > 2 * T.lease_ms, "{left}");
}

#[test]
fn node_gets_a_lease_although_its_previous_boot_was_heard_last() {
    let mut w = World::new(3);
    w.cannot_receive.insert(3);
    w.elect(1, 1, &[1, 2, 3]);
    w.run(500);
    for voter in [1, 2] {
        let delayed = crate::presence::types::QuorumHeartbeat {
            node: NodeId(3),
            life: 7 << 40,
            number: 900_000,
            ..Default::default()
        };
        w.step(voter, Event::Heartbeat(delayed));
    }
    w.run(500);
    w.cannot_receive.clear();
    w.run(2_000);
    assert!(w.held(3));
}

#[test]
fn voter_that_heard_a_previous_daemon_last_still_backs_the_lease() {
    let mut w = quorum_lease_cluster(3);
    let delayed = crate::presence::types::QuorumHeartbeat {
        node: NodeId(3),
        life: 7 << 40,
        number: 900_000,
        ..Default::default()
    };
    w.step(1, Event::Heartbeat(delayed));
    w.run(SECOND);
    w.stopped.insert(2);
    w.run(15 * SECOND);
    assert!(w.held(3));
    assert_eq!(w.nodes[2].incarnation, 300);
}

#[test]
fn sole_voter_gets_its_lease_immediately() {
    let mut w = World::new(1);
    w.elect(1, 1, &[1]);
    w.run(5);
    assert!(w.held(1));
}

#[test]
fn node_with_outdated_voter_configuration_gets_no_promise() {
    let mut w = quorum_lease_cluster(3);
    let voter_config = VoterConfigId { term: 1, index: 9 };
    for id in [1, 2] {
        w.step(id, Event::VoterConfig(voter_config));
    }
    w.run(2 * SECOND);
    assert!(w.lost(3).is_some() && w.held(1) && w.held(2));
    w.step(3, Event::VoterConfig(voter_config));
    w.run(SECOND);
    assert!(w.held(3));
}
