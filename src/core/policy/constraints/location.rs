//! Location constraints (rules/placement §6.3, §7.3, §7.4).

use regex::Regex;

use super::ConstraintReader;
use super::set::{self, ConstraintTarget, ResourceSet};
use crate::policy::causes::Cause;
use crate::policy::facts::Facts;
use crate::policy::facts::rules::{self, RuleInput};
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nodetable::Discovery;
use crate::policy::nvtable::Str;
use crate::terms::{Role, Score, text};
use crate::xml::Element;

/// The role to which a location constraint is limited. Started and Unpromoted are parsed as no
/// filter (rules/placement §7.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleFilter {
    /// Applies only to promotion scores.
    Promoted,
    /// Applies only if the target role is Stopped.
    Stopped,
}

/// A location constraint: node scores for one resource.
#[derive(Debug, Clone)]
pub struct Location {
    /// Id of the element, or the name of the health strategy.
    pub id: Str,
    /// The resource.
    pub rsc: RscIdx,
    /// The role that the constraint is limited to.
    pub role: Option<RoleFilter>,
    /// The `resource-discovery` mode. If the node already has a mode, the variant that is declared
    /// later in [`Discovery`] wins.
    pub discovery: Discovery,
    /// Nodes and scores; empty if a rule matches no node.
    pub nodes: Vec<(NodeIdx, Score)>,
    /// The source of the constraint.
    pub cause: Cause,
}

/// Turns node health into location constraints, ahead of the configured ones.
/// // rules/placement §6.2
pub(super) fn add_health_locations(reader: &mut ConstraintReader<'_>) {
    let facts = reader.facts;
    let strategy = facts.options.health_strategy.name();
    for &node in &facts.node_order {
        let health = facts.nodes[node].health;
        if health == Score::ZERO {
            continue;
        }
        for &rsc in &facts.top {
            let allowed = text::is_true(facts.rscs[rsc].meta.get("allow-unhealthy-nodes"));
            if health < Score::ZERO && allowed {
                continue;
            }
            reader.out.locations.push(Location {
                id: strategy.into(),
                rsc,
                role: None,
                discovery: Discovery::Always,
                nodes: vec![(node, health)],
                cause: Cause::Health { strategy },
            });
        }
    }
}

/// Reads one `rsc_location`. // rules/placement §7.3
pub(super) fn read(reader: &mut ConstraintReader<'_>, element: &Element) {
    let facts = reader.facts;
    let mut sets = set::read_all(facts, element);
    let simple = element.get("rsc");
    if sets.is_empty()
        && let Some(ConstraintTarget::Tag(refs)) =
            simple.and_then(|rsc| set::resolve_target(facts, rsc))
    {
        let mut tag = ResourceSet::synthetic(simple.unwrap_or_default(), refs, Some(false));
        tag.role = element.get("role").map(Str::from);
        sets.push(tag);
    }
    if !sets.is_empty() {
        for set in &sets {
            for id in &set.refs {
                let Some(rsc) = facts.rsc_named(id) else {
                    reader.warn_unknown_resource(element, id);
                    return;
                };
                let overrides = LocationOverrides {
                    role: set.role.as_deref(),
                    score: set.score.as_deref(),
                    submatches: None,
                };
                add_location(reader, element, rsc, &overrides);
            }
        }
        return;
    }
    if let Some(id) = simple {
        match facts.rsc_named(id) {
            Some(rsc) => add_location(reader, element, rsc, &LocationOverrides::default()),
            None => reader.warn_unknown_resource(element, id),
        }
    }
    if let Some(pattern) = element.get("rsc-pattern") {
        read_pattern(reader, element, pattern);
    }
}

fn read_pattern(reader: &mut ConstraintReader<'_>, element: &Element, pattern: &str) {
    let facts = reader.facts;
    let (pattern, inverted) = match pattern.strip_prefix('!') {
        Some(rest) => (rest, true),
        None => (pattern, false),
    };
    let Ok(regex) = Regex::new(pattern) else {
        let id = element.get("id").unwrap_or_default();
        reader.warn(format!(
            "location `{id}`: `{pattern}` is not a regular expression"
        ));
        return;
    };
    for &rsc in &facts.top {
        let found = regex.captures(facts.rscs[rsc].id.as_str());
        match (found, inverted) {
            (Some(found), false) => {
                let texts: Vec<String> = found
                    .iter()
                    .map(|part| part.map_or(String::new(), |part| part.as_str().to_owned()))
                    .collect();
                let overrides = LocationOverrides {
                    submatches: Some(&texts),
                    ..LocationOverrides::default()
                };
                add_location(reader, element, rsc, &overrides);
            }
            (None, true) => add_location(reader, element, rsc, &LocationOverrides::default()),
            _ => {}
        }
    }
}

/// Values for a location that come from its resource set or resource pattern rather than from the
/// `rsc_location` element.
#[derive(Default)]
struct LocationOverrides<'a> {
    role: Option<&'a str>,
    score: Option<&'a str>,
    submatches: Option<&'a [String]>,
}

fn add_location(
    reader: &mut ConstraintReader<'_>,
    element: &Element,
    rsc: RscIdx,
    overrides: &LocationOverrides<'_>,
) {
    let facts = reader.facts;
    let role = overrides.role.or_else(|| element.get("role"));
    let score = overrides.score.or_else(|| element.get("score"));
    if let (Some(node), Some(score)) = (element.get("node"), score) {
        // An unknown node is not an error: it may be added later.
        if let Some(node) = facts.node_by_name(node) {
            let nodes = vec![(node, facts.score(score).unwrap_or(Score::ZERO))];
            push_location(reader, element, rsc, role, None, nodes);
        }
        return;
    }
    let rules = element.children_named("rule");
    let rules = Vec::from_iter(rules.filter_map(|rule| facts.context.document.resolve(rule)));
    if rules.is_empty() {
        let id = element.get("id").unwrap_or_default();
        reader.warn(format!(
            "location `{id}` has neither a node with a score nor a rule"
        ));
    }
    for rule in rules {
        let nodes = rule_node_scores(facts, rsc, rule, overrides.submatches);
        let (role, id) = (rule.get("role").or(role), rule.get("id"));
        push_location(reader, element, rsc, role, id, nodes);
    }
}

/// Adds the scores of a constraint, or of its rule with this id.
fn push_location(
    reader: &mut ConstraintReader<'_>,
    element: &Element,
    rsc: RscIdx,
    role: Option<&str>,
    rule: Option<&str>,
    nodes: Vec<(NodeIdx, Score)>,
) {
    let id: Str = element.get("id").unwrap_or_default().into();
    let discovery = match element
        .get("resource-discovery")
        .map(str::to_ascii_lowercase)
        .as_deref()
    {
        Some("never") => Discovery::Never,
        Some("exclusive") => Discovery::Exclusive,
        _ => Discovery::Always,
    };
    let role = match role.map(Role::parse) {
        None | Some(Some(Role::Started | Role::Unpromoted)) => None,
        Some(Some(Role::Promoted)) => Some(RoleFilter::Promoted),
        Some(Some(Role::Stopped)) => Some(RoleFilter::Stopped),
        Some(_) => {
            reader.warn(format!("location `{id}` has an unknown role"));
            return;
        }
    };
    let cause = Cause::Location {
        constraint: Str::clone(&id),
        rule: rule.map(Str::from),
    };
    reader.out.locations.push(Location {
        id,
        rsc,
        role,
        discovery,
        nodes,
        cause,
    });
}

/// Returns the nodes that satisfy a rule, with their scores. // rules/placement §7.4
fn rule_node_scores(
    facts: &Facts,
    rsc: RscIdx,
    rule: &Element,
    submatches: Option<&[String]>,
) -> Vec<(NodeIdx, Score)> {
    let attribute = rule
        .get("score-attribute")
        .map(|name| rules::expand_submatches(name, submatches));
    let fixed = rule
        .get("score")
        .and_then(|score| facts.score(score))
        .unwrap_or(Score::ZERO);
    let resource = &facts.rscs[rsc];
    let target = resource.meta.get("container-attribute-target");
    let mut out = Vec::new();
    for &node in &facts.node_order {
        let params = facts.params(rsc, Some(node));
        let input = RuleInput {
            node: Some(&facts.nodes[node].attributes),
            params: Some(&params),
            meta: Some(&resource.meta),
            submatches,
            ..RuleInput::at(facts.context.now)
        };
        if !rules::evaluate_rule(
            rule,
            &input,
            &facts.context.document,
            &facts.context.recheck,
        ) {
            continue;
        }
        let score = match &attribute {
            None => Some(fixed),
            Some(name) => facts
                .attribute_for(node, name, target, |container| {
                    facts.rscs[container].active.first().copied()
                })
                .and_then(|value| facts.score(value)),
        };
        out.extend(score.map(|score| (node, score)));
    }
    out
}
