//! The daemon's part of a round. Each node reports its own reboot and the death of its client; the
//! leader makes all other transitions.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use systole_admin::access;
use systole_admin::analysis::maintenance::{OutageMeter, Survey, TurnScheduler};
use systole_admin::failure::Failure;
use systole_admin::ops::maintenance::{Round, recorded_round, update_command, write_round};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::client_lock;
use crate::clock::Mono;
use crate::raft::Raft;
use crate::rpc::Paths;
use crate::runtime::boot_id;

/// The least time between two steps.
const PAUSE: Duration = Duration::from_millis(300);
/// A pause is also this multiple of the time that the work takes, so that a recovery goes first.
const PAUSE_FACTOR: u32 = 3;
/// A step that fails is repeated, so it need not wait long for a leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the tasks, which run for as long as the daemon does.
pub(crate) fn spawn(raft: &Raft, paths: &Paths, name: &str) {
    let meter = Arc::<Mutex<OutageMeter>>::default();
    tokio::spawn(measure(raft.clone(), Arc::clone(&meter)));
    let keeper = Keeper {
        raft: raft.clone(),
        paths: paths.clone(),
        name: name.to_owned(),
        meter,
        scheduler: TurnScheduler::default(),
    };
    tokio::spawn(keeper.run());
}

async fn measure(raft: Raft, meter: Arc<Mutex<OutageMeter>>) {
    let mut states = raft.watch();
    while states.changed().await.is_ok() {
        let (cib, now) = (states.borrow_and_update().cib.clone(), Mono::now());
        let Some(turn) = recorded_round(&cib).ok().and_then(|it| it.turn) else {
            // A drain begins with the write of its turn, so this must be short.
            sleep(Duration::from_millis(10)).await;
            continue;
        };
        let (meter, began) = (Arc::clone(&meter), Instant::now());
        let observe =
            move || (meter.lock().expect("lock is not poisoned")).observe(&turn, &cib, now);
        let _ = spawn_blocking(observe).await;
        sleep(began.elapsed()).await;
    }
}

struct Keeper {
    raft: Raft,
    paths: Paths,
    name: String,
    meter: Arc<Mutex<OutageMeter>>,
    scheduler: TurnScheduler,
}

impl Keeper {
    async fn run(mut self) {
        let mut states = self.raft.watch();
        loop {
            let cib = states.borrow_and_update().cib.clone();
            let has_work = |it: &Round| it.is_active() || update_command(&cib, it).is_some();
            let Some(round) = recorded_round(&cib).ok().filter(has_work) else {
                if states.changed().await.is_err() {
                    return;
                }
                sleep(PAUSE).await;
                continue;
            };
            let began = Instant::now();
            let step = spawn_blocking(move || {
                if let Err(failure) = self.step(round) {
                    tracing::debug!("failed to update the maintenance round: {failure}");
                }
                self
            });
            let Ok(keeper) = step.await else { return };
            self = keeper;
            sleep((began.elapsed() * PAUSE_FACTOR).clamp(PAUSE, REQUEST_TIMEOUT)).await;
        }
    }

    /// Makes this node's own transitions. The round must have been read before: a client that
    /// has ended since has changed the record, so the write fails.
    fn update_own_part(&self, round: &mut Round) {
        if round.needs_client_on(&self.name) && !client_lock::is_held(&self.paths) {
            round.abandon(&self.name);
        }
        round.note_boot(&self.name, boot_id());
    }

    fn step(&mut self, local: Round) -> Result<(), Failure> {
        if !self.raft.leadership().borrow().mine {
            self.scheduler = TurnScheduler::default();
            let mut updated = local.clone();
            self.update_own_part(&mut updated);
            if updated == local {
                return Ok(());
            }
        }
        let daemon = &mut *access::connect_to_socket(self.paths.socket.clone());
        daemon.set_timeout(REQUEST_TIMEOUT);
        let (cib, cluster) = daemon.whole()?;
        let Some(cluster) = cluster.filter(|it| it.quorate) else {
            return Ok(());
        };
        let old = recorded_round(&cib)?;
        let mut round = old.clone();
        self.update_own_part(&mut round);
        if round == old && cluster.leader == Some(cluster.me) {
            if let Some(turn) = &mut round.turn {
                self.meter
                    .lock()
                    .expect("lock is not poisoned")
                    .report(turn);
            }
            (self.scheduler).step(&mut round, &Survey::new(&cib, &cluster), Mono::now());
        }
        write_round(daemon, &cib, &round)?;
        log_changes(&old, &round);
        Ok(())
    }
}

fn log_changes(old: &Round, new: &Round) {
    let phase = |round: &Round| {
        let turn = round.turn.as_ref()?;
        Some((turn.request.node.clone(), turn.phase.as_str()))
    };
    if let Some((node, phase)) = phase(new).filter(|it| Some(it) != phase(old).as_ref()) {
        tracing::info!(%node, "maintenance of {node}: {phase}");
    }
    for (node, it) in &new.finished {
        if old.finished.get(node) != Some(it) {
            tracing::info!(%node, "maintenance of {node}: {}", it.describe());
        }
    }
}
