//! API types for the virtual server and VRRP state that nodes report.

use serde::Serialize;

use super::formats::{Time, convert_all};
use systole_admin::reports::load_balancer::{
    DroppedAdvertisements, RealServerStatus, SpeakerStatus, VirtualServerStatus,
};

/// A virtual server's state on one node.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct VirtualServer {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    node: String,
    plane: String,
    quorum: bool,
    needed_weight: u32,
    weight: u64,
    configured_weight: u64,
    servers: Vec<RealServer>,
    sorry_server: Option<String>,
    lacks: Vec<String>,
    switched_off: Option<String>,
    rival: Option<String>,
}

impl From<VirtualServerStatus> for VirtualServer {
    fn from(status: VirtualServerStatus) -> Self {
        Self {
            node: status.node,
            name: status.name,
            plane: status.plane,
            quorum: status.quorum,
            needed_weight: status.needed_weight,
            weight: status.weight,
            configured_weight: status.configured_weight,
            servers: convert_all(status.servers),
            sorry_server: status.sorry_server,
            lacks: status.lacks,
            switched_off: status.switched_off,
            rival: status.rival,
        }
    }
}

/// A real server behind a virtual server.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct RealServer {
    server: String,
    up: bool,
    weight: u32,
    configured_weight: u32,
    drained: bool,
    connections: Option<u32>,
    check: Option<String>,
    reason: Option<String>,
    down_since: Option<Time>,
}

impl From<RealServerStatus> for RealServer {
    fn from(status: RealServerStatus) -> Self {
        Self {
            server: status.server,
            up: status.up,
            weight: status.weight,
            configured_weight: status.configured_weight,
            drained: status.drained,
            connections: status.connections,
            check: status.check,
            reason: status.reason,
            down_since: status.down_since_s.map(Time::from_seconds),
        }
    }
}

/// State of a VRRP speaker.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Speaker {
    node: String,
    state: String,
    since: Time,
    text: String,
    priority: u8,
    master: Option<String>,
    master_priority: Option<u8>,
    mac: Option<String>,
    dropped: Option<DroppedAdvertisements>,
}

impl From<SpeakerStatus> for Speaker {
    fn from(status: SpeakerStatus) -> Self {
        Self {
            node: status.node,
            state: status.state,
            since: Time::from_seconds(status.since_s),
            text: status.text,
            priority: status.priority,
            master: status.master,
            master_priority: status.master_priority,
            mac: status.mac,
            dropped: status.dropped,
        }
    }
}
