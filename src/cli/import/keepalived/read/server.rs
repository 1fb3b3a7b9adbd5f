//! Reads the address and the block of a `virtual_server`. The block is passed to the agent, which
//! parses it as keepalived does. The importer changes only renamed keywords and references to other
//! parts of the file.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::balance;
use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, TrackedCheck, VirtualServerBlock};
use crate::import::note::BlockSyntaxError;

use super::{block, is_on, keyword_of, note_ignored, track};

/// Maximum number of addresses in a range.
const MAX_RANGE_ADDRESSES: u128 = 256;

/// Returns the resource name for a virtual server group.
pub(super) fn group_name(name: &str) -> String {
    format!("vs-{name}")
}

/// Reads a `virtual_server`. `all` holds all blocks of the file, since the server's group may be
/// defined anywhere in the file.
pub(super) fn read_virtual_server(
    item: &Item,
    all: &[Item],
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let words: Vec<&str> = item.words[1..].iter().map(String::as_str).collect();
    let mut frontends = FrontendEndpoints::default();
    let name = match words[..] {
        ["group", name] => {
            let group = all.iter().find(|it| {
                it.is("virtual_server_group") && it.words.get(1).is_some_and(|it| it == name)
            });
            let Some(group) = group else {
                note_ignored(
                    item,
                    &format!("there is no virtual_server_group {name}"),
                    builder,
                );
                return Ok(());
            };
            for line in block(group)? {
                frontends.add(line, &line.words, builder);
            }
            group_name(name)
        }
        _ => {
            // keepalived ignores any words after the port.
            let count = words.len().min(2);
            frontends.add(item, &item.words[1..=count], builder);
            let plain = words[..count].join("-").replace(':', "-");
            format!("vs-{plain}")
        }
    };
    if frontends.texts.is_empty() {
        note_ignored(item, "the virtual server has no address", builder);
        return Ok(());
    }
    if host.servers.iter().any(|known| known.name == name) {
        note_ignored(item, "this virtual server is already defined", builder);
        return Ok(());
    }
    let default = host.globals.smtp_alert_checker.or(host.globals.smtp_alert);
    let mut mails = default == Some(true);
    let config = normalize_lines(block(item)?, host, &mut mails, builder);
    let Some(config) = drop_rejected_lines(item, &frontends.texts.join(", "), config, builder)
    else {
        return Ok(());
    };
    if !config.iter().any(|line| line.is("protocol")) {
        let text = "not specified, so it is UDP as in keepalived, regardless of the real servers; for \
             web servers and most other services, add protocol TCP;";
        builder.note_converted(&item.at, "protocol", text);
    }
    builder.note_converted(
        &item.at,
        item.text(),
        "a clone of ocf:systole:VirtualServer, with the same settings in params config",
    );
    host.servers.push(VirtualServerBlock {
        at: item.at.clone(),
        name,
        frontends: frontends.texts,
        addresses: frontends.addresses,
        config,
        mails,
    });
    Ok(())
}

/// The endpoints that clients connect to.
#[derive(Default)]
struct FrontendEndpoints {
    texts: Vec<String>,
    addresses: BTreeSet<IpAddr>,
}

impl FrontendEndpoints {
    /// Adds `ADDRESS [PORT]`, `fwmark N` or, in groups, an address range.
    fn add(&mut self, line: &Item, words: &[String], builder: &mut ImportBuilder) {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let port = |text: &str| text.parse::<u16>().is_ok();
        let (range, port) = match words[..] {
            ["fwmark", mark] if mark.parse::<u32>().is_ok_and(|mark| mark > 0) => {
                self.texts.push(format!("fwmark {mark}"));
                return;
            }
            [range] => (range, ""),
            [range, number] if port(number) => (range, number),
            _ => {
                return note_ignored(
                    line,
                    "it is neither ADDRESS PORT nor fwmark NUMBER",
                    builder,
                );
            }
        };
        match expand_addresses(range) {
            Ok(all) => {
                for address in all {
                    self.addresses.insert(address);
                    self.texts
                        .push(format!("{address} {port}").trim_end().to_owned());
                }
            }
            Err(AddressRangeError::Unreadable) => {
                note_ignored(line, &format!("{range:?} is not an IP address"), builder)
            }
            Err(AddressRangeError::TooLong) => builder.note_no_equivalent(
                &line.at,
                line.text(),
                format!(
                    "the range has more than {MAX_RANGE_ADDRESSES} addresses: mark their packets (nft ... meta \
                     mark set 7) and use virtual_server fwmark 7"
                ),
            ),
        }
    }
}

/// Why a range cannot be expanded.
enum AddressRangeError {
    Unreadable,
    TooLong,
}

/// Expands an address or range: `192.0.2.1`, `192.0.2.1-10`, `192.0.2.1-192.0.2.10` or
/// `192.0.2.0/28`.
fn expand_addresses(text: &str) -> Result<Vec<IpAddr>, AddressRangeError> {
    let number = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => u128::from(u32::from(ip)),
        IpAddr::V6(ip) => u128::from(ip),
    };
    let from_number = |family: IpAddr, number: u128| match family {
        IpAddr::V4(_) => IpAddr::V4((number as u32).into()),
        IpAddr::V6(_) => IpAddr::V6(number.into()),
    };
    let parse = |text: &str| {
        text.parse::<IpAddr>()
            .map_err(|_| AddressRangeError::Unreadable)
    };
    let (first, count) = if let Some((from, to)) = text.split_once('-') {
        let from = parse(from)?;
        let last = match to.parse::<IpAddr>() {
            Ok(to) if to.is_ipv4() == from.is_ipv4() => number(to),
            Ok(_) => return Err(AddressRangeError::Unreadable),
            // The end of the range gives only the last part of the address, which is decimal in
            // IPv4 and hexadecimal in IPv6.
            Err(_) => {
                let (radix, bits) = if from.is_ipv4() { (10, 8) } else { (16, 16) };
                let part = u128::from_str_radix(to, radix).ok();
                let part = part.filter(|part| part >> bits == 0);
                let part = part.ok_or(AddressRangeError::Unreadable)?;
                number(from) >> bits << bits | part
            }
        };
        let more = last
            .checked_sub(number(from))
            .ok_or(AddressRangeError::Unreadable)?;
        (from, more.saturating_add(1))
    } else if let Some((net, length)) = text.split_once('/') {
        let net = parse(net)?;
        let bits: u32 = if net.is_ipv4() { 32 } else { 128 };
        let length: u32 = length.parse().map_err(|_| AddressRangeError::Unreadable)?;
        let host_bits = bits
            .checked_sub(length)
            .ok_or(AddressRangeError::Unreadable)?;
        let count = 1_u128.checked_shl(host_bits).unwrap_or(u128::MAX);
        (from_number(net, number(net) & !(count - 1)), count)
    } else {
        (parse(text)?, 1)
    };
    if count > MAX_RANGE_ADDRESSES {
        return Err(AddressRangeError::TooLong);
    }
    let from = number(first);
    Ok((0..count)
        .map(|more| from_number(first, from + more))
        .collect())
}

/// Returns the lines of a block with current keyword names, omitting settings that are handled
/// elsewhere.
fn normalize_lines(
    block: &[Item],
    host: &HostConfig,
    mails: &mut bool,
    builder: &mut ImportBuilder,
) -> Vec<Item> {
    let mut out = Vec::new();
    for line in block {
        let word = keyword_of(line);
        let current = match word {
            "lb_algo" => "lvs_sched",
            "lb_kind" => "lvs_method",
            "nb_get_retry" | "nb_sock_retry" => "retry",
            "nat_mask" => {
                builder.note_not_needed(&line.at, line.text(), "obsolete; left out");
                continue;
            }
            "smtp_alert" => {
                *mails |= is_on(line);
                let new = "the alert that runs alert_mail, if notification_email is set";
                builder.note_converted(&line.at, line.text(), new);
                continue;
            }
            "BFD_CHECK" => {
                builder.note_cluster_alternative(&line.at, line.text(), track::BFD_ALTERNATIVE);
                continue;
            }
            _ => word,
        };
        let mut new = Item {
            at: line.at.clone(),
            words: line.words.clone(),
            block: None,
        };
        if current != word {
            builder.note_converted(&line.at, word, format!("{current}, its current name"));
            current.clone_into(&mut new.words[0]);
        }
        if let (true, Some(name)) = (line.is("track_file"), line.words.get(1)) {
            let known = host.script(&TrackedCheck::File(name.clone(), 0));
            match known.and_then(|it| Some((it, it.file.as_ref()?))) {
                Some((known, file)) => {
                    builder.note_converted(&line.at, line.text(), format!("the file path: {file}"));
                    new.words[1].clone_from(file);
                    if known.weight != 1 && !block.iter().any(|line| line.is("weight")) {
                        let factor = if known.reverse {
                            -known.weight
                        } else {
                            known.weight
                        };
                        out.push(Item {
                            at: known.at.clone(),
                            words: vec!["weight".to_owned(), factor.to_string()],
                            block: None,
                        });
                    }
                }
                None if name.starts_with('/') => {}
                None => {
                    note_ignored(line, &format!("there is no track_file {name}"), builder);
                    continue;
                }
            }
        }
        new.block = line
            .block
            .as_ref()
            .map(|block| normalize_lines(block, host, mails, builder));
        out.push(new);
    }
    out
}

/// Removes and reports the lines that the agent rejects. keepalived warns about an invalid line and
/// continues. The agent would instead reject the whole block, and the address could then not start.
fn drop_rejected_lines(
    item: &Item,
    address: &str,
    mut config: Vec<Item>,
    builder: &mut ImportBuilder,
) -> Option<Vec<Item>> {
    loop {
        // The parser reports errors about the whole block at line 1. Leave that line empty, so that
        // these errors can be distinguished from errors in a single line.
        let mut text = "\n".to_owned();
        let mut paths = vec![Vec::new()];
        write_item_lines(&config, &mut Vec::new(), &mut text, &mut paths);
        let error = match balance::config::read(address, &text) {
            Ok(_) => return Some(config),
            Err(error) => error,
        };
        let hint = error.cure.unwrap_or_default();
        let why = format!(
            "left out because the agent rejects it: {}; {hint}",
            error.message
        );
        let at = usize::try_from(error.at.line).unwrap_or(usize::MAX);
        let path = paths
            .get(at.saturating_sub(1))
            .filter(|path| !path.is_empty())
            .cloned();
        let named = error.message.split(':').next().unwrap_or_default();
        let path = path.or_else(|| Some(vec![config.iter().position(|line| line.is(named))?]));
        let Some(removed) = path.and_then(|path| remove(&mut config, &path)) else {
            builder.note_no_equivalent(&item.at, item.text(), why);
            return None;
        };
        builder.note_no_equivalent(&removed.at, removed.text(), why);
    }
}

/// Writes one item per line and records each line's path in the block tree.
fn write_item_lines(
    lines: &[Item],
    path: &mut Vec<usize>,
    text: &mut String,
    paths: &mut Vec<Vec<usize>>,
) {
    for (at, line) in lines.iter().enumerate() {
        path.push(at);
        paths.push(path.clone());
        text.push_str(&format_item(line));
        if let Some(block) = &line.block {
            text.push_str(" {\n");
            write_item_lines(block, path, text, paths);
            paths.push(path.clone());
            text.push('}');
        }
        text.push('\n');
        path.pop();
    }
}

fn remove(lines: &mut Vec<Item>, path: &[usize]) -> Option<Item> {
    match path {
        [] => None,
        [at] => (*at < lines.len()).then(|| lines.remove(*at)),
        [at, rest @ ..] => remove(lines.get_mut(*at)?.block.as_mut()?, rest),
    }
}

/// Formats lines as the value of the `config` parameter.
pub(in crate::import::keepalived) fn format_config(lines: &[Item]) -> String {
    let one = |line: &Item| {
        let words = format_item(line);
        match &line.block {
            Some(block) if block.is_empty() => format!("{words} {{ }}"),
            Some(block) => format!("{words} {{ {} }}", format_config(block)),
            None => words,
        }
    };
    lines.iter().map(one).collect::<Vec<_>>().join("; ")
}

fn format_item(line: &Item) -> String {
    let words: Vec<String> = line.words.iter().map(|word| quoted(word)).collect();
    words.join(" ")
}

fn quoted(word: &str) -> String {
    let is_special = |c: char| c.is_whitespace() || ";{}#!\"'\\$@".contains(c);
    if !word.is_empty() && !word.contains(is_special) {
        return word.to_owned();
    }
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::expand_addresses;

    #[test]
    fn address_range_stays_within_its_network_and_family() {
        let first = |text| Some(expand_addresses(text).ok()?.first()?.to_string());
        assert_eq!(first("192.0.2.7/30").as_deref(), Some("192.0.2.4"));
        assert!(first("ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff/126").is_some());
        assert_eq!(first("192.0.2.250-256"), None);
        assert_eq!(first("255.255.255.255-::1:0:1"), None);
    }
}
