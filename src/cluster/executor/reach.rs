//! Finds what a service's processes can reach although the gate has cut their sockets off.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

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

fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn has_own_network(process: &Path) -> bool {
    read(process.join("net/route")).lines().count() > 1
        || read(process.join("net/if_inet6"))
            .lines()
            .any(|it| !it.ends_with(" lo"))
}

fn exposure_by_file(target: &Path, packet_sockets: &BTreeSet<String>) -> Option<Exposure> {
    let name = target.to_str()?;
    if packet_sockets.contains(name) || NETWORK_DEVICES.iter().any(|it| name.starts_with(it)) {
        return Some(Exposure::OwnNetwork);
    }
    (name.starts_with("/dev/") && target.metadata().ok()?.file_type().is_block_device())
        .then_some(Exposure::SharedStorage)
}

/// Returns why cutting these processes off would not be enough. A service that has none yet will
/// see this host's mounts.
pub(super) fn find_exposure(pids: &[i32]) -> Option<Exposure> {
    let (host, fstab) = (read("/proc/self/mountinfo"), read("/etc/fstab"));
    if pids.is_empty() {
        return has_shared_mount(&host, &host, &fstab).then_some(Exposure::SharedStorage);
    }
    let packet_sockets = read("/proc/net/packet");
    let inodes = packet_sockets
        .lines()
        .filter_map(|it| it.split_whitespace().next_back());
    let packet_sockets = inodes.map(|it| format!("socket:[{it}]")).collect();
    let mut namespaces = BTreeSet::from_iter(fs::read_link("/proc/self/ns/net"));
    pids.iter().find_map(|pid| {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let mut is_new =
            |kind| fs::read_link(process.join(kind)).is_ok_and(|it| namespaces.insert(it));
        if is_new("ns/mnt") && has_shared_mount(&read(process.join("mountinfo")), &host, &fstab) {
            return Some(Exposure::SharedStorage);
        }
        if is_new("ns/net") && has_own_network(&process) {
            return Some(Exposure::OwnNetwork);
        }
        let mut files = fs::read_dir(process.join("fd")).ok()?.flatten();
        files.find_map(|it| exposure_by_file(&fs::read_link(it.path()).ok()?, &packet_sockets))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
