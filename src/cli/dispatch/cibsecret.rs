//! `cibsecret`: `crm resource secret` with Pacemaker's command line.

use std::io::Write as _;

use crate::{
    access::open_cluster,
    args::SecretArgs,
    failure::Failure,
    shell::Shell,
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
};

const OPTIONS: &[(char, &str, bool)] = &[('?', "help", false), ('$', "version", false)];
const USAGE: &str =
    "set, get, check, stash, unstash or delete a secret: COMMAND RESOURCE PARAMETER [VALUE]";

/// Runs `cibsecret`.
pub(crate) fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    // A value may begin with a dash.
    match OptionParser::new(OPTIONS, &args[..args.len().min(1)]).next()? {
        Some(("help", _)) => return help(tool, "cibsecret", USAGE, OPTIONS),
        Some(_) => return version(tool),
        None => {}
    }
    let (what, id, param) = match Vec::from_iter(args.iter().map(String::as_str))[..] {
        ["sync"] => {
            return tool
                .access
                .cib()
                .and_then(|_| tool.line("members fetch missing and newer secrets by themselves"));
        }
        ["get", id, param] => ("show", id, param),
        [what @ ("check" | "stash" | "unstash" | "delete"), id, param]
        | [what @ "set", id, param, _] => (what, id, param),
        _ => {
            return Err(
                Failure::usage("unknown command, or wrong number of arguments").with_hint(USAGE),
            );
        }
    };
    let mut shell = Shell::new(open_cluster(None));
    let secret = SecretArgs {
        id: id.into(),
        what: what.into(),
        param: param.into(),
        value: args.get(3).cloned(),
    };
    crate::cmd::secret::run(&mut shell, &secret)?;
    Ok(shell.out.flush()?)
}
