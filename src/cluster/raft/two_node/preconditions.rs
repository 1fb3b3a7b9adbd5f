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
    let enabled = read_cluster_option(cib, &["fencing-enabled", "stonith-enabled"])
        .is_none_or(|value| !matches!(value, "false" | "no" | "off" | "0" | "n"));
    if !enabled {
        return Err(format!(
            "fencing is off (`stonith-enabled=false`). Two-node mode needs it, because a node \
             cannot tell a dead peer from an unreachable one. Enable fencing, or {ADD_WITNESS_HINT}"
        ));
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

fn read_cluster_option<'a>(cib: &'a Cib, names: &[&str]) -> Option<&'a str> {
    cib.section("crm_config")?
        .children_named("cluster_property_set")
        .flat_map(|set| set.children_named("nvpair"))
        .find(|pair| pair.get("name").is_some_and(|name| names.contains(&name)))
        .and_then(|pair| pair.get("value"))
}
