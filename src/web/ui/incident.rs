//! Groups related events into incidents. Pure.

use super::changes::who;
use super::components::Words;
use crate::event_log::{Note, What};
use crate::fencer::{Action, Record, State};
use crate::i18n::Tongue;
use systole_admin::analysis::events::Event;
use systole_admin::ops::config_history::HistoryEntry;

/// Quiet period after which the next event starts a new incident.
const REST_MS: i64 = 10_000;

/// The kind of an event. Simultaneous events are listed in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sort {
    Change,
    Trigger,
    Decision,
    Action,
    Outage,
}

/// One event in the timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) from_ms: i64,
    pub(super) until_ms: i64,
    /// Whether the time is known only to the second.
    pub(super) rough: bool,
    pub(super) sort: Sort,
    pub(super) text: Words,
    /// The affected nodes and resources.
    pub(super) about: Vec<String>,
    /// The author of a change. Always in English, since it appears in filter URLs that users share.
    pub(super) by: Option<String>,
    /// The number of the configuration change.
    pub(super) change: Option<u64>,
    pub(super) failed: bool,
}

impl Moment {
    fn new(at_ms: i64, sort: Sort, text: Words, about: Vec<String>) -> Self {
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
    pub(super) fn change(say: Tongue, entry: &HistoryEntry) -> Self {
        let objects: Vec<String> = entry.objects.iter().map(|it| it.id.clone()).collect();
        let by = who(say, entry);
        let text = match (entry.comment.as_str(), objects.len()) {
            // The comment of the cluster's own change is self-explanatory.
            (comment, _) if !comment.is_empty() && entry.user.is_empty() && entry.uid.is_none() => {
                Words::Crm(comment.to_owned())
            }
            ("", 0) => Words::Own(say.changed_configuration(&by)),
            ("", 1..=3) => Words::Own(say.changed_these(&by, &say.names(&objects))),
            ("", many) => Words::Own(say.changed_many(&by, many)),
            (comment, _) => Words::Own(say.changed_it_for(&by, comment)),
        };
        Self {
            rough: true,
            by: Some(who(Tongue::En, entry)),
            change: Some(entry.number),
            ..Self::new(entry.time_s * 1000, Sort::Change, text, objects)
        }
    }

    /// Creates the event for a successful or failed fencing attempt.
    pub(super) fn fencing(record: &Record) -> Option<Self> {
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
        let text = Words::Crm(text);
        let about = vec![record.target.to_string(), record.origin.to_string()];
        Some(Self {
            failed,
            ..Self::new(record.completed_ms?, Sort::Action, text, about)
        })
    }

    /// Creates the event for a resource operation recorded in the CIB.
    pub(super) fn done(event: &Event) -> Self {
        Self {
            rough: true,
            failed: event.failed,
            ..Self::new(
                event.time_s * 1000,
                Sort::Action,
                Words::Crm(deed(event)),
                event.about.clone(),
            )
        }
    }

    /// Creates the event for an entry of the in-memory event log.
    pub(super) fn seen(say: Tongue, note: &Note) -> Self {
        let Note {
            from_ms, until_ms, ..
        } = *note;
        let (sort, text, about) = match &note.what {
            What::Lost(node) => (
                Sort::Trigger,
                Words::Own(say.fell_silent(node)),
                vec![node.clone()],
            ),
            What::Came(node) => (
                Sort::Trigger,
                Words::Own(say.is_there(node)),
                vec![node.clone()],
            ),
            What::Decided(why) => (Sort::Decision, Words::Crm(why.join("\n")), Vec::new()),
            What::Done(_, event) => (Sort::Action, Words::Crm(deed(event)), event.about.clone()),
            What::Away(service) => (
                Sort::Outage,
                Words::Own(say.was_away(service)),
                vec![service.clone()],
            ),
        };
        Self {
            until_ms,
            failed: matches!(&note.what, What::Done(_, event) if event.failed)
                || matches!(note.what, What::Lost(_)),
            ..Self::new(from_ms, sort, text, about)
        }
    }
}

/// Returns an operation's description without its duration, which is shown separately.
fn deed(event: &Event) -> String {
    let took = event.took_ms.map(|ms| format!(", {ms} ms"));
    let text = took.and_then(|took| event.text.strip_suffix(&took));
    text.unwrap_or(&event.text).to_owned()
}

/// A group of related events, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Incident {
    pub(super) moments: Vec<Moment>,
}

impl Incident {
    /// Returns the start time of the first event.
    pub(super) fn begins_ms(&self) -> i64 {
        let all = self.moments.iter();
        all.map(|it| it.from_ms).min().unwrap_or(0)
    }

    /// Returns the end time of the last event.
    pub(super) fn until_ms(&self) -> i64 {
        let all = self.moments.iter();
        all.map(|it| it.until_ms).max().unwrap_or(0)
    }

    /// Returns a short title: the incident's cause, or else its worst event.
    pub(super) fn title(&self, say: Tongue) -> Words {
        let first = |sort: Sort| self.moments.iter().find(|it| it.sort == sort);
        let lost = self.moments.iter();
        let lost = lost.filter(|it| it.sort == Sort::Trigger && it.failed);
        let lost: Vec<String> = lost.filter_map(|it| it.about.first().cloned()).collect();
        if let Some(change) = first(Sort::Change) {
            return change.text.clone();
        }
        if !lost.is_empty() {
            return Words::Own(say.were_lost(&say.names(&lost), lost.len()));
        }
        let failed = self.moments.iter().find(|it| it.failed);
        let told = failed.or(first(Sort::Trigger)).or(first(Sort::Action));
        let told = told.or(self.moments.first());
        told.map_or(Words::Own(String::new()), |it| it.text.clone())
    }

    /// Returns the services that were down, with the duration in milliseconds.
    pub(super) fn outages(&self) -> impl Iterator<Item = (&str, i64)> {
        let all = self.moments.iter().filter(|it| it.sort == Sort::Outage);
        all.filter_map(|it| Some((it.about.first()?.as_str(), it.until_ms - it.from_ms)))
    }

    /// Returns whether any event is a failure.
    pub(super) fn failed(&self) -> bool {
        self.moments.iter().any(|it| it.failed)
    }
}

/// Groups events into incidents, oldest first. A configuration change starts a new incident, since
/// it causes what follows. So does a node loss, unless the current incident already has one.
pub(super) fn incidents(mut moments: Vec<Moment>) -> Vec<Incident> {
    moments.sort_by_key(|it| (it.from_ms, it.sort));
    let mut all: Vec<Incident> = Vec::new();
    for moment in moments {
        let is_loss = |it: &Moment| it.sort == Sort::Trigger && it.failed;
        let goes_on = all.last().is_some_and(|last| {
            let begins = match moment.sort {
                Sort::Change => true,
                _ => is_loss(&moment) && !last.moments.iter().any(is_loss),
            };
            moment.from_ms - last.until_ms() < REST_MS && !begins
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

    fn moment(from_ms: i64, lasts_ms: i64, sort: Sort, about: &str, failed: bool) -> Moment {
        Moment {
            until_ms: from_ms + lasts_ms,
            failed,
            ..Moment::new(
                from_ms,
                sort,
                Words::Own(format!("{about} {sort:?}")),
                vec![about.into()],
            )
        }
    }

    #[test]
    fn groups_a_node_loss_and_its_effects_into_one_incident() {
        let all = incidents(vec![
            moment(60_000, 0, Sort::Change, "db", false),
            moment(1_400, 50, Sort::Action, "web", false),
            moment(1_000, 300, Sort::Trigger, "h2", true),
            moment(1_000, 450, Sort::Outage, "web", false),
            moment(60_100, 9, Sort::Action, "db", false),
            moment(61_000, 0, Sort::Change, "web", false),
            moment(62_000, 500, Sort::Trigger, "h3", true),
            moment(63_000, 500, Sort::Trigger, "h1", true),
        ]);
        let told = all.iter().map(|it| it.title(Tongue::En).text().to_owned());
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
        assert_eq!((all[0].begins_ms(), all[0].until_ms()), (1_000, 1_450));
        assert!(all[0].failed() && !all[1].failed());
        assert_eq!(
            all[1].moments.len(),
            2,
            "what follows from a change is with it"
        );
    }
}
