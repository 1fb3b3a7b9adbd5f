//! Ends the addresses of a speaker that hangs or is killed.
//!
//! A kernel lifetime would do that too, but other programs take each renewal for a new address.
//! So a master renews a *claim* instead, and a process of its own removes the addresses of a claim
//! that has expired:
//!
//! ```text
//!   HA_RSCTMP/systole-vrrp/claims/   locked by the guard, which exits once it is empty
//!     NAME.json                      a speaker's addresses, and when they end
//! ```
//!
//! Each renewal replaces a guard that was killed. If the guard dies with the speaker, the claim tells
//! the resource's stop, the unit or the next start which addresses to remove.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use serde::{Deserialize, Serialize};

use super::addresses::AddressManager;
use super::control;
use super::param::VirtualAddress;
use crate::clock::boot_us;
use crate::ocf::{self, Env};
use crate::process;

/// The argument that makes the agent run as the guard of its working directory. A path among the
/// arguments would make `pkill -f keepalived` end the guard too.
pub(super) const GUARD_ACTION: &str = "guard";
/// The shortest life of a claim. It covers the replacement of the binary in an upgrade.
pub(super) const MIN_CLAIM_US: u64 = 2_000_000;

#[derive(Debug, Serialize, Deserialize)]
struct Claim {
    until_us: u64,
    /// The addresses with their interface indexes.
    addresses: Vec<(u32, VirtualAddress)>,
}

impl Claim {
    fn read(path: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path).ok()?).ok()
    }
}

/// Returns the directory of the claims. A slow disk would stall the elections, so they move to `/run`
/// if the state directory is not in memory.
fn directory(state_dir: &Path) -> PathBuf {
    let found = state_dir.ancestors().find_map(|it| statfs(it).ok());
    let is_on_disk = found.is_some_and(|it| it.filesystem_type() != TMPFS_MAGIC);
    if is_on_disk && rustix::fs::access("/run", rustix::fs::Access::WRITE_OK).is_ok() {
        let state_dir = std::path::absolute(state_dir).unwrap_or_default();
        let name = crate::xml::digest::bytes(state_dir.as_os_str().as_encoded_bytes());
        return Path::new("/run/systole-vrrp").join(name);
    }
    state_dir.join("systole-vrrp/claims")
}

fn path(env: &Env) -> PathBuf {
    let name = directory(ocf::state_dir(env)).join(control::resource_name(env));
    name.with_added_extension("json")
}

/// Returns the paths of the claims in a directory.
fn claims(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|it| it.path());
    paths
        .filter(|it| it.extension() == Some("json".as_ref()))
        .collect()
}

/// Writes the claim of a speaker, and starts a guard if none runs.
pub(super) fn renew(
    env: &Env,
    addresses: &[(u32, VirtualAddress)],
    until_us: u64,
) -> io::Result<()> {
    let (dir, path) = (directory(ocf::state_dir(env)), path(env));
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&dir)?;
    let (addresses, new) = (addresses.to_vec(), path.with_extension("new"));
    let written = fs::write(
        &new,
        serde_json::to_vec(&Claim {
            until_us,
            addresses,
        })?,
    );
    if let Err(error) = written.and_then(|()| fs::rename(new, &path)) {
        // On a full file system, the old claim would cost a healthy master its addresses.
        withdraw(env);
        return Err(error);
    }
    let lock = File::open(&dir)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Ok(()),
        Err(TryLockError::Error(error)) => return Err(error),
    }
    let mut command = ocf::background_command("vrrp", &[GUARD_ACTION]);
    // The guard holds the lock through its standard input.
    command.current_dir(dir).env_clear().stdin(lock);
    // A spawn would delay the elections. If it fails, the next renewal tries again.
    tokio::task::spawn_blocking(move || process::reap_in_background(command.spawn()?));
    Ok(())
}

/// Deletes the claim of a speaker, and leaves its addresses as they are.
pub(super) fn withdraw(env: &Env) {
    let _ = fs::remove_file(path(env));
}

/// Removes what a speaker that no longer runs has claimed.
pub(super) async fn revoke(env: &Env) -> io::Result<()> {
    remove_addresses(&path(env)).await
}

/// Like [`revoke`], for all speakers with this state directory.
pub(crate) async fn revoke_all(state_dir: &Path) -> io::Result<()> {
    for path in claims(&directory(state_dir)) {
        remove_addresses(&path).await?;
    }
    Ok(())
}

async fn remove_addresses(path: &Path) -> io::Result<()> {
    if let Some(claim) = Claim::read(path) {
        let manager = AddressManager::connect().map_err(io::Error::other)?;
        for (link, address) in &claim.addresses {
            manager
                .release(*link, address)
                .await
                .map_err(io::Error::other)?;
        }
    }
    // A speaker that has resumed meanwhile restores its addresses, and with them its claim.
    let _ = fs::remove_file(path);
    Ok(())
}

/// Runs the guard. A claim that appears while it exits gets a new one at its next renewal.
pub(super) async fn run() {
    ocf::detach_session();
    drop(process::set_low_realtime_priority());
    loop {
        let (paths, mut wake_us) = (claims(Path::new(".")), boot_us() + MIN_CLAIM_US / 2);
        if paths.is_empty() {
            return;
        }
        for path in paths {
            let until_us = Claim::read(&path).map_or(0, |it| it.until_us);
            if until_us > boot_us() {
                wake_us = wake_us.min(until_us);
            } else if path.exists() {
                let result = remove_addresses(&path).await;
                let outcome = result
                    .map_or_else(|it| it.to_string(), |()| "its addresses are removed".into());
                let name = path.file_stem().unwrap_or_default().display();
                ocf::syslog(
                    3,
                    "systole-vrrp",
                    &format!("{name}: the speaker hangs or was killed: {outcome}"),
                );
            }
        }
        tokio::time::sleep(Duration::from_micros(wake_us.saturating_sub(boot_us()))).await;
    }
}
