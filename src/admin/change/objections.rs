//! The one list of reasons against a change. Clients do not choose checks; they only give consent.

mod deletions;
mod harm;
mod protection;

use systole_host::process::secrets::Secret;

use super::{
    dry_run::EvaluatedChange,
    request::{ChangeRequest, NodeOperation, ResourceOperation},
    trial::{self, DeviceCheck, Trial},
};
use crate::{
    access::Access, cib::edit::configuration_of, clock, failure::Failure, ops::holds,
    terms::CrmExit, xml::Element,
};

/// Maximum number of objections that a refusal names.
const MAX_NAMED: usize = 20;

/// What speaks against a change, the gravest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectionKind {
    /// The cluster could not recover a service from the loss of a node.
    Unprotected,
    /// A setting would have no effect.
    Futile,
    /// It takes something from another change.
    Conflict,
    /// It deletes a running resource only by omitting it.
    Omission,
    /// A new resource would not work as intended.
    Misconfigured,
    /// Services could never start again.
    Cycle,
    /// It takes a running service down, or has a node fenced, without asking for that.
    Outage,
    /// It is probably a mistake.
    Doubt,
    /// Its plan has a warning.
    Risk,
    /// It deletes an object.
    Deletion,
    /// It lifts a hold, or drops agent state.
    LiftedHold,
}

impl ObjectionKind {
    /// Those that a user accepts by confirming the plan. Graver ones need force.
    pub const REVIEWABLE: &[Self] = &[
        Self::Conflict,
        Self::Omission,
        Self::Misconfigured,
        Self::Cycle,
        Self::Outage,
    ];

    fn needs_consent(self) -> bool {
        self <= Self::Outage
    }

    /// Whether a user can be asked to accept it.
    pub fn is_confirmable(self) -> bool {
        self >= Self::Conflict
    }
}

/// A reason against a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objection {
    /// Its kind.
    pub kind: ObjectionKind,
    /// What the change would do.
    pub text: String,
    /// What the user can do instead, with any client.
    pub remedy: Option<&'static str>,
}

impl Objection {
    /// Creates one without a remedy.
    pub fn new(kind: ObjectionKind, text: String) -> Self {
        let remedy = None;
        Self { kind, text, remedy }
    }
}

/// The objections that a user accepts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consent {
    /// Accepts all that are not refused, and the errors of the validation too.
    pub is_forced: bool,
    /// The accepted ones among those that need consent.
    pub accepts: &'static [ObjectionKind],
    /// The refused ones among those that need none.
    pub refuses: &'static [ObjectionKind],
}

impl Consent {
    /// That of a user who has confirmed the plan.
    pub const REVIEWED: Self = Self {
        is_forced: false,
        accepts: ObjectionKind::REVIEWABLE,
        refuses: &[],
    };

    fn covers(&self, kind: ObjectionKind) -> bool {
        !self.refuses.contains(&kind)
            && (!kind.needs_consent() || self.is_forced || self.accepts.contains(&kind))
    }

    /// Fails with the objections that it does not cover.
    pub fn check(&self, objections: &[Objection]) -> Result<(), Refusal> {
        let open = objections.iter().filter(|it| !self.covers(it.kind));
        let mut open = Vec::from_iter(open.cloned());
        open.sort_by_key(|it| it.kind);
        match open.is_empty() {
            true => Ok(()),
            false => Err(Refusal(open)),
        }
    }
}

/// The objections that keep a change from being committed, the gravest first. There is at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal(Vec<Objection>);

impl Refusal {
    /// Returns them all.
    pub fn objections(&self) -> &[Objection] {
        &self.0
    }

    /// Returns the kind of the gravest.
    pub fn kind(&self) -> ObjectionKind {
        self.0[0].kind
    }

    /// Lists them in one sentence.
    pub fn text(&self) -> String {
        let (named, others) = self.0.split_at(self.0.len().min(MAX_NAMED));
        let mut text = Vec::from_iter(named.iter().map(|it| it.text.as_str())).join("; ");
        text.extend((!others.is_empty()).then(|| format!("; and {} more", others.len())));
        text
    }

    /// Returns the error. `hint` says how this client gives consent, unless there is a better remedy.
    pub fn to_failure(&self, hint: &str) -> Failure {
        let exit = match self.kind() {
            ObjectionKind::Futile => CrmExit::CONFIG,
            _ => CrmExit::UNSAFE,
        };
        Failure::new(exit, format!("nothing was changed: {}", self.text()))
            .with_hint(self.0[0].remedy.unwrap_or(hint))
    }
}

/// What the review of a change needs from its client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Terms {
    /// What the user accepts.
    pub consent: Consent,
    /// The secrets that are stored with the change.
    pub secrets: Vec<Secret>,
    /// Whether a preview has the nodes log in to changed fence devices.
    pub contacts_devices: bool,
}

impl From<Consent> for Terms {
    fn from(consent: Consent) -> Self {
        Self {
            consent,
            ..Self::default()
        }
    }
}

/// When a change is reviewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// For its plan.
    Preview,
    /// For its commit after a preview, which has asked the nodes and simulated it.
    AfterPreview,
    /// For its commit without a preview.
    Direct,
}

/// Returns the objections to a change, and what the nodes have found. It skips the simulations whose
/// result the consent covers.
pub(super) fn review(
    access: &mut dyn Access,
    change: &ChangeRequest,
    evaluated: &EvaluatedChange,
    terms: &Terms,
    stage: Stage,
) -> (Vec<Objection>, Trial) {
    use ObjectionKind as Kind;
    let (old, new) = (evaluated.old.root(), evaluated.final_cib());
    let (consent, is_edit) = (terms.consent, change.edits_configuration());
    let all = |kind, texts: Vec<String>| texts.into_iter().map(move |it| Objection::new(kind, it));
    let mut found = Vec::from_iter(all(Kind::Conflict, evaluated.conflicts.clone()));
    found.extend(all(Kind::Deletion, deletions::describe(old, new)));
    if is_edit && (stage == Stage::Preview || !consent.covers(Kind::LiftedHold)) {
        let (old, new) = (configuration_of(old), configuration_of(new));
        let lifted = holds::describe_lifted(&old, &new, clock::wall_s());
        found.extend(all(Kind::LiftedHold, lifted));
    }
    if !access.live() {
        return (found, Trial::default());
    }
    if is_edit && !consent.is_forced {
        found.extend(deletions::omission(old, new, |id| change.omits(id)));
        found.extend(deletions::lost_secrets(old, new, &terms.secrets, |id| {
            change.omits(id)
        }));
        found.extend(protection::two_voters(access, old, new));
        found.extend(protection::end_of_recovery(old, new));
        found.extend(harm::futile_grace(old, new));
    }
    // A new service has had a stricter trial.
    let is_untried = is_edit && !matches!(change, ChangeRequest::AddService { .. });
    let trial = match stage {
        Stage::AfterPreview => return (found, Trial::default()),
        Stage::Direct if !is_untried => Trial::default(),
        Stage::Preview if terms.contacts_devices => {
            trial::try_with_secrets(access, old, new, &terms.secrets, DeviceCheck::Contact)
        }
        _ => trial::try_with_secrets(access, old, new, &terms.secrets, DeviceCheck::Parameters),
    };
    if is_edit && !consent.is_forced {
        let needs_outages = !consent.covers(Kind::Outage);
        found.extend(harm::find(old, new, &trial.faults, needs_outages));
    }
    if stage == Stage::Direct && is_untried {
        found.extend(all(Kind::Doubt, trial::probable_mistakes(&trial, old, new)));
    }
    found.extend(relocation(change, old, new, stage));
    (found, trial)
}

/// A standby asks for the stops that it causes. A move or a ban does not.
fn relocation(
    change: &ChangeRequest,
    old: &Element,
    new: &Element,
    stage: Stage,
) -> Vec<Objection> {
    let kind = match change {
        ChangeRequest::Resource {
            operation: ResourceOperation::Move { .. } | ResourceOperation::Ban { .. },
            ..
        } => ObjectionKind::Outage,
        ChangeRequest::Node {
            operation: NodeOperation::Standby { .. },
            ..
        } if stage == Stage::Direct && trial::is_small(old) => ObjectionKind::Doubt,
        _ => return Vec::new(),
    };
    let risks = trial::relocation_risks(old, new).unwrap_or_default();
    Vec::from_iter(risks.into_iter().map(|it| Objection::new(kind, it)))
}
