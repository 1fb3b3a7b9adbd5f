//! Checks that nodes fenced through SBD actually monitor their slot.

use super::{DoctorInput, Finding, Severity};
use crate::{coordinator, fencer, rpc::NodeHealthReport, show};

pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let mut found = check_unmonitored_slots(input);
    found.extend(input.nodes.iter().filter_map(check_legacy_sbd_disks));
    found
}

/// Returns the SBD fence device for `node`, but only if the node does not monitor its SBD slot. In
/// that case, a request to fence the node with the device would be rejected.
pub(super) fn unmonitored_sbd_device(input: &DoctorInput<'_>, node: &str) -> Option<String> {
    let states = input.cib.status().into_iter();
    let mut states = states.flat_map(|status| status.children_named("node_state"));
    let state = states.find(|state| state.get("uname") == Some(node));
    let monitors_slot = state
        .and_then(coordinator::watched_sbd_disks)
        .is_some_and(|(_, disks)| !disks.is_empty());
    let mut devices = show::fence_devices(input.facts).into_iter();
    let device = devices.find(|it| it.agent == fencer::SBD_AGENT && it.may_fence(node))?;
    (!monitors_slot).then_some(device.id)
}

fn check_unmonitored_slots(input: &DoctorInput<'_>) -> Vec<Finding> {
    let nodes = super::config::cluster_node_names(input).into_iter();
    nodes
        .filter_map(|node| check_node_slot(input, node))
        .collect()
}

fn check_node_slot(input: &DoctorInput<'_>, node: String) -> Option<Finding> {
    let report = input.nodes.iter().find(|report| report.name == node);
    let why = report.and_then(|report| report.disks_unread.clone());
    let Some(device) = unmonitored_sbd_device(input, &node) else {
        return why.map(|why| Finding {
            severity: Severity::Warning,
            kind: "disk-not-read",
            what: format!("{node} does not monitor its SBD slot: {why}"),
            object: node,
            why: "The node's systole.toml lists shared disks, but a poison pill written to them \
             would not fence the node.",
            command: String::new(),
        });
    };
    let command = match why.is_some() {
        true => String::new(),
        false => format!(
            "systemctl restart systole      (on {node}, with [watchdog] device = \"/dev/watchdog\" and [sbd] devices = \
             [\"...\"] in its systole.toml)"
        ),
    };
    let why = why.unwrap_or_else(|| {
        "its systole.toml lists no disk, or the node has not reported one yet".into()
    });
    Some(Finding {
        severity: Severity::Danger,
        kind: "disk-not-read",
        what: format!("{device} can't fence {node}, which does not monitor its SBD slot: {why}"),
        object: node,
        why: "A poison pill on an unmonitored disk has no effect: fencing is rejected, and the \
             node's resources are not recovered.",
        command,
    })
}

/// Reports disks that are configured only for Debian's `sbd`.
fn check_legacy_sbd_disks(report: &NodeHealthReport) -> Option<Finding> {
    let lines = report.sbd_defaults.as_ref()?;
    let node = &report.name;
    Some(Finding {
        severity: Severity::Warning,
        kind: "sbd-defaults",
        object: node.clone(),
        what: format!(
            "/etc/default/sbd or /etc/sysconfig/sbd on {node} lists SBD disks, but its systole.toml does not"
        ),
        why: "Systole replaces the sbd daemon and monitors only the disks listed in systole.toml. \
             The watchdog can't be shared with the sbd daemon.",
        command: format!(
            "systemctl disable --now sbd      (on {node}; then in its systole.toml: {lines})"
        ),
    })
}
