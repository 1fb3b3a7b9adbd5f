//! Reads one host's blocks into its model, adding a note for every line.

mod address;
mod common;
mod global;
mod instance;
mod notify;
mod server;
mod track;

use crate::import::draft::Draft;
use crate::import::note::Broken;

use super::model::{Announcing, Host};
use crate::blocks::Item;
pub(super) use server::text as server_text;

/// Reads the configuration of one host.
pub(super) fn read(
    items: &[Item],
    name: &str,
    is_mixed: bool,
    draft: &mut Draft,
) -> Result<Host, Broken> {
    let mut host = Host {
        name: name.to_owned(),
        is_mixed,
        ..Host::default()
    };
    // Read referenced definitions first, regardless of their position.
    let all = |word: &'static str| items.iter().filter(move |item| item.is(word));
    for item in all("global_defs") {
        global::read(block(item)?, &mut host, draft)?;
    }
    for item in items {
        match first(item) {
            "net_namespace" => {
                let namespace = value(item)?;
                host.globals.namespace = Some(namespace.to_owned());
                let new = format!(
                    "params network_namespace={namespace} of addresses and virtual servers"
                );
                draft.became(&item.at, item.text(), new);
            }
            "net_namespace_ipvs" => {
                let namespace = value(item)?.to_owned();
                let new = format!("params network_namespace={namespace} of virtual servers");
                draft.became(&item.at, item.text(), new);
                host.globals
                    .balancing
                    .insert("network_namespace", namespace);
            }
            "vrrp_script" => track::script(item, &mut host, draft)?,
            "vrrp_track_process" => track::process(item, &mut host, draft)?,
            "track_file" | "vrrp_track_file" => track::file(item, &mut host, draft)?,
            "SSL" => common::ssl(item, &mut host.globals, draft)?,
            "vrrp_instance" => common::of_instance(item, &mut host.globals),
            _ => {}
        }
    }
    for item in all("vrrp_instance") {
        instance::instance(item, &mut host, draft)?;
    }
    common::sync_id(&mut host);
    for item in all("vrrp_sync_group") {
        instance::sync_group(item, &mut host, draft)?;
    }
    for item in all("virtual_server") {
        server::server(item, items, &mut host, draft)?;
    }
    for item in items {
        others(item, &host, draft);
    }
    Ok(host)
}

/// Adds notes for top-level blocks that produce no configuration; skips those already read.
fn others(item: &Item, host: &Host, draft: &mut Draft) {
    let (at, text) = (&item.at, item.text());
    match first(item) {
        "global_defs" | "vrrp_instance" | "vrrp_sync_group" | "vrrp_script"
        | "vrrp_track_process" | "track_file" | "vrrp_track_file" | "virtual_server" | "SSL"
        | "net_namespace" | "net_namespace_ipvs" => {}
        "virtual_server_group" => {
            let name = item.words.get(1).map_or("", String::as_str);
            let is_used = host
                .servers
                .iter()
                .any(|server| server.name == server::group_name(name));
            match is_used {
                true => draft.became(
                    at,
                    text,
                    "addresses of the virtual server that references it",
                ),
                false => draft.not_needed(at, text, "no virtual_server references it"),
            }
        }
        "static_ipaddress" | "static_routes" | "static_rules" | "track_group"
        | "static_track_group" => draft.nothing(
            at,
            text,
            "static addresses, routes and rules belong in each host's network configuration",
        ),
        "bfd_instance" => draft.nothing(at, text, track::WITHOUT_BFD),
        "garp_group" => draft.not_needed(
            at,
            text,
            "each address is announced only a few times; adjust that with arp_count and \
             arp_interval of IPaddr2",
        ),
        "linkbeat_interfaces" | "linkbeat_use_polling" => {
            draft.not_needed(
                at,
                text,
                "link state is monitored through kernel notifications",
            );
        }
        "interface_up_down_delays" => draft.not_needed(
            at,
            text,
            "ocf:heartbeat:ethmonitor checks several times before reporting a link as down \
             (params repeat_count)",
        ),
        "instance" | "use_pid_dir" | "child_wait_time" | "namespace_with_ipsets" => {
            draft.not_needed(at, text, ABOUT_KEEPALIVED);
        }
        _ => unknown(item, draft),
    }
}

/// The reason for omitting keywords about keepalived's processes, files and buffers.
const ABOUT_KEEPALIVED: &str = "it only affects the keepalived process";

/// Returns the keyword of a line.
fn first(item: &Item) -> &str {
    item.words.first().map_or("", String::as_str)
}

fn unknown(item: &Item, draft: &mut Draft) {
    draft.nothing(
        &item.at,
        item.text(),
        "this keyword is not known to the importer or to keepalived, which ignores it; remove it",
    );
}

fn block(item: &Item) -> Result<&[Item], Broken> {
    item.block.as_deref().ok_or_else(|| {
        Broken::at(&item.at, format!("{} has no block", item.text())).cure("add { ... } after it")
    })
}

fn name(item: &Item) -> Result<&str, Broken> {
    item.words.get(1).map(String::as_str).ok_or_else(|| {
        let word = first(item);
        Broken::at(&item.at, format!("{word} has no name")).cure(format!("write {word} NAME {{"))
    })
}

/// Returns the value after the keyword.
fn value(item: &Item) -> Result<&str, Broken> {
    item.words.get(1).map(String::as_str).ok_or_else(|| {
        Broken::at(&item.at, format!("{} has no value", item.text())).cure("add the value after it")
    })
}

/// Whether a boolean keyword is on. Without a value, it is.
fn is_on(item: &Item) -> bool {
    let word = item.words.get(1).map(|word| word.to_ascii_lowercase());
    !matches!(word.as_deref(), Some("off" | "false" | "no" | "0"))
}

/// Parses the number after the keyword. Like keepalived, reports an invalid one and continues
/// without it.
fn number(item: &Item, range: (i32, i32), draft: &mut Draft) -> Option<u32> {
    let text = item.words.get(1).map_or("", String::as_str);
    number_of(item, text, range, draft).map(i32::unsigned_abs)
}

fn number_of(item: &Item, text: &str, (from, to): (i32, i32), draft: &mut Draft) -> Option<i32> {
    let number = text.parse().ok();
    let good = number.filter(|number| (from..=to).contains(number));
    if good.is_none() {
        ignored(
            item,
            &format!("{text:?} is not a number from {from} to {to}"),
            draft,
        );
    }
    good
}

/// Parses a duration in seconds, which may be fractional.
fn seconds(item: &Item, draft: &mut Draft) -> Option<String> {
    let text = item.words.get(1).map_or("", String::as_str);
    let good = text
        .parse::<f64>()
        .is_ok_and(|s| s.is_finite() && (0.0..=1e6).contains(&s));
    if !good {
        ignored(item, &format!("{text:?} is not a number of seconds"), draft);
    }
    good.then(|| text.to_owned())
}

/// Reports a line that keepalived warns about and ignores.
fn ignored(item: &Item, why: &str, draft: &mut Draft) {
    let text = format!("{why}; keepalived also ignores it, so it is left out");
    draft.nothing(&item.at, item.text(), text);
}

const COUNT: (i32, i32) = (0, 1_000_000);

/// Handles gratuitous ARP keywords. Returns whether the line was one.
fn announced(item: &Item, from: &mut Announcing, draft: &mut Draft) -> bool {
    let word = first(item);
    let (to, new) = match word.strip_prefix("vrrp_").unwrap_or(word) {
        "garp_master_delay" => (
            &mut from.again_s,
            "params arp_again of the addresses, in milliseconds",
        ),
        "garp_master_repeat" => (&mut from.count, "params arp_count of the addresses"),
        "garp_master_refresh" => (&mut from.refresh_s, "params arp_refresh of the addresses"),
        "garp_master_refresh_repeat"
        | "garp_lower_prio_delay"
        | "garp_lower_prio_repeat"
        | "garp_interval"
        | "gna_interval"
        | "min_garp"
        | "garp_extra_if"
        | "garp_lower_prio_rep" => {
            draft.not_needed(
                &item.at,
                item.text(),
                "addresses are announced immediately, again after a delay, and when a link comes \
                 back up",
            );
            return true;
        }
        _ => return false,
    };
    if let Some(count) = number(item, COUNT, draft) {
        *to = Some(count);
        draft.became(&item.at, item.text(), new);
    }
    true
}
