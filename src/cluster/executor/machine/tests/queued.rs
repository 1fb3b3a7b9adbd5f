//! Commands that wait on the node for their turn.

use super::*;
use crate::executor::machine::slots::MAX_QUEUE_WAIT_MS;

fn queued(harness: &mut Harness, op: &str) -> String {
    let mut event = harness.command(1, op, "");
    if let Event::Command(command) = &mut event
        && let Command::Execute(command) = &mut **command
    {
        command.queue_limit = Some(1);
    }
    harness.step_at(0, event)
}

#[test]
fn run_in_turn_and_leave_room_for_a_recovery() {
    let mut harness = Harness::new();
    assert_eq!(queued(&mut harness, "a_start_0"), "run 1 a start");
    assert_eq!(queued(&mut harness, "b_start_0"), "");
    assert!(harness.machine.has_backlog);
    let recovery = harness.command(1, "c_start_0", "");
    assert_eq!(harness.step_at(0, recovery), "run 2 c start");
    let effects = harness.step_at(10, Event::Ended(RunId(1), Outcome::done(0)));
    assert!(!effects.contains("run"), "{effects}");
    let effects = harness.step_at(20, Event::Ended(RunId(2), Outcome::done(0)));
    assert!(effects.ends_with("run 3 b start"), "{effects}");
    assert!(!harness.machine.has_backlog);
}

#[test]
fn are_given_back_if_they_wait_behind_a_slow_one() {
    let mut harness = Harness::new();
    queued(&mut harness, "a_start_0");
    queued(&mut harness, "b_start_0");
    queued(&mut harness, "c_monitor_10000");
    assert_eq!(harness.machine.next_wake(), Some(Mono(MAX_QUEUE_WAIT_MS)));
    let effects = harness.step_at(MAX_QUEUE_WAIT_MS, Event::Tick);
    assert!(
        effects.starts_with("withdrawn b_start_0 2; not done 2: "),
        "{effects}"
    );
    assert!(
        effects.contains("withdrawn c_monitor_10000 3; not done 3: "),
        "{effects}"
    );
    let effects = harness.step_at(30_000, Event::Ended(RunId(1), Outcome::done(0)));
    assert!(!effects.contains("run"), "{effects}");
}

#[test]
fn are_given_back_when_queried_unless_they_have_begun() {
    let mut harness = Harness::new();
    queued(&mut harness, "a_start_0");
    queued(&mut harness, "b_start_0");
    let mut query = |op: &str, action| {
        let key = TransitionKey {
            action,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        };
        let (term, op) = (Term(1), op.parse().unwrap());
        harness.step_at(
            5,
            Event::Command(Box::new(Command::Account { term, op, key })),
        )
    };
    assert_eq!(query("a_start_0", 1), "");
    assert!(query("b_start_0", 2).starts_with("withdrawn b_start_0 2; not done 2: "));
    let effects = harness.step_at(10, Event::Ended(RunId(1), Outcome::done(0)));
    assert!(!effects.contains("run"), "{effects}");
}
