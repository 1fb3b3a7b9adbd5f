//! Parses `OCF_RESKEY_*` into types. Each error names the parameter and gives a hint.

use std::net::IpAddr;
use std::str::FromStr;

use super::machine::Settings;
use super::packet::{Auth, Checksum, GROUP_V4, GROUP_V6, Version};
use super::validate::ExpectedAdvert;
use crate::keepalived::notify::NotifyConfig;
use crate::ocf::{self, Env, OcfError};

fn param_error(parameter: &str, reason: impl std::fmt::Display) -> OcfError {
    let reason = format!("parameter {parameter}: {reason}");
    OcfError::config(reason)
}

/// A virtual address held by the master.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct VirtualAddress {
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    /// Interface, if different from the speaker's.
    pub(super) dev: Option<String>,
    pub(super) label: Option<String>,
    /// Whether a link failure of `dev` is a fault.
    pub(super) is_tracked: bool,
    pub(super) broadcast: Option<std::net::Ipv4Addr>,
    /// The other end of a point-to-point address.
    pub(super) peer: Option<IpAddr>,
    /// The scope of an IPv4 address; 0 is global.
    pub(super) scope: u8,
    pub(super) noprefixroute: bool,
    pub(super) preferred_s: Option<u32>,
}

/// Announcement settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GarpSettings {
    pub(super) count: u32,
    pub(super) interval_ms: u64,
    /// Delay from the first burst to the second; 0 disables it.
    pub(super) again_ms: u64,
    /// Interval of periodic announcements while master; 0 disables them.
    pub(super) refresh_ms: u64,
}

/// Parsed parameters of the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VrrpParams {
    /// Empty until a unicast speaker has found the interface that leads to its peers.
    pub(super) interface: String,
    pub(super) vrid: u8,
    pub(super) is_v4: bool,
    /// Whether the addresses use the virtual router's MAC, on a separate interface.
    pub(super) vmac: bool,
    pub(super) vmac_name: Option<String>,
    /// Whether a link failure of `interface` is a fault.
    pub(super) tracks_interface: bool,
    /// Whether adverts leave from the real interface despite `vmac`.
    pub(super) vmac_xmit_base: bool,
    pub(super) version: Version,
    /// Addresses listed in adverts.
    pub(super) addresses: Vec<VirtualAddress>,
    /// Addresses that are added and removed with the advertised ones, but are not listed in
    /// adverts.
    pub(super) excluded: Vec<VirtualAddress>,
    pub(super) source: Option<IpAddr>,
    pub(super) group: IpAddr,
    pub(super) peers: Vec<IpAddr>,
    /// Whether adverts from others than `peers` are dropped.
    pub(super) checks_sender: bool,
    pub(super) ttl: u8,
    pub(super) ttl_accepted: (u8, u8),
    pub(super) auth: Auth,
    pub(super) ah_password: Option<String>,
    /// The same two for a password in single quotes, without them. A peer may read it that way.
    unquoted: Option<(Auth, Option<String>)>,
    /// Checksum variant; with `None`, the speaker uses the same variant as its peers.
    pub(super) checksum: Option<Checksum>,
    pub(super) trusts_master: bool,
    pub(super) priority: u8,
    pub(super) interval_ms: u32,
    pub(super) missed: u32,
    pub(super) preempt: bool,
    pub(super) preempt_delay_ms: u32,
    /// Whether to probe for the addresses before taking them.
    pub(super) probe_first: bool,
    /// Whether a master answers a lower-priority advert with its own.
    pub(super) answer_lower: bool,
    /// Whether a master sends one more advert before yielding.
    pub(super) advert_before_yield: bool,
    pub(super) startup_delay_ms: u32,
    pub(super) boot_delay_s: u32,
    /// Accept mode. If false, a non-owner drops packets sent to the addresses.
    pub(super) accept: bool,
    /// Other resources in the sync group.
    pub(super) sync_group: Vec<String>,
    /// Whether the cluster is one host of a pair, so that no other node can run this speaker.
    pub(super) is_pair: bool,
    /// A fault that the configuration imposes, typically through a rule on a check's result.
    pub(super) fault: Option<String>,
    pub(super) garp: GarpSettings,
    pub(super) notify: NotifyConfig,
}

/// Parses the parameters.
pub(super) fn parse_params(env: &Env) -> Result<VrrpParams, OcfError> {
    let raw = RawParams(env);
    let routed = raw.text("peers").map(|_| "");
    let interface = raw.text("interface").or(routed).ok_or_else(|| {
        param_error(
            "interface",
            "missing; set it to the interface that connects to the other VRRP routers, for example \
             eth0",
        )
    })?;
    let addresses = parse_addresses("addresses", raw.text("addresses").unwrap_or_default())?;
    let excluded = self::parse_addresses("excluded", raw.text("excluded").unwrap_or_default())?;
    let source: Option<IpAddr> = raw.parsed("source", "an address")?;
    let peers = raw
        .text("peers")
        .unwrap_or_default()
        .split([',', ' '])
        .filter(|peer| !peer.is_empty())
        .map(|peer| parse_ip("peers", peer))
        .collect::<Result<Vec<_>, _>>()?;
    let families: Vec<(&str, IpAddr)> = addresses
        .iter()
        .map(|a| ("addresses", a.ip))
        .chain(source.map(|ip| ("source", ip)))
        .chain(peers.iter().map(|ip| ("peers", *ip)))
        .collect();
    let is_v4 = families.first().is_none_or(|(_, ip)| ip.is_ipv4());
    if let Some((parameter, ip)) = families.iter().find(|(_, ip)| ip.is_ipv4() != is_v4) {
        return Err(param_error(
            parameter,
            format!(
                "{ip} has a different IP version from the other addresses; a virtual router uses \
                 only one IP version, so list addresses of the other version in the parameter \
                 `excluded`"
            ),
        ));
    }
    let version = match raw.number("version", if is_v4 { 2 } else { 3 }, 2, 3)? {
        2 => Version::V2,
        _ => Version::V3,
    };
    let (password, has_auth) = (raw.text("auth_pass"), version == Version::V2 && is_v4);
    let (auth, ah_password) = parse_auth(&raw, password, has_auth)?;
    let unquoted = password.and_then(|it| it.strip_prefix('\'')?.strip_suffix('\''));
    let unquoted = unquoted.and_then(|it| parse_auth(&raw, Some(it), has_auth).ok());
    let multicast_ttl = if peers.is_empty() { 255 } else { 0 };
    Ok(VrrpParams {
        interface: interface.to_owned(),
        vrid: match raw.text("vrid") {
            None => {
                return Err(param_error(
                    "vrid",
                    "missing; set it to the virtual_router_id of the other speakers",
                ));
            }
            Some(_) => raw.number("vrid", 0, 1, 255)? as u8,
        },
        is_v4,
        vmac: raw.boolean("vmac", false)?,
        vmac_name: raw.text("vmac_name").map(str::to_owned),
        tracks_interface: !raw.boolean("dont_track_primary", false)?,
        vmac_xmit_base: raw.boolean("vmac_xmit_base", false)?,
        version,
        addresses,
        excluded,
        source,
        group: raw.parsed("group", "an address")?.unwrap_or(if is_v4 {
            GROUP_V4.into()
        } else {
            GROUP_V6.into()
        }),
        // For IPv6 unicast, keepalived uses the kernel's default hop limit, 64.
        ttl: raw.number(
            "ttl",
            if is_v4 || peers.is_empty() { 255 } else { 64 },
            1,
            255,
        )? as u8,
        ttl_accepted: (
            raw.number("min_ttl", multicast_ttl, 0, 255)? as u8,
            raw.number("max_ttl", 255, 1, 255)? as u8,
        ),
        peers,
        checks_sender: raw.boolean("check_unicast_src", false)?,
        auth,
        ah_password,
        unquoted,
        checksum: match raw.text("checksum") {
            None | Some("auto") => None,
            Some("pseudo") => Some(Checksum::Pseudo),
            Some("plain") => Some(Checksum::Plain),
            Some("group") => Some(Checksum::Group),
            Some(other) => {
                return Err(param_error(
                    "checksum",
                    format!("'{other}' is not one of auto, pseudo, plain, group"),
                ));
            }
        },
        trusts_master: raw.boolean("skip_check_adv_addr", false)?,
        priority: raw.number("priority", 100, 1, 255)? as u8,
        interval_ms: parse_interval_ms(&raw, version)?,
        missed: raw.number("missed", 3, 1, 100)?,
        preempt: raw.boolean("preempt", true)?,
        preempt_delay_ms: raw.number("preempt_delay", 0, 0, 1000)? * 1000,
        probe_first: raw.boolean("ask", true)?,
        answer_lower: !raw.boolean("lower_prio_no_advert", false)?,
        advert_before_yield: raw.boolean("higher_prio_send_advert", false)?,
        startup_delay_ms: raw.number("startup_delay", 0, 0, 1000)? * 1000,
        boot_delay_s: raw.number("boot_delay", 0, 0, 1_000_000)?,
        accept: raw.boolean("accept", true)?,
        sync_group: parse_sync_group(&raw)?,
        is_pair: raw.boolean("pair", false)?,
        fault: raw.text("fault").map(str::to_owned),
        garp: GarpSettings {
            count: raw.number("arp_count", 5, 0, 10_000)?,
            interval_ms: raw.number("arp_interval", 200, 1, 3_600_000)?.into(),
            again_ms: raw.number("arp_again", 5000, 0, 3_600_000)?.into(),
            refresh_ms: u64::from(raw.number("arp_refresh", 0, 0, 1_000_000)?) * 1000,
        },
        notify: NotifyConfig::parse(|name| raw.text(name))
            .map_err(|(name, reason)| param_error(name, reason))?,
    })
}

/// Parses only the addresses. Errors are ignored, since a resource with invalid addresses cannot
/// have started.
pub(super) fn addresses_to_remove(env: &Env) -> Vec<VirtualAddress> {
    let raw = RawParams(env);
    ["addresses", "excluded"]
        .iter()
        .filter_map(|name| parse_addresses(name, raw.text(name)?).ok())
        .flatten()
        .collect()
}

/// Whether rules for `accept=false` may have been installed.
pub(super) fn may_have_drop_rules(env: &Env) -> bool {
    RawParams(env).boolean("accept", true) == Ok(false)
}

/// Whether the resource has `pair=true`, even if other parameters are invalid.
pub(super) fn is_pair(env: &Env) -> bool {
    RawParams(env).boolean("pair", false) == Ok(true)
}

impl VrrpParams {
    /// Returns all addresses, advertised or excluded.
    pub(super) fn all_addresses(&self) -> impl Iterator<Item = &VirtualAddress> {
        self.addresses.iter().chain(&self.excluded)
    }

    /// Returns the election settings for this source address.
    pub(super) fn settings(&self, source: IpAddr) -> Settings {
        Settings {
            priority: self.priority,
            version: self.version,
            interval_us: u64::from(self.interval_ms) * 1000,
            missed: self.missed,
            preempt: self.preempt,
            preempt_delay_us: u64::from(self.preempt_delay_ms) * 1000,
            ask: self.probe_first,
            answer_lower: self.answer_lower,
            last_word: self.advert_before_yield,
            source,
            startup_delay_us: u64::from(self.startup_delay_ms) * 1000,
            boot_delay_us: u64::from(self.boot_delay_s) * 1_000_000,
        }
    }

    /// Whether both describe the same virtual router on the same interface.
    pub(super) fn is_same_router(&self, other: &Self) -> bool {
        let identity = |it: &Self| {
            (
                it.interface.clone(),
                it.vrid,
                it.is_v4,
                it.vmac,
                it.vmac_name.clone(),
            )
        };
        identity(self) == identity(other)
    }

    /// Whether packets for the addresses are dropped. An owner always accepts them.
    pub(super) fn drops_packets(&self) -> bool {
        !self.accept && self.priority != u8::MAX
    }

    /// Returns the authentication and the password for AH.
    pub(super) fn credentials(&self, is_unquoted: bool) -> (Auth, Option<&str>) {
        match self.unquoted.as_ref().filter(|_| is_unquoted) {
            Some((auth, password)) => (*auth, password.as_deref()),
            None => (self.auth, self.ah_password.as_deref()),
        }
    }

    /// Returns the expected properties of peers' adverts.
    pub(super) fn expected_advert(&self, is_unquoted: bool) -> ExpectedAdvert {
        let (auth, ah_password) = self.credentials(is_unquoted);
        ExpectedAdvert {
            version: self.version,
            vrid: self.vrid,
            interval_ms: self.interval_ms,
            addresses: self.addresses.iter().map(|a| a.ip).collect(),
            auth,
            ah_password: ah_password.map(str::to_owned),
            peers: self.peers.clone(),
            checks_sender: self.checks_sender,
            ttl: self.ttl_accepted,
            trusts_master: self.trusts_master,
        }
    }
}

fn parse_sync_group(raw: &RawParams<'_>) -> Result<Vec<String>, OcfError> {
    let own = raw.0.get("OCF_RESOURCE_INSTANCE");
    let words = raw.text("together").unwrap_or_default();
    let words = words.split([',', ' ']).filter(|word| !word.is_empty());
    // Skip this resource, so that all members can use the same list.
    let others = words.filter(|word| own.is_none_or(|own| own != word));
    let others: Vec<String> = others.map(str::to_owned).collect();
    match others.iter().find(|name| name.contains(['/', '='])) {
        Some(name) => Err(param_error(
            "together",
            format!(
                "'{name}' is not a valid resource name; list other VRRP resources, for example \
                 gw-in"
            ),
        )),
        None => Ok(others),
    }
}

fn parse_auth(
    raw: &RawParams<'_>,
    password: Option<&str>,
    is_possible: bool,
) -> Result<(Auth, Option<String>), OcfError> {
    let kind = raw
        .text("auth_type")
        .map(str::to_ascii_lowercase)
        .unwrap_or_else(|| if password.is_some() { "pass" } else { "none" }.to_owned());
    if kind == "none" {
        return Ok((Auth::None, None));
    }
    if kind == "hmac" {
        return Err(param_error(
            "auth_type",
            "auth_hmac is not supported, and the instance does not run without it; keep keepalived, or remove it on all hosts",
        ));
    }
    if !is_possible {
        return Err(param_error(
            "auth_type",
            "authentication requires version 2 with IPv4; remove auth_type and auth_pass, which \
             peers ignore anyway",
        ));
    }
    let Some(password) = password else {
        return Err(param_error(
            "auth_pass",
            format!("missing; auth_type={kind} needs it"),
        ));
    };
    match kind.as_str() {
        "pass" => Ok((Auth::pass(password), None)),
        "ah" => Ok((Auth::Ah, Some(password.to_owned()))),
        other => Err(param_error(
            "auth_type",
            format!("'{other}' is not one of none, pass, ah"),
        )),
    }
}

fn parse_interval_ms(raw: &RawParams<'_>, version: Version) -> Result<u32, OcfError> {
    let (min, max) = match version {
        Version::V2 => (1.0, 255.0),
        Version::V3 => (0.01, 40.95),
    };
    let seconds: f64 = raw
        .parsed("advert_int", "a number of seconds")?
        .unwrap_or(1.0);
    let seconds = match version {
        // keepalived also rounds up.
        Version::V2 => seconds.ceil(),
        Version::V3 => seconds,
    };
    if !(min..=max).contains(&seconds) {
        return Err(param_error(
            "advert_int",
            format!(
                "{seconds} s is outside the range of {min} to {max} s that version {} \
                 supports",
                version.number()
            ),
        ));
    }
    Ok((seconds * 100.0).round() as u32 * 10)
}

/// Parses comma-separated addresses in `ip address` syntax.
fn parse_addresses(parameter: &str, text: &str) -> Result<Vec<VirtualAddress>, OcfError> {
    text.split(',')
        .map(str::trim)
        .filter(|one| !one.is_empty())
        .map(|one| parse_address(parameter, one))
        .collect()
}

fn parse_address(parameter: &str, text: &str) -> Result<VirtualAddress, OcfError> {
    let mut words = text.split_whitespace();
    let first = words.next().unwrap_or_default();
    let (bare, prefix) = first.split_once('/').unwrap_or((first, ""));
    let ip = parse_ip(parameter, bare)?;
    if ip.is_unspecified() || ip.is_multicast() {
        return Err(param_error(
            parameter,
            format!("{ip} can't be a host's address; use a unicast address"),
        ));
    }
    let max_prefix = if ip.is_ipv4() { 32 } else { 128 };
    let prefix = match prefix {
        "" => max_prefix,
        text => match text.parse() {
            Ok(prefix) if prefix <= max_prefix => prefix,
            _ => {
                return Err(param_error(
                    parameter,
                    format!("'{first}' has an invalid prefix length; use 0 to {max_prefix}"),
                ));
            }
        },
    };
    let mut address = VirtualAddress {
        ip,
        prefix,
        dev: None,
        label: None,
        is_tracked: true,
        broadcast: None,
        peer: None,
        scope: 0,
        noprefixroute: false,
        // Like keepalived, deprecate a /128 so that it is not chosen as a source address.
        preferred_s: (prefix == 128).then_some(0),
    };
    while let Some(word) = words.next() {
        if word == "no_track" {
            address.is_tracked = false;
            continue;
        }
        if word == "noprefixroute" {
            address.noprefixroute = true;
            continue;
        }
        let value = words.next().map(str::to_owned);
        match (word, value) {
            ("dev", Some(name)) => address.dev = Some(name),
            ("brd", Some(it)) if it == "+" => {
                address.broadcast = crate::net::broadcast_of(ip, prefix)
            }
            ("scope", Some(it)) if let Some(scope) = parse_scope(&it) => address.scope = scope,
            ("peer", Some(it))
                if let Ok(peer) = it.parse::<IpAddr>()
                    && peer.is_ipv4() == ip.is_ipv4() =>
            {
                (address.peer, address.prefix) = (Some(peer), max_prefix)
            }
            ("brd", Some(it)) if it == "-" || it.parse::<std::net::Ipv4Addr>().is_ok() => {
                address.broadcast = it.parse().ok()
            }
            ("preferred_lft", Some(it)) if it == "forever" || it.parse::<u32>().is_ok() => {
                address.preferred_s = it.parse().ok()
            }
            ("label", Some(name)) => address.label = Some(name),
            _ => {
                return Err(param_error(
                    parameter,
                    format!(
                        "unexpected '{word}' in '{text}'; an address may be followed by `dev \
                         NAME`, `label NAME`, `brd ADDRESS`, `peer ADDRESS`, `scope NAME`, `preferred_lft SECONDS`, `noprefixroute` and `no_track`, and addresses are separated by commas"
                    ),
                ));
            }
        }
    }
    Ok(address)
}

/// Returns the number of an address scope.
#[doc(hidden)]
pub fn parse_scope(text: &str) -> Option<u8> {
    match text {
        "global" | "universe" => Some(0),
        "site" => Some(200),
        "link" => Some(253),
        "host" => Some(254),
        "nowhere" => Some(255),
        number => number.parse().ok(),
    }
}

fn parse_ip(parameter: &str, text: &str) -> Result<IpAddr, OcfError> {
    text.parse().map_err(|_| {
        let reason = format!("'{text}' is neither an IPv4 nor an IPv6 address");
        param_error(parameter, reason)
    })
}

struct RawParams<'a>(&'a Env);

impl RawParams<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        let text = self.0.get(&format!("OCF_RESKEY_{name}"))?.trim();
        (!text.is_empty()).then_some(text)
    }

    fn parsed<T: FromStr>(&self, name: &str, what: &str) -> Result<Option<T>, OcfError> {
        let Some(text) = self.text(name) else {
            return Ok(None);
        };
        let read = text.parse();
        read.map(Some)
            .map_err(|_| param_error(name, format!("'{text}' is not {what}")))
    }

    fn number(&self, name: &str, default: u32, min: u32, max: u32) -> Result<u32, OcfError> {
        match self.text(name).map(|text| (text, text.parse())) {
            None => Ok(default),
            Some((_, Ok(number))) if (min..=max).contains(&number) => Ok(number),
            Some((text, _)) => Err(param_error(
                name,
                format!("'{text}' is not a number from {min} to {max}"),
            )),
        }
    }

    fn boolean(&self, name: &str, default: bool) -> Result<bool, OcfError> {
        Ok(ocf::parse_bool(name, self.text(name))?.unwrap_or(default))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::OcfExit;

    fn env(text: &str) -> Env {
        text.split(';')
            .map(|pair| pair.trim().split_once('=').unwrap())
            .map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()))
            .collect()
    }

    #[test]
    fn parses_common_parameters() {
        let param = parse_params(&env(
            "interface=eth0; vrid=51; auth_pass=1234; priority=150; \
             addresses=192.0.2.100/24, 192.0.2.101 dev eth1 label eth1:a; excluded=2001:db8::9/64",
        ))
        .unwrap();
        assert_eq!((param.version, param.interval_ms), (Version::V2, 1000));
        assert_eq!(param.auth, Auth::pass("1234"));
        assert_eq!(
            (param.addresses[0].prefix, param.addresses[1].prefix),
            (24, 32)
        );
        assert_eq!(param.addresses[1].dev.as_deref(), Some("eth1"));
        assert!(param.excluded[0].ip.is_ipv6());
        let ipv6 = parse_params(&env(
            "interface=eth0; vrid=1; addresses=fe80::1/64; advert_int=0.01",
        ));
        let ipv6 = ipv6.unwrap();
        assert_eq!((ipv6.version, ipv6.interval_ms), (Version::V3, 10));
        assert_eq!(ipv6.group, IpAddr::from(GROUP_V6));
    }

    #[test]
    fn errors_give_parameter_and_hint() {
        for (text, reason) in [
            (
                "vrid=1",
                "interface: missing; set it to the interface that connects to the other VRRP routers, for example eth0",
            ),
            (
                "interface=a",
                "vrid: missing; set it to the virtual_router_id of the other speakers",
            ),
            (
                "interface=a; vrid=256",
                "vrid: '256' is not a number from 1 to 255",
            ),
            (
                "interface=a; vrid=1; addresses=1.2.3.4/33",
                "addresses: '1.2.3.4/33' has an invalid prefix length; use 0 to 32",
            ),
            (
                "interface=a; vrid=1; addresses=1.2.3.4 5.6.7.8",
                "addresses: unexpected '5.6.7.8' in '1.2.3.4 5.6.7.8'; an address may be followed by `dev NAME`, `label NAME`, `brd ADDRESS`, `peer ADDRESS`, `scope NAME`, `preferred_lft SECONDS`, `noprefixroute` and `no_track`, and addresses are separated by commas",
            ),
            (
                "interface=a; vrid=1; version=3; auth_pass=x",
                "auth_type: authentication requires version 2 with IPv4; remove auth_type and auth_pass, which peers ignore anyway",
            ),
            (
                "interface=a; vrid=1; auth_type=ah",
                "auth_pass: missing; auth_type=ah needs it",
            ),
            (
                "interface=a; vrid=1; version=3; advert_int=41",
                "advert_int: 41 s is outside the range of 0.01 to 40.95 s that version 3 supports",
            ),
        ] {
            let error = parse_params(&env(text)).unwrap_err();
            assert_eq!(error.exit, OcfExit::NOT_CONFIGURED);
            assert_eq!(error.reason, format!("parameter {reason}"), "{text}");
        }
    }
}
