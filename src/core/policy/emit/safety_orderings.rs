//! Enforces three safety orderings, even if the plan lacks them.
//!
//! - The outgoing instance is demoted before another is promoted, so that the promotion limit is
//!   never exceeded.
//! - A recurring monitor begins after its resource's start, not in the middle of a restart.
//! - A group's member starts after the probes of the group's units. A package starts its unit, and
//!   a member that started elsewhere first would draw that copy away from its data.
//!
//! Most plans get the first two through a collective's pseudo-actions ("demoted" before "promote").
//! If part of the collective is blocked or unmanaged, the pseudo-action is missing, and so is the ordering.
//!
//! These rules are specific to Systole. They do not change the result of any Pacemaker conformance case.

use std::collections::{BTreeMap, BTreeSet};

use super::super::RscIdx;
use super::super::actions::plan::{ActIdx, Action, Plan, Task};
use super::super::facts::Facts;
use crate::graph::{ActionId, ActionKind, Synapse};

/// Adds inputs to synapses that lack one of the orderings.
pub(super) fn add_missing_orderings(facts: &Facts, plan: &Plan, synapses: &mut [Synapse]) {
    let mut demotes: BTreeMap<&str, Vec<ActionId>> = BTreeMap::new();
    let mut starts: BTreeMap<RscIdx, Vec<ActionId>> = BTreeMap::new();
    let mut unit_probes: BTreeMap<RscIdx, Vec<ActionId>> = BTreeMap::new();
    for synapse in resource_synapses(synapses) {
        let action = planned_action(plan, synapse.action.id);
        let Some(rsc) = action.rsc else { continue };
        match action.task {
            Task::DEMOTE => {
                let ids = demotes.entry(base_id(facts, rsc)).or_default();
                ids.push(synapse.action.id);
            }
            Task::START => starts.entry(rsc).or_default().push(synapse.action.id),
            Task::MONITOR
                if action.interval_ms() == 0 && &*facts.rscs[rsc].agent.class == "systemd" =>
            {
                if let Some(group) = single_group(facts, rsc) {
                    let ids = unit_probes.entry(group).or_default();
                    ids.push(synapse.action.id);
                }
            }
            _ => {}
        }
    }
    let mut missing: Vec<(ActionId, ActionId)> = Vec::new();
    for synapse in resource_synapses(synapses) {
        let then = synapse.action.id;
        let action = planned_action(plan, then);
        let Some(rsc) = action.rsc else { continue };
        let firsts = match action.task {
            Task::PROMOTE => demotes.get(base_id(facts, rsc)),
            Task::MONITOR if action.interval_ms() > 0 => starts.get(&rsc),
            Task::START => single_group(facts, rsc).and_then(|it| unit_probes.get(&it)),
            _ => None,
        };
        let firsts = firsts.into_iter().flatten().copied();
        let firsts = firsts
            .filter(|first| {
                action.task != Task::MONITOR || planned_action(plan, *first).node == action.node
            })
            .filter(|first| !synapse.inputs.contains(first));
        missing.extend(firsts.map(|first| (first, then)));
    }
    if missing.is_empty() {
        return;
    }
    let index_by_id: BTreeMap<ActionId, usize> = synapses
        .iter()
        .enumerate()
        .map(|(at, synapse)| (synapse.action.id, at))
        .collect();
    // Group by action, so that its predecessors are computed once.
    missing.sort_by_key(|(_, then)| *then);
    for for_action in missing.chunk_by(|one, two| one.1 == two.1) {
        let then = for_action[0].1;
        let before = transitive_inputs(synapses, &index_by_id, then);
        for (first, _) in for_action {
            let exists = before.contains(first);
            // If the reverse ordering already exists, adding this ordering would only create a
            // cycle.
            if exists || self::transitive_inputs(synapses, &index_by_id, *first).contains(&then) {
                continue;
            }
            let inputs = &mut synapses[index_by_id[&then]].inputs;
            inputs.push(*first);
            inputs.sort();
        }
    }
}

/// Returns the group of a resource, unless that is cloned.
fn single_group(facts: &Facts, rsc: RscIdx) -> Option<RscIdx> {
    let is_single =
        |it: &RscIdx| facts.rscs[*it].group().is_some() && facts.rscs[*it].parent.is_none();
    facts.rscs[rsc].parent.filter(is_single)
}

fn resource_synapses(synapses: &[Synapse]) -> impl Iterator<Item = &Synapse> {
    synapses
        .iter()
        .filter(|synapse| synapse.action.kind == ActionKind::Resource)
}

fn planned_action(plan: &Plan, id: ActionId) -> &Action {
    plan.get(ActIdx(id.0 - 1))
}

/// Returns the id without its instance number. All instances of a resource share this base id,
/// including those that no longer belong to a clone.
fn base_id(facts: &Facts, rsc: RscIdx) -> &str {
    let id = facts.rscs[rsc].id.as_str();
    id.split_once(':').map_or(id, |(base, _)| base)
}

/// Returns all direct and transitive inputs of an action.
fn transitive_inputs(
    synapses: &[Synapse],
    index_by_id: &BTreeMap<ActionId, usize>,
    then: ActionId,
) -> BTreeSet<ActionId> {
    let mut visited = BTreeSet::new();
    let mut stack = vec![then];
    while let Some(next) = stack.pop() {
        let Some(at) = index_by_id.get(&next) else {
            continue;
        };
        for input in &synapses[*at].inputs {
            if visited.insert(*input) {
                stack.push(*input);
            }
        }
    }
    visited
}

#[cfg(test)]
mod tests {
    use crate::graph;
    use crate::policy::{Input, schedule};
    use crate::xml::{Limits, read::parse};

    /// Schedules a clone on two nodes and returns the rule violations. `rows` is the second node's
    /// history.
    fn violations(clone: &str, scores: &str, rows: &str) -> Vec<String> {
        let state = |id: &str, inside: &str| {
            format!(
                r#"<node_state id="{id}" uname="{id}" in_ccm="true" crmd="online" join="member" expected="member">{inside}</node_state>"#
            )
        };
        let first = format!(
            r#"<transient_attributes id="h1"><instance_attributes id="a">{scores}</instance_attributes></transient_attributes>"#
        );
        let second = format!(r#"<lrm id="h2"><lrm_resources>{rows}</lrm_resources></lrm>"#);
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0" have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="h1" uname="h1"/><node id="h2" uname="h2"/></nodes><resources>{clone}</resources>
            <constraints/></configuration><status>{}{}</status></cib>"#,
            state("h1", &first),
            state("h2", &second)
        );
        let cib = parse(&text, &Limits::default()).expect("well-formed");
        let outcome = schedule(&cib, &Input::at(1_700_000_000));
        let promotes = outcome
            .graph
            .actions()
            .any(|action| action.task == crate::terms::Verb::Promote);
        assert!(promotes, "the graph has no promotion to check");
        let found = graph::check_against(&outcome.graph, &cib);
        found.iter().map(ToString::to_string).collect()
    }

    fn history(id: &str, ops: &[(&str, i32, i32)]) -> String {
        let mut text = format!(r#"<lrm_resource id="{id}" class="ocf" provider="x" type="S">"#);
        for (call, (task, rc, status)) in ops.iter().enumerate() {
            let key = format!("{call}:1:0:00000000-0000-0000-0000-000000000000");
            text += &format!(
                r#"<lrm_rsc_op id="{id}_{task}" operation_key="{id}_{task}_0" operation="{task}" transition-key="{key}" transition-magic="{status}:{rc};{key}" call-id="{call}" rc-code="{rc}" op-status="{status}" interval="0" on_node="h2"/>"#
            );
        }
        text + "</lrm_resource>"
    }

    const PROMOTABLE: &str = r#"<nvpair id="m1" name="promotable" value="true"/>"#;

    #[test]
    fn old_instance_is_demoted_first_even_if_its_group_is_blocked() {
        let primitive =
            |id: &str| format!(r#"<primitive id="{id}" class="ocf" provider="x" type="S"/>"#);
        let clone = format!(
            r#"<clone id="c"><meta_attributes id="m">{PROMOTABLE}</meta_attributes><group id="g">{}{}</group></clone>"#,
            primitive("fs"),
            primitive("db")
        );
        let score = r#"<nvpair id="a1" name="master-db" value="INFINITY"/>"#;
        let stuck = history("fs", &[("start", 0, 0), ("stop", 1, 2)]);
        let promoted = history("db:0", &[("start", 0, 0), ("promote", 0, 0)]);
        assert_eq!(violations(&clone, score, &(stuck + &promoted)), [""; 0]);
    }

    #[test]
    fn removed_instance_is_demoted_first() {
        let unique = r#"<nvpair id="m2" name="globally-unique" value="true"/><nvpair id="m3" name="clone-max" value="1"/>"#;
        let clone = format!(
            r#"<clone id="c"><meta_attributes id="m">{PROMOTABLE}{unique}</meta_attributes><primitive id="db" class="ocf" provider="x" type="S"/></clone>"#
        );
        let score = r#"<nvpair id="a1" name="master-db:0" value="10"/>"#;
        let removed = history("db:2", &[("start", 0, 0), ("promote", 0, 0)]);
        assert_eq!(violations(&clone, score, &removed), [""; 0]);
    }
}
