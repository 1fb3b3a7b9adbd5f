//! Probes of resources that an earlier daemon left running.

use super::*;

fn restarted() -> Harness {
    let mut harness = Harness::new();
    let params = [("port", "1"), ("depth", "0")].map(|(a, b)| (a.into(), b.into()));
    let agent = "ocf:heartbeat:Dummy".parse().unwrap();
    harness.machine.inherited = InheritedResources {
        running: [("db".into(), (agent, params.into()))].into(),
        operation_params: ["depth".into()].into(),
        ..InheritedResources::default()
    };
    harness
}

#[test]
fn probe_and_stop_use_the_parameters_in_effect() {
    let mut harness = restarted();
    let effects = harness.execute(0, "db_monitor_0", "port=2");
    assert_eq!(effects, "run 1 db monitor port=1");
    harness.finish_run(0, 1, 0);
    let effects = harness.execute(0, "db_stop_0", "port=2");
    assert_eq!(effects, "run 2 db stop port=1");
}

#[test]
fn resource_is_stopped_only_if_both_parameter_sets_say_so() {
    let mut harness = restarted();
    harness.execute(0, "db_monitor_0", "port=2");
    assert_eq!(harness.finish_run(0, 1, 7), "run 2 db monitor port=2");
    assert!(!harness.finish_run(0, 2, 7).contains("run"));
}

#[test]
fn parameters_of_an_operation_and_of_another_agent_are_not_inherited() {
    let effects = restarted().execute(0, "db_monitor_0", "port=1 depth=10");
    assert_eq!(effects, "run 1 db monitor port=1 depth=10");
    let effects = restarted().execute(0, "db_monitor_0", "agent=ocf:x:Y port=2");
    assert_eq!(effects, "run 1 db monitor port=2");
}

#[test]
fn previous_agent_is_asked_if_the_new_one_finds_nothing() {
    for (rc, is_asked) in [(7, true), (5, true), (0, false)] {
        let mut harness = restarted();
        harness.execute(0, "db_monitor_0", "agent=ocf:x:Y port=2");
        assert_eq!(
            harness
                .finish_run(0, 1, rc)
                .contains("run 2 db monitor port=1"),
            is_asked
        );
    }
}

#[test]
fn rejection_by_the_previous_agent_does_not_count() {
    let mut harness = restarted();
    harness.execute(0, "db_monitor_0", "agent=ocf:x:Y port=2");
    harness.finish_run(0, 1, 7);
    assert_eq!(harness.finish_run(0, 2, 6), "run 3 db monitor port=2");
}
