//! Replaces a guard that still runs the binary from before an upgrade, once the executor has probed
//! all guarded resources.

use super::Router;
use crate::cib::Cib;
use crate::clock::{self, Mono, wall_s};
use crate::terms::{NodeName, Verb};
use crate::{node, policy};

/// How long a node must have been idle before its guard is replaced.
const IDLE_MS: u64 = 2_000;

/// The progress of the replacement. Each guard is checked, because a waiting guard of an earlier
/// release can get the lock before a new one, or after it.
#[derive(Debug, Default)]
pub(super) struct GuardUpgrade {
    /// Start of the current idle period. The node is idle while it is a member and runs no
    /// operations other than recurring monitors.
    idle_since: Option<Mono>,
    /// The guard that was last found current or asked to exit. With a `nowayout` watchdog, it stays.
    checked_pid: Option<i32>,
    /// Whether a new guard already waits for the running one to exit.
    pub(super) has_successor: bool,
}

impl Router {
    pub(super) fn upgrade_guard(&mut self, is_busy: bool) {
        let pid = self.guard.client().guard_pid();
        if pid.is_none() || pid == self.guard.upgrade.checked_pid {
            return;
        }
        let (now, view) = (Mono::now(), self.presence.snapshot());
        let incarnation = view.held.then_some(view.incarnation);
        if is_busy || !node::convert::has_joined(self.node.cib(), self.me, incarnation) {
            self.guard.upgrade.idle_since = None;
            return;
        }
        if now.since(*self.guard.upgrade.idle_since.get_or_insert(now)) < IDLE_MS {
            return;
        }
        self.guard.upgrade.idle_since = None;
        // If the binary was replaced again, no new guard would match this daemon.
        let is_outdated = self.guard.client().is_outdated();
        if !(is_outdated && self.guard.client().runs_other_than(&self.guard.program)) {
            self.guard.upgrade.checked_pid = pid;
            return;
        }
        // A guard without a journal is the only record of what runs here until the probes end,
        // and they may be queued behind a slow action on another node.
        if awaits_probes(self.node.cib(), &self.name) {
            return;
        }
        tracing::info!("replacing the guard, which runs an earlier binary");
        self.guard.spawn();
        self.guard.upgrade.has_successor = true;
        if self.guard.client().request_exit() {
            self.guard.upgrade.checked_pid = pid;
        }
    }
}

/// Whether the policy engine would probe a resource on this node.
fn awaits_probes(cib: &Cib, node: &NodeName) -> bool {
    let graph = policy::schedule(cib.root(), &clock::input_at(wall_s())).graph;
    let mut probes =
        (graph.actions()).filter(|it| it.task == Verb::Monitor && it.interval_ms() == 0);
    probes.any(|probe| probe.node.as_ref().is_some_and(|it| it.name == *node))
}
