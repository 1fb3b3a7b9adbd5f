//! Stops and demotions that the node's stop plan requires after its lease has expired, whatever the
//! policy engine of the isolated node decides.

use super::*;
use crate::executor::types::OrderedStop;
use crate::terms::NodeName;

impl OperationCommand {
    /// Returns a request to demote or stop a resource unless that is already in progress. The
    /// executor adds the agent and the parameters with which the resource runs.
    pub(crate) fn teardown(op: OpKey, timeout_ms: u64, node: &NodeName, feature_set: &str) -> Self {
        Self {
            // The maximum term, so that no election cancels the operation.
            term: Term(u64::MAX),
            key: own_key(0),
            op,
            agent: AgentName::new("", None, ""),
            node: node.clone(),
            feature_set: feature_set.to_owned(),
            params: vec![
                ("CRM_meta_timeout".into(), timeout_ms.to_string()),
                ("CRM_meta_on_node".into(), node.to_string()),
            ],
            pending: PendingWriteMode::None,
            shutdown_lock: None,
            queue_limit: None,
        }
    }

    /// Whether no coordinator has requested this operation.
    pub(super) fn is_own(&self) -> bool {
        self.key.uuid == NO_COORDINATOR
    }
}

/// Returns the key of an operation that no coordinator has requested.
pub(super) fn own_key(action: i64) -> TransitionKey {
    TransitionKey {
        action,
        transition: -1,
        target_rc: OcfExit::OK.0,
        uuid: NO_COORDINATOR.to_owned(),
    }
}

impl Machine {
    pub(super) fn stop_in_order(
        &mut self,
        now: Now,
        stops: Vec<OrderedStop>,
        effects: &mut Vec<Effect>,
    ) {
        for stop in stops {
            self.cut_off.extend(stop.is_final.then(|| stop.rsc.clone()));
            self.awaited_stops.insert(stop.rsc, stop.after);
            for command in stop.commands {
                self.tear_down(now, command, effects);
            }
        }
    }

    /// Releases the queues whose predecessors have stopped, or have failed to.
    pub(super) fn review_awaited_stops(&mut self) {
        let is_stopping = |id: &RscId| {
            self.resources.get(id).is_some_and(|rsc| {
                let mut ops = rsc.running.iter().map(|it| &it.op).chain(&rsc.queue);
                ops.any(|it| it.command.op.task == Verb::Stop)
            })
        };
        (self.awaited_stops).retain(|_, before| before.iter().any(is_stopping));
        self.cut_off.retain(is_stopping);
    }

    /// Answers the commands that wait behind the stop of a resource that is cut off. The stop may take
    /// an hour, during which the cluster would neither recover the successor nor choose another node.
    pub(super) fn answer_for_cut_off(&mut self, now: Now, effects: &mut Vec<Effect>) {
        for id in self.cut_off.clone() {
            while let Some(rsc) = self.resources.get_mut(&id).filter(|_| !self.is_isolated)
                && let Some(op) = rsc.take_command_behind_stop()
            {
                let outcome = match op.command.op.task {
                    Verb::Monitor => Outcome::done(OcfExit::NOT_RUNNING.0),
                    Verb::Stop => Outcome::done(0),
                    _ => Outcome::failed(
                        ExecStatus::Done,
                        OcfExit::ERROR,
                        "the run from before this node lost quorum is still stopping",
                    ),
                };
                let execution = build_execution(
                    &op.command,
                    op.call_id,
                    &outcome,
                    Some(now.wall_s),
                    Some((0, 0)),
                );
                self.report(op.command, execution, effects);
            }
        }
    }

    /// Handles a request from [`OperationCommand::teardown`]. A failed stop is not repeated.
    pub(super) fn tear_down(
        &mut self,
        now: Now,
        mut request: OperationCommand,
        effects: &mut Vec<Effect>,
    ) {
        let Some(rsc) = self.resources.get(&request.op.rsc) else {
            return;
        };
        let Some(call) = rsc.history.teardown() else {
            return;
        };
        let running = rsc.running.iter().map(|running| &running.op);
        let waiting = running.chain(&rsc.queue).map(|it| &it.command.op);
        let failed = rsc.history.current_results().filter(|it| it.failed());
        let failed_stop = failed.map(|it| &it.op).filter(|it| it.task == Verb::Stop);
        let is_attempted =
            (waiting.chain(failed_stop)).any(|op| op.task == Verb::Stop || *op == request.op);
        let is_needless = request.op.task == Verb::Demote && call.task != Verb::Demote;
        if is_needless || is_attempted {
            return;
        }
        request.key = own_key(self.next_call);
        request.agent = call.agent.clone();
        request.params.extend(call.params.iter().cloned());
        self.accept(now, request, effects);
    }
}

impl Resource {
    /// Removes a coordinator's probe, start or stop that is queued behind a stop.
    fn take_command_behind_stop(&mut self) -> Option<QueuedOp> {
        let is_stop = |it: &QueuedOp| it.command.op.task == Verb::Stop;
        let ahead = match self.running.as_ref().is_some_and(|it| is_stop(&it.op)) {
            true => 0,
            false => self.queue.iter().position(is_stop)? + 1,
        };
        let is_command = |QueuedOp { command, .. }: &QueuedOp| {
            matches!(command.op.task, Verb::Monitor | Verb::Start | Verb::Stop)
                && !command.recurring()
                && !command.is_own()
        };
        let at = self.queue.iter().skip(ahead).position(is_command)?;
        self.queue.remove(ahead + at)
    }

    /// Lets an operation of the stop plan count as the coordinator's same command, so that the
    /// agent does not run twice. Returns false if there is none.
    pub(super) fn merge_into_teardown(&mut self, command: &OperationCommand) -> bool {
        let running = self.running.iter_mut().filter(|running| !running.dropped);
        let mut ops = running.map(|it| &mut it.op).chain(&mut self.queue);
        let own = ops.find(|it| it.command.is_own() && it.command.op == command.op);
        own.map(|own| own.command.key = command.key.clone())
            .is_some()
    }
}
