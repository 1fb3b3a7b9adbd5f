//! Write protection for the ownership record, the `<ownership>` element of the status section, and
//! for the lifecycle record beside it.
//!
//! The record says where resources may be active. Only the coordinator and the executors may change
//! it. The coordinator's writes are recognized by the term that they carry. The checks run when a
//! write is applied, because the effect of an XPath or a patch depends on the state at that point
//! of the log.

use super::state::State;
use super::types::{ClientWrite, WriteBody};
use crate::cib::Cib;
use crate::lifecycle;
use crate::terms::NodeId;
use crate::xml::Element;

/// The error for a write that would change the record but comes from neither the coordinator nor an
/// executor.
pub(super) const RECORD_PROTECTED_ERROR: &str = "nothing was changed: only the cluster can change the ownership \
    record; to release the resources of a node that is powered off, run `crm node clearstate NODE`";

/// The client names of executors' writes. The daemon's admission check renames any other client
/// that uses one of these names.
#[doc(hidden)]
pub const EXECUTOR_CLIENTS: [&str; 2] = ["executor", "remote-executor"];

/// Returns whether a write may change the record.
pub(super) fn is_trusted(write: &ClientWrite) -> bool {
    write.term.is_some()
        || matches!(&write.body, WriteBody::Cib(it) if EXECUTOR_CLIENTS.contains(&it.origin.client.as_str()))
}

fn records<'a>(cib: &'a Cib, tag: &'a str) -> impl Iterator<Item = &'a Element> {
    let status = cib.status().into_iter();
    status.flat_map(move |status| status.children_named(tag))
}

/// Returns whether a protected record differs from that in an earlier CIB.
pub(super) fn has_record_changed(before: &Cib, state: &State) -> bool {
    let differs = |tag| {
        let mut pairs = records(before, tag).zip(records(&state.cib, tag));
        records(before, tag).count() != records(&state.cib, tag).count()
            || pairs.any(|(old, new)| !old.ptr_eq(new) && old != new)
    };
    differs("ownership") || state.has_level_4_rules() && differs(lifecycle::RECORD_TAG)
}

impl State {
    /// Returns whether the record says that a resource may be active on the node.
    #[doc(hidden)]
    pub fn owns_resources(&self, node: NodeId) -> bool {
        let id = node.to_string();
        let mut owners =
            records(&self.cib, "ownership").flat_map(|record| record.children_named("owner"));
        self.has_level_3_rules() && owners.any(|owner| owner.get("node-id") == Some(&id))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use uuid::Uuid;

    use super::super::dedup::Dedup;
    use super::super::state::apply;
    use super::super::types::{ClientWrite, ClusterChange, Level, Member, MemberRole};
    use super::*;
    use crate::cib::{Command, Op, Target, patch};
    use crate::terms::{CrmExit, Term};

    fn owner(node: &str) -> Element {
        Element::new("owner").with("id", "db").with("node-id", node)
    }

    fn record(node: &str) -> Command {
        Command::modify("status", Element::new("ownership").with_child(owner(node))).or_create()
    }

    fn run(state: &mut State, write: ClientWrite) -> CrmExit {
        let (response, _) = apply(state, &mut Dedup::default(), 1, Term(1), write);
        response.outcome.exit()
    }

    fn write(command: Command) -> ClientWrite {
        ClientWrite::cib(Uuid::nil(), 1, command)
    }

    /// Three voters; a resource may be active on node 2.
    fn cluster(level: Level) -> State {
        let member = |id| Member {
            id: NodeId(id),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let mut state = State {
            members: Arc::new((1..=3).map(|id| (NodeId(id), member(id))).collect()),
            level,
            ..State::default()
        };
        let exit = run(&mut state, write(record("2")).in_term(Term(1)));
        assert_eq!(exit, CrmExit::OK);
        state
    }

    #[test]
    fn only_a_write_with_a_term_changes_the_record() {
        let before = cluster(Level::OWNERSHIP);
        let emptied = patch::diff(before.cib.root(), Cib::empty().root()).without_versions();
        for command in [
            record("3"),
            Command::delete("status", owner("2")),
            Command::delete_xpath("//*[@node-id='2']"),
            Command::delete_xpath("/cib/status"),
            Command::new(Op::Erase, Target::Whole, None),
            Command::new(Op::Patch, Target::Whole, Some(emptied.to_element())),
        ] {
            let mut state = before.clone();
            assert_eq!(run(&mut state, write(command.clone())), CrmExit::UNSAFE);
            assert_eq!(state.cib, before.cib, "{command:?}");
            assert_eq!(state.history.newest(), before.history.newest());

            let exit = run(&mut state, write(command.clone()).in_term(Term(1)));
            assert_eq!(exit, CrmExit::OK, "{command:?}");
            let exit = run(&mut cluster(Level::PROTOBUF), write(command));
            assert_eq!(exit, CrmExit::OK, "older releases accept it");
        }
    }

    #[test]
    fn a_node_that_owns_a_resource_cannot_become_a_witness() {
        let set_role = |level, id, role| {
            let change = ClusterChange::SetRole {
                id: NodeId(id),
                role,
            };
            cluster(level).apply_cluster_change(&change).exit()
        };
        let (level, witness) = (Level::OWNERSHIP, MemberRole::Witness);
        assert_eq!(set_role(level, 2, witness), CrmExit::UNSAFE);
        assert_eq!(set_role(level, 2, MemberRole::Learner), CrmExit::OK);
        assert_eq!(set_role(level, 3, witness), CrmExit::OK);
        assert_eq!(set_role(Level::PROTOBUF, 2, witness), CrmExit::OK);
    }

    #[test]
    fn a_node_that_owns_a_resource_cannot_be_removed() {
        let mut state = cluster(Level::OWNERSHIP);
        let remove = |id| {
            let id = NodeId(id);
            ClientWrite::cluster(Uuid::nil(), 1, ClusterChange::Remove { id, now_s: 0 })
        };
        assert_eq!(run(&mut state, remove(2)), CrmExit::UNSAFE);
        assert_eq!(run(&mut state, remove(3)), CrmExit::OK);
        assert!(state.owns_resources(NodeId(2)));
        assert_eq!(state.members.len(), 2);
    }
}
