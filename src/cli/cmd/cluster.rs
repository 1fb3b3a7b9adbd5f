//! `crm cluster`: membership, leadership and the change log.

use crate::{
    access::unexpected_response,
    args::{ClusterCommand, ConfirmFencingArgs, DoctorArgs},
    failure::Failure,
    ops::{cluster::cluster_status, facts::facts_of, node::unknown_node_error, object, wait},
    raft::MemberRole,
    rpc::{AdminRequest, AdminResponse},
    shell::Shell,
    show,
    terms::DateTime,
    xml::Element,
};
use systole_protocol::rpc::details::RoleOrigin;

use super::{cluster_stop, unsupported};

/// Runs a `crm cluster` subcommand.
pub fn run(shell: &mut Shell, command: ClusterCommand) -> Result<(), Failure> {
    match command {
        ClusterCommand::Status { json } => status(shell, json),
        ClusterCommand::Init(words) => run_bootstrap_command(&["init"], words.words),
        ClusterCommand::Join(words) => run_bootstrap_command(&["join"], words.words),
        ClusterCommand::Token(words) => run_bootstrap_command(&["token"], words.words),
        ClusterCommand::Remove { node, how } => remove(shell, &node, &how),
        ClusterCommand::Role { node, role } => {
            // The parser allows only roles and `auto`.
            let role = role.parse::<MemberRole>().ok();
            shell.request_and_print(AdminRequest::SetRole { node, role })
        }
        ClusterCommand::SetAddress {
            node,
            addresses,
            force,
        } => shell.request_and_print(AdminRequest::SetAddresses {
            node,
            addresses,
            force,
        }),
        ClusterCommand::RotateCertificate {
            node,
            all,
            authority,
        } => {
            let request = AdminRequest::Rotate {
                node,
                all,
                authority,
            };
            shell.request_and_print(request)
        }
        ClusterCommand::TwoNode { mode } => {
            shell.request_and_print(AdminRequest::TwoNode { on: mode == "on" })
        }
        ClusterCommand::ConfirmOff { node, how } => {
            super::confirm_fencing::confirm(shell, node, &how)
        }
        ClusterCommand::StepDown { node } => {
            shell.request_and_print(AdminRequest::StepDown { node })
        }
        ClusterCommand::Stop | ClusterCommand::StopNodes { all: false } => {
            cluster_stop::stop_local(shell)
        }
        ClusterCommand::StopNodes { all: true } => cluster_stop::stop_all(shell),
        ClusterCommand::Start(words) if words.words == ["--all"] => cluster_stop::start_all(shell),
        ClusterCommand::Log { last } => log(shell, AdminRequest::Log { last }, false),
        ClusterCommand::Show { number } => log(shell, AdminRequest::Show { number }, true),
        ClusterCommand::Wait { seconds } => wait::until_ready(&mut *shell.access, seconds),
        ClusterCommand::Health => super::doctor::run(shell, &DoctorArgs { json: false }),
        ClusterCommand::Start(words) => {
            unsupported::reject_command(shell, "cluster start", &words.words)
        }
        ClusterCommand::Restart(words) => {
            unsupported::reject_command(shell, "cluster restart", &words.words)
        }
        ClusterCommand::Enable(words) => {
            unsupported::reject_command(shell, "cluster enable", &words.words)
        }
        ClusterCommand::Disable(words) => {
            unsupported::reject_command(shell, "cluster disable", &words.words)
        }
        ClusterCommand::Copy(words) => {
            unsupported::reject_command(shell, "cluster copy", &words.words)
        }
        ClusterCommand::Diff(words) => {
            unsupported::reject_command(shell, "cluster diff", &words.words)
        }
        ClusterCommand::Run(words) => {
            unsupported::reject_command(shell, "cluster run", &words.words)
        }
        ClusterCommand::Rename(words) => rename(shell, &words.words),
        ClusterCommand::CrashTest(words) => {
            unsupported::reject_command(shell, "cluster crash_test", &words.words)
        }
        ClusterCommand::Geo(words) => {
            unsupported::reject_command(shell, "cluster geo", &words.words)
        }
    }
}

fn rename(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let (node, name) = match words {
        [name] if !name.starts_with('-') => (None, name.clone()),
        [option, node, name] if option == "--node" => (Some(node.clone()), name.clone()),
        _ => {
            return Err(Failure::usage("expected the new name")
                .with_hint("crm cluster rename NAME, or crm cluster rename --node OLD NEW"));
        }
    };
    let text = crate::access::send_request(
        &mut *shell.access,
        crate::rpc::ClusterRequest::Rename { node, name },
    )?;
    shell.print_line(&text)
}

fn run_bootstrap_command(command: &[&str], words: Vec<String>) -> Result<(), Failure> {
    let mut all: Vec<String> = command.iter().map(|word| (*word).to_owned()).collect();
    all.extend(words);
    crate::bootstrap::run(&all)
}

fn status(shell: &mut Shell, json: bool) -> Result<(), Failure> {
    let status = cluster_status(&mut *shell.access)?;
    if json {
        return shell.print_json(&crate::reports::cluster::Cluster::from(status));
    }
    let leader = status
        .members
        .iter()
        .find(|member| Some(member.id) == status.leader);
    let mut out = format!(
        "Cluster: {}\nQuorum: {}\nLeader: {} (term {})\nLog: {}\n\nMembers:\n",
        status.name,
        if status.quorate { "yes" } else { "NO" },
        leader.map_or("none", |member| member.name.as_str()),
        status.term,
        status.index,
    );
    if let Some(blocker) = &status.more.level.waits {
        let (now, supported) = (status.more.level.now, status.more.level.ours);
        let at = out.find("\n\nMembers:").unwrap_or(out.len());
        out.insert_str(at, &format!("\nLevel: {now} of {supported}: {blocker}"));
    }
    for member in &status.members {
        let path = status.paths.iter().find(|(id, _)| *id == member.id);
        let path = match path {
            _ if member.id == status.me => "this node".to_owned(),
            Some((_, Some(address))) => format!("reached at {address}"),
            Some((_, None)) => "UNREACHABLE".to_owned(),
            None => "no path known".to_owned(),
        };
        let addresses: Vec<String> = member.addresses.iter().map(ToString::to_string).collect();
        let votes = status.more.votes(member.id, true);
        let now = match (member.role.votes(), votes) {
            (true, false) => ", does not vote yet",
            (false, true) => ", still votes",
            _ => "",
        };
        out.push_str(&format!(
            "  {} {} ({}{now}) at {}: {path}\n",
            member.id,
            member.name,
            member.role,
            addresses.join(", ")
        ));
        for link in status.links.iter().filter(|link| link.node == member.id) {
            out.push_str(&format!("      {}\n", show::format_path(link)));
        }
        if let Some(certificate) = status
            .certificates
            .iter()
            .find(|certificate| certificate.node == member.id)
        {
            let until = DateTime::from_epoch(certificate.until_s);
            let outdated = match certificate.outdated {
                true => ", issued by the CA that is being replaced",
                false => "",
            };
            let number = certificate.generation;
            out.push_str(&format!(
                "      certificate {number}, valid until {until}{outdated}\n"
            ));
        }
    }
    for (origin, label) in [
        (RoleOrigin::Assigned, "Assigned roles"),
        (RoleOrigin::Inherited, "Roles from an earlier release"),
    ] {
        let origins = &status.more.role_origins;
        let members = (status.members.iter()).filter(|it| origins.get(&it.id) == Some(&origin));
        let names: Vec<&str> = members.map(|it| it.name.as_str()).collect();
        if !names.is_empty() && status.members.len() > 1 {
            out.push_str(&format!("{label}: {}\n", names.join(", ")));
        }
    }
    if let Some(text) = status.more.two_node.as_ref().map(|it| &it.text) {
        out.push_str(&format!("\nTwo nodes: {text}\n"));
    }
    let cib = shell.cib()?;
    out.push_str("\nProtection:\n");
    for protection in show::protections(&cib, &facts_of(&cib)) {
        let proof = protection
            .proof
            .map(|proof| format!(" (lost; proof: {proof})"));
        let proof = proof.unwrap_or_default();
        out.push_str(&format!(
            "  {}: {}{proof}\n",
            protection.node, protection.text
        ));
    }
    shell.print_line(&out)
}

/// Removes a node from the cluster and from the CIB.
pub(crate) fn remove(
    shell: &mut Shell,
    node: &str,
    options: &ConfirmFencingArgs,
) -> Result<(), Failure> {
    if shell.access.live() && !is_only_configured(shell, node)? {
        if !super::confirm_fencing::may_remove(shell, node, options)? {
            return Ok(());
        }
        return shell.request_and_print(AdminRequest::Remove {
            node: node.to_owned(),
        });
    }
    shell.edit(|root| {
        let entry =
            object::find_node_element(root, node).ok_or_else(|| unknown_node_error(root, node))?;
        let id = entry.id().map(str::to_owned);
        for path in [&["configuration", "nodes"][..], &["status"][..]] {
            let mut section = Some(&mut *root);
            for tag in path {
                section = section.and_then(|element| element.child_mut(tag));
            }
            if let Some(section) = section {
                section.retain_children(|child| child.id().map(str::to_owned) != id);
            }
        }
        Ok(())
    })
}

/// Whether the node exists only in the configuration, because it never joined or is no longer a
/// member.
fn is_only_configured(shell: &mut Shell, node: &str) -> Result<bool, Failure> {
    let members = cluster_status(&mut *shell.access)?.members;
    let root = shell.cib()?.into_root();
    let entry = object::find_node_element(&root, node);
    let id = entry.and_then(Element::id);
    let is_member = members
        .iter()
        .any(|member| member.name == *node || id == Some(member.id.to_string().as_str()));
    Ok(!is_member && entry.is_some_and(|entry| !entry.has("type")))
}

fn log(shell: &mut Shell, request: AdminRequest, with_patch: bool) -> Result<(), Failure> {
    let entries = match shell.access.ask(request)? {
        AdminResponse::History(entries) => entries,
        other => return Err(unexpected_response(&other)),
    };
    let secrets = shell.access.secrets()?;
    for entry in entries {
        let comment = if entry.comment.is_empty() {
            String::new()
        } else {
            format!(": {}", entry.comment)
        };
        shell.print_line(&format!(
            "{:>5}  {}  {}  {} by {} on {}{comment}",
            entry.number,
            DateTime::from_epoch(entry.time_s),
            entry.version,
            if entry.client.is_empty() {
                "?"
            } else {
                &entry.client
            },
            if entry.user.is_empty() {
                "?"
            } else {
                &entry.user
            },
            if entry.node.is_empty() {
                "?"
            } else {
                &entry.node
            },
        ))?;
        if with_patch && let Some(patch) = &entry.patch {
            let element = crate::xml::parse(patch.as_bytes(), &crate::xml::Limits::STORED);
            let text = match element {
                Ok(element) => crate::xml::write::pretty(&secrets.masked(&element)),
                Err(why) => format!("the diff of this change can't be read ({why})"),
            };
            shell.print_line(&text)?;
        }
    }
    Ok(())
}
