//! Power queries, withdrawal, and watchdog fencing of a node that renews its lease.

use super::*;

const DELAYED: &[(&str, &str)] = &[("pcmk_host_list", "h3"), ("pcmk_delay_base", "2s")];
const CANCELLED: &str = "h1: done h3 failed: the fencing request was withdrawn before a device ran";

fn cluster() -> Network {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.features.actions.insert("status".into());
    net
}

impl Network {
    fn query_power(&mut self) -> String {
        self.send_event("h1", Event::QueryPower("h3".into()));
        self.log()
    }

    fn fence_unresponsive(&mut self, action: Action) {
        let request = Request {
            client: UNRESPONSIVE_NODE_CLIENT[0].into(),
            action,
            ..request("h3")
        };
        self.fence_with("h1", request);
    }

    fn withdraw(&mut self) -> String {
        self.send_event("h1", Event::Withdraw("h3".into()));
        self.log()
    }

    fn renewing(&mut self, nodes: &[&str]) {
        let nodes = nodes.iter().map(|node| (*node).into()).collect();
        self.send_event("h1", Event::Renewing(nodes));
    }
}

#[test]
fn request_after_the_targets_restart_does_not_share_an_earlier_success() {
    let log_after_restart_of = |node: &str| {
        let mut net = cluster();
        net.configure(&["h1"], &[("f", &[("pcmk_host_list", "h3")])], &[]);
        net.fence_unresponsive(Action::Off);
        assert_eq!(net.log(), "h1: f off h3");
        net.send_event("h1", Event::TargetRestarted(node.into()));
        net.fence_unresponsive(Action::Off);
        net.finish_run(0);
        net.log()
    };
    assert_eq!(
        log_after_restart_of("h2"),
        "h1: done h3 by h1; h1: done h3 by h1"
    );
    let log = log_after_restart_of("h3");
    assert!(
        log.starts_with("h1: done h3 by h1; h1: done h3 failed"),
        "{log}"
    );
}

#[test]
fn suspended_coordinator_does_not_continue_its_operation() {
    for action in [Action::Off, Action::On] {
        let log_after = |gap_ms: u64, result| {
            let mut net = cluster();
            let hosts: &[_] = &[("pcmk_host_list", "h3")];
            net.configure(&["h1"], &[("a", hosts), ("b", hosts)], &["a", "b"]);
            net.fence_unresponsive(action);
            net.log();
            net.ms += gap_ms;
            net.finish_run_with(result, "");
            net.log()
        };
        let timeout = || Err(Failure::TimedOut("no answer".into()));
        assert_eq!(log_after(100, timeout()), format!("h1: b {action} h3"));
        assert_eq!(log_after(5_000, timeout()), "h1: done h3 failed: no answer");
        assert_eq!(log_after(5_000, Ok(0)), "h1: done h3 by h1");
    }
}

#[test]
fn briefly_suspended_coordinator_can_withdraw_before_the_next_agent_starts() {
    for (delegate, is_withdrawn) in [("h1", true), ("h1", false), ("h2", true), ("h2", false)] {
        let mut net = cluster();
        let hosts: &[_] = &[("pcmk_host_list", "h3")];
        net.configure(&["h1"], &[], &["a", "b"]);
        net.configure(&[delegate], &[("a", hosts), ("b", hosts)], &["a", "b"]);
        net.fence_unresponsive(Action::Off);
        net.ms += 1_500;
        net.finish_run_with(Err(Failure::TimedOut("no answer".into())), "");
        assert!(net.runs.is_empty());
        if is_withdrawn {
            net.send_event("h1", Event::Withdraw("h3".into()));
        }
        net.advance_to(net.ms + 1_000);
        assert_eq!(net.runs.is_empty(), is_withdrawn);
    }
}

#[test]
fn suspended_coordinator_does_not_start_a_job_that_waited_for_the_device() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    let one_at_a_time: &[_] = &[("pcmk_host_list", "h2 h3"), ("pcmk_action_limit", "1")];
    net.configure(&["h1"], &[("f", one_at_a_time)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.fence_unresponsive(Action::Off);
    assert_eq!(net.log(), "h1: f off h2");
    net.ms += 5_000;
    net.finish_run(0);
    assert_eq!(net.log(), format!("h1: done h2 by h1; {CANCELLED}"));
}

#[test]
fn run_request_that_arrives_after_its_operation_does_not_fence() {
    let runs_after = |delay_ms: u64, change: fn(&mut DeviceRunRequest)| {
        let mut net = cluster();
        net.configure(&["h2"], &[("f", ALL)], &[]);
        net.fence_unresponsive(Action::Off);
        net.finish_run(0);
        let mut request = net.run_requests.remove(0);
        change(&mut request);
        net.ms += delay_ms;
        net.send_event("h2", Event::Message("h1".into(), Message::Run(request)));
        net.runs.len()
    };
    assert_eq!(runs_after(10, |_| {}), 0, "a duplicate");
    assert_eq!(
        runs_after(3_000, |it| it.ask.0 += 100),
        0,
        "a delayed request"
    );
}

#[test]
fn delayed_fencing_does_not_run_if_its_cancellation_was_lost() {
    let run_after = |interrupt: fn(&mut Network)| {
        let mut net = cluster();
        net.configure(&["h2"], &[("f", DELAYED)], &[]);
        net.fence_unresponsive(Action::Off);
        interrupt(&mut net);
        net.advance_to(2_000);
        let while_partitioned = net.runs.len();
        net.disconnected.clear();
        net.advance_to(3_000);
        (while_partitioned, net.runs.len())
    };
    let lose_cancellation = |net: &mut Network| {
        net.disconnected.insert("h2".into());
        net.withdraw();
        net.report_lost_messages();
    };
    assert_eq!(run_after(lose_cancellation), (0, 0));
    assert_eq!(
        run_after(|net| net.disconnected.extend(["h2".into()])),
        (0, 1)
    );
    assert_eq!(run_after(|_| {}), (1, 1));
}

#[test]
fn power_queries_are_rate_limited_and_leave_no_history() {
    let mut net = cluster();
    net.configure(&["h1"], &[("f", ALL)], &[]);
    assert_eq!(net.query_power(), "h1: f status h3");
    net.finish_run(0);
    net.advance_to(999);
    assert_eq!(net.query_power(), "");
    net.advance_to(1_000);
    assert_eq!(net.query_power(), "h1: f status h3");
    net.advance_to(3_000);
    assert_eq!(net.query_power(), "", "one is in flight");
    net.finish_run(2);
    assert_eq!(net.log(), "h1: h3 is off");
    assert_eq!(net.nodes["h1"].history(), []);
}

#[test]
fn all_devices_of_a_level_must_report_off() {
    let mut net = cluster();
    net.configure(&["h1"], &[("a", ALL), ("b", ALL)], &["a,elsewhere", "a,b"]);
    for (second, expected) in [
        (0, "h1: b status h3"),
        (2, "h1: b status h3; h1: h3 is off"),
    ] {
        assert_eq!(net.query_power(), "h1: a status h3");
        net.finish_run(2);
        net.finish_run(second);
        assert_eq!(net.log(), expected);
        net.advance_to(net.ms + 1_000);
    }
}

#[test]
fn power_queries_list_a_device_once_and_skip_fabric_devices() {
    let mut net = cluster();
    let fabric = &[("pcmk_host_list", "h3"), ("provides", "unfencing")];
    net.configure(&["h1"], &[("a", fabric), ("b", &[])], &[]);
    assert_eq!(net.query_power(), "h1: b list -");
    net.finish_run_with(Ok(0), "h3");
    net.finish_run(0);
    assert_eq!(net.log(), "h1: b status h3");
    net.advance_to(100_000);
    assert_eq!(net.query_power(), "h1: b status h3");
}

#[test]
fn any_device_that_reports_on_prevents_the_report_of_off() {
    for (results, is_off) in [
        ([0, 2], false),
        ([2, 0], false),
        ([1, 2], true),
        ([2, 1], true),
    ] {
        let mut net = cluster();
        net.configure(&["h1"], &[("a", ALL), ("b", ALL)], &["a", "b"]);
        net.query_power();
        for rc in results {
            if !net.runs.is_empty() {
                net.finish_run(rc);
            }
        }
        assert_eq!(net.log().contains("h3 is off"), is_off, "{results:?}");
    }
}

/// Returns the log of a reboot of h3, which all devices report as off and then fence.
fn reboot_after_off(net: &mut Network) -> String {
    net.query_power();
    while !net.runs.is_empty() {
        net.finish_run(2);
    }
    net.log();
    net.fence_unresponsive(Action::Reboot);
    while !net.log.iter().any(|it| it.contains("done")) {
        net.finish_run(0);
    }
    net.log()
}

#[test]
fn node_that_is_off_is_fenced_before_it_is_switched_on() {
    let one = "h1: a off h3; h1: done h3 by h1; h1: a on h3";
    let both = "h1: a off h3; h1: b off h3; h1: done h3 by h1; h1: a on h3; h1: b on h3";
    for (levels, expected) in [(&[][..], one), (&["a", "b"][..], one), (&["a,b"][..], both)] {
        let mut net = cluster();
        net.configure(&["h1"], &[("a", ALL), ("b", ALL)], levels);
        assert_eq!(reboot_after_off(&mut net), expected);
    }
}

#[test]
fn device_whose_reboot_does_not_switch_on_is_not_switched_on() {
    let mut net = cluster();
    let stays_off = &[("pcmk_host_list", "h3"), ("pcmk_reboot_action", "off")];
    net.configure(&["h1"], &[("f", stays_off)], &[]);
    assert_eq!(
        reboot_after_off(&mut net),
        "h1: f off h3; h1: done h3 by h1"
    );
    let mut net = cluster();
    net.features.actions.remove("reboot");
    net.configure(&["h1"], &[("f", ALL)], &[]);
    assert_eq!(
        reboot_after_off(&mut net),
        "h1: f off h3; h1: done h3 by h1"
    );
}

#[test]
fn power_on_yields_to_fencing_and_never_undoes_it() {
    for (target, resumed) in [("h2", "h1: f on h3; "), ("h3", "")] {
        let mut net = cluster();
        net.configure(&["h1"], &[("f", ALL)], &[]);
        reboot_after_off(&mut net);
        net.fence("h1", target, Action::Off);
        assert_eq!(net.log(), format!("h1: kill; h1: f off {target}"));
        net.finish_run(0);
        assert_eq!(net.log(), format!("{resumed}h1: done {target} by h1"));
    }
}

#[test]
fn reboot_that_timed_out_is_repeated_in_the_other_form() {
    let mut net = cluster();
    net.configure(&["h1"], &[("f", ALL)], &[]);
    for action in ["reboot", "off", "reboot"] {
        net.fence_unresponsive(Action::Reboot);
        assert_eq!(net.log(), format!("h1: f {action} h3"));
        net.finish_run_with(Err(Failure::TimedOut("no answer".into())), "");
        net.log();
    }
}

#[test]
fn fencing_kills_a_power_query() {
    let mut net = cluster();
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.query_power();
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.log(), "h1: kill; h1: f off h2");
    net.advance_to(1_000);
    assert_eq!(net.query_power(), "");
}

#[test]
fn withdrawal_cancels_a_delayed_job_on_any_node() {
    for node in ["h1", "h2"] {
        let mut net = cluster();
        net.configure(&[node], &[("f", DELAYED)], &[]);
        net.fence_unresponsive(Action::Off);
        assert_eq!(net.withdraw(), CANCELLED);
        net.advance_to(5_000);
        assert_eq!(net.log(), "");
        assert!(net.nodes.values().all(|node| node.history().is_empty()));
    }
}

#[test]
fn withdrawal_ends_the_pause_between_tries() {
    let mut net = cluster();
    net.configure(&["h2"], &[("f", ALL)], &[]);
    net.fence_unresponsive(Action::Off);
    net.finish_run(1);
    net.log();
    assert_eq!(net.withdraw(), CANCELLED);
    net.advance_to(5_000);
    assert_eq!(net.log(), "");
}

#[test]
fn withdrawal_ends_the_device_query() {
    let mut net = cluster();
    net.disconnected.insert("h2".into());
    net.fence_unresponsive(Action::Off);
    assert_eq!(net.withdraw(), CANCELLED);
}

#[test]
fn withdrawal_reports_a_running_agent_and_does_not_retry() {
    let failed = "h1: done h3 failed: device 'f' failed action 'off' with exit status 1";
    for (rc, expected) in [(0, "h1: done h3 by h1"), (1, failed)] {
        let mut net = cluster();
        net.configure(&["h1", "h2"], &[("f", ALL)], &[]);
        net.fence_unresponsive(Action::Off);
        assert_eq!(net.withdraw(), "h1: f off h3");
        net.finish_run(rc);
        assert_eq!(net.log(), expected);
    }
}

#[test]
fn withdrawal_does_not_abandon_a_level_halfway() {
    let mut net = cluster();
    net.configure(&["h1"], &[], &["a,b"]);
    net.configure(&["h2"], &[("a", ALL), ("b", ALL)], &["a,b"]);
    net.fence_unresponsive(Action::Reboot);
    net.withdraw();
    (0..4).for_each(|_| net.finish_run(0));
    assert_eq!(
        net.log(),
        "h2: b off h3; h2: a on h3; h2: b on h3; h1: done h3 by h2"
    );
}

#[test]
fn withdrawal_leaves_an_operator_request_alone() {
    let mut net = cluster();
    net.configure(&["h1"], &[("f", DELAYED)], &[]);
    net.fence_unresponsive(Action::Off);
    net.fence("h1", "h3", Action::Off);
    assert_eq!(net.withdraw(), "");
    net.advance_to(2_000);
    assert_eq!(net.log(), "h1: f off h3");
}

fn watchdog_cluster() -> Network {
    let mut net = cluster();
    let event = Event::Configured {
        devices: Vec::new(),
        levels: Vec::new(),
        node_attributes: BTreeMap::new(),
        watchdogs: BTreeMap::from([("h3".into(), 5_000)]),
        slots: BTreeMap::new(),
    };
    net.send_event("h1", event);
    net.disconnected.insert("h3".into());
    net
}

#[test]
fn the_watchdog_wait_counts_from_the_last_renewal() {
    let mut net = watchdog_cluster();
    net.fence("h1", "h3", Action::Off);
    net.advance_to(4_000);
    net.renewing(&["h3"]);
    net.advance_to(8_000);
    net.renewing(&["h2"]);
    net.advance_to(12_999);
    assert_eq!(net.log(), "");
    net.advance_to(13_000);
    assert_eq!(net.log(), "h1: done h3 by watchdog");
}

#[test]
fn watchdog_fencing_fails_for_a_node_that_keeps_renewing() {
    let mut net = watchdog_cluster();
    net.renewing(&["h3"]);
    net.fence("h1", "h3", Action::Off);
    net.advance_to(19_999);
    assert_eq!(net.log(), "");
    net.advance_to(20_000);
    let log = net.log();
    assert!(log.contains("still renews its run lease"), "{log}");
}

#[test]
fn the_self_fence_command_is_repeated() {
    let mut net = watchdog_cluster();
    net.fence("h1", "h3", Action::Off);
    net.disconnected.clear();
    for ms in [1_000, 2_000] {
        net.advance_to(ms);
        assert_eq!(net.log(), "h3: panic");
    }
    // After its reset, the node has a new incarnation. The fencing command does not affect that
    // incarnation.
    net.nodes.insert("h3".into(), Machine::new("h3".into(), 77));
    net.advance_to(3_000);
    assert_eq!(net.log(), "");
}

/// Returns a cluster in which h1 has not noticed that its cancellation of a delayed job was lost.
fn with_lost_cancellation(delay: &str) -> Network {
    let mut net = cluster();
    let params = [("pcmk_host_list", "h3"), ("pcmk_delay_base", delay)];
    net.configure(&["h2"], &[("f", &params)], &[]);
    net.fence_unresponsive(Action::Off);
    net.disconnected.insert("h2".into());
    assert_eq!(net.withdraw(), "");
    net.disconnected.clear();
    net
}

#[test]
fn withdrawn_operation_confirms_no_delayed_job() {
    let mut net = with_lost_cancellation("2s");
    net.advance_to(2_000);
    assert_eq!(net.log(), CANCELLED);
}

#[test]
fn lost_cancellation_is_repeated() {
    let mut net = with_lost_cancellation("8s");
    (1..=5).for_each(|s| net.advance_to(s * 1_000));
    assert_eq!(net.log(), CANCELLED);
}

#[test]
fn fencing_by_an_operator_counts_in_two_node_mode() {
    let log_after = |is_running: bool, restarts: bool, gap_ms: u64| {
        let mut net = cluster();
        net.configure(&["h1"], &[("f", &[("pcmk_host_list", "h3")])], &[]);
        net.fence("h1", "h3", Action::Off);
        if !is_running {
            net.finish_run(0);
        }
        if restarts {
            net.send_event("h1", Event::TargetRestarted("h3".into()));
        }
        net.advance_to(net.ms + gap_ms);
        net.log();
        let own = Request {
            term: None,
            action: Action::Reboot,
            client: "two-node".into(),
            tolerance_ms: 6_000,
            ..request("h3")
        };
        net.fence_with("h1", own);
        if is_running {
            net.finish_run(0);
        }
        net.log()
    };
    assert_eq!(log_after(false, false, 5_000), "h1: done h3 by h1");
    assert_eq!(
        log_after(true, false, 5_000),
        "h1: done h3 by h1; h1: done h3 by h1"
    );
    assert_eq!(log_after(false, true, 5_000), "h1: f reboot h3");
    assert_eq!(log_after(false, false, 7_000), "h1: f reboot h3");
}

#[test]
fn peer_that_boots_faster_than_the_device_acts_gets_time_to_return() {
    let mut net = cluster();
    net.configure(&["h1"], &[("f", &[("pcmk_host_list", "h3")])], &[]);
    let request = Request {
        term: None,
        client: TWO_NODE_CLIENT.into(),
        tolerance_ms: 60_000,
        ..request("h3")
    };
    net.fence_with("h1", request.clone());
    net.send_event("h1", Event::TargetRestarted("h3".into()));
    net.advance_to(6_000);
    net.finish_run(0);
    // An agent that started between two requests could do so in the peer's turn.
    for at in [11_000, 16_000, 21_000] {
        net.advance_to(at);
        assert!(net.runs.is_empty());
        net.fence_with("h1", request.clone());
    }
    assert_eq!(net.runs.len(), 1);
}
