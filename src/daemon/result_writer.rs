//! Writes the local executor's reports to the CIB in order, retrying until they are committed.
//! Reports that arrive during a write are batched into the next one, unless one would overwrite
//! another's result (`node::reports`).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use crate::cib;
use crate::clock::wall_s;
use crate::coordinator::ownership;
use crate::executor::{self, Report};
use crate::node::reports::{Life, Waiting};
use crate::node::stop_rules::StopRules;
use crate::raft::{ClientWrite, Raft};
use crate::terms::{NodeId, NodeName};

use super::deliver::Teller;
use super::supervisor::Supervisor;

/// Re-exported for other modules that write results.
pub(super) use crate::node::reports::flatten;

/// Writes reports through Raft, one batch at a time.
pub(super) struct Writer {
    reports: mpsc::UnboundedSender<(Life, Vec<Report>)>,
    /// Incremented whenever this node becomes isolated, which invalidates queued reports.
    life: watch::Sender<u64>,
    rules: watch::Sender<Option<Arc<StopRules>>>,
}

/// Delay between retries of a write.
const AGAIN: Duration = Duration::from_millis(50);

/// A healthy migration target answers within one tick of its daemon.
const FOR_PROMISES: Duration = Duration::from_secs(1);

impl Writer {
    /// Starts the task.
    pub(super) fn start(
        raft: Raft,
        executor: executor::driver::Handle,
        (me, name): (NodeId, NodeName),
        teller: Teller,
        supervisor: &Supervisor,
    ) -> Self {
        let (reports, inbox) = mpsc::unbounded_channel();
        let (life, lives) = watch::channel(0);
        let rules = watch::Sender::default();
        let task = Task {
            rules: rules.subscribe(),
            raft,
            executor,
            me,
            name,
            teller,
        };
        supervisor.spawn("the result writer", task.write_all(inbox, lives));
        Self {
            reports,
            life,
            rules,
        }
    }

    /// Sets the rules that determine the stop guarantees of new ownership claims.
    pub(super) fn set_rules(&self, rules: Arc<StopRules>) {
        self.rules.send_replace(Some(rules));
    }

    /// Queues reports. The executor is notified once a majority has persisted its pending entries.
    pub(super) fn write(&self, incarnation: Option<u64>, reports: Vec<Report>) {
        let life = (*self.life.borrow(), incarnation);
        let _ = self.reports.send((life, reports));
    }

    /// Discards queued reports. This node is isolated, and reports its full history when it
    /// rejoins.
    pub(super) fn abandon(&self) {
        self.life.send_modify(|life| *life += 1);
    }
}

/// The state of the writer task.
struct Task {
    rules: watch::Receiver<Option<Arc<StopRules>>>,
    raft: Raft,
    executor: executor::driver::Handle,
    me: NodeId,
    name: NodeName,
    teller: Teller,
}

/// The outcome of a write.
pub(super) enum Written {
    Yes,
    /// The CIB rejected it.
    Refused,
    /// This node is isolated or shutting down.
    No,
}

impl Task {
    async fn write_all(
        self,
        mut inbox: mpsc::UnboundedReceiver<(Life, Vec<Report>)>,
        mut lives: watch::Receiver<u64>,
    ) {
        let mut waiting = Waiting::new(self.me, &self.name);
        loop {
            if waiting.is_empty() {
                let Some((life, reports)) = inbox.recv().await else {
                    return;
                };
                self.tell(waiting.take(life, reports)).await;
            }
            let life = *lives.borrow_and_update();
            while let Ok((life, reports)) = inbox.try_recv() {
                self.tell(waiting.take(life, reports)).await;
            }
            if waiting.life().0 != life {
                self.tell(waiting.give_up()).await;
                continue;
            }
            let cib = self.raft.local().cib.clone();
            waiting.rules.clone_from(&self.rules.borrow());
            let Some((batch, command)) = waiting.next(&cib) else {
                continue;
            };
            let origin = cib::Origin {
                node: self.name.to_string(),
                client: "executor".into(),
                ..cib::Origin::default()
            };
            let command = command.from(origin).at(wall_s());
            let targets = crate::node::guarded_targets(&cib, &command, &self.me.to_string());
            let (client, seq) = self.raft.next_write();
            let write = ClientWrite::cib(client, seq, command);
            let written = tokio::select! {
                written = write_until_done(&self.raft, write) => written,
                _ = lives.changed() => Written::No,
            };
            if let Written::Refused = written {
                for (key, why) in batch.unread() {
                    self.teller.not_done(key.clone(), why);
                }
            }
            let written = matches!(written, Written::Yes);
            if written {
                self.await_promises(&targets).await;
            }
            self.tell(batch.confirmations(written)).await;
        }
    }

    /// Delays migrations until their targets have promised to reset when they lose their lease.
    /// Without that promise a migration is still safe, but the loss of its target blocks recovery.
    async fn await_promises(&self, targets: &[(String, String)]) {
        let has_promised = |(node_id, resource): &(String, String)| {
            ownership::find(&self.raft.local().cib, node_id, resource)
                .is_some_and(ownership::Owner::resets_on_loss)
        };
        let all = async {
            while !targets.iter().all(has_promised) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = tokio::time::timeout(FOR_PROMISES, all).await;
    }

    async fn tell(&self, events: impl IntoIterator<Item = executor::Event>) {
        for event in events {
            self.executor.send(event).await;
        }
    }
}

/// Retries a write until it has an outcome. A result is never dropped while this node has quorum,
/// or the cluster would not know what runs where. Retries resend the same write, so it is applied
/// once.
pub(super) async fn write_until_done(raft: &Raft, write: ClientWrite) -> Written {
    loop {
        match raft.write(write.clone()).await {
            Ok(answer) => {
                if let Some(message) = answer.outcome.message() {
                    tracing::error!("the CIB rejected an operation result: {message}");
                    return Written::Refused;
                }
                return Written::Yes;
            }
            Err(crate::raft::Error::Stopped(_)) => return Written::No,
            Err(e) => {
                tracing::warn!("failed to write an operation result; retrying: {e}");
                tokio::time::sleep(AGAIN).await;
            }
        }
    }
}
