//! Early runs and tolerated failures of monitors.

use super::*;

/// Returns the index of the first exit status that is reported as a change.
fn first_reported(params: &str, statuses: &[i32]) -> Option<usize> {
    let mut harness = Harness::new();
    harness.execute(0, "r_monitor_1000", params);
    harness.finish_run(0, 1, statuses[0]);
    (1..statuses.len()).find(|n| {
        let at = *n as u64;
        harness.step_at(at * 1_000, Event::Tick);
        !harness
            .finish_run(at * 1_000, at + 1, statuses[*n])
            .is_empty()
    })
}

#[test]
fn only_failures_in_a_row_beyond_the_limit_are_reported() {
    let two = "tolerated-failures=2";
    assert_eq!(first_reported(two, &[0, 1, 7, 0, 1, 1, 1]), Some(6));
    assert_eq!(first_reported("", &[0, 1]), Some(1));
    assert_eq!(first_reported("tolerated-failures=two", &[0, 1]), Some(1));
}

#[test]
fn second_writer_is_never_tolerated() {
    assert_eq!(first_reported("tolerated-failures=2", &[0, 8]), Some(1));
    assert_eq!(
        first_reported("tolerated-failures=2 CRM_meta_op_target_rc=7", &[7, 0]),
        Some(1)
    );
}

#[test]
fn event_during_a_monitor_repeats_it_once() {
    let mut harness = Harness::new();
    harness.execute(0, "r_monitor_60000", "");
    assert_eq!(harness.step_at(1, Event::MonitorNow("r".into())), "");
    assert!(harness.finish_run(2, 1, 0).ends_with("run 2 r monitor"));
    assert_eq!(harness.finish_run(3, 2, 0), "");
}

#[test]
fn event_shortens_neither_tolerance_nor_start_delay() {
    for (op, params, status) in [
        ("r_monitor_60000", "tolerated-failures=1", 1),
        ("r_monitor_60000", "CRM_meta_start_delay=5000", 0),
        ("r_backup_60000", "", 0),
    ] {
        let mut harness = Harness::new();
        harness.execute(0, op, params);
        harness.finish_run(0, 1, status);
        assert_eq!(
            harness.step_at(1, Event::MonitorNow("r".into())),
            "",
            "{params}"
        );
    }
}

#[test]
fn failure_is_dated_after_a_success_of_the_same_second() {
    let mut harness = Harness::new();
    harness.execute(0, "r_monitor_60000", "");
    assert!(harness.finish_run(0, 1, 0).ends_with("@1000"));
    harness.step_at(1, Event::MonitorNow("r".into()));
    assert!(harness.finish_run(2, 2, 7).ends_with("@1001"));
}

#[test]
fn hung_monitors_delay_neither_a_start_nor_for_long_another_monitor() {
    let mut harness = Harness::new();
    harness.machine.limit = 1;
    for (run, op) in [(1, "hung_monitor_1000"), (2, "r_monitor_2000")] {
        harness.execute(0, op, "");
        harness.finish_run(0, run, 0);
    }
    assert_eq!(harness.step_at(1_000, Event::Tick), "run 3 hung monitor");
    assert_eq!(harness.step_at(2_000, Event::Tick), "");
    assert!(
        harness
            .execute(2_000, "other_monitor_0", "")
            .ends_with("run 4 other monitor")
    );
    assert_eq!(harness.machine.next_wake(), Some(Mono(6_000)));
    assert_eq!(harness.step_at(6_000, Event::Tick), "run 5 r monitor");
}
