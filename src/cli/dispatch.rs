//! Dispatch table for shell commands and tools. The commands and tools do not know about each
//! other.

use std::path::Path;

use crate::{terms::CrmExit, xml};

use super::{
    access::{Access, File, reach},
    args::{Configure, Later, Level, Line},
    cmd,
    failure::Failure,
    out::{Kept, Out},
    shell::Shell,
    tools::{
        self,
        tool::{Answer, Tool},
    },
};

/// Runs one command from the arguments, a file or the interactive shell.
pub(crate) fn run(shell: &mut Shell, line: Line) -> Result<(), Failure> {
    let before = (shell.force, shell.wait);
    shell.force |= line.force;
    shell.wait |= line.wait;
    let all = shell.comment.clone();
    if line.comment.is_some() {
        shell.comment = line.comment;
    }
    shell
        .access
        .comment_on(shell.comment.as_deref().unwrap_or_default());
    let result = level(shell, line.level);
    shell.comment = all;
    (shell.force, shell.wait) = before;
    result
}

fn level(shell: &mut Shell, level: Level) -> Result<(), Failure> {
    match level {
        Level::Status(status) => cmd::status::run(shell, &status),
        Level::Configure {
            command: Some(Later(command)),
        } => cmd::configure::run(shell, command),
        Level::Resource {
            command: Some(Later(command)),
        } => cmd::resource::run(shell, command),
        Level::Node {
            command: Some(Later(command)),
        } => cmd::node::run(shell, command),
        Level::Cluster {
            command: Some(Later(command)),
        } => cmd::cluster::run(shell, command),
        Level::Cib {
            command: Some(Later(command)),
        } => cmd::cib::run(shell, command),
        Level::Undo(undo) => cmd::undo::run(shell, &undo),
        Level::Apply(apply) => cmd::configure::load::apply(shell, &apply),
        Level::Import(import) => cmd::import::run(shell, &import),
        Level::Watch(watch) => cmd::watch::run(shell, &watch),
        Level::Drill(drill) => cmd::drill::run(shell, &drill),
        Level::Doctor(doctor) => cmd::doctor::run(shell, &doctor),
        Level::Explain(explain) => cmd::explain::run(shell, &explain),
        Level::History(history) => cmd::history::run(shell, history),
        Level::Ra {
            command: Some(Later(command)),
        } => cmd::ra::run(shell, &command),
        Level::Maintenance {
            command: Some(Later(command)),
        } => cmd::maintenance::run(shell, command),
        Level::Site {
            command: Some(Later(command)),
        } => cmd::site::run(shell, &command),
        Level::Verify => cmd::configure::run(shell, Configure::Verify),
        Level::Report(passed) => report(shell, &passed.words),
        Level::Assist(words) => cmd::unsupported::answer(shell, "assist", &words.words),
        Level::Cibstatus(words) => cmd::unsupported::answer(shell, "cibstatus", &words.words),
        Level::Corosync(words) => cmd::unsupported::answer(shell, "corosync", &words.words),
        Level::Options(words) => cmd::unsupported::answer(shell, "options", &words.words),
        Level::Script(words) => cmd::unsupported::answer(shell, "script", &words.words),
        Level::Template(words) => cmd::unsupported::answer(shell, "template", &words.words),
        Level::Configure { command: None }
        | Level::Resource { command: None }
        | Level::Node { command: None }
        | Level::Cib { command: None }
        | Level::Ra { command: None }
        | Level::Maintenance { command: None }
        | Level::Site { command: None }
        | Level::Cluster { command: None } => {
            Err(Failure::usage("a command is missing after the level")
                .cure("see --help, or run crm without a command for an interactive shell"))
        }
    }
}

type Run = fn(&mut Tool, &[String]) -> Result<(), Failure>;

const TOOLS: &[(&str, Run)] = &[
    ("attrd_updater", tools::attrd_updater::run),
    ("cibadmin", tools::cibadmin::run),
    ("corosync-cfgtool", tools::corosync::cfgtool::run),
    ("corosync-cmapctl", tools::corosync::cmapctl::run),
    ("corosync-quorumtool", tools::corosync::quorumtool::run),
    ("crm_attribute", tools::attribute::run),
    ("crm_diff", tools::diff::run),
    ("crm_error", tools::codes::run),
    ("crm_failcount", tools::standby::failcount),
    ("crm_master", tools::attribute::master),
    ("crm_mon", tools::crm_mon::run),
    ("crm_verify", tools::crm_verify::run),
    ("crm_node", tools::node::run),
    ("crm_report", tools::report::run),
    ("crm_resource", tools::resource::run),
    ("crm_rule", tools::rule::run),
    ("crm_ticket", tools::ticket::run),
    ("iso8601", tools::iso8601::run),
    ("crm_shadow", tools::shadow::run),
    ("crm_standby", tools::standby::run),
    ("crmadmin", tools::crmadmin::run),
    ("pacemaker-attrd", tools::daemon::attrd),
    ("pacemaker-based", tools::daemon::based),
    ("pacemaker-controld", tools::daemon::controld),
    ("pacemaker-execd", tools::daemon::execd),
    ("pacemaker-fenced", tools::daemon::fenced),
    ("pacemaker-schedulerd", tools::daemon::schedulerd),
    ("pacemakerd", tools::daemon::pacemakerd),
    ("stonith_admin", tools::stonith_admin::run),
];

/// Names of all tools.
pub fn names() -> impl Iterator<Item = &'static str> {
    TOOLS.iter().map(|(name, _)| *name)
}

/// Returns a tool's `--help` output.
pub(crate) fn help_text(name: &str) -> String {
    let Some((name, run)) = TOOLS.iter().find(|(known, _)| *known == name) else {
        return String::new();
    };
    let args = ["--help".to_owned()];
    let kept = Kept::default();
    let mut tool = Tool {
        access: reach(None),
        out: Out::to(kept.clone()),
        answer: Answer::new(name, &args),
    };
    let result = run(&mut tool, &args);
    tool.close(name, result);
    kept.take()
}

/// Runs a tool if the binary was invoked under its name, with or without a path.
pub fn called_as(program: &str, args: &[String]) -> Option<CrmExit> {
    let name = Path::new(program).file_name()?.to_str()?;
    // Invoked as a CGI program.
    let cgi = name == "crm_mon.cgi";
    let name = if cgi { "crm_mon" } else { name };
    let (name, run) = TOOLS.iter().find(|(known, _)| *known == name)?;
    // `--help` already shows everything. Clients use `--help-all` to detect a tool's features.
    let all = |word: &String| {
        if word == "--help-all" {
            "--help".to_owned()
        } else {
            word.clone()
        }
    };
    let mut args: Vec<String> = args.iter().map(all).collect();
    if cgi {
        args.push("--web-cgi".to_owned());
    }
    let args: &[String] = &args;
    let mut tool = Tool {
        access: reach(None),
        out: Out::on(std::io::stdout()),
        answer: Answer::new(program, args),
    };
    let result = check_words(args).and_then(|()| run(&mut tool, args));
    Some(tool.close(name, result))
}

/// Implements `crm report` by running `crm_report` with the shell's cluster connection and output.
fn report(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let nothing: Box<dyn Access> = Box::new(File::new(""));
    let mut tool = Tool {
        access: std::mem::replace(&mut shell.access, nothing),
        out: std::mem::replace(&mut shell.out, Out::to(std::io::sink())),
        answer: Answer::new("crm_report", words),
    };
    let result = tools::report::run(&mut tool, words);
    shell.access = tool.access;
    shell.out = tool.out;
    result
}

/// Rejects arguments that a CIB cannot store unchanged, such as values with terminal colour codes.
pub(crate) fn check_words(words: &[String]) -> Result<(), Failure> {
    let wrong = |word: &String| Some((word.clone(), xml::forbidden(word)?.1));
    match words.iter().find_map(wrong) {
        Some((word, c)) => Err(Failure::usage(format!(
            "the argument {word:?} contains the character U+{:04X}, which a CIB can't hold",
            u32::from(c)
        ))
        .cure(
            "remove it; most programs that colour their output have an option such as --no-color",
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tool_option_has_help_text() {
        let mut without = Vec::new();
        for name in names() {
            let help = help_text(name);
            assert!(
                help.contains(name) || name == "crm_master",
                "{name}: {help}"
            );
            let options = help
                .lines()
                .filter(|line| line.trim_start().starts_with('-'));
            let bare = options.filter(|line| !line.trim().contains("  "));
            without.extend(bare.map(|line| format!("{name} {}", line.trim())));
        }
        assert_eq!(without, Vec::<String>::new());
    }
}
