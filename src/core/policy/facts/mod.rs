//! Facts: the current cluster state, unpacked once from the CIB.
//! Inputs: a `Cib` and the `Input` of the run.
//! Outputs: `Facts`: options, nodes, the resource tree with its state from history, and requested
//! actions.
//! Side effects: none (pure).

pub mod action_request;
mod active;
mod bundle;
mod cache;
mod clone;
mod counts;
pub mod digest;
pub(super) mod document;
pub(super) mod effective_options;
pub mod failcount;
mod failure;
mod fencing;
pub mod history;
mod mapping;
mod meta;
mod migration;
pub mod node;
pub(super) mod nvset;
mod online;
mod op_result;
pub mod operation;
pub mod options;
mod params;
mod passes;
mod remote;
pub mod resource;
pub(crate) mod rules;
mod spec;
pub mod unit_timeouts;
mod unpack;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use indexmap::IndexMap;

pub use action_request::ActionRequest;
pub use bundle::AUTHKEY;
pub use cache::SchedulerCache;
pub use digest::{DigestComparison, Digests};
pub use failcount::{FailCount, FailQuery, TimeoutsOff};
pub use history::{History, HistoryEntry, HistoryOp, ParsedEntry};
pub use node::{Node, NodeKind};
pub use operation::{OnFail, OpConfig, OpMeta, OpRequirement};
pub use options::{ClusterOptions, QuorumPolicy};
pub use resource::{
    Agent, BundleSettings, CloneSettings, GroupSettings, MultipleActive, PendingAction, Replica,
    Requires, ResourceFlags, ResourceKind, Rsc,
};

use self::document::{IndexedConfig, RecheckTime};
use self::nvset::NvBlocks;
use self::spec::ResourceSpec;
use super::causes::{Cause, Contribution, Warning};
use super::index::{ByName, IdxVec, NodeIdx, RscIdx};
use super::input::Input;
use super::nodeset::NodeSet;
use super::nvtable::{NvTable, Str};
use crate::cib::upgrade;
use crate::terms::{DateTime, FEATURE_SET, RscId, Score, text};
use crate::xml::Element;

/// The current cluster state: the result of step 1 of the scheduler (rules/input §35). Immutable
/// once the next step starts.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The effective time (rules/input §2).
    pub now_s: i64,
    /// Whether the input is a saved CIB with private values blanked (rules/input §28.2).
    pub sanitized: bool,
    /// Effective cluster options (rules/input §7).
    pub options: ClusterOptions,
    /// Whether this partition has quorum (rules/input §2).
    pub quorate: bool,
    /// `crm_feature_set` of the CIB.
    pub feature_set: Str,
    /// All nodes (rules/input §8).
    pub nodes: IdxVec<NodeIdx, Node>,
    /// All nodes, sorted by name (rules/placement §1.2).
    pub node_order: Vec<NodeIdx>,
    /// The designated controller (rules/input §8.3).
    pub dc: Option<NodeIdx>,
    /// All resources of the tree (rules/input §9).
    pub rscs: IdxVec<RscIdx, Rsc>,
    /// Nodes where a resource's state is known ("probed", rules/input §23.2).
    pub known: IdxVec<RscIdx, NodeSet>,
    /// The top-level resources, in the order in which they are assigned (rules/placement §1.2).
    pub top: Vec<RscIdx>,
    /// Maps each template to the ids of the resources that use it (rules/input §10).
    pub templates: IndexMap<Str, Vec<Str>>,
    /// Maps each tag to the ids of the objects it references (rules/input §17).
    pub tags: IndexMap<Str, Vec<Str>>,
    /// Tickets known from status (rules/input §17).
    pub tickets: BTreeMap<Str, Ticket>,
    /// Whether a fence device (or a watchdog) exists (rules/input §9.3, §27.1).
    pub fence_device_known: bool,
    /// Whether any resource or default provides or requires unfencing (rules/input §7.3).
    pub unfencing: bool,
    /// Actions requested during unpacking, in creation order (rules/input §35).
    pub wishes: Vec<ActionRequest>,
    /// Failed operations in order of recording, for display (rules/input §22.8).
    pub failed_ops: Vec<FailedOp>,
    /// Operation history per node, in reading order (rules/input §20-§24).
    pub history: History,
    /// Resources whose failure timeout is permanently disabled (rules/input §25.2).
    pub timeouts_off: TimeoutsOff,
    /// Counts for display (rules/input §32).
    pub counts: InstanceCounts,
    /// Failures that triggered recovery: resource, node and cause. Filled only when causes are
    /// recorded.
    pub handled: Vec<(RscIdx, NodeIdx, Cause)>,
    /// Score contributions so far, with their causes. Filled only when causes are recorded.
    pub contributions: Vec<Contribution>,
    /// Problems found in the input.
    pub warnings: Vec<Warning>,
    /// Data for later evaluations: defaults, references and names.
    pub(crate) context: EvaluationContext,
}

/// Data that unpacking retains for later evaluations.
#[derive(Debug)]
pub(crate) struct EvaluationContext {
    pub(crate) now: DateTime,
    pub(crate) document: Arc<IndexedConfig>,
    pub(crate) recheck: RecheckTime,
    pub(crate) causes: bool,
    pub(crate) scores: bool,
    op_defaults: NvBlocks,
    rsc_defaults: NvBlocks,
    templates: BTreeMap<Str, Element>,
    /// Resources by id, and by their name in the history.
    names: ByName<Str, RscIdx>,
    history_names: ByName<Str, RscIdx>,
    /// Parameters that depend on the node, evaluated once (rules/input §11.4).
    params: Mutex<BTreeMap<(RscIdx, Option<NodeIdx>), Arc<NvTable>>>,
    digests: Mutex<BTreeMap<RscIdx, Vec<digest::ComputedDigests>>>,
    pub(crate) status: Option<Element>,
    /// Containers to stop once all history has been read (rules/input §23.2 restart-container).
    container_stops: Vec<RscIdx>,
    /// Resources with a requested stop, which a later entry may make optional.
    requested_stops: BTreeSet<RscIdx>,
    /// Whether a resource's most recently read entry only showed it to be inactive.
    last_read_inactive: IdxVec<RscIdx, bool>,
    /// The history as parsed in the previous run.
    recorded: cache::HistoryCache,
    /// The definitions as parsed in the previous run; `None` without a cache.
    specs: Option<BTreeMap<Str, Arc<ResourceSpec>>>,
}

impl std::clone::Clone for EvaluationContext {
    fn clone(&self) -> Self {
        Self {
            now: self.now,
            document: Arc::clone(&self.document),
            recheck: self.recheck.clone(),
            causes: self.causes,
            scores: self.scores,
            op_defaults: Arc::clone(&self.op_defaults),
            rsc_defaults: Arc::clone(&self.rsc_defaults),
            templates: self.templates.clone(),
            names: self.names.clone(),
            history_names: self.history_names.clone(),
            // These caches depend on the status section, which is yet to be read, so they are not
            // copied.
            params: Mutex::default(),
            digests: Mutex::default(),
            status: self.status.clone(),
            container_stops: self.container_stops.clone(),
            requested_stops: self.requested_stops.clone(),
            last_read_inactive: self.last_read_inactive.clone(),
            recorded: cache::HistoryCache::default(),
            specs: None,
        }
    }
}

impl Default for EvaluationContext {
    fn default() -> Self {
        Self {
            now: DateTime::from_epoch(0),
            document: Arc::default(),
            recheck: RecheckTime::default(),
            causes: false,
            scores: true,
            op_defaults: NvBlocks::from([]),
            rsc_defaults: NvBlocks::from([]),
            templates: BTreeMap::new(),
            names: ByName::default(),
            history_names: ByName::default(),
            params: Mutex::default(),
            digests: Mutex::default(),
            status: None,
            container_stops: Vec::new(),
            requested_stops: BTreeSet::new(),
            last_read_inactive: IdxVec::new(),
            recorded: cache::HistoryCache::default(),
            specs: None,
        }
    }
}

impl Facts {
    /// The status section of the document, if it has one.
    #[must_use]
    pub fn status(&self) -> Option<&Element> {
        self.context.status.as_ref()
    }

    /// Returns the earliest proposed time at which a decision could change (rules/input §2).
    #[must_use]
    pub fn recheck_by(&self) -> Option<i64> {
        self.context.recheck.earliest()
    }

    /// Proposes a recheck time (rules/input §2). Ignored unless it is in the future.
    pub fn propose_recheck(&self, at_s: i64) {
        self.context.recheck.propose(self.now_s, at_s);
    }

    /// Parses a score, with the health colours valued as the options define (rules/input §1.3).
    #[must_use]
    pub fn score(&self, text: &str) -> Option<Score> {
        self.options.health.parse(text)
    }

    /// Returns the resource with exactly this id.
    #[must_use]
    pub fn rsc_by_id(&self, id: &str) -> Option<RscIdx> {
        self.context.names.get(id).copied()
    }

    /// Resolves a resource name in a constraint (rules/placement §7.1). Looks for a resource with
    /// that id first. If the name instead matches the history name of a clone instance, returns the
    /// whole clone.
    #[must_use]
    pub fn rsc_named(&self, id: &str) -> Option<RscIdx> {
        self.rsc_by_id(id).or_else(|| {
            self.context
                .history_names
                .get(id)
                .map(|&rsc| self.top_of(rsc))
        })
    }

    /// Whether the CIB's feature set is newer than this release supports. Nothing else is read from
    /// such a CIB, because its semantics may differ.
    #[must_use]
    pub fn is_newer(&self) -> bool {
        text::compare_versions(&self.feature_set, FEATURE_SET).is_gt()
    }

    fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(Warning {
            text: text.into(),
            invalid: false,
        });
    }

    /// Adds a warning that part of the configuration is invalid and ignored.
    fn warn_ignored(&mut self, text: impl Into<String>) {
        self.warnings.push(Warning {
            text: text.into(),
            invalid: true,
        });
    }
}

/// A ticket (rules/input §17).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Ticket {
    /// Whether the ticket is granted to this cluster.
    pub granted: bool,
    /// Whether it is in standby.
    pub standby: bool,
    /// Time at which it was last granted, or -1.
    pub last_granted: i64,
    /// All attributes except the id.
    pub state: NvTable,
}

/// A failed operation, for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedOp {
    /// The resource.
    pub rsc: RscIdx,
    /// The node on which the operation failed.
    pub node: NodeIdx,
    /// Index of the entry in [`Facts::history`], and of the operation in that entry.
    pub entry: (usize, usize),
    /// `operation_key`, or the id of the entry.
    pub key: Str,
    /// Exit status as recorded.
    pub rc: i32,
    /// Execution status as recorded.
    pub status: i32,
}

/// Counts of resource instances (rules/input §32).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InstanceCounts {
    /// All instances.
    pub instances: u32,
    /// Disabled instances.
    pub disabled: u32,
    /// Disabled instances that are also blocked.
    pub blocked: u32,
}

/// Reads the facts from a CIB. // rules/input §2
#[must_use]
pub fn read(cib: &Element, input: &Input) -> Facts {
    let cib = &upgrade::to_current_syntax(cib);
    let mut facts = read_configuration(cib, input, None);
    read_status(&mut facts, cib);
    facts
}

/// Like `read`, but uses and updates the cache from the previous run.
#[must_use]
pub fn read_cached(cib: &Element, input: &Input, cache: &mut SchedulerCache) -> Facts {
    let cib = &upgrade::to_current_syntax(cib);
    let mut facts = cache.configured_facts(cib, input).unwrap_or_else(|| {
        let mut facts = read_configuration(cib, input, Some(cache));
        cache.store_configured(&mut facts, cib, input);
        facts
    });
    read_status(&mut facts, cib);
    cache.store_history(&facts);
    facts
}

/// Reads the facts that do not depend on the status section.
fn read_configuration(cib: &Element, input: &Input, cache: Option<&mut SchedulerCache>) -> Facts {
    let configuration = cib.child("configuration");
    let section = |name: &str| configuration.and_then(|found| found.child(name));
    let mut facts = Facts {
        now_s: input.now_s,
        sanitized: input.sanitized,
        quorate: input
            .quorum
            .unwrap_or_else(|| text::is_true(cib.get("have-quorum"))),
        feature_set: cib.get("crm_feature_set").unwrap_or_default().into(),
        context: EvaluationContext {
            now: DateTime::from_epoch(input.now_s).at_offset(input.utc_offset_s),
            document: Arc::new(IndexedConfig::new(configuration)),
            causes: input.causes,
            scores: input.scores,
            status: cib.child("status").cloned(),
            ..EvaluationContext::default()
        },
        ..Facts::default()
    };
    // rules/input §2 point 3: do not guess the semantics of a CIB from a newer version.
    if facts.is_newer() {
        let feature_set = facts.feature_set.clone();
        facts.warn(format!(
            "the CIB has feature set {feature_set}, newer than our {FEATURE_SET}: upgrade this node \
             first"
        ));
        return facts;
    }
    options::read(&mut facts, section("crm_config"), cib);
    if let Some(cache) = cache {
        cache.move_into(&mut facts, section("op_defaults"));
    }
    facts.fence_device_known = facts.options.have_watchdog;
    let defaults = |facts: &Facts, name: &str| match section(name) {
        None => NvBlocks::from([]),
        Some(defaults) => nvset::collect_blocks(
            defaults,
            "meta_attributes",
            &facts.context.document,
            facts.options.health,
            None,
        ),
    };
    facts.context.op_defaults = defaults(&facts, "op_defaults");
    facts.context.rsc_defaults = defaults(&facts, "rsc_defaults");
    let dc_uuid = cib.get("dc-uuid");
    if let Some(nodes) = section("nodes") {
        node::read(&mut facts, nodes, dc_uuid);
    }
    if let Some(resources) = section("resources") {
        facts.unfencing = uses_unfencing(resources, section("rsc_defaults"));
        read_resources(&mut facts, resources);
    }
    if let Some(tags) = section("tags") {
        for tag in tags.children_named("tag") {
            let refs = facts
                .tags
                .entry(tag.get("id").unwrap_or_default().into())
                .or_default();
            for id in tag
                .children_named("obj_ref")
                .filter_map(|obj| obj.get("id"))
            {
                if !refs.iter().any(|have| &**have == id) {
                    refs.push(id.into());
                }
            }
        }
    }
    facts
}

fn read_status(facts: &mut Facts, cib: &Element) {
    if facts.is_newer() {
        return;
    }
    if let Some(status) = cib.child("status") {
        passes::read_status(facts, status, cib.get("dc-uuid"));
    }
    counts::sum_node_health(facts);
    counts::count_instances(facts);
}

// Whether any meta-attribute set has `provides` or `requires` with exactly the value `unfencing`.
// rules/input §7.3
fn uses_unfencing(resources: &Element, defaults: Option<&Element>) -> bool {
    let enables_unfencing = |pair: &Element| {
        matches!(pair.get("name"), Some("provides" | "requires"))
            && pair.get("value") == Some("unfencing")
    };
    let in_block =
        |block: &Element| block.is("meta_attributes") && block.children().any(enables_unfencing);
    resources.descendants().any(in_block)
        || defaults.is_some_and(|defaults| defaults.children().any(in_block))
}

/// Reads all resources in document order, then sorts them by priority. // rules/input §2 points 8
/// and 9
fn read_resources(facts: &mut Facts, resources: &Element) {
    for template in resources.children_named("template") {
        if let Some(id) = template.get("id") {
            facts
                .context
                .templates
                .entry(id.into())
                .or_insert_with(|| template.clone());
            facts.templates.entry(id.into()).or_default();
        }
    }
    let implied = remote::create_implied_nodes(facts, resources);
    // Leave room for clone instances; most configured resources have none.
    let members = |top: &Element| 1 + top.children_named("primitive").count();
    let all = resources.children().map(members).sum::<usize>() + implied.len();
    facts.rscs.reserve(all + all / 2);
    let mut taken = BTreeSet::new();
    let configured = resources
        .children()
        .filter(|element| !element.is("template"));
    for element in configured.cloned().chain(implied).collect::<Vec<_>>() {
        let before = facts.rscs.len();
        let created = cached_definition(facts, &element)
            .and_then(|spec| unpack::create_resource(facts, &spec, None, None))
            .and_then(|rsc| check_unique_ids(facts, rsc, &mut taken));
        match created {
            Ok(rsc) => {
                facts.top.push(rsc);
                facts.register(rsc);
            }
            Err(error) => {
                roll_back_resource(facts, before);
                facts.warn_ignored(error);
                // Quirk: cluster shells match on this wording, so it must not change.
                facts.warn_ignored(format!(
                    "Ignoring <{}> resource '{}' because configuration is invalid",
                    element.tag(),
                    element.id().unwrap_or("(no id)")
                ));
            }
        }
    }
    remote::link_launchers_and_connections(facts);
    let rscs = &facts.rscs;
    facts
        .top
        .sort_by_key(|&rsc| std::cmp::Reverse(rscs[rsc].priority));
}

/// Rolls back the partial creation of an invalid resource.
fn roll_back_resource(facts: &mut Facts, before: usize) {
    facts.rscs.truncate(before);
    facts.known.truncate(before);
    facts.context.last_read_inactive.truncate(before);
    // Drop the cached parameters: the next resource reuses the index of the rolled-back one.
    facts.context.params = Mutex::default();
    // If a rolled-back resource was a node's connection, revert to the earlier connection of that
    // name, if any.
    for node in facts.nodes.indexes() {
        let node_facts = &facts.nodes[node];
        if node_facts
            .connection
            .is_some_and(|rsc| rsc.0 as usize >= before)
        {
            let reaches = |rsc: &RscIdx| {
                let fact = &facts.rscs[*rsc];
                fact.flags.connection && fact.id.as_str() == node_facts.name.as_str()
            };
            let first = facts.rscs.indexes().find(reaches);
            facts.nodes[node].connection = first;
        }
    }
}

/// Rejects duplicate resource ids; the first resource keeps the id. Otherwise two resources with
/// the same id would be started, and the history could not distinguish them. (Systole-specific
/// rule, rules/input §9.1)
fn check_unique_ids(
    facts: &Facts,
    rsc: RscIdx,
    taken: &mut BTreeSet<RscId>,
) -> Result<RscIdx, spec::InvalidResource> {
    let all = facts.descend(rsc);
    let mut inside = BTreeSet::new();
    for &at in &all {
        let resource = &facts.rscs[at];
        if taken.contains(&resource.xml_id) || !inside.insert(&resource.id) {
            let (whole, id) = (&facts.rscs[rsc].id, &resource.xml_id);
            return Err(
                match resource
                    .meta
                    .get("container")
                    .filter(|_| resource.flags.connection)
                {
                    Some(host) => format!(
                        "`{host}` defines the guest node `{id}`, but a resource with that id \
                         exists: choose a different remote-node"
                    ),
                    None => format!(
                        "`{whole}` contains the id `{id}`, which another resource already uses: \
                         change one of the two ids"
                    ),
                },
            );
        }
    }
    taken.extend(all.iter().map(|at| facts.rscs[*at].xml_id.clone()));
    Ok(rsc)
}

/// Returns a resource's definition, from the cache if its element is unchanged.
fn cached_definition(
    facts: &mut Facts,
    element: &Element,
) -> Result<Arc<ResourceSpec>, spec::InvalidResource> {
    let specs = facts.context.specs.as_ref();
    let known = specs.and_then(|specs| specs.get(element.get("id")?));
    match known.filter(|known| known.element.ptr_eq(element)) {
        Some(known) => Ok(Arc::clone(known)),
        None => spec::read(facts, element),
    }
}

#[cfg(test)]
mod tests;
