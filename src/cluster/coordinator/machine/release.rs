//! Recovery without a fence device. A node's ownership of a resource expires in two steps. First
//! the node's run lease expires. Then the resource's stop budget (the time allowed for stopping it)
//! elapses.
//!
//! Independent addresses (IP addresses that are tied to no other kind of resource) have a shorter
//! lease and are released while their node is only suspected. The policy engine still sees the node
//! as online. To make the engine move these addresses, the coordinator removes their operation
//! history on the node. It also bans them from the node until the node responds again or is lost.

use super::*;
use crate::cib::status::node_state::{NodeIdentity, NodeState};
use crate::cib::status::record;
use crate::coordinator::minority;
use crate::coordinator::ownership::{self, OwnershipEntry};
use crate::coordinator::types::TimeWithoutLease;
use crate::xml::Element;

impl TimeWithoutLease {
    /// Whether an ownership entry's stop budget has passed since the end of the run lease.
    pub(crate) fn exceeds_stop_budget(&self, owner: OwnershipEntry<'_>) -> bool {
        let budget = owner.pending_commitment().map(|it| it.budget_ms);
        budget
            .zip(self.expired_ms)
            .is_some_and(|(budget, expired)| expired >= budget)
    }

    /// Whether an ownership entry's stop budget has passed since the end of the short lease.
    pub(crate) fn short_lease_exceeds_stop_budget(&self, owner: OwnershipEntry<'_>) -> bool {
        let commitment = owner.pending_commitment();
        let due = commitment.and_then(|it| Some(it.short_lease_ms? + it.budget_ms));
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
        let is_unresponsive = self
            .peers
            .get(&id)
            .is_some_and(|peer| !matches!(peer, PeerLiveness::Alive { .. }));
        let is_bound = join::state_of(&self.cib, id).is_some_and(join::is_bound_by_lease)
            && self
                .expiry_policy_of(id)
                .is_some_and(|policy| policy.lets_go);
        let in_progress = self
            .writes
            .values()
            .any(|it| *it == WritePurpose::Release(id));
        if !matches!(self.authority, CommandAuthority::Leader(_))
            || !is_unresponsive
            || !is_bound
            || in_progress
        {
            return;
        }
        let (cib, node_id, name) = (self.cib.clone(), id.to_string(), self.name_of(id));
        let owners = || ownership::owners_on(&cib, &node_id);
        let mut due: Vec<OwnershipEntry<'_>> = owners()
            .filter(|it| lapse.exceeds_stop_budget(*it))
            .collect();
        let mut commands = Vec::new();
        if due.is_empty() {
            let is_short = |it: &OwnershipEntry<'_>| {
                it.commitment()
                    .is_some_and(|it| it.short_lease_ms.is_some())
            };
            due = owners().filter(is_short).collect();
            // Release all of the addresses or none. If only part of a group were released, the
            // policy engine would stop the rest of the group before moving that part.
            let is_due = |it: &OwnershipEntry<'_>| {
                lapse.short_lease_exceeds_stop_budget(*it) && !it.is_pending()
            };
            if due.is_empty() || !due.iter().all(is_due) || self.has_outstanding_commands(id) {
                return;
            }
            let identity = NodeIdentity::new(id, name.clone());
            for owner in &due {
                commands.push(record::delete_resource_history(
                    &identity,
                    &owner.resource().into(),
                ));
                self.evicted.insert((id, owner.resource().to_owned()));
            }
        }
        let resources: Vec<&str> = due.iter().map(|owner| owner.resource()).collect();
        effects.push(Effect::Say(format!(
            "the run lease of {name} has expired and the node has had time to stop its \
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

    /// Whether the node has outstanding commands, which it may still execute while its run lease is
    /// valid.
    fn has_outstanding_commands(&self, id: NodeId) -> bool {
        let name = self.name_of(id);
        let in_flight = match &self.state {
            State::Executing(t) => t
                .execution
                .in_flight()
                .any(|it| dispatch::executor_node(it) == Some(&name)),
            State::Idle | State::Planning(_) => false,
        };
        in_flight
            || self
                .abandoned
                .keys()
                .any(|(node, _)| *node == id.to_string())
    }

    /// Returns the policy engine's input: the CIB, with each released IP address banned from the
    /// suspected node that held it.
    pub(super) fn planning_input(&self) -> Cib {
        if matches!(self.authority, CommandAuthority::Alone(_)) {
            return minority::isolated_planning_input(&self.cib, self.settings.me);
        }
        let is_online = |id: NodeId| {
            join::state_of(&self.cib, id).is_some_and(|state| NodeState::read(state).is_active())
        };
        let mut evicted = self
            .evicted
            .iter()
            .filter(|(id, _)| is_online(*id))
            .peekable();
        if evicted.peek().is_none() {
            return self.cib.clone();
        }
        let mut root = self.cib.root().clone();
        let constraints = root
            .child_or_new("configuration")
            .child_or_new("constraints");
        for (id, resource) in evicted {
            let name = self.name_of(*id);
            constraints.push(
                Element::new("rsc_location")
                    .with("id", format!("short-lease-ended-{resource}-on-{name}"))
                    .with("rsc", resource)
                    .with("node", name.as_str())
                    .with("score", "-INFINITY")
                    .with("resource-discovery", "never"),
            );
        }
        Cib::new(root)
    }
}
