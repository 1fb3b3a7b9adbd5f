//! Reads one host's blocks into its model, adding a note for every line.

mod address;
mod common;
mod global;
mod instance;
mod notify;
mod server;
mod track;

use crate::import::draft::ImportBuilder;
use crate::import::note::BlockSyntaxError;

use super::model::{GarpOptions, HostConfig};
use crate::blocks::Item;
pub(super) use notify::user_words;
pub(super) use server::format_config as server_text;

/// Reads the configuration of one host.
pub(super) fn read(
    items: &[Item],
    name: &str,
    context: &crate::import::ImportContext<'_>,
    script_user: Option<String>,
    builder: &mut ImportBuilder,
) -> Result<HostConfig, BlockSyntaxError> {
    let mut host = HostConfig {
        name: name.to_owned(),
        is_mixed: context.is_mixed || context.pair.is_some(),
        is_pair: context.pair.is_some(),
        ..HostConfig::default()
    };
    host.globals.user = script_user;
    // Read referenced definitions first, regardless of their position.
    let all = |word: &'static str| items.iter().filter(move |item| item.is(word));
    for item in all("global_defs") {
        global::read(block(item)?, &mut host, builder)?;
    }
    for item in items {
        match keyword_of(item) {
            "net_namespace" => {
                let namespace = value(item)?;
                host.globals.namespace = Some(namespace.to_owned());
                let new = format!(
                    "params network_namespace={namespace} of addresses and virtual servers"
                );
                builder.note_converted(&item.at, item.text(), new);
            }
            "net_namespace_ipvs" => {
                let namespace = value(item)?.to_owned();
                let new = format!("params network_namespace={namespace} of virtual servers");
                builder.note_converted(&item.at, item.text(), new);
                host.globals
                    .lvs_params
                    .insert("network_namespace", namespace);
            }
            "instance" => host.globals.process_name = item.words.get(1).cloned(),
            "vrrp_script" => track::read_script(item, &mut host, builder)?,
            "vrrp_track_process" => track::read_track_process(item, &mut host, builder)?,
            "track_file" | "vrrp_track_file" => track::read_track_file(item, &mut host, builder)?,
            "static_ipaddress" | "static_routes" | "static_rules" if host.has_process() => {
                address::read_statics(item, &mut host, builder)?
            }
            "SSL" => common::read_ssl(item, &mut host.globals, builder)?,
            "vrrp_instance" => common::read_sync_daemon_interface(item, &mut host.globals),
            _ => {}
        }
    }
    for item in all("vrrp_instance") {
        instance::read_instance(item, &mut host, builder)?;
    }
    common::set_default_sync_id(&mut host);
    for item in all("vrrp_sync_group") {
        instance::read_sync_group(item, &mut host, builder)?;
    }
    for item in all("virtual_server") {
        server::read_virtual_server(item, items, &mut host, builder)?;
    }
    for item in items {
        note_other_block(item, &host, builder);
    }
    Ok(host)
}

/// Adds notes for top-level blocks that produce no configuration; skips those already read.
fn note_other_block(item: &Item, host: &HostConfig, builder: &mut ImportBuilder) {
    let (at, text) = (&item.at, item.text());
    match keyword_of(item) {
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
                true => builder.note_converted(
                    at,
                    text,
                    "addresses of the virtual server that references this group",
                ),
                false => builder.note_not_needed(at, text, "no virtual_server references it"),
            }
        }
        "static_ipaddress" | "static_routes" | "static_rules" if host.has_process() => {}
        "static_ipaddress" | "static_routes" | "static_rules" | "track_group"
        | "static_track_group" => builder.note_cluster_alternative(
            at,
            text,
            "static addresses, routes and rules belong in each host's network configuration",
        ),
        "bfd_instance" => builder.note_cluster_alternative(at, text, track::BFD_ALTERNATIVE),
        "garp_group" => builder.note_not_needed(
            at,
            text,
            "each address is announced only a few times; adjust that with arp_count and \
             arp_interval of IPaddr2",
        ),
        "linkbeat_interfaces" | "linkbeat_use_polling" => {
            builder.note_not_needed(
                at,
                text,
                "link state is monitored through kernel notifications",
            );
        }
        "interface_up_down_delays" => builder.note_cluster_alternative(
            at,
            text,
            "a change of link state takes effect at once; to ignore short outages, dampen the \
             attribute: attrd_updater -n carrier-INTERFACE -Y -d SECONDS",
        ),
        "instance" | "use_pid_dir" | "child_wait_time" | "namespace_with_ipsets" => {
            builder.note_not_needed(at, text, KEEPALIVED_ONLY_REASON);
        }
        _ => note_unknown(item, builder),
    }
}

/// The reason for omitting keywords about keepalived's processes, files and buffers.
const KEEPALIVED_ONLY_REASON: &str = "it only affects the keepalived process";

/// Returns the keyword of a line.
fn keyword_of(item: &Item) -> &str {
    item.words.first().map_or("", String::as_str)
}

fn note_unknown(item: &Item, builder: &mut ImportBuilder) {
    builder.note_mistake(
        &item.at,
        item.text(),
        "this keyword is not known to the importer or to keepalived, which ignores it; remove it",
    );
}

fn block(item: &Item) -> Result<&[Item], BlockSyntaxError> {
    item.block.as_deref().ok_or_else(|| {
        BlockSyntaxError::at(&item.at, format!("{} has no block", item.text()))
            .with_hint("add { ... } after it")
    })
}

fn name(item: &Item) -> Result<&str, BlockSyntaxError> {
    item.words.get(1).map(String::as_str).ok_or_else(|| {
        let word = keyword_of(item);
        BlockSyntaxError::at(&item.at, format!("{word} has no name"))
            .with_hint(format!("write {word} NAME {{"))
    })
}

/// Returns the value after the keyword.
fn value(item: &Item) -> Result<&str, BlockSyntaxError> {
    item.words.get(1).map(String::as_str).ok_or_else(|| {
        BlockSyntaxError::at(&item.at, format!("{} has no value", item.text()))
            .with_hint("add a value after the keyword")
    })
}

/// Whether a boolean keyword is on. A keyword without a value is on.
fn is_on(item: &Item) -> bool {
    let word = item.words.get(1).map(|word| word.to_ascii_lowercase());
    !matches!(word.as_deref(), Some("off" | "false" | "no" | "0"))
}

/// Parses the number after the keyword. As in keepalived, an invalid number is reported and then
/// ignored.
fn parse_number(item: &Item, range: (i32, i32), builder: &mut ImportBuilder) -> Option<u32> {
    let text = item.words.get(1).map_or("", String::as_str);
    parse_number_from(item, text, range, builder).map(i32::unsigned_abs)
}

fn parse_number_from(
    item: &Item,
    text: &str,
    (from, to): (i32, i32),
    builder: &mut ImportBuilder,
) -> Option<i32> {
    let number = text.parse().ok();
    let valid = number.filter(|number| (from..=to).contains(number));
    if valid.is_none() {
        note_ignored(
            item,
            &format!("{text:?} is not a number from {from} to {to}"),
            builder,
        );
    }
    valid
}

/// Parses a duration in seconds, which may be fractional.
fn parse_seconds(item: &Item, builder: &mut ImportBuilder) -> Option<String> {
    let text = item.words.get(1).map_or("", String::as_str);
    let valid = text
        .parse::<f64>()
        .is_ok_and(|s| s.is_finite() && (0.0..=1e6).contains(&s));
    if !valid {
        note_ignored(
            item,
            &format!("{text:?} is not a number of seconds"),
            builder,
        );
    }
    valid.then(|| text.to_owned())
}

/// Reports a line that keepalived warns about and ignores.
fn note_ignored(item: &Item, why: &str, builder: &mut ImportBuilder) {
    let text = format!("{why}; keepalived also ignores it, so it is left out");
    builder.note_mistake(&item.at, item.text(), text);
}

const COUNT_RANGE: (i32, i32) = (0, 1_000_000);

/// Handles gratuitous ARP keywords. Returns whether the line was one.
fn read_garp_keyword(item: &Item, garp: &mut GarpOptions, builder: &mut ImportBuilder) -> bool {
    let word = keyword_of(item);
    let (field, new) = match word.strip_prefix("vrrp_").unwrap_or(word) {
        "garp_master_delay" => (
            &mut garp.repeat_delay_s,
            "params arp_again of the addresses, in milliseconds",
        ),
        "garp_master_repeat" => (&mut garp.count, "params arp_count of the addresses"),
        "garp_master_refresh" => (&mut garp.refresh_s, "params arp_refresh of the addresses"),
        "garp_master_refresh_repeat"
        | "garp_lower_prio_delay"
        | "garp_lower_prio_repeat"
        | "garp_interval"
        | "gna_interval"
        | "min_garp"
        | "garp_extra_if"
        | "garp_lower_prio_rep" => {
            builder.note_not_needed(
                &item.at,
                item.text(),
                "addresses are announced immediately, again after a delay, and when a link comes \
                 back up",
            );
            return true;
        }
        _ => return false,
    };
    if let Some(count) = parse_number(item, COUNT_RANGE, builder) {
        *field = Some(count);
        builder.note_converted(&item.at, item.text(), new);
    }
    true
}
