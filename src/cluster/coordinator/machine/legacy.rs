//! What differs below cluster level 4, where the log checks no lifecycle transitions.

use std::collections::BTreeSet;

use super::CoordinatorMachine;
use super::writes::{WritePurpose, transaction};
use crate::cib::Command;
use crate::cib::status::attribute;
use crate::cib::status::node_state::{NodeIdentity, never_started_command};
use crate::coordinator::join;
use crate::coordinator::types::{CommandAuthority, Effect};
use crate::lifecycle::Transition as Lifecycle;
use crate::terms::{NodeId, NodeName};
use crate::xml::Element;

/// Call this once the cluster level allows lifecycle transitions.
pub fn use_lifecycle(machine: &mut CoordinatorMachine) {
    machine.has_lifecycle = true;
}

impl CoordinatorMachine {
    /// Returns the write of a transition. Below level 4 or without quorum, it is unconditional.
    pub(super) fn transition_command(
        &self,
        transition: &Lifecycle,
        commands: Vec<Command>,
    ) -> Command {
        match self.authority {
            CommandAuthority::Leader(_) if self.has_lifecycle => transition.with(commands),
            _ => transaction(commands),
        }
    }

    /// For each member that was added under this leader, records that the member has never run
    /// resources, so that it is not fenced. From level 3, the join itself records that.
    pub(super) fn record_new_members(
        &mut self,
        previous_members: &BTreeSet<NodeId>,
        effects: &mut Vec<Effect>,
    ) {
        // Without a previous member list, no join has been observed.
        if previous_members.is_empty() || !self.is_leader() {
            return;
        }
        for id in Vec::from_iter(self.membership.member_ids()) {
            let name = self.membership.name_of(id);
            let is_new = !previous_members.contains(&id) && join::state_of(&self.cib, id).is_none();
            if is_new && id != self.settings.me {
                let command = never_started_command(id, &name);
                self.write(WritePurpose::Membership(id), command, effects);
            }
        }
    }

    /// Returns the write that deletes a shutdown request of another incarnation than `current`, if the
    /// node has one. A daemon that is still shutting down repeats its request.
    pub(super) fn stale_shutdown_command(&self, state: &Element, current: u64) -> Option<Command> {
        let mut pairs = state
            .child("transient_attributes")
            .filter(|_| !self.has_lifecycle)?
            .descendants();
        let requester = pairs.find_map(|pair| pair.get(attribute::SHUTDOWN_REQUESTER))?;
        let node = NodeIdentity::new(state.id()?, NodeName::from(state.get("uname")?));
        let xpath = node.xpath(&format!(
            "/transient_attributes/*/nvpair[@{}={}]",
            attribute::SHUTDOWN_REQUESTER,
            crate::xml::xpath::literal(requester)
        ));
        (requester != current.to_string()).then(|| Command {
            op: crate::cib::Op::DeleteAll,
            ..Command::delete_xpath(&xpath)
        })
    }
}
