//! Starts a program inside its cgroup or the [`sandbox`].
//!
//! Moving a running process into a cgroup takes milliseconds. In that time, an agent can fork a
//! service, which then stays outside the cgroup and survives `cgroup.kill`. Safe Rust cannot run
//! code between fork and exec, so this binary is first executed as a launcher. The launcher joins
//! the cgroup and then executes the agent.

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{ProcessExit, ProcessSpec, sandbox};

/// The `argv[0]` that selects launcher mode.
const LAUNCHER_ARGV0: &str = "systole-launch";
/// A launcher that cannot execute the agent prints this prefix and the error number, and exits with
/// [`EXEC_FAILED_STATUS`].
const ERROR_PREFIX: &str = "systole-launch: errno ";
const EXEC_FAILED_STATUS: u8 = 127;

/// Whether this binary can act as the launcher. Other programs that link this library cannot.
static IS_AVAILABLE: AtomicBool = AtomicBool::new(false);

/// Call this first in `main`. If the binary was invoked as the launcher, executes the agent and
/// returns an exit status only if that fails. In any other invocation, records that the launcher is
/// available and returns `None`.
#[doc(hidden)]
pub fn launch_if_called() -> Option<u8> {
    let mut args = std::env::args_os();
    if args.next().is_none_or(|name| name != LAUNCHER_ARGV0) {
        IS_AVAILABLE.store(true, Ordering::Relaxed);
        return None;
    }
    let (group, program, argv0) = (args.next()?, args.next()?, args.next()?);
    if !group.is_empty() {
        // If joining the cgroup fails, the agent still runs, but its processes are not tracked there.
        let procs = Path::new(&group).join("cgroup.procs");
        let _ = std::fs::write(procs, std::process::id().to_string());
    }
    #[expect(
        clippy::disallowed_methods,
        reason = "part of the only module that spawns processes"
    )]
    let mut command = std::process::Command::new(program);
    command.arg0(argv0).args(args);
    if std::env::var_os(sandbox::VARIABLE).is_some() {
        return Some(run_in_sandbox(&mut command));
    }
    let mut error = command.exec();
    for _ in 0..super::MAX_ETXTBSY_RETRIES {
        if error.kind() != io::ErrorKind::ExecutableFileBusy {
            break;
        }
        std::thread::sleep(Duration::from_millis(5));
        error = command.exec();
    }
    Some(report_exec_error(&error))
}

fn report_exec_error(error: &io::Error) -> u8 {
    let number = error.raw_os_error().unwrap_or(0);
    let _ = write!(io::stderr(), "{ERROR_PREFIX}{number}");
    EXEC_FAILED_STATUS
}

/// Runs the program as a child, because only children enter the sandbox's PID namespace.
fn run_in_sandbox(command: &mut std::process::Command) -> u8 {
    if let Err(error) = sandbox::enter() {
        let _ = write!(io::stderr(), "{}: {error}", sandbox::UNAVAILABLE);
        return EXEC_FAILED_STATUS;
    }
    match command.env_remove(sandbox::VARIABLE).status() {
        Ok(status) => status.code().map_or(1, |code| code as u8),
        Err(error) => report_exec_error(&error),
    }
}

/// Rewrites a spec to start its program through the launcher. Returns false if it needs no launcher,
/// or can do without. Fails rather than run a program outside the sandbox that it asks for.
pub(super) fn wrap(spec: &mut ProcessSpec) -> io::Result<bool> {
    let is_sandboxed = spec.env.iter().any(|(name, _)| name == sandbox::VARIABLE);
    let is_possible = IS_AVAILABLE.load(Ordering::Relaxed) && spec.run_as.is_none();
    if is_sandboxed && !is_possible {
        return Err(io::Error::other(sandbox::UNAVAILABLE));
    }
    if !is_possible || (spec.group.is_none() && !is_sandboxed) {
        return Ok(false);
    }
    let group = spec.group.take().map(|it| it.path().into());
    // `/proc/self/exe` remains executable after an upgrade has replaced the binary.
    let program = std::mem::replace(&mut spec.program, "/proc/self/exe".into());
    let argv0 = spec.called.replace(LAUNCHER_ARGV0.into());
    let argv0 = argv0.unwrap_or_else(|| program.clone().into());
    let first: [OsString; 3] = [group.unwrap_or_default(), program.into(), argv0];
    spec.args.splice(..0, first);
    Ok(true)
}

/// Returns the exec error that a failed launcher reported.
pub(super) fn exec_error(exit: &ProcessExit, stderr: &str) -> Option<io::Error> {
    let number = stderr.strip_prefix(ERROR_PREFIX)?.parse().ok()?;
    (*exit == ProcessExit::Exited(EXEC_FAILED_STATUS.into()))
        .then(|| io::Error::from_raw_os_error(number))
}
