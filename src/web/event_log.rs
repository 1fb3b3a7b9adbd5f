//! Bounded in-memory log of the events that this process observed, with millisecond timestamps. The
//! CIB keeps only whole seconds, and only the last result of each operation.

use std::collections::{BTreeSet, VecDeque};

use super::outages::{LastHeard, Outage};
use crate::cib::Cib;
use crate::clock::{self, Mono};
use systole_admin::analysis::events::{ClusterEventRecord, OperationEvents, collect_operations};
use systole_admin::analysis::explain::{ExplainContext, summarize_changes};

/// Maximum number of entries.
const MAX_ENTRIES: usize = 1_000;
/// Interval after which the monotonic and wall clocks are compared again, in case the wall clock
/// was changed.
const CLOCK_RESYNC_MS: u64 = 60_000;
/// Delay after which a result counts as reported late. It exceeds the resolution of the recorded
/// time and small differences between the nodes' clocks.
const LATE_RESULT_MS: u64 = 3_000;
/// Maximum number of sentences per decision.
const MAX_SENTENCES: usize = 6;

/// One event. Times are Unix time in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct EventLogEntry {
    pub(super) from_ms: i64,
    pub(super) until_ms: i64,
    pub(super) kind: EventLogKind,
}

/// The kind of event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EventLogKind {
    /// A node was declared lost. The event starts when the node was last heard from.
    NodeLost(String),
    /// A node shut down.
    NodeLeft(String),
    /// A node came online.
    NodeOnline(String),
    /// This node had no quorum. While that lasts, the entry ends at the current time.
    NoQuorum,
    /// The actions that the cluster started, and why.
    Decision(Vec<String>),
    /// A resource operation completed; keyed by node, time in seconds and call id.
    Operation((String, i64, i64), Box<ClusterEventRecord>),
    /// A service outage.
    Outage(String),
}

/// The event log.
#[derive(Debug, Default)]
pub(super) struct EventLog {
    entries: VecDeque<EventLogEntry>,
    baseline: Option<CibBaseline>,
    /// Time of the latest event that triggers the policy engine, and the CIB at that time.
    /// [`Self::record_decision`] consumes it.
    pending_trigger: Option<(Mono, Cib)>,
    /// When this node lost quorum, while it has none.
    quorum_lost_at: Option<Mono>,
    /// A paired reading of both clocks, so that simultaneous events get the same timestamp.
    clock_anchor: Option<(Mono, i64)>,
}

#[derive(Debug)]
struct CibBaseline {
    operations: BTreeSet<(String, i64, i64)>,
    lost_nodes: BTreeSet<String>,
    configuration: (i64, i64),
}

fn has_shut_down(cib: &Cib, node: &str) -> bool {
    let mut states = cib.status().into_iter().flat_map(|it| it.children());
    let state = states.find(|it| it.get("uname") == Some(node));
    state.is_some_and(|it| {
        it.get("expected") == Some("down") && systole_admin::show::current_proof(it).is_none()
    })
}

impl EventLog {
    /// Records the differences from the previous CIB, as of time `at`. The first CIB only sets the
    /// baseline.
    pub(super) fn observe(
        &mut self,
        at: Mono,
        cib: &Cib,
        lost_nodes: &BTreeSet<String>,
        last_heard: &LastHeard,
    ) {
        let mut operations = OperationEvents::new();
        collect_operations(cib.root(), &mut operations);
        let version = cib.version();
        let now = CibBaseline {
            operations: operations.keys().cloned().collect(),
            lost_nodes: lost_nodes.clone(),
            configuration: (version.admin_epoch, version.epoch),
        };
        let Some(before) = self.baseline.replace(now) else {
            return;
        };
        let mut triggers_decision = before.configuration != (version.admin_epoch, version.epoch);
        for node in lost_nodes.difference(&before.lost_nodes) {
            if has_shut_down(cib, node) {
                self.record(at, at, EventLogKind::NodeLeft(node.clone()));
                continue;
            }
            let since = last_heard.get(node).map_or(at, |heard| at.min(*heard));
            self.record(since, at, EventLogKind::NodeLost(node.clone()));
            triggers_decision = true;
        }
        for node in before.lost_nodes.difference(lost_nodes) {
            self.record(at, at, EventLogKind::NodeOnline(node.clone()));
        }
        operations.retain(|key, _| !before.operations.contains(key));
        triggers_decision |= operations.values().any(|event| event.failed);
        self.record_operations(at, operations);
        if triggers_decision {
            self.pending_trigger = Some((at, cib.clone()));
        }
    }

    /// Records the operations in the local CIB of a node without quorum. They reach the replicated
    /// CIB only when quorum returns, if at all.
    pub(super) fn observe_isolated(&mut self, at: Mono, cib: &Cib) {
        let mut operations = OperationEvents::new();
        collect_operations(cib.root(), &mut operations);
        let Some(baseline) = &self.baseline else {
            return;
        };
        operations.retain(|key, _| !baseline.operations.contains(key));
        self.record_operations(at, operations);
    }

    /// Records operations that this process learned of at `at`, unless they are already in the log.
    fn record_operations(&mut self, at: Mono, mut operations: OperationEvents) {
        operations.retain(|_, event| !event.routine);
        if operations.is_empty() {
            return;
        }
        for entry in &self.entries {
            if let EventLogKind::Operation(key, _) = &entry.kind {
                operations.remove(key);
            }
        }
        for (key, event) in operations {
            let took_ms = event.took_ms.unwrap_or(0);
            // A result that was reported late, as after a loss of quorum, keeps its recorded time.
            let recorded_ms = event
                .time_s
                .saturating_mul(1000)
                .saturating_add_unsigned(took_ms);
            let late_ms = u64::try_from(self.wall_ms(at).saturating_sub(recorded_ms)).unwrap_or(0);
            let until = at.minus(if late_ms > LATE_RESULT_MS { late_ms } else { 0 });
            let kind = EventLogKind::Operation(key, Box::new(event));
            self.record(until.minus(took_ms), until, kind);
        }
    }

    /// Records that this node has lost quorum.
    pub(super) fn lose_quorum(&mut self, at: Mono) {
        self.quorum_lost_at.get_or_insert(at);
    }

    /// Records that this node has quorum again.
    pub(super) fn regain_quorum(&mut self, at: Mono) {
        if let Some(since) = self.quorum_lost_at.take() {
            self.record(since, at, EventLogKind::NoQuorum);
        }
    }

    /// Records outages that have ended.
    pub(super) fn record_outages(&mut self, outages: Vec<Outage>) {
        for it in outages {
            self.record(it.from, it.until, EventLogKind::Outage(it.service));
        }
    }

    /// Records how the cluster reacts to the latest event, and why. Both are found by running the
    /// policy engine on the CIB from the time of that event.
    pub(super) fn record_decision(&mut self) {
        let Some((at, cib)) = self.pending_trigger.take() else {
            return;
        };
        let why = summarize_changes(
            &ExplainContext::from_cib(cib, Some(true), false).outcome,
            MAX_SENTENCES,
        );
        let is_new = |entry: &EventLogEntry| !matches!(&entry.kind, EventLogKind::Decision(known) if *known == why);
        if !why.is_empty() && self.entries.iter().rev().take(MAX_SENTENCES).all(is_new) {
            self.record(at, at, EventLogKind::Decision(why));
        }
    }

    /// Prepends events from before the first observed one. `past` is ordered oldest first.
    pub(super) fn backfill(&mut self, past: Vec<EventLogEntry>) {
        let first = self.entries.front().map_or(i64::MAX, |it| it.from_ms);
        let capacity = MAX_ENTRIES.saturating_sub(self.entries.len());
        let before = past.into_iter().rev().filter(|it| it.from_ms < first);
        before
            .take(capacity)
            .for_each(|it| self.entries.push_front(it));
    }

    /// Returns all events in the order in which they were observed.
    pub(super) fn entries(&self) -> Vec<EventLogEntry> {
        let ongoing = self.quorum_lost_at.map(|since| EventLogEntry {
            from_ms: self.wall_ms(since),
            until_ms: self.wall_ms(Mono::now()),
            kind: EventLogKind::NoQuorum,
        });
        self.entries.iter().cloned().chain(ongoing).collect()
    }

    /// Converts a time to Unix time in milliseconds.
    fn wall_ms(&self, at: Mono) -> i64 {
        let (then, then_ms) = self.clock_anchor_at(at);
        let later = then_ms.saturating_add_unsigned(at.since(then));
        later.saturating_sub_unsigned(then.since(at))
    }

    fn clock_anchor_at(&self, at: Mono) -> (Mono, i64) {
        let anchor = self
            .clock_anchor
            .filter(|(then, _)| at.since(*then) < CLOCK_RESYNC_MS);
        anchor.unwrap_or_else(|| (Mono::now(), clock::wall_ms()))
    }

    fn record(&mut self, from: Mono, until: Mono, kind: EventLogKind) {
        self.clock_anchor = Some(self.clock_anchor_at(until));
        if self.entries.len() == MAX_ENTRIES {
            self.entries.pop_front();
        }
        self.entries.push_back(EventLogEntry {
            from_ms: self.wall_ms(from),
            until_ms: self.wall_ms(until),
            kind,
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
        let now_s = clock::wall_s();
        let op = |call: u8, task: &str| {
            format!(
                "<lrm_rsc_op id='db_{task}' operation='{task}' call-id='{call}' rc-code='0' op-status='0' interval='0' \
                 exec-time='40' last-rc-change='{now_s}' transition-key='1:1:0:x'/>"
            )
        };
        let mut log = EventLog::default();
        let (none, lost) = (BTreeSet::new(), BTreeSet::from(["h2".to_owned()]));
        let now = Mono::now();
        let last_heard = &LastHeard::from([("h2".to_owned(), now.minus(500))]);
        log.observe(now, &cib(1, &op(1, "stop")), &none, last_heard);
        assert_eq!(log.entries(), [], "the first CIB only sets the baseline");
        let both = op(1, "stop") + &op(2, "start");
        log.observe(now, &cib(1, &both), &lost, last_heard);
        log.observe(now, &cib(1, &both), &none, last_heard);
        let entries: Vec<_> = log.entries();
        let durations: Vec<_> = entries.iter().map(|it| it.until_ms - it.from_ms).collect();
        assert_eq!(durations, [500, 40, 0]);
        assert_eq!(entries[0].kind, EventLogKind::NodeLost("h2".into()));
        assert!(
            matches!(&entries[1].kind, EventLogKind::Operation(key, _) if *key == ("h1".into(), now_s, 2)),
            "{entries:?}"
        );
        assert_eq!(entries[2].kind, EventLogKind::NodeOnline("h2".into()));
        let decided = |ms: i64| EventLogEntry {
            from_ms: ms,
            until_ms: ms,
            kind: EventLogKind::Decision(vec![ms.to_string()]),
        };
        log.backfill(vec![decided(1), decided(2), decided(i64::MAX)]);
        assert_eq!(log.entries()[..2], [decided(1), decided(2)]);
        assert_eq!(
            log.entries().len(),
            5,
            "entries after the first observed event are not backfilled"
        );
    }
}
