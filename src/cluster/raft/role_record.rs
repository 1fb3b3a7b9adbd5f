//! Records who decides each member's role: the cluster or an operator.
//!
//! ```xml
//! <member_roles>
//!   <member_role id="member-role-1" origin="automatic"/>
//!   <member_role id="member-role-4" origin="assigned"/>
//!   <voter_token id="voter-token-3f9a1c0d77b2"/>
//! </member_roles>
//! ```
//!
//! The record is in the status section, so no rollback or saved configuration changes it. Ordinary
//! commands write it and no entry is applied differently because of it, so it needs no cluster level.

use std::collections::BTreeMap;

pub use systole_protocol::rpc::details::RoleOrigin;

use super::state::State;
use crate::cib::Command;
use crate::terms::NodeId;
use crate::xml::Element;

const RECORD_TAG: &str = "member_roles";
const MEMBER_TAG: &str = "member_role";
const MEMBER_PREFIX: &str = "member-role-";
const TOKEN_TAG: &str = "voter_token";
const TOKEN_PREFIX: &str = "voter-token-";

impl State {
    /// Returns who decides the member's role.
    pub fn role_origin(&self, id: NodeId) -> RoleOrigin {
        let entry = self.role_entry(MEMBER_TAG, &format!("{MEMBER_PREFIX}{id}"));
        let recorded = entry.and_then(|it| it.get("origin"));
        [RoleOrigin::Automatic, RoleOrigin::Assigned]
            .into_iter()
            .find(|it| Some(it.as_str()) == recorded)
            .unwrap_or(RoleOrigin::Inherited)
    }

    /// Returns who decides each member's role.
    pub fn role_origins(&self) -> BTreeMap<NodeId, RoleOrigin> {
        let ids = self.members.keys();
        ids.map(|id| (*id, self.role_origin(*id))).collect()
    }

    /// Returns the write that records who decides the member's role, and forgets former members.
    pub fn role_origin_command(&self, id: NodeId, origin: RoleOrigin) -> Command {
        let entry = Element::new(MEMBER_TAG)
            .with("id", format!("{MEMBER_PREFIX}{id}"))
            .with("origin", origin.as_str());
        self.role_entry_command(entry, MEMBER_PREFIX, |id| {
            id.parse().is_ok_and(|id| self.was_removed(id))
        })
    }

    /// Whether an operator has asked for a voter with the token that has this id. The token's own
    /// record cannot tell, because a default token admits a voter too.
    pub(crate) fn is_voter_token(&self, id: &str) -> bool {
        self.role_entry(TOKEN_TAG, &format!("{TOKEN_PREFIX}{id}"))
            .is_some()
    }

    /// Returns the write that marks a token for [`Self::is_voter_token`], and forgets those that
    /// have been dropped.
    pub(crate) fn voter_token_command(&self, id: &str, exists: impl Fn(&str) -> bool) -> Command {
        let entry = Element::new(TOKEN_TAG).with("id", format!("{TOKEN_PREFIX}{id}"));
        self.role_entry_command(entry, TOKEN_PREFIX, |id| !exists(id))
    }

    fn role_record(&self) -> Option<&Element> {
        self.cib.status()?.child(RECORD_TAG)
    }

    fn role_entry(&self, tag: &str, id: &str) -> Option<&Element> {
        self.role_record()?.child_by_id(tag, id)
    }

    fn role_entry_command(
        &self,
        entry: Element,
        prefix: &str,
        is_obsolete: impl Fn(&str) -> bool,
    ) -> Command {
        let entries = self.role_record().into_iter().flat_map(Element::children);
        let obsolete = entries.filter(|it| {
            let id = it.id().and_then(|id| id.strip_prefix(prefix));
            id.is_some_and(&is_obsolete)
        });
        let mut commands: Vec<Command> = obsolete
            .map(|it| Command::delete("status", it.without_children()))
            .collect();
        let record = Element::new(RECORD_TAG).with_child(entry);
        commands.push(Command::modify("status", record).or_create());
        Command::transaction(commands)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::{Cib, apply};

    fn write(state: &mut State, command: impl FnOnce(&State) -> Command) {
        let applied = apply(&state.cib, &command(state));
        applied.answer.expect("the write is accepted");
        assert_eq!(applied.cib.configuration(), state.cib.configuration());
        state.cib = applied.cib;
    }

    fn empty() -> State {
        State {
            cib: Cib::empty(),
            ..State::default()
        }
    }

    #[test]
    fn each_member_keeps_its_last_origin_until_it_is_removed() {
        use RoleOrigin::*;
        let state = &mut empty();
        let origins = |state: &State| [1, 2, 3].map(|id| state.role_origin(NodeId(id)));
        for (id, origin) in [(1, Automatic), (2, Automatic), (2, Assigned)] {
            write(state, |it| it.role_origin_command(NodeId(id), origin));
        }
        assert_eq!(origins(state), [Automatic, Assigned, Inherited]);
        state.next_id = NodeId(2);
        write(state, |it| it.role_origin_command(NodeId(3), Automatic));
        assert_eq!(origins(state), [Inherited, Assigned, Automatic]);
    }

    #[test]
    fn mark_of_a_dropped_token_is_forgotten() {
        let state = &mut empty();
        for id in ["a", "b", "c"] {
            write(state, |it| it.voter_token_command(id, |old| old != "a"));
        }
        let marks = ["a", "b", "c", "d"].map(|id| state.is_voter_token(id));
        assert_eq!(marks, [false, true, true, false]);
    }
}
