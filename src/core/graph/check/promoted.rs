//! Checks that `promoted-max` is never exceeded, either during the transition or at its end.

use std::collections::BTreeMap;

use super::{Index, Rule, Violation, Wanted, is_real, show, subject};
use crate::graph::Task;
use crate::terms::Verb;

/// The promote and demote actions of one promotable resource.
#[derive(Default)]
struct Family {
    promotes: Vec<usize>,
    demotes: Vec<usize>,
    /// `promoted-max`, as given in the promote actions.
    most: Option<usize>,
}

/// Requires demotions to precede promotions, since they free the promoted slots, and reports a
/// graph that promotes more than `promoted-max` instances.
pub(super) fn promoted(index: &Index<'_>, wanted: &mut Vec<Wanted>, found: &mut Vec<Violation>) {
    let mut families: BTreeMap<&str, Family> = BTreeMap::new();
    for (at, action) in index.steps.iter().enumerate() {
        let Some(rsc) = subject(action).filter(|_| is_real(action) && !index.never[at]) else {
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
                then: show(index.steps[*last]),
            });
        }
        for &then in &family.promotes {
            for &first in &family.demotes {
                wanted.push(Wanted {
                    first,
                    then,
                    rule: Rule::PromoteBeforeDemote,
                });
            }
        }
    }
}
