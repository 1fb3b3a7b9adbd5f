//! Desired and actual state of each service, used to measure outages.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::Cib;
use crate::policy::RscIdx;
use crate::policy::facts::{Facts, ResourceKind};
use crate::terms::Role;
use crate::xml::Element;

use super::problems::is_target_stopped;

/// State of a primitive or bundle, identified by its configured id.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceState {
    /// Whether the resource should run: it is managed, not disabled, and not waiting for a ticket
    /// held by another site.
    pub wanted: bool,
    /// Whether the resource is in service on some node. A promotable clone is in service only if it
    /// has a promoted instance.
    pub runs: bool,
    /// Nodes on which it is in service.
    pub on: Vec<String>,
}

/// Returns all services by id, and the offline nodes.
pub fn service_states(
    cib: &Cib,
    facts: &Facts,
) -> (BTreeMap<String, ServiceState>, BTreeSet<String>) {
    let waiting = resources_without_ticket(cib, facts);
    let mut found: BTreeMap<String, ServiceState> = BTreeMap::new();
    for top in facts.top.iter().copied() {
        let it = &facts.rscs[top];
        let parts = match &it.kind {
            // A bundle has the state of its containers, because all other components of the bundle
            // depend on the containers.
            ResourceKind::Bundle(bundle) => {
                bundle.replicas.iter().map(|one| one.container).collect()
            }
            _ => facts.leaves(top),
        };
        for part in parts {
            let id = match it.kind {
                ResourceKind::Bundle(_) => &it.xml_id,
                _ => &facts.rscs[part].xml_id,
            };
            if facts.rscs[part].flags.removed {
                continue;
            }
            let service = found.entry(id.to_string()).or_default();
            service.wanted |= should_run(facts, part, &waiting);
            for node in serving_nodes(facts, part) {
                service.runs = true;
                service.on.push(node);
            }
        }
    }
    let offline = facts.nodes.iter().filter(|node| !node.online);
    let offline = offline.map(|node| node.name.to_string()).collect();
    (found, offline)
}

fn should_run(facts: &Facts, rsc: RscIdx, waiting: &BTreeSet<&str>) -> bool {
    let mut at = Some(rsc);
    while let Some(here) = at {
        if waiting.contains(facts.rscs[here].xml_id.as_str()) {
            return false;
        }
        at = facts.rscs[here].parent;
    }
    facts.rscs[rsc].flags.managed && !is_target_stopped(facts, rsc)
}

/// Returns the nodes on which the resource is in service. Lost nodes are excluded, whether fenced
/// or not.
fn serving_nodes(facts: &Facts, rsc: RscIdx) -> Vec<String> {
    let it = &facts.rscs[rsc];
    let top = &facts.rscs[facts.top_of(rsc)];
    let promotes = top.flags.promotable && top.target_role != Some(Role::Unpromoted);
    if it.flags.failed && !it.flags.failure_ignored || promotes && it.role != Role::Promoted {
        return Vec::new();
    }
    let nodes = it.active.iter().map(|node| &facts.nodes[*node]);
    let online = nodes.filter(|node| node.online && !node.unclean);
    online.map(|node| node.name.to_string()).collect()
}

/// Returns the resources that need a ticket that this site does not hold. Another site runs these
/// resources.
fn resources_without_ticket<'c>(cib: &'c Cib, facts: &Facts) -> BTreeSet<&'c str> {
    let constraints = cib.root().descend(&["configuration", "constraints"]);
    let constraints = constraints.into_iter();
    let tickets = constraints.flat_map(|all| all.children_named("rsc_ticket"));
    let missing = tickets.filter(|constraint| {
        let ticket = constraint.get("ticket").unwrap_or_default();
        let mut states = facts.tickets.iter();
        !states.any(|(id, ticket_state)| {
            let id: &str = id.as_ref();
            id == ticket && ticket_state.granted && !ticket_state.standby
        })
    });
    let named = missing.flat_map(Element::descendants);
    named
        .filter_map(|element| match element.tag() {
            "rsc_ticket" => element.get("rsc"),
            "resource_ref" => element.id(),
            _ => None,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::facts::facts_of;
    use crate::xml::Limits;

    fn of(more: &str, constraints: &str, history: &str) -> String {
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0"><configuration><crm_config/><nodes><node id="1" uname="h1"/>
            <node id="2" uname="h2"/></nodes><resources><primitive id="d" class="ocf" provider="pacemaker" type="Dummy">
            <meta_attributes id="m">{more}</meta_attributes></primitive></resources><constraints>{constraints}</constraints>
            </configuration><status><node_state id="1" uname="h1" in_ccm="true" crmd="online" join="member"
            expected="member"><lrm id="1"><lrm_resources><lrm_resource id="d" class="ocf" provider="pacemaker" type="Dummy">
            {history}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        );
        let cib = Cib::parse(&text, &Limits::STORED).expect("test XML is valid");
        let (services, offline) = service_states(&cib, &facts_of(&cib));
        assert_eq!(offline.into_iter().collect::<Vec<_>>(), ["h2"]);
        let service = &services["d"];
        format!(
            "{} {} {}",
            service.wanted,
            service.runs,
            service.on.join(",")
        )
    }

    #[test]
    fn service_is_wanted_unless_stopped_unmanaged_or_without_ticket() {
        let op = |task: &str, rc: i32| {
            format!(
                r#"<lrm_rsc_op id="d_last_0" operation_key="d_{task}_0" operation="{task}" call-id="3" rc-code="{rc}"
                op-status="0" interval="0" transition-key="1:1:0:x" transition-magic="0:{rc};1:1:0:x"/>"#
            )
        };
        let off = r#"<nvpair id="t" name="target-role" value="Stopped"/>"#;
        let unmanaged = r#"<nvpair id="t" name="is-managed" value="false"/>"#;
        let ticket = r#"<rsc_ticket id="c" rsc="d" ticket="site"/>"#;
        for (more, constraints, history, expected) in [
            ("", "", op("start", 0), "true true h1"),
            ("", "", op("stop", 0), "true false "),
            ("", "", String::new(), "true false "),
            (off, "", op("stop", 0), "false false "),
            (unmanaged, "", op("stop", 0), "false false "),
            ("", ticket, op("stop", 0), "false false "),
        ] {
            assert_eq!(
                of(more, constraints, &history),
                expected,
                "{more} {history}"
            );
        }
    }
}
