//! Generates man pages from the same definitions as the help. There is a page for `systole`, for
//! each of its commands and for each crm shell command. Each Pacemaker-compatible tool also has a
//! page, built from its `--help` output.

use std::io::{Error, Result};
use std::path::Path;
use std::process::ExitCode;

use clap::{Command, CommandFactory};
use clap_mangen::Man;
use clap_mangen::roff::{Inline, Roff, bold, italic, roman};

use super::{args::CrmArgs, cmd::simulate, dispatch, out::run_and_report, terms::CrmExit};

/// The manual section for system administration commands.
const MAN_SECTION: &str = "8";

const MANUAL_NAME: &str = "Systole";

/// The man page of the node-local settings file.
const SETTINGS_MAN_PAGE: &str = include_str!("man/systole.toml.5");

/// `systole` commands whose options clap does not know; they have separate pages.
const SEPARATELY_DOCUMENTED: &[&str] = &["crm", "simulate", "demo", "lab", "agent"];

/// Runs `systole man`.
#[doc(hidden)]
pub fn run(dir: &Path, systole: Command) -> ExitCode {
    run_and_report("man", || {
        let written = write(dir, systole).map_err(|e| (CrmExit::CANNOT_CREATE, e.to_string()))?;
        Ok(format!("{written} manual pages in {}", dir.display()))
    })
}

/// Writes all pages into `dir`, creating it if needed. Returns the number of pages.
///
/// # Errors
/// The error names the file that could not be written.
pub fn write(dir: &Path, systole: Command) -> Result<usize> {
    let failed = |path: &Path, error: Error| {
        let text = format!("failed to write {}: {error}", path.display());
        Error::new(error.kind(), text)
    };
    std::fs::create_dir_all(dir).map_err(|error| failed(dir, error))?;
    let pages = pages(systole)?;
    let settings = dir.join("systole.toml.5");
    std::fs::write(&settings, SETTINGS_MAN_PAGE).map_err(|error| failed(&settings, error))?;
    for (name, text) in &pages {
        let path = dir.join(format!("{name}.{MAN_SECTION}"));
        std::fs::write(&path, text).map_err(|error| failed(&path, error))?;
    }
    Ok(pages.len() + 1)
}

/// Returns the name and text of every page.
fn pages(systole: Command) -> Result<Vec<(String, Vec<u8>)>> {
    let mut pages = Vec::new();
    add_command_pages(systole, SEPARATELY_DOCUMENTED, &mut pages)?;
    add_command_pages(CrmArgs::command(), &[], &mut pages)?;
    for name in dispatch::names() {
        pages.push((
            name.to_owned(),
            page_from_help(name, &dispatch::help_text(name))?,
        ));
    }
    let text = simulate::help_text();
    pages.push((
        "crm_simulate".to_owned(),
        page_from_help("crm_simulate", text)?,
    ));
    Ok(pages)
}

/// Generates the pages of a command and its subcommands, except those in `excluded`.
fn add_command_pages(
    command: Command,
    excluded: &[&str],
    pages: &mut Vec<(String, Vec<u8>)>,
) -> Result<()> {
    let mut command = command.disable_help_subcommand(true);
    command.build();
    add_subcommand_pages(&command, excluded, pages)
}

fn add_subcommand_pages(
    command: &Command,
    excluded: &[&str],
    pages: &mut Vec<(String, Vec<u8>)>,
) -> Result<()> {
    let name = command.get_display_name().unwrap_or(command.get_name());
    pages.push((name.to_owned(), render_page(command)?));
    let shown = command.get_subcommands().filter(|one| !one.is_hide_set());
    for inner in shown.filter(|one| !excluded.contains(&one.get_name())) {
        add_subcommand_pages(inner, excluded, pages)?;
    }
    Ok(())
}

fn render_page(command: &Command) -> Result<Vec<u8>> {
    // The text after the options contains examples, so its line breaks must be kept.
    let after = command
        .get_after_long_help()
        .or(command.get_after_help())
        .map(ToString::to_string);
    let man = Man::new(command.clone())
        .section(MAN_SECTION)
        .source(format!("Systole {}", env!("CARGO_PKG_VERSION")))
        .manual(MANUAL_NAME);
    let mut text = Vec::new();
    man.render_title(&mut text)?;
    man.render_name_section(&mut text)?;
    man.render_synopsis_section(&mut text)?;
    man.render_description_section(&mut text)?;
    let options = command.get_arguments().any(|option| !option.is_hide_set());
    if options {
        man.render_options_section(&mut text)?;
    }
    if command.has_subcommands() {
        man.render_subcommands_section(&mut text)?;
    }
    let mut rest = Roff::new();
    if let Some(after) = after {
        rest.control("SH", ["NOTES"]);
        verbatim(&mut rest, &after);
    }
    see_also(&mut rest, &["systole", "crm"]);
    rest.to_writer(&mut text)?;
    Ok(text)
}

fn verbatim(roff: &mut Roff, text: &str) {
    roff.control("nf", []);
    for line in text.lines() {
        roff.text([roman(line)]);
    }
    roff.control("fi", []);
}

fn see_also(roff: &mut Roff, names: &[&str]) {
    roff.control("SH", ["SEE ALSO"]);
    let mut words: Vec<Inline> = Vec::new();
    for name in names {
        if !words.is_empty() {
            words.push(roman(", "));
        }
        words.push(bold(*name));
        words.push(roman(format!("({MAN_SECTION})")));
    }
    roff.text(words);
}

/// Converts help text to a man page: `name - description`, headings and option lines.
fn page_from_help(name: &str, help: &str) -> Result<Vec<u8>> {
    let mut lines = help.lines();
    let first = lines.clone().next().unwrap_or_default();
    let what = match first.split_once(" - ") {
        Some((_, what)) => {
            lines.next();
            what
        }
        None => help
            .split("\n\n")
            .find(|part| !part.trim_start().starts_with("Usage"))
            .unwrap_or_default(),
    };
    let what = what.trim().trim_end_matches('.');
    let mut roff = Roff::new();
    let version = format!("Systole {}", env!("CARGO_PKG_VERSION"));
    roff.control("TH", [name, MAN_SECTION, "", version.as_str(), MANUAL_NAME]);
    roff.control("SH", ["NAME"]);
    roff.text([roman(format!("{name} - {what}"))]);
    roff.control("SH", ["DESCRIPTION"]);
    roff.text([
        roman("When invoked under this name, "),
        bold("systole"),
        roman(
            " behaves like the Pacemaker tool of the same name, with the same options, output and \
             exit codes.",
        ),
    ]);
    for line in lines {
        render_help_line(&mut roff, line);
    }
    see_also(&mut roff, &["systole", "crm", "crm_error"]);
    let mut text = Vec::new();
    roff.to_writer(&mut text)?;
    Ok(text)
}

fn render_help_line(roff: &mut Roff, line: &str) {
    let words = line.trim();
    if words.is_empty() {
        return;
    }
    if let Some(usage) = words.strip_prefix("Usage:") {
        roff.control("SH", ["SYNOPSIS"]);
        if !usage.trim().is_empty() {
            roff.text([bold(usage.trim())]);
        }
        return;
    }
    if !line.starts_with(' ') {
        match words.strip_suffix(':') {
            Some(heading) => {
                let heading = heading.to_uppercase();
                roff.control("SH", [heading.as_str()]);
            }
            None => {
                roff.control("PP", []);
                roff.text([roman(words)]);
            }
        }
        return;
    }
    if !words.starts_with('-') {
        roff.text([roman(words)]);
        return;
    }
    let (option, text) = match words.split_once("  ") {
        Some((option, text)) if !text.trim_start().starts_with('-') => (option, text.trim()),
        _ => (words, ""),
    };
    roff.control("TP", []);
    let (flags, value) = option.split_once('=').unwrap_or((option, ""));
    let mut head = vec![bold(flags)];
    if !value.is_empty() {
        head.extend([roman("="), italic(value)]);
    }
    roff.text(head);
    roff.text([roman(text)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_help_to_man_page() {
        let help = "tool - does it\n\nUsage: tool [OPTIONS]\n\nOptions:\n  -x, --file=FILE  Read\n                   it\n  --all\n";
        let text = page_from_help("tool", help).expect("writing to memory cannot fail");
        let text = String::from_utf8(text).expect("text");
        for part in [
            "tool \\- does it",
            ".SH SYNOPSIS",
            ".SH OPTIONS",
            "\\-\\-file",
            "Read\nit",
            "\\-\\-all",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
