//! Operators' fencing and confirmations, and running fence agents. They reach the coordinator through
//! the lifecycle record, whichever node leads.

use super::CoordinatorMachine;
use super::fencing_actions::fenced_node;
use super::proof::ProofSource;
use super::writes::WritePurpose;
use crate::clock::Mono;
use crate::coordinator::types::{Effect, PeerLiveness};
use crate::graph::{Action, ActionKind};
use crate::lifecycle::{FencingRequest, Hold, Proof, Record, Transition as Lifecycle};
use crate::terms::Delegate;

impl CoordinatorMachine {
    /// Enters proofs in the `node_state`s, and ends the requests that will get no result.
    pub(super) fn reconcile_operator_fencing(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let record = Record::read(&self.cib);
        for proof in &record.proofs {
            if self.writes.changes_membership(proof.node) {
                continue;
            }
            match self.membership.is_member(proof.node) && proof.is_current(&self.cib) {
                true => self.apply_proof(proof.clone(), ProofSource::Logged, effects),
                false => self.discard_proof(now, proof.clone(), effects),
            }
        }
        self.fencing.drop_ended_requests(&record);
        for (id, request) in record.fencing {
            let target = self.fencing_target(&self.membership.name_of(request.target));
            let deadline = self.fencing.await_request(now, &id, &request, target);
            let is_over = now >= deadline || self.has_lost_requester(&request);
            if is_over && !self.writes.changes_membership(request.target) {
                let end = Lifecycle::EndFencing(id, None).command();
                self.write(WritePurpose::Membership(request.target), end, effects);
            }
        }
    }

    fn has_lost_requester(&self, request: &FencingRequest) -> bool {
        match self.membership.liveness(request.requester) {
            Some(PeerLiveness::Alive { incarnation }) => incarnation != request.incarnation,
            Some(PeerLiveness::Silent { .. } | PeerLiveness::Expired) => true,
            Some(PeerLiveness::Suspect { .. }) | None => false,
        }
    }

    /// Drops a proof that a join or a removal has overtaken.
    fn discard_proof(&mut self, now: Mono, proof: Proof, effects: &mut Vec<Effect>) {
        // A coordinator that took over after the join has not kept the node unused.
        let held = self.fencing.requests().find_map(|(request, target)| {
            (request.target == proof.node && target.recorded_incarnation == proof.incarnation)
                .then_some(target)
        });
        if let Some(target) = held.filter(|_| proof.delegate != Delegate::Operator) {
            let name = self.membership.name_of(proof.node);
            self.note_late_fencing(now, &name, target, proof.delegate.clone());
        }
        let purpose = WritePurpose::Membership(proof.node);
        self.write(purpose, Lifecycle::Discard(proof).command(), effects);
    }

    /// Returns a test of whether an action waits for fencing in progress.
    pub(super) fn fencing_holds(&self) -> impl Fn(&Action) -> bool + use<> {
        let mut holds = Vec::new();
        for (request, target) in self.fencing.requests() {
            let name = self.membership.name_of(request.target);
            // The device may yet kill the new incarnation.
            if self.recorded_incarnation(&name) != target.recorded_incarnation {
                holds.push((name.clone(), Hold::Use));
            }
            holds.push((name, request.holds));
        }
        move |action| {
            holds.iter().any(|(target, hold)| {
                action.kind != ActionKind::Pseudo
                    && action.node.as_ref().is_some_and(|it| it.name == *target)
                    && fenced_node(action).is_some() == (*hold == Hold::Fencing)
            })
        }
    }
}
