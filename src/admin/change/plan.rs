//! The preview of a change.

use serde::{Deserialize, Serialize};

use crate::masking::masker_for;
use crate::{
    access::{Access, require_quorum},
    analysis::forecast::{
        self, ChangeWarning, Forecast, ForecastObject, Interruption, PlacementMap,
    },
    analysis::quorum::VoterAvailability,
    cib::{Cib, Version, patch},
    clock,
    failure::Failure,
    language::secret::CHANGED_MASK,
    ops::{cluster::cluster_status, facts::facts_of},
    policy::Input,
    show::changes::masked_diff,
    terms::CrmExit,
    xml::Element,
};

use super::{
    dry_run::EvaluatedChange,
    fencing::{fencing_warning, is_two_node_mode},
    objections::{Objection, ObjectionKind, Stage, Terms, review},
    obstacles::why_ineffective,
    request::{ChangeRequest, NodeOperation},
    trial::Trial,
};

/// Identifies a previewed plan, so that a commit has exactly the previewed effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = PlanIdentifier))]
pub struct Mark {
    /// Configuration version that the plan was computed for: `ADMIN_EPOCH.EPOCH`.
    pub version: String,
    /// Digest of the change, of what happens only because of it, and of its warnings.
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
    /// Why the action would not have the requested effect. It is also among the notes.
    #[serde(skip)]
    pub obstacle: Option<String>,
    /// Whether the change writes anything.
    #[serde(skip)]
    pub changes_cib: bool,
    /// For a standby, whether the node can then be powered off without any effect on services.
    #[serde(skip)]
    pub may_power_off: bool,
    /// What speaks against the change.
    #[serde(skip)]
    pub objections: Vec<Objection>,
    /// What the nodes have found.
    #[serde(skip)]
    pub trial: Trial,
    /// The simulation behind the other fields.
    #[serde(skip)]
    pub forecast: Forecast,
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

impl GuardRail {
    fn new(kind: &'static str, text: &str) -> Self {
        let text = text.to_owned();
        Self { kind, text }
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

    /// Returns where each resource runs afterwards.
    pub fn placement(&self) -> &PlacementMap {
        &self.forecast.placement
    }

    /// Forecasts an evaluated change.
    pub(super) fn new(
        access: &mut dyn Access,
        change: &ChangeRequest,
        evaluated: &EvaluatedChange,
    ) -> Result<Self, Failure> {
        let (old, new) = (evaluated.old.root(), evaluated.final_cib());
        let status = access.live().then(|| cluster_status(access)).transpose()?;
        let voters = VoterAvailability::from_status(status.as_ref(), &facts_of(&evaluated.old));
        let before = status.as_ref().map(|it| it.quorate);
        let after = match change {
            ChangeRequest::Node {
                name,
                operation: NodeOperation::Fence,
            } if old != new => before
                .map(|it| it && voters.quorate_without(std::slice::from_ref(name)) != Some(false)),
            ChangeRequest::Node {
                operation: NodeOperation::Confirm,
                ..
            } if is_two_node_mode(status.as_ref()) => Some(true),
            _ => before,
        };
        let predicted = forecast_between(old, &evaluated.steps, [before, after])?;
        let obstacle = why_ineffective(change, &predicted, after);
        let (mut may_power_off, mut quorum_note) = (false, None);
        if let ChangeRequest::Node {
            name,
            operation: NodeOperation::Standby { .. },
        } = change
        {
            let is_needed =
                voters.quorate_after_shutdown(std::slice::from_ref(name)) == Some(false);
            may_power_off = obstacle.is_none() && !is_needed;
            quorum_note = is_needed
                .then(|| format!("do not power {name} off: the cluster needs its vote for quorum"));
        }
        let diff = configuration_diff(old, new, access.is_read_only());
        // The expiry of a move depends on when it is evaluated.
        let identifying = if matches!(change, ChangeRequest::Resource { .. }) {
            ""
        } else {
            &diff
        };
        let digest = digest(&predicted, old, identifying, &evaluated.conflicts);
        let conflicts = (evaluated.conflicts.iter()).map(|it| GuardRail::new("conflict", it));
        let warning =
            (access.live().then(|| fencing_warning(old, new)).flatten()).map(str::to_owned);
        let notes = evaluated.notes.iter().cloned().chain(warning);
        Ok(Self {
            mark: Mark {
                version: config_version(&evaluated.old),
                digest,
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
            guard_rails: conflicts
                .chain(predicted.rails.iter().map(GuardRail::from))
                .collect(),
            settles: predicted.settles,
            due_anyway: predicted.due_anyway,
            notes: notes.chain(obstacle.clone()).chain(quorum_note).collect(),
            obstacle,
            changes_cib: !patch::diff(old, new).changes.is_empty(),
            may_power_off,
            objections: Vec::new(),
            trial: Trial::default(),
            forecast: predicted,
        })
    }
}

/// Returns the difference between the configurations of two CIBs, with secrets masked; empty if there is none.
fn configuration_diff(old: &Element, new: &Element, is_reader: bool) -> String {
    match (old.child("configuration"), new.child("configuration")) {
        (Some(before), Some(after)) if before != after => {
            masked_diff(&masker_for(old).for_reader(is_reader), before, after)
        }
        _ => String::new(),
    }
}

/// Returns what identifies a plan. Other changes and pending actions alter it only if they alter what this change does.
fn digest(predicted: &Forecast, old: &Element, diff: &str, conflicts: &[String]) -> String {
    let lines = Vec::from_iter(diff.lines().filter(|it| it.starts_with(['+', '-'])));
    // A mask does not show whether another user has changed the value again.
    let is_blind = lines.iter().any(|it| it.contains(CHANGED_MASK)) || !conflicts.is_empty();
    let version = is_blind.then(|| config_version(&Cib::new(old.clone())));
    let identity = (lines, version, &predicted.objects, &predicted.own_effects);
    crate::xml::digest::bytes(format!("{identity:?}").as_bytes())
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
/// Fails if the change is invalid, if the node has no quorum, or if the user may not read enough of
/// the CIB to compute its effect.
pub fn plan(
    access: &mut dyn Access,
    change: &ChangeRequest,
    terms: &Terms,
) -> Result<Plan, Failure> {
    let old = access.deciding()?;
    if !change.can_restore_quorum() {
        require_quorum(access)?;
    }
    let evaluated = change.evaluate(access, old, terms.consent.is_forced)?;
    let mut plan = Plan::new(access, change, &evaluated)?;
    (plan.objections, plan.trial) = review(access, change, &evaluated, terms, Stage::Preview);
    let rails = plan.forecast.rails.iter().map(ToString::to_string);
    let risks = rails.chain(plan.trial.risks.iter().cloned());
    (plan.objections).extend(risks.map(|it| Objection::new(ObjectionKind::Risk, it)));
    let faults = plan.trial.risks.iter();
    (plan.guard_rails).extend(faults.map(|it| GuardRail::new("validation", it)));
    if !(plan.forecast.rails.iter()).any(|it| matches!(it, ChangeWarning::Cycle(_))) {
        let cycles = (plan.objections.iter()).filter(|it| it.kind == ObjectionKind::Cycle);
        (plan.guard_rails).extend(cycles.map(|it| GuardRail::new("cycle", &it.text)));
    }
    plan.notes.extend(plan.trial.unchecked.clone());
    Ok(plan)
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
    forecast_between(old, steps, [quorum; 2])
}

fn forecast_between(
    old: &Element,
    steps: &[Element],
    [before, after]: [Option<bool>; 2],
) -> Result<Forecast, Failure> {
    let input = Input {
        quorum: before,
        ..clock::input_at(clock::wall_s())
    };
    forecast::forecast_with_quorum(old, steps, &input, after)
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, error.to_string()))
}
