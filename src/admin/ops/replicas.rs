//! Whether the unpromoted instances of promotable clones have caught up. An agent reports that with
//! a positive promotion score.

use crate::policy::facts::{Facts, Rsc};
use crate::policy::{NodeIdx, RscIdx};
use crate::terms::{Role, Score};

fn promotion_score(facts: &Facts, instance: &Rsc, node: NodeIdx) -> Option<Score> {
    let attribute = |id: &str| facts.nodes[node].attributes.get(&format!("master-{id}"));
    facts.score(attribute(instance.id.as_str()).or_else(|| attribute(instance.xml_id.as_str()))?)
}

/// Returns the nodes on which a replica of this top-level resource runs, but has not caught up.
pub(crate) fn lagging_nodes(facts: &Facts, top: RscIdx) -> Vec<NodeIdx> {
    if !facts.rscs[top].flags.promotable {
        return Vec::new();
    }
    let leaves = facts.leaves(top);
    let instances = || {
        let all = leaves.iter().map(|it| &facts.rscs[*it]);
        all.flat_map(|it| it.active.iter().map(move |node| (it, *node)))
    };
    // Some agents leave the promotion to constraints, and never set a score.
    let has_scores = |of: &Rsc| {
        instances()
            .any(|(it, node)| it.xml_id == of.xml_id && promotion_score(facts, it, node).is_some())
    };
    let lags = |(it, node): &(&Rsc, NodeIdx)| {
        it.role != Role::Promoted
            && promotion_score(facts, it, *node)
                .map_or_else(|| has_scores(it), |it| it <= Score::ZERO)
    };
    instances().filter(lags).map(|it| it.1).collect()
}

/// Whether an instance of this top-level resource is promoted on the node.
pub(crate) fn is_promoted_on(facts: &Facts, top: RscIdx, node: NodeIdx) -> bool {
    let mut instances = facts.leaves(top).into_iter().map(|it| &facts.rscs[it]);
    instances.any(|it| it.role == Role::Promoted && it.active.contains(&node))
}
