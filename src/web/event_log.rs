//! Bounded in-memory log of the events that this process observed, with millisecond timestamps. The
//! CIB keeps only whole seconds, and only the last result of each operation.

use std::collections::{BTreeSet, VecDeque};

use super::outages::Outage;
use crate::cib::Cib;
use crate::clock::{self, Mono};
use systole_admin::analysis::events::{ClusterEventRecord, OperationEvents, collect_operations};
use systole_admin::analysis::explain::{ExplainContext, summarize_changes};

/// Maximum number of entries.
const MAX_ENTRIES: usize = 1_000;
/// Interval after which the monotonic and wall clocks are compared again, in case the time was set.
const CLOCK_RESYNC_MS: u64 = 60_000;
/// Maximum number of sentences per decision.
const MAX_SENTENCES: usize = 6;

/// One event. Times are Unix time in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct EventLogEntry {
    pub(super) from_ms: i64,
    pub(super) until_ms: i64,
    pub(super) what: EventLogKind,
}

/// The kind of event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EventLogKind {
    /// A node was declared lost; the event starts when it was last heard.
    Lost(String),
    /// A node came online.
    Came(String),
    /// The actions that the cluster started, and why.
    Decided(Vec<String>),
    /// A resource operation completed; keyed by node, time in seconds and call id.
    Done((String, i64, i64), Box<ClusterEventRecord>),
    /// A service outage.
    Away(String),
}

/// The event log.
#[derive(Debug, Default)]
pub(super) struct EventLog {
    notes: VecDeque<EventLogEntry>,
    known: Option<CibBaseline>,
    /// The latest event to which the cluster will react, with the CIB at that time.
    asks: Option<(Mono, Cib)>,
    /// A paired reading of both clocks, so that simultaneous events get the same timestamp.
    compared: Option<(Mono, i64)>,
}

#[derive(Debug)]
struct CibBaseline {
    operations: BTreeSet<(String, i64, i64)>,
    gone: BTreeSet<String>,
    configuration: (i64, i64),
}

impl EventLog {
    /// Records the differences from the previous CIB, as of time `at`. The first CIB only sets the
    /// baseline.
    pub(super) fn observe(
        &mut self,
        at: Mono,
        cib: &Cib,
        gone: &BTreeSet<String>,
        heard: impl Fn(&str) -> Option<Mono>,
    ) {
        let mut operations = OperationEvents::new();
        collect_operations(cib.root(), &mut operations);
        let version = cib.version();
        let now = CibBaseline {
            operations: operations.keys().cloned().collect(),
            gone: gone.clone(),
            configuration: (version.admin_epoch, version.epoch),
        };
        let Some(before) = self.known.replace(now) else {
            return;
        };
        let mut asks = before.configuration != (version.admin_epoch, version.epoch);
        for node in gone.difference(&before.gone) {
            let since = heard(node).map_or(at, |heard| heard.min(at));
            self.record(since, at, EventLogKind::Lost(node.clone()));
            asks = true;
        }
        for node in before.gone.difference(gone) {
            self.record(at, at, EventLogKind::Came(node.clone()));
        }
        for (key, event) in operations {
            if before.operations.contains(&key) || event.routine {
                continue;
            }
            asks |= event.failed;
            let from = at.minus(event.took_ms.unwrap_or(0));
            self.record(from, at, EventLogKind::Done(key, Box::new(event)));
        }
        if asks {
            self.asks = Some((at, cib.clone()));
        }
    }

    /// Records outages that have ended.
    pub(super) fn record_outages(&mut self, outages: Vec<Outage>) {
        for it in outages {
            self.record(it.from, it.until, EventLogKind::Away(it.service));
        }
    }

    /// Records how the cluster reacts to the latest event and why, by running the policy engine on
    /// the same CIB.
    pub(super) fn record_decision(&mut self) {
        let Some((at, cib)) = self.asks.take() else {
            return;
        };
        let why = summarize_changes(
            &ExplainContext::from_cib(cib, Some(true), false).outcome,
            MAX_SENTENCES,
        );
        let is_new = |note: &EventLogEntry| !matches!(&note.what, EventLogKind::Decided(known) if *known == why);
        if !why.is_empty() && self.notes.iter().rev().take(MAX_SENTENCES).all(is_new) {
            self.record(at, at, EventLogKind::Decided(why));
        }
    }

    /// Prepends events from before the first observed one. `past` is ordered oldest first.
    pub(super) fn backfill(&mut self, past: Vec<EventLogEntry>) {
        let first = self.notes.front().map_or(i64::MAX, |it| it.from_ms);
        let room = MAX_ENTRIES.saturating_sub(self.notes.len());
        let before = past.into_iter().rev().filter(|it| it.from_ms < first);
        before.take(room).for_each(|it| self.notes.push_front(it));
    }

    /// Returns all events in the order in which they were observed.
    pub(super) fn entries(&self) -> Vec<EventLogEntry> {
        self.notes.iter().cloned().collect()
    }

    fn record(&mut self, from: Mono, until: Mono, what: EventLogKind) {
        let known = self
            .compared
            .filter(|(then, _)| until.since(*then) < CLOCK_RESYNC_MS);
        let (then, then_ms) = known.unwrap_or_else(|| (Mono::now(), clock::wall_ms()));
        self.compared = Some((then, then_ms));
        let ms = |at: Mono| {
            let later = then_ms.saturating_add_unsigned(at.since(then));
            later.saturating_sub_unsigned(then.since(at))
        };
        if self.notes.len() == MAX_ENTRIES {
            self.notes.pop_front();
        }
        self.notes.push_back(EventLogEntry {
            from_ms: ms(from),
            until_ms: ms(until),
            what,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    fn cib(epoch: u64, ops: &str) -> Cib {
        let text = format!(
            "<cib validate-with='pacemaker-4.0' admin_epoch='0' epoch='{epoch}' num_updates='0'><configuration/><status>\
             <node_state id='1' uname='h1'><lrm id='1'><lrm_resources><lrm_resource id='db'>{ops}</lrm_resource></lrm_resources></lrm>\
             </node_state></status></cib>"
        );
        Cib::parse(&text, &Limits::CIB).expect("well-formed")
    }

    #[test]
    fn records_new_events_with_their_times() {
        let op = |call: u8, task: &str| {
            format!(
                "<lrm_rsc_op id='db_{task}' operation='{task}' call-id='{call}' rc-code='0' op-status='0' interval='0' \
                 exec-time='40' last-rc-change='9' transition-key='1:1:0:x'/>"
            )
        };
        let mut diary = EventLog::default();
        let (none, lost) = (BTreeSet::new(), BTreeSet::from(["h2".to_owned()]));
        let now = Mono::now();
        let heard = |_: &str| Some(now.minus(500));
        diary.observe(now, &cib(1, &op(1, "stop")), &none, heard);
        assert_eq!(diary.entries(), [], "who has just come saw nothing happen");
        let both = op(1, "stop") + &op(2, "start");
        diary.observe(now, &cib(1, &both), &lost, heard);
        diary.observe(now, &cib(1, &both), &none, heard);
        let told: Vec<_> = diary.entries();
        let lasted: Vec<_> = told.iter().map(|it| it.until_ms - it.from_ms).collect();
        assert_eq!(lasted, [500, 40, 0]);
        assert_eq!(told[0].what, EventLogKind::Lost("h2".into()));
        assert!(
            matches!(&told[1].what, EventLogKind::Done(key, _) if *key == ("h1".into(), 9, 2)),
            "{told:?}"
        );
        assert_eq!(told[2].what, EventLogKind::Came("h2".into()));
        let decided = |ms: i64| EventLogEntry {
            from_ms: ms,
            until_ms: ms,
            what: EventLogKind::Decided(vec![ms.to_string()]),
        };
        diary.backfill(vec![decided(1), decided(2), decided(i64::MAX)]);
        assert_eq!(diary.entries()[..2], [decided(1), decided(2)]);
        assert_eq!(diary.entries().len(), 5, "what was seen needs no memory");
    }
}
