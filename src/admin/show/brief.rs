//! Brief output: primitives counted per agent and node, for large clusters. (rules/simulation §5.6)

use std::collections::BTreeMap;

use super::page::PageEntry;
use super::resources::agent;
use crate::policy::RscIdx;
use crate::policy::facts::Facts;

/// Formats `1/2 (ocf:pacemaker:Dummy): Active n1`, with or without totals. Ignores the node filter,
/// since totals cover all nodes.
pub(super) fn lines(facts: &Facts, rscs: &[RscIdx], with_totals: bool) -> Vec<PageEntry> {
    let mut lines = Vec::new();
    for (agent, members) in group_by_agent(facts, rscs) {
        let total = members.len();
        let counts = count_by_node(facts, &members);
        if counts.is_empty() && with_totals {
            lines.push(PageEntry::Item(format!("0/{total}\t({agent}):\tActive")));
        }
        for (position, count) in counts {
            let node = facts.node_order.get(position);
            let name = node.map_or("", |node| facts.nodes[*node].name.as_str());
            let of = if with_totals {
                format!("/{total}")
            } else {
                String::new()
            };
            lines.push(PageEntry::Item(format!(
                "{count}{of}\t({agent}):\tActive {name}"
            )));
        }
    }
    lines
}

/// Formats the counts under a node, omitting the node name.
///
/// As in Pacemaker's output, a resource that is also active on other nodes gets a line for each of
/// those nodes.
pub(super) fn lines_under_node(facts: &Facts, rscs: &[RscIdx]) -> Vec<PageEntry> {
    let mut lines = Vec::new();
    for (agent, members) in group_by_agent(facts, rscs) {
        for (_, count) in count_by_node(facts, &members) {
            lines.push(PageEntry::Item(format!("{count}\t({agent}):\tActive ")));
        }
    }
    lines
}

/// Counts the active resources on each node, ordered by node name.
fn count_by_node(facts: &Facts, members: &[RscIdx]) -> BTreeMap<usize, usize> {
    let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
    for rsc in members {
        let it = &facts.rscs[*rsc];
        for node in &it.active {
            let node_facts = &facts.nodes[*node];
            let is_cleanly_offline = !node_facts.online && !node_facts.unclean && it.flags.managed;
            if is_cleanly_offline {
                continue;
            }
            // The node list is sorted by name.
            let position = facts.node_order.iter().position(|other| other == node);
            *counts.entry(position.unwrap_or(usize::MAX)).or_default() += 1;
        }
    }
    counts
}

fn group_by_agent(facts: &Facts, rscs: &[RscIdx]) -> BTreeMap<String, Vec<RscIdx>> {
    let mut agents: BTreeMap<String, Vec<RscIdx>> = BTreeMap::new();
    for rsc in rscs {
        agents.entry(agent(facts, *rsc)).or_default().push(*rsc);
    }
    agents
}
