//! Removes actions that can never begin because they depend, directly or indirectly, on an action
//! that is required but unrunnable. An example of the latter is a stop on a node that is still
//! joining. A warning names the first removed action. The removal does not change what is executed.
//! Without it, a transition that has nothing else to do would be reported as failed.
//!
//! This rule is specific to Systole (rules/actions §17.2); no graph in the Pacemaker conformance
//! cases contains such actions.

use std::collections::{BTreeMap, BTreeSet};

use super::super::actions::plan::{ActIdx, ActionFlags, Plan};
use super::super::facts::Facts;
use crate::graph::{ActionId, Graph};

/// Removes the unreachable actions from the graph. Returns a warning if there were any.
pub(in super::super) fn remove_unreachable(
    facts: &Facts,
    plan: &mut Plan,
    graph: &mut Graph,
) -> Option<String> {
    if graph.absent.is_empty() {
        return None;
    }
    let mut dependents: BTreeMap<ActionId, Vec<ActionId>> = BTreeMap::new();
    for synapse in &graph.synapses {
        for input in &synapse.inputs {
            dependents
                .entry(*input)
                .or_default()
                .push(synapse.action.id);
        }
    }
    let mut stack: Vec<ActionId> = graph.absent.iter().map(|action| action.id).collect();
    let mut unreachable: BTreeSet<ActionId> = BTreeSet::new();
    while let Some(first) = stack.pop() {
        let dependents = dependents.get(&first).into_iter().flatten();
        stack.extend(dependents.copied().filter(|then| unreachable.insert(*then)));
    }
    let text = format_warning(facts, plan, graph, unreachable.len());
    graph
        .synapses
        .retain(|synapse| !unreachable.contains(&synapse.action.id));
    for action in unreachable {
        plan.get_mut(ActIdx(action.0 - 1))
            .flags
            .clear(ActionFlags::GRAPHED);
    }
    graph.absent.clear();
    text
}

/// Formats the warning: the first affected action and the number of others.
fn format_warning(facts: &Facts, plan: &Plan, graph: &Graph, all: usize) -> Option<String> {
    let waits = |first: ActionId| {
        let mut synapses = graph.synapses.iter();
        synapses.find(|synapse| synapse.inputs.contains(&first))
    };
    let (then, first) = graph
        .absent
        .iter()
        .find_map(|first| Some((&waits(first.id)?.action, first)))?;
    let more = match all - 1 {
        0 => String::new(),
        1 => " (and 1 more action)".to_owned(),
        more => format!(" (and {more} more actions)"),
    };
    let hint = match plan.get(ActIdx(first.id.0 - 1)).rsc {
        Some(rsc) => format!(
            "; run `crm explain {}` to see what blocks it",
            facts.rscs[rsc].id
        ),
        None => String::new(),
    };
    Some(format!(
        "{}{more} waits for {}, which cannot run now{hint}",
        then.describe(),
        first.describe()
    ))
}

#[cfg(test)]
mod tests {
    use crate::policy::{Input, schedule};
    use crate::xml::{Limits, read::parse};

    /// One node is lost and the other is joining. A resource on the lost node has a dependent that
    /// still runs on the joining node. The resource is considered stopped only after that dependent
    /// has stopped.
    fn joining() -> String {
        let state = |id: &str, uname: &str, member: &str, rows: &[String]| {
            let rows = rows.concat();
            format!(
                r#"<node_state id="{id}" uname="{uname}" {member}><lrm id="{id}"><lrm_resources>{rows}</lrm_resources></lrm></node_state>"#
            )
        };
        let row = |id: &str, class: &str, task: &str, rc: i32| {
            format!(
                r#"<lrm_resource id="{id}" {class} type="S"><lrm_rsc_op id="{id}_last_0" operation_key="{id}_{task}_0" operation="{task}"
                transition-key="1:1:{rc}:u" transition-magic="0:{rc};1:1:{rc}:u" call-id="1" rc-code="{rc}" op-status="0" interval="0"/></lrm_resource>"#
            )
        };
        let ocf = r#"class="ocf" provider="x""#;
        let lost = [row("db", ocf, "start", 0), row("a", ocf, "stop", 0)];
        let joining = [
            row("fence", r#"class="stonith""#, "monitor", 7),
            row("a:2", ocf, "promote", 0),
        ];
        format!(
            r#"<cib validate-with="pacemaker-4.0" have-quorum="1" dc-uuid="1"><configuration><crm_config/>
            <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes>
            <resources><primitive id="db" {ocf} type="S"/><clone id="app"><primitive id="a" {ocf} type="S"/></clone></resources>
            <constraints><rsc_order id="o" first="db" then="app"/></constraints></configuration><status>{}{}</status></cib>"#,
            state("1", "h1", "", &lost),
            state("2", "h2", r#"in_ccm="true""#, &joining)
        )
    }

    #[test]
    fn actions_waiting_for_a_joining_node_are_omitted_with_a_warning() {
        let cib = parse(joining(), &Limits::default()).expect("well-formed");
        let outcome = schedule(&cib, &Input::at(1_700_000_000));
        let keys: Vec<&str> = outcome
            .graph
            .actions()
            .map(|action| action.key.as_str())
            .collect();
        assert_eq!(keys, ["stonith-h1-reboot"]);
        let warnings: Vec<&str> = outcome
            .warnings
            .iter()
            .map(|warning| warning.text.as_str())
            .collect();
        assert_eq!(
            warnings,
            [
                "db_stop_0 waits for app_stopped_0, which cannot run now; run `crm explain app` to see what blocks it"
            ]
        );
    }
}
