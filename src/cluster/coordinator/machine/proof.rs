//! Records a member as fenced. However a result arrives, it becomes a [`Proof`], which
//! [`CoordinatorMachine::apply_proof`] consumes. A result that a join has overtaken is no proof; see
//! `late_fencing`. // rules/cluster §10.1, §12.1

use super::CoordinatorMachine;
use super::writes::{ActionRef, WritePurpose, transaction};
use crate::cib::Command;
use crate::cib::status::node_state::{BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE};
use crate::coordinator::abort::Abort;
use crate::coordinator::types::Effect;
use crate::coordinator::{join, ownership};
use crate::lifecycle::{Proof, Transition as Lifecycle, joined_incarnation};
use crate::seeded::{Bug, seeded};
use crate::terms::Delegate;
use crate::terms::{NodeId, NodeName};
use crate::xml::Element;

/// The reason for aborting a transition after fencing that it did not request.
const EXTERNAL: &str = "External Fencing Operation";

/// How a proof has reached the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProofSource<'a> {
    /// Through the lifecycle record. The log rejects its settlement if a join comes first.
    Logged,
    /// As a notice from this node, in two-node mode, where nothing commits before the peer is
    /// fenced. It names no incarnation, and applies to the recorded one.
    Local,
    /// As the result of a fencing action, which names the `node_state` that the policy engine has
    /// found unclean.
    Action { at: ActionRef, state_id: &'a str },
    /// As earlier fencing that covers this loss too.
    Late,
}

impl CoordinatorMachine {
    /// Handles the notice of fencing that this coordinator did not request.
    pub(super) fn on_fencing_notice(
        &mut self,
        target: &NodeName,
        delegate: Delegate,
        effects: &mut Vec<Effect>,
    ) {
        if !self.is_leader() {
            return;
        }
        if let Some(node) = self.membership.id_of(target) {
            let proof = Proof {
                node,
                incarnation: joined_incarnation(&self.cib, node),
                delegate,
            };
            self.apply_proof(proof, ProofSource::Local, effects);
        } else if join::is_remote(&self.cib, target) {
            // A remote node has no incarnation or lease to end.
            self.cancel_unrequested_fencing(target, effects);
            effects.push(fenced_message(target, &delegate));
            let commands = join::remote_fenced_commands(target, &delegate, self.now_s);
            self.write(WritePurpose::Other, transaction(commands), effects);
            self.abort(Abort::restart(EXTERNAL), target.as_str(), effects);
        }
    }

    /// Ends the proof's incarnation, records the member as fenced, and releases its resources.
    pub(super) fn apply_proof(
        &mut self,
        proof: Proof,
        source: ProofSource<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let (id, name) = (proof.node, self.membership.name_of(proof.node));
        assert!(
            self.is_leader() && self.membership.is_member(id),
            "only the leader records fencing, and only a member has a proof"
        );
        let is_external = matches!(source, ProofSource::Logged | ProofSource::Local);
        let is_repeat =
            is_external && join::state_of(&self.cib, id).is_some_and(join::is_known_dead);
        let mut commands = Vec::new();
        if is_external {
            self.cancel_unrequested_fencing(&name, effects);
        }
        if source == ProofSource::Logged {
            self.withdraw_superseded_fencing(&name, &proof.delegate, effects);
            commands.push(Lifecycle::Settle(proof.clone()).command());
        }
        if !is_repeat {
            commands.extend(self.end_incarnation(&proof, source, effects));
        }
        if source == ProofSource::Late {
            commands.push(ownership::release_all(&id.to_string()));
        } else if !is_repeat || self.has_restrictions(id) {
            commands.extend(self.release_commands(&proof));
        }
        let (purpose, abort) = match source {
            ProofSource::Logged => (WritePurpose::Membership(id), Some(EXTERNAL)),
            ProofSource::Local => (
                WritePurpose::Membership(id),
                (!is_repeat).then_some(EXTERNAL),
            ),
            ProofSource::Action { at, .. } => (WritePurpose::Fenced(id, at), None),
            ProofSource::Late => (WritePurpose::Membership(id), Some("Node failure")),
        };
        if !commands.is_empty() {
            self.write(purpose, transaction(commands), effects);
        }
        if let Some(text) = abort {
            self.abort(Abort::restart(text), name.as_str(), effects);
        }
    }

    /// Ignores the incarnation's delayed messages from now on, even if the CIB does not record the
    /// fencing yet. Returns the commands that record it.
    fn end_incarnation(
        &mut self,
        proof: &Proof,
        source: ProofSource<'_>,
        effects: &mut Vec<Effect>,
    ) -> Vec<Command> {
        let (id, delegate) = (proof.node, &proof.delegate);
        let name = self.membership.name_of(id);
        effects.push(match source {
            ProofSource::Late => Effect::Log(format!(
                "{name} is lost right after its fencing by {delegate}, which had not completed \
                 when it rejoined"
            )),
            _ => fenced_message(&name, delegate),
        });
        let (state_id, is_forgotten) = match source {
            ProofSource::Action { state_id, .. } => {
                (state_id.to_owned(), seeded(Bug::CondemnForgotten))
            }
            _ => (id.to_string(), false),
        };
        if let Some(incarnation) = proof.incarnation.filter(|_| !is_forgotten) {
            self.membership.mark_fenced(id, incarnation);
            effects.push(Effect::DenyLease(id, incarnation));
            // Drop undelivered commands now instead of at lease expiry, which may be much later.
            if (self.membership.incarnation(id)).is_none_or(|newest| newest == incarnation) {
                effects.push(Effect::TargetIncarnation(id, None));
            }
        }
        join::fenced_commands(&state_id, &name, proof.incarnation, delegate)
    }

    /// Whether another proof can change anything for a member that is recorded as fenced. After a
    /// watchdog reset, it still owns the resources that keep running on lease expiry. After fabric
    /// fencing, it is locked out until it reboots.
    fn has_restrictions(&self, id: NodeId) -> bool {
        let fenced_boot =
            join::state_of(&self.cib, id).and_then(|it| it.get(FENCED_BOOT_ID_ATTRIBUTE));
        fenced_boot.is_some_and(|it| !it.is_empty())
            || (ownership::owners_on(&self.cib, &id.to_string()).next()).is_some()
    }

    /// Returns the commands that release a fenced member's ownership entries; watchdog fencing
    /// releases only those that the watchdog covers. After fabric fencing they also record the
    /// member's boot id, which keeps the member out of the cluster until it reboots. A manual
    /// confirmation clears that boot id.
    fn release_commands(&self, proof: &Proof) -> Vec<Command> {
        let node_id = proof.node.to_string();
        if proof.delegate == Delegate::Watchdog {
            return ownership::releases_proven_by_watchdog(&self.cib, &node_id);
        }
        let mut commands = vec![ownership::release_all(&node_id)];
        let state = join::state_of(&self.cib, proof.node);
        let boot = match proof.delegate == Delegate::Operator {
            true => state
                .filter(|state| state.has(FENCED_BOOT_ID_ATTRIBUTE))
                .map(|_| ""),
            false => state
                .filter(|state| join::is_unfenced(state))
                .and_then(|state| state.get(BOOT_ID_ATTRIBUTE)),
        };
        if let Some(boot) = boot {
            let state = Element::new("node_state").with("id", node_id);
            let state = state.with(FENCED_BOOT_ID_ATTRIBUTE, boot);
            commands.push(Command::modify("status", state));
        }
        commands
    }

    /// Denies leases to fenced incarnations that still send heartbeats, whichever leader fenced
    /// them. This happens if heartbeats are delayed, a fence device reports false success, or a
    /// manual confirmation is wrong. If the fenced node is in fact alive, losing its lease makes it
    /// stop its resources and rejoin with a new incarnation. The check also covers the
    /// coordinator's own node, because no other node would deny it a lease.
    pub(super) fn deny_leases_to_fenced(&self, effects: &mut Vec<Effect>) {
        if seeded(Bug::CondemnForgotten) {
            return;
        }
        for (id, incarnation) in self.membership.alive() {
            let fenced = join::state_of(&self.cib, id).and_then(|it| it.get("fenced-incarnation"));
            if fenced.is_some_and(|fenced| fenced == incarnation.to_string()) {
                effects.push(Effect::DenyLease(id, incarnation));
            }
        }
    }
}

pub(super) fn fenced_message(node: &NodeName, delegate: &Delegate) -> Effect {
    Effect::Log(format!("{node} has been fenced by {delegate}"))
}
