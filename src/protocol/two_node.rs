//! The state of two-node mode, as the tools see it.

use serde::{Deserialize, Serialize};

use crate::terms::NodeId;

/// The status mentions a peer that has been unresponsive for this long.
const REPORTED_SILENCE_MS: u64 = 5_000;

/// A node's phase in the two-node protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Two-node mode is off; plain Raft rules apply.
    Off,
    /// The node has had no contact with its peer since it started, and takes no part in Raft.
    Waiting,
    /// The node follows the peer, which has the newer log, and may not fence it.
    Following,
    /// The node is in contact with its peer and may fence it.
    Together,
    /// The peer is unresponsive and is being fenced. Raft traffic is blocked until the attempt
    /// ends.
    Fencing,
    /// The peer is dead, and the proof is being persisted.
    Deciding,
    /// The node is the sole voter.
    Alone,
    /// Both nodes became the sole voter, and the peer did so more recently, so this node's data is
    /// obsolete.
    Superseded,
    /// The node is shutting down.
    Leaving,
}

/// Two-node status, for display.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TwoNodeStatus {
    /// This node's phase.
    pub phase: Phase,
    /// The peer's id.
    pub peer: NodeId,
    /// How long the peer has been unresponsive, in milliseconds.
    pub silent_ms: u64,
    /// Why the last fencing attempt failed.
    pub failure: Option<String>,
    /// Proof of the peer's death, if there has been one since this daemon started.
    pub proof: Option<String>,
}

impl TwoNodeStatus {
    /// Describes the status and the next step. `peer` is the peer's name.
    pub fn text(&self, peer: &str) -> String {
        let command = format!("`crm cluster confirm-off {peer}`");
        match self.phase {
            Phase::Off => "off".into(),
            Phase::Waiting => format!(
                "waiting for peer {peer}, which may have continued alone; start {peer} or, if \
                 {peer} is off and did not run without this node, run {command} here"
            ),
            Phase::Following => {
                format!(
                    "following {peer}, whose log is newer; this node votes again once it has \
                     caught up"
                )
            }
            Phase::Together => match &self.failure {
                None if self.silent_ms > REPORTED_SILENCE_MS => format!(
                    "{peer} does not respond on TCP port 5405: check the firewall and the MTU. \
                     It is fenced if its heartbeats end too, or if a recovery waits for it"
                ),
                None => {
                    format!(
                        "{peer} and this node both vote; either continues alone after fencing the \
                         other"
                    )
                }
                Some(why) => format!(
                    "{peer} is not responding and could not be fenced ({why}); retrying. If \
                     {peer} is off, run {command} here"
                ),
            },
            Phase::Fencing => format!(
                "{peer} is not responding and is being fenced; if it is off, run {command} here"
            ),
            Phase::Deciding => format!("{peer} is down; this node is about to continue alone"),
            Phase::Alone => {
                let proof = self.proof.as_ref();
                let proof = proof
                    .map(|by| format!(" ({peer}: {by})"))
                    .unwrap_or_default();
                format!(
                    "running alone{proof}; {peer} votes again once it has returned and caught up"
                )
            }
            Phase::Superseded => format!(
                "stopped permanently: both nodes became the sole voter and {peer} did so more \
                 recently, so this node's data is obsolete; remove this node on {peer} (`crm \
                 cluster remove`), move its data directory aside and join again"
            ),
            Phase::Leaving => "this node is shutting down".into(),
        }
    }
}
