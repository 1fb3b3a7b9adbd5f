//! Tests for the ownership check, ownership releases, and joins after a reload or reboot.

use super::*;
use crate::coordinator::ownership::{self, ExpiryCommitment, LeaseExpiryAction};
use crate::coordinator::{Startup, TimeWithoutLease};
use crate::terms::Delegate;

const H2: NodeId = NodeId(2);
const STOPS: ExpiryCommitment = ExpiryCommitment {
    on_loss: LeaseExpiryAction::Stop,
    budget_ms: 2_200,
    short_lease_ms: None,
    is_gated: false,
    backstop: crate::coordinator::ownership::Backstop::Kill,
    isolation: crate::coordinator::ownership::Isolation::Unknown,
};

/// An idle cluster in which h2 owns `vip`.
fn owned(fencing: &str, commitment: ExpiryCommitment) -> World {
    let mut w = World::new(&[("stonith-enabled", fencing)]);
    w.lead();
    let expiry_policy = LeaseExpiryPolicy {
        lets_go: true,
        watchdog_ms: 0,
        disks: Disks::NONE,
    };
    w.step(Event::ExpiryPolicy(H2, expiry_policy));
    w.write(&ownership::merge(commitment.write_to(
        ownership::identity_element("2", "vip").with("node", "h2"),
    )));
    w.settle();
    w
}

impl World {
    /// Expires the lease of h2 and plans a start of `vip` on h3.
    fn recover(&mut self) {
        self.step(Event::Peer(H2, PeerLiveness::Expired));
        self.plan(vec![run(1, "start", 3, &[])]);
    }

    fn lapsed(&mut self, unrenewed_ms: u64, expired_ms: Option<u64>) {
        let unrenewed_ms = Some(unrenewed_ms);
        self.step(Event::LeaseLapsed(
            H2,
            TimeWithoutLease {
                unrenewed_ms,
                drift_ms: 0,
                expired_ms,
            },
        ));
    }

    fn is_owned(&self) -> bool {
        ownership::find(&self.cib, "2", "vip").is_some()
    }

    pub(super) fn restart(&mut self, id: u32, incarnation: u64, boot: u64, resumed: bool) {
        self.step(Event::Startup(NodeId(id), Startup { boot, resumed }));
        self.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
    }
}

#[test]
fn a_start_waits_for_the_stop_budget_of_a_lost_node() {
    let mut w = owned("false", STOPS);
    w.recover();
    w.lapsed(7_399, Some(2_199));
    assert!(w.commands.is_empty() && w.is_owned());
    w.lapsed(7_400, Some(2_200));
    assert_eq!((w.commands.len(), w.is_owned()), (1, false));
}

#[test]
fn renamed_resource_waits_for_the_entry_of_its_former_id() {
    let configure = |w: &mut World, agent: &str| {
        let primitive = Element::new("primitive").with("id", "vip");
        let primitive = primitive.with("class", "systemd").with("type", agent);
        w.write(&Command::modify("resources", primitive).or_create());
    };
    let record = |w: &mut World, node: &str, rsc: &str, agent: &str| {
        let start = run(1, "start", 3, &[]).action;
        let params = start.attributes.iter().map(|(k, v)| (&**k, &**v));
        let op = Element::new("lrm_rsc_op")
            .with("id", "op")
            .with(
                "op-digest",
                crate::op_digest::of(&start.op().unwrap(), params),
            )
            .with("operation", "start");
        let history = Element::new("lrm_resource")
            .with("id", rsc)
            .with("type", agent);
        let all = Element::new("lrm_resources").with_child(history.with_child(op));
        let lrm = Element::new("lrm").with("id", node).with_child(all);
        let state = Element::new("node_state").with("id", node).with_child(lrm);
        w.write(&Command::modify("status", state));
    };
    for (case, is_blocked) in [
        ("history erased", true),
        ("same agent", true),
        ("other agent", true),
        ("id reused for another agent", true),
        ("id reused with other parameters", true),
        ("still configured", false),
        ("probed on h2", false),
        ("has run", false),
    ] {
        let mut w = owned("false", STOPS);
        match case {
            "same agent" => record(&mut w, "2", "vip", "IPaddr2"),
            "other agent" => record(&mut w, "2", "vip", "Dummy"),
            "still configured" => configure(&mut w, "vip"),
            "id reused for another agent" => {
                configure(&mut w, "vip");
                record(&mut w, "2", "vip", "Dummy");
            }
            "id reused with other parameters" => {
                configure(&mut w, "IPaddr2");
                record(&mut w, "2", "vip", "IPaddr2");
            }
            "probed on h2" => record(&mut w, "2", "new", "IPaddr2"),
            "has run" => record(&mut w, "1", "new", "IPaddr2"),
            _ => {}
        }
        w.settle();
        let mut start = run(1, "start", 3, &[]);
        let mut rsc = RscRef::clone(start.action.rsc.as_ref().expect("it has a resource"));
        rsc.id = "new".into();
        start.action.rsc = Some(rsc.into());
        w.step(Event::Peer(H2, PeerLiveness::Expired));
        w.plan(vec![start]);
        assert_eq!(w.commands.is_empty(), is_blocked, "{case}");
        w.lapsed(7_400, Some(2_200));
        assert_eq!(w.commands.len(), 1, "{case}");
    }
}

#[test]
fn kept_or_unstoppable_resource_is_blocked_until_operator_confirms() {
    let kept = ExpiryCommitment {
        on_loss: LeaseExpiryAction::Keep,
        ..STOPS
    };
    for (commitment, failed) in [(kept, "false"), (STOPS, "true")] {
        let mut w = owned("false", commitment);
        w.write(&ownership::merge(
            ownership::identity_element("2", "vip").with("stop-failed", failed),
        ));
        w.recover();
        w.lapsed(u64::MAX, Some(u64::MAX));
        assert!(w.commands.is_empty() && !w.machine.status().busy);
        assert!(
            w.messages
                .iter()
                .any(|it| it.contains("crm node clearstate h2")),
            "{:?}",
            w.messages
        );
        let (target, by) = ("h2".into(), Delegate::Operator);
        w.step(Event::FencingNotice {
            target,
            delegate: by,
        });
        // Plan repeatedly: the first plan is discarded if it was requested before the confirmation
        // was written.
        while w.commands.is_empty() && w.machine.status().busy {
            w.plan(vec![run(1, "start", 3, &[])]);
        }
        assert_eq!(w.commands.len(), 1);
    }
}

#[test]
fn neither_a_restart_nor_a_removal_of_the_owner_releases_anything() {
    let mut w = owned("false", STOPS);
    w.restart(2, 21, 5, true);
    w.step(Event::Members(vec![
        (NodeId(1), "h1".into()),
        (NodeId(3), "h3".into()),
    ]));
    w.write(&Command::delete_xpath("/cib/status/node_state[@id='2']"));
    while w.machine.status().busy {
        w.plan(vec![run(1, "start", 3, &[])]);
    }
    assert!(w.commands.is_empty() && w.is_owned());
}

#[test]
fn an_address_moves_off_a_suspected_node_when_its_short_lease_has_ended() {
    let address = ExpiryCommitment {
        budget_ms: 350,
        short_lease_ms: Some(1_100),
        ..STOPS
    };
    let mut w = owned("false", address);
    w.step(Event::Peer(H2, PeerLiveness::Suspect { heard: true }));
    w.lapsed(1_449, None);
    assert!(w.is_owned());
    w.lapsed(1_450, None);
    assert!(!w.is_owned());
    assert_eq!(w.state("2", "join").as_deref(), Some("member"));
    let ban = "short-lease-ended-vip-on-h2";
    assert!(w.machine.planning_input().root().find_id(ban).is_some());
    w.step(Event::Peer(H2, PeerLiveness::Alive { incarnation: 20 }));
    assert!(w.machine.planning_input().root().find_id(ban).is_none());
}

#[test]
fn with_fencing_an_address_without_a_gate_waits_for_the_device() {
    let address = ExpiryCommitment {
        short_lease_ms: Some(1_100),
        ..STOPS
    };
    let mut w = owned("true", address);
    w.step(Event::Peer(H2, PeerLiveness::Suspect { heard: true }));
    w.lapsed(4_000, None);
    assert!(w.is_owned());
}

#[test]
fn address_is_released_during_the_fencing_of_its_node() {
    let address = ExpiryCommitment {
        short_lease_ms: Some(250),
        is_gated: true,
        ..STOPS
    };
    let mut w = owned("true", address);
    w.step(Event::Peer(H2, PeerLiveness::Silent { heard: true }));
    let fencing = synapse(2, ActionKind::Cluster, "stonith", 2, &[]);
    w.plan(vec![run(1, "start", 3, &[]), fencing]);
    assert!(w.commands.is_empty() && w.fenced.len() == 1);
    w.lapsed(270, None);
    assert_eq!(w.commands.len(), 1);
}

#[test]
fn released_address_starts_while_its_node_is_being_fenced() {
    let address = ExpiryCommitment {
        short_lease_ms: Some(250),
        is_gated: true,
        ..STOPS
    };
    let mut w = owned("true", address);
    let resources = r#"<resources><primitive id="power" class="stonith" type="fence_dummy"/>
        <primitive id="vip" class="ocf" provider="systole" type="IPaddr2"><meta_attributes id="m">
        <nvpair id="r" name="requires" value="quorum"/></meta_attributes></primitive></resources>"#;
    let resources = crate::xml::parse(resources.as_bytes(), &crate::xml::Limits::CIB).unwrap();
    w.write(&Command::modify("resources", resources).or_create());
    w.step(Event::Peer(H2, PeerLiveness::Suspect { heard: true }));
    w.lapsed(269, None);
    assert!(w.is_owned());
    w.lapsed(270, None);
    assert!(!w.is_owned());
    w.step(Event::Peer(H2, PeerLiveness::Silent { heard: true }));
    let input = w.machine.planning_input();
    let graph = crate::policy::schedule(input.root(), &crate::policy::Input::at(0)).graph;
    let fencing = graph.actions().find(|it| it.task == Task::Fence).unwrap();
    let mut synapses = graph.synapses.iter();
    let start = synapses
        .find(|it| &*it.action.key == "vip_start_0")
        .unwrap();
    assert!(!start.inputs.contains(&fencing.id), "{start:?}");
}

#[test]
fn a_suspected_node_is_not_fenced_and_fencing_is_withdrawn_when_it_responds() {
    let mut w = owned("true", STOPS);
    w.step(Event::Peer(H2, PeerLiveness::Suspect { heard: true }));
    assert_eq!(w.state("2", "join").as_deref(), Some("member"));
    w.step(Event::Peer(H2, PeerLiveness::Silent { heard: true }));
    let (alive, mut effects) = (PeerLiveness::Alive { incarnation: 20 }, Vec::new());
    w.machine
        .step(w.now, 0, Event::Peer(H2, alive), &mut effects);
    assert!(
        effects
            .iter()
            .any(|it| matches!(it, Effect::WithdrawFencing(name) if name.as_str() == "h2"))
    );
}

#[test]
fn reload_keeps_transient_attributes_and_reboot_clears_them_and_ownership() {
    let mut w = owned("false", STOPS);
    let identity = NodeIdentity::new(2, "h2");
    w.write(&crate::cib::status::attribute::set(
        &identity,
        None,
        "pingd",
        Some("1"),
    ));
    w.restart(2, 21, 5, true);
    assert_eq!(
        (w.attribute("2", "pingd").as_deref(), w.is_owned()),
        (Some("1"), true)
    );
    w.restart(2, 22, 6, true);
    assert_eq!((w.attribute("2", "pingd"), w.is_owned()), (None, false));
}

#[test]
fn daemon_that_missed_its_first_lease_keeps_transient_attributes() {
    for (incarnation, is_kept) in [(21, true), (7 << 40, false)] {
        let mut w = owned("false", STOPS);
        let node = NodeIdentity::new(2, "h2");
        w.write(&crate::cib::status::attribute::set(
            &node,
            None,
            "pingd",
            Some("1"),
        ));
        w.restart(2, incarnation, 5, false);
        assert_eq!(w.attribute("2", "pingd").is_some(), is_kept);
    }
}

#[test]
fn restarted_daemon_does_not_inherit_a_shutdown_request_that_commits_just_before_its_join() {
    let mut w = owned("false", STOPS);
    w.delayed_writes = Some(Vec::new());
    w.restart(2, 21, 5, true);
    w.write(&Command::modify("status", shutdown_requested_state("2")));
    assert!(w.attribute("2", "shutdown").is_some());
    w.commit_delayed_writes();
    assert_eq!(w.attribute("2", "shutdown"), None);
}

#[test]
fn shutdown_request_that_commits_after_a_join_counts_only_for_its_own_incarnation() {
    use crate::cib::status::attribute;
    use crate::lifecycle::{Entry, Transition};
    let node = NodeIdentity::new("2", "h2");
    let drain = |incarnation| {
        let request = attribute::set(&node, None, "shutdown", Some("17"));
        Transition::Drain(H2, Some(incarnation)).with(vec![request])
    };
    let mut w = owned("false", STOPS);
    w.restart(2, 21, 5, true);
    let stale = drain(20);
    let entry = Entry::read(&stale).unwrap().unwrap();
    assert!(entry.resolve(&w.cib, &BTreeSet::new()).is_err());
    for request in [
        drain(21),
        attribute::set(&node, None, "shutdown", Some("17")),
    ] {
        let mut w = owned("false", STOPS);
        w.restart(2, 21, 5, true);
        w.write(&request);
        assert!(w.attribute("2", "shutdown").is_some());
    }
}

/// A store from before the ownership record has no entry for a missing node's resources. Its upgrade
/// therefore withdraws that node's promise to stop them.
#[test]
fn missing_node_without_ownership_entries_or_promise_is_lost_only_after_a_confirmation() {
    let mut w = World::new(&[("stonith-enabled", "false")]);
    let state = r#"<node_state id="2" uname="h2" in_ccm="1" crmd="1" join="member"
        expected="member" incarnation="20" lets-go="false" watchdog-ms="0"/>"#;
    let state = crate::xml::parse(state, &crate::xml::Limits::CIB).unwrap();
    w.write(&Command::create("status", state));
    w.step(Event::Members(vec![
        (NodeId(1), "h1".into()),
        (H2, "h2".into()),
    ]));
    let leader = CommandAuthority::Leader(Term(3));
    w.step(Event::Authority(leader, w.cib.clone()));
    w.restart(1, 10, 5, false);
    w.now = w.now.plus(3_600_000);
    w.step(Event::Peer(H2, PeerLiveness::Expired));
    w.lapsed(3_600_000, Some(3_600_000));
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("1"));
    let is_hint = |it: &String| it.contains("crm node clearstate h2");
    assert!(w.messages.iter().any(is_hint));
    let proof = crate::lifecycle::Proof {
        node: H2,
        incarnation: Some(20),
        delegate: Delegate::Operator,
    };
    w.write(&crate::lifecycle::Transition::Confirm(proof).command());
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
}

#[test]
fn tickets_are_dropped_only_when_no_member_stayed_up() {
    for (resumed, is_kept) in [(true, true), (false, false)] {
        let mut w = owned("false", STOPS);
        let ticket = Element::new("ticket_state")
            .with("id", "site")
            .with("granted", "true");
        w.write(&Command::modify("status", Element::new("tickets").with_child(ticket)).or_create());
        w.step(Event::Authority(
            CommandAuthority::Leader(Term(4)),
            w.cib.clone(),
        ));
        for id in 1..=3 {
            w.restart(id, 100 + u64::from(id), 5, resumed && id == 3);
        }
        assert_eq!(w.cib.root().find_id("site").is_some(), is_kept);
        assert_eq!(w.state("1", "incarnation").as_deref(), Some("101"));
    }
}

/// Returns whether h2 counts as fenced if it rejoins with this boot id while it is being fenced, and
/// is lost again after `between`.
fn is_covered_by_late_fencing(boot: u64, between: fn(&mut World)) -> bool {
    is_covered_after("h1", boot, between)
}

fn is_covered_after(delegate: &str, boot: u64, between: fn(&mut World)) -> bool {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.restart(2, 21, 5, false);
    let lost = || Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true });
    w.settle();
    w.step(lost());
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
    let (key, _) = w.fenced.pop().expect("fencing was requested");
    w.restart(2, 22, boot, false);
    w.plan(vec![]);
    let result = Ok(delegate.into());
    w.step(Event::FencingResult { key, result });
    assert_eq!(w.state("2", "join").as_deref(), Some("member"));
    between(&mut w);
    w.step(lost());
    let is_fenced = w.state("2", "expected").as_deref() == Some("down");
    assert!(!is_fenced || ownership::owners_on(&w.cib, "2").next().is_none());
    is_fenced
}

/// With a device that acts more slowly than the node boots, fencing it again would never end.
#[test]
fn node_that_its_fencing_kills_after_a_reboot_is_not_fenced_again() {
    assert!(is_covered_by_late_fencing(6, |_| {}));
    assert!(is_covered_by_late_fencing(6, |w| {
        w.plan(vec![run(1, "monitor", 2, &[])]);
    }));
}

#[test]
fn node_that_its_fencing_kills_after_a_daemon_restart_is_not_fenced_again() {
    assert!(is_covered_by_late_fencing(5, |_| {}));
    assert!(is_covered_by_late_fencing(5, |w| {
        let entry = ownership::identity_element("2", "vip").with("node", "h2");
        w.write(&ownership::merge(entry));
        assert_eq!(ownership::owners_on(&w.cib, "2").count(), 1);
    }));
    assert!(is_covered_by_late_fencing(5, |w| arm_watchdog(
        w,
        Disks::NONE
    )));
}

#[test]
fn late_fencing_covers_no_boot_that_may_have_survived_it() {
    assert!(!is_covered_by_late_fencing(5, |w| w.now = w.now.plus(30_000)));
    assert!(!is_covered_by_late_fencing(5, |w| {
        w.plan(vec![run(1, "monitor", 2, &[])]);
        let probe = w.commands.remove(0);
        w.result(&probe, 0);
    }));
    assert!(!is_covered_by_late_fencing(5, |w| {
        let state = Element::new("node_state").with("id", "2");
        w.write(&Command::modify(
            "status",
            state.with("unfenced-boot-id", "5"),
        ));
    }));
    assert!(!is_covered_by_late_fencing(5, |w| arm_watchdog(
        w,
        Disks::new([None])
    )));
    assert!(!is_covered_after("watchdog", 5, |w| arm_watchdog(
        w,
        Disks::NONE
    )));
}

fn arm_watchdog(w: &mut World, disks: Disks) {
    let policy = LeaseExpiryPolicy {
        lets_go: true,
        watchdog_ms: 5_000,
        disks,
    };
    w.step(Event::ExpiryPolicy(H2, policy));
}

#[test]
fn late_fencing_covers_no_node_that_may_run_a_resource() {
    assert!(!is_covered_by_late_fencing(6, |w| {
        w.plan(vec![run(1, "start", 2, &[])]);
    }));
    assert!(!is_covered_by_late_fencing(6, |w| {
        w.plan(vec![run(1, "monitor", 2, &[])]);
        let probe = w.commands.remove(0);
        w.result(&probe, 0);
    }));
}

#[test]
fn commitment_from_before_a_shutdown_does_not_bind_the_next_daemon() {
    let mut w = owned("false", STOPS);
    let state = Element::new("node_state").with("id", "2");
    w.step(Event::Peer(H2, PeerLiveness::Suspect { heard: true }));
    w.write(&Command::modify("status", state.with("expected", "down")));
    w.restart(2, 21, 0, false);
    assert_eq!(w.state("2", "expected").as_deref(), Some("member"));
    w.step(Event::Peer(H2, PeerLiveness::Expired));
    w.lapsed(60_000, Some(60_000));
    assert!(w.is_owned());
}

#[test]
fn fabric_fenced_node_rejoins_only_after_reboot() {
    let mut w = owned("true", STOPS);
    w.restart(2, 21, 5, true);
    let identity = NodeIdentity::new(2, "h2");
    w.write(&crate::cib::status::attribute::set(
        &identity,
        None,
        "#node-unfenced",
        Some("17"),
    ));
    let (target, by) = ("h2".into(), "h1".into());
    w.step(Event::FencingNotice {
        target,
        delegate: by,
    });
    w.restart(2, 22, 5, true);
    assert_eq!(w.state("2", "join").as_deref(), Some("down"));
    w.restart(2, 23, 6, false);
    assert_eq!(w.state("2", "join").as_deref(), Some("member"));
}

#[test]
fn a_policy_that_keeps_panicking_is_reported_and_leadership_is_handed_over() {
    let mut w = World::new(&[]);
    w.lead();
    let mut handed_over = false;
    for _ in 0..3 {
        let (plan, reason) = (
            *w.plan_requests.last().expect("a request"),
            "injected".to_owned(),
        );
        let mut effects = Vec::new();
        w.machine
            .step(w.now, 0, Event::PlanFailed { plan, reason }, &mut effects);
        for effect in effects {
            match effect {
                Effect::Plan { plan, .. } => w.plan_requests.push(plan),
                effect => handed_over |= matches!(effect, Effect::HandOver),
            }
        }
        assert_eq!(w.machine.status().plan_failure.as_deref(), Some("injected"));
        w.now = w.now.plus(schedule::PLAN_RETRY_MS);
        w.step(Event::Tick);
    }
    assert!(handed_over);
}

#[test]
#[should_panic(expected = "the boot id is recorded")]
fn seeded_bug_leaves_a_late_boot_id_unrecorded() {
    crate::seeded::seed(Some(crate::seeded::Bug::BootUnrecorded));
    boot_id_of_already_joined_node_is_recorded();
}

#[test]
fn boot_id_of_already_joined_node_is_recorded() {
    let mut w = World::new(&[]);
    w.lead();
    let (boot, resumed) = (77, false);
    w.step(Event::Startup(H2, Startup { boot, resumed }));
    let state = crate::coordinator::state_of(&w.cib, H2).unwrap();
    let boot = state.get(crate::coordinator::BOOT_ID_ATTRIBUTE);
    assert_eq!(boot, Some("77"), "the boot id is recorded");
}

/// The first command may reach its node only after the second has been sent.
#[test]
fn command_in_flight_is_awaited_when_the_majority_returns_in_the_same_term() {
    for (task, term, commands) in [("start", 3, 1), ("stop", 3, 1), ("start", 4, 2)] {
        let mut w = World::new(&[]);
        w.lead();
        w.plan(vec![run(1, task, 2, &[])]);
        for authority in [CommandAuthority::None, CommandAuthority::Leader(Term(term))] {
            w.step(Event::Authority(authority, w.cib.clone()));
        }
        for id in 1..=3 {
            let incarnation = u64::from(id) * 10;
            w.step(Event::Peer(NodeId(id), PeerLiveness::Alive { incarnation }));
        }
        w.plan(vec![run(1, "start", 3, &[])]);
        w.plan(vec![run(1, "start", 3, &[])]);
        assert_eq!(w.commands.len(), commands, "term {term}");
    }
}

#[test]
fn shutdown_does_not_wait_for_a_probe_that_follows_it_or_runs_elsewhere() {
    for probe in [run(1, "monitor", 2, &[2]), run(1, "monitor", 3, &[])] {
        let mut w = World::new(&[]);
        w.lead();
        w.plan(vec![
            probe,
            synapse(2, ActionKind::Cluster, "do_shutdown", 2, &[]),
        ]);
        assert_eq!(w.node_requests, [(H2, NodeLevelAction::Shutdown)]);
    }
}

#[test]
fn shutdown_waits_for_the_probes_of_its_node() {
    for (rc, may_leave, is_owned) in [
        (0, false, true),
        (7, true, true),
        (0, false, false),
        (7, true, false),
    ] {
        let mut w = owned("false", STOPS);
        if !is_owned {
            w.write(&ownership::release_all("2"));
        }
        let mut probe = run(1, "monitor", 2, &[]);
        let expected = ("CRM_meta_op_target_rc".into(), "7".into());
        probe.action.attributes.push(expected);
        w.step(Event::ChangesMissed);
        let shutdown = synapse(2, ActionKind::Cluster, "do_shutdown", 2, &[]);
        w.plan(vec![probe, shutdown]);
        assert_eq!(w.node_requests, []);
        let probe = w.commands.remove(0);
        w.result(&probe, rc);
        let is_dismissed = w.node_requests == [(H2, NodeLevelAction::Shutdown)];
        assert_eq!(is_dismissed, may_leave);
    }
}

/// After a refresh, the policy takes a connection that is about to be stopped for lost.
#[test]
fn fencing_of_a_remote_node_waits_for_the_probe_of_its_connection() {
    for (rc, fencings) in [(0, 0), (7, 1)] {
        let mut w = World::new(&[("stonith-enabled", "true")]);
        w.lead();
        let mut probe = run(1, "monitor", 2, &[]);
        let expected = ("CRM_meta_op_target_rc".into(), "7".into());
        probe.action.attributes.push(expected);
        let mut fence = synapse(2, ActionKind::Cluster, "stonith", 2, &[]);
        let (name, uuid) = ("vip".into(), "vip".into());
        fence.action.node = Some(NodeRef { name, uuid });
        w.plan(vec![probe, fence]);
        assert!(w.fenced.is_empty());
        let probe = w.commands.remove(0);
        w.result(&probe, rc);
        assert_eq!(w.fenced.len(), fencings);
    }
}

/// After a refresh, the policy plans to restart what depends on the resource without history.
#[test]
fn stops_wait_for_the_probe_of_an_owned_resource() {
    let tasks = |w: &World| -> Vec<String> {
        let all = w.commands.iter();
        all.map(|it| it.action.task.to_string()).collect()
    };
    // The probed node, the probe's result, and the commands before and after it.
    for (node, rc, before, after) in [
        (2, 0, &["monitor"][..], &["monitor"][..]),
        (2, 7, &["monitor"], &["monitor", "stop"]),
        (3, 7, &["stop", "monitor"], &["stop", "monitor"]),
    ] {
        let mut w = owned("false", STOPS);
        let mut probe = run(1, "monitor", node, &[]);
        let expected = ("CRM_meta_op_target_rc".into(), "7".into());
        probe.action.attributes.push(expected);
        w.step(Event::ChangesMissed);
        w.plan(vec![probe, run(2, "stop", 1, &[])]);
        assert_eq!(tasks(&w), before);
        let probe = w.commands.iter().find(|it| it.action.task == Verb::Monitor);
        w.result(&Arc::clone(probe.unwrap()), rc);
        assert_eq!(tasks(&w), after);
    }
}

#[test]
fn pre_notification_and_cancellation_wait_for_the_probe_of_an_owned_resource() {
    for (task, name, value) in [
        ("notify", "CRM_meta_notify_type", "pre"),
        ("cancel", "CRM_meta_operation", "monitor"),
    ] {
        for (rc, commands) in [(0, 1), (7, 2)] {
            let mut w = owned("false", STOPS);
            let (mut probe, mut action) = (run(1, "monitor", 2, &[]), run(2, task, 1, &[]));
            (probe.action.attributes).push(("CRM_meta_op_target_rc".into(), "7".into()));
            (action.action.attributes).push((name.into(), value.into()));
            w.step(Event::ChangesMissed);
            w.plan(vec![probe, action]);
            assert_eq!(w.commands.len(), 1, "{task}");
            w.result(&Arc::clone(&w.commands[0]), rc);
            assert_eq!(w.commands.len(), commands, "{task}");
        }
    }
}
