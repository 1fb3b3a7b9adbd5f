//! Node operations: lookup, attributes, standby and online.

use crate::{
    access::{Access, edit},
    failure::Failure,
    fencer,
    language::closest_match,
    ops::{attribute, attribute_manager, cluster::cluster_status},
    rpc::{AdminRequest, ClusterStatus},
    terms::CrmExit,
    xml::Element,
};

use super::object::{self, AttributeSetKind};

/// Returns the error for an unknown node.
pub fn unknown_node_error(root: &Element, name: &str) -> Failure {
    let nodes = root.descend(&["configuration", "nodes"]);
    let names: Vec<&str> = nodes
        .into_iter()
        .flat_map(|nodes| nodes.children().filter_map(|node| node.get("uname")))
        .collect();
    let failure = Failure::new(CrmExit::NO_SUCH, format!("there is no node {name:?}"));
    match closest_match(name, names.iter().copied()) {
        Some(meant) => failure.with_hint(format!("did you mean {meant:?}?")),
        None => failure.with_hint(format!("the nodes are: {}", names.join(", "))),
    }
}

/// Fails if there is no such node.
pub fn ensure_node_exists(access: &mut dyn Access, name: &str) -> Result<(), Failure> {
    let root = access.cib()?.into_root();
    attribute::resolve_node(&root, name)
        .map(drop)
        .map_err(|_| unknown_node_error(&root, name))
}

/// Sets or removes a permanent node attribute. Returns whether anything changed.
pub fn set(
    access: &mut dyn Access,
    set: AttributeSetKind,
    node: &str,
    name: &str,
    value: Option<&str>,
) -> Result<bool, Failure> {
    edit(access, |root| {
        put_attribute(root, set, node, name, value);
        Ok(())
    })
}

/// Sets or removes a transient node attribute. Returns whether this call changed the CIB. If the
/// attribute manager took the request, the result is false, because the manager writes to the CIB
/// later.
pub fn set_transient(
    access: &mut dyn Access,
    node: &str,
    name: &str,
    value: Option<&str>,
) -> Result<bool, Failure> {
    if attribute_manager::set(access, node, name, value, None)? {
        return Ok(false);
    }
    edit(access, |root| {
        let id = object::find_node_element(root, node).and_then(Element::id);
        let id = id.unwrap_or(node).to_owned();
        object::put_transient(root, &id, node, name, value);
        Ok(())
    })
}

/// Puts a node in standby, until reboot or permanently.
pub fn standby(access: &mut dyn Access, node: &str, until_reboot: bool) -> Result<bool, Failure> {
    if until_reboot {
        set_transient(access, node, "standby", Some("on"))
    } else {
        set(
            access,
            AttributeSetKind::Params,
            node,
            "standby",
            Some("on"),
        )
    }
}

/// Takes a node out of standby.
pub fn online(access: &mut dyn Access, node: &str) -> Result<bool, Failure> {
    let root = access.cib()?.into_root();
    let id = object::find_node_element(&root, node).and_then(Element::id);
    let mut changed = false;
    if object::get_transient(&root, id.unwrap_or(node), "standby").is_some() {
        changed = set_transient(access, node, "standby", None)?;
    }
    Ok(set(
        access,
        AttributeSetKind::Params,
        node,
        "standby",
        Some("off"),
    )? || changed)
}

/// Sets the permanent standby attribute of several nodes in one change, so that resources do not
/// move between them.
pub fn set_permanent_standby(
    access: &mut dyn Access,
    nodes: &[String],
    on: bool,
) -> Result<bool, Failure> {
    let value = if on { "on" } else { "off" };
    edit(access, |root| {
        for node in nodes {
            put_attribute(root, AttributeSetKind::Params, node, "standby", Some(value));
        }
        Ok(())
    })
}

/// Builds the request that fences a node by rebooting it.
pub fn fence_request(node: &str) -> AdminRequest {
    AdminRequest::Fence {
        node: node.to_owned(),
        action: fencer::Action::Reboot,
        timeout_ms: 60_000,
    }
}

/// Returns the names of the member nodes, excluding remote nodes.
pub fn member_names(root: &Element) -> Vec<String> {
    let nodes = root.descend(&["configuration", "nodes"]).into_iter();
    nodes
        .flat_map(|nodes| nodes.children_named("node"))
        .filter(|node| node.get("type").is_none_or(|kind| kind == "member"))
        .filter_map(|node| node.get("uname").map(str::to_owned))
        .collect()
}

/// Sets or removes a permanent node attribute.
pub(crate) fn put_attribute(
    root: &mut Element,
    set: AttributeSetKind,
    node: &str,
    name: &str,
    value: Option<&str>,
) {
    let used = object::used_ids(root);
    if value.is_some()
        && object::find_node_element(root, node).is_none()
        && attribute::is_remote(root, node)
    {
        // Without a type, the entry would be treated as a cluster member.
        let entry = Element::new("node")
            .with("id", node)
            .with("uname", node)
            .with("type", "remote");
        root.child_or_new("configuration")
            .child_or_new("nodes")
            .push(entry);
    }
    object::with_node(root, node, |entry| {
        let prefix = format!("nodes-{}", entry.id().unwrap_or(node));
        let own = match set {
            AttributeSetKind::Utilization => format!("{prefix}-utilization"),
            _ => prefix.clone(),
        };
        // Use the ids that Pacemaker's tools generate: nodes-ID and nodes-ID-NAME.
        if value.is_some()
            && !entry
                .children()
                .any(|child| child.is(set.tag()) && child.child("rule").is_none())
            && !used.contains(&own)
        {
            entry.push(Element::new(set.tag()).with("id", &own));
        }
        object::put_nvpair(entry, set, name, value, &prefix, &used);
    });
}

/// Returns the default node for attribute tools. An agent in a container can be configured to store
/// its attributes on the host.
pub fn attribute_node(access: &mut dyn Access) -> Result<String, Failure> {
    let meta = |name: &str| std::env::var(format!("OCF_RESKEY_CRM_meta_{name}")).ok();
    let at_host = meta("container_attribute_target").is_some_and(|target| target == "host");
    match meta("physical_host").filter(|host| at_host && !host.is_empty()) {
        Some(host) => Ok(host),
        None => local_node(access),
    }
}

/// Returns the local node's name. Uses the environment that the executor sets for agents, if
/// present. Otherwise asks the daemon.
pub fn local_node(access: &mut dyn Access) -> Result<String, Failure> {
    if let Ok(node) = std::env::var("OCF_RESKEY_CRM_meta_on_node")
        && !node.is_empty()
    {
        return Ok(node);
    }
    if !access.live() {
        return Ok(rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned());
    }
    let status = cluster_status(access)?;
    if let Some(remote) = &status.remote {
        return Ok(remote.to_string());
    }
    own_name(&status)
        .ok_or_else(|| Failure::new(CrmExit::NO_SUCH, "this node is not a member of the cluster"))
}

/// Returns the local node's name for interactive commands. With a CIB file there is no local node,
/// so the user must name the node.
pub fn local_name(access: &mut dyn Access) -> Result<String, Failure> {
    if !access.live() {
        return Err(
            Failure::usage("cannot determine the local node from a CIB file")
                .with_hint("name the node"),
        );
    }
    own_name(&cluster_status(access)?).ok_or_else(|| {
        Failure::new(
            CrmExit::NO_SUCH,
            "this node is no longer a member of the cluster",
        )
    })
}

/// Returns the member name of the local daemon's node.
fn own_name(status: &ClusterStatus) -> Option<String> {
    let mut members = status.members.iter();
    let own = members.find(|member| member.id == status.me)?;
    Some(own.name.to_string())
}
