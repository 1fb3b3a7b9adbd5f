//! `crm history log`: filters and prints the cluster's event timeline.

use std::collections::BTreeSet;

use crate::{
    analysis::events::{ClusterEventKind, ClusterEventRecord},
    cib::Cib,
    failure::Failure,
    reports::events::{EventReport, collect, resolve_filter},
    rpc::Paths,
    shell::Shell,
    terms::{CrmExit, DateTime},
};

/// Filter and output options.
#[derive(Debug, Default)]
pub(super) struct EventQuery {
    /// Nodes and resources to filter by, or the transition to start from.
    pub(super) words: Vec<String>,
    /// Maximum number of events, keeping the newest.
    pub(super) last: usize,
    /// Whether to print JSON.
    pub(super) json: bool,
    /// End of the time range, if any.
    pub(super) to_s: Option<i64>,
}

/// Returns the events that match the filter, sorted.
fn matching_events(
    shell: &mut Shell,
    cib: &Cib,
    query: &EventQuery,
    words: &[String],
    from_s: Option<i64>,
) -> Result<Vec<ClusterEventRecord>, Failure> {
    let filter = &shell.past;
    let data = &Paths::from_env().data;
    let mut events = collect(&mut *shell.access, cib, data, query.last, &|line| {
        filter.shows_action(line)
    })?;
    events.retain(|event| {
        filter.shows_time(event.time_s)
            && from_s.is_none_or(|from_s| event.time_s >= from_s)
            && query.to_s.is_none_or(|to_s| event.time_s <= to_s)
            && filter.shows_action(&event.text)
            && (words.is_empty() || words.iter().any(|word| event.about.contains(word)))
    });
    events.sort();
    Ok(events)
}

/// Prints search tags for a period. The tags show whether there was a failure, fencing or a
/// configuration change, and which resources had operations.
pub(super) fn print_tags(shell: &mut Shell, query: &EventQuery) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let (words, from_s) = resolve_filter(&cib, &query.words)?;
    let events = matching_events(shell, &cib, query, &words, from_s)?;
    shell.print_line(&tags_of(&events).join(" "))
}

fn tags_of(events: &[ClusterEventRecord]) -> Vec<&str> {
    let mut tags = BTreeSet::new();
    for event in events {
        match event.kind {
            ClusterEventKind::Change | ClusterEventKind::Fencing => {
                tags.insert(event.kind.as_str());
            }
            ClusterEventKind::Transition => {}
            // The first entry of `about` is the node.
            ClusterEventKind::Operation => {
                tags.extend(event.about.iter().skip(1).map(String::as_str))
            }
        }
        if event.failed {
            tags.insert("error");
        }
    }
    tags.into_iter().collect()
}

/// Prints the timeline.
pub(super) fn run(shell: &mut Shell, query: &EventQuery) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let (words, from_s) = resolve_filter(&cib, &query.words)?;
    let events = matching_events(shell, &cib, query, &words, from_s)?;
    let newest = events.len().saturating_sub(query.last);
    let (older, shown) = events.split_at(newest);
    if query.json {
        let reports: Vec<EventReport> = shown.iter().map(EventReport::from).collect();
        return shell.print_json(&reports);
    }
    if shown.is_empty() {
        let about = match words.as_slice() {
            [] => String::new(),
            words => format!(" for {}", words.join(", ")),
        };
        let text = format!("no events are recorded{about}");
        return Err(Failure::new(CrmExit::NO_SUCH, text)
            .with_hint(journalctl_command(from_s, query.to_s.or(shell.past.to_s))));
    }
    if !older.is_empty() {
        let text = format!(
            "{} older events omitted; use --last to show more",
            older.len()
        );
        shell.warn(&text);
    }
    let lines: Vec<String> = shown.iter().map(as_text).collect();
    let from_s = from_s.or(shown.first().map(|event| event.time_s));
    let command = journalctl_command(from_s, query.to_s.or(shell.past.to_s));
    shell.show(&lines.join("\n"))?;
    shell.print_line(&format!("Daemon and agent logs: {command}"))
}

fn as_text(event: &ClusterEventRecord) -> String {
    let time = DateTime::from_epoch(event.time_s);
    format!("{time}  {:<10}  {}", event.kind.as_str(), event.text)
}

/// Returns the `journalctl` command for a time range.
fn journalctl_command(from_s: Option<i64>, to_s: Option<i64>) -> String {
    let mut line = "journalctl --unit=systole".to_owned();
    for (option, time_s) in [("since", from_s), ("until", to_s)] {
        if let Some(time_s) = time_s {
            line.push_str(&format!(" --{option}=@{time_s}"));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::events::operation_event;
    use crate::xml::{Limits, parse};

    #[test]
    fn tags_include_errors_and_resources() {
        let op = |rc: i32| {
            let text = format!(
                "<lrm_rsc_op operation=\"start\" call-id=\"3\" rc-code=\"{rc}\" op-status=\"0\" \
                 last-rc-change=\"9\" transition-key=\"1:1:0:u\"/>"
            );
            let op = parse(&text, &Limits::CIB).expect("XML");
            operation_event("n1", "db:0", &op).expect("an event")
        };
        assert_eq!(tags_of(&[op(0)]), ["db", "db:0"]);
        assert_eq!(tags_of(&[op(0), op(1)]), ["db", "db:0", "error"]);
    }
}
