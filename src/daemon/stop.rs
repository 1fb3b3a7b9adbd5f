//! Graceful shutdown: the node requests it, the cluster moves its resources away, and then the
//! daemon exits. If the cluster does not respond or can no longer reach the node, the node stops
//! its resources itself.
//!
//! Shutdown always terminates: when the cluster allows it, when nothing runs here any more, or on
//! timeout. While the node waits, it logs the reason and reports it in its status.

mod commitments;
mod departure;
pub(super) mod record;
mod tool;
mod unprobed;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{mpsc, watch};

pub(super) use commitments::find_unfulfilled;
pub(super) use departure::{await_stopping_peer, depart};
pub use tool::StopArgs;
pub use tool::stop;
pub(super) use tool::{DEFAULT_TIMEOUT, stop_daemon};
pub(super) use unprobed::find_unprobed;

use super::shared::{RouterRequest, SharedState};
use crate::cib::Cib;
use crate::cib::status::node_state::NodeIdentity;
use crate::clock::{Mono, effective_options, wall_s};
use crate::coordinator::{ownership, state_of};
use crate::executor;
use crate::guard::GuardClient;
use crate::policy::facts;
use crate::raft::Raft;
use crate::terms::{NodeId, NodeName, RscId, Verb};
use crate::xml::Element;

/// Timeout for recording the shutdown request in the CIB.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between checks of whether this node may exit.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long a node may be without a lease during shutdown before it stops its resources itself.
/// This tolerates a gap between leases.
const LEASE_GAP_LIMIT_MS: u64 = 5_000;

/// How long the shutdown request may be missing from the CIB before it is written again. A join that
/// is recorded after the request deletes it, with the node's other transient attributes.
const MISSING_REQUEST_LIMIT_MS: u64 = 2_000;

/// How long a node with no active resources must be idle before it exits.
const IDLE_BEFORE_EXIT_MS: u64 = 10_000;

/// How long a node must be idle before it exits, if a resource that should stop is still active.
/// During this time, the node periodically retries the stop.
const STUCK_IDLE_MS: u64 = 60_000;

/// How long after the approval of its shutdown a node waits for a missing probe to begin.
const MISSING_PROBE_LIMIT_MS: u64 = 60_000;

/// Interval between identical log lines.
const LOG_REPEAT_MS: u64 = 30_000;

/// Handle through which any component can request a shutdown.
#[derive(Debug, Clone)]
pub(super) struct ShutdownHandle {
    requested: watch::Sender<bool>,
    wait_reason: Arc<Mutex<Option<String>>>,
}

impl ShutdownHandle {
    pub(super) fn new() -> Self {
        Self {
            requested: watch::Sender::new(false),
            wait_reason: Arc::default(),
        }
    }

    /// Requests a shutdown.
    pub(super) fn stop(&self) {
        self.requested.send_replace(true);
    }

    /// Completes when a shutdown has been requested.
    pub(super) async fn requested(&self) {
        let mut requested = self.requested.subscribe();
        let _ = requested.wait_for(|requested| *requested).await;
    }

    /// Returns what the shutdown is waiting for.
    pub(super) fn wait_reason(&self) -> Option<String> {
        self.wait_reason
            .lock()
            .expect("lock is not poisoned")
            .clone()
    }

    /// Sets what the shutdown is waiting for.
    pub(super) fn set_wait_reason(&self, text: &str) {
        *self.wait_reason.lock().expect("lock is not poisoned") = Some(text.to_owned());
    }
}

/// Completes when this node must exit because of `crm cluster stop --all`.
pub(super) async fn await_cluster_stop(raft: &Raft, me: NodeId, shared: &SharedState) {
    let mut released = shared.leave.subscribe();
    // The sender lives as long as `shared`.
    let _ = released.wait_for(|released| *released).await;
    while !is_cluster_stopping(&raft.local().cib, me) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Two-node mode: waits until the CIB records this node's shutdown, and returns whether it does.
/// The peer needs that record to keep the shutdown locks, and to tell a shutdown of both nodes.
pub(super) async fn await_recorded_exit(raft: &Raft, me: NodeId) -> bool {
    let is_recorded = || {
        let local = raft.local();
        state_of(&local.cib, me).is_some_and(|it| it.get("expected") == Some("down"))
    };
    let recorded = async {
        while !is_recorded() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    raft.two_node().is_some() && tokio::time::timeout(RECORD_TIMEOUT, recorded).await.is_ok()
}

/// Whether `stop-all-resources` is set and the CIB has a shutdown request for this node. The
/// coordinator's permission to exit does not prove a cluster stop, since that permission may have
/// been meant for the node's previous incarnation.
fn is_cluster_stopping(cib: &Cib, me: NodeId) -> bool {
    effective_options(cib).boolean("stop-all-resources") && has_shutdown_request(cib, me)
}

/// Whether the CIB has a shutdown request for this node.
pub(super) fn has_shutdown_request(cib: &Cib, me: NodeId) -> bool {
    state_of(cib, me).is_some_and(crate::lifecycle::has_requested_shutdown)
}

/// The outcome of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShutdownOutcome {
    /// All resources that should stop have stopped.
    Clean,
    /// Resources may still be running; the guard must stop them.
    Incomplete,
}

/// A snapshot of the node's state during shutdown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ShutdownSnapshot {
    /// Whether the cluster allows the exit, or the node has stopped everything itself.
    pub(super) may_exit: bool,
    /// Whether the node holds a run lease, which means that the cluster can reach it.
    pub(super) held: bool,
    /// Whether the local CIB lacks this node's shutdown request.
    pub(super) is_request_missing: bool,
    /// Resources that are active here and should be stopped.
    pub(super) active: Vec<String>,
    /// Resources that ran here and should be stopped, but await a probe.
    pub(super) unprobed: Vec<String>,
    /// Operations in progress.
    pub(super) running: Vec<String>,
    /// Whether an operation is running or queued.
    pub(super) busy: bool,
    /// Whether an operation other than a monitor is running.
    pub(super) is_changing_state: bool,
}

/// The next step of the shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ShutdownStep {
    /// Check again.
    Wait,
    /// The cluster is unreachable: stop resources locally.
    StopLocally,
    /// Write the shutdown request again.
    RepeatRequest,
    /// The approval may rest on missing results: wait for the next one.
    DiscardApproval,
    /// Exit.
    Exit(ShutdownOutcome),
}

/// The state of a shutdown in progress.
#[derive(Debug)]
pub(super) struct ShutdownProgress {
    until: Mono,
    /// Whether the node stops its resources itself.
    pub(super) stops_locally: bool,
    /// Since when it has had no lease.
    no_lease_since: Option<Mono>,
    request_missing_since: Option<Mono>,
    /// The time since which the node has been idle, and the resources that have been active since
    /// then.
    idle: Option<(Mono, Vec<String>)>,
    /// The resources that have been unprobed at any time since the last approval.
    unprobed: BTreeSet<String>,
    first_approval_at: Option<Mono>,
}

impl ShutdownProgress {
    pub(super) fn new(now: Mono, timeout: Duration, stops_locally: bool) -> Self {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        Self {
            until: now.plus(timeout_ms),
            stops_locally,
            no_lease_since: None,
            request_missing_since: None,
            idle: None,
            unprobed: BTreeSet::new(),
            first_approval_at: None,
        }
    }

    fn on_approval(&mut self, now: Mono, snapshot: &ShutdownSnapshot) -> ShutdownStep {
        // The coordinator does not know of stops that began without quorum. The next daemon would
        // probe such a resource in the middle of its stop. By its end, the approval may be outdated.
        if snapshot.is_changing_state && now < self.until {
            return ShutdownStep::DiscardApproval;
        }
        // The approval may have crossed the result of a probe.
        let unprobed = std::mem::take(&mut self.unprobed);
        let is_outdated = snapshot.active.iter().any(|rsc| unprobed.contains(rsc));
        let waited_ms = now.since(*self.first_approval_at.get_or_insert(now));
        let is_overdue = now >= self.until || !snapshot.busy && waited_ms >= MISSING_PROBE_LIMIT_MS;
        match snapshot.unprobed.is_empty() {
            true if !is_outdated => ShutdownStep::Exit(ShutdownOutcome::Clean),
            false if is_overdue => ShutdownStep::Exit(ShutdownOutcome::Incomplete),
            _ => ShutdownStep::DiscardApproval,
        }
    }

    pub(super) fn next_step(&mut self, now: Mono, snapshot: &ShutdownSnapshot) -> ShutdownStep {
        let outcome = match snapshot.active.is_empty() && snapshot.unprobed.is_empty() {
            true => ShutdownOutcome::Clean,
            false => ShutdownOutcome::Incomplete,
        };
        self.unprobed.extend(snapshot.unprobed.iter().cloned());
        if snapshot.may_exit {
            return self.on_approval(now, snapshot);
        }
        if now >= self.until {
            return ShutdownStep::Exit(outcome);
        }
        if snapshot.held {
            self.no_lease_since = None;
        }
        let is_unreachable = !snapshot.held
            && now.since(*self.no_lease_since.get_or_insert(now)) >= LEASE_GAP_LIMIT_MS;
        if is_unreachable && !self.stops_locally {
            self.stops_locally = true;
            self.idle = None;
            return ShutdownStep::StopLocally;
        }
        let is_missing = snapshot.is_request_missing && snapshot.held && !self.stops_locally;
        let since = self.request_missing_since.take().unwrap_or(now);
        if is_missing && now.since(since) >= MISSING_REQUEST_LIMIT_MS {
            return ShutdownStep::RepeatRequest;
        }
        self.request_missing_since = is_missing.then_some(since);
        if snapshot.busy {
            self.idle = None;
            return ShutdownStep::Wait;
        }
        if self
            .idle
            .as_ref()
            .is_none_or(|(_, same)| *same != snapshot.active)
        {
            self.idle = Some((now, snapshot.active.clone()));
        }
        let idle_ms = self.idle.as_ref().map_or(0, |(since, _)| now.since(*since));
        // While the cluster can reach this node, keep waiting: the cluster stops the active
        // resources in dependency order.
        let enough = match (outcome, self.stops_locally) {
            (ShutdownOutcome::Clean, _) => idle_ms >= IDLE_BEFORE_EXIT_MS,
            (ShutdownOutcome::Incomplete, true) => idle_ms >= STUCK_IDLE_MS,
            (ShutdownOutcome::Incomplete, false) => false,
        };
        if enough {
            ShutdownStep::Exit(outcome)
        } else {
            ShutdownStep::Wait
        }
    }

    /// Adds the resources that the ownership record shows on this node. A restarted daemon knows of
    /// none before its probes, and must not report a clean shutdown meanwhile. Without the cluster,
    /// the record cannot follow the local stops and is ignored.
    pub(super) fn add_owned(&self, active: &mut Vec<String>, cib: &Cib, me: NodeId) {
        if !self.stops_locally {
            let me = me.to_string();
            active.extend(ownership::owners_on(cib, &me).map(|it| it.resource().to_owned()));
            active.sort_unstable();
            active.dedup();
        }
    }

    /// Describes what the shutdown is waiting for.
    fn wait_reason<'a>(&self, snapshot: &'a ShutdownSnapshot) -> WaitReason<'a> {
        WaitReason {
            stops_locally: self.stops_locally,
            snapshot,
        }
    }
}

struct WaitReason<'a> {
    stops_locally: bool,
    snapshot: &'a ShutdownSnapshot,
}

impl fmt::Display for WaitReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShutdownSnapshot {
            active,
            unprobed,
            running,
            ..
        } = self.snapshot;
        if !unprobed.is_empty() {
            return write!(f, "may still be active here: {}", unprobed.join(", "));
        }
        if !active.is_empty() {
            write!(f, "still active here: {}", active.join(", "))?;
        } else if self.stops_locally {
            f.write_str("all resources stopped")?;
        } else {
            f.write_str("all resources stopped; waiting for the cluster to confirm the shutdown")?;
        }
        if !running.is_empty() {
            write!(f, "; in progress: {}", running.join(", "))?;
        } else if !active.is_empty() && !self.stops_locally {
            f.write_str(
                "; waiting for dependent resources to stop first, or for a cleanup if blocked",
            )?;
        }
        Ok(())
    }
}

/// The daemon components needed for shutdown.
pub(super) struct GracefulShutdown<'a> {
    pub(super) raft: &'a Raft,
    pub(super) me: NodeId,
    pub(super) name: &'a NodeName,
    pub(super) router_requests: &'a mpsc::UnboundedSender<RouterRequest>,
    pub(super) shared: &'a Arc<SharedState>,
    pub(super) executor: &'a executor::driver::Handle,
    pub(super) shutdown_handle: &'a ShutdownHandle,
    pub(super) guard_client: &'a Mutex<GuardClient>,
    /// The resources in the guard's journal.
    pub(super) journaled: BTreeSet<RscId>,
    /// Shutdown timeout, unless `shutdown-escalation` is set.
    pub(super) timeout: Duration,
}

impl GracefulShutdown<'_> {
    /// Runs the shutdown. Returns when nothing runs here any more, or on timeout.
    /// // rules/cluster §12.3
    pub(super) async fn run(self) -> ShutdownOutcome {
        let started_at = Mono::now();
        self.shutdown_handle
            .set_wait_reason("requesting a graceful shutdown from the cluster");
        let identity = NodeIdentity::new(self.me, self.name.clone());
        let requested_s = wall_s();
        let request = || record::request(self.raft, &identity, requested_s);
        let is_cluster_stop = is_cluster_stopping(&self.raft.local().cib, self.me);
        if !is_cluster_stop {
            // An earlier permission was for another request; resources may have started since.
            self.shared.leave.send_replace(false);
        }
        let unprobed = self.unprobed(&self.executor.status().active);
        let is_recorded = is_cluster_stop || request().await;
        if is_recorded {
            tracing::info!(
                "requested a graceful shutdown; waiting for this node's resources to move away"
            );
        } else {
            tracing::warn!(
                "the cluster did not accept the shutdown request in time: stopping this node's \
                 resources locally"
            );
            let _ = self.router_requests.send(RouterRequest::ShutDownLocally);
        }
        let escalation =
            effective_options(&self.raft.local().cib).duration_ms("shutdown-escalation");
        let timeout = escalation
            .filter(|ms| *ms > 0)
            .map_or(self.timeout, Duration::from_millis);
        let mut progress = ShutdownProgress::new(started_at, timeout, !is_recorded);
        progress.unprobed.extend(unprobed);
        let mut released = self.shared.leave.subscribe();
        let mut last_logged: Option<(Mono, String)> = None;
        let mut unmanaged = UnmanagedCache::default();
        let outcome = loop {
            let now = Mono::now();
            let may_exit = *released.borrow_and_update();
            let snapshot = self.snapshot(&progress, may_exit, &mut unmanaged);
            match progress.next_step(now, &snapshot) {
                ShutdownStep::Exit(outcome) => break outcome,
                ShutdownStep::StopLocally => {
                    tracing::warn!(
                        "lost contact with the cluster during shutdown: stopping this node's \
                         resources locally"
                    );
                    let _ = self.router_requests.send(RouterRequest::ShutDownLocally);
                }
                ShutdownStep::RepeatRequest => {
                    // After a failed write, this step follows again.
                    request().await;
                }
                ShutdownStep::DiscardApproval => {
                    self.shared.leave.send_replace(false);
                }
                ShutdownStep::Wait => {}
            }
            let text = progress.wait_reason(&snapshot).to_string();
            self.shutdown_handle.set_wait_reason(&text);
            let should_log = last_logged.as_ref().is_none_or(|(at, before)| {
                now.since(*at) >= LOG_REPEAT_MS || *before != text && now.since(*at) >= 1_000
            });
            if should_log {
                tracing::info!(
                    "shutdown in progress ({} s): {text}",
                    now.since(started_at) / 1000
                );
                last_logged = Some((now, text));
            }
            let _ = tokio::time::timeout(POLL_INTERVAL, released.changed()).await;
        };
        if outcome == ShutdownOutcome::Incomplete {
            let snapshot = self.snapshot(&progress, false, &mut unmanaged);
            let left = BTreeSet::from_iter([snapshot.active, snapshot.unprobed].concat());
            tracing::error!(
                "shutdown timed out after {} s with resources still active: {}; this node's \
                     guard stops them when its lease expires",
                Mono::now().since(started_at) / 1000,
                Vec::from_iter(left).join(", ")
            );
            return outcome;
        }
        let is_approved = *released.borrow();
        self.conclude(&identity, &progress, is_recorded && !is_approved)
            .await
    }

    /// Returns the outcome once nothing is left to stop.
    async fn conclude(
        &self,
        identity: &NodeIdentity,
        progress: &ShutdownProgress,
        awaits_approval: bool,
    ) -> ShutdownOutcome {
        // If the cluster allowed the exit, the cluster has already marked the node as expected
        // down. A node that exits on its own must mark itself as expected down, or it would be
        // fenced.
        if awaits_approval && !progress.stops_locally {
            if !record::exit(self.raft, identity).await {
                tracing::warn!("failed to record this node's clean shutdown in the CIB");
                return self.unrecorded_outcome();
            }
        } else if progress.stops_locally || !self.shared.held.load(Ordering::Acquire) {
            // Without a lease, the approval came from this node's own coordinator.
            return self.unrecorded_outcome();
        }
        ShutdownOutcome::Clean
    }

    /// Returns the outcome of a shutdown that the other nodes will take for a loss.
    fn unrecorded_outcome(&self) -> ShutdownOutcome {
        let left = find_unfulfilled(&self.guarded(), &self.raft.local().cib, self.me);
        if left.is_empty() {
            return ShutdownOutcome::Clean;
        }
        tracing::warn!(
            "the cluster does not know of this shutdown and may recover resources that are still \
             active: {}; this node's guard stops them when its lease expires",
            left.join(", ")
        );
        ShutdownOutcome::Incomplete
    }

    fn unprobed(&self, active: &[RscId]) -> Vec<String> {
        find_unprobed(self.guarded(), active, &self.raft.local().cib, self.name)
    }

    fn guarded(&self) -> BTreeSet<RscId> {
        let mut guarded = self.journaled.clone();
        let guard_client = self.guard_client.lock();
        (guard_client.expect("lock is not poisoned")).apply_registrations(&mut guarded);
        guarded
    }

    fn snapshot(
        &self,
        progress: &ShutdownProgress,
        may_exit: bool,
        unmanaged: &mut UnmanagedCache,
    ) -> ShutdownSnapshot {
        let status = self.executor.status();
        let mut active: Vec<String> = status.active.iter().map(ToString::to_string).collect();
        progress.add_owned(&mut active, &self.raft.local().cib, self.me);
        if !active.is_empty() {
            let names = unmanaged.names(&self.raft.local().cib, self.name);
            active.retain(|rsc| !names.contains(rsc));
        }
        ShutdownSnapshot {
            may_exit,
            held: self.shared.held.load(Ordering::Acquire),
            is_request_missing: !has_shutdown_request(&self.raft.local().cib, self.me),
            active,
            unprobed: self.unprobed(&status.active),
            running: status.running.iter().map(ToString::to_string).collect(),
            busy: status.busy,
            is_changing_state: status.running.iter().any(|op| op.task != Verb::Monitor),
        }
    }
}

/// Cache of the resources that are not stopped because they are unmanaged or in maintenance.
/// Refreshed when the configuration changes.
#[derive(Default)]
pub(super) struct UnmanagedCache {
    configuration: Option<Element>,
    names: Vec<String>,
}

impl UnmanagedCache {
    pub(super) fn names(&mut self, cib: &Cib, node: &NodeName) -> &[String] {
        let now = cib.configuration();
        let same = now.zip(self.configuration.as_ref());
        if !same.is_some_and(|(now, cached)| now.ptr_eq(cached)) {
            let facts = facts::read(cib.root(), &crate::clock::input_at(wall_s()));
            // A node that leaves with a resource blocked by a failure would be fenced.
            let must_stop = |rsc: &&facts::Rsc| {
                let is_blocked = rsc.flags.blocked && !rsc.flags.maintenance;
                rsc.flags.managed || is_blocked && facts.options.fencing_enabled
            };
            let all = facts.rscs.iter().filter(|rsc| !must_stop(rsc));
            self.names = all.map(|rsc| rsc.id.to_string()).collect();
            // The executor names an anonymous clone instance without its instance number. Consider
            // only local instances, because a local instance may be managed while an instance on
            // another node is unmanaged.
            let is_local = |rsc: &&facts::Rsc| {
                let mut nodes = rsc.active.iter();
                nodes.any(|active| facts.nodes[*active].name == *node)
            };
            let (managed, unmanaged): (Vec<_>, Vec<_>) =
                facts.rscs.iter().filter(is_local).partition(must_stop);
            let bases = unmanaged.iter().map(|rsc| rsc.id.base());
            let bases = bases.filter(|base| managed.iter().all(|rsc| rsc.id.base() != *base));
            self.names.extend(bases.map(str::to_owned));
            self.configuration = now.cloned();
        }
        &self.names
    }
}

#[cfg(test)]
mod tests;
