//! Runs the policy engine for the coordinator, checks its graph, and archives its input.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::time::Duration;

use systole_admin::scheduler_inputs::Series;

use crate::cib::Cib;
use crate::clock::{boot_us, wall_s};
use crate::counts;
use crate::graph::{self, Graph, Violation};
use crate::incidents::IncidentRecorder;
use crate::policy::{self, SchedulerCache};
use crate::scheduler_inputs::{self, InputArchiver, SchedulerRun};

/// Returns the coordinator's planner, which takes the CIB and the number of the last transition.
pub(super) fn planner(
    archiver: InputArchiver,
    recorder: IncidentRecorder,
) -> impl Fn(&Cib, i64) -> Graph + Send + Sync {
    let cache = Mutex::new(SchedulerCache::default());
    move |cib, before| {
        let mut cache = cache.lock().unwrap_or_else(|poisoned| {
            // A run that panicked may have left the cache inconsistent.
            cache.clear_poison();
            let mut cache = poisoned.into_inner();
            *cache = SchedulerCache::default();
            cache
        });
        let planned = catch_unwind(AssertUnwindSafe(|| {
            run_policy_engine(cib, before, &mut cache, &archiver, &recorder)
        }));
        planned.unwrap_or_else(|panic| {
            archiver.enqueue(SchedulerRun {
                cib: cib.clone(),
                now_s: wall_s(),
                transition: before + 1,
                series: Series::Error,
                is_explained: false,
                keep: crate::clock::effective_options(cib).integer(Series::Error.option()),
                outcome: 0,
                actions: None,
            });
            resume_unwind(panic)
        })
    }
}

/// Explanations are logged only up to this cluster size (resources times nodes). In larger
/// clusters, computing them would slow down failover.
const MAX_EXPLAINED_SIZE: usize = 100_000;

/// Returns the violations that block only some actions, and those that make the whole graph unsafe.
/// Actions that a cycle blocks are removed, so that one contradictory ordering does not prevent
/// fencing and the recovery of other resources.
fn check_graph(graph: &mut Graph, cib: &Cib) -> (Vec<Violation>, Vec<Violation>) {
    let mut violations = graph::check_against(graph, cib.root());
    let is_cycle = |it: &mut Violation| it.rule == graph::Rule::Cycle;
    let mut blocked: Vec<Violation> = violations.extract_if(.., is_cycle).collect();
    if !blocked.is_empty() {
        graph.remove_cycles();
        violations = graph::check_against(graph, cib.root());
    }
    blocked.extend(violations.extract_if(.., |it| it.rule.only_blocks()));
    (blocked, violations)
}

/// Runs the policy engine for the coordinator on this CIB, at the current time, with the previous
/// run's cache. Inputs that lead to a transition are saved for later explanation.
fn run_policy_engine(
    cib: &Cib,
    before: i64,
    cache: &mut SchedulerCache,
    archiver: &InputArchiver,
    incidents: &IncidentRecorder,
) -> Graph {
    let now_s = wall_s();
    let input = policy::Input {
        causes: false,
        scores: false,
        ..crate::clock::input_at(now_s)
    };
    let started_at = boot_us();
    let mut outcome = policy::schedule_cached(cib.root(), &input, cache);
    counts::DECISION.observe_duration(Duration::from_micros(boot_us() - started_at));
    incidents.check_multiple_active(&outcome.facts);
    let fingerprint =
        (!outcome.graph.is_empty()).then(|| scheduler_inputs::fingerprint(&outcome.graph));
    let actions = (
        outcome.graph.synapses.len(),
        std::mem::take(&mut outcome.summary),
    );
    let (blocked, invalid) = check_graph(&mut outcome.graph, cib);
    let series = if !invalid.is_empty() {
        Series::Error
    } else if !blocked.is_empty() || !outcome.warnings.is_empty() {
        Series::Warn
    } else {
        Series::Input
    };
    if let Some(fingerprint) = fingerprint {
        archiver.enqueue(SchedulerRun {
            cib: cib.clone(),
            now_s,
            transition: before + 1,
            series,
            is_explained: outcome.facts.rscs.len() * outcome.facts.nodes.len() < MAX_EXPLAINED_SIZE,
            keep: crate::clock::effective_options(cib).integer(series.option()),
            outcome: fingerprint,
            actions: Some(actions),
        });
    }
    for violation in &blocked {
        tracing::warn!(
            "part of the transition is blocked: {violation}; see `crm explain --transition`"
        );
    }
    if invalid.is_empty() {
        return outcome.graph;
    }
    // The graph violates an invariant, so none of it is executed.
    for violation in invalid {
        tracing::error!(
            "the policy engine produced an invalid graph, so no actions are executed: \
             {violation}; its input was saved, see `crm history`"
        );
    }
    Graph::default()
}
