//! Preconditions for enabling two-node mode. Without a fence device neither node could ever
//! continue alone, so each would only be a single point of failure for the other.

use crate::cib::Cib;
use crate::raft::MemberRole;
use crate::raft::types::Member;
use crate::xml::Element;

/// The remedy that always applies: adding a witness.
const ADD_WITNESS_HINT: &str = "add a witness (run `systole token --role witness` here, then `systole join` on a third \
     machine); a small machine is enough, and it can serve many clusters";

/// Checks whether these members may use two-node mode.
pub(crate) fn check_preconditions<'a>(
    cib: &Cib,
    members: impl Iterator<Item = &'a Member>,
) -> Result<(), String> {
    let voters: Vec<&Member> = members.filter(|m| m.role.votes()).collect();
    if voters.len() > 2 {
        return Err(format!(
            "two-node mode is not needed: this cluster has {} voters, so it keeps quorum when \
             one is lost",
            voters.len()
        ));
    }
    if let Some(witness) = voters.iter().find(|m| m.role == MemberRole::Witness) {
        return Err(format!(
            "two-node mode is not needed: this cluster has the witness `{}`",
            witness.name
        ));
    }
    if !is_first_fencing_option_on(cib) {
        return Err(fencing_disabled_message());
    }
    if !has_fence_device(cib) {
        return Err(format!(
            "there is no fence device. In two-node mode a node must fence its peer before it \
             continues alone; with only watchdogs, both nodes would reset. Configure a device \
             (`crm configure primitive fence-NODE stonith:AGENT ...`), or {ADD_WITNESS_HINT}"
        ));
    }
    Ok(())
}

fn has_fence_device(cib: &Cib) -> bool {
    let resources = cib.section("resources");
    resources
        .into_iter()
        .flat_map(Element::descendants)
        .any(|e| e.is("primitive") && e.get("class") == Some("stonith"))
}

/// Explains why two-node mode cannot be enabled without fencing.
pub fn fencing_disabled_message() -> String {
    format!(
        "fencing is off (`stonith-enabled=false`). Two-node mode needs it, because a node cannot \
         tell a dead peer from an unreachable one. Enable fencing, or {ADD_WITNESS_HINT}"
    )
}

/// Whether the first fencing option in the document, if any, is on. This is not the effective
/// value. It decides the outcome of a log entry, so it must be the same in every release and at
/// any time. The daemon checks the effective value before it proposes the entry.
pub fn is_first_fencing_option_on(cib: &Cib) -> bool {
    let sections = cib.section("crm_config").into_iter();
    sections
        .flat_map(|it| it.children_named("cluster_property_set"))
        .flat_map(|set| set.children_named("nvpair"))
        .find(|it| matches!(it.get("name"), Some("fencing-enabled" | "stonith-enabled")))
        .and_then(|pair| pair.get("value"))
        .is_none_or(|value| !matches!(value, "false" | "no" | "off" | "0" | "n"))
}
