//! Tests for the node's effects and their order.

use super::*;
use crate::coordinator::{Effect as CoordinatorEffect, PeerLiveness, WriteId};
use crate::node::Lease;
use crate::presence::{LeaseSnapshot, PeerState, Timing};
use crate::raft::{PeerLoss, TwoNodePhase, TwoNodeRequest};
use crate::terms::TransitionKey;
use crate::xml::Limits;

/// Returns the CIB of two nodes and a witness, with fencing enabled and a watchdog on the second
/// node. The first node is local.
fn cib(options: &str) -> Cib {
    let text = format!(
        r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="1">
        <configuration><crm_config><cluster_property_set id="o">
        <nvpair id="s" name="stonith-enabled" value="true"/>
        <nvpair id="w" name="stonith-watchdog-timeout" value="5s"/>{options}</cluster_property_set></crm_config>
        <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes><resources/><constraints/></configuration>
        <status><node_state id="1" uname="h1" incarnation="7"/>
        <node_state id="2" uname="h2" watchdog-ms="5000"/></status></cib>"#
    );
    Cib::parse(text, &Limits::default()).expect("a CIB")
}

/// A node and its view of its components.
struct Node {
    machine: Machine,
    now: Now,
}

impl Node {
    fn new() -> Self {
        let settings = Settings {
            has_sysrq: true,
            me: NodeId(1),
            name: "h1".into(),
            runs_resources: true,
            timing: Timing::NORMAL,
        };
        let now = Now {
            mono: Mono(1_000),
            wall_s: 1_800_000_000,
            utc_offset_s: 0,
            cib: cib(""),
            index: 10,
            presence: LeaseSnapshot::default(),
            two_node: None,
            lost_peer: None,
        };
        let mut node = Self {
            machine: Machine::new(settings, now.mono, now.cib.clone(), now.index),
            now,
        };
        let member = |id, runs_resources| Member {
            id: NodeId(id),
            name: format!("h{id}").into(),
            runs_resources,
        };
        let members = vec![member(1, true), member(2, true), member(3, false)];
        node.step(Event::Members(members));
        node.step(Event::Started);
        node
    }

    fn step(&mut self, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        self.machine.step(&self.now, event, &mut effects);
        effects
    }

    /// Returns the effects of an event, except those used only for logs and displays.
    fn effects_of(&mut self, event: Event) -> Vec<String> {
        self.step(event).iter().filter_map(describe).collect()
    }

    /// Gives the node a one-second lease in incarnation 7.
    fn with_lease(mut self) -> Self {
        self.now.presence.held = true;
        self.now.presence.incarnation = 7;
        self.now.presence.until = self.now.mono.plus(1_000);
        let held = presence::Effect::LeaseHeld(self.now.presence.until, 7);
        self.step(Event::Presence(held));
        self
    }

    /// Makes the node the leader of term 4. Its coordinator has acknowledged the new authority.
    /// Node 2 is alive, and the lease of node 3 has expired.
    fn into_leader(self) -> Self {
        let mut node = self.with_lease();
        let alive = PeerState::Alive { incarnation: 3 };
        let expired = PeerState::Expired;
        node.now.presence.peers = vec![(NodeId(2), alive, 0), (NodeId(3), expired, 5_000)];
        node.step(leadership_event(4));
        node.step(Event::CaughtUp(Term(4)));
        node.step(Event::Coordinator(CoordinatorEffect::AuthorityAcknowledged));
        assert_eq!(node.machine.authority(), CommandAuthority::Leader(Term(4)));
        node
    }

    /// Expires the lease.
    fn expire_lease(&mut self) -> Vec<String> {
        let at = self.now.presence.until;
        self.now.mono = at;
        self.now.presence.held = false;
        self.effects_of(Event::Presence(presence::Effect::LeaseLost(at)))
    }
}

fn leadership_event(term: u64) -> Event {
    let leadership = Leadership {
        term: Term(term),
        leader: Some(NodeId(1)),
        mine: true,
    };
    Event::Leadership(leadership, vec![[1, 2, 3].map(NodeId).into()])
}

fn peer_fencing_request() -> Event {
    Event::TwoNodeRequest {
        request: TwoNodeRequest::Fence {
            number: 1,
            peer: NodeId(2),
            led: false,
        },
        overdue_ms: 0,
        link: Default::default(),
    }
}

fn key(action: i32) -> TransitionKey {
    format!("{action}:1:0:u").parse().expect("a key")
}

fn describe(effect: &Effect) -> Option<String> {
    Some(match effect {
        Effect::Coordinator(coordinator::Event::Authority(authority, _)) => {
            format!("coordinator: {authority:?}")
        }
        Effect::Coordinator(coordinator::Event::CibChanged { .. }) => "coordinator: CIB".into(),
        Effect::Coordinator(event) => format!("coordinator: {event:?}"),
        Effect::Executor(event) => format!("executor: {event:?}"),
        Effect::Fencer(fencer::Event::Configured { watchdogs, .. }) => {
            format!("fencer: {} watchdogs", watchdogs.len())
        }
        Effect::Fencer(event) => format!("fencer: {event:?}"),
        Effect::Presence(event) => format!("presence: {event:?}"),
        Effect::Guard(Lease { until, keep, .. }) => format!("guard: {until} {keep}"),
        Effect::Write(id, term, _) => format!("write {} in {term:?}", id.0),
        Effect::WriteReports(incarnation, reports) => {
            format!("record {} of {incarnation:?}", reports.len())
        }
        Effect::Attributes(_)
        | Effect::TermForRemotes(_)
        | Effect::Overlay(_)
        | Effect::ConfigChanged(_)
        | Effect::VisibleCibChanged(_)
        | Effect::StopPlan(..)
        | Effect::Log(..) => return None,
        other => format!("{other:?}"),
    })
}

fn position_of(emitted: &[String], prefix: &str) -> usize {
    let found = emitted.iter().position(|effect| effect.starts_with(prefix));
    found.unwrap_or_else(|| panic!("{prefix} is not in {emitted:#?}"))
}

#[test]
fn the_guard_knows_a_lease_before_anything_starts_under_it() {
    let mut node = Node::new();
    let held = presence::Effect::LeaseHeld(Mono(2_000), 7);
    let emitted = node.effects_of(Event::Presence(held));
    let expected = [
        "guard: 2000 false",
        "executor: Lease(Mono(2000))",
        "AcceptCommands(true)",
    ];
    assert_eq!(emitted, expected);
}

#[test]
fn guard_gets_expiry_policy_before_leader_and_only_once() {
    let mut node = Node::new().with_lease();
    let freeze = r#"<nvpair id="q" name="no-quorum-policy" value="freeze"/>"#;
    let emitted = node.effects_of(Event::CibChanged(11, cib(freeze)));
    assert!(position_of(&emitted, "guard") < position_of(&emitted, "presence: ExpiryPolicy"));
    let tick = Event::Tick {
        active: false,
        busy: false,
    };
    let emitted = node.effects_of(tick);
    assert!(
        !emitted.iter().any(|effect| effect.contains("Pledge")),
        "{emitted:?}"
    );
}

/// In two-node mode each node keeps feeding its watchdog until it is fenced, so the watchdog proves
/// nothing.
#[test]
fn watchdog_fencing_is_disabled_in_two_node_mode() {
    let mut node = Node::new();
    let emitted = node.effects_of(Event::Started);
    assert!(
        emitted.contains(&"fencer: 1 watchdogs".into()),
        "{emitted:?}"
    );
    node.now.two_node = Some(TwoNodePhase::Together);
    let emitted = node.effects_of(Event::Started);
    assert!(
        emitted.contains(&"fencer: 0 watchdogs".into()),
        "{emitted:?}"
    );
    let emitted = node.effects_of(peer_fencing_request());
    // No other node can run the device.
    assert_eq!(emitted[0], r#"fencer: Peers({"h1"})"#);
    assert_eq!(emitted[1], "fencer: 0 watchdogs");
    assert!(
        emitted[2].starts_with("fencer: Command(Fence("),
        "{emitted:?}"
    );
}

#[test]
fn follower_queries_all_fencers_and_leader_only_live_ones() {
    let mut node = Node::new();
    let all = r#"fencer: Peers({"h1", "h2", "h3"})"#;
    let emitted = node.effects_of(Event::Leadership(Leadership::default(), Vec::new()));
    assert_eq!(emitted[1], all);
    let mut node = node.into_leader();
    let expired = presence::Effect::Peer(NodeId(3), PeerState::Expired);
    let emitted = node.effects_of(Event::Presence(expired));
    assert_eq!(emitted[1], r#"fencer: Peers({"h1", "h2"})"#);
}

#[test]
#[should_panic(expected = "assertion")]
fn seeded_bug_withholds_the_term() {
    crate::seeded::seed(Some(crate::seeded::Bug::TermNotTold));
    newer_term_is_forwarded_immediately_and_once();
}

#[test]
fn newer_term_is_forwarded_immediately_and_once() {
    let mut node = Node::new();
    let emitted = node.effects_of(Event::TermSeen(Term(5)));
    assert_eq!(
        emitted,
        ["executor: TermSeen(Term(5))", "fencer: TermSeen(Term(5))"]
    );
    assert!(node.effects_of(Event::TermSeen(Term(5))).is_empty());
    assert!(node.effects_of(Event::TermSeen(Term(4))).is_empty());
}

#[test]
fn shutdown_without_cluster_stops_resources_first() {
    let mut node = Node::new().with_lease();
    let emitted = node.effects_of(Event::ShutDownLocally);
    let expected = [
        "AcceptCommands(false)",
        "QuorumLost",
        "executor: QuorumLost",
        "executor: Interrupt([])",
        "coordinator: Alone(Term(0))",
    ];
    assert_eq!(emitted, expected);
    let text = node.machine.cib().root().to_string();
    assert!(text.contains("stop-all-resources"), "{text}");
    let tick = |active, busy| Event::Tick { active, busy };
    let may_leave = "MayExit".to_owned();
    assert!(!node.effects_of(tick(true, false)).contains(&may_leave));
    assert!(!node.effects_of(tick(false, true)).contains(&may_leave));
    assert!(node.effects_of(tick(false, false)).contains(&may_leave));
    let held = presence::Effect::LeaseHeld(Mono(3_000), 8);
    let emitted = node.effects_of(Event::Presence(held));
    assert!(
        emitted.contains(&"AcceptCommands(false)".into()),
        "{emitted:?}"
    );
}

#[test]
fn isolated_node_obeys_only_its_own_shutdown_request() {
    for (requester, is_obeyed) in [("7", true), ("6", false)] {
        let mut node = Node::new().with_lease();
        let identity = cib::status::node_state::NodeIdentity::new("1", "h1");
        let state = crate::xml::Element::new("node_state").with("id", "1");
        for command in [
            cib::Command::modify("status", state.with("incarnation", requester)),
            cib::status::attribute::set(&identity, None, "shutdown", Some("1")),
        ] {
            node.now.cib = cib::apply(&node.now.cib, &command).cib;
        }
        node.expire_lease();
        let state = coordinator::state_of(node.machine.cib(), NodeId(1));
        let is_requested = state.is_some_and(crate::lifecycle::has_requested_shutdown);
        assert_eq!(is_requested, is_obeyed);
    }
}

/// With `freeze`, the resources would run forever and block the daemon's shutdown.
#[test]
fn shutdown_after_quorum_loss_also_stops_resources() {
    let mut node = Node::new().with_lease();
    node.expire_lease();
    let stops = |node: &Node| {
        let text = node.machine.cib().root().to_string();
        text.contains("stop-all-resources")
    };
    assert!(!stops(&node));
    let emitted = node.effects_of(Event::ShutDownLocally);
    position_of(&emitted, "coordinator: CIB");
    assert!(stops(&node));
}

#[test]
fn coordinator_gets_authority_before_peer_states() {
    let mut node = Node::new().with_lease();
    node.now.presence.peers = vec![(NodeId(2), PeerState::Expired, 5_000)];
    let emitted = node.effects_of(leadership_event(4));
    assert_eq!(emitted.last().map(String::as_str), Some("CatchUp(Term(4))"));
    let emitted = node.effects_of(Event::CaughtUp(Term(4)));
    let peer = |id, peer: PeerLiveness| format!("coordinator: Peer(NodeId({id}), {peer:?})");
    assert_eq!(emitted[0], "coordinator: Leader(Term(4))");
    assert_eq!(emitted[1], peer(1, PeerLiveness::Alive { incarnation: 7 }));
    assert_eq!(emitted[2], peer(2, PeerLiveness::Expired));
}

#[test]
fn effects_of_previous_authority_are_discarded() {
    let mut node = Node::new().into_leader();
    let write = |id| {
        let command = Command::delete_xpath("//rsc_location");
        Event::Coordinator(CoordinatorEffect::Write(WriteId(id), command))
    };
    assert_eq!(node.effects_of(write(1)), ["write 1 in Some(Term(4))"]);
    node.expire_lease();
    assert!(
        node.effects_of(write(2)).is_empty(),
        "the write was decided under the previous authority"
    );
    node.step(Event::Coordinator(CoordinatorEffect::AuthorityAcknowledged));
    let emitted = node.effects_of(write(3));
    assert!(
        emitted.last().unwrap().starts_with("coordinator: Written"),
        "{emitted:?}"
    );
}

#[test]
fn node_without_quorum_uses_overlay_until_it_rejoins() {
    let mut node = Node::new().into_leader();
    let emitted = node.expire_lease();
    let expected = [
        "AcceptCommands(false)",
        "fencer: LeaseLost",
        "QuorumLost",
        "executor: QuorumLost",
        "executor: Interrupt([])",
        "coordinator: Alone(Term(4))",
    ];
    assert_eq!(emitted, expected);
    let without_quorum = |node: &Node| node.machine.cib().root().get("have-quorum") == Some("0");
    assert!(node.machine.is_isolated() && without_quorum(&node));
    // Replicated changes are applied only after rejoining.
    node.now.index = 12;
    assert!(node.effects_of(Event::CibChanged(12, cib(""))).is_empty());
    let node = node.with_lease();
    assert!(!node.machine.is_isolated() && !without_quorum(&node));
}

#[test]
fn unexecuted_action_is_reported_with_and_without_quorum() {
    let mut node = Node::new().with_lease();
    let refused = || {
        let reason = "no".to_owned();
        Event::Reports(vec![executor::Report::NotDone {
            key: key(1),
            why: reason,
        }])
    };
    let emitted = node.effects_of(refused());
    assert!(emitted[0].ends_with("alone: false }"), "{emitted:?}");
    assert_eq!(emitted[1], "record 1 of Some(7)");
    node.expire_lease();
    let emitted = node.effects_of(refused());
    assert_eq!(emitted.len(), 1);
    assert!(emitted[0].starts_with("NotExecuted") && emitted[0].ends_with("alone: true }"));
}

#[test]
fn resources_are_killed_before_the_stop_deadline_if_the_lease_ends_early() {
    let mut node = Node::new().with_lease();
    node.now.presence.until = node.now.mono.plus(500);
    node.expire_lease();
    let tick = || Event::Tick {
        active: true,
        busy: true,
    };
    let killed = "executor: KillAll".to_owned();
    node.now.mono = node.now.mono.plus(399);
    assert!(!node.effects_of(tick()).contains(&killed));
    node.now.mono = node.now.mono.plus(1);
    assert!(node.effects_of(tick()).contains(&killed));
    assert!(
        !node.effects_of(tick()).contains(&killed),
        "resources are killed only once"
    );
}

#[test]
fn two_node_peer_loss_is_reported_to_coordinator_once() {
    let mut node = Node::new();
    node.now.two_node = Some(TwoNodePhase::Alone);
    node.now.lost_peer = Some(PeerLoss {
        number: 1,
        peer: NodeId(2),
        by: "power".into(),
    });
    node = node.with_lease();
    node.step(leadership_event(4));
    let fenced_event = "coordinator: FencingNotice".to_owned();
    let emitted = node.effects_of(Event::CaughtUp(Term(4)));
    position_of(&emitted, &fenced_event);
    position_of(&emitted, "coordinator: Peer(NodeId(2), Suspect");
    node.step(leadership_event(5));
    let emitted = node.effects_of(Event::CaughtUp(Term(5)));
    position_of(&emitted, "coordinator: Leader(Term(5))");
    assert!(
        !emitted
            .iter()
            .any(|effect| effect.starts_with(&fenced_event)),
        "{emitted:?}"
    );
}

#[test]
fn in_two_node_mode_fencing_is_withdrawn_when_the_peer_has_restarted() {
    let withdraws_after = |phase| {
        let mut node = Node::new().with_lease();
        let mut tick_in = |phase| {
            node.now.two_node = Some(phase);
            let (active, busy) = (false, false);
            let emitted = node.step(Event::Tick { active, busy });
            emitted
                .iter()
                .any(|it| matches!(it, Effect::Fencer(crate::fencer::Event::Withdraw(_))))
        };
        assert!(!tick_in(TwoNodePhase::Fencing));
        tick_in(phase)
    };
    assert!(withdraws_after(TwoNodePhase::Together));
    assert!(!withdraws_after(TwoNodePhase::Alone));
}

#[test]
fn late_barrier_of_an_earlier_term_does_not_depose_the_coordinator() {
    let mut node = Node::new().into_leader();
    node.step(Event::CaughtUp(Term(2)));
    assert_eq!(node.machine.authority(), CommandAuthority::Leader(Term(4)));
}

#[test]
fn lease_expiry_policy_follows_a_date_rule() {
    let mut node = Node::new().with_lease();
    let window = r#"</cluster_property_set><cluster_property_set id="window"><rule id="r">
        <date_expression id="d" operation="in_range" start="2030-01-01" end="2030-01-02"/></rule>
        <nvpair id="m" name="maintenance-mode" value="true"/>"#;
    node.step(Event::CibChanged(11, cib(window)));
    let start_s = 1_893_456_000;
    let stops = [-1, 1, 90_000].map(|offset_s| {
        node.now.wall_s = start_s + offset_s;
        let (active, busy) = (true, false);
        node.step(Event::Tick { active, busy });
        node.machine.lease.published_policy.map(|it| it.lets_go)
    });
    assert_eq!(stops, [true, false, true].map(Some));
}

#[test]
fn shutdown_notice_does_not_release_an_unmanaged_resource() {
    for (on_loss, is_released) in [("stop", true), ("keep", false)] {
        let mut node = Node::new().with_lease();
        let mut root = node.now.cib.root().clone();
        let owner = crate::xml::Element::new("owner")
            .with("resource", "db")
            .with("node-id", "2")
            .with("on-loss", on_loss)
            .with("budget-ms", "0");
        root.child_or_new("status")
            .child_or_new("ownership")
            .push(owner);
        node.step(Event::CibChanged(11, Cib::new(root)));
        node.now.two_node = Some(TwoNodePhase::Alone);
        node.now.lost_peer = Some(PeerLoss {
            number: 1,
            peer: NodeId(2),
            by: crate::raft::two_node::PeerDownProof::Left.actor().into(),
        });
        node.step(leadership_event(4));
        let emitted = node.effects_of(Event::CaughtUp(Term(4)));
        let is_fenced = |it: &String| it.starts_with("coordinator: FencingNotice");
        assert_eq!(emitted.iter().any(is_fenced), is_released, "{emitted:?}");
    }
}

#[test]
fn restarted_daemon_keeps_resources_until_the_peer_has_the_newer_log() {
    let keeps_in = |node: &mut Node, phase| {
        node.now.two_node = Some(phase);
        node.now.presence.may_keep = true;
        node.now.mono = node.now.mono.plus(60_000);
        let (active, busy) = (true, false);
        let emitted = node.step(Event::Tick { active, busy });
        let keeps = |it: &Effect| matches!(it, Effect::Guard(Lease { keep: true, .. }));
        emitted.iter().any(keeps) && !node.machine.is_isolated()
    };
    assert!(
        !keeps_in(&mut Node::new(), TwoNodePhase::Waiting),
        "after a boot"
    );
    let mut restarted = Node::new();
    restarted.machine.keep_running_while_waiting();
    assert!(keeps_in(&mut restarted, TwoNodePhase::Waiting));
    assert!(!keeps_in(&mut restarted, TwoNodePhase::Following));
}

#[test]
fn node_that_is_shutting_down_fences_its_peer_only_if_that_is_off() {
    for is_off in [false, true] {
        let mut node = Node::new().with_lease();
        node.now.two_node = Some(TwoNodePhase::Fencing);
        node.now.presence.unheard = vec![NodeId(2)];
        if is_off {
            node.step(Event::PoweredOff("h2".into()));
        }
        node.machine.begin_shutdown();
        let (active, busy) = (false, false);
        let emitted = node.step(Event::Tick { active, busy });
        let withdraws = |it: &Effect| matches!(it, Effect::Fencer(fencer::Event::Withdraw(_)));
        assert_eq!(emitted.iter().any(withdraws), !is_off);
        let emitted = node.step(peer_fencing_request());
        let fences = |it: &Effect| matches!(it, Effect::Fencer(fencer::Event::Command(_)));
        assert_eq!(emitted.iter().any(fences), is_off);
    }
}

#[test]
fn two_node_mode_keeps_resources_running_while_fencing_is_disabled() {
    let mut node = Node::new().with_lease();
    node.now.two_node = Some(TwoNodePhase::Together);
    node.now.presence.may_keep = true;
    node.now.cib = cib(r#"<nvpair id="f" name="fencing-enabled" value="false"/>"#);
    node.step(Event::CibChanged(11, node.now.cib.clone()));
    assert!(!node.machine.options.fencing_enabled());
    let declared = node.machine.lease.published_policy.expect("a policy");
    assert!(!declared.lets_go, "the leader must not rely on the lease");
    node.expire_lease();
    assert!(!node.machine.is_isolated());
}
