//! Traces differences to known changes between Pacemaker 2.1 and 3.0, so that results can be
//! compared with the older version.
//!
//! Each explanation identifies the resources that it affects in a comparison case. Those resources,
//! and all resources linked to them by constraints, are excluded from both results. The rest must
//! match. Some differences are single graph rows with no other effect; these rows are removed
//! individually (`graph_rows.rs`).

use std::collections::BTreeMap;

use crate::xml::Element;

use super::SchedulerResult;
use super::case::{ComparisonCase, TopLevelIds, summary_line_resource};
use super::graph_rows::{action_resource, join_row, split_row, without_probes};
use super::known_changes::{KNOWN_CHANGES, KnownChange};

impl ComparisonCase<'_> {
    /// Returns an explanation that accounts for all differences; `None` if the known changes, even
    /// combined, leave some difference unexplained.
    #[must_use]
    pub fn explain(mut self) -> Option<String> {
        let none = TopLevelIds::new();
        if self.theirs.summary == self.ours.summary
            && self.theirs.scores == self.ours.scores
            && self.matches_except(&none, false)
        {
            return Some("more actions wait for probes (rules/actions §7.2, §20)".to_owned());
        }
        (self.theirs.scores, self.ours.scores) = self.without_rules_on_unusable_nodes();
        if self.matches_except(&none, false) {
            return Some(
                "rules also apply on nodes that cannot run resources (rules/placement §7.4)"
                    .to_owned(),
            );
        }
        let applicable: Vec<(&KnownChange, TopLevelIds)> = KNOWN_CHANGES
            .iter()
            .map(|one| (one, (one.affected)(&self)))
            .filter(|(_, tops)| !tops.is_empty())
            .collect();
        // First try to explain the differences without blaming any of them on tie-breaking.
        for ties in [false, true] {
            let single = applicable
                .iter()
                .find(|(_, tops)| self.matches_except(tops, ties));
            if let Some((one, _)) = single {
                let suffix = if ties {
                    ", which also changes the choice among equally scored nodes"
                } else {
                    ""
                };
                return Some(format!("{}{suffix} ({})", one.what, one.rule));
            }
            let all: TopLevelIds = applicable
                .iter()
                .flat_map(|(_, tops)| tops.clone())
                .collect();
            if applicable.len() > 1 && self.matches_except(&all, ties) {
                return Some("a combination of several known changes".to_owned());
            }
        }
        None
    }

    /// Whether the results match apart from the resources in `touched`. With `ties`, a resource is
    /// also excluded if both schedulers give it the same scores but pick different nodes among
    /// those with the best score. Such a tie is broken by the number of resources on each node, so
    /// the outcome depends on all earlier placements. (rules/placement §4.2)
    fn matches_except(&self, touched: &TopLevelIds, ties: bool) -> bool {
        let mut touched = self.with_linked(touched);
        loop {
            let rest = |result: &SchedulerResult| SchedulerResult {
                summary: self.filter_lines(&result.summary, &touched, summary_line_resource),
                scores: self.filter_lines(&result.scores, &touched, |line| line.split(' ').next()),
                // Ignore dependencies on probes, since they may differ regardless of the
                // explanation.
                graph: without_probes(&self.filter_graph(&result.graph, &touched)),
            };
            let (theirs, ours) = (rest(&self.theirs), rest(&self.ours));
            if theirs == ours {
                return true;
            }
            if !ties {
                return false;
            }
            // A different tie-break changes the scores of colocated resources, so only the tied
            // resource's own scores must match.
            let has_same_scores = |rsc: &str| {
                let [their_scores, our_scores] =
                    [&theirs, &ours].map(|result| scores_of(rsc, &result.scores));
                theirs.scores == ours.scores
                    || (!our_scores.is_empty() && their_scores == our_scores)
            };
            let other =
                |line: &&String| !(theirs.summary.contains(*line) && ours.summary.contains(*line));
            let lines = theirs.summary.iter().chain(&ours.summary).filter(other);
            let tied: TopLevelIds = lines
                .filter_map(|line| summary_line_resource(line))
                .filter(|rsc| has_same_scores(rsc) && self.has_tied_nodes(rsc, &ours.scores))
                .filter_map(|rsc| self.top_level_of(rsc))
                .map(str::to_owned)
                .collect();
            if tied.is_subset(&touched) {
                return false;
            }
            touched.extend(self.with_linked(&tied));
        }
    }

    /// Whether several usable nodes tie for the best score. A clone instance always counts as tied,
    /// because its scores are omitted from the comparison.
    fn has_tied_nodes(&self, rsc: &str, scores: &[String]) -> bool {
        let score = |rest: &str| {
            let (node, score) = rest.split_once(": ")?;
            if !self.is_node_usable(node) {
                return None;
            }
            let score = match score {
                "INFINITY" => 1_000_000,
                "-INFINITY" => -1_000_000,
                number => number.parse::<i64>().ok()?,
            };
            Some((node.to_owned(), score))
        };
        let best: BTreeMap<String, i64> = scores_of(rsc, scores)
            .into_iter()
            .filter_map(score)
            .collect();
        let max_score = best.values().max();
        best.is_empty()
            || best
                .values()
                .filter(|value| Some(*value) == max_score)
                .count()
                > 1
    }

    fn filter_lines(
        &self,
        lines: &[String],
        touched: &TopLevelIds,
        rsc: fn(&str) -> Option<&str>,
    ) -> Vec<String> {
        let untouched = |line: &&String| {
            let top = rsc(line).and_then(|rsc| self.top_level_of(rsc));
            top.is_none_or(|top| !touched.contains(top))
        };
        lines.iter().filter(untouched).cloned().collect()
    }

    fn filter_graph(&self, rows: &[String], touched: &TopLevelIds) -> Vec<String> {
        let untouched = |action: &str| {
            if let Some(order) = self.ordering_constraint_of(action) {
                return self.referenced_by(order).is_disjoint(touched);
            }
            let top = action_resource(action).and_then(|rsc| self.top_level_of(rsc));
            top.is_none_or(|top| !touched.contains(top))
        };
        let rows = rows.iter().filter_map(|row| {
            let (action, inputs) = split_row(row)?;
            // A shutdown depends on all stops on its node, so skip the shutdown if any of those
            // stops is affected.
            let is_shutdown = action.starts_with("crm_event do_shutdown-");
            let is_affected = is_shutdown && !inputs.iter().all(|input| untouched(input));
            (untouched(action) && !is_affected).then(|| {
                let inputs: Vec<&str> = inputs.into_iter().filter(|one| untouched(one)).collect();
                join_row(action, &inputs)
            })
        });
        rows.collect()
    }

    /// Drops the scores that `or` rules give to unusable nodes, because Pacemaker 2.1 ignores these
    /// rules on unusable nodes. (rules/placement §7.4)
    fn without_rules_on_unusable_nodes(&self) -> (Vec<String>, Vec<String>) {
        let has_or_rule = |one: &&Element| {
            one.is("rsc_location")
                && one
                    .children_named("rule")
                    .any(|rule| rule.get("boolean-op") == Some("or"))
        };
        let rules = self.cib.descendants().filter(has_or_rule);
        let tops: TopLevelIds = rules.flat_map(|one| self.referenced_by(one)).collect();
        let tops = self.with_linked(&tops);
        let is_retained = |line: &&String| {
            let mut words = line.split_whitespace();
            let top = words.next().and_then(|rsc| self.top_level_of(rsc));
            let node = words.find(|word| word.ends_with(':')).unwrap_or_default();
            top.is_none_or(|top| !tops.contains(top))
                || self.is_node_usable(node.trim_end_matches(':'))
        };
        let keep = |lines: &[String]| lines.iter().filter(is_retained).cloned().collect();
        (keep(&self.theirs.scores), keep(&self.ours.scores))
    }
}

/// Extracts `n1: 5` from a resource's lines like `r-1 allocation score on n1: 5`.
fn scores_of<'a>(rsc: &str, lines: &'a [String]) -> Vec<&'a str> {
    let score = |line: &'a String| {
        line.strip_prefix(rsc)?
            .strip_prefix(" allocation score on ")
    };
    lines.iter().filter_map(score).collect()
}
