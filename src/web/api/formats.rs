//! Value formats shared by all responses. Values from `crm` output are converted to these formats.
//! Times are RFC 3339 in UTC. A state is one lower-case word, and its details are in sibling
//! fields.

use serde::Serialize;
use serde_json::{Map, Value};

use crate::rpc::UnconfirmedChangeInfo;

/// Converts each report in a list to its API type.
pub(super) fn convert_all<A, B: From<A>>(reports: Vec<A>) -> Vec<B> {
    reports.into_iter().map(B::from).collect()
}

/// A timestamp, such as `2026-12-24T12:29:03Z`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(value_type = String, format = DateTime))]
pub(super) struct Time(String);

impl Time {
    /// Converts from Unix time in milliseconds.
    pub(super) fn from_unix_ms(ms: i64) -> Self {
        Self(
            jiff::Timestamp::from_millisecond(ms)
                .unwrap_or_default()
                .to_string(),
        )
    }

    /// Converts from Unix time in seconds.
    pub(super) fn from_seconds(seconds: i64) -> Self {
        Self::from_unix_ms(seconds.saturating_mul(1000))
    }

    /// Parses a client's timestamp into Unix time in seconds.
    ///
    /// # Errors
    /// Shows the expected format.
    pub(super) fn parse_unix_seconds(text: &str) -> Result<i64, String> {
        let parsed: Result<jiff::Timestamp, _> = text.parse();
        let invalid =
            |_| format!("{text:?} is not a valid time: use the format 2026-12-24T12:29:03Z");
        parsed.map(jiff::Timestamp::as_second).map_err(invalid)
    }
}

/// Additional daemon status; more fields may be added. Peer and fencing states are lower-case
/// strings.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(value_type = Object))]
pub(super) struct DaemonDetails(Value);

impl From<Value> for DaemonDetails {
    fn from(mut value: Value) -> Self {
        for_each_object(&mut value["peers"], |peer| {
            normalize_enum_field(peer, "state")
        });
        for_each_object(&mut value["fencing"]["history"], |record| {
            normalize_enum_field(record, "state");
            normalize_enum_field(record, "action");
            convert_time_field(record, "completed_ms", "completed");
            record.remove("completed_at");
        });
        Self(value)
    }
}

fn for_each_object(list: &mut Value, mut visit: impl FnMut(&mut Map<String, Value>)) {
    for one in list.as_array_mut().into_iter().flatten() {
        if let Value::Object(one) = one {
            visit(one);
        }
    }
}

/// Normalizes an enum field: `"Done"` becomes `"done"`, and `{"Alive": {"incarnation": 7}}` becomes
/// `"alive"` with its details as sibling fields.
fn normalize_enum_field(object: &mut Map<String, Value>, name: &str) {
    // `crm --json` must keep the tagged enum form of earlier releases, so it adds the lower-case
    // name in a field `NAME_word`. The API does not need that field.
    object.remove(&format!("{name}_word"));
    let variant = match object.remove(name) {
        Some(Value::String(variant)) => variant,
        Some(Value::Object(tagged)) => {
            let Some((variant, details)) = tagged.into_iter().next() else {
                return;
            };
            if let Value::Object(details) = details {
                object.extend(details);
            }
            variant
        }
        Some(other) => {
            object.insert(name.to_owned(), other);
            return;
        }
        None => return,
    };
    object.insert(name.to_owned(), variant.to_lowercase().into());
}

fn convert_time_field(object: &mut Map<String, Value>, from: &str, to: &str) {
    if let Some(ms) = object.remove(from) {
        let at = ms.as_i64().map(|ms| Time::from_unix_ms(ms).0);
        object.insert(to.to_owned(), at.into());
    }
}

/// A change that is rolled back at its deadline unless it is confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Trial {
    number: u64,
    since: Time,
    until: Time,
    user: String,
    node: String,
    comment: String,
}

impl From<UnconfirmedChangeInfo> for Trial {
    fn from(trial: UnconfirmedChangeInfo) -> Self {
        Self {
            number: trial.number,
            since: Time::from_seconds(trial.since_s),
            until: Time::from_seconds(trial.until_s),
            user: trial.user,
            node: trial.node,
            comment: trial.comment,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn normalizes_times_and_states() {
        assert_eq!(Time::from_seconds(0).0, "1970-01-01T00:00:00Z");
        assert_eq!(Time::parse_unix_seconds("1970-01-01T00:01:00Z"), Ok(60));

        let more = json!({
            "pid": 7,
            "peers": [{"id": 2, "state": {"Alive": {"incarnation": 5}}}, {"id": 3, "state": "Expired"}],
            "fencing": {"history": [{"state": "Done", "action": "Reboot", "completed_ms": 1500}]},
        });
        let more = DaemonDetails::from(more);
        let expected = json!({
            "pid": 7,
            "peers": [{"id": 2, "state": "alive", "incarnation": 5}, {"id": 3, "state": "expired"}],
            "fencing": {"history": [{"state": "done", "action": "reboot", "completed": "1970-01-01T00:00:01.5Z"}]},
        });
        assert_eq!(more.0, expected);
    }
}
