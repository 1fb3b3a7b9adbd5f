//! Maps cluster options to Pacemaker's daemons. Systole is a single binary, but clients query
//! option metadata by daemon name.

use super::options::{ClusterOption, OPTIONS};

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
    /// Returns the daemon's options in table order. Systole's own options are included, because
    /// pcs and crmsh reject an option that no daemon lists.
    pub fn options(self) -> impl Iterator<Item = &'static ClusterOption> {
        OPTIONS.iter().filter(move |option| option.daemon() == self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::config::options::find;

    #[test]
    fn every_option_is_listed_by_one_daemon() {
        let daemons = [Daemon::Based, Daemon::Controld, Daemon::Schedulerd];
        let listed = daemons.into_iter().flat_map(Daemon::options);
        assert_eq!(listed.count(), OPTIONS.len());
    }

    #[test]
    fn every_named_option_is_in_the_table() {
        for name in CONTROLD_OPTIONS.iter().chain(BASED_OPTIONS) {
            assert!(find(name).is_some_and(|o| o.name == *name), "{name}");
        }
    }
}
