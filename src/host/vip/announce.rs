//! The announcer: a helper process that outlives `start`, so that `start` need not wait for the
//! announcement bursts.
//!
//! ```text
//! start: A | interval | A | interval | A ... again_ms ... A | A | A ... refresh, refresh, ...
//!        ^ start sends the first        ^ the announcer sends all the rest
//! ```
//!
//! Before each frame, the announcer checks that the address is still local, so that a node never
//! claims an address that it lost. It exits when the address is gone, a newer announcer has taken
//! over, or no announcements remain.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::StreamExt;
use rtnetlink::MulticastGroup;
use tokio::time::Instant;

use super::param::VipParams;
use super::plan::{self, Health};
use crate::net::garp::PacketSocket;
use crate::net::gate;
use crate::net::link::RouteNetlink;
use crate::ocf::{self, Env};

/// Spawns this agent with a long-running action such as `announce`. The child gets the environment
/// and `stdin`. For the announcer, `stdin` is the packet socket. Closing that socket is slow, and
/// passing it to the child saves `start` that delay.
pub(super) fn spawn(env: &Env, action: &str, stdin: OwnedFd) -> io::Result<()> {
    let mut command = ocf::background_command("IPaddr2", &[action]);
    command.env_clear().envs(env).stdin(stdin);
    command.spawn().map(drop)
}

/// Main loop of the announcer. `start` has already sent the first announcement.
pub(super) async fn run(env: &Env, param: &VipParams) -> io::Result<()> {
    ocf::detach_session();
    nix::unistd::dup2_stdin(fs::File::open("/dev/null")?)?;
    let token = OwnershipToken::acquire(token_path(env, param));
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    let settings = param.announce;
    for _ in 1..settings.count {
        tokio::time::sleep(Duration::from_millis(settings.interval_ms)).await;
        if !announce_once(&netlink, param, &token).await? {
            return Ok(());
        }
    }
    if settings.again_ms > 0 {
        for i in 0..settings.count {
            let wait_ms = if i == 0 {
                settings.again_ms
            } else {
                settings.interval_ms
            };
            tokio::time::sleep(Duration::from_millis(wait_ms)).await;
            if !announce_once(&netlink, param, &token).await? {
                return Ok(());
            }
        }
    }
    if settings.refresh_ms > 0 {
        refresh(&netlink, param, &token).await?;
    }
    Ok(())
}

/// Sends the rest of the first burst without a helper process (`arp_bg=false`).
pub(super) async fn announce_in_foreground(
    netlink: &RouteNetlink,
    param: &VipParams,
) -> io::Result<()> {
    for _ in 1..param.announce.count {
        tokio::time::sleep(Duration::from_millis(param.announce.interval_ms)).await;
        announce_once(netlink, param, &OwnershipToken::none()).await?;
    }
    Ok(())
}

/// Announces periodically, and immediately when links or addresses change, for example when a cable
/// is reconnected.
async fn refresh(
    netlink: &RouteNetlink,
    param: &VipParams,
    token: &OwnershipToken,
) -> io::Result<()> {
    let groups = [
        MulticastGroup::Link,
        MulticastGroup::Ipv4Ifaddr,
        MulticastGroup::Ipv6Ifaddr,
    ];
    let (connection, _handle, mut changes) = rtnetlink::new_multicast_connection(&groups)?;
    tokio::spawn(connection);
    let interval = Duration::from_millis(param.announce.refresh_ms);
    let mut last = netlink.snapshot(None).await.ok();
    let mut due = Instant::now() + interval;
    loop {
        if let Ok(Some(_)) = tokio::time::timeout_at(due, changes.next()).await {
            // Changes come in bursts; one announcement covers them all.
            tokio::time::sleep(Duration::from_millis(50)).await;
            while let Some(Some(_)) = futures_util::FutureExt::now_or_never(changes.next()) {}
            // Ignore notifications caused by lease renewals.
            let now = netlink.snapshot(None).await.ok();
            if now == last {
                continue;
            }
            last = now;
        }
        due = Instant::now() + interval;
        if !announce_once(netlink, param, token).await? {
            return Ok(());
        }
    }
}

/// Sends one announcement. Returns false if the announcer should exit.
async fn announce_once(
    netlink: &RouteNetlink,
    param: &VipParams,
    token: &OwnershipToken,
) -> io::Result<bool> {
    if !token.is_owned() {
        return Ok(false);
    }
    let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
    match plan::check(&param.address, &snapshot) {
        // The gate does not see frames from a packet socket.
        Health::Running { .. }
            if param.announce.may_be_gated && gate::is_closed(param.address.ip) =>
        {
            Ok(true)
        }
        Health::Running { link } => {
            if let Ok(mut socket) = PacketSocket::open(snapshot.link(link)) {
                drop(socket.announce(param.address.ip)); // a full queue is not fatal; the announcement is repeated
            }
            Ok(true)
        }
        Health::Failed { .. } => Ok(true),
        Health::NotRunning { .. } => Ok(false),
    }
}

/// A file that names the current helper process of an address. A helper exits once the file is
/// removed or names a newer helper. A helper that cannot write the file always considers itself the
/// owner.
pub(super) struct OwnershipToken {
    file: Option<PathBuf>,
    owner_id: String,
}

impl OwnershipToken {
    fn none() -> Self {
        Self {
            file: None,
            owner_id: String::new(),
        }
    }

    /// Takes over the token from any previous owner.
    pub(super) fn acquire(path: Option<PathBuf>) -> Self {
        let owner_id = format!("{}.{}", std::process::id(), crate::clock::Mono::now().0);
        let file = path.filter(|path| {
            drop(create_token_dir(path));
            write_private(path, &owner_id).is_ok()
        });
        Self { file, owner_id }
    }

    pub(super) fn is_owned(&self) -> bool {
        match &self.file {
            None => true,
            Some(file) => fs::read_to_string(file).is_ok_and(|now| now == self.owner_id),
        }
    }
}

/// Signals a running announcer to exit.
pub(super) fn stop_announcer(env: &Env, param: &VipParams) {
    if let Some(path) = token_path(env, param) {
        drop(fs::remove_file(path));
    }
}

/// Creates the token's private directory.
pub(super) fn create_token_dir(path: &Path) -> io::Result<()> {
    let parent = path.parent().unwrap_or(Path::new("/"));
    let mut directory = fs::DirBuilder::new();
    directory.recursive(true).mode(0o700).create(parent)
}

pub(super) fn token_path(env: &Env, param: &VipParams) -> Option<PathBuf> {
    let state = match env.get("HA_RSCTMP") {
        Some(dir) => PathBuf::from(dir),
        None => PathBuf::from("/run/resource-agents"),
    };
    let mut name = param.address.ip.to_string();
    if let (true, Some(nic)) = (param.address.is_link_local(), &param.address.nic) {
        name = format!("{name}%{nic}");
    }
    if let Some(namespace) = &param.namespace {
        name = format!("{name}@{namespace}");
    }
    state
        .is_absolute()
        .then(|| state.join("systole-IPaddr2").join(name))
}

fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_extension(format!("{}.new", std::process::id()));
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)?;
    io::Write::write_all(&mut file, text.as_bytes())?;
    fs::rename(&new, path)
}
