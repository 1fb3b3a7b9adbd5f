//! A fencing operation owned by this node, from the device query through devices and topology
//! levels to its single result.
//!
//! ```text
//!   Querying ──► Executing: step by step, peer by peer ──► Done | Failed
//!       └──────► Watchdog: no device, but the node resets itself ──► Done
//! ```

mod logged;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::clock::Mono;
use crate::terms::{NodeName, RscId};

use super::choose::{PeerCapabilities, PeerSelector, find_capability};
use super::log::EntryState;
use super::step::{Now, StepOutput};
use super::topology::{self, Step};
use super::types::{
    Action, DeviceQuery, DeviceRunRequest, Failure, FencerIncarnation, FencerResponse, Message,
    OpId, OperationUpdate, Outcome, PeerRequestId, PriorityDelay, Record, Request, State,
};
use super::watchdog::{WatchdogProgress, WatchdogWait};
pub use systole_protocol::fencer::{MANUAL_CONFIRMATION_DELEGATE, WATCHDOG_AGENT};

/// The built-in device: the node's own watchdog.
pub(super) const WATCHDOG_DEVICE: &str = "watchdog";

/// Factor applied to peers' timeouts, in percent.
const MARGIN_PERCENT: u64 = 120;

/// Number of times that peers are queried again before an unfencing fails, and the interval between
/// the queries. Unfencing immediately follows the configuration change that adds a device, so peers
/// may not have applied that change yet.
const MAX_REQUERIES: u32 = 8;
const REQUERY_INTERVAL_MS: u64 = 250;

/// Interval at which an outstanding response is requested again. Only its sender notices its loss.
const POLL_INTERVAL_MS: u64 = 5_000;

fn with_margin(ms: u64) -> u64 {
    ms.saturating_mul(MARGIN_PERCENT) / 100
}

fn query_message(request: &Request, request_id: PeerRequestId) -> Message {
    Message::Query(DeviceQuery {
        ask: request_id,
        term: request.term,
        target: request.target.clone(),
        action: request.action,
        timeout_ms: request.timeout_ms,
    })
}

/// The state of one fencing operation.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) id: OpId,
    /// Start time, as Unix time in milliseconds.
    pub(super) begun_ms: i64,
    pub(super) begun_at: Mono,
    pub(super) request: Request,
    /// Identical later requests, which get the same result.
    pub(super) waiters: Vec<Request>,
    /// The target's incarnation when the operation began, according to the CIB.
    pub(super) target_incarnation: u64,
    /// Whether the target has restarted after a device may have acted, whatever the CIB says.
    pub(super) has_target_restarted: bool,
    /// Requests that arrived after a device may have acted and the target had rejoined. The device's
    /// success proves nothing about the target's new incarnation.
    pub(super) late_requests: Vec<Request>,
    phase: Phase,
    /// `None` unless the log orders this operation.
    log_state: Option<EntryState>,
    responses: PeerCapabilities,
    /// The fencer incarnation that each peer sent in its response.
    incarnations: BTreeMap<NodeName, FencerIncarnation>,
    unanswered: BTreeMap<NodeName, PeerRequestId>,
    query_until: Mono,
    requery_at: Option<Mono>,
    requeries_left: u32,
    poll_at: Mono,
    /// The remaining topology levels, if there is a topology.
    levels: Option<VecDeque<Vec<RscId>>>,
    steps: VecDeque<Step>,
    failed: BTreeSet<(NodeName, RscId)>,
    current: Option<RunningStep>,
    total_until: Option<Mono>,
    /// The requested delay, which applies only to the first device.
    delay: PriorityDelay,
    delegate: Option<NodeName>,
    last_failure: Option<Failure>,
    watchdog_ms: u64,
    /// The query for the target's fencer incarnation, which watchdog self-fencing needs.
    target_query_id: Option<PeerRequestId>,
    /// Whether the self-fence command must be sent, either for the first time or as a repeat.
    self_fence_due: bool,
    /// The target's run lease is still being renewed.
    pub(super) target_renews: bool,
    /// The target is responding again, so no further device or level is tried.
    withdrawn: bool,
    /// A device of the current level has acted, so the level must not be abandoned halfway.
    level_begun: bool,
    /// The devices that only switch the target off in a reboot; see `jobs::power_on`.
    pub(super) split_devices: BTreeSet<RscId>,
    /// Those of them that have done so.
    pub(super) switched_off: Vec<RscId>,
    pub(super) end: Option<Outcome>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Querying,
    Executing,
    Watchdog(WatchdogWait),
}

#[derive(Debug)]
struct RunningStep {
    request_id: PeerRequestId,
    peer: NodeName,
    step: Step,
    until: Mono,
}

impl Operation {
    /// Starts the operation by querying all peers.
    pub(super) fn begin(
        now: Now,
        id: OpId,
        request: Request,
        peers: &BTreeSet<NodeName>,
        levels: Vec<Vec<RscId>>,
        watchdog_ms: u64,
        out: &mut StepOutput,
    ) -> Self {
        let mut unanswered = BTreeMap::new();
        // A dead node does not respond, so the target is queried only if it may fence or unfence
        // itself.
        let queries_target = request.allow_self || request.action == Action::On;
        let may_self_fence = watchdog_ms > 0 && request.action.kills();
        let mut target_query_id = None;
        for peer in peers {
            let is_target = *peer == request.target && !queries_target;
            if is_target && !may_self_fence {
                continue;
            }
            let request_id = out.next_request_id();
            if is_target {
                target_query_id = Some(request_id);
            } else {
                unanswered.insert(peer.clone(), request_id);
            }
            out.send(peer, query_message(&request, request_id));
        }
        Self {
            id,
            begun_ms: now.wall_ms,
            begun_at: now.mono,
            delay: request.delay,
            query_until: now.mono.plus(with_margin(request.timeout_ms)),
            requery_at: None,
            requeries_left: MAX_REQUERIES,
            poll_at: now.mono.plus(POLL_INTERVAL_MS),
            request,
            waiters: Vec::new(),
            target_incarnation: 0,
            has_target_restarted: false,
            late_requests: Vec::new(),
            phase: Phase::Querying,
            log_state: None,
            responses: PeerCapabilities::new(),
            incarnations: BTreeMap::new(),
            unanswered,
            levels: (!levels.is_empty()).then(|| levels.into()),
            steps: VecDeque::new(),
            failed: BTreeSet::new(),
            current: None,
            total_until: None,
            delegate: None,
            last_failure: None,
            watchdog_ms,
            target_query_id,
            self_fence_due: true,
            target_renews: false,
            withdrawn: false,
            level_begun: false,
            split_devices: BTreeSet::new(),
            switched_off: Vec::new(),
            end: None,
        }
    }

    /// Handles a peer's response. Returns true if it belongs to this operation.
    pub(super) fn on_response(
        &mut self,
        now: Now,
        from: &NodeName,
        request_id: PeerRequestId,
        response: &FencerResponse,
    ) -> bool {
        if self.unanswered.get(from) == Some(&request_id) {
            self.unanswered.remove(from);
            match response {
                FencerResponse::Capable(incarnation, all) => {
                    self.incarnations.insert(from.clone(), *incarnation);
                    self.responses.insert(from.clone(), all.clone());
                }
                FencerResponse::OldTerm(newest) => self.fail_for_stale_term(*newest),
                FencerResponse::Ran(_) => {}
            }
            return true;
        }
        if self.target_query_id == Some(request_id) {
            if let FencerResponse::Capable(incarnation, _) = response {
                let previous = self.incarnations.insert(from.clone(), *incarnation);
                self.self_fence_due |= previous != Some(*incarnation);
            }
            return true;
        }
        if self
            .current
            .as_ref()
            .is_none_or(|current| current.request_id != request_id || current.peer != *from)
        {
            return false;
        }
        match response {
            FencerResponse::Ran(Ok(())) => self.on_step_done(now),
            FencerResponse::Ran(Err(failure)) if failure.is_withdrawn() => self.on_step_cancelled(),
            FencerResponse::Ran(Err(failure)) => self.on_step_failed(failure.clone()),
            FencerResponse::OldTerm(newest) => self.fail_for_stale_term(*newest),
            FencerResponse::Capable(..) => {}
        }
        true
    }

    /// Stops waiting for a peer if it did not receive this operation's request. A lost poll ends no
    /// step: the device may be acting, and another peer would fence the target a second time.
    pub(super) fn on_undelivered(&mut self, peer: &NodeName, message: &Message) {
        let step = self.current.as_ref().map(|step| step.request_id);
        let ends_step = match message {
            Message::Query(query) if self.unanswered.get(peer) == Some(&query.ask) => {
                self.unanswered.remove(peer);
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
        self.unanswered.remove(peer);
        if self
            .current
            .as_ref()
            .is_some_and(|current| current.peer == *peer)
        {
            self.on_step_failed(Failure::Unreachable(peer.clone()));
        }
    }

    /// Fails the operation because a newer term has begun.
    pub(super) fn fail_for_stale_term(&mut self, newest: crate::terms::Term) {
        let got = self.request.term.unwrap_or(newest);
        self.fail(Failure::OldTerm { got, newest });
    }

    /// Completes the operation on an operator's confirmation.
    pub(super) fn on_manual_confirmation(&mut self) {
        self.end = Some(Outcome {
            delegate: Some(MANUAL_CONFIRMATION_DELEGATE.to_owned()),
            result: Ok(()),
        });
    }

    /// Handles [`super::Event::Restarted`].
    pub(super) fn on_target_restarted(&mut self) {
        self.has_target_restarted |= self.phase != Phase::Querying;
    }

    /// Whether a device has fenced the target.
    pub(super) fn has_fenced(&self) -> bool {
        let by_device = |end: &Outcome| end.result.is_ok() && self.delegate.is_some();
        self.request.action.kills() && self.end.as_ref().is_some_and(by_device)
    }

    /// Merges an identical request for this incarnation of the target. The new requester needs a
    /// result, so an earlier withdrawal no longer applies.
    pub(super) fn merge_request(&mut self, request: Request, target_incarnation: u64) {
        if self.phase == Phase::Querying {
            self.target_incarnation = target_incarnation;
        }
        if self.has_target_restarted || self.target_incarnation != target_incarnation {
            return self.late_requests.push(request);
        }
        self.withdrawn = false;
        self.waiters.push(request);
    }

    /// Whether no further agent may start for this operation.
    pub(super) fn is_cancelling(&self) -> bool {
        self.withdrawn && !self.level_begun
    }

    /// Whether all requests for the operation came from one of these clients.
    pub(super) fn is_only_for(&self, clients: &[&str]) -> bool {
        let mut requests = std::iter::once(&self.request).chain(&self.waiters);
        requests.all(|request| clients.contains(&request.client.as_str()))
    }

    /// Cancels the operation as far as that is still possible; see [`super::Event::Withdraw`].
    pub(super) fn withdraw(&mut self, now: Now, out: &mut StepOutput) {
        if self.end.is_some() || std::mem::replace(&mut self.withdrawn, true) || self.level_begun {
            return;
        }
        let Some(current) = &self.current else {
            return self.fail(Failure::withdrawn());
        };
        // Only the peer that was asked to run the device knows whether the agent has started, so
        // the step ends when that peer responds.
        let notice = OperationUpdate {
            record: self.record(now),
            cancel: Some(current.request_id),
        };
        out.send(&current.peer, Message::Notice(notice));
    }

    /// Advances the operation as far as possible, but asks no node to fence before `resumes_at`.
    pub(super) fn advance(&mut self, now: Now, resumes_at: Mono, out: &mut StepOutput) {
        if self.end.is_none() {
            self.check_timeouts(now);
        }
        if self.phase == Phase::Querying && self.end.is_none() {
            if self.requery_at.take_if(|at| *at <= now.mono).is_some() {
                self.requery(now, out);
            }
            if self.requery_at.is_none() && self.log_state != Some(EntryState::Writing) {
                self.try_begin(now);
            }
        }
        if self.poll_at <= now.mono && self.end.is_none() {
            self.poll_peers(now, out);
        }
        if now.mono < resumes_at && !self.withdrawn {
            return;
        }
        while self.phase == Phase::Executing && self.current.is_none() && self.end.is_none() {
            self.start_next_step(now, out);
        }
        if let Phase::Watchdog(wait) = &mut self.phase
            && self.end.is_none()
        {
            if wait.take_resend(now.mono) {
                self.self_fence_due = true;
                self.query_target(out);
            }
            self.send_self_fence(out);
        }
    }

    /// Asks again for the responses that the operation waits for. A run request is never repeated,
    /// because earlier releases would run the device twice.
    fn poll_peers(&mut self, now: Now, out: &mut StepOutput) {
        self.poll_at = now.mono.plus(POLL_INTERVAL_MS);
        let record = self.record(now);
        if let Some(current) = &self.current {
            let cancel = self.is_cancelling().then_some(current.request_id);
            let update = OperationUpdate { record, cancel };
            out.send(&current.peer, Message::Notice(update));
        } else if self.phase == Phase::Querying {
            for (peer, request_id) in &self.unanswered {
                out.send(peer, query_message(&self.request, *request_id));
            }
        }
    }

    /// Queries the target again for its fencer incarnation. The target accepts a self-fence command
    /// only if it carries that incarnation. The query is skipped if the target has already
    /// responded and no longer renews its lease. The target may have been reset by then, and its
    /// new incarnation must not receive the command.
    fn query_target(&mut self, out: &mut StepOutput) {
        let target = &self.request.target;
        let is_unanswered =
            self.target_query_id.is_some() && !self.incarnations.contains_key(target);
        if !self.target_renews && !is_unanswered {
            return;
        }
        let request_id = *self
            .target_query_id
            .get_or_insert_with(|| out.next_request_id());
        out.send(target, query_message(&self.request, request_id));
    }

    /// Sends the self-fence command. If the target is reachable, it must reset itself immediately.
    /// Otherwise it would keep running while the cluster considers it dead. // rules/cluster §16.9
    fn send_self_fence(&mut self, out: &mut StepOutput) {
        let target = &self.request.target;
        if let Some(incarnation) = self.incarnations.get(target).copied()
            && std::mem::take(&mut self.self_fence_due)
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

    /// Returns the next time at which a timer expires.
    pub(super) fn next_wake(&self) -> Option<Mono> {
        let phase = match self.phase {
            Phase::Querying if self.log_state == Some(EntryState::Writing) => None,
            Phase::Querying => Some(self.requery_at.unwrap_or(self.query_until)),
            Phase::Watchdog(wait) => Some(wait.next_wake()),
            Phase::Executing => self.current.as_ref().map(|current| current.until),
        };
        let timers = [phase, self.total_until, Some(self.poll_at)];
        timers.into_iter().flatten().min()
    }

    /// Returns the operation's history record.
    pub(super) fn record(&self, now: Now) -> Record {
        let state = match (&self.end, self.phase) {
            (Some(Outcome { result: Ok(()), .. }), _) => State::Done,
            (Some(_), _) => State::Failed,
            (None, Phase::Querying) => State::Querying,
            (None, _) => State::Executing,
        };
        let end = self.end.as_ref();
        Record {
            op: self.id.clone(),
            target: self.request.target.clone(),
            action: self.request.action,
            origin: self.id.owner.clone(),
            client: self.request.client.clone(),
            delegate: end.and_then(|end| end.delegate.clone()),
            completed_ms: end.map(|_| now.wall_ms),
            state,
            reason: end.and_then(|end| end.result.as_ref().err().map(ToString::to_string)),
        }
    }

    fn check_timeouts(&mut self, now: Now) {
        if self.total_until.is_some_and(|until| until <= now.mono) {
            return self.fail(Failure::TimedOut(TOTAL_TIMEOUT_REASON.to_owned()));
        }
        match self.phase {
            Phase::Querying if self.query_until <= now.mono && !self.unanswered.is_empty() => {
                self.unanswered.clear();
                if self.responses.values().all(Vec::is_empty) && self.watchdog_ms == 0 {
                    self.fail(Failure::TimedOut(NO_REPLY_REASON.to_owned()));
                }
            }
            Phase::Watchdog(ref mut wait) => match wait.advance(now.mono, self.target_renews) {
                WatchdogProgress::Waiting => {}
                WatchdogProgress::Reset => self.on_watchdog_done(now),
                WatchdogProgress::StillRenewing => self.fail(Failure::Failed(format!(
                    "watchdog fencing of {} failed: the node did not reset itself and still renews \
                     its run lease",
                    self.request.target
                ))),
            },
            Phase::Executing if self.current.as_ref().is_some_and(|c| c.until <= now.mono) => {
                self.on_step_failed(Failure::TimedOut(NO_RESULT_REASON.to_owned()));
            }
            _ => {}
        }
    }

    /// Starts execution once a suitable device is known or all peers have responded.
    fn try_begin(&mut self, now: Now) {
        let complete = self.unanswered.is_empty();
        if self.request.action == Action::On {
            // Unfencing runs every device that unfences the node, so wait for all peers to respond.
            if complete && !self.can_unfence() && self.requeries_left > 0 {
                self.requeries_left -= 1;
                self.requery_at = Some(now.mono.plus(REQUERY_INTERVAL_MS));
            } else if complete {
                self.add_unfencing();
                self.execute(now);
            }
            return;
        }
        let first: Option<Vec<RscId>> = self.levels.as_ref().and_then(|all| all.front().cloned());
        let ready = match first {
            Some(devices) => devices.iter().all(|device| {
                device.as_str() == WATCHDOG_DEVICE || self.select_peer(Some(device)).is_some()
            }),
            None => self.select_peer(None).is_some(),
        };
        if ready || complete {
            self.execute(now);
        }
    }

    fn requery(&mut self, now: Now, out: &mut StepOutput) {
        self.query_until = now.mono.plus(with_margin(self.request.timeout_ms));
        for peer in std::mem::take(&mut self.responses).into_keys() {
            let request_id = out.next_request_id();
            out.send(&peer, query_message(&self.request, request_id));
            self.unanswered.insert(peer, request_id);
        }
    }

    fn unfencing_devices(&self) -> BTreeSet<RscId> {
        let all = self.responses.values().flatten();
        let required = all.filter(|c| c.unfences && c.supports_on);
        required.map(|c| c.device.clone()).collect()
    }

    /// Whether unfencing is possible: at least one device is usable, and every required device has
    /// a node that can run it.
    fn can_unfence(&self) -> bool {
        let required = self.unfencing_devices();
        self.select_peer(None).is_some()
            && required
                .iter()
                .all(|id| self.select_peer(Some(id)).is_some())
    }

    fn add_unfencing(&mut self) {
        let unfencing = self.unfencing_devices();
        if unfencing.is_empty() {
            return;
        }
        let levels = self
            .levels
            .get_or_insert_with(|| VecDeque::from([Vec::new()]));
        if let Some(level) = levels.front_mut() {
            let missing = unfencing
                .into_iter()
                .filter(|device| !level.contains(device));
            let missing: Vec<RscId> = missing.collect();
            level.extend(missing);
        }
    }

    fn execute(&mut self, now: Now) {
        let has_no_device = self.responses.values().all(Vec::is_empty);
        let uses_watchdog =
            |level: &Vec<RscId>| level.iter().any(|d| d.as_str() == WATCHDOG_DEVICE);
        let has_watchdog_level = self
            .levels
            .as_ref()
            .is_some_and(|levels| levels.iter().any(uses_watchdog));
        if has_no_device && !has_watchdog_level {
            if self.watchdog_ms > 0 && self.request.action.kills() {
                self.await_watchdog(now);
            } else {
                self.fail(Failure::NoDevice(self.request.target.clone()));
            }
            return;
        }
        self.phase = Phase::Executing;
        let total = with_margin(self.total_device_time_ms());
        self.total_until = Some(now.mono.plus(total));
    }

    fn await_watchdog(&mut self, now: Now) {
        self.phase = Phase::Watchdog(WatchdogWait::new(
            now.mono,
            self.watchdog_ms,
            self.target_renews,
        ));
    }

    /// Returns the sum of the timeouts and delays of all devices that may take part.
    fn total_device_time_ms(&self) -> u64 {
        let action = self.request.action;
        let device_time_ms = |device: &RscId, action: Action| {
            if device.as_str() == WATCHDOG_DEVICE {
                return WatchdogWait::max_duration_ms(self.watchdog_ms);
            }
            let Some(c) = find_capability(&self.responses, device) else {
                return 0;
            };
            let ms = |map: &BTreeMap<Action, u64>| map.get(&action).copied().unwrap_or(0);
            ms(&c.timeout_ms) + ms(&c.delay_ms) + self.arming_ms()
        };
        let requested = match self.request.delay {
            PriorityDelay::Add(ms) => ms,
            PriorityDelay::None | PriorityDelay::Disabled => 0,
        };
        let devices: u64 = match &self.levels {
            Some(levels) => {
                let steps = levels.iter().flat_map(|level| self.steps_of(level));
                steps
                    .map(|step| device_time_ms(&step.device, step.action))
                    .sum()
            }
            None => {
                // Any peer may have to try all of its devices.
                let peers = self.responses.values();
                peers
                    .flatten()
                    .map(|c| device_time_ms(&c.device, self.action_of(&c.device, action)))
                    .sum()
            }
        };
        devices + requested
    }

    fn steps_of(&self, level: &[RscId]) -> VecDeque<Step> {
        let mut steps = topology::level_steps(self.request.action, level, |device| {
            find_capability(&self.responses, device).cloned()
        });
        steps.retain(|it| it.action != Action::On || !self.split_devices.contains(&it.device));
        for step in &mut steps {
            step.action = self.action_of(&step.device, step.action);
        }
        steps
    }

    fn action_of(&self, device: &RscId, action: Action) -> Action {
        match self.split_devices.contains(device) {
            true => Action::Off,
            false => action,
        }
    }

    /// Advances to the next step; sets `current` or `end`.
    fn start_next_step(&mut self, now: Now, out: &mut StepOutput) {
        if self.withdrawn && (!self.level_begun || self.steps.is_empty()) {
            // If a device failed before the withdrawal, report that failure instead.
            let failure = self.last_failure.take().unwrap_or_else(Failure::withdrawn);
            return self.fail(failure);
        }
        if self.levels.is_none() {
            let step = |device: RscId| Step {
                action: self.action_of(&device, self.request.action),
                device,
                required: true,
            };
            match self.select_peer(None) {
                Some((peer, c)) => {
                    let step = step(c.device.clone());
                    self.run_step(now, peer, step, out);
                }
                None => self.fail_exhausted(ALL_NODES_FAILED_REASON),
            }
            return;
        }
        let Some(step) = self.steps.pop_front() else {
            self.level_begun = false;
            let level = self.levels.as_mut().and_then(VecDeque::pop_front);
            match level {
                Some(level) => self.steps = self.steps_of(&level),
                None => self.fail_exhausted(ALL_LEVELS_FAILED_REASON),
            }
            return;
        };
        if step.device.as_str() == WATCHDOG_DEVICE && self.watchdog_ms > 0 {
            self.await_watchdog(now);
            return;
        }
        match self.select_peer_for_step(&step) {
            Some(peer) => self.run_step(now, peer, step, out),
            None if step.required => {
                let text = format!("no node can use device '{}'", step.device);
                self.last_failure.get_or_insert(Failure::Failed(text));
                self.steps.clear();
            }
            // The fencing still counts as successful if one of several power supplies cannot be
            // switched back on.
            None => self.finish_if_complete(),
        }
    }

    fn select_peer(&self, device: Option<&RscId>) -> Option<(NodeName, super::types::Capability)> {
        self.peer_selector(self.request.action).select_peer(device)
    }

    fn select_peer_for_step(&self, step: &Step) -> Option<NodeName> {
        self.peer_selector(step.action)
            .select_peer(Some(&step.device))
            .map(|(peer, _)| peer)
    }

    fn peer_selector(&self, action: Action) -> PeerSelector<'_> {
        PeerSelector {
            target: &self.request.target,
            action,
            responses: &self.responses,
            failed: &self.failed,
            complete: self.unanswered.is_empty() || self.phase == Phase::Executing,
            // A node can unfence itself, but cannot power itself on during a reboot.
            allow_self: match action {
                Action::On => self.request.action == Action::On,
                Action::Off | Action::Reboot => self.request.allow_self,
            },
        }
    }

    fn run_step(&mut self, now: Now, peer: NodeName, step: Step, out: &mut StepOutput) {
        let delay = std::mem::take(&mut self.delay);
        let c = find_capability(&self.responses, &step.device);
        let ms = |map: Option<&BTreeMap<Action, u64>>| {
            map.and_then(|map| map.get(&step.action))
                .copied()
                .unwrap_or(0)
        };
        let requested = if let PriorityDelay::Add(ms) = delay {
            ms
        } else {
            0
        };
        let duration_ms = ms(c.map(|c| &c.timeout_ms))
            + ms(c.map(|c| &c.delay_ms))
            + requested
            + self.arming_ms();
        let request_id = out.next_request_id();
        let run = DeviceRunRequest {
            ask: request_id,
            term: self.term_for(&step),
            life: self.incarnations.get(&peer).copied().unwrap_or_default(),
            op: self.id.clone(),
            device: step.device.clone(),
            target: self.request.target.clone(),
            action: step.action,
            timeout_ms: self.request.timeout_ms,
            delay,
        };
        let until = now.mono.plus(with_margin(duration_ms.max(1)));
        self.poll_at = now.mono.plus(POLL_INTERVAL_MS);
        self.current = Some(RunningStep {
            request_id,
            peer: peer.clone(),
            step,
            until,
        });
        out.send(&peer, Message::Run(run));
    }

    fn on_step_done(&mut self, _now: Now) {
        let Some(current) = self.current.take() else {
            return;
        };
        if self.split_devices.contains(&current.step.device) {
            self.switched_off.push(current.step.device.clone());
        }
        if current.step.required {
            self.delegate = Some(current.peer);
        }
        self.level_begun = true;
        self.finish_if_complete();
    }

    /// The peer dropped the job without running the agent.
    fn on_step_cancelled(&mut self) {
        let Some(current) = self.current.take() else {
            return;
        };
        if self.withdrawn || self.log_state.is_some() && self.is_for_coordinator() {
            return self.fail(Failure::withdrawn());
        }
        // A new request was merged into the operation while the cancellation was in transit.
        self.delay = self.request.delay;
        if self.levels.is_some() {
            self.steps.push_front(current.step);
        }
    }

    fn finish_if_complete(&mut self) {
        // Without a topology, the first success completes the operation; with one, a whole level
        // must succeed.
        if self.levels.is_none() || self.steps.is_empty() {
            let delegate = self.delegate.as_ref().map(ToString::to_string);
            self.end = Some(Outcome {
                delegate,
                result: Ok(()),
            });
        }
    }

    fn on_step_failed(&mut self, failure: Failure) {
        let Some(RunningStep { peer, step, .. }) = self.current.take() else {
            return;
        };
        tracing::warn!(
            node = %self.request.target,
            device = %step.device,
            %peer,
            error = %failure,
            "fence device {} failed on {peer} for node {}: {failure}",
            step.device,
            self.request.target
        );
        self.failed.insert((peer, step.device.clone()));
        let is_node_failure = matches!(failure, Failure::Unreachable(_) | Failure::CannotRun(_));
        if step.required {
            self.last_failure = Some(failure);
        }
        if self.levels.is_none() {
            return;
        }
        if !step.required {
            return self.finish_if_complete();
        }
        if is_node_failure && self.select_peer_for_step(&step).is_some() {
            // The peer failed, not the device, so another peer may try the same device.
            self.steps.push_front(step);
        } else {
            self.steps.clear();
            // The next level may retry devices that failed in this one.
            self.failed.clear();
        }
    }

    fn on_watchdog_done(&mut self, _now: Now) {
        self.delegate = None;
        self.phase = Phase::Executing;
        if self.levels.is_some() && !self.steps.is_empty() {
            return;
        }
        let delegate = Some(WATCHDOG_DEVICE.to_owned());
        self.end = Some(Outcome {
            delegate,
            result: Ok(()),
        });
    }

    fn fail_exhausted(&mut self, text: &str) {
        let failure = match self.last_failure.take() {
            // Report a timeout as a timeout, not as a failure. The result is unknown: the device
            // may have fenced the node after all.
            Some(Failure::TimedOut(reason)) => Failure::TimedOut(format!("{text} ({reason})")),
            Some(reason) => Failure::Failed(format!("{text} ({reason})")),
            None => Failure::Failed(text.to_owned()),
        };
        self.fail(failure);
    }

    fn fail(&mut self, failure: Failure) {
        self.current = None;
        self.end = Some(Outcome {
            delegate: None,
            result: Err(failure),
        });
    }
}

const TOTAL_TIMEOUT_REASON: &str = "Fencing did not complete within a total timeout based on the configured timeout and \
                     retries for any devices attempted";
const NO_REPLY_REASON: &str = "No capable peers replied to device query within timeout";
const NO_RESULT_REASON: &str = "Peer did not return fence result within timeout";
const ALL_NODES_FAILED_REASON: &str = "All nodes failed, or are unable, to fence target";
const ALL_LEVELS_FAILED_REASON: &str = "All topology levels failed";
