//! Operations of the stop plan.

use super::*;

fn tear_down(harness: &mut Harness, op: &str) -> String {
    let command = OperationCommand::teardown(op.parse().unwrap(), 9_000, &"h1".into(), "3.20");
    harness.step_at(0, Event::Command(Box::new(Command::Execute(command))))
}

/// Returns an isolated executor that has run these operations.
fn isolated(ops: &[&str]) -> Harness {
    let mut harness = Harness::new();
    // Results wait for the agent's metadata.
    let agent = "ocf:heartbeat:Dummy".parse().unwrap();
    harness.step_at(0, Event::Metadata(agent, None));
    for (run, op) in (1..).zip(ops) {
        harness.execute(0, op, "port=1");
        harness.finish_run(0, run, 0);
    }
    harness.step_at(0, Event::QuorumLost);
    harness
}

#[test]
fn promoted_instance_is_demoted_and_stopped_with_its_parameters() {
    let mut harness = isolated(&["db_start_0", "db_promote_0"]);
    assert_eq!(
        tear_down(&mut harness, "db_demote_0"),
        "run 3 db demote port=1"
    );
    assert_eq!(tear_down(&mut harness, "db_stop_0"), "");
    assert!(
        harness
            .finish_run(0, 3, 0)
            .ends_with("run 4 db stop port=1")
    );
    harness.finish_run(0, 4, 0);
    assert_eq!(tear_down(&mut harness, "db_stop_0"), "");
}

#[test]
fn nothing_runs_twice_or_needlessly() {
    let mut harness = isolated(&["db_start_0"]);
    assert_eq!(tear_down(&mut harness, "db_demote_0"), "");
    harness.execute(0, "db_stop_0", "");
    assert_eq!(tear_down(&mut harness, "db_stop_0"), "");
    assert!(!harness.finish_run(0, 2, 1).contains("run"));
    assert_eq!(tear_down(&mut harness, "db_stop_0"), "");
}

#[test]
fn later_command_of_the_coordinator_gets_the_result() {
    let mut harness = isolated(&["db_start_0"]);
    assert_eq!(tear_down(&mut harness, "db_stop_0"), "run 2 db stop port=1");
    assert_eq!(harness.execute(0, "db_stop_0", ""), "");
    let running = harness.machine.resources.awake["db"]
        .running
        .as_ref()
        .unwrap();
    assert_eq!(running.op.command.key.action, harness.transition);
    assert!(!harness.finish_run(0, 2, 0).contains("run"));
}
