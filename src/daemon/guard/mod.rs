//! The guard stops what a dead or frozen daemon left running, before anyone else may take it over.
//! Enters: [`Word`]s of its daemon: until when the run lease lasts, what may run here and how it is stopped.
//! Leaves: at worst, the daemon killed, its agents killed, and everything stopped.
//! May touch: its socket, its lock and its marks in the node's directory; processes of this node; its slots on shared disks; the
//! machine's power.
//!
//! It is a process of its own, small and idle. When the lease has run out and the daemon is unresponsive, or misses a
//! resource's deadline, the guard kills the daemon (so that it does not resume with outdated commands) and carries out
//! the stop plan. It outlives the daemon: a restarted one finds it by its socket. A restarted guard finds its journal.
//!
//! Where the node has a watchdog, the guard feeds it: while the lease lasts, while what runs may go on without one, and
//! while certainly nothing runs. So a node that cannot stop what it runs, whatever the reason, is reset by its timeout
//! after its lease ran out, also when daemon and guard are frozen both.
//!
//! Where the node has a slot on shared disks (sbd), the guard reads it, and ends the machine when that is what stands there, or
//! when neither its disks nor its peers can tell that nobody ordered it.
//!
//! ```text
//!   executor ── may run / gone, before each start ──► feeder ──► socket ──► watch ──► stops
//!   router ──── lease, a few times per lease ────────►
//! ```

mod end;
mod feeder;
mod journal;
mod listen;
pub(super) mod process;
mod sight;
mod slots;
mod stopping;
mod watch;
mod watchdog;

use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use crate::executor::Invocation;
use crate::node::stop_plan::StopStep;
use crate::terms::{AgentName, RscId};

pub use crate::node::Lease;
pub use feeder::Feeder;
pub(super) use feeder::Renewals;
pub(super) use journal::Journal;
pub use listen::run;
pub use sight::SharedDisk;
pub use slots::Slots;
#[cfg(any(debug_assertions, feature = "simulation"))]
pub(super) use watch::{Verdict, Watch};
pub use watchdog::{Dog, Look, Wanted};

/// What the daemon tells its guard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Word {
    /// The first word of a daemon: its process. Answered by one byte.
    Hello(i32),
    /// A few times per lease.
    Lease(Lease),
    /// From now on this may run here; said before it is started, which waits for the answer of one byte: a word that
    /// lies in the socket of a guard that has just ended has not arrived.
    MayRun(StopCall),
    /// This certainly does not run here.
    Gone(RscId),
    /// The lease was renewed: its end, and when a majority heard the node. No sign that the rest of the daemon works.
    Renewed(u64, u64),
    /// Whether a resource may be promoted; sent before its [`Word::MayRun`].
    Promoted(RscId, bool),
    /// A resource's step of the stop plan, or that it has none any more.
    Step(RscId, Option<StopStep>),
    /// How is the watchdog? Answered by a line: a [`Dog`], or `null` for a node that has none.
    Health,
    /// The cluster counts on the watchdog to have ended this machine: it ends now.
    Reset,
    /// The node leaves in good order: nothing is left to stop.
    Bye,
}

impl Word {
    /// Whether the daemon waits until it has arrived.
    fn is_answered(&self) -> bool {
        matches!(self, Self::Hello(_) | Self::MayRun(_))
    }
}

/// How a resource is stopped.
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

/// Where the guard of this data directory listens.
pub fn socket_of(dir: &Path) -> PathBuf {
    dir.join("guard.sock")
}

/// Whether a guard of this data directory lives: it listens, or stops what ran here, or waits for its machine to be reset.
pub(super) fn is_there(dir: &Path) -> bool {
    let lock = std::fs::File::open(lock_of(&socket_of(dir)));
    lock.is_ok_and(|lock| flock(&lock, FlockOperation::NonBlockingLockShared).is_err())
}

/// Held by the one guard of this data directory as long as it lives.
fn lock_of(socket: &Path) -> PathBuf {
    socket.with_extension("lock")
}
