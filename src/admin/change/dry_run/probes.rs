//! The probes that follow a cleanup or refresh. A simulated probe finds every resource stopped, so a forecast from the
//! cleared history would start again what still runs.

use crate::{
    change::ResourceOperation, cib::Cib, ops::facts::facts_of, policy::facts::Facts, xml::Element,
};

const HISTORIES: [&str; 2] = ["lrm", "lrm_resources"];

/// Returns the CIB `cleared` as the probes would leave it if they found what runs according to `old`.
pub(super) fn with_expected_results(
    old: &Cib,
    operation: &ResourceOperation,
    cleared: Cib,
    notes: &mut Vec<String>,
) -> Element {
    if !matches!(
        operation,
        ResourceOperation::Cleanup { .. } | ResourceOperation::Refresh { .. }
    ) {
        return cleared.into_root();
    }
    let facts = facts_of(old);
    let mut root = cleared.into_root();
    for state in root.child_or_new("status").children_mut() {
        let before = old
            .status()
            .and_then(|it| it.child_by_id("node_state", state.id()?));
        let histories = before.and_then(|it| it.descend(&HISTORIES));
        let node = state.get("uname").unwrap_or_default().to_owned();
        for history in histories.into_iter().flat_map(Element::children) {
            let id = history.id().unwrap_or_default();
            let kept = state
                .descend(&HISTORIES)
                .and_then(|it| it.child_by_id("lrm_resource", id));
            if kept.is_none() && is_running(&facts, id, &node) {
                let histories = state.child_or_new("lrm").child_or_new("lrm_resources");
                histories.push(without_failures_and_monitors(history));
                notes.push(format!(
                    "{id} is probed again on {node}; the plan assumes that it is found running"
                ));
            }
        }
    }
    root
}

fn is_running(facts: &Facts, history_id: &str, node: &str) -> bool {
    let mut healthy = facts
        .rscs
        .iter()
        .filter(|it| it.is_primitive() && !it.flags.failed);
    healthy.any(|it| {
        let recorded = it.history_id.as_ref().unwrap_or(&it.id);
        (recorded.as_str() == history_id || it.xml_id.as_str() == history_id)
            && it
                .active
                .iter()
                .any(|at| facts.nodes[*at].name.as_str() == node)
    })
}

/// Keeps the result that gave the resource its role.
fn without_failures_and_monitors(history: &Element) -> Element {
    let mut history = history.clone();
    history.retain_children(|op| {
        op.get("interval").is_none_or(|it| it == "0")
            && !op.id().is_some_and(|it| it.ends_with("_last_failure_0"))
    });
    history
}
