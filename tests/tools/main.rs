//! Conformance tests for the Pacemaker-compatible tools: one test per recorded call, named
//! `TOOL::CASE`.
//!
//! The recorded cases come with a checker. It runs once over all cases, and again to print the diff
//! of any case that fails unexpectedly.
//!
//! `known-gaps/TOOL.txt` lists the cases in which our output differs from the recording, one per
//! line. An unlisted failure fails the run, and so does a listed case that passes, so the lists can
//! only shrink.
//!
//! ```text
//! cargo test --test tools                        all cases
//! cargo test --test tools -- crm_shadow::        the cases of one tool
//! SYSTOLE_GAPS=write cargo test --test tools     rewrite the lists
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Trial};

use systole_test_support::fixtures;

/// Whether each case passed, by tool and case.
type Results = BTreeMap<String, BTreeMap<String, bool>>;

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let Some(checker) = fixtures::tool_cases().map(|folder| folder.join("check")) else {
        return ExitCode::SUCCESS;
    };
    let version = python().arg("--version").output();
    let has_python = version.is_ok_and(|it| it.status.success());
    if !fixtures::require(
        has_python,
        "comparing the recorded tool calls needs python3",
    ) {
        return ExitCode::SUCCESS;
    }
    let results = results(&checker);
    if std::env::var_os("SYSTOLE_GAPS").is_some_and(|word| word == "write") {
        write(&results);
    }
    let mut trials = Vec::new();
    for (tool, cases) in &results {
        let listed = gaps(tool);
        for (case, agrees) in cases {
            let (agrees, known) = (*agrees, listed.contains(case));
            let (checker, tool, case) = (checker.clone(), tool.clone(), case.clone());
            trials.push(Trial::test(format!("{tool}::{case}"), move || {
                match (agrees, known) {
                    (true, false) | (false, true) => Ok(()),
                    (true, true) => {
                        Err(format!("it agrees: remove it from known-gaps/{tool}.txt").into())
                    }
                    (false, false) => Err(difference(&checker, &tool, &case).into()),
                }
            }));
        }
        let cases: BTreeSet<String> = cases.keys().cloned().collect();
        let tool = tool.clone();
        let name = format!("{tool}::every_known_gap_names_a_case");
        trials.push(Trial::test(name, move || {
            match listed.iter().find(|case| !cases.contains(*case)) {
                Some(case) => {
                    Err(format!("known-gaps/{tool}.txt lists `{case}`, which is no case").into())
                }
                None => Ok(()),
            }
        }));
    }
    let all = results.values().flat_map(BTreeMap::values);
    let agreed = all.clone().filter(|agrees| **agrees).count();
    let conclusion = libtest_mimic::run(&arguments, trials);
    eprintln!(
        "tools: {agreed} of {} recorded calls are answered as recorded",
        all.count()
    );
    conclusion.exit_code()
}

#[expect(
    clippy::disallowed_methods,
    reason = "a test may start what it compares with"
)]
fn python() -> Command {
    Command::new("python3")
}

fn results(checker: &Path) -> Results {
    let scratch = tempfile::tempdir().expect("a temporary folder");
    let file = scratch.path().join("results.json");
    let ended = python()
        .arg(checker)
        // The recordings use the newest output format, and a locally installed schema may require
        // an older one.
        .env("PCMK_schema_directory", scratch.path())
        .args([
            "--multicall",
            env!("CARGO_BIN_EXE_systole"),
            "--quiet",
            "--json",
        ])
        .arg(&file)
        .output()
        .expect("the program that compares can be run");
    let text = std::fs::read(&file).unwrap_or_else(|_| {
        let said = String::from_utf8_lossy(&ended.stderr).into_owned();
        panic!("the program that compares wrote no results: {said}")
    });
    serde_json::from_slice(&text).expect("results by tool and case")
}

/// Returns the diff between the expected and the actual result of a case.
fn difference(checker: &Path, tool: &str, case: &str) -> String {
    let ended = python()
        .arg(checker)
        .env("PCMK_schema_directory", "/nonexistent")
        .args([
            "--multicall",
            env!("CARGO_BIN_EXE_systole"),
            "--diff",
            "-t",
            tool,
            "-c",
            case,
        ])
        .output();
    match ended {
        Ok(ended) => String::from_utf8_lossy(&ended.stdout).into_owned(),
        Err(error) => format!("it differs, and the program that compares can't be run: {error}"),
    }
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/tools/known-gaps")
}

/// Returns the known gaps of a tool.
fn gaps(tool: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(folder().join(format!("{tool}.txt"))).unwrap_or_default();
    let lines = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim());
    lines
        .filter(|line| !line.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Rewrites the lists. A tool without gaps has no file.
fn write(results: &Results) {
    for (tool, cases) in results {
        let path = folder().join(format!("{tool}.txt"));
        let failing: Vec<&str> = cases
            .iter()
            .filter(|(_, agrees)| !**agrees)
            .map(|(case, _)| case.as_str())
            .collect();
        if failing.is_empty() {
            // The file may not exist.
            let _ = std::fs::remove_file(path);
            continue;
        }
        let text = format!("{}\n", failing.join("\n"));
        std::fs::write(path, text).expect("a writable folder of lists");
    }
}
