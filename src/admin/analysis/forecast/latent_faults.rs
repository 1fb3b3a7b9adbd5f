//! Brings the nodes' recorded faults into a drill.

use systole_protocol::degradation::{self, Degradation};
use systole_protocol::readiness::{FaultKind, FencingCoverage, recorded_faults};

use crate::{
    cib::Cib,
    coordinator::ownership,
    policy::{
        Input,
        facts::{Facts, NodeKind, Requires},
    },
    xml::Element,
};

/// Bans that stand for faults, each with the cause.
pub(super) struct FaultBans(Vec<(Element, String)>);

impl FaultBans {
    /// Bans each resource from the nodes on which it could not start.
    pub(super) fn new(facts: &Facts) -> Self {
        let faults = recorded_faults(facts.status()).into_iter();
        let faults = faults
            .filter(|(_, it)| it.kind.prevents_start())
            .enumerate();
        let bans = faults.filter_map(|(number, (node, fault))| {
            let at = facts.node_by_name(&node)?;
            let instances = || {
                facts
                    .rscs
                    .enumerate()
                    .filter(|(_, it)| it.xml_id.as_str() == fault.subject)
            };
            let (rsc, own) = instances().next()?;
            let top = &facts.rscs[facts.top_of(rsc)];
            let banned = if top.clone_facts().is_some() {
                top
            } else {
                own
            };
            let ban = Element::new("rsc_location")
                .with("id", format!("readiness-{number}-fault"))
                .with("rsc", banned.xml_id.as_str())
                .with("node", &node)
                .with("score", "-INFINITY");
            instances()
                .all(|(_, it)| !it.active.contains(&at))
                .then_some((ban, fault.cause))
        });
        Self(bans.collect())
    }

    pub(super) fn add_to(&self, cib: &mut Element) {
        for (ban, _) in &self.0 {
            cib.child_or_new("configuration")
                .child_or_new("constraints")
                .push(ban.clone());
        }
    }

    /// Replaces the bans in an explanation with their causes.
    pub(super) fn translate(&self, why: &mut String) {
        for (ban, cause) in &self.0 {
            *why = why.replace(&format!("location {}", ban.id().unwrap_or_default()), cause);
        }
    }
}

/// Returns the first of the lost nodes that the others could not fence, with the cause.
pub(super) fn fencing_obstacle(
    cib: &Element,
    facts: &Facts,
    lost: &[String],
    input: &Input,
) -> Option<(String, String)> {
    let members = facts
        .nodes
        .enumerate()
        .filter(|(at, it)| it.online && facts.node_kind(*at) == NodeKind::Cluster);
    let (targets, survivors): (Vec<_>, Vec<_>) = members
        .map(|(_, it)| it.name.clone())
        .partition(|name| lost.iter().any(|it| it == name.as_str()));
    let cib = Cib::new(cib.clone());
    let coverage = FencingCoverage::new(&cib, input, survivors.into_iter());
    targets
        .iter()
        .find_map(|it| Some((it.to_string(), coverage.obstacle(it)?)))
}

/// Whether the recovery of a primitive waits until `node` is fenced.
pub(super) fn awaits_fencing(cib: &Element, facts: &Facts, rsc: &str, node: &str) -> bool {
    let cib = Cib::new(cib.clone());
    let mut entries =
        ownership::owners(&cib).filter(|it| it.node() == node && it.base_resource() == rsc);
    let is_gated = entries.any(|it| it.commitment().is_some_and(|it| it.is_gated));
    let mut instances = facts.rscs.iter().filter(|it| it.xml_id.as_str() == rsc);
    !is_gated
        && instances.any(|it| {
            it.requires >= Requires::Fencing
                && it
                    .active
                    .iter()
                    .any(|at| facts.nodes[*at].name.as_str() == node)
        })
}

/// Names a fault that keeps the surviving nodes from forming a majority.
pub(super) fn quorum_obstacle(cib: &Element, facts: &Facts, lost: &[String]) -> Option<String> {
    let mut links = recorded_faults(facts.status()).into_iter();
    let link = links.find(|(node, it)| {
        it.kind == FaultKind::Link && !lost.contains(node) && !lost.contains(&it.subject)
    });
    let link = link.map(|(node, it)| {
        format!(
            "{node} cannot exchange requests with {}: {}",
            it.subject, it.cause
        )
    });
    let cib = Cib::new(cib.clone());
    let degraded = degradation::all(&cib).find_map(|(id, cause): (_, Degradation)| {
        let name = facts
            .nodes
            .iter()
            .find(|it| &*it.id == id && it.online)?
            .name
            .to_string();
        (!lost.contains(&name)).then(|| format!("{name} is degraded: {}", cause.as_str()))
    });
    link.or(degraded)
}
