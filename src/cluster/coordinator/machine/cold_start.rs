//! The start of a cluster in which no member has stayed up, as after a power failure.
//!
//! A member that is missing then may only be booting slowly, so it is not fenced within
//! `dc-deadtime`. The first leader marks it in its `node_state`, because the next one cannot tell a
//! cold start from the loss of a node, which must not wait.

use super::CoordinatorMachine;
use super::writes::WritePurpose;
use crate::cib::Command;
use crate::coordinator::join::{self, LossProof};
use crate::coordinator::types::{Effect, PeerLiveness};
use crate::lifecycle::{AWAITED_ATTRIBUTE, is_awaited};
use crate::terms::NodeId;
use crate::xml::Element;

fn awaited_command(id: &str, is_awaited: bool) -> Command {
    let value = if is_awaited { "true" } else { "" };
    let state = Element::new("node_state").with("id", id);
    Command::modify("status", state.with(AWAITED_ATTRIBUTE, value))
}

/// Returns the write that removes the mark from a member that is online.
pub(super) fn arrival_command(state: &Element) -> Option<Command> {
    is_awaited(state)
        .then_some(state.id()?)
        .map(|id| awaited_command(id, false))
}

impl CoordinatorMachine {
    /// Whether no member is known to have stayed up. That ends with the first recorded join.
    pub(super) fn is_cold_start(&self) -> bool {
        let stayed_up = |(id, incarnation): (NodeId, u64)| {
            let startup = self.membership.startup(id);
            startup.boot == 0
                || join::state_of(&self.cib, id).is_some_and(|state| {
                    state.get("incarnation") == Some(incarnation.to_string().as_str())
                        || startup.has_stayed_up(state)
                })
        };
        !self.membership.alive().any(stayed_up)
    }

    /// Whether joins must wait, because a member whose state is still unknown may have stayed up.
    pub(super) fn awaits_all_peers(&self) -> bool {
        let is_unreported = |id| self.membership.liveness(id).is_none();
        self.membership.member_ids().any(is_unreported) && self.is_cold_start()
    }

    /// Marks the members that a cold start finds missing.
    pub(super) fn await_booting_members(&mut self, effects: &mut Vec<Effect>) {
        if !self.is_cold_start() || self.loss_proof() != LossProof::Fencing {
            return;
        }
        for id in Vec::from_iter(self.membership.member_ids()) {
            let is_unheard = matches!(
                self.membership.liveness(id),
                Some(
                    PeerLiveness::Suspect { heard: false } | PeerLiveness::Silent { heard: false }
                )
            );
            let is_unmarked = join::state_of(&self.cib, id)
                .is_some_and(|state| state.get("expected") != Some("down") && !is_awaited(state));
            if is_unheard && is_unmarked && !self.writes.changes_membership(id) {
                let name = self.membership.name_of(id);
                effects.push(Effect::Log(format!(
                    "the cluster is starting: waiting for {name} until dc-deadtime has passed"
                )));
                let command = awaited_command(&id.to_string(), true);
                self.write(WritePurpose::Membership(id), command, effects);
            }
        }
    }

    /// Returns a member's state. The end of its old lease says nothing about a node that is booting.
    pub(super) fn liveness_of(&self, id: NodeId) -> Option<PeerLiveness> {
        let peer = self.membership.liveness(id)?;
        let is_booting = peer == PeerLiveness::Expired
            && join::state_of(&self.cib, id).is_some_and(is_awaited)
            && self.loss_proof() == LossProof::Fencing;
        Some(match is_booting {
            true => PeerLiveness::Silent { heard: false },
            false => peer,
        })
    }
}
