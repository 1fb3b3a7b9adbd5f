//! Running an operation's devices: level by level, step by step, and peer by peer.

use std::collections::{BTreeSet, VecDeque};

use super::logged::Order;
use super::{Operation, POLL_INTERVAL_MS, Phase, WATCHDOG_DEVICE, with_margin};
use crate::clock::Mono;
use crate::fencer::choose::{PeerSelector, find_capability};
use crate::fencer::delay::priority_delay_ms;
use crate::fencer::step::StepOutput;
use crate::fencer::topology::{self, Step};
use crate::fencer::types::{
    Action, Capability, DeviceRunRequest, Failure, Message, PeerRequestId, PriorityDelay,
};
use crate::fencer::watchdog::WatchdogWait;
use crate::terms::{NodeName, RscId};
use systole_protocol::fencer::Delegate;

const ALL_NODES_FAILED_REASON: &str = "All nodes failed, or are unable, to fence target";
const ALL_LEVELS_FAILED_REASON: &str = "All topology levels failed";

/// The devices that remain to be tried, and what the others have done.
#[derive(Debug)]
pub(in crate::fencer) struct DevicePlan {
    /// Without a topology, the first success of any device completes the operation.
    topology: Option<Topology>,
    /// A device of the current level has acted, so the level must not be abandoned halfway.
    pub(super) has_level_begun: bool,
    failed: BTreeSet<(NodeName, RscId)>,
    last_failure: Option<Failure>,
    /// The requested delay, which applies only to the first device.
    delay: PriorityDelay,
    /// The peer that ran the last required device.
    pub(super) delegate: Option<NodeName>,
    /// The devices that only switch the target off in a reboot; see `jobs::power_on`.
    pub(in crate::fencer) split_devices: BTreeSet<RscId>,
    /// Those of them that have done so.
    pub(in crate::fencer) switched_off: Vec<RscId>,
}

/// What remains of the target's topology.
#[derive(Debug, Default)]
struct Topology {
    /// The steps of the current level.
    steps: VecDeque<Step>,
    /// The later levels.
    levels: VecDeque<Vec<RscId>>,
}

/// A device that a peer was asked to run.
#[derive(Debug, Clone)]
pub(super) struct RunningStep {
    pub(super) request_id: PeerRequestId,
    pub(super) peer: NodeName,
    step: Step,
    pub(super) until: Mono,
}

impl DevicePlan {
    pub(super) fn new(
        levels: Vec<Vec<RscId>>,
        split_devices: BTreeSet<RscId>,
        delay: PriorityDelay,
    ) -> Self {
        let topology = (!levels.is_empty()).then(|| Topology {
            steps: VecDeque::new(),
            levels: levels.into(),
        });
        Self {
            topology,
            has_level_begun: false,
            failed: BTreeSet::new(),
            last_failure: None,
            delay,
            delegate: None,
            split_devices,
            switched_off: Vec::new(),
        }
    }

    pub(super) fn next_level(&self) -> Option<&Vec<RscId>> {
        self.topology.as_ref()?.levels.front()
    }

    /// Whether no step of the current level remains.
    pub(super) fn is_level_done(&self) -> bool {
        self.topology.as_ref().is_none_or(|it| it.steps.is_empty())
    }

    pub(super) fn add_to_first_level(&mut self, mut devices: BTreeSet<RscId>) {
        if devices.is_empty() {
            return;
        }
        let levels = &mut self.topology.get_or_insert_default().levels;
        let mut level = levels.pop_front().unwrap_or_default();
        devices.retain(|device| !level.contains(device));
        level.extend(devices);
        levels.push_front(level);
    }

    fn has_watchdog_level(&self) -> bool {
        let levels = self.topology.iter().flat_map(|it| &it.levels);
        levels.flatten().any(|it| it.as_str() == WATCHDOG_DEVICE)
    }

    fn repeat(&mut self, step: Step) {
        if let Some(topology) = &mut self.topology {
            topology.steps.push_front(step);
        }
    }

    fn set_steps(&mut self, steps: VecDeque<Step>) {
        if let Some(topology) = &mut self.topology {
            topology.steps = steps;
        }
    }

    fn action_of(&self, device: &RscId, action: Action) -> Action {
        match self.split_devices.contains(device) {
            true => Action::Off,
            false => action,
        }
    }
}

impl Operation {
    pub(super) fn begin_execution(&mut self, now: Mono, is_renewing: bool) {
        if !self.offers.has_no_device() || self.plan.has_watchdog_level() {
            let deadline = now.plus(with_margin(self.total_device_time_ms()));
            self.phase = Phase::Selecting { deadline };
        } else if !(self.request.action.kills() && self.await_watchdog(now, is_renewing)) {
            self.fail(Failure::NoDevice(self.request.target.clone()));
        }
    }

    /// Returns the longest time for one run of a device that a peer has offered.
    fn device_time_ms(&self, device: &RscId, action: Action) -> u64 {
        find_capability(&self.offers.devices, device).map_or(0, |c| {
            let times = [&c.timeout_ms, &c.delay_ms].map(|it| it.get(&action));
            times.into_iter().flatten().sum::<u64>() + self.order.arming_ms()
        })
    }

    /// Returns the sum of the timeouts and delays of all devices that may take part.
    fn total_device_time_ms(&self) -> u64 {
        let watchdog_ms = self.self_fencing.as_ref().map_or(0, |it| it.watchdog_ms);
        let time_ms = |step: Step| match step.device.as_str() {
            WATCHDOG_DEVICE => WatchdogWait::max_duration_ms(watchdog_ms),
            _ => self.device_time_ms(&step.device, step.action),
        };
        let devices_ms: u64 = match &self.plan.topology {
            Some(topology) => {
                let steps = topology.levels.iter().flat_map(|it| self.steps_of(it));
                steps.map(time_ms).sum()
            }
            // Any peer may have to try all of its devices.
            None => {
                let offered = self.offers.devices.values().flatten();
                offered.map(|c| time_ms(self.sole_step(c))).sum()
            }
        };
        devices_ms + priority_delay_ms(self.request.delay)
    }

    /// Returns the step of a device that fences the target by itself.
    fn sole_step(&self, capability: &Capability) -> Step {
        Step {
            device: capability.device.clone(),
            action: self.plan.action_of(&capability.device, self.request.action),
            required: true,
        }
    }

    fn steps_of(&self, level: &[RscId]) -> VecDeque<Step> {
        let mut steps = topology::level_steps(self.request.action, level, |device| {
            find_capability(&self.offers.devices, device).cloned()
        });
        steps.retain(|it| it.action != Action::On || !self.plan.split_devices.contains(&it.device));
        for step in &mut steps {
            step.action = self.plan.action_of(&step.device, step.action);
        }
        steps
    }

    /// Leaves [`Phase::Selecting`], or takes a step or a level off the plan.
    pub(super) fn start_next_step(
        &mut self,
        now: Mono,
        deadline: Mono,
        is_renewing: bool,
        out: &mut StepOutput,
    ) {
        if self.is_cancelling() || self.is_withdrawn && self.plan.is_level_done() {
            // If a device failed before the withdrawal, report that failure instead.
            let failure = self.plan.last_failure.take();
            return self.fail(failure.unwrap_or(Failure::Withdrawn));
        }
        let Some(topology) = &mut self.plan.topology else {
            return match self.select_peer(None) {
                Some((peer, c)) => self.run_step(now, deadline, peer, self.sole_step(&c), out),
                None => self.fail_exhausted(ALL_NODES_FAILED_REASON),
            };
        };
        let Some(step) = topology.steps.pop_front() else {
            self.plan.has_level_begun = false;
            return match topology.levels.pop_front() {
                Some(level) => self.plan.set_steps(self.steps_of(&level)),
                None => self.fail_exhausted(ALL_LEVELS_FAILED_REASON),
            };
        };
        if step.device.as_str() == WATCHDOG_DEVICE && self.await_watchdog(now, is_renewing) {
            return;
        }
        match self.select_peer_for_step(&step) {
            Some(peer) => self.run_step(now, deadline, peer, step, out),
            None if step.required => {
                let text = format!("no node can use device '{}'", step.device);
                self.plan.last_failure.get_or_insert(Failure::Failed(text));
                self.plan.set_steps(VecDeque::new());
            }
            // The fencing still counts as successful if one of several power supplies cannot be
            // switched back on.
            None => self.succeed_if_level_is_done(),
        }
    }

    pub(super) fn select_peer(&self, device: Option<&RscId>) -> Option<(NodeName, Capability)> {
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
            responses: &self.offers.devices,
            failed: &self.plan.failed,
            complete: self.offers.unanswered.is_empty() || !self.phase.is_querying(),
            // A node can unfence itself, but cannot power itself on during a reboot.
            allow_self: match action {
                Action::On => self.request.action == Action::On,
                Action::Off | Action::Reboot => self.request.allow_self,
            },
        }
    }

    fn run_step(
        &mut self,
        now: Mono,
        deadline: Mono,
        peer: NodeName,
        step: Step,
        out: &mut StepOutput,
    ) {
        let delay = std::mem::take(&mut self.plan.delay);
        let duration_ms = self.device_time_ms(&step.device, step.action) + priority_delay_ms(delay);
        let request_id = out.next_request_id();
        let run = DeviceRunRequest {
            ask: request_id,
            term: self.term_for(&step),
            life: (self.offers.incarnations.get(&peer).copied()).unwrap_or_default(),
            op: self.id.clone(),
            device: step.device.clone(),
            target: self.request.target.clone(),
            action: step.action,
            timeout_ms: self.request.timeout_ms,
            delay,
        };
        out.send(&peer, Message::Run(run));
        self.poll_at = now.plus(POLL_INTERVAL_MS);
        let step = RunningStep {
            request_id,
            peer,
            step,
            until: now.plus(with_margin(duration_ms.max(1))),
        };
        self.phase = Phase::Running { deadline, step };
    }

    /// Returns from [`Phase::Running`] to [`Phase::Selecting`].
    fn take_running_step(&mut self) -> Option<RunningStep> {
        let Phase::Running { deadline, step } = &self.phase else {
            return None;
        };
        let (deadline, step) = (*deadline, step.clone());
        self.phase = Phase::Selecting { deadline };
        Some(step)
    }

    pub(super) fn on_step_done(&mut self) {
        let Some(RunningStep { peer, step, .. }) = self.take_running_step() else {
            return;
        };
        if step.required {
            self.plan.delegate = Some(peer);
        }
        if self.plan.split_devices.contains(&step.device) {
            self.plan.switched_off.push(step.device);
        }
        self.plan.has_level_begun = true;
        self.succeed_if_level_is_done();
    }

    /// The peer dropped the job without running the agent.
    pub(super) fn on_step_cancelled(&mut self) {
        let Some(running) = self.take_running_step() else {
            return;
        };
        if self.is_withdrawn || matches!(self.order, Order::Logged(_)) {
            return self.fail(Failure::Withdrawn);
        }
        // A new request was merged into the operation while the cancellation was in transit.
        self.plan.delay = self.request.delay;
        self.plan.repeat(running.step);
    }

    pub(super) fn on_step_failed(&mut self, failure: Failure) {
        let Some(RunningStep { peer, step, .. }) = self.take_running_step() else {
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
        self.plan.failed.insert((peer, step.device.clone()));
        if !step.required {
            return self.succeed_if_level_is_done();
        }
        let is_node_failure = matches!(failure, Failure::Unreachable(_) | Failure::CannotRun(_));
        self.plan.last_failure = Some(failure);
        if self.plan.topology.is_none() {
            return;
        }
        if is_node_failure && self.select_peer_for_step(&step).is_some() {
            // The peer failed, not the device, so another peer may try the same device.
            self.plan.repeat(step);
        } else {
            self.plan.set_steps(VecDeque::new());
            // The next level may retry devices that failed in this one.
            self.plan.failed.clear();
        }
    }

    fn succeed_if_level_is_done(&mut self) {
        if self.plan.is_level_done() {
            self.succeed(self.plan.delegate.clone().map(Delegate::Node));
        }
    }

    fn fail_exhausted(&mut self, text: &str) {
        let failure = match self.plan.last_failure.take() {
            // Report a timeout as a timeout, not as a failure. The result is unknown: the device
            // may have fenced the node after all.
            Some(Failure::TimedOut(reason)) => Failure::TimedOut(format!("{text} ({reason})")),
            Some(reason) => Failure::Failed(format!("{text} ({reason})")),
            None => Failure::Failed(text.to_owned()),
        };
        self.fail(failure);
    }
}
