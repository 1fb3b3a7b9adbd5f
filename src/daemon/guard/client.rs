//! The daemon's client for its guard.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use systole_host::control_socket;

use super::isolation::{Coverage, IsolationReport};
use super::{
    GuardHint, GuardMessage, GuardQuery, Lease, SettingsDigest, StopCall, WatchdogStatus,
    socket_path,
};
use crate::clock::{Mono, boot_us};
use crate::executor::Invocation;
use crate::node::stop_plan::StopPlan;
use crate::terms::{RscId, Verb};

/// Timeout for a message to the guard. If it expires, the daemon treats the guard as absent.
const MESSAGE_TIMEOUT: Duration = Duration::from_millis(100);

/// Sends state updates to the guard. A newly connected guard first receives the full state.
#[derive(Debug)]
pub struct GuardClient {
    /// The PID of the daemon, which the guard kills if the daemon misses a deadline.
    pid: i32,
    socket: PathBuf,
    stream: Option<UnixStream>,
    lease: Option<Lease>,
    /// The stop call of each known resource, or `None` if it is not running.
    resources: BTreeMap<RscId, Option<StopCall>>,
    promoted: BTreeSet<RscId>,
    plan: Arc<StopPlan>,
    coverage: Coverage,
    awaiting_device: BTreeSet<RscId>,
    /// Whether the daemon has signed off, so that a missing guard is no longer an error.
    signed_off: bool,
}

impl GuardClient {
    /// Creates a client for the guard that listens in `dir`. The guard will watch the current
    /// process.
    pub fn new(dir: &Path) -> Self {
        Self::for_process(std::process::id().cast_signed(), dir)
    }

    /// Like `new`, but the guard will watch the process `pid`; 0 means no process.
    pub(super) fn for_process(pid: i32, dir: &Path) -> Self {
        Self {
            pid,
            socket: socket_path(dir),
            stream: None,
            lease: None,
            resources: BTreeMap::new(),
            promoted: BTreeSet::new(),
            plan: Arc::default(),
            coverage: Coverage::new(),
            awaiting_device: BTreeSet::new(),
            signed_off: false,
        }
    }

    /// Connects if necessary. Returns whether a guard is connected and has the full state.
    pub fn connect(&mut self) -> bool {
        if self.stream.is_some() {
            return true;
        }
        let Ok(stream) = control_socket::connect_blocking(&self.socket, MESSAGE_TIMEOUT) else {
            return false;
        };
        self.stream = Some(stream);
        let all: Vec<GuardMessage> = std::iter::once(GuardMessage::Hello(self.pid))
            .chain(self.lease.map(GuardMessage::Lease))
            .chain(
                self.plan
                    .iter()
                    .map(|(rsc, step)| GuardMessage::Step(rsc.clone(), Some(step.clone()))),
            )
            .chain(
                self.promoted
                    .iter()
                    .map(|rsc| GuardMessage::Promoted(rsc.clone(), true)),
            )
            .chain(
                self.resources
                    .iter()
                    .map(|(rsc, stop)| resource_message(rsc, stop)),
            )
            .collect();
        all.iter().all(|message| self.send_message(message).is_ok())
            && self.send_device_hints(&BTreeSet::new()).is_ok()
            && self.send_footprints(&Coverage::new()).is_ok()
    }

    /// Sets what the gate of the run lease is to cover.
    pub(crate) fn send_coverage(&mut self, coverage: Coverage) {
        let before = std::mem::replace(&mut self.coverage, coverage);
        let _ = self.send_footprints(&before);
    }

    fn send_footprints(&mut self, before: &Coverage) -> io::Result<()> {
        let all = BTreeSet::from_iter(self.coverage.keys().chain(before.keys()));
        let changed = all
            .into_iter()
            .filter(|it| self.coverage.get(*it) != before.get(*it));
        let messages = Vec::from_iter(
            changed.map(|it| GuardMessage::Footprint(it.clone(), self.coverage.get(it).cloned())),
        );
        messages.iter().try_for_each(|it| self.send_message(it))
    }

    /// Returns `None` if no guard responds in time.
    pub(crate) fn isolation_report(&self) -> Option<IsolationReport> {
        self.request("?", &GuardQuery::Isolation).ok()
    }

    /// Sets the resources whose recovery waits for a fence device.
    pub(crate) fn set_awaiting_device(&mut self, resources: BTreeSet<RscId>) {
        let before = std::mem::replace(&mut self.awaiting_device, resources);
        let _ = self.send_device_hints(&before);
    }

    fn send_device_hints(&mut self, before: &BTreeSet<RscId>) -> io::Result<()> {
        let changed = self.awaiting_device.symmetric_difference(before);
        let hints: Vec<GuardHint> = changed
            .map(|rsc| GuardHint::AwaitsDevice(rsc.clone(), !before.contains(rsc)))
            .collect();
        hints.iter().try_for_each(|hint| self.send(hint, false))
    }

    /// Returns the guard's PID, if connected.
    pub fn guard_pid(&self) -> Option<i32> {
        use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
        let found = getsockopt(self.stream.as_ref()?, PeerCredentials).ok()?;
        Some(found.pid())
    }

    /// Sends the lease; called several times per lease period. Reconnects if necessary.
    ///
    /// # Errors
    /// Fails if there is no guard, unless this daemon has signed off with [`Self::release`].
    pub fn lease(&mut self, lease: Lease) -> io::Result<()> {
        if self.signed_off {
            return Ok(());
        }
        self.lease = Some(lease);
        if !self.connect() {
            return Err(io::Error::other("no guard is listening"));
        }
        self.send_message(&GuardMessage::Lease(lease))
    }

    /// Returns the argument of the last [`Self::lease`].
    pub(crate) fn last_lease(&self) -> Option<Lease> {
        self.lease
    }

    /// Registers the stop call of a resource that may now be running, or unregisters the resource.
    /// Returns true once the guard has received it.
    pub fn resource(&mut self, rsc: &RscId, stop: Option<&Invocation>) -> bool {
        let is_promoted = stop.is_some_and(|call| call.task == Verb::Demote);
        let was_promoted = self.promoted.remove(rsc);
        self.promoted.extend(is_promoted.then(|| rsc.clone()));
        let role =
            (is_promoted || was_promoted).then(|| GuardMessage::Promoted(rsc.clone(), is_promoted));
        let stop = stop.map(StopCall::from);
        if stop.is_none() {
            // The guard forgets its footprint too.
            self.coverage.remove(rsc);
        }
        let message = resource_message(rsc, &stop);
        self.resources.insert(rsc.clone(), stop);
        self.connect()
            && role
                .iter()
                .chain([&message])
                .all(|message| self.send_message(message).is_ok())
    }

    /// Adds the resources that this daemon has registered, and removes those it has unregistered.
    pub(crate) fn apply_registrations(&self, guarded: &mut BTreeSet<RscId>) {
        for (rsc, stop) in &self.resources {
            match stop {
                Some(_) => guarded.insert(rsc.clone()),
                None => guarded.remove(rsc),
            };
        }
    }

    /// Sends the steps that differ from the previous stop plan. On a new connection, sends all
    /// steps.
    pub(crate) fn send_stop_plan(&mut self, plan: Arc<StopPlan>) {
        let before = std::mem::replace(&mut self.plan, Arc::clone(&plan));
        if self.stream.is_none() || Arc::ptr_eq(&before, &plan) {
            return;
        }
        let changed = plan
            .iter()
            .filter(|(rsc, step)| before.get(*rsc) != Some(*step));
        let changed =
            changed.map(|(rsc, step)| GuardMessage::Step(rsc.clone(), Some(step.clone())));
        let removed = before.keys().filter(|rsc| !plan.contains_key(*rsc));
        let mut messages = changed.chain(removed.map(|rsc| GuardMessage::Step(rsc.clone(), None)));
        let _ = messages.try_for_each(|message| self.send_message(&message));
    }

    /// Whether the guard runs a different binary from this daemon, as it does after an upgrade.
    pub(crate) fn is_outdated(&self) -> bool {
        self.runs_other_than(Path::new("/proc/self/exe"))
    }

    /// Whether the guard is known to run a different binary from `program`.
    pub(crate) fn runs_other_than(&self, program: &Path) -> bool {
        let id = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        let guard = self.guard_pid().map(|pid| format!("/proc/{pid}/exe"));
        (guard.and_then(|it| id(it.as_ref())).zip(id(program))).is_some_and(|(a, b)| a != b)
    }

    /// Like [`Self::connect`], but makes an idle guard exit if `is_current` rejects its settings.
    pub(super) fn connect_if(&mut self, is_current: impl FnOnce(SettingsDigest) -> bool) -> bool {
        // A guard with another binary is replaced later anyway.
        if !self.connect() || self.is_outdated() {
            return self.stream.is_some();
        }
        if let Ok(settings) = self.request::<Option<_>>("?", &GuardQuery::IdleSettings) {
            if settings.is_none_or(is_current) {
                return true;
            }
            tracing::info!("replacing an idle guard, whose watchdog settings are outdated");
            let _ = self.send_message(&GuardMessage::Bye);
        }
        self.stream = None;
        false
    }

    /// Makes the guard exit so that a new one can take its place. Returns whether the request was sent.
    pub(crate) fn request_exit(&mut self) -> bool {
        // The response is an empty line.
        let _ = self.request::<()>("?", &GuardMessage::Successor);
        let is_sent = self.send_message(&GuardMessage::Bye).is_ok();
        self.stream = None;
        is_sent
    }

    /// Returns the guard's watchdog status. Returns `None` if there is no watchdog or no guard.
    pub fn watchdog(&self) -> Option<WatchdogStatus> {
        self.request("", &GuardMessage::Health).ok()?
    }

    /// Returns whether the guard's address gate works, or `None` if no guard says so in time.
    pub(crate) fn has_gate(&self) -> Option<bool> {
        self.request("?", &GuardMessage::Gate).ok()
    }

    /// Returns the addresses that the guard has removed and this daemon has not reported as gone.
    pub(crate) fn removed_addresses(&self) -> Vec<RscId> {
        let response = self.request("?", &GuardQuery::RemovedAddresses);
        response.unwrap_or_default()
    }

    /// Each request has its own connection, so that a late response is not taken for an acknowledgement.
    fn request<T: DeserializeOwned>(
        &self,
        prefix: &str,
        request: &impl Serialize,
    ) -> io::Result<T> {
        control_socket::request_blocking(&self.socket, prefix, request, MESSAGE_TIMEOUT)
    }

    /// Notifies the guard that all resources have stopped and it is no longer needed.
    pub fn release(&mut self) {
        if !(self.connect() && self.send_message(&GuardMessage::Bye).is_ok()) {
            // A slow guard must exit too, or the next daemon would keep it and its settings.
            super::probe::send_request(&self.socket, "", &GuardMessage::Bye);
        }
        self.signed_off = true;
    }

    /// Requests that the guard reset this machine, if it has a watchdog.
    pub fn reset(&mut self) {
        if self.connect() {
            let _ = self.send_message(&GuardMessage::Reset);
        }
    }

    /// Sends a message and, if the guard acknowledges this kind of message, waits for the
    /// acknowledgement.
    fn send_message(&mut self, message: &GuardMessage) -> io::Result<()> {
        self.send(message, message.expects_ack())
    }

    fn send(&mut self, message: &impl Serialize, expects_ack: bool) -> io::Result<()> {
        let line = control_socket::encode("", message)?;
        let Some(stream) = &mut self.stream else {
            return Err(io::Error::other("no guard is listening"));
        };
        let result = stream.write_all(&line).and_then(|()| {
            if expects_ack {
                stream.read_exact(&mut [0])
            } else {
                Ok(())
            }
        });
        if result.is_err() {
            self.stream = None;
        }
        result
    }
}

/// Delays the start of an address until the gate covers it.
#[derive(Debug)]
pub(crate) struct GateBarrier {
    client: GuardClient,
    /// When the gate was last found up to date. Starts that were waiting by then need no request.
    /// Also whether it worked then.
    passed: Mutex<(u64, bool)>,
}

impl GateBarrier {
    pub(crate) fn new(dir: &Path) -> Self {
        Self {
            client: GuardClient::new(dir),
            passed: Mutex::default(),
        }
    }

    /// Blocks while the guard is changing the gate. Call this after it has acknowledged the resource.
    /// Without a gate, an address under the short lease gets a kernel lifetime, unless the
    /// configuration sets `lease` itself.
    pub(crate) fn wait(&self, call: &mut Invocation) -> Result<(), String> {
        if !matches!(call.agent.kind.as_str(), "IPaddr" | "IPaddr2" | "Addresses") {
            return Ok(());
        }
        let (began_us, until) = (boot_us(), Mono::now().plus(call.timeout_ms));
        let mut passed = self.passed.lock().expect("lock is not poisoned");
        while passed.0 <= began_us {
            let asked_at_us = boot_us();
            if matches!(
                self.client.request("?", &GuardMessage::GateChanging),
                Ok(false)
            ) {
                *passed = (asked_at_us, self.client.has_gate() == Some(true));
            } else if Mono::now() < until {
                std::thread::sleep(Duration::from_millis(1));
            } else {
                return Err(
                    "start refused: the guard process on this node (systole guard) has not updated \
                     the address gate; see its messages in the log".to_owned(),
                );
            }
        }
        let has = |name| call.params.iter().any(|it| it.0 == name);
        if !passed.1 && has("CRM_meta_lease_file") && !has("lease") {
            call.params.push(("lease".into(), "true".into()));
        }
        Ok(())
    }
}

/// The lease thread's own connection to the guard. It never blocks.
#[derive(Debug)]
pub(crate) struct RenewalSender {
    socket: PathBuf,
    connection: Option<socket2::Socket>,
}

impl RenewalSender {
    pub(crate) fn new(dir: &Path) -> Self {
        Self {
            socket: socket_path(dir),
            connection: None,
        }
    }

    /// Sends a lease renewal to the guard. If it is lost, the next tick of the daemon's main loop
    /// sends the lease anyway.
    pub(crate) fn send(&mut self, lease: &crate::presence::LeaseSnapshot) {
        let lines = GuardMessage::for_renewal(lease).flat_map(|it| control_socket::encode("", &it));
        let lines: Vec<u8> = lines.flatten().collect();
        let connection = self
            .connection
            .take()
            .or_else(|| connect_nonblocking(&self.socket).ok());
        self.connection = connection.filter(|it| it.send(&lines).is_ok_and(|n| n == lines.len()));
    }
}

pub(super) fn connect_nonblocking(path: &Path) -> io::Result<socket2::Socket> {
    let kind = socket2::Type::STREAM.nonblocking();
    let socket = socket2::Socket::new(socket2::Domain::UNIX, kind, None)?;
    socket.connect(&socket2::SockAddr::unix(path)?)?;
    Ok(socket)
}

fn resource_message(rsc: &RscId, stop: &Option<StopCall>) -> GuardMessage {
    match stop {
        Some(stop) => GuardMessage::MayRun(stop.clone()),
        None => GuardMessage::Gone(rsc.clone()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::net::UnixListener;

    use super::*;
    use crate::terms::AgentName;

    #[test]
    fn sign_off_reaches_a_guard_that_responds_late() {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(socket_path(dir.path())).unwrap();
        GuardClient::for_process(0, dir.path()).release();
        listener.set_nonblocking(true).unwrap();
        let mut received = String::new();
        while let Ok((mut stream, _)) = listener.accept() {
            stream.read_to_string(&mut received).unwrap();
        }
        assert!(received.ends_with("\"Bye\"\n"), "{received}");
    }

    #[test]
    fn address_starts_only_once_the_gate_is_up_to_date() {
        let dir = tempfile::tempdir().unwrap();
        let call = |timeout_ms| Invocation {
            agent: AgentName::new("ocf", Some("heartbeat"), "IPaddr2"),
            rsc: "vip".into(),
            task: Verb::Start,
            params: Vec::new(),
            timeout_ms,
            kill_process_only: false,
        };
        let barrier = GateBarrier::new(dir.path());
        assert!(barrier.wait(&mut call(5)).is_err(), "no guard");
        let listener = UnixListener::bind(socket_path(dir.path())).unwrap();
        let response = Arc::new(Mutex::new("true\n"));
        let current = Arc::clone(&response);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let _ = BufReader::new(&stream).read_line(&mut String::new());
                let _ = stream.write_all(current.lock().unwrap().as_bytes());
            }
        });
        for unsettled in ["true\n", ""] {
            *response.lock().unwrap() = unsettled;
            assert!(barrier.wait(&mut call(50)).is_err());
        }
        *response.lock().unwrap() = "false\n";
        let mut independent = call(60_000);
        independent
            .params
            .push(("CRM_meta_lease_file".into(), "/f".into()));
        assert_eq!(barrier.wait(&mut independent), Ok(()));
        assert_eq!(
            independent.params[1],
            ("lease".into(), "true".into()),
            "this guard has no gate"
        );
    }
}
