//! Polls this node's SBD slots with one thread per disk, so that a hung disk blocks neither the
//! other disks nor the watchdog keepalives.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use super::sbd_state::{PollResult, SlotReaction, SlotReading, decide_reaction};
use crate::clock::Mono;
use crate::files;
use crate::sbd::{self, Disk, Error, Message};

/// The SBD slots that a node polls for poison pills.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SbdSlots {
    /// The shared disks; empty if the node has none.
    pub devices: Vec<PathBuf>,
    /// The node name in the slots.
    pub node: String,
    /// Directory with a marker file for each disk that has been read since boot.
    pub marks: PathBuf,
}

/// Delay before a failed disk is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A random ID that the kernel generates at each boot.
const BOOT_ID_PATH: &str = "/proc/sys/kernel/random/boot_id";

/// Receives the results of the polling threads.
pub(super) struct SlotPollers {
    results: Receiver<PollResult>,
    wakeup_reader: UnixStream,
}

impl SlotPollers {
    pub(super) fn start(slots: &SbdSlots) -> io::Result<Self> {
        let (sender, results) = channel();
        let (wakeup_reader, wakeup_writer) = UnixStream::pair()?;
        wakeup_reader.set_nonblocking(true)?;
        wakeup_writer.set_nonblocking(true)?;
        for (disk, path) in slots.devices.iter().enumerate() {
            let poller = SlotPoller {
                disk,
                path: path.clone(),
                slots: slots.clone(),
                sender: sender.clone(),
                wakeup_writer: wakeup_writer.try_clone()?,
            };
            let name = format!("slot-{disk}");
            std::thread::Builder::new()
                .name(name)
                .spawn(move || poller.run())?;
        }
        Ok(Self {
            results,
            wakeup_reader,
        })
    }

    /// Returns a descriptor that becomes readable when a poison pill arrives.
    pub(super) fn wakeup_fd(&self) -> BorrowedFd<'_> {
        self.wakeup_reader.as_fd()
    }

    pub(super) fn drain_results(&mut self) -> impl Iterator<Item = PollResult> {
        // Drain the wake-up socket, which may be empty.
        let _ = self.wakeup_reader.read(&mut [0; 64]);
        self.results.try_iter()
    }
}

/// Whether an earlier guard has read one of the slots since boot.
pub(super) fn were_read_since_boot(slots: &SbdSlots) -> bool {
    let markers = std::fs::read_dir(&slots.marks)
        .into_iter()
        .flatten()
        .flatten();
    let mut markers = markers.filter(|marker| {
        marker
            .file_name()
            .to_string_lossy()
            .starts_with(MARKER_PREFIX)
    });
    !slots.devices.is_empty() && markers.any(|marker| is_from_current_boot(&marker.path()))
}

/// The watchdog timeout in the disks' headers, capped at half their `msgwait`; 0 if no header can
/// be read.
pub(super) fn watchdog_timeout_ms(slots: &SbdSlots) -> u64 {
    // The read timeout is short, because the watchdog of a previous guard may still be counting
    // down.
    let headers = sbd::read_headers(&slots.devices, Duration::from_secs(1));
    let timeouts = headers.iter().flatten();
    let timeouts = timeouts.map(|header| header.watchdog_s.min(header.msgwait_s / 2));
    u64::from(timeouts.min().unwrap_or(0)) * 1_000
}

/// File name prefix of the markers, followed by the disk's UUID.
const MARKER_PREFIX: &str = "sbd-";

fn is_from_current_boot(marker: &Path) -> bool {
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    read(marker).is_some_and(|boot| Some(boot) == read(Path::new(BOOT_ID_PATH)))
}

struct SlotPoller {
    disk: usize,
    path: PathBuf,
    slots: SbdSlots,
    sender: Sender<PollResult>,
    wakeup_writer: UnixStream,
}

impl SlotPoller {
    /// Runs until the guard exits.
    fn run(mut self) {
        let mut last_error = None;
        loop {
            let Err(e) = self.poll_slot(&mut last_error);
            let why = e.to_string();
            if last_error.as_ref() != Some(&why) {
                tracing::error!(error = %why, "failed to read this node's SBD slot: {why}");
                last_error = Some(why.clone());
            }
            self.send_result(Mono::now(), Err(why));
            std::thread::sleep(RETRY_DELAY);
        }
    }

    /// Polls the slot until an error occurs.
    fn poll_slot(
        &mut self,
        last_error: &mut Option<String>,
    ) -> Result<std::convert::Infallible, Error> {
        let node = self.slots.node.clone();
        let mut disk = Disk::open(&self.path, true)?;
        let slot = disk.slot_of(&node)?;
        let uuid = disk.header.uuid;
        let marker = self
            .slots
            .marks
            .join(format!("{MARKER_PREFIX}{}", uuid.unwrap_or_default()));
        let mut has_marker = is_from_current_boot(&marker);
        let interval_ms = u64::from(disk.header.loop_s.max(1)) * 500;
        tracing::info!(
            device = %self.path.display(),
            %node,
            "watching SBD slot {slot} of {} for node {node}",
            self.path.display()
        );
        *last_error = None;
        loop {
            let started_at = Mono::now();
            let action = match decide_reaction(&disk.read_message(slot, &node)?, !has_marker) {
                SlotReaction::Nothing => None,
                SlotReaction::Clear(why) => {
                    tracing::warn!(
                        device = %self.path.display(),
                        "SBD slot on {}: {why}", self.path.display()
                    );
                    disk.write_message(slot, Message::Clear, &node)?;
                    None
                }
                SlotReaction::Obey(action) => Some(action),
            };
            if !has_marker {
                has_marker = true;
                let marked =
                    std::fs::read(BOOT_ID_PATH).and_then(|boot| files::replace(&marker, &boot));
                if let Err(e) = marked {
                    tracing::warn!(
                        path = %marker.display(),
                        error = %e,
                        "failed to write the SBD marker file {}: {e}",
                        marker.display()
                    );
                }
            }
            let reading = SlotReading {
                uuid,
                msgwait_ms: u64::from(disk.header.msgwait_s) * 1_000,
                interval_ms,
                action,
            };
            self.send_result(started_at, Ok(reading));
            std::thread::sleep(Duration::from_millis(interval_ms));
        }
    }

    fn send_result(&mut self, started_at: Mono, reading: Result<SlotReading, String>) {
        let is_urgent = reading
            .as_ref()
            .is_ok_and(|reading| reading.action.is_some());
        let disk = self.disk;
        // The receiver is gone only when the process is exiting.
        let _ = self.sender.send(PollResult {
            disk,
            started_at,
            reading,
        });
        if is_urgent {
            // If the socket is full, a wake-up is already pending.
            let _ = self.wakeup_writer.write(&[1]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::watchdog::Watchdog;
    use super::super::{GuardClient, Lease, WatchdogSettings, run, socket_path};
    use super::*;
    use crate::sbd::Header;
    use crate::wait::until;

    /// Sets up a node with files as its watchdog and shared disk. Its guard never exits, so the
    /// thread is leaked.
    fn set_up_node(dir: &Path) -> (WatchdogSettings, Disk) {
        let path = dir.join("disk");
        std::fs::write(&path, vec![0; 1 << 20]).expect("the temporary file is writable");
        let header = Header {
            uuid: Some(uuid::Uuid::from_u128(7)),
            slots: 3,
            watchdog_s: 1,
            loop_s: 1,
            msgwait_s: 2,
            ..Header::default()
        };
        Disk::create(&path, header).expect("the temporary file is writable");
        let disk = Disk::open(&path, true).expect("the disk was initialized");
        let settings = WatchdogSettings {
            device: dir.join("dog"),
            timeout_ms: 1_000,
            slots: SbdSlots {
                devices: vec![path],
                node: "h1".into(),
                marks: dir.into(),
            },
        };
        (settings, disk)
    }

    fn start(dir: &Path, settings: &WatchdogSettings) -> GuardClient {
        let (socket, settings) = (socket_path(dir), settings.clone());
        std::thread::spawn(move || run(&socket, Some(&settings), |_| true));
        let mut guard_client = GuardClient::for_process(0, dir);
        until("a connection to the guard", || guard_client.connect());
        guard_client
    }

    fn is_fenceable(guard_client: &GuardClient) -> bool {
        guard_client
            .watchdog()
            .is_some_and(|status| crate::guard::watched_disks(&status).is_ok())
    }

    #[test]
    fn poison_pill_fences_the_node_unless_it_predates_the_boot() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let (settings, mut disk) = set_up_node(dir.path());
        let slot = disk.slot_of("h1").expect("a slot is free");
        disk.write_message(slot, Message::Reset, "h2")
            .expect("the temporary file is writable");
        let guard_client = start(dir.path(), &settings);
        until("an empty slot", || {
            disk.read_message(slot, "h1")
                .expect("the file exists")
                .message
                == Ok(Message::Clear)
        });
        until("the guard's report that the node is fenceable", || {
            is_fenceable(&guard_client)
        });
        let read_device = || std::fs::read_to_string(&settings.device).expect("the file exists");
        assert!(
            read_device().starts_with("timeout_ms=1000 "),
            "{}",
            read_device()
        );
        disk.write_message(slot, Message::Off, "h2")
            .expect("the temporary file is writable");
        until("the power-off", || {
            read_device().starts_with("timeout_ms=0 ") && read_device().contains("Off")
        });
        let last_keepalive = read_device();
        std::thread::sleep(Duration::from_millis(600));
        assert_eq!(
            read_device(),
            last_keepalive,
            "the watchdog gets no more keepalives"
        );
    }

    #[test]
    fn node_without_its_disk_survives_while_a_majority_hears_it() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let (settings, _) = set_up_node(dir.path());
        let mut guard_client = start(dir.path(), &settings);
        until("the guard's report that the node is fenceable", || {
            is_fenceable(&guard_client)
        });
        std::fs::write(&settings.slots.devices[0], vec![0; 1 << 20])
            .expect("the temporary file is writable");
        let read_device = || std::fs::read_to_string(&settings.device).expect("the file exists");
        let gets_keepalives = || {
            let before = read_device();
            std::thread::sleep(Duration::from_millis(600));
            read_device() != before
        };
        for _ in 0..30 {
            let now = Mono::now();
            let lease = Lease {
                until: now.plus(10_000).0,
                stop_by: now.plus(10_500).0,
                keep: false,
                heard: now.0,
            };
            guard_client.lease(lease).expect("the guard is listening");
            std::thread::sleep(Duration::from_millis(100));
        }
        assert!(
            !is_fenceable(&guard_client),
            "a node that cannot read its disk reports that it is not fenceable"
        );
        let before = read_device();
        until("a keepalive", || {
            read_device() != before || guard_client.watchdog().is_none()
        });
        // The lease is still valid, but no majority hears from the node.
        until("the end of the keepalives", || !gets_keepalives());
        assert!(!read_device().contains("closed"), "{}", read_device());
    }

    #[test]
    fn the_watchdog_timeout_of_the_disk_applies_as_far_as_msgwait_allows() {
        for (watchdog_s, msgwait_s, expected_ms) in
            [(60, 120, 60_000), (60, 20, 10_000), (0, 2, 1_000)]
        {
            let dir = tempfile::tempdir().expect("temporary directory");
            let (settings, disk) = set_up_node(dir.path());
            let header = Header {
                watchdog_s,
                msgwait_s,
                ..disk.header
            };
            Disk::create(&settings.slots.devices[0], header).expect("writable");
            // Retry, because reading the header may time out on a busy machine.
            until("the timeout", || {
                let mut watchdog = Watchdog::arm(&settings, Mono::now());
                watchdog.status(Mono::now()).timeout_ms == expected_ms
            });
        }
    }
}
