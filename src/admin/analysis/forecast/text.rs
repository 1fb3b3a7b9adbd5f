//! Formats a forecast as text or JSON.

use serde_json::{Value, json};

use super::{Forecast, Interruption};
use crate::terms::span;

/// Maximum number of changed objects to list.
const MAX_LISTED_OBJECTS: usize = 12;

/// Formats a forecast as text.
pub fn as_text(forecast: &Forecast) -> String {
    let mut out = String::from("Changed: ");
    let names: Vec<String> = forecast.objects.iter().map(ToString::to_string).collect();
    out.push_str(&names[..names.len().min(MAX_LISTED_OBJECTS)].join(" "));
    if names.len() > MAX_LISTED_OBJECTS {
        out.push_str(&format!(" and {} more", names.len() - MAX_LISTED_OBJECTS));
    }
    out.push('\n');
    if forecast.due_anyway > 0 {
        out.push_str(&format!(
            "The cluster is busy: {} pending regardless of this change.\n",
            match forecast.due_anyway {
                1 => "1 action is".to_owned(),
                n => format!("{n} actions are"),
            }
        ));
    }
    match (forecast.summary.as_slice(), forecast.actions) {
        ([], 0) => out.push_str("Nothing is started, stopped or moved.\n"),
        ([], n) => out.push_str(&format!(
            "Nothing is started, stopped or moved ({}, such as monitor changes).\n",
            format_action_count(n)
        )),
        (lines, n) => {
            out.push_str(&format!("Planned actions ({}):\n", format_action_count(n)));
            for line in lines {
                out.push_str(&format!("  {line}\n"));
            }
        }
    }
    let downtimes: Vec<&Interruption> = forecast.interruptions.iter().collect();
    if !downtimes.is_empty() {
        out.push_str("Downtime:\n");
        let width = downtimes
            .iter()
            .map(|it| interruption_label(it).len())
            .max()
            .unwrap_or(0);
        for it in downtimes {
            out.push_str(&format!(
                "  {:width$}  {}\n",
                interruption_label(it),
                format_downtime(it)
            ));
        }
    }
    if !forecast.rails.is_empty() {
        out.push_str("Warnings:\n");
        for warning in &forecast.rails {
            out.push_str(&format!("  ! {warning}\n"));
        }
    }
    out
}

fn interruption_label(it: &Interruption) -> String {
    if it.promoted {
        format!("{} (promoted)", it.rsc)
    } else {
        it.rsc.clone()
    }
}

fn format_downtime(it: &Interruption) -> String {
    let Some(ms) = it.ms else {
        return "remains stopped".to_owned();
    };
    let worst = if it.worst_ms > 0 {
        format!(
            ", at most {} based on operation timeouts",
            span::readable(it.worst_ms)
        )
    } else {
        String::new()
    };
    let fencing = if it.fencing {
        ", plus the fencing time"
    } else {
        ""
    };
    if it.known {
        format!("about {}{worst}{fencing}", span::readable(ms))
    } else if ms > 0 {
        format!(
            "more than {}{worst}{fencing} (incomplete timing history)",
            span::readable(ms)
        )
    } else {
        format!("unknown{worst}{fencing} (no timing history)")
    }
}

/// Formats a forecast as JSON. The schema is stable.
pub fn as_json(forecast: &Forecast) -> Value {
    let interruption_json = |it: &Interruption| {
        json!({
            "resource": it.rsc,
            "promoted_role": it.promoted,
            "ends": it.ms.is_none(),
            "expected_ms": it.ms,
            "all_times_known": it.known,
            "worst_ms": it.worst_ms,
            "fencing": it.fencing,
        })
    };
    json!({
        "changed": forecast.objects,
        "summary": forecast.summary,
        "actions": forecast.actions,
        "interrupted": forecast.interruptions.iter().map(interruption_json).collect::<Vec<_>>(),
        "guard_rails": forecast.rails.iter().map(|warning| json!({
            "kind": warning.kind(),
            "text": warning.to_string(),
        })).collect::<Vec<_>>(),
        "settles": forecast.settles,
        "due_anyway": forecast.due_anyway,
    })
}

fn format_action_count(n: usize) -> String {
    match n {
        1 => "1 action".to_owned(),
        n => format!("{n} actions"),
    }
}
