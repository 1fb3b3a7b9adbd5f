//! Tests for operators' fencing and confirmations in the lifecycle record.

use super::*;
use crate::lifecycle::{FencingRequest, Hold, Proof, Record, Transition};

fn proof(delegate: &str) -> Proof {
    Proof {
        node: NodeId(2),
        incarnation: Some(20),
        delegate: delegate.into(),
    }
}

fn h3_fences_h2(holds: Hold) -> FencingRequest {
    FencingRequest {
        target: NodeId(2),
        requester: NodeId(3),
        incarnation: 30,
        timeout_ms: 60_000,
        holds,
    }
}

/// Returns a cluster in which an operator on h3 is fencing h2, which the policy wants fenced too.
fn both_fence_h2() -> World {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    let request = h3_fences_h2(Hold::Fencing);
    w.write(&Transition::BeginFencing("id".into(), request).command());
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
    assert!(w.fenced.is_empty());
    w
}

#[test]
fn node_that_an_operator_fences_is_not_fenced_again() {
    let mut w = both_fence_h2();
    w.write(&Transition::EndFencing("id".into(), Some(proof("h3"))).command());
    assert_eq!(w.state("2", "fenced-incarnation").as_deref(), Some("20"));
    assert!(w.fenced.is_empty());
    assert_eq!(Record::read(&w.cib), Record::default());
}

#[test]
fn own_fencing_follows_a_request_without_success() {
    let ends: [fn(&mut World); 3] = [
        |w| w.write(&Transition::EndFencing("id".into(), None).command()),
        |w| {
            w.step(Event::Peer(
                NodeId(3),
                PeerLiveness::Alive { incarnation: 31 },
            ))
        },
        |w| {
            w.now = w.machine.wake_at(w.now).unwrap();
            w.step(Event::Tick);
        },
    ];
    for end in ends {
        let mut w = both_fence_h2();
        end(&mut w);
        if w.fenced.is_empty() {
            w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
        }
        assert_eq!(w.fenced.len(), 1);
    }
}

#[test]
fn confirmation_ends_the_wait_for_a_device() {
    let (mut w, _) = World::fencing_h2();
    let plans = w.plan_requests.len();
    w.write(&Transition::Confirm(proof("a human")).command());
    assert_eq!(w.state("2", "expected").as_deref(), Some("down"));
    assert_eq!(w.plan_requests.len(), plans + 1);
}

#[test]
fn proof_that_a_join_has_overtaken_is_discarded() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.delayed_writes = Some(Vec::new());
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    w.write(&Transition::Confirm(proof("a human")).command());
    w.commit_delayed_writes();
    assert_eq!(w.state("2", "expected").as_deref(), Some("member"));
    assert!(w.denied_leases.is_empty());
    assert_eq!(Record::read(&w.cib), Record::default());
}

#[test]
fn node_is_not_used_while_the_agent_of_an_earlier_leader_runs() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    let run = h3_fences_h2(Hold::Use);
    w.write(&Transition::Request("op".into(), Some(NodeId(2))).command());
    w.write(&Transition::Arm("op".into(), Some(("run".into(), run))).command());
    w.lead();
    assert!(Record::read(&w.cib).operations.is_empty());
    w.plan(vec![synapse(1, ActionKind::Resource, "start", 2, &[])]);
    assert!(w.commands.is_empty());
    w.write(&Transition::EndFencing("run".into(), None).command());
    assert_eq!(w.commands.len(), 1);
}

#[test]
fn node_may_exit_only_once_its_approval_is_committed() {
    let mut w = World::new(&[]);
    w.lead();
    w.delayed_writes = Some(Vec::new());
    w.plan(vec![synapse(1, ActionKind::Cluster, "do_shutdown", 2, &[])]);
    assert!(w.node_requests.is_empty());
    w.commit_delayed_writes();
    assert_eq!(w.node_requests, [(NodeId(2), NodeLevelAction::Shutdown)]);
}

#[test]
fn join_during_an_operators_fencing_is_neither_used_nor_fenced_again() {
    for boot in [5, 6] {
        let mut w = World::new(&[("stonith-enabled", "true")]);
        w.lead();
        w.restart(2, 20, 5, false);
        w.settle();
        let request = h3_fences_h2(Hold::Fencing);
        w.write(&Transition::BeginFencing("id".into(), request).command());
        assert_eq!(
            Record::read(&w.cib).operator_fencing_node(NodeId(2)),
            Some(NodeId(3))
        );
        w.restart(2, 21, boot, false);
        w.plan(vec![run(1, "monitor", 2, &[])]);
        assert!(w.commands.is_empty());
        w.write(&Transition::EndFencing("id".into(), Some(proof("h3"))).command());
        assert_eq!(w.commands.len(), 1);
        w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
        assert_eq!(w.state("2", "fenced-incarnation").as_deref(), Some("21"));
    }
}
