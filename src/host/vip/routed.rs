//! An address with the parameter `bgp`: it is on `lo`, and a routing daemon announces it.
//!
//! A lost node may go on announcing it until its session times out. Each start therefore has a lower
//! metric than all earlier ones, which the routing daemon sends as the MED.

use std::net::IpAddr;
use std::time::Duration;

use super::agent::{self, recovery};
use super::duties::HelperScope;
use super::param::{self, VipParams};
use super::routing_daemon::{RoutingDaemon, RoutingFault};
use super::session::NetworkSession;
use super::{NO_CARRIER_HINT, identity};
use crate::clock::Mono;
use crate::net::recovery::WATCH_ACTION;
use crate::net::routed::host_prefix;
use crate::ocf::{self, Env, OcfError};
use crate::terms::OcfExit;

/// The daemon's parameter with a number that is higher than at any earlier start on another node.
pub const SEQUENCE_PARAMETER: &str = "CRM_meta_start_sequence";
/// FRR ignores a higher metric.
const MAX_METRIC: u32 = (1 << 31) - 2;
const ANNOUNCEMENT_WAIT_MS: u64 = 5_000;

pub(super) fn is_routed(env: &Env) -> bool {
    ocf::param(env, "bgp").is_some()
}

/// Returns the parameters of the address itself.
fn with_placement(env: &Env) -> Env {
    let placement = [("nic", "lo"), ("cidr_netmask", "")];
    let mut env = env.clone();
    env.extend(placement.map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.into())));
    env
}

fn parse(env: &Env) -> Result<(RoutingDaemon, VipParams), OcfError> {
    let daemon = ocf::param(env, "bgp").unwrap_or_default().parse();
    let (daemon, mut param) = (
        daemon.map_err(OcfError::config)?,
        param::parse_params(&with_placement(env), false)?,
    );
    let prefix = host_prefix(param.address.ip);
    param.address.prefix = Some(prefix);
    let fixed = [("cidr_netmask", &*prefix.to_string()), ("drain", "0")];
    for (name, value) in fixed {
        if ocf::param(env, name).is_some_and(|it| it.trim() != value) {
            let cause = format!("parameter {name}: must be {value} with bgp; remove it");
            return Err(OcfError::config(cause));
        }
    }
    // Without `nic`, an agent that ignores `bgp` finds no interface, and cannot start the address unchecked.
    let unsupported = ["nic", "network_namespace", "lvs_support"];
    match unsupported.iter().find(|it| ocf::param(env, it).is_some()) {
        Some(name) => Err(OcfError::config(format!(
            "parameter {name}: not supported with bgp; remove it"
        ))),
        None => Ok((daemon, param)),
    }
}

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    let mut configured = env.clone();
    if action == WATCH_ACTION {
        // The stop that has spawned the watcher has added it.
        configured.remove("OCF_RESKEY_nic");
    }
    let (parsed, env) = (parse(&configured), &with_placement(env));
    // Only what may be running matters to a stop or a probe.
    if action == "stop" || (matches!(action, "monitor" | "status") && ocf::is_probe(env)) {
        let Some(param) = identity::find(env) else {
            return Ok(if action == "stop" {
                OcfExit::OK
            } else {
                OcfExit::NOT_RUNNING
            });
        };
        return agent::in_namespace(None, action, env, async |session| {
            let exit = agent::perform(session, HelperScope::Address, action, env, &param).await?;
            if action == "stop" || exit == OcfExit::NOT_RUNNING {
                let netlink = &session.netlink;
                netlink.remove_marker_routes(param.address.ip).await?;
            }
            Ok(exit)
        });
    }
    let (daemon, param) = parsed?;
    let ip = param.address.ip;
    agent::in_namespace(None, action, env, async |session| {
        let plain =
            async |action| agent::perform(session, HelperScope::Address, action, env, &param).await;
        match action {
            "start" | "migrate_from" => {
                // Clients must not wait for the questions. Without a session, nobody sees the address.
                offer(session, daemon, env, ip).await?;
                plain("start").await?;
                let announced = await_announcement(daemon, env, ip).await;
                announced.map_err(|fault| report_fault(env, &fault))
            }
            "migrate_to" => {
                session.netlink.remove_marker_routes(ip).await?;
                plain("stop").await
            }
            "monitor" | "status" => {
                plain(action).await?;
                match await_announcement(daemon, env, ip).await {
                    Err(fault @ RoutingFault::NotAsked(..)) => {
                        ocf::warn(&format!(
                            "the announcement of {ip} was not checked: {fault}"
                        ));
                        Ok(OcfExit::OK)
                    }
                    result => result.map_err(|fault| report_fault(env, &fault)),
                }
            }
            WATCH_ACTION => {
                let has_session =
                    async |_: &_, _: &_| daemon.sessions(env, ip.is_ipv6()).await.is_ok();
                recovery(env).watch(has_session).await.map(|()| OcfExit::OK)
            }
            _ => plain(action).await,
        }
    })
}

/// A missing session is treated like a lost carrier: it is tolerated as long, and its failure ends with it.
fn report_fault(env: &Env, fault: &RoutingFault) -> OcfError {
    if let RoutingFault::Filtered(..) = fault {
        return OcfError::error(fault.to_string());
    }
    recovery(env).record_fault("lo");
    OcfError::error(format!("{fault}; if it is configured, {NO_CARRIER_HINT}"))
}

fn metric(sequence: u64) -> u32 {
    MAX_METRIC - (sequence % u64::from(MAX_METRIC)) as u32
}

/// FRR takes the metric from the address. BIRD ignores that, and needs a route.
async fn offer(
    session: &NetworkSession,
    daemon: RoutingDaemon,
    env: &Env,
    ip: IpAddr,
) -> Result<(), OcfError> {
    let sequence = ocf::param(env, SEQUENCE_PARAMETER).and_then(|it| it.parse().ok());
    let (netlink, metric) = (&session.netlink, metric(sequence.unwrap_or(0)));
    netlink.remove_marker_routes(ip).await?;
    netlink.add_with_metric(ip, metric).await?;
    if daemon == RoutingDaemon::Bird {
        netlink.add_marker_route(ip, metric).await?;
    }
    Ok(())
}

async fn await_announcement(
    daemon: RoutingDaemon,
    env: &Env,
    ip: IpAddr,
) -> Result<OcfExit, RoutingFault> {
    let began = Mono::now();
    // A session may end during the wait, which is no mistake in the filters.
    while !(daemon.announces(env, ip, &daemon.sessions(env, ip.is_ipv6()).await?)).await? {
        let waited_ms = Mono::now().since(began);
        if waited_ms > ANNOUNCEMENT_WAIT_MS {
            return Err(RoutingFault::Filtered(daemon.name(), ip));
        }
        tokio::time::sleep(Duration::from_millis(20 + waited_ms / 4)).await;
    }
    Ok(OcfExit::OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_that_contradict_a_host_route_are_refused() {
        let cause = |name: &str, value: &str| {
            let all = [("ip", "2001:db8::1"), ("bgp", "FRR"), (name, value)];
            let env = all.map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.to_owned()));
            parse(&env.into_iter().collect()).err().map(|it| it.reason)
        };
        assert_eq!(cause("cidr_netmask", "128"), None);
        for (name, value) in [
            ("bgp", "true"),
            ("nic", "lo"),
            ("cidr_netmask", "64"),
            ("drain", "5"),
            ("lvs_support", "1"),
        ] {
            assert!(
                cause(name, value)
                    .unwrap()
                    .starts_with(&format!("parameter {name}"))
            );
        }
    }
}
