//! Colocation scores from dependent to primary: the preferences of dependents are taken into
//! account when their primary is placed. Preferences propagate through chains of colocations and
//! are scaled at each link. rules/placement §10.5

use super::super::causes::Cause;
use super::super::facts::ResourceKind;
use super::super::{ColIdx, IdxVec, NodeIdx, NodeTable, RscIdx};
use super::colocation::{ColocationValue, colocation_value, has_influence, this_with, with_this};
use super::{Assigner, criteria};
use crate::terms::Score;

/// Direction and options for merging preferences.
#[derive(Clone, Copy, Default)]
pub(super) struct MergeMode {
    /// If true, follow "this with" colocations to primaries. If false, follow colocations to
    /// dependents.
    pub(super) this_with: bool,
    /// If merging would make a usable node's score negative, set the score to 1 instead, which
    /// keeps the node as a last resort.
    pub(super) nonneg: bool,
    /// Discard a merge that leaves no usable node.
    pub(super) active: bool,
}

/// A table being merged, and the nodes that are kept only as a last resort (see
/// `MergeMode::nonneg`).
#[derive(Clone)]
pub(super) struct MergedScores {
    pub(super) table: NodeTable,
    unusable: Vec<NodeIdx>,
}

impl MergedScores {
    pub(super) fn new(table: NodeTable) -> MergedScores {
        MergedScores {
            table,
            unusable: Vec::new(),
        }
    }
}

/// The best score in a table for each colocation attribute value.
struct BestScores<'a> {
    unset: Option<Score>,
    nodes: IdxVec<NodeIdx, Option<Score>>,
    values: Vec<(&'a str, Option<Score>)>,
}

impl<'a> BestScores<'a> {
    fn new(nodes: usize) -> Self {
        BestScores {
            unset: None,
            nodes: IdxVec::from_fn(nodes, |_| None),
            values: Vec::new(),
        }
    }

    fn add(&mut self, location: ColocationValue<'a>, score: Score) {
        let best = match location {
            ColocationValue::Unset => &mut self.unset,
            ColocationValue::Node(node) => &mut self.nodes[node],
            ColocationValue::Value(value) => {
                let same = |(known, _): &(&str, _)| known.eq_ignore_ascii_case(value);
                let at = self.values.iter().position(same).unwrap_or_else(|| {
                    self.values.push((value, None));
                    self.values.len() - 1
                });
                &mut self.values[at].1
            }
        };
        *best = (*best).max(Some(score));
    }

    fn best(&self, location: ColocationValue<'_>) -> Option<Score> {
        match location {
            ColocationValue::Unset => self.unset,
            ColocationValue::Node(node) => self.nodes[node],
            ColocationValue::Value(value) => {
                let same = |(known, _): &&(&str, _)| known.eq_ignore_ascii_case(value);
                self.values.iter().find(same)?.1
            }
        }
    }
}

/// Converts a score to a scaling factor, in single precision to match Pacemaker's recorded results.
/// rules/placement §21.1
#[expect(clippy::cast_precision_loss, reason = "scores are below 2^24")]
pub(super) fn scaling_factor(score: Score) -> f32 {
    score.value() as f32 / 1_000_000.0
}

impl Assigner<'_> {
    /// Merges the node scores of `from`, multiplied by `scale`, into the table of `target`, and
    /// recurses through the colocations of `from`. Starts a new table if `merged` is `None`. This
    /// is *merge(S, t, T, c, f, mode)* in the placement rules.
    pub(super) fn merge(
        &mut self,
        from: RscIdx,
        target: RscIdx,
        merged: Option<MergedScores>,
        col: Option<ColIdx>,
        scale: f32,
        mode: MergeMode,
    ) -> MergedScores {
        let none = || MergedScores::new(NodeTable::new());
        if self.placement.now.rscs[from].merging {
            return merged.unwrap_or_else(none);
        }
        self.placement.now.rscs[from].merging = true;
        let members = &self.facts.rscs[from].children;
        let result = if let ResourceKind::Group(_) = self.facts.rscs[from].kind {
            let member = if merged.is_some() {
                members.first()
            } else {
                members.last()
            };
            match member {
                Some(member) => self.merge(*member, target, merged, col, scale, mode),
                None => merged.unwrap_or_else(none),
            }
        } else {
            self.merge_one(from, target, merged, col, scale, mode)
        };
        self.placement.now.rscs[from].merging = false;
        result
    }

    fn merge_one(
        &mut self,
        from: RscIdx,
        target: RscIdx,
        merged: Option<MergedScores>,
        col: Option<ColIdx>,
        scale: f32,
        mode: MergeMode,
    ) -> MergedScores {
        let (mut result, target) = match &merged {
            None => (
                MergedScores::new(self.placement.allowed[from].clone()),
                from,
            ),
            Some(before) => (
                self.add_scaled_scores(from, target, before.clone(), col, scale, mode),
                target,
            ),
        };
        if self.any_usable(&result.table) {
            let next = if mode.this_with {
                this_with(self.facts, &self.placement, &self.placement.now, from)
            } else {
                with_this(self.facts, &self.placement, &self.placement.now, from)
            };
            for link in next {
                if !mode.this_with && !has_influence(self.facts, &self.placement, link, None) {
                    continue;
                }
                let colocation = &self.placement.colocations[link];
                let other = if mode.this_with {
                    colocation.primary
                } else {
                    colocation.dependent
                };
                #[expect(clippy::cast_precision_loss, reason = "scores are below 2^24")]
                let next_scale = scale * colocation.score.value() as f32 / 1_000_000.0;
                result = self.merge(
                    other,
                    target,
                    Some(result),
                    Some(link),
                    next_scale,
                    MergeMode {
                        active: true,
                        ..mode
                    },
                );
            }
        } else if mode.active
            && let Some(before) = merged
        {
            return before;
        }
        if mode.nonneg {
            for node in result.unusable.drain(..) {
                if let Some(entry) = result.table.get_mut(node) {
                    entry.score = Score::new(1);
                }
            }
        }
        result
    }

    /// Adds the scaled node scores of `from` to the merged table. rules/placement §10.5.1
    fn add_scaled_scores(
        &self,
        from: RscIdx,
        target: RscIdx,
        mut merged: MergedScores,
        col: Option<ColIdx>,
        scale: f32,
        mode: MergeMode,
    ) -> MergedScores {
        let colocation = col.map(|col| &self.placement.colocations[col]);
        let extended = colocation.and_then(|colocation| {
            let group = self.facts.rscs[from].parent?;
            let later = matches!(self.facts.rscs[group].kind, ResourceKind::Group(_))
                && self.facts.rscs[group].children.first() != Some(&from);
            (colocation.dependent == from && colocation.explicit && later)
                .then(|| self.with_group_locations(from, group))
        });
        let source = extended.as_ref().unwrap_or(&self.placement.allowed[from]);
        let attribute = colocation.map_or("#uname", |colocation| &*colocation.node_attribute);
        let now = &self.placement.now;
        let mut best_scores = BestScores::new(self.facts.nodes.len());
        for (node, entry) in source.iter() {
            if now.available(self.facts, node) {
                let source_value = colocation_value(self.facts, now, attribute, node, from);
                best_scores.add(source_value, entry.score);
            }
        }
        for (node, entry) in merged.table.iter_mut() {
            let target_value = colocation_value(self.facts, now, attribute, node, target);
            let score = best_scores
                .best(target_value)
                .unwrap_or(Score::MINUS_INFINITY);
            if scale < 0.0 && score < Score::ZERO {
                // A negative score times a negative factor would attract the primary to this node.
                // Allow that only if the dependent has a single usable node.
                let is_forced = col.zip(colocation).is_some_and(|(col, colocation)| {
                    let usable = self.placement.allowed[colocation.dependent]
                        .iter()
                        .filter(|(_, entry)| entry.score >= Score::ZERO);
                    self.facts.rscs[colocation.primary].stickiness < -score
                        && has_influence(self.facts, &self.placement, col, None)
                        && usable.count() == 1
                });
                if !is_forced {
                    continue;
                }
            }
            if merged.unusable.contains(&node) {
                continue;
            }
            let added = scale_score(scale, score);
            let sum = added + entry.score;
            if mode.nonneg && sum < Score::ZERO {
                if entry.score > Score::ZERO {
                    entry.score = Score::MINUS_INFINITY;
                    merged.unusable.push(node);
                    continue;
                }
                if entry.score == Score::ZERO {
                    continue;
                }
            }
            entry.score = sum;
        }
        merged
    }

    fn with_group_locations(&self, member: RscIdx, group: RscIdx) -> NodeTable {
        let mut table = self.placement.allowed[member].clone();
        for at in &self.placement.locations[group] {
            let location = &self.constraints.locations[*at];
            if location.role.is_some() {
                continue;
            }
            for (node, score) in &location.nodes {
                criteria::add_location_score(&mut table, *node, *score, location.discovery);
            }
        }
        table
    }

    /// Merges a dependent's preferences into those of the primary about to be assigned.
    /// rules/placement §10.5.3
    pub(super) fn merge_dependent_preferences(&mut self, primary: RscIdx, col: ColIdx) {
        if !has_influence(self.facts, &self.placement, col, None) {
            return;
        }
        let colocation = self.placement.colocations[col].clone();
        let table = std::mem::take(&mut self.placement.allowed[primary]);
        // Colocation loops may read the table during the merge, so leave a copy in place.
        self.placement.allowed[primary] = table.clone();
        let clone = matches!(self.facts.rscs[primary].kind, ResourceKind::Clone(_));
        let mode = MergeMode {
            this_with: false,
            nonneg: clone,
            active: true,
        };
        let result = self.merge(
            colocation.dependent,
            primary,
            Some(MergedScores::new(table)),
            Some(col),
            scaling_factor(colocation.score),
            mode,
        );
        if self.record {
            let cause = Cause::Colocation {
                constraint: colocation.id,
                with: colocation.dependent,
                apart: colocation.score < Score::ZERO,
            };
            self.record_score_changes(primary, &result.table, &cause);
        }
        self.placement.allowed[primary] = result.table;
    }
}

/// Returns `scale * score`, rounded half away from zero. A non-zero product never rounds to 0.
/// rules/placement §10.5.1 step 4
#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    reason = "scores are below 2^24"
)]
fn scale_score(scale: f32, score: Score) -> Score {
    let product = f64::from(scale * score.value() as f32);
    let rounded = if product < 0.0 {
        product - 0.5
    } else {
        product + 0.5
    } as i64;
    let value = match rounded {
        0 if score != Score::ZERO && scale > 0.0 => 1,
        0 if score != Score::ZERO && scale < 0.0 => -1,
        other => other,
    };
    Score::new(value)
}
