//! Tests that the effects are emitted in the order of the decisions, and that they identify the
//! authority and the target incarnation of each command.

use super::*;
use crate::cib::status::node_state::MembershipUpdate;

fn effects(machine: &mut CoordinatorMachine, event: Event) -> Vec<Effect> {
    let mut effects = Vec::new();
    machine.step(Mono(1_000), 1_700_000_000, event, &mut effects);
    effects
}

#[test]
fn command_targets_incarnation_known_at_decision_time() {
    let mut w = World::new(&[]);
    w.lead();
    let peer = |peer| Event::Peer(NodeId(2), peer);
    let emitted = effects(
        &mut w.machine,
        peer(PeerLiveness::Alive { incarnation: 21 }),
    );
    let target_incarnation = |effect: &Effect| match effect {
        Effect::TargetIncarnation(id, target_incarnation) => Some((*id, *target_incarnation)),
        _ => None,
    };
    assert_eq!(
        emitted.first().and_then(target_incarnation),
        Some((NodeId(2), Some(21))),
        "the incarnation is announced before any command"
    );
    let emitted = effects(&mut w.machine, peer(PeerLiveness::Silent { heard: true }));
    assert!(
        !emitted
            .iter()
            .any(|effect| target_incarnation(effect).is_some())
    );
    let emitted = effects(&mut w.machine, peer(PeerLiveness::Expired));
    assert_eq!(
        emitted.iter().find_map(target_incarnation),
        Some((NodeId(2), None))
    );
    let (mut w, key) = World::fencing_h2();
    let result = Ok("power".into());
    let emitted = effects(&mut w.machine, Event::FencingResult { key, result });
    assert_eq!(
        emitted.iter().find_map(target_incarnation),
        Some((NodeId(2), None)),
        "commands are dropped once the node is fenced, even if its lease is still valid"
    );
}

#[test]
fn authority_event_is_acknowledged_before_other_effects() {
    let mut w = World::new(&[]);
    w.lead();
    for authority in [
        CommandAuthority::Leader(Term(1)),
        CommandAuthority::Alone(Term(1)),
        CommandAuthority::Alone(Term(1)),
        CommandAuthority::None,
    ] {
        let emitted = effects(&mut w.machine, Event::Authority(authority, w.cib.clone()));
        assert!(
            matches!(emitted.first(), Some(Effect::AuthorityAcknowledged)),
            "{emitted:?}"
        );
        let acknowledgements = emitted
            .iter()
            .filter(|it| matches!(it, Effect::AuthorityAcknowledged));
        assert_eq!(acknowledgements.count(), 1);
    }
}

/// The state of h3 in an earlier term says nothing about its current state: h3 may have rejoined
/// and be running recovered resources.
#[test]
fn regaining_leadership_discards_peer_states() {
    let mut w = World::new(&[("stonith-enabled", "false")]);
    w.lead();
    w.step(Event::Peer(NodeId(3), PeerLiveness::Silent { heard: true }));
    w.step(Event::Peer(NodeId(3), PeerLiveness::Expired));
    w.plan(vec![]);
    w.step(Event::Authority(
        CommandAuthority::Alone(Term(3)),
        w.cib.clone(),
    ));
    w.plan(vec![]);
    let joined =
        MembershipUpdate::joined(30).command(&NodeIdentity::new("3", NodeName::from("h3")), 5);
    w.write(&joined); // written by another coordinator meanwhile
    let plans_before = w.plan_requests.len();
    w.step(Event::Authority(
        CommandAuthority::Leader(Term(5)),
        w.cib.clone(),
    ));
    for id in [1, 2] {
        let incarnation = u64::from(id) * 10;
        w.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
    }
    assert_eq!(
        w.plan_requests.len(),
        plans_before,
        "no plan is requested until the state of h3 is known"
    );
    let h3 = w
        .cib
        .status()
        .and_then(|all| all.child_by_id("node_state", "3"));
    assert!(
        h3.is_some_and(|h3| h3.get("in_ccm") != Some("0")),
        "h3 is not declared lost"
    );
    w.step(Event::Peer(
        NodeId(3),
        PeerLiveness::Alive { incarnation: 30 },
    ));
    assert_eq!(w.plan_requests.len(), plans_before + 1);
}

/// A node without quorum has little time for its stops, and may have a thousand probes to run.
#[test]
fn stops_are_dispatched_before_probes() {
    let mut w = World::new(&[]);
    w.lead();
    w.step(Event::Authority(
        CommandAuthority::Alone(Term(1)),
        w.cib.clone(),
    ));
    let mut graph: Vec<_> = (1..=20).map(|id| run(id, "monitor", 1, &[])).collect();
    graph.push(run(21, "stop", 1, &[]));
    w.plan(graph);
    let tasks: Vec<&str> = w.commands.iter().map(|o| o.action.task.as_str()).collect();
    assert_eq!(tasks, ["stop", "monitor", "monitor", "monitor"]);
}

#[test]
fn losing_authority_discards_transition() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "stop", 1, &[]), run(2, "start", 2, &[1])]);
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    let stop = Arc::clone(&w.commands[0]);
    w.result(&stop, 0);
    assert_eq!(w.commands.len(), 1);
}

#[test]
fn without_quorum_only_local_actions_run_and_no_fencing() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![]);
    let isolated_cib = crate::coordinator::isolated_cib(&w.cib, NodeId(1));
    assert_eq!(isolated_cib.root().get("have-quorum"), Some("0"));
    w.cib = isolated_cib.clone();
    w.step(Event::Authority(
        CommandAuthority::Alone(Term(3)),
        isolated_cib,
    ));
    w.plan(vec![
        run(1, "stop", 1, &[]),
        run(2, "stop", 2, &[]),
        synapse(3, ActionKind::Cluster, "stonith", 2, &[]),
    ]);
    assert_eq!(w.commands.len(), 1);
    assert_eq!(
        w.commands[0].action.node.as_ref().map(|n| n.name.as_str()),
        Some("h1")
    );
    assert!(w.fenced.is_empty());
}
