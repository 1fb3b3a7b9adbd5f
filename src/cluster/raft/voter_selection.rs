//! Automatic voter replacement. A permanently lost voter still counts toward every majority, so a
//! learner replaces it in two steps: the learner is promoted, then the lost voter is demoted. The
//! number of voters is normally odd. An even number means that a replacement is in progress.

use super::types::MemberRole;
use crate::terms::NodeId;

/// A member as seen by the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedMember {
    /// The member's id.
    pub id: NodeId,
    /// The member's role.
    pub role: MemberRole,
    /// The member's failure domain, such as a rack, a room or a power line.
    pub domain: Option<String>,
    /// How long the member has been unresponsive; 0 while it responds.
    pub silent_ms: u64,
}

/// Returns the next role change needed to replace a voter that has been unresponsive for longer
/// than `timeout_ms`. Returns `None` if there is no change to make.
pub fn next_voter_replacement(
    members: &[ObservedMember],
    timeout_ms: u64,
) -> Option<(NodeId, MemberRole)> {
    let voters: Vec<&ObservedMember> = members.iter().filter(|m| m.role.votes()).collect();
    // Two voters are handled by the two-node rules.
    if voters.len() < 3 {
        return None;
    }
    let is_lost = |m: &&&ObservedMember| m.silent_ms > timeout_ms;
    let lost = voters.iter().filter(|m| m.role == MemberRole::Voter);
    let lost = lost.filter(is_lost).max_by_key(|m| (m.silent_ms, m.id))?;
    if voters.len().is_multiple_of(2) {
        return Some((lost.id, MemberRole::Learner));
    }
    let voters_in = |domain: &Option<String>| {
        let shares = |m: &&&ObservedMember| domain.is_some() && m.domain == *domain && !is_lost(m);
        voters.iter().filter(shares).count()
    };
    members
        .iter()
        .filter(|m| m.role == MemberRole::Learner && m.silent_ms == 0)
        .min_by_key(|m| (voters_in(&m.domain), m.id))
        .map(|m| (m.id, MemberRole::Voter))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the next change for members given as `ID:ROLE:DOMAIN:SILENT`.
    fn next(text: &str) -> Option<(u32, MemberRole)> {
        let member = |spec: &str| {
            let mut parts = spec.split(':');
            let mut part = || parts.next().expect("four parts");
            ObservedMember {
                id: part().parse().expect("a number"),
                role: part().parse().expect("a role"),
                domain: Some(part().to_owned()).filter(|d| d != "-"),
                silent_ms: part().parse().expect("a number"),
            }
        };
        let members: Vec<ObservedMember> = text.split_whitespace().map(member).collect();
        next_voter_replacement(&members, 1_000).map(|(id, role)| (id.0, role))
    }

    #[test]
    fn learner_replaces_a_lost_voter_in_two_steps() {
        let healthy = "1:voter:-:0 2:voter:-:0 3:voter:-:900 4:learner:-:0";
        assert_eq!(next(healthy), None);
        let lost = "1:voter:-:0 2:voter:-:0 3:voter:-:1900 4:learner:-:0";
        assert_eq!(next(lost), Some((4, MemberRole::Voter)));
        let half_way = "1:voter:-:0 2:voter:-:0 3:voter:-:1900 4:voter:-:0";
        assert_eq!(next(half_way), Some((3, MemberRole::Learner)));
        let done = "1:voter:-:0 2:voter:-:0 3:learner:-:1900 4:voter:-:0";
        assert_eq!(next(done), None);
    }

    #[test]
    fn promotes_the_learner_in_the_least_used_failure_domain() {
        let racks =
            "1:voter:a:0 2:voter:b:0 3:voter:c:5000 4:learner:a:0 5:learner:b:0 6:learner:c:0";
        assert_eq!(next(racks), Some((6, MemberRole::Voter)));
        let silent =
            "1:voter:a:0 2:voter:b:0 3:voter:c:5000 4:learner:a:0 5:learner:b:0 6:learner:c:200";
        assert_eq!(next(silent), Some((4, MemberRole::Voter)));
    }

    #[test]
    fn no_replacement_for_a_witness_two_voters_or_no_learners() {
        assert_eq!(next("1:voter:-:0 2:voter:-:9000 3:learner:-:0"), None);
        let witness = "1:voter:-:0 2:voter:-:0 3:witness:-:9000 4:learner:-:0";
        assert_eq!(next(witness), None);
        assert_eq!(next("1:voter:-:0 2:voter:-:0 3:voter:-:9000"), None);
    }
}
