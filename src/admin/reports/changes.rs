//! Entries of the configuration history, as listed by `crm cib log`.

use serde::Serialize;

use crate::{
    language::SecretMasker,
    raft::{AffectedObject, HistoryEntry, ObjectChangeKind},
    show::time::Time,
    xml::{Limits, parse, write},
};

/// A configuration change, with secrets masked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ConfigurationChange))]
pub struct ChangeReport {
    /// Number in the configuration history.
    pub number: u64,
    /// Raft log index.
    pub index: u64,
    /// When the change was made.
    pub time: Time,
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
    pub objects: Vec<ChangedObject>,
    /// The change as an XML patch, if available.
    pub patch: Option<String>,
    /// The resulting configuration as XML, if available.
    pub configuration: Option<String>,
}

/// An affected object, and how it changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ChangedObject {
    id: String,
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    how: ObjectChangeKind,
}

impl From<AffectedObject> for ChangedObject {
    fn from(object: AffectedObject) -> Self {
        Self {
            id: object.id,
            how: object.how,
        }
    }
}

impl ChangeReport {
    /// Builds the report of a history entry.
    pub fn new(entry: &HistoryEntry, secrets: &SecretMasker) -> Self {
        let mask_secrets = |xml: &str| masked_xml(secrets, xml);
        Self {
            number: entry.number,
            index: entry.index,
            time: Time::from_seconds(entry.time_s),
            version: entry.version.clone(),
            client: entry.client.clone(),
            user: entry.user.clone(),
            uid: entry.uid,
            node: entry.node.clone(),
            comment: entry.comment.clone(),
            objects: entry.objects.iter().cloned().map(Into::into).collect(),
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
