//! The slower heartbeats of learners.

use super::*;

const LEARNER: u32 = 12;

fn large_cluster() -> World {
    let mut w = World::new(LEARNER);
    for id in 1..=LEARNER {
        w.step(id, Event::LossTimeout(5_000));
        let event = Event::Leadership {
            term: Term(1),
            leader: Some(NodeId(1)),
            voters: vec![(1..=3).map(NodeId).collect()],
            members: (1..=LEARNER).map(NodeId).collect(),
        };
        w.step(id, event);
    }
    w.run(3_000);
    w.log.clear();
    w
}

#[test]
fn learners_send_fewer_heartbeats_unless_an_address_may_need_them() {
    let mut w = large_cluster();
    w.nodes[10].set_address_lease(true);
    w.run(2_000);
    let sent = |n: usize| {
        w.nodes[n]
            .sent_heartbeats
            .iter()
            .filter(|it| w.now.since(it.1) < 1_000)
            .count()
    };
    assert_eq!([sent(10), sent(11)], [10, 4]);
    assert!(sent(1) >= 10 && w.log.is_empty(), "{:?}", w.log);
}

#[test]
fn slow_learner_is_lost_only_after_the_loss_timeout() {
    for (phase_ms, cut_ms) in [
        (0, 4_700),
        (80, 4_700),
        (160, 4_700),
        (240, 4_700),
        (0, 5_600),
    ] {
        let mut w = large_cluster();
        w.run(phase_ms);
        w.cut.extend((1..=3).map(|voter| (voter, LEARNER)));
        w.run(cut_ms);
        w.cut.clear();
        w.run(1_000);
        let is_loss = |it: &Effect| {
            matches!(
                it,
                Effect::LeaseLost(_) | Effect::Peer(_, PeerState::Lost { .. })
            )
        };
        assert_eq!(
            w.log.iter().any(|it| is_loss(&it.2)),
            cut_ms > 5_000,
            "{phase_ms}: {:?}",
            w.log
        );
    }
}
