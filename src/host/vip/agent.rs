//! OCF entry point: maps an action and its parameters to an exit status and reason.

use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use super::drain;
use super::duties::{self, Duty, HelperScope};
use super::param::{self, VipParams};
use super::plan::{self, AddressPlacement, Health};
use super::session::NetworkSession;
use super::{identity, loss};
use crate::clock::Mono;
use crate::net::garp::{self, PacketSocket};
use crate::net::link::{self, LinkError};
use crate::net::recovery::{LinkRecovery, WATCH_ACTION};
use crate::net::{NetworkChange, NetworkSnapshot, gate};
use crate::ocf::{self, Env, OcfError, is_probe, warn};
use crate::terms::OcfExit;

/// Maximum wait for carrier on a link that was just brought up.
const CARRIER_WAIT_MS: u64 = 2000;
/// Maximum attempts to remove an address.
const MAX_REMOVE_ATTEMPTS: u32 = 6;
/// Maximum wait for IPv6 duplicate address detection, which normally takes about a second.
const DAD_WAIT_MS: u64 = 15_000;

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    if super::routed::is_routed(env) {
        return super::routed::run(action, env);
    }
    let invalid = match param::parse_params(env, false) {
        Ok(param) => return run_with(action, env, &param),
        Err(invalid) => invalid,
    };
    let run_if_found = |otherwise| match identity::find(env) {
        Some(param) => run_with(action, env, &param),
        None => Ok(otherwise),
    };
    match action {
        "stop" => run_if_found(OcfExit::OK),
        "monitor" | "status" if is_probe(env) => run_if_found(OcfExit::NOT_RUNNING),
        "monitor" | "status" => match run_if_found(OcfExit::NOT_RUNNING).unwrap_or_else(|e| e.exit)
        {
            OcfExit::NOT_RUNNING => Err(OcfError::new(OcfExit::NOT_RUNNING, invalid.reason)),
            _ => Err(invalid),
        },
        _ => Err(invalid),
    }
}

fn run_with(action: &str, env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    in_namespace(param.namespace.as_deref(), action, env, async |session| {
        perform(session, HelperScope::Address, action, env, param).await
    })
}

/// Runs an action as the whole work of this process.
pub(super) fn in_namespace(
    namespace: Option<&str>,
    action: &str,
    env: &Env,
    perform: impl AsyncFnOnce(&NetworkSession) -> Result<OcfExit, OcfError>,
) -> Result<OcfExit, OcfError> {
    if let Some(namespace) = namespace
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
    runtime.block_on(async { perform(&NetworkSession::open()?).await })
}

/// Runs an action in the current network namespace.
pub(super) async fn perform(
    session: &NetworkSession,
    scope: HelperScope,
    action: &str,
    env: &Env,
    param: &VipParams,
) -> Result<OcfExit, OcfError> {
    let ended = |result: io::Result<()>| {
        result
            .map(|()| OcfExit::OK)
            .map_err(|e| OcfError::error(e.to_string()))
    };
    match (action, drain_address(param)) {
        // Only announcement parameters are reloadable, and a start announces again.
        ("start" | "reload" | "reload-agent", _) => start(session, scope, env, param).await,
        ("stop", _) => stop(session, env, param)
            .await
            .inspect(|_| recovery(env).spawn_watcher()),
        (WATCH_ACTION, _) => recovery(env)
            .watch(async |now, name| has_carrier(now, name))
            .await
            .map(|()| OcfExit::OK),
        ("validate-all", _) => validate(session, param).await,
        ("migrate_to", _) => migrate_to(session, env, param).await,
        ("migrate_from", _) => migrate_from(session, env, param).await,
        ("keep", Some(ip)) => ended(drain::run_keeper(env, param, ip).await),
        ("forward", Some(ip)) => ended(drain::watch_keepers(param, ip).await),
        _ => monitor(session, env, param).await,
    }
}

pub(super) fn recovery(env: &Env) -> LinkRecovery<'_> {
    LinkRecovery::new("IPaddr2", env)
}

/// Whether an interface has carrier. One that does not exist has none.
fn has_carrier(snapshot: &NetworkSnapshot, interface: &str) -> bool {
    let link = snapshot.find_link(interface);
    link.is_some_and(|link| link.up && link.carrier)
}

async fn start(
    session: &NetworkSession,
    scope: HelperScope,
    env: &Env,
    param: &VipParams,
) -> Result<OcfExit, OcfError> {
    let snapshot = read_network_state(session, param).await?;
    let (placement, steps) = plan::start(&param.address, &snapshot)?;
    let adds = steps
        .iter()
        .any(|step| matches!(step, NetworkChange::Add(_)));
    if param.address.check_link {
        let carrier = await_carrier(session, &snapshot, placement, &steps).await;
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
        session.apply(step).await?;
    }
    identity::record(env);
    if let Some(duty) = Duty::bound_of(env, param) {
        duties::assign(env, param, scope, duty).map_err(|e| {
            OcfError::error(format!(
                "failed to start the helper process of the address: {e}"
            ))
        })?;
    }
    if adds && param.address.ip.is_ipv6() && !param.address.nodad {
        await_dad(session, param, placement).await?;
    }
    // An earlier move may have left the address on `lo` for draining. Remove it from `lo` only now
    // that it is back on its interface. Removing it earlier would break the draining connections.
    let reclaimed = drain::reclaim(&session.netlink, env, param, param.address.ip).await;
    reclaimed.map_err(|e| {
        OcfError::error(format!(
            "failed to remove the address from lo, where it was kept for connection draining: {e}"
        ))
    })?;
    let link = snapshot.link(placement.link);
    loss::record(env, param, param.address.nic.as_ref().unwrap_or(&link.name));
    if link.broadcast && !link.is_ethernet() {
        let nic = &link.name;
        warn(&format!(
            "interface {nic} is not Ethernet, so the address is not announced: neighbours learn \
             of it when they next resolve it"
        ));
    }
    if !link.is_ethernet() || param.announce.count == 0 {
        return Ok(OcfExit::OK);
    }
    // Send the first announcement before returning: a takeover that cannot be announced must fail.
    if let Err(e) = session.announce(link, param.address.ip) {
        // Sending fails if the link has gone down. With `check_link_status=false`, that is not an
        // error.
        let now = session.snapshot(None).await?;
        let is_up = now
            .find_link(&link.name)
            .is_some_and(|it| it.up && it.carrier);
        if is_up || param.address.check_link {
            return Err(OcfError::error(e.to_string()));
        }
    }
    if param.announce.background {
        if let Err(e) = duties::assign(env, param, scope, Duty::Announce) {
            warn(&format!(
                "failed to start the address announcer, so the address was announced only once: {e}"
            ));
        }
        return Ok(OcfExit::OK);
    }
    for _ in 1..param.announce.count {
        tokio::time::sleep(Duration::from_millis(param.announce.interval_ms)).await;
        let snapshot = session.snapshot(None).await?;
        if let Health::Running { link } = plan::check(&param.address, &snapshot)
            && !(param.announce.may_be_gated && gate::is_closed(param.address.ip))
        {
            drop(session.announce(snapshot.link(link), param.address.ip));
        }
    }
    Ok(OcfExit::OK)
}

async fn stop(session: &NetworkSession, env: &Env, param: &VipParams) -> Result<OcfExit, OcfError> {
    loss::forget(env);
    for duty in Duty::ALL {
        duties::withdraw(env, param, duty);
    }
    // Wait for a renewal in progress, which would add the address back. Do not keep the lock: if this
    // process froze, the guard could not remove any address.
    drop(
        link::await_lock(File::try_lock_shared)
            .await
            .map_err(lock_error)?,
    );
    remove(session, param).await?;
    identity::forget(env);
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
    let reclaimed = drain::reclaim(&session.netlink, env, param, param.address.ip).await;
    reclaimed.map_err(|e| OcfError::error(format!("failed to remove the address from lo: {e}")))?;
    Ok(OcfExit::OK)
}

/// Returns the address if connection draining is enabled.
fn drain_address(param: &VipParams) -> Option<IpAddr> {
    (param.drain_s > 0).then_some(param.address.ip)
}

/// First half of a planned move. Connections that cannot be kept are dropped, as in any other move.
async fn migrate_to(
    session: &NetworkSession,
    env: &Env,
    param: &VipParams,
) -> Result<OcfExit, OcfError> {
    if let Some(ip) = drain_address(param)
        && let Err(e) = drain::start_keeper(&session.netlink, env, param, ip).await
    {
        warn(&format!(
            "failed to drain open connections; this move drops them: {e}"
        ));
    }
    stop(session, env, param).await
}

/// Second half of a planned move, on the target node.
async fn migrate_from(
    session: &NetworkSession,
    env: &Env,
    param: &VipParams,
) -> Result<OcfExit, OcfError> {
    let Some(ip) = drain_address(param) else {
        return start(session, HelperScope::Address, env, param).await;
    };
    let snapshot = read_network_state(session, param).await?;
    let placement = plan::find_placement(&param.address, &snapshot)?;
    let forwarding =
        drain::start_forwarding(param, ip, &snapshot, snapshot.link(placement.link)).await;
    let started = start(session, HelperScope::Address, env, param).await?;
    let watched = match forwarding {
        Ok(false) => Ok(()),
        Ok(true) => File::open("/dev/null")
            .and_then(|null| duties::spawn_action(env, "forward", null.into())),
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

pub(super) fn lock_error(error: io::Error) -> OcfError {
    OcfError::error(format!(
        "failed to lock /proc/self/ns/net before removing the address: {error}"
    ))
}

/// Removes the address. A netlink dump may miss an entry while links change, so two dumps must
/// confirm that it is gone.
pub(super) async fn remove(session: &NetworkSession, param: &VipParams) -> Result<(), OcfError> {
    let (mut is_gone, mut lock) = (false, None);
    for _ in 0..MAX_REMOVE_ATTEMPTS {
        let snapshot = session.snapshot(None).await?;
        // Without `promote_secondaries`, the kernel drops the secondary addresses with a primary one,
        // and this agent adds them back. It must not add one that another agent is removing.
        let mut instances = snapshot
            .addresses
            .iter()
            .filter(|it| it.ip.is_ipv4() && it.ip == param.address.ip);
        if lock.is_none() && instances.any(|it| !link::promotes_secondaries(snapshot.link(it.link)))
        {
            lock = Some(link::await_lock(File::try_lock).await.map_err(lock_error)?);
            continue;
        }
        let steps = plan::stop(&param.address, &snapshot, link::promotes_secondaries);
        if steps.is_empty() && is_gone {
            return Ok(());
        }
        is_gone = steps.is_empty();
        if is_gone && lock.is_none() {
            // Such an agent may be about to add this address back.
            drop(
                link::await_lock(File::try_lock_shared)
                    .await
                    .map_err(lock_error)?,
            );
        }
        for step in steps {
            session.apply(&step).await?;
        }
    }
    let ip = param.address.ip;
    Err(OcfError::error(format!(
        "address {ip} reappears after each removal: another program also manages it; watch it \
         with `ip monitor address`"
    )))
}

async fn monitor(
    session: &NetworkSession,
    env: &Env,
    param: &VipParams,
) -> Result<OcfExit, OcfError> {
    let mut snapshot = session.snapshot(None).await?;
    // A dump may miss an entry while another process removes addresses.
    if matches!(
        plan::check(&param.address, &snapshot),
        Health::NotRunning { .. }
    ) {
        snapshot = session.snapshot(None).await?;
    }
    match plan::check(&param.address, &snapshot) {
        Health::Running { link } => {
            let link = snapshot.link(link);
            if !is_probe(env) && link.is_ethernet() && param.announce.refresh_count > 0 {
                for _ in 0..param.announce.refresh_count {
                    drop(session.announce(link, param.address.ip)); // the next monitor announces it again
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

async fn validate(session: &NetworkSession, param: &VipParams) -> Result<OcfExit, OcfError> {
    let snapshot = read_network_state(session, param).await?;
    plan::start(&param.address, &snapshot).map(|_| OcfExit::OK)
}

/// Reads the kernel state, including routes only if the interface or prefix is unspecified.
async fn read_network_state(
    session: &NetworkSession,
    param: &VipParams,
) -> Result<Rc<NetworkSnapshot>, OcfError> {
    let address = &param.address;
    let needs_routes = address.nic.is_none() || address.prefix.is_none();
    Ok(session.snapshot(needs_routes.then_some(address.ip)).await?)
}

/// Fails if the link has no carrier, after waiting briefly for a link that had to be brought up.
pub(super) async fn await_carrier(
    session: &NetworkSession,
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
        session.apply(step).await?;
    }
    let deadline = Mono::now().plus(CARRIER_WAIT_MS);
    loop {
        let now = session.snapshot(None).await?;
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
pub(super) async fn await_dad(
    session: &NetworkSession,
    param: &VipParams,
    placement: AddressPlacement,
) -> Result<(), OcfError> {
    let deadline = Mono::now().plus(DAD_WAIT_MS);
    loop {
        let snapshot = session.snapshot(None).await?;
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
        remove(session, param).await?;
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
