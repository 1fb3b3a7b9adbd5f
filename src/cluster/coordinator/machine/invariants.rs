//! Invariants that hold after every step. A violation panics before the step's effects are carried
//! out, and the supervisor restarts the daemon.

use std::collections::BTreeMap;

use super::CoordinatorMachine;
use crate::coordinator::types::{CommandAuthority, Effect};
use crate::coordinator::walk;
use crate::terms::Verb;

impl CoordinatorMachine {
    pub(super) fn assert_invariants(&self, effects: &[Effect]) {
        self.assert_state_fits_authority();
        self.assert_operations_are_tracked_once();
        effects.iter().for_each(|it| self.assert_effect(it));
    }

    fn assert_state_fits_authority(&self) {
        assert!(
            self.authority != CommandAuthority::None
                || self.transitions.is_empty()
                    && self.writes.is_empty()
                    && !self.schedule.is_running(),
            "a coordinator without authority has no transition, write or plan"
        );
        assert!(
            self.is_leader()
                || self.operations.outstanding_keys().next().is_none()
                    && !self.operations.has_awaited()
                    && self.fencing.requests().next().is_none(),
            "only the leader awaits untracked operations and other nodes' fencing"
        );
    }

    fn assert_operations_are_tracked_once(&self) {
        self.operations.assert_invariants();
        assert!(
            (self.operations.outstanding_keys()).all(|key| self.find_in_flight(key).is_none()),
            "no transition waits for an abandoned command"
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
    }

    fn assert_effect(&self, effect: &Effect) {
        match effect {
            Effect::SendCommand(node, command) => {
                let is_own = *node == self.settings.me;
                assert!(
                    self.authority == CommandAuthority::Leader(command.term)
                        || self.authority == CommandAuthority::Alone(command.term) && is_own,
                    "commands carry the current term, and only a leader commands other nodes"
                );
                assert!(
                    self.membership.is_member(*node),
                    "only members get commands"
                );
                assert!(
                    !(walk::activates(&command.action) && self.membership.has_late_fencing(*node)),
                    "earlier fencing never covers a node that may run a resource"
                );
            }
            Effect::Fence { term, .. } => assert_eq!(
                self.authority,
                CommandAuthority::Leader(*term),
                "only the leader fences, in its current term"
            ),
            Effect::DenyLease(..) => assert!(self.is_leader(), "only the leader denies leases"),
            _ => {}
        }
    }
}
