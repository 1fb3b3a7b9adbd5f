//! Work that outlives an address's start, and how it is handed to a helper process.
//!
//! ```text
//!   HA_RSCTMP/systole-IPaddr2/NAME.helper/
//!     lock               held while the helper runs
//!     wake               FIFO that tells the helper of a new duty
//!     ADDRESS.lease      renew the address's lifetime
//!     ADDRESS.watch      remove the permanent address if the guard dies and its lease ends
//!     ADDRESS.announce   send its remaining announcements
//! ```
//!
//! The files are the helper's whole state, so another helper can replace a killed one.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::param::VipParams;
use super::state_files;
use crate::clock::Mono;
use crate::ocf::{self, Env};
use crate::process;

/// The argument that makes the agent run as a helper. The directory follows it.
pub(super) const HELPER_ACTION: &str = "helper";

/// Which helper serves an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HelperScope {
    /// One helper for all addresses that the daemon starts itself.
    Node,
    /// One helper for all lists that the daemon starts itself.
    Lists,
    /// A helper for this address alone. What an agent process spawns is killed with its resource.
    Address,
}

/// What the helper does for an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Duty {
    Lease,
    Watch,
    Announce,
}

impl Duty {
    pub(super) const ALL: [Self; 3] = [Self::Lease, Self::Watch, Self::Announce];
    /// The duties that end an address when no other process does.
    const BOUNDS: [Self; 2] = [Self::Lease, Self::Watch];

    /// Returns the duty that ends this address. `lease=false` asks for none.
    pub(super) fn bound_of(env: &Env, param: &VipParams) -> Option<Self> {
        let is_watched = param.announce.may_be_gated && !env.contains_key("OCF_RESKEY_lease");
        match param.address.lease {
            true => Some(Self::Lease),
            false => is_watched.then_some(Self::Watch),
        }
    }

    pub(super) fn extension(self) -> &'static str {
        match self {
            Self::Lease => "lease",
            Self::Watch => "watch",
            Self::Announce => "announce",
        }
    }
}

/// The content of a duty's file. After an upgrade, the helper of the last release reads it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct DutyRecord {
    pub(super) duty: Duty,
    pub(super) since_ms: u64,
    pub(super) env: Env,
}

/// The directory of one helper.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HelperDir(pub(super) PathBuf);

impl HelperDir {
    fn new(base: &Path, scope: HelperScope) -> Self {
        let namespace = || fs::metadata("/proc/self/ns/net").map_or(0, |it| it.ino());
        let name = match scope {
            HelperScope::Address => base.to_owned(),
            HelperScope::Node => base.with_file_name(format!("net-{}", namespace())),
            HelperScope::Lists => base.with_file_name(format!("lists-{}", namespace())),
        };
        Self(name.with_added_extension("helper"))
    }

    /// Returns the directory of a helper, if that helper must renew or watch the addresses of `base`.
    pub(super) fn leasing(base: &Path, scope: HelperScope) -> Option<Self> {
        Some(Self::new(base, scope))
            .filter(|dir| Duty::BOUNDS.iter().any(|it| dir.file(base, *it).exists()))
    }

    fn file(&self, base: &Path, duty: Duty) -> PathBuf {
        let address = self.0.join(base.file_name().unwrap_or_default());
        address.with_added_extension(duty.extension())
    }

    pub(super) fn wake_path(&self) -> PathBuf {
        self.0.join("wake")
    }

    /// Whether any address depends on the helper to renew or to watch it.
    pub(super) fn has_leases(&self) -> bool {
        let mut entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        entries.any(|entry| {
            Duty::BOUNDS
                .iter()
                .any(|it| entry.path().extension() == Some(it.extension().as_ref()))
        })
    }

    /// Starts the helper with this environment, unless it is running.
    pub(super) fn ensure_running(&self, env: &Env) -> io::Result<()> {
        // Opening for reading does not block on a frozen file system.
        let path = self.0.join("lock");
        let lock = File::open(&path).or_else(|_| File::create(&path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(()),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        let mut command = ocf::background_command("IPaddr2", &[HELPER_ACTION]);
        // The helper holds the lock through its standard input.
        command.arg(&self.0).env_clear().envs(env).stdin(lock);
        process::reap_in_background(command.spawn()?)
    }

    /// A helper that has not opened its FIFO yet will read the directory anyway.
    fn wake(&self) {
        let mut options = File::options();
        options
            .read(true)
            .write(true)
            .custom_flags(nix::libc::O_NONBLOCK);
        drop(
            options
                .open(self.wake_path())
                .and_then(|mut fifo| fifo.write(&[0])),
        );
    }
}

/// Hands a duty to a helper, in place of an earlier duty of that kind.
pub(super) fn assign(
    env: &Env,
    param: &VipParams,
    scope: HelperScope,
    duty: Duty,
) -> io::Result<()> {
    let base = state_files::base_path(env, param);
    let base = base.ok_or_else(|| io::Error::other("HA_RSCTMP is not an absolute path"))?;
    assign_at(&base, env, scope, duty)
}

/// Like [`assign`], for the state files that begin with `base`.
pub(super) fn assign_at(base: &Path, env: &Env, scope: HelperScope, duty: Duty) -> io::Result<()> {
    withdraw_at(base, duty);
    let dir = HelperDir::new(base, scope);
    let path = dir.file(base, duty);
    let mut record = DutyRecord {
        duty,
        since_ms: Mono::now().0,
        env: env.clone(),
    };
    record
        .env
        .retain(|name, _| name.starts_with("OCF_RESKEY_") || name == "SYSTOLE_DIR");
    state_files::create_parent(&path)?;
    let new = path.with_added_extension("new");
    fs::write(&new, serde_json::to_vec(&record)?)?;
    fs::rename(new, path)?;
    dir.wake();
    match scope {
        HelperScope::Node | HelperScope::Lists => dir.ensure_running(&Env::new()),
        HelperScope::Address => dir.ensure_running(env),
    }
}

/// Takes a duty from whichever process has it. That process may finish its current round.
pub(super) fn withdraw(env: &Env, param: &VipParams, duty: Duty) {
    if let Some(base) = state_files::base_path(env, param) {
        withdraw_at(&base, duty);
    }
}

/// Like [`withdraw`], for the state files that begin with `base`.
pub(super) fn withdraw_at(base: &Path, duty: Duty) {
    for scope in [HelperScope::Node, HelperScope::Lists, HelperScope::Address] {
        drop(fs::remove_file(
            HelperDir::new(base, scope).file(base, duty),
        ));
    }
}

/// Spawns this agent with a long-running action of connection draining.
pub(super) fn spawn_action(env: &Env, action: &str, stdin: OwnedFd) -> io::Result<()> {
    let mut command = ocf::background_command("IPaddr2", &[action]);
    command.env_clear().envs(env).stdin(stdin);
    command.spawn().map(drop)
}
