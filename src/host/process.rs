//! The only place that spawns processes. [`run`] runs every agent, fence agent and hook with an
//! argv and a clean environment (never a shell string), in its own process group, with bounded
//! output and guaranteed termination.
//!
//! Three agent behaviours shape the design. Agents hang, so the timeout kills the whole group with
//! SIGKILL. They produce large output, so only the head and tail of a stream are kept and the rest
//! is drained. They leave daemons that hold the pipe open, so a run ends when the *child* exits,
//! not at EOF.

pub mod agent_script;
mod arguments;
mod control_group;
pub mod fifo;
mod launcher;
pub mod nss;
mod orphans;
mod port_owner;
mod priority;
pub mod sandbox;
pub(crate) mod script;
pub mod secrets;
mod streams;
mod usage;

pub use arguments::hide_argument;
pub use control_group::ControlGroup;
#[doc(hidden)]
pub use launcher::launch_if_called;
pub use orphans::{EnvMarker, kill_leftovers, kill_marked};
pub use port_owner::describe_bind_error;
pub use priority::set_realtime_priority;
pub(crate) use priority::{reset_oom_protection, set_low_realtime_priority};
pub use streams::CapturedOutput;
pub use usage::Usage;

use std::ffi::{OsStr, OsString};
use std::future::Future;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures_util::future::Either;
use rustix::process::{Pid, Signal};
use tokio::process::Child;
use tokio::time::Instant;

use crate::clock::sleep_excluding_stalls;
use orphans::RegistrationFile;
use streams::{ChildInput, OutputStream};

/// A program to run and its limits.
#[derive(Debug, Clone)]
pub struct ProcessSpec {
    /// Absolute path of the program.
    pub program: PathBuf,
    /// `argv[0]`; defaults to the path.
    pub called: Option<OsString>,
    /// Arguments after the program's name.
    pub args: Vec<OsString>,
    /// The whole environment; nothing is inherited.
    pub env: Vec<(OsString, OsString)>,
    /// Standard input; `None` is the null device.
    pub stdin: Option<Vec<u8>>,
    /// Time limit, counted from the spawn.
    pub timeout: Option<Duration>,
    /// What to kill on timeout or stop.
    pub kill: KillScope,
    /// Bytes kept per stream; half of them from the head, half from the tail.
    pub output_limit: usize,
    /// Control group for the program and all its descendants.
    pub group: Option<ControlGroup>,
    /// User ID and group ID to run as.
    pub run_as: Option<(u32, u32)>,
    /// Directory in which the running program is registered, so that the next daemon can find the
    /// program if this daemon crashes ([`kill_leftovers`]).
    pub register: Option<PathBuf>,
}

impl ProcessSpec {
    /// Creates a spec with no arguments, an empty environment and an output limit of 64 KiB per
    /// stream.
    pub fn new(program: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            called: None,
            args: Vec::new(),
            env: Vec::new(),
            stdin: None,
            timeout: None,
            kill: KillScope::Group,
            output_limit: 64 * 1024,
            group: None,
            run_as: None,
            register: None,
        }
    }

    /// Adds an argument.
    #[must_use]
    pub fn arg(mut self, arg: impl Into<OsString>) -> Self {
        self.args.push(arg.into());
        self
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.env.push((name.into(), value.into()));
        self
    }

    /// Sets the timeout.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }
}

/// What a timeout kills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KillScope {
    /// The process group of the program.
    Group,
    /// Only the program itself.
    Process,
}

/// Outcome and output of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessOutput {
    /// How the program terminated.
    pub how: ProcessExit,
    /// Captured standard output.
    pub stdout: CapturedOutput,
    /// Captured standard error.
    pub stderr: CapturedOutput,
    /// Time from spawn to termination.
    pub run_ms: u64,
}

/// How a program terminated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessExit {
    /// Exit code of the program.
    Exited(i32),
    /// Killed by a signal that this process did not send.
    Signaled(i32),
    /// The time limit was reached; the group has been killed.
    TimedOut,
    /// The caller requested a stop; the group has been killed.
    Stopped,
    /// The program could not be executed: errno and its message.
    CannotExec(i32, String),
}

/// Maximum retries for an executable that is still being written.
const MAX_ETXTBSY_RETRIES: usize = 20;
/// Maximum wait for a killed process to exit.
const KILL_WAIT: Duration = Duration::from_secs(5);
/// Runs a program until it exits, times out, or `stop` completes.
pub async fn run(spec: ProcessSpec, stop: impl Future<Output = ()>) -> ProcessOutput {
    supervise(spec, tokio::time::sleep, None, None, stop).await
}

/// Like [`run`], for work that another host can do instead: waits at most `limit` for this host to
/// have the descriptors, memory or PIDs for a process.
#[doc(hidden)]
pub async fn run_with_spawn_limit(
    spec: ProcessSpec,
    limit: Duration,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    supervise(spec, tokio::time::sleep, None, Some(limit), stop).await
}

/// Like [`run`], for a resource action: a stall of this process does not use up the timeout. The
/// agent may have been paused too, or have waited for a tool's response or for room in a pipe.
pub async fn run_action(spec: ProcessSpec, stop: impl Future<Output = ()>) -> ProcessOutput {
    supervise(spec, sleep_excluding_stalls, None, None, stop).await
}

/// Runs a program whose timeout is measured by `timer`. With `grace`, a timeout sends SIGTERM to the
/// group, and SIGKILL that much later. `spawn_limit` shortens the wait for [`spawn_with_retry`].
async fn supervise<T: Future<Output = ()>>(
    mut spec: ProcessSpec,
    timer: impl FnOnce(Duration) -> T,
    mut grace: Option<Duration>,
    spawn_limit: Option<Duration>,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    let started = Instant::now();
    let program = spec.program.clone();
    let is_launched = match launcher::wrap(&mut spec) {
        Ok(is_launched) => is_launched,
        Err(error) => return exec_failure(&spec, &error),
    };
    let timeout = spec.timeout.unwrap_or_default();
    let spawn_limit = spawn_limit.map_or(timeout, |it| it.min(timeout));
    tokio::pin!(stop);
    let spawned = tokio::select! {
        biased;
        spawned = spawn_with_retry(spawn_limit, || spawn(&spec)) => spawned,
        () = &mut stop => {
            return ProcessOutput {
                how: ProcessExit::Stopped,
                ..exec_failure(&spec, &io::ErrorKind::Interrupted.into())
            };
        }
    };
    let mut child = match spawned {
        Ok(child) => child,
        Err(error) => return exec_failure(&spec, &error),
    };
    let pid = child.id().and_then(|id| Pid::from_raw(id as i32));
    if let Some(pid) = pid {
        priority::reset_oom_protection(pid);
        if let Some(group) = &spec.group {
            group.add_process(pid);
        }
    }
    let _registered = spec
        .register
        .as_deref()
        .zip(pid)
        .and_then(|(dir, pid)| RegistrationFile::new(dir, pid));
    let mut out = OutputStream::new(child.stdout.take(), spec.output_limit);
    let mut err = OutputStream::new(child.stderr.take(), spec.output_limit);
    let mut input = ChildInput::new(child.stdin.take(), spec.stdin.take().unwrap_or_default());
    // Without a timeout, use one year: effectively infinite, without risk of overflow.
    let limit = spec
        .timeout
        .unwrap_or(Duration::from_secs(60 * 60 * 24 * 365));
    let deadline = Either::Left(timer(limit.saturating_sub(started.elapsed())));
    tokio::pin!(deadline);
    let mut timed_out = None;
    let exit = loop {
        tokio::select! {
            status = child.wait() => break timed_out.unwrap_or_else(|| classify_exit(status)),
            () = out.fill(), if out.is_open() => {}
            () = err.fill(), if err.is_open() => {}
            () = input.feed(), if input.is_open() => {}
            () = &mut deadline => {
                // If this process was stalled, the program may have ended long ago.
                if timed_out.is_none() && let Ok(Some(status)) = child.try_wait() {
                    break classify_exit(Ok(status));
                }
                let Some((grace, pid)) = grace.take().zip(pid) else {
                    break kill_and_reap(&program, child, pid, spec.kill, ProcessExit::TimedOut).await;
                };
                let _ = rustix::process::kill_process_group(pid, Signal::TERM);
                timed_out = Some(ProcessExit::TimedOut);
                deadline.set(Either::Right(tokio::time::sleep(grace)));
            }
            () = &mut stop => break kill_and_reap(&program, child, pid, spec.kill, ProcessExit::Stopped).await,
        }
    };
    out.drain();
    err.drain();
    if is_launched && let Some(error) = launcher::exec_error(&exit, &err.captured.text()) {
        return exec_failure(&spec, &error);
    }
    let run_ms = started.elapsed().as_millis() as u64;
    ProcessOutput {
        how: exit,
        stdout: out.captured,
        stderr: err.captured,
        run_ms,
    }
}

/// Splits a command line at whitespace outside quotes. No shell is involved.
pub(crate) fn split_quoted(text: &str) -> Option<Vec<String>> {
    split_escaped(text, None)
}

/// Like [`split_quoted`]. Outside quotes, `escape` makes the next character an ordinary one.
fn split_escaped(text: &str, escape: Option<char>) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut current: Option<String> = None;
    let mut quote = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match quote {
            None if Some(c) == escape => current.get_or_insert_default().extend(chars.next()),
            Some(mark) if c == mark => quote = None,
            None if c == '"' || c == '\'' => {
                quote = Some(c);
                current.get_or_insert_default();
            }
            None if c.is_whitespace() => words.extend(current.take()),
            _ => current.get_or_insert_default().push(c),
        }
    }
    words.extend(current);
    quote.is_none().then_some(words)
}

/// Repeats a spawn that fails for a transient reason, which says nothing about the program:
///
/// - ETXTBSY: the file is being written, or a forked process briefly holds a copy of the writer's
///   file descriptor.
/// - The host has run out of descriptors, memory or PIDs. That is retried for `limit`.
async fn spawn_with_retry<T>(
    limit: Duration,
    mut spawn: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    use rustix::io::Errno;
    let (began, mut tries) = (Instant::now(), 0);
    loop {
        let result = spawn();
        let delay = match result.as_ref().err().and_then(Errno::from_io_error) {
            Some(Errno::TXTBSY) if tries < MAX_ETXTBSY_RETRIES => Duration::from_millis(5),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::AGAIN)
                if began.elapsed() < limit =>
            {
                Duration::from_millis(100)
            }
            _ => return result,
        };
        tries += 1;
        tokio::time::sleep(delay).await;
    }
}

fn spawn(spec: &ProcessSpec) -> io::Result<Child> {
    #[expect(
        clippy::disallowed_methods,
        reason = "only this module spawns processes"
    )]
    let mut command = tokio::process::Command::new(&spec.program);
    command
        .args(&spec.args)
        .env_clear()
        .envs(spec.env.iter().map(|(k, v)| (k, v)));
    if let Some(name) = &spec.called {
        command.arg0(name);
    }
    command.current_dir("/").process_group(0);
    command.stdin(if spec.stdin.is_some() {
        Stdio::piped()
    } else {
        Stdio::null()
    });
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    if let Some((user, group)) = spec.run_as {
        command.gid(group).uid(user);
    }
    command.spawn()
}

fn exec_failure(spec: &ProcessSpec, error: &io::Error) -> ProcessOutput {
    // An error without an errno means a NUL byte in an argument or the environment.
    let number = error
        .raw_os_error()
        .unwrap_or(rustix::io::Errno::INVAL.raw_os_error());
    let exit = ProcessExit::CannotExec(number, error_text(number, error));
    let empty = CapturedOutput::new(spec.output_limit);
    ProcessOutput {
        how: exit,
        stdout: empty.clone(),
        stderr: empty,
        run_ms: 0,
    }
}

/// Returns the OS error message without the number that `io::Error` appends.
fn error_text(number: i32, error: &io::Error) -> String {
    error
        .to_string()
        .replace(&format!(" (os error {number})"), "")
}

fn classify_exit(status: io::Result<ExitStatus>) -> ProcessExit {
    match status {
        Ok(status) => match (status.code(), status.signal()) {
            (Some(code), _) => ProcessExit::Exited(code),
            (None, signal) => ProcessExit::Signaled(signal.unwrap_or(0)),
        },
        Err(error) => {
            let number = error.raw_os_error().unwrap_or(0);
            ProcessExit::CannotExec(number, error_text(number, &error))
        }
    }
}

async fn kill_and_reap(
    program: &Path,
    mut child: Child,
    pid: Option<Pid>,
    kill: KillScope,
    exit: ProcessExit,
) -> ProcessExit {
    if let Some(pid) = pid {
        // The child is not reaped yet, so its PID and group ID cannot have been reused.
        let killed = match kill {
            KillScope::Group => rustix::process::kill_process_group(pid, Signal::KILL),
            KillScope::Process => rustix::process::kill_process(pid, Signal::KILL),
        };
        if let Err(error) = killed {
            let path = program.display();
            tracing::warn!(%path, %error, "failed to kill {path}: {error}");
        }
    }
    if tokio::time::timeout(KILL_WAIT, child.wait()).await.is_err() {
        let path = program.display();
        tracing::warn!(%path, "{path} is still running 5 s after SIGKILL");
        // Reap it whenever it finally exits.
        tokio::spawn(async move { child.wait().await });
    }
    exit
}

/// Returns the description of a signal, as `strsignal` does.
pub fn signal_text(signal: i32) -> String {
    let text = match signal {
        1 => "Hangup",
        2 => "Interrupt",
        3 => "Quit",
        4 => "Illegal instruction",
        5 => "Trace/breakpoint trap",
        6 => "Aborted",
        7 => "Bus error",
        8 => "Floating point exception",
        9 => "Killed",
        10 => "User defined signal 1",
        11 => "Segmentation fault",
        12 => "User defined signal 2",
        13 => "Broken pipe",
        14 => "Alarm clock",
        15 => "Terminated",
        16 => "Stack fault",
        24 => "CPU time limit exceeded",
        25 => "File size limit exceeded",
        31 => "Bad system call",
        other => return format!("Unknown signal {other}"),
    };
    text.to_owned()
}

/// Starts a detached program in its own process group. The program outlives this process and
/// inherits this process's output streams.
///
/// # Errors
/// Fails if it cannot be executed.
pub fn detach(program: &Path, args: &[&OsStr]) -> io::Result<u32> {
    spawn_in_own_group(program, args, false)
}

/// Starts a detached program with its output on `/dev/null`, so that it does not hold this
/// process's output pipes open.
///
/// # Errors
/// Fails if it cannot be executed.
pub fn detach_silent(program: &Path, args: &[&OsStr]) -> io::Result<u32> {
    spawn_in_own_group(program, args, true)
}

fn spawn_in_own_group(program: &Path, args: &[&OsStr], silent: bool) -> io::Result<u32> {
    #[expect(
        clippy::disallowed_methods,
        reason = "only this module spawns processes"
    )]
    let mut command = std::process::Command::new(program);
    command.args(args).stdin(Stdio::null()).process_group(0);
    if silent {
        command.stdout(Stdio::null()).stderr(Stdio::null());
    }
    let child = command.spawn()?;
    let pid = child.id();
    reap_in_background(child).map(|()| pid)
}

/// The standard output and input of a child, as one stream.
pub(crate) type Pipes = tokio::io::Join<tokio::process::ChildStdout, tokio::process::ChildStdin>;

/// Starts a program to talk to. It is killed when the child is dropped.
pub(crate) fn open_pipes(program: &str, args: &[&str]) -> io::Result<(Child, Pipes)> {
    #[expect(
        clippy::disallowed_methods,
        reason = "only this module spawns processes"
    )]
    let mut command = tokio::process::Command::new(program);
    command
        .args(args)
        .env_clear()
        .env("PATH", script::search_path())
        .kill_on_drop(true);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let (output, input) = child
        .stdout
        .take()
        .zip(child.stdin.take())
        .expect("both are pipes");
    Ok((child, tokio::io::join(output, input)))
}

/// Raises the limit of open files from the usual 1,024. Children inherit it, so it stays moderate:
/// some programs close every possible descriptor when they start.
pub fn raise_descriptor_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut files = getrlimit(Resource::Nofile);
    let wanted = files.maximum.map_or(16_384, |it| it.min(16_384));
    files.current = files.current.map(|it| it.max(wanted));
    let _ = setrlimit(Resource::Nofile, files);
}

/// Replaces this process with a program that reads `input`. Returns only if that fails.
pub(crate) fn exec_with_input(program: &Path, args: &[&str], input: &[u8]) -> io::Error {
    use std::os::unix::fs::FileExt as _;
    let file = rustix::fs::memfd_create("input", rustix::fs::MemfdFlags::CLOEXEC);
    let file = file.map(std::fs::File::from).map_err(io::Error::from);
    #[expect(
        clippy::disallowed_methods,
        reason = "only this module spawns processes"
    )]
    let mut command = std::process::Command::new(program);
    match file.and_then(|it| it.write_all_at(input, 0).map(|()| it)) {
        Ok(file) => command.args(args).stdin(file).exec(),
        Err(error) => error,
    }
}

/// Waits for the child on a thread of its own, so that it does not become a zombie.
pub(crate) fn reap_in_background(mut child: std::process::Child) -> io::Result<()> {
    std::thread::Builder::new()
        .name("reaper".into())
        .spawn(move || child.wait())?;
    Ok(())
}

#[cfg(test)]
mod tests;
