//! Reads `vrrp_instance` and `vrrp_sync_group`. VRRP protocol keywords become parameters of the
//! speaker (`ocf:systole:vrrp`), which exists only in mixed mode (`--mixed`).

use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{
    HMAC, HostConfig, Instance, NamedParams, Notify, OWNER_PRIORITY, SyncGroup,
};
use crate::import::note::BlockSyntaxError;

use super::{
    KEEPALIVED_ONLY_REASON, address, block, is_on, keyword_of, name, note_ignored, note_unknown,
    notify, parse_number, parse_seconds, read_garp_keyword, track, value,
};

/// Reads a `vrrp_instance`.
pub(super) fn read_instance(
    item: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let name = name(item)?;
    if let Some(known) = host.instances.iter().find(|known| known.name == name) {
        let why = format!("{name} is already defined on line {}", known.at.line);
        note_ignored(item, &why, builder);
        return Ok(());
    }
    let mut instance = Instance::new(&item.at, name);
    instance.vrrp_params.clone_from(&host.globals.vrrp_params);
    for line in block(item)? {
        read_instance_line(line, host, &mut instance, builder)?;
    }
    if instance.nic.is_none() {
        instance.nic.clone_from(&host.globals.nic);
    }
    if host.is_mixed && instance.is_master() && !block(item)?.iter().any(|it| it.is("priority")) {
        instance.priority.1 = OWNER_PRIORITY;
    }
    if instance.priority.1 == OWNER_PRIORITY {
        for track in instance.tracks.extract_if(.., |track| track.weight != 0) {
            let why = "weights do not change priority 255";
            builder.note_not_needed(&track.at, track.check.name(), why);
        }
    }
    // A virtual MAC interface exists only once its speaker runs, and a speaker needs no other check.
    if !host.is_mixed || host.is_pair && !instance.vrrp_params.contains_key("vmac") {
        track::track_used_interfaces(&mut instance, host.is_pair);
    }
    host.instances.push(instance);
    Ok(())
}

/// The reason for omitting protocol keywords when VRRP is not used.
const NO_VRRP_REASON: &str = "it configures the VRRP protocol, which is not used";
const PEER_ADDRESSES_REASON: &str =
    "nodes use the addresses given when they joined (systole join --address)";
const MUTUAL_TLS_REASON: &str = "nodes always use mutual TLS, each with its own certificate";
const FAILURE_DETECTION_REASON: &str = "a node failure is detected after 0.35 s; to change that, set profile = \"fast\" or \"wan\" \
     in /etc/systole/systole.toml";

/// Adds a note that names the speaker parameter to which a line was converted. Outside mixed mode,
/// the note says why the line is not needed.
fn note_speaker_parameter(
    line: &Item,
    host: &HostConfig,
    parameter: &str,
    omitted_reason: &str,
    builder: &mut ImportBuilder,
) {
    match host.is_mixed {
        true => builder.note_converted(
            &line.at,
            line.text(),
            format!("params {parameter} of ocf:systole:vrrp"),
        ),
        false => builder.note_not_needed(&line.at, line.text(), omitted_reason),
    }
}

/// Handles speaker keywords, in an instance or in `global_defs`. Returns whether the line was one.
pub(super) fn read_speaker_keyword(
    line: &Item,
    host: &HostConfig,
    params: &mut NamedParams,
    builder: &mut ImportBuilder,
) -> Result<bool, BlockSyntaxError> {
    let word = keyword_of(line);
    let plain = word.strip_prefix("vrrp_").unwrap_or(word);
    if plain.starts_with(HMAC) {
        // Keep the key out of the note.
        if host.is_mixed {
            params.insert(HMAC, String::new());
            let why = "this authentication is not supported, so the instance does not run";
            builder.note_no_equivalent(&line.at, word, why);
        } else {
            builder.note_not_needed(&line.at, word, MUTUAL_TLS_REASON);
        }
        return Ok(true);
    }
    let switch = || is_on(line).to_string();
    let (parameter, value, omitted_reason) = match plain {
        "version" => (
            "version",
            parse_number(line, (2, 3), builder).map(|n| n.to_string()),
            NO_VRRP_REASON,
        ),
        "native_ipv6" => ("version", Some("3".to_owned()), NO_VRRP_REASON),
        "advert_int" => (
            "advert_int",
            parse_seconds(line, builder),
            FAILURE_DETECTION_REASON,
        ),
        "down_timer_adverts" => (
            "missed",
            parse_number(line, (1, 100), builder).map(|n| n.to_string()),
            FAILURE_DETECTION_REASON,
        ),
        "startup_delay" | "delay_after_boot" if host.is_mixed => {
            let seconds = parse_seconds(line, builder).and_then(|text| text.parse::<f64>().ok());
            let whole = seconds.map(|s| s.ceil().to_string());
            let name = if plain == "startup_delay" {
                "startup_delay"
            } else {
                "boot_delay"
            };
            (name, whole, NO_VRRP_REASON)
        }
        "startup_delay" | "delay_after_boot" => {
            let why = "nodes wait for quorum and probe resources before starting anything";
            builder.note_not_needed(&line.at, line.text(), why);
            return Ok(true);
        }
        "mcast_src_ip" | "unicast_src_ip" | "unicast_bind" => (
            "source",
            Some(without_prefix(value(line)?)),
            PEER_ADDRESSES_REASON,
        ),
        "mcast_dst_ip" => (
            "group",
            Some(value(line)?.to_owned()),
            PEER_ADDRESSES_REASON,
        ),
        // Each instance uses the global multicast group of its IP version.
        "mcast_group4" => (
            "group4",
            Some(value(line)?.to_owned()),
            PEER_ADDRESSES_REASON,
        ),
        "mcast_group6" => (
            "group6",
            Some(value(line)?.to_owned()),
            PEER_ADDRESSES_REASON,
        ),
        "unicast_ttl" => (
            "ttl",
            parse_number(line, (0, 255), builder).map(|n| n.to_string()),
            PEER_ADDRESSES_REASON,
        ),
        "check_unicast_src" => ("check_unicast_src", Some(switch()), PEER_ADDRESSES_REASON),
        "unicast_fault_no_peer" => {
            let why = "an instance without unicast peers uses multicast";
            let why = if host.is_mixed {
                why
            } else {
                PEER_ADDRESSES_REASON
            };
            builder.note_not_needed(&line.at, line.text(), why);
            return Ok(true);
        }
        "old_unicast_checksum" => {
            let is_never = line.words.get(1).is_some_and(|word| word == "never");
            (
                "checksum",
                Some(if is_never { "pseudo" } else { "group" }.to_owned()),
                NO_VRRP_REASON,
            )
        }
        "v3_checksum_as_v2" => (
            "checksum",
            Some(if is_on(line) { "plain" } else { "pseudo" }.to_owned()),
            NO_VRRP_REASON,
        ),
        "checksum_compatibility" => ("checksum", Some("auto".to_owned()), NO_VRRP_REASON),
        "skip_check_adv_addr" => ("skip_check_adv_addr", Some(switch()), NO_VRRP_REASON),
        "lower_prio_no_advert" => ("lower_prio_no_advert", Some(switch()), NO_VRRP_REASON),
        "higher_prio_send_advert" => ("higher_prio_send_advert", Some(switch()), NO_VRRP_REASON),
        _ => return Ok(false),
    };
    if let Some(value) = value {
        params.insert(parameter, value);
        note_speaker_parameter(line, host, parameter, omitted_reason, builder);
    }
    Ok(true)
}

fn read_instance_line(
    line: &Item,
    host: &HostConfig,
    instance: &mut Instance,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let word = keyword_of(line);
    let text = line.text();
    if host.is_mixed && matches!(word, "vrrp_unicast_bind" | "vrrp_unicast_peer") {
        note_ignored(
            line,
            "adverts use multicast unless there is a unicast_peer block",
            builder,
        );
        return Ok(());
    }
    if read_garp_keyword(line, &mut instance.garp, builder)
        || notify::read_notify_keyword(line, host, &mut instance.notify, builder)?
        || read_speaker_keyword(line, host, &mut instance.vrrp_params, builder)?
    {
        return Ok(());
    }
    match word {
        // Notes for `state`, `nopreempt` and `preempt_delay` are added later, since their effect
        // depends on the files of all hosts.
        "state" => instance.state = Some((line.at.clone(), value(line)? == "MASTER")),
        "nopreempt" => instance.nopreempt = Some(line.at.clone()),
        "preempt_delay" => {
            if let Some(delay) = parse_seconds(line, builder) {
                instance.delay_s = Some((line.at.clone(), delay.parse().unwrap_or(0.0)));
            }
        }
        "interface" => {
            let nic = value(line)?;
            instance.nic = Some(nic.to_owned());
            builder.note_converted(&line.at, text, format!("params nic={nic} of the addresses that do not specify dev"));
        }
        "priority" => {
            // An invalid priority is an error: address ownership must not be guessed.
            let valid = value(line)?.parse().ok().filter(|number| (0..=255).contains(number));
            let Some(priority) = valid else {
                let text = format!("{:?} is not a number from 0 to 255", value(line)?);
                return Err(BlockSyntaxError::at(&line.at, text).with_hint("use a number from 1 to 255; keepalived currently falls back to 100"));
            };
            builder.note_converted(&line.at, text, format!("a location constraint with score {priority} on {}", host.name));
            instance.priority = (line.at.clone(), priority);
        }
        "preempt" => {
            if let Some(before) = instance.nopreempt.take() {
                builder.note_not_needed(&before, "nopreempt", format!("overridden by line {}", line.at.line));
            }
            builder.note_converted(&line.at, text, "meta resource-stickiness=0: the address fails back to the host with the highest priority");
        }
        "virtual_router_id" => {
            instance.router_id = parse_number(line, (1, 255), builder);
            note_speaker_parameter(line, host, "vrid", "nodes identify each other by certificate", builder);
        }
        "authentication" => {
            for pair in block(line)? {
                match keyword_of(pair).starts_with(HMAC) {
                    true => drop(read_speaker_keyword(pair, host, &mut instance.vrrp_params, builder)?),
                    false => read_authentication(pair, instance, builder)?,
                }
            }
            note_speaker_parameter(line, host, "auth_type and auth_pass", MUTUAL_TLS_REASON, builder);
        }
        // Older files have these outside a block.
        "auth_type" | "auth_pass" => {
            read_authentication(line, instance, builder)?;
            // Keep the password out of the note.
            let what = Item { words: vec![word.to_owned()], ..line.clone() };
            note_speaker_parameter(&what, host, word, MUTUAL_TLS_REASON, builder);
        }
        "unicast_peer" | "vrrp_unicast_peer" => read_unicast_peers(line, host, instance, builder)?,
        "virtual_ipaddress" | "virtual_ipaddress_excluded" => {
            for line in block(line)? {
                let is_excluded = word == "virtual_ipaddress_excluded";
                address::read_address(line, is_excluded, host.is_mixed, instance, builder);
            }
        }
        "virtual_routes" | "virtual_rules" => {
            let parameter = if word == "virtual_routes" { "routes" } else { "rules" };
            for line in block(line)? {
                address::read_route_or_rule(line, parameter, instance, builder);
            }
        }
        _ if track::is_tracking(word) => track::read_tracks(line, host, &mut instance.tracks, builder)?,
        "track_src_ip" => builder.note_not_needed(&line.at, text, "the monitor detects a missing address"),
        "dont_track_primary" => {
            instance.dont_track_primary = true;
            builder.note_converted(&line.at, text, "no location rule on the state of its interface");
        }
        "use_vmac" if host.is_mixed => {
            instance.vrrp_params.insert("vmac", "true".to_owned());
            instance.vrrp_params.extend(read_vmac_name(line, builder).map(|it| ("vmac_name", it)));
            note_speaker_parameter(line, host, "vmac", NO_VRRP_REASON, builder);
        }
        "vmac_xmit_base" if host.is_mixed => {
            instance.vrrp_params.insert("vmac_xmit_base", "true".to_owned());
            note_speaker_parameter(line, host, "vmac_xmit_base", NO_VRRP_REASON, builder);
        }
        "strict_mode" if host.is_mixed && !is_on(line) => {
            instance.vrrp_params.insert("strict", "false".to_owned());
            builder.note_not_needed(&line.at, text, "the VRRP speaker has no strict mode");
        }
        "no_accept" | "strict_mode" if host.is_mixed => {
            if word == "strict_mode" {
                instance.vrrp_params.insert("strict", "true".to_owned());
            }
            instance.vrrp_params.insert("accept", "false".to_owned());
            note_speaker_parameter(line, host, "accept", NO_VRRP_REASON, builder);
        }
        "accept" if host.is_mixed => {
            instance.vrrp_params.remove("accept");
            builder.note_not_needed(&line.at, text, "the addresses accept connections");
        }
        "use_vmac" | "use_vmac_addr" | "vmac_xmit_base" | "use_ipvlan" | "vmac_group" => builder.note_no_equivalent(
            &line.at,
            text,
            "an address uses the MAC address of its host; moves are announced with gratuitous ARP \
             requests and replies, which all but a few old devices honour",
        ),
        "no_accept" => builder.note_no_equivalent(
            &line.at,
            text,
            "the address also accepts connections itself: drop unwanted traffic with a firewall \
             rule",
        ),
        "strict_mode" if is_on(line) => builder.note_no_equivalent(
            &line.at,
            text,
            "this setting would stop the address from accepting connections; to block \
             connections, use a firewall rule",
        ),
        "accept" | "strict_mode" => builder.note_not_needed(&line.at, text, "the address accepts connections"),
        "vrf" => builder.note_no_equivalent(
            &line.at,
            text,
            "specify an interface in the VRF; its addresses then belong to the VRF",
        ),
        "no_virtual_ipaddress" => builder.note_not_needed(&line.at, text, "an instance needs no address"),
        "promote_secondaries" => {
            builder.note_not_needed(&line.at, text, "the agent sets this sysctl, so removing one address keeps the others");
        }
        "lvs_sync_daemon_interface" => builder.note_converted(&line.at, text, "params sync of the virtual servers"),
        "skew_time" | "start_delay" => builder.note_not_needed(&line.at, text, FAILURE_DETECTION_REASON),
        "debug" | "linkbeat_use_polling" | "kernel_rx_buf_size" | "owner_ignore_adverts" | "thread_timer_expired" | "timer_expired_backup" => {
            builder.note_not_needed(&line.at, text, KEEPALIVED_ONLY_REASON);
        }
        _ => note_unknown(line, builder),
    }
    Ok(())
}

/// Reads `use_vmac [[name] NAME] [MAC] [netlink_notify_msg] [group ID]`.
fn read_vmac_name(line: &Item, builder: &mut ImportBuilder) -> Option<String> {
    let (mut words, mut name) = (line.words[1..].iter(), None);
    while let Some(word) = words.next() {
        match word.as_str() {
            "name" => name = words.next(),
            "netlink_notify_msg" => {}
            "group" => {
                let what = format!("group {}", words.next().map_or("", |it| it));
                builder.note_no_equivalent(&line.at, what, "the interface is in the default group");
            }
            mac if mac.contains(':') => builder.note_no_equivalent(
                &line.at,
                mac,
                "the interface has the MAC address of its router id",
            ),
            _ => name = Some(word),
        }
    }
    name.cloned()
}

fn read_authentication(
    line: &Item,
    instance: &mut Instance,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    match keyword_of(line) {
        "auth_type" => instance
            .vrrp_params
            .insert("auth_type", value(line)?.to_ascii_lowercase()),
        "auth_pass" => instance
            .vrrp_params
            .insert("auth_pass", value(line)?.to_owned()),
        _ => {
            note_unknown(line, builder);
            None
        }
    };
    Ok(())
}

/// Removes the prefix length that keepalived accepts, and ignores, after a unicast address.
fn without_prefix(address: &str) -> String {
    address.split('/').next().unwrap_or(address).to_owned()
}

/// Reads the unicast peers.
fn read_unicast_peers(
    line: &Item,
    host: &HostConfig,
    instance: &mut Instance,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let mut peers = Vec::new();
    // Older files have one peer per line, without a block.
    let inline_peer = (line.block.is_none() && line.words.len() > 1).then(|| Item {
        words: line.words[1..].to_vec(),
        ..line.clone()
    });
    let lines = match &inline_peer {
        Some(one) => std::slice::from_ref(one),
        None => block(line)?,
    };
    for peer in lines {
        let mut words = peer.words.iter();
        peers.extend(words.next().map(|word| without_prefix(word)));
        while let Some(word) = words.next() {
            let parameter = match word.as_str() {
                "min_ttl" => "min_ttl",
                "max_ttl" => "max_ttl",
                _ => {
                    note_unknown(peer, builder);
                    break;
                }
            };
            instance
                .vrrp_params
                .extend(words.next().map(|value| (parameter, value.clone())));
            // A limit on the TTL implies it.
            instance
                .vrrp_params
                .insert("check_unicast_src", "true".to_owned());
        }
        note_speaker_parameter(peer, host, "peers", PEER_ADDRESSES_REASON, builder);
    }
    note_speaker_parameter(line, host, "peers", PEER_ADDRESSES_REASON, builder);
    let known = instance.vrrp_params.entry("peers").or_default();
    for peer in peers {
        if !known.is_empty() {
            known.push_str(", ");
        }
        known.push_str(&peer);
    }
    Ok(())
}

/// Reads a `vrrp_sync_group`.
pub(super) fn read_sync_group(
    item: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let name = name(item)?;
    let mut group = SyncGroup {
        at: item.at.clone(),
        name: name.to_owned(),
        members: Vec::new(),
        tracks: Vec::new(),
        notify: Notify::default(),
    };
    for line in block(item)? {
        if notify::read_notify_keyword(line, host, &mut group.notify, builder)? {
            continue;
        }
        match keyword_of(line) {
            "group" => {
                for member in block(line)? {
                    for name in &member.words {
                        if !host.instances.iter().any(|instance| instance.name == *name) {
                            note_ignored(
                                member,
                                &format!("there is no vrrp_instance {name}"),
                                builder,
                            );
                            continue;
                        }
                        let new = format!("its addresses are members of the group {}", group.name);
                        builder.note_converted(&member.at, name.as_str(), new);
                        group.members.push(name.clone());
                    }
                }
            }
            word if track::is_tracking(word) => {
                track::read_tracks(line, host, &mut group.tracks, builder)?
            }
            "global_tracking" | "sync_group_tracking_weight" => {
                let why = "tracked checks apply to the whole group";
                builder.note_not_needed(&line.at, line.text(), why);
            }
            _ => note_unknown(line, builder),
        }
    }
    if group.members.is_empty() {
        let why = "the group has no vrrp_instance; list the instance names inside group { }";
        note_ignored(item, why, builder);
    } else {
        let new = "one group, whose addresses always run on the same node";
        builder.note_converted(&item.at, item.text(), new);
        host.groups.push(group);
    }
    Ok(())
}
