//! Handles command forms that crmsh documents but that the clap definitions cannot express. Each
//! form is rewritten to an equivalent command, or rejected with a reason.

use clap::error::ErrorKind;

/// Global options whose value is the next word.
const OPTIONS_WITH_VALUE: &[&str] = &[
    "--comment",
    "-f",
    "--file",
    "-c",
    "--cib",
    "-D",
    "--display",
];

/// crmsh's global options that are not supported, each with the reason and what to use instead.
const UNSUPPORTED_OPTIONS: &[(&[&str], &str, &str)] = &[
    (
        &["-H", "--history"],
        "reports cannot be loaded as history",
        "unpack the report; `crm history show FILE` reads a scheduler input by its path",
    ),
    (
        &["-o", "--opt"],
        "the shell has no preferences",
        "crm options names the alternatives",
    ),
    (
        &["--scriptdir"],
        "the shell runs no cluster scripts",
        "`crm -f FILE` runs a file of commands",
    ),
    (&["-X"], "the shell has no profiler", "omit the option"),
];

/// Rewrites a command line, which may start with global options.
pub(crate) fn rewrite_crmsh_forms(words: &[String]) -> Result<Vec<String>, clap::Error> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut start = 0;
    while let Some(option) = words.get(start).filter(|word| word.starts_with('-')) {
        start += 1 + usize::from(OPTIONS_WITH_VALUE.contains(option));
    }
    let (options, command) = words.split_at(start.min(words.len()));
    let command = rewrite(command);
    let unsupported = find_unsupported_option(options).or_else(|| find_unsupported(&command));
    if let Some((form, reason, hint)) = unsupported {
        let text = format!("{form} is not supported: {reason}\n\n  tip: {hint}\n");
        return Err(clap::Error::raw(ErrorKind::InvalidValue, text));
    }
    Ok(options
        .iter()
        .chain(&command)
        .map(ToString::to_string)
        .collect())
}

fn rewrite<'a>(command: &[&'a str]) -> Vec<&'a str> {
    let join = |head: &[&'a str], rest: &[&'a str]| [head, rest].concat();
    match command {
        // crmsh also offers these levels as sublevels, such as `configure ra`. Drop the outer
        // level.
        ["configure", "ra" | "history" | "assist", ..] | ["cib", "cibstatus", ..] => {
            rewrite(&command[1..])
        }
        ["configure", "erase", "nodes", rest @ ..] => join(&["configure", "erase-nodes"], rest),
        // Drop `replace`: a commit always replaces exactly the objects that were changed.
        ["configure", "commit", "replace", rest @ ..] => join(&command[..2], rest),
        ["configure", "commit", "force", "replace", rest @ ..] => join(&command[..3], rest),
        ["configure", "ptest" | "simulate", rest @ ..] => {
            // One output has both the scores and the utilization.
            let shows_scores = |word: &&str| matches!(*word, "scores" | "utilization");
            let name = match rest.iter().any(shows_scores) {
                true => "simulate-scores",
                false => "simulate",
            };
            let mut rest = rest.to_vec();
            rest.retain(|word| !is_display_keyword(word) && !shows_scores(word));
            join(&["configure", name], &rest)
        }
        ["configure", "get_property" | "get-property", rest @ ..] => {
            let mut names = rest.to_vec();
            names.retain(|word| !matches!(*word, "-t" | "--true"));
            match names.len() < rest.len() && !names.is_empty() {
                true => join(&["configure", "test-property"], &names),
                false => join(&command[..2], &names),
            }
        }
        ["corosync", "status", "ring"] => vec!["cluster", "status"],
        ["history", "transition", _, ..] if !command.contains(&"save") => {
            let mut command = command.to_vec();
            command.retain(|word| !is_display_keyword(word));
            command
        }
        // Drop `withstatus`: a shadow CIB always includes the status section.
        ["cib", "use", _, "withstatus"] => command[..3].to_vec(),
        // Drop `force`: cleaning up a group member never cleans up the rest of its group.
        ["resource", "cleanup" | "refresh", _, .., "force"] => {
            command[..command.len() - 1].to_vec()
        }
        _ => command.to_vec(),
    }
}

/// Whether `word` is a crmsh display keyword that has no effect here, because a transition is
/// always shown as a text list of its actions.
fn is_display_keyword(word: &str) -> bool {
    matches!(word, "nograph" | "actions") || (!word.is_empty() && word.chars().all(|c| c == 'v'))
}

/// Like `find_unsupported`, for the global options.
fn find_unsupported_option(options: &[&str]) -> Option<(&'static str, &'static str, &'static str)> {
    UNSUPPORTED_OPTIONS
        .iter()
        .find_map(|(names, reason, hint)| {
            let is_given = |name: &&&str| {
                options
                    .iter()
                    .any(|it| it.split('=').next() == Some(**name))
            };
            Some((*names.iter().find(is_given)?, *reason, *hint))
        })
}

/// If `command` is an unsupported form, returns its name, the reason why it is unsupported, and
/// what to use instead.
fn find_unsupported(command: &[&str]) -> Option<(&'static str, &'static str, &'static str)> {
    let is_url = |word: &str| {
        ["http://", "https://", "ftp://"]
            .iter()
            .any(|it| word.starts_with(it))
    };
    Some(match command {
        ["verify", "scores"] => (
            "verify scores",
            "verify only checks the configuration",
            "crm resource scores",
        ),
        ["cib", "new"] => (
            "cib new without a name",
            "there are no temporary shadow CIBs",
            "crm cib new NAME",
        ),
        ["configure", "load", .., file] if is_url(file) => (
            "loading from a URL",
            "the shell cannot download files",
            "curl URL | crm configure load update -",
        ),
        ["configure", "graph", "exportsettings"] => (
            "graph exportsettings",
            "graph rendering options are not supported",
            "`crm configure graph dot FILE` writes a Graphviz file that you can edit",
        ),
        ["cluster", "stop", node, ..] if !node.starts_with('-') => (
            "cluster stop NODE",
            "only this node or all nodes can be stopped",
            "run crm cluster stop on that node",
        ),
        ["corosync", "status", "qdevice" | "qnetd"] => (
            "status qdevice or qnetd",
            "a witness takes the place of a quorum device",
            "crm cluster status",
        ),
        ["history", "transition", .., "scores" | "utilization"] if !command.contains(&"save") => (
            "transition scores or utilization",
            "only the actions and their causes are shown",
            "crm_simulate -sU -x FILE, with a file from crm history peinputs",
        ),
        ["history", "diff" | "wdiff", _, _, "status" | "html", ..] => (
            "diff status or html",
            "only configurations are compared, as text",
            "crm history show NUMBER status",
        ),
        ["maintenance", "action", _, _, "ssh"] => (
            "action ssh",
            "the shell runs no commands on other nodes",
            "run crm maintenance action on each node",
        ),
        ["ra", "info" | "meta", _, class, ..] if !class.starts_with('-') => (
            "info TYPE CLASS [PROVIDER]",
            "the form is obsolete in crmsh",
            "crm ra info CLASS:PROVIDER:TYPE",
        ),
        _ => return None,
    })
}
