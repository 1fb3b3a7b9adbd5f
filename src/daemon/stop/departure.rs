//! The last step of a voter's shutdown. It stays until a learner has taken over its vote, if one
//! can. If its exit ends quorum, it stays until the nodes that are shutting down have stopped their
//! resources, and the others can stop theirs without killing them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::RECORD_TIMEOUT;
use crate::clock::Mono;
use crate::coordinator::state_of;
use crate::lifecycle::{Record, Transition, has_requested_shutdown};
use crate::raft::{self, Raft, TwoNodePhase};
use crate::terms::NodeId;
use crate::voter_selection::awaits_successor;

/// Interval between two checks of the lifecycle record.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node gets to prepare. It needs two writes.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a voter waits for a learner to take over its vote.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(15);
/// Staying is pointless once there has been no leader with a majority for this long.
const LEADERLESS_LIMIT_MS: u64 = 4_000;
/// A stopping peer that has run no operation for this long is blocked, as by a failed stop.
const IDLE_PEER_LIMIT: Duration = Duration::from_secs(10);

/// Returns when this node may exit, at the latest after `limit`. `report` gets each new reason to
/// wait.
pub(crate) async fn depart(
    raft: &Raft,
    incarnation: u64,
    limit: Duration,
    mut report: impl FnMut(&str),
) {
    await_successor(raft, &mut report).await;
    let began = Instant::now();
    let Some(index) = leave(raft, incarnation).await else {
        return;
    };
    let (mut led_at, mut reason) = (Mono::now(), String::new());
    while began.elapsed() < limit.max(PREPARE_TIMEOUT)
        && Mono::now().since(led_at) < LEADERLESS_LIMIT_MS
    {
        let state = raft.local();
        if state.index >= index {
            let mut awaited = Record::read(&state.cib).awaited_nodes(&state.cib);
            awaited.retain(|(_, is_stopping)| *is_stopping || began.elapsed() < PREPARE_TIMEOUT);
            let names: Vec<&str> = awaited.iter().map(|(name, _)| *name).collect();
            if names.is_empty() {
                return;
            }
            let text = format!(
                "quorum ends with this node: staying until {} can stop resources without it",
                names.join(", ")
            );
            if text != reason {
                report(&text);
                reason = text;
            }
        } else if began.elapsed() >= PREPARE_TIMEOUT {
            return;
        }
        led_at = led_at.max(last_led_at(raft));
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns when this node last knew of a leader with a majority.
fn last_led_at(raft: &Raft) -> Mono {
    let acknowledged_at = raft.quorum_age_ms().map(|ms| Mono::now().minus(ms));
    acknowledged_at.unwrap_or_else(|| raft.last_leader_contact())
}

/// Waits while the leader moves this node's vote to a learner. Voters that shut down together
/// would otherwise end quorum, however many members remain.
async fn await_successor(raft: &Raft, report: &mut impl FnMut(&str)) {
    let (began, mut led_at, mut report) = (Instant::now(), last_led_at(raft), Some(report));
    while began.elapsed() < SUCCESSOR_TIMEOUT
        && Mono::now().since(led_at) < LEADERLESS_LIMIT_MS
        && awaits_successor(raft)
    {
        if let Some(report) = report.take() {
            report("staying until another node has taken over this node's vote");
        }
        sleep(POLL_INTERVAL).await;
        led_at = led_at.max(last_led_at(raft));
    }
}

/// Two-node mode: waits until a peer that is shutting down too has stopped its resources or is
/// blocked, at most for `limit`. Returns whether it is shutting down.
pub(crate) async fn await_stopping_peer(
    raft: &Raft,
    limit: Duration,
    report: impl FnOnce(&str),
) -> bool {
    let (began, mut report) = (Instant::now(), Some(report));
    let (mut active_at, mut last_state) = (began, None);
    loop {
        let Some(status) = raft
            .two_node()
            .filter(|it| it.phase == TwoNodePhase::Together)
        else {
            return false;
        };
        let local = raft.local();
        let Some(state) = state_of(&local.cib, status.peer).filter(|it| has_requested_shutdown(it))
        else {
            return false;
        };
        let is_pending = (state.descendants()).any(|it| it.get("op-status") == Some("-1"));
        if last_state.replace(state.clone()).as_ref() != Some(state) || is_pending {
            active_at = Instant::now();
        }
        let is_done =
            state.get("expected") == Some("down") || active_at.elapsed() >= IDLE_PEER_LIMIT;
        if is_done || status.silent_ms > LEADERLESS_LIMIT_MS || began.elapsed() >= limit {
            return true;
        }
        if let Some(report) = report.take() {
            report(
                "both nodes are shutting down: staying until the peer has stopped its resources",
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Records the departure and returns its log index, or `None` if no node can depend on it.
async fn leave(raft: &Raft, incarnation: u64) -> Option<u64> {
    let (state, node) = (raft.local(), raft.node());
    let voters = raft::voting_members(&state);
    // In two-node mode, the peer continues alone.
    if !voters.contains(&node) || state.members.len() == 1 || raft.two_node().is_some() {
        return None;
    }
    let responses = join_all(voters.iter().map(|id| raft.responds(*id))).await;
    let silent = voters
        .iter()
        .zip(responses)
        .filter(|(_, responds)| !responds);
    let unreachable: BTreeSet<NodeId> = silent.map(|(id, _)| *id).collect();
    if 2 * unreachable.len() >= voters.len() {
        return None;
    }
    let leave = Transition::Leave {
        node,
        incarnation,
        unreachable,
    };
    let written = timeout(RECORD_TIMEOUT, raft::propose_transition(raft, &leave)).await;
    Some(written.ok()?.ok()?.index)
}
