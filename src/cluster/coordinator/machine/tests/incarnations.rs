//! Tests for fenced incarnations and their delayed heartbeats.

use super::*;
use crate::cib::status::node_state::never_started_command;

#[test]
fn fencing_does_not_apply_to_later_incarnation() {
    let (mut w, key) = World::fencing_h2();
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    w.plan(vec![run(1, "start", 2, &[])]);
    assert!(w.commands.is_empty(), "the device may still act");
    let plans_before = w.plan_requests.len();
    w.step(Event::FencingResult {
        key,
        result: Ok("power".into()),
    });
    assert_eq!(w.state("2", "expected").as_deref(), Some("member"));
    assert_eq!(w.state("2", "fenced-incarnation"), None);
    assert!(w.denied_leases.is_empty());
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 1,
        "a new plan is requested"
    );
}

#[test]
fn delayed_heartbeats_are_ignored_before_fencing_is_recorded() {
    let (mut w, key) = World::fencing_h2();
    w.delayed_writes = Some(Vec::new());
    w.step(Event::FencingResult {
        key,
        result: Ok("power".into()),
    });
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    w.commit_delayed_writes();
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
    assert_eq!(w.state("2", "expected").as_deref(), Some("down"));
    // A new incarnation may join.
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 30 },
    ));
    assert_eq!(w.state("2", "expected").as_deref(), Some("member"));
}

#[test]
fn new_leader_denies_lease_to_previously_fenced_incarnation() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    w.step(Event::FencingNotice {
        target: "h2".into(),
        delegate: "power".into(),
    });
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    w.denied_leases.clear();
    w.lead();
    assert!(w.denied_leases.contains(&(NodeId(2), 20)));
    assert!(w.denied_leases.iter().all(|dead| *dead == (NodeId(2), 20)));
}

#[test]
#[should_panic(expected = "Ended")]
fn seeded_bug_proposes_a_join_that_the_log_refuses() {
    crate::seeded::seed(Some(crate::seeded::Bug::CondemnForgotten));
    new_leader_denies_lease_to_previously_fenced_incarnation();
}

#[test]
fn coordinator_confirmed_as_fenced_loses_its_lease() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    w.step(Event::FencingNotice {
        target: "h1".into(),
        delegate: "a human".into(),
    });
    assert_eq!(w.state("1", "fenced-incarnation").as_deref(), Some("10"));
    assert!(w.denied_leases.contains(&(NodeId(1), 10)));
    w.step(Event::Peer(
        NodeId(1),
        PeerLiveness::Alive { incarnation: 11 },
    ));
    assert_eq!(w.state("1", "incarnation").as_deref(), Some("11"));
    assert_eq!(w.state("1", "probe-all").as_deref(), Some("true"));
    w.denied_leases.clear();
    w.step(Event::Tick);
    assert!(
        w.denied_leases.is_empty(),
        "the new incarnation is not denied a lease"
    );
}

#[test]
fn fencing_covers_seen_but_unrecorded_incarnation() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    w.delayed_writes = Some(Vec::new());
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.commit_delayed_writes();
    assert_eq!(w.state("2", "incarnation").as_deref(), Some("20"));
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
    let (key, _) = w.fenced.pop().expect("fencing was requested");
    w.step(Event::FencingResult {
        key,
        result: Ok("power".into()),
    });
    assert_eq!(w.state("2", "fenced-incarnation").as_deref(), Some("21"));
    assert_eq!(w.denied_leases, [(NodeId(2), 21)]);
    // Delayed heartbeats from the fenced incarnation do not bring h2 back online, so h2 is not
    // fenced again.
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
}

/// Whether the policy engine would fence this node.
fn is_unclean(w: &World, name: &str) -> bool {
    let input = crate::policy::Input::at(1_700_000_000);
    let facts = crate::policy::schedule(w.cib.root(), &input).facts;
    let node = facts.node_by_name(name).expect("the node is configured");
    facts.nodes[node].unclean
}

/// Returns a cluster with fencing enabled that h4 has just joined. The daemon on h4 has not started
/// yet.
fn h4_joins() -> World {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    // The log entry that admits a member also records that it has never started.
    w.write(&never_started_command(NodeId(4), &"h4".into()));
    w.step(Event::Members(four_members()));
    w.step(Event::Peer(
        NodeId(4),
        PeerLiveness::Silent { heard: false },
    ));
    w
}

fn four_members() -> Vec<(NodeId, NodeName)> {
    let names = ["h1", "h2", "h3", "h4"].map(NodeName::from);
    (1..).map(NodeId).zip(names).collect()
}

/// Starts a new term in which all nodes but h4 respond.
fn new_leader(w: &mut World) {
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    w.step(Event::Authority(
        CommandAuthority::Leader(Term(4)),
        w.cib.clone(),
    ));
    for id in 1..=3 {
        let incarnation = u64::from(id) * 10;
        w.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
    }
    w.step(Event::Peer(
        NodeId(4),
        PeerLiveness::Silent { heard: false },
    ));
    w.now = w.now.plus(60_000);
    w.step(Event::Tick);
}

#[test]
fn newly_added_node_is_not_fenced() {
    let mut w = h4_joins();
    assert!(!is_unclean(&w, "h4"));
    assert!(
        !w.machine.has_unseen_member(),
        "planning does not wait for h4"
    );
    new_leader(&mut w);
    assert!(!is_unclean(&w, "h4"), "h4 stays clean under a new leader");
    let leader = w.machine.membership.incarnation(NodeId(1));
    assert_eq!((leader, is_unclean(&w, "h1")), (Some(10), false));
}

#[test]
fn unresponsive_node_that_was_once_up_is_fenced() {
    let mut w = h4_joins();
    w.step(Event::Peer(
        NodeId(4),
        PeerLiveness::Alive { incarnation: 40 },
    ));
    assert_eq!(w.state("4", "expected").as_deref(), Some("member"));
    let mut later = h4_joins();
    later.step(Event::Peer(
        NodeId(4),
        PeerLiveness::Alive { incarnation: 40 },
    ));
    new_leader(&mut later);
    assert!(
        is_unclean(&later, "h4"),
        "h4 is unclean even for a leader that never saw it"
    );
    w.step(Event::Peer(NodeId(4), PeerLiveness::Silent { heard: true }));
    assert!(is_unclean(&w, "h4"));
}

#[test]
fn unseen_member_without_a_node_state_is_unclean() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    w.step(Event::Members(four_members()));
    new_leader(&mut w);
    assert!(is_unclean(&w, "h4"));
}

#[test]
fn deleted_node_element_of_live_member_is_restored() {
    let mut w = World::new(&[]);
    w.lead();
    let node = |w: &World, id: &str| {
        let nodes = w.cib.section("nodes").expect("the CIB has a nodes section");
        nodes.child_by_id("node", id).map(ToString::to_string)
    };
    let own = node(&w, "2");
    let entry = |id: &str| Element::new("node").with("id", id);
    w.write(&Command::delete("nodes", entry("2")));
    assert_eq!((node(&w, "2"), own.is_some()), (own, true));
    w.write(&Command::modify("nodes", entry("3").with("type", "normal")));
    assert!(node(&w, "3").is_some_and(|it| it.contains("type=\"member\"")));
    // An offline node's element is not restored until the node returns.
    w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
    w.write(&Command::delete("nodes", entry("2")));
    assert_eq!(node(&w, "2"), None);
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    assert!(node(&w, "2").is_some());
}

#[test]
fn restored_entry_of_a_removed_member_is_deleted_before_the_next_plan() {
    let mut w = World::new(&[]);
    w.lead();
    let members = [(NodeId(1), "h1".into()), (NodeId(2), "h2".into())];
    w.step(Event::Members(members.into()));
    w.settle();
    w.delayed_writes = Some(Vec::new());
    let plans_before = w.plan_requests.len();
    let node = Element::new("node").with("id", "3").with("uname", "h3");
    w.write(&Command::modify("nodes", node).or_create());
    assert_eq!(w.plan_requests.len(), plans_before);
    w.commit_delayed_writes();
    let nodes = w.cib.section("nodes").unwrap();
    assert!(nodes.child_by_id("node", "3").is_none());
}

#[test]
fn entries_of_an_earlier_membership_are_deleted_before_the_next_plan() {
    let mut w = World::new(&[]);
    w.lead();
    w.settle();
    let entry = |tag, id, name| Element::new(tag).with("id", id).with("uname", name);
    w.delayed_writes = Some(Vec::new());
    let plans_before = w.plan_requests.len();
    w.write(&Command::transaction(vec![
        Command::create("nodes", entry("node", "7", "h2")),
        Command::create("nodes", entry("node", "8", "future")),
        Command::create("status", entry("node_state", "7", "h2")),
        Command::create(
            "status",
            entry("node_state", "h2", "h2").with("remote_node", "true"),
        ),
    ]));
    assert_eq!(w.plan_requests.len(), plans_before);
    w.commit_delayed_writes();
    let ids = |section| {
        let entries = w
            .cib
            .section(section)
            .into_iter()
            .flat_map(Element::children);
        entries
            .filter_map(Element::id)
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!([ids("nodes"), ids("status")], ["1 2 3 8", "1 2 3"]);
}

#[test]
fn fenced_node_that_is_not_a_member_is_not_recorded_as_remote() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 7, &[])]);
    let (key, _) = w.fenced.pop().expect("fencing was requested");
    let result = Ok("h1".into());
    w.step(Event::FencingResult { key, result });
    assert_eq!(w.state("7", "expected").as_deref(), Some("down"));
    assert_eq!(w.state("h7", "remote_node"), None);
}

#[test]
fn quorum_and_dc_are_restored_after_overwrite() {
    let mut w = World::new(&[]);
    w.lead();
    let other = Element::new("cib")
        .with("have-quorum", "0")
        .with("dc-uuid", "77");
    w.write(&Command::modify("cib", other));
    let root = w.cib.root();
    let values = (root.get("have-quorum"), root.get("dc-uuid"));
    assert_eq!(values, (Some("1"), Some("1")));
}

#[test]
fn rejoined_node_is_not_marked_as_shutting_down() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![]);
    let mark_down = |w: &mut World, mut state: Element| {
        state.set("expected", "down");
        w.write(&Command::modify("status", state));
        w.state("2", "expected")
    };
    // The shutdown was for the previous incarnation, and its write arrived late.
    let late = Element::new("node_state").with("id", "2");
    assert_eq!(mark_down(&mut w, late).as_deref(), Some("member"));
    assert_eq!(
        mark_down(&mut w, shutdown_requested_state("2")).as_deref(),
        Some("down")
    );
}

#[test]
fn delete_action_runs_no_agent() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "stop", 2, &[])]);
    let stop = Arc::clone(&w.commands[0]);
    w.result(&stop, 0);
    w.plan(vec![run(1, "delete", 2, &[])]);
    assert_eq!(w.commands.len(), 1, "{:?}", w.commands);
    assert_eq!(
        w.node_requests,
        [(NodeId(2), NodeLevelAction::DeleteHistory("vip".to_owned()))]
    );
    let forgotten = |cib: &Cib| {
        let node = cib.status()?.child_by_id("node_state", "2")?;
        let resources = node.descend(&["lrm", "lrm_resources"])?;
        Some(resources.child_by_id("lrm_resource", "vip").is_none())
    };
    assert_eq!(forgotten(&w.cib), Some(true));
    w.plan(vec![]);
    assert!(!w.machine.status().busy);
}

#[test]
fn departing_voter_does_not_join_with_another_lease() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    let absent = crate::xml::Element::new("absent")
        .with("node-id", "2")
        .with("incarnation", "20");
    let record = crate::xml::Element::new("lifecycle").with_child(absent);
    w.write(&Command::create("status", record));
    for (incarnation, joined) in [(21, "20"), (7, "7")] {
        w.step(Event::Peer(NodeId(2), PeerLiveness::Alive { incarnation }));
        assert_eq!(w.state("2", "incarnation").as_deref(), Some(joined));
    }
}
