//! Steps a node's state machines and performs their effects. The production node state machine
//! connects the state machines, and the simulated world replaces the daemon's tokio loop. Retried
//! requests are in `writes`.

use std::time::Duration;

use super::network::NetMessage;
use super::node::node_index;
use super::world::{DaemonEvent, World};
use super::writes::Waiter;
use crate::cib::{self, Command};
use crate::coordinator::{self, PeerLiveness};
use crate::executor;
use crate::fencer;
use crate::guard::{GuardMessage, StopCall};
use crate::node::{self, Event, devices, two_node};
use crate::policy;
use crate::presence;
use crate::remote::session;
use crate::rpc::ToRemote;
use crate::seeded::{Bug, seeded};
use crate::terms::{ExecStatus, OcfExit, Verb};

impl World {
    /// Steps the node state machine with one event and performs its effects.
    pub(super) fn step_node(&mut self, n: usize, event: Event) {
        let node = &self.nodes[n];
        let mono = node.local_time(self.now);
        if !node.up {
            return;
        }
        let now = node::Now {
            mono,
            wall_s: self.wall_s(n),
            utc_offset_s: 0,
            cib: node.cib().clone(),
            index: node.view.state.index,
            presence: node.daemon.presence.snapshot(mono),
            two_node: node.view.two_node,
            lost_peer: node.view.lost_peer.clone(),
        };
        let mut effects = Vec::new();
        self.nodes[n].daemon.machine.step(&now, event, &mut effects);
        for effect in effects {
            self.observe_effect(n, &effect);
            self.perform(n, effect);
        }
    }

    fn perform(&mut self, n: usize, effect: node::Effect) {
        use node::Effect;
        match effect {
            Effect::Coordinator(event) => self.step_coordinator(n, event),
            Effect::Executor(event) => self.step_executor(n, event),
            Effect::Fencer(event) => self.step_fencer(n, event),
            Effect::Presence(event) => self.step_presence(n, event),
            Effect::Attributes(event) => self.step_attributes(n, event),
            Effect::VisibleCibChanged(cib) => {
                self.step_attributes(n, crate::attributes::Event::Cib(cib))
            }
            Effect::Guard(lease) => self.tell_guard(n, GuardMessage::Lease(lease)),
            Effect::StopPlan(plan, rules) => self.set_stop_plan(n, &plan, rules),
            Effect::AcceptCommands(accepts) => {
                self.nodes[n].daemon.accepts_commands = accepts;
                self.nodes[n].daemon.has_held_lease |= accepts;
            }
            Effect::TargetIncarnation(id, Some(incarnation)) => {
                self.nodes[n].daemon.incarnations.insert(id, incarnation);
            }
            Effect::TargetIncarnation(id, None) => {
                self.nodes[n].daemon.incarnations.remove(&id);
            }
            Effect::SendCommand {
                to,
                remote,
                term,
                command,
            } => self.send_command(n, (to, remote.is_some()), term, command),
            Effect::SendToRemote(_, command) => {
                let key = command.key().clone();
                if !self.send_to_remote(n, ToRemote::Execute(Box::new(command))) {
                    self.schedule_not_run_notice(n, key, "no connection".into(), false);
                }
            }
            Effect::TermForRemotes(term) => drop(self.send_to_remote(n, ToRemote::TermSeen(term))),
            Effect::WriteAttributes(id, command) => {
                self.write(n, command, None, Waiter::Attributes(id));
            }
            Effect::NotExecuted { key, why, alone } => {
                self.schedule_not_run_notice(n, key, why, alone)
            }
            Effect::Write(id, term, command) => {
                self.write(n, command, term, Waiter::Coordinator(id));
            }
            Effect::WriteReports(incarnation, reports) => {
                self.queue_reports(n, incarnation, reports)
            }
            Effect::QuorumLost => {
                self.discard_pending_reports(n);
                self.abandon_remote(n);
            }
            Effect::CatchUp(term) => self.catch_up(n, term),
            Effect::PeerFenced(number, result, human) => {
                self.with_raft(n, |raft| raft.peer_fenced(number, result, human));
                self.wake_raft(n);
            }
            Effect::LossTimeout(ms) => {
                self.with_raft(n, |raft| raft.set_loss_timeout(Duration::from_millis(ms)));
            }
            Effect::HandOver => {
                self.spawn(n, |raft| async move {
                    // The coordinator asks again if no other node takes over.
                    let _ = raft.step_down(None).await;
                    None
                });
            }
            Effect::Log(_, text) => self.trace(format_args!("{} logs: {text}", n + 1)),
            Effect::ApproveShutdown(to, term) => {
                self.send(n, node_index(to), NetMessage::Dismissal(term))
            }
            Effect::MayReload => self.on_reload_allowed(n),
            Effect::MayExit => self.nodes[n].daemon.may_leave = true,
            // The simulation has no tools that read the overlay, and no alerts.
            Effect::Overlay(_) | Effect::ConfigChanged(_) => {}
        }
    }

    /// Passes an input of the node state machine to the invariant checks.
    pub(super) fn observe_event(&mut self, n: usize, event: &Event) {
        match event {
            Event::Reports(reports) => {
                for report in reports {
                    self.check_report(n, report);
                }
            }
            Event::FencingResult(request, outcome)
                if outcome.result.is_ok()
                    && request.action.kills()
                    && two_node::raft_fencing_result(request, outcome).is_none() =>
            {
                self.record_death_notice(n, &request.target);
            }
            Event::FencingResult(request, _) => self.record_fencing_failure(n, &request.target),
            _ => {}
        }
    }

    /// Passes an effect of the node state machine to the invariant checks.
    fn observe_effect(&mut self, n: usize, effect: &node::Effect) {
        use node::Effect;
        match effect {
            Effect::Coordinator(coordinator::Event::Authority(authority, _)) => {
                self.trace(format_args!("{} {authority:?}", n + 1));
                self.clear_death_notices(n);
            }
            Effect::Coordinator(coordinator::Event::Peer(
                id,
                PeerLiveness::Alive { incarnation },
            )) => {
                self.record_incarnation(n, node_index(*id), *incarnation);
            }
            Effect::Executor(executor::Event::QuorumLost) => {
                self.nodes[n].isolated_since = self.now
            }
            Effect::Executor(executor::Event::Command(command)) => {
                self.record_command(n, n, command)
            }
            Effect::SendCommand {
                remote: Some(_),
                command,
                ..
            }
            | Effect::SendToRemote(_, command) => {
                self.record_command(n, self.nodes.len() - 1, command)
            }
            Effect::SendCommand { to, command, .. } => {
                self.record_command(n, node_index(*to), command)
            }
            Effect::Fencer(fencer::Event::Command(command)) => {
                let fencer::Command::Fence(request) = &**command else {
                    return;
                };
                let (target, action) = (&request.target, &request.action);
                self.trace(format_args!("{} fence {target} {action}", n + 1));
                if let Some(term) = request.term.filter(|_| action.kills()) {
                    self.record_fencing_request(term, target);
                }
            }
            _ => {}
        }
    }

    pub(super) fn step_coordinator(&mut self, n: usize, event: coordinator::Event) {
        let (mono, wall) = (self.nodes[n].local_time(self.now), self.wall_s(n));
        let mut effects = Vec::new();
        let begun = self.start_leader_cpu_timer(n);
        self.nodes[n]
            .daemon
            .coordinator
            .step(mono, wall, event, &mut effects);
        self.stop_cpu_timer(begun, |work| &mut work.coordinator_us);
        self.nodes[n].daemon.wakes.coordinator = self.nodes[n].daemon.coordinator.wake_at(mono);
        for effect in effects {
            if let coordinator::Effect::Plan { plan, cib, .. } = effect {
                let input = policy::Input {
                    causes: false,
                    ..policy::Input::at(wall)
                };
                let begun = self.start_leader_cpu_timer(n);
                let scheduler_cache = &mut self.nodes[n].daemon.scheduler_cache;
                let outcome = policy::schedule_cached(cib.root(), &input, scheduler_cache);
                self.stop_cpu_timer(begun, |work| &mut work.policy_us);
                self.counters.plans += 1;
                self.check_graph(&cib, &input, &outcome.graph);
                let planned = coordinator::Event::Planned {
                    plan,
                    graph: Box::new(outcome.graph),
                };
                // Scheduling takes longer in a large cluster.
                let after = 2 + self.random_below(8) + u64::from(self.scenario.more / 10);
                self.schedule_daemon_event(n, after, DaemonEvent::Coordinator(planned));
                continue;
            }
            // Record the fencing decision now, so that the check uses what the coordinator knew at
            // the time of the decision. More events may arrive before the effect is performed.
            if let coordinator::Effect::Fence { target, action, .. } = &effect
                && action.kills()
            {
                self.record_fencing_decision(n, target);
            }
            self.schedule_daemon_event(n, 0, DaemonEvent::Node(Event::Coordinator(effect)));
        }
    }

    pub(super) fn step_presence(&mut self, n: usize, event: presence::Event) {
        let mono = self.nodes[n].local_time(self.now);
        let piggyback = self.nodes[n].replica.as_ref().map(|it| it.raft.piggyback());
        match (&event, &piggyback) {
            (presence::Event::Heartbeat(it), Some(raft)) => {
                raft.incoming(it.node, it.raft_term, mono);
            }
            (presence::Event::Response { from, answer }, Some(raft)) => {
                raft.incoming(*from, answer.raft_term, mono);
            }
            _ => {}
        }
        let raft_term = |to| piggyback.as_ref()?.outgoing(to, mono);
        let mut effects = Vec::new();
        let begun = self.start_leader_cpu_timer(n);
        self.nodes[n]
            .daemon
            .presence
            .step(mono, event, &mut effects);
        self.stop_cpu_timer(begun, |work| &mut work.presence_us);
        self.nodes[n].daemon.wakes.presence = self.nodes[n].daemon.presence.wake_at(mono);
        let view = self.nodes[n].daemon.presence.snapshot(mono);
        if view.held {
            GuardMessage::for_renewal(&view).for_each(|it| self.tell_guard(n, it));
        }
        for effect in effects {
            match effect {
                presence::Effect::SendHeartbeat(to, mut heartbeat) => {
                    heartbeat.raft_term = raft_term(to);
                    self.send(n, node_index(to), NetMessage::Heartbeat(heartbeat));
                }
                presence::Effect::SendResponse(to, mut response) => {
                    response.raft_term = raft_term(to);
                    self.send(n, node_index(to), NetMessage::VoterResponse(response));
                }
                presence::Effect::PersistRecord(voter_record) => {
                    // If the daemon exits before the confirmation, the write may or may not have
                    // reached the disk.
                    if self.random_below(2) == 0 {
                        self.nodes[n].voter_record = Some(voter_record);
                    }
                    let written = self.fsync_ms();
                    self.schedule_daemon_event(
                        n,
                        written,
                        DaemonEvent::VoterRecordWritten(voter_record),
                    );
                }
                // The failure detector has its own thread, so its effect arrives after the current
                // step.
                effect => {
                    self.schedule_daemon_event(n, 0, DaemonEvent::Node(Event::Presence(effect)))
                }
            }
        }
    }

    pub(super) fn with_origin(&self, n: usize, command: Command, client: &str) -> Command {
        let origin = cib::Origin {
            node: self.nodes[n].name.to_string(),
            client: client.into(),
            ..cib::Origin::default()
        };
        command.from(origin).at(self.wall_s(n))
    }

    pub(super) fn step_executor(&mut self, n: usize, event: executor::Event) {
        let now = executor::Now {
            mono: self.nodes[n].local_time(self.now),
            wall_s: self.wall_s(n),
        };
        let requested = self.requested_operation(n, &event);
        let mut effects = Vec::new();
        self.nodes[n].daemon.executor.step(now, event, &mut effects);
        if let Some(requested) = requested
            && !effects.iter().any(|it| requested.is_rejected_by(it))
        {
            self.record_command_accepted(requested);
        }
        self.nodes[n].calls = self.nodes[n].daemon.executor.last_call();
        let mut reports = Vec::new();
        for effect in effects {
            use executor::Effect;
            match effect {
                Effect::Report(report) => reports.push(*report),
                Effect::Run(run, call) => self.begin_agent_call(n, run, &call),
                Effect::Device(run, task) => self.schedule_daemon_event(
                    n,
                    0,
                    DaemonEvent::Fencer(devices::device_call_event(run, &task)),
                ),
                Effect::Link(run, task) => self.run_connection_task(n, run, &task),
                Effect::Kill(run) => {
                    if self.nodes[n].daemon.runs.remove(&run).is_some() {
                        let mut outcome =
                            executor::Outcome::failed(ExecStatus::Error, OcfExit::ERROR, "killed");
                        outcome.killed = true;
                        self.schedule_daemon_event(
                            n,
                            1,
                            DaemonEvent::Executor(executor::Event::Ended(run, outcome)),
                        );
                    }
                }
                Effect::ReadMetadata(agent) => {
                    let metadata = executor::Metadata::default();
                    let event =
                        executor::Event::Metadata(agent, Some(std::sync::Arc::new(metadata)));
                    self.schedule_daemon_event(n, 1, DaemonEvent::Executor(event));
                }
                Effect::Refused(op, why) => {
                    self.trace(format_args!("{} refused {op} {why}", n + 1))
                }
                Effect::KillGroup(rsc) => self.kill_cgroup(n, rsc.as_str()),
                Effect::MayRun(stop) => {
                    let daemon = &mut self.nodes[n].daemon;
                    daemon.is_may_run_changed |= daemon.may_run.insert(stop.rsc.clone());
                    if !seeded(Bug::GuardNotTold) {
                        let is_promoted = stop.task == Verb::Demote;
                        self.tell_guard(n, GuardMessage::Promoted(stop.rsc.clone(), is_promoted));
                        self.tell_guard(n, GuardMessage::MayRun(StopCall::from(&stop)));
                    }
                }
                Effect::Stopped(rsc) => {
                    let daemon = &mut self.nodes[n].daemon;
                    daemon.is_may_run_changed |= daemon.may_run.remove(&rsc);
                    self.tell_guard(n, GuardMessage::Gone(rsc));
                }
            }
        }
        match (reports.is_empty(), self.nodes[n].is_remote()) {
            (true, _) => {}
            (false, true) => self.step_session(n, session::Event::Reported(reports)),
            (false, false) => {
                self.schedule_daemon_event(n, 0, DaemonEvent::Node(Event::Reports(reports)))
            }
        }
    }

    fn write_fencing_entry(
        &mut self,
        n: usize,
        now: crate::clock::Mono,
        write: fencer::log::LogWrite,
    ) {
        let incarnation = self.nodes[n].daemon.presence.snapshot(now).incarnation;
        self.spawn(n, |raft| async move {
            let is_accepted = crate::fencing_log::write(&raft, &write, incarnation).await;
            Some(DaemonEvent::FencingWritten(write, is_accepted))
        });
    }

    pub(super) fn step_fencer(&mut self, n: usize, event: fencer::Event) {
        let order = self.with_raft(n, crate::fencing_log::order);
        let (random, wall_ms) = (self.next_random(), self.wall_ms(n));
        let node = &mut self.nodes[n];
        let now = fencer::Now {
            mono: node.local_time(self.now),
            wall_ms,
            random,
            // A remote node has no log.
            order: order.unwrap_or(fencer::FencingOrder::Local),
        };
        let mut effects = Vec::new();
        node.daemon.fencer.step(now, event, &mut effects);
        for effect in effects {
            use fencer::Effect;
            match effect {
                Effect::Run(run, call) => self.run_fence_agent(n, run, &call),
                Effect::Write(write) => self.write_fencing_entry(n, now.mono, write),
                Effect::ReadFeatures(agent) => {
                    let features = self.fence_agent_features();
                    self.schedule_daemon_event(
                        n,
                        1,
                        DaemonEvent::Fencer(fencer::Event::FeaturesRead(agent, Some(features))),
                    );
                }
                Effect::Send(name, message) => {
                    let Some(to) = self.nodes.iter().position(|m| m.name == name) else {
                        continue;
                    };
                    if self.can_reach(n, to) {
                        self.send(n, to, NetMessage::Fencer(Box::new(message)));
                    } else {
                        self.schedule_daemon_event(
                            n,
                            300,
                            DaemonEvent::Fencer(fencer::Event::Undelivered(name, message)),
                        );
                    }
                }
                Effect::Done(request, op, outcome) => {
                    self.trace(format_args!(
                        "{} fenced {} {outcome:?}",
                        n + 1,
                        request.target
                    ));
                    if self.end_operator_fencing(n, (&request, &op), &outcome) {
                        continue;
                    }
                    self.schedule_daemon_event(
                        n,
                        0,
                        DaemonEvent::Node(Event::FencingResult(request, outcome)),
                    );
                }
                Effect::DeviceDone { call, result } => {
                    self.schedule_daemon_event(
                        n,
                        0,
                        DaemonEvent::Executor(devices::device_result_event(call, result)),
                    );
                }
                Effect::Ended(record) => {
                    self.schedule_daemon_event(
                        n,
                        0,
                        DaemonEvent::Node(Event::FencingNotice(record)),
                    );
                }
                Effect::PoweredOff(name) => {
                    self.schedule_daemon_event(n, 0, DaemonEvent::Node(Event::PoweredOff(name)))
                }
                Effect::HistoryChanged => self.nodes[n].daemon.is_fencing_history_changed = true,
                Effect::Kill(run) => self.kill_fence_agent(n, run),
                Effect::Reply(..) => {}
                Effect::SelfFence(_) => {
                    self.check_needless_fencing(n, "is told to reset itself");
                    self.power_off(n, "self-fencing");
                }
            }
        }
    }
}
