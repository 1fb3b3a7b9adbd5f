//! Two-node mode without a witness. Raft requests fencing of the peer and the fencer performs it.
//! Local resources keep running until the fencing result is known, and the coordinator is then told
//! how the loss was proven.

use crate::cib::Cib;
use crate::coordinator;
use crate::fencer;
use crate::graph::Task;
use crate::policy;
use crate::raft::TwoNodePhase as Phase;
use crate::terms::{NodeId, NodeName};
use crate::xml::Element;

/// The client name that Raft uses with the fencer.
const RAFT_FENCING_CLIENT: &str = "two-node";
/// Fencing delay in milliseconds that lets the former leader win a fence race, unless the
/// configuration sets its own delays. It must exceed the time that a real device takes to log in
/// and cut the power.
const HEAD_START_MS: u64 = 10_000;
/// Default fencing timeout, in milliseconds.
const DEFAULT_FENCING_TIMEOUT_MS: u64 = 60_000;

/// Builds the fencing request that the policy engine would schedule if the peer were lost,
/// including its delay.
pub(crate) fn build_fence_request(
    cib: &Cib,
    input: &policy::Input,
    peer: NodeId,
    name: &NodeName,
    (number, peer_was_leader): (u64, bool),
) -> fencer::Request {
    let lost = coordinator::with_node_lost(cib, peer);
    let graph = policy::schedule(lost.root(), input).graph;
    let fence_action = graph
        .synapses
        .iter()
        .map(|synapse| &synapse.action)
        .find(|a| a.task == Task::Fence && a.node.as_ref().is_some_and(|n| n.name == *name));
    let meta = |name| fence_action.and_then(|action| action.meta(name));
    let action = fence_action.and_then(|action| action.fencing_op());
    let delay_ms = match crate::terms::span::ms_or_zero(meta("priority_fencing_delay")) {
        0 if peer_was_leader && !has_fence_race_delays(cib, input) => HEAD_START_MS,
        ms => ms,
    };
    fencer::Request {
        term: None,
        target: name.clone(),
        action: action.unwrap_or(fencer::Action::Reboot),
        timeout_ms: match graph.fencing_timeout.ms {
            0 => DEFAULT_FENCING_TIMEOUT_MS,
            ms => ms,
        },
        delay: match delay_ms {
            0 => fencer::PriorityDelay::None,
            ms => fencer::PriorityDelay::Add(ms),
        },
        client: RAFT_FENCING_CLIENT.into(),
        allow_self: false,
        tag: format!("{RAFT_FENCING_CLIENT}-{number}"),
        tolerance_ms: 0,
    }
}

/// Whether the configuration sets delays that decide a fence race. // rules/cluster §16.4
fn has_fence_race_delays(cib: &Cib, input: &policy::Input) -> bool {
    let options = policy::EffectiveOptions::evaluate(cib, input);
    let is_delay_param = |pair: &Element| {
        let name = pair.get("name").unwrap_or_default();
        matches!(name, "pcmk_delay_base" | "pcmk_delay_max")
    };
    options.span_ms("priority-fencing-delay") > 0
        || cib
            .section("resources")
            .into_iter()
            .flat_map(Element::descendants)
            .filter(|e| e.is("primitive") && e.get("class") == Some("stonith"))
            .flat_map(Element::descendants)
            .any(|e| e.is("nvpair") && is_delay_param(e))
}

/// Returns the result of fencing that Raft requested: the request number, the delegate or error,
/// and whether it was confirmed manually. Returns `None` for other clients' requests.
pub fn raft_fencing_result(
    request: &fencer::Request,
    outcome: &fencer::Outcome,
) -> Option<(u64, Result<String, String>, bool)> {
    let number = request.tag.strip_prefix(RAFT_FENCING_CLIENT)?;
    let number = number.strip_prefix('-')?.parse().ok()?;
    let delegate = outcome.delegate.as_deref();
    let result = match &outcome.result {
        Ok(()) => Ok(delegate.unwrap_or("a fence device").to_owned()),
        Err(reason) => Err(reason.to_string()),
    };
    Some((
        number,
        result,
        delegate == Some(fencer::MANUAL_CONFIRMATION_DELEGATE),
    ))
}

/// Whether this node keeps its resources running without a lease. It does so while it is unknown
/// which of the two nodes is down, and while this node is the only voter. This is safe because the
/// peer does not take over any resource until it has fenced this node.
pub(crate) fn keeps_resources_running(phase: Phase) -> bool {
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
        Cib::parse(text, &Limits::default()).expect("valid XML")
    }

    fn request_for(cib: &Cib, peer_was_leader: bool) -> fencer::Request {
        build_fence_request(
            cib,
            &policy::Input::at(1_700_000_000),
            NodeId(2),
            &"h2".into(),
            (7, peer_was_leader),
        )
    }

    #[test]
    fn former_leader_fences_first_unless_delays_are_configured() {
        let plain = cib("", "");
        assert_eq!(
            request_for(&plain, false).delay,
            fencer::PriorityDelay::None
        );
        let later = request_for(&plain, true);
        assert_eq!(later.delay, fencer::PriorityDelay::Add(HEAD_START_MS));
        assert_eq!(later.tag, "two-node-7");
        let by_device = "<instance_attributes id=\"i\"><nvpair id=\"d\" name=\"pcmk_delay_base\" value=\"2s\"/>\
                         </instance_attributes>";
        assert_eq!(
            request_for(&cib("", by_device), true).delay,
            fencer::PriorityDelay::None
        );
    }

    #[test]
    fn peer_fencing_uses_configured_action_and_timeout() {
        let off = "<nvpair id=\"a\" name=\"stonith-action\" value=\"off\"/>\
                   <nvpair id=\"t\" name=\"stonith-timeout\" value=\"33s\"/>";
        let request = request_for(&cib(off, ""), false);
        assert_eq!(request.action, fencer::Action::Off);
        assert_eq!(request.timeout_ms, 33_000);
    }
}
