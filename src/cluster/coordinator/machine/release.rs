//! Recovery without a fence device. A node's ownership of a resource expires in two steps. First
//! the node's run lease expires. Then the resource's stop budget (the time allowed for stopping it)
//! elapses, or the gate cuts the resource off.
//!
//! Independent addresses (IP addresses that are tied to no other kind of resource) have a shorter
//! lease and are released while their node is only suspected. The policy engine still sees the node
//! as online. To make the engine move these addresses, the coordinator removes their operation
//! history on the node. It also bans them from the node until the node responds again or is lost.

use std::collections::BTreeSet;

use super::writes::WritePurpose;
use super::{CoordinatorMachine, degraded, dispatch, unprobed};
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record;
use crate::cib::{Cib, Command};
use crate::coordinator::join::{self, LossProof};
use crate::coordinator::minority;
use crate::coordinator::ownership::{self, OwnershipEntry};
use crate::coordinator::relations::Relations;
use crate::coordinator::types::{Effect, TimeWithoutLease};
use crate::terms::{NodeId, NodeName};
use crate::xml::Element;

impl TimeWithoutLease {
    /// Whether an ownership entry's resource has been cut off or stopped since the end of the run lease.
    pub(crate) fn exceeds_stop_budget(&self, owner: OwnershipEntry<'_>) -> bool {
        let budget = owner.pending_commitment().map(|it| it.wait_ms());
        budget
            .zip(self.expired_ms)
            .is_some_and(|(budget, expired)| expired >= budget)
    }

    /// Whether an address has certainly ended after its short lease.
    pub(crate) fn short_lease_exceeds_stop_budget(&self, owner: OwnershipEntry<'_>) -> bool {
        let commitment = owner.pending_commitment();
        let due = commitment.and_then(|it| it.short_lease_wait_ms(self.drift_ms));
        due.zip(self.unrenewed_ms)
            .is_some_and(|(due, unrenewed)| unrenewed >= due)
    }
}

impl CoordinatorMachine {
    pub(super) fn on_lapse(
        &mut self,
        id: NodeId,
        lapse: TimeWithoutLease,
        effects: &mut Vec<Effect>,
    ) {
        let is_bound = join::state_of(&self.cib, id).is_some_and(join::is_bound_by_lease)
            && self
                .expiry_policy_of(id)
                .is_some_and(|policy| policy.lets_go);
        if !self.is_leader()
            || !self.membership.is_unresponsive(id)
            || !is_bound
            || self.writes.contains(&WritePurpose::Release(id))
        {
            return;
        }
        let (cib, node_id, name) = (
            self.cib.clone(),
            id.to_string(),
            self.membership.name_of(id),
        );
        let mut due: Vec<OwnershipEntry<'_>> = ownership::owners_on(&cib, &node_id)
            .filter(|it| lapse.exceeds_stop_budget(*it))
            .collect();
        let mut commands = Vec::new();
        let mut lease = "run lease";
        if due.is_empty() {
            lease = "short lease";
            due = self.expired_addresses(&cib, id, &node_id, lapse);
            if due.is_empty() {
                return;
            }
            let identity = NodeIdentity::new(id, name.clone());
            // The policy engine already moves the addresses of a lost node. A change of the
            // history would abort that transition.
            let is_online = self.is_recorded_online(id);
            for owner in due.iter().filter(|_| is_online) {
                commands.push(record::delete_resource_history(
                    &identity,
                    &owner.resource().into(),
                ));
                self.membership.release_address(id, owner.resource());
            }
        }
        let resources: Vec<&str> = due.iter().map(|owner| owner.resource()).collect();
        effects.push(Effect::Log(format!(
            "the {lease} of {name} has expired and the node has stopped or cut off its \
             resources: {} may be recovered",
            resources.join(", ")
        )));
        commands.extend(due.into_iter().map(OwnershipEntry::mark_fulfilled_command));
        self.write(
            WritePurpose::Release(id),
            Command::transaction(commands),
            effects,
        );
    }

    /// Returns all of a node's addresses under the short lease, or none if any may still be active.
    /// If only part of a group were released, the policy engine would stop the rest of the group
    /// before moving that part.
    fn expired_addresses<'a>(
        &self,
        cib: &'a Cib,
        id: NodeId,
        node_id: &'a str,
        lapse: TimeWithoutLease,
    ) -> Vec<OwnershipEntry<'a>> {
        let addresses: Vec<_> = ownership::owners_on(cib, node_id)
            .filter(|it| (it.commitment()).is_some_and(|it| it.short_lease_ms.is_some()))
            .collect();
        // Only the gate is as certain as fencing for a node whose processes all hang.
        let needs_gate = self.loss_proof() == LossProof::Fencing;
        let is_due = |it: &OwnershipEntry<'_>| {
            let is_gated = it.commitment().is_some_and(|it| it.is_gated);
            lapse.short_lease_exceeds_stop_budget(*it)
                && !it.is_pending()
                && (is_gated || !needs_gate)
        };
        let are_due = !addresses.is_empty()
            && addresses.iter().all(is_due)
            && !self.has_outstanding_commands(id, &addresses);
        if are_due { addresses } else { Vec::new() }
    }

    /// Whether the node has outstanding commands for these addresses or their relatives, which it
    /// may still execute while its run lease is valid.
    fn has_outstanding_commands(&self, id: NodeId, addresses: &[OwnershipEntry<'_>]) -> bool {
        let name = self.membership.name_of(id);
        let sent = (self.in_flight()).filter(|(_, it)| dispatch::executor_node(it) == Some(&name));
        let sent = sent.filter_map(|(_, it)| Some(it.rsc.as_ref()?.id.base()));
        let abandoned = self.operations.outstanding_on(id).into_iter();
        let mut resources = sent
            .chain(abandoned.map(|(op, _)| op.rsc.base()))
            .peekable();
        resources.peek().is_some() && {
            let relations = Relations::read(self.cib.configuration());
            let affected = addresses
                .iter()
                .map(|it| relations.component(it.base_resource()));
            let affected: BTreeSet<_> = affected.chain([None]).collect();
            resources.any(|it| affected.contains(&relations.component(it)))
        }
    }

    /// Returns the policy engine's input: the CIB, with each released IP address banned from the
    /// suspected node that held it. Once that node is lost, the address is shown as stopped there,
    /// because the start of a resource whose state is unknown waits for the fencing.
    pub(super) fn planning_input(&self) -> Cib {
        if self.is_alone() {
            return minority::isolated_planning_input(&self.cib, &self.options(), self.settings.me);
        }
        let mut root = unprobed::without_rebalancing(self.cib.clone()).into_root();
        for (id, resource) in self.membership.released_addresses() {
            if self.is_recorded_online(id) {
                let constraints = root
                    .child_or_new("configuration")
                    .child_or_new("constraints");
                constraints.push(ban(resource, &self.membership.name_of(id)));
            } else if let Some(primitive) = self.cib.root().find_id(resource) {
                add_stopped_history(&mut root, id, primitive);
            }
        }
        degraded::with_bans(Cib::new(root))
    }
}

fn ban(resource: &str, node: &NodeName) -> Element {
    Element::new("rsc_location")
        .with("id", format!("short-lease-ended-{resource}-on-{node}"))
        .with("rsc", resource)
        .with("node", node.as_str())
        .with("score", "-INFINITY")
        .with("resource-discovery", "never")
}

/// Adds a probe that found the resource stopped to a node that awaits fencing.
fn add_stopped_history(root: &mut Element, node: NodeId, primitive: &Element) {
    let (node, id) = (node.to_string(), primitive.id().unwrap_or_default());
    let mut states = root.child_or_new("status").children_mut();
    let Some(state) = states.find(|it| {
        it.is("node_state") && it.id() == Some(&node) && it.get("expected") != Some("down")
    }) else {
        return;
    };
    let mut history = Element::new("lrm_resource");
    for name in ["id", "class", "provider", "type"] {
        history.set(name, primitive.get(name).unwrap_or_default());
    }
    let probe = [
        ("id", format!("{id}_last_0").as_str()),
        ("operation", "monitor"),
        ("interval", "0"),
        ("call-id", "1"),
        ("op-status", "0"),
        ("rc-code", "7"),
        (
            "transition-key",
            "0:0:7:00000000-0000-0000-0000-000000000000",
        ),
    ]
    .into_iter()
    .fold(Element::new("lrm_rsc_op"), |op, (name, value)| {
        op.with(name, value)
    });
    let all = state.child_or_new("lrm").child_or_new("lrm_resources");
    if all.child_by_id("lrm_resource", id).is_none() {
        all.push(history.with_child(probe));
    }
}
