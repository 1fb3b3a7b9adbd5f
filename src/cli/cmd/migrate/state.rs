//! What is carried from one CIB to the other. Pure.

use super::hosts::{Stack, quote};
use crate::cib::config::options::{self, Audience};
use crate::cib::{Cib, upgrade};
use crate::failure::Failure;
use crate::terms::CrmExit;
use crate::xml::Element;

const MAINTENANCE: &str = "maintenance-mode";
/// Options that describe the cluster manager. `cluster-name` stays, because rules may test it.
const OWN_OPTIONS: [&str; 3] = ["dc-version", "cluster-infrastructure", "have-watchdog"];

fn is_named(pair: &Element, names: &[&str]) -> bool {
    pair.get("name").is_some_and(|it| names.contains(&it))
}

/// Returns the configuration of `source` for the cluster manager whose CIB is `current`.
pub(super) fn configuration(
    source: &Cib,
    current: &Cib,
    target: Stack,
) -> Result<Element, Failure> {
    let mut root = upgrade::latest(source.root())
        .map_err(|it| Failure::new(CrmExit::CONFIG, it.to_string()))?;
    let configuration = root.child_or_new("configuration");
    let mut nodes = Element::new("nodes");
    for node in current
        .section("nodes")
        .into_iter()
        .flat_map(Element::children)
    {
        let own = configuration
            .child_or_new("nodes")
            .children()
            .find(|it| it.get("uname") == node.get("uname"));
        nodes.push(
            own.unwrap_or(node)
                .clone()
                .with("id", node.id().unwrap_or_default()),
        );
    }
    *configuration.child_or_new("nodes") = nodes;
    let own = current
        .section("crm_config")
        .into_iter()
        .flat_map(Element::descendants);
    let mut own = own.filter(|it| is_named(it, &OWN_OPTIONS));
    for set in configuration.child_or_new("crm_config").children_mut() {
        let option =
            |it: &Element| options::find(it.get("name")?).filter(|_| target == Stack::Pacemaker);
        set.retain_children(|it| {
            !is_named(it, &OWN_OPTIONS)
                && option(it).is_none_or(|it| it.audience != Audience::Systole)
        });
        for pair in set.children_mut() {
            // Every release of Pacemaker knows the old names.
            if let Some(name) = option(pair).and_then(|it| it.old_name) {
                pair.set("name", name);
            }
        }
        own.by_ref().for_each(|it| set.push(it.clone()));
    }
    Ok(configuration.clone())
}

/// Returns the CIB as it will be after maintenance mode.
pub(super) fn without_maintenance(cib: &Cib) -> Element {
    let mut root = cib.root().clone();
    for set in root
        .child_or_new("configuration")
        .child_or_new("crm_config")
        .children_mut()
    {
        set.retain_children(|it| !is_named(it, &[MAINTENANCE]));
    }
    root
}

pub(super) fn is_in_maintenance(cib: &Cib) -> bool {
    crate::clock::effective_options(cib).boolean(MAINTENANCE)
}

/// Returns the commands that give `target` the transient node attributes and the tickets of `cib`.
pub(super) fn status_commands(cib: &Cib, target: Stack) -> String {
    let mut lines = Vec::new();
    for node in cib
        .status()
        .into_iter()
        .flat_map(|it| it.children_named("node_state"))
    {
        let pairs = node
            .children_named("transient_attributes")
            .flat_map(Element::descendants);
        for (name, value) in pairs.filter_map(|it| it.get("name").zip(it.get("value"))) {
            let is_unfencing = name == "#node-unfenced" || name.starts_with("#digests-");
            if is_unfencing || !name.starts_with('#') && !["shutdown", "terminate"].contains(&name)
            {
                let [node, name, value] =
                    [node.get("uname").unwrap_or_default(), name, value].map(quote);
                lines.push(format!(
                    "attrd_updater --node={node} --name={name} --update={value}"
                ));
            }
        }
    }
    for ticket in cib
        .status()
        .into_iter()
        .flat_map(|it| it.children_named("tickets"))
        .flat_map(Element::children)
    {
        for (name, value) in ticket.attrs().filter(|it| it.0 != "id") {
            let [id, name, value] = [ticket.id().unwrap_or_default(), name, value].map(quote);
            lines.push(format!(
                "crm_ticket --force --ticket={id} --set-attr={name} --attr-value={value}"
            ));
        }
    }
    lines.iter().map(|it| target.tool(it) + "\n").collect()
}

/// Returns the snapshot with the configuration and tickets of a later CIB, if they differ.
pub(super) fn with_late_changes(snapshot: &Element, later: &Element) -> Option<Element> {
    const VERSION: [&str; 2] = ["admin_epoch", "epoch"];
    let version = |cib: &Element| VERSION.map(|it| cib.get(it)?.parse::<u64>().ok());
    let mut merged = snapshot.clone();
    if version(later) > version(snapshot) {
        *merged.child_or_new("configuration") = later.child("configuration")?.clone();
        VERSION
            .iter()
            .for_each(|it| merged.set(it, later.get(it).unwrap_or("0")));
    }
    if let Some(tickets) = later
        .descend(&["status", "tickets"])
        .filter(|_| version(later) >= version(snapshot))
    {
        *merged.child_or_new("status").child_or_new("tickets") = tickets.clone();
    }
    (merged != *snapshot).then_some(merged)
}

/// Returns the secrets, each as `RESOURCE/PARAMETER`.
pub(super) fn secrets(cib: &Cib) -> Vec<String> {
    let all = cib
        .section("resources")
        .into_iter()
        .flat_map(Element::descendants)
        .flat_map(|resource| {
            let pairs = resource
                .children_named("instance_attributes")
                .flat_map(Element::children);
            let secret =
                pairs.filter(|it| it.get("value") == Some(crate::process::secrets::REFERENCE));
            secret.filter_map(|it| Some(format!("{}/{}", resource.id()?, it.get("name")?)))
        });
    all.collect()
}

/// Returns the actions of a transition graph that a client could notice.
pub(super) fn disruptions(graph: &Element) -> Vec<String> {
    let actions = graph
        .descendants()
        .filter(|it| it.is("action_set"))
        .flat_map(Element::children);
    let described =
        actions.filter_map(
            |it| match (it.tag(), it.get("operation")?, it.get("on_node")?) {
                ("crm_event", "stonith", node) => Some(format!("fence {node}")),
                ("rsc_op", "monitor" | "cancel" | "notify" | "delete", _) => None,
                ("rsc_op", operation, node) => {
                    let resource = it
                        .child("primitive")
                        .filter(|it| it.get("class") != Some("stonith"))?;
                    Some(format!("{operation} {} on {node}", resource.id()?))
                }
                _ => None,
            },
        );
    described.collect()
}
