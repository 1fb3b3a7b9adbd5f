//! Tests for how the loss of a node is proven: fencing, lease expiry, watchdogs and SBD.

use super::*;

#[test]
fn unresponsive_node_is_lost_immediately_and_recovered_after_fencing() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
    w.plan(vec![
        synapse(1, ActionKind::Cluster, "stonith", 2, &[]),
        run(2, "start", 3, &[1]),
    ]);
    let (key, target) = w.fenced.pop().expect("fencing was requested");
    assert_eq!(target, "h2");
    assert!(
        w.commands.is_empty(),
        "nothing starts before fencing succeeds"
    );
    w.step(Event::FencingResult {
        key,
        result: Ok("power".into()),
    });
    assert_eq!(w.state("2", "expected").as_deref(), Some("down"));
    assert_eq!(w.denied_leases, [(NodeId(2), 20)]);
    assert_eq!(w.commands.len(), 1);
}

/// If the unfencing were not recorded, the next plan would unfence the node again and restart the
/// resources that require unfencing.
// rules/cluster §12.1
#[test]
fn unfencing_is_recorded() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    let mut on = synapse(1, ActionKind::Cluster, "stonith", 2, &[]);
    on.action.attributes = vec![
        (
            "CRM_meta_digests_all".into(),
            "scsi:fence_scsi:1234,".into(),
        ),
        ("CRM_meta_stonith_action".into(), "on".into()),
    ];
    w.plan(vec![on]);
    let (key, _) = w.fenced.pop().expect("fencing was requested");
    let result = Ok("scsi".into());
    w.step(Event::FencingResult { key, result });
    let digests = w.attribute("2", "#digests-all");
    assert_eq!(digests.as_deref(), Some("scsi:fence_scsi:1234,"));
    let since = w.attribute("2", "#node-unfenced");
    assert_eq!(since.as_deref(), Some("1700000000"));
    assert_eq!(w.state("2", "expected").as_deref(), Some("member"));
}

fn unfencing(id: u32) -> Synapse {
    let mut on = synapse(id, ActionKind::Cluster, "stonith", 2, &[]);
    on.action.attributes = vec![("CRM_meta_stonith_action".into(), "on".into())];
    on
}

#[test]
fn node_is_not_unfenced_while_it_is_being_fenced() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    let off = synapse(2, ActionKind::Cluster, "stonith", 2, &[]);
    w.plan(vec![unfencing(1), off]);
    let requested: Vec<i64> = w.fenced.iter().map(|(key, _)| key.action).collect();
    assert_eq!(requested, [2]);
}

#[test]
fn fabric_fenced_node_is_not_unfenced_before_its_reboot() {
    let requests_in_boot = |boot| {
        let mut w = World::new(&[("stonith-enabled", "true")]);
        w.lead();
        let resumed = false;
        let startup = crate::coordinator::Startup { boot, resumed };
        w.step(Event::Startup(NodeId(2), startup));
        let state = Element::new("node_state").with("id", "2");
        w.write(&Command::modify(
            "status",
            state.with(FENCED_BOOT_ID_ATTRIBUTE, "5"),
        ));
        w.settle();
        w.step(Event::ChangesMissed);
        w.plan(vec![unfencing(1)]);
        w.fenced.len()
    };
    assert_eq!((requests_in_boot(5), requests_in_boot(6)), (0, 1));
}

#[test]
fn locked_out_node_without_quorum_probes_but_starts_nothing() {
    let commands = |boot, task| {
        let mut w = World::new(&[("stonith-enabled", "true")]);
        w.lead();
        let state = Element::new("node_state").with("id", "1");
        let state = state.with(FENCED_BOOT_ID_ATTRIBUTE, "5");
        w.write(&Command::modify("status", state));
        let alone = CommandAuthority::Alone(Term(3));
        w.step(Event::Authority(alone, w.cib.clone()));
        let resumed = false;
        let startup = crate::coordinator::Startup { boot, resumed };
        w.step(Event::Startup(NodeId(1), startup));
        let (mut on, next) = (unfencing(1), run(2, task, 1, &[1]));
        on.action.node.clone_from(&next.action.node);
        w.plan(vec![on, next]);
        assert!(w.fenced.is_empty());
        w.commands.len()
    };
    assert_eq!(commands(5, "monitor"), 1);
    assert_eq!(commands(5, "start"), 0);
    assert_eq!(commands(6, "monitor"), 0, "it has rebooted");
}

#[test]
fn fabric_fencing_locks_out_a_node_that_has_lost_its_unfencing_attribute() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    let (boot, resumed) = (5, false);
    let startup = crate::coordinator::Startup { boot, resumed };
    w.step(Event::Startup(NodeId(2), startup));
    let complete = |w: &mut World, action| {
        w.plan(vec![action]);
        let (key, _) = w.fenced.pop().expect("a request");
        let result = Ok("h1".into());
        w.step(Event::FencingResult { key, result });
    };
    w.settle();
    w.step(Event::ChangesMissed);
    complete(&mut w, unfencing(1));
    let identity = NodeIdentity::new(2, "h2");
    let delete = crate::cib::status::attribute::set(&identity, None, "#node-unfenced", None);
    w.write(&delete);
    w.settle();
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    complete(&mut w, synapse(1, ActionKind::Cluster, "stonith", 2, &[]));
    assert_eq!(w.state("2", FENCED_BOOT_ID_ATTRIBUTE).as_deref(), Some("5"));
}

#[test]
fn restarted_daemon_does_not_join_while_its_fabric_fencing_is_being_recorded() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    let (boot, resumed) = (5, false);
    w.step(Event::Startup(
        NodeId(2),
        crate::coordinator::Startup { boot, resumed },
    ));
    let identity = NodeIdentity::new(2, "h2");
    let unfenced =
        crate::cib::status::attribute::set(&identity, None, "#node-unfenced", Some("17"));
    w.write(&unfenced);
    w.settle();
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
    let (key, _) = w.fenced.pop().expect("fencing was requested");

    w.delayed_writes = Some(Vec::new());
    let result = Ok("h1".into());
    w.step(Event::FencingResult { key, result });
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    w.commit_delayed_writes();
    assert_eq!(w.state("2", FENCED_BOOT_ID_ATTRIBUTE).as_deref(), Some("5"));
    assert_eq!(w.state("2", "join").as_deref(), Some("down"));
}

/// A node can shut down with a resource in maintenance, which gets it fenced later.
#[test]
fn node_that_is_fabric_fenced_after_its_shutdown_is_locked_out() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    let (boot, resumed) = (5, false);
    w.step(Event::Startup(
        NodeId(2),
        crate::coordinator::Startup { boot, resumed },
    ));
    let identity = NodeIdentity::new(2, "h2");
    w.write(&crate::cib::status::attribute::set(
        &identity,
        None,
        "#node-unfenced",
        Some("17"),
    ));
    w.write(&Command::modify(
        "status",
        shutdown_requested_state("2").with("expected", "down"),
    ));
    w.settle();
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
    let (key, _) = w.fenced.pop().expect("fencing was requested");
    let result = Ok("h1".into());
    w.step(Event::FencingResult { key, result });
    assert_eq!(w.state("2", FENCED_BOOT_ID_ATTRIBUTE).as_deref(), Some("5"));
}

#[test]
fn leader_that_loses_its_majority_withdraws_its_fencing() {
    let (mut w, _) = World::fencing_h2();
    let (event, mut effects) = (
        Event::Authority(CommandAuthority::None, w.cib.clone()),
        Vec::new(),
    );
    w.machine.step(w.now, 0, event, &mut effects);
    let is_withdrawal =
        |it: &Effect| matches!(it, Effect::WithdrawFencing(node) if node.as_str() == "h2");
    assert!(effects.iter().any(is_withdrawal));
}

#[test]
fn fencing_that_has_succeeded_is_not_withdrawn() {
    let (mut w, key) = World::fencing_h2();
    w.delayed_writes = Some(Vec::new());
    let result = Ok("h1".into());
    w.step(Event::FencingResult { key, result });
    let (event, mut effects) = (
        Event::Authority(CommandAuthority::None, w.cib.clone()),
        Vec::new(),
    );
    w.machine.step(w.now, 0, event, &mut effects);
    assert!(
        !effects
            .iter()
            .any(|it| matches!(it, Effect::WithdrawFencing(_)))
    );
}

/// Returns a cluster with delayed writes that has planned to fence h2, which was unfenced.
fn planned_fabric_fencing() -> World {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    let identity = NodeIdentity::new(2, "h2");
    for name in ["#node-unfenced", "#digests-all", "#digests-secure"] {
        w.write(&crate::cib::status::attribute::set(
            &identity,
            None,
            name,
            Some("17"),
        ));
    }
    w.settle();
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.delayed_writes = Some(Vec::new());
    w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
    w
}

#[test]
fn node_that_returns_before_its_fabric_fencing_is_requested_is_spared() {
    let mut w = planned_fabric_fencing();
    let plans = w.plan_requests.len();
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    w.commit_delayed_writes();
    assert!(w.fenced.is_empty());
    assert!(w.plan_requests.len() > plans);
}

#[test]
fn fabric_fencing_is_planned_again_if_its_write_fails() {
    let mut w = planned_fabric_fencing();
    let plans = w.plan_requests.len();
    for (id, _) in w.delayed_writes.take().expect("writes are delayed") {
        let result = Err("timed out".to_owned());
        w.step(Event::Written { id, result });
    }
    w.settle();
    assert!(w.fenced.is_empty());
    assert!(w.plan_requests.len() > plans);
}

#[test]
fn external_fencing_replaces_fabric_fencing_that_is_not_requested_yet() {
    let mut w = planned_fabric_fencing();
    w.step(Event::FencingNotice {
        target: "h2".into(),
        delegate: "h3".into(),
    });
    w.commit_delayed_writes();
    assert!(w.fenced.is_empty());
    assert_eq!(w.state("2", "proof").as_deref(), Some("h3"));
}

/// The device may cut off the storage although its agent times out or the leader is deposed.
#[test]
fn fabric_fencing_waits_until_the_unfencing_is_outdated() {
    let mut w = planned_fabric_fencing();
    assert!(w.fenced.is_empty());
    w.commit_delayed_writes();
    assert_eq!(w.fenced.len(), 1);
    let values = ["#node-unfenced", "#digests-all", "#digests-secure"];
    let values = values.map(|name| w.attribute("2", name).unwrap_or_default());
    assert_eq!(values, ["17", "outdated", "outdated"]);
}

#[test]
fn failed_fencing_blocks_recovery_and_is_retried() {
    let mut w = World::new(&[("stonith-max-attempts", "2")]);
    w.lead();
    w.plan(vec![]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    for attempt in 1..=2 {
        let plans_before = w.plan_requests.len();
        w.plan(vec![
            synapse(1, ActionKind::Cluster, "stonith", 2, &[]),
            run(2, "start", 3, &[1]),
        ]);
        let (key, _) = w.fenced.pop().expect("fencing was requested");
        w.step(Event::FencingResult {
            key,
            result: Err(FencingFailureReason::Failed("timed out".into())),
        });
        assert!(w.commands.is_empty());
        assert_eq!(
            w.plan_requests.len(),
            plans_before + usize::from(attempt == 1),
            "attempt {attempt}"
        );
    }
}

#[test]
fn impossible_fencing_delays_nothing_that_is_independent_of_it() {
    for (verb, further_plans) in [("monitor", 1), ("notify", 0)] {
        let mut w = World::new(&[]);
        w.lead();
        w.plan(vec![
            synapse(1, ActionKind::Cluster, "stonith", 2, &[]),
            run(2, "start", 3, &[1]),
            run(3, verb, 1, &[]),
            run(4, verb, 3, &[3]),
        ]);
        let (plans, (key, _)) = (w.plan_requests.len(), w.fenced.remove(0));
        let result = Err(FencingFailureReason::NoDevice("none".into()));
        w.step(Event::FencingResult { key, result });
        for _ in 0..2 {
            let command = w.commands.remove(0);
            w.result(&command, 0);
        }
        assert!(w.commands.is_empty());
        assert_eq!(w.plan_requests.len(), plans + further_plans, "{verb}");
    }
}

#[test]
fn cleanup_during_an_impossible_fencing_causes_a_plan() {
    let mut w = World::new(&[]);
    w.lead();
    let mut fencing = synapse(2, ActionKind::Cluster, "stonith", 2, &[]);
    fencing.action.downed = vec!["2".into()];
    w.plan(vec![run(1, "monitor", 2, &[])]);
    let probe = w.commands.remove(0);
    w.result(&probe, 0);
    w.plan(vec![fencing]);
    let (plans, (key, _)) = (w.plan_requests.len(), w.fenced.remove(0));
    let node = crate::cib::status::node_state::NodeIdentity::new(NodeId(2), NodeName::from("h2"));
    let rsc = probe.action.rsc.as_ref().expect("it has a resource");
    w.write(&crate::cib::status::record::cleaned(&node, &rsc.id));
    let result = Err(FencingFailureReason::NoDevice("none".into()));
    w.step(Event::FencingResult { key, result });
    assert_eq!(w.plan_requests.len(), plans + 1);
}

#[test]
fn without_fencing_node_is_lost_only_after_lease_expiry() {
    let mut w = World::new(&[("stonith-enabled", "false")]);
    w.lead();
    w.plan(vec![]);
    let peer = |state| Event::Peer(NodeId(2), crate::node::convert::convert_peer_state(state));
    w.step(peer(crate::presence::PeerState::Lost { heard: true }));
    assert_ne!(w.state("2", "in_ccm").as_deref(), Some("0"));
    w.step(peer(crate::presence::PeerState::Expired));
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
}

/// The ownership record still holds the starts back, so whole nodes show no overlap.
#[test]
#[should_panic(expected = "left != right")]
fn seeded_bug_takes_silence_for_proof() {
    crate::seeded::seed(Some(crate::seeded::Bug::SilenceIsProof));
    without_fencing_node_is_lost_only_after_lease_expiry();
}

// rules/cluster §15.5
#[test]
fn attributes_are_deleted_once_a_node_has_left() {
    // Fencing, the node's `expected` state, and whether it keeps its attributes when it is lost.
    for (fencing, expected, keeps) in [
        ("false", "member", false),
        ("true", "down", false),
        ("true", "member", true),
    ] {
        let mut w = World::new(&[("stonith-enabled", fencing)]);
        w.lead();
        w.plan(vec![]);
        let node = NodeIdentity::new("2", NodeName::from("h2"));
        for name in ["master-db", "shutdown"] {
            w.write(&crate::cib::status::attribute::set(
                &node,
                None,
                name,
                Some("17"),
            ));
        }
        let state = Element::new("node_state").with("id", "2");
        w.write(&Command::modify("status", state.with("expected", expected)));
        w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
        assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
        assert_eq!(w.attribute("2", "master-db").is_some(), keeps);
        assert_eq!(w.attribute("2", "shutdown").as_deref(), Some("17"));
    }
}

/// A frozen node does not see that `no-quorum-policy` has changed.
#[test]
fn lease_expiry_is_no_proof_unless_node_promised_to_stop() {
    let expiry_policy = |lets_go, watchdog_ms| {
        let expiry_policy = LeaseExpiryPolicy {
            lets_go,
            watchdog_ms,
            disks: Disks::NONE,
        };
        Event::ExpiryPolicy(NodeId(2), expiry_policy)
    };
    let mut w = World::new(&[("stonith-enabled", "false")]);
    w.lead();
    w.plan(vec![]);
    w.step(expiry_policy(false, 0));
    assert_eq!(w.state("2", "lets-go").as_deref(), Some("false"));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
    assert_ne!(w.state("2", "in_ccm").as_deref(), Some("0"));
    // The next leader uses the recorded policy.
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    w.lead();
    w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
    assert_ne!(w.state("2", "in_ccm").as_deref(), Some("0"));
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    w.step(expiry_policy(true, 5_000));
    assert_eq!(w.state("2", "watchdog-ms").as_deref(), Some("5000"));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
    assert_eq!(w.state("2", "proof").as_deref(), Some("watchdog"));
}

/// The SBD disks that a node last reported still apply while the node is lost. They no longer apply
/// once its daemon restarts.
#[test]
fn sbd_disks_apply_only_to_reporting_incarnation() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    let disks = Disks::new([Some(uuid::Uuid::from_u128(7))]);
    let expiry_policy = |disks| LeaseExpiryPolicy {
        lets_go: true,
        watchdog_ms: 5_000,
        disks,
    };
    let watched_disks =
        |w: &World| join::state_of(&w.cib, NodeId(2)).and_then(join::watched_sbd_disks);
    w.step(Event::ExpiryPolicy(NodeId(2), expiry_policy(Disks::NONE)));
    assert_eq!(
        w.state("2", "sbd-disks"),
        None,
        "most nodes have no such disks"
    );
    w.step(Event::ExpiryPolicy(NodeId(2), expiry_policy(disks)));
    let (incarnation, recorded) = watched_disks(&w).expect("h2 has an incarnation");
    assert_eq!(recorded, disks);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    assert_eq!(w.state("2", "in_ccm").as_deref(), Some("0"));
    assert_eq!(watched_disks(&w), Some((incarnation, disks)));
    // An older release updates the incarnation but not the disks.
    let mut state = join::state_of(&w.cib, NodeId(2))
        .expect("h2 has a node_state")
        .clone();
    state.set("incarnation", "99");
    assert_eq!(join::watched_sbd_disks(&state), Some((99, Disks::NONE)));
}

#[test]
fn have_watchdog_follows_node_reports() {
    let mut w = World::new(&[("have-watchdog", "true")]);
    let option_values = |w: &World| {
        let options = w.cib.section("crm_config").expect("there are options");
        let named = |pair: &&Element| pair.get("name") == Some("have-watchdog");
        let pairs = options.descendants().filter(named);
        pairs
            .filter_map(|p| p.get("value").map(str::to_owned))
            .collect::<Vec<_>>()
    };
    w.lead();
    assert_eq!(
        option_values(&w),
        ["true"],
        "not all nodes have reported yet"
    );
    for id in 1..=3 {
        let expiry_policy = LeaseExpiryPolicy {
            lets_go: true,
            watchdog_ms: 0,
            disks: Disks::NONE,
        };
        w.step(Event::ExpiryPolicy(NodeId(id), expiry_policy));
    }
    assert_eq!(option_values(&w), ["false"]);
    let expiry_policy = LeaseExpiryPolicy {
        lets_go: true,
        watchdog_ms: 5_000,
        disks: Disks::NONE,
    };
    w.step(Event::ExpiryPolicy(NodeId(3), expiry_policy));
    assert_eq!(option_values(&w), ["true"]);
}

#[test]
fn manual_fencing_confirmation_is_proof() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    let by = || crate::terms::Delegate::Operator;
    w.step(Event::FencingNotice {
        target: "h2".into(),
        delegate: by(),
    });
    assert_eq!(w.state("2", "expected").as_deref(), Some("down"));
    assert_eq!(w.state("2", "proof").as_deref(), Some("a human"));
    let version = w.cib.version();
    w.step(Event::FencingNotice {
        target: "h2".into(),
        delegate: by(),
    });
    assert_eq!(
        w.cib.version(),
        version,
        "a repeated confirmation writes nothing"
    );
}

#[test]
fn node_that_ignores_quorum_is_never_lost_without_fencing() {
    let mut w = World::new(&[("stonith-enabled", "false"), ("no-quorum-policy", "ignore")]);
    w.lead();
    w.plan(vec![]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
    assert_ne!(w.state("2", "in_ccm").as_deref(), Some("0"));
}

#[test]
fn removal_of_a_node_ends_the_wait_for_its_actions() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "monitor", 3, &[])]);
    let plans_before = w.plan_requests.len();
    let remaining = (1..).map(NodeId).zip(["h1", "h2"].map(NodeName::from));
    w.step(Event::Members(remaining.collect()));
    assert_eq!(w.plan_requests.len(), plans_before + 1);
}
