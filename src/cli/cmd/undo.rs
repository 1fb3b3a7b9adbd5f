//! `crm undo` and `crm cib rollback`. An undo is marked in the history, so running it twice goes back two changes.

use super::commit::{accept_conflicts, commit};
use crate::{
    args::{CommitArgs, UndoArgs},
    change::reversal::{self, Reversal, UNDO_COMMENT_PREFIX, inverse_of, undo_comment},
    cib::edit::{Resolution, configuration_of},
    failure::Failure,
    ops::{
        agent_state,
        config_history::{fetch_entries, fetch_entry},
        configuration::ConfigSession,
        deletions::deleted_resources,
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

pub(super) fn undo_change(
    shell: &mut Shell,
    number: u64,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let mut session = new_session(shell)?;
    let Reversal { notes, conflicts } = reversal::undo(&mut *shell.access, &mut session, number)?;
    notes.iter().for_each(|it| shell.warn(it));
    accept_conflicts(shell, &conflicts, options, false)
        .map_err(|it| it.with_hint("if that is intended, run crm with --force"))?;
    commit_reversal(
        shell,
        session,
        &undo_comment(number, shell.comment.as_deref()),
        options,
    )?;
    if !options.dry_run {
        crate::change::release_undone(&mut *shell.access, number);
    }
    Ok(())
}

/// Restores the configuration after a change.
pub(super) fn roll_back(
    shell: &mut Shell,
    number: u64,
    options: &CommitArgs,
) -> Result<(), Failure> {
    let mut session = new_session(shell)?;
    let conflicts = reversal::roll_back(&mut *shell.access, &mut session, number)?.conflicts;
    accept_conflicts(shell, &conflicts, options, options.yes).map_err(|it| {
        it.with_hint("crm undo NUMBER takes one change back; --yes takes back all of these")
    })?;
    if !options.yes {
        session.consent_option = "--yes";
        session.omitted = deleted_resources(
            &configuration_of(session.base.root()),
            session.document.configuration(),
        );
    }
    let comment = shell
        .comment
        .clone()
        .unwrap_or_else(|| format!("rolled back to change {number}"));
    commit_reversal(shell, session, &comment, options)
}

fn new_session(shell: &mut Shell) -> Result<ConfigSession, Failure> {
    if shell
        .session
        .as_ref()
        .is_some_and(ConfigSession::is_changed)
    {
        return Err(
            Failure::new(CrmExit::EXISTS, "there are uncommitted changes")
                .with_hint("run crm configure commit, or crm configure refresh to discard them"),
        );
    }
    Ok(ConfigSession::new(shell.cib()?))
}

fn commit_reversal(
    shell: &mut Shell,
    session: ConfigSession,
    comment: &str,
    options: &CommitArgs,
) -> Result<(), Failure> {
    shell.session = Some(session);
    shell.access.comment_on(comment);
    let result = commit(shell, options, false);
    // After a dry run or a rejection, the reversal must not stay pending for the next commit.
    shell.session = None;
    result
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
