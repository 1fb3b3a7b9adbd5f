//! Layout of a transition graph for drawing. Time runs left to right: an action is placed one
//! column after its latest input (longest path). Rows are resources, and the rows of one node form
//! a lane:
//!
//! ```text
//!   h1 | db    [stop]──────┐
//!      | vip   [stop]──┐   │
//!   h2 | db            └───┴─►[start]──►[monitor 10s]
//! ```
//!
//! Transitively implied arrows are omitted. The layout is deterministic and depends only on the
//! graph.

use std::collections::BTreeMap;

use super::{Action, Graph};

/// The position of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GridPosition {
    /// Index of its synapse.
    pub(super) at: usize,
    /// Column index, from the left.
    pub(super) column: usize,
    /// Row index from the top, across all lanes.
    pub(super) row: usize,
}

/// The rows for all actions on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lane {
    /// The node, or `None` for cluster-wide actions.
    pub(super) node: Option<String>,
    /// Resource names from top to bottom; additional rows of the same resource have an empty name.
    pub(super) rows: Vec<String>,
}

/// The computed layout of a graph.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) lanes: Vec<Lane>,
    pub(super) columns: usize,
    /// Positions, in synapse order.
    pub(super) positions: Vec<GridPosition>,
    /// Pairs of synapse indexes: an input and its dependent.
    pub(super) arrows: Vec<(usize, usize)>,
}

/// Computes the positions of all actions in a graph.
pub(super) fn layout(graph: &Graph) -> Layout {
    let arrows = collect_edges(graph);
    let columns = assign_columns(graph.synapses.len(), &arrows);
    let arrows = transitive_reduction(&arrows, &columns);
    let (lanes, rows) = assign_rows(graph, &columns);
    let positions = columns
        .iter()
        .zip(rows)
        .enumerate()
        .map(|(at, (column, row))| GridPosition {
            at,
            column: *column,
            row,
        });
    Layout {
        positions: positions.collect(),
        columns: columns.iter().max().map_or(0, |last| last + 1),
        lanes,
        arrows,
    }
}

/// Returns the edges from input to dependent, as synapse indexes.
fn collect_edges(graph: &Graph) -> Vec<(usize, usize)> {
    let index: BTreeMap<_, _> = graph
        .actions()
        .enumerate()
        .map(|(at, action)| (action.id, at))
        .collect();
    let mut arrows = Vec::new();
    for (then, synapse) in graph.synapses.iter().enumerate() {
        // Inputs without a synapse in this graph are not drawn.
        let firsts = synapse.inputs.iter().filter_map(|input| index.get(input));
        arrows.extend(firsts.map(|first| (*first, then)));
    }
    arrows.sort_unstable();
    arrows.dedup();
    arrows
}

/// Returns each action's column: the length of the longest path to it. Actions that are blocked by
/// a cycle are placed last. A valid graph has no cycles.
fn assign_columns(count: usize, arrows: &[(usize, usize)]) -> Vec<usize> {
    let mut pending_inputs = vec![0_usize; count];
    let mut dependents = vec![Vec::new(); count];
    for (first, then) in arrows {
        pending_inputs[*then] += 1;
        dependents[*first].push(*then);
    }
    let mut columns = vec![0; count];
    let mut stack: Vec<usize> = (0..count).filter(|at| pending_inputs[*at] == 0).collect();
    let mut done = vec![false; count];
    while let Some(first) = stack.pop() {
        done[first] = true;
        for then in &dependents[first] {
            columns[*then] = columns[*then].max(columns[first] + 1);
            pending_inputs[*then] -= 1;
            if pending_inputs[*then] == 0 {
                stack.push(*then);
            }
        }
    }
    let after = (0..count)
        .filter(|at| done[*at])
        .map(|at| columns[at] + 1)
        .max();
    for at in 0..count {
        if !done[at] {
            columns[at] = after.unwrap_or(0);
        }
    }
    columns
}

/// Returns the transitive reduction of the arrows. An arrow to the adjacent column is never implied
/// by a longer path.
fn transitive_reduction(arrows: &[(usize, usize)], columns: &[usize]) -> Vec<(usize, usize)> {
    let mut dependents = vec![Vec::new(); columns.len()];
    for (first, then) in arrows {
        dependents[*first].push(*then);
    }
    let has_longer_path = |first: usize, then: usize| {
        let mut visited = vec![false; columns.len()];
        let mut stack: Vec<usize> = dependents[first].clone();
        stack.retain(|at| *at != then);
        while let Some(at) = stack.pop() {
            if at == then {
                return true;
            }
            if columns[at] < columns[then] && !std::mem::replace(&mut visited[at], true) {
                stack.extend(&dependents[at]);
            }
        }
        false
    };
    let needed = |(first, then): &(usize, usize)| {
        columns[*then] <= columns[*first] + 1 || !has_longer_path(*first, *then)
    };
    arrows.iter().copied().filter(needed).collect()
}

/// Assigns lanes by node, with the cluster lane first. Rows are ordered by their first action.
fn assign_rows(graph: &Graph, columns: &[usize]) -> (Vec<Lane>, Vec<usize>) {
    let key = |action: &Action| {
        let node = action.node.as_ref().map(|node| node.name.to_string());
        (node, row_name(action))
    };
    let mut lanes: BTreeMap<Option<String>, BTreeMap<String, Vec<usize>>> = BTreeMap::new();
    for (at, action) in graph.actions().enumerate() {
        let (node, subject) = key(action);
        lanes
            .entry(node)
            .or_default()
            .entry(subject)
            .or_default()
            .push(at);
    }
    let mut row_of = vec![0; columns.len()];
    let (mut drawn, mut next) = (Vec::new(), 0);
    for (node, subjects) in lanes {
        let mut subjects: Vec<(String, Vec<usize>)> = subjects.into_iter().collect();
        let first = |all: &[usize]| all.iter().map(|at| columns[*at]).min();
        subjects.sort_by_key(|(name, all)| (first(all), name.clone()));
        let mut names = Vec::new();
        for (name, mut all) in subjects {
            all.sort_by_key(|at| (columns[*at], graph.synapses[*at].action.id));
            // Two actions in the same column need separate rows.
            let mut taken: Vec<usize> = Vec::new();
            for at in all {
                let free = taken.iter().position(|last| *last < columns[at]);
                let row = free.unwrap_or(taken.len());
                if row == taken.len() {
                    taken.push(columns[at]);
                } else {
                    taken[row] = columns[at];
                }
                row_of[at] = next + row;
            }
            next += taken.len();
            names.push(name);
            names.extend(std::iter::repeat_n(String::new(), taken.len() - 1));
        }
        drawn.push(Lane { node, rows: names });
    }
    (drawn, row_of)
}

/// Returns the row name for an action: its resource, `fencing` or `cluster`.
pub(super) fn row_name(action: &Action) -> String {
    if let Some(rsc) = &action.rsc {
        return rsc.long_id.as_ref().unwrap_or(&rsc.id).to_string();
    }
    if action.is_fencing() {
        return "fencing".to_owned();
    }
    // Keys end in `_TASK_INTERVAL`; notification keys have an additional phase before the task.
    let interval = format!("_{}", action.interval_ms());
    let stem = action.key.strip_suffix(&interval).unwrap_or(&action.key);
    for phase in [
        "_confirmed-pre_notify_",
        "_confirmed-post_notify_",
        "_pre_notify_",
        "_post_notify_",
    ] {
        if let Some((rsc, _)) = stem.rsplit_once(phase) {
            return rsc.to_owned();
        }
    }
    match stem.strip_suffix(&format!("_{}", action.task)) {
        Some(rsc) if !rsc.is_empty() => rsc.to_owned(),
        _ => "cluster".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ActionId, ActionKind, Synapse, Task};
    use super::*;
    use crate::terms::Verb;

    fn graph(actions: &[(u32, &[u32])]) -> Graph {
        let synapse = |(id, inputs): &(u32, &[u32])| {
            let key = format!("r{id}_start_0");
            Synapse {
                priority: 0,
                action: Action::new(
                    ActionId(*id),
                    ActionKind::Pseudo,
                    Task::Resource(Verb::Start),
                    &key,
                ),
                inputs: inputs.iter().copied().map(ActionId).collect(),
            }
        };
        Graph {
            synapses: actions.iter().map(synapse).collect(),
            ..Graph::default()
        }
    }

    #[test]
    fn action_is_placed_after_its_latest_input() {
        // 1 ─► 2 ─► 3, and the implied 1 ─► 3.
        let layout = layout(&graph(&[(3, &[1, 2]), (1, &[]), (2, &[1])]));
        let columns: Vec<usize> = layout
            .positions
            .iter()
            .map(|position| position.column)
            .collect();
        assert_eq!(columns, [2, 0, 1]);
        assert_eq!(layout.arrows, [(1, 2), (2, 0)]);
    }

    #[test]
    fn actions_do_not_overlap() {
        let graph = graph(&[(1, &[]), (2, &[]), (3, &[1]), (4, &[1, 2]), (5, &[4])]);
        let layout = layout(&graph);
        let mut taken: Vec<(usize, usize)> = layout
            .positions
            .iter()
            .map(|position| (position.column, position.row))
            .collect();
        taken.sort_unstable();
        let all = taken.len();
        taken.dedup();
        assert_eq!(taken.len(), all);
    }

    #[test]
    fn layout_terminates_on_a_cycle() {
        let layout = layout(&graph(&[(1, &[2]), (2, &[1]), (3, &[])]));
        assert_eq!(layout.columns, 2);
    }

    #[test]
    fn subject_is_parsed_from_the_action_key() {
        let of = |task: &str, key: &str| {
            let task = Task::read(ActionKind::Pseudo, task);
            row_name(&Action::new(ActionId(1), ActionKind::Pseudo, task, key))
        };
        assert_eq!(of("running", "my_group_running_0"), "my_group");
        assert_eq!(of("notified", "c_confirmed-post_notify_running_0"), "c");
        assert_eq!(of("load_stopped_h1", "load_stopped_h1"), "cluster");
    }
}
