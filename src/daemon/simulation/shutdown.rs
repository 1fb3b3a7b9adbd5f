//! How a simulated daemon exits on request: a reload, which keeps resources running, or a graceful
//! shutdown. The decisions of a shutdown are those of the production code.

mod state;

use std::time::Duration;

pub(super) use self::state::{DaemonExit, Shutdown};
use super::world::{DaemonEvent, World};
use crate::cib::status::node_state::NodeIdentity;
use crate::executor;
use crate::node::Event;
use crate::stop::{
    ShutdownOutcome, ShutdownProgress, ShutdownSnapshot, ShutdownStep, UnmanagedCache, depart,
    find_unfulfilled, find_unprobed, has_shutdown_request, record,
};
use crate::terms::Verb;

/// How long a shutdown may take; much less than in production, so that runs stay short.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a voter stays for other nodes; also much less than in production.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of the writes of a shutdown.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a reload waits for the longer address lease, for running operations, and for another
/// node to take over leadership.
const LEASE_CHANGE_TIMEOUT_MS: u64 = 5_000;
const OPERATIONS_TIMEOUT_MS: u64 = 60_000;
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

impl World {
    pub(super) fn request_reload(&mut self, n: usize) {
        self.nodes[n].daemon.shutdown =
            Shutdown::ExtendingLease(self.now + LEASE_CHANGE_TIMEOUT_MS);
        self.step_node(n, Event::Reloading);
    }

    pub(super) fn on_reload_allowed(&mut self, n: usize) {
        let shutdown = &mut self.nodes[n].daemon.shutdown;
        if matches!(shutdown, Shutdown::ExtendingLease(_)) {
            *shutdown = Shutdown::Reloading(self.now + OPERATIONS_TIMEOUT_MS);
        }
    }

    pub(super) fn request_shutdown(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        node.daemon.may_leave = false;
        node.daemon.shutdown = Shutdown::Requesting(self.now + RECORD_TIMEOUT.as_secs() * 1_000);
        self.write_shutdown_request(n);
    }

    fn write_shutdown_request(&mut self, n: usize) {
        let node = &self.nodes[n];
        let identity = NodeIdentity::new(node.id, node.name.clone());
        let wall_s = self.wall_s(n);
        self.spawn(n, |raft| async move {
            let is_recorded = record::request(&raft, &identity, wall_s).await;
            Some(DaemonEvent::ShutdownRequested(is_recorded))
        });
    }

    pub(super) fn on_shutdown_requested(&mut self, n: usize, is_recorded: bool) {
        let mono = self.nodes[n].local_time(self.now);
        let shutdown = &mut self.nodes[n].daemon.shutdown;
        if matches!(shutdown, Shutdown::Requesting(_)) {
            let progress = ShutdownProgress::new(mono, SHUTDOWN_TIMEOUT, !is_recorded);
            *shutdown = Shutdown::Stopping(progress, UnmanagedCache::default());
            if !is_recorded {
                self.step_node(n, Event::ShutDownLocally);
            }
        }
    }

    pub(super) fn continue_shutdown(&mut self, n: usize) {
        let (mono, wall_s) = self.clock_of(n);
        let node = &mut self.nodes[n];
        let (daemon, cib) = (&mut node.daemon, &node.view.state.cib);
        match &mut daemon.shutdown {
            Shutdown::NotRequested | Shutdown::Exiting => {}
            Shutdown::ExtendingLease(until) if self.now < *until => {}
            Shutdown::ExtendingLease(_) => self.on_reload_allowed(n),
            Shutdown::Reloading(until) => {
                let mut running = daemon.executor.running().into_iter();
                if self.now >= *until || running.all(|op| op.task == Verb::Monitor) {
                    self.reload(n);
                }
            }
            Shutdown::Requesting(until) if self.now < *until => {}
            Shutdown::Requesting(_) => self.on_shutdown_requested(n, false),
            Shutdown::Stopping(progress, unmanaged) => {
                let known = daemon.executor.active();
                let guarded = node.guard.resources();
                let mut active: Vec<String> = known.iter().map(ToString::to_string).collect();
                progress.add_owned(&mut active, cib, node.id);
                let unprobed = crate::clock::simulated(mono, wall_s, || {
                    let unmanaged = unmanaged.names(cib, &node.name);
                    active.retain(|rsc| !unmanaged.contains(rsc));
                    find_unprobed(guarded, &known, cib, &node.name)
                });
                let snapshot = ShutdownSnapshot {
                    may_exit: daemon.may_leave,
                    held: daemon.accepts_commands,
                    is_request_missing: !has_shutdown_request(cib, node.id),
                    active,
                    unprobed,
                    running: Vec::new(),
                    busy: daemon.executor.busy(),
                    is_changing_state: (daemon.executor.running().iter())
                        .any(|op| op.task != Verb::Monitor),
                };
                match progress.next_step(mono, &snapshot) {
                    ShutdownStep::Wait => {}
                    ShutdownStep::DiscardApproval => daemon.may_leave = false,
                    ShutdownStep::RepeatRequest => self.write_shutdown_request(n),
                    ShutdownStep::StopLocally => self.step_node(n, Event::ShutDownLocally),
                    ShutdownStep::Exit(outcome) => {
                        let stops_locally = progress.stops_locally;
                        self.finish_shutdown(n, outcome, stops_locally);
                    }
                }
            }
        }
    }

    fn reload(&mut self, n: usize) {
        self.nodes[n].daemon.shutdown = Shutdown::Exiting;
        // Some restarts need leases above the standard maximum.
        let checks_ms = if self.one_in(3) { 750 } else { 0 };
        self.spawn(n, move |raft| async move {
            // No step is required for the restart.
            let announced = crate::reload::announce(&raft, checks_ms);
            let _ = tokio::time::timeout(RECORD_TIMEOUT, announced).await;
            let _ = raft.snapshot_now().await;
            if raft.leadership().borrow().mine {
                let _ = tokio::time::timeout(LEADER_TRANSFER_TIMEOUT, raft.step_down(None)).await;
            }
            Some(DaemonEvent::Exit(DaemonExit::Reload))
        });
    }

    fn finish_shutdown(&mut self, n: usize, mut outcome: ShutdownOutcome, stops_locally: bool) {
        self.step_executor(n, executor::Event::Leaving);
        let node = &mut self.nodes[n];
        node.daemon.shutdown = Shutdown::Exiting;
        let lease = node.daemon.presence.snapshot(node.local_time(self.now));
        let incarnation = lease.incarnation;
        let is_idle = node.daemon.executor.active().is_empty();
        let (guarded, is_approved) = (node.guard.resources(), node.daemon.may_leave);
        let mut is_recorded = is_approved && !stops_locally && node.daemon.accepts_commands;
        let identity = NodeIdentity::new(node.id, node.name.clone());
        self.spawn(n, |raft| async move {
            // The daemon exits even if these steps fail.
            if outcome == ShutdownOutcome::Clean && !is_approved && !stops_locally {
                is_recorded = record::exit(&raft, &identity).await;
            }
            if !is_recorded
                && !find_unfulfilled(&guarded, &raft.local().cib, raft.node()).is_empty()
            {
                outcome = ShutdownOutcome::Incomplete;
            }
            depart(&raft, incarnation, DEPARTURE_TIMEOUT, |_| {}).await;
            if raft.leadership().borrow().mine {
                let _ = raft.step_down(None).await;
            }
            if outcome == ShutdownOutcome::Clean && is_idle {
                raft.leave().await;
            }
            Some(DaemonEvent::Exit(match outcome {
                ShutdownOutcome::Clean => DaemonExit::Clean,
                ShutdownOutcome::Incomplete => DaemonExit::Killed,
            }))
        });
    }

    /// Ends a daemon and schedules its restart.
    pub(super) fn exit_daemon(&mut self, n: usize, how: DaemonExit) {
        self.trace(format_args!("{} exits: {how:?}", n + 1));
        self.faults.changed_at = self.now;
        self.kill_daemon(n);
        if how == DaemonExit::Clean {
            self.end_guard(n);
        }
        self.restart_daemon_within(
            n,
            if how == DaemonExit::Reload {
                300
            } else {
                3_000
            },
        );
    }
}
