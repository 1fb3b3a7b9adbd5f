//! Checks the watchdog of the node on which `crm doctor` runs.

use super::{DoctorInput, Finding, Severity};
use crate::fencer::SBD_AGENT;
use crate::show::{self, LocalWatchdog};
use crate::terms::span;

pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let Some(watchdog) = input.cluster.and_then(LocalWatchdog::from_status) else {
        return Vec::new();
    };
    let unprotected = watchdog.problem().map(|what| Finding {
        severity: Severity::Danger,
        kind: "watchdog-ineffective",
        object: watchdog.node.clone(),
        what,
        why: "Nothing resets this node when it hangs or fails to stop a resource.",
        command: format!(
            "systemctl restart systole      (on {}, after correcting [watchdog] device in its systole.toml)",
            watchdog.node
        ),
    });
    let mut found = check_sbd_timeouts(input, watchdog.msgwait_ms());
    found.extend(unprotected);
    found
}

/// Reports SBD devices whose agent times out before `msgwait` has passed.
fn check_sbd_timeouts(input: &DoctorInput<'_>, msgwait_ms: u64) -> Vec<Finding> {
    let facts = input.facts;
    let devices = show::fence_devices(facts).into_iter();
    let devices = devices.filter(|device| device.agent == SBD_AGENT && msgwait_ms > 0);
    let short = devices.filter_map(|device| {
        let params = facts.params(facts.rsc_named(&device.id)?, None);
        let param = |name: &str| params.iter().find(|it| it.0 == name).map(|it| it.1);
        let needed_ms = msgwait_ms + span::ms_or_zero(param("delay"));
        let enough_s = (needed_ms + needed_ms / 5).div_ceil(1_000);
        let id = &device.id;
        let (timeout, command) = match param("pcmk_reboot_timeout") {
            Some(device_timeout) => (
                device_timeout,
                format!("crm resource param {id} set pcmk_reboot_timeout {enough_s}s"),
            ),
            None => (
                &*facts.options.fencing_timeout,
                format!("crm configure property stonith-timeout={enough_s}s"),
            ),
        };
        (span::ms_or_zero(Some(timeout)) <= needed_ms).then(|| Finding {
            severity: Severity::Danger,
            kind: "sbd-timeout",
            object: id.clone(),
            what: format!(
                "{id} times out after {timeout}, but needs {} for the disks' msgwait",
                span::readable(needed_ms)
            ),
            why: "Every fencing attempt fails, so the resources of a lost node are not recovered.",
            command,
        })
    });
    short.collect()
}
