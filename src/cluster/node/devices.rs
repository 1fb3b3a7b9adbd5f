//! Translates the configuration and the executor's device calls into fencer events.

use std::collections::BTreeMap;

use crate::cib::Cib;
use crate::cib::config::options;
use crate::coordinator;
use crate::executor::{self, DeviceTask, RunId};
use crate::fencer::{self, Device, DeviceCall, DeviceVerb, Failure, Level, LevelTarget};
use crate::policy::{self, EffectiveOptions};
use crate::terms::{Disks, ExecStatus, NodeName, OcfExit, Verb, span};
use crate::xml::Element;

/// Returns the devices, levels and node attributes for this node's fencer. // rules/cluster §16.1
pub(crate) fn fencer_config_event(
    cib: &Cib,
    me: &NodeName,
    input: &policy::Input,
    lease_ms: impl Fn(&NodeName) -> u64,
) -> fencer::Event {
    let devices = usable_devices(cib, me, input);
    // The built-in watchdog device has no agent: nodes reset themselves. // rules/cluster §16.9
    let (built_in, devices): (Vec<Device>, Vec<Device>) =
        devices.partition(|device: &Device| device.agent == fencer::WATCHDOG_AGENT);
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
    fencer::Event::Configured {
        devices,
        levels,
        node_attributes,
        watchdogs,
        slots: sbd_slots(cib),
    }
}

/// The devices that a node may use.
pub(crate) fn usable_devices(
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

/// Whether another node can use a fence device against this node. A device qualifies if it lists
/// this node as a target or has no fixed target list.
pub(crate) fn can_be_fenced_by_peer<'a>(
    cib: &Cib,
    me: &NodeName,
    mut others: impl Iterator<Item = &'a NodeName>,
    input: &policy::Input,
) -> bool {
    let can_fence = |device: Device| {
        let targets = device.fixed_targets();
        let listed = targets.iter().any(|n| n.eq_ignore_ascii_case(me.as_str()));
        device.agent != fencer::WATCHDOG_AGENT && (targets.is_empty() || listed)
    };
    others.any(|other| usable_devices(cib, other, input).any(can_fence))
}

/// Returns, per node, the maximum time from becoming unresponsive to being reset by its watchdog.
/// That time is the rest of the node's lease plus a timeout. The timeout is the configured one or
/// the node's own watchdog timeout, whichever is longer. Nodes without a watchdog are excluded. So
/// are nodes that keep their resources running without a lease, because they keep feeding their
/// watchdog. The result is empty while `stonith-watchdog-timeout` is disabled.
/// // rules/cluster §16.9; rules/safety §2
pub(crate) fn watchdog_deadlines(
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
pub(crate) fn sbd_slots(cib: &Cib) -> BTreeMap<NodeName, (u64, Disks)> {
    let states = cib.status().into_iter();
    states
        .flat_map(|status| status.children_named("node_state"))
        .filter_map(|state| {
            Some((
                NodeName::from(state.get("uname")?),
                coordinator::watched_sbd_disks(state)?,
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

/// Whether fencing is enabled, ignoring sets with a rule. A node acts on [`EffectiveOptions`].
pub fn fencing_enabled(cib: &Cib) -> bool {
    options::boolean(cib, "fencing-enabled")
}

/// Returns the first of these options that is set, ignoring sets with a rule. A node acts on
/// [`EffectiveOptions`].
pub fn read_cluster_option(cib: &Cib, names: &[&str]) -> Option<String> {
    let value = names.iter().find_map(|name| options::configured(cib, name));
    value.map(str::to_owned)
}

/// Converts a start, stop or monitor of a fence device into a fencer event.
pub fn device_call_event(run: RunId, task: &DeviceTask) -> fencer::Event {
    let verb = match task.task {
        Verb::Start => DeviceVerb::Start,
        Verb::Stop => DeviceVerb::Stop,
        Verb::Monitor if !task.recurring => DeviceVerb::Probe,
        _ => DeviceVerb::Monitor,
    };
    let device = Device {
        id: task.device.clone(),
        agent: task.agent.kind.clone(),
        params: task.params.iter().cloned().collect(),
        provides_unfencing: false,
    };
    let call = DeviceCall {
        call: run.0,
        device,
        verb,
        timeout_ms: task.timeout_ms,
    };
    fencer::Event::Command(Box::new(fencer::Command::Device(call)))
}

/// Converts the result of a device call into an executor event. // rules/cluster §14.2
pub fn device_result_event(call: u64, result: Result<i32, Failure>) -> executor::Event {
    let outcome = match result {
        Ok(rc) => executor::Outcome::done(rc),
        Err(reason @ Failure::TimedOut(_)) => {
            executor::Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, reason.to_string())
        }
        Err(reason @ Failure::NoSecret(_)) => executor::Outcome::failed(
            ExecStatus::NoSecrets,
            OcfExit::NOT_CONFIGURED,
            reason.to_string(),
        ),
        Err(reason) => {
            executor::Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason.to_string())
        }
    };
    executor::Event::Ended(RunId(call), outcome)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    fn cib(resources: &str, constraints: &str) -> Cib {
        let text = format!(
            "<cib><configuration><crm_config/><nodes><node id=\"1\" uname=\"h1\"/>\
             <node id=\"2\" uname=\"h2\"/></nodes><resources>{resources}</resources>\
             <constraints>{constraints}</constraints></configuration><status/></cib>"
        );
        Cib::parse(text, &Limits::default()).expect("valid XML")
    }

    fn names(event: &fencer::Event) -> Vec<String> {
        let fencer::Event::Configured { devices, .. } = event else {
            panic!("not configured")
        };
        devices.iter().map(|d| d.id.to_string()).collect()
    }

    // rules/cluster §16.1
    #[test]
    fn devices_are_known_unless_disabled_or_banned_here() {
        let resources = r#"
            <primitive id="a" class="stonith" type="fence_hook"/>
            <primitive id="b" class="stonith" type="fence_hook"><meta_attributes id="m">
              <nvpair id="r" name="target-role" value="Stopped"/></meta_attributes></primitive>
            <primitive id="c" class="stonith" type="fence_hook"/>
            <primitive id="d" class="ocf" provider="systole" type="Dummy"/>"#;
        let bans = r#"<rsc_location id="l" rsc="c" node="h1" score="-INFINITY"/>"#;
        let cib = cib(resources, bans);
        assert_eq!(
            names(&fencer_config_event(
                &cib,
                &"h1".into(),
                &policy::Input::at(0),
                |_| 0
            )),
            ["a"]
        );
        assert_eq!(
            names(&fencer_config_event(
                &cib,
                &"h2".into(),
                &policy::Input::at(0),
                |_| 0
            )),
            ["a", "c"]
        );
    }

    #[test]
    fn device_proves_loss_only_of_its_targets() {
        let device = |listed: &str| {
            let params = match listed {
                "" => String::new(),
                listed => format!(
                    r#"<instance_attributes id="i"><nvpair id="l" name="pcmk_host_list" value="{listed}"/></instance_attributes>"#
                ),
            };
            cib(
                &format!(
                    r#"<primitive id="a" class="stonith" type="fence_hook">{params}</primitive>"#
                ),
                "",
            )
        };
        let proves = |cib: &Cib, me: &str| {
            let others = ["h1", "h2"].map(NodeName::from);
            let others = others.iter().filter(|n| n.as_str() != me);
            can_be_fenced_by_peer(cib, &me.into(), others, &policy::Input::at(0))
        };
        assert!(proves(&device(""), "h1"));
        assert!(proves(&device("h1"), "h1"));
        assert!(!proves(&device("h1"), "h2"));
        assert!(!proves(&cib("", ""), "h1"));
    }

    #[test]
    fn watchdog_wait_covers_lease_and_node_timeout() {
        let waits = |option: &str, device: &str| {
            let text = format!(
                "<cib><configuration><crm_config><cluster_property_set id=\"o\"><nvpair id=\"w\" \
                 name=\"stonith-watchdog-timeout\" value=\"{option}\"/></cluster_property_set></crm_config><nodes>\
                 <node id=\"1\" uname=\"h1\"/></nodes><resources>{device}</resources></configuration><status>\
                 <node_state id=\"1\" uname=\"h1\" watchdog-ms=\"5000\"/>\
                 <node_state id=\"2\" uname=\"h2\" watchdog-ms=\"8000\"/>\
                 <node_state id=\"3\" uname=\"h3\" watchdog-ms=\"0\"/>\
                 <node_state id=\"4\" uname=\"h4\" watchdog-ms=\"5000\" lets-go=\"false\"/></status></cib>"
            );
            let cib = Cib::parse(text, &Limits::default()).expect("valid XML");
            match fencer_config_event(&cib, &"h1".into(), &policy::Input::at(0), |_| 1_000) {
                fencer::Event::Configured {
                    watchdogs, devices, ..
                } => {
                    assert!(devices.is_empty());
                    let waits = watchdogs.iter().map(|(name, ms)| format!("{name} {ms}"));
                    waits.collect::<Vec<_>>().join(" ")
                }
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(waits("6s", ""), "h1 7000 h2 9000");
        assert_eq!(waits("-1", ""), "h1 11000 h2 17000");
        assert_eq!(waits("0", ""), "");
        let device = r#"<primitive id="watchdog" class="stonith" type="fence_watchdog"><instance_attributes id="i">
            <nvpair id="l" name="pcmk_host_list" value="h2"/></instance_attributes></primitive>"#;
        assert_eq!(waits("10s", device), "h2 11000");
    }
}
