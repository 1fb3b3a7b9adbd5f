//! Detects resources that may still run on an unreachable remote node. Pure.
//!
//! A lost member stops its resources when its lease expires. A remote node has no lease and keeps
//! running them; only fencing or a manual confirmation proves that they have stopped. With fencing
//! disabled, the policy engine ignores the history of a disconnected node and would start its
//! resources elsewhere. The coordinator therefore checks that history itself.
//! // ARCHITECTURE.md, promise 2

use crate::cib::Cib;
use crate::cib::status::history::{self, Entry};
use crate::graph::{Action, Task};
use crate::terms::{NodeName, Verb};
use crate::xml::Element;

/// For a start or promote action, returns a remote node, other than the action's target, on which
/// the resource may still be active. By the time a start is dispatched, all stops ordered before it
/// have completed and are in the history.
pub(super) fn possibly_active_remote(cib: &Cib, action: &Action) -> Option<NodeName> {
    let (rsc, node) = (action.rsc.as_ref()?, action.node.as_ref()?);
    let starts = matches!(action.task, Task::Resource(Verb::Start | Verb::Promote));
    // Skip clones: a clone may run on several nodes, and the history does not show which instance
    // runs on which node.
    if !starts || action.meta("clone").is_some() {
        return None;
    }
    remote_node_names(cib)
        .filter(|remote| *remote != &*node.uuid)
        .find(|remote| {
            let mut all = history::of_node(cib, remote);
            all.retain(|entry| entry.op.rsc == rsc.id);
            is_active(&all)
        })
        .map(NodeName::from)
}

/// Returns the remote nodes that have their own connection resource. Guests are excluded: their
/// resources stop with the guest, which is itself a resource.
pub(crate) fn remote_node_names(cib: &Cib) -> impl Iterator<Item = &str> {
    // This runs for every start, and most clusters have no remote node.
    let mut states = cib.status().into_iter().flat_map(Element::children);
    let has_remote = states.any(|state| state.get("remote_node") == Some("true"));
    let all = cib.section("resources").filter(|_| has_remote).into_iter();
    let connection = |e: &&Element| {
        e.is("primitive")
            && e.get("provider") == Some("pacemaker")
            && e.get("type") == Some("remote")
    };
    let ids = all
        .flat_map(Element::descendants)
        .filter(connection)
        .filter_map(Element::id);
    ids.filter(|id| {
        let state = cib.status().and_then(|s| s.child_by_id("node_state", id));
        state.is_some_and(|state| state.get("remote_node") == Some("true"))
    })
}

/// Whether the resource may be active, judging by its latest result and any pending operation.
/// // rules/cluster §13.6
fn is_active(entries: &[Entry]) -> bool {
    let activates = |entry: &Entry| {
        let activates = matches!(
            entry.op.task,
            Verb::Start | Verb::Promote | Verb::MigrateFrom
        );
        entry.is_pending() && activates
    };
    if entries.iter().any(activates) {
        return true;
    }
    let done = entries.iter().filter(|entry| !entry.is_pending());
    let Some(last) = done.max_by_key(|entry| entry.call_id) else {
        return false;
    };
    let stopped = matches!(last.op.task, Verb::Stop | Verb::MigrateTo) && last.rc == 0;
    !(stopped || matches!(last.rc, 5..=7))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::{ActionId, ActionKind, NodeRef, RscRef};

    fn cib(op: &str) -> Cib {
        let text = format!(
            r#"<cib><configuration><crm_config/><nodes/><constraints/><resources>
            <primitive id="r" class="ocf" provider="pacemaker" type="remote"/>
            </resources></configuration><status>
            <node_state id="r" uname="r" remote_node="true"><lrm id="r"><lrm_resources>
            <lrm_resource id="a" class="ocf" provider="x" type="y">{op}</lrm_resource>
            </lrm_resources></lrm></node_state></status></cib>"#
        );
        Cib::new(crate::xml::parse(text.as_bytes(), &crate::xml::Limits::CIB).expect("XML"))
    }

    fn entry(task: &str, call: i64, rc: i32, status: i32) -> String {
        format!(
            r#"<lrm_rsc_op id="{task}{call}" operation="{task}" interval="0" call-id="{call}" rc-code="{rc}" op-status="{status}"/>"#
        )
    }

    fn start_on(node: &str) -> Action {
        let start = Task::Resource(Verb::Start);
        let mut action = Action::new(ActionId(1), ActionKind::Resource, start, "a_start_0");
        action.node = Some(NodeRef {
            name: NodeName::from(node),
            uuid: node.into(),
        });
        action.rsc = Some(
            RscRef {
                id: "a".into(),
                long_id: None,
                class: "ocf".into(),
                provider: None,
                kind: "y".into(),
            }
            .into(),
        );
        action
    }

    #[test]
    fn resource_on_unreachable_remote_node_is_not_started_elsewhere() {
        let on = |op: &str, node: &str| possibly_active_remote(&cib(op), &start_on(node));
        let started = entry("start", 5, 0, 0);
        assert_eq!(on(&started, "1"), Some(NodeName::from("r")));
        assert_eq!(on(&started, "r"), None);
        let stopped = started.clone() + &entry("stop", 6, 0, 0);
        assert_eq!(on(&stopped, "1"), None);
        let begun = stopped + &entry("start", -1, 193, -1);
        assert_eq!(on(&begun, "1"), Some(NodeName::from("r")));
        assert_eq!(on(&entry("monitor", 2, 7, 0), "1"), None);
        let failed_stop = started + &entry("stop", 6, 1, 0);
        assert_eq!(on(&failed_stop, "1"), Some(NodeName::from("r")));
    }
}
