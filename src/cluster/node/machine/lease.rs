//! Lease handling: allows starts while the lease is held, stops resources when it expires, and
//! keeps the guard process and the leader informed of the lease-expiry policy.

use super::{Effect, Machine, Now};
use crate::clock::Mono;
use crate::coordinator;
use crate::executor;
use crate::fencer;
use crate::node::convert;
use crate::node::types::Lease;
use crate::presence;
use crate::seeded::{Bug, seeded};
use crate::terms::{Disks, LeaseExpiryPolicy, Term};

/// This node's lease, and what happens when it expires.
#[derive(Debug, Default)]
pub(super) struct LeaseState {
    /// The expiry known to the guard.
    pub(super) until: Mono,
    /// When to kill the resources that still run, because the lease has ended early.
    kill_at: Option<Mono>,
    /// The lease-expiry policy last sent to the lease module.
    pub(super) published_policy: Option<LeaseExpiryPolicy>,
    /// Whether a fence device can prove the loss of this node.
    pub(super) has_device: bool,
    /// Whether the lease module was told that a fence device protects this node.
    pub(super) has_fence_protection: bool,
    /// This node's watchdog timeout, as reported by its guard.
    pub(super) watchdog_ms: u64,
    /// The shared disks on which the guard watches its SBD slot.
    pub(super) disks: Disks,
}

impl Machine {
    pub(super) fn on_presence(
        &mut self,
        now: &Now,
        effect: presence::Effect,
        effects: &mut Vec<Effect>,
    ) {
        let log = |level, text: &str| Effect::Log(level, text.to_owned());
        match effect {
            presence::Effect::LeaseHeld(until, incarnation) => {
                self.authority_inputs.held = Some(true);
                self.authority_inputs.incarnation = Some(incarnation);
                self.lease.kill_at = None;
                self.on_ownership_changed();
                // Send the new lease to the guard before any resource starts under that lease.
                // Otherwise the guard would enforce the previous lease.
                self.lease.until = self.lease.until.max(until);
                self.send_lease_to_guard(now, effects);
                let lease = executor::Event::Lease(self.lease.until);
                effects.push(Effect::Executor(lease));
                let accepts_commands = !self.authority_inputs.leaving_without_cluster;
                effects.push(Effect::AcceptCommands(accepts_commands));
                effects.push(log(tracing::Level::INFO, "this node now holds a run lease"));
            }
            presence::Effect::LeaseLost(at) => {
                self.authority_inputs.held = Some(false);
                // The guard process enforces stop budgets, but counts them from the lease's
                // scheduled expiry. If the lease ended early, `tick` acts shortly before the stop
                // deadline, at which the guard would kill the resources and this daemon with them.
                let deadline_ms = self.settings.timing.stop_deadline_ms * 4 / 5;
                self.lease.kill_at = (at < self.lease.until).then(|| at.plus(deadline_ms));
                effects.push(Effect::AcceptCommands(false));
                effects.push(Effect::Fencer(fencer::Event::LeaseLost));
                effects.push(log(
                    tracing::Level::WARN,
                    "this node's run lease has expired",
                ));
            }
            presence::Effect::Peer(id, state) => {
                let peer = coordinator::Event::Peer(id, convert::convert_peer_state(state));
                effects.push(Effect::Coordinator(peer));
                self.update_fencer_peers(now, effects);
                self.query_power(now, effects);
            }
            presence::Effect::Startup(id, startup) => {
                effects.push(Effect::Coordinator(convert::startup_event(id, startup)));
            }
            presence::Effect::ShortLeaseLapsed(heard) => {
                self.on_short_lease_expired(now, heard, effects)
            }
            presence::Effect::AddressesEnded => self.report_lease_lapses(now, effects),
            presence::Effect::PeerExpiryPolicy(id, expiry_policy) => {
                let event = coordinator::Event::ExpiryPolicy(id, expiry_policy);
                effects.push(Effect::Coordinator(event));
            }
            presence::Effect::Majority(true) => {
                effects.push(log(
                    tracing::Level::DEBUG,
                    "the leader has contact with a majority of voters",
                ));
            }
            presence::Effect::Majority(false) => {
                effects.push(log(
                    tracing::Level::WARN,
                    "quorum lost: the leader has no contact with a majority of voters",
                ));
            }
            // The lease driver handles these itself.
            presence::Effect::SendHeartbeat(..)
            | presence::Effect::SendResponse(..)
            | presence::Effect::PersistRecord(_) => {}
        }
    }

    /// Forwards lease renewals and kills resources that may no longer run.
    pub(super) fn tick(&mut self, now: &Now, active: bool, busy: bool, effects: &mut Vec<Effect>) {
        if now.presence.held {
            // Use the absolute expiry, not the remaining time: the snapshot may be stale if the
            // lease thread has stalled.
            self.lease.until = self.lease.until.max(now.presence.until);
            if !self.uses_overlay && !seeded(Bug::LeaseNotPassedOn) {
                let lease = executor::Event::Lease(self.lease.until);
                effects.push(Effect::Executor(lease));
            }
        }
        let is_due = self.lease.kill_at.is_some_and(|at| now.mono >= at);
        if is_due && active && !self.keeps_running_without_lease(now) {
            self.lease.kill_at = None;
            let reason =
                "the deadline for stopping resources is near: killing those that still run";
            effects.push(Effect::Log(tracing::Level::ERROR, reason.into()));
            effects.push(Effect::Executor(executor::Event::KillAll));
        }
        if self.authority_inputs.leaving_without_cluster && !active && !busy {
            effects.push(Effect::MayExit);
        }
        if now.presence.longest_lease_ms > self.fencing.longest_lease_ms {
            self.fencing.longest_lease_ms = now.presence.longest_lease_ms;
            self.configure_fencer(now, effects);
        }
        // Two-node mode may have been enabled, or the two nodes may have just made contact.
        self.publish_expiry_policy(now, effects);
        self.takeover_tick(now, effects);
        self.send_lease_to_guard(now, effects);
        self.execute_stop_plan(now, effects);
    }

    /// Begins the steps of the stop plan that cannot wait for the policy engine any longer.
    fn execute_stop_plan(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        let has_expired = self.uses_overlay
            && self.authority_inputs.held == Some(false)
            && !now.presence.held
            && !self.keeps_running_without_lease(now);
        let takeover = &mut self.takeover;
        if !has_expired {
            return takeover.planner.enforced.clear();
        }
        let expired_ms = now.mono.since(self.lease.until);
        let feature_set = self.cib.root().get("crm_feature_set").unwrap_or_default();
        for (op, timeout_ms) in (takeover.planner).take_due_operations(&takeover.local, expired_ms)
        {
            let node = &self.settings.name;
            let request = executor::OperationCommand::teardown(op, timeout_ms, node, feature_set);
            let command = Box::new(executor::Command::Execute(request));
            effects.push(Effect::Executor(executor::Event::Command(command)));
        }
    }

    /// Publishes this node's lease-expiry policy if it has changed. The guard process receives the
    /// policy before the leader does, because the daemon might freeze and be unable to notify the
    /// guard later.
    pub(super) fn publish_expiry_policy(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        if self.uses_overlay {
            return;
        }
        // A node that is protected by a fence device may hold a long lease. The exception is when
        // recovery must wait for the lease to expire, as it must with watchdog fencing and in
        // two-node mode.
        let recovery_waits =
            now.two_node.is_some() || self.fencing.watchdogs.contains_key(&self.settings.name);
        let has_fence_protection = self.lease.has_device && !recovery_waits;
        if self.lease.has_fence_protection != has_fence_protection {
            self.lease.has_fence_protection = has_fence_protection;
            effects.push(Effect::Presence(presence::Event::Fenceable(
                has_fence_protection,
            )));
        }
        let mut expiry_policy =
            convert::lease_expiry_policy(&self.options, self.lease.watchdog_ms, self.lease.disks);
        expiry_policy.lets_go &= now.two_node.is_none();
        if self.lease.published_policy == Some(expiry_policy) {
            return;
        }
        self.lease.published_policy = Some(expiry_policy);
        self.send_lease_to_guard(now, effects);
        effects.push(Effect::Presence(presence::Event::ExpiryPolicy(
            expiry_policy,
        )));
    }

    /// Sends the lease expiry to the guard.
    fn send_lease_to_guard(&self, now: &Now, effects: &mut Vec<Effect>) {
        if seeded(Bug::GuardNotFed) {
            return;
        }
        let deadline_ms = self.settings.timing.stop_deadline_ms;
        effects.push(Effect::Guard(Lease {
            until: self.lease.until.0,
            stop_by: self.lease.until.plus(deadline_ms).0,
            keep: self.keeps_running_without_lease(now),
            heard: now.presence.heard.0,
        }));
    }

    /// Whether local resources keep running without a lease.
    pub(super) fn keeps_running_without_lease(&self, now: &Now) -> bool {
        convert::keeps_running_without_lease(&self.options, now.presence.may_keep)
            || self.keeps_running_in_two_node(now)
    }

    pub(super) fn term(&self) -> Term {
        self.authority_inputs.leadership.term
    }
}
