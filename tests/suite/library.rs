//! The library stays compatible with every release, and exports nothing by accident.
//!
//! `library/COMMIT.rs` uses the whole library of that release, with one named check on each line;
//! `library/generate.py` writes it. If a check fails, fix the code and leave the file as it is.

#![expect(clippy::disallowed_methods, reason = "the test runs the compiler")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex::Regex;

mod traces;

/// What the generated lines rely on. `is` compares types exactly, without coercions.
const SUPPORT: &str = "use systole::*; fn any<T>() -> T { loop {} } \
    trait Same<T> {} impl<T> Same<T> for T {} fn is<T>(_: &impl Same<T>) {}";

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("a readable file")
}

/// Returns the Rust files in a directory and below it.
fn rust_files(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in entries(dir) {
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|it| it == "rs") {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = fs::read_dir(dir).expect("a readable directory");
    all.map(|it| it.expect("an entry").path())
}

/// Type-checks a program against this build's library, and returns the compiler's errors.
fn compile(source: &str) -> Result<(), String> {
    let test = std::env::current_exe().expect("the test's path");
    let deps = test.parent().expect("a directory");
    let is_library = |path: &PathBuf| {
        let name = path.file_name().expect("a name").to_string_lossy();
        name.starts_with("libsystole-") && name.ends_with(".rlib")
    };
    let modified = |path: &PathBuf| path.metadata().and_then(|it| it.modified()).ok();
    let library = entries(deps).filter(is_library).max_by_key(modified);
    let library = library.expect("the library is built");
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("program.rs"), source).expect("writable");
    let output = Command::new("rustc")
        .args(["--edition=2024", "--crate-type=lib", "--emit=metadata"])
        .args(["--cap-lints=allow", "--error-format=short"])
        .arg(format!("-Ldependency={}", deps.display()))
        .arg(format!("--extern=systole={}", library.display()))
        .arg("--out-dir")
        .args([dir.path(), &dir.path().join("program.rs")])
        .output()
        .expect("the compiler starts");
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

/// One line of a generated program.
struct Check {
    commit: String,
    /// The kind of check and the item's path.
    name: String,
    code: String,
}

fn released_checks() -> Vec<Check> {
    let mut checks = Vec::new();
    for file in rust_files(&repository("tests/suite/library")) {
        let text = read(&file);
        if !text.starts_with("// Generated") {
            continue;
        }
        let commit = file.file_stem().expect("a name").to_string_lossy();
        checks.extend(text.lines().skip(1).map(|line| {
            let (code, name) = line.rsplit_once("// ").expect("a named check");
            Check {
                commit: commit.to_string(),
                name: name.into(),
                code: code.into(),
            }
        }));
    }
    checks
}

#[test]
fn programs_for_released_libraries_compile() {
    let programs = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/library");
    let programs = rust_files(&programs);
    assert!(programs.len() >= 5, "{programs:?}");
    for program in programs {
        compile(&read(&program)).unwrap_or_else(|errors| panic!("{program:?}\n{errors}"));
    }
}

#[test]
fn the_manual_example_compiles() {
    let page = include_str!("../../docs/library.md");
    let (_, rest) = page.split_once("```rust\n").expect("an example");
    let (example, _) = rest.split_once("```").expect("its end");
    compile(example).unwrap_or_else(|errors| panic!("{errors}"));
}

#[test]
fn released_items_keep_their_variants_fields_and_signatures() {
    let breaks: BTreeSet<&str> = include_str!("library/breaks.txt").lines().collect();
    let mut checks = released_checks();
    checks.retain(|it| !breaks.contains(&*format!("{} {}", it.commit, it.name)));
    assert!(checks.len() > 9_000, "only {} checks", checks.len());
    let mut program = String::new();
    for (number, check) in checks.iter().enumerate() {
        program += &check.code.replacen("fn f", &format!("fn f{number}"), 1);
        program += "\n";
    }
    let Err(errors) = compile(&(program + SUPPORT)) else {
        return;
    };
    let position = Regex::new(r"(?m)^.*program\.rs:(\d+):\d+").unwrap();
    let errors = position.replace_all(&errors, |found: &regex::Captures<'_>| {
        let check = checks.get(found[1].parse::<usize>().unwrap() - 1);
        check.map_or(String::new(), |it| format!("{} {}", it.commit, it.name))
    });
    panic!("programs written against a release no longer compile:\n{errors}");
}

/// Returns the paths that `src/released/` exports. A glob has the name `*`.
fn exported_paths() -> Vec<String> {
    let item = Regex::new(r"(?m)^( *)pub (?:(?:mod|fn|type) (\w+)|use ([^;]+);)")
        .expect("a valid pattern");
    let last_name = Regex::new(r"(\w+|\*)\s*(?:[,}]|$)").expect("a valid pattern");
    let mut paths = Vec::new();
    for file in rust_files(&repository("src/released")) {
        let (text, mut modules) = (read(&file), Vec::new());
        if !text.contains("\npub mod ") {
            continue;
        }
        for found in item.captures_iter(&text) {
            modules.truncate(found[1].len() / 4);
            if let Some(name) = found.get(2) {
                modules.push(name.as_str());
                paths.push(modules.join("::"));
                continue;
            }
            let names = last_name.captures_iter(&found[3]);
            paths.extend(names.map(|name| format!("{}::{}", modules.join("::"), &name[1])));
        }
    }
    paths
}

/// Returns the documented public methods and constants in the sources, as (type, name).
fn documented_members() -> Vec<(String, String)> {
    let block = Regex::new(r"(?ms)^(#\[doc\(hidden\)\]\n)?impl(?:<.*?>)? ([^{]+)\{$(.*?)^\}");
    let member = Regex::new(r"(?m)((?:^    #.*\n)*)^    pub (?:const |async )?(?:fn )?(\w+)");
    let (block, member) = (
        block.expect("a valid pattern"),
        member.expect("a valid pattern"),
    );
    let mut members = Vec::new();
    for file in rust_files(&repository("src")) {
        for found in block.captures_iter(&read(&file)) {
            let path = found[2].split(['<', ' ', '\n']).next().unwrap_or_default();
            let owner = path.rsplit("::").next().unwrap_or_default();
            let documented = member
                .captures_iter(&found[3])
                .filter(|it| found.get(1).is_none() && !it[1].contains("doc(hidden)"));
            members.extend(documented.map(|it| (owner.to_owned(), it[2].to_owned())));
        }
    }
    members
}

#[test]
fn new_exports_are_recorded() {
    let released = released_checks().into_iter().map(|it| it.name);
    let added = include_str!("library/added.txt").lines().map(str::to_owned);
    // Methods are matched by the name of their type, without its module.
    let module = Regex::new(r"^(method|traits) (?:[a-z_]+::)*").unwrap();
    let shorten = |name: String| module.replace(&name, "$1 ").into_owned();
    let known: BTreeSet<String> = released.chain(added).map(shorten).collect();

    let (paths, mut members) = (exported_paths(), documented_members());
    members.retain(|(owner, _)| known.contains(&format!("traits {owner}")));
    assert!(
        paths.len() > 2_000 && members.len() > 900,
        "the scan is incomplete"
    );
    let paths = paths.iter().map(|path| format!("path {path}"));
    let members = members
        .iter()
        .map(|(owner, name)| format!("method {owner}::{name}"));
    let new: Vec<String> = paths
        .chain(members)
        .filter(|it| !known.contains(it))
        .collect();
    assert!(
        new.is_empty(),
        "newly exported:\n{}\nMake them pub(crate) or #[doc(hidden)], or add those that are meant \
         for users to tests/suite/library/added.txt",
        new.join("\n")
    );
}
