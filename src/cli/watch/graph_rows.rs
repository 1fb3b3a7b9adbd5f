//! Removes graph rows that exist in only one of Pacemaker 2.1 and 3.0 and have no other effect. A
//! row is one action of a transition graph with its inputs, as text: `ACTION <- [INPUT; INPUT]`.

use std::collections::{BTreeMap, BTreeSet};

use crate::xml::Element;

/// Removes the rows and inputs that only one version has and that nothing else depends on:
///
/// - the edge from a group member's stop to the start of the preceding member, and edges within
///   ordered clones (rules/actions §9.2 rule 7, §20);
/// - the start of a group or clone and its notification, if no member starts and nothing therefore
///   waits for that start (rules/actions §9.3, §9.7, §16.1);
/// - edges between the instances of two clones with a Serialize ordering, since the clones already
///   wait for each other as a whole (rules/actions §1.4, §14.8);
/// - actions that depend, even indirectly, on an action that is not scheduled, and so never start
///   (our own rule, rules/actions §17.2);
/// - 2.1's dependency on clearing a lost node's failures, which is never scheduled (our own rule,
///   rules/actions §17.2);
/// - the monitor cancellation for a member of a cloned group that is being stopped anyway: if a
///   tentative assignment gives the member no node, its actions are left unchanged
///   (rules/placement §13.4 step 4d, §11.4).
pub fn without_version_specific_rows(cib: &Element, rows: Vec<String>) -> Vec<String> {
    let rows = runnable_rows(rows);
    let mut next_member: BTreeMap<&str, &str> = BTreeMap::new();
    let ids_in = |element: &'_ Element| -> Vec<String> {
        element
            .descendants()
            .filter_map(Element::id)
            .map(str::to_owned)
            .collect()
    };
    for group in cib.descendants().filter(|element| element.is("group")) {
        let ids: Vec<&str> = group
            .children_named("primitive")
            .filter_map(Element::id)
            .collect();
        next_member.extend(ids.windows(2).map(|pair| (pair[0], pair[1])));
    }
    let clones = || cib.descendants().filter(|element| element.is("clone"));
    let cloned: BTreeSet<String> = clones().flat_map(ids_in).collect();
    let cloned_groups = || clones().filter(|clone| clone.child("group").is_some());
    let in_cloned_groups: BTreeSet<String> = cloned_groups().flat_map(ids_in).collect();
    let serialized = serialized_clones(cib);
    let inner = |clone: &str, rsc: &str| {
        let clone = clones().find(|one| one.id() == Some(clone));
        clone.is_some_and(|one| one.descendants().skip(1).any(|e| e.id() == Some(rsc)))
    };
    let is_of_instances = |rsc: &str, input: &str| {
        let first = resource_and_task(input)
            .map(|(first, _)| first)
            .unwrap_or_default();
        let mut pairs = serialized.iter();
        pairs.any(|[one, two]| inner(one, first) && inner(two, rsc))
    };
    let never_cleared = unscheduled_clear_inputs(&rows);
    let unused = unused_start_events(&rows);
    let is_unused = |action: &str| unused.contains(action);
    let is_new = |rsc: &str, task: &str, input: &str| match resource_and_task(input) {
        Some((other, "stop")) if task == "start" => next_member.get(rsc) == Some(&other),
        Some((other, "stop" | "stopped")) if task == "stop" => other == rsc && cloned.contains(rsc),
        Some((other, "start" | "running")) if task == "start" => {
            other == rsc && cloned.contains(rsc)
        }
        _ => false,
    };
    let change = |row: String| {
        let Some((action, mut inputs)) = split_row(&row) else {
            return Some(row);
        };
        let rsc = action_resource(action).unwrap_or_default();
        let base = rsc.split(':').next().unwrap_or(rsc);
        let is_stopped = || {
            inputs
                .iter()
                .any(|input| input.contains(&format!(" {rsc}_stop_0 stop ")))
        };
        if is_unused(action)
            || (action.contains(" cancel on ") && in_cloned_groups.contains(base) && is_stopped())
        {
            return None;
        }
        inputs.retain(|input| !is_unused(input) && !never_cleared.contains(*input));
        if let Some((rsc, task)) = resource_and_task(action) {
            inputs.retain(|input| !is_new(rsc, task, input) && !is_of_instances(rsc, input));
        }
        Some(join_row(action, &inputs))
    };
    rows.into_iter().filter_map(change).collect()
}

/// Keeps the rows that can eventually start because all their inputs are scheduled. An input that
/// clears failures counts as satisfied, even if it is not scheduled.
fn runnable_rows(mut rows: Vec<String>) -> Vec<String> {
    loop {
        let before = rows.len();
        let scheduled: BTreeSet<String> = rows
            .iter()
            .filter_map(|row| Some(split_row(row)?.0.to_owned()))
            .collect();
        let is_satisfied = |input: &str| scheduled.contains(input) || is_clear_failure(input);
        rows.retain(|row| {
            split_row(row).is_none_or(|(_, inputs)| inputs.into_iter().all(is_satisfied))
        });
        if rows.len() == before {
            return rows;
        }
    }
}

/// Whether an action clears failures.
fn is_clear_failure(action: &str) -> bool {
    action.contains("_clear_failcount_0 ")
}

/// Returns the (first, then) pairs of Serialize orderings, including those in sets.
fn serialized_clones(cib: &Element) -> Vec<[&str; 2]> {
    let orders = cib.descendants().filter(|e| e.is("rsc_order"));
    let serial = orders.filter(|order| order.get("kind") == Some("Serialize"));
    let mut pairs = Vec::new();
    for order in serial {
        let in_sets = order
            .descendants()
            .filter(|e| e.is("resource_ref"))
            .filter_map(Element::id);
        let ends = ["first", "then"].into_iter();
        let all: Vec<&str> = ends
            .filter_map(|end| order.get(end))
            .chain(in_sets)
            .collect();
        for (at, first) in all.iter().enumerate() {
            pairs.extend(all[at + 1..].iter().map(|then| [*first, *then]));
        }
    }
    pairs
}

/// Returns the inputs that clear failures but have no row of their own.
fn unscheduled_clear_inputs(rows: &[String]) -> BTreeSet<String> {
    let scheduled: BTreeSet<&str> = rows
        .iter()
        .filter_map(|row| Some(split_row(row)?.0))
        .collect();
    let inputs = rows.iter().filter_map(|row| split_row(row));
    inputs
        .flat_map(|(_, inputs)| inputs)
        .filter(|input| is_clear_failure(input) && !scheduled.contains(input))
        .map(str::to_owned)
        .collect()
}

/// Returns the `start` pseudo-events that no action waits for, even indirectly, and their unused
/// notifications.
fn unused_start_events(rows: &[String]) -> BTreeSet<String> {
    let mut unused: BTreeSet<String> = BTreeSet::new();
    loop {
        let before = unused.len();
        let live = rows.iter().filter_map(|row| split_row(row));
        let live: Vec<_> = live
            .filter(|(action, _)| !unused.contains(*action))
            .collect();
        let waited_for: BTreeSet<&str> = live
            .iter()
            .flat_map(|(_, inputs)| inputs.iter().copied())
            .collect();
        let is_start_notification = |action: &str| {
            let phases = ["_confirmed-pre_notify_start_0", "_pre_notify_start_0"];
            let mut clones = phases.iter().filter_map(|phase| {
                let key = action.split(' ').nth(1)?;
                key.strip_suffix(phase)
            });
            clones.any(|clone| {
                let start = format!("pseudo_event {clone}_start_0 ");
                unused.iter().any(|other| other.starts_with(&start))
            })
        };
        let starts = live.iter().map(|(action, _)| *action).filter(|action| {
            let starts = action.contains("_start_0 start on ") || is_start_notification(action);
            action.starts_with("pseudo_event ") && starts
        });
        let more: Vec<String> = starts
            .filter(|action| !waited_for.contains(action))
            .map(str::to_owned)
            .collect();
        unused.extend(more);
        if unused.len() == before {
            return unused;
        }
    }
}

/// Returns an action's resource (without instance number) and task.
fn resource_and_task(identity: &str) -> Option<(&str, &str)> {
    let key = identity.split_whitespace().nth(1)?.strip_suffix("_0")?;
    let (rsc, task) = key.rsplit_once('_')?;
    Some((rsc.split(':').next().unwrap_or(rsc), task))
}

/// Extracts the resource from `rsc_op r-1_start_0 start on n1 via -`.
pub(super) fn action_resource(action: &str) -> Option<&str> {
    let key = action.split(' ').nth(1)?;
    let notify_markers = ["_pre_notify", "_post_notify", "_confirmed-"];
    let notify_markers = notify_markers.iter().find_map(|word| key.split_once(word));
    match notify_markers {
        Some((rsc, _)) => Some(rsc),
        None => {
            let (key, _interval) = key.rsplit_once('_')?;
            let compound_tasks = ["_migrate_to", "_migrate_from", "_clear_failcount"];
            let base = compound_tasks
                .iter()
                .find_map(|task| key.strip_suffix(task));
            base.or_else(|| Some(key.rsplit_once('_')?.0))
        }
    }
}

/// Splits a row into the action and its inputs.
pub(super) fn split_row(row: &str) -> Option<(&str, Vec<&str>)> {
    let (action, inputs) = row.split_once(" <- [")?;
    let inputs = inputs
        .trim_end_matches(']')
        .split("; ")
        .filter(|one| !one.is_empty());
    Some((action, inputs.collect()))
}

pub(super) fn join_row(action: &str, inputs: &[&str]) -> String {
    format!("{action} <- [{}]", inputs.join("; "))
}

/// Removes probes from the inputs of all rows.
pub(super) fn without_probes(rows: &[String]) -> Vec<String> {
    let bare = |row: &String| {
        let (action, mut inputs) = split_row(row)?;
        inputs.retain(|input| !input.contains("_monitor_0 "));
        Some(join_row(action, &inputs))
    };
    rows.iter()
        .map(|row| bare(row).unwrap_or_else(|| row.clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn filtered(cib: &str, given: &[&str]) -> Vec<String> {
        let cib = parse(cib, &Limits::default()).expect("well-formed");
        without_version_specific_rows(&cib, given.iter().map(|row| (*row).to_owned()).collect())
    }

    #[test]
    fn extracts_resource_from_action_key() {
        for key in ["db_start_0", "db_migrate_to_0", "db_clear_failcount_0"] {
            let row = format!("crm_event {key} x on n1 via -");
            assert_eq!(action_resource(&row), Some("db"), "{row}");
        }
    }

    #[test]
    fn removes_unused_start_with_its_notifications() {
        let pre = "pseudo_event c_pre_notify_start_0 notify on - via -";
        let confirmed = "pseudo_event c_confirmed-pre_notify_start_0 notified on - via -";
        let start = "pseudo_event c_start_0 start on - via -";
        let rows = [
            format!("{pre} <- []"),
            format!("{confirmed} <- [{pre}]"),
            format!("{start} <- [{confirmed}]"),
        ];
        let mut rows: Vec<&str> = rows.iter().map(String::as_str).collect();
        assert!(filtered("<cib/>", &rows).is_empty());
        let waits = format!("rsc_op db_start_0 start on n1 via - <- [{start}]");
        rows.push(&waits);
        assert_eq!(filtered("<cib/>", &rows), rows);
    }

    #[test]
    fn removes_actions_with_unscheduled_inputs() {
        let start = "rsc_op a_start_0 start on n1 via -";
        let stop = "rsc_op b_stop_0 stop on n1 via -";
        let rows = [
            format!("{start} <- [{stop}]"),
            format!("rsc_op a_monitor_10000 monitor on n1 via - <- [{start}]"),
            "rsc_op c_stop_0 stop on n1 via - <- []".to_owned(),
        ];
        let mut rows: Vec<&str> = rows.iter().map(String::as_str).collect();
        assert_eq!(filtered("<cib/>", &rows), rows[2..]);
        let ends = format!("{stop} <- []");
        rows.push(&ends);
        assert_eq!(filtered("<cib/>", &rows), rows);
    }

    #[test]
    fn removes_edges_between_serialized_clone_instances() {
        let cib = |kind| {
            format!(
                r#"<cib><clone id="a"><group id="g"/></clone><clone id="b"><primitive id="r"/></clone>
                <rsc_order first="a" then="b" kind="{kind}"/></cib>"#
            )
        };
        let rows = [
            "rsc_op r:0_start_0 start on n1 via - <- [pseudo_event b_start_0 start on - via -; pseudo_event g:0_running_0 running on - via -]",
            "pseudo_event b_start_0 start on - via - <- []",
            "pseudo_event g:0_running_0 running on - via - <- []",
        ];
        let expected =
            "rsc_op r:0_start_0 start on n1 via - <- [pseudo_event b_start_0 start on - via -]";
        assert_eq!(filtered(&cib("Serialize"), &rows)[0], expected);
        assert_eq!(filtered(&cib("Mandatory"), &rows), rows);
    }
}
