//! Parses `OCF_RESKEY_*` into types. Each error names the parameter and gives a hint.

use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use crate::ocf::{self, Env, OcfError};

/// Which broadcast address an IPv4 address gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Broadcast {
    /// The last address of the subnet.
    Computed,
    None,
    Given(Ipv4Addr),
}

/// The address as configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AddressConfig {
    pub(crate) ip: IpAddr,
    pub(crate) nic: Option<String>,
    pub(crate) prefix: Option<u8>,
    /// Only the part after the colon; the kernel's label is `NIC:LABEL`.
    pub(crate) label: Option<String>,
    pub(crate) broadcast: Broadcast,
    /// Seconds; `None` is forever.
    pub(crate) preferred_s: Option<u32>,
    pub(crate) proto: Option<u8>,
    pub(crate) nodad: bool,
    pub(crate) noprefixroute: bool,
    pub(crate) lvs_support: bool,
    pub(crate) check_link: bool,
    /// Whether the address expires unless the helper process renews it.
    pub(crate) lease: bool,
}

/// Announcement settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AnnounceSettings {
    pub(crate) count: u32,
    pub(crate) interval_ms: u64,
    /// Announcements that each monitor sends.
    pub(crate) refresh_count: u32,
    pub(crate) background: bool,
    /// Whether the guard may put the address behind its gate.
    pub(crate) may_be_gated: bool,
    /// Delay from the first burst to the second; 0 disables it.
    pub(crate) again_ms: u64,
    /// Interval of periodic announcements; 0 disables them.
    pub(crate) refresh_ms: u64,
    /// Whether to probe for a duplicate before adding the address.
    pub(crate) check_duplicate: bool,
}

/// Parsed parameters of the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VipParams {
    pub(crate) address: AddressConfig,
    pub(crate) announce: AnnounceSettings,
    pub(crate) namespace: Option<String>,
    /// How long connections may continue on the old node after a planned move; 0 disables draining.
    pub(crate) drain_s: u32,
    /// Whether a link watcher reports the loss of the address.
    pub(crate) watch: bool,
}

/// Parses the parameters of an action. With `stopping`, errors are ignored in parameters that a
/// stop does not need, because a failed stop gets the node fenced.
pub(crate) fn parse_params(env: &Env, stopping: bool) -> Result<VipParams, OcfError> {
    let raw = |name: &str| {
        env.get(&format!("OCF_RESKEY_{name}"))
            .map(|v| v.trim())
            .filter(|v| !v.is_empty())
    };
    let ip = parse_ip(raw("ip"))?;
    let (nic, nic_label) = match raw("nic").map(|nic| nic.split_once(':').unwrap_or((nic, ""))) {
        Some((nic, label)) => (Some(nic.to_owned()), Some(label).filter(|l| !l.is_empty())),
        None => (None, None),
    };
    let namespace = raw("network_namespace").map(str::to_owned);
    let label = raw("iflabel")
        .or(nic_label)
        .filter(|_| ip.is_ipv4())
        .map(str::to_owned);
    let lenient = |read: Result<AddressConfig, OcfError>| match read {
        Err(_) if stopping => Ok(AddressConfig::minimal(ip, nic.clone())),
        other => other,
    };
    let address = lenient((|| {
        if let IpAddr::V6(v6) = ip
            && v6.is_unicast_link_local()
            && nic.is_none()
        {
            return Err(OcfError::config(format!(
                "parameter nic: required for the link-local address {ip}; set nic to the interface"
            )));
        }
        if is_true(env, "unique_clone_address", false)? {
            return Err(OcfError::config(
                "parameter unique_clone_address: not supported; give each clone its own resource and ip",
            ));
        }
        Ok(AddressConfig {
            ip,
            nic: nic.clone(),
            prefix: raw("cidr_netmask")
                .map(|v| parse_prefix(v, ip))
                .transpose()?,
            label,
            broadcast: parse_broadcast(raw("broadcast"))?,
            preferred_s: match raw("preferred_lft") {
                None | Some("forever") => None,
                Some(s) => Some(parse_number("preferred_lft", s)?),
            },
            proto: raw("proto").map(|v| parse_number("proto", v)).transpose()?,
            nodad: is_true(env, "nodad", false)?,
            noprefixroute: is_true(env, "noprefixroute", false)?,
            lvs_support: is_true(env, "lvs_support", false)?,
            check_link: is_true(env, "check_link_status", true)?,
            lease: is_true(env, "lease", false)?,
        })
    })())?;
    let announce = match parse_announce_settings(env) {
        Err(_) if stopping => AnnounceSettings::default(),
        other => other?,
    };
    let drain_s = match raw("drain").map(|v| parse_number("drain", v)).transpose() {
        Err(_) if stopping => 0,
        other => other?.unwrap_or(0),
    };
    if !stopping {
        refuse_shared_clone(env)?;
        if let IpAddr::V6(v6) = ip
            && v6.is_unicast_link_local()
            && drain_s > 0
        {
            return Err(OcfError::config(format!(
                "parameter drain: not supported for the link-local address {ip}; remove the \
                 parameter"
            )));
        }
    }
    Ok(VipParams {
        address,
        announce,
        namespace,
        drain_s,
        watch: !stopping && is_true(env, "watch", false)?,
    })
}

impl AddressConfig {
    /// Whether the address is IPv6 link-local. Such an address can be on several interfaces at
    /// once.
    pub(crate) fn is_link_local(&self) -> bool {
        matches!(self.ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
    }

    /// Minimal settings, sufficient to remove the address.
    fn minimal(ip: IpAddr, nic: Option<String>) -> Self {
        Self {
            ip,
            nic,
            prefix: None,
            label: None,
            broadcast: Broadcast::Computed,
            preferred_s: None,
            proto: None,
            nodad: false,
            noprefixroute: false,
            lvs_support: false,
            check_link: true,
            lease: false,
        }
    }
}

impl Default for AnnounceSettings {
    fn default() -> Self {
        Self {
            count: 5,
            interval_ms: 200,
            refresh_count: 0,
            background: true,
            may_be_gated: false,
            again_ms: 5000,
            refresh_ms: 0,
            check_duplicate: false,
        }
    }
}

fn parse_announce_settings(env: &Env) -> Result<AnnounceSettings, OcfError> {
    let default = AnnounceSettings::default();
    let read = |name: &str, default: u64| match env.get(&format!("OCF_RESKEY_{name}")) {
        Some(v) if !v.trim().is_empty() => parse_number(name, v.trim()),
        _ => Ok(default),
    };
    let count = |name, default| read(name, u64::from(default)).map(|n| n.min(10_000) as u32);
    Ok(AnnounceSettings {
        count: count("arp_count", default.count)?,
        interval_ms: read("arp_interval", default.interval_ms)?,
        refresh_count: count("arp_count_refresh", default.refresh_count)?,
        background: is_true(env, "arp_bg", default.background)?,
        may_be_gated: env.contains_key("OCF_RESKEY_CRM_meta_lease_file"),
        again_ms: read("arp_again", default.again_ms)?,
        refresh_ms: read("arp_refresh", 0)?.saturating_mul(1000),
        check_duplicate: is_true(env, "run_arping", default.check_duplicate)?,
    })
}

/// Rejects a globally unique clone, which would share the address by hashing. That needs CLUSTERIP,
/// which kernels no longer have.
fn refuse_shared_clone(env: &Env) -> Result<(), OcfError> {
    let meta = |name: &str| {
        env.get(&format!("OCF_RESKEY_CRM_meta_{name}"))
            .map(String::as_str)
    };
    let unique = meta("globally_unique").is_some_and(|v| v.eq_ignore_ascii_case("true"));
    let several = meta("clone_max")
        .and_then(|v| v.parse::<u32>().ok())
        .is_some_and(|n| n > 1);
    if unique && several {
        return Err(OcfError::config(
            "clone with globally-unique=true: one address on several nodes needs CLUSTERIP, which kernels no longer have; use one VIP per node",
        ));
    }
    Ok(())
}

fn parse_ip(raw: Option<&str>) -> Result<IpAddr, OcfError> {
    let Some(text) = raw else {
        return Err(OcfError::config(
            "parameter ip: missing; set it to the virtual address, for example ip=192.0.2.10",
        ));
    };
    if let Some((ip, prefix)) = text.split_once('/') {
        return Err(OcfError::config(format!(
            "parameter ip: '{text}' contains a prefix; write ip={ip} cidr_netmask={prefix}"
        )));
    }
    let ip = IpAddr::from_str(text).map_err(|_| {
        OcfError::config(format!(
            "parameter ip: '{text}' is neither an IPv4 nor an IPv6 address"
        ))
    })?;
    if ip.is_unspecified() || ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST) {
        return Err(OcfError::config(format!(
            "parameter ip: {ip} can't be a host's address; use a unicast address"
        )));
    }
    Ok(ip)
}

fn parse_prefix(text: &str, ip: IpAddr) -> Result<u8, OcfError> {
    let max = if ip.is_ipv4() { 32 } else { 128 };
    if ip.is_ipv4()
        && let Ok(mask) = Ipv4Addr::from_str(text)
        && let Ok(prefix) = ipnetwork::ipv4_mask_to_prefix(mask)
    {
        return Ok(prefix);
    }
    match text.parse::<u8>() {
        Ok(prefix) if prefix <= max => Ok(prefix),
        _ => Err(OcfError::config(format!(
            "parameter cidr_netmask: '{text}' is not a prefix length from 0 to {max}"
        ))),
    }
}

fn parse_broadcast(raw: Option<&str>) -> Result<Broadcast, OcfError> {
    match raw {
        None | Some("+") => Ok(Broadcast::Computed),
        Some("-") => Ok(Broadcast::None),
        Some(text) => text.parse().map(Broadcast::Given).map_err(|_| {
            OcfError::config(format!(
                "parameter broadcast: '{text}' is not an IPv4 address"
            ))
        }),
    }
}

fn parse_number<T: FromStr>(name: &str, text: &str) -> Result<T, OcfError> {
    text.parse().map_err(|_| {
        OcfError::config(format!(
            "parameter {name}: '{text}' is not a number in the valid range"
        ))
    })
}

fn is_true(env: &Env, name: &str, default: bool) -> Result<bool, OcfError> {
    let text = env.get(&format!("OCF_RESKEY_{name}"));
    Ok(ocf::parse_bool(name, text.map(String::as_str))?.unwrap_or(default))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env(text: &str) -> Env {
        text.split_whitespace()
            .map(|pair| {
                let (name, value) = pair.split_once('=').unwrap();
                (format!("OCF_RESKEY_{name}"), value.to_owned())
            })
            .collect()
    }

    fn reason(text: &str) -> String {
        let error = parse_params(&env(text), false).unwrap_err();
        format!("{}: {}", error.exit, error.reason)
    }

    #[test]
    fn parses_common_parameters() {
        let param = parse_params(
            &env("ip=10.0.0.9 nic=eth0:web cidr_netmask=255.255.255.0 arp_count=3 run_arping=yes"),
            false,
        )
        .unwrap();
        assert_eq!(param.address.prefix, Some(24));
        assert_eq!(param.address.nic.as_deref(), Some("eth0"));
        assert_eq!(param.address.label.as_deref(), Some("web"));
        assert_eq!(param.announce.count, 3);
        assert!(param.announce.check_duplicate);
    }

    #[test]
    fn errors_give_parameter_and_hint() {
        assert_eq!(
            reason("nic=eth0"),
            "6: parameter ip: missing; set it to the virtual address, for example ip=192.0.2.10"
        );
        assert_eq!(
            reason("ip=10.0.0.1/24"),
            "6: parameter ip: '10.0.0.1/24' contains a prefix; write ip=10.0.0.1 cidr_netmask=24"
        );
        assert_eq!(
            reason("ip=10.0.0.1 cidr_netmask=255.0.255.0"),
            "6: parameter cidr_netmask: '255.0.255.0' is not a prefix length from 0 to 32"
        );
        assert_eq!(
            reason("ip=fe80::1"),
            "6: parameter nic: required for the link-local address fe80::1; set nic to the interface"
        );
        assert_eq!(
            reason("ip=fe80::1 nic=eth0 drain=30"),
            "6: parameter drain: not supported for the link-local address fe80::1; remove the parameter"
        );
        assert_eq!(
            reason("ip=10.0.0.1 nodad=perhaps"),
            "6: parameter nodad: 'perhaps' is neither true nor false"
        );
    }

    #[test]
    fn stop_ignores_invalid_start_parameters() {
        let param =
            parse_params(&env("ip=10.0.0.1 cidr_netmask=nonsense arp_count=x"), true).unwrap();
        assert_eq!(param.address.prefix, None);
    }
}
