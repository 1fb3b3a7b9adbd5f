//! `crmadmin`: lists the nodes, the DC and the controller state.

use crate::{
    access::unexpected_response,
    cib::status::node_state::NodeState,
    failure::Failure,
    ops::object,
    rpc::{AdminRequest, AdminResponse, ClusterStatus, PathState},
    terms::{CrmExit, DateTime},
    tools::{
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::Element,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('q', "quiet", false),
    ('S', "status", true),
    ('P', "pacemakerd", false),
    ('D', "dc_lookup", false),
    ('\0', "dc-lookup", false),
    ('N', "nodes", false),
    ('E', "election", false),
    ('t', "timeout", true),
    ('B', "bash-export", false),
    ('i', "ipc-name", true),
    ('\0', "output-as", true),
];

/// Runs `crmadmin`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args).with_optional(&["nodes"]);
    let (mut quiet, mut export, mut command) = (false, false, None);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                let what = "show nodes and the state of the cluster";
                return help(tool, "crmadmin", what, OPTIONS);
            }
            "version" => return version(tool),
            "quiet" => quiet = true,
            "bash-export" => export = true,
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            "nodes" => command = Some((name, parser.take_optional().unwrap_or_default())),
            "timeout" => tool.set_timeout(&value),
            "verbose" | "ipc-name" => {}
            _ => command = Some((name, value)),
        }
    }
    if let Some(word) = parser.free.first() {
        return Err(Failure::usage(format!("unexpected argument {word:?}")).with_hint("see --help"));
    }
    if let Some((name, _)) = command {
        warn_about_unused(tool, "crmadmin", &[name], &parser);
    }
    match command {
        Some(("nodes", kinds)) => print_nodes(tool, &kinds, quiet, export),
        Some(("status", node)) => print_controller_state(tool, &node, quiet),
        Some(("pacemakerd", _)) => print_daemon_status(tool, quiet),
        Some(("election", _)) => tool
            .access
            .ask(AdminRequest::StepDown { node: None })
            .map(|_| ()),
        Some(_) => print_dc(tool, quiet),
        None => {
            Err(Failure::usage("no command specified").with_hint("one of -N, -D, -S NODE, -P, -E"))
        }
    }
}

/// Kind, name and id of a node.
struct ListedNode {
    kind: &'static str,
    name: String,
    id: String,
}

fn print_nodes(tool: &mut Tool, kinds: &str, quiet: bool, export: bool) -> Result<(), Failure> {
    let selected: Vec<&str> = match kinds {
        "" | "all" => vec!["cluster", "guest", "remote"],
        kinds => kinds.split(',').collect(),
    };
    if let Some(unknown) = selected
        .iter()
        .find(|kind| !["all", "cluster", "guest", "remote"].contains(kind))
    {
        return Err(Failure::usage(format!("{unknown:?} is not a node type"))
            .with_hint("use all, or any of cluster,guest,remote"));
    }
    let root = tool.access.cib()?.into_root();
    let all = selected.contains(&"all");
    let found: Vec<ListedNode> = configured_nodes(&root)
        .into_iter()
        .filter(|node| all || selected.contains(&node.kind))
        .collect();
    let elements = found.iter().map(|node| {
        Element::new("node")
            .with("type", node.kind)
            .with("name", &node.name)
            .with("id", &node.id)
    });
    tool.element(Element::new("nodes").with_children(elements));
    if found.is_empty() {
        tool.line("No nodes configured")?;
    }
    for ListedNode { kind, name, id } in &found {
        if quiet {
            tool.line(name)?;
        } else if export {
            tool.line(&format!("export {name}={id}"))?;
        } else {
            tool.line(&format!("{kind} node: {name} ({id})"))?;
        }
    }
    Ok(())
}

/// Lists all configured nodes: members, then guest nodes, then remote nodes.
fn configured_nodes(root: &Element) -> Vec<ListedNode> {
    let mut found = Vec::new();
    let text = |value: Option<&str>| value.unwrap_or_default().to_owned();
    let entries = root.descend(&["configuration", "nodes"]);
    for entry in entries.into_iter().flat_map(Element::children) {
        if !matches!(entry.get("type"), Some("remote" | "ping")) {
            found.push(ListedNode {
                kind: "cluster",
                name: text(entry.get("uname")),
                id: text(entry.id()),
            });
        }
    }
    let resources = root.descend(&["configuration", "resources"]);
    let primitives = || {
        let all = resources.into_iter().flat_map(Element::descendants);
        all.filter(|it| it.is("primitive"))
    };
    for rsc in primitives() {
        if let Some(name) = object::get_nvpair(rsc, object::AttributeSetKind::Meta, "remote-node") {
            found.push(ListedNode {
                kind: "guest",
                name: name.to_owned(),
                id: name.to_owned(),
            });
        }
    }
    for rsc in primitives() {
        let agent = ["class", "provider", "type"].map(|name| rsc.get(name).unwrap_or_default());
        if agent == ["ocf", "pacemaker", "remote"] {
            found.push(ListedNode {
                kind: "remote",
                name: text(rsc.id()),
                id: text(rsc.id()),
            });
        }
    }
    found
}

fn status(tool: &mut Tool) -> Result<ClusterStatus, Failure> {
    match tool.access.ask(AdminRequest::Status)? {
        AdminResponse::Status(status) => Ok(*status),
        other => Err(unexpected_response(&other)),
    }
}

fn leader(status: &ClusterStatus) -> Option<&str> {
    let member = status
        .members
        .iter()
        .find(|member| Some(member.id) == status.leader)?;
    Some(member.name.as_str())
}

/// Whether the DC is executing a transition, as far as this node knows.
fn is_busy(status: &ClusterStatus) -> bool {
    status.more.coordinator.busy
}

fn print_dc(tool: &mut Tool, quiet: bool) -> Result<(), Failure> {
    let status = status(tool)?;
    let Some(name) = leader(&status) else {
        tool.line("Designated Controller not yet elected")?;
        return Err(Failure::new(CrmExit::NO_DC, ""));
    };
    tool.element(Element::new("dc").with("node_name", name));
    if quiet {
        tool.line(name)
    } else {
        tool.line(&format!("Designated Controller is: {name}"))
    }
}

/// Prints the controller state of a node.
fn print_controller_state(tool: &mut Tool, node: &str, quiet: bool) -> Result<(), Failure> {
    let status = status(tool)?;
    let member = status
        .members
        .iter()
        .find(|member| member.name.as_str().eq_ignore_ascii_case(node))
        .ok_or_else(|| Failure::new(CrmExit::NO_SUCH, format!("the node {node:?} is not known")))?;
    // DRBD's fence-peer handler takes "ok" as proof that the node is alive.
    let mut is_alive = member.id == status.me || !status.paths.contains(&(member.id, None));
    let mut links = status.links.iter().filter(|link| link.node == member.id);
    if !is_alive && status.quorate && links.all(|link| link.state == PathState::Unknown) {
        // No path has been tried yet, as just after a daemon start. The node's state decides.
        let states = NodeState::all(&tool.access.cib()?);
        is_alive = states
            .iter()
            .any(|it| it.name.eq_ignore_ascii_case(node) && it.is_active());
    }
    if !is_alive {
        let text = format!("failed to query the controller on {node}: the node is unreachable");
        return Err(Failure::new(CrmExit::UNAVAILABLE, text).with_hint("run `crm cluster status`"));
    }
    let state = if Some(member.id) != status.leader {
        "S_NOT_DC"
    } else if is_busy(&status) {
        "S_TRANSITION_ENGINE"
    } else {
        "S_IDLE"
    };
    let name = member.name.as_str();
    tool.element(
        Element::new("crmd")
            .with("node_name", name)
            .with("state", state)
            .with("result", "ok"),
    );
    if quiet {
        tool.line(state)
    } else {
        tool.line(&format!("Controller on {name} in state {state}: ok"))
    }
}

/// Reports that the local daemon is running if it responds.
fn print_daemon_status(tool: &mut Tool, quiet: bool) -> Result<(), Failure> {
    status(tool)?;
    let now = DateTime::from_epoch(crate::clock::wall_s()).ctime();
    tool.element(
        Element::new("pacemakerd")
            .with("sys_from", "pacemakerd")
            .with("state", "running")
            .with("last_updated", &now),
    );
    if quiet {
        tool.line("running")
    } else {
        tool.line(&format!(
            "Status of pacemakerd: 'Pacemaker is running' (last updated {now})"
        ))
    }
}
