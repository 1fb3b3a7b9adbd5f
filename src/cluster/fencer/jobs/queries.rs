//! Answers another fencer's query: which local devices can fence a node.

use super::*;
use crate::fencer::device::HostCheck;

#[derive(Debug)]
pub(super) struct OpenQuery {
    from: NodeName,
    pub(super) query: DeviceQuery,
    /// Deadline for a partial response: one hung device must not prevent the use of the others.
    pub(super) until: Mono,
    /// Devices whose capability is still unknown.
    open: BTreeSet<RscId>,
    capable: Vec<RscId>,
    pub(super) status: BTreeMap<RscId, bool>,
    pub(super) list_failed: BTreeSet<RscId>,
}

enum HostCheckResult {
    Yes,
    No,
    List,
    Status,
    Wait,
}

impl OpenQuery {
    /// Whether a partial response may be sent. An empty response would wrongly say that no device
    /// can fence the node, and unfencing needs the complete list.
    pub(super) fn allows_partial_response(&self) -> bool {
        !self.capable.is_empty() && self.query.action != Action::On
    }
}

impl Jobs {
    /// Starts a capability query from a fencer.
    pub(in crate::fencer) fn start_query(&mut self, now: Now, from: NodeName, query: DeviceQuery) {
        if self
            .queries
            .iter()
            .any(|it| it.from == from && it.query == query)
        {
            return;
        }
        self.queries.push(OpenQuery {
            from,
            until: now.mono.plus(query.timeout_ms.max(1_000)),
            query,
            open: self.devices.keys().cloned().collect(),
            capable: Vec::new(),
            status: BTreeMap::new(),
            list_failed: BTreeSet::new(),
        });
    }

    pub(super) fn answer_queries(&mut self, now: Now, out: &mut StepOutput) {
        let mut queries = std::mem::take(&mut self.queries);
        for query in &mut queries {
            for id in query.open.clone() {
                let verdict = self.check_host(now, query, &id);
                let status = matches!(verdict, HostCheckResult::Status);
                match verdict {
                    HostCheckResult::Yes => query.capable.push(id.clone()),
                    HostCheckResult::No => {}
                    HostCheckResult::Wait => continue,
                    HostCheckResult::List | HostCheckResult::Status => {
                        let (kind, action) = if status {
                            (JobKind::Status, "status")
                        } else {
                            (JobKind::List, "list")
                        };
                        let target = status.then(|| query.query.target.clone());
                        let same = |job: &Job| {
                            job.device == id && job.kind == kind && job.target == target
                        };
                        if !self.jobs.iter().any(same) {
                            let device = &self.devices[&id].device;
                            let timeout_ms = device.timeout_ms(action, query.query.timeout_ms);
                            let attempts = device.max_attempts(action);
                            self.push(now, id, action, target, kind, (timeout_ms, attempts));
                        }
                        continue;
                    }
                }
                query.open.remove(&id);
            }
        }
        let is_done = |query: &OpenQuery| {
            query.open.is_empty() || query.allows_partial_response() && query.until <= now.mono
        };
        let (done, open) = queries.into_iter().partition(is_done);
        self.queries = open;
        let done: Vec<OpenQuery> = done;
        for query in done {
            let capable = query
                .capable
                .iter()
                .filter_map(|id| self.capability(id, &query.query));
            let response = FencerResponse::Capable(self.incarnation, capable.collect());
            out.send(&query.from, Message::Answer(query.query.ask, response));
            self.recent
                .record_offer(now.mono, query.from, query.query.target);
        }
    }

    fn check_host(&self, now: Now, query: &OpenQuery, id: &RscId) -> HostCheckResult {
        let Some(registered) = self.devices.get(id) else {
            return HostCheckResult::No;
        };
        let (device, target) = (&registered.device, query.query.target.as_str());
        let features = self.features_of(device);
        let to_result = |to_result| {
            if to_result {
                HostCheckResult::Yes
            } else {
                HostCheckResult::No
            }
        };
        let check = device.host_check(features);
        if check == Some(HostCheck::StaticList) && !device.has_host(target) {
            return HostCheckResult::No;
        }
        // The metadata determines the action, the host argument and who may run the device.
        if !self.features.contains_key(&device.agent) {
            return HostCheckResult::Wait;
        }
        let Some(check) = check else {
            // A device cannot fence any node if its agent's metadata cannot be read.
            return HostCheckResult::No;
        };
        let status = || match query.status.get(id) {
            Some(capable) => to_result(*capable),
            None => HostCheckResult::Status,
        };
        match check {
            HostCheck::StaticList | HostCheck::None => HostCheckResult::Yes,
            HostCheck::Status => status(),
            HostCheck::DynamicList => {
                let lists = |names: &[String]| to_result(device.is_listed(target, names));
                let list_failed = query.list_failed.contains(id);
                match &registered.listed {
                    Some((at, names)) if list_failed || now.mono.since(*at) < LIST_CACHE_TTL_MS => {
                        lists(names)
                    }
                    _ if !list_failed => HostCheckResult::List,
                    _ if device.has_default_host_check() => status(),
                    _ => HostCheckResult::No,
                }
            }
        }
    }

    fn capability(&self, id: &RscId, query: &DeviceQuery) -> Option<Capability> {
        let registered = self.devices.get(id)?;
        let device = &registered.device;
        let features = self.features_of(device);
        let supports = |action: &str| features.is_some_and(|f| f.actions.contains(action));
        let delays = device.delays_ms(query.target.as_str());
        let all = [Action::Off, Action::Reboot, Action::On];
        let timeout = |action: Action| {
            let action_name = device.effective_action(action, features).as_str();
            device.timeout_ms(action_name, query.timeout_ms)
        };
        Some(Capability {
            device: id.clone(),
            verified: registered.verified,
            timeout_ms: all.map(|action| (action, timeout(action))).into(),
            delay_ms: all
                .map(|action| {
                    (
                        action,
                        delay::max_delay_ms(action, PriorityDelay::None, delays),
                    )
                })
                .into(),
            unfences: device.provides_unfencing || features.is_some_and(|f| f.unfences),
            supports_on: supports("on"),
            on_target: features.is_some_and(|f| f.on_target.contains(query.action.as_str())),
            reboot_is_off: device.reboot_is_off(),
        })
    }
}
