//! Safe takeover of resources: the loss timeout, this node's stop plan, and the evidence that a
//! leader needs before it recovers another node's resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::short_lease::min_address_lease_ms;
use super::{Effect, Machine, Now};
use crate::cib::config::options;
use crate::cib::status::node_state::{NodeIdentity, NodeState};
use crate::cib::status::record;
use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::coordinator::{self, CommandAuthority, WriteId, ownership};
use crate::lifecycle::{Record, restart};
use crate::node::stop_plan::StopPlanner;
use crate::node::stop_rules::{
    HostReset, LocalIsolation, LocalResources, NodeProtection, StopRules,
};
use crate::node::{claims, convert};
use crate::presence::{self, PeerState, ShortLease, Timing};
use crate::terms::{NodeId, NodeName, RscId};
use crate::{executor, fencer};
pub use systole_protocol::presence::loss_timeout_ms;

/// The longest time for which changes of the ownership record are batched.
const MAX_REPLAN_PAUSE_MS: usize = 900;

/// The id of stop plan writes. It cannot clash with the coordinator's ids, which start at 1.
pub(super) const STOP_PLAN_WRITE_ID: WriteId = WriteId(0);

/// The client name of this node's writes to the ownership record.
const OWNERSHIP_CLIENT: &str = "executor";

/// Returns the option `address-lease`, limited to the profile's short lease.
fn address_lease_ms(cib: &Cib, timing: &Timing) -> Option<u64> {
    let ms = crate::terms::span::parse_ms(options::value(cib, "address-lease")?).ok()?;
    Some(ms.clamp(min_address_lease_ms(timing), timing.lease_ms))
}

/// This node's stop plan, and what it was computed from.
#[derive(Debug, Default)]
pub(super) struct TakeoverState {
    pub(super) loss_ms: u64,
    pub(super) planner: StopPlanner,
    /// The resources that may run here. The planner gets them with its next evaluation.
    pub(super) local: LocalResources,
    isolation: LocalIsolation,
    /// The node's protection and its transient `maintenance` attribute. The current stop rules were
    /// computed from these two values and the configuration.
    rules_inputs: Option<(NodeProtection, Option<String>, Vec<String>)>,
    /// Whether the stop plan and the ownership record need to be re-evaluated.
    is_stale: bool,
    /// The earliest time of that evaluation.
    replan_at: Mono,
    /// Nodes with addresses under the short lease, as last sent to the lease module.
    short_leases: BTreeMap<NodeId, ShortLease>,
    /// Whether the guard's address gate works.
    pub(super) has_gate: bool,
    /// While addresses are suspended: the last renewal before the gate closed.
    pub(super) suspended_after: Option<Mono>,
    /// Whether the daemon is about to restart, for which `address-lease` leaves no time.
    is_reloading: bool,
    renewal_delay: super::short_lease::RenewalDelay,
}

/// Returns the short lease of each node that holds addresses under one.
fn short_leases(cib: &Cib, timing: &Timing) -> BTreeMap<NodeId, ShortLease> {
    let read = |owner: ownership::OwnershipEntry<'_>| {
        let commitment = owner.pending_commitment()?;
        let lease = ShortLease {
            ms: commitment.short_lease_ms?,
            ended_after_ms: commitment.short_lease_wait_ms(timing.drift_ms)?,
        };
        Some((NodeId(owner.node_id().parse().ok()?), lease))
    };
    let mut leases = BTreeMap::new();
    let holders = ownership::owners(cib).filter(|it| it.has_short_lease());
    for (node, lease) in holders.filter_map(read) {
        let combined: &mut ShortLease = leases.entry(node).or_insert(lease);
        combined.ms = combined.ms.min(lease.ms);
        combined.ended_after_ms = combined.ended_after_ms.max(lease.ended_after_ms);
    }
    leases
}

impl Machine {
    /// Applies configuration changes. A node without a lease keeps its current stop plan, because
    /// the majority relies on that plan.
    pub(super) fn update_takeover_config(
        &mut self,
        now: &Now,
        config_changed: bool,
        effects: &mut Vec<Effect>,
    ) {
        let (timing, is_two_node) = (self.settings.timing, now.two_node.is_some());
        let takeover = &mut self.takeover;
        if self.uses_overlay && takeover.rules_inputs.is_some() {
            return;
        }
        let configured_ms = loss_timeout_ms(self.options.as_cib(), &timing);
        let loss_ms = configured_ms.max(restart::announced_timeout_ms(&self.cib));
        if std::mem::replace(&mut takeover.loss_ms, loss_ms) != loss_ms {
            self.authority_inputs.first_lease_timeout_ms =
                timing.run_lease_ms(loss_ms) + 2 * timing.suspect_ms;
            effects.push(Effect::Presence(presence::Event::LossTimeout(loss_ms)));
            effects.push(Effect::LossTimeout(loss_ms));
        }
        if !self.settings.runs_resources {
            return;
        }
        // A new daemon needs the profile's short lease until its renewals have begun.
        let may_shorten =
            takeover.has_gate && takeover.planner.has_caught_up && !takeover.is_reloading;
        let delay = &mut takeover.renewal_delay;
        delay.observe(now.mono, now.presence.heard);
        let gated_ms = address_lease_ms(self.options.as_cib(), &timing)
            .filter(|ms| may_shorten && delay.permits(*ms));
        let short_ms = gated_ms.unwrap_or(timing.lease_ms);
        // The gate is set up only for a plan that has a short lease.
        let is_wanted = address_lease_ms(self.options.as_cib(), &timing).is_some()
            || !self.options.fencing_enabled()
                && options::value(self.options.as_cib(), "node-loss-timeout").is_none()
                && timing.run_lease_ms(configured_ms) > timing.lease_ms;
        let protection = NodeProtection {
            has_device: self.lease.has_fence_protection || is_two_node,
            short_lease_ms: (is_wanted && !is_two_node && delay.permits(short_ms))
                .then_some(short_ms),
            is_gated: gated_ms.is_some(),
            is_quorum_ending: Record::read(&self.cib).ends_quorum,
            reset: match (self.lease.watchdog_ms, self.settings.has_sysrq) {
                (0, true) => HostReset::Sysrq,
                (0, false) => HostReset::Impossible,
                (ms, _) => HostReset::Watchdog(ms),
            },
        };
        let state = coordinator::state_of(&self.cib, self.settings.me);
        let mut attributes = state
            .and_then(|it| it.child("transient_attributes"))
            .into_iter()
            .flat_map(|it| it.descendants());
        let maintenance = attributes.find(|pair| pair.get("name") == Some("maintenance"));
        let states = self.cib.status().into_iter().flat_map(|it| it.children());
        let unit_timeouts =
            states.filter_map(|it| it.get(crate::policy::facts::unit_timeouts::ATTRIBUTE));
        let inputs = Some((
            protection,
            maintenance
                .and_then(|pair| pair.get("value"))
                .map(str::to_owned),
            Vec::from_iter(unit_timeouts.map(str::to_owned)),
        ));
        let is_due = takeover
            .planner
            .rules
            .recheck_by
            .is_some_and(|at| now.wall_s > at);
        if config_changed || is_due || takeover.rules_inputs != inputs {
            takeover.rules_inputs = inputs;
            let rules = StopRules::evaluate(
                &self.cib,
                &now.policy_input(),
                &self.settings.name,
                protection,
            );
            if *takeover.planner.rules != rules {
                takeover.planner.rules = Arc::new(rules);
                self.update_stop_plan(now, effects);
            }
        }
    }

    /// Prepares a restart of the daemon by lengthening the short lease of this node's addresses.
    pub(super) fn begin_reload(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.takeover.is_reloading = true;
        self.update_takeover_config(now, false, effects);
        self.allow_reload(effects);
    }

    /// Lets the daemon restart once the guard has the longer lease.
    fn allow_reload(&self, effects: &mut Vec<Effect>) {
        let gated = || {
            self.takeover
                .planner
                .local_resources_where(|it| it.is_gated)
        };
        if self.takeover.is_reloading && gated().is_empty() {
            effects.push(Effect::MayReload);
        }
    }

    /// Whether a later tick must update the stop plan or end a suspension of addresses.
    pub fn is_replanning(&self) -> bool {
        self.takeover.is_stale || self.takeover.suspended_after.is_some()
    }

    pub(super) fn on_ownership_changed(&mut self) {
        self.takeover.is_stale = true;
    }

    /// Tells the stop planner about the claims that these reports may cause.
    pub(super) fn note_claims(&mut self, reports: &[executor::Report]) {
        let claimed = reports.iter().filter_map(claims::claimed_resource);
        (self.takeover.planner.claimed).extend(claimed.map(|rsc| RscId::from(rsc.base())));
    }

    pub(super) fn on_local_resources(&mut self, local: LocalResources) {
        self.takeover.local = local;
        self.on_ownership_changed();
    }

    pub(super) fn on_local_isolation(&mut self, isolation: LocalIsolation) {
        self.takeover.isolation = isolation;
        self.on_ownership_changed();
    }

    /// Recomputes the stop plan and updates the ownership record. The guard process must receive
    /// the plan before the record is updated, because other nodes rely on the record as soon as it
    /// is written.
    fn update_stop_plan(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        let TakeoverState {
            planner,
            local,
            isolation,
            ..
        } = &mut self.takeover;
        let id = self.settings.me.to_string();
        planner.local.clone_from(local);
        planner.isolation.clone_from(isolation);
        planner.recompute(&self.cib, &id);
        effects.push(Effect::StopPlan(
            Arc::clone(&planner.plan),
            Arc::clone(&planner.rules),
        ));
        let Some(incarnation) = self
            .authority_inputs
            .incarnation
            .filter(|_| self.authority_inputs.held == Some(true))
        else {
            return;
        };
        let mut commands = planner.next_writes(&self.cib, &id);
        if !commands.is_empty() {
            let identity = NodeIdentity::new(self.settings.me, self.settings.name.clone());
            commands.insert(0, record::require_incarnation(&identity, incarnation));
            let command = self.as_trusted(now, Command::transaction(commands));
            effects.push(Effect::Write(STOP_PLAN_WRITE_ID, None, command));
        }
    }

    /// Gives a command the origin that may change the ownership and lifecycle records.
    pub(super) fn as_trusted(&self, now: &Now, command: Command) -> Command {
        let mut command = self.with_origin(now, command);
        command.origin.client = OWNERSHIP_CLIENT.into();
        command
    }

    /// Whether both the guard and the ownership record have the budgets for the end of quorum.
    pub(super) fn has_full_stop_budgets(&self) -> bool {
        let takeover = &self.takeover;
        matches!(takeover.rules_inputs, Some((protection, ..)) if protection.is_quorum_ending)
            && !takeover.is_stale
            && takeover.planner.is_recorded()
    }

    pub(super) fn on_stop_plan_written(&mut self, is_committed: bool) {
        self.takeover.planner.on_written(is_committed);
        self.takeover.is_stale = true;
    }

    /// Performs the periodic takeover work. Ownership changes are batched per tick, because
    /// starting many resources changes the record thousands of times.
    pub(super) fn takeover_tick(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        self.update_takeover_config(now, false, effects);
        self.withdraw_obsolete_fencing(now, effects);
        let is_leased = !self.uses_overlay && self.authority_inputs.held != Some(false);
        let takeover = &mut self.takeover;
        let incarnation = self.authority_inputs.incarnation;
        if !takeover.planner.has_caught_up
            && convert::has_joined(&self.cib, self.settings.me, incarnation)
        {
            takeover.planner.has_caught_up = true;
            takeover.is_stale = true;
        }
        if is_leased && takeover.is_stale {
            let holders = short_leases(&self.cib, &self.settings.timing);
            if takeover.short_leases != holders {
                takeover.short_leases.clone_from(&holders);
                effects.push(Effect::Presence(presence::Event::ShortLeases(holders)));
            }
            if now.mono >= takeover.replan_at {
                // An evaluation visits every resource, so more of them make it rarer.
                let pause_ms = takeover
                    .planner
                    .plan
                    .len()
                    .saturating_sub(100)
                    .min(MAX_REPLAN_PAUSE_MS);
                (takeover.is_stale, takeover.replan_at) = (false, now.mono.plus(pause_ms as u64));
                self.update_stop_plan(now, effects);
                self.allow_reload(effects);
            }
        }
        self.update_lifecycle(now, effects);
        self.check_short_lease(now, effects);
        self.report_lease_lapses(now, effects);
        self.query_power(now, effects);
    }

    /// Tells the coordinator how long a node has been without a lease. A node is reported once that
    /// time exceeds the stop budget of at least one of its resources.
    pub(super) fn report_lease_lapses(&self, now: &Now, effects: &mut Vec<Effect>) {
        if !matches!(self.authority, CommandAuthority::Leader(_)) {
            return;
        }
        for proof in &now.presence.lapses {
            let until = now.mono.min(proof.valid_until);
            let passed = |since: Option<Mono>| until.0.checked_sub(since?.0);
            let lapse = coordinator::TimeWithoutLease {
                unrenewed_ms: passed(proof.unrenewed_since),
                drift_ms: proof.drift_ms,
                expired_ms: passed(proof.expires),
            };
            let id = proof.node.to_string();
            let mut owners = ownership::owners_on(&self.cib, &id);
            if owners.any(|it| {
                lapse.exceeds_stop_budget(it) || lapse.short_lease_exceeds_stop_budget(it)
            }) {
                effects.push(Effect::Coordinator(coordinator::Event::LeaseLapsed(
                    proof.node, lapse,
                )));
            }
        }
    }

    /// Asks the power devices about suspected nodes; the fencer limits the rate.
    pub(super) fn query_power(&mut self, now: &Now, effects: &mut Vec<Effect>) {
        if !self.options.fencing_enabled() {
            return;
        }
        let peers = now.presence.peers.iter();
        let suspects = peers.filter(|(_, state, _)| *state == PeerState::Suspect { heard: true });
        let mut suspects: Vec<NodeId> = suspects.map(|(id, ..)| *id).collect();
        if now.two_node == Some(crate::raft::TwoNodePhase::Together) {
            suspects.clone_from(&now.presence.unheard);
        }
        if now.presence.unheard.is_empty() && std::mem::take(&mut self.two_node.is_peer_off) {
            effects.push(Effect::LossTimeout(self.takeover.loss_ms));
        }
        let is_online = |id: NodeId| {
            coordinator::state_of(&self.cib, id)
                .is_some_and(|state| NodeState::read(state).is_active())
        };
        for member in self
            .members
            .iter()
            .filter(|it| suspects.contains(&it.id) && is_online(it.id))
        {
            effects.push(Effect::Fencer(fencer::Event::QueryPower(
                member.name.clone(),
            )));
        }
    }

    /// Handles a report from a power device that a node is off. The node can then be fenced without
    /// waiting for the loss timeout.
    pub(super) fn on_powered_off(&mut self, now: &Now, name: &NodeName, effects: &mut Vec<Effect>) {
        let Some(id) = self
            .members
            .iter()
            .find(|it| it.name == *name)
            .map(|it| it.id)
        else {
            return;
        };
        effects.push(Effect::Presence(presence::Event::PoweredOff(id)));
        if now.two_node.is_some() && now.presence.unheard.contains(&id) {
            self.two_node.is_peer_off = true;
            effects.push(Effect::LossTimeout(0));
        }
    }

    /// Kills the running start and promote operations of resources that must stop on lease expiry.
    /// Stop budgets do not include time for these operations to finish.
    pub(super) fn interrupt_starts(&self, now: &Now, effects: &mut Vec<Effect>) {
        if !self.keeps_running_without_lease(now) {
            let resources = self.takeover.planner.lease_bound_resources();
            effects.push(Effect::Executor(executor::Event::Interrupt(resources)));
        }
    }
}
