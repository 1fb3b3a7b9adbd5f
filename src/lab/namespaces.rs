//! Enters private namespaces, so that everything the lab creates is isolated and disappears when it
//! exits.
//!
//! ```text
//! outside:  systole demo   unshares (a user namespace first, unless root), re-executes, waits
//! inside:   systole demo   PID 1 of a PID namespace: when it exits, all other processes are killed
//! freezer:  systole demo   root only, also outside: freezes and thaws disks
//! ```

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::{env, fs, io};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use rustix::process::Signal;

use super::control_group::LabCgroup;
use super::disk_freezer::{self, DiskFreezer, FREEZER_ROLE};

/// Environment variable that tells a re-executed process its role.
pub(super) const ROLE_ENV: &str = "SYSTOLE_LAB_INSIDE";

/// Whether this process is outside or inside the namespaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamespaceSide {
    /// The child process did the work inside the namespaces and exited with this status.
    Outside(u8),
    /// This process is inside the private namespaces and should do the work.
    Inside,
}

/// Error entering private namespaces.
#[derive(Debug, thiserror::Error)]
pub enum NamespaceError {
    /// The kernel or the system configuration denied the request.
    #[error(
        "failed to create private namespaces: {0}; run as root, or allow user namespaces (sysctl \
         kernel.unprivileged_userns_clone=1, kernel.apparmor_restrict_unprivileged_userns=0, \
         user.max_user_namespaces > 0)"
    )]
    Namespaces(nix::Error),
    /// The namespaces were created, but setting them up failed.
    #[error("failed to set up private namespaces: {0}")]
    Furnish(#[from] io::Error),
}

/// Creates private namespaces and re-executes this program inside them. When called in the
/// re-executed child, sets the namespaces up instead. Call this first in `main`, because creating a
/// user namespace requires a single-threaded process.
pub fn enter_namespaces() -> Result<NamespaceSide, NamespaceError> {
    let role = env::var_os(ROLE_ENV);
    if role.as_ref().is_some_and(|role| role == FREEZER_ROLE) {
        disk_freezer::run_freezer()?;
        return Ok(NamespaceSide::Outside(0));
    }
    if role.is_some() {
        // If the outer process is killed, this process (PID 1) is killed too, and with it the whole
        // namespace.
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
            .map_err(io::Error::from)?;
        mount_run_and_proc()?;
        return Ok(NamespaceSide::Inside);
    }
    let namespaces = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    let root = rustix::process::geteuid().is_root();
    let freezer = root.then(DiskFreezer::start).transpose()?;
    let cgroup = LabCgroup::enter();
    if !(root && unshare(namespaces).is_ok()) {
        let (uid, gid) = (
            rustix::process::geteuid().as_raw(),
            rustix::process::getegid().as_raw(),
        );
        unshare(namespaces | CloneFlags::CLONE_NEWUSER).map_err(NamespaceError::Namespaces)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("0 {uid} 1"))?;
        fs::write("/proc/self/gid_map", format!("0 {gid} 1"))?;
    }
    #[expect(
        clippy::disallowed_methods,
        reason = "re-executes this binary, not an agent"
    )]
    let mut child = Command::new("/proc/self/exe");
    let status = child
        .args(env::args_os().skip(1))
        .env(ROLE_ENV, "1")
        .env("PATH", root_search_path(env::var_os("PATH")))
        .envs(freezer.iter().map(DiskFreezer::socket_env))
        .status()?;
    drop((cgroup, freezer));
    let code = status
        .code()
        .unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
    Ok(NamespaceSide::Outside(u8::try_from(code).unwrap_or(1)))
}

/// Extends the caller's `PATH` for the lab's programs, which run as root. An ordinary user's often
/// lacks the directories of `nft` and `sysctl`.
fn root_search_path(own: Option<OsString>) -> OsString {
    let mut path = own.unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/local/sbin:/usr/sbin:/sbin");
    path
}

/// PID of this process in the outer PID namespace.
static OUTER_PID: OnceLock<PathBuf> = OnceLock::new();

/// Returns the path by which processes outside the namespaces can reach a file inside.
pub(super) fn outer_path(file: &Path) -> PathBuf {
    let own = OUTER_PID.get().map(|own| Path::new("/proc").join(own));
    let file_below = file.strip_prefix("/").unwrap_or(file);
    own.map_or_else(|| file.to_owned(), |own| own.join("root").join(file_below))
}

/// Mounts a private `/run`, and a `/proc` for our PID namespace.
fn mount_run_and_proc() -> io::Result<()> {
    make_mounts_private()?;
    // Until the mount below, `/proc` still belongs to the outer namespace.
    OUTER_PID.get_or_init(|| fs::read_link("/proc/self").unwrap_or_default());
    // Mounting fails where `/proc` is masked, as in some containers. The lab then keeps using the
    // outer `/proc`.
    let _ = mount(
        Some("proc"),
        "/proc",
        Some("proc"),
        MsFlags::empty(),
        None::<&str>,
    );
    mount(
        Some("tmpfs"),
        "/run",
        Some("tmpfs"),
        MsFlags::empty(),
        Some("mode=755"),
    )?;
    Ok(())
}

/// Disables mount propagation to the outer namespace.
fn make_mounts_private() -> io::Result<()> {
    let flags = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)?;
    Ok(())
}
