//! Maps cluster options to Pacemaker's daemons. Systole is a single binary, but clients query
//! option metadata by daemon name.

use super::options::{Audience, ClusterOption, OPTIONS};

/// A daemon that has cluster options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Daemon {
    /// The CIB manager.
    Based,
    /// The controller, which joins nodes and executes transitions.
    Controld,
    /// The scheduler.
    Schedulerd,
}

/// Controller options. Options that are not listed here or in `BASED_OPTIONS` belong to the scheduler.
const CONTROLD_OPTIONS: &[&str] = &[
    "dc-version",
    "cluster-infrastructure",
    "cluster-name",
    "dc-deadtime",
    "cluster-recheck-interval",
    "election-timeout",
    "shutdown-escalation",
    "join-integration-timeout",
    "join-finalization-timeout",
    "transition-delay",
    "fencing-reaction",
    "fencing-watchdog-timeout",
    "fencing-max-attempts",
    "load-threshold",
    "node-action-limit",
];
const BASED_OPTIONS: &[&str] = &["enable-acl", "cluster-ipc-limit"];

impl ClusterOption {
    /// Returns the daemon that reads this option.
    pub fn daemon(&self) -> Daemon {
        if CONTROLD_OPTIONS.contains(&self.name) {
            Daemon::Controld
        } else if BASED_OPTIONS.contains(&self.name) {
            Daemon::Based
        } else {
            Daemon::Schedulerd
        }
    }
}

impl Daemon {
    /// Returns the daemon's options in table order.
    pub fn options(self) -> impl Iterator<Item = &'static ClusterOption> {
        OPTIONS
            .iter()
            .filter(move |option| option.daemon() == self && option.audience != Audience::Systole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::config::options::find;

    #[test]
    fn every_named_option_is_in_the_table() {
        for name in CONTROLD_OPTIONS.iter().chain(BASED_OPTIONS) {
            assert!(find(name).is_some_and(|o| o.name == *name), "{name}");
        }
    }
}
