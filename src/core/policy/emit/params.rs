//! The attributes passed to agents: resource parameters, and action metadata as `CRM_meta_*`.
//! rules/actions §18.5

use super::super::actions::plan::{ActIdx, Plan, Task};
use super::super::actions::reconfigure;
use super::super::assign::tree::is_true;
use super::super::facts::{Facts, ResourceKind};
use super::super::index::ByName;
use super::super::{NodeIdx, NvTable, RscIdx};
use crate::graph::NodeRef;
use crate::terms::{FEATURE_SET, Str};

type Pairs = Vec<(Str, Str)>;

/// Interned attribute names, shared by all actions.
#[derive(Default)]
pub(super) struct InternedNames {
    /// Maps `NAME` to `CRM_meta_NAME`.
    meta: ByName<Str, Str>,
    feature_set: Option<(Str, Str)>,
    /// Scratch buffer for the attributes of one action.
    scratch: Pairs,
}

impl InternedNames {
    /// Returns the name under which agents receive a meta attribute.
    fn meta(&mut self, name: &str) -> Str {
        if let Some(known) = self.meta.get(name) {
            return Str::clone(known);
        }
        let full = Str::from(format!("CRM_meta_{}", name.replace('-', "_")));
        self.meta.insert(name.into(), Str::clone(&full));
        full
    }

    fn feature_set(&mut self) -> (Str, Str) {
        let make = || ("crm_feature_set".into(), FEATURE_SET.into());
        self.feature_set.get_or_insert_with(make).clone()
    }
}

/// Returns two lists for an action on node `at`: its attributes, sorted by name, and the parameters
/// whose names are not valid XML attribute names. For a duplicate name, the value that was added
/// first wins.
pub(super) fn action_attributes(
    facts: &Facts,
    plan: &Plan,
    idx: ActIdx,
    at: Option<&NodeRef>,
    names: &mut InternedNames,
) -> (Pairs, Pairs) {
    let action = plan.get(idx);
    let mut all = std::mem::take(&mut names.scratch);
    let mut non_xml_names = Pairs::new();
    if let Some(rsc) = action.rsc {
        add_resource_attributes(facts, rsc, names, &mut all);
        // Reverse the list, so that the attributes of enclosing resources take precedence.
        all.reverse();
    }
    all.push(names.feature_set());
    let mut add = |table: &NvTable| {
        for (name, value) in table.shared() {
            let digit = name.starts_with(|first: char| first.is_ascii_digit());
            let into = if digit { &mut non_xml_names } else { &mut all };
            into.push((Str::clone(name), Str::clone(value)));
        }
    };
    add(&action.extra);
    if let Some(rsc) = action.rsc
        && (action.node.is_some() || facts.rscs[rsc].is_primitive())
    {
        if facts.address_is_deferred(rsc)
            && let Some(address) = reconfigure::container_host_name(plan, facts, rsc)
        {
            let mut own = NvTable::new();
            own.set("addr", address);
            add(&own);
        }
        add(&facts.params(rsc, action.node));
    }
    if let Some(node) = at {
        all.push((names.meta("on_node"), node.name.as_str().into()));
        all.push((names.meta("on_node_uuid"), Str::clone(&node.uuid)));
    }
    for (name, value) in action.meta.shared() {
        if !name.contains(['#', ':']) {
            all.push((names.meta(name), Str::clone(value)));
        }
    }
    if let (Some(rsc), Some(node)) = (action.rsc, action.node) {
        add_guest_attributes(facts, plan, idx, rsc, node, names, &mut all);
    }
    sort_and_dedup(&mut all);
    sort_and_dedup(&mut non_xml_names);
    let mut exact = Pairs::with_capacity(all.len());
    exact.append(&mut all);
    names.scratch = all;
    (exact, non_xml_names)
}

/// Sorts by name and keeps the first pair for each name.
fn sort_and_dedup(pairs: &mut Pairs) {
    pairs.sort_by(|(a, _), (b, _)| a.cmp(b));
    pairs.dedup_by(|(later, _), (first, _)| later == first);
}

/// Returns the action's task or, for a notification, the task it reports.
pub(super) fn reported_task(plan: &Plan, idx: ActIdx) -> Task {
    let action = plan.get(idx);
    let operation = if action.task == Task::NOTIFY {
        action.meta.get("notify_operation")
    } else {
        None
    };
    operation
        .and_then(|name| plan.find_task(name))
        .unwrap_or(action.task)
}

/// Adds the attributes of the resource and its ancestors. rules/actions §18.5 step 5
fn add_resource_attributes(facts: &Facts, rsc: RscIdx, names: &mut InternedNames, all: &mut Pairs) {
    let mut at = Some(rsc);
    while let Some(here) = at {
        let fact = &facts.rscs[here];
        let mut set = |name: &str, value: &str| all.push((names.meta(name), value.into()));
        match &fact.kind {
            ResourceKind::Primitive => {
                if let Some(number) = fact.instance {
                    set("clone", &number.to_string());
                }
                if let Some(node) = fact.meta.get("remote-node") {
                    set("remote_node", node);
                }
                if let Some(address) = fact.meta.get("external-ip") {
                    all.push(("pcmk_external_ip".into(), address.into()));
                }
            }
            ResourceKind::Clone(clone) => {
                let unique = fact.meta.get("globally-unique").is_some_and(is_true);
                set("globally_unique", if unique { "true" } else { "false" });
                set("notify", if fact.flags.notify { "true" } else { "false" });
                set("clone_max", &clone.max.to_string());
                set("clone_node_max", &clone.node_max.to_string());
                if fact.flags.promotable {
                    for name in ["promoted_max", "master_max"] {
                        set(name, &clone.promoted_max.to_string());
                    }
                    for name in ["promoted_node_max", "master_node_max"] {
                        set(name, &clone.promoted_node_max.to_string());
                    }
                }
            }
            ResourceKind::Group(_) | ResourceKind::Bundle(_) => {}
        }
        if let Some(launcher) = fact.launcher {
            let id = facts.rscs[launcher].id.as_str();
            all.push((names.meta("container"), id.into()));
        }
        at = fact.parent;
    }
}

/// Adds the attributes that identify a guest node's physical host. rules/actions §11.4
fn add_guest_attributes(
    facts: &Facts,
    plan: &Plan,
    idx: ActIdx,
    rsc: RscIdx,
    node: NodeIdx,
    names: &mut InternedNames,
    all: &mut Pairs,
) {
    let Some(container) = facts.host_container(node).filter(|_| facts.is_guest(node)) else {
        return;
    };
    let host = match reported_task(plan, idx) {
        Task::STOP | Task::STOPPED | Task::DEMOTE | Task::DEMOTED => {
            plan.now.current(facts, container)
        }
        Task::START | Task::RUNNING | Task::MONITOR | Task::PROMOTE | Task::PROMOTED => {
            plan.now.rscs[container].assigned
        }
        _ => None,
    };
    let Some(host) = host else { return };
    let meta = &facts.rscs[rsc].meta;
    if let Some(target) = meta.get_shared("container-attribute-target") {
        let name = names.meta("container_attribute_target");
        all.push((name, Str::clone(target)));
    }
    let host = facts.nodes[host].name.as_str();
    all.push((names.meta("physical_host"), host.into()));
}
