//! Formats the status of virtual servers and VRRP speakers as text. Each node publishes the
//! status of its own instances in node attributes. // spec keepalived §9.6

use crate::{
    balance::{
        config::{self, VirtualServerConfig},
        director,
        status::{Server, VirtualServerState},
    },
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, Rsc},
    },
    terms::span,
    vrrp::status::SpeakerState,
};

/// Maximum number of servers listed by name; the rest are counted.
const MAX_LISTED_SERVERS: usize = 3;

/// Whether the resource runs one or more virtual servers.
pub(crate) fn is_virtual_server(rsc: &Rsc) -> bool {
    uses_builtin_agent(rsc, "VirtualServer") || is_director(rsc)
}

/// Whether the resource has a list of virtual servers.
pub(crate) fn is_director(rsc: &Rsc) -> bool {
    uses_builtin_agent(rsc, director::AGENT)
}

/// A virtual server as it is configured.
pub(crate) struct ConfiguredServer {
    pub(crate) name: String,
    address: String,
    config: String,
}

impl ConfiguredServer {
    pub(crate) fn parse(&self) -> Option<VirtualServerConfig> {
        config::read(&self.address, &self.config).ok()
    }
}

/// Returns the virtual servers of a resource that runs any.
pub(crate) fn configured_servers(facts: &Facts, rsc: RscIdx) -> Vec<ConfiguredServer> {
    let it = &facts.rscs[rsc];
    let params = facts.params(rsc, it.active.first().copied().filter(|_| is_director(it)));
    let text = |name: &str| params.get(name).unwrap_or_default();
    let server = |name: &str, address: &str, config: &str| ConfiguredServer {
        name: name.into(),
        address: address.into(),
        config: config.into(),
    };
    if !is_director(it) {
        return vec![server(it.xml_id.as_str(), text("address"), text("config"))];
    }
    let members = director::LISTS
        .iter()
        .flat_map(|list| director::members(text(list)).unwrap_or_default());
    members
        .map(|it| server(it.name, it.address, it.config))
        .collect()
}

/// Counts a director's virtual servers, and describes the first that are impaired.
fn format_director_status(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> String {
    let (all, mut serving, mut impaired) = (configured_servers(facts, rsc), 0, Vec::new());
    for ConfiguredServer { name, .. } in &all {
        let status = facts.nodes[node]
            .attributes
            .get(&VirtualServerState::attribute(name));
        let Some(status) = status.and_then(VirtualServerState::read) else {
            impaired.push(format!("{name} (no status)"));
            continue;
        };
        serving += usize::from(status.quorum);
        if !status.quorum
            || status
                .servers
                .iter()
                .any(|it| it.drained || it.trouble.is_some())
        {
            let place = if status.quorum { impaired.len() } else { 0 };
            impaired.insert(
                place,
                format!(
                    "{name} ({})",
                    format_virtual_server_status(&status, facts.now_s)
                ),
            );
        }
    }
    let count = format!("{serving} of {} virtual servers have quorum", all.len());
    let problem = facts.nodes[node].attributes.get(&format!(
        "{}{}",
        director::PROBLEM_ATTRIBUTE,
        facts.rscs[rsc].xml_id
    ));
    let impaired = (!impaired.is_empty()).then(|| join_truncated(&impaired));
    problem
        .into_iter()
        .chain(impaired.as_deref())
        .fold(count, |all, it| all + "; " + it)
}

/// Whether the resource is a VRRP speaker.
pub(crate) fn is_speaker(rsc: &Rsc) -> bool {
    uses_builtin_agent(rsc, "vrrp")
}

fn uses_builtin_agent(rsc: &Rsc, kind: &str) -> bool {
    let agent = &rsc.agent;
    rsc.is_primitive() && agent.provider.as_deref() == Some("systole") && &*agent.kind == kind
}

/// Returns the status of this virtual server on each online node.
pub(crate) fn virtual_server_statuses(
    facts: &Facts,
    id: &str,
) -> Vec<(NodeIdx, VirtualServerState)> {
    parse_node_statuses(
        facts,
        &VirtualServerState::attribute(id),
        VirtualServerState::read,
    )
}

/// Returns the status of this VRRP speaker on each online node.
pub(crate) fn speaker_statuses(facts: &Facts, id: &str) -> Vec<(NodeIdx, SpeakerState)> {
    parse_node_statuses(facts, &SpeakerState::attribute(id), SpeakerState::read)
}

fn parse_node_statuses<T>(
    facts: &Facts,
    name: &str,
    read: fn(&str) -> Option<T>,
) -> Vec<(NodeIdx, T)> {
    let nodes = facts.node_order.iter().copied();
    let up = nodes.filter(|node| facts.nodes[*node].online);
    up.filter_map(|node| Some((node, read(facts.nodes[node].attributes.get(name)?)?)))
        .collect()
}

/// Returns a primitive's status on a node where it runs, as a phrase without final punctuation.
pub(crate) fn state_on(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> Option<String> {
    let it = &facts.rscs[rsc];
    if !it.active.contains(&node) {
        return None;
    }
    let id = it.xml_id.as_str();
    if is_director(it) {
        return Some(format_director_status(facts, rsc, node));
    }
    if is_virtual_server(it) {
        let mut all = virtual_server_statuses(facts, id).into_iter();
        let (_, server) = all.find(|(of, _)| *of == node)?;
        return Some(format_virtual_server_status(&server, facts.now_s));
    }
    if is_speaker(it) {
        let mut all = speaker_statuses(facts, id).into_iter();
        let (_, speaker) = all.find(|(of, _)| *of == node)?;
        return Some(format_speaker_status(&speaker));
    }
    None
}

/// Returns the status lines under a clone. Each virtual server or speaker gets one line per node.
pub(super) fn clone_status_lines(facts: &Facts, clone: RscIdx) -> Vec<String> {
    let leaves = facts.leaves(clone);
    let is_single_primitive = leaves
        .iter()
        .all(|leaf| facts.rscs[*leaf].xml_id == facts.rscs[leaves[0]].xml_id);
    let nodes = facts.node_order.iter().copied();
    let lines = nodes.flat_map(|node| {
        let name = &facts.nodes[node].name;
        leaves.iter().filter_map(move |leaf| {
            let state = state_on(facts, *leaf, node)?;
            Some(match is_single_primitive {
                true => format!("{name}: {state}"),
                false => format!("{name}: {}: {state}", facts.rscs[*leaf].xml_id),
            })
        })
    });
    lines.collect()
}

/// Formats a virtual server's status, for example: `2 of 3 servers, weight 4 of 5 (quorum 2), ipvs;
/// 10.0.2.1:80 down for 4m (TCP_CHECK: refused)`.
pub(crate) fn format_virtual_server_status(status: &VirtualServerState, now_s: i64) -> String {
    let servers = &status.servers;
    let mut unavailable = describe_down_servers(servers, now_s);
    unavailable.extend(describe_drained_servers(servers));
    if status.quorum {
        let serving = servers.iter().filter(|it| it.weight > 0).count();
        let (weight, all) = weights(status);
        let mut parts = vec![format!(
            "{serving} of {} servers, weight {weight} of {all} (quorum {}), {}",
            servers.len(),
            status.needs,
            status.plane
        )];
        parts.extend(unavailable);
        return parts.join("; ");
    }
    if unavailable.is_empty() {
        let (weight, all) = weights(status);
        let needs = status.needs;
        unavailable.push(format!("weight {weight} of {all} (quorum {needs})"));
    }
    let sorry = status.sorry.map(|at| format!(", sorry server {at}"));
    format!(
        "no quorum: {}{}",
        unavailable.join("; "),
        sorry.unwrap_or_default()
    )
}

/// Returns the effective weight and the configured weight of all real servers.
pub(crate) fn weights(status: &VirtualServerState) -> (u64, u64) {
    let sum = |weight: fn(&Server) -> u32| {
        let weights = status.servers.iter().map(|it| u64::from(weight(it)));
        weights.sum::<u64>()
    };
    (sum(|it| it.weight), sum(|it| it.of))
}

/// Describes the real servers that are down, grouped by reason, with the longest downtime of each
/// group.
fn describe_down_servers(servers: &[Server], now_s: i64) -> Vec<String> {
    let mut groups: Vec<(String, i64, Vec<String>)> = Vec::new();
    for server in servers {
        let Some(problem) = &server.trouble else {
            continue;
        };
        let why = format!("{}: {}", problem.check, problem.why);
        let at = server.at.to_string();
        match groups.iter_mut().find(|it| it.0 == why) {
            Some((_, since_s, all)) => {
                *since_s = problem.since_s.min(*since_s);
                all.push(at);
            }
            None => groups.push((why, problem.since_s, vec![at])),
        }
    }
    let groups = groups.into_iter();
    groups
        .map(|(why, since_s, all)| {
            let time = format_age(now_s - since_s);
            format!("{} down for {time} ({why})", join_truncated(&all))
        })
        .collect()
}

fn describe_drained_servers(servers: &[Server]) -> Vec<String> {
    let drained = servers.iter().filter(|it| it.drained);
    drained
        .map(|it| format!("{} {}", it.at, drained_text(it)))
        .collect()
}

fn drained_text(server: &Server) -> String {
    match server.connections {
        Some(1) => "drained, 1 connection left".to_owned(),
        Some(count) => format!("drained, {count} connections left"),
        None => "drained".to_owned(),
    }
}

/// Formats a real server's state: `weight 3`, `down for 4m (TCP_CHECK: refused)`,
/// `drained, 7 connections left`.
pub fn format_real_server(server: &Server, now_s: i64) -> String {
    match &server.trouble {
        Some(it) => format!(
            "down for {} ({}: {})",
            format_age(now_s - it.since_s),
            it.check,
            it.why
        ),
        None if server.drained => drained_text(server),
        None => format!("weight {}", server.weight),
    }
}

/// Joins names as `a`, `a and b` or `a, b, c and 4 more`.
fn join_truncated(all: &[String]) -> String {
    match all {
        [some @ .., last] if !some.is_empty() && all.len() <= MAX_LISTED_SERVERS => {
            format!("{} and {last}", some.join(", "))
        }
        [one] => one.clone(),
        _ => format!(
            "{} and {} more",
            all[..MAX_LISTED_SERVERS.min(all.len())].join(", "),
            all.len().saturating_sub(MAX_LISTED_SERVERS)
        ),
    }
}

/// Formats an age as `42s`, `4m`, `2h5m` or `3d1h`, with less precision for longer times.
pub fn format_age(seconds: i64) -> String {
    let seconds = u64::try_from(seconds).unwrap_or(0);
    let unit = match seconds {
        0..60 => 1,
        60..86_400 => 60,
        _ => 3600,
    };
    span::readable((seconds - seconds % unit) * 1000)
}

/// Formats a speaker's status, e.g. `backup of 192.0.2.7 (priority 110, ours 100)`, and any dropped
/// adverts.
pub(crate) fn format_speaker_status(status: &SpeakerState) -> String {
    match &status.refused {
        Some(refused) => format!(
            "{}; drops adverts of {}: {}",
            status.text, refused.from, refused.why
        ),
        None => status.text.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::status::ServerProblem;

    fn server(at: &str, weight: u32, down: Option<(&str, i64)>) -> Server {
        Server {
            at: at.parse().expect("an address"),
            weight: if down.is_some() { 0 } else { weight },
            of: weight,
            drained: false,
            connections: None,
            trouble: down.map(|(why, since_s)| ServerProblem {
                check: "HTTP_GET".into(),
                why: why.into(),
                since_s,
            }),
        }
    }

    #[test]
    fn formats_server_states_on_one_line() {
        let refused = Some(("connection refused", 1000));
        let mut status = VirtualServerState {
            plane: "ipvs".into(),
            quorum: true,
            needs: 2,
            servers: vec![
                server("10.0.1.1:80", 3, None),
                server("10.0.2.1:80", 1, None),
                server("10.0.3.1:80", 1, refused),
            ],
            sorry: Some("10.0.9.1:80".parse().expect("an address")),
            ..VirtualServerState::default()
        };
        assert_eq!(
            format_virtual_server_status(&status, 1250),
            "2 of 3 servers, weight 4 of 5 (quorum 2), ipvs; \
             10.0.3.1:80 down for 4m (HTTP_GET: connection refused)"
        );
        status.servers[0] = server("10.0.1.1:80", 3, Some(("connection refused", 1100)));
        status.servers[1].drained = true;
        status.servers[1].connections = Some(7);
        status.quorum = false;
        assert_eq!(
            format_virtual_server_status(&status, 1030),
            "no quorum: 10.0.1.1:80 and 10.0.3.1:80 down for 30s (HTTP_GET: connection refused); \
             10.0.2.1:80 drained, 7 connections left, sorry server 10.0.9.1:80"
        );
        status.servers = vec![server("10.0.1.1:80", 1, None)];
        status.sorry = None;
        assert_eq!(
            format_virtual_server_status(&status, 0),
            "no quorum: weight 1 of 1 (quorum 2)"
        );
    }

    #[test]
    fn abbreviates_long_lists_and_durations() {
        let names = |count: u8| -> Vec<String> { (0..count).map(|n| n.to_string()).collect() };
        assert_eq!(join_truncated(&names(1)), "0");
        assert_eq!(join_truncated(&names(3)), "0, 1 and 2");
        assert_eq!(join_truncated(&names(9)), "0, 1, 2 and 6 more");
        let times = [-5, 59, 299, 7505, 90_000 + 59].map(format_age);
        assert_eq!(times, ["0s", "59s", "4m", "2h5m", "1d1h"]);
    }
}
