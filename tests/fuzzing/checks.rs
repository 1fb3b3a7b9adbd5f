//! Properties that the policy engine's output must have for any CIB.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};

use systole_core::cib::{Cib, schema};
use systole_core::graph::{self, ActionKind, Graph, Rule};
use systole_core::policy::{self, Outcome, SchedulerCache};
use systole_core::simulate::{KnownResources, TransitionEnd, WorkingCib, execute};
use systole_core::xml::{Element, write};

use crate::generate::input;
use crate::ordering_cycles;

/// Maximum number of consecutive transitions before the cluster must be stable.
const ROUNDS: i64 = 8;

/// Prefix of the problem kinds that are liveness failures: nothing unsafe happens, but the desired
/// state is not reached. Pacemaker 2.1 has such failures too, though not always on the same CIBs.
pub(crate) const STUCK: &str = "stuck:";

/// A failed property: a one-line kind and the details.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    /// `panic`, `violation`, ... Problems of the same kind may have the same cause.
    pub(crate) kind: String,
    /// Details of the failure.
    pub(crate) text: String,
}

impl Problem {
    fn new(kind: &str, text: impl Into<String>) -> Self {
        Problem {
            kind: kind.to_owned(),
            text: text.into(),
        }
    }
}

/// Checks all properties for this CIB, catching panics.
pub(crate) fn hold(cib: &Element) -> Result<(), Problem> {
    let run = AssertUnwindSafe(|| unguarded(cib));
    match catch_unwind(run) {
        Ok(result) => result,
        Err(panic) => {
            let text = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| panic.downcast_ref::<&str>().copied());
            Err(Problem::new("panic", text.unwrap_or("?")))
        }
    }
}

fn unguarded(cib: &Element) -> Result<(), Problem> {
    let outcome = policy::schedule(cib, &input(cib));
    let mut kept = SchedulerCache::default();
    drop(policy::schedule_cached(cib, &input(cib), &mut kept));
    let again = policy::schedule_cached(cib, &input(cib), &mut kept);
    let (first, second) = (spoken(&outcome), spoken(&again));
    if first != second {
        return Err(Problem::new(
            "not the same twice",
            format!("{first}\n--\n{second}"),
        ));
    }
    // For a CIB that fails schema validation, the engine must return a result, but the result need
    // not be correct.
    if !schema::check(&Cib::new(cib.clone())).is_empty() {
        return Ok(());
    }
    // If two nodes have the same name, the target of an action is ambiguous.
    if namesakes(cib) {
        return Ok(());
    }
    crate::excerpts::read_alike(cib).map_err(|text| Problem::new("excerpt", text))?;
    let contradictory = ordering_cycles::contradictory(cib);
    obeys(&outcome.graph, cib, contradictory)?;
    // With contradictory ordering constraints, no transition can complete.
    if contradictory {
        return Ok(());
    }
    settles(cib, outcome, &mut kept)
}

/// Whether two nodes have the same name.
fn namesakes(cib: &Element) -> bool {
    let nodes = cib.descend(&["configuration", "nodes"]);
    let mut names = BTreeSet::new();
    let mut named = nodes
        .into_iter()
        .flat_map(Element::children)
        .filter_map(|node| node.get("uname"));
    !named.all(|name| names.insert(name))
}

/// Formats all externally visible parts of an outcome.
fn spoken(outcome: &Outcome) -> String {
    let mut text = write::pretty(&graph::write(&outcome.graph));
    for line in &outcome.scores {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{line:?}");
    }
    for line in &outcome.summary {
        let _ = writeln!(text, "{line:?}");
    }
    let _ = writeln!(text, "{:?}", outcome.warnings);
    text
}

fn never_done(rule: Rule) -> bool {
    matches!(rule, Rule::Cycle | Rule::WaitsForNothing)
}

fn has_circle(graph: &Graph) -> bool {
    let found = graph::check(graph, None);
    found.iter().any(|one| one.rule == Rule::Cycle)
}

fn obeys(graph: &Graph, cib: &Element, contradictory: bool) -> Result<(), Problem> {
    let mut broken = graph::check_against(graph, cib);
    broken.retain(|one| !contradictory || !never_done(one.rule));
    if broken.iter().any(|one| one.rule == Rule::Cycle)
        && ordering_cycles::contradictory_in_places(cib)
    {
        broken.retain(|one| one.rule != Rule::Cycle);
    }
    // Report safety violations first.
    broken.sort_by_key(|one| never_done(one.rule));
    let Some(first) = broken.first() else {
        return Ok(());
    };
    let lines: Vec<String> = broken
        .iter()
        .map(|one| format!("{:?}: {one}", one.rule))
        .collect();
    let what = if never_done(first.rule) {
        STUCK
    } else {
        "violation"
    };
    Err(Problem::new(
        &format!("{what} {:?}", first.rule),
        lines.join("\n"),
    ))
}

/// Returns the real (non-pseudo) actions of a graph.
fn deeds(graph: &Graph) -> Vec<String> {
    let mut deeds: Vec<String> = graph
        .actions()
        .filter(|action| action.kind != ActionKind::Pseudo)
        .map(|action| {
            let node = action.node.as_ref().map(|node| node.name.as_str());
            format!("{} on {}", action.key, node.unwrap_or("-"))
        })
        .collect();
    deeds.sort();
    deeds
}

/// Checks that repeatedly executing the transitions converges.
fn settles(cib: &Element, first: Outcome, kept: &mut SchedulerCache) -> Result<(), Problem> {
    let mut outcome = first;
    let mut cib = cib.clone();
    let mut seen: Vec<Vec<String>> = Vec::new();
    for round in 0..ROUNDS {
        let now = deeds(&outcome.graph);
        if now.is_empty() {
            return Ok(());
        }
        seen.push(now);
        // Advance the time each round: across nodes, call IDs cannot order operations with equal
        // timestamps.
        let mut draft = WorkingCib::new(&cib, crate::status::NOW_S + 1 + round);
        draft.forgets = true;
        let known = KnownResources::from_facts(&outcome.facts);
        let circle = has_circle(&outcome.graph);
        match execute(&outcome.graph, &mut draft, &known, &[]) {
            // The status lists a node twice, so it cannot be simulated.
            Err(_) => return Ok(()),
            // This cycle comes from contradictory ordering constraints. Any other cycle would have
            // been reported above.
            Ok(_) if circle => return Ok(()),
            Ok(done) if done.ending == TransitionEnd::Terminated => {
                return Err(Problem::new(
                    &format!("{STUCK} terminated"),
                    format!("{:#?}", seen.last()),
                ));
            }
            Ok(_) => {}
        }
        cib = draft.cib().clone();
        outcome = policy::schedule(&cib, &input(&cib));
        // Incremental scheduling must give the same result.
        let again = policy::schedule_cached(&cib, &input(&cib), kept);
        let (anew, again) = (spoken(&outcome), spoken(&again));
        if anew != again {
            return Err(Problem::new(
                "not the same with what was kept",
                format!("{anew}\n--\n{again}"),
            ));
        }
        obeys(&outcome.graph, &cib, false)?;
    }
    let last = seen.split_off(seen.len().saturating_sub(2));
    let task = last[0][0].rsplit('_').nth(1).unwrap_or_default();
    Err(Problem::new(
        &format!("{STUCK} restless {task}"),
        format!("{last:#?}"),
    ))
}
