//! Checks references to the documentation: every rule cited in a comment has a heading, and every
//! link resolves.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).to_owned()
}

pub(crate) fn files_below(dir: &str, ending: &str) -> Vec<(PathBuf, String)> {
    let mut files = Vec::new();
    let mut folders = vec![root().join(dir)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.to_string_lossy().ends_with(ending) {
                let text = fs::read_to_string(&path).unwrap();
                files.push((path, text));
            }
        }
    }
    files
}

/// Returns the section numbers of a page's headings.
fn numbered(page: &str) -> BTreeSet<String> {
    let heading = Regex::new(r"(?m)^#+ ([0-9]+(?:\.[0-9]+)*)").unwrap();
    let found = heading.captures_iter(page);
    found.map(|found| found[1].to_owned()).collect()
}

/// Returns the rules that a text cites, as page and section number.
pub(crate) fn rules_in(text: &str) -> BTreeSet<(String, String)> {
    static NAMED: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"rules/([a-z]+)((?:(?:, | to |-|, and | and )?\s*§[0-9.]*[0-9])*)").unwrap()
    });
    static NUMBER: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"§([0-9.]*[0-9])").unwrap());
    let named = NAMED.captures_iter(text);
    let rules = named.flat_map(|found| {
        let (page, numbers) = (found[1].to_owned(), found.get(2).unwrap().as_str());
        let numbers = NUMBER.captures_iter(numbers);
        numbers.map(move |number| (page.clone(), number[1].to_owned()))
    });
    rules.collect()
}

#[test]
fn each_cited_rule_has_a_heading() {
    let pages = root().join("docs/rules");
    let headings = |page: &str| {
        let path = pages.join(format!("{page}.md"));
        numbered(&fs::read_to_string(&path).unwrap_or_default())
    };
    let mut cited = 0;
    for (dir, ending) in [
        ("src", ".rs"),
        ("tests", ".rs"),
        ("benches", ".rs"),
        ("tests", ".case"),
    ] {
        for (path, text) in files_below(dir, ending) {
            for (page, number) in rules_in(&text) {
                let is_there = headings(&page).contains(&number);
                assert!(is_there, "{}: {page} has no §{number}", path.display());
                cited += 1;
            }
        }
    }
    assert!(cited > 500, "{cited}");
}

/// Returns the anchor that common Markdown renderers generate for a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().to_lowercase();
    let kept = kept
        .chars()
        .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[test]
fn documentation_links_resolve() {
    let link = Regex::new(r"\]\(([^)\s]+)\)").unwrap();
    let mut pages = files_below("docs", ".md");
    for name in ["README.md", "ARCHITECTURE.md", "CHANGELOG.md"] {
        let path = root().join(name);
        pages.push((path.clone(), fs::read_to_string(path).unwrap()));
    }
    for (path, text) in pages {
        for found in link.captures_iter(&text) {
            if found[1].contains("://") {
                continue;
            }
            let (file, heading) = found[1].split_once('#').unwrap_or((&found[1], ""));
            let to = match file {
                "" => path.clone(),
                file => path.parent().unwrap().join(file),
            };
            assert!(to.exists(), "{}: {}", path.display(), &found[1]);
            let is_there = heading.is_empty()
                || fs::read_to_string(&to).unwrap().lines().any(|line| {
                    line.starts_with('#') && anchor(line.trim_start_matches('#')) == heading
                });
            assert!(
                is_there,
                "{}: no such heading: {}",
                path.display(),
                &found[1]
            );
        }
    }
}
