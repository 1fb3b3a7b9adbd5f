//! Reads store format 1, which is JSON. Every release up to `ea75f568` created its stores in it.
//!
//! The first commit to such a store rewrites all records except the log. A log entry keeps its
//! encoding until it is purged; the encoding is detected from its content.

use redb::ReadableTable;
use serde::de::DeserializeOwned;

use super::super::codec::{self, Protobuf};
use super::super::store::Identity;
use super::super::two_node::TwoNodeRecord;
use super::super::type_config::{LogId, SnapshotMeta, Vote};
use crate::files::verify_checksum;

/// Returns whether the content is JSON. A protobuf message never starts with `{` or `[`: those
/// would be tags of the deprecated group type.
pub(in crate::raft) fn is_json(content: &[u8]) -> bool {
    matches!(content.first(), Some(b'{' | b'['))
}

/// Decodes a record of either format.
pub(in crate::raft) fn decode_any<T: DeserializeOwned + Protobuf>(
    content: &[u8],
) -> Result<T, String> {
    match is_json(content) {
        true => serde_json::from_slice(content).map_err(|e| e.to_string()),
        false => codec::decode(content),
    }
}

/// Returns the format number of a snapshot of either format, without decoding the rest.
pub(in crate::raft) fn snapshot_format(content: &[u8]) -> Result<u32, String> {
    #[derive(serde::Deserialize)]
    struct Head {
        format: u32,
    }
    match is_json(content) {
        true => serde_json::from_slice(content)
            .map(|head: Head| head.format)
            .map_err(|e| e.to_string()),
        false => codec::peek_format_number(content),
    }
}

/// Returns the records of the `meta` table, encoded as protobuf.
pub(in crate::raft) fn reencode_as_protobuf(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
) -> Result<Vec<(&'static str, Vec<u8>)>, redb::Error> {
    type Rewrite = fn(&[u8]) -> Result<Vec<u8>, String>;
    fn rewrite<T: DeserializeOwned + Protobuf>(content: &[u8]) -> Result<Vec<u8>, String> {
        decode_any::<T>(content).map(|value| codec::encode(&value))
    }
    let records: [(&'static str, Rewrite); 6] = [
        ("identity", rewrite::<Identity>),
        ("vote", rewrite::<Vote>),
        ("committed", rewrite::<LogId>),
        ("purged", rewrite::<LogId>),
        ("snapshot", rewrite::<(SnapshotMeta, usize)>),
        ("peer-dead", rewrite::<TwoNodeRecord>),
    ];
    let mut reencoded = Vec::new();
    for (name, rewrite) in records {
        let Some(value) = meta.get(name)? else {
            continue;
        };
        let content = verify_checksum(name, value.value()).and_then(rewrite);
        let content = content.map_err(|why| redb::Error::Corrupted(format!("`{name}`: {why}")))?;
        reencoded.push((name, content));
    }
    Ok(reencoded)
}
