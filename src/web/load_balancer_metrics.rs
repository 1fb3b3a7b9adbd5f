//! Metrics of virtual servers and VRRP speakers. Every configured resource has a series for each
//! node, with 0 where the condition does not hold.

use std::net::SocketAddr;

use crate::balance::status::VirtualServerState;
use crate::counts::MetricFamily;
use crate::vrrp::status::SpeakerState;
use systole_admin::show::service_states::{LoadBalancerStates, PerNodeStatus};

/// All states of a VRRP speaker.
const SPEAKER_STATES: [&str; 4] = ["master", "backup", "contested", "fault"];

fn bool_value(yes: bool) -> f64 {
    f64::from(u8::from(yes))
}

/// Builds the metric families from the states that the nodes report.
pub(super) fn build_families(states: &LoadBalancerStates) -> Vec<MetricFamily> {
    let mut families = BalancerFamilies::new();
    for (reports, servers) in &states.virtual_servers {
        families.add_virtual_server(reports, servers);
    }
    for reports in &states.speakers {
        families.add_speaker(reports);
    }
    let BalancerFamilies {
        running,
        quorum,
        up,
        weight,
        state,
    } = families;
    vec![running, quorum, up, weight, state]
}

pub(super) fn pair_problems_family() -> MetricFamily {
    MetricFamily::gauge(
        "systole_pair_problems",
        "Number of problems of this host of a pair, by kind.",
    )
}

struct BalancerFamilies {
    running: MetricFamily,
    quorum: MetricFamily,
    up: MetricFamily,
    weight: MetricFamily,
    state: MetricFamily,
}

impl BalancerFamilies {
    fn new() -> Self {
        Self {
            running: MetricFamily::gauge(
                "systole_virtual_server_running",
                "Whether a node is health-checking the real servers of a virtual server.",
            ),
            quorum: MetricFamily::gauge(
                "systole_virtual_server_quorum",
                "Whether a node sees enough available real servers for the virtual server's \
                 quorum.",
            ),
            up: MetricFamily::gauge(
                "systole_real_server_up",
                "Whether a real server passes all health checks of a node.",
            ),
            weight: MetricFamily::gauge(
                "systole_real_server_weight",
                "Weight that a node gives a real server for new connections; 0 if it gets none.",
            ),
            state: MetricFamily::gauge(
                "systole_vrrp_state",
                "State of a VRRP speaker on its node; 1 for the current state.",
            ),
        }
    }

    fn add_virtual_server(
        &mut self,
        reports: &PerNodeStatus<VirtualServerState>,
        servers: &[SocketAddr],
    ) {
        for (node, status) in &reports.nodes {
            let labels = [("node", node.as_str()), ("resource", &reports.id)];
            let status = status.as_ref();
            self.running.add(&labels, bool_value(status.is_some()));
            let has_quorum = status.is_some_and(|it| it.quorum);
            self.quorum.add(&labels, bool_value(has_quorum));
            for at in servers {
                let mut all = status.iter().flat_map(|it| &it.servers);
                let server = all.find(|server| server.at == *at);
                let at = at.to_string();
                let labels = [labels[0], labels[1], ("server", &at)];
                let is_up = server.is_some_and(|it| it.trouble.is_none());
                self.up.add(&labels, bool_value(is_up));
                let weight = server.map_or(0, |it| it.weight);
                self.weight.add(&labels, f64::from(weight));
            }
        }
    }

    fn add_speaker(&mut self, reports: &PerNodeStatus<SpeakerState>) {
        for (node, status) in &reports.nodes {
            for state in SPEAKER_STATES {
                let labels = [
                    ("node", node.as_str()),
                    ("resource", &reports.id),
                    ("state", state),
                ];
                let is_current = status.as_ref().is_some_and(|it| it.state == state);
                self.state.add(&labels, bool_value(is_current));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::Cib;
    use crate::xml::{Limits, parse};
    use systole_admin::ops::facts::facts_of;

    #[test]
    fn configured_resources_have_series_before_any_report() {
        let text = "<cib validate-with='pacemaker-4.0' admin_epoch='0' epoch='1' num_updates='1'><configuration><crm_config/>\
            <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources><clone id='all'><primitive id='lb' \
            class='ocf' provider='systole' type='VirtualServer'><instance_attributes id='i'>\
            <nvpair id='i1' name='address' value='192.0.2.100 80'/>\
            <nvpair id='i2' name='config' value='real_server 10.0.0.1 80 { TCP_CHECK { } }'/></instance_attributes></primitive>\
            </clone><primitive id='gw' class='ocf' provider='systole' type='vrrp'/></resources><constraints/></configuration>\
            <status/></cib>";
        let cib = Cib::new(parse(text.as_bytes(), &Limits::CIB).expect("well-formed"));
        let text = crate::exposition::render_families(
            &build_families(&LoadBalancerStates::all(&facts_of(&cib))),
            crate::exposition::ExpositionFormat::Prometheus,
        );
        for line in [
            "systole_virtual_server_running{node=\"n2\",resource=\"lb\"} 0",
            "systole_virtual_server_quorum{node=\"n1\",resource=\"lb\"} 0",
            "systole_real_server_up{node=\"n1\",resource=\"lb\",server=\"10.0.0.1:80\"} 0",
            "systole_real_server_weight{node=\"n2\",resource=\"lb\",server=\"10.0.0.1:80\"} 0",
            "systole_vrrp_state{node=\"n1\",resource=\"gw\",state=\"contested\"} 0",
        ] {
            assert!(
                text.contains(&format!("{line}\n")),
                "{line} is not in\n{text}"
            );
        }
    }
}
