//! `crm_node`: shows the local node's identity and the cluster membership.

use crate::{
    access::unexpected_response,
    cib::{Cib, Excerpt},
    failure::Failure,
    ops::{cluster, facts::facts_of, node::local_node},
    policy::facts::Node,
    rpc::{AdminRequest, AdminResponse},
    terms::CrmExit,
    tools::{
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::Element,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('Q', "quiet", false),
    ('n', "name", false),
    ('i', "cluster-id", false),
    ('l', "list", false),
    ('p', "partition", false),
    ('q', "quorum", false),
    ('N', "name-for-id", true),
    ('R', "remove", true),
    ('f', "force", false),
    ('\0', "output-as", true),
    ('\0', "output-to", true),
];

/// Runs `crm_node`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut command = None;
    let mut force = false;
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                return help(
                    tool,
                    "crm_node",
                    "show this node and its partition",
                    OPTIONS,
                );
            }
            "version" => return version(tool),
            "force" => force = true,
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            "verbose" | "quiet" => {}
            // The last command option wins, because agents call `crm_node -l -p` and expect the
            // result of `-p`.
            _ => command = Some((name, value)),
        }
    }
    let Some((name, value)) = command else {
        return Err(Failure::usage("no command specified").with_hint("one of -n, -i, -l, -p, -q"));
    };
    warn_about_unused(tool, "crm_node", &[name], &parser);
    // Check before contacting the cluster, so that a usage error does not depend on the cluster's
    // state.
    if name == "remove" && !force {
        return Err(Failure::usage(format!(
            "this removes {value:?} from the cluster permanently"
        ))
        .with_hint("use --force to proceed"));
    }
    run_command(tool, name, &value)
}

fn remove(tool: &mut Tool, node: &str) -> Result<(), Failure> {
    // pcs sets this before it removes the third node. The daemon then rewrites the file.
    let corosync_conf =
        crate::decode::read_lossy("/etc/corosync/corosync.conf").unwrap_or_default();
    let wants_two_node = corosync_conf.lines().any(|it| it.trim() == "two_node: 1");
    if let Err(failure) = tool.access.ask(AdminRequest::Remove { node: node.into() }) {
        // pcs runs this command on every node.
        return if was_just_removed(tool, node) {
            Ok(())
        } else {
            Err(failure)
        };
    }
    if wants_two_node
        && crate::ops::membership::MembershipView::fetch(&mut *tool.access)?
            .votes()
            .0
            == 2
    {
        tool.access.ask(AdminRequest::TwoNode { on: true }).map_err(|it| {
            Failure::new(it.exit, format!("{node} is removed, but the loss of either remaining node now stops the cluster: {}", it.message))
        })?;
    }
    Ok(())
}

fn was_just_removed(tool: &mut Tool, node: &str) -> bool {
    let is_gone = tool
        .access
        .cib()
        .is_ok_and(|cib| facts_of(&cib).node_by_name(node).is_none());
    let comment = format!("node {node} removed");
    is_gone
        && matches!(tool.access.ask(AdminRequest::Log { last: 5 }), Ok(AdminResponse::History(all)) if all.iter().any(|it| it.comment == comment))
}

fn run_command(tool: &mut Tool, name: &str, value: &str) -> Result<(), Failure> {
    if name == "name" {
        let local = local_node(&mut *tool.access)?;
        return print_property(tool, "uname", &local);
    }
    if name == "remove" {
        return remove(tool, value);
    }
    let cib = tool.access.excerpt(&Excerpt::Resources(Vec::new()))?;
    let facts = facts_of(&cib);
    let cluster_nodes = facts.nodes.iter().filter(|node| !node.pacemaker_remote);
    match name {
        "cluster-id" => {
            let local = local_node(&mut *tool.access)?;
            let mut nodes = facts.nodes.iter();
            let node = nodes.find(|node| node.name.as_str() == local);
            let node = node.ok_or_else(|| unknown_node_error(&local))?;
            print_property(tool, "nodeid", &node.id)
        }
        "name-for-id" => {
            let node = facts.nodes.iter().find(|node| &*node.id == value);
            let node = node.ok_or_else(|| unknown_node_error(value))?;
            print_property(tool, "uname", node.name.as_str())
        }
        "list" => {
            for node in cluster_nodes.clone() {
                tool.line(&format!("{} {} {}", node.id, node.name, state(node)))?;
            }
            tool.element(Element::new("nodes").with_children(cluster_nodes.map(element)));
            Ok(())
        }
        "partition" => {
            let members: Vec<&Node> = cluster_nodes.filter(|node| node.online).collect();
            let names: Vec<&str> = members.iter().map(|node| node.name.as_str()).collect();
            tool.line(&names.join(" "))?;
            tool.element(Element::new("nodes").with_children(members.into_iter().map(element)));
            Ok(())
        }
        _ => {
            let quorate = has_quorum(tool, &cib)?;
            tool.line(if quorate { "1" } else { "0" })?;
            tool.element(Element::new("cluster-info").with("quorum", quorate.to_string()));
            Ok(())
        }
    }
}

/// Prints one property of a node.
fn print_property(tool: &mut Tool, name: &str, value: &str) -> Result<(), Failure> {
    tool.line(value)?;
    tool.element(Element::new("node-info").with(name, value));
    Ok(())
}

fn state(node: &Node) -> &'static str {
    if node.online || node.pending {
        "member"
    } else {
        "lost"
    }
}

fn element(node: &Node) -> Element {
    Element::new("node")
        .with("id", &*node.id)
        .with("name", node.name.as_str())
        .with("state", state(node))
}

fn has_quorum(tool: &mut Tool, cib: &Cib) -> Result<bool, Failure> {
    if !tool.access.live() {
        return Ok(cluster::quorate(cib, None));
    }
    match tool.access.ask(AdminRequest::Status)? {
        AdminResponse::Status(status) => Ok(status.quorate),
        other => Err(unexpected_response(&other)),
    }
}

fn unknown_node_error(name: &str) -> Failure {
    Failure::new(CrmExit::NO_SUCH, format!("the node {name:?} is not known"))
}
