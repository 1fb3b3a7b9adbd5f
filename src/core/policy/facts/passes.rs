//! The order of passes over the status section. One node's history can determine whether another
//! node's history is trusted (rules/input §19).

use super::{Facts, mapping, online};
use crate::policy::causes::Cause;
use crate::policy::index::NodeIdx;
use crate::terms::Role;
use crate::xml::Element;

/// Reads the status section. // rules/input §19
pub(super) fn read_status(facts: &mut Facts, status: &Element, dc_uuid: Option<&str>) {
    online::first_pass(facts, status, dc_uuid);
    while history_pass(facts, status, dc_uuid, false) {}
    history_pass(facts, status, dc_uuid, facts.options.fencing_enabled);
    // `container_stops` is stored newest first, so reverse it to stop the containers in the order
    // in which their failures were read. // rules/input §19 step 4
    for container in std::mem::take(&mut facts.context.container_stops)
        .into_iter()
        .rev()
    {
        if let Some(node) = facts.current_node(container) {
            facts.request_stop(
                container,
                node,
                Cause::Implied("a bundle replica failed in this container"),
            );
        }
    }
    for node in facts.node_order.clone() {
        if !facts.nodes[node].pacemaker_remote {
            continue;
        }
        if let Some(connection) = facts.nodes[node]
            .connection
            .filter(|_| facts.nodes[node].shutdown)
        {
            facts.rscs[connection].next_role = Role::Stopped;
        }
        if !facts.nodes[node].unpacked {
            online::determine_remote_online(facts, node);
        }
    }
}

/// Reads every node history that can be read now. Returns whether there was any.
fn history_pass(facts: &mut Facts, status: &Element, dc_uuid: Option<&str>, fence: bool) -> bool {
    let mut progressed = false;
    for state in status.children_named("node_state") {
        let (Some(id), Some(name)) = (state.get("id"), state.get("uname")) else {
            continue;
        };
        let Some(node) = facts.find_node(id, Some(name)) else {
            continue;
        };
        if facts.nodes[node].unpacked || !(fence || can_read_history(facts, node)) {
            continue;
        }
        if facts.nodes[node].pacemaker_remote {
            online::determine_remote_online(facts, node);
            online::read_remote_attributes(facts, node, state, dc_uuid);
        }
        facts.nodes[node].unpacked = true;
        progressed = true;
        if let Some(resources) = state.descend(&["lrm", "lrm_resources"]) {
            mapping::read_node(facts, node, resources);
        }
    }
    progressed
}

fn can_read_history(facts: &Facts, node: NodeIdx) -> bool {
    let node_facts = &facts.nodes[node];
    let started = |rsc| facts.rscs[rsc].role == Role::Started;
    if facts.is_guest(node) {
        let container = facts.host_container(node);
        return node_facts.connection.is_some_and(started) && container.is_some_and(started);
    }
    if node_facts.pacemaker_remote {
        return node_facts
            .connection
            .is_some_and(|connection| started(connection) || facts.options.shutdown_lock);
    }
    facts.options.fencing_enabled || facts.options.shutdown_lock || node_facts.online
}
