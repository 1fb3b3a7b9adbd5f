//! What a `node_state` says about a node's resources and SBD disks.

use crate::terms::Disks;
use crate::xml::Element;

/// Returns a node's `lrm_resources` element.
pub fn resources_of(state: &Element) -> Option<&Element> {
    state.child("lrm")?.child("lrm_resources")
}

/// Whether an `lrm_resource` has anything but a successful stop or a negative probe as its latest
/// operation.
pub fn may_run(history: &Element) -> bool {
    let call_id = |op: &&Element| op.get("call-id").and_then(|it| it.parse::<i64>().ok());
    let ops = history
        .children()
        .filter(|it| it.get("interval") == Some("0"));
    let ops = ops.filter(|it| it.get("operation") != Some("notify"));
    // A pending operation has the call id -1.
    let latest = ops.max_by_key(|op| call_id(op).filter(|id| *id >= 0).unwrap_or(i64::MAX));
    latest.is_some_and(|op| {
        !matches!(
            (op.get("operation"), op.get("rc-code")),
            (Some("stop"), Some("0")) | (Some("monitor"), Some("7"))
        )
    })
}

/// Name of the attribute that lists the shared disks on which a node watches its SBD slot.
pub const SBD_DISKS_ATTRIBUTE: &str = "sbd-disks";

/// Returns a node's incarnation and the shared disks on which that incarnation watches its SBD
/// slot. Disks recorded for an earlier incarnation are ignored, because a leader of an older
/// release does not update the attribute.
pub fn watched_sbd_disks(state: &Element) -> Option<(u64, Disks)> {
    let incarnation = state.get("incarnation")?;
    let (recorded_incarnation, disks) = state
        .get(SBD_DISKS_ATTRIBUTE)
        .unwrap_or_default()
        .split_once(':')
        .unwrap_or_default();
    let disks = match recorded_incarnation == incarnation {
        true => disks.parse().ok()?,
        false => Disks::NONE,
    };
    Some((incarnation.parse().ok()?, disks))
}
