//! Quorum loss: the node derives a local CIB in which all other nodes are offline. The policy
//! engine then applies `no-quorum-policy` to the local resources. // ARCHITECTURE.md, promise 5

use crate::cib::Cib;
use crate::policy::EffectiveOptions;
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

/// Returns the local CIB of a node that starts without quorum. Its history is that of an earlier
/// incarnation, so it probes everything.
pub fn cold_start_cib(cib: &Cib, me: NodeId) -> Cib {
    let mut root = isolated_cib(cib, me).into_root();
    let me = me.to_string();
    let states = root.child_or_new("status").children_mut();
    for state in states.filter(|it| it.is("node_state") && it.id() == Some(&me)) {
        state.retain_children(|part| !part.is("lrm") && !part.is("transient_attributes"));
    }
    Cib::new(root)
}

/// Returns the CIB without this node's shutdown request.
pub fn without_shutdown_request(cib: &Cib, me: NodeId) -> Cib {
    let (mut root, me) = (cib.root().clone(), me.to_string());
    let states = root.child_or_new("status").children_mut();
    for state in states.filter(|it| it.is("node_state") && it.id() == Some(&me)) {
        let attributes = state
            .children_mut()
            .filter(|it| it.is("transient_attributes"));
        for set in attributes.flat_map(Element::children_mut) {
            set.retain_children(|pair| pair.get("name") != Some("shutdown"));
        }
    }
    Cib::new(root)
}

/// Returns the policy engine's input on an isolated node. If the node must stop its resources, all
/// other nodes appear as cleanly shut down. Otherwise a local stop could be ordered after a stop on
/// an unreachable node, and would never run.
pub(super) fn isolated_planning_input(cib: &Cib, options: &EffectiveOptions, me: NodeId) -> Cib {
    if options.tolerates_quorum_loss() {
        return cib.clone();
    }
    let (mut root, me) = (cib.root().clone(), me.to_string());
    let states = root.child_or_new("status").children_mut();
    for state in states.filter(|it| it.is("node_state") && it.id() != Some(&me)) {
        state.retain_children(|part| !part.is("lrm"));
        state.set("expected", "down");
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
    let mut root = cib.root().clone();
    let crm_config = root
        .child_or_new("configuration")
        .child_or_new("crm_config");
    // Another set could take precedence.
    crm_config.retain_children(|it| it.id() != set.id());
    for other in crm_config.children_mut() {
        other.retain_children(|pair| pair.get("name") != Some("stop-all-resources"));
    }
    let command = crate::cib::Command::modify("crm_config", set).or_create();
    crate::cib::apply(&Cib::new(root), &command).cib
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

    /// `app` runs on h2 and is ordered after the clone, which has an instance on the isolated h1.
    #[test]
    fn isolated_node_stops_a_clone_that_a_resource_elsewhere_depends_on() {
        let started = |rsc: &str| {
            format!(
                r#"<lrm_resource id="{rsc}" class="ocf" provider="x" type="S"><lrm_rsc_op id="{rsc}_last_0"
                operation="start" call-id="1" rc-code="0" op-status="0" interval="0"/></lrm_resource>"#
            )
        };
        let state = |id: u32, history: String| {
            format!(
                r#"<node_state id="{id}" uname="h{id}" in_ccm="true" crmd="online" join="member"
                expected="member"><lrm id="{id}"><lrm_resources>{history}</lrm_resources></lrm></node_state>"#
            )
        };
        let text = format!(
            r#"<cib validate-with="pacemaker-3.9"><configuration><crm_config/>
            <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes><resources>
            <primitive id="power" class="stonith" type="fence_x"/>
            <clone id="c"><primitive id="base" class="ocf" provider="x" type="S"/></clone>
            <primitive id="app" class="ocf" provider="x" type="S"/></resources>
            <constraints><rsc_order id="o" first="c" then="app"/></constraints>
            </configuration><status>{}{}</status></cib>"#,
            state(1, started("base")),
            state(2, started("base") + &started("app")),
        );
        let cib = Cib::parse(&text, &Limits::default()).expect("a CIB");
        let isolated = isolated_cib(&cib, NodeId(1));
        let stops_base = |cib: &Cib| {
            let graph =
                crate::policy::schedule(cib.root(), &crate::policy::Input::at(1_700_000_000)).graph;
            graph
                .actions()
                .any(|it| it.describe() == "base_stop_0 on h1")
        };
        assert!(!stops_base(&isolated));
        assert!(stops_base(&isolated_planning_input(
            &isolated,
            &EffectiveOptions::default(),
            NodeId(1)
        )));
    }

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
