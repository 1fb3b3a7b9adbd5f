//! Starts a program inside its cgroup.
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

use super::{ProcessExit, ProcessSpec};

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
    // If joining the cgroup fails, the agent still runs, but its processes are not tracked there.
    let procs = Path::new(&group).join("cgroup.procs");
    let _ = std::fs::write(procs, std::process::id().to_string());
    #[expect(
        clippy::disallowed_methods,
        reason = "part of the only module that spawns processes"
    )]
    let mut command = std::process::Command::new(program);
    command.arg0(argv0).args(args);
    let mut error = command.exec();
    for _ in 0..super::MAX_ETXTBSY_RETRIES {
        if error.kind() != io::ErrorKind::ExecutableFileBusy {
            break;
        }
        std::thread::sleep(Duration::from_millis(5));
        error = command.exec();
    }
    let number = error.raw_os_error().unwrap_or(0);
    let _ = write!(io::stderr(), "{ERROR_PREFIX}{number}");
    Some(EXEC_FAILED_STATUS)
}

/// Rewrites a spec to start its program through the launcher. Returns false if the launcher cannot
/// be used or there is no cgroup.
pub(super) fn wrap(spec: &mut ProcessSpec) -> bool {
    let is_possible = IS_AVAILABLE.load(Ordering::Relaxed) && spec.run_as.is_none();
    let Some(group) = spec.group.take_if(|_| is_possible) else {
        return false;
    };
    // `/proc/self/exe` remains executable after an upgrade has replaced the binary.
    let program = std::mem::replace(&mut spec.program, "/proc/self/exe".into());
    let argv0 = spec.called.replace(LAUNCHER_ARGV0.into());
    let argv0 = argv0.unwrap_or_else(|| program.clone().into());
    let first: [OsString; 3] = [group.path().into(), program.into(), argv0];
    spec.args.splice(..0, first);
    true
}

/// Returns the exec error that a failed launcher reported.
pub(super) fn exec_error(exit: &ProcessExit, stderr: &str) -> Option<io::Error> {
    let number = stderr.strip_prefix(ERROR_PREFIX)?.parse().ok()?;
    (*exit == ProcessExit::Exited(EXEC_FAILED_STATUS.into()))
        .then(|| io::Error::from_raw_os_error(number))
}
