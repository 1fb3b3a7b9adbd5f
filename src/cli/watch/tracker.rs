//! Tracks reported differences, so that each is reported once when it appears and once when it is
//! resolved. Only current differences are stored, so memory is bounded by the size of the CIB.

use std::collections::BTreeMap;

use super::decision::{Difference, differing_names};

/// The current differences.
#[derive(Debug, Default)]
pub(crate) struct DifferenceTracker {
    reported: BTreeMap<String, Difference>,
}

/// The changes since the last comparison.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DifferenceChanges {
    /// New or changed differences.
    pub(crate) new: Vec<Difference>,
    /// Names whose differences are resolved.
    pub(crate) gone: Vec<String>,
}

impl DifferenceTracker {
    /// Stores the current differences and returns what changed.
    pub(crate) fn update(&mut self, now: Vec<Difference>) -> DifferenceChanges {
        let current_names = differing_names(&now);
        let gone = self
            .reported
            .keys()
            .filter(|name| !current_names.contains(name.as_str()));
        let gone = gone.cloned().collect();
        let is_new = |it: &&Difference| self.reported.get(&it.about) != Some(it);
        let new = now.iter().filter(is_new).cloned().collect();
        self.reported = now.into_iter().map(|it| (it.about.clone(), it)).collect();
        DifferenceChanges { new, gone }
    }

    /// Returns the number of current differences.
    pub(crate) fn count(&self) -> usize {
        self.reported.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn about(name: &str, theirs: &str) -> Difference {
        Difference {
            about: name.to_owned(),
            theirs: vec![theirs.to_owned()],
            ours: Vec::new(),
        }
    }

    #[test]
    fn reports_difference_when_it_appears_and_resolves() {
        let mut tracker = DifferenceTracker::default();
        let first = tracker.update(vec![about("a", "1"), about("b", "1")]);
        assert_eq!((first.new.len(), first.gone.len()), (2, 0));
        assert_eq!(
            tracker.update(vec![about("a", "1"), about("b", "1")]),
            DifferenceChanges::default()
        );
        let other = tracker.update(vec![about("b", "2")]);
        assert_eq!(other.new, [about("b", "2")]);
        assert_eq!(other.gone, ["a"]);
        assert_eq!(tracker.count(), 1);
        assert_eq!(tracker.update(Vec::new()).gone, ["b"]);
    }
}
