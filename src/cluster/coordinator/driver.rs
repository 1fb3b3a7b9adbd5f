//! Async driver for the coordinator. The policy engine runs on its own thread; all other effects
//! are sent to the daemon, which talks to the nodes.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use super::containment::Votes;
use super::machine::{CoordinatorMachine, Settings};
use super::types::{CoordinatorStatus, Effect, Event};
use crate::cib::Cib;
use crate::clock::{Mono, utc_offset_s, wall_s};
use crate::counts;
use crate::graph::Graph;

/// Runs the policy engine: takes a CIB and the previous transition number, and returns a graph.
pub type Planner = Arc<dyn Fn(&Cib, i64) -> Graph + Send + Sync>;

/// The daemon's handle to the coordinator.
#[derive(Clone)]
pub struct Handle {
    events: mpsc::UnboundedSender<Event>,
    status: Arc<Mutex<CoordinatorStatus>>,
    progress: Arc<Progress>,
    votes: watch::Sender<Votes>,
}

/// Counters that let a supervisor distinguish a hang from idleness.
#[derive(Default)]
struct Progress {
    steps: AtomicU64,
    /// The number of the plan that the policy engine is computing; 0 if none.
    planning: AtomicU64,
}

/// Stack size of the planner thread: the policy engine recurses along colocation chains. Only
/// touched pages use memory.
const PLANNER_STACK_SIZE: usize = 16 << 20;

impl Handle {
    /// Sends an event to the coordinator. The channel has no capacity limit. In practice, the
    /// number of queued events is limited by how many requests the coordinator makes and how many
    /// writes the cluster commits.
    pub fn send(&self, event: Event) {
        // If the coordinator has exited, the daemon is shutting down too.
        let _ = self.events.send(event);
    }

    /// Tells the coordinator what quorum rests on. That takes effect before any later event.
    pub fn set_votes(&self, votes: Votes) {
        (self.votes).send_if_modified(|old| std::mem::replace(old, votes) != *old);
    }

    /// How many events the coordinator has handled.
    pub fn events_handled(&self) -> u64 {
        self.progress.steps.load(Ordering::Relaxed)
    }

    /// The number of the plan that is being computed.
    pub fn plan_in_progress(&self) -> Option<u64> {
        Some(self.progress.planning.load(Ordering::Relaxed)).filter(|plan| *plan != 0)
    }

    /// Returns the coordinator's status.
    pub fn status(&self) -> CoordinatorStatus {
        self.status
            .lock()
            .expect("the status lock is not poisoned")
            .clone()
    }
}

/// Starts the driver. Effects arrive on the returned channel.
pub fn spawn(settings: Settings, planner: Planner) -> (Handle, mpsc::UnboundedReceiver<Effect>) {
    let (events, mut events_in) = mpsc::unbounded_channel();
    let (effects_out, effects) = mpsc::unbounded_channel();
    let status = Arc::new(Mutex::new(CoordinatorStatus::default()));
    let handle = Handle {
        events: events.clone(),
        status: Arc::clone(&status),
        progress: Arc::default(),
        votes: watch::Sender::default(),
    };
    let mut votes = handle.votes.subscribe();
    let progress = Arc::clone(&handle.progress);
    let plans = start_planner(planner, events, Arc::clone(&progress));
    tokio::spawn(async move {
        let mut machine = CoordinatorMachine::new(settings);
        let mut effects = Vec::new();
        let mut stepped_at = Mono::now();
        loop {
            // A deadline that has passed since the last step began still needs a tick.
            let wake = machine.wake_at(stepped_at);
            let event = tokio::select! {
                biased;
                Ok(()) = votes.changed() => {
                    machine.set_votes(votes.borrow_and_update().clone());
                    Event::Tick
                }
                event = events_in.recv() => match event {
                    Some(event) => event,
                    None => return,
                },
                () = sleep_until_deadline(wake) => Event::Tick,
            };
            stepped_at = Mono::now();
            let now_s = wall_s();
            machine.utc_offset_s = utc_offset_s(now_s);
            machine.step(stepped_at, now_s, event, &mut effects);
            for effect in effects.drain(..) {
                if let Effect::TransitionEnded { result, took_ms } = &effect {
                    counts::TRANSITIONS.add([result]);
                    counts::TRANSITION_TIME.observe_duration(Duration::from_millis(*took_ms));
                }
                if let Effect::Plan {
                    plan,
                    cib,
                    transition,
                } = effect
                {
                    if plans.send((plan, cib, transition)).is_err() {
                        return;
                    }
                } else if effects_out.send(effect).is_err() {
                    return;
                }
            }
            *status.lock().expect("the status lock is not poisoned") = machine.status();
            progress.steps.fetch_add(1, Ordering::Relaxed);
        }
    });
    (handle, effects)
}

/// Starts a dedicated thread for the policy engine, because tokio's blocking pool may be stuck on a
/// hung disk. The request queue stays short: the coordinator waits for each plan, and requests
/// another one early only when its `CommandAuthority` changes.
fn start_planner(
    planner: Planner,
    events: mpsc::UnboundedSender<Event>,
    progress: Arc<Progress>,
) -> std::sync::mpsc::Sender<(u64, Cib, i64)> {
    let (plans, requests) = std::sync::mpsc::channel::<(u64, Cib, i64)>();
    let thread = std::thread::Builder::new().name("policy".into());
    let spawned = thread.stack_size(PLANNER_STACK_SIZE).spawn(move || {
        for (plan, cib, transition) in requests {
            progress.planning.store(plan, Ordering::Relaxed);
            let event = match catch_unwind(AssertUnwindSafe(|| planner(&cib, transition))) {
                Ok(graph) => Event::Planned {
                    plan,
                    graph: Box::new(graph),
                },
                Err(panic) => {
                    let text = panic.downcast_ref::<String>().map(String::as_str);
                    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
                    let reason = text.unwrap_or("no message").to_owned();
                    tracing::error!(
                        error = %reason,
                        "the policy engine panicked, so nothing is scheduled: {reason}"
                    );
                    Event::PlanFailed { plan, reason }
                }
            };
            progress.planning.store(0, Ordering::Relaxed);
            let _ = events.send(event);
        }
    });
    if let Err(e) = spawned {
        // Without this thread, the first plan request fails, which terminates the coordinator and
        // the daemon.
        tracing::error!(error = %e, "failed to start the policy engine thread: {e}");
    }
    plans
}

async fn sleep_until_deadline(at: Option<Mono>) {
    match at {
        Some(at) => tokio::time::sleep(at.wait_from(Mono::now())).await,
        None => std::future::pending().await,
    }
}
