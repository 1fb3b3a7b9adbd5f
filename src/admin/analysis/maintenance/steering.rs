//! Directs the services of a drained node to nodes that they will not have to leave again.

use super::survey::Survey;
use crate::analysis::forecast::PlacementMap;
use crate::cib::Cib;
use crate::ops::maintenance::{Ban, Round};
use crate::terms::Role;

/// Returns the services that run, each with the number of its instances and of the promoted ones.
fn extent(placement: &PlacementMap) -> Vec<(&String, usize, usize)> {
    let all = placement.iter().map(|(id, nodes)| {
        let promoted = nodes.values().filter(|it| **it == Role::Promoted);
        (id, nodes.len(), promoted.count())
    });
    all.collect()
}

impl Survey<'_> {
    /// Returns the bans for a drain. The best targets have had their turn; the next best have not
    /// requested one. Bans are used only if they cost no service, and if nothing moves again when
    /// they are lifted, so the operator's preferences win.
    pub(super) fn choose_bans(&self, round: &Round, node: &str) -> Vec<Ban> {
        let Ok(plain) = self.simulate_drain(self.cib, node, &[]) else {
            return Vec::new();
        };
        let holds = |bans: &Vec<Ban>| {
            let Ok(steered) = self.simulate_drain(self.cib, node, bans) else {
                return false;
            };
            let lifted = self.simulate_drain(&Cib::new(steered.cib.clone()), node, &[]);
            extent(&steered.ends) == extent(&plain.ends)
                && lifted.is_ok_and(|it| it.ends == steered.ends)
        };
        let not_done = self.bans(node, |it| !round.is_done(it));
        let waiting = self.bans(node, |it| round.is_waiting(it));
        let mut choices = [not_done, waiting].into_iter().filter(|it| !it.is_empty());
        choices.find(holds).unwrap_or_default()
    }

    fn bans(&self, node: &str, avoids: impl Fn(&str) -> bool) -> Vec<Ban> {
        let members = self.cluster.members.iter().map(|it| it.name.as_str());
        let nodes = members.filter(|it| *it != node && avoids(it));
        let nodes = Vec::from_iter(nodes.map(str::to_owned));
        let tops = (self.interrupted_by(node).into_iter()).filter(|_| !nodes.is_empty());
        tops.map(|top| Ban {
            resource: self.facts.rscs[top].xml_id.to_string(),
            nodes: nodes.clone(),
        })
        .collect()
    }
}
