//! The cluster level is the protocol version that all members support. It determines what a log
//! entry may contain, how it is applied, and the encoding on disk and on the wire. It is part of
//! the replicated state, so old and new releases can run in one cluster indefinitely and reach the
//! same state.
//!
//! ```text
//!   upgrade:   each node announces its level   once all have, the      all nodes use the new
//!              and keeps using the old one     leader writes `Raise`   level from that entry on
//! ```
//!
//! The level never decreases, because an older release could not read later entries. To keep a
//! downgrade possible for a while, set the cluster option `level-limit` before upgrading the last
//! node.

use serde::{Deserialize, Serialize};

use super::state::State;
use super::types::{ClusterChange, Level};
use crate::cib::config::options;
use crate::cib::schema::SchemaStrictness;
use crate::terms::{CrmExit, NodeId};

/// The cluster option that caps the cluster level.
const LEVEL_LIMIT_OPTION: &str = "level-limit";

/// Progress of the upgrade to this release's cluster level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelUpgradeStatus {
    /// The current cluster level.
    pub now: Level,
    /// The highest level that this node supports.
    pub ours: Level,
    /// The value of `level-limit`, if it blocks the upgrade.
    pub limit: Option<Level>,
    /// Members that support a lower level than this node does, and members that have not reported
    /// their level since this node started, or that are silent and may run resources.
    pub behind: Vec<(NodeId, Option<Level>)>,
}

impl State {
    /// Returns the cluster level. Check it before applying a changed rule or writing a new kind of
    /// entry.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Returns the strictness of configuration validation. Level 1 releases reject arbitrary text
    /// where a time is expected, so validation is strict until all members are at level 2.
    pub fn schema_strictness(&self) -> SchemaStrictness {
        match self.level >= Level::PROTOBUF {
            true => SchemaStrictness::Lenient,
            false => SchemaStrictness::Exact,
        }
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

/// Whether the cluster level allows lifecycle transitions.
pub fn has_lifecycle(state: &State) -> bool {
    state.level().0 >= crate::lifecycle::LEVEL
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

/// Returns the upgrade that the leader should write next, with each member's supported level.
pub(super) fn next_level_upgrade(
    state: &State,
    speaks: impl Fn(NodeId) -> Option<Level>,
) -> Option<ClusterChange> {
    let all: Option<Vec<(NodeId, Level)>> = state
        .members
        .keys()
        .map(|id| Some((*id, speaks(*id)?)))
        .collect();
    let speaks = all?;
    let common = speaks.iter().map(|(_, level)| *level).min()?;
    let level = common.min(state.level_limit().unwrap_or(common));
    (level > state.level).then_some(ClusterChange::Raise { level, speaks })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::types::{Member, MemberRole, Outcome};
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
        let reported = |third: Option<u32>| {
            move |id: NodeId| match id.0 {
                3 => third.map(Level),
                _ => Some(Level(2)),
            }
        };
        assert_eq!(
            next_level_upgrade(&state, reported(None)),
            None,
            "node 3 has not reported its level"
        );
        assert_eq!(
            next_level_upgrade(&state, reported(Some(1))),
            None,
            "3 is an older release"
        );
        let upgrade =
            next_level_upgrade(&state, reported(Some(2))).expect("all members support the level");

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
        assert_eq!(next_level_upgrade(&state, reported(Some(2))), None);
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
        let upgrade =
            next_level_upgrade(&state, |_| Some(Level(2))).expect("the member supports the level");
        state.cib = with_level_limit(&state.cib, "1");
        assert_eq!(next_level_upgrade(&state, |_| Some(Level(2))), None);
        assert_eq!(state.apply_cluster_change(&upgrade).exit(), CrmExit::UNSAFE);
        state.cib = with_level_limit(&state.cib, "2");
        assert_eq!(state.apply_cluster_change(&upgrade), Outcome::Done(None));
    }
}
