//! Invariants that hold after every step. A violation panics before the step's effects are carried
//! out, and the supervisor restarts the daemon.

use super::*;

impl CoordinatorMachine {
    pub(super) fn assert_invariants(&self, effects: &[Effect]) {
        assert!(
            self.authority != CommandAuthority::None || matches!(self.state, State::Idle),
            "a coordinator without authority has no transition"
        );
        for effect in effects {
            match effect {
                Effect::Order(node, command) => {
                    let is_own = *node == self.settings.me;
                    assert!(
                        self.authority == CommandAuthority::Leader(command.term)
                            || self.authority == CommandAuthority::Alone(command.term) && is_own,
                        "commands carry the current term, and only a leader commands other nodes"
                    );
                }
                Effect::Fence { term, .. } => assert_eq!(
                    self.authority,
                    CommandAuthority::Leader(*term),
                    "only the leader fences, in its current term"
                ),
                _ => {}
            }
        }
    }
}
