//! The status of a member that runs no resources: one that has just joined, or a new witness.
//!
//! The policy engine fences a node that has no `node_state`, and a new member's daemon may start
//! much later. The log entry that admits the member therefore also records it as cleanly shut down.

use super::state::State;
use super::types::Member;
use crate::cib::Command;
use crate::cib::status::node_state::{NodeIdentity, never_started_command};

/// Returns the write for a member that may run resources from now on, unless it already has a
/// `node_state`.
pub(super) fn initial_status_command(state: &State, member: &Member) -> Option<Command> {
    let status = state.cib.status()?;
    let existing = status.child_by_id("node_state", &member.id.to_string());
    (state.has_level_3_rules() && existing.is_none())
        .then(|| never_started_command(member.id, &member.name))
}

/// Returns the write that resets the status of a member that becomes a witness or is renamed. The new entry has no
/// incarnation, so a start that is already dispatched cannot be recorded as pending and never runs.
pub(super) fn reset_status_command(state: &State, member: &Member) -> Option<Command> {
    let entry = NodeIdentity::new(member.id, member.name.clone()).xpath("");
    let reset = vec![
        Command::delete_xpath(&entry),
        never_started_command(member.id, &member.name),
    ];
    state
        .has_level_3_rules()
        .then(|| Command::transaction(reset))
}

#[cfg(test)]
mod tests {
    use super::super::types::{ClusterChange, Level, MemberRole, Outcome, TokenRecord};
    use super::*;
    use crate::cib::status::record::require_incarnation;
    use crate::cib::{self, Cib};
    use crate::terms::NodeId;
    use crate::xml::Element;

    const ID: NodeId = NodeId(1);

    fn joined(level: Level, role: MemberRole) -> State {
        let mut state = State {
            cib: Cib::empty(),
            next_id: ID,
            level,
            ..State::default()
        };
        state.apply_cluster_change(&ClusterChange::AddToken(TokenRecord {
            hash: "hash".into(),
            expires_s: 100,
            role,
            used: None,
            remote: None,
        }));
        let outcome = state.apply_cluster_change(&ClusterChange::Join {
            hash: "hash".into(),
            now_s: 0,
            name: "h1".into(),
            addresses: Vec::new(),
            key: "key".into(),
            speaks: level,
        });
        assert_eq!(outcome, Outcome::Joined { id: ID });
        state
    }

    fn expected(state: &State) -> Option<&str> {
        state.cib.status()?.child("node_state")?.get("expected")
    }

    fn make_voter(state: &mut State) {
        let role = MemberRole::Voter;
        let outcome = state.apply_cluster_change(&ClusterChange::SetRole { id: ID, role });
        assert_eq!(outcome, Outcome::Done(None));
    }

    #[test]
    fn join_records_the_member_as_shut_down() {
        for role in [MemberRole::Voter, MemberRole::Learner] {
            assert_eq!(expected(&joined(Level::OWNERSHIP, role)), Some("down"));
            assert_eq!(expected(&joined(Level::PROTOBUF, role)), None);
        }
    }

    #[test]
    fn witness_is_recorded_when_it_may_run_resources() {
        for (level, recorded) in [(Level::OWNERSHIP, Some("down")), (Level::PROTOBUF, None)] {
            let mut state = joined(level, MemberRole::Witness);
            assert_eq!(expected(&state), None);
            make_voter(&mut state);
            assert_eq!(expected(&state), recorded);
        }
    }

    #[test]
    fn new_witness_cannot_record_a_dispatched_start() {
        for (level, is_accepted) in [(Level::OWNERSHIP, false), (Level::PROTOBUF, true)] {
            let mut state = joined(level, MemberRole::Voter);
            let node = NodeIdentity::new(ID, "h1");
            let online = node
                .element()
                .with("incarnation", "7")
                .with("expected", "member");
            state.cib = cib::apply(&state.cib, &Command::modify("status", online).or_create()).cib;
            let role = MemberRole::Witness;
            let outcome = state.apply_cluster_change(&ClusterChange::SetRole { id: ID, role });
            assert_eq!(outcome, Outcome::Done(None));

            let written = cib::apply(&state.cib, &require_incarnation(&node, 7));
            assert_eq!(written.answer.is_ok(), is_accepted);
            assert_eq!(expected(&state) == Some("member"), is_accepted);
        }
    }

    #[test]
    fn role_change_does_not_clear_a_node_that_may_have_run_resources() {
        let mut learner = joined(Level::PROTOBUF, MemberRole::Learner);
        learner.level = Level::OWNERSHIP;
        make_voter(&mut learner);
        assert_eq!(expected(&learner), None);

        let mut witness = joined(Level::OWNERSHIP, MemberRole::Witness);
        let lost = Element::new("node_state").with("id", "1");
        let write = Command::modify("status", lost.with("expected", "member")).or_create();
        witness.cib = cib::apply(&witness.cib, &write).cib;
        make_voter(&mut witness);
        assert_eq!(expected(&witness), Some("member"));
    }
}
