//! The machine's watchdog. The guard sends it keepalives; if none arrives within the timeout, it
//! resets the machine.
//!
//! With `SYSTOLE_TEST_WATCHDOG_FILE=1` a regular file may stand in for the device. It records the
//! last keepalive and the timeout, and the test emulates the hardware.

use std::fs::File;
use std::io::{Seek, Write};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use watchdog_device::OptionFlags;

use super::sbd_poller::{self, SbdSlots, SlotPollers};
use super::sbd_state::{SbdState, SelfFenceAction, fenceable_disks};
use super::sysrq::Sysrq;
use super::{GuardClient, sysrq};
use crate::cib::{Cib, config::options};
use crate::clock::Mono;
use crate::terms::{Disks, NodeName, span};

/// Set to `1`, this environment variable allows a regular file as the watchdog.
const TEST_FILE_VARIABLE: &str = "SYSTOLE_TEST_WATCHDOG_FILE";

/// This node's watchdog configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WatchdogSettings {
    /// `/dev/watchdog`, `/dev/watchdog1`, or a file that stands in for one.
    pub device: PathBuf,
    /// Time without a keepalive after which the machine is reset.
    pub timeout_ms: u64,
    /// The SBD slots that this node polls for poison pills.
    pub slots: SbdSlots,
}

pub use crate::rpc::details::WatchdogStatus;

/// Returns the shared disks through which a node can be fenced with a poison pill, or why it cannot.
pub(crate) fn watched_disks(status: &WatchdogStatus) -> Result<Disks, String> {
    fenceable_disks(&status.disks, status.timeout_ms)
}

/// What the configured path refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DeviceKind {
    /// `/dev/watchdog`, or with a number `/dev/watchdogN`.
    Kernel(Option<u8>),
    /// A stand-in for tests.
    TestFile,
}

enum Device {
    Kernel(watchdog_device::Watchdog),
    File(File),
}

/// An open watchdog.
pub(super) struct Watchdog {
    device: Option<Device>,
    /// Whether it cannot be disarmed because the driver was loaded with `nowayout`.
    is_nowayout: bool,
    status: WatchdogStatus,
    keepalive_at: Mono,
    /// The sysrq trigger; opened only if the watchdog is a kernel device.
    sysrq: Option<Sysrq>,
    sbd: SbdState,
    pollers: Option<SlotPollers>,
    /// Whether the machine is self-fencing. The watchdog then gets no keepalives and is not
    /// disarmed.
    is_self_fencing: bool,
}

impl Watchdog {
    /// Arms the watchdog. On failure the reason is recorded, and the node is unprotected.
    pub(super) fn arm(settings: &WatchdogSettings, now: Mono) -> Self {
        let mut status = WatchdogStatus {
            device: settings.device.display().to_string(),
            ..WatchdogStatus::default()
        };
        let allows_file = std::env::var_os(TEST_FILE_VARIABLE).is_some_and(|value| value == "1");
        let kind = classify(&settings.device, allows_file || cfg!(test));
        let sysrq = match kind {
            Ok(DeviceKind::Kernel(_)) => Sysrq::open()
                .inspect_err(|e| {
                    tracing::warn!(
                        error = %e,
                        "sysrq is unavailable: {e}; only the watchdog resets this node"
                    );
                })
                .ok(),
            Ok(DeviceKind::TestFile) | Err(_) => None,
        };
        let is_nowayout = matches!(kind, Ok(kind) if has_nowayout(kind, &settings.device));
        let device = match kind.and_then(|kind| open_device(kind, settings, &mut status)) {
            Ok(device) => Some(device),
            Err(why) => {
                tracing::error!(
                    device = %status.device,
                    error = %why,
                    "the watchdog {} is not armed: {why}", status.device
                );
                status.timeout_ms = 0;
                status.why = Some(why);
                None
            }
        };
        let devices = settings.slots.devices.iter();
        let devices: Vec<String> = devices.map(|it| it.display().to_string()).collect();
        let relied_on = sbd_poller::were_read_since_boot(&settings.slots);
        let mut watchdog = Self {
            is_nowayout: device.is_some() && is_nowayout,
            device,
            sbd: SbdState::new(now, &devices, status.timeout_ms, relied_on),
            pollers: None,
            status,
            keepalive_at: now,
            sysrq,
            is_self_fencing: false,
        };
        if !devices.is_empty() {
            match SlotPollers::start(&settings.slots) {
                Ok(pollers) => watchdog.pollers = Some(pollers),
                Err(e) => tracing::error!(
                    error = %e,
                    "failed to start polling this node's SBD slots: {e}"
                ),
            }
        }
        if watchdog.device.is_some() {
            let WatchdogStatus {
                device,
                identity,
                timeout_ms,
                ..
            } = &watchdog.status;
            tracing::info!(
                %device,
                "the watchdog {device} ({identity}) is armed: timeout {timeout_ms} ms"
            );
            if watchdog.is_nowayout {
                tracing::warn!(
                    %device,
                    "{device} cannot be disarmed (nowayout), so the guard sends keepalives for as \
                     long as the machine is up, even without a daemon"
                );
            }
            // The software watchdog is a timer in the same kernel that it has to reset.
            if identity.to_ascii_lowercase().contains("software watchdog") {
                tracing::warn!(
                    %device,
                    "{device} is a software watchdog: it does not help when the kernel hangs"
                );
            }
            watchdog.send_keepalive(now);
        }
        watchdog
    }

    /// Whether the watchdog needs keepalives for as long as the machine is up.
    pub(super) fn is_nowayout(&self) -> bool {
        self.is_nowayout
    }

    /// Whether the machine is self-fencing.
    pub(super) fn is_self_fencing(&self) -> bool {
        self.is_self_fencing
    }

    /// Returns the current status of the watchdog and the disks.
    pub(super) fn status(&mut self, now: Mono) -> WatchdogStatus {
        WatchdogStatus {
            disks: self.sbd.disks(now),
            ..self.status.clone()
        }
    }

    /// Returns a descriptor that becomes readable when a poison pill arrives.
    pub(super) fn wakeup_fd(&self) -> Option<BorrowedFd<'_>> {
        self.pollers.as_ref().map(SlotPollers::wakeup_fd)
    }

    /// Processes the poll results of the disks, and self-fences on a poison pill.
    pub(super) fn process_disk_polls(&mut self, now: Mono) {
        let Some(pollers) = &mut self.pollers else {
            return;
        };
        pollers
            .drain_results()
            .for_each(|result| self.sbd.record_poll(result));
        self.sbd.disks(now);
        if let Some(action) = self.sbd.self_fence_action()
            && !self.is_self_fencing
        {
            self.is_self_fencing = true;
            tracing::error!(
                "this machine is fencing itself after a poison pill on an SBD disk: {action:?}"
            );
            self.self_fence(now, action);
        }
    }

    /// Resets the machine, as an expired watchdog would. Does nothing on a node without a watchdog,
    /// because its peers do not expect a reset.
    pub(super) fn reset(&mut self, now: Mono) {
        if self.device.is_some() && !self.is_self_fencing {
            self.is_self_fencing = true;
            tracing::error!("watchdog fencing: this machine is resetting itself");
            self.self_fence(now, SelfFenceAction::Reset);
        }
    }

    fn self_fence(&mut self, now: Mono, how: SelfFenceAction) {
        match &mut self.device {
            // Expire the timeout, so that the test that emulates the hardware kills the host.
            Some(Device::File(file)) => {
                let text = format!("timeout_ms=0 fed_at={} {how:?}\n", now.0);
                if let Err(e) = overwrite_file(file, &text) {
                    tracing::error!(
                        device = %self.status.device,
                        error = %e,
                        "failed to write the reset request to {}: {e}",
                        self.status.device
                    );
                }
            }
            // Disarm the watchdog: writing a crash dump takes longer than its timeout.
            Some(Device::Kernel(device))
                if how == SelfFenceAction::Crashdump
                    && self.sysrq.is_some()
                    && sysrq::has_crash_kernel() =>
            {
                let _ = device.magic_close();
            }
            _ => {}
        }
        if let Some(sysrq) = self.sysrq.take() {
            // If the power-off hangs, reset the machine no later than the watchdog would have.
            let grace_ms = self.keepalive_at.plus(self.status.timeout_ms).since(now);
            let grace_ms = if self.device.is_some() {
                grace_ms
            } else {
                5_000
            };
            sysrq.self_fence(how, Duration::from_millis(grace_ms));
        }
    }

    /// Records a clean daemon shutdown.
    pub(super) fn record_clean_shutdown(&mut self) {
        self.sbd.record_clean_shutdown();
    }

    /// Whether the machine may keep running: it is not self-fencing and cannot have missed a poison
    /// pill.
    pub(super) fn may_keep_running(&self, now: Mono, heard: Mono) -> bool {
        !self.is_self_fencing && self.sbd.may_keep_running(now, heard)
    }

    /// Returns when the next keepalive is due, or `None` if the watchdog is not armed.
    pub(super) fn next_keepalive_at(&self) -> Option<Mono> {
        self.device.as_ref()?;
        Some(
            self.keepalive_at
                .plus((self.status.timeout_ms / 4).min(1_000)),
        )
    }

    /// Sends a keepalive if one is due.
    pub(super) fn feed_if_due(&mut self, now: Mono) {
        if self.next_keepalive_at().is_some_and(|at| now >= at) {
            self.send_keepalive(now);
        }
    }

    fn send_keepalive(&mut self, now: Mono) {
        let gap_ms = now.since(self.keepalive_at);
        let sent = match &mut self.device {
            None => return,
            Some(Device::Kernel(device)) => device.keep_alive().map_err(std::io::Error::from),
            Some(Device::File(file)) => {
                let ms = self.status.timeout_ms;
                overwrite_file(file, &format!("timeout_ms={ms} fed_at={}\n", now.0))
            }
        };
        if let Err(e) = sent {
            tracing::error!(
                device = %self.status.device,
                error = %e,
                "failed to send keepalive to watchdog {}: {e}",
                self.status.device
            );
            return;
        }
        self.keepalive_at = now;
        self.status.longest_gap_ms = self.status.longest_gap_ms.max(gap_ms);
        if gap_ms * 2 > self.status.timeout_ms {
            self.status.near_misses += 1;
            tracing::warn!(
                device = %self.status.device,
                "keepalive for watchdog {} was sent after {gap_ms} ms; its timeout is {} ms",
                self.status.device,
                self.status.timeout_ms
            );
        }
    }

    /// Disarms the watchdog, once no resources are left on this node.
    pub(super) fn disarm(mut self) {
        let closed = match &mut self.device {
            None => Ok(()),
            Some(Device::Kernel(device)) => device.magic_close(),
            Some(Device::File(file)) => overwrite_file(file, "closed\n"),
        };
        if let Err(e) = closed {
            tracing::error!(
                device = %self.status.device,
                error = %e,
                "failed to disarm watchdog {}: {e}", self.status.device
            );
        }
    }
}

fn open_device(
    kind: DeviceKind,
    settings: &WatchdogSettings,
    status: &mut WatchdogStatus,
) -> Result<Device, String> {
    status.timeout_ms = settings
        .timeout_ms
        .max(sbd_poller::watchdog_timeout_ms(&settings.slots));
    if status.timeout_ms > settings.timeout_ms {
        let timeout_ms = status.timeout_ms;
        tracing::info!("using the watchdog timeout of the shared disks: {timeout_ms} ms");
    }
    let DeviceKind::Kernel(id) = kind else {
        status.identity = "a test file, not a watchdog device".into();
        status.is_test_file = true;
        return open_test_file(&settings.device)
            .map(Device::File)
            .map_err(|e| e.to_string());
    };
    let device = match id {
        None => watchdog_device::Watchdog::new(),
        Some(id) => watchdog_device::Watchdog::new_by_id(id),
    };
    let mut device = device.map_err(|e| e.to_string())?;
    let supports = |option| device.is_option_supported(&option).unwrap_or(false);
    if supports(OptionFlags::AlarmOnly) {
        let _ = device.magic_close();
        return Err(
            "it only raises an alarm and does not reset the machine; set another device in \
             /etc/systole/systole.toml"
                .into(),
        );
    }
    if !supports(OptionFlags::MagicClose) {
        tracing::warn!(
            device = %settings.device.display(),
            "watchdog {} is disarmed whenever the guard exits, so the node is unprotected if the \
             guard is killed",
            settings.device.display()
        );
    }
    let seconds = status.timeout_ms.div_ceil(1_000).max(1);
    let set = device.set_timeout(i32::try_from(seconds).unwrap_or(i32::MAX));
    // If the timeout cannot be set, use the driver's own.
    match set.or_else(|_| device.get_timeout()) {
        Ok(seconds) if seconds > 0 => {
            status.timeout_ms = u64::from(seconds.unsigned_abs()) * 1_000;
            let identity = device.get_driver_identity().unwrap_or_default();
            status.identity = identity.trim_end_matches('\0').to_owned();
            Ok(Device::Kernel(device))
        }
        other => {
            // Disarm the watchdog: opening the device armed it, and nothing would send it
            // keepalives.
            let _ = device.magic_close();
            Err(format!("failed to read its timeout: {other:?}"))
        }
    }
}

/// Whether `nowayout` is set: from sysfs for a device, or from a marker file next to a test file.
fn has_nowayout(kind: DeviceKind, device: &Path) -> bool {
    let DeviceKind::Kernel(id) = kind else {
        return device.with_extension("nowayout").exists();
    };
    let id = id.unwrap_or(0);
    let file = format!("/sys/class/watchdog/watchdog{id}/nowayout");
    std::fs::read_to_string(file).is_ok_and(|text| text.trim() == "1")
}

/// Checks that `path` is a watchdog's character device or a link to one. If `allows_file` is set, a
/// regular file is accepted too. The file need not exist yet, unless it is under `/dev`.
fn classify(path: &Path, allows_file: bool) -> Result<DeviceKind, String> {
    let hint = "set [watchdog] device to a watchdog's character device, such as /dev/watchdog";
    let resolved = path.canonicalize();
    let found =
        resolved.and_then(|path| Ok((path.metadata()?.file_type(), parse_device_number(&path))));
    match found {
        Ok((file, Some(id))) if file.is_char_device() => Ok(DeviceKind::Kernel(id)),
        Ok((file, _)) if file.is_file() && allows_file => Ok(DeviceKind::TestFile),
        Ok(_) => Err(format!("it is not a watchdog device; {hint}")),
        Err(_) if allows_file && !path.starts_with("/dev") => Ok(DeviceKind::TestFile),
        Err(e) => Err(format!("{e}; load the watchdog's driver, or {hint}")),
    }
}

/// Parses the device number: none for `/dev/watchdog`, 3 for `/dev/watchdog3`.
fn parse_device_number(path: &Path) -> Option<Option<u8>> {
    let rest = path.to_str()?.strip_prefix("/dev/watchdog")?;
    if rest.is_empty() {
        return Some(None);
    }
    rest.parse().ok().map(Some)
}

fn open_test_file(path: &Path) -> std::io::Result<File> {
    std::fs::OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)
}

fn overwrite_file(file: &mut File, text: &str) -> std::io::Result<()> {
    file.rewind()?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)
}

/// The daemon's cached copy of the watchdog status, polled from the guard.
#[derive(Debug, Default)]
pub struct CachedWatchdogStatus {
    configured: bool,
    polled_at: Option<Mono>,
    status: Option<WatchdogStatus>,
    warned: Option<String>,
}

/// Poll interval, in milliseconds.
const POLL_INTERVAL_MS: u64 = 2_000;

impl CachedWatchdogStatus {
    /// `configured` is whether the node configuration specifies a watchdog.
    pub fn new(configured: bool) -> Self {
        Self {
            configured,
            ..Self::default()
        }
    }

    /// Polls the guard for the watchdog status, if the poll interval has elapsed. Returns true if
    /// the status changed.
    pub fn poll(&mut self, now: Mono, guard_client: &Mutex<GuardClient>) -> bool {
        let due = self
            .polled_at
            .is_none_or(|at| now.since(at) >= POLL_INTERVAL_MS);
        if !self.configured || !due {
            return false;
        }
        self.polled_at = Some(now);
        let status = guard_client
            .lock()
            .expect("lock is not poisoned")
            .watchdog();
        let changed = status != self.status;
        self.status = status;
        changed
    }

    /// Returns the watchdog timeout, or 0 if no watchdog is armed.
    pub fn armed_ms(&self) -> u64 {
        self.status.as_ref().map_or(0, |status| status.timeout_ms)
    }

    /// Returns the shared disks through which this node can be fenced.
    pub fn disks(&self) -> Disks {
        let fenceable = self
            .status
            .as_ref()
            .and_then(|status| crate::guard::watched_disks(status).ok());
        fenceable.unwrap_or(Disks::NONE)
    }

    /// Returns the status that the guard last reported.
    pub fn state(&self) -> Option<WatchdogStatus> {
        self.status.clone()
    }

    /// Warns once if `stonith-watchdog-timeout` does not fit this node's watchdog.
    /// // rules/cluster §16.9
    pub fn check_timeout(&mut self, cib: &Cib, name: &NodeName) {
        let own_ms = self.armed_ms();
        let text = options::value(cib, "stonith-watchdog-timeout").unwrap_or_default();
        let option_ms = span::ms_or_zero(Some(text));
        let warning = if option_ms > 0 && own_ms == 0 {
            Some(format!(
                "stonith-watchdog-timeout is {text}, but {name} has no armed watchdog, so \
                 watchdog fencing does not apply to it; configure one in its \
                 /etc/systole/systole.toml: [watchdog] device = \"/dev/watchdog\""
            ))
        } else if option_ms > 0 && option_ms < own_ms {
            Some(format!(
                "stonith-watchdog-timeout is {text}, but the watchdog of {name} has a timeout of \
                 {own_ms} ms, so the cluster waits for that longer timeout; set \
                 stonith-watchdog-timeout to at least twice the timeout of the watchdog"
            ))
        } else {
            None
        };
        if warning != self.warned {
            if let Some(warning) = &warning {
                tracing::warn!(node = %name, "{warning}");
            }
            self.warned = warning;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_watchdog_device_numbers() {
        assert_eq!(parse_device_number(Path::new("/dev/watchdog")), Some(None));
        assert_eq!(
            parse_device_number(Path::new("/dev/watchdog1")),
            Some(Some(1))
        );
        assert_eq!(parse_device_number(Path::new("/dev/watchdogs")), None);
        assert_eq!(parse_device_number(Path::new("/tmp/dog")), None);
    }

    #[test]
    fn counts_late_keepalives_and_disarms_on_clean_exit() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let settings = WatchdogSettings {
            device: dir.path().join("dog"),
            timeout_ms: 2_000,
            ..WatchdogSettings::default()
        };
        let text = || std::fs::read_to_string(&settings.device).expect("the file exists");
        let mut watchdog = Watchdog::arm(&settings, Mono(1_000));
        assert_eq!(text(), "timeout_ms=2000 fed_at=1000\n");
        watchdog.feed_if_due(Mono(1_499));
        assert_eq!(text(), "timeout_ms=2000 fed_at=1000\n");
        watchdog.feed_if_due(Mono(1_500));
        assert_eq!(
            (watchdog.status.near_misses, watchdog.status.longest_gap_ms),
            (0, 500)
        );
        watchdog.feed_if_due(Mono(2_600));
        assert_eq!(
            (watchdog.status.near_misses, watchdog.status.longest_gap_ms),
            (1, 1_100)
        );
        assert_eq!(text(), "timeout_ms=2000 fed_at=2600\n");
        watchdog.disarm();
        assert_eq!(text(), "closed\n");
        let none = Watchdog::arm(
            &WatchdogSettings {
                device: dir.path().into(),
                timeout_ms: 2_000,
                ..WatchdogSettings::default()
            },
            Mono(1),
        );
        assert_eq!(
            (none.status.timeout_ms, none.next_keepalive_at()),
            (0, None)
        );
        assert!(none.status.why.is_some());
    }

    #[test]
    fn a_file_is_a_watchdog_only_with_the_test_switch() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let (file, missing) = (dir.path().join("file"), dir.path().join("missing"));
        std::fs::write(&file, "").expect("writable");
        for path in [&file, &missing] {
            assert!(classify(path, false).is_err());
            assert_eq!(classify(path, true), Ok(DeviceKind::TestFile));
        }
        for path in [
            Path::new("/dev/wachdog"),
            Path::new("/dev/null"),
            dir.path(),
        ] {
            assert!(classify(path, false).is_err() && classify(path, true).is_err());
        }
    }
}
