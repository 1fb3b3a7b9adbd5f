//! `crm undo`: reverts the last configuration change. Reverts are marked in the history, so running
//! it twice goes back two changes.

use crate::{
    args::UndoArgs,
    failure::Failure,
    ops::{
        agent_state,
        config_history::{configuration_after, fetch_entries, fetch_entry, with_nodes_of},
    },
    raft::HistoryEntry,
    rpc::AdminRequest,
    shell::Shell,
    show::changes::format_summary,
    terms::CrmExit,
};

use super::cib::revert_to;

/// Prefix of the comment that marks a revert in the configuration history. The number of the
/// reverted change follows it. Stored comments are parsed later, so the prefix must not change.
const REVERT_COMMENT_PREFIX: &str = "takes back change ";

/// Reverts the last change.
pub(crate) fn run(shell: &mut Shell, undo: &UndoArgs) -> Result<(), Failure> {
    let all = fetch_entries(&mut *shell.access, AdminRequest::Log { last: usize::MAX })?;
    for change in revertible_changes(&all) {
        let before = previous_entry(shell, change)?;
        let previous = configuration_after(&before)?;
        let after = configuration_after(&fetch_entry(&mut *shell.access, change.number)?)?;
        // Skip changes that only modify state written by agents or fence handlers. Such changes
        // cannot be recognized by the user name, because operators run as root too. They are
        // recognized by the client name: agents and fence handlers use Pacemaker's tools, not `crm`
        // or the web UI.
        let by_operator = matches!(change.client.as_str(), "crm" | "web");
        if !by_operator && agent_state::is_only_difference(&previous, &after) {
            continue;
        }
        let reverted = agent_state::changed_keys(&previous, &after);
        let current = shell.session()?.document.configuration().clone();
        let mut result = with_nodes_of(previous.clone(), &current);
        agent_state::synchronize(&mut result, &current, &reverted);
        // Already reverted, for example by the automatic rollback of an unconfirmed change.
        if result == current {
            continue;
        }
        if !undo.how.json {
            shell.print_line(&format!("Reverts change {}", format_summary(change)))?;
        }
        let reason = shell.comment.as_ref().map(|why| format!(": {why}"));
        let comment = format!(
            "{REVERT_COMMENT_PREFIX}{}{}",
            change.number,
            reason.unwrap_or_default()
        );
        return revert_to(shell, previous, &reverted, &comment, &undo.how);
    }
    Err(nothing_to_undo_error())
}

fn nothing_to_undo_error() -> Failure {
    Failure::new(CrmExit::NO_SUCH, "there is no change to undo")
        .with_hint("crm cib log lists all changes; crm cib rollback NUMBER returns to any of them")
}

/// Returns the preceding history entry.
fn previous_entry(shell: &mut Shell, change: &HistoryEntry) -> Result<HistoryEntry, Failure> {
    match change.number {
        0 | 1 => Err(nothing_to_undo_error()),
        number => fetch_entry(&mut *shell.access, number - 1),
    }
}

/// Returns the user changes that have not been reverted, newest first. Changes made by the cluster
/// itself, such as a node joining, are skipped.
fn revertible_changes(all: &[HistoryEntry]) -> impl Iterator<Item = &HistoryEntry> {
    let mut reverted: Vec<u64> = Vec::new();
    all.iter().rev().filter(move |change| {
        let reverts = change.comment.strip_prefix(REVERT_COMMENT_PREFIX);
        let reverts: Option<u64> = reverts.and_then(|rest| rest.split(':').next()?.parse().ok());
        let by_cluster = change.user.is_empty() && change.uid.is_none();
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
