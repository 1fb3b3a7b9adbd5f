//! The interactive shell with its levels, and batch execution of command files.

use std::io::IsTerminal;

use clap::CommandFactory;
use rustyline::{CompletionType, Editor, error::ReadlineError, history::FileHistory};

use crate::{
    args::parse_line,
    cmd::commit::commit_without_prompt,
    dispatch,
    language::{Statement, statements},
    ops::configuration::ConfigSession,
    terms::CrmExit,
    xml::{Element, Limits},
};

use super::{
    args::{CommitArgs, ConfigureCommand, LazySubcommand, ShellLevel, ShellLine},
    cmd::configure,
    complete::{ShellCompleter, configured_names},
    completion::Names,
    decode,
    failure::Failure,
    shell::Shell,
    waiting,
};

/// Levels that can be entered.
const LEVELS: &[&str] = &[
    "configure",
    "resource",
    "node",
    "cluster",
    "cib",
    "history",
    "ra",
    "maintenance",
    "site",
    "service",
];
/// Resolves a level by its name or an unambiguous prefix.
fn level_named(word: &str) -> Option<&'static str> {
    let exact = LEVELS.iter().find(|level| **level == word);
    let by_prefix = || {
        let command = ShellLine::command();
        let mut candidates = command.get_subcommands().filter(|it| {
            let mut names = std::iter::once(it.get_name()).chain(it.get_all_aliases());
            names.any(|name| name.starts_with(word))
        });
        let only = candidates.next().filter(|_| candidates.next().is_none())?;
        LEVELS.iter().find(|level| **level == only.get_name())
    };
    exact.or_else(by_prefix).copied()
}

/// Whether a level was named without a command.
pub(crate) fn is_bare(level: &ShellLevel) -> bool {
    matches!(
        level,
        ShellLevel::Configure { command: None }
            | ShellLevel::Resource { command: None }
            | ShellLevel::Node { command: None }
            | ShellLevel::Cluster { command: None }
            | ShellLevel::Cib { command: None }
            | ShellLevel::Ra { command: None }
            | ShellLevel::Maintenance { command: None }
            | ShellLevel::Site { command: None }
            | ShellLevel::Service { command: None }
    )
}

/// The name of a level that can be entered.
pub(crate) fn name_of(level: &ShellLevel) -> Option<&'static str> {
    match level {
        ShellLevel::Configure { .. } => Some("configure"),
        ShellLevel::Resource { .. } => Some("resource"),
        ShellLevel::Node { .. } => Some("node"),
        ShellLevel::Cluster { .. } => Some("cluster"),
        ShellLevel::Cib { .. } => Some("cib"),
        ShellLevel::Ra { .. } => Some("ra"),
        ShellLevel::Maintenance { .. } => Some("maintenance"),
        ShellLevel::Site { .. } => Some("site"),
        ShellLevel::Service { .. } => Some("service"),
        _ => None,
    }
}

/// The shell's current level and whether it should exit.
#[derive(Debug, Default)]
struct PromptState {
    level: Option<&'static str>,
    done: bool,
    /// Statements that refer to objects which do not exist yet, in input order.
    postponed: Vec<PostponedStatement>,
    /// The pending configuration at the last `commit --dry-run`.
    previewed: Option<Element>,
}

/// A configuration statement that is applied once the objects it refers to exist.
#[derive(Debug)]
struct PostponedStatement {
    /// The keyword and the id.
    key: Vec<String>,
    text: String,
    /// The line number in a script.
    line: Option<usize>,
}

/// Whether a statement failed only because it refers to an undefined object.
fn is_dangling_reference(failure: &Failure) -> bool {
    let mentions = |kind: &&str| {
        failure
            .message
            .contains(&format!(": there is no {kind} \""))
    };
    failure.exit == CrmExit::CONFIG && ["resource", "template", "role"].iter().any(mentions)
}

fn at_line(line: Option<usize>, mut failure: Failure) -> Failure {
    if let Some(number) = line {
        failure.message = format!("line {number}: {}", failure.message);
    }
    failure
}

impl PromptState {
    /// Applies a statement, or postpones it if it refers to an undefined object. Statements may
    /// come in any order before the commit.
    fn define(
        &mut self,
        shell: &mut Shell,
        text: &str,
        line: Option<usize>,
    ) -> Result<(), Failure> {
        let key: Vec<String> = text.split_whitespace().take(2).map(str::to_owned).collect();
        if line.is_none() {
            // An interactive user corrects a statement by typing it again.
            self.postponed.retain(|statement| statement.key != key);
        }
        match configure::apply_statement(shell, text) {
            Err(failure) if is_dangling_reference(&failure) => {
                if line.is_none() {
                    shell.warn(&format!(
                        "{}; define it before the commit, or correct the statement",
                        failure.message
                    ));
                }
                let text = text.to_owned();
                self.postponed.push(PostponedStatement { key, text, line });
                Ok(())
            }
            result => result,
        }
    }

    /// Applies the postponed statements whose references now resolve. If `is_final` is true, the
    /// remaining statements are discarded, and the error of the first of them is returned.
    fn apply_postponed(&mut self, shell: &mut Shell, is_final: bool) -> Result<(), Failure> {
        loop {
            let before = self.postponed.len();
            let mut first_failure = None;
            self.postponed.retain(|statement| {
                let Err(failure) = configure::apply_statement(shell, &statement.text) else {
                    return false;
                };
                first_failure.get_or_insert(at_line(statement.line, failure));
                true
            });
            match first_failure {
                Some(_) if self.postponed.len() < before => {}
                Some(failure) if is_final => {
                    self.postponed.clear();
                    return Err(failure);
                }
                _ => return Ok(()),
            }
        }
    }
}

/// Runs commands from a file or standard input. Stops at the first error without committing pending
/// changes.
pub(crate) fn batch(shell: &mut Shell, file: &str) -> Result<(), Failure> {
    let bytes = if file == "-" {
        decode::read_stdin(Limits::CIB.bytes)?
    } else {
        decode::read_file(file, Limits::CIB.bytes).map_err(|error| {
            let failure = Failure::from(error);
            Failure::new(failure.exit, format!("failed to read {file}: {failure}"))
        })?
    };
    decode::check_size("the script", &bytes, Limits::CIB.bytes)?;
    let source = decode::decode_configuration(file, &bytes)?;
    run_script(shell, &source, None)
}

fn run_script(shell: &mut Shell, source: &str, level: Option<&'static str>) -> Result<(), Failure> {
    let lines =
        statements(source).map_err(|error| Failure::syntax(error, source, CrmExit::USAGE))?;
    shell.deferred = true;
    // Batch mode never prompts, even if started from a terminal.
    shell.person = false;
    let mut state = PromptState {
        level,
        ..PromptState::default()
    };
    let (mut number, mut counted_to) = (1, 0);
    for line in &lines {
        number += source[counted_to..line.span.start].matches('\n').count();
        counted_to = line.span.start;
        let text = &source[line.span.clone()];
        run_statement(shell, &mut state, line, text, Some(number))?;
        if state.done {
            break;
        }
    }
    state.apply_postponed(shell, true)?;
    commit_on_leave(shell, &state)?;
    if state.previewed.is_some() && pending_configuration(shell).is_some() {
        shell.warn("the previewed changes were not committed: no commit follows commit --dry-run");
    }
    Ok(())
}

/// Returns the edited configuration if there are uncommitted changes.
fn pending_configuration(shell: &Shell) -> Option<&Element> {
    let session = shell.session.as_ref().filter(|it| it.is_changed())?;
    Some(session.document.configuration())
}

/// Commits pending changes when the level is left non-interactively. Changes that end with a dry
/// run stay pending.
fn commit_on_leave(shell: &mut Shell, state: &PromptState) -> Result<(), Failure> {
    match pending_configuration(shell) {
        Some(pending) if state.previewed.as_ref() != Some(pending) => {
            commit_without_prompt(shell, false)
        }
        _ => Ok(()),
    }
}

/// Runs one line. `number` is its line number in a script.
fn run_statement(
    shell: &mut Shell,
    state: &mut PromptState,
    line: &Statement,
    source: &str,
    number: Option<usize>,
) -> Result<(), Failure> {
    let has_level = line.words.first().is_some_and(|word| word.is("configure"));
    let command = line.words.get(usize::from(has_level));
    let command = command.filter(|_| has_level || state.level == Some("configure"));
    let result = match command {
        // Parse configuration statements from the source text, to keep quotes and positions.
        Some(word) if configure::is_statement(&word.text) => {
            state.define(shell, &source[word.span.start - line.span.start..], number)
        }
        _ => {
            // The commands listed here neither commit nor leave the level, so postponed statements
            // may stay unresolved while they run.
            let may_wait = ["show", "load", "edit", "diff", "help", "ls", "?"];
            let may_wait = command.is_some_and(|word| may_wait.contains(&word.text.as_str()));
            state.apply_postponed(shell, !may_wait)?;
            run_command(shell, state, line, source)
        }
    };
    result.map_err(|failure| at_line(number, failure))
}

/// Enters or leaves a level, or runs a command.
fn run_command(
    shell: &mut Shell,
    state: &mut PromptState,
    line: &Statement,
    source: &str,
) -> Result<(), Failure> {
    let mut words: Vec<String> = line.words.iter().map(|word| word.text.clone()).collect();
    let first = words.first().cloned().unwrap_or_default();
    match first.as_str() {
        "quit" | "bye" | "exit" => {
            state.done = true;
            return Ok(());
        }
        "up" | "end" | "back" | "cd"
            if words.len() == 1 || words.get(1).is_some_and(|word| word == "..") =>
        {
            if state.level == Some("configure") {
                prompt_on_leave(shell, state)?;
            }
            state.level = None;
            return Ok(());
        }
        "help" | "ls" | "?" => return help(shell, state.level, &words[1..]),
        _ => {}
    }
    if first == "cd" {
        words.remove(0);
    }
    let level = state.level;
    if words.len() == 1
        && let Some(entered) =
            level_named(&words[0]).filter(|name| level.is_none() || *name == words[0])
        && level.is_none_or(|level| level != "configure" || words[0] != "node")
    {
        state.level = Some(entered);
        return Ok(());
    }
    let is_top_level = LEVELS.contains(&words[0].as_str())
        || matches!(
            words[0].as_str(),
            "status"
                | "explain"
                | "apply"
                | "import"
                | "watch"
                | "drill"
                | "doctor"
                | "verify"
                | "report"
        );
    let is_level_command = level.is_some_and(|level| has_command(level, &words[0]));
    if let Some(level) = level.filter(|_| is_level_command || !is_top_level) {
        words.insert(0, level.to_owned());
    }
    match parse_line(&words) {
        Ok(parsed) => {
            if let ShellLevel::Configure {
                command: Some(LazySubcommand(ConfigureCommand::Commit { how, .. })),
            } = &parsed.level
            {
                state.previewed = pending_configuration(shell)
                    .filter(|_| how.dry_run)
                    .cloned();
            }
            dispatch::run(shell, parsed)
        }
        Err(error) if matches!(error.kind(), clap::error::ErrorKind::DisplayHelp) => {
            shell.print_line(&error.to_string())
        }
        Err(error) => Err(usage_failure(&error, line, source)),
    }
}

/// Converts a clap error to a failure that points at the offending word.
fn usage_failure(error: &clap::Error, line: &Statement, source: &str) -> Failure {
    use clap::error::{ContextKind, ContextValue};
    let text = error.to_string();
    let text = text.trim_start_matches("error: ");
    let (message, help) = text.split_once("\n\n").unwrap_or((text, ""));
    let help: Vec<&str> = help
        .lines()
        .map(|line| line.trim().trim_start_matches("tip: "))
        .filter(|line| !line.is_empty() && !line.starts_with("For more information"))
        .collect();
    let mut failure = Failure::usage(message.trim()).with_hint(help.join("; "));
    let invalid = [
        ContextKind::InvalidSubcommand,
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
    ]
    .into_iter()
    .find_map(|kind| match error.get(kind) {
        Some(ContextValue::String(word)) => Some(word.as_str()),
        _ => None,
    });
    let word = invalid.and_then(|invalid| line.words.iter().find(|word| word.text == invalid));
    if let Some(word) = word {
        let span = word.span.start - line.span.start..word.span.end - line.span.start;
        failure.source = Some((source.to_owned(), span));
    }
    failure
}

fn prompt_on_leave(shell: &mut Shell, state: &PromptState) -> Result<(), Failure> {
    if pending_configuration(shell).is_none() {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        return commit_on_leave(shell, state);
    }
    loop {
        let question = "There are uncommitted changes. Commit (y) or discard (n) them?";
        let Some(answer) = waiting::prompt_line(&mut shell.out, question)? else {
            let text = "cancelled; the pending changes were neither committed nor discarded";
            return Err(Failure::new(CrmExit::ERROR, text));
        };
        match answer.trim() {
            "y" | "Y" | "yes" => {
                return super::cmd::commit::commit(shell, &CommitArgs::default(), false);
            }
            "n" | "N" | "no" => {
                shell.session = None;
                return Ok(());
            }
            // End of input: discard the changes.
            _ if answer.is_empty() => {
                shell.session = None;
                return Ok(());
            }
            // Ask again: a command typed by mistake must not discard pending changes.
            _ => {}
        }
    }
}

fn has_command(level: &str, name: &str) -> bool {
    let command = ShellLine::command();
    command
        .find_subcommand(level)
        .cloned()
        .is_some_and(|mut level| {
            level.build();
            level.get_subcommands().any(|command| {
                command.get_name() == name || command.get_all_aliases().any(|alias| alias == name)
            })
        })
}

/// Recognizes `crm help`, `crm LEVEL help` and `crm LEVEL help COMMAND`. Returns the level and the
/// topic.
pub(crate) fn parse_help_request(words: &[String]) -> Option<(Option<&str>, &[String])> {
    let (first, rest) = words.split_first()?;
    if first == "help" {
        return Some((None, rest));
    }
    let level = LEVELS.iter().find(|level| *level == first)?;
    let (second, rest) = rest.split_first()?;
    (second == "help").then_some((Some(*level), rest))
}

/// Prints the help for the shell, a level or a command.
pub(crate) fn help(
    shell: &mut Shell,
    level: Option<&str>,
    words: &[String],
) -> Result<(), Failure> {
    let mut command = ShellLine::command();
    command.build();
    let path = level.into_iter().chain(words.iter().map(String::as_str));
    for word in path {
        let Some(found) = command.find_subcommand(word) else {
            return Err(Failure::usage(format!("there is no command {word:?} here"))
                .with_hint("run help to list the commands"));
        };
        command = found.clone();
    }
    let text = command.render_long_help().to_string();
    shell.print_line(&text)
}

/// Runs the interactive shell until end of input.
pub(crate) fn interactive(shell: &mut Shell, level: Option<&'static str>) -> Result<(), Failure> {
    if !std::io::stdin().is_terminal() {
        let bytes = decode::read_stdin(Limits::CIB.bytes)?;
        decode::check_size("standard input", &bytes, Limits::CIB.bytes)?;
        let source = decode::decode_configuration("standard input", &bytes)?;
        return run_script(shell, &source, level);
    }
    shell.deferred = true;
    let failed = |error: ReadlineError| {
        Failure::new(
            CrmExit::IO,
            format!("failed to read from the terminal: {error}"),
        )
    };
    // List all matches, as other shells do.
    let config = rustyline::Config::builder().completion_type(CompletionType::List);
    let editor: rustyline::Result<Editor<ShellCompleter, FileHistory>> =
        Editor::with_config(config.build());
    let mut editor = editor.map_err(failed)?;
    editor.set_helper(Some(ShellCompleter::new(level, Names::default())));
    let history = std::env::var_os("HOME")
        .map(|home| std::path::Path::new(&home).join(".local/share/systole/history"));
    if let Some(history) = &history {
        // There is no history file on first use.
        let _ = editor.load_history(history);
    }
    let mut state = PromptState {
        level,
        ..PromptState::default()
    };
    loop {
        if state.done {
            match prompt_on_leave(shell, &state) {
                Ok(()) => break,
                Err(failure) => shell.fail(&failure),
            };
            state.done = false;
        }
        if let Some(words) = editor.helper_mut() {
            words.level = state.level;
            words.names = configured_names(shell);
        }
        let pending = shell
            .session
            .as_ref()
            .is_some_and(ConfigSession::is_changed);
        let prompt = format!(
            "crm({}{}){} ",
            state
                .level
                .unwrap_or(shell.copy.as_deref().unwrap_or("live")),
            match (state.level, &shell.copy) {
                (Some(_), Some(copy)) => format!("/{copy}"),
                _ => String::new(),
            },
            if pending { "*#" } else { "#" }
        );
        match editor.readline(&prompt) {
            Ok(line) => {
                // Run the line even if it cannot be added to the history.
                let _ = editor.add_history_entry(line.as_str());
                run_line(shell, &mut state, &line);
            }
            // Ctrl-C discards the line without changing anything.
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) if state.level.is_some() => run_line(shell, &mut state, "up"),
            Err(ReadlineError::Eof) => state.done = true,
            Err(error) => return Err(failed(error)),
        }
    }
    if let Some(history) = &history {
        let dir = history.parent().map(std::fs::create_dir_all);
        // A failure to save the history is not an error.
        let _ = dir.map(|_| editor.save_history(history));
    }
    Ok(())
}

fn run_line(shell: &mut Shell, state: &mut PromptState, line: &str) {
    let result = statements(line)
        .map_err(|error| Failure::syntax(error, line, CrmExit::USAGE))
        .and_then(|found| {
            found.iter().try_for_each(|found| {
                run_statement(shell, state, found, &line[found.span.clone()], None)
            })
        });
    if let Err(failure) = result {
        shell.fail(&failure);
    }
}
