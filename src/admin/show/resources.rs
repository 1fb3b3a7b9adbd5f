//! Formats the resource list. Clones are formatted in `clone.rs`. (rules/simulation §5)

use super::{
    brief,
    clone::clone_entry,
    options::{DisplayOptions, is_active, replica_parts},
    page::PageEntry,
    virtual_server,
};
use crate::{
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, Replica, ResourceKind},
    },
    terms::{OcfExit, OpKey, Role, Verb},
};

/// Builds the resource section, with a placeholder line if it is empty.
pub fn resource_list(facts: &Facts, options: &DisplayOptions) -> PageEntry {
    let shown = facts
        .top
        .iter()
        .copied()
        .filter(|rsc| is_shown(facts, *rsc, options));
    let (counted, single): (Vec<RscIdx>, Vec<RscIdx>) = shown.partition(|rsc| {
        options.brief
            && !options.by_node
            && matches!(facts.rscs[*rsc].kind, ResourceKind::Primitive)
    });
    let mut entries = brief::lines(facts, &counted, options.inactive);
    entries.extend(
        single
            .into_iter()
            .filter_map(|rsc| entry(facts, rsc, options)),
    );
    let (title, placeholder) = match (options.by_node, options.inactive) {
        (true, _) => ("Inactive Resources", "No inactive resources"),
        (false, true) => ("Full List of Resources", "No resources"),
        (false, false) => ("Active Resources", "No active resources"),
    };
    if entries.is_empty() {
        entries.push(PageEntry::Item(placeholder.into()));
    }
    PageEntry::List(title.into(), entries)
}

fn is_shown(facts: &Facts, rsc: RscIdx, options: &DisplayOptions) -> bool {
    if facts.rscs[rsc].flags.removed && !is_active(facts, rsc, true) {
        return false;
    }
    if !options.shows_rsc(facts, rsc) {
        return false;
    }
    let any_active = is_active(facts, rsc, false);
    if options.by_node {
        return !is_active(facts, rsc, true);
    }
    if !any_active && !options.inactive {
        return false;
    }
    // Brief mode counts primitives on all nodes, so the node filter does not apply to them.
    let counted = options.brief && matches!(facts.rscs[rsc].kind, ResourceKind::Primitive);
    counted || !options.runs_only_on_hidden_nodes(facts, rsc)
}

/// Formats a resource and its children.
#[doc(hidden)]
pub fn entry(facts: &Facts, rsc: RscIdx, options: &DisplayOptions) -> Option<PageEntry> {
    match &facts.rscs[rsc].kind {
        ResourceKind::Primitive => primitive_entry(facts, rsc, options),
        ResourceKind::Group(_) => group_entry(facts, rsc, options),
        ResourceKind::Clone(_) => clone_entry(facts, rsc, options),
        ResourceKind::Bundle(_) => bundle_entry(facts, rsc, options),
    }
}

pub(super) fn primitive_entry(
    facts: &Facts,
    rsc: RscIdx,
    options: &DisplayOptions,
) -> Option<PageEntry> {
    let it = &facts.rscs[rsc];
    if it.flags.internal && !options.detail {
        return None;
    }
    let node = facts
        .current_node(rsc)
        .or_else(|| it.pending.as_ref().map(|pending| pending.node))
        .or_else(|| lock_node(facts, rsc));
    let mut line = primitive_line(facts, rsc, it.printable_id().as_str(), node, options);
    // For a clone, the virtual server or VRRP status is shown on separate lines instead.
    let is_uncloned = facts.rscs[facts.top_of(rsc)].clone_facts().is_none();
    if let Some(node) = node.filter(|_| options.states && is_uncloned)
        && let Some(state) = virtual_server::state_on(facts, rsc, node)
    {
        line.push_str(&format!(", {state}"));
    }
    Some(PageEntry::Item(line))
}

fn lock_node(facts: &Facts, rsc: RscIdx) -> Option<NodeIdx> {
    facts.rscs[rsc].lock.map(|(node, _)| node)
}

/// Returns the displayed role: a started instance of a promotable clone is unpromoted.
#[doc(hidden)]
pub fn shown_role(facts: &Facts, rsc: RscIdx) -> Role {
    let role = facts.rscs[rsc].role;
    if role == Role::Started && is_promotable(facts, rsc) {
        Role::Unpromoted
    } else {
        role
    }
}

/// Whether the resource's topmost ancestor, not counting bundles, is promotable.
fn is_promotable(facts: &Facts, rsc: RscIdx) -> bool {
    facts.rscs[facts.top_of(rsc)].flags.promotable
}

/// Formats a primitive as `db (ocf:heartbeat:pgsql): Started n1 (unmanaged)`.
/// (rules/simulation §5.2)
pub(super) fn primitive_line(
    facts: &Facts,
    rsc: RscIdx,
    name: &str,
    node: Option<NodeIdx>,
    options: &DisplayOptions,
) -> String {
    let it = &facts.rscs[rsc];
    let several = it.active.len() > 1;
    let node = node.filter(|_| !options.below_node && !options.without_nodes && !several);
    let mut parts = vec![format!("{name}\t({}):\t", agent(facts, rsc))];
    if it.flags.removed {
        parts.push("ORPHANED".into());
    }
    let role = shown_role(facts, rsc);
    if it.flags.failed {
        parts.push("FAILED".into());
        if role > Role::Unpromoted {
            parts.push(role.to_string());
        }
    } else {
        let pending = pending_label(facts, rsc).filter(|_| options.pending);
        parts.push(pending.map_or_else(|| role.to_string(), str::to_owned));
    }
    if let Some(node) = node {
        parts.push(facts.nodes[node].name.to_string());
    }
    if role == Role::Stopped
        && let Some(exit) = masked_probe(facts, rsc, node)
    {
        parts.push(format!("({})", exit.text()));
    }
    let flags = flags(facts, rsc, node, options);
    if !flags.is_empty() {
        parts.push(format!("({})", flags.join(", ")));
    }
    if let Some(text) = description(facts, rsc, options) {
        parts.push(format!("({text})"));
    }
    if several && !options.below_node && !options.without_nodes {
        let names: Vec<&str> = it
            .active
            .iter()
            .map(|node| facts.nodes[*node].name.as_str())
            .collect();
        parts.push(super::nodes::bracketed(&names));
    }
    parts.join(" ")
}

/// Formats a primitive and its state without the node.
#[doc(hidden)]
pub fn state_line(facts: &Facts, rsc: RscIdx) -> String {
    let options = DisplayOptions {
        below_node: true,
        pending: true,
        ..DisplayOptions::default()
    };
    let name = facts.rscs[rsc].printable_id();
    primitive_line(facts, rsc, name.as_str(), None, &options)
}

pub(super) fn agent(facts: &Facts, rsc: RscIdx) -> String {
    let agent = &facts.rscs[rsc].agent;
    match &agent.provider {
        Some(provider) => format!("{}:{provider}:{}", agent.class, agent.kind),
        None => format!("{}:{}", agent.class, agent.kind),
    }
}

/// Returns the word for a pending action.
pub(super) fn pending_label(facts: &Facts, rsc: RscIdx) -> Option<&'static str> {
    match facts.rscs[rsc].pending.as_ref()?.task {
        Verb::Start => Some("Starting"),
        Verb::Stop => Some("Stopping"),
        Verb::MigrateTo | Verb::MigrateFrom => Some("Migrating"),
        Verb::Promote => Some("Promoting"),
        Verb::Demote => Some("Demoting"),
        _ => None,
    }
}

fn flags(
    facts: &Facts,
    rsc: RscIdx,
    node: Option<NodeIdx>,
    options: &DisplayOptions,
) -> Vec<String> {
    let it = &facts.rscs[rsc];
    let mut flags = Vec::new();
    if node.is_some_and(|node| !facts.nodes[node].online && facts.nodes[node].unclean) {
        flags.push("UNCLEAN".into());
    }
    if node.is_some() && node == lock_node(facts, rsc) {
        flags.push("LOCKED".into());
    }
    let monitoring = it
        .pending
        .as_ref()
        .is_some_and(|pending| pending.task == Verb::Monitor);
    if options.pending && monitoring {
        flags.push("Monitoring".into());
    }
    if let Some(target) = it.meta.get("target-role") {
        match Role::parse(target) {
            Some(Role::Stopped) => flags.push("disabled".into()),
            Some(Role::Unpromoted) if is_promotable(facts, rsc) => {
                flags.push(format!("target-role:{target}"));
            }
            _ => {}
        }
    }
    if it.flags.blocked {
        flags.push("blocked".into());
    } else if it.flags.maintenance {
        flags.push("maintenance".into());
    } else if !it.flags.managed {
        flags.push("unmanaged".into());
    }
    if it.flags.failure_ignored {
        flags.push("failure ignored".into());
    }
    flags
}

/// Whether the resource's own target-role keeps it stopped or unpromoted. (rules/simulation §2.2)
pub(super) fn is_disabled(facts: &Facts, rsc: RscIdx) -> bool {
    match facts.rscs[rsc]
        .meta
        .get("target-role")
        .and_then(Role::parse)
    {
        Some(Role::Stopped) => true,
        Some(Role::Unpromoted) => is_promotable(facts, rsc),
        _ => false,
    }
}

/// Returns the exit code of a failed probe that is treated as "stopped", for example because the
/// agent is not installed.
pub(super) fn masked_probe(facts: &Facts, rsc: RscIdx, node: Option<NodeIdx>) -> Option<OcfExit> {
    let it = &facts.rscs[rsc];
    let in_clone = facts.rscs[facts.top_of(rsc)].clone_facts().is_some();
    let found = facts.failed_ops.iter().find(|failed| {
        let names = failed
            .key
            .parse::<OpKey>()
            .is_ok_and(|key| key.rsc == it.id || (in_clone && key.rsc == it.xml_id));
        names && node.is_none_or(|node| node == failed.node) && is_masked(facts, failed)
    })?;
    Some(OcfExit(found.rc))
}

/// Whether a failure is a probe failure that is treated as "stopped". (rules/simulation §5.2.2)
pub(super) fn is_masked(facts: &Facts, failed: &crate::policy::facts::FailedOp) -> bool {
    const NOT_INSTALLED: i32 = 7;
    let (entry, op) = failed.entry;
    let probe = facts.history.at(entry).recorded.ops[op].is_probe();
    let rc = OcfExit(failed.rc);
    probe
        && (rc == OcfExit::NOT_INSTALLED
            || rc == OcfExit::INVALID_PARAM
            || failed.status == NOT_INSTALLED)
}

fn group_entry(facts: &Facts, rsc: RscIdx, options: &DisplayOptions) -> Option<PageEntry> {
    let it = &facts.rscs[rsc];
    if !options.inactive && !is_active(facts, rsc, false) {
        return None;
    }
    let active = |child: &RscIdx| is_active(facts, *child, false);
    let named = |child: &RscIdx| options.selects_by_name(facts, *child);
    let inactive = it.children.iter().filter(|child| !active(child)).count();
    let mut notes = Vec::new();
    if !options.inactive && inactive > 0 {
        notes.push(format!(
            "{inactive} member{} inactive",
            if inactive == 1 { "" } else { "s" }
        ));
    }
    if is_disabled(facts, rsc) {
        notes.push("disabled".into());
    }
    notes.extend(management_label(facts, rsc).map(str::to_owned));
    let selected = it.children.iter().copied();
    let selected = selected.filter(|child| options.shows_rsc(facts, *child));
    let members: Vec<PageEntry> = if options.brief {
        // Inactive members are included in the totals.
        brief::lines(facts, &selected.collect::<Vec<_>>(), true)
    } else {
        selected
            .filter(|child| options.inactive || active(child) || named(child))
            .filter_map(|child| primitive_entry(facts, child, options))
            .collect()
    };
    let title = format!(
        "Resource Group: {}{}",
        it.id,
        suffix(facts, rsc, &notes, options)
    );
    (!members.is_empty()).then_some(PageEntry::List(title, members))
}

/// Returns the label `maintenance` or `unmanaged`; `None` for a managed resource.
pub(super) fn management_label(facts: &Facts, rsc: RscIdx) -> Option<&'static str> {
    let flags = &facts.rscs[rsc].flags;
    if flags.maintenance {
        Some("maintenance")
    } else {
        (!flags.managed).then_some("unmanaged")
    }
}

/// Returns the parenthesized notes after the title of a group or clone.
pub(super) fn suffix(
    facts: &Facts,
    rsc: RscIdx,
    notes: &[String],
    options: &DisplayOptions,
) -> String {
    let mut text = String::new();
    if !notes.is_empty() {
        text.push_str(&format!(" ({})", notes.join(", ")));
    }
    text + &description_suffix(facts, rsc, options)
}

fn description_suffix(facts: &Facts, rsc: RscIdx, options: &DisplayOptions) -> String {
    let text = description(facts, rsc, options);
    text.map_or_else(String::new, |text| format!(" ({text})"))
}

/// Returns the resource's description if descriptions were requested or if the resource is active
/// on several nodes. (rules/simulation §5.2)
pub(super) fn description<'f>(
    facts: &'f Facts,
    rsc: RscIdx,
    options: &DisplayOptions,
) -> Option<&'f str> {
    let it = &facts.rscs[rsc];
    let is_requested = options.below_node || options.detail || options.descriptions;
    let several = it.active.len() > 1;
    it.element
        .get("description")
        .filter(|_| is_requested || several)
}

fn bundle_entry(facts: &Facts, rsc: RscIdx, options: &DisplayOptions) -> Option<PageEntry> {
    let it = &facts.rscs[rsc];
    let bundle = it.bundle()?;
    let set = if bundle.replicas.len() > 1 {
        " set"
    } else {
        ""
    };
    let mut title = format!("Container bundle{set}: {} [{}]", it.id, bundle.image);
    if it.flags.unique {
        title.push_str(" (unique)");
    }
    title.push_str(&description_suffix(facts, rsc, options));
    if let Some(label) = management_label(facts, rsc) {
        title.push_str(&format!(" ({label})"));
    }
    let shown = bundle.replicas.iter().filter(|replica| {
        if !replica_parts(replica).any(|part| options.shows_rsc(facts, part)) {
            return false;
        }
        let active = &facts.rscs[replica.container].active;
        active.is_empty() || active.iter().any(|node| options.shows_node(facts, *node))
    });
    let whole = options.rscs.is_none() || options.selects_by_name(facts, rsc);
    let replicas: Vec<PageEntry> = shown
        .flat_map(|replica| {
            replica_entries(facts, (bundle.replicas.len(), whole), replica, options)
        })
        .collect();
    (!replicas.is_empty()).then_some(PageEntry::List(title, replicas))
}

/// Formats one replica of a bundle. `whole` is true if the entire bundle is selected, and false if
/// only parts of it are.
fn replica_entries(
    facts: &Facts,
    (replica_count, whole): (usize, bool),
    replica: &Replica,
    options: &DisplayOptions,
) -> Vec<PageEntry> {
    if options.detail || !whole {
        let implicit = DisplayOptions {
            detail: true,
            ..options.clone()
        };
        let parts = replica_parts(replica)
            .filter(|part| options.shows_rsc(facts, *part))
            .filter_map(|part| primitive_entry(facts, part, &implicit));
        let parts = PageEntry::List(String::new(), parts.collect());
        let title =
            (replica_count > 1).then(|| PageEntry::Item(format!("Replica[{}]", replica.offset)));
        return title.into_iter().chain([parts]).collect();
    }
    let named = replica.connection.unwrap_or(replica.container);
    let mut name = facts.rscs[named].printable_id().to_string();
    if let Some(address) = &replica.ip_address {
        name.push_str(&format!(" ({address})"));
    }
    let described = replica.child.unwrap_or(replica.container);
    let node = facts
        .current_node(replica.container)
        .or_else(|| lock_node(facts, described));
    vec![PageEntry::Item(primitive_line(
        facts, described, &name, node, options,
    ))]
}
