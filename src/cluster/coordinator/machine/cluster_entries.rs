//! The leader's entries in the CIB that describe the cluster: the DC, quorum and the node list.

use super::CoordinatorMachine;
use super::membership::Membership;
use super::writes::{WritePurpose, transaction};
use crate::cib::Command;
use crate::coordinator::join;
use crate::coordinator::types::Effect;
use crate::lifecycle::{Record, Transition as Lifecycle};
use crate::terms::NodeId;
use crate::xml::Element;

impl CoordinatorMachine {
    /// Makes a new coordinator's first writes: the DC, quorum, the node list, and the end of its
    /// predecessor's fencing operations.
    pub(super) fn write_initial_state(&mut self, effects: &mut Vec<Effect>) {
        self.ensure_quorum(effects);
        self.ensure_nodes(effects);
        for id in Record::read(&self.cib).operations.into_keys() {
            self.write(
                WritePurpose::Other,
                Lifecycle::Withdraw(id).command(),
                effects,
            );
        }
    }

    /// Restores `dc-uuid` and `have-quorum`, because replacing the CIB may drop or change them.
    /// Without `have-quorum`, no resource would start.
    pub(super) fn ensure_quorum(&mut self, effects: &mut Vec<Effect>) {
        if self.writes.contains(&WritePurpose::Quorum) {
            return;
        }
        let me = self.settings.me.to_string();
        let root = self.cib.root();
        if root.get("dc-uuid") != Some(me.as_str()) || root.get("have-quorum") != Some("1") {
            let cib = Element::new("cib")
                .with("dc-uuid", &me)
                .with("have-quorum", "1");
            self.write(WritePurpose::Quorum, Command::modify("cib", cib), effects);
        }
    }

    /// Ensures that every member that runs resources has a `node` element.
    pub(super) fn ensure_nodes(&mut self, effects: &mut Vec<Effect>) {
        self.ensure_nodes_where(|_, _| true, effects);
    }

    /// Ensures that every live member has a `node` element. An operator may have removed the
    /// element while the node was offline.
    pub(super) fn ensure_live_nodes(&mut self, effects: &mut Vec<Effect>) {
        self.ensure_nodes_where(Membership::is_alive, effects);
    }

    fn ensure_nodes_where(
        &mut self,
        is_selected: impl Fn(&Membership, NodeId) -> bool,
        effects: &mut Vec<Effect>,
    ) {
        if !self.is_leader() {
            return;
        }
        // A push that was admitted before a removal can restore the node's entry after it.
        let removed = self.membership.removed_ids();
        let commands = removed.flat_map(|id| join::removed_entry_commands(&self.cib, id));
        let commands: Vec<Command> = commands.collect();
        if !commands.is_empty() {
            self.write(WritePurpose::Other, transaction(commands), effects);
        }
        for id in Vec::from_iter(self.membership.member_ids()) {
            let name = self.membership.name_of(id);
            let is_member = |id| self.membership.is_member(id);
            let mut commands = join::conflicting_entry_commands(&self.cib, &name, is_member);
            if !commands.is_empty() {
                effects.push(Effect::Log(format!(
                    "deleting CIB entries that have the name of node {name} but not its id {id}"
                )));
            }
            if is_selected(&self.membership, id) {
                commands.extend(join::node_entry_command(
                    self.cib.section("nodes"),
                    id,
                    &name,
                ));
            }
            if !commands.is_empty() {
                self.write(WritePurpose::Other, transaction(commands), effects);
            }
        }
    }
}
