//! The entry that takes a cluster to this release's level.

use super::super::cluster_level::LEVEL_LIMIT_OPTION;
use super::super::state::State;
use super::super::types::{ClusterChange, Level, WriteBody};
use crate::cib::{Command, Origin};
use crate::xml::Element;

/// Returns the writes of the entry, for a state that includes all earlier entries.
///
/// `Raise` lists every member as supporting the level, including those that are down: an earlier
/// release is refused when it returns. The writes need no new rule, so `ea75f568` applies them alike.
pub(in crate::raft) fn writes(state: &State, now_s: i64) -> Vec<WriteBody> {
    let level = Level::MAX_SUPPORTED;
    let origin = Origin {
        client: "systole".into(),
        comment: format!("upgrade to cluster level {level}"),
        ..Origin::default()
    };
    let commands: Vec<Command> = lift_limit(state).chain(distrust_leases(state)).collect();
    let preparation = (!commands.is_empty())
        .then(|| Command::transaction(commands).from(origin).at(now_s))
        .map(|command| WriteBody::Cib(Box::new(command)));
    let speaks = state.members.keys().map(|id| (*id, level)).collect();
    let raise = WriteBody::Cluster(ClusterChange::Raise { level, speaks });
    preparation.into_iter().chain([raise]).collect()
}

/// A lower `level-limit` would reject the upgrade.
fn lift_limit(state: &State) -> impl Iterator<Item = Command> {
    let blocks = state
        .level_limit()
        .is_some_and(|it| it < Level::MAX_SUPPORTED);
    let options = state.cib.section("crm_config").filter(|_| blocks);
    let limits = (options.into_iter().flat_map(Element::descendants))
        .filter(|pair| pair.get("name") == Some(LEVEL_LIMIT_OPTION));
    limits.map(|pair| {
        let lifted = (pair.without_children()).with("value", Level::MAX_SUPPORTED.to_string());
        Command::modify("crm_config", lifted)
    })
}

/// Without an ownership record, nothing says how long a node needs to stop its resources. The end
/// of its lease therefore proves nothing until the node has joined again and renewed its promise.
fn distrust_leases(state: &State) -> impl Iterator<Item = Command> {
    let status = state.cib.status().filter(|_| !state.has_level_3_rules());
    let entries = (state.members.keys())
        .filter_map(move |id| status?.child_by_id("node_state", &id.to_string()));
    let may_be_up = entries.filter(|entry| entry.get("expected") != Some("down"));
    may_be_up.map(|entry| {
        let unbound = (entry.without_children())
            .with("lets-go", "false")
            .with("watchdog-ms", entry.get("watchdog-ms").unwrap_or("0"));
        Command::modify("status", unbound)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use uuid::Uuid;

    use super::super::super::dedup::Dedup;
    use super::super::super::state::apply;
    use super::super::super::types::{ClientWrite, Member, MemberRole};
    use super::*;
    use crate::cib::Cib;
    use crate::terms::{NodeId, Term};

    const CIB: &str = "<cib admin_epoch='0' epoch='1' num_updates='0' \
        validate-with='pacemaker-4.0'><configuration><crm_config>\
        <cluster_property_set id='options'><nvpair id='limit' name='level-limit' value='1'/>\
        </cluster_property_set></crm_config><nodes/><resources/><constraints/></configuration>\
        <status><node_state id='1' expected='member' lets-go='true' watchdog-ms='5000'/>\
        <node_state id='2' expected='down' lets-go='true'/></status></cib>";

    #[test]
    fn every_level_is_raised_despite_a_limit_and_leases_count_only_from_level_3() {
        let member = |id| Member {
            id: NodeId(id),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        for (level, lets_go) in [(1, "false"), (2, "false"), (3, "true")] {
            let mut state = State {
                cib: Cib::parse(CIB, &crate::xml::Limits::CIB).expect("a CIB"),
                members: Arc::new((1..=3).map(|id| (NodeId(id), member(id))).collect()),
                level: Level(level),
                ..State::default()
            };
            for (seq, body) in (1..).zip(writes(&state, 0)) {
                let write = ClientWrite::new(Uuid::nil(), seq, body);
                let (response, _) = apply(&mut state, &mut Dedup::default(), 1, Term(1), write);
                assert_eq!(response.outcome.message(), None, "level {level}");
            }
            assert_eq!(state.level, Level::MAX_SUPPORTED);
            assert_eq!(state.level_limit(), Some(Level::MAX_SUPPORTED));
            let entries = state.cib.status().expect("a status").children();
            let promises: Vec<_> = entries.map(|it| it.get("lets-go")).collect();
            assert_eq!(promises, [Some(lets_go), Some("true")], "level {level}");
        }
    }
}
