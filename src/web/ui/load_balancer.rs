//! Resource page tiles for real servers, as each node sees them, and for VRRP state.

use std::net::SocketAddr;

use maud::{Markup, html};

use super::components::{crm_message, node_link, tile};
use crate::balance::status::Picture;
use crate::i18n::Locale;
use crate::vrrp::status::Story;
use systole_admin::show::service_states::{LoadBalancerStates, PerNodeStatus};
use systole_admin::show::virtual_server::{ago, of_server};

/// Renders a tile for each virtual server and each VRRP speaker.
pub(super) fn render_tiles(say: Locale, states: &LoadBalancerStates) -> Markup {
    html! {
        @for (said, servers) in &states.virtual_servers { (virtual_server_tile(say, said, servers, states.now_s)) }
        @for said in &states.speakers { (speaker_tile(say, said, states.now_s)) }
    }
}

/// Renders a row per real server and a column per node.
fn virtual_server_tile(
    say: Locale,
    said: &PerNodeStatus<Picture>,
    servers: &[SocketAddr],
    now_s: i64,
) -> Markup {
    let all = said.nodes.iter();
    let seen = all.filter_map(|(node, picture)| Some((node, picture.as_ref()?)));
    let seen: Vec<(&String, &Picture)> = seen.collect();
    let quorum = |picture: &Picture| match (picture.quorum, picture.sorry) {
        (true, _) => say.has_quorum().to_string(),
        (false, Some(at)) => say.sorry_serves(&at.to_string()).to_string(),
        (false, None) => say.no_quorum_of_servers().to_string(),
    };
    let table = html! {
        table {
            thead { tr {
                th scope="col" { (say.server()) }
                @for (from, _) in &seen { th scope="col" { (say.seen_from_node(&node_link(from))) } }
            } }
            tbody {
                @for at in servers {
                    tr {
                        th scope="row" { (at) }
                        @for (_, picture) in &seen {
                            td {
                                @if let Some(server) = picture.servers.iter().find(|it| it.at == *at) {
                                    (crm_message(&of_server(server, now_s)))
                                }
                            }
                        }
                    }
                }
                tr {
                    th scope="row" { (say.server_quorum()) }
                    @for (_, picture) in &seen { td { (quorum(picture)) } }
                }
            }
        }
    };
    let id = format!("servers-{}", said.id);
    html! { @if !seen.is_empty() { (tile(&id, say.real_servers(), &said.id, &table)) } }
}

fn speaker_tile(say: Locale, said: &PerNodeStatus<Story>, now_s: i64) -> Markup {
    let all = said.nodes.iter();
    let told = all.filter_map(|(on, story)| Some((on, story.as_ref()?)));
    html! {
        @for (on, story) in told {
            (tile("vrrp", "VRRP", &said.id, &html! {
                dl.facts {
                    dt { (node_link(on)) }
                    dd { (say.vrrp_state(&story.state, &ago(now_s - story.since_s), story.priority)) }
                    @if let Some(master) = story.master {
                        dt { (say.vrrp_master()) }
                        dd {
                            @match story.master_priority {
                                Some(priority) => { (say.with_priority(&master.to_string(), priority)) }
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
        let picture = r#"{"plane":"ipvs","quorum":false,"sorry":"10.0.0.9:80","servers":[{"at":"10.0.0.1:80","weight":0,"of":1,
            "trouble":{"check":"HTTP_GET","why":"<b>500</b>","since_s":40}}]}"#;
        let states = LoadBalancerStates {
            virtual_servers: vec![(
                PerNodeStatus {
                    id: "lb".into(),
                    nodes: vec![("n1".into(), Picture::read(picture)), ("n2".into(), None)],
                },
                vec!["10.0.0.1:80".parse().expect("an address")],
            )],
            speakers: vec![PerNodeStatus {
                id: "gw".into(),
                nodes: vec![(
                    "n2".into(),
                    Story::read(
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
