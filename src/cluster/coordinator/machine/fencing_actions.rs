//! Fencing and unfencing actions: when they are requested, and how their results are recorded.

use super::CoordinatorMachine;
use super::dispatch::parse_duration_ms;
use super::proof::{ProofSource, fenced_message};
use super::writes::{ActionRef, WritePurpose, transaction};
use crate::cib::Command;
use crate::cib::status::node_state::OFF_INCARNATION_ATTRIBUTE;
use crate::clock::Mono;
use crate::coordinator::abort::Abort;
use crate::coordinator::join;
use crate::coordinator::types::{Effect, FencingFailureReason};
use crate::graph::{Action, Task};
use crate::lifecycle::Proof;
use crate::seeded::{Bug, seeded};
use crate::terms::Delegate;
use crate::terms::{FenceAction, NodeName, TransitionKey};

/// How long the coordinator waits for another node to take over leadership when the coordinator's
/// own node must be fenced.
const HANDOVER_TIMEOUT_MS: u64 = 3_000;
/// Initial and maximum backoff between fencing attempts once `stonith-max-attempts` is exhausted.
/// The backoff doubles with each attempt.
const FENCING_BACKOFF_RANGE_MS: (u64, u64) = (5_000, 60_000);

/// Returns the target of an unfencing action.
fn unfenced_node(action: &Action) -> Option<&NodeName> {
    let is_unfencing = action.task == Task::Fence && action.fencing_op() == Some(FenceAction::On);
    Some(&action.node.as_ref().filter(|_| is_unfencing)?.name)
}

/// Returns the target of a fencing action other than unfencing.
pub(super) fn fenced_node(action: &Action) -> Option<&NodeName> {
    let is_fencing = action.task == Task::Fence && unfenced_node(action).is_none();
    Some(&action.node.as_ref().filter(|_| is_fencing)?.name)
}

impl CoordinatorMachine {
    /// Starts a fencing or unfencing action.
    pub(super) fn start_fencing(
        &mut self,
        now: Mono,
        at: ActionRef,
        key: TransitionKey,
        action: &Action,
        effects: &mut Vec<Effect>,
    ) {
        let Some(target) = action.node.as_ref().map(|node| node.name.clone()) else {
            return self.confirm(at);
        };
        if self.unfences_a_fencing_target(at, action) || self.only_delays_local_stops(at, action) {
            self.confirm(at);
        } else if self.unfences_a_locked_out_node(action) {
            effects.push(Effect::Log(format!(
                "skipped unfencing of {target}: it has not rebooted since its fabric fencing"
            )));
            self.fail(at);
        } else if self.needs_handover(action) && self.fencing.offer_handover() {
            self.hand_over(now, at, effects);
        } else if self.is_alone() {
            self.fail_action(at, "no quorum: fencing is not allowed", effects);
        } else if let Some(command) = self.unfencing_invalidation(action) {
            self.write(WritePurpose::BeforeFencing(key, target), command, effects);
        } else {
            self.request_fencing(at, key, action, target, effects);
        }
    }

    fn request_fencing(
        &mut self,
        at: ActionRef,
        key: TransitionKey,
        action: &Action,
        target: NodeName,
        effects: &mut Vec<Effect>,
    ) {
        let fencing_target = self.fencing_target(&target);
        let state = (self.membership.id_of(&target)).and_then(|it| join::state_of(&self.cib, it));
        let off = state.and_then(|it| it.get(OFF_INCARNATION_ATTRIBUTE)?.parse::<u64>().ok());
        let stays_off = off.is_some() && off == fencing_target.latest_incarnation;
        let t = self.transition_mut(at);
        t.fencing_targets.insert(action.id, fencing_target);
        let timeout_ms = t.execution.graph.fencing_timeout.ms;
        let fence_action = match action.fencing_op().unwrap_or(FenceAction::Reboot) {
            FenceAction::Reboot if stays_off => FenceAction::Off,
            planned => planned,
        };
        effects.push(Effect::Log(format!(
            "requesting fencing of node {target} ({fence_action})"
        )));
        effects.push(Effect::Fence {
            key,
            term: self.term(),
            target,
            action: fence_action,
            timeout_ms,
            delay_ms: parse_duration_ms(action.meta("priority_fencing_delay")),
        });
        if seeded(Bug::FenceNotAwaited) {
            self.confirm(at);
        }
    }

    /// Withdraws the fencing in flight when the authority ends. The majority may be in contact with
    /// the target, and a partitioned node does not learn of the new term.
    pub(super) fn withdraw_fencing(&self, effects: &mut Vec<Effect>) {
        let is_requested = |at: &ActionRef| {
            self.transitions[&at.transition]
                .fencing_targets
                .contains_key(&at.id)
                // In two-node mode, a success cannot be recorded yet. It must still count then.
                && !(self.writes.purposes()).any(|it| matches!(it, WritePurpose::Fenced(_, done) if done == at))
        };
        let fencing = self.in_flight().filter(|(at, _)| is_requested(at));
        let targets = fencing.filter_map(|(_, it)| Some(it.node.as_ref()?.name.clone()));
        effects.extend(targets.map(Effect::WithdrawFencing));
    }

    /// Returns the write that makes the policy unfence a node again if it returns before its fencing
    /// is confirmed. A fabric device may cut off its storage even if the agent fails or this leader
    /// is deposed, so the write must be committed before the device runs.
    fn unfencing_invalidation(&self, fencing: &Action) -> Option<Command> {
        let commands = join::outdated_unfencing_commands(&self.cib, fencing);
        (unfenced_node(fencing).is_none() && !commands.is_empty()).then(|| transaction(commands))
    }

    /// Requests the fencing that has waited for its [`WritePurpose::BeforeFencing`] write, or fails
    /// it, unless the action has ended meanwhile.
    pub(super) fn resume_fencing(
        &mut self,
        key: TransitionKey,
        target: NodeName,
        written: Result<(), String>,
        effects: &mut Vec<Effect>,
    ) {
        let Some((at, action)) = self.find_in_flight(&key) else {
            return;
        };
        match written {
            Ok(()) => self.request_fencing(at, key, &action, target, effects),
            Err(reason) => self.fail_action(at, &reason, effects),
        }
    }

    /// Fails the fencing of a node that has not been requested yet, so that it is planned again.
    pub(super) fn cancel_unrequested_fencing(
        &mut self,
        node: &NodeName,
        effects: &mut Vec<Effect>,
    ) {
        let waiting = self.writes.purposes().filter_map(|purpose| match purpose {
            WritePurpose::BeforeFencing(key, target) if target == node => {
                self.find_action(key).map(|(at, _)| at)
            }
            _ => None,
        });
        for at in waiting.collect::<Vec<_>>() {
            self.fail_action(
                at,
                &format!("the state of {node} changed before its fencing"),
                effects,
            );
        }
    }

    /// Withdraws this coordinator's fencing of a node for which the log has a proof.
    pub(super) fn withdraw_superseded_fencing(
        &mut self,
        node: &NodeName,
        delegate: &Delegate,
        effects: &mut Vec<Effect>,
    ) {
        effects.push(Effect::WithdrawFencing(node.clone()));
        // An operator confirms because the device hangs, so its result is not awaited.
        if *delegate == Delegate::Operator {
            let own = (self.in_flight()).filter(|(_, it)| fenced_node(it) == Some(node));
            for at in own.map(|(at, _)| at).collect::<Vec<_>>() {
                self.fail(at);
            }
        }
    }

    /// Whether an action unfences a node that this graph also fences. The policy engine does not
    /// order the two, so the node could regain its storage after it counts as fenced.
    fn unfences_a_fencing_target(&self, at: ActionRef, action: &Action) -> bool {
        let Some(target) = unfenced_node(action) else {
            return false;
        };
        (self.execution(at).graph.actions()).any(|other| fenced_node(other) == Some(target))
    }

    /// Whether an action unfences a node that has not rebooted since its fabric fencing. A stored
    /// CIB may show such a node as joined.
    fn unfences_a_locked_out_node(&self, action: &Action) -> bool {
        let id = unfenced_node(action).and_then(|name| self.membership.id_of(name));
        id.is_some_and(|id| self.awaits_reboot(id))
    }

    /// Whether an action is the unfencing of this node, which is locked out and without quorum, and
    /// no start depends on it. The fencing has cleared the node's history, so it must probe its
    /// resources before it can stop them, and the probes are ordered after the unfencing.
    fn only_delays_local_stops(&self, at: ActionRef, action: &Action) -> bool {
        self.is_alone()
            && self.unfences_a_locked_out_node(action)
            && !self.execution(at).precedes_activation(action.id)
    }

    /// Whether leadership must be handed over before this fencing action. A coordinator that fences
    /// its own node cannot record the result, so its successor would fence the node again.
    fn needs_handover(&self, action: &Action) -> bool {
        let me = self.settings.me;
        unfenced_node(action).is_none()
            && action
                .node
                .as_ref()
                .and_then(|node| self.membership.id_of(&node.name))
                == Some(me)
            && self.is_leader()
            && self.membership.alive().any(|(id, _)| id != me)
    }

    fn hand_over(&mut self, now: Mono, at: ActionRef, effects: &mut Vec<Effect>) {
        effects.push(Effect::Log(
            "this node is to be fenced: handing over leadership first".into(),
        ));
        effects.push(Effect::HandOver);
        self.fail(at);
        self.abort_transition(
            at.transition,
            Abort::stop("Leadership handover"),
            "",
            effects,
        );
        self.schedule
            .set_recheck(Some(now.plus(HANDOVER_TIMEOUT_MS)));
    }

    pub(super) fn on_fencing_result(
        &mut self,
        now: Mono,
        key: &TransitionKey,
        result: Result<Delegate, FencingFailureReason>,
        effects: &mut Vec<Effect>,
    ) {
        let Some((at, action)) = self.find_in_flight(key) else {
            return;
        };
        let Some(node) = &action.node else {
            return;
        };
        let delegate = match result {
            Ok(delegate) => delegate,
            Err(failure) => return self.on_fencing_failed(now, at, &action, failure, effects),
        };
        let (name, member) = (&node.name, self.membership.id_of(&node.name));
        self.fencing.clear_failures(name);
        let targets = &self.transitions[&at.transition].fencing_targets;
        let target = targets.get(&at.id).copied().unwrap_or_default();
        let is_unfencing = unfenced_node(&action).is_some();
        if target.is_overtaken_by(self.recorded_incarnation(name)) {
            // The node has rejoined with a new incarnation, either before or after the fencing. Do
            // not record it as fenced: the join has already cleared the targeted incarnation's
            // history. The fencing may also have killed the new incarnation; see `late_fencing`.
            effects.push(Effect::Log(format!(
                "{name} was fenced by {delegate} and has rejoined with a new incarnation"
            )));
            if !is_unfencing {
                self.note_late_fencing(now, name, target, delegate);
            }
            self.confirm(at);
        } else if is_unfencing {
            effects.push(Effect::Log(format!(
                "{name} has been unfenced by {delegate}"
            )));
            let commands =
                join::unfenced_commands(&self.cib, &action, member.is_none(), self.now_s);
            self.write_and_confirm(at, commands, effects);
        } else if let Some(member) = member {
            let proof = Proof {
                node: member,
                incarnation: target.latest_incarnation,
                delegate,
            };
            let state_id = &*node.uuid;
            self.apply_proof(proof, ProofSource::Action { at, state_id }, effects);
        } else {
            effects.push(fenced_message(name, &delegate));
            // A remote node that has never connected is known by having its name as its id.
            let commands = match join::is_remote(&self.cib, name) || *node.uuid == *name.as_str() {
                true => join::remote_fenced_commands(name, &delegate, self.now_s),
                false => join::fenced_commands(&node.uuid, name, None, &delegate),
            };
            self.write_and_confirm(at, commands, effects);
        }
    }

    fn on_fencing_failed(
        &mut self,
        now: Mono,
        at: ActionRef,
        action: &Action,
        failure: FencingFailureReason,
        effects: &mut Vec<Effect>,
    ) {
        let name = &action.node.as_ref().expect("fencing has a target").name;
        let attempts = self.fencing.count_failure(name);
        let limit = u32::try_from(self.options().integer("fencing-max-attempts")).unwrap_or(10);
        let (reason, gives_up) = match failure {
            FencingFailureReason::NoDevice(reason) => (reason, true),
            FencingFailureReason::Failed(reason) if attempts < limit => (reason, false),
            FencingFailureReason::Failed(reason) => {
                // Schedule a retry: a busy or unreachable device may recover without the
                // coordinator receiving any event.
                let (first, longest) = FENCING_BACKOFF_RANGE_MS;
                self.schedule
                    .recheck_by(now.plus((first << (attempts - limit).min(8)).min(longest)));
                (reason, true)
            }
        };
        self.fail(at);
        effects.push(Effect::Log(format!("fencing {name} failed: {reason}")));
        // The node stays up, so any removal of its history is someone else's cleanup.
        let t = self.transition_mut(at);
        t.downed.retain(|it| !action.downed.contains(it));
        let is_cleaned = action.downed.iter().any(|it| t.cleared.contains(it));
        // Without a new plan, this one must still do what does not depend on the fencing.
        if !gives_up || is_cleaned {
            self.abort(Abort::restart("Stonith failed"), name.as_str(), effects);
        }
    }
}
