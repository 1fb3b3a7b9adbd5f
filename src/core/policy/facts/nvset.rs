//! Attribute sets: blocks of nvpairs merged by precedence (rules/input §4).
//!
//! Blocks are sorted into processing order once; evaluation then walks them and adds the names that
//! are still missing.

use std::sync::Arc;

use super::document::{IndexedConfig, RecheckTime};
use super::rules::{self, RuleInput};
use crate::policy::nvtable::{NvTable, Str};
use crate::terms::{HealthScores, text};
use crate::xml::Element;

/// One block: `meta_attributes`, `instance_attributes`, `utilization`, `cluster_property_set`.
#[derive(Debug, Clone)]
pub(crate) struct NvBlock {
    /// The first rule, if any; the block applies only if the rule is satisfied.
    pub(crate) rule: Option<Element>,
    /// Names and values. `None` stands for `#default`, which removes the name.
    pub(crate) pairs: Vec<(Str, Option<Str>)>,
}

/// Blocks in order of processing.
pub(crate) type NvBlocks = Arc<[NvBlock]>;

/// Returns the blocks of `parent` that have this tag, in processing order. The block whose id is
/// `first` comes first, and the others follow by score. Among equal scores, later blocks come
/// first. // rules/input §4.1, §4.2
pub(crate) fn collect_blocks(
    parent: &Element,
    tag: &str,
    document: &IndexedConfig,
    health: HealthScores,
    first: Option<&str>,
) -> NvBlocks {
    let mut found: Vec<(bool, i32, NvBlock)> = Vec::new();
    for child in parent.children().filter(|child| child.tag() == tag) {
        let Some(block) = document.resolve(child) else {
            continue;
        };
        let score = block.get("score").and_then(|score| health.parse(score));
        let is_first = first.is_some_and(|first| block.get("id") == Some(first));
        let rule = block
            .children()
            .find(|child| child.tag() == "rule")
            .and_then(|rule| document.resolve(rule))
            .cloned();
        let pairs = block
            .children()
            .filter_map(|pair| read_pair(pair, document))
            .collect();
        found.push((
            is_first,
            score.unwrap_or_default().value(),
            NvBlock { rule, pairs },
        ));
    }
    found.reverse();
    found.sort_by_key(|(is_first, score, _)| (!is_first, std::cmp::Reverse(*score)));
    found.into_iter().map(|(_, _, block)| block).collect()
}

// Reads the name and value of an `nvpair`. A pair with `id-ref` takes its value from the referenced
// pair, but may specify its own name. rules/input §4.3, and §3.4 point 1
fn read_pair(pair: &Element, document: &IndexedConfig) -> Option<(Str, Option<Str>)> {
    if pair.tag() != "nvpair" {
        return None;
    }
    let target = document.resolve(pair)?;
    let name = pair.get("name").or_else(|| target.get("name"))?;
    let value = target.get("value")?;
    Some((
        name.into(),
        (!value.eq_ignore_ascii_case("#default")).then(|| value.into()),
    ))
}

/// Whether any block has a rule, which makes its result depend on external input.
pub(crate) fn have_rules(blocks: &[NvBlock]) -> bool {
    blocks.iter().any(|block| block.rule.is_some())
}

/// Adds the blocks' values to the table without overwriting existing names. // rules/input §4.2
pub(crate) fn apply_blocks(
    blocks: &[NvBlock],
    input: &RuleInput<'_>,
    document: &IndexedConfig,
    recheck: &RecheckTime,
    table: &mut NvTable,
) {
    for block in blocks {
        if let Some(rule) = &block.rule
            && !rules::evaluate_rule(rule, input, document, recheck)
        {
            continue;
        }
        for (name, value) in &block.pairs {
            match value {
                None => {
                    table.remove(name);
                }
                Some(value) => {
                    table.add(Arc::clone(name), Arc::clone(value));
                }
            }
        }
    }
}

/// Whether the value is absent or parses as true.
pub(crate) fn unset_or_true(value: Option<&str>) -> bool {
    value.is_none() || text::is_true(value)
}
