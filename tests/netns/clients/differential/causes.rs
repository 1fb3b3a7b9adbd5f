//! Attributes differences to their causes: another decision of the scheduler, an aborted transition,
//! or a dependency on a resource that differs.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::compare::Difference;
use super::facts::{Facts, Kind};

/// Whether a different decision of the scheduler can cause this difference.
pub(super) fn may_follow_from_scheduling(difference: &Difference) -> bool {
    match difference.key.kind {
        Kind::Environment => difference.key.name.contains("_notify_"),
        Kind::Configuration | Kind::Exit | Kind::Rest | Kind::Unclean => false,
        _ => true,
    }
}

/// Whether a difference is only in notifications, in a step in which an agent changed a promotion
/// score. That change aborts the transition at a point that depends on timing.
pub(super) fn may_follow_from_abort(difference: &Difference, facts: &Facts) -> bool {
    let changes_score = facts.keys().any(|key| {
        key.name == "OCF_RESKEY_scores"
            && (key.call.ends_with(":start") || key.call.ends_with(":stop"))
    });
    let [theirs, ours] = [&difference.pacemaker, &difference.systole].map(|calls| {
        let mut calls = words(calls.as_deref());
        calls.retain(|call| !call.starts_with("pre-") && !call.starts_with("post-"));
        calls
    });
    changes_score
        && match difference.key.kind {
            Kind::Calls => theirs == ours,
            Kind::Environment => difference.key.name.contains("_notify_"),
            _ => false,
        }
}

/// Whether `systole watch` attributes the earliest different decision to a known change. Later inputs
/// are then states that only Pacemaker has reached.
pub(super) fn begins_with_known_change(watch: &str) -> bool {
    let version = |report: &&str| -> Vec<u64> {
        let version = report.split(['(', ')']).nth(1).unwrap_or_default();
        version.split('.').flat_map(str::parse).collect()
    };
    let reports = watch.split("pe-input-");
    let first = (reports.filter(|it| it.contains("Pacemaker  "))).min_by_key(version);
    first.is_some_and(|report| report.contains("known change between"))
}

/// Returns the resources for which the output of `systole watch` shows different actions, other
/// than in the numbers of clone instances.
pub(super) fn scheduled_differently(watch: &str) -> BTreeSet<String> {
    let instance_number = Regex::new(r":\d+").unwrap();
    let watch = instance_number.replace_all(watch, "");
    let mut balance: BTreeMap<&str, i32> = BTreeMap::new();
    for line in watch.lines().map(str::trim) {
        for (stack, weight) in [("Pacemaker  ", 1), ("Systole    ", -1)] {
            if let Some(action) = line.strip_prefix(stack) {
                *balance.entry(action).or_default() += weight;
            }
        }
    }
    let actions = balance.into_iter().filter(|(_, sum)| *sum != 0);
    actions
        .flat_map(|(action, _)| primitives_in(action))
        .collect()
}

/// Adds the resources that are colocated with these, or ordered after them, and so follow their
/// moves and restarts.
pub(super) fn add_dependents(resources: &mut BTreeSet<String>, facts: &Facts) {
    add_related(resources, facts, &[("with-rsc", "rsc")]);
}

/// Also adds the resources that these are colocated with, which a ban of theirs can move.
pub(super) fn add_colocated(resources: &mut BTreeSet<String>, facts: &Facts) {
    add_related(
        resources,
        facts,
        &[("with-rsc", "rsc"), ("rsc", "with-rsc")],
    );
}

fn add_related(resources: &mut BTreeSet<String>, facts: &Facts, colocation: &[(&str, &str)]) {
    let mut edges: Vec<(&str, &str)> = Vec::new();
    for (key, element) in facts.iter().filter(|it| it.0.kind == Kind::Configuration) {
        let value = |name: &str| {
            element
                .split_once(&format!("\"{name}\": \""))?
                .1
                .split('"')
                .next()
        };
        match words(Some(element))[..] {
            ["primitive" | "group", _, parent, ..] if parent != "resources" => {
                edges.extend([(parent, &*key.subject), (&*key.subject, parent)]);
            }
            ["rsc_colocation", ..] => edges.extend(
                colocation
                    .iter()
                    .filter_map(|(from, to)| value(from).zip(value(to))),
            ),
            ["rsc_order", ..] if value("kind") != Some("Optional") => {
                edges.extend(value("first").zip(value("then")));
            }
            _ => {}
        }
    }
    while let Some((_, dependent)) =
        (edges.iter()).find(|(from, to)| resources.contains(*from) && !resources.contains(*to))
    {
        resources.insert((*dependent).to_owned());
    }
}

/// Returns the IDs of the generated primitives that a text mentions.
pub(super) fn primitives_in(text: &str) -> Vec<String> {
    let id = Regex::new(r"\b(r\d+|power)").unwrap();
    id.find_iter(text)
        .map(|it| it.as_str().to_owned())
        .collect()
}

/// Splits the value of a fact at spaces.
pub(super) fn words(text: Option<&str>) -> Vec<&str> {
    text.into_iter().flat_map(|it| it.split(' ')).collect()
}
