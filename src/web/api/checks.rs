//! API endpoints for drills (simulated failures) and health checks.

use serde::{Deserialize, Serialize};

use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use super::status::full_status;
use systole_admin::access::Access as _;
use systole_admin::analysis::doctor::Finding;
use systole_admin::reports::doctor::run_checks;
use systole_admin::reports::drill::{DrillReport, Scenario, simulate};
use systole_admin::reports::status::MoveConstraint;

/// The failure to simulate. If empty, the loss of each node is simulated separately.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct DrillRequest {
    /// Simulate the loss of this node.
    node: Option<String>,
    /// Simulate the loss of all nodes of this site at once.
    site: Option<String>,
    /// The node attribute that identifies sites. Defaults to `site`.
    by: Option<String>,
}

/// Results of simulated failures, as printed by `crm drill --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Drills {
    drills: Vec<DrillReport>,
}

/// Results of the health checks, as printed by `crm doctor --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Findings {
    findings: Vec<Finding>,
}

/// Constraints created by `crm resource move` and `ban`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Moves {
    moves: Vec<MoveConstraint>,
}

pub(super) fn run_drill(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let body: DrillRequest = request.json_body()?;
    let scenario = match (body.node, body.site) {
        (Some(node), _) => Scenario::Node(node),
        (None, Some(name)) => Scenario::Site {
            by: body.by.unwrap_or_else(|| "site".to_owned()),
            name,
        },
        (None, None) => Scenario::EachNode,
    };
    let cib = request.access.deciding()?;
    let facts = systole_admin::ops::facts::facts_of(&cib);
    let verdicts = simulate(&mut request.access, &cib, &facts, &scenario)?;
    let drills = verdicts.iter().map(DrillReport::from).collect();
    ApiResponse::json(Drills { drills })
}

pub(super) fn list_findings(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let findings = run_checks(&mut request.access)?;
    ApiResponse::json(Findings { findings })
}

pub(super) fn list_moves(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let moves = full_status(request)?.moves;
    ApiResponse::json(Moves { moves })
}
