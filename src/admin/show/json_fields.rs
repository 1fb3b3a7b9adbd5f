//! Adds normalized fields to JSON output: RFC 3339 times and single-word lowercase states. The
//! fields of earlier releases are kept.

use serde::Serialize;
use serde_json::{Map, Value};

use crate::terms::DateTime;

/// Keys of numeric timestamps: seconds since the Unix epoch, unless the name says otherwise.
const TIMESTAMP_KEYS: [&str; 7] = [
    "time",
    "since",
    "until",
    "since_s",
    "until_s",
    "time_s",
    "completed_ms",
];
/// Keys of states, which are either a string or an object tagged with the state name.
const STATE_KEYS: [&str; 2] = ["state", "action"];

/// Formats milliseconds since the Unix epoch as `2026-12-24T12:29:03.25Z`.
pub fn format_rfc3339(ms: i64) -> String {
    let at = jiff::Timestamp::from_millisecond(ms);
    at.unwrap_or_default().to_string()
}

/// Converts a report to JSON. Going through `Value` sorts the keys, which matches the output of all
/// earlier releases.
pub fn to_json(report: &impl Serialize) -> Value {
    serde_json::to_value(report).expect("reports have only string keys")
}

/// How a report's time is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeFormat {
    /// `time` is `2026-12-24 12:29:03Z`, and `at` is the same time in RFC 3339 format.
    Cli,
    /// `time` is in RFC 3339 format, and there is no `at`.
    Rfc3339,
}

/// The time fields of a report. They are flattened into the report when it is serialized.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TimeFields {
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
}

impl TimeFields {
    /// Formats a Unix time in seconds.
    pub fn new(time_s: i64, format: TimeFormat) -> Self {
        let rfc3339 = format_rfc3339(time_s.saturating_mul(1000));
        match format {
            TimeFormat::Cli => Self {
                time: DateTime::from_epoch(time_s).to_string(),
                at: Some(rfc3339),
            },
            TimeFormat::Rfc3339 => Self {
                time: rfc3339,
                at: None,
            },
        }
    }
}

/// Adds `at` next to `time`, `until_at` next to `until_s`, and `state_word` next to the state of a
/// peer or fencing operation.
pub fn add_normalized_fields(value: &mut Value) {
    match value {
        Value::Array(all) => all.iter_mut().for_each(add_normalized_fields),
        Value::Object(object) => {
            let more: Vec<(String, Value)> = TIMESTAMP_KEYS
                .iter()
                .filter_map(|name| Some((*name, object.get(*name)?.as_i64()?)))
                .map(|(name, at)| {
                    let ms = match name.ends_with("_ms") {
                        true => at,
                        false => at.saturating_mul(1000),
                    };
                    (timestamp_field_name(name), format_rfc3339(ms).into())
                })
                .collect();
            object.extend(more);
            // Attribute names are user-defined; leave them alone.
            for (name, inside) in object.iter_mut().filter(|(name, _)| *name != "attributes") {
                if matches!(name.as_str(), "peers" | "history") {
                    for_each_object(inside, add_state_names);
                }
                add_normalized_fields(inside);
            }
        }
        _ => {}
    }
}

fn timestamp_field_name(name: &str) -> String {
    let name = name.trim_end_matches("_ms").trim_end_matches("_s");
    match name {
        "time" => "at".to_owned(),
        name => format!("{name}_at"),
    }
}

fn for_each_object(list: &mut Value, mut visit: impl FnMut(&mut Map<String, Value>)) {
    let all = list.as_array_mut().into_iter().flatten();
    all.filter_map(Value::as_object_mut).for_each(&mut visit);
}

fn add_state_names(object: &mut Map<String, Value>) {
    for name in STATE_KEYS {
        let word = match object.get(name) {
            Some(Value::String(word)) => word.to_lowercase(),
            Some(Value::Object(tagged)) => match tagged.keys().next() {
                Some(word) => word.to_lowercase(),
                None => continue,
            },
            _ => continue,
        };
        object.insert(format!("{name}_word"), word.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn adds_normalized_fields_and_keeps_original_ones() {
        let mut value = json!({
            "time": 60,
            "nodes": [{"attributes": {"until": 7, "time": "soon"}}],
            "trial": {"until_s": 0},
            "peers": [{"state": {"Alive": {"incarnation": 5}}}, {"state": "Expired"}],
            "fencing": {"history": [{"state": "Done", "action": "Reboot", "completed_ms": 1500}]},
        });
        add_normalized_fields(&mut value);
        let expected = json!({
            "time": 60,
            "at": "1970-01-01T00:01:00Z",
            "nodes": [{"attributes": {"until": 7, "time": "soon"}}],
            "trial": {"until_s": 0, "until_at": "1970-01-01T00:00:00Z"},
            "peers": [
                {"state": {"Alive": {"incarnation": 5}}, "state_word": "alive"},
                {"state": "Expired", "state_word": "expired"},
            ],
            "fencing": {"history": [{
                "state": "Done", "state_word": "done",
                "action": "Reboot", "action_word": "reboot",
                "completed_ms": 1500, "completed_at": "1970-01-01T00:00:01.5Z",
            }]},
        });
        assert_eq!(value, expected);
    }

    #[test]
    fn time_fields_depend_on_the_format() {
        let fields = |format| to_json(&TimeFields::new(60, format));
        let cli = json!({"time": "1970-01-01 00:01:00Z", "at": "1970-01-01T00:01:00Z"});
        assert_eq!(fields(TimeFormat::Cli), cli);
        assert_eq!(
            fields(TimeFormat::Rfc3339),
            json!({"time": "1970-01-01T00:01:00Z"})
        );
    }
}
