//! Async driver for the fencer: one loop that steps the state machine, and one task per running
//! fence agent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

use crate::clock::{self, Mono};
use crate::counts;
use crate::terms::{NodeName, Term};

use super::agent::{self, FenceAgentEnv};
use super::log::LogWrite;
use super::machine::Machine;
use super::order::FencingOrder;
use super::step::Now;
use super::types::{
    Action, AgentRun, Effect, Event, Failure, FencerToolRequest, Message, OpId, Outcome, Record,
    Reply, Request, RunId, Ticket,
};

/// Fencer configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// This node.
    pub node: NodeName,
    /// Paths and environment for agents.
    pub place: FenceAgentEnv,
}

/// A request from the fencer to the daemon.
#[derive(Debug)]
pub enum FencerOutput {
    /// A message for another node's fencer. A delivery failure returns as an [`Event`].
    Send(NodeName, Message),
    /// Fencing requested on this node has finished.
    Done(Request, OpId, Outcome),
    /// A fencing operation finished on any node. Used for alerts and status.
    Ended(Record),
    /// A device call from the executor has finished.
    DeviceDone {
        /// The call.
        call: u64,
        /// Exit code 0 or 7, or the failure.
        result: Result<i32, Failure>,
    },
    /// The power devices report this node as off. The report is a reason to fence the node now, but
    /// it does not prove that the node is down.
    PoweredOff(NodeName),
    /// This node must reset itself at once.
    SelfFence(String),
}

/// Handle to a running fencer, which exits when all handles are dropped.
#[derive(Debug, Clone)]
pub struct Handle {
    events: mpsc::Sender<Event>,
    tools: Arc<PendingReplies>,
    history: watch::Receiver<Arc<Vec<Record>>>,
}

/// The fencer's access to the Raft log.
#[async_trait::async_trait]
pub trait LogWriter: Send + Sync {
    /// Returns how the cluster orders a fencing that begins now.
    fn order(&self) -> FencingOrder;
    /// Retries a write until the log has decided, and returns whether it was accepted.
    async fn write(&self, write: &LogWrite) -> bool;
}

impl Handle {
    /// Returns the number of queued events.
    pub fn queue_len(&self) -> usize {
        self.events.max_capacity() - self.events.capacity()
    }

    /// Sends an event, waiting while the queue is full.
    pub async fn send(&self, event: Event) {
        if self.events.capacity() == 0 {
            counts::QUEUE_FULL.add(["fencer"]);
        }
        // A closed channel means that the daemon is going down.
        let _ = self.events.send(event).await;
    }

    /// Sends a tool's request. Returns `None` if the daemon is shutting down.
    pub async fn request(&self, request: FencerToolRequest) -> Option<Reply> {
        let (sender, receiver) = oneshot::channel();
        let ticket = self.tools.register(sender);
        self.events
            .send(Event::ToolRequest(ticket, request))
            .await
            .ok()?;
        receiver.await.ok()
    }

    /// Returns all known operations, including running ones.
    pub fn history(&self) -> Arc<Vec<Record>> {
        Arc::clone(&self.history.borrow())
    }

    /// Returns a receiver for history changes.
    pub fn watch(&self) -> watch::Receiver<Arc<Vec<Record>>> {
        self.history.clone()
    }
}

/// Tool requests awaiting a reply.
#[derive(Debug, Default)]
struct PendingReplies(Mutex<(Ticket, BTreeMap<Ticket, oneshot::Sender<Reply>>)>);

impl PendingReplies {
    fn register(&self, sender: oneshot::Sender<Reply>) -> Ticket {
        let mut waiting = self.0.lock().expect("the reply lock is not poisoned");
        waiting.0 += 1;
        let ticket = waiting.0;
        waiting.1.insert(ticket, sender);
        ticket
    }

    fn reply(&self, ticket: Ticket, reply: Reply) {
        let mut waiting = self.0.lock().expect("the reply lock is not poisoned");
        if let Some(tool) = waiting.1.remove(&ticket) {
            // The tool may have disconnected.
            let _ = tool.send(reply);
        }
    }
}

/// Capacity of the event queue. Senders wait when it is full.
const EVENT_QUEUE_CAPACITY: usize = 1024;

/// Starts the fencer and returns a receiver for its requests to the daemon. The channel has no
/// capacity limit, because the fencer and the daemon could otherwise block on each other. In
/// practice, it holds a few messages per operation and peer.
///
/// `newest_term` is the newest Raft term that this node knows. The node raises this value before
/// responding to a vote request for that term.
pub fn start(
    config: Config,
    newest_term: Arc<AtomicU64>,
    log: Arc<dyn LogWriter>,
) -> (Handle, mpsc::UnboundedReceiver<FencerOutput>) {
    let (events, inbox) = mpsc::channel(EVENT_QUEUE_CAPACITY);
    let (out, outbox) = mpsc::unbounded_channel();
    let (history_sender, history) = watch::channel(Arc::default());
    let tools = Arc::new(PendingReplies::default());
    let driver = FencerDriver {
        log,
        writes: JoinSet::new(),
        node: config.node.clone(),
        began: BTreeMap::new(),
        machine: Machine::new(config.node, rand::random()),
        newest_term,
        tools: Arc::clone(&tools),
        results: mpsc::unbounded_channel(),
        reading: BTreeSet::new(),
        kills: BTreeMap::new(),
        out,
        history_sender,
        place: Arc::new(config.place),
    };
    tokio::spawn(driver.run(inbox));
    let handle = Handle {
        events,
        tools,
        history,
    };
    (handle, outbox)
}

struct FencerDriver {
    log: Arc<dyn LogWriter>,
    writes: JoinSet<Event>,
    node: NodeName,
    /// Start times of the open operations that this node owns.
    began: BTreeMap<OpId, Mono>,
    machine: Machine,
    newest_term: Arc<AtomicU64>,
    tools: Arc<PendingReplies>,
    results: (mpsc::UnboundedSender<Event>, mpsc::UnboundedReceiver<Event>),
    reading: BTreeSet<String>,
    /// A kill switch for each running agent.
    kills: BTreeMap<RunId, oneshot::Sender<()>>,
    out: mpsc::UnboundedSender<FencerOutput>,
    history_sender: watch::Sender<Arc<Vec<Record>>>,
    place: Arc<FenceAgentEnv>,
}

impl FencerDriver {
    async fn run(mut self, mut inbox: mpsc::Receiver<Event>) {
        loop {
            let now = Mono::now();
            let wake = self.machine.next_wake(now).map(|at| at.wait_from(now));
            let event = tokio::select! {
                event = self.results.1.recv() => event,
                event = inbox.recv() => match event {
                    Some(event) => Some(event),
                    None => return,
                },
                Some(Ok(written)) = self.writes.join_next() => Some(written),
                () = sleep(wake) => Some(Event::Tick),
            };
            if let Some(event) = event {
                self.handle(event);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        if let Event::FeaturesRead(agent, _) = &event {
            self.reading.remove(agent);
        }
        if let Event::AgentExited { run, .. } = &event {
            self.kills.remove(run);
        }
        let mut effects = Vec::new();
        let now = Now {
            mono: Mono::now(),
            wall_ms: clock::wall_ms(),
            random: rand::random(),
            order: self.log.order(),
        };
        let newest_term = Term(self.newest_term.load(Ordering::SeqCst));
        self.machine
            .step(now, Event::TermSeen(newest_term), &mut effects);
        self.machine.step(now, event, &mut effects);

        let mut changed = false;
        for effect in effects {
            changed |= effect == Effect::HistoryChanged;
            if let Effect::Ended(record) = &effect {
                self.record_metrics(record);
            }
            self.perform_effect(effect);
        }
        if changed {
            let history = self.machine.history();
            // A withdrawn operation disappears from the history and is not counted in the metrics.
            self.began
                .retain(|op, _| history.iter().any(|it| it.op == *op));
            let in_progress = history.iter().filter(|it| it.completed_ms.is_none());
            for record in in_progress.filter(|it| it.origin == self.node) {
                self.began.entry(record.op.clone()).or_insert(now.mono);
            }
            self.history_sender.send_replace(Arc::new(history));
        }
    }

    /// Updates the metrics for an operation that this node owns, whichever node ran the device.
    fn record_metrics(&mut self, record: &Record) {
        let began = self.began.remove(&record.op);
        if record.origin != self.node || record.action == Action::On {
            return;
        }
        let target = record.target.as_str();
        counts::FENCING.add([target, record.state.as_str()]);
        if let Some(began) = began {
            let took = Duration::from_millis(Mono::now().since(began));
            counts::FENCING_TIME.observe_duration([target], took);
        }
    }

    fn perform_effect(&mut self, effect: Effect) {
        let out = match effect {
            Effect::Run(run, call) => return self.start_agent(run, call),
            Effect::Write(write) => return self.start_write(write),
            Effect::Kill(run) => return self.kill_agent(run),
            Effect::PoweredOff(node) => FencerOutput::PoweredOff(node),
            Effect::ReadFeatures(agent) => return self.read_features(agent),
            Effect::Send(to, message) => FencerOutput::Send(to, message),
            Effect::Done(request, op, outcome) => FencerOutput::Done(request, op, outcome),
            Effect::Ended(record) => FencerOutput::Ended(record),
            Effect::DeviceDone { call, result } => FencerOutput::DeviceDone { call, result },
            Effect::SelfFence(reason) => FencerOutput::SelfFence(reason),
            Effect::Reply(ticket, reply) => return self.tools.reply(ticket, reply),
            Effect::HistoryChanged => return,
        };
        // A closed channel means that the daemon is going down.
        let _ = self.out.send(out);
    }

    fn start_write(&mut self, write: LogWrite) {
        let log = Arc::clone(&self.log);
        self.writes.spawn(async move {
            let is_accepted = log.write(&write).await;
            Event::Written(write, is_accepted)
        });
    }

    fn start_agent(&mut self, run: RunId, call: AgentRun) {
        let (agent_env, results) = (Arc::clone(&self.place), self.results.0.clone());
        let (kill, killed) = oneshot::channel();
        self.kills.insert(run, kill);
        let stop = async move {
            // A fencer that shuts down does not interrupt a power cycle.
            if killed.await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        tokio::spawn(async move {
            let (result, output) = agent::run_until(&agent_env, &call, stop).await;
            let _ = results.send(Event::AgentExited {
                run,
                result,
                output,
            });
        });
    }

    fn kill_agent(&mut self, run: RunId) {
        if let Some(kill) = self.kills.remove(&run) {
            // The agent may have exited already.
            let _ = kill.send(());
        }
    }

    fn read_features(&mut self, agent: String) {
        if !self.reading.insert(agent.clone()) {
            return;
        }
        let (agent_env, results) = (Arc::clone(&self.place), self.results.0.clone());
        tokio::spawn(async move {
            let features = agent::features(&agent_env, &agent).await;
            if let Err(error) = &features {
                tracing::warn!(
                    agent,
                    error,
                    "failed to read the metadata of fence agent {agent}: {error}"
                );
            }
            let _ = results.send(Event::FeaturesRead(agent, features.ok()));
        });
    }
}

async fn sleep(wait: Option<Duration>) {
    match wait {
        Some(wait) => tokio::time::sleep(wait).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
