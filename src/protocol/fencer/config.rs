//! The fencing configuration in the CIB.

use std::collections::BTreeMap;

use super::types::{Device, Level, LevelTarget, WATCHDOG_AGENT};
use crate::cib::Cib;
use crate::node_state;
use crate::policy::{self, EffectiveOptions};
use crate::terms::{Disks, NodeName, span};
use crate::xml::Element;

/// What one node's fencer needs to know from the CIB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Devices that this node may use.
    pub devices: Vec<Device>,
    /// Topology.
    pub levels: Vec<Level>,
    /// Permanent node attributes, for levels that select by attribute.
    pub node_attributes: BTreeMap<NodeName, BTreeMap<String, String>>,
    /// For each node with a watchdog, the maximum time from becoming unresponsive to being
    /// reset, in milliseconds.
    pub watchdogs: BTreeMap<NodeName, u64>,
    /// Each node's incarnation, and the shared disks on which that incarnation watches its SBD
    /// slot.
    pub slots: BTreeMap<NodeName, (u64, Disks)>,
}

/// Reads the fencing configuration that applies to one node. // rules/cluster §16.1
pub fn read_config(
    cib: &Cib,
    me: &NodeName,
    input: &policy::Input,
    lease_ms: impl Fn(&NodeName) -> u64,
) -> Config {
    let devices = usable_devices(cib, me, input);
    // The built-in watchdog device has no agent: nodes reset themselves. // rules/cluster §16.9
    let (built_in, devices): (Vec<Device>, Vec<Device>) =
        devices.partition(|device: &Device| device.agent == WATCHDOG_AGENT);
    let mut watchdogs = watchdog_deadlines(cib, &EffectiveOptions::evaluate(cib, input), lease_ms);
    if let Some(device) = built_in.first() {
        let targets = device.fixed_targets();
        let listed = |name: &NodeName| {
            targets
                .iter()
                .any(|n| n.eq_ignore_ascii_case(name.as_str()))
        };
        watchdogs.retain(|name, _| targets.is_empty() || listed(name));
    }
    let levels = cib
        .section("fencing-topology")
        .filter(|t| t.is("fencing-topology"))
        .into_iter()
        .flat_map(|t| t.children_named("fencing-level"))
        .filter_map(parse_fencing_level)
        .collect();
    let node_attributes = cib
        .section("nodes")
        .into_iter()
        .flat_map(|n| n.children_named("node"))
        .filter_map(|node| {
            let pairs = read_nvpairs(node, "instance_attributes");
            Some((NodeName::from(node.get("uname").or(node.id())?), pairs))
        })
        .collect();
    Config {
        devices,
        levels,
        node_attributes,
        watchdogs,
        slots: sbd_slots(cib),
    }
}

/// The devices that a node may use.
pub fn usable_devices(
    cib: &Cib,
    node: &NodeName,
    input: &policy::Input,
) -> impl Iterator<Item = Device> {
    let devices = policy::fence_devices(cib.root(), input, node.as_str());
    devices.into_iter().map(|device| Device {
        id: device.id.into(),
        agent: device.agent,
        provides_unfencing: device.provides_unfencing,
        params: device.params.into_iter().collect(),
    })
}

/// Returns, per node, the maximum time from becoming unresponsive to being reset by its watchdog.
/// That time is the rest of the node's lease plus a timeout. The timeout is the configured one or
/// the node's own watchdog timeout, whichever is longer. Nodes without a watchdog are excluded. So
/// are nodes that keep their resources running without a lease, because they keep feeding their
/// watchdog. The result is empty while `stonith-watchdog-timeout` is disabled.
/// // rules/cluster §16.9; rules/safety §2
pub fn watchdog_deadlines(
    cib: &Cib,
    options: &EffectiveOptions,
    lease_ms: impl Fn(&NodeName) -> u64,
) -> BTreeMap<NodeName, u64> {
    let text = options
        .value("fencing-watchdog-timeout")
        .unwrap_or_default();
    let doubles_timeout = text.trim_start().starts_with('-');
    let configured_ms = span::ms_or_zero(Some(text));
    if !doubles_timeout && configured_ms == 0 {
        return BTreeMap::new();
    }
    let states = cib.status().into_iter();
    states
        .flat_map(|status| status.children_named("node_state"))
        .filter(|state| state.get("lets-go") != Some("false"))
        .filter_map(|state| {
            let own_ms: u64 = state.get("watchdog-ms")?.parse().ok()?;
            let wait_ms = if doubles_timeout {
                own_ms * 2
            } else {
                configured_ms.max(own_ms)
            };
            let name = NodeName::from(state.get("uname")?);
            let lease_ms = lease_ms(&name);
            (own_ms > 0).then_some((name, lease_ms + wait_ms))
        })
        .collect()
}

/// Returns each node's incarnation and the shared disks on which the node watches its SBD slot. For
/// a lost node, returns the values that it last reported.
pub fn sbd_slots(cib: &Cib) -> BTreeMap<NodeName, (u64, Disks)> {
    let states = cib.status().into_iter();
    states
        .flat_map(|status| status.children_named("node_state"))
        .filter_map(|state| {
            Some((
                NodeName::from(state.get("uname")?),
                node_state::watched_sbd_disks(state)?,
            ))
        })
        .collect()
}

fn parse_fencing_level(element: &Element) -> Option<Level> {
    let target = if let Some(node) = element.get("target") {
        LevelTarget::Node(node.to_owned())
    } else if let Some(pattern) = element.get("target-pattern") {
        LevelTarget::Pattern(pattern.to_owned())
    } else {
        let (name, value) = (
            element.get("target-attribute")?,
            element.get("target-value")?,
        );
        LevelTarget::Attribute(name.to_owned(), value.to_owned())
    };
    let index = element
        .get("index")?
        .parse()
        .ok()
        .filter(|i| (1..=9).contains(i))?;
    let devices = element
        .get("devices")?
        .split(',')
        .map(|d| d.trim().into())
        .collect();
    Some(Level {
        target,
        index,
        devices,
    })
}

/// Returns the name-value pairs in an element's sets of one kind. The first occurrence of a name
/// wins.
fn read_nvpairs(element: &Element, tag: &str) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for pair in element
        .children_named(tag)
        .flat_map(|set| set.children_named("nvpair"))
    {
        if let (Some(name), Some(value)) = (pair.get("name"), pair.get("value")) {
            all.entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
    }
    all
}
