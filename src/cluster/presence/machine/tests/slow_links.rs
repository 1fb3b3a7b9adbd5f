//! Links whose round trips exceed the suspicion timeout and the length of a refusal.

use super::thresholds::settled;
use super::*;

const ROUND_TRIPS_MS: [u64; 4] = [400, 800, 1_300, 2_000];

fn slow(nodes: &[u32], round_trip_ms: u64) -> World {
    let mut w = settled();
    w.delays = nodes.iter().map(|id| (*id, round_trip_ms / 2)).collect();
    w
}

pub(super) fn lease_end(w: &World, id: u32) -> Option<Mono> {
    w.log.iter().find_map(|(_, by, effect)| match effect {
        Effect::LeaseLost(at) if *by == id => Some(*at),
        _ => None,
    })
}

#[test]
fn slow_link_costs_no_node_and_no_lease() {
    for round_trip_ms in ROUND_TRIPS_MS {
        for nodes in [&[1][..], &[2], &[1, 2, 3]] {
            let mut w = slow(nodes, round_trip_ms);
            w.run(25_000);
            let is_harm = |effect: &&Effect| {
                matches!(
                    effect,
                    Effect::LeaseLost(_)
                        | Effect::Peer(_, PeerState::Lost { .. } | PeerState::Expired)
                )
            };
            let harm = w.log.iter().map(|it| &it.2).find(is_harm);
            assert_eq!(harm, None, "{round_trip_ms} ms at {nodes:?}");
            let peers = w.nodes[0].snapshot(w.now).peers;
            let is_alive = |state| matches!(state, PeerState::Alive { .. });
            assert!(peers.iter().all(|it| is_alive(it.1)), "{peers:?}");
        }
    }
}

#[test]
fn loss_is_proven_over_a_slow_link_only_after_the_lease_and_the_node_can_return() {
    for round_trip_ms in ROUND_TRIPS_MS {
        let mut w = slow(&[2], round_trip_ms);
        w.run(6_000);
        w.isolate(3);
        w.run(12_000);
        let stopped = lease_end(&w, 3).expect("lost").plus(T.stop_deadline_ms);
        let expired = w.when(1, &Effect::Peer(NodeId(3), PeerState::Expired));
        assert!(expired > Some(stopped), "{round_trip_ms} ms: {expired:?}");
        let proof = w.nodes[0].snapshot(w.now).lapses[0];
        assert!(proof.expires >= lease_end(&w, 3) && proof.expires < Some(proof.valid_until));
        assert_eq!((lease_end(&w, 1), lease_end(&w, 2)), (None, None));

        w.delays.insert(3, round_trip_ms / 2);
        w.cut.clear();
        w.run(15_000);
        assert!(w.held(3), "{round_trip_ms} ms");
    }
}

#[test]
fn node_behind_a_slow_link_is_lost_once_it_cannot_receive() {
    let mut w = slow(&[2], 2_000);
    w.run(6_000);
    w.cannot_receive.insert(2);
    w.run(10_000);
    let expired = w.when(1, &Effect::Peer(NodeId(2), PeerState::Expired));
    assert!(!w.held(2) && expired > lease_end(&w, 2), "{expired:?}");
}
