//! Locates what the releases have stored, and the binary of the last one.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::repository;

/// The only release from which nodes upgrade one at a time.
const LAST_RELEASE: &str = "8c70662c";
/// The release before it, which has the same cluster level.
pub const REFUSED_RELEASE: &str = "ea75f568";

/// Returns the directory of each release in `tests/released`.
pub fn stored() -> Vec<PathBuf> {
    let folder = repository().join("tests/released");
    let entries = std::fs::read_dir(folder).expect("readable").flatten();
    let is_release = |path: &PathBuf| path.join("state").is_dir();
    let mut found: Vec<PathBuf> = entries.map(|it| it.path()).filter(is_release).collect();
    found.sort();
    assert!(found.len() >= 5, "{found:?}");
    found
}

/// Unpacks a node's data directory.
pub fn unpack_state(archive: &Path, into: &Path) {
    let mut tar = Command::new("tar");
    tar.arg("--no-same-owner").arg("-xzf").arg(archive);
    let unpacked = tar.arg("-C").arg(into).output().expect("tar is installed");
    assert!(unpacked.status.success(), "{unpacked:?}");
}

/// Unpacks the last release's binary, as [`unpack_release`] does.
pub fn unpack_last_release(to: &Path) -> bool {
    unpack_release(LAST_RELEASE, to)
}

/// Unpacks the binary that `.ci/released` has built, or else the original. If neither exists,
/// reports that and returns false.
pub fn unpack_release(commit: &str, to: &Path) -> bool {
    let path = format!("released/{commit}/systole.xz");
    let built = Some(repository().join("target").join(&path)).filter(|it| it.is_file());
    let Some(packed) = built.or_else(|| crate::fixtures::shared(&path)) else {
        return false;
    };
    // Another test's fork would inherit a descriptor of this process, and make the file busy.
    let mut unpack = Command::new("sh");
    unpack.args(["-c", r#"xz -dc "$0" > "$1""#]);
    let status = unpack.arg(packed).arg(to).status();
    assert!(status.expect("sh starts").success(), "xz failed");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(to, mode).expect("chmod succeeds");
    true
}
