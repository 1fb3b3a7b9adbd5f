//! The options that each command of a tool uses, and warnings about the others.
//!
//! Pacemaker's tools silently ignore an option that does not apply to the command, and resource
//! agents rely on that. Such an option is therefore a warning and not an error. A test runs each
//! command with and without each option listed here, and fails if nothing differs.

use super::{option_help::canonical_name, options::OptionParser, tool::Tool};

/// A tool, some of its commands, and the options that those commands use. An option that is in none
/// of a tool's rows, such as `--quiet`, never causes a warning.
#[rustfmt::skip]
pub(crate) const OPTION_SCOPES: &[(&str, &str, &str)] = &[
    ("attrd_updater", "update update-both delete", "name pattern node delay set private wait"),
    ("attrd_updater", "update-delay", "name pattern delay"),
    ("attrd_updater", "query", "name node all"),
    ("attrd_updater", "lines", "node delay set private wait"),
    ("attrd_updater", "refresh", ""),

    ("cibadmin", "query", "scope xpath user no-children node-path show-access"),
    ("cibadmin", "create replace delete delete-all", "scope xpath user xml-file xml-text xml-pipe"),
    ("cibadmin", "modify", "scope xpath user xml-file xml-text xml-pipe allow-create"),
    ("cibadmin", "patch", "user xml-file xml-text xml-pipe"),
    ("cibadmin", "md5-sum md5-sum-versioned", "xml-file xml-text xml-pipe"),
    ("cibadmin", "erase bump upgrade", "user"),
    ("cibadmin", "empty", ""),

    ("crm_attribute", "query", "name pattern promotion node type lifetime set-name id utilization default"),
    ("crm_attribute", "update delete", "name pattern promotion node type lifetime set-name id utilization"),
    ("crm_attribute", "list-options", "all"),

    ("crm_failcount", "query delete update", ""),

    ("crm_mon", "one-shot", ""),
    ("crm_mon", "daemonize", "interval pid-file external-agent external-recipient watch-fencing"),

    ("crm_node", "name cluster-id list partition quorum name-for-id remove", ""),

    ("crm_resource", "list list-raw list-standards list-ocf-providers list-agents", ""),
    ("crm_resource", "list-ocf-alternatives show-metadata", ""),
    ("crm_resource", "list-options", "all"),
    ("crm_resource", "list-operations list-all-operations why refresh fail", "resource node"),
    ("crm_resource", "query-xml query-xml-raw locate stack", "resource"),
    ("crm_resource", "constraints", "resource recursive"),
    ("crm_resource", "get-parameter", "resource meta utilization element"),
    ("crm_resource", "delete-parameter", "resource meta utilization element set-name nvpair"),
    ("crm_resource", "set-parameter",
        "resource meta utilization element set-name nvpair parameter-value recursive"),
    ("crm_resource", "move ban", "resource node lifetime promoted"),
    ("crm_resource", "clear", "resource node expired promoted"),
    ("crm_resource", "delete", "resource resource-type"),
    ("crm_resource", "digests", "resource node option"),
    ("crm_resource", "cleanup", "resource node operation interval"),
    ("crm_resource", "restart", "resource node timeout"),
    ("crm_resource", "wait", "timeout"),
    ("crm_resource", "validate force-check force-start force-stop force-promote force-demote",
        "resource class provider agent option timeout"),

    ("crm_shadow", "which display edit diff file delete", ""),
    ("crm_shadow", "create reset switch", "batch"),
    ("crm_shadow", "create-empty", "batch validate-with"),
    ("crm_shadow", "commit", "all"),

    ("crm_standby", "query delete update", ""),

    ("crm_ticket", "info details raw query-xml constraints cleanup", ""),
    ("crm_ticket", "grant revoke standby activate delete-attr", ""),
    ("crm_ticket", "get-attr", "default"),
    ("crm_ticket", "set-attr", "attr-value"),

    ("crmadmin", "status pacemakerd dc_lookup election", ""),
    ("crmadmin", "nodes", "bash-export"),

    ("stonith_admin", "fence unfence reboot", "timeout tolerance delay tag"),
    ("stonith_admin", "list list-registered list-targets query deregister confirm", "timeout"),
    ("stonith_admin", "list-installed", ""),
    ("stonith_admin", "metadata", "agent"),
    ("stonith_admin", "validate", "timeout agent option env-option device"),
    ("stonith_admin", "register", "timeout agent option env-option"),
    ("stonith_admin", "register-level", "timeout index device"),
    ("stonith_admin", "deregister-level", "timeout index"),
    ("stonith_admin", "history", "timeout cleanup broadcast"),
    ("stonith_admin", "last", "timeout as-node-id"),
];

/// Warns about each given option that none of `commands` uses, each command that was given but is
/// not run, and each positional argument that the tool has left in `parser`.
pub(super) fn warn_about_unused(
    tool: &mut Tool,
    tool_name: &str,
    commands: &[&str],
    parser: &OptionParser<'_>,
) {
    let rows = || OPTION_SCOPES.iter().filter(|row| row.0 == tool_name);
    let has = |list: &str, name: &str| list.split(' ').any(|word| word == name);
    let commands: Vec<&str> = commands
        .iter()
        .map(|command| canonical_name(tool_name, command))
        .collect();
    let is_run = |list: &str| commands.iter().any(|command| has(list, command));
    for given in parser.given() {
        let name = canonical_name(tool_name, given);
        let is_scoped = rows().any(|(_, of, options)| has(of, name) || has(options, name));
        let is_used = commands.contains(&name)
            || rows().any(|(_, of, options)| is_run(of) && has(options, name));
        if is_scoped && !is_used {
            let command = commands.first().copied().unwrap_or_default();
            tool.warn(format!("--{given} has no effect with --{command}"));
        }
    }
    warn_about_arguments(tool, parser);
}

/// Warns about the positional arguments of a tool that takes none.
pub(super) fn warn_about_arguments(tool: &mut Tool, parser: &OptionParser<'_>) {
    for word in &parser.free {
        tool.warn(format!(
            "the argument {word:?} has no effect; this tool takes only options"
        ));
    }
}
