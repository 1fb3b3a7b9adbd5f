//! Routes coordinator and executor effects: commands to the local or a peer's executor, writes and
//! results to Raft or the overlay, and requests to the fencer.

use super::{Effect, Machine, Now};
use crate::cib::{self, Command};
use crate::coordinator::{self, CommandAuthority, NodeLevelAction};
use crate::executor;
use crate::fencer;
use crate::node::convert::{self, COORDINATOR_CLIENT};
use crate::node::reports::{self, ReportBatch};
use crate::presence;
use crate::terms::{NodeId, NodeName, Term, TransitionKey};

impl Machine {
    pub(super) fn on_coordinator(
        &mut self,
        now: &Now,
        effect: coordinator::Effect,
        effects: &mut Vec<Effect>,
    ) {
        use coordinator::Effect as CoordinatorEffect;
        if effect.needs_authority() && self.unacknowledged_authorities > 0 {
            let text = format!(
                "discarded a coordinator effect produced before the coordinator's authority changed: {effect:?}"
            );
            effects.push(Effect::Log(tracing::Level::DEBUG, text));
            return;
        }
        match effect {
            CoordinatorEffect::AuthorityAcknowledged => {
                self.unacknowledged_authorities = self.unacknowledged_authorities.saturating_sub(1)
            }
            // Forward the incarnation here, so that it stays in order with the coordinator's other
            // effects. If the incarnation came directly from the failure detector, it could
            // overtake queued commands that were meant for the previous incarnation.
            CoordinatorEffect::TargetIncarnation(node, incarnation) => {
                effects.push(Effect::TargetIncarnation(node, incarnation))
            }
            CoordinatorEffect::SendCommand(node, action_command) => {
                self.dispatch_graph_action(node, &action_command, effects)
            }
            CoordinatorEffect::SendRequest(node, key, node_action) => {
                self.dispatch_node_action(node, key, node_action, effects)
            }
            CoordinatorEffect::SendRemoteRequest(host, node, key, node_action) => {
                if let Some(command) = convert::node_action_command(self.term(), key, node_action) {
                    self.send_via_connection_host(host, node, self.term(), command, effects);
                }
            }
            CoordinatorEffect::Fence {
                key,
                term,
                target,
                action,
                timeout_ms,
                delay_ms,
            } => {
                let request =
                    convert::fence_request(&key, term, target, action, timeout_ms, delay_ms);
                // Watchdog fencing may be needed, and its wait depends on the target's lease.
                if self.fencing.watchdogs.contains_key(&request.target) {
                    self.configure_fencer_now(now, effects);
                }
                let command = Box::new(fencer::Command::Fence(request));
                effects.push(Effect::Fencer(fencer::Event::Command(command)));
            }
            CoordinatorEffect::WithdrawFencing(name) => {
                effects.push(Effect::Fencer(fencer::Event::Withdraw(name)))
            }
            CoordinatorEffect::HandOver if self.uses_overlay => {}
            CoordinatorEffect::HandOver => effects.push(Effect::HandOver),
            CoordinatorEffect::DenyLease(node, incarnation) => {
                let event = presence::Event::IncarnationFenced(node, incarnation);
                effects.push(Effect::Presence(event));
            }
            CoordinatorEffect::Write(id, command) => self.write_cib(now, id, command, effects),
            CoordinatorEffect::Settled { transition } => {
                let text =
                    format!("nothing to do after transition {transition}: the cluster is stable");
                effects.push(Effect::Log(tracing::Level::INFO, text));
            }
            CoordinatorEffect::Log(text) => effects.push(Effect::Log(tracing::Level::INFO, text)),
            CoordinatorEffect::Plan { .. } | CoordinatorEffect::TransitionEnded { .. } => {}
        }
    }

    fn dispatch_graph_action(
        &self,
        node: NodeId,
        action_command: &coordinator::ActionCommand,
        effects: &mut Vec<Effect>,
    ) {
        let Some(command) = convert::executor_command(action_command) else {
            let key = &action_command.action.key;
            let text = format!("action {key} cannot be run by an executor");
            effects.push(Effect::Log(tracing::Level::ERROR, text));
            return;
        };
        match (&action_command.action.router, &action_command.action.node) {
            (Some(_), Some(remote)) => {
                self.send_via_connection_host(
                    node,
                    remote.name.clone(),
                    action_command.term,
                    command,
                    effects,
                );
            }
            _ => self.send_command(node, action_command.term, command, effects),
        }
    }

    fn dispatch_node_action(
        &self,
        node: NodeId,
        key: TransitionKey,
        request: NodeLevelAction,
        effects: &mut Vec<Effect>,
    ) {
        match request {
            NodeLevelAction::Shutdown if node == self.settings.me => effects.push(Effect::MayExit),
            NodeLevelAction::Shutdown => effects.push(Effect::ApproveShutdown(node, self.term())),
            request => {
                if let Some(command) = convert::node_action_command(self.term(), key, request) {
                    self.send_command(node, self.term(), command, effects);
                }
            }
        }
    }

    fn send_command(
        &self,
        to: NodeId,
        term: Term,
        command: executor::Command,
        effects: &mut Vec<Effect>,
    ) {
        effects.push(if to == self.settings.me {
            Effect::Executor(executor::Event::Command(Box::new(command)))
        } else {
            let remote = None;
            Effect::SendCommand {
                to,
                remote,
                term,
                command,
            }
        });
    }

    /// Sends a command for a remote node to its connection host, which may be this node.
    fn send_via_connection_host(
        &self,
        host: NodeId,
        node: NodeName,
        term: Term,
        command: executor::Command,
        effects: &mut Vec<Effect>,
    ) {
        effects.push(if host == self.settings.me {
            Effect::SendToRemote(node, command)
        } else {
            Effect::SendCommand {
                to: host,
                remote: Some(node),
                term,
                command,
            }
        });
    }

    fn write_cib(
        &mut self,
        now: &Now,
        id: coordinator::WriteId,
        command: Command,
        effects: &mut Vec<Effect>,
    ) {
        let command = self.with_origin(now, command);
        if self.uses_overlay {
            let result = self.write_overlay(now, &command, effects);
            let written = coordinator::Event::Written { id, result };
            effects.push(Effect::Coordinator(written));
            return;
        }
        let term = match self.authority {
            CommandAuthority::Leader(term) => Some(term),
            CommandAuthority::None | CommandAuthority::Alone(_) => None,
        };
        effects.push(Effect::Write(id, term, command));
    }

    pub(super) fn with_origin(&self, now: &Now, command: Command) -> Command {
        let origin = cib::Origin {
            node: self.settings.name.to_string(),
            client: COORDINATOR_CLIENT.into(),
            ..cib::Origin::default()
        };
        command.from(origin).at(now.wall_s)
    }

    pub(super) fn on_reports(
        &mut self,
        now: &Now,
        reports: Vec<executor::Report>,
        effects: &mut Vec<Effect>,
    ) {
        for key in reports::completed_actions(&reports) {
            let done = coordinator::Event::ActionCompleted(key.clone());
            effects.push(Effect::Coordinator(done));
        }
        for (key, reason) in reports::rejected_actions(&reports) {
            let text = format!("action was not executed: {reason}");
            effects.push(Effect::Log(tracing::Level::INFO, text));
            effects.push(Effect::NotExecuted {
                key: key.clone(),
                why: format!("{reason} on {}", self.settings.name),
                alone: self.uses_overlay,
            });
        }
        if !self.uses_overlay {
            self.note_claims(&reports);
            effects.push(Effect::WriteReports(
                self.authority_inputs.incarnation,
                reports,
            ));
            return;
        }
        let mut waiting = reports.into();
        let (me, name) = (self.settings.me, self.settings.name.clone());
        while let Some(batch) = ReportBatch::take_next(&mut waiting, me, &name) {
            let Some(command) = batch.command(&self.cib, None) else {
                continue;
            };
            let command = self.with_origin(now, command);
            let written = self.write_overlay(now, &command, effects);
            if let Err(reason) = &written {
                let text = format!("failed to record an operation result: {reason}");
                effects.push(Effect::Log(tracing::Level::ERROR, text));
            }
            let confirmations = batch.confirmations(written.is_ok());
            effects.extend(confirmations.map(Effect::Executor));
        }
    }
}
