//! Finds what a service's processes can reach although the gate has cut their sockets off.

use std::collections::BTreeSet;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::io::Errno;
use systole_host::net::gate::Exposure;

/// File systems that several hosts mount. An automount may become one.
const SHARED_TYPES: [&str; 15] = [
    "9p", "afs", "autofs", "beegfs", "ceph", "cifs", "gfs2", "gpfs", "lustre", "nfs", "nfs4",
    "ocfs2", "smb3", "vboxsf", "virtiofs",
];
/// Any other FUSE file system may be remote.
const LOCAL_FUSE_TYPES: [&str; 4] = [
    "fuse.fuse-overlayfs",
    "fuse.gvfsd-fuse",
    "fuse.lxcfs",
    "fuse.portal",
];
/// Where systemd mounts something of this host's own without being asked.
const SYSTEM_MOUNTS: [&str; 5] = [
    "/",
    "/boot",
    "/boot/efi",
    "/efi",
    "/proc/sys/fs/binfmt_misc",
];
/// Devices that send packets without a socket.
const NETWORK_DEVICES: [&str; 5] = [
    "/dev/net/tun",
    "/dev/tap",
    "/dev/vhost-net",
    "/dev/infiniband/",
    "/dev/vfio/",
];

/// A line of `mountinfo`.
struct Mount<'a> {
    device: &'a str,
    /// False for a bind mount of a directory.
    is_whole: bool,
    directory: &'a str,
    is_writable: bool,
    kind: &'a str,
    source: &'a str,
}

fn mounts(text: &str) -> impl Iterator<Item = Mount<'_>> {
    text.lines().filter_map(|line| {
        let (left, right) = line.split_once(" - ")?;
        let (mut left, mut right) = (left.split(' ').skip(2), right.split(' '));
        Some(Mount {
            device: left.next()?,
            is_whole: left.next()? == "/",
            directory: left.next()?,
            is_writable: left.next()?.starts_with("rw"),
            kind: right.next()?,
            source: right.next()?,
        })
    })
}

impl Mount<'_> {
    fn is_remote(&self) -> bool {
        SHARED_TYPES.contains(&self.kind)
            || self.kind.split('.').next() == Some("fuse") && !LOCAL_FUSE_TYPES.contains(&self.kind)
    }
}

/// Whether a process with the mounts `seen` can write to storage of other nodes. A disk is this
/// host's own if it mounts it at each boot, which two hosts cannot do with the same one.
fn has_shared_mount(seen: &str, host: &str, fstab: &str) -> bool {
    let is_mounted_at_boot = |directory: &str| {
        fstab
            .lines()
            .any(|line| match Vec::from_iter(line.split_whitespace())[..] {
                [source, target, _, options, ..] => {
                    !source.starts_with('#')
                        && target.trim_end_matches('/') == directory
                        && !options.split(',').any(|it| it == "noauto")
                }
                _ => false,
            })
    };
    let is_own = |it: &Mount<'_>| {
        SYSTEM_MOUNTS.contains(&it.directory) || !it.is_remote() && is_mounted_at_boot(it.directory)
    };
    let own = BTreeSet::from_iter(mounts(host).filter(is_own).map(|it| it.device));
    let disks = mounts(host).filter(|it| it.is_whole && it.source.starts_with("/dev/"));
    let disks = BTreeSet::from_iter(disks.map(|it| it.device));
    mounts(seen).any(|it| {
        it.is_writable && !own.contains(it.device) && (it.is_remote() || disks.contains(it.device))
    })
}

/// A process may have exited. Any other error hides something.
fn unless_gone<T: Default>(result: io::Result<T>) -> Result<T, Exposure> {
    result.or_else(|error| match Errno::from_io_error(&error) {
        Some(Errno::NOENT | Errno::SRCH | Errno::INVAL) => Ok(T::default()),
        _ => Err(Exposure::OutsideCgroup),
    })
}

fn read(path: impl AsRef<Path>) -> Result<String, Exposure> {
    unless_gone(fs::read(path)).map(|it| String::from_utf8_lossy(&it).into_owned())
}

fn has_own_network(process: &Path) -> Result<bool, Exposure> {
    Ok(read(process.join("net/route"))?.lines().count() > 1
        || (read(process.join("net/if_inet6"))?.lines()).any(|it| !it.ends_with(" lo")))
}

/// Returns the rows of a table in `/proc/net` that belong to these files. `inode` is a column.
fn own_sockets(
    table: &str,
    inode: usize,
    files: &BTreeSet<PathBuf>,
) -> Result<Vec<Vec<String>>, Exposure> {
    let text = read(format!("/proc/net/{table}"))?;
    let is_own = |line: &&str| {
        let file = (line.split_whitespace().nth(inode)).map(|it| format!("socket:[{it}]"));
        file.is_some_and(|it| files.contains(Path::new(&it)))
    };
    let columns = |line: &str| line.split_whitespace().map(str::to_owned).collect();
    Ok(text.lines().filter(is_own).map(columns).collect())
}

/// Whether the only listeners among these files are Unix sockets, and one is not for root alone.
fn listens_only_on_unix(files: &BTreeSet<PathBuf>) -> Result<bool, Exposure> {
    const ACCEPTS: &str = "00010000";
    let is_public = |path: &String| {
        path.starts_with('@')
            || fs::metadata(path).is_ok_and(|it| it.uid() != 0 || it.mode() & 0o022 != 0)
    };
    let unix = own_sockets("unix", 6, files)?;
    if !(unix.iter()).any(|it| it[3] == ACCEPTS && it.get(7).is_some_and(is_public)) {
        return Ok(false);
    }
    // A listener has no remote port.
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        if (own_sockets(table, 9, files)?.iter()).any(|it| it[2].ends_with(":0000")) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn exposure_by_file(target: &Path) -> Option<Exposure> {
    let name = target.to_str()?;
    if NETWORK_DEVICES.iter().any(|it| name.starts_with(it)) {
        return Some(Exposure::OwnNetwork);
    }
    (name.starts_with("/dev/") && target.metadata().ok()?.file_type().is_block_device())
        .then_some(Exposure::SharedStorage)
}

/// Returns why cutting these processes off would not be enough, or else whether clients reach them
/// only through Unix sockets. A service that has no process yet will see this host's mounts.
pub(super) fn examine(pids: &[i32]) -> Result<bool, Exposure> {
    let (host, fstab) = (read("/proc/self/mountinfo")?, read("/etc/fstab")?);
    if host.is_empty() || pids.is_empty() && has_shared_mount(&host, &host, &fstab) {
        return Err(Exposure::SharedStorage);
    }
    let mut namespaces = BTreeSet::from_iter(fs::read_link("/proc/self/ns/net"));
    let mut files = BTreeSet::new();
    for pid in pids {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let mut is_new = |kind| {
            let link = unless_gone(fs::read_link(process.join(kind)).map(Some))?;
            Ok(link.is_some_and(|it| namespaces.insert(it)))
        };
        if is_new("ns/mnt")? && has_shared_mount(&read(process.join("mountinfo"))?, &host, &fstab) {
            return Err(Exposure::SharedStorage);
        }
        if is_new("ns/net")? && has_own_network(&process)? {
            return Err(Exposure::OwnNetwork);
        }
        let open = unless_gone(fs::read_dir(process.join("fd")).map(Some))?;
        files
            .extend((open.into_iter().flatten().flatten()).flat_map(|it| fs::read_link(it.path())));
    }
    if let Some(exposure) = files.iter().find_map(|it| exposure_by_file(it)) {
        return Err(exposure);
    }
    match own_sockets("packet", 8, &files)?.is_empty() {
        true => listens_only_on_unix(&files),
        false => Err(Exposure::OwnNetwork),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_unix_socket_counts_unless_a_port_listens_too() {
        use std::os::{fd::AsRawFd, unix::fs::PermissionsExt as _, unix::net::UnixListener};
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let unix = UnixListener::bind(&path).unwrap();
        let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let check = |mode, sockets: &[&dyn AsRawFd]| {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let file =
                |it: &&dyn AsRawFd| fs::read_link(format!("/proc/self/fd/{}", it.as_raw_fd()));
            listens_only_on_unix(&sockets.iter().flat_map(file).collect()).unwrap()
        };
        assert!(check(0o660, &[&unix]));
        assert!(!check(0o660, &[&unix, &tcp]));
        assert_eq!(check(0o600, &[&unix]), !rustix::process::getuid().is_root());
    }

    #[test]
    fn storage_is_shared_unless_it_is_read_only_or_this_hosts_own() {
        let fstab = "UUID=a /var/lib/ ext4 defaults 0 2\n/dev/sdc /srv xfs noauto 0 0\n\
                     # /dev/sdd /old ext4 defaults\nfiler:/x /nfs nfs defaults 0 0\n";
        for (mount, is_shared) in [
            ("8:17 / /var/lib rw - ext4 /dev/sdb1", false),
            ("8:1 /home /home rw - ext4 /dev/sda1", false),
            ("8:49 /hosts /etc/hosts rw - ext4 /dev/sdd1", false),
            (
                "0:30 / /proc/sys/fs/binfmt_misc rw - autofs systemd-1",
                false,
            ),
            ("0:31 / /var/lib/lxcfs rw - fuse.lxcfs lxcfs", false),
            ("0:50 / /nfs ro,relatime - nfs4 filer:/x", false),
            ("0:50 / /nfs rw,relatime shared:9 - nfs4 filer:/x", true),
            ("0:51 / /mnt/s3 rw - fuse.s3fs s3fs", true),
            ("8:32 / /srv rw - xfs /dev/sdc", true),
            ("8:48 / /old rw - ext4 /dev/sdd", true),
        ] {
            let host = format!("1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 {mount} rw\n");
            assert_eq!(has_shared_mount(&host, &host, fstab), is_shared, "{mount}");
        }
    }
}
