//! Turns executor reports into batched writes to the status section. Reports that are meant only
//! for the coordinator are separated out. The coordinator sees a result only as a CIB change.

mod superseded;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::claims::OwnershipClaims;
use super::stop_rules::StopRules;
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record::{self, FailCountOffsets};
use crate::cib::{Cib, Command};
use crate::executor::{Event, Execution, Report};
use crate::terms::{NodeId, NodeName, RscId, TransitionKey, Verb};
pub use systole_protocol::node::flatten_transactions;

/// The reports in one write.
#[derive(Debug, Clone)]
pub struct ReportBatch {
    identity: NodeIdentity,
    reports: Vec<Report>,
    /// The stop rules that supply the expiry commitments of new claims. A remote node has none.
    rules: Option<Arc<StopRules>>,
    /// Whether a start must be the only claim; see `OwnershipClaims::is_exclusive`.
    pub is_exclusive: bool,
    /// The incarnation of the queue from which the batch was taken.
    incarnation: ReportIncarnation,
}

impl ReportBatch {
    /// Takes the next reports that can be written together from the front of the queue. Returns
    /// `None` if the queue is empty.
    pub fn take_next(waiting: &mut VecDeque<Report>, me: NodeId, name: &NodeName) -> Option<Self> {
        Self::take_next_for(waiting, &NodeIdentity::new(me, name.clone()))
    }

    /// Like [`Self::take_next`], for any node, including a remote one.
    pub fn take_next_for(waiting: &mut VecDeque<Report>, identity: &NodeIdentity) -> Option<Self> {
        let mut reports = Vec::new();
        let mut with_results = BTreeSet::new();
        while let Some(report) =
            waiting.pop_front_if(|next| !would_hide_result(next, &with_results))
        {
            if let Report::Result(execution) = &report {
                with_results.insert(execution.op.rsc.clone());
            }
            reports.push(report);
        }
        (!reports.is_empty()).then(|| Self {
            identity: identity.clone(),
            reports,
            rules: None,
            is_exclusive: false,
            incarnation: (0, None),
        })
    }

    /// Returns the write for this batch, or `None` if no report affects the CIB. The write is
    /// rejected if the `node_state` records a different incarnation. This keeps a late result from
    /// applying to a node that has since been fenced or reprobed. // rules/safety S10
    pub fn command(&self, cib: &Cib, incarnation: Option<u64>) -> Option<Command> {
        let rules = FailCountOffsets::from_cib(cib);
        let identity = &self.identity;
        let commands = self.reports.iter().filter_map(|report| {
            Some(match report {
                Report::Pending(execution) => {
                    record::pending(identity, &to_history_record(execution))
                }
                Report::Result(execution) => {
                    record::result(identity, &to_history_record(execution), rules)
                }
                // If a stop or promotion cancelled the recurring operation implicitly, keep its
                // history entry, because no action requested the cancellation.
                Report::Cancelled { by: None, .. } => return None,
                Report::Cancelled {
                    op, call_id, key, ..
                } => record::cancelled(identity, op, *call_id, key.as_ref()),
                Report::Withdrawn { op, key } => record::withdrawn(identity, op, key),
                Report::Forgotten { rsc, .. } => record::delete_resource_history(identity, rsc),
                Report::Known(all) => {
                    let all: Vec<_> = all.iter().map(to_history_record).collect();
                    record::merge_history(identity, &all)
                }
                Report::NotDone { .. } => return None,
            })
        });
        let claims = OwnershipClaims {
            cib,
            identity,
            incarnation,
            rules: self.rules.as_deref(),
            is_exclusive: self.is_exclusive,
        };
        let claims = self
            .reports
            .iter()
            .flat_map(|report| claims.commands(report));
        let deletions =
            (self.reports.iter()).flat_map(|it| superseded::deletions(cib, identity, it));
        let mut commands = flatten_transactions(deletions.chain(commands).chain(claims).collect());
        if commands.is_empty() {
            return None;
        }
        if let Some(incarnation) = incarnation {
            commands.insert(0, record::require_incarnation(identity, incarnation));
        }
        Some(Command::transaction(commands))
    }

    /// Extends the batch's write with the stop times of the probed resources. A stop without quorum is never recorded,
    /// so other nodes could not tell when the outage began.
    #[doc(hidden)]
    pub fn add_stop_times(
        &self,
        command: Command,
        stop_time: impl Fn(&RscId) -> Option<i64>,
    ) -> Command {
        let times = self.reports.iter().filter_map(|report| match report {
            Report::Result(Execution { op, .. })
                if op.task == Verb::Monitor && op.interval_ms == 0 =>
            {
                Some(record::stop_time(
                    &self.identity,
                    &op.rsc,
                    stop_time(&op.rsc)?,
                ))
            }
            _ => None,
        });
        let commands = std::iter::once(command).chain(times).collect();
        Command::transaction(flatten_transactions(commands))
    }

    /// Handles a rejected write. The cause may be an exclusive claim of a pending entry, so all
    /// other reports return to the front of the queue, to be written without those entries.
    pub fn requeue_results(&mut self, waiting: &mut VecDeque<Report>) {
        let is_pending = |report: &Report| matches!(report, Report::Pending(_));
        if self.reports.iter().any(is_pending) {
            let others: Vec<Report> = self.reports.extract_if(.., |it| !is_pending(it)).collect();
            (others.into_iter().rev()).for_each(|report| waiting.push_front(report));
        }
    }

    /// Returns the executor events that acknowledge the batch's pending entries.
    pub fn confirmations(&self, written: bool) -> impl Iterator<Item = Event> {
        self.reports.iter().filter_map(move |report| match report {
            Report::Pending(execution) if written => Some(Event::PendingWritten(execution.ticket)),
            Report::Pending(execution) => Some(Event::PendingLost(execution.ticket)),
            _ => None,
        })
    }

    /// Returns the actions whose results are lost if the write is rejected.
    pub fn unrecorded_actions(&self) -> impl Iterator<Item = (&TransitionKey, String)> {
        self.reports.iter().filter_map(|report| match report {
            Report::Result(e) => {
                Some((&e.key, format!("{}: the cluster rejected its result", e.op)))
            }
            _ => None,
        })
    }
}

/// Identifies when a report was made: the node's number of quorum losses so far, and its
/// incarnation at that time.
pub type ReportIncarnation = (u64, Option<u64>);

/// Queue of unwritten reports from one incarnation. Reports of an earlier incarnation are
/// discarded, because the node's resources are probed again for each new incarnation.
#[derive(Debug)]
pub struct ReportQueue {
    identity: NodeIdentity,
    incarnation: ReportIncarnation,
    reports: VecDeque<Report>,
    /// The node's current stop rules; `None` until it has its first stop plan.
    pub rules: Option<Arc<StopRules>>,
}

impl ReportQueue {
    /// Creates the empty queue of a node.
    pub fn new(me: NodeId, name: &NodeName) -> Self {
        Self {
            identity: NodeIdentity::new(me, name.clone()),
            incarnation: (0, None),
            reports: VecDeque::new(),
            rules: None,
        }
    }

    /// Returns the incarnation of the current or most recent reports.
    pub fn incarnation(&self) -> ReportIncarnation {
        self.incarnation
    }

    /// Whether no report waits.
    pub fn is_empty(&self) -> bool {
        self.reports.is_empty()
    }

    /// Queues reports and discards those of another incarnation. Returns the resulting executor
    /// events.
    pub fn enqueue(&mut self, incarnation: ReportIncarnation, reports: Vec<Report>) -> Vec<Event> {
        let lost = match incarnation == self.incarnation {
            true => Vec::new(),
            false => self.discard_all(),
        };
        self.incarnation = incarnation;
        self.reports.extend(reports);
        lost
    }

    /// Discards all queued reports.
    pub fn discard_all(&mut self) -> Vec<Event> {
        let mut lost = Vec::new();
        while let Some(batch) = ReportBatch::take_next_for(&mut self.reports, &self.identity) {
            lost.extend(batch.confirmations(false));
        }
        lost
    }

    /// Handles the rejection of the batch that was taken last; see [`ReportBatch::requeue_results`].
    pub fn requeue_results(&mut self, batch: &mut ReportBatch) {
        if batch.incarnation == self.incarnation {
            batch.requeue_results(&mut self.reports);
        }
    }

    /// Returns the next batch and its write, or `None` if no queued report affects the CIB.
    pub fn next_batch(&mut self, cib: &Cib) -> Option<(ReportBatch, Command)> {
        loop {
            let mut batch = ReportBatch::take_next_for(&mut self.reports, &self.identity)?;
            batch.rules.clone_from(&self.rules);
            batch.is_exclusive = self.rules.is_some();
            batch.incarnation = self.incarnation;
            if let Some(command) = batch.command(cib, self.incarnation.1) {
                return Some((batch, command));
            }
        }
    }
}

/// Whether adding this report to a batch could overwrite a result that is already in the batch.
/// `with_results` lists the resources that have a result in the batch.
fn would_hide_result(report: &Report, with_results: &BTreeSet<RscId>) -> bool {
    match report {
        Report::Pending(e) | Report::Result(e) => with_results.contains(&e.op.rsc),
        Report::Cancelled { op, .. } | Report::Withdrawn { op, .. } => {
            with_results.contains(&op.rsc)
        }
        Report::Forgotten { rsc, .. } => with_results.contains(rsc),
        Report::Known(_) => !with_results.is_empty(),
        Report::NotDone { .. } => false,
    }
}

/// Returns the actions that are complete once reported, regardless of the CIB.
pub fn completed_actions(reports: &[Report]) -> impl Iterator<Item = &TransitionKey> {
    reports.iter().filter_map(|report| match report {
        Report::Cancelled {
            by: Some(by),
            call_id: None,
            ..
        } => Some(by),
        _ => None,
    })
}

/// Returns the actions that will not be executed, with the reasons.
pub fn rejected_actions(reports: &[Report]) -> impl Iterator<Item = (&TransitionKey, &str)> {
    reports.iter().filter_map(|report| match report {
        Report::NotDone { key, why: reason } => Some((key, reason.as_str())),
        _ => None,
    })
}

/// Converts an executor result to a CIB history record.
fn to_history_record(e: &Execution) -> record::Execution {
    record::Execution {
        agent: e.agent.clone(),
        op: e.op.clone(),
        key: e.key.clone(),
        call_id: e.call_id,
        status: e.status,
        rc: e.rc,
        exit_reason: e.exit_reason.clone(),
        last_rc_change_s: e.last_rc_change_s,
        exec_ms: e.exec_ms,
        queue_ms: e.queue_ms,
        digests: record::Digests {
            all: e.digests.all.clone(),
            restart: e.digests.restart.clone(),
            secure: e.digests.secure.clone(),
        },
        feature_set: e.feature_set.clone(),
        node: e.node.clone(),
        notify: e.notify.clone(),
        migrate: e.migrate.clone(),
        container: e.container.clone(),
        shutdown_lock: e.shutdown_lock,
        ignore_failure: e.ignore_failure,
        recurrence: e.recurrence,
    }
}

#[doc(hidden)]
pub mod samples;
#[cfg(test)]
mod tests;
