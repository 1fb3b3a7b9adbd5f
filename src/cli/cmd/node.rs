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
    shell::Shell,
    terms::CrmExit,
    xml::{Element, write},
};

/// Runs a `crm node` subcommand.
pub fn run(shell: &mut Shell, command: NodeCommand) -> Result<(), Failure> {
    match command {
        NodeCommand::Show { node } => show(shell, node.as_deref()),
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
        NodeCommand::Standby { words } => {
            let (node, lifetime) = match words.as_slice() {
                [] => (None, "forever"),
                [lifetime] if matches!(lifetime.as_str(), "forever" | "reboot") => {
                    (None, lifetime.as_str())
                }
                [node] => (Some(node.clone()), "forever"),
                [node, lifetime] if matches!(lifetime.as_str(), "forever" | "reboot") => {
                    (Some(node.clone()), lifetime.as_str())
                }
                _ => return Err(Failure::usage("expected [NODE] [forever|reboot]")),
            };
            standby(shell, node, lifetime == "reboot")
        }
        NodeCommand::Online { node } => online(shell, node),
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

fn standby(shell: &mut Shell, node: Option<String>, until_reboot: bool) -> Result<(), Failure> {
    let node = named_or_local_node(shell, node)?;
    let changed = node::standby(&mut *shell.access, &node, until_reboot)?;
    shell.settle(changed)
}

fn online(shell: &mut Shell, node: Option<String>) -> Result<(), Failure> {
    let node = named_or_local_node(shell, node)?;
    let changed = node::online(&mut *shell.access, &node)?;
    shell.settle(changed)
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
    shell.request_and_print(node::fence_request(node))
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
        NodeAttributeKind::Transient => node::set_transient(access, node, name, value)?,
        NodeAttributeKind::Set(set) => node::set(access, set, node, name, value)?,
    };
    shell.settle(changed)
}
