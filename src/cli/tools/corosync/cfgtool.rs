//! `corosync-cfgtool`: shows this node's connections to its peers. Each local address is a link.

use crate::{
    failure::Failure,
    ops::membership::MembershipView,
    raft::Member,
    rpc::AdminRequest,
    terms::{CrmExit, NodeId},
    tools::{
        options::{OptionParser, help},
        tool::Tool,
    },
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('i', "interface", true),
    ('s', "status", false),
    ('n', "nodes", false),
    ('b', "brief", false),
    ('R', "reload", false),
    ('L', "reopen-logs", false),
    ('k', "kill", true),
    ('a', "addresses", true),
    ('H', "shutdown", false),
    ('\0', "force", false),
    ('h', "help", false),
];

/// Runs `corosync-cfgtool`.
pub(crate) fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let (mut command, mut only, mut brief) = (None, None, false);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                return help(
                    tool,
                    "corosync-cfgtool",
                    "show links between nodes",
                    OPTIONS,
                );
            }
            "interface" => only = Some(value),
            "brief" => brief = true,
            "force" => {}
            name => command = Some((name, value)),
        }
    }
    let Some((command, given)) = command else {
        return Err(Failure::usage("no command specified").with_hint("one of -s, -n, -a, -H"));
    };
    match command {
        "status" => print_links(tool, only.as_deref(), brief),
        "nodes" => print_nodes(tool),
        "addresses" => print_addresses(tool, &given),
        "shutdown" => tool.access.ask(AdminRequest::Shutdown).map(drop),
        // Nothing to do: logging is set up by the daemon's parent process, and no log file is held
        // open.
        "reopen-logs" => Ok(()),
        "kill" => Err(
            Failure::new(CrmExit::ERROR, "killing a node is not supported").with_hint(
                "fence it with `stonith_admin -F NODE`, or run `systole stop` on it to stop \
                     its daemon",
            ),
        ),
        _ => reload(tool),
    }
}

/// `-R`: accepts only the change that pcs and crmsh make before they remove a stopped node.
fn reload(tool: &mut Tool) -> Result<(), Failure> {
    let text = crate::decode::read_lossy("/etc/corosync/corosync.conf").unwrap_or_default();
    let listed = systole_admin::corosync_conf::parse_nodes(&text);
    let membership = MembershipView::fetch(&mut *tool.access)?;
    let is_listed = |member: &&Member| listed.iter().any(|it| it.0 == member.name.as_str());
    let (kept, dropped): (Vec<_>, Vec<_>) = membership.members().iter().partition(is_listed);
    // After a migration, the file has a quorum device in place of the witness.
    let dropped = Vec::from_iter(dropped.into_iter().filter(|it| it.role.runs_resources()));
    if kept.len() < listed.len()
        || dropped.is_empty()
        || dropped.iter().any(|it| membership.is_in_partition(it))
    {
        return Err(
            Failure::new(CrmExit::ERROR, "changes to corosync.conf have no effect")
                .with_hint("change the membership with `systole join` and `crm cluster remove`"),
        );
    }
    dropped.iter().try_for_each(|it| {
        tool.line(&format!(
            "{0} stays a member until `crm_node --force --remove {0}`",
            it.name
        ))
    })
}

fn peers(membership: &MembershipView) -> impl Iterator<Item = &Member> {
    membership
        .members()
        .iter()
        .filter(|member| !membership.is_local(member))
}

/// `-s`: prints the status of each link. A link is faulty if an otherwise reachable node does not
/// respond over it, or if all peers are lost. One node being down does not make a link faulty.
fn print_links(tool: &mut Tool, only: Option<&str>, brief: bool) -> Result<(), Failure> {
    let membership = MembershipView::fetch(&mut *tool.access)?;
    let all = peers(&membership).count();
    let reached = peers(&membership)
        .filter(|peer| membership.is_in_partition(peer))
        .count();
    tool.line(&format!(
        "Local node ID {}, transport tls",
        membership.status.me
    ))?;
    let own = membership
        .local_member()
        .map(|me| me.addresses.clone())
        .unwrap_or_default();
    let mut faulty = false;
    for (number, address) in own.iter().enumerate() {
        let ip = address.ip().to_string();
        if only.is_some_and(|only| only != ip && only != number.to_string()) {
            continue;
        }
        let lost = peers(&membership)
            .filter(|it| membership.is_in_partition(it) && !membership.is_linked(it, number));
        let lost: Vec<String> = lost.map(|peer| peer.id.to_string()).collect();
        faulty |= !lost.is_empty();
        let status = match (brief, reached) {
            (true, _) => {
                let digits = membership.members().iter();
                digits
                    .map(|it| link_status_char(&membership, it, number))
                    .collect()
            }
            (false, 0) if all > 0 => format!("FAULTY: none of {all} nodes can be reached"),
            (false, _) if !lost.is_empty() => {
                format!("FAULTY: no connection to node {}", lost.join(", "))
            }
            (false, _) => "OK".to_owned(),
        };
        tool.line(&format!(
            "LINK ID {number} tcp\n\taddr\t= {ip}\n\tstatus\t= {status}"
        ))?;
    }
    if brief && (faulty || reached < all) {
        return Err(Failure::new(CrmExit::ERROR, ""));
    }
    Ok(())
}

/// Returns the brief status character: local node, connected or disconnected.
fn link_status_char(membership: &MembershipView, member: &Member, number: usize) -> char {
    match (
        membership.is_local(member),
        membership.is_linked(member, number),
    ) {
        (true, _) => 'n',
        (false, true) => '3',
        (false, false) => '1',
    }
}

/// `-n`: lists the reachable nodes and their links.
fn print_nodes(tool: &mut Tool) -> Result<(), Failure> {
    let membership = MembershipView::fetch(&mut *tool.access)?;
    tool.line(&format!(
        "Local node ID {}, transport tls",
        membership.status.me
    ))?;
    let own = membership
        .local_member()
        .map(|me| me.addresses.clone())
        .unwrap_or_default();
    for peer in peers(&membership).filter(|peer| membership.is_in_partition(peer)) {
        tool.line(&format!("nodeid: {} reachable", peer.id))?;
        for (number, address) in peer.addresses.iter().enumerate() {
            let link = membership.link(peer, number);
            let from = link.and_then(|link| link.local);
            let from = from.or_else(|| own.get(number).or(own.first()).copied());
            let from = from.map_or_else(|| "?".to_owned(), |own| own.ip().to_string());
            let state = match membership.is_linked(peer, number) {
                true => "connected",
                false => "disconnected",
            };
            tool.line(&format!(
                "   LINK: {number} ({from}->{}) enabled {state}",
                address.ip(),
            ))?;
        }
    }
    Ok(())
}

fn print_addresses(tool: &mut Tool, given: &str) -> Result<(), Failure> {
    let membership = MembershipView::fetch(&mut *tool.access)?;
    let id = given.parse().ok().map(NodeId);
    let member = membership
        .members()
        .iter()
        .find(|member| Some(member.id) == id);
    let member = member.ok_or_else(|| {
        Failure::new(
            CrmExit::ERROR,
            format!("there is no node with the id {given}"),
        )
        .with_hint("`crm_node -l` lists them")
    })?;
    let addresses = member.addresses.iter().map(|it| it.ip().to_string());
    tool.line(&addresses.collect::<Vec<_>>().join(" "))
}
