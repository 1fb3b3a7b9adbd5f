//! Determines whether quorum survives the loss of some nodes.

use crate::{policy::facts::Facts, rpc::ClusterStatus};

/// The voters and their availability.
pub struct VoterAvailability {
    /// Each voter's name and whether it is online.
    voters: Vec<(String, bool)>,
    /// Whether fencing is available. In a cluster with two voters, one voter may continue alone
    /// after fencing the other.
    fencing: bool,
}

impl VoterAvailability {
    /// Reads the voters of a running cluster. A witness is not in the CIB, so its availability
    /// comes from the network paths.
    pub fn from_status(cluster: Option<&ClusterStatus>, facts: &Facts) -> VoterAvailability {
        let online = |cluster: &ClusterStatus, member: &crate::raft::Member| {
            let node = facts.node_by_name(member.name.as_str());
            let path = cluster.paths.iter().find(|(id, _)| *id == member.id);
            node.map_or_else(
                || !matches!(path, Some((_, None))),
                |node| facts.nodes[node].online,
            )
        };
        let voters = cluster.into_iter().flat_map(|cluster| {
            let voters = cluster.members.iter().filter(|it| it.role.votes());
            voters.map(move |it| (it.name.to_string(), online(cluster, it)))
        });
        VoterAvailability {
            voters: voters.collect(),
            fencing: facts.options.fencing_enabled && facts.fence_device_known,
        }
    }

    /// Returns the number of online voters and the total.
    pub(crate) fn online_and_total(&self) -> (usize, usize) {
        let online = self.voters.iter().filter(|(_, online)| *online);
        (online.count(), self.voters.len())
    }

    /// Whether the cluster has quorum without these nodes; `None` when working on a file.
    pub fn quorate_without(&self, lost: &[String]) -> Option<bool> {
        if self.voters.is_empty() {
            return None;
        }
        let left = self
            .voters
            .iter()
            .filter(|(name, online)| *online && !lost.contains(name))
            .count();
        let all = self.voters.len();
        Some(2 * left > all || (all == 2 && left == 1 && self.fencing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_requires_majority_of_voters() {
        let votes = |voters: &[(&str, bool)], fencing| VoterAvailability {
            voters: voters
                .iter()
                .map(|(name, online)| ((*name).to_owned(), *online))
                .collect(),
            fencing,
        };
        let lost = |names: &[&str]| -> Vec<String> {
            names.iter().map(|name| (*name).to_owned()).collect()
        };
        let three = [("n1", true), ("n2", true), ("n3", true)];
        let all = votes(&three, false);
        assert_eq!(all.quorate_without(&lost(&["n1", "n4"])), Some(true));
        assert_eq!(all.quorate_without(&lost(&["n1", "n2"])), Some(false));
        let one_down = votes(&[("n1", true), ("n2", false), ("n3", true)], true);
        assert_eq!(one_down.quorate_without(&[]), Some(true));
        assert_eq!(one_down.quorate_without(&lost(&["n1"])), Some(false));
        let two = [("n1", true), ("n2", true)];
        assert_eq!(
            votes(&two, true).quorate_without(&lost(&["n1"])),
            Some(true)
        );
        assert_eq!(
            votes(&two, false).quorate_without(&lost(&["n1"])),
            Some(false)
        );
        assert_eq!(votes(&[], false).quorate_without(&lost(&["n1"])), None);
    }
}
