//! Former names of methods and associated constants that were renamed after a release exported
//! them. Each forwards to its replacement. New code uses the current names.

use std::collections::BTreeMap;

use crate::cib::acl::{AccessLevel, Acl};
use crate::cib::config::moves::Move;
use crate::cib::config::options::ClusterOption;
use crate::cib::status::record::FailCountOffsets;
use crate::cib::{self, Cib, Origin, Version};
use crate::graph::{self, ActionId, DotGraph, Graph};
use crate::language::secret::SecretMasker;
use crate::language::{Document, Object, ObjectSection, RedirectedConstraint, SyntaxError};
use crate::policy::actions::plan::{ActIdx, ActionFlags, ActionKey, Plan};
use crate::policy::causes::{ActionDescriptor, Causes, Contribution};
use crate::policy::facts::Facts;
use crate::policy::facts::history::{History, HistoryEntry, ParsedEntry};
use crate::policy::facts::resource::Rsc;
use crate::policy::nodeset::NodeSet;
use crate::policy::{self, NodeIdx, RscIdx, Task};
use crate::seeded::Bug;
use crate::simulate::KnownResources;
use crate::terms::{Comparison, Role, Standard};
use crate::xml::Element;

impl Bug {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `QUORUM_LEASE`")]
    pub const PROMISES: [Self; 12] = Self::QUORUM_LEASE;
}

impl Acl {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `for_origin`")]
    pub fn of(cib: &Cib, origin: &Origin) -> Option<Self> {
        Self::for_origin(cib, origin)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `access_levels`")]
    pub fn rights(&self, root: &Element) -> BTreeMap<Vec<usize>, AccessLevel> {
        self.access_levels(root)
    }
}

impl cib::Error {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `details_xml`")]
    pub fn answer(&self) -> Option<&Element> {
        self.details_xml()
    }
}

impl Version {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_element`")]
    pub fn of(element: &Element) -> Self {
        Self::from_element(element)
    }
}

impl Move {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_constraint`")]
    pub fn of(constraint: &Element, now_s: i64) -> Option<Move> {
        Self::from_constraint(constraint, now_s)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_expired`")]
    pub fn is_over(&self, now_s: i64) -> bool {
        self.is_expired(now_s)
    }
}

impl ClusterOption {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `no_effect_reason`")]
    pub fn instead(&self) -> Option<&'static str> {
        self.no_effect_reason()
    }
}

impl FailCountOffsets {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_cib`")]
    pub fn of(cib: &Cib) -> Self {
        Self::from_cib(cib)
    }
}

impl DotGraph {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_graph`")]
    pub fn of(graph: &Graph) -> Self {
        Self::from_graph(graph)
    }
}

impl graph::Action {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `describe`")]
    pub fn told(&self) -> String {
        self.describe()
    }
}

impl Document {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `take_redirected_constraints`")]
    pub fn followed(&mut self) -> Vec<RedirectedConstraint> {
        self.take_redirected_constraints()
    }
}

impl SyntaxError {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_hint`")]
    pub fn cure(self, help: impl Into<String>) -> Self {
        self.with_hint(help)
    }
}

impl SecretMasker {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `add_pattern`")]
    pub fn and(&mut self, glob: &str) -> Result<(), String> {
        self.add_pattern(glob)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_secret`")]
    pub fn are(&self, name: &str) -> bool {
        self.is_secret(name)
    }
}

impl ObjectSection {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_tag`")]
    pub fn of_tag(tag: &str) -> Option<ObjectSection> {
        Self::from_tag(tag)
    }
}

impl Object {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_element`")]
    pub fn of(section: ObjectSection, element: Element) -> Self {
        Self::from_element(section, element)
    }
}

impl Causes {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `score_contributions`")]
    pub fn of_score(&self, rsc: RscIdx, node: NodeIdx) -> impl Iterator<Item = &Contribution> {
        self.score_contributions(rsc, node)
    }
}

impl NodeSet {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `intersect_with`")]
    pub fn keep(&mut self, other: &Self) {
        self.intersect_with(other)
    }
}

impl policy::Outcome {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `describe_action`")]
    #[must_use]
    pub fn whom(&self, action: ActionId) -> Option<ActionDescriptor> {
        self.describe_action(action)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `to_dot_graph`")]
    #[must_use]
    pub fn drawing(&self, all: bool, numbers: bool) -> DotGraph {
        self.to_dot_graph(all, numbers)
    }
}

impl ActionKey {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `non_recurring`")]
    #[must_use]
    pub fn of(task: Task) -> ActionKey {
        Self::non_recurring(task)
    }
}

impl ActionFlags {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_to`")]
    pub fn put(&mut self, bits: ActionFlags, on: bool) {
        self.set_to(bits, on)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `union`")]
    #[must_use]
    pub const fn and(self, other: ActionFlags) -> ActionFlags {
        self.union(other)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `intersection`")]
    #[must_use]
    pub fn only(self, bits: ActionFlags) -> ActionFlags {
        self.intersection(bits)
    }
}

impl Plan {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `actions_of`")]
    #[must_use]
    pub fn of(&self, rsc: RscIdx) -> &[ActIdx] {
        self.actions_of(rsc)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `actions_without_resource`")]
    #[must_use]
    pub fn loose(&self) -> &[ActIdx] {
        self.actions_without_resource()
    }
}

impl Facts {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `uses_legacy_digest`")]
    pub fn hashed_as_of_old(&self, entry: Option<&Element>) -> bool {
        self.uses_legacy_digest(entry)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_ancestor`")]
    #[must_use]
    pub fn is_above(&self, above: RscIdx, below: RscIdx) -> bool {
        self.is_ancestor(above, below)
    }
}

impl History {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `entries_on`")]
    pub fn of(&self, node: NodeIdx) -> impl Iterator<Item = (usize, HistoryEntry<'_>)> {
        self.entries_on(node)
    }
}

impl ParsedEntry {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `has_same_agent`")]
    #[must_use]
    pub fn is_of(&self, rsc: &Rsc) -> bool {
        self.has_same_agent(rsc)
    }
}

impl<'f> KnownResources<'f> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_facts`")]
    pub fn of(facts: &'f Facts) -> Self {
        Self::from_facts(facts)
    }
}

impl Standard {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_class`")]
    #[must_use]
    pub fn of(class: &str) -> Self {
        Self::from_class(class)
    }
}

impl Comparison {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_ordering`")]
    pub fn ranks(&self) -> bool {
        self.is_ordering()
    }
}

impl Role {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `canonical_spelling`")]
    pub fn spelled(text: &str) -> Option<&'static str> {
        Self::canonical_spelling(text)
    }
}
