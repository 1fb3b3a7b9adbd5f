//! Power status queries for suspected nodes.
//!
//! Unlike jobs, power queries do not count against `pcmk_action_limit` and are not retried. A query
//! is killed when fencing needs its device.

use std::collections::VecDeque;

use crate::clock::Mono;
use crate::fencer::device::{HostCheck, parse_host_list};
use crate::fencer::step::{Now, StepOutput};
use crate::fencer::types::{AgentRun, Effect, Failure, RunId};
use crate::terms::{NodeName, RscId};

use super::{EXIT_POWERED_OFF, Job, JobKind, Jobs, LIST_CACHE_TTL_MS};

/// Shortest time between the starts of two queries for one node.
const MIN_QUERY_INTERVAL_MS: u64 = 1_000;
/// Timeout of an agent call, unless the device sets its own.
const POWER_CALL_TIMEOUT_MS: u64 = 10_000;
/// The same for switching a node on.
const POWER_ON_TIMEOUT_MS: u64 = 60_000;

/// The current or latest query for one node.
#[derive(Debug)]
pub(super) struct PowerQuery {
    began: Mono,
    /// Devices still to be queried. All are asked, because any "on" ends the query.
    devices: VecDeque<RscId>,
    /// The topology levels of which every device has reported the node as off, or may still.
    levels: Vec<Vec<RscId>>,
    /// The running call of the first device.
    call: Option<(RunId, PowerCall)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PowerCall {
    /// Finds out whether the device can fence the node. The result is cached.
    List,
    Status,
    /// Completes a reboot; see [`super::power_on`].
    On,
}

impl PowerQuery {
    /// Skips the first device, which cannot tell.
    fn skip_device(&mut self) {
        if let Some(id) = self.devices.pop_front() {
            self.levels.retain(|level| !level.contains(&id));
        }
    }

    fn kill_call(&mut self, out: &mut StepOutput) {
        if let Some((run, _)) = self.call.take() {
            out.push_effect(Effect::Kill(run));
        }
    }
}

impl Jobs {
    /// Whether the rate limit allows a new query.
    pub(in crate::fencer) fn may_query_power(&self, now: Now, target: &NodeName) -> bool {
        self.power.get(target).is_none_or(|query| {
            query.levels.is_empty() && now.mono.since(query.began) >= MIN_QUERY_INTERVAL_MS
        })
    }

    /// Starts a query. Without a topology, each device is a level of its own.
    pub(in crate::fencer) fn query_power(
        &mut self,
        now: Now,
        target: NodeName,
        mut levels: Vec<Vec<RscId>>,
    ) {
        if levels.is_empty() {
            levels = self.devices.keys().map(|id| vec![id.clone()]).collect();
        }
        let can_report_power = |id: &RscId| self.next_power_call(now, id, &target).is_some();
        let mut devices = VecDeque::new();
        for id in levels.iter().flatten().filter(|id| can_report_power(id)) {
            if !devices.contains(id) {
                devices.push_back(id.clone());
            }
        }
        levels.retain(|level| !level.is_empty() && level.iter().all(can_report_power));
        let query = PowerQuery {
            began: now.mono,
            devices,
            levels,
            call: None,
        };
        self.power.insert(target, query);
    }

    pub(in crate::fencer) fn cancel_power_query(
        &mut self,
        target: &NodeName,
        out: &mut StepOutput,
    ) {
        self.seems_off.remove(target);
        if let Some(query) = self.power.get_mut(target) {
            query.kill_call(out);
            query.levels.clear();
        }
    }

    /// Returns the next agent call for a device, or `None` if the device cannot report this node's
    /// power state.
    fn next_power_call(&self, now: Now, id: &RscId, target: &NodeName) -> Option<PowerCall> {
        let registered = self.devices.get(id)?;
        let (device, target) = (&registered.device, target.as_str());
        let features = self.features_of(device);
        if !device.reports_power(features?) {
            return None;
        }
        match device.host_check(features)? {
            HostCheck::StaticList => device.has_host(target).then_some(PowerCall::Status),
            HostCheck::None | HostCheck::Status => Some(PowerCall::Status),
            HostCheck::DynamicList => match &registered.listed {
                Some((_, names)) if device.is_listed(target, names) => Some(PowerCall::Status),
                Some((at, _)) if now.mono.since(*at) < LIST_CACHE_TTL_MS => None,
                _ => Some(PowerCall::List),
            },
        }
    }

    /// Whether the device is in use, or is about to be used, for fencing or for the device lookup
    /// that precedes fencing.
    pub(super) fn is_needed_for_fencing(&self, now: Now, id: &RscId) -> bool {
        let fences = |job: &Job| {
            matches!(
                job.kind,
                JobKind::Fence { .. } | JobKind::List | JobKind::Status
            )
        };
        let mut jobs = self.jobs.iter();
        jobs.any(|job| job.device == *id && job.ready_at() <= now.mono && fences(job))
    }

    /// Advances all power queries. Call this before starting jobs, so that a query is killed before
    /// fencing uses its device.
    pub(super) fn advance_power_queries(&mut self, now: Now, out: &mut StepOutput) {
        let mut queries = std::mem::take(&mut self.power);
        for (target, query) in &mut queries {
            self.advance_power_query(now, target, query, out);
        }
        self.power = queries;
    }

    fn advance_power_query(
        &mut self,
        now: Now,
        target: &NodeName,
        query: &mut PowerQuery,
        out: &mut StepOutput,
    ) {
        while !query.levels.is_empty() {
            let Some(id) = query.devices.front().cloned() else {
                query.levels.clear();
                return out.push_effect(Effect::PoweredOff(target.clone()));
            };
            let call = self.next_power_call(now, &id, target);
            let Some(call) = call.filter(|_| !self.is_needed_for_fencing(now, &id)) else {
                query.kill_call(out);
                query.skip_device();
                continue;
            };
            if query.call.is_none() {
                query.call = Some((self.start_power_call(&id, call, target, out), call));
            }
            return;
        }
    }

    pub(super) fn start_power_call(
        &mut self,
        id: &RscId,
        call: PowerCall,
        target: &NodeName,
        out: &mut StepOutput,
    ) -> RunId {
        self.next += 1;
        let run = RunId(self.next);
        let device = &self.devices[id].device;
        let (name, target, timeout_ms) = match call {
            PowerCall::List => ("list", None, POWER_CALL_TIMEOUT_MS),
            PowerCall::Status => ("status", Some(target.as_str()), POWER_CALL_TIMEOUT_MS),
            PowerCall::On => ("on", Some(target.as_str()), POWER_ON_TIMEOUT_MS),
        };
        let (action, input) = device.agent_input(name, target, self.features_of(device));
        let call = AgentRun {
            agent: device.agent.clone(),
            device: id.clone(),
            action,
            input,
            timeout_ms: device.timeout_ms(name, timeout_ms),
            target: None,
        };
        out.push_effect(Effect::Run(run, call));
        run
    }

    pub(super) fn on_power_agent_exit(
        &mut self,
        now: Now,
        run: RunId,
        result: &Result<i32, Failure>,
        output: &str,
    ) {
        self.on_power_on_exit(run, result);
        for (target, query) in &mut self.power {
            let Some((_, call)) = query.call.take_if(|(running, _)| *running == run) else {
                continue;
            };
            match (call, result) {
                (PowerCall::List, Ok(0)) => {
                    if let Some(registered) = query
                        .devices
                        .front()
                        .and_then(|id| self.devices.get_mut(id))
                    {
                        registered.listed = Some((now.mono, parse_host_list(output)));
                    }
                }
                (PowerCall::Status, Ok(EXIT_POWERED_OFF)) => {
                    query.devices.pop_front();
                    self.seems_off.insert(target.clone());
                }
                (PowerCall::Status, Ok(0)) => query.levels.clear(),
                _ => query.skip_device(),
            }
        }
    }
}
