//! The resource tree: one struct for the fields common to all resources, and one enum for the
//! kind-specific ones (rules/input §9).

use crate::xml::Element;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use super::spec::ResourceSpec;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nodetable::NodeTable;
use crate::policy::nvtable::{NvTable, Str};
use crate::terms::{Role, RscId, Score, Verb};

use super::operation::OpConfig;

/// The kind of a resource, in the order in which the placement rules compare kinds
/// (rules/placement §2.2).
#[derive(Debug, Clone, PartialEq)]
pub enum ResourceKind {
    /// A resource with an agent.
    Primitive,
    /// Members that start in order on one node.
    Group(GroupSettings),
    /// Instances of a primitive or group.
    Clone(CloneSettings),
    /// A container, optionally replicated and optionally containing a primitive.
    Bundle(BundleSettings),
}

impl ResourceKind {
    /// Returns the rank in the order primitive < group < clone < bundle.
    #[must_use]
    pub fn rank(&self) -> u8 {
        match self {
            Self::Primitive => 1,
            Self::Group(_) => 2,
            Self::Clone(_) => 3,
            Self::Bundle(_) => 4,
        }
    }
}

/// Group-specific settings (rules/input §12).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSettings {
    /// Whether members start in sequence.
    pub ordered: bool,
    /// Whether members run on the same node.
    pub colocated: bool,
}

/// Clone-specific settings (rules/input §13).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CloneSettings {
    /// The effective `clone-max`.
    pub max: u32,
    /// The effective `clone-node-max`.
    pub node_max: u32,
    /// `promoted-max`; 0 when not promotable.
    pub promoted_max: u32,
    /// `promoted-node-max`; 0 when not promotable.
    pub promoted_node_max: u32,
    /// `ordered`: instances start in sequence.
    pub ordered: bool,
    /// `interleave`: instances depend only on the other resource's instance on the same node.
    pub interleave: bool,
    /// `clone-min`, if given.
    pub min: Option<u32>,
}

/// Bundle-specific settings (rules/input §15).
#[derive(Debug, Clone, PartialEq)]
pub struct BundleSettings {
    /// Replicas, in order of offset.
    pub replicas: Vec<Replica>,
    /// `replicas-per-host`.
    pub per_host: u32,
    /// `promoted-max`.
    pub promoted_max: u32,
    /// `docker` or `podman`.
    pub container_kind: &'static str,
    /// Image, for display.
    pub image: Str,
    /// The implicit clone around the bundled primitive.
    pub clone: Option<RscIdx>,
}

/// One replica of a bundle (rules/input §15.3).
#[derive(Debug, Clone, PartialEq)]
pub struct Replica {
    /// Zero-based index of the replica.
    pub offset: u32,
    /// The container.
    pub container: RscIdx,
    /// The IP address resource.
    pub ip: Option<RscIdx>,
    /// The IP address.
    pub ip_address: Option<Str>,
    /// The connection resource.
    pub connection: Option<RscIdx>,
    /// The bundle node.
    pub node: Option<NodeIdx>,
    /// The instance of the bundled primitive.
    pub child: Option<RscIdx>,
}

/// A resource agent, `class:provider:type`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Agent {
    /// `ocf`, `systemd`, `lsb`, `service`, `stonith`.
    pub class: Str,
    /// Provider, for OCF agents.
    pub provider: Option<Str>,
    /// The agent's name.
    pub kind: Str,
}

/// The response to a resource being active on several nodes (rules/input §9.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MultipleActive {
    /// Stop it on all nodes, then start it on one.
    #[default]
    StopStart,
    /// Stop it on all nodes.
    StopOnly,
    /// Take no action.
    Block,
    /// Stop it only on the unexpected nodes.
    StopUnexpected,
}

/// The prerequisite for starting a resource (rules/input §9.5). Variants compare in declaration
/// order; for fencing decisions, each implies the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Requires {
    /// No prerequisite.
    #[default]
    Nothing,
    /// Quorum.
    Quorum,
    /// Quorum and fencing of lost nodes.
    Fencing,
    /// Quorum, fencing of lost nodes, and unfencing of its own node.
    Unfencing,
}

/// Independent flags of a resource (rules/input §9.3, §20-§26; rules/placement §2.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent flags, as the spec lists them"
)]
pub struct ResourceFlags {
    /// May be started and stopped (rules/input §9.3).
    pub managed: bool,
    /// No actions may be taken on it (rules/placement §18.2).
    pub blocked: bool,
    /// A failure is recorded (rules/input §23.2).
    pub failed: bool,
    /// A failure or an interrupted migration requires a stop (rules/input §23.2, §24.1).
    pub stop_required: bool,
    /// Its failure is configured to be ignored (rules/input §22.6).
    pub failure_ignored: bool,
    /// In maintenance (rules/input §9.3).
    pub maintenance: bool,
    /// Its preferences influence the resources it is colocated with (rules/placement §7.5).
    pub critical: bool,
    /// Notifications are enabled.
    pub notify: bool,
    /// May be migrated live (rules/input §9.3).
    pub migratable: bool,
    /// Globally unique: true for every resource except the instances of an anonymous clone
    /// (rules/input §9.3).
    pub unique: bool,
    /// In a promotable clone (rules/input §9.3).
    pub promotable: bool,
    /// A fence device (class `stonith`).
    pub fence_device: bool,
    /// The `ocf:pacemaker:remote` connection of a remote or guest node (rules/input §9.3).
    pub connection: bool,
    /// Known only from history, or an instance beyond clone-max (rules/input §13.3, §20.4).
    pub removed: bool,
    /// No longer configured, and its history names a container that it ran in (rules/input §20.4).
    pub removed_launched: bool,
    /// The resource is probed only on nodes that are marked for exclusive discovery in its
    /// allowed-node table (rules/input §15.3, rules/placement §7.3).
    pub exclusive_discovery: bool,
    /// A start is pending in history (rules/input §22.8).
    pub start_pending: bool,
    /// A bundle's connection, which may run on a different node from its container
    /// (rules/input §15.5).
    pub nesting_allowed: bool,
    /// A bundle's container (rules/placement §2.2).
    pub replica_container: bool,
    /// Created implicitly by the cluster, not configured.
    pub internal: bool,
}

/// A pending action (rules/input §22.8).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingAction {
    /// The action's task.
    pub task: Verb,
    /// The node on which it is pending.
    pub node: NodeIdx,
}

/// The immutable part of a resource, shared by all scheduler runs on one configuration.
#[derive(Debug)]
pub struct Definition {
    /// Id, with the instance number (`rsc:0`).
    pub id: RscId,
    /// Id without instance number, as in the XML.
    pub xml_id: RscId,
    /// Agent of a primitive.
    pub agent: Agent,
    /// The effective element, with templates expanded (rules/input §10).
    pub element: Element,
    /// Configured operations in document order (rules/input §16.1).
    pub ops: Arc<[OpConfig]>,
    /// Instance number in a clone.
    pub instance: Option<u32>,
    /// The parsed source, re-evaluated for descendants and further instances.
    pub(super) spec: Arc<ResourceSpec>,
    /// Cached parameters, if they do not depend on the node.
    pub(super) plain_params: OnceLock<Arc<NvTable>>,
}

/// A resource of any kind (rules/input §9.2). Dereferences to its definition.
#[derive(Debug, Clone)]
pub struct Rsc {
    /// The immutable part of the resource.
    pub definition: Arc<Definition>,
    /// The last name under which its history was matched, if that differs from its id
    /// (rules/input §20.1).
    pub history_id: Option<RscId>,
    /// The enclosing group, clone or bundle.
    pub parent: Option<RscIdx>,
    /// Members, instances, or the parts of a bundle (rules/placement §2.2).
    pub children: Vec<RscIdx>,
    /// The kind of resource, with its specific settings.
    pub kind: ResourceKind,
    /// Effective meta-attributes (rules/input §11).
    pub meta: NvTable,
    /// The node capacity that it consumes (rules/input §9.1).
    pub utilization: NvTable,
    /// State and configuration flags.
    pub flags: ResourceFlags,
    /// `priority`.
    pub priority: Score,
    /// `resource-stickiness`.
    pub stickiness: Score,
    /// `migration-threshold`: INFINITY if unset; 0 means that failures never ban the resource.
    pub threshold: Score,
    /// `failure-timeout`, or the reconnect interval (rules/input §9.3, §25.2).
    pub failure_timeout_ms: u64,
    /// `reconnect_interval` of a remote connection; 0 when unset.
    pub reconnect_interval_ms: u64,
    /// `multiple-active`.
    pub multiple_active: MultipleActive,
    /// `requires`.
    pub requires: Requires,
    /// The role requested by `target-role`, if any (rules/input §9.6).
    pub target_role: Option<Role>,
    /// Current role (rules/input §22).
    pub role: Role,
    /// The next role as far as known; Unknown means undecided (rules/input §9.6, §22, §23).
    pub next_role: Role,
    /// Nodes where it is active, in order of discovery (rules/input §26).
    pub active: Vec<NodeIdx>,
    /// The allowed nodes with their scores from configuration and history, called A(r) in
    /// rules/placement §2.3.
    pub allowed: NodeTable,
    /// The container resource that it runs in (rules/input §14.3).
    pub launcher: Option<RscIdx>,
    /// Resources that run in it.
    pub launched: Vec<RscIdx>,
    /// A pending action recorded in the history.
    pub pending: Option<PendingAction>,
    /// Source node of a partial migration (rules/input §24).
    pub partial_source: Option<NodeIdx>,
    /// Target node of a partial migration.
    pub partial_target: Option<NodeIdx>,
    /// Source nodes that still need a stop after a migration (rules/input §24).
    pub dangling_sources: Vec<NodeIdx>,
    /// Shutdown lock node and time (rules/input §29), before the criteria of rules/placement §6.1
    /// are applied.
    pub lock: Option<(NodeIdx, i64)>,
}

impl Deref for Rsc {
    type Target = Definition;

    fn deref(&self) -> &Definition {
        &self.definition
    }
}

impl Rsc {
    /// Whether the resource is a primitive.
    #[must_use]
    pub fn is_primitive(&self) -> bool {
        matches!(self.kind, ResourceKind::Primitive)
    }

    /// Returns the group settings, if this is a group.
    #[must_use]
    pub fn group(&self) -> Option<&GroupSettings> {
        if let ResourceKind::Group(group) = &self.kind {
            Some(group)
        } else {
            None
        }
    }

    /// Returns the clone settings, if this is a clone.
    #[must_use]
    pub fn clone_facts(&self) -> Option<&CloneSettings> {
        if let ResourceKind::Clone(clone) = &self.kind {
            Some(clone)
        } else {
            None
        }
    }

    /// Returns the bundle settings, if this is a bundle.
    #[must_use]
    pub fn bundle(&self) -> Option<&BundleSettings> {
        if let ResourceKind::Bundle(bundle) = &self.kind {
            Some(bundle)
        } else {
            None
        }
    }

    /// Whether it needs fencing of lost nodes.
    #[must_use]
    pub fn needs_fencing(&self) -> bool {
        self.requires >= Requires::Fencing
    }

    /// Whether it requires only quorum.
    #[must_use]
    pub fn needs_quorum(&self) -> bool {
        self.requires == Requires::Quorum
    }

    /// Returns the id for display. It includes the instance number only if the clone is globally
    /// unique (rules/input §13.3).
    #[must_use]
    pub fn printable_id(&self) -> &RscId {
        if self.flags.unique {
            &self.id
        } else {
            &self.xml_id
        }
    }
}

impl super::Facts {
    /// Returns the outermost resource that contains `rsc`, or `rsc` itself if there is none. An
    /// enclosing bundle does not count. This is *top(r)* in rules/placement §2.2.
    #[must_use]
    pub fn top_of(&self, rsc: RscIdx) -> RscIdx {
        let mut at = rsc;
        while let Some(parent) = self.rscs[at].parent {
            if matches!(self.rscs[parent].kind, ResourceKind::Bundle(_)) {
                break;
            }
            at = parent;
        }
        at
    }

    /// Returns the outermost resource that contains `rsc`, or `rsc` itself if there is none. An
    /// enclosing bundle counts. This is *root(r)* in the placement rules.
    #[must_use]
    pub fn root_of(&self, rsc: RscIdx) -> RscIdx {
        let mut at = rsc;
        while let Some(parent) = self.rscs[at].parent {
            at = parent;
        }
        at
    }

    /// Whether one resource is an ancestor of another.
    #[must_use]
    pub fn is_ancestor(&self, above: RscIdx, below: RscIdx) -> bool {
        let mut at = self.rscs[below].parent;
        while let Some(here) = at {
            if here == above {
                return true;
            }
            at = self.rscs[here].parent;
        }
        false
    }

    /// Returns the bundle that contains the resource; `None` for the bundle itself.
    #[must_use]
    pub fn bundle_of(&self, rsc: RscIdx) -> Option<RscIdx> {
        let root = self.root_of(rsc);
        (root != rsc && matches!(self.rscs[root].kind, ResourceKind::Bundle(_))).then_some(root)
    }

    /// Returns the resource and all its descendants, depth first, with children in order.
    #[must_use]
    pub fn descend(&self, rsc: RscIdx) -> Vec<RscIdx> {
        let mut out = Vec::new();
        let mut stack = vec![rsc];
        while let Some(at) = stack.pop() {
            out.push(at);
            stack.extend(self.rscs[at].children.iter().rev());
        }
        out
    }

    /// Returns the primitives in the resource's subtree, depth first.
    #[must_use]
    pub fn leaves(&self, rsc: RscIdx) -> Vec<RscIdx> {
        let mut all = self.descend(rsc);
        all.retain(|&at| self.rscs[at].is_primitive());
        all
    }

    /// Returns the first result of `lookup` over the primitives in the resource's subtree, depth
    /// first.
    pub fn find_leaf<T>(
        &self,
        rsc: RscIdx,
        lookup: &mut impl FnMut(RscIdx) -> Option<T>,
    ) -> Option<T> {
        let resource = &self.rscs[rsc];
        if resource.is_primitive() {
            return lookup(rsc);
        }
        let mut children = resource.children.iter();
        children.find_map(|child| self.find_leaf(*child, lookup))
    }

    /// Returns the active node to use when a single one is needed: *current(r)* (rules/input §26,
    /// rules/placement §2.2).
    #[must_use]
    pub fn current_node(&self, rsc: RscIdx) -> Option<NodeIdx> {
        let resource = &self.rscs[rsc];
        if let ResourceKind::Bundle(bundle) = &resource.kind {
            let mut nodes: Vec<NodeIdx> = Vec::new();
            for replica in &bundle.replicas {
                for &node in &self.rscs[replica.container].active {
                    if !nodes.contains(&node) {
                        nodes.push(node);
                    }
                }
            }
            let first = bundle.replicas.first().map(|replica| replica.container);
            let fencing = first.is_some_and(|container| self.rscs[container].needs_fencing());
            return self.pick_current(&nodes, None, fencing);
        }
        self.pick_current(
            &resource.active,
            resource.partial_source,
            resource.needs_fencing(),
        )
    }

    fn pick_current(
        &self,
        active: &[NodeIdx],
        source: Option<NodeIdx>,
        needs_fencing: bool,
    ) -> Option<NodeIdx> {
        let first = active.first().copied();
        if let Some(source) = source.filter(|source| active.contains(source)) {
            return Some(source);
        }
        if needs_fencing {
            return first;
        }
        let clean = |node: &&NodeIdx| self.nodes[**node].online && !self.nodes[**node].unclean;
        active.iter().find(clean).copied().or(first)
    }
}
