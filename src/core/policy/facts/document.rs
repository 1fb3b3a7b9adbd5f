//! Configuration-wide lookups: `id-ref` resolution and the earliest recheck time.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};

use crate::xml::Element;

/// The configuration, with an id index that is built lazily on the first reference.
#[derive(Debug, Default)]
pub(crate) struct IndexedConfig {
    configuration: Option<Element>,
    index: OnceLock<BTreeMap<String, Vec<Element>>>,
}

impl IndexedConfig {
    pub(crate) fn new(configuration: Option<&Element>) -> Self {
        Self {
            configuration: configuration.cloned(),
            index: OnceLock::new(),
        }
    }

    /// Returns the element itself, or the unique element with the same tag that its `id-ref` names
    /// (rules/input §1.10).
    pub(crate) fn resolve<'a>(&'a self, element: &'a Element) -> Option<&'a Element> {
        let Some(id) = element.get("id-ref") else {
            return Some(element);
        };
        let mut same = self
            .index()
            .get(id)?
            .iter()
            .filter(|candidate| candidate.tag() == element.tag());
        let found = same.next()?;
        same.next().is_none().then_some(found)
    }

    fn index(&self) -> &BTreeMap<String, Vec<Element>> {
        self.index.get_or_init(|| {
            let mut index: BTreeMap<String, Vec<Element>> = BTreeMap::new();
            let mut stack: Vec<&Element> = self.configuration.iter().collect();
            while let Some(element) = stack.pop() {
                if let Some(id) = element.get("id") {
                    index
                        .entry(id.to_owned())
                        .or_default()
                        .push(element.clone());
                }
                stack.extend(element.children());
            }
            index
        })
    }
}

/// The earliest future time at which a decision could change (rules/input §2). Any scheduler step
/// may propose a time through a shared reference to the facts. This is the only mutable cell in the
/// facts, and its value only decreases.
#[derive(Debug)]
pub(crate) struct RecheckTime(AtomicI64);

impl Clone for RecheckTime {
    fn clone(&self) -> Self {
        Self(AtomicI64::new(self.0.load(Ordering::Relaxed)))
    }
}

impl Default for RecheckTime {
    fn default() -> Self {
        Self(AtomicI64::new(i64::MAX))
    }
}

impl RecheckTime {
    pub(crate) fn propose(&self, now_s: i64, at_s: i64) {
        if at_s > now_s {
            self.0.fetch_min(at_s, Ordering::Relaxed);
        }
    }

    pub(crate) fn earliest(&self) -> Option<i64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|&at| at != i64::MAX)
    }
}
