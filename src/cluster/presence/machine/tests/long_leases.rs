//! Loss timeouts that need leases above the standard maximum.

use super::slow_links::lease_end;
use super::thresholds::settled;
use super::*;
use crate::presence::LONGEST_LEASE_MS;

const LOSS_MS: u64 = 30_000;

fn with_long_timeout(nodes: &[u32]) -> World {
    let mut w = settled();
    (nodes.iter()).for_each(|id| w.step(*id, Event::LossTimeout(LOSS_MS)));
    w.run(1_000);
    w
}

fn restart(w: &mut World, id: u32, loss_ms: u64) {
    let machine = Machine::new(NodeId(id), w.now.0 << 33, T);
    w.nodes[id as usize - 1] = machine.with_voter_record(w.records.get(&id).copied());
    w.step(id, Event::LossTimeout(loss_ms));
}

fn assert_3_expires_after_its_lease(w: &mut World) {
    w.run(2 * LOSS_MS + 5_000);
    let stopped = lease_end(w, 3).expect("lost").plus(T.stop_deadline_ms);
    let expired = w.when(1, &Effect::Peer(NodeId(3), PeerState::Expired));
    assert!(expired > Some(stopped), "{expired:?}, {stopped:?}");
}

#[test]
fn silence_below_a_long_timeout_costs_nothing() {
    for has_device in [false, true] {
        let mut w = with_long_timeout(&[1, 2, 3]);
        (1..=3).for_each(|id| w.step(id, Event::Fenceable(has_device)));
        w.isolate(3);
        w.run(LOSS_MS - 1_000);
        w.cut.clear();
        w.run(2_000);
        let lost = w.when(1, &Effect::Peer(NodeId(3), PeerState::Lost { heard: true }));
        assert_eq!((lost, lease_end(&w, 3)), (None, None));
        w.isolate(3);
        assert_3_expires_after_its_lease(&mut w);
    }
}

#[test]
fn long_lease_is_awaited_by_voters_that_lack_the_timeout() {
    let mut w = with_long_timeout(&[3]);
    assert!(w.nodes[2].snapshot(w.now).left_ms > LONGEST_LEASE_MS);
    w.isolate(3);
    assert_3_expires_after_its_lease(&mut w);
}

#[test]
fn restarted_voters_await_a_long_lease_although_the_timeout_was_lowered() {
    let mut w = with_long_timeout(&[1, 2, 3]);
    w.isolate(3);
    restart(&mut w, 1, 1_000);
    restart(&mut w, 2, 1_000);
    w.elect(2, 1, &[1, 2]);
    assert_3_expires_after_its_lease(&mut w);
}

#[test]
fn new_sole_voter_awaits_the_long_promises_of_the_former_voters() {
    let mut w = with_long_timeout(&[1, 2, 3]);
    w.isolate(3);
    w.step(2, Event::LossTimeout(1_000));
    // Node 1 is replaced by a new node, which has never seen the long timeout.
    w.records.remove(&1);
    restart(&mut w, 1, 1_000);
    w.elect(2, 1, &[1, 2]);
    w.run(500);
    let event = Event::Leadership {
        term: Term(2),
        leader: Some(NodeId(1)),
        voters: vec![[NodeId(1)].into()],
        members: [1, 2, 3].map(NodeId).into(),
    };
    (1..=2).for_each(|id| w.step(id, event.clone()));
    assert_3_expires_after_its_lease(&mut w);
}
