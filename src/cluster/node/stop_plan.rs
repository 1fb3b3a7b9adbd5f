//! The stop plan that a node's guard enforces on lease expiry, and the matching commitments in the
//! ownership record. Pure.
//!
//! The majority relies on the recorded commitments, so the guard's plan is at least as strict as
//! every commitment that is recorded or being written. When a commitment becomes stricter, the
//! guard therefore receives it before it is written. When a commitment becomes weaker, the guard
//! receives it only after it is written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::stop_rules::{KILL_RESERVE_MS, LocalIsolation, LocalResources, StopRules};
use crate::cib::{Cib, Command};
use crate::coordinator::ownership::{self, ExpiryCommitment, LeaseExpiryAction};
use crate::seeded::{Bug, seeded};
use crate::terms::{OpKey, RscId, Verb};

/// How long after lease expiry only the policy engine stops resources. It normally needs less.
const POLICY_HEAD_START_MS: u64 = 50;

/// What the guard does with one resource on lease expiry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopStep {
    /// The expiry commitment: the action and its deadline.
    pub undertaking: ExpiryCommitment,
    /// Resources that must stop before this one.
    pub after: Vec<RscId>,
    /// Timeout of its demote operation.
    pub demote_ms: u64,
    /// Timeout of its stop operation.
    pub stop_ms: u64,
    /// Whether the resource is migrating to this node. The migration may complete after a stop has
    /// run, so only a watchdog reset is certain to stop the resource.
    #[serde(default)]
    pub is_incoming: bool,
    /// Whether the step was derived from a CIB that may lag behind the ownership record. A
    /// provisional step must not weaken a step that the guard received from an earlier daemon.
    #[serde(default)]
    pub is_provisional: bool,
}

impl StopStep {
    /// Returns the step that the guard applies if it already holds `earlier` and then receives
    /// `self`.
    pub fn merged_after(mut self, earlier: Option<&Self>) -> Self {
        let keeps_earlier = self.is_provisional && !seeded(Bug::PlanWeakened);
        if let Some(earlier) = earlier.filter(|_| keeps_earlier) {
            self.undertaking = self.undertaking.strictest(earlier.undertaking);
            self.is_incoming |= earlier.is_incoming;
        }
        self
    }

    /// Returns the demotion and the stop that carry the step out, with their timeouts.
    pub(super) fn operations(&self, id: &RscId) -> impl Iterator<Item = (OpKey, u64)> {
        let demote = (self.demote_ms > 0).then_some((Verb::Demote, self.demote_ms));
        let stop = (self.undertaking.on_loss == LeaseExpiryAction::Stop)
            .then_some((Verb::Stop, self.stop_ms));
        (demote.into_iter().chain(stop)).map(|(verb, ms)| (OpKey::new(id.clone(), verb, 0), ms))
    }

    /// Returns the resources that must stop before this step. Indirect predecessors count, even if
    /// the chain of orderings passes through resources on other nodes.
    #[doc(hidden)]
    pub fn predecessors<'a>(&'a self, plan: &'a StopPlan) -> BTreeSet<&'a str> {
        let mut visited = BTreeSet::new();
        let mut to_visit: Vec<&RscId> = self.after.iter().collect();
        while let Some(id) = to_visit.pop() {
            if visited.insert(id.as_str()) {
                to_visit.extend(plan.get(id).into_iter().flat_map(|it| &it.after));
            }
        }
        visited
    }
}

/// The steps by resource, without instance numbers.
pub type StopPlan = BTreeMap<RscId, StopStep>;

/// Keeps the stop plan and the ownership record consistent with the stop rules and with the
/// resources on this node.
#[derive(Debug, Clone, Default)]
pub(super) struct StopPlanner {
    pub(super) rules: Arc<StopRules>,
    pub(super) local: LocalResources,
    pub(super) isolation: LocalIsolation,
    pub(super) plan: Arc<StopPlan>,
    /// Commitments that were proposed to Raft and may already be in the log, by resource.
    unconfirmed: BTreeMap<RscId, ExpiryCommitment>,
    is_writing: bool,
    /// Resources that this daemon has claimed. While the local CIB has no entry for one, a claim
    /// with the commitment of earlier rules may be in flight.
    pub(super) claimed: BTreeSet<RscId>,
    /// Whether the local CIB includes this daemon's join. If so, it also includes everything that
    /// earlier daemons recorded. The CIB can lag after a restart, because the log is then applied
    /// only up to the commit index stored on disk.
    pub(super) has_caught_up: bool,
    /// The resources that [`Self::take_due_operations`] has handled since the lease expired.
    pub(super) enforced: BTreeSet<RscId>,
}

impl StopPlanner {
    /// Recomputes the plan; true if it changed.
    pub(super) fn recompute(&mut self, cib: &Cib, node_id: &str) -> bool {
        let desired = self.rules.commitments(&self.local, &self.isolation);
        let mut recorded: BTreeMap<RscId, ExpiryCommitment> = BTreeMap::new();
        let mut incoming = BTreeSet::new();
        for owner in ownership::owners_on(cib, node_id) {
            if owner.is_incoming() {
                incoming.insert(owner.base_resource());
            }
            if let Some(new) = owner.commitment() {
                let entry = recorded.entry(owner.base_resource().into());
                entry
                    .and_modify(|it| *it = it.strictest(new))
                    .or_insert(new);
            }
        }
        let mut plan = StopPlan::new();
        for (id, rule) in &self.rules.rules {
            // If the resource has no ownership entry, assume its initial commitment: a write that
            // creates the entry may be in flight.
            let recorded = recorded.remove(id);
            let may_be_claiming = recorded.is_none() && self.claimed.contains(id);
            let earlier = self.plan.get(id).filter(|_| may_be_claiming);
            let all = [
                recorded.or_else(|| self.rules.initial_commitment(id.as_str())),
                earlier.map(|step| step.undertaking),
                desired.get(id).copied(),
                self.unconfirmed.get(id).copied(),
            ];
            let step = |commitment| StopStep {
                undertaking: commitment,
                after: rule.after.iter().cloned().collect(),
                demote_ms: rule.demote_ms,
                stop_ms: rule.stop_ms,
                is_incoming: incoming.contains(id.as_str()),
                is_provisional: !self.has_caught_up,
            };
            let strictest = all
                .into_iter()
                .flatten()
                .reduce(ExpiryCommitment::strictest);
            plan.extend(strictest.map(|it| (id.clone(), step(it))));
        }
        // Resources that were removed from the configuration keep their last commitment.
        for (id, commitment) in recorded {
            let step = StopStep {
                undertaking: commitment,
                after: Vec::new(),
                demote_ms: commitment.budget_ms,
                stop_ms: commitment.budget_ms,
                is_incoming: false,
                is_provisional: !self.has_caught_up,
            };
            plan.insert(id, step);
        }
        let changed = *self.plan != plan;
        if changed {
            self.plan = Arc::new(plan);
        }
        changed
    }

    /// Returns the writes that bring the ownership record up to date. Returns no writes while an
    /// earlier batch is in flight. Call this after [`Self::recompute`].
    pub(super) fn next_writes(&mut self, cib: &Cib, node_id: &str) -> Vec<Command> {
        if self.is_writing {
            return Vec::new();
        }
        let desired = self.rules.commitments(&self.local, &self.isolation);
        let earlier = std::mem::take(&mut self.unconfirmed);
        let mut commands = Vec::new();
        for owner in ownership::owners_on(cib, node_id) {
            // The guard can stop only what the executor has told it about.
            let is_guarded = self.local.contains_key(&RscId::from(owner.resource()));
            let id = RscId::from(owner.base_resource());
            let is_expected = self.plan.get(&id).is_some_and(|step| step.is_incoming);
            if is_expected && owner.is_incoming() && !owner.resets_on_loss() {
                commands.push(owner.commit_to_reset_command());
            }
            let Some(desired) = desired.get(&id).copied().filter(|_| is_guarded) else {
                continue;
            };
            let earlier = earlier.get(&id).copied();
            if owner.commitment() != Some(desired) || earlier.is_some() {
                self.unconfirmed
                    .insert(id, earlier.map_or(desired, |it| it.strictest(desired)));
                let key = ownership::identity_element(node_id, owner.resource());
                commands.push(ownership::update(desired.write_to(key)));
            }
        }
        self.is_writing = !commands.is_empty();
        commands
    }

    /// Handles the result of the last batch of writes. After an error the batch may still have been
    /// committed, so its commitments stay in force.
    pub(super) fn on_written(&mut self, is_committed: bool) {
        self.is_writing = false;
        if is_committed {
            self.unconfirmed.clear();
        }
    }

    /// Whether no write of a commitment is in flight or in doubt.
    pub(super) fn is_recorded(&self) -> bool {
        !self.is_writing && self.unconfirmed.is_empty()
    }

    /// Returns the local resources whose expiry commitment matches a predicate.
    pub(super) fn local_resources_where(
        &self,
        matches: impl Fn(ExpiryCommitment) -> bool,
    ) -> Vec<RscId> {
        let step = |id: &RscId| self.plan.get(&RscId::from(id.base()));
        let matches = |id: &&RscId| step(id).is_some_and(|step| matches(step.undertaking));
        self.local.keys().filter(matches).cloned().collect()
    }

    /// Returns the demotions and stops, with their timeouts, that must begin now to meet their
    /// deadlines. The policy engine may block or serialize them, but the majority relies on the
    /// plan. Each is returned once. A resource that has missed its deadline is left to the guard.
    pub(super) fn take_due_operations(
        &mut self,
        local: &LocalResources,
        expired_ms: u64,
    ) -> Vec<(OpKey, u64)> {
        let deadline = |it: &StopStep| it.undertaking.budget_ms.saturating_sub(KILL_RESERVE_MS);
        let running: BTreeSet<&str> = local.keys().map(RscId::base).collect();
        // Whether an instance is still promoted is not known here, so its deadline counts.
        let is_unfinished = |id: &&str| {
            let step = self.plan.get(*id).filter(|_| running.contains(id));
            step.is_some_and(|step| match step.undertaking.on_loss {
                LeaseExpiryAction::Stop => true,
                LeaseExpiryAction::Demote => expired_ms < deadline(step),
                LeaseExpiryAction::Keep | LeaseExpiryAction::Ignore => false,
            })
        };
        let mut due = Vec::new();
        for (id, is_contained) in local {
            let Some(step) = self.plan.get(id.base()) else {
                continue;
            };
            // A resource that has become unmanaged or was deleted may still be bound to stop.
            let rule = self.rules.rules.get(id.base());
            let lead_ms = rule.map(|it| it.lead_time_ms(*is_contained));
            let lead_ms = lead_ms.filter(|ms| *ms > 0).unwrap_or(u64::MAX);
            let begin_ms = deadline(step).saturating_sub(lead_ms);
            if step.undertaking.on_loss > LeaseExpiryAction::Demote
                || !(begin_ms.max(POLICY_HEAD_START_MS)..deadline(step)).contains(&expired_ms)
                || self.enforced.contains(id)
                || step.predecessors(&self.plan).iter().any(is_unfinished)
            {
                continue;
            }
            self.enforced.insert(id.clone());
            due.extend(step.operations(id));
        }
        due
    }

    /// The resources that the node must stop or demote when its lease ends.
    pub(super) fn lease_bound_resources(&self) -> Vec<RscId> {
        let is_lease_bound =
            |step: &StopStep| step.undertaking.on_loss <= LeaseExpiryAction::Demote;
        let steps = self.plan.iter().filter(|(_, step)| is_lease_bound(step));
        steps.map(|(id, _)| id.clone()).collect()
    }
}

#[cfg(test)]
mod model_check;
