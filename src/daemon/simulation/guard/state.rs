//! A node's guard process, and the timeouts of its devices.

use crate::guard::sbd_state::SbdState;
use crate::guard::{GateTarget, GuardState};
use crate::terms::Disks;

/// A node's guard process, and the devices that it uses.
#[derive(Debug, Default)]
pub(in crate::simulation) struct Guard {
    /// `None` while no guard runs.
    pub(super) state: Option<GuardState>,
    /// What the kernel's gate enforces, even while the guard is frozen.
    pub(super) gate: Option<GateTarget>,
    /// The same for the run lease.
    pub(super) run_gate: Option<GateTarget>,
    /// What the daemon has last told its state machine about that gate.
    pub(super) verdicts: crate::node::stop_rules::LocalIsolation,
    /// Whether it has killed the daemon and is stopping resources.
    pub(in crate::simulation) is_busy: bool,
    /// The whole machine hangs until this time. Its services and its watchdog keep running.
    pub(in crate::simulation) frozen_until: u64,
    /// When the watchdog was last fed; `None` while it is disarmed.
    pub(super) fed_at: Option<u64>,
    pub(super) sbd: Option<SbdState>,
    pub(super) polled_at: u64,
    /// Whether this node's SBD slot has a poison pill that was written during this boot.
    pub(in crate::simulation) has_pill: bool,
    /// What the daemon last reported about the watchdog and the disks.
    pub(super) reported: Option<Disks>,
}

/// The timeout of each node's watchdog.
pub(in crate::simulation) const WATCHDOG_TIMEOUT_MS: u64 = 5_000;

/// The time that `fence_sbd` waits for a poison pill to take effect.
pub(in crate::simulation) const MSGWAIT_MS: u64 = 2 * WATCHDOG_TIMEOUT_MS;
