//! The cluster level is the version of the replicated state: it determines what a log entry may
//! contain and how it is applied. It is part of that state, so every release replays a log alike.
//!
//! A running cluster is at [`Level::MAX_SUPPORTED`]. Lower levels occur only while a log is replayed
//! (`stored/`). The level never decreases, because an earlier release could not read later entries.

use super::state::State;
use super::types::Level;
use crate::cib::config::options;
use crate::terms::{CrmExit, NodeId};

/// The cluster option that caps the cluster level.
pub(super) const LEVEL_LIMIT_OPTION: &str = "level-limit";

impl Level {
    /// Whether this is a level of earlier releases, at which this one does not run.
    pub fn is_obsolete(self) -> bool {
        self < Self::MAX_SUPPORTED
    }

    /// Whether only later releases support this level.
    pub(super) fn is_too_new(self) -> bool {
        self > Self::MAX_SUPPORTED
    }
}

impl State {
    /// Returns the cluster level.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Whether the log has been applied beyond the entry that raises the level to this release's.
    pub fn has_current_level(&self) -> bool {
        !self.level.is_obsolete()
    }

    /// Returns the highest level that the administrator allows.
    pub(super) fn level_limit(&self) -> Option<Level> {
        options::configured(&self.cib, LEVEL_LIMIT_OPTION)?
            .trim()
            .parse()
            .ok()
            .map(Level)
    }
}

/// Applies a level upgrade. The entry lists the level that each member supports. The upgrade is
/// rejected if a member has joined since the leader collected that list.
pub(super) fn apply_level_upgrade(
    state: &mut State,
    level: Level,
    supported_levels: &[(NodeId, Level)],
) -> Result<(), (CrmExit, String)> {
    if level <= state.level {
        let message = format!("the cluster level is already {}", state.level);
        return Err((CrmExit::EXISTS, message));
    }
    if let Some(limit) = state.level_limit()
        && level > limit
    {
        let message = format!(
            "the cluster option `{LEVEL_LIMIT_OPTION}` limits the cluster level to {limit}"
        );
        return Err((CrmExit::UNSAFE, message));
    }
    let supports_level = |id: &NodeId| {
        supported_levels
            .iter()
            .any(|(member_id, it)| member_id == id && *it >= level)
    };
    if let Some(behind) = state
        .members
        .values()
        .find(|member| !supports_level(&member.id))
    {
        let message = format!(
            "`{}` has not reported support for cluster level {level}: upgrade it first",
            behind.name
        );
        return Err((CrmExit::UNSAFE, message));
    }
    state.level = level;
    Ok(())
}

/// Checks that a node supporting this level may join.
pub(super) fn check_joining_level(
    state: &State,
    supported: Level,
) -> Result<(), (CrmExit, String)> {
    if supported >= state.level {
        return Ok(());
    }
    let message = format!(
        "the new node does not support cluster level {}: install the members' release on it, \
         then retry with the same token",
        state.level
    );
    Err((CrmExit::UNSATISFIED, message))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::types::{ClusterChange, Member, MemberRole, Outcome};
    use super::*;
    use crate::cib::{Cib, Command, apply};
    use crate::xml::Element;

    fn state(ids: &[u32]) -> State {
        let member = |id: &u32| Member {
            id: NodeId(*id),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let members = ids.iter().map(|id| (NodeId(*id), member(id))).collect();
        State {
            members: Arc::new(members),
            ..State::default()
        }
    }

    fn raise_to_2(state: &State) -> ClusterChange {
        let level = Level(2);
        let speaks = state.members.keys().map(|id| (*id, level)).collect();
        ClusterChange::Raise { level, speaks }
    }

    fn with_level_limit(cib: &Cib, limit: &str) -> Cib {
        let option = Element::new("nvpair")
            .with("id", "limit")
            .with("name", LEVEL_LIMIT_OPTION)
            .with("value", limit);
        let mut set = Element::new("cluster_property_set").with("id", "cib-bootstrap-options");
        set.push(option);
        let command = Command::modify("crm_config", set).or_create();
        let applied = apply(cib, &command);
        applied.answer.expect("applied");
        applied.cib
    }

    #[test]
    fn level_rises_when_all_members_support_it_and_never_falls() {
        let mut state = state(&[1, 2, 3]);
        let upgrade = raise_to_2(&state);
        let mut joined = state.clone();
        let late = Member {
            id: NodeId(4),
            name: "n4".into(),
            ..joined.members[&NodeId(1)].clone()
        };
        Arc::make_mut(&mut joined.members).insert(late.id, late);
        let refused = joined.apply_cluster_change(&upgrade);
        let why = refused.message().expect("4 has joined meanwhile");
        assert!(why.contains("`n4` has not reported"), "{why}");
        assert_eq!(joined.level(), Level::FIRST);

        assert_eq!(state.apply_cluster_change(&upgrade), Outcome::Done(None));
        assert_eq!(state.level(), Level(2));
        assert_eq!(state.apply_cluster_change(&upgrade).exit(), CrmExit::EXISTS);
    }

    #[test]
    fn node_below_the_cluster_level_cannot_join() {
        let mut state = state(&[1]);
        assert_eq!(check_joining_level(&state, Level::FIRST), Ok(()));
        state.level = Level(2);
        assert_eq!(check_joining_level(&state, Level(3)), Ok(()));
        let (exit, why) =
            check_joining_level(&state, Level::FIRST).expect_err("the node's level is too low");
        assert_eq!(exit, CrmExit::UNSATISFIED);
        assert!(why.contains("install the members' release"), "{why}");
    }

    #[test]
    fn level_limit_postpones_the_upgrade() {
        let mut state = state(&[1]);
        let upgrade = raise_to_2(&state);
        state.cib = with_level_limit(&state.cib, "1");
        assert_eq!(state.apply_cluster_change(&upgrade).exit(), CrmExit::UNSAFE);
        state.cib = with_level_limit(&state.cib, "2");
        assert_eq!(state.apply_cluster_change(&upgrade), Outcome::Done(None));
    }
}
