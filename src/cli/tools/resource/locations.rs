//! `--move`, `--ban`, `--clear`: manage location constraints with well-known ids.

use crate::{
    access::edit,
    cib::Cib,
    clock,
    failure::Failure,
    ops::{
        facts::{
            facts_of, find_resource, nodes_of, reject_instance_id, require_node, require_resource,
        },
        moves::{build_move_constraint, is_move_constraint},
    },
    policy::{DateVerdict, NodeIdx, RscIdx, evaluate_date, facts::Facts},
    terms::{CrmExit, DateTime, Duration, Role},
    tools::tool::Tool,
    xml::Element,
};

use super::CrmResourceArgs;

/// `--move`: moves a resource to a node, or away from its current one.
pub(super) fn relocate(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let (cib, facts) = read(tool, options)?;
    let Some(node) = &options.node else {
        return ban_current(tool, options, &facts);
    };
    let node = require_node(&facts, node)?;
    let node = facts.nodes[node].name.to_string();
    let id = options.require_resource()?;
    let options = &without_inapplicable_role(tool, options, &facts)?;
    let (current, active_count) = vacated_node(&facts, id, options.promoted)?;
    if current.as_deref() == Some(node.as_str()) && !options.force {
        let message = format!("{id} is already active on {node}");
        return Err(
            Failure::new(CrmExit::EXISTS, message).with_hint("use --force to keep it there")
        );
    }
    let until = lifetime_end(tool, options)?;
    // Remove conflicting constraints: an earlier move to any node, and a ban on the target node.
    let conflicts = |constraint: &Element| {
        constraint.id() == Some(format!("cli-prefer-{id}").as_str())
            || constraint.id() == Some(format!("cli-ban-{id}-on-{node}").as_str())
    };
    let mut added = vec![constraint(options, &node, true, until.as_deref())?];
    if let Some(current) = current.as_ref().filter(|it| options.force && **it != node) {
        warn(tool, options, current)?;
        added.push(constraint(options, current, false, until.as_deref())?);
    }
    replace_constraints(tool, &cib.into_root(), &conflicts, added)?;
    match current {
        None if options.force && active_count > 1 && !options.quiet => {
            let state = if options.promoted {
                "promoted"
            } else {
                "active"
            };
            tool.line(&format!(
                "Resource '{id}' is currently {state} in {active_count} locations. One may now move to {node}"
            ))?;
            tool.line(&format!(
                "To prevent '{id}' from being {state} at a specific location, specify a node."
            ))
        }
        _ => Ok(()),
    }
}

/// Drops `--promoted` for a resource that cannot be promoted. A constraint on that role would not
/// move it.
fn without_inapplicable_role(
    tool: &mut Tool,
    options: &CrmResourceArgs,
    facts: &Facts,
) -> Result<CrmResourceArgs, Failure> {
    let id = options.require_resource()?;
    let top = find_resource(facts, id).map(|rsc| &facts.rscs[facts.top_of(rsc)]);
    let may_be_promoted = top.is_some_and(|top| top.flags.promotable || top.bundle().is_some());
    let mut options = options.clone();
    if options.promoted && !may_be_promoted {
        options.promoted = false;
        let text = format!("Ignoring --promoted option: {id} is not promotable");
        options.inform(tool, &text)?;
    }
    Ok(options)
}

/// Returns the node that a move would vacate, and the number of nodes on which the resource is
/// active. For a promotable clone, the promoted instances are counted if there are any or if
/// `promoted_only` is set. The node is `None` unless the count is exactly one.
fn vacated_node(
    facts: &Facts,
    id: &str,
    promoted_only: bool,
) -> Result<(Option<String>, usize), Failure> {
    let Some(rsc) = find_resource(facts, id) else {
        return Ok((None, 0));
    };
    let mut nodes = nodes_of(facts, rsc);
    if facts.rscs[rsc].flags.promotable {
        let promoted = promoted_nodes(facts, rsc);
        if promoted_only || !promoted.is_empty() {
            nodes = promoted;
        }
    }
    let active_count = nodes.len();
    if active_count > 1 && facts.rscs[rsc].clone_facts().is_none() {
        let text = format!("{id} is active in {active_count} locations");
        let failure = Failure::new(CrmExit::MULTIPLE, text);
        return Err(
            failure.with_hint("to move it off one node, run crm_resource --ban --node NODE")
        );
    }
    let only = nodes.first().filter(|_| active_count == 1);
    Ok((
        only.map(|node| facts.nodes[*node].name.to_string()),
        active_count,
    ))
}

fn promoted_nodes(facts: &Facts, rsc: RscIdx) -> Vec<NodeIdx> {
    let instances = facts.rscs[rsc].children.iter();
    let promoted = instances.filter(|instance| facts.rscs[**instance].role == Role::Promoted);
    promoted
        .flat_map(|instance| nodes_of(facts, *instance).into_iter().take(1))
        .collect()
}

/// `--ban`: bans a resource from a node, or from its current one.
pub(super) fn ban(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let (cib, facts) = read(tool, options)?;
    let Some(node) = &options.node else {
        return ban_current(tool, options, &facts);
    };
    let node = require_node(&facts, node)?;
    let node = facts.nodes[node].name.to_string();
    ban_from(tool, options, cib.into_root(), &node)
}

/// `--clear`: removes the constraints of earlier moves and bans.
pub(super) fn clear(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    // Expired constraints can be cleared for all resources at once.
    let (cib, facts) = if options.expired && options.rsc.is_none() {
        let cib = tool.access.cib()?;
        let facts = facts_of(&cib);
        (cib, facts)
    } else {
        read(tool, options)?
    };
    let node = options.node.as_deref();
    let node = node.map(|name| require_node(&facts, name)).transpose()?;
    let node = node.map(|node| facts.nodes[node].name.as_str());
    let now = DateTime::from_epoch(clock::wall_s());
    let should_remove = |constraint: &Element| {
        let id = options.rsc.as_deref().or(constraint.get("rsc"));
        let id = id.unwrap_or_default();
        let is_selected = is_move_constraint(constraint, id, node)
            || (options.force
                && is_move_constraint(constraint, id, None)
                && constraint.id() == Some(&format!("cli-prefer-{id}")));
        let has_role = !options.promoted
            || constraint.get("role").and_then(Role::parse) == Some(Role::Promoted);
        is_selected && (!options.expired || has_role && has_expired(constraint, now))
    };
    if options.promoted && !options.expired {
        tool.warn("--promoted has no effect with --clear, unless --expired is given".to_owned());
    }
    let configured = cib.section("constraints").into_iter();
    let removed = configured
        .flat_map(Element::children)
        .filter(|it| should_remove(it));
    for id in removed.filter_map(Element::id).filter(|_| !options.quiet) {
        tool.line(&format!("Removing constraint: {id}"))?;
    }
    replace_constraints(tool, cib.root(), &should_remove, Vec::new())
}

fn read(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(Cib, Facts), Failure> {
    let id = options.require_resource()?;
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let rsc = require_resource(&facts, &cib, id)?;
    reject_instance_id(&facts, rsc, id)?;
    Ok((cib, facts))
}

fn ban_current(tool: &mut Tool, options: &CrmResourceArgs, facts: &Facts) -> Result<(), Failure> {
    let id = options.require_resource()?;
    // Default to the only active node, or to the node of the only promoted instance.
    let rsc = find_resource(facts, id);
    let nodes = rsc.map_or_else(Vec::new, |rsc| nodes_of(facts, rsc));
    let promoted = rsc.map_or_else(Vec::new, |rsc| promoted_nodes(facts, rsc));
    let node = match (nodes.as_slice(), promoted.as_slice()) {
        ([node], _) | (_, [node]) => &facts.nodes[*node].name,
        (nodes, promoted) => {
            let also = match promoted.len() {
                0 => String::new(),
                some => format!(" (promoted in {some})"),
            };
            let active_count = nodes.len();
            let message =
                format!("Resource '{id}' not moved: active in {active_count} locations{also}");
            return Err(Failure::usage(message)
                .with_hint("use --node to specify the node to move it away from"));
        }
    };
    let root = tool.access.cib()?.into_root();
    ban_from(tool, options, root, node.as_str())
}

fn ban_from(
    tool: &mut Tool,
    options: &CrmResourceArgs,
    root: Element,
    node: &str,
) -> Result<(), Failure> {
    let until = lifetime_end(tool, options)?;
    warn(tool, options, node)?;
    let ban = constraint(options, node, false, until.as_deref())?;
    replace_constraints(tool, &root, &|_| false, vec![ban])
}

fn warn(tool: &mut Tool, options: &CrmResourceArgs, node: &str) -> Result<(), Failure> {
    if options.quiet {
        return Ok(());
    }
    let id = options.require_resource()?;
    let what = if options.promoted {
        "being promoted"
    } else {
        "running"
    };
    tool.line(&format!(
        "WARNING: Creating rsc_location constraint 'cli-ban-{id}-on-{node}' with a score of -INFINITY \
         for resource {id} on {node}."
    ))?;
    tool.line(&format!(
        "\tThis will prevent {id} from {what} on {node} until the constraint is removed using the clear \
         option or by editing the CIB with an appropriate tool."
    ))?;
    tool.line(&format!(
        "\tThis will be the case even if {node} is the last node in the cluster"
    ))
}

/// Returns the end of the requested lifetime.
fn lifetime_end(tool: &mut Tool, options: &CrmResourceArgs) -> Result<Option<String>, Failure> {
    let Some(text) = &options.lifetime else {
        return Ok(None);
    };
    let duration = Duration::parse(text).ok_or_else(|| {
        Failure::usage(format!("Invalid duration specified: {text}"))
            .with_hint("use an ISO 8601 duration, such as PT1H or P2D")
    })?;
    let end = DateTime::from_epoch(clock::wall_s()).plus(&duration);
    let end = end.to_string();
    options.inform(tool, &format!("Migration will take effect until: {end}"))?;
    Ok(Some(end))
}

fn constraint(
    options: &CrmResourceArgs,
    node: &str,
    prefer: bool,
    until: Option<&str>,
) -> Result<Element, Failure> {
    let mut constraint = build_move_constraint(options.require_resource()?, node, prefer, until);
    if options.promoted {
        constraint.set("role", "Promoted");
    }
    Ok(constraint)
}

/// Removes and adds constraints. A cluster gets one commit, because it would act on a state in
/// between. A file's epoch counts each constraint, as with Pacemaker's tool.
fn replace_constraints(
    tool: &mut Tool,
    root: &Element,
    should_remove: &dyn Fn(&Element) -> bool,
    added: Vec<Element>,
) -> Result<(), Failure> {
    let configured = root.descend(&["configuration", "constraints"]);
    let removed = configured.into_iter().flat_map(Element::children);
    let removed = removed.filter(|it| should_remove(it)).map(|it| (it, None));
    let steps = Vec::from_iter(removed.chain(added.iter().map(|it| (it, Some(it)))));
    let steps_per_write = if tool.access.live() { usize::MAX } else { 1 };
    for steps in steps.chunks(steps_per_write) {
        edit(&mut *tool.access, |root| {
            let constraints = root
                .child_or_new("configuration")
                .child_or_new("constraints");
            for (replaced, by) in steps {
                constraints.retain_children(|it| it.id() != replaced.id());
                by.iter().for_each(|it| constraints.push((*it).clone()));
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Whether a constraint's lifetime has expired.
fn has_expired(constraint: &Element, now: DateTime) -> bool {
    let mut dates = constraint
        .descendants()
        .filter(|part| part.is("date_expression"));
    dates.any(|date| evaluate_date(date, now).0 == DateVerdict::Expired)
}
