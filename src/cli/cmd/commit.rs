//! Commits a change after a preview. The coordinator's policy engine computes the effect of the
//! change from the live status. The shell shows that effect, prompts an interactive user, and
//! writes the change only if the effect is still the same.

mod preview;
pub(super) mod unconfirmed;

use super::secret;
use crate::{
    analysis::{
        forecast,
        requested_state::{RequestedState, changed_primitives},
        validate::ValidationFinding,
    },
    args::CommitArgs,
    change::{
        self, ChangeRequest, CommitOptions, CommitOutcome, CommitRejection, judge_findings,
        objections::{Consent, Objection, ObjectionKind as Kind, Refusal, Terms},
        outdated_error, trial,
    },
    failure::Failure,
    language::Document,
    ops::configuration::ConfigSession,
    shell::Shell,
    terms::CrmExit,
};

const FORCE_HINT: &str = "if that is intended, run crm with --force";

/// What a command says about its commit, besides its options.
#[derive(Debug, Clone, Default)]
pub(super) struct Intent {
    /// Whether the command has its own argument for `--force`.
    pub(super) is_forced: bool,
    /// Whether a user at a terminal is asked about objections, although there is no preview.
    pub(super) may_ask: bool,
    /// What the options of this command accept.
    pub(super) accepts: &'static [Kind],
    /// The comment, unless the user gives one.
    pub(super) comment: Option<String>,
    /// How to accept a conflict or an omission, if not with `--force`.
    pub(super) hint: Option<&'static str>,
    /// The option that accepts them, if not `--force`.
    pub(super) option: Option<&'static str>,
}

impl Intent {
    fn error(&self, refusal: &Refusal) -> Failure {
        refusal.to_failure(match (refusal.kind(), self.hint) {
            (Kind::Conflict | Kind::Omission, Some(hint)) => hint,
            (Kind::Conflict, None) => {
                "to overwrite the other change, run crm with --force; crm configure refresh \
                 discards a session's changes"
            }
            (Kind::Omission, None) => {
                "if you loaded a file, check that it is complete. Then stop these resources first, \
                 or use --force"
            }
            _ => FORCE_HINT,
        })
    }

    fn rejection_error(&self, rejection: CommitRejection) -> Failure {
        match rejection {
            CommitRejection::Failed(failure) => failure,
            CommitRejection::Refused(refusal) => self.error(&refusal),
            CommitRejection::Otherwise(_) => {
                outdated_error("the effect no longer matches the preview")
            }
        }
    }
}

/// Commits the session's pending changes.
pub(crate) fn commit(shell: &mut Shell, options: &CommitArgs, force: bool) -> Result<(), Failure> {
    let intent = Intent {
        is_forced: force,
        ..Intent::default()
    };
    commit_session(shell, options, &intent)
}

fn commit_session(shell: &mut Shell, options: &CommitArgs, intent: &Intent) -> Result<(), Failure> {
    let session = shell.session()?;
    let changed = changed_primitives(session.base.root(), &session.result());
    let change = ChangeRequest::from(&*session);
    let written = submit(shell, &change, options, intent);
    if matches!(written, Ok(true)) || !shell.deferred {
        shell.session = None;
    }
    shell.settle(written?)?;
    shell.require_state(&changed, RequestedState::NotFailed)
}

fn commit_options(shell: &Shell, args: &CommitArgs, intent: &Intent) -> CommitOptions {
    let consent = Consent {
        is_forced: intent.is_forced || shell.force,
        accepts: intent.accepts,
        refuses: &[],
    };
    CommitOptions {
        terms: Terms {
            consent,
            secrets: shell.secrets.clone(),
            contacts_devices: true,
        },
        comment: shell.comment.clone().or(intent.comment.clone()),
        confirm_within_s: args.confirm_within,
        ..CommitOptions::default()
    }
}

/// Previews a change as the options say, and commits it. Returns whether it was written.
pub(super) fn submit(
    shell: &mut Shell,
    change: &ChangeRequest,
    args: &CommitArgs,
    intent: &Intent,
) -> Result<bool, Failure> {
    let options = commit_options(shell, args, intent);
    let outcome = match needs_preview(shell, args) {
        true => commit_previewed(shell, change, options, args, intent)?,
        false => Some(commit_directly(shell, change, options, intent)?),
    };
    let Some(outcome) = outcome else {
        return Ok(false);
    };
    shell.secrets.clear();
    outcome.notes.iter().for_each(|it| shell.warn(it));
    warn_of(shell, &outcome.accepted, &[Kind::Conflict, Kind::Doubt]);
    if let Some(within_s) = args.confirm_within.filter(|_| outcome.changed) {
        unconfirmed::begin_wait(shell, within_s, args.json)?;
    }
    Ok(outcome.changed)
}

/// Commits a change without a preview or a prompt, or only checks it. Returns notes for the user.
pub(super) fn submit_quietly(
    shell: &mut Shell,
    change: &ChangeRequest,
    is_dry_run: bool,
) -> Result<Vec<String>, Failure> {
    let intent = Intent::default();
    let options = CommitOptions {
        is_dry_run,
        ..commit_options(shell, &CommitArgs::default(), &intent)
    };
    Ok(commit_directly(shell, change, options, &intent)?.notes)
}

fn warn_of(shell: &mut Shell, objections: &[Objection], kinds: &[Kind]) {
    for objection in objections.iter().filter(|it| kinds.contains(&it.kind)) {
        shell.warn(&objection.text);
    }
}

fn commit_directly(
    shell: &mut Shell,
    change: &ChangeRequest,
    mut options: CommitOptions,
    intent: &Intent,
) -> Result<CommitOutcome, Failure> {
    let asks = intent.may_ask && shell.person && !options.terms.consent.is_forced;
    if asks {
        options.terms.consent.refuses = &[Kind::Doubt];
    }
    let result = match change::commit(&mut *shell.access, change, &options) {
        Err(CommitRejection::Refused(refusal)) if asks && refusal.kind().is_confirmable() => {
            (refusal.objections().iter()).for_each(|it| shell.warn(&it.text));
            require_confirmation(shell)?;
            options.terms.consent = Consent::REVIEWED;
            change::commit(&mut *shell.access, change, &options).map(|outcome| CommitOutcome {
                accepted: Vec::new(),
                ..outcome
            })
        }
        result => result,
    };
    result.map_err(|it| intent.rejection_error(it))
}

/// Returns what the preview has not said already, or `None` if the command ends with the preview.
fn commit_previewed(
    shell: &mut Shell,
    change: &ChangeRequest,
    mut options: CommitOptions,
    args: &CommitArgs,
    intent: &Intent,
) -> Result<Option<CommitOutcome>, Failure> {
    let prompts = should_prompt(shell, args);
    if prompts {
        options.terms.consent.accepts = Kind::REVIEWABLE;
    }
    loop {
        let plan = match change::plan(&mut *shell.access, change, &options.terms) {
            // A user whose ACLs hide part of the CIB may still change the permitted part.
            Err(error) if prompts && error.exit == CrmExit::INSUFFICIENT_PRIV && !args.safe => {
                shell.show(&format!("The effect can't be previewed: {}", error.message))?;
                require_confirmation(shell)?;
                return commit_directly(shell, change, options, intent).map(Some);
            }
            plan => plan?,
        };
        plan.notes.iter().for_each(|it| shell.warn(it));
        let is_changed = plan.changes_cib || !shell.secrets.is_empty();
        if !is_changed && !args.json {
            return shell.print_line("no changes to commit").map(|()| None);
        }
        let verdict = options.terms.consent.check(&plan.objections);
        if verdict.is_ok() {
            warn_of(shell, &plan.objections, &[Kind::Conflict, Kind::Cycle]);
        }
        preview::print(shell, &plan, args)?;
        if args.safe {
            refuse_risks(&plan.objections)?;
        }
        if let Some(refusal) = verdict.as_ref().err().filter(|_| args.dry_run) {
            let option = (intent.option)
                .filter(|_| matches!(refusal.kind(), Kind::Conflict | Kind::Omission))
                .unwrap_or("--force");
            shell.warn(&format!("{}; this needs {option}", refusal.text()));
        }
        if args.exit_code && is_changed {
            let text = "the configuration would change";
            return Err(Failure::new(CrmExit::DIGEST, text));
        }
        if args.dry_run || !is_changed {
            return Ok(None);
        }
        verdict.map_err(|it| intent.error(&it))?;
        if prompts {
            require_confirmation(shell)?;
        }
        options.shown = Some(plan.mark);
        match change::commit(&mut *shell.access, change, &options) {
            Ok(mut outcome) => {
                outcome.notes.retain(|it| !plan.notes.contains(it));
                outcome.accepted.clear();
                return Ok(Some(outcome));
            }
            Err(rejection) => match intent.rejection_error(rejection) {
                failure if prompts && failure.exit == CrmExit::OLD => {
                    shell.print_line("The cluster has changed; the new plan is:")?
                }
                failure => return Err(failure),
            },
        }
    }
}

/// Implements `--safe`.
fn refuse_risks(objections: &[Objection]) -> Result<(), Failure> {
    let only_safe = Consent {
        is_forced: true,
        accepts: &[],
        refuses: &[Kind::Risk, Kind::LiftedHold],
    };
    only_safe.check(objections).map_err(|it| {
        let text = format!(
            "nothing was changed, because --safe rejects these risks: {}",
            it.text()
        );
        Failure::new(CrmExit::UNSAFE, text)
            .with_hint("revise the change, or omit --safe if this is intended")
    })
}

/// Names what a command takes from other users, and fails unless the user confirms or forces that.
pub(super) fn accept_conflicts(
    shell: &mut Shell,
    conflicts: &[String],
    options: &CommitArgs,
    force: bool,
) -> Result<(), Failure> {
    let is_accepted = conflicts.is_empty() || force || shell.force || options.dry_run;
    if !is_accepted && !should_prompt(shell, options) {
        let text = format!("nothing was changed: {}", conflicts.join("; "));
        return Err(Failure::new(CrmExit::UNSAFE, text));
    }
    conflicts.iter().for_each(|it| shell.warn(it));
    match is_accepted || shell.confirm("Continue?")? {
        true => Ok(()),
        false => Err(Failure::new(CrmExit::ERROR, "nothing was changed")),
    }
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
        let mut names = forecast::describe_changes(session.base.root(), &session.result());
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
    let warnings = judge_findings(findings, force || shell.force)?;
    warnings.iter().for_each(|it| shell.warn(it));
    Ok(())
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
    let found = match trial::try_relocation(&mut *shell.access, is_safe, change) {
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

fn require_confirmation(shell: &mut Shell) -> Result<(), Failure> {
    if shell.confirm("Apply this change?")? {
        Ok(())
    } else {
        Err(Failure::new(CrmExit::ERROR, "nothing was changed"))
    }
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

/// The options and the intent of a one-line command, which prompts only for a probable mistake.
fn one_line(is_forced: bool) -> (CommitArgs, Intent) {
    let options = CommitArgs {
        yes: true,
        ..CommitArgs::default()
    };
    let intent = Intent {
        is_forced,
        may_ask: true,
        ..Intent::default()
    };
    (options, intent)
}

/// Commits pending changes as a one-line command does.
pub(crate) fn commit_without_prompt(shell: &mut Shell, force: bool) -> Result<(), Failure> {
    let (options, intent) = one_line(force);
    commit_session(shell, &options, &intent)
}

/// Fails if a one-line command must not make this change, which it then writes itself.
pub(super) fn check_edit(shell: &mut Shell, session: &ConfigSession) -> Result<(), Failure> {
    let (args, intent) = one_line(false);
    let options = CommitOptions {
        is_dry_run: true,
        ..commit_options(shell, &args, &intent)
    };
    let outcome = commit_directly(shell, &session.into(), options, &intent)?;
    warn_of(shell, &outcome.accepted, &[Kind::Doubt]);
    Ok(())
}
