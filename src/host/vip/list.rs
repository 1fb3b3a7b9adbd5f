//! The parameters of `ocf:systole:Addresses`: a list of addresses, each of which may override the
//! resource's other parameters. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use super::metadata::AGENT_METADATA;
use super::param::{self, VipParams};
use crate::net::gate::Endpoint;
use crate::ocf::{Env, OcfError, OcfMetadata, Parameter, parameter};
use crate::terms::AgentName;

/// The agent's type.
pub const AGENT: &str = "Addresses";
/// The parameter with the list.
pub const PARAMETER: &str = "addresses";
pub(super) const VARIABLE: &str = "OCF_RESKEY_addresses";

/// The parameters of `IPaddr2` that an entry may set.
const OPTIONS: [&str; 12] = [
    "nic",
    "cidr_netmask",
    "broadcast",
    "iflabel",
    "nodad",
    "noprefixroute",
    "preferred_lft",
    "check_link_status",
    "arp_count",
    "arp_interval",
    "arp_again",
    "arp_refresh",
];

/// Whether this is the agent.
pub fn is_agent(agent: &AgentName) -> bool {
    agent.kind == AGENT && agent.provider.as_deref() == Some("systole")
}

/// Returns the valid addresses of a list.
pub fn ips(list: &str) -> impl Iterator<Item = IpAddr> {
    entries(list).filter_map(|it| {
        it.split_whitespace()
            .next()?
            .split('/')
            .next()?
            .parse()
            .ok()
    })
}

/// Returns the valid addresses in the parameters of any address agent.
pub fn ips_of(agent: &AgentName, params: &[(String, String)]) -> Vec<IpAddr> {
    let param = |name: &str| {
        params
            .iter()
            .find(|it| it.0 == name)
            .map_or("", |it| it.1.trim())
    };
    match is_agent(agent) {
        true => ips(param(PARAMETER)).collect(),
        false => Vec::from_iter(param("ip").parse()),
    }
}

/// Returns what a gate must cover to silence an address resource, unless it is in another network namespace.
#[doc(hidden)]
pub fn endpoints_of(agent: &AgentName, params: &[(String, String)]) -> Option<Arc<[Endpoint]>> {
    let is_local =
        (params.iter()).all(|(name, value)| name != "network_namespace" || value.trim().is_empty());
    let ips = ips_of(agent, params);
    (is_local && !ips.is_empty()).then(|| ips.into_iter().map(Endpoint::Address).collect())
}

/// Returns a list with the entries of `old`, and the addresses that only `new` has.
pub fn union(old: &str, new: &str) -> String {
    let known: BTreeSet<IpAddr> = ips(old).collect();
    ips(new)
        .filter(|it| !known.contains(it))
        .fold(old.to_owned(), |all, ip| all + &format!(",{ip}"))
}

fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

/// Parses each entry. See [`param::parse_params`] for `stopping`.
pub(super) fn parse_each(
    env: &Env,
    stopping: bool,
) -> impl Iterator<Item = Result<VipParams, OcfError>> {
    let names = OPTIONS
        .iter()
        .chain(&["lease", "CRM_meta_lease_file"])
        .map(|it| format!("OCF_RESKEY_{it}"));
    let shared: Env = names
        .filter_map(|name| Some((name.clone(), env.get(&name)?.clone())))
        .collect();
    entries(env.get(VARIABLE).map_or("", |it| it)).map(move |entry| {
        let invalid =
            |why: &str| OcfError::config(format!("parameter addresses: '{entry}': {why}"));
        let (mut own, mut words) = (shared.clone(), entry.split_whitespace());
        let address = ["ip", "cidr_netmask"]
            .into_iter()
            .zip(words.next().unwrap_or_default().splitn(2, '/'));
        let options = words.map(|word| word.split_once('=').filter(|it| OPTIONS.contains(&it.0)));
        for pair in address
            .map(Some)
            .chain(options)
            .filter(|it| it.is_some() || !stopping)
        {
            let (name, value) = pair.ok_or_else(|| {
                invalid("separate addresses with commas, and write options as in nic=eth1")
            })?;
            own.insert(format!("OCF_RESKEY_{name}"), value.to_owned());
        }
        param::parse_params(&own, stopping).map_err(|it| invalid(&it.reason))
    })
}

/// Returns the valid entries, because one mistake must not cost all addresses. Fails if there are none.
pub(super) fn parse_valid(env: &Env) -> Result<Vec<VipParams>, OcfError> {
    let mut seen = BTreeSet::new();
    let valid = Vec::from_iter(
        parse_each(env, false)
            .flatten()
            .filter(|it| seen.insert(identity(it))),
    );
    if valid.is_empty() {
        parse(env)
    } else {
        Ok(valid)
    }
}

fn identity(VipParams { address, .. }: &VipParams) -> (IpAddr, Option<String>) {
    (
        address.ip,
        address.nic.clone().filter(|_| address.is_link_local()),
    )
}

/// Parses a list without a mistake.
pub(super) fn parse(env: &Env) -> Result<Vec<VipParams>, OcfError> {
    let all = parse_each(env, false).collect::<Result<Vec<_>, _>>()?;
    let mut seen = BTreeSet::new();
    match all
        .iter()
        .find(|it| !seen.insert(identity(it)))
        .map(|it| &it.address)
    {
        Some(it) => Err(OcfError::config(format!(
            "parameter addresses: {} is listed twice; remove one",
            it.ip
        ))),
        None if all.is_empty() => Err(OcfError::config(
            "parameter addresses: missing; for example, 192.0.2.10/24, 192.0.2.11/24",
        )),
        None => Ok(all),
    }
}

pub(super) fn metadata() -> OcfMetadata {
    let list = parameter(
        PARAMETER,
        "string",
        None,
        "Virtual addresses",
        "Comma-separated addresses, each with an optional prefix length and its own values of the \
         reloadable parameters: 192.0.2.10/24, 198.51.100.7/24 nic=eth1",
    );
    let shared = AGENT_METADATA
        .parameters
        .iter()
        .filter_map(|it| match it.name {
            "lease" | "network_namespace" => Some(*it),
            name => OPTIONS.contains(&name).then(|| it.reloadable()),
        });
    let parameters: Vec<Parameter> = [list.required().reloadable()]
        .into_iter()
        .chain(shared)
        .collect();
    OcfMetadata {
        name: AGENT,
        short: "Many virtual addresses as one resource",
        long: "Adds and announces addresses that move together, as IPaddr2 does for one. A change of the \
               list affects only the changed addresses. The monitor restores single addresses that \
               another program has removed.",
        parameters: parameters.leak(),
        actions: Vec::from_iter(
            AGENT_METADATA
                .actions
                .iter()
                .copied()
                .filter(|it| !it.0.starts_with("migrate")),
        )
        .leak(),
        own: &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env(list: &str) -> Env {
        [(VARIABLE, list), ("OCF_RESKEY_nic", "eth0")]
            .map(|(a, b)| (a.to_owned(), b.to_owned()))
            .into()
    }

    #[test]
    fn entries_override_the_shared_parameters() {
        let all = parse(&env("10.0.0.1/24, fe80::1,fe80::1 nic=eth1,")).unwrap();
        let found = Vec::from_iter(
            all.iter()
                .map(|it| (it.address.prefix, it.address.nic.as_deref().unwrap())),
        );
        assert_eq!(found, [(Some(24), "eth0"), (None, "eth0"), (None, "eth1")]);
    }

    #[test]
    fn a_mistake_fails_validation_but_not_a_stop() {
        for list in [
            "10.0.0.1 10.0.0.2",
            "10.0.0.1 ip=10.0.0.2",
            "10.0.0.1/33",
            "10.0.0.1,10.0.0.1/24",
            "10.0.0.1,x",
        ] {
            assert!(parse(&env(list)).is_err(), "{list}");
            assert_eq!(
                parse_each(&env(list), true)
                    .flatten()
                    .next()
                    .map(|it| it.address.ip),
                ips(list).next()
            );
        }
    }
}
