//! Makes a tool wait for the probes that follow a reload. Until then the CIB shows the node's
//! resources as stopped, and clients such as `pcs resource disable --safe` would act on that.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::cib::Cib;
use crate::clock;
use crate::coordinator::ownership;

/// Counted from the node's join.
const LONGEST_WAIT_S: i64 = 10;
static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Enables the wait for this process.
pub fn await_probes() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Pauses and returns true, if the CIB should be read again.
pub(super) fn pause_if_unprobed(cib: &Cib) -> bool {
    let waits = IS_ENABLED.load(Ordering::Relaxed) && has_unprobed_owner(cib) && !is_agent();
    if waits {
        std::thread::sleep(Duration::from_millis(100));
    }
    waits
}

fn has_unprobed_owner(cib: &Cib) -> bool {
    let mut states = cib
        .status()
        .into_iter()
        .flat_map(|it| it.children_named("node_state"));
    states.any(|state| {
        let joined = state.get("crmd").and_then(|it| it.parse::<i64>().ok());
        let is_probed = |id: &str| {
            let history = state
                .descend(&["lrm", "lrm_resources"])
                .and_then(|it| it.child_by_id("lrm_resource", id));
            history.is_some_and(|it| {
                it.children().any(|op| {
                    op.get("op-status") != Some("-1") || op.get("operation") != Some("monitor")
                })
            })
        };
        joined.is_some_and(|at| (-1..LONGEST_WAIT_S).contains(&clock::wall_s().saturating_sub(at)))
            && ownership::owners_on(cib, state.id().unwrap_or_default())
                .any(|it| !is_probed(it.resource()))
    })
}

/// A probe must not wait for itself, nor DRBD's I/O for a probe.
fn is_agent() -> bool {
    ["OCF_RESOURCE_INSTANCE", "SYSTOLE_NODE", "DRBD_RESOURCE"]
        .iter()
        .any(|it| std::env::var_os(it).is_some())
        || std::fs::read_to_string("/proc/self/cgroup")
            .is_ok_and(|it| it.contains("/systole.service"))
}
