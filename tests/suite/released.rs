//! Locates and unpacks the released binaries in `shared/released` next to the project.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the programs as a person does"
)]

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The directory name of the first release.
const FIRST: &str = "d1bc13c";

/// Returns the directory of each release, with the first release last. If they are missing, reports
/// that and returns none.
pub(crate) fn released() -> Vec<PathBuf> {
    let Some(folder) = crate::fixtures::shared("released") else {
        return Vec::new();
    };
    let entries = std::fs::read_dir(folder).expect("readable").flatten();
    let is_release = |path: &PathBuf| path.join("systole.xz").is_file();
    let mut found: Vec<PathBuf> = entries.map(|it| it.path()).filter(is_release).collect();
    found.sort_by_key(|path| (path.ends_with(FIRST), path.clone()));
    crate::fixtures::require(!found.is_empty(), "shared/released has no release");
    found
}

/// Unpacks a release's binary to `to`.
pub(crate) fn unpack_program(release: &Path, to: &Path) {
    let program = Command::new("xz")
        .arg("-dc")
        .arg(release.join("systole.xz"))
        .output();
    let program = program.expect("xz is installed").stdout;
    std::fs::write(to, program).expect("written");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(to, mode).expect("chmod succeeds");
}
