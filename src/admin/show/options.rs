//! Display options: node and resource filters, and the level of detail.

use crate::{
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, Replica, ResourceKind},
    },
    terms::DateTime,
};

/// The display options for status output.
#[derive(Debug, Clone, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
pub struct DisplayOptions {
    /// Include inactive resources.
    pub inactive: bool,
    /// Show pending actions as `Starting` or `Stopping`.
    pub pending: bool,
    /// Show all details: ids, guest hosts, bundle parts and all instances.
    pub detail: bool,
    /// Show resource descriptions.
    pub descriptions: bool,
    /// Show failures with codes instead of sentences.
    pub technical: bool,
    /// Omit the nodes on which resources run.
    pub without_nodes: bool,
    /// Group resources by node.
    pub by_node: bool,
    /// The resource is listed under its node, so omit the node name.
    pub below_node: bool,
    /// Show the number of primitives per agent instead of listing them.
    pub brief: bool,
    /// Show the start time, duration and result of operations.
    pub timing: bool,
    /// Show node attributes.
    pub attributes: bool,
    /// Show the fail counts of resources on each node.
    pub fail_counts: bool,
    /// Show failed operations.
    pub failures: bool,
    /// Show tickets.
    pub tickets: bool,
    /// Show only the nodes with one of these names; `None` shows all.
    pub nodes: Option<Vec<String>>,
    /// Show only the resources with one of these ids; `None` shows all.
    pub rscs: Option<Vec<String>>,
    /// Show what `crm status` adds to `crm_mon`: the status of virtual servers and VRRP speakers,
    /// and masks in place of secret node attributes.
    pub states: bool,
    /// UTC offset for dates, in seconds.
    pub utc_offset_s: i32,
}

impl DisplayOptions {
    /// Whether a node is selected.
    pub(super) fn shows_node(&self, facts: &Facts, node: NodeIdx) -> bool {
        let name = facts.nodes[node].name.as_str();
        self.nodes
            .as_ref()
            .is_none_or(|names| names.iter().any(|n| n.eq_ignore_ascii_case(name)))
    }

    /// Whether the resource runs only on nodes that are not selected.
    pub(super) fn runs_only_on_hidden_nodes(&self, facts: &Facts, rsc: RscIdx) -> bool {
        if self.nodes.is_none() || !is_active(facts, rsc, false) {
            return false;
        }
        let on = |rsc: RscIdx| facts.rscs[rsc].active.iter().copied();
        let mut nodes = primitives_in_display_order(facts, rsc)
            .into_iter()
            .chain([rsc])
            .flat_map(on);
        !nodes.any(|node| self.shows_node(facts, node))
    }

    /// Whether the resource, an ancestor or a descendant is selected. (rules/simulation §5.7)
    pub(super) fn shows_rsc(&self, facts: &Facts, rsc: RscIdx) -> bool {
        if self.rscs.is_none() {
            return true;
        }
        let mut at = Some(rsc);
        while let Some(rsc) = at {
            if self.selects_by_name(facts, rsc) {
                return true;
            }
            at = facts.rscs[rsc].parent;
        }
        facts
            .descend(rsc)
            .into_iter()
            .any(|part| self.selects_by_name(facts, part))
    }

    /// Whether a primitive's history is shown: the filter selects the primitive, another instance
    /// of its clone, or another part of its bundle. Selecting another member of its group is not
    /// enough. (rules/simulation §5.7)
    pub(super) fn shows_history_of(&self, facts: &Facts, rsc: RscIdx) -> bool {
        let root = facts.root_of(rsc);
        if matches!(facts.rscs[root].kind, ResourceKind::Group(_)) {
            return self.shows_rsc(facts, rsc);
        }
        let mut parts = facts.descend(root).into_iter();
        self.shows_rsc(facts, rsc) || parts.any(|part| self.selects_by_name(facts, part))
    }

    /// Whether a failure is shown. The filter must select the resource by its own name. Selecting
    /// its group or clone is not enough.
    pub(super) fn shows_failure_of(&self, facts: &Facts, rsc: RscIdx) -> bool {
        self.rscs.is_none() || self.selects_by_name(facts, rsc)
    }

    /// Whether the resource is selected by its own name.
    pub(super) fn selects_by_name(&self, facts: &Facts, rsc: RscIdx) -> bool {
        let it = &facts.rscs[rsc];
        let named = |id: &String| it.id == id.as_str() || *it.printable_id() == id.as_str();
        self.rscs.as_ref().is_some_and(|ids| ids.iter().any(named))
    }

    /// Selects only this node, or the nodes with this tag. An unknown name selects nothing.
    pub fn only_node(&mut self, facts: &Facts, name: &str) {
        let tagged = facts.tags.get(name).into_iter().flatten();
        let of_tag = tagged
            .filter_map(|id| {
                let mut nodes = facts.nodes.iter();
                nodes.find(|node| node.id == *id || node.name == **id)
            })
            .map(|node| node.name.to_string());
        self.nodes = Some(match facts.node_by_name(name) {
            Some(node) => vec![facts.nodes[node].name.to_string()],
            None => of_tag.collect(),
        });
    }

    /// Selects only this resource, or the resources with this tag.
    pub fn only_rsc(&mut self, facts: &Facts, id: &str) {
        let known = facts
            .rscs
            .iter()
            .any(|it| it.id == id || *it.printable_id() == id);
        let tagged = facts.tags.get(id).into_iter().flatten();
        self.rscs = Some(if known {
            vec![id.to_owned()]
        } else {
            tagged.map(ToString::to_string).collect()
        });
    }

    /// Formats a Unix time in local time.
    pub(super) fn format_date(&self, time_s: i64) -> String {
        ctime(time_s, self.utc_offset_s)
    }
}

/// Whether any part of the resource is active. If `all` is set, every part must be active.
/// (rules/simulation §5.1)
pub(super) fn is_active(facts: &Facts, rsc: RscIdx, all: bool) -> bool {
    let it = &facts.rscs[rsc];
    match &it.kind {
        ResourceKind::Primitive => it.active.iter().any(|node| {
            let node = &facts.nodes[*node];
            node.unclean || node.online || !it.flags.managed
        }),
        ResourceKind::Group(_) | ResourceKind::Clone(_) => {
            let mut children = it
                .children
                .iter()
                .map(|child| is_active(facts, *child, all));
            if all {
                children.all(|active| active)
            } else {
                children.any(|active| active)
            }
        }
        ResourceKind::Bundle(bundle) => {
            let mut parts = bundle.replicas.iter().flat_map(replica_parts);
            let found = parts.find(|part| is_active(facts, *part, all) != all);
            found.is_none() == all
        }
    }
}

/// Returns the parts of a replica in display order.
pub(super) fn replica_parts(replica: &Replica) -> impl Iterator<Item = RscIdx> + use<> {
    [
        replica.ip,
        replica.child,
        Some(replica.container),
        replica.connection,
    ]
    .into_iter()
    .flatten()
}

/// Returns the primitives of a resource, with replica parts in display order.
pub(super) fn primitives_in_display_order(facts: &Facts, rsc: RscIdx) -> Vec<RscIdx> {
    let it = &facts.rscs[rsc];
    match &it.kind {
        ResourceKind::Primitive => vec![rsc],
        ResourceKind::Bundle(bundle) => bundle.replicas.iter().flat_map(replica_parts).collect(),
        ResourceKind::Group(_) | ResourceKind::Clone(_) => it
            .children
            .iter()
            .flat_map(|child| primitives_in_display_order(facts, *child))
            .collect(),
    }
}

/// Formats a Unix time as `ctime(3)` does.
pub(super) fn ctime(time_s: i64, utc_offset_s: i32) -> String {
    DateTime::from_epoch(time_s).at_offset(utc_offset_s).ctime()
}
