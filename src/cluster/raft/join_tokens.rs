//! Reusable join tokens in the replicated state. Such a token admits any
//! number of members until it expires or is revoked.
//!
//! A reusable token is a [`TokenRecord`] whose `hash` has a prefix. It therefore needs no new
//! encoding, and a lookup by the plain hash finds only single-use tokens.

use super::state::State;
use super::types::{MemberRole, TokenRecord};

/// The prefix of a reusable token's `hash`.
const REUSABLE_PREFIX: &str = "reusable:";

impl TokenRecord {
    /// Creates the record of a reusable token from the hash of its secret.
    pub(crate) fn reusable(hash: &str, role: MemberRole, expires_s: i64) -> Self {
        Self {
            hash: format!("{REUSABLE_PREFIX}{hash}"),
            expires_s,
            role,
            used: None,
            remote: None,
        }
    }

    /// Returns whether the token admits more than one node.
    pub(crate) fn is_reusable(&self) -> bool {
        self.hash.starts_with(REUSABLE_PREFIX)
    }

    /// Returns the hash of the token's secret.
    pub(crate) fn secret_hash(&self) -> &str {
        let hash = self.hash.strip_prefix(REUSABLE_PREFIX);
        hash.unwrap_or(&self.hash)
    }
}

impl State {
    /// Returns the reusable token whose secret has this hash.
    pub(crate) fn reusable_token(&self, hash: &str) -> Option<&TokenRecord> {
        self.tokens.get(&format!("{REUSABLE_PREFIX}{hash}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{ClusterChange, Level, Outcome};
    use super::*;
    use crate::cib::Cib;
    use crate::terms::{CrmExit, NodeId};

    fn cluster(level: Level) -> State {
        let mut state = State {
            cib: Cib::empty(),
            next_id: NodeId(1),
            level,
            ..State::default()
        };
        let token = TokenRecord::reusable("hash", MemberRole::Voter, 100);
        state.apply_cluster_change(&ClusterChange::AddToken(token));
        state
    }

    fn join(state: &mut State, name: &str, key: &str, now_s: i64) -> Outcome {
        state.apply_cluster_change(&ClusterChange::Join {
            hash: "hash".into(),
            now_s,
            name: name.into(),
            addresses: Vec::new(),
            key: key.into(),
            speaks: Level::MAX_SUPPORTED,
        })
    }

    #[test]
    fn reusable_token_admits_nodes_until_it_expires() {
        let state = &mut cluster(Level::OWNERSHIP);
        let joined = |id| Outcome::Joined { id: NodeId(id) };
        assert_eq!(join(state, "a", "key a", 0), joined(1));
        assert_eq!(join(state, "b", "key b", 99), joined(2));
        assert_eq!(join(state, "a", "key a", 99), joined(1), "a retry");
        assert_eq!(join(state, "a", "key c", 99).exit(), CrmExit::EXISTS);
        assert_eq!(join(state, "c", "key c", 100).exit(), CrmExit::EXPIRED);
        assert_eq!(join(state, "a", "key a", 100).exit(), CrmExit::EXPIRED);

        let refused = join(&mut cluster(Level::PROTOBUF), "a", "key a", 0);
        assert_eq!(refused.exit(), CrmExit::INSUFFICIENT_PRIV);
    }

    #[test]
    fn long_lived_token_does_not_displace_valid_ones() {
        let state = &mut cluster(Level::OWNERSHIP);
        let token = TokenRecord::reusable("other", MemberRole::Voter, 30 * 86_400);
        state.apply_cluster_change(&ClusterChange::AddToken(token));
        assert_eq!(state.tokens.len(), 2);
    }
}
