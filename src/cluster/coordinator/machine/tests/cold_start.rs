//! Tests for members that are missing when the cluster starts.

use super::*;
use crate::coordinator::Startup;

/// Makes h1 the leader in a new term, with h1 and h2 in new incarnations, and h3 never heard.
fn lead_without_h3(w: &mut World, term: u64, startup: Startup) {
    w.step(Event::Authority(
        CommandAuthority::Leader(Term(term)),
        w.cib.clone(),
    ));
    for id in [1, 2] {
        w.step(Event::Startup(NodeId(id), startup));
        let incarnation = u64::from(id) << 40;
        w.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
    }
    w.step(Event::Peer(
        NodeId(3),
        PeerLiveness::Suspect { heard: false },
    ));
    w.step(Event::Peer(NodeId(3), PeerLiveness::Expired));
}

fn cluster() -> World {
    let mut w = World::new(&[("stonith-enabled", "true"), ("dc-deadtime", "45s")]);
    w.lead();
    w.settle();
    w
}

#[test]
fn member_that_boots_slowly_is_awaited_by_every_leader() {
    let (mut w, resumed) = (cluster(), false);
    let plans = w.plan_requests.len();
    for term in [4, 5] {
        lead_without_h3(&mut w, term, Startup { boot: 7, resumed });
        assert_eq!(w.state("3", "join").as_deref(), Some("member"));
        assert_eq!(w.plan_requests.len(), plans);
    }
    w.now = w.machine.wake_at(w.now).unwrap();
    assert_eq!(w.now, Mono(46_000));
    w.step(Event::Tick);
    assert_eq!(w.state("3", "in_ccm").as_deref(), Some("0"));

    w.step(Event::Peer(
        NodeId(3),
        PeerLiveness::Alive { incarnation: 31 },
    ));
    assert_eq!(w.state("3", "awaited").as_deref(), Some(""));
}

#[test]
fn reloaded_leader_does_not_wait_for_a_lost_member() {
    let (mut w, resumed) = (cluster(), true);
    lead_without_h3(&mut w, 4, Startup { boot: 7, resumed });
    assert_eq!(w.state("3", "in_ccm").as_deref(), Some("0"));
}
