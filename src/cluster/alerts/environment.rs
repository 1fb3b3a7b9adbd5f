//! Environment variables passed to alert agents. // rules/cluster §17.3

use super::config::AlertRecipient;
use super::types::{AlertCall, AlertEvent, AlertKind, Moment};

/// Returns the call that tells a receiver of an event.
pub(super) fn build_call(
    receiver: &AlertRecipient,
    event: &AlertEvent,
    sequence: u64,
) -> AlertCall {
    AlertCall {
        receiver: receiver.id.clone(),
        path: receiver.path.clone(),
        env: build_environment(receiver, event, sequence),
        timeout_ms: receiver.timeout_ms,
    }
}

/// Builds the environment of one call. The alert's parameters come first, so that they cannot
/// override the `CRM_alert_*` variables.
pub(super) fn build_environment(
    receiver: &AlertRecipient,
    event: &AlertEvent,
    sequence: u64,
) -> Vec<(String, String)> {
    let micros = event.at.timestamp().as_microsecond();
    let mut variables = vec![
        ("kind", event.what.kind().to_owned()),
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("node", event.node.to_string()),
        ("node_sequence", sequence.to_string()),
        (
            "timestamp",
            format_timestamp(&event.at, &receiver.timestamp_format),
        ),
        ("timestamp_epoch", micros.div_euclid(1_000_000).to_string()),
        (
            "timestamp_usec",
            format!("{:06}", micros.rem_euclid(1_000_000)),
        ),
    ];
    if let Some(recipient) = &receiver.recipient {
        variables.push(("recipient", recipient.clone()));
    }
    match &event.what {
        AlertKind::Node { id, state } => {
            variables.push(("nodeid", id.to_string()));
            variables.push(("desc", (*state).to_owned()));
        }
        AlertKind::Fencing { task, desc, rc } => {
            variables.push(("task", task.clone()));
            variables.push(("desc", desc.clone()));
            variables.push(("rc", rc.to_string()));
        }
        AlertKind::Resource {
            rsc,
            task,
            interval_ms,
            target_rc,
            rc,
            status,
            exec_ms,
            desc,
        } => {
            variables.push(("rsc", rsc.clone()));
            variables.push(("task", task.clone()));
            variables.push(("interval", interval_ms.to_string()));
            variables.push(("target_rc", target_rc.to_string()));
            variables.push(("rc", rc.to_string()));
            variables.push(("status", status.to_string()));
            variables.push(("exec_time", exec_ms.to_string()));
            variables.push(("desc", desc.clone()));
        }
        AlertKind::Attribute { id, name, value } => {
            variables.push(("nodeid", id.to_string()));
            variables.push(("attribute_name", name.clone()));
            variables.push(("attribute_value", value.clone()));
        }
        AlertKind::Problem(it) => variables.extend([
            ("problem_id", it.id.clone()),
            ("state", it.state.to_owned()),
            ("problem", it.class.to_owned()),
            ("severity", it.severity.to_owned()),
            ("cluster", it.cluster.clone()),
            ("subject", it.subject.clone()),
            ("desc", it.summary.clone()),
            ("details", it.details.clone()),
        ]),
    }
    let variables = variables
        .into_iter()
        .map(|(name, value)| (format!("CRM_alert_{name}"), value));
    receiver.env.iter().cloned().chain(variables).collect()
}

/// Formats a timestamp like `date`. `%N` is the fractional second; its width gives the number of
/// digits.
pub(super) fn format_timestamp(at: &Moment, format: &str) -> String {
    let nanos = format!("{:09}", at.subsec_nanosecond());
    let mut plain = String::new();
    let mut rest = format;
    while let Some(percent) = rest.find('%') {
        plain.push_str(&rest[..percent]);
        rest = &rest[percent..];
        let digits = rest[1..].bytes().take_while(u8::is_ascii_digit).count();
        if rest[1 + digits..].starts_with('N') {
            let width = rest[1..=digits].parse().unwrap_or(9_usize).clamp(1, 9);
            plain.push_str(&nanos[..width]);
            rest = &rest[digits + 2..];
        } else {
            // Pass other conversions and `%%` intact to `strtime`.
            let end = rest.char_indices().nth(2).map_or(rest.len(), |(at, _)| at);
            plain.push_str(&rest[..end]);
            rest = &rest[end..];
        }
    }
    plain.push_str(rest);
    let fallback = || at.strftime("%H:%M:%S").to_string();
    jiff::fmt::strtime::format(&plain, at).unwrap_or_else(|_| fallback())
}
