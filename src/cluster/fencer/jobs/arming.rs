//! The log's permission to start an agent for the coordinator; see [`crate::fencer::log`].

use super::confirmation::VALID_MS;
use super::*;
use crate::fencer::log::{ArmedRun, EntryState, LogEntry};
use crate::lifecycle::Hold;

/// A job's next or current run.
#[derive(Debug)]
pub(super) struct Arming {
    entry: LogEntry,
    /// How old the permission may be when the agent starts.
    valid_ms: u64,
}

impl Jobs {
    /// Returns whether a job's agent may start now. If not, asks for that permission.
    pub(super) fn ensure_permitted(&mut self, at: usize, now: Now, out: &mut StepOutput) -> bool {
        let job = &mut self.jobs[at];
        if job.order() == FencingOrder::Logged {
            return self.ensure_armed(at, now.mono);
        }
        let is_confirmed = job.ensure_confirmed(now.mono, out);
        let is_operators = matches!(job.kind, JobKind::Fence { term: None, .. });
        // The entry only keeps the target unused: the agent may outlast its operation.
        if is_confirmed && is_operators && job.action != "on" && now.order == FencingOrder::Logged {
            self.propose_run(at, now.mono, VALID_MS);
        }
        is_confirmed
    }

    fn ensure_armed(&mut self, at: usize, now: Mono) -> bool {
        let job = &mut self.jobs[at];
        let mut valid_ms = VALID_MS.max(2 * self.log.commit_ms);
        if let Some(arming) = &job.arming {
            let (EntryState::Committed { .. }, age_ms) = self.log.require(now, &arming.entry)
            else {
                return false;
            };
            // The wait does not count against the device's timeout.
            job.not_before = job.not_before.plus(age_ms);
            if age_ms <= arming.valid_ms {
                return true;
            }
            // This daemon was suspended, and the permission is stale; or commits take this long.
            valid_ms = 2 * age_ms;
        }
        self.propose_run(at, now, valid_ms);
        false
    }

    fn propose_run(&mut self, at: usize, now: Mono, valid_ms: u64) {
        let job = &mut self.jobs[at];
        let (JobKind::Fence { op, term, .. }, Some(target)) = (&job.kind, &job.target) else {
            return;
        };
        self.next += 1;
        let holds = if job.action == "on" {
            Hold::Fencing
        } else {
            Hold::Use
        };
        let run = Some(ArmedRun {
            number: self.next,
            timeout_ms: job.timeout_ms,
            holds,
        });
        let entry = LogEntry {
            op: op.clone(),
            term: *term,
            target: target.clone(),
            run,
        };
        self.log.require(now, &entry);
        job.arming = Some(Arming { entry, valid_ms });
    }

    pub(super) fn drop_refused_jobs(&mut self, now: Now, out: &mut StepOutput) {
        let is_refused = |job: &mut Job| {
            job.run.is_none()
                && job.arming.as_ref().is_some_and(|it| {
                    self.log.require(now.mono, &it.entry).0 == EntryState::Refused
                })
        };
        for job in Vec::from_iter(self.jobs.extract_if(.., is_refused)) {
            self.finish(now, job, Err(Failure::Withdrawn), "", out);
        }
    }

    /// Closes the entries of runs that have ended, and of all but these operations.
    pub(in crate::fencer) fn close_log_entries(&mut self, operations: &[LogEntry]) {
        let runs = self
            .jobs
            .iter()
            .filter_map(|it| Some(&it.arming.as_ref()?.entry));
        self.log
            .retain(|entry| runs.clone().chain(operations).any(|it| it == entry));
    }
}
