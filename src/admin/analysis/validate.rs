//! Validation before a write: unknown agents, missing or unknown agent parameters, unknown nodes
//! and invalid option values.

mod ineffective;
pub mod settings;
mod spelling;
mod unique;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use super::doctor::packages::Package;
use crate::{
    agents,
    cib::{self, Cib, config, upgrade},
    executor::{self, Metadata, Parameter, agent::AgentEnvironment},
    language::closest_match,
    ops::{
        agents::{AgentDescription, agent_search_paths},
        corosync,
        facts::facts_of,
        glue_plugins,
    },
    policy::{causes::Warning, constraints},
    terms::{AgentName, CrmExit, Score, span},
    xml::Element,
};

pub(crate) use spelling::find_misspellings;

/// Validates the elements that differ between two CIBs.
pub fn validate_changes(old: &Element, new: &Element) -> Vec<ValidationFinding> {
    validate_load(old, new, false)
}

/// Like [`validate_changes`]. The invalid settings of an import or rollback are only warnings, because
/// services have run with them. The daemon decides whether it accepts them.
pub fn validate_load(old: &Element, new: &Element, is_import: bool) -> Vec<ValidationFinding> {
    // Index by id, because thousands of elements are looked up.
    let mut old_by_id: BTreeMap<&str, &Element> = BTreeMap::new();
    for element in old.descendants() {
        if let Some(id) = element.id() {
            old_by_id.entry(id).or_insert(element);
        }
    }
    let changed = |element: &Element| -> bool {
        let id = element.id();
        id.is_none_or(|id| old_by_id.get(id).copied() != Some(element))
    };
    let mut findings = schema_violations(new, Some(old), true);
    findings.extend(duplicate_node_ids(new, Some(old)));
    if let Some((old, new)) = old.child("configuration").zip(new.child("configuration")) {
        let invalid = settings::new_invalid_settings(old, new).into_iter();
        let invalid = invalid.filter(|it| !(is_import && it.is_in_schema));
        findings.extend(invalid.map(|it| match is_import {
            true => ValidationFinding::warning(it.to_string()),
            false => ValidationFinding::error(it.problem, it.remedy),
        }));
    }
    findings.extend(unparsable_values(new, Some(old), true));
    findings.extend(collect_findings(
        new,
        &changed,
        &mut AgentMetadataCache::default(),
    ));
    let describe = |agent: &AgentName| AgentDescription::query(agent).ok();
    let duplicates = unique::find_duplicates(new, &changed, &describe).into_iter();
    findings.extend(duplicates.map(ValidationFinding::warning));
    let section = |root| Element::descend(root, &["configuration", "constraints"]);
    if section(old) != section(new) {
        let mut added = constraint_warnings(new);
        if !added.is_empty() {
            let existing = constraint_warnings(old);
            added.retain(|it| !existing.contains(it));
        }
        findings.extend(added.into_iter().map(ValidationFinding::warning));
    }
    findings
}

/// Returns what the policy engine would ignore in the constraints.
fn constraint_warnings(root: &Element) -> Vec<String> {
    let facts = facts_of(&Cib::new(root.clone()));
    let warnings = constraints::read(&facts, &upgrade::to_current_syntax(root)).warnings;
    warnings.into_iter().map(|it| it.text).collect()
}

/// Validates the whole CIB and includes the policy engine's warnings. If `lines` is set, findings
/// carry line numbers, which help only if the user has seen the XML text.
pub fn validate_all(root: &Element, lines: bool) -> Vec<ValidationFinding> {
    let mut findings = schema_violations(root, None, lines);
    findings.extend(duplicate_node_ids(root, None));
    let invalid = root.child("configuration").map(settings::invalid_settings);
    let invalid = invalid.into_iter().flatten().filter(|it| !it.is_in_schema);
    findings.extend(invalid.map(|it| ValidationFinding::error(it.problem, it.remedy)));
    findings.extend(unparsable_values(root, None, lines));
    findings.extend(collect_findings(
        root,
        &|_| true,
        &mut AgentMetadataCache::default(),
    ));
    let facts = facts_of(&Cib::new(root.clone()));
    findings.extend(
        facts
            .warnings
            .iter()
            .map(|warning| ValidationFinding::warning(warning.text.clone())),
    );
    findings.extend((constraint_warnings(root).into_iter()).map(ValidationFinding::warning));
    findings
}

/// Returns the schema violations and policy engine warnings for a CIB, in the order found. Does not
/// query local agents. The flag in each entry is true for an error.
pub fn validate_without_agents(root: &Element, lines: bool) -> Vec<(bool, String)> {
    validate_offline(root, lines, true)
}

/// Like [`validate_without_agents`], but reports unclean nodes only if `has_status` is set. A
/// document that came without a status section says nothing about the state of its nodes.
#[doc(hidden)]
pub fn validate_offline(root: &Element, lines: bool, has_status: bool) -> Vec<(bool, String)> {
    let mut found: Vec<(bool, String)> = Vec::new();
    let schema = schema_violations(root, None, lines).into_iter();
    let errors = schema.chain(duplicate_node_ids(root, None));
    found.extend(errors.map(|finding| (true, finding.text)));
    let facts = facts_of(&Cib::new(root.clone()));
    let of = |warning: &Warning| (warning.invalid, warning.text.clone());
    found.extend(facts.warnings.iter().map(of));
    if facts.options.fencing_enabled && !facts.fence_device_known {
        let text = "Resource start-up disabled since no fencing resources have been defined. \
                    Either configure some or disable fencing with the fencing-enabled option. \
                    NOTE: Clusters with shared data need fencing to ensure data integrity.";
        found.push((true, text.to_owned()));
    }
    found.extend(constraints::read(&facts, root).warnings.iter().map(of));
    let unclean = facts.node_order.iter().copied();
    let unclean = unclean.filter(|node| has_status && facts.nodes[*node].unclean);
    found.extend(
        unclean
            .filter(|node| !facts.can_fence(Some(*node)))
            .map(|node| {
                let name = &facts.nodes[node].name;
                (
                    false,
                    format!("Node {name} is unclean but cannot be fenced"),
                )
            }),
    );
    found
}

/// A validation error or warning.
pub struct ValidationFinding {
    /// Exit code with which the change is rejected; `None` for a warning.
    pub wrong: Option<CrmExit>,
    /// Description of the problem.
    pub text: String,
    /// Hint on how to fix it.
    pub cure: Option<String>,
}

impl ValidationFinding {
    fn warning(text: String) -> Self {
        ValidationFinding {
            wrong: None,
            text,
            cure: None,
        }
    }

    fn error(text: String, hint: String) -> Self {
        ValidationFinding {
            wrong: Some(CrmExit::CONFIG),
            text,
            cure: Some(hint),
        }
    }
}

/// Returns schema violations, except those already present in `old`.
fn schema_violations(root: &Element, old: Option<&Element>, lines: bool) -> Vec<ValidationFinding> {
    let found = new_violations(cib::schema::check, root, old, lines);
    let to_error = |violation: cib::Violation| ValidationFinding {
        wrong: Some(CrmExit::CONFIG),
        text: violation.to_string(),
        cure: None,
    };
    found.into_iter().map(to_error).collect()
}

/// Returns an error for each duplicate node id, unless the id was already duplicated in `old`. The
/// schema does not catch duplicate node ids.
fn duplicate_node_ids(root: &Element, old: Option<&Element>) -> Vec<ValidationFinding> {
    fn duplicates(root: &Element) -> BTreeSet<&str> {
        let nodes = root.descend(&["configuration", "nodes"]).into_iter();
        let ids = nodes.flat_map(Element::children).filter_map(Element::id);
        let mut seen = BTreeSet::new();
        ids.filter(|id| !seen.insert(*id)).collect()
    }
    let existing = old.map(duplicates).unwrap_or_default();
    let error = |id: &&str| {
        ValidationFinding::error(
            format!("several nodes have the id {id:?}"),
            "give each node its own id, or delete the node that is not a member".to_owned(),
        )
    };
    duplicates(root).difference(&existing).map(error).collect()
}

/// Returns warnings for values that cannot be parsed as their type. The schema accepts these values
/// because it treats them as text.
pub fn unparsable_values(
    root: &Element,
    old: Option<&Element>,
    lines: bool,
) -> Vec<ValidationFinding> {
    let found = new_violations(cib::schema::unparsable_values, root, old, lines);
    let to_warning = |violation: cib::Violation| {
        ValidationFinding::warning(format!("{violation}; the value is ignored"))
    };
    found.into_iter().map(to_warning).collect()
}

/// Returns the violations that `check` finds in `root` but not in `old`.
fn new_violations(
    check: fn(&Cib) -> Vec<cib::Violation>,
    root: &Element,
    old: Option<&Element>,
    lines: bool,
) -> Vec<cib::Violation> {
    let without_line = |violation: &cib::Violation| cib::Violation {
        line: 0,
        ..violation.clone()
    };
    let existing = old.map(|old| check(&Cib::new(old.clone())));
    let existing: Vec<_> = existing.iter().flatten().map(without_line).collect();
    let mut found = check(&Cib::new(root.clone()));
    found.retain(|violation| !existing.contains(&without_line(violation)));
    if !lines {
        found = found.iter().map(without_line).collect();
    }
    found
}

/// Reports cluster options that are unknown or have no effect.
fn check_options(
    is_live: bool,
    configuration: &Element,
    changed: &dyn Fn(&Element) -> bool,
    found: &mut Vec<ValidationFinding>,
) {
    let pairs = configuration
        .child("crm_config")
        .into_iter()
        .flat_map(|section| section.children_named("cluster_property_set"))
        .flat_map(|set| set.children_named("nvpair").map(move |pair| (set, pair)))
        .filter(|(_, pair)| changed(pair));
    for (set, pair) in pairs {
        let (Some(name), Some(value)) = (pair.get("name"), pair.get("value")) else {
            continue;
        };
        if let Some(successor) = upgrade::option_replacement(name, value) {
            found.push(ValidationFinding::warning(format!(
                "the cluster option {name} is obsolete and has no effect; use instead: crm \
                 configure {successor}"
            )));
            continue;
        }
        match config::options::find(name) {
            Some(option) => {
                if is_live
                    && name == "no-quorum-policy"
                    && matches!(pair.get("value"), Some("suicide" | "fence"))
                {
                    found.push(ValidationFinding::warning(format!(
                        "with this {name}, a node without quorum stops its resources, and resets \
                         itself only by a watchdog"
                    )));
                }
                if let Some(note) = option.no_effect_reason() {
                    found.push(ValidationFinding::warning(format!(
                        "the cluster option {name} has no effect here: {note}"
                    )));
                }
            }
            None => {
                let names = config::options::OPTIONS.iter().map(|option| option.name);
                let meant = closest_match(name, names);
                // Some unknown names are legitimate: agents store state in their own property sets,
                // and Pacemaker writes `last-lrm-refresh` to trigger a new scheduler run.
                let own = set.id().is_some_and(|id| id != "cib-bootstrap-options");
                if name == "last-lrm-refresh" || (own && meant.is_none()) {
                    continue;
                }
                let hint = meant
                    .map(|name| format!(" (did you mean {name:?}?)"))
                    .unwrap_or_default();
                found.push(ValidationFinding::warning(format!(
                    "there is no cluster option {name:?}{hint}"
                )));
            }
        }
    }
}

fn collect_findings(
    root: &Element,
    changed: &dyn Fn(&Element) -> bool,
    agents: &mut AgentMetadataCache,
) -> Vec<ValidationFinding> {
    let mut found = Vec::new();
    let Some(configuration) = root.child("configuration") else {
        return found;
    };
    let is_live = root.child("status").is_some_and(Element::has_children);
    check_options(is_live, configuration, changed, &mut found);
    let ineffective = ineffective::find(configuration, changed).into_iter();
    found.extend(ineffective.map(ValidationFinding::warning));
    let resources = configuration.child("resources");
    // Build the lookup tables once, because a large file has many primitives.
    let templates = resources.into_iter().flat_map(Element::children);
    let templates: BTreeMap<&str, &Element> = templates
        .filter(|child| child.is("template"))
        .filter_map(|child| Some((child.id()?, child)))
        .collect();
    let bundles = resources
        .into_iter()
        .flat_map(|all| all.children_named("bundle"));
    let contained: BTreeSet<&str> = bundles
        .flat_map(|bundle| bundle.children_named("primitive"))
        .filter_map(Element::id)
        .collect();
    let remotes = remote_node_names(resources);
    for element in resources.into_iter().flat_map(Element::descendants) {
        if element.is("primitive") && changed(element) {
            check_primitive(element, &contained, &templates, agents, &mut found);
        }
    }
    let nodes: Vec<&str> = configuration
        .child("nodes")
        .into_iter()
        .flat_map(|nodes| nodes.children().filter_map(|node| node.get("uname")))
        .collect();
    for constraint in configuration
        .child("constraints")
        .into_iter()
        .flat_map(Element::children)
    {
        if !changed(constraint) {
            continue;
        }
        let id = constraint.id().unwrap_or_default();
        // A file without nodes is meant for a cluster that has them.
        if let Some(node) = constraint.get("node")
            && !nodes.is_empty()
            && !nodes.iter().any(|known| known.eq_ignore_ascii_case(node))
            && !remotes.contains(node)
        {
            let hint = closest_match(node, nodes.iter().copied())
                .map(|name| format!(" (did you mean {name:?}?)"));
            found.push(ValidationFinding::warning(format!(
                "{id}: there is no node {node:?}{}",
                hint.unwrap_or_default()
            )));
        }
        if constraint.get("rsc").is_some() && constraint.get("rsc") == constraint.get("with-rsc") {
            found.push(ValidationFinding::error(
                format!(
                    "{id}: {:?} is colocated with itself",
                    constraint.get("rsc").unwrap_or_default()
                ),
                "name another resource in with-rsc".to_owned(),
            ));
        }
        if let Some(score) = constraint.get("score")
            && Score::parse(score).is_none()
        {
            found.push(ValidationFinding::error(
                format!("{id}: {score:?} is not a valid score"),
                "a score is a whole number or [-]INFINITY".to_owned(),
            ));
        }
    }
    let names = find_misspellings(configuration, changed).into_iter();
    found.extend(names.map(|it| ValidationFinding::warning(format!("{}: {}", it.object, it.text))));
    check_references(root, configuration, changed, &mut found);
    found
}

/// Warns about references to nodes, fence devices and alert agents that do not exist. These
/// references are not errors, because the missing object may be added later.
fn check_references(
    root: &Element,
    configuration: &Element,
    changed: &dyn Fn(&Element) -> bool,
    found: &mut Vec<ValidationFinding>,
) {
    let section = |name: &str| {
        let all = configuration.child(name).into_iter();
        all.flat_map(Element::children)
            .filter(move |element| changed(element))
    };
    let resources = configuration.child("resources");
    let remotes = remote_node_names(resources);
    // Skip this check if the status section is empty, as in a configuration file.
    let members = root
        .child("status")
        .filter(|it| it.children().next().is_some());
    for node in section("nodes").filter(|_| members.is_some()) {
        let name = node.get("uname").unwrap_or_default();
        let joined = members.is_some_and(|it| {
            let mut states = it.children_named("node_state");
            states.any(|state| state.get("uname") == Some(name))
        });
        if !joined && !node.has("type") && !remotes.contains(name) {
            found.push(ValidationFinding::warning(format!(
                "no node {name:?} has joined yet: the node is shown as offline until it joins"
            )));
        }
    }
    for level in section("fencing-topology") {
        let devices = level.get("devices").unwrap_or_default().split(',');
        for device in devices.filter(|device| !device.is_empty()) {
            let known = resources.is_some_and(|all| all.find_id(device).is_some());
            if !known {
                found.push(ValidationFinding::warning(format!(
                    "fencing_topology: there is no fence device {device:?}"
                )));
            }
        }
    }
    // The daemon installs the built-in alert agents at startup.
    let own = agent_search_paths().own_agents.join("alert");
    let is_builtin = |path: &Path| {
        let scripts = agents::ALERT.into_iter().map(|(name, _)| name);
        (scripts.chain(agents::NATIVE_ALERT)).any(|name| own.join(name) == path)
    };
    for alert in section("alerts") {
        let path = alert.get("path").unwrap_or_default();
        if !Path::new(path).exists() && !is_builtin(Path::new(path)) {
            let id = alert.id().unwrap_or_default();
            found.push(ValidationFinding::warning(format!(
                "{id}: alert agent {path} not found on this host"
            )));
        }
    }
}

/// Returns the names of remote nodes, which are defined by resources.
fn remote_node_names(resources: Option<&Element>) -> BTreeSet<&str> {
    let all = resources.into_iter().flat_map(Element::descendants);
    all.filter_map(|element| match element.get("type") {
        Some("remote") => element.id(),
        _ if element.get("name") == Some("remote-node") => element.get("value"),
        _ => None,
    })
    .collect()
}

fn check_primitive(
    element: &Element,
    contained: &BTreeSet<&str>,
    templates: &BTreeMap<&str, &Element>,
    agents: &mut AgentMetadataCache,
    found: &mut Vec<ValidationFinding>,
) {
    let id = element.id().unwrap_or_default();
    let template = element.get("template");
    let template = template.and_then(|name| templates.get(name).copied());
    let source = template.unwrap_or(element);
    let (Some(class), Some(kind)) = (source.get("class"), source.get("type")) else {
        return;
    };
    let agent = AgentName::new(class, source.get("provider"), kind);
    let sets: Vec<&Element> = [Some(element), template]
        .into_iter()
        .flatten()
        .flat_map(|from| from.children_named("instance_attributes"))
        .collect();
    check_operations(element, found);
    check_quotes(id, &sets, found);
    if let Some(why) =
        corosync::why_requires_corosync(element).or_else(|| corosync::why_requires_corosync(source))
    {
        found.push(ValidationFinding::error(
            format!("{id}: {agent} can't run in this cluster: {why}"),
            corosync::ALTERNATIVE_HINT.to_owned(),
        ));
        return;
    }
    let (metadata, complete) = match agents.metadata(&agent) {
        MetadataLookup::Found(metadata, complete) => (metadata, complete),
        MetadataLookup::Unavailable => return,
        // The agent of a bundled primitive is in the container image.
        MetadataLookup::Missing(_) if contained.contains(id) => return,
        MetadataLookup::Missing(reason) => {
            if let Some(replacement) =
                glue_plugins::replacement_for(kind).filter(|_| agent.is_fencing())
            {
                found.push(ValidationFinding::error(
                    format!(
                        "{id}: cluster-glue plugins are not supported, so {agent} cannot fence"
                    ),
                    format!("use instead: {replacement}"),
                ));
                return;
            }
            let package = Package::of_agent(&agent.to_string());
            // A well-known agent from another package, such as pgsqlms, is not a misspelling.
            let similar = agents.similar_name(&agent).filter(|similar| {
                let is_separate =
                    |package| Package::of_agent(similar).is_some_and(|it| it != package);
                similar.ends_with(&format!(":{kind}")) || !package.is_some_and(is_separate)
            });
            let package = package.map(|it| format!(" ({it})")).unwrap_or_default();
            found.push(ValidationFinding::error(
                format!("{id}: there is no agent {agent}: {reason}"),
                match similar {
                    Some(similar) => format!("did you mean {similar}? If the agent is installed on other nodes only, run crm with --force"),
                    None => format!("install it{package}; if it is installed on other nodes only, run crm with --force"),
                },
            ));
            return;
        }
    };
    let configured: Vec<&str> = sets
        .iter()
        .flat_map(|set| set.children_named("nvpair"))
        .filter(|pair| pair.has("value"))
        .filter_map(|pair| pair.get("name"))
        .collect();
    let referred = sets
        .iter()
        .any(|set| set.has("id-ref") || set.children().any(|pair| pair.has("id-ref")));
    for name in executor::agent::metadata::missing(&metadata, &configured) {
        // A fence agent gets its target from the cluster.
        let implied = class == "stonith" && matches!(name, "action" | "plug" | "port");
        if !referred && !implied {
            found.push(ValidationFinding::error(
                format!("{id}: the agent {agent} needs the parameter {name:?}"),
                format!("set it: params {name}=VALUE"),
            ));
        }
    }
    if !complete || metadata.parameters.is_empty() {
        return;
    }
    for name in configured {
        let known = metadata
            .parameters
            .iter()
            .any(|parameter| parameter.name == name);
        let is_generic = name.starts_with("pcmk_")
            || name.starts_with("CRM_meta_")
            || matches!(
                name,
                "OCF_CHECK_LEVEL" | "trace_ra" | "trace_dir" | "provides" | "stonith-timeout"
            );
        if !known && !is_generic {
            let names = metadata
                .parameters
                .iter()
                .map(|parameter| parameter.name.as_str());
            let hint = closest_match(name, names)
                .map(|name| format!(" (did you mean {name:?}?)"))
                .unwrap_or_default();
            found.push(ValidationFinding::warning(format!(
                "{id}: the agent {agent} has no parameter {name:?}{hint}"
            )));
        }
    }
}

/// Warns about typographic quotes pasted from a word processor or web page. The quotes become part
/// of the value, and agents do not expect them there.
fn check_quotes(id: &str, sets: &[&Element], found: &mut Vec<ValidationFinding>) {
    let curly = |c: char| "“”„‟‘’‚«»".contains(c);
    for pair in sets.iter().flat_map(|set| set.children_named("nvpair")) {
        let value = pair.get("value").unwrap_or_default();
        if value.starts_with(curly) && value.ends_with(curly) {
            let name = pair.get("name").unwrap_or_default();
            found.push(ValidationFinding::warning(format!(
                "{id}: typographic quotes are part of the value {name}={value}; use plain quotes: \
                 {name}=\"{}\"",
                value.trim_matches(curly)
            )));
        }
    }
}

/// Attributes of an operation. Any other name is passed to the agent as a parameter.
const OPERATION_ATTRIBUTES: &[&str] = &[
    "interval",
    "timeout",
    "on-fail",
    "role",
    "start-delay",
    "enabled",
    "record-pending",
    "interval-origin",
];

fn check_operations(element: &Element, found: &mut Vec<ValidationFinding>) {
    let id = element.id().unwrap_or_default();
    let mut seen: Vec<(&str, u64, &str)> = Vec::new();
    for op in element
        .children_named("operations")
        .flat_map(Element::children)
    {
        let name = op.get("name").unwrap_or_default();
        let configured = op.children_named("instance_attributes");
        for parameter in configured
            .flat_map(Element::children)
            .filter_map(|pair| pair.get("name"))
        {
            if let Some(attribute) = closest_match(parameter, OPERATION_ATTRIBUTES.iter().copied())
            {
                found.push(ValidationFinding::warning(format!(
                    "{id}: {parameter} in operation {name} is passed to the agent as a parameter \
                     (did you mean {attribute:?}?)"
                )));
            }
        }
        let key = (
            name,
            span::ms_or_zero(op.get("interval")),
            op.get("role").unwrap_or("Started"),
        );
        if key.1 > 0
            && seen
                .iter()
                .any(|earlier| earlier.0 == key.0 && earlier.1 == key.1)
        {
            found.push(ValidationFinding::warning(format!(
                "{id}: two {name} operations have the same interval; only one of them runs"
            )));
        }
        seen.push(key);
    }
}

enum MetadataLookup {
    /// The metadata, and whether its parameter list is complete.
    Found(Metadata, bool),
    Missing(String),
    /// The agent class has no metadata, or it cannot be queried on this host.
    Unavailable,
}

/// Cache of agent metadata.
#[derive(Default)]
struct AgentMetadataCache {
    entries: BTreeMap<String, Option<Metadata>>,
}

impl AgentMetadataCache {
    fn metadata(&mut self, agent: &AgentName) -> MetadataLookup {
        if !matches!(agent.class.as_str(), "ocf" | "stonith" | "lsb") {
            return MetadataLookup::Unavailable;
        }
        let search_paths = agent_search_paths();
        let file = match agent.class.as_str() {
            "stonith" => executor::agent::find::find_fence(&search_paths, &agent.kind),
            _ => executor::agent::find::find(&search_paths, agent),
        };
        if let Err(reason) = file {
            return match builtin_metadata(agent) {
                Some(cached) => cached,
                // A host without an OCF agent directory is not a cluster node, so an agent that is
                // missing here may still exist on the nodes. This does not apply to the `systole`
                // provider: all its agents are built in, so they are the same on every host.
                None if agent.provider.as_deref() != Some("systole")
                    && !search_paths.ocf_root.join("resource.d").exists() =>
                {
                    MetadataLookup::Unavailable
                }
                None => MetadataLookup::Missing(reason.to_string()),
            };
        }
        if agent.class == "lsb" {
            return MetadataLookup::Unavailable;
        }
        let cached = self
            .entries
            .entry(agent.to_string())
            .or_insert_with(|| query_metadata(&search_paths, agent));
        cached
            .clone()
            .map_or(MetadataLookup::Unavailable, |metadata| {
                MetadataLookup::Found(metadata, true)
            })
    }

    fn similar_name(&self, agent: &AgentName) -> Option<String> {
        let search_paths = agent_search_paths();
        let root = search_paths.ocf_root.join("resource.d");
        let provider = agent.provider.as_deref().unwrap_or("heartbeat");
        let names = |dir: PathBuf| -> Vec<String> {
            let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
            entries
                .map(|entry| entry.file_name().to_string_lossy().into_owned())
                .collect()
        };
        if agent.class == "stonith" {
            let all: Vec<String> = search_paths
                .fence_agents
                .iter()
                .cloned()
                .flat_map(names)
                .collect();
            return closest_match(&agent.kind, all.iter().map(String::as_str))
                .map(|kind| format!("stonith:{kind}"));
        }
        for other in names(root.clone()) {
            if root.join(&other).join(&agent.kind).exists() {
                return Some(format!("ocf:{other}:{}", agent.kind));
            }
        }
        let mut all = names(root.join(provider));
        if provider == "systole" {
            all.extend(agents::OCF.into_iter().map(|(name, _)| name.to_owned()));
            all.extend(agents::NATIVE.iter().map(|name| (*name).to_owned()));
        }
        closest_match(&agent.kind, all.iter().map(String::as_str))
            .map(|kind| format!("ocf:{provider}:{kind}"))
    }
}

/// Returns what is known about a built-in agent, which is available wherever the daemon runs.
fn builtin_metadata(agent: &AgentName) -> Option<MetadataLookup> {
    let is_builtin_provider = matches!(
        agent.provider.as_deref(),
        Some("systole" | "heartbeat" | "pacemaker")
    );
    let kind = agent.kind.as_str();
    if is_builtin_provider && agents::NATIVE.contains(&kind) {
        let required = |name: &&str| Parameter {
            required: true,
            ..Parameter::named(name)
        };
        let names: &[&str] = match kind {
            "ethmonitor" | "linkmonitor" => &["interface"],
            "vrrp" => &["interface", "vrid"],
            "VirtualServer" => &["address", "config"],
            "Addresses" => &["addresses"],
            "Director" => &["servers"],
            "check" => &["command"],
            "notify" | "Routes" => &[],
            _ => &["ip"],
        };
        return Some(MetadataLookup::Found(
            Metadata {
                parameters: names.iter().map(required).collect(),
                actions: Vec::new(),
            },
            false,
        ));
    }
    let shell = is_builtin_provider && agents::OCF.into_iter().any(|(name, _)| name == kind);
    let fence = agent.is_fencing()
        && (agents::FENCE.iter().any(|(name, _)| *name == kind)
            || agents::NATIVE_FENCE.contains(&kind)
            || kind == "fence_watchdog"
            || kind == "fence_netns");
    let remote = agent.provider.as_deref() == Some("pacemaker") && kind == "remote";
    (shell || fence || remote).then_some(MetadataLookup::Unavailable)
}

fn query_metadata(search_paths: &AgentEnvironment, agent: &AgentName) -> Option<Metadata> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .ok()?;
    let text = runtime
        .block_on(executor::metadata_text(search_paths, agent))
        .ok()?;
    executor::agent::metadata::parse(&text).ok()
}
