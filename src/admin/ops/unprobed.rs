//! A node's history is erased when its daemon restarts or a resource is refreshed. Until the probe has
//! finished, the ownership record says what runs there.

use std::collections::BTreeMap;

use systole_protocol::coordinator::ownership::{self, OwnershipEntry};

use crate::{
    cib::{Cib, status::node_state::NodeState},
    xml::Element,
};

/// Returns the CIB with a successful probe for each owned resource that has no result on its node, or
/// `None` if there is no such resource. It is for display, and must not be scheduled.
pub(super) fn with_assumed_probes(cib: &Cib) -> Option<Element> {
    let states = cib.status()?.children_named("node_state");
    let online = states.filter(|it| NodeState::read(it).is_active());
    let histories: BTreeMap<&str, BTreeMap<&str, &Element>> = online
        .filter_map(|state| {
            let all = state.descend(&["lrm", "lrm_resources"]).into_iter();
            let all = all.flat_map(Element::children);
            Some((
                state.id()?,
                all.filter_map(|it| Some((it.id()?, it))).collect(),
            ))
        })
        .collect();
    let is_probe_pending =
        |op: &Element| (op.get("operation"), op.get("op-status")) == (Some("monitor"), Some("-1"));
    let unprobed = ownership::owners(cib).filter(|it| {
        let history = histories
            .get(it.node_id())
            .map(|all| all.get(it.resource()));
        it.has_role()
            && !it.is_pending()
            && history.is_some_and(|it| it.is_none_or(|it| it.children().all(is_probe_pending)))
    });
    let mut root: Option<Element> = None;
    for owner in unprobed {
        let Some(history) = assumed_history(cib, owner) else {
            continue;
        };
        let status = root
            .get_or_insert_with(|| cib.root().clone())
            .child_or_new("status");
        let mut states = status.children_mut();
        let state = states.find(|it| it.is("node_state") && it.id() == Some(owner.node_id()))?;
        let all = state.child_or_new("lrm").child_or_new("lrm_resources");
        all.retain_children(|it| it.id() != history.id());
        all.push(history);
    }
    root
}

fn assumed_history(cib: &Cib, owner: OwnershipEntry<'_>) -> Option<Element> {
    let resources = cib.section("resources")?;
    let primitive = resources.find_id(owner.base_resource())?;
    let template = primitive
        .get("template")
        .and_then(|id| resources.find_id(id));
    let (agent, id) = (template.unwrap_or(primitive), owner.resource());
    let rc = if owner.is_promoted() { "8" } else { "0" };
    let key = format!("0:0:{rc}:00000000-0000-0000-0000-000000000000");
    let probe = Element::new("lrm_rsc_op")
        .with("id", format!("{id}_last_0"))
        .with("operation_key", format!("{id}_monitor_0"))
        .with("operation", "monitor")
        .with("transition-magic", format!("0:{rc};{key}"))
        .with("transition-key", key)
        .with("call-id", "0")
        .with("rc-code", rc)
        .with("op-status", "0")
        .with("interval", "0");
    let history = Element::new("lrm_resource").with("id", id);
    let history = ["class", "provider", "type"]
        .into_iter()
        .fold(history, |it, name| it.with_some(name, agent.get(name)));
    Some(history.with_child(probe))
}
