//! API endpoints for history: events, transitions and configuration changes.

use axum::http::StatusCode;
use serde::Serialize;

use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use crate::rpc::AdminRequest;
use systole_admin::access::Access as _;
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{configuration_after, fetch_entries, fetch_entry};
use systole_admin::ops::transition_archive;
use systole_admin::reports::changes::ChangeReport;
use systole_admin::reports::events::{self, EventReport};
use systole_admin::reports::explain::explain_transition;
use systole_admin::reports::transitions::{self, TransitionReport};
use systole_admin::scheduler_inputs::{InputName, SavedInput};
use systole_admin::show::changes::masked_diff;
use systole_admin::show::time::Time;

/// Default number of entries returned.
const DEFAULT_ENTRIES: u64 = 100;
/// Maximum number of entries returned; the cluster retains no more.
const MAX_ENTRIES: u64 = 500;

/// Cluster events, oldest first, as printed by `crm history log --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct History {
    events: Vec<EventReport>,
}

/// A transition computed by a coordinator, and its actions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Transition {
    input: String,
    transition: Option<i64>,
    time: Time,
    version: String,
    actions: u64,
    summary: Vec<String>,
    /// The node that computed the transition.
    coordinator: Option<String>,
}

impl From<TransitionReport> for Transition {
    fn from(report: TransitionReport) -> Self {
        Self {
            input: report.name.to_string(),
            transition: report.transition,
            time: report.time,
            version: report.version,
            actions: report.actions as u64,
            summary: report.summary,
            coordinator: report.coordinator,
        }
    }
}

/// A node whose transitions are missing from the list.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MissingNode {
    /// The node's name.
    node: Option<String>,
    /// Why its transitions are unavailable.
    why: String,
}

/// Transitions, oldest first, as printed by `crm history --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Transitions {
    transitions: Vec<Transition>,
    /// Nodes that were unreachable or do not support the request yet.
    missing: Vec<MissingNode>,
}

/// Configuration changes, oldest first, as printed by `crm cib log --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Changes {
    changes: Vec<ChangeReport>,
}

/// The difference between the configurations after two changes, as printed by `crm cib diff`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct ConfigurationDiff {
    from: u64,
    to: u64,
    /// Changed lines in crm shell syntax, prefixed with `+` or `-`.
    diff: String,
}

fn entry_limit(request: &ApiRequest) -> Result<usize, Problem> {
    let last = request
        .numeric_param("last")?
        .unwrap_or(DEFAULT_ENTRIES)
        .min(MAX_ENTRIES);
    Ok(usize::try_from(last).unwrap_or(usize::MAX))
}

pub(super) fn list_history(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let usage = |detail: String| Problem::new(StatusCode::BAD_REQUEST, "usage", &detail, "");
    let since_s = request
        .optional_param("since")
        .map(|text| text.parse().map(Time::seconds))
        .transpose();
    let (since_s, last) = (since_s.map_err(usage)?, entry_limit(request)?);
    let about = request
        .optional_param("about")
        .unwrap_or_default()
        .split(',');
    let about: Vec<String> = about
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect();
    let events = events::list(
        &mut request.access,
        &request.data_dir,
        &about,
        since_s,
        last,
    )?;
    ApiResponse::json(History { events })
}

pub(super) fn list_transitions(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let last = entry_limit(request)?;
    let (found, missing) = transitions::list(&mut request.access, &request.data_dir, last)?;
    let missing = missing.into_iter().map(|it| MissingNode {
        node: it.node,
        why: it.why,
    });
    ApiResponse::json(Transitions {
        transitions: found.into_iter().map(Transition::from).collect(),
        missing: missing.collect(),
    })
}

pub(super) fn get_transition(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (input, node) = (fetch_scheduler_input(request)?, request.path_param("node"));
    ApiResponse::json(Transition::from(TransitionReport::from_node(node, &input)))
}

/// Fetches the requested scheduler input from the node that stores it.
fn fetch_scheduler_input(request: &mut ApiRequest) -> Result<SavedInput, Problem> {
    let (node, number) = (
        request.path_param("node").to_owned(),
        request.path_param("number"),
    );
    let name = InputName::parse(number).ok_or_else(|| {
        Failure::usage(format!("{number:?} is not a transition"))
            .with_hint("use its number, or its `input` as listed by GET /api/v1/transitions")
    })?;
    Ok(transition_archive::fetch(&mut request.access, &node, name)?)
}

pub(super) fn get_explanation(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    ApiResponse::json(explain_transition(fetch_scheduler_input(request)?))
}

pub(super) fn get_graph(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    Ok(ApiResponse::Text(
        "image/svg+xml",
        transitions::render_svg(&fetch_scheduler_input(request)?),
    ))
}

pub(super) fn list_changes(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (last, before) = (entry_limit(request)?, request.numeric_param("before")?);
    let wanted = if before.is_some() { usize::MAX } else { last };
    let mut found = fetch_entries(&mut request.access, AdminRequest::Log { last: wanted })?;
    found.retain(|one| before.is_none_or(|before| one.number < before));
    let newest = found.len().saturating_sub(last);
    let secrets = request.access.secrets()?;
    let reports = found[newest..]
        .iter()
        .map(|it| ChangeReport::new(it, &secrets));
    let changes = reports.collect();
    ApiResponse::json(Changes { changes })
}

/// Returns one change (`7`), or the diff between two (`5..7`).
pub(super) fn get_change(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let param = request.path_param("number").to_owned();
    let number = |text: &str| {
        text.parse::<u64>().map_err(|_| {
            Failure::usage(format!("{text:?} is not a change number")).with_hint(
                "GET /api/v1/changes lists the changes; use 5..7 for the diff between two",
            )
        })
    };
    let secrets = request.access.secrets()?;
    let Some((from, to)) = param.split_once("..") else {
        let found = fetch_entry(&mut request.access, number(&param)?)?;
        return ApiResponse::json(ChangeReport::new(&found, &secrets));
    };
    let (from, to) = (number(from)?, number(to)?);
    let old = configuration_after(&fetch_entry(&mut request.access, from)?)?;
    let new = configuration_after(&fetch_entry(&mut request.access, to)?)?;
    let diff = masked_diff(&secrets, &old, &new);
    ApiResponse::json(ConfigurationDiff { from, to, diff })
}
