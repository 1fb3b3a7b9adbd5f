//! The current cluster state as the policy engine sees it, and lookup of resources and nodes by
//! name.

use crate::{
    access::Access,
    cib::{Cib, Excerpt},
    clock,
    failure::Failure,
    ops::resource::unknown_resource_error,
    policy::{
        NodeIdx, RscIdx,
        facts::{self, Facts, ResourceKind},
    },
    terms::{CrmExit, OcfExit, Role},
};

/// Returns the current cluster state. Unlike the policy engine, it takes a resource that awaits its
/// probe to be running where it ran.
pub fn facts_of(cib: &Cib) -> Facts {
    let assumed = super::unprobed::with_assumed_probes(cib);
    facts::read(
        assumed.as_ref().unwrap_or(cib.root()),
        &clock::input_at(clock::wall_s()),
    )
}

/// Returns a CIB whose facts are complete for these resources and for the nodes.
pub fn fetch_resources(access: &mut dyn Access, ids: &[impl AsRef<str>]) -> Result<Cib, Failure> {
    let ids = ids.iter().map(|it| it.as_ref().to_owned());
    access.excerpt(&Excerpt::Resources(ids.collect()))
}

/// Fails if a CIB that shows a resource on no node does not prove that it is stopped.
pub fn require_whole_status(access: &dyn Access, cib: &Cib, id: &str) -> Result<(), Failure> {
    let unknown = |exit, why, hint: &str| {
        let text = format!("cannot tell whether {id} is running: {why}");
        Err(Failure::new(exit, text).with_hint(hint))
    };
    // Of the ancestors of what a role may read, ACLs leave only the id.
    let has_states = (cib.status()).is_some_and(|it| it.children().any(|it| it.has("uname")));
    match cib.root().get("have-quorum") {
        _ if !access.live() => Ok(()),
        Some("0") if !clock::effective_options(cib).ignores_quorum() => unknown(
            CrmExit::QUORUM,
            "this node has no quorum, and knows only that it does not run here",
            "use a node that has quorum; `crm cluster status` shows the missing nodes",
        ),
        _ if !has_states => unknown(
            CrmExit::INSUFFICIENT_PRIV,
            "the status of the nodes is hidden from this user",
            "run it as root, or use a role with `read xpath:/cib/status`",
        ),
        _ => Ok(()),
    }
}

/// The first node on which a resource (or anything inside it) is active.
pub fn running_on(facts: &Facts, id: &str) -> Option<String> {
    let rsc = facts.rsc_named(id)?;
    // The id of a member of a cloned group yields the whole clone.
    let mut stack = facts.descend(rsc);
    stack.retain(|it| facts.rscs[*it].xml_id == id);
    if stack.is_empty() || facts.rscs[rsc].clone_facts().is_none() {
        stack = vec![rsc];
    }
    while let Some(rsc) = stack.pop() {
        let it = &facts.rscs[rsc];
        if let Some(node) = it.active.first() {
            return Some(facts.nodes[*node].name.to_string());
        }
        stack.extend(&it.children);
    }
    None
}

/// Finds a resource by id. The id may include an instance number. For a cloned resource, an id
/// without a number selects the first instance.
pub fn find_resource(facts: &Facts, id: &str) -> Option<RscIdx> {
    facts.rsc_by_id(id).or_else(|| {
        let mut all = facts.top.iter().flat_map(|top| facts.descend(*top));
        all.find(|rsc| facts.rscs[*rsc].xml_id == id)
    })
}

/// Like `find_resource`, but fails if the resource does not exist.
pub fn require_resource(facts: &Facts, cib: &Cib, id: &str) -> Result<RscIdx, Failure> {
    find_resource(facts, id).ok_or_else(|| {
        let failure = unknown_resource_error(cib.root(), id);
        Failure {
            message: format!("Resource '{id}' not found"),
            ..failure
        }
    })
}

/// Finds a node by name, ignoring case.
pub fn require_node(facts: &Facts, name: &str) -> Result<crate::policy::NodeIdx, Failure> {
    let mut order = facts.node_order.iter().copied();
    order
        .find(|node| facts.nodes[*node].name.as_str().eq_ignore_ascii_case(name))
        .ok_or_else(|| {
            Failure::new(CrmExit::NO_SUCH, format!("Node '{name}' not found"))
                .with_hint("run `crm_node --list` to see all nodes")
        })
}

/// Rejects the id of a clone instance. Instances are dynamic and cannot be configured individually.
pub fn reject_instance_id(facts: &Facts, rsc: RscIdx, id: &str) -> Result<(), Failure> {
    let it = &facts.rscs[rsc];
    let in_clone = facts.rscs[facts.top_of(rsc)].clone_facts().is_some();
    if in_clone && it.xml_id != id && it.id == id {
        return Err(Failure::new(
            CrmExit(OcfExit::INVALID_PARAM.0),
            format!("Cannot operate on clone resource instance '{id}'"),
        )
        .with_hint(format!("specify the clone, or {}", it.xml_id)));
    }
    Ok(())
}

/// Returns the nodes where a resource runs and whether it is promoted on each. The base name of a
/// clone's instances matches all of them.
///
/// As in Pacemaker's output, the last instance is listed first.
pub fn active_locations(facts: &Facts, id: &str) -> Vec<(NodeIdx, bool)> {
    let Some(rsc) = find_resource(facts, id) else {
        return Vec::new();
    };
    let it = &facts.rscs[rsc];
    // In a cloned group, each instance has the instance number in its id. The group's configured id
    // matches all instances.
    let shared = it.id != id && it.xml_id == id && is_recorded_as(facts, rsc, id);
    let instances = if shared || it.clone_facts().is_some() {
        let clone = if shared { facts.top_of(rsc) } else { rsc };
        let member_of = |instance: &RscIdx| member_named(facts, *instance, id);
        let instances = facts.rscs[clone].children.iter();
        match shared {
            true => instances.filter_map(member_of).collect(),
            false => instances.copied().collect(),
        }
    } else {
        vec![rsc]
    };
    let mut out: Vec<(NodeIdx, bool)> = Vec::new();
    for instance in instances {
        let promoted = facts.rscs[instance].role == Role::Promoted;
        out.extend(
            nodes_of(facts, instance)
                .into_iter()
                .map(|node| (node, promoted)),
        );
    }
    out.reverse();
    out
}

/// Returns the nodes where a resource or any of its children is active.
pub fn nodes_of(facts: &Facts, rsc: RscIdx) -> Vec<NodeIdx> {
    let mut out = Vec::new();
    for leaf in leaf_primitives(facts, rsc) {
        for node in &facts.rscs[leaf].active {
            if !out.contains(node) {
                out.push(*node);
            }
        }
    }
    out
}

/// Returns the primitives of a resource. A bundle's containers, addresses and connections come
/// before the resources inside it.
pub fn leaf_primitives(facts: &Facts, rsc: RscIdx) -> Vec<RscIdx> {
    let ResourceKind::Bundle(bundle) = &facts.rscs[rsc].kind else {
        return facts.leaves(rsc);
    };
    let outside = bundle.replicas.iter().flat_map(|replica| {
        [Some(replica.container), replica.ip, replica.connection]
            .into_iter()
            .flatten()
    });
    let inside = bundle.replicas.iter().filter_map(|replica| replica.child);
    outside.chain(inside).collect()
}

/// Finds the resource with this configured id in a clone instance. The result is the instance
/// itself or, if the instance is a group, one of its members.
fn member_named(facts: &Facts, instance: RscIdx, id: &str) -> Option<RscIdx> {
    let mut all = facts.descend(instance).into_iter();
    all.find(|rsc| facts.rscs[*rsc].xml_id == id)
}

/// Whether the operation history records this clone instance as `id`, without an instance number.
/// Old histories do include the number. With those, `id` refers only to the first instance.
fn is_recorded_as(facts: &Facts, rsc: RscIdx, id: &str) -> bool {
    let mut entries = facts.history.iter().filter(|entry| entry.rsc == Some(rsc));
    entries.all(|entry| entry.recorded.id() == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_of_a_cloned_group_is_located_by_itself() {
        let agent = r#"class="ocf" provider="systole" type="Dummy""#;
        let history = [("a", "start"), ("b", "stop")]
            .map(|(id, op)| {
                format!(
                    r#"<lrm_resource id="{id}" {agent}><lrm_rsc_op id="{id}_last_0" operation="{op}"
            transition-key="1:1:0:00000000-0000-0000-0000-000000000000"
            call-id="1" rc-code="0" op-status="0" interval="0"/></lrm_resource>"#
                )
            })
            .concat();
        let text = format!(
            r#"<cib have-quorum="1"><configuration><nodes><node id="1" uname="n1"/></nodes><resources>
            <clone id="c"><group id="g"><primitive id="a" {agent}/><primitive id="b" {agent}/></group></clone>
            </resources></configuration><status>
            <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm><lrm_resources>{history}</lrm_resources></lrm></node_state></status></cib>"#
        );
        let facts = facts_of(&Cib::new(
            crate::xml::parse(&text, &crate::xml::Limits::CIB).unwrap(),
        ));
        assert_eq!(
            ["c", "a", "b"].map(|id| running_on(&facts, id).is_some()),
            [true, true, false]
        );
    }
}
