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
    most: Option<usize>,
}

/// Requires demotions to precede promotions, since they free the promoted slots, and reports a
/// graph that promotes more than `promoted-max` instances.
pub(super) fn check_promotions(
    index: &ActionIndex<'_>,
    wanted: &mut Vec<RequiredOrdering>,
    found: &mut Vec<Violation>,
) {
    let mut families: BTreeMap<&str, RoleChanges> = BTreeMap::new();
    for (at, action) in index.steps.iter().enumerate() {
        let Some(rsc) = action_resource_id(action).filter(|_| is_real(action) && !index.never[at])
        else {
            continue;
        };
        let base = rsc.split_once(':').map_or(rsc, |(base, _)| base);
        match action.task {
            Task::Resource(Verb::Promote) => {
                let family = families.entry(base).or_default();
                family.promotes.push(at);
                let most = action
                    .meta("promoted_max")
                    .and_then(|text| text.parse().ok());
                family.most = family.most.max(most);
            }
            Task::Resource(Verb::Demote) => families.entry(base).or_default().demotes.push(at),
            _ => {}
        }
    }
    for family in families.values() {
        if let (Some(most), Some(last)) = (family.most, family.promotes.last())
            && family.promotes.len() > most
        {
            found.push(Violation {
                rule: Rule::TooManyPromoted,
                first: format!("promoted-max={most}"),
                then: describe_action(index.steps[*last]),
            });
        }
        for &then in &family.promotes {
            for &first in &family.demotes {
                wanted.push(RequiredOrdering {
                    first,
                    then,
                    rule: Rule::PromoteBeforeDemote,
                });
            }
        }
    }
}
