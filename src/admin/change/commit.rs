//! Commits a change if it still does what its preview showed. It is evaluated against the current CIB, and written on the
//! condition that the configuration is still the same.

use crate::{
    access::{Access, require_quorum},
    cib::{Cib, edit::conditional_patch, patch},
    clock,
    failure::Failure,
    rpc::{AdminRequest, AdminResponse},
    terms::CrmExit,
    xml::Element,
};

use super::{
    dry_run::EvaluatedChange,
    fencing::missing_fence_device_warning,
    plan::{Mark, Plan, config_version},
    request::ChangeRequest,
    reversal::undo_comment,
};

/// Maximum number of attempts of a write that races with other changes.
pub const MAX_ATTEMPTS: usize = 100;

/// Options for a commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommitOptions {
    /// Identifies the previewed plan. If `None`, the change is committed regardless of its effect.
    pub shown: Option<Mark>,
    /// Whether any change of the configuration since the preview rejects the commit.
    pub requires_version: bool,
    /// Whether to take values from other changes without a preview that has named them.
    pub force: bool,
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
}

/// Reason why a change was not committed.
#[derive(Debug)]
pub enum CommitRejection {
    /// The change is invalid, not permitted, or based on another configuration.
    Failed(Failure),
    /// The change would now have a different effect from the previewed one. Holds the new plan.
    Otherwise(Box<Plan>),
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
    commit_with_check(access, change, options, |_, _, _| Ok(Vec::new()))
}

/// Like [`commit`], but first passes the old and the new CIB of a configuration write to `check`,
/// which rejects the change or returns further notes.
///
/// # Errors
/// Returns the reason why nothing was changed.
pub fn commit_with_check(
    access: &mut dyn Access,
    change: &ChangeRequest,
    options: &CommitOptions,
    mut check: impl FnMut(&mut dyn Access, &Element, &Element) -> Result<Vec<String>, Failure>,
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
        let mut evaluated = change.evaluate(access, old)?;
        let notes = check(access, evaluated.old.root(), evaluated.final_cib())?;
        evaluated.notes.extend(notes);
        match &options.shown {
            Some(preview) => ensure_same_plan(access, change, &evaluated, preview)?,
            None if options.force || evaluated.conflicts.is_empty() => {}
            None => {
                let hint =
                    "review the plan and send its version and digest, or send \"force\": true";
                return Err(conflict_error(&evaluated.conflicts).with_hint(hint).into());
            }
        }
        let (old, new) = (evaluated.old.root(), evaluated.final_cib());
        let changed = !patch::diff(old, new).changes.is_empty();
        if !changed {
            require_quorum(access)?;
        }
        let fencing_warning = missing_fence_device_warning(old, new).map(str::to_owned);
        if !changed || write_if_unchanged(access, old, new, options.confirm_within_s)? {
            if let ChangeRequest::Undo { number } = change {
                release_undone(access, *number);
            }
            let notes = evaluated.notes.into_iter().chain(evaluated.conflicts);
            let notes = notes.chain(fencing_warning).collect();
            return Ok(CommitOutcome { changed, notes });
        }
    }
    Err(outdated_error("the configuration kept changing during the commit").into())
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
    if let Some(preview) = &options.shown {
        let evaluated = change.evaluate(access, old)?;
        ensure_same_plan(access, change, &evaluated, preview)?;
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
    })
}

/// Changes the CIB `old` into `new`, with a rollback after `within_s` seconds if that is given. Returns false, and
/// writes nothing, if the configuration is no longer that of `old`.
///
/// # Errors
/// Fails if the write is rejected.
pub fn write_if_unchanged(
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

/// Returns the error for a change that would take values from other changes.
pub fn conflict_error(conflicts: &[String]) -> Failure {
    Failure::new(
        CrmExit::UNSAFE,
        format!("nothing was changed: {}", conflicts.join(". ")),
    )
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

/// Ends the wait for the confirmation of a change that has been undone.
pub fn release_undone(access: &mut dyn Access, number: u64) {
    let status = crate::ops::cluster::cluster_status(access);
    if status.is_ok_and(|it| it.trial.is_some_and(|it| it.number == number)) {
        // If this fails, the timer finds nothing to undo.
        let _ = resolve_unconfirmed_change(access, Some(number), true, "");
    }
}

/// Confirms or rolls back the unconfirmed change with this number, or else the caller's own. Returns the later values
/// that a rollback has kept.
///
/// # Errors
/// Fails if no such change is awaiting confirmation. Fails with `CrmExit::UNSAFE` if it is another user's and is not
/// named, or if later changes depend on one that is to be rolled back.
pub fn resolve_unconfirmed_change(
    access: &mut dyn Access,
    number: Option<u64>,
    keep: bool,
    comment: &str,
) -> Result<Vec<String>, Failure> {
    let comment = comment.to_owned();
    Ok(
        match access.ask(AdminRequest::EndTrial {
            keep,
            comment,
            number,
        })? {
            AdminResponse::Text(notes) => notes.lines().map(str::to_owned).collect(),
            _ => Vec::new(),
        },
    )
}
