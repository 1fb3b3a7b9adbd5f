//! Commits a change after a preview. The coordinator's policy engine computes the effect of the
//! change from the live status. The shell shows that effect, prompts an interactive user, and
//! writes the change only if the effect is still the same.

mod preview;

use super::secret;
use crate::{
    access::require_quorum,
    analysis::{
        forecast,
        requested_state::{RequestedState, changed_primitives},
        two_nodes,
        validate::{self, ValidationFinding},
    },
    args::CommitArgs,
    change::{
        self, MAX_ATTEMPTS, conflict_error, harm, missing_fence_device_warning, outdated_error,
        rebase,
        risks::{self, DeviceCheck, Trial},
        write_if_unchanged,
    },
    cib::{edit::ConfigEdit, patch, upgrade},
    clock,
    failure::Failure,
    language::Document,
    ops::{cluster::cluster_status, configuration::ConfigSession, deletions},
    rpc::UnconfirmedChangeInfo,
    shell::Shell,
    terms::{CrmExit, DateTime, span},
    xml::Element,
};
use preview::Preview;

const FORCE_HINT: &str = "if that is intended, run crm with --force";

/// Commits the session's pending changes.
pub(crate) fn commit(shell: &mut Shell, options: &CommitArgs, force: bool) -> Result<(), Failure> {
    commit_session(shell, options, force, false)
}

/// With `may_ask`, a probable mistake needs confirmation at a terminal even without a preview.
fn commit_session(
    shell: &mut Shell,
    options: &CommitArgs,
    force: bool,
    may_ask: bool,
) -> Result<(), Failure> {
    let session = shell.session()?;
    let (old, new) = (session.base.root().clone(), session.changed());
    let is_import = session.has_import;
    // Convert legacy syntax, so that `ms` creates a promotable clone in the current schema.
    let new = upgrade::convert_obsolete_syntax(&new).unwrap_or(new);
    let (old, new) = match shell.deferred && shell.access.live() {
        true => merge_into_current(shell, &old, &new, options, force)?,
        false => (old, new),
    };
    let result = reject_stale_copy(shell, &old, &new, options)
        .and_then(|()| secret::refuse_irreversible(shell, &old, options))
        .and_then(|()| {
            report_findings(shell, validate::validate_load(&old, &new, is_import), force)
        })
        .and_then(|()| protect_omitted(shell, &old, &new, options, force))
        .and_then(|()| match needs_preview(shell, options) {
            true => Ok(()),
            false => report_mistakes(shell, &old, &new, may_ask, force),
        })
        .and_then(|()| preview_and_write(shell, &old, &new, options, force));
    match result {
        Ok(written) => {
            if written
                && shell.access.live()
                && let Some(why) = missing_fence_device_warning(&old, &new)
            {
                shell.warn(why);
            }
            if written || !shell.deferred {
                shell.session = None;
            }
            shell.settle(written)?;
            shell.require_state(&changed_primitives(&old, &new), RequestedState::NotFailed)
        }
        Err(failure) => {
            if !shell.deferred {
                shell.session = None;
            }
            Err(failure)
        }
    }
}

/// Fails on a node without quorum. A plain write is left to the daemon, which stores attributes there if
/// `no-quorum-policy` is `ignore`.
fn reject_stale_copy(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let is_plain_write = !needs_preview(shell, options)
        && shell.secrets.is_empty()
        && old.descend(&["configuration", "resources"])
            == new.descend(&["configuration", "resources"])
        && !patch::diff(old, new).changes.is_empty();
    match is_plain_write {
        true => Ok(()),
        false => require_quorum(&mut *shell.access),
    }
}

/// Returns the current CIB, and that CIB with the change from `old` to `new`.
fn merge_into_current(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    options: &CommitArgs,
    force: bool,
) -> Result<(Element, Element), Failure> {
    let current = shell.cib()?.into_root();
    let (merged, conflicts) = rebase(&ConfigEdit::between(old, new), &current);
    let hint = "to overwrite the other change, run crm with --force; crm configure refresh discards a session's changes";
    accept_conflicts(shell, &conflicts, options, force).map_err(|it| it.with_hint(hint))?;
    Ok((current, merged))
}

/// Names what a change takes from other changes, and fails unless the user confirms or forces that.
pub(super) fn accept_conflicts(
    shell: &mut Shell,
    conflicts: &[String],
    options: &CommitArgs,
    force: bool,
) -> Result<(), Failure> {
    let is_accepted = conflicts.is_empty() || force || shell.force || options.dry_run;
    if !is_accepted && !should_prompt(shell, options) {
        return Err(conflict_error(conflicts));
    }
    conflicts.iter().for_each(|it| shell.warn(it));
    match is_accepted || shell.confirm("Continue?")? {
        true => Ok(()),
        false => Err(Failure::new(CrmExit::ERROR, "nothing was changed")),
    }
}

/// Refuses to delete running resources that a file, an erase or a rollback omits, unless the user forces that, or is
/// going to confirm the plan.
fn protect_omitted(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    options: &CommitArgs,
    force: bool,
) -> Result<(), Failure> {
    // `--safe` rejects the deletion together with the plan's other risks.
    let is_reviewed = options.safe || should_prompt(shell, options);
    if force || shell.force || !shell.access.live() || is_reviewed {
        return Ok(());
    }
    let session = shell.session()?;
    let (omitted, option) = (&session.omitted, session.consent_option);
    match deletions::refuse_omitted(old, new, |id| omitted.contains(id)) {
        Err(failure) if options.dry_run => shell.warn(&format!("{failure}; this needs {option}")),
        Err(failure) => {
            return Err(failure.with_hint(format!(
                "nothing was changed; if you loaded a file, check that it is complete. Then stop \
                 these resources first, or use {option}"
            )));
        }
        Ok(()) => {}
    }
    Ok(())
}

/// Ends a command that edits the configuration and has commit options, such as `load`. If the
/// change is committed without a preview, returns the changed objects, such as `+vip`.
///
/// In a session, the edit normally stays pending. A later commit would not know the options,
/// though, so any option but `--yes` makes the command commit at once. After a dry run or a
/// rejected commit, the pending configuration is `before` again.
pub(super) fn finish_edit(
    shell: &mut Shell,
    before: Document,
    options: &CommitArgs,
) -> Result<Option<Vec<String>>, Failure> {
    let has_options = options.ask
        || options.dry_run
        || options.safe
        || options.json
        || options.confirm_within.is_some()
        || !shell.secrets.is_empty();
    if shell.deferred && !has_options {
        return Ok(None);
    }
    let mut changes = None;
    if !needs_preview(shell, options) {
        let session = shell.session()?;
        let new = session.changed();
        let new = upgrade::convert_obsolete_syntax(&new).unwrap_or(new);
        let mut names = forecast::describe_changes(session.base.root(), &new);
        names.extend(
            secret::pending_names(shell)
                .iter()
                .map(|it| format!("~{it}")),
        );
        changes = Some(names);
    }
    let result = commit(shell, options, false);
    if (options.dry_run || result.is_err())
        && let Some(session) = &mut shell.session
    {
        session.document = before;
    }
    result.map(|()| changes)
}

/// Joins the names of changed objects, shortening a long list.
pub(super) fn format_changes(changes: &[String]) -> String {
    const MAX_LISTED: usize = 20;
    match changes.split_at_checked(MAX_LISTED) {
        Some((listed, rest)) if !rest.is_empty() => format!("{} and more", listed.join(" ")),
        _ => changes.join(" "),
    }
}

/// Prints warnings and fails on errors, unless forced.
pub(super) fn report_findings(
    shell: &mut Shell,
    findings: Vec<ValidationFinding>,
    force: bool,
) -> Result<(), Failure> {
    let mut first: Option<Failure> = None;
    for finding in findings {
        match finding.wrong {
            Some(exit) if !(force || shell.force) => {
                let failure = Failure {
                    exit,
                    message: finding.text,
                    help: finding.cure,
                    source: None,
                };
                match &first {
                    None => first = Some(failure),
                    Some(_) => failure.print(&mut shell.errors, shell.colour),
                }
            }
            _ => shell.warn(&finding.text),
        }
    }
    first.map_or(Ok(()), Err)
}

/// Warns of probable mistakes, and refuses those that take a service down. With `may_ask`, a user at
/// a terminal has to confirm them instead.
pub(super) fn report_mistakes(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    may_ask: bool,
    force: bool,
) -> Result<(), Failure> {
    if !shell.access.live() {
        return Ok(());
    }
    let trial = secret::try_with_pending(shell, old, new, DeviceCheck::Parameters)?;
    let mut mistakes = risks::probable_mistakes(&trial, old, new);
    let asks = may_ask && shell.person && !shell.force;
    match refuse_harm(shell, old, new, &trial, force) {
        Err(harm) if asks && harm.message.starts_with(harm::REFUSAL) => {
            mistakes.push(harm.message.replace(harm::REFUSAL, "the change"))
        }
        result => result?,
    }
    mistakes.iter().for_each(|it| shell.warn(it));
    if !mistakes.is_empty() && asks {
        require_confirmation(shell)?;
    }
    Ok(())
}

fn refuse_harm(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    trial: &Trial,
    force: bool,
) -> Result<(), Failure> {
    if force || shell.force || !shell.access.live() {
        return Ok(());
    }
    two_nodes::refuse_first_service(&mut *shell.access, old, new)?;
    harm::refuse_harm(old, new, &trial.faults).map_err(|it| it.with_hint(FORCE_HINT))
}

/// How a standby, move or ban is treated that leaves a service down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relocation {
    /// A standby asks for the stop, so it only draws a warning.
    Standby,
    /// A move or ban is refused unless it is forced or confirmed.
    Move,
}

/// Refuses, asks or warns if a relocation would leave a service down. `is_safe` always refuses.
pub(super) fn check_relocation(
    shell: &mut Shell,
    relocation: Relocation,
    is_safe: bool,
    change: impl FnOnce(&mut dyn crate::access::Access) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let found = match risks::relocation_risks(&mut *shell.access, is_safe, change) {
        // The command reports its own errors, and works for a user who cannot read the whole CIB.
        Err(_) if !is_safe => Vec::new(),
        found => found?,
    };
    found.iter().for_each(|it| shell.warn(it));
    let refusal = Failure::new(
        CrmExit::UNSAFE,
        "nothing was changed, because a service would be down",
    );
    match found.is_empty() {
        false if is_safe => Err(refusal),
        false if shell.force => Ok(()),
        false if shell.person => require_confirmation(shell),
        false if relocation == Relocation::Move => Err(refusal.with_hint(FORCE_HINT)),
        _ => Ok(()),
    }
}

fn should_prompt(shell: &Shell, options: &CommitArgs) -> bool {
    options.ask || (shell.person && !options.yes && !shell.force && !options.dry_run)
}

fn needs_preview(shell: &Shell, options: &CommitArgs) -> bool {
    should_prompt(shell, options) || options.dry_run || options.safe || options.json
}

/// Previews, prompts and writes. Returns whether the change was written.
fn preview_and_write(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    options: &CommitArgs,
    force: bool,
) -> Result<bool, Failure> {
    let should_prompt = should_prompt(shell, options);
    let is_changed = !patch::diff(old, new).changes.is_empty() || !shell.secrets.is_empty();
    if !is_changed && !options.json {
        if needs_preview(shell, options) {
            shell.print_line("no changes to commit")?;
        }
        return Ok(false);
    }
    if !needs_preview(shell, options) {
        return write(shell, old, new, options, force, None);
    }
    match shell.access.deciding() {
        // A user whose ACLs hide part of the CIB gets no preview, but may still change the
        // permitted part.
        Err(error)
            if should_prompt && error.exit == CrmExit::INSUFFICIENT_PRIV && !options.safe =>
        {
            shell.show(&format!("The effect can't be previewed: {}", error.message))?;
            require_confirmation(shell)?;
            return write(shell, old, new, options, force, None);
        }
        result => drop(result?),
    }
    let preview = Preview::new(shell, old, new)?;
    let trial = secret::try_with_pending(shell, old, new, DeviceCheck::Contact)?;
    trial.unchecked.iter().for_each(|it| shell.warn(it));
    preview.print(shell, &trial, options)?;
    let risks = preview.risks(&trial);
    if options.safe && !risks.is_empty() {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!(
                "nothing was changed, because --safe rejects these risks: {}",
                risks.join("; ")
            ),
        )
        .with_hint("revise the change, or omit --safe if this is intended"));
    }
    if options.exit_code && is_changed {
        return Err(Failure::new(
            CrmExit::DIGEST,
            "the configuration would change",
        ));
    }
    if options.dry_run || !is_changed {
        return Ok(false);
    }
    match should_prompt {
        true => {
            if !force && shell.access.live() {
                two_nodes::refuse_first_service(&mut *shell.access, old, new)?;
            }
            require_confirmation(shell)?;
        }
        false => refuse_harm(shell, old, new, &trial, force)?,
    }
    write(shell, old, new, options, force, Some(preview.digest))
}

/// Writes the change. Changes that others have made meanwhile are kept. With the digest of a preview, the change must
/// still do what that showed. Returns whether the configuration has changed.
fn write(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    options: &CommitArgs,
    force: bool,
    mut reviewed: Option<String>,
) -> Result<bool, Failure> {
    let mut cibs = (old.clone(), new.clone());
    secret::store_pending_around(shell, old, |shell| {
        for attempt in 0..MAX_ATTEMPTS {
            if attempt > 0 || reviewed.is_some() {
                cibs = merge_into_current(shell, &cibs.0, &cibs.1, options, force)?;
            }
            let (old, new) = &cibs;
            if patch::diff(old, new).changes.is_empty() {
                return Ok(false);
            }
            if let Some(digest) = &mut reviewed {
                let preview = Preview::new(shell, old, new)?;
                if preview.digest != *digest {
                    if !should_prompt(shell, options) {
                        return Err(outdated_error("the effect no longer matches the preview"));
                    }
                    shell.print_line("The cluster has changed; the new plan is:")?;
                    preview.print(shell, &Trial::default(), options)?;
                    require_confirmation(shell)?;
                    *digest = preview.digest;
                    continue;
                }
            }
            if write_if_unchanged(&mut *shell.access, old, new, options.confirm_within)? {
                print_confirmation_deadline(shell, options)?;
                return Ok(true);
            }
        }
        Err(outdated_error(
            "the configuration kept changing during the commit",
        ))
    })
}

/// Prints the confirmation deadline, if there is one.
fn print_confirmation_deadline(shell: &mut Shell, options: &CommitArgs) -> Result<(), Failure> {
    let Some(within_s) = options.confirm_within.filter(|_| !options.json) else {
        return Ok(());
    };
    let end = i64::try_from(within_s).unwrap_or(i64::MAX);
    let end = DateTime::from_epoch(clock::wall_s().saturating_add(end));
    shell.print_line(&format!(
        "Confirmation is required within {}: run `crm configure confirm`, or the change is rolled \
         back at {end}.",
        span::readable(within_s * 1000)
    ))
}

fn require_confirmation(shell: &mut Shell) -> Result<(), Failure> {
    if shell.confirm("Apply this change?")? {
        Ok(())
    } else {
        Err(Failure::new(CrmExit::ERROR, "nothing was changed"))
    }
}

/// Confirms or rolls back the unconfirmed change. Another user's needs a confirmation or `--force`.
pub(crate) fn resolve_unconfirmed_change(shell: &mut Shell, keep: bool) -> Result<(), Failure> {
    let overridable = match shell.force || shell.person {
        true => cluster_status(&mut *shell.access)?
            .trial
            .map(|it| it.number),
        false => None,
    };
    let mut result = change::resolve_unconfirmed_change(&mut *shell.access, None, keep, "");
    if let Err(refusal) = &result
        && refusal.message.starts_with(UnconfirmedChangeInfo::FOREIGN)
    {
        let hint =
            "crm cib log shows what became of yours; if you mean this one, run crm with --force";
        let conflict = std::slice::from_ref(&refusal.message);
        accept_conflicts(shell, conflict, &CommitArgs::default(), false)
            .map_err(|it| it.with_hint(hint))?;
        result = change::resolve_unconfirmed_change(&mut *shell.access, overridable, keep, "");
    }
    match result {
        Err(failure) if failure.exit == CrmExit::UNSAFE => {
            let Some(number) = overridable.filter(|_| !keep) else {
                return Err(failure.with_hint("to take that back too, run crm with --force"));
            };
            super::undo::undo_change(shell, number, &CommitArgs::default())?;
        }
        result => result?.iter().for_each(|it| shell.warn(it)),
    }
    shell.reload_unless_changed();
    shell.print_line(if keep {
        "change confirmed"
    } else {
        "change rolled back"
    })
}

/// Applies a change to the session. Outside an interactive session it is committed immediately.
pub(crate) fn apply_change(
    shell: &mut Shell,
    edit: impl FnOnce(&mut ConfigSession) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let session = shell.session()?;
    edit(session)?;
    let mut notes = Vec::new();
    for redirect in session.document.take_redirected_constraints() {
        let exists = |id: &str| session.document.find(id).is_some();
        let effect = match redirect.to {
            Some(_) if !exists(&redirect.from) && !exists(&redirect.constraint) => continue,
            Some(to) if !exists(&redirect.from) => {
                format!("now refers to {to}, because {} was deleted", redirect.from)
            }
            Some(to) => format!("now refers to {to}, which contains {}", redirect.from),
            None => format!(
                "was removed: it referred to two members of the same parent resource, one of \
                 which is {}",
                redirect.from
            ),
        };
        notes.push(format!("the constraint {} {effect}", redirect.constraint));
    }
    for note in notes {
        shell.warn(&note);
    }
    if shell.deferred {
        Ok(())
    } else {
        commit_without_prompt(shell, false)
    }
}

/// Validates and commits pending changes, prompting only for a probable mistake.
pub(crate) fn commit_without_prompt(shell: &mut Shell, force: bool) -> Result<(), Failure> {
    let options = CommitArgs {
        yes: true,
        ..CommitArgs::default()
    };
    commit_session(shell, &options, force, !force)
}
