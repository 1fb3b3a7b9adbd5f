//! Runs a resource's monitor early when the host reports that its service may have failed. The
//! monitor still decides. // rules/cluster §14.1

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use systole_host::kernel_events::{self, MainProcesses};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::executor::agent::AgentEnvironment;
use crate::executor::agent::systemd::{self, UnitAdopter, UnitChanges};
use crate::executor::types::{Event, Invocation};
use crate::process::ControlGroup;
use crate::terms::{RscId, Verb};

/// Lets a script that replaces an address or a mount finish.
const SETTLE_TIME: Duration = Duration::from_millis(30);
/// Time until the monitor runs once more, which also begins the next watch. It doubles with each
/// event, until a watch has been quiet for the longest time.
const RECHECK_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Kernel state that a resource has set up.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum KernelObject {
    Address(IpAddr),
    AnyAddress,
    Mount(PathBuf),
}

impl KernelObject {
    fn of(call: &Invocation) -> Option<Self> {
        let address = |name| call.param(name)?.trim().parse().ok().map(Self::Address);
        match call.agent.kind.as_str() {
            // Its link monitor reports the failure, which must not count twice.
            "IPaddr2" if crate::terms::text::is_true(call.param("watch")) => None,
            "IPaddr" | "IPaddr2" => address("ip"),
            "Addresses" => Some(Self::AnyAddress),
            "IPv6addr" => address("ipv6addr"),
            "Filesystem" => Some(Self::Mount(call.param("directory")?.into())),
            _ => None,
        }
    }
}

type Subscribers = Mutex<BTreeMap<KernelObject, Vec<oneshot::Sender<()>>>>;

/// A task that ends with its owner.
struct Task<T>(JoinHandle<T>);

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The watches of a node's monitored resources.
pub(super) struct FailureWatch {
    events: mpsc::UnboundedSender<Event>,
    managed: UnitAdopter,
    units: UnitChanges,
    /// Each task returns the next recheck time.
    watches: BTreeMap<RscId, Task<Duration>>,
    subscribers: Arc<Subscribers>,
    /// The readers of address and mount events.
    sources: [Option<Task<()>>; 2],
}

impl FailureWatch {
    pub(super) fn new(
        agent_env: Arc<AgentEnvironment>,
        managed: UnitAdopter,
        events: mpsc::UnboundedSender<Event>,
    ) -> Self {
        Self {
            events,
            managed,
            units: UnitChanges::new(agent_env),
            watches: BTreeMap::new(),
            subscribers: Arc::default(),
            sources: [None, None],
        }
    }

    /// Call this before each action. A watch begins before a recurring monitor, so that it reports
    /// whatever that monitor misses.
    pub(super) fn begin(&mut self, call: &Invocation, group: Option<&ControlGroup>) {
        if !matches!(call.task, Verb::Monitor | Verb::Notify) && !call.is_recurring() {
            self.end(&call.rsc);
        } else if call.monitors_running_service() {
            let recheck = match self.watches.get_mut(&call.rsc) {
                Some(task) if !task.0.is_finished() => return,
                Some(task) => (&mut task.0).now_or_never().and_then(Result::ok),
                None => None,
            };
            self.end(&call.rsc);
            if let Some(event) = self.failure_event(call, group) {
                let task = self.spawn(call.rsc.clone(), event, recheck.unwrap_or(RECHECK_RANGE.0));
                self.watches.insert(call.rsc.clone(), task);
            }
        }
    }

    /// Ends the watch of a resource that has stopped.
    pub(super) fn end(&mut self, rsc: &RscId) {
        self.watches.remove(rsc);
    }

    fn failure_event(
        &mut self,
        call: &Invocation,
        group: Option<&ControlGroup>,
    ) -> Option<BoxFuture<'static, ()>> {
        if systemd::is_unit(&call.agent) {
            let (units, name) = (self.units.clone(), systemd::unit_name(&call.agent.kind));
            return Some(async move { units.ended(&name).await }.boxed());
        }
        let Some(object) = KernelObject::of(call) else {
            return Some(MainProcesses::watch(group?)?.exit().boxed());
        };
        self.start_source(matches!(object, KernelObject::Mount(_)));
        // The event is that the sender is dropped.
        let (sender, removed) = oneshot::channel();
        let mut subscribers = self.subscribers.lock().expect("lock is not poisoned");
        let senders = subscribers.entry(object).or_default();
        senders.retain(|it| !it.is_closed());
        senders.push(sender);
        Some(removed.then(|_| tokio::time::sleep(SETTLE_TIME)).boxed())
    }

    fn start_source(&mut self, is_mount: bool) {
        let subscribers = Arc::clone(&self.subscribers);
        let report = move |object| {
            subscribers
                .lock()
                .expect("lock is not poisoned")
                .remove(&object);
        };
        self.sources[usize::from(is_mount)].get_or_insert_with(|| {
            Task(tokio::spawn(async move {
                while let Err(error) = match is_mount {
                    true => kernel_events::watch_mounts(|it| report(KernelObject::Mount(it))).await,
                    false => {
                        kernel_events::watch_addresses(|it| {
                            report(KernelObject::Address(it));
                            report(KernelObject::AnyAddress);
                        })
                        .await
                    }
                } {
                    tracing::warn!(
                        %error,
                        "failed to watch addresses or mounts: {error}; monitors still find failures"
                    );
                    tokio::time::sleep(RECHECK_RANGE.1).await;
                }
            }))
        });
    }

    fn spawn(
        &self,
        rsc: RscId,
        event: BoxFuture<'static, ()>,
        recheck: Duration,
    ) -> Task<Duration> {
        let (events, managed) = (self.events.clone(), self.managed.clone());
        let monitor_after = move |delay| {
            let (events, managed, rsc) = (events.clone(), managed.clone(), rsc.clone());
            async move {
                tokio::time::sleep(delay).await;
                if managed.is_managed(&rsc) {
                    let _ = events.send(Event::MonitorNow(rsc));
                }
            }
        };
        Task(tokio::spawn(async move {
            let (began, (shortest, longest)) = (tokio::time::Instant::now(), RECHECK_RANGE);
            event.await;
            let recheck = if began.elapsed() > longest {
                shortest
            } else {
                recheck
            };
            monitor_after(Duration::ZERO).await;
            tokio::time::sleep(recheck).await;
            // This task must have ended by then, or that monitor would begin no watch.
            tokio::spawn(monitor_after(SETTLE_TIME));
            (recheck * 2).min(longest)
        }))
    }
}
