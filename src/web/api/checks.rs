//! API endpoints for drills (simulated failures) and health checks.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::problem::Problem;
use super::request::{Answer, Ask, shaped};
use super::status::{Move, whole};
use systole_admin::access::Access as _;
use systole_cli::cmd::{doctor, drill};

/// The failure to simulate. If empty, the loss of each node is simulated separately.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Loss {
    /// Simulate the loss of this node.
    node: Option<String>,
    /// Simulate the loss of all nodes of this site at once.
    site: Option<String>,
    /// The node attribute that identifies sites. Defaults to `site`.
    by: Option<String>,
}

/// `crm drill --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Drills {
    drills: Vec<Drill>,
}

/// Outcome of a simulated failure.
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

/// Predicted outcome for a resource.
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
    /// Delay from the failure to the start of recovery, excluding the fence device's own time.
    wait_ms: Option<u64>,
    /// What ends that wait: `fencing`, `watchdog`, `stop-budget` or `confirmation`.
    wait_for: Option<String>,
}

/// Remaining capacity of a node.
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

/// Constraints created by `crm resource move` and `ban`.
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
