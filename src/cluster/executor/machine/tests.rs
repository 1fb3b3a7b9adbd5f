//! Executor tests: each feeds in events and compares the effects as text.

use super::*;
use crate::executor::Parameter;
use crate::terms::NodeName;

mod coordinators;
mod cut_off;
mod inherited;
mod interrupted;
mod known_results;
mod monitors;
mod queued;
mod random;
mod suspension;
mod teardown;

struct Harness {
    machine: Machine,
    transition: i64,
    metadata: bool,
    guard: bool,
}

impl Harness {
    fn new() -> Self {
        Self {
            machine: Machine::new(2, 1),
            transition: 0,
            metadata: false,
            guard: false,
        }
    }

    fn step_at(&mut self, ms: u64, event: Event) -> String {
        let mut effects = Vec::new();
        let now = Now {
            mono: Mono(ms),
            wall_s: 1000 + (ms / 1000) as i64,
        };
        self.machine.step(now, event, &mut effects);
        let shown = effects.iter().filter_map(|effect| self.show(effect));
        shown.collect::<Vec<_>>().join("; ")
    }

    fn show(&self, effect: &Effect) -> Option<String> {
        Some(match effect {
            Effect::Run(run, call) => {
                let plain = call
                    .params
                    .iter()
                    .filter(|(name, _)| !name.starts_with("CRM_meta"));
                let plain: String = plain.map(|(n, v)| format!(" {n}={v}")).collect();
                format!("run {} {} {}{plain}", run.0, call.rsc, call.task)
            }
            Effect::Device(run, task) => {
                let suffix = if task.recurring { " again" } else { "" };
                format!(
                    "device {} {} {}{suffix} {}",
                    run.0, task.device, task.task, task.timeout_ms
                )
            }
            Effect::Link(run, command) => format!("link {} {}", run.0, command.op),
            Effect::Kill(run) => format!("kill {}", run.0),
            Effect::KillGroup(rsc) => format!("kill group {rsc}"),
            Effect::MayRun(_) | Effect::Stopped(_) if !self.guard => return None,
            Effect::MayRun(stop) => format!("may run {} until {}", stop.rsc, stop.task),
            Effect::Stopped(rsc) => format!("gone {rsc}"),
            Effect::ReadMetadata(_) if !self.metadata => return None,
            Effect::ReadMetadata(agent) => format!("read {agent}"),
            Effect::Refused(op, reason) => format!("refused {op}: {reason}"),
            Effect::Report(report) => match &**report {
                Report::Pending(x) => format!("pending {} #{}", x.op, x.ticket),
                Report::Result(x) => show_result("result", x),
                Report::NotDone { key, why: reason } => {
                    format!("not done {}: {reason}", key.action)
                }
                Report::Cancelled {
                    op, call_id, by, ..
                } => {
                    let call = call_id.map(|id| format!(" #{id}")).unwrap_or_default();
                    let by = by
                        .as_ref()
                        .map(|key| format!(" by {}", key.action))
                        .unwrap_or_default();
                    format!("cancelled {op}{call}{by}")
                }
                Report::Withdrawn { op, key } => format!("withdrawn {op} {}", key.action),
                Report::Forgotten { rsc, .. } => format!("forgotten {rsc}"),
                Report::Known(all) => {
                    let all: Vec<String> = all.iter().map(|x| show_result("", x)).collect();
                    format!("known:{}", all.join(","))
                }
            },
        })
    }

    fn command(&mut self, term: u64, op: &str, params: &str) -> Event {
        let op: OpKey = op.parse().expect("an operation key");
        self.transition += 1;
        let mut all: Vec<(String, String)> = vec![("CRM_meta_timeout".into(), "20000".into())];
        for pair in params.split_whitespace() {
            let (name, value) = pair.split_once('=').expect("name=value");
            all.push((name.into(), value.into()));
        }
        let target_rc = all.iter().find(|(n, _)| n == "CRM_meta_op_target_rc");
        let target_rc = target_rc.map_or(0, |(_, v)| v.parse().expect("a number"));
        let agent = all
            .iter()
            .find(|(n, _)| n == "agent")
            .map(|(_, v)| v.clone());
        all.retain(|(n, _)| n != "agent");
        Event::Command(Box::new(Command::Execute(OperationCommand {
            term: Term(term),
            key: TransitionKey {
                action: self.transition,
                transition: 1,
                target_rc,
                uuid: "u".into(),
            },
            op,
            agent: agent
                .unwrap_or("ocf:heartbeat:Dummy".into())
                .parse()
                .expect("an agent"),
            node: NodeName::from("h1"),
            feature_set: "3.20".into(),
            params: all,
            pending: PendingWriteMode::Written,
            shutdown_lock: None,
            queue_limit: None,
        })))
    }

    /// Returns a command that requires a pending entry.
    fn command_with_pending_entry(&mut self, term: u64, op: &str) -> Event {
        let mut event = self.command(term, op, "");
        if let Event::Command(command) = &mut event
            && let Command::Execute(event) = &mut **command
        {
            event.pending = PendingWriteMode::Report;
        }
        event
    }

    fn execute(&mut self, ms: u64, op: &str, params: &str) -> String {
        let command = self.command(1, op, params);
        self.step_at(ms, command)
    }

    fn finish_run(&mut self, ms: u64, run: u64, rc: i32) -> String {
        self.step_at(ms, Event::Ended(RunId(run), Outcome::done(rc)))
    }

    fn cancel(&mut self, ms: u64, op: &str) -> String {
        let key = TransitionKey {
            action: 99,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        };
        let op = op.parse().expect("an operation key");
        self.step_at(
            ms,
            Event::Command(Box::new(Command::Cancel {
                term: Term(1),
                op,
                key,
            })),
        )
    }
}

fn show_result(prefix: &str, x: &Execution) -> String {
    let reason = if x.exit_reason.is_empty() {
        String::new()
    } else {
        format!(" '{}'", x.exit_reason)
    };
    let changed = x.last_rc_change_s.unwrap_or(0);
    format!(
        "{prefix} {} #{} {}:{} @{changed}{reason}",
        x.op,
        x.call_id,
        x.status.code(),
        x.rc
    )
}

// rules/cluster §14.1
#[test]
fn operations_are_serial_per_resource_and_parallel_across_resources() {
    let mut harness = Harness::new();
    assert_eq!(harness.execute(0, "a_start_0", ""), "run 1 a start");
    assert_eq!(harness.execute(1, "a_promote_0", ""), "");
    assert_eq!(harness.execute(2, "b_start_0", ""), "run 2 b start");
    assert_eq!(
        harness.execute(3, "c_start_0", ""),
        "",
        "the concurrency limit is two"
    );
    assert_eq!(
        harness.execute(3, "d_stop_0", ""),
        "run 3 d stop",
        "stops are exempt from the limit"
    );
    assert_eq!(harness.finish_run(40, 1, 0), "");
    harness.step_at(
        41,
        Event::Metadata("ocf:heartbeat:Dummy".parse().expect("agent"), None),
    );
    assert_eq!(
        harness.finish_run(50, 3, 0),
        "result d_stop_0 #5 0:0 @1000; run 4 a promote"
    );
    assert_eq!(
        harness.finish_run(60, 2, 0),
        "result b_start_0 #3 0:0 @1000; run 5 c start"
    );
}

#[test]
fn recurring_reports_first_and_changed_results_and_ends_on_stop() {
    let mut harness = Harness::new();
    assert_eq!(
        harness.execute(0, "a_monitor_10000", "p=1"),
        "run 1 a monitor p=1"
    );
    assert_eq!(
        harness.finish_run(100, 1, 0),
        "result a_monitor_10000 #1 0:0 @1000"
    );
    assert_eq!(
        harness.machine.next_wake(),
        Some(Mono(10_100)),
        "the interval counts from the end of the run"
    );
    assert_eq!(harness.step_at(10_100, Event::Tick), "run 2 a monitor p=1");
    assert_eq!(
        harness.finish_run(10_200, 2, 0),
        "",
        "an unchanged result is not reported"
    );
    assert_eq!(harness.step_at(20_200, Event::Tick), "run 3 a monitor p=1");
    assert_eq!(
        harness.finish_run(20_300, 3, 7),
        "result a_monitor_10000 #1 0:7 @1020"
    );
    assert_eq!(harness.step_at(30_300, Event::Tick), "run 4 a monitor p=1");
    assert_eq!(
        harness.execute(30_400, "a_stop_0", ""),
        "kill 4; cancelled a_monitor_10000 #1",
        "a running monitor does not hold up the stop"
    );
    let killed = Outcome {
        killed: true,
        ..Outcome::done(0)
    };
    assert_eq!(
        harness.step_at(30_401, Event::Ended(RunId(4), killed)),
        "run 5 a stop p=1"
    );
    assert_eq!(
        harness.finish_run(30_500, 5, 0),
        "result a_stop_0 #2 0:0 @1030"
    );
    assert_eq!(harness.machine.next_wake(), None);
}

#[test]
fn duplicate_recurring_operation_is_merged() {
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_10000", "");
    assert_eq!(
        harness.finish_run(100, 1, 0),
        "result a_monitor_10000 #1 0:0 @1000"
    );
    assert_eq!(
        harness.execute(200, "a_monitor_10000", ""),
        "run 2 a monitor",
        "a merge runs a waiting monitor immediately"
    );
    assert_eq!(
        harness.finish_run(300, 2, 0),
        "result a_monitor_10000 #2 0:0 @1000"
    );
}

#[test]
fn merged_command_updates_parameters() {
    // If the monitor were recorded with the digest of the old parameters, the policy engine would
    // reschedule it forever.
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_10000", "p=1");
    harness.finish_run(100, 1, 0);
    assert_eq!(
        harness.execute(200, "a_monitor_10000", "p=2"),
        "run 2 a monitor p=2"
    );
}

#[test]
fn cancels_waiting_running_and_unknown_operations() {
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_10000", "");
    harness.finish_run(100, 1, 0);
    assert_eq!(
        harness.cancel(200, "a_monitor_10000"),
        "cancelled a_monitor_10000 #1 by 99"
    );
    assert_eq!(harness.machine.next_wake(), None);
    assert_eq!(
        harness.cancel(300, "a_monitor_10000"),
        "cancelled a_monitor_10000 by 99"
    );
    harness.execute(400, "a_monitor_5000", "");
    assert_eq!(
        harness.cancel(500, "a_monitor_5000"),
        "kill 2; cancelled a_monitor_5000 by 99"
    );
    let killed = Outcome {
        killed: true,
        ..Outcome::done(0)
    };
    assert_eq!(harness.step_at(600, Event::Ended(RunId(2), killed)), "");
}

#[test]
fn cancel_without_recorded_success_removes_any_entry_with_its_id() {
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_5000", "");
    harness.finish_run(100, 1, 1);
    assert_eq!(
        harness.cancel(200, "a_monitor_5000"),
        "cancelled a_monitor_5000 by 99",
        "a failure is recorded under another id, so an earlier command's entry must be removed"
    );
}

#[test]
fn stop_uses_start_parameters() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "ip=1.1.1.1");
    harness.finish_run(1, 1, 0);
    assert_eq!(
        harness.execute(2, "a_stop_0", "ip=2.2.2.2"),
        "run 2 a stop ip=1.1.1.1"
    );
}

#[test]
fn stop_does_not_use_the_parameters_of_a_recurring_monitor() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "ip=1.1.1.1");
    harness.finish_run(1, 1, 0);
    harness.execute(2, "a_monitor_10000", "ip=2.2.2.2 OCF_CHECK_LEVEL=10");
    harness.finish_run(3, 2, 0);
    let stop = harness.execute(4, "a_stop_0", "ip=2.2.2.2");
    assert!(stop.ends_with("run 3 a stop ip=1.1.1.1"), "{stop}");
}

#[test]
fn only_failures_record_an_exit_reason() {
    let mut harness = Harness::new();
    harness.execute(0, "a_stop_0", "");
    let failed = Outcome {
        reason: Some("will not".into()),
        ..Outcome::done(1)
    };
    assert_eq!(
        harness.step_at(1, Event::Ended(RunId(1), failed)),
        "result a_stop_0 #1 0:1 @1000 'will not'"
    );
    harness.execute(2, "b_stop_0", "");
    let chatty = Outcome {
        reason: Some("fine".into()),
        ..Outcome::done(0)
    };
    assert_eq!(
        harness.step_at(3, Event::Ended(RunId(2), chatty)),
        "result b_stop_0 #2 0:0 @1000"
    );
    harness.execute(4, "c_monitor_1000", "");
    let degraded = Outcome {
        reason: Some("token expired".into()),
        ..Outcome::done(190)
    };
    let shown = harness.step_at(5, Event::Ended(RunId(3), degraded));
    assert!(shown.ends_with("'token expired'"), "{shown}");
}

// rules/cluster §13.2
#[test]
fn start_delay_holds_the_queue_and_a_long_one_is_confirmed_at_once() {
    let mut harness = Harness::new();
    assert_eq!(
        harness.execute(0, "a_stop_0", "CRM_meta_start_delay=500"),
        ""
    );
    assert_eq!(harness.execute(1, "a_meta-data_0", ""), "");
    assert_eq!(harness.machine.next_wake(), Some(Mono(500)));
    assert_eq!(harness.step_at(500, Event::Tick), "run 1 a stop");
    assert_eq!(
        harness.execute(600, "b_monitor_1000", "CRM_meta_start_delay=600000"),
        "result b_monitor_1000 #3 0:0 @1000"
    );
    assert_eq!(harness.machine.next_wake(), Some(Mono(600_600)));
}

#[test]
fn operation_waiting_for_a_slot_wakes_only_when_a_slow_monitor_gives_one_up() {
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_0", "");
    harness.execute(0, "b_monitor_0", "");
    assert_eq!(
        harness.execute(0, "c_monitor_0", "CRM_meta_start_delay=500"),
        ""
    );
    assert_eq!(
        harness.step_at(500, Event::Tick),
        "",
        "the delay has elapsed, but the concurrency limit is reached"
    );
    assert_eq!(harness.machine.next_wake(), Some(Mono(5_000)));
}

#[test]
fn nothing_is_started_without_a_lease() {
    let mut harness = Harness::new();
    harness.step_at(0, Event::Lease(Mono(100)));
    assert_eq!(harness.execute(99, "a_start_0", ""), "run 1 a start");
    assert_eq!(
        harness.execute(100, "b_start_0", ""),
        "",
        "the lease has expired"
    );
    harness.step_at(
        100,
        Event::Metadata("ocf:heartbeat:Dummy".parse().expect("agent"), None),
    );
    assert_eq!(
        harness.step_at(150, Event::Lease(Mono(200))),
        "run 2 b start"
    );
    harness.finish_run(160, 1, 0);
    assert_eq!(
        harness.execute(210, "a_stop_0", ""),
        "run 3 a stop",
        "a stop needs no lease"
    );
    harness.execute(220, "c_start_0", "");
    let effects = harness.step_at(230, Event::QuorumLost);
    assert!(
        effects.contains("c_start_0"),
        "the queued start is reported as rejected: {effects}"
    );
    assert_eq!(
        harness.step_at(240, Event::Lease(Mono(400))),
        "",
        "the queued start was dropped"
    );
}

// rules/cluster §13.3
#[test]
fn result_waits_for_first_metadata_read() {
    let mut harness = Harness::new();
    harness.metadata = true;
    assert_eq!(
        harness.execute(0, "a_start_0", "p=1"),
        "read ocf:heartbeat:Dummy; run 1 a start p=1"
    );
    assert_eq!(harness.finish_run(1, 1, 0), "");
    let metadata = Metadata {
        parameters: vec![Parameter::named("p"), Parameter::named("passwd")],
        actions: vec!["start".into(), "reload-agent".into()],
    };
    let agent: AgentName = "ocf:heartbeat:Dummy".parse().expect("agent");
    let now = Now {
        mono: Mono(2),
        wall_s: 1000,
    };
    let mut effects = Vec::new();
    let event = Event::Metadata(agent, Some(Arc::new(metadata)));
    harness.machine.step(now, event, &mut effects);
    let [Effect::Report(report)] = effects.as_slice() else {
        panic!("{effects:?}")
    };
    let Report::Result(execution) = &**report else {
        panic!("{report:?}")
    };
    let digest = crate::xml::digest::operation([("p", "1")]);
    assert_eq!(execution.digests.all, digest);
    assert_eq!(
        execution.digests.restart,
        Some((" p passwd ".into(), digest.clone()))
    );
    assert_eq!(execution.digests.secure, Some((" passwd ".into(), digest)));
    assert_eq!(
        harness.execute(3, "a_stop_0", ""),
        "run 2 a stop p=1",
        "a stop reads no metadata"
    );
}

#[test]
fn leaving_rejects_starts_and_kill_all_kills_agents() {
    let mut harness = Harness::new();
    harness.execute(0, "a_stop_0", "");
    harness.step_at(1, Event::Leaving);
    assert_eq!(
        harness.execute(2, "b_start_0", ""),
        "refused b_start_0: this node is leaving the cluster and rejects new starts; \
         not done 2: b_start_0: this node is leaving the cluster and rejects new starts"
    );
    assert_eq!(harness.step_at(3, Event::KillAll), "kill 1; kill group a");
}

#[test]
fn kill_all_still_stops_addresses() {
    let mut harness = Harness::new();
    harness.execute(0, "vip_start_0", "agent=ocf:heartbeat:IPaddr2 ip=10.0.0.1");
    harness.step_at(
        0,
        Event::Metadata("ocf:heartbeat:IPaddr2".parse().expect("agent"), None),
    );
    harness.finish_run(1, 1, 0);
    assert_eq!(
        harness.step_at(2, Event::KillAll),
        "kill group vip; run 2 vip stop ip=10.0.0.1"
    );
}

#[test]
fn guard_is_notified_before_start_runs() {
    let mut harness = Harness::new();
    harness.guard = true;
    assert_eq!(
        harness.execute(0, "db_start_0", "a=1"),
        "may run db until stop; run 1 db start a=1"
    );
    let output = harness.finish_run(10, 1, 1);
    assert!(
        !output.contains("gone"),
        "a failed start may have left the resource active"
    );
    harness.execute(20, "db_stop_0", "a=1");
    assert!(harness.finish_run(30, 2, 0).starts_with("gone db"));
}

#[test]
fn guard_is_notified_only_of_conclusive_probes() {
    let mut harness = Harness::new();
    harness.guard = true;
    harness.execute(0, "a_monitor_0", "");
    assert!(harness.finish_run(10, 1, 7).starts_with("gone a"));
    harness.execute(20, "b_monitor_0", "");
    assert!(
        harness
            .finish_run(30, 2, 0)
            .starts_with("may run b until stop")
    );
    harness.execute(40, "c_monitor_0", "");
    let unclear = harness.finish_run(50, 3, 1);
    assert!(!unclear.contains("gone") && !unclear.contains("may run"));
}

#[test]
fn fence_devices_go_to_the_fencer() {
    let mut harness = Harness::new();
    let probe = "agent=stonith:fence_x CRM_meta_op_target_rc=7";
    assert_eq!(
        harness.execute(0, "f_monitor_0", probe),
        "device 1 f monitor 20000"
    );
    let monitor = "agent=stonith:fence_x pcmk_monitor_timeout=5s";
    harness.finish_run(1, 1, 7);
    assert_eq!(
        harness.execute(2, "f_monitor_60000", monitor),
        "device 2 f monitor again 5000"
    );
}

fn forget(rsc: &str) -> Event {
    Event::Command(Box::new(Command::Forget {
        term: Term(1),
        rsc: rsc.into(),
        key: TransitionKey {
            action: 9,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        },
    }))
}

#[test]
fn forget_keeps_awaited_operations() {
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_0", "");
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    harness.step_at(0, Event::Metadata(agent, None));
    harness.execute(0, "a_monitor_10000", "");
    harness.execute(0, "b_monitor_0", "");
    harness.execute(0, "c_monitor_0", "");
    assert_eq!(harness.step_at(1, forget("c")), "forgotten c");
    assert_eq!(harness.step_at(2, forget("a")), "forgotten a");
    assert_eq!(
        harness.finish_run(3, 1, 7),
        "result a_monitor_0 #1 0:7 @1000; run 3 a monitor"
    );
    assert_eq!(
        harness.finish_run(4, 2, 0),
        "result b_monitor_0 #3 0:0 @1000; run 4 c monitor"
    );
    assert_eq!(
        harness.finish_run(5, 3, 0),
        "result a_monitor_10000 #2 0:0 @1000"
    );
    assert_eq!(
        harness.finish_run(6, 4, 0),
        "result c_monitor_0 #4 0:0 @1000"
    );
    assert_eq!(
        harness.step_at(7, forget("a")),
        "forgotten a",
        "a monitor that has reported a result is removed"
    );
    assert_eq!(harness.machine.next_wake(), None);
}

#[test]
fn start_running_during_forget_is_still_recorded() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "");
    let agent = "ocf:heartbeat:Dummy".parse().expect("an agent");
    harness.step_at(0, Event::Metadata(agent, None));
    assert_eq!(harness.step_at(1, forget("a")), "forgotten a");
    assert_eq!(harness.finish_run(2, 1, 0), "result a_start_0 #1 0:0 @1000");
    assert_eq!(harness.machine.active(), [RscId::from("a")]);
}

#[test]
fn forget_drops_the_history() {
    let mut harness = Harness::new();
    harness.execute(0, "a_monitor_10000", "");
    harness.finish_run(1, 1, 0);
    assert_eq!(harness.step_at(2, forget("a")), "forgotten a");
    assert_eq!(harness.step_at(3, Event::QuorumLost), "");
    assert_eq!(harness.machine.next_wake(), None);
}

#[test]
fn reload_is_recorded_as_start() {
    let mut harness = Harness::new();
    harness.metadata = true;
    harness.step_at(
        0,
        Event::Metadata("ocf:heartbeat:Dummy".parse().expect("agent"), None),
    );
    harness.execute(0, "a_reload-agent_0", "");
    assert_eq!(harness.finish_run(1, 1, 0), "result a_start_0 #1 0:0 @1000");
    for (run, rc) in [(2, 1), (3, 2), (4, 5)] {
        harness.execute(3, "a_reload-agent_0", "");
        assert_eq!(
            harness.finish_run(3, run, rc),
            format!("result a_monitor_0 #{run} 0:1 @1000")
        );
    }
}

#[test]
fn reload_keeps_the_recorded_role() {
    for (before, recorded) in [("promote", "promote"), ("demote", "start")] {
        let mut harness = Harness::new();
        let agent = "ocf:heartbeat:Dummy".parse().expect("agent");
        harness.step_at(0, Event::Metadata(agent, None));
        let meta = "CRM_meta_promoted_max=1";
        harness.execute(0, &format!("a_{before}_0"), meta);
        harness.finish_run(1, 1, 0);
        let changed = format!("{meta} level=2");
        harness.execute(2, "a_reload-agent_0", &changed);
        let expected = format!("result a_{recorded}_0 #2 0:0 @1000");
        assert_eq!(harness.finish_run(3, 2, 0), expected);
        harness.execute(4, "a_reload-agent_0", &changed);
        assert_eq!(harness.finish_run(5, 3, 0), "result a_start_0 #3 0:0 @1000");
    }
}

#[test]
fn connection_runs_no_agent_and_is_monitored_during_migration() {
    let mut harness = Harness::new();
    let agent = "agent=ocf:pacemaker:remote";
    assert_eq!(harness.execute(0, "r_start_0", agent), "link 1 r_start_0");
    let agent_name = "ocf:pacemaker:remote".parse().expect("an agent");
    assert_eq!(harness.step_at(1, Event::Metadata(agent_name, None)), "");
    assert_eq!(harness.finish_run(5, 1, 0), "result r_start_0 #1 0:0 @1000");
    assert_eq!(
        harness.execute(10, "r_monitor_10000", agent),
        "link 2 r_monitor_10000"
    );
    assert_eq!(
        harness.finish_run(11, 2, 0),
        "result r_monitor_10000 #2 0:0 @1000"
    );
    // A known state change triggers the monitor immediately.
    assert_eq!(
        harness.step_at(20, Event::MonitorNow("r".into())),
        "link 3 r_monitor_10000"
    );
    assert_eq!(
        harness.finish_run(21, 3, 1),
        "result r_monitor_10000 #2 0:1 @1001"
    );
    assert_eq!(
        harness.execute(30, "r_migrate_to_0", agent),
        "link 4 r_migrate_to_0"
    );
    harness.finish_run(31, 4, 0);
    assert_eq!(
        harness.step_at(10_021, Event::Tick),
        "link 5 r_monitor_10000"
    );
}

#[test]
fn resource_found_running_by_probe_is_active() {
    let mut harness = Harness::new();
    let probe = "agent=ocf:heartbeat:IPaddr2 ip=10.0.0.1 CRM_meta_op_target_rc=7";
    harness.execute(0, "vip_monitor_0", probe);
    let agent = "ocf:heartbeat:IPaddr2".parse().expect("an agent");
    harness.step_at(0, Event::Metadata(agent, None));
    harness.finish_run(1, 1, 0);
    assert_eq!(harness.machine.active(), [RscId::from("vip")]);
    let expected = "kill group vip; run 2 vip stop ip=10.0.0.1";
    assert_eq!(harness.step_at(2, Event::KillAll), expected);
}

#[test]
fn stop_after_failed_start_uses_its_parameters() {
    let mut harness = Harness::new();
    harness.execute(0, "a_start_0", "ip=1.1.1.1");
    harness.finish_run(1, 1, 0);
    harness.execute(2, "a_stop_0", "ip=2.2.2.2");
    harness.finish_run(3, 2, 0);
    harness.execute(4, "a_start_0", "ip=2.2.2.2");
    harness.finish_run(5, 3, 1);
    let stop = harness.execute(6, "a_stop_0", "ip=2.2.2.2");
    assert_eq!(stop, "run 4 a stop ip=2.2.2.2");
}
