//! The guard stops the resources of a dead or frozen daemon before another node may take them over.
//!
//! Inputs: messages ([`GuardMessage`]) from its daemon: when the run lease expires, which resources
//! may be running, and how to stop them.
//! Outputs: in the worst case, kills the daemon and its agents and stops all resources.
//! Side effects: its socket, lock and marker files in the node directory; this node's processes;
//! the nftables tables of its gate;
//! its slots on shared disks; resetting or powering off the machine.
//!
//! The guard is a small, mostly idle process of its own. If the lease has expired and the daemon is
//! unresponsive or misses a resource's deadline, the guard kills the daemon (so that it does not
//! resume with outdated commands) and executes the stop plan. It outlives the daemon: a restarted
//! daemon reconnects to its socket. A restarted guard recovers from its journal.
//!
//! If the node has a watchdog, the guard sends it keepalives while the lease is valid, while the
//! running resources need no lease, or while definitely nothing is running. A node that cannot stop
//! its resources, for any reason, is therefore reset within the watchdog timeout after its lease
//! expired, even if both daemon and guard are frozen.
//!
//! If the node has a slot on shared disks (sbd), the guard polls it. It self-fences on a poison
//! pill, or when neither the disks nor the peers can confirm that none was sent.
//!
//! ```text
//!   executor ── may run / gone, before each start ──► GuardClient ──► socket ──► GuardState
//!   router ──── lease, a few times per lease ────────►
//! ```

mod client;
mod event_loop;
mod gate;
mod isolation;
mod journal;
mod lock;
mod probe;
pub(super) mod process;
mod sbd_poller;
pub(super) mod sbd_state;
mod socket_keeper;
mod stopping;
mod sysrq;
mod watch;
mod watchdog;

pub(crate) use watchdog::watched_disks;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use systole_host::net::gate::Endpoint;

use crate::executor::Invocation;
use crate::node::stop_plan::StopStep;
use crate::presence::LeaseSnapshot;
use crate::terms::{AgentName, RscId};

pub use crate::node::Lease;
pub use client::GuardClient;
pub(super) use client::{GateBarrier, RenewalSender};
pub use event_loop::run;
pub(super) use isolation::{IsolationReport, wanted_coverage};
pub(super) use journal::Journal;
pub(super) use probe::GuardProbe;
pub use sbd_poller::SbdSlots;
pub use sbd_state::SharedDisk;
#[cfg(any(debug_assertions, feature = "simulation"))]
pub(super) use watch::{GateTarget, GuardDecision, GuardState, StopTask};
pub use watchdog::{CachedWatchdogStatus, WatchdogSettings, WatchdogStatus};

/// A message from the daemon to its guard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardMessage {
    /// The daemon's first message, with its PID. Acknowledged with one byte.
    Hello(i32),
    /// The current lease; sent several times per lease period.
    Lease(Lease),
    /// This resource may now be running. The start waits for the one-byte acknowledgement, because
    /// a guard that has just exited would never process a message left in its socket.
    MayRun(StopCall),
    /// This resource is definitely not running here.
    Gone(RscId),
    /// The lease was renewed. The fields are its expiry time and the time when a majority last
    /// heard from the node. The lease thread sends this message, so it does not prove that the rest
    /// of the daemon works.
    Renewed(u64, u64),
    /// No majority has refused the node between these two times.
    Unrefused(u64, u64),
    /// Whether a resource may be promoted; sent before its [`GuardMessage::MayRun`].
    Promoted(RscId, bool),
    /// Sets a resource's step in the stop plan; `None` removes it.
    Step(RscId, Option<StopStep>),
    /// What the gate must cover to cut a resource off; `None` if that is no longer wanted.
    Footprint(RscId, Option<Arc<[Endpoint]>>),
    /// Only in the journal: the gate has closed on these resources after the renewal at this time.
    CutOff(u64, Vec<RscId>),
    /// Requests the watchdog status. The response is one line: a [`WatchdogStatus`], or `null` if
    /// the node has no watchdog.
    Health,
    /// Asks whether the address gate works. The response is one line: `true` or `false`.
    Gate,
    /// Asks whether the gate has yet to cover an address. The response is `true` or `false`.
    GateChanging,
    /// Announces that a new guard takes over after the next [`GuardMessage::Bye`].
    Successor,
    /// The cluster assumes that the watchdog has reset this machine, so reset it now.
    Reset,
    /// The daemon signs off: the node is shutting down cleanly, and nothing is left to stop.
    Bye,
}

impl GuardMessage {
    /// Returns the messages that report a renewal.
    pub(crate) fn for_renewal(lease: &LeaseSnapshot) -> impl Iterator<Item = Self> + use<> {
        let heard = lease.heard.0;
        let proof = lease.unrefused_since.map(|it| Self::Unrefused(it.0, heard));
        std::iter::once(Self::Renewed(lease.until.0, heard)).chain(proof)
    }

    /// Whether the daemon waits for an acknowledgement.
    fn expects_ack(&self) -> bool {
        matches!(self, Self::Hello(_) | Self::MayRun(_) | Self::Successor)
    }
}

/// A message from the daemon that the guard can do without. It is not journaled, and applies only
/// while that daemon lives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum GuardHint {
    /// Whether a resource's recovery waits for a fence device instead of its stop budget.
    AwaitsDevice(RscId, bool),
}

/// A request that is not journaled and does not count as a heartbeat of the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum GuardQuery {
    /// Asks for the addresses that the guard has removed and the daemon has not reported as gone.
    RemovedAddresses,
    /// Asks for an [`IsolationReport`].
    Isolation,
    /// Asks for the guard's [`SettingsDigest`] if it could exit at once, and otherwise for `null`.
    IdleSettings,
}

/// Identifies the watchdog settings of a guard. Only equal binaries can compare it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SettingsDigest(String);

impl SettingsDigest {
    fn of(settings: Option<&WatchdogSettings>) -> Self {
        let parts = settings.map(|it| (&it.device, it.timeout_ms, &it.slots.devices));
        Self(format!("{parts:?}"))
    }
}

/// The agent call that stops a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopCall {
    /// The resource.
    pub rsc: RscId,
    /// Its agent.
    pub agent: AgentName,
    /// The parameters that it was started with.
    pub params: Vec<(String, String)>,
    /// Time limit, in milliseconds.
    pub timeout_ms: u64,
}

impl From<&Invocation> for StopCall {
    fn from(call: &Invocation) -> Self {
        Self {
            rsc: call.rsc.clone(),
            agent: call.agent.clone(),
            params: call.params.clone(),
            timeout_ms: call.timeout_ms,
        }
    }
}

/// Opens the means to reset the host without a watchdog. A daemon with a directory of its own, as in
/// a test, is not entrusted with the host.
fn open_sysrq(paths: &crate::rpc::Paths) -> Option<sysrq::Sysrq> {
    paths.is_system().then(sysrq::Sysrq::open)?.ok()
}

/// Whether the guard resets the host if the stop of something that cannot be killed fails.
pub(super) fn may_reset_host(paths: &crate::rpc::Paths) -> bool {
    open_sysrq(paths).is_some()
}

/// Returns the path of the guard's socket in this data directory.
pub fn socket_path(dir: &Path) -> PathBuf {
    dir.join("guard.sock")
}

/// Whether a guard is alive for this data directory: listening, stopping resources, or waiting for
/// the machine to be reset.
pub(super) fn is_alive(dir: &Path) -> bool {
    let lock = std::fs::File::open(lock_path(&socket_path(dir)));
    lock.is_ok_and(|lock| flock(&lock, FlockOperation::NonBlockingLockShared).is_err())
}

/// Returns the path of the lock that the active guard holds for its lifetime.
fn lock_path(socket: &Path) -> PathBuf {
    socket.with_extension("lock")
}
