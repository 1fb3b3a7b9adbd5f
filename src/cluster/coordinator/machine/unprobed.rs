//! Running resources without history, as after a refresh or a reload.
//!
//! The policy engine takes them for stopped. It plans to restart or move what is connected to them,
//! to move other resources for balance, and to let their node shut down. None of that may happen
//! before their probes, whose results abort the transition.

use std::collections::BTreeSet;

use super::ownership_check::is_pre_notification;
use crate::cib::Cib;
use crate::cib::status::node_state::NodeState;
use crate::coordinator::relations::Relations;
use crate::coordinator::walk::{GraphExecution, is_probe, is_stop_or_demote};
use crate::coordinator::{cib_diff, conflicts, join, ownership};
use crate::graph::{Action, Task};
use crate::terms::Verb;
use crate::xml::Element;

/// The components of the resources that are being probed on a node that owns them. `None` stands
/// for any component.
#[derive(Debug, Default)]
pub(super) struct UnprobedOwners(BTreeSet<Option<usize>>);

impl UnprobedOwners {
    /// Considers only probes that are ready or in flight, because others may depend on a stop.
    pub(super) fn find(
        cib: Option<&Cib>,
        execution: &GraphExecution,
        relations: &Relations,
    ) -> Self {
        let open = execution.ready_actions().chain(execution.in_flight());
        let probed: BTreeSet<(&str, &str)> = (open.filter(|it| is_probe(it)))
            .filter_map(|it| Some((&*it.node.as_ref()?.uuid, it.rsc.as_ref()?.id.base())))
            .collect();
        let Some(cib) = cib.filter(|_| !probed.is_empty()) else {
            return Self::default();
        };
        // Capacity and remote nodes connect resources that no constraint does.
        let is_coupled =
            (execution.graph.actions()).any(|it| conflicts::capacity_gate(it).is_some());
        let owners = ownership::owners(cib);
        let owners = owners.filter(|it| probed.contains(&(it.node_id(), it.base_resource())));
        let components = owners.map(|it| relations.component(it.base_resource()));
        let is_separate = |it: &usize| !is_coupled && !relations.has_connection(*it);
        Self(components.map(|it| it.filter(is_separate)).collect())
    }

    /// Whether this action must wait.
    pub(super) fn holds(&self, action: &Action, relations: &Relations) -> bool {
        let is_disruptive =
            is_stop_or_demote(action) || is_preparation(action) || action.task == Task::Shutdown;
        is_disruptive && !self.0.is_empty() && {
            let component = conflicts::subject(action).and_then(|it| relations.component(it));
            component.is_none() || self.0.contains(&None) || self.0.contains(&component)
        }
    }
}

/// Whether an action only prepares a change that a probe may make unnecessary. An unreachable node
/// would be lost over it.
pub(super) fn is_preparation(action: &Action) -> bool {
    is_pre_notification(action) || action.task == Verb::Cancel
}

/// Returns the CIB with a stickiness of at least 1 while an online node owns a resource without
/// history, so that nothing moves for balance alone.
pub(super) fn without_rebalancing(cib: Cib) -> Cib {
    let is_unprobed = |owner: ownership::OwnershipEntry<'_>| {
        join::state_by_id(&cib, owner.node_id()).is_some_and(|state| {
            let history = cib_diff::resources_of(state);
            let history = history.and_then(|it| it.child_by_id("lrm_resource", owner.resource()));
            history.is_none_or(|it| !it.has_children()) && NodeState::read(state).is_active()
        })
    };
    if !ownership::owners(&cib).any(is_unprobed) {
        return cib;
    }
    let mut root = cib.into_root();
    let configuration = root.child_or_new("configuration");
    raise_stickiness(configuration);
    let pair = Element::new("nvpair")
        .with("id", "while-probing-stickiness")
        .with("name", STICKINESS)
        .with("value", "1");
    let set = Element::new("meta_attributes")
        .with("id", "while-probing")
        .with("score", "-INFINITY");
    (configuration.child_or_new("rsc_defaults")).push(set.with_child(pair));
    Cib::new(root)
}

const STICKINESS: &str = "resource-stickiness";

fn raise_stickiness(element: &mut Element) {
    let is_zero = |it: &Element| it.get("name") == Some(STICKINESS) && it.get("value") == Some("0");
    if is_zero(element) {
        element.set("value", "1");
    } else if element.descendants().any(is_zero) {
        element.children_mut().for_each(raise_stickiness);
    }
}
