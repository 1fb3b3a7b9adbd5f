//! Stores the secrets of resources on the nodes.

use systole_host::process::secrets::{REFERENCE, Secret};

use super::{
    agents,
    facts::{facts_of, running_on},
    node::member_names,
    object::{self, AttributeSetKind},
};
use crate::{
    access::{Access, send_request},
    failure::Failure,
    policy::facts::NodeKind,
    rpc::SecretRequest,
    terms::CrmExit,
    xml::Element,
};

/// Whether a CIB refers to this secret.
pub(crate) fn is_in_use(cib: &Element, secret: &Secret) -> bool {
    let resource = object::find_resource_element(cib, &secret.rsc);
    resource.and_then(|(it, _)| object::get_nvpair(it, AttributeSetKind::Params, &secret.param))
        == Some(REFERENCE)
}

/// Returns the parameters of a resource whose values are stored secrets.
pub fn names_in(resource: &Element) -> impl Iterator<Item = &str> {
    let sets = resource.children_named("instance_attributes");
    (sets.flat_map(Element::children))
        .filter(|it| it.get("value") == Some(REFERENCE))
        .filter_map(|it| it.get("name"))
}

/// Returns each resource that the configuration `old` has and `new` lacks, with each of its secrets.
pub(crate) fn ended<'a>(old: &'a Element, new: &Element) -> Vec<(&'a str, &'a str)> {
    let resources = old
        .child("resources")
        .into_iter()
        .flat_map(Element::descendants);
    let all = resources.flat_map(|it| names_in(it).filter_map(|name| Some((it.id()?, name))));
    all.filter(|(id, _)| new.find_id(id).is_none()).collect()
}

/// Returns a warning if this resource runs, and so has the earlier value of a secret.
pub fn old_value_warning(access: &mut dyn Access, id: &str) -> Result<Option<String>, Failure> {
    let node = running_on(&facts_of(&access.cib()?), id).filter(|_| access.live());
    Ok(node.map(|node| {
        format!("{id} is running on {node} with the old value; to apply the new one: crm resource restart {id}")
    }))
}

/// Sends a secret to all online members, and returns warnings. Call it before the CIB refers to the
/// secret, so that no start misses it.
pub fn distribute(
    access: &mut dyn Access,
    secret: &Secret,
    is_forced: bool,
) -> Result<Vec<String>, Failure> {
    let directory = agents::agent_search_paths().secrets;
    let path = directory.join(&secret.rsc).join(&secret.param);
    let path = path.display();
    let copy_hint = |nodes: Vec<String>| {
        (!nodes.is_empty()).then(|| {
            format!(
                "copy {path} and {path}.sign to {} too: secrets are distributed only to running \
                 cluster members",
                nodes.join(", ")
            )
        })
    };
    if !access.live() {
        secret.write(&directory).map_err(|error| {
            let failure = Failure::from(error);
            Failure::new(failure.exit, format!("failed to write {path}: {failure}"))
        })?;
        return Ok(Vec::from_iter(copy_hint(member_names(
            access.cib()?.root(),
        ))));
    }
    let responses = send_request(access, SecretRequest::Keep(secret.clone()))?;
    let (away, reached): (Vec<_>, Vec<_>) = responses.into_iter().partition(|it| it.away);
    let refused =
        (reached.iter()).filter_map(|it| Some(format!("{}: {}", it.node, it.why.as_ref()?)));
    let (refused, mut warnings) = (Vec::from_iter(refused).join("; "), Vec::new());
    if !refused.is_empty() {
        let text = format!("failed to store the secret on some nodes: {refused}");
        if !is_forced {
            return Err(Failure::new(CrmExit::ERROR, text).with_hint(format!(
                "the configuration was not changed; fix the problem and retry, or copy {path} and \
                 {path}.sign to those nodes and use --force"
            )));
        }
        warnings.push(text);
    }
    if !away.is_empty() {
        warnings.push(format!(
            "unreachable nodes: {}; they receive the secret when they rejoin",
            Vec::from_iter(away.into_iter().map(|it| it.node)).join(", ")
        ));
    }
    let facts = facts_of(&access.cib()?);
    let remote = (facts.node_order.iter().copied())
        .filter(|it| matches!(facts.node_kind(*it), NodeKind::Remote | NodeKind::Guest));
    warnings.extend(copy_hint(
        remote.map(|it| facts.nodes[it].name.to_string()).collect(),
    ));
    Ok(warnings)
}
