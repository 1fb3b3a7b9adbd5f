//! Fuzzes the policy engine with generated CIBs, one per seed. `checks` has the properties that
//! every result must satisfy, and `oracle` compares results with Pacemaker 2.1.
//!
//! ```text
//! cargo test --test fuzzing                                  a few hundred seeds of each kind
//! FUZZ_SEEDS=100000 cargo test --release --test fuzzing      many seeds, on all CPUs
//! FUZZ_FIRST=4711 FUZZ_SEEDS=1 cargo test --test fuzzing     one seed
//! FUZZ_KEEP=DIR cargo test --test fuzzing                    write shrunk failing CIBs to DIR
//! ```

#![allow(
    clippy::print_stderr,
    clippy::disallowed_methods,
    missing_docs,
    reason = "a test program of its own: it prints, and asks another program"
)]

mod checks;
mod config;
mod constraints;
mod generate;
mod oracle;
mod ordering_cycles;
mod shrink;
mod status;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use libtest_mimic::{Arguments, Failed, Trial};
use systole_core::xml::{Element, write};

use checks::Problem;
use config::Flavour;

use systole_conformance::{compare, excerpts};
use systole_test_support::{fixtures, rng};

/// Time limit for all checks of one CIB, including repeated and follow-up runs, even on a busy
/// machine.
const BOUND: Duration = Duration::from_secs(120);
/// Maximum number of attempts to shrink a failing CIB, unless overridden by `FUZZ_TRIES`.
const TRIES: u64 = 4000;
/// Number of problems of each kind that are printed in full. The rest are only counted.
const SHOWN: usize = 12;

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let mut trials = Vec::new();
    trials.push(Trial::test("generated", || {
        run(
            "generated",
            seeds(150),
            Arc::new(|seed| generate::cib(seed, Flavour::Everything)),
            hold,
        )
    }));
    if let Some(cases) = recorded() {
        trials.push(Trial::test("mutants", move || {
            let cases = Arc::new(cases);
            run(
                "mutants",
                seeds(150),
                Arc::new(move |seed| generate::mutant(seed, &cases)),
                hold,
            )
        }));
    }
    if fixtures::require(oracle::present(), "the oracle needs Debian's crm_simulate") {
        trials.push(Trial::test("oracle", || {
            run(
                "oracle",
                seeds(30),
                Arc::new(|seed| generate::cib(seed, Flavour::Shared)),
                oracle::agree,
            )
        }));
    }
    // Each test already uses all CPUs.
    let arguments = Arguments {
        test_threads: Some(1),
        ..arguments
    };
    let ended = libtest_mimic::run(&arguments, trials);
    for line in oracle::counts() {
        eprintln!("{line}");
    }
    ended.exit_code()
}

/// Checks all properties. Failure to converge is reported only if Pacemaker converges on the same
/// CIB.
///
/// Known gap: on one generated CIB in 3,000 to 4,000, only Pacemaker converges, which fails the
/// run. Known causes: colocations that pull in both directions, two clone instances that swap
/// places on one node, and duplicate status entries.
fn hold(cib: &Element) -> Result<(), Problem> {
    let result = checks::hold(cib);
    let is_stuck = matches!(&result, Err(problem) if problem.kind.starts_with(checks::STUCK));
    if is_stuck && (!oracle::present() || oracle::stuck(cib) != Some(false)) {
        return Ok(());
    }
    result
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

/// Returns the seeds for this run.
fn seeds(default: u64) -> std::ops::Range<u64> {
    let first = number("FUZZ_FIRST").unwrap_or(1);
    first..first + number("FUZZ_SEEDS").unwrap_or(default)
}

/// Returns the paths of the recorded cases, sorted.
fn recorded() -> Option<Vec<PathBuf>> {
    let folder = fixtures::scheduler_cases()?;
    let entries = std::fs::read_dir(folder.join("xml")).expect("the folder of inputs");
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("a folder entry").path())
        .collect();
    files.sort();
    Some(files)
}

type Make = Arc<dyn Fn(u64) -> Element + Send + Sync>;
type Check = fn(&Element) -> Result<(), Problem>;

/// Runs all seeds on all CPUs. A seed that hangs is also reported.
fn run(
    name: &'static str,
    seeds: std::ops::Range<u64>,
    make: Make,
    check: Check,
) -> Result<(), Failed> {
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let next = Arc::new(AtomicU64::new(seeds.start));
    let current: Arc<Mutex<BTreeMap<usize, u64>>> = Arc::default();
    let (sender, results) = mpsc::channel();
    for worker in 0..workers {
        let (next, current, make, sender) =
            (next.clone(), current.clone(), make.clone(), sender.clone());
        let end = seeds.end;
        std::thread::spawn(move || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= end {
                    return;
                }
                current
                    .lock()
                    .expect("nothing panics here")
                    .insert(worker, seed);
                let cib = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| make(seed)));
                let result = match cib {
                    Ok(cib) => check(&cib).map_err(|problem| (Some(cib), problem)),
                    // Generating a CIB may run the policy engine, which can panic.
                    Err(_) => Err((
                        None,
                        Problem {
                            kind: "panic".to_owned(),
                            text: "while the CIB was made".to_owned(),
                        },
                    )),
                };
                if sender.send((seed, result)).is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let mut failed: BTreeMap<String, Vec<(u64, Option<Element>, Problem)>> = BTreeMap::new();
    loop {
        match results.recv_timeout(BOUND) {
            Ok((_, Ok(()))) => {}
            Ok((seed, Err((cib, problem)))) => {
                let kind = failed.entry(problem.kind.clone()).or_default();
                kind.push((seed, cib, problem));
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => break,
            Err(mpsc::RecvTimeoutError::Timeout) => {
                let open = current.lock().expect("nothing panics here");
                let seeds: Vec<&u64> = open.values().collect();
                let mut text = format!("{name}: no end of one of the seeds {seeds:?}");
                // Also report the failures of the other seeds.
                if !failed.is_empty() {
                    text = format!("{text}\n{}", report(name, failed, check));
                }
                return Err(text.into());
            }
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(report(name, failed, check).into())
}

fn report(
    name: &str,
    failed: BTreeMap<String, Vec<(u64, Option<Element>, Problem)>>,
    check: Check,
) -> String {
    let keep = std::env::var_os("FUZZ_KEEP").map(PathBuf::from);
    let mut lines = Vec::new();
    for (kind, mut all) in failed {
        all.sort_by_key(|(seed, ..)| *seed);
        lines.push(format!("== {kind}: {} seeds", all.len()));
        for (seed, cib, problem) in all.into_iter().take(SHOWN) {
            lines.push(format!("seed {seed}: {}", problem.text));
            let (Some(folder), Some(cib)) = (&keep, cib) else {
                continue;
            };
            let mut still = |less: &Element| check(less).is_err_and(|other| other.kind == kind);
            let small = shrink::shrink(&cib, number("FUZZ_TRIES").unwrap_or(TRIES), &mut still);
            if let Err(problem) = check(&small) {
                lines.push(format!("made small: {}", problem.text));
            }
            let file = folder.join(format!("{name}-{seed}.xml"));
            std::fs::create_dir_all(folder).expect("a folder for failing CIBs");
            std::fs::write(&file, write::pretty(&small)).expect("a writable folder");
            std::fs::write(file.with_extension("full.xml"), write::pretty(&cib))
                .expect("a writable folder");
        }
    }
    lines.join("\n")
}
