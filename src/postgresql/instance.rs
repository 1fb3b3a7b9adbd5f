//! This node's instance during one action: its server, its state, and the cluster's view.

use std::fs;
use std::time::Duration;

use systole_admin::analysis::service::{ReplicaReport, ReplicaRole};

use crate::cluster::Cluster;
use crate::config::{self, Topology, Upstream};
use crate::params::{Params, Paths};
use crate::record::{Holding, Report};
use crate::server::{self, Server, Status, poll};
use crate::space::Space;
use crate::state::{self, Marker, Phase, Runtime, write_if_changed};
use crate::{Context, Result};

/// Promotion scores.
pub(crate) mod score {
    /// The primary stays where it is.
    pub(crate) const PRIMARY: i32 = 1000;
    pub(crate) const STANDBY: i32 = 100;
    /// It would first have to catch up.
    pub(crate) const BEHIND: i32 = 50;
    pub(crate) const LAST_RESORT: i32 = 1;
    /// No constraint may promote it.
    pub(crate) const UNUSABLE: i32 = -1_000_000;
}

pub(crate) struct Instance {
    pub(crate) server: Server,
    pub(crate) cluster: Cluster,
    pub(crate) runtime: Runtime,
    /// `None` unless there is a data directory that the agent owns.
    pub(crate) marker: Option<Marker>,
}

impl Instance {
    pub(crate) fn open(id: &str, params: Params) -> Result<Self> {
        let (paths, mut cluster) = (params.paths.clone(), Cluster::read(id)?);
        let mut marker =
            Marker::load(&paths)?.filter(|_| server::version_of(&paths.data()).is_some());
        let term = marker.as_ref().map_or(0, |it| it.term);
        cluster.record.take_if(|it| it.term < term);
        let own = cluster
            .record
            .as_ref()
            .filter(|it| it.primary == cluster.me.name && it.term > term);
        if let Some(record) =
            own.filter(|_| marker.as_ref().is_some_and(|it| it.phase == Phase::Elected))
        {
            // The promotion was interrupted after it was recorded.
            marker = Some(Marker::store(&paths, record.term, Phase::Primary)?);
        }
        let version = cluster.record.as_ref().map(|it| it.version.as_str());
        Ok(Self {
            server: Server::new(params, version)?,
            runtime: state::load(&Runtime::path(&paths))?.unwrap_or_default(),
            cluster,
            marker,
        })
    }

    pub(crate) fn paths(&self) -> &Paths {
        &self.server.params.paths
    }

    pub(crate) fn mark(&mut self, term: u64, phase: Phase) -> Result<()> {
        self.marker = Some(Marker::store(self.paths(), term, phase)?);
        Ok(())
    }

    pub(crate) fn save(&self) -> Result<()> {
        state::store(&Runtime::path(self.paths()), &self.runtime)
    }

    /// Saves the state, and then gives the server the configuration that follows from it.
    pub(crate) fn configure(&self) -> Result<()> {
        self.save()?;
        let (params, paths) = (&self.server.params, self.paths());
        let topology = Topology {
            me: &self.cluster.me,
            upstream: &self.runtime.upstream,
            synchrony: &self.runtime.synchrony,
            disk_bytes: Space::measure(paths)?.total,
        };
        let own_rules = fs::read_to_string(paths.data().join("pg_hba.conf")).unwrap_or_default();
        let mut has_changed =
            write_if_changed(&paths.config(), &config::main_file(params, &topology))?;
        has_changed |= write_if_changed(
            &paths.hba(),
            &config::hba_file(params, &self.cluster.nodes, &own_rules),
        )?;
        let auto = paths.data().join("postgresql.auto.conf");
        if let Some(text) = fs::read_to_string(&auto)
            .ok()
            .filter(|_| self.marker.is_some())
        {
            has_changed |= write_if_changed(&auto, &config::without_managed(&text))?;
        }
        if has_changed {
            server::reload(paths)
        } else {
            Ok(())
        }
    }

    pub(crate) fn write_passfile(&self) -> Result<()> {
        write_if_changed(
            &self.paths().passfile(),
            &config::passfile(&self.server.params),
        )
        .map(drop)
    }

    pub(crate) fn follow(&mut self, upstream: Upstream) -> Result<()> {
        self.runtime.upstream = upstream;
        self.configure()
    }

    /// Starts the server as a standby, unless it runs. Only a promotion makes it a primary.
    pub(crate) fn launch_standby(&mut self) -> Result<()> {
        if server::postmaster(self.paths()).is_some() {
            return Ok(());
        }
        server::stop(self.paths(), Duration::ZERO)?;
        let signal = self.paths().data().join("standby.signal");
        // Only a promotion removes the file. A directory of term 0 has never been a standby.
        if let Some(Marker {
            term,
            phase: Phase::Standby,
            ..
        }) = self.marker
            && term > 0
            && !signal.exists()
        {
            self.mark(term, Phase::Forked)?;
        }
        fs::write(&signal, "").context(format_args!("create {}", signal.display()))?;
        self.configure()?;
        self.runtime.launch = Some(self.server.launch()?);
        self.save()
    }

    /// Starts the server without a recovery.
    pub(crate) fn launch_primary(&mut self, limit: Duration) -> Result<Status> {
        self.runtime.launch = Some(self.server.launch()?);
        self.save()?;
        self.await_status(limit, |_| true)
    }

    /// Returns the end of what the server has logged since its launch.
    pub(crate) fn log(&self) -> String {
        let launch = self.runtime.launch.as_ref();
        launch
            .map(|it| server::log_since(self.paths(), it.log_offset))
            .unwrap_or_default()
    }

    /// Waits until the status of the local server satisfies `is_ready`, and returns the last status.
    pub(crate) fn await_status(
        &self,
        limit: Duration,
        mut is_ready: impl FnMut(&Status) -> bool,
    ) -> Result<Status> {
        let mut last = Err(String::new());
        poll(limit, || {
            if server::postmaster(self.paths()).is_none() {
                last = Err(describe_exit(self.paths(), &self.log()));
                return Some(());
            }
            last = self.server.status(None);
            last.as_ref().is_ok_and(&mut is_ready).then_some(())
        });
        last
    }

    pub(crate) fn report(
        &self,
        role: ReplicaRole,
        score: i32,
        detail: impl Into<String>,
    ) -> Report {
        const MAX_DETAIL_CHARS: usize = 300;
        let holding = match self.marker.as_ref().map(|it| it.phase) {
            None if server::version_of(&self.paths().data()).is_none() => Holding::Nothing,
            None | Some(Phase::Rewinding | Phase::Inconsistent) => Holding::Unusable,
            Some(_) => Holding::Unknown,
        };
        let mut detail: String = detail.into().chars().take(MAX_DETAIL_CHARS).collect();
        let is_full = Space::measure(self.paths()).is_ok_and(Space::is_full);
        if is_full {
            detail = format!("the disk of {} is full", self.paths().home.display());
        }
        Report {
            replica: ReplicaReport {
                role,
                detail,
                lag_bytes: None,
                pending_restart: false,
            },
            score: if is_full {
                score.min(score::LAST_RESORT)
            } else {
                score
            },
            term: self.marker.as_ref().map_or(0, |it| it.term),
            holding,
            is_stopped_primary: false,
        }
    }

    /// Returns the report of an instance that cannot be promoted.
    pub(crate) fn waiting(&self, cause: impl Into<String>) -> Report {
        self.report(ReplicaRole::Waiting, score::UNUSABLE, cause)
    }
}

/// Says why the server does not run.
pub(crate) fn describe_exit(paths: &Paths, log: &str) -> String {
    match server::fatal_message(log) {
        Some(message) => format!("PostgreSQL has exited: {message}"),
        None => format!("PostgreSQL has exited; see {}", paths.log.display()),
    }
}
