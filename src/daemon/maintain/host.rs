//! What `systole maintain` does to its machine.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};

use systole_admin::failure::Failure;
use systole_admin::waiting::ForegroundChildGuard;

use crate::rpc::Paths;
use crate::systemd_unit::NODE_UNIT;
use crate::terms::CrmExit;

#[expect(
    clippy::disallowed_methods,
    reason = "the operator's command needs the terminal, which crate::process does not pass on"
)]
fn command(program: impl AsRef<OsStr>) -> Command {
    Command::new(program)
}

/// Runs a command with this process's standard streams. The error names only the program, because
/// it is recorded and mailed, and arguments may be secret.
pub(super) fn run(words: &[OsString]) -> Result<(), String> {
    let Some((program, args)) = words.split_first() else {
        return Ok(());
    };
    let _foreground = ForegroundChildGuard::begin();
    let (status, name) = (command(program).args(args).status(), program.display());
    let status = status.map_err(|e| format!("failed to run `{name}`: {e}"))?;
    match (status.code(), status.signal()) {
        (Some(0), _) => Ok(()),
        (Some(code), _) => Err(format!("`{name}` exited with status {code}")),
        (None, signal) => Err(format!(
            "`{name}` was killed by signal {}",
            signal.unwrap_or(0)
        )),
    }
}

/// Requests a reboot, which stops the daemon cleanly.
pub(super) fn reboot() -> Result<(), String> {
    match command("systemctl")
        .arg("reboot")
        // A soft reboot keeps the boot ID, so the turn would never end.
        .env("SYSTEMCTL_SKIP_AUTO_SOFT_REBOOT", "1")
        .status()
        .map(|it| it.code())
    {
        // The reboot itself may kill it.
        Ok(Some(0) | None) => Ok(()),
        Ok(Some(code)) => Err(format!("`systemctl reboot` exited with status {code}")),
        Err(e) => Err(format!("failed to run `systemctl reboot`: {e}")),
    }
}

/// Fails if the node would not return from a reboot by itself.
pub(super) fn require_start_at_boot(paths: &Paths) -> Result<(), Failure> {
    let mut query = command("systemctl");
    query
        .args(["is-enabled", "--quiet", NODE_UNIT])
        .stderr(Stdio::null());
    if !paths.is_system() || query.status().is_ok_and(|it| it.success()) {
        return Ok(());
    }
    let message = format!("nothing was changed: {NODE_UNIT} would not start after the reboot");
    Err(Failure::new(CrmExit::CONFIG, message).with_hint("run `systemctl enable systole`"))
}

/// Fails if the program does not exist, so that a typing error drains no node.
pub(super) fn require_program(program: &OsStr) -> Result<(), Failure> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    let exists = match program.as_encoded_bytes().contains(&b'/') {
        true => std::path::Path::new(program).is_file(),
        false => std::env::split_paths(&path).any(|dir| dir.join(program).is_file()),
    };
    let message = format!(
        "nothing was changed: there is no program `{}`",
        program.display()
    );
    let hint = "for a shell command, use -- sh -c 'COMMAND'";
    (exists.then_some(())).ok_or_else(|| Failure::new(CrmExit::NO_INPUT, message).with_hint(hint))
}
