//! Draining on the old host. Open connections continue with the address on `lo`, where it does not
//! answer ARP or NDP. The keeper process tells the new host where these connections are, and exits
//! after the last one closes.

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::discovery::DiscoverySocket;
use super::forward::remove_table;
use super::{connections, nft_family, nft_table_name};
use crate::clock::Mono;
use crate::net::link::RouteNetlink;
use crate::net::nft::Nft;
use crate::net::{LinkInfo, NetworkChange, NewAddress};
use crate::ocf::Env;
use crate::vip::param::VipParams;
use crate::vip::{duties, state_files};

/// Minimum lifetime of a keeper, even without connections, so that the new host can find it.
const MIN_LIFETIME_MS: u64 = 3000;
/// Interval between connection checks.
const CHECK_INTERVAL_MS: u64 = 1000;
/// Startup timeout of the keeper.
const STARTUP_TIMEOUT_MS: u64 = 2000;
/// Written to the state file once the keeper is ready. Until then the file holds an interface name,
/// which can never equal this marker.
const READY_MARKER: &str = "/ready";

/// Adds the address to `lo` and starts a keeper. Called before the address is removed from its
/// interface. Returns false if there are no connections that can be drained.
pub(crate) async fn start_keeper(
    netlink: &RouteNetlink,
    env: &Env,
    param: &VipParams,
    ip: IpAddr,
) -> io::Result<bool> {
    let Some(path) = state_file_path(env, param) else {
        return Ok(false);
    };
    let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
    let Some(lo) = snapshot.links.iter().find(|l| l.loopback) else {
        return Ok(false);
    };
    let mut non_loopback = snapshot.addresses.iter().filter(|a| a.link != lo.index);
    let Some(local) = non_loopback.clone().find(|a| a.ip == ip) else {
        return Ok(false);
    };
    let link = snapshot.link(local.link);
    if !link.is_ethernet() || connections::list_open(ip)?.is_empty() {
        return Ok(false);
    }
    let is_own = |other: IpAddr| match other {
        IpAddr::V4(_) => ip.is_ipv4() && other != ip,
        IpAddr::V6(v6) => ip.is_ipv6() && other != ip && !v6.is_unicast_link_local(),
    };
    if !non_loopback.any(|a| a.link == local.link && is_own(a.ip)) {
        let family = if ip.is_ipv4() { "IPv4" } else { "IPv6" };
        return Err(io::Error::other(format!(
            "interface {} needs an {family} address of its own to reach clients",
            link.name
        )));
    }
    state_files::create_parent(&path)?;
    let state = File::options()
        .create(true)
        .truncate(true)
        .write(true)
        .open(&path)?;
    // The keeper inherits the lock. As long as the lock is held, other processes know that the
    // keeper is running.
    state.try_lock()?;
    let setup = async {
        fs::write(&path, &link.name)?;
        suppress_arp(ip).await?;
        // The new host discovers the keepers of earlier moves itself, so stop forwarding to them.
        remove_table(ip).await?;
        let moved = netlink
            .apply(&NetworkChange::Add(loopback_address(lo, ip)))
            .await;
        moved.map_err(io::Error::other)?;
        duties::spawn_action(env, "keep", state.into())?;
        wait_until_ready(&path).await
    };
    if let Err(error) = setup.await {
        reclaim(netlink, env, param, ip).await?;
        return Err(error);
    }
    Ok(true)
}

/// Waits until the keeper is ready, since the new host queries soon and only briefly.
async fn wait_until_ready(path: &Path) -> io::Result<()> {
    let deadline = Mono::now().plus(STARTUP_TIMEOUT_MS);
    while !fs::read_to_string(path)?.ends_with(READY_MARKER) {
        if Mono::now() > deadline {
            return Err(io::Error::other(
                "the connection draining process did not start in time",
            ));
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}

fn loopback_address(lo: &LinkInfo, ip: IpAddr) -> NewAddress {
    NewAddress {
        link: lo.index,
        ip,
        prefix: if ip.is_ipv4() { 32 } else { 128 },
        label: None,
        broadcast: None,
        metric: None,
        // Deprecate the address, so that new outgoing connections do not use it as their source.
        preferred_s: Some(0),
        valid_s: None,
        proto: None,
        nodad: true,
        noprefixroute: false,
    }
}

/// Whether a keeper is running on this host.
pub(crate) fn is_running(env: &Env, param: &VipParams) -> bool {
    let file = state_file_path(env, param).and_then(|path| File::open(path).ok());
    file.is_some_and(|file| file.try_lock().is_err())
}

/// Cleans up after an earlier move. Called when the address returns to this host, or after the
/// address's keeper was killed. Connections survive if the address is already back on its
/// interface.
pub(crate) async fn reclaim(
    netlink: &RouteNetlink,
    env: &Env,
    param: &VipParams,
    ip: IpAddr,
) -> io::Result<()> {
    let Some(path) = state_file_path(env, param) else {
        return Ok(());
    };
    match fs::remove_file(&path) {
        Ok(()) => {
            restore_arp(ip).await?;
            remove_from_loopback(netlink, ip).await
        }
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(e),
    }
}

async fn remove_from_loopback(netlink: &RouteNetlink, ip: IpAddr) -> io::Result<()> {
    let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
    let is_loopback = |link: u32| snapshot.links.iter().any(|l| l.index == link && l.loopback);
    for old in snapshot
        .addresses
        .iter()
        .filter(|a| a.ip == ip && is_loopback(a.link))
    {
        let step = NetworkChange::Remove {
            link: old.link,
            ip: old.ip,
            prefix: old.prefix,
        };
        netlink.apply(&step).await.map_err(io::Error::other)?;
    }
    Ok(())
}

/// Main loop of the keeper. Its standard input is the locked state file.
pub(crate) async fn run_keeper(env: &Env, param: &VipParams, ip: IpAddr) -> io::Result<()> {
    // Detach from the agent's session and process group, so that the keeper outlives the agent.
    let _ = rustix::process::setsid();
    let state = io::stdin().as_fd().try_clone_to_owned()?;
    let Some(path) = state_file_path(env, param) else {
        return Ok(());
    };
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    let nic = fs::read_to_string(&path)?;
    let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
    let missing_interface = || io::Error::other(format!("interface {nic} no longer exists"));
    let mut socket = DiscoverySocket::open(
        &snapshot,
        snapshot.find_link(&nic).ok_or_else(missing_interface)?,
        ip,
    )?;
    fs::write(&path, READY_MARKER)?;
    let started = Mono::now();
    let deadline = started.plus(u64::from(param.drain_s) * 1000);
    let mut next_check = started.plus(MIN_LIFETIME_MS);
    while Mono::now() < deadline {
        if let Some(sender) = socket.recv_query() {
            // Ignore a send error: the new host repeats an unanswered query.
            drop(socket.send_reply(&sender));
        }
        if !is_same_file(&path, &state) {
            // The address has returned to this host, and the agent that added it back has already
            // cleaned up after this keeper.
            return Ok(());
        }
        if Mono::now() >= next_check {
            next_check = Mono::now().plus(CHECK_INTERVAL_MS);
            if connections::list_open(ip)?.is_empty() {
                break;
            }
        }
    }
    reclaim(&netlink, env, param, ip).await
}

/// Whether the path still refers to the open file.
fn is_same_file(path: &Path, file: &OwnedFd) -> bool {
    let opened = rustix::fs::fstat(file).map(|s| (s.st_dev, s.st_ino));
    rustix::fs::stat(path)
        .map(|s| (s.st_dev, s.st_ino))
        .is_ok_and(|on_disk| Ok(on_disk) == opened)
}

/// Hides an address on `lo`: this host neither answers ARP requests for it nor uses it as the
/// sender address of its own ARP requests (IPv6 needs neither rule). The host also sends no TCP
/// resets for unknown connections, which another host may still be draining.
async fn suppress_arp(ip: IpAddr) -> io::Result<()> {
    let (name, family) = (nft_table_name(ip), nft_family(ip));
    let mut text = format!(
        "add table {family} {name}
delete table {family} {name}
table {family} {name} {{
  chain resets {{
    type filter hook output priority 0;
    {family} saddr {ip} tcp flags & (rst|ack) == rst drop
  }}
}}
"
    );
    if ip.is_ipv4() {
        text.push_str(&format!(
            "add table arp {name}
delete table arp {name}
table arp {name} {{
  chain asked {{
    type filter hook input priority 0;
    arp operation request arp daddr ip {ip} drop
  }}
  chain asks {{
    type filter hook output priority 0;
    arp saddr ip {ip} arp saddr ip set 0.0.0.0
  }}
}}
"
        ));
    }
    Ok(Nft::find()?.apply(text).await?)
}

/// Reverts [`suppress_arp`].
async fn restore_arp(ip: IpAddr) -> io::Result<()> {
    let (nft, name) = (Nft::find()?, nft_table_name(ip));
    let families: &[&str] = match ip {
        IpAddr::V4(_) => &["ip", "arp"],
        IpAddr::V6(_) => &["ip6"],
    };
    for family in families {
        match nft.query(&["delete", "table", family, &name]).await {
            Err(e) if !e.is_absent() => return Err(e.into()),
            _ => {}
        }
    }
    Ok(())
}

fn state_file_path(env: &Env, param: &VipParams) -> Option<PathBuf> {
    let token = state_files::base_path(env, param)?;
    let name = token.file_name()?.to_str()?;
    Some(token.with_file_name(format!("{name}.drain")))
}
