//! Reads `vrrp_instance` and `vrrp_sync_group`. Protocol keywords are kept for the VRRP speaker,
//! which exists only in mixed mode.

use crate::blocks::Item;
use crate::import::draft::Draft;
use crate::import::keepalived::model::{Host, Instance, Named, Notify, SyncGroup};
use crate::import::note::Broken;

use super::{
    ABOUT_KEEPALIVED, address, announced, block, first, ignored, is_on, name, notify, number,
    seconds, track, unknown, value,
};

/// Reads a `vrrp_instance`.
pub(super) fn instance(item: &Item, host: &mut Host, draft: &mut Draft) -> Result<(), Broken> {
    let name = name(item)?;
    if let Some(known) = host.instances.iter().find(|known| known.name == name) {
        let why = format!("{name} is already defined on line {}", known.at.line);
        ignored(item, &why, draft);
        return Ok(());
    }
    let mut it = Instance::new(&item.at, name);
    it.spoken.clone_from(&host.globals.spoken);
    for line in block(item)? {
        instance_line(line, host, &mut it, draft)?;
    }
    if it.nic.is_none() {
        it.nic.clone_from(&host.globals.nic);
    }
    host.instances.push(it);
    Ok(())
}

/// The reason for omitting protocol keywords when VRRP is not used.
const NOT_SPOKEN: &str = "it configures the VRRP protocol, which is not used";
const FOUND: &str = "nodes use the addresses given when they joined (systole join --address)";
const TLS: &str = "nodes always use mutual TLS, each with its own certificate";
const LEASES: &str = "a node failure is detected after 0.35 s; to change that, set profile = \"fast\" or \"wan\" \
     in /etc/systole/systole.toml";

/// Notes the speaker parameter that a line became or, outside mixed mode, why it is not needed.
fn tell(line: &Item, host: &Host, parameter: &str, why_not: &str, draft: &mut Draft) {
    match host.is_mixed {
        true => draft.became(
            &line.at,
            line.text(),
            format!("params {parameter} of ocf:systole:vrrp"),
        ),
        false => draft.not_needed(&line.at, line.text(), why_not),
    }
}

/// Handles speaker keywords, in an instance or in `global_defs`. Returns whether the line was one.
pub(super) fn spoken(
    line: &Item,
    host: &Host,
    to: &mut Named,
    draft: &mut Draft,
) -> Result<bool, Broken> {
    let word = first(line);
    let plain = word.strip_prefix("vrrp_").unwrap_or(word);
    let switch = || is_on(line).to_string();
    let (parameter, value, why_not) = match plain {
        "version" => (
            "version",
            number(line, (2, 3), draft).map(|n| n.to_string()),
            NOT_SPOKEN,
        ),
        "native_ipv6" => ("version", Some("3".to_owned()), NOT_SPOKEN),
        "advert_int" => ("advert_int", seconds(line, draft), LEASES),
        "down_timer_adverts" => (
            "missed",
            number(line, (1, 100), draft).map(|n| n.to_string()),
            LEASES,
        ),
        "startup_delay" if host.is_mixed => {
            let seconds = seconds(line, draft).and_then(|text| text.parse::<f64>().ok());
            let whole = seconds.map(|s| s.ceil().to_string());
            ("startup_delay", whole, NOT_SPOKEN)
        }
        "startup_delay" => {
            let why = "nodes wait for quorum and probe resources before starting anything";
            draft.not_needed(&line.at, line.text(), why);
            return Ok(true);
        }
        "mcast_src_ip" | "unicast_src_ip" | "unicast_bind" => {
            ("source", Some(value(line)?.to_owned()), FOUND)
        }
        "mcast_dst_ip" => ("group", Some(value(line)?.to_owned()), FOUND),
        // Each instance uses the global multicast group of its IP version.
        "mcast_group4" => ("group4", Some(value(line)?.to_owned()), FOUND),
        "mcast_group6" => ("group6", Some(value(line)?.to_owned()), FOUND),
        "unicast_ttl" => (
            "ttl",
            number(line, (0, 255), draft).map(|n| n.to_string()),
            FOUND,
        ),
        "check_unicast_src" | "unicast_fault_no_peer" => {
            // A speaker with peers ignores other senders, and reports it if it has no peers.
            let why = "adverts from hosts other than its peers are ignored";
            draft.not_needed(
                &line.at,
                line.text(),
                if host.is_mixed { why } else { FOUND },
            );
            return Ok(true);
        }
        "old_unicast_checksum" => {
            let is_never = line.words.get(1).is_some_and(|word| word == "never");
            (
                "checksum",
                Some(if is_never { "pseudo" } else { "group" }.to_owned()),
                NOT_SPOKEN,
            )
        }
        "v3_checksum_as_v2" => (
            "checksum",
            Some(if is_on(line) { "plain" } else { "pseudo" }.to_owned()),
            NOT_SPOKEN,
        ),
        "checksum_compatibility" => ("checksum", Some("auto".to_owned()), NOT_SPOKEN),
        "skip_check_adv_addr" => ("skip_check_adv_addr", Some(switch()), NOT_SPOKEN),
        "lower_prio_no_advert" => ("lower_prio_no_advert", Some(switch()), NOT_SPOKEN),
        "higher_prio_send_advert" => ("higher_prio_send_advert", Some(switch()), NOT_SPOKEN),
        _ => return Ok(false),
    };
    if let Some(value) = value {
        to.insert(parameter, value);
        tell(line, host, parameter, why_not, draft);
    }
    Ok(true)
}

fn instance_line(
    line: &Item,
    host: &Host,
    it: &mut Instance,
    draft: &mut Draft,
) -> Result<(), Broken> {
    let word = first(line);
    let text = line.text();
    if announced(line, &mut it.announcing, draft)
        || notify::notified(line, host, &mut it.notify, draft)?
        || spoken(line, host, &mut it.spoken, draft)?
    {
        return Ok(());
    }
    match word {
        // The effect of these is known only after all hosts have been read.
        "state" => it.state = Some((line.at.clone(), value(line)? == "MASTER")),
        "nopreempt" => it.nopreempt = Some(line.at.clone()),
        "preempt_delay" => {
            if let Some(delay) = seconds(line, draft) {
                it.delay_s = Some((line.at.clone(), delay.parse().unwrap_or(0.0)));
            }
        }
        "interface" => {
            let nic = value(line)?;
            it.nic = Some(nic.to_owned());
            draft.became(&line.at, text, format!("params nic={nic} of the addresses without a dev"));
        }
        "priority" => {
            // An invalid priority is an error: address ownership must not be guessed.
            let good = value(line)?.parse().ok().filter(|number| (0..=255).contains(number));
            let Some(priority) = good else {
                let text = format!("{:?} is not a number from 0 to 255", value(line)?);
                return Err(Broken::at(&line.at, text).cure("use a number from 1 to 255; keepalived currently falls back to 100"));
            };
            draft.became(&line.at, text, format!("a location with score {priority} on {}", host.name));
            it.priority = (line.at.clone(), priority);
        }
        "preempt" => {
            if let Some(before) = it.nopreempt.take() {
                draft.not_needed(&before, "nopreempt", format!("overridden by line {}", line.at.line));
            }
            draft.became(&line.at, text, "meta resource-stickiness=0: it fails back to the host with the highest priority");
        }
        "virtual_router_id" => {
            it.router_id = number(line, (1, 255), draft);
            tell(line, host, "vrid", "nodes identify each other by certificate", draft);
        }
        "authentication" => {
            for pair in block(line)? {
                authentication(pair, it, draft)?;
            }
            tell(line, host, "auth_type and auth_pass", TLS, draft);
        }
        // Older files have these outside a block.
        "auth_type" | "auth_pass" => {
            authentication(line, it, draft)?;
            // Keep the password out of the note.
            let what = Item { words: vec![word.to_owned()], ..line.clone() };
            tell(&what, host, word, TLS, draft);
        }
        "unicast_peer" | "vrrp_unicast_peer" => peers(line, host, it, draft)?,
        "virtual_ipaddress" | "virtual_ipaddress_excluded" => {
            for line in block(line)? {
                let is_excluded = word == "virtual_ipaddress_excluded";
                address::address(line, is_excluded, host.is_mixed, it, draft);
            }
        }
        "virtual_routes" | "virtual_rules" => {
            let parameter = if word == "virtual_routes" { "routes" } else { "rules" };
            for line in block(line)? {
                address::path(line, parameter, it, draft);
            }
        }
        _ if track::is_tracking(word) => track::tracks(line, host, &mut it.tracks, draft)?,
        "track_src_ip" => draft.not_needed(&line.at, text, "the monitor detects a missing address"),
        "dont_track_primary" => {
            it.dont_track_primary = true;
            draft.became(&line.at, text, "params check_link_status=false of the addresses");
        }
        "use_vmac" if host.is_mixed => {
            it.spoken.insert("vmac", "true".to_owned());
            tell(line, host, "vmac", NOT_SPOKEN, draft);
        }
        "no_accept" | "strict_mode" if host.is_mixed && (word == "no_accept" || is_on(line)) => {
            it.spoken.insert("accept", "false".to_owned());
            tell(line, host, "accept", NOT_SPOKEN, draft);
        }
        "accept" if host.is_mixed => {
            it.spoken.remove("accept");
            draft.not_needed(&line.at, text, "the addresses accept connections");
        }
        "use_vmac" | "use_vmac_addr" | "vmac_xmit_base" | "use_ipvlan" | "vmac_group" => draft.nothing(
            &line.at,
            text,
            "an address uses the MAC address of its host; moves are announced with gratuitous ARP \
             requests and replies, which all but a few old devices honour",
        ),
        "no_accept" => draft.nothing(
            &line.at,
            text,
            "the address also accepts connections itself: drop unwanted traffic with a firewall \
             rule",
        ),
        "strict_mode" if is_on(line) => draft.nothing(
            &line.at,
            text,
            "it would stop the address from accepting connections; if that is intended, drop them \
             with a firewall rule",
        ),
        "accept" | "strict_mode" => draft.not_needed(&line.at, text, "the address accepts connections"),
        "vrf" => draft.nothing(
            &line.at,
            text,
            "specify an interface in the VRF; its addresses then belong to the VRF (params nic)",
        ),
        "promote_secondaries" => {
            draft.not_needed(&line.at, text, "the agent sets it, so removing one address keeps the others");
        }
        "lvs_sync_daemon_interface" => draft.became(&line.at, text, "params sync of the virtual servers"),
        "skew_time" | "start_delay" => draft.not_needed(&line.at, text, LEASES),
        "debug" | "linkbeat_use_polling" | "kernel_rx_buf_size" | "owner_ignore_adverts" | "thread_timer_expired" => {
            draft.not_needed(&line.at, text, ABOUT_KEEPALIVED);
        }
        _ => unknown(line, draft),
    }
    Ok(())
}

fn authentication(line: &Item, it: &mut Instance, draft: &mut Draft) -> Result<(), Broken> {
    match first(line) {
        "auth_type" => it
            .spoken
            .insert("auth_type", value(line)?.to_ascii_lowercase()),
        "auth_pass" => it.spoken.insert("auth_pass", value(line)?.to_owned()),
        _ => {
            unknown(line, draft);
            None
        }
    };
    Ok(())
}

/// Reads the unicast peers.
fn peers(line: &Item, host: &Host, it: &mut Instance, draft: &mut Draft) -> Result<(), Broken> {
    let mut peers = Vec::new();
    // Older files have one peer per line, without a block.
    let alone = (line.block.is_none() && line.words.len() > 1).then(|| Item {
        words: line.words[1..].to_vec(),
        ..line.clone()
    });
    let lines = match &alone {
        Some(one) => std::slice::from_ref(one),
        None => block(line)?,
    };
    for peer in lines {
        let mut words = peer.words.iter();
        peers.extend(words.next().cloned());
        while let Some(word) = words.next() {
            let parameter = match word.as_str() {
                "min_ttl" => "min_ttl",
                "max_ttl" => "max_ttl",
                _ => {
                    unknown(peer, draft);
                    break;
                }
            };
            it.spoken
                .extend(words.next().map(|value| (parameter, value.clone())));
        }
        tell(peer, host, "peers", FOUND, draft);
    }
    tell(line, host, "peers", FOUND, draft);
    let known = it.spoken.entry("peers").or_default();
    for peer in peers {
        if !known.is_empty() {
            known.push_str(", ");
        }
        known.push_str(&peer);
    }
    Ok(())
}

/// Reads a `vrrp_sync_group`.
pub(super) fn sync_group(item: &Item, host: &mut Host, draft: &mut Draft) -> Result<(), Broken> {
    let name = name(item)?;
    let mut group = SyncGroup {
        at: item.at.clone(),
        name: name.to_owned(),
        members: Vec::new(),
        tracks: Vec::new(),
        notify: Notify::default(),
    };
    for line in block(item)? {
        if notify::notified(line, host, &mut group.notify, draft)? {
            continue;
        }
        match first(line) {
            "group" => {
                for member in block(line)? {
                    for name in &member.words {
                        if !host.instances.iter().any(|it| it.name == *name) {
                            ignored(member, &format!("there is no vrrp_instance {name}"), draft);
                            continue;
                        }
                        let new = format!("its addresses are members of the group {}", group.name);
                        draft.became(&member.at, name.as_str(), new);
                        group.members.push(name.clone());
                    }
                }
            }
            word if track::is_tracking(word) => {
                track::tracks(line, host, &mut group.tracks, draft)?
            }
            "global_tracking" | "sync_group_tracking_weight" => {
                let why = "tracked checks apply to the whole group";
                draft.not_needed(&line.at, line.text(), why);
            }
            _ => unknown(line, draft),
        }
    }
    if group.members.is_empty() {
        ignored(item, "the group has no vrrp_instance", draft);
    } else {
        let new = "one group, whose addresses always run on the same node";
        draft.became(&item.at, item.text(), new);
        host.groups.push(group);
    }
    Ok(())
}
