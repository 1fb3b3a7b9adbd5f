//! Utilization: the remaining capacity of nodes, and bans for resources that do not fit.
//! rules/placement §16

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::super::causes::{Cause, ScoreLine};
use super::super::facts::{Facts, ResourceKind};
use super::super::nvtable::Str;
use super::super::{ColIdx, NodeIdx, NvTable, RscIdx};
use super::colocation::{ColocationEffect, colocation_effect, this_with, with_this};
use super::{Assigner, Placement};
use crate::terms::Score;

/// Named utilization amounts; a missing one is 0.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Capacity {
    amounts: BTreeMap<Str, i64>,
}

impl Capacity {
    pub(super) fn read(table: &NvTable) -> Capacity {
        let mut it = Capacity::default();
        it.add_amounts(table);
        it
    }

    /// Iterates over the amounts by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, i64)> {
        self.amounts.iter().map(|(name, amount)| (&**name, *amount))
    }

    fn amount(&self, name: &str) -> i64 {
        self.amounts.get(name).copied().unwrap_or(0)
    }

    fn adjust(&mut self, table: &NvTable, sign: i64) {
        for (name, text) in table.iter() {
            let amount = self.amounts.entry(name.into()).or_insert(0);
            *amount = (*amount + sign * parse_amount(text))
                .clamp(i64::from(i32::MIN), i64::from(i32::MAX));
        }
    }

    pub(super) fn consume(&mut self, table: &NvTable) {
        self.adjust(table, -1);
    }

    pub(super) fn add_amounts(&mut self, table: &NvTable) {
        self.adjust(table, 1);
    }

    fn covers(&self, need: &Capacity) -> bool {
        need.amounts
            .iter()
            .all(|(name, amount)| self.amount(name) >= *amount)
    }

    /// Returns a cause that names the first utilization attribute for which this capacity is less
    /// than `need`.
    fn shortfall_cause(&self, need: &Capacity) -> Cause {
        let short = need
            .amounts
            .iter()
            .find(|(name, amount)| self.amount(name) < **amount);
        match short {
            Some((what, need)) => Cause::Capacity {
                what: what.clone(),
                need: *need,
                left: self.amount(what),
            },
            None => Cause::Option("placement-strategy"),
        }
    }

    /// Compares capacities; the one that is larger in more attributes sorts first.
    /// rules/placement §16.2
    #[must_use]
    pub fn compare(&self, other: &Capacity) -> Ordering {
        let mut balance = 0;
        let extra = other
            .amounts
            .keys()
            .filter(|name| !self.amounts.contains_key(*name));
        for name in self.amounts.keys().chain(extra) {
            balance += match self.amount(name).cmp(&other.amount(name)) {
                Ordering::Less => 1,
                Ordering::Equal => 0,
                Ordering::Greater => -1,
            };
        }
        balance.cmp(&0)
    }
}

fn parse_amount(text: &str) -> i64 {
    let text = text.trim_start();
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let end = digits
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(digits.len());
    let value =
        digits[..end]
            .parse::<i64>()
            .unwrap_or(if end == 0 { 0 } else { i64::from(i32::MAX) });
    let value = if text.starts_with('-') { -value } else { value };
    value.clamp(i64::from(i32::MIN), i64::from(i32::MAX))
}

impl Assigner<'_> {
    /// Bans nodes that lack capacity for the resource plus everything colocated with it. If no node
    /// has capacity for all of those resources, bans only the nodes that lack capacity for the
    /// resource itself. In that case, returns the node with the most free capacity. rules/placement
    /// §16.4
    pub(super) fn ban_insufficient_capacity(&mut self, rsc: RscIdx) -> Option<NodeIdx> {
        let mut set = Vec::new();
        collect_colocated(self.facts, &self.placement, rsc, rsc, &mut set);
        if !set.contains(&rsc) {
            set.push(rsc);
        }
        let mut need = Capacity::default();
        for member in &set {
            self.add_required_capacity(*member, &set, &mut need);
        }
        let table = &self.placement.allowed[rsc];
        let in_order = self.facts.node_order.iter().copied();
        let usable: Vec<NodeIdx> = in_order
            .filter(|node| {
                table
                    .score(*node)
                    .is_some_and(|score| self.is_usable(*node, score))
            })
            .collect();
        let fits = |node: &NodeIdx| self.placement.capacity[*node].covers(&need);
        if usable.iter().any(fits) {
            for node in usable
                .into_iter()
                .filter(|node| !fits(node))
                .collect::<Vec<_>>()
            {
                let cause = self.placement.capacity[node].shortfall_cause(&need);
                self.add_score(rsc, node, Score::MINUS_INFINITY, &cause);
            }
            return None;
        }
        let mut freest: Option<NodeIdx> = None;
        for node in &usable {
            if freest.is_none_or(|best| {
                self.placement.capacity[*node].compare(&self.placement.capacity[best])
                    == Ordering::Less
            }) {
                freest = Some(*node);
            }
        }
        let own = Capacity::read(&self.facts.rscs[rsc].utilization);
        for node in usable {
            if !self.placement.capacity[node].covers(&own) {
                let cause = self.placement.capacity[node].shortfall_cause(&own);
                self.add_score(rsc, node, Score::MINUS_INFINITY, &cause);
            }
        }
        freest
    }

    fn add_required_capacity(&self, rsc: RscIdx, set: &[RscIdx], need: &mut Capacity) {
        let now = &self.placement.now;
        if !now.rscs[rsc].unassigned {
            return;
        }
        let children = &now.rscs[rsc].children;
        match &self.facts.rscs[rsc].kind {
            ResourceKind::Primitive => need.add_amounts(&self.facts.rscs[rsc].utilization),
            ResourceKind::Group(group) => {
                let all = group.colocated || self.facts.rscs[rsc].parent.is_some();
                let counted = if all {
                    &children[..]
                } else {
                    &children[..1.min(children.len())]
                };
                for member in counted.iter().filter(|member| !set.contains(member)) {
                    self.add_required_capacity(*member, set, need);
                }
            }
            ResourceKind::Clone(_) => {
                let mut found = false;
                for instance in children {
                    if set.contains(instance) {
                        found = true;
                    } else if now.rscs[*instance]
                        .children
                        .iter()
                        .any(|member| set.contains(member))
                    {
                        found = true;
                        self.add_required_capacity(*instance, set, need);
                    }
                }
                if !found && let Some(first) = children.first() {
                    self.add_required_capacity(*first, set, need);
                }
            }
            ResourceKind::Bundle(bundle) => {
                if let Some(replica) = bundle.replicas.first() {
                    self.add_required_capacity(replica.container, set, need);
                }
            }
        }
    }

    /// Adds the output lines for node capacities. rules/placement §20.4
    pub(super) fn print_capacities(&mut self, stage: &'static str) {
        if !self.facts.context.scores {
            return;
        }
        for node in &self.facts.node_order {
            if self.facts.node_kind(*node) != super::super::facts::NodeKind::Bundle {
                let left = self.placement.capacity[*node]
                    .iter()
                    .map(|(name, amount)| (Str::from(name), amount))
                    .collect();
                self.placement.lines.push(ScoreLine::Capacity {
                    stage,
                    node: *node,
                    left,
                });
            }
        }
    }
}

/// Collects all resources that are transitively colocated with `start` by mandatory colocations.
fn collect_colocated(
    facts: &Facts,
    placement: &Placement,
    start: RscIdx,
    rsc: RscIdx,
    set: &mut Vec<RscIdx>,
) {
    if let ResourceKind::Group(group) = &facts.rscs[rsc].kind
        && (group.colocated || facts.rscs[rsc].parent.is_some())
    {
        if !set.contains(&rsc) {
            set.push(rsc);
            for member in &facts.rscs[rsc].children {
                collect_colocated(facts, placement, start, *member, set);
            }
        }
        return;
    }
    if set.contains(&rsc) {
        return;
    }
    set.push(rsc);
    let mandatory = |col: &ColIdx| placement.colocations[*col].score >= Score::INFINITY;
    for col in this_with(facts, placement, &placement.now, rsc)
        .into_iter()
        .filter(mandatory)
    {
        let primary = placement.colocations[col].primary;
        if primary != start
            && colocation_effect(facts, placement, rsc, primary, col, true)
                == ColocationEffect::Location
        {
            collect_colocated(facts, placement, start, primary, set);
        }
    }
    for col in with_this(facts, placement, &placement.now, rsc)
        .into_iter()
        .filter(mandatory)
    {
        let dependent = placement.colocations[col].dependent;
        let clone = |rsc: RscIdx| matches!(facts.rscs[rsc].kind, ResourceKind::Clone(_));
        if dependent != start
            && (!clone(rsc) || clone(dependent))
            && colocation_effect(facts, placement, dependent, rsc, col, true)
                == ColocationEffect::Location
        {
            collect_colocated(facts, placement, start, dependent, set);
        }
    }
}
