//! Reads address, route and rule lines, which use the syntax of `ip address`, `ip route` and
//! `ip rule`.

use std::net::IpAddr;

use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{Address, HostConfig, Instance, RouteOrRule};

/// Reads one address.
pub(super) fn read_address(
    line: &Item,
    is_excluded: bool,
    is_mixed: bool,
    instance: &mut Instance,
    builder: &mut ImportBuilder,
) {
    let mut words = line.words.iter();
    let first = words.next().map_or("", String::as_str);
    let (text, length) = match first.split_once('/') {
        Some((text, length)) => (text, Some(length)),
        None => (first, None),
    };
    let Ok(ip) = text.parse::<IpAddr>() else {
        super::note_ignored(line, &format!("{text:?} is not an IP address"), builder);
        return;
    };
    let first = instance.addresses.iter().find(|it| !it.is_excluded);
    if is_mixed && !is_excluded && first.is_some_and(|it| it.ip.is_ipv4() != ip.is_ipv4()) {
        return super::note_ignored(
            line,
            "an address of the other IP version belongs in virtual_ipaddress_excluded",
            builder,
        );
    }
    let max_prefix = if ip.is_ipv4() { 32 } else { 128 };
    let parse_prefix = |length: &str| length.parse().ok().filter(|length| *length <= max_prefix);
    let prefix = length.and_then(parse_prefix);
    if let (Some(length), None) = (length, prefix) {
        let text = format!(
            "{length:?} is not a valid prefix length; using {max_prefix}, as keepalived does"
        );
        builder.note_mistake(&line.at, line.text(), text);
    }
    let mut address = Address {
        at: line.at.clone(),
        ip,
        // Without a prefix length, it is a host address.
        prefix: prefix.unwrap_or(max_prefix),
        dev: None,
        label: None,
        broadcast: None,
        options: String::new(),
        noprefixroute: false,
        dad: false,
        no_track: false,
        preferred_lft: None,
        is_excluded,
    };
    while let Some(word) = words.next() {
        let mut next = || words.next().map_or_else(String::new, String::clone);
        match word.as_str() {
            "dev" => address.dev = Some(next()),
            "label" => {
                let label = next();
                match label.split_once(':') {
                    _ if ip.is_ipv6() && is_mixed => {
                        super::note_ignored(line, "an IPv6 address has no label", builder)
                    }
                    _ if is_mixed
                        && (1..16).contains(&label.len())
                        && !label.contains([',', ' ']) =>
                    {
                        address.label = Some(label)
                    }
                    _ if is_mixed => builder.note_mistake(
                        &line.at,
                        format!("label {label}"),
                        "a label has 1 to 15 bytes, without commas and blanks",
                    ),
                    Some((nic, rest)) if ip.is_ipv4() => {
                        let dev = line.words.iter().skip_while(|it| *it != "dev").nth(1);
                        if let Some(dev) = dev.or(instance.nic.as_ref()).filter(|it| *it != nic) {
                            builder.note_warning(
                                &line.at,
                                format!("label {label}"),
                                format!("the label becomes {dev}:{rest}, after its interface"),
                            );
                        }
                        address.label = Some(rest.to_owned());
                    }
                    _ => builder.note_no_equivalent(
                        &line.at,
                        format!("label {label}"),
                        "a label must be INTERFACE:LABEL and is supported for IPv4 addresses only \
                         (params iflabel)",
                    ),
                }
            }
            "brd" | "broadcast" => match next().as_str() {
                "+" if !is_mixed => {}
                broadcast => address.broadcast = Some(broadcast.to_owned()),
            },
            "noprefixroute" => address.noprefixroute = true,
            "-nodad" | "nodad" => address.dad = word == "-nodad",
            "no_track" => address.no_track = true,
            "preferred_lft" => address.preferred_lft = Some(next()),
            "use_vmac" => builder.note_no_equivalent(
                &line.at,
                word.as_str(),
                "an address uses the MAC address of its host",
            ),
            "home" | "mngtmpaddr" | "autojoin" => builder.note_cluster_alternative(
                &line.at,
                word.as_str(),
                "the agent does not support this flag; a script called by alert_notify \
                 (on_master) can set it: ip address change",
            ),
            "track_group" => {
                let _ = next();
                builder.note_not_needed(
                    &line.at,
                    word.as_str(),
                    "the monitor detects a missing address",
                );
            }
            "scope" => match next().as_str() {
                "global" => builder.note_not_needed(&line.at, "scope global", "it is the default"),
                other if is_mixed => match systole_host::vrrp::parse_scope(other) {
                    Some(_) => address.options += &format!(" scope {other}"),
                    None => builder.note_mistake(
                        &line.at,
                        format!("scope {other}"),
                        "use global, site, link, host or a number",
                    ),
                },
                other => builder.note_no_equivalent(
                    &line.at,
                    format!("scope {other}"),
                    "the address is added with scope global; if it must not be a source address \
                     for the host's traffic, set src on the route",
                ),
            },
            "peer" if is_mixed => match next() {
                peer if peer
                    .parse::<IpAddr>()
                    .is_ok_and(|it| it.is_ipv4() == ip.is_ipv4()) =>
                {
                    address.options += &format!(" peer {peer}")
                }
                peer => builder.note_mistake(
                    &line.at,
                    format!("peer {peer}"),
                    "write an address of the same IP version, without a prefix length",
                ),
            },
            "peer" => {
                let value = next();
                builder.note_no_equivalent(
                    &line.at,
                    format!("{word} {value}"),
                    "the agent does not set a peer; a route has the same effect: \
                     ocf:systole:Routes with routes=\"PEER dev INTERFACE\"",
                );
            }
            _ => builder.note_mistake(
                &line.at,
                word.as_str(),
                "this keyword is not known; remove it",
            ),
        }
    }
    let new = match (is_mixed, is_excluded) {
        (false, _) => format!("ocf:systole:IPaddr2 with ip={ip}"),
        (true, false) => "params addresses of ocf:systole:vrrp".to_owned(),
        (true, true) => "params excluded of ocf:systole:vrrp".to_owned(),
    };
    builder.note_converted(&line.at, line.text(), new);
    // The same link-local address on a different interface is not a duplicate.
    let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let is_same = |known: &Address| known.ip == ip && (!is_link_local || known.dev == address.dev);
    if !instance.addresses.iter().any(is_same) {
        instance.addresses.push(address);
    }
}

/// Reads one route or rule.
pub(super) fn read_route_or_rule(
    line: &Item,
    parameter: &'static str,
    instance: &mut Instance,
    builder: &mut ImportBuilder,
) {
    let mut words: Vec<&str> = Vec::new();
    let mut all = line.words.iter().map(String::as_str).peekable();
    while let Some(word) = all.next() {
        match word {
            // keepalived-specific keywords: `gw` means `via`, and tracking is left to the monitor.
            "gw" if parameter == "routes" => words.push("via"),
            "no_track" => {
                builder.note_not_needed(&line.at, word, "the monitor checks all routes together");
            }
            "track_group" => {
                let _ = all.next();
                builder.note_not_needed(&line.at, word, "the monitor checks all routes together");
            }
            "or" if parameter == "routes" => {
                let second = all.next().unwrap_or_default();
                builder.note_no_equivalent(
                    &line.at,
                    format!("or {second}"),
                    "use a multipath route for a second gateway: nexthop via FIRST nexthop via \
                     SECOND",
                );
            }
            _ => words.push(word),
        }
    }
    let is_mistyped = |word: &&&str| {
        let ip = word.split('/').next().unwrap_or_default();
        ip.starts_with(|c: char| c.is_ascii_digit())
            && ip.matches('.').count() >= 3
            && ip.parse::<IpAddr>().is_err()
    };
    if let Some(word) = words.iter().find(is_mistyped) {
        return super::note_ignored(line, &format!("{word:?} is not an IP address"), builder);
    }
    if words.is_empty() {
        return;
    }
    let route = RouteOrRule {
        at: line.at.clone(),
        parameter,
        words: words.join(" "),
        no_track: line.words.iter().any(|word| word == "no_track"),
    };
    let new = match instance.name.is_empty() {
        true => "a static entry".to_owned(),
        false => format!("ocf:systole:Routes with {parameter}=\"{}\"", route.words),
    };
    builder.note_converted(&line.at, line.text(), new);
    if !instance
        .routes
        .iter()
        .any(|known| known.words == route.words)
    {
        instance.routes.push(route);
    }
}

/// Reads a block of static addresses, routes or rules.
pub(super) fn read_statics(
    item: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), super::BlockSyntaxError> {
    let kind = ["routes", "rules"]
        .into_iter()
        .find(|it| super::keyword_of(item).ends_with(it));
    let mut read = Instance::new(&item.at, "");
    for line in super::block(item)? {
        read_route_or_rule(line, kind.unwrap_or("ipaddress"), &mut read, builder);
    }
    for it in read
        .routes
        .iter_mut()
        .filter(|it| kind.is_none() && !it.words.contains(" dev "))
    {
        it.words += &format!(" dev {}", host.globals.nic.as_deref().unwrap_or("eth0"));
    }
    builder.note_converted(
        &item.at,
        item.text(),
        "params config of ocf:systole:hostconfig",
    );
    host.statics.extend(read.routes);
    Ok(())
}
