//! Reboots of nodes that may not come on again.
//!
//! An agent's `reboot` returns only when the power is back, which it never is after a hardware
//! fault. Such a node is fenced with `off`, and switched on after the operation has succeeded. Like
//! a power query, that call does not count against `pcmk_action_limit`, and is killed when fencing
//! needs its device.

use std::collections::BTreeSet;

use super::Jobs;
use super::power::PowerCall;
use crate::fencer::step::{Now, StepOutput};
use crate::fencer::types::{Effect, Failure, RunId};
use crate::terms::{NodeName, RscId};

/// The second half of a reboot.
#[derive(Debug)]
pub(super) struct PowerOn {
    device: RscId,
    target: NodeName,
    run: Option<RunId>,
}

impl Jobs {
    /// Returns the local devices that are to reboot this node in two halves.
    pub(in crate::fencer) fn split_reboot_devices(&self, target: &NodeName) -> BTreeSet<RscId> {
        if !self.seems_off.contains(target) {
            return BTreeSet::new();
        }
        let devices = self.devices.values().map(|it| &it.device);
        devices
            .filter(|it| {
                self.features_of(it)
                    .is_some_and(|features| it.reboots_by_power_cycle(features))
            })
            .map(|it| it.id.clone())
            .collect()
    }

    /// Queues the `on` of the devices that have switched a node off for a reboot.
    pub(in crate::fencer) fn queue_power_on(&mut self, target: &NodeName, devices: &[RscId]) {
        self.power_ons.extend(devices.iter().map(|device| PowerOn {
            device: device.clone(),
            target: target.clone(),
            run: None,
        }));
    }

    /// Ends the attempts to switch on a node, so that they cannot undo a new fencing of it.
    pub(in crate::fencer) fn cancel_power_on(&mut self, target: &NodeName, out: &mut StepOutput) {
        let cancelled = self.power_ons.extract_if(.., |it| it.target == *target);
        for run in cancelled.filter_map(|it| it.run) {
            out.push_effect(Effect::Kill(run));
        }
    }

    /// Runs one call per device, while fencing does not need the device.
    pub(super) fn advance_power_ons(&mut self, now: Now, out: &mut StepOutput) {
        let mut all = std::mem::take(&mut self.power_ons);
        all.retain(|it| it.run.is_some() || self.devices.contains_key(&it.device));
        let mut in_use = BTreeSet::new();
        for call in &mut all {
            if self.is_needed_for_fencing(now, &call.device) {
                if let Some(run) = call.run.take() {
                    out.push_effect(Effect::Kill(run));
                }
            } else if in_use.insert(call.device.clone()) && call.run.is_none() {
                call.run =
                    Some(self.start_power_call(&call.device, PowerCall::On, &call.target, out));
            }
        }
        self.power_ons = all;
    }

    pub(super) fn on_power_on_exit(&mut self, run: RunId, result: &Result<i32, Failure>) {
        let ended = self.power_ons.extract_if(.., |it| it.run == Some(run));
        for PowerOn { device, target, .. } in ended {
            let reason = match result {
                Ok(0) => continue,
                Ok(code) => format!("exit status {code}"),
                Err(failure) => failure.to_string(),
            };
            tracing::warn!(
                node = %target,
                %device,
                "node {target} is fenced, but device {device} failed to switch it on again \
                 ({reason}); check its hardware and power it on"
            );
        }
    }
}
