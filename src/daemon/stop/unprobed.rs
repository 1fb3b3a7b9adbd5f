//! Finds the resources that the guard would stop, but that the executor does not know as active.
//!
//! That is the state between a daemon restart or a refresh and the probe. The coordinator takes
//! such a resource for stopped, so a clean shutdown would let it start a second copy.

use std::collections::BTreeSet;

use crate::cib::Cib;
use crate::clock::{input_at, wall_s};
use crate::policy::facts::{self, ResourceKind};
use crate::terms::{NodeName, RscId};

/// Returns those of the `guarded` resources that are not `active` and that a shutdown must stop.
pub(crate) fn find_unprobed(
    mut guarded: BTreeSet<RscId>,
    active: &[RscId],
    cib: &Cib,
    node: &NodeName,
) -> Vec<String> {
    for rsc in active {
        guarded.remove(rsc);
    }
    if guarded.is_empty() {
        return Vec::new();
    }
    let managed = managed_on(cib, node);
    (guarded.intersection(&managed).map(ToString::to_string)).collect()
}

/// Returns the primitives that the cluster may stop on a node, as the executor names them.
fn managed_on(cib: &Cib, node: &NodeName) -> BTreeSet<RscId> {
    let facts = facts::read(cib.root(), &input_at(wall_s()));
    if (facts.nodes.iter()).any(|it| it.name == *node && it.maintenance) {
        return BTreeSet::new();
    }
    let managed = facts.rscs.iter().filter(|rsc| {
        matches!(rsc.kind, ResourceKind::Primitive)
            && rsc.flags.managed
            && !(rsc.flags.fence_device || rsc.flags.connection)
    });
    let name = |rsc: &facts::Rsc| match rsc.flags.unique {
        true => rsc.id.clone(),
        false => rsc.id.base().into(),
    };
    managed.map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_managed_resources_without_a_result_are_unprobed() {
        let text = "<cib><configuration><crm_config/><nodes><node id='1' uname='h1'/>\
            <node id='2' uname='h2'><instance_attributes id='a'>\
            <nvpair id='m' name='maintenance' value='true'/></instance_attributes></node></nodes>\
            <resources><clone id='webs'><primitive id='web' AGENT/></clone>\
            <primitive id='db' AGENT/><primitive id='probed' AGENT/><primitive id='stopped' AGENT/>\
            <primitive id='unmanaged' AGENT><meta_attributes id='b'>\
            <nvpair id='u' name='is-managed' value='false'/></meta_attributes></primitive>\
            </resources><constraints/></configuration><status>\
            <node_state id='2' uname='h2' in_ccm='true' crmd='online' join='member'/></status></cib>";
        let text = text.replace("AGENT", "class='ocf' provider='systole' type='Dummy'");
        let cib = Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed");
        let unprobed_on = |node: &str| {
            let guarded = ["web", "db", "probed", "unmanaged", "deleted"].map(RscId::from);
            find_unprobed(guarded.into(), &["probed".into()], &cib, &node.into())
        };
        assert_eq!(unprobed_on("h1"), ["db", "web"]);
        assert!(unprobed_on("h2").is_empty());
    }
}
