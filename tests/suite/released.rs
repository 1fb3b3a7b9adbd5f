//! Locates what the releases have stored, and their binaries.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the programs as a person does"
)]

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The directory name of the first release.
const FIRST: &str = "d1bc13c";

/// Returns the directory of each release in `tests/released`, with the first release last.
pub(crate) fn stored() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let entries = std::fs::read_dir(folder).expect("readable").flatten();
    let is_release = |path: &PathBuf| path.join("state").is_dir();
    let mut found: Vec<PathBuf> = entries.map(|it| it.path()).filter(is_release).collect();
    found.sort_by_key(|path| (path.ends_with(FIRST), path.clone()));
    assert!(found.len() >= 3, "{found:?}");
    found
}

/// Returns the releases whose binary is available, and reports the others.
pub(crate) fn released() -> Vec<PathBuf> {
    let all = stored().into_iter();
    all.filter(|it| packed_program(it).is_some()).collect()
}

/// Finds the binary that `.ci/released` has built, or else the original.
fn packed_program(release: &Path) -> Option<PathBuf> {
    let path = format!("released/{}/systole.xz", release.file_name()?.display());
    let built = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("target")
        .join(&path);
    Some(built)
        .filter(|it| it.is_file())
        .or_else(|| crate::fixtures::shared(&path))
}

/// Unpacks a release's binary to `to`.
pub(crate) fn unpack_program(release: &Path, to: &Path) {
    let program = Command::new("xz")
        .arg("-dc")
        .arg(packed_program(release).expect("the binary exists"))
        .output();
    let program = program.expect("xz is installed").stdout;
    std::fs::write(to, program).expect("written");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(to, mode).expect("chmod succeeds");
}
