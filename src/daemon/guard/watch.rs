//! The guard's state machine, which decides when to intervene. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use systole_host::net::gate::Endpoint;

use super::isolation::{Coverage, IsolationReport, IsolationState, Reliance};
use super::{GuardHint, GuardMessage, Lease, StopCall};
use crate::clock::Mono;
use crate::coordinator::ownership::{Backstop, ExpiryCommitment, LeaseExpiryAction};
use crate::node::stop_plan::{StopPlan, StopStep};
use crate::node::stop_rules::KILL_RESERVE_MS;
use crate::seeded::{Bug, seeded};
use crate::terms::RscId;

/// A daemon that sends nothing for this many milliseconds is assumed unable to stop resources
/// itself.
const DAEMON_TIMEOUT_MS: u64 = 250;

/// Replaces [`DAEMON_TIMEOUT_MS`] if recovery waits for a fence device, and the daemon stalled
/// before its lease expired.
const FENCED_DAEMON_TIMEOUT_MS: u64 = 5_000;

/// How long the daemon has to stop suspended addresses: after a renewal that does not open the
/// gate, and before the end of the run lease.
const SUSPENSION_MARGIN_MS: u64 = 500;

/// A guard with no resources and no daemon exits after this many milliseconds.
const IDLE_EXIT_MS: u64 = 60_000;

/// The guard's view of its node.
#[derive(Debug, Default)]
pub(crate) struct GuardState {
    pub(crate) pid: Option<i32>,
    lease_until: Mono,
    /// The stop deadline for resources that have no step in the stop plan.
    stop_by: Mono,
    last_message_at: Mono,
    /// Whether resources may keep running without a lease.
    keep: bool,
    /// When a majority last heard from this node.
    pub(crate) heard: Mono,
    may_run: BTreeMap<RscId, StopCall>,
    promoted: BTreeSet<RscId>,
    plan: StopPlan,
    /// Derived from the three fields above, because every message needs it.
    short_leased: BTreeMap<RscId, ShortLeased>,
    /// The plan's resources that have a short lease, whether or not they run.
    planned_short_leases: BTreeSet<RscId>,
    /// Whether the daemon has not held a lease yet. Until it does, it does not know when the
    /// previous daemon's lease ends.
    is_daemon_new: bool,
    /// The value of `heard` at the last removal of the independent IP addresses, which the short
    /// lease covers. It ensures that the addresses are removed at most once per lease renewal.
    removed_after: Mono,
    /// Set when the gate has closed on addresses that another node may have taken over since.
    lapse: Option<GateLapse>,
    /// Whether the guard has removed the addresses since the last renewal and the last start.
    is_removed: bool,
    /// The addresses that the guard has removed and the daemon has not reported as gone.
    pub(super) removed_addresses: BTreeSet<RscId>,
    /// Whether the gate works and a daemon is connected, so that addresses may wait for a renewal.
    pub(crate) may_suspend: bool,
    /// Changes of the plan that wait for the end of an address's suspension. They could lift the
    /// gate after another node has taken over.
    deferred_steps: BTreeMap<RscId, Option<StopStep>>,
    /// The resources whose recovery waits for a fence device, as reported by a connected daemon.
    awaiting_device: BTreeSet<RscId>,
    isolation: IsolationState,
    /// When a new lease followed the one at whose end resources were cut off.
    lease_resumed_at: Mono,
    /// Whether a new guard takes over when the daemon signs off.
    pub(super) has_successor: bool,
}

/// The addresses of a resource that may be running under the short lease.
#[derive(Debug)]
struct ShortLeased {
    lease_ms: u64,
    commitment: ExpiryCommitment,
    /// `None` if the gate cannot cover them.
    ips: Option<Arc<[Endpoint]>>,
}

/// Whether these are routes that share the short lease of their addresses. No other node relies on their removal.
fn is_route(call: &StopCall, step: &StopStep) -> bool {
    call.agent.kind == "Routes" && step.undertaking.short_lease_ms.is_some()
}

/// Gated addresses whose short lease has ended. The gate stays closed until they are gone, or
/// until a renewal proves that no leader has released them.
#[derive(Debug)]
struct GateLapse {
    /// The last renewal before the end.
    heard: Mono,
    /// When the first late renewal arrived.
    renewed_at: Mono,
    addresses: BTreeSet<RscId>,
}

/// What the kernel's gate must enforce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GateTarget {
    /// The resources under the gate's lease that may be running.
    pub(crate) resources: Coverage,
    /// The endpoints of those that other nodes take over without waiting for their stop.
    pub(crate) relied_on: BTreeSet<Endpoint>,
    /// False if there are others that the gate cannot cover.
    pub(crate) is_complete: bool,
    /// When they must stop answering.
    pub(crate) open_until: Mono,
}

impl GateTarget {
    /// Returns the endpoints of all resources.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = Endpoint> {
        self.resources.values().flat_map(|it| it.iter().copied())
    }
}

/// One resource that the guard stops or demotes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StopTask {
    pub(crate) call: StopCall,
    /// The timeout of its demotion, if it may be promoted.
    pub(crate) demote_ms: Option<u64>,
    /// False if the resource is only demoted and keeps running.
    pub(crate) stops: bool,
    /// Tasks that must finish before this one begins.
    pub(crate) after: BTreeSet<RscId>,
    /// When its processes are killed; `None` if the stop plan has no step for it.
    pub(crate) kill_at: Option<Mono>,
    /// Whether the host is reset if it has not stopped by then.
    pub(crate) resets_host: bool,
}

/// The guard's next action.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum GuardDecision {
    /// Check again at this time.
    Wait(Mono),
    /// The daemon is not stopping the resources in time: stop them all.
    Act,
    /// The short lease has expired, but the daemon has not removed the independent IP addresses
    /// that this lease covers. The guard removes the addresses and keeps running.
    RemoveAddresses,
    /// Nothing is left to guard.
    Leave,
}

impl GuardState {
    pub(crate) fn new(now: Mono) -> Self {
        Self {
            last_message_at: now,
            ..Self::default()
        }
    }

    /// Processes a message from the daemon. Returns true if the daemon has signed off cleanly.
    pub(crate) fn handle_message(&mut self, now: Mono, message: GuardMessage) -> bool {
        if !matches!(
            message,
            GuardMessage::Renewed(..) | GuardMessage::Unrefused(..) | GuardMessage::GateChanging
        ) {
            self.last_message_at = now;
        }
        let changed = match &message {
            GuardMessage::MayRun(StopCall { rsc, .. })
            | GuardMessage::Gone(rsc)
            | GuardMessage::Promoted(rsc, _) => Some(rsc.clone()),
            _ => None,
        };
        match message {
            GuardMessage::Hello(pid) => {
                self.pid = Some(pid);
                self.has_successor = false;
                self.forget_hints();
                self.isolation.withdraw_all();
                if seeded(Bug::GuardForgets) {
                    self.may_run.clear();
                    self.short_leased.clear();
                }
            }
            GuardMessage::Lease(lease) => self.update_lease(now, lease),
            GuardMessage::MayRun(stop) => {
                self.is_removed = false;
                self.may_run.insert(stop.rsc.clone(), stop);
            }
            GuardMessage::Gone(rsc) => {
                self.may_run.remove(&rsc);
                self.removed_addresses.remove(&rsc);
                self.promoted.remove(&rsc);
                self.isolation.remove(&rsc);
                self.lapse.take_if(|lapse| {
                    lapse.addresses.remove(&rsc);
                    lapse.addresses.is_empty()
                });
            }
            GuardMessage::Renewed(until, heard) => {
                self.note_lapse(now, Mono(until));
                let allowance = self.stop_by.since(self.lease_until);
                self.lease_until = self.lease_until.max(Mono(until));
                self.stop_by = self.lease_until.plus(allowance);
                self.renew(now, Mono(heard));
            }
            GuardMessage::Unrefused(from, to) => {
                self.lapse
                    .take_if(|lapse| from <= lapse.heard.0 && self.heard.0 <= to);
                if self.heard.0 <= to && !self.is_lapse_final(now) {
                    self.isolation.on_unrefused_since(Mono(from));
                }
            }
            GuardMessage::Footprint(rsc, endpoints) => self.isolation.set_footprint(rsc, endpoints),
            GuardMessage::CutOff(heard, resources) => {
                self.isolation.cut_off(Mono(heard), resources)
            }
            GuardMessage::Promoted(rsc, true) => drop(self.promoted.insert(rsc)),
            GuardMessage::Promoted(rsc, false) => drop(self.promoted.remove(&rsc)),
            GuardMessage::Step(rsc, step) => drop(self.deferred_steps.insert(rsc, step)),
            GuardMessage::Health
            | GuardMessage::Gate
            | GuardMessage::GateChanging
            | GuardMessage::Reset => {}
            GuardMessage::Successor => self.has_successor = true,
            GuardMessage::Bye => return true,
        }
        changed.iter().for_each(|rsc| self.update_short_leased(rsc));
        self.apply_deferred_steps(now);
        if self.cut_off_count() > 0 {
            // A record that was being written when the lease ended may still come to rely on the gate.
            self.isolation.cut_off(self.heard, self.relying_on_gate());
        }
        false
    }

    /// Call this before the lease is extended to `until`.
    fn note_lapse(&mut self, now: Mono, until: Mono) {
        if self.lease_until != Mono(0) && self.lease_until <= now && self.lease_until < until {
            if self.cut_off_count() == 0 {
                self.lease_resumed_at = now;
            }
            self.isolation.cut_off(self.heard, self.relying_on_gate());
        }
    }

    fn reliance(&self, rsc: &RscId) -> Option<Reliance> {
        let commitment = self.stop_step(rsc)?.undertaking;
        let must_stop = commitment.on_loss == LeaseExpiryAction::Stop && !self.keep;
        (must_stop && self.may_run.contains_key(rsc)).then(|| match commitment.isolation.ms() {
            Some(_) => Reliance::OnGate,
            None => Reliance::OnStop,
        })
    }

    /// Returns the resources that other nodes take over as soon as the run lease has ended.
    pub(crate) fn relying_on_gate(&self) -> Vec<RscId> {
        self.isolation.relied_on(|it| self.reliance(it))
    }

    /// The proof that opens the gate again may follow the renewal, but not the report to the daemon.
    fn is_lapse_final(&self, now: Mono) -> bool {
        now >= self.lease_resumed_at.plus(SUSPENSION_MARGIN_MS)
    }

    pub(super) fn cut_off_count(&self) -> usize {
        self.isolation.cut_off_resources().map_or(0, BTreeSet::len)
    }

    /// Returns what the gate of the run lease must enforce, or `None` if it is not needed.
    pub(crate) fn isolation_target(&self) -> Option<GateTarget> {
        self.isolation
            .target(self.lease_until, |it| self.reliance(it))
    }

    /// `in_tables` is what the kernel covers, or `None` if the gate does not work.
    pub(crate) fn isolation_report(
        &self,
        now: Mono,
        in_tables: Option<&BTreeSet<Endpoint>>,
    ) -> IsolationReport {
        let is_final = self.is_lapse_final(now);
        let cut_off = self.isolation.cut_off_resources().filter(|_| is_final);
        let mut covered = in_tables
            .map(|it| self.isolation.covered(it))
            .unwrap_or_default();
        covered.retain(|it| self.reliance(it).is_some());
        IsolationReport {
            has_failed: in_tables.is_none(),
            covered,
            cut_off: cut_off.cloned().unwrap_or_default(),
        }
    }

    pub(crate) fn handle_hint(&mut self, hint: GuardHint) {
        match hint {
            GuardHint::AwaitsDevice(rsc, true) => self.awaiting_device.insert(rsc),
            GuardHint::AwaitsDevice(rsc, false) => self.awaiting_device.remove(&rsc),
        };
    }

    /// Call this when the daemon has exited.
    pub(crate) fn forget_hints(&mut self) {
        self.awaiting_device.clear();
    }

    /// Returns when a silent daemon is replaced. If recovery waits for a fence device, a daemon
    /// that has begun to stop resources may use the first half of their budgets: the guard would
    /// have to repeat its operations, and their agents could not reach the CIB.
    fn silence_deadline(&self) -> Mono {
        let silent_at = self.last_message_at.plus(DAEMON_TIMEOUT_MS);
        let mut tolerated_until = match self.last_message_at < self.lease_until {
            true => self.last_message_at.plus(FENCED_DAEMON_TIMEOUT_MS),
            false => Mono(u64::MAX),
        };
        for (call, step) in self.lease_bound_resources() {
            let awaits_device = self.awaiting_device.contains(call.rsc.base());
            let Some(step) = step.filter(|_| awaits_device && self.lease_until != Mono(0)) else {
                return silent_at;
            };
            let half_ms = step.undertaking.budget_ms.saturating_sub(KILL_RESERVE_MS) / 2;
            tolerated_until = tolerated_until.min(self.lease_until.plus(half_ms));
        }
        silent_at.max(tolerated_until)
    }

    fn apply_deferred_steps(&mut self, now: Mono) {
        for (rsc, step) in std::mem::take(&mut self.deferred_steps) {
            if self
                .short_leased
                .get(&rsc)
                .is_some_and(|it| self.is_suspended(now, it))
            {
                self.deferred_steps.insert(rsc, step);
                continue;
            }
            let earlier = self.plan.remove(&rsc);
            self.plan
                .extend(step.map(|it| (rsc.clone(), it.merged_after(earlier.as_ref()))));
            match (self.plan.get(&rsc)).and_then(|it| it.undertaking.short_lease_ms) {
                Some(_) => self.planned_short_leases.insert(rsc.clone()),
                None => self.planned_short_leases.remove(&rsc),
            };
            self.update_short_leased(&rsc);
        }
    }

    /// Whether a gated address is still configured after the end of its lease.
    fn is_suspended(&self, now: Mono, address: &ShortLeased) -> bool {
        let has_ended = self.short_lease_start().plus(address.lease_ms) <= now;
        let is_gated = address.commitment.is_gated && !self.keep && self.heard != Mono(0);
        is_gated && has_ended && !self.is_removed
    }

    /// Updates the entries of a resource and of its instances.
    fn update_short_leased(&mut self, rsc: &RscId) {
        self.short_leased.remove(rsc);
        let similar = self
            .may_run
            .range::<RscId, _>(rsc..)
            .take_while(|(id, _)| id.as_str().starts_with(rsc.as_str()));
        for (id, call) in similar.filter(|(id, _)| *id == rsc || id.base() == rsc.as_str()) {
            let step = self
                .stop_step(id)
                .filter(|step| self.is_lease_bound(id, Some(step)) && !is_route(call, step));
            let entry = step.and_then(|step| {
                Some(ShortLeased {
                    lease_ms: step.undertaking.short_lease_ms?,
                    commitment: step.undertaking,
                    ips: systole_host::vip::list::endpoints_of(&call.agent, &call.params),
                })
            });
            self.short_leased.remove(id);
            self.short_leased.extend(entry.map(|it| (id.clone(), it)));
        }
    }

    /// Renews the short lease.
    fn renew(&mut self, now: Mono, heard: Mono) {
        if heard <= self.heard {
            return;
        }
        let is_removed = std::mem::take(&mut self.is_removed);
        if self.lapse.is_none() && !is_removed && self.heard != Mono(0) {
            let ended = self
                .short_lease_resources()
                .filter(|(_, it)| it.commitment.is_gated && self.heard.plus(it.lease_ms) <= now);
            let addresses: BTreeSet<RscId> = ended.map(|(id, _)| id.clone()).collect();
            self.lapse = (!addresses.is_empty()).then_some(GateLapse {
                heard: self.heard,
                renewed_at: now,
                addresses,
            });
        }
        self.heard = heard;
    }

    /// Returns the renewal from which the short lease counts.
    fn short_lease_start(&self) -> Mono {
        self.lapse.as_ref().map_or(self.heard, |lapse| lapse.heard)
    }

    /// The addresses that the short lease ends. A guard that has seen no renewal cannot tell when.
    fn short_lease_resources(&self) -> impl Iterator<Item = (&RscId, &ShortLeased)> {
        let applies = !self.keep && self.heard != Mono(0);
        self.short_leased.iter().take_while(move |_| applies)
    }

    /// Returns what the gate of the short lease must enforce, or `None` if no resource has a short lease.
    pub(crate) fn gate_target(&self) -> Option<GateTarget> {
        let all = || self.short_lease_resources();
        let lease_ms = all().map(|(_, it)| it.lease_ms).min();
        (!self.planned_short_leases.is_empty()).then(|| GateTarget {
            resources: all()
                .filter_map(|(id, it)| Some((id.clone(), it.ips.clone()?)))
                .collect(),
            relied_on: (all().filter(|(_, it)| it.commitment.is_gated))
                .filter_map(|(_, it)| it.ips.as_deref())
                .flatten()
                .copied()
                .collect(),
            is_complete: all().all(|(_, it)| it.ips.is_some()),
            open_until: lease_ms.map_or(Mono(u64::MAX), |ms| self.short_lease_start().plus(ms)),
        })
    }

    /// Records that the tasks of [`Self::take_address_tasks`] have succeeded.
    pub(crate) fn on_addresses_removed(&mut self) {
        self.lapse = None;
        self.is_removed = true;
        (self.removed_addresses).extend(self.short_leased.keys().cloned());
    }

    fn update_lease(&mut self, now: Mono, lease: Lease) {
        self.note_lapse(now, Mono(lease.until));
        // `keep` lifts the gate too. The daemon repeats it on every tick.
        self.keep = lease.keep
            && !self
                .short_leased
                .values()
                .any(|it| self.is_suspended(now, it));
        self.is_daemon_new = lease.until == 0;
        self.renew(now, Mono(lease.heard));
        // A restarted daemon has no lease yet; its predecessor's lease still applies.
        let extension_ms = u64::from(seeded(Bug::GuardTrustsLonger)) * 5_000;
        self.lease_until = self.lease_until.max(Mono(lease.until + extension_ms));
        self.stop_by = self.stop_by.max(Mono(lease.stop_by + extension_ms));
    }

    pub(crate) fn decide(&self, now: Mono) -> GuardDecision {
        let deadline = |(_, it): (_, &ShortLeased)| {
            let waits_until = self.suspension_end().filter(|_| it.commitment.is_gated);
            self.removal_deadline(it.commitment).max(waits_until)
        };
        let removal = self
            .short_lease_resources()
            .filter_map(deadline)
            .min()
            .filter(|_| self.removed_after < self.heard);
        if removal.is_some_and(|at| at <= now) {
            return GuardDecision::RemoveAddresses;
        }
        let wait = |until: Mono| GuardDecision::Wait(removal.map_or(until, |at| at.min(until)));
        if now < self.lease_until {
            return wait(self.lease_until);
        }
        if self.may_run.is_empty() {
            // Nothing is running, so exit only once the daemon has been gone for a long time.
            return if now < self.stop_by.plus(IDLE_EXIT_MS)
                || now < self.last_message_at.plus(IDLE_EXIT_MS)
            {
                GuardDecision::Wait(now.plus(1_000))
            } else {
                GuardDecision::Leave
            };
        }
        if self.keep || self.lease_bound_resources().next().is_none() {
            return GuardDecision::Wait(now.plus(1_000));
        }
        let mut until = self.silence_deadline();
        // There is no deadline until a first lease has been received.
        if self.lease_until != Mono(0) && !seeded(Bug::DeadlineIgnored) {
            let deadline = |(_, step): (_, Option<&StopStep>)| match step {
                Some(_) if self.is_daemon_new => self.lease_until,
                Some(step) => self.kill_deadline(step),
                None => self.stop_by,
            };
            until = self
                .lease_bound_resources()
                .map(deadline)
                .fold(until, Mono::min);
        }
        if now >= until && !seeded(Bug::GuardBlind) {
            GuardDecision::Act
        } else {
            wait(until)
        }
    }

    /// Whether the watchdog may get keepalives: the lease is valid, or no running resource depends
    /// on it.
    pub(crate) fn may_feed(&self, now: Mono) -> bool {
        let is_idle = || {
            self.lease_bound_resources().next().is_none()
                && !self.plan.values().any(|step| step.is_incoming)
        };
        now < self.lease_until || self.keep || is_idle()
    }

    /// Whether nothing may be running, and the node has no lease to start anything.
    pub(super) fn is_unused(&self, now: Mono) -> bool {
        self.may_run.is_empty() && self.lease_until <= now
    }

    /// Returns the resources that may be running.
    pub(crate) fn resources(&self) -> BTreeSet<RscId> {
        self.may_run.keys().cloned().collect()
    }

    pub(crate) fn stop_step(&self, rsc: &RscId) -> Option<&StopStep> {
        self.plan.get(rsc.base())
    }

    /// The resources that must still be stopped or demoted when the lease ends.
    fn lease_bound_resources(&self) -> impl Iterator<Item = (&StopCall, Option<&StopStep>)> {
        let all = self
            .may_run
            .values()
            .map(|call| (call, self.stop_step(&call.rsc)));
        all.filter(|(call, step)| self.is_lease_bound(&call.rsc, *step))
    }

    fn is_lease_bound(&self, rsc: &RscId, step: Option<&StopStep>) -> bool {
        match step.map(|it| it.undertaking.on_loss) {
            None | Some(LeaseExpiryAction::Stop) => true,
            Some(LeaseExpiryAction::Demote) => self.promoted.contains(rsc),
            Some(LeaseExpiryAction::Keep | LeaseExpiryAction::Ignore) => false,
        }
    }

    fn kill_deadline(&self, step: &StopStep) -> Mono {
        self.lease_until
            .plus(step.undertaking.budget_ms.saturating_sub(KILL_RESERVE_MS))
    }

    /// Returns when to forcibly remove an independent IP address, which the short lease covers.
    fn removal_deadline(&self, commitment: ExpiryCommitment) -> Option<Mono> {
        let after_ms =
            commitment.short_lease_ms? + commitment.budget_ms.saturating_sub(KILL_RESERVE_MS);
        (!self.keep && self.heard != Mono(0)).then(|| self.short_lease_start().plus(after_ms))
    }

    /// Returns until when addresses may stay configured behind the closed gate. A new daemon must
    /// not find them, because it cannot prove that they are still its own.
    fn suspension_end(&self) -> Option<Mono> {
        let renewed = self
            .lapse
            .iter()
            .map(|it| it.renewed_at.plus(SUSPENSION_MARGIN_MS));
        let end = renewed.fold(self.lease_until.minus(SUSPENSION_MARGIN_MS), Mono::min);
        (self.may_suspend && !self.is_daemon_new).then_some(end)
    }

    /// Returns the earliest time at which an address that is not suspended is removed by force.
    pub(crate) fn next_removal_deadline(&self) -> Option<Mono> {
        self.short_lease_resources()
            .filter_map(|(_, it)| self.removal_deadline(it.commitment))
            .min()
    }

    /// The tasks for [`GuardDecision::RemoveAddresses`]. The guard keeps tracking these addresses,
    /// because a start may be in progress.
    pub(crate) fn take_address_tasks(&mut self) -> Vec<StopTask> {
        self.removed_after = self.heard;
        let short = self.lease_bound_resources().filter_map(|(call, step)| {
            Some((
                call,
                self.removal_deadline(step.filter(|it| !is_route(call, it))?.undertaking)?,
            ))
        });
        let task = |(call, at): (&StopCall, Mono)| StopTask {
            call: call.clone(),
            demote_ms: None,
            stops: true,
            after: BTreeSet::new(),
            kill_at: Some(at),
            resets_host: false,
        };
        short.map(task).collect()
    }

    /// The tasks for [`GuardDecision::Act`].
    pub(crate) fn tasks(&self, now: Mono) -> Vec<StopTask> {
        let task = |(call, step): (&StopCall, Option<&StopStep>)| StopTask {
            call: StopCall {
                timeout_ms: step.map_or(call.timeout_ms, |it| it.stop_ms),
                ..call.clone()
            },
            demote_ms: step
                .filter(|_| self.promoted.contains(&call.rsc))
                .map(|it| it.demote_ms),
            stops: step.is_none_or(|it| it.undertaking.on_loss == LeaseExpiryAction::Stop),
            resets_host: step.is_some_and(|it| it.undertaking.backstop == Backstop::Reset),
            after: step.map(|it| self.predecessors(it)).unwrap_or_default(),
            kill_at: step
                .filter(|it| !is_route(call, it))
                .map(|step| match self.lease_until {
                    Mono(0) => now.plus(step.undertaking.budget_ms),
                    _ => self.kill_deadline(step),
                }),
        };
        self.lease_bound_resources().map(task).collect()
    }

    /// Returns the local resources that must stop before this step.
    fn predecessors(&self, step: &StopStep) -> BTreeSet<RscId> {
        let visited = step.predecessors(&self.plan);
        if visited.is_empty() {
            return BTreeSet::new();
        }
        let local = self.lease_bound_resources().map(|(call, _)| &call.rsc);
        local
            .filter(|id| visited.contains(id.base()))
            .cloned()
            .collect()
    }

    /// Returns the lease for the next guard. It omits renewals that came too late for the gate, so
    /// that a restart does not open it.
    pub(crate) fn current_lease(&self) -> Lease {
        Lease {
            until: self.lease_until.0,
            stop_by: self.stop_by.0,
            keep: self.keep,
            heard: self.short_lease_start().0,
        }
    }

    /// Returns the messages that rebuild the stop plan and the set of guarded resources.
    pub(crate) fn to_messages(&self) -> Vec<GuardMessage> {
        let steps = self
            .plan
            .iter()
            .map(|(rsc, step)| GuardMessage::Step(rsc.clone(), Some(step.clone())));
        let promoted = self
            .promoted
            .iter()
            .map(|rsc| GuardMessage::Promoted(rsc.clone(), true));
        let running = self.stop_calls().into_iter().map(GuardMessage::MayRun);
        (steps
            .chain(promoted)
            .chain(running)
            .chain(self.isolation.to_messages()))
        .collect()
    }

    /// Returns the stop calls of all resources that may be running.
    pub(crate) fn stop_calls(&self) -> Vec<StopCall> {
        self.may_run.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests;
