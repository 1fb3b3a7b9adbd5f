//! Simulated fence devices. What a device reports is independent of what it does to its target,
//! and a device finishes an accepted action even if its caller dies.

mod state;

pub(super) use self::state::{DeviceAction, FenceDeviceBehavior};
use super::guard::MSGWAIT_MS;
use super::workload::Fencing;
use super::world::{DaemonEvent, SimEvent, World};
use crate::fencer::{self, AgentRun, Failure, FenceAgentFeatures, RunId};

/// The exit status of a status query for a node that is off.
const STATUS_OFF: i32 = 2;

impl World {
    pub(super) fn fence_agent_features(&self) -> FenceAgentFeatures {
        let is_fabric = self.workload.fencing == Fencing::Fabric;
        let actions = ["on", "off", "reboot", "monitor", "status", "metadata"].into_iter();
        let actions = actions.filter(|action| !(is_fabric && *action == "reboot"));
        FenceAgentFeatures {
            actions: actions.map(String::from).collect(),
            plug: true,
            unfences: is_fabric,
            ..FenceAgentFeatures::default()
        }
    }

    pub(super) fn run_fence_agent(&mut self, n: usize, run: RunId, call: &AgentRun) {
        let name = call.input.iter().find(|(name, _)| name == "nodename");
        let target = name.and_then(|(_, it)| self.nodes.iter().position(|m| m.name == **it));
        let quickly = 50 + self.random_below(300);
        let (result, after) = match (call.action.as_str(), target) {
            ("off" | "reboot", Some(target)) => self.run_fencing_action(n, target, call),
            ("on", Some(target)) => {
                let unfence = SimEvent::DeviceActs(target, DeviceAction::Unfence);
                self.schedule_at(self.now + quickly / 2, unfence);
                (Ok(0), quickly)
            }
            ("status", Some(target)) if self.is_reported_off(target) => (Ok(STATUS_OFF), quickly),
            _ => (Ok(0), quickly),
        };
        self.nodes[n].daemon.fence_runs.push(run);
        self.schedule_daemon_event(n, after, DaemonEvent::FenceAgentEnds(run, result));
    }

    fn is_reported_off(&self, target: usize) -> bool {
        match self.workload.fencing {
            Fencing::Power { .. } => !self.nodes[target].powered,
            Fencing::Fabric => self.checks.without_storage.contains(&target),
            _ => false,
        }
    }

    /// Begins to fence a node. Returns the agent's result, and how long the agent runs.
    fn run_fencing_action(
        &mut self,
        n: usize,
        target: usize,
        call: &AgentRun,
    ) -> (Result<i32, Failure>, u64) {
        self.check_fencing_attempt(n, target);
        self.check_needless_fencing(target, "is fenced");
        let fencing = self.workload.fencing;
        let (acts_after, duration) = match fencing {
            Fencing::Power { slowest_ms, .. } => {
                let duration = 50 + self.random_below(slowest_ms);
                (self.random_below(duration), duration)
            }
            Fencing::SharedDisk => (10, MSGWAIT_MS + 20),
            _ => (10, 50 + self.random_below(300)),
        };
        let is_refused = match fencing {
            Fencing::Power { is_exclusive, .. } => {
                is_exclusive && self.now < self.faults.device_busy_until
            }
            // The fencer's driver refuses to run the agent for a node that reads no disk.
            Fencing::SharedDisk => {
                self.faults.without_shared_disk.contains_key(&n)
                    || call.target.as_ref().is_none_or(|it| it.disks.is_empty())
            }
            _ => false,
        };
        let behavior = self.faults.device;
        if is_refused || behavior == FenceDeviceBehavior::Fails {
            return (Ok(1), 50 + self.random_below(300));
        }
        self.faults.device_busy_until = self.now + duration;
        if behavior != FenceDeviceBehavior::NotDoneUnknown {
            let fence = SimEvent::DeviceActs(target, DeviceAction::Fence);
            self.schedule_at(self.now + acts_after, fence);
        }
        if behavior == FenceDeviceBehavior::Works {
            return (Ok(0), duration);
        }
        let timeout = Failure::TimedOut("the device did not answer in time".into());
        (Err(timeout), call.timeout_ms.min(3_000))
    }

    pub(super) fn on_device_action(&mut self, target: usize, action: DeviceAction) {
        self.trace(format_args!(
            "the device acts on {}: {action:?}",
            target + 1
        ));
        match (action, self.workload.fencing) {
            (DeviceAction::Unfence, _) => return self.restore_storage_access(target),
            (DeviceAction::Fence, Fencing::SharedDisk) => {
                // A pill that predates the boot is cleared.
                self.nodes[target].guard.has_pill = self.nodes[target].powered;
                return;
            }
            (DeviceAction::Fence, Fencing::Fabric) => {
                self.checks.without_storage.insert(target);
            }
            (DeviceAction::Fence, _) => self.power_off(target, "fenced"),
        }
        self.counters.fenced += 1;
        self.checks.burst.disturb(target);
        self.record_proven_loss(target);
    }

    pub(super) fn kill_fence_agent(&mut self, n: usize, run: RunId) {
        let killed = Err(Failure::Failed("the agent was killed".into()));
        self.schedule_daemon_event(n, 1, DaemonEvent::FenceAgentEnds(run, killed));
    }

    pub(super) fn finish_fence_agent(
        &mut self,
        n: usize,
        run: RunId,
        result: Result<i32, Failure>,
    ) {
        let runs = &mut self.nodes[n].daemon.fence_runs;
        if let Some(position) = runs.iter().position(|it| *it == run) {
            runs.remove(position);
            let output = String::new();
            let event = fencer::Event::AgentExited {
                run,
                result,
                output,
            };
            self.step_fencer(n, event);
        }
    }
}
