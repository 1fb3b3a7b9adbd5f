//! `crm explain`: the reasons for a resource's placement, a node's state or a planned action, and
//! the commands that would change them.
//!
//! Inputs: a CIB and the time at which to evaluate it.
//! Outputs: sentences followed by tables, or the same in structured form.
//! Side effects: none, except fetching agent output from nodes. This module makes no decisions: it
//! runs the same policy engine as the coordinator and renders the recorded causes. Suggestions are
//! verified on a copy of the CIB.

pub mod agent_output;
mod candidates;
mod cause_text;
mod constraint_names;
mod derived_causes;
mod fencing;
mod load_balancer;
pub mod node;
mod node_scores;
mod past_fencing;
mod placement;
mod planned_outcome;
mod promotion;
#[cfg(test)]
mod properties;
pub mod resource;
mod root_cause;
mod suggested_action;
mod suggestions;
mod summary;
#[cfg(test)]
pub(super) mod tests;
mod time;
pub mod transition;
pub mod types;
mod waits;

pub(crate) use suggestions::DryRunCib;
pub(crate) use waits::describe_cycle;

use std::collections::BTreeSet;

use super::fencing_attempts::FencingAttempts;
use crate::{
    access::Access,
    cib::Cib,
    clock,
    failure::Failure,
    ops::{cluster::cluster_status, node::unknown_node_error},
    policy::{Input, NodeIdx, Outcome, RscIdx, emit::SummaryLine, schedule},
    show::FencingHistoryView,
    terms::Verb,
};

/// Input to an explanation: a CIB, the evaluation time and the policy engine's result.
pub struct ExplainContext {
    /// The CIB to explain.
    pub cib: Cib,
    /// Evaluation time and quorum.
    pub input: Input,
    /// The policy engine's result, with causes.
    pub outcome: Outcome,
    /// Lost nodes that are not yet fenced, with their fencing attempts.
    pub(crate) fencing_attempts: Vec<FencingAttempts>,
}

impl ExplainContext {
    /// Evaluates a CIB at its `execution-date` if it has one, otherwise at the current time.
    /// // rules/input §2
    pub fn from_cib(cib: Cib, quorum: Option<bool>, sanitized: bool) -> Self {
        let saved_s = cib.root().get("execution-date");
        let now_s = saved_s.and_then(|text| text.parse().ok());
        let input = Input {
            quorum,
            sanitized,
            ..clock::input_at(now_s.unwrap_or_else(clock::wall_s))
        };
        ExplainContext::with_input(cib, input)
    }

    /// Evaluates a CIB with explicit policy engine input.
    pub fn with_input(cib: Cib, input: Input) -> Self {
        let mut outcome = schedule(cib.root(), &input);
        if input.causes {
            derived_causes::add_derived_causes(&mut outcome, cib.root());
        }
        constraint_names::resolve_constraint_ids(&mut outcome.causes, cib.root());
        ExplainContext {
            cib,
            input,
            outcome,
            fencing_attempts: Vec::new(),
        }
    }

    /// Evaluates the current state of the cluster or CIB file.
    pub fn load_current(access: &mut dyn Access) -> Result<Self, Failure> {
        let cib = access.deciding()?;
        if !access.live() {
            return Ok(Self::from_cib(cib, None, false));
        }
        let status = cluster_status(access)?;
        let mut context = Self::from_cib(cib, Some(status.quorate), false);
        context.fencing_attempts = FencingAttempts::for_lost_nodes(
            &context.outcome.facts,
            &FencingHistoryView::fetch(Some(&status)),
        );
        Ok(context)
    }

    /// Finds a resource by id. The configured id of a cloned resource resolves to the whole clone.
    pub fn find_resource(&self, name: &str) -> Option<RscIdx> {
        let facts = &self.outcome.facts;
        let inside = || {
            let mut all = facts.rscs.enumerate();
            let found = all.find(|(_, rsc)| rsc.xml_id.as_str() == name);
            found.map(|(rsc, _)| facts.top_of(rsc))
        };
        facts.rsc_named(name).or_else(inside)
    }

    /// Finds a node by name.
    pub fn find_node(&self, name: &str) -> Result<NodeIdx, Failure> {
        self.outcome
            .facts
            .node_by_name(name)
            .ok_or_else(|| unknown_node_error(self.cib.root(), name))
    }
}

/// Returns the opening sentences of an explanation, most severe first. They cover the primitives in
/// `parts`, which belong to the resource `top`. Each sentence gives the state, the planned action
/// and the cause. `crm explain`, the problem list of `crm status` and the log all use these
/// sentences.
pub(crate) fn summarize_resource(outcome: &Outcome, top: RscIdx, parts: &[RscIdx]) -> Vec<String> {
    summary::problem_sentences(outcome, top, parts)
}

/// If a promotable clone will have no promoted instance, returns the reason.
pub(crate) fn summarize_missing_promotion(outcome: &Outcome, top: RscIdx) -> Option<String> {
    promotion::describe_missing_promotion(outcome, top).map(|(sentence, _)| sentence)
}

/// Returns the opening sentences for up to `limit` resources that the transition
/// changes, followed by a count of the rest.
pub fn summarize_changes(outcome: &Outcome, limit: usize) -> Vec<String> {
    let facts = &outcome.facts;
    let mut found: Vec<(RscIdx, Vec<RscIdx>)> = Vec::new();
    for line in &outcome.summary {
        let SummaryLine::Rsc { rsc, .. } = line else {
            continue;
        };
        let top = facts.bundle_of(*rsc).unwrap_or_else(|| facts.top_of(*rsc));
        match found.iter_mut().find(|(other, _)| *other == top) {
            Some((_, parts)) => parts.push(*rsc),
            None => found.push((top, vec![*rsc])),
        }
    }
    // After a reload, a resource only seems stopped until its probe returns.
    let probes = outcome
        .graph
        .actions()
        .filter(|it| it.task == Verb::Monitor && it.key.ends_with("_monitor_0"));
    let probed: BTreeSet<&str> = probes
        .filter_map(|it| Some(it.rsc.as_ref()?.id.base()))
        .collect();
    let owners = facts
        .status()
        .and_then(|it| it.child("ownership"))
        .into_iter()
        .flat_map(|it| it.children());
    let owned: BTreeSet<&str> = owners
        .filter_map(|it| it.get("resource")?.split(':').next())
        .collect();
    let may_run = |rsc: &RscIdx| {
        let it = &facts.rscs[*rsc];
        it.active.is_empty() && probed.contains(it.id.base()) && owned.contains(it.id.base())
    };
    found.retain(|(_, parts)| !parts.iter().all(may_run));
    let sentences = found.iter().take(limit);
    let mut sentences: Vec<String> = sentences
        .flat_map(|(top, parts)| summary::opening_sentences(outcome, *top, parts))
        .collect();
    let remaining = found.len().saturating_sub(limit);
    if remaining > 0 {
        sentences.push(format!(
            "{remaining} more resources: see `crm explain --transition`."
        ));
    }
    sentences
}

/// Explains in one sentence why a primitive, or every instance of a cloned one, is not running.
pub(crate) fn why_not_running(outcome: &Outcome, xml_id: &str) -> String {
    let mut all = outcome.facts.rscs.enumerate();
    let found = all.find(|(_, rsc)| rsc.is_primitive() && rsc.xml_id.as_str() == xml_id);
    match found {
        Some((rsc, _)) => resource::why_not_running(outcome, rsc),
        None => "it is not configured".to_owned(),
    }
}
