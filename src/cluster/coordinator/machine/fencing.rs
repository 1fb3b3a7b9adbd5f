//! Fencing and unfencing actions: when they are requested, and how their results are recorded.

use super::dispatch::{parse_duration_ms, transaction};
use super::*;
use crate::coordinator::ownership;

/// How long the coordinator waits for another node to take over leadership when the coordinator's
/// own node must be fenced.
const HANDOVER_TIMEOUT_MS: u64 = 3_000;
/// Initial and maximum backoff between fencing attempts once `stonith-max-attempts` is exhausted.
/// The backoff doubles with each attempt.
const FENCING_BACKOFF_RANGE_MS: (u64, u64) = (5_000, 60_000);

/// The reason for aborting a transition after fencing that it did not request.
pub(super) const EXTERNAL: &str = "External Fencing Operation";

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
            effects.push(Effect::Say(format!(
                "skipped unfencing of {target}: it has not rebooted since its fabric fencing"
            )));
            self.fail(at);
        } else if self.needs_handover(action) {
            self.hand_over(now, at, effects);
        } else if matches!(self.authority, CommandAuthority::Alone(_)) {
            self.fail_action(at, "no quorum: fencing is not allowed", effects);
        } else if let Some(command) = self.unfencing_invalidation(action) {
            self.write(WritePurpose::BeforeFencing(key, target), command, effects);
        } else {
            self.request_fencing(at, key, action, target, effects);
        }
    }

    /// Returns what a fencing that begins now applies to.
    pub(super) fn fencing_target(&self, name: &NodeName) -> FencingTarget {
        FencingTarget {
            latest_incarnation: self.latest_incarnation_of(name),
            recorded_incarnation: self.incarnation_of(name),
            recorded_boot: self.recorded_boot(name),
            ends_boot: self.fencing_ends_boot(name),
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
        let t = self.transition_mut(at);
        t.fencing_targets.insert(action.id, fencing_target);
        let timeout_ms = t.execution.graph.fencing_timeout.ms;
        let fence_action = action.fencing_op().unwrap_or(FenceAction::Reboot);
        effects.push(Effect::Say(format!(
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
                && !(self.writes.values()).any(|it| matches!(it, WritePurpose::Fenced(_, Some(done)) if done == at))
        };
        let fencing = self.in_flight().filter(|(at, _)| is_requested(at));
        let targets = fencing.filter_map(|(_, it)| Some(it.node.as_ref()?.name.clone()));
        effects.extend(targets.map(Effect::Withdraw));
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
        let waiting = self.writes.values().filter_map(|purpose| match purpose {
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

    /// Whether an action unfences a node that this graph also fences. The policy engine does not
    /// order the two, so the node could regain its storage after it counts as fenced.
    fn unfences_a_fencing_target(&self, at: ActionRef, action: &Action) -> bool {
        let Some(target) = unfenced_node(action) else {
            return false;
        };
        (self.execution(at).graph.actions()).any(|other| fenced_node(other) == Some(target))
    }

    /// Whether an action unfences a node that has not rebooted since its fabric fencing. A leader
    /// of an earlier release may have let such a node join.
    fn unfences_a_locked_out_node(&self, action: &Action) -> bool {
        let id = unfenced_node(action).and_then(|name| self.id_of(name));
        id.is_some_and(|id| self.awaits_reboot(id))
    }

    /// Whether an action is the unfencing of this node, which is locked out and without quorum, and
    /// no start depends on it. The fencing has cleared the node's history, so it must probe its
    /// resources before it can stop them, and the probes are ordered after the unfencing.
    fn only_delays_local_stops(&self, at: ActionRef, action: &Action) -> bool {
        matches!(self.authority, CommandAuthority::Alone(_))
            && self.unfences_a_locked_out_node(action)
            && !self.execution(at).precedes_activation(action.id)
    }

    /// Whether leadership must be handed over before this fencing action. A coordinator that fences
    /// its own node cannot record the result, so its successor would fence the node again.
    fn needs_handover(&self, action: &Action) -> bool {
        let me = self.settings.me;
        let is_other = |(id, peer): (&NodeId, &PeerLiveness)| {
            *id != me && matches!(peer, PeerLiveness::Alive { .. })
        };
        unfenced_node(action).is_none()
            && action.node.as_ref().and_then(|node| self.id_of(&node.name)) == Some(me)
            && matches!(self.authority, CommandAuthority::Leader(_))
            && !self.offered_handover
            && self.peers.iter().any(is_other)
    }

    fn hand_over(&mut self, now: Mono, at: ActionRef, effects: &mut Vec<Effect>) {
        self.offered_handover = true;
        effects.push(Effect::Say(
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
        self.recheck_at = Some(now.plus(HANDOVER_TIMEOUT_MS));
    }

    /// Returns the additional writes that follow the successful fencing of a member. The writes
    /// release the member's ownership entries; watchdog fencing releases only those that the
    /// watchdog covers. After fabric fencing they also record the member's boot id, which keeps the
    /// member out of the cluster until it reboots. A manual confirmation clears that boot id.
    fn post_fencing_commands(&self, id: NodeId, delegate: &str) -> Vec<Command> {
        let node_id = id.to_string();
        if delegate == join::WATCHDOG_DELEGATE {
            return ownership::releases_proven_by_watchdog(&self.cib, &node_id);
        }
        let mut commands = vec![ownership::release_all(&node_id)];
        let state = join::state_of(&self.cib, id);
        let boot = match delegate == join::OPERATOR_DELEGATE {
            true => state
                .filter(|state| state.has(FENCED_BOOT_ID_ATTRIBUTE))
                .map(|_| ""),
            false => state
                .filter(|state| join::is_unfenced(state))
                .and_then(|state| state.get(BOOT_ID_ATTRIBUTE)),
        };
        if let Some(boot) = boot {
            let state = crate::xml::Element::new("node_state").with("id", node_id);
            commands.push(Command::modify(
                "status",
                state.with(FENCED_BOOT_ID_ATTRIBUTE, boot),
            ));
        }
        commands
    }

    /// Handles fencing that this coordinator did not request (Pacemaker's "External Fencing
    /// Operation"). // rules/cluster §10.1
    pub(super) fn on_external_fencing(
        &mut self,
        target: &NodeName,
        delegate: &str,
        effects: &mut Vec<Effect>,
    ) {
        let (id, remote) = (self.id_of(target), join::is_remote(&self.cib, target));
        let is_already_fenced = id
            .and_then(|id| join::state_of(&self.cib, id))
            .is_some_and(join::is_known_dead);
        let is_unknown_node = id.is_none() && !remote;
        if !matches!(self.authority, CommandAuthority::Leader(_)) || is_unknown_node {
            return;
        }
        self.cancel_unrequested_fencing(target, effects);
        let (purpose, commands) = match id {
            Some(id) => (
                WritePurpose::Fenced(id, None),
                self.external_fencing_commands(id, delegate, effects),
            ),
            None => {
                effects.push(Effect::Say(format!(
                    "{target} has been fenced by {delegate}"
                )));
                let commands = join::remote_fenced_commands(target, delegate, self.now_s);
                (WritePurpose::Other, commands)
            }
        };
        if !commands.is_empty() {
            self.write(purpose, transaction(commands), effects);
        }
        if !is_already_fenced {
            self.abort(Abort::restart(EXTERNAL), target.as_str(), effects);
        }
    }

    /// Ends a member's recorded incarnation, and returns the writes that record its fencing.
    pub(super) fn external_fencing_commands(
        &mut self,
        id: NodeId,
        delegate: &str,
        effects: &mut Vec<Effect>,
    ) -> Vec<Command> {
        let (name, node_id) = (self.name_of(id), id.to_string());
        let mut commands = Vec::new();
        if let Some(state) = join::state_of(&self.cib, id).filter(|it| join::is_known_dead(it)) {
            // The node is already recorded as fenced, but this fencing may still require writes in
            // two cases. If the earlier fencing was a watchdog reset, the node still owns the
            // resources that keep running on lease expiry. If it was fabric fencing, the node is
            // still locked out until it reboots.
            let is_locked_out =
                (state.get(FENCED_BOOT_ID_ATTRIBUTE)).is_some_and(|it| !it.is_empty());
            if !is_locked_out && ownership::owners_on(&self.cib, &node_id).next().is_none() {
                return commands;
            }
        } else {
            effects.push(Effect::Say(format!("{name} has been fenced by {delegate}")));
            let incarnation = self.incarnation_of(&name);
            if let Some(incarnation) = incarnation {
                self.mark_incarnation_dead(id, incarnation, effects);
            }
            commands = join::fenced_commands(&node_id, &name, incarnation, delegate);
        }
        commands.extend(self.post_fencing_commands(id, delegate));
        commands
    }

    pub(super) fn on_fenced(
        &mut self,
        now: Mono,
        key: &TransitionKey,
        result: Result<String, FencingFailureReason>,
        effects: &mut Vec<Effect>,
    ) {
        let Some((at, action)) = self.find_in_flight(key) else {
            return;
        };
        let Some(node) = action.node.clone() else {
            return;
        };
        let targets = &self.transitions[&at.transition].fencing_targets;
        let fencing_target = targets.get(&at.id).copied().unwrap_or_default();
        let recorded_incarnation = self.incarnation_of(&node.name);
        match result {
            // The node has rejoined with a new incarnation, either before or after the fencing. Do
            // not record it as fenced: the join has already cleared the targeted incarnation's
            // history. The fencing may also have killed the new incarnation; see `late_fencing`.
            Ok(delegate)
                if recorded_incarnation != fencing_target.recorded_incarnation
                    && recorded_incarnation != fencing_target.latest_incarnation =>
            {
                let name = &node.name;
                effects.push(Effect::Say(format!(
                    "{name} was fenced by {delegate} and has rejoined with a new incarnation"
                )));
                self.fencing_failures.remove(name);
                if action.fencing_op() != Some(FenceAction::On) {
                    self.note_late_fencing(now, name, fencing_target, delegate);
                }
                self.confirm(at);
            }
            Ok(delegate) => {
                let is_unfencing = action.fencing_op() == Some(FenceAction::On);
                let done = if is_unfencing { "unfenced" } else { "fenced" };
                effects.push(Effect::Say(format!(
                    "{} has been {done} by {delegate}",
                    node.name
                )));
                self.fencing_failures.remove(&node.name);
                if is_unfencing {
                    let remote = self.id_of(&node.name).is_none();
                    let commands = join::unfenced_commands(&self.cib, &action, remote, self.now_s);
                    self.write_and_confirm(at, commands, effects);
                    return;
                }
                if let (Some(id), Some(incarnation)) =
                    (self.id_of(&node.name), fencing_target.latest_incarnation)
                    && !seeded(Bug::CondemnForgotten)
                {
                    self.mark_incarnation_dead(id, incarnation, effects);
                }
                let Some(member) = self.id_of(&node.name) else {
                    // A remote node that has never connected is known by having its name as its id.
                    let is_remote =
                        join::is_remote(&self.cib, &node.name) || *node.uuid == *node.name.as_str();
                    let commands = match is_remote {
                        true => join::remote_fenced_commands(&node.name, &delegate, self.now_s),
                        false => join::fenced_commands(&node.uuid, &node.name, None, &delegate),
                    };
                    return self.write_and_confirm(at, commands, effects);
                };
                let incarnation = fencing_target.latest_incarnation;
                let mut commands =
                    join::fenced_commands(&node.uuid, &node.name, incarnation, &delegate);
                commands.extend(self.post_fencing_commands(member, &delegate));
                let purpose = WritePurpose::Fenced(member, Some(at));
                self.write(purpose, transaction(commands), effects);
            }
            Err(failure) => {
                let attempts = self.fencing_failures.entry(node.name.clone()).or_insert(0);
                *attempts += 1;
                let attempts = *attempts;
                let limit = self.options().integer("fencing-max-attempts");
                let limit = u32::try_from(limit).unwrap_or(10);
                let attempts_exhausted = attempts >= limit;
                if attempts_exhausted && matches!(failure, FencingFailureReason::Failed(_)) {
                    // Schedule a retry: a busy or unreachable device may recover without the
                    // coordinator receiving any event.
                    let (first, longest) = FENCING_BACKOFF_RANGE_MS;
                    self.recheck_by(now.plus((first << (attempts - limit).min(8)).min(longest)));
                }
                let (reason, stop) = match &failure {
                    FencingFailureReason::NoDevice(reason) => (reason.clone(), true),
                    FencingFailureReason::Failed(reason) => (reason.clone(), attempts_exhausted),
                };
                self.fail(at);
                effects.push(Effect::Say(format!(
                    "fencing {} failed: {reason}",
                    node.name
                )));
                // The node stays up, so any removal of its history is someone else's cleanup.
                let t = self.transition_mut(at);
                t.downed.retain(|it| !action.downed.contains(it));
                let is_cleaned = action.downed.iter().any(|it| t.cleared.contains(it));
                // Without a new plan, this one must still do what does not depend on the fencing.
                if !stop || is_cleaned {
                    self.abort(
                        Abort::restart("Stonith failed"),
                        node.name.as_str(),
                        effects,
                    );
                }
            }
        }
    }
}
