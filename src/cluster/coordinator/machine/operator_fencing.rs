//! Operators' fencing and confirmations, which reach the coordinator through the lifecycle record
//! whichever node leads.

use super::*;
use crate::lifecycle::{FencingRequest, Proof, Record, Transition as Lifecycle};

impl CoordinatorMachine {
    /// Enters proofs in the `node_state`s, and ends the requests that will get no result.
    pub(super) fn reconcile_operator_fencing(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        let record = Record::read(&self.cib);
        for proof in record.proofs {
            if !self.is_writing_membership(proof.node) {
                self.settle(proof, effects);
            }
        }
        (self.operator_fencing).retain(|id, _| record.fencing.contains_key(id));
        for (id, request) in record.fencing {
            let first_seen = (request.target, now.plus(request.timeout_ms));
            let (_, deadline) = *self
                .operator_fencing
                .entry(id.clone())
                .or_insert(first_seen);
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

    fn settle(&mut self, proof: Proof, effects: &mut Vec<Effect>) {
        let (id, delegate) = (proof.node, proof.delegate.clone());
        let name = self.members.get(&id).cloned();
        let Some(name) = name.filter(|_| proof.is_current(&self.cib)) else {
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

    /// Returns the nodes that an operator is fencing. Their own fencing waits for that result,
    /// because it would reboot them again, or switch on what the operator has switched off.
    pub(super) fn operator_fencing_targets(&self) -> BTreeSet<NodeName> {
        let targets = self.operator_fencing.values();
        targets.map(|(id, _)| self.name_of(*id)).collect()
    }
}
