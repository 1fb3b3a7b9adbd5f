//! The states of a daemon's exit.

use crate::stop::{ShutdownProgress, UnmanagedCache};

/// How a daemon exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::simulation) enum DaemonExit {
    /// Killed, or shut down with resources still active.
    Killed,
    Reload,
    /// Clean shutdown: the guard exits too.
    Clean,
}

/// How far a daemon is on its way to an exit.
#[derive(Default)]
pub(in crate::simulation) enum Shutdown {
    #[default]
    NotRequested,
    /// A reload waits for the longer address lease, at most until this time.
    ExtendingLease(u64),
    /// A reload waits for running operations, at most until this time.
    Reloading(u64),
    /// The shutdown request is being written, at most until this time.
    Requesting(u64),
    Stopping(ShutdownProgress, UnmanagedCache),
    Exiting,
}

impl Shutdown {
    pub(in crate::simulation) fn is_requested(&self) -> bool {
        !matches!(self, Self::NotRequested)
    }
}
