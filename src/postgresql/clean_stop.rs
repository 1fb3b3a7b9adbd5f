//! A primary that was stopped cleanly. It is promoted again without a recovery, which would empty
//! its unlogged tables, so it stays stopped until the cluster has chosen a primary.

use std::time::Duration;

use crate::Result;
use crate::instance::Instance;
use crate::record::{Lsn, Record};
use crate::server::{self, Server, Status};
use crate::state::{Marker, Phase};
use crate::timeline::parse_lsn;

/// The last checkpoint of a server that was not in recovery when it shut down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CleanStop {
    system_id: String,
    timeline: u32,
    pub(crate) checkpoint: Lsn,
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
        })
    }

    /// Notes where the primary that the agent has just stopped has ended, if it did so cleanly.
    pub(crate) fn note(server: &Server) -> Result<()> {
        let paths = &server.params.paths;
        let Some((marker, stop)) = Marker::load(paths)?.zip(Self::read(server)) else {
            return Ok(());
        };
        let stopped_at = Some(stop.checkpoint);
        Marker {
            stopped_at,
            ..marker
        }
        .save(paths)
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
            && Self::read(&instance.server).as_ref() == Some(self)
        {
            let marker = Marker {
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
            // Any other checkpoint is that of a restored copy, or of a run by hand.
            Phase::Primary | Phase::Elected => marker.stopped_at == Some(self.checkpoint),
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
        };
        let marker = |term, phase| Marker {
            term,
            phase,
            stopped_at: Some(600),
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
        for restored in [599, 601] {
            assert!(!stop(2, restored).may_resume("p", &primary, record));
            assert!(!stop(2, restored).may_resume("p", &primary, None));
        }
        assert!(!stop(3, 600).may_resume("p", &primary, record));
        assert!(!stop(2, 600).may_resume("p", &marker(2, Phase::Primary), record));
        assert!(!stop(2, 600).may_resume("p", &marker(3, Phase::Forked), record));
        assert!(stop(1, 100).may_resume("p", &marker(0, Phase::Standby), None));
        assert!(!stop(1, 100).may_resume("p", &marker(1, Phase::Standby), None));
    }
}
