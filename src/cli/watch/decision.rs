//! A scheduler's result for a CIB as lines of text, and the differences between two results.

use std::collections::{BTreeMap, BTreeSet};

/// One scheduler's result for a CIB.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchedulerResult {
    /// The transition summary, one action per line, with whitespace collapsed.
    pub summary: Vec<String>,
    /// The placement scores.
    pub scores: Vec<String>,
    /// The actions and their dependencies.
    pub graph: Vec<String>,
}

/// The differing decisions about one resource or node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Difference {
    /// The resource, or the node to be fenced.
    pub(crate) about: String,
    /// Pacemaker's decision.
    pub(crate) theirs: Vec<String>,
    /// Systole's decision.
    pub(crate) ours: Vec<String>,
}

impl SchedulerResult {
    /// Parses the summary from the output of a run without scores. Lines are sorted, so the
    /// position of removed resources does not matter.
    pub(crate) fn parse_summary(text: &str) -> Vec<String> {
        let lines = text
            .lines()
            .skip_while(|line| !line.starts_with("Transition Summary"))
            .skip(1)
            .take_while(|line| !line.trim().is_empty());
        let mut found: Vec<String> = lines.map(collapse_whitespace).collect();
        found.sort();
        found
    }

    /// Parses the scores from the output of a run with scores. Clone instances are omitted: their
    /// scores are also printed for tentative assignments, which differ between versions.
    /// // rules/placement §13.4, §22
    pub(crate) fn parse_scores(text: &str) -> Vec<String> {
        let lines = text.lines().filter(|line| line.contains(" score on "));
        let mut found: Vec<String> = lines
            .map(collapse_whitespace)
            .map(|line| match line.split_once(": ") {
                // Strip the name of the step that printed the line.
                Some((step, rest)) if !step.contains(' ') && rest.contains(" score on ") => {
                    rest.to_owned()
                }
                _ => line,
            })
            .filter(|line| !line.split(' ').next().is_some_and(|id| id.contains(':')))
            .collect();
        found.sort();
        found
    }

    /// Returns the differences between two results, grouped by resource or node.
    pub(crate) fn diff(&self, ours: &SchedulerResult) -> Vec<Difference> {
        let mut found: BTreeMap<String, Difference> = BTreeMap::new();
        for (theirs, ours) in [(&self.summary, &ours.summary), (&self.scores, &ours.scores)] {
            let (left, right) = (
                multiset_difference(theirs, ours),
                multiset_difference(ours, theirs),
            );
            for (lines, is_theirs) in [(left, true), (right, false)] {
                for line in lines {
                    let about = line_subject(&line);
                    let it = found.entry(about.clone()).or_insert_with(|| Difference {
                        about,
                        theirs: Vec::new(),
                        ours: Vec::new(),
                    });
                    let side = if is_theirs {
                        &mut it.theirs
                    } else {
                        &mut it.ours
                    };
                    side.push(line);
                }
            }
        }
        found.into_values().collect()
    }
}

fn collapse_whitespace(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the multiset difference of `one` and `other`.
fn multiset_difference(one: &[String], other: &[String]) -> Vec<String> {
    let mut left: BTreeMap<&String, usize> = BTreeMap::new();
    for line in other {
        *left.entry(line).or_default() += 1;
    }
    let mut missing = Vec::new();
    for line in one {
        match left.get_mut(line) {
            Some(count) if *count > 0 => *count -= 1,
            _ => missing.push(line.clone()),
        }
    }
    missing
}

/// Returns the resource (without instance number) or node that a line refers to.
fn line_subject(line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    let name = match words[..] {
        ["*", "Fence", _, node, ..] => return node.to_owned(),
        ["*", _, rsc, ..] | [rsc, ..] => rsc,
        [] => "",
    };
    name.split(':').next().unwrap_or(name).to_owned()
}

/// Returns the names of all resources and nodes with differences.
pub(super) fn differing_names(differences: &[Difference]) -> BTreeSet<&str> {
    differences.iter().map(|it| it.about.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result_of(lines: &[&str]) -> SchedulerResult {
        SchedulerResult {
            summary: lines.iter().map(|line| (*line).to_owned()).collect(),
            ..SchedulerResult::default()
        }
    }

    #[test]
    fn parses_summary_and_scores() {
        let text = "Using the original execution date\nTransition Summary:\n  * Move    vip   ( n1 -> n2 )  \n  \
                    * Fence (reboot) n3 'lost'\n\nOther:\n  * Start x\n";
        assert_eq!(
            SchedulerResult::parse_summary(text),
            ["* Fence (reboot) n3 'lost'", "* Move vip ( n1 -> n2 )"]
        );
        let text = "pcmk__primitive_assign: vip allocation score on n1: 0\nc:0 allocation score on n1: 5\nvip allocation \
                    score on n2: 10\nnothing\n";
        assert_eq!(
            SchedulerResult::parse_scores(text),
            [
                "vip allocation score on n1: 0",
                "vip allocation score on n2: 10"
            ]
        );
    }

    #[test]
    fn groups_differences_by_resource() {
        let theirs = result_of(&[
            "* Fence (reboot) n3 'x'",
            "* Move vip ( n1 -> n2 )",
            "* Start c:0 ( n1 )",
            "* Stop a ( n1 )",
        ]);
        let ours = result_of(&[
            "* Fence (reboot) n3 'x'",
            "* Move vip ( n1 -> n4 )",
            "* Start c:1 ( n2 )",
            "* Stop a ( n1 )",
        ]);
        let found = theirs.diff(&ours);
        let names: Vec<&str> = found.iter().map(|it| it.about.as_str()).collect();
        assert_eq!(names, ["c", "vip"]);
        assert_eq!(found[1].theirs, ["* Move vip ( n1 -> n2 )"]);
        assert_eq!(found[1].ours, ["* Move vip ( n1 -> n4 )"]);
        assert!(theirs.diff(&theirs).is_empty());
    }
}
