//! Checks of a cluster in pair mode.

use super::config::cluster_node_names;
use super::{DoctorInput, Finding, Severity};
use crate::analysis::pair;

/// Returns all findings of this module.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    if !pair::is_enabled(input.cib) {
        return Vec::new();
    }
    let mut found = vec![Finding {
        severity: Severity::Note,
        kind: "pair-mode",
        object: pair::OPTION.into(),
        what: format!("pair mode is on: {}", pair::DESCRIPTION),
        why: "Neither host can prove that the other is down, so resources that hold data are \
             rejected. This report covers only this host.",
        command: "add a witness for the full guarantee: see docs/two-nodes.md".into(),
    }];
    if cluster_node_names(input).len() > 1 {
        found.push(Finding {
            severity: Severity::Danger,
            kind: "pair-joined",
            object: pair::OPTION.into(),
            what: "pair mode is still on, although another host has joined this cluster".into(),
            why: "The addresses cannot move to that host until the files of both are imported.",
            command: "crm import --apply NODE1=FILE1 NODE2=FILE2      (after a witness has joined)"
                .into(),
        });
    }
    for resource in pair::unsupported_resources(input.cib) {
        found.push(Finding {
            severity: Severity::Danger,
            kind: "pair-resource",
            what: resource.to_string(),
            why: "Both hosts can run it at the same time.",
            command: format!("crm resource stop {}", resource.id),
            object: resource.id,
        });
    }
    found.extend(
        pair::problems(input.cib, input.facts)
            .into_iter()
            .map(|it| Finding {
                severity: Severity::Warning,
                kind: it.kind,
                what: it.text,
                command: it.command,
                object: it.object,
                why: "The addresses are safe only while both hosts can serve them alike.",
            }),
    );
    found
}
