//! Two nodes without a witness: raft wants the peer dead and the fencer sees to it; while that is undecided, what runs here
//! goes on; and the coordinator hears how the loss was proven.

use crate::cib::Cib;
use crate::coordinator;
use crate::fencer;
use crate::graph::Task;
use crate::policy;
use crate::raft::TwoNodePhase as Phase;
use crate::terms::{NodeId, NodeName};
use crate::xml::Element;

use super::devices;

/// The name of raft as a client of the fencer.
const CLIENT: &str = "two-node";
/// Of two nodes that hear each other no more, the one that led shoots first, unless the configuration decides it: this is
/// how long the other one waits, in milliseconds. It must exceed what a real device takes to log in and cut the power.
const HEAD_START_MS: u64 = 10_000;
/// Where the configuration names no time for a fence device, in milliseconds.
const USUAL_MS: u64 = 60_000;

/// What the fencer is asked: what the policy would want if the peer were lost, its delay included.
pub(crate) fn request(
    cib: &Cib,
    input: &policy::Input,
    peer: NodeId,
    name: &NodeName,
    (number, led): (u64, bool),
) -> fencer::Request {
    let lost = coordinator::without(cib, peer);
    let graph = policy::schedule(lost.root(), input).graph;
    let wanted = graph
        .synapses
        .iter()
        .map(|synapse| &synapse.action)
        .find(|a| a.task == Task::Fence && a.node.as_ref().is_some_and(|n| n.name == *name));
    let meta = |name| wanted.and_then(|action| action.meta(name));
    let action = wanted.and_then(|action| action.fencing_op());
    let delay_ms = match crate::terms::span::ms_or_zero(meta("priority_fencing_delay")) {
        0 if led && !race_is_decided(cib) => HEAD_START_MS,
        ms => ms,
    };
    fencer::Request {
        term: None,
        target: name.clone(),
        action: action.unwrap_or(fencer::Action::Reboot),
        timeout_ms: match graph.fencing_timeout.ms {
            0 => USUAL_MS,
            ms => ms,
        },
        delay: match delay_ms {
            0 => fencer::Delay::None,
            ms => fencer::Delay::Add(ms),
        },
        client: CLIENT.into(),
        allow_self: false,
        tag: format!("{CLIENT}-{number}"),
        tolerance_ms: 0,
    }
}

/// Whether the configuration says who is later. // rules/cluster §16.4
fn race_is_decided(cib: &Cib) -> bool {
    let by_priority = devices::option(cib, &["priority-fencing-delay"]);
    let named = |pair: &Element| {
        let name = pair.get("name").unwrap_or_default();
        matches!(name, "pcmk_delay_base" | "pcmk_delay_max")
    };
    crate::terms::span::ms_or_zero(by_priority.as_deref()) > 0
        || cib
            .section("resources")
            .into_iter()
            .flat_map(Element::descendants)
            .filter(|e| e.is("primitive") && e.get("class") == Some("stonith"))
            .flat_map(Element::descendants)
            .any(|e| e.is("nvpair") && named(e))
}

/// How a fencing that raft asked for has ended: which, who did it or why that is not known, and whether a person says so.
/// None for what somebody else asked for.
pub(crate) fn ended(
    request: &fencer::Request,
    outcome: &fencer::Outcome,
) -> Option<(u64, Result<String, String>, bool)> {
    let number = request.tag.strip_prefix(CLIENT)?;
    let number = number.strip_prefix('-')?.parse().ok()?;
    let by = outcome.delegate.as_deref();
    let result = match &outcome.result {
        Ok(()) => Ok(by.unwrap_or("a fence device").to_owned()),
        Err(why) => Err(why.to_string()),
    };
    Some((number, result, by == Some(fencer::A_HUMAN)))
}

/// Whether a node goes on with what it runs although nobody grants it a lease: as long as it is not known which of the two
/// is dead, and as the only voter. The peer takes over nothing before it has fenced this node.
pub(crate) fn goes_on(phase: Phase) -> bool {
    matches!(
        phase,
        Phase::Together | Phase::Fencing | Phase::Deciding | Phase::Alone
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    fn cib(options: &str, device: &str) -> Cib {
        let node = |id: u8, name: &str| {
            format!(
                "<node_state id=\"{id}\" uname=\"{name}\" in_ccm=\"1\" crmd=\"1\" join=\"member\" expected=\"member\">\
                 <lrm id=\"{id}\"><lrm_resources/></lrm></node_state>"
            )
        };
        let text = format!(
            "<cib have-quorum=\"1\" dc-uuid=\"1\"><configuration><crm_config><cluster_property_set id=\"o\">\
             <nvpair id=\"s\" name=\"stonith-enabled\" value=\"true\"/>{options}</cluster_property_set></crm_config>\
             <nodes><node id=\"1\" uname=\"h1\"/><node id=\"2\" uname=\"h2\"/></nodes><resources>\
             <primitive id=\"f\" class=\"stonith\" type=\"fence_hook\">{device}</primitive></resources><constraints/>\
             </configuration><status>{}{}</status></cib>",
            node(1, "h1"),
            node(2, "h2"),
        );
        Cib::parse(text, &Limits::default()).expect("the test's XML is right")
    }

    fn asked(cib: &Cib, led: bool) -> fencer::Request {
        request(
            cib,
            &policy::Input::at(1_700_000_000),
            NodeId(2),
            &"h2".into(),
            (7, led),
        )
    }

    #[test]
    fn who_led_shoots_first_unless_the_configuration_decides() {
        let plain = cib("", "");
        assert_eq!(asked(&plain, false).delay, fencer::Delay::None);
        let later = asked(&plain, true);
        assert_eq!(later.delay, fencer::Delay::Add(HEAD_START_MS));
        assert_eq!(later.tag, "two-node-7");
        let by_device = "<instance_attributes id=\"i\"><nvpair id=\"d\" name=\"pcmk_delay_base\" value=\"2s\"/>\
                         </instance_attributes>";
        assert_eq!(asked(&cib("", by_device), true).delay, fencer::Delay::None);
    }

    #[test]
    fn the_policy_says_how_the_peer_is_fenced() {
        let off = "<nvpair id=\"a\" name=\"stonith-action\" value=\"off\"/>\
                   <nvpair id=\"t\" name=\"stonith-timeout\" value=\"33s\"/>";
        let request = asked(&cib(off, ""), false);
        assert_eq!(request.action, fencer::Action::Off);
        assert_eq!(request.timeout_ms, 33_000);
    }
}
