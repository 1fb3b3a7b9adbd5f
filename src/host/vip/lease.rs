//! The holder process of a leased address. The address has a short lifetime. The holder renews it
//! only while the node's guard process is alive, since the guard removes the address when the
//! node's run lease expires (spec keepalived §9.5).

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::announce::{self, OwnershipToken};
use super::param::VipParams;
use super::plan;
use crate::clock::Mono;
use crate::net::lease::RENEW_MS;
use crate::net::link::{self, RouteNetlink};
use crate::ocf::{self, Env};

/// Default state directory of a node.
const DEFAULT_STATE_DIR: &str = "/var/lib/systole";

/// Main loop of the holder. It exits when the address is gone or a newer holder has taken over.
pub(super) async fn run(env: &Env, param: &VipParams) -> io::Result<()> {
    ocf::detach_session();
    // Realtime priority keeps a busy host from losing the address. This is best effort.
    drop(crate::process::set_realtime_priority());
    let token = OwnershipToken::acquire(path(env, param));
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    let mut was_missing = false;
    loop {
        let mut pause_ms = RENEW_MS;
        {
            // `stop` takes the same lock, so a removed address is never added back.
            let _lock = link::lock()?;
            if !token.is_owned() {
                return Ok(());
            }
            // A netlink dump may miss an entry while links change, so two dumps must confirm that
            // the address is gone.
            let snapshot = netlink.snapshot(None).await.ok();
            match snapshot.and_then(|snapshot| plan::address_to_renew(&param.address, &snapshot)) {
                None if was_missing => return Ok(()),
                None => was_missing = true,
                Some(address) => {
                    was_missing = false;
                    if !is_guard_dead(env) {
                        // Ignore a failed renewal: more attempts follow before the lease expires.
                        drop(netlink.lease_address(&address).await);
                    } else if let Some(expiry) = short_lease_expiry(env) {
                        // The kernel takes up to four seconds to expire the address, but another
                        // node takes over sooner, so remove it explicitly.
                        if expiry <= Mono::now() {
                            let removed = super::agent::remove(&netlink, param).await;
                            return removed
                                .map_err(|_| io::Error::other("failed to remove the address"));
                        }
                        pause_ms = pause_ms.min(expiry.since(Mono::now()));
                    }
                }
            }
        }
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
}

/// Returns the deadline for removing the address, as last published by the guard.
fn short_lease_expiry(env: &Env) -> Option<Mono> {
    let text = fs::read_to_string(env.get("OCF_RESKEY_CRM_meta_lease_file")?).ok()?;
    let expiry = text.split(' ').next()?.parse().ok();
    expiry.filter(|expiry| *expiry != 0).map(Mono)
}

/// Signals a running holder to exit.
pub(super) fn stop_holder(env: &Env, param: &VipParams) {
    if let Some(path) = path(env, param) {
        drop(fs::remove_file(path));
    }
}

/// Whether the node's guard process was killed and no daemon has restarted it. A guard removes its
/// socket on a clean exit. If no guard ever ran, something else manages the address.
fn is_guard_dead(env: &Env) -> bool {
    let node = env
        .get("SYSTOLE_DIR")
        .map_or(Path::new(DEFAULT_STATE_DIR), Path::new);
    let lock = File::open(node.join("guard.lock"));
    let is_held = |lock: File| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock));
    node.join("guard.sock").exists() && !lock.is_ok_and(is_held)
}

fn path(env: &Env, param: &VipParams) -> Option<PathBuf> {
    let token = announce::token_path(env, param)?;
    let name = token.file_name()?.to_str()?;
    Some(token.with_file_name(format!("{name}.lease")))
}
