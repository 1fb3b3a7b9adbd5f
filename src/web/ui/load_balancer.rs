//! Resource page tiles for real servers, as each node sees them, and for VRRP state.

use std::net::SocketAddr;

use maud::{Html, html};

use super::components::{crm_message, node_link, tile};
use crate::balance::status::VirtualServerState;
use crate::i18n::Locale;
use crate::vrrp::status::SpeakerState;
use systole_admin::show::service_states::{LoadBalancerStates, PerNodeStatus};
use systole_admin::show::virtual_server::{format_age, format_real_server};

/// Renders a tile for each virtual server and each VRRP speaker.
pub(super) fn render_tiles(locale: Locale, states: &LoadBalancerStates) -> Html {
    html! {
        @for (reports, servers) in &states.virtual_servers { (virtual_server_tile(locale, reports, servers, states.now_s)) }
        @for reports in &states.speakers { (speaker_tile(locale, reports, states.now_s)) }
    }
}

/// Renders a row per real server and a column per node.
fn virtual_server_tile(
    locale: Locale,
    reports: &PerNodeStatus<VirtualServerState>,
    servers: &[SocketAddr],
    now_s: i64,
) -> Html {
    let all = reports.nodes.iter();
    let reporting = all.filter_map(|(node, status)| Some((node, status.as_ref()?)));
    let reporting: Vec<(&String, &VirtualServerState)> = reporting.collect();
    let quorum = |status: &VirtualServerState| match (status.quorum, status.sorry) {
        (true, _) => locale.has_quorum().to_string(),
        (false, Some(at)) => locale.using_sorry_server(&at.to_string()).to_string(),
        (false, None) => locale.no_quorum_of_servers().to_string(),
    };
    let table = html! {
        table {
            thead { tr {
                th scope="col" { (locale.server()) }
                @for (from, _) in &reporting { th scope="col" { (locale.seen_from_node(&node_link(from))) } }
            } }
            tbody {
                @for at in servers {
                    tr {
                        th scope="row" { (at) }
                        @for (_, status) in &reporting {
                            td {
                                @if let Some(server) = status.servers.iter().find(|it| it.at == *at) {
                                    (crm_message(&format_real_server(server, now_s)))
                                }
                            }
                        }
                    }
                }
                tr {
                    th scope="row" { (locale.server_quorum()) }
                    @for (_, status) in &reporting { td { (quorum(status)) } }
                }
            }
        }
    };
    let id = format!("servers-{}", reports.id);
    html! { @if !reporting.is_empty() { (tile(&id, locale.real_servers(), &reports.id, &table)) } }
}

fn speaker_tile(locale: Locale, reports: &PerNodeStatus<SpeakerState>, now_s: i64) -> Html {
    let all = reports.nodes.iter();
    let reporting = all.filter_map(|(on, status)| Some((on, status.as_ref()?)));
    html! {
        @for (on, status) in reporting {
            (tile("vrrp", "VRRP", &reports.id, &html! {
                dl.facts {
                    dt { (node_link(on)) }
                    dd { (locale.vrrp_state(&status.state, &format_age(now_s - status.since_s), status.priority)) }
                    @if let Some(master) = status.master {
                        dt { (locale.vrrp_master()) }
                        dd {
                            @match status.master_priority {
                                Some(priority) => { (locale.with_priority(&master.to_string(), priority)) }
                                None => { (master) }
                            }
                        }
                    }
                }
            }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renders_a_column_per_node_and_escapes_reasons() {
        let status = r#"{"plane":"ipvs","quorum":false,"sorry":"10.0.0.9:80","servers":[{"at":"10.0.0.1:80","weight":0,"of":1,
            "trouble":{"check":"HTTP_GET","why":"<b>500</b>","since_s":40}}]}"#;
        let states = LoadBalancerStates {
            virtual_servers: vec![(
                PerNodeStatus {
                    id: "lb".into(),
                    nodes: vec![
                        ("n1".into(), VirtualServerState::read(status)),
                        ("n2".into(), None),
                    ],
                },
                vec!["10.0.0.1:80".parse().expect("an address")],
            )],
            speakers: vec![PerNodeStatus {
                id: "gw".into(),
                nodes: vec![(
                    "n2".into(),
                    SpeakerState::read(
                        r#"{"state":"backup","since_s":70,"priority":100,"master":"192.0.2.7","master_priority":110}"#,
                    ),
                )],
            }],
            now_s: 100,
        };
        let page = render_tiles(Locale::En, &states).into_string();
        assert!(
            page.contains("down for 1m (HTTP_GET: &lt;b&gt;500&lt;/b&gt;)"),
            "{page}"
        );
        assert!(
            page.contains("no, using sorry server 10.0.0.9:80"),
            "{page}"
        );
        assert_eq!(page.matches("scope=\"col\"").count(), 2, "{page}");
        assert!(page.contains("backup for 30s, priority 100"), "{page}");
        assert!(page.contains("192.0.2.7, priority 110"), "{page}");
    }
}
