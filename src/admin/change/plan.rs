//! Preview of a change for the REST API and the web UI. The crm shell shows the same information
//! before it prompts.

use serde::{Deserialize, Serialize};

use crate::masking::masker_for;
use crate::{
    access::Access,
    analysis::forecast::{self, ChangeWarning, Forecast, ForecastObject, Interruption},
    cib::{Cib, Version},
    clock,
    failure::Failure,
    ops::cluster::cluster_status,
    policy::Input,
    show::changes::masked_diff,
    terms::CrmExit,
    xml::Element,
};

use super::{
    dry_run::EvaluatedChange,
    fencing::missing_fence_device_warning,
    move_check::why_move_fails,
    request::{ChangeRequest, ResourceOperation},
    risks::{DeviceCheck, try_on_nodes},
};

/// Identifies a previewed plan, so that a commit has exactly the previewed effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = PlanIdentifier))]
pub struct Mark {
    /// Configuration version that the plan was computed for: `ADMIN_EPOCH.EPOCH`.
    pub version: String,
    /// Digest of the planned actions and warnings.
    pub digest: String,
}

/// Predicted effect of a change.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Plan {
    /// Values to send back with the commit.
    #[serde(flatten)]
    pub mark: Mark,
    /// The equivalent shell command.
    pub command: String,
    /// Configuration diff with passwords masked; empty if the configuration is unchanged.
    pub diff: String,
    /// Notes about the change.
    pub notes: Vec<String>,
    /// Changed configuration objects.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub changed: Vec<ForecastObject>,
    /// Planned actions, in order.
    pub summary: Vec<String>,
    /// Number of actions.
    pub actions: usize,
    /// Services that will be stopped, temporarily or permanently.
    pub interrupted: Vec<Interrupted>,
    /// Warnings to review before committing.
    pub guard_rails: Vec<GuardRail>,
    /// Whether the cluster converges after the change.
    pub settles: bool,
    /// Number of actions that are due even without the change.
    pub due_anyway: usize,
    /// Why a move would not bring the resource to the requested node. It is also among the notes.
    #[serde(skip)]
    pub move_obstacle: Option<String>,
}

/// Temporary or permanent downtime of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ServiceInterruption))]
pub struct Interrupted {
    /// Id of the primitive resource.
    pub resource: String,
    /// Whether only the promoted role is interrupted.
    pub promoted_role: bool,
    /// Whether the service remains stopped.
    pub ends: bool,
    /// Expected downtime in milliseconds, if the service is restored.
    pub expected_ms: Option<u64>,
    /// Whether every step has a recorded duration.
    pub all_times_known: bool,
    /// Downtime in milliseconds if every step takes its full timeout. `None` if the service is not
    /// restored.
    pub worst_ms: Option<u64>,
    /// Whether a node is fenced during the downtime. Fencing makes the downtime longer.
    pub fencing: bool,
}

/// A warning to review before committing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = PlanWarning))]
pub struct GuardRail {
    /// Machine-readable kind.
    pub kind: &'static str,
    /// Human-readable description.
    pub text: String,
}

impl From<&Interruption> for Interrupted {
    fn from(it: &Interruption) -> Self {
        Self {
            resource: it.rsc.clone(),
            promoted_role: it.promoted,
            ends: it.ms.is_none(),
            expected_ms: it.ms,
            all_times_known: it.known,
            worst_ms: it.ms.map(|_| it.worst_ms),
            fencing: it.fencing,
        }
    }
}

impl From<&ChangeWarning> for GuardRail {
    fn from(warning: &ChangeWarning) -> Self {
        Self {
            kind: warning.kind(),
            text: warning.to_string(),
        }
    }
}

impl Plan {
    /// Whether the plan affects neither the configuration nor any resource.
    pub fn is_noop(&self) -> bool {
        self.diff.is_empty() && self.actions == 0
    }

    pub(super) fn new(
        change: &ChangeRequest,
        evaluated: EvaluatedChange,
        predicted: &Forecast,
    ) -> Self {
        let (old, new) = (evaluated.old.root(), evaluated.final_cib());
        let part = |root: &Element| root.child("configuration").cloned();
        let secrets = masker_for(old);
        let diff = match (part(old), part(new)) {
            (Some(old), Some(new)) if old != new => masked_diff(&secrets, &old, &new),
            _ => String::new(),
        };
        let fencing_warning = missing_fence_device_warning(old, new).map(str::to_owned);
        Self {
            mark: Mark {
                version: config_version(&evaluated.old),
                digest: predicted.digest(),
            },
            command: change.command_line(),
            diff,
            changed: predicted.objects.clone(),
            summary: predicted.summary.clone(),
            actions: predicted.actions,
            interrupted: predicted
                .interruptions
                .iter()
                .map(Interrupted::from)
                .collect(),
            guard_rails: predicted.rails.iter().map(GuardRail::from).collect(),
            settles: predicted.settles,
            due_anyway: predicted.due_anyway,
            move_obstacle: None,
            notes: evaluated.notes.into_iter().chain(fencing_warning).collect(),
        }
    }
}

/// Returns the part of the CIB version that configuration changes increment.
pub fn config_version(cib: &Cib) -> String {
    let Version {
        admin_epoch, epoch, ..
    } = cib.version();
    format!("{admin_epoch}.{epoch}")
}

/// Computes the effect of a change without applying it.
///
/// # Errors
/// Fails if the change is invalid, or if the user may not read enough of the CIB to compute its
/// effect.
pub fn plan(access: &mut dyn Access, change: &ChangeRequest) -> Result<Plan, Failure> {
    plan_with_check(access, change, |_, _| Ok(Vec::new()))
}

/// Like [`plan`], but first passes the old and the new CIB to `check`, which rejects the change or
/// returns further notes.
///
/// # Errors
/// As for [`plan`], or the error from `check`.
pub fn plan_with_check(
    access: &mut dyn Access,
    change: &ChangeRequest,
    check: impl FnOnce(&Element, &Element) -> Result<Vec<String>, Failure>,
) -> Result<Plan, Failure> {
    let old = access.deciding()?;
    let mut evaluated = change.evaluate(access, old)?;
    let notes = check(evaluated.old.root(), evaluated.final_cib())?;
    evaluated.notes.extend(notes);
    let predicted = forecast_change(access, &evaluated)?;
    let move_obstacle = match change {
        ChangeRequest::Resource {
            id,
            operation: ResourceOperation::Move {
                node: Some(node), ..
            },
        } => why_move_fails(evaluated.final_cib(), query_quorum(access)?, id, node),
        _ => None,
    };
    let trial = try_on_nodes(
        access,
        evaluated.old.root(),
        evaluated.final_cib(),
        DeviceCheck::Parameters,
    );
    let mut plan = Plan::new(change, evaluated, &predicted);
    plan.guard_rails.extend(trial.risks);
    plan.notes.extend(trial.unchecked);
    plan.notes.extend(move_obstacle.clone());
    Ok(Plan {
        move_obstacle,
        ..plan
    })
}

pub(super) fn forecast_change(
    access: &mut dyn Access,
    evaluated: &EvaluatedChange,
) -> Result<Forecast, Failure> {
    let quorum = query_quorum(access)?;
    forecast_steps(evaluated.old.root(), &evaluated.steps, quorum)
}

/// Whether the cluster has quorum; `None` for a CIB file.
pub fn query_quorum(access: &mut dyn Access) -> Result<Option<bool>, Failure> {
    match access.live() {
        true => Ok(Some(cluster_status(access)?.quorate)),
        false => Ok(None),
    }
}

/// Forecasts the effect of applying `steps` in order.
pub fn forecast_steps(
    old: &Element,
    steps: &[Element],
    quorum: Option<bool>,
) -> Result<Forecast, Failure> {
    let input = Input {
        quorum,
        ..clock::input_at(clock::wall_s())
    };
    forecast::forecast(old, steps, &input)
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, error.to_string()))
}
