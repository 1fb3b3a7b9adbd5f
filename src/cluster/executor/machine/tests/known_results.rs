//! The results that are reported again after a loss of quorum or to a remote node's new host.

use super::*;

// rules/cluster §13.5, §13.6
#[test]
fn quorum_loss_reports_known_results() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "");
    harness.step_at(
        0,
        Event::Metadata("ocf:heartbeat:Dummy".parse().expect("agent"), None),
    );
    harness.finish_run(1, 1, 0);
    harness.execute(2, "a_monitor_10000", "");
    harness.finish_run(3, 2, 0);
    harness.execute(4, "b_monitor_0", "CRM_meta_op_target_rc=7");
    harness.finish_run(5, 3, 7);
    harness.execute(6, "a_monitor_20000", "");
    harness.finish_run(7, 4, 1);
    assert_eq!(
        harness.step_at(9, Event::QuorumLost),
        "known: a_monitor_20000 #4 0:1 @1000, a_start_0 #1 0:0 @1000, a_monitor_10000 #2 0:0 @1000, \
         b_monitor_0 #3 0:7 @1000"
    );
    assert_eq!(harness.machine.active(), [RscId::from("a")]);
    // The failure has been recovered.
    harness.execute(10, "a_stop_0", "");
    harness.finish_run(11, 5, 0);
    assert_eq!(
        harness.step_at(12, Event::QuorumLost),
        "known: a_stop_0 #5 0:0 @1000, b_monitor_0 #3 0:7 @1000"
    );
}

/// Returns an executor that has run these operations, with these exit codes.
fn after(operations: &[(&str, i32)]) -> Harness {
    let mut harness = Harness::new();
    for (run, (op, rc)) in (1..).zip(operations) {
        harness.execute(run, op, "");
        let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
        harness.step_at(run, Event::Metadata(agent, None));
        harness.finish_run(run, run, *rc);
    }
    harness
}

#[test]
fn an_earlier_stop_does_not_hide_a_failed_start_or_stop() {
    let operations = [("a_stop_0", 0), ("a_start_0", 1), ("a_stop_0", 1)];
    let known = |count| after(&operations[..count]).step_at(9, Event::ReportAll);
    assert_eq!(known(2), "known: a_start_0 #2 0:1 @1000");
    assert_eq!(known(3), "known: a_stop_0 #3 0:1 @1000");
}

#[test]
fn a_monitor_failure_is_not_repeated_once_the_monitor_has_succeeded() {
    let mut harness = after(&[("a_start_0", 0), ("a_monitor_100", 1)]);
    assert!(harness.step_at(9, Event::ReportAll).contains("0:1"));
    harness.step_at(200, Event::Tick);
    harness.finish_run(201, 3, 0);
    assert_eq!(
        harness.step_at(202, Event::ReportAll),
        "known: a_start_0 #1 0:0 @1000, a_monitor_100 #2 0:0 @1001"
    );
}
