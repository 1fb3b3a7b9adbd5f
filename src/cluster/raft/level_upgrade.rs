//! Takes a new cluster, or one that an earlier release has stored, to this release's level.
//!
//! Below that level a node only replicates and votes. It reports neither a leader nor voters to the
//! rest of the daemon, so it holds no lease, and it accepts no write but the upgrade itself.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::handle::Inner;
use super::instance::while_leading;
use super::network::{Message, Reply, decode, encode};
use super::stored::upgrade;
use super::type_config::Request;
use super::types::{ClientWrite, Error, Level, Member};
use crate::clock::wall_s;

/// A member that does not report its level within this time counts as down.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks for members of an earlier release.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Fails with the upgrade steps, unless there are no `members` of a release before the last one.
pub fn refuse_earlier_release(members: &[String]) -> Result<(), String> {
    if members.is_empty() {
        return Ok(());
    }
    Err(format!(
        "this release cannot share a cluster with the earlier one on {}: stop Systole on all \
         nodes, install this release on each and start them again; or, without an outage, first \
         upgrade every node to release 0.3.0",
        members.join(", ")
    ))
}

/// On the first leader, raises the level. Ends once the cluster has this release's level.
pub(super) async fn run(inner: Arc<Inner>) {
    let (mut stop, mut state) = (inner.stop.subscribe(), inner.state.clone());
    let work = async {
        loop {
            let is_leader = timeout(POLL_INTERVAL, inner.await_first_commit()).await;
            if let Err(why) = inner.refuse_earlier_releases().await {
                let _ = inner.stop_reason.set(why.to_string());
                // An error means that Raft has stopped already.
                return drop(inner.core().shutdown().await);
            }
            if is_leader.is_ok() {
                inner.raise_level().await;
            }
        }
    };
    tokio::select! {
        biased;
        _ = state.wait_for(|state| state.has_current_level()) => {}
        _ = stop.wait_for(|stop| *stop) => {}
        () = work => {}
    }
}

impl Inner {
    /// Whether this node may serve the rest of the daemon.
    pub(super) fn has_current_level(&self) -> bool {
        self.state.borrow().has_current_level()
    }

    /// Fails if the level is still to be raised and a member runs a release that could not follow.
    pub(super) async fn refuse_earlier_releases(&self) -> Result<(), Error> {
        let state = self.state.borrow().clone();
        let others = state.members.values().filter(|it| it.id != self.me);
        let polls = (others.filter(|_| !state.has_current_level())).map(async |member| {
            let is_earlier = self.reported_level(member).await?.is_obsolete();
            is_earlier.then(|| member.name.to_string())
        });
        let earlier: Vec<String> = join_all(polls).await.into_iter().flatten().collect();
        refuse_earlier_release(&earlier).map_err(Error::Refused)
    }

    /// Returns the highest level that a member supports, or `None` if it is down.
    async fn reported_level(&self, member: &Member) -> Option<Level> {
        let request = encode(&Message::SupportedLevel(Level::MAX_SUPPORTED), &[]);
        let reply = self.ungated_transport.raft(member.id, request);
        let reply = timeout(POLL_TIMEOUT, reply).await.ok()?.ok()?;
        match decode(&reply) {
            Ok((Reply::SupportedLevel(level), _)) => Some(level),
            Ok(_) => None,
            Err(_) => Some(Level::FIRST),
        }
    }

    /// Waits until this node leads and has applied all entries of earlier terms.
    async fn await_first_commit(&self) {
        while !(self.is_established_leader(&self.metrics()) && self.two_node.is_raft_enabled()) {
            sleep(Duration::from_millis(10)).await;
        }
    }

    async fn raise_level(&self) {
        let state = self.state.borrow().clone();
        let writes = upgrade::writes(&state, wall_s()).into_iter().map(|body| {
            let (client, seq) = self.next_write_id();
            ClientWrite::new(client, seq, body).in_term(state.term)
        });
        if state.uuid.is_some() {
            let (from, to) = (state.level, Level::MAX_SUPPORTED);
            tracing::info!("raising the cluster level from {from} to {to}");
        }
        let core = self.core();
        let written = while_leading(&core, core.client_write(Request(writes.collect()))).await;
        // If leadership was lost, the next leader retries.
        let responses = written.and_then(Result::ok).map(|it| it.data.0);
        if let Some(error) = (responses.iter().flatten()).find_map(|it| it.outcome.message()) {
            tracing::error!(%error, "failed to raise the cluster level; retrying: {error}");
            sleep(POLL_INTERVAL).await;
        }
    }
}
