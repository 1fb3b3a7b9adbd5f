//! Action dispatch: where each action is sent, and its deadline. // rules/cluster §9.3

use std::sync::Arc;

use super::writes::{ActionRef, WritePurpose, transaction};
use super::{CoordinatorMachine, failure};
use crate::cib::Command;
use crate::clock::Mono;
use crate::coordinator::abort::Abort;
use crate::coordinator::types::{ActionCommand, Effect, NodeLevelAction};
use crate::coordinator::{join, remote, walk};
use crate::graph::{Action, ActionKind, Task};
use crate::terms::{NodeName, TransitionKey, Verb};

/// Returns the node whose executor receives an action: the action's target node or, for a remote
/// node, the member that hosts its connection.
pub(super) fn executor_node(action: &Action) -> Option<&NodeName> {
    action
        .router
        .as_ref()
        .or(action.node.as_ref().map(|n| &n.name))
}

/// Returns how long to wait for an action's result, in milliseconds.
pub(super) fn result_timeout_ms(action: &Action, cluster_delay_ms: u64, fencing_ms: u64) -> u64 {
    let action_ms = match action.kind {
        ActionKind::Pseudo => 0,
        // Allow a 20% margin. Fencing delays and further topology levels may take longer than that;
        // the fencer enforces its own timeout.
        ActionKind::Cluster if action.task == Task::Fence => fencing_ms * 12 / 10,
        ActionKind::Cluster => 0,
        ActionKind::Resource => timeout_ms(action) + parse_duration_ms(action.meta("start_delay")),
    };
    action_ms + cluster_delay_ms
}

/// Returns the agent timeout. Pacemaker's default is 20 s.
pub(super) fn timeout_ms(action: &Action) -> u64 {
    action.timeout_ms().filter(|ms| *ms > 0).unwrap_or(20_000)
}

pub(super) fn parse_duration_ms(text: Option<&str>) -> u64 {
    crate::terms::span::ms_or_zero(text)
}

/// Returns the command that records whether a remote node is in maintenance, so that the next
/// policy engine run can detect a change. // rules/cluster §8.3
fn maintenance_command(node: &crate::graph::NodeMaintenance) -> Command {
    let state = crate::xml::Element::new("node_state")
        .with("id", &node.node)
        .with("uname", &node.node)
        .with("remote_node", "true")
        .with("node_in_maintenance", if node.on { "1" } else { "0" });
    Command::modify("status", state).or_create()
}

impl CoordinatorMachine {
    pub(super) fn start_action(
        &mut self,
        now: Mono,
        at: ActionRef,
        action: Action,
        effects: &mut Vec<Effect>,
    ) {
        let key = self.transition_key(at, &action);
        let t = self.transition_mut(at);
        t.downed.extend(action.downed.iter().cloned());
        // If a reconnected remote node loses its history, it has restarted, unknown to this graph.
        if let Some(rsc) = action.rsc.as_ref().filter(|_| action.task == Verb::Start) {
            t.downed.retain(|node| node != rsc.id.as_str());
        }
        if walk::activates(&action) {
            let node = executor_node(&action).map(NodeName::as_str);
            for name in node.into_iter().chain(action.meta("migrate_target")) {
                self.membership.end_late_fencing(name);
            }
        }
        match action.kind {
            ActionKind::Pseudo if !action.maintenance.is_empty() => {
                let commands = action.maintenance.iter().map(maintenance_command).collect();
                self.write_and_confirm(at, commands, effects);
            }
            ActionKind::Pseudo => {
                let guest = action.node.as_ref().map(|node| &node.name);
                let fenced_guest = guest.filter(|_| action.task == Task::Fence);
                let fenced_guest = fenced_guest.filter(|name| join::is_remote(&self.cib, name));
                let commands = fenced_guest
                    .map(join::guest_down_commands)
                    .unwrap_or_default();
                self.write_and_confirm(at, commands, effects);
            }
            // Graphs list `delete` as a resource action, but agents cannot delete history.
            ActionKind::Resource if action.task == Verb::Delete => {
                self.cluster_action(at, key, &action, effects);
            }
            ActionKind::Resource if self.may_skip(at, &action) => self.confirm(at),
            ActionKind::Resource => self.send_to_executor(at, key, action, effects),
            ActionKind::Cluster if action.task == Task::Fence => {
                self.start_fencing(now, at, key, &action, effects)
            }
            ActionKind::Cluster => self.cluster_action(at, key, &action, effects),
        }
    }

    /// Whether an action on a remote node counts as done without being sent. A node without quorum
    /// has closed its connections, and must stop its own resources even if their stops are ordered
    /// after such an action.
    fn may_skip(&self, at: ActionRef, action: &Action) -> bool {
        self.is_alone()
            && action.router.is_some()
            && !walk::activates(action)
            && !self.execution(at).precedes_activation(action.id)
    }

    fn send_to_executor(
        &mut self,
        at: ActionRef,
        key: TransitionKey,
        action: Action,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(remote) = remote::possibly_active_remote(&self.cib, &action) {
            let node_name = action.node.as_ref().map(|n| n.name.to_string());
            effects.push(Effect::Log(format!(
                "skipped {} on {}: the resource may still be active on remote node {remote}, which \
                 is not confirmed to be down; configure fencing, or power the node off and confirm \
                 with `stonith_admin --confirm {remote}`",
                action.key,
                node_name.unwrap_or_default(),
            )));
            // Do not replan, because the new plan would be the same. Any change that unblocks the
            // action triggers a new plan anyway.
            self.fail(at);
            return;
        }
        let Some(node) = executor_node(&action).and_then(|name| self.membership.id_of(name)) else {
            let name = executor_node(&action)
                .map(ToString::to_string)
                .unwrap_or_default();
            self.fail_action(
                at,
                &format!("{name} is not a member of the cluster"),
                effects,
            );
            return;
        };
        let is_isolated = self.is_alone();
        if is_isolated && node != self.settings.me {
            self.fail_action(
                at,
                "no quorum: cannot send commands to other nodes",
                effects,
            );
            return;
        }
        let (term, timeout_ms) = (self.term(), timeout_ms(&action));
        effects.push(Effect::SendCommand(
            node,
            Arc::new(ActionCommand {
                term,
                key,
                action,
                timeout_ms,
                queue_limit: (self.execution(at).is_queued(at.id))
                    .then_some(self.settings.actions_per_node.max(1)),
            }),
        ));
    }

    pub(super) fn fail_action(&mut self, at: ActionRef, reason: &str, effects: &mut Vec<Effect>) {
        self.fail(at);
        if !self.is_alone() {
            self.abort(Abort::restart("Action lost"), reason, effects);
        }
    }

    fn cluster_action(
        &mut self,
        at: ActionRef,
        key: TransitionKey,
        action: &Action,
        effects: &mut Vec<Effect>,
    ) {
        let node = action.node.as_ref().map(|n| n.name.clone());
        match (&action.task, node) {
            (Task::Shutdown, Some(name)) => self.approve_shutdown(at, &name, effects),
            (Task::ClearFailures, Some(_)) => {
                let commands = failure::clear_failcount_command(&self.cib, action)
                    .into_iter()
                    .collect();
                self.write_and_confirm(at, commands, effects);
            }
            (Task::Forget | Task::Resource(Verb::Delete), Some(name)) => {
                let rsc = action
                    .rsc
                    .as_ref()
                    .map(|r| r.id.to_string())
                    .unwrap_or_default();
                let executor = executor_node(action).and_then(|name| self.membership.id_of(name));
                let is_isolated = self.is_alone();
                if is_isolated && executor != Some(self.settings.me) {
                    let reason = format!("no quorum: cannot delete the history of {rsc} on {name}");
                    self.fail_action(at, &reason, effects);
                    return;
                }
                if let (false, Some(id)) = (action.by_cib, executor) {
                    let request = NodeLevelAction::DeleteHistory(rsc.clone());
                    effects.push(match action.router {
                        Some(_) => Effect::SendRemoteRequest(id, name, key, request),
                        None => Effect::SendRequest(id, key, request),
                    });
                }
                let uuid = action
                    .node
                    .as_ref()
                    .map(|n| n.uuid.clone())
                    .unwrap_or_default();
                let command = Command::delete_xpath(&format!(
                    "/cib/status/node_state[@id='{uuid}']/lrm/lrm_resources/lrm_resource[@id='{rsc}']"
                ));
                self.write_and_confirm(at, vec![command], effects);
            }
            // These actions need no work here.
            (Task::Resource(_) | Task::Point(_) | Task::Fence, Some(_)) | (_, None) => {
                self.confirm(at)
            }
        }
    }

    /// Writes the commands and confirms the action once they are committed.
    pub(super) fn write_and_confirm(
        &mut self,
        at: ActionRef,
        commands: Vec<Command>,
        effects: &mut Vec<Effect>,
    ) {
        let purpose = WritePurpose::Confirms(at);
        if commands.is_empty() {
            self.confirm(at);
        } else {
            self.write(purpose, transaction(commands), effects);
        }
    }
}
