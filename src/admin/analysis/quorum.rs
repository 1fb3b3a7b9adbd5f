//! Determines whether quorum survives the loss of some nodes.

use systole_protocol::degradation::Degradation;
use systole_protocol::readiness::{FaultKind, recorded_faults};

use crate::{policy::facts::Facts, rpc::ClusterStatus};

/// The voters and their availability.
#[derive(Default)]
pub struct VoterAvailability {
    /// Each voter's name and whether it is online.
    voters: Vec<(String, bool)>,
    /// Whether fencing is available. In a cluster with two voters, one voter may continue alone
    /// after fencing the other.
    fencing: bool,
    /// Whether two-node mode is on.
    is_two_node: bool,
    /// Online voters whose vote would not count in an election.
    unfit: Vec<String>,
    /// Pairs of nodes between which requests do not get through.
    broken_links: Vec<[String; 2]>,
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
            let voters = cluster
                .members
                .iter()
                .filter(|it| cluster.more.votes(it.id, it.role.votes()));
            voters.map(move |it| (it.name.to_string(), online(cluster, it)))
        });
        let states = facts.status().into_iter().flat_map(|it| it.children());
        let degraded = states.filter(|it| Degradation::read(it).is_some());
        let leaving = facts.nodes.iter().filter(|it| it.shutdown);
        let links = recorded_faults(facts.status())
            .into_iter()
            .filter(|(_, it)| it.kind == FaultKind::Link);
        VoterAvailability {
            voters: voters.collect(),
            is_two_node: cluster.is_some_and(|it| !it.more.lacks_two_node_mode()),
            unfit: degraded
                .filter_map(|it| it.get("uname"))
                .chain(leaving.map(|it| it.name.as_str()))
                .map(str::to_owned)
                .collect(),
            broken_links: links.map(|(node, it)| [node, it.subject]).collect(),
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
        self.has_majority(lost, self.is_two_node && self.fencing)
    }

    /// Whether the cluster has quorum after a clean shutdown of these nodes.
    pub(crate) fn quorate_after_shutdown(&self, leaving: &[String]) -> Option<bool> {
        self.has_majority(leaving, self.is_two_node)
    }

    fn has_majority(&self, lost: &[String], may_continue_alone: bool) -> Option<bool> {
        let fit = self
            .voters
            .iter()
            .filter(|(name, online)| *online && !lost.contains(name) && !self.unfit.contains(name));
        let is_cut = |a: &String, b: &String| {
            a != b
                && self
                    .broken_links
                    .iter()
                    .any(|it| it.contains(a) && it.contains(b))
        };
        let votes = fit
            .clone()
            .map(|(candidate, _)| fit.clone().filter(|(it, _)| !is_cut(candidate, it)).count());
        let (left, all) = (votes.max().unwrap_or(0), self.voters.len());
        (all > 0).then_some(2 * left > all || (all == 2 && left == 1 && may_continue_alone))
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
            is_two_node: true,
            ..VoterAvailability::default()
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
        let mut cut = votes(&three, true);
        cut.broken_links.push(["n1".into(), "n3".into()]);
        assert_eq!(cut.quorate_without(&lost(&["n1"])), Some(true));
        assert_eq!(cut.quorate_without(&lost(&["n2"])), Some(false));
        cut.unfit.push("n3".into());
        assert_eq!(cut.quorate_without(&lost(&["n1"])), Some(false));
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
