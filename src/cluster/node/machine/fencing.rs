//! Keeps the fencer informed, and routes the results of fencing to Raft or to the coordinator.
//!
//! The fencers' notices name no incarnation and may be lost or late, so they prove an operator's
//! fencing only where the log cannot; see [`FencingOrder`].

use std::collections::{BTreeMap, BTreeSet};

use super::{Effect, Machine, Now};
use crate::cib::Cib;
use crate::cib::status::node_state::NodeState;
use crate::coordinator;
use crate::degradation::Degradation;
use crate::fencer::Delegate;
use crate::fencer::{self, FencingOrder};
use crate::node::{convert, devices, two_node};
use crate::presence::PeerState;
use crate::terms::{Disks, NodeId, NodeName};

/// What the fencer was last told, and its open operations.
#[derive(Debug, Default)]
pub(super) struct FencingState {
    /// Maximum lease length in the cluster.
    pub(super) longest_lease_ms: u64,
    /// Each node's watchdog reset time.
    pub(super) watchdogs: BTreeMap<NodeName, u64>,
    /// Each node's incarnation and SBD disks.
    slots: BTreeMap<NodeName, (u64, Disks)>,
    /// The nodes that may still renew their lease.
    renewing: BTreeSet<NodeName>,
    /// Open fencing operations. Each entry holds the target and the boot id that the target had
    /// when the operation was first seen.
    pending: BTreeMap<fencer::OpId, (NodeName, Option<String>)>,
}

impl FencingState {
    pub(super) fn new(longest_lease_ms: u64) -> Self {
        Self {
            longest_lease_ms,
            ..Self::default()
        }
    }
}

fn node_boot_id<'a>(cib: &'a Cib, name: &NodeName) -> Option<&'a str> {
    let mut states = cib.status()?.children_named("node_state");
    let state = states.find(|state| state.get("uname") == Some(name.as_str()))?;
    state
        .get(coordinator::BOOT_ID_ATTRIBUTE)
        .filter(|boot| !boot.is_empty())
}

impl Machine {
    /// Passes on to the fencer what follows from the CIB.
    pub(super) fn update_fencer(
        &mut self,
        now: &Now,
        config_changed: bool,
        effects: &mut Vec<Effect>,
    ) {
        let watchdogs = self.watchdog_deadlines();
        let slots = devices::sbd_slots(&self.cib);
        if config_changed || watchdogs != self.fencing.watchdogs || slots != self.fencing.slots {
            self.fencing.watchdogs = watchdogs;
            self.fencing.slots = slots;
            self.configure_fencer(now, effects);
        }
        self.report_renewing_nodes(effects);
    }

    fn watchdog_deadlines(&self) -> BTreeMap<NodeName, u64> {
        devices::watchdog_deadlines(&self.cib, &self.options, self.remaining_lease_lookup(None))
    }

    /// Returns a function that maps a fencing target to the time for which the target may still
    /// hold a lease. That time includes the clock drift margin. If `now` is given, the function
    /// uses the lease module's current estimate; otherwise it uses the maximum lease length.
    fn remaining_lease_lookup<'a>(
        &'a self,
        now: Option<&'a Now>,
    ) -> impl Fn(&NodeName) -> u64 + 'a {
        let drift_ms = self.settings.timing.drift_ms;
        move |name| {
            let id = self.members.iter().find(|m| m.name == *name).map(|m| m.id);
            let remaining = now.and_then(|now| {
                let (_, ends) = now
                    .presence
                    .lease_ends
                    .iter()
                    .find(|(n, _)| Some(*n) == id)?;
                Some(ends.since(now.mono))
            });
            remaining.unwrap_or(self.fencing.longest_lease_ms) + drift_ms
        }
    }

    pub(super) fn configure_fencer(&self, now: &Now, effects: &mut Vec<Effect>) {
        self.configure_fencer_for(now, None, effects);
    }

    /// Configures the fencer with the current lease expiries, for fencing that starts immediately.
    pub(super) fn configure_fencer_now(&self, now: &Now, effects: &mut Vec<Effect>) {
        self.configure_fencer_for(now, Some(now), effects);
    }

    fn configure_fencer_for(&self, now: &Now, leases: Option<&Now>, effects: &mut Vec<Effect>) {
        let name = &self.settings.name;
        let mut event = devices::fencer_config_event(
            &self.cib,
            name,
            &now.policy_input(),
            self.remaining_lease_lookup(leases),
        );
        // In two-node mode each node keeps running until it is fenced, so its watchdog does not
        // reset it.
        if let (fencer::Event::Configured { watchdogs, .. }, Some(_)) = (&mut event, now.two_node) {
            watchdogs.clear();
        }
        effects.push(Effect::Fencer(event));
    }

    /// Tells the fencer which peers are reachable. A peer counts as reachable if the failure
    /// detector reports it as alive. Only the leader has those reports, so the other nodes list all
    /// members as reachable.
    pub(super) fn update_fencer_peers(&self, now: &Now, effects: &mut Vec<Effect>) {
        let alive = |id: NodeId| {
            let is_alive = |(peer, state, _): &(NodeId, PeerState, u64)| {
                *peer == id && matches!(state, PeerState::Alive { .. })
            };
            id == self.settings.me
                || !self.authority_inputs.leadership.mine
                || now.presence.peers.iter().any(is_alive)
        };
        let is_reachable = |id: NodeId| {
            id == self.settings.me
                || Degradation::of_node(&self.cib, &id.to_string())
                    != Some(Degradation::Unreachable)
        };
        let members = (self.members.iter()).filter(|m| alive(m.id) && is_reachable(m.id));
        let names = members.map(|m| m.name.clone()).collect();
        effects.push(Effect::Fencer(fencer::Event::Peers(names)));
    }

    pub(super) fn on_fencing_history(&mut self, history: &[fencer::Record]) {
        let pending = &mut self.fencing.pending;
        pending.retain(|op, _| history.iter().any(|record| record.op == *op));
        for record in history
            .iter()
            .filter(|record| record.completed_ms.is_none())
        {
            let boot = node_boot_id(&self.cib, &record.target).map(str::to_owned);
            pending
                .entry(record.op.clone())
                .or_insert((record.target.clone(), boot));
        }
    }

    /// Whether the target has rebooted and rejoined since the fencing operation began. If the
    /// device later kills the rebooted node after all, the node becomes unresponsive and a new
    /// operation fences it.
    fn has_rebooted(&self, (target, boot): &(NodeName, Option<String>)) -> bool {
        let boots = boot.as_deref().zip(node_boot_id(&self.cib, target));
        boots.is_some_and(|(old_boot, new_boot)| old_boot != new_boot)
    }

    /// Stops tracking a finished fencing operation and returns whether its result applies. The
    /// result does not apply if the target has rebooted since the operation began.
    fn fencing_applies(&mut self, record: &fencer::Record) -> bool {
        let pending = self.fencing.pending.remove(&record.op);
        !pending.is_some_and(|it| self.has_rebooted(&it))
    }

    /// Tells the fencer which nodes may still be renewing their lease. These are the nodes that the
    /// CIB shows as online, except for fencing targets that have rebooted since the operation
    /// began. A node is marked lost only after a majority has refused it a lease. Until then, the
    /// node may be feeding its watchdog.
    fn report_renewing_nodes(&mut self, effects: &mut Vec<Effect>) {
        let mut renewing = BTreeSet::new();
        if !self.fencing.watchdogs.is_empty() {
            let online = NodeState::all(&self.cib)
                .into_iter()
                .filter(NodeState::is_active);
            renewing.extend(online.map(|state| NodeName::from(state.name)));
            for (target, _) in self
                .fencing
                .pending
                .values()
                .filter(|it| self.has_rebooted(it))
            {
                renewing.remove(target);
            }
        }
        if self.fencing.renewing != renewing {
            self.fencing.renewing.clone_from(&renewing);
            effects.push(Effect::Fencer(fencer::Event::Renewing(renewing)));
        }
    }

    /// Returns how the proof of an operator's fencing of this node reaches the coordinator.
    fn proof_order(&self, now: &Now, target: &NodeName) -> FencingOrder {
        let is_host = (self.members.iter()).any(|it| it.name == *target && it.runs_resources);
        FencingOrder::of_cluster(now.two_node.is_some()).for_proof(is_host)
    }

    /// Handles the result of fencing that was requested on this node.
    pub(super) fn on_fenced(
        &self,
        now: &Now,
        request: &fencer::Request,
        mut outcome: fencer::Outcome,
        effects: &mut Vec<Effect>,
    ) {
        if let Some((number, result, is_manual)) = two_node::raft_fencing_result(request, &outcome)
        {
            return effects.push(Effect::PeerFenced(number, result, is_manual));
        }
        if outcome.is_manual_confirmation()
            && self.proof_order(now, &request.target) == FencingOrder::Logged
        {
            let why =
                "it was interrupted by a manual confirmation, which may be of an earlier loss";
            outcome.result = Err(fencer::Failure::Failed(why.into()));
        }
        effects.extend(convert::fencing_result_event(request, outcome).map(Effect::Coordinator));
    }

    /// Handles the notice that an operation of any node has ended.
    pub(super) fn on_fencing_ended(
        &mut self,
        now: &Now,
        record: fencer::Record,
        effects: &mut Vec<Effect>,
    ) {
        if self.fencing_applies(&record)
            && record.state == fencer::State::Done
            && record.action.kills()
            && record.client != convert::COORDINATOR_CLIENT
            && self.proof_order(now, &record.target) == FencingOrder::Local
        {
            let by = record.delegate.unwrap_or(Delegate::Device);
            let target = record.target;
            let event = coordinator::Event::FencingNotice {
                target,
                delegate: by,
            };
            effects.push(Effect::Coordinator(event));
        }
        self.report_renewing_nodes(effects);
    }
}
