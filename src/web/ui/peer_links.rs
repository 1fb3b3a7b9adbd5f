//! Links to the same page on other nodes, shown when this node stops responding. Every page
//! contains these links in advance, because the browser cannot fetch them once this node is lost.
//! For a user with a session, the links are buttons that post a handover ticket to the other node.

use std::net::IpAddr;

use maud::{Html, html};

use super::components::{isolated_name, shell_command};
use super::snapshot::PageContext;
use crate::auth::{HANDOVER_PATH, WebRequest};

/// Maximum number of nodes linked.
const MAX_LINKED_NODES: usize = 4;

/// A member of the cluster.
struct PeerNode<'m> {
    name: &'m str,
    /// The member's addresses, one per network, in the same network order for every member.
    addresses: Vec<IpAddr>,
}

/// Renders links to the same view on other nodes, suited to how this browser connects.
pub(super) fn render_links(request: &WebRequest, context: Option<&PageContext>) -> Html {
    // A browser behind the proxy does not connect to nodes itself.
    let status = context
        .filter(|context| context.readable_cib.is_none() && !request.is_proxied())
        .map(PageContext::status);
    let (mut own, mut others) = (None, Vec::new());
    for it in status.into_iter().flat_map(|status| &status.members) {
        let node = PeerNode {
            name: it.name.as_str(),
            addresses: it.addresses.iter().map(|at| at.ip()).collect(),
        };
        if status.is_some_and(|status| status.me == it.id) {
            own = Some(node);
        } else if it.role.runs_resources() && others.len() < MAX_LINKED_NODES {
            others.push(node);
        }
    }
    let (locale, path_and_query) = (request.locale, &request.path_and_query);
    let ticket = request.handover_ticket();
    let links = html! {
        @for (at, it) in others.iter().enumerate() {
            @if at > 0 { (locale.list_separator()) }
            @let host = peer_host(request.host(), own.as_ref(), it);
            @if ticket.is_some() {
                button formaction=(format!("https://{host}{HANDOVER_PATH}")) { (isolated_name(it.name)) }
            } @else {
                a href=(format!("https://{host}{}", locale.switch_path(path_and_query))) { (isolated_name(it.name)) }
            }
        }
    };
    html! {
        @match (others.first(), ticket) {
            (None, _) => p { (locale.page_on_other_nodes()) },
            (Some(_), Some(ticket)) => form method="post" {
                input type="hidden" name="ticket" value=(ticket.0);
                input type="hidden" name="to" value=(locale.switch_path(path_and_query));
                p { (locale.same_page_on(&links)) }
            },
            (Some(_), None) if request.is_remote() => p { (locale.same_page_on(&links)) },
            (Some(other), None) => p { (locale.page_on_another_node(&shell_command(&format!("ssh -L 9664:localhost:9664 {}", other.name)))) },
        }
    }
}

/// Returns the host and port by which this browser reaches another member, assuming that it reaches
/// all members the same way.
fn peer_host(requested: &str, own: Option<&PeerNode<'_>>, other: &PeerNode<'_>) -> String {
    let end = requested
        .rfind(':')
        .filter(|at| !requested[*at..].contains(']'));
    let (host, port) = requested.split_at(end.unwrap_or(requested.len()));
    let own_name = own.map(|own| own.name.to_lowercase());
    let requested_name = host.to_lowercase();
    let domain = own_name.and_then(|own| requested_name.strip_prefix(&own).map(str::to_owned));
    if let Some(domain) = domain.filter(|rest| rest.is_empty() || rest.starts_with('.')) {
        return format!("{}{domain}{port}", other.name);
    }
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let network = own.and_then(|own| own.addresses.iter().position(|at| Some(*at) == ip));
    let address = other.addresses.get(network.unwrap_or(0));
    match address.or(other.addresses.first()) {
        Some(IpAddr::V6(ip)) => format!("[{ip}]{port}"),
        Some(IpAddr::V4(ip)) => format!("{ip}{port}"),
        None => format!("{}{port}", other.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_use_the_same_address_form_as_the_request() {
        let node = |name, addresses: [&str; 2]| PeerNode {
            name,
            addresses: addresses.map(|it| it.parse().expect("an address")).into(),
        };
        let own = node("h1", ["10.0.0.1", "fd00::1"]);
        let other = node("h2", ["10.0.0.2", "fd00::2"]);
        for (requested, address) in [
            ("10.0.0.1:7630", "10.0.0.2:7630"),
            ("[fd00::1]:7630", "[fd00::2]:7630"),
            ("H1.example.org:7630", "h2.example.org:7630"),
            ("h1", "h2"),
            ("h10:7630", "10.0.0.2:7630"),
            ("ha.example.org:7630", "10.0.0.2:7630"),
        ] {
            assert_eq!(
                peer_host(requested, Some(&own), &other),
                address,
                "{requested}"
            );
        }
    }
}
