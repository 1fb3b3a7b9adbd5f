//! Serialization of the replicated state, used at startup and to catch up a node that is too far
//! behind.
//!
//! A snapshot starts with a format number, which is read first.

use std::sync::Arc;

use serde::Deserialize;
use uuid::Uuid;

use super::codec;
use super::confirmed_commit::UnconfirmedChange;
use super::dedup::Dedup;
use super::history::History;
use super::state::State;
use super::stored::json;
use super::types::{AuthorityRecord, Credential, Level, Member, TokenRecord};
use crate::cib::Cib;
use crate::files::{add_checksum, verify_checksum};
use crate::terms::{NodeId, Term};
use crate::xml::{Limits, write::compact};

/// The serialized form of the state. The serde names are those of format 1.
#[derive(Deserialize)]
pub(super) struct SnapshotState {
    pub(super) format: u32,
    pub(super) name: String,
    pub(super) uuid: Option<Uuid>,
    pub(super) cib: String,
    pub(super) members: Vec<Member>,
    pub(super) next_id: NodeId,
    pub(super) tokens: Vec<TokenRecord>,
    pub(super) history: Arc<History>,
    #[serde(default)]
    pub(super) trial: Option<Arc<UnconfirmedChange>>,
    pub(super) dedup: Dedup,
    #[serde(default)]
    pub(super) two_node: bool,
    #[serde(default)]
    pub(super) credentials: Vec<(NodeId, Credential)>,
    #[serde(default)]
    pub(super) authorities: Vec<AuthorityRecord>,
    /// Format 1 was written only at level 1.
    #[serde(skip)]
    pub(super) level: Level,
}

/// Why a snapshot cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SnapshotReadError {
    /// The snapshot is corrupt.
    #[error("{0}")]
    Damaged(String),
    /// The snapshot is intact, but was written by a newer release.
    #[error("it was written by a newer release ({0}): upgrade this node")]
    Newer(String),
}

/// Serializes the whole state for a snapshot.
pub(crate) fn save(state: &State, dedup: &Dedup) -> Vec<u8> {
    let saved = SnapshotState {
        format: codec::FORMAT,
        name: state.name.clone(),
        uuid: state.uuid,
        cib: compact(state.cib.root()),
        members: state.members.values().cloned().collect(),
        next_id: state.next_id,
        tokens: state.tokens.values().cloned().collect(),
        history: Arc::clone(&state.history),
        trial: state.trial.clone(),
        dedup: dedup.clone(),
        two_node: state.two_node,
        credentials: state
            .credentials
            .iter()
            .map(|(id, it)| (*id, it.clone()))
            .collect(),
        authorities: state.authorities.to_vec(),
        level: state.level(),
    };
    add_checksum("snapshot", &codec::encode(&saved))
}

/// Checks that this release can read a snapshot, decoding only its header.
pub(crate) fn check_format(bytes: &[u8]) -> Result<(), SnapshotReadError> {
    verified_content(bytes).map(|_| ())
}

/// Returns a snapshot's verified content.
fn verified_content(bytes: &[u8]) -> Result<&[u8], SnapshotReadError> {
    let content = verify_checksum("snapshot", bytes).map_err(SnapshotReadError::Damaged)?;
    let format = json::snapshot_format(content).map_err(SnapshotReadError::Newer)?;
    if format > codec::FORMAT {
        let why = format!("format {format}, this release supports {}", codec::FORMAT);
        return Err(SnapshotReadError::Newer(why));
    }
    Ok(content)
}

/// Restores the state from a snapshot. The index and term are not part of it.
pub(crate) fn restore(bytes: &[u8]) -> Result<(State, Dedup), SnapshotReadError> {
    let content = verified_content(bytes)?;
    // The digest matches, so anything that fails to decode comes from a newer release.
    let saved: SnapshotState = json::decode_any(content).map_err(SnapshotReadError::Newer)?;
    if saved.level.is_too_new() {
        let why = format!(
            "level {}, this release supports {}",
            saved.level,
            Level::MAX_SUPPORTED
        );
        return Err(SnapshotReadError::Newer(why));
    }
    let cib = Cib::parse(&saved.cib, &Limits::STORED);
    let state = State {
        index: 0,
        term: Term::default(),
        name: saved.name,
        uuid: saved.uuid,
        cib: cib.map_err(|e| SnapshotReadError::Newer(e.to_string()))?,
        members: Arc::new(saved.members.into_iter().map(|m| (m.id, m)).collect()),
        next_id: saved.next_id,
        tokens: Arc::new(
            saved
                .tokens
                .into_iter()
                .map(|t| (t.hash.clone(), t))
                .collect(),
        ),
        history: saved.history,
        trial: saved.trial,
        two_node: saved.two_node,
        credentials: Arc::new(saved.credentials.into_iter().collect()),
        authorities: Arc::new(saved.authorities),
        level: saved.level,
    };
    Ok((state, saved.dedup.truncated()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The format number alone marks a snapshot as newer, regardless of the other content.
    #[test]
    fn newer_snapshot_is_reported_as_newer() {
        let json = br#"{"format": 7, "cib": ["another", "layout"]}"#;
        let mut message = codec::encode_format_header(7);
        // Field 3 with a number instead of a string.
        message.extend([0x18, 5]);
        for content in [&json[..], &message] {
            let snapshot = add_checksum("snapshot", content);
            let checked = check_format(&snapshot).expect_err("newer").to_string();
            let restored = restore(&snapshot).expect_err("newer").to_string();
            assert_eq!(checked, restored);
            assert!(
                checked.contains("format 7, this release supports")
                    && checked.contains("upgrade this node"),
                "{checked}"
            );
        }
        let mut damaged = add_checksum("snapshot", json);
        damaged[20] ^= 1;
        std::assert_matches!(restore(&damaged), Err(SnapshotReadError::Damaged(_)));
    }
}
