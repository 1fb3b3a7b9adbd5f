//! A comparison case: one CIB, both schedulers' results and the cluster state derived from it.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::config::constraint;
use crate::policy::facts::{self, Facts, ResourceKind};
use crate::policy::{Input, RscIdx};
use crate::xml::Element;

use super::SchedulerResult;

/// Ids of top-level resources.
pub(super) type TopLevelIds = BTreeSet<String>;

/// Both schedulers' results for a CIB, and the cluster state that the policy engine reads from it.
#[derive(Debug)]
pub struct ComparisonCase<'c> {
    pub(super) cib: &'c Element,
    pub(super) theirs: SchedulerResult,
    pub(super) ours: SchedulerResult,
    pub(super) facts: Facts,
    /// Maps each id to its top-level resource.
    top: BTreeMap<String, String>,
}

impl<'c> ComparisonCase<'c> {
    /// Creates a case.
    #[must_use]
    pub fn new(
        cib: &'c Element,
        input: &Input,
        theirs: SchedulerResult,
        ours: SchedulerResult,
    ) -> Self {
        let resources = cib.descend(&["configuration", "resources"]);
        let mut top = BTreeMap::new();
        for outer in resources.into_iter().flat_map(Element::children) {
            for inner in outer.descendants() {
                if let (Some(id), Some(outer)) = (inner.id(), outer.id()) {
                    top.insert(id.to_owned(), outer.to_owned());
                }
            }
        }
        let facts = facts::read(cib, input);
        ComparisonCase {
            cib,
            theirs,
            ours,
            facts,
            top,
        }
    }

    /// Returns the top-level resource of `rsc`.
    pub(super) fn top_level_of(&self, rsc: &str) -> Option<&str> {
        let base = rsc.split(':').next().unwrap_or(rsc);
        // The implicit parts of bundles are not in the CIB.
        let implied = || {
            let root = self.facts.root_of(self.facts.rsc_by_id(rsc)?);
            self.top.get(self.facts.rscs[root].id.as_str())
        };
        self.top.get(base).or_else(implied).map(String::as_str)
    }

    /// Extends `tops` with all resources linked to them by constraints, transitively.
    pub(super) fn with_linked(&self, tops: &TopLevelIds) -> TopLevelIds {
        let constraints = self.cib.descend(&["configuration", "constraints"]);
        let groups: Vec<TopLevelIds> = constraints
            .into_iter()
            .flat_map(Element::children)
            .filter(|one| one.is("rsc_colocation") || one.is("rsc_order"))
            .map(|one| self.referenced_by(one))
            .collect();
        let mut linked = tops.clone();
        loop {
            let before = linked.len();
            for group in &groups {
                if !group.is_disjoint(&linked) {
                    linked.extend(group.iter().cloned());
                }
            }
            if linked.len() == before {
                return linked;
            }
        }
    }

    /// Returns the top-level resources that a constraint references.
    pub(super) fn referenced_by(&self, constraint: &Element) -> TopLevelIds {
        constraint::referenced_resources(constraint)
            .filter_map(|id| self.top_level_of(id))
            .map(str::to_owned)
            .collect()
    }

    /// Returns the ordering constraint that created a pseudo-action such as `pseudo_event
    /// clone-one-or-more:ord-1 ...`. The id is that of the constraint or of one of its resource
    /// sets.
    pub(super) fn ordering_constraint_of(&self, action: &str) -> Option<&Element> {
        let key = action.split(' ').nth(1)?;
        let (_, id) = key.split_once("one-or-more:")?;
        let mut orders = self.cib.descendants().filter(|e| e.is("rsc_order"));
        orders
            .find(|order| order.id() == Some(id) || order.descendants().any(|e| e.id() == Some(id)))
    }

    /// Whether a node can run resources.
    pub(super) fn is_node_usable(&self, name: &str) -> bool {
        let node = self.facts.node_by_name(name);
        node.map(|node| &self.facts.nodes[node])
            .is_some_and(|node| {
                node.online && !node.unclean && !node.pending && !node.shutdown && !node.standby
            })
    }

    /// Returns the id of a resource's top-level resource.
    pub(super) fn top_level_id(&self, rsc: RscIdx) -> Option<String> {
        let root = self.facts.root_of(rsc);
        let id = self.facts.rscs[root].id.to_string();
        self.top_level_of(&id).map(str::to_owned)
    }

    /// All clones.
    pub(super) fn clones(&self) -> impl Iterator<Item = RscIdx> {
        let is_clone = |rsc: &RscIdx| matches!(self.facts.rscs[*rsc].kind, ResourceKind::Clone(_));
        self.facts.rscs.indexes().filter(is_clone)
    }
}

/// Extracts the resource from a line like `* Move r-1 ( n1 -> n2 )`.
pub(super) fn summary_line_resource(line: &str) -> Option<&str> {
    let mut words = line.split(' ').skip(1);
    (words.next() != Some("Fence"))
        .then(|| words.next())
        .flatten()
}
