//! Records the causes of actions while they are created. Recording never affects a decision and
//! happens only on request.

use super::super::causes::{Cause, CauseEffect};
use super::plan::{ActIdx, ActionFlags, FlagChange, OrderingOrigin, Plan};

/// A cause, other than an ordering, that made an action required or unrunnable.
#[derive(Clone, Debug)]
pub struct CauseRecord {
    /// The affected action.
    pub action: ActIdx,
    /// The effect on the action.
    pub effect: CauseEffect,
    /// The cause of the effect.
    pub cause: Cause,
}

impl Plan {
    /// Records why an action is required.
    pub(in super::super) fn record_required(
        &mut self,
        action: ActIdx,
        cause: impl FnOnce() -> Cause,
    ) {
        self.record_cause(action, CauseEffect::Required, cause);
    }

    /// Records why an action is unrunnable.
    pub(in super::super) fn record_blocked(
        &mut self,
        action: ActIdx,
        cause: impl FnOnce() -> Cause,
    ) {
        self.record_cause(action, CauseEffect::Blocked, cause);
    }

    fn record_cause(&mut self, action: ActIdx, effect: CauseEffect, cause: impl FnOnce() -> Cause) {
        if self.record {
            let cause = cause();
            self.notes.push(CauseRecord {
                action,
                effect,
                cause,
            });
        }
    }

    /// Clears a flag of `action` because of the action `by`. Used when no configured constraint
    /// relates the two actions.
    pub(in super::super) fn clear_flag_because_of(
        &mut self,
        action: ActIdx,
        flag: ActionFlags,
        by: ActIdx,
    ) {
        if self.get(action).flags.has(flag) {
            self.get_mut(action).flags.clear(flag);
            self.record_consequence(action, flag, by, OrderingOrigin::default());
        }
    }

    /// Records that a flag of `action` was cleared because of the action `by`.
    pub(in super::super) fn record_consequence(
        &mut self,
        action: ActIdx,
        lost: ActionFlags,
        by: ActIdx,
        origin: OrderingOrigin,
    ) {
        if self.record {
            self.because.push(FlagChange {
                action,
                lost,
                by,
                origin,
            });
        }
    }
}
