//! API types for the virtual server and VRRP state that nodes report.

use serde::{Deserialize, Serialize};

use super::formats::Time;

/// A virtual server's state on one node.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct VirtualServer {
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

/// A real server behind a virtual server.
#[derive(Debug, Serialize, Deserialize)]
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

/// State of a VRRP speaker.
#[derive(Debug, Serialize, Deserialize)]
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
    dropped: Option<Dropped>,
}

/// VRRP advertisements that the speaker discarded.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Dropped {
    from: String,
    reason: String,
}
