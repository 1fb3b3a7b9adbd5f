//! Addresses behind a closed gate.

use super::*;

const ADDRESS: &str = "agent=ocf:systole:IPaddr2 ip=2001:DB8:0::1";

/// Returns an executor whose monitored address was suspended at 1 s.
fn suspended() -> Harness {
    let mut harness = Harness::new();
    for (run, op) in [(1, "vip_start_0"), (2, "vip_monitor_60000")] {
        harness.execute(0, op, ADDRESS);
        harness.finish_run(0, run, 0);
    }
    for ms in [1_000, 1_300] {
        harness.step_at(ms, Event::Suspend(vec!["vip".into()]));
    }
    harness
}

#[test]
fn resumed_address_is_monitored_at_once() {
    let effects = suspended().step_at(1_400, Event::Resume);
    assert!(effects.starts_with("run 3 vip monitor"), "{effects}");
}

#[test]
fn only_the_notifier_learns_of_a_lasting_suspension() {
    for (ms, agent, expected) in [
        (1_400, "agent=ocf:systole:notify", None),
        (1_500, "agent=ocf:systole:notify", Some("2001:db8::1")),
        (1_500, "agent=ocf:systole:Dummy", None),
    ] {
        let (mut harness, mut effects) = (suspended(), Vec::new());
        let command = harness.command(1, "n_monitor_1000", agent);
        let now = Now {
            mono: Mono(ms),
            wall_s: 0,
        };
        harness.machine.step(now, command, &mut effects);
        let Some(Effect::Run(_, call)) = effects.last() else {
            panic!("{effects:?}")
        };
        let found = call.params.iter().find(|it| it.0.contains("suspended"));
        assert_eq!(found.map(|it| it.1.as_str()), expected);
    }
}
