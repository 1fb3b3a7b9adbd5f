//! Tests of when the guard intervenes and what it stops.

use super::*;
use crate::terms::AgentName;

fn lease(until: u64) -> GuardMessage {
    GuardMessage::Lease(Lease {
        until,
        stop_by: if until == 0 { 0 } else { until + 500 },
        keep: false,
        heard: 0,
    })
}

fn may_run(rsc: &str) -> GuardMessage {
    GuardMessage::MayRun(StopCall {
        rsc: rsc.into(),
        agent: AgentName::new("ocf", Some("systole"), "IPaddr2"),
        params: vec![("ip".into(), "192.0.2.1".into())],
        timeout_ms: 20_000,
    })
}

fn names(state: &GuardState) -> Vec<String> {
    let stops = state.stop_calls();
    stops.iter().map(|stop| stop.rsc.to_string()).collect()
}

#[test]
fn acts_when_the_lease_of_a_frozen_daemon_expires() {
    let mut state = GuardState::default();
    state.handle_message(Mono(1_000), lease(2_000));
    state.handle_message(Mono(1_001), may_run("vip"));
    assert_eq!(state.decide(Mono(1_900)), GuardDecision::Wait(Mono(2_000)));
    assert_eq!(state.decide(Mono(2_000)), GuardDecision::Act);
    assert_eq!(names(&state), ["vip"]);
}

/// rules/safety S12: once the lease has expired, only a node with no running resources avoids the
/// reset.
#[test]
fn keepalives_pause_from_lease_expiry_until_everything_is_stopped() {
    let mut state = GuardState::default();
    assert!(state.may_feed(Mono(500)), "nothing runs yet");
    state.handle_message(Mono(1_000), lease(2_000));
    state.handle_message(Mono(1_001), may_run("vip"));
    assert!(state.may_feed(Mono(1_999)));
    assert!(!state.may_feed(Mono(2_000)));
    state.handle_message(Mono(2_050), lease(2_000));
    assert!(
        !state.may_feed(Mono(2_050)),
        "a responsive daemon that is still stopping resources is not enough"
    );
    state.handle_message(Mono(2_300), GuardMessage::Gone("vip".into()));
    assert!(state.may_feed(Mono(2_300)));
    state.handle_message(Mono(2_400), may_run("vip"));
    assert!(!state.may_feed(Mono(2_400)));
    let keep = Lease {
        until: 2_000,
        stop_by: 2_500,
        keep: true,
        heard: 0,
    };
    state.handle_message(Mono(2_500), GuardMessage::Lease(keep));
    assert!(state.may_feed(Mono(2_500)));
}

#[test]
fn responsive_daemon_has_until_the_stop_deadline() {
    let mut state = GuardState::default();
    state.handle_message(Mono(1_000), lease(2_000));
    state.handle_message(Mono(1_000), may_run("vip"));
    state.handle_message(Mono(2_050), lease(2_000));
    assert_eq!(state.decide(Mono(2_100)), GuardDecision::Wait(Mono(2_300)));
    state.handle_message(Mono(2_480), lease(2_000));
    assert_eq!(state.decide(Mono(2_500)), GuardDecision::Act);
}

#[test]
fn a_daemon_that_stopped_everything_is_left_alone() {
    let mut state = GuardState::default();
    state.handle_message(Mono(1_000), lease(2_000));
    state.handle_message(Mono(1_000), may_run("vip"));
    state.handle_message(Mono(2_100), GuardMessage::Gone("vip".into()));
    std::assert_matches!(state.decide(Mono(2_600)), GuardDecision::Wait(_));
    std::assert_matches!(state.decide(Mono(62_500)), GuardDecision::Leave);
}

#[test]
fn guard_stays_while_resources_run_without_a_lease_and_exits_when_idle() {
    let mut state = GuardState::default();
    let keep = |until| {
        GuardMessage::Lease(Lease {
            until,
            stop_by: until + 500,
            keep: true,
            heard: 0,
        })
    };
    state.handle_message(Mono(1_000), keep(2_000));
    state.handle_message(Mono(1_000), may_run("vip"));
    std::assert_matches!(state.decide(Mono(99_000)), GuardDecision::Wait(_));
    state.handle_message(Mono(99_000), GuardMessage::Gone("vip".into()));
    std::assert_matches!(state.decide(Mono(100_000)), GuardDecision::Wait(_));
    assert_eq!(state.decide(Mono(159_000)), GuardDecision::Leave);
}

/// The daemon sends the lease before it starts a resource. Even if the start came first, the guard
/// must not intervene immediately.
#[test]
fn start_before_the_first_lease_gets_the_silence_timeout() {
    let mut state = GuardState::default();
    state.handle_message(Mono(5_000), lease(0));
    state.handle_message(Mono(5_050), may_run("vip"));
    assert_eq!(state.decide(Mono(5_060)), GuardDecision::Wait(Mono(5_300)));
    assert_eq!(state.decide(Mono(5_300)), GuardDecision::Act);
}

#[test]
fn restarted_daemon_inherits_the_lease_and_resources() {
    let mut state = GuardState::default();
    state.handle_message(Mono(1_000), lease(2_000));
    state.handle_message(Mono(1_000), may_run("a"));
    state.handle_message(Mono(1_000), may_run("b"));
    state.handle_message(Mono(1_500), lease(0));
    assert_eq!(state.decide(Mono(1_700)), GuardDecision::Wait(Mono(2_000)));
    // The new daemon has probed one resource; the state of the other is unknown.
    state.handle_message(Mono(1_800), GuardMessage::Gone("a".into()));
    assert_eq!(names(&state), ["b"]);
}

fn step(
    rsc: &str,
    on_loss: LeaseExpiryAction,
    budget_ms: u64,
    short_lease_ms: Option<u64>,
) -> GuardMessage {
    let step = StopStep {
        undertaking: crate::coordinator::ownership::ExpiryCommitment {
            on_loss,
            budget_ms,
            short_lease_ms,
            is_gated: short_lease_ms == Some(250),
            backstop: crate::coordinator::ownership::Backstop::Kill,
            isolation: crate::coordinator::ownership::Isolation::Unknown,
        },
        after: Vec::new(),
        demote_ms: 20_000,
        stop_ms: 20_000,
        is_incoming: false,
        is_provisional: false,
    };
    GuardMessage::Step(rsc.into(), Some(step))
}

fn state_after(messages: impl IntoIterator<Item = GuardMessage>) -> GuardState {
    let mut state = GuardState::default();
    for message in [lease(6_000), GuardMessage::Renewed(6_000, 800)]
        .into_iter()
        .chain(messages)
    {
        state.handle_message(Mono(1_000), message);
    }
    state
}

#[test]
fn a_responsive_daemon_has_until_the_first_deadline_of_the_plan() {
    let mut state = state_after([
        step("db", LeaseExpiryAction::Stop, 2_200, None),
        may_run("db"),
    ]);
    state.handle_message(Mono(7_900), lease(6_000));
    assert_eq!(state.decide(Mono(7_999)), GuardDecision::Wait(Mono(8_000)));
    assert_eq!(state.decide(Mono(8_000)), GuardDecision::Act);
    assert_eq!(state.tasks(Mono(8_000))[0].kill_at, Some(Mono(8_000)));
}

#[test]
fn restarted_daemon_with_an_outdated_cib_cannot_postpone_a_kill() {
    let kill_at = |is_provisional| {
        let GuardMessage::Step(rsc, Some(mut long)) =
            step("a", LeaseExpiryAction::Stop, 20_200, None)
        else {
            unreachable!()
        };
        long.is_provisional = is_provisional;
        let state = state_after([
            may_run("a"),
            step("a", LeaseExpiryAction::Stop, 2_200, None),
            GuardMessage::Step(rsc, Some(long)),
        ]);
        state.tasks(Mono(6_000))[0].kill_at
    };
    assert_eq!(kill_at(true), Some(Mono(8_000)));
    assert_eq!(kill_at(false), Some(Mono(26_000)));
}

#[test]
fn kept_and_demoted_resources_neither_wake_the_guard_nor_starve_the_watchdog() {
    let mut state = state_after([
        step("unmanaged", LeaseExpiryAction::Keep, 0, None),
        step("db", LeaseExpiryAction::Demote, 2_200, None),
        may_run("unmanaged"),
        may_run("db"),
    ]);
    assert!(
        matches!(state.decide(Mono(99_000)), GuardDecision::Wait(_))
            && state.may_feed(Mono(99_000))
    );
    state.handle_message(Mono(1_000), GuardMessage::Promoted("db".into(), true));
    assert!(state.decide(Mono(6_000)) == GuardDecision::Act && !state.may_feed(Mono(6_000)));
    let tasks = state.tasks(Mono(6_000));
    assert_eq!(
        (tasks.len(), tasks[0].demote_ms, tasks[0].stops),
        (1, Some(20_000), false)
    );
}

#[test]
fn an_address_is_removed_once_when_its_short_lease_lapses_and_services_stay() {
    let mut state = state_after([
        step("vip", LeaseExpiryAction::Stop, 350, Some(1_100)),
        may_run("vip"),
        may_run("db"),
    ]);
    assert_eq!(state.decide(Mono(2_000)), GuardDecision::Wait(Mono(2_050)));
    assert_eq!(state.decide(Mono(2_050)), GuardDecision::RemoveAddresses);
    assert_eq!(state.take_address_tasks().len(), 1);
    assert_eq!(state.decide(Mono(2_050)), GuardDecision::Wait(Mono(6_000)));
}

#[test]
fn late_renewal_opens_the_gate_if_its_proof_covers_the_whole_gap() {
    for (from, to, opens) in [(800, 3_000, true), (801, 3_000, false), (0, 2_999, false)] {
        let gated = step("vip", LeaseExpiryAction::Stop, 350, Some(250));
        let mut state = state_after([gated, may_run("vip")]);
        state.may_suspend = true;
        assert_eq!(state.decide(Mono(2_900)), GuardDecision::Wait(Mono(5_500)));
        state.handle_message(Mono(3_000), GuardMessage::Renewed(9_000, 3_000));
        state.handle_message(Mono(3_000), GuardMessage::Unrefused(from, to));
        assert_eq!(
            state.gate_target().expect("a gate").open_until > Mono(3_000),
            opens
        );
        assert_eq!(
            state.decide(Mono(3_500)) == GuardDecision::RemoveAddresses,
            !opens
        );
    }
}

#[test]
fn configuration_change_lifts_the_gate_only_after_the_suspension() {
    let keep = || {
        GuardMessage::Lease(Lease {
            until: 9_000,
            stop_by: 9_500,
            keep: true,
            heard: 3_000,
        })
    };
    for change in [GuardMessage::Step("vip".into(), None), keep()] {
        let gated = step("vip", LeaseExpiryAction::Stop, 350, Some(250));
        let mut state = state_after([gated, may_run("vip")]);
        state.may_suspend = true;
        let closed = state.gate_target();
        state.handle_message(Mono(3_000), change.clone());
        state.handle_message(Mono(3_000), GuardMessage::Renewed(9_000, 3_000));
        assert_eq!(state.gate_target(), closed, "{change:?}");
        state.handle_message(Mono(3_001), GuardMessage::Unrefused(0, 3_000));
        // The daemon repeats its lease, but not its plan.
        if change == keep() {
            state.handle_message(Mono(3_100), keep());
        }
        assert!(state.gate_target().is_none_or(|it| it.resources.is_empty()));
    }
}

#[test]
fn late_renewal_without_proof_opens_the_gate_only_after_the_address_is_gone() {
    let renewed_at = |now| {
        let gated = step("vip", LeaseExpiryAction::Stop, 350, Some(250));
        let mut state = state_after([gated, may_run("vip")]);
        state.handle_message(Mono(now), GuardMessage::Renewed(7_000, now));
        state
    };
    let open_until = |state: &GuardState| state.gate_target().expect("a gate").open_until;
    assert_eq!(open_until(&renewed_at(1_049)), Mono(1_299));

    let mut state = renewed_at(1_050);
    assert_eq!(open_until(&state), Mono(1_050));
    state.handle_message(Mono(1_060), GuardMessage::Gone("vip".into()));
    state.handle_message(Mono(1_070), may_run("vip"));
    assert_eq!(open_until(&state), Mono(1_300));

    // The daemon has not seen the lapse, so the guard removes the address.
    let mut state = renewed_at(1_050);
    assert_eq!(state.decide(Mono(1_200)), GuardDecision::RemoveAddresses);
    assert_eq!(state.take_address_tasks().len(), 1);
    assert_eq!(open_until(&state), Mono(1_050), "the removal may fail");
    assert_ne!(state.decide(Mono(1_210)), GuardDecision::RemoveAddresses);
    state.handle_message(Mono(1_220), GuardMessage::Renewed(7_000, 1_220));
    assert_eq!(state.decide(Mono(1_220)), GuardDecision::RemoveAddresses);
    state.on_addresses_removed();
    assert_eq!(open_until(&state), Mono(1_470));
}

#[test]
fn gate_does_not_cover_an_address_that_keeps_running_without_a_lease() {
    let mut state = state_after([
        step("vip", LeaseExpiryAction::Stop, 350, Some(1_100)),
        step("unmanaged", LeaseExpiryAction::Keep, 0, None),
        may_run("vip"),
        may_run("unmanaged"),
    ]);
    let covered = |state: &GuardState| state.gate_target().expect("a gate").resources.len();
    assert_eq!(covered(&state), 1);
    let keep = Lease {
        keep: true,
        ..state.current_lease()
    };
    state.handle_message(Mono(1_000), GuardMessage::Lease(keep));
    assert_eq!(covered(&state), 0);
}

#[test]
fn a_new_guard_meets_the_deadlines_of_one_that_was_killed() {
    use crate::guard::Journal;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut first = GuardState::default();
    let mut journal = Journal::open(dir.path(), &mut first, Mono(1_000)).expect("writable");
    let churn = (0..600).flat_map(|_| [may_run("web"), GuardMessage::Gone("web".into())]);
    for message in [
        lease(6_000),
        step("db", LeaseExpiryAction::Stop, 2_200, None),
        may_run("db"),
    ]
    .into_iter()
    .chain(churn)
    {
        first.handle_message(Mono(1_000), message.clone());
        journal.record(&message, &first);
    }
    let mut second = GuardState::new(Mono(3_000));
    let mut journal = Journal::open(dir.path(), &mut second, Mono(3_000)).expect("writable");
    // A daemon that has no lease of its own does not know the deadline.
    second.handle_message(Mono(5_990), lease(0));
    assert_eq!(second.decide(Mono(5_999)), GuardDecision::Wait(Mono(6_000)));
    assert_eq!(second.decide(Mono(6_000)), GuardDecision::Act);
    assert_eq!(second.tasks(Mono(6_000)), first.tasks(Mono(6_000)));
    journal.remove();
    assert!(!Journal::exists(dir.path()));
}

#[test]
fn the_target_of_a_migration_starves_its_watchdog_though_nothing_runs() {
    let GuardMessage::Step(rsc, Some(settled)) = step("vm", LeaseExpiryAction::Stop, 20_000, None)
    else {
        unreachable!();
    };
    let incoming = StopStep {
        is_incoming: true,
        ..settled.clone()
    };
    let mut state = state_after([GuardMessage::Step(rsc.clone(), Some(incoming))]);
    assert!(state.may_feed(Mono(5_999)) && !state.may_feed(Mono(6_000)));
    state.handle_message(Mono(2_000), GuardMessage::Step(rsc, Some(settled)));
    assert!(state.may_feed(Mono(6_000)));
}

#[test]
fn restarted_guard_keeps_the_gate_closed_after_a_late_renewal() {
    let mut first = state_after([
        step("vip", LeaseExpiryAction::Stop, 350, Some(250)),
        may_run("vip"),
    ]);
    first.handle_message(Mono(1_100), GuardMessage::Renewed(7_000, 1_100));
    let dir = tempfile::tempdir().unwrap();
    let mut second = GuardState::default();
    for state in [&mut first, &mut second] {
        crate::guard::Journal::open(dir.path(), state, Mono(1_110)).unwrap();
    }
    second.handle_message(Mono(1_150), GuardMessage::Renewed(7_000, 1_150));
    assert_eq!(second.gate_target().unwrap().open_until, Mono(1_050));
}

#[test]
fn gate_follows_a_changed_step_of_a_running_address() {
    let short = |rsc| step(rsc, LeaseExpiryAction::Stop, 350, Some(250));
    let mut state = state_after([may_run("vip"), may_run("vip2"), short("vip"), short("vip2")]);
    let covered =
        |state: &GuardState| Vec::from_iter(state.gate_target().unwrap().resources.into_keys());
    assert_eq!(covered(&state), ["vip", "vip2"].map(RscId::from));
    state.handle_message(Mono(1_000), step("vip", LeaseExpiryAction::Keep, 0, None));
    assert_eq!(covered(&state), [RscId::from("vip2")]);
}

#[test]
fn configuration_change_does_not_cancel_the_removal_behind_a_damaged_gate() {
    let gated = step("vip", LeaseExpiryAction::Stop, 350, Some(250));
    let mut state = state_after([gated, may_run("vip")]);
    state.handle_message(Mono(3_000), GuardMessage::Step("vip".into(), None));
    assert_eq!(state.decide(Mono(3_000)), GuardDecision::RemoveAddresses);
    state.on_addresses_removed();
    state.handle_message(Mono(3_001), GuardMessage::Health);
    assert_eq!(state.gate_target(), None);
}

#[test]
fn stalled_daemon_keeps_its_operations_if_recovery_waits_for_a_device() {
    let stop = |rsc| step(rsc, LeaseExpiryAction::Stop, 120_200, None);
    let mut state = state_after([stop("db"), stop("web"), may_run("db")]);
    state.handle_hint(GuardHint::AwaitsDevice("db".into(), true));
    assert_eq!(state.decide(Mono(6_000)), GuardDecision::Act, "frozen");
    state.handle_message(Mono(5_900), lease(6_000));
    assert_eq!(state.decide(Mono(6_500)), GuardDecision::Wait(Mono(10_900)));
    state.handle_message(Mono(6_500), lease(6_000));
    assert_eq!(state.decide(Mono(9_000)), GuardDecision::Wait(Mono(66_000)));
    let tasks = state.tasks(Mono(66_000));
    assert_eq!(tasks[0].kill_at, Some(Mono(126_000)), "time to stop");
    state.handle_message(Mono(6_500), may_run("web"));
    assert_eq!(state.decide(Mono(9_000)), GuardDecision::Act);
    state.handle_message(Mono(6_500), GuardMessage::Gone("web".into()));
    state.forget_hints();
    assert_eq!(state.decide(Mono(9_000)), GuardDecision::Act);
}

/// Returns a guard whose lease ends at 6 s, and on whose gate the cluster relies for `a`.
fn isolating_state() -> GuardState {
    let mut isolated = step("a", LeaseExpiryAction::Stop, 90_000, None);
    if let GuardMessage::Step(_, Some(it)) = &mut isolated {
        it.undertaking.isolation = crate::coordinator::ownership::Isolation::After(20);
    }
    let footprint = GuardMessage::Footprint("a".into(), Some([Endpoint::Cgroup(7)].into()));
    state_after([isolated, may_run("a"), footprint])
}

#[test]
fn service_that_was_cut_off_stays_so_until_it_is_gone() {
    let open_until = |state: &GuardState| state.isolation_target().map(|it| it.open_until.0);
    let mut state = isolating_state();
    state.handle_message(Mono(5_900), GuardMessage::Renewed(7_000, 1_800));
    assert_eq!(open_until(&state), Some(7_000));
    state.handle_message(Mono(9_000), GuardMessage::Renewed(14_000, 8_800));
    state.handle_message(Mono(9_000), GuardMessage::Unrefused(8_000, 8_800));
    state.handle_message(Mono(9_000), step("a", LeaseExpiryAction::Keep, 0, None));
    let mut successor = GuardState::default();
    for message in state.to_messages() {
        successor.handle_message(Mono(0), message);
    }
    for state in [&state, &successor] {
        assert_eq!(open_until(state), Some(0));
        assert_eq!(
            state.isolation_report(Mono(9_500), None).cut_off,
            ["a".into()].into()
        );
    }
    state.handle_message(Mono(9_600), GuardMessage::Gone("a".into()));
    assert_eq!(open_until(&state), None);
}

#[test]
fn gate_opens_again_if_nothing_can_have_been_released() {
    let mut state = isolating_state();
    state.handle_message(Mono(9_000), GuardMessage::Renewed(14_000, 8_800));
    state.handle_message(Mono(9_000), GuardMessage::Unrefused(500, 8_800));
    assert_eq!(state.isolation_target().unwrap().open_until, Mono(14_000));
}

#[test]
fn withdrawn_footprint_is_covered_until_the_record_has_changed() {
    let covered = |state: &GuardState| state.isolation_target().unwrap().resources.len();
    let mut state = isolating_state();
    state.handle_message(Mono(1_000), GuardMessage::Footprint("a".into(), None));
    assert_eq!(covered(&state), 1);
    state.handle_message(
        Mono(1_000),
        step("a", LeaseExpiryAction::Stop, 90_000, None),
    );
    assert_eq!(covered(&state), 0);
}
