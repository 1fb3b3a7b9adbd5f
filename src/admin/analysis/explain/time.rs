//! Time-based changes: failure expiry, reconnection attempts and date rules.

use super::{ExplainContext, cause_text, node_scores};
use crate::{
    analysis::problem_record::{Subject, recorded_problems},
    policy::{DateVerdict, RscIdx, causes::Cause, evaluate_date},
    terms::{DateTime, Score, span},
    xml::Element,
};

/// Describes the time-based changes for a primitive and its dependencies.
pub(super) fn describe_timed_changes(context: &ExplainContext, chain: &[RscIdx]) -> Vec<String> {
    let mut sentences = Vec::new();
    for rsc in chain {
        sentences.extend(describe_failure_expiry(context, *rsc));
    }
    for rsc in chain {
        sentences.extend(describe_reconnect(context, *rsc));
        sentences.extend(describe_date_rules(context, *rsc));
    }
    let mut unique: Vec<String> = Vec::new();
    for line in sentences {
        if !unique.contains(&line) {
            unique.push(line);
        }
    }
    unique
}

/// Describes when bans caused by failures expire.
fn describe_failure_expiry(context: &ExplainContext, rsc: RscIdx) -> Vec<String> {
    let facts = &context.outcome.facts;
    let (top, mut sentences) = (&facts.rscs[facts.top_of(rsc)].id, Vec::new());
    if context
        .outcome
        .graph
        .excluded
        .iter()
        .any(|it| it.id == *top)
    {
        let subject = Subject::Resource(top.to_string());
        let mut record = recorded_problems(&context.cib).into_iter();
        let due = record
            .find(|it| it.is_open() && it.subject == subject)
            .and_then(|it| it.retry_at_ms);
        let when = due.map_or("within five minutes".into(), |ms| {
            format!("at {}", DateTime::from_epoch(ms / 1000))
        });
        return vec![format!("The cluster tries {top} again by itself {when}.")];
    }
    for node in &facts.node_order {
        let found = node_scores::bans(&context.outcome, rsc, *node);
        let owner = found.iter().find_map(|ban| match ban.cause {
            Cause::Threshold { rsc, .. } => Some(rsc),
            _ => None,
        });
        let Some(owner) = owner else { continue };
        let (count, last_s) = facts.failures(owner, *node);
        if count == Score::ZERO {
            continue;
        }
        let it = &facts.rscs[owner];
        let (id, name) = (&it.id, cause_text::name(&context.outcome, *node));
        let timeout_ms = it.failure_timeout_ms;
        if timeout_ms == 0 || facts.timeouts_off.contains(&owner) || last_s == 0 {
            sentences.push(format!(
                "{id} is not retried on {name} automatically (no failure-timeout)."
            ));
            continue;
        }
        let seconds = i64::try_from(timeout_ms / 1000).unwrap_or(i64::MAX);
        let at = DateTime::from_epoch(last_s.saturating_add(seconds).saturating_add(1));
        sentences.push(format!(
            "{id} can be retried on {name} at {at} (failure-timeout={}).",
            span::readable(timeout_ms)
        ));
    }
    sentences
}

/// Describes when a remote node is reconnected.
fn describe_reconnect(context: &ExplainContext, rsc: RscIdx) -> Option<String> {
    let facts = &context.outcome.facts;
    let it = &facts.rscs[rsc];
    let interval_ms = it.reconnect_interval_ms;
    let failed = facts.failed_ops.iter().any(|op| op.rsc == rsc);
    if interval_ms == 0 || !failed || cause_text::assigned_node(&context.outcome, rsc).is_some() {
        return None;
    }
    let at = DateTime::from_epoch(context.outcome.graph.recheck_by?);
    let every = span::readable(interval_ms);
    Some(format!(
        "{} is retried at {at} (reconnect_interval={every}).",
        it.id
    ))
}

/// Describes when date expressions in the resource's location constraints start or end.
fn describe_date_rules(context: &ExplainContext, rsc: RscIdx) -> Vec<String> {
    let lineage = node_scores::self_and_ancestors(&context.outcome, rsc);
    let own = |id: &str| {
        let mut lineage = lineage.iter();
        lineage.any(|member| context.outcome.facts.rscs[*member].xml_id.as_str() == id)
    };
    let root = context.cib.root();
    let constraints = root.descend(&["configuration", "constraints"]);
    let all = constraints.into_iter().flat_map(Element::children);
    let is_relevant = |it: &&Element| {
        it.get("rsc").is_some_and(own)
            || it
                .descendants()
                .any(|inner| inner.is("resource_ref") && inner.id().is_some_and(own))
    };
    let now = DateTime::from_epoch(context.input.now_s).at_offset(context.input.utc_offset_s);
    let mut sentences = Vec::new();
    for constraint in all.filter(|it| it.is("rsc_location")).filter(is_relevant) {
        let id = constraint.id().unwrap_or_default();
        for date in constraint
            .descendants()
            .filter(|it| it.is("date_expression"))
        {
            let (verdict, next_s) = evaluate_date(date, now);
            let next = next_s.map(DateTime::from_epoch);
            let text = match (verdict, next) {
                (DateVerdict::NotYet, Some(next)) => format!("takes effect at {next}"),
                (DateVerdict::InEffect, Some(next)) => format!("applies until {next}"),
                // A `date_spec` recurs, so it has not ended for good.
                (DateVerdict::Expired, _) if date.get("operation") != Some("date_spec") => {
                    let end = date.get("end").map(|end| format!(" at {end}"));
                    format!("ended{}", end.unwrap_or_default())
                }
                _ => continue,
            };
            let rule = date.id().unwrap_or_default();
            sentences.push(format!("Location {id} {text} ({rule})."));
        }
    }
    sentences
}
