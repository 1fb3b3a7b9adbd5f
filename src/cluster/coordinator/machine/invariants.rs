//! Invariants that hold after every step. A violation panics before the step's effects are carried
//! out, and the supervisor restarts the daemon.

use super::*;

impl CoordinatorMachine {
    pub(super) fn assert_invariants(&self, effects: &[Effect]) {
        assert!(
            self.authority != CommandAuthority::None || self.transitions.is_empty(),
            "a coordinator without authority has no transition"
        );
        if self.transitions.len() > 1 {
            let mut owners = BTreeMap::new();
            for (at, action) in self.in_flight().filter(|(_, it)| it.task != Verb::Notify) {
                if let Some(rsc) = &action.rsc {
                    let owner = *owners.entry(rsc.id.base()).or_insert(at.transition);
                    assert_eq!(
                        owner, at.transition,
                        "one transition at a time acts on a resource"
                    );
                }
            }
        }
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
