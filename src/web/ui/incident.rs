//! Groups related events into incidents. Pure.

use super::changes::author_name;
use super::components::SourcedText;
use super::events::describe;
use crate::event_log::{EventLogEntry, EventLogKind};
use crate::fencer::Record;
use crate::i18n::Locale;
use systole_admin::analysis::events::{ClusterEventRecord, config_change_event, fencing_event};
use systole_admin::analysis::problem_record::{RecordedProblem, Subject};
use systole_admin::ops::config_history::HistoryEntry;

/// Quiet period after which the next event starts a new incident.
const INCIDENT_GAP_MS: i64 = 10_000;
/// For this long after a node's problem has begun, its services' events belong to that problem.
const RECOVERY_MS: i64 = 120_000;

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
    /// If the event is a recorded problem: the subject of that.
    problem: Option<Subject>,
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
            problem: None,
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

    /// Creates the events for a recorded problem: its cause, and its outage or its end.
    pub(super) fn from_problem(
        locale: Locale,
        problem: &RecordedProblem,
        now_ms: i64,
    ) -> Vec<Self> {
        let event = |at_ms, kind, text| Self {
            is_approximate: true,
            ..Self::new(at_ms, kind, text, problem.about.clone())
        };
        let mut events = vec![Self {
            until_ms: problem.until_ms.unwrap_or(now_ms),
            failed: true,
            problem: Some(problem.subject.clone()),
            ..event(
                problem.from_ms,
                TimelineEventKind::Trigger,
                SourcedText::Crm(problem.cause.clone()),
            )
        }];
        let down_ms = problem.outage_ms(now_ms);
        if let Some(service) = problem.about.first().filter(|_| down_ms > 0) {
            let text = match problem.down_since_ms {
                Some(_) => locale.service_still_down(service),
                None => locale.service_was_down(service),
            };
            events.push(Self {
                until_ms: problem.from_ms.saturating_add_unsigned(down_ms),
                ..event(
                    problem.from_ms,
                    TimelineEventKind::Outage,
                    SourcedText::Localized(text),
                )
            });
        }
        let end = SourcedText::Crm(problem.latest.clone());
        events
            .extend((problem.until_ms).map(|at_ms| event(at_ms, TimelineEventKind::Decision, end)));
        events
    }

    /// Whether this event is a problem to which another event belongs.
    fn explains(&self, other: &Self) -> bool {
        let Some(subject) = &self.problem else {
            return false;
        };
        // A node is lost some time after it was last heard.
        let is_meanwhile = other.until_ms >= self.from_ms - INCIDENT_GAP_MS / 5
            && other.from_ms <= self.until_ms + INCIDENT_GAP_MS / 5;
        let age_ms = other.from_ms - self.from_ms;
        let related = match subject.node().is_some() && age_ms > RECOVERY_MS {
            true => &self.about[..self.about.len().min(1)],
            false => &self.about,
        };
        is_meanwhile
            && match other.kind {
                TimelineEventKind::Change => false,
                _ if other.is_quorum_loss => matches!(subject, Subject::Quorum(_)),
                _ if other
                    .problem
                    .as_ref()
                    .is_some_and(|it| it.resource().is_none()) =>
                {
                    false
                }
                TimelineEventKind::Decision if other.about.is_empty() => age_ms < INCIDENT_GAP_MS,
                _ => other.about.iter().any(|it| related.contains(it)),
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
            EventLogKind::NodeLeft(node) => (
                TimelineEventKind::Trigger,
                SourcedText::Localized(locale.node_shut_down(node)),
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
    /// Sorts the events, and drops a recorded outage that this process has measured itself.
    fn tidy(&mut self) {
        let is_outage = |it: &TimelineEvent| it.kind == TimelineEventKind::Outage;
        let measured = self
            .events
            .iter()
            .filter(|it| is_outage(it) && !it.is_approximate);
        let measured = Vec::from_iter(measured.map(|it| (it.about.clone(), it.until_ms)));
        self.events.retain(|it| {
            let is_covered = |(about, until_ms): &(Vec<String>, i64)| {
                about.iter().all(|id| it.about.contains(id))
                    && *until_ms + INCIDENT_GAP_MS / 5 >= it.until_ms
            };
            !(is_outage(it) && it.is_approximate && measured.iter().any(is_covered))
        });
        self.events.sort_by_key(|it| (it.from_ms, it.kind));
    }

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
        let lost = self.events.iter().filter(|it| it.problem.is_none());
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
        let headline = (self.events.iter().find(|it| it.problem.is_some()))
            .or(failed)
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

/// Groups events into incidents, oldest first. Each recorded problem is one, with the events that
/// concern its objects while it lasts.
pub(super) fn group_incidents(mut events: Vec<TimelineEvent>) -> Vec<Incident> {
    events.sort_by_key(|it| (it.problem.is_none(), it.from_ms, it.kind));
    let (mut all, mut unexplained) = (Vec::<Incident>::new(), Vec::new());
    for event in events {
        let explains = |it: &&mut Incident| {
            let mut problems = it.events.iter().take_while(|it| it.problem.is_some());
            problems.any(|it| it.explains(&event))
        };
        match all.iter_mut().rfind(explains) {
            Some(incident) => incident.events.push(event),
            None if event.problem.is_some() => all.push(Incident {
                events: vec![event],
            }),
            None => unexplained.push(event),
        }
    }
    all.iter_mut().for_each(Incident::tidy);
    all.extend(group_by_time(unexplained));
    all.sort_by_key(Incident::start_ms);
    all
}

/// Groups the events that belong to no problem. A configuration change starts a new incident, since
/// it causes what follows. The loss of a node or of quorum also starts one, unless the current
/// incident already contains such a loss.
fn group_by_time(events: Vec<TimelineEvent>) -> Vec<Incident> {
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
    fn recorded_problems_group_events_by_cause() {
        use systole_admin::analysis::problem_record::ProblemKind;
        let problem = |subject: &str, about: &[&str], from_ms, is_down: bool| {
            let problem = RecordedProblem {
                about: about.iter().map(ToString::to_string).collect(),
                down_since_ms: is_down.then_some(from_ms),
                ..RecordedProblem::new(ProblemKind::ServiceDown, subject, subject, "", from_ms)
            };
            TimelineEvent::from_problem(Locale::En, &problem, 300_000)
        };
        let observed = vec![
            event(1_000, 0, TimelineEventKind::Change, "mail", false),
            event(2_000, 0, TimelineEventKind::Action, "db", true),
            event(50_100, 0, TimelineEventKind::Action, "web", false),
            event(170_000, 0, TimelineEventKind::Trigger, "h3", true),
        ];
        let recorded = [
            problem("resource db", &["db"], 2_500, false),
            problem("node h2", &["h2", "web"], 50_000, false),
            problem("resource web", &["web"], 50_000, true),
        ];
        let all = group_incidents([observed, recorded.concat()].concat());
        let found = Vec::from_iter(
            all.iter()
                .map(|it| (it.title(Locale::En).text().to_owned(), it.events.len())),
        );
        let expected = [
            ("mail Change", 1),
            ("resource db", 2),
            ("node h2", 4),
            ("h3 was lost", 1),
        ];
        assert_eq!(
            found,
            expected.map(|(title, count)| (title.to_owned(), count))
        );
        assert_eq!(Vec::from_iter(all[2].outages()), [("web", 250_000)]);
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
