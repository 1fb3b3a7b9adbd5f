//! Background tasks of one virtual server: one installs its table in the kernel, the other runs its
//! notify scripts in order. Neither blocks health checks.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use super::fifo;
use crate::balance::config::Program;
use crate::balance::dataplane::DataPlane;
use crate::balance::script;
use crate::balance::table::Table;
use crate::ocf::OcfError;
use crate::process::ProcessExit;

/// Maximum queued notifications. Further ones are dropped and logged.
const MAX_QUEUED_NOTIFICATIONS: usize = 1024;
/// Timeout of a notify script, so that it cannot block the queue.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay before retrying a table that the kernel rejected.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A table to install or remove, with a sequence number to wait for.
type TableUpdate = (u64, Option<(Table, bool)>);
/// Sequence number and result of the last update.
type UpdateResult = (u64, Result<(), OcfError>);
/// Whether the kernel's table was intact. If not, it has been restored.
type VerifyResult = Result<bool, OcfError>;

/// Handle to the tasks of one virtual server. After it is dropped, they finish pending work and
/// exit.
#[derive(Debug)]
pub(super) struct WorkerHandle {
    wanted: watch::Sender<TableUpdate>,
    done: watch::Receiver<UpdateResult>,
    looks: mpsc::Sender<oneshot::Sender<VerifyResult>>,
    calls: mpsc::Sender<StateNotification>,
}

/// A notification of a state change.
#[derive(Debug)]
pub(super) enum StateNotification {
    /// Run a script.
    Program(Program),
    /// Write a line to these FIFOs.
    Line(Vec<String>, String),
}

impl WorkerHandle {
    /// Starts the tasks. They hold `busy` until they finish, which delays the exit of the process.
    pub(super) fn new(plane: Arc<DataPlane>, busy: Arc<()>) -> Self {
        let (wanted, wants) = watch::channel((0, None));
        let (tell, done) = watch::channel((0, Ok(())));
        let (looks, looked) = mpsc::channel(4);
        let (calls, called) = mpsc::channel(MAX_QUEUED_NOTIFICATIONS);
        tokio::spawn(run_table_task(
            plane,
            wants,
            tell,
            looked,
            Arc::clone(&busy),
        ));
        tokio::spawn(run_notify_task(called, busy));
        Self {
            wanted,
            done,
            looks,
            calls,
        }
    }

    pub(super) fn update_table(&self, table: Table, is_wanted: bool) {
        self.wanted
            .send_modify(|wanted| *wanted = (wanted.0 + 1, Some((table, is_wanted))));
    }

    /// Retries the last update.
    pub(super) fn retry(&self) {
        self.wanted.send_modify(|wanted| wanted.0 += 1);
    }

    /// Returns the sequence number of the last update.
    pub(super) fn last_sequence(&self) -> u64 {
        self.wanted.borrow().0
    }

    pub(super) fn notify(&self, call: StateNotification) {
        if let Err(error) = self.calls.try_send(call) {
            tracing::error!(
                %error,
                "failed to queue a notify script or FIFO line, so it is dropped: {error}"
            );
        }
    }

    /// Waits until the last update is applied.
    pub(super) fn wait_applied(&self) -> impl Future<Output = Result<(), OcfError>> + use<> {
        let number = self.last_sequence();
        let mut done = self.done.clone();
        async move {
            match done.wait_for(|done| done.0 >= number).await {
                Ok(done) => done.1.clone(),
                Err(_) => Err(OcfError::error(
                    "the virtual server was stopped during the operation",
                )),
            }
        }
    }

    /// Verifies the kernel's table and restores it if needed.
    pub(super) fn verify(&self) -> impl Future<Output = VerifyResult> + use<> {
        let looks = self.looks.clone();
        async move {
            let (answer, looked) = oneshot::channel();
            let gone = || OcfError::error("the virtual server was stopped during the operation");
            looks.send(answer).await.map_err(|_| gone())?;
            looked.await.map_err(|_| gone())?
        }
    }
}

async fn run_table_task(
    plane: Arc<DataPlane>,
    mut wants: watch::Receiver<TableUpdate>,
    tell: watch::Sender<UpdateResult>,
    mut looked: mpsc::Receiver<oneshot::Sender<VerifyResult>>,
    _busy: Arc<()>,
) {
    let mut held: Option<Table> = None;
    loop {
        let (number, table) = wants.borrow_and_update().clone();
        if let Some((table, is_wanted)) = &table {
            // The protocol is part of an IPVS service's identity, so changing it requires removing
            // the old service.
            let old = held.as_ref().filter(|old| old.protocol != table.protocol);
            let cleared = match old {
                Some(old) => plane.remove(old).await,
                None => Ok(()),
            };
            let done = match (cleared, is_wanted) {
                (Err(error), _) => Err(error),
                (Ok(()), true) => plane.put(table).await.map(drop),
                (Ok(()), false) => plane.remove(table).await,
            };
            if done.is_ok() {
                held = Some(table.clone());
            }
            if let Err(error) = &done {
                tracing::error!(
                    resource = table.name,
                    %error,
                    "failed to update the kernel table of virtual server {}; retrying: {error}",
                    table.name
                );
            }
            drop(tell.send_replace((number, done.map_err(OcfError::from))));
        }
        let failed = tell.borrow().1.is_err();
        loop {
            tokio::select! {
                changed = wants.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                Some(answer) = looked.recv() => {
                    let _ = answer.send(verify_table(&plane, table.as_ref()).await);
                }
                () = tokio::time::sleep(RETRY_DELAY), if failed => break,
            }
        }
    }
}

async fn verify_table(plane: &DataPlane, wanted: Option<&(Table, bool)>) -> VerifyResult {
    let Some((table, true)) = wanted else {
        return Ok(true);
    };
    let holds = plane.holds(table).await?;
    if !holds {
        plane.put(table).await?;
    }
    Ok(holds)
}

async fn run_notify_task(mut called: mpsc::Receiver<StateNotification>, _busy: Arc<()>) {
    while let Some(call) = called.recv().await {
        let program = match call {
            StateNotification::Program(program) => program,
            StateNotification::Line(pipes, line) => {
                fifo::write(&pipes, &line);
                continue;
            }
        };
        let name = program.words.join(" ");
        match script::run(&program, NOTIFY_TIMEOUT).await {
            Ok(ended) if ended.how == ProcessExit::Exited(0) => {}
            Ok(ended) => tracing::warn!(
                path = program.words.first(),
                "notify script '{name}' failed: {}",
                script::describe_exit(&ended.how, NOTIFY_TIMEOUT)
            ),
            Err(error) => tracing::warn!(
                path = program.words.first(),
                error,
                "failed to run notify script '{name}': {error}"
            ),
        }
    }
}
