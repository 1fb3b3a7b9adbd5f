//! What the daemon provides to the metrics exporter besides the status: the metrics, and a version
//! for detecting CIB changes.

use serde::{Deserialize, Serialize};

use crate::counts::MetricFamily;
use crate::terms::NodeName;

/// The name of the call that returns the metrics.
pub const METRICS: &str = "metrics";

/// The response to the metrics call.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MetricsResponse {
    /// The CIB version, with a suffix if it is the local CIB of an isolated node.
    pub cib: String,
    /// The admin group on this node.
    pub admin_group: String,
    /// Time of the last configuration change in Unix seconds; `None` if the history has none.
    pub changed_s: Option<i64>,
    /// For each node that this node monitors, the milliseconds since it was last heard. This node
    /// does not necessarily monitor all nodes.
    pub heard_ms_ago: Vec<(NodeName, u64)>,
    /// Counters and gauges that are not part of the status.
    pub families: Vec<MetricFamily>,
}
