//! History entries that the coordinator writes or clears itself.

use super::*;

/// Returns a cluster that has sent a monitor, that command, and an action that clears its failure.
fn monitored() -> (World, Arc<ActionCommand>, Synapse) {
    let mut w = World::new(&[]);
    w.lead();
    let mut monitor = run(1, "monitor", 1, &[]);
    let interval = ("CRM_meta_interval".into(), "10000".into());
    monitor.action.attributes.push(interval);
    let mut clear = monitor.clone();
    (clear.action.kind, clear.action.task) = (ActionKind::Cluster, Task::ClearFailures);
    w.plan(vec![monitor]);
    let monitor = w.commands.remove(0);
    (w, monitor, clear)
}

#[test]
fn entry_for_an_unanswered_start_has_the_digest_of_its_parameters() {
    let lost = Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true });
    for (after_ms, event) in [(0, lost), (600_000, Event::Tick)] {
        let mut w = World::new(&[("stonith-enabled", "true")]);
        w.lead();
        let mut start = run(1, "start", 2, &[]);
        start.action.params.push(("ip".into(), "10.0.0.1".into()));
        w.plan(vec![start]);
        w.now = w.now.plus(after_ms);
        w.step(event);
        let entry = w.cib.root().find_id("vip_last_0").expect("it is recorded");
        let digest = crate::xml::digest::operation([("ip", "10.0.0.1")]);
        assert_eq!(entry.get("op-digest"), Some(digest.as_str()));
    }
}

#[test]
fn failed_notification_does_not_block_what_follows_it() {
    for (status, rc) in [(ExecStatus::Done, 1), (ExecStatus::TimedOut, 1)] {
        let mut w = World::new(&[]);
        w.lead();
        w.plan(vec![run(1, "notify", 1, &[]), run(2, "demote", 1, &[1])]);
        let notification = w.commands.remove(0);
        w.report_status(&notification, status, rc);
        let sent: Vec<_> = w
            .commands
            .iter()
            .map(|it| it.action.task.as_str())
            .collect();
        assert_eq!(sent, ["demote"]);
    }
}

#[test]
fn clearing_a_failure_keeps_one_that_is_committed_first() {
    for earlier_rc in [0, 1] {
        let (mut w, monitor, clear) = monitored();
        w.result(&monitor, earlier_rc);
        w.settle();
        w.step(Event::ChangesMissed);
        w.delayed_writes = Some(Vec::new());
        w.plan(vec![clear]);
        let plans = w.plan_requests.len();
        w.result(&monitor, 7);
        w.commit_delayed_writes();
        let failure = w.cib.root().find_id("vip_last_failure_0");
        assert_eq!(failure.and_then(|it| it.get("rc-code")), Some("7"));
        assert!(w.attribute("1", "fail-count-vip#monitor_10000").is_some());
        assert!(w.plan_requests.len() > plans, "recovery begins at once");
    }
}

/// A failure can expire before the resource is recovered. The monitor's earlier success must not
/// then pass for the resource's state.
#[test]
fn clearing_a_monitor_failure_deletes_the_entry_of_that_monitor() {
    let (mut w, monitor, clear) = monitored();
    w.result(&monitor, 0);
    w.result(&monitor, 7);
    let has_entry = |w: &World| w.cib.root().find_id("vip_monitor_10000").is_some();
    w.settle();
    w.step(Event::ChangesMissed);
    assert!(has_entry(&w));
    w.plan(vec![clear]);
    assert!(!has_entry(&w));
}
