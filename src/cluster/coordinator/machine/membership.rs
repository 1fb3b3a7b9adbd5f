//! What the coordinator knows about each node beyond the CIB: one [`NodeView`] per node.
//!
//! Everything but a node's [`Standing`] holds under one authority only. An old report that a node's
//! lease expired proves nothing about the node's current lease.

use std::collections::{BTreeMap, BTreeSet};

use super::fencing::LateFencing;
use crate::coordinator::types::{PeerLiveness, Startup};
use crate::terms::{LeaseExpiryPolicy, NodeId, NodeName};

/// The nodes that Raft or the failure detector has reported.
#[derive(Debug, Default)]
pub(super) struct Membership {
    nodes: BTreeMap<NodeId, NodeView>,
}

#[derive(Debug, Default)]
struct NodeView {
    standing: Standing,
    phase: Phase,
    startup: StartupReport,
    expiry_policy: Option<LeaseExpiryPolicy>,
    /// The incarnation that has been fenced, which may not be in the CIB yet.
    fenced: Option<u64>,
    late_fencing: Option<LateFencing>,
}

/// Whether a node may run resources, according to Raft.
#[derive(Debug, Default)]
enum Standing {
    /// A witness, or a member that the failure detector has reported before Raft.
    #[default]
    Unlisted,
    Member(NodeName),
    /// This daemon has seen the member's removal.
    Removed,
}

/// A node's state according to the failure detector.
#[derive(Debug, Default)]
enum Phase {
    #[default]
    Unreported,
    Alive {
        incarnation: u64,
    },
    Unresponsive {
        silence: Silence,
        /// `None` if the node has not been alive under this authority.
        last_incarnation: Option<u64>,
        /// The addresses whose ownership was released before the node was lost.
        released: BTreeSet<String>,
    },
}

/// The variants of [`PeerLiveness`] other than `Alive`.
#[derive(Debug, Clone, Copy)]
enum Silence {
    Suspect { heard: bool },
    Silent { heard: bool },
    Expired,
}

/// How a node's incarnation began. The failure detector reports that before the incarnation.
#[derive(Debug, Clone, Copy, Default)]
enum StartupReport {
    #[default]
    Missing,
    /// It describes the incarnation in the node's [`Phase`], or the first one.
    Current(Startup),
    /// It describes an incarnation that will replace the one in the node's [`Phase`].
    Ahead(Startup),
}

/// What a report of the failure detector has replaced.
pub(super) struct PreviousReport {
    pub(super) liveness: Option<PeerLiveness>,
    pub(super) incarnation: Option<u64>,
    pub(super) had_released_addresses: bool,
}

impl Phase {
    fn liveness(&self) -> Option<PeerLiveness> {
        Some(match *self {
            Self::Unreported => return None,
            Self::Alive { incarnation } => PeerLiveness::Alive { incarnation },
            Self::Unresponsive { silence, .. } => match silence {
                Silence::Suspect { heard } => PeerLiveness::Suspect { heard },
                Silence::Silent { heard } => PeerLiveness::Silent { heard },
                Silence::Expired => PeerLiveness::Expired,
            },
        })
    }

    fn incarnation(&self) -> Option<u64> {
        match *self {
            Self::Unreported => None,
            Self::Alive { incarnation } => Some(incarnation),
            Self::Unresponsive {
                last_incarnation, ..
            } => last_incarnation,
        }
    }

    fn released(&self) -> impl Iterator<Item = &str> {
        let released = match self {
            Self::Unresponsive { released, .. } => Some(released),
            Self::Unreported | Self::Alive { .. } => None,
        };
        released.into_iter().flatten().map(String::as_str)
    }

    fn next(self, report: PeerLiveness) -> Self {
        let silence = match report {
            PeerLiveness::Alive { incarnation } => return Self::Alive { incarnation },
            PeerLiveness::Suspect { heard } => Silence::Suspect { heard },
            PeerLiveness::Silent { heard } => Silence::Silent { heard },
            PeerLiveness::Expired => Silence::Expired,
        };
        Self::Unresponsive {
            silence,
            last_incarnation: self.incarnation(),
            released: self.released().map(str::to_owned).collect(),
        }
    }
}

impl NodeView {
    fn member_name(&self) -> Option<&NodeName> {
        match &self.standing {
            Standing::Member(name) => Some(name),
            Standing::Unlisted | Standing::Removed => None,
        }
    }
}

impl Membership {
    fn view_mut(&mut self, id: NodeId) -> &mut NodeView {
        self.nodes.entry(id).or_default()
    }

    /// Discards all reports. The failure detector repeats them after a change of authority.
    pub(super) fn reset(&mut self) {
        for view in self.nodes.values_mut() {
            *view = NodeView {
                standing: std::mem::take(&mut view.standing),
                ..NodeView::default()
            };
        }
    }

    /// Replaces the list of members. A witness keeps its startup and its lease-expiry policy,
    /// because only its liveness is reported again when it becomes a member.
    pub(super) fn set_members(&mut self, members: BTreeMap<NodeId, NodeName>) {
        let others = (self.nodes.iter_mut()).filter(|(id, _)| !members.contains_key(id));
        for (_, view) in others {
            if view.member_name().is_some() {
                view.standing = Standing::Removed;
            }
            (view.phase, view.fenced) = (Phase::Unreported, None);
        }
        for (id, name) in members {
            self.view_mut(id).standing = Standing::Member(name);
        }
    }

    /// Returns the members that may run resources.
    pub(super) fn members(&self) -> impl Iterator<Item = (NodeId, &NodeName)> {
        (self.nodes.iter()).filter_map(|(id, view)| Some((*id, view.member_name()?)))
    }

    pub(super) fn member_ids(&self) -> impl Iterator<Item = NodeId> {
        self.members().map(|(id, _)| id)
    }

    pub(super) fn removed_ids(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.nodes.iter();
        nodes.filter_map(|(id, view)| matches!(view.standing, Standing::Removed).then_some(*id))
    }

    pub(super) fn is_member(&self, id: NodeId) -> bool {
        (self.nodes.get(&id)).is_some_and(|view| view.member_name().is_some())
    }

    /// Returns a member's name, or the id of any other node.
    pub(super) fn name_of(&self, id: NodeId) -> NodeName {
        let name = self.nodes.get(&id).and_then(NodeView::member_name);
        name.cloned().unwrap_or_else(|| id.to_string().into())
    }

    /// Returns the name for the id of a `node_state`. A remote node's id is its name.
    pub(super) fn name_of_uuid(&self, uuid: &str) -> String {
        let member = self.members().find(|(id, _)| id.to_string() == uuid);
        member.map_or_else(|| uuid.to_owned(), |(_, name)| name.to_string())
    }

    pub(super) fn id_of(&self, name: &NodeName) -> Option<NodeId> {
        self.members().find(|(_, it)| *it == name).map(|(id, _)| id)
    }

    pub(super) fn report_liveness(&mut self, id: NodeId, report: PeerLiveness) -> PreviousReport {
        let view = self.view_mut(id);
        if let StartupReport::Ahead(startup) = view.startup {
            view.startup = StartupReport::Current(startup);
        }
        let previous = PreviousReport {
            liveness: view.phase.liveness(),
            incarnation: view.phase.incarnation(),
            had_released_addresses: view.phase.released().next().is_some(),
        };
        view.phase = std::mem::take(&mut view.phase).next(report);
        previous
    }

    pub(super) fn liveness(&self, id: NodeId) -> Option<PeerLiveness> {
        self.nodes.get(&id)?.phase.liveness()
    }

    /// Returns the nodes that the failure detector has reported, including witnesses.
    pub(super) fn peers(&self) -> impl Iterator<Item = (NodeId, PeerLiveness)> {
        (self.nodes.iter()).filter_map(|(id, view)| Some((*id, view.phase.liveness()?)))
    }

    /// Returns the nodes that respond, each with its incarnation.
    pub(super) fn alive(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.nodes.iter().filter_map(|(id, view)| match view.phase {
            Phase::Alive { incarnation } => Some((*id, incarnation)),
            Phase::Unreported | Phase::Unresponsive { .. } => None,
        })
    }

    pub(super) fn is_alive(&self, id: NodeId) -> bool {
        (self.nodes.get(&id)).is_some_and(|view| matches!(view.phase, Phase::Alive { .. }))
    }

    pub(super) fn is_unresponsive(&self, id: NodeId) -> bool {
        (self.nodes.get(&id)).is_some_and(|view| matches!(view.phase, Phase::Unresponsive { .. }))
    }

    /// Returns the latest incarnation seen, which may not be in the CIB yet.
    pub(super) fn incarnation(&self, id: NodeId) -> Option<u64> {
        self.nodes.get(&id)?.phase.incarnation()
    }

    pub(super) fn report_startup(&mut self, id: NodeId, startup: Startup) {
        let view = self.view_mut(id);
        view.startup = match view.startup {
            StartupReport::Missing => StartupReport::Current(startup),
            StartupReport::Current(known) if known == startup => StartupReport::Current(startup),
            StartupReport::Current(_) | StartupReport::Ahead(_) => StartupReport::Ahead(startup),
        };
    }

    /// Returns how the node's newest incarnation began, even if that has not been reported alive.
    pub(super) fn startup(&self, id: NodeId) -> Startup {
        match self.nodes.get(&id).map(|view| view.startup) {
            Some(StartupReport::Current(startup) | StartupReport::Ahead(startup)) => startup,
            Some(StartupReport::Missing) | None => Startup::default(),
        }
    }

    /// Returns the boot id of the incarnation that has been reported alive, if it is known.
    pub(super) fn current_boot(&self, id: NodeId) -> Option<u64> {
        match self.nodes.get(&id)?.startup {
            StartupReport::Current(startup) => Some(startup.boot).filter(|boot| *boot != 0),
            StartupReport::Missing | StartupReport::Ahead(_) => None,
        }
    }

    pub(super) fn report_expiry_policy(&mut self, id: NodeId, policy: LeaseExpiryPolicy) {
        self.view_mut(id).expiry_policy = Some(policy);
    }

    pub(super) fn expiry_policy(&self, id: NodeId) -> Option<LeaseExpiryPolicy> {
        self.nodes.get(&id)?.expiry_policy
    }

    /// Notes that an unresponsive node has lost an address. The note ends when the node responds.
    pub(super) fn release_address(&mut self, id: NodeId, resource: &str) {
        let Phase::Unresponsive { released, .. } = &mut self.view_mut(id).phase else {
            panic!("only an unresponsive node loses its addresses");
        };
        released.insert(resource.to_owned());
    }

    pub(super) fn released_addresses(&self) -> impl Iterator<Item = (NodeId, &str)> {
        (self.nodes.iter()).flat_map(|(id, view)| view.phase.released().map(|it| (*id, it)))
    }

    pub(super) fn mark_fenced(&mut self, id: NodeId, incarnation: u64) {
        self.view_mut(id).fenced = Some(incarnation);
    }

    pub(super) fn is_fenced(&self, id: NodeId, incarnation: u64) -> bool {
        (self.nodes.get(&id)).is_some_and(|view| view.fenced == Some(incarnation))
    }

    pub(super) fn set_late_fencing(&mut self, id: NodeId, fencing: LateFencing) {
        self.view_mut(id).late_fencing = Some(fencing);
    }

    pub(super) fn take_late_fencing(&mut self, id: NodeId) -> Option<LateFencing> {
        self.nodes.get_mut(&id)?.late_fencing.take()
    }

    pub(super) fn has_late_fencing(&self, id: NodeId) -> bool {
        (self.nodes.get(&id)).is_some_and(|view| view.late_fencing.is_some())
    }

    /// Ends the late fencing of a member that has reported a result, or may run a resource from now
    /// on.
    pub(super) fn end_late_fencing(&mut self, name: &str) {
        for view in self.nodes.values_mut() {
            if view.member_name().is_some_and(|it| it.as_str() == name) {
                view.late_fencing = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const H2: NodeId = NodeId(2);

    fn boot(boot: u64) -> Startup {
        let resumed = false;
        Startup { boot, resumed }
    }

    fn alive(incarnation: u64) -> PeerLiveness {
        PeerLiveness::Alive { incarnation }
    }

    #[test]
    fn unresponsive_node_keeps_its_incarnation_and_released_addresses_until_it_responds() {
        let mut membership = Membership::default();
        membership.report_liveness(H2, alive(20));
        membership.report_liveness(H2, PeerLiveness::Suspect { heard: true });
        membership.release_address(H2, "vip");
        membership.report_liveness(H2, PeerLiveness::Expired);
        assert_eq!(membership.incarnation(H2), Some(20));
        assert!(membership.released_addresses().eq([(H2, "vip")]));
        let previous = membership.report_liveness(H2, alive(21));
        assert!(previous.had_released_addresses);
        assert_eq!(membership.released_addresses().count(), 0);
    }

    #[test]
    fn boot_of_the_next_incarnation_is_not_attributed_to_the_previous_one() {
        let mut membership = Membership::default();
        membership.report_startup(H2, boot(5));
        membership.report_liveness(H2, alive(20));
        membership.report_startup(H2, boot(6));
        assert_eq!(membership.current_boot(H2), None);
        membership.report_liveness(H2, alive(21));
        assert_eq!(membership.current_boot(H2), Some(6));
    }

    #[test]
    fn only_standing_outlives_the_authority() {
        let mut membership = Membership::default();
        membership.set_members([(H2, "h2".into()), (NodeId(3), "h3".into())].into());
        membership.set_members([(H2, "h2".into())].into());
        membership.report_liveness(H2, PeerLiveness::Expired);
        membership.mark_fenced(H2, 20);
        membership.reset();
        assert!(membership.member_ids().eq([H2]) && membership.removed_ids().eq([NodeId(3)]));
        assert!(membership.liveness(H2).is_none() && !membership.is_fenced(H2, 20));
    }
}
