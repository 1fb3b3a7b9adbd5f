//! Background tasks of one virtual server: one installs its table in the kernel, the other runs its
//! notify scripts in order. Neither blocks health checks.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use crate::balance::config::Program;
use crate::balance::dataplane::DataPlane;
use crate::balance::script;
use crate::balance::table::Table;
use crate::ocf::OcfError;
use crate::process::script::ScriptQueue;

/// Delay before retrying a table that the kernel rejected.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Limits concurrent table operations, which would otherwise starve the health checks and exhaust the
/// file descriptors. Those on nftables share their runs of `nft`, so more of them cost less.
async fn await_turn(plane: &DataPlane) -> impl Sized + use<> {
    static IPVS: Semaphore = Semaphore::const_new(4);
    static NFTABLES: Semaphore = Semaphore::const_new(128);
    let limit = if plane.name() == "ipvs" {
        &IPVS
    } else {
        &NFTABLES
    };
    limit.acquire().await
}

/// The sequence number of an update, and the table to install (`true`) or remove (`false`).
type TableUpdate = (u64, Option<(Table, bool)>);
/// Sequence number and result of the last update.
type UpdateResult = (u64, Result<(), OcfError>);
/// Whether the kernel's table was intact. If not, it has been restored.
type VerifyResult = Result<bool, OcfError>;

/// Handle to the tasks of one virtual server. After the handle is dropped, the tasks finish pending
/// work and exit.
#[derive(Debug)]
pub(super) struct WorkerHandle {
    updates: watch::Sender<TableUpdate>,
    results: watch::Receiver<UpdateResult>,
    verify_requests: mpsc::Sender<oneshot::Sender<VerifyResult>>,
    scripts: ScriptQueue,
}

impl WorkerHandle {
    /// Starts the tasks. They hold `busy` until they finish, which delays the exit of the process.
    pub(super) fn new(plane: Arc<DataPlane>, busy: Arc<()>) -> Self {
        let (updates, updates_rx) = watch::channel((0, None));
        let (results_tx, results) = watch::channel((0, Ok(())));
        let (verify_requests, verify_rx) = mpsc::channel(4);
        tokio::spawn(run_table_task(
            plane,
            updates_rx,
            results_tx,
            verify_rx,
            Arc::clone(&busy),
        ));

        Self {
            updates,
            results,
            verify_requests,
            scripts: ScriptQueue::new(|text| tracing::warn!("{text}"), std::future::ready(busy)),
        }
    }

    pub(super) fn update_table(&self, table: Table, is_wanted: bool) {
        self.updates
            .send_modify(|updates| *updates = (updates.0 + 1, Some((table, is_wanted))));
    }

    /// Retries the last update.
    pub(super) fn retry(&self) {
        self.updates.send_modify(|updates| updates.0 += 1);
    }

    /// Returns the sequence number of the last update.
    pub(super) fn last_sequence(&self) -> u64 {
        self.updates.borrow().0
    }

    pub(super) fn notify(&self, program: &Program) {
        self.scripts.push(script::script_of(program));
    }

    /// Waits until the last update is applied.
    pub(super) fn wait_applied(&self) -> impl Future<Output = Result<(), OcfError>> + use<> {
        let sequence = self.last_sequence();
        let mut results = self.results.clone();
        async move {
            match results.wait_for(|results| results.0 >= sequence).await {
                Ok(results) => results.1.clone(),
                Err(_) => Err(OcfError::error(
                    "the virtual server was stopped during the operation",
                )),
            }
        }
    }

    /// Verifies the kernel's table and restores it if needed.
    pub(super) fn verify(&self) -> impl Future<Output = VerifyResult> + use<> {
        let verify_requests = self.verify_requests.clone();
        async move {
            let (reply, reply_rx) = oneshot::channel();
            let stopped = || OcfError::error("the virtual server was stopped during the operation");
            verify_requests.send(reply).await.map_err(|_| stopped())?;
            reply_rx.await.map_err(|_| stopped())?
        }
    }
}

async fn run_table_task(
    plane: Arc<DataPlane>,
    mut updates_rx: watch::Receiver<TableUpdate>,
    results_tx: watch::Sender<UpdateResult>,
    mut verify_rx: mpsc::Receiver<oneshot::Sender<VerifyResult>>,
    _busy: Arc<()>,
) {
    let mut installed: Option<Table> = None;
    loop {
        let (sequence, table) = updates_rx.borrow_and_update().clone();
        if let Some((table, is_wanted)) = &table {
            let _permit = await_turn(&plane).await;
            // The protocol is part of an IPVS service's identity, so changing it requires removing
            // the old service.
            let old = installed
                .as_ref()
                .filter(|old| old.protocol != table.protocol);
            let cleared = match old {
                Some(old) => plane.remove(old).await,
                None => Ok(()),
            };
            let result = match (cleared, is_wanted) {
                (Err(error), _) => Err(error),
                (Ok(()), true) => plane.install(table).await.map(drop),
                (Ok(()), false) => plane.remove(table).await,
            };
            if result.is_ok() {
                installed = Some(table.clone());
            }
            if let Err(error) = &result {
                tracing::error!(
                    resource = table.name,
                    %error,
                    "failed to update the kernel table of virtual server {}; retrying: {error}",
                    table.name
                );
            }
            drop(results_tx.send_replace((sequence, result.map_err(OcfError::from))));
        }
        let failed = results_tx.borrow().1.is_err();
        let removal = async || match &table {
            Some((table, true)) if !failed => plane.await_removal(table).await,
            _ => std::future::pending().await,
        };
        loop {
            tokio::select! {
                () = removal() => {
                    // The next monitor reports a failure.
                    let _ = verify_table(&plane, table.as_ref()).await;
                }
                changed = updates_rx.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                Some(reply) = verify_rx.recv() => {
                    let _ = reply.send(verify_table(&plane, table.as_ref()).await);
                }
                () = tokio::time::sleep(RETRY_DELAY), if failed => break,
            }
        }
    }
}

async fn verify_table(plane: &DataPlane, desired: Option<&(Table, bool)>) -> VerifyResult {
    let Some((table, true)) = desired else {
        return Ok(true);
    };
    let _permit = await_turn(plane).await;
    let is_intact = plane.is_installed(table).await?;
    if !is_intact {
        plane.install(table).await?;
    }
    Ok(is_intact)
}
