//! Fencing that completes after its target has rebooted and rejoined.
//!
//! The device may have acted before the reboot, or may have killed the new boot as well. In the
//! second case, fencing the node again can loop forever: the node boots, rejoins and is killed while
//! each request is in progress. No transition runs during a fencing action, so the new boot has
//! started nothing. The completed fencing therefore also covers its loss, until the node is used.

use super::*;
use crate::coordinator::ownership;

/// Completed fencing that may have killed an incarnation which joined after the request.
#[derive(Debug)]
pub(super) struct LateFencing {
    incarnation: u64,
    delegate: String,
}

impl CoordinatorMachine {
    /// Returns the boot id in a member's `node_state`.
    pub(super) fn recorded_boot(&self, name: &NodeName) -> Option<u64> {
        let state = join::state_of(&self.cib, self.id_of(name)?)?;
        state.get(BOOT_ID_ATTRIBUTE)?.parse().ok()
    }

    /// Remembers successful fencing whose target has rebooted since it had `earlier_boot`.
    pub(super) fn note_late_fencing(
        &mut self,
        name: &NodeName,
        earlier_boot: Option<u64>,
        delegate: String,
    ) {
        let boots = earlier_boot.zip(self.recorded_boot(name));
        if let (Some(id), Some(incarnation)) = (self.id_of(name), self.incarnation_of(name))
            && boots.is_some_and(|(earlier, current)| earlier != current)
        {
            let fencing = LateFencing {
                incarnation,
                delegate,
            };
            self.late_fencing.insert(id, fencing);
        }
    }

    /// Ends the cover for a node that has reported a result, or may run a resource from now on.
    pub(super) fn end_late_fencing(&mut self, name: &str) {
        if !self.late_fencing.is_empty()
            && let Some(id) = self.id_of(&NodeName::from(name))
        {
            self.late_fencing.remove(&id);
        }
    }

    /// Records a lost node as fenced if completed fencing covers it. Returns whether it did.
    pub(super) fn apply_late_fencing(&mut self, id: NodeId, effects: &mut Vec<Effect>) -> bool {
        let (name, node_id) = (self.name_of(id), id.to_string());
        let Some(fencing) = self.late_fencing.remove(&id).filter(|it| {
            self.latest_incarnation_of(&name) == Some(it.incarnation)
                && ownership::owners_on(&self.cib, &node_id).next().is_none()
        }) else {
            return false;
        };
        effects.push(Effect::Say(format!(
            "{name} is lost right after its fencing by {}, which had not completed when it rejoined",
            fencing.delegate
        )));
        self.mark_incarnation_dead(id, fencing.incarnation, effects);
        let commands = join::fenced_commands(
            &node_id,
            &name,
            Some(fencing.incarnation),
            &fencing.delegate,
        );
        let write = Command::transaction(commands);
        self.write(WritePurpose::Membership(id), write, effects);
        self.abort(Abort::restart("Node failure"), name.as_str(), effects);
        true
    }
}
