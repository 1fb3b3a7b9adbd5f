//! Dispatch table for shell commands and tools. The commands and tools do not know about each
//! other.

mod cibsecret;

use std::path::Path;

use crate::{terms::CrmExit, xml};

use super::{
    access::{Access, FileAccess, open_cluster},
    args::{ConfigureCommand, LazySubcommand, ShellLevel, ShellLine},
    cmd,
    failure::Failure,
    out::{OutputBuffer, OutputWriter},
    shell::Shell,
    tools::{
        self,
        tool::{Tool, ToolOutput},
    },
};

/// Runs one command from the arguments, a file or the interactive shell.
pub(crate) fn run(shell: &mut Shell, line: ShellLine) -> Result<(), Failure> {
    let before = (shell.force, shell.wait);
    shell.force |= line.force;
    shell.wait |= line.wait;
    let session_comment = shell.comment.clone();
    if line.comment.is_some() {
        shell.comment = line.comment;
    }
    shell
        .access
        .comment_on(shell.comment.as_deref().unwrap_or_default());
    let result = dispatch_level(shell, line.level);
    shell.comment = session_comment;
    (shell.force, shell.wait) = before;
    result
}

fn dispatch_level(shell: &mut Shell, level: ShellLevel) -> Result<(), Failure> {
    match level {
        ShellLevel::Status(status) => cmd::status::run(shell, &status),
        ShellLevel::Configure {
            command: Some(LazySubcommand(command)),
        } => cmd::configure::run(shell, command),
        ShellLevel::Resource {
            command: Some(LazySubcommand(command)),
        } => cmd::resource::run(shell, command),
        ShellLevel::Node {
            command: Some(LazySubcommand(command)),
        } => cmd::node::run(shell, command),
        ShellLevel::Cluster {
            command: Some(LazySubcommand(command)),
        } => cmd::cluster::run(shell, command),
        ShellLevel::Cib {
            command: Some(LazySubcommand(command)),
        } => cmd::cib::run(shell, command),
        ShellLevel::Undo(undo) => cmd::undo::run(shell, &undo),
        ShellLevel::Apply(apply) => cmd::configure::load::apply(shell, &apply),
        ShellLevel::Import(import) => cmd::import::run(shell, &import),
        ShellLevel::Watch(watch) => cmd::watch::run(shell, &watch),
        ShellLevel::Drill(drill) => cmd::drill::run(shell, &drill),
        ShellLevel::Doctor(doctor) => cmd::doctor::run(shell, &doctor),
        ShellLevel::Explain(explain) => cmd::explain::run(shell, &explain),
        ShellLevel::History(history) => cmd::history::run(shell, history),
        ShellLevel::Ra {
            command: Some(LazySubcommand(command)),
        } => cmd::ra::run(shell, &command),
        ShellLevel::Maintenance {
            command: Some(LazySubcommand(command)),
        } => cmd::maintenance::run(shell, command),
        ShellLevel::Site {
            command: Some(LazySubcommand(command)),
        } => cmd::site::run(shell, &command),
        ShellLevel::Service {
            command: Some(LazySubcommand(command)),
        } => cmd::service::run(shell, command),
        ShellLevel::Verify { file: Some(file) } => cmd::configure::load::verify(shell, &file),
        ShellLevel::Verify { file: None } => cmd::configure::run(shell, ConfigureCommand::Verify),
        ShellLevel::Report(passed) => report(shell, &passed.words),
        ShellLevel::Assist(words) => {
            cmd::unsupported::reject_command(shell, "assist", &words.words)
        }
        ShellLevel::Cibstatus(words) => {
            cmd::unsupported::reject_command(shell, "cibstatus", &words.words)
        }
        ShellLevel::Corosync(words) => {
            cmd::unsupported::reject_command(shell, "corosync", &words.words)
        }
        ShellLevel::Options(words) => {
            cmd::unsupported::reject_command(shell, "options", &words.words)
        }
        ShellLevel::Script(words) => {
            cmd::unsupported::reject_command(shell, "script", &words.words)
        }
        ShellLevel::Template(words) => {
            cmd::unsupported::reject_command(shell, "template", &words.words)
        }
        ShellLevel::Configure { command: None }
        | ShellLevel::Resource { command: None }
        | ShellLevel::Node { command: None }
        | ShellLevel::Cib { command: None }
        | ShellLevel::Ra { command: None }
        | ShellLevel::Maintenance { command: None }
        | ShellLevel::Site { command: None }
        | ShellLevel::Service { command: None }
        | ShellLevel::Cluster { command: None } => Err(Failure::usage("a subcommand is missing")
            .with_hint("see --help, or run crm without a command for an interactive shell")),
    }
}

pub(crate) type ToolFn = fn(&mut Tool, &[String]) -> Result<(), Failure>;

/// Each tool with its entry point.
pub(crate) const TOOLS: &[(&str, ToolFn)] = &[
    ("attrd_updater", tools::attrd_updater::run),
    ("cibadmin", tools::cibadmin::run),
    ("cibsecret", cibsecret::run),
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
    let buffer = OutputBuffer::default();
    let mut tool = Tool {
        access: open_cluster(None),
        out: OutputWriter::from_writer(buffer.clone()),
        output: ToolOutput::new(name, &args),
    };
    let result = run(&mut tool, &args);
    tool.finish(name, result);
    buffer.take()
}

/// Runs a tool if the binary was invoked under its name, with or without a path.
pub fn called_as(program: &str, args: &[String]) -> Option<CrmExit> {
    let name = Path::new(program).file_name()?.to_str()?;
    // Invoked as a CGI program.
    let cgi = name == "crm_mon.cgi";
    let name = if cgi { "crm_mon" } else { name };
    let (name, run) = TOOLS.iter().find(|(known, _)| *known == name)?;
    // Treat `--help-all` as `--help`, which lists all options. Clients use `--help-all` to detect a
    // tool's features.
    let normalize_help = |word: &String| {
        if word == "--help-all" {
            "--help".to_owned()
        } else {
            word.clone()
        }
    };
    let mut args: Vec<String> = args.iter().map(normalize_help).collect();
    if cgi {
        args.push("--web-cgi".to_owned());
    }
    let args: &[String] = &args;
    if ["cibadmin", "crm_mon", "crm_resource"].contains(name) {
        crate::access::reloads::await_probes();
    }
    let mut tool = Tool {
        access: open_cluster(None),
        out: OutputWriter::from_stream(std::io::stdout()),
        output: ToolOutput::new(program, args),
    };
    let result = check_arguments(args).and_then(|()| run(&mut tool, args));
    Some(tool.finish(name, result))
}

/// Implements `crm report` by running `crm_report` with the shell's cluster connection and output.
fn report(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let placeholder: Box<dyn Access> = Box::new(FileAccess::new(""));
    let mut tool = Tool {
        access: std::mem::replace(&mut shell.access, placeholder),
        out: std::mem::replace(&mut shell.out, OutputWriter::from_writer(std::io::sink())),
        output: ToolOutput::new("crm_report", words),
    };
    let result = tools::report::run(&mut tool, words);
    shell.access = tool.access;
    shell.out = tool.out;
    result
}

/// Rejects arguments that a CIB cannot store unchanged, such as values with terminal colour codes.
pub(crate) fn check_arguments(words: &[String]) -> Result<(), Failure> {
    let find_forbidden = |word: &String| Some((word.clone(), xml::forbidden(word)?.1));
    match words.iter().find_map(find_forbidden) {
        Some((word, c)) => Err(Failure::usage(format!(
            "the argument {word:?} contains the character U+{:04X}, which a CIB can't hold",
            u32::from(c)
        ))
        .with_hint(
            "remove it; most programs that colour their output have an option such as --no-color",
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tool_gets_a_link() {
        let entry_points = ["crm", "crm_simulate"].into_iter().chain(names());
        assert_eq!(
            systole_admin::links::names().collect::<Vec<_>>(),
            entry_points.collect::<Vec<_>>()
        );
    }

    #[test]
    fn every_tool_option_has_help_text() {
        let mut missing = Vec::new();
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
            missing.extend(bare.map(|line| format!("{name} {}", line.trim())));
        }
        assert_eq!(missing, Vec::<String>::new());
    }
}
