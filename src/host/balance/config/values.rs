//! Parsers for the values on a line. Each error includes a hint.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use super::super::table::{Checksum, ForwardingMethod, Tunnel};
use super::{Program, User};
use crate::blocks::{BlockSyntaxError, Item};
use crate::language::closest_match;
use crate::process::split_quoted;

pub(super) type ParseResult<T> = Result<T, BlockSyntaxError>;

/// Builds an error for a line, prefixed with its keyword.
pub(super) fn line_error(
    item: &Item,
    message: impl std::fmt::Display,
    hint: impl Into<String>,
) -> BlockSyntaxError {
    let keyword = item.words.first().map_or("{", String::as_str);
    BlockSyntaxError::at(&item.at, format!("{keyword}: {message}")).with_hint(hint)
}

/// Builds the error for an unknown keyword.
pub(super) fn unknown_keyword(item: &Item, block: &str, keywords: &[&str]) -> BlockSyntaxError {
    let keyword = item.words.first().map_or("", String::as_str);
    let hint = match closest_match(keyword, keywords.iter().copied()) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!(
            "remove it or move it to the correct block; {block} accepts {}",
            keywords.join(", ")
        ),
    };
    BlockSyntaxError::at(&item.at, format!("{keyword}: unknown keyword in {block}")).with_hint(hint)
}

/// Returns the arguments after the keyword.
pub(super) fn arguments_of(item: &Item) -> &[String] {
    item.words.get(1..).unwrap_or_default()
}

/// Returns the single argument after the keyword.
pub(super) fn single_argument<'i>(item: &'i Item, example: &str) -> ParseResult<&'i str> {
    match arguments_of(item) {
        [one] => Ok(one),
        [] => Err(line_error(
            item,
            "value is missing",
            format!("use, for example, {} {example}", item.words[0]),
        )),
        [_, more, ..] => Err(line_error(
            item,
            format!("unexpected argument '{more}'"),
            "separate statements with ; and quote values that contain spaces",
        )),
    }
}

/// Parses a number.
pub(super) fn parse_number<T: FromStr>(item: &Item, example: &str) -> ParseResult<T> {
    let text = single_argument(item, example)?;
    text.parse().map_err(|_| {
        line_error(
            item,
            format!("'{text}' is not a number in the valid range"),
            format!("use, for example, {} {example}", item.words[0]),
        )
    })
}

/// Parses seconds, possibly fractional, into milliseconds.
pub(super) fn parse_millis(item: &Item, min_ms: u64) -> ParseResult<u64> {
    let text = single_argument(item, "2")?;
    let seconds: Option<f64> = text.parse().ok();
    // Limit the value to one day, which is ample and keeps sums far from overflow.
    let ms = seconds
        .filter(|s| (0.0..=86_400.0).contains(s))
        .map(|s| (s * 1000.0).round() as u64);
    ms.filter(|ms| *ms >= min_ms).ok_or_else(|| {
        let min = min_ms as f64 / 1000.0;
        line_error(
            item,
            format!("'{text}' is not a number of seconds from {min} to 86400"),
            format!("use, for example, {} 2", item.words[0]),
        )
    })
}

/// Parses a boolean. A keyword without a value means on.
pub(super) fn parse_bool(item: &Item) -> ParseResult<bool> {
    let Some(text) = arguments_of(item).first() else {
        return Ok(true);
    };
    match text.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" | "1" => Ok(true),
        "off" | "false" | "no" | "0" => Ok(false),
        _ => Err(line_error(
            item,
            format!("'{text}' is neither on nor off"),
            format!("use, for example, {} on", item.words[0]),
        )),
    }
}

/// Parses an IP address. Host names are rejected so that a check cannot hang on DNS.
pub(super) fn parse_ip(item: &Item, text: &str) -> ParseResult<IpAddr> {
    text.parse().map_err(|_| {
        line_error(
            item,
            format!("'{text}' is not an IPv4 or IPv6 address"),
            "use an IP address: a host name would have to be resolved during an outage",
        )
    })
}

/// Parses a port.
pub(super) fn parse_port(item: &Item, text: &str) -> ParseResult<u16> {
    text.parse().map_err(|_| {
        line_error(
            item,
            format!("'{text}' is not a port from 0 to 65535"),
            "use, for example, 80",
        )
    })
}

/// Parses `ADDRESS [PORT]`.
pub(super) fn parse_socket_addr(item: &Item) -> ParseResult<SocketAddr> {
    match arguments_of(item) {
        [address] => Ok(SocketAddr::new(parse_ip(item, address)?, 0)),
        [address, number] => Ok(SocketAddr::new(
            parse_ip(item, address)?,
            parse_port(item, number)?,
        )),
        [] => Err(line_error(
            item,
            "address is missing",
            format!("use, for example, {} 10.0.1.1 80", item.words[0]),
        )),
        [_, _, more, ..] => Err(line_error(
            item,
            format!("unexpected argument '{more}'"),
            "specify only an address and a port",
        )),
    }
}

/// Parses a forwarding method: `NAT`, `DR` or `TUN ...`.
pub(super) fn parse_method(item: &Item) -> ParseResult<ForwardingMethod> {
    let words: Vec<&str> = arguments_of(item).iter().map(String::as_str).collect();
    let sum = |word: Option<&&str>| match word {
        None | Some(&"nocsum") => Ok(Checksum::No),
        Some(&"csum") => Ok(Checksum::Yes),
        Some(&"remcsum") => Ok(Checksum::Remote),
        Some(other) => Err(line_error(
            item,
            format!("unknown checksum mode '{other}'"),
            "use nocsum, csum or remcsum",
        )),
    };
    match words.as_slice() {
        ["NAT"] => Ok(ForwardingMethod::Nat),
        ["DR"] => Ok(ForwardingMethod::Direct),
        ["TUN"] | ["TUN", "type", "ipip"] => Ok(ForwardingMethod::Tunnel(Tunnel::Ipip)),
        ["TUN", "type", "gue", "port", number, more @ ..] if more.len() < 2 => {
            Ok(ForwardingMethod::Tunnel(Tunnel::Gue {
                port: parse_port(item, number)?,
                checksum: sum(more.first())?,
            }))
        }
        ["TUN", "type", "gre", more @ ..] if more.len() < 2 => match sum(more.first())? {
            Checksum::Remote => Err(line_error(
                item,
                "gre does not support remcsum",
                "use csum or nocsum",
            )),
            checksum => Ok(ForwardingMethod::Tunnel(Tunnel::Gre { checksum })),
        },
        _ => Err(line_error(
            item,
            format!("unknown forwarding method '{}'", words.join(" ")),
            "use NAT, DR, TUN, TUN type gue port 6080, or TUN type gre",
        )),
    }
}

/// Parses a quoted command line with an optional user and group.
pub(super) fn parse_program(item: &Item) -> ParseResult<Program> {
    let (text, user) = match arguments_of(item) {
        [text] => (text, None),
        [text, name] => (
            text,
            Some(User {
                name: name.clone(),
                group: None,
            }),
        ),
        [text, name, group] => (
            text,
            Some(User {
                name: name.clone(),
                group: Some(group.clone()),
            }),
        ),
        _ => {
            return Err(line_error(
                item,
                "expected a quoted command line, optionally followed by a user and group",
                format!(
                    "use, for example, {} \"/usr/local/bin/notify arg\"",
                    item.words[0]
                ),
            ));
        }
    };
    let words = split_quoted(text).ok_or_else(|| {
        line_error(
            item,
            format!("unterminated quote in '{text}'"),
            "add the closing quote",
        )
    })?;
    match words.first() {
        Some(first) if first.starts_with('/') => Ok(Program { words, user }),
        _ => Err(line_error(
            item,
            format!("'{text}' does not start with an absolute path"),
            "specify the full path of the program",
        )),
    }
}

/// Parses keepalived's free-form hex: spaces separate groups, a lone digit is a byte, and `x`
/// matches any digit.
pub(super) fn parse_hex_digits(item: &Item, words: &[String]) -> ParseResult<Vec<Option<u8>>> {
    let mut found = Vec::new();
    for word in words {
        let begin = found.len();
        for c in word.chars() {
            match (c, c.to_digit(16)) {
                (_, Some(digit)) => found.push(Some(digit as u8)),
                ('x' | 'X', None) => found.push(None),
                _ => {
                    return Err(line_error(
                        item,
                        format!("'{word}' is not hexadecimal"),
                        "specify bytes, for example 01ff 20",
                    ));
                }
            }
        }
        // With an odd digit count, the last digit is its own byte: ab12f is ab 12 0f.
        if (found.len() - begin) % 2 == 1 {
            found.insert(found.len() - 1, Some(0));
        }
    }
    Ok(found)
}
