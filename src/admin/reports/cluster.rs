//! Membership and network status. The daemon's response has a format that all releases must read,
//! so times and states are converted here.

use std::net::SocketAddr;

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::raft;
use crate::rpc::{CertificateSummary, ClusterStatus, PathState, PathStatus, UnconfirmedChangeInfo};
use crate::show::time::Time;

/// Membership and network status, as printed by `crm cluster status --json`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Cluster {
    name: String,
    uuid: Option<String>,
    /// Id of the responding node.
    me: u64,
    remote: Option<String>,
    term: u64,
    leader: Option<u64>,
    quorate: bool,
    index: u64,
    members: Vec<Member>,
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Vec<Value>>))]
    paths: Vec<(u64, Option<SocketAddr>)>,
    links: Vec<Path>,
    certificates: Vec<Certificate>,
    /// Number of trusted certificate authorities.
    authorities: u64,
    trial: Option<Trial>,
    more: DaemonDetails,
}

impl From<ClusterStatus> for Cluster {
    fn from(status: ClusterStatus) -> Self {
        Self {
            name: status.name,
            uuid: status.uuid.map(|uuid| uuid.to_string()),
            me: status.me.0.into(),
            remote: status.remote.map(|name| name.to_string()),
            term: status.term.0,
            leader: status.leader.map(|id| id.0.into()),
            quorate: status.quorate,
            index: status.index,
            members: status.members.into_iter().map(Into::into).collect(),
            paths: status
                .paths
                .into_iter()
                .map(|(id, address)| (id.0.into(), address))
                .collect(),
            links: status.links.into_iter().map(Into::into).collect(),
            certificates: status.certificates.into_iter().map(Into::into).collect(),
            authorities: status.authorities as u64,
            trial: status.trial.map(Trial::from),
            more: json!(status.more).into(),
        }
    }
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
struct Member {
    id: u64,
    name: String,
    addresses: Vec<String>,
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    role: raft::MemberRole,
    key: String,
}

impl From<raft::Member> for Member {
    fn from(member: raft::Member) -> Self {
        Self {
            id: member.id.0.into(),
            name: member.name.to_string(),
            addresses: member.addresses.iter().map(ToString::to_string).collect(),
            role: member.role,
            key: member.key,
        }
    }
}

/// A member's certificate.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
struct Certificate {
    node: u64,
    generation: u64,
    until: Time,
    outdated: bool,
}

impl From<CertificateSummary> for Certificate {
    fn from(certificate: CertificateSummary) -> Self {
        Self {
            node: certificate.node.0.into(),
            generation: certificate.generation,
            until: Time::from_seconds(certificate.until_s),
            outdated: certificate.outdated,
        }
    }
}

/// A network path from this node to a peer.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Path {
    node: u64,
    local: Option<String>,
    remote: String,
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    state: PathState,
    used: bool,
    for_ms: u64,
    round_trip_us: Option<u64>,
    error: Option<String>,
}

impl From<PathStatus> for Path {
    fn from(path: PathStatus) -> Self {
        Self {
            node: path.node.0.into(),
            local: path.local.map(|address| address.to_string()),
            remote: path.remote.to_string(),
            state: path.state,
            used: path.used,
            for_ms: path.for_ms,
            round_trip_us: path.round_trip_us,
            error: path.error,
        }
    }
}

/// A change that is rolled back at its deadline unless it is confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Trial {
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

/// Additional daemon status; more fields may be added. Peer and fencing states are lower-case
/// strings.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(value_type = Object))]
pub struct DaemonDetails(Value);

impl From<Value> for DaemonDetails {
    fn from(mut value: Value) -> Self {
        for_each_object(&mut value["peers"], |peer| {
            normalize_enum_field(peer, "state")
        });
        for_each_object(&mut value["fencing"]["history"], |record| {
            normalize_enum_field(record, "state");
            normalize_enum_field(record, "action");
            if let Some(ms) = record.remove("completed_ms") {
                record.insert(
                    "completed".into(),
                    json!(ms.as_i64().map(Time::from_unix_ms)),
                );
            }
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn normalizes_times_and_states() {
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
