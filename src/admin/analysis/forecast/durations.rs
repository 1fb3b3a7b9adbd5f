//! Operation durations, taken from the operation history. For each resource and node, the history
//! records the last run of each operation, such as start or stop.
//!
//! If a node has no record, the resource's duration on another node is used. The next fallback is
//! the duration of another resource with the same agent. If there is no such record either, the
//! duration is unknown.

use std::collections::BTreeMap;

use crate::{graph::Action, xml::Element};

/// Operation durations, in milliseconds.
#[derive(Debug, Clone, Default)]
pub(crate) struct OperationDurations {
    /// Duration by resource, task and node.
    by_node: BTreeMap<(String, String, String), u64>,
    /// Longest duration by resource and task.
    by_resource: BTreeMap<(String, String), u64>,
    /// Longest duration by agent and task.
    by_agent: BTreeMap<(String, String), u64>,
}

/// Strips the instance number from a clone instance's id.
pub(crate) fn strip_instance_number(id: &str) -> &str {
    match id.rsplit_once(':') {
        Some((base, number)) if number.bytes().all(|byte| byte.is_ascii_digit()) => base,
        _ => id,
    }
}

impl OperationDurations {
    /// Reads the durations from the status section of a CIB.
    pub(crate) fn from_cib(cib: &Element) -> OperationDurations {
        let mut durations = OperationDurations::default();
        let states = cib.child("status").into_iter();
        for state in states.flat_map(|status| status.children_named("node_state")) {
            let node = state.get("uname").unwrap_or_default();
            let resources = state.descend(&["lrm", "lrm_resources"]).into_iter();
            for rsc in resources.flat_map(Element::children) {
                for op in rsc.children_named("lrm_rsc_op") {
                    durations.record(node, rsc, op);
                }
            }
        }
        durations
    }

    fn record(&mut self, node: &str, rsc: &Element, op: &Element) {
        let is_one_shot = op.get("interval").is_none_or(|interval| interval == "0");
        let done = op.get("op-status") == Some("0");
        let ms = op.get("exec-time").and_then(|text| text.parse().ok());
        let (Some(id), Some(task), Some(ms)) = (rsc.id(), op.get("operation"), ms) else {
            return;
        };
        if !is_one_shot || !done {
            return;
        }
        let (id, task) = (strip_instance_number(id).to_owned(), task.to_owned());
        let agent = ["class", "provider", "type"].map(|name| rsc.get(name).unwrap_or_default());
        let longest = |longest_ms: &mut u64| *longest_ms = (*longest_ms).max(ms);
        self.by_node
            .insert((id.clone(), task.clone(), node.to_owned()), ms);
        longest(self.by_resource.entry((id, task.clone())).or_default());
        longest(self.by_agent.entry((agent.join(":"), task)).or_default());
    }

    /// Returns the expected duration of an action.
    pub(crate) fn expected_ms(&self, action: &Action) -> Option<u64> {
        let rsc = action.rsc.as_ref()?;
        let id = strip_instance_number(rsc.id.as_str()).to_owned();
        let node = action.node.as_ref()?.name.to_string();
        let task = action.task.to_string();
        let provider = rsc.provider.as_deref().unwrap_or_default();
        let agent = [&*rsc.class, provider, &*rsc.kind].join(":");
        self.by_node
            .get(&(id.clone(), task.clone(), node))
            .or_else(|| self.by_resource.get(&(id, task.clone())))
            .or_else(|| self.by_agent.get(&(agent, task)))
            .copied()
    }
}
