//! Parser for health check blocks. // spec keepalived §4.5

use std::net::{IpAddr, SocketAddr};

use regex::bytes::RegexBuilder;

use super::super::table::Front;
use super::service::Defaults;
use super::values::{self, Read, rest, wrong};
use super::{
    Check, Datagram, HttpVersion, Number, Pages, Pattern, Probe, Program, Question, Reply, Script,
    Target, Times, Tls, Url, User,
};
use crate::blocks::Item;

const COMMON: &[&str] = &[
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
const URL_WORDS: &[&str] = &[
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
pub(super) fn read(
    item: &Item,
    server: &SocketAddr,
    weight: u32,
    defaults: &Defaults,
    front: Option<&Front>,
) -> Read<Check> {
    let kind = item.words[0].as_str();
    let lines = item.block.as_deref().unwrap_or_default();
    let mut common = Common::new(server, defaults, front);
    // Older configurations put the SMTP server address in a `host` block.
    let inner = lines
        .iter()
        .filter(|line| line.is("host") && kind == "SMTP_CHECK");
    let mut own = Vec::new();
    for line in lines
        .iter()
        .filter(|line| !line.is("host"))
        .chain(inner.flat_map(|host| host.block.iter().flatten()))
    {
        if !common.read(line)? {
            own.push(line);
        }
    }
    let own = own.as_slice();
    let target = || common.target(item);
    let probe = match kind {
        "TCP_CHECK" => {
            none(own, kind)?;
            Probe::Tcp(target()?)
        }
        "PING_CHECK" => {
            none(own, kind)?;
            Probe::Ping(Target {
                address: SocketAddr::new(common.address.ip(), 0),
                ..common.plain()
            })
        }
        "HTTP_GET" | "SSL_GET" => {
            let pages = pages(item, own, kind == "SSL_GET", &common)?;
            Probe::Http(target()?, pages)
        }
        "SMTP_CHECK" => {
            let mut name = "localhost".to_owned();
            for line in own {
                match line.words[0].as_str() {
                    "helo_name" => name = values::word(line, "lb1.example.com")?.to_owned(),
                    _ => return Err(unknown(line, kind, &["helo_name"])),
                }
            }
            if name.contains(|c: char| c.is_whitespace() || c.is_control()) {
                return Err(wrong(
                    item,
                    "helo_name must not contain whitespace",
                    "use a host name",
                ));
            }
            Probe::Smtp(target()?, name)
        }
        "DNS_CHECK" => Probe::Dns(target()?, question(own)?),
        "UDP_CHECK" => Probe::Udp(target()?, datagram(own)?),
        "MISC_CHECK" => Probe::Program(script(item, own, weight, &common)?),
        "FILE_CHECK" => Probe::File(number(item, own)?),
        "BFD_CHECK" => {
            return Err(wrong(
                item,
                "BFD is not supported",
                "use PING_CHECK with a short delay_loop, or TCP_CHECK",
            ));
        }
        _ => {
            let known = [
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
            return Err(values::unknown(item, "a real server", &known));
        }
    };
    Ok(Check {
        times: common.times(&probe),
        probe,
        alpha: common.defaults.alpha,
        tell_all: common.tell_all,
    })
}

/// Options common to most checks.
struct Common {
    defaults: Defaults,
    address: SocketAddr,
    from: Option<IpAddr>,
    from_port: u16,
    interface: Option<String>,
    mark: Option<u32>,
    tell_all: bool,
}

impl Common {
    fn new(server: &SocketAddr, defaults: &Defaults, front: Option<&Front>) -> Self {
        let mut address = *server;
        if let (0, Some(Front::Address(_, port))) = (address.port(), front) {
            address.set_port(*port);
        }
        Self {
            defaults: defaults.clone(),
            address,
            from: None,
            from_port: 0,
            interface: None,
            mark: None,
            tell_all: false,
        }
    }

    fn read(&mut self, line: &Item) -> Read<bool> {
        match line.words[0].as_str() {
            "connect_ip" => self
                .address
                .set_ip(values::ip(line, values::word(line, "10.0.1.1")?)?),
            "connect_port" => self.address.set_port(values::number(line, "80")?),
            "bindto" => self.from = Some(values::ip(line, values::word(line, "10.0.1.254")?)?),
            "bind_port" => self.from_port = values::number(line, "1024")?,
            "bind_if" => self.interface = Some(values::word(line, "eth0")?.to_owned()),
            "fwmark" => self.mark = Some(values::number(line, "7")?),
            "log_all_failures" => self.tell_all = values::switch(line)?,
            _ => return self.defaults.read(line),
        }
        Ok(true)
    }

    fn plain(&self) -> Target {
        Target {
            address: self.address,
            from: self.from,
            from_port: self.from_port,
            interface: self.interface.clone(),
            mark: self.mark,
            timeout_ms: self.defaults.connect_timeout_ms,
        }
    }

    /// Returns the connection target, which must have a port.
    fn target(&self, item: &Item) -> Read<Target> {
        if self
            .from
            .is_some_and(|from| from.is_ipv6() != self.address.is_ipv6())
        {
            return Err(wrong(
                item,
                "bindto and the server have different IP versions",
                "use an address of the same version",
            ));
        }
        match self.address.port() {
            0 => Err(wrong(
                item,
                "the server has no port to connect to",
                "add connect_port 80",
            )),
            _ => Ok(self.plain()),
        }
    }

    fn times(&self, probe: &Probe) -> Times {
        let pause_ms = match probe {
            // Reading a file is cheap, and operators expect a change to apply promptly.
            Probe::File(_) => self.defaults.pause_ms.min(1000),
            _ => self.defaults.pause_ms,
        };
        let (retries, retry_pause_ms) = match probe {
            Probe::Dns(..) => (3, pause_ms),
            Probe::Program(_) | Probe::File(_) => (0, 1000),
            Probe::Http(..) => (1, 3000),
            _ => (1, 1000),
        };
        Times {
            pause_ms,
            warmup_ms: self.defaults.warmup_ms.unwrap_or(pause_ms),
            retries: self.defaults.retries.unwrap_or(retries),
            retry_pause_ms: self.defaults.retry_pause_ms.unwrap_or(retry_pause_ms),
        }
    }
}

fn unknown(line: &Item, kind: &str, own: &[&str]) -> crate::blocks::Broken {
    values::unknown(line, kind, &[own, COMMON].concat())
}

fn none(own: &[&Item], kind: &str) -> Read<()> {
    own.first()
        .map_or(Ok(()), |line| Err(unknown(line, kind, &[])))
}

fn pages(item: &Item, own: &[&Item], tls: bool, common: &Common) -> Read<Pages> {
    let mut pages = Pages {
        tls: tls.then_some(Tls {
            sni: false,
            identity: None,
        }),
        version: HttpVersion::V10,
        fast_recovery: false,
        urls: Vec::new(),
    };
    for line in own {
        match (line.words[0].as_str(), &mut pages.tls) {
            ("http_protocol", _) => {
                pages.version = match values::word(line, "1.1")? {
                    "1.0" => HttpVersion::V10,
                    "1.0C" | "1.0c" => HttpVersion::V10Close,
                    "1.1" => HttpVersion::V11,
                    other => {
                        return Err(wrong(
                            line,
                            format!("HTTP version '{other}' is not supported"),
                            "use 1.0, 1.0C or 1.1",
                        ));
                    }
                }
            }
            ("fast_recovery", _) => pages.fast_recovery = values::switch(line)?,
            ("enable_sni", Some(tls)) => tls.sni = values::switch(line)?,
            ("url", _) => pages.urls.push(url(line, common)?),
            _ => {
                return Err(unknown(
                    line,
                    &item.words[0],
                    &["url", "http_protocol", "fast_recovery", "enable_sni"],
                ));
            }
        }
    }
    match pages.urls.is_empty() {
        true => Err(wrong(item, "no url to check", "add url { path / }")),
        false => Ok(pages),
    }
}

fn url(item: &Item, common: &Common) -> Read<Url> {
    let mut url = Url {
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
            "path" => url.path = path(line)?,
            "status_code" => url.statuses = statuses(line)?,
            "digest" => url.digest = Some(digest(line)?),
            "virtualhost" => url.host = Some(values::word(line, "www.example.com")?.to_owned()),
            "regex" => text = Some((line, values::word(line, "\"all is well\"")?)),
            "regex_no_match" => absent = values::switch(line)?,
            "regex_options" => options = flags(line)?,
            "regex_min_offset" => from = values::number(line, "0")?,
            "regex_max_offset" => to = Some(values::number(line, "1000")?),
            // The regex engine needs no stack.
            "regex_stack" => {}
            _ => return Err(values::unknown(line, "url", URL_WORDS)),
        }
    }
    if let Some(host) = &url.host
        && !host.chars().all(|c| c.is_ascii_graphic())
    {
        return Err(wrong(
            item,
            format!("virtualhost '{host}' is not a valid host name"),
            "use letters, digits and dots",
        ));
    }
    if let Some((line, text)) = text {
        let whole = format!("{options}{text}");
        let built = RegexBuilder::new(&whole)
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
            wrong(
                line,
                format!("invalid regex '{text}': {last}"),
                "avoid backreferences and lookaround",
            )
        })?;
        url.pattern = Some(Pattern {
            text: whole,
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

fn path(line: &Item) -> Read<String> {
    let path = values::word(line, "/health")?;
    match path.starts_with('/') && path.chars().all(|c| c.is_ascii_graphic()) {
        true => Ok(path.to_owned()),
        false => Err(wrong(
            line,
            format!("'{path}' is not a valid URL path"),
            "start with / and encode spaces as %20",
        )),
    }
}

fn statuses(line: &Item) -> Read<Vec<(u16, u16)>> {
    let one = |text: &String| {
        let (from, to) = text.split_once('-').unwrap_or((text, text));
        let range = (from.parse().ok()?, to.parse().ok()?);
        (100..=999)
            .contains(&range.0)
            .then_some(range)
            .filter(|(from, to)| from <= to && *to <= 999)
    };
    let all: Option<Vec<_>> = rest(line).iter().map(one).collect();
    all.filter(|all| !all.is_empty()).ok_or_else(|| {
        wrong(
            line,
            format!("invalid status codes '{}'", rest(line).join(" ")),
            "use, for example, status_code 200-299 401",
        )
    })
}

fn digest(line: &Item) -> Read<[u8; 16]> {
    let text = values::word(line, "9b3a0c85a887a256d6939da88aabd8cd")?;
    let byte = |at: usize| {
        text.get(at..at + 2)
            .and_then(|two| u8::from_str_radix(two, 16).ok())
    };
    let bytes: Vec<u8> = (0..32).step_by(2).map_while(byte).collect();
    match (text.len(), bytes.try_into()) {
        (32, Ok(bytes)) => Ok(bytes),
        _ => Err(wrong(
            line,
            format!("'{text}' is not an MD5 digest"),
            "use the 32 hex digits that md5sum prints for the response body",
        )),
    }
}

/// Converts PCRE options to inline regex flags.
fn flags(line: &Item) -> Read<String> {
    let mut flags = String::new();
    for option in rest(line) {
        match option.as_str() {
            "caseless" => flags.push('i'),
            "multiline" => flags.push('m'),
            "dotall" => flags.push('s'),
            "extended" => flags.push('x'),
            "ungreedy" => flags.push('U'),
            // These only affect performance, allow what is already allowed, or forbid unused
            // syntax.
            "dollar_endonly" | "dupnames" | "never_ucp" | "never_utf" | "never_backslash_c"
            | "no_auto_capture" | "no_auto_possess" | "no_dotstar_anchor" | "no_start_optimize"
            | "ucp" | "utf" | "use_offset_limit" => {}
            other => {
                return Err(wrong(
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

fn question(own: &[&Item]) -> Read<Question> {
    let mut question = Question {
        kind: 6,
        name: ".".into(),
    };
    for line in own {
        match line.words[0].as_str() {
            "type" => {
                question.kind = match values::word(line, "A")?.to_ascii_uppercase().as_str() {
                    "A" => 1,
                    "NS" => 2,
                    "CNAME" => 5,
                    "SOA" => 6,
                    "MX" => 15,
                    "TXT" => 16,
                    "AAAA" => 28,
                    other => {
                        return Err(wrong(
                            line,
                            format!("query type '{other}' is not supported"),
                            "use A, NS, CNAME, SOA, MX, TXT or AAAA",
                        ));
                    }
                }
            }
            "name" => {
                let name = values::word(line, "example.com")?;
                let labels = name.trim_end_matches('.').split('.');
                let fits =
                    name == "." || labels.clone().all(|label| (1..=63).contains(&label.len()));
                if !fits || name.len() > 253 || !name.is_ascii() {
                    return Err(wrong(
                        line,
                        format!("'{name}' is not a valid domain name"),
                        "use, for example, name example.com",
                    ));
                }
                question.name = name.to_owned();
            }
            _ => return Err(unknown(line, "DNS_CHECK", &["type", "name"])),
        }
    }
    Ok(question)
}

fn datagram(own: &[&Item]) -> Read<Datagram> {
    let mut payload = None;
    let mut reply: Option<Vec<Option<u8>>> = None;
    let mut length = (0, 255);
    for line in own {
        match line.words[0].as_str() {
            "payload" => {
                let digits: Option<Vec<u8>> =
                    values::digits(line, rest(line))?.into_iter().collect();
                let digits = digits.ok_or_else(|| {
                    wrong(
                        line,
                        "the wildcard x is only valid in require_reply",
                        "specify the exact bytes to send",
                    )
                })?;
                payload = Some(digits.chunks(2).map(|two| two[0] << 4 | two[1]).collect());
            }
            "require_reply" => reply = Some(values::digits(line, rest(line))?),
            "min_reply_length" => length.0 = values::number(line, "1")?,
            "max_reply_length" => length.1 = values::number(line, "255")?,
            _ => {
                let known = [
                    "payload",
                    "require_reply",
                    "min_reply_length",
                    "max_reply_length",
                ];
                return Err(unknown(line, "UDP_CHECK", &known));
            }
        }
    }
    Ok(Datagram {
        payload,
        reply: reply.map(|digits| Reply { digits, length }),
    })
}

fn script(item: &Item, own: &[&Item], weight: u32, common: &Common) -> Read<Script> {
    let mut program: Option<Program> = None;
    let mut user = None;
    let mut timeout_ms = common.defaults.pause_ms;
    let mut dynamic = false;
    for line in own {
        match line.words[0].as_str() {
            "misc_path" => program = Some(values::program(line)?),
            "misc_timeout" => timeout_ms = values::millis(line, 1)?,
            "misc_dynamic" => dynamic = values::switch(line)?,
            "user" => {
                user = match rest(line) {
                    [name] => Some(User {
                        name: name.clone(),
                        group: None,
                    }),
                    [name, group] => Some(User {
                        name: name.clone(),
                        group: Some(group.clone()),
                    }),
                    _ => {
                        return Err(wrong(
                            line,
                            "expected a user and an optional group",
                            "use, for example, user nobody",
                        ));
                    }
                }
            }
            _ => {
                return Err(unknown(
                    line,
                    "MISC_CHECK",
                    &["misc_path", "misc_timeout", "misc_dynamic", "user"],
                ));
            }
        }
    }
    let Some(mut program) = program else {
        return Err(wrong(
            item,
            "misc_path is missing",
            "add misc_path \"/usr/local/bin/check 10.0.1.1\"",
        ));
    };
    program.user = user.or(program.user);
    Ok(Script {
        program,
        timeout_ms,
        weight: dynamic.then_some(weight),
    })
}

fn number(item: &Item, own: &[&Item]) -> Read<Number> {
    let mut path = None;
    let (mut factor, mut dynamic) = (1, false);
    for line in own {
        match line.words[0].as_str() {
            "track_file" => {
                let file = values::word(line, "/run/web.weight")?;
                if !file.starts_with('/') {
                    return Err(wrong(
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
            "dynamic" => dynamic = values::switch(line)?,
            "weight" => {
                let (text, sign) = match rest(line) {
                    [number] => (number, 1),
                    [number, word] if word == "reverse" => (number, -1),
                    _ => {
                        return Err(wrong(
                            line,
                            "expected a number, optionally followed by reverse",
                            "use, for example, weight 1",
                        ));
                    }
                };
                let number: i32 = text.parse().map_err(|_| {
                    wrong(
                        line,
                        format!("'{text}' is not a number"),
                        "use, for example, weight 1",
                    )
                })?;
                factor = i64::from(number) * sign;
            }
            _ => {
                return Err(values::unknown(
                    line,
                    "FILE_CHECK",
                    &["track_file", "weight", "dynamic"],
                ));
            }
        }
    }
    match path {
        Some(path) => Ok(Number {
            path,
            factor: dynamic.then_some(factor).filter(|factor| *factor != 0),
        }),
        None => Err(wrong(
            item,
            "track_file is missing",
            "add track_file /run/web.weight",
        )),
    }
}
