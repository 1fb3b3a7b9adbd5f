//! Records the causes of actions while they are created. Recording never affects a decision and
//! happens only on request.

use super::super::causes::{Cause, Effect};
use super::plan::{ActIdx, Because, Flags, Origin, Plan};

/// A cause, other than an ordering, that made an action required or unrunnable.
#[derive(Clone, Debug)]
pub struct Note {
    /// The affected action.
    pub action: ActIdx,
    /// The effect on the action.
    pub effect: Effect,
    /// The cause of the effect.
    pub cause: Cause,
}

impl Plan {
    /// Records why an action is required.
    pub(in super::super) fn required_by(&mut self, action: ActIdx, cause: impl FnOnce() -> Cause) {
        self.note(action, Effect::Required, cause);
    }

    /// Records why an action is unrunnable.
    pub(in super::super) fn blocked_by(&mut self, action: ActIdx, cause: impl FnOnce() -> Cause) {
        self.note(action, Effect::Blocked, cause);
    }

    fn note(&mut self, action: ActIdx, effect: Effect, cause: impl FnOnce() -> Cause) {
        if self.record {
            let cause = cause();
            self.notes.push(Note {
                action,
                effect,
                cause,
            });
        }
    }

    /// Clears a flag because of another action, with no configured constraint involved.
    pub(in super::super) fn lose(&mut self, action: ActIdx, flag: Flags, by: ActIdx) {
        if self.get(action).flags.has(flag) {
            self.get_mut(action).flags.clear(flag);
            self.follows(action, flag, by, Origin::default());
        }
    }

    /// Records that an action lost a flag because of another action.
    pub(in super::super) fn follows(
        &mut self,
        action: ActIdx,
        lost: Flags,
        by: ActIdx,
        origin: Origin,
    ) {
        if self.record {
            self.because.push(Because {
                action,
                lost,
                by,
                origin,
            });
        }
    }
}
