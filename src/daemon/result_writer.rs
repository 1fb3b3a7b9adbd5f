//! Writes the local executor's reports to the CIB in order, retrying until they are committed.
//! Reports that arrive during a write are batched into the next write, except that a report is not
//! batched with another report whose result it would overwrite (`node::reports`).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use crate::cib;
use crate::clock::wall_s;
use crate::coordinator::ownership;
use crate::executor::{self, Report};
use crate::node::reports::{ReportIncarnation, ReportQueue};
use crate::node::stop_rules::StopRules;
use crate::progress::{BacklogEntry, Urgency};
use crate::raft::{ClientWrite, Raft};
use crate::terms::{NodeId, NodeName, TransitionKey, Verb};

use super::deliver::{BACKLOG, CoordinatorNotifier, report_urgency};
use super::supervisor::Supervisor;

/// Re-exported for other modules that write results.
pub(super) use crate::node::reports::flatten_transactions;

/// Reports on their way to the writer task. They are in the backlog meanwhile, because they may
/// wait behind a less urgent result.
type Queued = (ReportIncarnation, Vec<Report>, BacklogEntry<'static>);

/// Writes reports through Raft, one batch at a time.
pub(super) struct ResultWriter {
    reports: mpsc::UnboundedSender<Queued>,
    /// Incremented whenever this node becomes isolated, which invalidates queued reports.
    isolations: watch::Sender<u64>,
    rules: watch::Sender<Option<Arc<StopRules>>>,
}

/// Delay between retries of a write.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// After this many writes without a pause of `BURST_PAUSE`, a large transition is in progress. A
/// write then waits up to `MAX_LINGER` for the running agents, because its cost on every node hardly
/// depends on how many results it has.
const BURST_WRITES: u32 = 8;
const BURST_PAUSE: Duration = Duration::from_millis(500);
const MAX_LINGER: Duration = Duration::from_millis(20);
/// How long successful results wait for those of the executor's backlog.
const MAX_BACKLOG_LINGER: Duration = Duration::from_millis(200);

/// How long a migration waits for its target node to record a reset guarantee: that the node resets
/// itself if it loses its lease. A healthy target records it within one daemon tick.
const RESET_GUARANTEE_TIMEOUT: Duration = Duration::from_secs(1);

impl ResultWriter {
    /// Starts the task.
    pub(super) fn start(
        raft: Raft,
        executor: executor::driver::Handle,
        (me, name): (NodeId, NodeName),
        notifier: CoordinatorNotifier,
        supervisor: &Supervisor,
    ) -> Self {
        let (reports, inbox) = mpsc::unbounded_channel();
        let (isolations, isolation_watch) = watch::channel(0);
        let rules = watch::Sender::default();
        let task = WriterTask {
            rules: rules.subscribe(),
            raft,
            executor,
            me,
            name,
            notifier,
        };
        supervisor.spawn("the result writer", task.write_all(inbox, isolation_watch));
        Self {
            reports,
            isolations,
            rules,
        }
    }

    /// Sets the stop rules, which determine the stop guarantee of each new entry in the ownership
    /// record. The ownership record lists where each resource may be active.
    pub(super) fn set_rules(&self, rules: Arc<StopRules>) {
        self.rules.send_replace(Some(rules));
    }

    /// Queues reports. The executor is notified once a majority has persisted the history entries
    /// of its pending operations.
    pub(super) fn write(&self, incarnation: Option<u64>, reports: Vec<Report>) {
        let generation = (*self.isolations.borrow(), incarnation);
        let unwritten = BACKLOG.results(report_urgency(&reports));
        let _ = self.reports.send((generation, reports, unwritten));
    }

    /// Discards queued reports because this node is isolated. The node reports its full history
    /// when it rejoins.
    pub(super) fn discard_queued(&self) {
        self.isolations.send_modify(|generation| *generation += 1);
    }
}

/// The state of the writer task.
struct WriterTask {
    rules: watch::Receiver<Option<Arc<StopRules>>>,
    raft: Raft,
    executor: executor::driver::Handle,
    me: NodeId,
    name: NodeName,
    notifier: CoordinatorNotifier,
}

/// The outcome of a write.
pub(super) enum WriteResult {
    /// It has this log index.
    Committed(u64),
    /// The CIB rejected it.
    Rejected,
    /// This node is isolated or shutting down.
    Abandoned,
}

/// Whether these are all expected results of starts and monitors.
fn are_successes(reports: &[Report]) -> bool {
    reports.iter().all(|report| {
        matches!(report, Report::Result(it)
            if !it.failed() && matches!(it.op.task, Verb::Start | Verb::Monitor))
    })
}

impl WriterTask {
    async fn write_all(
        self,
        mut inbox: mpsc::UnboundedReceiver<Queued>,
        mut isolation_watch: watch::Receiver<u64>,
    ) {
        let mut waiting = ReportQueue::new(self.me, &self.name);
        let (mut burst, mut urgency) = (0, Urgency::Never);
        loop {
            if waiting.is_empty() {
                let idle_since = tokio::time::Instant::now();
                let Some((generation, reports, unwritten)) = inbox.recv().await else {
                    return;
                };
                urgency = unwritten.urgency();
                let mut may_wait = are_successes(&reports);
                self.notify_executor(waiting.enqueue(generation, reports))
                    .await;
                burst = if idle_since.elapsed() < BURST_PAUSE {
                    BURST_WRITES.min(burst + 1)
                } else {
                    0
                };
                let mut status = self.executor.watch();
                let until = tokio::time::Instant::now() + MAX_BACKLOG_LINGER;
                while may_wait
                    && status.borrow().has_backlog
                    && let Ok(Some((generation, reports, unwritten))) =
                        tokio::time::timeout_at(until, inbox.recv()).await
                {
                    urgency = urgency.max(unwritten.urgency());
                    may_wait = are_successes(&reports) && tokio::time::Instant::now() < until;
                    self.notify_executor(waiting.enqueue(generation, reports))
                        .await;
                }
                if burst == BURST_WRITES {
                    let finished = status.wait_for(|it| it.running.is_empty());
                    drop(tokio::time::timeout(MAX_LINGER, finished).await);
                }
            }
            let generation = *isolation_watch.borrow_and_update();
            while let Ok((generation, reports, unwritten)) = inbox.try_recv() {
                urgency = urgency.max(unwritten.urgency());
                self.notify_executor(waiting.enqueue(generation, reports))
                    .await;
            }
            if waiting.incarnation().0 != generation {
                self.notify_executor(waiting.discard_all()).await;
                continue;
            }
            let cib = self.raft.local().cib.clone();
            waiting.rules.clone_from(&self.rules.borrow());
            let Some((mut batch, command)) = waiting.next_batch(&cib) else {
                continue;
            };
            let local = self.executor.local_resources();
            let command = batch.add_stop_times(command, |rsc| local.stop_time(rsc));
            let origin = cib::Origin {
                node: self.name.to_string(),
                client: "executor".into(),
                ..cib::Origin::default()
            };
            let command = command.from(origin).at(wall_s());
            let targets = crate::node::guarded_targets(&cib, &command, &self.me.to_string());
            let (client, seq) = self.raft.next_write();
            let write = ClientWrite::cib(client, seq, command);
            let unwritten = BACKLOG.results(urgency);
            let written = tokio::select! {
                written = write_until_done(&self.raft, write) => written,
                _ = isolation_watch.changed() => WriteResult::Abandoned,
            };
            drop(unwritten);
            if let WriteResult::Rejected = written {
                waiting.requeue_results(&mut batch);
                for (key, why) in batch.unrecorded_actions() {
                    self.notifier.notify_not_executed(key.clone(), why);
                }
            }
            if let WriteResult::Committed(index) = written {
                local.note_report(index);
                self.await_reset_guarantees(&targets).await;
            }
            let written = matches!(written, WriteResult::Committed(_));
            self.notify_executor(batch.confirmations(written)).await;
        }
    }

    /// Delays migrations until each target node has recorded its guarantee to reset itself if it
    /// loses its lease. A migration is safe without that guarantee, but recovery would be blocked
    /// if the target node were lost.
    async fn await_reset_guarantees(&self, targets: &[(String, String)]) {
        let has_promised = |(node_id, resource): &(String, String)| {
            ownership::find(&self.raft.local().cib, node_id, resource)
                .is_some_and(ownership::OwnershipEntry::resets_on_loss)
        };
        let all = async {
            while !targets.iter().all(has_promised) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = tokio::time::timeout(RESET_GUARANTEE_TIMEOUT, all).await;
    }

    async fn notify_executor(&self, events: impl IntoIterator<Item = executor::Event>) {
        for event in events {
            self.executor.send(event).await;
        }
    }
}

/// Retries a write until it has an outcome. An operation result is never dropped while this node
/// has quorum, because the cluster would then not know what runs where. Every retry resends the
/// identical write, so it is applied only once.
pub(super) async fn write_until_done(raft: &Raft, write: ClientWrite) -> WriteResult {
    loop {
        match raft.write(write.clone()).await {
            Ok(response) => {
                if let Some(message) = response.outcome.message() {
                    tracing::error!(
                        error = %message,
                        "the CIB rejected an operation result: {message}"
                    );
                    return WriteResult::Rejected;
                }
                return WriteResult::Committed(response.index);
            }
            Err(crate::raft::Error::Stopped(_)) => return WriteResult::Abandoned,
            Err(e) => {
                tracing::warn!(error = %e, "failed to write an operation result; retrying: {e}");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// How long a write of the node state machine may take to be applied locally after its commit.
const LOCAL_APPLY_TIMEOUT: Duration = Duration::from_secs(20);

/// Submits a write of the node state machine. It succeeds only once this node has applied it too: a
/// follower gets the leader's response earlier, and would derive its guard's stop plan from an
/// ownership record that lacks its own commitment.
pub(super) async fn write_and_apply(raft: &Raft, write: ClientWrite) -> Result<(), String> {
    let response = raft.write(write).await.map_err(|e| e.to_string())?;
    response.outcome.message().map_or(Ok(()), Err)?;
    let mut state = raft.watch();
    let applied = state.wait_for(|state| state.index >= response.index);
    match tokio::time::timeout(LOCAL_APPLY_TIMEOUT, applied).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err("the write was committed, but this node has not applied it in time".into()),
    }
}

/// Returns the transition key of a cleanup command. No transition waits for it.
pub(crate) fn cleanup_key() -> TransitionKey {
    TransitionKey {
        action: 0,
        transition: -1,
        target_rc: 0,
        uuid: "cleanup".into(),
    }
}
