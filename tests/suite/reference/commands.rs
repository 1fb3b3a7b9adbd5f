//! The command references, from `--help`.

use std::sync::LazyLock;

use regex::Regex;

use super::output;
use super::page::{Page, code, prose};

/// Commands without a section. `crm` and `simulate` are on other pages, and only debug builds have
/// `lab sim`.
const OMITTED: [&str; 3] = ["systole crm", "systole simulate", "systole lab sim"];

/// A name and its description.
type Entry = (String, String);

/// The parts of a help text.
#[derive(Default)]
struct Help {
    about: String,
    usage: String,
    commands: Vec<Entry>,
    /// Positional arguments and options.
    arguments: Vec<Entry>,
    /// All other paragraphs, verbatim.
    notes: Vec<String>,
}

impl Help {
    fn parse(text: &str) -> Self {
        // clap shows the current value of an environment variable.
        static ENV: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"\[env: (\w+)=[^\]]*\]").expect("a valid pattern"));
        let text = ENV.replace_all(text, "[env: $1]");
        let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
        let mut help = Self::default();
        for paragraph in lines.split(|line| line.is_empty()) {
            match paragraph {
                [] => {}
                [heading, rest @ ..]
                    if *heading == "Commands:" || heading.ends_with(" commands:") =>
                {
                    help.commands.extend(entries(rest))
                }
                ["Arguments:" | "Options:", rest @ ..] => help.arguments.extend(entries(rest)),
                [first, ..] if first.starts_with("Usage:") => help.usage = paragraph.join("\n"),
                _ if help.about.is_empty() => help.about = paragraph.join(" "),
                _ => help.notes.push(paragraph.join("\n")),
            }
        }
        help
    }

    /// Appends the help to `page`, without the `inherited` options.
    fn write(&self, page: &mut Page, inherited: &[Entry]) {
        page.block(&prose(&self.about));
        verbatim(page, &self.usage);
        let is_standard = |name: &str| name.ends_with("--help") || name.ends_with("--version");
        let own = self.arguments.iter();
        let own = own.filter(|entry| !inherited.contains(entry) && !is_standard(&entry.0));
        let rows: Vec<_> = own.map(|(name, text)| [code(name), prose(text)]).collect();
        page.table(["Argument", "Description"], &rows);
        verbatim(page, &self.notes.join("\n\n"));
    }
}

/// Parses a two-column list. A line that is indented further than a long option continues the
/// previous description.
fn entries(lines: &[&str]) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for line in lines {
        let text = line.trim_start();
        match entries.last_mut() {
            Some((_, description)) if line.len() - text.len() > 6 => {
                description.push(' ');
                description.push_str(text);
            }
            _ => {
                let (name, description) = text.split_once("  ").unwrap_or((text, ""));
                entries.push((name.to_owned(), description.trim().to_owned()));
            }
        }
    }
    entries
}

fn verbatim(page: &mut Page, text: &str) {
    if !text.is_empty() {
        page.block(&format!("```text\n{text}\n```"));
    }
}

fn link(heading: &str, text: &str) -> String {
    format!("[`{text}`](#{})", heading.replace(' ', "-"))
}

/// Appends the sections of a command and its subcommands. Options that the top-level command also
/// has are listed only in its section.
fn write_tree(page: &mut Page, command: &str, global: &[Entry]) {
    let words: Vec<&str> = command.split(' ').chain(["-h"]).collect();
    let help = Help::parse(&output(words[0], &words[1..]));
    assert!(!help.usage.is_empty(), "{command} has no usage line");
    let depth = words.len() - 2;
    if depth > 0 {
        page.block(&format!("{} {command}", "#".repeat(depth + 1)));
    }
    help.write(page, global);
    let names = help.commands.iter().map(|(name, _)| name.as_str());
    let subcommands: Vec<(String, &str)> = names
        .map(|name| (format!("{command} {name}"), name))
        .filter(|(full, name)| *name != "help" && !OMITTED.contains(&full.as_str()))
        .collect();
    if !subcommands.is_empty() {
        let links = subcommands.iter().map(|(full, name)| link(full, name));
        page.block(&format!(
            "Commands: {}",
            links.collect::<Vec<_>>().join(", ")
        ));
    }
    let global = if depth == 0 {
        &help.arguments[..]
    } else {
        global
    };
    for (full, _) in &subcommands {
        write_tree(page, full, global);
    }
}

#[test]
fn systole_page_is_current() {
    let mut page = Page::new(
        "systole command reference",
        "Every command accepts `--help`. `systole crm` is the [crm shell](crm.md), and \
         `systole simulate` is [`crm_simulate`](tools.md#crm_simulate).",
    );
    write_tree(&mut page, "systole", &[]);
    page.check("systole.md");
}

#[test]
fn crm_page_is_current() {
    let mut page = Page::new(
        "crm command reference",
        "For an introduction, see the [crm shell guide](../crm-shell.md). Every command accepts \
         `--help`. The options in the first table are not repeated for each command.",
    );
    write_tree(&mut page, "crm", &[]);
    page.check("crm.md");
}

#[test]
fn tools_page_is_current() {
    let mut page = Page::new(
        "Pacemaker tool reference",
        "The options of the [Pacemaker-compatible tools](../pacemaker-tools.md), without `--help` \
         and `--version`.",
    );
    let tools = systole_admin::links::names().filter(|name| *name != "crm");
    let mut tools: Vec<&str> = tools.collect();
    tools.sort_unstable();
    let links: Vec<String> = tools.iter().map(|name| link(name, name)).collect();
    page.block(&links.join(", "));
    let mut written: Vec<(&str, String)> = Vec::new();
    for tool in tools {
        page.block(&format!("## {tool}"));
        let text = output(tool, &["--help"]);
        match written.iter().find(|(_, other)| *other == text) {
            Some((other, _)) => page.block(&format!("Same options as {}.", link(other, other))),
            None => Help::parse(&text).write(&mut page, &[]),
        }
        written.push((tool, text));
    }
    page.check("tools.md");
}
