//! `crm undo`, `crm cib rollback`, and the end of a change that awaits confirmation. An undo is marked in
//! the history, so running it twice goes back two changes.

use super::commit::unconfirmed::{own_change, pending_number, remember};
use super::commit::{Intent, accept_conflicts, submit};
use crate::{
    analysis::requested_state::{RequestedState, changed_primitives},
    args::{CommitArgs, UndoArgs},
    change::{
        self, ChangeRequest, EndRejection,
        objections::ObjectionKind,
        reversal::{UNDO_COMMENT_PREFIX, inverse_of},
    },
    cib::edit::{Resolution, configuration_of},
    failure::Failure,
    ops::{
        agent_state,
        config_history::{fetch_entries, fetch_entry},
        configuration::ConfigSession,
    },
    raft::HistoryEntry,
    rpc::AdminRequest,
    shell::Shell,
    show::changes::format_summary,
    terms::CrmExit,
};

/// Undoes the named change, or the last one.
pub(crate) fn run(shell: &mut Shell, undo: &UndoArgs) -> Result<(), Failure> {
    let change = match undo.number {
        Some(number) => fetch_entry(&mut *shell.access, number)?,
        None => last_change(shell)?,
    };
    let caller = rustix::process::geteuid().as_raw();
    if undo.number.is_none() && change.uid.is_some_and(|it| it != caller) {
        let conflict = format!(
            "the last change is another user's ({})",
            format_summary(&change)
        );
        accept_conflicts(shell, &[conflict], &undo.how, undo.how.yes)
            .map_err(|it| it.with_hint("name the change that you mean: crm undo NUMBER"))?;
    }
    if !undo.how.json {
        shell.print_line(&format!("Reverts change {}", format_summary(&change)))?;
    }
    undo_change(shell, change.number, &undo.how)
}

fn undo_change(shell: &mut Shell, number: u64, options: &CommitArgs) -> Result<(), Failure> {
    let intent = Intent {
        hint: Some("if that is intended, run crm with --force"),
        ..Intent::default()
    };
    commit_reversal(shell, &ChangeRequest::Undo { number }, options, &intent)
}

/// Restores the configuration after a change.
pub(super) fn roll_back(
    shell: &mut Shell,
    number: u64,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let intent = Intent {
        accepts: match options.yes {
            true => &[ObjectionKind::Conflict, ObjectionKind::Omission],
            false => &[],
        },
        comment: Some(format!("rolled back to change {number}")),
        hint: Some("crm undo NUMBER takes one change back; --yes takes back all of these"),
        option: Some("--yes"),
        ..Intent::default()
    };
    commit_reversal(shell, &ChangeRequest::Rollback { number }, options, &intent)
}

fn commit_reversal(
    shell: &mut Shell,
    change: &ChangeRequest,
    options: &CommitArgs,
    intent: &Intent,
) -> Result<(), Failure> {
    if (shell.session.as_ref()).is_some_and(ConfigSession::is_changed) {
        return Err(
            Failure::new(CrmExit::EXISTS, "there are uncommitted changes")
                .with_hint("run crm configure commit, or crm configure refresh to discard them"),
        );
    }
    let old = shell.cib()?;
    shell.session = None;
    let is_written = submit(shell, change, options, intent)?;
    shell.settle(is_written)?;
    let changed = changed_primitives(old.root(), shell.cib()?.root());
    shell.require_state(&changed, RequestedState::NotFailed)
}

/// Confirms or rolls back the named change, or else that of this session, or else that of this user.
pub(crate) fn resolve_unconfirmed_change(
    shell: &mut Shell,
    named: Option<u64>,
    keep: bool,
) -> Result<(), Failure> {
    let number = match named {
        None if shell.force => pending_number(shell)?,
        named => named.or_else(|| own_change(shell)),
    };
    let mut result = change::resolve_unconfirmed_change(&mut *shell.access, number, keep, "");
    if let Err(EndRejection::Foreign(number, refusal)) = result {
        let hint =
            "crm cib log shows what became of yours; if you mean this one, run crm with --force";
        accept_conflicts(shell, &[refusal.message], &CommitArgs::default(), false)
            .map_err(|it| it.with_hint(hint))?;
        result = change::resolve_unconfirmed_change(&mut *shell.access, Some(number), keep, "");
    }
    match result {
        Ok(notes) => notes.iter().for_each(|it| shell.warn(it)),
        Err(EndRejection::Needed(number, _)) if shell.force || shell.person => {
            undo_change(shell, number, &CommitArgs::default())?;
        }
        Err(EndRejection::Needed(_, failure)) => {
            return Err(failure.with_hint("to take that back too, run crm with --force"));
        }
        Err(EndRejection::Foreign(_, failure) | EndRejection::Failed(failure)) => {
            return Err(failure);
        }
    }
    remember(shell, None);
    shell.reload_unless_changed();
    shell.print_line(match keep {
        true => "change confirmed",
        false => "change rolled back",
    })
}

/// Returns the last change of an operator that is still in effect.
fn last_change(shell: &mut Shell) -> Result<HistoryEntry, Failure> {
    let all = fetch_entries(&mut *shell.access, AdminRequest::Log { last: usize::MAX })?;
    let current = configuration_of(shell.cib()?.root());
    for change in revertible_changes(&all).filter(|it| it.number > 1) {
        let inverse = inverse_of(&mut *shell.access, change.number)?;
        // Agents and fence handlers run as root, as operators do, but use Pacemaker's tools.
        let by_operator = matches!(change.client.as_str(), "crm" | "web");
        let is_agent_state =
            !by_operator && agent_state::is_only_difference(&inverse.result, &inverse.base);
        if !is_agent_state && inverse.merge(&current, Resolution::Delete).configuration != current {
            return Ok(change.clone());
        }
    }
    Err(nothing_to_undo_error())
}

fn nothing_to_undo_error() -> Failure {
    Failure::new(CrmExit::NO_SUCH, "there is no change to undo")
        .with_hint("crm cib log lists all changes; crm cib rollback NUMBER returns to any of them")
}

/// Returns the user changes that have not been reverted, newest first. Changes made by the cluster
/// itself, such as a node joining or its drain for maintenance, are skipped.
fn revertible_changes(all: &[HistoryEntry]) -> impl Iterator<Item = &HistoryEntry> {
    let mut reverted: Vec<u64> = Vec::new();
    all.iter().rev().filter(move |change| {
        let reverts = change.comment.strip_prefix(UNDO_COMMENT_PREFIX);
        let reverts: Option<u64> = reverts.and_then(|rest| rest.split(':').next()?.parse().ok());
        let by_cluster = change.user.is_empty() && change.uid.is_none()
            || change.comment == crate::ops::maintenance::COMMENT;
        let is_revertible = reverts.is_none() && !by_cluster && !reverted.contains(&change.number);
        if !reverted.contains(&change.number) {
            reverted.extend(reverts);
        }
        is_revertible
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reverted_changes_are_not_reverted_again() {
        let change = |number: u64, comment: &str| HistoryEntry {
            number,
            index: number,
            time_s: 0,
            node: "n1".into(),
            client: "crm".into(),
            user: if comment.starts_with("node ") {
                ""
            } else {
                "root"
            }
            .into(),
            uid: (!comment.starts_with("node ")).then_some(0),
            comment: comment.into(),
            version: String::new(),
            objects: Vec::new(),
            patch: None,
            configuration: None,
        };
        let revertible = |comments: &[&str]| -> Vec<u64> {
            let all: Vec<_> = (1..)
                .zip(comments)
                .map(|(number, it)| change(number, it))
                .collect();
            revertible_changes(&all).map(|it| it.number).collect()
        };
        assert_eq!(revertible(&["", "why", "node n2 joined"]), [2, 1]);
        assert_eq!(revertible(&["", "", "takes back change 2"]), [1]);
        assert_eq!(revertible(&["", "", "takes back change 2: oh", ""]), [4, 1]);
        let twice = ["", "", "", "takes back change 3", "takes back change 2"];
        assert_eq!(revertible(&twice), [1]);
    }
}
