//! Assembles a complete status from the selected sections, filters and level of detail.

use super::{
    failed_actions, node_attributes, node_list, operations,
    options::{DisplayOptions, primitives_in_display_order},
    page::PageEntry,
    resource_list,
    resources::is_disabled,
    sections::masked_node_attributes,
    tickets,
};
use crate::{policy::facts::Facts, terms::Role};

/// Returns the selected sections in display order.
pub fn status(facts: &Facts, options: &DisplayOptions) -> Vec<PageEntry> {
    let mut sections = Vec::new();
    sections.extend(node_list(facts, options));
    if !options.by_node || options.inactive {
        sections.push(resource_list(facts, options));
    }
    if options.attributes {
        sections.extend(match options.states {
            true => masked_node_attributes(facts, options),
            false => node_attributes(facts, options),
        });
    }
    if options.fail_counts {
        sections.extend(operations(facts, options, false));
    }
    if options.failures {
        sections.extend(failed_actions(facts, options));
    }
    if options.tickets {
        sections.extend(tickets(facts, options));
    }
    sections
}

/// Counts resource instances: total, disabled and blocked. (rules/simulation §2.2)
pub fn instances(facts: &Facts) -> (usize, usize, usize) {
    let mut counts = (0, 0, 0);
    for top in &facts.top {
        for leaf in primitives_in_display_order(facts, *top) {
            let it = &facts.rscs[leaf];
            if it.flags.removed && it.role <= Role::Stopped {
                continue;
            }
            counts.0 += 1;
            counts.1 += usize::from(is_disabled(facts, leaf));
            counts.2 += usize::from(it.flags.blocked);
        }
    }
    counts
}

/// Returns the summary line if any instance is disabled or blocked.
pub fn counts_line(facts: &Facts) -> Option<String> {
    let (all, disabled, blocked) = instances(facts);
    (disabled + blocked > 0).then(|| {
        format!(
            "{disabled} of {all} resource instances DISABLED and {blocked} BLOCKED \
             from further action due to failure"
        )
    })
}
