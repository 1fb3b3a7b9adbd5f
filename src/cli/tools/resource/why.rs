//! `--why`: configuration settings that keep resources from running.

use crate::{
    failure::Failure,
    ops::facts::{facts_of, require_node, require_resource},
    policy::{NodeIdx, RscIdx, facts::Facts},
    show::xml::yes_no,
    terms::{Role, Score},
    tools::tool::Tool,
    xml::Element,
};

use super::CrmResourceArgs;

/// Prints the reasons for one resource, for all resources on a node, or for all resources.
pub(super) fn show(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let rsc = options.rsc.as_deref();
    let rsc = rsc
        .map(|id| require_resource(&facts, &cib, id))
        .transpose()?;
    let node = options.node.as_deref();
    let node = node.map(|name| require_node(&facts, name)).transpose()?;
    let reason = match (rsc, node) {
        (Some(rsc), node) => {
            let running = is_running(&facts, rsc, node);
            let name = facts.rscs[rsc].id.as_str();
            tool.line(&describe_state(&facts, name, running, node))?;
            let check = check_restrictions(tool, &facts, rsc, node)?;
            let reason = Element::new("reason").with_child(check);
            match node {
                None => reason.with("running", yes_no(running)),
                Some(_) => reason,
            }
        }
        (None, node) => {
            let shown: Vec<RscIdx> = match node {
                None => facts.top.clone(),
                Some(node) => resources_on_node(&facts, node),
            };
            let mut resources = Element::new("resources");
            for rsc in shown {
                let id = facts.rscs[rsc].id.as_str();
                let running = is_running(&facts, rsc, node);
                tool.line(&describe_state(&facts, id, running, node))?;
                let check = check_restrictions(tool, &facts, rsc, node)?;
                let host = node.map(|node| facts.nodes[node].name.as_str());
                resources.push(
                    Element::new("resource")
                        .with("id", id)
                        .with("running", yes_no(running))
                        .with_some("host", host)
                        .with_child(check),
                );
            }
            Element::new("reason").with_child(resources)
        }
    };
    tool.element(reason);
    Ok(())
}

/// Returns the resources running on a node, in history order.
fn resources_on_node(facts: &Facts, node: NodeIdx) -> Vec<RscIdx> {
    let node_history = facts.history.iter().filter(|entry| entry.node == node);
    let order: Vec<RscIdx> = node_history.filter_map(|entry| entry.rsc).collect();
    let mut all: Vec<RscIdx> = facts
        .rscs
        .indexes()
        .filter(|rsc| facts.rscs[*rsc].is_primitive() && is_running(facts, *rsc, Some(node)))
        .collect();
    let position = |rsc: &RscIdx| order.iter().position(|known| known == rsc);
    all.sort_by_key(|rsc| position(rsc).unwrap_or(usize::MAX));
    all
}

fn is_running(facts: &Facts, rsc: RscIdx, node: Option<NodeIdx>) -> bool {
    let mut all = facts.descend(rsc).into_iter();
    all.any(|rsc| {
        let active = &facts.rscs[rsc].active;
        match node {
            None => !active.is_empty(),
            Some(node) => active.contains(&node),
        }
    })
}

fn describe_state(facts: &Facts, id: &str, running: bool, node: Option<NodeIdx>) -> String {
    let not = if running { "" } else { "not " };
    let host = node
        .map(|node| format!(" on host {}", facts.nodes[node].name))
        .unwrap_or_default();
    format!("Resource {id} is {not}running{host}")
}

/// Reports the settings of the resource's top-level parent that restrict it.
fn check_restrictions(
    tool: &mut Tool,
    facts: &Facts,
    rsc: RscIdx,
    node: Option<NodeIdx>,
) -> Result<Element, Failure> {
    let resource = &facts.rscs[facts.top_of(rsc)];
    let id = resource.id.as_str();
    let mut check = Element::new("check").with("id", id);
    match resource.meta.get("target-role").and_then(Role::parse) {
        Some(Role::Stopped) => {
            check.set("remain_stopped", "true");
            tool.line(&format!(
                "Configuration specifies '{id}' should remain stopped"
            ))?;
        }
        Some(Role::Unpromoted) if resource.flags.promotable => {
            check.set("promotable", "false");
            tool.line(&format!(
                "Configuration specifies '{id}' should not be promoted"
            ))?;
        }
        _ => {}
    }
    if !resource.flags.managed {
        check.set("unmanaged", "true");
        tool.line(&format!(
            "Configuration prevents cluster from stopping or starting unmanaged '{id}'"
        ))?;
    }
    if let Some((holder, _)) = resource.lock {
        let holder = facts.nodes[holder].name.as_str();
        check.set("locked_to", holder);
        tool.line(&format!(
            "'{id}' is locked to node {holder} due to shutdown"
        ))?;
    }
    if node.is_some_and(|node| facts.nodes[node].health < Score::ZERO) {
        let strategy = facts.options.health_strategy.name();
        check.set("unhealthy", "true");
        tool.line(&format!(
            "'{id}' cannot run on unhealthy nodes due to node-health-strategy='{strategy}'"
        ))?;
    }
    Ok(check)
}
