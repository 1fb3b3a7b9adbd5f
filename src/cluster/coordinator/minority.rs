//! Quorum loss: the node derives a local CIB in which all other nodes are offline. The policy
//! engine then applies `no-quorum-policy` to the local resources. // ARCHITECTURE.md, promise 5

use crate::cib::Cib;
use crate::terms::NodeId;
use crate::xml::Element;

/// Returns the CIB as a partitioned node sees it: no quorum, itself as DC, all other nodes offline.
pub fn isolated_cib(cib: &Cib, me: NodeId) -> Cib {
    let mut root = cib.root().clone();
    root.set("have-quorum", "0");
    root.set("dc-uuid", &me.to_string());
    if let Some(status) = root.child_mut("status") {
        for state in status.children_mut() {
            if state.tag() != "node_state" {
                continue;
            }
            match state.id() == Some(me.to_string().as_str()) {
                true => mark_online(state),
                false => mark_offline(state),
            }
        }
    }
    Cib::new(root)
}

/// Returns the CIB with `stop-all-resources` set, for a node that shuts down without the cluster's
/// help.
pub fn with_all_resources_stopped(cib: &Cib) -> Cib {
    let option = Element::new("nvpair")
        .with("id", "leaving-stop-all-resources")
        .with("name", "stop-all-resources")
        .with("value", "true");
    let set = Element::new("cluster_property_set")
        .with("id", "leaving")
        .with_child(option);
    crate::cib::apply(
        cib,
        &crate::cib::Command::modify("crm_config", set).or_create(),
    )
    .cib
}

/// Returns the CIB that the majority would see if this node were lost unexpectedly.
pub fn with_node_lost(cib: &Cib, lost: NodeId) -> Cib {
    let mut root = cib.root().clone();
    root.set("have-quorum", "1");
    let lost = lost.to_string();
    if let Some(status) = root.child_mut("status") {
        let states = status.children_mut();
        states
            .filter(|s| s.tag() == "node_state" && s.id() == Some(lost.as_str()))
            .for_each(mark_offline);
    }
    Cib::new(root)
}

/// Marks this node as online, so that its resources can be stopped. The majority may have recorded
/// the node as lost before contact ended, and the policy engine schedules nothing on a lost node.
fn mark_online(state: &mut Element) {
    for name in ["in_ccm", "crmd"] {
        if matches!(state.get(name), None | Some("0" | "false" | "offline")) {
            state.set(name, "1");
        }
    }
    for name in ["join", "expected"] {
        state.set(name, "member");
    }
}

/// Marks a node as offline.
pub(super) fn mark_offline(state: &mut Element) {
    for (name, value) in [("in_ccm", "0"), ("crmd", "0"), ("join", "down")] {
        state.set(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::status::node_state::NodeState;
    use crate::xml::Limits;

    #[test]
    fn node_declared_lost_is_online_in_its_local_cib() {
        let text = r#"<cib><configuration/><status>
            <node_state id="1" uname="h1" in_ccm="1700000000" crmd="1700000000" join="member" expected="member"/>
            <node_state id="2" uname="h2" in_ccm="0" crmd="0" join="down" expected="member"/></status></cib>"#;
        let cib = Cib::parse(text, &Limits::default()).expect("a CIB");
        let states = NodeState::all(&isolated_cib(&cib, NodeId(2)));
        let active: Vec<_> = states
            .iter()
            .map(|s| (s.name.as_str(), s.is_active()))
            .collect();
        assert_eq!(active, [("h1", false), ("h2", true)]);
    }
}
