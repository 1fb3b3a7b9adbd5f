//! The faults that the nodes' readiness checks have recorded.

use systole_protocol::readiness::FaultKind;

use super::{DoctorInput, Finding, Severity};
use crate::analysis::readiness::{FaultSummary, current_faults};

/// Returns all findings of this module.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    current_faults(input.cib)
        .into_iter()
        .filter_map(finding)
        .collect()
}

fn finding(fault: FaultSummary) -> Option<Finding> {
    let (nodes, subject) = (fault.nodes.join(", "), &fault.subject);
    let (severity, kind, why, command) = match fault.kind {
        FaultKind::Link => (
            Severity::Danger,
            "link",
            "These nodes cannot form a majority together.",
            format!(
                "check the firewall and the MTU between {subject} and {nodes}, in both directions"
            ),
        ),
        FaultKind::Port => (
            Severity::Warning,
            "port",
            "Only established connections or another port keep these nodes in contact.",
            format!("open these ports on {subject} for {nodes}"),
        ),
        FaultKind::Device => (
            Severity::Danger,
            "fence-device",
            "A failover that needs this device waits for an operator.",
            format!("repair the device, or correct it: crm configure edit {subject}"),
        ),
        FaultKind::Prerequisite | FaultKind::Validation => (
            Severity::Danger,
            "cannot-start",
            "The resource cannot fail over there.",
            format!(
                "repair that on {nodes}, or correct the resource: crm configure edit {subject}"
            ),
        ),
        FaultKind::Misconfigured => (
            Severity::Danger,
            "misconfigured",
            "The cluster may take a healthy service for failed, or a dead one for running.",
            format!("crm configure edit {subject}"),
        ),
        FaultKind::Conflict => (
            Severity::Danger,
            "address-conflict",
            "Clients reach either host.",
            format!(
                "remove the address from that host, or choose another: crm configure edit {subject}"
            ),
        ),
        FaultKind::StrayUnit => (
            Severity::Danger,
            "unit-stray",
            "Two instances may damage shared data.",
            format!("systemctl stop UNIT      (on {nodes})"),
        ),
        FaultKind::EnabledUnit => (
            Severity::Warning,
            "unit-enabled",
            "The cluster then also stops the healthy instance, and shared data may be damaged.",
            format!("systemctl disable UNIT      (on {nodes})"),
        ),
        // The health reports give these in more detail.
        FaultKind::Host
        | FaultKind::Software
        | FaultKind::NotTarget
        | FaultKind::Harmless
        | FaultKind::Unknown => {
            return None;
        }
    };
    Some(Finding {
        severity,
        kind,
        object: fault.subject,
        what: fault.text,
        why,
        command,
    })
}
