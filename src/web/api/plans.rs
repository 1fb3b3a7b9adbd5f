//! API endpoints that preview and commit changes. No state is kept between the two steps, so any
//! node can serve either.

use std::sync::{Mutex, PoisonError};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::problem::Problem;
use super::query_flags::{QueryFlags, take_node};
use super::request::{ApiRequest, ApiResponse, deserialize_body};
use super::status::full_status;
use systole_admin::change::objections::{Consent, Objection, ObjectionKind as Kind};
use systole_admin::change::{
    ChangeRequest, CommitOptions, CommitOutcome, EndRejection, InputFormat, Interrupted, LoadMode,
    Mark, MoveLifetime, NodeOperation, Plan, ResourceOperation, commit, plan,
    resolve_unconfirmed_change,
};
use systole_admin::duration::parse_seconds;
use systole_admin::failure::Failure;
use systole_admin::ops::cluster::cluster_status;
use systole_admin::ops::config_history::fetch_entry;
use systole_admin::reports::cluster::Trial;

/// The desired configuration.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct DesiredConfiguration {
    /// Statements in crm shell syntax, or XML.
    text: String,
    /// Syntax of the text. If omitted, it is detected from the first character.
    language: Option<ConfigurationSyntax>,
    /// `replace` deletes all objects that the text does not name, except nodes; `update` keeps
    /// them.
    #[serde(default)]
    how: ApplyMode,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum ConfigurationSyntax {
    Crm,
    Xml,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum ApplyMode {
    #[default]
    Replace,
    Update,
}

/// Options for committing a change.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct CommitParameters {
    /// Return the plan without applying the change.
    #[serde(default)]
    dry_run: bool,
    /// Refuse the change if it would delete a resource, constraint, property or other object.
    #[serde(default)]
    safe: bool,
    /// Apply the change despite all objections, as `crm --force` does: for example if it stops a
    /// running service that it does not ask to stop, or deletes one that a text omits.
    #[serde(default)]
    force: bool,
    /// `version` and `digest` of the plan that was reviewed. If the plan has changed since, nothing
    /// is applied.
    shown: Option<Mark>,
    /// Comment for the configuration history.
    comment: Option<String>,
    /// Roll the change back after this many seconds unless it is confirmed; 0 disables this.
    confirm_within_s: Option<u64>,
}

/// Field names of the commit options.
const COMMIT_OPTION_FIELDS: [&str; 6] = [
    "dry_run",
    "safe",
    "force",
    "shown",
    "comment",
    "confirm_within_s",
];

/// The actions on a resource.
pub(super) const RESOURCE_ACTIONS: &[&str] = &[
    "start",
    "stop",
    "restart",
    "promote",
    "demote",
    "cleanup",
    "refresh",
    "manage",
    "unmanage",
    "maintenance",
];
/// The actions on a node.
pub(super) const NODE_ACTIONS: &[&str] = &[
    "standby",
    "online",
    "maintenance",
    "ready",
    "fence",
    "confirm",
];

/// Parameters of an action on a resource or a node.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct ActionParameters {
    /// For `cleanup` and `refresh`: act only on this node.
    node: Option<String>,
    /// For `maintenance` of a resource: false ends maintenance.
    on: Option<bool>,
    /// For `standby`: only until the node restarts.
    #[serde(default)]
    until_reboot: bool,
}

/// A request to move or ban a resource.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct MoveRequest {
    /// The resource's id.
    resource: String,
    /// The target node. If omitted, the resource is moved off its current node.
    node: Option<String>,
    /// Ban the resource from the node instead of moving it there.
    #[serde(default)]
    ban: bool,
    /// Lifetime of the constraint: `30m`, `2h` or `forever`. Defaults to the cluster option
    /// `move-lifetime`.
    r#for: Option<String>,
}

/// The predicted effects of a change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct PlanPreview {
    #[serde(flatten)]
    plan: Plan,
    /// True if the change affects neither the configuration nor any running resource.
    nothing: bool,
    /// Longest expected downtime of any service; null if a service would remain stopped.
    away_ms: Option<u64>,
}

impl From<Plan> for PlanPreview {
    fn from(plan: Plan) -> Self {
        let downtime = |it: &Interrupted| it.expected_ms;
        let all: Option<Vec<u64>> = plan.interrupted.iter().map(downtime).collect();
        Self {
            nothing: plan.is_noop(),
            away_ms: all.map(|all| all.into_iter().max().unwrap_or(0)),
            plan,
        }
    }
}

/// The result of a change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct ChangeResult {
    /// The equivalent shell command.
    command: String,
    /// Whether anything was changed.
    changed: bool,
    /// Notes about the change, including one for each deleted object.
    notes: Vec<String>,
}

/// The change awaiting confirmation.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct TrialStatus {
    /// Null if no change is awaiting confirmation.
    trial: Option<Trial>,
}

/// Parameters for confirming or rolling back an unconfirmed change.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct EndTrialRequest {
    /// Comment for the configuration history.
    #[serde(default)]
    comment: String,
    /// Whether to act on the change even if another user has made it.
    #[serde(default)]
    force: bool,
    /// The number of the change. The request fails if another one awaits confirmation by then.
    number: Option<u64>,
}

impl DesiredConfiguration {
    fn change(&self) -> ChangeRequest {
        ChangeRequest::Text {
            text: self.text.clone(),
            language: self.language.map(|language| match language {
                ConfigurationSyntax::Crm => InputFormat::Crm,
                ConfigurationSyntax::Xml => InputFormat::Xml,
            }),
            how: match self.how {
                ApplyMode::Replace => LoadMode::Replace,
                ApplyMode::Update => LoadMode::Update,
            },
        }
    }
}

/// Splits the request body into the change and its commit options. Unknown fields are rejected. The
/// client may have sent such a field to limit the change, so ignoring the field could change more
/// than intended.
pub(super) fn parse_change_body<T: DeserializeOwned>(
    request: &ApiRequest,
) -> Result<(T, CommitParameters), Problem> {
    let mut change: Map<String, Value> = request.json_body()?;
    let options = COMMIT_OPTION_FIELDS
        .iter()
        .filter_map(|name| change.remove_entry(*name));
    let options = Value::Object(options.collect());
    let (change, options) = (
        deserialize_body(Value::Object(change))?,
        deserialize_body(options)?,
    );
    Ok((change, options))
}

/// Returns the texts of the objections of these kinds.
fn texts(all: &[Objection], kinds: &[Kind]) -> impl Iterator<Item = String> {
    let found = all.iter().filter(|it| kinds.contains(&it.kind));
    found.map(|it| it.text.clone())
}

/// Computes the plan for a change. Plans are CPU-bound, so only one is computed at a time.
fn compute_plan(
    request: &mut ApiRequest,
    change: &ChangeRequest,
    consent: Consent,
) -> Result<ApiResponse, Problem> {
    static ONE: Mutex<()> = Mutex::new(());
    let _one = ONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut plan = plan(&mut request.access, change, &consent.into())?;
    let only_safe = Consent {
        is_forced: true,
        ..consent
    };
    only_safe.check(&plan.objections)?;
    (plan.notes).extend(texts(&plan.objections, &[Kind::Deletion]));
    let refusal = consent.check(&plan.objections).err();
    (plan.notes).extend(refusal.map(|it| format!("{}; this needs \"force\"", it.text())));
    ApiResponse::json(PlanPreview::from(plan))
}

/// Commits the change, or returns its plan for a dry run.
pub(super) fn commit_or_plan(
    request: &mut ApiRequest,
    change: &ChangeRequest,
    options: CommitParameters,
) -> Result<ApiResponse, Problem> {
    // A flag applies if it is set in the body or in the query.
    let flags = QueryFlags::parse(&request.query)?;
    let is_dry_run = options.dry_run || flags.dry_run;
    let consent = Consent {
        is_forced: options.force,
        // A script that passes each plan on would not notice a truncated text.
        accepts: match options.shown.is_some() || is_dry_run {
            true => &[
                Kind::Conflict,
                Kind::Misconfigured,
                Kind::Cycle,
                Kind::Outage,
            ],
            false => &[],
        },
        refuses: match options.safe || flags.safe {
            true => &[Kind::Deletion, Kind::LiftedHold],
            false => &[],
        },
    };
    if is_dry_run {
        return compute_plan(request, change, consent);
    }
    let options = CommitOptions {
        shown: options.shown,
        requires_version: true,
        terms: consent.into(),
        is_dry_run: false,
        comment: options.comment,
        confirm_within_s: options.confirm_within_s.filter(|seconds| *seconds > 0),
    };
    let CommitOutcome {
        changed,
        mut notes,
        accepted,
    } = commit(request.cluster(), change, &options)?;
    notes.extend(texts(
        &accepted,
        &[Kind::Conflict, Kind::Doubt, Kind::Deletion],
    ));
    ApiResponse::json(ChangeResult {
        command: change.command_line(),
        changed,
        notes,
    })
}

pub(super) fn preview_change(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (desired, mut options): (DesiredConfiguration, _) = parse_change_body(request)?;
    options.dry_run = true;
    commit_or_plan(request, &desired.change(), options)
}

pub(super) fn submit_change(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (desired, options): (DesiredConfiguration, _) = parse_change_body(request)?;
    commit_or_plan(request, &desired.change(), options)
}

fn change_number(request: &ApiRequest) -> Result<u64, Failure> {
    let param = request.path_param("number").to_owned();
    param.parse().map_err(|_| {
        Failure::usage(format!("{param:?} is not a change number"))
            .with_hint("GET /api/v1/changes lists them")
    })
}

pub(super) fn undo(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (number, options) = (change_number(request)?, request.json_body()?);
    commit_or_plan(request, &ChangeRequest::Undo { number }, options)
}

pub(super) fn roll_back(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let number = change_number(request)?;
    let mut options: CommitParameters = request.json_body()?;
    let default_comment = || format!("rolled back to change {number}");
    options.comment.get_or_insert_with(default_comment);
    // Report a nonexistent change before any other error.
    fetch_entry(&mut request.access, number)?;
    commit_or_plan(request, &ChangeRequest::Rollback { number }, options)
}

pub(super) fn get_unconfirmed_change(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let trial = full_status(request)?.trial;
    ApiResponse::json(TrialStatus { trial })
}

pub(super) fn confirm(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    end_trial(request, true)
}

pub(super) fn revert(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    end_trial(request, false)
}

fn end_trial(request: &mut ApiRequest, keep: bool) -> Result<ApiResponse, Problem> {
    let body: EndTrialRequest = request.json_body()?;
    let command = if keep { "confirm" } else { "revert" };
    if QueryFlags::parse(&request.query)? != QueryFlags::default() {
        let text = format!("nothing was done: {command} accepts neither \"dry_run\" nor \"safe\"");
        let hint = "GET /api/v1/trial shows the change that is awaiting confirmation";
        return Err(Failure::usage(text).with_hint(hint).into());
    }
    let number = match body.number {
        None if body.force => cluster_status(request.cluster())?.trial.map(|it| it.number),
        named => named,
    };
    let with_hint = |rejection| {
        match rejection {
        EndRejection::Foreign(_, failure) => failure.with_hint(
            "GET /api/v1/changes shows what became of yours; if you mean this one, send \"force\": true",
        ),
        EndRejection::Needed(_, failure) => {
            failure.with_hint("POST /api/v1/changes/NUMBER/undo can take that back too")
        }
        EndRejection::Failed(failure) => failure,
    }
    };
    let notes = resolve_unconfirmed_change(request.cluster(), number, keep, &body.comment)
        .map_err(with_hint)?;
    ApiResponse::json(ChangeResult {
        command: format!("crm configure {command}"),
        changed: true,
        notes,
    })
}

impl ActionParameters {
    /// Rejects parameters that this action does not accept. The client may have sent such a
    /// parameter to limit the action, for example to one node, so ignoring the parameter would be
    /// unsafe.
    fn check_parameters(&self, action: &str, of_resource: bool) -> Result<(), Problem> {
        let for_one_node = matches!(action, "cleanup" | "refresh");
        let for_maintenance = of_resource && action == "maintenance";
        let misplaced = [
            ("node", self.node.is_some() && !for_one_node),
            ("on", self.on.is_some() && !for_maintenance),
            ("until_reboot", self.until_reboot && action != "standby"),
        ];
        let Some((name, _)) = misplaced.into_iter().find(|it| it.1) else {
            return Ok(());
        };
        let text = format!("nothing was done: {action} does not accept {name:?}");
        let hint = "omit the field; use \"dry_run\": true to preview the action";
        Err(Failure::usage(text).with_hint(hint).into())
    }
}

pub(super) fn resource_action(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (params, options): (ActionParameters, _) = parse_change_body(request)?;
    params.check_parameters(request.path_param("action"), true)?;
    let id = request.path_param("id").to_owned();
    let operation = match request.path_param("action") {
        "start" => ResourceOperation::Start,
        "stop" => ResourceOperation::Stop,
        "restart" => ResourceOperation::Restart,
        "promote" => ResourceOperation::Promote,
        "demote" => ResourceOperation::Demote,
        "cleanup" => ResourceOperation::Cleanup {
            node: take_node(&mut request.query, params.node)?,
        },
        "refresh" => ResourceOperation::Refresh {
            node: take_node(&mut request.query, params.node)?,
        },
        "manage" => ResourceOperation::Manage,
        "unmanage" => ResourceOperation::Unmanage,
        "maintenance" => ResourceOperation::Maintenance {
            on: params.on.unwrap_or(true),
        },
        other => return Err(unknown_action(other, RESOURCE_ACTIONS)),
    };
    commit_or_plan(request, &ChangeRequest::Resource { id, operation }, options)
}

pub(super) fn node_action(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (params, options): (ActionParameters, _) = parse_change_body(request)?;
    params.check_parameters(request.path_param("action"), false)?;
    let name = request.path_param("name").to_owned();
    let operation = match request.path_param("action") {
        "standby" => NodeOperation::Standby {
            until_reboot: params.until_reboot,
        },
        "online" => NodeOperation::Online,
        "maintenance" => NodeOperation::Maintenance,
        "ready" => NodeOperation::Ready,
        "fence" => NodeOperation::Fence,
        "confirm" => NodeOperation::Confirm,
        other => return Err(unknown_action(other, NODE_ACTIONS)),
    };
    commit_or_plan(request, &ChangeRequest::Node { name, operation }, options)
}

fn unknown_action(action: &str, valid_actions: &[&str]) -> Problem {
    let text = format!("unknown action {action:?}");
    let failure = Failure::new(crate::terms::CrmExit::NO_SUCH, text);
    failure
        .with_hint(format!("valid actions: {}", valid_actions.join(", ")))
        .into()
}

pub(super) fn create_move(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (params, options): (MoveRequest, _) = parse_change_body(request)?;
    let (id, node) = (params.resource, params.node);
    let lifetime = match params.r#for.as_deref() {
        None => MoveLifetime::Usual,
        Some("forever") => MoveLifetime::Forever,
        Some(time) => MoveLifetime::Seconds(parse_seconds(time).map_err(Failure::usage)?),
    };
    let operation = match params.ban {
        true => ResourceOperation::Ban {
            node,
            lasting: lifetime,
        },
        false => ResourceOperation::Move {
            node,
            lasting: lifetime,
        },
    };
    commit_or_plan(request, &ChangeRequest::Resource { id, operation }, options)
}

/// Clears a move or ban constraint, and any equivalent ones for the same resource and node.
pub(super) fn clear_move(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let options: CommitParameters = request.json_body()?;
    let move_id = request.path_param("id").to_owned();
    let mut moves = full_status(request)?.moves.into_iter();
    let found = moves.find(|it| it.id == move_id).ok_or_else(|| {
        let text = format!("no move or ban has the id {move_id:?}");
        Failure::new(crate::terms::CrmExit::NO_SUCH, text).with_hint("GET /api/v1/moves lists them")
    })?;
    let operation = ResourceOperation::Clear { node: found.node };
    let id = found.resource;
    commit_or_plan(request, &ChangeRequest::Resource { id, operation }, options)
}
