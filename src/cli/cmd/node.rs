//! `crm node`: standby, maintenance, attributes, fencing and removal of nodes.

use crate::{
    args::NodeCommand,
    failure::Failure,
    language::{Document, ObjectSection, SecretMasker},
    ops::{
        conflicts::{self, RequestedAttribute},
        facts::facts_of,
        node::{self, ensure_node_exists, local_name, unknown_node_error},
        object::{self, AttributeSetKind},
    },
    reports,
    shell::Shell,
    terms::CrmExit,
    xml::{Element, write},
};

/// Runs a `crm node` subcommand.
pub fn run(shell: &mut Shell, command: NodeCommand) -> Result<(), Failure> {
    match command {
        NodeCommand::Show { node, json: true } => show_json(shell, node.as_deref()),
        NodeCommand::Show { node, .. } => show(shell, node.as_deref()),
        NodeCommand::Status { node } => {
            let root = SecretMasker::default().masked(shell.cib()?.root());
            let nodes = root
                .descend(&["configuration", "nodes"])
                .cloned()
                .unwrap_or_else(|| Element::new("nodes"));
            match node {
                None => shell.print_line(&write::pretty(&nodes)),
                Some(name) => {
                    let entry = object::find_node_element(&root, &name)
                        .ok_or_else(|| unknown_node_error(&root, &name))?;
                    shell.print_line(&write::pretty(entry))
                }
            }
        }
        NodeCommand::Standby { words, all, safe } => standby(shell, words, all, safe),
        NodeCommand::Online { node, all, more } => {
            online(shell, node.into_iter().chain(more).collect(), all)
        }
        NodeCommand::Maintenance { node } => maintenance(shell, node, true),
        NodeCommand::Ready { node } => maintenance(shell, node, false),
        NodeCommand::Fence { node } => fence(shell, &node),
        NodeCommand::Clearstate {
            node,
            how: operation,
        } => {
            ensure_node_exists(&mut *shell.access, &node)?;
            super::confirm_fencing::confirm(shell, node, &operation)
        }
        NodeCommand::Attribute { words } => run_attribute_command(
            shell,
            NodeAttributeKind::Set(AttributeSetKind::Params),
            &words,
        ),
        NodeCommand::Utilization { words } => run_attribute_command(
            shell,
            NodeAttributeKind::Set(AttributeSetKind::Utilization),
            &words,
        ),
        NodeCommand::StatusAttr { words } => {
            run_attribute_command(shell, NodeAttributeKind::Transient, &words)
        }
        NodeCommand::Server { names } => print_host_names(shell, &names),
        NodeCommand::Delete {
            node,
            how: operation,
        } => super::cluster::remove(shell, &node, &operation),
    }
}

/// Returns the named node, or else the local node.
fn named_or_local_node(shell: &mut Shell, node: Option<String>) -> Result<String, Failure> {
    match node {
        Some(node) => {
            ensure_node_exists(&mut *shell.access, &node)?;
            Ok(node)
        }
        None => local_name(&mut *shell.access),
    }
}

fn show(shell: &mut Shell, node: Option<&str>) -> Result<(), Failure> {
    let cib = shell.cib()?;
    if let Some(name) = node
        && object::find_node_element(cib.root(), name).is_none()
    {
        return Err(unknown_node_error(cib.root(), name));
    }
    let facts = facts_of(&cib);
    let states: Vec<(String, String)> = facts
        .nodes
        .iter()
        .map(|node| {
            let mut words = vec![if node.unclean {
                "UNCLEAN"
            } else if node.online {
                "online"
            } else {
                "offline"
            }];
            words.extend(node.standby.then_some("standby"));
            words.extend(node.maintenance.then_some("maintenance"));
            words.extend(node.pending.then_some("pending"));
            (node.name.to_string(), words.join(", "))
        })
        .collect();
    let configuration = cib
        .configuration()
        .cloned()
        .unwrap_or_else(|| Element::new("configuration"));
    let document = Document::new(configuration);
    let mut out = String::new();
    for name in document.nodes() {
        if node.is_some_and(|wanted| !wanted.eq_ignore_ascii_case(&name)) {
            continue;
        }
        let state = states
            .iter()
            .find(|(known, _)| *known == name)
            .map_or("unknown", |(_, state)| state);
        out.push_str(&format!("{name}: {state}\n"));
        let entries = document.objects();
        let entry = entries.iter().find(|(section, element)| {
            *section == ObjectSection::Node && element.get("uname") == Some(&name)
        });
        for pair in entry
            .into_iter()
            .flat_map(|(_, element)| element.descendants())
            .filter(|part| part.is("nvpair"))
        {
            let name = pair.get("name").unwrap_or_default();
            let value = SecretMasker::default().shown(name, pair.get("value").unwrap_or_default());
            out.push_str(&format!("\t{name}={value}\n"));
        }
    }
    shell.print_line(&out)
}

fn maintenance(shell: &mut Shell, node: Option<String>, on: bool) -> Result<(), Failure> {
    let node = named_or_local_node(shell, node)?;
    let mut conflicting = Vec::new();
    if on {
        let root = shell.cib()?.into_root();
        conflicting = super::conflicting_attributes::conflicts_to_remove(
            shell,
            &root,
            RequestedAttribute::Node(&node),
        )?;
    }
    let changed = conflicts::set_maintenance(&mut *shell.access, &node, on, &conflicting)?;
    shell.settle(changed)
}

/// Returns the named nodes, all cluster nodes, or else the local node.
fn select_nodes(shell: &mut Shell, names: Vec<String>, all: bool) -> Result<Vec<String>, Failure> {
    match (names.is_empty(), all) {
        (true, true) => Ok(node::member_names(shell.cib()?.root())),
        (true, false) => Ok(vec![local_name(&mut *shell.access)?]),
        (false, true) => Err(Failure::usage("--all cannot be combined with node names")
            .with_hint("specify either --all or the nodes")),
        (false, false) => {
            for name in &names {
                ensure_node_exists(&mut *shell.access, name)?;
            }
            Ok(names)
        }
    }
}

/// Puts nodes in standby. `words` are the node names, optionally followed by a lifetime.
fn standby(
    shell: &mut Shell,
    mut words: Vec<String>,
    all: bool,
    safe: bool,
) -> Result<(), Failure> {
    let lifetime = words.pop_if(|word| matches!(word.as_str(), "forever" | "reboot"));
    let nodes = select_nodes(shell, words, all)?;
    super::commit::check_relocation(shell, super::commit::Relocation::Standby, safe, |copy| {
        node::set_permanent_standby(copy, &nodes, true).map(drop)
    })?;
    if lifetime.as_deref() != Some("reboot") {
        let changed = node::set_permanent_standby(&mut *shell.access, &nodes, true)?;
        return shell.settle(changed);
    }
    for name in &nodes {
        node::standby(&mut *shell.access, name, true)?;
    }
    // The attribute manager does not report whether the value has changed.
    shell.settle(true)
}

/// Takes nodes out of standby.
fn online(shell: &mut Shell, names: Vec<String>, all: bool) -> Result<(), Failure> {
    let nodes = select_nodes(shell, names, all)?;
    node::set_permanent_standby(&mut *shell.access, &nodes, false)?;
    // Also end a standby that was to last until a reboot.
    for name in &nodes {
        node::online(&mut *shell.access, name)?;
    }
    let round = crate::ops::maintenance::recorded_round(&shell.cib()?).unwrap_or_default();
    if let Some(name) = round
        .drained_node()
        .filter(|it| nodes.iter().any(|name| name == it))
    {
        shell.warn(&format!(
            "{name} stays in standby for `systole maintain`; see `systole maintain --status`"
        ));
    }
    shell.settle(true)
}

/// Prints the status of one node or all nodes as a JSON array.
fn show_json(shell: &mut Shell, name: Option<&str>) -> Result<(), Failure> {
    if let Some(name) = name {
        ensure_node_exists(&mut *shell.access, name)?;
    }
    let mut nodes = reports::status::build(&mut *shell.access)?.nodes;
    nodes.retain(|node| name.is_none_or(|name| node.name.eq_ignore_ascii_case(name)));
    shell.print_json(&nodes)
}

/// Prints the host names, which equal the node names.
fn print_host_names(shell: &mut Shell, names: &[String]) -> Result<(), Failure> {
    let root = shell.cib()?.into_root();
    let known = node::member_names(&root);
    for name in names {
        object::find_node_element(&root, name).ok_or_else(|| unknown_node_error(&root, name))?;
    }
    let shown = known
        .iter()
        .filter(|name| names.is_empty() || names.contains(*name));
    let lines: Vec<&str> = shown.map(String::as_str).collect();
    shell.print_line(&lines.join("\n"))
}

fn fence(shell: &mut Shell, node: &str) -> Result<(), Failure> {
    ensure_node_exists(&mut *shell.access, node)?;
    let (cib, status) = shell.access.whole()?;
    let voters = crate::analysis::quorum::VoterAvailability::from_status(
        status.as_ref(),
        &crate::ops::facts::facts_of(&cib),
    );
    if status.is_some_and(|it| it.quorate)
        && voters.quorate_without(&[node.to_owned()]) == Some(false)
    {
        shell.warn(&format!(
            "without {node}, the other nodes lose quorum and apply no-quorum-policy"
        ));
        if shell.person && !shell.force && !shell.confirm(&format!("Fence {node}?"))? {
            return Err(Failure::new(
                crate::terms::CrmExit::ERROR,
                "nothing was done",
            ));
        }
    }
    shell.request_and_print(node::fence_request(node))?;
    shell.settle(true)
}

enum NodeAttributeKind {
    Set(AttributeSetKind),
    Transient,
}

fn run_attribute_command(
    shell: &mut Shell,
    kind: NodeAttributeKind,
    words: &[String],
) -> Result<(), Failure> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let (node, operation, name, value) = match words.as_slice() {
        [node, operation @ ("show" | "delete"), name] => (*node, *operation, *name, None),
        [node, "set", name, value] => (*node, "set", *name, Some(*value)),
        _ => {
            return Err(Failure::usage(
                "expected NODE show|delete NAME, or NODE set NAME VALUE",
            ));
        }
    };
    ensure_node_exists(&mut *shell.access, node)?;
    if operation == "show" {
        let root = shell.cib()?.into_root();
        // A remote node has a `<node>` entry only once it has a permanent attribute.
        let entry = object::find_node_element(&root, node);
        let (scope, value) = match kind {
            NodeAttributeKind::Set(set) => (
                "nodes",
                entry.and_then(|entry| object::get_nvpair(entry, set, name)),
            ),
            NodeAttributeKind::Transient => (
                "status",
                object::get_transient(&root, entry.and_then(Element::id).unwrap_or(node), name),
            ),
        };
        return match value {
            Some(value) => shell.print_line(&format!("scope={scope}  name={name} value={value}")),
            None => Err(Failure::new(
                CrmExit::NO_SUCH,
                format!("{node}: the attribute {name:?} is not set"),
            )),
        };
    }
    let access = &mut *shell.access;
    let changed = match kind {
        // The attribute manager does not report whether the value has changed.
        NodeAttributeKind::Transient => {
            node::set_transient(access, node, name, value).map(|_| true)?
        }
        NodeAttributeKind::Set(set) => node::set(access, set, node, name, value)?,
    };
    shell.settle(changed)
}
