//! Background tasks of one virtual server: one installs its table in the kernel, the other runs its
//! notify scripts in order. Neither blocks health checks.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use super::fifo;
use crate::balance::config::Program;
use crate::balance::dataplane::Plane;
use crate::balance::script;
use crate::balance::table::Table;
use crate::ocf::Refusal;
use crate::process::How;

/// Maximum queued notifications. Further ones are dropped and logged.
const CALLS: usize = 1024;
/// Timeout of a notify script, so that it cannot block the queue.
const CALL_LIMIT: Duration = Duration::from_secs(60);
/// Delay before retrying a table that the kernel rejected.
const AGAIN: Duration = Duration::from_secs(5);

/// A table to install or remove, with a sequence number to wait for.
type Wanted = (u64, Option<(Table, bool)>);
/// Sequence number and result of the last update.
type Done = (u64, Result<(), Refusal>);
/// Whether the kernel's table was intact. If not, it has been restored.
type Looked = Result<bool, Refusal>;

/// Handle to the tasks of one virtual server. After it is dropped, they finish pending work and
/// exit.
#[derive(Debug)]
pub(super) struct Hand {
    wanted: watch::Sender<Wanted>,
    done: watch::Receiver<Done>,
    looks: mpsc::Sender<oneshot::Sender<Looked>>,
    calls: mpsc::Sender<Call>,
}

/// A notification of a state change.
#[derive(Debug)]
pub(super) enum Call {
    /// Run a script.
    Program(Program),
    /// Write a line to these FIFOs.
    Line(Vec<String>, String),
}

impl Hand {
    /// Starts the tasks, which hold `busy` until they finish.
    pub(super) fn new(plane: Arc<Plane>, busy: Arc<()>) -> Self {
        let (wanted, wants) = watch::channel((0, None));
        let (tell, done) = watch::channel((0, Ok(())));
        let (looks, looked) = mpsc::channel(4);
        let (calls, called) = mpsc::channel(CALLS);
        tokio::spawn(carry(plane, wants, tell, looked, Arc::clone(&busy)));
        tokio::spawn(call(called, busy));
        Self {
            wanted,
            done,
            looks,
            calls,
        }
    }

    pub(super) fn put(&self, table: Table, is_wanted: bool) {
        self.wanted
            .send_modify(|wanted| *wanted = (wanted.0 + 1, Some((table, is_wanted))));
    }

    /// Retries the last update.
    pub(super) fn again(&self) {
        self.wanted.send_modify(|wanted| wanted.0 += 1);
    }

    /// Returns the sequence number of the last update.
    pub(super) fn number(&self) -> u64 {
        self.wanted.borrow().0
    }

    pub(super) fn call(&self, call: Call) {
        if let Err(error) = self.calls.try_send(call) {
            tracing::error!(%error, "notification queue is full; dropping a state change");
        }
    }

    /// Waits until the last update is applied.
    pub(super) fn stands(&self) -> impl Future<Output = Result<(), Refusal>> + use<> {
        let number = self.number();
        let mut done = self.done.clone();
        async move {
            match done.wait_for(|done| done.0 >= number).await {
                Ok(done) => done.1.clone(),
                Err(_) => Err(Refusal::error(
                    "the virtual server was stopped during the operation",
                )),
            }
        }
    }

    /// Verifies the kernel's table and restores it if needed.
    pub(super) fn look(&self) -> impl Future<Output = Looked> + use<> {
        let looks = self.looks.clone();
        async move {
            let (answer, looked) = oneshot::channel();
            let gone = || Refusal::error("the virtual server was stopped during the operation");
            looks.send(answer).await.map_err(|_| gone())?;
            looked.await.map_err(|_| gone())?
        }
    }
}

async fn carry(
    plane: Arc<Plane>,
    mut wants: watch::Receiver<Wanted>,
    tell: watch::Sender<Done>,
    mut looked: mpsc::Receiver<oneshot::Sender<Looked>>,
    _busy: Arc<()>,
) {
    let mut held: Option<Table> = None;
    loop {
        let (number, table) = wants.borrow_and_update().clone();
        if let Some((table, is_wanted)) = &table {
            // The protocol is part of an IPVS service's identity.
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
                tracing::error!(name = table.name, %error, "failed to update the kernel table of a virtual server");
            }
            drop(tell.send_replace((number, done.map_err(Refusal::from))));
        }
        let failed = tell.borrow().1.is_err();
        loop {
            tokio::select! {
                changed = wants.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                Some(answer) = looked.recv() => {
                    let _ = answer.send(look(&plane, table.as_ref()).await);
                }
                () = tokio::time::sleep(AGAIN), if failed => break,
            }
        }
    }
}

async fn look(plane: &Plane, wanted: Option<&(Table, bool)>) -> Looked {
    let Some((table, true)) = wanted else {
        return Ok(true);
    };
    let holds = plane.holds(table).await?;
    if !holds {
        plane.put(table).await?;
    }
    Ok(holds)
}

async fn call(mut called: mpsc::Receiver<Call>, _busy: Arc<()>) {
    while let Some(call) = called.recv().await {
        let program = match call {
            Call::Program(program) => program,
            Call::Line(pipes, line) => {
                fifo::write(&pipes, &line);
                continue;
            }
        };
        let name = program.words.join(" ");
        match script::run(&program, CALL_LIMIT).await {
            Ok(ended) if ended.how == How::Exited(0) => {}
            Ok(ended) => tracing::warn!(
                program = name,
                "notify script failed: {}",
                script::text(&ended.how, CALL_LIMIT)
            ),
            Err(error) => tracing::warn!(program = name, error, "failed to run notify script"),
        }
    }
}
