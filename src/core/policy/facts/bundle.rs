//! Bundles: one element implies, for each replica, a container, an IP address, a connection and an
//! instance of the bundled primitive (rules/input §15).

use std::net::Ipv4Addr;
use std::sync::Arc;

use super::node::Node;
use super::resource::{BundleSettings, Replica, ResourceKind};
use super::spec::{self, InvalidResource};
use super::{Facts, clone, unpack};
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nodetable::{AllowedNode, Discovery, NodeTable};
use crate::policy::nvtable::Str;
use crate::terms::{NodeName, Score, text};
use crate::xml::Element;

// These paths are part of the recorded digests of running containers and must not change.
// // rules/input §15.2
const REMOTED_PATH: &str = "/usr/sbin/pacemaker-remoted";
/// Path of the key with which a container and the cluster authenticate each other. The path is the
/// same on the host and in the container.
pub const AUTHKEY: &str = "/etc/pacemaker/authkey";
const BUNDLE_LOG_DIR: &str = "/var/log/pacemaker/bundles";
const REMOTE_PORT: &str = "3121";

/// The parsed `bundle` element. // rules/input §15.1
struct BundleConfig {
    id: Str,
    kind: &'static str,
    promoted_max: u32,
    replicas: u32,
    per_host: u32,
    run_command: Option<String>,
    options: Option<String>,
    image: String,
    network: Option<String>,
    ip_start: Option<String>,
    netmask: Option<String>,
    interface: Option<String>,
    control_port: Option<String>,
    add_host: bool,
    ports: Vec<(String, String)>,
    mounts: Vec<Mount>,
    primitive: Option<Element>,
}

struct Mount {
    source: String,
    target: String,
    options: Option<String>,
    per_replica: bool,
}

/// Creates all resources and nodes that a bundle implies. // rules/input §15.2 - §15.7
pub(super) fn unpack(facts: &mut Facts, at: RscIdx) -> Result<(), InvalidResource> {
    let element = facts.rscs[at].element.clone();
    let mut config = parse_bundle(&element)?;
    let (id, per_host) = (config.id.clone(), config.per_host);
    config.replicas = clone::cap_instances(facts, &id, "replicas", config.replicas, per_host);
    facts.rscs[at].kind = ResourceKind::Bundle(BundleSettings {
        replicas: Vec::new(),
        per_host: config.per_host,
        promoted_max: config.promoted_max,
        container_kind: config.kind,
        image: config.image.as_str().into(),
        clone: None,
    });
    if config.per_host == 1 {
        facts.rscs[at].flags.unique = false;
    }
    let clone = match config.primitive.take() {
        None => None,
        Some(primitive) => {
            if config.ip_start.is_none() {
                if config.control_port.is_none() {
                    let id = &config.id;
                    return Err(format!(
                        "bundle `{id}` contains a primitive and needs ip-range-start or \
                         control-port to reach it"
                    ));
                }
                config.per_host = 1;
            }
            add_implicit_mappings(&mut config);
            Some(create_implicit_clone(facts, at, &config, &primitive)?)
        }
    };
    let children: Vec<Option<RscIdx>> = match clone {
        Some(clone) => facts.rscs[clone]
            .children
            .iter()
            .copied()
            .map(Some)
            .collect(),
        None => vec![None; config.replicas as usize],
    };
    let addresses = allocate_addresses(&config, children.len());
    let mut hosts = String::new();
    for (offset, address) in addresses.iter().enumerate() {
        if let Some(ip) = address {
            let id = &config.id;
            hosts.push_str(&if config.add_host {
                format!(" --add-host={id}-{offset}:{ip}")
            } else {
                format!(" --hosts-entry={ip}={id}-{offset}")
            });
        }
    }
    let mut replicas = Vec::with_capacity(children.len());
    for (offset, (child, ip)) in children.into_iter().zip(addresses).enumerate() {
        let offset = u32::try_from(offset).unwrap_or(u32::MAX);
        let replica = make_replica(facts, at, &config, clone, offset, child, ip, &hosts)?;
        replicas.push(replica);
    }
    finish_bundle(facts, at, clone, &replicas);
    let rsc = &mut facts.rscs[at];
    rsc.children.extend(clone);
    if let ResourceKind::Bundle(bundle) = &mut rsc.kind {
        bundle.replicas = replicas;
        bundle.clone = clone;
        bundle.per_host = config.per_host;
    }
    Ok(())
}

fn parse_bundle(element: &Element) -> Result<BundleConfig, InvalidResource> {
    let id = element.get("id").unwrap_or_default();
    let (kind, container) = [("docker", "docker"), ("podman", "podman")]
        .into_iter()
        .find_map(|(kind, tag)| element.child(tag).map(|found| (kind, found)))
        .ok_or_else(|| format!("bundle `{id}` has neither docker nor podman"))?;
    let unsigned = |value: i32| u32::try_from(value).unwrap_or(0);
    let promoted_max = unsigned(text::at_least(
        container.get("promoted-max").or(container.get("masters")),
        0,
    ));
    let replicas = match container.get("replicas") {
        None if promoted_max > 0 => promoted_max,
        given => unsigned(text::at_least(given, 1)),
    };
    let network = element.child("network");
    let net = |name: &str| {
        network
            .and_then(|network| network.get(name))
            .map(str::to_owned)
    };
    let own = |name: &str| container.get(name).map(str::to_owned);
    let mut ports = Vec::new();
    for port in network
        .iter()
        .flat_map(|network| network.children_named("port-mapping"))
    {
        if let Some(source) = port.get("port") {
            ports.push((
                source.into(),
                port.get("internal-port").unwrap_or(source).into(),
            ));
        } else if let Some(range) = port.get("range") {
            ports.push((range.into(), range.into()));
        }
    }
    let mut mounts = Vec::new();
    for mapping in element
        .children_named("storage")
        .flat_map(|s| s.children_named("storage-mapping"))
    {
        let per_replica = mapping.get("source-dir").is_none();
        let source = mapping.get("source-dir").or(mapping.get("source-dir-root"));
        if let (Some(source), Some(target)) = (source, mapping.get("target-dir")) {
            mounts.push(Mount {
                source: source.into(),
                target: target.into(),
                options: mapping.get("options").map(str::to_owned),
                per_replica,
            });
        }
    }
    Ok(BundleConfig {
        id: id.into(),
        kind,
        promoted_max,
        replicas,
        per_host: unsigned(text::at_least(container.get("replicas-per-host"), 1)),
        run_command: own("run-command"),
        options: own("options"),
        image: own("image").unwrap_or_default(),
        network: own("network"),
        ip_start: net("ip-range-start"),
        netmask: net("host-netmask"),
        interface: net("host-interface"),
        control_port: net("control-port"),
        add_host: network
            .and_then(|n| n.get("add-host"))
            .and_then(text::boolean)
            .unwrap_or(true),
        ports,
        mounts,
        primitive: element.child("primitive").cloned(),
    })
}

// Adds the mounts and the port that the executor in the container needs. // rules/input §15.2
fn add_implicit_mappings(config: &mut BundleConfig) {
    let logs_configured = config.mounts.iter().any(|mount| mount.target == "/var/log");
    config.mounts.push(Mount {
        source: AUTHKEY.into(),
        target: AUTHKEY.into(),
        options: None,
        per_replica: false,
    });
    if !logs_configured {
        config.mounts.push(Mount {
            source: BUNDLE_LOG_DIR.into(),
            target: "/var/log".into(),
            options: None,
            per_replica: true,
        });
    }
    let port = config
        .control_port
        .clone()
        .unwrap_or_else(|| REMOTE_PORT.into());
    config.ports.push((port.clone(), port));
}

fn create_implicit_clone(
    facts: &mut Facts,
    bundle: RscIdx,
    config: &BundleConfig,
    primitive: &Element,
) -> Result<RscIdx, InvalidResource> {
    let suffix = if config.promoted_max > 0 {
        "master"
    } else {
        "clone"
    };
    let id = format!("{}-{suffix}", config.id);
    let block = format!("{id}-meta");
    let per_host_many = if config.per_host > 1 { "true" } else { "false" };
    let mut meta = vec![
        ("ordered", "true".to_owned()),
        ("clone-max", config.replicas.to_string()),
        ("clone-node-max", config.per_host.to_string()),
        ("globally-unique", per_host_many.to_owned()),
    ];
    if config.promoted_max > 0 {
        meta.push(("promotable", "true".to_owned()));
        meta.push(("promoted-max", config.promoted_max.to_string()));
    }
    let pairs: Vec<(&str, &str)> = meta
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect();
    let element = Element::new("clone")
        .with("id", &id)
        .with_child(nvpair_block("meta_attributes", &block, &pairs))
        .with_child(primitive.clone());
    let spec = spec::read(facts, &element)?;
    unpack::create_resource(facts, &spec, Some(bundle), None)
}

/// Builds a block of nvpairs.
pub(super) fn nvpair_block(tag: &str, id: &str, pairs: &[(&str, &str)]) -> Element {
    let pairs = pairs.iter().map(|(name, value)| {
        Element::new("nvpair")
            .with("id", format!("{id}-{name}"))
            .with("name", name)
            .with("value", value)
    });
    Element::new(tag).with("id", id).with_children(pairs)
}

/// Allocates consecutive replica addresses, starting at the configured one. // rules/input §15.3
fn allocate_addresses(config: &BundleConfig, count: usize) -> Vec<Option<String>> {
    let mut next = config.ip_start.clone();
    let mut out = Vec::with_capacity(count);
    for _ in 0..count {
        out.push(next.clone());
        next = next.and_then(|ip| next_ip(&ip));
    }
    out
}

fn next_ip(ip: &str) -> Option<String> {
    let [a, b, c, d] = ip.parse::<Ipv4Addr>().ok()?.octets();
    match (c, d) {
        (_, d) if d <= 253 => Some(format!("{a}.{b}.{c}.{}", d + 1)),
        (c, _) if c <= 253 => Some(format!("{a}.{b}.{}.1", c + 1)),
        _ => None,
    }
}

#[expect(
    clippy::too_many_arguments,
    reason = "one call; a struct would only repeat the names"
)]
fn make_replica(
    facts: &mut Facts,
    bundle: RscIdx,
    config: &BundleConfig,
    clone: Option<RscIdx>,
    offset: u32,
    child: Option<RscIdx>,
    ip_address: Option<String>,
    hosts: &str,
) -> Result<Replica, InvalidResource> {
    if let Some(child) = child {
        facts.rscs[child].flags.exclusive_discovery = true;
        if let Some(clone) = clone.filter(|_| facts.rscs[child].flags.notify) {
            facts.rscs[clone].flags.notify = true;
        }
    }
    let element = container_element(
        config,
        offset,
        child.is_some(),
        ip_address.as_deref(),
        hosts,
    );
    let container = add_child_resource(facts, bundle, &element)?;
    facts.rscs[container].flags.replica_container = true;
    let ip = match &ip_address {
        None => None,
        Some(address) => Some(add_child_resource(
            facts,
            bundle,
            &ip_element(config, address),
        )?),
    };
    let mut replica = Replica {
        offset,
        container,
        ip,
        ip_address: ip_address.as_deref().map(Into::into),
        connection: None,
        node: None,
        child,
    };
    if let Some(child) = child {
        let (connection, node) = create_connection(
            facts, bundle, config, clone, offset, child, container, &replica,
        )?;
        replica.connection = Some(connection);
        replica.node = Some(node);
        // The container takes over the utilization configured for the primitive.
        let child_uses = std::mem::take(&mut facts.rscs[child].utilization);
        let container_uses = std::mem::replace(&mut facts.rscs[container].utilization, child_uses);
        facts.rscs[child].utilization = container_uses;
    }
    Ok(replica)
}

fn add_child_resource(
    facts: &mut Facts,
    bundle: RscIdx,
    element: &Element,
) -> Result<RscIdx, InvalidResource> {
    let spec = spec::read(facts, element)?;
    let child = unpack::create_resource(facts, &spec, Some(bundle), None)?;
    facts.rscs[bundle].children.push(child);
    Ok(child)
}

/// Builds the container resource of one replica. Whitespace is significant, since it enters the
/// digest. // rules/input §15.4
fn container_element(
    config: &BundleConfig,
    offset: u32,
    has_child: bool,
    ip: Option<&str>,
    hosts: &str,
) -> Element {
    let bundle = &config.id;
    let id = format!("{bundle}-{}-{offset}", config.kind);
    let port = config.control_port.as_deref().unwrap_or(REMOTE_PORT);
    let mut run = String::new();
    if config.kind == "docker" {
        run.push_str(" --restart=no");
    }
    if config.ip_start.is_some() {
        run.push_str(&format!(" -h {bundle}-{offset}"));
    }
    run.push_str(" -e PCMK_stderr=1");
    if let Some(network) = &config.network {
        run.push_str(&format!(" --net={network}"));
    }
    run.push_str(&format!(" -e PCMK_remote_port={port}"));
    let mut directories = Vec::new();
    for mount in &config.mounts {
        let source = if mount.per_replica {
            let source = format!("{}/{bundle}-{offset}", mount.source);
            directories.push(source.clone());
            source
        } else {
            mount.source.clone()
        };
        run.push_str(&format!(" -v {source}:{}", mount.target));
        if let Some(options) = &mount.options {
            run.push_str(&format!(":{options}"));
        }
    }
    for (source, target) in &config.ports {
        if let Some(ip) = ip {
            run.push_str(&format!(" -p {ip}:{source}:{target}"));
        } else if config.network.as_deref() != Some("host") {
            run.push_str(&format!(" -p {source}:{target}"));
        }
    }
    if let Some(options) = &config.options {
        run.push(' ');
        run.push_str(options);
    }
    run.push(' ');
    run.push_str(hosts);

    let directories = directories.join(",");
    let run_command = match (&config.run_command, has_child) {
        (Some(command), _) => Some(command.as_str()),
        (None, true) => Some(REMOTED_PATH),
        (None, false) => None,
    };
    let mut pairs = vec![
        ("image", config.image.as_str()),
        ("allow_pull", "true"),
        ("force_kill", "false"),
        ("reuse", "false"),
        ("run_opts", &run),
        ("mount_points", &directories),
    ];
    pairs.extend(run_command.map(|command| ("run_cmd", command)));
    pairs.push(("monitor_cmd", "/bin/true"));
    primitive_element(&id, "heartbeat", config.kind, &pairs, "60s", None)
}

// Builds the IP address resource of one replica. rules/input §15.6
fn ip_element(config: &BundleConfig, address: &str) -> Element {
    let raw = format!("{}-ip-{address}", config.id);
    let id: String = raw
        .chars()
        .enumerate()
        .map(|(at, c)| match c {
            'A'..='Z' | 'a'..='z' | '_' => c,
            '0'..='9' | '-' | '.' if at > 0 => c,
            c if !c.is_ascii() => c,
            _ if at == 0 => '_',
            _ => '.',
        })
        .collect();
    let mut pairs = vec![("ip", address)];
    pairs.extend(config.interface.as_deref().map(|nic| ("nic", nic)));
    pairs.push(("cidr_netmask", config.netmask.as_deref().unwrap_or("32")));
    primitive_element(&id, "heartbeat", "IPaddr2", &pairs, "60s", None)
}

fn primitive_element(
    id: &str,
    provider: &str,
    kind: &str,
    params: &[(&str, &str)],
    monitor: &str,
    meta: Option<Element>,
) -> Element {
    let monitor_op = Element::new("op")
        .with("id", format!("{id}-monitor-{monitor}"))
        .with("name", "monitor")
        .with("interval", monitor);
    let mut out = Element::new("primitive")
        .with("id", id)
        .with("class", "ocf")
        .with("provider", provider)
        .with("type", kind);
    if let Some(meta) = meta {
        out = out.with_child(meta);
    }
    out.with_child(nvpair_block(
        "instance_attributes",
        &format!("{id}-attributes-{id}"),
        params,
    ))
    .with_child(Element::new("operations").with_child(monitor_op))
}

/// Creates the connection resource and the node of one replica. // rules/input §15.5
#[expect(
    clippy::too_many_arguments,
    reason = "one call; a struct would only repeat the names"
)]
fn create_connection(
    facts: &mut Facts,
    bundle: RscIdx,
    config: &BundleConfig,
    clone: Option<RscIdx>,
    offset: u32,
    child: RscIdx,
    container: RscIdx,
    replica: &Replica,
) -> Result<(RscIdx, NodeIdx), InvalidResource> {
    let mut id = format!("{}-{offset}", config.id);
    if facts.rsc_by_id(&id).is_some() {
        id = format!("pcmk-internal-{}-remote-{offset}", facts.rscs[child].id);
    }
    let container_id = facts.rscs[container].id.clone();
    let element = super::remote::implied_connection(
        &id,
        container_id.as_str(),
        &super::remote::RemoteMeta {
            address: Some(replica.ip_address.as_deref().unwrap_or("#uname").to_owned()),
            port: Some(
                config
                    .control_port
                    .clone()
                    .unwrap_or_else(|| REMOTE_PORT.into()),
            ),
            ..super::remote::RemoteMeta::default()
        },
    );
    let node = match facts.node_by_name(&id) {
        Some(node) => node,
        None => facts.add_node(Node::new(
            id.as_str().into(),
            NodeName::from(id.as_str()),
            true,
        )),
    };
    facts.nodes[node].base_score = Score::MINUS_INFINITY;
    facts.nodes[node].discovery = Discovery::Never;
    for top in facts.top.clone() {
        for at in facts.descend(top) {
            if let Some(entry) = facts.rscs[at].allowed.get_mut(node) {
                entry.score = Score::MINUS_INFINITY;
                entry.discovery = Discovery::Never;
            }
        }
    }
    let mut only = NodeTable::new();
    let discovery = Discovery::Exclusive;
    only.insert(
        node,
        AllowedNode {
            score: Score::new(500),
            discovery,
            count: 0,
        },
    );
    facts.rscs[child].allowed = only;
    if let Some(clone) = clone {
        let entry = AllowedNode {
            score: Score::MINUS_INFINITY,
            discovery,
            count: 0,
        };
        facts.rscs[clone].allowed.insert(node, entry);
    }
    let connection = add_child_resource(facts, bundle, &element)?;
    let remote: Vec<bool> = facts
        .nodes
        .iter()
        .map(|node| node.pacemaker_remote)
        .collect();
    for (node, entry) in facts.rscs[connection].allowed.iter_mut() {
        if remote[node.0 as usize] {
            entry.score = Score::MINUS_INFINITY;
        }
    }
    facts.rscs[connection].launcher = Some(container);
    facts.rscs[connection].flags.nesting_allowed = true;
    facts.nodes[node].connection = Some(connection);
    facts.nodes[node].pacemaker_remote = true;
    facts.nodes[node].attributes.set("#kind", "container");
    Ok((connection, node))
}

// Copies `container-attribute-target` to the bundle and its clone, and sets each instance's
// `external-ip`. rules/input §15.7
fn finish_bundle(facts: &mut Facts, bundle: RscIdx, clone: Option<RscIdx>, replicas: &[Replica]) {
    let last = replicas.iter().rev().find_map(|replica| replica.child);
    let target = last.and_then(|child| {
        facts.rscs[child]
            .meta
            .get_shared("container-attribute-target")
            .map(Arc::clone)
    });
    if let Some(target) = target {
        for at in std::iter::once(bundle).chain(clone) {
            facts.rscs[at]
                .meta
                .set("container-attribute-target", Arc::clone(&target));
        }
    }
    for replica in replicas {
        if let (Some(child), Some(ip)) = (replica.child, &replica.ip_address) {
            facts.rscs[child].meta.set("external-ip", Arc::clone(ip));
        }
    }
}
