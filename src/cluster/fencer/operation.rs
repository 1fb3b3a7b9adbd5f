//! A fencing operation owned by this node, from the device query through devices and topology
//! levels to its single result.
//!
//! ```text
//!   Querying ──► Selecting ◄──► Running: one device on one peer
//!       │            ▲ ▼
//!       └───────► Watchdog: the target resets itself          every phase ──► Ended
//! ```

mod execution;
mod logged;
mod query;
mod self_fencing;

use std::collections::BTreeSet;

use crate::clock::Mono;
use crate::terms::{NodeName, RscId, Term};
use systole_protocol::fencer::Delegate;

use self::execution::{DevicePlan, RunningStep};
use self::logged::Order;
use self::query::{Offers, Query};
use self::self_fencing::SelfFencing;
use super::step::{Now, StepOutput};
use super::types::{
    Failure, FencerResponse, Message, OpId, OperationUpdate, Outcome, PeerRequestId, Record,
    Request, State,
};
use super::watchdog::WatchdogWait;
pub use systole_protocol::fencer::WATCHDOG_AGENT;

/// The built-in device: the node's own watchdog.
pub(super) const WATCHDOG_DEVICE: &str = "watchdog";

/// Factor applied to peers' timeouts, in percent.
const MARGIN_PERCENT: u64 = 120;

/// Interval at which an outstanding response is requested again. Only its sender notices its loss.
const POLL_INTERVAL_MS: u64 = 5_000;

const TOTAL_TIMEOUT_REASON: &str = "Fencing did not complete within a total timeout based on the configured timeout and \
                     retries for any devices attempted";
const NO_RESULT_REASON: &str = "Peer did not return fence result within timeout";

fn with_margin(ms: u64) -> u64 {
    ms.saturating_mul(MARGIN_PERCENT) / 100
}

/// The state of one fencing operation.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) id: OpId,
    pub(super) begun: Now,
    pub(super) request: Request,
    /// Later requests for the same action.
    merged: Vec<(Request, Coverage)>,
    /// The target's incarnation until a device may have acted, according to the CIB.
    target_incarnation: u64,
    /// Whether the target has restarted after a device may have acted, whatever the CIB says.
    pub(super) has_target_restarted: bool,
    /// The target is responding again, so no further device or level is tried.
    is_withdrawn: bool,
    order: Order,
    phase: Phase,
    offers: Offers,
    pub(super) plan: DevicePlan,
    /// `None` if the target has no watchdog.
    self_fencing: Option<SelfFencing>,
    poll_at: Mono,
}

/// What the fencer knows about the target of a new operation.
#[derive(Debug, Default)]
pub(super) struct TargetConfig {
    /// Its incarnation, according to the CIB.
    pub(super) incarnation: u64,
    /// The devices of each of its topology levels.
    pub(super) levels: Vec<Vec<RscId>>,
    /// The time until its watchdog resets it; 0 if it has none.
    pub(super) watchdog_ms: u64,
    /// The devices that only switch it off in a reboot; see `jobs::power_on`.
    pub(super) split_devices: BTreeSet<RscId>,
}

/// Whether a device's success answers a merged request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Coverage {
    Covered,
    /// A device may have acted, and the target had rejoined, before the request arrived. The
    /// success proves nothing about the new incarnation.
    Late,
}

/// How far an operation is. `deadline` ends the time for all devices together.
#[derive(Debug)]
enum Phase {
    Querying(Query),
    Selecting {
        deadline: Mono,
    },
    Running {
        deadline: Mono,
        step: RunningStep,
    },
    Watchdog {
        /// `None` if no device can fence the target.
        deadline: Option<Mono>,
        wait: WatchdogWait,
    },
    Ended(Outcome),
}

impl Phase {
    fn deadline(&self) -> Option<Mono> {
        match self {
            Self::Selecting { deadline } | Self::Running { deadline, .. } => Some(*deadline),
            Self::Watchdog { deadline, .. } => *deadline,
            Self::Querying(_) | Self::Ended(_) => None,
        }
    }

    fn running_step(&self) -> Option<&RunningStep> {
        match self {
            Self::Running { step, .. } => Some(step),
            _ => None,
        }
    }

    fn is_querying(&self) -> bool {
        matches!(self, Self::Querying(_))
    }
}

impl Operation {
    /// Starts the operation by querying all peers.
    pub(super) fn begin(
        now: Now,
        id: OpId,
        request: Request,
        peers: &BTreeSet<NodeName>,
        target: TargetConfig,
        out: &mut StepOutput,
    ) -> Self {
        let mut operation = Self {
            id,
            begun: now,
            merged: Vec::new(),
            target_incarnation: target.incarnation,
            has_target_restarted: false,
            is_withdrawn: false,
            order: Order::choose(now.order, &request),
            phase: Phase::Querying(Query::new(now.mono, &request)),
            offers: Offers::default(),
            plan: DevicePlan::new(target.levels, target.split_devices, request.delay),
            self_fencing: SelfFencing::new(target.watchdog_ms),
            poll_at: now.mono.plus(POLL_INTERVAL_MS),
            request,
        };
        operation.query_peers(peers, out);
        operation
    }

    /// Returns the result, once the operation has ended.
    pub(super) fn outcome(&self) -> Option<&Outcome> {
        match &self.phase {
            Phase::Ended(outcome) => Some(outcome),
            _ => None,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.outcome().is_none()
    }

    /// Returns each request with its result, once the operation has ended.
    pub(super) fn into_results(self) -> Vec<(Request, Outcome)> {
        let Phase::Ended(outcome) = self.phase else {
            return Vec::new();
        };
        // Only a manual confirmation is as recent as the result itself.
        let is_by_device = outcome.result.is_ok() && !outcome.is_manual_confirmation();
        let result = |(request, coverage): (Request, Coverage)| {
            if coverage == Coverage::Covered || !is_by_device {
                return (request, outcome.clone());
            }
            let failure = Failure::Failed(format!(
                "{} rejoined while an earlier operation was fencing it, and must be fenced again",
                request.target
            ));
            (request, Outcome::failure(failure))
        };
        let first = std::iter::once((self.request, Coverage::Covered));
        first.chain(self.merged).map(result).collect()
    }

    /// Handles a peer's response. Returns true if it belongs to this operation.
    pub(super) fn on_response(
        &mut self,
        from: &NodeName,
        request_id: PeerRequestId,
        response: &FencerResponse,
    ) -> bool {
        if self.on_offer(from, request_id, response)
            || self.on_target_response(from, request_id, response)
        {
            return true;
        }
        let is_awaited = |it: &RunningStep| it.request_id == request_id && it.peer == *from;
        if !self.phase.running_step().is_some_and(is_awaited) {
            return false;
        }
        match response {
            FencerResponse::Ran(Ok(())) => self.on_step_done(),
            FencerResponse::Ran(Err(Failure::Withdrawn)) => self.on_step_cancelled(),
            FencerResponse::Ran(Err(failure)) => self.on_step_failed(failure.clone()),
            FencerResponse::OldTerm(newest) => self.fail_for_stale_term(*newest),
            FencerResponse::Capable(..) => {}
        }
        true
    }

    /// Stops waiting for a peer if it did not receive this operation's request. A lost poll ends no
    /// step: the device may be acting, and another peer would fence the target a second time.
    pub(super) fn on_undelivered(&mut self, peer: &NodeName, message: &Message) {
        let step = self.phase.running_step().map(|step| step.request_id);
        let ends_step = match message {
            Message::Query(query) => {
                self.offers.take_query(peer, query.ask);
                false
            }
            Message::Run(run) => step == Some(run.ask),
            // Once the operation has ended, the peer cannot confirm its delayed job.
            Message::Notice(update) => self.is_cancelling() && update.cancel == step,
            _ => false,
        };
        if ends_step {
            self.on_step_failed(Failure::Unreachable(peer.clone()));
        }
    }

    /// Handles a peer that is unreachable or has left.
    pub(super) fn on_peer_unreachable(&mut self, peer: &NodeName) {
        self.offers.unanswered.remove(peer);
        if self.phase.running_step().is_some_and(|it| it.peer == *peer) {
            self.on_step_failed(Failure::Unreachable(peer.clone()));
        }
    }

    /// Fails the operation because a newer term has begun.
    pub(super) fn fail_for_stale_term(&mut self, newest: Term) {
        let got = self.request.term.unwrap_or(newest);
        self.fail(Failure::OldTerm { got, newest });
    }

    /// Completes the operation on an operator's confirmation.
    pub(super) fn on_manual_confirmation(&mut self) {
        self.succeed(Some(Delegate::Operator));
    }

    /// Handles [`super::Event::TargetRestarted`].
    pub(super) fn on_target_restarted(&mut self) {
        self.has_target_restarted |= !self.phase.is_querying();
    }

    /// Whether a device has fenced the target.
    pub(super) fn has_fenced(&self) -> bool {
        self.request.action.kills()
            && self.outcome().is_some_and(|it| it.result.is_ok())
            && self.plan.delegate.is_some()
    }

    /// Merges an identical request for this incarnation of the target. The new requester needs a
    /// result, so an earlier withdrawal no longer applies.
    pub(super) fn merge_request(&mut self, request: Request, target_incarnation: u64) {
        if self.phase.is_querying() {
            self.target_incarnation = target_incarnation;
        }
        if self.has_target_restarted || self.target_incarnation != target_incarnation {
            return self.merged.push((request, Coverage::Late));
        }
        self.is_withdrawn = false;
        self.order.on_merged(&request);
        self.merged.push((request, Coverage::Covered));
    }

    /// Whether no further agent may start for this operation.
    pub(super) fn is_cancelling(&self) -> bool {
        self.is_withdrawn && !self.plan.has_level_begun
    }

    /// Whether all requests that a success would answer came from one of these clients.
    pub(super) fn is_only_for(&self, clients: &[&str]) -> bool {
        let covered = self.merged.iter().filter(|it| it.1 == Coverage::Covered);
        let mut requests = std::iter::once(&self.request).chain(covered.map(|it| &it.0));
        requests.all(|request| clients.contains(&request.client.as_str()))
    }

    /// Cancels the operation as far as that is still possible; see [`super::Event::Withdraw`].
    pub(super) fn withdraw(&mut self, now: Now, out: &mut StepOutput) {
        if std::mem::replace(&mut self.is_withdrawn, true) || !self.is_cancelling() {
            return;
        }
        match self.phase {
            // Only the peer that was asked to run the device knows whether the agent has started,
            // so the step ends when that peer responds.
            Phase::Running { .. } => self.poll_running_step(now, out),
            _ => self.fail(Failure::Withdrawn),
        }
    }

    /// Advances the operation as far as possible, but asks no node to fence before `resumes_at`.
    /// `is_renewing` tells whether the target's run lease is still being renewed.
    pub(super) fn advance(
        &mut self,
        now: Now,
        resumes_at: Mono,
        is_renewing: bool,
        out: &mut StepOutput,
    ) {
        self.check_timeouts(now.mono, is_renewing);
        self.advance_query(now.mono, is_renewing, out);
        if self.poll_at <= now.mono {
            self.poll_at = now.mono.plus(POLL_INTERVAL_MS);
            self.repeat_queries(out);
            self.poll_running_step(now, out);
        }
        if now.mono < resumes_at && !self.is_withdrawn {
            return;
        }
        while let Phase::Selecting { deadline } = self.phase {
            self.start_next_step(now.mono, deadline, is_renewing, out);
        }
        self.request_self_fencing(now.mono, is_renewing, out);
    }

    /// Asks the peer that runs a device for its result, or to cancel. The run request itself is
    /// never repeated, because the peer remembers only its latest ones.
    fn poll_running_step(&self, now: Now, out: &mut StepOutput) {
        if let Some(step) = self.phase.running_step() {
            let update = OperationUpdate {
                record: self.record(now),
                cancel: self.is_cancelling().then_some(step.request_id),
            };
            out.send(&step.peer, Message::Notice(update));
        }
    }

    /// Returns the next time at which a timer expires.
    pub(super) fn next_wake(&self) -> Option<Mono> {
        let phase = match &self.phase {
            Phase::Querying(_) if self.order.awaits_commit() => None,
            Phase::Querying(query) => Some(query.next_wake()),
            Phase::Running { step, .. } => Some(step.until),
            Phase::Watchdog { wait, .. } => Some(wait.next_wake()),
            Phase::Selecting { .. } | Phase::Ended(_) => None,
        };
        let timers = [phase, self.phase.deadline(), Some(self.poll_at)];
        timers.into_iter().flatten().min()
    }

    /// Returns the operation's history record.
    pub(super) fn record(&self, now: Now) -> Record {
        let state = match &self.phase {
            Phase::Ended(Outcome { result: Ok(()), .. }) => State::Done,
            Phase::Ended(_) => State::Failed,
            Phase::Querying(_) => State::Querying,
            _ => State::Executing,
        };
        let end = self.outcome();
        Record {
            op: self.id.clone(),
            target: self.request.target.clone(),
            action: self.request.action,
            origin: self.id.owner.clone(),
            client: self.request.client.clone(),
            delegate: end.and_then(|end| end.delegate.clone()),
            completed_ms: end.map(|_| now.wall_ms),
            state,
            reason: end.and_then(|end| end.result.as_ref().err().map(Into::into)),
        }
    }

    /// Checks what holds for an operation between two steps of the fencer.
    pub(super) fn assert_invariants(&self) {
        assert!(self.is_open(), "an ended operation has been reported");
        assert!(
            !self.is_cancelling() || matches!(self.phase, Phase::Running { .. }),
            "a cancelled operation waits only for the peer that runs a device"
        );
        assert!(
            !matches!(self.phase, Phase::Watchdog { .. }) || self.may_use_watchdog(),
            "only a node with a watchdog resets itself"
        );
        assert!(
            self.order == Order::Local || self.request.term.is_some(),
            "only a coordinator's operation is in the log"
        );
    }

    fn check_timeouts(&mut self, now: Mono, is_renewing: bool) {
        if self.phase.deadline().is_some_and(|at| at <= now) {
            return self.fail(Failure::TimedOut(TOTAL_TIMEOUT_REASON.to_owned()));
        }
        match &self.phase {
            Phase::Querying(query) if query.until <= now => self.on_query_timeout(),
            Phase::Running { step, .. } if step.until <= now => {
                self.on_step_failed(Failure::TimedOut(NO_RESULT_REASON.to_owned()));
            }
            _ => self.advance_watchdog(now, is_renewing),
        }
    }

    fn succeed(&mut self, delegate: Option<Delegate>) {
        let result = Ok(());
        self.end(Outcome { delegate, result });
    }

    fn fail(&mut self, failure: Failure) {
        self.end(Outcome::failure(failure));
    }

    /// The first result is final.
    fn end(&mut self, outcome: Outcome) {
        if self.is_open() {
            self.phase = Phase::Ended(outcome);
        }
    }
}
