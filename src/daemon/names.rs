//! Adopts a new name of this node or its cluster from the replicated state.

use std::os::unix::process::CommandExt as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::guard::{self, GuardClient};
use crate::raft::{Raft, State};
use crate::rpc::{self, NodeConfig, Paths};

const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The time for the response to the request that has renamed this node.
const RESPONSE_DELAY: Duration = Duration::from_millis(300);
const GUARD_EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Stores new names in `node.toml`. Returns once this node's has changed, and a new daemon could
/// rejoin.
pub(super) async fn await_rename(
    raft: Raft,
    presence: crate::presence::Handle,
    paths: Paths,
    config: Arc<NodeConfig>,
) {
    let names = |state: &State| {
        Some((
            state.name.clone(),
            state.members.get(&config.node)?.name.clone(),
        ))
    };
    let (mut stored, mut states) = (
        (config.cluster_name.clone(), config.name.clone()),
        raft.watch(),
    );
    while stored.1 == config.name {
        let differs = |state: &Arc<State>| names(state).is_some_and(|it| it != stored);
        if states.wait_for(differs).await.is_err() {
            return std::future::pending().await;
        }
        // A node that replays its log passes through old names.
        let Some(current) = raft.barrier().await.ok().and_then(|it| names(&it)) else {
            tokio::time::sleep(RESPONSE_DELAY).await;
            continue;
        };
        match tokio::task::block_in_place(|| rpc::store_names(&paths, &current.0, &current.1)) {
            Ok(()) => stored = current,
            Err(error) => {
                tracing::error!(%error, "failed to store the new name: {error}");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
    let files = || crate::settings::node_files_check(paths.clone());
    while let Err(error) = crate::progress::check_restart(&raft, &presence, files()).await {
        tracing::error!(%error, "this node keeps its old name until a new daemon could rejoin: {error}");
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Replaces this process by a new daemon. Returns only an error. The guard of an idle node is
/// replaced too, because it finds its SBD slot by name.
pub(super) async fn restart(
    paths: &Paths,
    guard_client: &Mutex<GuardClient>,
    is_idle: impl Fn() -> bool,
) -> String {
    tracing::info!("this node was renamed: restarting the daemon");
    tokio::time::sleep(RESPONSE_DELAY).await;
    if is_idle() {
        guard_client.lock().expect("lock is not poisoned").release();
        let exit = async {
            while guard::is_alive(&paths.data) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let _ = tokio::time::timeout(GUARD_EXIT_TIMEOUT, exit).await;
    }
    // Without the marker, tools only fail sooner.
    let _ = std::fs::File::create(rpc::reload_marker(&paths.socket));
    crate::log::flush();
    #[expect(clippy::disallowed_methods, reason = "it starts no process")]
    let error = std::process::Command::new(crate::reload::next_binary())
        .args(std::env::args_os().skip(1))
        .exec();
    format!("failed to restart the daemon: {error}")
}
