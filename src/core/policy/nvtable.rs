//! A small sorted table of names and values: attributes, meta-attributes, parameters.
//!
//! The table is copy-on-write, so clones and empty tables do not allocate. Most tables are copied
//! from their source and never modified.

use std::sync::Arc;

pub use crate::terms::Str;

/// Name-value pairs sorted bytewise by name, the order in which attributes are printed and
/// digested.
#[derive(Debug, Clone, Default)]
pub struct NvTable {
    entries: Option<Arc<Vec<(Str, Str)>>>,
}

impl NvTable {
    /// Creates an empty table.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the value for a name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.find(name).ok().map(|at| &*self.pairs()[at].1)
    }

    /// Returns the value for a name as a shared string.
    #[must_use]
    pub fn get_shared(&self, name: &str) -> Option<&Str> {
        self.find(name).ok().map(|at| &self.pairs()[at].1)
    }

    /// Whether the table contains the name.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.find(name).is_ok()
    }

    /// Sets a value, replacing any existing one.
    pub fn set(&mut self, name: impl AsRef<str> + Into<Str>, value: impl Into<Str>) {
        match self.find(name.as_ref()) {
            Ok(at) => self.pairs_mut()[at].1 = value.into(),
            Err(at) => self.pairs_mut().insert(at, (name.into(), value.into())),
        }
    }

    /// Sets several values, replacing existing ones, and reserves space only once.
    pub fn set_all<const N: usize>(&mut self, pairs: [(Str, Str); N]) {
        let mut all = Vec::with_capacity(self.len() + N);
        all.extend_from_slice(self.pairs());
        self.entries = Some(Arc::new(all));
        for (name, value) in pairs {
            self.set(name, value);
        }
    }

    /// Sets a value unless the name exists. Returns whether it was added.
    pub fn add(&mut self, name: impl AsRef<str> + Into<Str>, value: impl Into<Str>) -> bool {
        match self.find(name.as_ref()) {
            Ok(_) => false,
            Err(at) => {
                self.pairs_mut().insert(at, (name.into(), value.into()));
                true
            }
        }
    }

    /// Removes a name and returns its value.
    pub fn remove(&mut self, name: &str) -> Option<Str> {
        self.find(name).ok().map(|at| self.pairs_mut().remove(at).1)
    }

    /// Adds the pairs of `other` whose names are missing from this table.
    pub fn add_missing(&mut self, other: &Self) {
        if self.is_empty() {
            self.entries.clone_from(&other.entries);
            return;
        }
        for (name, value) in other.pairs() {
            if let Err(at) = self.find(name) {
                self.pairs_mut()
                    .insert(at, (Arc::clone(name), Arc::clone(value)));
            }
        }
    }

    /// Adds all pairs of `other`, replacing existing values.
    pub fn overwrite(&mut self, other: &Self) {
        for (name, value) in other.pairs() {
            self.set(Arc::clone(name), Arc::clone(value));
        }
    }

    /// Keeps only the pairs that satisfy the predicate.
    pub fn retain(&mut self, mut keep: impl FnMut(&str, &str) -> bool) {
        if self.pairs().iter().any(|(name, value)| !keep(name, value)) {
            self.pairs_mut().retain(|(name, value)| keep(name, value));
        }
    }

    /// Iterates over all pairs in name order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.pairs().iter().map(|(name, value)| (&**name, &**value))
    }

    /// Iterates over all pairs in name order, as cheaply cloneable strings.
    pub fn shared(&self) -> std::slice::Iter<'_, (Str, Str)> {
        self.pairs().iter()
    }

    /// Iterates over the pairs whose name begins with the prefix.
    pub fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let from = self.pairs().partition_point(|(name, _)| &**name < prefix);
        self.pairs()[from..]
            .iter()
            .map(|(name, value)| (&**name, &**value))
            .take_while(move |(name, _)| name.starts_with(prefix))
    }

    /// Returns the number of pairs.
    #[must_use]
    pub fn len(&self) -> usize {
        self.pairs().len()
    }

    /// Whether the table is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pairs().is_empty()
    }

    fn pairs(&self) -> &[(Str, Str)] {
        self.entries.as_ref().map_or(&[], |pairs| pairs.as_slice())
    }

    /// Returns the pairs mutably, copying them first if they are shared.
    fn pairs_mut(&mut self) -> &mut Vec<(Str, Str)> {
        Arc::make_mut(self.entries.get_or_insert_default())
    }

    fn find(&self, name: &str) -> Result<usize, usize> {
        self.pairs()
            .binary_search_by(|(existing, _)| (**existing).cmp(name))
    }
}

/// If a name occurs more than once, the last pair wins.
impl FromIterator<(Str, Str)> for NvTable {
    fn from_iter<I: IntoIterator<Item = (Str, Str)>>(pairs: I) -> Self {
        let mut pairs: Vec<(Str, Str)> = pairs.into_iter().collect();
        pairs.sort_by(|(a, _), (b, _)| a.cmp(b));
        pairs.dedup_by(|later, kept| {
            let same = later.0 == kept.0;
            if same {
                std::mem::swap(later, kept);
            }
            same
        });
        Self {
            entries: (!pairs.is_empty()).then(|| Arc::new(pairs)),
        }
    }
}

impl PartialEq for NvTable {
    fn eq(&self, other: &Self) -> bool {
        self.pairs() == other.pairs()
    }
}

impl Eq for NvTable {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_pair_wins_for_duplicate_names() {
        let pairs = [("b", "1"), ("a", "2"), ("b", "3"), ("c", "4"), ("b", "5")];
        let table: NvTable = pairs
            .map(|(name, value)| (name.into(), value.into()))
            .into_iter()
            .collect();
        let all: Vec<_> = table.iter().collect();
        assert_eq!(all, [("a", "2"), ("b", "5"), ("c", "4")]);
        assert!(NvTable::from_iter([]).is_empty());
    }
}
