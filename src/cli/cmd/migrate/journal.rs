//! The plan of a migration and its progress, which outlast an interruption.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::hosts::Stack;
use crate::failure::Failure;
use crate::import::CorosyncCluster;
use crate::terms::CrmExit;

const DIR: &str = "/var/lib/systole-migration";
const FILE: &str = "journal.json";

/// One step, which may be repeated. The *target* takes over from the *source*.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    Start,
    Pause,
    Transfer,
    Verify,
    Stop,
    Watchdog,
    Resume,
}

impl Step {
    /// An empty Systole cluster is harmless, so it is formed while Pacemaker still manages the resources.
    pub(super) const TO_SYSTOLE: [Self; 7] = [
        Self::Start,
        Self::Pause,
        Self::Transfer,
        Self::Verify,
        Self::Stop,
        Self::Watchdog,
        Self::Resume,
    ];
    const TO_PACEMAKER: [Self; 7] = [
        Self::Pause,
        Self::Watchdog,
        Self::Start,
        Self::Transfer,
        Self::Verify,
        Self::Stop,
        Self::Resume,
    ];

    pub(super) fn describe(self, target: Stack) -> String {
        let source = target.other();
        match self {
            Self::Start => format!("Start {target:?} on all nodes"),
            Self::Pause => format!("Put {source:?} into maintenance mode"),
            Self::Transfer => {
                "Copy the configuration, secrets, tickets and node attributes".to_owned()
            }
            Self::Verify => format!("Check that {target:?} would leave every resource as it is"),
            Self::Stop => format!("Stop and disable {source:?}"),
            Self::Watchdog => format!("Hand the watchdog and the shared disks to {target:?}"),
            Self::Resume => format!("Let {target:?} take over"),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Journal {
    pub(super) target: Stack,
    /// The first of them may have begun.
    pub(super) remaining: Vec<Step>,
    pub(super) cluster: CorosyncCluster,
    /// The name of this node.
    pub(super) local: String,
    /// By node: the units of Pacemaker and Corosync that started at boot.
    pub(super) enabled: BTreeMap<String, String>,
    /// By node, if it runs `sbd`.
    pub(super) sbd: BTreeMap<String, super::sbd::Sbd>,
    pub(super) stays_in_maintenance: bool,
    /// Whether the source's maintenance mode is this migration's doing, and not the operator's.
    #[serde(default)]
    pub(super) has_paused_source: bool,
    /// The CIB of the cluster manager that last managed the resources.
    pub(super) snapshot: String,
    /// Whether the snapshot has changes that the target lacks.
    #[serde(default)]
    pub(super) has_late_changes: bool,
    /// Whether the target manages the resources already, and the steps remain only for absent hosts.
    #[serde(default)]
    pub(super) has_taken_over: bool,
    /// Whether this is the way back from a Systole that had been managing the resources.
    #[serde(default)]
    pub(super) reverses_takeover: bool,
    /// The hosts that this run leaves out.
    #[serde(skip)]
    pub(super) absent: Vec<String>,
}

/// Excludes a second migration on this node, until the file is closed.
pub(super) fn lock() -> Result<File, Failure> {
    let file = File::create("/run/systole-migration.lock")
        .map_err(|it| Failure::from(it).with_hint("run `systole migrate` as root"))?;
    file.try_lock().map_err(|_| {
        Failure::new(CrmExit::UNSAFE, "another migration is running on this node")
            .with_hint("wait until it ends")
    })?;
    Ok(file)
}

fn file_error(error: impl std::fmt::Display) -> Failure {
    Failure::new(CrmExit::ERROR, format!("{DIR}/{FILE}: {error}"))
}

impl Journal {
    pub(super) fn load() -> Result<Option<Self>, Failure> {
        match fs::read(Path::new(DIR).join(FILE)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            read => serde_json::from_slice(&read.map_err(file_error)?).map_err(file_error),
        }
    }

    pub(super) fn save(&self) -> Result<(), Failure> {
        let dir = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(DIR);
        dir.and_then(|()| {
            systole_host::files::replace(&Path::new(DIR).join(FILE), &serde_json::to_vec(self)?)
        })
        .map_err(file_error)
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &str> {
        let names = self.cluster.nodes.iter().map(|it| &it.0);
        names
            .filter(|it| !self.absent.contains(it))
            .map(String::as_str)
    }

    /// Returns the hosts on which a cluster manager runs.
    pub(super) fn hosts(&self, stack: Stack) -> impl Iterator<Item = &str> {
        self.nodes().chain(
            self.cluster
                .witness
                .as_deref()
                .filter(|it| stack == Stack::Systole && self.absent.iter().all(|name| name != it)),
        )
    }

    /// Goes back to the snapshot, if the operator may have changed the source since.
    pub(super) fn resumed(mut self) -> Self {
        if matches!(self.remaining.first(), Some(Step::Transfer | Step::Verify)) {
            self.remaining = Step::TO_SYSTOLE[1..].into();
            self.remaining
                .retain(|it| *it != Step::Watchdog || self.target == Stack::Systole);
        }
        self
    }

    /// Returns the way back from a migration to Systole.
    pub(super) fn reversed(mut self) -> Self {
        self.remaining = match self.remaining.first() {
            Some(Step::Start) => vec![Step::Stop],
            Some(Step::Pause | Step::Transfer | Step::Verify) => vec![Step::Stop, Step::Resume],
            Some(Step::Stop | Step::Watchdog | Step::Resume) | None => Step::TO_PACEMAKER.into(),
        };
        self.target = Stack::Pacemaker;
        self.snapshot.clear();
        (self.has_late_changes, self.has_taken_over) = (false, false);
        self
    }

    pub(super) fn describe(&self) -> String {
        let cluster = &self.cluster;
        let mut lines = vec![format!(
            "Cluster {}, from {:?} to {:?}",
            cluster.name,
            self.target.other(),
            self.target
        )];
        lines.extend(
            cluster
                .nodes
                .iter()
                .map(|(name, addresses)| format!("  node {name}: {}", addresses.join(" "))),
        );
        if self.target == Stack::Systole {
            lines.extend(
                cluster
                    .witness
                    .iter()
                    .map(|it| format!("  witness {it}, in place of the quorum device")),
            );
            lines.extend(self.sbd.iter().map(|(node, it)| {
                format!("  SBD on {node}: {} {}", it.watchdog, it.disks.join(" "))
            }));
            lines.extend(cluster.is_two_node.then(|| "  two-node mode".to_owned()));
            lines.extend(cluster.loss_timeout_ms.map(|it| {
                format!(
                    "  node-loss-timeout={it}ms and the profile {}",
                    cluster.profile
                )
            }));
        }
        lines.extend(
            (1..)
                .zip(&self.remaining)
                .map(|(n, it)| format!("{n}. {}", it.describe(self.target))),
        );
        lines.join("\n")
    }
}
