//! Whether an undelivered notification can hold up a recovery (pure).

use crate::cib::Cib;
use crate::graph::{Action, ActionKind};
use crate::policy;
use crate::terms::Verb;

/// Whether the policy engine plans more than to add replicas, as it does when a node joins.
///
/// Every other action counts, because the plan does not show what waits for a post-notification.
pub(super) fn is_planned(cib: &Cib, input: &policy::Input) -> bool {
    let graph = policy::schedule(cib.root(), input).graph;
    graph.actions().any(|it| !can_wait(it))
}

fn can_wait(action: &Action) -> bool {
    action.kind == ActionKind::Pseudo
        || action.task == Verb::Notify
        || action.task == Verb::Monitor
        || action
            .rsc
            .as_ref()
            .is_some_and(|it| &*it.class == "stonith")
        || action.task == Verb::Start && is_replica(action)
}

/// A new instance may be the only one that can be promoted, and a unique one is a service of its own.
fn is_replica(action: &Action) -> bool {
    let promoted = action.meta("notify_promoted_uname").unwrap_or_default();
    let lacks_primary = action.meta("promoted_max").is_some() && promoted.trim().is_empty();
    action.meta("clone").is_some()
        && action.meta("globally_unique") == Some("false")
        && !lacks_primary
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    const PROMOTABLE: &str = r#"<nvpair id="p" name="promotable" value="true"/>"#;
    const UNIQUE: &str = r#"<nvpair id="u" name="globally-unique" value="true"/>"#;
    const WEB: &str = r#"<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/>"#;

    /// Node `b` has joined. `operation` was the last one of the clone's instance on node `a`.
    fn is_planned_after(operation: &str, meta: &str, score: i32, other: &str) -> bool {
        let id = if meta == UNIQUE { "db:0" } else { "db" };
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0" epoch="1" num_updates="0" admin_epoch="0"
            have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"><instance_attributes id="a">
            <nvpair id="s" name="master-db" value="{score}"/></instance_attributes></node>
            <node id="2" uname="b"/></nodes>
            <resources><clone id="db-clone"><meta_attributes id="m">
            <nvpair id="n" name="notify" value="true"/>{meta}</meta_attributes>
            <primitive id="db" class="ocf" provider="heartbeat" type="Stateful"/></clone>{other}
            </resources><constraints/></configuration><status>
            <node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="1"><lrm_resources>
            <lrm_resource id="{id}" class="ocf" provider="heartbeat" type="Stateful">
            <lrm_rsc_op id="db_last_0" operation_key="{id}_{operation}_0" operation="{operation}"
            call-id="1" rc-code="0" op-status="0" interval="0" crm_feature_set="3.20.0"
            transition-key="1:1:0:00000000-0000-0000-0000-000000000000"
            op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource></lrm_resources></lrm>
            </node_state>
            <node_state id="2" uname="b" in_ccm="true" crmd="online" join="member" expected="member"/>
            </status></cib>"#
        );
        let cib = Cib::parse(text, &Limits::default()).expect("valid XML");
        let input = policy::Input::at(1_700_000_000);
        let graph = policy::schedule(cib.root(), &input).graph;
        assert!(graph.actions().any(|it| it.task == Verb::Notify));
        is_planned(&cib, &input)
    }

    #[test]
    fn a_further_replica_is_no_recovery() {
        assert!(!is_planned_after("start", "", 0, ""));
        assert!(!is_planned_after("promote", PROMOTABLE, 10, ""));
    }

    #[test]
    fn anything_that_provides_a_service_is_a_recovery() {
        assert!(is_planned_after("start", "", 0, WEB));
        assert!(is_planned_after("start", UNIQUE, 0, ""));
        assert!(is_planned_after("start", PROMOTABLE, 10, ""));
        assert!(is_planned_after("start", PROMOTABLE, -1, ""));
    }
}
