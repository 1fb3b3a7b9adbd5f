//! What may come: losses tried on a copy, and what does no harm yet.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::ask::{Answer, Ask, shaped};
use super::problem::Problem;
use super::status::{Move, whole};
use crate::cli::access::Access as _;
use crate::cli::cmd::{doctor, drill};

/// What is to be lost; without anything, each node by itself.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Loss {
    /// This node.
    node: Option<String>,
    /// All nodes of this site at once.
    site: Option<String>,
    /// The node attribute that names sites; `site` if not given.
    by: Option<String>,
}

/// `crm drill --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Drills {
    drills: Vec<Drill>,
}

/// What comes of a loss.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Drill {
    failure: String,
    nodes: Vec<String>,
    quorate: Option<bool>,
    fenced: Vec<String>,
    survives: bool,
    resources: Vec<Fate>,
    capacity: Vec<Left>,
}

/// What becomes of a resource.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Fate {
    resource: String,
    verdict: String,
    lost: bool,
    nodes: Option<Vec<String>>,
    text: String,
    why: Option<String>,
    expected_ms: Option<u64>,
    all_times_known: Option<bool>,
    worst_ms: Option<u64>,
    /// Its recovery begins this long after the failure, not counting a fence device's time.
    wait_ms: Option<u64>,
    /// What ends that wait: `fencing`, `watchdog`, `stop-budget` or `confirmation`.
    wait_for: Option<String>,
}

/// What a node has left.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Left {
    node: String,
    what: String,
    left: i64,
    of: i64,
}

/// `crm doctor --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Findings {
    findings: Vec<Finding>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Finding {
    severity: String,
    kind: String,
    object: String,
    what: String,
    why: String,
    command: String,
}

/// What `crm resource move` and `ban` asked for.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Moves {
    moves: Vec<Move>,
}

pub(super) fn drills(ask: &mut Ask) -> Result<Answer, Problem> {
    let sent: Loss = ask.sent()?;
    let loss = match (sent.node, sent.site) {
        (Some(node), _) => drill::Loss::Node(node),
        (None, Some(name)) => drill::Loss::Site {
            by: sent.by.unwrap_or_else(|| "site".to_owned()),
            name,
        },
        (None, None) => drill::Loss::EachNode,
    };
    let cib = ask.seen.deciding()?;
    let verdicts = drill::verdicts(&mut ask.seen, &cib, &loss)?;
    let values: Vec<Value> = verdicts.iter().map(drill::as_json).collect();
    let drills = shaped(values.into())?;
    Answer::of(Drills { drills })
}

pub(super) fn findings(ask: &mut Ask) -> Result<Answer, Problem> {
    let found = doctor::found(&mut ask.seen)?;
    let values: Vec<Value> = found.iter().map(doctor::as_json).collect();
    let findings = shaped(values.into())?;
    Answer::of(Findings { findings })
}

pub(super) fn moves(ask: &mut Ask) -> Result<Answer, Problem> {
    let moves = whole(ask)?.moves;
    Answer::of(Moves { moves })
}
