//! Round trips of released JSON messages.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Parses `json` as a `T` and serializes it again.
pub(super) fn round_trip<T: Serialize + DeserializeOwned>(json: &str) -> Result<Value, String> {
    let message: T = serde_json::from_str(json).map_err(|e| e.to_string())?;
    serde_json::to_value(message).map_err(|e| e.to_string())
}

/// Asserts that each `KIND JSON` line of `fixture` keeps all its keys and values when it is passed
/// through `convert(KIND, JSON)`.
pub(super) fn assert_preserved(
    fixture: &str,
    convert: impl Fn(&str, &str) -> Result<Value, String>,
) {
    let mut failures = Vec::new();
    for line in fixture.lines() {
        let (kind, json) = line.split_once(' ').expect("a kind and a message");
        let released = serde_json::from_str(json).expect("valid JSON");
        match convert(kind, json) {
            Ok(current) if contains(&current, &released) => {}
            Ok(current) => failures.push(format!("{line}\n  is now serialized as {current}")),
            Err(e) => failures.push(format!("{line}\n  is now rejected: {e}")),
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// Whether `current` equals `released` apart from added keys. An omitted key counts as `null`, as
/// it does when serde reads an `Option`.
fn contains(current: &Value, released: &Value) -> bool {
    match (current, released) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .all(|(key, value)| contains(&current[key], value)),
        (Value::Array(current), Value::Array(released)) => {
            current.len() == released.len()
                && current.iter().zip(released).all(|(a, b)| contains(a, b))
        }
        _ => current == released,
    }
}
