//! Tests with several fencers, instant message delivery and scripted agent results.

mod devices;
mod logged;
mod random;
mod responses;
mod takeover;

use super::*;
use crate::fencer::log::LogWrite;
use crate::fencer::sbd_check;
use crate::fencer::types::{AgentRun, DeviceRunRequest};
use crate::fencer::{
    Device, DeviceCall, DeviceVerb, FenceAgentFeatures, FencerToolRequest, FencingOrder,
    LevelTarget, RunId, State,
};
use crate::terms::Disks;

/// A network of fencers, with their agent runs and a log.
struct Network {
    nodes: BTreeMap<NodeName, Machine>,
    /// Nodes whose fencer receives no messages.
    disconnected: BTreeSet<NodeName>,
    /// The messages that disconnected nodes did not receive: sender, recipient, message.
    lost: Vec<(NodeName, NodeName, Message)>,
    /// Unfinished agent runs: node, run id, call.
    runs: Vec<(NodeName, RunId, AgentRun)>,
    log: Vec<String>,
    /// The run requests that were sent to other nodes.
    run_requests: Vec<DeviceRunRequest>,
    /// The writes that the log has not decided.
    writes: Vec<(NodeName, LogWrite)>,
    order: FencingOrder,
    ms: u64,
    features: FenceAgentFeatures,
}

impl Network {
    fn new(names: &[&str]) -> Self {
        let names: BTreeSet<NodeName> = names.iter().map(|name| (*name).into()).collect();
        let machine = |name: &NodeName| (name.clone(), Machine::new(name.clone(), 1));
        let actions = ["on", "off", "reboot", "monitor", "list"];
        let mut net = Self {
            nodes: names.iter().map(machine).collect(),
            disconnected: BTreeSet::new(),
            lost: Vec::new(),
            runs: Vec::new(),
            log: Vec::new(),
            run_requests: Vec::new(),
            writes: Vec::new(),
            order: FencingOrder::Local,
            ms: 0,
            features: FenceAgentFeatures {
                actions: actions.map(str::to_owned).into(),
                ..FenceAgentFeatures::default()
            },
        };
        for name in &names {
            net.send_event(name.as_str(), Event::Peers(names.clone()));
        }
        net
    }

    fn configure(&mut self, nodes: &[&str], devices: &[(&str, &[(&str, &str)])], levels: &[&str]) {
        let devices: Vec<Device> = devices
            .iter()
            .map(|(id, params)| crate::fencer::device::example(id, params))
            .collect();
        let level = |(at, text): (usize, &&str)| Level {
            target: LevelTarget::Pattern(".".into()),
            index: at as u32 + 1,
            devices: text.split(',').map(Into::into).collect(),
        };
        for node in nodes {
            let event = Event::Configured {
                devices: devices.clone(),
                levels: levels.iter().enumerate().map(level).collect(),
                node_attributes: BTreeMap::new(),
                watchdogs: BTreeMap::new(),
                slots: BTreeMap::new(),
            };
            self.send_event(node, event);
        }
    }

    /// Sends an event to a node and delivers all resulting messages.
    fn send_event(&mut self, node: &str, event: Event) {
        let mut todo = VecDeque::from([(NodeName::from(node), event)]);
        while let Some((node, event)) = todo.pop_front() {
            let now = Now {
                mono: Mono(self.ms),
                wall_ms: self.ms as i64,
                random: 0,
                order: self.order,
            };
            let mut effects = Vec::new();
            let Some(machine) = self.nodes.get_mut(&node) else {
                continue;
            };
            machine.step(now, event, &mut effects);
            for effect in effects {
                if let Effect::Send(_, Message::Run(request)) = &effect {
                    self.run_requests.push(request.clone());
                }
                match effect {
                    Effect::Send(to, message) if !self.disconnected.contains(&to) => {
                        todo.push_back((to, Event::Message(node.clone(), message)));
                    }
                    Effect::Send(to, message) => self.lost.push((node.clone(), to, message)),
                    Effect::ReadFeatures(agent) => {
                        let features = Some(self.features.clone());
                        todo.push_back((node.clone(), Event::FeaturesRead(agent, features)));
                    }
                    Effect::Run(run, call) => {
                        let target = call.input.iter().find(|(name, _)| name == "nodename");
                        let target = target.map_or("-", |(_, value)| value);
                        self.log
                            .push(format!("{node}: {} {} {target}", call.device, call.action));
                        self.runs.push((node.clone(), run, call));
                    }
                    Effect::Done(request, _, outcome) => {
                        let delegate = outcome.delegate.unwrap_or("-".into());
                        let result = match outcome.result {
                            Ok(()) => format!("by {delegate}"),
                            Err(reason) => format!("failed: {reason}"),
                        };
                        self.log
                            .push(format!("{node}: done {} {result}", request.target));
                    }
                    Effect::DeviceDone { call, result } => {
                        self.log.push(format!("{node}: call {call} {result:?}"));
                    }
                    Effect::Write(write) => self.writes.push((node.clone(), write)),
                    Effect::Kill(run) => {
                        self.runs.retain(|it| (&it.0, it.1) != (&node, run));
                        self.log.push(format!("{node}: kill"));
                    }
                    Effect::PoweredOff(target) => self.log.push(format!("{node}: {target} is off")),
                    Effect::SelfFence(_) => self.log.push(format!("{node}: panic")),
                    Effect::Reply(ticket, reply) => {
                        self.log.push(format!("{node}: tool {ticket} {reply:?}"));
                    }
                    Effect::Ended(_) | Effect::HistoryChanged => {}
                }
            }
        }
    }

    /// Reports each lost message to its sender.
    fn report_lost_messages(&mut self) {
        assert!(!self.lost.is_empty());
        for (from, to, message) in std::mem::take(&mut self.lost) {
            self.send_event(from.as_str(), Event::Undelivered(to, message));
        }
    }

    fn fence(&mut self, node: &str, target: &str, action: Action) {
        self.fence_with(
            node,
            Request {
                action,
                ..request(target)
            },
        );
    }

    fn fence_with(&mut self, node: &str, request: Request) {
        self.send_event(node, Event::Command(Box::new(Command::Fence(request))));
    }

    fn call(&mut self, node: &str, number: u64, verb: DeviceVerb) {
        let device = crate::fencer::device::example("f", &[]);
        let call = DeviceCall {
            call: number,
            device,
            verb,
            timeout_ms: 20_000,
        };
        self.send_event(node, Event::Command(Box::new(Command::Device(call))));
    }

    /// Finishes the oldest run.
    fn finish_run(&mut self, rc: i32) {
        self.finish_run_with(Ok(rc), "");
    }

    /// Fails the oldest agent run and advances time past its retry backoff.
    fn fail_and_pause(&mut self) {
        self.finish_run(1);
        self.advance_to(self.ms + 1_000);
    }

    fn finish_run_with(&mut self, result: Result<i32, Failure>, output: &str) {
        let (node, run, _) = self.runs.remove(0);
        let event = Event::AgentExited {
            run,
            result,
            output: output.to_owned(),
        };
        self.send_event(node.as_str(), event);
    }

    fn advance_to(&mut self, ms: u64) {
        self.ms = ms;
        let nodes: Vec<NodeName> = self.nodes.keys().cloned().collect();
        nodes
            .iter()
            .for_each(|node| self.send_event(node.as_str(), Event::Tick));
    }

    fn log(&mut self) -> String {
        std::mem::take(&mut self.log).join("; ")
    }
}

fn request(target: &str) -> Request {
    Request {
        term: Some(Term(1)),
        target: target.into(),
        action: Action::Off,
        timeout_ms: 10_000,
        delay: PriorityDelay::None,
        client: "test".into(),
        allow_self: false,
        tag: "1".into(),
        tolerance_ms: 0,
    }
}

const ALL: &[(&str, &str)] = &[("pcmk_host_list", "h1 h2 h3")];

#[test]
fn peer_with_device_executes_fencing() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h2"], &[("f", ALL)], &[]);
    net.fence("h1", "h3", Action::Reboot);
    assert_eq!(net.log(), "h2: f reboot h3");
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h3 by h2");
    for machine in net.nodes.values() {
        let history = machine.history();
        assert_eq!(
            (history.len(), history[0].state),
            (1, State::Done),
            "every fencer has the record"
        );
    }
}

#[test]
fn fencing_fails_without_capable_device() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("f", &[("pcmk_host_list", "h7")])], &[]);
    net.fence("h1", "h2", Action::Off);
    let reason = "no fence device can fence 'h2': configure one whose pcmk_host_list names it";
    assert_eq!(net.log(), format!("h1: done h2 failed: {reason}"));
}

#[test]
fn verified_device_is_used_without_waiting_for_dead_peer() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h1", "h2"], &[("f", ALL)], &[]);
    net.disconnected.insert("h2".into());
    net.call("h1", 1, DeviceVerb::Start);
    net.finish_run(0);
    assert_eq!(net.log(), "h1: f monitor -; h1: call 1 Ok(0)");
    net.fence("h1", "h3", Action::Off);
    assert_eq!(
        net.log(),
        "h1: f off h3",
        "fencing starts without waiting for h2"
    );
}

#[test]
fn unresponsive_peer_is_awaited_until_unreachable() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h1", "h2"], &[("f", ALL)], &[]);
    net.disconnected.insert("h2".into());
    net.fence("h1", "h3", Action::Off);
    net.advance_to(11_999);
    assert_eq!(net.log(), "", "h2 may have a verified device");
    let next = net.nodes[&NodeName::from("h1")].next_wake(Mono(net.ms));
    assert_eq!(next, Some(Mono(12_000)));
    net.send_event("h1", Event::Unreachable("h2".into()));
    assert_eq!(net.log(), "h1: f off h3");
}

#[test]
fn failure_is_retried_then_moved_to_another_peer() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h1", "h2"], &[("f", ALL)], &[]);
    net.fence("h1", "h3", Action::Off);
    net.fail_and_pause();
    assert_eq!(
        net.log(),
        "h1: f off h3; h1: f off h3",
        "two attempts on the same node"
    );
    net.finish_run(1);
    assert_eq!(net.log(), "h2: f off h3");
    net.fail_and_pause();
    net.finish_run(1);
    assert_eq!(
        net.log(),
        "h2: f off h3; h1: done h3 failed: All nodes failed, or are unable, to fence target \
         (device 'f' failed action 'off' with exit status 1)"
    );
}

#[test]
fn a_timeout_is_unknown_and_never_success() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(
        &["h1"],
        &[("f", &[("pcmk_host_list", "h2"), ("pcmk_off_timeout", "3s")])],
        &[],
    );
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.runs[0].2.timeout_ms, 3000);
    net.ms = 3000;
    net.finish_run_with(
        Err(Failure::TimedOut(
            "Fence agent did not complete within 3s".into(),
        )),
        "",
    );
    let log = net.log();
    assert!(
        log.contains("done h2 failed") && log.contains("within 3s"),
        "{log}"
    );
    assert_eq!(net.runs.len(), 0, "no second try after a timeout");
}

#[test]
fn missing_agent_result_times_out() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.log();
    net.advance_to(11_999);
    assert_eq!(net.log(), "");
    net.advance_to(12_000);
    let log = net.log();
    assert!(
        log.starts_with("h1: done h2 failed: Fencing did not complete within a total"),
        "{log}"
    );
    // The late success changes nothing.
    net.finish_run(0);
    assert_eq!(net.log(), "");
}

/// A poison pill resets its target long before the agent returns.
#[test]
fn fencing_of_an_earlier_incarnation_is_no_proof_for_a_later_request() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::Reboot);
    let fencer = net.nodes.get_mut(&NodeName::from("h1")).expect("a fencer");
    fencer.jobs.slots.insert("h2".into(), (2, Disks::NONE));
    net.fence("h1", "h2", Action::Reboot);
    net.finish_run(0);
    assert_eq!(
        net.log(),
        "h1: f reboot h2; h1: done h2 by h1; h1: done h2 failed: h2 rejoined while an earlier \
         operation was fencing it, and must be fenced again"
    );
}

#[test]
fn node_that_was_out_of_contact_does_not_retry_a_coordinators_fencing() {
    let suspend: fn(&mut Network) = |net| net.advance_to(5_000);
    let isolate: fn(&mut Network) = |net| {
        net.send_event("h2", Event::LeaseLost);
        net.advance_to(1_000);
    };
    for lose_contact in [suspend, isolate] {
        let mut net = Network::new(&["h1", "h2", "h3"]);
        net.configure(&["h2"], &[("f", ALL)], &[]);
        net.fence("h1", "h3", Action::Off);
        net.finish_run(1);
        net.log();
        lose_contact(&mut net);
        let log = net.log();
        assert!(log.starts_with("h1: done h3 failed"), "{log}");
        assert_eq!(net.runs.len(), 0);
    }
}

#[test]
fn equal_requests_are_one_operation() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.log(), "h1: f off h2");
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h2 by h1; h1: done h2 by h1");
}

#[test]
fn topology_falls_back_and_reboots_dual_power_supplies() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(
        &["h1"],
        &[("a", ALL), ("b", ALL), ("c", ALL)],
        &["c", "a,b"],
    );
    net.fence("h1", "h2", Action::Reboot);
    net.fail_and_pause();
    net.finish_run(1);
    assert_eq!(net.log(), "h1: c reboot h2; h1: c reboot h2; h1: a off h2");
    net.finish_run(0);
    net.finish_run(0);
    assert_eq!(net.log(), "h1: b off h2; h1: a on h2");
    net.fail_and_pause();
    net.finish_run(1);
    assert_eq!(
        net.log(),
        "h1: a on h2; h1: b on h2",
        "a failure to restore power does not fail the fencing"
    );
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h2 by h1");
}

#[test]
fn all_levels_fail() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("a", ALL)], &["a", "zz"]);
    net.fence("h1", "h2", Action::Off);
    net.fail_and_pause();
    net.finish_run(1);
    let log = net.log();
    assert!(log.contains("failed: All topology levels failed"), "{log}");
}

#[test]
fn delay_applies_to_first_device_only() {
    let mut net = Network::new(&["h1", "h2"]);
    let slow = &[("pcmk_host_list", "h2"), ("pcmk_delay_base", "2s")];
    net.configure(&["h1"], &[("f", slow)], &[]);
    let delayed = Request {
        delay: PriorityDelay::Add(1000),
        ..request("h2")
    };
    net.fence_with("h1", delayed);
    net.advance_to(2999);
    assert_eq!(net.log(), "");
    net.advance_to(3000);
    assert_eq!(net.log(), "h1: f off h2");
    net.finish_run(0);
    net.log();
    net.fence_with(
        "h1",
        Request {
            delay: PriorityDelay::Disabled,
            ..request("h2")
        },
    );
    assert_eq!(
        net.log(),
        "h1: f off h2",
        "a delay of -1 disables all delays"
    );
}

#[test]
fn one_action_at_a_time_per_device() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.fence("h1", "h3", Action::Off);
    assert_eq!(net.log(), "h1: f off h2");
    net.finish_run(0);
    assert_eq!(net.log(), "h1: f off h3; h1: done h2 by h1");
}

#[test]
fn dynamic_list_is_cached() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h1"], &[("f", &[])], &[]);
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.log(), "h1: f list -");
    net.finish_run_with(Ok(0), "h2,alias\nh9\n");
    assert_eq!(net.log(), "h1: f off h2");
    net.finish_run(0);
    net.log();
    net.fence("h1", "h3", Action::Off);
    let log = net.log();
    assert!(
        log.contains("no fence device can fence 'h3'"),
        "the cached list is used: {log}"
    );
}

#[test]
#[should_panic(expected = "assertion")]
fn seeded_bug_accepts_a_deposed_leader() {
    crate::seeded::seed(Some(crate::seeded::Bug::OldFenceAccepted));
    requests_of_deposed_leader_are_rejected();
}

#[test]
fn requests_of_deposed_leader_are_rejected() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    let slow = &[("pcmk_host_list", "h3"), ("pcmk_delay_base", "2s")];
    net.configure(&["h2"], &[("f", slow)], &[]);
    net.fence("h1", "h3", Action::Off);
    // During the delay, h2 learns of a newer term.
    net.send_event("h2", Event::TermSeen(Term(2)));
    let log = net.log();
    assert_eq!(
        log,
        "h1: done h3 failed: request has stale term 1 (current term: 2)"
    );
    net.advance_to(5000);
    assert_eq!(net.log(), "", "nothing was run");
    net.fence("h1", "h3", Action::Off);
    let log = net.log();
    assert!(
        log.contains("request has stale term 1 (current term: 2)"),
        "{log}"
    );
}

#[test]
fn offered_devices_are_void_after_lease_loss() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h2"], &[("f", &[("pcmk_host_list", "h3")])], &[]);
    net.fence("h1", "h3", Action::Off);
    assert_eq!(net.log(), "h2: f off h3");
    net.finish_run(0);
    net.log();
    let run = DeviceRunRequest {
        ask: PeerRequestId(99),
        ..net.run_requests.remove(0)
    };
    let run_request = Event::Message("h1".into(), Message::Run(run));
    // The request is delayed. A new leader may have readmitted h3 by now without h2 knowing.
    net.send_event("h2", Event::LeaseLost);
    net.send_event("h2", run_request);
    assert_eq!(net.log(), "", "nothing was run");
    net.fence("h1", "h3", Action::Off);
    assert_eq!(net.log(), "h2: f off h3", "a new request is executed");
}

#[test]
fn device_is_not_retried_for_deposed_leader() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h2"], &[("f", &[("pcmk_host_list", "h3")])], &[]);
    net.fence("h1", "h3", Action::Off);
    assert_eq!(net.log(), "h2: f off h3");
    net.fail_and_pause();
    assert_eq!(
        net.log(),
        "h2: f off h3",
        "a device that fails is tried again"
    );
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h3 by h2");
    net.fence("h1", "h3", Action::Off);
    assert_eq!(net.log(), "h2: f off h3");
    net.send_event("h2", Event::TermSeen(Term(2)));
    net.fail_and_pause();
    let log = net.log();
    assert!(!log.contains("off h3"), "h3 may have rejoined: {log}");
}

#[test]
fn manual_confirmation_completes_fencing() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::Reboot);
    net.log();
    let confirm = |target: &str| {
        let client = "root".to_owned();
        Event::Command(Box::new(Command::Confirm {
            target: target.into(),
            client,
        }))
    };
    net.send_event("h1", confirm("h2"));
    assert_eq!(net.log(), "h1: done h2 by a human");
    net.send_event("h1", confirm("h3"));
    assert_eq!(net.log(), "h1: done h3 by a human");
}

/// The agent reports success, but the node reports that it cannot have read the poison pill.
#[test]
fn poison_pill_on_lost_disk_proves_nothing() {
    let mut net = Network::new(&["h1", "h2"]);
    let disks = Disks::new([Some(uuid::Uuid::from_u128(7))]);
    let configured = |slot| Event::Configured {
        devices: vec![Device {
            agent: sbd_check::AGENT.into(),
            ..crate::fencer::device::example("d", &[("pcmk_host_list", "h2")])
        }],
        levels: Vec::new(),
        node_attributes: BTreeMap::new(),
        watchdogs: BTreeMap::new(),
        slots: BTreeMap::from([("h2".into(), slot)]),
    };
    for (later_slot, expected) in [
        ((1, disks), "done h2 by h1"),
        // The node has already restarted and has not reported its disks yet.
        ((2, Disks::NONE), "done h2 by h1"),
        ((1, Disks::NONE), "d reboot h2"),
    ] {
        net.send_event("h1", configured((1, disks)));
        net.fence("h1", "h2", Action::Reboot);
        let (node, run, call) = net.runs.pop().expect("the agent runs");
        let target = call.target.expect("the run has a target");
        assert_eq!(
            (target.node.as_str(), target.life, target.disks),
            ("h2", 1, disks)
        );
        net.send_event("h1", configured(later_slot));
        net.log.clear();
        let ended = Event::AgentExited {
            run,
            result: Ok(0),
            output: String::new(),
        };
        net.send_event(node.as_str(), ended);
        net.advance_to(net.ms + 1_000);
        assert_eq!(net.log(), format!("h1: {expected}"), "{later_slot:?}");
    }
}

#[test]
fn watchdog_is_used_when_no_device_can_fence() {
    let mut net = Network::new(&["h1", "h2"]);
    let event = Event::Configured {
        devices: Vec::new(),
        levels: Vec::new(),
        node_attributes: BTreeMap::new(),
        watchdogs: BTreeMap::from([("h2".into(), 5000)]),
        slots: BTreeMap::new(),
    };
    net.send_event("h1", event);
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.log(), "h2: panic", "a reachable target resets at once");
    net.disconnected.insert("h2".into());
    net.advance_to(4999);
    assert_eq!(net.log(), "");
    net.advance_to(5000);
    assert_eq!(net.log(), "h1: done h2 by watchdog");
    net.fence("h1", "h2", Action::Off);
    net.advance_to(10_000);
    assert_eq!(net.log(), "h1: done h2 by watchdog");
    net.disconnected.clear();
    // A node without a watchdog is never reset, however long the wait.
    net.fence("h1", "h3", Action::Off);
    let log = net.log();
    assert!(
        log.starts_with("h1: done h3 failed: no fence device"),
        "{log}"
    );
}

#[test]
fn a_device_without_reboot_switches_off() {
    let mut net = Network::new(&["h1", "h2"]);
    net.features.actions.remove("reboot");
    net.configure(
        &["h1"],
        &[("f", &[("pcmk_host_list", "h2"), ("pcmk_off_timeout", "7s")])],
        &[],
    );
    net.fence("h1", "h2", Action::Reboot);
    assert_eq!(net.log(), "h1: f off h2");
    assert_eq!(net.runs[0].2.timeout_ms, 7000);
}

#[test]
fn device_resource_lifecycle() {
    let mut net = Network::new(&["h1"]);
    net.configure(&["h1"], &[("f", &[])], &[]);
    net.call("h1", 1, DeviceVerb::Probe);
    net.call("h1", 2, DeviceVerb::Start);
    assert_eq!(net.log(), "h1: call 1 Ok(7); h1: f monitor -");
    net.finish_run(0);
    net.call("h1", 3, DeviceVerb::Probe);
    net.call("h1", 4, DeviceVerb::Monitor);
    net.finish_run(0);
    net.call("h1", 5, DeviceVerb::Stop);
    assert_eq!(
        net.log(),
        "h1: call 2 Ok(0); h1: call 3 Ok(0); h1: f monitor -; h1: call 4 Ok(0); h1: call 5 Ok(0)"
    );
}

#[test]
fn an_owner_that_disappears_leaves_a_failed_operation() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h2"], &[("f", ALL)], &[]);
    net.fence("h1", "h3", Action::Off);
    net.send_event("h2", Event::Peers(BTreeSet::from(["h2".into()])));
    let history = net.nodes[&NodeName::from("h2")].history();
    assert_eq!(history[0].state, State::Failed);
}

#[test]
fn unfencing_uses_every_device_that_unfences() {
    let mut net = Network::new(&["h1", "h2"]);
    net.features.unfences = true;
    net.configure(&["h1"], &[("a", ALL), ("b", ALL)], &[]);
    net.fence("h1", "h2", Action::On);
    net.finish_run(0);
    net.finish_run(0);
    assert_eq!(net.log(), "h1: a on h2; h1: b on h2; h1: done h2 by h1");
}

#[test]
fn new_peer_receives_history_and_cleanup_reaches_all_nodes() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h2"], &[("f", ALL)], &[]);
    net.fence("h1", "h3", Action::Off);
    net.finish_run(0);
    // A restarted daemon has no history and requests it from reachable peers.
    net.nodes.insert("h3".into(), Machine::new("h3".into(), 2));
    let all = BTreeSet::from(["h1".into(), "h2".into(), "h3".into()]);
    net.send_event("h3", Event::Peers(all));
    assert_eq!(net.nodes["h3"].history().len(), 1);
    net.log();
    net.send_event(
        "h3",
        Event::ToolRequest(7, FencerToolRequest::Cleanup(Some("h3".into()))),
    );
    assert_eq!(net.log(), "h3: tool 7 Done");
    for machine in net.nodes.values() {
        assert_eq!(machine.history(), []);
    }
}

#[test]
fn answers_tool_queries_for_devices_levels_and_history() {
    let mut net = Network::new(&["h1", "h2"]);
    let manual_device = crate::fencer::device::example("g", &[("pcmk_host_list", "h2 h9")]);
    let tool_request = |net: &mut Network, query| {
        net.send_event("h1", Event::ToolRequest(1, query));
        net.log()
    };
    let second = 1_000;
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Register(manual_device)),
        "h1: tool 1 Done"
    );
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Registered),
        r#"h1: tool 1 Names(["g"])"#
    );
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Able("h9".into(), second)),
        r#"h1: tool 1 Names(["g"])"#
    );
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Able("h1".into(), second)),
        "h1: tool 1 Names([])"
    );
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Targets("g".into(), second)),
        r#"h1: tool 1 Names(["h2", "h9"])"#
    );
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Targets("none".into(), second)),
        r#"h1: tool 1 NoDevice("none")"#
    );
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Status("g".into(), second)),
        "h1: g monitor -"
    );
    net.finish_run(0);
    assert_eq!(net.log(), "h1: tool 1 Done");
    // A configuration change does not remove a manually registered device.
    net.configure(&["h1"], &[], &[]);
    let level = |index, device: &str| Level {
        target: LevelTarget::Node("h2".into()),
        index,
        devices: vec![device.into()],
    };
    tool_request(&mut net, FencerToolRequest::Level(level(1, "missing")));
    net.fence("h1", "h2", Action::Off);
    let log = net.log();
    assert!(log.starts_with("h1: done h2 failed: "), "{log}");
    tool_request(
        &mut net,
        FencerToolRequest::Unlevel(LevelTarget::Node("h2".into()), 0),
    );
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.log(), "h1: g off h2");
    net.finish_run(0);
    net.log();
    net.disconnected.insert("h2".into());
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::History { gather: true }),
        ""
    );
    net.advance_to(1_999);
    assert_eq!(net.log(), "");
    net.advance_to(2_000);
    let log = net.log();
    assert!(log.starts_with("h1: tool 1 History(["), "{log}");
    assert_eq!(log.matches("Record {").count(), 2, "{log}");
    tool_request(&mut net, FencerToolRequest::Deregister("g".into()));
    assert_eq!(
        tool_request(&mut net, FencerToolRequest::Registered),
        "h1: tool 1 Names([])"
    );
}

#[test]
fn recent_fencing_within_tolerance_is_not_repeated() {
    let mut net = Network::new(&["h1"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.advance_to(50_000);
    net.fence("h1", "h2", Action::Off);
    net.finish_run(0);
    net.log();
    net.advance_to(59_000);
    let tolerant_request = |target: &str, action| Request {
        tolerance_ms: 10_000,
        action,
        ..request(target)
    };
    net.fence_with("h1", tolerant_request("h2", Action::Off));
    assert_eq!(net.log(), "h1: done h2 by h1");
    net.fence_with("h1", tolerant_request("h2", Action::Reboot));
    assert_eq!(net.log(), "h1: f reboot h2");
    net.finish_run(0);
    net.advance_to(70_000);
    net.log();
    net.fence_with("h1", tolerant_request("h2", Action::Off));
    assert_eq!(net.log(), "h1: f off h2");
}

#[test]
fn manual_confirmation_on_another_node_completes_fencing() {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::Reboot);
    net.log();
    let confirm = Command::Confirm {
        target: "h2".into(),
        client: "root".to_owned(),
    };
    net.send_event("h3", Event::Command(Box::new(confirm)));
    let log = net.log();
    assert!(log.contains("h1: done h2 by a human"), "{log}");
}

#[test]
fn hung_device_does_not_block_other_devices() {
    let mut net = Network::new(&["h1", "h2"]);
    let devices = [("a", ALL), ("b", &[][..])];
    net.configure(&["h1"], &devices, &[]);
    net.fence("h1", "h2", Action::Off);
    let log = net.log();
    assert!(log.contains("b list") && !log.contains("a off"), "{log}");
    net.advance_to(10_000);
    let log = net.log();
    assert!(log.contains("h1: a off h2"), "{log}");
}
