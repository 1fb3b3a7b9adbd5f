//! Parser for health check blocks (spec keepalived §4.5).

use std::net::{IpAddr, SocketAddr};

use regex::bytes::RegexBuilder;

use super::super::table::Frontend;
use super::service::Defaults;
use super::values::{self, ParseResult, arguments_of, line_error};
use super::{
    BodyPattern, Check, CheckKind, CheckSchedule, CheckTarget, DnsCheck, ExpectedReply, FileCheck,
    HttpCheck, HttpVersion, Program, ScriptCheck, TlsOptions, UdpCheck, UrlCheck, User,
};
use crate::blocks::Item;

const COMMON_KEYWORDS: &[&str] = &[
    "connect_ip",
    "connect_port",
    "bindto",
    "bind_if",
    "bind_port",
    "fwmark",
    "alpha",
    "connect_timeout",
    "retry",
    "delay_before_retry",
    "warmup",
    "delay_loop",
    "log_all_failures",
];
const URL_KEYWORDS: &[&str] = &[
    "path",
    "status_code",
    "digest",
    "virtualhost",
    "regex",
    "regex_no_match",
    "regex_options",
    "regex_min_offset",
    "regex_max_offset",
    "regex_stack",
];

/// Parses one check of `server`. `weight` is the server's configured weight.
pub(super) fn parse_check(
    item: &Item,
    server: &SocketAddr,
    weight: u32,
    defaults: &Defaults,
    frontend: Option<&Frontend>,
) -> ParseResult<Check> {
    let kind = item.words[0].as_str();
    let lines = item.block.as_deref().unwrap_or_default();
    let mut common = CommonOptions::new(server, defaults, frontend);
    // Older configurations put the SMTP server address in a `host` block.
    let inner = lines
        .iter()
        .filter(|line| line.is("host") && kind == "SMTP_CHECK");
    let mut specific_lines = Vec::new();
    for line in lines
        .iter()
        .filter(|line| !line.is("host"))
        .chain(inner.flat_map(|host| host.block.iter().flatten()))
    {
        if !common.parse_line(line)? {
            specific_lines.push(line);
        }
    }
    let specific_lines = specific_lines.as_slice();
    let target = || common.target(item);
    let probe = match kind {
        "TCP_CHECK" => {
            reject_extra_lines(specific_lines, kind)?;
            CheckKind::Tcp(target()?)
        }
        "PING_CHECK" => {
            reject_extra_lines(specific_lines, kind)?;
            CheckKind::Ping(CheckTarget {
                address: SocketAddr::new(common.address.ip(), 0),
                ..common.unchecked_target()
            })
        }
        "HTTP_GET" | "SSL_GET" => {
            let http = parse_http_check(item, specific_lines, kind == "SSL_GET", &common)?;
            CheckKind::Http(target()?, http)
        }
        "SMTP_CHECK" => {
            let mut name = "localhost".to_owned();
            for line in specific_lines {
                match line.words[0].as_str() {
                    "helo_name" => {
                        name = values::single_argument(line, "lb1.example.com")?.to_owned()
                    }
                    _ => return Err(unknown_check_keyword(line, kind, &["helo_name"])),
                }
            }
            if name.contains(|c: char| c.is_whitespace() || c.is_control()) {
                return Err(line_error(
                    item,
                    "helo_name must not contain whitespace",
                    "use a host name",
                ));
            }
            CheckKind::Smtp(target()?, name)
        }
        "DNS_CHECK" => CheckKind::Dns(target()?, parse_dns_check(specific_lines)?),
        "UDP_CHECK" => CheckKind::Udp(target()?, parse_udp_check(specific_lines)?),
        "MISC_CHECK" => {
            CheckKind::Program(parse_script_check(item, specific_lines, weight, &common)?)
        }
        "FILE_CHECK" => CheckKind::File(parse_file_check(item, specific_lines)?),
        "BFD_CHECK" => {
            return Err(line_error(
                item,
                "BFD is not supported",
                "use PING_CHECK with a short delay_loop, or TCP_CHECK",
            ));
        }
        _ => {
            let keywords = [
                "TCP_CHECK",
                "HTTP_GET",
                "SSL_GET",
                "SMTP_CHECK",
                "DNS_CHECK",
                "MISC_CHECK",
                "UDP_CHECK",
                "PING_CHECK",
                "FILE_CHECK",
            ];
            return Err(values::unknown_keyword(item, "a real server", &keywords));
        }
    };
    Ok(Check {
        times: common.schedule(&probe),
        probe,
        alpha: common.defaults.alpha,
        tell_all: common.log_all_failures,
    })
}

/// Options common to most checks.
struct CommonOptions {
    defaults: Defaults,
    address: SocketAddr,
    from: Option<IpAddr>,
    from_port: u16,
    interface: Option<String>,
    mark: Option<u32>,
    log_all_failures: bool,
}

impl CommonOptions {
    fn new(server: &SocketAddr, defaults: &Defaults, frontend: Option<&Frontend>) -> Self {
        let mut address = *server;
        if let (0, Some(Frontend::Address(_, port))) = (address.port(), frontend) {
            address.set_port(*port);
        }
        Self {
            defaults: defaults.clone(),
            address,
            from: None,
            from_port: 0,
            interface: None,
            mark: None,
            log_all_failures: false,
        }
    }

    fn parse_line(&mut self, line: &Item) -> ParseResult<bool> {
        match line.words[0].as_str() {
            "connect_ip" => self.address.set_ip(values::parse_ip(
                line,
                values::single_argument(line, "10.0.1.1")?,
            )?),
            "connect_port" => self.address.set_port(values::parse_number(line, "80")?),
            "bindto" => {
                self.from = Some(values::parse_ip(
                    line,
                    values::single_argument(line, "10.0.1.254")?,
                )?)
            }
            "bind_port" => self.from_port = values::parse_number(line, "1024")?,
            "bind_if" => self.interface = Some(values::single_argument(line, "eth0")?.to_owned()),
            "fwmark" => self.mark = Some(values::parse_number(line, "7")?),
            "log_all_failures" => self.log_all_failures = values::parse_bool(line)?,
            _ => return self.defaults.parse_line(line),
        }
        Ok(true)
    }

    fn unchecked_target(&self) -> CheckTarget {
        CheckTarget {
            address: self.address,
            from: self.from,
            from_port: self.from_port,
            interface: self.interface.clone(),
            mark: self.mark,
            timeout_ms: self.defaults.connect_timeout_ms,
        }
    }

    /// Returns the connection target, which must have a port.
    fn target(&self, item: &Item) -> ParseResult<CheckTarget> {
        if self
            .from
            .is_some_and(|from| from.is_ipv6() != self.address.is_ipv6())
        {
            return Err(line_error(
                item,
                "bindto and the server have different IP versions",
                "use an address of the same version",
            ));
        }
        match self.address.port() {
            0 => Err(line_error(
                item,
                "the server has no port to connect to",
                "add connect_port 80",
            )),
            _ => Ok(self.unchecked_target()),
        }
    }

    fn schedule(&self, probe: &CheckKind) -> CheckSchedule {
        let pause_ms = match probe {
            // Reading a file is cheap, and operators expect a change to apply promptly.
            CheckKind::File(_) => self.defaults.pause_ms.min(1000),
            _ => self.defaults.pause_ms,
        };
        let (retries, retry_pause_ms) = match probe {
            CheckKind::Dns(..) => (3, pause_ms),
            CheckKind::Program(_) | CheckKind::File(_) => (0, 1000),
            CheckKind::Http(..) => (1, 3000),
            _ => (1, 1000),
        };
        CheckSchedule {
            pause_ms,
            warmup_ms: self.defaults.warmup_ms.unwrap_or(pause_ms),
            retries: self.defaults.retries.unwrap_or(retries),
            retry_pause_ms: self.defaults.retry_pause_ms.unwrap_or(retry_pause_ms),
        }
    }
}

fn unknown_check_keyword(
    line: &Item,
    kind: &str,
    specific_lines: &[&str],
) -> crate::blocks::BlockSyntaxError {
    values::unknown_keyword(line, kind, &[specific_lines, COMMON_KEYWORDS].concat())
}

fn reject_extra_lines(specific_lines: &[&Item], kind: &str) -> ParseResult<()> {
    specific_lines
        .first()
        .map_or(Ok(()), |line| Err(unknown_check_keyword(line, kind, &[])))
}

fn parse_http_check(
    item: &Item,
    specific_lines: &[&Item],
    tls: bool,
    common: &CommonOptions,
) -> ParseResult<HttpCheck> {
    let mut http = HttpCheck {
        tls: tls.then_some(TlsOptions {
            sni: false,
            name: None,
            identity: None,
        }),
        version: HttpVersion::V10,
        fast_recovery: false,
        urls: Vec::new(),
    };
    for line in specific_lines {
        match (line.words[0].as_str(), &mut http.tls) {
            ("http_protocol", _) => {
                http.version = match values::single_argument(line, "1.1")? {
                    "1.0" => HttpVersion::V10,
                    "1.0C" | "1.0c" => HttpVersion::V10Close,
                    "1.1" => HttpVersion::V11,
                    other => {
                        return Err(line_error(
                            line,
                            format!("HTTP version '{other}' is not supported"),
                            "use 1.0, 1.0C or 1.1",
                        ));
                    }
                }
            }
            ("fast_recovery", _) => http.fast_recovery = values::parse_bool(line)?,
            ("enable_sni", Some(tls)) => tls.sni = values::parse_bool(line)?,
            ("sni_name", Some(tls)) => {
                tls.name = Some(values::single_argument(line, "www.example.com")?.to_owned())
            }
            // It only asks for a TLS alert at the end of each check.
            ("tls_compliant", Some(_)) => {}
            ("url", _) => http.urls.push(parse_url(line, common)?),
            _ => {
                return Err(unknown_check_keyword(
                    line,
                    &item.words[0],
                    &[
                        "url",
                        "http_protocol",
                        "fast_recovery",
                        "enable_sni",
                        "sni_name",
                    ],
                ));
            }
        }
    }
    match http.urls.is_empty() {
        true => Err(line_error(item, "no url to check", "add url { path / }")),
        false => Ok(http),
    }
}

fn parse_url(item: &Item, common: &CommonOptions) -> ParseResult<UrlCheck> {
    let mut url = UrlCheck {
        path: "/".into(),
        host: common.defaults.host.clone(),
        statuses: Vec::new(),
        digest: None,
        pattern: None,
    };
    let (mut text, mut options, mut absent, mut from, mut to) =
        (None, String::new(), false, 0, None);
    for line in item.block.iter().flatten() {
        match line.words[0].as_str() {
            "path" => url.path = parse_path(line)?,
            "status_code" => url.statuses = parse_status_codes(line)?,
            "digest" => url.digest = Some(parse_digest(line)?),
            "virtualhost" => {
                url.host = Some(values::single_argument(line, "www.example.com")?.to_owned())
            }
            "regex" => text = Some((line, values::single_argument(line, "\"all is well\"")?)),
            "regex_no_match" => absent = values::parse_bool(line)?,
            "regex_options" => options = parse_regex_flags(line)?,
            "regex_min_offset" => from = values::parse_number(line, "0")?,
            "regex_max_offset" => to = Some(values::parse_number(line, "1000")?),
            // Accepted and ignored: it sizes PCRE's JIT stack, which this regex engine does not
            // have.
            "regex_stack" | "tls_compliant" => {}
            _ => return Err(values::unknown_keyword(line, "url", URL_KEYWORDS)),
        }
    }
    if let Some(host) = &url.host
        && !host.chars().all(|c| c.is_ascii_graphic())
    {
        return Err(line_error(
            item,
            format!("virtualhost '{host}' is not a valid host name"),
            "use letters, digits and dots",
        ));
    }
    if let Some((line, text)) = text {
        let pattern = format!("{options}{text}");
        let built = RegexBuilder::new(&pattern)
            .unicode(true)
            .size_limit(1 << 20)
            .build();
        let regex = built.map_err(|error| {
            let last = error
                .to_string()
                .lines()
                .last()
                .unwrap_or_default()
                .trim()
                .to_owned();
            line_error(
                line,
                format!("invalid regex '{text}': {last}"),
                "avoid backreferences and lookaround",
            )
        })?;
        url.pattern = Some(BodyPattern {
            text: pattern,
            regex,
            absent,
            from,
            to,
        });
    }
    if url.statuses.is_empty() {
        url.statuses = vec![(200, 299)];
    }
    Ok(url)
}

fn parse_path(line: &Item) -> ParseResult<String> {
    let path = values::single_argument(line, "/health")?;
    match path.starts_with('/') && path.chars().all(|c| c.is_ascii_graphic()) {
        true => Ok(path.to_owned()),
        false => Err(line_error(
            line,
            format!("'{path}' is not a valid URL path"),
            "start with / and encode spaces as %20",
        )),
    }
}

fn parse_status_codes(line: &Item) -> ParseResult<Vec<(u16, u16)>> {
    let one = |text: &String| {
        let (from, to) = text.split_once('-').unwrap_or((text, text));
        let range = (from.parse().ok()?, to.parse().ok()?);
        (100..=999)
            .contains(&range.0)
            .then_some(range)
            .filter(|(from, to)| from <= to && *to <= 999)
    };
    let all: Option<Vec<_>> = arguments_of(line).iter().map(one).collect();
    all.filter(|all| !all.is_empty()).ok_or_else(|| {
        line_error(
            line,
            format!("invalid status codes '{}'", arguments_of(line).join(" ")),
            "use, for example, status_code 200-299 401",
        )
    })
}

fn parse_digest(line: &Item) -> ParseResult<[u8; 16]> {
    let text = values::single_argument(line, "9b3a0c85a887a256d6939da88aabd8cd")?;
    let byte = |at: usize| {
        text.get(at..at + 2)
            .and_then(|two| u8::from_str_radix(two, 16).ok())
    };
    let bytes: Vec<u8> = (0..32).step_by(2).map_while(byte).collect();
    match (text.len(), bytes.try_into()) {
        (32, Ok(bytes)) => Ok(bytes),
        _ => Err(line_error(
            line,
            format!("'{text}' is not an MD5 digest"),
            "use the 32 hex digits that md5sum prints for the response body",
        )),
    }
}

/// Converts PCRE options to inline regex flags.
fn parse_regex_flags(line: &Item) -> ParseResult<String> {
    let mut flags = String::new();
    for option in arguments_of(line) {
        match option.as_str() {
            "caseless" => flags.push('i'),
            "multiline" => flags.push('m'),
            "dotall" => flags.push('s'),
            "extended" => flags.push('x'),
            "ungreedy" => flags.push('U'),
            // Ignored: these options only affect performance, allow what is already allowed, or
            // forbid unused syntax.
            "dollar_endonly" | "dupnames" | "never_ucp" | "never_utf" | "never_backslash_c"
            | "no_auto_capture" | "no_auto_possess" | "no_dotstar_anchor" | "no_start_optimize"
            | "ucp" | "utf" | "use_offset_limit" => {}
            other => {
                return Err(line_error(
                    line,
                    format!("regex option '{other}' is not supported"),
                    "rewrite the expression without it",
                ));
            }
        }
    }
    Ok(match flags.is_empty() {
        true => flags,
        false => format!("(?{flags})"),
    })
}

fn parse_dns_check(specific_lines: &[&Item]) -> ParseResult<DnsCheck> {
    let mut query = DnsCheck {
        kind: 6,
        name: ".".into(),
    };
    for line in specific_lines {
        match line.words[0].as_str() {
            "type" => {
                query.kind = match values::single_argument(line, "A")?
                    .to_ascii_uppercase()
                    .as_str()
                {
                    "A" => 1,
                    "NS" => 2,
                    "CNAME" => 5,
                    "SOA" => 6,
                    "MX" => 15,
                    "TXT" => 16,
                    "AAAA" => 28,
                    other => {
                        return Err(line_error(
                            line,
                            format!("query type '{other}' is not supported"),
                            "use A, NS, CNAME, SOA, MX, TXT or AAAA",
                        ));
                    }
                }
            }
            "name" => {
                let name = values::single_argument(line, "example.com")?;
                let labels = name.trim_end_matches('.').split('.');
                let labels_valid =
                    name == "." || labels.clone().all(|label| (1..=63).contains(&label.len()));
                if !labels_valid || name.len() > 253 || !name.is_ascii() {
                    return Err(line_error(
                        line,
                        format!("'{name}' is not a valid domain name"),
                        "use, for example, name example.com",
                    ));
                }
                query.name = name.to_owned();
            }
            _ => return Err(unknown_check_keyword(line, "DNS_CHECK", &["type", "name"])),
        }
    }
    Ok(query)
}

fn parse_udp_check(specific_lines: &[&Item]) -> ParseResult<UdpCheck> {
    let mut payload = None;
    let mut reply: Option<Vec<Option<u8>>> = None;
    let mut length = (0, 255);
    for line in specific_lines {
        match line.words[0].as_str() {
            "payload" => {
                let digits: Option<Vec<u8>> = values::parse_hex_digits(line, arguments_of(line))?
                    .into_iter()
                    .collect();
                let digits = digits.ok_or_else(|| {
                    line_error(
                        line,
                        "the wildcard x is only valid in require_reply",
                        "specify the exact bytes to send",
                    )
                })?;
                payload = Some(digits.chunks(2).map(|two| two[0] << 4 | two[1]).collect());
            }
            "require_reply" => reply = Some(values::parse_hex_digits(line, arguments_of(line))?),
            "min_reply_length" => length.0 = values::parse_number(line, "1")?,
            "max_reply_length" => length.1 = values::parse_number(line, "255")?,
            _ => {
                let keywords = [
                    "payload",
                    "require_reply",
                    "min_reply_length",
                    "max_reply_length",
                ];
                return Err(unknown_check_keyword(line, "UDP_CHECK", &keywords));
            }
        }
    }
    Ok(UdpCheck {
        payload,
        reply: reply.map(|digits| ExpectedReply { digits, length }),
    })
}

fn parse_script_check(
    item: &Item,
    specific_lines: &[&Item],
    weight: u32,
    common: &CommonOptions,
) -> ParseResult<ScriptCheck> {
    let mut program: Option<Program> = None;
    let mut user = None;
    let mut timeout_ms = common.defaults.pause_ms;
    let mut dynamic = false;
    for line in specific_lines {
        match line.words[0].as_str() {
            "misc_path" => program = Some(values::parse_program(line)?),
            "misc_timeout" => timeout_ms = values::parse_millis(line, 1)?,
            "misc_dynamic" => dynamic = values::parse_bool(line)?,
            "user" => {
                user = match arguments_of(line) {
                    [name] => Some(User {
                        name: name.clone(),
                        group: None,
                    }),
                    [name, group] => Some(User {
                        name: name.clone(),
                        group: Some(group.clone()),
                    }),
                    _ => {
                        return Err(line_error(
                            line,
                            "expected a user and an optional group",
                            "use, for example, user nobody",
                        ));
                    }
                }
            }
            _ => {
                return Err(unknown_check_keyword(
                    line,
                    "MISC_CHECK",
                    &["misc_path", "misc_timeout", "misc_dynamic", "user"],
                ));
            }
        }
    }
    let Some(mut program) = program else {
        return Err(line_error(
            item,
            "misc_path is missing",
            "add misc_path \"/usr/local/bin/check 10.0.1.1\"",
        ));
    };
    program.user = user.or(program.user);
    Ok(ScriptCheck {
        program,
        timeout_ms,
        weight: dynamic.then_some(weight),
    })
}

fn parse_file_check(item: &Item, specific_lines: &[&Item]) -> ParseResult<FileCheck> {
    let mut path = None;
    let (mut factor, mut dynamic) = (1, false);
    for line in specific_lines {
        match line.words[0].as_str() {
            "track_file" => {
                let file = values::single_argument(line, "/run/web.weight")?;
                if !file.starts_with('/') {
                    return Err(line_error(
                        line,
                        format!(
                            "'{file}' names a track_file block, which is not supported in a \
                             resource parameter"
                        ),
                        "use the absolute path of the file",
                    ));
                }
                path = Some(file.to_owned());
            }
            "dynamic" => dynamic = values::parse_bool(line)?,
            "weight" => {
                let (text, sign) = match arguments_of(line) {
                    [number] => (number, 1),
                    [number, word] if word == "reverse" => (number, -1),
                    _ => {
                        return Err(line_error(
                            line,
                            "expected a number, optionally followed by reverse",
                            "use, for example, weight 1",
                        ));
                    }
                };
                let number: i32 = text.parse().map_err(|_| {
                    line_error(
                        line,
                        format!("'{text}' is not a number"),
                        "use, for example, weight 1",
                    )
                })?;
                factor = i64::from(number) * sign;
            }
            _ => {
                return Err(values::unknown_keyword(
                    line,
                    "FILE_CHECK",
                    &["track_file", "weight", "dynamic"],
                ));
            }
        }
    }
    match path {
        Some(path) => Ok(FileCheck {
            path,
            factor: dynamic.then_some(factor).filter(|factor| *factor != 0),
        }),
        None => Err(line_error(
            item,
            "track_file is missing",
            "add track_file /run/web.weight",
        )),
    }
}
