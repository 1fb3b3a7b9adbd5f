//! Enables and starts a newly created node, if its systemd unit is installed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::command::build_runtime;
use super::outcome::Failure;
use crate::process::{ProcessExit, ProcessSpec, run};
use crate::terms::CrmExit;

/// The systemd unit of a node.
pub(super) const NODE_UNIT: &str = "systole.service";
/// Unit search directories. Packages install into one of the last two.
const UNIT_DIRS: &[&str] = &[
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
/// Timeout for starting the unit. Starting waits for the cluster, so without a timeout it could
/// block the operator's terminal indefinitely.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Enables a unit and starts it.
///
/// # Errors
/// The error explains how to find out why the unit failed to start.
pub(super) fn start(unit: &str) -> Result<(), Failure> {
    let failed = |why: String| {
        let text = format!(
            "the node was created, but {unit} failed to start: {why}\nsee `journalctl -u {unit} \
             -e` for the cause, then run `systemctl enable --now {unit}`"
        );
        (CrmExit::ERROR, text)
    };
    let program = ["/usr/bin/systemctl", "/bin/systemctl"].map(PathBuf::from);
    let program = program.into_iter().find(|path| path.exists());
    let program = program.ok_or_else(|| failed("`systemctl` was not found".into()))?;
    let spec = ProcessSpec::new(program).timeout(START_TIMEOUT);
    let spec = ["enable", "--now", unit]
        .iter()
        .fold(spec, |spec, arg| spec.arg(*arg));
    let ended = build_runtime()?.block_on(run(spec, std::future::pending()));
    match ended.how {
        ProcessExit::Exited(0) => Ok(()),
        _ => Err(failed(ended.stderr.text().trim().replace('\n', "; "))),
    }
}

/// Whether systemd is running, the unit is installed, and the node uses the unit's default
/// directory.
pub(super) fn can_start(unit: &str, dir: Option<&Path>) -> bool {
    let is_installed = || {
        UNIT_DIRS
            .iter()
            .any(|dir| Path::new(dir).join(unit).exists())
    };
    dir.is_none()
        && rustix::process::geteuid().is_root()
        && Path::new("/run/systemd/system").is_dir()
        && is_installed()
}
