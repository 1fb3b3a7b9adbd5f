//! Probes after a daemon restart in the middle of an operation.

use super::*;

fn running(task: &str) -> Harness {
    let mut harness = Harness::new();
    harness.execute(0, &format!("a_{task}_0"), "");
    harness
}

fn restart(previous: &Harness) -> Harness {
    let mut harness = Harness::new();
    harness.machine.inherit_journal(&previous.machine);
    harness
}

#[track_caller]
fn assert_probe(harness: &mut Harness, ms: u64, agent_rc: i32, reported_rc: i32) {
    harness.execute(ms, "a_monitor_0", "");
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    harness.step_at(ms, Event::Metadata(agent, None));
    let report = harness.finish_run(ms, harness.machine.next_run - 1, agent_rc);
    assert!(report.contains(&format!(" 0:{reported_rc} ")), "{report}");
}

#[test]
fn probe_fails_until_the_operation_takes_effect() {
    for (task, reported) in [
        ("start", [0, 7, 8]),
        ("stop", [1, 7, 9]),
        ("promote", [1, 7, 8]),
        ("demote", [0, 7, 9]),
    ] {
        for (rc, reported) in [0, 7, 8].into_iter().zip(reported) {
            assert_probe(&mut restart(&running(task)), 19_999, rc, reported);
            let late = if task == "promote" { reported } else { rc };
            assert_probe(&mut restart(&running(task)), 20_000, rc, late);
        }
    }
}

#[test]
fn finished_operation_does_not_affect_a_probe() {
    let mut harness = running("stop");
    harness.finish_run(1, 1, 0);
    assert_probe(&mut restart(&harness), 2, 0, 0);
}

#[test]
fn interrupted_stop_is_remembered_until_the_resource_has_stopped() {
    let mut second = restart(&running("stop"));
    assert_probe(&mut second, 1, 0, 1);
    let mut third = restart(&second);
    assert_probe(&mut third, 2, 0, 1);
    assert_probe(&mut third, 3, 7, 7);
    assert_probe(&mut third, 4, 0, 0);

    second.execute(2, "a_stop_0", "");
    second.finish_run(3, 2, 0);
    assert_probe(&mut second, 4, 0, 0);
}

#[test]
fn failed_activation_is_remembered_until_its_recovery() {
    let mut harness = running("start");
    harness.finish_run(1, 1, 1);
    assert!(
        restart(&harness)
            .machine
            .journal
            .has_interrupted_start(&"a".into())
    );

    let mut harness = running("promote");
    harness.finish_run(1, 1, 1);
    for (run, op) in [(2, "a_notify_0"), (3, "a_demote_0")] {
        assert_probe(&mut restart(&harness), run, 0, 1);
        harness.execute(run, op, "");
        assert_probe(&mut restart(&harness), run, 0, 1);
        harness.finish_run(run, run, 0);
    }
    assert_probe(&mut restart(&harness), 4, 0, 0);
}
