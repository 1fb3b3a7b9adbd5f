//! Faults that keep services down or cost a vote now. They are listed before any latent problem.

use super::{DoctorInput, Finding, Severity};
use crate::coordinator::containment;

/// Returns all findings of this module.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let blocks = containment::blocks(input.cib.status()).map(|block| Finding {
        severity: Severity::Danger,
        kind: "failed-stop",
        object: block.resource.to_owned(),
        what: format!("a stop failed, but {}", block.cause()),
        why: "The resource is blocked: it starts nowhere else, and the node cannot shut down cleanly.",
        command: block.remedy(),
    });
    lost_quorum(input)
        .into_iter()
        .chain(blocks)
        .chain(witness_disks(input))
        .collect()
}

/// A witness has no `node_state` in which it could be recorded as degraded.
fn witness_disks(input: &DoctorInput<'_>) -> Vec<Finding> {
    let Some(cluster) = input.cluster else {
        return Vec::new();
    };
    let failed = &cluster.more.peers_without_disk;
    let witnesses = cluster
        .members
        .iter()
        .filter(|it| !it.role.runs_resources());
    (witnesses.map(|it| it.name.as_str()))
        .filter(|name| failed.iter().any(|it| it == name))
        .map(|name| Finding {
            severity: Severity::Danger,
            kind: "witness-disk",
            object: name.to_owned(),
            what: format!("the disk of the witness {name} fails"),
            why: "It cannot vote, so the loss of another node may end quorum.",
            command: format!("check df -h and dmesg on {name}"),
        })
        .collect()
}

fn lost_quorum(input: &DoctorInput<'_>) -> Option<Finding> {
    let cluster = input.cluster.filter(|it| !it.quorate)?;
    let voters = cluster.members.iter().filter(|it| it.role.votes());
    let (present, absent): (Vec<&str>, Vec<&str>) =
        voters.map(|it| it.name.as_str()).partition(|name| {
            input
                .nodes
                .iter()
                .any(|it| it.name == *name && it.silent.is_none())
        });
    let (all, names) = (present.len() + absent.len(), absent.join(", "));
    let last_resort = match cluster.more.is_two_node_mode() {
        true => format!("if it is certainly off: crm node clearstate {names}"),
        false => "only if they are off for good: systole force-quorum".to_owned(),
    };
    Some(Finding {
        severity: Severity::Danger,
        kind: "no-quorum",
        object: "quorum".into(),
        what: format!("no quorum: {} of {all} voters respond", present.len()),
        why: "Nothing is started or recovered, and the configuration cannot be changed.",
        command: match 2 * present.len() > all {
            true => "check that TCP 5405 and TCP and UDP 5406 are open between the voters".into(),
            false => format!("start or reconnect {names}; {last_resort}"),
        },
    })
}
