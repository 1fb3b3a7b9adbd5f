//! Fencing-related checks for changes: manual confirmation, and resources that wait for a fence
//! device.

use crate::{
    cib::{
        Cib,
        config::{automatic::AUTO_FENCING, options},
        status::node_state::NodeState,
    },
    clock,
    ops::facts::facts_of,
    policy::{
        NodeIdx,
        facts::{Facts, NodeKind},
    },
    rpc::ClusterStatus,
    xml::Element,
};

/// Returns the warning shown before an operator confirms that a node is off.
pub fn manual_confirmation_warning(name: &str) -> String {
    format!(
        "You confirm that {name} is off: it is powered down or has been rebooted. If it is still \
         running, recovered resources will be active twice and shared data will be destroyed."
    )
}

/// Whether the cluster is in two-node mode, without a witness. In this mode, the local CIB may be
/// older than the peer's CIB.
pub fn is_two_node_mode(status: Option<&ClusterStatus>) -> bool {
    status.is_some_and(|status| status.more.is_two_node_mode())
}

/// If the node needs no manual confirmation, returns the reason.
pub fn why_confirmation_unneeded(
    cib: &Cib,
    facts: &Facts,
    at: NodeIdx,
    status: Option<&ClusterStatus>,
) -> Option<String> {
    let it = &facts.nodes[at];
    let name = it.name.as_str();
    if is_two_node_mode(status) {
        return None;
    }
    let states = NodeState::all(cib);
    let mut own = states.iter().filter(|state| state.id == *it.id);
    if own.any(NodeState::is_active) {
        return Some(format!("{name} is up according to the cluster status"));
    }
    let known_off = facts.node_kind(at) == NodeKind::Cluster && !it.unclean;
    known_off.then(|| format!("{name} is known to be off: no confirmation is needed"))
}

/// If the node cannot be fenced, returns the reason.
pub(super) fn why_unfenceable(cib: &Cib, name: &str) -> Option<String> {
    let facts = facts_of(cib);
    let why = match (facts.options.fencing_enabled, facts.fence_device_known) {
        (true, true) => return None,
        (false, _) => "fencing is off (stonith-enabled=false)",
        (true, false) => "there is no fence device",
    };
    Some(format!("{name} can't be fenced: {why}"))
}

/// Returns a warning if a change adds what fencing keeps from starting, or a device that is not used.
pub(super) fn fencing_warning(old: &Element, new: &Element) -> Option<&'static str> {
    let devices = |root: &Element| {
        let all = root.descend(&["configuration", "resources"]).into_iter();
        (all.flat_map(Element::descendants))
            .filter(|it| it.get("class") == Some("stonith"))
            .count()
    };
    let is_unused = || {
        let cib = Cib::new(new.clone());
        !clock::effective_options(&cib).fencing_enabled() && !options::boolean(&cib, AUTO_FENCING)
    };
    missing_fence_device_warning(old, new).or_else(|| {
        (devices(new) > devices(old) && is_unused())
            .then_some("fencing is off, so no device is used until you set stonith-enabled=true")
    })
}

/// Returns a warning if newly added resources cannot start because no fence device is configured.
pub(super) fn missing_fence_device_warning(old: &Element, new: &Element) -> Option<&'static str> {
    let count_resources = |root: &Element| {
        let all = root.descendants().filter(|it| it.tag() == "primitive");
        all.filter(|it| it.get("class") != Some("stonith")).count()
    };
    if count_resources(new) <= count_resources(old) {
        return None;
    }
    let facts = facts_of(&Cib::new(new.clone()));
    (facts.options.fencing_enabled && !facts.fence_device_known).then_some(
        "no resource can start yet: fencing is on, but there is no fence device. Configure one (`crm configure primitive fence1 \
         stonith:AGENT params ...`), or disable fencing: `crm configure property stonith-enabled=false`",
    )
}
