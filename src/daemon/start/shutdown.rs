//! The order in which a node shuts down: its resources, its vote, its leadership, its guard.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::components::Components;
use super::open::OpenNode;
use super::running::RunningNode;
use crate::clock::Mono;
use crate::guard::Journal;
use crate::raft::MemberRole;
use crate::shared::RouterRequest;
use crate::stop::{self, GracefulShutdown, ShutdownOutcome};
use crate::{executor, runtime};

impl RunningNode {
    pub(super) async fn stop(self, node: &OpenNode) {
        let (components, name) = (&self.components, &node.config.name);
        // The next daemon would know nothing of the shutdown.
        self.reload.abort();
        self.is_shutting_down.store(true, Ordering::Relaxed);
        node.raft.begin_shutdown();
        let _ = components.router_requests.send(RouterRequest::ShuttingDown);
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Stopping]);
        let stopping_since = Mono::now();
        let is_clean = stop_resources(node, components).await == ShutdownOutcome::Clean;
        let used = Duration::from_millis(Mono::now().since(stopping_since));
        leave_cluster(
            node,
            components,
            is_clean,
            node.timing.leave.saturating_sub(used),
        )
        .await;
        node.raft.shutdown().await;
        if is_clean {
            (components
                .guard_client
                .lock()
                .expect("lock is not poisoned"))
            .release();
        }
        components.alerts.finish().await;
        tracing::info!(node = %name, "cluster services stopped on {name}");
    }
}

async fn stop_resources(node: &OpenNode, components: &Components) -> ShutdownOutcome {
    let (name, executor) = (&node.config.name, &components.executor);
    let outcome = if node.role() == MemberRole::Witness && executor.status().active.is_empty() {
        tracing::info!(node = %name, "{name} is shutting down");
        ShutdownOutcome::Clean
    } else {
        let shutdown = GracefulShutdown {
            raft: &node.raft,
            me: node.config.node,
            name,
            router_requests: &components.router_requests,
            shared: &components.shared,
            executor,
            shutdown_handle: &components.shutdown_handle,
            guard_client: &components.guard_client,
            journaled: runtime::guard_dir(&node.paths)
                .as_deref()
                .and_then(Journal::resources)
                .unwrap_or_default(),
            timeout: node.timing.leave,
        };
        shutdown.run().await
    };
    // In maintenance mode, the pair process stays like any resource.
    if executor.status().active.is_empty() {
        systole_host::pair_control::stop(&node.paths.data).await;
    }
    executor.send(executor::Event::Leaving).await;
    outcome
}

/// Waits at most `limit` for the nodes that need this one's vote, and hands over leadership.
async fn leave_cluster(node: &OpenNode, components: &Components, is_clean: bool, limit: Duration) {
    let (raft, me) = (&node.raft, node.config.node);
    let report = |reason: &str| {
        tracing::info!("{reason}");
        components.shutdown_handle.set_wait_reason(reason);
    };
    stop::depart(
        raft,
        components.presence.snapshot().incarnation,
        limit,
        report,
    )
    .await;
    // Without the record, the peer would treat the exit like a fencing, and drop shutdown locks.
    let is_idle = components.executor.status().active.is_empty();
    let is_recorded = is_clean
        && (!is_idle || stop::has_shutdown_request(&raft.local().cib, me))
        && stop::await_recorded_exit(raft, me).await;
    // Without the record, the peer would keep sending commands that this node rejects.
    let is_peer_stopping = is_recorded && stop::await_stopping_peer(raft, limit, report).await;
    if raft.leadership().borrow().mine
        && !is_peer_stopping
        && raft.local().members.len() > 1
        && let Err(e) = raft.step_down(None).await
    {
        tracing::info!(error = %e, "no other node took over leadership: {e}");
    }
    if is_clean && (is_idle || is_recorded) {
        raft.leave().await;
    }
}
