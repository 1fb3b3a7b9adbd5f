//! External test data and skipped tests.
//!
//! The data is not part of the repository. It is looked up in a directory `shared` beside the
//! checkout or beside one of its parents.

use std::io::Write;
use std::path::PathBuf;

/// If this variable is `1`, tests that lack their external data are skipped even in CI.
const WITHOUT_DATA: &str = "SYSTOLE_WITHOUT_EXTERNAL_DATA";
/// This variable names a file to which every skip and retry is appended.
const SKIP_LOG: &str = "SYSTOLE_SKIP_LOG";

/// Whether the tests run in CI, where a missing requirement is a failure.
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !["", "0", "false"].contains(&value.as_str()))
}

/// Reports a test as skipped, without failing in CI.
pub fn skip(why: &str) {
    report("SKIPPED", why);
}

/// Reports that a test repeats a failed measurement.
pub fn report_retry(why: impl AsRef<str>) {
    report("RETRIED", why.as_ref());
}

fn report(label: &str, why: &str) {
    let thread = std::thread::current();
    let line = match thread.name().filter(|name| *name != "main") {
        Some(test) => format!("{label}: {test}: {why}\n"),
        None => format!("{label}: {why}\n"),
    };
    // Avoid `eprintln!`, whose output the test harness hides if the test passes.
    let _ = std::io::stderr().write_all(line.as_bytes());
    if let Some(path) = std::env::var_os(SKIP_LOG) {
        let log = std::fs::File::options().append(true).open(path);
        let _ = log.and_then(|mut log| log.write_all(line.as_bytes()));
    }
}

/// Returns `is_met`. An unmet requirement fails in CI and is reported as a skip elsewhere.
pub fn require(is_met: bool, why_not: &str) -> bool {
    if !is_met {
        assert!(!in_ci(), "CI is set, but a test cannot run: {why_not}");
        skip(why_not);
    }
    is_met
}

/// Finds a file or directory below `shared`; a missing one is an unmet requirement.
pub fn shared(path: &str) -> Option<PathBuf> {
    let parents = crate::repository().ancestors();
    let mut candidates = parents.map(|parent| parent.join("shared").join(path));
    let found = candidates.find(|candidate| candidate.exists());
    if found.is_none() {
        let why = format!("no external data shared/{path} beside the checkout");
        if std::env::var_os(WITHOUT_DATA).is_some_and(|value| value == "1") {
            skip(&why);
        } else {
            require(
                false,
                &format!("{why} ({WITHOUT_DATA}=1 allows that in CI)"),
            );
        }
    }
    found
}

fn overridden(variable: &str, path: &str) -> Option<PathBuf> {
    let given = std::env::var_os(variable).map(PathBuf::from);
    given.filter(|it| it.exists()).or_else(|| shared(path))
}

/// The recorded scheduler cases: `cases.json`, `xml/` and the expected results.
pub fn scheduler_cases() -> Option<PathBuf> {
    overridden("SYSTOLE_CONFORMANCE", "conformance/scheduler/cases")
}

/// The recorded calls of Pacemaker's tools: the program `check`, and `cases/`.
pub fn tool_cases() -> Option<PathBuf> {
    overridden("SYSTOLE_CONFORMANCE_TOOLS", "conformance/tools")
}
