//! Per-node health reports for diagnostics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::PathStatus;

/// The name of the call that returns a health report, for both peers and tools.
pub const HEALTH_REPORT_CALL: &str = "checkup";

/// The version of the protocol between members. It grows with each release.
pub const PROTOCOL: u32 = 2;

/// The name of the call that runs readiness checks, for both peers and tools.
pub const READINESS_CALL: &str = "readiness";

/// Duration of a disk write, in milliseconds, after which the disk is considered hung.
pub const DISK_HANGS_MS: u64 = 1_000;

/// Threshold of free disk space, in MiB. With less space, the next snapshot may not fit, and a
/// node that cannot write its log cannot vote.
pub const DISK_FULL_MIB: u64 = 64;

/// A request for a health report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReportRequest {
    /// Agents to check, as `class:provider:type`.
    pub agents: Vec<String>,
    /// Host names to resolve.
    pub names: Vec<String>,
    /// Whether to compute the CIB digest, which is slow for a large CIB.
    #[serde(default)]
    pub cib: bool,
    /// Whether to check the node's settings files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub settings: bool,
    /// Whether to check the prerequisites of resources, which may run programs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prerequisites: bool,
}

impl NodeHealthReport {
    /// Whether the node has responded, and runs a release before the last one.
    pub fn is_too_old(&self) -> bool {
        // The last release has the same cluster level as the one before it, and no protocol number.
        self.silent.is_none() && self.protocol == 0 && self.version != "0.3.0"
    }
}

/// One node's health report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeHealthReport {
    /// The node name.
    pub name: String,
    /// Why the node did not respond. If set, the other fields are empty.
    pub silent: Option<String>,
    /// The node's clock, in Unix milliseconds.
    pub time_ms: i64,
    /// Offset of the node's clock from the requesting node's, in milliseconds. Positive means
    /// ahead.
    pub ahead_ms: i64,
    /// Round-trip time of the request.
    pub round_trip_ms: u64,
    /// The software version.
    pub version: String,
    /// The node's [`PROTOCOL`], or 0 if its release sends none.
    pub protocol: u32,
    /// Digest of each requested agent; `None` if it is not installed.
    pub agents: BTreeMap<String, Option<String>>,
    /// Host names that the node could not resolve.
    pub unresolved: Vec<String>,
    /// The network interface and its MTU for each address on which the node listens.
    pub mtus: BTreeMap<String, (String, u64)>,
    /// Expiry of the node's certificate, in Unix seconds.
    pub certificate_until_s: Option<i64>,
    /// The node's network paths to its peers.
    pub paths: Vec<PathStatus>,
    /// Whether a guard process monitors the daemon.
    pub guard: bool,
    /// Duration of the current disk write, in milliseconds.
    pub disk_busy_ms: u64,
    /// Duration of recent disk writes, in milliseconds.
    pub disk_sync_ms: u64,
    /// The first mistake in the node's settings files.
    pub settings_problem: Option<String>,
    /// Unmet prerequisites, each with the id of its resource. It is empty for a problem of the host.
    pub prerequisites: Vec<(String, PrerequisiteProblem)>,
    /// Free space for the log in MiB; `None` if not reported.
    pub disk_free_mib: Option<u64>,
    /// Actions that the node, as DC, keeps repeating without effect.
    pub in_vain: Vec<String>,
    /// The last applied log index and the digest of the resulting CIB.
    pub cib: Option<(u64, String)>,
    /// Why the node is not watching its slot on the configured SBD disks; `None` if it is watching
    /// the slot or has no SBD disks.
    pub disks_unread: Option<String>,
    /// Suggested `node.toml` settings, if Debian's `sbd` configuration lists disks but this node's
    /// settings do not.
    pub sbd_defaults: Option<String>,
}

/// An unmet prerequisite of a resource on one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "problem", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum PrerequisiteProblem {
    /// A program that the agent runs is not installed.
    ProgramMissing { program: String },
    /// A program is not installed, but constraints may keep the resource off the node.
    ProgramPossiblyNeeded { program: String },
    /// `drbdadm` rejects the configuration, or the configuration lacks the resource.
    DrbdConfiguration { cause: String },
    /// DRBD has neither a fencing policy nor quorum.
    DrbdUnfenced,
    /// DRBD has a fencing policy, but no `fence-peer` handler.
    HandlerUnset,
    /// The `fence-peer` handler is not an executable file.
    HandlerMissing { handler: String },
    /// The handler does not find Systole's version of these tools.
    HandlerToolsMissing { tools: Vec<String> },
    /// No handler removes the constraint that the `fence-peer` handler creates.
    UnfenceHandlerUnset,
    /// The daemon cannot create cgroups for resources.
    NoCgroup,
    /// The daemon may not use real-time scheduling.
    NoRealtimePriority,
    /// A problem that only a later release knows.
    #[serde(other)]
    Unknown,
}
