//! Dispatches on the arguments: `systole crm ...`, `crm ...`, `systole status`, and the tools by
//! their Pacemaker names.

use std::{
    io::{IsTerminal, Write},
    path::Path,
};

use clap::error::ErrorKind;

use crate::{
    access::{open_cluster, resolve_shadow_cib},
    dispatch::{self, check_arguments},
    terms::CrmExit,
};

use super::{
    args::{CrmArgs, ShellLine, rewrite_crmsh_forms},
    complete,
    failure::Failure,
    prompt,
    shell::Shell,
};

/// The option that shell completion scripts pass.
pub(crate) const COMPLETE_OPTION: &str = "--complete";

/// Runs the crm shell or a tool if the binary was invoked as one. Returns the exit code.
pub fn called_as(args: &[String]) -> Option<u8> {
    let program = args.first()?;
    let name = Path::new(program).file_name()?.to_str()?;
    let second = args.get(1).map(String::as_str);
    if let Some(exit) = dispatch::called_as(program, &args[1..]) {
        return Some(exit_code(exit));
    }
    let exit = match (name, second) {
        ("crm", _) => run_crm(&args[1..]),
        (_, Some("crm")) => run_crm(&args[2..]),
        (
            _,
            Some(
                "status" | "explain" | "history" | "apply" | "import" | "watch" | "drill"
                | "doctor",
            ),
        ) => run_crm(&args[1..]),
        (_, Some(tool)) => dispatch::called_as(tool, &args[2..])?,
        _ => return None,
    };
    Some(exit_code(exit))
}

fn exit_code(exit: CrmExit) -> u8 {
    u8::try_from(exit.0).unwrap_or(1)
}

/// Prints completion candidates for shell completion scripts.
fn complete(words: &[String]) -> CrmExit {
    let mut shell = Shell::new(open_cluster(None));
    let before: Vec<&str> = words
        .iter()
        .flat_map(|word| word.split_whitespace())
        .collect();
    let found = complete::candidates(&mut shell, &before);
    let printed = shell.print_line(&found.join("\n"));
    match printed.and_then(|()| shell.out.flush().map_err(Failure::from)) {
        Ok(()) => CrmExit::OK,
        Err(failure) => failure.exit,
    }
}

/// Runs the crm shell.
fn run_crm(words: &[String]) -> CrmExit {
    if let Some((first, rest)) = words.split_first()
        && first == COMPLETE_OPTION
    {
        return complete(rest);
    }
    if let Some((level, topic)) = prompt::parse_help_request(words) {
        let mut shell = Shell::new(open_cluster(None));
        let printed = prompt::help(&mut shell, level, topic);
        return match printed.and_then(|()| shell.out.flush().map_err(Failure::from)) {
            Ok(()) => CrmExit::OK,
            Err(failure) => shell.fail(&failure),
        };
    }
    let parse = |words: Vec<String>| {
        let words = std::iter::once("crm".to_owned()).chain(words);
        crate::args::parse_grouped::<CrmArgs>(
            &Vec::from_iter(words.map(Into::into)),
            crate::args::CRM_GROUPS,
        )
    };
    let crm = match rewrite_crmsh_forms(words).and_then(parse) {
        Ok(parsed) => parsed,
        Err(error) => return report_usage_error(&error),
    };
    let shadow = crm.cib.as_deref().and_then(resolve_shadow_cib);
    let named = shadow.as_deref().and_then(Path::to_str);
    let mut shell = Shell::new(open_cluster(named.or(crm.cib.as_deref())));
    shell.copy = crm.cib.filter(|_| shadow.is_some());
    if let Err(failure) = check_arguments(words) {
        return shell.fail(&failure);
    }
    shell.force = crm.force;
    shell.wait = crm.wait;
    shell.declines = crm.no;
    match crm.display.as_deref() {
        Some("plain") => shell.colour = false,
        Some("color-always") => shell.colour = true,
        Some("uppercase") => {
            shell.warn("--display uppercase has no effect: keywords are always lowercase")
        }
        _ => {}
    }
    shell.person = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    shell
        .access
        .comment_on(crm.comment.as_deref().unwrap_or_default());
    shell.comment = crm.comment;
    let result = match (crm.file, crm.level) {
        (Some(_), Some(_)) => Err(
            Failure::usage("both a command file and a command were given")
                .with_hint("specify only one of them"),
        ),
        (Some(file), None) => prompt::batch(&mut shell, &file),
        (None, Some(level)) if prompt::is_bare(&level) => {
            prompt::interactive(&mut shell, prompt::name_of(&level))
        }
        (None, Some(level)) => {
            let line = ShellLine {
                force: false,
                wait: false,
                comment: None,
                level,
            };
            dispatch::run(&mut shell, line)
        }
        (None, None) => prompt::interactive(&mut shell, None),
    };
    let flushed = shell.out.flush().map_err(Failure::from);
    if let Some(warning) = shell.access.doubt() {
        shell.warn(&warning);
    }
    match result.and(flushed) {
        Ok(()) => CrmExit::OK,
        // A closed output pipe is not an error.
        Err(failure) if failure.exit == CrmExit::IO && failure.message.is_empty() => CrmExit::OK,
        Err(failure) => shell.fail(&failure),
    }
}

/// Prints a clap message. Help and version requests succeed; everything else is a usage error.
pub fn report_usage_error(error: &clap::Error) -> CrmExit {
    // Nothing can be reported if the stream is closed.
    let _ = error.print();
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => CrmExit::OK,
        _ => CrmExit::USAGE,
    }
}
