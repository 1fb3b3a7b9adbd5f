//! Collects the colocations that apply to a resource, including those of related resources, and
//! determines what a colocation currently affects. rules/placement §10.1, §10.2

use std::cmp::{Ordering, Reverse};

use super::super::facts::{Facts, ResourceKind};
use super::super::{ColIdx, NodeIdx, RscIdx};
use super::Placement;
use super::state::WorkingState;
use crate::terms::{Role, Score};

#[derive(Clone, Copy, PartialEq, Eq)]
enum ColocationSide {
    Dependent,
    Primary,
}

/// Returns the colocations that apply to `rsc` as the dependent, including those that it takes over
/// from related resources such as its group or clone.
#[must_use]
pub(in super::super) fn this_with(
    facts: &Facts,
    placement: &Placement,
    now: &WorkingState,
    rsc: RscIdx,
) -> Vec<ColIdx> {
    collect_colocations(facts, placement, now, rsc, ColocationSide::Dependent)
}

/// Returns the colocations that apply to `rsc` as the primary, including those that it takes over
/// from related resources such as its group or clone.
#[must_use]
pub(in super::super) fn with_this(
    facts: &Facts,
    placement: &Placement,
    now: &WorkingState,
    rsc: RscIdx,
) -> Vec<ColIdx> {
    collect_colocations(facts, placement, now, rsc, ColocationSide::Primary)
}

fn collect_colocations(
    facts: &Facts,
    placement: &Placement,
    now: &WorkingState,
    rsc: RscIdx,
    side: ColocationSide,
) -> Vec<ColIdx> {
    let lists = ColocationCollector {
        facts,
        placement,
        now,
        side,
    };
    let mut out = Vec::new();
    match facts.rscs[rsc].kind {
        ResourceKind::Primitive => {
            out.extend_from_slice(lists.own(rsc));
            if let Some(parent) = facts.rscs[rsc].parent {
                lists.contribute(parent, rsc, &mut out);
            }
        }
        ResourceKind::Bundle(_) => out.extend_from_slice(lists.own(rsc)),
        ResourceKind::Group(_) | ResourceKind::Clone(_) => lists.contribute(rsc, rsc, &mut out),
    }
    out
}

struct ColocationCollector<'a> {
    facts: &'a Facts,
    placement: &'a Placement,
    now: &'a WorkingState,
    side: ColocationSide,
}

impl ColocationCollector<'_> {
    fn own(&self, rsc: RscIdx) -> &[ColIdx] {
        match self.side {
            ColocationSide::Dependent => &self.placement.this_with[rsc],
            ColocationSide::Primary => &self.placement.with_this[rsc],
        }
    }

    /// Adds the colocations that the collective resource `from` contributes to `target`, which is
    /// `from` itself or one of its descendants.
    fn contribute(&self, from: RscIdx, target: RscIdx, out: &mut Vec<ColIdx>) {
        match &self.facts.rscs[from].kind {
            ResourceKind::Primitive => {}
            ResourceKind::Clone(_) => {
                self.merge_in(self.own(from), out);
                if let Some(bundle) = self.facts.rscs[from].parent {
                    self.contribute(bundle, target, out);
                }
            }
            ResourceKind::Group(group) => {
                let members = &self.facts.rscs[from].children;
                let end_member = match self.side {
                    ColocationSide::Dependent => members.first(),
                    ColocationSide::Primary => members.last(),
                };
                if target == from || end_member == Some(&target) {
                    self.merge_in(self.own(from), out);
                    if let Some(clone) = self.facts.rscs[from].parent {
                        self.contribute(clone, target, out);
                    }
                    if group.colocated {
                        for member in members.iter().filter(|member| **member != target) {
                            for col in self.own(*member) {
                                if self.placement.colocations[*col].explicit {
                                    self.insert(*col, out);
                                }
                            }
                        }
                    }
                } else if self.side == ColocationSide::Dependent {
                    // A member that comes after an unmanaged member gets the group's mandatory
                    // colocations directly. It would normally get them through the preceding
                    // member, but an unmanaged member does not pass them on.
                    let before = members.iter().take_while(|member| **member != target);
                    if before.clone().any(|member| !self.now.rscs[*member].managed) {
                        for col in self.own(from) {
                            if self.placement.colocations[*col].score == Score::INFINITY {
                                self.insert(*col, out);
                            }
                        }
                    }
                }
            }
            ResourceKind::Bundle(bundle) => {
                let container = bundle
                    .replicas
                    .iter()
                    .any(|replica| replica.container == target);
                let bundled = bundle.clone.is_some_and(|clone| {
                    self.facts.rscs[clone].flags.promotable
                        && ((target == clone && self.now.rscs[clone].roles_sorted)
                            || (self.facts.rscs[target].parent == Some(clone)
                                && !self.now.rscs[target].unassigned))
                });
                if target == from || container || bundled {
                    self.merge_in(self.own(from), out);
                }
            }
        }
    }

    fn merge_in(&self, list: &[ColIdx], out: &mut Vec<ColIdx>) {
        if out.is_empty() {
            out.extend_from_slice(list);
        } else {
            for col in list {
                self.insert(*col, out);
            }
        }
    }

    /// Inserts `col` into the sorted list, ahead of any entries that compare equal to it.
    /// rules/placement §7.5
    fn insert(&self, col: ColIdx, out: &mut Vec<ColIdx>) {
        let at = out
            .iter()
            .position(|other| self.compare(*other, col) != Ordering::Less)
            .unwrap_or(out.len());
        out.insert(at, col);
    }

    fn compare(&self, one: ColIdx, two: ColIdx) -> Ordering {
        let other = |col: ColIdx| match self.side {
            ColocationSide::Dependent => self.placement.colocations[col].primary,
            ColocationSide::Primary => self.placement.colocations[col].dependent,
        };
        let key = |rsc: RscIdx| {
            let fact = &self.facts.rscs[rsc];
            let promotable = matches!(fact.kind, ResourceKind::Clone(_)) && fact.flags.promotable;
            (
                Reverse(self.now.rscs[rsc].priority),
                Reverse(fact.kind.rank()),
                Reverse(promotable),
                fact.id.as_str(),
            )
        };
        key(other(one)).cmp(&key(other(two)))
    }
}

/// What a colocation currently affects in its dependent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColocationEffect {
    Nothing,
    Role,
    Location,
}

/// Returns the resource whose role a colocation checks. For a replica's container, this is the
/// bundled instance in the container. Otherwise it is `rsc` itself.
pub(super) fn resource_for_role(facts: &Facts, rsc: RscIdx) -> RscIdx {
    facts.bundled_of(rsc).unwrap_or(rsc)
}

/// Determines whether a colocation currently affects the dependent's location, its role or neither.
/// rules/placement §10.2
pub(super) fn colocation_effect(
    facts: &Facts,
    placement: &Placement,
    dependent: RscIdx,
    primary: RscIdx,
    col: ColIdx,
    preview: bool,
) -> ColocationEffect {
    let col = &placement.colocations[col];
    let now = &placement.now;
    if !preview && now.rscs[primary].unassigned {
        return ColocationEffect::Nothing;
    }
    let inner = resource_for_role(facts, dependent);
    if col.dependent_role >= Role::Unpromoted
        && facts.rscs[inner]
            .parent
            .is_some_and(|parent| facts.rscs[parent].flags.promotable)
        && !now.rscs[inner].unassigned
    {
        return ColocationEffect::Role;
    }
    if !preview && !now.rscs[dependent].unassigned {
        return ColocationEffect::Nothing;
    }
    if col.dependent_role != Role::Unknown && col.dependent_role != now.rscs[inner].next_role {
        return ColocationEffect::Nothing;
    }
    if col.primary_role != Role::Unknown
        && col.primary_role != now.rscs[resource_for_role(facts, primary)].next_role
    {
        return ColocationEffect::Nothing;
    }
    ColocationEffect::Location
}

/// Whether the dependent's preferences influence the primary. rules/placement §10.5.2
pub(super) fn has_influence(
    facts: &Facts,
    placement: &Placement,
    col: ColIdx,
    instance: Option<RscIdx>,
) -> bool {
    let col = &placement.colocations[col];
    let primary = instance.unwrap_or(col.primary);
    let active = &facts.rscs[primary].active;
    if facts.rscs[col.dependent].flags.nesting_allowed
        && !placement.now.rscs[primary].failed
        && active.len() == 1
    {
        return false;
    }
    col.influence || active.is_empty()
}

/// A node's value of a colocation's `node-attribute`. Nodes with equal values count as the same
/// location.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ColocationValue<'a> {
    Unset,
    Node(NodeIdx),
    Value(&'a str),
}

impl ColocationValue<'_> {
    pub(super) fn matches(self, other: ColocationValue<'_>) -> bool {
        match (self, other) {
            (ColocationValue::Value(one), ColocationValue::Value(two)) => {
                one.eq_ignore_ascii_case(two)
            }
            (ColocationValue::Unset, ColocationValue::Unset) => true,
            (ColocationValue::Node(one), ColocationValue::Node(two)) => one == two,
            _ => false,
        }
    }
}

/// Returns the value of a colocation's node attribute on a node, as it applies to a resource. This
/// is *attr(n, x)* in rules/placement §10.4
pub(super) fn colocation_value<'a>(
    facts: &'a Facts,
    now: &WorkingState,
    attribute: &str,
    mut node: NodeIdx,
    rsc: RscIdx,
) -> ColocationValue<'a> {
    if facts.is_guest(node) {
        let in_bundle_clone = || {
            facts.bundle_of(rsc).is_some_and(|bundle| {
                facts.top_of(rsc) != rsc || is_bundled_clone(facts, bundle, rsc)
            })
        };
        let on_host = facts.rscs[rsc]
            .meta
            .get("container-attribute-target")
            .is_some_and(|on| on.eq_ignore_ascii_case("host"));
        if on_host
            || (matches!(facts.node_kind(node), super::super::facts::NodeKind::Bundle)
                && in_bundle_clone())
        {
            match facts
                .host_container(node)
                .and_then(|container| now.rscs[container].assigned)
            {
                Some(host) => node = host,
                None => return ColocationValue::Unset,
            }
        }
    }
    let table = &facts.nodes[node].attributes;
    if attribute == "#uname" {
        return if now.nodes[node].named {
            ColocationValue::Node(node)
        } else {
            ColocationValue::Unset
        };
    }
    table
        .get(attribute)
        .map_or(ColocationValue::Unset, ColocationValue::Value)
}

fn is_bundled_clone(facts: &Facts, bundle: RscIdx, rsc: RscIdx) -> bool {
    facts.rscs[bundle]
        .bundle()
        .is_some_and(|bundle| bundle.clone == Some(rsc))
}
