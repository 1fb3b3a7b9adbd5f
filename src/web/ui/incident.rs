//! Groups related events into incidents. Pure.

use super::changes::author_name;
use super::components::SourcedText;
use super::events::describe;
use crate::event_log::{EventLogEntry, EventLogKind};
use crate::fencer::Record;
use crate::i18n::Locale;
use systole_admin::analysis::events::{ClusterEventRecord, config_change_event, fencing_event};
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
    pub(super) is_approximate: bool,
    pub(super) kind: TimelineEventKind,
    pub(super) text: SourcedText,
    /// The affected nodes and resources.
    pub(super) about: Vec<String>,
    /// The author of a change. Always in English, since it appears in filter URLs that users share.
    pub(super) by: Option<String>,
    /// The number of the configuration change.
    pub(super) change: Option<u64>,
    pub(super) failed: bool,
    /// Whether the event is a period without quorum.
    is_quorum_loss: bool,
}

impl TimelineEvent {
    fn new(at_ms: i64, kind: TimelineEventKind, text: SourcedText, about: Vec<String>) -> Self {
        Self {
            from_ms: at_ms,
            until_ms: at_ms,
            is_approximate: false,
            kind,
            text,
            about,
            by: None,
            change: None,
            failed: false,
            is_quorum_loss: false,
        }
    }

    /// Creates the event for a configuration change.
    pub(super) fn from_change(locale: Locale, entry: &HistoryEntry) -> Self {
        let objects: Vec<String> = entry.objects.iter().map(|it| it.id.clone()).collect();
        let text = describe(locale, &config_change_event(entry));
        Self {
            is_approximate: true,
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
    pub(super) fn from_fencing(locale: Locale, record: &Record) -> Option<Self> {
        let event = fencing_event(record)?;
        Some(Self {
            failed: event.failed,
            ..Self::new(
                record.completed_ms?,
                TimelineEventKind::Action,
                describe(locale, &event),
                event.about,
            )
        })
    }

    /// Creates the event for a resource operation recorded in the CIB.
    pub(super) fn from_operation(locale: Locale, event: &ClusterEventRecord) -> Self {
        Self {
            is_approximate: true,
            failed: event.failed,
            ..Self::new(
                event.time_s * 1000,
                TimelineEventKind::Action,
                describe(locale, event),
                event.about.clone(),
            )
        }
    }

    /// Creates the event for an entry of the in-memory event log.
    pub(super) fn from_log_entry(locale: Locale, entry: &EventLogEntry) -> Self {
        let EventLogEntry {
            from_ms, until_ms, ..
        } = *entry;
        let (kind, text, about) = match &entry.kind {
            EventLogKind::NodeLost(node) => (
                TimelineEventKind::Trigger,
                SourcedText::Localized(locale.node_declared_lost(node)),
                vec![node.clone()],
            ),
            EventLogKind::NodeOnline(node) => (
                TimelineEventKind::Trigger,
                SourcedText::Localized(locale.node_came_online(node)),
                vec![node.clone()],
            ),
            EventLogKind::NoQuorum => (
                TimelineEventKind::Trigger,
                SourcedText::Localized(locale.quorum_was_lost().to_owned()),
                Vec::new(),
            ),
            EventLogKind::Decision(why) => (
                TimelineEventKind::Decision,
                SourcedText::Crm(why.join("\n")),
                Vec::new(),
            ),
            EventLogKind::Operation(_, event) => (
                TimelineEventKind::Action,
                describe(locale, event),
                event.about.clone(),
            ),
            EventLogKind::Outage(service) => (
                TimelineEventKind::Outage,
                SourcedText::Localized(locale.service_was_down(service)),
                vec![service.clone()],
            ),
        };
        Self {
            until_ms,
            failed: matches!(&entry.kind, EventLogKind::Operation(_, event) if event.failed)
                || matches!(
                    entry.kind,
                    EventLogKind::NodeLost(_) | EventLogKind::NoQuorum
                ),
            is_quorum_loss: entry.kind == EventLogKind::NoQuorum,
            ..Self::new(from_ms, kind, text, about)
        }
    }
}

/// A group of related events, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Incident {
    pub(super) events: Vec<TimelineEvent>,
}

impl Incident {
    /// Returns the start time of the first event.
    pub(super) fn start_ms(&self) -> i64 {
        let all = self.events.iter();
        all.map(|it| it.from_ms).min().unwrap_or(0)
    }

    /// Returns the end time of the last event.
    pub(super) fn end_ms(&self) -> i64 {
        let all = self.events.iter();
        all.map(|it| it.until_ms).max().unwrap_or(0)
    }

    /// Returns a short title: the incident's cause, or else its worst event.
    pub(super) fn title(&self, locale: Locale) -> SourcedText {
        let first = |kind: TimelineEventKind| self.events.iter().find(|it| it.kind == kind);
        let lost = self.events.iter();
        let lost = lost.filter(|it| it.kind == TimelineEventKind::Trigger && it.failed);
        let lost: Vec<String> = lost.filter_map(|it| it.about.first().cloned()).collect();
        if let Some(loss) = self.events.iter().find(|it| it.is_quorum_loss) {
            return loss.text.clone();
        }
        if let Some(change) = first(TimelineEventKind::Change) {
            return change.text.clone();
        }
        if !lost.is_empty() {
            return SourcedText::Localized(
                locale.were_lost(&locale.format_list(&lost), lost.len()),
            );
        }
        let failed = self.events.iter().find(|it| it.failed);
        let headline = failed
            .or(first(TimelineEventKind::Trigger))
            .or(first(TimelineEventKind::Action));
        let headline = headline.or(self.events.first());
        headline.map_or(SourcedText::Localized(String::new()), |it| it.text.clone())
    }

    /// Returns the services that were down, with the duration in milliseconds.
    pub(super) fn outages(&self) -> impl Iterator<Item = (&str, i64)> {
        let all = self
            .events
            .iter()
            .filter(|it| it.kind == TimelineEventKind::Outage);
        all.filter_map(|it| Some((it.about.first()?.as_str(), it.until_ms - it.from_ms)))
    }

    /// Returns whether any event is a failure.
    pub(super) fn has_failure(&self) -> bool {
        self.events.iter().any(|it| it.failed)
    }
}

/// Groups events into incidents, oldest first. A configuration change starts a new incident, since
/// it causes what follows. The loss of a node or of quorum also starts one, unless the current
/// incident already contains such a loss.
pub(super) fn group_incidents(mut events: Vec<TimelineEvent>) -> Vec<Incident> {
    events.sort_by_key(|it| (it.from_ms, it.kind));
    let mut all: Vec<Incident> = Vec::new();
    for event in events {
        let is_loss = |it: &TimelineEvent| it.kind == TimelineEventKind::Trigger && it.failed;
        let continues = all.last().is_some_and(|last| {
            let starts_incident = match event.kind {
                TimelineEventKind::Change => true,
                // The outages that a loss of quorum causes can begin before the lease expires.
                _ if event.is_quorum_loss => {
                    last.end_ms() < event.from_ms && !last.events.iter().any(is_loss)
                }
                _ => is_loss(&event) && !last.events.iter().any(is_loss),
            };
            event.from_ms - last.end_ms() < INCIDENT_GAP_MS && !starts_incident
        });
        match all.last_mut() {
            Some(last) if continues => last.events.push(event),
            _ => all.push(Incident {
                events: vec![event],
            }),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(
        from_ms: i64,
        duration_ms: i64,
        kind: TimelineEventKind,
        about: &str,
        failed: bool,
    ) -> TimelineEvent {
        TimelineEvent {
            until_ms: from_ms + duration_ms,
            failed,
            ..TimelineEvent::new(
                from_ms,
                kind,
                SourcedText::Localized(format!("{about} {kind:?}")),
                vec![about.into()],
            )
        }
    }

    #[test]
    fn groups_a_node_loss_and_its_effects_into_one_incident() {
        let all = group_incidents(vec![
            event(60_000, 0, TimelineEventKind::Change, "db", false),
            event(1_400, 50, TimelineEventKind::Action, "web", false),
            event(1_000, 300, TimelineEventKind::Trigger, "h2", true),
            event(1_000, 450, TimelineEventKind::Outage, "web", false),
            event(60_100, 9, TimelineEventKind::Action, "db", false),
            event(61_000, 0, TimelineEventKind::Change, "web", false),
            event(62_000, 500, TimelineEventKind::Trigger, "h3", true),
            event(63_000, 500, TimelineEventKind::Trigger, "h1", true),
        ]);
        let titles = all.iter().map(|it| it.title(Locale::En).text().to_owned());
        let titles: Vec<_> = titles.collect();
        assert_eq!(
            titles,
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
            all[1].events.len(),
            2,
            "a change and its actions form one incident"
        );
    }
}
