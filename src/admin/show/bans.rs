//! Constraints that keep a resource off a node. (rules/simulation §6.5)

use super::options::DisplayOptions;
use super::page::PageEntry;
use super::xml::yes_no;
use crate::policy::NodeIdx;
use crate::policy::causes::Cause;
use crate::policy::constraints::{self, Location, RoleFilter};
use crate::policy::facts::Facts;
use crate::terms::Score;
use crate::xml::Element;

/// Builds the `Negative Location Constraints` section for the ids that start with `prefix`.
pub fn ban_list(
    facts: &Facts,
    cib: &Element,
    prefix: &str,
    options: &DisplayOptions,
) -> Option<PageEntry> {
    let lines: Vec<PageEntry> = bans(facts, cib, prefix, options)
        .into_iter()
        .map(|(ban, node, _)| {
            let role = if is_promoted(&ban) {
                "in Promoted role "
            } else {
                ""
            };
            let rsc = &facts.rscs[ban.rsc].id;
            let name = super::node_name(facts, node, options);
            PageEntry::Item(format!(
                "{}\tprevents {rsc} from running {role}on {name}",
                ban.id
            ))
        })
        .collect();
    (!lines.is_empty()).then(|| PageEntry::List("Negative Location Constraints".into(), lines))
}

/// Builds the same section as a `bans` element.
pub fn ban_elements(
    facts: &Facts,
    cib: &Element,
    prefix: &str,
    options: &DisplayOptions,
) -> Option<Element> {
    let elements: Vec<Element> = bans(facts, cib, prefix, options)
        .into_iter()
        .map(|(ban, node, score)| {
            let promoted = yes_no(is_promoted(&ban));
            Element::new("ban")
                .with("id", &ban.id)
                .with("resource", facts.rscs[ban.rsc].id.as_str())
                .with("node", facts.nodes[node].name.as_str())
                .with("weight", score.value().to_string())
                .with("promoted-only", promoted)
                .with("master_only", promoted)
        })
        .collect();
    (!elements.is_empty()).then(|| Element::new("bans").with_children(elements))
}

fn is_promoted(ban: &Location) -> bool {
    ban.role == Some(RoleFilter::Promoted)
}

fn bans(
    facts: &Facts,
    cib: &Element,
    prefix: &str,
    options: &DisplayOptions,
) -> Vec<(Location, NodeIdx, Score)> {
    let mut found = constraints::read(facts, cib).locations;
    // A ban that comes from a rule is listed under the rule's id.
    for location in &mut found {
        if let Cause::Location {
            rule: Some(rule), ..
        } = &location.cause
        {
            location.id = rule.clone();
        }
    }
    let selected = found.into_iter().filter(|location| {
        // Node health acts like a location constraint but is not a configured one.
        let is_configured = !matches!(location.cause, Cause::Health { .. });
        is_configured && location.id.starts_with(prefix) && options.shows_rsc(facts, location.rsc)
    });
    // Pacemaker's output lists bans in reverse order.
    selected
        .rev()
        .flat_map(|location| {
            let nodes = location.nodes.clone().into_iter().rev();
            nodes
                .filter(|(_, score)| *score < Score::ZERO)
                .map(move |(node, score)| (location.clone(), node, score))
        })
        .collect()
}
