//! Fencing that completes after its target has rejoined with a new incarnation.
//!
//! After a reboot, the device may have acted before it, or may have killed the new boot. In the
//! second case, fencing the node again can loop forever: the node boots, rejoins and is killed while
//! each request is in progress. Other transitions run during the fencing, but they leave its target
//! unused: their actions on it are deferred (`conflicts`) or held (`operator_fencing`). The new
//! boot has therefore started nothing, and the completed fencing also covers its loss, until the
//! node is used.
//!
//! Without a reboot, a power device has killed the new incarnation too. The node counts as fenced
//! once its loss confirms that; a second fencing would hit it as it comes back.

use super::CoordinatorMachine;
use super::fencing::{Cover, FencingTarget, LateFencing};
use crate::cib::status::node_state::BOOT_ID_ATTRIBUTE;
use crate::clock::Mono;
use crate::coordinator::{join, ownership};
use crate::lifecycle::{Proof, joined_incarnation};
use crate::terms::Delegate;
use crate::terms::{NodeId, NodeName};

/// A node that has not rebooted and outlives its fencing by this long was not reset by it.
const RESET_NOTICED_WITHIN_MS: u64 = 30_000;

impl CoordinatorMachine {
    /// Returns what a fencing that begins now applies to.
    pub(super) fn fencing_target(&self, name: &NodeName) -> FencingTarget {
        let Some(id) = self.membership.id_of(name) else {
            return FencingTarget::default();
        };
        let recorded_incarnation = joined_incarnation(&self.cib, id);
        let state = join::state_of(&self.cib, id);
        // A fabric device does not end a boot, and a poison pill depends on the incarnation that
        // reads it.
        let reads_pills = (self.expiry_policy_of(id)).is_some_and(|it| !it.disks.is_empty());
        FencingTarget {
            latest_incarnation: self.membership.incarnation(id).or(recorded_incarnation),
            recorded_incarnation,
            recorded_boot: state.and_then(|it| it.get(BOOT_ID_ATTRIBUTE)?.parse().ok()),
            ends_boot: !reads_pills && !state.is_some_and(join::is_unfenced),
        }
    }

    /// Returns the incarnation in a member's `node_state`.
    pub(super) fn recorded_incarnation(&self, name: &NodeName) -> Option<u64> {
        joined_incarnation(&self.cib, self.membership.id_of(name)?)
    }

    /// Remembers successful fencing whose target has rejoined since the request.
    pub(super) fn note_late_fencing(
        &mut self,
        now: Mono,
        name: &NodeName,
        requested: FencingTarget,
        delegate: Delegate,
    ) {
        let current = self.fencing_target(name);
        let by_device = !matches!(delegate, Delegate::Watchdog | Delegate::Operator);
        let cover = match requested.recorded_boot.zip(current.recorded_boot) {
            Some((earlier, later)) if earlier != later => Cover::UnusedBoot,
            Some(_) if by_device && requested.ends_boot && current.ends_boot => {
                let until = now.plus(RESET_NOTICED_WITHIN_MS);
                Cover::FencedBoot { until }
            }
            _ => return,
        };
        if let Some(node) = self.membership.id_of(name)
            && current.recorded_incarnation.is_some()
        {
            let proof = Proof {
                node,
                incarnation: current.recorded_incarnation,
                delegate,
            };
            (self.membership).set_late_fencing(node, LateFencing { proof, cover });
        }
    }

    /// Returns the proof for a lost member if completed fencing covers its loss.
    pub(super) fn take_late_proof(&mut self, now: Mono, id: NodeId) -> Option<Proof> {
        let LateFencing { proof, cover } = self.membership.take_late_fencing(id)?;
        let current = self.fencing_target(&self.membership.name_of(id));
        let is_covered = match cover {
            Cover::UnusedBoot => {
                (ownership::owners_on(&self.cib, &id.to_string()).next()).is_none()
            }
            // An unfencing since then shows that the device is a fabric device.
            Cover::FencedBoot { until } => now < until && current.ends_boot,
        };
        (is_covered && current.latest_incarnation == proof.incarnation).then_some(proof)
    }
}
