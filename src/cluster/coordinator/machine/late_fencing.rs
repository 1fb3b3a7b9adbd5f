//! Fencing that completes after its target has rejoined with a new incarnation.
//!
//! After a reboot, the device may have acted before it, or may have killed the new boot. In the
//! second case, fencing the node again can loop forever: the node boots, rejoins and is killed while
//! each request is in progress. No transition runs during a fencing action, so the new boot has
//! started nothing. The completed fencing therefore also covers its loss, until the node is used.
//!
//! Without a reboot, a power device has killed the new incarnation too. The node counts as fenced
//! once its loss confirms that; a second fencing would hit it as it comes back.

use super::*;
use crate::coordinator::ownership;

/// A node that has not rebooted and outlives its fencing by this long was not reset by it.
const RESET_NOTICED_WITHIN_MS: u64 = 30_000;

/// Why completed fencing covers the loss of an incarnation.
#[derive(Debug, Clone, Copy)]
enum Cover {
    /// The node has rebooted and has started nothing since.
    UnusedBoot,
    /// The device has ended the boot in which the incarnation began.
    FencedBoot { until: Mono },
}

/// Completed fencing that may have killed an incarnation which joined after the request.
#[derive(Debug)]
pub(super) struct LateFencing {
    incarnation: u64,
    delegate: String,
    cover: Cover,
}

impl CoordinatorMachine {
    /// Returns the boot id in a member's `node_state`.
    pub(super) fn recorded_boot(&self, name: &NodeName) -> Option<u64> {
        let state = join::state_of(&self.cib, self.id_of(name)?)?;
        state.get(BOOT_ID_ATTRIBUTE)?.parse().ok()
    }

    /// Whether fencing by a device ends a member's boot. A fabric device does not, and a poison pill
    /// depends on the incarnation that reads it.
    pub(super) fn fencing_ends_boot(&self, name: &NodeName) -> bool {
        self.id_of(name).is_some_and(|id| {
            let reads_pills = (self.expiry_policy_of(id)).is_some_and(|it| !it.disks.is_empty());
            !reads_pills && !join::state_of(&self.cib, id).is_some_and(join::is_unfenced)
        })
    }

    /// Remembers successful fencing whose target has rejoined since the request.
    pub(super) fn note_late_fencing(
        &mut self,
        now: Mono,
        name: &NodeName,
        target: FencingTarget,
        delegate: String,
    ) {
        let by_device = ![join::WATCHDOG_DELEGATE, join::OPERATOR_DELEGATE].contains(&&*delegate);
        let cover = match target.recorded_boot.zip(self.recorded_boot(name)) {
            Some((earlier, current)) if earlier != current => Cover::UnusedBoot,
            Some(_) if by_device && target.ends_boot && self.fencing_ends_boot(name) => {
                let until = now.plus(RESET_NOTICED_WITHIN_MS);
                Cover::FencedBoot { until }
            }
            _ => return,
        };
        if let (Some(id), Some(incarnation)) = (self.id_of(name), self.incarnation_of(name)) {
            let fencing = LateFencing {
                incarnation,
                delegate,
                cover,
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
    pub(super) fn apply_late_fencing(
        &mut self,
        now: Mono,
        id: NodeId,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let (name, node_id) = (self.name_of(id), id.to_string());
        let Some(fencing) = self.late_fencing.remove(&id).filter(|it| {
            self.latest_incarnation_of(&name) == Some(it.incarnation)
                && match it.cover {
                    Cover::UnusedBoot => ownership::owners_on(&self.cib, &node_id).next().is_none(),
                    // An unfencing since then shows that the device is a fabric device.
                    Cover::FencedBoot { until } => now < until && self.fencing_ends_boot(&name),
                }
        }) else {
            return false;
        };
        effects.push(Effect::Say(format!(
            "{name} is lost right after its fencing by {}, which had not completed when it rejoined",
            fencing.delegate
        )));
        self.mark_incarnation_dead(id, fencing.incarnation, effects);
        let mut commands = join::fenced_commands(
            &node_id,
            &name,
            Some(fencing.incarnation),
            &fencing.delegate,
        );
        commands.push(ownership::release_all(&node_id));
        let write = Command::transaction(commands);
        self.write(WritePurpose::Membership(id), write, effects);
        self.abort(Abort::restart("Node failure"), name.as_str(), effects);
        true
    }
}
