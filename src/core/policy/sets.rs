//! Attribute set evaluation for components outside the scheduler, such as alerts. Uses the
//! scheduler's rules and precedence, for one set or for all sets of an element.

use super::NvTable;
use super::facts::document::{IndexedConfig, RecheckTime};
use super::facts::nvset;
use super::facts::rules::{self, RuleInput};
use crate::terms::{DateTime, HealthScores};
use crate::xml::Element;

/// Evaluates a configuration's attribute sets at a fixed time.
#[derive(Debug)]
pub struct SetEvaluator {
    document: IndexedConfig,
    now: DateTime,
}

impl SetEvaluator {
    /// Creates an evaluator that resolves references to sets and rules within `configuration`.
    #[must_use]
    pub fn new(configuration: Option<&Element>, now_s: i64, utc_offset_s: i32) -> Self {
        Self {
            document: IndexedConfig::new(configuration),
            now: DateTime::from_epoch(now_s).at_offset(utc_offset_s),
        }
    }

    /// Merges all sets with this tag in `parent`. A set with a rule applies only if the rule is
    /// satisfied. // rules/input §4
    #[must_use]
    pub fn values(&self, parent: &Element, tag: &str) -> NvTable {
        let blocks =
            nvset::collect_blocks(parent, tag, &self.document, HealthScores::default(), None);
        let (input, recheck) = (RuleInput::at(self.now), RecheckTime::default());
        let mut table = NvTable::new();
        nvset::apply_blocks(&blocks, &input, &self.document, &recheck, &mut table);
        table
    }

    /// Returns the configured names and values of the first applicable set with this tag in
    /// `parent`. A set is applicable if it has no rule or its rule is satisfied. A missing value is
    /// returned as an empty string.
    #[must_use]
    pub fn first(&self, parent: &Element, tag: &str) -> Vec<(String, String)> {
        let sets = parent.children().filter(|child| child.tag() == tag);
        let mut sets = sets.filter_map(|set| self.document.resolve(set));
        let Some(set) = sets.find(|set| self.applies(set)) else {
            return Vec::new();
        };
        let pairs = set.children().filter(|pair| pair.tag() == "nvpair");
        let pairs = pairs.filter_map(|pair| {
            let target = self.document.resolve(pair)?;
            let name = pair.get("name").or_else(|| target.get("name"))?;
            Some((
                name.to_owned(),
                target.get("value").unwrap_or("").to_owned(),
            ))
        });
        pairs.collect()
    }

    fn applies(&self, set: &Element) -> bool {
        let rule = set.children().find(|child| child.tag() == "rule");
        rule.is_none_or(|rule| {
            let (input, recheck) = (RuleInput::at(self.now), RecheckTime::default());
            rules::evaluate_rule(rule, &input, &self.document, &recheck)
        })
    }
}
