//! `crm resource`: starts, stops, moves and inspects resources.

use std::io::Write as _;

use crate::{
    analysis::requested_state::{RequestedState, await_confirmation, require_state},
    args::ResourceCommand,
    change::{InMemoryCib, rolling_restart, why_move_fails},
    cib::{Cib, config::constraint},
    clock,
    cmd::simulate::SimulationOutput,
    failure::Failure,
    language::Document,
    ops::{
        attribute,
        facts::{facts_of, require_node},
        fail_count::FailCountSelector,
        moves::{self, MoveRequest, default_expiry, expiry_after},
        node::unknown_node_error,
        object::{self, AttributeSetKind},
        resource::{self, put_pair, unknown_resource_error},
    },
    reports::status::{self, ResourceDetails, ResourceStatus},
    shell::Shell,
    show,
    terms::{CrmExit, DateTime, Duration},
    xml::Element,
};

/// Runs a `crm resource` subcommand.
pub fn run(shell: &mut Shell, command: ResourceCommand) -> Result<(), Failure> {
    match command {
        ResourceCommand::Status { ids, json: true } => status_json(shell, &ids),
        ResourceCommand::Status { ids, .. } => status(shell, &ids),
        ResourceCommand::Start { ids } => start_or_stop(shell, &ids, RequestedState::Running),
        ResourceCommand::Stop { ids } => start_or_stop(shell, &ids, RequestedState::Stopped),
        ResourceCommand::Restart { ids } => {
            let ids = expand_tags(shell.cib()?.root(), &ids);
            // A closed stream must not end the restart.
            let mut report = |line: &str| drop(writeln!(shell.errors, "{line}"));
            rolling_restart::restart(&mut *shell.access, &ids, &mut report)?;
            // Resources that depend on these may still be starting.
            shell.settle(true)?;
            await_confirmation(&mut *shell.access, &ids)?;
            require_state(&mut *shell.access, &ids, RequestedState::NotFailed)
        }
        ResourceCommand::Promote { id } => set_target_role(shell, &id, "Promoted"),
        ResourceCommand::Demote { id } => set_target_role(shell, &id, "Unpromoted"),
        ResourceCommand::Move { id, words, safe } => relocate(shell, &id, &words, true, safe),
        ResourceCommand::Ban { id, words, safe } => relocate(shell, &id, &words, false, safe),
        ResourceCommand::Clear { id, node } => clear(shell, &id, node.as_deref()),
        ResourceCommand::Cleanup { id, node } => {
            clean_up(shell, id.as_deref(), node.as_deref(), false)
        }
        ResourceCommand::Refresh { id, node } => {
            clean_up(shell, id.as_deref(), node.as_deref(), true)
        }
        ResourceCommand::Manage { id } => set_meta_attribute(shell, &[id], "is-managed", "true"),
        ResourceCommand::Unmanage { id } => set_meta_attribute(shell, &[id], "is-managed", "false"),
        ResourceCommand::Maintenance { id, value } => {
            let on = matches!(value.as_str(), "on" | "true");
            set_meta_attribute(
                shell,
                &[id],
                "maintenance",
                if on { "true" } else { "false" },
            )
        }
        ResourceCommand::Constraints { id } => constraints(shell, &id),
        ResourceCommand::Failcount { words } => failcount(shell, &words),
        ResourceCommand::Param { words } => {
            run_attribute_command(shell, AttributeSetKind::Params, &words)
        }
        ResourceCommand::Meta { words } => {
            run_attribute_command(shell, AttributeSetKind::Meta, &words)
        }
        ResourceCommand::Utilization { words } => {
            run_attribute_command(shell, AttributeSetKind::Utilization, &words)
        }
        ResourceCommand::Operations { id, node } => {
            operations(shell, id.as_deref(), node.as_deref())
        }
        ResourceCommand::Scores => {
            // Show the current placement scores.
            let root = shell.access.deciding()?.into_root();
            super::plan::simulate_cib(shell, root, SimulationOutput::Scores)
        }
        ResourceCommand::Secret(secret) => super::secret::run(shell, &secret),
        ResourceCommand::Trace(trace) => super::trace::run(shell, &trace, true),
        ResourceCommand::Untrace(trace) => super::trace::run(shell, &trace, false),
    }
}

fn start_or_stop(
    shell: &mut Shell,
    ids: &[String],
    state: RequestedState<'_>,
) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let ids = expand_tags(cib.root(), ids);
    let role = match state {
        RequestedState::Stopped => "Stopped",
        _ => "Started",
    };
    super::conflicting_attributes::set_meta(shell, &ids, "target-role", role)?;
    if shell.access.live() {
        let facts = facts_of(&cib);
        let is_unmanaged = |id: &&String| {
            facts
                .rsc_named(id)
                .is_some_and(|it| !facts.rscs[it].flags.managed)
        };
        for id in ids.iter().filter(is_unmanaged) {
            shell.warn(&format!(
                "{id} is not managed, so this takes effect only once it is"
            ));
        }
    }
    shell.require_state(&ids, state)
}

/// Sets a meta attribute on several resources at once.
fn set_meta_attribute(
    shell: &mut Shell,
    ids: &[String],
    name: &str,
    value: &str,
) -> Result<(), Failure> {
    let ids = expand_tags(shell.cib()?.root(), ids);
    super::conflicting_attributes::set_meta(shell, &ids, name, value)
}

/// Replaces each tag with the resources in it. A tag without resources is kept, so that it is
/// reported as an unknown resource.
fn expand_tags(root: &Element, ids: &[String]) -> Vec<String> {
    let tags = root.descend(&["configuration", "tags"]);
    let mut expanded = Vec::new();
    for id in ids {
        let tag = tags.and_then(|tags| tags.child_by_id("tag", id));
        let tagged = tag.into_iter().flat_map(Element::children);
        let mut resources: Vec<&str> = tagged.filter_map(Element::id).collect();
        resources.retain(|id| object::find_resource_element(root, id).is_some());
        if resources.is_empty() {
            resources.push(id);
        }
        expanded.extend(resources.into_iter().map(str::to_owned));
    }
    expanded
}

fn set_target_role(shell: &mut Shell, id: &str, role: &str) -> Result<(), Failure> {
    let changed = resource::set_role(&mut *shell.access, id, role)?;
    shell.settle(changed)?;
    let state = match role {
        "Promoted" => RequestedState::Promoted,
        _ => RequestedState::Unpromoted,
    };
    shell.require_state(&[id.to_owned()], state)
}

fn clean_up(
    shell: &mut Shell,
    id: Option<&str>,
    node: Option<&str>,
    refresh: bool,
) -> Result<(), Failure> {
    // crmsh's keyword `force` may take the place of the resource.
    let is_keyword = (id, node) == (Some("force"), None)
        && object::find_resource_element(shell.cib()?.root(), "force").is_none();
    let id = id.filter(|_| !is_keyword);
    let cleanup = resource::clean_up(&mut *shell.access, id, node, refresh)?;
    if let Some(text) = cleanup.text {
        shell.print_line(&text)?;
    }
    shell.settle(cleanup.changed)
}

fn status(shell: &mut Shell, ids: &[String]) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let facts = facts_of(&cib);
    if ids.is_empty() {
        let display = crate::show::DisplayOptions {
            inactive: true,
            ..Default::default()
        };
        let mut page = crate::show::TextPage::new();
        page.entry(0, &crate::show::resource_list(&facts, &display));
        return shell.print_line(page.text());
    }
    for id in ids {
        let Some(rsc) = facts.rsc_named(id) else {
            return Err(unknown_resource_error(cib.root(), id));
        };
        let mut lines = Vec::new();
        let mut stack = vec![rsc];
        while let Some(rsc) = stack.pop() {
            let resource = &facts.rscs[rsc];
            if resource.children.is_empty() {
                for node in &resource.active {
                    let role = if resource.role == crate::terms::Role::Promoted {
                        " Promoted"
                    } else {
                        ""
                    };
                    lines.push(format!(
                        "resource {id} is running on: {}{role}",
                        facts.nodes[*node].name
                    ));
                }
            }
            stack.extend(resource.children.iter().rev());
        }
        lines.dedup();
        if lines.is_empty() {
            crate::ops::facts::require_whole_status(&*shell.access, &cib, id)?;
            lines.push(format!("resource {id} is NOT running"));
        }
        shell.print_line(&lines.join("\n"))?;
    }
    Ok(())
}

/// Prints the status of the named resources, or of all top-level resources, as a JSON array.
fn status_json(shell: &mut Shell, ids: &[String]) -> Result<(), Failure> {
    let all = status::build(&mut *shell.access)?.resources;
    if ids.is_empty() {
        return shell.print_json(&all);
    }
    let mut selected = Vec::new();
    for id in ids {
        let found = find_statuses(&all, id);
        if found.is_empty() {
            return Err(unknown_resource_error(shell.cib()?.root(), id));
        }
        selected.extend(found);
    }
    shell.print_json(&selected)
}

/// Finds a resource at any depth. The id of a cloned resource matches all of its instances.
fn find_statuses<'a>(resources: &'a [ResourceStatus], id: &str) -> Vec<&'a ResourceStatus> {
    let mut found = Vec::new();
    for resource in resources {
        let base_name = resource.id.split(':').next();
        if resource.id == id || base_name == Some(id) {
            found.push(resource);
        } else if let ResourceDetails::Collective { members } = &resource.details {
            found.extend(find_statuses(members, id));
        }
    }
    found
}

/// Parses the node and lifetime of a move or ban.
fn parse_move_request(
    shell: &mut Shell,
    cib: &Cib,
    words: &[String],
    prefer: bool,
) -> Result<MoveRequest, Failure> {
    let mut request = MoveRequest {
        prefer,
        node: None,
        until: None,
    };
    let mut forever = false;
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        if word == "force" {
            shell.force = true;
        } else if word == "forever" {
            forever = true;
        } else if word == "for" {
            let time = rest.next().ok_or_else(|| {
                Failure::usage("the time after `for` is missing").with_hint("for example: for 30m")
            })?;
            request.until = Some(expiry_after(
                crate::duration::parse_seconds(time).map_err(Failure::usage)?,
            ));
        } else if let Some(duration) = Duration::parse(word).filter(|_| word.starts_with('P')) {
            let end = DateTime::from_epoch(clock::wall_s()).plus(&duration);
            request.until = Some(end.to_string());
        } else if let Some(node) = moves::node_named(cib, word) {
            if let Some(first) = request.node.replace(node) {
                shell.warn(&format!(
                    "{first} has no effect: only the last node, {word}, is used"
                ));
            }
        } else {
            return Err(unknown_node_error(cib.root(), word));
        }
    }
    if request.until.is_none() && !forever {
        request.until = default_expiry(cib.root());
    }
    Ok(request)
}

fn relocate(
    shell: &mut Shell,
    id: &str,
    words: &[String],
    prefer: bool,
    safe: bool,
) -> Result<(), Failure> {
    let cib = shell.cib()?;
    object::find_resource_element(cib.root(), id)
        .ok_or_else(|| unknown_resource_error(cib.root(), id))?;
    let request = parse_move_request(shell, &cib, words, prefer)?;
    let force = shell.force;
    super::commit::check_relocation(shell, super::commit::Relocation::Move, safe, |copy| {
        moves::relocate(copy, id, &request, force).map(drop)
    })?;
    if let Some(node) = request.node.as_deref().filter(|_| prefer && safe) {
        let mut copy = InMemoryCib(cib.clone());
        moves::relocate(&mut copy, id, &request, force)?;
        if let Some(why) = why_move_fails(copy.0.root(), None, id, node) {
            let text = format!("nothing was changed, because the move would have no effect: {why}");
            return Err(Failure::new(CrmExit::UNSAFE, text));
        }
    }
    let outcome = moves::relocate(&mut *shell.access, id, &request, shell.force)?;
    // Warn about a delayed move only on a live cluster. In a CIB file every node appears offline,
    // so the warning would be misleading.
    if let Some(why) = outcome.waits.filter(|_| shell.access.live()) {
        shell.warn(&why);
    }
    shell.settle(outcome.changed)?;
    if let Some(banned) = outcome.banned {
        shell.warn(&banned);
    }
    let target = request.node.as_deref().filter(|_| prefer);
    let state = target.map_or(RequestedState::NotFailed, RequestedState::On);
    shell.require_state(&[id.to_owned()], state)
}

fn clear(shell: &mut Shell, id: &str, node: Option<&str>) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let resolved = node.and_then(|node| moves::node_named(&cib, node));
    let changed = moves::clear(&mut *shell.access, id, resolved.as_deref().or(node))?;
    // An unknown node is an error only if nothing was cleared, since constraints may name a node
    // that has left the cluster.
    if let Some(node) = node.filter(|_| !changed && resolved.is_none()) {
        return Err(unknown_node_error(cib.root(), node));
    }
    shell.settle(changed)
}

/// Prints the operation history, optionally for one resource or node.
fn operations(shell: &mut Shell, id: Option<&str>, node: Option<&str>) -> Result<(), Failure> {
    let cib = shell.cib()?;
    let facts = facts_of(&cib);
    // Orphaned resources are shown too.
    if let Some(id) = id.filter(|id| facts.rsc_named(id).is_none()) {
        let mut known = facts.history.iter().map(|entry| entry.recorded.id());
        if !known.any(|known| known == id) {
            return Err(unknown_resource_error(cib.root(), id));
        }
    }
    if let Some(node) = node {
        require_node(&facts, node)?;
    }
    let recorded = show::recorded_operations(&cib, &facts, id, node, true);
    recorded
        .iter()
        .try_for_each(|(line, _)| shell.print_line(line))
}

fn constraints(shell: &mut Shell, id: &str) -> Result<(), Failure> {
    let cib = shell.cib()?;
    object::find_resource_element(cib.root(), id)
        .ok_or_else(|| unknown_resource_error(cib.root(), id))?;
    let configuration = cib
        .configuration()
        .cloned()
        .unwrap_or_else(|| Element::new("configuration"));
    let document = Document::new(configuration);
    // The constraints of a group, clone or bundle also apply to its members.
    let parent_of = |id: &&str| object::find_resource_element(cib.root(), id)?.1?.id();
    let ids: Vec<&str> = std::iter::successors(Some(id), parent_of).collect();
    let text = document.show(|_, element| {
        element.tag().starts_with("rsc_")
            && constraint::referenced_resources(element).any(|named| ids.contains(&named))
    });
    shell.print_line(&text)
}

fn failcount(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let usage = || {
        Failure::usage(
            "expected RESOURCE show|delete NODE, or RESOURCE set NODE VALUE [OPERATION [INTERVAL]]",
        )
    };
    let suffix = match words.as_slice() {
        [_, "set", _, _, operation] => format!("#{operation}_0"),
        [_, "set", _, _, operation, interval] => {
            let ms = crate::terms::span::parse_ms(interval).map_err(|_| usage())?;
            format!("#{operation}_{ms}")
        }
        [_, _, _] | [_, _, _, _] => String::new(),
        _ => return Err(usage()),
    };
    let (id, operation, node, value) = match words.as_slice() {
        [id, operation @ ("show" | "delete"), node] => (*id, *operation, *node, None),
        [id, operation @ "set", node, value, ..] => (*id, *operation, *node, Some(*value)),
        _ => return Err(usage()),
    };
    let root = shell.cib()?.into_root();
    object::find_resource_element(&root, id).ok_or_else(|| unknown_resource_error(&root, id))?;
    let (_, node_id) =
        attribute::resolve_node(&root, node).map_err(|_| unknown_node_error(&root, node))?;
    let failures = FailCountSelector {
        rsc: id.to_owned(),
        operation: None,
        node: node.to_owned(),
    };
    match operation {
        "show" => {
            let total = failures.format_total(&mut *shell.access, false)?;
            shell.print_line(&total)
        }
        "delete" if shell.access.live() => {
            failures.clear(&mut *shell.access)?;
            shell.settle(true)
        }
        "delete" => clean_up(shell, Some(id), Some(node), false),
        _ => shell.edit(|root| {
            object::put_transient(
                root,
                &node_id,
                node,
                &format!("fail-count-{id}{suffix}"),
                value,
            );
            Ok(())
        }),
    }
}

fn run_attribute_command(
    shell: &mut Shell,
    set: AttributeSetKind,
    words: &[String],
) -> Result<(), Failure> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        [id, "show", name] => {
            let root = shell.cib()?.into_root();
            let (element, _) = object::find_resource_element(&root, id)
                .ok_or_else(|| unknown_resource_error(&root, id))?;
            match object::get_nvpair(element, set, name) {
                Some(value) => shell.print_line(value),
                None => Err(Failure::new(
                    CrmExit::NO_SUCH,
                    format!("{id}: {name:?} is not set"),
                )),
            }
        }
        // An empty meta attribute has no effect, so delete it.
        [id, "set", name, ""] if set == AttributeSetKind::Meta => {
            shell.edit(|root| put_pair(root, set, id, name, None))
        }
        [id, "set", name, value] => change_pair(shell, set, id, name, Some(value)),
        [id, "delete", name] => change_pair(shell, set, id, name, None),
        _ => Err(Failure::usage(
            "expected RESOURCE show|delete NAME, or RESOURCE set NAME VALUE",
        )),
    }
}

/// Sets or deletes a value, after checking what it would do.
fn change_pair(
    shell: &mut Shell,
    set: AttributeSetKind,
    id: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let mut session = crate::ops::configuration::ConfigSession::new(shell.access.cib()?);
    session.edit(|root| put_pair(root, set, id, name, value))?;
    super::commit::check_edit(shell, &session)?;
    shell.edit(|root| put_pair(root, set, id, name, value))?;
    shell.require_state(&[id.to_owned()], RequestedState::NotFailed)
}
