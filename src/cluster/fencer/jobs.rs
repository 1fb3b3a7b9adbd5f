//! Job queues of this node's fence devices: capability queries, fencing runs and monitors.
//!
//! ```text
//!   Query ──► open query ──► (list, status) ──┐
//!   Run ────────────────────► fence ──────────┤
//!   start, monitor ─────────► monitor ────────┴─► queue of the device ──► agent ──► answer
//! ```

mod arming;
mod cancellation;
mod confirmation;
mod power;
mod power_on;
mod queries;
mod results;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::{Disks, NodeName, RscId, Term};

pub(super) use self::cancellation::SUSPENDED_AFTER_MS;
use self::confirmation::{Confirmation, RecentRequests};
use self::queries::OpenQuery;
use super::delay;
use super::device::parse_host_list;
use super::operation::WATCHDOG_AGENT;
use super::order::FencingOrder;
use super::sbd_check;
use super::step::{Now, StepOutput};
use super::types::{
    Action, AgentRun, Capability, Device, DeviceCall, DeviceQuery, DeviceRunRequest, DeviceVerb,
    Effect, Failure, FenceAgentFeatures, FencerIncarnation, FencerResponse, Message, OpId,
    PeerRequestId, PriorityDelay, Reply, RunId, Target, Ticket,
};

/// How long the output of `list` is cached.
const LIST_CACHE_TTL_MS: u64 = 60_000;
/// Initial and maximum backoff before retrying a metadata read.
const METADATA_BACKOFF_MS: (u64, u64) = (10_000, 160_000);
/// A job is not retried once it has used this percentage of its timeout.
const RETRY_WITHIN_PERCENT: u64 = 70;
/// Initial and maximum backoff before a retry. It doubles with each failure.
const RETRY_BACKOFF_MS: (u64, u64) = (1_000, 8_000);

/// The local fence devices and their jobs.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The current fencer incarnation, which is sent with each response to a device query.
    pub(super) incarnation: FencerIncarnation,
    /// Each node's incarnation, and the shared disks on which that incarnation watches its SBD
    /// slot.
    pub(super) slots: BTreeMap<NodeName, (u64, Disks)>,
    devices: BTreeMap<RscId, RegisteredDevice>,
    features: BTreeMap<String, Option<FenceAgentFeatures>>,
    /// Metadata reads that are in progress or awaiting a retry. Only the latter have a retry time.
    metadata_reads: BTreeMap<String, MetadataRead>,
    jobs: Vec<Job>,
    queries: Vec<OpenQuery>,
    cancelled: VecDeque<(OpId, PeerRequestId)>,
    recent: RecentRequests,
    pub(super) results: results::SentResults,
    power: BTreeMap<NodeName, power::PowerQuery>,
    /// The nodes that a device has reported as off, or whose reboot has timed out, since they last
    /// responded or were fenced.
    pub(super) seems_off: BTreeSet<NodeName>,
    power_ons: Vec<power_on::PowerOn>,
    next: u64,
    pub(super) log: super::log::FencingLog,
}

#[derive(Debug)]
struct RegisteredDevice {
    device: Device,
    configured: bool,
    registered_manually: bool,
    started: bool,
    verified: bool,
    listed: Option<(Mono, Vec<String>)>,
}

#[derive(Debug)]
struct MetadataRead {
    retry_at: Option<Mono>,
    wait_ms: u64,
}

#[derive(Debug)]
struct Job {
    device: RscId,
    action: String,
    target: Option<NodeName>,
    kind: JobKind,
    timeout_ms: u64,
    not_before: Mono,
    attempts_left: u32,
    /// The latest retry backoff, as (end time, nominal length in milliseconds).
    backoff: Option<(Mono, u64)>,
    began: Option<Mono>,
    run: Option<RunId>,
    /// The node that the running agent is fencing.
    fenced_target: Option<Target>,
    /// Set for a local job of another node's operation.
    confirmation: Option<Confirmation>,
    arming: Option<arming::Arming>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum JobKind {
    Fence {
        to: NodeName,
        op: OpId,
        request_id: PeerRequestId,
        term: Option<Term>,
        /// Whether each run is armed in the log, or confirmed by the operation's owner.
        order: FencingOrder,
    },
    Call {
        call: u64,
    },
    List,
    Status,
    ToolRequest(Ticket),
}

impl Jobs {
    /// Creates an empty job set for this fencer incarnation.
    pub(super) fn for_incarnation(incarnation: FencerIncarnation) -> Self {
        Self {
            incarnation,
            ..Self::default()
        }
    }

    /// Applies a change to the configured devices.
    pub(super) fn configure(&mut self, devices: Vec<Device>, out: &mut StepOutput) {
        self.devices
            .values_mut()
            .for_each(|registered| registered.configured = false);
        for device in devices {
            self.register(device, out).configured = true;
        }
        self.devices.retain(|_, registered| registered.is_in_use());
    }

    /// Registers a device manually.
    pub(super) fn register_manually(&mut self, device: Device, out: &mut StepOutput) {
        self.register(device, out).registered_manually = true;
    }

    /// Removes a manual registration. A configured device stays.
    pub(super) fn deregister_manually(&mut self, device: &RscId) {
        if let Some(registered) = self.devices.get_mut(device) {
            registered.registered_manually = false;
        }
        self.devices.retain(|_, registered| registered.is_in_use());
    }

    /// Returns the names of all devices.
    pub(super) fn device_names(&self) -> Vec<String> {
        self.devices.keys().map(ToString::to_string).collect()
    }

    /// Returns the targets listed in a device's parameters, or `None` if there is no such device.
    pub(super) fn fixed_targets(&self, device: &RscId) -> Option<Vec<String>> {
        Some(self.devices.get(device)?.device.fixed_targets())
    }

    /// Queues a device action requested by a tool.
    pub(super) fn queue_tool_action(
        &mut self,
        now: Now,
        device: RscId,
        action: &str,
        ticket: Ticket,
        requested_ms: u64,
    ) {
        let Some(registered) = self.devices.get(&device) else {
            return;
        };
        let limits = (
            registered.device.timeout_ms(action, requested_ms),
            registered.device.max_attempts(action),
        );
        self.push(
            now,
            device,
            action,
            None,
            JobKind::ToolRequest(ticket),
            limits,
        );
    }

    fn register(&mut self, device: Device, out: &mut StepOutput) -> &mut RegisteredDevice {
        self.request_features(&device.agent, out);
        let id = device.id.clone();
        let registered = self
            .devices
            .entry(id)
            .or_insert_with(|| RegisteredDevice::new(device.clone()));
        if registered.device != device {
            // The definition changed, so the cached state of the old device is invalid.
            *registered = RegisteredDevice {
                started: registered.started,
                registered_manually: registered.registered_manually,
                ..RegisteredDevice::new(device)
            };
        }
        registered
    }

    fn request_features(&mut self, agent: &str, out: &mut StepOutput) {
        let is_cached = self.features.get(agent).is_some_and(Option::is_some);
        if !is_cached && !self.metadata_reads.contains_key(agent) {
            let reading = MetadataRead {
                retry_at: None,
                wait_ms: METADATA_BACKOFF_MS.0,
            };
            self.metadata_reads.insert(agent.to_owned(), reading);
            out.push_effect(Effect::ReadFeatures(agent.to_owned()));
        }
    }

    /// Handles the result of a metadata read.
    pub(super) fn on_features_read(
        &mut self,
        now: Now,
        agent: String,
        features: Option<FenceAgentFeatures>,
    ) {
        if features.is_some() {
            self.metadata_reads.remove(&agent);
        } else if let Some(reading) = self.metadata_reads.get_mut(&agent) {
            reading.retry_at = Some(now.mono.plus(reading.wait_ms));
            reading.wait_ms = (reading.wait_ms * 2).min(METADATA_BACKOFF_MS.1);
        }
        self.features.insert(agent, features);
    }

    /// Queues a fencing job requested by a fencer.
    pub(super) fn queue_fencing(
        &mut self,
        now: Now,
        from: NodeName,
        run: DeviceRunRequest,
        out: &mut StepOutput,
    ) {
        if !self.recent.record_request(&run) {
            return;
        }
        if self.cancelled.contains(&(run.op.clone(), run.ask)) {
            return self
                .results
                .send(&run.op, run.ask, Err(Failure::Withdrawn), out);
        }
        let Some(registered) = self.devices.get(&run.device) else {
            let failure =
                Failure::Failed(format!("No device configured for target '{}'", run.target));
            return self.results.send(&run.op, run.ask, Err(failure), out);
        };
        let device = &registered.device;
        let action = device.effective_action(run.action, self.features_of(device));
        let delays = device.delays_ms(run.target.as_str());
        let delay = delay::delay_ms(run.action, run.delay, delays, now.random);
        if delay > 0 {
            let (node, device) = (&run.target, &run.device);
            tracing::info!(
                %node,
                %device,
                delay_ms = delay,
                "fencing is delayed by {delay} ms for node {node} on device {device}"
            );
        }
        let action_name = action.as_str();
        let order = now.order.for_agents(run.term);
        let needs_confirmation = order == FencingOrder::Local && from != *out.me;
        let confirmation = needs_confirmation.then(|| self.recent.confirmation(&from, &run.target));
        self.jobs.push(Job {
            device: run.device,
            action: action_name.to_owned(),
            timeout_ms: device.timeout_ms(action_name, run.timeout_ms),
            attempts_left: device.max_attempts(action_name),
            target: Some(run.target),
            confirmation,
            kind: JobKind::Fence {
                to: from,
                op: run.op,
                request_id: run.ask,
                term: run.term,
                order,
            },
            not_before: now.mono.plus(delay),
            backoff: None,
            began: None,
            run: None,
            fenced_target: None,
            arming: None,
        });
    }

    /// Handles a start, stop or monitor of a device from the local executor.
    pub(super) fn on_device_call(&mut self, now: Now, call: DeviceCall, out: &mut StepOutput) {
        let id = call.device.id.clone();
        let registered = self.devices.get_mut(&id);
        let response = match call.verb {
            DeviceVerb::Probe => match registered {
                Some(registered) if registered.started => Some(0),
                _ => Some(NOT_RUNNING),
            },
            DeviceVerb::Stop => {
                if let Some(registered) = registered {
                    registered.started = false;
                    registered.verified = false;
                }
                self.devices.retain(|_, registered| registered.is_in_use());
                Some(0)
            }
            // The watchdog device has no agent to run.
            DeviceVerb::Start | DeviceVerb::Monitor if call.device.agent == WATCHDOG_AGENT => {
                Some(0)
            }
            DeviceVerb::Monitor if registered.is_none() => Some(NOT_RUNNING),
            DeviceVerb::Monitor => None,
            DeviceVerb::Start => {
                if registered.is_none() {
                    self.register(call.device, out);
                }
                self.devices.get_mut(&id).expect("registered above").started = true;
                None
            }
        };
        if let Some(rc) = response {
            out.push_effect(Effect::DeviceDone {
                call: call.call,
                result: Ok(rc),
            });
            return;
        }
        let device = &self.devices[&id].device;
        let timeout_ms = device.timeout_ms("monitor", call.timeout_ms);
        let attempts_left = device.max_attempts("monitor");
        let kind = JobKind::Call { call: call.call };
        self.push(now, id, "monitor", None, kind, (timeout_ms, attempts_left));
    }

    fn push(
        &mut self,
        now: Now,
        device: RscId,
        action: &str,
        target: Option<NodeName>,
        kind: JobKind,
        (timeout_ms, attempts_left): (u64, u32),
    ) {
        self.jobs.push(Job {
            device,
            action: action.to_owned(),
            target,
            kind,
            timeout_ms,
            not_before: now.mono,
            attempts_left,
            backoff: None,
            began: None,
            run: None,
            fenced_target: None,
            arming: None,
            confirmation: None,
        });
    }

    /// Handles an agent's exit.
    pub(super) fn on_agent_exit(
        &mut self,
        now: Now,
        run: RunId,
        result: Result<i32, Failure>,
        output: &str,
        out: &mut StepOutput,
    ) {
        let Some(at) = self.jobs.iter().position(|job| job.run == Some(run)) else {
            return self.on_power_agent_exit(now, run, &result, output);
        };
        let job = &self.jobs[at];
        let result = match (&job.kind, result) {
            // For `status`, exit codes 1 and 2 are valid results.
            (JobKind::Status, result) => result,
            (_, Ok(0)) if self.has_target_lost_disks(at) => {
                let reason =
                    "the node is alive and has lost access to the disk that holds its poison pill";
                Err(Failure::Failed(reason.to_owned()))
            }
            (_, Ok(0)) => Ok(0),
            // The device responds and reports its outlet as off. The monitor must still succeed,
            // because the device is needed to fence the node that is down.
            (JobKind::Call { .. }, Ok(EXIT_POWERED_OFF)) => Ok(0),
            (_, Ok(code)) => Err(Failure::Failed(format_failure_reason(job, code, output))),
            (_, Err(Failure::TimedOut(_))) if seeded(Bug::FenceTimeoutIsSuccess) => Ok(0),
            (_, Err(failure)) => Err(failure),
        };
        let used = now.mono.since(job.began.unwrap_or(now.mono));
        let is_retryable = !matches!(
            result,
            Ok(_) | Err(Failure::TimedOut(_) | Failure::NoSecret(_))
        );
        if is_retryable
            && job.attempts_left > 1
            && used * 100 < job.timeout_ms * RETRY_WITHIN_PERCENT
            && !matches!(job.kind, JobKind::List)
        {
            let job = &mut self.jobs[at];
            let backoff_ms = job
                .backoff
                .map_or(RETRY_BACKOFF_MS.0, |(_, ms)| ms * 2)
                .min(RETRY_BACKOFF_MS.1);
            // Cap the backoff at a quarter of the remaining time, so that a short timeout still
            // leaves time for the retry.
            let longest_ms = (job.timeout_ms - used) / 4;
            job.backoff = Some((now.mono.plus(backoff_ms.min(longest_ms)), backoff_ms));
            job.attempts_left -= 1;
            (job.run, job.arming) = (None, None);
            return;
        }
        let job = self.jobs.remove(at);
        self.finish(now, job, result, output, out);
    }

    /// Whether the target of an SBD job has reported in the meantime that it no longer reads the
    /// shared disks. If so, the agent's success does not prove that the target was fenced.
    fn has_target_lost_disks(&self, job: usize) -> bool {
        let Job {
            device,
            fenced_target,
            ..
        } = &self.jobs[job];
        let registered = self.devices.get(device);
        let is_sbd =
            registered.is_some_and(|registered| registered.device.agent == sbd_check::AGENT);
        let slot_states = fenced_target
            .as_ref()
            .map(|target| (target.life, self.sbd_slot(&target.node)));
        is_sbd && slot_states.is_some_and(|(incarnation, now)| now == (incarnation, Disks::NONE))
    }

    /// Returns a node's incarnation, and the shared disks on which it watches its SBD slot.
    pub(super) fn sbd_slot(&self, node: &NodeName) -> (u64, Disks) {
        let same = |name: &&NodeName| name.as_str().eq_ignore_ascii_case(node.as_str());
        let name = self.slots.keys().find(same);
        name.map_or((0, Disks::NONE), |name| self.slots[name])
    }

    fn finish(
        &mut self,
        now: Now,
        job: Job,
        result: Result<i32, Failure>,
        output: &str,
        out: &mut StepOutput,
    ) {
        match job.kind {
            JobKind::Fence { op, request_id, .. } => {
                self.results.send(&op, request_id, result.map(|_| ()), out);
            }
            JobKind::Call { call } => {
                if let Some(registered) = self.devices.get_mut(&job.device) {
                    registered.verified = result.is_ok();
                }
                out.push_effect(Effect::DeviceDone { call, result });
            }
            JobKind::ToolRequest(ticket) => {
                let reply = match result {
                    Ok(_) if job.action == "list" => Reply::Names(parse_host_list(output)),
                    Ok(_) => Reply::Done,
                    Err(failure) => Reply::Failed(failure),
                };
                out.push_effect(Effect::Reply(ticket, reply));
            }
            JobKind::List => {
                let Some(registered) = self.devices.get_mut(&job.device) else {
                    return;
                };
                if result.is_ok() {
                    registered.listed = Some((now.mono, parse_host_list(output)));
                    return;
                }
                for query in &mut self.queries {
                    query.list_failed.insert(job.device.clone());
                }
            }
            JobKind::Status => {
                let capable = matches!(result, Ok(0 | 2));
                for query in &mut self.queries {
                    if Some(&query.query.target) == job.target.as_ref() {
                        query.status.insert(job.device.clone(), capable);
                    }
                }
            }
        }
    }

    /// Answers completed queries and starts ready jobs.
    pub(super) fn advance(&mut self, now: Now, out: &mut StepOutput) {
        let to_retry: Vec<String> = self
            .metadata_reads
            .iter_mut()
            .filter(|(_, reading)| reading.retry_at.is_some_and(|at| at <= now.mono))
            .map(|(agent, reading)| {
                reading.retry_at = None;
                agent.clone()
            })
            .collect();
        to_retry
            .into_iter()
            .for_each(|agent| out.push_effect(Effect::ReadFeatures(agent)));
        self.answer_queries(now, out);
        self.advance_power_queries(now, out);
        self.advance_power_ons(now, out);
        self.start_ready_jobs(now, out);
    }

    fn features_of(&self, device: &Device) -> Option<&FenceAgentFeatures> {
        self.features.get(&device.agent).and_then(Option::as_ref)
    }

    fn start_ready_jobs(&mut self, now: Now, out: &mut StepOutput) {
        self.fail_expired_jobs(now, out);
        self.drop_refused_jobs(now, out);
        // Fencing has priority over other jobs for the device.
        let mut order: Vec<usize> = (0..self.jobs.len()).collect();
        order.sort_by_key(|at| !matches!(self.jobs[*at].kind, JobKind::Fence { .. }));
        for at in order {
            let job = &self.jobs[at];
            if job.run.is_some() || job.ready_at() > now.mono {
                continue;
            }
            let Some(registered) = self.devices.get(&job.device) else {
                continue;
            };
            let yields = !matches!(job.kind, JobKind::Fence { .. });
            let same = |other: &&Job| {
                (other.run.is_some() || yields && other.arming.is_some())
                    && other.device == job.device
            };
            let running = self.jobs.iter().filter(same).count();
            if registered
                .device
                .action_limit()
                .is_some_and(|limit| running >= limit)
            {
                self.jobs[at].arming = None;
                continue;
            }
            if !self.ensure_permitted(at, now, out) {
                continue;
            }
            let job = &self.jobs[at];
            let registered = &self.devices[&job.device];
            let target = job.target.as_ref().map(NodeName::as_str);
            let features = self.features_of(&registered.device);
            let (action, input) = registered.device.agent_input(&job.action, target, features);
            let agent = registered.device.agent.clone();
            let fences_node = matches!(job.kind, JobKind::Fence { .. }) && job.action != "on";
            let fenced_target = job.target.clone().filter(|_| fences_node).map(|node| {
                let (incarnation, disks) = self.sbd_slot(&node);
                Target {
                    node,
                    life: incarnation,
                    disks,
                }
            });
            let job = &mut self.jobs[at];
            job.fenced_target.clone_from(&fenced_target);
            let began = *job.began.get_or_insert(now.mono);
            // The run must end before the requester stops waiting. The requester waits for 120% of
            // the device's timeout, measured from the request.
            let remaining_ms = match job.kind {
                JobKind::Fence { .. } => {
                    let until = job.not_before.plus(job.timeout_ms * 6 / 5);
                    until.since(now.mono)
                }
                _ => u64::MAX,
            };
            self.next += 1;
            let run = RunId(self.next);
            job.run = Some(run);
            let used = now.mono.since(began);
            let timeout_ms = job.timeout_ms.saturating_sub(used).min(remaining_ms).max(1);
            let device = job.device.clone();
            out.push_effect(Effect::Run(
                run,
                AgentRun {
                    agent,
                    device,
                    action,
                    input,
                    timeout_ms,
                    target: fenced_target,
                },
            ));
        }
        self.fail_orphaned_jobs(out);
    }

    /// Fails fencing jobs that waited too long for their device. The requester may have moved on to
    /// another peer, and the target may have rejoined.
    fn fail_expired_jobs(&mut self, now: Now, out: &mut StepOutput) {
        let is_late = |job: &mut Job| {
            let fences = matches!(job.kind, JobKind::Fence { .. });
            fences
                && job.run.is_none()
                && job.arming.is_none()
                && now.mono >= job.not_before.plus(job.timeout_ms)
        };
        let late: Vec<Job> = self.jobs.extract_if(.., is_late).collect();
        for job in late {
            let reason = match job.next_confirmation_request() {
                Some(_) => "the requesting node did not confirm the delayed fencing".to_owned(),
                None => format!("device '{}' was busy for too long", job.device),
            };
            self.finish(now, job, Err(Failure::CannotRun(reason)), "", out);
        }
    }

    /// Fails the queued jobs of removed devices.
    fn fail_orphaned_jobs(&mut self, out: &mut StepOutput) {
        let devices = &self.devices;
        let orphan = |job: &mut Job| job.run.is_none() && !devices.contains_key(&job.device);
        for job in self.jobs.extract_if(.., orphan) {
            let failure = Failure::Failed(format!("device '{}' was removed", job.device));
            match job.kind {
                JobKind::Fence { op, request_id, .. } => {
                    self.results.send(&op, request_id, Err(failure), out);
                }
                JobKind::Call { call } => {
                    out.push_effect(Effect::DeviceDone {
                        call,
                        result: Err(failure),
                    });
                }
                JobKind::ToolRequest(ticket) => {
                    out.push_effect(Effect::Reply(ticket, Reply::Failed(failure)));
                }
                JobKind::List | JobKind::Status => {}
            }
        }
    }

    /// Returns the next time at which a timer expires.
    pub(super) fn next_wake(&self, now: Mono) -> Option<Mono> {
        let waiting = self
            .jobs
            .iter()
            .filter(|job| job.run.is_none() && job.ready_at() > now);
        let reading = self
            .metadata_reads
            .values()
            .filter_map(|reading| reading.retry_at);
        let queries = self
            .queries
            .iter()
            .filter(|query| query.allows_partial_response());
        let queries = queries.map(|query| query.until);
        let unconfirmed = self.jobs.iter().filter_map(Job::next_confirmation_request);
        let times = waiting.map(Job::ready_at).chain(reading);
        times
            .chain(queries)
            .chain(unconfirmed.filter(|at| *at > now))
            .min()
    }
}

impl Job {
    fn order(&self) -> FencingOrder {
        match self.kind {
            JobKind::Fence { order, .. } => order,
            _ => FencingOrder::Local,
        }
    }

    fn ready_at(&self) -> Mono {
        self.backoff.map_or(self.not_before, |(end, _)| end)
    }
}

impl RegisteredDevice {
    /// Whether the device is configured, started or registered manually.
    fn is_in_use(&self) -> bool {
        self.configured || self.started || self.registered_manually
    }

    fn new(device: Device) -> Self {
        Self {
            device,
            configured: false,
            registered_manually: false,
            started: false,
            verified: false,
            listed: None,
        }
    }
}

const NOT_RUNNING: i32 = 7;
/// Exit code with which a fence agent reports that a node is powered off.
const EXIT_POWERED_OFF: i32 = 2;

/// Limits on the agent output quoted in a failure reason: the number of trailing lines, and the
/// characters per line.
const MAX_REASON_LINES: usize = 3;
const MAX_REASON_LINE_CHARS: usize = 200;

fn format_failure_reason(job: &Job, code: i32, output: &str) -> String {
    let lines = output.lines().map(str::trim);
    // fence-agents print this hint after the cause.
    let lines = lines.filter(|line| !line.is_empty() && !line.contains("Please use '-h'"));
    let shorten = |line: &str| line.chars().take(MAX_REASON_LINE_CHARS).collect();
    let mut last: Vec<String> = lines.rev().take(MAX_REASON_LINES).map(shorten).collect();
    last.reverse();
    let detail = last.join("; ");
    let detail = if detail.is_empty() {
        String::new()
    } else {
        format!(": {detail}")
    };
    format!(
        "device '{}' failed action '{}' with exit status {code}{detail}",
        job.device, job.action
    )
}
