//! Ends fencing jobs whose target may have returned since they were requested.

use super::*;

/// A timer that fires this late shows that the daemon was suspended.
pub(in crate::fencer) const SUSPENDED_AFTER_MS: u64 = 2_000;
/// Number of cancellations remembered, in case one arrives before its [`DeviceRunRequest`].
const MAX_CANCELLATIONS: usize = 64;

impl Jobs {
    /// Drops queued fencing jobs of older terms, and disables retries for running jobs of older
    /// terms. Their target may have rejoined since they were requested. // rules/safety S4
    pub(in crate::fencer) fn on_term_seen(&mut self, newest: Term, out: &mut StepOutput) {
        self.jobs.retain_mut(|job| match &job.kind {
            JobKind::Fence {
                to,
                request_id,
                term: Some(term),
                ..
            } if *term < newest => {
                if job.run.is_none() {
                    out.send(
                        to,
                        Message::Answer(*request_id, FencerResponse::OldTerm(newest)),
                    );
                }
                job.attempts_left = 1;
                job.run.is_some()
            }
            _ => true,
        });
    }

    /// Whether a coordinator's local job became due after the step at `stepped_at`, and so long
    /// ago that this daemon must have been suspended.
    pub(in crate::fencer) fn has_overslept(&self, stepped_at: Mono, now: Mono) -> bool {
        let waiting = self.jobs.iter().filter(|job| job.run.is_none());
        let mut due =
            waiting.filter(|job| job.is_for_coordinator() && job.order() == FencingOrder::Local);
        due.any(|job| job.ready_at() > stepped_at && now.since(job.ready_at()) > SUSPENDED_AFTER_MS)
    }

    /// Fails the coordinator's queued fencing jobs, and disables retries for its running ones. This
    /// node may have missed their cancellation or a new term. // rules/safety S4
    pub(in crate::fencer) fn abandon_coordinator_jobs(
        &mut self,
        now: Now,
        reason: &str,
        out: &mut StepOutput,
    ) {
        let is_queued = |job: &mut Job| {
            if job.is_for_coordinator() {
                job.attempts_left = 1;
            }
            job.is_for_coordinator() && job.run.is_none()
        };
        let queued: Vec<Job> = self.jobs.extract_if(.., is_queued).collect();
        for job in queued {
            self.finish(now, job, Err(Failure::CannotRun(reason.into())), "", out);
        }
    }

    /// Cancels a fencing job. If its agent is running, the job continues but is not retried.
    pub(in crate::fencer) fn cancel(
        &mut self,
        operation: &OpId,
        request: PeerRequestId,
        out: &mut StepOutput,
    ) {
        self.cancelled.truncate(MAX_CANCELLATIONS - 1);
        self.cancelled.push_front((operation.clone(), request));
        self.jobs.retain_mut(|job| match &job.kind {
            JobKind::Fence { op, request_id, .. } if op == operation && *request_id == request => {
                if job.run.is_none() {
                    self.results.send(op, request, Err(Failure::Withdrawn), out);
                }
                job.attempts_left = 1;
                job.run.is_some()
            }
            _ => true,
        });
    }
}

impl Job {
    fn is_for_coordinator(&self) -> bool {
        matches!(self.kind, JobKind::Fence { term: Some(_), .. })
    }
}
