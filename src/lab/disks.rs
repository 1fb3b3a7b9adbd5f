//! Real disks for lab hosts: each host has its own file system on a loop device. The device's
//! backing file is unlinked, so nothing is left behind, no matter how the lab exits. As on real
//! hardware, a power cut loses unsynced data.
//!
//! ```text
//! /run/systole-lab/host1/disk  <-  ext4  <-  /dev/loopN  <-  DIR/(deleted)
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rustix::fs::{Mode, OFlags, open};
use tokio::runtime::Runtime;

use super::disk_freezer::{ActiveStall, StallTiming};
use super::lab::{Job, Lab, LabConfig, LabError, with_lab_context};
use crate::clock::Mono;
use crate::process::{ProcessExit, ProcessSpec, run};

/// Disk size: small enough to fill, large enough for a log and the journal. The backing file is
/// sparse.
const DISK_SIZE: u64 = 192 << 20;
/// Time limit for the kernel to release a file system, which happens shortly after its last user
/// exits.
const RELEASE_TIMEOUT_MS: u64 = 10_000;

/// The disks of all hosts, if this machine can create them.
pub(super) struct Disks {
    all: BTreeMap<String, Arc<Disk>>,
    /// Reason why no disks were created.
    unavailable_reason: String,
}

impl Disks {
    pub(super) fn create(runtime: &Runtime, config: &LabConfig, lab: &Path) -> io::Result<Self> {
        let unavailable = |why: &str| Self {
            all: BTreeMap::new(),
            unavailable_reason: why.to_owned(),
        };
        let Some(dir) = &config.disks else {
            return Ok(unavailable("the hosts' disks are in memory"));
        };
        let names = (1..=config.hosts).map(|number| format!("host{number}"));
        let mount_points: Vec<_> = names
            .map(|name| (lab.join(&name).join("disk"), name))
            .collect();
        let real = mount_points.iter().map(|(mount_point, name)| {
            fs::create_dir_all(mount_point)?;
            Ok((
                name.clone(),
                Arc::new(Disk::create(runtime, dir, mount_point)?),
            ))
        });
        let none: Option<&str> = None;
        match real.collect::<io::Result<_>>() {
            Ok(all) => {
                // Propagate later mounts and unmounts to running hosts.
                mount(none, "/run", none, MsFlags::MS_SHARED, none)?;
                let unavailable = String::new();
                Ok(Self {
                    all,
                    unavailable_reason: unavailable,
                })
            }
            Err(e) => {
                for (mount_point, name) in mount_points {
                    let plain = dir.join(name).join("disk");
                    fs::create_dir_all(&plain)?;
                    fs::create_dir_all(&mount_point)?;
                    mount(Some(&plain), &mount_point, none, MsFlags::MS_BIND, none)?;
                }
                Ok(unavailable(&format!(
                    "this requires root, a free loop device per host, and e2fsprogs: {e}"
                )))
            }
        }
    }

    pub(super) fn for_host(&self, host: &str) -> Option<Arc<Disk>> {
        self.all.get(host).cloned()
    }
}

impl Lab {
    /// Checks that each host has its own file system. Otherwise, the error explains why none could
    /// be created.
    pub fn file_systems(&self) -> Result<(), LabError> {
        let unavailable = match self.disks.unavailable_reason.as_str() {
            "" => Ok(()),
            why => Err(io::Error::other(why.to_owned())),
        };
        with_lab_context("give each host a file system of its own", unavailable)
    }

    /// Stalls the disks of these hosts simultaneously, once or intermittently. Blocks until all of
    /// the disks are frozen.
    pub fn stall_disks(&self, hosts: &[String], timing: StallTiming) -> Result<(), LabError> {
        self.file_systems()?;
        let disks: Vec<Arc<Disk>> = hosts
            .iter()
            .filter_map(|host| self.disks.for_host(host))
            .collect();
        let requested = disks.iter().try_for_each(|disk| disk.start_stall(timing));
        let stopped =
            requested.and_then(|()| disks.iter().try_for_each(|disk| disk.await_stalled()));
        with_lab_context("stall disks", stopped)
    }

    /// Whether a stall is in progress on the host's disk.
    pub fn is_disk_stalled(&self, host: &str) -> bool {
        self.disks
            .for_host(host)
            .is_some_and(|disk| disk.is_stalled())
    }

    /// Ends a stall from [`Lab::stall_disks`] early.
    pub fn resume_disk(&self, host: &str) {
        if let Some(disk) = self.disks.for_host(host) {
            disk.end_stall();
        }
    }

    /// Makes all writes to a disk fail until its host is power-cycled.
    pub fn break_disk(&self, host: &str) -> Result<(), LabError> {
        self.file_systems()?;
        let done = self
            .disks
            .for_host(host)
            .map_or(Ok(()), |disk| disk.fail_writes());
        with_lab_context(&format!("inject a disk failure on {host}"), done)
    }

    /// Starts a background process that continuously writes to a host's disk, syncing after each
    /// write.
    pub fn keep_disk_busy(&self, host: &str) -> Result<Job, LabError> {
        let program = self.bin().join("systole");
        let file = self.disk(host).join("busy");
        let argv = [
            &*program.to_string_lossy(),
            "lab-writer",
            &file.to_string_lossy(),
        ];
        self.start(host, "writer", &argv, &[])
    }
}

/// The disk of one host.
pub(super) struct Disk {
    device: PathBuf,
    /// Keeps the loop device alive; it is removed once it is neither open nor mounted.
    _open: File,
    mount_point: PathBuf,
    stall: Mutex<Option<ActiveStall>>,
}

impl Disk {
    /// Creates an empty disk with its backing file in `dir`, to be mounted at `mount_point`.
    pub(super) fn create(runtime: &Runtime, dir: &Path, mount_point: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let image = dir.join(format!("systole-lab-{}.img", crate::clock::boot_us()));
        let created = Self::create_on_image(runtime, &image, mount_point);
        drop(fs::remove_file(&image));
        created
    }

    fn create_on_image(runtime: &Runtime, image: &Path, mount_point: &Path) -> io::Result<Self> {
        File::create_new(image)?.set_len(DISK_SIZE)?;
        let name = image.to_string_lossy();
        let format = ["-q", "-F", "-m", "0", "-J", "size=16", &name];
        run_tool(runtime, "mkfs.ext4", &format)?;
        let device = run_tool(runtime, "losetup", &["--find", "--show", &name])?;
        let held = File::open(device.trim());
        // The device is open, so the detach is deferred until it is closed.
        run_tool(runtime, "losetup", &["--detach", device.trim()])?;
        Ok(Self {
            device: PathBuf::from(device.trim()),
            _open: held?,
            mount_point: mount_point.to_owned(),
            stall: Mutex::default(),
        })
    }

    /// Mounts the disk at power-on. It holds only the data that reached it before the power cut.
    pub(super) fn mount(&self) -> io::Result<()> {
        self.await_release()?;
        let options = Some("errors=remount-ro");
        mount(
            Some(&self.device),
            &self.mount_point,
            Some("ext4"),
            MsFlags::empty(),
            options,
        )?;
        Ok(())
    }

    /// Waits until the device is unused. Mounting it earlier would reuse the previous file system
    /// instance.
    fn await_release(&self) -> io::Result<()> {
        let until = Mono::now().plus(RELEASE_TIMEOUT_MS);
        loop {
            match open(&self.device, OFlags::RDONLY | OFlags::EXCL, Mode::empty()) {
                Err(rustix::io::Errno::BUSY) if Mono::now() < until => {
                    thread::sleep(Duration::from_millis(2));
                }
                done => return Ok(done.map(drop)?),
            }
        }
    }

    /// Makes all further writes fail, including those that are blocked on the disk.
    pub(super) fn fail_writes(&self) -> io::Result<()> {
        self.end_stall();
        let name = self.device.file_name().unwrap_or_default();
        let switch = Path::new("/sys/fs/ext4")
            .join(name)
            .join("trigger_fs_error");
        fs::OpenOptions::new()
            .write(true)
            .open(switch)?
            .write_all(b"power")
    }

    /// Unmounts the disk after the host has lost power and all its processes are gone.
    pub(super) fn unmount(&self) -> io::Result<()> {
        Ok(umount2(&self.mount_point, MntFlags::MNT_DETACH)?)
    }

    /// Requests a stall. [`Disk::await_stalled`] waits until it takes effect.
    pub(super) fn start_stall(&self, timing: StallTiming) -> io::Result<()> {
        self.end_stall();
        let root = File::open(&self.mount_point)?;
        *self.lock_stall() = Some(ActiveStall::request(root.as_fd(), timing)?);
        Ok(())
    }

    pub(super) fn await_stalled(&self) -> io::Result<()> {
        self.lock_stall()
            .as_ref()
            .map_or(Ok(()), ActiveStall::await_frozen)
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.lock_stall()
            .as_ref()
            .is_some_and(|stall| !stall.is_over())
    }

    /// Ends the stall immediately.
    pub(super) fn end_stall(&self) {
        drop(self.lock_stall().take());
    }

    fn lock_stall(&self) -> MutexGuard<'_, Option<ActiveStall>> {
        self.stall.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn run_tool(runtime: &Runtime, program: &str, args: &[&str]) -> io::Result<String> {
    // The sbin directories are usually only in root's `PATH`.
    let spec = ProcessSpec::new(program).env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    let spec = args.iter().fold(spec, |spec, arg| spec.arg(*arg));
    let ended = runtime.block_on(run(spec, std::future::pending()));
    match ended.how {
        ProcessExit::Exited(0) => Ok(ended.stdout.text()),
        how => Err(io::Error::other(format!(
            "{program} failed ({how:?}): {}",
            ended.stderr.text().trim()
        ))),
    }
}

/// Entry point of `lab-writer FILE`, which generates disk load by writing and syncing one page
/// after another, forever.
pub(super) fn writer_main(args: &[&str]) -> u8 {
    let Some(path) = args.first() else { return 64 };
    let Err(e) = write_forever(Path::new(path));
    drop(writeln!(io::stderr(), "lab-writer: {e}"));
    1
}

fn write_forever(path: &Path) -> io::Result<std::convert::Infallible> {
    use std::os::unix::fs::FileExt;
    /// File size in pages; writes wrap around.
    const PAGES: u64 = 2048;
    let file = File::create(path)?;
    let page = [0x5a; 16 << 10];
    for number in 0.. {
        file.write_all_at(&page, number % PAGES * page.len() as u64)?;
        file.sync_all()?;
    }
    Err(io::Error::other("the write counter overflowed"))
}
