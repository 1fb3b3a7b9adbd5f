//! Translates the configuration and the executor's device calls into fencer events.

use crate::cib::Cib;
use crate::cib::config::options;
use crate::executor::{self, DeviceTask, RunId};
use crate::fencer::{self, Device, DeviceCall, DeviceVerb, Failure};
use crate::policy;
use crate::terms::{ExecStatus, NodeName, OcfExit, Verb};
use systole_protocol::fencer::config::{Config, read_config};
pub(crate) use systole_protocol::fencer::config::{sbd_slots, usable_devices, watchdog_deadlines};

/// Returns the devices, levels and node attributes for this node's fencer.
pub(crate) fn fencer_config_event(
    cib: &Cib,
    me: &NodeName,
    input: &policy::Input,
    lease_ms: impl Fn(&NodeName) -> u64,
) -> fencer::Event {
    let Config {
        devices,
        levels,
        node_attributes,
        watchdogs,
        slots,
    } = read_config(cib, me, input, lease_ms);
    fencer::Event::Configured {
        devices,
        levels,
        node_attributes,
        watchdogs,
        slots,
    }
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

/// Whether fencing is enabled, ignoring sets with a rule. A node acts on `EffectiveOptions`.
pub fn fencing_enabled(cib: &Cib) -> bool {
    options::boolean(cib, "fencing-enabled")
}

/// Returns the first of these options that is set, ignoring sets with a rule. A node acts on
/// `EffectiveOptions`.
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
