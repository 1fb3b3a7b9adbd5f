//! Formats `move` and `ban` constraints with their author, age and expiry.

use super::page::PageEntry;
use crate::{ops::config_history::MoveRecord, terms::span};

/// Builds the `Temporary Placement` section; `None` if there are no move or ban constraints.
pub fn move_list(constraints: &[MoveRecord], now_s: i64) -> Option<PageEntry> {
    let lines: Vec<PageEntry> = constraints
        .iter()
        .map(|constraint| PageEntry::Item(format_move(constraint, now_s)))
        .collect();
    (!lines.is_empty()).then(|| PageEntry::List("Temporary Placement".into(), lines))
}

fn format_move(constraint: &MoveRecord, now_s: i64) -> String {
    let it = &constraint.what;
    let how = if it.ban { "banned from" } else { "prefers" };
    let node = it.node.as_deref().unwrap_or("some nodes");
    let role = it
        .role
        .as_ref()
        .map_or_else(String::new, |role| format!(" as {role}"));
    let mut out = format!("{}: {how} {node}{role} ({})", it.rsc, it.id);
    if let Some(by) = &constraint.by {
        out.push_str(&format!(", by {by}"));
    }
    if let Some(since_s) = constraint.since_s {
        out.push_str(&format!(" {} ago", format_seconds(now_s - since_s)));
    }
    out.push_str(&match it.until_s {
        Some(end) if end <= now_s => ", expired".to_owned(),
        Some(end) => format!(", ends in {}", format_seconds(end - now_s)),
        None => format!(", until crm resource clear {}", it.rsc),
    });
    out
}

fn format_seconds(seconds: i64) -> String {
    span::readable(
        u64::try_from(seconds.max(0))
            .unwrap_or(0)
            .saturating_mul(1000),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::config::moves::Move;
    use crate::show::TextPage;

    #[test]
    fn shows_age_author_and_remaining_time() {
        let it = |until_s| MoveRecord {
            what: Move {
                id: "cli-ban-d-on-n1".into(),
                rsc: "d".into(),
                node: Some("n1".into()),
                ban: true,
                role: None,
                until_s,
                until: None,
            },
            by: Some("root (0)".into()),
            since_s: Some(1_000),
        };
        let mut page = TextPage::new();
        let constraints = [it(Some(1_160)), it(Some(1_050)), it(None)];
        page.entry(
            0,
            &move_list(&constraints, 1_060).expect("list is not empty"),
        );
        assert_eq!(
            page.text(),
            "Temporary Placement:\n\
             \x20 * d: banned from n1 (cli-ban-d-on-n1), by root (0) 1m ago, ends in 1m40s\n\
             \x20 * d: banned from n1 (cli-ban-d-on-n1), by root (0) 1m ago, expired\n\
             \x20 * d: banned from n1 (cli-ban-d-on-n1), by root (0) 1m ago, until crm resource clear d\n"
        );
        assert_eq!(move_list(&[], 0), None);
    }
}
