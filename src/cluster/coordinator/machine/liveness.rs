//! Handles changes of the member list and reports of the failure detector: what they mean for the
//! commands in flight. `node_states` records them in the CIB.

use std::collections::{BTreeMap, BTreeSet};

use super::membership::PreviousReport;
use super::writes::{ActionRef, WritePurpose};
use super::{CoordinatorMachine, dispatch, failure};
use crate::coordinator::abort::Abort;
use crate::coordinator::join::{self, LossProof};
use crate::coordinator::types::{Effect, PeerLiveness};
use crate::graph::{Action, ActionKind};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, NodeName};

impl CoordinatorMachine {
    pub(super) fn on_members(
        &mut self,
        members: BTreeMap<NodeId, NodeName>,
        effects: &mut Vec<Effect>,
    ) {
        let removed = (self.membership.member_ids()).filter(|id| !members.contains_key(id));
        for id in removed.collect::<Vec<_>>() {
            // A node is removed only once it runs nothing, and it can report no further result.
            effects.push(Effect::TargetIncarnation(id, None));
            self.fail_actions_on_node(id, false, effects);
            self.operations.suspend_node(id);
        }
        self.membership.set_members(members);
        self.ensure_nodes(effects);
    }

    pub(super) fn on_peer(&mut self, id: NodeId, peer: PeerLiveness, effects: &mut Vec<Effect>) {
        let previous = self.membership.report_liveness(id, peer);
        match peer {
            PeerLiveness::Alive { incarnation } => {
                if previous.incarnation != Some(incarnation) {
                    self.on_new_incarnation(id, incarnation);
                    self.ensure_live_nodes(effects);
                }
                effects.push(Effect::TargetIncarnation(id, Some(incarnation)));
                self.on_responding(id, &previous, effects);
            }
            // The same incarnation may respond again and then execute the commands it was sent.
            PeerLiveness::Suspect { .. } | PeerLiveness::Silent { .. } => {}
            PeerLiveness::Expired => effects.push(Effect::TargetIncarnation(id, None)),
        }
        let name = self.membership.name_of(id);
        effects.extend(describe_change(&name, previous.liveness, peer).map(Effect::Log));
        if self.is_leader() && !seeded(Bug::LostOrdersKept) {
            self.review_commands(id, previous.liveness, peer, effects);
        }
    }

    /// Decides what becomes of a node's commands after a report of the failure detector.
    fn review_commands(
        &mut self,
        id: NodeId,
        before: Option<PeerLiveness>,
        peer: PeerLiveness,
        effects: &mut Vec<Effect>,
    ) {
        let name = self.membership.name_of(id);
        let state = join::state_of(&self.cib, id);
        let proof = join::node_loss_proof(self.loss_proof(), self.expiry_policy_of(id), state);
        match peer {
            PeerLiveness::Alive { .. } if before == Some(peer) => {}
            PeerLiveness::Alive { incarnation } => {
                let recorded = state.and_then(|s| s.get("incarnation"));
                if recorded.is_none_or(|recorded| recorded == incarnation.to_string()) {
                    self.query_pending_operations(id, effects);
                } else {
                    // Commands are addressed to one incarnation, so the new incarnation will not
                    // execute those sent to the previous one.
                    self.fail_actions_on_node(id, false, effects);
                }
            }
            PeerLiveness::Suspect { .. } => {}
            PeerLiveness::Silent { .. } | PeerLiveness::Expired => {
                let proven = peer == PeerLiveness::Expired && proof == LossProof::Lease
                    || state.is_some_and(|s| s.get("expected") == Some("down"));
                if peer == PeerLiveness::Expired
                    && before != Some(peer)
                    && !proven
                    && proof == LossProof::Nothing
                {
                    effects.push(Effect::Log(format!(
                        "{name} may still run resources: if it is off, run `crm node clearstate {name}`"
                    )));
                }
                // Fail the node's actions only if its lease has expired, its loss is proven, or it
                // is going to be fenced. Otherwise the node may still return a result.
                if proven || peer == PeerLiveness::Expired || proof == LossProof::Fencing {
                    self.fail_actions_on_node(id, !proven, effects);
                }
            }
        }
    }

    /// Undoes the decisions that were made because a node was unresponsive.
    fn on_responding(&mut self, id: NodeId, previous: &PreviousReport, effects: &mut Vec<Effect>) {
        let name = self.membership.name_of(id);
        if previous.had_released_addresses {
            self.abort(
                Abort::restart("Node responds again"),
                name.as_str(),
                effects,
            );
        }
        if matches!(
            previous.liveness,
            Some(PeerLiveness::Silent { .. } | PeerLiveness::Expired)
        ) {
            self.fencing.clear_failures(&name);
            self.cancel_unrequested_fencing(&name, effects);
            effects.push(Effect::WithdrawFencing(name.clone()));
        }
        if self.awaits_reboot(id) {
            effects.push(Effect::Log(format!(
                "{name} is not allowed to rejoin: it was cut off from its storage and has not \
                 rebooted since. Reboot it, or stop its resources and its daemon and run `crm \
                 node clearstate {name}`"
            )));
        }
    }

    /// Fails the in-flight actions on a lost node. // rules/cluster §8.4
    ///
    /// Until the node is proven dead it may still execute them. Actions that activate a resource
    /// are therefore recorded as pending, so that the resource does not start elsewhere without
    /// proof.
    fn fail_actions_on_node(&mut self, id: NodeId, may_still_run: bool, effects: &mut Vec<Effect>) {
        let name = self.membership.name_of(id);
        let is_affected = |a: &Action| dispatch::executor_node(a).is_some_and(|node| *node == name);
        self.fail_actions_where(is_affected, &name, may_still_run, effects);
    }

    /// Fails the in-flight actions on a remote node whose connection was lost. These actions will
    /// not return a result, but they may keep running on the remote node.
    pub(super) fn fail_actions_on_remote(&mut self, remote: &NodeName, effects: &mut Vec<Effect>) {
        let is_affected = |a: &Action| {
            a.router.is_some() && a.node.as_ref().is_some_and(|node| node.name == *remote)
        };
        self.fail_actions_where(is_affected, remote, true, effects);
    }

    fn fail_actions_where(
        &mut self,
        is_affected: impl Fn(&Action) -> bool,
        name: &NodeName,
        may_still_run: bool,
        effects: &mut Vec<Effect>,
    ) {
        let lost: Vec<(ActionRef, Action)> = (self.in_flight())
            .filter(|(_, a)| a.kind == ActionKind::Resource && is_affected(a))
            .map(|(at, a)| (at, a.clone()))
            .collect();
        if lost.is_empty() {
            return;
        }
        lost.iter().for_each(|(at, _)| self.fail(*at));
        for (at, action) in lost.iter().filter(|_| may_still_run) {
            let key = self.transition_key(*at, action);
            self.track_abandoned(action, &key);
            if let Some(command) = failure::pending_record(action, &key) {
                self.write(WritePurpose::Other, command, effects);
            }
        }
        self.abort(Abort::restart("Node failure"), name.as_str(), effects);
    }

    /// Whether a node is unresponsive but still online in the CIB. It will either respond or be
    /// declared lost.
    pub(super) fn is_in_doubt(&self, id: NodeId) -> bool {
        let is_unresponsive = matches!(
            self.membership.liveness(id),
            Some(PeerLiveness::Suspect { .. } | PeerLiveness::Silent { .. })
        );
        is_unresponsive && self.is_recorded_online(id)
    }

    /// Returns the nodes in doubt that this leader has never heard. Commands cannot be addressed to
    /// them, because their incarnation is unknown.
    pub(super) fn unaddressable_nodes(&self) -> BTreeSet<NodeName> {
        let peers = self.membership.peers().map(|(id, _)| id);
        let unheard = peers.filter(|id| self.membership.incarnation(*id).is_none());
        let in_doubt = unheard.filter(|id| self.is_leader() && self.is_in_doubt(*id));
        in_doubt.map(|id| self.membership.name_of(id)).collect()
    }
}

/// Returns the log message for a change of a node's state, if it has one.
fn describe_change(
    name: &NodeName,
    before: Option<PeerLiveness>,
    after: PeerLiveness,
) -> Option<String> {
    use PeerLiveness::{Alive, Expired, Silent, Suspect};
    match (before, after) {
        (Some(Alive { .. }) | None, Suspect { heard: true } | Silent { heard: true }) => {
            Some(format!("heartbeat timed out for node {name}"))
        }
        (Some(Suspect { .. } | Silent { .. }), Expired) => {
            Some(format!("the lease of node {name} has expired"))
        }
        (Some(Suspect { .. } | Silent { .. } | Expired), Alive { .. }) => {
            Some(format!("heartbeats from node {name} resumed"))
        }
        _ => None,
    }
}
