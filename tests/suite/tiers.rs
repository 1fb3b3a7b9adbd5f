//! Every test program belongs to `cargo test` or to a long tier. One that nothing runs decays.

use std::fs;
use std::path::{Path, PathBuf};

use systole_test_support::repository;

const TIERS: [&str; 4] = ["simulation", "namespaces", "hosts", "machines"];

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(repository().join(path)).expect("a readable file")
}

/// Returns the files below a directory, relative to the checkout.
fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(repository().join(directory)).expect("a readable directory");
    let paths = entries.flatten().map(|it| directory.join(it.file_name()));
    let below = |path: PathBuf| match repository().join(&path).is_dir() {
        true => files(&path),
        false => vec![path],
    };
    paths.flat_map(below).collect()
}

fn has_word(text: &str, word: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.any(|it| it == word)
}

/// Returns the commands of the long tiers.
fn tier_scripts() -> String {
    let text = TIERS.map(|it| read(format!(".ci/{it}"))).concat();
    let lines = text.lines().filter(|it| !it.trim_start().starts_with('#'));
    Vec::from_iter(lines).join("\n")
}

#[test]
fn a_release_requires_every_tier() {
    let script = read(".ci/tier");
    let required = script.lines().find(|it| it.starts_with("all=("));
    let weekly = read(".github/workflows/tiers.yml");
    for tier in TIERS {
        assert!(has_word(required.expect("a list"), tier), "{tier}");
        assert!(has_word(&weekly, tier), "{tier}");
    }
}

#[test]
fn every_rust_test_program_is_run() {
    let manifests = read("Cargo.toml") + &read("src/cli/Cargo.toml");
    let targets = Vec::from_iter(manifests.split("\n\n").filter(|it| it.contains("[[test]]")));
    let mut programs = files("tests".as_ref());
    programs.retain(|it| it.ends_with("main.rs"));
    assert!(programs.len() > 5, "{programs:?}");
    for program in programs {
        let path = format!("{}\"", program.display());
        let target = targets.iter().find(|it| it.contains(&path));
        let target = target.unwrap_or_else(|| panic!("no manifest has {program:?}"));
        let name = target.split('"').nth(1).expect("a name");
        assert!(
            !target.contains("test = false") || tier_scripts().contains(&format!("--test {name}")),
            "no tier runs {name}"
        );
    }
}

#[test]
fn every_python_program_is_run() {
    let all = files("tests".as_ref());
    let has_extension = |path: &PathBuf, wanted| path.extension().is_some_and(|it| it == wanted);
    let rust = String::from_iter(all.iter().filter(|it| has_extension(it, "rs")).map(read));
    let mut programs = Vec::from_iter(all.iter().filter(|it| has_extension(it, "py")));
    programs.retain(|it| read(it).contains("__name__ == \"__main__\""));
    assert!(programs.len() > 5, "{programs:?}");
    for program in programs {
        let module = program.with_extension("").display().to_string();
        let module = module.trim_end_matches("/__main__").replace('/', ".");
        let name = module.rsplit('.').next().expect("a name");
        let is_run = match module.starts_with("tests.operations.") {
            true => has_word(&tier_scripts(), name),
            false => {
                tier_scripts().contains(&module)
                    || rust.contains(&format!("\"{module}\""))
                    || rust.contains(&format!("{}\"", program.display()))
            }
        };
        assert!(is_run, "no tier runs {program:?}");
    }
}
