//! Whether a leased address may be renewed. That holds only while the node's guard process is alive,
//! since the guard removes the address when the node's run lease expires (spec keepalived §9.5).

use std::fs::{self, File, TryLockError};
use std::path::Path;

use crate::clock::Mono;
use crate::ocf::Env;

/// Default state directory of a node.
const DEFAULT_STATE_DIR: &str = "/var/lib/systole";

/// Returns the deadline for removing the address, as last published by the guard.
pub(super) fn short_lease_expiry(env: &Env) -> Option<Mono> {
    let text = fs::read_to_string(env.get("OCF_RESKEY_CRM_meta_lease_file")?).ok()?;
    let expiry = text.split(' ').next()?.parse().ok();
    expiry.filter(|expiry| *expiry != 0).map(Mono)
}

/// Whether the node's guard process was killed and no daemon has restarted it. A guard removes its
/// socket on a clean exit. If no guard ever ran, something else manages the address.
pub(super) fn is_guard_dead(env: &Env) -> bool {
    let node = env
        .get("SYSTOLE_DIR")
        .map_or(Path::new(DEFAULT_STATE_DIR), Path::new);
    let lock = File::open(node.join("guard.lock"));
    let is_held = |lock: File| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock));
    node.join("guard.sock").exists() && !lock.is_ok_and(is_held)
}
