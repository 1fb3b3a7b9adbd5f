//! Tests for remote nodes: commands sent over a connection, connection loss, and fencing.

use super::*;

/// Like `run`, on remote node `r`, whose connection host is h2.
pub(super) fn run_on_remote(id: u32, task: &str) -> Synapse {
    let mut synapse = run(id, task, 2, &[]);
    synapse.action.router = synapse.action.node.take().map(|node| node.name);
    synapse.action.node = Some(NodeRef {
        name: "r".into(),
        uuid: "r".into(),
    });
    synapse
}

/// The recurring monitor of the connection to `r`, on h2.
fn connection_monitor(id: u32) -> Synapse {
    let mut synapse = run(id, "monitor", 2, &[]);
    let attributes = &mut synapse.action.attributes;
    attributes.push(("CRM_meta_interval".into(), "10000".into()));
    if let Some(rsc) = &mut synapse.action.rsc {
        let rsc = Arc::make_mut(rsc);
        (rsc.id, rsc.provider, rsc.kind) = ("r".into(), Some("pacemaker".into()), "remote".into());
    }
    synapse
}

#[test]
fn connection_loss_fails_commands_on_remote_node() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![connection_monitor(1), run_on_remote(2, "start")]);
    let connection = Arc::clone(&w.commands[0]);
    assert_eq!(w.commands[1].action.router, Some("h2".into()));
    w.result(&connection, 0);
    assert_eq!(w.machine.status().in_flight, ["vip_start_0 on r"]);
    let plans_before = w.plan_requests.len();
    // Reported again because the result changed.
    w.result(&connection, 1);
    assert_eq!(w.plan_requests.len(), plans_before + 1);
    // The start may have begun on the remote node.
    let state = w
        .cib
        .status()
        .and_then(|s| s.child_by_id("node_state", "r"));
    let state = state.expect("r has a node_state").to_string();
    assert!(state.contains("remote_node=\"true\""), "{state}");
    assert!(state.contains("op-status=\"-1\""), "{state}");
}

#[test]
fn reconnecting_to_a_restarted_remote_node_aborts_the_transition() {
    let continues = |has_restarted: bool| {
        let mut w = World::new(&[]);
        w.lead();
        let complete_last = |w: &mut World| w.result(&Arc::clone(w.commands.last().unwrap()), 0);
        w.plan(vec![run_on_remote(1, "start")]);
        complete_last(&mut w);
        let mut graph = vec![run(1, "stop", 2, &[]), run(2, "start", 2, &[1])];
        for synapse in &mut graph {
            synapse.action.rsc = connection_monitor(0).action.rsc;
        }
        graph[0].action.downed = vec!["r".into()];
        graph.push(Synapse {
            inputs: vec![ActionId(2)],
            ..run_on_remote(3, "promote")
        });
        w.plan(graph);
        complete_last(&mut w);
        if has_restarted {
            w.write(&Command::delete(
                "status",
                Element::new("lrm").with("id", "r"),
            ));
        }
        complete_last(&mut w);
        w.commands.iter().any(|it| it.action.task == Verb::Promote)
    };
    assert!(continues(false));
    assert!(!continues(true));
}

#[test]
fn connection_monitor_does_not_wait_for_actions_on_the_remote_node() {
    let mut w = World::new(&[]);
    w.lead();
    let mut graph: Vec<Synapse> = (1..=8).map(|id| run_on_remote(id, "monitor")).collect();
    graph.push(connection_monitor(9));
    w.plan(graph);
    let sent: Vec<i64> = w.commands.iter().map(|it| it.key.action).collect();
    assert_eq!(sent, [1, 2, 3, 4, 9]);
}

#[test]
fn isolated_node_stops_its_resources_without_its_remote_nodes() {
    let local_commands = |task: &str| {
        let mut w = World::new(&[]);
        w.lead();
        let isolated = CommandAuthority::Alone(Term(3));
        w.step(Event::Authority(isolated, w.cib.clone()));
        let mut demote = run_on_remote(1, "demote");
        demote.action.router = Some("h1".into());
        w.plan(vec![demote, run(2, task, 1, &[1])]);
        let local = w.commands.iter().filter(|it| it.action.router.is_none());
        local.count()
    };
    assert_eq!(local_commands("stop"), 1);
    assert_eq!(local_commands("promote"), 0);
}

#[test]
fn remote_command_is_queried_over_its_connection() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run_on_remote(1, "start")]);
    w.step(Event::ChangesMissed);
    let op = OpKey::new("vip", "start", 0);
    assert_eq!(
        w.remote_requests,
        [(NodeId(2), "r".into(), NodeLevelAction::ReportOutcome(op))]
    );
    assert_eq!(w.node_requests, []);
}

#[test]
fn fenced_remote_node_is_marked_and_its_history_cleared() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run_on_remote(1, "start")]);
    let start = Arc::clone(&w.commands[0]);
    w.result(&start, 0);
    let mut fence = synapse(1, ActionKind::Cluster, "stonith", 2, &[]);
    fence.action.node = run_on_remote(1, "x").action.node;
    w.plan(vec![fence]);
    let (key, target) = w.fenced[0].clone();
    assert_eq!(target, "r");
    let result = Ok("power".into());
    w.step(Event::FencingResult { key, result });
    assert_eq!(w.state("r", "node_fenced").as_deref(), Some("1700000000"));
    assert_eq!(w.state("r", "connection").as_deref(), Some(""));
    let state = w
        .cib
        .status()
        .and_then(|s| s.child_by_id("node_state", "r"));
    assert!(state.is_some_and(|state| state.child("lrm").is_none()));
}

#[test]
fn guest_goes_down_with_its_container() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run_on_remote(1, "start")]);
    let start = Arc::clone(&w.commands[0]);
    w.result(&start, 0);
    let connected = Element::new("node_state").with("id", "r");
    let connected = connected.with("remote_node", "true").with("in_ccm", "1");
    w.write(&Command::modify("status", connected));
    let mut implied_fence = synapse(1, ActionKind::Pseudo, "stonith", 2, &[]);
    implied_fence.action.node = run_on_remote(1, "x").action.node;
    w.plan(vec![implied_fence]);
    assert_eq!(w.fenced, [], "a guest node needs no fence agent");
    assert_eq!(w.state("r", "in_ccm").as_deref(), Some("0"));
    assert_eq!(w.state("r", "node_fenced"), None);
    let state = w
        .cib
        .status()
        .and_then(|s| s.child_by_id("node_state", "r"));
    assert!(state.is_some_and(|state| state.child("lrm").is_none()));
}

#[test]
fn remote_node_maintenance_is_recorded() {
    let mut w = World::new(&[]);
    w.lead();
    let mut pseudo = synapse(1, ActionKind::Pseudo, "maintenance_nodes", 1, &[]);
    pseudo
        .action
        .maintenance
        .push(crate::graph::NodeMaintenance {
            node: "r".into(),
            on: true,
        });
    w.plan(vec![pseudo]);
    assert_eq!(w.state("r", "node_in_maintenance").as_deref(), Some("1"));
}

#[test]
fn resource_on_unreachable_remote_node_is_not_started_elsewhere() {
    let mut w = World::new(&[("stonith-enabled", "false")]);
    let mut connection = Element::new("primitive")
        .with("id", "r")
        .with("class", "ocf");
    connection.set("provider", "pacemaker");
    connection.set("type", "remote");
    w.write(&Command::modify("resources", connection).or_create());
    w.lead();
    w.plan(vec![run_on_remote(1, "start")]);
    let start = Arc::clone(&w.commands[0]);
    w.result(&start, 0);
    w.write(&Command::modify(
        "status",
        Element::new("node_state")
            .with("id", "r")
            .with("remote_node", "true"),
    ));
    let plans_before = w.plan_requests.len();
    w.plan(vec![run(1, "start", 3, &[])]);
    assert_eq!(w.commands.len(), 1, "only the first start was ordered");
    assert_eq!(
        w.plan_requests.len(),
        plans_before,
        "replanning would return the same graph"
    );
    assert!(w.messages.iter().any(|text| text.contains("remote node r")));
    // An operator confirms that the node is off.
    w.step(Event::FencingNotice {
        target: "r".into(),
        delegate: "a person".into(),
    });
    w.plan(vec![run(1, "start", 3, &[])]);
    assert_eq!(w.commands.len(), 2);
}
