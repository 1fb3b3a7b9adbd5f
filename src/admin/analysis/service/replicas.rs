//! What the instances of a replicated database report about themselves.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::policy::RscIdx;
use crate::policy::facts::Facts;
use crate::xml::xpath::literal;

/// The element of the status section in which an agent records a database's primary and standbys.
pub const RECORD_TAG: &str = "replication";

/// How long an instance may be [`ReplicaRole::Waiting`] before a command that needs it gives up.
pub(crate) const MAX_STALL_MS: u64 = 30_000;

/// Returns the XPath of a resource's record.
pub fn record_path(id: &str) -> String {
    format!("/cib/status/{RECORD_TAG}[@id={}]", literal(id))
}

/// Returns the name of the transient attribute that holds an instance's [`ReplicaReport`] as JSON.
pub fn report_attribute(id: &str) -> String {
    format!("#replica-{id}")
}

/// The part that an instance has in replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicaRole {
    /// It accepts writes.
    Primary,
    /// It streams, and commits wait for one such instance.
    Synchronous,
    /// It streams, but no commit waits for it.
    Asynchronous,
    /// It is being rewound or copied.
    Rebuilding,
    /// It replays its own log after a start.
    Recovering,
    /// It does not stream, and makes no progress.
    Waiting,
}

impl ReplicaRole {
    /// Returns the name used in text and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Synchronous => "synchronous",
            Self::Asynchronous => "asynchronous",
            Self::Rebuilding => "rebuilding",
            Self::Recovering => "recovering",
            Self::Waiting => "waiting",
        }
    }
}

/// The state of one instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    /// Its part in replication.
    pub role: ReplicaRole,
    /// What it does or lacks; empty if there is nothing to say.
    pub detail: String,
    /// How much of the primary's log it has yet to replay.
    pub lag_bytes: Option<u64>,
    /// Whether a setting takes effect only after a restart.
    pub pending_restart: bool,
}

impl fmt::Display for ReplicaReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.role.as_str())?;
        if let Some(lag) = self.lag_bytes {
            write!(f, ", lag {} MiB", lag >> 20)?;
        }
        if self.pending_restart {
            f.write_str(", restart pending")?;
        }
        match self.detail.as_str() {
            "" => Ok(()),
            detail => write!(f, " ({detail})"),
        }
    }
}

/// Returns the reports of a service's instances, by node.
pub(super) fn reports(
    facts: &Facts,
    id: &str,
    active_on: &[String],
) -> Vec<(String, ReplicaReport)> {
    let name = report_attribute(id);
    let nodes = facts.node_order.iter().map(|it| &facts.nodes[*it]);
    let active = nodes.filter(|node| active_on.iter().any(|it| it == node.name.as_str()));
    let parsed = active.filter_map(|node| {
        Some((
            node.name.to_string(),
            serde_json::from_str(node.attributes.get(&name)?).ok()?,
        ))
    });
    parsed.collect()
}

/// Returns why the replica of a top-level resource on this node makes no progress, if its agent says so.
pub(crate) fn stall_cause(facts: &Facts, top: RscIdx, node: &str) -> Option<String> {
    let ids = facts
        .leaves(top)
        .into_iter()
        .map(|it| &facts.rscs[it].xml_id);
    let mut all = ids.flat_map(|id| reports(facts, id.as_str(), &[node.to_owned()]));
    let (_, report) = all.find(|it| it.1.role == ReplicaRole::Waiting)?;
    Some(report.detail)
}
