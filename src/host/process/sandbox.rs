//! A throw-away view of the host, for programs that are meant to change nothing but may try to.
//! Many agents create directories, change owners or edit files while they validate parameters.
//!
//! All mounts are read-only. Overlays on the system's own file systems accept writes, because
//! `nginx -t` and similar checks fail otherwise, and discard them. The program cannot signal the
//! host's processes or configure the kernel, and leaves no process behind. The network and device
//! files stay accessible.
//!
//! The view must not keep a file system mounted that the cluster unmounts to move it. An overlay
//! would, so other file systems get none, and unmounts on the host propagate to them.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};

/// A program whose environment has this variable runs in the sandbox.
pub const VARIABLE: &str = "SYSTOLE_SANDBOX";

/// Begins the error message if the host does not allow the sandbox. The program has then not run.
pub const UNAVAILABLE: &str = "failed to create a sandbox";

/// The file systems that hold these directories stay mounted as long as the host runs.
const SYSTEM_DIRECTORIES: [&str; 8] = [
    "/", "/etc", "/run", "/tmp", "/usr", "/var", "/var/lib", "/var/log",
];
/// The top-level directories that need no overlay.
const WITHOUT_OVERLAY: [&str; 5] = ["/boot", "/dev", "/proc", "/sys", "/usr"];
/// Where the overlays keep their changes. The sandbox has its own file system there.
const SCRATCH: &str = "/dev/shm";
/// An overlay disconnects sockets. Those in these directories only look up users and hosts.
const NAME_SERVICES: [&str; 6] = [
    "/run/nscd",
    "/run/nslcd",
    "/run/samba/winbindd",
    "/run/systemd/resolve",
    "/run/systemd/userdb",
    "/var/lib/sss/pipes",
];
/// What root needs to work with files and to change to the user of a service.
const CAPABILITIES: CapabilitySet = CapabilitySet::AUDIT_WRITE
    .union(CapabilitySet::CHOWN)
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::DAC_READ_SEARCH)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::NET_RAW)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SYS_RESOURCE);

const NONE: Option<&str> = None;

/// Whether a program's output shows that it failed because of the sandbox, or did not run at all.
pub fn is_inconclusive(output: &str) -> bool {
    [
        UNAVAILABLE,
        "Read-only file system",
        "Operation not permitted",
        "Failed to connect to bus",
        "Connection refused",
    ]
    .iter()
    .any(|it| output.contains(it))
}

/// A line of `/proc/self/mountinfo`.
#[derive(Debug, PartialEq, Eq)]
struct Mount {
    path: PathBuf,
    /// The major and minor number, which all mounts of one file system share.
    device: Vec<u8>,
    /// The flags that a remount must repeat.
    flags: MsFlags,
    /// Whether unmounts on the host propagate to this mount.
    is_slave: bool,
    /// Whether the source is a block device or a remote host, which other nodes may mount next.
    is_storage: bool,
}

impl Mount {
    fn parse(line: &[u8]) -> Option<Self> {
        let fields: Vec<&[u8]> = line.split(|it| *it == b' ').collect();
        let separator = fields.iter().position(|it| *it == b"-")?;
        let flags = fields.get(5)?.split(|it| *it == b',').map(|it| match it {
            b"nosuid" => MsFlags::MS_NOSUID,
            b"nodev" => MsFlags::MS_NODEV,
            b"noexec" => MsFlags::MS_NOEXEC,
            _ => MsFlags::empty(),
        });
        let mut propagation = fields.get(6..separator)?.iter();
        Some(Self {
            path: unescape(fields[4]),
            device: fields[2].to_vec(),
            flags: flags.collect(),
            is_slave: propagation.any(|it| it.starts_with(b"master:")),
            is_storage: fields.get(separator + 2)?.contains(&b'/'),
        })
    }
}

/// Decodes the octal escapes of the kernel's mount table.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|it| *it == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for (code, rest) in parts.filter_map(|it| it.split_at_checked(3)) {
        bytes.push(code.iter().fold(0, |all, it| all << 3 | it & 7));
        bytes.extend(rest);
    }
    OsStr::from_bytes(&bytes).into()
}

/// Moves this process into the sandbox. Its next child is the first process of a PID namespace, so
/// everything that the child starts ends with it. The process must have only one thread.
pub(super) fn enter() -> io::Result<()> {
    let (user, group) = (rustix::process::geteuid(), rustix::process::getegid());
    if !user.is_root() {
        unshare(CloneFlags::CLONE_NEWUSER)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{0} {0} 1", user.as_raw()))?;
        fs::write("/proc/self/gid_map", format!("{0} {0} 1", group.as_raw()))?;
    }
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWPID)?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;
    let table = fs::read("/proc/self/mountinfo")?;
    let mounts = table.split(|it| *it == b'\n').filter_map(Mount::parse);
    let mut view = View::new(mounts.collect());
    view.make_read_only()?;
    view.add_overlays()?;
    for capability in (CapabilitySet::all() - CAPABILITIES).iter_names() {
        match remove_capability_from_bounding_set(capability.1) {
            // An older kernel does not know the capability.
            Ok(()) | Err(rustix::io::Errno::INVAL) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// The mounts of the sandbox.
struct View {
    mounts: Vec<Mount>,
    system_devices: BTreeSet<Vec<u8>>,
    overlays: usize,
}

impl View {
    fn new(mounts: Vec<Mount>) -> Self {
        let holder = |directory: &&str| {
            let above = (mounts.iter()).filter(|it| Path::new(directory).starts_with(&it.path));
            Some(above.max_by_key(|it| &it.path)?.device.clone())
        };
        Self {
            system_devices: SYSTEM_DIRECTORIES.iter().filter_map(holder).collect(),
            mounts,
            overlays: 0,
        }
    }

    fn is_system(&self, mount: &Mount) -> bool {
        self.system_devices.contains(&mount.device)
    }

    fn make_read_only(&self) -> io::Result<()> {
        let read_only = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
        for it in &self.mounts {
            match mount(NONE, &it.path, NONE, read_only | it.flags, NONE) {
                // Another mount hides it, or the program cannot reach it either.
                Ok(()) | Err(Errno::ENOENT | Errno::EINVAL | Errno::EACCES) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let would_linger = |it: &&Mount| it.is_storage && !it.is_slave && !self.is_system(it);
        for it in self.mounts.iter().filter(would_linger) {
            // This fails for a mount that a user namespace has inherited, and cannot unmount either.
            let _ = umount2(&it.path, MntFlags::MNT_DETACH);
        }
        Ok(())
    }

    fn add_overlays(&mut self) -> io::Result<()> {
        let tmpfs = Some("tmpfs");
        mount(tmpfs, SCRATCH, tmpfs, MsFlags::empty(), Some("size=64m"))?;
        let name_services = NAME_SERVICES.map(|path| (path, File::open(path)));
        self.overlay_children(Path::new("/"));
        for (path, directory) in name_services {
            if let Ok(directory) = directory {
                let source = format!("/proc/self/fd/{}", directory.as_raw_fd());
                mount(Some(&*source), path, NONE, MsFlags::MS_BIND, NONE)?;
            }
        }
        Ok(())
    }

    /// Covers the directories in `parent`. An overlay would hide the mounts below it, so a
    /// directory that has any is covered in parts. What remains uncovered is read-only.
    fn overlay_children(&mut self, parent: &Path) {
        let entries = fs::read_dir(parent).into_iter().flatten().flatten();
        let directories = entries.filter(|it| it.file_type().is_ok_and(|it| it.is_dir()));
        for path in directories.map(|it| it.path()) {
            let at_path = self.mounts.iter().rfind(|it| it.path == path);
            let is_excluded = WITHOUT_OVERLAY.iter().any(|it| path == Path::new(it));
            if is_excluded || at_path.is_some_and(|it| !self.is_system(it)) {
                continue;
            }
            let is_below = |it: &Mount| it.path != path && it.path.starts_with(&path);
            let has_mounts = self.mounts.iter().any(is_below);
            // Services keep their sockets and PID files directly in `/run`.
            let is_covered =
                (!has_mounts || path == Path::new("/run")) && self.overlay(&path).is_ok();
            if has_mounts && !is_covered {
                self.overlay_children(&path);
            }
        }
    }

    fn overlay(&mut self, path: &Path) -> io::Result<()> {
        self.overlays += 1;
        let base = format!("{SCRATCH}/.overlays/{}", self.overlays);
        let (upper, work) = (format!("{base}/upper"), format!("{base}/work"));
        fs::create_dir_all(&upper)?;
        fs::create_dir(&work)?;
        // The overlay's root has the owner and mode of the upper directory.
        let lower = File::open(path)?;
        let metadata = lower.metadata()?;
        chown(&upper, Some(metadata.uid()), Some(metadata.gid()))?;
        fs::set_permissions(&upper, metadata.permissions())?;
        // The descriptor spares escaping the path.
        let lower = lower.as_raw_fd();
        let options = format!("lowerdir=/proc/self/fd/{lower},upperdir={upper},workdir={work}");
        let overlay = Some("overlay");
        Ok(mount(
            overlay,
            path,
            overlay,
            MsFlags::empty(),
            Some(&*options),
        )?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_mount_table() {
        let line = br"36 35 147:0 / /srv/my\040data rw,nosuid master:1 - ext4 /dev/drbd0 rw";
        let mount = Mount::parse(line).expect("a mount");
        assert_eq!(mount.path, Path::new("/srv/my data"));
        assert_eq!(mount.flags, MsFlags::MS_NOSUID);
        assert!(mount.is_slave && mount.is_storage);

        let root = Mount::parse(b"1 0 8:1 / / rw - ext4 /dev/sda1 rw").expect("a mount");
        let view = View::new(vec![root, mount]);
        let is_system = |it| view.is_system(it);
        assert!(view.mounts.iter().map(is_system).eq([true, false]));
    }
}
