//! Ordering constraints between actions, defined before the actions exist
//! (rules/actions §1.4, §1.5).

use std::fmt;

use bitflags::bitflags;

use super::ConstraintReader;
use super::set::{self, ConstraintTarget, ResourceSet};
use crate::graph::ActionKind;
use crate::policy::facts::Facts;
use crate::policy::index::RscIdx;
use crate::policy::nvtable::Str;
use crate::policy::task::Task;
use crate::terms::{Score, text};
use crate::typed_index;
use crate::xml::Element;

typed_index! {
    /// Index of a "one or more" pseudo-action in `Constraints::gates`.
    GateIdx;
}

/// A set of edge kinds, each defined in rules/actions §1.4.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct EdgeKinds(u32);

bitflags! {
    impl EdgeKinds: u32 {
        /// If both are in the graph, `then` waits for `first`.
        const ORD = 1 << 0;
        /// If `first` is required, `then` becomes required.
        const FIRST_PULLS = 1 << 1;
        /// Like `FIRST_PULLS`, but limited to the node of `first`.
        const FIRST_PULLS_LOCAL = 1 << 2;
        /// If `then` is required, `first` becomes required. If `then` is also unmigratable, `first`
        /// becomes unmigratable too.
        const THEN_PULLS = 1 << 3;
        /// Like `THEN_PULLS`, but only if the resource of `then` is promoted.
        const PROMOTED_THEN_PULLS = 1 << 4;
        /// If `first` is unrunnable, so is `then`.
        const FIRST_GATES = 1 << 5;
        /// Links the actions of a live migration.
        const MIG_CHAIN = 1 << 6;
        /// If `first` is unrunnable, `then` stops being a pseudo-action and is executed.
        const ELSE_REAL = 1 << 7;
        /// Orders the stop of a restart before its start.
        const RESTART_STOP = 1 << 8;
        /// A mandatory asymmetric ordering.
        const ONE_WAY = 1 << 9;
        /// `first` counts towards the minimum number of runnable predecessors of `then`.
        const MIN_RUN = 1 << 10;
        /// Orders the start of a bundle's container before the probe of its connection.
        const NESTED_PROBE = 1 << 11;
        /// The actions never run concurrently.
        const SERIAL = 1 << 12;
        /// Applies only if both actions are on the same node.
        const SAME_NODE = 1 << 13;
        /// A utilization ordering.
        const LOAD = 1 << 14;
        /// Applies only if `first` is not migratable.
        const IF_UNMIGRATABLE = 1 << 15;
        /// If `then` is required, `first` is included in the graph.
        const THEN_SHOWS_FIRST = 1 << 16;
        /// If `first` is required and runnable, `then` is included in the graph.
        const FIRST_SHOWS_THEN = 1 << 17;
        /// Exempt from the check that disables orderings between a guest node's actions and its own
        /// container (`ordering/invalid.rs`).
        const GUEST_OK = 1 << 18;
        /// If `then` is required, `first` becomes optional.
        const THEN_CANCELS = 1 << 19;
        /// Applies only if both actions are on the same node and `first` is required. Used for
        /// anti-colocations.
        const REQ_SAME_NODE = 1 << 20;
    }
}

impl EdgeKinds {
    /// The empty set: a disabled edge.
    pub const NONE: Self = Self::empty();

    /// Whether the set contains all kinds in `other`.
    #[must_use]
    pub const fn has(self, other: Self) -> bool {
        self.contains(other)
    }

    /// Whether the set contains any kind in `other`.
    #[must_use]
    pub const fn any(self, other: Self) -> bool {
        self.intersects(other)
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_none(self) -> bool {
        self.is_empty()
    }

    /// Returns the set without the kinds in `other`.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        self.difference(other)
    }

    /// Returns the union; usable in constants.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        self.union(other)
    }
}

impl fmt::Debug for EdgeKinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.iter_names().map(|(name, _)| name).collect();
        f.write_str(if names.is_empty() { "NONE" } else { "" })?;
        f.write_str(&names.join("+"))
    }
}

/// One end of an ordering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OrderEnd {
    /// All actions of the resource with the key `<rsc>_<task>_0`.
    Task(RscIdx, Task),
    /// A "one or more" pseudo-action.
    Gate(GateIdx),
}

/// An ordering of `first` before `then` (rules/actions §1.5).
#[derive(Debug, Clone)]
pub struct Ordering {
    /// Id of the source constraint or set; `None` for implicit orderings.
    pub id: Option<Str>,
    /// The earlier end.
    pub first: OrderEnd,
    /// The later end.
    pub then: OrderEnd,
    /// The semantics of the edge.
    pub kinds: EdgeKinds,
}

/// An entry in the list of orderings. Edges are created in list order.
#[derive(Debug, Clone)]
pub enum OrderItem {
    /// An ordering.
    Pair(Ordering),
    /// Orders stop, unfencing and start on each allowed node of the resource, in name order
    /// (rules/actions §8.1 rule 4).
    Unfencing(RscIdx),
    /// `load_stopped_<node>` orderings of the resource (rules/actions §8.1 rule 5).
    Load(RscIdx),
}

/// A pseudo-action that is runnable when at least `min_before` of its predecessors are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gate {
    /// `one-or-more:<set id>` or `clone-one-or-more:<constraint id>`.
    pub name: String,
    /// Minimum number of runnable predecessors.
    pub min_before: u32,
}

/// The `kind` of an ordering constraint. // rules/actions §10.1
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OrderKind {
    Mandatory,
    Optional,
    Serialize,
}

/// The direction of an edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OrderDirection {
    Asymmetric,
    Normal,
    Inverse,
}

fn parse_order_kind(kind: Option<&str>, facts: &Facts, score: Option<&str>) -> OrderKind {
    match kind {
        Some("Optional") => OrderKind::Optional,
        Some("Serialize") => OrderKind::Serialize,
        Some(_) => OrderKind::Mandatory,
        None => match score.and_then(|score| facts.score(score)) {
            Some(score) if score == Score::ZERO => OrderKind::Optional,
            _ => OrderKind::Mandatory,
        },
    }
}

fn is_symmetrical(given: Option<bool>, inherited: Option<bool>, order_kind: OrderKind) -> bool {
    order_kind != OrderKind::Serialize && given.or(inherited).unwrap_or(true)
}

fn edge_kinds(order_kind: OrderKind, direction: OrderDirection, first: Task) -> EdgeKinds {
    match (order_kind, direction) {
        (OrderKind::Optional, _) => EdgeKinds::ORD,
        (OrderKind::Serialize, _) => EdgeKinds::SERIAL,
        (OrderKind::Mandatory, OrderDirection::Asymmetric) => EdgeKinds::ORD | EdgeKinds::ONE_WAY,
        (OrderKind::Mandatory, OrderDirection::Inverse) => EdgeKinds::ORD | EdgeKinds::THEN_PULLS,
        (OrderKind::Mandatory, OrderDirection::Normal) => {
            let gates = matches!(first, Task::START | Task::PROMOTE | Task::MIGRATE_FROM);
            let plain = EdgeKinds::ORD | EdgeKinds::FIRST_PULLS;
            if gates {
                plain | EdgeKinds::FIRST_GATES
            } else {
                plain
            }
        }
    }
}

/// Reads one `rsc_order`. // rules/actions §10
pub(super) fn read(reader: &mut ConstraintReader<'_>, element: &Element) {
    let facts = reader.facts;
    let sets = set::read_all(facts, element);
    if !sets.is_empty() {
        read_sets(reader, element, &sets);
        return;
    }
    let (Some(first_id), Some(then_id)) = (element.get("first"), element.get("then")) else {
        return;
    };
    let (first, then) = match (
        set::resolve_target(facts, first_id),
        set::resolve_target(facts, then_id),
    ) {
        (None, _) => return reader.warn_unknown_resource(element, first_id),
        (_, None) => return reader.warn_unknown_resource(element, then_id),
        (Some(first), Some(then)) => (first, then),
    };
    match (first, then) {
        (ConstraintTarget::Rsc(first), ConstraintTarget::Rsc(then)) => {
            read_simple(reader, element, first, then)
        }
        (first, then) => {
            let side = |named: ConstraintTarget, id: &str, action: &str| {
                let refs = match named {
                    ConstraintTarget::Tag(refs) => refs,
                    ConstraintTarget::Rsc(_) => vec![id.into()],
                };
                let mut side = ResourceSet::synthetic(id, refs, Some(false));
                side.action = element.get(action).map(Str::from);
                side
            };
            let sets = [
                side(first, first_id, "first-action"),
                side(then, then_id, "then-action"),
            ];
            read_sets(reader, element, &sets);
        }
    }
}

// Reads an ordering between two resources, without sets or tags. rules/actions §10.2
fn read_simple(reader: &mut ConstraintReader<'_>, element: &Element, first: RscIdx, then: RscIdx) {
    let facts = reader.facts;
    let id: Str = element.get("id").unwrap_or_default().into();
    let order_kind = parse_order_kind(element.get("kind"), facts, element.get("score"));
    let given = element
        .get("symmetrical")
        .map(|value| text::is_true(Some(value)));
    let symmetric = is_symmetrical(given, None, order_kind);
    let first_task = reader.task(element.get("first-action"));
    let then_task = match element.get("then-action") {
        None => first_task,
        given => reader.task(given),
    };
    let direction = if symmetric {
        OrderDirection::Normal
    } else {
        OrderDirection::Asymmetric
    };
    let kinds = edge_kinds(order_kind, direction, first_task);
    let minimum = match facts.rscs[first].clone_facts() {
        None => 0,
        Some(clone) => clone.min.unwrap_or_else(|| {
            u32::from(element.get("require-all").and_then(text::boolean) == Some(false))
        }),
    };
    if minimum > 0 {
        let gate = reader.add_gate(format!("clone-one-or-more:{id}"), minimum);
        for &instance in &facts.rscs[first].children {
            let from = OrderEnd::Task(instance, first_task);
            let kinds = EdgeKinds::MIN_RUN | EdgeKinds::FIRST_SHOWS_THEN;
            reader.order_ends(Some(&id), from, OrderEnd::Gate(gate), kinds);
        }
        let to = OrderEnd::Task(then, then_task);
        reader.order_ends(
            Some(&id),
            OrderEnd::Gate(gate),
            to,
            kinds | EdgeKinds::FIRST_GATES,
        );
    } else {
        reader.order(Some(&id), (first, first_task), (then, then_task), kinds);
    }
    if symmetric
        && let (Some(first_undo), Some(then_undo)) = (first_task.inverse(), then_task.inverse())
    {
        let kinds = edge_kinds(order_kind, OrderDirection::Inverse, first_undo);
        reader.order(Some(&id), (then, then_undo), (first, first_undo), kinds);
    }
}

// Reads an ordering that consists of resource sets. rules/actions §10.3
fn read_sets(reader: &mut ConstraintReader<'_>, element: &Element, sets: &[ResourceSet]) {
    let facts = reader.facts;
    let kind = element.get("kind");
    let score = element.get("score");
    let given = element
        .get("symmetrical")
        .map(|value| text::is_true(Some(value)));
    let constraint_kind = parse_order_kind(kind, facts, score);
    let constraint_symmetric = is_symmetrical(given, None, constraint_kind);
    let mut previous: Option<(&ResourceSet, Vec<RscIdx>)> = None;
    for set in sets {
        let members = match set.resources(facts) {
            Ok(members) => members,
            Err(id) => return reader.warn_unknown_resource(element, &id),
        };
        let own = match set.kind.as_deref() {
            None => constraint_kind,
            given => parse_order_kind(given, facts, None),
        };
        order_within_set(
            reader,
            set,
            &members,
            own,
            is_symmetrical(set.symmetrical, given, own),
        );
        if let Some((before, before_members)) = &previous {
            let direction = if constraint_symmetric {
                OrderDirection::Normal
            } else {
                OrderDirection::Asymmetric
            };
            order_between_sets(
                reader,
                element,
                (before, before_members),
                (set, &members),
                constraint_kind,
                direction,
            );
            if constraint_symmetric {
                let inverse = OrderDirection::Inverse;
                order_between_sets(
                    reader,
                    element,
                    (set, &members),
                    (before, before_members),
                    constraint_kind,
                    inverse,
                );
            }
        }
        previous = Some((set, members));
    }
}

fn order_within_set(
    reader: &mut ConstraintReader<'_>,
    set: &ResourceSet,
    members: &[RscIdx],
    order_kind: OrderKind,
    symmetric: bool,
) {
    if members.len() == 1 {
        return;
    }
    let task = reader.task(set.action.as_deref());
    let sequential = set.sequential != Some(false);
    let id = Some(&set.id);
    let direction = if symmetric {
        OrderDirection::Normal
    } else {
        OrderDirection::Asymmetric
    };
    let kinds = edge_kinds(order_kind, direction, task);
    if order_kind == OrderKind::Serialize {
        for (at, &first) in members.iter().enumerate() {
            for &then in &members[at + 1..] {
                reader.order(id, (first, task), (then, task), kinds);
            }
        }
    } else if sequential {
        for pair in members.windows(2) {
            reader.order(id, (pair[0], task), (pair[1], task), kinds);
        }
    }
    if let Some(undo) = task.inverse().filter(|_| symmetric && sequential) {
        let kinds = edge_kinds(order_kind, OrderDirection::Inverse, undo);
        for pair in members.windows(2) {
            reader.order(id, (pair[1], undo), (pair[0], undo), kinds);
        }
    }
}

fn order_between_sets(
    reader: &mut ConstraintReader<'_>,
    element: &Element,
    (set1, members1): (&ResourceSet, &[RscIdx]),
    (set2, members2): (&ResourceSet, &[RscIdx]),
    order_kind: OrderKind,
    direction: OrderDirection,
) {
    let (Some(first), Some(then)) = (
        reader.set_task(set1, direction),
        reader.set_task(set2, direction),
    ) else {
        return;
    };
    let kinds = edge_kinds(order_kind, direction, first);
    let all_required =
        set1.require_all.unwrap_or(true) || matches!(first, Task::STOP | Task::DEMOTE);
    if !all_required {
        let gate = reader.add_gate(format!("one-or-more:{}", set1.id), 1);
        for &rsc in members1 {
            let from = OrderEnd::Task(rsc, first);
            let kinds = EdgeKinds::MIN_RUN | EdgeKinds::FIRST_SHOWS_THEN;
            reader.order_ends(Some(&set1.id), from, OrderEnd::Gate(gate), kinds);
        }
        for &rsc in members2 {
            let to = OrderEnd::Task(rsc, then);
            let kinds = kinds | EdgeKinds::FIRST_GATES;
            reader.order_ends(Some(&set2.id), OrderEnd::Gate(gate), to, kinds);
        }
        return;
    }
    // If a set explicitly has `sequential=true`, only its first or last member is ordered against
    // the other set; otherwise all members are. The inverse ordering swaps first and last.
    let end = |set: &ResourceSet, members: &[RscIdx], last: bool| -> Vec<RscIdx> {
        if set.sequential == Some(true) {
            let end = if last {
                members.last()
            } else {
                members.first()
            };
            end.copied().into_iter().collect()
        } else {
            members.to_vec()
        }
    };
    let backwards = direction == OrderDirection::Inverse;
    let id: Str = element.get("id").unwrap_or_default().into();
    for &a in &end(set1, members1, !backwards) {
        for &b in &end(set2, members2, backwards) {
            reader.order(Some(&id), (a, first), (b, then), kinds);
        }
    }
}

impl ConstraintReader<'_> {
    /// Returns the task with this name; defaults to start.
    fn task(&mut self, name: Option<&str>) -> Task {
        name.map_or(Task::START, |name| {
            self.out.tasks.named(ActionKind::Resource, name)
        })
    }

    /// Returns the task of a set's members. This is the configured task, except that the inverse
    /// ordering uses the opposite task (such as stop for start).
    fn set_task(&mut self, set: &ResourceSet, direction: OrderDirection) -> Option<Task> {
        let task = self.task(set.action.as_deref());
        match direction {
            OrderDirection::Inverse => task.inverse(),
            OrderDirection::Normal | OrderDirection::Asymmetric => Some(task),
        }
    }

    fn add_gate(&mut self, name: String, min_before: u32) -> GateIdx {
        self.out.gates.push(Gate { name, min_before })
    }

    fn order_ends(&mut self, id: Option<&Str>, first: OrderEnd, then: OrderEnd, kinds: EdgeKinds) {
        let id = id.map(Str::clone);
        self.out.orderings.push(OrderItem::Pair(Ordering {
            id,
            first,
            then,
            kinds,
        }));
    }

    /// Adds an ordering between resource actions, and its live migration equivalents.
    /// // rules/actions §8.7
    pub(super) fn order(
        &mut self,
        id: Option<&Str>,
        (first, first_task): (RscIdx, Task),
        (then, then_task): (RscIdx, Task),
        kinds: EdgeKinds,
    ) {
        let equivalents = migration_equivalents(self.facts, (first, first_task), (then, then_task));
        let ends = (
            OrderEnd::Task(first, first_task),
            OrderEnd::Task(then, then_task),
        );
        self.order_ends(id, ends.0, ends.1, kinds);
        for (first_task, then_task, kinds) in equivalents {
            let first = OrderEnd::Task(first, first_task);
            let then = OrderEnd::Task(then, then_task);
            self.order_ends(id, first, then, kinds);
        }
    }
}

/// Returns the equivalent orderings that apply if either resource is live-migrated.
/// // rules/actions §8.7
fn migration_equivalents(
    facts: &Facts,
    (first, first_task): (RscIdx, Task),
    (then, then_task): (RscIdx, Task),
) -> Vec<(Task, Task, EdgeKinds)> {
    let moves = |rsc: RscIdx| facts.rscs[rsc].flags.migratable;
    if !moves(then)
        || first == then
        || facts.is_ancestor(first, then)
        || facts.is_ancestor(then, first)
    {
        return Vec::new();
    }
    let plain = EdgeKinds::ORD;
    let unless_moved = if moves(first) {
        EdgeKinds::ORD | EdgeKinds::IF_UNMIGRATABLE
    } else {
        plain
    };
    let partially_migrated = facts.rscs[then].partial_target.is_some();
    let mut out = Vec::new();
    match (first_task, then_task) {
        (Task::START, Task::START) => {
            if moves(first) {
                out.push((Task::MIGRATE_FROM, Task::MIGRATE_TO, plain));
            }
            out.push((Task::START, Task::MIGRATE_TO, unless_moved));
        }
        (Task::STOP, Task::STOP) => {
            out.push((Task::STOP, Task::MIGRATE_TO, unless_moved));
            if partially_migrated {
                out.push((Task::STOP, Task::MIGRATE_FROM, unless_moved));
            }
        }
        (Task::PROMOTE, Task::START) => out.push((Task::PROMOTE, Task::MIGRATE_TO, plain)),
        (Task::DEMOTE, Task::STOP) => {
            out.push((Task::DEMOTE, Task::MIGRATE_TO, plain));
            if partially_migrated {
                out.push((Task::DEMOTE, Task::MIGRATE_FROM, plain));
            }
        }
        _ => {}
    }
    out
}
