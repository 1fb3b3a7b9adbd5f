//! Golden tests for the rules in `docs/rules`. Each `tests/suite/rules/PAGE/*.case` is a small
//! cluster with the output that follows from a rule.
//!
//! A case starts with the rules that it covers and a sentence that describes the expected
//! behaviour. Then come a configuration in `crm configure` syntax, and shell commands, each
//! followed by its output:
//!
//! - `given OPTIONS` runs `crm_simulate --simulate OPTIONS` and makes the result the new cluster
//!   state;
//! - `after OPTIONS` does the same and prints the transition summary;
//! - `plan OPTIONS` prints what the cluster would do, and with `-s` also the scores;
//! - `order OPTIONS` prints the planned actions and their dependencies;
//! - any of our tools, which operate on this cluster.
//!
//! `SNAPSHOTS=overwrite` rewrites the expected output. Review the result: it is correct only if it
//! follows from the rule.

#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::print_stderr,
    reason = "a test that starts the program as a person does"
)]

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

use crate::SYSTOLE;
use crate::doc_links::{files_below, rules_in};

/// Shell functions that cases can use in addition to the tools.
const WORDS: &str = r#"
seen() { sed -n '/^Assignment\|^Utilization/,/^$/p; /^Transition Summary/,/^$/p' | sed '/^$/d; /^Transition Summary:$/d' | grep . || echo nothing; }
given() { crm_simulate --live-check --simulate --save-output=next "$@" > said || { cat said; return 1; }; mv next "$CIB_file"; }
after() { given "$@" && seen < said; }
plan() { crm_simulate --live-check --run "$@" | seen; }
order() {
  crm_simulate --live-check --run --save-dotfile=graph "$@" > said
  sed -n 's/^"\(.*\)" -> "\(.*\)" \[ style = bold\]$/\2\t\1/p; s/^"\([^"]*\)" \[ *style=bold.*/\1/p' graph | LC_ALL=C sort |
    awk -F'\t' 'NF == 1 { all[++n] = $1 } NF == 2 { after[$1] = after[$1] (after[$1] ? ", " : " after ") $2 }
      END { for (i = 1; i <= n; i++) print all[i] after[all[i]] }'
}
"#;

fn cases() -> Vec<(PathBuf, String)> {
    let mut cases = files_below("tests/suite/rules", ".case");
    cases.sort();
    cases
}

/// A directory with a CIB file and symlinks for our tools.
struct Cluster(tempfile::TempDir);

impl Cluster {
    fn new(configuration: &str) -> Result<Self, String> {
        let cluster = Self(tempfile::tempdir().unwrap());
        let links = cluster.0.path().join("bin");
        let made = Command::new(SYSTOLE).arg("links").arg(&links).output();
        assert!(made.unwrap().status.success());
        fs::write(cluster.0.path().join("configuration"), configuration).unwrap();
        // Some cases show how the policy engine reads invalid values.
        let said = cluster.run(
            "cibadmin --empty | sed 's/<cib /<cib have-quorum=\"1\" /' > cib.xml; \
             crm -F configure load update configuration 2>&1 | grep -v \" can't be \"",
        );
        match said.is_empty() {
            true => Ok(cluster),
            false => Err(said),
        }
    }

    fn run(&self, line: &str) -> String {
        let folder = self.0.path();
        let path = format!(
            "{}:{}",
            folder.join("bin").display(),
            std::env::var("PATH").unwrap()
        );
        let done = Command::new("sh")
            .args(["-c", &format!("{WORDS}\n{line}")])
            .current_dir(folder)
            .env("PATH", path)
            .env("CIB_file", folder.join("cib.xml"))
            .env("TZ", "UTC")
            .output()
            .unwrap();
        let said = [done.stdout, done.stderr].concat();
        String::from_utf8(said).unwrap()
    }
}

/// Runs a case and returns its text with the actual output in place of the expected output.
fn answered(case: &str) -> String {
    let (said, lines) = match case.split_once("\n$ ") {
        Some((said, lines)) => (said, lines),
        None => return format!("{case}\n(there is no line that begins with `$ `)\n"),
    };
    let (_, configuration) = said.split_once("\n\n").unwrap_or(("", said));
    let cluster = match Cluster::new(configuration) {
        Ok(cluster) => cluster,
        Err(complaint) => return format!("{said}\n{complaint}"),
    };
    let mut text = format!("{}\n", said.trim_end());
    let commands = lines.split("\n$ ").map(|part| {
        let command = part.lines().next().unwrap_or_default();
        command.trim_end()
    });
    for command in commands {
        let answer = cluster.run(command);
        write!(text, "\n$ {command}\n{answer}").unwrap();
    }
    text
}

#[test]
fn each_rule_case_matches_its_expected_output() {
    let cases = cases();
    assert!(!cases.is_empty());
    let next = Mutex::new(cases.iter());
    let wrong = Mutex::new(Vec::new());
    let only = std::env::var("CASE").unwrap_or_default();
    let work = || {
        loop {
            let Some((path, case)) = next.lock().unwrap().next() else {
                return;
            };
            if !path.to_string_lossy().contains(&only) {
                continue;
            }
            let now = answered(case);
            if now == *case {
                continue;
            }
            if std::env::var("SNAPSHOTS").is_ok_and(|what| what == "overwrite") {
                fs::write(path, now).unwrap();
                continue;
            }
            let difference = similar::TextDiff::from_lines(case, &now);
            let difference = difference.unified_diff().header("case", "now").to_string();
            wrong
                .lock()
                .unwrap()
                .push(format!("{}\n{difference}", path.display()));
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            scope.spawn(work);
        }
    });
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Every rule cited in the code has a case, or a test that cites it.
#[test]
fn each_cited_rule_is_tested() {
    let mut cited = BTreeSet::new();
    let mut shown = BTreeSet::new();
    for (path, text) in files_below("src", ".rs") {
        let path = path.to_string_lossy();
        if path.ends_with("/tests.rs") || path.contains("/tests/") {
            shown.extend(rules_in(&text));
            continue;
        }
        let (code, tests) = text.split_once("#[cfg(test)]\n").unwrap_or((&text, ""));
        cited.extend(rules_in(code));
        shown.extend(rules_in(tests));
    }
    for (_, text) in [".rs", ".case"]
        .into_iter()
        .flat_map(|it| files_below("tests", it))
    {
        shown.extend(rules_in(&text));
    }
    let missing = cited
        .difference(&shown)
        .map(|(page, number)| format!("{page} §{number}"));
    let missing: Vec<String> = missing.collect();
    assert!(
        missing.is_empty(),
        "{}: {}",
        missing.len(),
        missing.join(", ")
    );
}
