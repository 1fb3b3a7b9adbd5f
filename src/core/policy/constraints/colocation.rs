//! Colocations (rules/placement §7.5, §8).

use std::cmp::Ordering;

use super::ConstraintReader;
use super::ordering::EdgeKinds;
use super::set::{self, ConstraintTarget, ResourceSet};
use crate::policy::facts::resource::Rsc;
use crate::policy::index::{ColIdx, RscIdx};
use crate::policy::nvtable::Str;
use crate::policy::task::Task;
use crate::terms::{Role, Score, text};
use crate::xml::Element;

/// A colocation: places the dependent with (or away from) the primary.
#[derive(Debug, Clone)]
pub struct Colocation {
    /// Id of the constraint or set, or an internal `#...` name.
    pub id: Str,
    /// The resource that is placed relative to the primary.
    pub dependent: RscIdx,
    /// The resource that the dependent is placed relative to.
    pub primary: RscIdx,
    /// The score; never 0.
    pub score: Score,
    /// Nodes with the same value of this attribute are treated as the same location; `#uname` by
    /// default.
    pub node_attribute: Str,
    /// The dependent role that the colocation applies to; Unknown means any.
    pub dependent_role: Role,
    /// The primary role that the colocation applies to; Unknown means any.
    pub primary_role: Role,
    /// Whether the dependent's preferences always influence the primary (rules/placement §10.5.2).
    pub influence: bool,
    /// Configured (true) or internal (false).
    pub explicit: bool,
}

/// Ids of internal colocations (rules/placement §8).
pub mod internal {
    /// Colocates a group member with the preceding member.
    pub const GROUP_MEMBERS: &str = "#group-members";
    /// Colocates a resource with its launcher.
    pub const WITH_CONTAINER: &str = "#resource-with-container";
    /// Colocates a bundle's IP address with its container.
    pub const IP_WITH_CONTAINER: &str = "#ip-with-container";
}

/// Reads one `rsc_colocation`. // rules/placement §7.5
pub(super) fn read(reader: &mut ConstraintReader<'_>, element: &Element) {
    let facts = reader.facts;
    let score = element
        .get("score")
        .and_then(|score| facts.score(score))
        .unwrap_or(Score::ZERO);
    let sets = set::read_all(facts, element);
    if !sets.is_empty() {
        read_sets(reader, element, score, &sets);
        return;
    }
    let (Some(rsc), Some(with)) = (element.get("rsc"), element.get("with-rsc")) else {
        return;
    };
    let (dependent, primary) = match (
        set::resolve_target(facts, rsc),
        set::resolve_target(facts, with),
    ) {
        (None, _) => return reader.warn_unknown_resource(element, rsc),
        (_, None) => return reader.warn_unknown_resource(element, with),
        (Some(dependent), Some(primary)) => (dependent, primary),
    };
    match (dependent, primary) {
        (ConstraintTarget::Rsc(dependent), ConstraintTarget::Rsc(primary)) => {
            let Some(pair) = ColocationFields::read(element, score) else {
                return;
            };
            reader.colocate(&pair, dependent, primary);
        }
        (ConstraintTarget::Tag(_), ConstraintTarget::Tag(_)) => {
            let id = element.get("id").unwrap_or_default();
            reader.warn(format!(
                "colocation `{id}`: only one of its two sides may be a tag"
            ));
        }
        (dependent, primary) => {
            let side = |named: ConstraintTarget, id: &str, role: &str| {
                let mut side = match named {
                    ConstraintTarget::Tag(refs) => ResourceSet::synthetic(id, refs, Some(false)),
                    ConstraintTarget::Rsc(_) => ResourceSet::synthetic(id, vec![id.into()], None),
                };
                side.role = element.get(role).map(Str::from);
                side
            };
            let sets = [
                side(dependent, rsc, "rsc-role"),
                side(primary, with, "with-rsc-role"),
            ];
            read_sets(reader, element, score, &sets);
        }
    }
}

/// The fields shared by all colocations created from one constraint.
struct ColocationFields {
    id: Str,
    score: Score,
    node_attribute: Str,
    roles: (Role, Role),
    influence: Option<bool>,
}

impl ColocationFields {
    fn read(element: &Element, score: Score) -> Option<Self> {
        Some(Self {
            id: element.get("id").unwrap_or_default().into(),
            score,
            node_attribute: element.get("node-attribute").unwrap_or("#uname").into(),
            roles: (
                parse_role(element.get("rsc-role"))?,
                parse_role(element.get("with-rsc-role"))?,
            ),
            influence: element.get("influence").and_then(text::boolean),
        })
    }
}

/// Parses a constraint role. A missing role and Started mean any role. An invalid role returns
/// `None`, which voids the constraint.
pub(super) fn parse_role(text: Option<&str>) -> Option<Role> {
    match text {
        None => Some(Role::Unknown),
        Some(text) => match Role::parse(text)? {
            Role::Started => Some(Role::Unknown),
            role => Some(role),
        },
    }
}

fn read_sets(
    reader: &mut ConstraintReader<'_>,
    element: &Element,
    score: Score,
    sets: &[ResourceSet],
) {
    let facts = reader.facts;
    if element.has("node-attribute") {
        let id = element.get("id").unwrap_or_default();
        reader.warn(format!(
            "colocation `{id}`: node-attribute has no effect on sets, tags and templates"
        ));
    }
    let influence = element.get("influence").and_then(text::boolean);
    let mut previous: Option<&ResourceSet> = None;
    for set in sets {
        let own = set
            .score
            .as_deref()
            .and_then(|score| facts.score(score))
            .unwrap_or(score);
        colocate_within_set(reader, set, own, influence);
        if let Some(previous) = previous {
            let id = element.get("id").unwrap_or_default();
            colocate_between_sets(reader, id, previous, set, score, influence);
        }
        previous = Some(set);
    }
}

fn colocate_within_set(
    reader: &mut ConstraintReader<'_>,
    set: &ResourceSet,
    score: Score,
    influence: Option<bool>,
) {
    let facts = reader.facts;
    let Some(role) = parse_role(set.role.as_deref()) else {
        return;
    };
    if score == Score::ZERO || set.sequential == Some(false) {
        return;
    }
    let pair = ColocationFields {
        id: Str::clone(&set.id),
        score,
        node_attribute: "#uname".into(),
        roles: (role, role),
        influence,
    };
    let backwards = set
        .ordering
        .as_deref()
        .is_some_and(|ordering| ordering != "group");
    let mut before: Vec<RscIdx> = Vec::new();
    for id in &set.refs {
        // Stop at an unknown resource, skipping the remaining members of the set.
        let Some(rsc) = facts.rsc_named(id) else {
            return;
        };
        if score < Score::ZERO {
            for &earlier in &before {
                reader.colocate(&pair, rsc, earlier);
            }
        } else if let Some(&last) = before.last() {
            if backwards {
                reader.colocate(&pair, last, rsc);
            } else {
                reader.colocate(&pair, rsc, last);
            }
        }
        before.push(rsc);
    }
}

fn colocate_between_sets(
    reader: &mut ConstraintReader<'_>,
    id: &str,
    dependents: &ResourceSet,
    primaries: &ResourceSet,
    score: Score,
    influence: Option<bool>,
) {
    let facts = reader.facts;
    let roles = (
        parse_role(dependents.role.as_deref()),
        parse_role(primaries.role.as_deref()),
    );
    let (Some(dependent_role), Some(primary_role)) = roles else {
        return;
    };
    let pair = ColocationFields {
        id: id.into(),
        score,
        node_attribute: "#uname".into(),
        roles: (dependent_role, primary_role),
        influence,
    };
    let sequential = |set: &ResourceSet| set.sequential != Some(false);
    let all = |set: &ResourceSet| -> Vec<RscIdx> {
        set.refs
            .iter()
            .filter_map(|id| facts.rsc_named(id))
            .collect()
    };
    let end = |id: Option<&Str>| id.and_then(|id| facts.rsc_named(id)).into_iter().collect();
    let from: Vec<RscIdx> = if sequential(dependents) {
        end(dependents.refs.first())
    } else {
        all(dependents)
    };
    let to: Vec<RscIdx> = if sequential(primaries) {
        end(primaries.refs.last())
    } else {
        all(primaries)
    };
    for &dependent in &from {
        for &primary in &to {
            reader.colocate(&pair, dependent, primary);
        }
    }
}

impl ConstraintReader<'_> {
    fn colocate(&mut self, pair: &ColocationFields, dependent: RscIdx, primary: RscIdx) {
        if dependent == primary {
            let id = &pair.id;
            let name = self.facts.rscs[primary].id.clone();
            self.warn(format!(
                "colocation `{id}`: `{name}` can't be colocated with itself"
            ));
            return;
        }
        let critical = self.facts.rscs[dependent].flags.critical;
        self.add_colocation(Colocation {
            id: Str::clone(&pair.id),
            dependent,
            primary,
            score: pair.score,
            node_attribute: Str::clone(&pair.node_attribute),
            dependent_role: pair.roles.0,
            primary_role: pair.roles.1,
            influence: pair.influence.unwrap_or(critical),
            explicit: true,
        });
        if pair.score.is_minus_infinite() {
            self.order_anti_colocation(
                (dependent, pair.roles.0),
                (primary, pair.roles.1),
                &pair.id,
            );
            self.order_anti_colocation(
                (primary, pair.roles.1),
                (dependent, pair.roles.0),
                &pair.id,
            );
        }
    }

    /// Adds orderings for a mandatory anti-colocation: one resource leaves a node before the other
    /// arrives. Not covered by `docs/rules`; see the recorded cases anti-colocation-order and
    /// anti-colocation-promoted.
    fn order_anti_colocation(
        &mut self,
        (first, first_role): (RscIdx, Role),
        (then, then_role): (RscIdx, Role),
        id: &Str,
    ) {
        let leaving_tasks: &[Task] = match first_role {
            Role::Promoted => &[Task::DEMOTE],
            Role::Unpromoted => &[Task::PROMOTE, Task::STOP],
            _ => &[Task::STOP],
        };
        let arriving_tasks: &[Task] = match then_role {
            Role::Promoted => &[Task::PROMOTE],
            Role::Unpromoted => &[Task::DEMOTE, Task::START],
            _ => &[Task::START],
        };
        for leaving in leaving_tasks {
            for arriving in arriving_tasks {
                let ends = ((first, *leaving), (then, *arriving));
                self.order(Some(id), ends.0, ends.1, EdgeKinds::REQ_SAME_NODE);
            }
        }
    }

    /// Adds an internal colocation.
    pub(super) fn implied_colocation(
        &mut self,
        id: &'static str,
        dependent: RscIdx,
        primary: RscIdx,
        score: Score,
        influence: bool,
    ) {
        self.add_colocation(Colocation {
            id: id.into(),
            dependent,
            primary,
            score,
            node_attribute: "#uname".into(),
            dependent_role: Role::Unknown,
            primary_role: Role::Unknown,
            influence,
            explicit: false,
        });
    }

    fn add_colocation(&mut self, colocation: Colocation) {
        if colocation.score == Score::ZERO {
            return;
        }
        let facts = self.facts;
        let (dependent, primary) = (colocation.dependent, colocation.primary);
        let at = self.out.colocations.push(colocation);
        let all = &self.out.colocations;
        let position = |list: &[ColIdx], other: RscIdx, side: fn(&Colocation) -> RscIdx| {
            let new = &facts.rscs[other];
            list.iter()
                .position(|&have| storage_order(&facts.rscs[side(&all[have])], new).is_ge())
                .unwrap_or(list.len())
        };
        let this = position(&self.out.this_with[dependent], primary, |c| c.primary);
        let with = position(&self.out.with_this[primary], dependent, |c| c.dependent);
        self.out.this_with[dependent].insert(this, at);
        self.out.with_this[primary].insert(with, at);
    }
}

/// Sort order of a resource's colocation lists, by the other resource. // rules/placement §7.5
#[must_use]
pub fn storage_order(a: &Rsc, b: &Rsc) -> Ordering {
    let clone = |rsc: &Rsc| rsc.clone_facts().is_some() && rsc.flags.promotable;
    b.priority
        .cmp(&a.priority)
        .then_with(|| b.kind.rank().cmp(&a.kind.rank()))
        .then_with(|| clone(b).cmp(&clone(a)))
        .then_with(|| a.id.as_str().cmp(b.id.as_str()))
}
