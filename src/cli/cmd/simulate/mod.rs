//! `systole simulate`: shows the transition for a CIB and the resulting cluster state.
//!
//! Inputs: crm_simulate's options and a CIB.
//! Outputs: status, transition and simulated execution as text; graphs and CIBs as files.
//! Side effects: reads and writes the named files; reads the clock.

mod args;
mod format;
mod input;
mod option_warnings;
mod profile;
mod report;

pub(crate) use self::args::Source;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;

use thiserror::Error;

use self::args::{Options, UsageError};
use self::report::Report;
use crate::graph;
use crate::out::OutputWriter;
use crate::policy::{self, Input, facts};
use crate::show::DisplayOptions;
use crate::simulate::{self as what_if, KnownResources, OpSpec, TransitionEnd, WorkingCib};
use crate::terms::{CrmExit, DateTime};
use crate::xml::{Element, write};

/// Errors that abort a run.
#[derive(Debug, Error)]
enum SimulateError {
    #[error("{0}\nTry `systole simulate --help`")]
    Usage(#[from] UsageError),
    #[error("{0}")]
    Invalid(input::Error),
    #[error("Could not read input XML: {0}")]
    Input(input::Error),
    #[error("failed to write {name}: {error}")]
    Output { name: String, error: std::io::Error },
    #[error("simulation failed: {0}")]
    Simulate(#[from] what_if::Error),
}

impl From<input::Error> for SimulateError {
    fn from(error: input::Error) -> Self {
        match error {
            input::Error::Invalid { .. } => SimulateError::Invalid(error),
            error => SimulateError::Input(error),
        }
    }
}

impl SimulateError {
    fn exit_code(&self) -> CrmExit {
        match self {
            SimulateError::Usage(_) => CrmExit::USAGE,
            SimulateError::Input(error) | SimulateError::Invalid(error) => error.exit_code(),
            SimulateError::Output { .. } => CrmExit::CANNOT_CREATE,
            SimulateError::Simulate(_) => CrmExit::SOFTWARE,
        }
    }
}

/// Returns the text of `--help`.
pub(crate) fn help_text() -> &'static str {
    args::HELP
}

/// Runs the command if the binary was invoked as `crm_simulate` or `systole simulate`.
pub fn called_as(args: &[String]) -> Option<u8> {
    let name = Path::new(args.first()?).file_name()?.to_str()?;
    let rest = match (name, args.get(1).map(String::as_str)) {
        ("crm_simulate", _) => &args[1..],
        (_, Some("simulate" | "crm_simulate")) => &args[2..],
        _ => return None,
    };
    let words: Vec<OsString> = rest.iter().map(OsString::from).collect();
    let mut deferred = Vec::new();
    let exit = run_deferring_drops(
        &words,
        &mut OutputWriter::from_stream(std::io::stdout().lock()),
        &mut OutputWriter::from_stream(std::io::stderr().lock()),
        &mut deferred,
    );
    // The process is about to exit. Freeing a large CIB would add about a fifth to the run time.
    std::mem::forget(deferred);
    Some(u8::try_from(exit.0).unwrap_or(1))
}

/// Large values that are no longer needed once the output is written.
type DeferredDrops = Vec<Box<dyn std::any::Any>>;

/// Runs the command with the given arguments.
pub fn run(words: &[OsString], out: &mut dyn Write, errors: &mut dyn Write) -> CrmExit {
    run_deferring_drops(words, out, errors, &mut DeferredDrops::new())
}

/// Simulation output that other commands can request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SimulationOutput {
    /// The transition summary.
    Plan,
    /// The transition summary and the resulting state.
    Transition,
    /// Placement scores and utilization.
    Scores,
    /// Placement scores only.
    ScoresOnly,
}

/// Prints the requested simulation output.
pub(crate) fn show(
    source: Source,
    what: SimulationOutput,
    out: &mut dyn Write,
    errors: &mut dyn Write,
) -> CrmExit {
    let options = Options {
        source,
        run: what == SimulationOutput::Plan,
        simulate: what == SimulationOutput::Transition,
        scores: matches!(
            what,
            SimulationOutput::Scores | SimulationOutput::ScoresOnly
        ),
        utilization: what == SimulationOutput::Scores,
        quiet: what == SimulationOutput::ScoresOnly,
        ..Options::default()
    };
    let result = run_with_options(&options, "", out, errors, &mut DeferredDrops::new());
    report_exit(result, errors)
}

fn run_deferring_drops(
    words: &[OsString],
    out: &mut dyn Write,
    errors: &mut dyn Write,
    deferred: &mut DeferredDrops,
) -> CrmExit {
    let arguments = words.iter().map(|word| word.to_string_lossy());
    let request: Vec<_> = std::iter::once("crm_simulate".into())
        .chain(arguments)
        .collect();
    let options = Options::parse(words).map_err(SimulateError::from);
    let result = options
        .and_then(|options| run_with_options(&options, &request.join(" "), out, errors, deferred));
    report_exit(result, errors)
}

fn report_exit(result: Result<CrmExit, SimulateError>, errors: &mut dyn Write) -> CrmExit {
    result.unwrap_or_else(|failure| {
        // A failed write to standard error cannot be reported.
        let _ = writeln!(errors, "crm_simulate: {failure}");
        failure.exit_code()
    })
}

/// Runs with the parsed options. `request` is the command line, which XML output echoes.
fn run_with_options(
    options: &Options,
    request: &str,
    out: &mut dyn Write,
    errors: &mut dyn Write,
    deferred: &mut DeferredDrops,
) -> Result<CrmExit, SimulateError> {
    let mut report = Report::new(options);
    let mut exit = CrmExit::OK;
    if options.help {
        report.page.line(args::HELP.trim_end());
    } else if options.version {
        report
            .page
            .line(concat!("systole ", env!("CARGO_PKG_VERSION")));
    } else if let Some(dir) = &options.profile {
        profile::run(dir, options, &mut report)?;
    } else {
        exit = match simulate(options, &mut report, deferred) {
            // In XML mode, errors are reported inside the document.
            Err(failure) if options.format == args::Format::Xml => {
                let exit = failure.exit_code();
                report.errors.push(format!("crm_simulate: {failure}"));
                exit
            }
            other => other?,
        };
    }
    for line in &report.errors {
        let _ = writeln!(errors, "{line}");
    }
    let text = report.finish(request, exit);
    match &options.output_to {
        Some(path) => save(path, &text)?,
        None => out
            .write_all(text.as_bytes())
            .map_err(|error| SimulateError::Output {
                name: "standard output".into(),
                error,
            })?,
    }
    Ok(exit)
}

fn save(path: &Path, text: &str) -> Result<(), SimulateError> {
    std::fs::write(path, text).map_err(|error| SimulateError::Output {
        name: path.display().to_string(),
        error,
    })
}

/// Returns the effective time and a line that names its source. (rules/simulation §2.1)
fn effective_time(options: &Options, cib: &Element, wall_s: i64) -> (i64, Option<String>) {
    if let Some(text) = &options.date
        && let Ok(date) = DateTime::parse(text, DateTime::from_epoch(wall_s))
    {
        return (
            date.epoch_s(),
            Some(format!("Setting effective cluster time: {text}")),
        );
    }
    match cib.get("execution-date").and_then(|text| text.parse().ok()) {
        Some(time_s) => {
            let date = DateTime::from_epoch(time_s);
            (
                time_s,
                Some(format!("Using the original execution date of: {date}")),
            )
        }
        None => (wall_s, None),
    }
}

fn simulate(
    options: &Options,
    report: &mut Report,
    deferred: &mut DeferredDrops,
) -> Result<CrmExit, SimulateError> {
    let input::LoadedCib {
        mut cib,
        notes,
        sanitized,
    } = input::read(&options.source)?;
    report.errors.extend(notes);
    let wall_s = crate::clock::wall_s();
    let (now_s, time_line) = effective_time(options, &cib, wall_s);
    let policy_input = Input {
        sanitized,
        causes: false,
        ..crate::clock::input_at(now_s)
    };

    report.time(time_line.as_deref());
    let mut facts = facts::read(&cib, &policy_input);
    if options.format == args::Format::Text {
        // XML output is read by scripts, which need no usage warnings.
        report
            .errors
            .extend(option_warnings::collect_warnings(options, &facts, wall_s));
    }
    let display = DisplayOptions {
        inactive: true,
        pending: true,
        technical: true,
        attributes: options.attributes,
        fail_counts: options.failcounts,
        failures: options.failcounts,
        ..DisplayOptions::default()
    };
    report.status_before(&facts, &display);

    let mut working = WorkingCib::new(&cib, wall_s);
    if !options.injections.is_empty() {
        let (modifications, warnings) = what_if::inject(&mut working, &options.injections, &facts)?;
        report.errors.extend(warnings);
        report.modifications(&modifications);
        cib = working.cib().clone();
        report.time(time_line.as_deref());
        facts = facts::read(&cib, &policy_input);
    }
    if let Some(path) = &options.save_input {
        save(path, &write::pretty(&cib))?;
    }
    if !options.needs_policy_run() {
        deferred.push(Box::new((facts, cib)));
        return Ok(CrmExit::OK);
    }

    let outcome = policy::decide(facts, &cib, &policy_input);
    report.scores(options, &outcome);
    if let Some(path) = &options.save_graph {
        save(path, &write::pretty(&graph::write(&outcome.graph)))?;
    }
    if let Some(path) = &options.save_dot {
        let drawing = outcome.to_dot_graph(options.all_actions, options.verbose > 0);
        save(path, &drawing.to_string())?;
    }
    if let Some(path) = &options.save_svg {
        save(path, &graph::svg(&outcome.graph))?;
    }
    report.summary(&outcome);
    if !options.simulate {
        deferred.push(Box::new((outcome, cib)));
        return Ok(CrmExit::OK);
    }

    let failures: Vec<(String, OpSpec)> = options
        .op_fail
        .iter()
        .filter_map(|text| Some((text.clone(), text.parse().ok()?)))
        .collect();
    let executed = what_if::execute(
        &outcome.graph,
        &mut working,
        &KnownResources::from_facts(&outcome.facts),
        &failures,
    )?;
    report.execution(&executed.steps);
    let mut exit = CrmExit::OK;
    if executed.ending == TransitionEnd::Terminated {
        report.errors.push("Transition failed: terminated".into());
        report
            .errors
            .push("An invalid transition was produced".into());
        exit = CrmExit::ERROR;
    }
    if !options.quiet {
        report.time(time_line.as_deref());
        let facts = facts::read(working.cib(), &policy_input);
        report.status_after(
            &facts,
            &DisplayOptions {
                pending: false,
                ..display
            },
        );
    }
    let input_file = match (&options.source, options.in_place) {
        (Source::File(path), true) => Some(path),
        _ => None,
    };
    for path in options.save_output.iter().chain(input_file) {
        save(path, &write::pretty(working.cib()))?;
    }
    deferred.push(Box::new((outcome, cib)));
    Ok(exit)
}

/// Parses and validates a CIB, and upgrades it to the latest schema.
pub(crate) fn parse_and_upgrade(name: &str, bytes: &[u8]) -> Result<Element, String> {
    let loaded = input::parse(name, bytes).map_err(|error| error.to_string())?;
    Ok(loaded.cib)
}

#[cfg(test)]
mod tests;
