//! Value formats shared by all responses, normalized where `crm` output differs: times are RFC 3339
//! in UTC, and states are one lower-case word with their details in sibling fields.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, Visitor};
use serde::{Deserialize as FromJson, Serialize};
use serde_json::{Map, Value};

/// A timestamp, such as `2026-12-24T12:29:03Z`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(value_type = String, format = DateTime))]
pub(super) struct Time(String);

impl Time {
    /// Converts from Unix time in milliseconds.
    pub(super) fn of_ms(ms: i64) -> Self {
        Self(
            jiff::Timestamp::from_millisecond(ms)
                .unwrap_or_default()
                .to_string(),
        )
    }

    /// Parses a client's timestamp into Unix time in seconds.
    ///
    /// # Errors
    /// Shows the expected format.
    pub(super) fn seconds(text: &str) -> Result<i64, String> {
        let read: Result<jiff::Timestamp, _> = text.parse();
        let wrong =
            |_| format!("{text:?} is not a valid time: use the format 2026-12-24T12:29:03Z");
        read.map(jiff::Timestamp::as_second).map_err(wrong)
    }
}

/// Accepts both `crm` formats: Unix seconds, or `2026-12-24 12:29:03Z`.
impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Either;
        impl Visitor<'_> for Either {
            type Value = Time;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a time")
            }

            fn visit_i64<E: Error>(self, seconds: i64) -> Result<Time, E> {
                Ok(Time::of_ms(seconds.saturating_mul(1000)))
            }

            fn visit_u64<E: Error>(self, seconds: u64) -> Result<Time, E> {
                self.visit_i64(i64::try_from(seconds).unwrap_or(i64::MAX))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Time, E> {
                let text = text.replacen(' ', "T", 1);
                match text.parse::<jiff::Timestamp>() {
                    Ok(at) => Ok(Time(at.to_string())),
                    Err(e) => Err(E::custom(e)),
                }
            }
        }
        from.deserialize_any(Either)
    }
}

/// Additional daemon status; more fields may be added. Peer and fencing states are lower-case
/// strings.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(value_type = Object))]
pub(super) struct More(Value);

impl<'de> Deserialize<'de> for More {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut value = Value::deserialize(from)?;
        each(&mut value["peers"], |peer| word(peer, "state"));
        each(&mut value["fencing"]["history"], |record| {
            word(record, "state");
            word(record, "action");
            time(record, "completed_ms", "completed");
            record.remove("completed_at");
        });
        Ok(Self(value))
    }
}

fn each(list: &mut Value, mut work: impl FnMut(&mut Map<String, Value>)) {
    for one in list.as_array_mut().into_iter().flatten() {
        if let Value::Object(one) = one {
            work(one);
        }
    }
}

/// Replaces the legacy `time` field of `crm` output with the exact time from `at`.
pub(super) fn exact(value: &mut Value) {
    match value {
        Value::Array(all) => all.iter_mut().for_each(exact),
        Value::Object(object) => {
            if object.contains_key("time")
                && let Some(at) = object.remove("at")
            {
                object.insert("time".to_owned(), at);
            }
            object.values_mut().for_each(exact);
        }
        _ => {}
    }
}

/// Normalizes an enum field: `"Done"` becomes `"done"`, and `{"Alive": {"incarnation": 7}}` becomes
/// `"alive"` with its details as sibling fields.
fn word(object: &mut Map<String, Value>, name: &str) {
    // `crm` has the plain word in an extra field, because it must keep the legacy form.
    object.remove(&format!("{name}_word"));
    let word = match object.remove(name) {
        Some(Value::String(word)) => word,
        Some(Value::Object(tagged)) => {
            let Some((word, details)) = tagged.into_iter().next() else {
                return;
            };
            if let Value::Object(details) = details {
                object.extend(details);
            }
            word
        }
        Some(other) => {
            object.insert(name.to_owned(), other);
            return;
        }
        None => return,
    };
    object.insert(name.to_owned(), word.to_lowercase().into());
}

fn time(object: &mut Map<String, Value>, from: &str, to: &str) {
    if let Some(ms) = object.remove(from) {
        let at = ms.as_i64().map(|ms| Time::of_ms(ms).0);
        object.insert(to.to_owned(), at.into());
    }
}

/// How the loss of a node was proven.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Proof {
    level: Level,
    /// The node that performed the fencing.
    by: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum Level {
    /// The node was powered off.
    Fenced,
    /// The node was reset by its watchdog.
    Watchdog,
    /// The node's run lease expired, and the time for it to stop its resources has passed.
    Lease,
}

impl<'de> Deserialize<'de> for Proof {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let word = String::deserialize(from)?;
        let (level, by) = match word.as_str() {
            "watchdog" => (Level::Watchdog, None),
            "lease" => (Level::Lease, None),
            _ => (Level::Fenced, Some(word)),
        };
        Ok(Self { level, by })
    }
}

/// A change that is rolled back at its deadline unless it is confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, FromJson)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Trial {
    number: u64,
    #[serde(alias = "since_s")]
    since: Time,
    #[serde(alias = "until_s")]
    until: Time,
    user: String,
    node: String,
    comment: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn normalizes_times_and_states() {
        let time = |value: Value| serde_json::from_value::<Time>(value).map(|it| it.0);
        assert_eq!(time(json!(0)).expect("a time"), "1970-01-01T00:00:00Z");
        let text = time(json!("2026-12-24 12:29:03Z")).expect("a time");
        assert_eq!(text, "2026-12-24T12:29:03Z");
        assert!(time(json!("soon")).is_err());
        assert_eq!(Time::seconds("1970-01-01T00:01:00Z"), Ok(60));

        let more = json!({
            "pid": 7,
            "peers": [{"id": 2, "state": {"Alive": {"incarnation": 5}}}, {"id": 3, "state": "Expired"}],
            "fencing": {"history": [{"state": "Done", "action": "Reboot", "completed_ms": 1500}]},
        });
        let more: More = serde_json::from_value(more).expect("an object");
        let expected = json!({
            "pid": 7,
            "peers": [{"id": 2, "state": "alive", "incarnation": 5}, {"id": 3, "state": "expired"}],
            "fencing": {"history": [{"state": "done", "action": "reboot", "completed": "1970-01-01T00:00:01.5Z"}]},
        });
        assert_eq!(more.0, expected);
    }

    #[test]
    fn proof_has_a_level_and_an_optional_node() {
        let said = |word: &str| {
            let proof: Proof = serde_json::from_value(json!(word)).expect("a word");
            serde_json::to_value(proof).expect("it serialises")
        };
        assert_eq!(said("host1"), json!({"level": "fenced", "by": "host1"}));
        assert_eq!(said("lease"), json!({"level": "lease", "by": null}));
    }
}
