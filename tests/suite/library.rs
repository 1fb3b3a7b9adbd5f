//! Programs written against the library of a release still compile.

#![expect(clippy::disallowed_methods, reason = "the test runs the compiler")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let all = fs::read_dir(dir).expect("a readable directory");
    all.map(|it| it.expect("an entry").path())
}

#[test]
fn programs_for_released_libraries_compile() {
    let Some(programs) = crate::fixtures::shared("released/library") else {
        return;
    };
    let test = std::env::current_exe().unwrap();
    let deps = test.parent().unwrap();
    let is_library = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with("libsystole-") && name.ends_with(".rlib")
    };
    let newest = |path: &PathBuf| path.metadata().unwrap().modified().unwrap();
    let library = entries(deps).filter(is_library).max_by_key(newest).unwrap();
    let out = tempfile::tempdir().unwrap();
    let programs: Vec<PathBuf> = entries(&programs).collect();
    assert!(programs.len() >= 4, "{programs:?}");
    for program in programs {
        let output = Command::new("rustc")
            .args(["--edition=2024", "--crate-type=lib", "--emit=metadata"])
            .args(["--cap-lints=allow", "--error-format=short"])
            .arg(format!("-Ldependency={}", deps.display()))
            .arg(format!("--extern=systole={}", library.display()))
            .arg("--out-dir")
            .args([out.path(), &program])
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
    }
}
