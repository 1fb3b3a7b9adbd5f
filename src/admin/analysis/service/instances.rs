//! The instances of a clone that are missing or of no use, although their node is up.

use crate::cib::Cib;
use crate::policy::facts::Facts;
use crate::policy::{NodeIdx, RscIdx};
use crate::terms::{Role, Score};
use crate::xml::Element;

/// Why an instance is of no use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impairment {
    /// A failure keeps it from running.
    Stopped,
    /// Its agent has set a negative promotion score, as for a replica that does not replicate.
    Unpromotable,
}

/// Returns the nodes on which a clone's instance is impaired.
pub(super) fn impaired_instances(
    cib: &Cib,
    facts: &Facts,
    id: &str,
    instances: &[RscIdx],
) -> Vec<(String, Impairment)> {
    let Some(top) = instances.first().map(|it| facts.top_of(*it)) else {
        return Vec::new();
    };
    if facts.rscs[top].clone_facts().is_none() {
        return Vec::new();
    }
    let all = || instances.iter().map(|it| &facts.rscs[*it]);
    let mut idle = all().filter(|it| it.active.is_empty()).count();
    let mut impairment = |node: NodeIdx| match all().find(|it| it.active.contains(&node)) {
        Some(it) => {
            let score = |name: &str| {
                facts.score(
                    facts.nodes[node]
                        .attributes
                        .get(&format!("master-{name}"))?,
                )
            };
            let is_negative = score(it.id.as_str())
                .or_else(|| score(id))
                .is_some_and(|it| it < Score::ZERO);
            (facts.rscs[top].flags.promotable && it.role != Role::Promoted && is_negative)
                .then_some(Impairment::Unpromotable)
        }
        None if idle > 0 && has_failed(cib, facts, (top, id), node) => {
            idle -= 1;
            Some(Impairment::Stopped)
        }
        None => None,
    };
    let nodes = facts
        .node_order
        .iter()
        .filter(|it| facts.nodes[**it].available());
    nodes
        .filter_map(|it| Some((facts.nodes[*it].name.to_string(), impairment(*it)?)))
        .collect()
}

fn has_failed(cib: &Cib, facts: &Facts, (top, id): (RscIdx, &str), node: NodeIdx) -> bool {
    let mut failed = facts.failed_ops.iter();
    failed.any(|it| {
        let is_probe = || facts.history.at(it.entry.0).recorded.ops[it.entry.1].is_probe();
        it.node == node
            && facts.rscs[it.rsc].xml_id == id
            && (!is_probe() || runs_everywhere(cib, facts, top))
    })
}

/// Probes also run, and may fail, on nodes that constraints exclude.
fn runs_everywhere(cib: &Cib, facts: &Facts, top: RscIdx) -> bool {
    let id = Some(facts.rscs[top].xml_id.as_str());
    let may_exclude = |it: &Element| {
        let is_preference =
            it.get("score").is_some_and(|it| !it.starts_with('-')) && it.is("rsc_location");
        !it.is("rsc_order")
            && !is_preference
            && !it.has("role")
            && (it.get("rsc") == id || !it.has("rsc"))
    };
    let mut constraints = cib
        .section("constraints")
        .into_iter()
        .flat_map(Element::children);
    facts.options.symmetric_cluster && !constraints.any(may_exclude)
}
