//! Former names of methods that were renamed after a release exported them. Each forwards to its
//! replacement. New code uses the current names.

use std::sync::Mutex;

use crate::cib::Cib;
use crate::clock::Mono;
use crate::guard::{CachedWatchdogStatus, GuardClient, WatchdogStatus};
use crate::terms::{Disks, NodeName};

impl GuardClient {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `release`")]
    pub fn bye(&mut self) {
        self.release()
    }
}

impl WatchdogStatus {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `watched_disks`")]
    pub fn obeys(&self) -> Result<Disks, String> {
        self.watched_disks()
    }
}

impl CachedWatchdogStatus {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `poll`")]
    pub fn look(&mut self, now: Mono, guard_client: &Mutex<GuardClient>) -> bool {
        self.poll(now, guard_client)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `check_timeout`")]
    pub fn compare(&mut self, cib: &Cib, name: &NodeName) {
        self.check_timeout(cib, name)
    }
}
