//! How the levels below 4 applied an entry. Replaying it in any other way would change what the
//! cluster had acknowledged.

use super::super::state::State;
use super::super::types::Level;
use crate::cib::schema::SchemaStrictness;

impl State {
    /// Level 1 rejects arbitrary text where a time is expected.
    pub(in crate::raft) fn schema_strictness(&self) -> SchemaStrictness {
        match self.level >= Level::PROTOBUF {
            true => SchemaStrictness::Lenient,
            false => SchemaStrictness::Exact,
        }
    }

    /// Whether the rules of level 3 apply: the ownership record is protected, a change of members
    /// updates their status, tokens may be reusable, and the history marks regrouped resources.
    pub(in crate::raft) fn has_level_3_rules(&self) -> bool {
        self.level >= Level::OWNERSHIP
    }

    /// Whether the rules of level 4 apply: lifecycle transitions are checked, and their record is
    /// protected.
    pub(in crate::raft) fn has_level_4_rules(&self) -> bool {
        self.level >= Level::LIFECYCLE
    }
}
