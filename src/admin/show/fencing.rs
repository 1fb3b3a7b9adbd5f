//! Formats the fencing history: target, delegate and client of each operation.
//! (rules/simulation §14.6)

use std::cmp::Reverse;

use super::options::DisplayOptions;
use super::page::PageEntry;
use crate::fencer::Delegate;
use crate::fencer::{Action, Record, State};
use crate::rpc::ClusterStatus;
use crate::xml::Element;

/// The history of fencing, newest first.
#[derive(Debug, Clone, Default)]
pub struct FencingHistoryView {
    records: Vec<Record>,
    /// Whether all records are shown, including those superseded by a later identical operation.
    full: bool,
}

impl FencingHistoryView {
    /// Creates the full history: pending operations first, then newest first.
    pub fn new(mut records: Vec<Record>) -> Self {
        records.sort_by_key(|record| {
            let pending = !is_pending(record);
            (pending, Reverse(record.completed_ms), record.op.clone())
        });
        Self {
            records,
            full: true,
        }
    }

    /// Returns the history known to the local daemon; empty for a CIB file.
    pub fn fetch(cluster: Option<&ClusterStatus>) -> Self {
        Self::new(cluster.map_or_else(Vec::new, |it| it.more.fencing.history.clone()))
    }

    /// Drops records superseded by a later identical operation on the same node.
    #[must_use]
    pub fn reduced(&self) -> Self {
        let mut records: Vec<Record> = Vec::new();
        for record in &self.records {
            let same = |newer: &&Record| {
                newer.target == record.target
                    && newer.action == record.action
                    && newer.state == record.state
                    && (record.state != State::Failed || newer.delegate == record.delegate)
            };
            if is_pending(record) || records.iter().find(same).is_none() {
                records.push(record.clone());
            }
        }
        Self {
            records,
            full: false,
        }
    }

    /// Keeps the records that match `predicate`.
    #[must_use]
    pub fn only(&self, predicate: impl Fn(&Record) -> bool) -> Self {
        let records = self.records.iter().filter(|record| predicate(record));
        Self {
            records: records.cloned().collect(),
            full: self.full,
        }
    }

    /// Drops a failure if the node was later fenced successfully. These failures need no attention.
    #[must_use]
    pub fn without_resolved_failures(&self) -> Self {
        let is_superseded = |failed: &Record| {
            self.records.iter().any(|other| {
                other.state == State::Done
                    && other.target == failed.target
                    && (other.action == Action::On) == (failed.action == Action::On)
                    && other.completed_ms > failed.completed_ms
            })
        };
        self.only(|record| record.state != State::Failed || !is_superseded(record))
    }

    /// Returns the records in display order.
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    /// Builds the `Failed Fencing Actions` section; `None` if it is empty.
    pub fn failed(&self, options: &DisplayOptions) -> Option<PageEntry> {
        let failed = |record: &Record| record.state == State::Failed;
        self.list("Failed Fencing Actions", options, failed)
    }

    /// Builds the `Pending Fencing Actions` section; `None` if it is empty.
    pub fn pending(&self, options: &DisplayOptions) -> Option<PageEntry> {
        self.list("Pending Fencing Actions", options, is_pending)
    }

    /// Builds the `Fencing History` section, which omits failures. Returns `None` if the section is
    /// empty.
    pub fn history(&self, options: &DisplayOptions) -> Option<PageEntry> {
        let others = |record: &Record| record.state != State::Failed;
        self.list("Fencing History", options, others)
    }

    fn list(
        &self,
        title: &str,
        options: &DisplayOptions,
        which: fn(&Record) -> bool,
    ) -> Option<PageEntry> {
        let lines: Vec<PageEntry> = self
            .records
            .iter()
            .filter(|record| which(record) && is_selected(options, record))
            .map(|record| PageEntry::Item(self.line(record, options)))
            .collect();
        (!lines.is_empty()).then(|| PageEntry::List(title.into(), lines))
    }

    /// Formats one operation as a line.
    pub fn line(&self, record: &Record, options: &DisplayOptions) -> String {
        let action = match record.action {
            Action::On => "unfencing",
            Action::Off => "turning off",
            Action::Reboot => "reboot",
        };
        let target = &record.target;
        let state = match record.state {
            State::Done => "successful",
            State::Failed => "failed",
            State::Querying | State::Executing => "pending",
        };
        let failed = record.state == State::Failed;
        let reason = record.reason.as_ref().filter(|_| failed);
        let reason = reason.map_or(String::new(), |why| format!(" ({why})"));
        let time = record
            .completed_ms
            .filter(|_| !is_pending(record))
            .map(|ms| format_timestamp(ms, options.utc_offset_s));
        let later = self.later_success(record).map_or(String::new(), |later| {
            match later.delegate.as_ref() {
                Some(Delegate::Operator) => " (later confirmed manually)".to_owned(),
                by => {
                    let by = by.map_or(later.origin.as_str(), Delegate::name);
                    format!(" (a later attempt from {by} succeeded)")
                }
            }
        });
        let (client, origin) = (&record.client, &record.origin);
        if options.technical {
            let by = record.delegate.as_ref();
            let by = by.map_or(String::new(), |by| format!("delegate={by}, "));
            let label = match (self.full, failed) {
                (true, _) => "completed",
                (false, true) => "last-failed",
                (false, false) => "last-successful",
            };
            let time = time.map_or(String::new(), |time| format!(", {label}='{time}'"));
            return format!(
                "{action} of {target} {state}{reason}: {by}client={client}, origin={origin}{time}{later}"
            );
        }
        let by = record.delegate.as_ref();
        let by = by.map_or(String::new(), |by| format!(" by {by}"));
        let last = if self.full || is_pending(record) {
            ""
        } else {
            " last"
        };
        let time = time.map_or(String::new(), |time| format!(" at {time}"));
        format!("{action} of {target}{by} for {client}@{origin}{last} {state}{reason}{time}{later}")
    }

    /// Finds a later success of the same operation, preferably by the same delegate.
    fn later_success(&self, record: &Record) -> Option<&Record> {
        if record.state != State::Failed {
            return None;
        }
        let succeeded = |other: &&Record| {
            other.state == State::Done
                && other.target == record.target
                && other.action == record.action
                && other.completed_ms > record.completed_ms
        };
        let by_same = |other: &&Record| succeeded(other) && other.delegate == record.delegate;
        let mut records = self.records.iter();
        records
            .clone()
            .find(by_same)
            .or_else(|| records.find(succeeded))
    }

    /// Returns a `fence_event` element for each operation on a selected node.
    pub fn events(&self, options: &DisplayOptions) -> impl Iterator<Item = Element> {
        let shown = self
            .records
            .iter()
            .filter(|record| is_selected(options, record));
        let offset = options.utc_offset_s;
        shown.map(move |record| event_element(record, offset))
    }

    /// Builds the `fence_history` element; `None` if there are no events.
    pub fn element(&self, options: &DisplayOptions) -> Option<Element> {
        let events: Vec<Element> = self.events(options).collect();
        (!events.is_empty()).then(|| Element::new("fence_history").with_children(events))
    }
}

fn is_pending(record: &Record) -> bool {
    matches!(record.state, State::Querying | State::Executing)
}

fn is_selected(options: &DisplayOptions, record: &Record) -> bool {
    let same = |name: &String| name.eq_ignore_ascii_case(record.target.as_str());
    options
        .nodes
        .as_ref()
        .is_none_or(|names| names.iter().any(same))
}

fn event_element(record: &Record, offset_s: i32) -> Element {
    let pending = is_pending(record);
    let failed = record.state == State::Failed;
    let completed = record.completed_ms.filter(|_| !pending);
    Element::new("fence_event")
        .with("action", record.action.as_str())
        .with("target", record.target.as_str())
        .with("client", &record.client)
        .with("origin", record.origin.as_str())
        .with("status", record.state.as_str())
        .with_some(
            "exit-reason",
            record
                .reason
                .as_ref()
                .map(|it| it.text())
                .filter(|_| failed),
        )
        // Agents that wait for fencing to finish look for this attribute.
        .with_some("extended-status", pending.then_some("pending"))
        .with_some("delegate", record.delegate.as_ref().map(Delegate::name))
        .with_some(
            "completed",
            completed.map(|ms| format_timestamp(ms, offset_s)),
        )
}

/// Formats a time as `2026-11-27 04:05:06.123456 +01:00`, or with the suffix `Z` in UTC.
fn format_timestamp(ms: i64, offset_s: i32) -> String {
    let (Ok(at), Ok(offset)) = (
        jiff::Timestamp::from_millisecond(ms),
        jiff::tz::Offset::from_seconds(offset_s),
    ) else {
        return format!("{ms} ms");
    };
    let format = match offset_s {
        0 => "%Y-%m-%d %H:%M:%S%.6fZ",
        _ => "%Y-%m-%d %H:%M:%S%.6f %:z",
    };
    let at = at.to_zoned_datetime(offset.to_time_zone());
    at.strftime(format).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fencer::OpId;

    fn record(number: u64, target: &str, by: Option<&str>, state: State) -> Record {
        Record {
            op: OpId {
                owner: "n1".into(),
                incarnation: 1,
                number,
            },
            target: target.into(),
            action: Action::Reboot,
            origin: "n1".into(),
            client: "tool".into(),
            delegate: by.map(Into::into),
            completed_ms: Some(1_700_000_000_000 + number.cast_signed()),
            state,
            reason: (state == State::Failed).then(|| "no power".into()),
        }
    }

    fn history() -> FencingHistoryView {
        FencingHistoryView::new(vec![
            record(1, "a", Some("n2"), State::Failed),
            record(2, "a", Some("n2"), State::Failed),
            record(3, "a", Some("n3"), State::Done),
            record(4, "b", None, State::Failed),
            Record {
                completed_ms: None,
                ..record(5, "b", None, State::Executing)
            },
        ])
    }

    fn lines(entry: Option<PageEntry>) -> Vec<String> {
        match entry {
            Some(PageEntry::List(title, entries)) => std::iter::once(title)
                .chain(entries.into_iter().map(|entry| match entry {
                    PageEntry::Item(text) => text,
                    PageEntry::List(title, _) => title,
                }))
                .collect(),
            _ => Vec::new(),
        }
    }

    // rules/simulation §14.6
    #[test]
    fn reduced_history_shows_latest_operations() {
        let options = DisplayOptions::default();
        let all = history();
        assert_eq!(lines(all.failed(&options)).len(), 4);
        let reduced = all.reduced();
        assert_eq!(
            lines(reduced.failed(&options)),
            [
                "Failed Fencing Actions",
                "reboot of b for tool@n1 last failed (no power) at 2023-11-14 22:13:20.004000Z",
                "reboot of a by n2 for tool@n1 last failed (no power) at 2023-11-14 22:13:20.002000Z \
                 (a later attempt from n3 succeeded)",
            ]
        );
        assert_eq!(
            lines(reduced.pending(&options)),
            ["Pending Fencing Actions", "reboot of b for tool@n1 pending"]
        );
        let technical = DisplayOptions {
            technical: true,
            utc_offset_s: 3600,
            nodes: Some(vec!["A".into()]),
            ..DisplayOptions::default()
        };
        assert_eq!(
            lines(reduced.history(&technical)),
            [
                "Fencing History",
                "reboot of a successful: delegate=n3, client=tool, origin=n1, \
                 last-successful='2023-11-14 23:13:20.003000 +01:00'",
            ]
        );
    }

    #[test]
    fn successful_fencing_hides_earlier_failures() {
        let options = DisplayOptions::default();
        let unresolved = history().without_resolved_failures();
        let failed = lines(unresolved.failed(&options));
        assert_eq!(failed.len(), 2, "{failed:?}");
        assert!(failed[1].starts_with("reboot of b"), "{failed:?}");
    }

    #[test]
    fn formats_events_as_xml() {
        let options = DisplayOptions::default();
        let element = history().element(&options).expect("history has events");
        let text = crate::xml::write::compact(&element);
        let first = r#"<fence_history><fence_event action="reboot" target="b" client="tool" origin="n1" status="pending" extended-status="pending"/>"#;
        assert!(text.starts_with(first), "{text}");
        assert_eq!(text.matches("<fence_event ").count(), 5);
        assert!(
            text.contains(
                r#"status="success" delegate="n3" completed="2023-11-14 22:13:20.003000Z""#
            ),
            "{text}"
        );
        assert!(FencingHistoryView::default().element(&options).is_none());
    }
}
