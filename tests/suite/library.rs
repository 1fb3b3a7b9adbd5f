//! Programs that follow `docs/library.md` compile.

#![expect(clippy::disallowed_methods, reason = "the test runs the compiler")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = fs::read_dir(dir).expect("a readable directory");
    all.map(|it| it.expect("an entry").path())
}

/// Type-checks a program against this build's library, and returns the compiler's errors.
fn compile(source: &str) -> Result<(), String> {
    let test = std::env::current_exe().expect("the test's path");
    // Cargo builds each unit in build/PACKAGE/HASH/out.
    let build = test.ancestors().nth(4).expect("Cargo's build directory");
    let outputs = |package: &Path| {
        entries(package)
            .map(|unit| unit.join("out"))
            .filter(|it| it.is_dir())
    };
    let dependencies = entries(build).flat_map(|package| outputs(&package));
    let is_library = |path: &PathBuf| {
        let name = path.file_name().expect("a name").to_string_lossy();
        name.starts_with("libsystole-") && name.ends_with(".rlib")
    };
    let modified = |path: &PathBuf| path.metadata().and_then(|it| it.modified()).ok();
    let files = outputs(&build.join("systole")).flat_map(|it| entries(&it));
    let library = files.filter(is_library).max_by_key(modified);
    let library = library.expect("the library is built");
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("program.rs"), source).expect("writable");
    let output = Command::new("rustc")
        .args(["--edition=2024", "--crate-type=lib", "--emit=metadata"])
        .args(["--cap-lints=allow", "--error-format=short"])
        .args(dependencies.map(|it| format!("-Ldependency={}", it.display())))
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

#[test]
fn the_manual_example_compiles() {
    let page = include_str!("../../docs/library.md");
    let (_, rest) = page.split_once("```rust\n").expect("an example");
    let (example, _) = rest.split_once("```").expect("its end");
    compile(example).unwrap_or_else(|errors| panic!("{errors}"));
}

#[test]
fn the_names_in_the_manual_of_the_last_release_exist() {
    let program =
        "use systole::{cib::{Cib, Command, Op, apply}, xml::XPath, terms, graph, simulate};
        use systole::{language::{Document, Mode, parse_all}, policy::{Input, schedule}};
        use systole::cli::{access::{Access, daemon}, failure::Failure};
        use systole::rpc::{AdminRequest, AdminResponse};";
    compile(program).unwrap_or_else(|errors| panic!("{errors}"));
}
