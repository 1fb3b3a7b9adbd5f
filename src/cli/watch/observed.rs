//! Compares with the cluster's observed behaviour when no `crm_simulate` is available. Each new CIB
//! shows what started and stopped. A change counts as a difference if our decision for the previous
//! CIB did not include it. The difference is reported for as long as it lasts.
//!
//! ```text
//! CIB 1: vip on n1, n1 in standby     we would move it to n2
//! CIB 2: vip nowhere                  in transit, consistent with our decision
//! CIB 3: vip on n3                    reported until it leaves n3, or we would also place it there
//! ```

use std::collections::BTreeMap;

use crate::{analysis::forecast::PlacementMap, terms::Role};

use super::decision::Difference;

/// The last observed placement and the current differences.
#[derive(Debug, Default)]
pub(crate) struct PlacementObserver {
    before: Option<(PlacementMap, PlacementMap)>,
    differences: BTreeMap<(String, String), Difference>,
}

impl PlacementObserver {
    /// Compares the actual placement (`now`) with ours (`desired`). Returns the current
    /// differences.
    pub(crate) fn observe(&mut self, now: PlacementMap, desired: PlacementMap) -> Vec<Difference> {
        if let Some((before, ours)) = self.before.take() {
            for (rsc, nodes) in &now {
                for (node, role) in nodes {
                    let was = role_on_node(&before, rsc, node);
                    if was != Some(*role) && role_on_node(&ours, rsc, node) != Some(*role) {
                        self.record_difference(
                            rsc,
                            node,
                            format!("{} on {node}", role_label(Some(*role))),
                            role_on_node(&ours, rsc, node),
                        );
                    }
                }
            }
            for (rsc, nodes) in &before {
                for (node, role) in nodes {
                    let stays = role_on_node(&ours, rsc, node) == Some(*role);
                    // A stop is expected for a resource that we would move, but not for one that we
                    // would leave in place.
                    if stays && role_on_node(&now, rsc, node).is_none() {
                        self.record_difference(
                            rsc,
                            node,
                            format!("{} on {node}", role_label(None)),
                            Some(*role),
                        );
                    }
                }
            }
        }
        // A difference is resolved once the actual state matches our current decision.
        self.differences.retain(|(rsc, node), _| {
            role_on_node(&now, rsc, node) != role_on_node(&desired, rsc, node)
        });
        self.before = Some((now, desired));
        let mut found: BTreeMap<String, Difference> = BTreeMap::new();
        for it in self.differences.values() {
            let merged = found.entry(it.about.clone()).or_insert_with(|| Difference {
                about: it.about.clone(),
                theirs: Vec::new(),
                ours: Vec::new(),
            });
            merged.theirs.extend(it.theirs.iter().cloned());
            merged.ours.extend(it.ours.iter().cloned());
        }
        found.into_values().collect()
    }

    fn record_difference(&mut self, rsc: &str, node: &str, theirs: String, ours: Option<Role>) {
        let difference = Difference {
            about: rsc.to_owned(),
            theirs: vec![theirs],
            ours: vec![format!("{} on {node}", role_label(ours))],
        };
        self.differences
            .insert((rsc.to_owned(), node.to_owned()), difference);
    }
}

fn role_on_node(placement: &PlacementMap, rsc: &str, node: &str) -> Option<Role> {
    placement.get(rsc)?.get(node).copied()
}

fn role_label(role: Option<Role>) -> String {
    role.map_or_else(|| "Stopped".to_owned(), |role| role.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placement(of: &[(&str, &str)]) -> PlacementMap {
        let mut placement = PlacementMap::new();
        placement.insert("vip".to_owned(), BTreeMap::new());
        for (rsc, node) in of {
            let nodes = placement.entry((*rsc).to_owned()).or_default();
            nodes.insert((*node).to_owned(), Role::Started);
        }
        placement
    }

    #[test]
    fn reports_different_placement_while_it_lasts() {
        let mut observer = PlacementObserver::default();
        let on = |node| placement(&[("vip", node)]);
        let nowhere = || placement(&[]);
        assert!(observer.observe(on("n1"), on("n2")).is_empty());
        assert!(
            observer.observe(nowhere(), on("n2")).is_empty(),
            "a move in progress is not a difference"
        );
        let found = observer.observe(on("n3"), on("n2"));
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].theirs, ["Started on n3"]);
        assert_eq!(found[0].ours, ["Stopped on n3"]);
        assert_eq!(
            observer.observe(on("n3"), on("n2")),
            found,
            "the difference persists"
        );
        assert!(
            observer.observe(on("n3"), on("n3")).is_empty(),
            "both placements now agree"
        );
    }

    #[test]
    fn matching_placement_is_not_a_difference() {
        let mut observer = PlacementObserver::default();
        let on = |node| placement(&[("vip", node)]);
        for (now, desired) in [("n1", "n2"), ("n2", "n2"), ("n2", "n2")] {
            assert!(observer.observe(on(now), on(desired)).is_empty());
        }
    }

    #[test]
    fn reports_unexpected_stop() {
        let mut observer = PlacementObserver::default();
        let on = placement(&[("vip", "n1")]);
        assert!(observer.observe(on.clone(), on.clone()).is_empty());
        let found = observer.observe(placement(&[]), on.clone());
        assert_eq!(found[0].theirs, ["Stopped on n1"]);
        assert!(
            observer.observe(on.clone(), on).is_empty(),
            "the resource is running again"
        );
    }
}
