//! Commits a change if it still does what its preview showed. It is evaluated against the current CIB, and written on the
//! condition that the configuration is still the same.

use crate::{
    access::{Access, require_quorum},
    cib::{Cib, edit::conditional_patch, patch},
    clock,
    failure::Failure,
    ops::secrets,
    terms::CrmExit,
    xml::Element,
};

use super::{
    dry_run::EvaluatedChange,
    fencing::fencing_warning,
    objections::{Objection, Refusal, Stage, Terms, review},
    plan::{Mark, Plan, config_version},
    request::ChangeRequest,
    reversal::undo_comment,
    unconfirmed::release_undone,
};

/// Maximum number of attempts of a write that races with other changes.
const MAX_ATTEMPTS: usize = 100;

/// Options for a commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommitOptions {
    /// Identifies the previewed plan. If `None`, the change is committed regardless of its effect.
    pub shown: Option<Mark>,
    /// Whether any change of the configuration since the preview rejects the commit.
    pub requires_version: bool,
    /// What the user accepts, and the secrets to store.
    pub terms: Terms,
    /// Whether to stop before the write.
    pub is_dry_run: bool,
    /// Comment for the configuration history.
    pub comment: Option<String>,
    /// Seconds after which the change is rolled back unless confirmed.
    pub confirm_within_s: Option<u64>,
}

/// Result of a commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitOutcome {
    /// Whether anything was changed.
    pub changed: bool,
    /// Notes for the user.
    pub notes: Vec<String>,
    /// The objections that did not prevent it.
    pub accepted: Vec<Objection>,
}

/// Reason why a change was not committed.
#[derive(Debug, Clone)]
pub enum CommitRejection {
    /// The change is invalid, not permitted, or based on another configuration.
    Failed(Failure),
    /// The change needs a consent that the user has not given.
    Refused(Refusal),
    /// The change would now have a different effect from the previewed one. Holds the new plan.
    Otherwise(Box<Plan>),
}

impl From<Refusal> for CommitRejection {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Failure> for CommitRejection {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Commits a change with the given options.
///
/// # Errors
/// Returns the reason why nothing was changed.
pub fn commit(
    access: &mut dyn Access,
    change: &ChangeRequest,
    options: &CommitOptions,
) -> Result<CommitOutcome, CommitRejection> {
    match change {
        ChangeRequest::Undo { number } => {
            access.comment_on(&undo_comment(*number, options.comment.as_deref()))
        }
        _ => access.comment_on(options.comment.as_deref().unwrap_or_default()),
    }
    for _ in 0..MAX_ATTEMPTS {
        let old = match &options.shown {
            Some(_) => access.deciding()?,
            None => access.cib()?,
        };
        if let Some(preview) = options.shown.as_ref().filter(|_| options.requires_version) {
            ensure_preview_current(&preview.version, &old)?;
        }
        if change.is_daemon_action() {
            return perform_action(access, change, options, old);
        }
        // With that policy, the daemon stores attributes without quorum.
        if !clock::effective_options(&old).ignores_quorum() {
            require_quorum(access)?;
        }
        let evaluated = change.evaluate(access, old, options.terms.consent.is_forced)?;
        let accepted = check(access, change, &evaluated, options)?;
        let (old, new) = (evaluated.old.root(), evaluated.final_cib());
        let changed = !patch::diff(old, new).changes.is_empty();
        if !changed {
            require_quorum(access)?;
        }
        let mut notes = evaluated.notes.clone();
        if options.is_dry_run || write(access, (old, new), options, changed, &mut notes)? {
            if let ChangeRequest::Undo { number } = change
                && !options.is_dry_run
            {
                release_undone(access, *number);
            }
            let warning = access.live().then(|| fencing_warning(old, new));
            notes.extend(warning.flatten().map(str::to_owned));
            return Ok(CommitOutcome {
                changed,
                notes,
                accepted,
            });
        }
    }
    Err(outdated_error("the configuration kept changing during the commit").into())
}

/// Returns the objections to a change, if the user has accepted them all.
fn check(
    access: &mut dyn Access,
    change: &ChangeRequest,
    evaluated: &EvaluatedChange,
    options: &CommitOptions,
) -> Result<Vec<Objection>, CommitRejection> {
    let stage = match &options.shown {
        Some(preview) => {
            ensure_same_plan(access, change, evaluated, preview).map(|()| Stage::AfterPreview)?
        }
        None => Stage::Direct,
    };
    let (objections, _) = review(access, change, evaluated, &options.terms, stage);
    options.terms.consent.check(&objections)?;
    Ok(objections)
}

/// Writes the change and stores its secrets: new ones first, so that no start misses one, and those in
/// use afterwards, so that a rejected write changes nothing. Returns false if another change came first.
fn write(
    access: &mut dyn Access,
    (old, new): (&Element, &Element),
    options: &CommitOptions,
    is_changed: bool,
    notes: &mut Vec<String>,
) -> Result<bool, Failure> {
    let (all, is_forced) = (
        options.terms.secrets.iter(),
        options.terms.consent.is_forced,
    );
    let (used, unused): (Vec<_>, Vec<_>) = all.partition(|it| secrets::is_in_use(old, it));
    // A rollback restores only the configuration.
    if let Some(secret) = used.first().filter(|_| options.confirm_within_s.is_some()) {
        let text = format!(
            "nothing was changed: --confirm-within could not restore the current secret {}.{}",
            secret.rsc, secret.param
        );
        return Err(Failure::usage(text).with_hint(
            "apply and confirm the file with the current secret first, then apply it with the new \
             one and without --confirm-within",
        ));
    }
    for secret in unused {
        notes.extend(secrets::distribute(access, secret, is_forced)?);
    }
    if is_changed && !write_if_unchanged(access, old, new, options.confirm_within_s)? {
        return Ok(false);
    }
    for secret in used {
        notes.extend(secrets::distribute(access, secret, is_forced)?);
        notes.extend(secrets::old_value_warning(access, &secret.rsc)?);
    }
    Ok(true)
}

fn ensure_same_plan(
    access: &mut dyn Access,
    change: &ChangeRequest,
    evaluated: &EvaluatedChange,
    preview: &Mark,
) -> Result<(), CommitRejection> {
    let plan = Plan::new(access, change, evaluated)?;
    if plan.mark.digest == preview.digest {
        return Ok(());
    }
    ensure_preview_current(&preview.version, &evaluated.old)?;
    Err(CommitRejection::Otherwise(Box::new(plan)))
}

/// Asks the daemon to perform an action, such as a restart or fencing. Unlike a configuration
/// write, the action is not atomic with the check against the preview: the status may change
/// between the check and the action.
fn perform_action(
    access: &mut dyn Access,
    change: &ChangeRequest,
    options: &CommitOptions,
    old: Cib,
) -> Result<CommitOutcome, CommitRejection> {
    if options.confirm_within_s.is_some() {
        let text = format!(
            "`{}` can't be rolled back automatically",
            change.command_line()
        );
        return Err(Failure::usage(text)
            .with_hint("omit the confirmation timeout")
            .into());
    }
    if options.shown.is_some() || !options.terms.consent.refuses.is_empty() {
        let evaluated = change.evaluate(access, old, options.terms.consent.is_forced)?;
        check(access, change, &evaluated, options)?;
    }
    Ok(perform_without_preview(access, change)?)
}

/// Performs an action on a resource or node directly, as the crm shell does. This also works for a
/// user whose ACLs hide the parts of the CIB that a preview needs.
///
/// # Errors
/// Fails if the action is rejected, or if the change is not an action on a resource or node.
pub fn perform_without_preview(
    access: &mut dyn Access,
    change: &ChangeRequest,
) -> Result<CommitOutcome, Failure> {
    let mut notes = Vec::new();
    match change {
        ChangeRequest::Batch(all) => {
            for change in all {
                notes.extend(perform_without_preview(access, change)?.notes);
            }
        }
        ChangeRequest::Resource { id, operation } => operation.apply(access, id, &mut notes)?,
        ChangeRequest::Node { name, operation } => operation.apply(access, name)?,
        ChangeRequest::RemoveService { name } => notes = super::remove_service(access, name)?,
        ChangeRequest::Text { .. }
        | ChangeRequest::AddService { .. }
        | ChangeRequest::Edit(_)
        | ChangeRequest::Delete { .. }
        | ChangeRequest::Based { .. }
        | ChangeRequest::Session(_)
        | ChangeRequest::Undo { .. }
        | ChangeRequest::Rollback { .. } => {
            let command = change.command_line();
            let text = format!("`{command}` is not an action on a resource or node");
            return Err(Failure::usage(text));
        }
    }
    Ok(CommitOutcome {
        changed: true,
        notes,
        accepted: Vec::new(),
    })
}

/// Changes the CIB `old` into `new`, with a rollback after `within_s` seconds if that is given. Returns false, and
/// writes nothing, if the configuration is no longer that of `old`.
pub(super) fn write_if_unchanged(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
    within_s: Option<u64>,
) -> Result<bool, Failure> {
    if !access.live() && within_s.is_none() {
        return access.apply_patch(old, new).map(|_| true);
    }
    let mut command = conditional_patch(old, new);
    "crm".clone_into(&mut command.origin.client);
    let written = match within_s {
        None => access.write(command).map(drop),
        Some(within_s) => access.try_out(command, within_s),
    };
    let version = config_version(&Cib::new(old.clone()));
    match written {
        Err(failure)
            if failure.exit == CrmExit::NO_SUCH && config_version(&access.cib()?) != version =>
        {
            Ok(false)
        }
        result => result.map(|()| true),
    }
}

/// Returns the error for a commit that was rejected as outdated.
pub fn outdated_error(why: &str) -> Failure {
    Failure::new(CrmExit::OLD, format!("nothing was changed: {why}"))
        .with_hint("review the change and commit it again")
}

/// Checks that the preview was made for the current configuration.
fn ensure_preview_current(previewed: &str, now: &Cib) -> Result<(), Failure> {
    let now = config_version(now);
    if previewed == now {
        return Ok(());
    }
    Err(outdated_error(&format!(
        "the change was prepared for configuration version {previewed}, but the current version is {now}"
    )))
}
