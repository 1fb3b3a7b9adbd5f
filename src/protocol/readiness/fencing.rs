//! Which nodes can fence which, by the configuration and the recorded tests of the devices.

use std::cell::OnceCell;

use super::record::{FaultKind, NodeFault, recorded_faults};
use crate::cib::Cib;
use crate::fencer::config::{Config, read_config, usable_devices};
use crate::fencer::{Device, SBD_AGENT, WATCHDOG_AGENT, topology};
use crate::policy::Input;
use crate::terms::{NodeName, RscId};

/// Number of nodes that test a device for one target. If all of them fail, it counts as broken.
const TESTERS: usize = 2;

/// The fence devices that a set of nodes may use.
pub struct FencingCoverage<'a> {
    cib: &'a Cib,
    input: &'a Input,
    nodes: Vec<(NodeName, OnceCell<Vec<Device>>)>,
}

fn may_fence(device: &Device, target: &str) -> bool {
    device.agent != WATCHDOG_AGENT && device.may_fence(target)
}

impl<'a> FencingCoverage<'a> {
    /// Considers these nodes as the ones that run fence agents.
    pub fn new(cib: &'a Cib, input: &'a Input, nodes: impl Iterator<Item = NodeName>) -> Self {
        let nodes = nodes.map(|it| (it, OnceCell::new())).collect();
        Self { cib, input, nodes }
    }

    /// Returns each other node with each device that it may use against `target`.
    fn routes<'s>(&'s self, target: &'s str) -> impl Iterator<Item = (&'s str, &'s Device)> {
        let others = self
            .nodes
            .iter()
            .filter(move |(node, _)| node.as_str() != target);
        let all = others.flat_map(|(node, devices)| {
            let read = || usable_devices(self.cib, node, self.input).collect();
            devices
                .get_or_init(read)
                .iter()
                .map(|it| (node.as_str(), it))
        });
        all.filter(move |(_, device)| may_fence(device, target))
    }

    /// Returns the devices that `me` has to test, each with a target.
    pub fn tests_for(&self, me: &NodeName) -> Vec<(Device, NodeName)> {
        let mut tests = Vec::new();
        for device in usable_devices(self.cib, me, self.input) {
            for (target, _) in &self.nodes {
                let routes = self
                    .routes(target.as_str())
                    .filter(|(_, it)| it.id == device.id);
                if may_fence(&device, target.as_str())
                    && routes.take(TESTERS).any(|(node, _)| node == me.as_str())
                {
                    tests.push((device.clone(), target.clone()));
                }
            }
        }
        tests
    }

    /// Returns why the other nodes could not fence `target`, or `None` if they could.
    pub fn obstacle(&self, target: &NodeName) -> Option<String> {
        let (peer, _) = self.nodes.iter().find(|(node, _)| node != target)?;
        let Config {
            levels,
            node_attributes,
            watchdogs,
            slots,
            ..
        } = read_config(self.cib, peer, self.input, |_| 0);
        let (name, faults) = (target.as_str(), recorded_faults(self.cib.status()));
        let has_no_slot = slots.get(target).is_some_and(|(_, disks)| disks.is_empty());
        let failure = |node: &str, device: &Device| match device.agent == SBD_AGENT && has_no_slot {
            true => Some("it does not monitor its SBD slot".to_owned()),
            false => recorded_failure(&faults, node, device, name),
        };
        // The reason why one device, or every device, does not fence the target.
        let check = |only: Option<&RscId>| {
            let routes = self
                .routes(name)
                .filter(|(_, it)| only.is_none_or(|id| *id == it.id));
            let failures: Option<Vec<_>> = routes.map(|(node, it)| failure(node, it)).collect();
            Some(failures?.into_iter().next().unwrap_or_else(|| match only {
                Some(id) => format!("its fencing level needs {id}, which no other node can use for it"),
                None => "no enabled fence device that another node may use lists it (pcmk_host_list)".into(),
            }))
        };
        let levels = topology::levels_for(target, &levels, &node_attributes);
        if watchdogs.contains_key(target) {
            None
        } else if levels.is_empty() {
            check(None)
        } else {
            let failures = levels
                .iter()
                .map(|level| level.iter().find_map(|id| check(Some(id))));
            failures.collect::<Option<Vec<_>>>()?.into_iter().next()
        }
    }
}

fn recorded_failure(
    faults: &[NodeFault],
    node: &str,
    device: &Device,
    target: &str,
) -> Option<String> {
    let about = faults.iter().filter(|(_, it)| {
        matches!(it.kind, FaultKind::Device | FaultKind::NotTarget)
            && it.subject == device.id.as_str()
            && it.target.as_deref() == Some(target)
    });
    let own = about.clone().find(|(tester, _)| tester == node);
    let (tester, fault) = own.or_else(|| about.clone().nth(TESTERS - 1))?;
    Some(format!("{} fails on {tester}: {}", device.id, fault.cause))
}
