//! Keeps new work away from a node that commands cannot reach. A command for it would wait until
//! the node counts as lost, and so cost it the resources that it runs.

use std::collections::BTreeSet;

use crate::cib::Cib;
use crate::coordinator::{cib_diff, ownership};
use crate::degradation::Degradation;
use crate::xml::Element;

/// Returns the CIB with a ban from each unreachable node for every resource that does not run there.
pub(super) fn with_bans(cib: Cib) -> Cib {
    let states = cib.status().into_iter().flat_map(Element::children);
    let unreachable = states.filter(|it| Degradation::read(it) == Some(Degradation::Unreachable));
    let mut bans = Vec::new();
    for state in unreachable {
        let (Some(id), Some(name)) = (state.id(), state.get("uname")) else {
            continue;
        };
        let history = cib_diff::resources_of(state).into_iter();
        let running = history
            .flat_map(Element::children)
            .filter(|it| cib_diff::may_run(it));
        let owned = ownership::owners_on(&cib, id).map(|it| it.resource());
        let active: BTreeSet<&str> = (running.filter_map(Element::id).chain(owned))
            .map(|id| id.split_once(':').map_or(id, |(base, _)| base))
            .collect();
        let resources = cib.section("resources").into_iter();
        let absent = (resources.flat_map(Element::children))
            .filter(|it| !it.is("template") && !is_active(it, &active));
        bans.extend(absent.filter_map(Element::id).map(|rsc| {
            Element::new("rsc_location")
                .with("id", format!("degraded-{rsc}-on-{name}"))
                .with("rsc", rsc)
                .with("node", name)
                .with("score", "-INFINITY")
        }));
    }
    if bans.is_empty() {
        return cib;
    }
    let mut root = cib.root().clone();
    let constraints = root
        .child_or_new("configuration")
        .child_or_new("constraints");
    bans.into_iter().for_each(|ban| constraints.push(ban));
    Cib::new(root)
}

/// Whether any part of a top-level resource is among the active ones.
fn is_active(resource: &Element, active: &BTreeSet<&str>) -> bool {
    let id = resource.id().unwrap_or_default();
    let is_replica = |it: &&str| {
        it.strip_prefix(id)
            .is_some_and(|rest| rest.starts_with('-'))
    };
    let parts = resource.descendants().filter(|it| it.is("primitive"));
    let mut parts = parts.filter_map(Element::id).chain([id]);
    parts.any(|id| active.contains(id)) || resource.is("bundle") && active.iter().any(is_replica)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn banned(cause: &str) -> Vec<String> {
        let op = |task: &str, call: i32, rc: i32| {
            format!(
                r#"<lrm_rsc_op operation="{task}" interval="0" call-id="{call}" rc-code="{rc}"/>"#
            )
        };
        let history = [
            ("member", op("start", 2, 0)),
            ("instance:1", op("monitor", 1, 0)),
            ("box-podman-0", op("start", 2, 0)),
            ("starting", op("start", -1, 193) + &op("monitor", 1, 7)),
            ("stopped", op("start", 3, 1) + &op("stop", 4, 0)),
            ("probed", op("monitor", 1, 7)),
        ]
        .map(|(id, ops)| format!(r#"<lrm_resource id="{id}">{ops}</lrm_resource>"#))
        .concat();
        let text = format!(
            r#"<cib><configuration><resources>
            <group id="group"><primitive id="member"/></group>
            <clone id="clone"><primitive id="instance"/></clone><bundle id="box"/>
            <primitive id="starting"/><primitive id="stopped"/><primitive id="probed"/>
            <primitive id="owned"/><primitive id="new"/><template id="template"/>
            </resources></configuration><status>
            <node_state id="2" uname="h2" degraded="{cause}">
            <lrm><lrm_resources>{history}</lrm_resources></lrm></node_state>
            <ownership><owner id="owned@2" resource="owned" node-id="2"/></ownership>
            </status></cib>"#
        );
        let root = crate::xml::parse(text.as_bytes(), &crate::xml::Limits::STORED).unwrap();
        let cib = with_bans(Cib::new(root));
        let bans = cib
            .section("constraints")
            .into_iter()
            .flat_map(Element::children);
        bans.map(|it| it.get("rsc").unwrap().to_owned()).collect()
    }

    #[test]
    fn unreachable_node_keeps_its_resources_and_gets_no_others() {
        assert_eq!(banned("unreachable"), ["stopped", "probed", "new"]);
        assert!(banned("disk").is_empty() && banned("").is_empty());
    }
}
