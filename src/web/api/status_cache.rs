//! Shared status for event stream subscribers. It is computed once per change and sent to each
//! subscriber as a diff against the state that it last received.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::sync::Mutex;

use super::request::SnapshotAccess;
use crate::cib::Cib;
use crate::metrics::Metrics;
use crate::rpc::{AdminRequest, Caller, authorise};
use crate::subscribers::SubscriberHub;
use systole_admin::access;
use systole_admin::ops::config_history::fetch_entries;
use systole_admin::reports::status;
use systole_admin::show::time::Time;
use systole_protocol::raft::HistoryEntry;

/// Debounce delay, since changes come in bursts.
const DEBOUNCE_DELAY: Duration = Duration::from_millis(30);
/// Number of recent configuration changes whose author is available.
const RECENT_CHANGES: usize = 20;
/// Fields that are lists of objects with an `id`.
const LIST_FIELDS: [&str; 2] = ["nodes", "resources"];
/// Volatile fields, which differ on every read and do not count as a change.
const VOLATILE_FIELDS: [&str; 8] = [
    "time",
    "view",
    "more",
    "index",
    "for_ms",
    "round_trip_us",
    "remaining_s",
    "left_ms",
];

/// A snapshot of the full status.
pub(super) struct CachedStatus {
    /// The log index up to which all changes are included.
    pub(super) index: u64,
    /// The status as returned by `GET /status`.
    pub(super) status: Map<String, Value>,
    /// Configuration changes, by the resulting CIB version.
    pub(super) changes: BTreeMap<String, Value>,
    notification: u64,
    admin_group: String,
    cib: Cib,
}

impl CachedStatus {
    /// Returns whether the caller may still read this state; a subscriber's permissions can be
    /// revoked.
    pub(super) fn is_readable_by(&self, caller: &Caller) -> bool {
        let everything = AdminRequest::Log { last: 0 };
        authorise(caller, &self.admin_group, &everything, &self.cib).is_ok()
    }
}

/// Cache of the latest status.
pub(super) struct StatusCache {
    metrics: Arc<Mutex<Metrics>>,
    hub: Arc<SubscriberHub>,
    socket: PathBuf,
    latest: Mutex<Option<Arc<CachedStatus>>>,
}

impl StatusCache {
    /// Creates an empty cache.
    pub(super) fn new(
        metrics: Arc<Mutex<Metrics>>,
        hub: Arc<SubscriberHub>,
        socket: PathBuf,
    ) -> Self {
        Self {
            metrics,
            hub,
            socket,
            latest: Mutex::default(),
        }
    }

    /// Returns a status that is at least as recent as the change notification with this number.
    ///
    /// # Errors
    /// Why the daemon did not provide the status.
    pub(super) async fn state_after(&self, number: u64) -> Result<Arc<CachedStatus>, String> {
        let mut latest = self.latest.lock().await;
        if let Some(cached) = latest.as_ref().filter(|it| it.notification >= number) {
            return Ok(Arc::clone(cached));
        }
        tokio::time::sleep(DEBOUNCE_DELAY).await;
        // Read the counters before the snapshot. A change that happens in between is then in the
        // snapshot and is also reported again later, so it cannot be missed.
        let (number, index) = (self.hub.notification_count(), self.hub.latest_index());
        let snapshot = self.metrics.lock().await.snapshot().await?;
        let (socket, group, cib) = (
            self.socket.clone(),
            snapshot.metrics.admin_group.clone(),
            snapshot.cib.clone(),
        );
        let computed = tokio::task::spawn_blocking(move || {
            let mut access = SnapshotAccess::new(snapshot, access::connect_to_socket(socket));
            let status = status::build(&mut access).ok()?;
            let Ok(Value::Object(mut json)) = serde_json::to_value(status) else {
                return None;
            };
            let view = serde_json::to_value(access.view()).unwrap_or_default();
            json.insert("view".to_owned(), view);
            let changes = fetch_entries(
                &mut access,
                AdminRequest::Log {
                    last: RECENT_CHANGES,
                },
            );
            let changes = changes.unwrap_or_default().into_iter();
            let changes = changes.map(|entry| (entry.version.clone(), change_summary(&entry)));
            Some((json, changes.collect()))
        });
        let computed = computed.await.map_err(|e| e.to_string())?;
        let (json, changes) = computed.ok_or("failed to compute the status")?;
        let state = Arc::new(CachedStatus {
            index,
            status: json,
            changes,
            notification: number,
            admin_group: group,
            cib,
        });
        *latest = Some(Arc::clone(&state));
        Ok(state)
    }
}

/// Returns a change's author and comment. Its content is available from `GET /changes/NUMBER`.
fn change_summary(entry: &HistoryEntry) -> Value {
    json!({
        "number": entry.number,
        "time": Time::from_seconds(entry.time_s),
        "user": entry.user,
        "node": entry.node,
        "client": entry.client,
        "comment": entry.comment,
    })
}

/// Returns the full state, for a subscriber whose previous state is unknown. The `order` field
/// lists the ids of all current objects, so that the subscriber can discard any others.
pub(super) fn full_state(state: &Map<String, Value>) -> Map<String, Value> {
    let ids = |name: &str| -> Value {
        let all = state.get(name).and_then(Value::as_array).into_iter();
        all.flatten().map(|one| one["id"].clone()).collect()
    };
    let order = LIST_FIELDS.map(|name| (name.to_owned(), ids(name)));
    let mut event = state.clone();
    event.insert("order".to_owned(), Value::Object(Map::from_iter(order)));
    event
}

/// Returns the diff from `old` to `new`, which contains the changed fields. For a list of objects,
/// it contains only the changed objects. If objects were added or removed, it also contains all ids
/// of that list. Returns `None` if only volatile fields differ.
pub(super) fn diff_states(
    old: &Map<String, Value>,
    new: &Map<String, Value>,
) -> Option<Map<String, Value>> {
    let differs = |name: &str| {
        new.get(name).map(strip_volatile_fields) != old.get(name).map(strip_volatile_fields)
    };
    let has_changed = |name: &&String| !VOLATILE_FIELDS.contains(&name.as_str()) && differs(name);
    new.keys().find(has_changed)?;
    let mut diff = Map::new();
    let mut order = Map::new();
    for (name, value) in new
        .iter()
        .filter(|(name, value)| old.get(*name) != Some(value))
    {
        let lists = LIST_FIELDS.contains(&name.as_str()).then(|| {
            let before = old.get(name).and_then(Value::as_array);
            (before.map_or(&[][..], Vec::as_slice), value.as_array())
        });
        let Some((before, Some(now))) = lists else {
            diff.insert(name.clone(), value.clone());
            continue;
        };
        let changed = now.iter().filter(|one| !before.contains(one));
        diff.insert(name.clone(), changed.cloned().collect());
        let ids = |all: &[Value]| all.iter().map(|one| one["id"].clone()).collect::<Vec<_>>();
        if ids(before) != ids(now) {
            order.insert(name.clone(), ids(now).into());
        }
    }
    if !order.is_empty() {
        diff.insert("order".to_owned(), order.into());
    }
    Some(diff)
}

/// Returns the value without its volatile fields.
fn strip_volatile_fields(value: &Value) -> Value {
    match value {
        Value::Array(all) => all.iter().map(strip_volatile_fields).collect(),
        Value::Object(object) => {
            let stable = object
                .iter()
                .filter(|(name, _)| !VOLATILE_FIELDS.contains(&name.as_str()));
            let stable = stable.map(|(name, value)| (name.clone(), strip_volatile_fields(value)));
            Value::Object(stable.collect())
        }
        value => value.clone(),
    }
}

/// Returns the fencing records that are new or changed since `old`.
pub(super) fn new_fencing_records<'n>(
    old: &Map<String, Value>,
    new: &'n Map<String, Value>,
) -> impl Iterator<Item = &'n Value> {
    fn records(state: &Map<String, Value>) -> &[Value] {
        let records = state
            .get("more")
            .and_then(|more| more.pointer("/fencing/history"));
        records.and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }
    let known: BTreeSet<String> = records(old).iter().map(ToString::to_string).collect();
    let all = records(new).iter();
    all.filter(move |record| !known.contains(&record.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies an event to a status, as the manual tells clients to.
    fn fold(status: &mut Map<String, Value>, mut event: Map<String, Value>) {
        let order = event.remove("order").unwrap_or_default();
        for (name, value) in event {
            if !LIST_FIELDS.contains(&name.as_str()) {
                status.insert(name, value);
                continue;
            }
            let mut all = match status.remove(&name) {
                Some(Value::Array(all)) => all,
                _ => Vec::new(),
            };
            for one in value.as_array().into_iter().flatten() {
                match all.iter_mut().find(|it| it["id"] == one["id"]) {
                    Some(existing) => *existing = one.clone(),
                    None => all.push(one.clone()),
                }
            }
            if let Some(ids) = order[&name].as_array() {
                let find = |id: &Value| all.iter().find(|it| it["id"] == *id).cloned();
                all = ids.iter().filter_map(find).collect();
            }
            status.insert(name, all.into());
        }
    }

    fn object(value: Value) -> Map<String, Value> {
        match value {
            Value::Object(object) => object,
            other => panic!("{other} is not an object"),
        }
    }

    #[test]
    fn diff_contains_only_changes() {
        let old = object(json!({
            "time": 1, "quorate": true, "paths": [{"node": 2, "state": "up", "for_ms": 7}],
            "resources": [{"id": "a", "on": 1}, {"id": "b", "on": 1}], "nodes": [{"id": "1"}],
        }));
        let mut new = old.clone();
        new.insert("time".into(), 2.into());
        new.insert(
            "paths".into(),
            json!([{"node": 2, "state": "up", "for_ms": 9}]),
        );
        assert_eq!(
            diff_states(&old, &new),
            None,
            "only volatile fields changed"
        );
        new.insert(
            "resources".into(),
            json!([{"id": "b", "on": 2}, {"id": "c", "on": 1}]),
        );
        let event = diff_states(&old, &new).expect("the resources changed");
        assert!(!event.contains_key("nodes") && !event.contains_key("quorate"));
        assert_eq!(event["order"], json!({"resources": ["b", "c"]}));
        for event in [event, full_state(&new)] {
            let mut folded = old.clone();
            fold(&mut folded, event);
            assert_eq!(folded, new);
        }
    }
}
