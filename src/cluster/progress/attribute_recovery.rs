//! Whether a node attribute that cannot be written, such as that of `ping`, holds up a recovery
//! (pure).

use std::collections::BTreeSet;

use crate::cib::{self, Cib, Command};
use crate::graph::Action;
use crate::policy;
use crate::terms::Verb;

/// Whether the policy engine would start or promote a resource because of `write`.
pub(super) fn waits_for(cib: &Cib, write: &Command, input: &policy::Input) -> bool {
    let activations = |cib: &Cib| -> BTreeSet<String> {
        let graph = policy::schedule(cib.root(), input).graph;
        let activates = |it: &&Action| it.task == Verb::Start || it.task == Verb::Promote;
        let describe = |it: &Action| Some(format!("{} {}", it.op()?, it.node.as_ref()?.name));
        graph
            .actions()
            .filter(activates)
            .filter_map(describe)
            .collect()
    };
    !activations(&cib::apply(cib, write).cib).is_subset(&activations(cib))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::status::{attribute, node_state::NodeIdentity};
    use crate::xml::Limits;

    #[test]
    fn only_an_attribute_that_moves_a_resource_holds_up_a_recovery() {
        let state = |id, name| {
            format!(
                r#"<node_state id="{id}" uname="{name}" in_ccm="true" crmd="online" join="member"
                expected="member"/>"#
            )
        };
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0" epoch="1" num_updates="0" admin_epoch="0"
            have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes>
            <resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources>
            <constraints><rsc_location id="l" rsc="web"><rule id="r" score="-INFINITY">
            <expression id="e" attribute="pingd" operation="eq" value="0"/></rule></rsc_location>
            </constraints></configuration><status>{}{}</status></cib>"#,
            state(1, "a"),
            state(2, "b"),
        );
        let cib = Cib::parse(text, &Limits::default()).expect("valid XML");
        let waits = |name, value| {
            let write = attribute::set(&NodeIdentity::new(1, "a"), None, name, Some(value));
            waits_for(&cib, &write, &policy::Input::at(1_700_000_000))
        };
        assert!(waits("pingd", "0"));
        assert!(!waits("pingd", "1"));
        assert!(!waits("load", "0"));
    }
}
