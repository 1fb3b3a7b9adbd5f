//! Groups related events into incidents. Pure.

use super::changes::author_name;
use super::components::SourcedText;
use crate::event_log::{EventLogEntry, EventLogKind};
use crate::fencer::{Action, Record, State};
use crate::i18n::Locale;
use systole_admin::analysis::events::ClusterEventRecord;
use systole_admin::ops::config_history::HistoryEntry;

/// Quiet period after which the next event starts a new incident.
const INCIDENT_GAP_MS: i64 = 10_000;

/// The kind of an event. Simultaneous events are listed in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimelineEventKind {
    Change,
    Trigger,
    Decision,
    Action,
    Outage,
}

/// One event in the timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TimelineEvent {
    pub(super) from_ms: i64,
    pub(super) until_ms: i64,
    /// Whether the time is known only to the second.
    pub(super) rough: bool,
    pub(super) sort: TimelineEventKind,
    pub(super) text: SourcedText,
    /// The affected nodes and resources.
    pub(super) about: Vec<String>,
    /// The author of a change. Always in English, since it appears in filter URLs that users share.
    pub(super) by: Option<String>,
    /// The number of the configuration change.
    pub(super) change: Option<u64>,
    pub(super) failed: bool,
}

impl TimelineEvent {
    fn new(at_ms: i64, sort: TimelineEventKind, text: SourcedText, about: Vec<String>) -> Self {
        Self {
            from_ms: at_ms,
            until_ms: at_ms,
            rough: false,
            sort,
            text,
            about,
            by: None,
            change: None,
            failed: false,
        }
    }

    /// Creates the event for a configuration change.
    pub(super) fn from_change(say: Locale, entry: &HistoryEntry) -> Self {
        let objects: Vec<String> = entry.objects.iter().map(|it| it.id.clone()).collect();
        let by = author_name(say, entry);
        let text = match (entry.comment.as_str(), objects.len()) {
            // The comment of the cluster's own change is self-explanatory.
            (comment, _) if !comment.is_empty() && entry.user.is_empty() && entry.uid.is_none() => {
                SourcedText::Crm(comment.to_owned())
            }
            ("", 0) => SourcedText::Own(say.changed_configuration(&by)),
            ("", 1..=3) => SourcedText::Own(say.changed_these(&by, &say.format_list(&objects))),
            ("", many) => SourcedText::Own(say.changed_many(&by, many)),
            (comment, _) => SourcedText::Own(say.changed_it_for(&by, comment)),
        };
        Self {
            rough: true,
            by: Some(author_name(Locale::En, entry)),
            change: Some(entry.number),
            ..Self::new(
                entry.time_s * 1000,
                TimelineEventKind::Change,
                text,
                objects,
            )
        }
    }

    /// Creates the event for a successful or failed fencing attempt.
    pub(super) fn from_fencing(record: &Record) -> Option<Self> {
        let action = match record.action {
            Action::On => "unfencing",
            Action::Off => "turning off",
            Action::Reboot => "reboot",
        };
        let by = record.delegate.as_ref().map(|by| format!(" by {by}"));
        let failed = record.state == State::Failed;
        let state = record.state.as_str();
        let text = format!(
            "{action} of {}{}: {state}",
            record.target,
            by.unwrap_or_default()
        );
        let text = SourcedText::Crm(text);
        let about = vec![record.target.to_string(), record.origin.to_string()];
        Some(Self {
            failed,
            ..Self::new(record.completed_ms?, TimelineEventKind::Action, text, about)
        })
    }

    /// Creates the event for a resource operation recorded in the CIB.
    pub(super) fn from_operation(event: &ClusterEventRecord) -> Self {
        Self {
            rough: true,
            failed: event.failed,
            ..Self::new(
                event.time_s * 1000,
                TimelineEventKind::Action,
                SourcedText::Crm(operation_description(event)),
                event.about.clone(),
            )
        }
    }

    /// Creates the event for an entry of the in-memory event log.
    pub(super) fn from_log_entry(say: Locale, note: &EventLogEntry) -> Self {
        let EventLogEntry {
            from_ms, until_ms, ..
        } = *note;
        let (sort, text, about) = match &note.what {
            EventLogKind::Lost(node) => (
                TimelineEventKind::Trigger,
                SourcedText::Own(say.fell_silent(node)),
                vec![node.clone()],
            ),
            EventLogKind::Came(node) => (
                TimelineEventKind::Trigger,
                SourcedText::Own(say.is_there(node)),
                vec![node.clone()],
            ),
            EventLogKind::Decided(why) => (
                TimelineEventKind::Decision,
                SourcedText::Crm(why.join("\n")),
                Vec::new(),
            ),
            EventLogKind::Done(_, event) => (
                TimelineEventKind::Action,
                SourcedText::Crm(operation_description(event)),
                event.about.clone(),
            ),
            EventLogKind::Away(service) => (
                TimelineEventKind::Outage,
                SourcedText::Own(say.was_away(service)),
                vec![service.clone()],
            ),
        };
        Self {
            until_ms,
            failed: matches!(&note.what, EventLogKind::Done(_, event) if event.failed)
                || matches!(note.what, EventLogKind::Lost(_)),
            ..Self::new(from_ms, sort, text, about)
        }
    }
}

/// Returns an operation's description without its duration, which is shown separately.
fn operation_description(event: &ClusterEventRecord) -> String {
    let took = event.took_ms.map(|ms| format!(", {ms} ms"));
    let text = took.and_then(|took| event.text.strip_suffix(&took));
    text.unwrap_or(&event.text).to_owned()
}

/// A group of related events, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Incident {
    pub(super) moments: Vec<TimelineEvent>,
}

impl Incident {
    /// Returns the start time of the first event.
    pub(super) fn start_ms(&self) -> i64 {
        let all = self.moments.iter();
        all.map(|it| it.from_ms).min().unwrap_or(0)
    }

    /// Returns the end time of the last event.
    pub(super) fn end_ms(&self) -> i64 {
        let all = self.moments.iter();
        all.map(|it| it.until_ms).max().unwrap_or(0)
    }

    /// Returns a short title: the incident's cause, or else its worst event.
    pub(super) fn title(&self, say: Locale) -> SourcedText {
        let first = |sort: TimelineEventKind| self.moments.iter().find(|it| it.sort == sort);
        let lost = self.moments.iter();
        let lost = lost.filter(|it| it.sort == TimelineEventKind::Trigger && it.failed);
        let lost: Vec<String> = lost.filter_map(|it| it.about.first().cloned()).collect();
        if let Some(change) = first(TimelineEventKind::Change) {
            return change.text.clone();
        }
        if !lost.is_empty() {
            return SourcedText::Own(say.were_lost(&say.format_list(&lost), lost.len()));
        }
        let failed = self.moments.iter().find(|it| it.failed);
        let told = failed
            .or(first(TimelineEventKind::Trigger))
            .or(first(TimelineEventKind::Action));
        let told = told.or(self.moments.first());
        told.map_or(SourcedText::Own(String::new()), |it| it.text.clone())
    }

    /// Returns the services that were down, with the duration in milliseconds.
    pub(super) fn outages(&self) -> impl Iterator<Item = (&str, i64)> {
        let all = self
            .moments
            .iter()
            .filter(|it| it.sort == TimelineEventKind::Outage);
        all.filter_map(|it| Some((it.about.first()?.as_str(), it.until_ms - it.from_ms)))
    }

    /// Returns whether any event is a failure.
    pub(super) fn has_failure(&self) -> bool {
        self.moments.iter().any(|it| it.failed)
    }
}

/// Groups events into incidents, oldest first. A configuration change starts a new incident, since
/// it causes what follows. So does a node loss, unless the current incident already has one.
pub(super) fn group_incidents(mut moments: Vec<TimelineEvent>) -> Vec<Incident> {
    moments.sort_by_key(|it| (it.from_ms, it.sort));
    let mut all: Vec<Incident> = Vec::new();
    for moment in moments {
        let is_loss = |it: &TimelineEvent| it.sort == TimelineEventKind::Trigger && it.failed;
        let goes_on = all.last().is_some_and(|last| {
            let begins = match moment.sort {
                TimelineEventKind::Change => true,
                _ => is_loss(&moment) && !last.moments.iter().any(is_loss),
            };
            moment.from_ms - last.end_ms() < INCIDENT_GAP_MS && !begins
        });
        match all.last_mut() {
            Some(last) if goes_on => last.moments.push(moment),
            _ => all.push(Incident {
                moments: vec![moment],
            }),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(
        from_ms: i64,
        lasts_ms: i64,
        sort: TimelineEventKind,
        about: &str,
        failed: bool,
    ) -> TimelineEvent {
        TimelineEvent {
            until_ms: from_ms + lasts_ms,
            failed,
            ..TimelineEvent::new(
                from_ms,
                sort,
                SourcedText::Own(format!("{about} {sort:?}")),
                vec![about.into()],
            )
        }
    }

    #[test]
    fn groups_a_node_loss_and_its_effects_into_one_incident() {
        let all = group_incidents(vec![
            moment(60_000, 0, TimelineEventKind::Change, "db", false),
            moment(1_400, 50, TimelineEventKind::Action, "web", false),
            moment(1_000, 300, TimelineEventKind::Trigger, "h2", true),
            moment(1_000, 450, TimelineEventKind::Outage, "web", false),
            moment(60_100, 9, TimelineEventKind::Action, "db", false),
            moment(61_000, 0, TimelineEventKind::Change, "web", false),
            moment(62_000, 500, TimelineEventKind::Trigger, "h3", true),
            moment(63_000, 500, TimelineEventKind::Trigger, "h1", true),
        ]);
        let told = all.iter().map(|it| it.title(Locale::En).text().to_owned());
        let told: Vec<_> = told.collect();
        assert_eq!(
            told,
            [
                "h2 was lost",
                "db Change",
                "web Change",
                "h3 and h1 were lost"
            ]
        );
        assert_eq!(all[0].outages().collect::<Vec<_>>(), [("web", 450)]);
        assert_eq!((all[0].start_ms(), all[0].end_ms()), (1_000, 1_450));
        assert!(all[0].has_failure() && !all[1].has_failure());
        assert_eq!(
            all[1].moments.len(),
            2,
            "what follows from a change is with it"
        );
    }
}
