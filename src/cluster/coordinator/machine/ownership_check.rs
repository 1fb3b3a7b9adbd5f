//! Safety check between the policy engine and the executors: a resource is not started or promoted
//! while the ownership record shows that it may be active elsewhere. The check is independent of
//! the operation history, on which the policy engine bases its decisions.

use super::membership::Membership;
use super::writes::WritePurpose;
use super::{CoordinatorMachine, renamed};
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record;
use crate::cib::{Cib, Command};
use crate::coordinator::join;
use crate::coordinator::ownership::{self, LeaseExpiryAction, OwnershipEntry};
use crate::coordinator::types::{Effect, PeerLiveness};
use crate::graph::{Action, Task};
use crate::seeded::{Bug, seeded};
use crate::terms::text::is_true;
use crate::terms::{NodeId, Verb};

/// The ownership record, together with the failure detector's view of its nodes.
pub(super) struct OwnershipCheck<'a> {
    /// `None` without quorum, where the check is disabled.
    pub(super) cib: Option<&'a Cib>,
    pub(super) membership: &'a Membership,
}

impl<'a> OwnershipCheck<'a> {
    /// Returns the ownership entries that block this action.
    pub(super) fn blockers(&self, action: &Action) -> Vec<OwnershipEntry<'a>> {
        let promotes = match action.task {
            Task::Resource(Verb::Start | Verb::MigrateTo) => false,
            Task::Resource(Verb::Promote) => true,
            _ => return Vec::new(),
        };
        let (Some(cib), Some(rsc), Some(node)) = (self.cib, &action.rsc, &action.node) else {
            return Vec::new();
        };
        let is_clone = action.meta("clone").is_some();
        // Instances of an anonymous clone are interchangeable, and so are promoted instances. Both
        // kinds are counted against the clone's limit instead of being matched by name.
        let is_counted = is_clone && (promotes || !is_true(action.meta("globally_unique")));
        let limit = match (is_counted, promotes) {
            (false, _) => Some(1),
            (true, true) => meta_limit(action, &["promoted_max", "master_max"]),
            (true, false) => meta_limit(action, &["clone_max"]),
        };
        let target = action.meta("migrate_target");
        let competes = |owner: &OwnershipEntry<'_>| {
            owner.node_id() != &*node.uuid
                && Some(owner.node()) != target
                && (!promotes || owner.is_promoted())
                && self.applies(cib, *owner)
        };
        let others: Vec<OwnershipEntry<'a>> = match is_counted {
            true => (ownership::owners(cib).filter(|it| it.base_resource() == rsc.id.base()))
                .filter(competes)
                .collect(),
            false => (ownership::owners_of(cib, rsc.id.as_str()).filter(competes)).collect(),
        };
        match limit.is_some_and(|limit| others.len() >= limit) {
            true => others,
            false if action.task == Verb::Start => self.predecessors(cib, action),
            false => Vec::new(),
        }
    }

    /// Returns the entries of unresponsive nodes that may stand for this resource's former id.
    fn predecessors(&self, cib: &'a Cib, start: &Action) -> Vec<OwnershipEntry<'a>> {
        let peers = self.membership.peers();
        let unresponsive = peers.filter(|(_, it)| !matches!(it, PeerLiveness::Alive { .. }));
        let entries = unresponsive.flat_map(|(id, _)| renamed::predecessors(cib, id, start));
        entries.filter(|it| self.applies(cib, *it)).collect()
    }

    fn applies(&self, cib: &Cib, owner: OwnershipEntry<'_>) -> bool {
        if owner.is_on_guest() {
            // The policy engine orders a guest node's resources after its container, which is
            // normally enough. But the engine treats the containers on a lost member as stopped
            // even before their stop budget (the time allowed for stopping after lease expiry) has
            // elapsed. So a guest's entry blocks actions while any lost member has an entry that
            // has yet to expire.
            let on_lost_member = |it: OwnershipEntry<'_>| self.is_lost(it) && self.expires(it);
            return ownership::owners(cib).any(on_lost_member);
        }
        let ignored = owner.commitment().map(|it| it.on_loss) == Some(LeaseExpiryAction::Ignore);
        !(ignored && self.is_lost(owner))
    }

    fn peer(&self, owner: OwnershipEntry<'_>) -> Option<PeerLiveness> {
        self.membership
            .liveness(NodeId(owner.node_id().parse().ok()?))
    }

    fn is_lost(&self, owner: OwnershipEntry<'_>) -> bool {
        matches!(
            self.peer(owner),
            Some(PeerLiveness::Silent { .. } | PeerLiveness::Expired)
        )
    }

    /// Whether the entry expires automatically. An entry of that kind expires once its node's run
    /// lease has expired and the resource's stop budget has elapsed.
    pub(super) fn expires(&self, owner: OwnershipEntry<'_>) -> bool {
        let is_unresponsive = self
            .peer(owner)
            .is_some_and(|peer| !matches!(peer, PeerLiveness::Alive { .. }));
        let state = self
            .cib
            .and_then(|cib| join::state_by_id(cib, owner.node_id()));
        is_unresponsive
            && owner.pending_commitment().is_some()
            && state.is_some_and(join::is_bound_by_lease)
    }

    /// Whether the action is blocked by an entry that expires automatically.
    pub(super) fn is_blocked_until_expiry(&self, action: &Action) -> bool {
        self.blockers(action)
            .into_iter()
            .any(|owner| self.expires(owner))
    }
}

pub(super) fn is_pre_notification(action: &Action) -> bool {
    action.task == Verb::Notify && action.meta("notify_type") == Some("pre")
}

fn meta_limit(action: &Action, names: &[&str]) -> Option<usize> {
    names
        .iter()
        .find_map(|name| action.meta(name)?.parse().ok())
}

impl CoordinatorMachine {
    /// The CIB in which the check looks up owners; see [`OwnershipCheck::cib`].
    pub(super) fn ownership_cib(&self) -> Option<Cib> {
        let applies = self.is_leader() && !seeded(Bug::OwnershipIgnored);
        applies.then(|| self.cib.clone())
    }

    /// Reports actions that the ownership record still blocks when a transition is at rest. If the
    /// owning node is online, its operation history must be in conflict with the ownership record.
    /// The resource is then probed once more on that node.
    pub(super) fn report_blocked(&mut self, transition: i64, effects: &mut Vec<Effect>) {
        let (t, Some(cib)) = (&self.transitions[&transition], self.ownership_cib()) else {
            return;
        };
        let check = OwnershipCheck {
            cib: Some(&cib),
            membership: &self.membership,
        };
        let mut probes = Vec::new();
        for action in (t.execution.ready_actions()).filter(|it| !check.is_blocked_until_expiry(it))
        {
            for owner in check.blockers(action) {
                self.is_blocked = true;
                let (resource, node) = (owner.resource(), owner.node());
                let is_online = matches!(check.peer(owner), Some(PeerLiveness::Alive { .. }));
                let entry = (owner.node_id().to_owned(), resource.to_owned());
                if is_online && !owner.stop_failed() && self.probed_again.insert(entry) {
                    let identity = NodeIdentity::new(owner.node_id(), node);
                    probes.push(record::delete_resource_history(&identity, &resource.into()));
                    continue;
                }
                let remedy = match is_online {
                    true => format!("stop it there and run `crm resource refresh {resource}`"),
                    false => format!(
                        "bring {node} back, fence it, or switch it off and run `crm node clearstate {node}`"
                    ),
                };
                effects.push(Effect::Log(format!(
                    "{} is blocked: {resource} may still be active on {node}; {remedy}",
                    action.describe()
                )));
            }
        }
        if !probes.is_empty() {
            self.write(WritePurpose::Other, Command::transaction(probes), effects);
        }
    }
}
