//! The main loop's connection to this node's guard.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use super::Router;
use super::guard_upgrade::GuardUpgrade;
use super::isolation::IsolationLink;
use crate::cib::Cib;
use crate::cib::config::options;
use crate::clock::Mono;
use crate::guard::{self, CachedWatchdogStatus, GuardClient, GuardProbe, Journal};
use crate::node::stop_plan::StopPlan;
use crate::node::stop_rules::StopRules;
use crate::node::{Event, Lease};
use crate::rpc::{NodeConfig, Paths};
use crate::terms::RscId;
use crate::{executor, runtime};

/// Minimum interval between attempts to start a guard, in milliseconds.
const GUARD_RESPAWN_INTERVAL_MS: u64 = 2_000;

/// Interval between checks of the address gate and of the addresses that the guard has removed.
const GATE_CHECK_INTERVAL_MS: u64 = 450;

/// What the main loop knows about the guard, and needs to replace it.
pub(crate) struct GuardLink {
    client: Arc<Mutex<GuardClient>>,
    data_dir: PathBuf,
    /// The binary that a new guard runs.
    pub(super) program: PathBuf,
    spawned_at: Mono,
    /// Whether the last lease was delivered. A guard that has worked is replaced at once.
    was_connected: bool,
    probe: GuardProbe,
    pub(super) upgrade: GuardUpgrade,
    /// The file in which the guard publishes the expiry time of the short lease, which covers
    /// independent IP addresses.
    pub(super) lease_file: Option<PathBuf>,
    watchdog: CachedWatchdogStatus,
    /// When to ask next whether the address gate works; `None` if no resource has a short lease.
    gate_check_at: Option<Mono>,
    pub(super) isolation: IsolationLink,
}

impl GuardLink {
    /// Connects to the running guard, or starts one.
    pub(crate) async fn connect(
        paths: &Paths,
        config: &NodeConfig,
        program: PathBuf,
        client: Arc<Mutex<GuardClient>>,
    ) -> Self {
        let mut probe = GuardProbe::new(paths, config);
        guard::process::connect_or_spawn(paths, &program, &client, &mut probe).await;
        Self {
            client,
            data_dir: paths.data.clone(),
            program,
            spawned_at: Mono::now(),
            was_connected: false,
            probe,
            upgrade: GuardUpgrade::default(),
            lease_file: runtime::guard_dir(paths)
                .as_deref()
                .map(Journal::lease_file),
            watchdog: CachedWatchdogStatus::new(config.watchdog.is_some()),
            gate_check_at: None,
            isolation: IsolationLink::default(),
        }
    }

    pub(super) fn client(&self) -> MutexGuard<'_, GuardClient> {
        self.client.lock().expect("lock is not poisoned")
    }

    /// Starts a guard, which waits until the running one has exited.
    pub(super) fn spawn(&mut self) {
        self.spawned_at = Mono::now();
        guard::process::spawn(&self.data_dir, &self.program);
    }

    /// Checks that the guard still responds.
    pub(super) fn probe(&mut self, ticks: u32) {
        let lease = self.client().last_lease();
        self.probe.tick(ticks, lease);
    }

    /// Whether a missing guard must be replaced within a fraction of a second.
    pub(super) fn needs_frequent_ticks(&self, cib: &Cib) -> bool {
        !self.was_connected
            || self.watchdog.armed_ms() > 0
            || options::value(cib, "address-lease").is_some()
    }

    pub(super) fn send_lease(&mut self, lease: Lease) {
        let sent = self.client().lease(lease);
        let has_died = std::mem::replace(&mut self.was_connected, sent.is_ok())
            && sent.is_err()
            && !std::mem::take(&mut self.upgrade.has_successor);
        if let Err(e) = sent
            && (has_died || Mono::now().since(self.spawned_at) > GUARD_RESPAWN_INTERVAL_MS)
        {
            tracing::warn!(
                error = %e,
                "lost the connection to this node's guard; starting a new guard: {e}"
            );
            self.spawn();
        }
    }
}

impl Router {
    /// Returns the independent addresses.
    pub(super) fn apply_stop_plan(
        &mut self,
        plan: Arc<StopPlan>,
        rules: Arc<StopRules>,
    ) -> BTreeSet<RscId> {
        let short = (plan.iter()).filter(|(_, it)| it.undertaking.short_lease_ms.is_some());
        let addresses: BTreeSet<RscId> = short.map(|(id, _)| id.clone()).collect();
        self.guard.gate_check_at =
            (!addresses.is_empty()).then(|| self.guard.gate_check_at.unwrap_or_default());
        if let Some(file) = self.guard.lease_file.clone() {
            self.executor
                .local_resources()
                .set_short_leases(addresses.clone(), file);
        }
        self.guard.isolation.set_rules(&rules);
        let mut guard = self.guard.client();
        guard.set_awaiting_device(rules.resources_awaiting_device());
        guard.send_stop_plan(plan);
        drop(guard);
        self.executor
            .set_managed_resources(rules.managed_resources());
        self.reports.set_rules(rules);
        addresses
    }

    pub(super) async fn poll_gate(&mut self) {
        let now = Mono::now();
        if self.guard.gate_check_at.is_none_or(|at| now < at) {
            return;
        }
        self.guard.gate_check_at = Some(now.plus(GATE_CHECK_INTERVAL_MS));
        self.stop_removed_addresses().await;
        if options::value(self.node.cib(), "address-lease").is_none() {
            return;
        }
        let has_gate = self.guard.client().has_gate();
        // A guard that is busy or restarting does not respond, but its gate stays in the kernel.
        if let Some(has_gate) = has_gate {
            self.step(Event::GateStatus(has_gate)).await;
        }
    }

    /// A guard that was stalled or restarted removes addresses whose lease this daemon has kept.
    /// Recording their stop makes the cluster start them again, whether or not they have a monitor.
    async fn stop_removed_addresses(&self) {
        let mut removed = self.guard.client().removed_addresses();
        removed.retain(|rsc| self.executor.status().active.contains(rsc));
        if !removed.is_empty() {
            self.executor.send(executor::Event::StopNow(removed)).await;
        }
    }

    /// Polls the watchdog status, which is part of this node's lease-expiry policy.
    pub(super) async fn poll_watchdog(&mut self) {
        if self.guard.watchdog.poll(Mono::now(), &self.guard.client) {
            *self.shared.watchdog.lock().expect("lock is not poisoned") =
                self.guard.watchdog.state();
            let (timeout_ms, disks) = (self.guard.watchdog.armed_ms(), self.guard.watchdog.disks());
            self.step(Event::WatchdogStatus(timeout_ms, disks)).await;
        }
        if !self.node.is_isolated() {
            self.guard
                .watchdog
                .check_timeout(self.node.cib(), &self.name);
        }
    }
}
