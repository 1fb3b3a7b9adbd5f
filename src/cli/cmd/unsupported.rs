//! crmsh commands that Systole does not support, or offers under another name. Each returns an
//! error that names the alternative.

use crate::{
    failure::Failure, ops::membership::MembershipView, shell::Shell, show::quorum, terms::CrmExit,
};

/// Each command, why it is unsupported, and the alternative.
const UNSUPPORTED_COMMANDS: &[(&str, &str, &str)] = &[
    (
        "assist",
        "configuration templates are not supported",
        "`crm configure rsc_template` creates a template for primitives; `crm configure \
         colocation` with a negative score keeps resources apart",
    ),
    (
        "cibstatus",
        "editing the cluster status is not supported",
        "`systole simulate` injects events into a copy of the status: -u, -d and -f for nodes; -i \
         and -F for operations; -q for quorum; -g and -r for tickets",
    ),
    (
        "corosync",
        "Corosync is not used: nodes communicate directly",
        "`crm cluster status` shows members and network paths; to change them, use `crm cluster \
         set-address`, `role`, `join` or `remove`",
    ),
    (
        "options",
        "the shell stores no preferences",
        "EDITOR selects the editor, NO_COLOR disables colours, -w waits, -F forces, --json gives \
         machine-readable output",
    ),
    (
        "script",
        "running scripts on other nodes is not supported",
        "`crm -f FILE` runs a file of commands; `crm apply -f FILE` replaces the configuration \
         with a file",
    ),
    (
        "template",
        "configuration templates are not supported",
        "`crm configure load update FILE` loads a configuration; see `cib-examples` for starting \
         points",
    ),
    (
        "cluster start",
        "the daemon is managed by systemd",
        "systemctl start systole",
    ),
    (
        "cluster restart",
        "the daemon is managed by systemd",
        "`systemctl reload systole` restarts the daemon without stopping resources",
    ),
    (
        "cluster enable",
        "the daemon is managed by systemd",
        "systemctl enable systole",
    ),
    (
        "cluster disable",
        "the daemon is managed by systemd",
        "systemctl disable systole",
    ),
    (
        "cluster copy",
        "copying files between nodes is not supported",
        "use scp; the cluster configuration is already replicated to all nodes",
    ),
    (
        "cluster diff",
        "comparing files between nodes is not supported",
        "crm doctor reports relevant differences between nodes",
    ),
    (
        "cluster run",
        "running commands on other nodes is not supported",
        "ssh",
    ),
    (
        "cluster crash_test",
        "Systole has its own fault injection commands",
        "crm drill --node NODE --really, or systole lab chaos in local network namespaces",
    ),
    (
        "cluster geo",
        "geo clusters require your own booth setup",
        "once booth is set up, use crm configure rsc_ticket and crm site ticket",
    ),
    (
        "configure rsctest",
        "resources are tested individually on the local node",
        "crm maintenance action RESOURCE monitor, crm ra validate AGENT NAME=VALUE, or crm configure simulate",
    ),
    (
        "configure user",
        "the user statement is obsolete ACL syntax",
        "crm configure acl_target USER ROLE",
    ),
    (
        "history refresh",
        "transitions are always read from this node's disk, so there is nothing to refresh",
        "`crm report` collects the files for a period; `systole simulate` and `crm history show` \
         read a saved input by its path",
    ),
];

/// Returns an error that names the alternative to `command`.
pub(crate) fn reject_command(
    shell: &mut Shell,
    command: &str,
    rest: &[String],
) -> Result<(), Failure> {
    // `corosync status` is supported, because clients query it.
    if command == "corosync" && rest.first().is_some_and(|command| command == "status") {
        let membership = MembershipView::fetch(&mut *shell.access)?;
        shell.print_line(&quorum::status(
            &membership,
            &quorum::MemberListStyle::default(),
        ))?;
        return quorum::result(&membership);
    }
    let found = UNSUPPORTED_COMMANDS
        .iter()
        .find(|(known, ..)| *known == command);
    let (text, hint) = found.map_or(("not supported", "help"), |(_, text, hint)| (*text, *hint));
    let failure = Failure::new(CrmExit::UNIMPLEMENTED, format!("crm {command}: {text}"));
    Err(failure.with_hint(hint))
}

#[cfg(test)]
mod tests {
    use super::UNSUPPORTED_COMMANDS;

    #[test]
    fn every_unsupported_command_names_an_alternative() {
        for (command, text, hint) in UNSUPPORTED_COMMANDS {
            assert!(
                !command.is_empty() && !text.is_empty() && !hint.is_empty(),
                "{command}"
            );
            assert!(!text.ends_with('.') && !hint.ends_with('.'), "{command}");
        }
    }
}
