//! This node's part in the departure of voters: it reports that it has returned, or that it is
//! prepared for the end of quorum.

use super::{Effect, Machine, Now};
use crate::coordinator::WriteId;
use crate::lifecycle::{Record, Transition};

/// The id of this node's transitions. The coordinator's ids count up from 1.
pub(super) const TRANSITION_WRITE_ID: WriteId = WriteId(u64::MAX);

impl Machine {
    /// Writes the transition that the lifecycle record awaits from this node, if any.
    pub(super) fn update_lifecycle(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        let has_lease = self.authority_inputs.held == Some(true) && !self.uses_overlay;
        if !has_lease || self.is_writing_transition {
            return;
        }
        let (node, record) = (self.settings.me, Record::read(&self.cib));
        let has_left = |incarnation| record.has_left(node, incarnation);
        let transition = match record.absent.get(&node).copied() {
            Some(absence) if !self.authority_inputs.incarnation.is_none_or(has_left) => {
                Transition::Return { node, absence }
            }
            None if self.has_full_stop_budgets() && !record.prepared.contains(&node) => {
                Transition::Prepare(node)
            }
            _ => return,
        };
        self.is_writing_transition = true;
        let command = self.as_trusted(now, transition.command());
        effects.push(Effect::Write(TRANSITION_WRITE_ID, None, command));
    }
}
