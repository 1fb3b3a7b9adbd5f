//! Starts that wait on a node which may have been cut off in the meantime. // rules/safety S7

use super::*;
use crate::executor::machine::slots::COMMIT_VALID_MS;

/// Requests an operation, and commits its pending entry at once.
fn commit(harness: &mut Harness, op: &str, params: &str) -> String {
    let mut event = harness.command(1, op, params);
    if let Event::Command(command) = &mut event
        && let Command::Execute(command) = &mut **command
    {
        command.pending = PendingWriteMode::Report;
    }
    harness.step_at(0, event);
    harness.step_at(0, Event::PendingWritten(harness.machine.last_call()))
}

/// Returns an executor in which `a` and `b` are starting, and `c` and `d` wait for their slots.
fn with_full_slots() -> Harness {
    let mut harness = Harness::new();
    for op in ["a_start_0", "b_start_0", "c_start_0", "d_start_0"] {
        commit(&mut harness, op, "");
    }
    harness
}

#[test]
fn a_delayed_start_begins_after_another_commit() {
    let mut harness = Harness::new();
    let delay = "CRM_meta_start_delay=3000";
    assert_eq!(commit(&mut harness, "a_start_0", delay), "");
    assert_eq!(harness.step_at(3_000, Event::Tick), "pending a_start_0 #1");
    assert_eq!(harness.step_at(4_000, Event::Tick), "");
    assert_eq!(
        harness.step_at(9_000, Event::PendingWritten(1)),
        "run 1 a start"
    );
}

#[test]
fn a_delayed_start_is_rejected_if_that_commit_fails() {
    let mut harness = Harness::new();
    commit(&mut harness, "a_start_0", "CRM_meta_start_delay=3000");
    harness.step_at(3_000, Event::Tick);
    let effects = harness.step_at(4_000, Event::PendingLost(1));
    assert!(effects.contains("withdrawn a_start_0 1"), "{effects}");
    assert!(!harness.machine.busy());
}

#[test]
fn one_commit_releases_all_starts_that_have_waited_for_a_slot() {
    let mut harness = with_full_slots();
    assert_eq!(harness.finish_run(1_000, 1, 0), "pending c_start_0 #3");
    assert_eq!(harness.finish_run(1_005, 2, 0), "");
    assert_eq!(
        harness.step_at(1_010, Event::PendingWritten(3)),
        "run 3 c start; run 4 d start"
    );
}

#[test]
fn a_short_wait_needs_no_commit() {
    let effects = with_full_slots().finish_run(COMMIT_VALID_MS, 1, 0);
    assert_eq!(effects, "run 3 c start");
}

#[test]
fn a_demotion_needs_no_other_commit() {
    let mut harness = Harness::new();
    commit(&mut harness, "a_demote_0", "CRM_meta_start_delay=3000");
    assert_eq!(harness.step_at(3_000, Event::Tick), "run 1 a demote");
}
