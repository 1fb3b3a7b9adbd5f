//! Commits a change only if it still has the previewed effect. If the configuration has changed,
//! the commit is rejected. If only the status has changed, the forecast is recomputed and must
//! match.

use crate::{
    access::Access,
    analysis::forecast::Forecast,
    cib::{Cib, Command, Op, Target, patch},
    failure::Failure,
    rpc::AdminRequest,
    terms::CrmExit,
    xml::Element,
};

use super::{
    fencing::missing_fence_device_warning,
    plan::{Mark, Plan, config_version, forecast_change, forecast_steps, query_quorum},
    request::ChangeRequest,
};

/// Maximum number of write attempts. A write is retried if it races with a status update that does
/// not affect the forecast.
const MAX_ATTEMPTS: usize = 30;

/// Options for a commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommitOptions {
    /// Identifies the previewed plan. If `None`, the change is committed regardless of its effect.
    pub shown: Option<Mark>,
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
    check: impl FnOnce(&mut dyn Access, &Element, &Element) -> Result<Vec<String>, Failure>,
) -> Result<CommitOutcome, CommitRejection> {
    access.comment_on(options.comment.as_deref().unwrap_or_default());
    let old = match &options.shown {
        Some(_) => access.deciding()?,
        None => access.cib()?,
    };
    if let Some(preview) = &options.shown {
        ensure_preview_current(&preview.version, &old)?;
    }
    if change.is_daemon_action() {
        return perform_action(access, change, options, old);
    }
    let mut evaluated = change.evaluate(access, old)?;
    let notes = check(access, evaluated.old.root(), evaluated.final_cib())?;
    evaluated.notes.extend(notes);
    let (old, new) = (evaluated.old.root(), evaluated.final_cib());
    if patch::diff(old, new).without_versions().changes.is_empty() {
        return Ok(CommitOutcome {
            changed: false,
            notes: evaluated.notes,
        });
    }
    let fencing_warning = missing_fence_device_warning(old, new).map(str::to_owned);
    if let Some(preview) = &options.shown {
        let quorum = query_quorum(access)?;
        let within_s = options.confirm_within_s;
        let attempt =
            write_if_preview_matches(access, old, new, quorum, &preview.digest, within_s)?;
        if let WriteAttempt::Otherwise(predicted) = attempt {
            let plan = Plan::new(change, evaluated, &predicted);
            return Err(CommitRejection::Otherwise(Box::new(plan)));
        }
    } else {
        write_without_preview(access, old, new, options.confirm_within_s)?;
    }
    Ok(CommitOutcome {
        changed: true,
        notes: evaluated.notes.into_iter().chain(fencing_warning).collect(),
    })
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
        let predicted = forecast_change(access, &evaluated)?;
        if predicted.digest() != preview.digest {
            let plan = Plan::new(change, evaluated, &predicted);
            return Err(CommitRejection::Otherwise(Box::new(plan)));
        }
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

/// Result of an attempt to write a previewed change.
#[derive(Debug)]
pub enum WriteAttempt {
    /// The change was written.
    Written,
    /// The change was not written, because its effect differs from the preview. Holds the new
    /// forecast.
    Otherwise(Box<Forecast>),
}

/// Writes the new configuration if its forecast still matches the previewed `digest`.
///
/// # Errors
/// Fails if the configuration has changed in the meantime, or if the write is rejected.
pub fn write_if_preview_matches(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
    quorum: Option<bool>,
    digest: &str,
    within_s: Option<u64>,
) -> Result<WriteAttempt, Failure> {
    let base_version = config_version(&Cib::new(old.clone()));
    for _ in 0..MAX_ATTEMPTS {
        let now = access.cib()?;
        ensure_preview_current(&base_version, &now)?;
        let (old, new) = rebase_on_latest(&now, new);
        let recomputed = forecast_steps(&old, std::slice::from_ref(&new), quorum)?;
        if recomputed.digest() != digest {
            return Ok(WriteAttempt::Otherwise(Box::new(recomputed)));
        }
        match write(access, versioned_patch(&old, &new), within_s) {
            Ok(()) => return Ok(WriteAttempt::Written),
            // A status update raced with the write; retry.
            Err(_) if access.cib()?.version() != now.version() => {}
            Err(failure) => return Err(failure),
        }
    }
    Err(outdated_error(
        "the cluster status kept changing during the commit",
    ))
}

/// Writes the change without a preview. As scripts expect, the write succeeds even if unrelated
/// parts of the CIB have changed in the meantime.
pub fn write_without_preview(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
    within_s: Option<u64>,
) -> Result<bool, Failure> {
    if within_s.is_none() {
        return access.apply_patch(old, new);
    }
    let patch = patch::diff(old, new).without_versions();
    let command = Command::new(Op::Patch, Target::Whole, Some(patch.to_element()));
    write(access, command, within_s)?;
    Ok(true)
}

fn write(
    access: &mut dyn Access,
    mut command: Command,
    within_s: Option<u64>,
) -> Result<(), Failure> {
    "crm".clone_into(&mut command.origin.client);
    match within_s {
        None => access.write(command).map(drop),
        Some(within_s) => access.try_out(command, within_s),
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

/// Returns the latest CIB, and a copy of it with the new configuration.
fn rebase_on_latest(now: &Cib, new: &Element) -> (Element, Element) {
    let old = now.root().clone();
    let mut changed = old.clone();
    if let Some(configuration) = new.child("configuration") {
        *changed.child_or_new("configuration") = configuration.clone();
    }
    (old, changed)
}

/// Builds a patch that applies only to the version of `old`.
fn versioned_patch(old: &Element, new: &Element) -> Command {
    let mut patch = patch::diff(old, new);
    if let Some(target) = &mut patch.target {
        target.epoch += 1;
        target.num_updates = 0;
    }
    Command::new(Op::Patch, Target::Whole, Some(patch.to_element()))
}

/// Confirms or rolls back the unconfirmed change.
///
/// # Errors
/// Fails if no change is awaiting confirmation.
pub fn resolve_unconfirmed_change(
    access: &mut dyn Access,
    keep: bool,
    comment: &str,
) -> Result<(), Failure> {
    let comment = comment.to_owned();
    access
        .ask(AdminRequest::EndTrial { keep, comment })
        .map(drop)
}
