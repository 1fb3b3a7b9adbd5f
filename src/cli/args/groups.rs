//! Help that groups a program's commands by task. clap has one heading for all of them.

use std::ffi::OsString;

use clap::{Command, Parser, error::ErrorKind};

/// Headings, each with the names of its commands.
pub type CommandGroups = [(&'static str, &'static [&'static str])];

/// Parses a command line. Its help lists the commands in these groups, and the rest after them.
///
/// # Errors
/// Returns clap's error, which may be the help.
pub fn parse_grouped<T: Parser>(
    words: &[OsString],
    groups: &CommandGroups,
) -> Result<T, clap::Error> {
    T::try_parse_from(words).map_err(|error| match error.kind() {
        // Only the help pays for the groups.
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let command = with_groups(T::command(), groups);
            command.try_get_matches_from(words).err().unwrap_or(error)
        }
        _ => error,
    })
}

fn with_groups(command: Command, groups: &CommandGroups) -> Command {
    let shown = Vec::from_iter(command.get_subcommands().filter(|it| !it.is_hide_set()));
    let is_grouped = |name: &str| groups.iter().any(|it| it.1.contains(&name));
    let rest = Vec::from_iter(
        shown
            .iter()
            .map(|it| it.get_name())
            .filter(|it| !is_grouped(it)),
    );
    let heading = *command.get_styles().get_header();
    let list = |title: &str, names: &[&str]| {
        let entries = names.iter().map(|name| {
            let entry = command.find_subcommand(name);
            entry.expect("a group lists only existing commands").clone()
        });
        let entries = entries.enumerate().map(|(at, it)| it.display_order(at));
        let mut group = Command::new("group")
            .subcommands(entries)
            .disable_help_subcommand(true)
            .help_template("{subcommands}");
        let entries = group.render_help().ansi().to_string();
        format!("{heading}{title}:{heading:#}\n{}\n\n", entries.trim_end())
    };
    let lists = String::from_iter(groups.iter().map(|(title, names)| list(title, names)));
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}{}{heading}Options:{heading:#}\n{{options}}{{after-help}}",
        list("Other commands", &rest)
    );
    command.help_template(template)
}
