//! OCF entry point: maps an action and its parameters to an exit status and reason.

use std::io::{self, Write};
use std::net::IpAddr;
use std::time::Duration;

use super::announce;
use super::drain;
use super::lease;
use super::param::{self, VipParams};
use super::plan::{self, AddressPlacement, Health};
use crate::clock::Mono;
use crate::net::garp::{self, PacketSocket};
use crate::net::link::{self, LinkError, RouteNetlink};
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
        && let Err(refusal) = ocf::enter(namespace)
    {
        // Nothing can run in a namespace that does not exist.
        return match action {
            "stop" => Ok(OcfExit::OK),
            "monitor" | "status" if is_probe(env) => Ok(OcfExit::NOT_RUNNING),
            _ => Err(refusal),
        };
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| OcfError::error(format!("failed to create the async runtime: {e}")))?;
    runtime.block_on(async {
        match action {
            "start" => start(env, &param).await,
            "stop" => stop(env, &param).await,
            "validate-all" => validate(&param).await,
            // Only announcement parameters are reloadable; the announcer reads them when it starts.
            "reload" | "reload-agent" => start(env, &param).await,
            "migrate_to" => migrate_to(env, &param).await,
            "migrate_from" => migrate_from(env, &param).await,
            "announce" | "hold" | "keep" | "forward" => {
                let done = match (action, drain_address(&param)) {
                    ("hold", _) => lease::run(env, &param).await,
                    ("keep", Some(ip)) => drain::run_keeper(env, &param, ip).await,
                    ("forward", Some(ip)) => drain::watch_keepers(&param, ip).await,
                    _ => announce::run(env, &param).await,
                };
                done.map(|()| OcfExit::OK)
                    .map_err(|e| OcfError::error(e.to_string()))
            }
            _ => monitor(env, &param).await,
        }
    })
}

async fn start(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let kernel = RouteNetlink::connect()?;
    let seen = read_network_state(&kernel, param).await?;
    let (home, steps) = plan::start(&param.wanted, &seen)?;
    let adds = steps
        .iter()
        .any(|step| matches!(step, NetworkChange::Add(_)));
    if param.wanted.check_link {
        await_carrier(&kernel, &seen, home, &steps).await?;
    }
    if adds && param.announcing.check_duplicate {
        refuse_duplicate(param, &seen, home)?;
    }
    if param.wanted.lease {
        // Keep the subnet's other addresses if this one is the primary and its lease expires.
        link::promotes_secondaries(seen.link(home.link));
    }
    for step in &steps {
        kernel.apply(step).await?;
    }
    if param.wanted.lease {
        let held = std::fs::File::open("/dev/null")
            .and_then(|nothing| announce::spawn(env, "hold", nothing.into()));
        held.map_err(|e| {
            OcfError::error(format!("failed to start the address lease holder: {e}"))
        })?;
    }
    if adds && param.wanted.ip.is_ipv6() && !param.wanted.nodad {
        await_dad(&kernel, param, home).await?;
    }
    // An earlier move may have left the address on `lo` for draining. Remove it only now that it is
    // on its interface, so that those connections survive.
    let reclaimed = drain::reclaim(&kernel, env, param, param.wanted.ip).await;
    reclaimed
        .map_err(|e| OcfError::error(format!("failed to reclaim the address from lo: {e}")))?;
    let link = seen.link(home.link);
    if link.broadcast && !link.is_ethernet() {
        let nic = &link.name;
        drop(writeln!(
            io::stderr(),
            "interface {nic} is not Ethernet, so the address is not announced: neighbours learn \
             of it when they next resolve it"
        ));
    }
    if !link.is_ethernet() || param.announcing.count == 0 {
        return Ok(OcfExit::OK);
    }
    // Send the first announcement before returning: a takeover that cannot be announced must fail.
    let mut wire = PacketSocket::open(link).map_err(|e| OcfError::error(e.to_string()))?;
    wire.announce(param.wanted.ip)
        .map_err(|e| OcfError::error(e.to_string()))?;
    if param.announcing.background {
        let spawned = announce::spawn(env, "announce", wire.into_socket());
        spawned
            .map_err(|e| OcfError::error(format!("failed to start the address announcer: {e}")))?;
    } else {
        let done = announce::announce_in_foreground(&kernel, param).await;
        done.map_err(|e| OcfError::error(e.to_string()))?;
    }
    Ok(OcfExit::OK)
}

async fn stop(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let kernel = RouteNetlink::connect()?;
    announce::stop_announcer(env, param);
    lease::stop_holder(env, param);
    // Lock so that an address that another agent removes concurrently is not restored here as a
    // lost secondary.
    let alone = link::lock().map_err(|e| {
        OcfError::error(format!(
            "failed to lock /proc/self/ns/net before removing the address: {e}"
        ))
    })?;
    remove(&kernel, param).await?;
    // Unlock before running `nft`: lease renewals need this lock, and `nft` may run longer than a
    // lease lasts.
    drop(alone);
    // If a keeper is draining connections (see `drain`), leave the address on `lo` for it.
    if drain::is_running(env, param) {
        return Ok(OcfExit::OK);
    }
    if let Some(ip) = drain_address(param) {
        let forgotten = drain::remove_table(ip).await;
        forgotten.map_err(|e| {
            OcfError::error(format!(
                "failed to remove the connection draining rules: {e}"
            ))
        })?;
    }
    let reclaimed = drain::reclaim(&kernel, env, param, param.wanted.ip).await;
    reclaimed.map_err(|e| OcfError::error(format!("failed to remove the address from lo: {e}")))?;
    Ok(OcfExit::OK)
}

/// Returns the address if connection draining is enabled.
fn drain_address(param: &VipParams) -> Option<IpAddr> {
    (param.drain_s > 0).then_some(param.wanted.ip)
}

/// First half of a planned move. Connections that cannot be kept are dropped, as in any other move.
async fn migrate_to(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    if let Some(ip) = drain_address(param) {
        let kernel = RouteNetlink::connect()?;
        if let Err(e) = drain::start_keeper(&kernel, env, param, ip).await {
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
    let kernel = RouteNetlink::connect()?;
    let seen = read_network_state(&kernel, param).await?;
    let home = plan::find_placement(&param.wanted, &seen)?;
    let arrived = drain::start_forwarding(param, ip, &seen, seen.link(home.link)).await;
    let started = start(env, param).await?;
    let watched = match arrived {
        Ok(false) => Ok(()),
        Ok(true) => std::fs::File::open("/dev/null")
            .and_then(|nothing| announce::spawn(env, "forward", nothing.into())),
        Err(e) => Err(e),
    };
    if let Err(e) = watched {
        warn(&format!(
            "failed to forward connections to the previous node; they are dropped: {e}"
        ));
    }
    Ok(started)
}

fn warn(text: &str) {
    drop(writeln!(io::stderr(), "{text}"));
}

/// Removes the address. A netlink dump may miss an entry while links change, so two dumps must
/// confirm that it is gone.
pub(super) async fn remove(kernel: &RouteNetlink, param: &VipParams) -> Result<(), OcfError> {
    let mut is_gone = false;
    for _ in 0..MAX_REMOVE_ATTEMPTS {
        let seen = kernel.seen(None).await?;
        let steps = plan::stop(&param.wanted, &seen, link::promotes_secondaries);
        if steps.is_empty() && is_gone {
            return Ok(());
        }
        is_gone = steps.is_empty();
        for step in steps {
            kernel.apply(&step).await?;
        }
    }
    let ip = param.wanted.ip;
    Err(OcfError::error(format!(
        "address {ip} reappears after each removal: another program also manages it; watch it \
         with `ip monitor address`"
    )))
}

async fn monitor(env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    let kernel = RouteNetlink::connect()?;
    let seen = kernel.seen(None).await?;
    match plan::check(&param.wanted, &seen) {
        Health::Running { link } => {
            let link = seen.link(link);
            if !is_probe(env) && link.is_ethernet() && param.announcing.refresh_count > 0 {
                let mut wire =
                    PacketSocket::open(link).map_err(|e| OcfError::error(e.to_string()))?;
                for _ in 0..param.announcing.refresh_count {
                    drop(wire.announce(param.wanted.ip)); // the next monitor announces it again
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
    let kernel = RouteNetlink::connect()?;
    let seen = read_network_state(&kernel, param).await?;
    plan::start(&param.wanted, &seen).map(|_| OcfExit::OK)
}

/// Reads the kernel state, including routes only if the interface or prefix is unspecified.
async fn read_network_state(
    kernel: &RouteNetlink,
    param: &VipParams,
) -> Result<NetworkSnapshot, OcfError> {
    let wanted = &param.wanted;
    let open = wanted.nic.is_none() || wanted.prefix.is_none();
    Ok(kernel.seen(open.then_some(wanted.ip)).await?)
}

/// Fails if the link has no carrier, after waiting briefly for a link that had to be brought up.
async fn await_carrier(
    kernel: &RouteNetlink,
    seen: &NetworkSnapshot,
    home: AddressPlacement,
    steps: &[NetworkChange],
) -> Result<(), OcfError> {
    let up: Vec<&NetworkChange> = steps
        .iter()
        .filter(|s| matches!(s, NetworkChange::LinkUp { .. }))
        .collect();
    let link = seen.link(home.link);
    if up.is_empty() {
        return if link.carrier {
            Ok(())
        } else {
            Err(OcfError::error(plan::describe_link_problem(link)))
        };
    }
    for step in up {
        kernel.apply(step).await?;
    }
    let until = Mono::now().plus(CARRIER_WAIT_MS);
    loop {
        let now = kernel.seen(None).await?;
        let link = now.links.iter().find(|l| l.index == home.link);
        match link {
            Some(link) if link.up && link.carrier => return Ok(()),
            Some(link) if Mono::now() >= until => {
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
    seen: &NetworkSnapshot,
    home: AddressPlacement,
) -> Result<(), OcfError> {
    let IpAddr::V4(ip) = param.wanted.ip else {
        return Ok(());
    };
    let link = seen.link(home.link);
    if !link.is_ethernet() {
        return Ok(());
    }
    let taken = PacketSocket::open(link)
        .and_then(|mut wire| wire.who_has(ip))
        .map_err(|e| OcfError::error(e.to_string()))?;
    match taken {
        None => Ok(()),
        Some(mac) => Err(OcfError::error(format!(
            "address {ip} is in use on the network of interface {} by {}; free it there, or choose another ip",
            link.name,
            garp::mac_text(&mac)
        ))),
    }
}

/// Waits for IPv6 duplicate address detection, and removes the address if it fails.
async fn await_dad(
    kernel: &RouteNetlink,
    param: &VipParams,
    home: AddressPlacement,
) -> Result<(), OcfError> {
    let until = Mono::now().plus(DAD_WAIT_MS);
    loop {
        let seen = kernel.seen(None).await?;
        let here = seen
            .addresses
            .iter()
            .find(|a| a.ip == param.wanted.ip && a.link == home.link);
        let trouble = match here {
            Some(a) if a.dad_failed => "another machine on the network has it",
            Some(a) if !a.tentative => return Ok(()),
            Some(_) if Mono::now() < until => {
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            }
            Some(_) => "duplicate address detection timed out; check the link, or set nodad=true",
            None => "it disappeared during duplicate address detection",
        };
        remove(kernel, param).await?;
        return Err(OcfError::error(format!(
            "address {}: {trouble}",
            param.wanted.ip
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

// Released library paths.
/// Runs one action of the agent and returns its exit status.
pub fn main(action: &str, env: &Env) -> i32 {
    ocf::run_action(&super::metadata::AGENT_METADATA, action, env, run).into()
}
