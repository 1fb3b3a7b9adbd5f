//! Reconciles each member's `node_state` with the failure detector on every step.

use super::proof::ProofSource;
use super::writes::WritePurpose;
use super::{CoordinatorMachine, cold_start};
use crate::cib::Command;
use crate::cib::status::node_state::NodeState;
use crate::clock::Mono;
use crate::coordinator::abort::Abort;
use crate::coordinator::join::{self, DesiredMembership, LossProof};
use crate::coordinator::ownership;
use crate::coordinator::types::{Effect, PeerLiveness};
use crate::lifecycle::{Record, Transition as Lifecycle, joined_incarnation};
use crate::seeded::{Bug, seeded};
use crate::terms::{LeaseExpiryPolicy, NodeId, NodeName};
use crate::xml::Element;

/// What proves a loss without a fence device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expiry {
    Lease,
    Watchdog,
}

impl Expiry {
    fn as_str(self) -> &'static str {
        match self {
            Self::Lease => "lease",
            Self::Watchdog => "watchdog",
        }
    }
}

impl CoordinatorMachine {
    /// Updates every `node_state` that differs from the failure detector's view.
    pub(super) fn reconcile_members(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        self.deny_leases_to_fenced(effects);
        if self.awaits_all_peers() {
            return;
        }
        self.await_booting_members(effects);
        let grace_elapsed = self.startup_grace_deadline().is_none_or(|end| now >= end);
        let (cluster_proof, cib) = (self.loss_proof(), self.cib.clone());
        let lifecycle = Record::read(&cib);
        for id in Vec::from_iter(self.membership.member_ids()) {
            let Some(peer) = self.liveness_of(id) else {
                continue;
            };
            let is_barred = matches!(peer, PeerLiveness::Alive { incarnation }
                if self.membership.is_fenced(id, incarnation)
                    || lifecycle.has_left(id, incarnation)
                    || self.awaits_reboot(id));
            // Fencing may lock the node out, which the CIB shows only after the write.
            if is_barred || self.writes.changes_membership(id) {
                continue;
            }
            let (state, expiry_policy) = (join::state_of(&cib, id), self.expiry_policy_of(id));
            let loss_proof = join::node_loss_proof(cluster_proof, expiry_policy, state);
            let desired = join::desired_membership(peer, state, loss_proof, grace_elapsed);
            if desired == DesiredMembership::Offline
                && let Some(proof) = self.take_late_proof(now, id)
            {
                self.apply_proof(proof, ProofSource::Late, effects);
            } else if !join::matches_desired(desired, state, expiry_policy) {
                let has_watchdog = expiry_policy.is_some_and(|it| it.watchdog_ms > 0);
                let proven = (loss_proof == LossProof::Lease && peer == PeerLiveness::Expired)
                    .then_some(if has_watchdog {
                        Expiry::Watchdog
                    } else {
                        Expiry::Lease
                    });
                self.update_node_state(id, desired, proven, effects);
            } else if matches!(desired, DesiredMembership::Online(_))
                && let Some(command) = (self.missing_boot_id_command(id))
                    .or_else(|| cold_start::arrival_command(state?))
            {
                self.write(WritePurpose::Membership(id), command, effects);
            }
        }
    }

    /// Records a member's join or loss, or only its new lease-expiry policy. `proven` names what
    /// proves the loss without a fence device.
    fn update_node_state(
        &mut self,
        id: NodeId,
        desired: DesiredMembership,
        proven: Option<Expiry>,
        effects: &mut Vec<Effect>,
    ) {
        let (name, state) = (self.membership.name_of(id), join::state_of(&self.cib, id));
        let change = (!join::matches_desired(desired, state, None))
            .then(|| describe_change(&name, desired, state, proven.map(Expiry::as_str)));
        let Some(mut commands) = join::membership_commands(
            &self.cib,
            id,
            &name,
            desired,
            (self.expiry_policy_of(id), proven.map(Expiry::as_str)),
            self.keeps_attributes(id) && !seeded(Bug::AttributesDropped),
            self.now_s,
        ) else {
            return;
        };
        if proven == Some(Expiry::Watchdog) {
            commands.extend(ownership::releases_proven_by_watchdog(
                &self.cib,
                &id.to_string(),
            ));
        }
        let command = match desired {
            DesiredMembership::Online(incarnation) if change.is_some() => {
                commands.extend(self.join_commands(id));
                let join = Lifecycle::Join {
                    node: id,
                    incarnation,
                    previous: joined_incarnation(&self.cib, id),
                };
                join.with(commands)
            }
            _ => Command::transaction(commands),
        };
        let (message, abort) = change.unzip();
        effects.extend(message.map(Effect::Log));
        self.write(WritePurpose::Membership(id), command, effects);
        if let Some(text) = abort {
            self.abort(Abort::restart(text), name.as_str(), effects);
        }
    }

    /// Returns the lease-expiry policy that a node reported to this leader. Falls back to the
    /// policy that an earlier leader recorded.
    pub(super) fn expiry_policy_of(&self, id: NodeId) -> Option<LeaseExpiryPolicy> {
        let reported = self.membership.expiry_policy(id);
        reported.or_else(|| join::state_of(&self.cib, id).and_then(join::recorded_expiry_policy))
    }

    /// Returns the end of the startup grace period. Until then, a node that has never been seen is
    /// not considered lost.
    pub(super) fn startup_grace_deadline(&self) -> Option<Mono> {
        let deadtime_ms = self.options().duration_ms("dc-deadtime").unwrap_or(0);
        let grace_ms = self.settings.startup_grace_ms.max(deadtime_ms);
        self.started.map(|started| started.plus(grace_ms))
    }

    pub(super) fn has_unseen_member(&self) -> bool {
        self.membership
            .member_ids()
            .any(|id| match self.liveness_of(id) {
                Some(PeerLiveness::Silent { heard: false }) => {
                    join::state_of(&self.cib, id).is_none_or(|s| s.get("expected") != Some("down"))
                }
                _ => false,
            })
    }

    /// Whether every member's state is known well enough to plan: online, lost, or past the grace
    /// period.
    pub(super) fn all_member_states_known(&self, now: Mono) -> bool {
        let grace_over = self.startup_grace_deadline().is_none_or(|end| now >= end);
        self.membership
            .member_ids()
            .all(|id| match self.liveness_of(id) {
                None => false,
                Some(PeerLiveness::Silent { heard: false }) => {
                    grace_over || !self.has_unseen_member()
                }
                // Wait unless the node shut down cleanly: the policy engine would fence a node whose
                // state is unclean or unknown.
                Some(PeerLiveness::Suspect { heard: false }) => join::state_of(&self.cib, id)
                    .is_some_and(|state| state.get("expected") == Some("down")),
                Some(_) => true,
            })
    }

    pub(super) fn is_recorded_online(&self, id: NodeId) -> bool {
        join::state_of(&self.cib, id).is_some_and(|state| NodeState::read(state).is_active())
    }
}

/// Returns the log message and the abort reason for a member's join or loss.
fn describe_change(
    name: &NodeName,
    desired: DesiredMembership,
    state: Option<&Element>,
    proven: Option<&str>,
) -> (String, &'static str) {
    match (desired, proven) {
        (DesiredMembership::Online(_), _) => (format!("{name} joins"), "Node join"),
        _ if state.is_some_and(join::has_requested_shutdown) => (
            format!("{name} left the cluster after requesting shutdown"),
            "Node shutdown",
        ),
        (_, Some(proven)) => (format!("{name} is lost (proof: {proven})"), "Node failure"),
        (_, None) => (format!("{name} is lost"), "Node failure"),
    }
}
