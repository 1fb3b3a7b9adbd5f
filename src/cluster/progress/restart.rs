//! Whether a restarted daemon could rejoin. It monitors nothing until its probes are recorded, so a
//! node that keeps its services while degraded would be lost after a restart.

use std::time::Duration;

use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::driver::{REPORT_LIFETIME_MS, TEST_TIMEOUT};
use crate::clock::Mono;
use crate::presence;
use crate::raft::{Error, Raft, STALLED_DISK_MS, TwoNodePhase};

/// Interval between two tests of a connection, which may be in the middle of reconnecting.
const RETEST_INTERVAL: Duration = Duration::from_millis(500);

/// Checks that the next daemon could open the store and record its probes. `check_other_files`
/// may block on the disk.
///
/// # Errors
/// What would prevent that.
pub async fn check_restart(
    raft: &Raft,
    presence: &presence::Handle,
    check_other_files: impl FnOnce() -> Result<(), String> + Send + 'static,
) -> Result<(), String> {
    let stalled = || "the disk of the data directory is stalled".to_owned();
    if raft.disk_failure().is_some() || !raft.test_disk(TEST_TIMEOUT).await {
        return Err(raft.disk_failure().unwrap_or_else(stalled));
    }
    let node = raft.clone();
    let files = spawn_blocking(move || {
        let damage = match node.check_store_files() {
            Err(damage @ Error::Damaged { .. }) => Some(damage.to_string()),
            checked => checked.map(|()| None).map_err(|e| e.to_string())?,
        };
        check_other_files().map(|()| damage)
    });
    let checked = timeout(TEST_TIMEOUT, files).await.map_err(|_| stalled())?;
    let damage = checked.map_err(|e| e.to_string())??;
    // A restart would delay the fencing, and nothing would be monitored until it succeeds.
    let has_lost_peer = raft.two_node().is_some_and(|it| match it.phase {
        TwoNodePhase::Together => it.silent_ms >= REPORT_LIFETIME_MS,
        phase => matches!(phase, TwoNodePhase::Fencing | TwoNodePhase::Deciding),
    });
    if has_lost_peer {
        return Err("the peer does not respond, and has not been fenced".into());
    }
    let state = raft.local();
    let voters = || state.members.values().filter(|it| it.role.votes());
    // The next daemon rebuilds a damaged store, if the others commit without it.
    let own_vote = voters().filter(|it| it.id == raft.node() && damage.is_none());
    let own_vote = own_vote.count();
    let mut missing_votes = voters().count() / 2 + 1 - own_vote;
    let heard = voters().filter(|it| it.id != raft.node()).filter_map(|it| {
        let report = presence.progress().of_peer(it.id)?;
        (Mono::now().since(report.heard_at) < REPORT_LIFETIME_MS).then_some((it, report.progress))
    });
    let heard: Vec<_> = heard.collect();
    if let Some(damage) = damage
        && (heard.len() < missing_votes || !raft.can_be_repaired().await)
    {
        return Err(damage);
    }
    // No majority is left that could give this node up.
    if heard.len() < missing_votes {
        return Ok(());
    }
    let mut tests = JoinSet::new();
    for (member, progress) in heard {
        let (raft, id, name) = (raft.clone(), member.id, member.name.clone());
        tests.spawn(async move {
            if progress.disk_failed || progress.disk_stalled_ms > STALLED_DISK_MS {
                return Err(format!("{name} cannot write to its disk"));
            }
            let passes = async {
                while !raft.test_both_connections(id).await {
                    sleep(RETEST_INTERVAL).await;
                }
            };
            timeout(TEST_TIMEOUT, passes).await.map_err(|_| {
                format!("requests to or from {name} do not get through (firewall or MTU)")
            })
        });
    }
    let mut problems = Vec::new();
    while missing_votes > 0 {
        match tests.join_next().await {
            Some(Ok(Ok(()))) => missing_votes -= 1,
            Some(Ok(Err(problem))) => problems.push(problem),
            Some(Err(error)) => problems.push(error.to_string()),
            None => return Err(problems.join("; ")),
        }
    }
    Ok(())
}
