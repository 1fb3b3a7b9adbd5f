//! Imports `corosync.conf`, which consists of sections in braces with `key: value` lines. Few
//! settings become resource configuration. Most either become arguments of `systole init` and
//! `systole join`, or match Systole's default behaviour.

pub(super) mod cluster;

use std::net::IpAddr;

use super::note::{BlockSyntaxError, SourceLocation};
use super::{Source, draft::ImportBuilder};
use crate::cib::config::options::{self, Kind};
use crate::terms::encoding::{REPLACEMENT, UNDECODABLE};

/// Maximum section nesting depth.
const MAX_NESTING_DEPTH: usize = 16;

/// The default cluster port.
const DEFAULT_PORT: &str = "5405";

#[derive(Debug, Default)]
struct Section {
    line: u32,
    name: String,
    values: Vec<(u32, String, String)>,
    sections: Vec<Section>,
}

impl Section {
    fn get(&self, key: &str) -> Option<&str> {
        let found = self.values.iter().rfind(|(_, known, _)| known == key);
        found.map(|(_, _, value)| value.as_str())
    }

    fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Section> {
        self.sections
            .iter()
            .filter(move |section| section.name == name)
    }
}

pub(super) fn read(source: &Source, builder: &mut ImportBuilder) -> Result<(), BlockSyntaxError> {
    let file = source.file.as_str();
    let top = parse(&source.text, file)?;
    let totems: Vec<&Section> = top.all("totem").collect();
    let port = totems
        .iter()
        .flat_map(|totem| totem.all("interface"))
        .find_map(|interface| interface.get("mcastport"));
    let cluster = totems.iter().find_map(|totem| totem.get("cluster_name"));
    let mut nodes = Vec::new();
    for section in top.all("nodelist") {
        for node in section.all("node") {
            nodes.push(read_node(node, file, builder)?);
        }
        note_remaining(section, &["node"], file, builder);
    }
    if nodes.is_empty() {
        nodes = read_members(&totems, file, builder);
    }
    if let (true, Some(totem)) = (nodes.is_empty(), totems.first()) {
        builder.note_no_equivalent(
            &SourceLocation::new(file, totem.line),
            "no nodelist",
            "the file does not list any nodes, and multicast discovery is not supported: run \
             `systole init` on one host and `systole join` on the others",
        );
    }
    add_bootstrap_steps(&nodes, cluster, port.unwrap_or(DEFAULT_PORT), builder);
    for totem in totems {
        self::read_totem(totem, file, builder)?;
    }
    for section in top.all("quorum") {
        read_quorum(section, nodes.len(), file, builder);
    }
    for section in &top.sections {
        let at = SourceLocation::new(file, section.line);
        match section.name.as_str() {
            "totem" | "nodelist" | "quorum" => {}
            "logging" => builder.note_not_needed(
                &at,
                "logging",
                "the daemon logs to the journal; SYSTOLE_LOG sets the level",
            ),
            "service" | "aisexec" | "qb" | "cmap" => {
                builder.note_not_needed(
                    &at,
                    &section.name,
                    "Systole is a single binary and loads no services",
                );
            }
            "uidgid" => builder.note_no_equivalent(
                &at,
                "uidgid",
                "use ACLs to grant access: crm configure role, acl_target, acl_group",
            ),
            "resources" | "system" => builder.note_no_equivalent(
                &at,
                &section.name,
                "configure the watchdog in /etc/systole/systole.toml on each node: [watchdog] \
                 device = \"/dev/watchdog\"",
            ),
            name => builder.note_no_equivalent(&at, name, "this section is not known; remove it"),
        }
    }
    note_remaining(&top, &["*"], file, builder);
    Ok(())
}

fn parse(text: &str, file: &str) -> Result<Section, BlockSyntaxError> {
    let mut stack = vec![Section::default()];
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line.contains(REPLACEMENT) {
            let error = BlockSyntaxError::new(file, number, UNDECODABLE);
            return Err(error.with_hint("save it as UTF-8"));
        }
        if let Some(name) = line.strip_suffix('{') {
            if stack.len() > MAX_NESTING_DEPTH {
                let text = format!("sections are nested more than {MAX_NESTING_DEPTH} deep");
                return Err(BlockSyntaxError::new(file, number, text).with_hint("close one with }"));
            }
            stack.push(Section {
                line: number,
                name: name.trim().to_owned(),
                ..Section::default()
            });
        } else if line == "}" {
            let done = stack.pop().filter(|_| !stack.is_empty());
            let (Some(done), Some(outer)) = (done, stack.last_mut()) else {
                return Err(BlockSyntaxError::new(file, number, "unmatched }")
                    .with_hint("remove it, or add the line that opens its section"));
            };
            outer.sections.push(done);
        } else if let Some((key, value)) = line.split_once(':') {
            if let Some(section) = stack.last_mut() {
                let pair = (key.trim().to_owned(), value.trim().to_owned());
                section.values.push((number, pair.0, pair.1));
            }
        } else {
            let text =
                format!("{line:?} is neither `key: value` nor the start or end of a section");
            return Err(BlockSyntaxError::new(file, number, text)
                .with_hint("put a colon between key and value, and { after a section name"));
        }
    }
    let top = stack.remove(0);
    match stack.last() {
        None => Ok(top),
        Some(section) => Err(BlockSyntaxError::new(
            file,
            section.line,
            format!("the section {} is never closed", section.name),
        )
        .with_hint("add a } where it ends")),
    }
}

struct Node {
    at: SourceLocation,
    /// The node's name, or `None` if no imported file gives one. The host name is used in that
    /// case.
    name: Option<String>,
    addresses: Vec<String>,
}

fn read_node(
    node: &Section,
    file: &str,
    builder: &mut ImportBuilder,
) -> Result<Node, BlockSyntaxError> {
    let at = SourceLocation::new(file, node.line);
    let mut rings: Vec<(&str, u32, &str)> = Vec::new();
    for (line, key, value) in &node.values {
        let is_ring = key.starts_with("ring") && key.ends_with("_addr");
        if is_ring {
            rings.push((key, *line, value));
        }
    }
    rings.sort_by_key(|(key, ..)| *key);
    let Some((_, _, first)) = rings.first() else {
        return Err(BlockSyntaxError::at(&at, "this node has no ring0_addr")
            .with_hint("add its address: ring0_addr: 192.0.2.1"));
    };
    let address = first.parse::<IpAddr>().ok();
    let number = node.get("nodeid").map(str::to_owned).or(match address {
        // Without a node id, corosync derives one from the address.
        Some(IpAddr::V4(ip)) => Some(u32::from(ip).to_string()),
        _ => None,
    });
    // Prefer the name in the CIB, since constraints refer to it.
    let cib_name = number.as_ref().and_then(|number| builder.name_of(number));
    let given = node.get("name").or((address.is_none()).then_some(*first));
    let name = cib_name.or(given).map(str::to_owned);
    let cib_name = cib_name.is_some();
    let label = name
        .as_ref()
        .map_or("the unnamed node".to_owned(), |name| format!("node {name}"));
    for (key, line, value) in &rings {
        let at = SourceLocation::new(file, *line);
        builder.note_converted(
            &at,
            format!("{key}: {value}"),
            format!("--address {value} of {label}"),
        );
    }
    for (line, key, value) in &node.values {
        let at = SourceLocation::new(file, *line);
        let what = format!("{key}: {value}");
        match key.as_str() {
            "name" => {
                let name = name.as_deref().unwrap_or(value);
                builder.note_converted(&at, what, format!("--name {name}"));
            }
            "nodeid" if cib_name => {
                builder.note_converted(&at, what, format!("{label}, according to the CIB"))
            }
            "nodeid" => {
                builder.note_not_needed(&at, what, "the cluster assigns node ids automatically")
            }
            "quorum_votes" if value == "1" => {
                builder.note_not_needed(&at, what, "each voter has one vote")
            }
            "quorum_votes" if value == "0" => builder.note_converted(
                &at,
                what,
                format!("a learner, which has no vote: systole token --role learner (for {label})"),
            ),
            "quorum_votes" => builder.note_no_equivalent(
                &at,
                what,
                "each voter has one vote; to change the balance, add a witness or make other \
                 nodes learners",
            ),
            key if key.starts_with("ring") => {}
            _ => builder.note_no_equivalent(&at, what, "this keyword is not known; remove it"),
        }
    }
    let addresses = rings
        .iter()
        .map(|(.., value)| (*value).to_owned())
        .collect();
    Ok(Node {
        at,
        name,
        addresses,
    })
}

/// Reads the `member` sections of Corosync 1.x. Only the first ring is used, because nothing says
/// which addresses of different rings belong to the same node.
fn read_members(totems: &[&Section], file: &str, builder: &mut ImportBuilder) -> Vec<Node> {
    let mut nodes = Vec::new();
    for interface in totems.iter().flat_map(|totem| totem.all("interface")) {
        let is_first_ring = nodes.is_empty();
        for member in interface.all("member") {
            let found = member
                .values
                .iter()
                .rfind(|(_, key, _)| key == "memberaddr");
            let Some((line, key, address)) = found else {
                continue;
            };
            let (at, what) = (
                SourceLocation::new(file, *line),
                format!("{key}: {address}"),
            );
            if !is_first_ring {
                let alternative =
                    format!("add --address {address} to this node's systole init or join command");
                builder.note_no_equivalent(&at, what, alternative);
                continue;
            }
            builder.note_converted(&at, what, format!("--address {address}"));
            nodes.push(Node {
                at: SourceLocation::new(file, member.line),
                name: address.parse::<IpAddr>().is_err().then(|| address.clone()),
                addresses: vec![address.clone()],
            });
        }
    }
    nodes
}

/// Returns the command line that joins a node.
pub(super) fn join_command(name: &str, address: &str) -> String {
    format!(
        "systole join --name {name} --address {address} TOKEN   # get the token with: systole \
         token"
    )
}

fn with_port(address: &str, port: &str) -> String {
    match address.contains(':') {
        true => format!("[{address}]:{port}"),
        false => format!("{address}:{port}"),
    }
}

/// Adds the setup steps: the first node creates the cluster, and the others join it.
fn add_bootstrap_steps(
    nodes: &[Node],
    cluster: Option<&str>,
    port: &str,
    builder: &mut ImportBuilder,
) {
    for (number, node) in nodes.iter().enumerate() {
        let addresses: Vec<String> = node
            .addresses
            .iter()
            .map(|it| with_port(it, port))
            .collect();
        let addresses = addresses.join(" --address ");
        let cluster = cluster.map_or(String::new(), |name| format!(" --cluster {name}"));
        let Some(name) = &node.name else {
            let step = match number {
                0 => format!("systole init --address {addresses}{cluster}"),
                _ => format!("systole join --address {addresses} TOKEN"),
            };
            let text = format!(
                "{step}, run on that host: the node gets the host's name (uname -n), which is the \
                 name that constraints use"
            );
            builder.note_converted(&node.at, format!("node {}", node.addresses[0]), text);
            let token = match number {
                0 => "",
                _ => "; get the token with: systole token",
            };
            builder.add_step(format!(
                "{step}   # run on that host; the node takes its host name{token}"
            ));
            continue;
        };
        let step = match number {
            0 => format!("systole init --name {name} --address {addresses}{cluster}"),
            _ => join_command(name, &addresses),
        };
        builder.note_converted(&node.at, format!("node {name}"), step.as_str());
        builder.add_node_step(name, &step);
    }
}

fn read_totem(
    totem: &Section,
    file: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    for (line, key, value) in &totem.values {
        let at = SourceLocation::new(file, *line);
        let what = format!("{key}: {value}");
        match key.as_str() {
            "token" => {
                let Ok(token_ms) = value.parse::<u64>() else {
                    return Err(BlockSyntaxError::at(
                        &at,
                        format!("{value:?} is not a number of milliseconds"),
                    )
                    .with_hint("use for example token: 3000"));
                };
                let profile = profile_for_token(token_ms);
                let timeout = loss_timeout_for_token(token_ms);
                let option =
                    timeout.map(|ms| format!("crm configure property node-loss-timeout={ms}ms"));
                let tolerance = match (&option, timeout) {
                    (Some(option), Some(ms)) if ms != token_ms => {
                        format!("{option}, the nearest valid value")
                    }
                    (Some(option), _) => option.clone(),
                    (None, _) => "the default node-loss-timeout of 5 s".to_owned(),
                };
                builder.note_converted(
                    &at,
                    what,
                    format!(
                        "{tolerance}, and profile = \"{profile}\" in /etc/systole/systole.toml of \
                         each node (a node is suspected after {})",
                        detection_time(profile)
                    ),
                );
                if profile != "normal" {
                    builder.add_step(format!(
                        "profile = \"{profile}\" in /etc/systole/systole.toml of each node, or systole daemon --profile {profile}"
                    ));
                }
                if let Some(option) = option {
                    builder.add_step(option);
                }
            }
            "cluster_name" => {
                builder.note_converted(&at, what, format!("systole init --cluster {value}"))
            }
            "crypto_cipher" | "crypto_hash" | "secauth" | "keyfile" | "key" | "crypto_model"
            | "crypto_type" => builder.note_not_needed(
                &at,
                what,
                "nodes always use mutual TLS, each with its own certificate",
            ),
            "transport"
            | "version"
            | "cluster_uuid"
            | "ip_version"
            | "netmtu"
            | "nodeid"
            | "vsftype"
            | "interface"
            | "block_unlisted_ips"
            | "knet_mtu"
            | "knet_pmtud_interval" => {
                builder.note_not_needed(
                    &at,
                    what,
                    "nodes use the addresses given when they joined",
                );
            }
            "rrp_mode" | "link_mode" | "rrp_problem_count_timeout" => {
                builder.note_not_needed(&at, what, "any reachable address of a node is used")
            }
            "token_coefficient"
            | "token_retransmit"
            | "token_retransmits_before_loss_const"
            | "token_warning"
            | "hold"
            | "join"
            | "consensus"
            | "merge"
            | "downcheck"
            | "fail_recv_const"
            | "seqno_unchanged_const"
            | "heartbeat_failures_allowed"
            | "max_network_delay"
            | "window_size"
            | "max_messages"
            | "miss_count_const"
            | "send_join"
            | "cancel_token_hold_on_retransmit" => {
                builder.note_not_needed(&at, what, "the timing profile sets all timeouts");
            }
            _ => builder.note_no_equivalent(&at, what, "this keyword is not known; remove it"),
        }
    }
    for interface in &totem.sections {
        for (line, key, value) in &interface.values {
            let at = SourceLocation::new(file, *line);
            let what = format!("{key}: {value}");
            match key.as_str() {
                "mcastport" => builder.note_converted(
                    &at,
                    what,
                    format!("port {value} in the nodes' addresses"),
                ),
                "ringnumber" | "linknumber" | "bindnetaddr" | "mcastaddr" | "broadcast" | "ttl" => {
                    builder.note_not_needed(
                        &at,
                        what,
                        "nodes use the addresses given when they joined",
                    );
                }
                _ => builder.note_not_needed(&at, what, "any reachable address of a node is used"),
            }
        }
    }
    Ok(())
}

/// Maps a token timeout to a timing profile. Corosync's defaults (1 s or 3 s) map to `normal`. A
/// shorter or much longer timeout is assumed to be deliberate, and maps to `fast` or `wan`.
fn profile_for_token(token_ms: u64) -> &'static str {
    match token_ms {
        0..=999 => "fast",
        1000..=5000 => "normal",
        _ => "wan",
    }
}

/// Maps a token timeout to `node-loss-timeout`. The default tolerates whatever the tokens of the
/// profile `normal` do.
fn loss_timeout_for_token(token_ms: u64) -> Option<u64> {
    let kind = options::find("node-loss-timeout").map(|option| option.kind);
    match kind.filter(|_| profile_for_token(token_ms) != "normal") {
        Some(Kind::DurationBetween(min, max)) => Some(token_ms.clamp(min, max)),
        _ => None,
    }
}

fn detection_time(profile: &str) -> &'static str {
    match profile {
        "fast" => "0.2 s",
        "wan" => "2.5 s",
        _ => "0.35 s",
    }
}

fn read_quorum(quorum: &Section, nodes: usize, file: &str, builder: &mut ImportBuilder) {
    let on = |value: &str| matches!(value, "1" | "yes" | "on");
    for (line, key, value) in &quorum.values {
        let at = SourceLocation::new(file, *line);
        let what = format!("{key}: {value}");
        match key.as_str() {
            "two_node" if on(value) && quorum.sections.is_empty() => {
                builder.note_converted(
                    &at,
                    what,
                    "with `crm cluster two-node on`, the node that fences its peer continues \
                     alone. This requires fence devices; without them, add a witness",
                );
                builder.add_step("crm cluster two-node on   # needs fence devices; otherwise: systole token \
                     --role witness");
            }
            "wait_for_all" if on(value) && nodes == 2 => builder.note_not_needed(
                &at,
                what,
                "in two-node mode a starting node waits for its peer, or until you run `crm \
                 cluster confirm-off`",
            ),
            "wait_for_all" if on(value) => {
                builder.note_not_needed(&at, what, "no resources start until there is quorum");
            }
            "auto_tie_breaker" | "auto_tie_breaker_node" if on(value) || key.ends_with("_node") => builder.note_no_equivalent(
                &at,
                what,
                "half of the votes is not a quorum; add a witness: systole token --role witness",
            ),
            "last_man_standing" | "last_man_standing_window" if on(value) || key.ends_with("_window") => builder
                .note_no_equivalent(
                    &at,
                    what,
                    "the expected votes are not reduced when nodes fail; a learner can replace a \
                     voter that stays offline (crm configure property voter-replace-after=10min), \
                     and a witness helps keep quorum",
                ),
            "expected_votes" | "votes" => {
                builder.note_not_needed(&at, what, "votes are derived from the membership");
            }
            "allow_downscale" if on(value) => {
                builder.note_not_needed(&at, what, "remove a node permanently with: crm cluster remove");
            }
            "provider" => builder.note_not_needed(&at, what, "quorum is a majority of the voters"),
            _ if !on(value) => builder.note_not_needed(&at, what, "it is disabled"),
            _ => builder.note_no_equivalent(&at, what, "this keyword is not known; remove it"),
        }
    }
    for device in quorum.all("device") {
        let at = SourceLocation::new(file, device.line);
        let net = device.all("net").next();
        match (device.get("model"), net.and_then(|net| net.get("host"))) {
            (Some("net"), Some(host)) => {
                let step = format!(
                    "{}   # get the token with: systole token --role witness",
                    join_witness_command(host)
                );
                builder.note_converted(
                    &at,
                    format!("device net {host}"),
                    format!("a witness, which votes but runs no resources: {step}"),
                );
                builder.add_step(step);
            }
            (model, _) => builder.note_no_equivalent(
                &at,
                format!("device {}", model.unwrap_or("without a model")),
                "add a small host as a witness: systole token --role witness",
            ),
        }
        for (line, key, value) in net.into_iter().flat_map(|net| &net.values) {
            let at = SourceLocation::new(file, *line);
            match key.as_str() {
                "host" => {}
                "algorithm" => builder.note_not_needed(
                    &at,
                    format!("{key}: {value}"),
                    "a witness has one vote, and quorum is a simple majority",
                ),
                _ => builder.note_not_needed(
                    &at,
                    format!("{key}: {value}"),
                    "a witness uses the same protocol as the other nodes",
                ),
            }
        }
        for heuristics in device.all("heuristics") {
            builder.note_no_equivalent(
                &SourceLocation::new(file, heuristics.line),
                "heuristics",
                "connectivity does not affect a node's vote; to move resources based on it, use \
                 ocf:pacemaker:ping with a location rule",
            );
        }
    }
}

fn join_witness_command(host: &str) -> String {
    format!("systole join --name witness --address {host} TOKEN")
}

/// Reports the remaining values and subsections of a section, except those in `handled`.
fn note_remaining(section: &Section, handled: &[&str], file: &str, builder: &mut ImportBuilder) {
    for (line, key, value) in &section.values {
        let at = SourceLocation::new(file, *line);
        builder.note_no_equivalent(
            &at,
            format!("{key}: {value}"),
            "not valid in this section; remove it",
        );
    }
    for inner in &section.sections {
        if !handled.contains(&"*") && !handled.contains(&inner.name.as_str()) {
            let at = SourceLocation::new(file, inner.line);
            builder.note_no_equivalent(
                &at,
                inner.name.as_str(),
                "not valid in this section; remove it",
            );
        }
    }
}
