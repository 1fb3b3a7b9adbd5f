//! The runtime directory. It holds files that the daemon and the guard must be able to write even
//! if a disk is frozen, and that must not survive a reboot.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use crate::rpc::Paths;

/// Environment variable that names a tmpfs directory, for a node with non-default paths.
const RUNTIME_DIR_VARIABLE: &str = "SYSTOLE_RUNTIME_DIR";

/// Creates a private subdirectory of the runtime directory. Returns `None` if the node has no
/// runtime directory.
fn create_subdirectory(paths: &Paths, name: &str) -> Option<PathBuf> {
    let usual = Paths::new(None);
    let named = std::env::var_os(RUNTIME_DIR_VARIABLE).filter(|dir| !dir.is_empty());
    let dir = match named {
        Some(dir) => PathBuf::from(dir),
        None if paths.data == usual.data => usual.socket.parent()?.to_owned(),
        None => return None,
    };
    let made = DirBuilder::new().recursive(true).mode(0o755).create(&dir);
    let dir = dir.join(name);
    made.and_then(|()| DirBuilder::new().recursive(true).mode(0o700).create(&dir))
        .inspect_err(|e| {
            tracing::warn!(
                path = %dir.display(),
                error = %e,
                "failed to create {}: {e}", dir.display()
            )
        })
        .ok()?;
    Some(dir)
}

/// Provides the paths by which agents and monitoring programs recognize a cluster node, unless
/// Pacemaker itself is installed.
pub(super) fn link_pacemaker_socket(paths: &Paths) {
    if replaces_pacemaker(paths) {
        // They exist after a reload.
        let _ = DirBuilder::new().mode(0o755).create("/run/crm");
        let _ = std::os::unix::fs::symlink(&paths.socket, "/run/crm/cib_ro");
    }
}

/// Whether this is the machine's own node, and Pacemaker's tools are links to Systole.
pub(super) fn replaces_pacemaker(paths: &Paths) -> bool {
    paths.socket == Paths::new(None).socket
        && std::fs::read_link("/usr/sbin/crm_mon").is_ok_and(|it| it.ends_with("systole"))
}

/// Where running agents are registered.
pub(super) fn agent_registry_path(paths: &Paths) -> PathBuf {
    create_subdirectory(paths, "agents").unwrap_or_else(|| paths.data.join("run/agents"))
}

/// Where running alert agents are registered.
pub(super) fn alert_registry_path(paths: &Paths) -> PathBuf {
    create_subdirectory(paths, "alerts").unwrap_or_else(|| paths.data.join("run/alerts"))
}

/// Returns the directory of the guard's journal. There is no fallback to the data directory: the
/// guard must never block on disk I/O.
pub(super) fn guard_dir(paths: &Paths) -> Option<PathBuf> {
    create_subdirectory(paths, "guard")
}

/// The file with the boot id of a machine that is the copy of a running node.
pub(super) fn duplicate_marker(paths: &Paths) -> Option<PathBuf> {
    Some(create_subdirectory(paths, "node")?.join("duplicate"))
}

/// The file through which a daemon in two-node mode passes on its right to fence the peer.
pub(super) fn succession_file(paths: &Paths) -> Option<PathBuf> {
    Some(create_subdirectory(paths, "node")?.join("succession"))
}

/// Identifies this boot of the machine, or this run of the container; 0 if unknown.
pub(super) fn boot_id() -> u64 {
    let Ok(boot) = std::fs::read_to_string("/proc/sys/kernel/random/boot_id") else {
        return 0;
    };
    let init = std::fs::read_to_string("/proc/1/stat").unwrap_or_default();
    let fields = init.rsplit_once(')').map(|(_, fields)| fields);
    let started = fields
        .and_then(|it| it.split_whitespace().nth(19))
        .unwrap_or_default();
    stable_hash(boot.trim().bytes().chain(started.bytes()))
}

/// Returns the FNV-1a hash. Unlike the standard hasher's, it is the same in every release.
pub(super) fn stable_hash(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
