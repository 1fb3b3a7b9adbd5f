//! Operators' fencing and confirmations, and running fence agents. They reach the coordinator through
//! the lifecycle record, whichever node leads.

use super::*;
use crate::lifecycle::{FencingRequest, Hold, Proof, Record, Transition as Lifecycle};

/// A request in the record, since this coordinator first saw it.
#[derive(Debug)]
pub(super) struct AwaitedFencing {
    request: FencingRequest,
    pub(super) deadline: Mono,
    /// The target at that time.
    target: FencingTarget,
}

impl CoordinatorMachine {
    /// Enters proofs in the `node_state`s, and ends the requests that will get no result.
    pub(super) fn reconcile_operator_fencing(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        let record = Record::read(&self.cib);
        for proof in &record.proofs {
            if !self.is_writing_membership(proof.node) {
                self.settle(now, proof.clone(), effects);
            }
        }
        (self.operator_fencing).retain(|id, it| {
            record.fencing.contains_key(id)
                || record
                    .proofs
                    .iter()
                    .any(|proof| proof.node == it.request.target)
        });
        for (id, request) in record.fencing {
            let first_seen = AwaitedFencing {
                request: request.clone(),
                deadline: now.plus(request.timeout_ms),
                target: self.fencing_target(&self.name_of(request.target)),
            };
            let deadline = self
                .operator_fencing
                .entry(id.clone())
                .or_insert(first_seen)
                .deadline;
            let is_over = now >= deadline || self.has_lost_requester(&request);
            if is_over && !self.is_writing_membership(request.target) {
                let end = Lifecycle::EndFencing(id, None).command();
                self.write(WritePurpose::Membership(request.target), end, effects);
            }
        }
    }

    fn has_lost_requester(&self, request: &FencingRequest) -> bool {
        match self.peers.get(&request.requester) {
            Some(PeerLiveness::Alive { incarnation }) => *incarnation != request.incarnation,
            Some(PeerLiveness::Silent { .. } | PeerLiveness::Expired) => true,
            Some(PeerLiveness::Suspect { .. }) | None => false,
        }
    }

    fn settle(&mut self, now: Mono, proof: Proof, effects: &mut Vec<Effect>) {
        let (id, delegate) = (proof.node, proof.delegate.clone());
        let name = self.members.get(&id).cloned();
        let Some(name) = name.filter(|_| proof.is_current(&self.cib)) else {
            // A coordinator that took over after the join has not kept the node unused.
            let is_held = |it: &&AwaitedFencing| {
                it.request.target == id && it.target.recorded_incarnation == proof.incarnation
            };
            if let Some(target) = self
                .operator_fencing
                .values()
                .find(is_held)
                .map(|it| it.target)
                && delegate != join::OPERATOR_DELEGATE
            {
                self.note_late_fencing(now, &self.name_of(id), target, delegate);
            }
            let discard = Lifecycle::Discard(proof).command();
            return self.write(WritePurpose::Membership(id), discard, effects);
        };
        self.cancel_unrequested_fencing(&name, effects);
        effects.push(Effect::Withdraw(name.clone()));
        // An operator confirms because the device hangs, so its result is not awaited.
        if delegate == join::OPERATOR_DELEGATE {
            let own = (self.in_flight()).filter(|(_, it)| fencing::fenced_node(it) == Some(&name));
            for at in own.map(|(at, _)| at).collect::<Vec<_>>() {
                self.fail(at);
            }
        }
        let mut commands = vec![Lifecycle::Settle(proof).command()];
        commands.extend(self.external_fencing_commands(id, &delegate, effects));
        let command = Command::transaction(commands);
        self.write(WritePurpose::Fenced(id, None), command, effects);
        self.abort(Abort::restart(fencing::EXTERNAL), name.as_str(), effects);
    }

    /// Returns a test of whether an action waits for fencing in progress.
    pub(super) fn fencing_holds(&self) -> impl Fn(&Action) -> bool + use<> {
        let mut holds = Vec::new();
        for it in self.operator_fencing.values() {
            let name = self.name_of(it.request.target);
            // The device may yet kill the new incarnation.
            if self.incarnation_of(&name) != it.target.recorded_incarnation {
                holds.push((name.clone(), Hold::Use));
            }
            holds.push((name, it.request.holds));
        }
        move |action| {
            holds.iter().any(|(target, hold)| {
                action.kind != ActionKind::Pseudo
                    && action.node.as_ref().is_some_and(|it| it.name == *target)
                    && fencing::fenced_node(action).is_some() == (*hold == Hold::Fencing)
            })
        }
    }
}
