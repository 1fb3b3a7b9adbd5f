//! The holder of an address with a lease: the kernel has the address for a moment only, and the holder gives it more time, as long as it is
//! certain that somebody could stop it. // spec keepalived §9.5

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::announce::{self, Token};
use super::param::Param;
use super::plan;
use crate::clock::Mono;
use crate::net::lease::RENEW_MS;
use crate::net::link::{self, Kernel};
use crate::ocf::{self, Env};

/// Where nodes have their files unless told otherwise.
const NODE: &str = "/var/lib/systole";

/// The holder's life. It ends with the address, or when a younger one took over.
pub(super) async fn run(env: &Env, param: &Param) -> io::Result<()> {
    ocf::leave();
    // A machine that is busy must not lose its address; where that isn't permitted, it may.
    drop(crate::process::favour_this_thread());
    let token = Token::take(path(env, param));
    let kernel = Kernel::connect().map_err(io::Error::other)?;
    let mut is_missed = false;
    loop {
        let mut pause_ms = RENEW_MS;
        {
            // Who stops the address has this lock, too: what was taken away does not come back.
            let _alone = link::lock()?;
            if !token.is_mine() {
                return Ok(());
            }
            // While links come and go, an answer may lack one: it is gone when two say so.
            let seen = kernel.seen(None).await.ok();
            match seen.and_then(|seen| plan::renewed(&param.wanted, &seen)) {
                None if is_missed => return Ok(()),
                None => is_missed = true,
                Some(address) => {
                    is_missed = false;
                    if !is_abandoned(env) {
                        // There are more tries before its time is over.
                        drop(kernel.hold(&address).await);
                    } else if let Some(end) = short_lease_end(env) {
                        // The kernel alone would take up to four seconds, and another node takes over sooner.
                        if end <= Mono::now() {
                            let removed = super::agent::remove(&kernel, param).await;
                            return removed
                                .map_err(|_| io::Error::other("failed to remove the address"));
                        }
                        pause_ms = pause_ms.min(end.since(Mono::now()));
                    }
                }
            }
        }
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
}

/// When the address must be gone, as the guard last published it.
fn short_lease_end(env: &Env) -> Option<Mono> {
    let text = fs::read_to_string(env.get("OCF_RESKEY_CRM_meta_lease_file")?).ok()?;
    let end = text.split(' ').next()?.parse().ok();
    end.filter(|end| *end != 0).map(Mono)
}

/// Tells a running holder to end.
pub(super) fn end(env: &Env, param: &Param) {
    if let Some(path) = path(env, param) {
        drop(fs::remove_file(path));
    }
}

/// Whether the node's guard was killed, and no daemon has started another one. A guard that ends in order takes its socket along; where
/// there never was one, somebody else looks after the address.
fn is_abandoned(env: &Env) -> bool {
    let node = env.get("SYSTOLE_DIR").map_or(Path::new(NODE), Path::new);
    let lock = File::open(node.join("guard.lock"));
    let is_held = |lock: File| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock));
    node.join("guard.sock").exists() && !lock.is_ok_and(is_held)
}

fn path(env: &Env, param: &Param) -> Option<PathBuf> {
    let token = announce::token_path(env, param)?;
    let name = token.file_name()?.to_str()?;
    Some(token.with_file_name(format!("{name}.lease")))
}
