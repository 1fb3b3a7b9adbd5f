//! Ends the resources that the gate has cut off, on a node that has a lease again.
//!
//! Their successors may be running, so they never serve again. A probe waits for the stop, or
//! for the guard's word that the gate stays closed, so the cluster never finds them active twice.

use std::collections::BTreeSet;

use super::{Effect, Machine};
use crate::executor::{Event, OperationCommand, OrderedStop};
use crate::terms::RscId;

impl Machine {
    /// Call this before the stop plan changes under the new lease.
    pub(super) fn stop_isolated_resources(&self, effects: &mut Vec<Effect>) {
        let planner = &self.takeover.planner;
        let isolated = planner.local_resources_where(|it| it.isolation.ms().is_some());
        self.stop_cut_off(&isolated.into_iter().collect(), false, effects);
    }

    pub(super) fn stop_cut_off(
        &self,
        resources: &BTreeSet<RscId>,
        is_final: bool,
        effects: &mut Vec<Effect>,
    ) {
        let (plan, node) = (&self.takeover.planner.plan, &self.settings.name);
        let feature_set = self.cib.root().get("crm_feature_set").unwrap_or_default();
        let stop = |id: &RscId| {
            let step = plan.get(id.base())?;
            let before = step.predecessors(plan);
            let command = |(op, ms)| OperationCommand::teardown(op, ms, node, feature_set);
            // An address is silent already, and keeps this node's programs from its successor.
            let waits = |it: &&RscId| {
                before.contains(it.base()) && !self.takeover.planner.rules.is_address(id)
            };
            Some(OrderedStop {
                rsc: id.clone(),
                is_final,
                after: self.takeover.local.keys().filter(waits).cloned().collect(),
                commands: step.operations(id).map(command).collect(),
            })
        };
        let stops = Vec::from_iter(resources.iter().filter_map(stop));
        if !stops.is_empty() {
            effects.push(Effect::Executor(Event::StopInOrder(stops)));
        }
    }
}
