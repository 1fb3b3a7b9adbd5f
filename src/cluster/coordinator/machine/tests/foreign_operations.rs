//! Tests for actions that wait for in-flight operations of a previous coordinator.

use super::*;

/// Returns a cluster led by this node, with `web` ordered after `vip`.
fn vip_then_web() -> World {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    let read = |text: &str| crate::xml::parse(text, &crate::xml::Limits::CIB).expect("XML");
    for id in ["vip", "web"] {
        let text = format!(r#"<primitive id="{id}" class="ocf" provider="systole" type="Dummy"/>"#);
        w.write(&Command::modify("resources", read(&text)).or_create());
    }
    let command = read(r#"<rsc_order id="vip-web" first="vip" then="web"/>"#);
    w.write(&Command::modify("constraints", command).or_create());
    w.lead();
    w
}

impl World {
    /// Regains leadership after another coordinator left this operation pending.
    fn regain_leadership_with_pending(&mut self, pending: &ActionCommand) {
        self.step(Event::Authority(CommandAuthority::None, self.cib.clone()));
        self.report_status(pending, ExecStatus::Pending, 193);
        let authority = CommandAuthority::Leader(Term(4));
        self.step(Event::Authority(authority, self.cib.clone()));
        for id in 1..=3 {
            let incarnation = u64::from(id) * 10;
            self.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
        }
    }

    /// Returns the resources of all commands from this index on.
    fn commanded_resources_from(&self, first: usize) -> Vec<String> {
        let all = self.commands[first..].iter();
        all.map(|command| {
            command
                .action
                .rsc
                .as_ref()
                .expect("a resource")
                .id
                .to_string()
        })
        .collect()
    }
}

fn start(id: u32, rsc: &str) -> Synapse {
    let mut start = run(id, "start", 2, &[]);
    let named = start.action.rsc.as_mut().expect("a resource");
    Arc::make_mut(named).id = rsc.into();
    start
}

#[test]
fn dependent_waits_for_stop_of_previous_coordinator() {
    let mut w = vip_then_web();
    w.plan(vec![run(1, "start", 1, &[])]);
    let vip_start = Arc::clone(&w.commands[0]);
    w.result(&vip_start, 0);
    w.plan(vec![run(1, "stop", 1, &[])]);
    let stop = Arc::clone(&w.commands[1]);
    w.regain_leadership_with_pending(&stop);
    w.plan(vec![start(1, "web"), start(2, "other")]);
    assert_eq!(
        w.commanded_resources_from(2),
        ["other"],
        "web waits although the plan leaves vip running"
    );
    let other = Arc::clone(&w.commands[2]);
    w.result(&other, 0);
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(2), ["other"]);
    let plans_before = w.plan_requests.len();
    w.result(&stop, 0);
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 1,
        "the outcome triggers a new plan"
    );
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(2), ["other", "web"]);
}

/// A previous coordinator's start of `vip` is pending on h2, and the plan starts `web`.
fn pending_foreign_start() -> (World, Arc<ActionCommand>) {
    let mut w = vip_then_web();
    w.plan(vec![run(1, "start", 2, &[])]);
    let vip_start = Arc::clone(&w.commands[0]);
    w.regain_leadership_with_pending(&vip_start);
    w.plan(vec![start(1, "web"), start(2, "other")]);
    assert_eq!(
        w.commanded_resources_from(1),
        ["other"],
        "web waits although the plan treats vip as started"
    );
    let other = Arc::clone(&w.commands[1]);
    w.result(&other, 0);
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(1), ["other"]);
    (w, vip_start)
}

#[test]
fn dependent_waits_for_start_of_previous_coordinator() {
    let (mut w, vip_start) = pending_foreign_start();
    let plans_before = w.plan_requests.len();
    w.result(&vip_start, 0);
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 1,
        "the outcome triggers a new plan"
    );
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(1), ["other", "web"]);
}

#[test]
fn dependent_waits_until_pending_start_is_withdrawn() {
    let (mut w, vip_start) = pending_foreign_start();
    let plans_before = w.plan_requests.len();
    let op = OpKey::new("vip", "start", 0);
    let h2 = NodeIdentity::new("2", NodeName::from("h2"));
    w.write(&record::withdrawn(&h2, &op, &vip_start.key));
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 1,
        "the outcome triggers a new plan"
    );
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(1), ["other", "web"]);
}

#[test]
fn later_probe_result_ends_the_wait() {
    let (mut w, vip_start) = pending_foreign_start();
    let mut probe = (*vip_start).clone();
    probe.action.task = Task::Resource(Verb::Monitor);
    probe.key.target_rc = 7;
    w.result(&probe, 7); // only the net result of several changes is visible
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(1), ["other", "web"]);
}

#[test]
fn node_is_queried_about_foreign_pending_entry() {
    let mut w = vip_then_web();
    w.plan(vec![run(1, "start", 2, &[])]);
    let mut foreign = (*w.commands[0]).clone();
    foreign.key.uuid = "other-coordinator".into();
    let requests_before = w.node_requests.len();
    w.report_status(&foreign, ExecStatus::Pending, 193);
    let op = OpKey::new("vip", "start", 0);
    assert_eq!(
        w.node_requests[requests_before..],
        [(NodeId(2), NodeLevelAction::ReportOutcome(op))]
    );
}

#[test]
fn stop_on_remote_node_is_awaited_only_while_connected() {
    let mut w = vip_then_web();
    w.plan(vec![remote::run_on_remote(1, "stop")]);
    let stop = Arc::clone(&w.commands[0]);
    w.regain_leadership_with_pending(&stop);
    let connected = |w: &mut World, since: &str| {
        let state = Element::new("node_state")
            .with("id", "r")
            .with("in_ccm", since)
            .with("connection_host", "h2");
        w.write(&Command::modify("status", state));
    };
    connected(&mut w, "1700000000");
    w.plan(vec![]); // requested before the connection
    w.plan(vec![start(1, "web"), start(2, "other")]);
    assert_eq!(w.commanded_resources_from(1), ["other"]);
    connected(&mut w, "0");
    w.plan(vec![start(1, "web")]);
    assert_eq!(
        w.commanded_resources_from(1),
        ["other", "web"],
        "a disconnected node reports no result, so it is not awaited"
    );
}

#[test]
fn dependent_waits_for_abandoned_start() {
    let mut w = vip_then_web();
    w.plan(vec![run(1, "start", 2, &[])]);
    let vip_start = Arc::clone(&w.commands[0]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    w.plan(vec![]); // requested before the node responded again
    w.plan(vec![start(1, "web"), start(2, "other")]);
    assert_eq!(w.commanded_resources_from(1), ["other"]);
    w.result(&vip_start, 0);
    let other = Arc::clone(&w.commands[1]);
    w.result(&other, 0);
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(1), ["other", "web"]);
}

/// Sets up an abandoned stop: h2 becomes briefly unresponsive while it is stopping `vip`. The next
/// plan leaves `vip` on h2.
fn abandoned_stop() -> (World, Arc<ActionCommand>) {
    let mut w = vip_then_web();
    w.plan(vec![run(1, "start", 2, &[])]);
    let vip_start = Arc::clone(&w.commands[0]);
    w.result(&vip_start, 0);
    w.plan(vec![run(1, "stop", 2, &[])]);
    let stop = Arc::clone(&w.commands[1]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    w.plan(vec![]); // requested before the node responded again
    w.plan(vec![start(1, "web"), start(2, "other")]);
    assert_eq!(w.commanded_resources_from(2), ["other"]);
    (w, stop)
}

#[test]
fn abandoned_stop_is_awaited_when_node_responds_again() {
    let (mut w, stop) = abandoned_stop();
    let op = OpKey::new("vip", "stop", 0);
    assert_eq!(
        w.node_requests,
        [(NodeId(2), NodeLevelAction::ReportOutcome(op))]
    );
    let plans_before = w.plan_requests.len();
    w.result(&stop, 0);
    let other = Arc::clone(&w.commands[2]);
    w.result(&other, 0);
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 1,
        "the outcome triggers a new plan"
    );
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(2), ["other", "web"]);
}

#[test]
fn undelivered_abandoned_stop_blocks_nothing() {
    let (mut w, stop) = abandoned_stop();
    w.step(Event::CommandRejected {
        key: stop.key.clone(),
        reason: "unknown operation".into(),
    });
    w.plan(vec![start(1, "web")]);
    assert_eq!(w.commanded_resources_from(2), ["other", "web"]);
}

#[test]
fn abandoned_stop_is_awaited_when_the_majority_returns_in_the_same_term() {
    let alive = |incarnation| PeerLiveness::Alive { incarnation };
    for (term, h2, is_awaited) in [
        (3, alive(20), true),
        (3, PeerLiveness::Suspect { heard: true }, true),
        (3, alive(21), false),
        (4, alive(20), false),
    ] {
        let (mut w, _) = abandoned_stop();
        let other = Arc::clone(&w.commands[2]);
        w.result(&other, 0);
        for authority in [CommandAuthority::None, CommandAuthority::Leader(Term(term))] {
            w.step(Event::Authority(authority, w.cib.clone()));
        }
        for (id, peer) in [(1, alive(10)), (2, h2), (3, alive(30))] {
            w.step(Event::Peer(NodeId(id), peer));
        }
        w.plan(vec![start(1, "web")]);
        w.plan(vec![start(1, "web")]);
        assert_eq!(w.commands.len() == 3, is_awaited, "term {term}, {h2:?}");
    }
}

/// Returns a new leader that has not heard h3 yet, where `vip` is stopping.
fn new_leader_without_h3() -> World {
    let mut w = vip_then_web();
    w.plan(vec![run(1, "stop", 3, &[])]);
    let stop = w.commands.remove(0);
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    w.report_status(&stop, ExecStatus::Pending, 193);
    let authority = CommandAuthority::Leader(Term(4));
    w.step(Event::Authority(authority, w.cib.clone()));
    for (id, incarnation) in [(1, 10), (2, 20)] {
        w.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
    }
    w.step(Event::Peer(
        NodeId(3),
        PeerLiveness::Suspect { heard: true },
    ));
    w
}

#[test]
fn dependent_waits_for_a_stop_on_a_suspected_node() {
    let mut w = new_leader_without_h3();
    w.plan(vec![start(1, "web"), start(2, "other")]);
    assert_eq!(w.commanded_resources_from(0), ["other"]);
}

/// The command would be rejected at once, and the policy would run again and again.
#[test]
fn command_waits_until_a_new_leader_has_heard_its_node() {
    let mut w = new_leader_without_h3();
    let mut other = start(1, "other");
    other.action.node = run(1, "start", 3, &[]).action.node;
    w.plan(vec![other]);
    assert!(w.commands.is_empty() && w.machine.status().busy);
    let alive = PeerLiveness::Alive { incarnation: 30 };
    w.step(Event::Peer(NodeId(3), alive));
    assert_eq!(w.commands.len(), 1);
}
