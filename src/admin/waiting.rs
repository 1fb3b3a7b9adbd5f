//! Interactive waiting. Progress is shown on one terminal line that is redrawn. Ctrl-C only stops
//! the wait: committed changes stay committed, and temporary changes are reverted.

use std::{
    io::{IsTerminal, Write, stderr},
    sync::{
        OnceLock,
        atomic::{AtomicU8, Ordering},
        mpsc,
    },
    time::Duration,
};

use tokio::signal::unix::{SignalKind, signal};

use super::{failure::Failure, out::escape_controls, terminal};
use crate::{clock::Mono, terms::CrmExit};

/// The exit code of a process terminated by Ctrl-C.
const INTERRUPTED_EXIT_CODE: CrmExit = CrmExit(128 + 2);

/// Maximum delay before Ctrl-C is noticed.
const INTERRUPT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An active wait; it ends when this is dropped.
pub struct InterruptibleWait {
    started: Mono,
    terminal: bool,
    /// The current progress line.
    shown: Option<String>,
}

impl InterruptibleWait {
    /// Starts waiting.
    pub fn begin() -> Self {
        ctrl_c::set_action(ctrl_c::Action::StopWaiting);
        Self {
            started: Mono::now(),
            terminal: stderr().is_terminal(),
            shown: None,
        }
    }

    /// Shows the progress line if standard error is a terminal.
    pub fn show_progress(&mut self, what: &str) {
        if !self.terminal {
            return;
        }
        let seconds = Mono::now().since(self.started) / 1000;
        let (columns, _) = terminal::size(stderr());
        let line = terminal::truncate_line(
            &escape_controls(&format!("waiting {seconds} s: {what}")),
            columns,
        );
        if self.shown.as_ref() == Some(&line) {
            return;
        }
        // Nothing can be reported if standard error is closed.
        let _ = write!(stderr(), "\r{line}\x1b[K").and_then(|()| stderr().flush());
        self.shown = Some(line);
    }

    /// Sleeps until the next poll. Fails on Ctrl-C.
    pub fn pause(&self, pause: Duration) -> Result<(), Failure> {
        let mut left = pause;
        loop {
            let now = left.min(INTERRUPT_POLL_INTERVAL);
            std::thread::sleep(now);
            left -= now;
            if ctrl_c::was_pressed() {
                return Err(
                    Failure::new(INTERRUPTED_EXIT_CODE, "wait interrupted").with_hint(
                        "actions that the cluster has started will continue: see crm status",
                    ),
                );
            }
            if left.is_zero() {
                return Ok(());
            }
        }
    }
}

impl Drop for InterruptibleWait {
    fn drop(&mut self) {
        if self.shown.is_some() {
            let _ = write!(stderr(), "\r\x1b[K").and_then(|()| stderr().flush());
        }
        ctrl_c::set_action(ctrl_c::Action::Exit);
    }
}

/// Prompts for a line of input. Returns `None` on Ctrl-C.
pub fn prompt_line(out: &mut dyn Write, prompt: &str) -> std::io::Result<Option<String>> {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    let (input, mut line) = (std::io::stdin(), String::new());
    // Handle Ctrl-C before printing the prompt, since the user may press it immediately.
    let wait = input.is_terminal().then(InterruptibleWait::begin);
    write!(out, "{prompt} ")?;
    out.flush()?;
    if wait.is_some() {
        let step = Timespec {
            tv_sec: 0,
            tv_nsec: i64::from(INTERRUPT_POLL_INTERVAL.subsec_nanos()),
        };
        loop {
            if ctrl_c::was_pressed() {
                // End the prompt's line.
                writeln!(stderr())?;
                return Ok(None);
            }
            let mut ready = [PollFd::new(&input, PollFlags::IN)];
            match poll(&mut ready, Some(&step)) {
                Ok(0) | Err(rustix::io::Errno::INTR) => {}
                Ok(_) => break,
                Err(error) => return Err(error.into()),
            }
        }
    }
    input.read_line(&mut line)?;
    Ok(Some(line))
}

/// Defers termination while a temporary change, such as the stop during a restart, still has to be
/// reverted. While this value exists, only the third signal terminates the process.
pub struct DeferredTermination;

impl DeferredTermination {
    /// Starts deferring termination.
    pub fn begin() -> Self {
        ctrl_c::defer_termination(true);
        Self
    }
}

impl Drop for DeferredTermination {
    fn drop(&mut self) {
        ctrl_c::defer_termination(false);
    }
}

/// While this value exists, this process ignores Ctrl-C. A child process owns the terminal and
/// handles Ctrl-C itself.
pub struct ForegroundChildGuard;

impl ForegroundChildGuard {
    /// Starts ignoring Ctrl-C.
    pub fn begin() -> Self {
        ctrl_c::set_action(ctrl_c::Action::Ignore);
        Self
    }
}

impl Drop for ForegroundChildGuard {
    fn drop(&mut self) {
        ctrl_c::set_action(ctrl_c::Action::Exit);
    }
}

/// Handling of Ctrl-C, termination and hangup signals. The handlers are installed on first use.
mod ctrl_c {
    use super::{AtomicU8, OnceLock, Ordering, SignalKind, Write, mpsc, signal, stderr};

    /// The effect of Ctrl-C.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub(super) enum Action {
        /// Exit immediately; the default.
        Exit,
        /// Stop waiting; a second Ctrl-C exits.
        StopWaiting,
        /// Ignore it; a child process handles it.
        Ignore,
    }

    static ACTION: AtomicU8 = AtomicU8::new(Action::Exit as u8);
    /// Number of signals since the wait or temporary change began.
    static SIGNAL_COUNT: AtomicU8 = AtomicU8::new(0);
    /// Number of temporary changes that still have to be reverted; the web server may have several
    /// at once.
    static DEFERRALS: AtomicU8 = AtomicU8::new(0);
    static HANDLERS_INSTALLED: OnceLock<()> = OnceLock::new();

    pub(super) fn set_action(action: Action) {
        HANDLERS_INSTALLED.get_or_init(listen);
        // Do not reset the signal count while a temporary change still has to be reverted.
        if DEFERRALS.load(Ordering::SeqCst) == 0 {
            SIGNAL_COUNT.store(0, Ordering::SeqCst);
        }
        ACTION.store(action as u8, Ordering::SeqCst);
    }

    pub(super) fn defer_termination(defer: bool) {
        HANDLERS_INSTALLED.get_or_init(listen);
        let others = match defer {
            true => DEFERRALS.fetch_add(1, Ordering::SeqCst),
            false => DEFERRALS.fetch_sub(1, Ordering::SeqCst) - 1,
        };
        if others == 0 {
            SIGNAL_COUNT.store(0, Ordering::SeqCst);
        }
    }

    pub(super) fn was_pressed() -> bool {
        SIGNAL_COUNT.load(Ordering::SeqCst) > 0
    }

    /// Whether the parent process set the signal to be ignored, as shells do for background jobs.
    /// An ignored signal stays ignored.
    fn is_ignored(kind: SignalKind) -> bool {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
        let bit = 1 << (kind.as_raw_value() - 1);
        mask.is_some_and(|mask| mask & bit != 0)
    }

    fn listen() {
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ];
        for kind in kinds.into_iter().filter(|kind| !is_ignored(*kind)) {
            let (ready, listening) = mpsc::channel();
            std::thread::spawn(move || handle_signal(kind, ready));
            // Wait until the handler is installed or its thread has exited.
            let _ = listening.recv();
        }
    }

    fn handle_signal(kind: SignalKind, ready: mpsc::Sender<()>) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build();
        // Without a runtime, Ctrl-C keeps its default effect.
        let Ok(runtime) = runtime else { return };
        runtime.block_on(async move {
            let Ok(mut signals) = signal(kind) else {
                return;
            };
            // Tell `listen` that the handler is installed.
            let _ = ready.send(());
            while signals.recv().await.is_some() {
                let earlier_signals = SIGNAL_COUNT.fetch_add(1, Ordering::SeqCst);
                if should_exit(kind, earlier_signals) {
                    std::process::exit(128 + kind.as_raw_value());
                }
            }
        });
    }

    /// Whether this signal terminates the process, given the number of signals received before it.
    fn should_exit(kind: SignalKind, earlier_signals: u8) -> bool {
        if DEFERRALS.load(Ordering::SeqCst) > 0 {
            if earlier_signals == 1 {
                let message = "\r\x1b[Kreverting the temporary change; interrupt once more to exit and \
                     leave it in place\n";
                // Nothing can be reported if the terminal is closed.
                let _ = stderr().write_all(message.as_bytes());
            }
            return earlier_signals >= 2;
        }
        let action = ACTION.load(Ordering::SeqCst);
        if action == Action::Ignore as u8 {
            // The child handles Ctrl-C; other signals still terminate this process.
            return kind != SignalKind::interrupt();
        }
        action == Action::Exit as u8 || earlier_signals >= 1
    }
}
