//! The watchdog phase of an operation: the target is told to reset itself, and the operation waits
//! until it must have done so. // rules/cluster §16.9

use super::query::query_message;
use super::{Operation, Phase, WATCHDOG_DEVICE};
use crate::clock::Mono;
use crate::fencer::step::StepOutput;
use crate::fencer::types::{
    DeviceRunRequest, Failure, FencerResponse, Message, PeerRequestId, PriorityDelay, Request,
};
use crate::fencer::watchdog::{WatchdogProgress, WatchdogWait};
use crate::terms::NodeName;
use systole_protocol::fencer::Delegate;

/// The exchange with a target that has a watchdog.
#[derive(Debug)]
pub(super) struct SelfFencing {
    /// The time from the end of the target's renewals until its reset.
    pub(super) watchdog_ms: u64,
    /// The query for the target's fencer incarnation, which the command must carry.
    query_id: Option<PeerRequestId>,
    /// Whether the command must be sent, either for the first time or as a repeat.
    is_due: bool,
}

impl SelfFencing {
    pub(super) fn new(watchdog_ms: u64) -> Option<Self> {
        (watchdog_ms > 0).then_some(Self {
            watchdog_ms,
            query_id: None,
            is_due: true,
        })
    }

    pub(super) fn query_target(&mut self, request: &Request, out: &mut StepOutput) {
        let request_id = *self.query_id.get_or_insert_with(|| out.next_request_id());
        out.send(&request.target, query_message(request, request_id));
    }
}

impl Operation {
    /// Whether the proof may be the passing of time, which the log cannot check.
    pub(in crate::fencer) fn may_use_watchdog(&self) -> bool {
        self.self_fencing.is_some()
    }

    /// Begins to wait for the target's watchdog, and returns whether it has one.
    pub(super) fn await_watchdog(&mut self, now: Mono, is_renewing: bool) -> bool {
        let Some(self_fencing) = &self.self_fencing else {
            return false;
        };
        self.phase = Phase::Watchdog {
            deadline: self.phase.deadline(),
            wait: WatchdogWait::new(now, self_fencing.watchdog_ms, is_renewing),
        };
        true
    }

    pub(super) fn advance_watchdog(&mut self, now: Mono, is_renewing: bool) {
        let Phase::Watchdog { deadline, wait } = &mut self.phase else {
            return;
        };
        match wait.advance(now, is_renewing) {
            WatchdogProgress::Waiting => {}
            WatchdogProgress::Reset => {
                self.plan.delegate = None;
                match deadline.filter(|_| !self.plan.is_level_done()) {
                    Some(deadline) => self.phase = Phase::Selecting { deadline },
                    None => self.succeed(Some(Delegate::Watchdog)),
                }
            }
            WatchdogProgress::StillRenewing => self.fail(Failure::Failed(format!(
                "watchdog fencing of {} failed: the node did not reset itself and still renews \
                 its run lease",
                self.request.target
            ))),
        }
    }

    /// Handles a response if it answers the query to the target, and returns whether it does.
    pub(super) fn on_target_response(
        &mut self,
        from: &NodeName,
        request_id: PeerRequestId,
        response: &FencerResponse,
    ) -> bool {
        let is_asked = |it: &&mut SelfFencing| it.query_id == Some(request_id);
        let Some(self_fencing) = self.self_fencing.as_mut().filter(is_asked) else {
            return false;
        };
        if let FencerResponse::Capable(incarnation, _) = response {
            let previous = self.offers.incarnations.insert(from.clone(), *incarnation);
            self_fencing.is_due |= previous != Some(*incarnation);
        }
        true
    }

    /// Sends the self-fence command. If the target is reachable, it must reset itself immediately.
    /// Otherwise it would keep running while the cluster considers it dead.
    pub(super) fn request_self_fencing(
        &mut self,
        now: Mono,
        is_renewing: bool,
        out: &mut StepOutput,
    ) {
        let (Phase::Watchdog { wait, .. }, Some(self_fencing)) =
            (&mut self.phase, &mut self.self_fencing)
        else {
            return;
        };
        let target = &self.request.target;
        let incarnation = self.offers.incarnations.get(target).copied();
        if wait.take_resend(now) {
            self_fencing.is_due = true;
            // A target that has responded and no longer renews its lease may have been reset. Its
            // new incarnation must not receive the command.
            if is_renewing || self_fencing.query_id.is_some() && incarnation.is_none() {
                self_fencing.query_target(&self.request, out);
            }
        }
        if let Some(incarnation) = incarnation
            && std::mem::take(&mut self_fencing.is_due)
        {
            let run = DeviceRunRequest {
                ask: out.next_request_id(),
                term: self.request.term,
                life: incarnation,
                op: self.id.clone(),
                device: WATCHDOG_DEVICE.into(),
                target: target.clone(),
                action: self.request.action,
                timeout_ms: self.request.timeout_ms,
                delay: PriorityDelay::None,
            };
            out.send(target, Message::Run(run));
        }
    }
}
