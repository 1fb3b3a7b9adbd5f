//! Maps a history entry to its resource: by name, by clone instance, or to a new removed (orphaned)
//! resource (rules/input §20).

use super::cache::{self, CachedEntry};
use super::clone::{self, strip_instance_number};
use super::history::{HistoryEntry, ParsedEntry};
use super::{ActionRequest, Facts, ResourceKind, failure, op_result, remote, spec, unpack};
use crate::policy::causes::Cause;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::terms::{Role, RscId, Score, text};
use crate::xml::Element;

/// Reads all entries of a node. // rules/input §19, §20
pub(super) fn read_node(facts: &mut Facts, node: NodeIdx, resources: &Element) {
    let mut launched_removed = false;
    let parsed = cache::parse_node_history(facts, node, resources);
    facts.history.begin_node(node, parsed.clone());
    for (position, cached) in (0..).zip(parsed.entries.iter()) {
        if try_read_inactive(facts, node, position, cached) {
            continue;
        }
        if let Some(rsc) = read_entry(facts, node, position, cached) {
            let flags = &facts.rscs[rsc].flags;
            launched_removed |= flags.removed && flags.removed_launched;
        }
    }
    if launched_removed {
        map_launched(facts, resources);
    }
}

/// Fast path for an entry that holds only a probe that found the resource inactive. Has the same
/// effect as reading the entry in full. Returns `false` without handling the entry if it needs more
/// work, for example because of a failure timeout or a shutdown lock. Nearly all entries in a large
/// cluster take this path.
fn try_read_inactive(
    facts: &mut Facts,
    node: NodeIdx,
    position: u32,
    cached: &CachedEntry,
) -> bool {
    let Some(rsc) = cached.plain.filter(|_| cached.idle) else {
        return false;
    };
    // Consecutive inactive entries of a resource make the same update, so only the first one needs
    // to apply it.
    if !facts.context.last_read_inactive[rsc] {
        let resource = &mut facts.rscs[rsc];
        let expires = resource.failure_timeout_ms > 0;
        let locks = facts.options.shutdown_lock;
        if expires || locks || resource.flags.connection || resource.partial_source.is_some() {
            return false;
        }
        resource.role = resource.role.max(Role::Stopped);
        resource.next_role = resource.target_role.unwrap_or(Role::Unknown);
        facts.context.last_read_inactive[rsc] = true;
    }
    facts.known[rsc].insert(node);
    if facts.context.requested_stops.contains(&rsc) {
        facts
            .wishes
            .push(ActionRequest::StopsOptional { rsc, node });
    }
    facts.history.map_entry(position, rsc);
    true
}

/// Reads one entry in full. // rules/input §23.1
fn read_entry(
    facts: &mut Facts,
    node: NodeIdx,
    position: u32,
    cached: &CachedEntry,
) -> Option<RscIdx> {
    let recorded = &cached.recorded;
    let entry = &recorded.element;
    let has_ops = !recorded.ops.is_empty();
    if !has_ops && !facts.options.shutdown_lock {
        return None;
    }
    let id = recorded.id();
    if id.is_empty() {
        return None;
    }
    let rsc = match cached.plain.or_else(|| find_resource(facts, id, node)) {
        Some(rsc) => rsc,
        None if has_ops => create_removed_resource(facts, entry, id)?,
        None => return None,
    };
    facts.context.last_read_inactive[rsc] = false;
    let at = facts.history.map_entry(position, rsc);
    if facts.options.shutdown_lock {
        read_shutdown_lock(facts, rsc, node, entry);
    }
    let saved = std::mem::replace(&mut facts.rscs[rsc].role, Role::Unknown);
    let state = op_result::read_ops(facts, rsc, node, at, recorded);
    if facts.nodes[node].online {
        request_recurring(facts, rsc, node, recorded);
    }
    failure::apply_history_result(facts, &state);
    let resource = &mut facts.rscs[rsc];
    if let Some(wanted) = resource.target_role
        && (resource.next_role == Role::Unknown || wanted < resource.next_role)
    {
        resource.next_role = wanted;
    }
    resource.role = resource.role.max(saved);
    Some(rsc)
}

// Reads an entry's shutdown lock, and requests its removal if it has expired. rules/input §29.1
fn read_shutdown_lock(facts: &mut Facts, rsc: RscIdx, node: NodeIdx, entry: &Element) {
    let since = entry
        .get("shutdown-lock")
        .and_then(text::integer)
        .filter(|&since| since != 0);
    let Some(since) = since else { return };
    let limit_s = facts.options.shutdown_lock_limit_s;
    if limit_s > 0 && facts.now_s > since.saturating_add(limit_s) {
        facts.wishes.push(ActionRequest::LrmDelete { rsc, node });
    } else {
        facts.rscs[rsc].lock = Some((node, since));
    }
}

// Requests optional actions for the recurring operations that are already active on the node, so
// that they are not started again. // rules/input §23.1 step 4
fn request_recurring(facts: &mut Facts, rsc: RscIdx, node: NodeIdx, entry: &ParsedEntry) {
    let stopped = entry.stopped();
    for (position, op) in (0..).zip(&entry.ops) {
        let before = (stopped && position <= entry.stop_index) || position < entry.start_index;
        if before || op.interval_ms == 0 || op.flags.pending {
            continue;
        }
        let (task, interval_ms) = (op.task.clone(), op.interval_ms);
        facts.wishes.push(ActionRequest::Recurring {
            rsc,
            node,
            task,
            interval_ms,
        });
    }
}

// Finds the primitive or clone instance that a history entry with this id belongs to.
// rules/input §20.1
fn find_resource(facts: &mut Facts, id: &str, node: NodeIdx) -> Option<RscIdx> {
    let found = match facts.rsc_in_history(id) {
        Some(found) if facts.rscs[found].is_primitive() => found,
        Some(_) => return None,
        None => {
            let zero = facts.rsc_by_id(clone::first_instance_id(id).as_str())?;
            if facts.rscs[zero].flags.unique {
                return None;
            }
            zero
        }
    };
    let top = facts.top_of(found);
    let found = if facts.is_anonymous_clone(top) {
        match facts.rscs[top].parent {
            Some(bundle) => {
                let replicas = &facts.rscs[bundle].bundle()?.replicas;
                replicas
                    .iter()
                    .find(|replica| replica.node == Some(node))?
                    .child?
            }
            None => instance_for(facts, top, strip_instance_number(id), node)?,
        }
    } else {
        found
    };
    let resource = &facts.rscs[found];
    // The node may have two entries for this instance, one of them stopped and under another name.
    // Use the name of this entry: otherwise a stop would be recorded under the other name, and this
    // entry would stay active forever. (Systole-specific rule, rules/input §20.1)
    let two_names = |entry: HistoryEntry<'_>| entry.rsc == Some(found);
    if resource.id == *id
        && resource.history_id.is_some()
        && resource.active.is_empty()
        && facts
            .history
            .entries_on(node)
            .map(|(_, entry)| entry)
            .any(two_names)
    {
        facts.rscs[found].history_id = None;
        return Some(found);
    }
    if resource.id != *id
        && resource
            .history_id
            .as_ref()
            .is_none_or(|known| *known != *id)
    {
        facts.rscs[found].history_id = Some(RscId::from(id));
        facts
            .context
            .history_names
            .entry(id.into())
            .or_insert(found);
    }
    Some(found)
}

/// Selects the instance of an anonymous clone that a history entry belongs to. // rules/input §20.2
fn instance_for(facts: &mut Facts, clone: RscIdx, base: &str, node: NodeIdx) -> Option<RscIdx> {
    let mut found = None;
    let mut candidate = None;
    let mut skip_inactive = false;
    for at in 0..facts.rscs[clone].children.len() {
        let instance = facts.rscs[clone].children[at];
        match first_location(facts, instance) {
            Some(location) if location == node => {
                let Some(child) = facts.primitive_with_base(instance, base) else {
                    continue;
                };
                if facts.rscs[child].active.is_empty() {
                    found = Some(child);
                    break;
                }
                skip_inactive = true;
            }
            Some(_) => {}
            None if skip_inactive || candidate.is_some() => {}
            None if facts.rscs[instance].flags.blocked => {}
            None => {
                let pending_elsewhere = |rsc: &RscIdx| {
                    facts.rscs[*rsc]
                        .pending
                        .as_ref()
                        .is_some_and(|pending| pending.node != node)
                };
                let inactive = facts.primitive_with_base(instance, base);
                candidate = inactive.filter(|rsc| !pending_elsewhere(rsc));
            }
        }
    }
    let mut chosen = found.or(candidate.filter(|_| !skip_inactive));
    if let Some(rsc) = chosen {
        let node_facts = &facts.nodes[node];
        let nodes = facts.nodes.len();
        if !facts.rscs[rsc].needs_fencing()
            && (!node_facts.online || node_facts.unclean)
            && !facts.is_guest(node)
            && facts.clone_max(clone) as usize != nodes
        {
            chosen = None;
        }
    }
    if chosen.is_some() {
        return chosen;
    }
    match clone::create_removed_instance(facts, clone) {
        Ok(created) => facts.primitive_with_base(created, base),
        Err(error) => {
            facts.warn(error);
            None
        }
    }
}

/// Returns the first node on which any primitive of the instance is active or has a pending action.
fn first_location(facts: &Facts, instance: RscIdx) -> Option<NodeIdx> {
    facts.find_leaf(instance, &mut |leaf| {
        let resource = &facts.rscs[leaf];
        resource
            .active
            .first()
            .copied()
            .or_else(|| resource.pending.as_ref().map(|pending| pending.node))
    })
}

/// Creates a removed (orphaned) resource that exists only in the history.
/// // rules/input §20.4, §20.5
fn create_removed_resource(facts: &mut Facts, entry: &Element, id: &str) -> Option<RscIdx> {
    let mut element = Element::new("primitive");
    for (name, value) in entry.attrs() {
        element.set(name, value);
    }
    let created = spec::read(facts, &element)
        .and_then(|spec| unpack::create_resource(facts, &spec, None, None));
    let rsc = match created {
        Ok(rsc) => rsc,
        Err(error) => {
            facts.warn(error);
            return None;
        }
    };
    facts.top.push(rsc);
    facts.register(rsc);
    let flags = &mut facts.rscs[rsc].flags;
    flags.removed = true;
    flags.removed_launched = entry.get("container").is_some();
    if facts.rscs[rsc].flags.connection {
        remote::ensure_node(facts, id);
        remote::link_connection(facts, rsc);
        if let Some(node) = facts.node_by_name(id) {
            facts.nodes[node].shutdown = true;
        }
    }
    if facts.options.stop_removed_resources {
        facts.add_location_everywhere(rsc, Score::MINUS_INFINITY, &Cause::Removed);
    } else {
        facts.rscs[rsc].flags.managed = false;
    }
    Some(rsc)
}

// Links removed resources to the container that their history names. rules/input §20.6
fn map_launched(facts: &mut Facts, resources: &Element) {
    for entry in resources.children_named("lrm_resource") {
        let (Some(id), Some(container)) = (entry.get("id"), entry.get("container")) else {
            continue;
        };
        let (Some(rsc), Some(launcher)) = (facts.rsc_by_id(id), facts.rsc_by_id(container)) else {
            continue;
        };
        if facts.rscs[rsc].flags.removed_launched && facts.rscs[rsc].launcher.is_none() {
            facts.rscs[rsc].launcher = Some(launcher);
            facts.rscs[launcher].launched.push(rsc);
        }
    }
}

impl Facts {
    /// Returns the resource for a history entry with this id, if the configuration alone determines
    /// the mapping. That is the case if a resource has exactly this id and is not in a clone or
    /// bundle.
    pub(super) fn plain_rsc_in_history(&self, id: &str) -> Option<RscIdx> {
        self.rsc_by_id(id).filter(|rsc| self.is_plain(*rsc))
    }

    /// Whether the resource is a configured primitive outside any clone or bundle.
    pub(in super::super) fn is_plain(&self, rsc: RscIdx) -> bool {
        let resource = &self.rscs[rsc];
        let top = resource
            .parent
            .map_or(resource, |parent| &self.rscs[parent]);
        let alone = matches!(top.kind, ResourceKind::Primitive | ResourceKind::Group(_))
            && top.parent.is_none();
        resource.is_primitive() && alone && !resource.flags.removed
    }

    /// Returns the resource with this id or this history name. // rules/input §20.1
    fn rsc_in_history(&self, id: &str) -> Option<RscIdx> {
        self.rsc_by_id(id)
            .or_else(|| self.context.history_names.get(id).copied())
    }
}
