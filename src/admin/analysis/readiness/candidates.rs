//! The resources that may fail over to a node: those that it would run as the last node.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    analysis::forecast::without_fencing,
    policy::{Input, NodeIdx, RscIdx, facts::Facts, schedule},
    terms::{AgentName, FEATURE_SET, Verb},
    xml::Element,
};

/// What a resource may need from resources that start before it and are not active on the node.
/// A check that depends on it would fail on a sound node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dependency {
    /// Nothing.
    #[default]
    None,
    /// An IP address.
    Address,
    /// Files, devices or services.
    Storage,
    /// Anything, including a network interface.
    Interface,
}

/// A primitive that may run on the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The configured id.
    pub id: String,
    /// The agent.
    pub agent: AgentName,
    /// The parameters on this node.
    pub params: Vec<(String, String)>,
    /// The meta attributes that agents validate, as parameters.
    pub meta: Vec<(String, String)>,
    /// The health checks of its monitors for any role.
    pub health_checks: Vec<String>,
    /// The timeout of its stop.
    pub stop_timeout_ms: u64,
    /// Whether it is meant to run on several nodes.
    pub is_clone: bool,
    /// What may be missing until a failover.
    pub dependency: Dependency,
}

impl Candidate {
    /// Returns a parameter, unless it is empty.
    pub fn param(&self, name: &str) -> Option<&str> {
        let found = self
            .params
            .iter()
            .find(|it| it.0 == name && !it.1.is_empty());
        found.map(|it| it.1.as_str())
    }

    /// Whether this is an IP address.
    pub fn is_address(&self) -> bool {
        provided_by(&self.agent.kind) == Dependency::Address
    }

    /// Whether everything that the resource needs should be on the node already.
    pub fn is_testable(&self) -> bool {
        match self.agent.kind.as_str() {
            _ if self.is_address() => self.dependency < Dependency::Interface,
            "Route" | "Routes" | "IPsrcaddr" | "SendArp" => self.dependency == Dependency::None,
            _ => self.dependency <= Dependency::Address,
        }
    }
}

/// Returns the candidates for `node`, on which the primitives in `active` run.
pub fn candidates(
    cib: &Element,
    node: &str,
    active: &BTreeSet<String>,
    input: &Input,
) -> Vec<Candidate> {
    let input = Input {
        quorum: Some(true),
        causes: false,
        scores: false,
        ..input.clone()
    };
    let outcome = schedule(&as_last_node(cib, node), &input);
    let facts = &outcome.facts;
    let Some(here) = facts.node_by_name(node) else {
        return Vec::new();
    };
    let dependencies = dependencies(cib, facts, active);
    let mut found = BTreeMap::new();
    for (rsc, _) in outcome.placed.iter().filter(|(_, on)| *on == Some(here)) {
        let it = &facts.rscs[*rsc];
        if it.is_primitive() && it.flags.managed && !it.flags.fence_device && !it.flags.connection {
            let id = it.xml_id.as_str();
            let dependency = dependencies.get(id).copied().unwrap_or_default();
            found
                .entry(id)
                .or_insert_with(|| candidate(facts, *rsc, here, dependency));
        }
    }
    found.into_values().collect()
}

fn candidate(facts: &Facts, rsc: RscIdx, node: NodeIdx, dependency: Dependency) -> Candidate {
    let (it, top) = (&facts.rscs[rsc], &facts.rscs[facts.top_of(rsc)]);
    let mut meta = vec![
        ("on_node", facts.nodes[node].name.to_string()),
        ("interval", "0".into()),
    ];
    if let Some(clone) = top.clone_facts() {
        let mut numbers = vec![
            ("clone", 0),
            ("clone_max", clone.max),
            ("clone_node_max", clone.node_max),
        ];
        if top.flags.promotable {
            numbers.extend(["master_max", "promoted_max"].map(|it| (it, clone.promoted_max)));
            let names = ["master_node_max", "promoted_node_max"];
            numbers.extend(names.map(|it| (it, clone.promoted_node_max)));
        }
        meta.extend(numbers.into_iter().map(|(name, it)| (name, it.to_string())));
        meta.push(("globally_unique", it.flags.unique.to_string()));
        meta.push(("notify", top.flags.notify.to_string()));
    }
    let meta = meta
        .into_iter()
        .map(|(name, value)| (format!("CRM_meta_{name}"), value));
    let params = facts.params(rsc, Some(node));
    let monitors = it
        .element
        .descendants()
        .filter(|op| op.is("op") && !op.has("role"));
    let checks = monitors
        .flat_map(Element::descendants)
        .filter(|it| it.get("name") == Some(systole_host::health_check::PARAMETER));
    Candidate {
        health_checks: checks
            .filter_map(|it| it.get("value"))
            .map(str::to_owned)
            .collect(),
        id: it.xml_id.to_string(),
        agent: AgentName::new(
            &it.agent.class,
            it.agent.provider.as_deref(),
            &it.agent.kind,
        ),
        params: params
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        meta: meta
            .chain([("crm_feature_set".into(), FEATURE_SET.into())])
            .collect(),
        stop_timeout_ms: facts
            .op_meta(rsc, Some(node), &Verb::Stop.into(), 0)
            .timeout_ms,
        is_clone: top.clone_facts().is_some(),
        dependency,
    }
}

/// Returns the CIB without the other nodes and the history, and without what only makes resources
/// compete for the node or keeps them off it for a while.
fn as_last_node(cib: &Element, node: &str) -> Element {
    let mut cib = without_fencing(cib);
    let is_here = |it: &Element| it.get("uname") == Some(node);
    let status = cib.child_or_new("status");
    status.retain_children(|it| is_here(it) || it.is("tickets"));
    for state in status.children_mut() {
        state.retain_children(|it| !it.is("lrm"));
        for set in state.children_mut().flat_map(Element::children_mut) {
            set.retain_children(|it| {
                !it.get("name")
                    .is_some_and(|it| it.starts_with("fail-count-"))
            });
        }
    }
    let configuration = cib.child_or_new("configuration");
    // A constraint on an unknown node would be ignored, although this kind excludes all others.
    let exclusive = configuration
        .descendants()
        .filter(|it| it.get("resource-discovery") == Some("exclusive"));
    let named: BTreeSet<String> = exclusive
        .filter_map(|it| it.get("node"))
        .map(str::to_owned)
        .collect();
    configuration
        .child_or_new("nodes")
        .retain_children(|it| is_here(it) || it.get("uname").is_some_and(|it| named.contains(it)));
    for set in configuration.child_or_new("crm_config").children_mut() {
        set.retain_children(|it| it.get("name") != Some("placement-strategy"));
    }
    let is_node = |it: &Element| it.is("bundle") || it.get("type") == Some("remote");
    configuration
        .child_or_new("resources")
        .retain_children(|it| !is_node(it));
    let constraints = configuration.child_or_new("constraints");
    constraints.retain_children(|it| match it.tag() {
        "rsc_colocation" => !it.get("score").is_some_and(|it| it.starts_with('-')),
        "rsc_location" => !it.id().is_some_and(|it| it.starts_with("cli-")),
        tag => tag != "rsc_order",
    });
    for colocation in constraints
        .children_mut()
        .filter(|it| it.is("rsc_colocation"))
    {
        colocation.unset("with-rsc-role");
        for set in colocation.children_mut() {
            set.unset("role");
        }
    }
    cib
}

/// Returns what an agent or unit may provide to the resources after it.
fn provided_by(kind: &str) -> Dependency {
    const INTERFACES: [&str; 9] = [
        "iface", "ifup", "vlan", "bridge", "vpn", "wg-", "tun", "ovs", "ppp",
    ];
    match kind {
        "Dummy" | "Stateful" | "Delay" | "MailTo" | "portblock" | "ping" | "check" | "notify" => {
            Dependency::None
        }
        "IPaddr" | "IPaddr2" | "Addresses" => Dependency::Address,
        _ if INTERFACES
            .iter()
            .any(|it| kind.to_ascii_lowercase().contains(it)) =>
        {
            Dependency::Interface
        }
        _ => Dependency::Storage,
    }
}

/// Returns each sequence of resources or tags that start one after the other.
fn start_sequences(configuration: &Element) -> Vec<Vec<&str>> {
    let sequences = configuration.descendants().filter_map(|it| {
        let ids = |tag| {
            it.descendants()
                .filter(move |it| it.is(tag))
                .filter_map(Element::id)
        };
        match (it.tag(), it.get("first"), it.get("then")) {
            ("group", ..) => Some(ids("primitive").collect()),
            ("rsc_order", Some(first), Some(then)) => Some(vec![first, then]),
            ("rsc_order", ..) => Some(ids("resource_ref").collect()),
            _ => None,
        }
    });
    sequences.collect()
}

fn dependencies<'a>(
    cib: &'a Element,
    facts: &'a Facts,
    active: &BTreeSet<String>,
) -> BTreeMap<&'a str, Dependency> {
    let configuration = cib.child("configuration").unwrap_or(cib);
    let all = facts.rscs.enumerate();
    let mut leaves: BTreeMap<&str, Vec<RscIdx>> = all
        .map(|(rsc, it)| (it.xml_id.as_str(), facts.leaves(rsc)))
        .collect();
    for tag in configuration
        .child("tags")
        .into_iter()
        .flat_map(Element::children)
    {
        let members = tag.children().filter_map(|it| leaves.get(it.id()?));
        let members = members.flatten().copied().collect();
        leaves.insert(tag.id().unwrap_or_default(), members);
    }
    let sequences = start_sequences(configuration);
    let mut found: BTreeMap<&str, Dependency> = BTreeMap::new();
    loop {
        let before = found.clone();
        for sequence in &sequences {
            let mut missing = Dependency::None;
            for step in sequence.iter().filter_map(|id| leaves.get(id)) {
                let inherited = missing;
                for rsc in step {
                    let it = &facts.rscs[*rsc];
                    let is_active = active.contains(it.xml_id.as_str());
                    let own = found.entry(it.xml_id.as_str()).or_default();
                    if !is_active {
                        *own = inherited.max(*own);
                    }
                    // An unpromoted instance provides nothing yet.
                    if !is_active || facts.rscs[facts.top_of(*rsc)].flags.promotable {
                        missing = missing.max(*own).max(provided_by(&it.agent.kind));
                    }
                }
            }
        }
        if found == before {
            return found;
        }
    }
}
