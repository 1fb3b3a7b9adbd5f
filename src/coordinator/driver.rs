//! The loop around the machine. The policy thinks on a thread of its own; everything else is a
//! message to the daemon, which knows the nodes.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::mpsc;

use super::machine::{Machine, Settings};
use super::types::{Effect, Event, Picture};
use crate::cib::Cib;
use crate::clock::{Mono, wall_s};
use crate::counts;
use crate::graph::Graph;

/// Asks the policy: a CIB and the number of the transition before in, a graph out.
pub type Planner = Arc<dyn Fn(&Cib, i64) -> Graph + Send + Sync>;

/// The daemon's end of the coordinator.
#[derive(Clone)]
pub struct Handle {
    events: mpsc::UnboundedSender<Event>,
    picture: Arc<Mutex<Picture>>,
    progress: Arc<Progress>,
}

/// Counters by which a supervisor tells a hang from idleness.
#[derive(Default)]
struct Progress {
    steps: AtomicU64,
    /// The request that the policy is working on; 0 if none.
    planning: AtomicU64,
}

/// The policy follows long chains of colocations by recursion. Only touched pages count.
const PLANNER_STACK: usize = 16 << 20;

impl Handle {
    /// Tells the coordinator what happened. Its queue is bounded by what it asks for itself, and
    /// by the writes of the cluster.
    pub fn tell(&self, event: Event) {
        // A coordinator that is gone means that the daemon is going, too.
        let _ = self.events.send(event);
    }

    /// How many events the coordinator has handled.
    pub(crate) fn steps(&self) -> u64 {
        self.progress.steps.load(Ordering::Relaxed)
    }

    /// The number of the plan that is being computed.
    pub(crate) fn planning(&self) -> Option<u64> {
        Some(self.progress.planning.load(Ordering::Relaxed)).filter(|plan| *plan != 0)
    }

    /// What status shows.
    pub fn picture(&self) -> Picture {
        self.picture.lock().expect("no panic while held").clone()
    }
}

/// Starts the loop; what it wants done arrives on the returned channel.
pub fn spawn(settings: Settings, planner: Planner) -> (Handle, mpsc::UnboundedReceiver<Effect>) {
    let (events, mut events_in) = mpsc::unbounded_channel();
    let (effects_out, effects) = mpsc::unbounded_channel();
    let picture = Arc::new(Mutex::new(Picture::default()));
    let handle = Handle {
        events: events.clone(),
        picture: Arc::clone(&picture),
        progress: Arc::default(),
    };
    let progress = Arc::clone(&handle.progress);
    let plans = start_planner(planner, events, Arc::clone(&progress));
    tokio::spawn(async move {
        let mut machine = Machine::new(settings);
        let mut effects = Vec::new();
        loop {
            let wake = machine.wake_at(Mono::now());
            let event = tokio::select! {
                biased;
                event = events_in.recv() => match event {
                    Some(event) => event,
                    None => return,
                },
                () = until(wake) => Event::Tick,
            };
            machine.step(Mono::now(), wall_s(), event, &mut effects);
            for effect in effects.drain(..) {
                if let Effect::Walked { result, took_ms } = &effect {
                    counts::TRANSITIONS.add([result]);
                    counts::TRANSITION_TIME.took(Duration::from_millis(*took_ms));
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
            *picture.lock().expect("no panic while held") = machine.picture();
            progress.steps.fetch_add(1, Ordering::Relaxed);
        }
    });
    (handle, effects)
}

/// The policy has a thread of its own: tokio's blocking pool may be waiting for a hung disk. Its
/// queue holds one request per change of authority at most.
fn start_planner(
    planner: Planner,
    events: mpsc::UnboundedSender<Event>,
    progress: Arc<Progress>,
) -> std::sync::mpsc::Sender<(u64, Cib, i64)> {
    let (plans, requests) = std::sync::mpsc::channel::<(u64, Cib, i64)>();
    let thread = std::thread::Builder::new().name("policy".into());
    let spawned = thread.stack_size(PLANNER_STACK).spawn(move || {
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
                    let why = text.unwrap_or("no message").to_owned();
                    tracing::error!("the policy panicked, so nothing is scheduled: {why}");
                    Event::PlanFailed { plan, why }
                }
            };
            progress.planning.store(0, Ordering::Relaxed);
            let _ = events.send(event);
        }
    });
    if let Err(e) = spawned {
        // The first request ends the coordinator, and with it the daemon.
        tracing::error!("failed to start the policy's thread: {e}");
    }
    plans
}

async fn until(at: Option<Mono>) {
    match at {
        Some(at) => tokio::time::sleep(at.wait_from(Mono::now())).await,
        None => std::future::pending().await,
    }
}
