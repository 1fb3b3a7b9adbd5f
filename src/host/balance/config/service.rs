//! Parser for a virtual server and its real servers (spec keepalived §4.1, §4.4).
//!
//! Real servers inherit the virtual server's settings, and checks inherit the real server's,
//! regardless of line order. A block's plain lines are therefore parsed before its nested blocks.

use std::net::{IpAddr, SocketAddr};

use super::super::table::{
    ForwardingMethod, Frontend, Persistence, Protocol, Scheduler, SchedulerFlags, Timeouts,
};
use super::values::{self, ParseResult, arguments_of, line_error};
use super::{RealServerConfig, SorryServer, VirtualServerConfig, check};
use crate::blocks::{BlockSyntaxError, Item, SourceLocation, read_parameter};

const SERVICE_KEYWORDS: &[&str] = &[
    "lvs_sched",
    "lb_algo",
    "lvs_method",
    "lb_kind",
    "protocol",
    "flag-1",
    "flag-2",
    "flag-3",
    "sh-port",
    "sh-fallback",
    "mh-port",
    "mh-fallback",
    "ops",
    "persistence_timeout",
    "persistence_granularity",
    "persistence_engine",
    "delay_loop",
    "warmup",
    "retry",
    "delay_before_retry",
    "connect_timeout",
    "alpha",
    "omega",
    "quorum",
    "hysteresis",
    "quorum_up",
    "quorum_down",
    "sorry_server",
    "sorry_server_inhibit",
    "sorry_server_lvs_method",
    "inhibit_on_failure",
    "ha_suspend",
    "virtualhost",
    "smtp_alert",
    "ip_family",
    "snmp_name",
    "real_server",
];
const SERVER_KEYWORDS: &[&str] = &[
    "weight",
    "lvs_method",
    "uthreshold",
    "lthreshold",
    "notify_up",
    "notify_down",
    "smtp_alert",
    "snmp_name",
    "inhibit_on_failure",
    "virtualhost",
    "alpha",
    "delay_loop",
    "warmup",
    "retry",
    "delay_before_retry",
    "connect_timeout",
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

/// Settings that nested blocks inherit.
#[derive(Debug, Clone)]
pub(super) struct Defaults {
    pub(super) connect_timeout_ms: u64,
    pub(super) retries: Option<u32>,
    pub(super) retry_pause_ms: Option<u64>,
    pub(super) warmup_ms: Option<u64>,
    pub(super) pause_ms: u64,
    pub(super) alpha: bool,
    pub(super) host: Option<String>,
    inhibit: bool,
    method: ForwardingMethod,
}

impl Defaults {
    fn new() -> Self {
        Self {
            connect_timeout_ms: 5000,
            retries: None,
            retry_pause_ms: None,
            warmup_ms: None,
            pause_ms: 60_000,
            alpha: false,
            host: None,
            inhibit: false,
            method: ForwardingMethod::Nat,
        }
    }

    /// Parses a line if its keyword is one of those that are valid in every block. Returns whether
    /// the line was parsed.
    pub(super) fn parse_line(&mut self, item: &Item) -> ParseResult<bool> {
        match item.words[0].as_str() {
            "connect_timeout" => self.connect_timeout_ms = values::parse_millis(item, 1)?,
            "retry" | "nb_get_retry" | "nb_sock_retry" => {
                self.retries = Some(values::parse_number(item, "2")?)
            }
            "delay_before_retry" => self.retry_pause_ms = Some(values::parse_millis(item, 0)?),
            "warmup" => self.warmup_ms = Some(values::parse_millis(item, 0)?),
            // Without a minimum interval, checks would run back to back.
            "delay_loop" => self.pause_ms = values::parse_millis(item, 10)?,
            "alpha" => self.alpha = values::parse_bool(item)?,
            "virtualhost" => {
                self.host = Some(values::single_argument(item, "www.example.com")?.to_owned())
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Parses the parameters `address` and `config` of a virtual server.
///
/// # Errors
/// Returns the invalid keyword, its line and a hint.
pub fn read(address: &str, config: &str) -> Result<VirtualServerConfig, BlockSyntaxError> {
    let items = read_parameter("config", config)?;
    let mut defaults = Defaults::new();
    let mut service = VirtualServerConfig {
        fronts: Vec::new(),
        protocol: Protocol::Udp,
        scheduler: Scheduler::Wlc,
        flags: SchedulerFlags::default(),
        persistence: None,
        one_packet: false,
        quorum: 1,
        hysteresis: 0,
        quorum_up: None,
        quorum_down: None,
        sorry: None,
        omega: false,
        suspend: false,
        timeouts: Timeouts::default(),
        pipes: Vec::new(),
        servers: Vec::new(),
        without_effect: Vec::new(),
    };
    let mut deferred = DeferredSettings::default();
    for item in &items {
        if !defaults.parse_line(item)? {
            parse_service_line(item, &mut service, &mut defaults, &mut deferred)?;
        }
    }
    let by_family = deferred.v6.or_else(|| {
        deferred
            .real_servers
            .first()
            .and_then(|item| values::parse_socket_addr(item).ok())
            .map(|a| a.is_ipv6())
    });
    service.fronts = parse_frontends(address, by_family.unwrap_or(false))?;
    service.persistence = deferred.persistence(&service.fronts)?;
    if let Some((item, address)) = &deferred.sorry {
        check_same_family(
            item,
            address,
            &service,
            deferred.sorry_method.unwrap_or(defaults.method),
        )?;
        service.sorry = Some(SorryServer {
            address: *address,
            method: deferred.sorry_method.unwrap_or(defaults.method),
            inhibit: deferred.sorry_inhibit,
        });
    }
    // Warn about the default protocol only for address front ends: a firewall mark covers every
    // protocol.
    let mut fronts = service.fronts.iter();
    if deferred.protocol.is_none() && fronts.any(|it| matches!(it, Frontend::Address(..))) {
        service.without_effect.push(
            "protocol is not set and defaults to UDP; for web servers and most other services add \
             protocol TCP"
                .into(),
        );
    }
    for item in &deferred.real_servers {
        let real = parse_real_server(item, &defaults, &mut service)?;
        if service
            .servers
            .iter()
            .any(|other| other.address == real.address)
        {
            return Err(line_error(
                item,
                format!("{} is listed twice", real.address),
                "remove one and give the other their combined weight",
            ));
        }
        service.servers.push(real);
    }
    validate_service(&service)?;
    Ok(service)
}

/// Settings that can only be resolved after all lines are parsed.
#[derive(Default)]
struct DeferredSettings<'i> {
    real_servers: Vec<&'i Item>,
    sorry: Option<(&'i Item, SocketAddr)>,
    sorry_method: Option<ForwardingMethod>,
    sorry_inhibit: bool,
    protocol: Option<Protocol>,
    persistent_s: Option<u32>,
    granularity: Option<(&'i Item, u8)>,
    engine: Option<String>,
    v6: Option<bool>,
}

impl DeferredSettings<'_> {
    fn persistence(&self, frontends: &[Frontend]) -> ParseResult<Option<Persistence>> {
        let v6 = frontends.iter().any(|frontend| match frontend {
            Frontend::Address(ip, _) => ip.is_ipv6(),
            Frontend::Mark { v6, .. } => *v6,
        });
        let max_prefix = if v6 { 128 } else { 32 };
        if let Some((item, length)) = self.granularity
            && length > max_prefix
        {
            return Err(line_error(
                item,
                format!("prefix /{length} is longer than the address"),
                format!("use a length up to {max_prefix}"),
            ));
        }
        // Any persistence keyword enables persistence.
        let is_on =
            self.persistent_s.is_some() || self.granularity.is_some() || self.engine.is_some();
        Ok(is_on.then(|| Persistence {
            timeout_s: self.persistent_s.unwrap_or(360),
            prefix: self.granularity.map_or(max_prefix, |(_, length)| length),
            engine: self.engine.clone(),
        }))
    }
}

fn parse_service_line<'i>(
    item: &'i Item,
    service: &mut VirtualServerConfig,
    defaults: &mut Defaults,
    deferred: &mut DeferredSettings<'i>,
) -> ParseResult<()> {
    match item.words[0].as_str() {
        "lvs_sched" | "lb_algo" => service.scheduler = parse_scheduler(item)?,
        "lvs_method" | "lb_kind" => defaults.method = values::parse_method(item)?,
        "protocol" => {
            service.protocol = parse_protocol(item)?;
            deferred.protocol = Some(service.protocol);
        }
        "flag-1" | "sh-fallback" | "mh-fallback" => {
            service.flags.fallback = values::parse_bool(item)?
        }
        "flag-2" | "sh-port" | "mh-port" => service.flags.port = values::parse_bool(item)?,
        "flag-3" => service.flags.third = values::parse_bool(item)?,
        "ops" => service.one_packet = values::parse_bool(item)?,
        "persistence_timeout" => {
            let is_bare = arguments_of(item).is_empty();
            deferred.persistent_s = Some(if is_bare {
                360
            } else {
                values::parse_number(item, "360")?
            });
        }
        "persistence_granularity" => deferred.granularity = Some((item, parse_granularity(item)?)),
        "persistence_engine" => match values::single_argument(item, "sip")? {
            "sip" => deferred.engine = Some("sip".into()),
            other => {
                return Err(line_error(
                    item,
                    format!("unknown persistence engine '{other}'"),
                    "use persistence_engine sip",
                ));
            }
        },
        "quorum" => service.quorum = values::parse_number(item, "1")?,
        "hysteresis" => service.hysteresis = values::parse_number(item, "0")?,
        "quorum_up" => service.quorum_up = Some(values::parse_program(item)?),
        "quorum_down" => service.quorum_down = Some(values::parse_program(item)?),
        "omega" => service.omega = values::parse_bool(item)?,
        "ha_suspend" => service.suspend = values::parse_bool(item)?,
        "inhibit_on_failure" => defaults.inhibit = values::parse_bool(item)?,
        "sorry_server" => deferred.sorry = Some((item, values::parse_socket_addr(item)?)),
        "sorry_server_inhibit" => deferred.sorry_inhibit = values::parse_bool(item)?,
        "sorry_server_lvs_method" => deferred.sorry_method = Some(values::parse_method(item)?),
        "ip_family" => match values::single_argument(item, "inet6")? {
            "inet" => deferred.v6 = Some(false),
            "inet6" => deferred.v6 = Some(true),
            other => {
                return Err(line_error(
                    item,
                    format!("unknown address family '{other}'"),
                    "use inet or inet6",
                ));
            }
        },
        "real_server" => deferred.real_servers.push(item),
        "smtp_alert" | "snmp_name" => service.without_effect.push(ignored_keyword_warning(item)),
        _ => {
            return Err(values::unknown_keyword(
                item,
                "a virtual server",
                SERVICE_KEYWORDS,
            ));
        }
    }
    Ok(())
}

fn ignored_keyword_warning(item: &Item) -> String {
    match item.words[0].as_str() {
        "smtp_alert" => {
            "smtp_alert has no effect: use cluster alerts to send mail (agent alert_mail)".into()
        }
        _ => "snmp_name has no effect: SNMP is not supported".into(),
    }
}

fn parse_real_server(
    item: &Item,
    defaults: &Defaults,
    service: &mut VirtualServerConfig,
) -> ParseResult<RealServerConfig> {
    let mut defaults = defaults.clone();
    let address = values::parse_socket_addr(item)?;
    let mut real = RealServerConfig {
        address,
        weight: 1,
        method: defaults.method,
        upper: 0,
        lower: 0,
        up: None,
        down: None,
        inhibit: defaults.inhibit,
        checks: Vec::new(),
    };
    let mut checks = Vec::new();
    for item in item.block.iter().flatten() {
        match item.words[0].as_str() {
            _ if defaults.parse_line(item)? => {}
            "weight" => real.weight = parse_weight(item)?,
            "lvs_method" | "lb_kind" => real.method = values::parse_method(item)?,
            "uthreshold" => real.upper = values::parse_number(item, "100")?,
            "lthreshold" => real.lower = values::parse_number(item, "80")?,
            "notify_up" => real.up = Some(values::parse_program(item)?),
            "notify_down" => real.down = Some(values::parse_program(item)?),
            "inhibit_on_failure" => real.inhibit = values::parse_bool(item)?,
            "smtp_alert" | "snmp_name" => {
                service.without_effect.push(ignored_keyword_warning(item))
            }
            keyword if keyword.ends_with("_CHECK") || keyword.ends_with("_GET") => {
                checks.push(item)
            }
            _ => {
                return Err(values::unknown_keyword(
                    item,
                    "a real server",
                    SERVER_KEYWORDS,
                ));
            }
        }
    }
    check_same_family(item, &address, service, real.method)?;
    if real.lower > real.upper {
        return Err(line_error(
            item,
            format!(
                "lthreshold {} is above uthreshold {}",
                real.lower, real.upper
            ),
            "make uthreshold the larger value: a server gets no new connections at uthreshold, and \
             gets them again below lthreshold",
        ));
    }
    for item in checks {
        real.checks.push(check::parse_check(
            item,
            &address,
            real.weight,
            &defaults,
            service.fronts.first(),
        )?);
    }
    Ok(real)
}

/// Parses a weight. IPVS allows at most 65535.
fn parse_weight(item: &Item) -> ParseResult<u32> {
    let weight: u32 = values::parse_number(item, "1")?;
    match weight {
        0..=65_535 => Ok(weight),
        _ => Err(line_error(
            item,
            format!("{weight} is too large"),
            "use a weight up to 65535",
        )),
    }
}

fn check_same_family(
    item: &Item,
    address: &SocketAddr,
    service: &VirtualServerConfig,
    method: ForwardingMethod,
) -> ParseResult<()> {
    let differs = service.fronts.iter().all(|frontend| match frontend {
        Frontend::Address(ip, _) => ip.is_ipv6() != address.is_ipv6(),
        Frontend::Mark { v6, .. } => *v6 != address.is_ipv6(),
    });
    match method {
        ForwardingMethod::Tunnel(_) => Ok(()),
        _ if differs => Err(line_error(
            item,
            format!(
                "{} and the virtual address have different IP versions",
                address.ip()
            ),
            "give it an address of the same version, or use lvs_method TUN",
        )),
        _ => Ok(()),
    }
}

fn parse_scheduler(item: &Item) -> ParseResult<Scheduler> {
    Ok(match values::single_argument(item, "wrr")? {
        "rr" => Scheduler::Rr,
        "wrr" => Scheduler::Wrr,
        "lc" => Scheduler::Lc,
        "wlc" => Scheduler::Wlc,
        "sh" => Scheduler::Sh,
        "dh" => Scheduler::Dh,
        "mh" => Scheduler::Mh,
        "sed" => Scheduler::Sed,
        "nq" => Scheduler::Nq,
        "lblc" => Scheduler::Lblc,
        "lblcr" => Scheduler::Lblcr,
        "fo" => Scheduler::Fo,
        "ovf" => Scheduler::Ovf,
        "twos" => Scheduler::Twos,
        other => {
            return Err(line_error(
                item,
                format!("unknown scheduler '{other}'"),
                "use rr, wrr, lc, wlc, sh, dh, mh, sed, nq, lblc, lblcr, fo, ovf or twos",
            ));
        }
    })
}

fn parse_protocol(item: &Item) -> ParseResult<Protocol> {
    match values::single_argument(item, "TCP")?
        .to_ascii_uppercase()
        .as_str()
    {
        "TCP" => Ok(Protocol::Tcp),
        "UDP" => Ok(Protocol::Udp),
        "SCTP" => Ok(Protocol::Sctp),
        other => Err(line_error(
            item,
            format!("unknown protocol '{other}'"),
            "use TCP, UDP or SCTP",
        )),
    }
}

/// Parses a netmask or prefix length.
fn parse_granularity(item: &Item) -> ParseResult<u8> {
    let text = values::single_argument(item, "255.255.255.0")?;
    let length = match text.parse() {
        Ok(mask) => ipnetwork::ipv4_mask_to_prefix(mask).ok(),
        Err(_) => text.trim_start_matches('/').parse().ok(),
    };
    length
        .filter(|length| (1..=128).contains(length))
        .ok_or_else(|| {
            line_error(
                item,
                format!("'{text}' is not a netmask or prefix length"),
                "use, for example, 255.255.255.0, or 64 for IPv6",
            )
        })
}

/// Parses a comma-separated list of `ADDRESS PORT` or `fwmark N`.
fn parse_frontends(text: &str, marks_are_v6: bool) -> ParseResult<Vec<Frontend>> {
    let location = SourceLocation::new("address", 1);
    let invalid =
        |message: String, hint: &str| BlockSyntaxError::at(&location, message).with_hint(hint);
    let mut frontends = Vec::new();
    for part in text
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
    {
        let words: Vec<&str> = part.split_whitespace().collect();
        let address = |ip: &str, port: &str| -> Option<Frontend> {
            Some(Frontend::Address(
                ip.parse::<IpAddr>().ok()?,
                port.parse().ok()?,
            ))
        };
        let frontend = match words.as_slice() {
            ["fwmark", mark] => {
                mark.parse()
                    .ok()
                    .filter(|mark| *mark != 0)
                    .map(|mark| Frontend::Mark {
                        mark,
                        v6: marks_are_v6,
                    })
            }
            [ip, port] => address(ip, port),
            [one] => address(one, "0").or_else(|| {
                one.parse::<SocketAddr>()
                    .ok()
                    .map(|a| Frontend::Address(a.ip(), a.port()))
            }),
            _ => None,
        };
        let frontend = frontend.ok_or_else(|| {
            invalid(
                format!("'{part}' is not an address with a port"),
                "use, for example, 192.0.2.100 80 or fwmark 7; separate entries with commas",
            )
        })?;
        if let Frontend::Address(ip, _) = frontend
            && (ip.is_unspecified() || ip.is_multicast())
        {
            return Err(invalid(
                format!("{ip} is not a unicast address"),
                "specify the virtual address",
            ));
        }
        if frontends.contains(&frontend) {
            return Err(invalid(format!("'{part}' is listed twice"), "remove one"));
        }
        frontends.push(frontend);
    }
    match frontends.is_empty() {
        true => Err(invalid(
            "value is missing".into(),
            "use, for example, address=\"192.0.2.100 80\"",
        )),
        false => Ok(frontends),
    }
}

/// Validates constraints that span several lines.
fn validate_service(service: &VirtualServerConfig) -> ParseResult<()> {
    let invalid = |keyword: &str, message: String, hint: &str| {
        Err(BlockSyntaxError::new("config", 1, format!("{keyword}: {message}")).with_hint(hint))
    };
    let has_wildcard_port = service
        .fronts
        .iter()
        .any(|frontend| matches!(frontend, Frontend::Address(_, 0)));
    if has_wildcard_port && service.persistence.is_none() {
        return invalid(
            "address",
            "balancing all ports of an address requires persistence".into(),
            "add the port, or persistence_timeout",
        );
    }
    if service.servers.is_empty() && service.sorry.is_none() {
        return invalid(
            "real_server",
            "none is configured".into(),
            "add real_server 10.0.1.1 80 { TCP_CHECK { } }",
        );
    }
    if service.one_packet && service.protocol != Protocol::Udp {
        return invalid(
            "ops",
            "one-packet scheduling requires UDP".into(),
            "remove ops, or use protocol UDP",
        );
    }
    let total_weight: u64 = service
        .servers
        .iter()
        .map(|real| u64::from(real.weight))
        .sum();
    let needed = u64::from(service.quorum) + u64::from(service.hysteresis);
    if service.quorum == 0 || service.hysteresis >= service.quorum {
        return invalid(
            "quorum",
            format!(
                "a quorum of {} with a hysteresis of {} can never be lost",
                service.quorum, service.hysteresis
            ),
            "make quorum at least 1, and hysteresis less than quorum",
        );
    }
    if needed > total_weight
        && !service.servers.is_empty()
        && service.servers.iter().all(|real| real.weight > 0)
    {
        return invalid(
            "quorum",
            format!(
                "{needed} (including hysteresis) exceeds the total server weight of {total_weight}"
            ),
            "reduce the quorum",
        );
    }
    Ok(())
}
