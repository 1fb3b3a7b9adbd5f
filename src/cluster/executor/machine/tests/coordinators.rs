//! Tests for commands across coordinator changes: acceptance, pending entries, and rejection.

use super::*;

#[test]
fn command_waits_for_its_pending_entry() {
    let mut play = Play::new();
    let start = play.announced(1, "a_start_0");
    assert_eq!(play.at(0, start), "pending a_start_0 #1");
    assert_eq!(play.at(5, Event::PendingWritten(1)), "run 1 a start");
    play.end(6, 1, 0);
    let stop = play.announced(1, "b_stop_0");
    assert_eq!(
        play.at(7, stop),
        "pending b_stop_0 #2; run 2 b stop",
        "a stop does not wait for its pending entry"
    );
    let start = play.announced(1, "c_start_0");
    assert_eq!(play.at(8, start.clone()), "pending c_start_0 #3");
    assert!(
        play.at(9, Event::PendingLost(3))
            .starts_with("refused c_start_0: the operation could")
    );
    assert_eq!(
        play.at(10, start),
        "pending c_start_0 #4",
        "the rejected command may be resent"
    );
}

#[test]
fn pending_entry_is_reported_after_earlier_operations_finish() {
    let mut play = Play::new();
    let agent = "ocf:heartbeat:Dummy".parse().expect("agent");
    play.at(0, Event::Metadata(agent, None));
    assert_eq!(play.go(0, "a_monitor_0", ""), "run 1 a monitor");
    // The probe's result has the same id as the pending start and would hide it from the next
    // coordinator.
    let start = play.announced(1, "a_start_0");
    assert_eq!(play.at(10, start), "");
    assert_eq!(
        play.end(50, 1, 7),
        "result a_monitor_0 #1 0:7 @1000; pending a_start_0 #2"
    );
    assert_eq!(play.at(51, Event::PendingWritten(2)), "run 2 a start");
    let stop = play.announced(1, "a_stop_0");
    assert_eq!(play.at(52, stop), "");
    assert_eq!(
        play.end(60, 2, 0),
        "result a_start_0 #2 0:0 @1000; pending a_stop_0 #3; run 3 a stop"
    );
}

#[test]
fn commands_of_deposed_coordinator_never_start() {
    let mut play = Play::new();
    play.go(0, "a_start_0", "");
    assert_eq!(play.go(1, "a_promote_0", ""), "");
    assert_eq!(
        play.at(2, Event::TermSeen(Term(2))),
        "refused a_promote_0: command has stale term 1 (current term: 2): its coordinator was deposed; \
         withdrawn a_promote_0 2"
    );
    let old = play.order(1, "b_start_0", "");
    assert!(
        play.at(3, old)
            .starts_with("refused b_start_0: command has stale term 1")
    );
    let new = play.order(2, "b_start_0", "");
    assert_eq!(play.at(4, new), "run 2 b start");
}

#[test]
fn start_planned_before_stop_was_recorded_is_rejected() {
    let mut play = Play::new();
    let agent = "ocf:heartbeat:Dummy".parse().expect("agent");
    play.at(0, Event::Metadata(agent, None));
    play.go(0, "web_start_0", "");
    play.end(0, 1, 0);
    let stop = play.announced(1, "web_stop_0");
    assert_eq!(play.at(1, stop), "pending web_stop_0 #2; run 2 web stop");
    play.end(1, 2, 0);
    let probe = play.order(2, "db_monitor_0", "");
    assert_eq!(
        play.at(2, probe),
        "run 3 db monitor",
        "a probe changes no state, so it runs"
    );
    play.end(2, 3, 7);
    let start = play.announced(2, "vip_start_0");
    assert_eq!(
        play.at(2, start),
        "",
        "the start may depend on web, so it waits"
    );
    assert_eq!(
        play.at(3, Event::PendingWritten(2)),
        "refused vip_start_0: the action was planned before web_stop_0, ordered by an earlier coordinator, was recorded; withdrawn vip_start_0 4; not done 4: vip_start_0: the action was planned before web_stop_0, ordered by an earlier coordinator, was recorded"
    );
    let start = play.announced(2, "vip_start_0");
    assert_eq!(play.at(4, start), "pending vip_start_0 #5");
    assert_eq!(play.at(4, Event::PendingWritten(5)), "run 4 vip start");

    let stop = play.announced(2, "vip_stop_0");
    play.end(5, 4, 0);
    play.at(5, stop);
    let start = play.announced(2, "other_start_0");
    play.at(5, start);
    let begun = play.at(5, Event::PendingWritten(7));
    assert_eq!(
        begun, "run 6 other start",
        "a stop from the same term does not block a start"
    );
}

#[test]
fn duplicate_command_runs_once() {
    let mut play = Play::new();
    let order = play.order(1, "a_start_0", "");
    assert_eq!(play.at(0, order.clone()), "run 1 a start");
    assert_eq!(play.at(1, order.clone()), "");
    play.end(2, 1, 0);
    assert_eq!(play.at(3, order), "");
}

fn account(term: u64, op: &str, action: i64) -> Event {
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
    let mut play = Play::new();
    play.go(0, "a_start_0", "");
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    play.at(0, Event::Metadata(agent, None));
    assert_eq!(
        play.at(1, account(1, "a_start_0", 1)),
        "",
        "nothing is reported while the operation runs"
    );
    let ended = play.end(2, 1, 0);
    assert_eq!(
        play.at(3, account(1, "a_start_0", 1)),
        ended,
        "the result is reported again"
    );

    play.go(4, "a_monitor_10000", "");
    play.end(4, 2, 7);
    let again = play.at(4, account(1, "a_monitor_10000", 2));
    assert_eq!(
        again, "",
        "a failure of a recurring monitor is not reported twice"
    );

    let late = play.order(1, "b_start_0", "");
    assert_eq!(
        play.at(4, account(1, "b_start_0", 3)),
        "withdrawn b_start_0 3; not done 3: b_start_0: the action is not pending on this node and will not be executed"
    );
    assert_eq!(
        play.at(5, late),
        "",
        "a command reported as not executed is ignored when it arrives"
    );
}

#[test]
fn old_result_does_not_overwrite_newer_pending_entry() {
    let mut play = Play::new();
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    play.at(0, Event::Metadata(agent, None));
    play.go(0, "a_start_0", "");
    let started = play.end(1, 1, 0);
    assert_eq!(play.at(2, account(2, "a_start_0", 1)), started);
    let promote = play.announced(2, "a_promote_0");
    assert_eq!(play.at(3, promote), "pending a_promote_0 #2");
    // The coordinator gets a response and finds the outcome in the CIB.
    let over = "withdrawn a_start_0 1; not done 1: a_start_0: the action is not pending on this node and will not be executed";
    assert_eq!(play.at(4, account(2, "a_start_0", 1)), over);
    assert_eq!(play.at(5, Event::PendingWritten(2)), "run 2 a promote");
    assert_eq!(play.at(6, account(2, "a_start_0", 1)), over);
    let promoted = play.end(7, 2, 0);
    assert_eq!(play.at(8, account(2, "a_promote_0", 2)), promoted);
}

/// The other nodes hold elections while this one stops its resources: their terms rise, and its own
/// does not.
#[test]
fn node_without_quorum_can_always_stop_its_resources() {
    let mut play = Play::new();
    play.at(0, Event::Lease(Mono(100)));
    play.go(0, "a_start_0", "");
    play.go(0, "b_start_0", "");
    play.end(1, 1, 0);
    play.end(1, 2, 0);
    play.at(101, Event::TermSeen(Term(2)));
    play.at(102, Event::Alone);
    assert_eq!(play.go(103, "a_stop_0", ""), "run 3 a stop");
    // Queued operations are kept when an even newer term is seen.
    play.go(104, "a_monitor_0", "");
    play.at(105, Event::TermSeen(Term(3)));
    assert_eq!(play.go(106, "b_stop_0", ""), "run 4 b stop");
    assert!(play.end(107, 3, 0).ends_with("run 5 a monitor"));
    // The node has rejoined: the cluster replans the operations that have not started.
    play.go(108, "a_monitor_0", "");
    let dropped = play.at(109, Event::Lease(Mono(400)));
    assert!(dropped.contains("withdrawn a_monitor_0"), "{dropped}");
    let refused = play.go(110, "a_stop_0", "");
    assert!(refused.contains("refused"), "{refused}");
}

#[test]
fn queued_operation_of_older_term_is_withdrawn() {
    let mut play = Play::new();
    play.go(0, "a_stop_0", "");
    play.go(0, "a_start_0", "");
    let dropped = play.at(1, Event::TermSeen(Term(2)));
    assert!(dropped.ends_with("withdrawn a_start_0 2"), "{dropped}");
}
