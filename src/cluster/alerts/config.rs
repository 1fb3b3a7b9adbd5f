//! Alert configuration, evaluated from the CIB at a given time. // rules/cluster §17.1
//!
//! Rules are evaluated per event, not when the configuration is read, so time-based rules take
//! effect without a configuration change. Instance attributes with a rule likewise apply only while
//! it passes.

use std::path::PathBuf;

use crate::cib::Cib;
use crate::policy::SetEvaluator;
use crate::terms::{span, text};
use crate::xml::Element;

use super::types::{AlertKind, Moment};

/// One recipient of an alert, with the settings needed to invoke the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertRecipient {
    /// Alert ID and recipient ID.
    pub id: String,
    /// Path of the alert agent.
    pub path: PathBuf,
    /// Agent-specific recipient value, such as an address or file.
    pub recipient: Option<String>,
    /// Event filter.
    pub select: AlertFilter,
    /// Agent timeout, after which it is killed.
    pub timeout_ms: u64,
    /// Format of the timestamp passed to the agent.
    pub timestamp_format: String,
    /// Agent parameters.
    pub env: Vec<(String, String)>,
}

/// Event filter of an alert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertFilter {
    nodes: bool,
    fencing: bool,
    resources: bool,
    problems: bool,
    /// Selected attribute names. `None` selects no attributes; an empty list selects all.
    attributes: Option<Vec<String>>,
}

impl AlertFilter {
    /// Whether the filter matches the event.
    pub fn matches(&self, kind: &AlertKind) -> bool {
        match kind {
            AlertKind::Node { .. } => self.nodes,
            AlertKind::Fencing { .. } => self.fencing,
            AlertKind::Resource { .. } => self.resources,
            AlertKind::Problem(_) => self.problems,
            AlertKind::Attribute { name, .. } => self
                .attributes
                .as_ref()
                .is_some_and(|names| names.is_empty() || names.contains(name)),
        }
    }

    fn read(alert: &Element, sets: &SetEvaluator, env: &[(String, String)]) -> Self {
        let select = alert.child("select");
        let has = |tag| select.is_some_and(|s| s.child(tag).is_some());
        let attributes = select.and_then(|s| s.child("select_attributes")).map(|s| {
            let named = s.children_named("attribute");
            named
                .filter_map(|a| a.get("name").map(str::to_owned))
                .collect()
        });
        let (nodes, fencing, resources) = (
            has("select_nodes"),
            has("select_fencing"),
            has("select_resources"),
        );
        let selects_nothing = !nodes && !fencing && !resources && attributes.is_none();
        let agent = alert.get("path").and_then(|it| it.rsplit('/').next());
        // With a style, the mails imitate another program's.
        let is_for_people = agent.is_some_and(|it| AGENTS_FOR_PEOPLE.contains(&it))
            && env.iter().all(|(name, _)| name != "email_style");
        let chosen = sets
            .values(alert, "meta_attributes")
            .get("problems")
            .and_then(text::boolean);
        let problems = chosen.unwrap_or(is_for_people && selects_nothing);
        let selects_defaults = selects_nothing && !problems;
        Self {
            problems,
            nodes: nodes || selects_defaults,
            fencing: fencing || selects_defaults,
            resources: resources || selects_defaults,
            attributes,
        }
    }
}

/// The agents that get problems instead of events, unless the alert selects events.
const AGENTS_FOR_PEOPLE: [&str; 2] = ["alert_mail", "alert_webhook"];
const DEFAULT_TIMEOUT_MS: u64 = 30_000;
const DEFAULT_TIMESTAMP_FORMAT: &str = "%H:%M:%S.%06N";

#[derive(Clone)]
struct AlertMeta {
    enabled: bool,
    timeout_ms: u64,
    timestamp_format: String,
}

impl AlertMeta {
    /// Overrides `self` with the meta attributes of `element`.
    fn overridden_by(&self, element: &Element, sets: &SetEvaluator) -> Self {
        let values = sets.values(element, "meta_attributes");
        let timeout = values.get("timeout").map(|text| {
            let parsed = span::parse_ms(text).ok().filter(|ms| *ms > 0);
            parsed.unwrap_or(DEFAULT_TIMEOUT_MS)
        });
        let enabled = values.get("enabled").and_then(text::boolean);
        let format = values.get("timestamp-format");
        Self {
            enabled: enabled.unwrap_or(self.enabled),
            timeout_ms: timeout.unwrap_or(self.timeout_ms),
            timestamp_format: format.unwrap_or(&self.timestamp_format).to_owned(),
        }
    }
}

/// Merges the first instance attribute set into `env`, replacing existing values.
fn merge_parameters(element: &Element, sets: &SetEvaluator, env: &mut Vec<(String, String)>) {
    for (name, value) in sets.first(element, "instance_attributes") {
        env.retain(|(existing, _)| *existing != name);
        env.push((name, value));
    }
}

/// Returns the receivers (one per alert and recipient) that are enabled at time `at`.
pub fn receivers(cib: &Cib, at: &Moment) -> Vec<AlertRecipient> {
    let Some(alerts) = cib.section("alerts") else {
        return Vec::new();
    };
    let sets = SetEvaluator::new(
        cib.configuration(),
        at.timestamp().as_second(),
        at.offset().seconds(),
    );
    let defaults = AlertMeta {
        enabled: true,
        timeout_ms: DEFAULT_TIMEOUT_MS,
        timestamp_format: DEFAULT_TIMESTAMP_FORMAT.into(),
    };
    let mut found = Vec::new();
    for alert in alerts.children_named("alert") {
        let meta = defaults.overridden_by(alert, &sets);
        if let (Some(id), Some(path), true) = (alert.id(), alert.get("path"), meta.enabled) {
            collect_recipients(alert, (id, path), &meta, &sets, &mut found);
        }
    }
    found
}

/// Returns the receivers that are told of problems.
pub fn problem_recipients(cib: &Cib, at: &Moment) -> Vec<AlertRecipient> {
    let mut all = receivers(cib, at);
    all.retain(|it| it.select.problems);
    all
}

fn collect_recipients(
    alert: &Element,
    (id, path): (&str, &str),
    meta: &AlertMeta,
    sets: &SetEvaluator,
    found: &mut Vec<AlertRecipient>,
) {
    let mut env = Vec::new();
    merge_parameters(alert, sets, &mut env);
    let common = AlertRecipient {
        id: id.to_owned(),
        path: path.into(),
        recipient: None,
        select: AlertFilter::read(alert, sets, &env),
        timeout_ms: meta.timeout_ms,
        timestamp_format: meta.timestamp_format.clone(),
        env,
    };
    if alert.child("recipient").is_none() {
        found.push(common);
        return;
    }
    for recipient in alert.children_named("recipient") {
        let meta = meta.overridden_by(recipient, sets);
        if !meta.enabled {
            continue;
        }
        let mut env = common.env.clone();
        merge_parameters(recipient, sets, &mut env);
        found.push(AlertRecipient {
            id: format!("{id}/{}", recipient.id().unwrap_or_default()),
            recipient: recipient.get("value").map(str::to_owned),
            timeout_ms: meta.timeout_ms,
            timestamp_format: meta.timestamp_format,
            env,
            ..common.clone()
        });
    }
}
