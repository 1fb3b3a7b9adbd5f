//! Determines the fence devices that a node's fencer may use. Runs only the first two steps of the
//! policy engine. // rules/cluster §16.1

use super::facts::{self, Facts};
use super::index::{NodeIdx, RscIdx};
use super::{Input, constraints};
use crate::cib::upgrade;
use crate::terms::{Role, Score};
use crate::xml::Element;

/// A fence device that a node may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceDevice {
    /// Id of the resource, without an instance number.
    pub id: String,
    /// The fence agent: `TYPE` in `stonith:TYPE`.
    pub agent: String,
    /// Parameters for this node, with rules evaluated. The first value of each name wins.
    pub params: Vec<(String, String)>,
    /// Meta-attribute `provides=unfencing`.
    pub provides_unfencing: bool,
}

/// Returns every fence device that the named node may use, in configuration order. A usable device
/// has the class `stonith`, is not disabled, and is allowed on the node with a score of at least 0.
/// The device need not be active anywhere. // rules/cluster §16.1
#[must_use]
pub fn fence_devices(cib: &Element, input: &Input, node: &str) -> Vec<FenceDevice> {
    let Some(cib) = reduce_to_devices(&upgrade::to_current_syntax(cib)) else {
        return Vec::new();
    };
    let facts = facts::read(&cib, input);
    let Some(node) = facts
        .nodes
        .indexes()
        .find(|at| facts.nodes[*at].name.as_str().eq_ignore_ascii_case(node))
    else {
        return Vec::new();
    };
    let all_constraints = constraints::read(&facts, &cib);
    let usable = facts
        .rscs
        .indexes()
        .filter(|rsc| facts.rscs[*rsc].is_primitive() && facts.rscs[*rsc].flags.fence_device)
        .filter(|rsc| is_first_instance(&facts, *rsc))
        .filter(|rsc| self_and_ancestors(&facts, *rsc).all(|at| !is_disabled(&facts, at)))
        .filter(|rsc| {
            let not_banned = |at| {
                location_score(&facts, &all_constraints, at, node).is_none_or(|s| s >= Score::ZERO)
            };
            self_and_ancestors(&facts, *rsc).all(not_banned)
                && location_score(&facts, &all_constraints, *rsc, node)
                    .is_some_and(|s| s >= Score::ZERO)
        });
    usable.map(|rsc| build_device(&facts, rsc, node)).collect()
}

/// Returns a copy of the CIB that omits the operation history and all resources that cannot be
/// fence devices. Returns `None` if there is no fence device. Every node looks up its fence devices
/// after each configuration change, so the lookup must stay cheap even with many resources.
fn reduce_to_devices(cib: &Element) -> Option<Element> {
    let is_device =
        |e: &Element| e.is("primitive") && (e.get("class") == Some("stonith") || e.has("template"));
    let resources = cib.descend(&["configuration", "resources"])?;
    let wanted = |e: &Element| e.descendants().any(is_device);
    if !resources.children().any(wanted) {
        return None;
    }
    let mut reduced = cib.clone();
    let configuration = reduced.child_mut("configuration")?;
    let resources = configuration.child_mut("resources")?;
    resources.retain_children(|e| e.is("template") || wanted(e));
    // An `id-ref` may point into a resource that was just removed, so use the full CIB.
    if configuration.descendants().any(|e| e.has("id-ref")) {
        return Some(cib.clone());
    }
    if let Some(status) = reduced.child_mut("status") {
        for state in status.children_mut() {
            state.retain_children(|part| !part.is("lrm"));
        }
    }
    Some(reduced)
}

fn build_device(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> FenceDevice {
    let resource = &facts.rscs[rsc];
    let params = facts.params(rsc, Some(node));
    let id = resource.id.as_str();
    FenceDevice {
        id: id.split_once(':').map_or(id, |(base, _)| base).to_owned(),
        agent: resource.agent.kind.to_string(),
        params: params
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect(),
        provides_unfencing: resource.meta.get("provides") == Some("unfencing"),
    }
}

/// Iterates over the resource and its ancestors, nearest first.
fn self_and_ancestors(facts: &Facts, rsc: RscIdx) -> impl Iterator<Item = RscIdx> + '_ {
    std::iter::successors(Some(rsc), |at| facts.rscs[*at].parent)
}

fn is_first_instance(facts: &Facts, rsc: RscIdx) -> bool {
    let id = facts.rscs[rsc].id.as_str();
    id.split_once(':').is_none_or(|(_, number)| number == "0")
}

fn is_disabled(facts: &Facts, rsc: RscIdx) -> bool {
    facts.rscs[rsc].target_role == Some(Role::Stopped)
}

/// Returns the node's score from location constraints, or `None` if the resource is opt-in and no
/// constraint allows the node.
fn location_score(
    facts: &Facts,
    all_constraints: &constraints::Constraints,
    rsc: RscIdx,
    node: NodeIdx,
) -> Option<Score> {
    let given = all_constraints
        .locations
        .iter()
        .filter(|it| it.rsc == rsc && it.role.is_none())
        .flat_map(|it| &it.nodes)
        .filter(|(on, _)| *on == node)
        .map(|(_, score)| *score);
    let base = facts.rscs[rsc].allowed.score(node);
    given.fold(base, |sum, more| Some(sum.unwrap_or(Score::ZERO) + more))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn devices(options: &str, primitive: &str, constraints: &str) -> Vec<FenceDevice> {
        let text = format!(
            r##"<cib validate-with="pacemaker-4.0"><configuration><crm_config>{options}</crm_config>
            <nodes><node id="1" uname="h1"><instance_attributes id="n1"><nvpair id="n1s" name="site" value="west"/>
            </instance_attributes></node><node id="2" uname="h2"/></nodes>
            <resources><primitive id="f" class="stonith" type="fence_x">{primitive}</primitive>
            <primitive id="vip" class="ocf" provider="systole" type="IPaddr2"/></resources>
            <constraints>{constraints}</constraints></configuration><status/></cib>"##
        );
        let cib = crate::xml::parse(text.as_bytes(), &crate::xml::Limits::default())
            .expect("well-formed");
        fence_devices(&cib, &Input::at(1_700_000_000), "h1")
    }

    #[test]
    fn parameters_are_evaluated_for_the_local_node() {
        let found = devices(
            "",
            r##"<instance_attributes id="a" score="2"><rule id="r"><expression id="e" attribute="site"
            operation="eq" value="west"/></rule><nvpair id="a1" name="ip" value="192.0.2.1"/></instance_attributes>
            <instance_attributes id="b" score="1"><nvpair id="b1" name="ip" value="192.0.2.2"/>
            <nvpair id="b2" name="pcmk_host_list" value="h2"/></instance_attributes>"##,
            "",
        );
        let params: Vec<String> = found[0]
            .params
            .iter()
            .map(|(n, v)| format!("{n}={v}"))
            .collect();
        assert_eq!(params, ["ip=192.0.2.1", "pcmk_host_list=h2"]);
        assert_eq!(
            (found[0].id.as_str(), found[0].agent.as_str()),
            ("f", "fence_x")
        );
    }

    #[test]
    fn device_resolves_id_ref_into_another_resource() {
        let text = r##"<cib validate-with="pacemaker-4.0"><configuration><crm_config/><nodes><node id="1" uname="h1"/></nodes>
            <resources><template id="t" class="stonith" type="fence_x"/><primitive id="f" template="t">
            <instance_attributes id-ref="a"/></primitive>
            <primitive id="vip" class="ocf" provider="systole" type="IPaddr2"><instance_attributes id="a">
            <nvpair id="a1" name="ip" value="192.0.2.1"/></instance_attributes></primitive></resources>
            <constraints/></configuration><status/></cib>"##;
        let cib = crate::xml::parse(text.as_bytes(), &crate::xml::Limits::default())
            .expect("well-formed");
        let found = fence_devices(&cib, &Input::at(1_700_000_000), "h1");
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].params, [("ip".into(), "192.0.2.1".into())]);
        assert_eq!(found[0].agent, "fence_x");
    }

    #[test]
    fn location_rule_can_ban_a_device_from_the_node() {
        let by_rule = r##"<rsc_location id="l" rsc="f"><rule id="r" score="-INFINITY"><expression id="e"
            attribute="site" operation="eq" value="west"/></rule></rsc_location>"##;
        assert!(devices("", "", by_rule).is_empty());
        let elsewhere = r##"<rsc_location id="l" rsc="f" node="h2" score="-INFINITY"/>"##;
        assert_eq!(devices("", "", elsewhere).len(), 1);
    }

    #[test]
    fn device_is_unusable_if_not_opted_in_or_stopped() {
        let opt_in = r##"<cluster_property_set id="o"><nvpair id="o1" name="symmetric-cluster"
            value="false"/></cluster_property_set>"##;
        assert!(devices(opt_in, "", "").is_empty());
        let here = r##"<rsc_location id="l" rsc="f" node="h1" score="0"/>"##;
        assert_eq!(devices(opt_in, "", here).len(), 1);
        let stopped = r##"<meta_attributes id="m"><nvpair id="m1" name="target-role" value="Stopped"/>
            </meta_attributes>"##;
        assert!(devices("", stopped, "").is_empty());
    }
}
