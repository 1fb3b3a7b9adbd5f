//! Checks that `promoted-max` is never exceeded, either during the transition or at its end.

use std::collections::BTreeMap;

use super::{
    ActionIndex, RequiredOrdering, Rule, Violation, action_resource_id, describe_action, is_real,
};
use crate::graph::Task;
use crate::terms::Verb;

/// The promote and demote actions of one promotable resource.
#[derive(Default)]
struct RoleChanges {
    promotes: Vec<usize>,
    demotes: Vec<usize>,
    /// `promoted-max`, as given in the promote actions.
    promoted_max: Option<usize>,
}

/// Requires demotions to precede promotions, because a demotion frees a slot for a promoted
/// instance. Also reports a violation if the graph promotes more than `promoted-max` instances.
pub(super) fn check_promotions(
    index: &ActionIndex<'_>,
    required: &mut Vec<RequiredOrdering>,
    violations: &mut Vec<Violation>,
) {
    let mut by_resource: BTreeMap<&str, RoleChanges> = BTreeMap::new();
    for (at, action) in index.actions.iter().enumerate() {
        let Some(rsc) =
            action_resource_id(action).filter(|_| is_real(action) && !index.unreachable[at])
        else {
            continue;
        };
        let base = rsc.split_once(':').map_or(rsc, |(base, _)| base);
        match action.task {
            Task::Resource(Verb::Promote) => {
                let changes = by_resource.entry(base).or_default();
                changes.promotes.push(at);
                let promoted_max = action
                    .meta("promoted_max")
                    .and_then(|text| text.parse().ok());
                changes.promoted_max = changes.promoted_max.max(promoted_max);
            }
            Task::Resource(Verb::Demote) => by_resource.entry(base).or_default().demotes.push(at),
            _ => {}
        }
    }
    for changes in by_resource.values() {
        if let (Some(promoted_max), Some(last)) = (changes.promoted_max, changes.promotes.last())
            && changes.promotes.len() > promoted_max
        {
            violations.push(Violation {
                rule: Rule::TooManyPromoted,
                first: format!("promoted-max={promoted_max}"),
                then: describe_action(index.actions[*last]),
            });
        }
        for &then in &changes.promotes {
            for &first in &changes.demotes {
                required.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::PromoteBeforeDemote,
                });
            }
        }
    }
}
