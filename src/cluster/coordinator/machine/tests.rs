//! Coordinator tests against a single CIB. Writes are applied immediately, and the test supplies
//! the graphs.

use std::sync::Arc;

use super::backoff::SHUTDOWN_RETRY_MS;
use super::*;
use crate::cib::apply;
use crate::cib::status::node_state::FENCED_BOOT_ID_ATTRIBUTE;
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record::{self, FailCountOffsets};
use crate::coordinator::join;
use crate::coordinator::types::{
    ActionCommand, FencingFailureReason, NodeLevelAction, PeerLiveness,
};
use crate::graph::{Action, ActionId, ActionKind, Graph, NodeRef, RscRef, Synapse, Task};
use crate::terms::{
    AgentName, Disks, ExecStatus, LeaseExpiryPolicy, NodeName, OcfExit, OpKey, TransitionKey, Verb,
};
use crate::xml::Element;

mod authority;
mod cold_start;
mod concurrency;
mod failures;
mod foreign_operations;
mod incarnations;
mod node_loss;
mod operator_fencing;
mod ownership_model;
mod remote;
mod takeover;

struct World {
    now: Mono,
    machine: CoordinatorMachine,
    cib: Cib,
    plan_requests: Vec<u64>,
    commands: Vec<Arc<ActionCommand>>,
    fenced: Vec<(TransitionKey, String)>,
    denied_leases: Vec<(NodeId, u64)>,
    node_requests: Vec<(NodeId, NodeLevelAction)>,
    remote_requests: Vec<(NodeId, NodeName, NodeLevelAction)>,
    messages: Vec<String>,
    /// Pending writes, if writes are delayed.
    delayed_writes: Option<Vec<(WriteId, Command)>>,
}

impl World {
    /// Creates three nodes, of which h1 is the local one, with these `crm_config` options.
    fn new(options: &[(&str, &str)]) -> Self {
        let mut root = Cib::empty().into_root();
        let mut set = Element::new("cluster_property_set").with("id", "o");
        for (name, value) in options {
            set.push(
                Element::new("nvpair")
                    .with("id", format!("o-{name}"))
                    .with("name", name)
                    .with("value", value),
            );
        }
        root.child_mut("configuration")
            .and_then(|c| c.child_mut("crm_config"))
            .expect("an empty CIB has options")
            .push(set);
        let machine = CoordinatorMachine::new(Settings {
            me: NodeId(1),
            seed: 7,
            actions_per_node: 4,
            startup_grace_ms: 20_000,
        });
        let (
            plan_requests,
            commands,
            fenced,
            denied_leases,
            node_requests,
            remote_requests,
            messages,
        ) = Default::default();
        Self {
            now: Mono(1_000),
            machine,
            cib: Cib::new(root),
            plan_requests,
            commands,
            fenced,
            denied_leases,
            node_requests,
            remote_requests,
            messages,
            delayed_writes: None,
        }
    }

    fn step(&mut self, event: Event) {
        let mut effects = Vec::new();
        self.machine
            .step(self.now, 1_700_000_000, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Plan { plan, .. } => self.plan_requests.push(plan),
                Effect::SendCommand(_, command) => self.commands.push(command),
                Effect::Fence { key, target, .. } => self.fenced.push((key, target.to_string())),
                Effect::SendRequest(node, _, request) => self.node_requests.push((node, request)),
                Effect::SendRemoteRequest(host, node, _, request) => {
                    self.remote_requests.push((host, node, request))
                }
                Effect::Log(text) => self.messages.push(text),
                Effect::Write(id, command) => match &mut self.delayed_writes {
                    Some(in_progress) => in_progress.push((id, command)),
                    None => self.commit(id, &command),
                },
                Effect::DenyLease(id, incarnation) => self.denied_leases.push((id, incarnation)),
                Effect::Settled { .. }
                | Effect::TransitionEnded { .. }
                | Effect::TargetIncarnation(..)
                | Effect::WithdrawFencing(_)
                | Effect::HandOver
                | Effect::AuthorityAcknowledged => {}
            }
        }
    }

    /// Returns the effect of a command that may be a lifecycle transition.
    fn resolve(&self, command: &Command) -> Command {
        let voters = (1..=3).map(NodeId).collect();
        match crate::lifecycle::Entry::read(command) {
            Some(entry) => entry.unwrap().resolve(&self.cib, &voters).unwrap(),
            None => command.clone(),
        }
    }

    fn commit(&mut self, id: WriteId, command: &Command) {
        let applied = apply(&self.cib, &self.resolve(command));
        let result = applied.answer.map(|_| ()).map_err(|e| e.to_string());
        let before = std::mem::replace(&mut self.cib, applied.cib);
        let after = self.cib.clone();
        self.step(Event::CibChanged { before, after });
        self.step(Event::Written { id, result });
    }

    /// Commits the pending writes in order and stops delaying writes.
    fn commit_delayed_writes(&mut self) {
        for (id, command) in self.delayed_writes.take().into_iter().flatten() {
            self.commit(id, &command);
        }
    }

    /// Applies a write from another source.
    fn write(&mut self, command: &Command) {
        let applied = apply(&self.cib, &self.resolve(command));
        applied.answer.expect("the write is valid");
        let before = std::mem::replace(&mut self.cib, applied.cib);
        let after = self.cib.clone();
        self.step(Event::CibChanged { before, after });
    }

    fn lead(&mut self) {
        let names = ["h1", "h2", "h3"];
        let members = (1..).map(NodeId).zip(names.map(NodeName::from)).collect();
        self.step(Event::Members(members));
        self.step(Event::Authority(
            CommandAuthority::Leader(Term(3)),
            self.cib.clone(),
        ));
        for id in 1..=3 {
            self.step(Event::Peer(
                NodeId(id),
                PeerLiveness::Alive {
                    incarnation: u64::from(id) * 10,
                },
            ));
        }
    }

    /// Returns a cluster in which h2 is unresponsive and being fenced.
    fn fencing_h2() -> (Self, TransitionKey) {
        let mut w = Self::new(&[("stonith-enabled", "true")]);
        w.lead();
        w.plan(vec![]);
        w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
        w.plan(vec![synapse(1, ActionKind::Cluster, "stonith", 2, &[])]);
        let (key, _) = w.fenced.pop().expect("fencing was requested");
        (w, key)
    }

    /// Answers the latest plan request with this graph.
    fn plan(&mut self, synapses: Vec<Synapse>) {
        let plan = *self.plan_requests.last().expect("a plan was requested");
        let graph = Box::new(Graph {
            synapses,
            ..Graph::default()
        });
        self.step(Event::Planned { plan, graph });
    }

    fn settle(&mut self) {
        while self.machine.status().busy {
            self.plan(vec![]);
        }
    }

    /// Reports the result of a command.
    fn result(&mut self, command: &ActionCommand, rc: i32) {
        self.report_status(command, ExecStatus::Done, rc);
    }

    /// Reports a command with any execution status.
    fn report_status(&mut self, command: &ActionCommand, status: ExecStatus, rc: i32) {
        let action = &command.action;
        let (node, rsc) = (
            action.node.clone().expect("the action has a node"),
            action.rsc.clone().expect("the action has a resource"),
        );
        let execution = record::Execution {
            agent: AgentName::new(&rsc.class, rsc.provider.as_deref(), &rsc.kind),
            op: action.op().expect("an action on a resource"),
            key: command.key.clone(),
            call_id: 1,
            status,
            rc: OcfExit(rc),
            exit_reason: String::new(),
            last_rc_change_s: Some(1_700_000_000),
            exec_ms: Some(3),
            queue_ms: Some(0),
            digests: record::Digests::default(),
            feature_set: String::new(),
            node: node.name.clone(),
            notify: None,
            migrate: None,
            container: None,
            shutdown_lock: None,
            ignore_failure: false,
            recurrence: Default::default(),
        };
        let identity = NodeIdentity::new(&node.uuid, node.name);
        self.write(&record::result(
            &identity,
            &execution,
            FailCountOffsets::from_cib(&self.cib),
        ));
    }

    fn attribute(&self, node: &str, name: &str) -> Option<String> {
        let state = self.cib.status()?.child_by_id("node_state", node)?;
        let set = state
            .child("transient_attributes")?
            .child("instance_attributes")?;
        let pair = set.children().find(|p| p.get("name") == Some(name))?;
        pair.get("value").map(str::to_owned)
    }

    fn state(&self, node: &str, name: &str) -> Option<String> {
        self.cib
            .status()?
            .child_by_id("node_state", node)?
            .get(name)
            .map(str::to_owned)
    }
}

/// Returns the `node_state` of a node that has requested a shutdown.
fn shutdown_requested_state(node: &str) -> Element {
    let text = format!(
        r#"<node_state id="{node}"><transient_attributes id="{node}"><instance_attributes id="a">
        <nvpair id="s" name="shutdown" value="17"/></instance_attributes></transient_attributes></node_state>"#
    );
    crate::xml::parse(text, &crate::xml::Limits::CIB).expect("well-formed")
}

fn synapse(id: u32, kind: ActionKind, task: &str, node: u32, inputs: &[u32]) -> Synapse {
    let key = format!("vip_{task}_0");
    let mut action = Action::new(ActionId(id), kind, Task::read(kind, task), &key);
    action.node = Some(NodeRef {
        name: format!("h{node}").into(),
        uuid: node.to_string().into(),
    });
    if kind == ActionKind::Resource {
        action.rsc = Some(
            RscRef {
                id: "vip".into(),
                long_id: None,
                class: "ocf".into(),
                provider: Some("heartbeat".into()),
                kind: "IPaddr2".into(),
            }
            .into(),
        );
    }
    Synapse {
        priority: 0,
        action,
        inputs: inputs.iter().copied().map(ActionId).collect(),
    }
}

fn run(id: u32, task: &str, node: u32, inputs: &[u32]) -> Synapse {
    synapse(id, ActionKind::Resource, task, node, inputs)
}

// rules/cluster §9.4, §10.2
#[test]
fn executes_graph_in_order_then_replans() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "stop", 1, &[]), run(2, "start", 2, &[1])]);
    assert_eq!(w.commands.len(), 1, "the start waits for the stop");
    let stop = Arc::clone(&w.commands[0]);
    assert_eq!((stop.term, stop.action.task.as_str()), (Term(3), "stop"));
    let plans_before = w.plan_requests.len();
    w.result(&stop, 0);
    let start = Arc::clone(&w.commands[1]);
    w.result(&start, 0);
    assert_eq!(w.plan_requests.len(), plans_before + 1);
    w.plan(vec![]);
    assert!(!w.machine.status().busy);
}

#[test]
fn notification_of_a_blocked_action_is_sent_once() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "notify", 1, &[])]);
    let notification = w.commands.remove(0);
    w.result(&notification, 0);
    w.plan(vec![run(1, "notify", 1, &[])]);
    assert!(w.commands.is_empty() && !w.machine.status().busy);
}

#[test]
fn moving_resource_runs_until_its_new_node_has_probed_it() {
    for (probed_node, expected) in [(2, &["monitor"][..]), (3, &["stop", "monitor"])] {
        let mut w = World::new(&[]);
        w.lead();
        w.plan(vec![
            run(1, "stop", 1, &[]),
            run(2, "monitor", probed_node, &[]),
            run(3, "start", 2, &[1, 2]),
        ]);
        let tasks: Vec<&str> = w
            .commands
            .iter()
            .map(|it| it.action.task.as_str())
            .collect();
        assert_eq!(tasks, expected);
        let probe = w.commands.pop().unwrap();
        w.result(&probe, probe.key.target_rc);
        assert_eq!(w.commands[0].action.task, Verb::Stop);
    }
}

#[test]
fn demotion_and_stop_of_a_second_copy_do_not_wait_for_a_new_node() {
    for mut plan in [
        vec![run(1, "demote", 1, &[])],
        vec![run(1, "stop", 1, &[]), run(2, "stop", 3, &[])],
    ] {
        let mut w = World::new(&[]);
        w.lead();
        let urgent = plan.len();
        plan.extend([run(3, "monitor", 2, &[]), run(4, "start", 2, &[1, 3])]);
        w.plan(plan);
        assert_eq!(w.commands.len(), urgent + 1);
    }
}

/// A plan made between the stop and the start would place the resource without its stickiness.
#[test]
fn restart_continues_after_it_has_cleared_the_record_of_a_probe() {
    let mut w = World::new(&[]);
    w.lead();
    let mut probe = run(1, "monitor", 1, &[]);
    let mut clear = probe.clone();
    (clear.action.kind, clear.action.task) = (ActionKind::Cluster, Task::ClearFailures);
    let expected = ("CRM_meta_op_target_rc".into(), "7".into());
    probe.action.attributes.push(expected);
    w.plan(vec![probe]);
    let probe = w.commands.remove(0);
    w.result(&probe, 0);
    let has_record = |w: &World| w.cib.root().find_id("vip_last_failure_0").is_some();
    assert!(has_record(&w));
    w.plan(vec![
        clear,
        run(2, "stop", 1, &[]),
        run(3, "start", 1, &[2]),
    ]);
    assert!(!has_record(&w));
    let stop = w.commands.remove(0);
    w.result(&stop, 0);
    assert_eq!(w.commands.len(), 1, "the start follows");
}

#[test]
fn node_action_limit_bounds_concurrency() {
    let mut w = World::new(&[("node-action-limit", "1")]);
    w.lead();
    w.plan(vec![run(1, "stop", 1, &[]), run(2, "start", 1, &[])]);
    assert_eq!(w.commands.len(), 1);
    let first = Arc::clone(&w.commands[0]);
    w.result(&first, 0);
    assert_eq!(w.commands.len(), 2);
}

#[test]
fn transition_delay_batches_changes() {
    let mut w = World::new(&[("transition-delay", "5s")]);
    w.lead();
    assert!(w.plan_requests.is_empty());
    assert!(w.machine.status().busy);
    assert_eq!(w.machine.wake_at(w.now), Some(w.now.plus(5_000)));
    w.now = w.now.plus(4_000);
    w.write(&Command::create(
        "resources",
        Element::new("primitive")
            .with("id", "late")
            .with("class", "systemd")
            .with("type", "late"),
    ));
    assert!(
        w.plan_requests.is_empty(),
        "further changes do not extend the delay"
    );
    w.now = w.now.plus(1_000);
    w.step(Event::Tick);
    assert_eq!(w.plan_requests.len(), 1);
    w.plan(vec![]);
    assert!(!w.machine.status().busy);
}

#[test]
fn rules_on_options_use_local_time() {
    // The tests run at 22:13 UTC.
    let is_delayed = |utc_offset_s: i32| {
        let mut w = World::new(&[]);
        let set = r#"<cluster_property_set id="late"><rule id="r">
            <date_expression id="d" operation="date_spec"><date_spec id="s" hours="23"/>
            </date_expression></rule><nvpair id="p" name="transition-delay" value="5s"/>
            </cluster_property_set>"#;
        let set = crate::xml::parse(set, &crate::xml::Limits::CIB).expect("well-formed");
        w.write(&Command::create("crm_config", set));
        w.machine.utc_offset_s = utc_offset_s;
        w.lead();
        w.plan_requests.is_empty()
    };
    assert_eq!([0, 3_600].map(is_delayed), [false, true]);
}

#[test]
fn promote_waits_for_probes_of_other_instances() {
    let mut w = World::new(&[]);
    w.lead();
    let mut probe = run(1, "monitor", 3, &[]);
    probe.action.attributes = vec![("CRM_meta_op_target_rc".into(), "7".into())];
    w.plan(vec![run(2, "promote", 2, &[]), probe.clone()]);
    assert_eq!(w.commands.len(), 1);
    let command = Arc::clone(&w.commands[0]);
    assert_eq!(command.action.task, Verb::Monitor);
    w.result(&command, 7);
    assert_eq!(w.commands.len(), 2);
    assert_eq!(w.commands[1].action.task, Verb::Promote);
    // If the probe finds a promoted instance, the promotion does not run.
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(2, "promote", 2, &[]), probe]);
    let command = Arc::clone(&w.commands[0]);
    w.result(&command, 8);
    assert_eq!(w.commands.len(), 1);
}

#[test]
fn cancel_completes_despite_last_failure_entry() {
    let mut w = World::new(&[]);
    w.lead();
    let interval = || ("CRM_meta_interval".into(), "5000".into());
    let mut monitor = run(1, "monitor", 2, &[]);
    monitor.action.attributes = vec![interval()];
    w.plan(vec![monitor]);
    let command = Arc::clone(&w.commands[0]);
    w.result(&command, 1);
    assert!(w.cib.root().find_id("vip_last_failure_0").is_some());
    let mut cancel = run(1, "cancel", 2, &[]);
    let operation = ("CRM_meta_operation".into(), "monitor".into());
    cancel.action.attributes = vec![interval(), operation];
    w.plan(vec![cancel.clone()]);
    w.step(Event::Tick);
    assert_eq!(w.machine.status().in_flight, Vec::<String>::new());
    w.commands.clear();
    w.plan(vec![cancel]);
    assert!(w.commands.is_empty() && !w.machine.status().busy);
}

#[test]
fn pseudo_only_graph_does_not_trigger_replan() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![synapse(0, ActionKind::Pseudo, "stopped", 1, &[])]);
    assert_eq!(w.plan_requests.len(), 1, "{:?}", w.messages);
}

#[test]
fn repeated_identical_plan_backs_off() {
    let mut w = World::new(&[]);
    w.lead();
    for _ in 0..3 {
        w.plan(vec![run(1, "start", 1, &[])]);
        let command = Arc::clone(w.commands.last().expect("a command was sent"));
        w.result(&command, 0);
    }
    let commands = w.commands.len();
    assert_eq!(commands, 3);
    w.plan(vec![run(1, "start", 1, &[])]);
    assert_eq!(w.commands.len(), commands, "{:?}", w.messages);
    let status = w.machine.status();
    assert!(!status.busy);
    assert_eq!(status.repeating_actions, ["vip_start_0 on h1"]);
    let plans_before = w.plan_requests.len();
    w.now = w.now.plus(10_000);
    w.step(Event::Tick);
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 1,
        "the plan is retried"
    );
    w.plan(vec![run(1, "start", 1, &[])]);
    assert_eq!(w.commands.len(), commands + 1);
    let command = Arc::clone(w.commands.last().expect("a command was sent"));
    w.result(&command, 0);
    w.plan(vec![]);
    assert!(w.machine.status().repeating_actions.is_empty());
}

#[test]
fn nodes_join_and_new_incarnation_clears_history() {
    let mut w = World::new(&[]);
    w.lead();
    for id in ["1", "2", "3"] {
        assert_eq!(w.state(id, "join").as_deref(), Some("member"));
    }
    w.plan(vec![run(1, "start", 2, &[])]);
    let start = Arc::clone(&w.commands[0]);
    w.result(&start, 0);
    let history = |w: &World| {
        w.cib
            .status()
            .and_then(|s| s.child_by_id("node_state", "2")?.child("lrm"))
            .is_some()
    };
    assert!(history(&w));
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    assert!(!history(&w));
    assert_eq!(w.state("2", "incarnation").as_deref(), Some("21"));
    assert_eq!(w.state("2", "probe-all").as_deref(), Some("true"));
    assert_eq!(
        w.state("3", "probe-all"),
        None,
        "h3 is in its first incarnation"
    );
}

#[test]
fn delete_clears_orphan_history_without_running_agent() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "stop", 2, &[]), run(2, "delete", 2, &[1])]);
    let stop = Arc::clone(&w.commands[0]);
    let history = |w: &World| w.cib.root().find_id("vip").is_some();
    w.result(&stop, 0);
    assert_eq!(w.commands.len(), 1, "only the stop runs an agent");
    assert_eq!(
        w.node_requests,
        [(NodeId(2), NodeLevelAction::DeleteHistory("vip".into()))]
    );
    assert!(!history(&w));
    w.plan(vec![]);
    assert!(!w.machine.status().busy);
}

#[test]
fn rejected_command_triggers_replan() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[]), run(2, "start", 3, &[])]);
    let (start, other) = (Arc::clone(&w.commands[0]), Arc::clone(&w.commands[1]));
    let plans_before = w.plan_requests.len();
    let not_done = |command: &ActionCommand| Event::CommandRejected {
        key: command.key.clone(),
        reason: "vip_start_0: the node leaves".into(),
    };
    w.step(not_done(&start));
    w.plan(vec![run(1, "start", 1, &[])]);
    assert_eq!(w.commands.len(), 2, "the other command is still in flight");
    w.result(&other, 0);
    assert_eq!(w.plan_requests.len(), plans_before + 2, "{:?}", w.messages);
    w.plan(vec![]);
    w.step(not_done(&other));
    assert!(
        !w.machine.status().busy,
        "the command had already completed"
    );
}

#[test]
fn commands_that_keep_being_rejected_are_retried_after_a_pause() {
    let mut w = World::new(&[]);
    w.lead();
    let reject_next = |w: &mut World| {
        w.plan(vec![run(1, "start", 2, &[])]);
        let plans_before = w.plan_requests.len();
        w.step(Event::CommandRejected {
            key: w.commands.last().unwrap().key.clone(),
            reason: "no connection".into(),
        });
        w.plan_requests.len() > plans_before
    };
    assert!((0..10).all(|_| reject_next(&mut w)));
    assert!(!reject_next(&mut w));
    assert!(w.machine.status().busy, "a plan is still due");
    let plans_before = w.plan_requests.len();
    w.now = w.now.plus(2_000);
    w.step(Event::Tick);
    assert_eq!(w.plan_requests.len(), plans_before + 1);
    w.plan(vec![]);
    assert!(!w.machine.status().busy);
}

#[test]
fn new_incarnation_fails_in_flight_commands() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[])]);
    let plans_before = w.plan_requests.len();
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 21 },
    ));
    assert_eq!(w.plan_requests.len(), plans_before + 1, "{:?}", w.messages);
}

/// Whether the CIB has a pending operation for the resource on a node.
fn pending_on(w: &World, node: &str) -> bool {
    let state = w
        .cib
        .status()
        .and_then(|s| s.child_by_id("node_state", node));
    let entry = state.and_then(|state| state.find_id("vip_last_0"));
    entry.is_some_and(|op| op.get("op-status") == Some("-1"))
}

#[test]
fn command_stays_in_flight_until_lease_expires() {
    let mut w = World::new(&[("stonith-enabled", "false")]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[])]);
    let (plans_before, start) = (w.plan_requests.len(), Arc::clone(&w.commands[0]));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    assert_eq!(
        w.plan_requests.len(),
        plans_before,
        "the start may still be running"
    );
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    w.result(&start, 0);
    assert_eq!(w.plan_requests.len(), plans_before + 1);

    w.plan(vec![run(1, "stop", 2, &[])]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Expired));
    assert_eq!(
        w.plan_requests.len(),
        plans_before + 2,
        "the lease has expired"
    );
}

#[test]
fn start_on_unresponsive_node_is_recorded_as_pending_before_fencing() {
    let mut w = World::new(&[("stonith-enabled", "true")]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[]), run(2, "stop", 3, &[])]);
    assert!(!pending_on(&w, "2"));
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    assert!(
        pending_on(&w, "2"),
        "otherwise the resource would start elsewhere before the loss is proven"
    );
    w.step(Event::Peer(NodeId(3), PeerLiveness::Silent { heard: true }));
    assert!(
        !pending_on(&w, "3"),
        "a stop cannot make the resource active twice"
    );
}

#[test]
fn new_coordinator_queries_pending_operations() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[])]);
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    w.step(Event::Authority(CommandAuthority::None, w.cib.clone()));
    w.node_requests.clear();
    w.step(Event::Authority(
        CommandAuthority::Leader(Term(4)),
        w.cib.clone(),
    ));
    w.step(Event::Peer(
        NodeId(2),
        PeerLiveness::Alive { incarnation: 20 },
    ));
    let op = OpKey::new("vip", "start", 0);
    assert_eq!(
        w.node_requests,
        [(NodeId(2), NodeLevelAction::ReportOutcome(op))]
    );
}

#[test]
fn missed_changes_query_in_flight_commands_without_abandoning_them() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[])]);
    let (plans_before, start) = (w.plan_requests.len(), Arc::clone(&w.commands[0]));
    w.step(Event::ChangesMissed);
    let op = OpKey::new("vip", "start", 0);
    assert_eq!(
        w.node_requests,
        [(NodeId(2), NodeLevelAction::ReportOutcome(op))]
    );
    w.plan(vec![run(1, "start", 1, &[])]);
    assert_eq!(w.commands.len(), 1, "the command is still in flight");
    w.result(&start, 0);
    assert_eq!(w.plan_requests.len(), plans_before + 2, "{:?}", w.messages);
}

#[test]
fn failed_start_is_fatal_and_blocks_dependents() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[]), run(2, "monitor", 2, &[1])]);
    let plans_before = w.plan_requests.len();
    let start = Arc::clone(&w.commands[0]);
    w.result(&start, 1);
    assert_eq!(w.commands.len(), 1);
    assert_eq!(
        w.attribute("2", "fail-count-vip#start_0").as_deref(),
        Some("INFINITY")
    );
    assert!(w.attribute("2", "last-failure-vip#start_0").is_some());
    assert_eq!(w.plan_requests.len(), plans_before + 1);
}

#[test]
fn fail_counts_accumulate() {
    let mut w = World::new(&[]);
    w.lead();
    let mut promote = run(1, "promote", 2, &[]);
    promote.action.key = "vip_promote_0".into();
    for expected in ["1", "2"] {
        w.plan(vec![promote.clone()]);
        let command = Arc::clone(w.commands.last().expect("a command was sent"));
        w.result(&command, 1);
        assert_eq!(
            w.attribute("2", "fail-count-vip#promote_0").as_deref(),
            Some(expected)
        );
    }
}

// rules/cluster §8.4
#[test]
fn node_loss_fails_in_flight_commands() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[])]);
    let plans_before = w.plan_requests.len();
    w.step(Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true }));
    assert!(w.plan_requests.len() > plans_before);
}

// rules/cluster §10, §10.1
#[test]
fn configuration_change_aborts_pending_actions() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "stop", 1, &[]), run(2, "start", 2, &[1])]);
    let primitive = Element::new("primitive")
        .with("id", "new")
        .with("class", "ocf")
        .with("provider", "systole")
        .with("type", "Dummy");
    w.write(&Command::create("resources", primitive));
    w.plan(vec![run(1, "stop", 1, &[]), run(2, "start", 2, &[1])]);
    let stop = Arc::clone(&w.commands[0]);
    let plans_before = w.plan_requests.len();
    w.result(&stop, 0);
    assert_eq!(w.commands.len(), 1, "the start is not dispatched");
    assert_eq!(w.plan_requests.len(), plans_before + 1);
}

// rules/cluster §9.3
#[test]
fn overdue_action_is_recorded_as_timed_out() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![run(1, "start", 2, &[])]);
    w.now = w.now.plus(20_000 + 60_000 + 1);
    w.step(Event::Tick);
    assert_eq!(
        w.attribute("2", "fail-count-vip#start_0").as_deref(),
        Some("INFINITY")
    );
}

// rules/cluster §12.3
#[test]
fn coordinator_shuts_down_last() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![]);
    w.write(&Command::modify("status", shutdown_requested_state("1")));
    let mut shutdown = synapse(1, ActionKind::Cluster, "do_shutdown", 1, &[]);
    shutdown.action.downed = vec!["1".into()];
    w.plan(vec![shutdown, run(2, "start", 2, &[])]);
    assert!(w.node_requests.is_empty());
    assert_eq!(w.state("1", "expected").as_deref(), Some("down"));
    let start = Arc::clone(&w.commands[0]);
    w.result(&start, 0);
    assert_eq!(w.node_requests, [(NodeId(1), NodeLevelAction::Shutdown)]);
}

// rules/cluster §12.3
#[test]
fn approved_shutdown_is_repeated_only_after_a_delay() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![]);
    w.write(&Command::modify("status", shutdown_requested_state("2")));
    let shutdown = || vec![synapse(1, ActionKind::Cluster, "do_shutdown", 2, &[])];
    w.plan(shutdown());
    w.plan(shutdown());
    assert_eq!(w.node_requests, [(NodeId(2), NodeLevelAction::Shutdown)]);
    w.now = w.now.plus(SHUTDOWN_RETRY_MS);
    w.step(Event::Tick);
    w.plan(shutdown());
    assert_eq!(w.node_requests.len(), 2);
}

#[test]
fn leader_repeats_its_own_approval_at_once() {
    let mut w = World::new(&[]);
    w.lead();
    w.plan(vec![]);
    w.write(&Command::modify("status", shutdown_requested_state("1")));
    for approvals in 1..=2 {
        w.plan(vec![synapse(1, ActionKind::Cluster, "do_shutdown", 1, &[])]);
        assert_eq!(w.node_requests.len(), approvals);
        w.machine.schedule.request(PlanReason::Complete);
        w.step(Event::Tick);
    }
}

#[test]
fn unsatisfiable_input_ends_transition_without_replan() {
    let mut w = World::new(&[]);
    w.lead();
    let plans_before = w.plan_requests.len();
    w.plan(vec![run(2, "monitor", 2, &[1])]);
    assert!(w.commands.is_empty());
    assert_eq!(
        w.plan_requests.len(),
        plans_before,
        "replanning would return the same graph"
    );
    assert!(!w.machine.status().busy);
}
