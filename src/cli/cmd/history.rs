//! `crm history`: lists the transitions that the DCs started, oldest first.

use std::path::Path;

use crate::{
    args::HistoryArgs,
    failure::Failure,
    ops::transition_archive,
    reports::transitions::{TransitionReport, split_words},
    rpc::Paths,
    scheduler_inputs,
    shell::Shell,
    terms::{CrmExit, DateTime},
};

/// Default number of actions shown per transition.
const DEFAULT_ACTIONS_SHOWN: usize = 3;

/// Lists the transitions or runs a subcommand.
pub fn run(shell: &mut Shell, history: HistoryArgs) -> Result<(), Failure> {
    match history.command {
        Some(command) => super::history_inspect::run(shell, command),
        None => list(shell, history.last, history.json),
    }
}

/// Returns the names of the scheduler inputs saved on this node, oldest first.
pub(super) fn saved_input_names() -> Result<Vec<scheduler_inputs::InputName>, Failure> {
    saved_input_names_in(&Paths::from_env().data)
}

fn saved_input_names_in(data: &Path) -> Result<Vec<scheduler_inputs::InputName>, Failure> {
    let dir = scheduler_inputs::folder(data);
    let names = scheduler_inputs::list(data).map_err(|error| {
        let failure = Failure::from(error);
        let text = format!(
            "failed to list the transitions in {}: {failure}",
            dir.display()
        );
        Failure::new(failure.exit, text).with_hint(
            "transitions are saved on the DC (see crm status) and are readable only by \
             root",
        )
    })?;
    if names.is_empty() {
        return Err(no_inputs_error_in(data));
    }
    Ok(names)
}

pub(super) fn no_inputs_error() -> Failure {
    no_inputs_error_in(&Paths::from_env().data)
}

fn no_inputs_error_in(data: &Path) -> Failure {
    let dir = scheduler_inputs::folder(data);
    let text = format!("no transition is saved in {}", dir.display());
    Failure::new(CrmExit::NO_SUCH, text)
        .with_hint("transitions are saved on the DC; see crm status")
}

/// Prints the latest transitions that match the session's filters.
pub(super) fn list(shell: &mut Shell, last: usize, json: bool) -> Result<(), Failure> {
    let lines = load_summaries(shell, last)?;
    if json {
        return shell.print_json(&lines);
    }
    let max_actions = shell.past.max_actions.unwrap_or(DEFAULT_ACTIONS_SHOWN);
    let texts: Vec<String> = lines
        .iter()
        .map(|line| as_text(line, max_actions))
        .collect();
    shell.print_line(&texts.join("\n"))
}

/// Prints the actions that involve these resources or nodes.
pub(super) fn print_matching_actions(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let mut found = Vec::new();
    for mut line in load_summaries(shell, usize::MAX)? {
        line.summary
            .retain(|action| split_words(action).any(|part| words.iter().any(|word| word == part)));
        if !line.summary.is_empty() {
            found.push(as_text(&line, usize::MAX));
        }
    }
    if found.is_empty() {
        let text = format!("no actions are recorded for {}", words.join(", "));
        return Err(Failure::new(CrmExit::NO_SUCH, text)
            .with_hint("crm history transitions lists all saved transitions"));
    }
    shell.print_line(&found.join("\n"))
}

fn load_summaries(shell: &mut Shell, last: usize) -> Result<Vec<TransitionReport>, Failure> {
    let data = &Paths::from_env().data;
    let all = transition_archive::list(&mut *shell.access, data, last)?;
    for missing in &all.missing {
        shell.warn(&missing.to_string());
    }
    if all.found.is_empty() {
        return Err(no_inputs_error_in(data));
    }
    let mut lines = Vec::new();
    for entry in &all.found {
        match TransitionReport::read(&mut *shell.access, data, entry) {
            Ok(mut line) => {
                line.summary
                    .retain(|action| shell.past.shows_action(action));
                if shell.past.shows_time(line.time.seconds()) {
                    lines.push(line);
                }
            }
            // The input may have been overwritten since it was listed.
            Err(failure) => shell.warn(&format!("{entry}: {}", failure.message)),
        }
    }
    Ok(lines)
}

fn as_text(line: &TransitionReport, max_actions: usize) -> String {
    let number = line
        .transition
        .map_or_else(String::new, |n| format!(" transition {n}"));
    let mut out = format!(
        "{:<14} {}{number}, CIB {}, {} actions",
        line.input,
        DateTime::from_epoch(line.time.seconds()),
        line.version,
        line.actions
    );
    for action in line.summary.iter().take(max_actions) {
        out.push_str(&format!("\n    {action}"));
    }
    if line.summary.len() > max_actions {
        out.push_str(&format!(
            "\n    and {} more",
            line.summary.len() - max_actions
        ));
    }
    out
}
