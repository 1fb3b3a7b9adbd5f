//! Tests for commands across coordinator changes: acceptance, pending entries, and rejection.

use super::*;

#[test]
fn command_waits_for_its_pending_entry() {
    let mut harness = Harness::new();
    let start = harness.command_with_pending_entry(1, "a_start_0");
    assert_eq!(harness.step_at(0, start), "pending a_start_0 #1");
    assert_eq!(
        harness.step_at(5, Event::PendingWritten(1)),
        "run 1 a start"
    );
    harness.finish_run(6, 1, 0);
    let stop = harness.command_with_pending_entry(1, "b_stop_0");
    assert_eq!(
        harness.step_at(7, stop),
        "pending b_stop_0 #2; run 2 b stop",
        "a stop does not wait for its pending entry"
    );
    let start = harness.command_with_pending_entry(1, "c_start_0");
    assert_eq!(harness.step_at(8, start.clone()), "pending c_start_0 #3");
    assert!(
        harness
            .step_at(9, Event::PendingLost(3))
            .starts_with("refused c_start_0: the operation could")
    );
    assert_eq!(
        harness.step_at(10, start),
        "pending c_start_0 #4",
        "the rejected command may be resent"
    );
}

#[test]
fn pending_entry_is_reported_after_earlier_operations_finish() {
    let mut harness = Harness::new();
    let agent = "ocf:heartbeat:Dummy".parse().expect("agent");
    harness.step_at(0, Event::Metadata(agent, None));
    assert_eq!(harness.execute(0, "a_monitor_0", ""), "run 1 a monitor");
    // The start is reported as pending only after the probe's result. Both use the same CIB id, so
    // a later probe result would hide the pending start from the next coordinator.
    let start = harness.command_with_pending_entry(1, "a_start_0");
    assert_eq!(harness.step_at(10, start), "");
    assert_eq!(
        harness.finish_run(50, 1, 7),
        "result a_monitor_0 #1 0:7 @1000; pending a_start_0 #2"
    );
    assert_eq!(
        harness.step_at(51, Event::PendingWritten(2)),
        "run 2 a start"
    );
    let stop = harness.command_with_pending_entry(1, "a_stop_0");
    assert_eq!(harness.step_at(52, stop), "");
    assert_eq!(
        harness.finish_run(60, 2, 0),
        "result a_start_0 #2 0:0 @1000; pending a_stop_0 #3; run 3 a stop"
    );
}

#[test]
fn commands_of_deposed_coordinator_never_start() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "");
    assert_eq!(harness.execute(1, "a_promote_0", ""), "");
    assert_eq!(
        harness.step_at(2, Event::TermSeen(Term(2))),
        "refused a_promote_0: command has stale term 1 (current term: 2): its coordinator was deposed; \
         withdrawn a_promote_0 2"
    );
    let old = harness.command(1, "b_start_0", "");
    assert!(
        harness
            .step_at(3, old)
            .starts_with("refused b_start_0: command has stale term 1")
    );
    let new = harness.command(2, "b_start_0", "");
    assert_eq!(harness.step_at(4, new), "run 2 b start");
}

#[test]
fn start_planned_before_stop_was_recorded_is_rejected() {
    let mut harness = Harness::new();
    let agent = "ocf:heartbeat:Dummy".parse().expect("agent");
    harness.step_at(0, Event::Metadata(agent, None));
    harness.execute(0, "web_start_0", "");
    harness.finish_run(0, 1, 0);
    let stop = harness.command_with_pending_entry(1, "web_stop_0");
    assert_eq!(
        harness.step_at(1, stop),
        "pending web_stop_0 #2; run 2 web stop"
    );
    harness.finish_run(1, 2, 0);
    let probe = harness.command(2, "db_monitor_0", "");
    assert_eq!(
        harness.step_at(2, probe),
        "run 3 db monitor",
        "a probe changes no state, so it runs"
    );
    harness.finish_run(2, 3, 7);
    let start = harness.command_with_pending_entry(2, "vip_start_0");
    assert_eq!(
        harness.step_at(2, start),
        "",
        "the start may depend on web, so it waits"
    );
    assert_eq!(
        harness.step_at(3, Event::PendingWritten(2)),
        "refused vip_start_0: the action was planned without knowledge of web_stop_0, which an earlier coordinator ordered; withdrawn vip_start_0 4; not done 4: vip_start_0: the action was planned without knowledge of web_stop_0, which an earlier coordinator ordered"
    );
    let start = harness.command_with_pending_entry(2, "vip_start_0");
    assert_eq!(harness.step_at(4, start), "pending vip_start_0 #5");
    assert_eq!(
        harness.step_at(4, Event::PendingWritten(5)),
        "run 4 vip start"
    );

    let stop = harness.command_with_pending_entry(2, "vip_stop_0");
    harness.finish_run(5, 4, 0);
    harness.step_at(5, stop);
    let start = harness.command_with_pending_entry(2, "other_start_0");
    harness.step_at(5, start);
    let effects = harness.step_at(5, Event::PendingWritten(7));
    assert_eq!(
        effects, "run 6 other start",
        "a stop from the same term does not block a start"
    );
}

#[test]
fn duplicate_command_runs_once() {
    let mut harness = Harness::new();
    let command = harness.command(1, "a_start_0", "");
    assert_eq!(harness.step_at(0, command.clone()), "run 1 a start");
    assert_eq!(harness.step_at(1, command.clone()), "");
    harness.finish_run(2, 1, 0);
    assert_eq!(harness.step_at(3, command), "");
}

fn outcome_query(term: u64, op: &str, action: i64) -> Event {
    Event::Command(Box::new(Command::Account {
        term: Term(term),
        op: op.parse().expect("an operation key"),
        key: TransitionKey {
            action,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        },
    }))
}

#[test]
fn reports_outcome_of_queried_command() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "");
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    harness.step_at(0, Event::Metadata(agent, None));
    assert_eq!(
        harness.step_at(1, outcome_query(1, "a_start_0", 1)),
        "",
        "nothing is reported while the operation runs"
    );
    let output = harness.finish_run(2, 1, 0);
    assert_eq!(
        harness.step_at(3, outcome_query(1, "a_start_0", 1)),
        output,
        "the result is reported again"
    );

    harness.execute(4, "a_monitor_10000", "");
    harness.finish_run(4, 2, 7);
    let again = harness.step_at(4, outcome_query(1, "a_monitor_10000", 2));
    assert_eq!(
        again, "",
        "a failure of a recurring monitor is not reported twice"
    );

    let late = harness.command(1, "b_start_0", "");
    assert_eq!(
        harness.step_at(4, outcome_query(1, "b_start_0", 3)),
        "withdrawn b_start_0 3; not done 3: b_start_0: the action is not pending on this node and will not be executed"
    );
    assert_eq!(
        harness.step_at(5, late),
        "",
        "a command reported as not executed is ignored when it arrives"
    );
}

#[test]
fn queried_command_is_withdrawn_if_its_pending_entry_is_rejected() {
    let mut harness = Harness::new();
    let start = harness.command_with_pending_entry(1, "a_start_0");
    harness.step_at(0, start);
    assert_eq!(harness.step_at(1, outcome_query(1, "a_start_0", 1)), "");
    let output = harness.step_at(2, Event::PendingLost(1));
    assert!(
        output.contains("withdrawn a_start_0 1; not done 1"),
        "{output}"
    );
}

#[test]
fn old_result_does_not_overwrite_newer_pending_entry() {
    let mut harness = Harness::new();
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    harness.step_at(0, Event::Metadata(agent, None));
    harness.execute(0, "a_start_0", "");
    let started = harness.finish_run(1, 1, 0);
    assert_eq!(
        harness.step_at(2, outcome_query(2, "a_start_0", 1)),
        started
    );
    let promote = harness.command_with_pending_entry(2, "a_promote_0");
    assert_eq!(harness.step_at(3, promote), "pending a_promote_0 #2");
    // The coordinator gets a response and finds the outcome in the CIB.
    let rejected = "withdrawn a_start_0 1; not done 1: a_start_0: the action is not pending on this node and will not be executed";
    assert_eq!(
        harness.step_at(4, outcome_query(2, "a_start_0", 1)),
        rejected
    );
    assert_eq!(
        harness.step_at(5, Event::PendingWritten(2)),
        "run 2 a promote"
    );
    assert_eq!(
        harness.step_at(6, outcome_query(2, "a_start_0", 1)),
        rejected
    );
    let promoted = harness.finish_run(7, 2, 0);
    assert_eq!(
        harness.step_at(8, outcome_query(2, "a_promote_0", 2)),
        promoted
    );
}

/// The other nodes hold elections while this node stops its resources. Their terms rise, but this
/// node's term stays the same.
#[test]
fn node_without_quorum_can_always_stop_its_resources() {
    let mut harness = Harness::new();
    harness.step_at(0, Event::Lease(Mono(100)));
    harness.execute(0, "a_start_0", "");
    harness.execute(0, "b_start_0", "");
    harness.finish_run(1, 1, 0);
    harness.finish_run(1, 2, 0);
    harness.step_at(101, Event::TermSeen(Term(2)));
    harness.step_at(102, Event::QuorumLost);
    assert_eq!(harness.execute(103, "a_stop_0", ""), "run 3 a stop");
    // Queued operations are kept when an even newer term is seen.
    harness.execute(104, "a_monitor_0", "");
    harness.step_at(105, Event::TermSeen(Term(3)));
    assert_eq!(harness.execute(106, "b_stop_0", ""), "run 4 b stop");
    assert!(harness.finish_run(107, 3, 0).ends_with("run 5 a monitor"));
    // The node has rejoined: the cluster replans the operations that have not started.
    harness.execute(108, "a_monitor_0", "");
    let dropped = harness.step_at(109, Event::Lease(Mono(400)));
    assert!(dropped.contains("withdrawn a_monitor_0"), "{dropped}");
    let refused = harness.execute(110, "a_stop_0", "");
    assert!(refused.contains("refused"), "{refused}");
}

#[test]
fn queued_operation_of_older_term_is_withdrawn() {
    let mut harness = Harness::new();
    harness.execute(0, "a_stop_0", "");
    harness.execute(0, "a_start_0", "");
    let dropped = harness.step_at(1, Event::TermSeen(Term(2)));
    assert!(dropped.ends_with("withdrawn a_start_0 2"), "{dropped}");
}
