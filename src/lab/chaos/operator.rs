//! The chaos test's operator, who runs administrative commands in the middle of faults. The
//! operator never overrides a safety check, so every guarantee still applies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::super::cluster::{Cluster, ClusterError};
use super::super::error::HarnessError;
use super::plan::{Action, Operation};
use super::report::Progress;
use super::verdict::Disturbance;
use super::world::{Shape, World, value_name};
use crate::clock::{self, Mono};

/// How long the operator repeats a removal that is rejected.
const REMOVAL_TIMEOUT_MS: u64 = 12_000;
/// How long the operator tries to make a removed node a member again.
const REJOIN_TIMEOUT_MS: u64 = 180_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Runs [`Operation`]s, possibly several at once.
pub(super) struct Operator<'a> {
    cluster: &'a Cluster<'a>,
    progress: &'a Progress,
    state: Mutex<OperatorState>,
}

#[derive(Default)]
struct OperatorState {
    disturbances: Vec<(u64, Disturbance)>,
    /// The crm commands that undo this round's actions.
    undo_commands: BTreeSet<String>,
    /// CIBs of the current configuration, each from the start of a round.
    saved_cibs: Vec<String>,
    /// Number of CIBs pushed so far.
    pushes: u32,
    /// Number of accepted actions, by name.
    accepted: BTreeMap<String, u32>,
}

impl<'a> Operator<'a> {
    pub(super) fn new(cluster: &'a Cluster<'a>, progress: &'a Progress) -> Self {
        Self {
            cluster,
            progress,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, OperatorState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, disturbance: Disturbance) {
        let disturbance = (clock::boot_us(), disturbance);
        self.state().disturbances.push(disturbance);
    }

    /// Counts an action that the cluster accepted.
    pub(super) fn count(&self, action: Action) {
        *self
            .state()
            .accepted
            .entry(value_name(&action))
            .or_default() += 1;
    }

    /// Returns the number of accepted actions, by name.
    pub(super) fn accepted(&self) -> BTreeMap<String, u32> {
        self.state().accepted.clone()
    }

    /// Ends a round. Returns what the operator did to the cluster in it.
    pub(super) fn finish_round(&self) -> Vec<(u64, Disturbance)> {
        let mut state = self.state();
        state.undo_commands.clear();
        std::mem::take(&mut state.disturbances)
    }

    /// Saves a CIB for later pushes.
    pub(super) fn save_cib(&self, cib: String) {
        self.state().saved_cibs.push(cib);
    }

    /// Drops the saved CIBs, which belong to a configuration that is being replaced.
    pub(super) fn forget_cibs(&self) {
        self.state().saved_cibs.clear();
    }

    /// Runs an operation. A rejected command is no error, because faults are being injected.
    /// Reloads are left to the caller, which supervises the daemons.
    ///
    /// # Errors
    /// Fails if a removed node cannot join again.
    pub(super) fn run(&self, world: &World, operation: &Operation) -> Result<(), HarnessError> {
        let Operation { action, via, .. } = operation;
        let done = match action {
            Action::Replace => return self.replace(&operation.host, operation.variant < 40),
            Action::PushCib => self.push_cib(operation)?,
            _ => match self.prepare_command(world, operation) {
                Some(command) => self.run_crm(via, &command)?,
                None => false,
            },
        };
        if done {
            self.count(*action);
        }
        Ok(())
    }

    /// Returns the crm command of an operation, and records its consequences and how to undo it.
    fn prepare_command(&self, world: &World, operation: &Operation) -> Option<String> {
        let (host, variant) = (operation.host.clone(), operation.variant);
        let resource = &world.resources[operation.resource];
        let id = &resource.id;
        let (command, undo, disturbance) = match (operation.action, variant % 3) {
            (Action::Cleanup, 0) => return Some("resource cleanup".to_owned()),
            (Action::Cleanup, 1) => return Some(format!("resource refresh {id}")),
            (Action::Cleanup, _) => return Some("resource refresh".to_owned()),
            (Action::Maintenance, 0) => ("maintenance on".into(), "maintenance off".into(), None),
            (Action::Maintenance, 1) => (
                format!("node maintenance {host}"),
                format!("node ready {host}"),
                None,
            ),
            (Action::Maintenance, _) => (
                format!("maintenance on {id}"),
                format!("maintenance off {id}"),
                None,
            ),
            (Action::Standby, _) => (
                format!("node standby {host}"),
                format!("node online {host}"),
                Some(Disturbance::Standby { host }),
            ),
            (Action::Move, _) if resource.shape == Shape::Single => (
                format!("resource move {id} {host}"),
                format!("resource clear {id}"),
                Some(Disturbance::Restart {
                    resource: operation.resource,
                }),
            ),
            (Action::Voters, _) => (
                format!("cluster role {host} learner"),
                format!("cluster role {host} voter"),
                Some(Disturbance::VoterChange),
            ),
            (Action::Move | Action::PushCib | Action::Reload | Action::Replace, _) => return None,
        };
        // Half of the time, undo an earlier command of the same kind instead, if there is one.
        let is_same_kind = |other: &&String| other.split(' ').take(2).eq(undo.split(' ').take(2));
        let earlier = self
            .state()
            .undo_commands
            .iter()
            .find(is_same_kind)
            .cloned();
        if earlier.is_some() && variant >= 50 {
            return earlier;
        }
        self.state().undo_commands.insert(undo);
        if let Some(disturbance) = disturbance {
            self.record(disturbance);
        }
        Some(command)
    }

    /// Runs a crm command and prints its outcome. Returns whether it succeeded.
    fn run_crm(&self, via: &str, command: &str) -> Result<bool, HarnessError> {
        let args: Vec<&str> = command.split(' ').collect();
        self.run_logged(via, &format!("crm {command}"), || {
            self.cluster.crm(via, &args)
        })
    }

    fn run_logged(
        &self,
        via: &str,
        what: &str,
        run: impl FnOnce() -> Result<String, ClusterError>,
    ) -> Result<bool, HarnessError> {
        let since = Mono::now();
        let done = run();
        let outcome = match &done {
            Ok(_) => "done".to_owned(),
            Err(ClusterError::Command { code, .. }) => format!("exit status {code}"),
            Err(_) => "no response".to_owned(),
        };
        let took_ms = Mono::now().since(since);
        let line = format!("operator on {via}: {what}: {outcome} after {took_ms} ms");
        self.progress.print(&line)?;
        Ok(done.is_ok())
    }

    /// Pushes a saved CIB, mostly with a current version so that it is not rejected as old.
    fn push_cib(&self, operation: &Operation) -> Result<bool, HarnessError> {
        let (saved, number) = {
            let mut state = self.state();
            state.pushes += 1;
            let at = operation.variant % state.saved_cibs.len().max(1);
            let cib = state.saved_cibs.get(at).cloned().unwrap_or_default();
            (cib, state.pushes)
        };
        let path = self.cluster.lab.dir().join(format!("old-{number}.xml"));
        let (via, file) = (&operation.via, path.to_string_lossy());
        let push = || {
            let mut cib = saved.clone();
            if operation.variant < 90 {
                let current = self.cluster.tool(via, "cibadmin", &["--query"])?;
                // Keep the current `<cib>` tag, which has the version.
                let tag_end = |text: &str| text.find('>').unwrap_or(0);
                cib.replace_range(..tag_end(&saved), &current[..tag_end(&current)]);
            }
            let written = std::fs::write(&path, cib);
            written.map_err(|cause| ClusterError::File {
                path: path.clone(),
                cause,
            })?;
            let args = ["--replace", "--xml-file", &file];
            self.cluster.tool(via, "cibadmin", &args)
        };
        // The client's writes outdate the version within moments.
        let done = self.run_logged(via, "push an old CIB", || {
            push().or_else(|_| push()).or_else(|_| push())
        });
        drop(std::fs::remove_file(&path));
        done
    }

    /// Tries to remove a node, and joins it again if that worked. Meanwhile the caller must not
    /// restart the node's daemon.
    fn replace(&self, host: &str, shuts_down_first: bool) -> Result<(), HarnessError> {
        if shuts_down_first {
            self.stop_daemon(host)?;
        }
        let mut peers = self.cluster.lab.names();
        peers.retain(|peer| peer != host);
        let mut peers = peers.iter().cycle();
        let mut next_peer = || peers.next().expect("a cluster has at least three hosts");
        let until = Mono::now().plus(REMOVAL_TIMEOUT_MS);
        let mut is_removed = false;
        while !is_removed && Mono::now() < until {
            is_removed = self.run_crm(next_peer(), &format!("cluster remove {host}"))?;
            thread::sleep(RETRY_INTERVAL * 2);
        }
        let until = Mono::now().plus(REJOIN_TIMEOUT_MS);
        loop {
            match self.rejoin(host, next_peer(), &mut is_removed) {
                Err(HarnessError::Cluster(_)) if Mono::now() < until => {
                    thread::sleep(RETRY_INTERVAL);
                }
                done => return done,
            }
        }
    }

    /// Joins the host again, unless it turns out to be still a member.
    fn rejoin(&self, host: &str, peer: &str, is_removed: &mut bool) -> Result<(), HarnessError> {
        // Creating a token is a write, so afterwards the peer knows the outcome of a removal that
        // got no response.
        let token = self.cluster.systole(peer, &["token"])?;
        let token = token.split_whitespace().last().unwrap_or_default();
        if !*is_removed {
            let members = self.cluster.crm(peer, &["cluster", "status", "--json"])?;
            let members: serde_json::Value = serde_json::from_str(&members)?;
            let mut members = members["members"].as_array().into_iter().flatten();
            if members.any(|member| member["name"] == host) {
                return Ok(());
            }
            *is_removed = true;
        }
        self.stop_daemon(host)?;
        let args = ["join", "--rejoin", "--no-start", token];
        self.cluster.systole(host, &args)?;
        self.count(Action::Replace);
        let line = format!("operator on {host}: joined again");
        Ok(self.progress.print(&line)?)
    }

    /// Stops a daemon as `systole stop --within 90s` does.
    fn stop_daemon(&self, host: &str) -> Result<(), HarnessError> {
        let lab = self.cluster.lab;
        let Some(daemon) = self.cluster.daemon(host).filter(|it| lab.is_running(it)) else {
            return Ok(());
        };
        let line = format!("operator on {host}: stop the daemon");
        self.progress.print(&line)?;
        let host = host.to_owned();
        self.record(Disturbance::Shutdown { host });
        for signal in [Signal::TERM, Signal::KILL] {
            // Signalling fails if the host has just lost power, which stops the daemon too.
            let until = Mono::now().plus(90_000);
            if lab.is_running(&daemon) && lab.signal(&daemon, signal).is_ok() {
                while lab.is_running(&daemon) && Mono::now() < until {
                    thread::sleep(Duration::from_millis(50));
                }
            }
        }
        Ok(())
    }

    /// Undoes this round's actions. With `cleans_up`, also cleans up failures, as an operator does
    /// after repairing a resource that failed to stop.
    pub(super) fn undo(&self, via: &str, cleans_up: bool) -> Result<(), ClusterError> {
        let mut commands = Vec::from_iter(self.state().undo_commands.clone());
        commands.extend(cleans_up.then(|| "resource cleanup".to_owned()));
        commands.iter().try_for_each(|command| {
            let args: Vec<&str> = command.split(' ').collect();
            self.cluster.crm(via, &args).map(drop)
        })
    }
}
