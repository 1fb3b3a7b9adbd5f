//! Differential test: runs the same generated commands and faults on Debian's Pacemaker and on
//! Systole, and compares the clusters after each step. `facts` defines what is compared, and
//! `accepted` lists the intended differences.
//!
//! A sequence with a difference is run again. The difference is a race that both stacks have if
//! Pacemaker gives Systole's result in another run. Otherwise it is unexplained, and the sequence is
//! shrunk. Without `DIFF_SEEDS` or `DIFF_REPLAY`, a short sample runs, in which only a difference
//! that occurs in every run is a failure.
//!
//! ```text
//! DIFF_SEEDS=100 DIFF_JOBS=4 cargo test --test netns -- differential::sequences --nocapture
//! ```
//!
//! | Variable | Meaning | Default |
//! |---|---|---|
//! | `DIFF_FIRST`, `DIFF_SEEDS` | The first seed, and the number of sequences | 1, the sample |
//! | `DIFF_STEPS` | Steps in a sequence | 20 |
//! | `DIFF_JOBS` | Sequences that run at the same time | 2 |
//! | `DIFF_RUNS` | Maximum number of runs of a sequence with differences | 4 |
//! | `DIFF_TRIES` | Maximum number of runs to shrink a sequence | 20 |
//! | `DIFF_KEEP` | Directory for the sequences with differences, and their logs | None |
//! | `DIFF_REPLAY` | A saved sequence to run instead of generated ones | None |
//!
//! Relative paths begin at the root of the repository.

mod accepted;
mod causes;
mod compare;
mod facts;
mod generate;
mod journal;
mod nodes;
mod sequence;
mod shrink;
mod side;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs, thread};

use compare::{Difference, Run};
use facts::Kind;
use nodes::Stack;
use sequence::Sequence;

use systole_test_support::rng;

pub(crate) const SCENARIOS: &[crate::clients::Session] = &[
    (SCENARIO, "/usr/sbin/pacemakerd /usr/sbin/corosync", main),
    (
        "differential::accepted_differences_are_documented",
        "/",
        accepted::check_page,
    ),
    (
        "differential::shrinking_keeps_what_fails",
        "/",
        shrink::check,
    ),
];

/// The name of the scenario that runs the clusters.
const SCENARIO: &str = "differential::sequences";

/// This variable makes the scenario's process serve as one side of a comparison. It holds the
/// stack and the path of the `systole` binary.
const SIDE_VARIABLE: &str = "SYSTOLE_DIFF_SIDE";

/// The generated part of the sample: its seed and number of steps.
const SAMPLE: (u64, usize) = (9, 10);

/// The other part of the sample: steps on which Systole once differed.
const REGRESSIONS: &str = include_str!("regressions.json");

fn number(variable: &str) -> Option<usize> {
    let text = env::var(variable).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{variable} must be a whole number, not `{text}`")))
}

fn path(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).map(|path| Path::new(env!("CARGO_MANIFEST_DIR")).join(path))
}

struct Settings {
    program: PathBuf,
    runs: usize,
    tries: usize,
    keep: Option<PathBuf>,
    is_sample: bool,
}

fn main() {
    match env::var(SIDE_VARIABLE).unwrap_or_default().split_once(' ') {
        Some(("Pacemaker", program)) => return side::serve(Stack::Pacemaker, program.into()),
        Some((_, program)) => return side::serve(Stack::Systole, program.into()),
        None => {}
    }
    let settings = Settings {
        program: crate::program().into(),
        runs: number("DIFF_RUNS").unwrap_or(4).max(1),
        tries: number("DIFF_TRIES").unwrap_or(20),
        keep: path("DIFF_KEEP"),
        is_sample: number("DIFF_SEEDS").is_none() && path("DIFF_REPLAY").is_none(),
    };
    let queue = Mutex::new(sequences().into_iter());
    let reports = Mutex::new(Vec::new());
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..number("DIFF_JOBS").unwrap_or(2).max(1) {
            scope.spawn(|| {
                while let Some((name, sequence)) = next() {
                    let report = examine(&name, &sequence, &settings);
                    print!("{}", report.text);
                    reports.lock().unwrap().push(report);
                }
            });
        }
    });
    conclude(&reports.into_inner().unwrap());
}

/// Returns the selected sequences with their names.
fn sequences() -> Vec<(String, Sequence)> {
    if let Some(file) = path("DIFF_REPLAY") {
        let text = fs::read_to_string(&file).map_err(|error| error.to_string());
        let parsed = text.and_then(|it| serde_json::from_str(&it).map_err(|it| it.to_string()));
        let sequence = parsed.unwrap_or_else(|e| panic!("DIFF_REPLAY: {}: {e}", file.display()));
        return vec![("replay".to_owned(), sequence)];
    }
    let generate = |seed: u64, steps| (format!("seed-{seed}"), generate::generate(seed, steps));
    let Some(count) = number("DIFF_SEEDS") else {
        let regressions = serde_json::from_str(REGRESSIONS).unwrap();
        return vec![
            generate(SAMPLE.0, SAMPLE.1),
            ("regressions".to_owned(), regressions),
        ];
    };
    let seeds = (number("DIFF_FIRST").unwrap_or(1) as u64..).take(count);
    let steps = number("DIFF_STEPS").unwrap_or(20);
    seeds.map(|seed| generate(seed, steps)).collect()
}

/// The result for one sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// All steps were compared, with only accepted differences.
    Equal,
    /// Other runs showed that each difference depends on timing.
    Race,
    /// The comparison ended early without an unexplained difference: the schedulers' versions
    /// decided differently, or Pacemaker did not come to rest.
    Incomplete,
    /// A difference is unexplained, but did not occur in every run.
    Intermittent,
    /// A difference occurred in every run.
    Different,
    /// A cluster could not be set up.
    Broken,
}

struct Report {
    name: String,
    outcome: Outcome,
    /// Why the sequence fails the test, if it does.
    failure: Option<String>,
    /// The number of steps that were compared.
    steps: usize,
    /// The number of steps in the sequence.
    planned_steps: usize,
    /// The number of agent calls that were compared.
    calls: usize,
    accepted: BTreeSet<&'static str>,
    text: String,
}

/// Returns the differences of all runs, except those for which Pacemaker gave Systole's result in
/// some run, and those that the timing of an abort explains and that some run did not have.
fn unexplained(runs: &[Run]) -> BTreeSet<&Difference> {
    let is_race = |difference: &Difference| {
        let mut steps = runs.iter().filter_map(|run| run.facts.get(difference.step));
        steps.any(|[pacemaker, systole]| {
            let theirs = pacemaker.get(&difference.key);
            theirs == difference.systole.as_ref()
                || theirs == systole.get(&difference.key)
                    && causes::may_follow_from_abort(difference, systole)
        })
    };
    let all = runs.iter().flat_map(|run| &run.differences);
    all.filter(|difference| !is_race(difference)).collect()
}

/// Whether a difference occurred in every run that reached its step.
fn is_constant(difference: &Difference, runs: &[Run]) -> bool {
    let mut reached = runs.iter().filter(|run| run.facts.len() > difference.step);
    reached.all(|run| run.differences.contains(difference))
}

/// Runs a sequence until its differences are explained, or as often as the settings allow.
fn repeat(name: &str, sequence: &Sequence, settings: &Settings) -> Result<Vec<Run>, String> {
    let mut runs: Vec<Run> = Vec::new();
    let mut next = sequence.clone();
    for number in 1..=settings.runs {
        let logs = (settings.keep.as_ref()).map(|keep| keep.join(format!("{name}/run-{number}")));
        runs.push(compare::run(&next, &settings.program, logs.as_deref())?);
        let open = unexplained(&runs);
        let is_complete = (runs.iter()).any(|run| {
            run.facts.len() > sequence.steps.len()
                || (run.differences.is_empty() && !(run.lacks_oracle && settings.is_sample))
        });
        let is_tolerated = settings.is_sample && !open.iter().any(|it| is_constant(it, &runs));
        match open.last() {
            _ if !is_complete => {}
            Some(last) if !is_tolerated => next.steps = sequence.steps[..last.step].to_vec(),
            _ => break,
        }
    }
    Ok(runs)
}

/// Compares the stacks on one sequence, and shrinks it if they differ.
fn examine(name: &str, sequence: &Sequence, settings: &Settings) -> Report {
    let start = Instant::now();
    let mut report = Report {
        name: name.to_owned(),
        outcome: Outcome::Broken,
        failure: None,
        steps: 0,
        planned_steps: sequence.steps.len(),
        calls: 0,
        accepted: BTreeSet::new(),
        text: String::new(),
    };
    let runs = match repeat(name, sequence, settings) {
        Ok(runs) => runs,
        Err(error) => {
            report.text = format!("{name}: Broken: {error}\n");
            report.failure = Some(error);
            return report;
        }
    };
    let open = unexplained(&runs);
    if settings.is_sample && runs.len() > 1 {
        crate::fixtures::report_retry(format!("{name} needed {} runs", runs.len()));
    }
    let constant = open.iter().find(|it| is_constant(it, &runs));
    let longest = runs.iter().max_by_key(|run| run.facts.len()).unwrap();
    report.steps = longest.facts.len().saturating_sub(1);
    report.calls = (longest.facts.iter().flat_map(|[pacemaker, _]| pacemaker))
        .filter(|(key, _)| key.kind == Kind::Calls)
        .map(|(_, calls)| calls.split(' ').count())
        .sum();
    report.accepted = runs.iter().flat_map(|run| run.accepted.clone()).collect();
    report.outcome = match constant {
        Some(_) => Outcome::Different,
        None if !open.is_empty() => Outcome::Intermittent,
        None if report.steps < sequence.steps.len() => Outcome::Incomplete,
        None if runs.len() > 1 => Outcome::Race,
        None => Outcome::Equal,
    };
    let intermittent = open.first().filter(|_| !settings.is_sample);
    report.failure = constant.or(intermittent).map(ToString::to_string);
    let cpu = |side: usize| runs.iter().map(|run| run.cpu[side]).sum::<f64>();
    report.text = format!(
        "{name}: {:?}; steps: {}, agent calls: {}, runs: {}, wall time: {} s, \
         CPU time: Pacemaker {:.1} s, Systole {:.1} s\n",
        report.outcome,
        report.steps,
        report.calls,
        runs.len(),
        start.elapsed().as_secs(),
        cpu(0),
        cpu(1),
    );
    if report.outcome != Outcome::Equal || report.accepted.contains(accepted::SCHEDULER_VERSION) {
        report.text += &describe(&open, &runs, sequence);
        keep(settings, name, "sequence.json", sequence);
    }
    if let Some(difference) = constant.filter(|_| settings.tries > 0) {
        let small = shrink_to(difference, sequence, settings);
        write!(report.text, "  shrunk to:\n{small}").unwrap();
        keep(settings, name, "shrunk.json", &small);
    }
    report
}

/// Lists the differences with their steps. A variable is listed only for its first call.
fn describe(open: &BTreeSet<&Difference>, runs: &[Run], sequence: &Sequence) -> String {
    let mut text = String::new();
    let mut variables = BTreeSet::new();
    let mut steps = BTreeSet::new();
    let all: BTreeSet<&Difference> = runs.iter().flat_map(|run| &run.differences).collect();
    for difference in all {
        if difference.key.kind == Kind::Environment && !variables.insert(&difference.key.name) {
            continue;
        }
        if difference.step > 0 && steps.insert(difference.step) {
            writeln!(
                text,
                "  {}. {}",
                difference.step,
                sequence.steps[difference.step - 1]
            )
            .unwrap();
        }
        let label = match (open.contains(difference), is_constant(difference, runs)) {
            (false, _) => "race",
            (true, false) => "intermittent",
            (true, true) => "constant",
        };
        writeln!(text, "    {label}: {difference}").unwrap();
    }
    for line in runs[0].notes.lines().filter(|line| !line.ends_with(": ")) {
        writeln!(text, "    | {line}").unwrap();
    }
    text
}

/// Returns a shorter sequence that has a difference in the same fact after its last step.
fn shrink_to(difference: &Difference, sequence: &Sequence, settings: &Settings) -> Sequence {
    let mut prefix = sequence.clone();
    prefix.steps.truncate(difference.step);
    shrink::shrink(prefix, settings.tries, |candidate| {
        let is_same =
            |it: &Difference| it.step == candidate.steps.len() && it.key == difference.key;
        compare::run(candidate, &settings.program, None)
            .is_ok_and(|run| run.differences.iter().any(is_same))
    })
}

fn keep(settings: &Settings, name: &str, file: &str, sequence: &Sequence) {
    if let Some(directory) = settings.keep.as_ref().map(|keep| keep.join(name)) {
        fs::create_dir_all(&directory).unwrap();
        let json = serde_json::to_string_pretty(sequence).unwrap();
        fs::write(directory.join(file), json).unwrap();
    }
}

/// Prints the totals, and fails if a sequence did.
fn conclude(reports: &[Report]) {
    let mut outcomes: BTreeMap<Outcome, usize> = BTreeMap::new();
    let mut accepted: BTreeMap<&str, usize> = BTreeMap::new();
    for report in reports {
        *outcomes.entry(report.outcome).or_default() += 1;
        for topic in &report.accepted {
            *accepted.entry(topic).or_default() += 1;
        }
    }
    let steps: usize = reports.iter().map(|report| report.steps).sum();
    let planned: usize = reports.iter().map(|report| report.planned_steps).sum();
    let share = 100 * steps / planned.max(1);
    let calls: usize = reports.iter().map(|report| report.calls).sum();
    println!(
        "{} sequences, {steps} of {planned} steps compared ({share} %), {calls} agent calls: {outcomes:?}",
        reports.len()
    );
    println!("sequences with accepted differences: {accepted:?}");
    let failure = |it: &Report| Some(format!("{}: {}", it.name, it.failure.as_ref()?));
    let failed: Vec<String> = reports.iter().filter_map(failure).collect();
    assert!(
        failed.is_empty(),
        "these sequences failed: {}",
        failed.join("\n")
    );
    assert!(calls > 0, "no agent call was compared");
}
