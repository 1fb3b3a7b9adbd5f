//! Graceful shutdown: the node requests it, the cluster moves its resources away, and then it
//! exits. If the cluster does not respond or can no longer reach the node, the node stops its
//! resources itself.
//!
//! Shutdown always terminates: when the cluster allows it, when nothing runs here any more, or on
//! timeout. What the node is waiting for is logged and reported in its status.

mod tool;

use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{mpsc, watch};

pub use tool::StopArgs;
pub use tool::stop;

use super::shared::{RouterRequest, SharedState};
use crate::cib::config::options;
use crate::cib::status::attribute;
use crate::cib::status::node_state::{MembershipUpdate, NodeIdentity};
use crate::cib::{self, Cib};
use crate::clock::{Mono, wall_s};
use crate::executor;
use crate::policy::facts;
use crate::raft::Raft;
use crate::terms::{NodeId, NodeName};
use crate::xml::Element;

/// Timeout for recording the shutdown request in the CIB.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between checks of whether this node may exit.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long a node may be without a lease during shutdown before it stops its resources itself.
/// This tolerates a gap between leases.
const LEASE_GAP_LIMIT_MS: u64 = 5_000;

/// How long a node with no active resources must be idle before it exits.
const IDLE_BEFORE_EXIT_MS: u64 = 10_000;

/// The idle time required while a resource that should stop is still active; its stop is retried
/// periodically.
const STUCK_IDLE_MS: u64 = 60_000;

/// Interval between identical log lines.
const LOG_REPEAT_MS: u64 = 30_000;

/// Handle through which any component can request a shutdown.
#[derive(Debug, Clone)]
pub(super) struct ShutdownHandle {
    asked: watch::Sender<bool>,
    waits_for: Arc<Mutex<Option<String>>>,
}

impl ShutdownHandle {
    pub(super) fn new() -> Self {
        Self {
            asked: watch::Sender::new(false),
            waits_for: Arc::default(),
        }
    }

    /// Requests a shutdown.
    pub(super) fn stop(&self) {
        self.asked.send_replace(true);
    }

    /// Completes when a shutdown has been requested.
    pub(super) async fn requested(&self) {
        let mut asked = self.asked.subscribe();
        let _ = asked.wait_for(|asked| *asked).await;
    }

    /// Returns what the shutdown is waiting for.
    pub(super) fn wait_reason(&self) -> Option<String> {
        self.waits_for.lock().expect("lock is not poisoned").clone()
    }

    fn set_wait_reason(&self, text: &str) {
        *self.waits_for.lock().expect("lock is not poisoned") = Some(text.to_owned());
    }
}

/// The outcome of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShutdownOutcome {
    /// All resources that should stop have stopped.
    InOrder,
    /// Resources may still be running; the guard must stop them.
    InHaste,
}

/// A snapshot of the node's state during shutdown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ShutdownSnapshot {
    /// Whether the cluster allows the exit, or the node has stopped everything itself.
    may_go: bool,
    /// Whether the node holds a run lease, which means that the cluster can reach it.
    held: bool,
    /// Resources that are active here and should be stopped.
    active: Vec<String>,
    /// Operations in progress.
    running: Vec<String>,
    /// Whether an operation is running or queued.
    busy: bool,
}

/// The next step of the shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ShutdownStep {
    /// Check again.
    Wait,
    /// The cluster is unreachable: stop resources locally.
    HelpYourself,
    /// Exit.
    Go(ShutdownOutcome),
}

/// The state of a shutdown in progress.
#[derive(Debug)]
struct ShutdownProgress {
    until: Mono,
    /// Whether the node stops its resources itself.
    alone: bool,
    /// Since when it has had no lease.
    unreached: Option<Mono>,
    /// Since when the node has been idle with this same set of active resources.
    quiet: Option<(Mono, Vec<String>)>,
}

impl ShutdownProgress {
    fn new(now: Mono, patience: Duration, alone: bool) -> Self {
        let patience_ms = u64::try_from(patience.as_millis()).unwrap_or(u64::MAX);
        Self {
            until: now.plus(patience_ms),
            alone,
            unreached: None,
            quiet: None,
        }
    }

    fn next_step(&mut self, now: Mono, seen: &ShutdownSnapshot) -> ShutdownStep {
        let end = match seen.active.is_empty() {
            true => ShutdownOutcome::InOrder,
            false => ShutdownOutcome::InHaste,
        };
        if seen.may_go {
            return ShutdownStep::Go(ShutdownOutcome::InOrder);
        }
        if now >= self.until {
            return ShutdownStep::Go(end);
        }
        if seen.held {
            self.unreached = None;
        }
        let unreached =
            !seen.held && now.since(*self.unreached.get_or_insert(now)) >= LEASE_GAP_LIMIT_MS;
        if unreached && !self.alone {
            self.alone = true;
            self.quiet = None;
            return ShutdownStep::HelpYourself;
        }
        if seen.busy {
            self.quiet = None;
            return ShutdownStep::Wait;
        }
        if self
            .quiet
            .as_ref()
            .is_none_or(|(_, same)| *same != seen.active)
        {
            self.quiet = Some((now, seen.active.clone()));
        }
        let quiet_ms = self
            .quiet
            .as_ref()
            .map_or(0, |(since, _)| now.since(*since));
        // While the cluster can reach this node, it stops the active resources in dependency order.
        let enough = match (end, self.alone) {
            (ShutdownOutcome::InOrder, _) => quiet_ms >= IDLE_BEFORE_EXIT_MS,
            (ShutdownOutcome::InHaste, true) => quiet_ms >= STUCK_IDLE_MS,
            (ShutdownOutcome::InHaste, false) => false,
        };
        if enough {
            ShutdownStep::Go(end)
        } else {
            ShutdownStep::Wait
        }
    }

    /// Describes what the shutdown is waiting for.
    fn wait_reason<'a>(&self, seen: &'a ShutdownSnapshot) -> WaitReason<'a> {
        WaitReason {
            alone: self.alone,
            seen,
        }
    }
}

struct WaitReason<'a> {
    alone: bool,
    seen: &'a ShutdownSnapshot,
}

impl fmt::Display for WaitReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShutdownSnapshot {
            active, running, ..
        } = self.seen;
        if !active.is_empty() {
            write!(f, "still active here: {}", active.join(", "))?;
        } else if self.alone {
            f.write_str("all resources stopped")?;
        } else {
            f.write_str("all resources stopped; waiting for the cluster to confirm the shutdown")?;
        }
        if !running.is_empty() {
            write!(f, "; in progress: {}", running.join(", "))?;
        } else if !active.is_empty() && !self.alone {
            f.write_str("; waiting for dependent resources to stop first")?;
        }
        Ok(())
    }
}

/// The daemon components needed for shutdown.
pub(super) struct GracefulShutdown<'a> {
    pub(super) raft: &'a Raft,
    pub(super) me: NodeId,
    pub(super) name: &'a NodeName,
    pub(super) asks: &'a mpsc::UnboundedSender<RouterRequest>,
    pub(super) shared: &'a Arc<SharedState>,
    pub(super) executor: &'a executor::driver::Handle,
    pub(super) stopper: &'a ShutdownHandle,
    /// Shutdown timeout, unless `shutdown-escalation` is set.
    pub(super) patience: Duration,
}

impl GracefulShutdown<'_> {
    /// Runs the shutdown. Returns when nothing runs here any more, or on timeout.
    /// // rules/cluster §12.3
    pub(super) async fn run(self) -> ShutdownOutcome {
        let began = Mono::now();
        self.stopper
            .set_wait_reason("requesting a graceful shutdown from the cluster");
        let place = NodeIdentity::new(self.me, self.name.clone());
        let now_s = wall_s();
        let wish = attribute::set(&place, None, "shutdown", Some(&now_s.to_string()));
        let noted = self.write(wish).await;
        if noted {
            tracing::info!(
                "requested a graceful shutdown; waiting for this node's resources to move away"
            );
        } else {
            tracing::warn!(
                "the cluster did not accept the shutdown request in time: stopping this node's \
                 resources locally"
            );
            let _ = self.asks.send(RouterRequest::LeaveAlone);
        }
        let escalation = options::duration_ms(&self.raft.local().cib, "shutdown-escalation");
        let patience = escalation
            .filter(|ms| *ms > 0)
            .map_or(self.patience, Duration::from_millis);
        let mut leaving = ShutdownProgress::new(began, patience, !noted);
        let mut left = self.shared.leave.subscribe();
        let mut said: Option<(Mono, String)> = None;
        let mut spared = UnmanagedCache::default();
        let end = loop {
            let now = Mono::now();
            let seen = self.snapshot(*left.borrow_and_update(), &mut spared);
            match leaving.next_step(now, &seen) {
                ShutdownStep::Go(end) => break end,
                ShutdownStep::HelpYourself => {
                    tracing::warn!(
                        "lost contact with the cluster during shutdown: stopping this node's \
                         resources locally"
                    );
                    let _ = self.asks.send(RouterRequest::LeaveAlone);
                }
                ShutdownStep::Wait => {}
            }
            let text = leaving.wait_reason(&seen).to_string();
            self.stopper.set_wait_reason(&text);
            let news = said.as_ref().is_none_or(|(at, before)| {
                now.since(*at) >= LOG_REPEAT_MS || *before != text && now.since(*at) >= 1_000
            });
            if news {
                tracing::info!(
                    "shutdown in progress ({} s): {text}",
                    now.since(began) / 1000
                );
                said = Some((now, text));
            }
            let _ = tokio::time::timeout(POLL_INTERVAL, left.changed()).await;
        };
        match end {
            ShutdownOutcome::InHaste => tracing::error!(
                "shutdown timed out after {} s with resources still active: {}; this node's guard \
                 stops them when its lease expires",
                Mono::now().since(began) / 1000,
                self.snapshot(false, &mut spared).active.join(", ")
            ),
            // A node that the cluster released is already expected down. One that exits on its own
            // must record that, or it would be fenced.
            ShutdownOutcome::InOrder if noted && !*left.borrow() && !leaving.alone => {
                let gone = MembershipUpdate {
                    expected: Some("down"),
                    ..MembershipUpdate::default()
                };
                if !self.write(gone.command(&place, wall_s())).await {
                    tracing::warn!("failed to record this node's clean shutdown in the CIB");
                }
            }
            ShutdownOutcome::InOrder => {}
        }
        end
    }

    async fn write(&self, command: cib::Command) -> bool {
        let origin = cib::Origin {
            node: self.name.to_string(),
            client: "systole".into(),
            ..cib::Origin::default()
        };
        let command = command.from(origin).at(wall_s());
        match tokio::time::timeout(RECORD_TIMEOUT, self.raft.propose(command)).await {
            Ok(Ok(answer)) => answer.outcome.message().is_none(),
            _ => false,
        }
    }

    fn snapshot(&self, may_go: bool, spared: &mut UnmanagedCache) -> ShutdownSnapshot {
        let picture = self.executor.picture();
        let mut active: Vec<String> = picture.active.iter().map(ToString::to_string).collect();
        if !active.is_empty() {
            let names = spared.names(&self.raft.local().cib);
            active.retain(|rsc| !names.contains(rsc));
        }
        ShutdownSnapshot {
            may_go,
            held: self.shared.held.load(Ordering::Acquire),
            active,
            running: picture.running.iter().map(ToString::to_string).collect(),
            busy: picture.busy,
        }
    }
}

/// Cache of the resources that are not stopped because they are unmanaged or in maintenance.
/// Refreshed when the configuration changes.
#[derive(Default)]
struct UnmanagedCache {
    configuration: Option<Element>,
    names: Vec<String>,
}

impl UnmanagedCache {
    fn names(&mut self, cib: &Cib) -> &[String] {
        let now = cib.configuration();
        let same = now.zip(self.configuration.as_ref());
        if !same.is_some_and(|(now, known)| now.ptr_eq(known)) {
            let facts = facts::read(cib.root(), &crate::clock::input_at(wall_s()));
            let all = facts.rscs.iter().filter(|rsc| !rsc.flags.managed);
            self.names = all.map(|rsc| rsc.id.to_string()).collect();
            self.configuration = now.cloned();
        }
        &self.names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(held: bool, active: &[&str], busy: bool) -> ShutdownSnapshot {
        ShutdownSnapshot {
            held,
            active: active.iter().map(ToString::to_string).collect(),
            busy,
            ..ShutdownSnapshot::default()
        }
    }

    fn leaving(alone: bool) -> ShutdownProgress {
        ShutdownProgress::new(Mono(0), Duration::from_secs(1200), alone)
    }

    #[test]
    fn reachable_node_waits_for_the_cluster_or_the_timeout() {
        let mut node = leaving(false);
        let runs = seen(true, &["vip"], false);
        for now_s in 0..1200 {
            assert_eq!(
                node.next_step(Mono(now_s * 1000), &runs),
                ShutdownStep::Wait
            );
        }
        let let_go = ShutdownSnapshot {
            may_go: true,
            ..seen(true, &["vip"], false)
        };
        assert_eq!(
            node.next_step(Mono(1_199_900), &let_go),
            ShutdownStep::Go(ShutdownOutcome::InOrder)
        );
        assert_eq!(
            node.next_step(Mono(1_200_000), &runs),
            ShutdownStep::Go(ShutdownOutcome::InHaste)
        );
    }

    #[test]
    fn an_idle_node_does_not_wait_for_a_cluster_that_is_busy_elsewhere() {
        let mut node = leaving(false);
        let idle = seen(true, &[], false);
        assert_eq!(
            node.next_step(Mono(0), &seen(true, &[], true)),
            ShutdownStep::Wait
        );
        assert_eq!(node.next_step(Mono(1_000), &idle), ShutdownStep::Wait);
        assert_eq!(node.next_step(Mono(10_900), &idle), ShutdownStep::Wait);
        assert_eq!(
            node.next_step(Mono(11_000), &idle),
            ShutdownStep::Go(ShutdownOutcome::InOrder)
        );
    }

    #[test]
    fn unreachable_node_stops_its_resources_itself() {
        let mut node = leaving(false);
        let cut_off = seen(false, &["vip"], false);
        assert_eq!(node.next_step(Mono(0), &cut_off), ShutdownStep::Wait);
        assert_eq!(
            node.next_step(Mono(4_000), &seen(true, &["vip"], false)),
            ShutdownStep::Wait
        );
        assert_eq!(
            node.next_step(Mono(5_000), &cut_off),
            ShutdownStep::Wait,
            "a moment without"
        );
        assert_eq!(
            node.next_step(Mono(10_000), &cut_off),
            ShutdownStep::HelpYourself
        );
        assert_eq!(
            node.next_step(Mono(10_200), &seen(false, &["vip"], true)),
            ShutdownStep::Wait
        );
        assert_eq!(
            node.next_step(Mono(12_000), &seen(false, &[], false)),
            ShutdownStep::Wait
        );
        assert_eq!(
            node.next_step(Mono(22_000), &seen(false, &[], false)),
            ShutdownStep::Go(ShutdownOutcome::InOrder)
        );
    }

    // rules/cluster §12.2
    #[test]
    fn resource_that_does_not_stop_is_left_to_the_guard() {
        let mut node = leaving(true);
        let stuck = seen(false, &["db"], false);
        assert_eq!(node.next_step(Mono(0), &stuck), ShutdownStep::Wait);
        assert_eq!(
            node.wait_reason(&stuck).to_string(),
            "still active here: db"
        );
        assert_eq!(node.next_step(Mono(59_000), &stuck), ShutdownStep::Wait);
        assert_eq!(
            node.next_step(Mono(60_000), &stuck),
            ShutdownStep::Go(ShutdownOutcome::InHaste)
        );
    }
}
