//! Entries of the configuration history, as listed by `crm cib log`.

use serde::Serialize;

use crate::{
    language::SecretMasker,
    raft::{AffectedObject, HistoryEntry},
    show::json_fields::format_rfc3339,
    xml::{Limits, parse, write},
};

/// A configuration change, with secrets masked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ChangeReport {
    /// Number in the configuration history.
    pub number: u64,
    /// Raft log index.
    pub index: u64,
    /// Unix time of the change, in seconds.
    #[serde(rename = "time")]
    pub time_s: i64,
    /// The same time in RFC 3339 format.
    pub at: String,
    /// CIB version.
    pub version: String,
    /// The program that made the change.
    pub client: String,
    /// The user who made the change.
    pub user: String,
    /// That user's id, if known.
    pub uid: Option<u32>,
    /// The node on which the change was made.
    pub node: String,
    /// The user's comment.
    pub comment: String,
    /// The affected objects.
    pub objects: Vec<AffectedObject>,
    /// The change as an XML patch, if available.
    pub patch: Option<String>,
    /// The resulting configuration as XML, if available.
    pub configuration: Option<String>,
}

impl ChangeReport {
    /// Builds the report of a history entry.
    pub fn new(entry: &HistoryEntry, secrets: &SecretMasker) -> Self {
        let mask_secrets = |xml: &str| masked_xml(secrets, xml);
        Self {
            number: entry.number,
            index: entry.index,
            time_s: entry.time_s,
            at: format_rfc3339(entry.time_s.saturating_mul(1000)),
            version: entry.version.clone(),
            client: entry.client.clone(),
            user: entry.user.clone(),
            uid: entry.uid,
            node: entry.node.clone(),
            comment: entry.comment.clone(),
            objects: entry.objects.clone(),
            patch: entry.patch.as_deref().and_then(mask_secrets),
            configuration: entry.configuration.as_deref().and_then(mask_secrets),
        }
    }
}

/// Returns compact XML with secrets masked; `None` if it cannot be parsed.
fn masked_xml(secrets: &SecretMasker, xml: &str) -> Option<String> {
    let element = parse(xml.as_bytes(), &Limits::STORED).ok()?;
    Some(write::compact(&secrets.masked(&element)))
}
