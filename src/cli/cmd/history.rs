//! `crm history`: lists the transitions started by coordinators, oldest first. Their actions are
//! not stored but recomputed from the saved inputs.

use std::path::Path;

use serde_json::{Value, json};

use crate::{
    access::Access,
    args::History,
    failure::Failure,
    ops::{
        plan::summary,
        transition_archive::{self, Kept},
    },
    policy::{Input, schedule},
    rpc::Paths,
    scheduler_inputs,
    shell::Shell,
    terms::{CrmExit, DateTime},
    xml::Element,
};

/// Default number of actions shown per transition.
const DEEDS: usize = 3;

/// Summary of one transition.
#[doc(hidden)]
pub struct Line {
    name: String,
    /// The name in the form that commands accept.
    shown: String,
    coordinator: Option<String>,
    transition: Option<i64>,
    time: String,
    version: String,
    pub(crate) actions: usize,
    pub(crate) deeds: Vec<String>,
}

/// Lists the transitions or runs a subcommand.
pub fn run(shell: &mut Shell, history: History) -> Result<(), Failure> {
    match history.command {
        Some(past) => super::history_inspect::run(shell, past),
        None => list(shell, history.last, history.json),
    }
}

/// Returns the names of the inputs saved on this node, oldest first.
pub(super) fn names() -> Result<Vec<scheduler_inputs::Name>, Failure> {
    names_in(&Paths::from_env().data)
}

fn names_in(data: &Path) -> Result<Vec<scheduler_inputs::Name>, Failure> {
    let folder = scheduler_inputs::folder(data);
    let names = scheduler_inputs::list(data).map_err(|error| {
        let failure = Failure::from(error);
        let text = format!("{}: {failure}", folder.display());
        Failure::new(failure.exit, text).cure(
            "transitions are saved on the coordinator (see crm status) and are readable only by \
             root",
        )
    })?;
    if names.is_empty() {
        return Err(none_kept_in(data));
    }
    Ok(names)
}

pub(super) fn none_kept() -> Failure {
    none_kept_in(&Paths::from_env().data)
}

fn none_kept_in(data: &Path) -> Failure {
    let folder = scheduler_inputs::folder(data);
    let text = format!("no transition is saved in {}", folder.display());
    Failure::new(CrmExit::NO_SUCH, text)
        .cure("transitions are saved on the coordinator; see crm status")
}

/// Returns the latest transitions of all nodes, oldest first, and the nodes whose transitions are
/// unavailable.
#[doc(hidden)]
pub fn of_all(
    access: &mut dyn Access,
    data: &Path,
    last: usize,
) -> Result<(Vec<Line>, Vec<transition_archive::Missing>), Failure> {
    let all = transition_archive::list(access, data, last)?;
    // The input may have been overwritten since it was listed.
    let found = all.found.iter().filter_map(|kept| {
        let saved = transition_archive::read(access, data, kept).ok()?;
        Some(line(kept, &saved).1)
    });
    Ok((found.collect(), all.missing))
}

/// Summarizes one transition saved on `node`.
#[doc(hidden)]
pub fn of_one(node: &str, saved: &scheduler_inputs::Saved) -> Line {
    let kept = Kept {
        kept_ms: 0,
        name: saved.name,
        node: Some(node.to_owned()),
        own: false,
    };
    line(&kept, saved).1
}

/// Prints the latest transitions that match the session's filters.
pub(super) fn list(shell: &mut Shell, last: usize, json: bool) -> Result<(), Failure> {
    let lines = lines(shell, last)?;
    if json {
        let named = |line: &Line| {
            let mut value = as_json(line);
            // Use the name in the form that other commands accept.
            value["input"] = line.shown.clone().into();
            value
        };
        let values: Vec<Value> = lines.iter().map(named).collect();
        return shell.say(&format!("{:#}", Value::from(values)));
    }
    let deeds = shell.past.deeds.unwrap_or(DEEDS);
    let texts: Vec<String> = lines.iter().map(|line| as_text(line, deeds)).collect();
    shell.say(&texts.join("\n"))
}

/// Prints the actions that involve these resources or nodes.
pub(super) fn about(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let mut found = Vec::new();
    for mut line in lines(shell, usize::MAX)? {
        line.deeds
            .retain(|deed| self::words(deed).any(|part| words.iter().any(|word| word == part)));
        if !line.deeds.is_empty() {
            found.push(as_text(&line, usize::MAX));
        }
    }
    if found.is_empty() {
        let text = format!("no actions are recorded for {}", words.join(", "));
        return Err(Failure::new(CrmExit::NO_SUCH, text)
            .cure("crm history transitions lists all saved transitions"));
    }
    shell.say(&found.join("\n"))
}

/// Splits a summary line into words.
pub(super) fn words(deed: &str) -> impl Iterator<Item = &str> {
    deed.split(|c: char| c.is_whitespace() || "(),:'".contains(c))
}

fn lines(shell: &mut Shell, last: usize) -> Result<Vec<Line>, Failure> {
    let data = &Paths::from_env().data;
    let all = transition_archive::list(&mut *shell.access, data, last)?;
    for missing in &all.missing {
        shell.warn(&missing.to_string());
    }
    if all.found.is_empty() {
        return Err(none_kept_in(data));
    }
    let mut lines = Vec::new();
    for kept in &all.found {
        match transition_archive::read(&mut *shell.access, data, kept) {
            Ok(saved) => {
                let (time_s, mut line) = line(kept, &saved);
                line.deeds.retain(|deed| shell.past.shows(deed));
                if shell.past.shows_time(time_s) {
                    lines.push(line);
                }
            }
            // The input may have been overwritten since it was listed.
            Err(failure) => shell.warn(&format!("{kept}: {}", failure.message)),
        }
    }
    Ok(lines)
}

/// Returns the start time and summary of a saved transition.
pub(super) fn line(kept: &Kept, saved: &scheduler_inputs::Saved) -> (i64, Line) {
    let cib = &saved.cib;
    let now_s = cib.get("execution-date").and_then(|text| text.parse().ok());
    let now_s = now_s.unwrap_or(0);
    let input = Input {
        causes: false,
        sanitized: saved.transition.is_none(),
        ..crate::clock::input_at(now_s)
    };
    let outcome = schedule(cib, &input);
    let line = Line {
        name: saved.name.to_string(),
        shown: kept.to_string(),
        coordinator: kept.node.clone().or_else(|| coordinator(cib)),
        transition: saved.transition,
        time: DateTime::from_epoch(now_s).to_string(),
        version: crate::cib::Version::of(cib).to_string(),
        actions: outcome.graph.synapses.len(),
        deeds: summary(&outcome),
    };
    (now_s, line)
}

/// Returns the name of the DC recorded in the CIB.
fn coordinator(cib: &Element) -> Option<String> {
    let id = cib.get("dc-uuid")?;
    let nodes = cib.child("configuration")?.child("nodes")?;
    let node = nodes.children().find(|node| node.id() == Some(id))?;
    node.get("uname").map(str::to_owned)
}

fn as_text(line: &Line, deeds: usize) -> String {
    let number = line
        .transition
        .map_or_else(String::new, |n| format!(" transition {n}"));
    let mut out = format!(
        "{:<14} {}{number}, CIB {}, {} actions",
        line.shown, line.time, line.version, line.actions
    );
    for deed in line.deeds.iter().take(deeds) {
        out.push_str(&format!("\n    {deed}"));
    }
    if line.deeds.len() > deeds {
        out.push_str(&format!("\n    and {} more", line.deeds.len() - deeds));
    }
    out
}

/// Formats a transition summary as JSON.
#[doc(hidden)]
pub fn as_json(line: &Line) -> Value {
    json!({
        "input": line.name,
        "transition": line.transition,
        "time": line.time,
        "at": line.time.replacen(' ', "T", 1),
        "version": line.version,
        "actions": line.actions,
        "summary": line.deeds,
        "coordinator": line.coordinator,
    })
}
