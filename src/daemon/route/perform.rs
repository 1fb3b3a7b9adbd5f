//! Performs the effects of the node state machine by passing them to local components, Raft or
//! peers.

use std::time::Duration;

use systole_admin::analysis::incidents::{Incident, IncidentKind};

use super::Router;
use crate::cib::Command;
use crate::clock::{Mono, wall_ms};
use crate::coordinator::WriteId;
use crate::deliver;
use crate::executor;
use crate::fencer;
use crate::node::Effect;
use crate::raft::ClientWrite;
use crate::result_writer::write_and_apply;
use crate::rpc::PeerRequest;
use crate::shared::RouterRequest;
use crate::terms::{NodeName, Term};

/// Delay between a new leader's attempts to catch up on earlier writes.
const CATCH_UP_RETRY_DELAY: Duration = Duration::from_millis(100);

impl Router {
    /// Keeps a suspension for the status while it lasts, and records it when it ends.
    fn track_suspension(&self, event: &executor::Event) {
        let mut suspension = self.shared.suspension.lock().expect("lock is not poisoned");
        match event {
            executor::Event::Suspend(addresses) => {
                let since = suspension.as_ref().map_or(Mono::now(), |it| it.1);
                *suspension = Some((
                    addresses.iter().map(|it| it.base().to_owned()).collect(),
                    since,
                ));
            }
            executor::Event::Resume | executor::Event::StopSuspended
                if let Some((resources, since)) = suspension.take() =>
            {
                let duration_ms = Mono::now().since(since);
                let from_ms = wall_ms().saturating_sub_unsigned(duration_ms);
                let nodes = vec![self.name.to_string()];
                self.incidents.record(
                    IncidentKind::Suspension,
                    Incident {
                        resources,
                        nodes,
                        from_ms,
                        duration_ms,
                    },
                );
            }
            _ => {}
        }
    }

    pub(super) async fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::Coordinator(event) => self.coordinator.send(event),
            Effect::Executor(event) => {
                self.track_suspension(&event);
                self.executor.send(event).await;
            }
            Effect::Fencer(event) => self.fencer.send(event).await,
            Effect::Presence(event) => self.presence.send(event).await,
            Effect::Attributes(event) => self.attributes.send(event).await,
            Effect::Guard(lease) => self.guard.send_lease(lease),
            Effect::StopPlan(plan, rules) => {
                let independent = self.apply_stop_plan(plan, rules);
                self.executor
                    .send(crate::executor::Event::IndependentAddresses(independent))
                    .await;
            }
            Effect::LossTimeout(ms) => {
                self.raft
                    .set_loss_timeout(std::time::Duration::from_millis(ms));
                self.executor
                    .send(crate::executor::Event::LossTimeout(ms))
                    .await;
            }
            Effect::HandOver => {
                let raft = self.raft.clone();
                tokio::spawn(async move {
                    if let Err(e) = raft.step_down(None).await {
                        tracing::warn!(error = %e, "failed to hand over leadership: {e}");
                    }
                });
            }
            Effect::TermForRemotes(term) => self.remote_connections.forward_term(term),
            Effect::AcceptCommands(held) => {
                let accepts_commands = &self.shared.held;
                accepts_commands.store(held, std::sync::atomic::Ordering::Release);
            }
            Effect::TargetIncarnation(node, incarnation) => {
                self.shared.incarnations.send_modify(|incarnations| {
                    match incarnation {
                        Some(incarnation) => incarnations.insert(node, incarnation),
                        None => incarnations.remove(&node),
                    };
                })
            }
            Effect::SendCommand {
                to,
                remote,
                term,
                command,
            } => {
                let (highest_term, incarnations) = (&self.highest_term, &self.shared.incarnations);
                deliver::deliver_command(
                    &self.notifier,
                    highest_term,
                    incarnations,
                    (to, remote),
                    term,
                    command,
                );
            }
            Effect::SendToRemote(node, command) => {
                let key = command.key().clone();
                if !self.remote_connections.send_command(&node, command).await {
                    let why = format!("{} has no connection to {node}", self.name);
                    self.notifier.notify_not_executed(key, why);
                }
            }
            Effect::ApproveShutdown(node, term) => {
                deliver::send_once(&self.peers, node, PeerRequest::Shutdown { term });
            }
            Effect::MayExit => {
                self.shared.leave.send_replace(true);
            }
            Effect::MayReload => drop(self.reload.take().map(|allow| allow.send(()))),
            Effect::NotExecuted { key, why, alone } => match alone {
                true => self.notifier.notify_not_executed_locally(key, why),
                false => self.notifier.notify_not_executed(key, why),
            },
            Effect::Write(id, term, command) => self.write(id, term, command),
            Effect::WriteAttributes(id, command) => self.write_attributes(id, command),
            Effect::WriteReports(incarnation, reports) => self.reports.write(incarnation, reports),
            Effect::QuorumLost => {
                self.reports.discard_queued();
                self.remote_connections.disconnect_all();
            }
            Effect::CatchUp(term) => self.catch_up(term),
            Effect::PeerFenced(number, result, human) => {
                self.raft.peer_fenced(number, result, human);
            }
            Effect::Overlay(cib) => {
                *self.shared.overlay.lock().expect("lock is not poisoned") = cib;
            }
            Effect::ConfigChanged(cib) => self.alerts.driver.set_config(cib),
            Effect::VisibleCibChanged(cib) => self.send_cib_to_attributes(cib).await,
            Effect::Log(level, text) => self.log(level, &text),
        }
    }

    fn write(&self, id: WriteId, term: Option<Term>, command: Command) {
        let (raft, router_requests) = (self.raft.clone(), self.router_requests.clone());
        tokio::spawn(async move {
            let (client, seq) = raft.next_write();
            let write = ClientWrite {
                term,
                ..ClientWrite::cib(client, seq, command)
            };
            let result = write_and_apply(&raft, write).await;
            let _ = router_requests.send(RouterRequest::Written(id, result));
        });
    }

    /// Logs a message of a state machine. The Raft term goes only to the journal, because tests and
    /// the demo parse the text lines.
    fn log(&self, level: tracing::Level, text: &str) {
        let term = self.raft.leadership().borrow().term.0;
        match level {
            tracing::Level::ERROR => tracing::error!(_term = term, "{text}"),
            tracing::Level::WARN => tracing::warn!(_term = term, "{text}"),
            tracing::Level::INFO => tracing::info!(_term = term, "{text}"),
            _ => tracing::debug!(_term = term, "{text}"),
        }
    }

    /// Runs a read barrier, and retries it for as long as this node is the leader in `term`. A
    /// failure may mean only that the leader briefly lost its majority. Giving up would leave the
    /// cluster without a coordinator until the next election.
    fn catch_up(&self, term: Term) {
        let (raft, router_requests) = (self.raft.clone(), self.router_requests.clone());
        let leadership = raft.leadership();
        tokio::spawn(async move {
            let is_leader = || {
                let now = *leadership.borrow();
                now.mine && now.term == term
            };
            while is_leader() && !router_requests.is_closed() {
                match raft.barrier().await {
                    Ok(_) => return drop(router_requests.send(RouterRequest::CaughtUp(term))),
                    Err(e) => tracing::warn!(
                        error = %e,
                        "this node is the leader, but failed to apply all committed log entries; \
                         retrying: {e}"
                    ),
                }
                tokio::time::sleep(CATCH_UP_RETRY_DELAY).await;
            }
        });
    }

    pub(super) fn send_to_fencer(&self, name: NodeName, message: fencer::Message) {
        let to = self.raft.local().member_named(name.as_str()).map(|m| m.id);
        let Some(to) = to else { return };
        let (peers, fencer) = (self.peers.clone(), self.fencer.clone());
        tokio::spawn(async move {
            let request = PeerRequest::Fencer(message.clone());
            if peers.call(to, &request).await.is_err() {
                fencer.send(fencer::Event::Undelivered(name, message)).await;
            }
        });
    }
}
