//! OCF entry point: maps an action and its parameters to an exit status and reason.

use std::io::{self, Write};
use std::net::IpAddr;
use std::time::Duration;

use super::announce;
use super::drain;
use super::lease;
use super::loss;
use super::param::{self, VipParams};
use super::plan::{self, AddressPlacement, Health};
use crate::clock::Mono;
use crate::net::garp::{self, PacketSocket};
use crate::net::link::{self, LinkError, RouteNetlink};
use crate::net::recovery::{LinkRecovery, WATCH_ACTION};
use crate::net::{NetworkChange, NetworkSnapshot};
use crate::ocf::{self, Env, OcfError, is_probe};
use crate::terms::OcfExit;

/// Maximum wait for carrier on a link that was just brought up.
const CARRIER_WAIT_MS: u64 = 2000;
/// Maximum attempts to remove an address.
const MAX_REMOVE_ATTEMPTS: u32 = 6;
/// Maximum wait for IPv6 duplicate address detection, which normally takes about a second.
const DAD_WAIT_MS: u64 = 15_000;

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    let param = param::parse_params(env, action == "stop")?;
    if let Some(namespace) = &param.namespace
        && let Err(error) = ocf::enter_namespace(namespace)
    {
        // Nothing can run in a namespace that does not exist.
        return match action {
            "stop" => Ok(OcfExit::OK),
            "monitor" | "status" if is_probe(env) => Ok(OcfExit::NOT_RUNNING),
            _ => Err(error),
        };
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| OcfError::error(format!("failed to create the async runtime: {e}")))?;
    runtime.block_on(async {
        match action {
            "start" => start(env, &param).await,
            "stop" => stop(env, &param)
                .await
                .inspect(|_| recovery(env).spawn_watcher()),
            WATCH_ACTION => recovery(env).watch(has_carrier).await.map(|()| OcfExit::OK),
            "validate-all" => validate(&param).await,
            // Only announcement parameters are reloadable; the announcer reads them when it starts.
            "reload" | "reload-agent" => start(env, &param).await,
            "migrate_to" => migrate_to(env, &param).await,
            "migrate_from" => migrate_from(env, &param).await,
            "announce" | "hold" | "keep" | "forward" => {
                let result = match (action, drain_address(&param)) {
                    ("hold", _) => lease::run(env, &param).await,
                    ("keep", Some(ip)) => drain::run_keeper(env, &param, ip).await,
                    ("forward", Some(ip)) => drain::watch_keepers(&param, ip).await,
                    _ => announce::run(env, &param).await,
                };
                result
                    .map(|()| OcfExit::OK)
                    .map_err(|e| OcfError::error(e.to_string()))
            }
            _ => monitor(env, &param).await,
        }
    })
}

fn recovery(env: &Env) -> LinkRecovery<'_> {
    LinkRecovery::new("IPaddr2", env)
}

/// Whether an interface has carrier. One that does not exist has none.
fn has_carrier(snapshot: &NetworkSnapshot, interface: &str) -> bool {
    let link = snapshot.find_link(interface);
    link.is_some_and(|link| link.up && link.carrier)
}

async fn start(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let netlink = RouteNetlink::connect()?;
    let snapshot = read_network_state(&netlink, param).await?;
    let (placement, steps) = plan::start(&param.address, &snapshot)?;
    let adds = steps
        .iter()
        .any(|step| matches!(step, NetworkChange::Add(_)));
    if param.address.check_link {
        let carrier = await_carrier(&netlink, &snapshot, placement, &steps).await;
        if carrier.is_err() {
            // A failed start bans the resource from this node, but only until the link returns.
            recovery(env).record_fault(&snapshot.link(placement.link).name);
        }
        carrier?;
    }
    if adds && param.announce.check_duplicate {
        refuse_duplicate(param, &snapshot, placement)?;
    }
    if param.address.lease {
        // If this address is the subnet's primary address, the expiry of its lease must not remove
        // the secondary addresses.
        link::promotes_secondaries(snapshot.link(placement.link));
    }
    for step in &steps {
        netlink.apply(step).await?;
    }
    if param.address.lease {
        let holder = std::fs::File::open("/dev/null")
            .and_then(|null| announce::spawn(env, "hold", null.into()));
        holder.map_err(|e| {
            OcfError::error(format!(
                "failed to start the process that renews the address's lifetime: {e}"
            ))
        })?;
    }
    if adds && param.address.ip.is_ipv6() && !param.address.nodad {
        await_dad(&netlink, param, placement).await?;
    }
    // An earlier move may have left the address on `lo` for draining. Remove it from `lo` only now
    // that it is back on its interface. Removing it earlier would break the draining connections.
    let reclaimed = drain::reclaim(&netlink, env, param, param.address.ip).await;
    reclaimed.map_err(|e| {
        OcfError::error(format!(
            "failed to remove the address from lo, where it was kept for connection draining: {e}"
        ))
    })?;
    let link = snapshot.link(placement.link);
    loss::record(env, param, param.address.nic.as_ref().unwrap_or(&link.name));
    if link.broadcast && !link.is_ethernet() {
        let nic = &link.name;
        drop(writeln!(
            io::stderr(),
            "interface {nic} is not Ethernet, so the address is not announced: neighbours learn \
             of it when they next resolve it"
        ));
    }
    if !link.is_ethernet() || param.announce.count == 0 {
        return Ok(OcfExit::OK);
    }
    // Send the first announcement before returning: a takeover that cannot be announced must fail.
    let mut socket = PacketSocket::open(link).map_err(|e| OcfError::error(e.to_string()))?;
    if let Err(e) = socket.announce(param.address.ip) {
        // Sending fails if the link has gone down. With `check_link_status=false`, that is not an
        // error.
        let now = netlink.snapshot(None).await?;
        let is_up = now
            .find_link(&link.name)
            .is_some_and(|it| it.up && it.carrier);
        if is_up || param.address.check_link {
            return Err(OcfError::error(e.to_string()));
        }
    }
    if param.announce.background {
        let spawned = announce::spawn(env, "announce", socket.into_socket());
        spawned
            .map_err(|e| OcfError::error(format!("failed to start the address announcer: {e}")))?;
    } else {
        let result = announce::announce_in_foreground(&netlink, param).await;
        result.map_err(|e| OcfError::error(e.to_string()))?;
    }
    Ok(OcfExit::OK)
}

async fn stop(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let netlink = RouteNetlink::connect()?;
    loss::forget(env);
    announce::stop_announcer(env, param);
    lease::stop_holder(env, param);
    // When the kernel removes a primary address, it drops the secondary addresses too, and this
    // agent adds them back. Take the lock so that the agent does not add back an address that
    // another agent is removing.
    let lock = link::lock().map_err(|e| {
        OcfError::error(format!(
            "failed to lock /proc/self/ns/net before removing the address: {e}"
        ))
    })?;
    remove(&netlink, param).await?;
    // Unlock before running `nft`: lease renewals need this lock, and `nft` may run longer than a
    // lease lasts.
    drop(lock);
    // If a keeper process is draining connections (see `drain`), leave the address on `lo` for it.
    if drain::is_running(env, param) {
        return Ok(OcfExit::OK);
    }
    if let Some(ip) = drain_address(param) {
        let removed = drain::remove_table(ip).await;
        removed.map_err(|e| {
            OcfError::error(format!(
                "failed to remove the connection draining rules: {e}"
            ))
        })?;
    }
    let reclaimed = drain::reclaim(&netlink, env, param, param.address.ip).await;
    reclaimed.map_err(|e| OcfError::error(format!("failed to remove the address from lo: {e}")))?;
    Ok(OcfExit::OK)
}

/// Returns the address if connection draining is enabled.
fn drain_address(param: &VipParams) -> Option<IpAddr> {
    (param.drain_s > 0).then_some(param.address.ip)
}

/// First half of a planned move. Connections that cannot be kept are dropped, as in any other move.
async fn migrate_to(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    if let Some(ip) = drain_address(param) {
        let netlink = RouteNetlink::connect()?;
        if let Err(e) = drain::start_keeper(&netlink, env, param, ip).await {
            warn(&format!(
                "failed to drain open connections; this move drops them: {e}"
            ));
        }
    }
    stop(env, param).await
}

/// Second half of a planned move, on the target node.
async fn migrate_from(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let Some(ip) = drain_address(param) else {
        return start(env, param).await;
    };
    let netlink = RouteNetlink::connect()?;
    let snapshot = read_network_state(&netlink, param).await?;
    let placement = plan::find_placement(&param.address, &snapshot)?;
    let forwarding =
        drain::start_forwarding(param, ip, &snapshot, snapshot.link(placement.link)).await;
    let started = start(env, param).await?;
    let watched = match forwarding {
        Ok(false) => Ok(()),
        Ok(true) => std::fs::File::open("/dev/null")
            .and_then(|null| announce::spawn(env, "forward", null.into())),
        Err(e) => Err(e),
    };
    if let Err(e) = watched {
        warn(&format!(
            "failed to forward connections to the previous node; those connections are dropped: \
             {e}"
        ));
    }
    Ok(started)
}

fn warn(text: &str) {
    drop(writeln!(io::stderr(), "{text}"));
}

/// Removes the address. A netlink dump may miss an entry while links change, so two dumps must
/// confirm that it is gone.
pub(super) async fn remove(netlink: &RouteNetlink, param: &VipParams) -> Result<(), OcfError> {
    let mut is_gone = false;
    for _ in 0..MAX_REMOVE_ATTEMPTS {
        let snapshot = netlink.snapshot(None).await?;
        let steps = plan::stop(&param.address, &snapshot, link::promotes_secondaries);
        if steps.is_empty() && is_gone {
            return Ok(());
        }
        is_gone = steps.is_empty();
        for step in steps {
            netlink.apply(&step).await?;
        }
    }
    let ip = param.address.ip;
    Err(OcfError::error(format!(
        "address {ip} reappears after each removal: another program also manages it; watch it \
         with `ip monitor address`"
    )))
}

async fn monitor(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let netlink = RouteNetlink::connect()?;
    let snapshot = netlink.snapshot(None).await?;
    match plan::check(&param.address, &snapshot) {
        Health::Running { link } => {
            let link = snapshot.link(link);
            if !is_probe(env) && link.is_ethernet() && param.announce.refresh_count > 0 {
                let mut socket =
                    PacketSocket::open(link).map_err(|e| OcfError::error(e.to_string()))?;
                for _ in 0..param.announce.refresh_count {
                    drop(socket.announce(param.address.ip)); // the next monitor announces it again
                }
            }
            Ok(OcfExit::OK)
        }
        // A probe that finds nothing needs no exit reason.
        Health::NotRunning { .. } if is_probe(env) => Ok(OcfExit::NOT_RUNNING),
        Health::NotRunning { reason } => Err(OcfError::new(OcfExit::NOT_RUNNING, reason)),
        Health::Failed { reason } => Err(OcfError::error(reason)),
    }
}

async fn validate(param: &VipParams) -> Result<OcfExit, OcfError> {
    let netlink = RouteNetlink::connect()?;
    let snapshot = read_network_state(&netlink, param).await?;
    plan::start(&param.address, &snapshot).map(|_| OcfExit::OK)
}

/// Reads the kernel state, including routes only if the interface or prefix is unspecified.
async fn read_network_state(
    netlink: &RouteNetlink,
    param: &VipParams,
) -> Result<NetworkSnapshot, OcfError> {
    let address = &param.address;
    let needs_routes = address.nic.is_none() || address.prefix.is_none();
    Ok(netlink.snapshot(needs_routes.then_some(address.ip)).await?)
}

/// Fails if the link has no carrier, after waiting briefly for a link that had to be brought up.
async fn await_carrier(
    netlink: &RouteNetlink,
    snapshot: &NetworkSnapshot,
    placement: AddressPlacement,
    steps: &[NetworkChange],
) -> Result<(), OcfError> {
    let up: Vec<&NetworkChange> = steps
        .iter()
        .filter(|s| matches!(s, NetworkChange::LinkUp { .. }))
        .collect();
    let link = snapshot.link(placement.link);
    if up.is_empty() {
        return if link.carrier {
            Ok(())
        } else {
            Err(OcfError::error(plan::describe_link_problem(link)))
        };
    }
    for step in up {
        netlink.apply(step).await?;
    }
    let deadline = Mono::now().plus(CARRIER_WAIT_MS);
    loop {
        let now = netlink.snapshot(None).await?;
        let link = now.links.iter().find(|l| l.index == placement.link);
        match link {
            Some(link) if link.up && link.carrier => return Ok(()),
            Some(link) if Mono::now() >= deadline => {
                return Err(OcfError::error(plan::describe_link_problem(link)));
            }
            None => {
                return Err(OcfError::error(
                    "the interface disappeared while it was being brought up".to_owned(),
                ));
            }
            Some(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

fn refuse_duplicate(
    param: &VipParams,
    snapshot: &NetworkSnapshot,
    placement: AddressPlacement,
) -> Result<(), OcfError> {
    let IpAddr::V4(ip) = param.address.ip else {
        return Ok(());
    };
    let link = snapshot.link(placement.link);
    if !link.is_ethernet() {
        return Ok(());
    }
    let owner = PacketSocket::open(link)
        .and_then(|mut socket| socket.who_has(ip))
        .map_err(|e| OcfError::error(e.to_string()))?;
    match owner {
        None => Ok(()),
        Some(mac) => Err(OcfError::error(format!(
            "address {ip} is in use on the network of interface {} by {}; free it there, or choose another ip",
            link.name,
            garp::mac_text(&mac)
        ))),
    }
}

/// Waits for IPv6 duplicate address detection, and removes the address if the detection fails.
async fn await_dad(
    netlink: &RouteNetlink,
    param: &VipParams,
    placement: AddressPlacement,
) -> Result<(), OcfError> {
    let deadline = Mono::now().plus(DAD_WAIT_MS);
    loop {
        let snapshot = netlink.snapshot(None).await?;
        let local = snapshot
            .addresses
            .iter()
            .find(|a| a.ip == param.address.ip && a.link == placement.link);
        let problem = match local {
            Some(a) if a.dad_failed => "another machine on the network has it",
            Some(a) if !a.tentative => return Ok(()),
            Some(_) if Mono::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            }
            Some(_) => "duplicate address detection timed out; check the link, or set nodad=true",
            None => "disappeared during duplicate address detection",
        };
        remove(netlink, param).await?;
        return Err(OcfError::error(format!(
            "address {}: {problem}",
            param.address.ip
        )));
    }
}

impl From<LinkError> for OcfError {
    fn from(e: LinkError) -> Self {
        let exit = match e {
            LinkError::Permission { .. } => OcfExit::INSUFFICIENT_PRIV,
            LinkError::Refused { .. } | LinkError::Socket(_) => OcfExit::ERROR,
        };
        OcfError::new(exit, e.to_string())
    }
}

/// Runs one action of the agent and returns its exit status.
pub fn main(action: &str, env: &Env) -> i32 {
    ocf::run_action(&super::metadata::AGENT_METADATA, action, env, run).into()
}
