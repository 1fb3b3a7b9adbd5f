//! The record of problems in the status section. The leader keeps it; status, `explain`, the
//! timeline, metrics and alerts read it. Earlier releases ignore it.

mod subject;
mod symptoms;
mod tracker;

use serde::{Deserialize, Serialize};

use crate::cib::{Cib, Command};
use crate::terms::DateTime;
use crate::xml::{Element, xpath::literal};

pub use subject::Subject;
pub use symptoms::Observation;
pub use tracker::{Circumstances, ProblemTracker};

const SECTION: &str = "problems";
const ATTRIBUTE: &str = "record";

/// What is wrong, from the most to the least severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProblemKind {
    /// A node cannot reach a majority of the voters.
    NoQuorum,
    /// A resource has run on several nodes at once.
    Overlap,
    /// A service should run, but clients cannot use it.
    ServiceDown,
    /// A node has failed.
    NodeLost,
    /// A service has failed, and was recovered.
    ServiceFailed,
    /// A service has fewer usable instances than it should.
    ServiceDegraded,
    /// A node is a member, but impaired.
    NodeDegraded,
    /// A node has shut down, or is still joining.
    NodeAbsent,
    /// A round of `systole maintain` has stopped.
    MaintenanceFailed,
    /// A fault may prevent a failover.
    NotReady,
}

impl ProblemKind {
    /// Returns the name used in JSON, metrics and alerts.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoQuorum => "no-quorum",
            Self::Overlap => "overlap",
            Self::ServiceDown => "service-down",
            Self::NodeLost => "node-lost",
            Self::ServiceFailed => "service-failed",
            Self::ServiceDegraded => "service-degraded",
            Self::NodeDegraded => "node-degraded",
            Self::NodeAbsent => "node-absent",
            Self::MaintenanceFailed => "maintenance-failed",
            Self::NotReady => "not-ready",
        }
    }

    /// Returns `critical` or `warning`.
    pub fn severity(self) -> &'static str {
        match self <= Self::NodeLost {
            true => "critical",
            false => "warning",
        }
    }
}

/// A problem from its beginning to its end. Times are Unix milliseconds on the leader's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedProblem {
    /// Identifies this occurrence.
    pub id: String,
    /// The same for all occurrences: `resource web`, `node h1`, ...
    pub subject: Subject,
    /// The worst that it has been.
    pub kind: ProblemKind,
    /// The nodes and resources that it concerns.
    pub about: Vec<String>,
    /// How it began.
    pub cause: String,
    /// What is known now, or how it has ended.
    pub latest: String,
    /// The command that shows the details.
    pub command: String,
    /// Its beginning.
    pub from_ms: i64,
    /// Its end.
    pub until_ms: Option<i64>,
    /// The number of failed operations.
    pub failures: u32,
    /// The total length of the service's outages that have ended.
    pub down_ms: u64,
    /// The beginning of the present outage.
    pub down_since_ms: Option<i64>,
    /// When the nodes that failures have excluded are tried again.
    pub retry_at_ms: Option<i64>,
    /// The alert recipients that have yet to be told of its beginning.
    pub untold: Vec<String>,
    /// The same for its end.
    pub untold_of_end: Vec<String>,
}

impl RecordedProblem {
    /// Creates an open problem.
    pub fn new(
        kind: ProblemKind,
        subject: impl Into<Subject>,
        cause: &str,
        command: &str,
        from_ms: i64,
    ) -> Self {
        let subject: Subject = subject.into();
        let digest = crate::xml::digest::bytes(subject.to_string().as_bytes());
        Self {
            id: format!("problem-{from_ms}-{}", &digest[..8]),
            subject,
            kind,
            about: Vec::new(),
            cause: cause.to_owned(),
            latest: cause.to_owned(),
            command: command.to_owned(),
            from_ms,
            until_ms: None,
            failures: 0,
            down_ms: 0,
            down_since_ms: None,
            retry_at_ms: None,
            untold: Vec::new(),
            untold_of_end: Vec::new(),
        }
    }

    /// Whether it has not ended.
    pub fn is_open(&self) -> bool {
        self.until_ms.is_none()
    }

    /// Whether people can be told of it. After a failure, it takes a moment to see whether the service comes back, which
    /// decides the severity. A service in a restart loop is back for a moment after each start, which proves nothing.
    pub fn is_ripe(&self, now_ms: i64) -> bool {
        const RECOVERY_MS: u64 = 15_000;
        let is_back = self.failures <= 1
            && self.down_since_ms.is_none()
            && now_ms.abs_diff(self.from_ms) >= RECOVERY_MS;
        self.kind != ProblemKind::ServiceFailed
            || !self.is_open()
            || is_back
            || now_ms.abs_diff(self.from_ms) >= 3 * RECOVERY_MS
    }

    /// Returns the total length of its outages up to this time.
    pub fn outage_ms(&self, now_ms: i64) -> u64 {
        let present = self.down_since_ms.map_or(0, |since| now_ms - since);
        self.down_ms + u64::try_from(present).unwrap_or(0)
    }

    /// Says since when it has lasted, and what happens next.
    pub fn describe_course(&self) -> String {
        let at = |ms: i64| DateTime::from_epoch(ms / 1000);
        let mut text = format!("since {}", at(self.from_ms));
        if self.failures > 1 {
            text += &format!(", {} failures", self.failures);
        }
        text.extend((self.retry_at_ms).map(|ms| format!(", next attempt at {}", at(ms))));
        text
    }
}

/// Returns the recorded problems, oldest first.
pub fn recorded_problems(cib: &Cib) -> Vec<RecordedProblem> {
    let section = cib.status().and_then(|it| it.child(SECTION));
    let entries = section.into_iter().flat_map(Element::children);
    let mut all: Vec<RecordedProblem> =
        (entries.filter_map(|it| serde_json::from_str(it.get(ATTRIBUTE)?).ok())).collect();
    all.sort_by_key(|it| it.from_ms);
    all
}

/// Returns the write that turns one record into another, if they differ.
pub fn update_command(old: &[RecordedProblem], new: &[RecordedProblem]) -> Option<Command> {
    let entry = |it: &RecordedProblem| {
        (Element::new("problem").with("id", &it.id))
            .with(ATTRIBUTE, serde_json::json!(it).to_string())
    };
    let changed = Vec::from_iter(new.iter().filter(|it| !old.contains(it)).map(entry));
    let removed = old
        .iter()
        .filter(|it| new.iter().all(|new| new.id != it.id));
    let path =
        |it: &RecordedProblem| format!("/cib/status/{SECTION}/problem[@id={}]", literal(&it.id));
    let mut commands = Vec::from_iter(removed.map(|it| Command::delete_xpath(&path(it))));
    if !changed.is_empty() {
        let section = Element::new(SECTION).with_children(changed);
        commands.push(Command::modify("status", section).or_create());
    }
    (!commands.is_empty()).then(|| Command::transaction(commands))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_loop_is_not_reported_while_it_may_still_become_an_outage() {
        let mut problem =
            RecordedProblem::new(ProblemKind::ServiceFailed, "resource web", "", "", 0);
        problem.failures = 1;
        assert!(!problem.is_ripe(14_000) && problem.is_ripe(15_000));
        problem.failures = 4;
        assert!(!problem.is_ripe(19_000) && problem.is_ripe(45_000));
        problem.kind = ProblemKind::ServiceDown;
        assert!(problem.is_ripe(19_000));
    }
}
