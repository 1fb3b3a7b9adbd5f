//! The guard's event loop: one thread that waits for messages and deadlines, and intervenes at most
//! once.

use std::io::{ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::gate::{Gate, GateStatus, Gates};
use super::journal::Journal;
use super::watch::{GuardDecision, GuardState, StopTask};
use super::watchdog::{Watchdog, WatchdogSettings, WatchdogStatus};
use super::{GuardHint, GuardMessage, GuardQuery, SettingsDigest, StopCall, lock};
use crate::clock::Mono;

/// Maximum length of a message from the daemon, in bytes. It must fit a stop call with all its
/// parameters.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// Runs `systole guard`: listens on `socket` until the daemon signs off or the guard has to
/// intervene. `stop` kills running agents, stops all resources, and returns whether that definitely
/// succeeded. If `stop` returns false and this node has a `watchdog`, the guard keeps running but
/// sends no more keepalives.
///
/// A second guard blocks here until the first has exited, so nothing starts on this node while
/// earlier resources are being stopped.
///
/// # Errors
/// Fails if the lock or the socket cannot be created.
pub fn run(
    socket: &Path,
    watchdog: Option<&WatchdogSettings>,
    stop: impl Fn(&[StopCall]) -> bool,
) -> std::io::Result<()> {
    serve(
        lock::acquire(socket)?,
        socket,
        watchdog,
        None,
        Gates::default(),
        |job| {
            let calls: Vec<StopCall> = job.tasks.into_iter().map(|task| task.call).collect();
            stop(&calls)
        },
    )
}

/// The resources that the guard stops or demotes in one intervention.
#[derive(Debug)]
pub(super) struct GuardJob {
    pub(super) tasks: Vec<StopTask>,
    /// Whether the guard has killed the daemon and must also kill the daemon's agents.
    pub(super) replaces_daemon: bool,
}

/// Like [`run`], but `stop` receives the order and deadlines of the stop plan, and the guard's
/// state is persisted in the directory `journal`. The kernel enforces the leases through `gates`.
pub(super) fn serve(
    lock: std::fs::File,
    socket: &Path,
    watchdog: Option<&WatchdogSettings>,
    journal: Option<&Path>,
    mut gates: Gates,
    stop: impl Fn(GuardJob) -> bool,
) -> std::io::Result<()> {
    let (mut listener, restorer) = super::socket_keeper::KeptListener::bind(socket)?;
    let mut state = GuardState::new(Mono::now());
    let mut journal = journal.and_then(|dir| open_journal(dir, &mut state));
    if watchdog.is_some() {
        lock_memory();
    }
    let settings = SettingsDigest::of(watchdog);
    let mut watchdog = watchdog.map(|settings| Watchdog::arm(settings, Mono::now()));
    let mut daemons: Vec<DaemonConnection> = Vec::new();
    let stopped = loop {
        gates.update(&state);
        let now = Mono::now();
        let gate_status = gates.short.as_ref().map(Gate::status).unwrap_or_default();
        state.may_suspend = gate_status.is_intact && !daemons.is_empty();
        if let Some(watchdog) = &mut watchdog {
            watchdog.process_disk_polls(now);
        }
        let wakeup_fd = watchdog.as_ref().and_then(Watchdog::wakeup_fd);
        let mut receive = |daemons: &mut Vec<_>, state: &mut _, watchdog: Option<&mut _>| {
            let journal = journal.as_mut();
            process_messages(daemons, state, watchdog, journal, &gates, &settings)
        };
        match state.decide(now) {
            GuardDecision::Wait(until) => {
                let until = next_wake(&state, watchdog.as_ref(), &gates, now, until);
                wait_for_input(listener.get(), &daemons, wakeup_fd, until.since(now).max(1));
            }
            GuardDecision::Leave if !watchdog.as_ref().is_some_and(Watchdog::is_nowayout) => {
                break true;
            }
            GuardDecision::Leave => {
                let keepalive_at = watchdog.as_ref().and_then(Watchdog::next_keepalive_at);
                let until = keepalive_at.unwrap_or(now.plus(1_000));
                wait_for_input(listener.get(), &daemons, wakeup_fd, until.since(now).max(1));
            }
            decision @ (GuardDecision::Act | GuardDecision::RemoveAddresses) => {
                // A message that has just arrived may change the decision.
                if receive(&mut daemons, &mut state, watchdog.as_mut()) {
                    break true;
                }
                if state.decide(Mono::now()) != decision {
                    continue;
                }
                if decision == GuardDecision::RemoveAddresses {
                    remove_addresses(&mut state, &stop);
                    continue;
                }
                // Close the listener, so that a new daemon has to wait for the next guard. Do not
                // unlink the socket, which could block on a frozen file system.
                drop((listener, daemons));
                state.has_successor = false;
                kill_daemon(state.pid);
                let job = GuardJob {
                    tasks: state.tasks(Mono::now()),
                    replaces_daemon: true,
                };
                break gates.maintain_during(&state, || stop(job));
            }
        }
        let now = Mono::now();
        let may_send_keepalive = may_feed(&state, watchdog.as_ref(), now);
        if let Some(watchdog) = watchdog.as_mut().filter(|_| may_send_keepalive) {
            watchdog.feed_if_due(now);
        }
        accept_daemons(listener.get(), &mut daemons);
        if receive(&mut daemons, &mut state, watchdog.as_mut()) {
            match &mut watchdog {
                Some(watchdog) if watchdog.is_nowayout() => watchdog.record_clean_shutdown(),
                _ => break true,
            }
            // A `nowayout` watchdog still needs keepalives, so keep running; the next daemon reuses
            // this guard.
            if !std::mem::take(&mut state.has_successor) {
                state = GuardState::new(Mono::now());
                journal.iter_mut().for_each(Journal::remove);
            }
        }
    };
    drop(restorer);
    if state.has_successor {
        // Other nodes still rely on the gate. The next guard takes it over with the journal.
        (journal, gates) = (None, Gates::default());
    }
    exit(lock, socket, watchdog, journal, gates, stopped)
}

pub(super) fn listen(socket: &Path) -> std::io::Result<UnixListener> {
    let _ = std::fs::remove_file(socket);
    let listener = UnixListener::bind(socket)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn open_journal(dir: &Path, state: &mut GuardState) -> Option<Journal> {
    let opened = Journal::open(dir, state, Mono::now());
    opened
        .inspect_err(|e| {
            tracing::warn!(
                path = %dir.display(),
                error = %e,
                "failed to open the guard's journal in {}; continuing without it: {e}",
                dir.display()
            )
        })
        .ok()
}

fn accept_daemons(listener: &UnixListener, daemons: &mut Vec<DaemonConnection>) {
    while let Ok((stream, _)) = listener.accept() {
        if stream.set_nonblocking(true).is_ok() {
            daemons.push(DaemonConnection {
                stream,
                buffer: Vec::new(),
                open: true,
            });
        }
    }
}

/// Returns the earliest of `until`, the next keepalive and the gate's next timer.
fn next_wake(
    state: &GuardState,
    watchdog: Option<&Watchdog>,
    gates: &Gates,
    now: Mono,
    until: Mono,
) -> Mono {
    let keepalive_at = watchdog.and_then(Watchdog::next_keepalive_at);
    let keepalive_at = keepalive_at.filter(|_| may_feed(state, watchdog, now));
    let gate_at = gates.next_wake(now);
    keepalive_at
        .into_iter()
        .chain(gate_at)
        .fold(until, Mono::min)
}

fn remove_addresses(state: &mut GuardState, stop: impl Fn(GuardJob) -> bool) {
    let job = GuardJob {
        tasks: state.take_address_tasks(),
        replaces_daemon: false,
    };
    if stop(job) {
        state.on_addresses_removed();
    }
}

/// Releases what the guard holds. `stopped` tells whether all resources have stopped.
fn exit(
    lock: std::fs::File,
    socket: &Path,
    watchdog: Option<Watchdog>,
    mut journal: Option<Journal>,
    gates: Gates,
    stopped: bool,
) -> std::io::Result<()> {
    journal.iter_mut().for_each(Journal::remove);
    disarm_or_hang(watchdog, stopped)?;
    let _ = std::fs::remove_file(socket);
    // The next guard must not wait for nftables. If it has taken over the tables, it restores them.
    drop(lock);
    // The gate stays closed on whatever could not be stopped.
    if stopped {
        gates.remove();
    }
    Ok(())
}

/// Whether both the lease state and the shared disks allow a watchdog keepalive.
fn may_feed(state: &GuardState, watchdog: Option<&Watchdog>, now: Mono) -> bool {
    state.may_feed(now) && watchdog.is_some_and(|it| it.may_keep_running(now, state.heard))
}

/// Disarms the watchdog if all resources have stopped. Otherwise never returns, so that the
/// watchdog resets the machine. No keepalive can prevent the reset: this guard sends no more, and a
/// new guard cannot start until this one exits.
fn disarm_or_hang(watchdog: Option<Watchdog>, stopped: bool) -> std::io::Result<()> {
    let Some(mut watchdog) = watchdog else {
        return Ok(());
    };
    // A poison pill may have arrived while resources were being stopped.
    watchdog.process_disk_polls(Mono::now());
    if !watchdog.is_self_fencing() && (stopped || watchdog.next_keepalive_at().is_none()) {
        watchdog.disarm();
        return Ok(());
    }
    let WatchdogStatus {
        device, timeout_ms, ..
    } = watchdog.status(Mono::now());
    if !watchdog.is_self_fencing() {
        tracing::error!(
            %device,
            "failed to stop all resources: watchdog {device} resets this machine within \
             {timeout_ms} ms"
        );
    }
    loop {
        std::thread::sleep(std::time::Duration::from_secs(60));
        tracing::error!(%device, "the watchdog {device} did not reset this machine");
    }
}

/// Locks the binary and its libraries in memory, so that keepalives never wait for a disk. Memory
/// that is only reserved (a gigabyte, for the allocator) is not faulted in.
fn lock_memory() {
    use rustix::mm::{MlockAllFlags, mlockall};
    let locked = mlockall(MlockAllFlags::CURRENT | MlockAllFlags::ONFAULT);
    let locked = locked.map_err(std::io::Error::from);
    if let Err(e) = locked.and_then(|()| prefault_pages()) {
        tracing::info!(
            error = %e,
            "failed to lock the guard in memory, so it may block on disk I/O: {e}; run the daemon \
             as root, or raise its LimitMEMLOCK"
        );
    }
}

/// Touches every file-backed page. An unreadable mapping does not stop the others from being read.
fn prefault_pages() -> std::io::Result<()> {
    const PAGE: usize = 4096;
    let mut all = Ok(());
    let memory = std::fs::File::open("/proc/self/mem")?;
    for line in std::fs::read_to_string("/proc/self/maps")?.lines() {
        let mut fields = line.split_ascii_whitespace();
        let (range, permissions) = (fields.next(), fields.next());
        let is_file = fields.nth(3).is_some_and(|path| path.starts_with('/'));
        if !is_file || !permissions.is_some_and(|permissions| permissions.starts_with('r')) {
            continue;
        }
        let bounds = range.and_then(|range| range.split_once('-'));
        let bounds = bounds.map(|(from, to)| [from, to].map(|end| u64::from_str_radix(end, 16)));
        let Some([Ok(from), Ok(to)]) = bounds else {
            continue;
        };
        let mut pages = (from..to).step_by(PAGE);
        if let Err(e) = pages.try_for_each(|at| memory.read_exact_at(&mut [0], at)) {
            all = Err(e);
        }
    }
    all
}

/// A connection to the current or a previous daemon.
struct DaemonConnection {
    stream: UnixStream,
    buffer: Vec<u8>,
    open: bool,
}

/// Blocks until a message or a poison pill arrives, or for at most `ms`.
fn wait_for_input(
    listener: &UnixListener,
    daemons: &[DaemonConnection],
    wakeup_fd: Option<BorrowedFd<'_>>,
    ms: u64,
) {
    let sources = std::iter::once(listener.as_fd()).chain(wakeup_fd);
    let sources = sources.chain(daemons.iter().map(|d| d.stream.as_fd()));
    let mut fds: Vec<PollFd<'_>> = sources
        .map(|fd: BorrowedFd<'_>| PollFd::from_borrowed_fd(fd, PollFlags::IN))
        .collect();
    let timeout = Timespec {
        tv_sec: (ms / 1000).cast_signed(),
        tv_nsec: ((ms % 1000) * 1_000_000).cast_signed(),
    };
    // EINTR is harmless: the caller rechecks everything.
    let _ = poll(&mut fds, Some(&timeout));
}

/// Processes pending messages from daemons. Returns true if one has signed off cleanly.
fn process_messages(
    daemons: &mut Vec<DaemonConnection>,
    state: &mut GuardState,
    mut watchdog: Option<&mut Watchdog>,
    mut journal: Option<&mut Journal>,
    gates: &Gates,
    settings: &SettingsDigest,
) -> bool {
    let gate_status = gates.short.as_ref().map(Gate::status).unwrap_or_default();
    let mut signed_off = false;
    for daemon in daemons.iter_mut() {
        daemon.read();
        while let Some(end) = daemon.buffer.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = daemon.buffer.drain(..=end).collect();
            // A guard outlives its daemon, so the next daemon may be newer and send unknown
            // messages. A request that expects a response therefore starts with `?`. The guard
            // responds to every request with this prefix, even an unknown one.
            let (expects_response, message) = match line.strip_prefix(b"?") {
                Some(message) => (true, message),
                None => (false, &line[..]),
            };
            if let Ok(hint) = serde_json::from_slice::<GuardHint>(message) {
                state.handle_hint(hint);
                continue;
            }
            if let Ok(query) = serde_json::from_slice(message) {
                let response = match query {
                    GuardQuery::RemovedAddresses => serde_json::to_string(&state.removed_addresses),
                    GuardQuery::Isolation => {
                        let in_tables = gates.run.as_ref().and_then(Gate::endpoints);
                        serde_json::to_string(
                            &state.isolation_report(Mono::now(), in_tables.as_ref()),
                        )
                    }
                    GuardQuery::IdleSettings => {
                        let must_stay = |it: &Watchdog| it.is_nowayout() || it.is_self_fencing();
                        let may_exit = state.is_unused(Mono::now())
                            && !watchdog.as_deref().is_some_and(must_stay);
                        serde_json::to_string(&may_exit.then_some(settings))
                    }
                };
                let response = response.unwrap_or_default() + "\n";
                daemon.open &= daemon.stream.write_all(response.as_bytes()).is_ok();
                continue;
            }
            match serde_json::from_slice::<GuardMessage>(message) {
                Ok(message) => {
                    if let (GuardMessage::Reset, Some(watchdog)) =
                        (&message, watchdog.as_deref_mut())
                    {
                        watchdog.reset(Mono::now());
                    }
                    let response = build_reply(&message, watchdog.as_deref_mut(), gate_status);
                    signed_off |= state.handle_message(Mono::now(), message.clone());
                    if let Some(journal) = &mut journal {
                        journal.record(&message, state);
                    }
                    // A daemon that has stopped reading is not waiting for the response.
                    if !response.is_empty() && daemon.stream.write_all(&response).is_err() {
                        daemon.open = false;
                    }
                }
                Err(e) => {
                    tracing::warn!(error = %e, "the guard ignored an unrecognized message: {e}");
                    // An empty line cannot be mistaken for a real response.
                    if expects_response && daemon.stream.write_all(b"\n").is_err() {
                        daemon.open = false;
                    }
                }
            }
        }
    }
    daemons.retain(|daemon| daemon.open);
    if daemons.is_empty() {
        state.forget_hints();
    }
    signed_off
}

fn build_reply(
    message: &GuardMessage,
    watchdog: Option<&mut Watchdog>,
    gate_status: GateStatus,
) -> Vec<u8> {
    let mut response = match message {
        GuardMessage::Health => {
            let status = watchdog.map(|watchdog| watchdog.status(Mono::now()));
            serde_json::to_vec(&status).unwrap_or_default()
        }
        GuardMessage::Gate => gate_status.is_ready.to_string().into_bytes(),
        GuardMessage::GateChanging => gate_status.is_changing.to_string().into_bytes(),
        message if message.expects_ack() => Vec::new(),
        _ => return Vec::new(),
    };
    response.push(b'\n');
    response
}

impl DaemonConnection {
    fn read(&mut self) {
        let mut chunk = [0; 4096];
        while self.open {
            match self.stream.read(&mut chunk) {
                Ok(0) => self.open = false,
                Ok(n) => self.buffer.extend_from_slice(&chunk[..n]),
                Err(e) if e.kind() == ErrorKind::WouldBlock => return,
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(_) => self.open = false,
            }
            if self.buffer.len() > MAX_MESSAGE_BYTES {
                tracing::warn!("the guard closed a daemon's connection: message too long");
                self.open = false;
                self.buffer.clear();
            }
        }
    }
}

fn kill_daemon(pid: Option<i32>) {
    if let Some(pid) = pid.and_then(rustix::process::Pid::from_raw) {
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::time::Duration;

    use super::super::{GuardClient, Lease};
    use super::*;
    use crate::executor::Invocation;
    use crate::terms::AgentName;
    use crate::wait::until;

    fn stop_invocation(rsc: &str) -> Invocation {
        Invocation {
            agent: AgentName::new("ocf", Some("systole"), "IPaddr2"),
            rsc: rsc.into(),
            task: crate::terms::Verb::Stop,
            params: vec![("ip".into(), "192.0.2.1".into())],
            timeout_ms: 1_000,
            kill_process_only: false,
        }
    }

    fn lease(until: u64) -> Lease {
        Lease {
            until,
            stop_by: until + 100,
            keep: false,
            heard: 0,
        }
    }

    /// Runs a guard against `daemon` and returns the resources it stopped.
    fn run_guard(daemon: impl FnOnce(&Path)) -> Vec<String> {
        let dir = tempfile::tempdir().expect("temporary directory");
        let socket = super::super::socket_path(dir.path());
        let stopped = Mutex::new(Vec::new());
        std::thread::scope(|scope| {
            let guard = scope.spawn(|| {
                run(&socket, None, |calls| {
                    let names = calls.iter().map(|call| call.rsc.to_string());
                    stopped.lock().expect("lock is not poisoned").extend(names);
                    true
                })
            });
            daemon(dir.path());
            guard
                .join()
                .expect("no panic")
                .expect("the guard can use the temporary directory");
        });
        stopped.into_inner().expect("lock is not poisoned")
    }

    #[test]
    fn stops_resources_registered_just_before_the_daemon_froze() {
        let stopped = run_guard(|dir| {
            let mut guard_client = GuardClient::for_process(0, dir);
            until("a connection to the guard", || guard_client.connect());
            guard_client
                .lease(lease(Mono::now().plus(50).0))
                .expect("the guard is listening");
            assert!(guard_client.resource(&"vip".into(), Some(&stop_invocation("vip"))));
            assert!(guard_client.resource(&"db".into(), Some(&stop_invocation("db"))));
            assert!(guard_client.resource(&"db".into(), None));
            // No more messages, but the connection stays open, as with a daemon that received
            // SIGSTOP.
            std::thread::sleep(Duration::from_millis(400));
        });
        assert_eq!(stopped, ["vip"]);
    }

    #[test]
    fn new_guard_receives_the_full_state() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let mut guard_client = GuardClient::for_process(0, dir.path());
        assert!(
            !guard_client.resource(&"vip".into(), Some(&stop_invocation("vip"))),
            "no guard is running yet"
        );
        let socket = super::super::socket_path(dir.path());
        let stopped = Mutex::new(0);
        std::thread::scope(|scope| {
            let guard = scope.spawn(|| {
                run(&socket, None, |calls| {
                    *stopped.lock().unwrap() = calls.len();
                    true
                })
            });
            until("a connection to the guard", || guard_client.connect());
            guard_client
                .lease(lease(Mono::now().plus(20).0))
                .expect("the guard is listening");
            guard
                .join()
                .expect("no panic")
                .expect("the guard can use the temporary directory");
        });
        assert_eq!(stopped.into_inner().unwrap(), 1);
    }

    #[test]
    fn skips_unknown_messages_and_responds_to_unknown_requests() {
        let stopped = run_guard(|dir| {
            let socket = super::super::socket_path(dir);
            until("the guard", || UnixStream::connect(&socket).is_ok());
            let mut daemon = UnixStream::connect(&socket).expect("the guard is listening");
            let limit = Some(Duration::from_secs(10));
            daemon.set_read_timeout(limit).expect("a socket");
            let messages = "{\"Sing\":\"loud\"}\n?{\"Sing\":\"loud\"}\n?\"Health\"\n\"Bye\"\n";
            daemon
                .write_all(messages.as_bytes())
                .expect("the guard reads the messages");
            let mut responses = String::new();
            daemon
                .read_to_string(&mut responses)
                .expect("the guard responds");
            assert_eq!(
                responses, "\nnull\n",
                "each request gets one response, and other messages get none"
            );
        });
        assert_eq!(stopped, [""; 0]);
    }

    #[test]
    fn nowayout_watchdog_gets_keepalives_after_the_daemon_exits() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let device = dir.path().join("dog");
        std::fs::write(device.with_extension("nowayout"), "")
            .expect("the temporary file is writable");
        let settings = WatchdogSettings {
            device: device.clone(),
            timeout_ms: 400,
            ..WatchdogSettings::default()
        };
        let socket = super::super::socket_path(dir.path());
        // This guard never exits.
        std::thread::spawn(move || run(&socket, Some(&settings), |_| true));
        let mut guard_client = GuardClient::for_process(0, dir.path());
        until("a connection to the guard", || guard_client.connect());
        guard_client.release();
        let read_device = || std::fs::read_to_string(&device).expect("the file exists");
        let left = read_device();
        until("a keepalive", || read_device() != left);
        assert!(!read_device().contains("closed"));
        let mut next = GuardClient::for_process(0, dir.path());
        until("a connection from the next daemon", || next.connect());
    }

    /// The daemon keeps sending leases during shutdown. If sending failed, the daemon would start a
    /// new guard unnecessarily.
    #[test]
    fn missing_guard_is_not_an_error_after_sign_off() {
        let stopped = run_guard(|dir| {
            let mut guard_client = GuardClient::for_process(0, dir);
            until("a connection to the guard", || guard_client.connect());
            guard_client.release();
            until("the guard's exit", || !super::super::is_alive(dir));
            guard_client
                .lease(lease(1))
                .expect("a missing guard is not an error");
            assert!(!guard_client.resource(&"vip".into(), Some(&stop_invocation("vip"))));
        });
        assert_eq!(stopped, [""; 0]);
    }

    #[test]
    fn unread_socket_does_not_count_as_a_guard() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let _ended = UnixListener::bind(super::super::socket_path(dir.path()))
            .expect("the temporary file is writable");
        let mut guard_client = GuardClient::for_process(0, dir.path());
        assert!(!guard_client.connect(), "no guard acknowledged the hello");
        assert!(!guard_client.resource(&"vip".into(), Some(&stop_invocation("vip"))));
    }

    #[test]
    fn a_second_guard_waits_until_the_first_has_stopped_everything() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let socket = super::super::socket_path(dir.path());
        let order = Mutex::new(Vec::new());
        let record = |what: &'static str| order.lock().unwrap().push(what);
        let is_guard_alive = || super::super::is_alive(dir.path());
        assert!(!is_guard_alive(), "no guard was started yet");
        std::thread::scope(|scope| {
            let first = scope.spawn(|| {
                run(&socket, None, |_| {
                    std::thread::sleep(Duration::from_millis(200));
                    record("stopped");
                    true
                })
            });
            let mut guard_client = GuardClient::for_process(0, dir.path());
            until("a connection to the first guard", || guard_client.connect());
            guard_client
                .lease(lease(1))
                .expect("the guard is listening");
            guard_client.resource(&"vip".into(), Some(&stop_invocation("vip")));
            until("the closing of the first guard's socket", || {
                !UnixStream::connect(&socket).is_ok()
            });
            assert!(
                is_guard_alive(),
                "a guard that is stopping resources counts as alive"
            );
            let second = scope.spawn(|| {
                run(&socket, None, |_| {
                    record("stopped again");
                    true
                })
            });
            let mut new_client = GuardClient::for_process(0, dir.path());
            until("a connection to the second guard", || new_client.connect());
            record("connected");
            new_client.release();
            first
                .join()
                .unwrap()
                .expect("the guard can use the temporary directory");
            second
                .join()
                .unwrap()
                .expect("the guard can use the temporary directory");
        });
        assert_eq!(order.into_inner().unwrap(), ["stopped", "connected"]);
    }

    /// Emulates the hardware: the machine is reset if the last keepalive is older than the timeout.
    fn is_reset(device: &Path) -> bool {
        let text = std::fs::read_to_string(device).unwrap_or_default();
        let number = |name: &str| {
            let at = text.find(name)? + name.len();
            text[at..].split_whitespace().next()?.parse::<u64>().ok()
        };
        match (number("timeout_ms="), number("fed_at=")) {
            (Some(timeout), Some(read_device)) => Mono::now().since(Mono(read_device)) > timeout,
            _ => false,
        }
    }

    #[test]
    fn watchdog_gets_keepalives_during_the_lease_and_is_disarmed_on_exit() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let socket = super::super::socket_path(dir.path());
        let settings = WatchdogSettings {
            device: dir.path().join("dog"),
            timeout_ms: 1_000,
            ..WatchdogSettings::default()
        };
        std::thread::scope(|scope| {
            let guard = scope.spawn(|| run(&socket, Some(&settings), |_| true));
            let mut guard_client = GuardClient::for_process(0, dir.path());
            until("a connection to the guard", || guard_client.connect());
            let status = guard_client.watchdog().expect("the node has a watchdog");
            assert_eq!((status.timeout_ms, status.why), (1_000, None));
            assert!(guard_client.resource(&"vip".into(), Some(&stop_invocation("vip"))));
            for _ in 0..15 {
                let until = Mono::now().plus(600);
                guard_client
                    .lease(lease(until.0))
                    .expect("the guard is listening");
                std::thread::sleep(Duration::from_millis(100));
                assert!(!is_reset(&settings.device));
            }
            assert!(guard_client.resource(&"vip".into(), None));
            guard_client.release();
            guard
                .join()
                .unwrap()
                .expect("the guard can use the temporary directory");
        });
        let text = std::fs::read_to_string(&settings.device).expect("the file exists");
        assert_eq!(text, "closed\n");
    }

    /// The guard never exits in this case, so the test leaks its thread.
    #[test]
    fn watchdog_resets_the_node_if_a_stop_fails() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let socket = super::super::socket_path(dir.path());
        let settings = WatchdogSettings {
            device: dir.path().join("dog"),
            timeout_ms: 500,
            ..WatchdogSettings::default()
        };
        let (socket_path, device) = (socket.clone(), settings.device.clone());
        std::thread::spawn(move || run(&socket_path, Some(&settings), |_| false));
        let mut guard_client = GuardClient::for_process(0, dir.path());
        until("a connection to the guard", || guard_client.connect());
        guard_client
            .lease(lease(Mono::now().plus(300).0))
            .expect("the guard is listening");
        assert!(guard_client.resource(&"vip".into(), Some(&stop_invocation("vip"))));
        assert!(!is_reset(&device));
        until("the reset", || is_reset(&device));
        // A new guard would send keepalives again, but it must wait for the first, which never
        // exits.
        let mut new_client = GuardClient::for_process(0, dir.path());
        assert!(!new_client.connect());
        assert!(is_reset(&device));
    }
}
