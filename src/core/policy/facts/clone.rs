//! Clones: instance counts and instance creation (rules/input §13).

use std::sync::Arc;

use super::resource::{CloneSettings, ResourceKind};
use super::spec::{InvalidResource, ResourceSpec};
use super::{Facts, unpack};
use crate::policy::index::RscIdx;
use crate::terms::{RscId, text};

/// Maximum number of instances to create. The limit is raised if the number of nodes times the
/// per-node limit is higher.
const SOFT_MAX_INSTANCES: u32 = 1_000;
/// Absolute maximum number of instances to create.
const HARD_MAX_INSTANCES: u32 = 10_000;

/// Caps the number of instances. Without a cap, one mistyped number could exhaust the memory of the
/// coordinator, and then of every node that takes over as coordinator. (Systole-specific rule,
/// rules/input §13.1)
pub(super) fn cap_instances(
    facts: &mut Facts,
    id: &str,
    option: &str,
    wanted: u32,
    per_node: u32,
) -> u32 {
    let nodes = u32::try_from(facts.nodes.len()).unwrap_or(u32::MAX);
    let limit = nodes
        .saturating_mul(per_node)
        .clamp(SOFT_MAX_INSTANCES, HARD_MAX_INSTANCES);
    if wanted > limit {
        facts.warn(format!(
            "`{id}` has {option}={wanted}, but only {limit} instances are created: set {option} to \
             the intended number"
        ));
    }
    wanted.min(limit)
}

/// Reads the clone's options and creates its instances. // rules/input §13.1
pub(super) fn unpack(
    facts: &mut Facts,
    at: RscIdx,
    spec: &Arc<ResourceSpec>,
) -> Result<(), InvalidResource> {
    let nodes = u32::try_from(facts.nodes.len()).unwrap_or(u32::MAX);
    let rsc = &facts.rscs[at];
    let unique = rsc.flags.unique;
    let promotable = rsc.flags.promotable;
    let get = |names: &[&str]| names.iter().find_map(|name| rsc.meta.get(name));
    let number = |names: &[&str], default: u32| match get(names) {
        None => default,
        Some(value) => text::integer(value)
            .and_then(|value| u32::try_from(value).ok())
            .unwrap_or(0),
    };
    let mut clone = CloneSettings {
        max: number(&["clone-max"], nodes.max(1)),
        node_max: number(&["clone-node-max"], 1),
        promoted_max: 0,
        promoted_node_max: 0,
        ordered: text::is_true(get(&["ordered"])),
        interleave: text::is_true(get(&["interleave"])),
        min: get(&["clone-min"]).map(|_| number(&["clone-min"], 0)),
    };
    if promotable {
        clone.promoted_max = number(&["promoted-max", "master-max"], 1);
        clone.promoted_node_max = number(&["promoted-node-max", "master-node-max"], 1);
    }
    if !unique && clone.node_max > 1 {
        clone.node_max = 1;
    }
    let id = facts.rscs[at].id.clone();
    clone.max = cap_instances(facts, id.as_str(), "clone-max", clone.max, clone.node_max);
    let rsc = &mut facts.rscs[at];
    rsc.kind = ResourceKind::Clone(clone);
    // Clone instances have a default stickiness of 1. rules/input §11.2
    rsc.meta.add("resource-stickiness", "1");
    rsc.meta
        .set("globally-unique", if unique { "true" } else { "false" });
    if clone.max == 0 {
        create_instance(facts, at, spec)?;
        return Ok(());
    }
    // Re-read `clone-max` on each iteration: creating the first instance may lower it.
    while facts.rscs[at].children.len() < facts.clone_max(at) as usize {
        create_instance(facts, at, spec)?;
    }
    Ok(())
}

/// Creates the next instance. An instance beyond `clone-max` is marked as removed (orphaned)
/// immediately. // rules/input §13.3
pub(super) fn create_instance(
    facts: &mut Facts,
    clone: RscIdx,
    spec: &Arc<ResourceSpec>,
) -> Result<RscIdx, InvalidResource> {
    let number = u32::try_from(facts.rscs[clone].children.len()).unwrap_or(u32::MAX);
    let child = spec
        .children
        .first()
        .expect("a parsed clone has exactly one child");
    let max_before = facts.clone_max(clone);
    let child = unpack::create_resource(facts, child, Some(clone), Some(number))?;
    facts.rscs[clone].children.push(child);
    if number >= max_before {
        for at in facts.descend(child) {
            facts.rscs[at].flags.removed = true;
        }
    }
    let max = facts.clone_max(clone).to_string();
    facts.rscs[child].meta.set("clone-max", max);
    Ok(child)
}

/// Creates a removed (orphaned) instance. This is needed when the history has more instances than
/// are configured.
/// // rules/input §20.2
pub(super) fn create_removed_instance(
    facts: &mut Facts,
    clone: RscIdx,
) -> Result<RscIdx, InvalidResource> {
    let spec = Arc::clone(&facts.rscs[clone].spec);
    let instance = create_instance(facts, clone, &spec)?;
    for at in facts.descend(instance) {
        facts.rscs[at].flags.removed = true;
    }
    facts.register(instance);
    Ok(instance)
}

/// Makes the clone anonymous because its agent cannot distinguish instances. // rules/input §13.2
pub(super) fn force_anonymous(facts: &mut Facts, clone: RscIdx, member: RscIdx) {
    let nodes = u32::try_from(facts.nodes.len()).unwrap_or(u32::MAX);
    let mut changed = facts.descend(clone);
    let mut at = Some(member);
    while let Some(ancestor) = at.filter(|&ancestor| ancestor != clone) {
        changed.extend(facts.descend(ancestor));
        at = facts.rscs[ancestor].parent;
    }
    for at in changed {
        let rsc = &mut facts.rscs[at];
        rsc.flags.unique = false;
        rsc.meta.set("globally-unique", "false");
    }
    if let ResourceKind::Clone(clone) = &mut facts.rscs[clone].kind {
        clone.node_max = 1;
        clone.max = clone.max.min(nodes);
    }
}

impl Facts {
    pub(super) fn clone_max(&self, clone: RscIdx) -> u32 {
        self.rscs[clone].clone_facts().map_or(0, |clone| clone.max)
    }

    /// Whether the resource is an anonymous clone. // rules/input §20
    pub(super) fn is_anonymous_clone(&self, rsc: RscIdx) -> bool {
        let rsc = &self.rscs[rsc];
        matches!(rsc.kind, ResourceKind::Clone(_)) && !rsc.flags.unique
    }

    /// Finds the primitive with this base name in the resource's subtree. // rules/input §20.2
    pub(super) fn primitive_with_base(&self, rsc: RscIdx, base: &str) -> Option<RscIdx> {
        self.find_leaf(rsc, &mut |leaf| {
            (self.rscs[leaf].xml_id == *base).then_some(leaf)
        })
    }
}

/// Returns the id without its instance number. // rules/input §1.8
pub(super) fn strip_instance_number(id: &str) -> &str {
    match id.rsplit_once(':') {
        Some((base, number))
            if !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit()) =>
        {
            base
        }
        _ => id,
    }
}

/// Returns the id with its instance number set to 0.
pub(super) fn first_instance_id(id: &str) -> RscId {
    RscId::from(format!("{}:0", strip_instance_number(id)))
}
