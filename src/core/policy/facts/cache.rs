//! Cache between scheduler runs. The CIB is an immutable tree: a change copies only the elements on
//! the path from the root to the change. Anything derived from an element therefore stays valid as
//! long as the element is the same object. No invalidation is needed, and the cache cannot be
//! stale.
//!
//! Three things are cached. A parsed history entry depends only on its element. A resource
//! definition depends on its element and on settings common to all resources (`DefinitionInputs`).
//! The facts that are built before reading the status section depend only on the configuration,
//! provided that no rule in it uses the time.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Facts;
use super::history::ParsedEntry;
use super::spec::{ResourceSpec, ResourceTag};
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::input::Input;
use crate::policy::nvtable::Str;
use crate::terms::{DateTime, HealthScores};
use crate::xml::Element;

/// Cache for scheduler runs on CIBs that share most of their elements. Results are identical with
/// and without it.
#[derive(Debug, Default)]
pub struct SchedulerCache {
    /// History by node id.
    history: BTreeMap<Str, ParsedNodeHistory>,
    definition_inputs: DefinitionInputs,
    specs: BTreeMap<Str, Arc<ResourceSpec>>,
    configured: Option<ConfiguredFacts>,
}

/// The inputs that all resource definitions depend on.
#[derive(Debug, Default, Clone)]
struct DefinitionInputs {
    op_defaults: Option<Element>,
    health: HealthScores,
    feature_set: Str,
    sanitized: bool,
}

impl DefinitionInputs {
    fn matches(&self, other: &Self) -> bool {
        let same_defaults = match (&self.op_defaults, &other.op_defaults) {
            (None, None) => true,
            // Defaults that refer to other elements count as changed, because those elements may
            // have changed.
            (Some(a), Some(b)) => a.ptr_eq(b) && is_self_contained(a),
            _ => false,
        };
        same_defaults
            && self.health == other.health
            && self.feature_set == other.feature_set
            && self.sanitized == other.sanitized
    }
}

/// The facts before the status section is read.
#[derive(Debug)]
struct ConfiguredFacts {
    root: Element,
    input: Input,
    facts: Facts,
}

impl SchedulerCache {
    /// Returns the cached facts that were built before reading the status section, if they are
    /// still valid.
    pub(super) fn configured_facts(&mut self, cib: &Element, input: &Input) -> Option<Facts> {
        let cached = self.configured.as_ref()?;
        let configuration = |root: &Element| root.child("configuration").cloned();
        let same = configuration(&cached.root)?.ptr_eq(&configuration(cib)?)
            && same_root_attributes(&cached.root, cib)
            && cached.input.quorum == input.quorum
            && cached.input.sanitized == input.sanitized
            && cached.input.causes == input.causes
            && cached.input.scores == input.scores
            && cached.input.utc_offset_s == input.utc_offset_s;
        if !same {
            return None;
        }
        let mut facts = cached.facts.clone();
        facts.now_s = input.now_s;
        facts.context.now = DateTime::from_epoch(input.now_s).at_offset(input.utc_offset_s);
        facts.context.status = cib.child("status").cloned();
        facts.context.recorded = HistoryCache {
            nodes: std::mem::take(&mut self.history),
            same_configuration: true,
        };
        Some(facts)
    }

    /// Moves the cached definitions and history into `facts`, before the CIB is read into `facts`.
    pub(super) fn move_into(&mut self, facts: &mut Facts, op_defaults: Option<&Element>) {
        let definition_inputs = DefinitionInputs {
            op_defaults: op_defaults.cloned(),
            health: facts.options.health,
            feature_set: Arc::clone(&facts.feature_set),
            sanitized: facts.sanitized,
        };
        if !self.definition_inputs.matches(&definition_inputs) {
            self.specs.clear();
        }
        self.definition_inputs = definition_inputs;
        facts.context.specs = Some(std::mem::take(&mut self.specs));
        facts.context.recorded = HistoryCache {
            nodes: std::mem::take(&mut self.history),
            same_configuration: false,
        };
    }

    /// Caches the definitions, and the facts that were built before reading the status section.
    pub(super) fn store_configured(&mut self, facts: &mut Facts, cib: &Element, input: &Input) {
        let specs = facts.rscs.iter().filter(|rsc| rsc.parent.is_none());
        let cacheable =
            specs.filter(|rsc| is_self_contained(&rsc.spec.element) && is_fully_parsed(&rsc.spec));
        self.specs = cacheable
            .map(|rsc| (Arc::clone(&rsc.spec.id), Arc::clone(&rsc.spec)))
            .collect();
        facts.context.specs = None;
        self.configured = is_time_independent(cib).then(|| ConfiguredFacts {
            root: without_status(cib),
            input: input.clone(),
            facts: facts.clone(),
        });
    }

    /// Caches the history that was read.
    pub(super) fn store_history(&mut self, facts: &Facts) {
        for (node, parsed) in facts.history.parsed_nodes() {
            let node = Arc::clone(&facts.nodes[node].id);
            self.history.insert(node, parsed.clone());
        }
    }
}

/// Returns the CIB without its status section, so that the cache does not keep the status section
/// in memory.
fn without_status(cib: &Element) -> Element {
    let mut root = cib.without_children();
    root.nodes_mut()
        .extend(cib.child("configuration").cloned().map(Into::into));
    root
}

/// Whether the element (a definition or defaults) has no references outside itself.
fn is_self_contained(element: &Element) -> bool {
    !element
        .descendants()
        .any(|at| at.has("id-ref") || at.has("template"))
}

/// Whether the definition was read without skipping anything. A definition with skipped parts must
/// be read again on every run, so that its warning is repeated.
fn is_fully_parsed(spec: &ResourceSpec) -> bool {
    let members = || spec.element.children_named("primitive").count();
    (spec.tag != ResourceTag::Group || spec.children.len() == members())
        && spec.children.iter().all(|child| is_fully_parsed(child))
}

/// Whether nothing that is read before the status section depends on the time.
fn is_time_independent(cib: &Element) -> bool {
    const READ: [&str; 5] = [
        "crm_config",
        "rsc_defaults",
        "op_defaults",
        "nodes",
        "resources",
    ];
    let has_rule = |section: &Element| section.descendants().any(|element| element.is("rule"));
    let sections: Vec<&Element> = READ
        .iter()
        .filter_map(|name| cib.descend(&["configuration", name]))
        .collect();
    // An `id-ref` may point into any other section, so rules in those sections count too.
    let mut all = sections.iter().flat_map(|section| section.descendants());
    let refers = all.any(|element| element.has("id-ref"));
    let elsewhere = || cib.child("configuration").is_some_and(has_rule);
    !sections.into_iter().any(has_rule) && !(refers && elsewhere())
}

/// Whether two CIBs have the same root attributes, ignoring version and last-writer attributes.
fn same_root_attributes(a: &Element, b: &Element) -> bool {
    const IGNORED: [&str; 7] = [
        "admin_epoch",
        "epoch",
        "num_updates",
        "cib-last-written",
        "update-origin",
        "update-client",
        "update-user",
    ];
    let is_compared = |(name, _): &(&str, &str)| !IGNORED.contains(name);
    let sorted = |root: &Element| {
        let mut attrs: Vec<(String, String)> = root
            .attrs()
            .filter(is_compared)
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        attrs.sort();
        attrs
    };
    sorted(a) == sorted(b)
}

/// The parsed history of one node. A parsed entry depends on its element; its resource mapping
/// depends on the configuration.
#[derive(Debug, Clone)]
pub(super) struct ParsedNodeHistory {
    resources: Element,
    pub(super) entries: Arc<[CachedEntry]>,
}

/// The part of an `lrm_resource` that is the same in all runs on one configuration.
#[derive(Debug, Clone)]
pub(super) struct CachedEntry {
    pub(super) recorded: Arc<ParsedEntry>,
    /// A copy of `recorded.element`. The element is compared for every entry of a large history, so
    /// storing it here avoids many CPU cache misses.
    element: Element,
    /// The entry's resource, if the configuration alone determines it.
    pub(super) plain: Option<RscIdx>,
    /// Whether the entry's only operation is a probe that found the resource inactive and that used
    /// the configured agent.
    pub(super) idle: bool,
}

impl CachedEntry {
    fn new(facts: &Facts, recorded: Arc<ParsedEntry>) -> Self {
        let plain = facts.plain_rsc_in_history(recorded.id());
        let idle = plain.is_some_and(|rsc| {
            recorded.probed_inactive && recorded.has_same_agent(&facts.rscs[rsc])
        });
        Self {
            element: recorded.element.clone(),
            recorded,
            plain,
            idle,
        }
    }
}

/// The history as parsed in the previous run.
#[derive(Debug, Default)]
pub(super) struct HistoryCache {
    /// History by node id.
    nodes: BTreeMap<Str, ParsedNodeHistory>,
    /// Whether the previous run had the same configuration.
    same_configuration: bool,
}

/// Parses a node's `lrm_resources`, reusing cached entries that are unchanged.
pub(super) fn parse_node_history(
    facts: &mut Facts,
    node: NodeIdx,
    resources: &Element,
) -> ParsedNodeHistory {
    let cached = facts.context.recorded.nodes.remove(&facts.nodes[node].id);
    let valid = facts.context.recorded.same_configuration;
    if let Some(cached) = &cached
        && valid
        && cached.resources.ptr_eq(resources)
    {
        return cached.clone();
    }
    let mut before = HistoryCursor {
        entries: cached.map(|cached| cached.entries).unwrap_or_default(),
        at: 0,
    };
    let elements = resources.children_named("lrm_resource");
    let read = |element| match before.find(element) {
        Some(cached) if valid => cached.clone(),
        Some(cached) => CachedEntry::new(facts, Arc::clone(&cached.recorded)),
        None => CachedEntry::new(facts, Arc::new(ParsedEntry::read(element))),
    };
    ParsedNodeHistory {
        resources: resources.clone(),
        entries: elements.map(read).collect(),
    }
}

/// A cursor over a node's cached history, advanced in step with its current history.
struct HistoryCursor {
    entries: Arc<[CachedEntry]>,
    at: usize,
}

impl HistoryCursor {
    /// Maximum lookahead when searching for an entry after some were removed.
    const MAX_LOOKAHEAD: usize = 16;

    /// Returns the cached entry for this element.
    fn find(&mut self, element: &Element) -> Option<&CachedEntry> {
        let ahead = self.entries.iter().skip(self.at).take(Self::MAX_LOOKAHEAD);
        let found = ahead
            .enumerate()
            .find(|(_, cached)| cached.element.ptr_eq(element));
        if let Some((skipped, cached)) = found {
            self.at += skipped + 1;
            return Some(cached);
        }
        // If the entry was modified in place (same id and position), skip its stale cached version.
        let replaced = self.entries.get(self.at);
        if replaced.is_some_and(|cached| Some(cached.recorded.id()) == element.get("id")) {
            self.at += 1;
        }
        None
    }
}
