//! Notices a network that keeps failing for less than the loss timeout. Nothing fails over then, but
//! clients suffer.

use std::collections::VecDeque;
use std::sync::Mutex;

use systole_cluster::readiness::{Fault, FaultKind};

use crate::clock::Mono;
use crate::presence::LeaseSnapshot;

/// This many interruptions within this time are a fault.
const MIN_COUNT: usize = 4;
const WINDOW_MS: u64 = 120_000;

/// When the majority last heard this node, and the ends of the recent interruptions.
static RECENT: Mutex<(Option<Mono>, VecDeque<Mono>)> = Mutex::new((None, VecDeque::new()));

/// Call this at each renewal of the lease.
pub(crate) fn on_renewal(lease: &LeaseSnapshot) {
    let mut recent = RECENT.lock().expect("lock is not poisoned");
    let gap_ms = recent
        .0
        .replace(lease.heard)
        .map_or(0, |last| lease.heard.since(last));
    if gap_ms > 0 && 3 * gap_ms > lease.until.since(lease.heard) {
        recent.1.push_front(Mono::now());
        recent.1.truncate(MIN_COUNT);
    }
}

pub(super) fn fault(node: &str) -> Option<Fault> {
    let recent = RECENT.lock().expect("lock is not poisoned");
    let cause = format!(
        "{node} keeps losing contact with the other nodes for seconds: check its network link, switch port and load"
    );
    let is_frequent = Mono::now().since(*recent.1.get(MIN_COUNT - 1)?) < WINDOW_MS;
    is_frequent.then(|| Fault::new(FaultKind::Host, "unstable-network", &cause))
}
