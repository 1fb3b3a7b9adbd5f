//! A primary that was stopped cleanly. It is promoted again without a recovery, which would empty
//! its unlogged tables, so it stays stopped until the cluster has chosen a primary.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use crate::Result;
use crate::instance::Instance;
use crate::params::Paths;
use crate::record::{Lsn, Record};
use crate::server::{self, Server, Status};
use crate::state::{Marker, Phase, Run};
use crate::timeline::parse_lsn;

/// The last checkpoint of a server that was not in recovery when it shut down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CleanStop {
    system_id: String,
    timeline: u32,
    pub(crate) checkpoint: Lsn,
    started_s: i64,
}

/// Returns when a server last started in the data directory. PostgreSQL then rewrites this file.
fn last_start_s(paths: &Paths) -> Option<i64> {
    let file = fs::metadata(paths.data().join("postmaster.opts"));
    file.ok().map(|it| it.mtime())
}

/// Notes the run of the promoted server, so that a clean stop by hand is recognized too.
pub(crate) fn note_run(server: &Server) -> Result<()> {
    let paths = &server.params.paths;
    let Some((marker, started_s)) = Marker::load(paths)?.zip(last_start_s(paths)) else {
        return Ok(());
    };
    if marker.run.is_some_and(|it| it.started_s == started_s) {
        return Ok(());
    }
    let control = server.control_data(&paths.data())?;
    let checkpoint = control.get("Latest checkpoint location");
    let run = (checkpoint.and_then(|it| parse_lsn(it))).map(|checkpoint| Run {
        started_s,
        checkpoint,
    });
    Marker { run, ..marker }.save(paths)
}

impl CleanStop {
    /// Returns `None` if the server runs, or can only start as a standby.
    pub(crate) fn find(instance: &Instance) -> Option<Self> {
        let paths = instance.paths();
        let is_stopped = server::postmaster(paths).is_none()
            && !server::is_standby(paths)
            && !paths.data().join("recovery.signal").exists();
        let marker = instance.marker.as_ref().filter(|_| is_stopped)?;
        let (node, record) = (&instance.cluster.me.name, instance.cluster.record.as_ref());
        Self::read(&instance.server).filter(|it| it.may_resume(node, marker, record))
    }

    /// A control file that cannot be read is left to the start as a standby, which repairs it.
    fn read(server: &Server) -> Option<Self> {
        let control = server.control_data(&server.params.paths.data()).ok()?;
        (control.get("Database cluster state")? == "shut down").then_some(())?;
        Some(Self {
            system_id: control.get("Database system identifier")?.clone(),
            timeline: control
                .get("Latest checkpoint's TimeLineID")?
                .parse()
                .ok()?,
            checkpoint: parse_lsn(control.get("Latest checkpoint location")?)?,
            started_s: last_start_s(&server.params.paths).unwrap_or_default(),
        })
    }

    /// Starts the server as a primary. If that fails before it has touched the directory, the
    /// marker returns to what it was `before` the election, so that a later attempt can resume too.
    pub(crate) fn resume(
        &self,
        instance: &mut Instance,
        before: Marker,
        limit: Duration,
    ) -> Result<Status> {
        let launched = instance.launch_primary(limit);
        if launched.is_err()
            && server::postmaster(instance.paths()).is_none()
            && let Some(Self { started_s, .. }) =
                Self::read(&instance.server).filter(|it| it.checkpoint == self.checkpoint)
        {
            let marker = Marker {
                run: before.run.map(|it| Run { started_s, ..it }),
                has_failed_to_resume: true,
                ..before
            };
            marker.save(instance.paths())?;
            instance.marker = Some(marker);
        }
        launched
    }

    /// Whether the directory has the whole history of the database, as far as the record can tell.
    fn may_resume(&self, node: &str, marker: &Marker, record: Option<&Record>) -> bool {
        let was_primary = match marker.phase {
            // A restored copy has an earlier checkpoint, unless someone has started it since.
            Phase::Primary | Phase::Elected => (marker.run).is_some_and(|it| {
                it.started_s == self.started_s && it.checkpoint < self.checkpoint
            }),
            Phase::Standby => marker.term == 0,
            Phase::Forked | Phase::Rewinding | Phase::Inconsistent => false,
        };
        was_primary
            && record.is_none_or(|it| {
                (it.primary.as_str(), it.term) == (node, marker.term)
                    && (&it.system_id, it.timeline) == (&self.system_id, self.timeline)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recorded_primary_resumes_and_only_with_its_latest_data() {
        let stop = |timeline, checkpoint| CleanStop {
            system_id: "1".into(),
            timeline,
            checkpoint,
            started_s: 70,
        };
        let marker = |term, phase| Marker {
            term,
            phase,
            run: Some(Run {
                started_s: 70,
                checkpoint: 500,
            }),
            has_failed_to_resume: false,
        };
        let record = Record {
            system_id: "1".into(),
            version: "15".into(),
            term: 3,
            primary: "p".into(),
            timeline: 2,
            resumed_term: None,
            synchronous: Default::default(),
            abandoned: Vec::new(),
        };
        let (record, primary) = (Some(&record), marker(3, Phase::Primary));
        assert!(stop(2, 600).may_resume("p", &primary, record));
        assert!(!stop(2, 600).may_resume("a", &primary, record));
        let started_by_hand = CleanStop {
            started_s: 71,
            ..stop(2, 600)
        };
        for restored in [stop(2, 499), stop(2, 500), started_by_hand] {
            assert!(!restored.may_resume("p", &primary, record));
            assert!(!restored.may_resume("p", &primary, None));
        }
        assert!(!stop(3, 600).may_resume("p", &primary, record));
        assert!(!stop(2, 600).may_resume("p", &marker(2, Phase::Primary), record));
        assert!(!stop(2, 600).may_resume("p", &marker(3, Phase::Forked), record));
        assert!(stop(1, 100).may_resume("p", &marker(0, Phase::Standby), None));
        assert!(!stop(1, 100).may_resume("p", &marker(1, Phase::Standby), None));
    }
}
