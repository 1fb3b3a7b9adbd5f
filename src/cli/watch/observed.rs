//! Compares with the cluster's observed behaviour when no `crm_simulate` is available. Each new CIB
//! shows what started and stopped; any change that our decision on the previous CIB did not include
//! is a difference for as long as it lasts.
//!
//! ```text
//! CIB 1: vip on n1, n1 in standby     we would move it to n2
//! CIB 2: vip nowhere                  in transit, consistent with our decision
//! CIB 3: vip on n3                    reported until vip leaves n3, or we would also place it there
//! ```

use std::collections::BTreeMap;

use crate::{analysis::forecast::PlacementMap, terms::Role};

use super::decision::Difference;

/// The last observed placement and the current differences.
#[derive(Debug, Default)]
pub(crate) struct PlacementObserver {
    before: Option<(PlacementMap, PlacementMap)>,
    differ: BTreeMap<(String, String), Difference>,
}

impl PlacementObserver {
    /// Compares the actual placement (`now`) with ours (`wanted`). Returns the current differences.
    pub(crate) fn observe(&mut self, now: PlacementMap, wanted: PlacementMap) -> Vec<Difference> {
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
        self.differ.retain(|(rsc, node), _| {
            role_on_node(&now, rsc, node) != role_on_node(&wanted, rsc, node)
        });
        self.before = Some((now, wanted));
        let mut found: BTreeMap<String, Difference> = BTreeMap::new();
        for it in self.differ.values() {
            let known = found.entry(it.about.clone()).or_insert_with(|| Difference {
                about: it.about.clone(),
                theirs: Vec::new(),
                ours: Vec::new(),
            });
            known.theirs.extend(it.theirs.iter().cloned());
            known.ours.extend(it.ours.iter().cloned());
        }
        found.into_values().collect()
    }

    fn record_difference(&mut self, rsc: &str, node: &str, theirs: String, ours: Option<Role>) {
        let difference = Difference {
            about: rsc.to_owned(),
            theirs: vec![theirs],
            ours: vec![format!("{} on {node}", role_label(ours))],
        };
        self.differ
            .insert((rsc.to_owned(), node.to_owned()), difference);
    }
}

fn role_on_node(standing: &PlacementMap, rsc: &str, node: &str) -> Option<Role> {
    standing.get(rsc)?.get(node).copied()
}

fn role_label(role: Option<Role>) -> String {
    role.map_or_else(|| "Stopped".to_owned(), |role| role.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(of: &[(&str, &str)]) -> PlacementMap {
        let mut standing = PlacementMap::new();
        standing.insert("vip".to_owned(), BTreeMap::new());
        for (rsc, node) in of {
            let nodes = standing.entry((*rsc).to_owned()).or_default();
            nodes.insert((*node).to_owned(), Role::Started);
        }
        standing
    }

    #[test]
    fn reports_different_placement_while_it_lasts() {
        let mut seen = PlacementObserver::default();
        let on = |node| standing(&[("vip", node)]);
        let nowhere = || standing(&[]);
        assert!(seen.observe(on("n1"), on("n2")).is_empty());
        assert!(
            seen.observe(nowhere(), on("n2")).is_empty(),
            "it is on its way"
        );
        let found = seen.observe(on("n3"), on("n2"));
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].theirs, ["Started on n3"]);
        assert_eq!(found[0].ours, ["Stopped on n3"]);
        assert_eq!(seen.observe(on("n3"), on("n2")), found, "it is still so");
        assert!(
            seen.observe(on("n3"), on("n3")).is_empty(),
            "we would have it there now"
        );
    }

    #[test]
    fn matching_placement_is_not_a_difference() {
        let mut seen = PlacementObserver::default();
        let on = |node| standing(&[("vip", node)]);
        for (now, wanted) in [("n1", "n2"), ("n2", "n2"), ("n2", "n2")] {
            assert!(seen.observe(on(now), on(wanted)).is_empty());
        }
    }

    #[test]
    fn reports_unexpected_stop() {
        let mut seen = PlacementObserver::default();
        let on = standing(&[("vip", "n1")]);
        assert!(seen.observe(on.clone(), on.clone()).is_empty());
        let found = seen.observe(standing(&[]), on.clone());
        assert_eq!(found[0].theirs, ["Stopped on n1"]);
        assert!(seen.observe(on.clone(), on).is_empty(), "it is back");
    }
}
